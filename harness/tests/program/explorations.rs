//! Explorations in the other commands: `report`, `serve`, `gc`, `merge`, `suite` and `evidence`.

use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::serve::site::Site;
use crate::systems::store;
use crate::tools::has;
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};

const POINT: &str = "before rename a.tmp -> a";
const ROUND: &str = "runs/round/20250101T000000Z-1";

fn write(path: &Path, text: impl ToString) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text.to_string()).unwrap();
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn read_json(path: &Path) -> Value {
    serde_json::from_str(&read(path)).unwrap()
}

/// Returns the last entry of a directory that is a directory itself.
fn newest(directory: &Path) -> PathBuf {
    let entries = fs::read_dir(directory).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    paths.filter(|path| path.is_dir()).max().unwrap()
}

/// Runs the program, checks its exit code, and returns what it printed.
#[track_caller]
fn run(sandbox: &Sandbox, args: &[&str], expected: i32) -> String {
    let (code, stdout, stderr) = sandbox.run(args);
    assert_eq!(code, expected, "{stdout}{stderr}");
    stdout + &stderr
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}

/// Writes an exploration with one round and one kill at [`POINT`]. `fields` override those of its header.
fn record(directory: &Path, has_finding: bool, fields: Value) {
    let mut header = json!({
        "name": "toy", "system": "checkpointer", "nodes": 1, "filesystem": "ordered", "time_s": 20, "finished": true,
        "phases": ["steady", "recovery"], "started": directory,
    });
    let fields = fields.as_object().unwrap().clone();
    header.as_object_mut().unwrap().extend(fields);
    write(&directory.join("explore.json"), header);
    write(&directory.join("explore.yaml"), "name: toy");

    let (valid, outcome) = if has_finding {
        ("invalid", "failed")
    } else {
        ("valid", "survived")
    };
    let site = json!({"phase": "steady", "role": "server", "point": POINT});
    let mut kill = site.clone();
    (kill["action"], kill["outcome"]) = ("kill".into(), outcome.into());
    let mut lines = vec![
        json!({"entry": "sites", "sites": [[site, ["kill", "eio"]]]}),
        json!({"entry": "round", "run": ROUND, "seconds": 20, "valid": valid, "injections": [kill]}),
    ];
    let round = directory.join(ROUND);
    if has_finding {
        lines.push(json!({
            "entry": "finding", "round": ROUND, "run": ROUND, "spec": format!("{ROUND}/finding.yaml"), "site": site,
            "symptom": "wrong-data", "reason": "3 appends are lost", "conditions": "kill",
        }));
        write(&round.join("finding.yaml"), "name: finding");
    }
    let lines = String::from_iter(lines.iter().map(|line| format!("{line}\n")));
    write(&directory.join("rounds.jsonl"), lines);
    let spec = "{spec: {workloads: []}, argv: [], run: {seed: 1, started: '2025-01-01T00:00:00Z'}}";
    write(&round.join("spec.yaml"), spec);
    write(&round.join("results.json"), json!({"valid": valid}));
}

fn kills_at_point(summary: &Value) -> &Value {
    let mut sites = summary["sites"].as_array().unwrap().iter();
    &sites.find(|site| site["point"] == POINT).unwrap()["actions"]["kill"]["tried"]
}

#[test]
fn report_writes_the_documents_of_a_killed_exploration() {
    let sandbox = Sandbox::new();
    let directory = sandbox.dir.path().join("x");
    record(&directory, true, json!({"finished": false}));
    assert_has(&run(&sandbox, &["report", "x"], 0), &["x/report.html"]);
    let repeat = format!("shakedown test x/{ROUND}/finding.yaml");
    let page = read(&directory.join("report.html"));
    assert_has(&page, &[&repeat, "shakedown explore x"]);
    let junit = read(&directory.join("junit.xml"));
    assert_has(&junit, &[&repeat, "failures=\"1\" errors=\"1\""]);
}

#[test]
fn serve_shows_an_exploration_that_has_written_no_report() {
    let site = Site::new();
    let id = "explore/toy/1";
    record(&site.runs().join(id), false, json!({"finished": false}));
    let list = site.get("/collections").body;
    assert_has(&list, &["<td>exploration</td>", "UNKNOWN", id]);
    let report = format!("/files/{id}/report.html");
    assert_has(&site.get(&format!("/collection/{id}")).body, &[&report]);
    let report = site.get(&report);
    assert_has(&report.body, &["rename a.tmp -&gt; a", "has not finished"]);
    assert_has(&report.head, &["sandbox"]);
    let as_run = site.get(&format!("/run/{id}"));
    assert_has(&as_run.head, &[&format!("location: /collection/{id}")]);
}

