//! Tests that what release 0.3.0 stored still opens, and that what it passed without judging no longer passes.

use crate::disk::{UNKNOWN, VALID};
use crate::earlier::assert_preserved;
use crate::fixtures::{self, Project, of_054ccd3d};

fn project() -> Project {
    Project::new(fixtures::copy_054ccd3d_to)
}

#[test]
fn a_run_keeps_its_verdict_and_its_metrics() {
    let results = project().analyze(of_054ccd3d::RUN, VALID, &[]);
    assert_eq!(results["conclusion"]["status"], "valid");
}

#[test]
fn a_suite_run_that_never_ran_one_of_its_tests_is_now_unknown() {
    let (project, suite_run) = (project(), of_054ccd3d::SUITE_RUN_WITH_BUDGET);
    let stored = project.json(&format!("{suite_run}/results.json"));
    assert_eq!(stored["outcome"], "valid");
    project.run(&format!("report {suite_run}"), 0);
    let summary = project.read(&format!("{suite_run}/summary.md"));
    assert!(summary.contains("1 test never ran"), "{summary}");
}

#[test]
fn an_exported_part_is_known_to_be_one_of_two() {
    let report = project().run(&format!("merge {}", of_054ccd3d::EXPORTED_PART), UNKNOWN);
    assert!(report.contains("part 2/2: it is not among"), "{report}");
}

#[test]
fn experiments_keep_their_trials_and_their_targets() {
    let project = project();
    for (directory, has_target) in [
        (of_054ccd3d::SWEEP, true),
        (of_054ccd3d::TUNING, true),
        (of_054ccd3d::COMPARISON, false),
    ] {
        let trials = format!("{directory}/measurements.jsonl");
        let before = project.read(&trials);
        project.run(&format!("report {directory}"), 0);
        assert_eq!(project.read(&trials), before, "{directory}");
        assert!(
            project
                .read(&format!("{directory}/samples.csv"))
                .contains(",p99,")
        );
        let report = project.read(&format!("{directory}/report.md"));
        let names_target = ["RTO 30.0 s", "RTO 20.0 s"]
            .iter()
            .any(|target| report.contains(target));
        assert_eq!(names_target, has_target, "{report}");
    }
}

#[test]
fn a_comparison_of_two_variants_is_reported_with_the_same_results() {
    let directory = of_054ccd3d::COMPARISON_OF_VARIANTS;
    let (before, after) = project().regenerate(
        &format!("{directory}/compare.json"),
        &format!("compare {directory} --resume"),
        VALID,
    );
    assert_preserved(&before, &after, directory);
}
