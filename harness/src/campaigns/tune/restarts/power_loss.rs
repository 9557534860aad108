//! Measures the RPO: beside the load, a client writes rising numbers to one key until all servers lose power. The number that
//! the key holds afterwards tells how far the store went back.

use super::{POLL_INTERVAL, Restarts};
use crate::exit::{Failure, Result};
use crate::run::READY_TIMEOUT;
use crate::run::prepare::ValidatedTest;
use checker::{Key, Op, Outcome, Ret, Value};
use results::sweep::WaitTime;
use std::convert::Infallible;
use std::time::Duration;
use systems::Client;
use testbed::disk;
use tokio::time::{Instant, sleep, timeout};

const KEY: Key = Key::Int(workloads::keys::PROBES + 1);
/// A loss reaches back to the last checkpoint if it covers this share of the time since.
const MIN_SHARE_OF_CYCLE: f64 = 0.8;

/// When the power fails.
#[derive(Clone, Copy)]
pub enum Moment {
    After(Duration),
    /// Just before a checkpoint, given the expected time between two.
    EndOfCycle(Duration),
}

pub struct Loss {
    /// Time from the last write that survived to the last that was acknowledged. It is a lower bound if none survived.
    pub period: WaitTime,
    /// Whether nothing but the last checkpoint, if there was one, survived.
    pub is_back_at_checkpoint: bool,
}

impl Restarts {
    /// Runs a new cluster at `rate` writes per second, and cuts its power.
    pub async fn lose_power(
        &mut self,
        checked: &ValidatedTest,
        rate: f64,
        moment: Moment,
    ) -> Result<Loss> {
        let system = checked.system.as_ref();
        self.bootstrap(system).await?;
        for node in self.environment().clone().nodes() {
            let data = systems::data_dir(node.as_ref());
            self.disks
                .push(disk::mount_throttled(&data, None, Duration::ZERO)?);
        }
        self.start_serving(checked).await?;
        let wait = async {
            match moment {
                Moment::After(time) => {
                    sleep(time).await;
                    None
                }
                Moment::EndOfCycle(interval) => self.await_end_of_cycle(system, interval).await,
            }
        };
        let mut acknowledged = Vec::new();
        let (checkpoint_age, _) = tokio::select! {
            done = self.write_during(checked, rate, wait) => done?,
            failed = self.count(checked, &mut acknowledged) => match failed? {},
        };
        self.kill(system).await?;
        let mut has_used_disk = false;
        for disk in self.disks.drain(..) {
            has_used_disk |= disk
                .activity()?
                .is_some_and(|written| written.setup_bytes + written.data_bytes > 0);
            disk.lose_power()?;
        }

        self.start_serving(checked).await?;
        let read = timeout(
            READY_TIMEOUT,
            self.retry(checked, &mut None, &Op::Read { key: KEY }),
        )
        .await;
        self.kill(system).await?;
        let survivor =
            match read.map_err(|_| Failure::harness("no read succeeded after the power loss"))?? {
                Ret::Value(Value::Nil) => None,
                Ret::Value(Value::Int(number)) if has_used_disk => Some(number as usize),
                _ if has_used_disk => {
                    return Err(Failure::harness(
                        "a key held a value that was never written",
                    ));
                }
                _ => {
                    return Err(Failure::harness(
                        "the store wrote nothing to its data directory",
                    ));
                }
            };
        Loss::new(&acknowledged, survivor, checkpoint_age)
            .ok_or_else(|| Failure::harness("no write succeeded before the power loss"))
    }

    /// Writes 0, 1, 2 and so on, and records when each was acknowledged.
    async fn count(
        &self,
        checked: &ValidatedTest,
        acknowledged: &mut Vec<Instant>,
    ) -> Result<Infallible> {
        let mut client = None;
        loop {
            let value = Value::Int(acknowledged.len() as i64);
            self.retry(checked, &mut client, &Op::Write { key: KEY, value })
                .await?;
            acknowledged.push(Instant::now());
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Tries an operation on one server after the other until it succeeds. The caller must set a timeout.
    async fn retry(
        &self,
        checked: &ValidatedTest,
        client: &mut Option<Box<dyn Client>>,
        op: &Op,
    ) -> Result<Ret> {
        let mut nodes = self.nodes();
        loop {
            if let Some(client) = client {
                if let Outcome::Ok(response) = client.invoke(op, checked.spec.deadline.0).await {
                    return Ok(response);
                }
                client.disconnect();
                sleep(POLL_INTERVAL).await;
            }
            *client = Some(checked.system.connect(&nodes[0]).await?);
            nodes.rotate_left(1);
        }
    }
}

impl Loss {
    /// Returns `None` if nothing was acknowledged. The `survivor` may be the write that was in flight.
    fn new(
        acknowledged: &[Instant],
        survivor: Option<usize>,
        checkpoint_age: Option<Duration>,
    ) -> Option<Self> {
        let last = acknowledged.last()?;
        let lost = *last - *acknowledged.get(survivor.unwrap_or(0)).unwrap_or(last);
        let ms = lost.as_secs_f64() * 1e3;
        Some(Self {
            period: survivor.map_or(WaitTime::LongerThanMs(ms), |_| WaitTime::Ms(ms)),
            is_back_at_checkpoint: survivor.is_none()
                || checkpoint_age.is_some_and(|age| lost > age.mul_f64(MIN_SHARE_OF_CYCLE)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loss_runs_from_the_last_survivor_to_the_last_acknowledged_write() {
        let start = Instant::now();
        let acknowledged = [0, 1, 2, 3].map(|seconds| start + Duration::from_secs(seconds));
        for (survivor, expected) in [
            (Some(4), (WaitTime::Ms(0.0), false)),
            (Some(3), (WaitTime::Ms(0.0), false)),
            (Some(2), (WaitTime::Ms(1_000.0), false)),
            (Some(1), (WaitTime::Ms(2_000.0), true)),
            (None, (WaitTime::LongerThanMs(3_000.0), true)),
        ] {
            let loss = Loss::new(&acknowledged, survivor, Some(Duration::from_secs(2))).unwrap();
            assert_eq!((loss.period, loss.is_back_at_checkpoint), expected);
        }
        assert!(Loss::new(&[], None, None).is_none());
    }
}
