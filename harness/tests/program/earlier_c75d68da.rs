//! Tests that what release c75d68da stored still opens, whole and with the same verdicts: a known-findings file, and the
//! directories of a run and of each kind of campaign.

use crate::disk::{INVALID, VALID};
use crate::earlier::assert_preserved;
use crate::faults::can_inject;
use crate::fixtures::{self, Project, of_c75d68da};
use crate::runs::cluster_permit;
use crate::tools::has;
use serde_json::Value;

fn project() -> Project {
    Project::new(fixtures::copy_c75d68da_to)
}

#[test]
fn runs_keep_their_verdicts_and_metrics() {
    let project = project();
    project.analyze(of_c75d68da::RUN, VALID, &[]);
    project.analyze(of_c75d68da::FINDING, INVALID, &[]);
}

#[test]
fn an_exploration_and_a_comparison_are_reported_with_the_same_results() {
    let (project, directory) = (project(), of_c75d68da::EXPLORATION);
    let (before, after) = project.regenerate(
        &format!("{directory}/results.json"),
        &format!("report {directory}"),
        0,
    );
    assert_preserved(&before, &after, directory);
    project.resume_comparison_of_variants(of_c75d68da::COMPARISON);
}

#[test]
fn an_exploration_is_resumed_with_its_finding() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, project) = (cluster_permit(), project());
    let file = format!("{}/results.json", of_c75d68da::EXPLORATION);
    let resume = format!("explore {} --resume --for 1s", of_c75d68da::EXPLORATION);
    let (before, after) = project.regenerate(&file, &resume, INVALID);
    for part in ["findings", "rounds"] {
        assert_preserved(&before[part][0], &after[part][0], part);
    }
}

#[test]
fn a_suite_continues_its_history() {
    let (project, history) = (project(), "runs/suites/small/history.jsonl");
    let before = project.read(history);
    project.run("suite small.yaml -q", VALID);
    let after = project.read(history);
    assert!(after.starts_with(&before), "{after}");
    assert_eq!((before.lines().count(), after.lines().count()), (2, 4));
}

#[test]
fn a_sweep_and_a_tuning_keep_their_recoveries_and_their_answer() {
    let project = project();
    project.report_earlier_sweep(of_c75d68da::SWEEP);
    project.resume_earlier_tuning(of_c75d68da::TUNING);
}

#[test]
fn an_accepted_finding_is_still_reproduced_and_known() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, project) = (cluster_permit(), project());
    // The reproducer gets a fifth of this time.
    let command = "explore explore.yaml --known known-findings.yaml --without power-loss --only idle --for 50s --jobs 1 --json";
    let (_, stdout, stderr) = project.0.run(&Vec::from_iter(command.split(' ')));
    let summary: Value = serde_json::from_str(&stdout).expect(&stderr);
    let states = summary["statuses"].as_array().unwrap().iter();
    let states = Vec::from_iter(states.map(|status| &status["state"]));
    assert_eq!(states, ["known"], "{stderr}");
    let mut rounds = summary["rounds"].as_array().unwrap().iter();
    let reproducer = rounds.find(|round| round["reproduces"].is_object());
    assert_eq!(reproducer.unwrap()["valid"], "invalid", "{stderr}");
}
