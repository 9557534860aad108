//! Tests that outages, panics and crashes are detected when no fault was injected.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::io::Write;
use std::time::Duration;

/// Longer than the tolerated outage, with a margin for slow machines.
const STOPPED: Duration = Duration::from_secs(9);

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_an_outage_a_panic_and_a_crash_without_a_fault_are_found() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let args = [
        "test",
        "--env",
        "loopback",
        "--nemesis",
        "none",
        "--time",
        "18s",
        "--quiet-period",
        "0s",
        "--rate",
        "300",
        "--seed",
        "8",
        "-q",
    ];
    let mut child = sandbox.command(&args).spawn().unwrap();
    sandbox.await_history(20_000);
    let run = sandbox.dir.path().join("runs/latest");
    let servers = servers(&std::fs::read_to_string(run.join("processes.jsonl")).unwrap());
    assert_eq!(servers.len(), 5);

    let path = run.join("nodes/n2/strata.log");
    let panic = "thread 'raft' panicked at planted.rs:1:1:";
    let mut log = std::fs::File::options().append(true).open(&path).unwrap();
    writeln!(log, "{panic}").unwrap();
    let log = std::fs::read_to_string(&path).unwrap();
    let line = 1 + log.lines().position(|line| line == panic).unwrap();
    // Without a majority, the cluster is unavailable.
    for server in &servers[..3] {
        kill(*server, Signal::SIGSTOP).unwrap();
    }
    std::thread::sleep(STOPPED);
    for server in &servers[..3] {
        kill(*server, Signal::SIGCONT).unwrap();
    }
    kill(servers[4], Signal::SIGABRT).unwrap();

    assert_eq!(child.wait().unwrap().code(), Some(1));
    let checks = &sandbox.results()["checks"];
    let reason = |check: &str| {
        assert_eq!(checks[check]["valid"], "invalid", "{check}: {checks}");
        checks[check]["reason"].as_str().unwrap().to_owned()
    };
    let outage = reason("availability");
    assert!(outage.contains("although no fault was active"), "{outage}");
    let crash = reason("crashes");
    assert!(
        crash.starts_with("server crash: n5 exited unexpectedly"),
        "{crash}"
    );
    assert_eq!(
        reason("log-patterns"),
        format!("n2 logged a panic (nodes/n2/strata.log:{line}): {panic}")
    );
    assert_eq!(checks["linearizable"]["valid"], "valid", "{checks}");

    let before = checks.clone();
    let (code, stdout, stderr) = sandbox.run(&["analyze", "-q"]);
    assert_eq!(code, 1, "{stdout}{stderr}");
    for check in ["availability", "crashes", "log-patterns"] {
        assert_eq!(sandbox.results()["checks"][check], before[check]);
    }
}

/// Returns the server processes in the order of their nodes.
fn servers(journal: &str) -> Vec<Pid> {
    let lines = journal.lines().skip(1);
    let numbers = lines.map(|line| {
        let process: serde_json::Value = serde_json::from_str(line).unwrap();
        process["pid"].as_i64().unwrap() as i32
    });
    numbers.map(Pid::from_raw).collect()
}
