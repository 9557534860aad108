use super::synthetic::{INTERVALS, check, checked_tuning, restart_s, tuning, valid_run};
use super::*;
use crate::analysis::statistics::random::Random;
use crate::records::conclusion::Status;
use crate::records::experiment::{Cell, Experiment, Fault, Interval, Method, Metric, Trial};
use crate::records::measurement::Measurement::{self, AtLeast, Measured, Predicted};
use crate::records::measurement::MissingReason;
use crate::records::measurement::TargetStatus::{Met, Missed, Undecided};
use checker::Validity;

/// Returns the outcome, and the name of the chosen variant.
fn advice(experiment: &Experiment) -> (Outcome, &str) {
    let advice = Summary::new(experiment).advice;
    (
        advice.outcome,
        advice
            .chosen
            .map_or("", |variant| &experiment.variants[variant].name),
    )
}

#[test]
fn a_recovery_time_is_decided_only_beyond_its_noise() {
    let missing = Measurement::default();
    for (samples, status) in [
        (vec![Measured(0.5), Measured(0.6), Measured(0.7)], Met),
        (vec![Measured(0.7), Measured(0.8), Measured(0.9)], Undecided),
        (vec![Measured(0.7), Measured(0.8), Measured(1.1)], Undecided),
        (vec![Measured(0.7), Measured(1.1), Measured(1.2)], Missed),
        (vec![Measured(0.5)], Met),
        (vec![Measured(0.6)], Undecided),
        (vec![Measured(1.1)], Missed),
        (vec![Measured(0.1), Measured(0.1), missing], Undecided),
        (vec![Measured(0.1), Measured(0.1), AtLeast(0.1)], Undecided),
        (vec![AtLeast(3.0), AtLeast(3.0), missing], Missed),
        (vec![missing], Undecided),
        (Vec::new(), Undecided),
    ] {
        assert_eq!(
            Estimate::recovery(samples.clone()).against(1.0),
            status,
            "{samples:?}"
        );
    }
}

#[test]
fn only_what_is_known_decides_a_target() {
    for (reading, status) in [
        (Measured(5.0), Met),
        (Measured(5.1), Missed),
        (Predicted(4.0), Met),
        (Predicted(6.0), Missed),
        (AtLeast(0.0), Undecided),
        (AtLeast(5.0), Undecided),
        (AtLeast(5.1), Missed),
        (Measurement::AtMost(5.0), Met),
        (Measurement::AtMost(6.0), Undecided),
        (Measured(f64::NAN), Undecided),
        (Measurement::default(), Undecided),
    ] {
        let estimate = Estimate::from_reading(reading, Vec::new());
        assert_eq!(estimate.against(5.0), status, "{reading:?}");
    }
}

#[test]
fn a_metric_that_the_setup_understates_can_miss_its_target_but_not_meet_it() {
    for (rto_s, understated, expected) in [
        (1e3, Metric::Memory, Met),
        (1e3, Metric::Rto, Undecided),
        (1e-3, Metric::Rto, Missed),
    ] {
        let mut experiment = tuning(Some(rto_s));
        experiment.understated = vec![understated];
        let summary = Summary::new(&experiment);
        assert_eq!(summary.rows[0].status, expected, "{rto_s} {understated:?}");
    }
}

#[test]
fn a_loss_is_exact_only_if_the_worst_moment_lost_most() {
    for (samples, reading) in [
        (
            vec![Measured(2.0), Measured(2.1), AtLeast(0.3)],
            Measured(2.1),
        ),
        (
            vec![Measured(0.0), Measured(0.0), AtLeast(0.3)],
            AtLeast(0.3),
        ),
        (vec![Measured(0.0), Measurement::default()], AtLeast(0.0)),
        (vec![Predicted(1.0), AtLeast(0.3)], Predicted(1.0)),
    ] {
        assert_eq!(Estimate::worst(samples).reading, reading);
    }
}

#[test]
fn the_advice_is_the_smallest_change_that_meets_the_target_or_a_clear_gain() {
    for (rto_s, outcome, name) in [
        (None, Outcome::Keep, "every=10000"),
        (Some(0.4), Outcome::NoSetting, ""),
        (Some(0.65), Outcome::Change, "every=3000"),
        (Some(0.9), Outcome::Keep, "every=10000"),
        (Some(1.5), Outcome::Change, "every=30000"),
        (Some(5.0), Outcome::Change, "every=100000"),
    ] {
        assert_eq!(advice(&tuning(rto_s)), (outcome, name), "{rto_s:?}");
    }
    let advice = Summary::new(&tuning(Some(1.5))).advice;
    assert_eq!(
        (advice.acceptable, advice.gains),
        (vec![0, 1, 2, 3], vec![Metric::BytesPerWrite])
    );
}

