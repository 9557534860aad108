//! Plans the next run, for one cell or for several. In a shared run, the servers are restarted with the settings of one
//! cell after the other and keep their state, so it is written only once.
//!
//! Each combination of settings starts with a period without faults, which is the warm-up and, if requested, the
//! control. The faults of its scenarios follow, each as soon as the store is steady again. A cell's part of the run is
//! a [`RunInterval`], which is measured like a separate run.

use super::executor::CellRecord;
use super::grid::GridPoint;
use super::queue::Task;
use super::schedule::{self, MARGIN, RECOVERY, STEADY, Schedule};
use super::shared_setup::SharedSetup;
use super::spec::SweepSpec;
use crate::run::evaluation::{CheckedRun, ledgers_of, measure_interval_with};
use crate::spec::{Span, TestSpec};
use nemesis::ScheduledFault;
use rand::RngExt;
use results::sweep::{Interval, Scenario};
use results::{Results, RunInterval, Supplement};
use std::collections::BTreeMap;
use std::time::Duration;

/// Maximum duration of a run's load, which bounds the work that is lost when a sweep is killed.
pub const MAX_LOAD_TIME: Duration = Duration::from_secs(240);
/// Minimum range of the pauses between faults, in seconds, unless the checkpoint interval is even shorter.
const MIN_SPREAD_S: f64 = 0.5;
/// A cluster is assumed to accept this multiple of its background load, and at least this many writes per second.
const FULL_SPEED_FACTOR: f64 = 4.0;
const MIN_FULL_SPEED: f64 = 1_000.0;

/// A planned run, with a segment for each cell that it serves.
pub(crate) struct SweepRun<'a> {
    /// The segments of the run, one for each cell.
    pub pieces: Vec<CellSegment<'a>>,
    pub spec: TestSpec,
    /// Expected duration of the load.
    pub expected: Duration,
    /// Whether the whole run belongs to one cell.
    pub is_own: bool,
}

/// The part of a run that belongs to one cell.
pub(crate) struct CellSegment<'a> {
    pub point: &'a GridPoint,
    pub task: Task,
    pub bounds: SegmentBounds,
}

/// The faults that delimit a segment.
#[derive(Clone, Copy)]
pub(crate) struct SegmentBounds {
    /// The fault that applied its settings, or `None` if the servers started with them.
    changed_by: Option<u32>,
    /// The numbers of its first and last fault.
    first: u32,
    last: u32,
    /// Time at its start that is not measured.
    settling: Duration,
}

/// The cells that have the same settings.
struct Group<'a> {
    common: &'a SharedSetup,
    members: Vec<(&'a GridPoint, Task)>,
}

