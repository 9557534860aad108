//! Probe clients: a small open-loop load that measures availability.
//!
//! A probe's latency is measured from the time at which it was *scheduled* to be sent. A stall of the store therefore
//! shows in every probe that it delays, which avoids coordinated omission. Probes use both persistent and new
//! connections, because after a partition TCP's retransmission backoff stalls an existing connection for longer than
//! the store was unavailable.
//!
//! A probe on a new connection is independent of the others and times out after [`NEW_CONNECTION_TIMEOUT`]. A persistent connection
//! carries one request at a time, so probes queue behind a stalled one, as they would in a client library. After
//! [`PERSISTENT_TIMEOUT`] that connection is closed.

use super::{Observation, requests::Requests};
use crate::run::load::interpreter::Clock;
use checker::{Op, Outcome};
use futures::FutureExt;
use results::observe::{Connection, Probe};
use std::sync::Arc;
use std::time::Duration;
use systems::{Client, System};
use testbed::NodeId;
use tokio::sync::{mpsc, watch};

/// Minimum timeout of a probe on a new connection.
const NEW_CONNECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// Minimum timeout of a probe on a persistent connection. It lets TCP recover from a partition of a few seconds.
const PERSISTENT_TIMEOUT: Duration = Duration::from_secs(8);

type IsPaused = Arc<dyn Fn() -> bool + Send + Sync>;

/// Sends the probes of one run.
#[derive(Clone)]
pub struct Prober {
    pub system: Arc<dyn System>,
    pub nodes: Vec<NodeId>,
    pub requests: Requests,
    pub clock: Clock,
    /// Interval between two probes on the same kind of connection, across all nodes.
    pub every: Duration,
    pub observations: mpsc::UnboundedSender<Observation>,
}

impl Prober {
    /// Sends probes until `stop`, and then waits for those in flight. It skips the probes that are due while `is_paused` holds.
    pub(crate) async fn run(self, is_paused: IsPaused, stop: watch::Receiver<bool>) {
        let mut tasks = tokio::task::JoinSet::new();
        for position in 0..self.nodes.len() {
            tasks.spawn(
                self.clone()
                    .probe_persistent(position, is_paused.clone(), stop.clone())
                    .boxed(),
            );
        }
        tasks.spawn(self.clone().probe_new(is_paused, stop).boxed());
        while let Some(finished) = tasks.join_next().await {
            super::joined(finished);
        }
    }

    /// Probes one node over a persistent connection. The nodes take turns in the schedule.
    async fn probe_persistent(
        self,
        position: usize,
        is_paused: IsPaused,
        stop: watch::Receiver<bool>,
    ) {
        let node = self.nodes[position].clone();
        let Ok(mut client) = self.system.connect(&node).await else {
            return;
        };
        let step = self.every * self.nodes.len() as u32;
        let mut intended = self.clock.now() + (self.every * position as u32).as_nanos() as u64;
        let mut count = 0;
        while !*stop.borrow() {
            tokio::time::sleep_until(self.clock.instant(intended)).await;
            let op = self.requests.op(position, count);
            if !is_paused() {
                self.probe(client.as_mut(), &node, &op, intended, Connection::Kept)
                    .await;
            }
            intended += step.as_nanos() as u64;
            count += 1;
        }
    }

    /// Probes the nodes round-robin, with a new connection for each probe.
    async fn probe_new(self, is_paused: IsPaused, stop: watch::Receiver<bool>) {
        let mut in_flight = tokio::task::JoinSet::new();
        // Offset by half an interval from the persistent probes, so that the two kinds sample different moments.
        let mut intended = self.clock.now() + (self.every / 2).as_nanos() as u64;
        let mut count = 0;
        while !*stop.borrow() {
            tokio::time::sleep_until(self.clock.instant(intended)).await;
            if is_paused() {
                intended += self.every.as_nanos() as u64;
                continue;
            }
            let position = (count % self.nodes.len() as u64) as usize;
            let op = self
                .requests
                .op(self.nodes.len() + position, count / self.nodes.len() as u64);
            let node = self.nodes[position].clone();
            let prober = self.clone();
            let work = async move {
                let Ok(mut client) = prober.system.connect(&node).await else {
                    return;
                };
                prober
                    .probe(client.as_mut(), &node, &op, intended, Connection::New)
                    .await;
            };
            in_flight.spawn(work.boxed());
            while let Some(finished) = in_flight.try_join_next() {
                super::joined(finished);
            }
            intended += self.every.as_nanos() as u64;
            count += 1;
        }
        while let Some(finished) = in_flight.join_next().await {
            super::joined(finished);
        }
    }

    async fn probe(
        &self,
        client: &mut dyn Client,
        node: &NodeId,
        op: &Op,
        intended: u64,
        connection: Connection,
    ) {
        let min_timeout = match connection {
            Connection::Kept => PERSISTENT_TIMEOUT,
            Connection::New => NEW_CONNECTION_TIMEOUT,
        };
        let timeout = min_timeout.max(2 * self.system.properties().slow_response_threshold);
        let sent = self.clock.now();
        let outcome = client.invoke(op, timeout).await;
        let done = self.clock.now();
        let error = match outcome {
            Outcome::Ok(_) => None,
            Outcome::Fail(reason) | Outcome::Info(reason) => {
                client.disconnect();
                Some(reason.to_string())
            }
        };
        let probe = Probe {
            intended,
            sent,
            done,
            node: node.to_string(),
            connection,
            write: !op.is_read_only(),
            ok: error.is_none(),
            error,
        };
        // The receiver is dropped only when the run is over.
        let _ = self.observations.send(Observation::Probe(probe));
    }
}
