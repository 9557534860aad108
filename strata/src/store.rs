//! A server's data directory, which holds the log and the checkpoints, and recovery from it.
//!
//! A server restarts from its newest checkpoint plus the log after it. [`Opened::load`] combines the two and fails if
//! they are inconsistent. The log and the checkpoints are then passed to the threads that write them. [`owner`] records
//! which server owns the directory, and [`crate::shards::data_dir`] records its shards.

pub mod owner;
pub(crate) mod privacy;
pub mod snapshots;
pub(crate) mod unfinished;

use crate::bugs::Bug;
use crate::checkpoint::lazy::BackgroundLoader;
use crate::checkpoint::{CheckpointError, Checkpoints, Loaded, Manifest, Policy};
use crate::disk::Disk;
use crate::log::{self, DeltaLog, LogError, Replayed, Segments};
use crate::raft::{InvariantViolation, RecoveredLog};
use crate::replica::{self, Replica};
use crate::shards::{Layout, data_dir};
use crate::types::{Lineage, ServerId, ShardId, SnapshotMeta};
use owner::OwnerError;
use std::sync::Arc;

/// Segment size for data directories that offline tools create.
const SEGMENT_BYTES: u64 = 64 << 20;

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error(transparent)]
    Owner(#[from] OwnerError),
    #[error(transparent)]
    Shards(#[from] data_dir::ShardDirError),
    /// The log is missing. Every server creates a segment on startup, so it must have been deleted.
    #[error(
        "{}: all log segments are missing; nothing was changed. Restore them from a copy, \
         or empty the data directory, so that the server fetches the data from the others",
        log::DIR
    )]
    NoLog,
    #[error(
        "a restore into this directory has not finished; nothing was changed. Run `strata restore` again"
    )]
    Unfinished,
    /// The log and the checkpoint are each intact, but there is a gap between them.
    #[error(
        "the log begins at entry {first}, the checkpoint ends at {checkpoint}: entries between are missing"
    )]
    Gap { checkpoint: u64, first: u64 },
}

/// The recovered contents of a data directory with several shards.
pub struct RecoveredShards {
    pub shards: Vec<RecoveredShard>,
    pub torn_bytes: u64,
    pub log: DeltaLog,
}

/// The recovered contents of one shard.
pub struct RecoveredShard {
    pub restored: RecoveredLog,
    pub loaded: Loaded,
    /// Boot counter, incremented on every start.
    pub boot: u64,
    pub checkpoints: Checkpoints,
}

impl RecoveredShard {
    /// Creates the replica. Also returns its checkpoints and the part of its state that is not loaded yet. If `verify`
    /// is set, checkpoints are read back after they are written.
    pub fn begin(
        self,
        config: replica::Config,
        verify: bool,
    ) -> Result<(Replica, Checkpoints, Option<BackgroundLoader>), InvariantViolation> {
        let Self {
            restored,
            loaded,
            boot,
            mut checkpoints,
        } = self;
        checkpoints.set_verify_writes(verify);
        if let Some(memory) = config.memory {
            checkpoints.serve_cold(memory, loaded.rest.as_ref());
        }
        let chain = checkpoints.manifest().chain();
        let replica = match loaded.broken {
            Some(what) => Replica::without_state(config, restored, chain, boot, what)?,
            None => Replica::new(config, restored, loaded.machine, chain, boot)?,
        };
        Ok((replica, checkpoints, loaded.rest))
    }
}

/// The recovered contents of a data directory with a single shard.
pub struct Recovered {
    pub restored: RecoveredLog,
    pub loaded: Loaded,
    /// Boot counter, incremented on every start.
    pub boot: u64,
    pub log: DeltaLog,
    pub checkpoints: Checkpoints,
}

/// A data directory whose manifest and log have been read. The slower step, loading the state machine, is still to
/// come.
pub struct Opened {
    log: DeltaLog,
    shards: Vec<(Replayed, Checkpoints)>,
    threads: usize,
}

