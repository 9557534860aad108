//! Measures the RPO: beside the load, a client writes rising numbers to one key until all servers crash. The number that
//! the key holds afterwards tells how far the store went back.

use super::cycle::{EndOfCycle, await_longest_gap};
use super::{POLL_INTERVAL, Restarts};
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::run::READY_TIMEOUT;
use crate::run::prepare::ValidatedTest;
use checker::{Key, Op, Outcome, Ret, Value};

use std::cell::RefCell;
use std::convert::Infallible;
use std::time::Duration;
use systems::Client;
use testbed::disk;
use tokio::time::{Instant, sleep, timeout};

const KEY: Key = Key::Int(workloads::keys::PROBES + 1);
/// A loss reaches back to the start of a cycle if it covers this share of the time since.
const MIN_SHARE_OF_CYCLE: f64 = 0.9;
/// The rising numbers are a part of the write rate: up to half of it, and up to this many a second.
const MAX_COUNTER_RATE: f64 = 100.0;

/// A store that syncs on a timer is assumed to do so at least this often.
const MAX_SYNC_INTERVAL: Duration = Duration::from_secs(3);
const SYNC_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// How the servers crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// They run on simulated disks, which forget what was not synced.
    PowerLoss,
    /// They run on the real disks, at full speed.
    Kill,
}

/// When the servers crash.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Moment {
    After(Duration),
    /// Just before a checkpoint completes, given the expected time between two.
    BeforeCheckpoint(Duration),
    /// Just before a sync. It needs simulated disks.
    BeforeSync,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Loss {
    /// Milliseconds from the last write that survived to the last that was acknowledged. For the worst loss, they last until the
    /// end of the cycle.
    pub ms: f64,
    /// Whether the crash was at the end of a cycle and took all of it, so that no other moment loses more.
    pub is_worst: bool,
    /// Whether no write survived.
    pub is_total: bool,
}

/// An acknowledged write of the counter.
#[derive(Clone, Copy, Debug)]
struct Counted {
    sent: Instant,
    acknowledged: Instant,
}

impl Restarts {
    /// Runs a cluster with the state of `checked` at `rate` writes per second, and crashes it.
    pub async fn crash(
        &mut self,
        checked: &ValidatedTest,
        is_clonable: bool,
        rate: f64,
        (crash, moment): (Crash, Moment),
        progress: &Progress,
    ) -> Result<Loss> {
        let system = checked.system.as_ref();
        if is_clonable {
            self.copy_base(checked, checked.spec.prefill.0).await?;
        } else {
            self.deploy(system).await?;
            system.ready(READY_TIMEOUT).await?;
            self.fill(checked, 0, 0, progress).await?;
            self.kill(system).await?;
        }
        if crash == Crash::PowerLoss {
            for node in self.environment().clone().nodes() {
                let data = systems::data_dir(node.as_ref());
                self.disks
                    .push(disk::mount_throttled(&data, None, Duration::ZERO)?);
            }
        }
        self.start_serving(checked).await?;
        let acknowledged = RefCell::new(Vec::new());
        let wait = async {
            // A client program may take seconds to start.
            let deadline = Instant::now() + READY_TIMEOUT;
            while acknowledged.borrow().is_empty() && Instant::now() < deadline {
                sleep(POLL_INTERVAL).await;
            }
            match moment {
                Moment::After(time) => {
                    sleep(time).await;
                    None
                }
                Moment::BeforeCheckpoint(interval) => {
                    self.await_end_of_cycle(checked, interval).await
                }
                Moment::BeforeSync => {
                    await_longest_gap(|| self.next_sync(), MAX_SYNC_INTERVAL).await
                }
            }
        };
        let counter_rate = MAX_COUNTER_RATE.min(rate / 2.0);
        let (end, _) = tokio::select! {
        done = self.write_during(checked, rate - counter_rate, wait) => done?,
        failed = self.count(checked, counter_rate, &acknowledged) => match failed? {}, };
        let crashed = Instant::now();
        self.kill(system).await?;
        let mut has_used_disk = crash == Crash::Kill;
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
        Loss::new(&acknowledged.take(), survivor, crashed, end)
            .ok_or_else(|| Failure::harness("no write succeeded before the power loss"))
    }

