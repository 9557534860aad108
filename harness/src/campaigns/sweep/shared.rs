//! The next run: of one cell, or one that serves several. That is a deployment whose servers are killed and started again
//! with the settings of one cell after the other; their state stays, so nobody has to write it again.
//!
//! For each combination of settings there is first a time without faults, which is its control, if one is wanted, and the
//! warm-up of what follows; then the faults of its scenarios, each as soon as the store is as it was before the last one.
//! What belongs to a cell is a [`Stretch`] of the run, measured as a run of its own would be.

use super::common::Common;
use super::grid::Point;
use super::queue::Task;
use super::schedule::{self, MARGIN, RECOVERY, STEADY, Schedule};
use super::spec::SweepSpec;
use crate::run::judge::{Judged, judge_stretch, ledgers_of};
use crate::spec::{Span, Spec};
use nemesis::PlannedFault;
use rand::RngExt;
use results::sweep::{Interval, Repeat, Scenario, repeat};
use results::{Results, Stretch};
use std::collections::BTreeMap;
use std::time::Duration;

/// The load of one run, at the most: so much is lost when a sweep is killed.
pub const LONGEST: Duration = Duration::from_secs(240);
/// Checkpoints that come more often than this need no longer pause to be met at all ages.
const SHORT: f64 = 0.5;

/// A run to be made, with what it does for each cell that it serves.
pub struct PlannedRun<'a> {
    pub pieces: Vec<Piece<'a>>,
    pub spec: Spec,
    /// Of the load.
    pub expected: Duration,
    /// All of it is one cell's.
    is_own: bool,
}

/// What is done for one cell.
pub struct Piece<'a> {
    pub point: &'a Point,
    pub task: Task,
    /// The fault by which the servers got its settings; none: they began with them.
    changed_by: Option<u32>,
    /// The first fault after its beginning, and the last one of it.
    first: u32,
    last: u32,
    /// Of its beginning, what is left out.
    settling: Duration,
}

/// The cells that have the same settings.
struct Group<'a> {
    common: &'a Common,
    members: Vec<(&'a Point, Task)>,
}

impl<'a> PlannedRun<'a> {
    pub fn own(point: &'a Point, task: Task, planned: Schedule) -> Self {
        Self {
            pieces: vec![Piece {
                point,
                task,
                changed_by: None,
                first: 1,
                last: task.faults,
                settling: Duration::ZERO,
            }],
            spec: Spec {
                schedule: planned.faults,
                time: planned.time,
                ..point.spec.clone()
            },
            expected: planned.expected,
            is_own: true,
        }
    }

