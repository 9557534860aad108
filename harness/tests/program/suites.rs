//! Tests that the shipped suites are valid, and that a suite run can be resumed however it was stopped.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::tools::skip;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// A suite of one-second runs without servers.
const QUICK: &str = "
name: quick
seed: 1
defaults: {system: \"null\", nemesis: [], time: 1s, quiet_period: 0s, rate: 200, min_ops: 10, prefill: 0B}
tests:
  - {name: a, repeats: 2}
  - {name: b, workloads: [register]}
";

fn shipped() -> Vec<PathBuf> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../suites");
    let mut files: Vec<PathBuf> = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|ending| ending == "yaml"))
        .collect();
    files.sort();
    files
}

/// Returns the directory of a suite's only run.
fn suite_run(sandbox: &Sandbox, suite: &str) -> PathBuf {
    let directory = sandbox.dir.path().join("runs/suites").join(suite);
    let mut suite_runs: Vec<PathBuf> = fs::read_dir(&directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_dir())
        .collect();
    assert_eq!(suite_runs.len(), 1, "{suite_runs:?}");
    suite_runs.remove(0)
}

fn lines(path: &Path) -> Vec<Value> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let complete_len = text.rfind('\n').map_or(0, |end| end + 1);
    text[..complete_len]
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn document(path: &Path) -> Value {
    serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

#[test]
fn every_shipped_suite_passes_its_own_checks() {
    let sandbox = Sandbox::new();
    let mut names = Vec::new();
    for file in shipped() {
        let text = fs::read_to_string(&file).unwrap();
        let path = file.to_str().unwrap();
        if text.lines().any(|line| line.starts_with("scenarios:")) {
            let (code, plan, stderr) = sandbox.run(&["sweep", path, "--plan"]);
            assert!(code == 0 && plan.contains(" cells, "), "{path}: {stderr}");
            continue;
        }
        let (code, plan, stderr) = sandbox.run(&["suite", path, "--plan", "--json"]);
        // Such a suite drops the tests of stores that are not installed, and is refused if none is left.
        let only_installed = text.contains("\nonly_installed: true");
        let too_few_stores = format!(
            "{} needs stores that are not installed, such as etcd and redis-server",
            file.file_name().unwrap().display()
        );
        if only_installed && code == 254 && stderr.contains("tests: there are no tests to run") {
            skip(&too_few_stores);
            continue;
        }
        assert_eq!(code, 0, "{path}: {stderr}");
        let plan: Value = serde_json::from_str(&plan).unwrap();
        let tests = plan["tests"].as_array().unwrap();
        if tests.len() < 3 {
            assert!(only_installed, "{path}");
            crate::tools::skip_unavailable(&too_few_stores);
        }
        let seconds: f64 = tests
            .iter()
            .map(|test| {
                test["takes_s"].as_f64().unwrap() * test["seeds"].as_array().unwrap().len() as f64
            })
            .sum();
        let name = plan["name"].as_str().unwrap().to_owned();
        if name == "smoke" {
            assert!(seconds < 90.0, "{seconds} s are too long for every build");
        }
        names.push(name);
    }
    assert!(names.contains(&"smoke".to_owned()), "{names:?}");
}

#[test]
fn a_release_is_found_for_a_store_that_a_wrapper_starts() {
    use std::os::unix::fs::PermissionsExt;
    let sandbox = Sandbox::new();
    sandbox.write(
        "wrapped.yaml",
        "system: wrapped
settings: {executable: {default: wrapped, help: the store}}
library: {program: [sh], operations: [read, write, cas, append, list]}
server: {version: ['{set.executable}']}
",
    );
    let releases = sandbox.dir.path().join("releases");
    for (release, reported) in [("1.1", "1.1"), ("1.2", "1.0")] {
        let executable = releases.join(format!("wrapped-{release}/bin/wrapped"));
        fs::create_dir_all(executable.parent().unwrap()).unwrap();
        fs::write(&executable, format!("#!/bin/sh\necho {reported}\n")).unwrap();
        fs::set_permissions(&executable, fs::Permissions::from_mode(0o755)).unwrap();
    }
    for (release, is_found) in [("1.1", true), ("1.2", false), ("1.3", false)] {
        let test = format!("{{name: a, system: wrapped.yaml, nodes: 1, release: '{release}'}}");
        let suite = sandbox.write("suite.yaml", &format!("name: s\ntests: [{test}]"));
        let (code, _, stderr) = sandbox.run(&[
            "suite",
            suite.to_str().unwrap(),
            "--plan",
            "--releases",
            releases.to_str().unwrap(),
        ]);
        assert_eq!(code == 0, is_found, "{release}: {stderr}");
        assert_eq!(stderr.contains("is not installed"), !is_found, "{stderr}");
    }
}

#[test]
fn a_suite_run_writes_its_records_and_reports() {
    let sandbox = Sandbox::new();
    let suite = sandbox.write("quick.yaml", QUICK);
    let summary = sandbox.dir.path().join("step.md");
    let output = sandbox
        .command(&[
            "suite",
            suite.to_str().unwrap(),
            "--quiet",
            "--json",
            "--junit",
            "here.xml",
        ])
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_STEP_SUMMARY", &summary)
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let printed: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(printed["outcome"], "valid");
    assert_eq!(printed["finished"], true);
    let suite_run = suite_run(&sandbox, "quick");
    let runs = lines(&suite_run.join("suite.jsonl"));
    let order: Vec<&str> = runs
        .iter()
        .map(|run| run["test"].as_str().unwrap())
        .collect();
    assert_eq!(order, ["a", "b", "a"]);
    assert!(
        suite_run
            .join(runs[0]["run"].as_str().unwrap())
            .join("results.json")
            .is_file()
    );
    assert_eq!(
        runs,
        lines(&suite_run.parent().unwrap().join("history.jsonl"))
    );
    assert_eq!(printed, document(&suite_run.join("results.json")));
    for file in ["junit.xml", "summary.md", "report.html"] {
        assert!(suite_run.join(file).is_file(), "{file}");
    }
    let junit = fs::read_to_string(sandbox.dir.path().join("here.xml")).unwrap();
    assert_eq!(junit.matches("<testcase").count(), 2);
    assert!(
        fs::read_to_string(&summary)
            .unwrap()
            .contains("quick: valid")
    );
}

#[test]
fn a_missed_or_unmeasured_threshold_exits_with_3() {
    let sandbox = Sandbox::new();
    let suite = QUICK.replace(
        "tests:",
        "expect: {throughput.ok: \">= 100000/s\", rto.steady_p95: \"< 5s\"}\ntests:",
    );
    let suite = sandbox.write("quick.yaml", &suite);
    let output = sandbox
        .command(&["suite", suite.to_str().unwrap(), "--quiet", "--only", "b"])
        .env("GITHUB_ACTIONS", "true")
        .output()
        .unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(output.status.code(), Some(3), "{stdout}{stderr}");
    assert!(
        stdout.contains("rto.steady_p95 is not measured"),
        "{stdout}"
    );
    assert!(
        stderr.contains("::error title=quick%3A threshold missed"),
        "{stderr}"
    );
}

#[test]
fn a_killed_suite_run_is_resumed() {
    let sandbox = Sandbox::new();
    let suite = sandbox.write("quick.yaml", &QUICK.replace("repeats: 2", "repeats: 4"));
    let args = ["suite", suite.to_str().unwrap(), "--quiet"];
    let junit = sandbox.write("here.xml", "from the previous suite run");
    let mut killed = sandbox
        .command(&args)
        .args(["--junit", "here.xml"])
        .spawn()
        .unwrap();
    let recorded = || {
        let suite_runs = sandbox.dir.path().join("runs/suites/quick");
        let found = fs::read_dir(suite_runs).ok()?.flatten();
        let suite_run = found.map(|entry| entry.path()).find(|path| path.is_dir())?;
        Some(lines(&suite_run.join("suite.jsonl")))
    };
    let end = Instant::now() + Duration::from_secs(60);
    while recorded().is_none_or(|runs| runs.len() < 2) {
        assert!(Instant::now() < end, "no two runs in a minute");
        std::thread::sleep(Duration::from_millis(20));
    }
    killed.kill().unwrap();
    killed.wait().unwrap();
    let before = recorded().unwrap();
    assert!(before.len() < 5, "it was not killed in time");

    let published = fs::read_to_string(&junit).unwrap();
    assert!(published.contains(" type=\"unfinished\">"), "{published}");
    // A suite that fails to start also removes the stale JUnit file.
    assert_eq!(
        sandbox
            .run(&["suite", "none.yaml", "--junit", "here.xml"])
            .0,
        254
    );
    assert!(!junit.exists());

    // It cannot be resumed with a different selection of tests.
    let (code, _, stderr) = sandbox.run(&[&args[..], &["--resume", "--only", "a"]].concat());
    assert!(
        code == 254 && stderr.contains("the suite has changed since"),
        "{code} {stderr}"
    );

    let (code, _, stderr) = sandbox.run(&[&args[..], &["--resume"]].concat());
    assert_eq!(code, 0, "{stderr}");
    let suite_run = suite_run(&sandbox, "quick");
    let after = lines(&suite_run.join("suite.jsonl"));
    assert_eq!(
        after[..before.len()],
        before[..],
        "nothing recorded is lost"
    );
    assert_eq!(after.len(), 5);
    let mut executed: Vec<String> = after
        .iter()
        .map(|run| format!("{} {}", run["test"], run["seed"]))
        .collect();
    executed.sort();
    executed.dedup();
    assert_eq!(executed.len(), 5, "no run was made twice: {executed:?}");
    assert_eq!(
        after,
        lines(&suite_run.parent().unwrap().join("history.jsonl"))
    );
}

#[test]
fn an_interrupted_suite_run_reports_missing_runs_and_how_to_resume() {
    let sandbox = Sandbox::new();
    let suite = sandbox.write("quick.yaml", &QUICK.replace("repeats: 2", "repeats: 9"));
    let args = ["suite", suite.to_str().unwrap(), "--quiet"];
    let running = sandbox
        .command(&args)
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let history = sandbox.dir.path().join("runs/suites/quick/history.jsonl");
    let end = Instant::now() + Duration::from_secs(60);
    while lines(&history).is_empty() {
        assert!(Instant::now() < end, "no run in a minute");
        std::thread::sleep(Duration::from_millis(20));
    }
    let pid = nix::unistd::Pid::from_raw(running.id() as i32);
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT).unwrap();
    let output = running.wait_with_output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(2), "{stdout}");
    assert!(stdout.contains("no result"), "{stdout}");
    assert!(stdout.contains("--resume"), "{stdout}");
    let suite_run = suite_run(&sandbox, "quick");
    assert_eq!(document(&suite_run.join("results.json"))["finished"], false);
    let junit = fs::read_to_string(suite_run.join("junit.xml")).unwrap();
    assert!(
        junit.contains(" type=\"unknown\">") && !junit.contains("<skipped"),
        "{junit}"
    );
}