#[test]
fn gc_keeps_rounds_like_the_runs_of_sweeps_and_findings_like_failures() {
    let sandbox = Sandbox::new();
    let runs = sandbox.dir.path().join("runs");
    let directories = ["explore/a/1", "explore/b/1", "suites/s/1/t/1"].map(|name| runs.join(name));
    for (directory, has_finding) in directories.iter().zip([false, true, false]) {
        record(directory, has_finding, json!({}));
    }
    write(&runs.join("suites/s/1/suite.json"), "{}");
    let surviving_rounds = |also: &[&str]| {
        let args = [&["gc", "--keep-days", "1", "--delete"], also].concat();
        run(&sandbox, &args, 0);
        directories.each_ref().map(|path| path.join(ROUND).exists())
    };
    assert_eq!(surviving_rounds(&[]), [true, true, true]);
    assert_eq!(surviving_rounds(&["--also", "sweeps"]), [false, true, true]);
    assert_eq!(
        surviving_rounds(&["--also", "suites"]),
        [false, true, false]
    );
    assert!(directories[0].join("rounds.jsonl").exists());
}

#[test]
fn merge_adds_up_the_parts_and_counts_their_common_past_once() {
    let sandbox = Sandbox::new();
    let kills = json!({"kill": {"tried": 5, "survived": 5, "failed": 0}});
    let earlier = json!([{"phase": "steady", "role": "server", "point": POINT, "actions": kills}]);
    for (name, part, has_finding) in [("a", "1/2", false), ("b", "2/2", true), ("c", "2/2", true)] {
        let header = json!({"part": part, "earlier": earlier});
        record(
            &sandbox.dir.path().join(name).join("x"),
            has_finding,
            header,
        );
    }
    record(&sandbox.dir.path().join("d"), false, json!({"nodes": 3}));
    assert_has(
        &run(&sandbox, &["merge", "b", "c"], 254),
        &["the same part"],
    );
    assert_has(&run(&sandbox, &["merge", "a", "d"], 254), &["differ"]);
    assert_has(&run(&sandbox, &["evidence", "d"], 254), &["no finding"]);

    run(&sandbox, &["merge", "a", "b"], 1);
    let merged = newest(&sandbox.dir.path().join("runs/explore/toy"));
    let summary = read_json(&merged.join("results.json"));
    assert_eq!(summary["injections"], 2);
    assert_eq!(kills_at_point(&summary), 7);
    // Both parts have a round of the same name.
    let file = |field: &str| merged.join(summary["findings"][0][field].as_str().unwrap());
    assert_has(&read(&file("run").join("results.json")), &["invalid"]);
    assert_eq!(read(&file("spec")), "name: finding");
}

/// Writes `suite.yaml` with one exploration of the toy store. Returns `None` where that cannot run.
fn with_suite(mistake: &str) -> Option<Sandbox> {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return None;
    }
    let sandbox = Sandbox::new();
    let test = json!({
        "name": "toy", "explore": "30s", "system": store("checkpointer.yaml"), "settings": {"mistake": mistake},
    });
    let suite =
        json!({"name": "s", "seeds": [1], "expect": {"rto.steady_p95": "< 1ms"}, "tests": [test]});
    sandbox.write("suite.yaml", &suite.to_string());
    Some(sandbox)
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_suite_run_continues_the_coverage_of_the_previous_one() {
    let Some(sandbox) = with_suite("none") else {
        return;
    };
    let (_permit, suite_runs) = (cluster_permit(), sandbox.dir.path().join("runs/suites/s"));
    let before = suite_runs.join("20250101T000000Z");
    write(&before.join("suite.json"), "{}");
    let header = json!({"settings": {"mistake": "none"}});
    record(&before.join("toy/1"), false, header);

    let output = run(&sandbox, &["suite", "suite.yaml"], 0);
    assert_has(&output, &["Exploration toy: no violation in"]);
    let suite_run = newest(&suite_runs);
    let summary = read_json(&newest(&suite_run.join("toy")).join("results.json"));
    assert_eq!(kills_at_point(&summary), 1);
    assert_has(&read(&suite_run.join("report.html")), &["href=\"toy/"]);
}

