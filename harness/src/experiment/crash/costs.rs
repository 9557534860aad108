//! Measures the costs of a variant: its latency, written bytes, memory and disk at the write rate, and its throughput at full speed.
//!
//! A checkpoint causes most of them, so a load must span whole checkpoint cycles. A longer cycle of entries is predicted from two
//! windows, one through a checkpoint and one without. For any other, a short load gives a bound.

use super::cycle::cycle_timeout;
use super::observe::{Peaks, largest};
use super::tail::{Load, Writer};
use crate::exit::Result;
use crate::experiment::crash::intervals::{LOG_FILL, MAX_CYCLE_SHARE, PACED_SHARE, is_time};
use results::experiment::{Metric, Trial};
use results::statistics::quantile;
use results::{Measurement, MissingReason};
use std::cell::Cell;
use std::time::Duration;
use systems::Unit;
use testbed::process::device_writes::written_between;
use tokio::time::{Instant, sleep, timeout};

/// With a limit on a cost, a cycle may take this share of the time budget. So may one cycle of an interval in bytes.
const LIMITED_CYCLE_SHARE: f64 = 0.08;
/// The time of a long cycle's measurement, as a multiple of the cycle: it awaits two checkpoints, and each may be late.
const MAX_CYCLES_AWAITED: f64 = 5.0;
/// Multiples of a crash trial's time: for the cycles at full speed, and for further cycles at the write rate.
const UNPACED_SHARE: f64 = 0.1;
const FURTHER_CYCLES_SHARE: f64 = 0.4;
/// The same for the longest single cycle at full speed.
const UNPACED_CYCLE_SHARE: f64 = 0.25;
/// If time is short, the loads are sized for this share of a trial's time.
const HURRIED_SHARE: f64 = 0.5;
/// Number of cycles that are counted if there is time. Some stores vary the length of a cycle at random.
const COUNTED_CYCLES: f64 = 4.0;
/// Intervals and loads are round numbers, so a checkpoint would often begin with the last write of a load, and stall nothing.
/// This share of an interval is written first.
const PHASE_SHIFT: f64 = 0.375;
const LOG_SAMPLE_WRITES: u64 = 200;
/// A rate counts as reached at this share.
const MIN_RATE_SHARE: f64 = 0.9;

/// How much of the checkpoint cycle a load has covered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coverage {
    WholeCycles,
    NoCheckpoint,
    /// It may include a checkpoint, with too few writes around it.
    Partial,
}

/// A load, and the bytes that the disks received from it.
struct Measured {
    load: Load,
    coverage: Coverage,
    bytes: std::result::Result<u64, MissingReason>,
}

/// The costs at the write rate.
#[derive(Debug, PartialEq)]
struct Paced {
    p99_ms: Measurement,
    bytes_per_write: Measurement,
    has_checkpoint: bool,
}

