//! The released functions of a sweep's queue, on top of the queue of an experiment.

use crate::campaigns::experiment::queue;
use crate::campaigns::sweep::grid::GridPoint;
use crate::campaigns::sweep::planned;
use crate::campaigns::sweep::queue::Task;
use results::experiment::Experiment;
use results::sweep::{Cell, Repeat, Scenario, Sweep};

fn experiment(points: &[GridPoint], done: &[Repeat], seed: u64) -> Experiment {
    let mut experiment = planned(
        &Sweep {
            seed,
            repeats: done.to_vec(),
            ..Sweep::default()
        },
        points,
    );
    // The released queue never repeats a run because of its verdict.
    for trial in &mut experiment.trials {
        (trial.is_shared, trial.check) = (false, None);
    }
    experiment.earlier_trials = 0;
    experiment
}

/// Returns the tasks that remain of the plan, and those that make up for missing recoveries.
fn due(points: &[GridPoint], done: &[Repeat], seed: u64) -> (Vec<Task>, Vec<Task>) {
    let is_planned = |task: &Task| {
        points
            .iter()
            .any(|point| point.cell.number == task.cell && task.number <= point.runs())
    };
    queue::due(&experiment(points, done, seed))
        .into_iter()
        .partition(is_planned)
}

pub(crate) fn planned_tasks(points: &[GridPoint], done: &[Repeat], seed: u64) -> Vec<Task> {
    due(points, done, seed).0
}

pub(super) fn extra_tasks(points: &[GridPoint], done: &[Repeat], seed: u64) -> Vec<Task> {
    due(points, done, seed).1
}

pub(super) fn sort_by_need(
    tasks: Vec<Task>,
    points: &[GridPoint],
    done: &[Repeat],
    precision: f64,
) -> Vec<Task> {
    queue::by_need(&experiment(points, done, 0), tasks, precision)
}

pub(super) fn next_task(point: &GridPoint, done: &[Repeat], seed: u64) -> Task {
    let experiment = experiment(std::slice::from_ref(point), done, seed);
    let cell = &experiment.cells[0];
    queue::task(
        &experiment,
        cell,
        cell.wanted.saturating_sub(experiment.sample_count(cell)),
    )
}

/// Returns the half-width of the 95 % interval of a cell's mean, relative to the mean.
pub fn relative_half_width(cell: &Cell, done: &[Repeat]) -> f64 {
    let experiment = Experiment::from_sweep(&Sweep {
        cells: vec![cell.clone()],
        repeats: done.to_vec(),
        ..Sweep::default()
    });
    results::experiment::relative_half_width(&experiment, &experiment.cells[0])
}

/// Returns how much a run counts towards [`Cell::wanted`].
pub fn contribution(scenario: Scenario, repeat: &Repeat) -> u32 {
    match scenario {
        Scenario::Control => u32::from(!repeat.run.is_empty()),
        _ => repeat.recoveries.len() as u32,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::TestSpec;
    use results::sweep::{Recovered, WaitTime};

    fn point(number: u32, per_run: u32, recoveries: u32) -> GridPoint {
        GridPoint {
            cell: Cell {
                number,
                scenario: match per_run {
                    0 => Scenario::Control,
                    _ => Scenario::KillAll,
                },
                settings: Default::default(),
                interval: None,
                durability: None,
                wanted: 0,
            },
            spec: TestSpec::default(),
            recoveries,
            per_run,
            common: None,
        }
    }

    fn done(task: &Task, recoveries: usize) -> Repeat {
        Repeat {
            cell: task.cell,
            number: task.number,
            run: "runs/x".into(),
            recoveries: vec![Recovered::default(); recoveries],
            ..Repeat::default()
        }
    }

    #[test]
    fn finished_runs_are_not_planned_again_and_the_rest_keep_their_order_and_seeds() {
        let points = [point(1, 0, 3), point(2, 5, 12)];
        let all = planned_tasks(&points, &[], 42);
        assert_eq!(all.len(), 6);
        let faults: u32 = all.iter().map(|task| task.faults).sum();
        assert_eq!(faults, 12);
        for round in all.chunks(2) {
            assert!(
                round[0].cell != round[1].cell && round[0].seed == round[1].seed,
                "{all:?}"
            );
        }
        let finished: Vec<Repeat> = all[..2].iter().map(|task| done(task, 5)).collect();
        assert_eq!(planned_tasks(&points, &finished, 42), all[2..]);
        assert_ne!(planned_tasks(&points, &[], 43), all);
    }

    #[test]
    fn a_cell_that_lacks_recoveries_gets_more_runs_up_to_a_bound() {
        let points = [point(1, 5, 10)];
        let mut finished = Vec::new();
        for task in planned_tasks(&points, &[], 42) {
            finished.push(done(&task, 4));
        }
        let more = extra_tasks(&points, &finished, 42);
        assert_eq!((more.len(), more[0].number), (1, 3));
        finished.push(done(&more[0], 0));
        assert_eq!(extra_tasks(&points, &finished, 42), []);
    }

    #[test]
    fn imprecise_cells_run_first_and_precise_ones_are_skipped() {
        let points = [point(1, 5, 20), point(2, 5, 20), point(3, 5, 20)];
        let after = |cell: u32, times: [f64; 5]| {
            let tasks = planned_tasks(&points, &[], 42);
            let task = tasks.iter().find(|task| task.cell == cell).unwrap();
            let mut repeat = done(task, 5);
            for (recovery, ms) in repeat.recoveries.iter_mut().zip(times) {
                recovery.service = Some(WaitTime::Ms(ms));
            }
            repeat
        };
        let is_done = [
            after(1, [100.0, 101.0, 99.0, 100.0, 100.0]),
            after(2, [100.0, 300.0, 50.0, 90.0, 200.0]),
        ];
        let tasks = planned_tasks(&points, &is_done, 42);
        let needed = sort_by_need(tasks, &points, &is_done, 0.1);
        let cells: Vec<u32> = needed.iter().map(|task| task.cell).collect();
        assert_eq!(cells, [3, 3, 3, 3, 2, 2, 2]);
    }

    #[test]
    fn a_cell_with_enough_recoveries_gets_no_extra_runs() {
        let points = [point(1, 5, 10)];
        let finished: Vec<Repeat> = planned_tasks(&points, &[], 42)
            .iter()
            .map(|task| done(task, 5))
            .collect();
        assert_eq!(extra_tasks(&points, &finished, 42), []);
        assert_eq!(next_task(&points[0], &finished, 42).number, 3);
    }
}