impl<'a> SweepRun<'a> {
    pub fn own(point: &'a GridPoint, task: Task, planned: Schedule) -> Self {
        Self {
            pieces: vec![CellSegment {
                point,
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
                ..point.spec.clone()
            },
            expected: planned.expected,
            is_own: true,
        }
    }

    /// Plans a run for the first task and as many others as can share its deployment within the time limit. Returns
    /// `None` if the first task needs a run of its own.
    pub fn shared(
        sweep: &SweepSpec,
        tasks: &[(&'a GridPoint, Task)],
        write_per_s: Option<f64>,
        max: Duration,
        seed: u64,
    ) -> Option<Self> {
        let groups = groups(sweep, tasks, write_per_s, max)?;
        let mut layout = Layout {
            sweep,
            write_per_s,
            faults: Vec::new(),
            earliest: Duration::ZERO,
            pause: Duration::ZERO,
            overrun: Duration::ZERO,
            rng: workloads::seed::stream(seed, "shared"),
        };
        let mut segments = Vec::new();
        let mut before: Option<&SharedSetup> = None;
        for group in &groups {
            layout.group(before, group, &mut segments);
            before = Some(group.common);
        }
        let (faults, expected) = layout.end();
        let first = groups.first()?.members.first()?.0;
        let time = if faults.is_empty() {
            expected
        } else {
            expected.mul_f64(MARGIN)
        };
        Some(Self {
            pieces: segments,
            expected,
            spec: TestSpec {
                name: format!("{}-shared", sweep.name),
                schedule: faults,
                time: Span(Duration::from_millis(time.as_millis() as u64)),
                ..first.spec.clone()
            },
            is_own: false,
        })
    }

    /// Returns the record of each cell, or `None` for a cell whose settings were not applied.
    pub fn records(
        &self,
        checked: &CheckedRun,
        supplement: &Supplement,
    ) -> Vec<Option<CellRecord>> {
        let segment_record = |segment: &CellSegment| {
            if self.is_own {
                let scenario = segment.point.cell.scenario;
                Some(CellRecord::new(
                    scenario,
                    &checked.recorded,
                    &checked.results,
                ))
            } else {
                segment.record(checked, supplement)
            }
        };
        let mut records = Vec::from_iter(self.pieces.iter().map(segment_record));
        // The first cell is always recorded, so that a campaign cannot repeat one run for ever.
        for (segment, record) in self.pieces.iter().zip(&mut records).skip(1) {
            if !segment.was_reached(&checked.results) {
                *record = Some(CellRecord::skipped());
            }
        }
        records
    }
}

impl CellSegment<'_> {
    /// Measures the segment as if it were a separate run.
    fn record(&self, checked: &CheckedRun, supplement: &Supplement) -> Option<CellRecord> {
        let CheckedRun {
            recorded, results, ..
        } = checked;
        let interval = self.interval(results)?;
        let (mut part, measured) = measure_interval_with(&interval, recorded, supplement, results);
        if let Some(at_stake) = self.at_stake(&interval, results) {
            part.ledgers = ledgers_of(&at_stake, recorded);
        }
        let mut record = CellRecord::new(self.point.cell.scenario, &part, &measured);
        record.repeat.stretch = Some(interval);
        Some(record)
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
        (self.point.cell.scenario == Scenario::PowerLoss).then_some(RunInterval {
            to: (effective_at_ms * 1e6) as u64,
            ..*interval
        })
    }
}

/// Groups tasks by their settings, starting with those of the first task. A group without checkpoints precedes all
/// others, because only a new deployment has no checkpoint yet.
fn groups<'a>(
    sweep: &SweepSpec,
    tasks: &[(&'a GridPoint, Task)],
    write_per_s: Option<f64>,
    max: Duration,
) -> Option<Vec<Group<'a>>> {
    let common = tasks.first()?.0.common.as_ref()?;
    let mut groups: Vec<Group> = Vec::new();
    let mut length = Duration::ZERO;
    let has_no_checkpoints = |point: &GridPoint| point.cell.interval == Some(Interval::Never);
    for (point, _) in tasks {
        let Some(own) = point.common.as_ref().filter(|own| own.shares_with(common)) else {
            continue;
        };
        if groups.iter().any(|group| group.common == own) {
            continue;
        }
        let is_first_of_cell = |at: &usize| {
            let cell = tasks[*at].0.cell.number;
            !tasks[..*at]
                .iter()
                .any(|(other, _)| other.cell.number == cell)
        };
        // Each power loss is a separate task, so that lost writes can be attributed to it.
        let is_power_loss = |at: &usize| tasks[*at].0.cell.scenario == Scenario::PowerLoss;
        let matching = (0..tasks.len()).filter(|at| tasks[*at].0.common.as_ref() == Some(own));
        let mut members = Vec::new();
        let mut new_length = length + sweep.warmup.0 + RECOVERY + STEADY;
        for at in
            matching.filter(|at| own.joins_rounds || is_power_loss(at) || is_first_of_cell(at))
        {
            let (point, task) = tasks[at];
            let task_time = duration(sweep, point, &task, write_per_s);
            if groups.is_empty() && members.is_empty() || new_length + task_time <= max {
                new_length += task_time;
                members.push((point, task));
            }
        }
        let repeats_no_checkpoint = has_no_checkpoints(point)
            && groups
                .iter()
                .any(|group| has_no_checkpoints(group.members[0].0));
        if members.is_empty() || repeats_no_checkpoint {
            continue;
        }
        length = new_length;
        members.sort_by_key(|(point, _)| point.cell.scenario != Scenario::Control);
        groups.push(Group {
            common: own,
            members,
        });
    }
    groups.sort_by_key(|group| !has_no_checkpoints(group.members[0].0));
    Some(groups)
}

/// Returns the load time that a task needs, excluding the change of settings.
fn duration(
    sweep: &SweepSpec,
    point: &GridPoint,
    task: &Task,
    write_per_s: Option<f64>,
) -> Duration {
    if point.cell.scenario == Scenario::Control {
        return sweep.control_time.0;
    }
    let pause = spread(sweep, point, task, write_per_s) / 2;
    let down = schedule::duration(sweep, point.cell.scenario);
    (down + RECOVERY + STEADY + pause + compaction_time(point, write_per_s)) * task.faults
}

/// Returns the time in which `lag` writes a whole interval at full speed.
fn compaction_time(point: &GridPoint, write_per_s: Option<f64>) -> Duration {
    let speed = MIN_FULL_SPEED.max(FULL_SPEED_FACTOR * write_per_s.unwrap_or(0.0));
    match (point.cell.scenario, point.cell.interval) {
        (Scenario::Lag, Some(Interval::Entries(entries))) => {
            Duration::from_secs_f64(entries as f64 / speed)
                .saturating_sub(schedule::LAG)
                .min(MAX_LOAD_TIME)
        }
        _ => Duration::ZERO,
    }
}

/// Returns the range of the random pauses. The faults of a task, or of all tasks if each has only one, should together
/// span a whole interval, so that they hit checkpoints of all ages.
fn spread(sweep: &SweepSpec, point: &GridPoint, task: &Task, write_per_s: Option<f64>) -> Duration {
    let max = sweep.spread.0;
    let Some(period) = schedule::period(point.cell.interval, write_per_s) else {
        return max;
    };
    let fault = (sweep.down.0 + RECOVERY + STEADY).as_secs_f64();
    let fault_count = match point.cell.scenario {
        Scenario::PowerLoss => point.recoveries,
        _ => task.faults,
    };
    let share = period / f64::from(fault_count.max(1)) - fault;
    let seconds = (2.0 * share).max(period.min(MIN_SPREAD_S));
    Duration::try_from_secs_f64(seconds).map_or(max, |spread| spread.min(max))
}

/// Builds the fault schedule of a shared run.
struct Layout<'a, R> {
    sweep: &'a SweepSpec,
    write_per_s: Option<f64>,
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
                self.overrun += compaction_time(point, self.write_per_s);
            }
            segments.push(CellSegment {
                point,
                task: *task,
                bounds: SegmentBounds {
                    changed_by,
                    first,
                    last: self.faults.len() as u32,
                    settling: if is_control {
                        self.sweep.warmup.0
                    } else {
                        Duration::ZERO
                    },
                },
            });
        }
    }

    /// Adds the fault of a scenario, if it has one, and returns its number.
    fn push(&mut self, scenario: Scenario, settings: BTreeMap<String, String>) -> Option<u32> {
        let fault = schedule::bare(scenario)?.until_failover();
        let duration = schedule::duration(self.sweep, scenario);
        self.take_pause();
        let number = self.faults.len() as u32 + 1;
        self.faults.push(fault.with(|fault| {
            fault.number = number;
            fault.start_ms = self.earliest.as_millis() as u64;
            fault.duration_ms = duration.as_millis() as u64;
            fault.steady_within_ms = Some(self.sweep.gap.millis());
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
