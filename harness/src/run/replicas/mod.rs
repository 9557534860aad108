//! Whether replicas agree: when nobody writes any more, each server is asked for its own copy of what was written.
//!
//! Keys that differ are read again until they agree or the store's time to recover is over. What is left is kept in the run's
//! folder, and [`verdict`] judges it from there.

mod verdict;

pub use verdict::judge;

use super::prepare::Prepared;
use super::{background, prefill};
use crate::exit::Result;
use crate::interrupt::Interrupt;
use checker::store::{self, Shape};
use checker::{Event, Key, Mop, Op, Outcome, Ret, Value};
use futures::future::join_all;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use systems::Client;
use testbed::NodeId;
use tokio::time::{Instant, sleep};
use workloads::keys::FILLING;
use workloads::{Context, Generator, Next};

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
}

#[derive(Debug, Serialize, Deserialize)]
struct Difference {
    key: Key,
    held: BTreeMap<String, Held>,
    /// The last two readings were the same.
    stable: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(untagged)]
enum Held {
    List(Vec<i64>),
    Value(Value),
}

/// A list or set comes first: it keeps the trace of every write.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    List(Key),
    Register(Key),
}

impl Object {
    fn read(&self) -> Op {
        match self.clone() {
            Object::List(key) => Op::List { key },
            Object::Register(key) => Op::Read { key },
        }
    }

    fn key(&self) -> &Key {
        let (Object::List(key) | Object::Register(key)) = self;
        key
    }
}

/// Notes the objects that a generator writes, as far as they can be read without changing them.
pub struct Noting<'a, G>(pub G, pub &'a mut BTreeSet<Object>);

impl<G: Generator> Generator for Noting<'_, G> {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        let next = self.0.next(ctx);
        let (list, register) = (
            |key: &Key| Object::List(key.clone()),
            |key: &Key| Object::Register(key.clone()),
        );
        if let Next::Op(_, op) = &next {
            match op {
                Op::Add { key, .. } if store::shape(key) == Shape::Set => {
                    self.1.extend([list(key)])
                }
                Op::Append { key, .. } => self.1.extend([list(key)]),
                Op::Write { key, .. }
                | Op::Cas { key, .. }
                | Op::Concat { key, .. }
                | Op::Add { key, .. } => self.1.extend([register(key)]),
                Op::Transfer { from, to, .. } => self.1.extend([register(from), register(to)]),
                Op::Txn { ops } => self.1.extend(ops.iter().filter_map(|step| match step {
                    Mop::Write { key, .. } => Some(register(key)),
                    Mop::Append { key, .. } => Some(list(key)),
                    _ => None,
                })),
                _ => {}
            }
        }
        next
    }

    fn observe(&mut self, event: &Event) {
        self.0.observe(event);
    }
}

/// Those of the written objects, and of the prefill, that are to be compared.
pub fn chosen(prepared: &Prepared, written: BTreeSet<Object>) -> Vec<Object> {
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
    let limit = super::servers::answer_within(prepared.system.as_ref());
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
    copies.differences = open.into_iter().map(|(_, difference)| difference).collect();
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
    let mut tries = 0;
    loop {
        tries += 1;
        match client.read_own(&object.read(), deadline).await {
            Outcome::Ok(Ret::Value(value)) => return Ok(Held::Value(value)),
            Outcome::Ok(Ret::List(mut list)) => {
                if store::shape(object.key()) == Shape::Set {
                    list.sort_unstable();
                }
                return Ok(Held::List(list));
            }
            Outcome::Ok(_) => return Err("its answer has no value".into()),
            Outcome::Fail(why) | Outcome::Info(why) if tries == TRIES => {
                return Err(why.to_string());
            }
            _ => client.disconnect(),
        }
        sleep(PAUSE).await;
    }
}
