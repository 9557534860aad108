//! Backups of described stores: their restores, their verification, and sweeps over their interval.

use crate::blame::run_expecting;
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::shipper::{run, sandbox};
use crate::tools::has;
use serde_json::Value;

const LOSS: &str = "{kind: lose-everything, target: all, start_ms: 3600, duration_ms: 100}";

/// Asserts that no data loss exceeds the age of its backup, and that the phases of each recovery add up to its RTO.
fn assert_losses_are_explained(results: &Value) {
    let losses = results["checks"]["backups"]["backups"]["losses"]
        .as_array()
        .unwrap();
    assert!(!losses.is_empty());
    let mut lost = 0;
    for (loss, fault) in losses.iter().zip(results["faults"].as_array().unwrap()) {
        assert!(
            loss["lost_seconds"].as_f64().unwrap() <= loss["backup_age_s"].as_f64().unwrap(),
            "{loss}"
        );
        lost += loss["lost_writes"].as_u64().unwrap();
        let parts = ["wait_ms", "restore_ms", "start_ms", "catch_up_ms"]
            .map(|part| fault["healed_proof"][part].as_f64().unwrap());
        let first_write_ms = fault["rto"]["first_write_ms"].as_f64().unwrap();
        if first_write_ms == 0.0 {
            // The outage fell between two probing writes.
            assert_eq!(fault["healed_proof"]["catch_up_ms"], 0, "{fault}");
        } else {
            let total_ms: f64 = parts.iter().sum();
            assert!((total_ms - first_write_ms).abs() < 3.0, "{fault}");
        }
    }
    assert_eq!(results["rpo"]["lost"], lost);
}

#[test]
fn a_restore_loses_what_came_after_the_backup_and_every_increment_restores() {
    let Some(sandbox) = sandbox("") else { return };
    let _permit = cluster_permit();
    let results = run(&sandbox, LOSS, "--set backup.seconds=1", 0);
    assert_losses_are_explained(&results);
    assert!(results["checks"]["backups"]["backups"]["incremental"].as_u64() > Some(0));
    assert!(
        !sandbox
            .dir
            .path()
            .join("runs/latest/nodes/n1/backups")
            .exists()
    );
    run_expecting(&sandbox, "analyze -q", 0);
    assert_eq!(
        sandbox.results()["checks"]["backups"],
        results["checks"]["backups"]
    );
}

#[test]
fn backups_that_report_success_and_are_torn_or_half_written_are_invalid() {
    let Some(sandbox) = sandbox("") else { return };
    let _permit = cluster_permit();
    for (flaw, schedule, reason) in [
        ("torn", "", "is not a consistent cut"),
        ("half-the-lines", "", "acknowledged before it began"),
        ("half-the-bytes", LOSS, "does not restore"),
    ] {
        let flags = format!("--set flaw={flaw} --set backup.seconds=1 --set backup.full-every=1");
        let results = run(&sandbox, schedule, &flags, 1);
        let headline = results["reason"].as_str().unwrap();
        assert!(
            headline.starts_with("Backup ") && headline.contains(reason),
            "{flaw}: {headline}"
        );
        assert!(
            sandbox
                .dir
                .path()
                .join("runs/latest/nodes/n1/backups")
                .exists()
        );
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_sweep_over_the_backup_interval_recommends_the_longest_that_meets_the_rpo() {
    let Some(sandbox) = sandbox("") else { return };
    let _permit = cluster_permit();
    let base = "{system: shipper.yaml, nodes: 3, rate: 40, clients: 3, min_ops: 10, prefill: 0B, probe_every: 100ms, \
                settings: {backup.verify: last}}";
    let rest = "scenarios: [lose-everything], recoveries: 1, controls: 1, control_time: 2s, warmup: 1s, seed: 1";
    sandbox.write(
        "sweep.yaml",
        &format!("{{base: {base}, vary: {{backup.seconds: [1, 7]}}, {rest}}}"),
    );
    let (code, report, progress) =
        sandbox.run(&["sweep", "sweep.yaml", "--rpo", "7s", "--html", "page.html"]);
    assert_eq!(code, 0, "{report}{progress}");
    assert!(
        report.contains("Use backup.seconds=1: it meets RPO 7.00 s"),
        "{report}"
    );
    let page = std::fs::read_to_string(sandbox.dir.path().join("page.html")).unwrap();
    for plot in ["RPO: the period", "RTO: every recovery", "Backups"] {
        assert!(page.contains(plot), "{plot}");
    }
}

#[test]
#[ignore = "slow: every backup is restored"]
fn slow_etcd_loses_what_its_last_snapshot_lacks() {
    if !has(&["etcd", "etcdctl"]) {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    run_expecting(
        &sandbox,
        "test --system etcd --nodes 3 --rate 100 --min-ops 20 --prefill 64KiB --nemesis lose-everything --time 12s -q",
        0,
    );
    assert_losses_are_explained(&sandbox.results());
}

#[test]
fn an_exploration_restores_a_backup_and_reports_one_that_is_damaged() {
    let Some(sandbox) = sandbox("") else { return };
    if !can_inject("power-loss") {
        return;
    }
    let _permit = cluster_permit();
    let printed = run_expecting(
        &sandbox,
        "explore --system shipper.yaml --only disaster --fail-fast --no-shrink -j1 --for 2m --set flaw=half-the-bytes",
        1,
    );
    assert!(printed.contains("in the scenario disaster"), "{printed}");
    assert!(printed.contains("does not restore"), "{printed}");
}

#[test]
fn a_scenario_starts_no_server_before_its_backup_is_restored() {
    let Some(sandbox) = sandbox("") else { return };
    if !can_inject("power-loss") {
        return;
    }
    let _permit = cluster_permit();
    sandbox.write(
        "steps.yaml",
        "steps: [{fault: {kind: lose-everything, target: all, as: loss}}, {heal: loss}, verify]",
    );
    run_expecting(
        &sandbox,
        "test --system shipper.yaml --scenario steps.yaml --time 3s -q",
        0,
    );
    let log = std::fs::read_to_string(sandbox.dir.path().join("runs/latest/nodes/n1/shipper.log"))
        .unwrap();
    assert_eq!(log.matches("started without data").count(), 1, "{log}");
}
