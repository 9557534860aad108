//! Reads the ledgers after a recovery, to notice at once that acknowledged writes are gone.
//!
//! This gives no verdict. It only ends a run with `fail_fast` right after the fault that did the damage; the final reads and
//! the checker of the history then prove it.

use crate::run::replicas::Written;
use checker::{Op, Outcome, Ret};
use itertools::Itertools;
use nemesis::Context;
use std::collections::BTreeSet;
use std::time::Duration;
use testbed::NodeId;

const READ_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ReadBack {
    Intact,
    /// A list lacks an acknowledged element, or has one twice.
    Damaged,
    /// No server has returned all lists.
    Failed,
}

/// Reads the most recently written lists from the leader, or else from any server that serves them.
pub async fn read_back(ctx: &Context, written: &Written, leader: Option<NodeId>) -> ReadBack {
    let nodes = ctx.env.nodes().iter().map(|node| node.id().clone());
    for node in Vec::from_iter(leader.into_iter().chain(nodes).unique()) {
        let result = read_from(ctx, written, &node).await;
        if result != ReadBack::Failed {
            return result;
        }
    }
    ReadBack::Failed
}

async fn read_from(ctx: &Context, written: &Written, node: &NodeId) -> ReadBack {
    let Ok(mut client) = ctx.system.connect(node).await else {
        return ReadBack::Failed;
    };
    let timeout = READ_TIMEOUT.max(2 * ctx.system.late_after());
    for (key, acknowledged) in written.acknowledged_appends() {
        let Outcome::Ok(Ret::List(list)) = client.invoke(&Op::List { key }, timeout).await else {
            return ReadBack::Failed;
        };
        if !list.iter().all_unique() || !acknowledged.is_subset(&BTreeSet::from_iter(list)) {
            return ReadBack::Damaged;
        }
    }
    ReadBack::Intact
}
