//! Tests what an exploration does besides crashing a store: tasks, graceful stops, traffic, and the limits that a store states.

use crate::disk::{INVALID, VALID};
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::{has, skip};
use serde_json::Value;

const USAGE: i32 = 254;

fn sandbox() -> Option<Sandbox> {
    (has(&["python3"]) && can_inject("power-loss") && can_inject("hold")).then(Sandbox::new)
}

#[track_caller]
fn run(sandbox: &Sandbox, mistake: &str, command: &str, verdict: i32) -> Value {
    let (system, setting) = (store("operated.yaml"), format!("mistake={mistake}"));
    let mut args = Vec::from_iter(command.split(' '));
    args.extend(["--system", &system, "--set", &setting, "--json"]);
    let _permit = cluster_permit();
    let (code, stdout, stderr) = sandbox.run(&args);
    assert_eq!(code, verdict, "{stdout}{stderr}");
    serde_json::from_str(&stdout).unwrap()
}

/// Asserts that repeating a scenario fails this check, with these words in its reason.
#[track_caller]
fn assert_fails(mistake: &str, flags: &str, check: &str, words: &str) {
    let Some(sandbox) = sandbox() else { return };
    let command = format!("test --fail-fast --time 90s --set snapshot.entries=100 {flags}");
    let results = run(&sandbox, mistake, &command, INVALID);
    let verdict = &results["checks"][check];
    assert_eq!(verdict["valid"], "invalid", "{}", results["reason"]);
    assert!(
        verdict["reason"].as_str().unwrap().contains(words),
        "{}",
        verdict["reason"]
    );
}

