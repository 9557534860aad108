//! Reference implementations of the consistency models, taken directly from their definitions. They enumerate every
//! subset of the indeterminate transactions, every order and every visibility relation.
//!
//! - Serializability: one serial order explains every read.
//! - Snapshot isolation and prefix consistency: there is a commit order, and each transaction sees a prefix of it
//!   (Berenson et al. 1995; Burckhardt et al. 2015).
//! - Read atomic, update atomic, causal and parallel snapshot isolation: a visibility relation satisfies the axioms of
//!   Cerone, Bernardi and Gotsman (2015).
//! - All other models: there is a version order for each object with no cycle of the kind that the model forbids (Adya
//!   1999; for monotonic atomic view, Bailis et al. 2013).
//!
//! After a transaction appends to a list, its reads return the whole current list, not just the part in its snapshot.
//!
//! This code is slow, and deliberately shares nothing with the code under test.

use checker::history::Operation;
use checker::transactions::{Datatype, Isolation};
use checker::{History, Key, Mop, MopResult, Op, Ret, Value};
use std::collections::{BTreeMap, BTreeSet};

/// The contents of an object: the last value of a register, or all values of a list.
type Contents = Vec<i64>;

#[derive(Clone, Debug)]
enum Step {
    Read(Key, Contents),
    Write(Key, i64),
}

#[derive(Clone, Debug)]
struct Txn {
    process: u64,
    invoked: usize,
    /// The position of the successful completion, if any.
    completed: Option<usize>,
    steps: Vec<Step>,
}

/// The transactions assumed to have taken effect, and the order that they must respect.
struct World {
    kind: Datatype,
    txns: Vec<Txn>,
    /// `before[a][b]` is true if transaction `a` must precede transaction `b`.
    before: Vec<Vec<bool>>,
}

#[derive(Clone, Copy, PartialEq)]
enum Time {
    Nothing,
    Processes,
    Clock,
}

/// Returns whether the history satisfies the model.
pub fn holds(history: &History, kind: Datatype, model: Isolation) -> bool {
    let operations = history.operations().unwrap();
    let (mut certain, mut unknown) = (Vec::new(), Vec::new());
    for operation in operations.iter().filter(|one| one.failure().is_none()) {
        let txn = Txn::new(operation);
        if operation.is_ok() {
            certain.push(txn)
        } else {
            unknown.push(txn)
        }
    }
    (0..1u32 << unknown.len()).any(|chosen| {
        let chosen = unknown
            .iter()
            .enumerate()
            .filter(|(at, _)| chosen >> at & 1 == 1);
        let mut txns = certain.clone();
        txns.extend(chosen.map(|(_, txn)| txn.clone()));
        World::new(kind, txns, time(model)).satisfies(model)
    })
}

fn time(model: Isolation) -> Time {
    use Isolation::*;
    match model {
        StrongSessionReadUncommitted
        | StrongSessionReadCommitted
        | StrongSessionSnapshotIsolation
        | StrongSessionSerializable => Time::Processes,
        StrongReadUncommitted
        | StrongReadCommitted
        | StrongSnapshotIsolation
        | StrictSerializable => Time::Clock,
        _ => Time::Nothing,
    }
}

impl Txn {
    fn new(operation: &Operation<'_>) -> Self {
        let Op::Txn { ops } = operation.op() else {
            panic!("only transactions");
        };
        let seen = match operation.ret() {
            Some(Ret::Txn(seen)) => Some(seen),
            _ => None,
        };
        let step = |(at, op): (usize, &Mop)| match op {
            Mop::Append { key, value } => Some(Step::Write(key.clone(), *value)),
            Mop::Write { key, value } => match value {
                Value::Int(value) => Some(Step::Write(key.clone(), *value)),
                other => panic!("{other}"),
            },
            Mop::Read { key } => {
                let contents = match &seen?[at] {
                    MopResult::List(list) => list.to_vec(),
                    MopResult::Value(Value::Int(value)) => vec![*value],
                    _ => Vec::new(),
                };
                Some(Step::Read(key.clone(), contents))
            }
        };
        Self {
            process: operation.invocation.process.0,
            invoked: operation.invoked_at,
            completed: operation.completed_at.filter(|_| operation.is_ok()),
            steps: ops.iter().enumerate().filter_map(step).collect(),
        }
    }

    fn writes(&self, key: &Key) -> Vec<i64> {
        let written = self.steps.iter().filter_map(|step| match step {
            Step::Write(other_key, value) if other_key == key => Some(*value),
            _ => None,
        });
        written.collect()
    }

