//! Writes what a variant adds to the base state.
//!
//! A log is filled by a feedback loop on its measured length, so the crash comes just before a checkpoint no matter when the earlier
//! ones happened.

use super::cycle::CheckpointId;
use super::rehearsal::Overrun;
use super::{Restarts, nominal_time, overwrites};
use crate::exit::Result;
use crate::experiment::crash::intervals::{LOG_FILL, interval_writes, is_time, target_log};
use crate::progress::Progress;
use crate::run::load::maintenance::Maintenance;
use crate::run::load::prefill::Writes;
use crate::run::prepare::ValidatedTest;
use results::amounts::count;
use results::experiment::{Design, Targets, TunePlan};
use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::time::Duration;
use systems::IntervalSetting;
use tokio::time::{Instant, sleep};
use workloads::seed::derive;

/// Interval at which the progress of a load is shown.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// A log is long enough at this share of its target.
const MIN_FILL: f64 = 0.9;
/// If the planned writes have filled this share of an interval, it is worth the time to fill all of it.
const REACHABLE_FILL: f64 = 0.5;
/// A log beyond this multiple of its interval grew while a checkpoint raced with the load at full speed.
const MAX_FILL: f64 = 1.25;
/// Such a log gets this share of the interval at a time, so that the next checkpoint completes without load.
const DRAIN_STEP: f64 = 0.3;
/// A checkpoint that comes early empties the log, which is then filled again, up to this many times.
const MAX_FILL_ATTEMPTS: u32 = 8;
/// The start of a cycle is found in steps of these shares of the interval: one long one, and then up to this many short ones.
const CYCLE_SEARCH: (f64, f64, u32) = (0.6, 0.05, 24);
/// A shorter load keeps the clients of the spec.
const MIN_FULL_SPEED_WRITES: u64 = 2_000;
/// Further attempts aim below the longest log so far, because the store evidently does not keep to its interval.
const FULL_LENGTH_ATTEMPTS: u32 = 2;
/// Interval between measurements of a log that is being filled.
pub(super) const LOG_SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// Less frequent maintenance tasks are skipped in a tail, because they would only affect the variants with long
/// intervals.
pub const MAX_MAINTENANCE_PERIOD: Duration = Duration::from_secs(30);

/// The parameters that the tails of all variants share.
pub struct Tail<'a> {
    pub plan: &'a TunePlan,
    pub design: &'a Design,
    pub targets: Targets,
    /// The time budget of the whole tuning.
    pub budget_s: f64,
    pub setting: IntervalSetting,
    /// Whether time is short, so that the costs are measured with shorter loads.
    pub is_hurried: bool,
    /// Whether clusters start from a base state. Otherwise each loads its own.
    pub is_clonable: bool,
    /// All variants get the same writes in a round.
    pub seed: u64,
    pub progress: &'a Progress,
}

/// What was observed of one load.
pub(super) struct Load {
    /// The latency of each write, if the load was paced.
    pub latencies: Vec<f64>,
    pub writes: u64,
    /// Writes per second, once all clients had started.
    pub speed: f64,
}

/// The log at a crash.
#[derive(Clone, Copy)]
pub struct FilledLog {
    pub writes: f64,
    pub bytes: Option<u64>,
    pub fill: Fill,
    /// Whether the store has revealed the length. Otherwise it follows from the writes.
    pub is_observed: bool,
}

/// How a log compares with the longest that its store has.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fill {
    /// The crash was seen to come at the end of a cycle.
    EndOfCycle,
    Share(f64),
    /// No checkpoint came when it was due.
    Unknown,
}

impl FilledLog {
    /// Returns whether a checkpoint was about to complete.
    pub fn is_full(self) -> bool {
        match self.fill {
            Fill::EndOfCycle => true,
            Fill::Share(share) => share >= MIN_FILL * LOG_FILL,
            Fill::Unknown => false,
        }
    }
}

