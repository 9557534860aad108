//! Closed-loop writers: each sends its next put when the last one is acknowledged.
//!
//! The caller divides time into phases, and a put counts toward the phase in which it is acknowledged. In a closed
//! loop, a stall postpones the following puts instead of adding to their latency (coordinated omission). Throughput and
//! maximum latency show the stall in full, but latency quantiles understate it.

use super::BenchError::Answer;
use super::client::{Client, Protocol};
use super::state::{State, Values};
use anyhow::{Context, Error, Result};
use hdrhistogram::Histogram;
use rand::{RngExt, SeedableRng};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

const FINISHED: usize = usize::MAX;

#[derive(Clone)]
pub struct Load {
    pub protocol: Protocol,
    /// The server addresses, over which the clients are spread.
    pub addrs: Vec<SocketAddr>,
    pub clients: u64,
    /// Number of connections that the clients share, if the protocol supports multiplexing. Otherwise each has its own.
    pub connections: u64,
    pub values: Values,
    pub keys: Keys,
}

#[derive(Clone, Copy)]
pub enum Keys {
    /// Each client cycles through this many keys of its own.
    OfClient(u64),
    /// Each put picks a random key among the first `n` keys of a [`State`].
    Anywhere(u64),
}

impl Keys {
    /// Returns the common prefix of a client's keys.
    pub fn client_prefix(client: u64) -> String {
        format!("key-{client}-")
    }
}

/// The measurements of one phase.
#[derive(Clone)]
pub struct Phase {
    /// Latencies in microseconds.
    pub latency: Histogram<u64>,
    pub elapsed: Duration,
    /// Number of puts that the server rejected with an error.
    pub refused: u64,
}

impl Phase {
    pub fn puts(&self) -> u64 {
        self.latency.len()
    }

    pub fn puts_per_s(&self) -> f64 {
        self.latency.len() as f64 / self.elapsed.as_secs_f64()
    }

    pub fn quantile_ms(&self, quantile: f64) -> f64 {
        self.latency.value_at_quantile(quantile) as f64 / 1e3
    }

    pub fn max_ms(&self) -> f64 {
        self.latency.max() as f64 / 1e3
    }
}

pub struct Running {
    writers: Vec<JoinHandle<Result<Vec<Phase>>>>,
    phase: Arc<AtomicUsize>,
    phases: Vec<Phase>,
    /// When the current phase began.
    phase_started_at: Instant,
}

impl Load {
    /// Starts the writers in the first of `phases` phases.
    pub async fn start(&self, phases: usize) -> Result<Running> {
        let phase = Arc::new(AtomicUsize::new(0));
        let empty = Phase {
            latency: Histogram::new_with_bounds(1, 60_000_000, 3)?,
            elapsed: Duration::ZERO,
            refused: 0,
        };
        let phases = vec![empty; phases];
        let mut connected_clients: Vec<Client> = Vec::new();
        for client in 0..self.clients {
            let shared = connected_clients.get((client % self.connections) as usize);
            let connection = match shared.and_then(Client::share) {
                Some(connection) => connection,
                None => {
                    let addr = self.addrs[client as usize % self.addrs.len()];
                    Client::open(self.protocol, addr).await?
                }
            };
            connected_clients.push(connection);
        }
        let writers = (0..).zip(connected_clients).map(|(client, connection)| {
            let load = self.clone();
            tokio::spawn(load.write(client, connection, phase.clone(), phases.clone()))
        });
        Ok(Running {
            writers: writers.collect(),
            phase,
            phases,
            phase_started_at: Instant::now(),
        })
    }

    async fn write(
        self,
        client: u64,
        mut connection: Client,
        phase: Arc<AtomicUsize>,
        mut measured: Vec<Phase>,
    ) -> Result<Vec<Phase>> {
        let mut random = rand_pcg::Pcg64Mcg::seed_from_u64(client);
        let mut count = 0;
        while phase.load(Ordering::Relaxed) != FINISHED {
            let key = match self.keys {
                Keys::OfClient(keys) => {
                    format!("{}{}", Keys::client_prefix(client), count % keys)
                }
                Keys::Anywhere(keys) => State::key(random.random_range(0..keys)),
            };
            let sent = Instant::now();
            let outcome = connection.put(&key, self.values.get(random.random())).await;
            let is_refusal = |error: &Error| matches!(error.downcast_ref(), Some(Answer { .. }));
            match (outcome, measured.get_mut(phase.load(Ordering::Relaxed))) {
                (Err(error), _) if !is_refusal(&error) => return Err(error),
                (Err(_), Some(current_phase)) => current_phase.refused += 1,
                (Ok(()), Some(current_phase)) => current_phase
                    .latency
                    .saturating_record(sent.elapsed().as_micros() as u64),
                (_, None) => {}
            }
            count += 1;
        }
        Ok(measured)
    }
}

impl Running {
    /// Ends this phase and begins the next.
    pub fn next(&mut self) {
        let ended = self.phase.fetch_add(1, Ordering::Relaxed);
        self.phases[ended].elapsed =
            std::mem::replace(&mut self.phase_started_at, Instant::now()).elapsed();
    }

    pub async fn finish(mut self) -> Result<Vec<Phase>> {
        self.next();
        self.phase.store(FINISHED, Ordering::Relaxed);
        for writer in self.writers {
            let measured = writer.await.context("a client task failed")??;
            for (total, writer_phase) in self.phases.iter_mut().zip(measured) {
                total.latency.add(writer_phase.latency)?;
                total.refused += writer_phase.refused;
            }
        }
        Ok(self.phases)
    }
}