    /// Waits until a server asks its simulated disk for a sync.
    async fn next_sync(&self) {
        let syncs = || -> u64 {
            let activities = self.disks.iter().filter_map(|disk| disk.activity().ok()?);
            activities.map(|activity| activity.syncs).sum()
        };
        let before = syncs();
        while syncs() == before {
            sleep(SYNC_POLL_INTERVAL).await;
        }
    }

    /// Writes 0, 1, 2 and so on, and records each that was acknowledged.
    async fn count(
        &self,
        checked: &ValidatedTest,
        rate: f64,
        acknowledged: &RefCell<Vec<Counted>>,
    ) -> Result<Infallible> {
        let (mut client, mut ticks) = (
            None,
            tokio::time::interval(Duration::from_secs_f64(rate.recip())),
        );
        loop {
            ticks.tick().await;
            let value = Value::Int(acknowledged.borrow().len() as i64);
            let sent = Instant::now();
            self.retry(checked, &mut client, &Op::Write { key: KEY, value })
                .await?;
            acknowledged.borrow_mut().push(Counted {
                sent,
                acknowledged: Instant::now(),
            });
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
        writes: &[Counted],
        survivor: Option<usize>,
        crashed: Instant,
        end: Option<EndOfCycle>,
    ) -> Option<Self> {
        let last = writes.last()?.acknowledged;
        // A checkpoint that stalls the server may hold a write long before its acknowledgement is sent.
        let survived = match survivor {
            None => writes[0].acknowledged,
            Some(number) if number + 1 < writes.len() => writes[number].sent,
            Some(_) => last,
        };
        let has_lost_cycle = |end: &EndOfCycle| {
            survivor.is_some()
                && survived < last
                && crashed - survived > end.age.mul_f64(MIN_SHARE_OF_CYCLE)
        };
        let end = end.filter(has_lost_cycle);
        let until = end.map_or(last, |end| crashed + end.length.saturating_sub(end.age));
        Some(Self {
            ms: (until - survived).as_secs_f64() * 1e3,
            is_worst: end.is_some(),
            is_total: survivor.is_none(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(start: Instant, sent_ms: u64, acknowledged_ms: u64) -> Counted {
        Counted {
            sent: start + Duration::from_millis(sent_ms),
            acknowledged: start + Duration::from_millis(acknowledged_ms),
        }
    }

    /// Returns the loss after 20 s of writes that are 10 ms apart.
    fn loss(survivor: Option<usize>, cycle_s: Option<(u64, u64)>) -> (f64, bool) {
        let start = Instant::now();
        let writes = Vec::from_iter((0..=2_000).map(|n| write(start, 10 * n, 10 * n)));
        let end = cycle_s.map(|(age, length)| EndOfCycle {
            age: Duration::from_secs(age),
            length: Duration::from_secs(length),
        });
        let loss = Loss::new(&writes, survivor, writes[2_000].acknowledged, end).unwrap();
        (loss.ms.round(), loss.is_worst)
    }

    #[test]
    fn the_worst_loss_is_a_whole_cycle_and_the_time_of_a_checkpoint() {
        assert_eq!(loss(Some(200), Some((10, 11))), (19_000.0, true));
    }

    #[test]
    fn a_loss_at_another_moment_is_not_the_worst() {
        assert_eq!(loss(Some(200), None), (18_000.0, false));
        assert_eq!(loss(Some(1_950), Some((10, 11))), (500.0, false));
        assert_eq!(loss(None, Some((10, 11))), (20_000.0, false));
    }

    #[test]
    fn a_loss_includes_the_stall_in_which_the_survivor_waited() {
        let start = Instant::now();
        let writes = [write(start, 0, 500), write(start, 500, 2_000)];
        let ms = |survivor| {
            Loss::new(&writes, Some(survivor), writes[1].acknowledged, None)
                .unwrap()
                .ms
        };
        assert_eq!((ms(0), ms(1)), (2_000.0, 0.0));
    }

    #[test]
    fn a_write_that_was_in_flight_may_survive() {
        assert_eq!(loss(Some(2_001), None), (0.0, false));
        assert_eq!(Loss::new(&[], None, Instant::now(), None), None);
    }
}
