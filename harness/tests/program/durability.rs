//! Tests declared losses, integrity checks and libraries, on SQLite and on a toy library with planted bugs.

use crate::disk::{INVALID, UNKNOWN, VALID};
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;
use serde_json::Value;

/// Runs a command with `--json` on a store, and checks its exit code. Returns `None` if it cannot run here.
fn run(system: &str, command: &str, code: i32) -> Option<Value> {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return None;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let losses = [1, 2, 3].map(|second| format!("{{kind: power-loss, target: all, start_ms: {second}000, duration_ms: 0, pause_ms: 700}}"));
    let spec =
        "nodes: 1, time: 4s, quiet_period: 0s, rate: 200, clients: 5, prefill: 0B, min_ops: 10";
    sandbox.write(
        "losses.yaml",
        &format!("{{{spec}, schedule: [{}]}}", losses.join(", ")),
    );
    let args = command
        .split(' ')
        .chain(["--json", "--seed", "1", "--system", system]);
    let (found, stdout, stderr) = sandbox.run(&Vec::from_iter(args));
    assert_eq!(found, code, "{stdout}{stderr}");
    Some(serde_json::from_str(&stdout).unwrap())
}

#[test]
fn sqlite_loses_only_what_it_declares() {
    let command = "test losses.yaml --set synchronous=normal";
    let Some(results) = run("sqlite", command, VALID) else {
        return;
    };
    let lost = results["rpo"]["lost"].as_u64().unwrap();
    let items = results["conclusion"]["items"].as_array().unwrap();
    let tolerated = items.iter().find(|item| item["outcome"] == "tolerated");
    let reason = tolerated.unwrap()["reason"].as_str().unwrap();
    let (count, _) = reason.split_once(" acknowledged write").unwrap();
    assert!(
        lost > 0 && count.replace(',', "").parse::<u64>().unwrap() >= lost,
        "{reason}"
    );
    for check in ["durability", "integrity", "batches", "ledger"] {
        assert_eq!(results["checks"][check]["valid"], "valid", "{check}");
    }
    let strict = run(
        "sqlite",
        &format!("{command} --set durability.check=strict"),
        INVALID,
    )
    .unwrap();
    assert_eq!(strict["checks"]["ledger"]["valid"], "invalid");
}

#[test]
fn a_loss_that_no_list_shows_is_unknown() {
    if let Some(results) = run(
        "sqlite",
        "test losses.yaml --set synchronous=normal --workload register",
        UNKNOWN,
    ) {
        assert_eq!(results["checks"]["durability"]["valid"], "unknown");
    }
}

/// Explores the toy library until it fails. Its bound is generous unless the bug is about it, since the machine may be busy.
fn assert_found(bug: &str, bound: &str, expected: &str) {
    let command = format!(
        "explore --for 8m --jobs 2 --fail-fast --no-shrink --set bug={bug} --set bound={bound}"
    );
    if let Some(summary) = run(&store("lossy.yaml"), &command, INVALID) {
        let findings = summary["findings"].to_string().to_lowercase();
        assert!(findings.contains(expected), "{findings}");
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_hole_in_the_log_is_found() {
    assert_found("skips-damage", "1m", "hole in the surviving writes");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_lost_write_that_returns_is_found() {
    assert_found("hides-tail", "1m", "lost write has returned");
}

#[test]
fn damage_that_no_read_shows_is_found() {
    assert_found("splits-index", "1m", "missing from the index");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_half_a_batch_and_a_late_sync_are_found() {
    assert_found("splits-batch", "1m", "half a batch");
    assert_found("late-sync", "500ms", "beyond the declared bound");
}

#[test]
fn a_library_without_a_bug_survives() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let _permit = cluster_permit();
    let system = store("lossy.yaml");
    let command =
        "explore --for 10s --jobs 2 --min-coverage 0 --set bound=1m --seed 1 --json --system";
    let args = Vec::from_iter(command.split(' ').chain([&*system]));
    let summary = Sandbox::new().explore_until(&args, |_| true);
    assert!(summary["injections"].as_u64().unwrap() > 0);
}

#[test]
fn a_library_refuses_several_nodes() {
    if has(&["python3"]) {
        let (_, _, stderr) = Sandbox::new().run(&["test", "--system", "sqlite", "--nodes", "3"]);
        assert!(stderr.contains("runs on one node"), "{stderr}");
    }
}
