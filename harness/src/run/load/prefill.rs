//! Fills the store before a run, under keys that no workload uses, so that it has state to recover.
//!
//! A store with a few keys recovers instantly from anything. Full and incremental snapshots differ only if most of the
//! state is unchanged during the run. These writes are neither recorded nor checked.

use crate::exit::Result;
use crate::progress::Progress;
use crate::spec::{Span, TestSpec};
use checker::{Key, Op, Outcome, Value};
use futures::future::try_join_all;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use systems::System;
use testbed::NodeId;
use tokio::time::Instant;
use workloads::keys::PRELOAD;

/// Size of one value in bytes.
pub(crate) const VALUE: u64 = 1_024;
/// Number of concurrent writers.
const CLIENTS: usize = 16;
/// Number of concurrent writers when only the speed matters. Stores commit concurrent writes in batches.
const FULL_SPEED_CLIENTS: usize = 96;
/// Maximum number of writers that share one client program, which may need a thread for each.
const MAX_SHARING_CLIENTS: usize = 512;
/// Pause before a failed write is retried on the next node. Some stores accept writes on only one node.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Number of concurrent batches, the timeout of one, and for how long it is retried.
const BATCH_WRITERS: usize = 4;
const BATCH_TIMEOUT: Duration = Duration::from_secs(20);
const BATCH_RETRY_TIME: Duration = Duration::from_secs(60);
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
    let rate = match described.map(|description| description.server.slow_response_threshold) {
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
    let mut writes = Writes::filling(bytes, spec.deadline.0).sharing_a_program(system);
    let nodes = Vec::from_iter((1..=spec.nodes).map(NodeId::numbered));
    if spec.bulk_writes && has_batches(system) {
        writes.make_batches(system, &nodes).await?;
        writes.begun.store(writes.count, Ordering::Relaxed);
    } else if spec.bulk_writes {
        writes = writes.at_full_speed(system);
    }
    writes.count += spec.overwrites.unwrap_or_default();
    let time_limit = BASE_TIMEOUT + TIMEOUT_PER_MIB * ((writes.count * VALUE) >> 20) as u32;
    let written = writes
        .make_shown(
            system,
            &nodes,
            Instant::now() + time_limit.max(10 * expected_time(spec)),
            progress,
        )
        .await?;
    Ok(written.err().map(|why| why + &capacity_hint(system)))
}

/// Names the setting that limits the size of the data, for the end of a message about refused writes.
fn capacity_hint(system: &dyn System) -> String {
    system.capacity().map_or_default(|(key, bytes)| {
        let size = results::amounts::size(bytes);
        format!(". The store holds at most {size}, unless you raise `{key}`")
    })
}

pub(crate) fn has_batches(system: &dyn System) -> bool {
    system
        .tunable()
        .is_some_and(|tunable| tunable.batch_size().is_some())
}

pub(crate) fn takes_texts(system: &dyn System) -> bool {
    system.supports(&Writes::filling(VALUE, Duration::ZERO).op(0))
}

/// Removes the prefill and the background writes that a command has added to a spec, if the store cannot take them.
pub(crate) fn remove_unsupported(spec: &mut TestSpec, system: &dyn System) {
    if !takes_texts(system) {
        spec.prefill.0 = 0;
        spec.background = None;
    }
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
    /// The exponent of a Zipf distribution of the random keys.
    pub skew: Option<f64>,
    pub bytes: usize,
    pub clients: usize,
    /// Writes per second, or `None` for as fast as the store accepts them.
    pub rate: Option<f64>,
    pub deadline: Duration,
    /// Whether they use the store's fastest protocol, instead of that of the checked operations.
    pub is_bulk: bool,
    /// Number of writes that have been started.
    pub begun: AtomicU64,
    /// Once it is set, the writes that are due later are not sent.
    pub ends_at: OnceLock<Instant>,
    /// When all writers had connected, and the number of writes that they had made by then.
    pub started: OnceLock<(Instant, u64)>,
    /// Why the first write that had to be sent again has failed.
    pub first_failure: OnceLock<String>,
}

