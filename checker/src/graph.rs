//! Algorithms on directed graphs with numbered nodes: topological sort, strongly connected components and shortest
//! paths.
//!
//! Nothing is recursive, because a path may have millions of nodes. The algorithms accept any [`Digraph`]: a plain
//! graph ([`Rows`] of edges), a subgraph, or a product graph whose nodes also record how they were reached.

use crate::meter::{Exhausted, Meter};
use crate::verdict::Budget;
use std::ops::Range;

/// A directed graph with nodes 0 to n - 1 and numbered edges.
pub(crate) trait Digraph {
    fn nodes(&self) -> usize;
    /// Returns the numbers of a node's outgoing edges. [`follow`](Self::follow) may filter out some of them.
    fn edges_of(&self, node: u32) -> Range<usize>;
    fn follow(&self, node: u32, edge: usize) -> Option<u32>;

    /// Returns whether an edge has length zero.
    fn is_free(&self, _edge: usize) -> bool {
        false
    }
}

/// A list of variable-length rows in one allocation (compressed sparse row layout).
#[derive(Debug, Default)]
pub(crate) struct Rows<T> {
    starts: Vec<u32>,
    all: Vec<T>,
}

impl<T: Copy + Default> Rows<T> {
    /// Builds `count` rows from `(row, item)` pairs. Items keep their relative order within a row.
    pub fn from_pairs(count: usize, items: impl Iterator<Item = (u32, T)> + Clone) -> Self {
        let mut starts = vec![0u32; count + 1];
        items
            .clone()
            .for_each(|(row, _)| starts[row as usize + 1] += 1);
        for row in 0..count {
            starts[row + 1] += starts[row];
        }
        let mut all = vec![T::default(); starts[count] as usize];
        // Each row's start serves as its write cursor, and ends up at the start of the next row ...
        items.for_each(|(row, item)| {
            let next = &mut starts[row as usize];
            all[*next as usize] = item;
            *next += 1;
        });
        // ... so shift the starts by one to restore them.
        starts.rotate_right(1);
        starts[0] = 0;
        Self { starts, all }
    }

    /// Creates an empty list, to be filled row by row.
    pub fn new() -> Self {
        Self::with_capacity(0, 0)
    }

    pub fn with_capacity(rows: usize, items: usize) -> Self {
        let mut starts = Vec::with_capacity(rows + 1);
        starts.push(0);
        Self {
            starts,
            all: Vec::with_capacity(items),
        }
    }

    /// Returns the combined capacity for rows and items.
    pub fn capacity(&self) -> usize {
        self.starts.capacity() + self.all.capacity()
    }

    #[inline]
    pub fn push_row(&mut self, items: &[T]) {
        self.all.extend_from_slice(items);
        self.end_row();
    }

    pub fn push(&mut self, item: T) {
        self.all.push(item);
    }

    pub fn end_row(&mut self) {
        self.starts.push(self.all.len() as u32);
    }

    pub fn sort_each(&mut self)
    where
        T: Ord,
    {
        for row in self.starts.windows(2) {
            self.all[row[0] as usize..row[1] as usize].sort_unstable();
        }
    }

    pub fn row(&self, row: u32) -> &[T] {
        &self.all[self.range(row)]
    }

    /// Returns the range of a row's items in [`all`](Self::all).
    pub fn range(&self, row: u32) -> Range<usize> {
        self.starts[row as usize] as usize..self.starts[row as usize + 1] as usize
    }

    /// Returns all items, row by row.
    pub fn all(&self) -> &[T] {
        &self.all
    }

    pub fn set(&mut self, index: usize, item: T) {
        self.all[index] = item;
    }

    pub fn count(&self) -> usize {
        self.starts.len() - 1
    }
}

/// An adjacency list: each row holds the target and the label of a node's outgoing edges.
impl<L: Copy + Default> Digraph for Rows<(u32, L)> {
    fn nodes(&self) -> usize {
        self.count()
    }

