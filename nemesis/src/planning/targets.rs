//! The targets of faults, given by role, by count or by name.
//!
//! A plan names roles, because the leader is only known at injection time. [`Target::resolve`] turns a role into nodes,
//! using the fault's own random stream.

use crate::{Error, Result, Stream, View};
use serde::{Deserialize, Serialize};
use std::fmt;
use testbed::NodeId;

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Written", into = "Written")]
pub enum Target {
    /// Any one node.
    One,
    Leader,
    /// Any one node other than the leader.
    Follower,
    /// The largest number of nodes that can fail while a majority remains.
    Minority,
    /// The smallest majority.
    Majority,
    All,
    Node(NodeId),
    /// One helper process on the given nodes, without their servers: `leader/taskmanager`.
    Helper(Box<Target>, String),
    Nodes(Vec<NodeId>),
    /// The nodes that the previous fault targeted.
    Same,
    /// The nodes that the previous fault did not target.
    Others,
    /// The node that satisfied the fault's `when` condition.
    Matched,
}

#[derive(Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "a target is a role such as leader, a node such as n1, or a list of nodes"
)]
enum Written {
    Name(String),
    List(Vec<NodeId>),
}

impl From<Written> for Target {
    fn from(written: Written) -> Self {
        match written {
            Written::Name(name) => name.into(),
            Written::List(nodes) if nodes.len() == 1 => nodes[0].to_string().into(),
            Written::List(nodes) => Self::Nodes(nodes),
        }
    }
}

impl From<Target> for Written {
    fn from(target: Target) -> Self {
        match target {
            Target::Nodes(nodes) => Self::List(nodes),
            target => Self::Name(target.name()),
        }
    }
}

impl Target {
    /// The targets that can be resolved from the current state of the cluster.
    pub const ROLES: [Target; 6] = [
        Target::One,
        Target::Leader,
        Target::Follower,
        Target::Minority,
        Target::Majority,
        Target::All,
    ];

    /// The targets that depend on earlier events in the run.
    pub(crate) const RELATIVE: [Target; 3] = [Target::Same, Target::Others, Target::Matched];

    /// Returns the nodes that this target names explicitly.
    pub(crate) fn named(&self) -> &[NodeId] {
        match self {
            Target::Node(node) => std::slice::from_ref(node),
            Target::Nodes(nodes) => nodes,
            _ => &[],
        }
    }

    /// Returns whether a cluster of this size has such a target. Node names are not checked.
    pub fn exists_among(&self, nodes: usize) -> bool {
        match self {
            Target::Follower => nodes > 1,
            Target::Minority => nodes > 2,
            _ => nodes > 0,
        }
    }

    /// Returns the name of the helper, if this target is one.
    pub fn helper(&self) -> Option<&str> {
        match self {
            Target::Helper(_, name) => Some(name),
            _ => None,
        }
    }

    /// Returns the target without its helper.
    pub(crate) fn nodes(&self) -> &Target {
        match self {
            Target::Helper(nodes, _) => nodes,
            nodes => nodes,
        }
    }

    /// Returns whether the target identifies specific nodes, and not only their number.
    pub(crate) fn is_particular(&self) -> bool {
        !matches!(
            self,
            Target::One | Target::Minority | Target::Majority | Target::All
        )
    }

    fn name(&self) -> String {
        let name = match self {
            Target::One => "one",
            Target::Leader => "leader",
            Target::Follower => "follower",
            Target::Minority => "minority",
            Target::Majority => "majority",
            Target::All => "all",
            Target::Node(node) => node.as_str(),
            Target::Nodes(nodes) => &Vec::from_iter(nodes.iter().map(NodeId::as_str)).join(","),
            Target::Same => "same",
            Target::Others => "others",
            Target::Matched => "matched",
            Target::Helper(nodes, name) => return format!("{nodes}/{name}"),
        };
        name.to_owned()
    }

