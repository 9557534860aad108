//! Takes a store through checkpoint cycles before its crash, to see how a cycle ends and to let the store age.
//!
//! A setting only says when a checkpoint is due. The log goes on growing until the checkpoint is complete, and a store may put it
//! off for reasons of its own. So each cycle is hurried until the checkpoint is due, and then watched at the user's write rate. The crash
//! repeats those steps, and comes just before their end.

use super::cycle::{CheckpointId, cycle_timeout, just_before};
use super::intervals::is_time;
use super::tail::{Fill, FilledLog, Writer};
use crate::exit::Result;
use std::cell::Cell;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The writes after the interval matter if they add this share to the log.
const MIN_OVERRUN_SHARE: f64 = 0.05;
/// A crash cannot be placed within a checkpoint that is shorter than this.
const MIN_OVERRUN_TIME: Duration = Duration::from_millis(250);
/// A checkpoint that is due is awaited for twice this multiple of a crash trial's time.
const AWAITED_SHARE: f64 = 1.5;
/// A checkpoint that is quicker than the one before it is missed. This bounds the attempts.
const MAX_ATTEMPTS: u32 = 4;

/// What the log does after it has reached its interval, at the user's write rate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Overrun {
    pub time: Duration,
    pub writes: u64,
    /// Whether a checkpoint ended it. Otherwise the time and the writes are those for which one was awaited.
    pub has_ended: bool,
}

impl Overrun {
    /// Returns whether a crash at the end of this interval, in writes, would come too early.
    pub fn matters_to(self, interval: f64) -> bool {
        let is_long =
            self.time >= MIN_OVERRUN_TIME && self.writes as f64 > MIN_OVERRUN_SHARE * interval;
        is_long || !self.has_ended
    }
}