#[test]
fn a_gain_in_one_cost_is_no_reason_if_another_rises_or_is_unknown() {
    let changes: [fn(Measurement) -> Measurement; 3] = [
        |memory| memory.scaled(1.5),
        Measurement::as_lower_bound,
        |_| Measurement::default(),
    ];
    for change in changes {
        let mut experiment = tuning(Some(1.5));
        experiment.change(3, Metric::Memory, change);
        assert_eq!(advice(&experiment), (Outcome::Keep, "every=10000"));
        assert_eq!(
            Summary::new(&experiment).advice.alternative,
            Some((3, Metric::BytesPerWrite)),
            "the report names the saving"
        );
    }
}

#[test]
fn the_noise_of_a_latency_does_not_change_the_advice() {
    let mut random = Random::new(7);
    let mut outcomes = |rto_s: f64| {
        Vec::from_iter((0..200).map(|_| {
            // As with etcd, the shortest interval saves memory, and all write the same bytes. The longer ones write fewer.
            let mut experiment = tuning(Some(rto_s));
            for variant in [0, 1] {
                experiment.change(variant, Metric::BytesPerWrite, |_| Measured(4e3));
            }
            experiment.change(0, Metric::Memory, |memory| memory.scaled(0.25));
            let samples = experiment
                .trials
                .iter_mut()
                .flat_map(|trial| &mut trial.samples);
            for sample in samples.filter(|sample| sample.metric == Metric::P99) {
                sample.reading = sample.reading.scaled((0.4 * random.normal()).exp());
            }
            advice(&experiment).1.to_owned()
        }))
    };
    for (rto_s, expected) in [(0.9, "every=10000"), (1.5, "every=30000")] {
        let same = outcomes(rto_s)
            .into_iter()
            .filter(|name| name == expected)
            .count();
        assert!(same >= 170, "{expected} in {same} of 200");
    }
}

#[test]
fn a_longer_interval_that_loses_more_needs_an_rpo_that_allows_it() {
    let mut experiment = tuning(Some(5.0));
    for (variant, interval) in INTERVALS.into_iter().enumerate() {
        experiment.change(variant, Metric::Rpo, |_| {
            Measured(interval as f64 / 2_000.0)
        });
    }
    assert_eq!(advice(&experiment), (Outcome::Keep, "every=10000"));
    experiment.targets.rpo_s = Some(20.0);
    assert_eq!(advice(&experiment), (Outcome::Change, "every=30000"));
}

#[test]
fn kills_without_a_loss_do_not_stand_in_for_a_power_loss() {
    // Only the first variant plans a power loss, and with half of the user's state.
    for (loss, expected, status) in [
        (Some(0.0), [Measured(0.0), Predicted(0.0)], Met),
        (Some(2.0), [AtLeast(2.0); 2], Missed),
        (None, [AtLeast(0.0); 2], Undecided),
    ] {
        let mut experiment = Experiment {
            state_bytes: 1_000,
            ..Experiment::default()
        };
        experiment.targets.rpo_s = Some(0.0);
        for interval in [1_000, 3_000] {
            let variant = experiment.add_variant(interval);
            experiment.plant(variant, Fault::KillAll, &[(Metric::Rpo, 0.0)]);
        }
        let number = experiment.cells.len() as u32 + 1;
        experiment.cells.push(Cell {
            state_bytes: 500,
            ..Cell::new(number, 0, Fault::PowerLoss, Method::Crash)
        });
        if let Some(seconds) = loss {
            let mut trial = Trial::new(number, 1);
            trial.add(Metric::Rpo, Measured(seconds));
            experiment.trials.push(trial);
        }
        let rows = Summary::new(&experiment).rows;
        for (row, reading) in rows.iter().zip(expected) {
            assert_eq!((row.rpo.reading, row.status), (reading, status), "{loss:?}");
        }
    }
}

