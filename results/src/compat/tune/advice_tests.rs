//! What was not measured is never met, and the order of the variants never changes the advice.

use super::{Outcome, Tradeoff};
use crate::analysis::statistics::random::Random;
use crate::records::measurement::{Measurement, TargetStatus};
use crate::records::sweep::{Cell, Recovered, Repeat, Scenario, Target, WaitTime};
use crate::records::tune::*;
use checker::history::promises::Unit;
use serde_json::json;
use std::collections::BTreeMap;

const INTERVALS: [u64; 4] = [1_000, 3_000, 10_000, 30_000];

/// Returns a tuning whose variants have these intervals, the current one first. Every reading is measured.
fn tuning(intervals: &[u64], unit: Option<Unit>, seed: u64) -> (Tuning, Sizing) {
    let settings = |interval: u64| BTreeMap::from([("every".to_owned(), interval.to_string())]);
    let mut tuning: Tuning = serde_json::from_value(json!({
        "name": "", "seed": 1, "system": "store", "started": "", "version": "", "resume": "", "machine": [], "setting": "every",
        "unit": Unit::Entries, "from": 1, "to": 1_000_000, "target": {}, "after": "kill-all", "budget_s": 600, "aimed_per_s": 1_000,
        "write_bytes": 1_024,
    }))
    .unwrap();
    let (mut sizing, mut levels) = (Sizing::default(), Vec::new());
    for (variant, interval) in intervals.iter().copied().enumerate() {
        let (writes, mut random) = (interval as f64, Random::new(seed + interval));
        levels.push(Level {
            value: interval.to_string(),
            variant,
            screened: true,
            number: Some(interval),
            interval: Some(writes),
            log: Some(0.97 * writes),
        });
        let mut add = |purpose, recoveries| {
            let cell = Cell {
                number: 1,
                scenario: Scenario::KillAll,
                settings: settings(interval),
                interval: None,
                durability: None,
                wanted: 1,
            };
            let repeat = Repeat {
                recoveries,
                ..Repeat::default()
            };
            tuning.trials.push(Trial {
                cell,
                number: Some(interval),
                seconds: 1.0,
                repeat,
                purpose: Some(purpose),
            });
        };
        add(
            Purpose::State {
                variant,
                log: Some(interval),
            },
            Vec::new(),
        );
        for round in 1..=12 {
            let service = Some(WaitTime::Ms(300.0 + writes / 30.0 + 20.0 * random.normal()));
            add(
                Purpose::Recovery { variant, round },
                vec![Recovered {
                    service,
                    ..Recovered::default()
                }],
            );
        }
        let p99_ms = 1e5 / writes;
        let totals = CostReadings {
            p99_ms: Measurement::Measured(p99_ms),
            memory_bytes: Measurement::Measured(writes),
            disk_bytes: Measurement::Measured(writes),
            ..CostReadings::default()
        };
        let costs = LoadCosts {
            p99_ms: vec![p99_ms; 2],
            totals: Some(totals),
            ..LoadCosts::default()
        };
        let loss = Sample::Loss {
            variant,
            lost: WaitTime::Ms(writes),
            is_back_at_checkpoint: false,
        };
        sizing
            .samples
            .extend([Sample::Load { variant, costs }, loss]);
    }
    if unit.is_some() {
        levels.sort_by_key(|level| level.number);
    }
    let changes = intervals[1..].iter().map(|interval| settings(*interval));
    tuning.design = Some(Design {
        only: Some("every".into()),
        settings: settings(intervals[0]),
        writes: 30_000,
        writes_per_s: 1_000.0,
        variants: [BTreeMap::new()].into_iter().chain(changes).collect(),
        factors: vec![Factor {
            name: "every".into(),
            unit,
            levels,
        }],
        ..Design::default()
    });
    (tuning, sizing)
}

fn with_random_targets((mut tuning, sizing): (Tuning, Sizing), seed: u64) -> (Tuning, Sizing) {
    let mut random = Random::new(seed);
    let mut limit = |max: f64| (random.unit() < 0.6).then(|| max * random.unit());
    tuning.target = Target {
        rto_ms: limit(3_000.0),
        rpo_s: limit(60.0),
    };
    let bytes = |limit: f64| limit as u64;
    tuning.limits = Limits {
        memory_bytes: limit(60_000.0).map(bytes),
        p99_ms: limit(200.0),
        disk_bytes: limit(60_000.0).map(bytes),
    };
    (tuning, sizing)
}

