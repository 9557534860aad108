//! Orders the remaining runs in [rounds](results::trials), each with one run of every cell. The order and the seeds
//! derive from the sweep's seed, so an interruption does not change them.

use super::grid::GridPoint;
use results::sweep::{Cell, Repeat, Scenario, Summary};
use results::trials;

#[doc(hidden)]
pub use crate::compat::campaigns_sweep_queue::*;

/// A pending run of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Task {
    pub cell: u32,
    /// The number of the run within its cell, from 1.
    pub number: u32,
    pub faults: u32,
    pub seed: u64,
}

/// A run may yield fewer recoveries than it has faults. A cell gets up to this share of extra runs, and at least one.
const EXTRA_RUNS_SHARE: f64 = 0.5;

/// Returns the planned runs that remain, in order.
pub(crate) fn planned_tasks(points: &[GridPoint], done: &[Repeat], seed: u64) -> Vec<Task> {
    let rounds = 1..=points.iter().map(GridPoint::runs).max().unwrap_or_default();
    let mut tasks = Vec::from_iter(rounds.flat_map(|round| {
        let due = points.iter().filter(|point| round <= point.runs());
        trials::order(seed, round, due.map(|point| task(point, round, seed)))
    }));
    let is_done = |task: &Task| {
        done.iter()
            .any(|repeat| (repeat.cell, repeat.number) == (task.cell, task.number))
    };
    tasks.retain(|task| !is_done(task));
    tasks
}

/// Minimum number of recoveries for a confidence interval.
const MIN_RECOVERIES: u64 = 5;

/// Keeps the tasks whose cells have not [reached](relative_half_width) the precision, the least precise first. Controls
/// are always kept.
pub(crate) fn sort_by_need(
    tasks: Vec<Task>,
    points: &[GridPoint],
    done: &[Repeat],
    precision: f64,
) -> Vec<Task> {
    let cell_width = |cell: u32| {
        let point = points.iter().find(|point| point.cell.number == cell);
        point.map_or(f64::INFINITY, |point| {
            relative_half_width(&point.cell, done)
        })
    };
    let mut needed: Vec<(f64, Task)> = tasks
        .into_iter()
        .map(|task| (cell_width(task.cell), task))
        .filter(|(width, _)| *width > precision)
        .collect();
    // The sort is stable, so ties keep their random order.
    needed.sort_by(|a, b| b.0.total_cmp(&a.0));
    needed.into_iter().map(|(_, task)| task).collect()
}

/// Returns the half-width of the 95 % interval of a cell's mean, relative to the mean.
pub fn relative_half_width(cell: &Cell, done: &[Repeat]) -> f64 {
    let measure = cell.scenario.measure();
    let of = |repeat: &&Repeat| repeat.cell == cell.number;
    let recovery_times = done
        .iter()
        .filter(of)
        .flat_map(|record| record.waited(measure));
    let summary = Summary::new(&Vec::from_iter(recovery_times));
    let known = summary
        .mean_ms
        .zip(summary.mean_low_ms.zip(summary.mean_high_ms));
    match known {
        Some((mean, (low, high))) if summary.n >= MIN_RECOVERIES && mean > 0.0 => {
            (high - mean).max(mean - low) / mean
        }
        _ => f64::INFINITY,
    }
}

/// Returns an extra run for each cell that has had its planned runs and still lacks recoveries.
pub(crate) fn extra_tasks(points: &[GridPoint], done: &[Repeat], seed: u64) -> Vec<Task> {
    let lacking = points.iter().filter(|point| {
        let of = done
            .iter()
            .filter(|repeat| repeat.cell == point.cell.number);
        let max = point.runs() + (point.runs() as f64 * EXTRA_RUNS_SHARE).ceil() as u32;
        let (runs, found) = of.fold((0, 0), |(runs, found), repeat| {
            (runs + 1, found + contribution(point.cell.scenario, repeat))
        });
        found < point.recoveries && runs < max
    });
    lacking.map(|point| next_task(point, done, seed)).collect()
}

/// Returns the next run of a cell.
pub(crate) fn next_task(point: &GridPoint, done: &[Repeat], seed: u64) -> Task {
    let of = done
        .iter()
        .filter(|repeat| repeat.cell == point.cell.number);
    let number = of.map(|repeat| repeat.number).max().unwrap_or_default() + 1;
    task(point, number, seed)
}

/// Returns how much a run counts towards [`Cell::wanted`].
pub fn contribution(scenario: Scenario, repeat: &Repeat) -> u32 {
    match scenario {
        Scenario::Control => u32::from(!repeat.run.is_empty()),
        _ => repeat.recoveries.len() as u32,
    }
}

fn task(point: &GridPoint, number: u32, seed: u64) -> Task {
    let cell = point.cell.number;
    // The last planned run only needs the remaining faults.
    let before = point.per_run * (number - 1);
    let left = point.recoveries.saturating_sub(before);
    Task {
        cell,
        number,
        faults: match point.per_run {
            0 => 0,
            max => left.clamp(1, max),
        },
        seed: trials::seed(seed, number),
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
