//! Tests splitting suites and sweeps across machines, and merging the parts.

use crate::sandbox::Sandbox;
use serde_json::Value;
use std::collections::BTreeSet;

const SUITE: &str = "
name: quick
seed: 1
defaults: {system: \"null\", nemesis: [], time: 1s, quiet_period: 0s, rate: 200, min_ops: 10, prefill: 0B}
tests: [{name: a}, {name: b}, {name: c, min_ops: 100000}]
";

const SWEEP: &str = "
name: quick
seed: 7
base: {system: \"null\", quiet_period: 0s, rate: 200, min_ops: 10, prefill: 0B}
vary: {clients: [1, 2, 3]}
scenarios: []
controls: 1
control_time: 1s
";

#[test]
fn suite_parts_from_two_machines_are_merged() {
    let sandbox = Sandbox::new();
    sandbox.write("quick.yaml", SUITE);
    let part = |part: &str, runs: &str| {
        let args = ["suite", "quick.yaml", "-q", "--part", part, "--runs", runs];
        sandbox.run(&args).0
    };
    // Test c can only be unknown; it is in the first part.
    assert_eq!((part("1/2", "one"), part("2/2", "two")), (2, 0));
    let (code, text, stderr) = sandbox.run(&["merge", "one", "two", "--json"]);
    assert_eq!(code, 2, "{text}{stderr}");
    let summary: Value = serde_json::from_str(&text).unwrap();
    let runs = summary["runs"].as_array().unwrap();
    let tests: BTreeSet<&str> = runs.iter().filter_map(|run| run["test"].as_str()).collect();
    assert_eq!(Vec::from_iter(tests), ["a", "b", "c"]);
    assert_eq!(summary["finished"], true);
    let suite_run = sandbox.dir.path().join("runs/suites/quick");
    let suite_run = suite_run.join(summary["night"].as_str().unwrap());
    for run in runs {
        let run = suite_run.join(run["run"].as_str().unwrap());
        assert!(run.join("report.html").is_file(), "{}", run.display());
    }
    let remarks = summary["remarks"].to_string();
    assert!(remarks.contains("a, c ran on "), "{remarks}");
}

#[test]
fn the_same_part_twice_is_refused() {
    let sandbox = Sandbox::new();
    sandbox.write("quick.yaml", SUITE);
    for runs in ["one", "two"] {
        let args = ["suite", "quick.yaml", "-q", "--part", "2/2", "--runs", runs];
        assert_eq!(sandbox.run(&args).0, 0);
    }
    let (code, _, stderr) = sandbox.run(&["merge", "one", "two"]);
    assert!(
        code == 254 && stderr.contains("test b was run in another part"),
        "{stderr}"
    );
    let (code, _, stderr) = sandbox.run(&["suite", "quick.yaml", "--part", "4/4"]);
    assert!(
        code == 254 && stderr.contains("there are fewer tests (3) than parts"),
        "{stderr}"
    );
}

#[test]
fn sweep_parts_from_two_machines_are_merged_into_a_resumable_sweep() {
    let sandbox = Sandbox::new();
    sandbox.write("quick.yaml", SWEEP);
    for (part, runs) in [("1/2", "one"), ("2/2", "two")] {
        let args = ["sweep", "quick.yaml", "-q", "--part", part, "--runs", runs];
        let (code, _, stderr) = sandbox.run(&args);
        assert_eq!(code, 0, "{stderr}");
    }
    let mut directories = std::fs::read_dir(sandbox.dir.path().join("one/sweep/quick")).unwrap();
    let first = directories.next().unwrap().unwrap().path();
    let (code, _, stderr) = sandbox.run(&["sweep", first.to_str().unwrap(), "--cell", "2"]);
    assert!(
        code == 254 && stderr.contains("the cells are 1, 3"),
        "{stderr}"
    );
    let (code, text, stderr) = sandbox.run(&["merge", "one", "two", "--json"]);
    assert_eq!(code, 0, "{text}{stderr}");
    let document: Value = serde_json::from_str(&text).unwrap();
    let sweep = &document["experiment"];
    let cells = sweep["cells"].as_array().unwrap();
    let numbers: Vec<u64> = cells
        .iter()
        .filter_map(|cell| cell["number"].as_u64())
        .collect();
    assert_eq!(numbers, [1, 2, 3]);
    assert_eq!(document["conclusion"]["status"], "valid");
    // The merged sweep is complete, so resuming it runs nothing.
    let resume = sweep["resume"].as_str().unwrap();
    let directory = resume.strip_prefix("shakedown sweep ").unwrap();
    let directory = directory.strip_suffix(" --resume").unwrap();
    let (code, _, stderr) = sandbox.run(&["sweep", directory, "--resume", "-q"]);
    assert_eq!(code, 0, "{stderr}");
    let lines = std::fs::read_to_string(
        sandbox
            .dir
            .path()
            .join(directory)
            .join("measurements.jsonl"),
    );
    assert_eq!(lines.unwrap().lines().count(), 3);
}

#[test]
fn a_directory_without_runs_is_named_in_the_error() {
    let sandbox = Sandbox::new();
    std::fs::create_dir(sandbox.dir.path().join("empty")).unwrap();
    for directory in ["empty", "missing"] {
        let (code, _, stderr) = sandbox.run(&["merge", directory]);
        assert!(code == 254 && stderr.contains(directory), "{stderr}");
    }
}