    fn edges_of(&self, node: u32) -> Range<usize> {
        self.range(node)
    }

    fn follow(&self, _: u32, edge: usize) -> Option<u32> {
        Some(self.all[edge].0)
    }
}

/// Sorts the nodes topologically (Kahn 1962). Nodes that are on a cycle or reachable from one are omitted. `visit_edge` is
/// called for each edge, after all edges into its source.
pub(crate) fn topological_order(
    graph: &impl Digraph,
    mut visit_edge: impl FnMut(u32, u32, &mut Meter) -> Result<(), Exhausted>,
    meter: &mut Meter,
) -> Result<Vec<u32>, Exhausted> {
    let nodes = graph.nodes() as u32;
    let next = |node: u32| {
        let edges = graph.edges_of(node);
        edges.filter_map(move |edge| graph.follow(node, edge))
    };
    let mut in_degree = vec![0u32; nodes as usize];
    for to in (0..nodes).flat_map(next) {
        in_degree[to as usize] += 1;
    }
    let mut order: Vec<u32> = Vec::with_capacity(nodes as usize);
    order.extend((0..nodes).filter(|node| in_degree[*node as usize] == 0));
    let mut done = 0;
    while let Some(node) = order.get(done).copied() {
        done += 1;
        meter.work(1)?;
        for to in next(node) {
            visit_edge(node, to, meter)?;
            in_degree[to as usize] -= 1;
            if in_degree[to as usize] == 0 {
                order.push(to);
            }
        }
    }
    Ok(order)
}

/// The strongly connected component of each node. Components are numbered in reverse topological order, so a path never
/// leads to a component with a greater number.
#[derive(Debug)]
pub(crate) struct Components {
    pub by_node: Vec<u32>,
    pub sizes: Vec<u32>,
}

impl Components {
    pub fn together(&self, a: u32, b: u32) -> bool {
        self.by_node[a as usize] == self.by_node[b as usize]
    }

    /// Returns whether a node is on a cycle with other nodes.
    pub fn is_cyclic(&self, node: u32) -> bool {
        self.sizes[self.by_node[node as usize] as usize] > 1
    }
}

const UNVISITED: u32 = u32::MAX;

/// Finds the strongly connected components (Tarjan 1972).
pub(crate) fn components(graph: &impl Digraph, meter: &mut Meter) -> Result<Components, Exhausted> {
    let nodes = graph.nodes();
    // Words per node: component, lowlink, node stack, DFS stack (two words), and size.
    let reserved_words = 6 * nodes;
    meter.reserve::<u32>(reserved_words)?;
    let mut by_node = vec![UNVISITED; nodes];
    // The lowlink of each node. A node whose component is known has left the stack.
    let mut lowlink = vec![UNVISITED; nodes];
    let mut sizes = Vec::new();
    let mut stack: Vec<u32> = Vec::new();
    // The DFS stack: each entry is a node, its next edge, and its discovery index.
    let mut dfs_stack: Vec<(u32, u32, u32)> = Vec::new();
    let mut order = 0;
    for root in 0..nodes as u32 {
        if lowlink[root as usize] != UNVISITED {
            continue;
        }
        let mut entered = Some(root);
        loop {
            if let Some(node) = entered.take() {
                dfs_stack.push((node, graph.edges_of(node).start as u32, order));
                lowlink[node as usize] = order;
                stack.push(node);
                order += 1;
            }
            let Some((node, next, discovery_index)) = dfs_stack.last_mut() else {
                break;
            };
            let (node, end) = (*node, graph.edges_of(*node).end as u32);
            let first = *next;
            while *next < end && entered.is_none() {
                let edge = *next;
                *next += 1;
                let Some(target) = graph.follow(node, edge as usize) else {
                    continue;
                };
                let seen = lowlink[target as usize];
                if seen == UNVISITED {
                    entered = Some(target);
                } else if by_node[target as usize] == UNVISITED {
                    lowlink[node as usize] = lowlink[node as usize].min(seen);
                }
            }
            meter.work((*next - first) as usize + 1)?;
            if entered.is_some() {
                continue;
            }
            let discovery_index = *discovery_index;
            dfs_stack.pop();
            let reached = lowlink[node as usize];
            if let Some((parent, ..)) = dfs_stack.last() {
                let lowlink = &mut lowlink[*parent as usize];
                *lowlink = (*lowlink).min(reached);
            }
            if reached == discovery_index {
                let component = sizes.len() as u32;
                let mut size = 0;
                while let Some(member) = stack.pop() {
                    by_node[member as usize] = component;
                    size += 1;
                    if member == node {
                        break;
                    }
                }
                sizes.push(size);
            }
        }
    }
    meter.release::<u32>(reserved_words - nodes - sizes.len().min(nodes));
    Ok(Components { by_node, sizes })
}