#[test]
fn no_value_wins_because_the_current_one_was_not_measured() {
    let mut experiment = tuning(Some(5.0));
    experiment.forget(2);
    assert_eq!(advice(&experiment), (Outcome::Unsure, ""));
    assert_eq!(Summary::new(&experiment).advice.open, [2]);
}

#[test]
fn a_current_value_at_the_limit_gets_more_samples() {
    let advice = Summary::new(&tuning(Some(restart_s(1e4) * 1.02))).advice;
    assert_eq!(
        (advice.outcome, advice.chosen, advice.open),
        (Outcome::Change, Some(1), vec![2])
    );
}

#[test]
fn no_value_wins_because_the_current_one_has_too_few_samples() {
    let mut experiment = tuning(Some(1.2));
    experiment.trials.retain(|trial| trial.round < 3);
    assert_eq!(Summary::new(&experiment).rows[1].status, Met);
    assert_eq!(advice(&experiment), (Outcome::Unsure, ""));
}

#[test]
fn no_setting_is_ruled_out_before_the_shortest_has_been_measured() {
    let mut experiment = tuning(Some(0.4));
    experiment.forget(4);
    assert_eq!(advice(&experiment).0, Outcome::NoSetting);
    experiment.forget(0);
    assert_eq!(advice(&experiment).0, Outcome::Unsure);
}

#[test]
fn an_interval_without_an_effect_is_called_flat() {
    let mut experiment = tuning(Some(5.0));
    assert!(!Summary::new(&experiment).advice.is_flat);
    for variant in 0..5 {
        experiment.change(variant, Metric::Rto, |_| Measured(1.0));
    }
    assert!(Summary::new(&experiment).advice.is_flat);
}

#[test]
fn a_line_through_two_close_points_predicts_nothing() {
    assert_eq!(
        Fit::new(vec![(25e3, 0.83), (28e3, 0.96), (47e3, 1.96)]),
        None
    );
    assert!(Fit::new(vec![(10e3, 0.4), (28e3, 1.1), (47e3, 1.96)]).is_some_and(|fit| fit.passes()));
}

#[test]
fn a_short_log_is_extended_only_by_a_line_that_passes_its_test() {
    for (measured_s, is_predicted) in [(restart_s(5e4), true), (2.5, false)] {
        let mut experiment = tuning(Some(3.5));
        experiment.change(4, Metric::Log, |_| Measured(5e4));
        experiment.change(4, Metric::LogFill, |_| Measured(0.5));
        experiment.change(4, Metric::Rto, |_| Measured(measured_s));
        let summary = Summary::new(&experiment);
        let (row, truth) = (&summary.rows[4], restart_s(1e5));
        match row.fault(Fault::KillAll).unwrap().recovery.median {
            Predicted(seconds) => assert!(
                is_predicted && (seconds - truth).abs() < 0.01 && row.status == Met,
                "{seconds}"
            ),
            other => assert_eq!(
                (is_predicted, other, row.status),
                (false, AtLeast(2.5), Undecided)
            ),
        }
    }
}

#[test]
fn an_advice_that_rests_on_a_distant_prediction_is_not_judged() {
    for (fill, status) in [(0.6, Status::Valid), (0.4, Status::Unknown)] {
        let mut experiment = tuning(Some(5.0));
        experiment.change(4, Metric::Log, |_| Measured(1e5 * fill));
        experiment.change(4, Metric::LogFill, |_| Measured(fill));
        experiment.change(4, Metric::Rto, |_| Measured(restart_s(1e5 * fill)));
        // The test of the line needs a point that is well below the largest.
        experiment.forget(3);
        experiment.cells.retain(|cell| cell.variant != 3);
        assert_eq!(advice(&experiment), (Outcome::Change, "every=100000"));
        assert_eq!(
            Summary::new(&experiment).conclusion.status(),
            status,
            "{fill}"
        );
    }
}

