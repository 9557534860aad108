use super::*;
use results::Measurement::Measured;
use results::experiment::{Check, Interval, Metric, Targets, Variant};

/// Returns a tuning of three intervals, whose trials take 10 s each. The first is the current one, and only that is required.
fn tuning(method: Method, rto_s: f64) -> Experiment {
    let variant = |index: u64| Variant {
        is_current: index == 0,
        interval: Some(Interval::Entries(1_000 / (1 + index))),
        ..Variant::default()
    };
    let cell = |index: u32| Cell {
        wanted: 3,
        priority: index,
        estimate_s: 10.0,
        ..Cell::new(index + 1, index as usize, Fault::KillAll, method)
    };
    Experiment {
        variants: (0..3).map(variant).collect(),
        cells: (0..3).map(cell).collect(),
        judged: vec![Fault::KillAll],
        targets: Targets {
            rto_s: Some(rto_s),
            ..Targets::default()
        },
        budget_s: Some(0.0),
        ..Experiment::default()
    }
}

/// Runs trials of `trial_s` each, with recoveries of about a second. Returns their cells.
fn run(experiment: &mut Experiment, budget_s: f64, trial_s: f64) -> Vec<u32> {
    let mut cells = Vec::new();
    while let Some(task) = next(experiment, budget_s - experiment.spent_s())
        .first()
        .copied()
    {
        let mut trial = Trial {
            seconds: trial_s,
            ..Trial::new(task.cell, task.number)
        };
        trial.add(
            Metric::Rto,
            Measured([0.9, 1.0, 1.1][task.number as usize % 3]),
        );
        experiment.trials.push(trial);
        cells.push(task.cell);
    }
    cells
}

fn counts(cells: &[u32]) -> [usize; 3] {
    [1, 2, 3].map(|cell| cells.iter().filter(|other| **other == cell).count())
}

#[test]
fn every_cell_is_measured_once_before_any_is_repeated() {
    let cells = run(&mut tuning(Method::Crash, 5.0), 600.0, 10.0);
    assert_eq!((cells.len(), &cells[..3]), (9, &[1, 2, 3][..]));
    assert!(
        cells.chunks(3).all(|round| counts(round) == [1, 1, 1]),
        "{cells:?}"
    );
}

#[test]
fn runs_repeat_their_cells_together_after_the_crashes() {
    let mut experiment = tuning(Method::Crash, 5.0);
    experiment.cells[2].method = Method::Run;
    let cells = run(&mut experiment, 600.0, 10.0);
    assert_eq!((&cells[..3], &cells[7..]), (&[1, 2, 3][..], &[3, 3][..]));
}

#[test]
fn required_runs_repeat_their_cells_before_the_second_round_of_crashes() {
    let mut experiment = tuning(Method::Crash, 5.0);
    experiment.cells[0].method = Method::Run;
    let cells = run(&mut experiment, 600.0, 10.0);
    assert_eq!(&cells[..5], [2, 3, 1, 1, 1]);
}

#[test]
fn if_time_is_short_the_important_cells_get_all_their_samples() {
    assert_eq!(
        counts(&run(&mut tuning(Method::Crash, 5.0), 65.0, 10.0)),
        [3, 3, 0]
    );
    // The first trial shows that the estimates are too low by half.
    assert_eq!(
        counts(&run(&mut tuning(Method::Crash, 5.0), 125.0, 20.0)),
        [3, 3, 0]
    );
    assert_eq!(
        counts(&run(&mut tuning(Method::Crash, 5.0), 25.0, 10.0)),
        [2, 0, 0]
    );
}

#[test]
fn each_optional_run_gets_one_sample_before_any_gets_more() {
    let mut experiment = tuning(Method::Run, 5.0);
    let counts = counts(&run(&mut experiment, 65.0, 10.0));
    assert!(counts[0] == 3 && !counts.contains(&0), "{counts:?}");
}

#[test]
fn an_optional_trial_with_a_wrong_estimate_cannot_take_the_time_of_the_required_ones() {
    let mut experiment = tuning(Method::Crash, 5.0);
    (experiment.cells[1].method, experiment.cells[1].estimate_s) = (Method::Run, 1.0);
    assert_eq!(run(&mut experiment, 39.0, 10.0), [1, 1, 1, 2]);
}

#[test]
fn a_time_near_its_target_gets_samples_until_it_is_decided_or_has_twenty() {
    let decided = counts(&run(&mut tuning(Method::Crash, 1.25), 6_000.0, 10.0));
    assert!((4..10).contains(&decided[0]), "{decided:?}");
    assert_eq!(
        counts(&run(&mut tuning(Method::Crash, 1.12), 6_000.0, 10.0)),
        [20, 20, 20]
    );
}

#[test]
fn a_check_with_one_slow_recovery_is_repeated_until_that_is_rare_or_has_recurred() {
    for (later_s, checks, status) in [
        (1.0, 17, TargetStatus::Met),
        (8.0, 2, TargetStatus::Undecided),
    ] {
        let mut experiment = tuning(Method::Crash, 5.0);
        run(&mut experiment, 600.0, 10.0);
        experiment.cells.push(Cell {
            wanted: 1,
            priority: 1,
            ..Cell::new(4, 0, Fault::KillAll, Method::Check)
        });
        while let Some(task) = due(&experiment).first().copied() {
            let mut trial = Trial::new(task.cell, task.number);
            let seconds = if task.number == 1 { 8.0 } else { later_s };
            trial.add(Metric::CheckedRto, Measured(seconds));
            experiment.trials.push(trial);
        }
        assert_eq!(experiment.trials_of(4).count(), checks);
        assert_eq!(Summary::new(&experiment).row(0).unwrap().status, status);
    }
}

