//! The graph of ordering constraints between versions. Auxiliary nodes, called points, summarize what a process has
//! read or written so far.

use super::versions::{Access, AccessKind};
use crate::graph::{Components, Digraph, Path, Paths, Rows, components, keep_shorter};
use crate::meter::{Exhausted, Meter};
use std::ops::Range;

/// The origin of a constraint. The numbers are indices into [`Graph::accesses`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edge {
    /// The initial version precedes all others.
    Initial,
    /// From the version that an access touched to the point after that access.
    Enter(usize),
    /// From one point of a process to its next point.
    Along,
    /// From a point to the version that a later access touched.
    Leave(usize),
    /// From the version that a CAS observed to the version that it wrote.
    Cas(usize),
}

/// One step of a cycle, from one version to the next.
#[derive(Clone, Copy, Debug)]
pub enum Constraint {
    Initial,
    Cas(Access),
    /// One process made the first access and then the second.
    Process(Access, Access),
}

#[derive(Clone, Copy, Debug)]
struct Arrow {
    from: u32,
    to: u32,
    /// Whether the target must be strictly newer, rather than merely not older.
    newer: bool,
    edge: Edge,
}

/// The constraint graph. Versions are numbered first, then points.
#[derive(Debug)]
pub struct Graph {
    versions: u32,
    nodes: u32,
    arrows: Vec<Arrow>,
    pub accesses: Vec<Access>,
}

/// Maximum number of versions from which to search for a short cycle.
const MAX_START_VERSIONS: usize = 16;

/// A view for finding violating cycles through one version. Node `2 n + 1` is node `n` reached by a path that has
/// passed another version or a strict constraint, and node `2 n` is node `n` reached by any other path.
struct CycleView<'g> {
    graph: &'g Graph,
    /// Adjacency lists: the target and the index of each constraint that leaves a node.
    leaving: &'g Rows<(u32, u32)>,
    parts: &'g Components,
    version: u32,
}

impl Digraph for CycleView<'_> {
    fn nodes(&self) -> usize {
        2 * self.leaving.count()
    }

    fn edges_of(&self, node: u32) -> Range<usize> {
        self.leaving.range(node / 2)
    }

    fn follow(&self, node: u32, edge: usize) -> Option<u32> {
        let (to, number) = self.leaving.all()[edge];
        let is_other = to < self.graph.versions && to != self.version;
        let is_violating = node & 1 == 1 || is_other || self.graph.arrows[number as usize].newer;
        let in_same_component = self.parts.together(to, self.version);
        in_same_component.then_some(2 * to + u32::from(is_violating))
    }

    /// Edges out of points add no length, so that paths are measured in versions.
    fn is_free(&self, edge: usize) -> bool {
        let (_, number) = self.leaving.all()[edge];
        let edge = self.graph.arrows[number as usize].edge;
        matches!(edge, Edge::Along | Edge::Leave(_))
    }
}

impl Graph {
    pub fn new(versions: usize) -> Self {
        Self {
            versions: versions as u32,
            nodes: versions as u32,
            arrows: Vec::new(),
            accesses: Vec::new(),
        }
    }

    pub fn point(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    pub fn constraint(&mut self, from: u32, to: u32, newer: bool, edge: Edge) {
        self.arrows.push(Arrow {
            from,
            to,
            newer,
            edge,
        });
    }

    /// Finds a short cycle that no version order can satisfy.
    pub fn contradiction(&self, meter: &mut Meter) -> Result<Option<Vec<Constraint>>, Exhausted> {
        let arrows = (0..).zip(&self.arrows);
        let arrows = arrows.map(|(number, arrow)| (arrow.from, (arrow.to, number)));
        let leaving = &Rows::from_pairs(self.nodes as usize, arrows);
        let parts = &components(leaving, meter)?;
        let part_of = |node: u32| parts.by_node[node as usize] as usize;
        let mut versions_in = vec![0u32; parts.sizes.len()];
        for version in 0..self.versions {
            versions_in[part_of(version)] += 1;
        }
        let mut has_violation: Vec<bool> = versions_in.iter().map(|count| *count > 1).collect();
        for arrow in self.arrows.iter().filter(|arrow| arrow.newer) {
            has_violation[part_of(arrow.from)] |= parts.together(arrow.from, arrow.to);
        }
        let candidates = (0..self.versions).filter(|version| has_violation[part_of(*version)]);
        let mut paths = Paths::new(2 * leaving.count(), meter)?;
        let mut shortest: Option<Path> = None;
        for version in candidates.take(MAX_START_VERSIONS) {
            let view = CycleView {
                graph: self,
                leaving,
                parts,
                version,
            };
            let (begin, end) = (2 * version, 2 * version + 1);
            keep_shorter(
                &mut shortest,
                paths.shortest(&view, begin, end, |_| true, meter)?,
            );
        }
        let cycle = shortest.map(|path| {
            let numbers = path.into_iter().map(|(_, edge)| leaving.all()[edge].1);
            self.constraints(numbers)
        });
        Ok(cycle)
    }

    fn constraints(&self, cycle: impl Iterator<Item = u32>) -> Vec<Constraint> {
        let mut first: Option<Access> = None;
        let mut constraints = Vec::new();
        for number in cycle {
            match self.arrows[number as usize].edge {
                Edge::Initial => constraints.push(Constraint::Initial),
                Edge::Cas(access) => constraints.push(Constraint::Cas(self.accesses[access])),
                Edge::Enter(access) => first = Some(self.accesses[access]),
                Edge::Along => {}
                Edge::Leave(access) => {
                    let second = self.accesses[access];
                    constraints
                        .extend(first.take().map(|first| Constraint::Process(first, second)));
                }
            }
        }
        // Consecutive reads of the same version impose no constraint.
        constraints.retain(|constraint| match constraint {
            Constraint::Process(a, b) => a.version != b.version || b.kind == AccessKind::Write,
            _ => true,
        });
        constraints
    }
}
