//! Some transactions, and what an order of their moments has to satisfy.

use super::super::anomalies::Scope;
use super::super::graph::{Kinds, PROCESS, REALTIME, WR, WW};
use super::super::infer::Evidence;
use super::super::intern::{KeyId, Transactions, TxnId};
use super::law::{Held, Law};
use super::search::Refutation;
use super::versions::{INITIAL, Read, Versions};
use crate::ProcessId;
use crate::meter::{Exhausted, Meter};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

/// One moment comes before another.
#[derive(Clone, Debug)]
pub(super) struct Edge {
    pub from: u32,
    pub to: u32,
    pub why: Why,
}

#[derive(Clone, Debug)]
pub(super) enum Why {
    /// They are snapshot and commit of one transaction.
    Own,
    /// The history shows it.
    Given(Kinds),
    /// Else a read would be wrong, or two would have written an object at once: for `before` comes before
    /// `after`, by edges of which there were `known` then.
    Else {
        kind: Kinds,
        before: u32,
        after: u32,
        known: u32,
    },
    /// It is tried out.
    Supposed(Kinds),
    /// Its opposite was tried out.
    Opposite(Kinds, Rc<Refutation>),
}

/// An object, by whom it was written and read. Transactions are given by their places among the members.
#[derive(Debug)]
pub(super) struct Object {
    pub key: KeyId,
    pub writers: Vec<u32>,
    /// In the order of what was read.
    pub readings: Vec<Reading>,
}

/// One transaction read what another had written, or [nobody](Part::nobody).
#[derive(Debug)]
pub(super) struct Reading {
    pub source: u32,
    pub reader: u32,
    /// The writers that it is held against, if not all.
    pub against: Option<Vec<u32>>,
}

pub(super) struct Part {
    pub law: Law,
    pub members: Vec<TxnId>,
    pub edges: Vec<Edge>,
    pub objects: Vec<Object>,
    /// Where the order is open, members with smaller numbers go first.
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

impl Part {
    /// The members are distinct and ascending. What they read of others is not looked at.
    pub fn of(
        law: Law,
        members: Vec<TxnId>,
        data: &impl Evidence,
        versions: &Versions,
        meter: &mut Meter,
    ) -> Result<Self, Exhausted> {
        let mut part = Self {
            law,
            preference: (0..=members.len() as u32).collect(),
            members,
            edges: Vec::new(),
            objects: Vec::new(),
        };
        part.add_objects(versions, meter)?;
        part.add_data(versions, meter)?;
        part.add_time(data.transactions(), meter)?;
        if !matches!(law.held, Held::All | Held::Seen) {
            part.choose_held(data, versions, meter)?;
        }
        Ok(part)
    }

    /// Stands for whoever left the objects as they were at first.
    pub fn nobody(&self) -> u32 {
        self.members.len() as u32
    }

    /// Of all members, and of nobody.
    pub fn moments(&self) -> usize {
        self.law.moments.count(self.members.len() + 1)
    }

