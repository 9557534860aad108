//! Lays out a run, for one cell or for several. In a shared run, the servers are restarted with the settings of one
//! cell after the other and keep their state, so it is written only once.
//!
//! Each combination of settings starts with a period without faults, which is the warm-up and, if requested, the
//! control. The faults of its cells follow, each as soon as the store is steady again. A cell's part of the run is
//! a [`RunInterval`], which is measured like a separate run.

use super::schedule::{self, MARGIN, RECOVERY, STEADY, Schedule};
use super::shared_setup::SharedSetup;
use super::{CellPlan, Pace};
use crate::experiment::queue::Task;
use crate::run::checks::evaluation::{CheckedRun, ledgers_of, measure_interval};
use crate::spec::{Span, TestSpec};
use nemesis::ScheduledFault;
use rand::RngExt;
use results::experiment::{Fault, Interval, Observation};
use results::{Results, RunInterval};
use std::collections::BTreeMap;
use std::time::Duration;

/// Maximum duration of a run's load, which bounds the work that is lost when an experiment is killed.
pub const MAX_LOAD_TIME: Duration = Duration::from_secs(240);
/// Minimum range of the pauses between faults, in seconds, unless the checkpoint interval is even shorter.
const MIN_SPREAD_S: f64 = 0.5;
/// A cluster is assumed to accept this multiple of its background load, and at least this many writes per second.
const FULL_SPEED_FACTOR: f64 = 4.0;
const MIN_FULL_SPEED: f64 = 1_000.0;

/// A planned run, with a segment for each cell that it serves.
pub(super) struct PlannedRun<'a> {
    /// The segments of the run, one for each cell.
    pub segments: Vec<CellSegment<'a>>,
    pub spec: TestSpec,
    /// Expected duration of the load.
    pub expected: Duration,
    /// Whether the whole run belongs to one cell.
    is_own: bool,
}

/// The part of a run that belongs to one cell.
pub(super) struct CellSegment<'a> {
    pub plan: &'a CellPlan,
    pub task: Task,
    pub bounds: SegmentBounds,
}

/// The faults that delimit a segment.
#[derive(Clone, Copy)]
pub(super) struct SegmentBounds {
    /// The fault that applied its settings, or `None` if the servers started with them.
    changed_by: Option<u32>,
    /// The numbers of its first and last fault.
    first: u32,
    last: u32,
    /// Time at its start that is not measured.
    settling: Duration,
}

pub(super) enum SegmentOutcome {
    Observed(Box<Observation>),
    /// The restart that applies its settings did not succeed.
    NotApplied,
    /// The run ended before its turn.
    NotReached,
}

/// The cells that have the same settings.
pub(super) struct Group<'a> {
    pub common: &'a SharedSetup,
    pub members: Vec<(&'a CellPlan, Task)>,
}

impl<'a> PlannedRun<'a> {
    pub fn own(plan: &'a CellPlan, task: Task, planned: Schedule) -> Self {
        Self {
            segments: vec![CellSegment {
                plan,
                task,
                bounds: SegmentBounds {
                    changed_by: None,
                    first: 1,
                    last: task.faults,
                    settling: Duration::ZERO,
                },
            }],
            spec: TestSpec {
                schedule: (planned.faults.into_iter())
                    .map(ScheduledFault::until_failover)
                    .collect(),
                time: planned.time,
                ..plan.spec.clone()
            },
            expected: planned.expected,
            is_own: true,
        }
    }

