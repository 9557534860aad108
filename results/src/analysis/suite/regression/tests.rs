use super::super::summary::Outcome;
use super::super::summary::tests::{plan, run};
use super::*;
use crate::analysis::statistics::random::Random;

const SUITE_RUNS: usize = 10_000;

/// Returns metrics of real runs, on the scale of a [`Series`]. `recorded.txt` describes how they were obtained.
fn recorded() -> Vec<(&'static Metric, Vec<f64>)> {
    let lines = include_str!("recorded.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    let parse_line = |line: &str| {
        let mut tokens = line.split(' ');
        let metric = Metric::by_name(tokens.next().unwrap()).unwrap();
        let values =
            tokens.map(|word| sign(metric) * word.parse::<f64>().unwrap().max(EPSILON).ln());
        (metric, values.collect())
    };
    lines.map(parse_line).collect()
}

/// Simulates a suite run by sampling `repeats` recorded runs. It adds 1 % of noise, because ties would suppress all
/// alarms.
fn suite_run(runs: &[f64], repeats: usize, random: &mut Random) -> f64 {
    let drawn = (0..repeats).map(|_| runs[random.below(runs.len())]);
    median_or_zero(&drawn.collect::<Vec<_>>()) + 0.01 * random.normal()
}

#[test]
fn at_most_one_suite_run_in_a_thousand_is_a_false_alarm() {
    let recorded = recorded();
    // Simulate long and short histories. In the last case, one suite run in twenty gets a machine of half the speed.
    for (repeats, history_length, slow) in [(1, SUITE_RUNS, 0.0), (3, 40, 0.0), (3, 500, 0.05)] {
        let mut random = Random::new(1);
        let mut false_alarms = 0;
        for _ in 0..SUITE_RUNS / history_length {
            let mut all = vec![Series::new(recorded.len()); recorded.len()];
            for _ in 0..history_length {
                let machine = if random.unit() < slow { 2f64.ln() } else { 0.0 };
                for (series, (_, runs)) in all.iter_mut().zip(&recorded) {
                    series.push(machine + suite_run(runs, repeats, &mut random));
                }
                false_alarms +=
                    usize::from(all.iter().any(|series| !series.regressed_values.is_empty()));
            }
        }
        println!(
            "{repeats} repeats, histories of {history_length} suite runs: {false_alarms} of {SUITE_RUNS} failed"
        );
        assert!(false_alarms * 1_000 <= SUITE_RUNS, "{false_alarms}");
    }
}

#[test]
fn a_20_percent_regression_is_found_within_three_suite_runs_at_4_percent_noise() {
    const TRIES: usize = 300;
    let recorded = recorded();
    let mut random = Random::new(2);
    // Most runs had no outage, and a 20 % increase of zero is still zero.
    for (metric, runs) in recorded
        .iter()
        .filter(|(metric, _)| metric.name != "outage.longest")
    {
        let mut suite_runs =
            |repeats| Vec::from_iter((0..500).map(|_| suite_run(runs, repeats, &mut random)));
        let mut candidates = [1, 3, 5, 9, 15, 25, 45, 75, 125, 225, 401]
            .into_iter()
            .map(|repeats| (repeats, suite_runs(repeats)));
        let low_noise =
            candidates.find(|(_, suite_runs)| variance(suite_runs).unwrap().sqrt() <= 0.04);
        let (repeats, suite_runs) = low_noise.unwrap_or_else(|| panic!("{metric:?} stays noisy"));
        let planted = (sign(metric) * TARGET_CHANGE).ln_1p().abs();
        let found = (0..TRIES).filter(|_| {
            let mut series = Series::new(recorded.len());
            for shift in [0.0; 50].into_iter().chain([planted; 3]) {
                series.push(shift + suite_runs[random.below(suite_runs.len())]);
            }
            !series.regressed_values.is_empty()
        });
        let found = found.count();
        println!("{metric:?}, {repeats} repeats: found in {found} of {TRIES}");
        assert!(found * 10 >= TRIES * 9, "{metric:?}: {found}");
    }
}

#[test]
fn a_threshold_has_the_sensitivity_that_it_reports() {
    let mut random = Random::new(3);
    for (base, std_dev) in [(10, 0.03), (10, 0.2), (30, 0.1), (100, 0.01), (100, 0.2)] {
        let found = (0..200).filter(|_| {
            let mut series = Series::new(6);
            series
                .usual
                .extend((0..base).map(|_| std_dev * random.normal()));
            let sensitivity = series.finds().unwrap();
            (0..3).for_each(|_| series.push(sensitivity + std_dev * random.normal()));
            !series.regressed_values.is_empty()
        });
        let found = found.count();
        assert!(found >= 180, "{base} suite runs, {std_dev}: {found} of 200");
    }
}

/// Returns the summary of the last of daily suite runs in January. Each segment is a number of days, a throughput and a
/// load.
fn last_summary(expected: &str, segments: &[(usize, f64, &str)]) -> Summary {
    let suite_runs = segments
        .iter()
        .flat_map(|(suite_runs, level, load)| vec![(*level, *load); *suite_runs]);
    let runs = suite_runs
        .zip(1..)
        .map(|((level, load), day): (_, u32)| Run {
            night: format!("202601{day:02}T020000Z"),
            metrics: [("throughput.ok".to_owned(), level + f64::from(day % 3))].into(),
            load: load.into(),
            ..run(1, "a", 1, RunOutcome::Valid)
        });
    let history: Vec<Run> = runs.collect();
    let last = history.last().unwrap();
    let mut plan = plan(&[("a", &[1])]);
    plan.night = last.night.clone();
    plan.tests[0]
        .expect
        .insert("throughput.ok".into(), expected.into());
    let mut summary = Summary::new(&plan, vec![last.clone()], false, Vec::new());
    summary.check_regressions(&history);
    summary
}

#[test]
fn a_regression_fails_until_it_is_fixed_or_accepted() {
    let fails = |segments: &[_]| last_summary("no regression", segments).outcome == Outcome::Missed;
    let usual = (7, 500.0, "x");
    assert_eq!(
        last_summary("no regression", &[usual, (3, 400.0, "x")]).failures()[0].to_string(),
        "[store] throughput.ok regressed from 501.0/s (7 suite runs) to 401.0/s (3 suite runs, since 20260108T020000Z)"
    );
    assert!(
        !fails(&[usual, usual, (2, 100.0, "x")]),
        "two slow suite runs"
    );
    assert!(
        fails(&[usual, (20, 400.0, "x")]),
        "a regression does not become the baseline"
    );
    assert!(!fails(&[usual, (5, 400.0, "x"), (1, 500.0, "x")]), "fixed");
    assert!(
        fails(&[usual, (5, 400.0, "x"), usual, (3, 400.0, "x")]),
        "again"
    );
    assert!(
        fails(&[usual, (9, 900.0, "x"), (3, 700.0, "x")]),
        "a gain is lost"
    );
    assert!(!fails(&[usual, (3, 400.0, "y")]), "another load");
    assert!(
        fails(&[(7, 500.0, ""), (3, 400.0, "x")]),
        "suite runs of an earlier version"
    );
    let early =
        &last_summary("no regression", &[usual, usual, (2, 100.0, "x")]).watched[0].sentence;
    assert!(early.ends_with("only for 2 suite runs so far"), "{early}");
    let accepted = last_summary("no regression since 2026-01-08", &[usual, (4, 400.0, "x")]);
    assert_eq!(
        accepted.watched[0].sentence,
        "not evaluated yet: 4 of 10 suite runs"
    );
}
