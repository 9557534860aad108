//! Starts the servers of a system, and polls their status.

use crate::{Error, Processes, Releases, Result, ServerStatus};
use async_trait::async_trait;
use std::collections::BTreeMap;
use std::time::Duration;
use testbed::tracer::Patterns;
use testbed::{NodeId, Process};

/// Default limit on the time from a server's start to its first response, including loading its checkpoint.
pub const DEFAULT_STARTUP_TIMEOUT: Duration = Duration::from_secs(15);

/// Systems that run a server process on each node.
#[async_trait]
pub trait Servers: Send + Sync {
    /// Returns the running server processes.
    fn processes(&self) -> &Processes;
    /// Starts the server of a node and returns when its process runs (not when it is ready).
    async fn start(&self, node: &NodeId) -> Result<Process>;
    /// Returns which of the server's functions an exploration traces.
    fn traced_functions(&self) -> Patterns;
    /// Returns the maximum time from a server's start to its first response.
    fn startup_timeout(&self) -> Duration;
    /// Kills or pauses a helper program until it is sent `Continue`. Returns its process id once the effect is
    /// confirmed.
    async fn signal_helper(
        &self,
        node: &NodeId,
        name: &str,
        _signal: testbed::Signal,
    ) -> Result<i32> {
        Err(Error::Failed(format!(
            "{node}: there is no helper `{name}`"
        )))
    }
    /// Removes the data of a stopped server, and nothing else on its node. On its next start, the server waits to
    /// receive the state from its peers.
    async fn wipe(&self, node: &NodeId) -> Result<()>;
    /// Returns whether a server that has lost its data rejoins by simply restarting, without a membership change.
    fn rejoins_empty(&self) -> bool {
        false
    }
    /// Prepares a node without data for the start of a server that joins the running cluster.
    async fn prepare_empty(&self, _node: &NodeId, _timeout: Duration) -> Result<()> {
        Ok(())
    }
    /// Completes the rejoin of a running server that [rejoins without data](Self::rejoins_empty).
    async fn finish_rejoin(&self, _node: &NodeId, _timeout: Duration) -> Result<()> {
        Ok(())
    }
    /// Returns whether [`Self::leave_out`] is supported.
    fn can_join_late(&self) -> bool {
        false
    }
    /// Makes the cluster form without this node, until [`Self::prepare_empty`]. Must be called before any server
    /// starts.
    fn leave_out(&self, node: &NodeId) -> Result<()> {
        Err(Error::Failed(format!(
            "the cluster cannot form without {node}"
        )))
    }
    /// Returns the release selector, if servers can be started from another release of their program.
    fn releases(&self) -> Option<&Releases> {
        None
    }
    /// Returns whether servers with existing data can be restarted with a different value of this setting.
    fn can_set(&self, _setting: &str) -> bool {
        false
    }
    /// Changes the settings of servers that are started from now on. Running servers are unaffected.
    fn set(&self, settings: &BTreeMap<String, String>) -> Result<()>;
}

/// A selector under `reports` that selects nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdleSelector {
    pub selector: String,
    /// Whether a store may omit its field until something has happened, as it may a counter.
    pub may_appear_later: bool,
}

/// Systems whose servers report their status.
#[async_trait]
pub trait Monitor: Send + Sync {
    /// Queries the status of one server over the client network. Fails if it does not respond within `limit`.
    async fn status(&self, node: &NodeId, limit: Duration) -> Result<ServerStatus>;
    /// Like [`Self::status`], but may leave out the counters if they cost another request.
    async fn brief_status(&self, node: &NodeId, limit: Duration) -> Result<ServerStatus> {
        self.status(node, limit).await
    }
    /// Returns an error that says why one server is not ready to serve. By default a server is ready when it reports its
    /// status.
    async fn check_ready(&self, node: &NodeId, limit: Duration) -> Result<()> {
        self.status(node, limit).await.map(drop)
    }
    /// Returns the selectors of a description that find no usable value in the status of any running server.
    async fn idle_selectors(&self, _limit: Duration) -> Vec<IdleSelector> {
        Vec::new()
    }
    /// Returns the last applied index of each of the server's logs. Empty if the server does not report it.
    async fn applied(&self, node: &NodeId, limit: Duration) -> Result<Vec<u64>> {
        Ok(Vec::from_iter(
            self.brief_status(node, limit).await?.applied,
        ))
    }
    /// Returns whether servers compact their log and report its first index, so that a follower can deliberately be
    /// left behind.
    fn reports_log_start(&self) -> bool;
    /// Returns the status fields whose absence makes [`Self::reports_log_start`] false, as a description names them.
    fn missing_log_fields(&self) -> Vec<&'static str> {
        Vec::new()
    }
    /// Returns the minimum number of log entries that servers retain, if it is known in advance.
    fn retained_entries(&self) -> Option<u64> {
        None
    }
}
