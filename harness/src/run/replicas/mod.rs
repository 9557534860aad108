//! Whether replicas agree: when nobody writes any more, each server is asked for its own copy of what was [`written`].
//! [`live`] compares them under load, after each recovery.
//!
//! Keys that differ are read again until they agree or the store's time to recover is over. What is left is kept in the run's
//! folder, and [`verdict`] judges it from there.

mod live;
mod verdict;
mod written;

pub use live::{Comparison, LiveComparison};
pub use verdict::{final_finding, judge};
pub use written::{Noting, Object, Written};

use super::prepare::Prepared;
use super::{background, prefill};
use crate::exit::Result;
use crate::interrupt::Interrupt;
use checker::store::{self, Shape};
use checker::{Key, Outcome, Ret, Value};
use futures::future::join_all;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use systems::Client;
use testbed::NodeId;
use tokio::time::{Instant, sleep};
use workloads::keys::FILLING;

/// The name of the check, and its file.
pub const CHECK: &str = "replicas";
const FILE: &str = "replicas.json";

/// Keys that are compared at the most: of the workloads, of background writes, and of a prefill that nothing overwrote.
const MOST_WRITTEN: u64 = 4_096;
const MOST_BACKGROUND: u64 = 1_024;
const MOST_PREFILL: u64 = 64;
/// No more keys are taken up after so long.
const FIRST_PASS: Duration = Duration::from_secs(20);
/// A server that fails a read so often is asked no more.
const TRIES: u32 = 4;
/// Of a read: some clients fetch a whole copy for the first one.
const LEAST_DEADLINE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(250);

/// What servers held in the end.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Copies {
    compared: usize,
    /// For the differences to go away.
    waited_s: f64,
    /// Those that answered, with the entries that they had applied between the last two readings: looked at twice.
    servers: BTreeMap<String, [Vec<u64>; 2]>,
    /// The others, with the reason.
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
    /// The last two readings were the same.
    stable: bool,
    /// When all copies were last known to be right.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_good: Option<u64>,
}

/// The circumstances of the final comparison.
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

/// Those of the written objects, and of the prefill, that are to be compared.
pub fn chosen(prepared: &Prepared, written: &Written) -> Vec<Object> {
    let written = Vec::from_iter(written.lock().keys().cloned());
    let (spec, system) = (&prepared.spec, prepared.system.as_ref());
    let (filled, most) = match &spec.background {
        _ if !prefill::takes_texts(system) => (0, 1),
        Some(writes) => (background::keys(writes, spec.prefill), MOST_BACKGROUND),
        None => (spec.prefill.0.div_ceil(prefill::VALUE), MOST_PREFILL),
    };
    let step = |count: u64, most: u64| count.div_ceil(most).max(1) as usize;
    let filling = (0..filled)
        .step_by(step(filled, most))
        .map(|at| Object::Register(Key::Int(FILLING + at as i64)));
    let every = step(written.len() as u64, MOST_WRITTEN);
    let all = written.into_iter().step_by(every).chain(filling);
    all.filter(|object| system.supports_own(&object.read()))
        .collect()
}

