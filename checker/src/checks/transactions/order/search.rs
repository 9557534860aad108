//! Finds an order for the time points of a [`Subproblem`], or proves that none exists.
//!
//! The search first propagates constraints. If a read returned the version of w, and o wrote the same object, then o is
//! older than w if o precedes the reader, and o follows the reader if o follows w. These rules are applied until a
//! fixed point is reached; a cycle means that no order exists. The time points are then sorted topologically. If that
//! order still contradicts a read, the search branches on the two edges that could resolve the contradiction.

use super::super::graph::{Kinds, RW, WW};
use super::constraints::{TimePoints, Visibility};
use super::reach::{EdgeCycle, Reach};
use super::subproblem::{Edge, EdgeReason, Object, Reading, Subproblem};
use crate::meter::{Exhausted, Meter};
use std::rc::Rc;

/// A cycle, together with all edges that it may be derived from.
#[derive(Debug)]
pub(super) struct Refutation {
    pub edges: Vec<Edge>,
    pub cycle: EdgeCycle,
}

pub(super) enum Solution {
    /// The position of each time point.
    Order(Vec<u32>),
    /// No order exists.
    Refuted(Rc<Refutation>),
    /// The search reached one of its limits.
    Open,
}

/// Maximum number of branches to try.
const MAX_BRANCHES: u32 = 20_000;

/// Maximum number of edges to derive.
const MAX_EDGES: usize = 30_000_000;

pub(super) struct OrderSearch<'p, 'm> {
    subproblem: &'p Subproblem,
    meter: &'m mut Meter,
    tried: u32,
}

pub(super) fn search(subproblem: &Subproblem, meter: &mut Meter) -> Result<Solution, Exhausted> {
    let mut search = OrderSearch {
        subproblem,
        meter,
        tried: 0,
    };
    search.solve(subproblem.edges.clone())
}

impl OrderSearch<'_, '_> {
    /// Solves the subproblem given `edges`. Recurses once for each branching decision.
    fn solve(&mut self, edges: Vec<Edge>) -> Result<Solution, Exhausted> {
        self.tried += 1;
        self.meter.reserve::<Edge>(edges.len())?;
        let (charged, mut edges) = (edges.len(), edges);
        let reach = match self.derive(&mut edges)? {
            Derived::All(reach) => reach,
            Derived::Refuted(cycle) => {
                return Ok(Solution::Refuted(Rc::new(Refutation { edges, cycle })));
            }
            Derived::TooMany => return Ok(Solution::Open),
        };
        let order = self.subproblem.arrange(&edges, self.meter)?;
        let choice = self.subproblem.contradicted(&order, &reach, self.meter)?;
        reach.release_memory(self.meter);
        drop(reach);
        let Some([first, second]) = choice else {
            return Ok(Solution::Order(order));
        };
        if self.tried > MAX_BRANCHES {
            return Ok(Solution::Open);
        }
        let mut with_first = edges.clone();
        with_first.push(edge(first, EdgeReason::Assumed(first.2)));
        let refuted = match self.solve(with_first)? {
            Solution::Refuted(refuted) => refuted,
            other => return Ok(other),
        };
        edges.push(edge(second, EdgeReason::Opposite(second.2, refuted)));
        let outcome = self.solve(edges);
        self.meter.release::<Edge>(charged);
        outcome
    }

    /// Adds all implied edges, up to a fixed point.
    fn derive(&mut self, edges: &mut Vec<Edge>) -> Result<Derived, Exhausted> {
        loop {
            let reach = match Reach::new(self.subproblem.points(), edges, self.meter)? {
                Ok(reach) => reach,
                Err(cycle) => return Ok(Derived::Refuted(cycle)),
            };
            let known = edges.len();
            for object in &self.subproblem.objects {
                let mut rules = Rules {
                    subproblem: self.subproblem,
                    reach: &reach,
                    known: known as u32,
                    edges: &mut *edges,
                };
                rules.apply(object, self.meter)?;
            }
            if edges.len() == known {
                return Ok(Derived::All(reach));
            }
            reach.release_memory(self.meter);
            if edges.len() > MAX_EDGES {
                return Ok(Derived::TooMany);
            }
        }
    }
}

enum Derived {
    All(Reach),
    Refuted(EdgeCycle),
    TooMany,
}

fn edge((from, to, _): (u32, u32, Kinds), why: EdgeReason) -> Edge {
    Edge { from, to, why }
}

/// Applies the propagation rules to one object.
struct Rules<'p> {
    subproblem: &'p Subproblem,
    reach: &'p Reach,
    known: u32,
    edges: &'p mut Vec<Edge>,
}

