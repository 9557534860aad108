//! Writes what a variant adds to the base state: two loads that measure its [costs](super::costs), and then the writes that fill its log.
//!
//! A short interval gets about as many writes as fill the longest log, because
//! writes also fragment a database and add log files, whatever the setting is. The last part is a feedback loop on the measured
//! log length, so the crash comes just before a checkpoint no matter when the earlier ones happened.

use super::observe::Log;
use super::{Restarts, nominal_time, overwrites};
use crate::campaigns::tune::design::{
    CYCLES_TO_ALIGN, LOG_FILL, is_time, longest_variant, number_of, target_log, writes_per_unit,
};
use crate::exit::Result;
use crate::progress::Progress;
use crate::run::READY_TIMEOUT;
use crate::run::maintenance::Maintenance;
use crate::run::prefill::Writes;
use crate::run::prepare::ValidatedTest;
use results::Measurement;
use results::amounts::count;
use results::sweep::{Cost, Scenario};
use results::tune::{Design, LoadCosts, Sizing, Tuning};
use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::time::Duration;
use systems::{IntervalSetting, Unit};
use testbed::files;
use tokio::time::{Instant, sleep};
use workloads::seed::derive;

/// Interval at which the progress of a load is noted.
const MARK_INTERVAL: Duration = Duration::from_millis(10);
const MARKS_PER_UPDATE: usize = 50;
/// A log is long enough at this share of its target.
const MIN_FILL: f64 = 0.9;
/// A log beyond this multiple of its interval grew while a checkpoint raced with the load at full speed.
const MAX_FILL: f64 = 1.25;
/// Such a log gets this share of the interval at a time, so that the next checkpoint completes without load.
const DRAIN_STEP: f64 = 0.3;
/// A checkpoint that comes early empties the log, which is then filled again, up to this many times.
const MAX_FILL_ATTEMPTS: u32 = 8;
/// Further attempts aim below the longest log so far, because the store evidently does not keep to its interval.
const FULL_LENGTH_ATTEMPTS: u32 = 2;
/// No variant is padded to more than this multiple of the planned writes.
const MAX_WRITES_RATIO: f64 = 2.0;
/// Interval between measurements of a log that is being filled.
const LOG_SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// Less frequent maintenance tasks are skipped in a tail, because they would only affect the variants with long
/// intervals.
pub const MAX_MAINTENANCE_PERIOD: Duration = Duration::from_secs(30);

/// The parameters that the tails of all variants share.
pub struct Tail<'a> {
    pub tuning: &'a Tuning,
    pub design: &'a Design,
    pub sizing: &'a Sizing,
    pub setting: IntervalSetting,
    /// Whether clusters start from a base state. Otherwise each loads its own.
    pub is_clonable: bool,
    pub progress: &'a Progress,
}

/// What was observed of one load.
pub(super) struct Load {
    /// The latency of each write, if the load was paced.
    pub latencies: Vec<f64>,
    /// Its progress, from its start to its end: the time, and the number of completed writes.
    pub marks: Vec<(Instant, u64)>,
}

/// Writes the tail of one variant.
pub(super) struct Writer<'a> {
    pub restarts: &'a Restarts,
    pub tail: &'a Tail<'a>,
    pub checked: &'a ValidatedTest,
    maintenance: Maintenance<'a>,
    /// Number of writes so far.
    written: Cell<u64>,
}

