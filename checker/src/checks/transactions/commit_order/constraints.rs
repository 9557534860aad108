//! Derives the constraints that reads impose on the commit order, and looks for a cycle among them.
//!
//! Transactions and registers are dense integer ids here; [`Names`] translates them for messages.

use super::CommitOrder;
use crate::graph::{Rows, short_cycle, shortest, topological_order};
use crate::meter::{Exhausted, Meter};
use crate::transactions::witness::sentence;
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;
use std::ops::Range;

/// The reads and writes of the transactions that took effect. Ids increase within a session, and the last id stands for
/// the initial state.
pub(super) struct Accesses {
    /// The transactions of each session.
    pub sessions: Rows<u32>,
    /// The reads of each transaction in program order, as (register, writer).
    pub reads: Rows<(u32, u32)>,
    /// The registers that each transaction wrote, sorted.
    pub writes: Rows<u32>,
    pub keys: usize,
}

/// Translates ids back into the terms of the history.
pub(super) trait Names {
    fn index(&self, txn: u32) -> u64;
    fn process(&self, txn: u32) -> u64;
    fn register(&self, key: u32) -> String;
    fn value(&self, writer: u32, key: u32) -> String;
}

/// A description of a violation, and the indices of the transactions involved.
pub(super) type Violation = (String, Vec<u64>);

/// Edges are unlabeled because labels would dominate memory use. The labels of a cycle are recomputed once it is found.
type Graph = Rows<(u32, ())>;

/// `first` must commit before `second`, because `reader` had observed `first` but read `key` from `second`.
struct Constraint {
    first: u32,
    second: u32,
    reader: u32,
    key: u32,
}

type EmitResult = Result<(), Exhausted>;

/// Number of sessions whose vector clocks are computed in one pass. This keeps memory use independent of the number of
/// sessions.
const BLOCK: usize = 16;

/// Maximum number of steps of a cycle for which the causal path from the writer to the reader is reported.
const MAX_PATHS: usize = 16;

impl Accesses {
    fn initial(&self) -> u32 {
        self.reads.count() as u32 - 1
    }

    /// Returns the session-order and write-read edges.
    fn causes(&self) -> impl Iterator<Item = (u32, (u32, ()))> + Clone {
        let sessions = (0..self.sessions.count() as u32)
            .flat_map(|session| self.sessions.row(session).windows(2));
        let reads = self.sessions.all().iter().flat_map(move |&txn| {
            let sources = self.reads.row(txn).iter().map(|(_, source)| *source);
            let sources = sources.filter(move |source| ![txn, self.initial()].contains(source));
            sources
                .chain([self.initial()])
                .map(move |source| (source, (txn, ())))
        });
        sessions.map(|pair| (pair[0], (pair[1], ()))).chain(reads)
    }

