//! Looks for a server that accepts writes, whenever none has acknowledged one for a probe interval.
//!
//! The probes rotate through the servers, and some of them read. With a single writable server they would see the end of an
//! outage only after several intervals. These writes give every store the same resolution.

use super::recent::Recent;
use super::requests::Requests;
use crate::run::load::interpreter::Clock;
use checker::Outcome;
use futures::FutureExt;
use results::observe::{Connection, Probe};
use std::sync::Arc;
use std::time::Duration;
use systems::{Client, System};
use testbed::NodeId;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

const MIN_TIMEOUT: Duration = Duration::from_secs(1);
/// Writes are at least the length of the outage so far, divided by this, apart. Otherwise they would queue up at a loading server.
const RESOLUTION: u64 = 50;
/// A write without a response may have been dropped, so another is sent. A client program may need a process for each, and gets
/// this many nanoseconds to respond.
const PROGRAM_RESEND_AFTER: u64 = 250_000_000;

#[derive(Clone)]
pub(crate) struct WriteProber {
    pub system: Arc<dyn System>,
    pub nodes: Vec<NodeId>,
    pub requests: Requests,
    pub clock: Clock,
    pub every: Duration,
    pub recent: Recent,
    pub probes: mpsc::UnboundedSender<Probe>,
}

#[derive(Default)]
struct Server {
    idle: Option<Box<dyn Client>>,
    /// When the last write was sent, if it has no response yet.
    pending_since: Option<u64>,
}

/// The position of the server, when the write was sent, and its client.
type Finished = (usize, u64, Option<Box<dyn Client>>);

impl WriteProber {
    /// Probes until `stop`, and then waits for the writes in flight.
    pub async fn run(self, stop: watch::Receiver<bool>) {
        let (every, start) = (self.every.as_nanos() as u64, self.clock.now());
        let resend_after = if self.system.properties().clients_are_programs {
            PROGRAM_RESEND_AFTER
        } else {
            0
        };
        let mut servers = Vec::from_iter(self.nodes.iter().map(|_| Server::default()));
        let mut in_flight = JoinSet::<Finished>::new();
        let (mut count, mut silent_since) = (0, None);
        while !*stop.borrow() {
            while let Some(finished) = in_flight.try_join_next() {
                let (position, sent, client) = super::joined(finished);
                servers[position]
                    .pending_since
                    .take_if(|since| *since == sent);
                servers[position].idle = client;
            }
            let (writer, last) = self.recent.last_write().unzip();
            let (now, last) = (self.clock.now(), last.unwrap_or(start));
            if now < last + every {
                tokio::time::sleep_until(self.clock.instant(last + every)).await;
                continue;
            }
            // Most silences only mean that the probes went elsewhere, so the last writable server is tried first.
            let is_first_attempt = silent_since.replace(last) != Some(last) && writer.is_some();
            for (position, server) in servers.iter_mut().enumerate() {
                let is_skipped =
                    is_first_attempt && writer.as_deref() != Some(self.nodes[position].as_str());
                if is_skipped
                    || server
                        .pending_since
                        .is_some_and(|since| now < since + resend_after)
                {
                    continue;
                }
                server.pending_since = Some(now);
                in_flight.spawn(
                    self.clone()
                        .write(position, count, now, server.idle.take())
                        .boxed(),
                );
            }
            count += 1;
            let pause = if is_first_attempt {
                every / 2
            } else {
                every.max((now - last) / RESOLUTION)
            };
            tokio::time::sleep_until(self.clock.instant(now + pause)).await;
        }
        while let Some(finished) = in_flight.join_next().await {
            super::joined(finished);
        }
    }

    async fn write(
        self,
        position: usize,
        count: u64,
        intended: u64,
        idle: Option<Box<dyn Client>>,
    ) -> Finished {
        let node = &self.nodes[position];
        let (mut client, connection) = match idle {
            Some(client) => (client, Connection::Kept),
            None => match self.system.connect(node).await {
                Ok(client) => (client, Connection::New),
                Err(_) => return (position, intended, None),
            },
        };
        let op = self.requests.write(2 * self.nodes.len() + position, count);
        let sent = self.clock.now();
        let error = match client
            .invoke(
                &op,
                MIN_TIMEOUT.max(2 * self.system.properties().slow_response_threshold),
            )
            .await
        {
            Outcome::Ok(_) => None,
            Outcome::Fail(reason) | Outcome::Info(reason) => {
                client.disconnect();
                Some(reason.to_string())
            }
        };
        let probe = Probe {
            intended,
            sent,
            done: self.clock.now(),
            node: node.to_string(),
            connection,
            write: true,
            ok: error.is_none(),
            error,
        };
        self.recent.observe_write(&probe);
        // The receiver is dropped only when the run is over.
        let _ = self.probes.send(probe);
        (position, intended, Some(client))
    }
}