impl Writer<'_> {
    /// Returns the interval in writes, if there is time to hurry a cycle and the store shows where it ends.
    pub async fn rehearsable_interval(&self) -> Option<f64> {
        let (tail, system) = (self.tail, self.checked.system.as_ref());
        if is_time(tail.setting.unit)
            || tail.plan.fixed_writes.is_some()
            || system.tunable().is_none()
        {
            return None;
        }
        let interval = self.current_interval().await?;
        let is_within_reach = super::intervals::LOG_FILL * interval <= tail.design.writes as f64;
        (is_within_reach && self.restarts.shows_checkpoints(system).await).then_some(interval)
    }

    /// Completes one cycle, and returns how it has ended.
    pub async fn rehearse(&self) -> Result<Overrun> {
        let (restarts, system) = (self.restarts, self.checked.system.as_ref());
        let before = restarts.last_checkpoint(system).await;
        let mut overrun = Overrun {
            time: Duration::ZERO,
            writes: 0,
            has_ended: true,
        };
        if self.hurry_until_due(before).await? {
            let awaited = Duration::from_secs_f64(AWAITED_SHARE * self.tail.design.trial_s);
            let limit = cycle_timeout(self.checked, awaited);
            let checkpoint = timeout(limit, restarts.checkpoint_after(system, before));
            let (start, rate) = (Instant::now(), self.tail.design.writes_per_s);
            let (completed, writes) = restarts
                .write_during(self.checked, rate, checkpoint)
                .await?;
            self.add_written(writes);
            overrun = Overrun {
                time: start.elapsed(),
                writes,
                has_ended: completed.is_ok(),
            };
        }
        self.last_overrun.set(Some(overrun));
        Ok(overrun)
    }

    /// Returns when a checkpoint that takes as long as `overrun` is about to complete. The caller writes at the user's rate meanwhile.
    ///
    /// Returns `None` if each checkpoint was complete as soon as it was due. The overrun then was only the time that it took to notice one.
    pub(super) async fn await_end_of_overrun(&self, overrun: Overrun) -> Result<Option<FilledLog>> {
        let (restarts, system) = (self.restarts, self.checked.system.as_ref());
        let (mut expected, mut fill) = (overrun.time, None);
        for _ in 0..MAX_ATTEMPTS {
            let before = restarts.last_checkpoint(system).await;
            if !self.hurry_until_due(before).await? {
                continue;
            }
            let start = Instant::now();
            let checkpoint = restarts.checkpoint_after(system, before);
            if timeout(just_before(expected), checkpoint).await.is_err() {
                fill = Some(Fill::EndOfCycle);
                break;
            }
            // A crash now would come just after the checkpoint, and would have to be repeated.
            fill = Some(Fill::Share(0.0));
            expected = start.elapsed();
        }
        Ok(match fill {
            Some(fill) => Some(self.describe_log(overrun, fill).await),
            None => None,
        })
    }

    /// Makes the log as long as it was when the checkpoint was last awaited in vain.
    pub(super) async fn fill_overdue_log(&self, overrun: Overrun) -> Result<FilledLog> {
        if self.last_overrun.get().is_none() {
            let system = self.checked.system.as_ref();
            self.hurry_until_due(self.restarts.last_checkpoint(system).await)
                .await?;
            self.write("fill the log", overrun.writes, None).await?;
        }
        Ok(self.describe_log(overrun, Fill::Unknown).await)
    }

    async fn describe_log(&self, overrun: Overrun, fill: Fill) -> FilledLog {
        let log = self.restarts.log(self.checked).await;
        let interval = self
            .interval(self.checked.spec.prefill.0)
            .unwrap_or_default();
        FilledLog {
            writes: log.map_or(interval + overrun.writes as f64, |log| log.writes as f64),
            bytes: log.and_then(|log| log.bytes),
            fill,
            is_observed: log.is_some(),
        }
    }

    /// Returns the interval in writes. A percentage refers to the checkpoint that the store has now.
    async fn current_interval(&self) -> Option<f64> {
        let log = self.restarts.log(self.checked).await;
        let checkpoint_bytes = log.and_then(|log| log.checkpoint_bytes);
        self.interval(checkpoint_bytes.unwrap_or(self.checked.spec.prefill.0))
    }

    /// Writes at full speed until the log has reached its interval. Returns `false` if the checkpoint after `before` came first.
    async fn hurry_until_due(&self, before: Option<CheckpointId>) -> Result<bool> {
        let (restarts, system) = (self.restarts, self.checked.system.as_ref());
        let interval = self.current_interval().await.unwrap_or_default();
        let has_ended = Cell::new(false);
        // A log in bytes may grow more slowly than its writes suggest.
        for attempt in 0..MAX_ATTEMPTS {
            let length = match restarts.log(self.checked).await {
                Some(log) => log.writes as f64,
                // A hidden log holds the writes that came during the last checkpoint.
                None if attempt == 0 => {
                    self.last_overrun.get().map_or(0, |overrun| overrun.writes) as f64
                }
                None => interval,
            };
            if length >= interval {
                break;
            }
            let end = async {
                tokio::select! {
                    _ = restarts.checkpoint_after(system, before) => has_ended.set(true),
                    () = self.await_log_bytes(interval) => {}
                }
            };
            let phase = format!("complete a cycle, from write {}", self.written());
            self.write_until(&phase, (interval - length).ceil() as u64, None, end)
                .await?;
            if has_ended.get() || restarts.last_checkpoint(system).await != before {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns when a log in bytes has the size of this many writes. A write may add far more than its size, such as a whole page.
    async fn await_log_bytes(&self, writes: f64) {
        while let Some(log) = self.restarts.log(self.checked).await
            && log.bytes.is_some()
        {
            if log.writes as f64 >= writes {
                return;
            }
            tokio::time::sleep(super::tail::LOG_SAMPLE_INTERVAL).await;
        }
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overrun_matters_if_it_lengthens_the_log_or_has_no_end() {
        let overrun = |ms, writes, has_ended| Overrun {
            time: Duration::from_millis(ms),
            writes,
            has_ended,
        };
        assert!(overrun(12_000, 1_200, true).matters_to(3_000.0));
        assert!(!overrun(12_000, 1_200, true).matters_to(100_000.0));
        assert!(!overrun(50, 100, true).matters_to(100.0));
        assert!(overrun(12_000, 1_200, false).matters_to(100_000.0));
    }
}
