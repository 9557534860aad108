//! Keeps the episode's view of the cluster up to date. A step queries only the servers that it needs.

use super::{DEAD_SERVER, Halt, Play, Played};
use crate::View;
use testbed::NodeId;
use tokio::time::Instant;

impl Play<'_, '_, '_> {
    /// Returns the current leader, and waits for one if necessary. Without roles, one node stands in for it.
    pub(super) async fn leader(&mut self) -> Played<NodeId> {
        if !self.evidence.reports_roles {
            return Ok(self.order[0].clone());
        }
        let deadline = Instant::now() + self.timeout();
        loop {
            if !self.is_view_current {
                self.refresh().await?;
            }
            if let Some(leader) = self.view.leader() {
                return Ok(leader.clone());
            }
            if self.has_dead_server() {
                return Err(Halt::Abandoned(DEAD_SERVER.into()));
            }
            self.check_overtime()?;
            if Instant::now() >= deadline {
                let why = format!("there is no leader: {}", self.view.summary());
                return Err(self.give_up(why).await);
            }
            self.sleep(self.election_poll_interval()).await?;
            self.is_view_current = false;
        }
    }

    /// Queries all servers that can respond.
    pub(super) async fn refresh(&mut self) -> Played {
        self.query(&self.order.clone()).await?;
        self.is_view_current = true;
        Ok(())
    }

    /// Queries those of these servers that can respond, and completes the restarts of those that do.
    pub(super) async fn query(&mut self, nodes: &[NodeId]) -> Played {
        let mut skipped = self.order.clone();
        skipped.retain(|node| !nodes.contains(node) || self.is_silenced(node));
        self.view = View::brief(self.round.run.ctx, &skipped).await;
        self.is_view_current = false;
        self.evidence.observe(&self.view);
        Ok(self.complete_restarts().await?)
    }
}
