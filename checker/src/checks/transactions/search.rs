//! Searches for dependency cycles, from the most to the least severe.
//!
//! The strongly connected components show whether there is any cycle. Usually there is none, and the search ends there.
//! Otherwise, a cycle through a given edge is found as the shortest path from the edge's target back to its source. The
//! path may use ww edges for G0, ww and wr edges for G1c and G-single, any edges without two adjacent rw for
//! G-nonadjacent, and any edges for G2-item. Except for G-single, such a path exists whenever both ends are in the same
//! component. Each cycle is classified by the kinds of its edges.

use super::anomalies::{AnomalyKind, CycleClass, Scope};
use super::graph::{
    Graph, Kinds, LATE_RW, Node, NonadjacentRw, PROCESS, REALTIME, RW, Restricted, VIA, WR, WW,
};
use super::intern::TxnId;
use crate::graph::{Components, Path, Paths, components};
use crate::meter::{Exhausted, Meter};
use std::collections::{BTreeMap, HashSet};

/// The transactions of a cycle, each with the kind of its edge to the next. The last one leads back to the first.
pub(super) type Cycle = Vec<(TxnId, Kinds)>;

/// Maximum number of cycles to report for each anomaly.
const SHOWN_PER_NAME: usize = 4;

/// Maximum number of edges to traverse in the search for one anomaly.
const MAX_TRAVERSED: usize = 100_000_000;
/// The lower limit that applies once a cycle is known and the search only looks for a shorter one.
const MAX_TRAVERSED_FOR_SHORTER: usize = 2_000_000;

/// The results of the cycle search.
#[derive(Debug, Default)]
pub(super) struct Cycles {
    /// The cycles of each anomaly, shortest first.
    pub cycles: BTreeMap<AnomalyKind, Vec<Cycle>>,
    /// Number of strongly connected components with more than one node.
    pub components: usize,
    /// Number of nodes in the largest component.
    pub largest: u32,
    /// The anomalies whose search reached the work limit without finding a cycle.
    pub incomplete: Vec<AnomalyKind>,
}

/// Searches for cycles. If the budget runs out, `found` keeps the results so far.
pub(super) fn search(graph: Graph, found: &mut Cycles, meter: &mut Meter) -> Result<(), Exhausted> {
    meter.stage("looking for strongly connected components")?;
    let everything = Restricted {
        graph: &graph,
        kinds: Kinds::MAX,
    };
    let whole = components(&everything, meter)?;
    let cyclic = || whole.sizes.iter().filter(|size| **size > 1);
    found.components = cyclic().count();
    found.largest = cyclic().max().copied().unwrap_or(0);
    if found.components == 0 {
        return Ok(());
    }
    let (part, names) = graph.within(&whole, meter)?;
    drop(graph);
    let mut search = CycleSearch {
        paths: Paths::new(2 * part.nodes(), meter)?,
        graph: &part,
        names: &names,
        found,
    };
    for scope in Scope::ALL {
        meter.scoped(|meter| search.within(scope, meter))?;
    }
    Ok(())
}

struct CycleSearch<'g> {
    graph: &'g Graph,
    /// Maps the nodes of `graph` to the original transaction ids.
    names: &'g [Node],
    paths: Paths,
    found: &'g mut Cycles,
}

impl Scope {
    /// Returns the edge kinds that this scope adds, and the kinds that count as rw in it.
    fn kinds(self) -> (Kinds, Kinds) {
        match self {
            Scope::Data => (0, RW),
            Scope::Process => (PROCESS, RW),
            Scope::Realtime => (REALTIME, RW | LATE_RW),
        }
    }
}

