//! The archive writer threads. The log and the checkpoints have separate threads, so that neither blocks the other.
//! Each thread serves a subset of the shards.

use super::jobs::Jobs;
use super::shared::Shared;
use super::storage::now_ms;
use super::{Config, ServerError, thread};
use crate::api::ArchiveStatus;
use crate::archive::location::Location;
use crate::archive::writer::Lane;
use crate::archive::{ArchiveRequest, Writer};
use crate::checkpoint::RateLimit;
use crate::replica::Input;
use crate::types::ShardId;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

/// How long a failed part upload is retried before the whole checkpoint is started again.
const UPLOAD_RETRY_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of threads of each kind. Object storage has high latency but serves requests in parallel.
const MAX_THREADS: usize = 8;
/// Interval at which a continuing archive failure is logged again.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

type RequestSender = Sender<(ShardId, Box<ArchiveRequest>)>;

/// Dispatches work to the archive threads. Without an archive there are no threads and no work.
#[derive(Clone, Default)]
pub struct ArchiveThreads {
    log: Arc<[RequestSender]>,
    checkpoints: Arc<[RequestSender]>,
}

impl ArchiveThreads {
    pub(crate) fn submit(&self, shard: ShardId, request: Box<ArchiveRequest>) {
        let threads = match request.work.lane() {
            Lane::Log => &self.log,
            Lane::Checkpoints => &self.checkpoints,
        };
        // The threads run until the process exits.
        let _ = threads[shard.index() % threads.len()].send((shard, request));
    }
}

/// Opens the archive, without sending a request yet, and starts the threads. Fails on invalid settings, such as missing
/// credentials.
pub fn start(config: &Config, shared: &Shared, jobs: &Jobs) -> Result<ArchiveThreads, ServerError> {
    let Some(settings) = &config.archive_to else {
        return Ok(ArchiveThreads::default());
    };
    let to_error = |error: crate::archive::ArchiveError| ServerError::Stopped(error.to_string());
    let location =
        Location::parse(&settings.url, &|name| std::env::var(name).ok()).map_err(to_error)?;
    if matches!(&location, Location::WebHdfs(address) if address.user.is_none()) {
        tracing::warn!(
            "HADOOP_USER_NAME is not set: HDFS will treat this server as user dr.who, which usually has no write permission"
        );
    }
    let objects = location.open(true).map_err(to_error)?;
    shared.archive.get_or_init(|| objects.clone());
    let mut servers = config.peers.clone();
    servers.extend(config.own_address().map(|address| (config.id, address)));
    let layout = &config.layout;
    let threads = layout.shards().min(MAX_THREADS);
    let rate = (settings.rate / threads as u64).max(1);
    let start = |name: &str, rate: Option<u64>, retry_timeout| {
        let (sender, queue) = channel::<(ShardId, Box<ArchiveRequest>)>();
        let (jobs, objects, keep) = (jobs.clone(), objects.clone(), settings.keep);
        let (bounds, servers) = (layout.bounds().to_vec(), servers.clone());
        let mut writers: HashMap<ShardId, Writer> = HashMap::new();
        thread(name, move || {
            for (shard, request) in queue {
                let writer = writers.entry(shard).or_insert_with(|| {
                    let rate_limit = rate.map(RateLimit::new);
                    Writer::new(
                        objects.clone(),
                        shard.0.into(),
                        keep,
                        rate_limit,
                        retry_timeout,
                    )
                    .with_bounds(&bounds)
                    .with_servers(&servers)
                });
                let report = writer.execute(*request, now_ms());
                if jobs.input(shard, Input::Archived(report)).is_err() {
                    return;
                }
            }
        })?;
        Ok::<_, ServerError>(sender)
    };
    let start_all = |name: &str, rate, retry_timeout| {
        let threads = (0..threads).map(|_| start(name, rate, retry_timeout));
        threads.collect::<Result<Arc<[_]>, _>>()
    };
    Ok(ArchiveThreads {
        log: start_all("archive-log", None, Duration::ZERO)?,
        checkpoints: start_all("archive", Some(rate), UPLOAD_RETRY_TIMEOUT)?,
    })
}

/// Logs when archiving fails, stops or recovers.
#[derive(Default)]
pub struct FailureLogger {
    /// The last state that was logged, and when.
    logged: Option<(String, Instant)>,
}

impl FailureLogger {
    /// Logs the status if necessary. Returns whether it did.
    pub fn report(&mut self, shard: ShardId, status: &ArchiveStatus, now: Instant) -> bool {
        let ArchiveStatus {
            state,
            lag_entries,
            lag_ms,
            ..
        } = status;
        let shard = shard.0;
        match (state.as_str(), &self.logged) {
            (_, Some((logged, at))) if logged == state && now < *at + REMINDER_INTERVAL => {
                return false;
            }
            ("failing" | "stopped", _) => {
                let why = status.error.as_deref().unwrap_or_default();
                tracing::error!(shard, lag_entries, lag_ms, "the archive is {state}: {why}");
                self.logged = Some((state.clone(), now));
            }
            ("archiving", Some(_)) => {
                tracing::info!(shard, "the archive is working again");
                self.logged = None;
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
    fn failures_are_logged_at_once_then_every_minute_and_on_recovery() {
        let (mut logger, began) = (FailureLogger::default(), Instant::now());
        for (second, state, logged) in [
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
            assert_eq!(logger.report(ShardId(0), &status, now), logged, "{second}");
        }
    }
}
