//! Checks that a store keeps its data on the simulated disks. A power loss proves nothing about data stored
//! elsewhere.
//!
//! The counts cover the whole run, so a server that was idle or down since the previous power loss still passes. So does a
//! server that has written nothing since the setup, if another one shows that the load reaches the disks.

use crate::faults::disks;
use crate::{Context, Error, Result};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use testbed::NodeId;
use testbed::disk::{Activity, Disk};
use tokio::time::Instant;

/// Time from the start of the load within which a store is expected to write something.
const FIRST_WRITE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Delays a power loss at the very start of the load until the store has had a chance to write.
pub(crate) async fn await_first_write(ctx: &Context, targets: &[NodeId]) {
    let deadline = ctx.clock.at(FIRST_WRITE_TIMEOUT);
    while Instant::now() < deadline && check(ctx, targets).await.is_err() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns [`Error::NoEffect`] unless a target has data on its disk and the load has caused writes to some disk.
pub(crate) async fn check(ctx: &Context, targets: &[NodeId]) -> Result<()> {
    let is_in_bucket = ctx.system.restores_itself() && ctx.bucket()?.usage().uploaded_bytes > 0;
    if is_in_bucket || ctx.system.guarantees().kill_loses_unsynced {
        return Ok(());
    }
    let mut activities = Vec::new();
    for node in targets {
        match activity(ctx.node(node)?.disk()).await? {
            Some(activity) if activity.data_bytes == 0 => activities.push(activity),
            // The node has written data, or its disk does not track writes.
            _ => return Ok(()),
        }
    }
    let shared = ctx
        .env
        .shared_disk()
        .filter(|_| ctx.system.properties().uses_shared_dir);
    let mut other_disks = vec![shared];
    if activities.iter().any(|activity| activity.setup_bytes > 0) {
        other_disks.extend(ctx.env.nodes().iter().map(|node| node.disk()));
    }
    for disk in other_disks {
        if (activity(disk).await?).is_some_and(|activity| activity.data_bytes > 0) {
            return Ok(());
        }
    }
    Err(Error::NoEffect(explanation(targets, &activities)))
}

async fn activity(disk: Option<Arc<dyn Disk>>) -> Result<Option<Activity>> {
    match disk {
        Some(disk) => Ok(Some(
            disks::run_blocking(&disk, |disk| disk.activity()).await??,
        )),
        None => Ok(None),
    }
}

fn explanation(targets: &[NodeId], activities: &[Activity]) -> String {
    let nodes = Vec::from_iter(targets.iter().map(NodeId::as_str)).join(", ");
    let ignored = activities
        .iter()
        .flat_map(|disk_activity| &disk_activity.ignored_files);
    let ignored = BTreeSet::from_iter(ignored.map(|file| file.display().to_string()));
    let ignored = if ignored.is_empty() {
        String::new()
    } else {
        let files = Vec::from_iter(ignored).join(", ");
        format!(" (pid files, lock files and unsynced text logs do not count: {files})")
    };
    format!(
        "{nodes} wrote no data through the simulated disk since the cluster became ready{ignored}, so the power loss \
         proves nothing. Keep the store's data in {{data}} or in a declared volume (docs/faults.md)"
    )
}