fn statuses(tuning: &Tuning, sizing: &Sizing) -> BTreeMap<usize, TargetStatus> {
    let tested = Tradeoff::new(tuning, sizing)
        .answer
        .controlled
        .unwrap()
        .tested;
    tested
        .iter()
        .map(|result| (result.variant, result.status()))
        .collect()
}

fn advice((tuning, sizing): &(Tuning, Sizing)) -> (Outcome, Option<String>) {
    let answer = Tradeoff::new(tuning, sizing).answer;
    (
        answer.outcome,
        answer.chosen().map(|setting| setting.assignment.clone()),
    )
}

#[test]
fn removing_readings_meets_no_target() {
    let mut seen = BTreeMap::<TargetStatus, u32>::new();
    for seed in 0..100 {
        let (mut tuning, mut sizing) =
            with_random_targets(tuning(&INTERVALS, Some(Unit::Entries), seed), seed);
        let (before, mut random) = (statuses(&tuning, &sizing), Random::new(!seed));
        let recoveries = tuning
            .trials
            .iter_mut()
            .flat_map(|trial| &mut trial.repeat.recoveries);
        recoveries
            .filter(|_| random.unit() < 0.02)
            .for_each(|recovery| recovery.service = None);
        sizing.samples.retain(|_| random.unit() > 0.15);
        for sample in &mut sizing.samples {
            if let Sample::Load {
                costs:
                    LoadCosts {
                        totals: Some(totals),
                        ..
                    },
                ..
            } = sample
            {
                let readings = [
                    &mut totals.p99_ms,
                    &mut totals.memory_bytes,
                    &mut totals.disk_bytes,
                ];
                readings
                    .into_iter()
                    .filter(|_| random.unit() < 0.15)
                    .for_each(|reading| *reading = Measurement::default());
            }
        }
        for (variant, status) in statuses(&tuning, &sizing) {
            assert!(
                status == before[&variant] || status == TargetStatus::Undecided,
                "seed {seed}, variant {variant}: {status:?}"
            );
            *seen.entry(status).or_default() += 1;
        }
    }
    assert_eq!(seen.len(), 3, "{seen:?}");
}

#[test]
fn the_order_of_the_variants_changes_no_advice() {
    for (seed, unit) in itertools::iproduct!(0..40, [Some(Unit::Entries), None]) {
        let (mut intervals, mut random) = (INTERVALS, Random::new(seed));
        intervals.swap(0, random.below(4));
        let original = advice(&with_random_targets(tuning(&intervals, unit, seed), seed));
        for at in 2..intervals.len() {
            intervals.swap(at, 1 + random.below(at));
        }
        let shuffled = with_random_targets(tuning(&intervals, unit, seed), seed);
        assert_eq!(advice(&shuffled), original, "seed {seed}");
    }
}

#[test]
fn an_rpo_that_was_not_measured_at_the_worst_moment_is_undecided_or_missed() {
    for (loss, outcome) in [
        (None, Outcome::Unsure),
        (
            Some(Sample::PowerLoss {
                variant: 0,
                lost: WaitTime::Ms(4_440.0),
                is_back_at_checkpoint: true,
            }),
            Outcome::Unsure,
        ),
        (
            Some(Sample::Loss {
                variant: 0,
                lost: WaitTime::LongerThanMs(2_400.0),
                is_back_at_checkpoint: true,
            }),
            Outcome::Unsure,
        ),
        (
            Some(Sample::Loss {
                variant: 0,
                lost: WaitTime::LongerThanMs(18_000.0),
                is_back_at_checkpoint: true,
            }),
            Outcome::Impossible,
        ),
        (
            Some(Sample::Loss {
                variant: 0,
                lost: WaitTime::Ms(4_440.0),
                is_back_at_checkpoint: true,
            }),
            Outcome::Found,
        ),
    ] {
        let (mut tuning, mut sizing) = tuning(&[3_000], Some(Unit::Entries), 0);
        tuning.target.rpo_s = Some(5.0);
        sizing.samples = Vec::from_iter(loss.clone());
        assert_eq!(advice(&(tuning, sizing)).0, outcome, "{loss:?}");
    }
}

#[test]
fn a_size_is_advised_with_its_unit() {
    let (mut tuning, sizing) = tuning(&[3_000], Some(Unit::Bytes), 0);
    tuning.target.rto_ms = Some(5_000.0);
    let sentence = Tradeoff::new(&tuning, &sizing).sentence(&tuning, &sizing);
    assert!(sentence.starts_with("Keep every=3000B:"), "{sentence}");
}
