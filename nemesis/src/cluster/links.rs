//! Computes the directed links that a partition blocks. This module does no I/O.

use crate::Stream;
use crate::names::named;
use std::collections::BTreeSet;
use std::str::FromStr;
pub use testbed::Link;
use testbed::NodeId;

named! {
    /// The shapes of a partition. [`Shape::description`] explains each one.
    pub enum Shape {
        One = "one",
        Halves = "halves",
        MajorityRing = "majority-ring",
        Bridge = "bridge",
        LeaderAlone = "leader-alone",
        OneWay = "one-way",
    }
}

impl Shape {
    /// Returns the minimum number of nodes for this shape.
    pub fn min_nodes(self) -> usize {
        match self {
            Shape::MajorityRing => 4,
            Shape::Bridge => 3,
            _ => 2,
        }
    }
}

impl FromStr for Shape {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let known = Shape::ALL.into_iter().find(|v| v.name() == name);
        known.ok_or_else(|| {
            let names = Shape::ALL.map(Shape::name).join(", ");
            format!("unknown partition `{name}`; known: {names}")
        })
    }
}

/// Returns all links between these nodes, in both directions.
pub fn all(nodes: &[NodeId]) -> Vec<Link> {
    let pairs = nodes
        .iter()
        .flat_map(|from| nodes.iter().map(move |to| (from, to)));
    pairs
        .filter(|(from, to)| from != to)
        .map(|(from, to)| Link {
            from: from.clone(),
            to: to.clone(),
        })
        .collect()
}

/// Returns the links between a group and the other nodes, in both directions.
pub fn isolate(group: &[NodeId], nodes: &[NodeId]) -> Vec<Link> {
    let crosses = |link: &Link| group.contains(&link.from) != group.contains(&link.to);
    all(nodes).into_iter().filter(crosses).collect()
}

/// Returns the outgoing or the incoming links of a node.
pub fn one_way(node: &NodeId, outgoing: bool, nodes: &[NodeId]) -> Vec<Link> {
    let end = |link: &Link| node == if outgoing { &link.from } else { &link.to };
    all(nodes).into_iter().filter(end).collect()
}

/// Returns the links between two random groups that both still reach the bridge node.
pub fn bridge(over: &NodeId, nodes: &[NodeId], stream: &mut Stream) -> Vec<Link> {
    let mut others: Vec<_> = nodes.iter().filter(|node| *node != over).cloned().collect();
    stream.shuffle(&mut others);
    let left = &others[..others.len() / 2];
    isolate(left, &others)
}

/// Returns the links to block so that each node reaches only its nearest neighbours on a random ring, which form a
/// majority with it.
pub fn majority_ring(nodes: &[NodeId], stream: &mut Stream) -> Vec<Link> {
    let mut ring = nodes.to_vec();
    stream.shuffle(&mut ring);
    let n = ring.len();
    // A majority is n/2 + 1 nodes: the node itself, and n/2 neighbours spread over both sides.
    let reach = (n / 2).div_ceil(2);
    let ring_index = |node: &NodeId| ring.iter().position(|other| other == node);
    let is_distant = |link: &Link| match (ring_index(&link.from), ring_index(&link.to)) {
        (Some(a), Some(b)) => a.abs_diff(b).min(n - a.abs_diff(b)) > reach,
        _ => false,
    };
    all(nodes).into_iter().filter(is_distant).collect()
}

/// Returns for each node the nodes that it can reach in both directions, including itself: `n1: n1 n2 n5`.
pub fn reachable(nodes: &[NodeId], cuts: &[Link]) -> Vec<(NodeId, Vec<NodeId>)> {
    let cut: BTreeSet<_> = cuts.iter().map(|link| (&link.from, &link.to)).collect();
    let peers_reached = |a: &NodeId| {
        let is_connected =
            |b: &&NodeId| *b == a || !(cut.contains(&(a, b)) || cut.contains(&(b, a)));
        nodes.iter().filter(is_connected).cloned().collect()
    };
    nodes
        .iter()
        .map(|a| (a.clone(), peers_reached(a)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(n: usize) -> Vec<NodeId> {
        (1..=n).map(|i| NodeId::new(format!("n{i}"))).collect()
    }

    fn describe(n: usize, cuts: &[Link]) -> String {
        let lines = reachable(&nodes(n), cuts).into_iter().map(|(node, seen)| {
            let seen: Vec<_> = seen.iter().map(NodeId::as_str).collect();
            format!("{node}: {}\n", seen.join(" "))
        });
        lines.collect()
    }

    #[test]
    fn a_ring_leaves_everyone_a_majority_and_no_two_the_same() {
        for n in 4..=9 {
            for seed in 0..20 {
                let cuts = majority_ring(&nodes(n), &mut Stream::derive(seed, "ring"));
                assert!(!cuts.is_empty(), "{n} nodes");
                let seen = reachable(&nodes(n), &cuts);
                let sets: BTreeSet<_> = seen.iter().map(|(_, seen)| seen.clone()).collect();
                assert!(sets.iter().all(|set| set.len() > n / 2), "{n}: {sets:?}");
                assert_eq!(sets.len(), n, "{n}: {sets:?}");
            }
        }
    }

    #[test]
    fn a_bridge_sees_all_and_each_side_sees_it() {
        let five = nodes(5);
        let cuts = bridge(&five[2], &five, &mut Stream::derive(42, "bridge"));
        let sizes: Vec<_> = reachable(&five, &cuts)
            .into_iter()
            .map(|(node, seen)| (node.to_string(), seen.len(), seen.contains(&five[2])))
            .collect();
        for (node, size, reaches_bridge) in sizes {
            assert_eq!(size, if node == "n3" { 5 } else { 3 }, "{node}");
            assert!(reaches_bridge);
        }
    }

    #[test]
    fn groups_that_are_isolated_see_only_themselves() {
        let five = nodes(5);
        assert_eq!(
            describe(5, &isolate(&five[..2], &five)),
            "n1: n1 n2\nn2: n1 n2\nn3: n3 n4 n5\nn4: n3 n4 n5\nn5: n3 n4 n5\n"
        );
    }

    #[test]
    fn a_one_way_cut_leaves_the_other_direction() {
        let three = nodes(3);
        let shown = |links: Vec<Link>| {
            let texts: Vec<_> = links.iter().map(Link::to_string).collect();
            texts.join(" ")
        };
        assert_eq!(shown(one_way(&three[0], true, &three)), "n1->n2 n1->n3");
        assert_eq!(shown(one_way(&three[0], false, &three)), "n2->n1 n3->n1");
    }
}
