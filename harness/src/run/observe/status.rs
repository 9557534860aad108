//! Polls the status of every server at a fixed interval.

use super::Observation;
use crate::run::load::interpreter::Clock;
use futures::FutureExt;
use nemesis::scenario::LoadControl;
use results::observe::Sample;
use std::sync::Arc;
use std::time::Duration;
use systems::System;
use testbed::{Node, Process};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};

/// Timeout of a status request. A slower server is recorded as down.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// In a chain of crashes, only one sample in this many is taken.
const TICKS_PER_SAMPLE_IN_CHAIN: u64 = 4;

/// Minimum interval between two measurements of a server's memory, which may walk the page tables of all its processes.
const MEMORY_INTERVAL: Duration = Duration::from_millis(250);
/// The same in a run that follows scenarios. It looks for bugs, and its figures are not compared.
const SCENARIO_MEMORY_INTERVAL: Duration = Duration::from_secs(2);

struct MemorySampler {
    interval: Duration,
    /// The last measurement of a server's memory.
    last: Option<(Process, Instant, u64)>,
}

impl MemorySampler {
    /// Returns the resident bytes, or 0, which a [`Sample`] defines as unknown.
    async fn sample(&mut self, node: &dyn Node, server: Process) -> u64 {
        if let Some((measured, at, bytes)) = &self.last
            && *measured == server
            && at.elapsed() < self.interval
        {
            return *bytes;
        }
        // A process that waits for a frozen disk may hold the lock of its page tables.
        let bytes = match timeout(STATUS_TIMEOUT, node.memory(&server)).await {
            Ok(Ok(bytes)) => bytes,
            _ => 0,
        };
        self.last = Some((server, Instant::now(), bytes));
        bytes
    }
}

/// Returns the time for which a status holds. A server that is starting or paused accepts a request long before it responds, so
/// a late response says nothing about the time of its request.
fn time_of_response(sent: u64, received: u64, interval: Duration) -> u64 {
    if Duration::from_nanos(received - sent) > interval {
        received
    } else {
        sent
    }
}

/// Samples every node at the interval `every` until `stop`. It observes less while a scenario keeps the cluster silent.
pub(crate) async fn run(
    load: Option<Arc<LoadControl>>,
    system: Arc<dyn System>,
    nodes: Vec<Arc<dyn Node>>,
    clock: Clock,
    every: Duration,
    observations: mpsc::UnboundedSender<Observation>,
    stop: watch::Receiver<bool>,
) {
    let limit = STATUS_TIMEOUT.max(every);
    let memory_interval = if load.is_some() {
        SCENARIO_MEMORY_INTERVAL
    } else {
        MEMORY_INTERVAL
    };
    let load = load.unwrap_or_default();
    let mut tasks = tokio::task::JoinSet::new();
    for node in nodes {
        let (system, observations, stop) = (system.clone(), observations.clone(), stop.clone());
        let load = load.clone();
        let work = async move {
            let mut ticks = tokio::time::interval(every);
            ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            let mut count = 0u64;
            let mut memory = MemorySampler {
                interval: memory_interval,
                last: None,
            };
            while !*stop.borrow() {
                ticks.tick().await;
                count += 1;
                if load.is_in_bursts() && !count.is_multiple_of(TICKS_PER_SAMPLE_IN_CHAIN) {
                    continue;
                }
                let sent = clock.now();
                let status = match system.monitor() {
                    Some(monitor) if load.is_silent() => {
                        monitor.brief_status(node.id(), limit).await.ok()
                    }
                    Some(monitor) => monitor.status(node.id(), limit).await.ok(),
                    None => None,
                };
                let time = match status {
                    Some(_) => time_of_response(sent, clock.now(), every),
                    None => sent,
                };
                let servers = system.servers();
                let process = servers.and_then(|servers| servers.processes().get(node.id()));
                let resident_bytes = match process {
                    Some(process) => memory.sample(node.as_ref(), process).await,
                    None => 0,
                };
                let sample = Sample {
                    time,
                    node: node.id().to_string(),
                    up: status.is_some(),
                    status: status.unwrap_or_default(),
                    resident_bytes,
                };
                if observations
                    .send(Observation::Sample(Box::new(sample)))
                    .is_err()
                {
                    return;
                }
            }
        };
        tasks.spawn(work.boxed());
    }
    while let Some(finished) = tasks.join_next().await {
        super::joined(finished);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_status_has_the_time_of_its_response() {
        let (ms, interval) = (1_000_000, Duration::from_millis(50));
        assert_eq!(time_of_response(60 * ms, 62 * ms, interval), 60 * ms);
        assert_eq!(time_of_response(60 * ms, 360 * ms, interval), 360 * ms);
    }
}
