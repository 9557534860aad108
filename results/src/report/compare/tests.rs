use super::document;
use crate::analysis::measure::{Distribution, Quantiles};
use crate::analysis::statistics::censored::Reading;
use crate::analysis::statistics::family::Design;
use crate::analysis::statistics::random::Random;
use crate::compare::*;
use crate::records::conclusion::{Item, Outcome, Status, Subject};
use crate::{Recorded, measure};
use checker::Validity;
use std::collections::BTreeMap;

fn report(comparison: &Comparison) -> crate::report::Document {
    document(comparison, &Context::default())
}

/// Simulates a run on a noisy machine, with a write path that is slower by this factor.
fn run(random: &mut Random, slower: f64) -> Entry {
    let mut results = measure(&Recorded::default());
    results.run.name = "test".into();
    results.marks.load_end = 10_000_000_000;
    let noise = |random: &mut Random, share: f64| (share * random.normal()).exp();
    let quantiles = |random: &mut Random, p50_ms: f64| Quantiles {
        n: (8_000.0 * noise(random, 0.01)) as u64,
        p50_ms: p50_ms * noise(random, 0.05),
        p90_ms: 2.0 * p50_ms,
        p99_ms: 4.0 * p50_ms * noise(random, 0.1),
        p99_9_ms: 8.0 * p50_ms * noise(random, 0.2),
        max_ms: 20.0 * p50_ms * noise(random, 0.5),
    };
    let all = quantiles(random, 1.0 * slower.sqrt());
    let writes = quantiles(random, 2.0 * slower);
    results.latency.operations.insert("all".into(), all);
    results.latency.probes.insert("write".into(), writes);
    for distribution in [
        &mut results.rto.all.first_success,
        &mut results.rto.all.first_write,
        &mut results.rto.all.steady,
        &mut results.rto.all.rejoin,
    ] {
        distribution.n = 4;
        distribution.p50_ms = Some(400.0 * noise(random, 0.3));
        distribution.p95_ms = Some(700.0 * noise(random, 0.3));
        distribution.max_ms = Some(800.0 * noise(random, 0.3));
    }
    results.ops.info = random.below(20) as u64;
    results.rpo.measured = true;
    Entry {
        path: "runs/test".into(),
        results,
        circumstances: BTreeMap::from([
            ("host: cores".to_owned(), "2".to_owned()),
            ("rate".to_owned(), "800".to_owned()),
        ]),
        subject: BTreeMap::from([("system".to_owned(), "strata".to_owned())]),
        recoveries: Vec::new(),
    }
}

fn side(random: &mut Random, runs: usize, slower: f64) -> Side {
    Side {
        label: "side".into(),
        runs: (0..runs).map(|_| run(random, slower)).collect(),
    }
}

fn metric_verdict(comparison: &Comparison, metric: &str) -> Verdict {
    let rows = &comparison.groups[0].rows;
    let row = rows.iter().find(|row| row.metric == metric);
    row.expect("the metric is compared").verdict
}

fn compared(base: &Side, new: &Side, intended: bool) -> Comparison {
    compare(base, new, intended, ALPHA)
}

#[test]
fn two_sets_of_one_build_are_within_noise_in_every_metric_in_19_of_20_tries() {
    let mut random = Random::new(21);
    let within_noise_count = (0..100).filter(|_| {
        let comparison = compared(
            &side(&mut random, 5, 1.0),
            &side(&mut random, 5, 1.0),
            false,
        );
        let tally = comparison.tally();
        tally.within_noise == comparison.groups[0].rows.len()
    });
    let within_noise_count = within_noise_count.count();
    // At a true rate of 95 %, about one seed in 100 gives fewer than 90.
    assert!(within_noise_count >= 90, "{within_noise_count} of 100");
}

#[test]
fn a_write_path_slower_by_a_fifth_has_regressed_in_9_of_10_tries() {
    let mut random = Random::new(22);
    let found = (0..20).filter(|_| {
        let comparison = compared(
            &side(&mut random, 6, 1.0),
            &side(&mut random, 6, 1.2),
            false,
        );
        metric_verdict(&comparison, "latency.write_p50") == Verdict::Regressed
    });
    let found = found.count();
    assert!(found >= 18, "{found} of 20");
}

