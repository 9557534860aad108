//! Restores a cluster from the user's backup: the field `data` of a spec, and a file in `tune --from`.

use super::prepare::PreparedRun;
use super::{READY_TIMEOUT, servers};
use crate::exit::{At as _, Failure, Result};
use crate::progress::Progress;
use crate::spec::TestSpec;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;
use systems::System;

const OWN_DIRECTORY: u32 = 0o700;
const KILL_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeouts allow for a store that processes its state this slowly.
pub(crate) const MIN_BYTES_PER_S: u64 = 4 << 20;

/// Rejects `data` that is no backup file, or that the store cannot restore.
pub(super) fn check(spec: &TestSpec, system: &dyn System) -> Result<()> {
    let Some(file) = &spec.data else {
        return Ok(());
    };
    let refuse = |why: &str| Failure::usage(format!("data: {}: {why}", file.display()));
    let metadata = fs::metadata(file).map_err(|error| refuse(&error.to_string()))?;
    if !metadata.is_file() || metadata.len() == 0 {
        return Err(refuse(
            "expected a backup file. Only `tune --from` takes a data directory",
        ));
    }
    check_restorable(system).map_err(|failure| refuse(&failure.to_string()))
}

/// Fails unless the store can be restored from one file.
pub(crate) fn check_restorable(system: &dyn System) -> Result<()> {
    let file = system.tunable().and_then(|tunable| tunable.backup_file());
    match system.backups().zip(file) {
        Some((backups, _)) => Ok(backups.check_installed()?),
        None => Err(Failure::usage(
            "a backup file needs `backup` and `tuning.backup-file` in the store's description",
        )),
    }
}

/// Replaces the data of the new cluster of a run, if its spec has `data`.
pub(super) async fn load(
    prepared: &PreparedRun,
    processes: &nemesis::ProcessJournal,
    progress: &Progress,
) -> Result<()> {
    let (Some(file), Some(environment)) = (&prepared.spec.data, &prepared.environment) else {
        return Ok(());
    };
    if prepared.plan.late_node().is_some() {
        return Err(Failure::usage(
            "data: a restore starts all servers, so none can join later. Remove `data`, or the fault `join`",
        ));
    }
    let system = prepared.system.as_ref();
    progress.phase("load", &file.display().to_string());
    for node in environment.nodes() {
        servers::kill(system, node.as_ref(), KILL_TIMEOUT).await?;
    }
    let start = async {
        for node in environment.nodes() {
            processes.started(&servers::require(system)?.start(node.id()).await?)?;
        }
        Ok(())
    };
    let bytes = fs::metadata(file).usage_at(file)?.len();
    let limit = READY_TIMEOUT + Duration::from_secs(bytes / MIN_BYTES_PER_S);
    let restored = restore(system, file, start, limit).await;
    restored.map_err(|failure| Failure::usage(format!("data: {}: {failure}", file.display())))
}

/// Gives stopped servers the data of a backup file, and waits up to `limit` until they are ready. `start` starts all of them.
pub(crate) async fn restore(
    system: &dyn System,
    file: &Path,
    start: impl Future<Output = Result<()>>,
    limit: Duration,
) -> Result<()> {
    let abilities = system.backups().zip(system.tunable());
    let (backups, tunable) = abilities.ok_or_else(|| Failure::usage("the store has no backups"))?;
    let backup = tunable.import_backup(file).await?;
    if !tunable.restore_unchanged(&backup).await? {
        backups.restore(&backup).await.map_err(Failure::usage)?;
    }
    start.await?;
    backups.bootstrap().await.map_err(Failure::usage)?;
    backups.load(&backup).await.map_err(Failure::usage)?;
    backups.remove_except(&[]).await?;
    Ok(system.ready(limit).await?)
}

/// Creates a directory that only its owner can enter. Servers and restore tools choose the modes of the files that they write
/// below it, and the original may have been private only because of its parent.
pub(crate) fn make_private(directory: &Path) -> Result<()> {
    fs::create_dir_all(directory)
        .and_then(|()| fs::set_permissions(directory, Permissions::from_mode(OWN_DIRECTORY)))
        .harness_at(directory)
}
