//! A subset of the transactions, with the constraints that an order of their time points must satisfy.

use super::super::anomalies::Scope;
use super::super::graph::{Kinds, PROCESS, REALTIME, WR, WW};
use super::super::infer::Evidence;
use super::super::intern::{KeyId, Transactions, TxnId};
use super::constraints::{Constraints, Visibility};
use super::search::Refutation;
use super::versions::{INITIAL, Read, Versions};
use crate::ProcessId;
use crate::meter::{Exhausted, Meter};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

/// A constraint that one time point precedes another.
#[derive(Clone, Debug)]
pub(super) struct Edge {
    pub from: u32,
    pub to: u32,
    pub why: EdgeReason,
}

#[derive(Clone, Debug)]
pub(super) enum EdgeReason {
    /// The edge leads from a transaction's snapshot to its commit.
    Own,
    /// The edge follows directly from the history.
    Direct(Kinds),
    /// The edge is derived: since `before` precedes `after` by the first `known` edges, its absence would make a read
    /// invalid or two writers of an object concurrent.
    Implied {
        kind: Kinds,
        before: u32,
        after: u32,
        known: u32,
    },
    /// The search assumes the edge.
    Assumed(Kinds),
    /// The search assumed the opposite edge and refuted it.
    Opposite(Kinds, Rc<Refutation>),
}

/// The writers and readers of an object. Transactions are indices into [`Subproblem::members`].
#[derive(Debug)]
pub(super) struct Object {
    pub key: KeyId,
    pub writers: Vec<u32>,
    /// Sorted by source, then by reader.
    pub readings: Vec<Reading>,
}

/// A read of a version written by `source`, which may be the [initial transaction](Subproblem::initial).
#[derive(Debug)]
pub(super) struct Reading {
    pub source: u32,
    pub reader: u32,
    /// The writers that this read must not miss, or `None` for all writers.
    pub visible_writers: Option<Vec<u32>>,
}

pub(super) struct Subproblem {
    pub constraints: Constraints,
    pub members: Vec<TxnId>,
    pub edges: Vec<Edge>,
    pub objects: Vec<Object>,
    /// Breaks ties in the order: members with smaller values go first.
    pub preference: Vec<u32>,
}

impl Object {
    fn new(key: KeyId) -> Self {
        Self {
            key,
            writers: Vec::new(),
            readings: Vec::new(),
        }
    }
}

impl Subproblem {
    /// Builds the subproblem for `members`, which must be distinct and sorted. Reads from non-members are ignored.
    pub fn new(
        constraints: Constraints,
        members: Vec<TxnId>,
        data: &impl Evidence,
        versions: &Versions,
        meter: &mut Meter,
    ) -> Result<Self, Exhausted> {
        let mut subproblem = Self {
            constraints,
            preference: (0..=members.len() as u32).collect(),
            members,
            edges: Vec::new(),
            objects: Vec::new(),
        };
        subproblem.add_objects(versions, meter)?;
        subproblem.add_data(versions, meter)?;
        subproblem.add_time(data.transactions(), meter)?;
        if !matches!(constraints.visibility, Visibility::All | Visibility::Seen) {
            subproblem.compute_visibility(data, versions, meter)?;
        }
        Ok(subproblem)
    }

    /// Returns the index of the virtual transaction that wrote the initial state.
    pub fn initial(&self) -> u32 {
        self.members.len() as u32
    }

    /// Returns the number of time points, including those of the initial transaction.
    pub fn points(&self) -> usize {
        self.constraints.points.count(self.members.len() + 1)
    }

    fn index(&self, id: TxnId) -> Option<u32> {
        let index = self.members.binary_search(&id);
        index.ok().map(|index| index as u32)
    }