/// Classifies a cycle by the kinds of its edges.
pub(super) fn classify(kinds: &[Kinds]) -> AnomalyKind {
    let is_rw = |kind: Kinds| kind & (RW | LATE_RW) != 0;
    let any = |mask: Kinds| kinds.iter().any(|kind| kind & mask != 0);
    let scope = if any(REALTIME | LATE_RW) {
        Scope::Realtime
    } else if any(PROCESS) {
        Scope::Process
    } else {
        Scope::Data
    };
    let next = kinds.iter().cycle().skip(1);
    let adjacent = kinds.iter().zip(next).any(|(a, b)| is_rw(*a) && is_rw(*b));
    let shape = match kinds.iter().filter(|kind| is_rw(**kind)).count() {
        0 if any(WR) => CycleClass::G1c,
        0 => CycleClass::G0,
        1 => CycleClass::GSingle,
        _ if adjacent => CycleClass::G2Item,
        _ => CycleClass::GNonadjacent,
    };
    AnomalyKind::Cycle(shape, scope)
}

impl CycleSearch<'_> {
    fn within(&mut self, scope: Scope, meter: &mut Meter) -> Result<(), Exhausted> {
        let graph = self.graph;
        let (scope_kinds, rw) = scope.kinds();
        let only = |kinds: Kinds| Restricted {
            graph,
            kinds: kinds | scope_kinds,
        };
        let ww = only(WW);
        let parts = components(&ww, meter)?;
        meter.stage("looking for G0 cycles")?;
        self.search_through_edges(
            AnomalyKind::Cycle(CycleClass::G0, scope),
            (WW, &parts),
            |paths, from, to, meter| {
                paths.shortest(&ww, to, from, |node| parts.together(node, from), meter)
            },
            meter,
        )?;
        let base = only(WW | WR);
        let parts = components(&base, meter)?;
        meter.stage("looking for G1c cycles")?;
        self.search_through_edges(
            AnomalyKind::Cycle(CycleClass::G1c, scope),
            (WR, &parts),
            |paths, from, to, meter| {
                paths.shortest(&base, to, from, |node| parts.together(node, from), meter)
            },
            meter,
        )?;
        let full = only(WW | WR | rw);
        let all = components(&full, meter)?;
        meter.stage("looking for G-single cycles")?;
        self.search_through_edges(
            AnomalyKind::Cycle(CycleClass::GSingle, scope),
            (rw, &all),
            |paths, from, to, meter| {
                // Components are numbered in reverse topological order, so a path never leads to a higher number.
                let min_component = parts.by_node[from as usize];
                if parts.by_node[to as usize] < min_component {
                    return Ok(None);
                }
                let allowed = |node: u32| {
                    parts.by_node[node as usize] >= min_component && all.together(node, from)
                };
                paths.shortest(&base, to, from, allowed, meter)
            },
            meter,
        )?;
        let nonadjacent = NonadjacentRw {
            graph,
            kinds: WW | WR | scope_kinds,
            rw,
        };
        let nonadjacent_parts = components(&nonadjacent, meter)?;
        let has_nonadjacent_cycle =
            |from: Node, to: Node| nonadjacent_parts.together(2 * from, 2 * to + 1);
        meter.stage("looking for G-nonadjacent cycles")?;
        self.search_through_edges(
            AnomalyKind::Cycle(CycleClass::GNonadjacent, scope),
            (rw, &all),
            |paths, from, to, meter| {
                if !has_nonadjacent_cycle(from, to) {
                    return Ok(None);
                }
                let allowed = |node: u32| nonadjacent_parts.together(node, 2 * from);
                let return_path =
                    paths.shortest(&nonadjacent, 2 * to + 1, 2 * from, allowed, meter)?;
                let halve = |(node, edge)| (node / 2, edge);
                Ok(return_path.map(|path| path.into_iter().map(halve).collect()))
            },
            meter,
        )?;
        meter.stage("looking for G2-item cycles")?;
        self.search_through_edges(
            AnomalyKind::Cycle(CycleClass::G2Item, scope),
            (rw, &all),
            |paths, from, to, meter| {
                if has_nonadjacent_cycle(from, to) {
                    Ok(None)
                } else {
                    paths.shortest(&full, to, from, |node| all.together(node, from), meter)
                }
            },
            meter,
        )
    }

    /// Returns whether an anomaly already found in a narrower scope implies this one.
    fn is_implied(&self, name: AnomalyKind) -> bool {
        let scope = |name| match name {
            AnomalyKind::Cycle(_, scope) => Some(scope),
            _ => None,
        };
        let mut names = self.found.cycles.keys();
        names.any(|found| scope(*found) != scope(name) && found.implies(name))
    }

    /// Searches for cycles of class `name` through each edge of `kind` that lies within a component. `return_path`
    /// finds a path from the edge's target back to its source.
    fn search_through_edges(
        &mut self,
        name: AnomalyKind,
        (kind, parts): (Kinds, &Components),
        mut return_path: impl FnMut(
            &mut Paths,
            Node,
            Node,
            &mut Meter,
        ) -> Result<Option<Path>, Exhausted>,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        if self.is_implied(name) {
            return Ok(());
        }
        let graph = self.graph;
        let mut involved: HashSet<TxnId> = HashSet::new();
        let mut cycles: Vec<Cycle> = Vec::new();
        let start = self.paths.followed;
        let mut is_complete = true;
        'nodes: for from in 0..graph.nodes() as Node {
            meter.work(1)?;
            if !graph.is_transaction(from) {
                break;
            }
            for &(to, first) in graph.out(from) {
                if first & kind == 0 || !parts.together(from, to) {
                    continue;
                }
                let followed = self.paths.followed - start;
                if !cycles.is_empty() && followed > MAX_TRAVERSED_FOR_SHORTER {
                    break 'nodes;
                }
                if followed > MAX_TRAVERSED {
                    is_complete = false;
                    break 'nodes;
                }
                let Some(path) = return_path(&mut self.paths, from, to, meter)? else {
                    continue;
                };
                let cycle = self.cycle(from, first, &path);
                let kinds: Vec<Kinds> = cycle.iter().map(|(_, kind)| *kind).collect();
                if classify(&kinds) != name {
                    continue;
                }
                // Cycles that share transactions usually have the same cause, so keep only the shortest.
                let shares = cycle.iter().any(|(id, _)| involved.contains(id));
                if shares && cycles.iter().any(|other| other.len() <= cycle.len()) {
                    continue;
                }
                involved.extend(cycle.iter().map(|(id, _)| *id));
                let is_short = cycle.len() == 2;
                cycles.push(cycle);
                if is_short
                    && cycles.iter().filter(|cycle| cycle.len() == 2).count() >= SHOWN_PER_NAME
                {
                    break 'nodes;
                }
            }
        }
        if !is_complete && cycles.is_empty() {
            self.found.incomplete.push(name);
        }
        cycles.sort_by_key(Vec::len);
        cycles.dedup();
        cycles.truncate(SHOWN_PER_NAME);
        if !cycles.is_empty() {
            self.found.cycles.insert(name, cycles);
        }
        Ok(())
    }

    /// Builds the cycle formed by an edge and a path back to its source, omitting junction nodes.
    fn cycle(&self, from: Node, first: Kinds, return_path: &[(Node, usize)]) -> Cycle {
        let name = |node: Node| TxnId(self.names[node as usize]);
        let mut cycle = vec![(name(from), first)];
        for (node, edge) in return_path {
            let (_, kind) = self.graph.edge(*edge);
            debug_assert_eq!(self.graph.is_transaction(*node), kind != VIA);
            if self.graph.is_transaction(*node) {
                cycle.push((name(*node), kind));
            }
        }
        cycle
    }
}

