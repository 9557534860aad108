//! Tests scenarios in `shakedown test` and `shakedown explore`, on a Raft store with switchable mistakes.

use crate::disk::{INVALID, UNKNOWN, VALID};
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;
use serde_json::Value;

const USAGE: i32 = 254;
const LEADER_WITNESS: &str = "
steps:
  - name: {as: victim, from: leader}
  - name: {as: stale, from: followers, count: minority}
  - fault: {kind: kill, target: stale}
  - write: {to: victim, count: 10}
  - include: hand-over";

fn sandbox() -> Option<Sandbox> {
    (has(&["python3"]) && can_inject("power-loss") && can_inject("hold")).then(Sandbox::new)
}

#[track_caller]
fn run(sandbox: &Sandbox, args: &[&str], verdict: i32) -> Value {
    let _permit = cluster_permit();
    let (code, stdout, stderr) = sandbox.run(&[args, &["--json"]].concat());
    assert_eq!(code, verdict, "{stdout}{stderr}");
    serde_json::from_str(&stdout).unwrap()
}

/// Runs a command on the store with a mistake.
#[track_caller]
fn run_with(sandbox: &Sandbox, mistake: &str, command: &str, verdict: i32) -> Value {
    let (system, setting) = (store("raft-mistakes.yaml"), format!("mistake={mistake}"));
    let mut args = Vec::from_iter(command.split(' '));
    args.extend(["--system", &system, "--set", &setting, "--fail-fast"]);
    run(sandbox, &args, verdict)
}

#[test]
fn a_correct_store_survives_a_hand_over_of_five_nodes_and_the_run_can_be_repeated() {
    let Some(sandbox) = sandbox() else { return };
    sandbox.write("own.yaml", LEADER_WITNESS);
    let command = "test --scenario own.yaml --nodes 5 --time 6s";
    let results = run_with(&sandbox, "none", command, VALID);
    let reason = results["checks"]["scenario"]["reason"].as_str().unwrap();
    assert!(reason.contains("alone held"), "{reason}");

    std::fs::remove_file(sandbox.dir.path().join("own.yaml")).unwrap();
    let (code, plan, _) = sandbox.run(&["test", "runs/latest/spec.yaml", "--plan"]);
    assert!(code == 0 && plan.contains("hand-over"), "{plan}");
}

#[test]
fn a_users_scenario_exposes_a_missing_sync_and_its_finding_fails_again() {
    let Some(sandbox) = sandbox() else { return };
    sandbox.write("own.yaml", LEADER_WITNESS);
    let command = "explore --scenario own.yaml --only own --no-shrink --for 2m";
    let summary = run_with(&sandbox, "leader-append-not-synced", command, INVALID);
    let finding = &summary["findings"][0];
    assert_eq!(finding["scenario"], "own", "{finding}");
    assert_eq!(finding["situations"][0]["name"], "sole-witness");

    let explorations = sandbox.dir.path().join("runs/explore/explore");
    let directory = explorations.read_dir().unwrap().next().unwrap().unwrap();
    let spec = directory.path().join(finding["spec"].as_str().unwrap());
    run(&sandbox, &["test", spec.to_str().unwrap()], INVALID);
}

#[test]
fn a_permitted_loss_does_not_excuse_an_earlier_stale_read() {
    let Some(sandbox) = sandbox() else { return };
    let steps = "steps: [{include: ask-deposed}, verify, {fault: {kind: power-loss, target: all}}]";
    sandbox.write("own.yaml", steps);
    let system = store("raft-mistakes.yaml");
    let command = "test --scenario own.yaml --time 15s --set may-lose=unsynced --set mistake=leader-reads-locally --system";
    let args = Vec::from_iter(command.split(' ').chain([&*system]));
    let checks = &run(&sandbox, &args, INVALID)["checks"];
    assert!(checks["durability"]["rpo"]["faults"].as_u64() > Some(0));
    let data_checks = ["linearizable", "ledger"].map(|check| &checks[check]["valid"]);
    assert!(
        data_checks.iter().any(|valid| *valid == "invalid"),
        "{checks}"
    );
}

#[test]
fn one_servers_power_loss_does_not_permit_a_loss() {
    let Some(sandbox) = sandbox() else { return };
    sandbox.write("own.yaml", LEADER_WITNESS);
    let command = "test --scenario own.yaml --time 60s --set may-lose=unsynced";
    let results = run_with(&sandbox, "leader-append-not-synced", command, INVALID);
    let reason = results["checks"]["durability"]["reason"].as_str().unwrap();
    assert!(reason.contains("requires all servers"), "{reason}");
}

