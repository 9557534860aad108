//! Measures the costs of a variant: its throughput at full speed, and its latency and written bytes at the write rate.
//!
//! A checkpoint causes most of them, so a load must span whole checkpoint cycles. If a cycle is too long for that, a load without
//! a checkpoint gives a bound.

use super::cycle::cycle_timeout;
use super::tail::{Load, Writer};
use super::{WRITES_TO_START, overwrites};
use crate::campaigns::tune::design::is_time;
use crate::exit::Result;
use itertools::Itertools;
use results::statistics::{median, quantile};
use results::sweep::Cost;
use results::tune::{CostReadings, Limits, LoadCosts};
use results::{Measurement, MissingReason};
use std::cell::Cell;
use std::time::Duration;
use systems::Unit;
use testbed::process::device_writes::written_between;
use tokio::time::{Instant, timeout};

/// Number of windows into which a load is divided. The range of six covers the true median with 97 % confidence.
const WINDOWS: usize = 6;
/// Shares of the time budget that one cycle may take: at full speed, at the write rate, and if a limit depends on it.
const UNPACED_CYCLE_SHARE: f64 = 0.0125;
const PACED_CYCLE_SHARE: f64 = 0.025;
const LIMITED_CYCLE_SHARE: f64 = 0.08;
/// Intervals and loads are round numbers, so a checkpoint would often begin with the last write of a load, and stall nothing.
/// This share of an interval is written first.
const PHASE_SHIFT: f64 = 0.375;
/// Number of cycles that are counted if there is time. Some stores vary the length of a cycle at random.
const COUNTED_CYCLES: f64 = 4.0;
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
pub(super) struct Measured {
    load: Load,
    coverage: Coverage,
    bytes: std::result::Result<u64, MissingReason>,
}

