//! Fills the store before a run, under keys that no workload uses, so that it has state to recover.
//!
//! A store with a few keys recovers instantly from anything. Full and incremental snapshots differ only if most of the
//! state is unchanged during the run. These writes are neither recorded nor checked.

use crate::exit::Result;
use crate::progress::Progress;
use crate::spec::{Span, TestSpec};
use checker::{Key, Op, Outcome, Value};
use futures::future::try_join_all;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use systems::System;
use testbed::NodeId;
use tokio::time::Instant;
use workloads::keys::PRELOAD;

#[doc(hidden)]
pub use crate::compat::run_prefill::*;

/// Size of one value in bytes.
pub(crate) const VALUE: u64 = 1_024;
/// Number of concurrent writers.
const CLIENTS: usize = 16;
/// Pause before a failed write is retried on the next node. Some stores accept writes on only one node.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Base timeout of the prefill, to which a time per MiB is added.
const BASE_TIMEOUT: Duration = Duration::from_secs(20);
const TIMEOUT_PER_MIB: Duration = Duration::from_secs(2);

/// Writes per second assumed in estimates, typical of a fast store on two cores.
const TYPICAL_RATE: f64 = 4_000.0;
/// Interval between progress updates.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// Estimates the duration of a spec's prefill and overwrites.
pub(crate) fn expected_time(spec: &TestSpec) -> Duration {
    let described = systems::registry::described(&spec.system).ok().flatten();
    let rate = match described.map(|description| description.server.late_after) {
        // A typical response takes about a tenth of `slow-response-threshold`.
        Some(Some(late)) => TYPICAL_RATE.min(CLIENTS as f64 * 10.0 / late.0.as_secs_f64()),
        Some(None) => TYPICAL_RATE / 2.0,
        None => TYPICAL_RATE,
    };
    let writes = spec.prefill.0.div_ceil(VALUE) + spec.overwrites.unwrap_or_default();
    Duration::from_secs((writes as f64 / rate) as u64)
}

/// Writes about `bytes` bytes, followed by the spec's overwrites. Returns an explanation if less was written.
pub(crate) async fn fill(
    system: &dyn System,
    spec: &TestSpec,
    bytes: u64,
    progress: &Progress,
) -> Result<Option<String>> {
    if let Some(why) = why_no_texts(spec, system) {
        return Ok(Some(format!("skipped, because {why}")));
    }
    let mut writes = Writes::filling(bytes, spec.deadline.0);
    writes.count += spec.overwrites.unwrap_or_default();
    let time_limit = BASE_TIMEOUT + TIMEOUT_PER_MIB * ((writes.count * VALUE) >> 20) as u32;
    let written = writes
        .make_shown(
            system,
            &Vec::from_iter((1..=spec.nodes).map(NodeId::numbered)),
            Instant::now() + time_limit.max(10 * expected_time(spec)),
            progress,
        )
        .await?;
    Ok(written.err())
}

pub(crate) fn takes_texts(system: &dyn System) -> bool {
    system.supports(&Writes::filling(VALUE, Duration::ZERO).op(0))
}

/// Returns why there can be no prefill and no background writes, if that is so.
pub(crate) fn why_no_texts(spec: &TestSpec, system: &dyn System) -> Option<String> {
    if takes_texts(system) {
        return None;
    }
    let described = systems::registry::described(&spec.system).ok().flatten();
    let has_request =
        described.is_some_and(|description| description.operations.contains_key("write"));
    Some(if has_request {
        "`operations.write` cannot send a string: `{value|json}` takes only numbers. Use `{value}` if the store accepts strings".into()
    } else {
        "this system cannot write string values".into()
    })
}

/// A deterministic sequence of writes.
pub(crate) struct Writes {
    pub count: u64,
    pub keys: u64,
    /// Number of initial writes that go to consecutive keys. The rest go to random keys.
    pub in_order: u64,
    pub seed: u64,
    pub bytes: usize,
    pub clients: usize,
    /// Writes per second, or `None` for as fast as the store accepts them.
    pub rate: Option<f64>,
    pub deadline: Duration,
    /// Number of writes that have been started.
    pub begun: AtomicU64,
}

/// The latency of each write in milliseconds, or the reason why the writes were not completed.
pub(crate) type Written<T = f64> = std::result::Result<Vec<T>, String>;

impl Writes {
    /// Returns the writes that create `bytes` bytes of state.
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

    pub fn op(&self, number: u64) -> Op {
        let key = if number < self.in_order {
            number
        } else {
            workloads::seed::derive(self.seed ^ number, "key") % self.keys.max(1)
        };
        Op::Write {
            key: Key::Int(PRELOAD + key as i64),
            value: Value::Text(filler(self.seed ^ number, self.bytes).into()),
        }
    }

    /// Performs the writes, retrying failed ones until `end`.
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
        Ok(all.map(|latencies| {
            let mut latencies = latencies.concat();
            latencies.sort_by_key(|(number, _)| *number);
            latencies.into_iter().map(|(_, ms)| ms).collect()
        }))
    }

    /// Like [`Self::make`], and shows the progress and the estimated remaining time.
    pub async fn make_shown(
        &self,
        system: &dyn System,
        nodes: &[NodeId],
        end: Instant,
        progress: &Progress,
    ) -> Result<Written> {
        let (start, mut writing) = (
            Instant::now(),
            std::pin::pin!(self.make(system, nodes, end)),
        );
        loop {
            if let Ok(written) = tokio::time::timeout(PROGRESS_INTERVAL, &mut writing).await {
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
    ) -> Result<Written<(u64, f64)>> {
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
                        // The write may be in the log, which must not grow beyond `count` entries. Skip another write
                        // to compensate.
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
                tokio::time::sleep(RETRY_PAUSE).await;
                node += 1;
                // If the node is unreachable, the next write on the old client reports the error.
                if let Ok(other) = system.connect(&nodes[node % nodes.len()]).await {
                    client = other;
                }
            }
            // Latencies are meaningful only at a fixed rate.
            if self.rate.is_some() {
                latencies.push((at, sent.elapsed().as_secs_f64() * 1e3));
            }
        }
    }
}

/// Returns a value of `bytes` bytes that is derived from `number`.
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
