//! What reads demand of the commit order, worked out on bare numbers.

use super::CommitOrder;
use crate::graph::{Rows, in_order, short_circle, shortest};
use crate::meter::{Exhausted, Meter};
use crate::transactions::witness::sentence;
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;
use std::ops::Range;

/// The transactions that happened. Each has a number that grows within its session; the initial state has the last.
pub(super) struct Accesses {
    /// The transactions of each session.
    pub sessions: Rows<u32>,
    /// Of each transaction, in the order of its steps: a register, and from whom it read it.
    pub reads: Rows<(u32, u32)>,
    /// The registers that each wrote, sorted.
    pub writes: Rows<u32>,
    pub keys: usize,
}

/// What the numbers stand for.
pub(super) trait Names {
    fn index(&self, txn: u32) -> u64;
    fn process(&self, txn: u32) -> u64;
    fn register(&self, key: u32) -> String;
    fn value(&self, writer: u32, key: u32) -> String;
}

/// In words, and the indices of the transactions that show it.
pub(super) type Violation = (String, Vec<u64>);

/// Edges have no labels, which would be most of the memory: those of a cycle are worked out again.
type Graph = Rows<(u32, ())>;

/// `reader` had seen `first`, and read `key` from `second`.
struct Demand {
    first: u32,
    second: u32,
    reader: u32,
    key: u32,
}

type Done = Result<(), Exhausted>;

/// Vector clocks are worked out for so many sessions at a time, so that their memory does not grow with the sessions.
const BLOCK: usize = 16;

/// For so many steps of a cycle it is looked up how the reader came to see the writer.
const PATHS_MAX: usize = 16;

impl Accesses {
    fn initial(&self) -> u32 {
        self.reads.count() as u32 - 1
    }

