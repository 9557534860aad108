//! The dependency graph of the transactions (Adya's direct serialization graph).
//!
//! When many transactions precede many others for the same reason, as in real-time order, one edge per pair would be
//! quadratic. Such dependencies are routed through *junctions*: auxiliary nodes that represent no transaction. An edge
//! into a junction carries the kind of the dependency, and edges out of it are [`VIA`]. A path from one transaction
//! through junctions to another is a single dependency, with the kind of its first edge.

use super::intern::TxnId;
use crate::graph::{Components, Digraph, Rows};
use crate::meter::{Exhausted, Meter};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;

/// Why one transaction must come before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EdgeKind {
    /// Write dependency: the second transaction overwrote a write of the first.
    Ww,
    /// Read dependency: the second transaction read a write of the first.
    Wr,
    /// Anti-dependency: the second transaction overwrote a version that the first read.
    Rw,
    /// The same process executed the first transaction and then the second.
    Process,
    /// The first transaction completed before the second was invoked.
    Realtime,
}

/// A set of edge kinds.
pub(super) type Kinds = u8;

pub(super) const WW: Kinds = 1;
pub(super) const WR: Kinds = 2;
pub(super) const RW: Kinds = 4;
pub(super) const PROCESS: Kinds = 8;
pub(super) const REALTIME: Kinds = 16;
/// An edge out of a junction. Any search that can enter the junction may follow it.
pub(super) const VIA: Kinds = 32;
/// An rw edge inferred from real time: the version that was read was written before the second transaction began.
pub(super) const LATE_RW: Kinds = 64;

/// A transaction or a junction. Junctions are numbered after all transactions.
pub(super) type Node = u32;

#[derive(Clone, Copy, Debug)]
struct Edge {
    from: Node,
    to: Node,
    kind: Kinds,
}

/// Collects the edges of a [`Graph`].
#[derive(Debug)]
pub(super) struct Builder {
    transactions: u32,
    nodes: u32,
    edges: Vec<Edge>,
    charged: usize,
}

/// A dependency graph, stored as adjacency lists.
#[derive(Debug)]
pub(super) struct Graph {
    transactions: u32,
    edges: Rows<(Node, Kinds)>,
}

/// A view of a graph that contains only the given kinds of edges.
pub(super) struct Restricted<'g> {
    pub graph: &'g Graph,
    pub kinds: Kinds,
}

/// A view of a graph in which no path has two adjacent rw edges. Node `2 n + 1` is node `n` reached by an rw edge, and
/// node `2 n` is node `n` reached by any other dependency.
pub(super) struct NonadjacentRw<'g> {
    pub graph: &'g Graph,
    /// The allowed kinds other than rw.
    pub kinds: Kinds,
    /// The kinds that count as rw.
    pub rw: Kinds,
}

impl EdgeKind {
    pub(crate) const ALL: [EdgeKind; 5] = [
        EdgeKind::Ww,
        EdgeKind::Wr,
        EdgeKind::Rw,
        EdgeKind::Process,
        EdgeKind::Realtime,
    ];

    pub(super) fn from_mask(kind: Kinds) -> Option<Self> {
        match kind {
            WW => Some(EdgeKind::Ww),
            WR => Some(EdgeKind::Wr),
            RW | LATE_RW => Some(EdgeKind::Rw),
            PROCESS => Some(EdgeKind::Process),
            REALTIME => Some(EdgeKind::Realtime),
            _ => None,
        }
    }
}

impl fmt::Display for EdgeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            EdgeKind::Ww => "ww",
            EdgeKind::Wr => "wr",
            EdgeKind::Rw => "rw",
            EdgeKind::Process => "process",
            EdgeKind::Realtime => "realtime",
        })
    }
}

impl Builder {
    pub fn new(transactions: usize) -> Self {
        Self {
            transactions: transactions as u32,
            nodes: transactions as u32,
            edges: Vec::new(),
            charged: 0,
        }
    }

    pub fn junction(&mut self) -> Node {
        self.nodes += 1;
        self.nodes - 1
    }

    pub fn edge(&mut self, from: Node, to: Node, kind: Kinds) {
        debug_assert_ne!(from, to, "a transaction does not depend on itself");
        self.edges.push(Edge { from, to, kind });
    }

