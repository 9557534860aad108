//! Finds the end of a checkpoint cycle by watching the checkpoints. A store's timer rarely keeps to its setting exactly.

use super::{Restarts, overwrites, state_timeout};
use crate::exit::Result;
use crate::experiment::crash::intervals::LOG_FILL;
use crate::run::load::prefill::Writes;
use crate::run::prepare::ValidatedTest;
use results::experiment::Interval;
use std::time::{Duration, SystemTime};
use systems::{LogFiles, ServerStatus, System};
use tokio::time::{Instant, sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// A checkpoint may come this much later than twice its interval.
const MAX_DELAY: Duration = Duration::from_secs(2);
/// A checkpoint is assumed to write at least this fast.
const MIN_CHECKPOINT_BYTES_PER_S: u64 = 16 << 20;
/// A cycle that is shorter than the one before it is missed. This bounds the attempts.
const MAX_CYCLES: usize = 4;
/// A gap between two syncs is awaited up to this share, which leaves time for the crash.
const GAP_SHARE: f64 = 0.9;
/// Writes per second that keep a store from skipping its checkpoints.
const IDLE_RATE: f64 = 10.0;

/// A moment just before a periodic event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct EndOfCycle {
    /// The time since the last event.
    pub age: Duration,
    /// The longest time that was seen between two events.
    pub length: Duration,
    /// How much late polls may have added to the time that seems to be left, as they do on a busy machine.
    pub poll_delay: Duration,
}

impl EndOfCycle {
    /// Returns the time until the event.
    pub fn time_left(self) -> Duration {
        self.length.saturating_sub(self.age + self.poll_delay)
    }
}

/// What changes when a checkpoint completes: its index, the number of checkpoints, or the time of its file.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct CheckpointId(Option<u64>, Option<u64>, Option<SystemTime>);

impl CheckpointId {
    fn new(status: &ServerStatus, files: &LogFiles) -> Self {
        Self(
            status.checkpoint_index.or(files.checkpoint_index),
            status.checkpoints_written,
            files.checkpoint_modified,
        )
    }
}

/// Returns how long to wait for a crash that precedes an event which is expected after `time`.
pub(super) fn just_before(time: Duration) -> Duration {
    time.mul_f64(LOG_FILL)
        .saturating_sub(4 * POLL_INTERVAL)
        .max(time / 2)
}

/// Waits until an event is almost due. `next` waits for the next one, and returns how long ago it may have happened. Returns
/// `None` if an event takes longer than `limit`, or they are too irregular.
async fn await_end<F: Future<Output = Duration>>(
    next: impl Fn() -> F,
    limit: Duration,
) -> Option<EndOfCycle> {
    // A delay that all polls have, such as the stall of a checkpoint, does not change the time between two of them.
    let usual_delay = timeout(limit, next()).await.ok()?;
    let next = async || next().await.saturating_sub(usual_delay);
    let start = Instant::now();
    let length_delay = timeout(limit, next()).await.ok()?;
    let length = start.elapsed();
    let (mut last, mut last_delay) = (length, length_delay);
    for _ in 0..MAX_CYCLES {
        let start = Instant::now();
        let Ok(delay) = timeout(just_before(last), next()).await else {
            return Some(EndOfCycle {
                age: start.elapsed(),
                length,
                poll_delay: length_delay + last_delay,
            });
        };
        (last, last_delay) = (start.elapsed(), delay);
    }
    None
}

/// Like [`await_end`], for events that come in bursts: watches them for `limit`, and then waits until a gap is almost as long as
/// the longest.
pub(super) async fn await_longest_gap<F: Future<Output = ()>>(
    next: impl Fn() -> F,
    limit: Duration,
) -> Option<EndOfCycle> {
    timeout(limit, next()).await.ok()?;
    let (first, mut length) = (Instant::now(), Duration::ZERO);
    while first.elapsed() < limit {
        let start = Instant::now();
        timeout(limit, next()).await.ok()?;
        length = length.max(start.elapsed());
    }
    let age = length.mul_f64(GAP_SHARE);
    let gap = async { while timeout(age, next()).await.is_ok() {} };
    timeout(2 * limit, gap).await.ok()?;
    Some(EndOfCycle {
        age,
        length,
        poll_delay: Duration::ZERO,
    })
}