    pub fn violation(
        &self,
        level: CommitOrder,
        names: &dyn Names,
        meter: &mut Meter,
    ) -> Result<Option<Violation>, Exhausted> {
        meter.stage("looking for a commit order")?;
        let nodes = self.reads.count();
        meter.reserve::<u32>((BLOCK + 8) * nodes + 6 * self.reads.all().len() + 3 * self.keys)?;
        let causes = Graph::from_pairs(nodes, self.causes());
        let order = topological_order(&causes, |_, _, _| Ok(()), meter)?;
        let mut reasons = FxHashMap::default();
        if order.len() < nodes {
            return Ok(Some(self.describe_cycle(
                &cycle(&causes, meter)?,
                &reasons,
                &causes,
                names,
            )));
        }
        if level != CommitOrder::ReadCommitted
            && let Some(constraints) = self.unrepeated_read()
        {
            let cycle = constraints
                .each_ref()
                .map(|constraint| (constraint.first, constraint.second));
            reasons.extend(constraints.map(|constraint| (constraint.first, constraint)));
            return Ok(Some(self.describe_cycle(&cycle, &reasons, &causes, names)));
        }
        let (mut edges, mut done, all) = (Vec::new(), 0, self.sessions.count() as u32);
        let graph = loop {
            // Vector clocks are expensive, and those of a few sessions may be enough to reveal a cycle.
            let end = match (4 * done).max(BLOCK as u32) {
                partial_end if level == CommitOrder::Causal && 3 * partial_end < all => partial_end,
                _ => all,
            };
            self.constraints(
                level,
                done..end,
                &causes,
                &order,
                meter,
                |constraint, meter| {
                    edges.push((constraint.first, (constraint.second, ())));
                    meter.reserve::<u32>(3)
                },
            )?;
            done = end;
            let graph = Graph::from_pairs(nodes, self.causes().chain(edges.iter().copied()));
            if topological_order(&graph, |_, _, _| Ok(()), meter)?.len() < nodes {
                break graph;
            }
            if done == all {
                return Ok(None);
            }
        };
        drop(edges);
        let cycle = cycle(&graph, meter)?;
        let next: FxHashMap<u32, u32> = cycle.iter().copied().collect();
        self.constraints(level, 0..done, &causes, &order, meter, |constraint, _| {
            if next.get(&constraint.first) == Some(&constraint.second) {
                reasons.entry(constraint.first).or_insert(constraint);
            }
            Ok(())
        })?;
        Ok(Some(self.describe_cycle(&cycle, &reasons, &causes, names)))
    }

    /// Finds a transaction that read one register from two different writers. With atomic reads, this is the shortest
    /// possible cycle.
    fn unrepeated_read(&self) -> Option<[Constraint; 2]> {
        let mut last = vec![(self.initial(), 0); self.keys];
        for reader in 0..self.initial() {
            for &(key, source) in self.reads.row(reader) {
                let (by, other) = std::mem::replace(&mut last[key as usize], (reader, source));
                if by == reader && other != source {
                    let pairs = [(other, source), (source, other)];
                    return Some(pairs.map(|(first, second)| Constraint {
                        first,
                        second,
                        reader,
                        key,
                    }));
                }
            }
        }
        None
    }

    fn constraints(
        &self,
        level: CommitOrder,
        sessions: Range<u32>,
        causes: &Graph,
        order: &[u32],
        meter: &mut Meter,
        emit: impl FnMut(Constraint, &mut Meter) -> EmitResult,
    ) -> EmitResult {
        match level {
            CommitOrder::Causal => self.causal_constraints(sessions, causes, order, meter, emit),
            level => self.reads_from_constraints(level == CommitOrder::ReadAtomic, meter, emit),
        }
    }