#[test]
fn a_time_budget_goes_to_the_tests_with_the_fewest_runs() {
    let sandbox = Sandbox::new();
    let suite = sandbox.write("quick.yaml", QUICK);
    let args = ["suite", suite.to_str().unwrap(), "--quiet", "--for"];
    // Less than the shortest run is expected to take.
    let (code, stdout, stderr) = sandbox.run(&[&args[..], &["2s"]].concat());
    assert_eq!(code, 2, "{stderr}");
    assert!(stdout.contains("no run has a result"), "{stdout}");
    for _ in 0..2 {
        let (code, _, stderr) = sandbox.run(&[&args[..], &["10s"]].concat());
        assert_eq!(code, 0, "{stderr}");
    }
    let runs = lines(&sandbox.dir.path().join("runs/suites/quick/history.jsonl"));
    let run_count = |test: &str| runs.iter().filter(|run| run["test"] == test).count();
    assert!(
        run_count("a") > 0 && run_count("a").abs_diff(run_count("b")) <= 1,
        "{runs:?}"
    );
    let seeds: std::collections::BTreeSet<String> = runs
        .iter()
        .map(|run| format!("{} {}", run["test"], run["seed"]))
        .collect();
    assert_eq!(
        seeds.len(),
        runs.len(),
        "no seed runs twice while others never ran"
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_failing_seed_is_rerun_and_comes_first_in_the_next_suite_run() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let suite = "
name: planted
seed: 3
reruns: 1
shrink: 14s
defaults:
  nodes: 3
  nemesis: [partition]
  time: 10s
  quiet_period: 1s
  rate: 400
  prefill: 0B
  min_ops: 100
  # The clients of a partitioned server soon give up their writes, and read a register that the others have changed.
  deadline: 300ms
  clients: 6
  workloads: ['register:threads-per-key=6:cas=0']
tests: [{name: reads}]
";
    let suite = sandbox.write("planted.yaml", suite);
    let args = [
        "suite",
        suite.to_str().unwrap(),
        "--quiet",
        "--set",
        "reads=local",
    ];
    let (code, stdout, stderr) = sandbox.run(&args);
    assert_eq!(code, 1, "{stdout}{stderr}");
    assert!(
        stdout.starts_with("INVALID: of 1 run: 1 seed proved a violation"),
        "{stdout}"
    );
    assert!(stdout.contains("of 1 reruns"), "{stdout}");
    let suite_run = suite_run(&sandbox, "planted");
    let junit = fs::read_to_string(suite_run.join("junit.xml")).unwrap();
    assert!(junit.contains(" type=\"violation\">"), "{junit}");
    let run = suite_run.join(
        lines(&suite_run.join("suite.jsonl"))[0]["run"]
            .as_str()
            .unwrap(),
    );
    assert!(run.join("nodes/n1/strata.log").exists() && !run.join("nodes/n1/data").exists());
    assert!(lines(&run.join("shrink/attempts.jsonl")).len() > 1);
    assert!(run.join("shrink/smallest.yaml").exists());
    let violation = &document(&suite_run.join("results.json"))["violations"][0];
    assert!(
        violation["smallest"]["failed"].as_u64() > Some(0),
        "{violation}"
    );
    let corpus = lines(&suite_run.parent().unwrap().join("corpus.jsonl"));
    assert_eq!(corpus.len(), 1);
    assert_eq!(corpus[0]["seed"], corpus[0]["spec"]["seed"]);

    // The next suite run has new seeds, but runs the failing one first.
    let (code, plan, stderr) =
        sandbox.run(&[&args[..], &["--seed", "4", "--plan", "--json"]].concat());
    assert_eq!(code, 0, "{stderr}");
    let plan: Value = serde_json::from_str(&plan).unwrap();
    assert_eq!(
        plan["tests"][0]["corpus"],
        Value::from(vec![corpus[0]["seed"].clone()])
    );
}

#[test]
fn tests_that_measure_no_time_run_side_by_side() {
    let sandbox = Sandbox::new();
    let (code, _, why_not) = sandbox.run(&["test", "--env", "netns", "--plan"]);
    if code != 0 {
        return crate::tools::skip_unavailable(&why_not);
    }
    let defaults =
        "{nodes: 3, nemesis: [], time: 3s, rate: 50, min_ops: 10, quiet_period: 0s, prefill: 0B}";
    let tests = "[{name: a, expect: {rpo.lost: 0}}, {name: b}, {name: timed, expect: {availability.served: '> 0'}}]";
    sandbox.write(
        "s.yaml",
        &format!("{{name: s, seeds: [1], defaults: {defaults}, tests: {tests}}}"),
    );
    let _permit = crate::runs::cluster_permit();
    let (code, stdout, stderr) = sandbox.run(&["suite", "s.yaml", "--jobs", "3"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(
        stderr.contains("batch: a, b\n") && stderr.contains("run 3: timed"),
        "{stderr}"
    );

    let (code, _, refusal) = sandbox.run(&["suite", "s.yaml", "--jobs", "2", "--env", "loopback"]);
    assert!(code == 254 && refusal.contains("only `netns`"), "{refusal}");
}