#[test]
fn runs_of_the_same_seeds_are_compared_in_pairs() {
    let mut random = Random::new(29);
    let mut seeded = |runs: usize| {
        let mut side = side(&mut random, runs, 1.0);
        for (seed, run) in side.runs.iter_mut().enumerate() {
            run.results.seed = seed as u64;
        }
        side
    };
    let design = |comparison: Comparison| comparison.groups[0].design;
    let (base, mut new) = (seeded(7), seeded(7));
    new.runs.reverse();
    assert_eq!(design(compared(&base, &new, false)), Design::Paired);
    // Five pairs cannot reach significance, but five unpaired runs per side can.
    assert_eq!(
        design(compared(&seeded(5), &seeded(5), false)),
        Design::Free
    );
    new.runs[0].results.seed = 100;
    assert_eq!(design(compared(&base, &new, false)), Design::Free);
}

#[test]
fn probe_latency_is_explained_in_every_format() {
    let mut random = Random::new(34);
    // With one run per side the table is shown directly, and with five it is folded.
    for runs in [1, 5] {
        let base = side(&mut random, runs, 1.0);
        let comparison = compared(&base, &side(&mut random, runs, 1.0), false);
        for output in [
            report(&comparison).terminal(false),
            report(&comparison).markdown(),
            report(&comparison).html(),
        ] {
            assert!(output.contains("is measured by probes"), "{output}");
        }
    }
}

#[test]
fn faster_is_improved() {
    let mut random = Random::new(23);
    let comparison = compared(
        &side(&mut random, 6, 1.0),
        &side(&mut random, 6, 0.5),
        false,
    );
    assert_eq!(
        metric_verdict(&comparison, "latency.write_p50"),
        Verdict::Improved
    );
    assert_eq!(comparison.tally().regressed, 0);
}

#[test]
fn single_runs_are_too_few_and_the_reason_says_how_many_are_enough() {
    let mut random = Random::new(24);
    let comparison = compared(
        &side(&mut random, 1, 1.0),
        &side(&mut random, 1, 3.0),
        false,
    );
    let group = &comparison.groups[0];
    assert_eq!(
        group.not_comparable.as_deref(),
        Some("too few repeats: 1 and 1; at least 4 per side are needed")
    );
    let tally = comparison.tally();
    assert_eq!(tally.not_comparable, group.rows.len());
}

#[test]
fn another_host_or_load_is_only_comparable_if_intended() {
    let mut random = Random::new(25);
    let base = side(&mut random, 5, 1.0);
    let mut new = base.clone();
    for run in &mut new.runs {
        run.circumstances.insert("rate".into(), "400".into());
    }
    let refused = compared(&base, &new, false).groups[0]
        .not_comparable
        .clone();
    assert_eq!(refused.as_deref(), Some("different rate: 800 and 400"));
    let intended = compared(&base, &new, true);
    assert_eq!(intended.groups[0].not_comparable, None);
    assert_eq!(intended.groups[0].subject[0].name, "rate");
    for run in &mut new.runs {
        run.circumstances.insert("host: cores".into(), "64".into());
    }
    let refused = compared(&base, &new, false).groups[0]
        .not_comparable
        .clone();
    assert!(refused.is_some_and(|why| why.contains("different host: cores 2 and 64")));
    let intended = &compared(&base, &new, true).groups[0];
    assert_eq!(intended.not_comparable, None);
    assert!(
        intended
            .subject
            .iter()
            .any(|difference| difference.name.ends_with("cores"))
    );
}

/// Returns the same runs as if they had run on separate hosts over ssh.
fn over_ssh(runs: &Side, new_boot: &str) -> Side {
    let mut new = runs.clone();
    for run in &mut new.runs {
        let mut record = |name: &str, value: &str| {
            run.circumstances
                .insert(format!("host: {name}"), value.into());
        };
        record("environment", "ssh");
        record("n1", "a: 2 cores");
        record("boots", new_boot);
        let writes = run.results.latency.probes.get_mut("write").unwrap();
        writes.p50_ms *= 3.0;
    }
    new
}