/// Compares the replicas and keeps the result in the folder; or says why they could not be compared.
pub async fn compare(
    prepared: &Prepared,
    objects: &[Object],
    end: EndOfRun<'_>,
    folder: &results::Folder,
    interrupt: &Interrupt,
) -> Result<Option<String>> {
    let clients = prepared.clients(0..prepared.spec.nodes).await?;
    let mut replicas = Replicas {
        prepared,
        clients: prepared.nodes().into_iter().zip(clients).collect(),
        copies: Copies::default(),
    };
    let (mut open, began) = (Vec::new(), Instant::now());
    for object in objects
        .iter()
        .take_while(|_| began.elapsed() < FIRST_PASS && !interrupt.happened())
    {
        replicas.copies.compared += 1;
        open.extend(
            replicas
                .difference(object, None)
                .await
                .map(|found| (object, found)),
        );
    }
    let limit = if end.has_failed {
        2 * PAUSE
    } else {
        super::servers::answer_within(prepared.system.as_ref())
    };
    let began = Instant::now();
    while !open.is_empty() && began.elapsed() < limit && !interrupt.happened() {
        replicas.note_applied(0).await;
        sleep(PAUSE).await;
        replicas.note_applied(1).await;
        // A client may keep what it has read for as long as its connection lasts.
        replicas
            .clients
            .values_mut()
            .for_each(|client| client.disconnect());
        for (object, before) in std::mem::take(&mut open) {
            open.extend(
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
    if clients.len() < 2 {
        return Ok(Some(format!(
            "too few servers answered ({})",
            copies.why_unheard()
        )));
    }
    for node in clients.keys() {
        copies.servers.entry(node.to_string()).or_default();
    }
    copies.waited_s = began.elapsed().as_secs_f64();
    copies.time = end.time;
    let with_last_good = |(object, difference): (&Object, Difference)| Difference {
        last_good: end
            .written
            .lock()
            .get(object)
            .map(|writes| writes.agreed_at),
        ..difference
    };
    copies.differences = open.into_iter().map(with_last_good).collect();
    results::folder::replace(&folder.path().join(FILE), &serde_json::to_vec(&copies)?)?;
    Ok(None)
}

impl Copies {
    fn why_unheard(&self) -> String {
        self.unheard
            .iter()
            .map(|(node, why)| format!("{node}: {why}"))
            .join("; ")
    }
}

struct Replicas<'a> {
    prepared: &'a Prepared,
    /// Of the servers that answer.
    clients: BTreeMap<NodeId, Box<dyn Client>>,
    copies: Copies,
}

impl Replicas<'_> {
    async fn difference(
        &mut self,
        object: &Object,
        before: Option<&Difference>,
    ) -> Option<Difference> {
        let deadline = self.prepared.spec.deadline.0.max(LEAST_DEADLINE);
        let reads = self.clients.iter_mut().map(|(node, client)| async move {
            (node.clone(), read(client.as_mut(), object, deadline).await)
        });
        let mut held = BTreeMap::new();
        for (node, answer) in join_all(reads).await {
            match answer {
                Ok(copy) => drop(held.insert(node.to_string(), copy)),
                Err(why) => {
                    self.clients.remove(&node);
                    self.copies.servers.remove(node.as_str());
                    self.copies.unheard.insert(node.to_string(), why);
                }
            }
        }
        (held.values().min() != held.values().max()).then(|| Difference {
            key: object.key().clone(),
            // A server may have stopped answering since.
            stable: before.is_some_and(|before| {
                held.iter()
                    .all(|(node, copy)| before.held.get(node) == Some(copy))
            }),
            held,
            last_good: None,
        })
    }

    async fn note_applied(&mut self, look: usize) {
        let Some(monitor) = self.prepared.system.monitor() else {
            return;
        };
        for node in Vec::from_iter(self.clients.keys().cloned()) {
            let applied = monitor.applied(&node, self.prepared.spec.deadline.0).await;
            self.copies.servers.entry(node.to_string()).or_default()[look] =
                applied.unwrap_or_default();
        }
    }
}

async fn read(
    client: &mut dyn Client,
    object: &Object,
    deadline: Duration,
) -> std::result::Result<Held, String> {
    for _ in 1..TRIES {
        if let Ok(copy) = read_once(client, object, deadline).await {
            return Ok(copy);
        }
        sleep(PAUSE).await;
    }
    read_once(client, object, deadline).await
}

async fn read_once(
    client: &mut dyn Client,
    object: &Object,
    deadline: Duration,
) -> std::result::Result<Held, String> {
    match client.read_own(&object.read(), deadline).await {
        Outcome::Ok(Ret::Value(value)) => Ok(Held::Value(value)),
        Outcome::Ok(Ret::List(mut list)) => {
            if store::shape(object.key()) == Shape::Set {
                list.sort_unstable();
            }
            Ok(Held::List(list))
        }
        Outcome::Ok(_) => Err("its response has no value".into()),
        Outcome::Fail(why) | Outcome::Info(why) => {
            client.disconnect();
            Err(why.to_string())
        }
    }
}
