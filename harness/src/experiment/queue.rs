//! Chooses the next trials. The choice depends only on the recorded trials and on the time that is left, so an interruption does
//! not change it.
//!
//! Trials come in [rounds](results::trials), so every cell is measured once before any is repeated. If time is short, the cells with
//! the lowest priority are left out entirely, so that the others get all their samples.

use checker::Validity;
use itertools::Itertools;
use results::TargetStatus;
use results::experiment::{
    Cell, Doubt, Experiment, Fault, MIN_SAMPLES, Method, Outcome, Summary, Trial,
    relative_half_width,
};
use results::statistics::mean;
use results::trials;
use std::collections::HashMap;

/// A trial may yield fewer samples than planned. A cell gets up to this share of extra trials, and at least one.
const EXTRA_TRIALS_SHARE: f64 = 0.5;
/// A further round in a shared run needs no deployment and no change of settings, so it takes about this share of the time.
const JOINED_ROUND_SHARE: f64 = 0.5;
/// Estimates can be far too low, so optional trials wait while the required ones need more than this share of the time that is left.
const MAX_REQUIRED_SHARE: f64 = 0.5;
/// A recovery time that is still too close to its target with this many samples stays undecided.
const MAX_SAMPLES: u32 = 20;

/// A pending trial of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Task {
    pub cell: u32,
    /// The number of the trial within its cell, from 1. That is its round.
    pub number: u32,
    pub faults: u32,
    pub seed: u64,
}

/// Returns the tasks that are due and fit into the time, in order.
pub(crate) fn next(experiment: &Experiment, left_s: f64) -> Vec<Task> {
    let mut tasks = due(experiment);
    if experiment.budget_s.is_some() {
        tasks = within_time(experiment, tasks, left_s);
        // In a shared run, these could use up the time before the tasks that the answer needs.
        if !tasks.iter().all(|task| only_refines(experiment, task)) {
            tasks.retain(|task| !only_refines(experiment, task));
        }
    }
    if let Some(precision) = experiment.precision {
        tasks = by_need(experiment, tasks, precision);
    }
    tasks
}

/// Returns whether a task repeats an optional run of a fault to which no target applies.
fn only_refines(experiment: &Experiment, task: &Task) -> bool {
    let is_judged = |cell: &Cell| experiment.judged.contains(&cell.fault);
    Level::new(experiment, task).is_repeated_run
        && !experiment.cell(task.cell).is_some_and(is_judged)
}

/// Returns all tasks that remain, in order.
pub(crate) fn due(experiment: &Experiment) -> Vec<Task> {
    let mut tasks = Vec::from_iter(
        experiment
            .cells
            .iter()
            .filter(|cell| !experiment.has_given_up(cell.variant))
            .filter(|cell| !experiment.is_ruled_out(cell.variant))
            .flat_map(|cell| remaining(experiment, cell, experiment.wanted_samples(cell))),
    );
    tasks.extend(deciding(experiment, &tasks));
    let mut rounds = HashMap::new();
    tasks.sort_by_cached_key(|task| {
        let order = rounds
            .entry(task.number)
            .or_insert_with(|| random_order(experiment, task.number));
        turn(experiment, task, order.get(&task.cell).copied())
    });
    tasks
}

/// Returns the expected time of all tasks that remain.
pub(crate) fn remaining_s(experiment: &Experiment) -> f64 {
    due(experiment)
        .iter()
        .map(|task| task_s(experiment, task))
        .sum()
}

/// Returns the expected time of the tasks that an answer still needs.
pub(crate) fn required_s(experiment: &Experiment) -> f64 {
    let due = due(experiment).into_iter();
    let required = due.filter(|task| Level::new(experiment, task) == Level::REQUIRED);
    required.map(|task| task_s(experiment, &task)).sum()
}

/// The position of a task in the queue.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    /// A doubt about a verdict is settled before anything else, and so is a question that may change the plan.
    is_routine: bool,
    /// The round, except that a tuning's runs repeat their cells together. Required ones do so right after the first round, because
    /// a whole run would not fit into what the crashes leave of a tight budget. Optional ones wait for the last round of crashes.
    stage: u32,
    /// Crashes come first, because they show what a store loses by design.
    is_run: bool,
    round: u32,
    /// In the first round, the most important trials show how long the others will take.
    priority: u32,
    random: Option<usize>,
}

/// Returns the position of each cell in a round.
fn random_order(experiment: &Experiment, round: u32) -> HashMap<u32, usize> {
    let cells = experiment.cells.iter().map(|cell| cell.number);
    trials::order(experiment.seed, round, cells)
        .into_iter()
        .zip(0..)
        .collect()
}