    fn add_objects(&mut self, versions: &Versions, meter: &mut Meter) -> Result<(), Exhausted> {
        let mut objects: BTreeMap<KeyId, Object> = BTreeMap::new();
        for (member, id) in (0..).zip(&self.members) {
            meter.work(4)?;
            for (_, key) in versions.written(*id) {
                let object = objects.entry(key).or_insert_with(|| Object::new(key));
                object.writers.push(member);
            }
            for Read { key, version } in versions.reads(*id) {
                let source = match versions.writer(*version) {
                    None => self.initial(),
                    Some(writer) => match self.index(writer) {
                        Some(source) => source,
                        None => continue,
                    },
                };
                let object = objects.entry(*key).or_insert_with(|| Object::new(*key));
                object.readings.push(Reading {
                    source,
                    reader: member,
                    visible_writers: None,
                });
            }
        }
        objects.retain(|_, object| !object.writers.is_empty());
        self.objects = objects.into_values().collect();
        for object in &mut self.objects {
            let readings = &mut object.readings;
            readings.sort_unstable_by_key(|reading| (reading.source, reading.reader));
        }
        Ok(())
    }

    fn add_data(&mut self, versions: &Versions, meter: &mut Meter) -> Result<(), Exhausted> {
        let points = self.constraints.points;
        let mut edges = Vec::new();
        let mut edge = |from: u32, to: u32, why: EdgeReason| edges.push(Edge { from, to, why });
        let initial = self.initial();
        for member in 0..=initial {
            let (reading, writing) = (points.reading(member), points.writing(member));
            if reading != writing {
                edge(reading, writing, EdgeReason::Own);
            }
        }
        for object in &self.objects {
            meter.work(object.writers.len() + object.readings.len())?;
            for writer in &object.writers {
                let succeeding = points.succeeding(*writer);
                edge(points.writing(initial), succeeding, EdgeReason::Direct(WW));
            }
            for reading in object
                .readings
                .iter()
                .filter(|reading| reading.source != initial)
            {
                let (from, to) = (reading.source, reading.reader);
                edge(
                    points.writing(from),
                    points.reading(to),
                    EdgeReason::Direct(WR),
                );
            }
            let certain = versions.certain.get(object.key.at());
            let Some(certain) = certain.filter(|certain| !certain.is_empty()) else {
                continue;
            };
            let writer = |version: &u32| self.index(versions.writer(*version)?);
            let certain: Vec<u32> = certain.iter().filter_map(writer).collect();
            for pair in certain.windows(2) {
                let to = points.succeeding(pair[1]);
                edge(points.writing(pair[0]), to, EdgeReason::Direct(WW));
            }
            if let Some(last) = certain.last() {
                for writer in object
                    .writers
                    .iter()
                    .filter(|writer| !certain.contains(writer))
                {
                    let to = points.succeeding(*writer);
                    edge(points.writing(*last), to, EdgeReason::Direct(WW));
                }
            }
        }
        self.edges = edges;
        Ok(())
    }