impl Writer<'_> {
    /// With `was_full`, this trial has filled the log, which shows that a cycle is within reach. The tuning ends after `left_s`.
    pub async fn measure_costs(
        &self,
        trial: &mut Trial,
        was_full: bool,
        left_s: f64,
    ) -> Result<()> {
        let (tail, system) = (self.tail, self.checked.system.as_ref());
        let (rate, trial_s) = (tail.design.writes_per_s, self.trial_s());
        let window = (rate * (PACED_SHARE * trial_s).max(1.0)) as u64;
        let mut max_cycle_s = MAX_CYCLE_SHARE * trial_s;
        // Such a cycle cannot be predicted, because its first writes may add whole pages to the log.
        let needs_long_cycle = tail.setting.unit.is_size() && was_full && trial.round == 1;
        if needs_long_cycle || tail.targets.limits_costs() {
            // A trial that runs out of time loses its other samples too.
            let long_cycle_s =
                (LIMITED_CYCLE_SHARE * tail.budget_s).min(left_s / MAX_CYCLES_AWAITED);
            max_cycle_s = max_cycle_s.max(long_cycle_s);
        }
        let interval = self.writes_per_cycle().await?;
        let is_long = |writes: &f64| {
            writes / rate > max_cycle_s && LOG_FILL * writes <= tail.design.writes as f64
        };
        let (paced, peaks) = match interval.filter(is_long) {
            Some(interval) if tail.setting.unit == Unit::Entries => {
                self.predict_cycle(interval, window).await?
            }
            _ => {
                self.write("warm up", window / 2, Some(rate)).await?;
                let load = self.measure("write rate", interval, window, Some(rate), max_cycle_s);
                let (measured, peaks) = self.restarts.with_peaks(system, load).await?;
                (paced(&measured, rate), peaks)
            }
        };
        // The requested rate may be beyond what the store can sustain.
        let p99_ms = if rate < tail.plan.requested_writes_per_s {
            paced.p99_ms.as_lower_bound()
        } else {
            paced.p99_ms
        };
        trial.add(Metric::P99, p99_ms.scaled(1e-3));
        trial.add(Metric::BytesPerWrite, paced.bytes_per_write);
        for (metric, peaks) in [(Metric::Memory, &peaks.memory), (Metric::Disk, &peaks.disk)] {
            let peak = Measurement::from(largest(peaks).map(|bytes| bytes as f64));
            // A checkpoint may need more of both.
            trial.add(
                metric,
                if paced.has_checkpoint {
                    peak
                } else {
                    peak.as_lower_bound()
                },
            );
        }
        // No target applies to the throughput, so one sample must do if time is short.
        if tail.is_hurried && trial.round > 1 {
            return Ok(());
        }
        let unpaced_s = UNPACED_SHARE * trial_s;
        let writes = (tail.design.max_writes_per_s.unwrap_or(rate) * unpaced_s / 2.0) as u64;
        let unpaced = self
            .measure(
                "full speed",
                interval,
                writes.max(1),
                None,
                UNPACED_CYCLE_SHARE * trial_s,
            )
            .await?;
        trial.add(Metric::Throughput, throughput(&unpaced));
        Ok(())
    }

    /// Returns the time of a trial, by which its loads are sized.
    fn trial_s(&self) -> f64 {
        let share = if self.tail.is_hurried {
            HURRIED_SHARE
        } else {
            1.0
        };
        share * self.tail.design.trial_s
    }

    /// Returns the interval in writes. If it is set in bytes, a few writes show how much each adds to the log, which may be a whole page.
    async fn writes_per_cycle(&self) -> Result<Option<f64>> {
        let interval = self.interval(self.checked.spec.prefill.0);
        if !self.tail.setting.unit.is_size() {
            return Ok(interval);
        }
        let before = self.restarts.log(self.checked).await;
        self.write("measure the log", LOG_SAMPLE_WRITES, None)
            .await?;
        let after = self.restarts.log(self.checked).await;
        let growth = before.zip(after).map_or(0, |(before, after)| {
            after.writes.saturating_sub(before.writes)
        });
        let ratio = (growth as f64 / LOG_SAMPLE_WRITES as f64).max(1.0);
        Ok(interval.map(|writes| writes / ratio))
    }

    /// Writes at the write rate from just before a checkpoint until just after it, and then a window without one.
    async fn predict_cycle(&self, interval: f64, window: u64) -> Result<(Paced, Peaks)> {
        let (restarts, system, rate) = (
            self.restarts,
            self.checked.system.as_ref(),
            self.tail.design.writes_per_s,
        );
        // After a crash, the log is usually still full.
        let log = self.fill_log(0).await?;
        let until_due = (interval - log.writes).max(0.0) as u64;
        let lead = until_due.min(window) / 2;
        self.write(
            "warm up",
            until_due - lead,
            if until_due <= window {
                Some(rate)
            } else {
                None
            },
        )
        .await?;
        let is_visible = restarts.shows_checkpoints(system).await;
        let (coverage, limit) = (
            Cell::new(Coverage::Partial),
            cycle_timeout(self.checked, Duration::from_secs_f64(window as f64 / rate)),
        );
        let end = async {
            if is_visible
                && timeout(limit, restarts.next_checkpoint(system))
                    .await
                    .is_err()
            {
                return;
            }
            // The writes that a stall has delayed belong to the checkpoint.
            sleep(Duration::from_secs_f64(
                window as f64 / rate / if is_visible { 2.0 } else { 0.5 },
            ))
            .await;
            coverage.set(Coverage::WholeCycles);
        };
        let loads = async {
            let load = self.write_until("checkpoint", interval as u64, Some(rate), end);
            let through = self
                .count_bytes(Some(rate), true, load, || coverage.get())
                .await?;
            let load = self.write("write rate", window, Some(rate));
            Ok((
                through,
                self.count_bytes(Some(rate), false, load, || Coverage::NoCheckpoint)
                    .await?,
            ))
        };
        let ((through, between), peaks) = restarts.with_peaks(system, loads).await?;
        Ok((predicted(&through, &between, interval, rate), peaks))
    }

    /// Sends at least `min_writes`, and more to complete a cycle that takes at most `max_cycle_s`.
    async fn measure(
        &self,
        phase: &str,
        interval: Option<f64>,
        min_writes: u64,
        rate: Option<f64>,
        max_cycle_s: f64,
    ) -> Result<Measured> {
        let (tail, restarts, system) = (self.tail, self.restarts, self.checked.system.as_ref());
        let (unit, write_rate) = (tail.setting.unit, tail.design.writes_per_s);
        let Some(interval) = interval else {
            return self
                .count_bytes(rate, true, self.write(phase, min_writes, rate), || {
                    Coverage::WholeCycles
                })
                .await;
        };
        let speed = rate.or(tail.design.max_writes_per_s).unwrap_or(write_rate);
        let cycle_s = interval / if is_time(unit) { write_rate } else { speed };
        let fits = cycle_s <= max_cycle_s;
        let is_visible = restarts.shows_checkpoints(system).await;

        // Entries can be counted, and so can the writes at a fixed rate between two ticks of a timer.
        if fits && (unit == Unit::Entries || is_time(unit) && rate.is_some() && !is_visible) {
            if unit == Unit::Entries {
                self.shift_cycle(interval, rate).await?;
            }
            let share = if rate.is_some() {
                FURTHER_CYCLES_SHARE
            } else {
                UNPACED_SHARE
            };
            let affordable = (max_cycle_s.min(share * self.trial_s()) / cycle_s).floor();
            let total = (min_writes as f64 / interval)
                .ceil()
                .max(affordable.min(COUNTED_CYCLES))
                * interval;
            return self
                .count_bytes(rate, true, self.write(phase, total as u64, rate), || {
                    Coverage::WholeCycles
                })
                .await;
        }

        let coverage = Cell::new(if is_visible {
            Coverage::NoCheckpoint
        } else {
            Coverage::Partial
        });
        // A log in bytes grows more slowly once its pages have been written.
        let longest_cycle_s = if unit.is_size() {
            cycle_s.max(max_cycle_s)
        } else {
            cycle_s
        };
        let limit = cycle_timeout(
            self.checked,
            Duration::from_secs_f64(longest_cycle_s.min(tail.budget_s)),
        );
        let next_checkpoint = async || {
            timeout(limit, restarts.next_checkpoint(system))
                .await
                .is_ok()
        };
        if fits && is_visible {
            let max_writes = (2.0 * speed * limit.as_secs_f64()) as u64 + 2 * min_writes;
            let is_aligned = Cell::new(false);
            let align = async { is_aligned.set(next_checkpoint().await) };
            self.write_until("await a checkpoint", max_writes, rate, align)
                .await?;
            if is_aligned.get() {
                coverage.set(Coverage::Partial);
                let cycles = async {
                    let min_end =
                        Instant::now() + Duration::from_secs_f64(min_writes as f64 / speed);
                    while next_checkpoint().await {
                        if Instant::now() >= min_end {
                            return coverage.set(Coverage::WholeCycles);
                        }
                    }
                };
                let load = self.write_until(phase, max_writes, rate, cycles);
                return self.count_bytes(rate, false, load, || coverage.get()).await;
            }
        }
        let watch = async {
            restarts.next_checkpoint(system).await;
            coverage.set(Coverage::Partial);
            std::future::pending().await
        };
        let load = self.write_until(phase, min_writes, rate, watch);
        self.count_bytes(rate, false, load, || coverage.get()).await
    }

    /// Moves to a part of the cycle at which no checkpoint is running or about to begin.
    async fn shift_cycle(&self, interval: f64, rate: Option<f64>) -> Result<()> {
        let phase = self
            .restarts
            .log(self.checked)
            .await
            .map_or(0.0, |log| log.writes as f64 / interval);
        if !(PHASE_SHIFT / 2.0..2.0 * PHASE_SHIFT).contains(&phase) {
            // A burst of writes would still cost memory during a load at the write rate.
            let writes = ((PHASE_SHIFT - phase).rem_euclid(1.0) * interval) as u64;
            self.write("shift the cycle", writes, rate).await?;
            self.restarts.settle(self.checked).await;
        }
        Ok(())
    }

    /// Runs a load, and counts its bytes if it is paced. With `must_settle`, a checkpoint may still be running when it ends.
    async fn count_bytes(
        &self,
        rate: Option<f64>,
        must_settle: bool,
        load: impl Future<Output = Result<Load>>,
        coverage: impl Fn() -> Coverage,
    ) -> Result<Measured> {
        let (restarts, system) = (self.restarts, self.checked.system.as_ref());
        let before = match rate {
            Some(_) => restarts.write_counters(system).await,
            None => None,
        };
        let load = load.await?;
        let mut bytes = Err(MissingReason::NoDeviceCounter);
        if let Some(before) = before {
            if must_settle {
                restarts.settle(self.checked).await;
            }
            if let Some(after) = restarts.write_counters(system).await {
                bytes = written_between(&before, &after).ok_or(MissingReason::OtherWriters);
            }
        }
        Ok(Measured {
            load,
            coverage: coverage(),
            bytes,
        })
    }
}

