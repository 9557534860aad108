//! Tests that what release eef58b34 stored still opens, whole and with the same verdicts: scenario files, findings, evidence
//! packs, and the directories of runs and campaigns. `earlier.rs` covers the releases before it.

use crate::disk::{INVALID, VALID};
use crate::earlier::assert_preserved;
use crate::faults::can_inject;
use crate::fixtures::{self, Project, of_eef58b34};
use crate::runs::cluster_permit;
use crate::tools::has;
use flate2::read::GzDecoder;
use std::fs::{self, File};

fn project() -> Project {
    Project::new(fixtures::copy_eef58b34_to)
}

/// Unpacks the evidence pack, and returns the directory of its finding.
fn unpack_evidence(project: &Project) -> &'static str {
    let root = project.0.dir.path();
    let pack = GzDecoder::new(File::open(root.join(of_eef58b34::EVIDENCE)).unwrap());
    tar::Archive::new(pack).unpack(root).unwrap();
    "evidence-explore-3/finding-1"
}

/// Returns whether the findings can run here. Even their plans need the store's interpreter and a simulated disk.
fn can_run_findings() -> bool {
    has(&["python3"]) && can_inject("power-loss")
}

#[test]
fn a_declared_loss_is_still_permitted_and_measured() {
    // A declared loss is now checked period by period, which changes how many operations the checkers see.
    let ignored = [("ledger", "unacknowledged"), ("linearizable", "judged")];
    let results = project().analyze(of_eef58b34::DECLARED_LOSS, VALID, &ignored);
    assert!(results["rpo"]["lost"].as_u64().unwrap() > 0);
    assert_eq!(results["checks"]["durability"]["valid"], "valid");
}

#[test]
fn the_run_of_a_scenario_keeps_its_results_and_has_a_plan_without_the_scenario_file() {
    let project = project();
    fs::remove_dir_all(project.0.dir.path().join("scenarios")).unwrap();
    let results = project.analyze(of_eef58b34::SCENARIO_RUN, VALID, &[]);
    assert_eq!(results["checks"]["scenario"]["valid"], "valid");
    let plan = project.run(
        &format!("test {}/spec.yaml --plan", of_eef58b34::SCENARIO_RUN),
        0,
    );
    assert!(plan.contains("heal: victim"), "{plan}");
}

#[test]
fn scenario_files_have_plans() {
    if !can_inject("power-loss") || !can_inject("hold") {
        return;
    }
    let project = project();
    for (name, step) in [
        ("ask-deposed", "proof: {deposed: old-leader}"),
        ("late-request", "hold-requests"),
        ("power-loss-at-sync", "before sync wal/*.log"),
        ("restart", "heal: victim"),
        ("sole-witness", "stall_ms: 250"),
    ] {
        let plan = project.run(&format!("test --scenario scenarios/{name}.yaml --plan"), 0);
        assert!(plan.contains(step), "{name}: {plan}");
    }
}

#[test]
fn an_exploration_keeps_its_coverage_and_its_reduced_finding() {
    let project = project();
    let file = format!("{}/results.json", of_eef58b34::EXPLORATION);
    let (before, after) =
        project.regenerate(&file, &format!("report {}", of_eef58b34::EXPLORATION), 0);
    assert_preserved(&before, &after, "results");
    assert_eq!(after["findings"][0]["conditions"], "lost-data");
}

#[test]
fn an_exploration_is_resumed() {
    if !can_run_findings() {
        return;
    }
    let (_permit, project) = (cluster_permit(), project());
    let file = format!("{}/results.json", of_eef58b34::EXPLORATION);
    let resume = format!("explore {} --resume --for 1s", of_eef58b34::EXPLORATION);
    let (before, after) = project.regenerate(&file, &resume, INVALID);
    for part in ["findings", "rounds"] {
        assert_preserved(&before[part][0], &after[part][0], part);
    }
}

#[test]
fn a_finding_is_still_invalid_has_plans_and_is_packed() {
    let project = project();
    project.run(&format!("evidence {}", of_eef58b34::EXPLORATION), 0);
    project.analyze(of_eef58b34::FINDING, INVALID, &[]);
    if !can_run_findings() {
        return;
    }
    for spec in ["finding.yaml", "finding-timed.yaml"] {
        let plan = project.run(&format!("test {}/{spec} --plan", of_eef58b34::FINDING), 0);
        assert!(plan.contains("before sync wal/*.log"), "{spec}: {plan}");
    }
}

#[test]
fn a_finding_fails_again() {
    if !can_run_findings() {
        return;
    }
    let _permit = cluster_permit();
    project().run(
        &format!("test {}/finding.yaml", of_eef58b34::FINDING),
        INVALID,
    );
}

#[test]
fn an_evidence_pack_is_checked_and_planned_without_the_original_store() {
    let project = project();
    for directory in ["runs", "scenarios", "stores"] {
        fs::remove_dir_all(project.0.dir.path().join(directory)).unwrap();
    }
    let run = format!("{}/run", unpack_evidence(&project));
    project.analyze(&run, INVALID, &[]);
    if !can_run_findings() {
        return;
    }
    // These are the commands of the pack's README.
    for spec in [
        format!("{run}/spec.yaml"),
        format!("{run}/finding.yaml --system {run}/system/checkpointer.yaml"),
    ] {
        let plan = project.run(&format!("test {spec} --plan"), 0);
        assert!(plan.contains("before sync wal/*.log"), "{spec}: {plan}");
    }
}

#[test]
fn a_killed_suite_is_resumed_and_compared_with_a_finished_one() {
    let project = project();
    let history = "runs/suites/small/history.jsonl";
    let before = project.read(history);
    project.run("suite small.yaml --resume -q", VALID);
    let after = project.read(history);
    assert!(after.starts_with(&before), "{after}");
    assert_eq!((before.lines().count(), after.lines().count()), (3, 4));

    let suites = [of_eef58b34::FINISHED_SUITE, of_eef58b34::KILLED_SUITE];
    let [finished, resumed] = suites.map(|suite| project.json(&format!("{suite}/results.json")));
    assert_eq!(resumed["outcome"], finished["outcome"]);
    let comparison = project.run(&format!("compare {}", suites.join(" ")), 0);
    assert!(
        comparison.contains("name calm") && !comparison.contains("only in"),
        "{comparison}"
    );
}

#[test]
fn a_sweep_is_reported_and_resumed_with_the_same_results() {
    project().report_earlier_sweep(of_eef58b34::SWEEP);
}

#[test]
fn a_comparison_is_resumed_with_the_same_results() {
    project().resume_comparison_of_variants(of_eef58b34::COMPARISON);
}

#[test]
fn a_tuning_is_resumed_with_the_same_answer() {
    project().resume_earlier_tuning(of_eef58b34::TUNING);
}