    /// Adds the transitive reduction of process order or real-time order.
    fn add_time(
        &mut self,
        transactions: &Transactions<'_>,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let (by_process, by_time) = match (self.constraints.scope, transactions.has_time) {
            (Scope::Data, _) => (false, false),
            (Scope::Realtime, true) => (false, true),
            _ => (true, false),
        };
        let points = self.constraints.points;
        let mut last: HashMap<ProcessId, u32> = HashMap::new();
        // The completed members in completion order. `latest` below is the last invocation among those completed so
        // far.
        let mut ended: Vec<(usize, u32)> = Vec::new();
        for (member, id) in (0..).zip(&self.members) {
            let operation = &transactions.get(*id).operation;
            if by_process && let Some(before) = last.insert(operation.invocation.process, member) {
                self.edges.push(Edge {
                    from: points.writing(before),
                    to: points.reading(member),
                    why: EdgeReason::Direct(PROCESS),
                });
            }
            if by_time && let Some(at) = operation.succeeded_at() {
                ended.push((at, member));
            }
        }
        ended.sort_unstable();
        let invoked_at = |member: u32| {
            let id = self.members[member as usize];
            transactions.get(id).operation.invoked_at
        };
        let (mut done, mut latest) = (0, 0);
        for member in (0..self.members.len() as u32).filter(|_| by_time) {
            let begins = invoked_at(member);
            while done < ended.len() && ended[done].0 < begins {
                latest = latest.max(invoked_at(ended[done].1));
                done += 1;
            }
            // A member that completed before `latest` already precedes this one transitively.
            for (_, before) in ended[..done]
                .iter()
                .rev()
                .take_while(|(at, _)| *at > latest)
            {
                meter.work(1)?;
                self.edges.push(Edge {
                    from: points.writing(*before),
                    to: points.reading(member),
                    why: EdgeReason::Direct(REALTIME),
                });
            }
        }
        Ok(())
    }

    /// Computes the visible writers of each read, for models in which only some writers are visible.
    fn compute_visibility(
        &mut self,
        data: &impl Evidence,
        versions: &Versions,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let visibility = self.constraints.visibility;
        let causes = Causes::new(self);
        let earlier = |reader: u32, key: KeyId, source: u32| {
            // Find the writers that the reader had read from before its last read of this version.
            let mut reads = Vec::new();
            data.reads(self.members[reader as usize], &mut reads);
            let writer = |read: &Read| versions.writer(read.version).and_then(|id| self.index(id));
            let is_this = |read: &Read| {
                let is_source = match read.version {
                    INITIAL => source == self.initial(),
                    _ => writer(read) == Some(source),
                };
                read.key == key && is_source
            };
            let last = reads.iter().rposition(is_this).unwrap_or(0);
            reads[..last]
                .iter()
                .filter_map(writer)
                .collect::<Vec<u32>>()
        };
        let wrote = |member: u32, key: KeyId| versions.writes(self.members[member as usize], key);
        let conflicts = |one: u32, other: u32| {
            let mut written = versions.written(self.members[one as usize]);
            written.any(|(_, key)| wrote(other, key))
        };
        let mut chosen = Vec::new();
        for object in &self.objects {
            for reading in &object.readings {
                let reader = reading.reader;
                meter.work(1 + object.writers.len())?;
                let sources = match visibility {
                    Visibility::EarlierSources => earlier(reader, object.key, reading.source),
                    Visibility::Causes => causes.all(reader),
                    _ => causes.direct(reader).to_vec(),
                };
                let is_visible = |writer: &u32| match visibility {
                    Visibility::Conflicts => wrote(reader, object.key),
                    Visibility::SourcesAndConflicts => {
                        sources.contains(writer) || conflicts(reader, *writer)
                    }
                    _ => sources.contains(writer),
                };
                let visible_writers = object.writers.iter().copied().filter(is_visible);
                chosen.push(visible_writers.collect::<Vec<u32>>());
            }
        }
        let readings = self
            .objects
            .iter_mut()
            .flat_map(|object| &mut object.readings);
        for (reading, visible_writers) in readings.zip(chosen) {
            reading.visible_writers = Some(visible_writers);
        }
        Ok(())
    }
}

/// The writers that each member read from.
struct Causes {
    sources: Vec<Vec<u32>>,
}

impl Causes {
    fn new(subproblem: &Subproblem) -> Self {
        let mut sources = vec![Vec::new(); subproblem.members.len()];
        for reading in subproblem
            .objects
            .iter()
            .flat_map(|object| &object.readings)
        {
            if reading.source != subproblem.initial() {
                sources[reading.reader as usize].push(reading.source);
            }
        }
        Self { sources }
    }

    fn direct(&self, reader: u32) -> &[u32] {
        &self.sources[reader as usize]
    }

    /// Returns the writers that a member read from, directly or transitively.
    fn all(&self, reader: u32) -> Vec<u32> {
        let mut is_cause = vec![false; self.sources.len()];
        let mut todo = vec![reader];
        let mut all = Vec::new();
        while let Some(at) = todo.pop() {
            for source in self.direct(at) {
                if !std::mem::replace(&mut is_cause[*source as usize], true) {
                    all.push(*source);
                    todo.push(*source);
                }
            }
        }
        all
    }
}