/// The latency of each write in milliseconds from when it was due, or the reason why the writes were not completed.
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
            skew: None,
            bytes: VALUE as usize,
            clients: CLIENTS,
            rate: None,
            deadline,
            is_bulk: false,
            begun: AtomicU64::new(0),
            ends_at: OnceLock::new(),
            started: OnceLock::new(),
            first_failure: OnceLock::new(),
        }
    }

    /// Uses the fastest protocol, and adds writers unless each would be a process.
    pub fn at_full_speed(mut self, system: &dyn System) -> Self {
        self.is_bulk = true;
        if !system.writers_are_programs() {
            self.clients = self.clients.max(FULL_SPEED_CLIENTS);
        }
        self.sharing_a_program(system)
    }

    /// Adds as many writers as one client program can serve. A store that acknowledges only once a second needs hundreds.
    pub fn sharing_a_program(mut self, system: &dyn System) -> Self {
        if system.writers_are_programs() {
            let shared = system
                .properties()
                .clients_per_program
                .min(MAX_SHARING_CLIENTS);
            self.clients = self.clients.max(shared);
        }
        self
    }

    pub fn op(&self, number: u64) -> Op {
        let key = if number < self.in_order {
            number
        } else if let Some(skew) = self.skew {
            let mut rng = workloads::seed::stream(self.seed ^ number, "key");
            super::background::skewed_key(&mut rng, self.keys.max(1), skew)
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
        if self.is_bulk
            && system.properties().clients_are_programs
            && system.bulk_protocol().is_some()
        {
            // The client program may create what all writes need, such as a stream.
            let mut program = Writer::connect(system, nodes, 0, false).await?;
            if let Err(reason) = self.send_next(&mut program, end).await {
                return Ok(Err(reason));
            }
        }
        let mut writers = try_join_all(
            (0..self.clients).map(|number| Writer::connect(system, nodes, number, self.is_bulk)),
        )
        .await?;
        if self.rate.is_some() || system.properties().clients_are_programs {
            // Starting a client and finding a writable server are no part of a latency or a speed, so the schedule starts after a first write.
            let first = writers.iter_mut().map(|writer| self.send_next(writer, end));
            if let Some(Err(reason)) = futures::future::join_all(first)
                .await
                .into_iter()
                .find(|sent| sent.is_err())
            {
                return Ok(Err(reason));
            }
        }
        let schedule = (Instant::now(), self.begun.load(Ordering::Relaxed));
        self.started.get_or_init(|| schedule);
        let all = futures::future::join_all(
            writers
                .iter_mut()
                .map(|writer| self.follow(schedule, writer, end)),
        )
        .await;
        Ok(all
            .into_iter()
            .collect::<std::result::Result<Vec<_>, _>>()
            .map(|latencies| {
                let mut latencies = latencies.concat();
                latencies.sort_by_key(|(number, _)| *number);
                latencies.into_iter().map(|(_, ms)| ms).collect()
            }))
    }

    /// Performs the writes in batches, if the store [has them](has_batches).
    pub async fn make_batches(&self, system: &dyn System, nodes: &[NodeId]) -> Result<()> {
        let Some((tunable, size)) = system
            .tunable()
            .and_then(|tunable| Some((tunable, tunable.batch_size()?)))
        else {
            return Ok(());
        };
        let writers = (0..BATCH_WRITERS)
            .map(|writer| self.send_batches((system, tunable), size as u64, nodes, writer));
        try_join_all(writers).await.map(drop)
    }

    async fn send_batches(
        &self,
        (system, tunable): (&dyn System, &dyn systems::Tunable),
        batch_size: u64,
        nodes: &[NodeId],
        mut target: usize,
    ) -> Result<()> {
        loop {
            let first = self.begun.fetch_add(batch_size, Ordering::Relaxed);
            let batch = Vec::from_iter(
                (first..self.count.min(first + batch_size)).map(|number| self.op(number)),
            );
            if batch.is_empty() {
                return Ok(());
            }
            let deadline = Instant::now() + BATCH_RETRY_TIME;
            while let Err(error) = tunable
                .write_batch(&nodes[target % nodes.len()], &batch, BATCH_TIMEOUT)
                .await
            {
                if Instant::now() >= deadline {
                    let loaded = results::amounts::size(first * VALUE);
                    return Err(crate::exit::Failure::harness(format!(
                        "the store accepts no more writes after {loaded}: {error}{}",
                        capacity_hint(system)
                    )));
                }
                // Perhaps only one server accepts writes.
                target += 1;
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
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

    /// Sends writes until there are no more. The schedule begins at a time, with the write of a number.
    async fn follow(
        &self,
        (start, first): (Instant, u64),
        writer: &mut Writer<'_>,
        end: Instant,
    ) -> Written<(u64, f64)> {
        let mut latencies = Vec::new();
        loop {
            let at = self.begun.fetch_add(1, Ordering::Relaxed);
            if at >= self.count {
                return Ok(latencies);
            }
            let due = self
                .rate
                .map(|rate| start + Duration::from_secs_f64((at - first) as f64 / rate));
            let mut start = due;
            if let Some(due) = due.filter(|due| *due > Instant::now()) {
                tokio::time::sleep_until(due).await;
                // The timer may be a millisecond late. This writer was idle, so that is not the store's doing.
                start = Some(Instant::now());
            }
            if self
                .ends_at
                .get()
                .is_some_and(|end| due.unwrap_or_else(Instant::now) > *end)
            {
                return Ok(latencies);
            }
            self.send(at, writer, end).await?;
            // Latencies are meaningful only at a fixed rate.
            latencies.extend(start.map(|start| (at, start.elapsed().as_secs_f64() * 1e3)));
        }
    }

    async fn send_next(
        &self,
        writer: &mut Writer<'_>,
        end: Instant,
    ) -> std::result::Result<(), String> {
        let at = self.begun.fetch_add(1, Ordering::Relaxed);
        if at < self.count {
            self.send(at, writer, end).await
        } else {
            Ok(())
        }
    }

    /// Sends one write until it succeeds, or says why it had not by `end`.
    async fn send(
        &self,
        at: u64,
        writer: &mut Writer<'_>,
        end: Instant,
    ) -> std::result::Result<(), String> {
        let op = self.op(at);
        loop {
            let reason = match writer.client.invoke(&op, self.deadline).await {
                Outcome::Ok(_) => return Ok(()),
                Outcome::Info(reason) if self.in_order == 0 => {
                    // The write may be in the log, which must not grow beyond `count` entries. Skip another write
                    // to compensate.
                    self.begun.fetch_add(1, Ordering::Relaxed);
                    reason
                }
                Outcome::Fail(reason) | Outcome::Info(reason) => reason,
            };
            // Before the schedule starts, writers fail while they look for a writable server.
            if self.started.get().is_some() {
                self.first_failure.get_or_init(|| reason.to_string());
            }
            if Instant::now() >= end {
                let Self { count, bytes, .. } = self;
                return Err(format!(
                    "only about {at} of {count} values of {bytes} bytes could be written in time: {reason}"
                ));
            }
            writer.try_next_node().await;
        }
    }
}

/// A client that moves on to the next node after a failure.
struct Writer<'a> {
    system: &'a dyn System,
    nodes: &'a [NodeId],
    /// Index of the current node, modulo the number of nodes.
    node: usize,
    is_bulk: bool,
    client: Box<dyn systems::Client>,
}

impl<'a> Writer<'a> {
    async fn connect(
        system: &'a dyn System,
        nodes: &'a [NodeId],
        node: usize,
        is_bulk: bool,
    ) -> Result<Self> {
        let client = system
            .connect_writer(&nodes[node % nodes.len()], is_bulk)
            .await?;
        Ok(Self {
            system,
            nodes,
            node,
            is_bulk,
            client,
        })
    }

    async fn try_next_node(&mut self) {
        self.client.disconnect();
        tokio::time::sleep(RETRY_PAUSE).await;
        self.node += 1;
        // If the node is unreachable, the next write on the old client reports the error.
        if let Ok(other) = self
            .system
            .connect_writer(&self.nodes[self.node % self.nodes.len()], self.is_bulk)
            .await
        {
            self.client = other;
        }
    }
}

/// Returns a value of `bytes` bytes that is derived from `number`.
pub(crate) fn filler(number: u64, bytes: usize) -> String {
    let mut text = Vec::with_capacity(bytes + 16);
    let mut word = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    while text.len() < bytes {
        word = word.rotate_left(17).wrapping_mul(0xff51_afd7_ed55_8ccd);
        text.extend_from_slice(&hex_digits((word >> 32) as u32));
        text.extend_from_slice(&hex_digits(word as u32));
    }
    text.truncate(bytes);
    String::from_utf8(text).expect("hexadecimal digits are ASCII")
}

/// Converts all digits at once. One at a time, they would take a fifth of the CPU time of a fast load.
fn hex_digits(number: u32) -> [u8; 8] {
    const EACH_BYTE: u64 = 0x0101_0101_0101_0101;
    // Each step halves the groups of bits, until every digit has its own byte.
    let mut digits = u64::from(number);
    digits = (digits | digits << 16) & 0x0000_ffff_0000_ffff;
    digits = (digits | digits << 8) & 0x00ff_00ff_00ff_00ff;
    digits = (digits | digits << 4) & 0x0f0f_0f0f_0f0f_0f0f;
    // Adding 6 carries into the upper half of the bytes that are 10 or more.
    let letters = ((digits + 6 * EACH_BYTE) >> 4) & EACH_BYTE;
    (digits + u64::from(b'0') * EACH_BYTE + u64::from(b'a' - b'9' - 1) * letters).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_digits_are_those_of_the_formatter() {
        for number in [0, 9, 10, 0x0123_4567, 0x89ab_cdef, 0xf0a9_09af, u32::MAX] {
            assert_eq!(hex_digits(number), format!("{number:08x}").as_bytes());
        }
    }
}