fn throughput(unpaced: &Measured) -> Measurement {
    let speed = unpaced.load.speed;
    match unpaced.coverage {
        Coverage::WholeCycles => Measurement::Measured(speed),
        Coverage::NoCheckpoint => Measurement::AtMost(speed),
        Coverage::Partial => Measurement::Missing(MissingReason::PartialCycle),
    }
}

/// Returns whether a load ended with a backlog, which would have kept growing. A final stall is no such backlog.
fn is_behind(latencies: &[f64], rate: f64) -> bool {
    let backlog_ms = latencies[latencies.len() / 2..]
        .iter()
        .copied()
        .reduce(f64::min);
    backlog_ms
        .is_some_and(|ms| ms / 1e3 > (1.0 - MIN_RATE_SHARE) * latencies.len() as f64 / rate / 2.0)
}

fn paced(measured: &Measured, rate: f64) -> Paced {
    let (load, partial) = (
        &measured.load,
        Measurement::Missing(MissingReason::PartialCycle),
    );
    let p99 = Measurement::from(quantile(&load.latencies, 0.99));
    Paced {
        p99_ms: match measured.coverage {
            Coverage::WholeCycles if !is_behind(&load.latencies, rate) => p99,
            Coverage::WholeCycles | Coverage::NoCheckpoint => p99.as_lower_bound(),
            Coverage::Partial => partial,
        },
        bytes_per_write: match (measured.coverage, measured.bytes) {
            (Coverage::WholeCycles, Ok(bytes)) => {
                Measurement::Measured(bytes as f64 / load.writes.max(1) as f64)
            }
            (Coverage::WholeCycles, Err(reason)) => Measurement::Missing(reason),
            _ => partial,
        },
        has_checkpoint: measured.coverage == Coverage::WholeCycles,
    }
}