#[cfg(test)]
mod tests {
    use super::super::graph::Builder;
    use super::*;
    use crate::Budget;
    use rand::{RngExt, SeedableRng};
    use rand_pcg::Pcg64Mcg;

    type Edges = Vec<(u32, u32, Kinds)>;

    fn random(rng: &mut Pcg64Mcg) -> (u32, Edges) {
        let nodes = rng.random_range(2..7u32);
        let mut edges = Edges::new();
        for _ in 0..rng.random_range(1..3 * nodes) {
            let (a, b) = (rng.random_range(0..nodes), rng.random_range(0..nodes));
            if a == b {
                continue;
            }
            match rng.random_range(0..10) {
                0..=2 => edges.push((a, b, WW)),
                3..=4 => edges.push((a, b, WR)),
                5..=7 => edges.push((a, b, RW)),
                8 => edges.push((a, b, LATE_RW)),
                // Real-time order is acyclic, and process order is a subset of it.
                _ => {
                    edges.push((a.min(b), a.max(b), REALTIME));
                    if rng.random_bool(0.5) {
                        edges.push((a.min(b), a.max(b), PROCESS));
                    }
                }
            }
        }
        (nodes, edges)
    }

    fn found(nodes: u32, edges: &Edges) -> Cycles {
        let mut builder = Builder::new(nodes as usize);
        for (at, (from, to, kind)) in edges.iter().enumerate() {
            if at % 3 == 0 {
                let junction = builder.junction();
                builder.edge(*from, junction, *kind);
                builder.edge(junction, *to, VIA);
            } else {
                builder.edge(*from, *to, *kind);
            }
        }
        let mut meter = Meter::new(Budget::default());
        let graph = builder.build(&mut meter).unwrap();
        let mut found = Cycles::default();
        search(graph, &mut found, &mut meter).unwrap();
        found
    }

