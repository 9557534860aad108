//! A graph of ordering constraints, with cycle detection.

use crate::graph::{Rows, short_cycle, topological_order};
use crate::meter::{Exhausted, Meter};

/// A precedence graph. Besides the items to order, it can have auxiliary nodes: "all of A precede all of B" then takes
/// |A| + |B| edges through one such node.
#[derive(Debug, Default)]
pub(crate) struct Precedence {
    nodes: u32,
    edges: Vec<(u32, u32)>,
}

impl Precedence {
    pub fn node(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    pub fn before(&mut self, first: u32, second: u32) {
        self.edges.push((first, second));
    }

    /// Returns a cycle, starting at its lowest-numbered node, or `None` if the graph is acyclic.
    pub fn find_cycle(&self, meter: &mut Meter) -> Result<Option<Vec<u32>>, Exhausted> {
        meter.stage("ordering the operations")?;
        meter.reserve::<u32>(2 * self.edges.len() + 8 * self.nodes as usize)?;
        let edges = self.edges.iter().map(|(from, to)| (*from, (*to, ())));
        let graph = Rows::from_pairs(self.nodes as usize, edges);
        if topological_order(&graph, |_, _, _| Ok(()), meter)?.len() == graph.count() {
            return Ok(None);
        }
        let cycle = short_cycle(&graph, meter)?;
        Ok(cycle.map(|cycle| {
            let mut cycle: Vec<u32> = cycle.into_iter().map(|(node, _)| node).collect();
            let first = (0..cycle.len()).min_by_key(|at| cycle[*at]);
            cycle.rotate_left(first.unwrap_or(0));
            cycle
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Budget;
    use rand::{RngExt, SeedableRng};

    fn cycle(nodes: u32, edges: &[(u32, u32)]) -> Option<Vec<u32>> {
        let graph = Precedence {
            nodes,
            edges: edges.to_vec(),
        };
        graph
            .find_cycle(&mut Meter::new(Budget::default()))
            .unwrap()
    }

    #[test]
    fn a_graph_has_either_a_cycle_or_a_topological_order() {
        let mut rng = rand_pcg::Pcg64::seed_from_u64(4);
        let mut found = 0;
        for _ in 0..2_000 {
            let nodes = rng.random_range(1..8u32);
            let mut node = || rng.random_range(0..nodes);
            let edges = (0..nodes).map(|_| (node(), node()));
            let edges: Vec<(u32, u32)> = edges.filter(|(from, to)| from != to).collect();
            let Some(cycle) = cycle(nodes, &edges) else {
                // Without a cycle, the longest-path ranks converge.
                let mut ranks = vec![0; nodes as usize];
                for _ in 0..=nodes {
                    for (from, to) in &edges {
                        ranks[*to as usize] = ranks[*to as usize].max(ranks[*from as usize] + 1);
                    }
                }
                assert!(ranks.iter().all(|rank| *rank < nodes), "{edges:?}");
                continue;
            };
            found += 1;
            for (at, from) in cycle.iter().enumerate() {
                let to = cycle[(at + 1) % cycle.len()];
                assert!(edges.contains(&(*from, to)), "{cycle:?} {edges:?}");
            }
        }
        assert!((200..1_800).contains(&found), "{found}");
    }
}
