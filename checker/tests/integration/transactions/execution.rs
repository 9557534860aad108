//! Executes random transactions on a simulated store, which is either correct or has the anomalies of a weaker one.

use checker::transactions::Datatype;
use checker::{Event, History, Key, Mop, MopResult, Op, Phase, ProcessId, Reason, Ret, Value};
use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use std::collections::{BTreeMap, BTreeSet};

/// How the store executes a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Store {
    /// Atomically, at one instant between invocation and completion.
    Serial,
    /// Reads from a snapshot taken at invocation. Commits only if no other transaction has written the same objects
    /// since.
    Snapshot,
    /// Like `Snapshot`, but with no conflict detection, occasional stale snapshots, reads that bypass the snapshot, and
    /// failed transactions that take effect.
    Sloppy,
    /// Reads an arbitrary past version of each object.
    ArbitraryReads,
}

#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub kind: Datatype,
    pub store: Store,
    pub transactions: usize,
    pub processes: usize,
    pub keys: i64,
    pub steps_max: usize,
}

/// All values written to each object, oldest first. The versions of a list are the prefixes of this sequence.
type Versions = BTreeMap<Key, Vec<i64>>;

struct OpenTxn {
    op: Op,
    mops: Vec<Mop>,
    snapshot: Versions,
    /// `None` until the transaction has been executed.
    result: Option<Phase>,
}

pub fn execute(plan: Plan, rng: &mut Pcg64Mcg) -> History {
    let mut store = Versions::new();
    let mut stale_snapshot = Versions::new();
    let mut events = Vec::new();
    let mut open: BTreeMap<usize, OpenTxn> = BTreeMap::new();
    let mut process_ids: Vec<u64> = (0..plan.processes as u64).collect();
    let (mut invoked, mut value) = (0, 0);
    while invoked < plan.transactions || !open.is_empty() {
        let worker = rng.random_range(0..plan.processes);
        let mut record = |process: u64, phase: Phase, op: &Op| {
            events.push(Event {
                index: events.len() as u64,
                time: events.len() as u64 * 1_000,
                process: ProcessId(process),
                phase,
                op: op.clone(),
            });
        };
        let Some(txn) = open.get_mut(&worker) else {
            if invoked == plan.transactions {
                continue;
            }
            invoked += 1;
            let count = rng.random_range(1..=plan.steps_max);
            let mops: Vec<Mop> = (0..count)
                .map(|_| {
                    let key = Key::Int(rng.random_range(0..plan.keys));
                    if rng.random_bool(0.5) {
                        return Mop::Read { key };
                    }
                    value += 1;
                    match plan.kind {
                        Datatype::ListAppend => Mop::Append { key, value },
                        Datatype::RwRegister => Mop::Write {
                            key,
                            value: Value::Int(value),
                        },
                    }
                })
                .collect();
            let op = Op::Txn {
                ops: mops.clone().into(),
            };
            record(process_ids[worker], Phase::Invoke, &op);
            let is_old = plan.store == Store::Sloppy && rng.random_bool(0.15);
            let snapshot = if is_old {
                stale_snapshot.clone()
            } else {
                store.clone()
            };
            if rng.random_bool(0.3) {
                stale_snapshot = store.clone();
            }
            open.insert(
                worker,
                OpenTxn {
                    op,
                    mops,
                    snapshot,
                    result: None,
                },
            );
            continue;
        };
        match txn.result.take() {
            Some(phase) => {
                let is_unknown = matches!(phase, Phase::Info(_));
                record(process_ids[worker], phase, &txn.op);
                if is_unknown {
                    process_ids[worker] = process_ids.iter().max().unwrap() + 1;
                }
                open.remove(&worker);
            }
            None => txn.result = Some(run(plan, txn, &mut store, rng)),
        }
    }
    History {
        events,
        ..History::default()
    }
}

fn run(plan: Plan, txn: &OpenTxn, store: &mut Versions, rng: &mut Pcg64Mcg) -> Phase {
    let mut view = match plan.store {
        Store::Serial => store.clone(),
        Store::Snapshot | Store::Sloppy => txn.snapshot.clone(),
        // Take a random prefix of each object's versions.
        Store::ArbitraryReads => {
            let versions = store.iter().map(|(key, versions)| {
                let count = rng.random_range(0..=versions.len());
                (key.clone(), versions[..count].to_vec())
            });
            versions.collect()
        }
    };
    let mut seen = Vec::new();
    let mut written = BTreeSet::new();
    for mop in &txn.mops {
        let bypasses_snapshot = plan.store == Store::Sloppy && rng.random_bool(0.05);
        match mop {
            Mop::Read { key } => {
                let view = if bypasses_snapshot { &*store } else { &view };
                let versions = view.get(key).map_or(&[][..], Vec::as_slice);
                seen.push(match plan.kind {
                    Datatype::ListAppend => MopResult::List(versions.into()),
                    Datatype::RwRegister => MopResult::Value(
                        versions.last().map_or(Value::Nil, |last| Value::Int(*last)),
                    ),
                });
            }
            Mop::Append { key, value }
            | Mop::Write {
                key,
                value: Value::Int(value),
            } => {
                view.entry(key.clone()).or_default().push(*value);
                written.insert(key.clone());
                seen.push(MopResult::Done);
            }
            Mop::Write { .. } => unreachable!("only numbers are written"),
        }
    }
    let conflicts = plan.store == Store::Snapshot
        && written
            .iter()
            .any(|key| store.get(key) != txn.snapshot.get(key));
    let is_failed = conflicts || rng.random_bool(0.05);
    let is_unknown = rng.random_bool(0.08);
    let leaks = plan.store == Store::Sloppy && rng.random_bool(0.2);
    if (!is_failed || (leaks && !conflicts)) && !(is_unknown && rng.random_bool(0.5)) {
        for mop in &txn.mops {
            if let Mop::Append { key, value }
            | Mop::Write {
                key,
                value: Value::Int(value),
            } = mop
            {
                store.entry(key.clone()).or_default().push(*value);
            }
        }
    }
    if is_unknown {
        Phase::Info(Reason::new("timeout"))
    } else if is_failed {
        Phase::Fail(Reason::new("conflict"))
    } else {
        Phase::Ok(Ret::Txn(seen.into()))
    }
}