/// Returns the longest time that may pass between two checkpoints which are set to be `interval` apart.
pub(super) fn cycle_timeout(checked: &ValidatedTest, interval: Duration) -> Duration {
    2 * interval
        + MAX_DELAY
        + Duration::from_secs(checked.spec.prefill.0 / MIN_CHECKPOINT_BYTES_PER_S)
}

/// Returns the pause after two inspections that took these times. An inspection may run a command, which must not take much of
/// the CPU. But a single slow one has waited for a stall, and the checkpoint that caused the stall is about to complete.
fn pause_after(previous: Duration, latest: Duration) -> Duration {
    POLL_INTERVAL.max(4 * previous.min(latest))
}

impl Restarts {
    /// Waits until a checkpoint is almost complete. Events that come much sooner than the `interval` are not its cycle.
    pub(super) async fn await_end_of_cycle(
        &self,
        checked: &ValidatedTest,
        interval: Duration,
    ) -> Option<EndOfCycle> {
        await_end(
            || self.checkpoint_after(checked.system.as_ref(), None),
            cycle_timeout(checked, interval),
        )
        .await
        .filter(|end| end.length >= interval / 2)
    }

    /// Returns whether [`Self::next_checkpoint`] can ever return.
    pub async fn shows_checkpoints(&self, system: &dyn System) -> bool {
        self.inspect_leader(system)
            .await
            .is_some_and(|(status, files)| {
                let counts = [
                    status.checkpoint_index,
                    status.checkpoints_written,
                    files.checkpoint_index,
                    files.log_entries,
                    files.log_bytes,
                ];
                files.checkpoint_modified.is_some() || counts.iter().any(Option::is_some)
            })
    }

    /// If the store checkpoints on a timer and reveals no log, waits for a checkpoint that began after the last write. A kill
    /// might otherwise take a part of the state.
    pub(super) async fn await_timed_checkpoint(&self, checked: &ValidatedTest) -> Result<()> {
        let system = checked.system.as_ref();
        if let Some(Interval::Seconds(seconds)) = system.guarantees().interval
            && system.tunable().is_some()
            && self.log(checked).await.is_none()
        {
            let limit = Duration::from_secs_f64(2.0 * seconds) + state_timeout(checked);
            let two = async {
                self.next_checkpoint(system).await;
                self.next_checkpoint(system).await;
            };
            // A store whose checkpoints cannot be seen has had the time for them.
            self.write_during(checked, IDLE_RATE, async { timeout(limit, two).await.ok() })
                .await?;
        }
        Ok(())
    }

    /// Writes at `rate` until `wait` completes. Returns its output, and the number of writes.
    pub(super) async fn write_during<T>(
        &self,
        checked: &ValidatedTest,
        rate: f64,
        wait: impl Future<Output = T>,
    ) -> Result<(T, u64)> {
        let writes = Writes {
            rate: Some(rate),
            ..overwrites(checked, u64::MAX, 1)
        };
        let output = tokio::select! {
            output = wait => output,
            Err(failure) = self.send(checked.system.as_ref(), &writes, super::RETRY_TIME) => return Err(failure),
        };
        Ok((output, writes.begun.into_inner()))
    }

    pub(super) async fn last_checkpoint(&self, system: &dyn System) -> Option<CheckpointId> {
        let (status, files) = self.inspect_leader(system).await?;
        Some(CheckpointId::new(&status, &files))
    }

    /// Waits until the leader has another checkpoint, or a shorter log.
    pub(super) async fn next_checkpoint(&self, system: &dyn System) {
        self.checkpoint_after(system, None).await;
    }

