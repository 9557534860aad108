//! The `lose-everything` fault: kills all servers at once and deletes their data. They are restored from the store's
//! archive or from the newest backup, or they restore themselves from the bucket.
//!
//! Proof: each node's process has exited and its data directory is empty; after healing, what was restored. Writes that
//! the archive or the backup lacked are lost. The checks allow for that, using the archive's reported lag or the
//! backup's start time. A restore from the bucket may lose only what `durability` declares.

use crate::cluster::servers;
use crate::faults::archive::await_archive_lag;
use crate::faults::kill::Kill;
use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_may_exit,
};
use crate::planning::overlap::{Overlap, Resource};
use crate::{
    Context, Effect, Error, FaultTarget, Nemesis, Result, ScheduledFault, Stream, Target, View,
    proof_from,
};
use async_trait::async_trait;
use checker::history::faults::{FaultColor, FaultTraits};
use checker::history::rollback::BACKUP_BEGAN;
use futures::future::try_join_all;
use serde_json::json;
use std::time::Duration;
use systems::Backups;
use systems::backups::{Backup, RestoreError};
use testbed::NodeId;

/// Maximum time to wait for the first backup of a cluster. It starts immediately, and is retried if it fails.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The variant in the records of a `lose-everything` after which the store restores itself.
pub const FROM_BUCKET: &str = "from-bucket";

pub(super) static DEFINITION: Definition = Definition {
    description: "all servers are killed and their data is deleted; they are restored from the archive or a backup",
    min_nodes: 1,
    needs: &[Need::Archive],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 1_500,
    targets: Targets::Always(Target::All),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: false,
        in_random_plans: false,
    },
    traits: |_| FaultTraits {
        rolls_back: true,
        ..servers_may_exit(FaultColor::Ink)
    },
    create: |_| Box::new(LoseEverything::default()),
};

/// Returns whether the servers must get their data from a backup or an archive before they start again.
pub(crate) fn needs_restore(ctx: &Context) -> bool {
    ctx.system.backups().is_some() || !ctx.system.restores_itself()
}

#[derive(Default)]
pub(crate) struct LoseEverything {
    kill: Kill,
    /// Nodes whose data has been deleted and not restored yet.
    lost: Vec<NodeId>,
    /// The backup to restore the cluster from. Cleared after the restore.
    backup: Option<Backup>,
    /// Set if that backup has proved unusable, in which case retrying is pointless.
    failure: Option<String>,
}

impl LoseEverything {
    /// Waits for a backup of the current cluster, and suspends further backups.
    async fn choose_backup(&mut self, backups: &dyn Backups) -> Result<()> {
        let missing = || {
            Error::NoEffect(format!(
                "no backup has succeeded within {BACKUP_TIMEOUT:?}; see backups.jsonl"
            ))
        };
        crate::until(BACKUP_TIMEOUT, POLL_INTERVAL, || async {
            backups.newest().ok_or_else(missing)
        })
        .await?;
        backups.suspend();
        self.backup = backups.newest();
        Ok(())
    }

    async fn restore_backup(&mut self, ctx: &Context, backup: Backup) -> Result<Effect> {
        if let Some(failure) = &self.failure {
            return Err(Error::Failed(failure.clone()));
        }
        let times = crate::restore(ctx, &backup).await.map_err(|error| {
            let message = format!("backup {} was not restored: {error}", backup.number);
            self.failure = matches!(error, RestoreError::Failed(_) | RestoreError::Refused(_))
                .then(|| message.clone());
            Error::Failed(message)
        })?;
        *self = Self::default();
        let proof = proof_from([
            ("backup", json!(backup.number)),
            ("restore_ms", json!(times.restore.as_millis() as u64)),
            ("start_ms", json!(times.start.as_millis() as u64)),
        ]);
        Ok(Effect::now(ctx, proof))
    }
}

#[async_trait]
impl Nemesis for LoseEverything {
    /// Returns a long timeout, because a restore is slow.
    fn limit(&self) -> Duration {
        Duration::from_secs(180)
    }

    fn waits(&self) -> u32 {
        3
    }

    fn select_target(
        &self,
        _fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        Ok(servers::target_nodes(
            Target::All.resolve(view, stream)?,
            view,
        ))
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        match ctx.system.backups() {
            Some(backups) => self.choose_backup(backups).await?,
            None if ctx.system.restores_itself() => {}
            // Nothing can be restored from an empty archive.
            None => drop(await_archive_lag(ctx, u64::MAX).await?),
        }
        let mut effect = self.kill.inject(ctx, target).await?;
        if let Some(backup) = &self.backup {
            let began = ctx.clock.time_of(backup.began);
            effect.proof.extend(proof_from([
                ("backup", json!(backup.number)),
                (BACKUP_BEGAN, json!(began)),
                (
                    "backup_age_ms",
                    json!(effect.at.saturating_sub(began) / 1_000_000),
                ),
            ]));
        }
        for id in &target.nodes {
            let node = ctx.node(id)?;
            let dir = systems::data_dir(node.as_ref());
            // The directory may already be gone.
            let bytes = node.bytes(&dir).await.unwrap_or(0);
            self.lost.push(id.clone());
            node.remove_dir(&dir).await?;
            crate::faults::disks::persist_wipe(ctx, id).await?;
            crate::faults::disks::check_empty(ctx, id).await?;
            if ctx.system.restores_itself() {
                ctx.replace_machine(id, false).await?;
            }
            effect.update_text(id.as_str(), |kill_proof| {
                format!("{kill_proof}; {bytes} bytes of data were deleted")
            });
        }
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        if let Some(backups) = ctx.system.backups() {
            if let Some(backup) = self.backup.clone().filter(|_| !self.lost.is_empty()) {
                return self.restore_backup(ctx, backup).await;
            }
            // The injection failed before any data was deleted.
            backups.resume();
            return self.kill.heal(ctx).await;
        }
        if ctx.system.restores_itself() {
            return self.kill.heal(ctx).await;
        }
        let archive = ctx.archive()?;
        let limit = self.limit();
        let restored = self.lost.iter().map(|node| async move {
            let report = archive.restore(node, limit).await?;
            Ok::<_, Error>((node.to_string(), report))
        });
        let restored = try_join_all(restored).await?;
        self.lost.clear();
        let mut effect = self.kill.heal(ctx).await?;
        for (node, report) in restored {
            effect.update_text(&node, |restart_proof| format!("{report}; {restart_proof}"));
        }
        Ok(effect)
    }
}
