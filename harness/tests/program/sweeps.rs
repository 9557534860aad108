//! Tests that a sweep executes each planned run exactly once, even if it is interrupted.

use crate::sandbox::Sandbox;
use crate::tunes::killed_at;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Returns the spec of a sweep with four runs of one second each and no servers.
fn quick_spec() -> String {
    let base = "base: {system: \"null\", quiet_period: 0s, rate: 200, min_ops: 10, prefill: 0B}";
    let grid = "vary: {clients: [1, 2]}\nscenarios: []\ncontrols: 2\ncontrol_time: 1s";
    format!("name: quick\nseed: 7\n{base}\n{grid}\n")
}

/// Returns the directory of the only sweep, once it exists.
fn sweep_dir(sandbox: &Sandbox) -> Option<PathBuf> {
    let sweeps = std::fs::read_dir(sandbox.dir.path().join("runs/sweep/quick")).ok()?;
    let mut found: Vec<PathBuf> = sweeps.map(|entry| entry.unwrap().path()).collect();
    assert!(found.len() <= 1, "{found:?}");
    found.pop()
}

fn trials(sweep_dir: &std::path::Path) -> Vec<Value> {
    let text = std::fs::read_to_string(sweep_dir.join("measurements.jsonl")).unwrap_or_default();
    let whole = text.rfind('\n').map_or(0, |end| end + 1);
    let lines = text[..whole].lines();
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn keys(trials: &[Value]) -> Vec<String> {
    // The name of a run ends in its seed, and in a number if a killed run began in the same second.
    let key = |trial: &Value| {
        let (_, seed) = trial["check"]["run"]
            .as_str()
            .unwrap()
            .rsplit_once('-')
            .unwrap();
        let seed = seed.split('.').next().unwrap();
        format!("{}/{} {seed}", trial["cell"], trial["round"])
    };
    let mut keys: Vec<String> = trials.iter().map(key).collect();
    keys.sort();
    keys
}

#[test]
fn a_sweep_runs_its_grid_and_writes_its_reports() {
    let sandbox = Sandbox::new();
    sandbox.write("quick.yaml", &quick_spec());
    let (code, plan, _) = sandbox.run(&["sweep", "quick.yaml", "--plan"]);
    assert!(code == 0 && plan.contains("2 cells, 4 runs"), "{plan}");
    assert!(
        !sandbox.dir.path().join("runs").exists(),
        "a plan runs nothing"
    );

    let (code, text, stderr) = sandbox.run(&["sweep", "quick.yaml"]);
    assert_eq!(code, 0, "{text}{stderr}");
    assert!(text.contains("2 settings were measured"), "{text}");
    let sweep_dir = sweep_dir(&sandbox).unwrap();
    assert_eq!(trials(&sweep_dir).len(), 4);
    for file in [
        "sweep.yaml",
        "experiment.json",
        "results.json",
        "report.html",
        "report.md",
        "figure.svg",
        "samples.csv",
    ] {
        assert!(sweep_dir.join(file).is_file(), "{file}");
    }
    let path = sweep_dir.display().to_string();
    std::fs::remove_file(sweep_dir.join("figure.svg")).unwrap();
    assert_eq!(sandbox.run(&["report", &path]).0, 0);
    assert!(sweep_dir.join("figure.svg").is_file());
    // Resuming a complete sweep runs nothing, but `--cell` adds one run.
    assert_eq!(sandbox.run(&["sweep", &path]).0, 0);
    assert_eq!(trials(&sweep_dir).len(), 4);
    assert_eq!(sandbox.run(&["sweep", &path, "--cell", "2"]).0, 0);
    assert_eq!(trials(&sweep_dir).len(), 5);
    assert_eq!(trials(&sweep_dir)[4]["cell"], 2);
}

#[test]
fn a_thousand_combinations_are_planned_within_seconds() {
    let sandbox = Sandbox::new();
    let intervals = Vec::from_iter((1..=1_000).map(|step| 100 * step));
    sandbox.write(
        "large.yaml",
        &format!("vary: {{checkpoint.every: {intervals:?}}}"),
    );
    let start = Instant::now();
    let (code, plan, stderr) = sandbox.run(&["sweep", "large.yaml", "--plan"]);
    assert!(code == 0 && plan.contains("3,000 cells"), "{stderr}");
    // This takes seconds, even without optimization. Grouping the tasks anew for each run takes hours.
    assert!(start.elapsed() < Duration::from_secs(60));
}

#[test]
fn the_fields_of_the_calibration_are_ignored_with_a_warning() {
    let sandbox = Sandbox::new();
    sandbox.write(
        "quick.yaml",
        &(quick_spec() + "calibrate:\n  - {scenario: control}\n"),
    );
    let (code, plan, stderr) = sandbox.run(&["sweep", "quick.yaml", "--plan"]);
    assert!(code == 0 && plan.contains("2 cells, 4 runs"), "{plan}");
    assert!(
        stderr.contains("`calibrate` and `calibrations` are ignored"),
        "{stderr}"
    );
}

#[test]
fn tune_sweep_and_compare_know_the_same_faults() {
    let sandbox = Sandbox::new();
    for fault in ["pause-leader", "kill-follower"] {
        sandbox.write("sweep.yaml", &format!("scenarios: [{fault}]"));
        for args in [
            &["tune", "--after", fault][..],
            &["compare", "strata", "--after", fault],
            &["sweep", "sweep.yaml"],
        ] {
            let (code, plan, stderr) = sandbox.run(&[args, &["--plan"]].concat());
            assert!(
                code == 0 && plan.contains(fault),
                "{args:?}: {plan}{stderr}"
            );
        }
    }
}

#[test]
fn a_killed_sweep_resumes_with_the_same_runs() {
    let whole = Sandbox::new();
    whole.write("quick.yaml", &quick_spec());
    assert_eq!(whole.run(&["sweep", "quick.yaml"]).0, 0);
    let expected = keys(&trials(&sweep_dir(&whole).unwrap()));

    let sandbox = Sandbox::new();
    sandbox.write("quick.yaml", &quick_spec());
    let mut child = sandbox
        .command(&["sweep", "quick.yaml", "--quiet"])
        .spawn()
        .unwrap();
    let end = Instant::now() + Duration::from_secs(60);
    while sweep_dir(&sandbox).is_none_or(|sweep_dir| trials(&sweep_dir).is_empty()) {
        assert!(Instant::now() < end, "no run has ended in a minute");
        std::thread::sleep(Duration::from_millis(20));
    }
    // This usually kills the sweep in the middle of its second run.
    std::thread::sleep(Duration::from_millis(400));
    child.kill().unwrap();
    child.wait().unwrap();
    let sweep_dir = sweep_dir(&sandbox).unwrap();
    let before = trials(&sweep_dir);
    assert!(!before.is_empty() && before.len() < 4, "{before:?}");

    let path = sweep_dir.display().to_string();
    let (code, _, stderr) = sandbox.run(&["sweep", &path]);
    assert_eq!(code, 0, "{stderr}");
    let after = trials(&sweep_dir);
    assert_eq!(after[..before.len()], before[..]);
    assert_eq!(keys(&after), expected);
}

#[test]
fn a_sweep_without_time_runs_nothing_and_prints_how_to_resume() {
    let sandbox = Sandbox::new();
    sandbox.write("quick.yaml", &quick_spec());
    let (code, text, _) = sandbox.run(&["sweep", "quick.yaml", "--for", "1s"]);
    assert!(
        code == 2 && text.contains("resume: shakedown sweep"),
        "{code}: {text}"
    );
    assert!(trials(&sweep_dir(&sandbox).unwrap()).is_empty());
}

#[test]
fn a_target_without_a_measured_recovery_is_undecided() {
    let sandbox = Sandbox::new();
    sandbox.write("quick.yaml", &quick_spec());
    let (code, text, _) = sandbox.run(&["sweep", "quick.yaml", "--rto", "1ms"]);
    assert!(
        code == 2 && text.contains("undecided whether any setting meets RTO 1 ms"),
        "{code}: {text}"
    );
}

#[test]
fn a_resume_and_every_report_keep_the_targets() {
    let sandbox = Sandbox::new();
    sandbox.write("quick.yaml", &quick_spec());
    sandbox.run(&["sweep", "quick.yaml", "--rto", "7ms", "--for", "1s"]);
    let directory = sweep_dir(&sandbox).unwrap();
    let (path, results) = (directory.to_str().unwrap(), directory.join("results.json"));
    for (args, rto_s) in [
        (&["sweep", path, "--resume", "--for", "1s"][..], 0.007),
        (&["sweep", path, "--report"], 0.007),
        (&["sweep", path, "--report", "--rto", "2s"], 2.0),
        (&["report", path], 2.0),
    ] {
        // A sweep that was killed has no report.
        std::fs::remove_file(&results).unwrap();
        sandbox.run(args);
        let results: Value = serde_json::from_slice(&std::fs::read(&results).unwrap()).unwrap();
        assert_eq!(results["experiment"]["targets"]["rto_s"], rto_s, "{args:?}");
        assert_eq!(results["conclusion"]["status"], "unknown", "{args:?}");
    }
}

#[test]
fn a_merge_without_one_part_is_incomplete_until_a_resume_has_run_its_cells() {
    let sandbox = Sandbox::new();
    sandbox.write(
        "quick.yaml",
        &quick_spec().replace("controls: 2", "controls: 1"),
    );
    assert_eq!(
        sandbox
            .run(&["sweep", "quick.yaml", "--part", "1/2", "--runs", "one"])
            .0,
        0
    );
    let (code, stdout, stderr) = sandbox.run(&["merge", "one"]);
    let first_line = stdout.lines().next().expect(&stderr);
    assert!(
        code == 2 && first_line.starts_with("INCOMPLETE") && first_line.contains("part 2/2"),
        "{stdout}"
    );

    let directory = sweep_dir(&sandbox).unwrap();
    let path = directory.to_str().unwrap();
    assert_eq!(sandbox.run(&["sweep", path, "--report"]).0, 2);
    let (code, stdout, stderr) = sandbox.run(&["sweep", path, "--resume"]);
    assert_eq!((code, trials(&directory).len()), (0, 2), "{stdout}{stderr}");
}

#[test]
fn invalid_input_is_reported_before_anything_runs() {
    let sandbox = Sandbox::new();
    sandbox.write("quick.yaml", &quick_spec());
    sandbox.write("ours.yaml", "base: {system: \"null\", time: 3s}\n");
    sandbox.write("field.yaml", &quick_spec().replace("clients:", "client:"));
    sandbox.write("unknown.yaml", "base: {system: \"null\", nodse: 3}\n");
    std::fs::create_dir(sandbox.dir.path().join("empty")).unwrap();
    let cases: &[(&[&str], &str)] = &[
        (&["sweep", "missing.yaml"], "missing.yaml"),
        (&["sweep", "ours.yaml"], "base.time"),
        (
            &["sweep", "field.yaml"],
            "vary: client: neither a setting of null",
        ),
        (&["sweep", "unknown.yaml"], "base: unknown field `nodse`"),
        (&["sweep", "empty"], "empty is not a sweep directory"),
        (
            &["sweep", "quick.yaml", "--cell", "1"],
            "--cell: quick.yaml",
        ),
        (
            &["sweep", "quick.yaml", "--rpo", "5"],
            "write it with its unit",
        ),
    ];
    for (args, expected) in cases {
        let (code, _, stderr) = sandbox.run(args);
        assert!(
            code == 254 && stderr.contains(expected),
            "{args:?}: {code}: {stderr}"
        );
    }
    assert!(!sandbox.dir.path().join("runs").exists());
}

/// A store whose server never becomes ready, so that a series can be killed before it has a result.
const IDLE: &str = "{system: idle, port: 1, server: {start: [sh, serve.sh, '{set.every}']}, \
    settings: {every: {default: 200, from: 10, means: interval-entries, help: an interval}}, \
    operations: {read: {get: /, value: text}, write: {put: /, body: '{value}'}}}";

#[test]
fn no_series_is_resumed_after_its_description_or_a_file_of_it_has_changed() {
    let sandbox = Sandbox::new();
    let base = "system: idle.yaml, nodes: 1, env: loopback";
    sandbox.write(
        "sweep.yaml",
        &format!("{{name: s, base: {{{base}}}, scenarios: [kill-all]}}"),
    );
    sandbox.write(
        "suite.yaml",
        &format!("{{name: s, tests: [{{name: t, {base}}}]}}"),
    );
    sandbox.write("variant.yaml", &format!("{{{base}}}"));
    let flags = "--nodes 1 --env loopback";
    let mut series = vec![
        ("sweep sweep.yaml".into(), "sweep/s", "descriptions.json"),
        ("suite suite.yaml".into(), "suites/s", "descriptions.json"),
        (
            format!("tune --system idle.yaml {flags}"),
            "tune/idle",
            "experiment.json",
        ),
        (
            format!("compare idle.yaml {flags}"),
            "compare/idle",
            "sides.json",
        ),
        (
            "compare --ab variant.yaml variant.yaml".into(),
            "",
            "rounds.json",
        ),
    ];
    if crate::faults::can_inject("power-loss") {
        let explore = "explore --system idle.yaml --nodes 1";
        series.push((explore.into(), "explore/explore", "explore.json"));
    }
    let files = [
        ("idle.yaml", IDLE, "the description "),
        (
            "serve.sh",
            ". ./options.sh; exec sleep 600",
            "the file serve.sh of",
        ),
        ("options.sh", "DELAY=0", "the file options.sh of"),
    ];
    for (name, text, _) in files {
        sandbox.write(name, text);
    }
    for (command, parent, marker) in series {
        let args = Vec::from_iter(command.split(' '));
        let directory = killed_at(&sandbox, &args, &format!("runs/{parent}"), marker, "");
        let resume = if args[0] == "suite" {
            vec!["suite", "suite.yaml", "--resume"]
        } else {
            vec![args[0], &directory, "--resume", "--for", "9m"]
        };
        let headers = || {
            let entries = std::fs::read_dir(&directory).unwrap().flatten();
            BTreeMap::from_iter(
                entries.map(|entry| (entry.path(), std::fs::read(entry.path()).ok())),
            )
        };
        let before = headers();
        for (name, text, named) in files {
            sandbox.write(name, &format!("{text}\n# edited\n"));
            let (code, _, stderr) = sandbox.run(&resume);
            // The script is also the program under test, whose check comes first.
            let is_named = stderr.contains(named) || name == "serve.sh" && stderr.contains(name);
            assert!(
                code == 254 && is_named,
                "{command}, {name}: {code}: {stderr}"
            );
            assert!(headers() == before, "{command} has changed its directory");
            sandbox.write(name, text);
        }
    }
}