#[test]
fn a_crash_that_missed_the_full_log_is_no_sample_unless_it_was_the_slowest() {
    let no_checkpoint = Measurement::Missing(MissingReason::NoCheckpoint);
    // The number of further crashes, their logs and their restarts; and the samples and the status that result.
    for (crashes, fill, restart, samples, status) in [
        (1, Measured(0.0), Measured(0.1), 3, Met),
        (1, Measured(0.0), Measured(4.0), 4, Undecided),
        (1, Measured(0.0), AtLeast(0.1), 4, Undecided),
        (1, Measured(0.0), Measurement::default(), 4, Undecided),
        (1, no_checkpoint, Measured(0.1), 4, Undecided),
        (4, Measured(0.0), Measured(0.1), 7, Undecided),
    ] {
        let mut experiment = tuning(Some(5.0));
        let is_crash = |cell: &&Cell| (cell.variant, cell.fault) == (2, Fault::KillAll);
        let cell = experiment.cells.iter().find(is_crash).unwrap().clone();
        for round in 4..4 + crashes {
            let mut trial = Trial::new(cell.number, round);
            trial.add(Metric::LogFill, fill);
            trial.add(Metric::Rto, restart);
            experiment.trials.push(trial);
        }
        let row = &Summary::new(&experiment).rows[2];
        assert_eq!(
            (experiment.sample_count(&cell), row.status),
            (samples, status),
            "{crashes} with {fill:?} and {restart:?}"
        );
    }
}

#[test]
fn a_log_that_no_checkpoint_has_ended_meets_no_target() {
    let mut experiment = tuning(Some(5.0));
    experiment.change(2, Metric::LogFill, |_| {
        Measurement::Missing(MissingReason::NoCheckpoint)
    });
    assert_eq!(Summary::new(&experiment).rows[2].status, Undecided);
    assert_eq!(advice(&experiment).0, Outcome::Unsure);
}

#[test]
fn a_slow_recovery_in_a_checked_run_leaves_its_setting_undecided() {
    for (seconds, expected) in [(0.8, Met), (8.8, Undecided)] {
        let mut experiment = checked_tuning(Some(0.9));
        let is_check = |cell: &&Cell| cell.variant == 2 && cell.method == Method::Check;
        let cell = experiment.cells.iter().find(is_check).unwrap().number;
        let trial = experiment
            .trials
            .iter_mut()
            .find(|trial| trial.cell == cell);
        trial.unwrap().add(Metric::CheckedRto, Measured(seconds));
        let statuses = Vec::from_iter(Summary::new(&experiment).rows.iter().map(|row| row.status));
        assert_eq!(statuses[..3], [Met, Met, expected]);
    }
}

#[test]
fn a_long_interval_that_had_no_time_to_age_inherits_what_a_short_one_has_shown() {
    for (added_s, expected) in [(0.0, Met), (0.5, Undecided)] {
        let mut experiment = tuning(Some(5.0));
        let is_restart = |cell: &&Cell| cell.variant == 0 && cell.fault == Fault::KillAll;
        let cell = experiment.cells.iter().find(is_restart).unwrap().number;
        let trials = experiment
            .trials
            .iter_mut()
            .filter(|trial| trial.cell == cell);
        for (trial, age) in trials.zip([0.0, 19.0, 31.0]) {
            trial.samples.retain(|sample| sample.metric != Metric::Rto);
            trial.add(Metric::Age, Measured(age));
            trial.add(Metric::Rto, Measured(0.5 + added_s * (age % 20.0)));
        }
        assert_eq!(Summary::new(&experiment).rows[2].status, expected);
    }
}

#[test]
fn a_slow_restart_with_a_shorter_interval_withholds_a_longer_one_that_it_would_make_miss() {
    for (slow_s, expected) in [(2.0, Met), (4.9, Undecided)] {
        let mut experiment = tuning(Some(5.0));
        experiment.plant(0, Fault::KillAll, &[(Metric::CheckedRto, slow_s)]);
        assert_eq!(Summary::new(&experiment).rows[2].status, expected);
    }
}

#[test]
fn a_slow_failover_with_one_interval_counts_for_all_if_the_interval_does_not_matter() {
    for (slow_s, expected) in [(1.3, Met), (6.3, Undecided)] {
        let mut experiment = tuning(Some(3.0));
        for variant in 0..5 {
            experiment.plant(variant, Fault::Partition, &[(Metric::Rto, 1.3)]);
        }
        experiment.trials.last_mut().unwrap().samples[0].reading = Measured(slow_s);
        experiment.judge(experiment.targets, &[Fault::Partition, Fault::Lag]);
        assert_eq!(experiment.judged, [Fault::KillAll, Fault::Partition]);
        let row = &Summary::new(&experiment).rows[2];
        assert_eq!(row.status, expected);
        assert_eq!(row.targets[1].recoveries.map(|counts| counts.all), Some(15));
    }
}

