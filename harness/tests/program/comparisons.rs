//! Tests comparisons of several stores.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::tunes::killed_at;
use serde_json::Value;
use std::path::Path;

const BROKEN: &str = "{system: broken, port: 1, server: {start: [sh, -c, 'echo out of order; exit 1']}, \
    operations: {read: {get: /, value: text}, write: {put: /, body: '{value}'}, cas: {post: /}, append: {post: /}, list: {get: /, value: json}}}";

#[test]
fn a_killed_comparison_resumes_and_a_store_that_does_not_start_keeps_its_column() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    sandbox.write("broken.yaml", BROKEN);
    let flags =
        "--after pause-leader,kill-all --state 1MiB --write-rate 100/s --repeats 1 --seed 1";
    let args = Vec::from_iter(
        ["compare", "strata:name=ours", "broken.yaml"]
            .into_iter()
            .chain(flags.split(' ')),
    );
    let directory = killed_at(
        &sandbox,
        &args,
        "runs/compare/strata-broken",
        "measurements.jsonl",
        "\"rto\"",
    );
    let (code, stdout, stderr) = sandbox.run(&["compare", &directory, "--resume", "--json"]);
    assert_eq!(code, 2, "{stdout}{stderr}");
    assert!(stderr.contains("left; round 1 of 1, ours: "), "{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let sentence = |side: usize| report["sentences"][side].as_str().unwrap();
    assert!(
        sentence(0).starts_with(
            "ours passed its checks in 1 run, lost no acknowledged write, replaced its leader in "
        ),
        "{}",
        sentence(0)
    );
    assert!(
        sentence(1).starts_with("broken did not start: "),
        "{}",
        sentence(1)
    );
    let rows = report["standings"]["rows"].as_array().unwrap();
    assert_eq!(rows.len(), 9);
    for row in rows {
        assert_eq!(
            row["sides"][0]["samples"].as_array().unwrap().len(),
            1,
            "{row}"
        );
        assert_eq!(row["sides"][1]["not_applicable"], "did not start");
    }

    let files = [
        "report.html",
        "report.md",
        "samples.csv",
        "figure.svg",
        "recoveries.svg",
        "throughput.svg",
        "latency.svg",
    ]
    .map(|name| Path::new(&directory).join(name));
    let written = files
        .each_ref()
        .map(|file| std::fs::read_to_string(file).unwrap());
    assert!(written[2].contains("\nours,pause-leader,1,rto,"));
    files
        .iter()
        .for_each(|file| std::fs::remove_file(file).unwrap());
    assert_eq!(sandbox.run(&["report", &directory]).0, 0);
    assert_eq!(
        files.map(|file| std::fs::read_to_string(file).unwrap()),
        written
    );
    assert!(!Path::new(&directory).join("states").exists());
}

#[test]
fn a_plan_names_what_does_not_apply_and_a_short_budget_is_refused_before_anything_starts() {
    let sandbox = Sandbox::new();
    let (code, stdout, stderr) = sandbox.run(&[
        "compare",
        "strata",
        "strata:sync=never",
        "--nodes",
        "1",
        "--plan",
    ]);
    assert_eq!(code, 0, "{stderr}");
    assert!(
        stdout.contains("strata sync=never: kill-all")
            && stdout.contains("without kill-leader: it needs at least 3 nodes"),
        "{stdout}"
    );
    let (code, _, stderr) = sandbox.run(&["compare", "strata", "strata", "--for", "1m"]);
    assert!(
        code == 254 && stderr.contains("--for 1m is too short: this comparison needs about "),
        "{stderr}"
    );
    assert!(!sandbox.dir.path().join("runs").exists());
}

#[test]
fn a_directory_wins_over_a_store_of_the_same_name() {
    let sandbox = Sandbox::new();
    std::fs::create_dir(sandbox.dir.path().join("strata")).unwrap();
    for (sides, expected) in [
        (["strata", "strata"], "nor a directory that contains runs"),
        (["strata", "etcd"], "write `strata:`"),
    ] {
        let (code, _, stderr) = sandbox.run(&["compare", sides[0], sides[1]]);
        assert!(code == 254 && stderr.contains(expected), "{stderr}");
    }
    assert_eq!(
        sandbox.run(&["compare", "strata:", "strata:", "--plan"]).0,
        0
    );
}