fn on_netns(runs: usize) -> Side {
    let mut side = side(&mut Random::new(31), runs, 1.0);
    for (seed, run) in side.runs.iter_mut().enumerate() {
        for (name, value) in [
            (environments::ENVIRONMENT, "netns"),
            (circumstances::BOOTS, "boot-1"),
        ] {
            run.circumstances.insert(name.into(), value.into());
        }
        run.results.seed = seed as u64;
    }
    side
}

#[test]
fn if_only_the_environment_differs_the_rows_show_its_overhead() {
    let base = on_netns(6);
    let comparison = compared(&base, &over_ssh(&base, "boot-1"), false);
    let group = &comparison.groups[0];
    assert_eq!(group.not_comparable, None);
    assert_eq!(
        metric_verdict(&comparison, "latency.write_p50"),
        Verdict::Regressed
    );
    assert_eq!(
        metric_verdict(&comparison, "latency.p50"),
        Verdict::WithinNoise
    );
    let [environment] = &group.subject[..] else {
        panic!(
            "on one machine, only the environment differs: {:?}",
            group.subject
        );
    };
    let record = (&*environment.name, &*environment.base, &*environment.new);
    assert_eq!(record, ("environment", "netns", "ssh"));
    let text = report(&comparison).terminal(false);
    assert!(
        text.contains("compared: environment netns and ssh"),
        "{text}"
    );
    assert!(text.contains("ran on one machine"), "{text}");

    let other = compared(&base, &over_ssh(&base, "boot-1 boot-2"), false);
    let names = other.groups[0].subject.iter().map(|found| &*found.name);
    assert_eq!(Vec::from_iter(names), ["environment", "n1"]);
    assert_eq!(other.groups[0].subject[1].base, "the controller's machine");
    assert!(
        report(&other)
            .terminal(false)
            .contains("machines may differ")
    );
}

#[test]
fn one_run_per_environment_shows_differences_without_a_verdict() {
    let base = on_netns(1);
    let comparison = compared(&base, &over_ssh(&base, "boot-1"), false);
    let mut rows = comparison.groups[0].rows.iter();
    let row = rows.find(|row| row.metric == "latency.write_p50").unwrap();
    assert_eq!(row.verdict, Verdict::NotJudged);
    let Some(Change::Relative { value, .. }) = row.change else {
        panic!("{row:?}");
    };
    assert!((value - 2.0).abs() < 1e-9, "{value}");
    let text = report(&comparison).terminal(false);
    assert!(
        text.contains("inconclusive: too few repeats: 1 and 1"),
        "{text}"
    );
    assert!(!text.contains("not comparable"), "{text}");
    assert!(report(&comparison).html().contains("inconclusive"));
}

#[test]
fn another_environment_with_another_store_or_other_seeds_is_refused() {
    let base = on_netns(6);
    let mut new = over_ssh(&base, "boot-1");
    for run in &mut new.runs {
        run.subject.insert("program".into(), "another".into());
        run.results.seed += 100;
    }
    let group = &compared(&base, &new, false).groups[0];
    let refused = group.not_comparable.as_deref().unwrap();
    assert!(
        refused.starts_with("different host: environment netns and ssh"),
        "{refused}"
    );
    assert!(
        refused.ends_with("differ as well: program, seeds"),
        "{refused}"
    );
    let all = |verdict| group.rows.iter().all(|row| row.verdict == verdict);
    assert!(all(Verdict::NotComparable) && group.environments.is_none());
}

