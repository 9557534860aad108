//! Checks that the replicas agree. After the last write, each server's local copy of the [`written`] objects is read.
//! [`live`] also compares them under load, after each recovery, and [`idle`] while a scenario has paused the load.
//!
//! Keys that differ are read again until they agree or the store's recovery time has elapsed. The remaining differences
//! are saved in the run directory, from which [`verdict`] evaluates them.

mod digests;
mod idle;
mod live;
mod verdict;
mod written;

pub use digests::{
    DIGEST_CHECK, add_differing_fields, check_digests, compared_parts, is_empty_digest,
};
pub use idle::{IdleComparison, compare_finally, describe_divergence};
pub use live::{Comparison, LiveComparison};
pub use verdict::{check, final_finding};
pub use written::{Object, WriteTracker, Written};

use crate::exit::Result;
use crate::interrupt::Interrupt;
use crate::run::load::{background, prefill};
use crate::run::prepare::PreparedRun;
use checker::store::{self, ObjectType};
use checker::{Key, Outcome, Ret, Value};
use futures::future::join_all;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use systems::{Client, System};
use testbed::NodeId;
use tokio::time::{Instant, sleep};
use workloads::keys::PRELOAD;

/// The name of the check, and its file.
pub const CHECK: &str = "replicas";
const FILE: &str = "replicas.json";

/// Maximum number of keys to compare: from the workloads, from background writes, and from a prefill that was not
/// overwritten.
const MAX_WORKLOAD_KEYS: u64 = 4_096;
const MAX_BACKGROUND_KEYS: u64 = 1_024;
const MAX_PREFILL_KEYS: u64 = 64;
/// Time limit of the first pass. Keys that have not been read by then are skipped.
const FIRST_PASS_TIMEOUT: Duration = Duration::from_secs(20);
/// Number of failed attempts at a read after which a server is excluded.
const MAX_READ_ATTEMPTS: u32 = 4;
/// Minimum timeout of a read. Some clients fetch the whole replica for their first read.
const MIN_READ_TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(250);

/// The result of the final comparison, as stored in `replicas.json`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Copies {
    compared: usize,
    /// Seconds spent waiting for the differences to disappear.
    waited_s: f64,
    /// The servers that responded, each with two samples of its applied indexes taken between the last two readings.
    servers: BTreeMap<String, [Vec<u64>; 2]>,
    /// The servers that did not respond, each with its error.
    unheard: BTreeMap<String, String>,
    differences: Vec<Difference>,
    /// When the comparison began, in nanoseconds since the start of the run; 0 in runs of earlier releases.
    #[serde(default)]
    time: u64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Difference {
    key: Key,
    held: BTreeMap<String, Held>,
    /// Whether the last two readings were the same.
    stable: bool,
    /// When all replicas were last known to agree.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_good: Option<u64>,
}

/// The state of the run at the time of the final comparison.
pub struct EndOfRun<'a> {
    pub written: &'a Written,
    pub time: u64,
    /// Whether the run has ended early at a violation, so that waiting for differences to go away is pointless.
    pub has_failed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(untagged)]
enum Held {
    List(Vec<i64>),
    Value(Value),
}

/// Selects the written and prefilled objects to compare.
pub fn chosen(prepared: &PreparedRun, written: &Written) -> Vec<Object> {
    let written = Vec::from_iter(written.lock().keys().cloned());
    let (spec, system) = (&prepared.spec, prepared.system.as_ref());
    let (prefilled_keys, max_keys) = match &spec.background {
        _ if !prefill::takes_texts(system) => (0, 1),
        // A search has many rounds, so a sample of each suffices.
        Some(writes) if prepared.explorer.is_some() => {
            (background::keys(writes, spec.prefill), MAX_PREFILL_KEYS)
        }
        Some(writes) => (background::keys(writes, spec.prefill), MAX_BACKGROUND_KEYS),
        None => (spec.prefill.0.div_ceil(prefill::VALUE), MAX_PREFILL_KEYS),
    };
    let step = |count: u64, max_keys: u64| count.div_ceil(max_keys).max(1) as usize;
    let prefilled_objects = (0..prefilled_keys)
        .step_by(step(prefilled_keys, max_keys))
        .map(|at| Object::Register(Key::Int(PRELOAD + at as i64)));
    let every = step(written.len() as u64, MAX_WORKLOAD_KEYS);
    let all = written.into_iter().step_by(every).chain(prefilled_objects);
    all.filter(|object| system.supports_local_read(&object.read()))
        .collect()
}

