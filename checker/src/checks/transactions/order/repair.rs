//! Repairs a candidate version order until it has no dependency cycles.
//!
//! A version order for every object determines all dependencies. If they are acyclic, the model allows the history.
//! Otherwise each strongly connected component is solved as a separate subproblem. If a subproblem has no solution,
//! neither has the history. If it has one, its versions are reordered accordingly and the process repeats with the
//! components that remain.

use super::super::graph::{Graph, Kinds, Node, RW, Restricted, WW};
use super::super::infer::Evidence;
use super::super::intern::TxnId;
use super::candidate::{CandidateOrder, Selection};
use super::constraints::Constraints;
use super::proof;
use super::search::{Solution, search};
use super::subproblem::Subproblem;
use super::versions::Versions;
use super::{SearchResult, TOO_MANY_ORDERS};
use crate::graph::{Components, Paths, components, keep_shorter};
use crate::meter::{Exhausted, Meter};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Maximum number of rounds over the whole history. The same number of local rounds is allowed in addition.
const MAX_ROUNDS: usize = 40;

/// Maximum size of a component that is solved whole. In a larger one, only a short cycle is solved.
const MAX_COMPONENT_SIZE: usize = 400;

/// Number of transactions on each side of a reordered transaction that a local round includes.
const NEIGHBORHOOD: usize = 40;

/// Maximum number of edges from which to search for a short cycle.
const MAX_START_EDGES: usize = 64;

/// Disjoint groups of transactions that have been solved together.
#[derive(Default)]
struct SolvedGroups {
    groups: Vec<BTreeSet<TxnId>>,
    /// The group of each transaction.
    group_of: HashMap<TxnId, usize>,
}

impl SolvedGroups {
    /// Extends `members` with every group that contains one of them.
    fn join(&mut self, members: &mut BTreeSet<TxnId>) {
        let touched = members
            .iter()
            .filter_map(|id| self.group_of.get(id).copied());
        let touched: BTreeSet<usize> = touched.collect();
        for group in touched {
            members.append(&mut self.groups[group]);
        }
    }

    fn keep(&mut self, members: BTreeSet<TxnId>) {
        let group = self.groups.len();
        self.group_of.extend(members.iter().map(|id| (*id, group)));
        self.groups.push(members);
    }
}

/// Searches for an allowed version order, starting from the transaction order `order`.
pub(super) fn repair(
    constraints: Constraints,
    order: &[TxnId],
    data: &impl Evidence,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<SearchResult, Exhausted> {
    let candidate = CandidateOrder::new(order, versions, meter)?;
    let mut positions = vec![0; data.transactions().all.len()];
    for (position, id) in (1..).zip(order) {
        positions[id.at()] = position;
    }
    let mut state = Repair {
        constraints,
        candidate,
        positions,
        together: SolvedGroups::default(),
    };
    let mut local_rounds = MAX_ROUNDS;
    for _ in 0..MAX_ROUNDS {
        let mut cyclic =
            state.cyclic_components(&Selection::All(data.transactions()), data, meter)?;
        if cyclic.is_empty() {
            return Ok(SearchResult::Allowed);
        }
        // New cycles usually appear near the reordered transactions, so check only that neighborhood first.
        while !cyclic.is_empty() {
            let mut moved: BTreeSet<TxnId> = BTreeSet::new();
            for component_txns in cyclic {
                match state.solve_component(component_txns, data, meter)? {
                    Ok(members) => moved.extend(members),
                    Err(result) => return Ok(result),
                }
            }
            if local_rounds == 0 {
                break;
            }
            local_rounds -= 1;
            let near = state.near(&moved, order);
            cyclic = state.cyclic_components(&Selection::Some(near), data, meter)?;
        }
    }
    Ok(SearchResult::Open(TOO_MANY_ORDERS.to_owned()))
}

struct Repair<'v> {
    constraints: Constraints,
    candidate: CandidateOrder<'v>,
    /// The 1-based position of each transaction in the initial order.
    positions: Vec<u32>,
    together: SolvedGroups,
}