#[test]
fn cells_are_matched_by_their_settings() {
    let mut random = Random::new(26);
    let mut sweep = |settings: &[&str]| {
        let mut all = side(&mut random, 4 * settings.len(), 1.0);
        for (n, run) in all.runs.iter_mut().enumerate() {
            let value = settings[n % settings.len()].to_owned();
            run.subject.insert("checkpoint.every".into(), value);
        }
        all
    };
    let comparison = compared(&sweep(&["100", "1000"]), &sweep(&["1000", "5000"]), false);
    assert_eq!(comparison.groups.len(), 1);
    assert_eq!(comparison.groups[0].name, "checkpoint.every 1000");
    assert_eq!(
        comparison.left_out,
        [
            "checkpoint.every 100: only in the base",
            "checkpoint.every 5000: only in the new runs"
        ]
    );
}

#[test]
fn a_metric_that_one_side_lacks_is_not_comparable() {
    let mut random = Random::new(27);
    let base = side(&mut random, 5, 1.0);
    let mut new = side(&mut random, 5, 1.0);
    for run in &mut new.runs {
        run.results.rpo.measured = false;
    }
    let comparison = compared(&base, &new, false);
    let mut rows = comparison.groups[0].rows.iter();
    let row = rows.find(|row| row.metric == "rpo.lost").unwrap();
    assert_eq!(row.verdict, Verdict::NotComparable);
    assert_eq!(row.reason, "not measured in the new runs");
}

#[test]
fn all_formats_agree_and_escape_their_content() {
    let mut random = Random::new(28);
    let mut base = side(&mut random, 5, 1.0);
    base.label = "<b>|x".into();
    let comparison = compared(&base, &side(&mut random, 5, 2.0), false);
    for text in [
        report(&comparison).terminal(false),
        report(&comparison).markdown(),
    ] {
        assert!(
            text.contains("latency.write_p50") && text.contains("regressed"),
            "{text}"
        );
    }
    let page = report(&comparison).html();
    assert!(page.contains("regressed") && page.contains("&lt;b&gt;|x"));
    assert!(!page.contains("<b>|x") && !page.contains("http://") && !page.contains("https://"));
    assert_eq!(
        serde_json::json!(comparison)["sentence"],
        comparison.sentence
    );
}

#[test]
fn censored_recoveries_make_the_new_side_worse_not_better() {
    let mut random = Random::new(30);
    let base = side(&mut random, 6, 1.0);
    let mut new = side(&mut random, 6, 1.0);
    for run in &mut new.runs {
        // Only the fastest recovery completed. The others were censored after 2 s.
        let readings = [
            Reading::Exactly(90.0),
            Reading::AtLeast(2_000.0),
            Reading::AtLeast(2_000.0),
        ];
        run.results.rto.all.steady = Distribution::from_readings(readings);
    }
    let comparison = compared(&base, &new, false);
    assert_eq!(
        metric_verdict(&comparison, "rto.steady_p95"),
        Verdict::Regressed
    );
    let mut rows = comparison.groups[0].rows.iter();
    let row = rows.find(|row| row.metric == "rto.steady_p95").unwrap();
    assert_eq!(row.change, None, "the size of the change is unknown");
    let worse = row.new.as_ref().unwrap();
    assert!(worse.at_least && worse.median == 2_000.0 && worse.bounds.len() == 6);
    assert!(report(&comparison).terminal(false).contains("≥ 2.00 s"));
    assert!(report(&comparison).html().contains("≥ 2.00 s"));
    // With the sides swapped, the result is an improvement.
    let swapped = compared(&new, &base, false);
    assert_eq!(
        metric_verdict(&swapped, "rto.steady_p95"),
        Verdict::Improved
    );
}

/// Compares eight pairs in the same way as an interleaved comparison.
fn interleaved(random: &mut Random, recovery: f64) -> Comparison {
    let [base, new] = [("one", 1.0), ("other", recovery)].map(|(system, times)| {
        let mut side = side(random, 8, 1.0);
        for (seed, run) in side.runs.iter_mut().enumerate() {
            run.results.seed = seed as u64;
            run.subject.insert("system".into(), system.into());
            let recovered = &mut run.results.rto.all.first_write.p50_ms;
            *recovered = recovered.map(|ms| ms * times);
        }
        side
    });
    compare(&base, &new, true, 0.02)
}

