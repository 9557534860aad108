use super::super::summary::Outcome;
use super::super::summary::tests::{plan, run};
use super::*;
use crate::analysis::statistics::random::Random;

const NIGHTS: usize = 10_000;

/// Measures of real runs; the file says how they were made. By metric, on the scale of a series.
fn recorded() -> Vec<(&'static Metric, Vec<f64>)> {
    let lines = include_str!("recorded.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    let of = |line: &str| {
        let mut words = line.split(' ');
        let metric = Metric::by_name(words.next().unwrap()).unwrap();
        let values =
            words.map(|word| sign(metric) * word.parse::<f64>().unwrap().max(NOTHING).ln());
        (metric, values.collect())
    };
    lines.map(of).collect()
}

/// A night of so many recorded runs. They get 1 % of noise: equal values would keep every threshold quiet.
fn night(runs: &[f64], repeats: usize, random: &mut Random) -> f64 {
    let drawn = (0..repeats).map(|_| runs[random.below(runs.len())]);
    middle(&drawn.collect::<Vec<_>>()) + 0.01 * random.normal()
}

#[test]
fn at_most_one_night_in_a_thousand_is_red_for_nothing() {
    let recorded = recorded();
    // Old and young suites; in the last, one night in twenty has a machine of half the speed.
    for (repeats, life, slow) in [(1, NIGHTS, 0.0), (3, 40, 0.0), (3, 500, 0.05)] {
        let mut random = Random::new(1);
        let mut red = 0;
        for _ in 0..NIGHTS / life {
            let mut all = vec![Series::new(recorded.len()); recorded.len()];
            for _ in 0..life {
                let machine = if random.unit() < slow { 2f64.ln() } else { 0.0 };
                for (series, (_, runs)) in all.iter_mut().zip(&recorded) {
                    series.push(machine + night(runs, repeats, &mut random));
                }
                red += usize::from(all.iter().any(|series| !series.worse.is_empty()));
            }
        }
        println!("{repeats} runs a night, suites of {life} nights: {red} of {NIGHTS} red");
        assert!(red * 1_000 <= NIGHTS, "{red}");
    }
}

#[test]
fn a_regression_of_a_fifth_is_found_within_three_nights_where_nights_scatter_by_4_percent() {
    const TRIES: usize = 300;
    let recorded = recorded();
    let mut random = Random::new(2);
    // Most runs had no outage, and a fifth of nothing is no regression.
    for (metric, runs) in recorded
        .iter()
        .filter(|(metric, _)| metric.name != "outage.longest")
    {
        let mut nights =
            |repeats| Vec::from_iter((0..500).map(|_| night(runs, repeats, &mut random)));
        let mut more = [1, 3, 5, 9, 15, 25, 45, 75, 125, 225, 401]
            .into_iter()
            .map(|repeats| (repeats, nights(repeats)));
        let steady = more.find(|(_, nights)| variance(nights).unwrap().sqrt() <= 0.04);
        let (repeats, nights) = steady.unwrap_or_else(|| panic!("{metric:?} stays noisy"));
        let planted = (sign(metric) * WANTED).ln_1p().abs();
        let found = (0..TRIES).filter(|_| {
            let mut series = Series::new(recorded.len());
            for worse in [0.0; 50].into_iter().chain([planted; 3]) {
                series.push(worse + nights[random.below(nights.len())]);
            }
            !series.worse.is_empty()
        });
        let found = found.count();
        println!("{metric:?}, {repeats} runs a night: found in {found} of {TRIES}");
        assert!(found * 10 >= TRIES * 9, "{metric:?}: {found}");
    }
}

#[test]
fn a_threshold_finds_what_it_says_that_it_finds() {
    let mut random = Random::new(3);
    for (base, scatter) in [(10, 0.03), (10, 0.2), (30, 0.1), (100, 0.01), (100, 0.2)] {
        let found = (0..200).filter(|_| {
            let mut series = Series::new(6);
            series
                .usual
                .extend((0..base).map(|_| scatter * random.normal()));
            let said = series.finds().unwrap();
            (0..3).for_each(|_| series.push(said + scatter * random.normal()));
            !series.worse.is_empty()
        });
        let found = found.count();
        assert!(found >= 180, "{base} nights, {scatter}: {found} of 200");
    }
}

/// The last of the nights of January, given as stretches: how many, their throughput, their load.
fn after(expected: &str, stretches: &[(usize, f64, &str)]) -> Summary {
    let nights = stretches
        .iter()
        .flat_map(|(nights, level, load)| vec![(*level, *load); *nights]);
    let runs = nights.zip(1..).map(|((level, load), day): (_, u32)| Run {
        night: format!("202601{day:02}T020000Z"),
        metrics: [("throughput.ok".to_owned(), level + f64::from(day % 3))].into(),
        load: load.into(),
        ..run(1, "a", 1, Ended::Valid)
    });
    let history: Vec<Run> = runs.collect();
    let last = history.last().unwrap();
    let mut plan = plan(&[("a", &[1])]);
    plan.night = last.night.clone();
    plan.tests[0]
        .expect
        .insert("throughput.ok".into(), expected.into());
    let mut summary = Summary::of(&plan, vec![last.clone()], false, Vec::new());
    summary.hold_against(&history);
    summary
}

#[test]
fn a_regression_is_red_until_it_is_mended_or_accepted() {
    let is_red = |stretches: &[_]| after("no regression", stretches).outcome == Outcome::Missed;
    let usual = (7, 500.0, "x");
    assert_eq!(
        after("no regression", &[usual, (3, 400.0, "x")]).reds()[0].to_string(),
        "[store] throughput.ok regressed from 501.0/s (7 nights) to 401.0/s (3 nights, since 20260108T020000Z)"
    );
    assert!(!is_red(&[usual, usual, (2, 100.0, "x")]), "two slow nights");
    assert!(
        is_red(&[usual, (20, 400.0, "x")]),
        "it does not become usual"
    );
    assert!(
        !is_red(&[usual, (5, 400.0, "x"), (1, 500.0, "x")]),
        "mended"
    );
    assert!(
        is_red(&[usual, (5, 400.0, "x"), usual, (3, 400.0, "x")]),
        "again"
    );
    assert!(
        is_red(&[usual, (9, 900.0, "x"), (3, 700.0, "x")]),
        "a gain is lost"
    );
    assert!(!is_red(&[usual, (3, 400.0, "y")]), "another load");
    assert!(
        is_red(&[(7, 500.0, ""), (3, 400.0, "x")]),
        "nights of an earlier version"
    );
    let early = &after("no regression", &[usual, usual, (2, 100.0, "x")]).watched[0].sentence;
    assert!(early.ends_with("only for 2 nights so far"), "{early}");
    let accepted = after("no regression since 2026-01-08", &[usual, (4, 400.0, "x")]);
    assert_eq!(
        accepted.watched[0].sentence,
        "not judged yet: 4 of 10 nights"
    );
}