impl Restarts {
    /// Builds the state of a variant on its base state, and keeps it. Returns the costs, and the log length if it is known.
    pub async fn write_tail(
        &mut self,
        slot: usize,
        checked: &ValidatedTest,
        tail: &Tail<'_>,
    ) -> Result<(Cost, LoadCosts, Option<u64>)> {
        let (system, bytes) = (checked.system.as_ref(), checked.spec.prefill.0);
        files::remove_dir(&self.path(slot, ""))?;
        let is_clonable = tail.is_clonable;
        if is_clonable {
            self.clone_base(checked, bytes).await?;
        } else {
            self.deploy(system).await?;
            system.ready(READY_TIMEOUT).await?;
            self.fill(checked, 0, 0, tail.progress).await?;
        }
        let writer = Writer {
            restarts: self,
            tail,
            checked,
            maintenance: Maintenance::new(system, &checked.spec, tail.progress)
                .with_max_period(MAX_MAINTENANCE_PERIOD),
            written: Cell::new(0),
        };
        // The peaks of this load do not count. At full speed, a checkpoint by fork copies many more pages than at the write rate.
        let (unpaced, _) = self.with_peaks(system, writer.measure_throughput()).await?;
        let load = async {
            let costs = writer.measure_costs(unpaced).await?;
            Ok((costs, writer.fill_log().await?))
        };
        let (((cost, mut costs, has_checkpoint), log), peaks) =
            self.with_peaks(system, load).await?;
        let cost = self.complete(system, cost, &peaks).await;
        let floats = |peaks: &[u64]| peaks.iter().map(|bytes| *bytes as f64).collect();
        (costs.memory_bytes, costs.disk_bytes) = (floats(&peaks.memory), floats(&peaks.disk));
        if let Some(totals) = &mut costs.totals {
            // A checkpoint may need more of both.
            let peak = |bytes: Option<u64>| {
                let peak = Measurement::from(bytes.map(|bytes| bytes as f64));
                if has_checkpoint {
                    peak
                } else {
                    peak.as_lower_bound()
                }
            };
            (totals.memory_bytes, totals.disk_bytes) =
                (peak(cost.resident_bytes), peak(cost.disk_bytes));
        }
        costs.log_bytes = log.and_then(|log| log.bytes);
        costs.writes = Some(writer.written.get());
        self.keep(slot, checked).await?;
        // Catch-up trials run on the kept files themselves, which therefore must not be shared.
        if is_clonable && !self.is_remote && tail.tuning.after != Scenario::Lag {
            self.share_with_base(slot, bytes)?;
        }
        self.seal(slot)?;
        Ok((cost, costs, log.map(|log| log.writes)))
    }
}

