//! Finds the end of a checkpoint cycle by watching the checkpoints. A store's timer rarely keeps to its setting exactly.

use super::{Restarts, overwrites, state_timeout};
use crate::campaigns::tune::design::LOG_FILL;
use crate::exit::Result;
use crate::run::prefill::Writes;
use crate::run::prepare::ValidatedTest;
use results::sweep::Interval;
use std::time::Duration;
use systems::System;
use tokio::time::{Instant, sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// A checkpoint may come this much later than twice its interval.
const MAX_DELAY: Duration = Duration::from_secs(2);
/// A cycle that is shorter than the one before it is missed. This bounds the attempts.
const MAX_CYCLES: usize = 4;
/// Writes per second that keep a store from skipping its checkpoints.
const IDLE_RATE: f64 = 10.0;

impl Restarts {
    /// Waits until a checkpoint is almost due, and returns the age of the last one. Returns `None` if none was seen.
    pub(super) async fn await_end_of_cycle(
        &self,
        system: &dyn System,
        interval: Duration,
    ) -> Option<Duration> {
        let mut age = 2 * interval + MAX_DELAY;
        timeout(age, self.next_checkpoint(system)).await.ok()?;
        for _ in 0..MAX_CYCLES {
            let start = Instant::now();
            if timeout(age, self.next_checkpoint(system)).await.is_err() {
                return Some(age);
            }
            age = start
                .elapsed()
                .mul_f64(LOG_FILL)
                .saturating_sub(4 * POLL_INTERVAL);
        }
        None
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
            ..overwrites(&checked.spec, u64::MAX, 1)
        };
        let output = tokio::select! {
            output = wait => output,
            Err(failure) = self.send(checked.system.as_ref(), &writes, super::RETRY_TIME) => return Err(failure),
        };
        Ok((output, writes.begun.into_inner()))
    }

    /// Waits until the leader has another checkpoint, or a shorter log.
    async fn next_checkpoint(&self, system: &dyn System) {
        let (mut first, mut longest) = (None, None);
        loop {
            let start = Instant::now();
            if let Some((status, files)) = self.inspect_leader(system).await {
                let checkpoint = (
                    status.checkpoint_index,
                    status.checkpoints_written,
                    files.checkpoint_modified,
                );
                let length = files.log_entries.or(files.log_bytes);
                if *first.get_or_insert(checkpoint) != checkpoint || length < longest {
                    return;
                }
                longest = length;
            }
            // An inspection may run a command, which must not take much of the CPU.
            sleep(POLL_INTERVAL.max(4 * start.elapsed())).await;
        }
    }
}
