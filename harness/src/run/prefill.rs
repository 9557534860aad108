//! What the store holds before a run begins, so that it has something to recover: values that no workload uses.
//!
//! A store of a few keys recovers in no time from anything; images and increments differ only when there is a state
//! that most of the run leaves alone. Nothing of this is recorded or judged.

use super::prepare::Prepared;
use crate::exit::Result;
use crate::progress::Progress;
use crate::spec::{Span, Spec};
use checker::{Key, Op, Outcome, Value};
use futures::future::try_join_all;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use systems::System;
use testbed::NodeId;
use tokio::time::Instant;
use workloads::keys::FILLING;

/// Bytes of one value.
pub(crate) const VALUE: u64 = 1_024;
/// Writers.
const CLIENTS: usize = 16;
/// After a write that did not succeed, before it is tried at the next node: there may be one alone that takes writes.
const PAUSE: Duration = Duration::from_millis(50);
/// Bound for all of it, besides what each MiB may take.
const PATIENCE: Duration = Duration::from_secs(20);
const PATIENCE_PER_MIB: Duration = Duration::from_secs(2);

/// Writes in a second that estimates reckon with: of a store that answers at once, on two cores.
const USUAL_RATE: f64 = 4_000.0;
/// Between two lines of progress.
const REFRESH: Duration = Duration::from_millis(250);

/// How long the prefill and the overwrites of a spec take, roughly.
pub(crate) fn expected_time(spec: &Spec) -> Duration {
    let described = systems::registry::described(&spec.system).ok().flatten();
    let rate = match described.map(|description| description.server.late_after) {
        // A usual answer takes about a tenth of a late one.
        Some(Some(late)) => USUAL_RATE.min(CLIENTS as f64 * 10.0 / late.0.as_secs_f64()),
        Some(None) => USUAL_RATE / 2.0,
        None => USUAL_RATE,
    };
    let writes = spec.prefill.0.div_ceil(VALUE) + spec.overwrites.unwrap_or_default();
    Duration::from_secs((writes as f64 / rate) as u64)
}

/// Writes about so many bytes, and then the overwrites of the spec. Why it was less, if it was.
pub async fn run(prepared: &Prepared, bytes: u64) -> Result<Option<String>> {
    shown(prepared, bytes, &Progress::new(true)).await
}

/// The same, showing how far it is.
pub async fn shown(prepared: &Prepared, bytes: u64, progress: &Progress) -> Result<Option<String>> {
    let (system, spec) = (prepared.system.as_ref(), &prepared.spec);
    if !takes_texts(system) {
        return Ok(Some(
            "left out, since this system can't be told to write texts".into(),
        ));
    }
    let mut writes = Writes::filling(bytes, spec.deadline.0);
    writes.count += spec.overwrites.unwrap_or_default();
    let patience = PATIENCE + PATIENCE_PER_MIB * ((writes.count * VALUE) >> 20) as u32;
    let written = writes
        .make_shown(
            system,
            &prepared.nodes(),
            Instant::now() + patience.max(10 * expected_time(spec)),
            progress,
        )
        .await?;
    Ok(written.err())
}

pub(crate) fn takes_texts(system: &dyn System) -> bool {
    system.supports(&Writes::filling(VALUE, Duration::ZERO).op(0))
}

/// A fixed number of writes, the same whenever they are made.
pub(crate) struct Writes {
    pub count: u64,
    pub keys: u64,
    /// So many at the beginning write one key after the other; the rest hit keys at random.
    pub in_order: u64,
    pub seed: u64,
    pub bytes: usize,
    pub clients: usize,
    /// In a second; none: as fast as they are taken.
    pub rate: Option<f64>,
    pub deadline: Duration,
    /// How many have been begun.
    pub begun: AtomicU64,
}

/// How long each write took, in milliseconds; or why not all could be made.
pub(crate) type Written = std::result::Result<Vec<f64>, String>;

impl Writes {
    /// Those that make a state of so many bytes.
    pub fn filling(bytes: u64, deadline: Duration) -> Self {
        let count = bytes.div_ceil(VALUE);
        Self {
            count,
            keys: count,
            in_order: count,
            seed: 0,
            bytes: VALUE as usize,
            clients: CLIENTS,
            rate: None,
            deadline,
            begun: AtomicU64::new(0),
        }
    }