    fn place(&self, id: TxnId) -> Option<u32> {
        let place = self.members.binary_search(&id);
        place.ok().map(|place| place as u32)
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
                    None => self.nobody(),
                    Some(writer) => match self.place(writer) {
                        Some(source) => source,
                        None => continue,
                    },
                };
                let object = objects.entry(*key).or_insert_with(|| Object::new(*key));
                object.readings.push(Reading {
                    source,
                    reader: member,
                    against: None,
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
        let moments = self.law.moments;
        let mut edges = Vec::new();
        let mut edge = |from: u32, to: u32, why: Why| edges.push(Edge { from, to, why });
        let nobody = self.nobody();
        for member in 0..=nobody {
            let (reading, writing) = (moments.reading(member), moments.writing(member));
            if reading != writing {
                edge(reading, writing, Why::Own);
            }
        }
        for object in &self.objects {
            meter.work(object.writers.len() + object.readings.len())?;
            for writer in &object.writers {
                let succeeding = moments.succeeding(*writer);
                edge(moments.writing(nobody), succeeding, Why::Given(WW));
            }
            for reading in object.readings.iter().filter(|one| one.source != nobody) {
                let (from, to) = (reading.source, reading.reader);
                edge(moments.writing(from), moments.reading(to), Why::Given(WR));
            }
            let certain = versions.certain.get(object.key.at());
            let Some(certain) = certain.filter(|certain| !certain.is_empty()) else {
                continue;
            };
            let writer = |version: &u32| self.place(versions.writer(*version)?);
            let certain: Vec<u32> = certain.iter().filter_map(writer).collect();
            for pair in certain.windows(2) {
                let to = moments.succeeding(pair[1]);
                edge(moments.writing(pair[0]), to, Why::Given(WW));
            }
            if let Some(last) = certain.last() {
                for writer in object.writers.iter().filter(|one| !certain.contains(one)) {
                    let to = moments.succeeding(*writer);
                    edge(moments.writing(*last), to, Why::Given(WW));
                }
            }
        }
        self.edges = edges;
        Ok(())
    }

    /// The orders of processes and of real time, without what follows from the rest.
    fn add_time(
        &mut self,
        transactions: &Transactions<'_>,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let (by_process, by_time) = match (self.law.scope, transactions.has_time) {
            (Scope::Data, _) => (false, false),
            (Scope::Realtime, true) => (false, true),
            _ => (true, false),
        };
        let moments = self.law.moments;
        let mut last: HashMap<ProcessId, u32> = HashMap::new();
        // Those that ended, the latest last, and the latest invocation among all that ended so far.
        let mut ended: Vec<(usize, u32)> = Vec::new();
        for (member, id) in (0..).zip(&self.members) {
            let operation = &transactions.get(*id).operation;
            if by_process && let Some(before) = last.insert(operation.invocation.process, member) {
                self.edges.push(Edge {
                    from: moments.writing(before),
                    to: moments.reading(member),
                    why: Why::Given(PROCESS),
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
            // Whoever ended before `latest` comes before one that came before this one.
            for (_, before) in ended[..done]
                .iter()
                .rev()
                .take_while(|(at, _)| *at > latest)
            {
                meter.work(1)?;
                self.edges.push(Edge {
                    from: moments.writing(*before),
                    to: moments.reading(member),
                    why: Why::Given(REALTIME),
                });
            }
        }
        Ok(())
    }

    /// For models that hold reads against some writers only.
    fn choose_held(
        &mut self,
        data: &impl Evidence,
        versions: &Versions,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let held = self.law.held;
        let causes = Causes::of(self);
        let earlier = |reader: u32, key: KeyId, source: u32| {
            // Whom it had read from before it last read this.
            let mut reads = Vec::new();
            data.reads(self.members[reader as usize], &mut reads);
            let writer = |read: &Read| versions.writer(read.version).and_then(|id| self.place(id));
            let is_this = |read: &Read| {
                let is_source = match read.version {
                    INITIAL => source == self.nobody(),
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
        let rivals = |one: u32, other: u32| {
            let mut written = versions.written(self.members[one as usize]);
            written.any(|(_, key)| wrote(other, key))
        };
        let mut chosen = Vec::new();
        for object in &self.objects {
            for reading in &object.readings {
                let reader = reading.reader;
                meter.work(1 + object.writers.len())?;
                let sources = match held {
                    Held::EarlierSources => earlier(reader, object.key, reading.source),
                    Held::Causes => causes.all(reader),
                    _ => causes.direct(reader).to_vec(),
                };
                let is_held = |writer: &u32| match held {
                    Held::Rivals => wrote(reader, object.key),
                    Held::SourcesAndRivals => sources.contains(writer) || rivals(reader, *writer),
                    _ => sources.contains(writer),
                };
                let against = object.writers.iter().copied().filter(is_held);
                chosen.push(against.collect::<Vec<u32>>());
            }
        }
        let readings = self
            .objects
            .iter_mut()
            .flat_map(|object| &mut object.readings);
        for (reading, against) in readings.zip(chosen) {
            reading.against = Some(against);
        }
        Ok(())
    }
}

/// From whom each member read.
struct Causes {
    sources: Vec<Vec<u32>>,
}

impl Causes {
    fn of(part: &Part) -> Self {
        let mut sources = vec![Vec::new(); part.members.len()];
        for reading in part.objects.iter().flat_map(|object| &object.readings) {
            if reading.source != part.nobody() {
                sources[reading.reader as usize].push(reading.source);
            }
        }
        Self { sources }
    }

    fn direct(&self, reader: u32) -> &[u32] {
        &self.sources[reader as usize]
    }

    /// By way of others, too.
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
