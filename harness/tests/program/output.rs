//! Snapshot tests of what the program prints. Each test records a transcript of several commands and compares it with its
//! file in `snapshots/`. `CONTRIBUTING.md` explains how to update them.

#[allow(dead_code)]
#[path = "../../../checker/tests/notation/mod.rs"]
mod notation;

use crate::fixtures::{self, of_7a924fa};
use crate::sandbox::Sandbox;
use clap::CommandFactory;
use harness::cli::Cli;
use insta::assert_snapshot;
use itertools::Itertools;
use std::fs;
use std::path::{Path, PathBuf};

const VALID: i32 = 0;
const INVALID: i32 = 1;
const UNKNOWN: i32 = 2;
const USAGE: i32 = 254;

/// Commands with their output and exit codes, without anything that depends on the machine.
struct Transcript {
    sandbox: Sandbox,
    text: String,
}

impl Transcript {
    fn new() -> Self {
        Self {
            sandbox: Sandbox::new(),
            text: String::new(),
        }
    }

    fn path(&self, relative: &str) -> PathBuf {
        self.sandbox.dir.path().join(relative)
    }

    /// Writes a file and records its content.
    fn write(&mut self, name: &str, content: &str) {
        self.sandbox.write(name, content);
        self.text += &format!("$ cat {name}\n{}\n\n", content.trim_end());
    }

    /// Runs a command, whose arguments are separated by spaces, and returns its exit code.
    fn record(&mut self, command: &str) -> i32 {
        let output = (self.sandbox)
            .command(&Vec::from_iter(command.split_whitespace()))
            .env_clear()
            .envs([("PATH", ""), ("COLUMNS", "100"), ("NO_COLOR", "1")])
            .env("XDG_CACHE_HOME", self.path("cache"))
            .output()
            .unwrap();
        let directory = self.sandbox.dir.path().canonicalize().unwrap();
        self.text += &format!("$ shakedown {command}\n");
        for (prefix, bytes) in [("", output.stdout), ("! ", output.stderr)] {
            let printed = String::from_utf8(bytes).unwrap();
            for line in printed.replace(directory.to_str().unwrap(), "$PWD").lines() {
                self.text += format!("{prefix}{line}").trim_end();
                self.text.push('\n');
            }
        }
        let code = output.status.code().unwrap();
        self.text += &format!("[exit code {code}]\n\n");
        code
    }

    /// Records a command and asserts its exit code, so that updating a snapshot cannot change that.
    #[track_caller]
    fn run(&mut self, command: &str, expected: i32) {
        let start = self.text.len();
        let code = self.record(command);
        assert_eq!(code, expected, "{}", &self.text[start..]);
    }

    #[track_caller]
    fn assert_no_run_directory(&self) {
        assert!(!self.path("runs").exists(), "a rejected run left files");
    }
}

#[test]
fn help() {
    fn record(transcript: &mut Transcript, path: &str, command: &clap::Command) {
        transcript.run(format!("{path} --help").trim_start(), VALID);
        for subcommand in command.get_subcommands().filter(|item| !item.is_hide_set()) {
            record(
                transcript,
                &format!("{path} {}", subcommand.get_name()),
                subcommand,
            );
        }
    }
    let mut transcript = Transcript::new();
    record(&mut transcript, "", &Cli::command());
    assert_snapshot!(transcript.text);
}

#[test]
fn list() {
    let mut transcript = Transcript::new();
    transcript.run("list", VALID);
    assert_snapshot!(transcript.text);
}

#[test]
fn bad_flags() {
    let mut transcript = Transcript::new();
    for command in [
        "nonsense",
        "test --workload nope",
        "test --nemesis nope",
        "test --system nope",
        "test --env nope",
        "test --set syncc=always",
        "test --set sync=maybe",
        "test --time 60",
        "test --nodes 0",
        "test --binary /nonexistent/strata",
        "test --system null",
        "analyze nowhere",
        "shrink nowhere",
        "gc",
        "gen-history no.jsonl --model mutex --plant stale-read",
        "strata serve --id 0",
    ] {
        transcript.run(command, USAGE);
    }
    transcript.assert_no_run_directory();
    assert_snapshot!(transcript.text);
}

#[test]
fn bad_specs_and_descriptions() {
    const CLIENT: &str = "client: {program: [client], operations: [read, write]}";
    let mut transcript = Transcript::new();
    transcript.run("test missing.yaml", USAGE);
    for spec in [
        "nodes: 3\nworkloads: [register\n",
        "nodes: 3\nnemisis: [kill]\n",
        "nodes: three\n",
        "time: 60\n",
        "schedule: [{kind: kill, target: folower, start_ms: 1, duration_ms: 1, pause_ms: 1}]\n",
    ] {
        transcript.write("spec.yaml", spec);
        transcript.run("test spec.yaml", USAGE);
    }
    transcript.run("system try missing.yaml", USAGE);
    for description in [
        "system: a\nport: 80\nsevrer: {}\n".to_owned(),
        format!("system: a\nport: eighty\nserver: {{start: [server]}}\n{CLIENT}\n"),
        format!("system: a\nport: 80\nserver: {{start: [server, '{{adr}}']}}\n{CLIENT}\n"),
    ] {
        transcript.write("store.yaml", &description);
        transcript.run("system try store.yaml", USAGE);
    }
    transcript.assert_no_run_directory();
    assert_snapshot!(transcript.text);
}