    /// Resolves the target to nodes, in the cluster's order. Fails if no node currently has the role.
    pub fn resolve(&self, view: &View, stream: &mut Stream) -> Result<Vec<NodeId>> {
        let nodes = view.nodes();
        let leader = || {
            view.leader()
                .ok_or_else(|| Error::Failed(format!("no leader is known: {}", view.summary())))
        };
        let random_nodes = |count: usize, stream: &mut Stream| {
            let mut drawn = nodes.clone();
            stream.shuffle(&mut drawn);
            drawn.truncate(count);
            drawn
        };
        let mut chosen = match self {
            // The system does not report roles, so any node will do.
            Target::Leader | Target::Follower if !view.reports_roles() => random_nodes(1, stream),
            Target::One => random_nodes(1, stream),
            Target::Leader => vec![leader()?.clone()],
            Target::Follower => {
                let leader = leader()?;
                let followers: Vec<_> = nodes.iter().filter(|node| *node != leader).collect();
                let follower = stream.pick(&followers).copied();
                vec![follower.cloned().ok_or_else(|| {
                    Error::Failed(format!("{leader} is the only node: there is no follower"))
                })?]
            }
            Target::Minority => random_nodes((nodes.len() - 1) / 2, stream),
            Target::Majority => random_nodes(nodes.len() / 2 + 1, stream),
            Target::All => nodes.clone(),
            Target::Helper(nodes, _) => return nodes.resolve(view, stream),
            Target::Node(_) | Target::Nodes(_) => {
                match self.named().iter().find(|node| !nodes.contains(node)) {
                    Some(node) => return Err(Error::Failed(format!("there is no node {node}"))),
                    None => self.named().to_vec(),
                }
            }
            // The runner replaces these with nodes, unless there are none.
            Target::Same | Target::Others | Target::Matched => {
                return Err(Error::Failed(format!(
                    "the target `{self}` currently matches no node"
                )));
            }
        };
        chosen.sort_by_key(|node| nodes.iter().position(|other| other == node));
        chosen.dedup();
        if chosen.is_empty() {
            return Err(Error::Failed(format!(
                "a cluster of {} has no {self}",
                nodes.len()
            )));
        }
        Ok(chosen)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.name())
    }
}

impl From<String> for Target {
    fn from(name: String) -> Self {
        if let Some((nodes, helper)) = name.split_once('/') {
            return Self::Helper(Box::new(nodes.to_owned().into()), helper.to_owned());
        }
        let role = Self::ROLES
            .into_iter()
            .chain(Self::RELATIVE)
            .find(|role| role.name() == name);
        role.unwrap_or_else(|| Self::Node(NodeId::new(name)))
    }
}

impl From<Target> for String {
    fn from(target: Target) -> Self {
        target.name()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::view::tests::led_by;

    fn resolve(target: Target, n: usize, leader: Option<usize>) -> Result<Vec<String>> {
        let chosen = target.resolve(&led_by(n, leader), &mut Stream::derive(42, "targets"))?;
        Ok(chosen.iter().map(NodeId::to_string).collect())
    }

    #[test]
    fn roles_resolve_to_the_right_number_of_nodes() {
        for (target, count) in [
            (Target::One, 1),
            (Target::Leader, 1),
            (Target::Follower, 1),
            (Target::Minority, 2),
            (Target::Majority, 3),
            (Target::All, 5),
        ] {
            assert_eq!(
                resolve(target.clone(), 5, Some(3)).unwrap().len(),
                count,
                "{target}"
            );
        }
        assert_eq!(resolve(Target::Leader, 5, Some(3)).unwrap(), ["n3"]);
        assert_ne!(resolve(Target::Follower, 2, Some(1)).unwrap(), ["n1"]);
        assert_eq!(
            resolve(Target::from("n4".to_owned()), 5, None).unwrap(),
            ["n4"]
        );
    }

    #[test]
    fn an_unfilled_role_is_an_error_that_describes_the_cluster() {
        let error = |target, n| resolve(target, n, None).unwrap_err().to_string();
        assert_eq!(
            error(Target::Leader, 2),
            "no leader is known: n1 follower, n2 follower"
        );
        assert_eq!(error(Target::Minority, 1), "a cluster of 1 has no minority");
        assert_eq!(
            error(Target::from("n9".to_owned()), 3),
            "there is no node n9"
        );
    }
}
