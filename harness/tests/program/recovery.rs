//! The checks `recovery`, `server-status` and `replicas` on a toy store whose second server has a flaw.

use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;
use serde_json::{Value, json};

const VALID: i32 = 0;
const INVALID: i32 = 1;
const UNKNOWN: i32 = 2;

const KILL: &str = "{kind: kill, target: n2, start_ms: 3000, duration_ms: 300, pause_ms: 6000}";
const SECOND_KILL: &str =
    "{kind: kill, target: n2, start_ms: 9500, duration_ms: 300, pause_ms: 500}";
const DISK_FULL: &str =
    "{kind: disk-full, target: n2, start_ms: 1000, duration_ms: 1500, pause_ms: 500}";

struct Outcome {
    sandbox: Sandbox,
    output: String,
    results: Value,
}

impl Outcome {
    fn assert_first_line_has(&self, parts: &[&str]) {
        let first = self.output.lines().next().unwrap();
        assert!(parts.iter().all(|part| first.contains(part)), "{first}");
    }
}

/// Runs `stores/replica.yaml` with a flaw and checks the exit code. `edit` changes the description.
fn run_edited(
    flaw: &str,
    faults: &[&str],
    verdict: i32,
    edit: impl Fn(String) -> String,
) -> Option<Outcome> {
    if !has(&["python3"]) || faults.contains(&DISK_FULL) && !can_inject("disk-full") {
        return None;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let read = |name| std::fs::read_to_string(store(name)).unwrap();
    sandbox.write("replica.py", &read("replica.py"));
    sandbox.write("replica.yaml", &edit(read("replica.yaml")));
    let load = "nodes: 3, workloads: [ledger], time: 10s, rate: 30, clients: 3, min_ops: 5, quiet_period: 0s, prefill: 0B";
    let (observers, schedule) = (
        "probe_every: 200ms, status_every: 100ms, deadline: 5s",
        faults.join(", "),
    );
    sandbox.write(
        "spec.yaml",
        &format!("{{{load}, {observers}, settings: {{flaw: {flaw}}}, schedule: [{schedule}]}}"),
    );
    let (code, output, stderr) =
        sandbox.run(&["test", "spec.yaml", "--system", "replica.yaml", "-q"]);
    assert_eq!(code, verdict, "{output}{stderr}");
    let results = sandbox.results();
    assert_eq!(sandbox.run(&["analyze", "-q"]).0, verdict);
    assert_eq!(sandbox.results()["reason"], results["reason"]);
    Some(Outcome {
        sandbox,
        output,
        results,
    })
}

fn run(flaw: &str, faults: &[&str], verdict: i32) -> Option<Outcome> {
    run_edited(flaw, faults, verdict, |description| description)
}

#[test]
fn a_server_that_exits_at_every_start_is_invalid_reported_once_and_ends_the_run() {
    let Some(run) = run("exits", &[KILL, SECOND_KILL], INVALID) else {
        return;
    };
    run.assert_first_line_has(&[
        "INVALID: recovery: n2 exits at every start",
        "after fault 1 (kill on n2",
        "ValueError: the manifest is empty (nodes/n2/replica.log:",
    ]);
    assert!(
        run.output.len() < 10_000 && !run.output.contains("\\n"),
        "{}",
        run.output
    );
    assert_eq!(run.results["faults"].as_array().unwrap().len(), 1);
    assert_eq!(run.results["checks"]["crashes"]["valid"], "invalid");
    assert_eq!(run.results["checks"]["crashes"]["unexpected_exits"], 1);
    assert_eq!(run.results["checks"]["replicas"]["valid"], "unknown");
    assert!(run.output.contains("Connection refused"), "{}", run.output);
}

#[test]
fn a_server_that_needs_a_few_starts_has_recovered() {
    if let Some(run) = run("starts-late", &[KILL], VALID) {
        assert_eq!(run.results["checks"]["recovery"]["valid"], "valid");
    }
}

#[test]
fn a_follower_that_applies_nothing_is_invalid_although_the_next_fault_is_due() {
    let Some(run) = run("stuck", &[KILL, SECOND_KILL], INVALID) else {
        return;
    };
    run.assert_first_line_has(&[
        "recovery: n2 has made no progress",
        "applied index is 0",
        "after fault 1",
        "log mismatch",
    ]);
    let suspect = &run.results["checks"]["recovery"]["first_wrong_node"];
    assert_eq!(
        (&suspect["node"], &suspect["faults"]),
        (&json!("n2"), &json!([1]))
    );
    let report =
        std::fs::read_to_string(run.sandbox.dir.path().join("runs/latest/report.html")).unwrap();
    let position = |text| report.rfind(text).unwrap();
    assert!(position("healing of kill on n2") < position("INFO start 2"));
}

#[test]
fn a_follower_without_an_applied_index_is_found_stuck_by_its_own_copy() {
    let without_index = |description: String| description.replace("applied: json.applied, ", "");
    if let Some(run) = run_edited("stuck", &[KILL], INVALID, without_index) {
        run.assert_first_line_has(&["recovery: n2 has made no progress", "marker"]);
    }
}

#[test]
fn a_cluster_whose_servers_are_all_ready_but_take_no_write_has_not_recovered() {
    if let Some(run) = run("refuses-writes", &[&KILL.replace("n2", "all")], INVALID) {
        run.assert_first_line_has(&[
            "recovery: n1",
            "no server has taken a write",
            "after fault 1",
        ]);
    }
}

#[test]
fn a_follower_that_only_receives_snapshots_is_invalid() {
    if let Some(run) = run("snapshot-loop", &[KILL], INVALID) {
        run.assert_first_line_has(&["recovery: n2 has installed", "never follows the log"]);
        // The load has gone on beyond its 10 s, and the catch-up has no time.
        assert!(run.results["marks"]["load_end"].as_f64() > Some(13e9));
        assert_eq!(run.results["faults"][0]["rto"]["rejoin_ms"], Value::Null);
    }
}

#[test]
#[ignore = "slow"]
fn slow_follower_that_advances_is_unknown() {
    if let Some(run) = run("slow", &[KILL], UNKNOWN) {
        run.assert_first_line_has(&["UNKNOWN: recovery: n2", "it may only be slow"]);
    }
}

#[test]
fn a_divergence_is_blamed_on_its_fault_although_the_next_one_repairs_it() {
    let Some(run) = run("skips", &[KILL, SECOND_KILL], INVALID) else {
        return;
    };
    run.assert_first_line_has(&["INVALID: Replicas diverged: n2 differs", "(kill on n2)"]);
    let replicas = &run.results["checks"]["replicas"];
    assert_eq!(replicas["at_the_end"], "valid");
    assert_eq!(replicas["first_wrong_node"]["faults"], json!([1]));
}

#[test]
fn a_forgotten_term_and_a_second_leader_are_invalid() {
    for (flaw, expected) in [
        ("forgets-term", "n2 went back from term 5 to term 1"),
        ("claims-to-lead", "n2 and n1 were both leaders in term 5"),
    ] {
        if let Some(run) = run(flaw, &[KILL], INVALID) {
            run.assert_first_line_has(&["server-status", expected, "after fault 1"]);
        }
    }
}

#[test]
fn a_server_may_panic_at_a_full_disk() {
    if let Some(run) = run("stops-at-disk-error", &[DISK_FULL], VALID) {
        assert_eq!(run.results["checks"]["log-patterns"]["excused"], 1);
    }
}

#[test]
fn a_server_that_halts_at_a_full_disk_without_exiting_is_restarted() {
    if let Some(run) = run("halts-at-disk-error", &[DISK_FULL], VALID) {
        let restarted = &run.results["checks"]["recovery"]["restarted_after_disk_fault"];
        assert!(restarted[0].as_str().unwrap().starts_with("n2 at"));
    }
}