    /// Adds a dependency of the given kind from every source to every target other than itself. `targets` must be
    /// distinct and sorted.
    ///
    /// The space needed is linear in the number of sources and targets. For targets t1 ... tn, two chains of junctions
    /// are built: the i-th junction of one reaches t1 ... ti, and that of the other reaches ti ... tn. A source that is
    /// itself the target ti enters the first chain at i - 1 and the second at i + 1.
    pub fn fan(&mut self, sources: &[(TxnId, Kinds)], targets: &[TxnId]) {
        if sources.len() <= 2 || targets.len() <= 2 {
            for (source, kind) in sources {
                for target in targets.iter().filter(|target| *target != source) {
                    self.edge(source.0, target.0, *kind);
                }
            }
            return;
        }
        let upwards: Vec<Node> = targets.iter().map(|_| self.junction()).collect();
        for at in (0..targets.len()).rev() {
            self.edge(upwards[at], targets[at].0, VIA);
            if at + 1 < targets.len() {
                self.edge(upwards[at], upwards[at + 1], VIA);
            }
        }
        let mut downwards: Vec<Node> = Vec::new();
        for (source, kind) in sources {
            let Ok(at) = targets.binary_search(source) else {
                self.edge(source.0, upwards[0], *kind);
                continue;
            };
            if downwards.is_empty() {
                for target in targets {
                    let junction = self.junction();
                    self.edge(junction, target.0, VIA);
                    if let Some(below) = downwards.last() {
                        self.edge(junction, *below, VIA);
                    }
                    downwards.push(junction);
                }
            }
            if at > 0 {
                self.edge(source.0, downwards[at - 1], *kind);
            }
            if at + 1 < targets.len() {
                self.edge(source.0, upwards[at + 1], *kind);
            }
        }
    }

    /// Charges the meter for the edges added since the last call.
    pub fn settle(&mut self, meter: &mut Meter) -> Result<(), Exhausted> {
        let grown = self.edges.capacity() - self.charged.min(self.edges.capacity());
        self.charged = self.edges.capacity();
        meter.reserve::<Edge>(grown)
    }

    pub fn build(mut self, meter: &mut Meter) -> Result<Graph, Exhausted> {
        meter.stage("building the dependency graph")?;
        self.settle(meter)?;
        meter.reserve::<u32>(self.nodes as usize + 1)?;
        meter.reserve::<(Node, Kinds)>(self.edges.len())?;
        let edges = self.edges.iter();
        let edges = edges.map(|edge| (edge.from, (edge.to, edge.kind)));
        let graph = Graph {
            transactions: self.transactions,
            edges: Rows::from_pairs(self.nodes as usize, edges),
        };
        meter.release::<Edge>(self.charged);
        Ok(graph)
    }
}

impl Graph {
    /// Returns the number of nodes, including junctions.
    pub fn nodes(&self) -> usize {
        self.edges.count()
    }

    pub fn edges(&self) -> usize {
        self.edges.all().len()
    }

    pub fn is_transaction(&self, node: Node) -> bool {
        node < self.transactions
    }

    pub fn out(&self, node: Node) -> &[(Node, Kinds)] {
        self.edges.row(node)
    }

    /// Returns the target and the kind of an edge.
    pub fn edge(&self, edge: usize) -> (Node, Kinds) {
        self.edges.all()[edge]
    }

    /// Returns the subgraph made of the components with more than one node, and a map from its nodes to the nodes of
    /// this graph. Transactions are still numbered before junctions.
    pub fn within(
        &self,
        components: &Components,
        meter: &mut Meter,
    ) -> Result<(Graph, Vec<Node>), Exhausted> {
        const OUTSIDE: Node = Node::MAX;
        let retained = (0..self.nodes() as Node).filter(|node| components.is_cyclic(*node));
        let retained: Vec<Node> = retained.collect();
        meter.reserve::<Node>(retained.len() + self.nodes())?;
        let mut renamed = vec![OUTSIDE; self.nodes()];
        for (at, node) in retained.iter().enumerate() {
            renamed[*node as usize] = at as Node;
        }
        let transactions = retained.partition_point(|node| self.is_transaction(*node));
        let mut part = Builder::new(transactions);
        part.nodes = retained.len() as u32;
        for (at, node) in retained.iter().enumerate() {
            for (target, kind) in self.out(*node) {
                if components.together(*target, *node) {
                    part.edge(at as Node, renamed[*target as usize], *kind);
                }
            }
        }
        meter.release::<Node>(self.nodes());
        Ok((part.build(meter)?, retained))
    }
}