#[test]
fn a_selected_scenario_that_reaches_no_situation_is_unknown() {
    let Some(sandbox) = sandbox() else { return };
    let steps = "steps: [{fault: {kind: pause, target: followers}}, {situation: {name: never, proof: {deposed: leader}}}]";
    sandbox.write("own.yaml", steps);
    let command = "explore --scenario own.yaml --only own --for 4s --jobs 1";
    let summary = run_with(&sandbox, "none", command, UNKNOWN);
    let reason = summary["reason"].as_str().unwrap();
    assert!(reason.contains("that reaches `never`"), "{reason}");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_task_that_runs_during_a_hold_exposes_a_race_and_one_that_is_blocked_is_no_violation() {
    let Some(sandbox) = sandbox() else { return };
    let steps = "
steps:
  - name: {as: absent, from: followers}
  - name: {as: others, except: absent, count: all}
  - fault: {kind: kill, target: absent}
  - wait: {compaction: {on: others}}
  - load: pause
  - inject: {phase: catch-up, on: absent, healing: absent, hits: [{action: hold, at: before sync incoming}]}
  - task: {name: cleanup}
  - heal: absent
  - wait: 300ms
  - fault: {kind: kill, target: absent}";
    sandbox.write("own.yaml", steps);
    let system = store("racer.yaml");
    for (mistake, time, verdict, result) in [
        ("none", "8s", VALID, "it has not responded"),
        ("cleanup-during-install", "60s", INVALID, "done"),
    ] {
        let flags = format!(
            "test --scenario own.yaml --fail-fast --time {time} --set snapshot.entries=100 --set mistake={mistake} --system"
        );
        run(
            &sandbox,
            &Vec::from_iter(flags.split(' ').chain([&*system])),
            verdict,
        );
        let journal = std::fs::read_to_string(sandbox.dir.path().join("runs/latest/faults.jsonl"));
        let journal = journal.unwrap();
        assert!(journal.contains("the operation is held"), "{journal}");
        assert!(
            journal.contains(&format!("\"result\":\"{result}\"")),
            "{journal}"
        );
    }
}

#[test]
fn a_scenario_that_cannot_complete_is_unknown() {
    let Some(sandbox) = sandbox() else { return };
    let steps = "steps: [{name: {as: nobody, except: all}}, {fault: {kind: pause}}, {fill: {to: nobody, writes: 1}}]";
    sandbox.write("own.yaml", steps);
    let results = run_with(
        &sandbox,
        "none",
        "test --scenario own.yaml --time 4s",
        UNKNOWN,
    );
    let reason = results["checks"]["scenario"]["reason"].as_str().unwrap();
    assert!(reason.contains("`nobody` names no server"), "{reason}");
}

#[test]
fn wrong_uses_of_scenarios_are_rejected_with_the_reason() {
    let sandbox = Sandbox::new();
    sandbox.write("wrong.yaml", "steps:\n  - heal: nobody");
    for (args, reason) in [
        ("test --scenario wrong.yaml", "wrong.yaml:2"),
        ("test --scenario missing.yaml", "missing.yaml"),
        ("test --scenario ask-deposed,kill", "the only entry"),
        ("explore --scenario wrong.yaml", "wrong.yaml:2"),
        ("explore --only sole-witnes", "`sole-witness`"),
        ("explore --nemesis ask-deposed", "--only"),
        ("explore --show-scenario handover", "`hand-over`"),
    ] {
        let (code, _, stderr) = sandbox.run(&Vec::from_iter(args.split(' ')));
        assert!(code == USAGE && stderr.contains(reason), "{args}: {stderr}");
    }
}

#[test]
fn a_hand_over_is_rejected_for_an_even_number_of_nodes() {
    // Without simulated disks, the scenario is already rejected for its crash point.
    if !can_inject("power-loss") {
        return;
    }
    let args = ["test", "--scenario", "sole-witness", "--nodes", "4"];
    let (code, _, stderr) = Sandbox::new().run(&args);
    assert!(code == USAGE && stderr.contains("odd number"), "{stderr}");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_declared_loss_hides_no_mistake_that_does_not_concern_syncing() {
    let Some(sandbox) = sandbox() else { return };
    for (scenario, mistake) in [
        ("sole-witness", "log-cleared-at-start"),
        ("deposed-tail", "vote-by-log-length"),
        ("ask-deposed", "lease-survives-pause"),
        ("late-request", "append-always-truncates"),
    ] {
        let command =
            format!("explore --only {scenario} --no-shrink --for 3m --set may-lose=unsynced");
        run_with(&sandbox, mistake, &command, INVALID);
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_each_scenario_exposes_its_mistake() {
    let Some(sandbox) = sandbox() else { return };
    for (scenario, mistake) in [
        ("sole-witness", "log-cleared-at-start"),
        ("restarted-witness", "torn-tail-kept"),
        ("deposed-tail", "vote-by-log-length"),
        ("overwritten-tail", "truncation-in-memory"),
        ("overwritten-witness", "truncation-in-place"),
        ("unsynced-witness", "recovered-log-not-synced"),
        ("ask-deposed", "lease-survives-pause"),
        ("beside-deposed", "term-not-stored"),
        ("late-request", "append-always-truncates"),
        ("late-snapshot", "stale-snapshot-accepted"),
        ("contested-election", "vote-not-stored"),
        ("short-lived-leaders", "earlier-term-committed"),
    ] {
        let command = format!("explore --only {scenario} --no-shrink --for 3m");
        run_with(&sandbox, mistake, &command, INVALID);
    }
}