/// Predicts a cycle of `interval` writes from a load `through` its checkpoint. The load `between` two stands for all other writes.
fn predicted(through: &Measured, between: &Measured, interval: f64, rate: f64) -> Paced {
    if through.coverage != Coverage::WholeCycles {
        return paced(between, rate);
    }
    let weight =
        (interval - through.load.writes as f64).max(0.0) / between.load.writes.max(1) as f64;
    let weighted =
        |load: &Load, weight: f64| Vec::from_iter(load.latencies.iter().map(|ms| (*ms, weight)));
    let mut latencies = [
        weighted(&through.load, 1.0),
        weighted(&between.load, weight),
    ]
    .concat();
    latencies.sort_by(|a, b| b.0.total_cmp(&a.0));
    let mut slower = 0.0;
    let p99 = latencies.into_iter().find(|(_, weight)| {
        slower += weight;
        slower >= 0.01 * interval
    });
    let p99_ms = p99.map_or_else(Measurement::default, |(ms, _)| Measurement::Predicted(ms));
    let bytes = through
        .bytes
        .and_then(|through| Ok(through as f64 + weight * between.bytes? as f64));
    Paced {
        p99_ms: if is_behind(&between.load.latencies, rate) {
            p99_ms.as_lower_bound()
        } else {
            p99_ms
        },
        bytes_per_write: bytes.map_or_else(Measurement::Missing, |bytes| {
            Measurement::Predicted(bytes / interval)
        }),
        has_checkpoint: true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a load of 5,000 writes at 2,000 a second, with these latencies.
    fn load(coverage: Coverage, bytes: u64, latency_ms: impl Fn(f64) -> f64) -> Measured {
        let latencies = Vec::from_iter((0..5_000).map(|n| latency_ms(f64::from(n) / 2.0)));
        Measured {
            load: Load {
                latencies,
                writes: 5_000,
                speed: 2_000.0,
            },
            coverage,
            bytes: Ok(bytes),
        }
    }

    /// A stall of 500 ms, which delays 1,000 writes.
    fn stall(due_ms: f64) -> f64 {
        if (1_500.0..2_000.0).contains(&due_ms) {
            2_000.0 - due_ms
        } else {
            3.0
        }
    }

    #[test]
    fn a_whole_cycle_measures_every_cost() {
        let whole = load(Coverage::WholeCycles, 65_000_000, stall);
        let found = paced(&whole, 2_000.0);
        assert!(
            matches!(found.p99_ms, Measurement::Measured(470.0..480.0)),
            "{found:?}"
        );
        assert_eq!(found.bytes_per_write, Measurement::Measured(13_000.0));
        assert_eq!(throughput(&whole), Measurement::Measured(2_000.0));
    }

    #[test]
    fn a_load_without_a_checkpoint_gives_only_bounds() {
        let short = load(Coverage::NoCheckpoint, 65_000_000, |_| 3.0);
        let found = paced(&short, 2_000.0);
        assert_eq!(found.p99_ms, Measurement::AtLeast(3.0));
        assert_eq!(
            found.bytes_per_write,
            Measurement::Missing(MissingReason::PartialCycle)
        );
        assert_eq!(throughput(&short), Measurement::AtMost(2_000.0));
    }

    #[test]
    fn a_growing_backlog_makes_the_latency_a_lower_bound() {
        let behind = load(Coverage::WholeCycles, 0, |due_ms| due_ms / 4.0);
        assert!(matches!(
            paced(&behind, 2_000.0).p99_ms,
            Measurement::AtLeast(_)
        ));
    }

    #[test]
    fn a_long_cycle_spreads_one_checkpoint_over_all_its_writes() {
        // Each write costs 1,000 bytes, and the checkpoint 50 MB.
        let through = load(Coverage::WholeCycles, 55_000_000, stall);
        let between = load(Coverage::NoCheckpoint, 5_000_000, |_| 3.0);
        for (interval, p99_ms, bytes) in [(50_000.0, 250.5, 2_000.0), (200_000.0, 3.0, 1_250.0)] {
            let expected = Paced {
                p99_ms: Measurement::Predicted(p99_ms),
                bytes_per_write: Measurement::Predicted(bytes),
                has_checkpoint: true,
            };
            assert_eq!(predicted(&through, &between, interval, 2_000.0), expected);
        }
        let missed = load(Coverage::Partial, 5_000_000, |_| 3.0);
        assert!(!predicted(&missed, &between, 50_000.0, 2_000.0).has_checkpoint);
    }
}
