//! What an earlier version left opens whole; its verdicts and measures stay, but for those that were wrong.

use crate::kept::{self, CUT_SHORT, NIGHT, OTHER_RUN, RUN, SUITE, SWEEP};
use crate::workplace::Workplace;
use serde_json::Value;
use std::fs;

fn place() -> Workplace {
    let place = Workplace::new();
    kept::copy_to(&place.dir.path().join("runs"));
    place
}

fn results(place: &Workplace, run: &str) -> Value {
    let path = place.dir.path().join("runs").join(run).join("results.json");
    // These words were wrong of faults that no client noticed.
    let text = fs::read_to_string(path).unwrap().replace(
        "stopped the service",
        "took the leader or the majority away",
    );
    serde_json::from_str(&text).unwrap()
}

#[test]
fn a_run_is_judged_again_and_comes_to_the_same() {
    let place = place();
    let before = results(&place, RUN);
    let run = format!("runs/{RUN}");
    let (code, stdout, stderr) = place.run(&["analyze", &run, "-q"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let after = results(&place, RUN);
    for part in ["valid", "reason", "seed", "ops", "gates", "marks", "method"] {
        assert_eq!(after[part], before[part], "{part}");
    }
    for part in ["rpo", "checkpoints"] {
        assert_eq!(after[part], before[part], "{part}");
    }
    for (name, check) in before["checks"].as_object().unwrap() {
        assert_eq!(after["checks"][name]["valid"], check["valid"], "{name}");
    }
    for (now, then) in [("first_success", "first_success"), ("rejoin", "rejoin")] {
        assert_eq!(after["rto"][now], before["rto"][then], "{now}");
    }
    // Of three recoveries one was cut off before the load was steady, and had been left out.
    let (now, then) = (&after["rto"]["steady"], &before["rto"]["steady"]);
    assert_eq!((&then["n"], &then["p95_ms"]), (&2.into(), &600.0.into()));
    assert_eq!((&now["n"], &now["cut_off"]), (&3.into(), &1.into()));
    assert_eq!(
        (&now["p50_ms"], &now["p95_ms"]),
        (&600.0.into(), &Value::Null)
    );

    let (code, page, stderr) = place.run(&["report", &run]);
    assert_eq!(code, 0, "{stderr}");
    let page = fs::read_to_string(place.dir.path().join(page.trim())).unwrap();
    assert!(page.contains("VALID"));
}

#[test]
fn a_run_that_was_killed_without_marks_is_measured_up_to_there() {
    let place = place();
    let run = format!("runs/{CUT_SHORT}");
    let (code, stdout, stderr) = place.run(&["analyze", &run, "-q"]);
    assert_eq!(code, 2, "{stdout}{stderr}");
    let results = results(&place, CUT_SHORT);
    let probes = fs::read_to_string(place.dir.path().join(&run).join("probes.jsonl")).unwrap();
    let service = &results["availability"]["service"];
    assert_eq!(service["probes"], probes.lines().count());
    assert_eq!(service["ratio"], 1.0);
    let remark = results["run"]["remarks"][0].as_str().unwrap();
    assert!(remark.starts_with("The run was cut short"), "{remark}");
}

#[test]
fn runs_suites_nights_and_sweeps_are_compared() {
    let place = place();
    for (base, new, expected) in [
        (RUN, OTHER_RUN, "1 and 1 runs"),
        (SUITE, SUITE, "name a"),
        (NIGHT, SUITE, "name b"),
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
        let (code, stdout, stderr) = place.run(&["compare", &base, &new, "--html", "page.html"]);
        assert_eq!(code, 0, "{base} {new}: {stderr}");
        assert!(stdout.contains(expected), "{base} {new}: {stdout}");
        assert!(!stdout.contains("only in"), "{base} {new}: {stdout}");
        assert!(place.dir.path().join("page.html").exists());
    }
}

#[test]
fn a_suite_goes_on_after_its_earlier_nights() {
    let place = place();
    let suite = place.write(
        "kept.yaml",
        "{name: kept, seed: 4, defaults: {system: \"null\", nemesis: [], time: 1s, quiet: 0s, rate: 40, min_ops: 10, \
         prefill: 0B}, tests: [{name: b}]}",
    );
    let (code, stdout, stderr) = place.run(&["suite", suite.to_str().unwrap(), "-q"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let history = place
        .dir
        .path()
        .join("runs")
        .join(SUITE)
        .join("history.jsonl");
    let history = fs::read_to_string(history).unwrap();
    assert_eq!(history.lines().count(), 4);
    let night = place
        .dir
        .path()
        .join("runs")
        .join(NIGHT)
        .join("results.json");
    assert!(fs::read_to_string(night).unwrap().contains("\"valid\""));
}

#[test]
fn a_sweep_is_reported_anew() {
    let place = place();
    let sweep = format!("runs/{SWEEP}");
    let report = ["sweep", &sweep, "--report", "--rto", "2s"];
    let (code, stdout, stderr) = place.run(&report);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(
        stdout.contains("Cheapest setting that meets RTO 2.00 s"),
        "{stdout}"
    );
    for file in ["report.html", "report.md", "results.json"] {
        assert!(place.dir.path().join(&sweep).join(file).is_file(), "{file}");
    }
}

#[test]
fn every_kind_of_folder_of_8ebd162_opens_and_goes_on() {
    let place = Workplace::new();
    kept::copy_second_to(&place.dir.path().join("runs"));
    let run = "run/20261222T121828Z-5";
    let before = results(&place, run);
    // Too few operations were asked of it.
    let (code, stdout, stderr) = place.run(&["analyze", &format!("runs/{run}"), "-q"]);
    assert_eq!(code, 2, "{stdout}{stderr}");
    let after = results(&place, run);
    for part in ["valid", "reason", "ops", "gates", "rto", "rpo", "faults"] {
        assert_eq!(after[part], before[part], "{part}");
    }

    let suite = place.write(
        "small.yaml",
        "{name: small, seed: 5, defaults: {system: \"null\", nemesis: [], time: 1s, quiet: 0s, rate: 40, min_ops: 10, \
         prefill: 0B}, tests: [{name: calm}]}",
    );
    let (code, stdout, stderr) = place.run(&["suite", suite.to_str().unwrap(), "-q"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let history = place.dir.path().join("runs/suites/small/history.jsonl");
    let nights = |text: String| text.lines().filter(|line| line.contains("calm")).count();
    assert_eq!(nights(fs::read_to_string(history).unwrap()), 3);

    let sides = ["a", "b"].map(|side| format!("runs/compare-20261222T121902Z-9/{side}"));
    let (code, stdout, stderr) = place.run(&["compare", &sides[0], &sides[1]]);
    assert_eq!(code, 0, "{stderr}");
    assert!(stdout.contains("2 and 2 runs"), "{stdout}");

    let sweep = "runs/sweep/small/20261222T121838Z-6";
    let (code, stdout, stderr) = place.run(&["sweep", sweep, "--report", "--rto", "5s"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(
        stdout.contains("Cheapest setting that meets RTO 5.00 s"),
        "{stdout}"
    );

    // No run fits into this time: the answer is that of the runs that were made.
    let tuning = "runs/tune/strata/20261222T121928Z-8";
    let (code, stdout, stderr) = place.run(&["tune", tuning, "--for", "1s"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let answer = "checkpoint.every=2300 meets RTO 2.00 s and RPO 0.";
    assert!(stdout.contains(answer), "{stdout}");
}