    /// Emits the constraints for read committed and read atomic.
    ///
    /// A reader observes a writer from the first time it reads from it. If `atomic` is set, it observes that writer for
    /// the whole transaction, as well as all earlier transactions of its own session.
    fn reads_from_constraints(
        &self,
        atomic: bool,
        meter: &mut Meter,
        mut emit: impl FnMut(Constraint, &mut Meter) -> EmitResult,
    ) -> EmitResult {
        const NONE: u32 = u32::MAX;
        // For each register: its last writer and that writer's session, and its position among the current reader's
        // reads.
        let mut written = vec![(NONE, NONE); self.keys];
        let mut positions = vec![NONE; self.keys];
        let mut seen_by = vec![NONE; self.reads.count()];
        // For each position: the observed writers that are not yet known to commit before another observed writer.
        let mut seen: Vec<Vec<u32>> = Vec::new();
        for session in 0..self.sessions.count() as u32 {
            for &reader in self.sessions.row(session) {
                let reads = self.reads.row(reader);
                seen.resize_with(seen.len().max(reads.len()), Vec::new);
                for (position, &(key, _)) in reads.iter().enumerate() {
                    let (writer, writer_session) = written[key as usize];
                    positions[key as usize] = position as u32;
                    seen[position].clear();
                    seen[position].extend((atomic && writer_session == session).then_some(writer));
                }
                let mut observe_writer = |source: u32, seen: &mut [Vec<u32>], meter: &mut Meter| {
                    if std::mem::replace(&mut seen_by[source as usize], reader) == reader {
                        return Ok(());
                    }
                    let writes = self.writes.row(source);
                    let record_writer = |key: &u32| {
                        if let Some(seen) = seen.get_mut(positions[*key as usize] as usize) {
                            seen.push(source);
                        }
                    };
                    // Iterate over the smaller set: a single transaction may write, or read, every register.
                    if writes.len() <= 4 * reads.len() {
                        writes.iter().for_each(record_writer);
                    } else {
                        reads
                            .iter()
                            .map(|(key, _)| key)
                            .filter(|key| writes.binary_search(key).is_ok())
                            .for_each(record_writer);
                    }
                    meter.work(1 + writes.len().min(reads.len()))
                };
                if atomic {
                    reads
                        .iter()
                        .try_for_each(|(_, source)| observe_writer(*source, &mut seen, meter))?;
                }
                for &(key, second) in reads {
                    observe_writer(second, &mut seen, meter)?;
                    let seen = &mut seen[positions[key as usize] as usize];
                    for first in seen.drain(..).filter(|first| *first != second) {
                        emit(
                            Constraint {
                                first,
                                second,
                                reader,
                                key,
                            },
                            meter,
                        )?;
                    }
                    seen.push(second);
                }
                reads
                    .iter()
                    .for_each(|(key, _)| positions[*key as usize] = NONE);
                self.writes
                    .row(reader)
                    .iter()
                    .for_each(|key| written[*key as usize] = (reader, session));
            }
        }
        Ok(())
    }

    /// Emits the causal consistency constraints for the writers in `sessions`.
    ///
    /// A reader observes every transaction that reaches it in `causes`. `order` is a topological order of that graph.
    fn causal_constraints(
        &self,
        sessions: Range<u32>,
        causes: &Graph,
        order: &[u32],
        meter: &mut Meter,
        mut emit: impl FnMut(Constraint, &mut Meter) -> EmitResult,
    ) -> EmitResult {
        let reads = order.iter().flat_map(|&txn| {
            self.reads
                .row(txn)
                .iter()
                .map(move |&(key, source)| (key, (source, txn)))
        });
        let mut reads = Rows::from_pairs(self.keys, reads);
        reads.sort_each();
        let join =
            |a: [u32; BLOCK], b: [u32; BLOCK]| std::array::from_fn(|lane| a[lane].max(b[lane]));
        // Vector clocks: for each session of the block, a node has observed all transactions below this id.
        let mut clocks = vec![[0u32; BLOCK]; order.len()];
        let mut lanes = vec![u8::MAX; order.len()];
        for block in sessions.step_by(BLOCK) {
            meter.work(causes.all().len())?;
            clocks.fill([0; BLOCK]);
            lanes.fill(u8::MAX);
            let mut writes = Vec::new();
            for (lane, session) in (0..BLOCK as u8).zip(block..self.sessions.count() as u32) {
                for &txn in self.sessions.row(session) {
                    lanes[txn as usize] = lane;
                    writes.extend(self.writes.row(txn).iter().map(|&key| (key, lane, txn)));
                }
            }
            writes.sort_unstable();
            let including_self = |mut clock: [u32; BLOCK], txn: u32| {
                if let Some(own) = clock.get_mut(usize::from(lanes[txn as usize])) {
                    *own = txn + 1;
                }
                clock
            };
            for &cause in order {
                let clock = including_self(clocks[cause as usize], cause);
                for &(effect, ()) in causes.row(cause) {
                    clocks[effect as usize] = join(clocks[effect as usize], clock);
                }
            }
            let mut by_session = Vec::new();
            for writes in writes.chunk_by(|a, b| a.0 == b.0) {
                let key = writes[0].0;
                by_session.clear();
                by_session.extend(writes.chunk_by(|a, b| a.1 == b.1));
                for readers in reads.row(key).chunk_by(|a, b| a.0 == b.0) {
                    let second = readers[0].0;
                    // Everything that the source observed already commits before it.
                    let known = including_self(clocks[second as usize], second);
                    let seen = readers
                        .iter()
                        .map(|(_, reader)| clocks[*reader as usize])
                        .fold(known, join);
                    for writers in &by_session {
                        let lane = usize::from(writers[0].1);
                        // Only the last writer of a session matters, since the earlier ones commit before it.
                        if seen[lane] > known[lane]
                            && let Some(&(_, _, first)) = writers
                                [..writers.partition_point(|write| write.2 < seen[lane])]
                                .last()
                            && first >= known[lane]
                            && let Some(&(_, reader)) = readers
                                .iter()
                                .rfind(|(_, reader)| clocks[*reader as usize][lane] > first)
                        {
                            emit(
                                Constraint {
                                    first,
                                    second,
                                    reader,
                                    key,
                                },
                                meter,
                            )?;
                        }
                    }
                }
            }
        }
        Ok(())
    }