/// Opens a data directory that belongs to `server` or has no owner yet. Fails if another server owns it, or if it has another layout.
pub fn open(
    server: ServerId,
    layout: &Layout,
    disk: Arc<dyn Disk>,
    segments: Segments,
    min_boot: u64,
    policy: Policy,
    threads: usize,
) -> Result<Opened, StoreError> {
    let unowned = owner::check(disk.as_ref(), server)?;
    if !unowned && log::is_gone(disk.as_ref())? {
        return Err(StoreError::NoLog);
    }
    if unfinished::is_marked(disk.as_ref()) {
        return Err(StoreError::Unfinished);
    }
    let manifest = Manifest::read_or_begin(disk.as_ref())?;
    let no_log = log::is_gone(disk.as_ref())?;
    if !manifest.files.is_empty() && no_log {
        return Err(StoreError::NoLog);
    }
    data_dir::divide(disk.as_ref(), layout, no_log)?;
    let parts = layout.all().map(|shard| data_dir::open_shard(&disk, shard));
    let parts = parts.collect::<Result<Vec<_>, _>>();
    let parts = parts.map_err(data_dir::ShardDirError::Io)?;
    let checkpoints = Checkpoints::open_shards(parts, min_boot, policy)?;
    let (log, replayed) = DeltaLog::open(disk.clone(), segments, layout.shards(), threads)?;
    if unowned {
        // Written last, so that an owner file proves that a log existed.
        owner::write(disk.as_ref(), server)?;
    }
    Ok(Opened {
        log,
        shards: replayed.into_iter().zip(checkpoints).collect(),
        threads,
    })
}

/// Creates a data directory with the given layout. For each shard, `log` writes the log from the shard's source, and
/// `files` then writes the checkpoints.
pub(crate) fn make<S, L, T, E: From<StoreError>>(
    into: &Arc<dyn Disk>,
    layout: &Layout,
    sources: impl IntoIterator<Item = S>,
    mut log: impl FnMut(ShardId, S, &mut DeltaLog) -> Result<L, E>,
    mut files: impl FnMut(Arc<dyn Disk>, L) -> Result<T, E>,
) -> Result<Vec<T>, E> {
    unfinished::begin(into.as_ref()).map_err(StoreError::from)?;
    data_dir::divide(into.as_ref(), layout, true).map_err(StoreError::from)?;
    // Write the log first. A directory with a log but no manifest is rejected, so a crash cannot leave one that looks
    // complete.
    let segments = Segments::with_size(SEGMENT_BYTES);
    let (mut written, _) =
        DeltaLog::open(into.clone(), segments, layout.shards(), 1).map_err(StoreError::from)?;
    let sources = layout.all().zip(sources);
    let logged = sources.map(|(shard, source)| log(shard, source, &mut written));
    let logged = logged.collect::<Result<Vec<L>, E>>()?;
    written.sync().map_err(StoreError::from)?;
    // The first shard's manifest is written last because it is also the manifest of the directory.
    let mut created = Vec::new();
    for (shard, logged) in logged.into_iter().enumerate().rev() {
        let part =
            data_dir::open_shard(into, ShardId(shard as u16)).map_err(data_dir::ShardDirError::Io);
        created.push(files(part.map_err(StoreError::from)?, logged)?);
    }
    unfinished::end(into.as_ref()).map_err(StoreError::from)?;
    created.reverse();
    Ok(created)
}

/// Whether the state is loaded before the server starts serving, or on demand.
#[derive(Clone, Copy)]
enum Load {
    First,
    Later { memory: Option<u64> },
}

impl Opened {
    /// Loads the checkpoint and reconciles the log with it.
    pub fn load(self) -> Result<Recovered, StoreError> {
        let mut recovered = self.load_shards()?;
        let shard = recovered.shards.swap_remove(0);
        Ok(Recovered {
            restored: shard.restored,
            loaded: shard.loaded,
            boot: shard.boot,
            log: recovered.log,
            checkpoints: shard.checkpoints,
        })
    }

    /// Like [`Opened::load`], for several shards.
    pub fn load_shards(self) -> Result<RecoveredShards, StoreError> {
        self.load_all(Load::First)
    }