impl Rules<'_> {
    fn apply(&mut self, object: &Object, meter: &mut Meter) -> Result<(), Exhausted> {
        let points = self.subproblem.constraints.points;
        // Visit the latest writers first: their edges imply those of their predecessors.
        let mut writers = object.writers.clone();
        let rank = |writer: &u32| self.reach.rank[points.writing(*writer) as usize];
        writers.sort_unstable_by_key(|writer| std::cmp::Reverse(rank(writer)));
        let pairs = writers.len() * (1 + object.readings.len());
        meter.work(1 + pairs / 4)?;
        for reading in &object.readings {
            self.older_than_read(reading, &writers);
        }
        if self.subproblem.constraints.visibility != Visibility::Seen {
            self.later_than_readers(object, &writers);
        }
        if points == (TimePoints::Two { is_exclusive: true }) {
            self.exclude_concurrent_writers(&writers);
        }
        Ok(())
    }

    fn push(&mut self, kind: Kinds, (from, to): (u32, u32), (before, after): (u32, u32)) {
        if from != to && !self.reach.is_before(from, to) {
            let why = EdgeReason::Implied {
                kind,
                before,
                after,
                known: self.known,
            };
            self.edges.push(Edge { from, to, why });
        }
    }

    /// A writer that precedes the reader must be older than the version that was read.
    fn older_than_read(&mut self, reading: &Reading, writers: &[u32]) {
        let points = self.subproblem.constraints.points;
        let read_at = points.reading(reading.reader);
        let mut latest: Vec<u32> = Vec::new();
        for writer in writers {
            let written_at = points.writing(*writer);
            let is_other = *writer != reading.source && *writer != reading.reader;
            if !is_other
                || !reading.must_not_miss(*writer)
                || !self.reach.is_before(written_at, read_at)
            {
                continue;
            }
            let is_implied = |later: &u32| self.reach.is_before(written_at, *later);
            if reading.visible_writers.is_none() && latest.iter().any(is_implied) {
                continue;
            }
            latest.push(written_at);
            let succeeding = points.succeeding(reading.source);
            self.push(WW, (written_at, succeeding), (written_at, read_at));
        }
    }

    /// A writer that follows a version must also follow that version's readers.
    fn later_than_readers(&mut self, object: &Object, writers: &[u32]) {
        let points = self.subproblem.constraints.points;
        let initial = self.subproblem.initial();
        let is_whole = self.subproblem.constraints.visibility == Visibility::All;
        for writer in writers {
            let written_at = points.writing(*writer);
            let mut latest: Vec<u32> = Vec::new();
            for source in writers.iter().copied().chain([initial]) {
                let succeeding = points.succeeding(source);
                if source == *writer || !self.reach.is_before(succeeding, written_at) {
                    continue;
                }
                // These readers already precede an intervening writer, so the edge is implied.
                let is_implied = |later: &u32| self.reach.is_before(points.writing(source), *later);
                if is_whole && latest.iter().any(is_implied) {
                    continue;
                }
                latest.push(points.succeeding(source));
                for reading in object.readings_of(source) {
                    if reading.reader != *writer && reading.must_not_miss(*writer) {
                        let read_at = points.reading(reading.reader);
                        self.push(RW, (read_at, written_at), (succeeding, written_at));
                    }
                }
            }
        }
    }

    /// If one writer took its snapshot before another committed, it must commit before the other takes its snapshot.
    fn exclude_concurrent_writers(&mut self, writers: &[u32]) {
        let points = self.subproblem.constraints.points;
        for later in writers {
            let committed_at = points.writing(*later);
            let mut latest: Vec<u32> = Vec::new();
            for earlier in writers.iter().filter(|earlier| *earlier != later) {
                let (began, ended) = (points.reading(*earlier), points.writing(*earlier));
                let is_implied = |later: &u32| self.reach.is_before(ended, *later);
                if !self.reach.is_before(began, committed_at) || latest.iter().any(is_implied) {
                    continue;
                }
                latest.push(began);
                self.push(WW, (ended, points.reading(*later)), (began, committed_at));
            }
        }
    }
}

impl Object {
    /// Returns the reads of the version that `source` wrote.
    fn readings_of(&self, source: u32) -> &[Reading] {
        let start = self
            .readings
            .partition_point(|reading| reading.source < source);
        let end = self
            .readings
            .partition_point(|reading| reading.source <= source);
        &self.readings[start..end]
    }
}

impl Reading {
    pub fn must_not_miss(&self, writer: u32) -> bool {
        match &self.visible_writers {
            None => true,
            Some(visible_writers) => visible_writers.contains(&writer),
        }
    }
}