    fn describe_cycle(
        &self,
        cycle: &[(u32, u32)],
        reasons: &FxHashMap<u32, Constraint>,
        causes: &Graph,
        names: &dyn Names,
    ) -> Violation {
        let name = |txn: u32| format!("T{}", names.index(txn));
        let version = |txn: u32, key: u32| {
            if txn == self.initial() {
                format!("nil in {}", names.register(key))
            } else {
                format!(
                    "{} in {} from {}",
                    names.value(txn, key),
                    names.register(key),
                    name(txn)
                )
            }
        };
        let read = |writer: u32, reader: u32| {
            self.reads
                .row(reader)
                .iter()
                .find(|(_, source)| *source == writer)
        };
        let (mut explanations, mut named) = (Vec::new(), BTreeSet::new());
        for &(first, second) in cycle.iter().filter(|(first, _)| *first != self.initial()) {
            named.insert(first);
            let constraint = reasons
                .get(&first)
                .filter(|_| !causes.row(first).contains(&(second, ())));
            explanations.push(match (constraint, read(first, second)) {
                (None, None) => format!(
                    "process {} executed {} before {}",
                    names.process(first),
                    name(first),
                    name(second)
                ),
                (None, Some(&(key, _))) => format!("{} read {}", name(second), version(first, key)),
                (Some(&Constraint { reader, key, .. }), _) => {
                    named.insert(reader);
                    if explanations.len() < MAX_PATHS {
                        // Name only the ends of write-read edges: the intermediate transactions of a session add no
                        // information.
                        let steps = shortest(causes, first, reader)
                            .into_iter()
                            .map(|(txn, edge)| [txn, causes.all()[edge].0]);
                        named.extend(
                            steps
                                .filter(|[from, to]| read(*from, *to).is_some())
                                .flatten(),
                        );
                    }
                    let conclusion = if second == self.initial() {
                        String::new()
                    } else {
                        format!(", so {} is before {}", name(first), name(second))
                    };
                    format!(
                        "{} read {} having seen {}, which wrote {} there{conclusion}",
                        name(reader),
                        version(second, key),
                        name(first),
                        names.value(first, key)
                    )
                }
            });
        }
        let explanations: Vec<&str> = explanations.iter().map(String::as_str).collect();
        let indices = named.into_iter().map(|txn| names.index(txn));
        (
            format!(
                "no commit order: {}",
                sentence(&explanations, explanations.len())
            ),
            indices.collect(),
        )
    }
}

/// Returns the edges of a short cycle.
fn cycle(graph: &Graph, meter: &mut Meter) -> Result<Vec<(u32, u32)>, Exhausted> {
    let path = short_cycle(graph, meter)?.unwrap_or_default();
    Ok(path
        .into_iter()
        .map(|(node, edge)| (node, graph.all()[edge].0))
        .collect())
}
