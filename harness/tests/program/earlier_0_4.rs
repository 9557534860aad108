//! Tests that what release 0.4.0 stored still opens, whole and with the same verdicts.

use crate::disk::{INVALID, VALID};
use crate::earlier::assert_preserved;
use crate::fixtures::{self, Project, of_0_4};

fn project() -> Project {
    Project::new(fixtures::copy_0_4_to)
}

#[test]
fn runs_keep_their_verdicts_and_metrics() {
    let project = project();
    project.analyze(of_0_4::RUN, VALID, &[]);
    project.analyze(of_0_4::FINDING, INVALID, &[]);
}

#[test]
fn an_exploration_and_experiments_are_reported_with_the_same_results() {
    let project = project();
    for directory in [
        of_0_4::EXPLORATION,
        of_0_4::SWEEP,
        of_0_4::TUNING,
        of_0_4::COMPARISON,
    ] {
        let (file, command) = (
            format!("{directory}/results.json"),
            format!("report {directory}"),
        );
        let (before, after) = project.regenerate(&file, &command, 0);
        assert_preserved(&before, &after, directory);
    }
}

#[test]
fn a_comparison_of_two_variants_is_resumed_with_the_same_results() {
    let directory = of_0_4::COMPARISON_OF_VARIANTS;
    let (before, after) = project().regenerate(
        &format!("{directory}/comparison.json"),
        &format!("compare {directory} --resume"),
        0,
    );
    assert_preserved(&before, &after, directory);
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
fn an_accepted_finding_is_still_known() {
    let issue = "https://example.org/issues/17";
    let command = format!("accept {} --issue {issue}", of_0_4::EXPLORATION);
    let output = project().run(&command, 0);
    assert!(output.contains("already known as wrong-data-"), "{output}");
}
