//! Reads the state of single servers, so that the replicas can be compared.

use crate::{Result, System};
use async_trait::async_trait;
use checker::Outcome;
use std::collections::BTreeMap;
use testbed::NodeId;

/// The code with which a local read fails on a server that is not among the replicas.
pub(crate) const NOT_A_REPLICA: &str = "not-a-replica";

/// The named parts of one server's state, which must be the same on all replicas.
pub type Digest = BTreeMap<String, serde_json::Value>;

/// Systems whose servers can summarize their whole state.
#[async_trait]
pub trait Digests: Send + Sync {
    async fn digest(&self, node: &NodeId) -> Result<Digest>;
}

impl dyn System + '_ {
    /// Returns whether a local read has failed only because its server is not among the replicas.
    pub fn is_not_a_replica(&self, outcome: &Outcome) -> bool {
        matches!(outcome, Outcome::Fail(reason) if reason.code() == NOT_A_REPLICA)
            && self.promises().is_partial
    }
}