fn turn(experiment: &Experiment, task: &Task, random: Option<usize>) -> Turn {
    let cell = experiment.cell(task.cell);
    let is_next = task.number == last_round(experiment, task.cell) + 1;
    // A comparison keeps its rounds whole, and everything within them in random order.
    let is_run =
        !experiment.is_comparison() && cell.is_some_and(|cell| cell.method != Method::Crash);
    let is_joined = is_run && task.number > 1 && experiment.budget_s.is_some();
    let goes_first = task.number == 1 && cell.is_some_and(|cell| cell.goes_first);
    let stage = if !is_joined {
        task.number
    } else if cell.is_some_and(|cell| cell.priority == 0) {
        1
    } else {
        task.number.max(MIN_SAMPLES)
    };
    Turn {
        is_routine: !(goes_first || is_next && awaits_own_run(experiment, task.cell)),
        stage,
        is_run,
        round: task.number,
        priority: cell.map_or(0, |cell| if task.number == 1 { cell.priority } else { 0 }),
        random,
    }
}

fn last_round(experiment: &Experiment, cell: u32) -> u32 {
    experiment
        .trials_of(cell)
        .map(|trial| trial.round)
        .max()
        .unwrap_or(0)
}

/// Returns the next task of a cell, for up to this many samples.
pub(crate) fn task(experiment: &Experiment, cell: &Cell, samples: u32) -> Task {
    numbered(
        experiment,
        cell,
        last_round(experiment, cell.number) + 1,
        samples,
    )
}

fn numbered(experiment: &Experiment, cell: &Cell, number: u32, samples: u32) -> Task {
    let faults = if cell.fault == Fault::Control {
        0
    } else {
        samples.clamp(1, cell.per_trial)
    };
    Task {
        cell: cell.number,
        number,
        faults,
        seed: trials::seed(experiment.seed, number),
    }
}

/// Returns the tasks that give a cell this many samples, if each of them succeeds.
fn remaining(experiment: &Experiment, cell: &Cell, wanted: u32) -> Vec<Task> {
    let planned = wanted.div_ceil(cell.per_trial);
    let max_trials = planned + (f64::from(planned) * EXTRA_TRIALS_SHARE).ceil() as u32;
    let trials_left = max_trials.saturating_sub(experiment.attempts(cell));
    let missing = wanted.saturating_sub(experiment.sample_count(cell));
    let count = missing
        .div_ceil(cell.per_trial)
        .min(trials_left)
        .max(awaits_own_run(experiment, cell.number).into());
    let first = last_round(experiment, cell.number) + 1;
    (0..count)
        .map(|index| {
            numbered(
                experiment,
                cell,
                first + index,
                missing - index * cell.per_trial,
            )
        })
        .collect()
}

/// Returns the tasks beyond the plan that could decide an open answer. They wait until the required cells are complete, except for a
/// reserve when every planned variant misses a target.
fn deciding(experiment: &Experiment, planned: &[Task]) -> Vec<Task> {
    let planned = Vec::from_iter(planned.iter().filter_map(|task| experiment.cell(task.cell)));
    let has_required = planned.iter().any(|cell| cell.priority == 0);
    let has_reserve = experiment.cells.iter().any(|cell| cell.wanted == 0);
    if experiment.budget_s.is_none() || has_required && !has_reserve {
        return Vec::new();
    }
    let is_timed =
        |cell: &Cell| cell.method != Method::Check && experiment.judged.contains(&cell.fault);
    let summary = Summary::new(experiment);
    let open = &summary.advice.open;
    let is_met = |cell: &Cell| {
        summary
            .row(cell.variant)
            .is_some_and(|row| row.meets_target_after(cell.fault))
    };
    let is_candidate = |cell: &Cell| {
        let is_missed = summary
            .row(cell.variant)
            .is_some_and(|row| row.status == TargetStatus::Missed);
        open.contains(&cell.variant) || experiment.sample_count(cell) > 0 && !is_missed
    };
    let needs_reserve = !planned
        .iter()
        .any(|cell| is_timed(cell) && is_candidate(cell));
    // One slow recovery must not rule out the last candidate.
    let is_begun_reserve =
        |cell: &Cell| cell.wanted == 0 && (1..MIN_SAMPLES).contains(&experiment.sample_count(cell));
    // The optional cells of a reserve follow once it has been begun.
    let is_optional_reserve = |cell: &&Cell| cell.wanted == 0 && cell.priority > 0;
    let cells = experiment
        .cells
        .iter()
        .filter(|cell| !is_optional_reserve(cell))
        .filter(|cell| {
            (open.contains(&cell.variant) || is_begun_reserve(cell)) && !planned.contains(cell)
        });
    let tasks = cells.flat_map(|cell| {
        let count = experiment.sample_count(cell);
        let wanted = match cell.wanted {
            0 if count < MIN_SAMPLES && needs_reserve => MIN_SAMPLES,
            _ if has_required => 0,
            _ if is_timed(cell) && count > 0 && !is_met(cell) => {
                MAX_SAMPLES.min(count + cell.per_trial)
            }
            _ => 0,
        };
        remaining(experiment, cell, wanted)
    });
    if has_required {
        return tasks.collect();
    }
    let doubted = experiment
        .cells
        .iter()
        .filter(|cell| is_doubted(experiment, &summary, cell) && !planned.contains(cell));
    let checks = doubted.flat_map(|cell| {
        remaining(
            experiment,
            cell,
            MAX_SAMPLES.min(experiment.sample_count(cell) + 1),
        )
    });
    let tasks = Vec::from_iter(tasks.chain(checks));
    if !tasks.is_empty() || !planned.is_empty() {
        return tasks;
    }
    confirming(experiment, &summary)
}