#[test]
fn handwritten_histories() {
    const WRITE: &str = r#"{"process":0,"time":1,"type":"invoke","f":"write","value":1}
{"process":0,"time":2,"type":"ok","f":"write","value":1}
{"process":1,"time":3,"type":"invoke","f":"read","value":null}
{"process":1,"time":4,"type":"ok","f":"read","value":"#;
    let (good, stale) = (format!("{WRITE}1}}\n"), format!("{WRITE}null}}\n"));
    let mut transcript = Transcript::new();
    for (name, content, expected) in [
        ("good.jsonl", good.as_str(), VALID),
        ("stale.jsonl", stale.as_str(), INVALID),
        ("empty.jsonl", "", UNKNOWN),
        ("cut.jsonl", &good[..220], UNKNOWN),
        (
            "corrupt.jsonl",
            "{\"version\":1,\"workload\":\"register\",\"model\":\"register\"}\n{\"index\":0,\"ti\nmore\n",
            USAGE,
        ),
        ("bad.edn", "{:process 0, :type :invoke, :f :fly}\n", USAGE),
    ] {
        transcript.write(name, content);
        transcript.run(&format!("check {name} --model register -q"), expected);
    }
    transcript.run("check missing.jsonl -q", USAGE);
    transcript.run("check good.jsonl -q", USAGE);
    transcript.run("check bad.edn --format xml -q", USAGE);
    assert_snapshot!(transcript.text);
}

/// The verdicts themselves are asserted by the tests of `checker`.
#[test]
fn golden_histories() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../checker/tests/histories");
    let paths = fs::read_dir(directory).unwrap();
    let paths = paths.map(|entry| entry.unwrap().path());
    let scripts = paths.filter(|path| path.extension().is_some_and(|item| item == "txt"));
    let mut transcript = Transcript::new();
    for path in scripts.sorted() {
        let text = fs::read_to_string(&path).unwrap();
        let parts = text.split("===\n");
        let lines = parts.flat_map(|part| part.split_once("---\n").unwrap().0.lines());
        let mut lines = lines.filter(|line| !line.starts_with('#'));
        let model = lines.next().unwrap();
        let name = format!("{}.jsonl", path.file_stem().unwrap().display());
        (transcript.sandbox).write(&name, &notation::json_lines(&lines.join("\n")));
        let code = transcript.record(&format!("check {name} --model {model} -q"));
        assert!([VALID, INVALID, UNKNOWN].contains(&code), "{name}: {code}");
    }
    assert_snapshot!(transcript.text);
}

#[test]
fn stored_runs() {
    let mut transcript = Transcript::new();
    fixtures::copy_7a924fa_to(&transcript.path("runs"));
    fixtures::copy_to(&transcript.path("runs"));
    for (run, expected) in [
        (of_7a924fa::RUN, VALID),
        (of_7a924fa::DISK_FULL, VALID),
        (fixtures::RUN, VALID),
        (fixtures::CUT_SHORT, UNKNOWN),
    ] {
        transcript.run(&format!("analyze runs/{run} -q"), expected);
    }
    assert_snapshot!(transcript.text);
}

#[test]
fn stale_read_during_a_fault() {
    let mut transcript = Transcript::new();
    fixtures::copy_7a924fa_to(&transcript.path("runs"));
    let run = transcript.path("runs").join(of_7a924fa::RUN);
    // While n1 is down, let n2 return the previous value.
    let read = r#""time":1709099947,"process":1,"type":"ok","f":"read","key":0,"value":"#;
    let history = fs::read_to_string(run.join("history.jsonl")).unwrap();
    let history = history.replace(&format!("{read}13"), &format!("{read}12"));
    fs::write(run.join("history.jsonl"), history).unwrap();
    transcript.run(&format!("analyze runs/{} -q", of_7a924fa::RUN), INVALID);

    let headline = "Stale read on n2: key 0 returned 12 at 1.71 s, although 13 had been acknowledged at 1.56 s. \
                    Fault 1 (kill on n1) was in force.";
    let file = |name: &str| fs::read_to_string(run.join(name)).unwrap();
    for name in ["results.json", "report.html", "junit.xml"] {
        assert!(file(name).contains(headline), "{name}: {}", transcript.text);
    }
    assert!(file("report.html").contains("process 1 on n2"));
    assert_snapshot!(transcript.text);
}

#[test]
fn stored_campaigns() {
    let mut transcript = Transcript::new();
    fixtures::copy_to(&transcript.path("runs"));
    fixtures::copy_8ebd162_to(&transcript.path("second"));
    fixtures::copy_7a924fa_to(&transcript.path("runs"));
    let sides = "second/compare-20261222T121902Z-9";
    for command in [
        format!("sweep runs/{} --report --rto 2s", fixtures::SWEEP),
        format!("sweep runs/{} --report", of_7a924fa::SWEEP),
        format!("tune runs/{} --for 1s -q", of_7a924fa::TUNING),
        format!(
            "compare runs/{} runs/{}",
            fixtures::RUN,
            fixtures::OTHER_RUN
        ),
    ] {
        transcript.run(&command, VALID);
    }
    transcript.run(&format!("compare {sides}/a {sides}/b"), UNKNOWN);
    // No command prints the summary of a stored suite run, so call the formatter directly.
    for suite in [
        fixtures::SUITE_RUN,
        of_7a924fa::FINISHED_SUITE,
        of_7a924fa::KILLED_SUITE,
    ] {
        let path = transcript.path("runs").join(suite).join("results.json");
        let summary = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
        let printed =
            results::suite::document(&summary, None, &[], results::suite::Links::SuiteRun)
                .terminal(false);
        transcript.text += &format!("# runs/{suite}\n{printed}\n");
    }
    assert_snapshot!(transcript.text);
}