#[test]
fn a_catch_up_is_judged_by_its_own_target_or_else_by_the_rto() {
    for (catch_up_s, expected) in [(None, Missed), (Some(10.0), Met), (Some(5.0), Missed)] {
        let mut experiment = tuning(Some(3.0));
        experiment.plant(2, Fault::Lag, &[(Metric::CatchUp, 7.0)]);
        experiment.judged.push(Fault::Lag);
        experiment.targets.catch_up_s = catch_up_s;
        assert_eq!(
            Summary::new(&experiment).rows[2].status,
            expected,
            "{catch_up_s:?}"
        );
    }
}

#[test]
fn a_larger_state_is_predicted_from_smaller_ones() {
    let mut experiment = Experiment {
        judged: vec![Fault::KillAll],
        ..Experiment::default()
    };
    for (bytes, smaller_than) in [(400, None), (200, Some(0)), (100, Some(0))] {
        experiment.state_bytes = bytes;
        let variant = experiment.add_variant(10_000);
        experiment.variants[variant].smaller_than = smaller_than;
        experiment.plant(
            variant,
            Fault::KillAll,
            &[
                (Metric::Rto, 1.0 + bytes as f64 / 100.0),
                (Metric::Memory, 1.0),
            ],
        );
    }
    experiment.state_bytes = 2_000;
    let summary = Summary::new(&experiment);
    let [row] = &summary.rows[..] else {
        panic!("the smaller states have no rows")
    };
    assert!(
        matches!(row.faults[0].recovery.median, Predicted(20.9..21.1)),
        "{row:?}"
    );
    assert_eq!(row.costs[&Metric::Memory].reading, AtLeast(1.0));
    experiment.forget(2);
    assert_eq!(
        Summary::new(&experiment).rows[0].faults[0].recovery.median,
        AtLeast(5.0)
    );
}

#[test]
fn a_shared_violation_stands_against_all_its_cells_until_one_repeats_it_alone() {
    let mut experiment = tuning(Some(5.0));
    let (kill, power_loss) = (2, 3);
    let mut verdicts_after = |cell: u32, verdict, run: &str| {
        experiment.trials.push(Trial {
            check: check(verdict, run),
            is_shared: run == "shared",
            ..Trial::new(cell, 4)
        });
        let summary = Summary::new(&experiment);
        assert_eq!(summary.rows[0].status, Missed);
        [Fault::KillAll, Fault::PowerLoss].map(|fault| {
            Some(
                summary.rows[0]
                    .fault(fault)?
                    .correctness
                    .as_ref()?
                    .check
                    .verdict,
            )
        })
    };
    verdicts_after(kill, Validity::Invalid, "shared");
    assert_eq!(
        verdicts_after(power_loss, Validity::Invalid, "shared"),
        [Some(Validity::Invalid); 2]
    );
    assert_eq!(
        verdicts_after(kill, Validity::Valid, "kill"),
        [Some(Validity::Invalid); 2]
    );
    assert_eq!(
        verdicts_after(power_loss, Validity::Invalid, "power"),
        [Some(Validity::Valid), Some(Validity::Invalid)]
    );
}

#[test]
fn removed_readings_meet_no_target_and_the_order_of_the_variants_changes_no_advice() {
    for seed in 0..300 {
        let mut random = Random::new(seed);
        let mut experiment = tuning(Some(0.4 + 3.0 * random.unit()));
        experiment.targets.rpo_s = (random.unit() < 0.5).then_some(0.0);
        experiment.targets.disk_bytes = (random.unit() < 0.5).then(|| 1e8 + 1e8 * random.unit());
        for sample in experiment
            .trials
            .iter_mut()
            .flat_map(|trial| &mut trial.samples)
        {
            sample.reading = sample.reading.scaled(0.9 + 0.2 * random.unit());
        }
        let before = Summary::new(&experiment);
        let share = 0.3 * random.unit();
        for sample in experiment
            .trials
            .iter_mut()
            .flat_map(|trial| &mut trial.samples)
        {
            if random.unit() < share {
                sample.reading = Measurement::default();
            }
        }
        for (old, new) in before.rows.iter().zip(&Summary::new(&experiment).rows) {
            for (old, new) in old.targets.iter().zip(&new.targets) {
                assert!(
                    new.status != Met || old.status == Met,
                    "seed {seed}: {old:?} became {new:?}"
                );
            }
        }
        let mut order = Vec::from_iter(0..5);
        random.shuffle(&mut order);
        let mut shuffled = Experiment {
            variants: order
                .iter()
                .map(|old| experiment.variants[*old].clone())
                .collect(),
            ..experiment.clone()
        };
        for cell in &mut shuffled.cells {
            cell.variant = order.iter().position(|old| *old == cell.variant).unwrap();
        }
        random.shuffle(&mut shuffled.cells);
        random.shuffle(&mut shuffled.trials);
        assert_eq!(advice(&shuffled), advice(&experiment), "seed {seed}");
    }
}