/// Returns one more task for each time that a target of the advised variant applies to. It gets what is left of the budget.
fn confirming(experiment: &Experiment, summary: &Summary) -> Vec<Task> {
    let Some(row) = summary
        .advice
        .chosen
        .and_then(|variant| summary.row(variant))
    else {
        return Vec::new();
    };
    // More samples of a shorter log would not confirm a prediction.
    let is_sampled = |cell: &&Cell| {
        let mut targets = row.targets.iter();
        cell.variant == row.variant
            && cell.method != Method::Check
            && targets
                .any(|target| target.fault == Some(cell.fault) && target.reading.is_measured())
    };
    if experiment.tuning.is_none() || !summary.violations.is_empty() {
        return Vec::new();
    }
    let cells = experiment.cells.iter().filter(is_sampled);
    cells
        .flat_map(|cell| {
            let wanted = MAX_SAMPLES.min(experiment.sample_count(cell) + cell.per_trial);
            remaining(experiment, cell, wanted)
        })
        .collect()
}

/// Returns whether a check has had one slow recovery that the answer depends on.
fn is_doubted(experiment: &Experiment, summary: &Summary, cell: &Cell) -> bool {
    let may_decide =
        experiment.variants[cell.variant].is_current || summary.advice.outcome == Outcome::Unsure;
    let mut targets = summary
        .row(cell.variant)
        .into_iter()
        .flat_map(|row| &row.targets);
    cell.method == Method::Check
        && !experiment.is_ruled_out(cell.variant)
        && may_decide
        && targets.any(|target| {
            target.fault == Some(cell.fault) && target.doubt == Some(Doubt::OneCheckedRun)
        })
}

fn has_failed(trial: &Trial) -> bool {
    trial
        .check
        .as_ref()
        .is_none_or(|check| check.verdict != Validity::Valid)
}

/// Returns whether a cell was part of a shared run that was not valid, and has not run alone.
fn awaits_own_run(experiment: &Experiment, cell: u32) -> bool {
    let mut trials = experiment.trials_of(cell);
    trials
        .clone()
        .any(|trial| trial.is_shared && has_failed(trial))
        && trials.all(|trial| trial.is_shared)
}

/// Returns whether a cell must not share a run, because it may be why one has failed.
pub(crate) fn runs_alone(experiment: &Experiment, cell: u32) -> bool {
    awaits_own_run(experiment, cell)
        || experiment
            .trials_of(cell)
            .any(|trial| !trial.is_shared && has_failed(trial))
}

/// The importance of a task if time is short. The lowest come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Level {
    /// An optional run is judged with one sample, so the first samples of all come before any further one.
    is_repeated_run: bool,
    priority: u32,
}

impl Level {
    const REQUIRED: Self = Self {
        is_repeated_run: false,
        priority: 0,
    };

    fn new(experiment: &Experiment, task: &Task) -> Self {
        experiment
            .cell(task.cell)
            .map_or(Self::REQUIRED, |cell| Self {
                is_repeated_run: cell.priority > 0 && cell.method == Method::Run && task.number > 1,
                priority: cell.priority,
            })
    }
}