    /// Plans a run in which these groups follow each other.
    ///
    /// # Panics
    /// If there is no group.
    pub fn shared(pace: &Pace, groups: &[Group<'a>], seed: u64) -> Self {
        let mut layout = Layout {
            pace,
            faults: Vec::new(),
            earliest: Duration::ZERO,
            pause: Duration::ZERO,
            overrun: Duration::ZERO,
            rng: workloads::seed::stream(seed, "shared"),
        };
        let mut segments = Vec::new();
        let mut before: Option<&SharedSetup> = None;
        for group in groups {
            layout.group(before, group, &mut segments);
            before = Some(group.common);
        }
        let (faults, expected) = layout.end();
        let first = groups[0].members[0].0;
        let time = if faults.is_empty() {
            expected
        } else {
            expected.mul_f64(MARGIN)
        };
        Self {
            segments,
            expected,
            spec: TestSpec {
                name: format!("{}-shared", pace.name),
                schedule: faults,
                time: Span(Duration::from_millis(time.as_millis() as u64)),
                ..first.spec.clone()
            },
            is_own: false,
        }
    }

    /// Returns what the run shows about each of its cells.
    pub fn outcomes(&self, checked: &CheckedRun) -> Vec<SegmentOutcome> {
        let CheckedRun {
            recorded, results, ..
        } = checked;
        let outcome = |(position, segment): (usize, &CellSegment)| {
            if self.is_own {
                return SegmentOutcome::Observed(
                    Observation::new(segment.plan.cell.fault, recorded, results).into(),
                );
            }
            // The first cell always gets a trial, so that an experiment cannot repeat one run for ever.
            if position > 0 && !segment.was_reached(results) {
                return SegmentOutcome::NotReached;
            }
            segment.observe(checked)
        };
        self.segments.iter().enumerate().map(outcome).collect()
    }
}

impl CellSegment<'_> {
    /// Measures the segment as if it were a separate run.
    fn observe(&self, checked: &CheckedRun) -> SegmentOutcome {
        let CheckedRun {
            recorded, results, ..
        } = checked;
        let Some(interval) = self.interval(results) else {
            return SegmentOutcome::NotApplied;
        };
        let (mut part, measured) = measure_interval(&interval, recorded, results);
        if let Some(at_stake) = self.at_stake(&interval, results) {
            part.ledgers = ledgers_of(&at_stake, recorded);
        }
        SegmentOutcome::Observed(Box::new(Observation {
            run_interval: Some(interval),
            ..Observation::new(self.plan.cell.fault, &part, &measured)
        }))
    }

    /// Returns whether the run has got as far as this segment. It skips its last faults if the earlier ones take too long.
    pub fn was_reached(&self, results: &Results) -> bool {
        let SegmentBounds {
            changed_by,
            first,
            last,
            ..
        } = self.bounds;
        let has_begun = |number: u32| results.faults.iter().any(|fault| fault.id == number);
        // Settings that could not be applied are a failure of their cells.
        let has_failed_to_start =
            changed_by.is_some_and(has_begun) && self.interval(results).is_none();
        let first_fault = if last >= first {
            Some(first)
        } else {
            changed_by
        };
        has_failed_to_start || first_fault.is_none_or(has_begun)
    }

    /// Returns its interval of the run, or `None` if its settings were not applied.
    pub fn interval(&self, results: &Results) -> Option<RunInterval> {
        let nanos = |ms: f64| (ms * 1e6) as u64;
        let healed = |number: u32| {
            let fault = results.faults.iter().find(|fault| fault.id == number);
            fault.and_then(|fault| fault.healed_ms)
        };
        if let Some(number) = self.bounds.changed_by {
            healed(number)?;
        }
        let before = (1..self.bounds.first).filter_map(healed).reduce(f64::max);
        let from = before.map_or(results.marks.load_start, nanos);
        let later = results
            .faults
            .iter()
            .filter(|fault| fault.id > self.bounds.last);
        let next = later.filter_map(|fault| fault.effective_ms);
        let to = next.reduce(f64::min).map_or(results.marks.load_end, nanos);
        Some(RunInterval {
            from: (from + self.bounds.settling.as_nanos() as u64).min(to),
            to,
            faults: (self.bounds.last >= self.bounds.first)
                .then_some((self.bounds.first, self.bounds.last)),
        })
    }

    /// Returns the part of `interval` whose writes this segment's power loss could lose; later writes belong to the
    /// next power loss. Returns `None` if the cell has no power loss, or the fault had no effect.
    pub fn at_stake(&self, interval: &RunInterval, results: &Results) -> Option<RunInterval> {
        let mut faults = results.faults.iter();
        let effective_at_ms = faults
            .find(|fault| fault.id == self.bounds.last)?
            .effective_ms?;
        (self.plan.cell.fault == Fault::PowerLoss).then_some(RunInterval {
            to: (effective_at_ms * 1e6) as u64,
            ..*interval
        })
    }
}

/// Returns the load time that a task needs, excluding the change of settings.
pub(super) fn duration(pace: &Pace, plan: &CellPlan, task: &Task) -> Duration {
    if plan.cell.fault == Fault::Control {
        return pace.control_time.0;
    }
    let pause = spread(pace, plan, task) / 2;
    let down = schedule::duration(pace, plan.cell.fault);
    (down + RECOVERY + STEADY + pause + compaction_time(plan, pace.write_per_s)) * task.faults
}