#[test]
fn a_reserve_precedes_further_samples_of_variants_that_miss_the_target() {
    let mut experiment = tuning(Method::Crash, 0.5);
    (experiment.cells[2].wanted, experiment.cells[2].priority) = (0, 0);
    let cells = run(&mut experiment, 90.0, 10.0);
    let first_of_reserve = cells.iter().position(|cell| *cell == 3).unwrap();
    assert!(first_of_reserve < 6, "{cells:?}");
}

#[test]
fn a_reserve_is_measured_only_if_no_other_variant_meets_the_target() {
    for (rto_s, expected) in [(5.0, [3, 3, 0]), (0.5, [3, 3, 3])] {
        let mut experiment = tuning(Method::Crash, rto_s);
        (experiment.cells[2].wanted, experiment.cells[2].priority) = (0, 0);
        assert_eq!(counts(&run(&mut experiment, 600.0, 10.0)), expected);
    }
}

#[test]
fn the_cells_of_a_failed_shared_run_each_run_alone_before_anything_else() {
    let mut experiment = tuning(Method::Run, 5.0);
    let checked = |cell, round, verdict, is_shared| Trial {
        check: Some(Check {
            verdict,
            ..Check::default()
        }),
        is_shared,
        ..Trial::new(cell, round)
    };
    experiment.trials = vec![
        checked(2, 1, Validity::Invalid, true),
        checked(3, 1, Validity::Invalid, true),
    ];
    let first = Vec::from_iter(
        next(&experiment, 600.0)
            .iter()
            .take(2)
            .map(|task| task.cell)
            .sorted(),
    );
    assert_eq!(first, [2, 3]);
    assert_eq!(
        [1, 2, 3].map(|cell| runs_alone(&experiment, cell)),
        [false, true, true]
    );
    experiment.trials.extend([
        checked(2, 2, Validity::Valid, false),
        checked(3, 2, Validity::Invalid, false),
    ]);
    assert_eq!(
        [1, 2, 3].map(|cell| runs_alone(&experiment, cell)),
        [false, false, true]
    );
}

#[test]
fn a_failed_or_unknown_trial_is_repeated_within_a_limit_and_again_after_a_resume() {
    let failed = Trial {
        error: Some("it failed".into()),
        ..Trial::default()
    };
    let unknown = Trial {
        check: Some(Check::default()),
        ..Trial::default()
    };
    for trial in [failed, unknown] {
        let mut experiment = tuning(Method::Check, 5.0);
        (experiment.budget_s, experiment.cells[0].wanted) = (None, 1);
        experiment.cells.truncate(1);
        for resume in 1..=2 {
            while let Some(task) = due(&experiment).first() {
                experiment.trials.push(Trial {
                    cell: task.cell,
                    round: task.number,
                    ..trial.clone()
                });
            }
            assert_eq!(experiment.trials.len(), 2 * resume);
            experiment.earlier_trials = experiment.trials.len();
        }
    }
}

#[test]
fn the_checks_of_a_reserve_are_due_once_it_has_been_measured() {
    let mut experiment = tuning(Method::Crash, 5.0);
    (experiment.cells[2].wanted, experiment.cells[2].priority) = (0, 0);
    experiment.cells.push(Cell {
        priority: 9,
        ..Cell::new(4, 2, Fault::KillAll, Method::Check)
    });
    let is_due = |experiment: &Experiment| due(experiment).iter().any(|task| task.cell == 4);
    assert!(!is_due(&experiment));
    experiment.trials.push(Trial::new(3, 1));
    assert!(is_due(&experiment));
}

#[test]
fn the_advised_setting_gets_the_rest_of_a_tunings_budget() {
    for (budget_s, expected) in [(150.0, [9, 3, 3]), (600.0, [20, 3, 3])] {
        let mut experiment = tuning(Method::Crash, 5.0);
        experiment.tuning = Some(Default::default());
        assert_eq!(counts(&run(&mut experiment, budget_s, 10.0)), expected);
    }
}

#[test]
fn a_setting_with_a_loop_of_snapshots_gets_no_further_trial() {
    let mut experiment = tuning(Method::Crash, 5.0);
    experiment.tuning = Some(Default::default());
    experiment.cells[1].goes_first = true;
    assert_eq!(next(&experiment, 600.0)[0].cell, 2);
    let mut looped = Trial::new(2, 1);
    looped.add(Metric::Loops, Measured(1.0));
    experiment.trials.push(looped);
    assert_eq!(counts(&run(&mut experiment, 60.0, 10.0)), [3, 0, 3]);
}

#[test]
fn repeats_that_no_target_needs_wait_for_the_required_runs() {
    let mut experiment = tuning(Method::Run, 5.0);
    experiment.cells[1].fault = Fault::Partition;
    experiment.cells[2].fault = Fault::Partition;
    let cells = run(&mut experiment, 600.0, 10.0);
    assert_eq!(cells[..5], [1, 2, 3, 1, 1]);
    assert_eq!(counts(&cells), [3, 3, 3]);
}