impl Digraph for Restricted<'_> {
    fn nodes(&self) -> usize {
        self.graph.nodes()
    }

    fn edges_of(&self, node: u32) -> Range<usize> {
        self.graph.edges.range(node)
    }

    fn follow(&self, _: u32, edge: usize) -> Option<u32> {
        let (target, kind) = self.graph.edge(edge);
        (kind & (self.kinds | VIA) != 0).then_some(target)
    }

    /// Edges out of a junction add no length, since they continue the edge that entered it.
    fn is_free(&self, edge: usize) -> bool {
        self.graph.edge(edge).1 == VIA
    }
}

impl Digraph for NonadjacentRw<'_> {
    fn nodes(&self) -> usize {
        2 * self.graph.nodes()
    }

    fn edges_of(&self, node: u32) -> Range<usize> {
        self.graph.edges.range(node / 2)
    }

    fn follow(&self, node: u32, edge: usize) -> Option<u32> {
        let (target, kind) = self.graph.edge(edge);
        let after_rw = node & 1;
        if kind == VIA {
            Some(2 * target + after_rw)
        } else if kind & self.rw != 0 {
            (after_rw == 0).then_some(2 * target + 1)
        } else {
            (kind & self.kinds != 0).then_some(2 * target)
        }
    }

    fn is_free(&self, edge: usize) -> bool {
        self.graph.edge(edge).1 == VIA
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Returns the dependencies between transactions, with junctions collapsed.
    fn dependencies(graph: &Graph) -> BTreeSet<(Node, Node, Kinds)> {
        let mut found = BTreeSet::new();
        for from in 0..graph.transactions {
            for (first, kind) in graph.out(from) {
                let mut open = vec![*first];
                while let Some(node) = open.pop() {
                    if graph.is_transaction(node) {
                        found.insert((from, node, *kind));
                    } else {
                        open.extend(graph.out(node).iter().map(|(target, _)| target));
                    }
                }
            }
        }
        found
    }

    #[test]
    fn a_fan_joins_every_source_with_every_other_target() {
        for sources in 0..64u32 {
            for targets in 0..64u32 {
                let ids = |bits: u32| (0..6).filter(move |at| bits >> at & 1 == 1).map(TxnId);
                let from: Vec<(TxnId, Kinds)> = ids(sources)
                    .map(|id| (id, if id.0 % 2 == 0 { RW } else { WW }))
                    .collect();
                let to: Vec<TxnId> = ids(targets).collect();
                let mut builder = Builder::new(6);
                builder.fan(&from, &to);
                let graph = builder
                    .build(&mut Meter::new(crate::Budget::default()))
                    .unwrap();
                let expected: BTreeSet<_> = from
                    .iter()
                    .flat_map(|(source, kind)| to.iter().map(move |to| (source.0, to.0, *kind)))
                    .filter(|(source, target, _)| source != target)
                    .collect();
                assert_eq!(dependencies(&graph), expected, "{from:?} {to:?}");
            }
        }
    }

    #[test]
    fn a_fan_needs_a_linear_number_of_edges() {
        let mut builder = Builder::new(10_000);
        let targets: Vec<TxnId> = (0..10_000).map(TxnId).collect();
        let sources: Vec<_> = targets.iter().map(|id| (*id, RW)).collect();
        builder.fan(&sources, &targets);
        assert!(builder.edges.len() < 80_000);
    }

    #[test]
    fn the_nonadjacent_view_has_no_cycles_with_adjacent_rw() {
        let cyclic = |kinds: [Kinds; 4]| {
            let meter = &mut Meter::new(crate::Budget::default());
            let mut builder = Builder::new(4);
            for (at, kind) in (0..).zip(kinds) {
                builder.edge(at, (at + 1) % 4, kind);
            }
            let apart = NonadjacentRw {
                graph: &builder.build(meter).unwrap(),
                kinds: WW,
                rw: RW,
            };
            let found = crate::graph::components(&apart, meter).unwrap();
            found.sizes.iter().any(|size| *size > 1)
        };
        assert!(cyclic([RW, WW, RW, WW]));
        assert!(cyclic([RW, WW, WW, WW]));
        assert!(!cyclic([RW, RW, WW, WW]));
        assert!(!cyclic([RW, WW, WW, RW]));
    }
}
