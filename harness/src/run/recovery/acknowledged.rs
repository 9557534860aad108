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

const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns whether one of the most recently written lists lacks an acknowledged element, or has one twice.
pub async fn are_damaged(ctx: &Context, written: &Written, node: &testbed::NodeId) -> bool {
    let Ok(mut client) = ctx.system.connect(node).await else {
        return false;
    };
    for (key, acknowledged) in written.acknowledged_appends() {
        let Outcome::Ok(Ret::List(list)) = client.invoke(&Op::List { key }, READ_TIMEOUT).await
        else {
            return false;
        };
        if !list.iter().all_unique() || !acknowledged.is_subset(&BTreeSet::from_iter(list)) {
            return true;
        }
    }
    false
}