/// A sequence of nodes, each with its outgoing edge. The last edge leads to the path's target, or closes the cycle.
pub(crate) type Path = Vec<(u32, usize)>;

/// Reusable buffers for shortest-path searches in one graph. A search takes time only for the nodes that it visits.
#[derive(Debug)]
pub(crate) struct Paths {
    /// The search that last wrote each node's entries.
    search: Vec<u32>,
    length: Vec<u32>,
    /// Each node's predecessor and the edge from it.
    predecessor: Vec<(u32, u32)>,
    searches: u32,
    /// Total number of edges followed in all searches.
    pub followed: usize,
}

impl Paths {
    pub fn new(nodes: usize, meter: &mut Meter) -> Result<Self, Exhausted> {
        meter.reserve::<(u32, u32, (u32, u32))>(nodes)?;
        Ok(Self {
            search: vec![0; nodes],
            length: vec![0; nodes],
            predecessor: vec![(0, 0); nodes],
            searches: 0,
            followed: 0,
        })
    }

    /// Finds a shortest path with at least one edge by breadth-first search, visiting only `allowed` nodes.
    pub fn shortest(
        &mut self,
        graph: &impl Digraph,
        from: u32,
        to: u32,
        allowed: impl Fn(u32) -> bool,
        meter: &mut Meter,
    ) -> Result<Option<Path>, Exhausted> {
        self.searches += 1;
        let (mut level, mut next) = (vec![from], Vec::new());
        let mut length = 0;
        let mut has_left_start = false;
        // Only a cycle may return to its start.
        if from != to {
            self.reach(from, 0, (from, 0));
        }
        while !level.is_empty() {
            while let Some(node) = level.pop() {
                if std::mem::replace(&mut has_left_start, true) {
                    if self.length[node as usize] < length {
                        continue;
                    }
                    if node == to {
                        return Ok(Some(self.path(from, to)));
                    }
                }
                let edges = graph.edges_of(node);
                self.followed += edges.len() + 1;
                meter.work(edges.len() + 1)?;
                for edge in edges {
                    let Some(target) = graph.follow(node, edge) else {
                        continue;
                    };
                    if !allowed(target) {
                        continue;
                    }
                    let is_free = graph.is_free(edge);
                    let reached = length + u32::from(!is_free);
                    let is_known = self.search[target as usize] == self.searches;
                    if !is_known || reached < self.length[target as usize] {
                        self.reach(target, reached, (node, edge as u32));
                        if is_free { &mut level } else { &mut next }.push(target);
                    }
                }
            }
            std::mem::swap(&mut level, &mut next);
            length += 1;
        }
        Ok(None)
    }

    fn reach(&mut self, node: u32, length: u32, predecessor: (u32, u32)) {
        self.search[node as usize] = self.searches;
        self.length[node as usize] = length;
        self.predecessor[node as usize] = predecessor;
    }

    fn path(&self, from: u32, to: u32) -> Path {
        let mut path = Path::new();
        let mut node = to;
        while path.is_empty() || node != from {
            let (predecessor, edge) = self.predecessor[node as usize];
            path.push((predecessor, edge as usize));
            node = predecessor;
        }
        path.reverse();
        path
    }
}

