//! The threads that archive: some for the log and some for checkpoints, so that neither waits for the other. Each has some of the
//! shards.

use super::jobs::Jobs;
use super::shared::Shared;
use super::storage::now_ms;
use super::{Config, ServerError, thread};
use crate::api::ArchiveStatus;
use crate::archive::place::Place;
use crate::archive::writer::Lane;
use crate::archive::{Order, Writer};
use crate::checkpoint::Pace;
use crate::replica::Input;
use crate::types::ShardId;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

/// A part that can't be sent is sent again for so long, before all of its checkpoint is made anew.
const PATIENCE: Duration = Duration::from_secs(60);
/// Of each kind: storage is slow to answer, and can do several things at once.
const MOST_THREADS: usize = 8;
/// The log says so often that the archive is still out of order.
const REMIND: Duration = Duration::from_secs(60);

type Orders = Sender<(ShardId, Box<Order>)>;

/// Hands orders to the threads. Without an archive there are no threads, and no orders.
#[derive(Clone, Default)]
pub struct ArchiveThreads {
    log: Arc<[Orders]>,
    checkpoints: Arc<[Orders]>,
}

impl ArchiveThreads {
    pub fn carry_out(&self, shard: ShardId, order: Box<Order>) {
        let threads = match order.work.lane() {
            Lane::Log => &self.log,
            Lane::Checkpoints => &self.checkpoints,
        };
        // The threads end only with the process.
        let _ = threads[shard.place() % threads.len()].send((shard, order));
    }
}

/// Opens the archive, and asks nobody yet. What can't be an archive, for want of credentials above all, is refused.
pub fn start(config: &Config, shared: &Shared, jobs: &Jobs) -> Result<ArchiveThreads, ServerError> {
    let Some(settings) = &config.archive_to else {
        return Ok(ArchiveThreads::default());
    };
    let refused = |error: crate::archive::ArchiveError| ServerError::Stopped(error.to_string());
    let place = Place::parse(&settings.url, &|name| std::env::var(name).ok()).map_err(refused)?;
    if matches!(&place, Place::WebHdfs(address) if address.user.is_none()) {
        tracing::warn!(
            "HADOOP_USER_NAME is not set: HDFS takes this server for dr.who, who is seldom allowed to write"
        );
    }
    let objects = place.open(true).map_err(refused)?;
    shared.archive.get_or_init(|| objects.clone());
    let mut servers = config.peers.clone();
    servers.extend(config.own_address().map(|address| (config.id, address)));
    let layout = &config.layout;
    let threads = layout.shards().min(MOST_THREADS);
    let rate = (settings.rate / threads as u64).max(1);
    let start = |name: &str, rate: Option<u64>, patience| {
        let (orders, queue) = channel::<(ShardId, Box<Order>)>();
        let (jobs, objects, keep) = (jobs.clone(), objects.clone(), settings.keep);
        let (bounds, servers) = (layout.bounds().to_vec(), servers.clone());
        let mut writers: HashMap<ShardId, Writer> = HashMap::new();
        thread(name, move || {
            for (shard, order) in queue {
                let writer = writers.entry(shard).or_insert_with(|| {
                    let pace = rate.map(Pace::new);
                    Writer::new(objects.clone(), shard.0.into(), keep, pace, patience)
                        .with_bounds(&bounds)
                        .with_servers(&servers)
                });
                let report = writer.carry_out(*order, now_ms());
                if jobs.input(shard, Input::Archived(report)).is_err() {
                    return;
                }
            }
        })?;
        Ok::<_, ServerError>(orders)
    };
    let all = |name: &str, rate, patience| {
        let threads = (0..threads).map(|_| start(name, rate, patience));
        threads.collect::<Result<Arc<[_]>, _>>()
    };
    Ok(ArchiveThreads {
        log: all("archive-log", None, Duration::ZERO)?,
        checkpoints: all("archive", Some(rate), PATIENCE)?,
    })
}

/// Tells the server's log of an archive that fails or has stopped.
#[derive(Default)]
pub struct Alarm {
    /// The state that was told last, and when.
    told: Option<(String, Instant)>,
}

impl Alarm {
    /// Returns whether there was something to say.
    pub fn tell(&mut self, shard: ShardId, status: &ArchiveStatus, now: Instant) -> bool {
        let ArchiveStatus {
            state,
            lag_entries,
            lag_ms,
            ..
        } = status;
        let shard = shard.0;
        match (state.as_str(), &self.told) {
            (_, Some((told, at))) if told == state && now < *at + REMIND => return false,
            ("failing" | "stopped", _) => {
                let why = status.error.as_deref().unwrap_or_default();
                tracing::error!(shard, lag_entries, lag_ms, "the archive is {state}: {why}");
                self.told = Some((state.clone(), now));
            }
            ("archiving", Some(_)) => {
                tracing::info!(shard, "the archive works again");
                self.told = None;
            }
            _ => return false,
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trouble_is_told_at_once_each_minute_and_when_it_ends() {
        let (mut alarm, began) = (Alarm::default(), Instant::now());
        for (second, state, told) in [
            (0, "archiving", false),
            (1, "failing", true),
            (60, "failing", false),
            (61, "failing", true),
            (62, "stopped", true),
            (122, "stopped", true),
            (123, "archiving", true),
            (200, "archiving", false),
        ] {
            let status = ArchiveStatus {
                state: state.into(),
                ..ArchiveStatus::default()
            };
            let now = began + Duration::from_secs(second);
            assert_eq!(alarm.tell(ShardId(0), &status, now), told, "{second}");
        }
    }
}