    /// Like [`Self::next_checkpoint`], but returns at once if the leader's checkpoint is no longer `first`. Returns the time
    /// since the last inspection that did not show the change.
    pub(super) async fn checkpoint_after(
        &self,
        system: &dyn System,
        mut first: Option<CheckpointId>,
    ) -> Duration {
        let mut longest = None;
        let mut previous = Duration::ZERO;
        let mut unchanged_at = Instant::now();
        loop {
            let start = Instant::now();
            if let Some((status, files)) = self.inspect_leader(system).await {
                let checkpoint = CheckpointId::new(&status, &files);
                let length = files.log_entries.or(files.log_bytes);
                if *first.get_or_insert(checkpoint) != checkpoint || length < longest {
                    return unchanged_at.elapsed();
                }
                longest = length;
                unchanged_at = Instant::now();
            }
            let latest = start.elapsed();
            sleep(pause_after(previous, latest)).await;
            previous = latest;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the end of a cycle of events at these times, and the time at which it was reached.
    async fn end_with(seconds: &[f64], limit_s: u64) -> Option<(EndOfCycle, f64)> {
        end_with_delays(seconds, |_| 0, limit_s).await
    }

    /// Like [`end_with`], where `delay_ms` tells how late the event with a given index is noticed.
    async fn end_with_delays(
        seconds: &[f64],
        delay_ms: fn(usize) -> u64,
        limit_s: u64,
    ) -> Option<(EndOfCycle, f64)> {
        let start = Instant::now();
        let next = || async {
            let mut times = seconds
                .iter()
                .map(|at| start + Duration::from_secs_f64(*at))
                .enumerate();
            let Some((index, at)) = times.find(|(_, at)| *at > Instant::now()) else {
                return std::future::pending().await;
            };
            let delay = Duration::from_millis(delay_ms(index));
            tokio::time::sleep_until(at + delay).await;
            delay
        };
        let end = await_end(next, Duration::from_secs(limit_s)).await?;
        Some((end, start.elapsed().as_secs_f64()))
    }

    #[tokio::test(start_paused = true)]
    async fn the_end_is_just_before_a_checkpoint_completes_however_long_it_takes() {
        // `save 3 1` with a save of 8 s.
        let (end, at) = end_with(&[11.0, 22.0, 33.0], 40).await.unwrap();
        assert!((32.4..33.0).contains(&at), "{at}");
        assert_eq!(end.length.as_secs(), 11);
    }

    #[tokio::test(start_paused = true)]
    async fn an_early_checkpoint_starts_another_attempt() {
        let (end, at) = end_with(&[1.0, 11.0, 19.0, 27.0], 40).await.unwrap();
        assert!((26.4..27.0).contains(&at), "{at}");
        assert_eq!(end.length.as_secs(), 10);
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_poll_does_not_postpone_the_expected_checkpoint() {
        let second_is_late = |index| if index == 1 { 30 } else { 0 };
        let (end, at) = end_with_delays(&[0.25, 0.5, 0.75], second_is_late, 3)
            .await
            .unwrap();
        let expected_at = at + end.time_left().as_secs_f64();
        assert!((expected_at - 0.75).abs() < 0.005, "{expected_at}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_delay_of_all_polls_does_not_shorten_the_cycle() {
        let (end, _) = end_with_delays(&[1.0, 2.0, 3.0], |_| 500, 3).await.unwrap();
        assert_eq!((end.age + end.time_left()).as_millis(), 1_000);
    }

    #[tokio::test(start_paused = true)]
    async fn syncs_between_those_of_a_timer_do_not_shorten_the_gap() {
        let start = Instant::now();
        let times = (1..20).flat_map(|second| {
            [1_000 * second]
                .into_iter()
                .chain((second % 2 == 1).then_some(1_000 * second + 300))
        });
        let times = Vec::from_iter(times.map(|ms| start + Duration::from_millis(ms)));
        let next =
            || tokio::time::sleep_until(*times.iter().find(|at| **at > Instant::now()).unwrap());
        let end = await_longest_gap(next, Duration::from_secs(3))
            .await
            .unwrap();
        assert_eq!(
            (end.length.as_millis(), start.elapsed().as_millis()),
            (1_000, 4_900)
        );
    }

    #[test]
    fn a_stall_does_not_delay_the_next_inspection() {
        let ms = Duration::from_millis;
        assert_eq!(pause_after(ms(1), ms(500)), POLL_INTERVAL);
        assert_eq!(pause_after(ms(500), ms(1)), POLL_INTERVAL);
        assert_eq!(pause_after(ms(100), ms(120)), ms(400));
    }

    #[tokio::test(start_paused = true)]
    async fn a_single_checkpoint_is_no_cycle() {
        assert_eq!(end_with(&[1.0], 8).await, None);
    }
}