    /// Sessions keep their order, and writers come before their readers.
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
        meter.room::<u32>((BLOCK + 8) * nodes + 6 * self.reads.all().len() + 3 * self.keys)?;
        let causes = Graph::of(nodes, self.causes());
        let order = in_order(&causes, |_, _, _| Ok(()), meter)?;
        let mut reasons = FxHashMap::default();
        if order.len() < nodes {
            return Ok(Some(self.tell(
                &cycle(&causes, meter)?,
                &reasons,
                &causes,
                names,
            )));
        }
        if level != CommitOrder::ReadCommitted
            && let Some(demands) = self.unrepeated_read()
        {
            let cycle = demands
                .each_ref()
                .map(|demand| (demand.first, demand.second));
            reasons.extend(demands.map(|demand| (demand.first, demand)));
            return Ok(Some(self.tell(&cycle, &reasons, &causes, names)));
        }
        let (mut edges, mut done, all) = (Vec::new(), 0, self.sessions.count() as u32);
        let graph = loop {
            // Vector clocks take long, and those of a few sessions may show a cycle already.
            let end = match (4 * done).max(BLOCK as u32) {
                some if level == CommitOrder::Causal && 3 * some < all => some,
                _ => all,
            };
            self.demands(level, done..end, &causes, &order, meter, |demand, meter| {
                edges.push((demand.first, (demand.second, ())));
                meter.room::<u32>(3)
            })?;
            done = end;
            let graph = Graph::of(nodes, self.causes().chain(edges.iter().copied()));
            if in_order(&graph, |_, _, _| Ok(()), meter)?.len() < nodes {
                break graph;
            }
            if done == all {
                return Ok(None);
            }
        };
        drop(edges);
        let cycle = cycle(&graph, meter)?;
        let next: FxHashMap<u32, u32> = cycle.iter().copied().collect();
        self.demands(level, 0..done, &causes, &order, meter, |demand, _| {
            if next.get(&demand.first) == Some(&demand.second) {
                reasons.entry(demand.first).or_insert(demand);
            }
            Ok(())
        })?;
        Ok(Some(self.tell(&cycle, &reasons, &causes, names)))
    }

    /// The shortest cycle where reads are atomic: a transaction read one register from two others.
    fn unrepeated_read(&self) -> Option<[Demand; 2]> {
        let mut last = vec![(self.initial(), 0); self.keys];
        for reader in 0..self.initial() {
            for &(key, source) in self.reads.row(reader) {
                let (by, other) = std::mem::replace(&mut last[key as usize], (reader, source));
                if by == reader && other != source {
                    let pairs = [(other, source), (source, other)];
                    return Some(pairs.map(|(first, second)| Demand {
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

    fn demands(
        &self,
        level: CommitOrder,
        sessions: Range<u32>,
        causes: &Graph,
        order: &[u32],
        meter: &mut Meter,
        take: impl FnMut(Demand, &mut Meter) -> Done,
    ) -> Done {
        match level {
            CommitOrder::Causal => self.of_causes(sessions, causes, order, meter, take),
            level => self.of_sources(level == CommitOrder::ReadAtomic, meter, take),
        }
    }

    /// A reader has seen those that it read from: from then on, or, if `atomic`, all along and its session too.
    fn of_sources(
        &self,
        atomic: bool,
        meter: &mut Meter,
        mut take: impl FnMut(Demand, &mut Meter) -> Done,
    ) -> Done {
        const NONE: u32 = u32::MAX;
        // Of each register: its last writer with that one's session, and its place among those that the reader reads.
        let mut written = vec![(NONE, NONE); self.keys];
        let mut places = vec![NONE; self.keys];
        let mut seen_by = vec![NONE; self.reads.count()];
        // By place: writers that are seen, and not yet known to commit before another of these.
        let mut seen: Vec<Vec<u32>> = Vec::new();
        for session in 0..self.sessions.count() as u32 {
            for &reader in self.sessions.row(session) {
                let reads = self.reads.row(reader);
                seen.resize_with(seen.len().max(reads.len()), Vec::new);
                for (place, &(key, _)) in reads.iter().enumerate() {
                    let (writer, of) = written[key as usize];
                    places[key as usize] = place as u32;
                    seen[place].clear();
                    seen[place].extend((atomic && of == session).then_some(writer));
                }
                let mut see = |source: u32, seen: &mut [Vec<u32>], meter: &mut Meter| {
                    if std::mem::replace(&mut seen_by[source as usize], reader) == reader {
                        return Ok(());
                    }
                    let writes = self.writes.row(source);
                    let note = |key: &u32| {
                        if let Some(seen) = seen.get_mut(places[*key as usize] as usize) {
                            seen.push(source);
                        }
                    };
                    // One transaction may have written all registers, and one may read all.
                    match writes.len() <= 4 * reads.len() {
                        true => writes.iter().for_each(note),
                        false => reads
                            .iter()
                            .map(|(key, _)| key)
                            .filter(|key| writes.binary_search(key).is_ok())
                            .for_each(note),
                    }
                    meter.work(1 + writes.len().min(reads.len()))
                };
                if atomic {
                    reads
                        .iter()
                        .try_for_each(|(_, source)| see(*source, &mut seen, meter))?;
                }
                for &(key, second) in reads {
                    see(second, &mut seen, meter)?;
                    let seen = &mut seen[places[key as usize] as usize];
                    for first in seen.drain(..).filter(|first| *first != second) {
                        take(
                            Demand {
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
                    .for_each(|(key, _)| places[*key as usize] = NONE);
                self.writes
                    .row(reader)
                    .iter()
                    .for_each(|key| written[*key as usize] = (reader, session));
            }
        }
        Ok(())
    }

    /// A reader has seen all that lead to it in `causes`, which `order` keeps. Tells of the writers in some sessions.
    fn of_causes(
        &self,
        sessions: Range<u32>,
        causes: &Graph,
        order: &[u32],
        meter: &mut Meter,
        mut take: impl FnMut(Demand, &mut Meter) -> Done,
    ) -> Done {
        let reads = order.iter().flat_map(|&txn| {
            self.reads
                .row(txn)
                .iter()
                .map(move |&(key, source)| (key, (source, txn)))
        });
        let mut reads = Rows::of(self.keys, reads);
        reads.sort_each();
        let join =
            |a: [u32; BLOCK], b: [u32; BLOCK]| std::array::from_fn(|lane| a[lane].max(b[lane]));
        // Before which transaction of each session of the block a node has seen all.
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
            let with_itself = |mut clock: [u32; BLOCK], txn: u32| {
                if let Some(own) = clock.get_mut(usize::from(lanes[txn as usize])) {
                    *own = txn + 1;
                }
                clock
            };
            for &cause in order {
                let clock = with_itself(clocks[cause as usize], cause);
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
                    // What the source has seen commits before it anyway.
                    let known = with_itself(clocks[second as usize], second);
                    let seen = readers
                        .iter()
                        .map(|(_, reader)| clocks[*reader as usize])
                        .fold(known, join);
                    for writers in &by_session {
                        let lane = usize::from(writers[0].1);
                        // Earlier writers of a session commit before its last.
                        if seen[lane] > known[lane]
                            && let Some(&(_, _, first)) =
                                writers[..writers.partition_point(|one| one.2 < seen[lane])].last()
                            && first >= known[lane]
                            && let Some(&(_, reader)) = readers
                                .iter()
                                .rfind(|(_, one)| clocks[*one as usize][lane] > first)
                        {
                            take(
                                Demand {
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

    fn tell(
        &self,
        cycle: &[(u32, u32)],
        reasons: &FxHashMap<u32, Demand>,
        causes: &Graph,
        names: &dyn Names,
    ) -> Violation {
        let name = |txn: u32| format!("T{}", names.index(txn));
        let version = |txn: u32, key: u32| match txn == self.initial() {
            true => format!("nil in {}", names.register(key)),
            false => format!(
                "{} in {} from {}",
                names.value(txn, key),
                names.register(key),
                name(txn)
            ),
        };
        let read = |writer: u32, reader: u32| {
            self.reads
                .row(reader)
                .iter()
                .find(|(_, source)| *source == writer)
        };
        let (mut whys, mut named) = (Vec::new(), BTreeSet::new());
        for &(first, second) in cycle.iter().filter(|(first, _)| *first != self.initial()) {
            named.insert(first);
            let demand = reasons
                .get(&first)
                .filter(|_| !causes.row(first).contains(&(second, ())));
            whys.push(match (demand, read(first, second)) {
                (None, None) => format!(
                    "process {} did {} before {}",
                    names.process(first),
                    name(first),
                    name(second)
                ),
                (None, Some(&(key, _))) => format!("{} read {}", name(second), version(first, key)),
                (Some(&Demand { reader, key, .. }), _) => {
                    named.insert(reader);
                    if whys.len() < PATHS_MAX {
                        // Within a session, what lies between two transactions adds nothing.
                        let steps = shortest(causes, first, reader)
                            .into_iter()
                            .map(|(txn, edge)| [txn, causes.all()[edge].0]);
                        named.extend(
                            steps
                                .filter(|[from, to]| read(*from, *to).is_some())
                                .flatten(),
                        );
                    }
                    let so = match second == self.initial() {
                        true => String::new(),
                        false => format!(", so {} is before {}", name(first), name(second)),
                    };
                    format!(
                        "{} read {} having seen {}, which wrote {} there{so}",
                        name(reader),
                        version(second, key),
                        name(first),
                        names.value(first, key)
                    )
                }
            });
        }
        let whys: Vec<&str> = whys.iter().map(String::as_str).collect();
        let indices = named.into_iter().map(|txn| names.index(txn));
        (
            format!("no commit order: {}", sentence(&whys, whys.len())),
            indices.collect(),
        )
    }
}

/// The edges of a short cycle.
fn cycle(graph: &Graph, meter: &mut Meter) -> Result<Vec<(u32, u32)>, Exhausted> {
    let path = short_circle(graph, meter)?.unwrap_or_default();
    Ok(path
        .into_iter()
        .map(|(node, edge)| (node, graph.all()[edge].0))
        .collect())
}