/// Compares the replicas and saves the result in the run directory. Returns the reason if they could not be compared.
pub async fn compare(
    prepared: &PreparedRun,
    objects: &[Object],
    end: EndOfRun<'_>,
    directory: &results::RunDir,
    interrupt: &Interrupt,
) -> Result<Option<String>> {
    let clients = prepared.clients(0..prepared.spec.nodes).await?;
    let mut replicas = Replicas {
        prepared,
        clients: prepared.nodes().into_iter().zip(clients).collect(),
        copies: Copies::default(),
    };
    let (mut unresolved, started_at) = (Vec::new(), Instant::now());
    for object in objects
        .iter()
        .take_while(|_| started_at.elapsed() < FIRST_PASS_TIMEOUT && !interrupt.happened())
    {
        replicas.copies.compared += 1;
        unresolved.extend(
            replicas
                .difference(object, None)
                .await
                .map(|found| (object, found)),
        );
    }
    let limit = if end.has_failed {
        2 * PAUSE
    } else {
        crate::run::servers::startup_timeout(prepared.system.as_ref())
    };
    let (started_at, mut is_cut_short) = (Instant::now(), false);
    while !unresolved.is_empty() && started_at.elapsed() < limit && !interrupt.happened() {
        replicas.sample_applied_indexes(0).await;
        sleep(PAUSE).await;
        replicas.sample_applied_indexes(1).await;
        // Reconnect, because a client may cache its reads for the lifetime of its connection.
        replicas
            .clients
            .values_mut()
            .for_each(|client| client.disconnect());
        for (object, before) in std::mem::take(&mut unresolved) {
            // With slow reads, one pass could take many minutes.
            if started_at.elapsed() > limit + FIRST_PASS_TIMEOUT || interrupt.happened() {
                is_cut_short = true;
                break;
            }
            unresolved.extend(
                replicas
                    .difference(object, Some(&before))
                    .await
                    .map(|found| (object, found)),
            );
        }
    }
    let (clients, mut copies) = (replicas.clients, replicas.copies);
    if interrupt.happened() {
        return Ok(Some("the run was interrupted".into()));
    }
    if is_cut_short && unresolved.is_empty() {
        return Ok(Some("the servers' local reads were too slow".into()));
    }
    if clients.len() < 2 {
        return Ok(Some(format!(
            "too few servers responded ({})",
            copies.read_errors()
        )));
    }
    for node in clients.keys() {
        copies.servers.entry(node.to_string()).or_default();
    }
    copies.waited_s = started_at.elapsed().as_secs_f64();
    copies.time = end.time;
    let with_last_good = |(object, difference): (&Object, Difference)| Difference {
        last_good: end
            .written
            .lock()
            .get(object)
            .map(|writes| writes.agreed_at),
        ..difference
    };
    copies.differences = unresolved.into_iter().map(with_last_good).collect();
    results::run_dir::replace(&directory.path().join(FILE), &serde_json::to_vec(&copies)?)?;
    Ok(None)
}

impl Copies {
    fn read_errors(&self) -> String {
        self.unheard
            .iter()
            .map(|(node, why)| format!("{node}: {why}"))
            .join("; ")
    }
}

struct Replicas<'a> {
    prepared: &'a PreparedRun,
    /// Clients of the servers that are still responding.
    clients: BTreeMap<NodeId, Box<dyn Client>>,
    copies: Copies,
}

impl Replicas<'_> {
    async fn difference(
        &mut self,
        object: &Object,
        before: Option<&Difference>,
    ) -> Option<Difference> {
        let deadline = self.prepared.spec.deadline.0.max(MIN_READ_TIMEOUT);
        let system = self.prepared.system.as_ref();
        let reads = self.clients.iter_mut().map(|(node, client)| async move {
            (
                node.clone(),
                read(system, client.as_mut(), object, deadline).await,
            )
        });
        let mut held = BTreeMap::new();
        for (node, response) in join_all(reads).await {
            match response {
                Ok(copy) => held.extend(copy.map(|copy| (node.to_string(), copy))),
                Err(why) => {
                    self.clients.remove(&node);
                    self.copies.servers.remove(node.as_str());
                    self.copies.unheard.insert(node.to_string(), why);
                }
            }
        }
        self.copies.compared -= usize::from(held.is_empty() && before.is_none());
        (held.values().min() != held.values().max()).then(|| Difference {
            key: object.key().clone(),
            // A server may have stopped responding since the previous reading.
            stable: before.is_some_and(|before| {
                held.iter()
                    .all(|(node, copy)| before.held.get(node) == Some(copy))
            }),
            held,
            last_good: None,
        })
    }

    async fn sample_applied_indexes(&mut self, sample: usize) {
        let Some(monitor) = self.prepared.system.monitor() else {
            return;
        };
        for node in Vec::from_iter(self.clients.keys().cloned()) {
            let applied = monitor.applied(&node, self.prepared.spec.deadline.0).await;
            self.copies.servers.entry(node.to_string()).or_default()[sample] =
                applied.unwrap_or_default();
        }
    }
}

async fn read(
    system: &dyn System,
    client: &mut dyn Client,
    object: &Object,
    deadline: Duration,
) -> std::result::Result<Option<Held>, String> {
    for _ in 1..MAX_READ_ATTEMPTS {
        if let Ok(copy) = read_once(system, client, object, deadline).await {
            return Ok(copy);
        }
        sleep(PAUSE).await;
    }
    read_once(system, client, object, deadline).await
}

/// Returns a server's copy of an object, or `None` if the server is not among the replicas.
async fn read_once(
    system: &dyn System,
    client: &mut dyn Client,
    object: &Object,
    deadline: Duration,
) -> std::result::Result<Option<Held>, String> {
    match client.read_local(&object.read(), deadline).await {
        outcome if system.is_not_a_replica(&outcome) => Ok(None),
        Outcome::Ok(Ret::Value(value)) => Ok(Some(Held::Value(value))),
        Outcome::Ok(Ret::List(mut list)) => {
            if store::object_type(object.key()) == ObjectType::Set {
                list.sort_unstable();
            }
            Ok(Some(Held::List(list)))
        }
        Outcome::Ok(_) => Err("its response has no value".into()),
        Outcome::Fail(why) | Outcome::Info(why) => {
            client.disconnect();
            Err(why.to_string())
        }
    }
}
