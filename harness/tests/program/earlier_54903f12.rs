//! Tests that what release 54903f12 stored still opens, and that its wrong figures are corrected or marked.

use crate::disk::VALID;
use crate::faults::can_inject;
use crate::fixtures::{self, Project, of_54903f12};
use crate::runs::cluster_permit;
use crate::tools::has;
use serde_json::Value;

const UNKNOWN: i32 = 2;
const USAGE: i32 = 254;

fn project() -> Project {
    Project::new(fixtures::copy_54903f12_to)
}

#[test]
fn a_dead_follower_is_no_longer_an_outage() {
    let project = project();
    let outages = |results: Value| results["availability"]["service"]["outages"]["count"].clone();
    assert_eq!(
        outages(project.json(&format!("{}/results.json", of_54903f12::RUN))),
        5
    );
    assert_eq!(outages(project.analyze(of_54903f12::RUN, VALID, &[])), 0);
}

#[test]
fn a_comparison_is_resumed_with_the_same_results() {
    project().resume_comparison_of_variants(of_54903f12::COMPARISON);
}

#[test]
fn a_sweep_keeps_its_recoveries_and_takes_no_further_runs() {
    let (project, sweep) = (project(), of_54903f12::SWEEP);
    project.report_earlier_sweep(sweep);
    project.run(&format!("sweep {sweep} --cell 1"), USAGE);
    project.remove_last_line(&format!("{sweep}/repeats.jsonl"));
    let report = project.run(&format!("sweep {sweep} --resume"), UNKNOWN);
    assert!(report.contains("no trials can be added"), "{report}");
}

#[test]
fn a_tuning_keeps_its_answer_but_its_latency_meets_no_limit() {
    let project = project();
    project.resume_earlier_tuning(of_54903f12::TUNING);
    let resume = format!("tune {} --resume", of_54903f12::TUNING);
    let report = project.run(&format!("{resume} --p99 10s"), UNKNOWN);
    assert!(
        report.contains("undecided") && report.contains("p99 is ≥"),
        "{report}"
    );
}

#[test]
fn a_suite_continues_its_history_and_says_which_trends_start_again() {
    let (project, history) = (project(), "runs/suites/small/history.jsonl");
    let before = project.read(history);
    let report = project.run("suite small.yaml -q", VALID);
    assert!(project.read(history).starts_with(&before));
    assert!(
        report.contains("latency.p99") && report.contains("started again"),
        "{report}"
    );
}

#[test]
fn an_accepted_finding_is_still_known() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, project) = (cluster_permit(), project());
    let command = "explore explore.yaml --known known-findings.yaml --without power-loss --only idle --for 10s --jobs 1 --json";
    let (_, stdout, stderr) = project.0.run(&Vec::from_iter(command.split(' ')));
    let summary: Value = serde_json::from_str(&stdout).expect(&stderr);
    assert!(
        summary["statuses"]
            .to_string()
            .contains("wrong-data-d96d6c"),
        "{stdout}"
    );
}
