use crate::analysis::experiment::CellSetup;
use crate::analysis::experiment::synthetic::{check, checked_tuning, comparison, valid_run};
use crate::analysis::experiment::{Standings, Summary};
use crate::analysis::statistics::random::Random;
use crate::records::conclusion::{Conclusion, Outcome, Status, Subject};
use crate::records::experiment::{
    Durability, Experiment, Fault, Method, Metric, PREPARATION, Trial,
};
use crate::records::measurement::Measurement;
use checker::Validity;

fn conclusion(experiment: &Experiment) -> Conclusion {
    if experiment.is_comparison() {
        experiment.conclude_with_standings(&Standings::new(experiment))
    } else {
        Summary::new(experiment).conclusion
    }
}

fn status(experiment: &Experiment) -> Status {
    conclusion(experiment).status()
}

/// Returns the records of a sweep with two settings, whose faults share their runs.
fn sweep() -> Experiment {
    let faults = [Fault::Control, Fault::KillAll, Fault::PowerLoss];
    let cells = (1..).zip(itertools::iproduct!(["1", "2"], faults));
    let grid = Vec::from_iter(cells.map(|(number, (value, fault))| CellSetup {
        number,
        fault,
        settings: [("every".to_owned(), value.to_owned())].into(),
        interval: None,
        durability: Some(Durability::WithinSeconds(1.0)),
    }));
    let mut sweep = Experiment::default();
    sweep.set_grid(&grid, &[]);
    sweep.cells.iter_mut().for_each(|cell| cell.wanted = 3);
    for (cell, round) in itertools::iproduct!(&grid, 1..=3) {
        let has_fault = cell.fault != Fault::Control;
        let mut run = valid_run(has_fault.then_some(Measurement::Measured(0.1)));
        run.check.run = format!("runs/{round}");
        sweep.trials.push(Trial {
            is_shared: true,
            ..Trial::from_run(cell, round, &run)
        });
    }
    sweep
}

/// Removes a trial, interrupts it or makes it unknown.
fn damage(trials: &mut Vec<Trial>, position: usize, random: &mut Random) {
    let trial = &mut trials[position];
    match random.below(4) {
        0 => drop(trials.remove(position)),
        1 => *trial = Trial::new(PREPARATION, 0),
        2 if trial.check.is_some() => trial.check = check(Validity::Unknown, "runs/unknown"),
        _ => {
            *trial = Trial {
                error: Some("it failed".into()),
                ..Trial::new(trial.cell, trial.round)
            }
        }
    }
}

#[test]
fn damaged_records_never_pass_and_never_hide_a_violation() {
    for seed in 0..240 {
        let mut random = Random::new(seed);
        let rto_s = (random.unit() < 0.7).then(|| 1.0 + 4.0 * random.unit());
        let mut experiment = match seed % 3 {
            0 => checked_tuning(rto_s),
            1 => sweep(),
            _ => comparison(&["a", "b"]),
        };
        if !experiment.is_comparison() {
            experiment.targets.rto_s = rto_s;
        }
        assert_eq!(status(&experiment), Status::Valid, "seed {seed}");
        // The violation is in a run that ended normally, or that was interrupted before it had a sample.
        let has_violation = random.unit() < 0.5;
        let is_violation = |trial: &Trial| trial.check == check(Validity::Invalid, "runs/bad");
        if has_violation {
            let position = random.below(experiment.trials.len());
            let trial = &mut experiment.trials[position];
            trial.check = check(Validity::Invalid, "runs/bad");
            if random.unit() < 0.5 {
                trial.samples.clear();
                trial.error = Some("it was interrupted".into());
            }
        }
        // The trials are damaged one after the other, until only the violation is left.
        while experiment.trials.iter().any(|trial| !is_violation(trial)) {
            let position = random.below(experiment.trials.len());
            if is_violation(&experiment.trials[position]) {
                continue;
            }
            damage(&mut experiment.trials, position, &mut random);
            if random.unit() < 0.2 {
                // A kill loses all that follows.
                let mut later = experiment.trials.split_off(position);
                later.retain(is_violation);
                experiment.trials.extend(later);
            }
            let status = status(&experiment);
            assert_ne!(status, Status::Valid, "seed {seed}");
            assert_eq!(status == Status::Invalid, has_violation, "seed {seed}");
        }
    }
}

