//! Times the catch-up of a server that reports no log index: a marker is written when it returns, and its own copy is read
//! until the marker is there.

use super::requests::Requests;
use crate::run::load::interpreter::Clock;
use checker::history::faults::FaultRecord;
use checker::{Op, Outcome, Ret, Value};
use futures::FutureExt;
use futures::future::join_all;
use results::CatchUpProbe;
use std::sync::Arc;
use std::time::Duration;
use systems::System;
use testbed::NodeId;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

const MIN_TIMEOUT: Duration = Duration::from_secs(1);
/// Attempts are at least the time so far, divided by this, apart.
const RESOLUTION: u32 = 50;

/// A number on a dedicated key. Later markers have higher numbers.
pub(crate) struct Marker<'a> {
    system: &'a dyn System,
    number: u32,
    write: Op,
    read: Op,
    every: Duration,
}

impl<'a> Marker<'a> {
    /// Returns `None` if the store cannot hold a marker, or has no local reads. Attempts are `every` apart.
    pub fn new(
        system: &'a dyn System,
        requests: Requests,
        number: u32,
        every: Duration,
    ) -> Option<Self> {
        let (write, read) = requests.catch_up_marker(number.into())?;
        system.supports_local_read(&read).then_some(Self {
            system,
            number,
            write,
            read,
            every,
        })
    }

    /// Tries these servers in turn until one has acknowledged the marker. The caller must set a timeout.
    pub async fn write(&self, nodes: &[NodeId]) {
        let start = Instant::now();
        loop {
            for node in nodes {
                if let Ok(mut client) = self.system.connect(node).await
                    && let Outcome::Ok(_) = client.invoke(&self.write, self.timeout()).await
                {
                    return;
                }
            }
            self.pause(start).await;
        }
    }

    /// Waits until the server's own copy has the marker. The caller must set a timeout.
    pub async fn await_on(&self, node: &NodeId) {
        let (start, mut client) = (Instant::now(), None);
        loop {
            if client.is_none() {
                client = self.system.connect(node).await.ok();
            }
            if let Some(client) = &mut client {
                if number_in(&client.read_local(&self.read, self.timeout()).await)
                    >= Some(self.number.into())
                {
                    return;
                }
                // A client may cache its reads for the lifetime of its connection.
                client.disconnect();
            }
            self.pause(start).await;
        }
    }

    fn timeout(&self) -> Duration {
        MIN_TIMEOUT.max(2 * self.system.properties().slow_response_threshold)
    }

    async fn pause(&self, start: Instant) {
        sleep(self.every.max(start.elapsed() / RESOLUTION)).await;
    }
}

/// Returns the newest marker that a read has found, which is 0 if there is none yet. Returns `None` if the read failed.
pub(crate) fn number_in(outcome: &Outcome) -> Option<u64> {
    match outcome {
        Outcome::Ok(Ret::Value(Value::Int(marker))) => (*marker).try_into().ok(),
        Outcome::Ok(Ret::Value(Value::Text(marker))) => marker.parse().ok(),
        Outcome::Ok(Ret::Value(Value::Nil)) => Some(0),
        Outcome::Ok(Ret::List(markers)) => {
            markers.iter().copied().max().unwrap_or(0).try_into().ok()
        }
        _ => None,
    }
}

/// Times the catch-ups of one run.
#[derive(Clone)]
pub(crate) struct CatchUpProber {
    pub system: Arc<dyn System>,
    pub nodes: Vec<NodeId>,
    pub requests: Requests,
    pub clock: Clock,
    pub every: Duration,
    pub probes: mpsc::UnboundedSender<CatchUpProbe>,
}

impl CatchUpProber {
    /// Follows the targets of each fault whose healing begins, until `stop`.
    pub async fn run(
        self,
        mut heals: mpsc::UnboundedReceiver<FaultRecord>,
        mut stop: watch::Receiver<bool>,
    ) {
        let (mut tasks, stopped) = (JoinSet::new(), stop.clone());
        for number in 1.. {
            tokio::select! {
                Some(heal) = heals.recv() => tasks.spawn(self.clone().follow(heal, number, stopped.clone()).boxed()),
                _ = stop.wait_for(|stop| *stop) => break,
            };
        }
        while let Some(finished) = tasks.join_next().await {
            super::joined(finished);
        }
    }

    async fn follow(self, heal: FaultRecord, number: u32, mut stop: watch::Receiver<bool>) {
        let Some(marker) = Marker::new(self.system.as_ref(), self.requests, number, self.every)
        else {
            return;
        };
        let is_target = |node: &&NodeId| heal.targets.iter().any(|target| target == node.as_str());
        let (targets, others): (Vec<_>, Vec<_>) = self.nodes.iter().partition(is_target);
        // A returning server is tried last, since an old leader may accept a write that the cluster never gets.
        let writers = Vec::from_iter(others.iter().chain(&targets).copied().cloned());
        let is_written = tokio::select! {
            () = marker.write(&writers) => true,
            _ = stop.wait_for(|stop| *stop) => false,
        };
        let (marker, stop, prober) = (&marker, &stop, &self);
        let waits = targets.into_iter().cloned().map(|node| async move {
            let mut stop = stop.clone();
            let caught_up = tokio::select! {
                () = marker.await_on(&node), if is_written => Some(prober.clock.now()),
                _ = stop.wait_for(|stop| *stop) => None,
            };
            // The receiver is dropped only when the run is over.
            let _ = prober.probes.send(CatchUpProbe {
                fault: heal.fault,
                node: node.to_string(),
                caught_up,
            });
        });
        join_all(Vec::from_iter(waits)).await;
    }
}
