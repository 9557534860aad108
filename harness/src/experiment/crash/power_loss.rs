//! Crashes the servers, and finds what they lose. A client writes the rising numbers of a [`Counter`] until the crash. The last
//! number that survives tells how far the store went back.

use super::counter::Counter;
use super::cycle::{EndOfCycle, await_longest_gap};
use super::tail::{Fill, FilledLog, Tail, Writer};
use super::{POLL_INTERVAL, Restarts};
use crate::exit::{Failure, Result};

use crate::run::READY_TIMEOUT;
use crate::run::checks::disk_limits::ExternalFile;
use crate::run::prepare::ValidatedTest;
use checker::{Op, Outcome, Ret};

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;
use systems::Client;
use testbed::disk::Disk;
use tokio::time::{Instant, sleep, timeout};

const LIST_DEADLINE: Duration = Duration::from_secs(30);
/// A loss reaches back to the start of a cycle if it covers this share of the time since.
const MIN_SHARE_OF_CYCLE: f64 = 0.9;
/// A loss that spans more intervals between syncs than this shows that those syncs have not covered the writes.
const MAX_LOST_SYNC_INTERVALS: u32 = 3;
/// The rising numbers are a part of the write rate: up to half of it, and up to this many a second.
const MAX_COUNTER_RATE: f64 = 100.0;

/// A store that syncs on a timer is assumed to do so at least this often.
const MAX_SYNC_INTERVAL: Duration = Duration::from_secs(3);
const SYNC_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The counter has the last writes of a log that is filled: this many, and at most this share of it.
const FINAL_WRITES: (f64, f64) = (200.0, 0.1);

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
    /// When writes at full speed have filled the log. If its checkpoint is slow, at the end of that.
    FullLog,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Loss {
    /// Milliseconds in which the lost writes were acknowledged. For the worst loss, they last until the end of the cycle.
    pub ms: f64,
    /// Whether the crash was at the end of a cycle and took all of it, so that no other moment loses more.
    pub is_worst: bool,
    /// Whether no write survived.
    pub is_total: bool,
    /// Whether the store did not sync every write, so that another moment may lose what this one did not.
    pub may_be_luck: bool,
    /// Number of writes of the counter that were acknowledged.
    pub acknowledged: usize,
}

/// What was known when the servers were killed.
pub struct Crashed {
    counted: Vec<Counted>,
    at: Instant,
    pub moment: Moment,
    /// Whether the simulated disks saw fewer syncs than the counter had writes.
    has_few_syncs: bool,
    end: Option<EndOfCycle>,
    /// Whether the servers have written nothing through their simulated disks.
    is_bypassed: bool,
    pub log: Option<FilledLog>,
    /// Number of writes since the base state.
    pub writes: u64,
}

/// An acknowledged write of the counter.
#[derive(Clone, Copy, Debug)]
struct Counted {
    sent: Instant,
    acknowledged: Instant,
}

