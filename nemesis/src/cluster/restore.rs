//! Replaces a cluster by one that is restored from a backup.

use crate::Context;
use crate::cluster::servers::await_response;
use crate::faults::disks;
use crate::faults::kill;
use futures::future::{join_all, try_join_all};
use std::time::Duration;
use systems::backups::{Backup, RestoreError};
use tokio::time::Instant;

/// The durations of the phases of a restore.
#[derive(Clone, Copy, Debug)]
pub struct RestoreTimes {
    /// Time to copy the backup and run the store's restore commands.
    pub restore: Duration,
    /// Time from the start of the servers until all of them respond.
    pub start: Duration,
}

impl From<crate::Error> for RestoreError {
    fn from(error: crate::Error) -> Self {
        Self::Undecided(error.to_string())
    }
}

/// Kills all servers, restores all nodes, and restarts the servers. After an error, no server is running.
pub async fn restore(ctx: &Context, backup: &Backup) -> Result<RestoreTimes, RestoreError> {
    kill_all(ctx).await?;
    let mut restored = restore_stopped(ctx, backup).await;
    if let Err(RestoreError::Undecided(_)) = restored {
        for node in ctx.node_ids() {
            if let Some(exit) = ctx.servers()?.processes().exit_report(&node).await {
                restored = Err(RestoreError::Failed(exit.to_string()));
                break;
            }
        }
    }
    if restored.is_err() {
        kill_all(ctx).await?;
    }
    restored
}

async fn kill_all(ctx: &Context) -> crate::Result<()> {
    let servers = Vec::from_iter(ctx.node_ids().iter().filter_map(|node| ctx.process(node)));
    try_join_all(servers.iter().map(|server| kill::ensure_dead(ctx, server)))
        .await
        .map(drop)
}

async fn restore_stopped(ctx: &Context, backup: &Backup) -> Result<RestoreTimes, RestoreError> {
    let (backups, nodes, began) = (ctx.backups()?, ctx.node_ids(), Instant::now());
    backups.restore(backup).await?;
    try_join_all(nodes.iter().map(|node| disks::persist_setup(ctx, node))).await?;
    let restored = Instant::now();
    for started in join_all(nodes.iter().map(|node| ctx.start_server(node))).await {
        started?;
    }
    // Some servers report no status until the cluster has been formed.
    backups.bootstrap().await?;
    try_join_all(nodes.iter().map(|node| await_response(ctx, node))).await?;
    let started = Instant::now();
    let has_loaded = backups.load(backup).await?;
    Ok(RestoreTimes {
        restore: restored - began
            + if has_loaded {
                started.elapsed()
            } else {
                Duration::ZERO
            },
        start: started - restored,
    })
}