    /// Enumerates all simple cycles, and returns the shortest length for each anomaly.
    fn all_cycles(nodes: u32, edges: &Edges) -> BTreeMap<AnomalyKind, usize> {
        fn extend(
            edges: &Edges,
            path: &mut Vec<(u32, Kinds)>,
            at: u32,
            cycles: &mut BTreeMap<AnomalyKind, usize>,
        ) {
            for (_, to, kind) in edges.iter().filter(|(from, ..)| *from == at) {
                let start = path.first().map_or(at, |(node, _)| *node);
                if *to < start || path.iter().any(|(node, _)| node == to && *to != start) {
                    continue;
                }
                path.push((at, *kind));
                if *to == start {
                    let kinds: Vec<Kinds> = path.iter().map(|(_, kind)| *kind).collect();
                    let length = cycles.entry(classify(&kinds)).or_insert(usize::MAX);
                    *length = (*length).min(kinds.len());
                } else {
                    extend(edges, path, *to, cycles);
                }
                path.pop();
            }
        }
        let mut cycles = BTreeMap::new();
        for start in 0..nodes {
            extend(edges, &mut Vec::new(), start, &mut cycles);
        }
        cycles
    }

    #[test]
    fn every_anomaly_of_a_small_graph_is_covered_by_a_shortest_witness() {
        for seed in 0..6_000 {
            let (nodes, edges) = random(&mut Pcg64Mcg::seed_from_u64(seed));
            let (found, all) = (found(nodes, &edges), all_cycles(nodes, &edges));
            for name in all.keys() {
                let is_covered = found
                    .cycles
                    .keys()
                    .any(|more_severe| more_severe.implies(*name));
                assert!(is_covered, "seed {seed}: {name} in {edges:?}: {found:?}");
            }
            for (name, cycles) in &found.cycles {
                for cycle in cycles {
                    for (at, (from, kind)) in cycle.iter().enumerate() {
                        let (to, _) = cycle[(at + 1) % cycle.len()];
                        assert!(edges.contains(&(from.0, to.0, *kind)), "seed {seed}");
                    }
                }
                let AnomalyKind::Cycle(shape, _) = name else {
                    panic!("{name} is not a cycle");
                };
                let is_exact = matches!(
                    shape,
                    CycleClass::G0 | CycleClass::G1c | CycleClass::GSingle
                );
                if let Some(shortest) = all.get(name).filter(|_| is_exact) {
                    assert_eq!(cycles[0].len(), *shortest, "seed {seed}: {name} {edges:?}");
                }
            }
        }
    }

    #[test]
    fn cycles_are_classified_by_their_edges() {
        for (kinds, name) in [
            (&[WW, WW][..], "G0"),
            (&[WW, WR], "G1c"),
            (&[RW, WW, WR], "G-single"),
            (&[RW, WR, RW, WW], "G-nonadjacent"),
            (&[RW, WR, WW, RW], "G2-item"),
            (&[WW, PROCESS], "G0-process"),
            (&[RW, REALTIME], "G-single-realtime"),
            (&[LATE_RW, WR], "G-single-realtime"),
        ] {
            assert_eq!(classify(kinds).to_string(), name);
        }
    }
}