#[test]
fn an_optional_cell_needs_one_sample_and_no_unknown_verdict() {
    let mut experiment = checked_tuning(Some(0.9));
    let lag = experiment.plant(2, Fault::Lag, &[(Metric::CatchUp, 0.1)]);
    experiment.cells.last_mut().unwrap().priority = 5;
    let mut with_rounds = |rounds: u32, verdict| {
        experiment
            .trials
            .retain(|trial| trial.cell != lag || trial.round <= rounds);
        experiment.trials.last_mut().unwrap().check = check(verdict, "runs/last");
        status(&experiment)
    };
    assert_eq!(with_rounds(2, Validity::Unknown), Status::Unknown);
    assert_eq!(with_rounds(1, Validity::Valid), Status::Valid);
    assert_eq!(with_rounds(0, Validity::Valid), Status::Unknown);
}

#[test]
fn only_a_further_valid_run_replaces_an_unknown_one() {
    let mut experiment = checked_tuning(Some(0.9));
    let cell = experiment
        .cells
        .iter()
        .find(|cell| cell.method == Method::Check)
        .unwrap()
        .number;
    experiment.trials.retain(|trial| trial.cell != cell);
    let mut after = |verdict| {
        experiment.trials.push(Trial {
            check: check(verdict, &format!("runs/{verdict}")),
            ..Trial::new(cell, 1)
        });
        status(&experiment)
    };
    assert_eq!(after(Validity::Unknown), Status::Unknown);
    assert_eq!(after(Validity::Valid), Status::Valid);
    assert_eq!(after(Validity::Invalid), Status::Invalid);
    assert_eq!(after(Validity::Valid), Status::Invalid);
}

#[test]
fn a_recovery_without_a_time_is_not_judged_even_without_a_target() {
    let mut experiment = checked_tuning(None);
    experiment.change(0, Metric::Rto, |_| Measurement::default());
    assert_eq!(status(&experiment), Status::Unknown);
}

#[test]
fn a_figure_of_a_comparison_needs_values_and_not_only_samples() {
    for metric in [Metric::LostWrites, Metric::Cpu] {
        let mut experiment = comparison(&["a", "b"]);
        experiment.change(1, metric, |_| Measurement::default());
        assert_eq!(status(&experiment), Status::Unknown, "{metric:?}");
    }
}

#[test]
fn a_comparison_needs_the_rounds_that_were_asked_for_but_not_those_of_spare_time() {
    let mut experiment = comparison(&["a", "b"]);
    experiment.cells.iter_mut().for_each(|cell| cell.wanted = 5);
    assert_eq!(status(&experiment), Status::Unknown);
    experiment.extra_rounds = 2;
    assert_eq!(status(&experiment), Status::Valid);
}

#[test]
fn a_missing_part_neither_passes_nor_rules_out_every_setting() {
    for (rto_s, complete) in [(5.0, Status::Valid), (0.1, Status::Missed)] {
        let mut experiment = checked_tuning(Some(rto_s));
        assert_eq!(status(&experiment), complete);
        experiment.omit(Subject::Part, "2/2", "it is missing");
        assert_eq!(status(&experiment), Status::Unknown);
    }
}

#[test]
fn a_loss_is_tolerated_only_within_what_the_settings_permit() {
    for (span_s, expected) in [(0.5, Status::Valid), (5.0, Status::Invalid)] {
        let mut sweep = sweep();
        let mut run = valid_run(Some(Measurement::Measured(0.1)));
        (run.check.verdict, run.lost, run.lost_span_seconds) = (Validity::Invalid, 7, span_s);
        sweep.trials.pop();
        sweep
            .trials
            .push(Trial::from_run(&sweep.setup(&sweep.cells[5]), 3, &run));
        let conclusion = conclusion(&sweep);
        assert_eq!(conclusion.status(), expected);
        let mut tolerated = conclusion.with_outcome(Outcome::Tolerated);
        assert_eq!(
            tolerated.any(|item| item.reason.contains("lost 7 acknowledged writes")),
            expected == Status::Valid
        );
    }
}
