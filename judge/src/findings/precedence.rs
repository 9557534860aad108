//! A graph of ordering constraints, with cycle detection.

use crate::graph::{Rows, in_order, short_circle};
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
    pub fn circle(&self, meter: &mut Meter) -> Result<Option<Vec<u32>>, Exhausted> {
        meter.stage("ordering the operations")?;
        meter.room::<u32>(2 * self.edges.len() + 8 * self.nodes as usize)?;
        let edges = self.edges.iter().map(|(from, to)| (*from, (*to, ())));
        let graph = Rows::of(self.nodes as usize, edges);
        if in_order(&graph, |_, _, _| Ok(()), meter)?.len() == graph.count() {
            return Ok(None);
        }
        let circle = short_circle(&graph, meter)?;
        Ok(circle.map(|circle| {
            let mut circle: Vec<u32> = circle.into_iter().map(|(node, _)| node).collect();
            let first = (0..circle.len()).min_by_key(|at| circle[*at]);
            circle.rotate_left(first.unwrap_or(0));
            circle
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Budget;
    use rand::{RngExt, SeedableRng};

    fn circle(nodes: u32, edges: &[(u32, u32)]) -> Option<Vec<u32>> {
        let graph = Precedence {
            nodes,
            edges: edges.to_vec(),
        };
        graph.circle(&mut Meter::new(Budget::default())).unwrap()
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
            let Some(circle) = circle(nodes, &edges) else {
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
            for (at, from) in circle.iter().enumerate() {
                let to = circle[(at + 1) % circle.len()];
                assert!(edges.contains(&(*from, to)), "{circle:?} {edges:?}");
            }
        }
        assert!((200..1_800).contains(&found), "{found}");
    }
}
