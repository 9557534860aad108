use super::{Links, document};
use crate::analysis::suite::summary::tests::{plan, run};
use crate::suite::trend::Trend;
use crate::suite::{Run, RunOutcome, Summary};

fn report(summary: &Summary, trends: Option<&[Trend]>) -> crate::report::Document {
    document(summary, trends, &[], Links::SuiteRun)
}

fn suite_run(runs: Vec<Run>) -> String {
    let summary = Summary::new(&plan(&[("a", &[1, 2])]), runs, false, Vec::new());
    report(&summary, Some(&[])).html()
}

#[test]
fn violations_come_before_everything_else() {
    let page = suite_run(vec![
        run(1, "a", 1, RunOutcome::Unknown),
        run(2, "a", 2, RunOutcome::Invalid),
    ]);
    let at = |text: &str| page.find(text).unwrap_or_else(|| panic!("{text}"));
    assert!(at("INVALID") < at("id=\"violations\""));
    assert!(at("id=\"violations\"") < at("id=\"unknown\""));
    assert!(at("id=\"unknown\"") < at("id=\"tests\""));
    assert!(page.contains("href=\"a/20260102T000000Z-2/report.html\""));
}

#[test]
fn default_metrics_are_shown_without_a_threshold() {
    let mut measured = run(1, "a", 1, RunOutcome::Valid);
    let measures = [("availability.up", 0.875), ("rpo.lost", 123.0)];
    let measures = measures.map(|(name, value)| (name.to_owned(), value));
    measured.metrics.extend(measures);
    let page = suite_run(vec![measured]);
    let column = |name: &str| page.contains(&format!(">{name}</th>"));
    assert!(column("throughput.ok") && column("availability.up") && column("rpo.lost"));
    assert!(page.contains("<td class=\"n\">123</td>"));
    assert!(!column("rto.first_write_p50") && !column("latency.p50"));
}

#[test]
fn probe_latency_is_explained_only_if_it_has_a_column() {
    for (metric, is_explained) in [("latency.write_p99", true), ("latency.max", false)] {
        let mut plan = plan(&[("a", &[1])]);
        plan.tests[0].expect.insert(metric.into(), "< 5s".into());
        let runs = vec![run(1, "a", 1, RunOutcome::Valid)];
        let summary = Summary::new(&plan, runs, false, Vec::new());
        let text = report(&summary, None).terminal(false);
        assert!(text.contains(metric), "{text}");
        assert_eq!(
            text.contains("is measured by probes"),
            is_explained,
            "{text}"
        );
    }
}

#[test]
fn recorded_text_is_escaped_and_links_stay_in_the_directory() {
    let page = suite_run(vec![Run {
        reason: "<script>alert(1)</script>".into(),
        run: "../../etc".into(),
        ..run(2, "a", 2, RunOutcome::Invalid)
    }]);
    assert!(!page.contains("<script"));
    assert!(!page.contains("href=\"../"));
    assert!(page.contains("default-src 'none'"));
}

#[test]
fn violations_come_first_with_the_command_that_repeats_them() {
    let runs = vec![
        run(1, "a", 1, RunOutcome::Valid),
        Run {
            reason: "a | b [c](d) <e>".into(),
            ..run(2, "a", 2, RunOutcome::Invalid)
        },
    ];
    let summary = Summary::new(&plan(&[("a", &[1, 2])]), runs, false, Vec::new());
    let text = report(&summary, None).markdown();
    let (before, _) = text.split_once("### Tests").unwrap();
    assert!(before.starts_with("## ❌ nightly: invalid\n"), "{text}");
    assert!(before.contains("shakedown test a.yaml --seed 2"), "{text}");
    assert!(before.contains("a \\| b \\[c\\](d) &lt;e>"), "{text}");
}

#[test]
fn a_report_with_many_failures_stays_short() {
    let runs: Vec<Run> = (0..200)
        .map(|n| run(n, "a", n.into(), RunOutcome::Unknown))
        .collect();
    let summary = Summary::new(&plan(&[]), runs, false, Vec::new());
    let text = report(&summary, None).markdown();
    assert!(text.contains("- and 150 more"), "{text}");
}

#[test]
fn times_below_the_resolution_and_run_counts_are_formatted_consistently() {
    let mut below_resolution = run(1, "a", 1, RunOutcome::Invalid);
    below_resolution
        .metrics
        .insert("rto.first_write_p50".into(), 0.0);
    below_resolution.resolution.probes_ms = 20.0;
    let rerun = Run {
        because: crate::suite::RunReason::Rerun,
        ..below_resolution.clone()
    };
    let page = suite_run(vec![below_resolution, rerun]);
    assert!(page.contains(">&lt; 20 ms<") && !page.contains(">0 ms<"));
    assert!(page.contains("1 test, 1 run and 1 rerun"));
}

#[test]
fn a_test_is_failing_since_its_first_failure_after_it_last_passed() {
    let (failure, success) = (Some(RunOutcome::Invalid), Some(RunOutcome::Valid));
    let suite_runs = [
        (6, None),
        (5, failure),
        (4, None),
        (3, failure),
        (2, success),
        (1, failure),
    ]
    .map(|(day, ended)| {
        let runs = Vec::from_iter(ended.map(|ended| run(1, "a", 1, ended)));
        Summary {
            started: format!("2026-01-0{day}T02:00:00Z"),
            ..Summary::new(&plan(&[("a", &[1])]), runs, false, Vec::new())
        }
    });
    let newest = super::overview::newest_with_runs(&suite_runs).unwrap();
    assert!(newest.started.starts_with("2026-01-05"));
    let text =
        super::overview::document("s", &suite_runs, &[], super::Links::Nowhere).terminal(false);
    for expected_text in [
        "UNKNOWN: Latest suite run has not finished",
        "[store] invalid because",
        "Failing since 2026-01-03 02:00, 2 suite runs. It last passed 2026-01-02 02:00; it did not pass in 3 of 4 suite runs.",
    ] {
        assert!(text.contains(expected_text), "{text}");
    }
}

#[test]
fn a_test_with_only_unknown_results_is_not_called_failing() {
    let runs = vec![run(1, "a", 1, RunOutcome::Unknown)];
    let suite_runs = [Summary::new(&plan(&[("a", &[1])]), runs, false, Vec::new())];
    let text =
        super::overview::document("s", &suite_runs, &[], super::Links::Nowhere).terminal(false);
    assert!(
        text.contains("Inconclusive since") && !text.contains("Failing"),
        "{text}"
    );
}