/// Maximum number of start nodes from which to search for a short cycle.
const MAX_START_NODES: usize = 32;
/// No further search is started after this many edges have been followed.
const MAX_FOLLOWED_EDGES: usize = 500_000;

/// Returns the shortest cycle through a sample of the nodes, or `None` if the graph is acyclic. The graph must have no
/// self-loops.
pub(crate) fn short_cycle(
    graph: &impl Digraph,
    meter: &mut Meter,
) -> Result<Option<Path>, Exhausted> {
    meter.scoped(|meter| {
        let sccs = components(graph, meter)?;
        let mut paths = Paths::new(graph.nodes(), meter)?;
        let mut shortest: Option<Path> = None;
        let nodes = 0..graph.nodes() as u32;
        for node in nodes
            .filter(|node| sccs.is_cyclic(*node))
            .take(MAX_START_NODES)
        {
            let within = |other| sccs.together(node, other);
            let cycle = paths.shortest(graph, node, node, within, meter)?;
            keep_shorter(&mut shortest, cycle);
            if shortest.as_ref().is_some_and(|cycle| cycle.len() <= 2)
                || paths.followed > MAX_FOLLOWED_EDGES
            {
                break;
            }
        }
        Ok(shortest)
    })
}

/// Replaces `known` by `other` if that is strictly shorter.
pub(crate) fn keep_shorter<T>(known: &mut Option<Vec<T>>, other: Option<Vec<T>>) {
    let length = |path: &Option<Vec<T>>| path.as_ref().map_or(usize::MAX, Vec::len);
    if length(&other) < length(known) {
        *known = other;
    }
}

/// Returns a shortest path, or an empty one if there is none. This is for one-off queries, such as building a message.
pub(crate) fn shortest(graph: &impl Digraph, from: u32, to: u32) -> Path {
    let meter = &mut Meter::new(Budget::UNLIMITED);
    let path = Paths::new(graph.nodes(), meter)
        .and_then(|mut paths| paths.shortest(graph, from, to, |_| true, meter));
    path.ok().flatten().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng};

    fn found(nodes: usize, edges: &[(u32, u32)]) -> Components {
        let edges = edges.iter().map(|(from, to)| (*from, (*to, ())));
        let graph = Rows::from_pairs(nodes, edges);
        components(&graph, &mut Meter::new(Budget::default())).unwrap()
    }

    #[test]
    fn components_are_those_of_mutual_reachability() {
        let mut rng = rand_pcg::Pcg64Mcg::seed_from_u64(1);
        for _ in 0..500 {
            let nodes = rng.random_range(1..9usize);
            let mut reach = vec![vec![false; nodes]; nodes];
            let mut edges = Vec::new();
            for _ in 0..rng.random_range(0..2 * nodes) {
                let (a, b) = (rng.random_range(0..nodes), rng.random_range(0..nodes));
                if a != b {
                    edges.push((a as u32, b as u32));
                    reach[a][b] = true;
                }
            }
            for via in 0..nodes {
                for a in 0..nodes {
                    for b in 0..nodes {
                        reach[a][b] |= reach[a][via] && reach[via][b];
                    }
                }
            }
            let found = found(nodes, &edges);
            for (a, reached) in reach.iter().enumerate() {
                for (b, is_reached) in reached.iter().enumerate() {
                    let together = a == b || (*is_reached && reach[b][a]);
                    assert_eq!(found.together(a as u32, b as u32), together, "{edges:?}");
                    assert!(
                        !is_reached || found.by_node[a] >= found.by_node[b],
                        "{edges:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_ring_of_a_million_is_one_component() {
        let n = 1_000_000;
        let edges: Vec<_> = (0..n).map(|at| (at, (at + 1) % n)).collect();
        assert_eq!(found(n as usize, &edges).sizes, [n]);
    }
}
