//! What is known of the cluster at one moment: every server's own words, asked for all at once.

use crate::Context;
use futures::future::join_all;
use std::time::Duration;
use systems::ServerStatus;
use testbed::NodeId;

/// One answer; a server that takes longer does not answer.
const ANSWER_LIMIT: Duration = Duration::from_millis(500);

#[derive(Clone, Debug)]
pub struct View {
    servers: Vec<(NodeId, Result<ServerStatus, String>)>,
}

impl View {
    /// Asks every server.
    pub async fn take(ctx: &Context) -> Self {
        Self::without(ctx, &[]).await
    }

    /// Does not wait for those that are known to be down.
    pub(crate) async fn without(ctx: &Context, down: &[NodeId]) -> Self {
        let asked = ctx.env.nodes().iter().map(|node| async {
            if down.contains(node.id()) {
                return (node.id().clone(), Err("a fault keeps it down".to_owned()));
            }
            let answer = ctx.status(node.id(), ANSWER_LIMIT).await;
            (node.id().clone(), answer.map_err(|error| error.to_string()))
        });
        Self {
            servers: join_all(asked).await,
        }
    }

    /// Takes views until one shows what is looked for; after the limit, why the last does not.
    pub(crate) async fn until<T: Send>(
        ctx: &Context,
        limit: Duration,
        pause: Duration,
        look: impl Fn(&View) -> crate::Result<T> + Sync,
    ) -> crate::Result<T> {
        crate::until(limit, pause, || async { look(&Self::take(ctx).await) }).await
    }

    pub fn nodes(&self) -> Vec<NodeId> {
        self.servers.iter().map(|(node, _)| node.clone()).collect()
    }

    /// With the servers in this order, by which targets are drawn.
    pub(crate) fn ordered(mut self, order: &[NodeId]) -> Self {
        self.servers
            .sort_by_key(|(node, _)| order.iter().position(|other| other == node));
        self
    }

    /// Of the servers that have answered.
    pub(crate) fn answers(&self) -> impl Iterator<Item = (&NodeId, &ServerStatus)> {
        self.servers
            .iter()
            .filter_map(|(node, answer)| Some((node, answer.as_ref().ok()?)))
    }

    pub fn status(&self, node: &NodeId) -> Option<&ServerStatus> {
        let (_, answer) = self.servers.iter().find(|(other, _)| other == node)?;
        answer.as_ref().ok()
    }

    /// The server that says it leads, in the highest term of those that say so.
    pub fn leader(&self) -> Option<&NodeId> {
        let leading = self.answers().filter(|(_, status)| status.role == "leader");
        Some(leading.max_by_key(|(_, status)| status.term)?.0)
    }

    /// What the leader has committed; 0 if that is not known.
    pub(crate) fn committed(&self) -> u64 {
        let leader = self.leader().and_then(|leader| self.status(leader));
        leader.and_then(|status| status.commit).unwrap_or_default()
    }

    /// Whether servers say who leads. Some systems have no leader, or keep it to themselves.
    pub fn tells_leader(&self) -> bool {
        self.answers().next().is_none() || self.answers().any(|(_, status)| !status.role.is_empty())
    }

    /// Why the cluster is not whole; nothing when every server answers and follows the one leader.
    pub fn why_not_whole(&self) -> Option<String> {
        for (node, answer) in &self.servers {
            if let Err(error) = answer {
                let first = error.lines().next().unwrap_or_default();
                return Some(if first.starts_with(node.as_str()) {
                    first.to_owned()
                } else {
                    format!("{node}: {first}")
                });
            }
        }
        if !self.tells_leader() {
            return None;
        }
        let Some(leader) = self.leader() else {
            return Some(format!("no server leads: {}", self.summary()));
        };
        self.answers()
            .find_map(|(node, status)| match &status.leader {
                Some(followed) if followed == leader.as_str() => None,
                Some(other) => Some(format!("{node} follows {other}, not {leader}")),
                None => Some(format!("{node} knows no leader")),
            })
    }

    /// One line: every server with its role.
    pub fn summary(&self) -> String {
        let roles: Vec<_> = self
            .servers
            .iter()
            .map(|(node, answer)| match answer {
                Ok(status) => format!("{node} {}", status.role),
                Err(_) => format!("{node} silent"),
            })
            .collect();
        roles.join(", ")
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::{Stream, Target};

    impl View {
        pub(crate) fn of_node(&mut self, number: usize) -> &mut ServerStatus {
            self.servers[number - 1].1.as_mut().unwrap()
        }
    }

    /// A cluster of `n` that follows this node.
    pub(crate) fn led_by(n: usize, leader: Option<usize>) -> View {
        let server = |i: usize| {
            let status = ServerStatus {
                role: if Some(i) == leader {
                    "leader"
                } else {
                    "follower"
                }
                .into(),
                term: 3,
                leader: leader.map(|i| format!("n{i}")),
                commit: Some(10),
                ..ServerStatus::default()
            };
            (NodeId::new(format!("n{i}")), Ok(status))
        };
        View {
            servers: (1..=n).map(server).collect(),
        }
    }

    #[test]
    fn where_nobody_says_who_leads_anyone_can_be_hit() {
        let mut view = led_by(3, None);
        for (_, answer) in &mut view.servers {
            *answer = Ok(ServerStatus::default());
        }
        assert_eq!(view.why_not_whole(), None);
        let hit = Target::Leader.resolve(&view, &mut Stream::derive(1, "hit"));
        assert_eq!(hit.unwrap().len(), 1);
    }

    #[test]
    fn a_whole_cluster_has_no_blemish_and_others_say_theirs() {
        assert_eq!(led_by(3, Some(2)).why_not_whole(), None);
        assert_eq!(
            led_by(2, None).why_not_whole().unwrap(),
            "no server leads: n1 follower, n2 follower"
        );
        let mut silent = led_by(3, Some(2));
        silent.servers[2].1 = Err("connection refused".into());
        assert_eq!(silent.why_not_whole().unwrap(), "n3: connection refused");
        let mut stray = led_by(3, Some(2));
        stray.servers[0].1.as_mut().unwrap().leader = None;
        assert_eq!(stray.why_not_whole().unwrap(), "n1 knows no leader");
    }

    #[test]
    fn of_two_that_say_they_lead_the_higher_term_does() {
        let mut view = led_by(3, Some(1));
        let newer = view.servers[2].1.as_mut().unwrap();
        (newer.role, newer.term) = ("leader".into(), 4);
        assert_eq!(view.leader().unwrap().as_str(), "n3");
    }
}
