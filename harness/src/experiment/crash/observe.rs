//! Observes the running cluster: its leader, its log, its use of memory and disk, and whether it is idle.

use super::{IDLE, Restarts, SAMPLE_INTERVAL, applied, state_timeout, status};
use crate::exit::Result;
use crate::experiment::crash::intervals::writes_in;
use crate::run::prepare::ValidatedTest;
use crate::run::servers;
use futures::future::join_all;

use results::experiment::Interval;
use std::time::Duration;
use systems::{LogFiles, ServerStatus, System};
use testbed::process::device_writes::WriteCounters;
use testbed::process::usage::Activity;
use testbed::{Node, NodeId};
use tokio::time::{Instant, sleep, timeout};

/// After this time, writes of up to this size in each `IDLE` period count as idle. A checkpoint may be spread over minutes.
const TRICKLE: (Duration, u64) = (Duration::from_secs(15), 2 << 20);

/// The peak usage of each server, in bytes. It is 0 if no sample succeeded.
pub struct Peaks {
    pub memory: Vec<u64>,
    pub disk: Vec<u64>,
}

/// The log that a restart would replay.
#[derive(Clone, Copy)]
pub(super) struct Log {
    /// Exact if the store counts entries, and estimated from `bytes` otherwise.
    pub writes: u64,
    pub bytes: Option<u64>,
    pub checkpoint_bytes: Option<u64>,
}
/// A store that gets no writes needs at most one more checkpoint. This many show that it will not stop.
const ENDLESS_CHECKPOINTS: u32 = 4;

impl Restarts {
    /// Runs `load` while sampling the servers.
    pub async fn with_peaks<T>(
        &self,
        system: &dyn System,
        load: impl Future<Output = Result<T>>,
    ) -> Result<(T, Peaks)> {
        let nodes = self.environment().nodes();
        let mut peaks = Peaks {
            memory: vec![0; nodes.len()],
            disk: vec![0; nodes.len()],
        };
        let sampling = async {
            let mut previous: Option<(u64, u64)> = None;
            loop {
                let stored = self.data_bytes().await;
                for (i, node) in nodes.iter().enumerate() {
                    let resident = self.resident_bytes(system, node.as_ref()).await;
                    peaks.memory[i] = peaks.memory[i].max(resident);
                    peaks.disk[i] = peaks.disk[i].max(stored[i]);
                }
                if system.tunable().is_none()
                    && let Some(status) = status(system, nodes[0].id()).await
                    && let Some((count, applied)) = status.checkpoints_written.zip(status.applied)
                    && let Some((count_before, applied_before)) = previous.replace((count, applied))
                    && count > count_before
                {
                    self.observed_checkpoint.set(Some(applied_before));
                }
                sleep(SAMPLE_INTERVAL).await;
            }
        };
        let result = tokio::select! {
            result = load => result?,
            never = sampling => never,
        };
        Ok((result, peaks))
    }

    /// Returns the leader's log, from its status, its files or its count of checkpoints.
    pub(super) async fn log(&self, checked: &ValidatedTest) -> Option<Log> {
        let (status, files) = self.inspect_leader(checked.system.as_ref()).await?;
        let checkpoint = status
            .checkpoint_index
            .or(files.checkpoint_index)
            .or(self.observed_checkpoint.get());
        let entries = status
            .applied
            .zip(checkpoint)
            .map(|(last, first)| last.saturating_sub(first));
        let entries = files.log_entries.or(entries);
        let write_bytes = checked.spec.background.clone().unwrap_or_default().value.0;
        Some(Log {
            writes: entries.or(files
                .log_bytes
                .map(|bytes| writes_in(bytes, write_bytes) as u64))?,
            bytes: files.log_bytes.filter(|_| entries.is_none()),
            checkpoint_bytes: files.checkpoint_bytes,
        })
    }

    /// Waits, for a limited time, until the followers have caught up and the servers are idle.
    pub async fn settle(&self, checked: &ValidatedTest) {
        let (system, limit) = (checked.system.as_ref(), state_timeout(checked));
        if let Some(index) = self
            .leader(system)
            .await
            .and_then(|(_, leader)| leader.applied)
            .filter(|_| self.environment().nodes().len() > 1)
        {
            // Redis reports 0 on all servers until a replica has connected, which must not count as caught up.
            let nodes = self.nodes();
            let followers = nodes.iter().map(|node| applied(system, node, index.max(1)));
            timeout(limit, join_all(followers)).await.ok();
        }
        self.await_idle(checked).await;
    }

    /// Waits, for a limited time, until no server is writing a checkpoint.
    pub async fn await_idle(&self, checked: &ValidatedTest) {
        let (system, limit) = (checked.system.as_ref(), state_timeout(checked));
        let activity = async || {
            let stored: u64 = self.data_bytes().await.iter().sum();
            (stored, self.dirtied_bytes(system).await)
        };
        let (start, mut before) = (Instant::now(), activity().await);
        let (stored_at_start, dirtied_at_start) = before;
        let state_bytes = stored_at_start.max(checked.spec.prefill.0);
        while start.elapsed() < limit / 4 {
            sleep(IDLE.1).await;
            let after = activity().await;
            let max_bytes = if start.elapsed() < TRICKLE.0 {
                IDLE.0
            } else {
                TRICKLE.1
            };
            if after.0.abs_diff(before.0) + after.1.abs_diff(before.1) < max_bytes {
                break;
            }
            let rewritten_bytes = after.1.saturating_sub(dirtied_at_start);
            if is_never_idle(
                system.guarantees().interval,
                start.elapsed(),
                rewritten_bytes,
                state_bytes,
            ) {
                break;
            }
            before = after;
        }
    }