#[test]
fn a_correct_store_survives_its_operator_and_the_report_says_what_was_done_and_what_was_not() {
    let Some(sandbox) = sandbox() else { return };
    let only = "task,task-unreachable,task-restarts,shutdown,reconfigure,idle-catch-up";
    let system = store("operated.yaml");
    let command = format!(
        "explore --only {only} --for 20s --jobs 2 --min-coverage 0 --seed 1 --json --system"
    );
    let args = Vec::from_iter(command.split(' ').chain([&*system]));
    let page =
        || std::fs::read_to_string(sandbox.newest_exploration().join("report.html")).unwrap();
    let is_gap = |state: &&str| page().contains(&format!("rebalance ({state})"));
    let _permit = cluster_permit();
    let summary = sandbox.explore_until(&args, |_| {
        !["down", "stopping", "recovering"].iter().any(is_gap)
    });
    let text = format!("{summary}{}", page());
    for expected in [
        ">Tasks<",
        "rebalance (installing)",
        "rebalance",
        "(`members`)",
        "(`--upgrade-to`)",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
    assert!(
        !text.contains("(`limits.") && !text.contains("(`digest`)"),
        "{text}"
    );
}

#[test]
fn a_server_that_does_not_exit_in_time_fails() {
    assert_fails(
        "shutdown-hangs",
        "--scenario shutdown",
        "recovery",
        "did not exit within 3s of SIGTERM",
    );
}

#[test]
fn a_server_that_crashes_during_its_stop_fails() {
    assert_fails(
        "shutdown-crashes",
        "--scenario shutdown",
        "crashes",
        "crashed with SIGSEGV after SIGTERM",
    );
}

#[test]
fn a_task_that_does_not_settle_in_time_fails() {
    assert_fails(
        "task-never-settles",
        "--scenario task-unreachable",
        "recovery",
        "has not finished the task `rebalance` in 5s",
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_server_that_does_not_serve_after_its_restart_does_not_excuse_a_task() {
    // The built-in scenario restarts the servers during a task only if the store can undo that task.
    let directory = tempfile::tempdir().unwrap();
    let scenario = directory.path().join("restart-during-task.yaml");
    let steps = "steps: [{task: {as: task}}, {stop: {target: all, as: restart}}, {heal: restart}, {heal: task}]";
    std::fs::write(&scenario, steps).unwrap();
    assert_fails(
        "task-prevents-start",
        &format!("--scenario {}", scenario.display()),
        "recovery",
        "has not finished the task `rebalance` in 5s",
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_healthy_majority_that_does_not_serve_fails() {
    assert_fails(
        "election-needs-all",
        "--scenario election",
        "recovery",
        "acknowledged no write in 8s",
    );
}

#[test]
fn a_write_that_half_of_the_servers_acknowledge_fails() {
    assert_fails(
        "half-is-a-majority",
        "--scenario half --nodes 4",
        "server-status",
        "only 2 of 4 members ran",
    );
}

#[test]
fn replicas_that_converge_only_under_load_fail() {
    assert_fails(
        "idle-leader-sends-nothing",
        "--scenario idle-catch-up",
        "replicas",
        "without faults and writes",
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_restart_with_another_setting_is_tried() {
    assert_fails(
        "format-not-detected",
        "--scenario reconfigure",
        "recovery",
        "not in the format",
    );
}

#[test]
fn state_that_only_traffic_writes_is_compared_and_the_finding_names_that_traffic() {
    let Some(sandbox) = sandbox() else { return };
    let command = "explore --only idle-catch-up --for 3m --jobs 1 --seed 1 --fail-fast --no-shrink";
    let finding = run(&sandbox, "counters-not-saved", command, INVALID)["findings"][0].to_string();
    assert!(
        finding.contains("Digests differ") && finding.contains("send the traffic `count`"),
        "{finding}"
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_an_exploration_deletes_keys() {
    let Some(sandbox) = sandbox() else { return };
    let command = "explore --only idle-catch-up --without traffic --for 3m --jobs 1 --seed 1 --fail-fast --no-shrink";
    let summary = run(&sandbox, "deleted-key-survives", command, INVALID);
    assert_eq!(summary["findings"][0]["symptom"], "wrong-data", "{summary}");
}

#[test]
fn names_that_the_store_does_not_have_are_rejected() {
    if !has(&["python3"]) {
        return;
    }
    let (sandbox, system) = (Sandbox::new(), store("operated.yaml"));
    sandbox.write(
        "own.yaml",
        "steps: [{task: {name: rebalance, arguments: {sm: 1}}}]",
    );
    sandbox.write("spec.yaml", "traffic: [cuont]");
    for (args, reason) in [
        ("explore --without rebalanse", "rebalance, count"),
        ("test --scenario own.yaml", "draws no `sm`"),
        ("test spec.yaml", "`count`"),
    ] {
        let (code, _, stderr) = sandbox.run(&Vec::from_iter(
            args.split(' ').chain(["--system", &system]),
        ));
        assert!(code == USAGE && stderr.contains(reason), "{args}: {stderr}");
    }
}

#[test]
fn the_digest_of_strata_survives_a_restart_of_all_servers() {
    let Some(sandbox) = sandbox() else { return };
    let _permit = cluster_permit();
    let command = "test --scenario task --nodes 3 --time 6s --min-ops 10 --json";
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert_eq!(code, VALID, "{stdout}{stderr}");
    let results: Value = serde_json::from_str(&stdout).unwrap();
    assert!(
        results["checks"]["digest"]["agreed"].as_u64() >= Some(3),
        "{stdout}"
    );
}

/// A single voter cannot promote an observer, so a second demotion could never be undone.
#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_only_one_of_three_zookeeper_servers_is_demoted_at_a_time() {
    let Some(sandbox) = sandbox() else { return };
    if !std::path::Path::new("/usr/share/java/zookeeper.jar").exists() {
        return skip("ZooKeeper is not installed");
    }
    let scenario = "
steps:
  - name: {as: first, from: followers}
  - name: {as: second, from: followers, except: first}
  - task: {name: demote, target: first, as: first-demotion}
  - wait: 5s
  - task: {name: demote, target: second, as: second-demotion}
  - heal: second-demotion
  - heal: first-demotion
";
    sandbox.write("two-demotions.yaml", scenario);
    let command = "test --system zookeeper --nodes 3 --set observers=true --scenario two-demotions.yaml --time 30s --rate 50 --min-ops 50";
    let _permit = cluster_permit();
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert_eq!(code, VALID, "{stdout}{stderr}");
    let faults = &sandbox.results()["faults"];
    let result = |index: usize| faults[index]["healed_proof"]["result"].as_str().unwrap();
    assert_eq!(result(0), "done", "{faults}");
    assert!(result(1).starts_with("skipped"), "{faults}");
}
