use super::super::expect::ThresholdResult;
use super::*;

pub fn run(number: u32, test: &str, seed: u64, ended: RunOutcome) -> Run {
    Run {
        night: "20260102T000000Z".into(),
        number,
        test: test.into(),
        seed,
        ended,
        reason: format!("{ended} because"),
        run: format!("{test}/20260102T000000Z-{seed}"),
        repeat: format!("shakedown test {test}.yaml --seed {seed}"),
        took_s: 12.5,
        metrics: BTreeMap::from([("throughput.ok".to_owned(), 500.0 + seed as f64)]),
        ..Run::default()
    }
}

pub fn plan(tests: &[(&str, &[u64])]) -> Plan {
    Plan {
        name: "nightly".into(),
        night: "20260102T000000Z".into(),
        tests: tests
            .iter()
            .map(|(name, seeds)| Test {
                name: (*name).to_owned(),
                seeds: seeds.to_vec(),
                ..Test::default()
            })
            .collect(),
        ..Plan::default()
    }
}

fn missed() -> ThresholdResult {
    ThresholdResult {
        metric: "rpo.lost".into(),
        expected: "0".into(),
        found: Some(1.0),
        at_least: false,
        passed: false,
    }
}

fn outcome(runs: Vec<Run>) -> Outcome {
    Summary::new(&plan(&[]), runs, false, Vec::new()).outcome
}

#[test]
fn the_worst_run_determines_the_outcome() {
    let run_with = |ended| run(1, "a", 1, ended);
    let missed = Run {
        gates: vec![missed()],
        ..run_with(RunOutcome::Valid)
    };
    assert_eq!(outcome(vec![run_with(RunOutcome::Valid)]), Outcome::Valid);
    for (found, at_least) in [(None, false), (Some(0.0), true)] {
        let gates = vec![ThresholdResult {
            found,
            at_least,
            ..self::missed()
        }];
        assert_eq!(
            outcome(vec![Run {
                gates,
                ..run_with(RunOutcome::Valid)
            }]),
            Outcome::Unknown
        );
    }
    assert_eq!(
        outcome(vec![
            run_with(RunOutcome::Valid),
            run_with(RunOutcome::Unknown)
        ]),
        Outcome::Unknown
    );
    assert_eq!(
        outcome(vec![run_with(RunOutcome::Unknown), missed.clone()]),
        Outcome::Missed
    );
    assert_eq!(
        outcome(vec![missed.clone(), run_with(RunOutcome::Invalid)]),
        Outcome::Invalid
    );
    assert_eq!(
        outcome(vec![
            run_with(RunOutcome::Invalid),
            run_with(RunOutcome::Broken)
        ]),
        Outcome::Invalid
    );
    assert_eq!(
        outcome(vec![run_with(RunOutcome::Broken)]),
        Outcome::Unknown
    );
    assert_eq!(outcome(Vec::new()), Outcome::Unknown);
}

#[test]
fn reruns_state_a_rate_and_never_make_a_violation_pass() {
    let mut runs = vec![run(1, "a", 7, RunOutcome::Invalid)];
    for (n, ended) in [
        RunOutcome::Valid,
        RunOutcome::Invalid,
        RunOutcome::Valid,
        RunOutcome::Broken,
    ]
    .into_iter()
    .enumerate()
    {
        runs.push(Run {
            because: RunReason::Rerun,
            ..run(2 + n as u32, "a", 7, ended)
        });
    }
    let summary = Summary::new(&plan(&[("a", &[7])]), runs, false, Vec::new());
    assert_eq!(summary.outcome, Outcome::Invalid);
    assert_eq!(summary.violations.len(), 1);
    let violation = &summary.violations[0];
    assert_eq!((violation.failed_again, violation.reruns), (1, 3));
    let text = violation.reproduction().unwrap();
    assert!(text.starts_with("failed again in 1 of 3 reruns"), "{text}");
    // The test's statistics exclude reruns.
    assert_eq!(summary.tests[0].runs, 1);
}

#[test]
fn a_missing_planned_run_makes_the_suite_run_unknown() {
    let runs = vec![run(1, "a", 1, RunOutcome::Valid)];
    let summary = Summary::new(&plan(&[("a", &[1, 2])]), runs, true, Vec::new());
    assert_eq!(summary.outcome, Outcome::Unknown);
    assert!(!summary.finished);
    assert_eq!(summary.missing[0].seed, 2);
    assert_eq!(summary.sentence, "of 1 run: 1 planned run has no result");
}

#[test]
fn a_test_without_any_result_is_counted_once() {
    let runs = vec![run(1, "a", 1, RunOutcome::Valid)];
    let plan = plan(&[("a", &[1]), ("b", &[1, 2])]);
    let summary = Summary::new(&plan, runs, true, Vec::new());
    assert_eq!(summary.sentence, "of 1 run: 1 test has no result");
}

#[test]
fn medians_are_over_the_runs_that_have_the_metric() {
    let runs = vec![
        run(1, "a", 1, RunOutcome::Valid),
        run(2, "a", 3, RunOutcome::Valid),
        Run {
            metrics: BTreeMap::new(),
            ..run(3, "a", 4, RunOutcome::Valid)
        },
    ];
    let summary = Summary::new(&plan(&[("a", &[1, 3, 4])]), runs, false, Vec::new());
    assert_eq!(summary.tests[0].medians["throughput.ok"], 502.0);
    assert_eq!(summary.tests[0].medians.len(), 1);
}

#[test]
fn a_median_on_a_censored_value_is_a_lower_bound() {
    let steady = |seed, ms| Run {
        metrics: BTreeMap::from([("rto.steady_p95".to_owned(), ms)]),
        ..run(1, "a", seed, RunOutcome::Valid)
    };
    let censored = |seed, ms| Run {
        metrics: BTreeMap::new(),
        at_least: BTreeMap::from([("rto.steady_p95".to_owned(), ms)]),
        ..run(1, "a", seed, RunOutcome::Valid)
    };
    let steady_median = |runs: Vec<Run>| {
        let summary = Summary::new(&plan(&[("a", &[1, 2, 3])]), runs, false, Vec::new());
        summary.tests[0].median("rto.steady_p95")
    };
    let one_censored = steady_median(vec![
        steady(1, 900.0),
        censored(2, 500.0),
        steady(3, 1_000.0),
    ]);
    assert_eq!(one_censored, Some(Reading::Exactly(1_000.0)));
    let two_censored = steady_median(vec![
        steady(1, 900.0),
        censored(2, 500.0),
        censored(3, 1_400.0),
    ]);
    assert_eq!(two_censored, Some(Reading::AtLeast(900.0)));
}

#[test]
fn a_broken_run_is_superseded_by_its_retry() {
    let runs = vec![
        run(1, "a", 1, RunOutcome::Broken),
        run(2, "a", 2, RunOutcome::Broken),
        run(3, "a", 1, RunOutcome::Valid),
    ];
    let summary = Summary::new(&plan(&[("a", &[1, 2])]), runs, false, Vec::new());
    assert_eq!(summary.count(RunOutcome::Broken), 1);
    assert_eq!(summary.original_runs().count(), 2);
    assert_eq!(summary.outcome, Outcome::Unknown);
    assert!(!summary.finished);
}