/// Returns the time in which `lag` writes a whole interval at full speed.
fn compaction_time(plan: &CellPlan, write_per_s: Option<f64>) -> Duration {
    let speed = MIN_FULL_SPEED.max(FULL_SPEED_FACTOR * write_per_s.unwrap_or(0.0));
    match (plan.cell.fault, plan.cell.interval) {
        (Fault::Lag, Some(Interval::Entries(entries))) => {
            Duration::from_secs_f64(entries as f64 / speed)
                .saturating_sub(schedule::LAG)
                .min(MAX_LOAD_TIME)
        }
        _ => Duration::ZERO,
    }
}

/// Returns the range of the random pauses. The faults of a task, or of all tasks if each has only one, should together
/// span a whole interval, so that they hit checkpoints of all ages.
fn spread(pace: &Pace, plan: &CellPlan, task: &Task) -> Duration {
    let max = pace.spread.0;
    let Some(period) = schedule::period(plan.cell.interval, pace.write_per_s) else {
        return max;
    };
    let fault_s = (pace.down.0 + RECOVERY + STEADY).as_secs_f64();
    let fault_count = match plan.cell.fault {
        Fault::PowerLoss => plan.wanted,
        _ => task.faults,
    };
    let share = period / f64::from(fault_count.max(1)) - fault_s;
    let seconds = (2.0 * share).max(period.min(MIN_SPREAD_S));
    Duration::try_from_secs_f64(seconds).map_or(max, |spread| spread.min(max))
}

/// Builds the fault schedule of a shared run.
struct Layout<'a, R> {
    pace: &'a Pace,
    faults: Vec<ScheduledFault>,
    /// The earliest time of the next fault, assuming instant recoveries.
    earliest: Duration,
    /// The pause to insert before the next fault.
    pause: Duration,
    /// The time by which faults will outlast their planned durations.
    overrun: Duration,
    rng: R,
}

impl<R: RngExt> Layout<'_, R> {
    fn group<'a>(
        &mut self,
        before: Option<&SharedSetup>,
        group: &Group<'a>,
        segments: &mut Vec<CellSegment<'a>>,
    ) {
        let changed_by =
            before.and_then(|before| self.push(Fault::KillAll, group.common.changed_from(before)));
        self.pause += self.pace.warmup.0;
        for (plan, task) in &group.members {
            let first = self.faults.len() as u32 + 1;
            let is_control = plan.cell.fault == Fault::Control;
            if is_control {
                self.pause += self.pace.control_time.0;
            }
            let spread = spread(self.pace, plan, task);
            for _ in 0..task.faults {
                self.pause += spread.mul_f64(self.rng.random());
                self.push(plan.cell.fault, BTreeMap::new());
                self.overrun += compaction_time(plan, self.pace.write_per_s);
            }
            segments.push(CellSegment {
                plan,
                task: *task,
                bounds: SegmentBounds {
                    changed_by,
                    first,
                    last: self.faults.len() as u32,
                    settling: if is_control {
                        self.pace.warmup.0
                    } else {
                        Duration::ZERO
                    },
                },
            });
        }
    }

    /// Adds a fault, unless it is the control, and returns its number.
    fn push(&mut self, fault: Fault, settings: BTreeMap<String, String>) -> Option<u32> {
        let scheduled = schedule::bare(fault)?.until_failover();
        let duration = schedule::duration(self.pace, fault);
        self.take_pause();
        let number = self.faults.len() as u32 + 1;
        self.faults.push(scheduled.with(|fault| {
            fault.number = number;
            fault.start_ms = self.earliest.as_millis() as u64;
            fault.duration_ms = duration.as_millis() as u64;
            fault.steady_within_ms = Some(self.pace.gap.millis());
            fault.settings = settings;
        }));
        self.earliest += duration;
        Some(number)
    }

    fn take_pause(&mut self) {
        let pause = std::mem::take(&mut self.pause);
        if let Some(last) = self.faults.last_mut() {
            last.pause_ms = pause.as_millis() as u64;
        }
        self.earliest += pause;
    }

    /// Returns the faults and the expected duration.
    fn end(mut self) -> (Vec<ScheduledFault>, Duration) {
        self.take_pause();
        let recovering = (RECOVERY + STEADY) * self.faults.len() as u32;
        (self.faults, self.earliest + recovering + self.overrun)
    }
}

#[cfg(test)]
mod tests;