    fn op(&self, number: u64) -> Op {
        let key = match number < self.in_order {
            true => number,
            false => workloads::seed::derive(self.seed ^ number, "key") % self.keys.max(1),
        };
        Op::Write {
            key: Key::Int(FILLING + key as i64),
            value: Value::Text(filler(self.seed ^ number, self.bytes).into()),
        }
    }

    /// A write that fails is tried again until `end`.
    pub async fn make(
        &self,
        system: &dyn System,
        nodes: &[NodeId],
        end: Instant,
    ) -> Result<Written> {
        let start = Instant::now();
        let clients =
            (0..self.clients).map(|number| self.client(system, nodes, number, start, end));
        let all: std::result::Result<Vec<_>, _> =
            try_join_all(clients).await?.into_iter().collect();
        Ok(all.map(|latencies| latencies.concat()))
    }

    /// The same, showing how far it is and how long the rest takes at that pace.
    pub async fn make_shown(
        &self,
        system: &dyn System,
        nodes: &[NodeId],
        end: Instant,
        progress: &Progress,
    ) -> Result<Written> {
        let (start, mut making) = (
            Instant::now(),
            std::pin::pin!(self.make(system, nodes, end)),
        );
        loop {
            if let Ok(written) = tokio::time::timeout(REFRESH, &mut making).await {
                return written;
            }
            let (count, begun) = (self.count, self.begun.load(Ordering::Relaxed));
            let done = begun.saturating_sub(self.clients as u64).min(count);
            let left = (start.elapsed().as_secs() * (count - done)).checked_div(done);
            let left = left.map(|left| format!(", about {} left", Span(Duration::from_secs(left))));
            progress.show(format!(
                "{done} of {count} writes{}",
                left.unwrap_or_default()
            ));
        }
    }

    async fn client(
        &self,
        system: &dyn System,
        nodes: &[NodeId],
        mut node: usize,
        start: Instant,
        end: Instant,
    ) -> Result<Written> {
        let mut client = system.connect(&nodes[node % nodes.len()]).await?;
        let mut latencies = Vec::new();
        loop {
            let at = self.begun.fetch_add(1, Ordering::Relaxed);
            if at >= self.count {
                return Ok(Ok(latencies));
            }
            if let Some(rate) = self.rate {
                tokio::time::sleep_until(start + Duration::from_secs_f64(at as f64 / rate)).await;
            }
            let (op, sent) = (self.op(at), Instant::now());
            loop {
                let reason = match client.invoke(&op, self.deadline).await {
                    Outcome::Ok(_) => break,
                    Outcome::Info(reason) if self.in_order == 0 => {
                        // It may be in the log, which is not to get longer than `count`: another write is left out for it.
                        self.begun.fetch_add(1, Ordering::Relaxed);
                        reason
                    }
                    Outcome::Fail(reason) | Outcome::Info(reason) => reason,
                };
                if Instant::now() >= end {
                    let Self { count, bytes, .. } = self;
                    return Ok(Err(format!(
                        "only about {at} of {count} values of {bytes} bytes could be written in time: {reason}"
                    )));
                }
                client.disconnect();
                tokio::time::sleep(PAUSE).await;
                node += 1;
                // One that can't be reached is told by the next write on the old connection.
                if let Ok(other) = system.connect(&nodes[node % nodes.len()]).await {
                    client = other;
                }
            }
            // Only of a paced load do they say anything.
            if self.rate.is_some() {
                latencies.push(sent.elapsed().as_secs_f64() * 1e3);
            }
        }
    }
}

/// A value of so many bytes that is different for every number.
pub(super) fn filler(number: u64, bytes: usize) -> String {
    let mut text = String::with_capacity(bytes + 16);
    let mut word = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    while text.len() < bytes {
        word = word.rotate_left(17).wrapping_mul(0xff51_afd7_ed55_8ccd);
        text.push_str(&format!("{word:016x}"));
    }
    text.truncate(bytes);
    text
}