#[test]
fn a_finding_is_packed_as_evidence_and_fails_its_suite_run() {
    let Some(sandbox) = with_suite("index-apart") else {
        return;
    };
    let (_permit, root) = (cluster_permit(), sandbox.dir.path());
    let system = store("checkpointer.yaml");
    // A second job could meet the bug at the same time, at another point.
    let flags = "--set mistake=index-apart --seed 1 --for 3m --fail-fast --no-shrink --jobs 1";
    let mut args = vec!["explore", "--system", &system];
    args.extend(flags.split(' '));
    run(&sandbox, &args, 1);
    let directory = newest(&root.join("runs/explore/explore"));

    run(&sandbox, &["evidence", directory.to_str().unwrap()], 0);
    let archive = fs::File::open(root.join("evidence-explore-1.tar.gz")).unwrap();
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(archive));
    archive.unpack(root).unwrap();
    let finding = root.join("evidence-explore-1/finding-1");
    assert!(finding.join("run/finding.yaml").exists() && finding.join("run/spec.yaml").exists());
    assert_has(
        &read(&finding.join("README.md")),
        &[
            "cause: unknown",
            "Steps",
            "test run/finding.yaml --system run/system/",
        ],
    );

    // Make it the exploration of a suite run that was killed just before its end.
    let suite_run = root.join("runs/suites/s/20250101T000000Z");
    let (_, plan, _) = sandbox.run(&["suite", "suite.yaml", "--plan", "--json"]);
    write(&suite_run.join("suite.json"), plan);
    let mut header = read_json(&directory.join("explore.json"));
    header["finished"] = false.into();
    write(&directory.join("explore.json"), header);
    fs::create_dir(suite_run.join("toy")).unwrap();
    fs::rename(&directory, suite_run.join("toy/1")).unwrap();

    run(&sandbox, &["suite", "suite.yaml", "--resume"], 1);
    assert_has(
        &read(&suite_run.join("junit.xml")),
        &[
            "failures=\"2\" errors=\"0\"",
            "/toy/1/runs/round/",
            "finding.yaml",
        ],
    );
    assert_eq!(read(&suite_run.join("suite.jsonl")).lines().count(), 1);
    let (_, plan, _) = sandbox.run(&["suite", "suite.yaml", "--plan", "--json"]);
    assert!(!plan.contains("\"corpus\""), "{plan}");
}

#[test]
fn a_known_bug_is_rediscovered_without_a_schedule_and_counts_on_the_board() {
    let Some(sandbox) = with_suite("none") else {
        return;
    };
    let _permit = cluster_permit();
    let test = json!({
        "name": "toy", "bug": "the index is stored apart", "explore": "3m", "finds": "ledger",
        "system": store("checkpointer.yaml"), "settings": {"mistake": "index-apart"}, "workloads": ["ledger"],
    });
    let suite = json!({"name": "s", "seeds": [1], "tests": [test]});
    sandbox.write("suite.yaml", &suite.to_string());
    let output = run(&sandbox, &["suite", "suite.yaml"], 0);
    assert_has(&output, &["found the expected violation: ledger"]);
    let (_, board, _) = sandbox.run(&["suite", "suite.yaml", "--known-bugs", "--json"]);
    let found = &serde_json::from_str::<Value>(&board).unwrap()["rows"][0]["found"];
    assert_eq!([&found["runs"], &found["passed"]], [1, 1]);
}

#[test]
fn a_known_bug_is_recognized_by_its_injection_and_fails_a_control_that_has_it() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    // With other workloads or scenarios, the bug could first show in a way that the signature does not match.
    sandbox.write("before-sync.yaml", crate::known::BEFORE_SYNC);
    let test = json!({
        "name": "toy", "explore": "3m", "system": store("checkpointer.yaml"), "settings": {"mistake": "ack-before-sync"},
        "workloads": ["ledger"], "scenarios": ["before-sync.yaml"], "only": ["before-sync"],
        "finds": "ledger", "signature": ["lost write", " at server, steady, "], "control": {"clients": 9},
    });
    sandbox.write(
        "suite.yaml",
        &json!({"name": "s", "tests": [test]}).to_string(),
    );
    run(&sandbox, &["suite", "suite.yaml", "--jobs", "1"], 1);
    let runs = read(&newest(&sandbox.dir.path().join("runs/suites/s")).join("suite.jsonl"));
    let outcomes = runs
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap()["ended"].take());
    assert_eq!(Vec::from_iter(outcomes), ["valid", "invalid"], "{runs}");
}