#[test]
fn the_headline_names_the_faster_side_with_an_interval_and_without_jargon() {
    let comparison = interleaved(&mut Random::new(32), 0.1);
    assert!(
        comparison.sentence == "other recovers from a fault in 45.9 ms, against 381 ms for one.",
        "{}",
        comparison.sentence
    );
    let effect = &comparison.effects[0];
    assert_eq!(
        [&effect.of, &effect.from, &effect.to, &effect.on],
        ["system", "one", "other", "recovery_ms"]
    );
    assert!(
        effect.pairs == 8 && (effect.low..effect.high).contains(&-370.0) && effect.high < 0.0,
        "{effect:?}"
    );
    let markdown = report(&comparison).markdown();
    let (top, _) = markdown.split_once("<details>").unwrap();
    assert!(
        top.contains("**other is better** by") && !top.contains("p99") && !top.contains("rto"),
        "{top}"
    );
}

#[test]
fn sides_can_be_named_and_withheld_verdicts_claim_nothing() {
    let mut comparison = interleaved(&mut Random::new(32), 0.1);
    let context = crate::compare::Context {
        names: Some(["today", "tuned"].map(String::from)),
        stores: ["etcd 3.4.23"; 2].map(String::from),
        ..Default::default()
    };
    comparison.restate(&context);
    assert_eq!(
        comparison.sentence,
        "tuned (etcd 3.4.23) recovers from a fault in 45.9 ms, against 381 ms for today."
    );
    comparison.withhold_verdicts("too few");
    comparison.restate(&context);
    assert!(
        comparison.sentence.starts_with("Nothing can be concluded"),
        "{}",
        comparison.sentence
    );
    assert_eq!(
        (comparison.tally().improved, comparison.effects.len()),
        (0, 0)
    );
}

