//! Tests that what release 0.3.0 stored still opens, and that what it passed without judging no longer passes.

use crate::disk::{UNKNOWN, VALID};
use crate::faults::can_inject;
use crate::fixtures::{self, Project, of_054ccd3d};
use crate::runs::cluster_permit;
use crate::tools::has;
use results::experiment::{Experiment, Fault, Method};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

const USAGE: i32 = 254;
const STRATA_SOURCES: &str = "89734f01a04b034e9d41e99b4e2cd828a65314abbe1eeeaa4e97b6089f3db1a0";
/// The interrupted experiments are from a build with other features.
const INTERRUPTED_STRATA_SOURCES: &str =
    "19d7746429f35999ae7b2b163f31fd0d5a30007d3bb141097aee0233b19df4ef";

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
    assert!(summary.contains("1 test has no result"), "{summary}");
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
    // A resume checks that the machine could inject the comparison's faults.
    if !can_inject("power-loss") {
        return;
    }
    project().resume_comparison_of_variants(of_054ccd3d::COMPARISON_OF_VARIANTS);
}

/// Writes `./strata`, which stands in for the program of another release by reporting these sources.
fn write_strata(project: &Project, sources: &str) {
    let path = project.0.dir.path().join("strata");
    let script = format!(
        "#!/bin/sh\nif [ \"$1\" = sources ]; then echo {sources}; else exec '{}' strata \"$@\"; fi\n",
        env!("CARGO_BIN_EXE_shakedown")
    );
    fs::write(&path, script).unwrap();
    fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
}

fn experiment(project: &Project, directory: &str) -> Experiment {
    Experiment::read(&project.0.dir.path().join(directory)).unwrap()
}

#[test]
fn an_unfinished_sweep_resumes_with_the_strata_that_started_it_and_keeps_its_target() {
    let (_permit, project, sweep) = (cluster_permit(), project(), of_054ccd3d::SWEEP);
    let complete = experiment(&project, sweep);
    for file in ["repeats.jsonl", "measurements.jsonl"] {
        project.remove_last_line(&format!("{sweep}/{file}"));
    }
    let resume = format!("sweep {sweep} --resume --binary ./strata");

    write_strata(&project, &"0".repeat(64));
    project.run(&resume, USAGE);
    assert_eq!(
        experiment(&project, sweep).trials.len(),
        complete.trials.len() - 1
    );

    write_strata(&project, STRATA_SOURCES);
    project.run(&resume, VALID);
    let resumed = experiment(&project, sweep);
    assert_eq!(resumed.trials.len(), complete.trials.len());
    assert_eq!(resumed.targets.rto_s, Some(30.0));
    assert_eq!(
        project.json(&format!("{sweep}/experiment.json"))["format"],
        1
    );
}

/// Resumes an experiment that SIGTERM has interrupted. Asserts that it keeps its trials and targets, and completes its plan.
fn assert_resumes(project: Project, command: &[&str], directory: &str, rto_s: Option<f64>) {
    let _permit = cluster_permit();
    let before = experiment(&project, directory);
    let is_complete = |experiment: &Experiment| {
        let mut required = experiment.cells.iter().filter(|cell| cell.priority == 0);
        required.all(|cell| experiment.sample_count(cell) >= cell.wanted)
    };
    assert!(!is_complete(&before));

    write_strata(&project, INTERRUPTED_STRATA_SOURCES);
    let (_, stdout, stderr) = project
        .0
        .run(&[command, &[directory, "--resume", "-q"]].concat());
    let resumed = experiment(&project, directory);
    assert!(is_complete(&resumed), "{stdout}{stderr}");
    assert!(resumed.trials.starts_with(&before.trials));
    assert_eq!(resumed.targets.rto_s, rto_s);
}

#[test]
fn an_interrupted_sweep_resumes() {
    assert_resumes(
        project(),
        &["sweep", "--binary", "./strata"],
        of_054ccd3d::INTERRUPTED_SWEEP,
        Some(30.0),
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_an_interrupted_tuning_resumes() {
    assert_resumes(
        project(),
        &["tune", "--binary", "./strata"],
        of_054ccd3d::INTERRUPTED_TUNING,
        Some(20.0),
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_an_interrupted_comparison_resumes() {
    if !has(&["python3"]) {
        return;
    }
    let (project, directory) = (project(), of_054ccd3d::INTERRUPTED_COMPARISON);
    // The server of this store is `sleep`, whose hash differs between machines.
    let header = format!("{directory}/experiment.json");
    let mut stored = project.json(&header);
    for variant in stored["variants"].as_array_mut().unwrap() {
        variant["side"]["program"].take();
    }
    project.0.write(&header, &stored.to_string());
    assert_resumes(project, &["compare"], directory, None);
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_resumed_tuning_keeps_its_plan_and_measures_its_power_losses_again() {
    if !crate::faults::can_inject("power-loss") {
        return;
    }
    let (_permit, project, tuning) = (cluster_permit(), project(), of_054ccd3d::TUNING);
    let before = experiment(&project, tuning);
    write_strata(&project, STRATA_SOURCES);
    // The directory may be in memory, where a restart cannot meet an RTO.
    project.0.run(&[
        "tune", tuning, "--resume", "--for", "5m", "--binary", "./strata",
    ]);
    let resumed = experiment(&project, tuning);
    assert_eq!(
        (&resumed.cells, resumed.targets),
        (&before.cells, before.targets)
    );
    for cell in resumed
        .cells
        .iter()
        .filter(|cell| (cell.fault, cell.method) == (Fault::PowerLoss, Method::Crash))
    {
        assert_eq!(
            [before.sample_count(cell), resumed.sample_count(cell)],
            [0, 3]
        );
    }
}

#[test]
fn a_directory_of_a_later_format_is_refused() {
    let project = project();
    for (directory, file) in [
        (of_054ccd3d::RUN, "results.json"),
        (of_054ccd3d::SUITE_RUN_WITH_BUDGET, "suite.json"),
        (of_054ccd3d::SWEEP, "experiment.json"),
        (of_054ccd3d::TUNING, "experiment.json"),
        (of_054ccd3d::COMPARISON, "experiment.json"),
        (of_054ccd3d::COMPARISON_OF_VARIANTS, "rounds.json"),
    ] {
        project
            .0
            .write(&format!("{directory}/{file}"), r#"{"format": 99}"#);
        let (code, _, stderr) = project.0.run(&["report", directory]);
        assert!(
            code != 0 && stderr.contains("has format 99"),
            "{directory}: {stderr}"
        );
    }
}