    /// For the first of these tasks and others that one deployment can serve with it, as many as fit into a time. `None` if
    /// it needs a run of its own.
    pub fn shared(
        sweep: &SweepSpec,
        tasks: &[(&'a Point, Task)],
        write_per_s: Option<f64>,
        most: Duration,
        seed: u64,
    ) -> Option<Self> {
        let groups = groups(sweep, tasks, write_per_s, most)?;
        let mut layout = Layout {
            sweep,
            write_per_s,
            faults: Vec::new(),
            earliest: Duration::ZERO,
            pause: Duration::ZERO,
            rng: workloads::seed::stream(seed, "shared"),
        };
        let mut pieces = Vec::new();
        let mut before: Option<&Common> = None;
        for group in &groups {
            layout.group(before, group, &mut pieces);
            before = Some(group.common);
        }
        let (faults, expected) = layout.end();
        let first = groups.first()?.members.first()?.0;
        let time = match faults.is_empty() {
            true => expected,
            false => expected.mul_f64(MARGIN),
        };
        Some(Self {
            pieces,
            expected,
            spec: Spec {
                name: format!("{}-shared", sweep.name),
                schedule: faults,
                time: Span(Duration::from_millis(time.as_millis() as u64)),
                ..first.spec.clone()
            },
            is_own: false,
        })
    }

    /// What it told of each cell; `None` of one whose settings the servers did not get.
    pub fn repeats(&self, judged: &Judged) -> Vec<Option<Repeat>> {
        let of_piece = |piece: &Piece| match self.is_own {
            true => {
                let scenario = piece.point.cell.scenario;
                Some(repeat(scenario, &judged.recorded, &judged.results))
            }
            false => piece.repeat(judged),
        };
        self.pieces.iter().map(of_piece).collect()
    }
}

impl Piece<'_> {
    /// Measured as if its part had been a run of its own.
    fn repeat(&self, judged: &Judged) -> Option<Repeat> {
        let Judged {
            recorded, results, ..
        } = judged;
        let stretch = self.stretch(results)?;
        let (mut part, measured) = judge_stretch(&stretch, recorded, results);
        if let Some(at_stake) = self.at_stake(&stretch, results) {
            part.ledgers = ledgers_of(&at_stake, recorded);
        }
        Some(Repeat {
            stretch: Some(stretch),
            ..repeat(self.point.cell.scenario, &part, &measured)
        })
    }

    /// Its part of the run; `None` if the servers did not get its settings.
    pub fn stretch(&self, results: &Results) -> Option<Stretch> {
        let nanos = |ms: f64| (ms * 1e6) as u64;
        let healed = |number: u32| {
            let fault = results.faults.iter().find(|fault| fault.id == number);
            fault.and_then(|fault| fault.healed_ms)
        };
        if let Some(number) = self.changed_by {
            healed(number)?;
        }
        let before = (1..self.first).filter_map(healed).reduce(f64::max);
        let from = before.map_or(results.marks.load_start, nanos);
        let later = results.faults.iter().filter(|fault| fault.id > self.last);
        let next = later.filter_map(|fault| fault.effective_ms);
        let to = next.reduce(f64::min).map_or(results.marks.load_end, nanos);
        Some(Stretch {
            from: (from + self.settling.as_nanos() as u64).min(to),
            to,
            faults: (self.last >= self.first).then_some((self.first, self.last)),
        })
    }

    /// The part of a stretch in which a loss of power could take something: what was acknowledged after it is for the next
    /// one to take. `None` if the cell has none, or it did not take effect.
    pub fn at_stake(&self, stretch: &Stretch, results: &Results) -> Option<Stretch> {
        let mut faults = results.faults.iter();
        let hit = faults.find(|fault| fault.id == self.last)?.effective_ms?;
        (self.point.cell.scenario == Scenario::PowerLoss).then_some(Stretch {
            to: (hit * 1e6) as u64,
            ..*stretch
        })
    }
}

/// The tasks by their settings, with those of the first task first; but one without checkpoints before all others, since only a
/// new deployment has none yet.
fn groups<'a>(
    sweep: &SweepSpec,
    tasks: &[(&'a Point, Task)],
    write_per_s: Option<f64>,
    most: Duration,
) -> Option<Vec<Group<'a>>> {
    let common = tasks.first()?.0.common.as_ref()?;
    let mut groups: Vec<Group> = Vec::new();
    let mut length = Duration::ZERO;
    let never = |point: &Point| point.cell.interval == Some(Interval::Never);
    for (point, _) in tasks {
        let Some(own) = point.common.as_ref().filter(|own| own.shares_with(common)) else {
            continue;
        };
        if groups.iter().any(|group| group.common == own) {
            continue;
        }
        let first_of = |at: &usize| {
            let cell = tasks[*at].0.cell.number;
            !tasks[..*at]
                .iter()
                .any(|(other, _)| other.cell.number == cell)
        };
        // What a loss of power took must be its own, so each of them is a task.
        let single = |at: &usize| tasks[*at].0.cell.scenario == Scenario::PowerLoss;
        let alike = (0..tasks.len()).filter(|at| tasks[*at].0.common.as_ref() == Some(own));
        let mut members = Vec::new();
        let mut longer = length + sweep.warmup.0 + RECOVERY + STEADY;
        for at in alike.filter(|at| single(at) || first_of(at)) {
            let (point, task) = tasks[at];
            let lasts = lasts(sweep, point, &task, write_per_s);
            if groups.is_empty() && members.is_empty() || longer + lasts <= most {
                longer += lasts;
                members.push((point, task));
            }
        }
        let another = never(point) && groups.iter().any(|group| never(group.members[0].0));
        if members.is_empty() || another {
            continue;
        }
        length = longer;
        members.sort_by_key(|(point, _)| point.cell.scenario != Scenario::Control);
        groups.push(Group {
            common: own,
            members,
        });
    }
    groups.sort_by_key(|group| !never(group.members[0].0));
    Some(groups)
}

/// What a task takes of the load, besides the change of settings.
fn lasts(sweep: &SweepSpec, point: &Point, task: &Task, write_per_s: Option<f64>) -> Duration {
    if point.cell.scenario == Scenario::Control {
        return sweep.control_time.0;
    }
    let pause = spread(sweep, point, task, write_per_s) / 2;
    let down = schedule::lasts(sweep, point.cell.scenario);
    (down + RECOVERY + STEADY + pause) * task.faults
}

/// Pauses differ by so much: the faults of a task, or of all tasks where each has one, are to take a whole interval
/// together, so that they meet checkpoints of all ages.
fn spread(sweep: &SweepSpec, point: &Point, task: &Task, write_per_s: Option<f64>) -> Duration {
    let most = sweep.spread.0;
    let Some(period) = schedule::period(point.cell.interval, write_per_s) else {
        return most;
    };
    let fault = (sweep.down.0 + RECOVERY + STEADY).as_secs_f64();
    let together = match point.cell.scenario {
        Scenario::PowerLoss => point.recoveries,
        _ => task.faults,
    };
    let share = period / f64::from(together.max(1)) - fault;
    let seconds = (2.0 * share).max(period.min(SHORT));
    Duration::try_from_secs_f64(seconds).map_or(most, |spread| spread.min(most))
}

/// The plan of a run while it is made.
struct Layout<'a, R> {
    sweep: &'a SweepSpec,
    write_per_s: Option<f64>,
    faults: Vec<PlannedFault>,
    /// When the next fault can come, if all recovers at once.
    earliest: Duration,
    /// What is still to pass before it.
    pause: Duration,
    rng: R,
}

