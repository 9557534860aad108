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
const STRATA_SOURCES: &str = "23bfefaed71290983f00e3281e0138ffe28ec265af2baf4ef6f4d756335a0cb7";

fn project() -> Project {
    Project::new(fixtures::copy_54903f12_to)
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

/// Returns the round of each sample of a metric in the report of a campaign.
fn rounds_of(project: &Project, campaign: &str, metric: &str) -> Vec<u32> {
    let samples = project.read(&format!("{campaign}/samples.csv"));
    let rows = samples.lines().map(|row| Vec::from_iter(row.split(',')));
    rows.filter(|row| row[3] == metric)
        .map(|row| row[2].parse().unwrap())
        .collect()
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
    let resume = format!("sweep {} --resume --binary ./strata", of_54903f12::SWEEP);

    write_strata(&project, &"0".repeat(64));
    project.run(&resume, USAGE);
    assert_eq!(project.read(&records).trim_end(), finished);

    write_strata(&project, STRATA_SOURCES);
    project.run(&resume, VALID);
    let resumed = project.read(&records);
    assert!(resumed.starts_with(finished), "{resumed}");
    // The run without faults had finished, and has been repeated.
    assert_eq!(rounds_of(&project, of_54903f12::SWEEP, "p99"), [2]);
    assert_eq!(rounds_of(&project, of_54903f12::SWEEP, "rto").len(), 2);
}

#[test]
fn a_resumed_tuning_keeps_its_restart_times_and_measures_its_latency_again() {
    let (_permit, project) = (cluster_permit(), project());
    let rounds_of = |metric| rounds_of(&project, of_54903f12::TUNING, metric);
    let resume = format!("tune {} --resume", of_54903f12::TUNING);
    project.run(&format!("{resume} --for 1s"), VALID);
    let (restarts, last_round) = (rounds_of("rto"), rounds_of("p99").into_iter().max());

    write_strata(&project, STRATA_SOURCES);
    project.run(
        &format!("{resume} --p99 10s --for 10m --binary ./strata"),
        VALID,
    );
    assert!(rounds_of("rto").len() >= restarts.len());
    let first_round = rounds_of("p99").into_iter().min();
    assert!(
        last_round.is_some() && first_round > last_round,
        "{first_round:?}"
    );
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
