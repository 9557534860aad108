//! Transfers the leadership, and changes the membership of a running cluster.

use crate::Result;
use async_trait::async_trait;
use std::time::Duration;
use testbed::NodeId;

/// Systems that support leadership transfers and membership changes.
#[async_trait]
pub trait Admin: Send + Sync {
    /// Asks the leader to transfer leadership to the given node, or to any node. Returns once the leader has accepted
    /// the request, after which the caller must check which server leads. Returns `Some(reason)` if the leader refused
    /// without any effect, so that the request can be retried.
    async fn transfer_leadership(
        &self,
        to: Option<&NodeId>,
        limit: Duration,
    ) -> Result<Option<String>>;

    /// Removes a node's server from the cluster, and returns once the change is committed. The server may keep running.
    async fn remove_member(&self, node: &NodeId, limit: Duration) -> Result<()>;
    /// Adds a node's server to the cluster, and returns once the change is committed.
    async fn add_member(&self, node: &NodeId, limit: Duration) -> Result<()>;
    /// Returns whether [`Self::remove_member`] and [`Self::add_member`] are supported.
    fn changes_members(&self) -> bool {
        true
    }
    /// Returns whether [`Self::transfer_leadership`] is supported.
    fn transfers_leadership(&self) -> bool {
        true
    }
    /// Announces a server to the cluster before it starts. [`Self::add_member`] follows once it runs.
    async fn register_member(&self, _node: &NodeId, _timeout: Duration) -> Result<()> {
        Ok(())
    }
    /// Returns the members as listed by a server other than `except`, or `None` if the leader's status already lists
    /// the voters.
    async fn members(&self, _except: &NodeId) -> Result<Option<Vec<NodeId>>> {
        Ok(None)
    }
    /// Returns what becomes of a server that has been removed.
    fn removed_member(&self) -> RemovedMember {
        RemovedMember::KeepsRunning
    }
}

/// What becomes of a server after its removal from the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemovedMember {
    /// It keeps running, and can be added again as it is.
    KeepsRunning,
    /// It is stopped, and can be added again with its data.
    KeepsData,
    /// It is stopped, and can only be added again without its data.
    LosesData,
}
