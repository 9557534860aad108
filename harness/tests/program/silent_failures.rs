//! Tests that no failure passes in silence: a digest that differs or compares nothing, traffic that fails, or a server that had to be repaired.

use crate::disk::{INVALID, VALID};
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::process::Stdio;

const UNKNOWN: i32 = 2;

/// Returns a directory with `spec.yaml`, a test without faults that has these further fields.
fn sandbox(fields: &str) -> Option<Sandbox> {
    let sandbox = has(&["python3"]).then(Sandbox::new)?;
    let system = store("mirrors.yaml");
    let load = "nodes: 3, rate: 50, clients: 3, prefill: 0B, min_ops: 5, workloads: [ledger]";
    sandbox.write(
        "spec.yaml",
        &format!(
            "{{system: '{system}', {load}, time: 2s, quiet_period: 0s, nemesis: [], {fields}}}"
        ),
    );
    Some(sandbox)
}

#[track_caller]
fn assert_reports(fields: &str, expected: i32, words: &str) {
    let Some(sandbox) = sandbox(fields) else {
        return;
    };
    let _permit = cluster_permit();
    let (code, stdout, stderr) = sandbox.run(&["test", "spec.yaml"]);
    assert!(
        code == expected && stdout.contains(words),
        "{code}: {stdout}{stderr}"
    );
}

#[test]
fn digests_are_compared_without_any_traffic() {
    assert_reports("settings: {state: different}", INVALID, "Digests differ");
}

#[test]
fn a_bug_that_needs_no_fault_is_blamed_on_its_traffic_before_any_step_is_repeated() {
    let Some(sandbox) = sandbox("settings: {state: poisoned}").filter(|_| can_inject("power-loss"))
    else {
        return;
    };
    sandbox.write(
        "restart.yaml",
        "steps: [{name: {as: one}}, {fault: {kind: kill, target: one}}, converge]",
    );
    let _permit = cluster_permit();
    let command = "explore spec.yaml --scenario restart.yaml --only restart --fail-fast --for 3m --jobs 1 --json";
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert_eq!(code, INVALID, "{stdout}{stderr}");
    let summary: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    let finding = &summary["findings"][0];
    assert_eq!(finding["attempts"][0]["change"], "no faults", "{finding}");
    assert_eq!(finding["cause"]["conditions"], "no-fault", "{finding}");
    assert_eq!(
        finding["cause"]["traffic"],
        serde_json::json!(["poison"]),
        "{finding}"
    );
}

#[test]
fn a_digest_that_is_null_everywhere_is_unknown() {
    assert_reports("settings: {state: missing}", UNKNOWN, "compared nothing");
}

#[test]
fn partial_replication_does_not_excuse_a_missing_replica() {
    assert_reports(
        "settings: {state: on-one, replicas: 2}",
        INVALID,
        "only on n1",
    );
}

#[test]
fn traffic_that_always_fails_makes_the_run_unknown() {
    assert_reports(
        "settings: {state: on-two, replicas: 2}, traffic: [renamed]",
        UNKNOWN,
        "load-delivered: The traffic `renamed` never succeeded",
    );
}

#[test]
fn a_prefill_or_background_writes_that_the_store_cannot_take_make_the_run_unknown() {
    let Some(sandbox) = sandbox("background: {rate: 50}") else {
        return;
    };
    let _permit = cluster_permit();
    let (code, stdout, stderr) = sandbox.run(&["test", "spec.yaml", "--prefill", "1MiB"]);
    assert_eq!(code, UNKNOWN, "{stdout}{stderr}");
    let reason = sandbox.results()["gates"]["load-delivered"]["reason"].to_string();
    assert!(
        reason.contains("Prefill: skipped") && reason.contains("Background writes: skipped"),
        "{reason}"
    );
}

#[test]
fn a_trial_names_a_part_that_is_null_and_a_field_that_changes() {
    let Some(sandbox) = sandbox("") else { return };
    let _permit = cluster_permit();
    for (setting, words) in [
        ("state=missing", "`state` of the digest is null"),
        ("state=changing", "`digest.state.uptime` keeps changing"),
    ] {
        let (_, stdout, stderr) =
            sandbox.run(&["system", "try", &store("mirrors.yaml"), "--set", setting]);
        assert!(stdout.contains(words), "{stdout}{stderr}");
    }
}

#[test]
fn the_script_of_redis_does_not_break_its_digest() {
    if !has(&["redis-server"]) {
        return;
    }
    let sandbox = Sandbox::new();
    sandbox.write("spec.yaml", "{system: redis-sentinel, nodes: 3, time: 3s, quiet_period: 0s, rate: 50, prefill: 0B, nemesis: [], traffic: [script]}");
    let _permit = cluster_permit();
    let (_, stdout, stderr) = sandbox.run(&["test", "spec.yaml"]);
    assert_eq!(
        sandbox.results()["checks"]["digest"]["valid"],
        "valid",
        "{stdout}{stderr}"
    );
}

#[test]
fn an_interrupted_comparison_is_unknown() {
    let Some(sandbox) = sandbox("settings: {state: different}") else {
        return;
    };
    let _permit = cluster_permit();
    let mut test = sandbox
        .command(&["test", "spec.yaml", "--time", "60s"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    sandbox.await_history(2_000);
    kill(Pid::from_raw(test.id() as i32), Signal::SIGTERM).unwrap();
    test.wait().unwrap();
    assert_eq!(sandbox.results()["checks"]["digest"]["valid"], "unknown");
}

#[test]
fn a_server_that_refuses_its_first_sigterm_gets_another() {
    let Some(sandbox) = sandbox("settings: {state: busy}") else {
        return;
    };
    sandbox.write(
        "stop.yaml",
        "steps: [{name: {as: one}}, {stop: {target: one}}]",
    );
    let _permit = cluster_permit();
    let (code, stdout, stderr) = sandbox.run(&[
        "test",
        "spec.yaml",
        "--scenario",
        "stop.yaml",
        "--time",
        "4s",
    ]);
    assert_eq!(code, VALID, "{stdout}{stderr}");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_server_that_joins_only_after_another_restart_fails() {
    let Some(sandbox) = sandbox("settings: {state: hangs-once}") else {
        return;
    };
    let steps = "[{name: {as: one}}, {fault: {kind: wipe, target: one}}, {heal: one}, {fault: {kind: kill, target: all}}]";
    sandbox.write("rejoin.yaml", &format!("steps: {steps}"));
    let _permit = cluster_permit();
    let (code, stdout, stderr) = sandbox.run(&[
        "test",
        "spec.yaml",
        "--scenario",
        "rejoin.yaml",
        "--time",
        "4s",
    ]);
    assert!(
        code == INVALID && stdout.contains("needed a second start"),
        "{stdout}{stderr}"
    );
}