impl Writer<'_> {
    /// Returns the variant's interval in writes, or `None` if it has no checkpoints. A percentage refers to `checkpoint_bytes`.
    pub(super) fn interval(&self, checkpoint_bytes: u64) -> Option<f64> {
        let Tail {
            tuning,
            design,
            setting,
            ..
        } = self.tail;
        let number = number_of(setting, self.checked.settings().get(setting.key)?)?;
        Some(number as f64 * writes_per_unit(setting.unit, tuning, design, checkpoint_bytes))
    }

    /// Writes until a checkpoint is almost due. Returns the log if the store reveals it.
    async fn fill_log(&self) -> Result<Option<Log>> {
        let Tail {
            design,
            sizing,
            setting,
            ..
        } = self.tail;
        if sizing.is_converted {
            // Its intervals were chosen so that the load ends just before a checkpoint.
            self.restarts.settle(self.checked).await;
            return Ok(self.restarts.log(self.checked).await);
        }
        let state_bytes = self.checked.spec.prefill.0;
        let longest = target_log(design, setting.unit, None, state_bytes);
        let own = self
            .interval(state_bytes)
            .map_or(longest, |writes| writes.min(longest));
        if is_time(setting.unit) {
            return self.fill_by_time(self.interval(state_bytes), longest).await;
        }
        if self.is_padded() && own < LOG_FILL * longest {
            // The size of a write in the log is only assumed, so what the longest log really took is the better guide.
            let took = longest_variant(design, sizing).and_then(|variant| sizing.writes(variant));
            let scale = took.map_or(LOG_FILL, |writes| {
                (writes as f64 / design.writes as f64).min(MAX_WRITES_RATIO)
            });
            // The loop below adds half an interval on average.
            let padding = (scale * (longest - own / 2.0)) as u64;
            self.write(
                "same writes",
                padding.saturating_sub(self.written.get()),
                None,
            )
            .await?;
        }
        let prefill = if self.tail.is_clonable {
            0
        } else {
            Writes::filling(state_bytes, Duration::ZERO).count
        };
        let (mut attempt, mut drain_steps, peak) = (0, 0, Cell::new(0.0));
        loop {
            self.maintenance.once().await;
            self.restarts.settle(self.checked).await;
            let log = self.restarts.log(self.checked).await;
            let checkpoint_bytes = log
                .and_then(|log| log.checkpoint_bytes)
                .unwrap_or(state_bytes);
            let (interval, written) = (
                self.interval(checkpoint_bytes),
                prefill + self.written.get(),
            );
            let mut target = target_log(design, setting.unit, interval, state_bytes);
            if attempt >= FULL_LENGTH_ATTEMPTS
                && log.is_some_and(|log| (log.writes as f64) < peak.get())
            {
                let reached = peak.get().clamp(target / 2.0, target);
                target = reached * LOG_FILL.powi((1 + attempt - FULL_LENGTH_ATTEMPTS) as i32);
            }
            // Without a measurement, assume that every checkpoint came exactly on time.
            let length = log.map_or(written as f64 % interval.unwrap_or(f64::INFINITY), |log| {
                log.writes as f64
            });
            if let Some(interval) = interval
                && log.is_some_and(|log| log.bytes.is_some())
            {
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
                if setting.unit == Unit::Bytes
                    && attempt == 0
                    && target.max(length) < full
                    && left > 0
                {
                    attempt += 1;
                    self.write_until("fill the log", left, None, self.await_log(full, &peak))
                        .await?;
                    continue;
                }
            }
            if length >= MIN_FILL * target || attempt == MAX_FILL_ATTEMPTS {
                return Ok(log);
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

    /// Returns whether a short interval gets as many writes as the longest. The user's data get no more than they need: no
    /// maintenance runs on them, so every write may add to their history.
    fn is_padded(&self) -> bool {
        self.tail.sizing.clusters.is_some() && self.tail.sizing.source.is_none()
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

    /// Like [`Self::fill_log`], for checkpoints on a timer. Both arguments are in writes at the write rate.
    async fn fill_by_time(&self, interval: Option<f64>, longest: f64) -> Result<Option<Log>> {
        let (restarts, rate) = (self.restarts, self.tail.design.writes_per_s);
        if self.tail.sizing.keeps_only_checkpoints() && restarts.log(self.checked).await.is_none() {
            // There is no log to fill.
            return Ok(None);
        }
        let Some(interval) = interval.filter(|writes| *writes <= longest) else {
            self.write("fill the log", longest as u64, None).await?;
            return Ok(restarts.log(self.checked).await);
        };
        if self.is_padded() {
            let padding = (CYCLES_TO_ALIGN * (longest - interval)) as u64;
            self.write("same writes", padding, None).await?;
        }
        let end =
            restarts.await_end_of_cycle(self.checked, Duration::from_secs_f64(interval / rate));
        let (_, writes) = restarts.write_during(self.checked, rate, end).await?;
        self.written.update(|written| written + writes);
        Ok(restarts.log(self.checked).await)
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
            tuning,
            design,
            progress,
            ..
        } = self.tail;
        let writes = Writes {
            rate,
            ..overwrites(&self.checked.spec, total, derive(tuning.seed, phase))
        };
        // Each client has taken the number of its next write.
        let done = || {
            writes
                .begun
                .load(Ordering::Relaxed)
                .saturating_sub(writes.clients as u64)
                .min(total)
        };
        let mut marks = vec![(Instant::now(), 0)];
        let marking = async {
            loop {
                sleep(MARK_INTERVAL).await;
                marks.push((Instant::now(), done()));
                if marks.len() % MARKS_PER_UPDATE == 0 {
                    progress.show(format!(
                        "{phase}: {} of {} writes",
                        count(done()),
                        count(total)
                    ));
                }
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
        let latencies = tokio::select! {
            done = self.maintenance.run_during(|| nominal_time(&writes, design), load) => done?,
            never = marking => never,
            never = ending => never,
        };
        marks.push((Instant::now(), done()));
        self.written.update(|written| written + done());
        Ok(Load { latencies, marks })
    }
}