#[test]
fn a_change_has_the_direction_of_the_two_figures_beside_it() {
    let mut random = Random::new(34);
    for comparison in (0..5).map(|_| interleaved(&mut random, 1.0)) {
        let rows = comparison.groups[0].rows.iter();
        let changed = Vec::from_iter(
            rows.filter_map(|row| Some((row, row.change.filter(|change| change.matters())?))),
        );
        assert!(!changed.is_empty());
        for (row, change) in changed {
            let [base, new] = row.typical_values().map(|value| value.unwrap().known());
            assert_eq!(new > base, change.is_more(), "{}", row.metric);
        }
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_equal_interleaved_sides_rarely_differ_and_no_interval_excluding_zero_is_called_noise() {
    let mut random = Random::new(33);
    let (mut alarms, mut inconclusive) = (0, 0);
    for _ in 0..100 {
        let comparison = interleaved(&mut random, 1.0);
        alarms += u32::from(!comparison.sentence.starts_with("No difference"));
        let table_text = report(&comparison).terminal(false);
        let rows = comparison.groups[0].rows.iter();
        for row in rows.filter(|row| row.change.is_some_and(Change::excludes_zero)) {
            let line = table_text
                .lines()
                .find(|line| line.split_whitespace().next() == Some(&row.metric))
                .unwrap();
            assert!(!line.contains("within noise"), "{line}");
            inconclusive += 1;
        }
    }
    assert!(
        alarms <= 5 && inconclusive > 20,
        "{alarms} alarms, {inconclusive} intervals without zero"
    );
}

#[test]
fn a_side_without_its_stores_own_defaults_is_named_once() {
    let mut random = Random::new(3);
    let (base, mut new) = (side(&mut random, 3, 1.0), side(&mut random, 3, 1.0));
    for run in &mut new.runs {
        run.results.run.deviations.push(crate::Deviation {
            key: "tick.ms".into(),
            value: "500".into(),
            stock: "2000".into(),
        });
    }
    assert_eq!(
        Context::new(&base, &new).caveats,
        ["The new side does not have its store's own defaults: tick.ms=500 (stock: 2000)."]
    );
}

/// Returns two sides with the same valid runs of a test.
fn equal_sides(name: &str, runs: usize) -> [Side; 2] {
    let mut base = side(&mut Random::new(40), runs, 1.0);
    for (seed, run) in base.runs.iter_mut().enumerate() {
        (run.results.valid, run.results.seed) = (Validity::Valid, seed as u64);
        (run.results.run.name, run.path) = (name.into(), format!("{name}/{seed}"));
    }
    [base.clone(), base]
}

fn status([base, new]: &[Side; 2], request: &Request) -> Status {
    compared(base, new, false)
        .conclude(base, new, request)
        .status()
}

#[test]
fn damaged_rounds_never_pass_and_never_hide_a_violation() {
    const ROUNDS: usize = 6;
    for seed in 0..16 {
        let mut random = Random::new(seed);
        let mut sides = equal_sides("test", ROUNDS);
        let mut request = Request {
            rounds: Some(ROUNDS),
            forbids_regression: random.unit() < 0.5,
            ..Request::default()
        };
        assert_eq!(status(&sides, &request), Status::Valid, "seed {seed}");
        let has_violation = random.unit() < 0.5;
        if has_violation {
            sides[random.below(2)].runs[random.below(ROUNDS)]
                .results
                .valid = Validity::Invalid;
        }
        while !sides[0].runs.is_empty() {
            let round = random.below(sides[0].runs.len());
            let verdict = &mut sides[random.below(2)].runs[round].results.valid;
            if *verdict == Validity::Valid && random.unit() < 0.5 {
                *verdict = Validity::Unknown;
            } else {
                // An interrupted round has no pair, and only its violations are kept.
                let runs = sides.each_mut().map(|side| side.runs.remove(round));
                let invalid = runs
                    .into_iter()
                    .filter(|run| run.results.valid == Validity::Invalid);
                request.further_items.extend(invalid.map(|run| Item {
                    subject: Subject::Run,
                    name: run.path,
                    outcome: Outcome::Violated,
                    reason: run.results.reason,
                }));
            }
            let expected = if has_violation {
                Status::Invalid
            } else {
                Status::Unknown
            };
            assert_eq!(status(&sides, &request), expected, "seed {seed}");
        }
    }
}

#[test]
fn no_regression_is_met_only_if_every_test_was_judged() {
    let gate = Request {
        forbids_regression: true,
        ..Request::default()
    };
    let with_other = |other: [Side; 2]| {
        let mut sides = equal_sides("judged", 8);
        for (side, other) in sides.iter_mut().zip(other) {
            side.runs.extend(other.runs);
        }
        assert_eq!(status(&sides, &Request::default()), Status::Valid);
        status(&sides, &gate)
    };
    assert_eq!(with_other(equal_sides("other", 8)), Status::Valid);
    assert_eq!(with_other(equal_sides("other", 1)), Status::Unknown);

    let [base, mut new] = equal_sides("other", 8);
    for run in &mut new.runs {
        run.results.rto.all.first_write = Distribution::default();
    }
    assert_eq!(with_other([base.clone(), new.clone()]), Status::Unknown);
    new.runs.clear();
    assert_eq!(with_other([base, new]), Status::Unknown);
}

#[test]
fn a_violation_comes_first_and_only_that_of_a_stored_baseline_is_tolerated() {
    for (side, rounds, expected) in [
        (1, None, "VIOLATION: test/0: Lost write."),
        (0, Some(1), "VIOLATION: test/0: Lost write."),
        (0, None, "The base had a violation."),
    ] {
        let mut sides = equal_sides("test", 1);
        let results = &mut sides[side].runs[0].results;
        (results.valid, results.reason) = (Validity::Invalid, "Lost write".into());
        let [base, new] = &sides;
        let (comparison, mut context) = (compared(base, new, false), Context::new(base, new));
        let request = Request {
            rounds,
            ..Request::default()
        };
        context.conclusion = comparison.conclude(base, new, &request);
        let text = document(&comparison, &context).terminal(false);
        assert!(text.starts_with(expected), "{text}");
    }
}