impl<R: RngExt> Layout<'_, R> {
    fn group<'a>(
        &mut self,
        before: Option<&Common>,
        group: &Group<'a>,
        pieces: &mut Vec<Piece<'a>>,
    ) {
        let changed_by = before
            .and_then(|before| self.push(Scenario::KillAll, group.common.changed_from(before)));
        self.pause += self.sweep.warmup.0;
        for (point, task) in &group.members {
            let first = self.faults.len() as u32 + 1;
            let is_control = point.cell.scenario == Scenario::Control;
            if is_control {
                self.pause += self.sweep.control_time.0;
            }
            let spread = spread(self.sweep, point, task, self.write_per_s);
            for _ in 0..task.faults {
                self.pause += spread.mul_f64(self.rng.random());
                self.push(point.cell.scenario, BTreeMap::new());
            }
            pieces.push(Piece {
                point,
                task: *task,
                changed_by,
                first,
                last: self.faults.len() as u32,
                settling: match is_control {
                    true => self.sweep.warmup.0,
                    false => Duration::ZERO,
                },
            });
        }
    }

    /// Adds the fault of a scenario, if that has one; its number.
    fn push(&mut self, scenario: Scenario, settings: BTreeMap<String, String>) -> Option<u32> {
        let fault = schedule::bare(scenario)?;
        let lasts = schedule::lasts(self.sweep, scenario);
        self.take_pause();
        let number = self.faults.len() as u32 + 1;
        self.faults.push(PlannedFault {
            number,
            start_ms: self.earliest.as_millis() as u64,
            duration_ms: lasts.as_millis() as u64,
            steady_within_ms: Some(self.sweep.gap.millis()),
            settings,
            ..fault
        });
        self.earliest += lasts;
        Some(number)
    }

    fn take_pause(&mut self) {
        let pause = std::mem::take(&mut self.pause);
        if let Some(last) = self.faults.last_mut() {
            last.pause_ms = pause.as_millis() as u64;
        }
        self.earliest += pause;
    }

    /// With how long it takes.
    fn end(mut self) -> (Vec<PlannedFault>, Duration) {
        self.take_pause();
        let recovering = (RECOVERY + STEADY) * self.faults.len() as u32;
        (self.faults, self.earliest + recovering)
    }
}

#[cfg(test)]
mod tests;

#[deprecated(note = "it is called PlannedRun")]
pub type SharedRun<'a> = PlannedRun<'a>;
