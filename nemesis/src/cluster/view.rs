//! The state of the cluster at one moment, from concurrent status queries to all servers.

use crate::Context;
use futures::future::join_all;
use std::time::Duration;
use systems::ServerStatus;
use testbed::NodeId;

/// Timeout of a status query. A slower server counts as not responding.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone, Debug)]
pub struct View {
    servers: Vec<(NodeId, Result<ServerStatus, String>)>,
}

impl View {
    /// Queries every server.
    pub async fn take(ctx: &Context) -> Self {
        Self::without(ctx, &[]).await
    }

    /// Queries every server except those that are known to be down.
    pub(crate) async fn without(ctx: &Context, down: &[NodeId]) -> Self {
        Self::query(ctx, down, false).await
    }

    /// Like [`Self::without`], but counters may be missing.
    pub(crate) async fn brief(ctx: &Context, down: &[NodeId]) -> Self {
        Self::query(ctx, down, true).await
    }

    async fn query(ctx: &Context, down: &[NodeId], is_brief: bool) -> Self {
        let queries = ctx.env.nodes().iter().map(|node| async {
            if down.contains(node.id()) {
                return (node.id().clone(), Err("a fault keeps it down".to_owned()));
            }
            let response = if is_brief {
                ctx.brief_status(node.id(), STATUS_TIMEOUT).await
            } else {
                ctx.status(node.id(), STATUS_TIMEOUT).await
            };
            (
                node.id().clone(),
                response.map_err(|error| error.to_string()),
            )
        });
        Self {
            servers: join_all(queries).await,
        }
    }

    /// Queries the cluster every `interval` until `check` succeeds. Returns its last error after `timeout`.
    pub(crate) async fn until<T: Send>(
        ctx: &Context,
        timeout: Duration,
        interval: Duration,
        check: impl Fn(&View) -> crate::Result<T> + Sync,
    ) -> crate::Result<T> {
        crate::until(timeout, interval, || async {
            check(&Self::take(ctx).await)
        })
        .await
    }

    pub fn nodes(&self) -> Vec<NodeId> {
        self.servers.iter().map(|(node, _)| node.clone()).collect()
    }

    /// Reorders the servers. The order determines which targets are drawn.
    pub(crate) fn ordered(mut self, order: &[NodeId]) -> Self {
        self.servers
            .sort_by_key(|(node, _)| order.iter().position(|other| other == node));
        self
    }

    /// Returns the statuses of the servers that responded.
    pub(crate) fn responses(&self) -> impl Iterator<Item = (&NodeId, &ServerStatus)> {
        self.servers
            .iter()
            .filter_map(|(node, response)| Some((node, response.as_ref().ok()?)))
    }

    pub fn status(&self, node: &NodeId) -> Option<&ServerStatus> {
        let (_, response) = self.servers.iter().find(|(other, _)| other == node)?;
        response.as_ref().ok()
    }

    /// Returns the server that reports itself as the leader. If several do, the one with the highest term wins.
    pub fn leader(&self) -> Option<&NodeId> {
        let leaders = self
            .responses()
            .filter(|(_, status)| status.role == "leader");
        Some(leaders.max_by_key(|(_, status)| status.term)?.0)
    }

    /// Returns the highest term that a server reports.
    pub(crate) fn highest_term(&self) -> u64 {
        let terms = self.responses().map(|(_, status)| status.term);
        terms.max().unwrap_or(0)
    }

    /// Returns the leader's commit index, or 0 if it is unknown.
    pub(crate) fn committed(&self) -> u64 {
        let leader = self.leader().and_then(|leader| self.status(leader));
        leader.and_then(|status| status.commit).unwrap_or_default()
    }

    /// Returns whether servers report their roles. Some systems have no leader, or do not expose it.
    pub fn reports_roles(&self) -> bool {
        self.responses().next().is_none()
            || self.responses().any(|(_, status)| !status.role.is_empty())
    }

    /// Returns why the cluster is not healthy, or `None` if every server responds and follows the same leader.
    pub fn why_unhealthy(&self) -> Option<String> {
        for (node, response) in &self.servers {
            if let Err(error) = response {
                let first_line = error.lines().next().unwrap_or_default();
                return Some(if first_line.starts_with(node.as_str()) {
                    first_line.to_owned()
                } else {
                    format!("{node}: {first_line}")
                });
            }
        }
        if !self.reports_roles() {
            return None;
        }
        let Some(leader) = self.leader() else {
            return Some(format!("no server is the leader: {}", self.summary()));
        };
        self.responses()
            .find_map(|(node, status)| match &status.leader {
                Some(followed) if followed == leader.as_str() => None,
                Some(other) => Some(format!("{node} follows {other}, not {leader}")),
                None => Some(format!("{node} knows no leader")),
            })
    }

    /// Returns one line that lists every server with its role.
    pub fn summary(&self) -> String {
        let roles: Vec<_> = self
            .servers
            .iter()
            .map(|(node, response)| match response {
                Ok(status) => format!("{node} {}", status.role),
                Err(_) => format!("{node} unresponsive"),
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
        pub(crate) fn status_mut(&mut self, number: usize) -> &mut ServerStatus {
            self.servers[number - 1].1.as_mut().unwrap()
        }
    }

    /// Returns the view of a cluster of `n` nodes that follow `leader`.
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
    fn without_reported_roles_any_node_can_be_the_target() {
        let mut view = led_by(3, None);
        for (_, response) in &mut view.servers {
            *response = Ok(ServerStatus::default());
        }
        assert_eq!(view.why_unhealthy(), None);
        let targets = Target::Leader.resolve(&view, &mut Stream::derive(1, "hit"));
        assert_eq!(targets.unwrap().len(), 1);
    }

    #[test]
    fn an_unhealthy_cluster_reports_the_reason() {
        assert_eq!(led_by(3, Some(2)).why_unhealthy(), None);
        assert_eq!(
            led_by(2, None).why_unhealthy().unwrap(),
            "no server is the leader: n1 follower, n2 follower"
        );
        let mut unresponsive = led_by(3, Some(2));
        unresponsive.servers[2].1 = Err("connection refused".into());
        assert_eq!(
            unresponsive.why_unhealthy().unwrap(),
            "n3: connection refused"
        );
        let mut leaderless = led_by(3, Some(2));
        leaderless.servers[0].1.as_mut().unwrap().leader = None;
        assert_eq!(leaderless.why_unhealthy().unwrap(), "n1 knows no leader");
    }

    #[test]
    fn of_two_leaders_the_one_with_the_higher_term_wins() {
        let mut view = led_by(3, Some(1));
        let newer = view.servers[2].1.as_mut().unwrap();
        (newer.role, newer.term) = ("leader".into(), 4);
        assert_eq!(view.leader().unwrap().as_str(), "n3");
    }
}
