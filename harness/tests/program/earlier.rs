//! Tests that the output of earlier versions can still be read, with the same verdicts and metrics except where those
//! were wrong.

use crate::faults::can_inject;
use crate::fixtures::{
    self, CUT_SHORT, OTHER_RUN, Project, RUN, SUITE, SUITE_RUN, SWEEP, of_7a924fa, of_d0c0bd62,
};
use crate::sandbox::Sandbox;
use serde_json::Value;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::time::Duration;

fn sandbox() -> Sandbox {
    let sandbox = Sandbox::new();
    fixtures::copy_to(&sandbox.dir.path().join("runs"));
    sandbox
}

fn results(sandbox: &Sandbox, run: &str) -> Value {
    let path = sandbox
        .dir
        .path()
        .join("runs")
        .join(run)
        .join("results.json");
    // The old wording was wrong for faults that no client noticed.
    let text = fs::read_to_string(path).unwrap().replace(
        "stopped the service",
        "took the leader or the majority away",
    );
    serde_json::from_str(&text).unwrap()
}

#[test]
fn an_old_run_is_checked_again_with_the_same_results() {
    let sandbox = sandbox();
    let before = results(&sandbox, RUN);
    let run = format!("runs/{RUN}");
    let (code, stdout, stderr) = sandbox.run(&["analyze", &run, "-q"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let after = results(&sandbox, RUN);
    for part in ["valid", "reason", "seed", "ops", "gates", "marks", "method"] {
        assert_eq!(after[part], before[part], "{part}");
    }
    for part in ["rpo", "checkpoints"] {
        assert_eq!(after[part], before[part], "{part}");
    }
    for (name, check) in before["checks"].as_object().unwrap() {
        assert_eq!(after["checks"][name]["valid"], check["valid"], "{name}");
    }
    for (new_key, old_key) in [("first_success", "first_success"), ("rejoin", "rejoin")] {
        assert_eq!(after["rto"][new_key], before["rto"][old_key], "{new_key}");
    }
    // One of the three recoveries was censored before the load was steady, and the old version omitted it.
    let (new_value, old_value) = (&after["rto"]["steady"], &before["rto"]["steady"]);
    assert_eq!(
        (&old_value["n"], &old_value["p95_ms"]),
        (&2.into(), &600.0.into())
    );
    assert_eq!(
        (&new_value["n"], &new_value["cut_off"]),
        (&3.into(), &1.into())
    );
    assert_eq!(
        (&new_value["p50_ms"], &new_value["p95_ms"]),
        (&600.0.into(), &Value::Null)
    );

    let (code, page, stderr) = sandbox.run(&["report", &run]);
    assert_eq!(code, 0, "{stderr}");
    let page = fs::read_to_string(sandbox.dir.path().join(page.trim())).unwrap();
    assert!(page.contains("VALID"));
}

#[test]
fn a_killed_run_without_phase_times_is_measured_up_to_its_last_record() {
    let sandbox = sandbox();
    let run = format!("runs/{CUT_SHORT}");
    let (code, stdout, stderr) = sandbox.run(&["analyze", &run, "-q"]);
    assert_eq!(code, 2, "{stdout}{stderr}");
    let results = results(&sandbox, CUT_SHORT);
    let probes = fs::read_to_string(sandbox.dir.path().join(&run).join("probes.jsonl")).unwrap();
    let service = &results["availability"]["service"];
    assert_eq!(service["probes"], probes.lines().count());
    assert_eq!(service["ratio"], 1.0);
    let remark = results["run"]["remarks"][0].as_str().unwrap();
    assert!(remark.starts_with("The run was cut short"), "{remark}");
}

#[test]
fn old_runs_suites_and_sweeps_are_compared() {
    let sandbox = sandbox();
    for (base, new, expected) in [
        (RUN, OTHER_RUN, "1 and 1 runs"),
        (SUITE, SUITE, "name a"),
        (SUITE_RUN, SUITE, "name b"),
        (
            SWEEP,
            SWEEP,
            "checkpoint.every 100, faults kill, name kill-leader",
        ),
        (
            "sweep",
            "sweep/kept",
            "checkpoint.every 0, faults none, name control",
        ),
        ("suites", "suites", "name a"),
    ] {
        let (base, new) = (format!("runs/{base}"), format!("runs/{new}"));
        let (code, stdout, stderr) = sandbox.run(&["compare", &base, &new, "--html", "page.html"]);
        assert_eq!(code, 0, "{base} {new}: {stderr}");
        assert!(stdout.contains(expected), "{base} {new}: {stdout}");
        assert!(!stdout.contains("only in"), "{base} {new}: {stdout}");
        assert!(sandbox.dir.path().join("page.html").exists());
    }
}

#[test]
fn a_suite_extends_its_old_history() {
    let sandbox = sandbox();
    let suite = sandbox.write(
        "kept.yaml",
        "{name: kept, seed: 4, defaults: {system: \"null\", nemesis: [], time: 1s, quiet: 0s, rate: 40, min_ops: 10, \
         prefill: 0B}, tests: [{name: b}]}",
    );
    let (code, stdout, stderr) = sandbox.run(&["suite", suite.to_str().unwrap(), "-q"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let history = sandbox
        .dir
        .path()
        .join("runs")
        .join(SUITE)
        .join("history.jsonl");
    let history = fs::read_to_string(history).unwrap();
    assert_eq!(history.lines().count(), 4);
    let suite_run = sandbox
        .dir
        .path()
        .join("runs")
        .join(SUITE_RUN)
        .join("results.json");
    assert!(fs::read_to_string(suite_run).unwrap().contains("\"valid\""));
}

#[test]
fn the_report_of_an_old_sweep_is_regenerated() {
    let sandbox = sandbox();
    let sweep = format!("runs/{SWEEP}");
    let report = ["sweep", &sweep, "--report", "--rto", "2s"];
    let (code, stdout, stderr) = sandbox.run(&report);
    assert_eq!(code, 0, "{stdout}{stderr}");
    for file in ["report.html", "report.md", "results.json"] {
        assert!(
            sandbox.dir.path().join(&sweep).join(file).is_file(),
            "{file}"
        );
    }
}

#[test]
fn every_kind_of_directory_of_8ebd162_is_read_and_resumed() {
    let sandbox = Sandbox::new();
    fixtures::copy_8ebd162_to(&sandbox.dir.path().join("runs"));
    let run = "run/20261222T121828Z-5";
    let before = results(&sandbox, run);
    // The run has too few operations, so its verdict is unknown.
    let (code, stdout, stderr) = sandbox.run(&["analyze", &format!("runs/{run}"), "-q"]);
    assert_eq!(code, 2, "{stdout}{stderr}");
    let after = results(&sandbox, run);
    for part in ["valid", "reason", "ops", "gates", "rto", "rpo", "faults"] {
        assert_preserved(&before[part], &after[part], part);
    }

    let suite = sandbox.write(
        "small.yaml",
        "{name: small, seed: 5, defaults: {system: \"null\", nemesis: [], time: 1s, quiet: 0s, rate: 40, min_ops: 10, \
         prefill: 0B}, tests: [{name: calm}]}",
    );
    let (code, stdout, stderr) = sandbox.run(&["suite", suite.to_str().unwrap(), "-q"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let history = sandbox.dir.path().join("runs/suites/small/history.jsonl");
    let suite_runs = |text: String| text.lines().filter(|line| line.contains("calm")).count();
    assert_eq!(suite_runs(fs::read_to_string(history).unwrap()), 3);

    let sides = ["a", "b"].map(|side| format!("runs/compare-20261222T121902Z-9/{side}"));
    let (code, stdout, stderr) = sandbox.run(&["compare", &sides[0], &sides[1]]);
    // These runs have too few operations too.
    assert_eq!(code, 2, "{stdout}{stderr}");

    let sweep = "runs/sweep/small/20261222T121838Z-6";
    let (code, stdout, stderr) = sandbox.run(&["sweep", sweep, "--report", "--rto", "5s"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(
        stdout.contains("Use checkpoint.every=500: it meets RTO 5.00 s"),
        "{stdout}"
    );

    // It gets no further trials, so the result comes from the stored runs.
    let tuning = "runs/tune/strata/20261222T121928Z-8";
    let (code, stdout, stderr) = sandbox.run(&["tune", tuning, "--for", "1s"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let conclusion = "checkpoint.every=2300: it meets RTO 2.00 s and RPO 0";
    assert!(stdout.contains(conclusion), "{stdout}");
}

fn third_sandbox() -> Sandbox {
    let sandbox = Sandbox::new();
    fixtures::copy_7a924fa_to(&sandbox.dir.path().join("runs"));
    sandbox
}

/// Runs a command that must exit with 0, and returns its standard output.
fn succeed(sandbox: &Sandbox, args: &[&str]) -> String {
    let (code, stdout, stderr) = sandbox.run(args);
    assert_eq!(code, 0, "{args:?}: {stdout}{stderr}");
    stdout
}

/// The fields whose definitions were corrected after 0.2.0, or that follow from one. The changelog lists the errors.
const CORRECTED: [&str; 14] = [
    "outages",
    "outage_ms",
    "up_ratio",
    "first_write",
    "first_write_ms",
    "steady",
    "steady_ms",
    "rejoin",
    "rejoin_ms",
    "rejoin_reason",
    "below_resolution",
    "timeline",
    "operations_loop",
    "disk_bytes_per_write",
];

/// Asserts that every value of `before` is unchanged in `after`, unless it was wrong. Objects may have gained fields.
pub fn assert_preserved(before: &Value, after: &Value, path: &str) {
    match (before, after) {
        (Value::Object(fields), Value::Object(_)) => {
            for (name, value) in fields {
                let is_latency = path.contains("latency.operations") && name.ends_with("_ms");
                if is_latency || CORRECTED.contains(&name.as_str()) {
                    assert!(after.get(name).is_some(), "{path}.{name} is gone");
                } else if name == "not_exercised" {
                    assert_gaps_preserved(value, after, path);
                } else if name == "rows" && !path.ends_with(".summary") {
                    assert_metrics_preserved(value, &after[name], path);
                } else if name != "sentence" || before.get("groups").is_none() {
                    let current = results::migrate::RENAMED_SPEC_FIELDS.current(name);
                    let after = after.get(name).unwrap_or(&after[current]);
                    assert_preserved(value, after, &format!("{path}.{name}"));
                }
            }
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            for (index, (old, new)) in old.iter().zip(new).enumerate() {
                assert_preserved(old, new, &format!("{path}[{index}]"));
            }
        }
        // An explanation may be reworded.
        (Value::String(_), Value::String(_))
            if path.ends_with("_reason") || path.ends_with(".reason") => {}
        // Without serde_json's `float_roundtrip`, parsing may change the last digit.
        (Value::Number(old), Value::Number(new)) if old.is_f64() => {
            let (old, new) = (old.as_f64().unwrap(), new.as_f64().unwrap());
            assert!(
                (new - old).abs() <= old.abs() * 1e-12,
                "{path}: {old} became {new}"
            );
        }
        _ => assert_eq!(after, before, "{path}"),
    }
}

/// Asserts that a run still has each sentence of its `not_exercised`, or the facts of that sentence in their field.
fn assert_gaps_preserved(sentences: &Value, run: &Value, path: &str) {
    let list = |field: &str| run[field].as_array().cloned().unwrap_or_default();
    for sentence in sentences.as_array().unwrap() {
        let text = sentence.as_str().unwrap();
        if let Some(kinds) = text.strip_prefix("Faults: none of these was planned: ") {
            let kinds = Vec::from_iter(kinds.trim_end_matches('.').split(", "));
            assert_eq!(list("unplanned_faults"), kinds, "{path}");
        } else if text.starts_with("The store's own defaults were replaced") {
            assert_eq!(
                list("deviations").len(),
                text.matches("(stock: ").count(),
                "{path}"
            );
        } else {
            assert!(list("not_exercised").contains(sentence), "{path}: {text}");
        }
    }
}

/// Returns the values of one metric in `samples.csv`.
fn samples(csv: &str, metric: &str) -> Vec<f64> {
    let rows = csv.lines().map(|row| Vec::from_iter(row.split(',')));
    rows.filter(|row| row[3] == metric)
        .map(|row| row[4].parse().unwrap())
        .collect()
}

/// Asserts that `samples.csv` has the time to service of each recovery in the runs or restarts that an earlier release has reported.
fn assert_recoveries_preserved<'a>(repeats: impl Iterator<Item = &'a Value>, csv: &str) {
    let recoveries = repeats.flat_map(|repeat| repeat["recoveries"].as_array().unwrap());
    let times_ms =
        Vec::from_iter(recoveries.filter_map(|recovery| recovery["service"]["ms"].as_f64()));
    let samples_s = samples(csv, "rto");
    assert_eq!(samples_s.len(), times_ms.len(), "{csv}");
    for (seconds, ms) in samples_s.iter().zip(times_ms) {
        assert!((1e3 * seconds - ms).abs() < 1e-3, "{ms} ms: {csv}");
    }
}

/// Asserts that a sweep of 0.2.0 or earlier is reported with its cells and its recovery times, and has no violation.
pub fn assert_sweep_preserved(before: &Value, after: &Value, csv: &str) {
    let names = |cells: &Value, key: &str| {
        Vec::from_iter(
            cells
                .as_array()
                .unwrap()
                .iter()
                .map(|cell| cell[key].clone()),
        )
    };
    assert_eq!(
        names(&after["experiment"]["cells"], "fault"),
        names(&before["sweep"]["cells"], "scenario")
    );
    assert_recoveries_preserved(before["sweep"]["repeats"].as_array().unwrap().iter(), csv);
    assert_eq!(after["conclusion"]["status"], "valid");
}

/// Asserts that a tuning of 0.2.0 or earlier keeps its RTO, its restart times and the setting that it has chosen.
pub fn assert_tuning_preserved(before: &Value, after: &Value, csv: &str) {
    let rto_ms = after["experiment"]["targets"]["rto_s"]
        .as_f64()
        .map(|seconds| 1e3 * seconds);
    assert_eq!(rto_ms, before["tuning"]["target"]["rto_ms"].as_f64());
    let trials = before["trials"].as_array().unwrap().iter();
    let restarts = trials.filter(|trial| trial["purpose"]["is"] == "recovery");
    assert_recoveries_preserved(restarts.map(|trial| &trial["repeat"]), csv);
    assert_eq!(
        after["summary"]["advice"]["chosen"],
        before["answer"]["controlled"]["chosen"]
    );
}

/// Like [`assert_preserved`] for the rows of a comparison, which may have gained metrics.
fn assert_metrics_preserved(before: &Value, after: &Value, path: &str) {
    for old in before.as_array().unwrap() {
        let mut rows = after.as_array().unwrap().iter();
        let new = rows
            .find(|new| new["metric"] == old["metric"])
            .unwrap_or_else(|| panic!("{path}: {old} is gone"));
        assert_preserved(old, new, path);
    }
}

#[test]
fn runs_of_7a924fa_keep_their_metrics_and_a_stop_at_a_full_disk_is_excused() {
    let sandbox = third_sandbox();
    for (run, old_verdict, log_patterns_excused) in [
        (of_7a924fa::RUN, "valid", 0),
        (of_7a924fa::DISK_FULL, "invalid", 1),
    ] {
        let (before, directory) = (results(&sandbox, run), format!("runs/{run}"));
        assert_eq!(before["valid"], old_verdict);
        assert_eq!(before["checks"]["log-patterns"]["valid"], old_verdict);

        // The described store needs Python to run, but not to be analysed.
        let output = sandbox
            .command(&["analyze", &directory, "-q"])
            .env("PATH", "")
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        let after = results(&sandbox, run);
        assert_eq!(after["valid"], "valid");
        for part in [
            "seed",
            "ops",
            "latency",
            "availability",
            "rto",
            "rpo",
            "faults",
            "onset",
            "checkpoints",
            "gates",
            "marks",
            "method",
        ] {
            assert_preserved(&before[part], &after[part], &format!("{run}: {part}"));
        }
        for name in before["checks"].as_object().unwrap().keys() {
            assert_eq!(after["checks"][name]["valid"], "valid", "{run}: {name}");
        }
        assert_eq!(before["checks"]["replicas"]["valid"], "valid");
        assert_preserved(
            &before["checks"]["replicas"],
            &after["checks"]["replicas"],
            "replicas",
        );
        let excused = after["checks"]["log-patterns"]["excused"].as_u64();
        assert_eq!(excused.unwrap_or(0), log_patterns_excused, "{run}");

        let page = succeed(&sandbox, &["report", &directory]);
        let page = fs::read_to_string(sandbox.dir.path().join(page.trim())).unwrap();
        assert!(page.contains("VALID") && !page.contains("INVALID"), "{run}");
    }
}

#[test]
fn a_sweep_and_a_tuning_of_7a924fa_keep_their_recoveries_and_their_answer() {
    let project = Project(third_sandbox());
    let [sweep, tuning] =
        [of_7a924fa::SWEEP, of_7a924fa::TUNING].map(|name| format!("runs/{name}"));
    project.report_earlier_sweep(&sweep);
    project.resume_earlier_tuning(&tuning);
}

#[test]
fn a_suite_and_a_comparison_of_7a924fa_are_resumed() {
    let sandbox = third_sandbox();
    let read = |directory: &str, file: &str| {
        fs::read_to_string(sandbox.dir.path().join("runs").join(directory).join(file)).unwrap()
    };
    let journals = [
        (of_7a924fa::KILLED_SUITE, "suite.jsonl"),
        (of_7a924fa::KILLED_COMPARISON, "rounds.jsonl"),
    ];
    let before = journals.map(|(directory, file)| read(directory, file));

    sandbox.write(
        "small.yaml",
        "{name: small, seed: 5, defaults: {system: \"null\", nemesis: [], time: 1s, quiet: 0s, rate: 40, min_ops: 10, \
         prefill: 0B}, tests: [{name: calm}, {name: other}]}",
    );
    succeed(&sandbox, &["suite", "small.yaml", "--resume", "-q"]);
    assert_eq!(
        results(&sandbox, of_7a924fa::KILLED_SUITE)["outcome"],
        results(&sandbox, of_7a924fa::FINISHED_SUITE)["outcome"]
    );
    assert_eq!(read("suites/small", "history.jsonl").lines().count(), 4);

    let stdout = succeed(
        &sandbox,
        &[
            "compare",
            &format!("runs/{}", of_7a924fa::KILLED_COMPARISON),
        ],
    );
    assert!(stdout.contains("2 and 2 runs"), "{stdout}");

    for ((directory, file), before) in journals.into_iter().zip(before) {
        let after = read(directory, file);
        assert!(after.starts_with(&before), "{file}: {after}");
        assert_eq!(
            (before.lines().count(), after.lines().count()),
            (1, 2),
            "{file}"
        );
    }
}

/// A child process that is killed when dropped.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn directories_of_7a924fa_are_served_with_their_stored_verdicts() {
    let sandbox = third_sandbox();
    let mut serve = sandbox.command(&["serve", "--listen", "127.0.0.1:0", "--json"]);
    let mut server = KillOnDrop(serve.stdout(Stdio::piped()).spawn().unwrap());
    let line = BufReader::new(server.0.stdout.as_mut().unwrap())
        .lines()
        .next();
    let started: Value = serde_json::from_str(&line.unwrap().unwrap()).unwrap();
    let address = started["url"]
        .as_str()
        .unwrap()
        .trim_start_matches("http://")
        .trim_end_matches('/');

    let (run, suite) = (of_7a924fa::RUN, of_7a924fa::FINISHED_SUITE);
    for (path, expected) in [
        (format!("/run/{run}"), "7 checks passed through 1 fault"),
        (format!("/run/{}", of_7a924fa::DISK_FULL), "INVALID"),
        (format!("/collection/{}", of_7a924fa::SWEEP), "1 run"),
        (format!("/collection/{}", of_7a924fa::TUNING), "1 run"),
        (
            format!("/collection/{suite}"),
            "other/20261225T213911Z-658088820",
        ),
        (
            format!("/collection/{}", of_7a924fa::KILLED_SUITE),
            "other, seed 658088820",
        ),
        (
            format!(
                "/run/{}/a/20261225T213916Z-9",
                of_7a924fa::KILLED_COMPARISON
            ),
            "VALID",
        ),
        (format!("/compare?base={run}&new={run}"), "throughput.ok"),
    ] {
        let mut stream = TcpStream::connect(address).unwrap();
        stream
            .set_read_timeout(Some(Duration::from_secs(60)))
            .unwrap();
        let request =
            format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        assert!(
            response.starts_with("HTTP/1.1 200") && response.contains(expected),
            "{path} lacks {expected}: {response}"
        );
    }
}

#[test]
fn an_exploration_of_d0c0bd62_keeps_its_coverage_and_its_finding_still_has_a_plan() {
    let sandbox = Sandbox::new();
    fixtures::copy_d0c0bd62_to(&sandbox.dir.path().join("runs"));
    let before = results(&sandbox, of_d0c0bd62::EXPLORATION);
    let directory = format!("runs/{}", of_d0c0bd62::EXPLORATION);
    succeed(&sandbox, &["report", &directory]);
    assert_preserved(
        &before,
        &results(&sandbox, of_d0c0bd62::EXPLORATION),
        "results",
    );

    // The finding has a crash point, so its plan needs simulated disks.
    if !can_inject("power-loss") {
        return;
    }
    let spec = before["findings"][0]["spec"].as_str().unwrap();
    let plan = succeed(
        &sandbox,
        &["test", &format!("{directory}/{spec}"), "--plan"],
    );
    assert!(plan.contains("after unlink checkpoint/*.ckp"), "{plan}");
}

#[test]
fn the_backup_records_of_d0c0bd62_give_the_same_verdict_and_losses() {
    let sandbox = Sandbox::new();
    fixtures::copy_d0c0bd62_to(&sandbox.dir.path().join("runs"));
    let before = results(&sandbox, of_d0c0bd62::BACKUPS);
    succeed(
        &sandbox,
        &["analyze", &format!("runs/{}", of_d0c0bd62::BACKUPS), "-q"],
    );
    let after = results(&sandbox, of_d0c0bd62::BACKUPS);
    assert_eq!(
        before["checks"]["backups"]["backups"]["losses"][0]["fault"],
        1
    );
    assert_preserved(
        &before["checks"]["backups"],
        &after["checks"]["backups"],
        "backups",
    );
    assert_eq!(after["rpo"], before["rpo"]);
}