impl Restarts {
    /// Starts a cluster with the state and the settings of `checked`, on the disks that the crash needs.
    pub async fn start_variant<'a>(
        &'a self,
        checked: &'a ValidatedTest,
        tail: &'a Tail<'a>,
        crash: Crash,
    ) -> Result<Writer<'a>> {
        let system = checked.system.as_ref();
        if tail.is_clonable {
            self.copy_base(checked, checked.spec.prefill.0).await?;
        } else {
            self.deploy(system).await?;
            system.ready(READY_TIMEOUT).await?;
            self.fill(checked, 0, 0, tail.progress).await?;
            self.kill(system).await?;
        }
        if crash == Crash::PowerLoss {
            for node in self.environment().nodes() {
                self.mount_disk(node.as_ref(), None, Duration::ZERO).await?;
            }
        }
        self.start_serving(checked).await?;
        if self.environment().nodes().len() > 1 {
            self.settle(checked).await;
        }
        if let Some(filesystem) = checked.spec.filesystem {
            for (index, disk) in (0..).zip(self.disks.borrow().iter()) {
                disk.set_filesystem(filesystem, tail.seed ^ index)?;
            }
        }
        Ok(Writer::new(self, tail, checked))
    }

    /// Writes until the moment has come, and kills the servers. With `or_fill`, the log is filled if the moment cannot be found.
    pub async fn crash(
        &self,
        writer: &Writer<'_>,
        crash: Crash,
        mut moment: Moment,
        or_fill: bool,
    ) -> Result<Crashed> {
        let (checked, rate) = (writer.checked, writer.tail.design.writes_per_s);
        let counted = RefCell::new(Vec::new());
        let (mut log, mut end) = (None, None);
        let (mut syncs_before, mut counted_before) = (self.syncs(), 0);
        let counter_rate = MAX_COUNTER_RATE.min(rate / 2.0);
        if moment != Moment::FullLog {
            let writes;
            (end, writes) = tokio::select! {
                done = self.write_during(checked, rate - counter_rate, self.await_moment(checked, moment, &counted)) => done?,
                Err(failure) = self.count(checked, Some(counter_rate), usize::MAX, &counted) => return Err(failure),
            };
            writer.add_written(writes + counted.borrow().len() as u64);
            if end.is_none() && or_fill {
                moment = Moment::FullLog;
            }
        }
        let mut overrun = writer.overrun();
        if moment != Moment::FullLog || writer.rehearsable_interval().await.is_none() {
            overrun = None;
        }
        if let Some(overrun) = overrun.filter(|overrun| overrun.has_ended) {
            let counted_earlier = counted.borrow().len();
            let (filled, writes) = tokio::select! {
                done = self.write_during(checked, rate - counter_rate, writer.await_end_of_overrun(overrun)) => done?,
                Err(failure) = self.count(checked, Some(counter_rate), usize::MAX, &counted) => return Err(failure),
            };
            writer.add_written(writes + (counted.borrow().len() - counted_earlier) as u64);
            log = filled?;
        }
        if moment == Moment::FullLog && log.is_none() {
            let interval = writer
                .interval(checked.spec.prefill.0)
                .unwrap_or(f64::INFINITY);
            let last_writes = FINAL_WRITES.0.min(FINAL_WRITES.1 * interval).ceil() as u64;
            log = Some(match overrun.filter(|overrun| !overrun.has_ended) {
                Some(overdue) => writer.fill_overdue_log(overdue).await?,
                None => {
                    self.with_peaks(checked.system.as_ref(), writer.fill_log(last_writes))
                        .await?
                        .0
                }
            });
            syncs_before = self.syncs();
            counted_before = counted.borrow().len();
            let counting = timeout(
                READY_TIMEOUT,
                self.count(checked, None, last_writes as usize, &counted),
            );
            counting
                .await
                .map_err(|_| Failure::harness("the servers stopped accepting writes"))??;
            writer.add_written(last_writes);
            if let Some(log) = &mut log
                && writer.has_left_cycle().await
            {
                log.fill = Fill::Share(0.0);
            }
        }
        let at = Instant::now();
        self.kill(checked.system.as_ref()).await?;
        // The files may be copied before they lose power, which takes long enough for dirty data to be written back.
        for disk in self.disks.borrow().iter() {
            disk.stop_writeback()?;
        }
        if let Moment::BeforeCheckpoint(cycle) = moment {
            // If no end of a cycle was found, it is unknown how full the log is.
            let writes = rate * end.map_or(cycle / 2, |end| end.age).as_secs_f64();
            // The log also has the writes that came during the previous checkpoint.
            let earlier = writer.overrun().map_or(0, |overrun| overrun.writes);
            log = Some(FilledLog {
                writes: writes + earlier as f64,
                bytes: None,
                fill: if end.is_some() {
                    Fill::EndOfCycle
                } else {
                    Fill::Share(0.5)
                },
                is_observed: false,
            });
        }
        let has_written = |disk: &Arc<dyn Disk>| {
            disk.activity()
                .is_ok_and(|written| written.setup_bytes + written.data_bytes > 0)
        };
        let is_bypassed = crash == Crash::PowerLoss && !self.disks.borrow().iter().any(has_written);
        let counted = counted.take();

        let has_few_syncs = crash == Crash::PowerLoss
            && self.syncs() - syncs_before < (counted.len() - counted_before) as u64;
        Ok(Crashed {
            counted,
            at,
            moment,
            has_few_syncs,
            end,
            log,
            is_bypassed,
            writes: writer.written(),
        })
    }

    async fn await_moment(
        &self,
        checked: &ValidatedTest,
        moment: Moment,
        counted: &RefCell<Vec<Counted>>,
    ) -> Option<EndOfCycle> {
        // A client program may take seconds to start.
        let deadline = Instant::now() + READY_TIMEOUT;
        while counted.borrow().is_empty() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
        match moment {
            Moment::After(time) => sleep(time).await,
            Moment::BeforeCheckpoint(interval) => {
                return self.await_end_of_cycle(checked, interval).await;
            }
            Moment::BeforeSync => {
                return await_longest_gap(|| self.next_sync(), MAX_SYNC_INTERVAL).await;
            }
            Moment::FullLog => {}
        }
        None
    }

    /// Makes the simulated disks of the stopped servers forget what was not synced, and unmounts them.
    pub fn lose_power(&self) -> Result<()> {
        for disk in self.disks.take() {
            disk.lose_power()?;
        }
        Ok(())
    }

    /// Reads the counter from the restarted servers.
    pub async fn read_loss(&self, checked: &ValidatedTest, crashed: &Crashed) -> Result<Loss> {
        let Some(read) = counter(checked).read() else {
            return Ok(Loss::UNKNOWN);
        };
        let (mut client, deadline) = (None, checked.spec.deadline.0);
        // A log may have to be scanned for the elements of a list.
        let deadline = match read {
            Op::List { .. } => deadline.max(LIST_DEADLINE),
            _ => deadline,
        };
        let response = timeout(
            READY_TIMEOUT,
            self.retry(checked, &mut client, &read, deadline),
        )
        .await
        .map_err(|_| Failure::harness("no read succeeded after the crash"))??;
        let survivor = Counter::survivor(&response);
        if crashed.is_bypassed && survivor != Ok(None) {
            return Err(Failure::harness(
                "the store wrote nothing to its data directory",
            ));
        }
        let survivor =
            survivor.map_err(|_| Failure::harness("a key held a value that was never written"))?;
        Loss::new(crashed, survivor)
            .ok_or_else(|| Failure::harness("no write succeeded before the crash"))
    }

    /// Returns how often the servers have asked their simulated disks for a sync.
    fn syncs(&self) -> u64 {
        let disks = self.disks.borrow();
        let activities = disks.iter().filter_map(|disk| disk.activity().ok());
        activities.map(|activity| activity.syncs).sum()
    }

    async fn next_sync(&self) {
        let before = self.syncs();
        while self.syncs() == before {
            sleep(SYNC_POLL_INTERVAL).await;
        }
    }

    /// Writes this many of 0, 1, 2 and so on, and records each that was acknowledged.
    async fn count(
        &self,
        checked: &ValidatedTest,
        rate: Option<f64>,
        writes: usize,
        acknowledged: &RefCell<Vec<Counted>>,
    ) -> Result<()> {
        let mut client = None;
        let mut ticks =
            rate.map(|rate| tokio::time::interval(Duration::from_secs_f64(rate.recip())));
        for _ in 0..writes {
            if let Some(ticks) = &mut ticks {
                ticks.tick().await;
            }
            let write = counter(checked).write(acknowledged.borrow().len());
            let sent = Instant::now();
            self.retry(checked, &mut client, &write, checked.spec.deadline.0)
                .await?;
            acknowledged.borrow_mut().push(Counted {
                sent,
                acknowledged: Instant::now(),
            });
            // This needs running servers that have written something, and would delay the crash if it came just before it.
            if acknowledged.borrow().len() == 1 {
                self.check_data_is_on_disks(checked)?;
            }
        }
        Ok(())
    }

    /// Fails if a server keeps data where the power loss of its simulated disk would not reach them.
    fn check_data_is_on_disks(&self, checked: &ValidatedTest) -> Result<()> {
        for (node, disk) in self.nodes().iter().zip(self.disks.borrow().iter()) {
            if let Some(file) = ExternalFile::find(checked.system.as_ref(), node, disk.as_ref())? {
                return Err(Failure::harness(file.describe()));
            }
        }
        Ok(())
    }

    /// Tries an operation on one server after the other until it succeeds. The caller must set a timeout.
    async fn retry(
        &self,
        checked: &ValidatedTest,
        client: &mut Option<Box<dyn Client>>,
        op: &Op,
        deadline: Duration,
    ) -> Result<Ret> {
        let mut nodes = self.nodes();
        loop {
            if let Some(client) = client {
                if let Outcome::Ok(response) = client.invoke(op, deadline).await {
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

fn counter(checked: &ValidatedTest) -> Counter {
    Counter::choose(|op| checked.system.supports(op))
}

impl Loss {
    /// The result for a store whose counter cannot be read. No write was at stake.
    pub const UNKNOWN: Self = Self {
        ms: 0.0,
        is_worst: false,
        is_total: false,
        may_be_luck: false,
        acknowledged: 0,
    };

    /// Returns `None` if nothing was acknowledged. The `survivor` may be the write that was in flight.
    fn new(crashed: &Crashed, survivor: Option<usize>) -> Option<Self> {
        let writes = &crashed.counted;
        let last = writes.last()?.acknowledged;
        let mut loss = Self {
            ms: 0.0,
            is_worst: false,
            is_total: survivor.is_none(),
            may_be_luck: crashed.has_few_syncs,
            acknowledged: writes.len(),
        };
        let Some(first_lost) = writes.get(survivor.map_or(0, |number| number + 1)) else {
            return Some(loss);
        };
        let mut period = last - first_lost.acknowledged;
        if let Some((end, survivor)) = crashed.end.zip(survivor) {
            let since = match crashed.moment {
                // A checkpoint that stalls the server holds a write long before its acknowledgement is sent.
                Moment::BeforeCheckpoint(_) => writes[survivor].sent,
                _ => first_lost.acknowledged,
            };
            let lost = crashed.at - since;
            let is_other_file_synced = crashed.moment == Moment::BeforeSync
                && lost > MAX_LOST_SYNC_INTERVALS * end.length.max(end.age);
            loss.is_worst = lost > end.age.mul_f64(MIN_SHARE_OF_CYCLE) && !is_other_file_synced;
            if loss.is_worst {
                period = crashed.at + end.time_left() - since;
            }
        }
        // A single lost write is a loss too.
        loss.ms = (period.as_secs_f64() * 1e3).max(f64::MIN_POSITIVE);
        Some(loss)
    }

    pub fn is_any(self) -> bool {
        self.ms > 0.0 || self.is_total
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

    const BEFORE_CHECKPOINT: Moment = Moment::BeforeCheckpoint(Duration::from_secs(10));

    /// Returns a crash right after the last write, at this age of a cycle of this length.
    fn crash(counted: Vec<Counted>, moment: Moment, cycle_ms: Option<(u64, u64)>) -> Crashed {
        Crashed {
            at: counted
                .last()
                .map_or(Instant::now(), |write| write.acknowledged),
            counted,
            moment,
            has_few_syncs: false,
            end: cycle_ms.map(|(age, length)| EndOfCycle {
                age: Duration::from_millis(age),
                length: Duration::from_millis(length),
                poll_delay: Duration::ZERO,
            }),
            is_bypassed: false,
            log: None,
            writes: 0,
        }
    }

    /// Returns 20 s of writes that are 10 ms apart.
    fn steady() -> Vec<Counted> {
        let start = Instant::now();
        Vec::from_iter((0..=2_000).map(|n| write(start, 10 * n, 10 * n)))
    }

    fn loss(survivor: Option<usize>, cycle_ms: Option<(u64, u64)>) -> (f64, bool) {
        let loss = Loss::new(&crash(steady(), BEFORE_CHECKPOINT, cycle_ms), survivor).unwrap();
        (loss.ms.round(), loss.is_worst)
    }

    #[test]
    fn the_worst_loss_is_a_whole_cycle_and_the_time_of_a_checkpoint() {
        assert_eq!(loss(Some(200), Some((10_000, 11_000))), (19_000.0, true));
    }

    #[test]
    fn a_loss_at_another_moment_is_not_the_worst() {
        assert_eq!(loss(Some(200), None), (17_990.0, false));
        assert_eq!(loss(Some(1_950), Some((10_000, 11_000))), (490.0, false));
        assert_eq!(loss(None, Some((10_000, 11_000))), (20_000.0, false));
    }

    #[test]
    fn only_the_loss_of_a_checkpoint_includes_the_stall_in_which_the_survivor_waited() {
        let start = Instant::now();
        let writes = vec![
            write(start, 0, 500),
            write(start, 500, 510),
            write(start, 510, 2_000),
        ];
        let ms = |moment, cycle_ms| {
            Loss::new(&crash(writes.clone(), moment, cycle_ms), Some(0))
                .unwrap()
                .ms
                .round()
        };
        assert_eq!(ms(BEFORE_CHECKPOINT, Some((1_500, 1_500))), 2_000.0);
        assert_eq!(ms(Moment::BeforeSync, Some((1_500, 1_500))), 1_490.0);
        assert_eq!(ms(BEFORE_CHECKPOINT, None), 1_490.0);
    }

    #[test]
    fn a_crash_before_a_sync_that_does_not_cover_the_writes_is_not_the_worst() {
        let is_worst = |survivor| {
            let crashed = crash(steady(), Moment::BeforeSync, Some((95, 100)));
            Loss::new(&crashed, Some(survivor)).unwrap().is_worst
        };
        assert!(is_worst(1_990));
        assert!(!is_worst(1_900));
    }

    #[test]
    fn a_single_lost_write_is_a_loss() {
        assert!(
            Loss::new(&crash(steady(), Moment::FullLog, None), Some(1_999))
                .unwrap()
                .is_any()
        );
    }

    #[test]
    fn a_write_that_was_in_flight_may_survive() {
        assert_eq!(loss(Some(2_001), None), (0.0, false));
        assert_eq!(
            Loss::new(&crash(Vec::new(), Moment::FullLog, None), None),
            None
        );
    }
}