#[test]
fn the_same_samples_give_the_same_answer_in_a_tuning_and_in_a_sweep() {
    for rto_s in [0.4, 0.65, 0.71, 0.9, 1.5, 5.0] {
        let mut tuning = tuning(Some(rto_s));
        tuning.cells.retain(|cell| cell.fault == Fault::KillAll);
        let grid = Vec::from_iter(tuning.cells.iter().map(|cell| tuning.setup(cell)));
        let mut swept = Experiment {
            targets: tuning.targets,
            ..Experiment::default()
        };
        swept.set_grid(&grid, &["every".into()]);
        swept.cells.iter_mut().for_each(|cell| cell.wanted = 3);
        for cell in &grid {
            for trial in tuning.trials_of(cell.number) {
                let run = valid_run(trial.readings(Metric::Rto).next());
                swept.trials.push(Trial::from_run(cell, trial.round, &run));
            }
        }
        swept.variants[2].is_current = true;
        assert_eq!(swept.variants[4].interval, Some(Interval::Entries(100_000)));
        assert_eq!(
            Summary::new(&swept).advice,
            Summary::new(&tuning).advice,
            "{rto_s}"
        );
    }
}

#[test]
fn an_effect_compares_each_interval_with_the_first_within_the_rounds() {
    let effects = tuning(None).effects();
    assert_eq!(effects.len(), 4);
    let effect = &effects[3];
    assert_eq!(
        [&effect.of, &effect.from, &effect.to],
        ["every", "1000", "100000"]
    );
    assert!(
        effect.differs() && (effect.difference - 1_980.0).abs() < 1.0,
        "{effect:?}"
    );
}

#[test]
fn a_slow_failover_counts_against_all_intervals_unless_its_own_is_shown_to_be_the_cause() {
    for (slow_samples, expected) in [(1, Undecided), (3, Met)] {
        let mut experiment = tuning(Some(5.0));
        experiment.judged.push(Fault::Partition);
        experiment.plant(2, Fault::Partition, &[(Metric::Rto, 1.0)]);
        experiment.plant(3, Fault::Partition, &[(Metric::Rto, 9.0)]);
        let kept = experiment.trials.len() - 3 + slow_samples;
        experiment.trials.truncate(kept);
        assert_eq!(Summary::new(&experiment).row(2).unwrap().status, expected);
    }
}

#[test]
fn a_tuning_needs_twelve_quick_failovers_to_meet_its_target() {
    for (variants, doubt) in [(3, Some(Doubt::FewFailovers)), (4, None)] {
        let mut experiment = tuning(Some(5.0));
        experiment.tuning = Some(Default::default());
        experiment.judged.push(Fault::Partition);
        for variant in 0..variants {
            experiment.plant(variant, Fault::Partition, &[(Metric::Rto, 1.0)]);
        }
        let summary = Summary::new(&experiment);
        let failover = &summary.row(2).unwrap().targets[1];
        assert_eq!(
            (failover.doubt, failover.status == Met),
            (doubt, doubt.is_none())
        );
    }
}

#[test]
fn a_tuning_needs_three_rounds_of_restarts_to_meet_its_target() {
    for (rounds, doubt) in [(2, Some(Doubt::YoungStore)), (3, None)] {
        let mut experiment = tuning(Some(50.0));
        experiment.tuning = Some(Default::default());
        experiment.trials.retain(|trial| trial.round <= rounds);
        let summary = Summary::new(&experiment);
        let restart = &summary.row(2).unwrap().targets[0];
        assert_eq!(
            (restart.doubt, restart.status == Met),
            (doubt, doubt.is_none())
        );
    }
}