impl Repair<'_> {
    /// Returns the transactions of each cyclic component under the current candidate order.
    fn cyclic_components(
        &self,
        selection: &Selection<'_, '_>,
        data: &impl Evidence,
        meter: &mut Meter,
    ) -> Result<Vec<Vec<TxnId>>, Exhausted> {
        let graph = self
            .candidate
            .dependencies(self.constraints, selection, data, meter)?;
        cyclic_components(self.constraints, &graph, selection, meter)
    }

    /// Solves the subproblem made of these transactions, the writers they read from, and the groups they were solved
    /// with before. Returns all its members, or the final answer if no order is found.
    fn solve_component(
        &mut self,
        component_txns: Vec<TxnId>,
        data: &impl Evidence,
        meter: &mut Meter,
    ) -> Result<Result<Vec<TxnId>, SearchResult>, Exhausted> {
        let versions = self.candidate.versions;
        let mut members: BTreeSet<TxnId> = component_txns.into_iter().collect();
        let sources = members.iter().flat_map(|id| versions.reads(*id));
        let sources: Vec<TxnId> = sources
            .filter_map(|read| versions.writer(read.version))
            .collect();
        members.extend(sources);
        self.together.join(&mut members);
        let list: Vec<TxnId> = members.iter().copied().collect();
        let mut subproblem =
            Subproblem::new(self.constraints, list.clone(), data, versions, meter)?;
        for (preference, id) in subproblem.preference.iter_mut().zip(&members) {
            *preference = self.positions[id.at()];
        }
        match search(&subproblem, meter)? {
            Solution::Order(order) => self.candidate.rearrange(&subproblem, &order),
            Solution::Refuted(refutation) => {
                let anomaly = proof::explain(&subproblem, &refutation, data, versions, meter)?;
                return Ok(Err(SearchResult::Forbidden(anomaly)));
            }
            Solution::Open => return Ok(Err(SearchResult::Open(TOO_MANY_ORDERS.to_owned()))),
        }
        self.together.keep(members);
        Ok(Ok(list))
    }

    /// Returns the transactions close to any of `reordered` in the initial order, sorted by id.
    fn near(&self, reordered: &BTreeSet<TxnId>, order: &[TxnId]) -> Vec<TxnId> {
        let mut positions: Vec<usize> = reordered
            .iter()
            .filter_map(|id| (self.positions[id.at()] as usize).checked_sub(1))
            .collect();
        positions.sort_unstable();
        let mut near: Vec<TxnId> = Vec::new();
        let mut next = 0;
        for position in positions {
            let end = order.len().min(position + NEIGHBORHOOD + 1);
            near.extend(&order[next.max(position.saturating_sub(NEIGHBORHOOD)).min(end)..end]);
            next = end;
        }
        near.sort_unstable();
        near
    }
}

/// Returns the transactions of each cyclic strongly connected component, or of a short cycle in it if it is large.
fn cyclic_components(
    constraints: Constraints,
    graph: &Graph,
    selection: &Selection<'_, '_>,
    meter: &mut Meter,
) -> Result<Vec<Vec<TxnId>>, Exhausted> {
    let everything = Restricted {
        graph,
        kinds: Kinds::MAX,
    };
    let parts = components(&everything, meter)?;
    let points = constraints.points.count(selection.count());
    let mut cyclic_components: BTreeMap<u32, Vec<Node>> = BTreeMap::new();
    for node in 0..points as Node {
        if parts.is_cyclic(node) {
            let component = parts.by_node[node as usize];
            cyclic_components.entry(component).or_default().push(node);
        }
    }
    let mut found = Vec::new();
    let mut paths: Option<Paths> = None;
    for nodes in cyclic_components.into_values() {
        let nodes = if nodes.len() > MAX_COMPONENT_SIZE {
            let paths = match &mut paths {
                Some(paths) => paths,
                none => none.insert(Paths::new(graph.nodes(), meter)?),
            };
            short_cycle(&everything, &parts, &nodes, paths, meter)?
        } else {
            nodes
        };
        let nodes = nodes.iter().filter(|node| (**node as usize) < points);
        let mut members: Vec<TxnId> = nodes
            .map(|node| selection.id(constraints.points.transaction(*node)))
            .collect();
        members.sort_unstable();
        members.dedup();
        found.push(members);
    }
    Ok(found)
}

/// Returns the shortest cycle through a sample of the edges that depend on the candidate order.
fn short_cycle(
    graph: &Restricted<'_>,
    parts: &Components,
    nodes: &[Node],
    paths: &mut Paths,
    meter: &mut Meter,
) -> Result<Vec<Node>, Exhausted> {
    let mut shortest: Option<Vec<Node>> = None;
    let candidate_edges = nodes.iter().flat_map(|from| {
        let out = graph.graph.out(*from).iter();
        let inside = out.filter(|(to, kind)| kind & (WW | RW) != 0 && parts.together(*from, *to));
        inside.map(|(to, _)| (*from, *to))
    });
    let candidate_edges: Vec<(Node, Node)> = candidate_edges.collect();
    let stride = candidate_edges.len().div_ceil(MAX_START_EDGES).max(1);
    for (from, to) in candidate_edges.into_iter().step_by(stride) {
        let return_path =
            paths.shortest(graph, to, from, |node| parts.together(node, from), meter)?;
        let cycle = return_path.map(|return_path| {
            let return_path = return_path.into_iter().map(|(node, _)| node);
            [from].into_iter().chain(return_path).collect()
        });
        keep_shorter(&mut shortest, cycle);
    }
    Ok(shortest.unwrap_or_default())
}
