//! The transitive closure of the edges between time points.

use super::subproblem::Edge;
use crate::graph::{self, Path, Rows, short_cycle, topological_order};
use crate::meter::{Exhausted, Meter};

/// A reachability matrix: for each time point, a bitset of its predecessors.
#[derive(Debug)]
pub(super) struct Reach {
    words: usize,
    rows: Vec<u64>,
    /// The position of each time point in a topological order.
    pub rank: Vec<u32>,
}

/// The indices of the edges of a cycle, in order.
pub(super) type EdgeCycle = Vec<u32>;

/// Adjacency lists: the target and the index of each edge that leaves a time point.
type Leaving = Rows<(u32, u32)>;

fn leaving(points: usize, edges: &[Edge]) -> Leaving {
    let edges = (0..).zip(edges);
    Rows::from_pairs(
        points,
        edges.map(|(edge_index, edge)| (edge.from, (edge.to, edge_index))),
    )
}

fn indices(leaving: &Leaving, path: Path) -> Vec<u32> {
    path.into_iter()
        .map(|(_, edge)| leaving.all()[edge].1)
        .collect()
}

impl Reach {
    /// Computes the transitive closure, or returns a cycle if there is one.
    pub fn new(
        points: usize,
        edges: &[Edge],
        meter: &mut Meter,
    ) -> Result<Result<Self, EdgeCycle>, Exhausted> {
        let leaving = leaving(points, edges);
        let words = points.div_ceil(64);
        meter.reserve::<u64>(words * points)?;
        let mut reach = Self {
            words,
            rows: vec![0; words * points],
            rank: vec![u32::MAX; points],
        };
        let pass = |from: u32, to: u32, meter: &mut Meter| {
            reach.join(from, to);
            meter.work(1 + words / 8)
        };
        let order = topological_order(&leaving, pass, meter)?;
        if order.len() < points {
            meter.release::<u64>(words * points);
            let cycle = short_cycle(&leaving, meter)?.unwrap_or_default();
            return Ok(Err(indices(&leaving, cycle)));
        }
        for (edge_index, point) in (0..).zip(order) {
            reach.rank[point as usize] = edge_index;
        }
        Ok(Ok(reach))
    }

    pub fn release_memory(&self, meter: &mut Meter) {
        meter.release::<u64>(self.rows.len());
    }

    /// Returns whether `first` precedes `second` in every topological order.
    pub fn is_before(&self, first: u32, second: u32) -> bool {
        let word = self.rows[second as usize * self.words + first as usize / 64];
        word >> (first % 64) & 1 == 1
    }

    fn join(&mut self, from: u32, to: u32) {
        let (from_at, to_at) = (from as usize * self.words, to as usize * self.words);
        let (low, high) = self.rows.split_at_mut(from_at.max(to_at));
        let (source, target) = if from_at < to_at {
            (&low[from_at..from_at + self.words], &mut high[..self.words])
        } else {
            (&high[..self.words], &mut low[to_at..to_at + self.words])
        };
        for (target, source) in target.iter_mut().zip(source) {
            *target |= source;
        }
        target[from as usize / 64] |= 1 << (from % 64);
    }
}

/// Returns the indices of the edges on a shortest path between two time points.
pub(super) fn path(points: usize, edges: &[Edge], from: u32, to: u32) -> Vec<u32> {
    let leaving = leaving(points, edges);
    indices(&leaving, graph::shortest(&leaving, from, to))
}