    /// Like [`Opened::load_shards`], but where possible leaves most of each checkpoint to be loaded later by its
    /// [`crate::checkpoint::lazy::BackgroundLoader`]. `memory` limits the bytes of each shard's state that are kept in
    /// memory.
    ///
    /// A shard whose checkpoint is corrupt is returned without a state (see [`Loaded::broken`]). Partial files left by
    /// a crash are not removed, because deleting a large file is slow; see [`Checkpoints::remove_unreferenced`].
    pub fn load_shards_later(self, memory: Option<u64>) -> Result<RecoveredShards, StoreError> {
        self.load_all(Load::Later { memory })
    }

    fn load_all(self, when: Load) -> Result<RecoveredShards, StoreError> {
        let (mut log, threads) = (self.log, self.threads);
        let torn_bytes = self.shards[0].0.torn_bytes;
        let mut shards = Vec::new();
        for (shard, (replayed, checkpoints)) in (0..).map(ShardId).zip(self.shards) {
            shards.push(load(shard, &mut log, replayed, checkpoints, threads, when)?);
        }
        Ok(RecoveredShards {
            shards,
            torn_bytes,
            log,
        })
    }
}

fn load(
    shard: ShardId,
    log: &mut DeltaLog,
    replayed: Replayed,
    checkpoints: Checkpoints,
    threads: usize,
    when: Load,
) -> Result<RecoveredShard, StoreError> {
    let loaded = match when {
        Load::Later { memory } => match checkpoints.load_later(threads, memory) {
            // The log is still usable, and another server may be able to send the state.
            Err(error @ (CheckpointError::Corrupt { .. } | CheckpointError::Image { .. })) => {
                Loaded {
                    broken: Some(error.to_string()),
                    ..Loaded::default()
                }
            }
            loaded => loaded?,
        },
        Load::First => checkpoints.load(threads)?,
    };
    let snapshot = checkpoints.newest();
    let found = (replayed.base, replayed.entries.len());
    let lineage = checkpoints.manifest().lineage;
    let restored = reconcile(lineage, snapshot, replayed)?;
    if found != (restored.base, restored.entries.len()) && restored.entries.is_empty() {
        // Record in the log that it now starts at the checkpoint, before anything is appended. A log that continues
        // past the checkpoint must not get this mark, which would truncate it.
        log.append(shard, Some(restored.base), &[], None, 0)?;
        log.sync()?;
    }
    if let Load::First = when {
        // The manifest is now known to be current, so any file it does not list was left behind by a crash.
        checkpoints.remove_unreferenced()?;
    }
    log.release(shard, restored.base.0 + 1, checkpoints.manifest().oldest());
    let boot = checkpoints.manifest().boot;
    Ok(RecoveredShard {
        restored,
        loaded,
        boot,
        checkpoints,
    })
}

/// Keeps the part of the log that belongs to the same history as the checkpoint.
fn reconcile(
    lineage: Lineage,
    snapshot: SnapshotMeta,
    replayed: Replayed,
) -> Result<RecoveredLog, StoreError> {
    let at = (snapshot.index, snapshot.term);
    if replayed.base.0 > at.0 {
        return Err(StoreError::Gap {
            checkpoint: at.0,
            first: replayed.base.0 + 1,
        });
    }
    // The log may disagree with the checkpoint if the checkpoint was a leader's snapshot and the server crashed before
    // marking the log, or if the log lost its unsynced tail (sync policies other than `always`). Term 0 means unknown.
    let known = replayed.term(at.0);
    let skips_term_check = Bug::LogAndCheckpointApart.is_planted();
    let matches = known.is_some_and(|term| term == at.1 || term == 0) || skips_term_check;
    let (base, entries) = if !matches {
        (at, Vec::new())
    } else if replayed.base.0 == at.0 && !skips_term_check {
        (at, replayed.entries)
    } else {
        (replayed.base, replayed.entries)
    };
    Ok(RecoveredLog {
        hard_state: replayed.hard_state,
        lineage,
        snapshot,
        base,
        entries,
    })
}

#[cfg(test)]
mod tests;