impl Writer<'_> {
    /// Sends the load at full speed, and waits until the servers are idle again.
    pub(super) async fn measure_throughput(&self) -> Result<Measured> {
        let sizing = self.tail.sizing;
        if self.checked.system.clients_are_programs() && !sizing.is_converted {
            let clients = overwrites(&self.checked.spec, 0, 0).clients as u64;
            self.write("start the clients", WRITES_TO_START * clients, None)
                .await?;
        }
        let unpaced = self
            .measure(
                "full speed",
                sizing.unpaced_writes,
                None,
                UNPACED_CYCLE_SHARE,
            )
            .await?;
        self.restarts.settle(self.checked).await;
        Ok(unpaced)
    }

    /// Sends the load at the write rate. Returns the costs without the peaks of memory and disk, and whether those have been
    /// reached in a checkpoint.
    pub(super) async fn measure_costs(&self, unpaced: Measured) -> Result<(Cost, LoadCosts, bool)> {
        let (sizing, rate) = (self.tail.sizing, self.tail.design.writes_per_s);
        let share = if self.tail.tuning.limits == Limits::default() {
            PACED_CYCLE_SHARE
        } else {
            LIMITED_CYCLE_SHARE
        };
        let paced = self
            .measure("write rate", sizing.paced_writes, Some(rate), share)
            .await?;

        let latencies = &paced.load.latencies;
        let mut costs = LoadCosts::default();
        let totals = totals(&unpaced, &paced, rate);
        costs.writes_per_s = unpaced.load.window_speeds();
        let windows = latencies.chunks(latencies.len().div_ceil(WINDOWS).max(1));
        costs.p99_ms = windows
            .filter_map(|window| quantile(window, 0.99))
            .collect();
        costs.disk_bytes_per_write = Vec::from_iter(totals.bytes_per_write.value());
        costs.totals = Some(totals);
        let cost = Cost {
            entries_per_s: paced.load.speed(),
            entries: unpaced.load.writes() + paced.load.writes(),
            p50_ms: median(latencies),
            p99_ms: quantile(latencies, 0.99),
            written_bytes: paced.bytes.ok(),
            ..Cost::default()
        };
        Ok((cost, costs, paced.coverage == Coverage::WholeCycles))
    }

    /// Sends at least `min_writes`, and more to complete a cycle that takes at most `max_share` of the time budget.
    async fn measure(
        &self,
        phase: &str,
        min_writes: u64,
        rate: Option<f64>,
        max_share: f64,
    ) -> Result<Measured> {
        let (tail, restarts, system) = (self.tail, self.restarts, self.checked.system.as_ref());
        let (unit, write_rate) = (tail.setting.unit, tail.design.writes_per_s);
        let Some(interval) = self.writes_per_cycle().await? else {
            return self
                .count_bytes(rate, true, self.write(phase, min_writes, rate), || {
                    Coverage::WholeCycles
                })
                .await;
        };
        // A user who has fixed the number of writes gets no more.
        let speed = rate.or(tail.sizing.max_writes_per_s).unwrap_or(write_rate);
        let may_extend =
            tail.sizing.max_writes_per_s.is_some() && tail.design.fixed_writes.is_none();
        let cycle_s = interval / if is_time(unit) { write_rate } else { speed };
        let fits = may_extend && cycle_s <= max_share * tail.tuning.budget_s;
        let is_visible = restarts.shows_checkpoints(system).await;

        // Entries can be counted, and so can the writes at a fixed rate between two ticks of a timer.
        if fits && (unit == Unit::Entries || is_time(unit) && rate.is_some() && !is_visible) {
            if unit == Unit::Entries {
                self.write("shift the cycle", (PHASE_SHIFT * interval) as u64, None)
                    .await?;
                restarts.settle(self.checked).await;
            }
            let affordable = (max_share * tail.tuning.budget_s / cycle_s).floor();
            let cycles = (min_writes as f64 / interval).ceil();
            let total = cycles.max(affordable.min(COUNTED_CYCLES)) * interval;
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
        let limit = cycle_timeout(
            self.checked,
            Duration::from_secs_f64(cycle_s.min(tail.tuning.budget_s)),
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

    /// Returns the interval in writes. If it is set in bytes, a few writes show how much each adds to the log, which may be a whole page.
    async fn writes_per_cycle(&self) -> Result<Option<f64>> {
        let interval = self.interval(self.checked.spec.prefill.0);
        if self.tail.setting.unit != Unit::Bytes {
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

fn totals(unpaced: &Measured, paced: &Measured, rate: f64) -> CostReadings {
    let partial = Measurement::Missing(MissingReason::PartialCycle);
    let mut totals = CostReadings::default();
    totals.max_writes_per_s = match unpaced.coverage {
        Coverage::WholeCycles => Measurement::Measured(unpaced.load.speed()),
        Coverage::NoCheckpoint => Measurement::AtMost(unpaced.load.speed()),
        Coverage::Partial => partial,
    };
    let p99 = Measurement::from(quantile(&paced.load.latencies, 0.99));
    // A backlog that the load has not worked off would have kept growing. A final stall is no such backlog.
    let latencies = &paced.load.latencies;
    let backlog_ms = latencies[latencies.len() / 2..]
        .iter()
        .copied()
        .reduce(f64::min);
    let is_behind = backlog_ms
        .is_some_and(|ms| ms / 1e3 > (1.0 - MIN_RATE_SHARE) * latencies.len() as f64 / rate / 2.0);
    totals.p99_ms = match paced.coverage {
        Coverage::WholeCycles if !is_behind => p99,
        Coverage::WholeCycles | Coverage::NoCheckpoint => p99.as_lower_bound(),
        Coverage::Partial => partial,
    };
    totals.bytes_per_write = match (paced.coverage, paced.bytes) {
        (Coverage::WholeCycles, Ok(bytes)) => {
            Measurement::Measured(bytes as f64 / paced.load.writes().max(1) as f64)
        }
        (Coverage::WholeCycles, Err(reason)) => Measurement::Missing(reason),
        _ => partial,
    };
    totals
}

impl Load {
    fn writes(&self) -> u64 {
        self.marks.last().map_or(0, |(_, writes)| *writes)
    }

    fn speed(&self) -> f64 {
        speed(self.marks[0], self.marks[self.marks.len() - 1])
    }

    /// Returns the writes per second in windows with the same number of writes.
    fn window_speeds(&self) -> Vec<f64> {
        let window = |(_, writes): &&(Instant, u64)| writes * WINDOWS as u64 / self.writes().max(1);
        let boundaries = self.marks.iter().dedup_by(|a, b| window(a) == window(b));
        boundaries
            .tuple_windows()
            .map(|(from, to)| speed(*from, *to))
            .collect()
    }
}

fn speed(from: (Instant, u64), to: (Instant, u64)) -> f64 {
    (to.1 - from.1) as f64 / (to.0 - from.0).as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a load of 5,000 writes at 2,000 a second, with these latencies.
    fn load(coverage: Coverage, latency_ms: impl Fn(f64) -> f64) -> Measured {
        let start = Instant::now();
        Measured {
            load: Load {
                latencies: Vec::from_iter((0..5_000).map(|n| latency_ms(f64::from(n) / 2.0))),
                marks: vec![(start, 0), (start + Duration::from_millis(2_500), 5_000)],
            },
            coverage,
            bytes: Ok(65_000_000),
        }
    }

    #[test]
    fn a_whole_cycle_measures_every_cost() {
        let stall = |due_ms: f64| {
            if (1_500.0..2_000.0).contains(&due_ms) {
                2_000.0 - due_ms
            } else {
                3.0
            }
        };
        let whole = load(Coverage::WholeCycles, stall);
        let found = totals(&whole, &whole, 2_000.0);
        assert!(
            matches!(found.p99_ms, Measurement::Measured(470.0..480.0)),
            "{found:?}"
        );
        assert_eq!(found.bytes_per_write, Measurement::Measured(13_000.0));
        assert_eq!(found.max_writes_per_s, Measurement::Measured(2_000.0));
    }

    #[test]
    fn a_load_without_a_checkpoint_gives_only_bounds() {
        let short = load(Coverage::NoCheckpoint, |_| 3.0);
        let found = totals(&short, &short, 2_000.0);
        assert_eq!(found.p99_ms, Measurement::AtLeast(3.0));
        assert_eq!(found.max_writes_per_s, Measurement::AtMost(2_000.0));
        assert_eq!(
            found.bytes_per_write,
            Measurement::Missing(MissingReason::PartialCycle)
        );
    }

    #[test]
    fn a_growing_backlog_makes_the_latency_a_lower_bound() {
        let behind = load(Coverage::WholeCycles, |due_ms| due_ms / 4.0);
        assert!(matches!(
            totals(&behind, &behind, 2_000.0).p99_ms,
            Measurement::AtLeast(_)
        ));
    }
}