/// Keeps the priorities whose tasks all fit into the time. If there are none, it keeps the tasks that fit by themselves.
fn within_time(experiment: &Experiment, mut tasks: Vec<Task>, left_s: f64) -> Vec<Task> {
    let cost = |task: &Task| (Level::new(experiment, task), task_s(experiment, task));
    let levels = tasks.iter().map(cost).into_grouping_map().sum();
    let is_pressed = levels
        .get(&Level::REQUIRED)
        .is_some_and(|required_s| *required_s > MAX_REQUIRED_SHARE * left_s);
    let (mut admitted, mut spare_s) = (Vec::new(), left_s);
    for (priority, seconds) in levels.into_iter().sorted_by_key(|(priority, _)| *priority) {
        if priority == Level::REQUIRED || (!is_pressed && seconds <= spare_s) {
            admitted.push(priority);
            spare_s -= seconds;
        }
    }
    // The estimate of a first trial is rough, and without that trial there is nothing at all.
    let has_begun = experiment
        .trials
        .iter()
        .any(|trial| experiment.cell(trial.cell).is_some());
    let fits = |task: &Task| {
        if has_begun {
            trial_s(experiment, task) <= left_s
        } else {
            left_s > 0.0
        }
    };
    tasks.retain(fits);
    if tasks.iter().any(|task| admitted.contains(&cost(task).0)) {
        tasks.retain(|task| admitted.contains(&cost(task).0));
    }
    tasks
}

/// Returns the time that a task is expected to add.
fn task_s(experiment: &Experiment, task: &Task) -> f64 {
    let Some(cell) = experiment.cell(task.cell) else {
        return 0.0;
    };
    let joins_previous_round = task.number > last_round(experiment, cell.number) + 1
        && experiment
            .trials_of(cell.number)
            .any(|trial| trial.is_shared);
    let share = if joins_previous_round {
        JOINED_ROUND_SHARE
    } else {
        1.0
    };
    share * expected_s(experiment, cell)
}

/// Returns the expected time of the trial that a task is a part of. The cells of a crash share it, and so do those of a comparison's run.
fn trial_s(experiment: &Experiment, task: &Task) -> f64 {
    let Some(own) = experiment.cell(task.cell) else {
        return 0.0;
    };
    let is_shared = own.method == Method::Crash || experiment.is_comparison();
    let is_part = |cell: &&Cell| {
        *cell == own || is_shared && (cell.variant, cell.method) == (own.variant, own.method)
    };
    experiment
        .cells
        .iter()
        .filter(is_part)
        .map(|cell| expected_s(experiment, cell))
        .sum()
}

/// Returns the mean time of a cell's trials. Before the first, its estimate is corrected by how those of other cells have held.
fn expected_s(experiment: &Experiment, cell: &Cell) -> f64 {
    if let Some(seconds) = measured_s(experiment, cell) {
        return seconds;
    }
    let cells = experiment.cells.iter();
    let similar = cells.clone().filter(|other| other.method == cell.method);
    // A slow machine delays trials of every kind, but the speed of one kind says little about that of another.
    let of_any_kind = || Some(slowdown(experiment, cells)?.max(1.0));
    let factor = slowdown(experiment, similar).or_else(of_any_kind);
    cell.estimate_s * factor.unwrap_or(1.0)
}

fn measured_s(experiment: &Experiment, cell: &Cell) -> Option<f64> {
    let trials = experiment.trials_of(cell.number);
    mean(&Vec::from_iter(trials.map(|trial| trial.seconds)))
}

/// Returns the factor by which the trials of these cells have exceeded their estimates, if they have had any.
fn slowdown<'a>(experiment: &Experiment, cells: impl Iterator<Item = &'a Cell>) -> Option<f64> {
    let (measured, estimated): (Vec<f64>, Vec<f64>) = cells
        .filter(|cell| cell.estimate_s > 0.0)
        .filter_map(|cell| Some((measured_s(experiment, cell)?, cell.estimate_s)))
        .unzip();
    Some(mean(&measured)? / mean(&estimated)?)
}

/// Keeps the tasks whose cells have not reached the precision, the least precise first. Controls are always kept.
fn by_need(experiment: &Experiment, tasks: Vec<Task>, precision: f64) -> Vec<Task> {
    let width = |task: &Task| match experiment.cell(task.cell) {
        Some(cell) if !awaits_own_run(experiment, cell.number) => {
            relative_half_width(experiment, cell)
        }
        _ => f64::INFINITY,
    };
    let needed = tasks
        .into_iter()
        .map(|task| (width(&task), task))
        .filter(|(width, _)| *width > precision);
    // The sort is stable, so ties keep their random order.
    needed
        .sorted_by(|a, b| b.0.total_cmp(&a.0))
        .map(|(_, task)| task)
        .collect()
}

#[cfg(test)]
mod tests;