/// Writes the tail of one variant.
pub struct Writer<'a> {
    pub restarts: &'a Restarts,
    pub tail: &'a Tail<'a>,
    pub checked: &'a ValidatedTest,
    maintenance: Maintenance<'a>,
    /// Number of writes so far.
    written: Cell<u64>,
    /// For a store that hides its log: a checkpoint, and the number of writes that it certainly holds.
    cycle_start: Cell<Option<(CheckpointId, u64)>>,
    /// The typical overrun with these settings, and the last one of this cluster.
    expected_overrun: Cell<Option<Overrun>>,
    pub(super) last_overrun: Cell<Option<Overrun>>,
}

impl<'a> Writer<'a> {
    pub(super) fn new(
        restarts: &'a Restarts,
        tail: &'a Tail<'a>,
        checked: &'a ValidatedTest,
    ) -> Self {
        let maintenance = Maintenance::new(checked.system.as_ref(), &checked.spec, tail.progress)
            .with_max_period(MAX_MAINTENANCE_PERIOD);
        Self {
            restarts,
            tail,
            checked,
            maintenance,
            written: Cell::new(0),
            cycle_start: Cell::new(None),
            expected_overrun: Cell::new(None),
            last_overrun: Cell::new(None),
        }
    }

    pub fn expect_overrun(&self, overrun: Option<Overrun>) {
        self.expected_overrun.set(overrun);
    }

    /// Returns how far the log grows beyond its interval, if that is enough to matter.
    pub fn overrun(&self) -> Option<Overrun> {
        let interval = self.interval(self.checked.spec.prefill.0)?;
        self.expected_overrun
            .get()
            .filter(|overrun| overrun.matters_to(interval))
    }

    pub(super) fn written(&self) -> u64 {
        self.written.get()
    }

    pub(super) fn add_written(&self, writes: u64) {
        self.written.update(|written| written + writes);
    }

    /// Returns the variant's interval in writes, or `None` if it has no checkpoints. A percentage refers to `checkpoint_bytes`.
    pub fn interval(&self, checkpoint_bytes: u64) -> Option<f64> {
        let Tail {
            plan,
            design,
            setting,
            ..
        } = self.tail;
        interval_writes(
            *setting,
            &self.checked.settings(),
            (plan, design),
            checkpoint_bytes,
        )
    }