    fn written(&self) -> BTreeSet<&Key> {
        let written = self.steps.iter().filter_map(|step| match step {
            Step::Write(key, _) => Some(key),
            Step::Read(..) => None,
        });
        written.collect()
    }
}

/// Returns all permutations of `0..count`.
fn permutations(count: usize) -> Vec<Vec<usize>> {
    if count == 0 {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for shorter in permutations(count - 1) {
        for at in 0..=shorter.len() {
            let mut order = shorter.clone();
            order.insert(at, count - 1);
            all.push(order);
        }
    }
    all
}

fn transitive_closure(mut relation: Vec<Vec<bool>>) -> Vec<Vec<bool>> {
    for via in 0..relation.len() {
        for a in 0..relation.len() {
            for b in 0..relation.len() {
                relation[a][b] |= relation[a][via] && relation[via][b];
            }
        }
    }
    relation
}

fn is_cyclic(relation: &[Vec<bool>]) -> bool {
    let transitive_closure = transitive_closure(relation.to_vec());
    (0..relation.len()).any(|at| transitive_closure[at][at])
}

impl World {
    fn new(kind: Datatype, txns: Vec<Txn>, time: Time) -> Self {
        let before = |a: &Txn, b: &Txn| {
            a.completed.is_some_and(|end| end < b.invoked)
                && match time {
                    Time::Nothing => false,
                    Time::Processes => a.process == b.process,
                    Time::Clock => true,
                }
        };
        let row = |a: &Txn| txns.iter().map(|b| before(a, b)).collect();
        Self {
            kind,
            before: txns.iter().map(row).collect(),
            txns,
        }
    }

    fn satisfies(&self, model: Isolation) -> bool {
        use Isolation::*;
        match model {
            ReadUncommitted | StrongSessionReadUncommitted | StrongReadUncommitted => {
                self.any_versions(|versions| !is_cyclic(&self.with_time(&versions.ww)))
            }
            ReadCommitted | StrongSessionReadCommitted | StrongReadCommitted => {
                self.any_versions(|versions| versions.is_committed())
            }
            MonotonicAtomicView => self
                .any_versions(|versions| versions.is_committed() && !versions.has_vanished_txn()),
            CursorStability => {
                self.any_versions(|versions| versions.is_committed() && !versions.has_lost_update())
            }
            ConsistentView => {
                self.any_versions(|versions| versions.is_committed() && !versions.has_g_single())
            }
            RepeatableRead => self.any_versions(|versions| {
                let (wr, rw) = (&versions.wr, &versions.rw);
                !is_cyclic(&relation_union(&relation_union(&versions.ww, wr), rw))
            }),
            ReadAtomic => self.any_visibility(false, false),
            UpdateAtomic => self.any_visibility(false, true),
            Causal => self.any_visibility(true, false),
            ParallelSnapshotIsolation => self.any_visibility(true, true),
            Prefix => self.any_snapshots(false),
            SnapshotIsolation | StrongSessionSnapshotIsolation | StrongSnapshotIsolation => {
                self.any_snapshots(true)
            }
            Serializable | StrongSessionSerializable | StrictSerializable => self.any_order(),
        }
    }

    fn write(&self, contents: &mut Contents, value: i64) {
        if self.kind == Datatype::RwRegister {
            contents.clear();
        }
        contents.push(value);
    }

    /// Returns whether a transaction's reads are explained when `at_snapshot` is its snapshot and `at_commit` is the
    /// state at its commit.
    fn reads(
        &self,
        txn: &Txn,
        at_snapshot: impl Fn(&Key) -> Contents,
        at_commit: impl Fn(&Key) -> Contents,
    ) -> bool {
        let mut own: BTreeMap<&Key, Contents> = BTreeMap::new();
        let mut appended: BTreeSet<&Key> = BTreeSet::new();
        txn.steps.iter().all(|step| match step {
            Step::Read(key, seen) => {
                let is_whole = !appended.contains(key) || at_snapshot(key) == at_commit(key);
                is_whole && own.entry(key).or_insert_with(|| at_snapshot(key)) == seen
            }
            Step::Write(key, value) => {
                if self.kind == Datatype::ListAppend {
                    appended.insert(key);
                }
                self.write(own.entry(key).or_insert_with(|| at_snapshot(key)), *value);
                true
            }
        })
    }

    /// Returns the contents of an object after the given transactions.
    fn after(&self, order: &[usize], key: &Key) -> Contents {
        let mut contents = Contents::new();
        for at in order {
            for value in self.txns[*at].writes(key) {
                self.write(&mut contents, value);
            }
        }
        contents
    }

    fn any_order(&self) -> bool {
        permutations(self.txns.len()).iter().any(|order| {
            (0..order.len()).all(|at| {
                let (done, txn) = (&order[..at], order[at]);
                let is_late = order[at + 1..].iter().any(|later| self.before[*later][txn]);
                let holds = |key: &Key| self.after(done, key);
                !is_late && self.reads(&self.txns[txn], holds, holds)
            })
        })
    }

    /// Tries every commit order and every choice of snapshots.
    fn any_snapshots(&self, is_exclusive: bool) -> bool {
        permutations(self.txns.len()).iter().any(|order| {
            (0..order.len()).all(|at| {
                let txn = order[at];
                (0..=at).any(|snapshot| {
                    let (seen, missed) = (&order[..snapshot], &order[snapshot..]);
                    let is_late = missed.iter().any(|other| self.before[*other][txn]);
                    let concurrent = order[snapshot..at].iter();
                    let conflict = concurrent.clone().any(|other| {
                        let written = self.txns[*other].written();
                        !written.is_disjoint(&self.txns[txn].written())
                    });
                    !(is_late || is_exclusive && conflict)
                        && self.reads(
                            &self.txns[txn],
                            |key| self.after(seen, key),
                            |key| self.after(&order[..at], key),
                        )
                })
            })
        })
    }

    /// Tries every arbitration order and every visibility relation within it.
    fn any_visibility(&self, is_transitive: bool, is_exclusive: bool) -> bool {
        let count = self.txns.len();
        let pairs: Vec<(usize, usize)> = (0..count)
            .flat_map(|second| (0..second).map(move |first| (first, second)))
            .collect();
        permutations(count).iter().any(|order| {
            (0..1u32 << pairs.len()).any(|chosen| {
                // Indexed by position in `order`.
                let mut sees = vec![vec![false; count]; count];
                for (at, (first, second)) in pairs.iter().enumerate() {
                    sees[*first][*second] = chosen >> at & 1 == 1;
                }
                let shares = |a: usize, b: usize| {
                    let written = self.txns[order[a]].written();
                    !written.is_disjoint(&self.txns[order[b]].written())
                };
                (!is_transitive || transitive_closure(sees.clone()) == sees)
                    && pairs
                        .iter()
                        .all(|(a, b)| !is_exclusive || sees[*a][*b] || !shares(*a, *b))
                    && (0..count).all(|at| {
                        let at_snapshot = |key: &Key| {
                            let wrote = |other: &usize| {
                                sees[*other][at] && !self.txns[order[*other]].writes(key).is_empty()
                            };
                            // Use the state as of the last visible writer.
                            let last = (0..at).rev().find(wrote);
                            last.map_or(Contents::new(), |last| self.after(&order[..=last], key))
                        };
                        let at_commit = |key: &Key| self.after(&order[..at], key);
                        self.reads(&self.txns[order[at]], at_snapshot, at_commit)
                    })
            })
        })
    }

    fn with_time(&self, relation: &[Vec<bool>]) -> Vec<Vec<bool>> {
        relation_union(relation, &self.before)
    }

    /// Returns whether `allows` accepts any version order that explains the reads.
    fn any_versions(&self, allows: impl Fn(&Versions<'_>) -> bool) -> bool {
        let keys: BTreeSet<&Key> = self
            .txns
            .iter()
            .flat_map(|txn| &txn.steps)
            .map(|step| match step {
                Step::Read(key, _) | Step::Write(key, _) => key,
            })
            .collect();
        let keys: Vec<&Key> = keys.into_iter().collect();
        self.try_versions(&keys, &mut BTreeMap::new(), &allows)
    }

    fn try_versions<'k>(
        &self,
        keys: &[&'k Key],
        chosen: &mut BTreeMap<&'k Key, Vec<usize>>,
        allows: &impl Fn(&Versions<'_>) -> bool,
    ) -> bool {
        let Some((key, others)) = keys.split_first() else {
            return Versions::new(self, chosen).is_some_and(|versions| allows(&versions));
        };
        let writers: Vec<usize> = (0..self.txns.len())
            .filter(|txn| !self.txns[*txn].writes(key).is_empty())
            .collect();
        permutations(writers.len()).into_iter().any(|order| {
            let order = order.into_iter().map(|at| writers[at]).collect();
            chosen.insert(key, order);
            self.try_versions(others, chosen, allows)
        })
    }
}

fn relation_union(one: &[Vec<bool>], other: &[Vec<bool>]) -> Vec<Vec<bool>> {
    let rows = one.iter().zip(other);
    rows.map(|(a, b)| a.iter().zip(b).map(|(a, b)| *a || *b).collect())
        .collect()
}

/// The direct serialization graph for a version order (Adya 1999, section 3.1).
struct Versions<'w> {
    world: &'w World,
    order: &'w BTreeMap<&'w Key, Vec<usize>>,
    ww: Vec<Vec<bool>>,
    wr: Vec<Vec<bool>>,
    rw: Vec<Vec<bool>>,
    /// The reads in program order, as (reader, object, version). Version 0 is the initial version.
    reads: Vec<(usize, Key, usize)>,
}

impl<'w> Versions<'w> {
    /// Builds the graph. Returns `None` if a read matches no version.
    fn new(world: &'w World, order: &'w BTreeMap<&'w Key, Vec<usize>>) -> Option<Self> {
        let count = world.txns.len();
        let none = vec![vec![false; count]; count];
        let mut versions = Self {
            world,
            order,
            ww: none.clone(),
            wr: none.clone(),
            rw: none,
            reads: Vec::new(),
        };
        for (reader, txn) in world.txns.iter().enumerate() {
            let mut own: BTreeMap<&Key, Vec<i64>> = BTreeMap::new();
            for step in &txn.steps {
                let (key, seen) = match step {
                    Step::Write(key, value) => {
                        own.entry(key).or_default().push(*value);
                        continue;
                    }
                    Step::Read(key, seen) => (key, seen),
                };
                let writers = &order[key];
                let own = own.get(key).cloned().unwrap_or_default();
                let others: Vec<usize> = writers.iter().copied().filter(|w| *w != reader).collect();
                // Find the version that, with the reader's own writes applied on top, matches the read.
                let own_position = writers.iter().position(|writer| *writer == reader);
                let appended = world.kind == Datatype::ListAppend && !own.is_empty();
                let version = (0..=others.len()).find(|version| {
                    if appended && own_position != Some(*version) {
                        return false;
                    }
                    let mut contents = world.after(&others[..*version], key);
                    own.iter()
                        .for_each(|value| world.write(&mut contents, *value));
                    contents == *seen
                })?;
                // A register read after the transaction's own write reveals nothing about other transactions.
                if world.kind == Datatype::RwRegister && !own.is_empty() {
                    continue;
                }
                let index = match version {
                    0 => 0,
                    _ => 1 + writers.iter().position(|w| *w == others[version - 1])?,
                };
                versions.reads.push((reader, key.clone(), index));
            }
        }
        for writers in order.values() {
            for pair in writers.windows(2) {
                versions.ww[pair[0]][pair[1]] = true;
            }
        }
        for (reader, key, version) in &versions.reads {
            let writers = &order[key];
            if *version > 0 {
                versions.wr[writers[*version - 1]][*reader] = true;
            }
            if let Some(next) = writers.get(*version).filter(|next| *next != reader) {
                versions.rw[*reader][*next] = true;
            }
        }
        Some(versions)
    }

    fn is_committed(&self) -> bool {
        !is_cyclic(&self.world.with_time(&relation_union(&self.ww, &self.wr)))
    }

    /// Detects G-single: a cycle with exactly one rw edge.
    fn has_g_single(&self) -> bool {
        let before = transitive_closure(relation_union(&self.ww, &self.wr));
        let count = before.len();
        (0..count).any(|a| (0..count).any(|b| self.rw[a][b] && before[b][a]))
    }

    /// Detects G-cursor: a write to an object between another transaction's read and write of it.
    fn has_lost_update(&self) -> bool {
        self.reads.iter().any(|(reader, key, version)| {
            let own = self.order[key].iter().position(|writer| writer == reader);
            own.is_some_and(|own| own > *version)
        })
    }

    /// Detects a reader that observed a transaction and then read a version that this transaction had overwritten.
    fn has_vanished_txn(&self) -> bool {
        self.reads
            .iter()
            .enumerate()
            .any(|(at, (reader, key, version))| {
                let earlier = self.reads[..at]
                    .iter()
                    .filter(|(other, ..)| other == reader);
                earlier
                    .filter(|(_, _, seen)| *seen > 0)
                    .any(|(_, other_key, seen)| {
                        let observed = self.order[other_key][*seen - 1];
                        let index = self.order[key]
                            .iter()
                            .position(|writer| *writer == observed);
                        index.is_some_and(|index| index >= *version)
                    })
            })
    }
}
