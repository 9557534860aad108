//! Tests that reports about a store are accurate: its faults, its lost writes, the files that were run, and why it did
//! not start.

mod machine;

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::is_installed;
use crate::tools::skip;
use nix::sys::signal::{Signal, kill};
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

const SERVER: &str = "start: [python3, -m, http.server, '8080', --bind, '{addr}']";
const SHORT: &str =
    "test --system a.yaml --nemesis none --rate 50 --clients 2 --min-ops 1 --quiet-period 0s -q";

/// Returns a sandbox with `a.yaml`, whose client imports a file that the description does not name.
fn described(server: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.write("lists.py", include_str!("../stores/lists.py"));
    sandbox.write("client.py", "import lists");
    let client = "program: [python3, client.py], operations: [append, list], parallel: 200";
    sandbox.write(
        "a.yaml",
        &format!("system: a\nport: 8080\nserver: {{{server}}}\nclient: {{{client}}}"),
    );
    sandbox
}

/// Runs a command, asserts its exit code, and returns its standard output followed by its standard error.
pub fn run_expecting(sandbox: &Sandbox, command: &str, expected: i32) -> String {
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert_eq!(code, expected, "{stdout}{stderr}");
    stdout + &stderr
}

#[test]
fn settings_of_a_scheduled_fault_are_refused_before_the_run() {
    let sandbox = Sandbox::new();
    for (settings, code, expected) in [
        (
            "checkpoint.evry: 500",
            254,
            "did you mean `checkpoint.every`",
        ),
        ("checkpoint.every: often", 254, "schedule: fault 1 (kill)"),
        ("shards: 2", 254, "cannot be changed"),
        ("checkpoint.every: 500", 0, "with checkpoint.every=500"),
    ] {
        let fault = "kind: kill, target: all, start_ms: 1, duration_ms: 1, pause_ms: 1";
        sandbox.write(
            "s.yaml",
            &format!("schedule: [{{{fault}, settings: {{{settings}}}}}]"),
        );
        let output = run_expecting(&sandbox, "test s.yaml --plan", code);
        assert!(output.contains(expected), "{output}");
    }
}

#[test]
fn an_old_run_with_overlapping_faults_is_repeated_as_it_was_executed() {
    let sandbox = Sandbox::new();
    let stored = include_str!("fixtures/8ebd162/run/20261222T121828Z-5/spec.yaml");
    let mut stored: serde_yaml::Value = serde_yaml::from_str(stored).unwrap();
    let fault = "{kind: kill, target: one, start_ms: 1000, duration_ms: 2000, pause_ms: 0}";
    stored["spec"]["schedule"] = serde_yaml::from_str(&format!("[{fault}, {fault}]")).unwrap();
    sandbox.write("spec.yaml", &serde_yaml::to_string(&stored).unwrap());
    let output = run_expecting(&sandbox, "test spec.yaml --plan", 0);
    assert!(
        output.contains("waits for the one before it, until 3 s"),
        "{output}"
    );
    assert!(
        output.contains("the hash of shakedown strata was"),
        "{output}"
    );
}

#[test]
fn data_on_one_server_is_not_lost_and_the_run_repeats_from_any_directory() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let _permit = cluster_permit();
    let sandbox = described(SERVER);
    // With two clients, n3 receives none of the load.
    run_expecting(
        &sandbox,
        &format!("{SHORT} --nodes 3 --time 2s --workload ledger,log"),
        1,
    );
    let results = sandbox.results();
    let (ledger, rpo) = (&results["checks"]["ledger"], &results["rpo"]);
    assert!(
        ledger["reason"].as_str().unwrap().contains("stale"),
        "{ledger}"
    );
    assert_eq!(rpo["lost"], 0);
    assert_eq!(rpo["acknowledged"], ledger["acknowledged"]);
    let run = sandbox
        .dir
        .path()
        .join("runs/latest")
        .canonicalize()
        .unwrap();
    assert_eq!(
        fs::read_to_string(run.join("nodes/client.log")).unwrap(),
        ""
    );

    let elsewhere = Sandbox::new();
    let repeat = results["run"]["repeat"].as_str().unwrap();
    let plan = format!("{} --plan", repeat.strip_prefix("shakedown ").unwrap());
    assert!(!run_expecting(&elsewhere, &plan, 0).contains("repeat:"));
    sandbox.write("lists.py", "broken");
    assert!(run_expecting(&elsewhere, &plan, 0).contains("lists.py has changed"));
    fs::rename(run, elsewhere.dir.path().join("moved")).unwrap();
    drop(sandbox);
    assert!(run_expecting(&elsewhere, "test moved/spec.yaml -q", 1).contains("stale"));
}

#[test]
fn a_helper_that_keeps_exiting_makes_the_run_unknown() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let _permit = cluster_permit();
    let sandbox = described(&format!(
        "{SERVER}, prepare: [[cp, words, words]], helpers: {{agent: [sh, agent.sh]}}"
    ));
    sandbox.write(
        "lists.py",
        &include_str!("../stores/lists.py").replace("n3", "n1"),
    );
    sandbox.write("words", "no licence\n");
    sandbox.write("agent.sh", "echo panic: $(cat words); exit 3");
    run_expecting(&sandbox, &format!("{SHORT} --nodes 1 --time 7s"), 2);
    let reason = sandbox.results()["reason"].to_string();
    assert!(
        reason.contains("`agent` keeps exiting with code 3") && reason.contains("no licence"),
        "{reason}"
    );
}

#[test]
fn system_try_keeps_failed_logs_reports_its_wait_and_cleans_up_on_sigterm() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let _permit = cluster_permit();
    let tmp = tempfile::tempdir().unwrap();
    let command = |sandbox: &Sandbox| {
        let mut command = sandbox.command(&["system", "try", "a.yaml", "--nodes", "1"]);
        command.env("TMPDIR", tmp.path());
        command
    };
    let crashes = described("start: [sh, -c, 'sleep 1; echo panic: no port; seq 99; exit 2']");
    let output = String::from_utf8(command(&crashes).output().unwrap().stderr).unwrap();
    assert!(output.contains("panic: no port"), "{output}");
    let log = output
        .split(' ')
        .find(|word| word.ends_with("a.log"))
        .unwrap();
    assert!(fs::exists(log).unwrap());

    let never_ready = described(&format!("{SERVER}, ready: {{get: /, ok: {{status: 204}}}}"));
    let mut child = command(&never_ready)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("status is `200`, not `204`")));
    kill(
        nix::unistd::Pid::from_raw(child.id() as i32),
        Signal::SIGTERM,
    )
    .unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(143));
    assert_eq!(fs::read_dir(tmp.path()).unwrap().count(), 0);
}
