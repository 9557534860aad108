//! What was not measured is never met, and the order of the cells never changes the advice.

use super::synthetic::Synthetic;
use super::{Assessment, Costs, analyse, cost::costs, loss::losses, recommend::recommend};
use crate::analysis::statistics::random::Random;
use crate::analysis::sweep::loss::Verdict;
use crate::records::measurement::{Measurement, TargetStatus};
use crate::records::sweep::*;
use checker::Validity;
use std::collections::BTreeMap;

fn target(rto_ms: Option<f64>, rpo_s: Option<f64>) -> Target {
    Target { rto_ms, rpo_s }
}

fn recommendation(sweep: &Sweep, target: Target) -> (Option<String>, BTreeMap<u32, TargetStatus>) {
    let (costs, losses) = (costs(sweep), losses(sweep));
    let status = |cost: &Costs| {
        Assessment::new(sweep, sweep.cell(cost.cell).unwrap(), cost, &losses, target).status
    };
    let advice = recommend(sweep, &costs, &losses, target)
        .chosen()
        .map(|chosen| chosen.settings.clone());
    (
        advice,
        costs.iter().map(|cost| (cost.cell, status(cost))).collect(),
    )
}

#[test]
fn removing_readings_meets_no_target_and_the_order_changes_no_advice() {
    let mut seen = BTreeMap::<TargetStatus, u32>::new();
    for seed in 0..30 {
        let mut random = Random::new(seed);
        let mut sweep = Synthetic {
            seed,
            recoveries: 2,
            ..Synthetic::default()
        }
        .sweep();
        // Confidence intervals take most of the time, and need two values.
        sweep
            .repeats
            .retain(|run| run.number == 1 || seed % 10 == 0 && run.number == 2);
        let target = target(
            Some(400.0 + 1_500.0 * random.unit()),
            [None, Some(0.0), Some(2.0)][random.below(3)],
        );
        let (before, share) = (recommendation(&sweep, target).1, 0.3 * random.unit());
        for run in &mut sweep.repeats {
            for recovery in run.recoveries.iter_mut().filter(|_| random.unit() < share) {
                (recovery.service, recovery.restart) = (None, None);
            }
            if random.unit() < share {
                (
                    run.acknowledged,
                    run.lost,
                    run.lost_seconds,
                    run.lost_span_seconds,
                ) = (0, 0, 0.0, 0.0);
            }
            if random.unit() < share {
                run.cost = Cost::default();
            }
        }
        let (advice, after) = recommendation(&sweep, target);
        for (cell, status) in after {
            assert!(
                status == before[&cell] || status == TargetStatus::Undecided,
                "seed {seed}, cell {cell}: {status:?}"
            );
            *seen.entry(status).or_default() += 1;
        }

        for at in 1..sweep.cells.len() {
            sweep.cells.swap(at, random.below(at + 1));
        }
        assert_eq!(recommendation(&sweep, target).0, advice, "seed {seed}");
    }
    assert_eq!(seen.len(), 3, "{seen:?}");
}

/// Returns a sweep of a described store, with one run of a control and of a fault for each interval.
fn described(intervals: &[u64], scenario: Scenario, run: impl Fn(u64) -> Repeat) -> Sweep {
    let mut sweep = Sweep {
        varied: vec!["every".into()],
        ..Sweep::default()
    };
    for (interval, scenario) in itertools::iproduct!(intervals, [Scenario::Control, scenario]) {
        let number = sweep.cells.len() as u32 + 1;
        sweep.cells.push(Cell {
            number,
            scenario,
            settings: BTreeMap::from([("every".into(), interval.to_string())]),
            interval: Some(Interval::Entries(*interval)),
            durability: None,
            wanted: 1,
        });
        sweep.repeats.push(Repeat {
            cell: number,
            run: "run".into(),
            valid: Validity::Valid,
            ..run(*interval)
        });
    }
    sweep
}

fn recovered() -> Repeat {
    let recovery = Recovered {
        service: Some(WaitTime::Ms(500.0)),
        ..Recovered::default()
    };
    Repeat {
        recoveries: vec![recovery],
        ..Repeat::default()
    }
}

#[test]
fn the_rarest_checkpoints_are_the_cheapest_if_their_cost_was_not_seen() {
    for bytes_each in [0, 4_096] {
        let sweep = described(&[100, 100_000, 1_000], Scenario::KillAll, |interval| {
            let checkpoints = 2_000 / interval;
            let cost = Cost {
                entries: 2_000,
                checkpoints,
                checkpoint_bytes: checkpoints * bytes_each,
                ..Cost::default()
            };
            Repeat {
                cost,
                ..recovered()
            }
        });
        let findings = analyse(&sweep, target(Some(5_000.0), None));
        assert_eq!(
            findings.recommendation.chosen().unwrap().settings,
            "every=100000"
        );
        assert!(
            findings
                .costs
                .iter()
                .all(|cost| cost.bytes_per_entry != Some(0.0))
        );
    }
}

#[test]
fn a_catch_up_that_was_not_measured_leaves_the_rto_undecided() {
    let sweep = described(&[100], Scenario::KillFollower, |_| recovered());
    assert_eq!(
        analyse(&sweep, target(Some(30_000.0), None)).status(&sweep),
        TargetStatus::Undecided
    );
}

#[test]
fn a_loss_at_a_random_time_can_miss_an_rpo_but_not_meet_it() {
    let lossy = |_| Repeat {
        acknowledged: 143,
        lost: 135,
        lost_seconds: 5.1,
        lost_span_seconds: 5.0,
        ..recovered()
    };
    for scenario in [Scenario::PowerLoss, Scenario::KillAll] {
        let sweep = described(&[30_000], scenario, lossy);
        for (rpo_s, status) in [(30.0, TargetStatus::Undecided), (1.0, TargetStatus::Missed)] {
            let findings = analyse(&sweep, target(None, Some(rpo_s)));
            let found = findings.assessments(&sweep)[0];
            assert_eq!(
                (found.rpo_s, found.status),
                (Measurement::AtLeast(5.0), status)
            );
            assert_ne!(findings.losses[0].verdict, Verdict::Beyond);
        }
    }
}

#[test]
fn an_undeclared_loss_at_a_kill_exceeds_what_is_allowed() {
    let mut sweep = described(&[100], Scenario::KillAll, |_| Repeat {
        acknowledged: 9,
        lost: 1,
        ..recovered()
    });
    sweep.repeats[1].valid = Validity::Invalid;
    assert_eq!(
        analyse(&sweep, Target::default()).losses[0].verdict,
        Verdict::Beyond
    );
}
