//! Tests that what release 54903f12 stored still opens, and that its wrong figures are corrected or marked.

use crate::disk::VALID;
use crate::earlier::assert_preserved;
use crate::faults::can_inject;
use crate::fixtures::{self, Project, of_54903f12};
use crate::runs::cluster_permit;
use crate::tools::has;
use serde_json::Value;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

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
fn campaigns_are_reported_with_the_same_results() {
    let project = project();
    for (command, directory, flags, file) in [
        ("sweep", of_54903f12::SWEEP, "--report", "results.json"),
        (
            "compare",
            of_54903f12::COMPARISON,
            "--resume",
            "compare.json",
        ),
    ] {
        let (before, after) = project.regenerate(
            &format!("{directory}/{file}"),
            &format!("{command} {directory} {flags}"),
            VALID,
        );
        assert_preserved(&before, &after, directory);
    }
}

#[test]
fn an_unfinished_sweep_resumes_with_the_strata_that_started_it_and_without_its_earlier_samples() {
    let (_permit, project) = (cluster_permit(), project());
    let directory = project.0.dir.path();
    let records = format!("{}/repeats.jsonl", of_54903f12::SWEEP);
    let complete = project.read(&records);
    let (finished, _) = complete.trim_end().rsplit_once('\n').unwrap();
    fs::write(directory.join(&records), format!("{finished}\n")).unwrap();
    let resume_with = |sources: &str, expected: i32| {
        let script = format!(
            "#!/bin/sh\nif [ \"$1\" = sources ]; then echo {sources}; else exec '{}' strata \"$@\"; fi\n",
            env!("CARGO_BIN_EXE_shakedown")
        );
        fs::write(directory.join("strata"), script).unwrap();
        fs::set_permissions(directory.join("strata"), Permissions::from_mode(0o755)).unwrap();
        let command = format!("sweep {} --resume --binary ./strata", of_54903f12::SWEEP);
        project.run(&command, expected);
    };

    resume_with(&"0".repeat(64), USAGE);
    assert_eq!(project.read(&records).trim_end(), finished);

    let header = project.json(&format!("{}/sweep.json", of_54903f12::SWEEP));
    resume_with(header["program"]["sha256"].as_str().unwrap(), VALID);
    let resumed = project.read(&records);
    assert!(resumed.starts_with(finished), "{resumed}");
    // The run without faults had finished, and has been repeated.
    let samples = project.read(&format!("{}/samples.csv", of_54903f12::SWEEP));
    let rounds_of = |metric: &str| {
        let rows = samples.lines().map(|row| Vec::from_iter(row.split(',')));
        Vec::from_iter(rows.filter(|row| row[3] == metric).map(|row| row[2]))
    };
    assert_eq!(rounds_of("p99"), ["2"], "{samples}");
    assert_eq!(rounds_of("rto").len(), 2, "{samples}");
}

#[test]
fn a_tuning_keeps_its_answer_but_its_latency_meets_no_limit() {
    let (project, file) = (project(), format!("{}/results.json", of_54903f12::TUNING));
    // No trial fits into this time.
    let resume = format!("tune {} --resume --for 1s", of_54903f12::TUNING);
    let (before, after) = project.regenerate(&file, &resume, VALID);
    for part in ["outcome", "answer", "effects", "trials"] {
        assert_preserved(&before[part], &after[part], part);
    }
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