    /// Writes at full speed until a checkpoint is almost due, less `reserved` writes that the caller adds.
    pub async fn fill_log(&self, reserved: u64) -> Result<FilledLog> {
        let Tail {
            design, setting, ..
        } = self.tail;
        let state_bytes = self.checked.spec.prefill.0;
        let mut longest = target_log(design, setting.unit, None, state_bytes);
        if is_time(setting.unit) || self.tail.plan.fixed_writes.is_some() {
            // A timer cannot be hurried, but the log can get its writes sooner.
            let later = if is_time(setting.unit) {
                0.0
            } else {
                self.interval(state_bytes).unwrap_or(longest) / 2.0
            };
            self.write("fill the log", (longest - later).max(0.0) as u64, None)
                .await?;
        }
        let prefill = if self.tail.is_clonable {
            0
        } else {
            Writes::filling(state_bytes, Duration::ZERO).count
        };
        self.find_cycle_start(longest).await?;
        let (mut attempt, mut drain_steps, peak) = (0, 0, Cell::new(0.0));
        loop {
            self.maintenance.once().await;
            if self.written.get() > 0 {
                self.restarts.settle(self.checked).await;
            }
            let log = self.restarts.log(self.checked).await;
            let interval = self.interval(
                log.and_then(|log| log.checkpoint_bytes)
                    .unwrap_or(state_bytes),
            );
            let mut target = interval.map_or(longest, |interval| longest.min(LOG_FILL * interval));
            if attempt >= FULL_LENGTH_ATTEMPTS
                && log.is_some_and(|log| (log.writes as f64) < peak.get())
            {
                let reached = peak.get().clamp(target / 2.0, target);
                target = reached * LOG_FILL.powi((1 + attempt - FULL_LENGTH_ATTEMPTS) as i32);
            }
            // Without a measurement, assume that every checkpoint came exactly on time.
            let since_checkpoint = match self.cycle_start.get() {
                Some((_, before)) => self.written.get() - before,
                None => prefill + self.written.get(),
            };
            let assumed = since_checkpoint as f64 % interval.unwrap_or(f64::INFINITY);
            let length = reserved as f64 + log.map_or(assumed, |log| log.writes as f64);
            let is_in_bytes = log.is_some_and(|log| log.bytes.is_some());
            if let (Some(interval), false) = (interval, is_time(setting.unit)) {
                if length > MAX_FILL * interval && drain_steps < MAX_FILL_ATTEMPTS {
                    drain_steps += 1;
                    self.write(
                        "await a checkpoint",
                        (DRAIN_STEP * interval).ceil() as u64,
                        None,
                    )
                    .await?;
                    continue;
                }
                // A write may add far more than its size, such as a whole page. The planned writes then fill more than the planned log.
                let (full, left) = (
                    MIN_FILL * interval,
                    (longest as u64).saturating_sub(self.written.get()),
                );
                if is_in_bytes
                    && setting.unit.is_size()
                    && attempt == 0
                    && target.max(length) < full
                    && left > 0
                {
                    attempt += 1;
                    self.write_until("fill the log", left, None, self.await_log(full, &peak))
                        .await?;
                    if peak.get() >= REACHABLE_FILL * interval {
                        longest = longest.max(interval);
                    }
                    continue;
                }
            }
            if length >= MIN_FILL * target || attempt == MAX_FILL_ATTEMPTS || is_time(setting.unit)
            {
                // A store that checkpoints early never has a longer log than the one that was reached.
                let is_early = attempt >= FULL_LENGTH_ATTEMPTS && length >= MIN_FILL * target;
                let is_overdue = !is_time(setting.unit)
                    && interval.is_some_and(|interval| length > MAX_FILL * interval);
                let fill = if is_overdue {
                    Fill::Unknown
                } else if is_early && interval <= Some(longest / LOG_FILL) {
                    Fill::EndOfCycle
                } else {
                    let overrun = self.overrun().map_or(0, |overrun| overrun.writes);
                    Fill::Share(length / (interval.unwrap_or(f64::INFINITY) + overrun as f64))
                };
                return Ok(FilledLog {
                    writes: length,
                    bytes: log.and_then(|log| log.bytes),
                    fill,
                    is_observed: log.is_some(),
                });
            }
            attempt += 1;
            let phase = format!("fill the log, attempt {attempt}");
            self.write_until(
                &phase,
                (target - length) as u64,
                None,
                self.await_log(target, &peak),
            )
            .await?;
        }
    }

    /// Writes until just after a checkpoint, if the store shows its checkpoints but not its log. The base state ends with a log of
    /// unknown length, so counting from there would run past a checkpoint, and crash with an empty log.
    async fn find_cycle_start(&self, max_writes: f64) -> Result<()> {
        let (restarts, system) = (self.restarts, self.checked.system.as_ref());
        let Some(interval) = self.interval(self.checked.spec.prefill.0) else {
            return Ok(());
        };
        let can_fill = LOG_FILL * interval <= max_writes
            && !is_time(self.tail.setting.unit)
            && self.tail.plan.fixed_writes.is_none();
        if !can_fill
            || self.cycle_start.get().is_some()
            || system.tunable().is_none()
            || restarts.log(self.checked).await.is_some()
            || !restarts.shows_checkpoints(system).await
        {
            return Ok(());
        }
        let (long_step, short_step, max_steps) = CYCLE_SEARCH;
        self.write("find the cycle", (long_step * interval) as u64, None)
            .await?;
        restarts.settle(self.checked).await;
        let first = restarts.last_checkpoint(system).await;
        for step in 1..=max_steps {
            let before = self.written.get();
            let phase = format!("find the cycle, step {step}");
            self.write(&phase, (short_step * interval).ceil() as u64, None)
                .await?;
            restarts.settle(self.checked).await;
            if let Some(latest) = restarts.last_checkpoint(system).await
                && Some(latest) != first
            {
                self.cycle_start.set(Some((latest, before)));
                break;
            }
        }
        Ok(())
    }

