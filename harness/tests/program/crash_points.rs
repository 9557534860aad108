//! Tests faults at crash points, in a toy store with and without planted bugs, and in strata.

use crate::disk::{INVALID, UNKNOWN, VALID, spec};
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;
use serde_json::{Value, json};

pub const BEFORE_RENAME: &str = "before rename tmp*.new -> state.json";
/// The toy store passes this point only when it recovers from a crash in the middle of a write.
pub const IN_RECOVERY: &str = "before unlink tmp*.new";

/// Returns a fault of a schedule that hits at a point and lasts 200 ms.
pub fn at(kind: &str, target: &str, start_ms: u64, point: &str) -> String {
    format!(
        "{{kind: {kind}, target: {target}, start_ms: {start_ms}, duration_ms: 200, pause_ms: 300, when: {{file: '{point}'}}}}"
    )
}

/// A finished run.
pub struct Run {
    sandbox: Sandbox,
    output: String,
}

impl Run {
    /// Runs a spec and checks the exit code. Returns `None` if simulated disks are unavailable.
    fn new(spec: &str, args: &[&str], verdict: i32) -> Option<Self> {
        if !has(&["python3"]) || !can_inject("power-loss") {
            return None;
        }
        let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
        sandbox.write("spec.yaml", spec);
        let (code, stdout, stderr) = sandbox.run(&[&["test", "spec.yaml"], args].concat());
        let output = Vec::from_iter((stdout + &stderr).split_whitespace()).join(" ");
        assert_eq!(code, verdict, "{output}");
        Some(Self { sandbox, output })
    }

    /// Like [`Self::new`], for the toy store `stores/rewrite.yaml`.
    pub fn with_toy_store(
        mistake: &str,
        faults: &[&str],
        args: &[&str],
        verdict: i32,
    ) -> Option<Self> {
        let (spec, system) = (
            spec(&format!("mistake: {mistake}"), faults),
            store("rewrite.yaml"),
        );
        Self::new(&spec, &[&["--system", &system], args].concat(), verdict)
    }

    pub fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.sandbox.dir.path().join("runs/latest").join(file)).unwrap()
    }

    fn lines(&self, file: &str) -> Vec<Value> {
        let parse = |line| serde_json::from_str(line).unwrap();
        self.read(file).lines().map(parse).collect()
    }

    /// Returns the records of the faults that took effect.
    pub fn effects(&self) -> Vec<Value> {
        let mut records = self.lines("faults.jsonl");
        records.retain(|record| record["step"] == "effective");
        records
    }
}

#[test]
fn a_kill_between_an_unlink_and_a_rename_loses_the_file() {
    let kill = at("kill", "matched", 1500, BEFORE_RENAME);
    let Some(run) = Run::with_toy_store("unlink-first", &[&kill], &[], INVALID) else {
        return;
    };
    let proof = &run.effects()[0]["proof"];
    assert_eq!(proof["point"], BEFORE_RENAME);
    let last = proof["last_operations"].as_array().unwrap().last();
    assert_eq!(last.unwrap(), "unlink state.json");
    assert!(run.read("replay.yaml").contains(BEFORE_RENAME));
}

#[test]
fn a_correct_store_survives_crashes_inside_its_recovery_and_failed_operations() {
    let faults = [
        at("kill", "n1", 500, BEFORE_RENAME),
        at("power-loss", "all", 700, IN_RECOVERY),
        at("kill", "same", 900, IN_RECOVERY),
        at("disk-full", "matched", 1500, BEFORE_RENAME),
        at("disk-error", "leader", 2000, "before sync tmp*.new"),
        at("disk-slow", "one", 2500, "after sync-dir ."),
    ];
    let faults = faults.each_ref().map(String::as_str);
    if let Some(run) = Run::with_toy_store("none", &faults, &[], VALID) {
        assert!(run.output.contains("6 of 6 took effect"), "{}", run.output);
    }
}

#[test]
fn a_store_that_ignores_failed_renames_loses_writes() {
    // An error may hit a probe's write, which is not checked.
    let errors = [0, 500, 1000, 1500, 2000, 2500, 3000]
        .map(|start_ms| at("disk-error", "matched", start_ms, BEFORE_RENAME));
    Run::with_toy_store(
        "ignore-errors",
        &errors.each_ref().map(String::as_str),
        &[],
        INVALID,
    );
}

#[test]
fn a_point_that_is_not_reached_fails_the_fault_and_names_similar_ones() {
    let kill = "{kind: kill, target: matched, start_ms: 1500, duration_ms: 100, \
                when: {file: 'before rename tmp*.new -> state.db', within_ms: 300}}";
    let Some(run) = Run::with_toy_store("none", &[kill], &[], UNKNOWN) else {
        return;
    };
    let hint = format!("first started: `{BEFORE_RENAME}` (n1: ");
    assert!(run.read("faults.jsonl").contains(&hint), "{}", run.output);
    let points = run.lines("crash-points.jsonl");
    let seen = points.iter().find(|line| line["point"] == BEFORE_RENAME);
    assert!(seen.unwrap()["counts"]["n1"].as_u64() > Some(0));
}

#[test]
fn one_node_is_hit_when_several_reach_the_point_unless_the_target_is_all() {
    let point = "after write log/*.seg";
    let faults = [
        at("kill", "follower", 500, point),
        at("power-loss", "all", 2000, point),
    ];
    let spec = format!(
        "{{nodes: 3, time: 4s, rate: 50, clients: 3, min_ops: 5, quiet_period: 0s, prefill: 0B, schedule: [{}]}}",
        faults.join(", ")
    );
    let Some(run) = Run::new(&spec, &[], VALID) else {
        return;
    };
    let [kill, power_loss] = &run.effects()[..] else {
        panic!("{}", run.output);
    };
    assert_eq!(kill["targets"], json!([kill["proof"]["reached_by"]]));
    assert_eq!(kill["hit_leader"], false);
    assert_eq!(power_loss["targets"], json!(["n1", "n2", "n3"]));
}