    /// Returns the status of each server that responds.
    pub(super) async fn statuses(&self, system: &dyn System) -> Vec<(NodeId, ServerStatus)> {
        let requests = self.nodes().into_iter().map(|node| async move {
            let status = status(system, &node).await?;
            Some((node, status))
        });
        join_all(requests).await.into_iter().flatten().collect()
    }

    /// Returns the leader, or the first server that responds if none leads.
    pub(super) async fn leader(&self, system: &dyn System) -> Option<(NodeId, ServerStatus)> {
        let statuses = self.statuses(system).await.into_iter();
        statuses.min_by_key(|(_, status)| status.role != "leader")
    }

    /// Returns the activity of each server, or `None` for one that is not running or does not respond.
    async fn activities(&self, system: &dyn System) -> Vec<Option<Activity>> {
        let nodes = self.environment().nodes().iter();
        join_all(nodes.map(|node| async move {
            node.activity(&servers::process(system, node.id())?)
                .await
                .ok()
        }))
        .await
    }

    /// Returns a count that grows while a server writes.
    async fn dirtied_bytes(&self, system: &dyn System) -> u64 {
        let activities = self.activities(system).await.into_iter();
        activities
            .filter_map(|activity| activity?.dirtied_bytes)
            .sum()
    }

    /// Flushes the disks of all servers, and returns the counters of their writes if all have them.
    pub(super) async fn write_counters(&self, system: &dyn System) -> Option<Vec<WriteCounters>> {
        let mut counters = Vec::new();
        for node in self.environment().nodes() {
            let (server, data) = (
                servers::process(system, node.id())?,
                systems::data_dir(node.as_ref()),
            );
            counters.push(node.write_counters(&server, &data).await.ok()??);
        }
        Some(counters)
    }

    /// Returns the CPU time of the first server, and the bytes that it has read from disk.
    pub(super) async fn first_server_usage(
        &self,
        system: &dyn System,
    ) -> Option<(Duration, Option<u64>)> {
        let node = self.environment().nodes().first()?;
        let server = servers::process(system, node.id())?;
        let activity = node.activity(&server).await.ok()?;
        Some((activity.cpu_time, activity.read_bytes))
    }

    /// Returns the CPU time of all servers, with their helpers.
    pub async fn cpu_time(&self, system: &dyn System) -> Option<Duration> {
        let activities = self.activities(system).await.into_iter();
        activities.map(|activity| Some(activity?.cpu_time)).sum()
    }

    async fn resident_bytes(&self, system: &dyn System, node: &dyn Node) -> u64 {
        match servers::process(system, node.id()) {
            Some(server) => node.memory(&server).await.unwrap_or(0),
            None => 0,
        }
    }

    /// Returns the size of each data directory.
    pub(super) async fn data_bytes(&self) -> Vec<u64> {
        let size = async |node: &dyn Node| {
            let data = systems::data_dir(node);
            if self.is_remote {
                return node.bytes(&data).await.unwrap_or(0);
            }
            tokio::task::spawn_blocking(move || {
                crate::experiment::crash::mirror::allocated_bytes(&data)
            })
            .await
            .unwrap_or(0)
        };
        join_all(
            self.environment()
                .nodes()
                .iter()
                .map(|node| size(node.as_ref())),
        )
        .await
    }

    /// Returns the leader's status, and what the description reveals about its log.
    pub(super) async fn inspect_leader(
        &self,
        system: &dyn System,
    ) -> Option<(ServerStatus, LogFiles)> {
        let (id, status) = self.leader(system).await?;
        let files = match system.tunable() {
            Some(tunable) => tunable
                .inspect_log(&id)
                .await
                .inspect_err(|error| tracing::warn!(%error, "cannot measure the log"))
                .ok()?,
            None => LogFiles::default(),
        };
        Some((status, files))
    }
}

/// Returns the largest of the servers' peaks, unless one of them is unknown.
pub fn largest(peaks: &[u64]) -> Option<u64> {
    if peaks.contains(&0) {
        None
    } else {
        peaks.iter().copied().max()
    }
}

/// Returns whether a store that gets no writes keeps rewriting its state on a timer, as Flink does.
fn is_never_idle(
    interval: Option<Interval>,
    busy: Duration,
    rewritten_bytes: u64,
    state_bytes: u64,
) -> bool {
    let Some(Interval::Seconds(interval_s)) = interval else {
        return false;
    };
    let has_had_time = busy.as_secs_f64() > f64::from(ENDLESS_CHECKPOINTS) * interval_s;
    has_had_time && rewritten_bytes > u64::from(ENDLESS_CHECKPOINTS) * state_bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_checkpoints_on_a_timer_end_the_wait_for_an_idle_store() {
        let (each_second, minute) = (Some(Interval::Seconds(1.0)), Duration::from_secs(60));
        assert!(is_never_idle(each_second, minute, 500, 100));
        // One slow checkpoint.
        assert!(!is_never_idle(each_second, minute, 100, 100));
        // Compactions, which end.
        assert!(!is_never_idle(
            Some(Interval::Seconds(300.0)),
            minute,
            500,
            100
        ));
        assert!(!is_never_idle(
            Some(Interval::Entries(10)),
            minute,
            500,
            100
        ));
    }
}