    /// Returns whether a checkpoint has emptied a hidden log that was counted as full.
    pub(super) async fn has_left_cycle(&self) -> bool {
        match self.cycle_start.get() {
            Some((start, _)) => {
                self.restarts
                    .last_checkpoint(self.checked.system.as_ref())
                    .await
                    != Some(start)
            }
            None => false,
        }
    }

    /// Returns when the log has almost reached `target`, or a checkpoint has shortened it. Raises `peak` to its length.
    async fn await_log(&self, target: f64, peak: &Cell<f64>) {
        let mut previous = None;
        loop {
            if let Some(log) = self.restarts.log(self.checked).await {
                let length = log.writes as f64;
                peak.update(|peak| peak.max(length));
                let growth = length - previous.replace(length).unwrap_or(length);
                // Entries are counted exactly, so only a log in bytes can fill before the writes end.
                if growth < 0.0 || log.bytes.is_some() && length + growth >= target {
                    return;
                }
            }
            sleep(LOG_SAMPLE_INTERVAL).await;
        }
    }

    /// Sends one load.
    pub(super) async fn write(&self, phase: &str, total: u64, rate: Option<f64>) -> Result<Load> {
        self.write_until(phase, total, rate, std::future::pending())
            .await
    }

    /// Like [`Self::write`], but leaves out the writes that are due after `end` has completed.
    pub(super) async fn write_until(
        &self,
        phase: &str,
        total: u64,
        rate: Option<f64>,
        end: impl Future<Output = ()>,
    ) -> Result<Load> {
        let Tail {
            seed,
            design,
            progress,
            ..
        } = self.tail;
        let mut writes = Writes {
            rate,
            ..overwrites(self.checked, total, derive(*seed, phase))
        };
        // Each writer needs a connection, which a few writes do not repay.
        if rate.is_none() && total >= MIN_FULL_SPEED_WRITES {
            writes = writes.at_full_speed(self.checked.system.as_ref());
        }
        // Each client has taken the number of its next write.
        let done = || {
            writes
                .begun
                .load(Ordering::Relaxed)
                .saturating_sub(writes.clients as u64)
                .min(total)
        };
        let start = Instant::now();
        let reporting = async {
            loop {
                sleep(PROGRESS_INTERVAL).await;
                progress.show(format!(
                    "{phase}: {} of {} writes",
                    count(done()),
                    count(total)
                ));
            }
        };
        let ending = async {
            end.await;
            writes.ends_at.get_or_init(Instant::now);
            std::future::pending().await
        };
        let expected = Duration::from_secs_f64(total as f64 / design.writes_per_s);
        let load = self
            .restarts
            .send(self.checked.system.as_ref(), &writes, expected);
        // Only the longer measurements would include maintenance, and its cost would look like that of their interval.
        let clock = || {
            if rate.is_some() {
                Duration::ZERO
            } else {
                nominal_time(&writes, design)
            }
        };
        let latencies = tokio::select! { done = self.maintenance.run_during(clock, load) => done?,
            never = reporting => never,
            never = ending => never,
        };
        self.add_written(done());
        let (start, earlier) = writes.started.get().copied().unwrap_or((start, 0));
        Ok(Load {
            latencies,
            writes: done(),
            speed: done().saturating_sub(earlier) as f64 / start.elapsed().as_secs_f64(),
        })
    }
}
