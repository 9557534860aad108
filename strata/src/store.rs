//! A data folder: the log and the checkpoints, and how a server comes back from them.
//!
//! Restart = newest checkpoint + the log after it. [`Opened::load`] puts the two together and refuses what does not
//! fit; afterwards log and checkpoints go to the threads that write them. [`owner`] tells whose folder it is, and
//! [`crate::shards::folder`] which shards it has.

pub mod images;
pub mod owner;
pub(crate) mod unfinished;

use crate::bugs::{Bug, planted};
use crate::checkpoint::lazy::Rest;
use crate::checkpoint::{CheckpointError, Checkpoints, Loaded, Manifest, Policy};
use crate::disk::Disk;
use crate::log::{self, DeltaLog, LogError, Replayed, Segments};
use crate::raft::{Impossible, RecoveredLog};
use crate::replica::{self, Replica};
use crate::shards::{Layout, folder};
use crate::types::{Lineage, ServerId, ShardId, SnapshotMeta};
use owner::OwnerError;
use std::sync::Arc;

/// Of folders that are made by tools.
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
    Shards(#[from] folder::FolderError),
    /// Every server that starts leaves a segment.
    #[error(
        "{}: no segment is left of the log that a server had written; nothing was changed. Bring it back from a copy, \
         or replace this server (remove it, empty its folder, add it)",
        log::FOLDER
    )]
    NoLog,
    #[error("a restore into it has not finished; nothing was changed. Run `strata restore` again")]
    Unfinished,
    /// The parts are sound and do not fit together.
    #[error(
        "the log begins at entry {first}, the checkpoint ends at {checkpoint}: entries between are missing"
    )]
    Gap { checkpoint: u64, first: u64 },
}

/// A data folder of several shards after a restart.
pub struct RecoveredShards {
    pub shards: Vec<RecoveredShard>,
    pub torn_bytes: u64,
    pub log: DeltaLog,
}

/// One of them.
pub struct RecoveredShard {
    pub restored: RecoveredLog,
    pub loaded: Loaded,
    /// Number of this start.
    pub boot: u64,
    pub checkpoints: Checkpoints,
}

impl RecoveredShard {
    /// The replica that goes on from here, its checkpoints, and what of its state is still to be loaded. `proves`: whether
    /// checkpoints are read back after they were written.
    pub fn begin(
        self,
        config: replica::Config,
        proves: bool,
    ) -> Result<(Replica, Checkpoints, Option<Rest>), Impossible> {
        let Self {
            restored,
            loaded,
            boot,
            mut checkpoints,
        } = self;
        checkpoints.prove(proves);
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

/// A data folder of one shard after a restart.
pub struct Recovered {
    pub restored: RecoveredLog,
    pub loaded: Loaded,
    /// Number of this start.
    pub boot: u64,
    pub torn_bytes: u64,
    pub log: DeltaLog,
    pub checkpoints: Checkpoints,
}

/// Opens a data folder: first [`Opened`], which is quick, then the machine.
pub struct Opened {
    log: DeltaLog,
    shards: Vec<(Replayed, Checkpoints)>,
    threads: usize,
}

/// Opens the folder of this server, or one that is nobody's yet; refuses another's.
pub fn open_as(
    server: ServerId,
    disk: Arc<dyn Disk>,
    segments: Segments,
    least_boot: u64,
    policy: Policy,
    threads: usize,
) -> Result<Opened, StoreError> {
    let layout = Layout::default();
    open_shards_as(server, &layout, disk, segments, least_boot, policy, threads)
}

/// The same with these shards; refuses a folder that has others.
pub fn open_shards_as(
    server: ServerId,
    layout: &Layout,
    disk: Arc<dyn Disk>,
    segments: Segments,
    least_boot: u64,
    policy: Policy,
    threads: usize,
) -> Result<Opened, StoreError> {
    let nobodys = owner::check(disk.as_ref(), server)?;
    if !nobodys && log::is_gone(disk.as_ref())? {
        return Err(StoreError::NoLog);
    }
    let opened = open_shards(layout, disk.clone(), segments, least_boot, policy, threads)?;
    if nobodys {
        // Last, so that an owner proves that there was a log.
        owner::write(disk.as_ref(), server)?;
    }
    Ok(opened)
}

/// Reads manifest and log, on so many threads.
pub fn open(
    disk: Arc<dyn Disk>,
    segments: Segments,
    least_boot: u64,
    policy: Policy,
    threads: usize,
) -> Result<Opened, StoreError> {
    let layout = Layout::default();
    open_shards(&layout, disk, segments, least_boot, policy, threads)
}

fn open_shards(
    layout: &Layout,
    disk: Arc<dyn Disk>,
    segments: Segments,
    least_boot: u64,
    policy: Policy,
    threads: usize,
) -> Result<Opened, StoreError> {
    if unfinished::is_marked(disk.as_ref()) {
        return Err(StoreError::Unfinished);
    }
    let manifest = Manifest::read_or_begin(disk.as_ref())?;
    let no_log = log::is_gone(disk.as_ref())?;
    if !manifest.files.is_empty() && no_log {
        return Err(StoreError::NoLog);
    }
    folder::divide(disk.as_ref(), layout, no_log)?;
    let parts = layout.all().map(|shard| folder::of_shard(&disk, shard));
    let parts = parts.collect::<Result<Vec<_>, _>>();
    let parts = parts.map_err(folder::FolderError::Io)?;
    let checkpoints = Checkpoints::open_shards(parts, least_boot, policy)?;
    let (log, replayed) = DeltaLog::open_shards(disk, segments, layout.shards(), threads)?;
    Ok(Opened {
        log,
        shards: replayed.into_iter().zip(checkpoints).collect(),
        threads,
    })
}

/// Makes a folder of these shards: `log` writes the log of each from its source, `files` then its checkpoints.
pub(crate) fn make<S, L, T, E: From<StoreError>>(
    into: &Arc<dyn Disk>,
    layout: &Layout,
    sources: impl IntoIterator<Item = S>,
    mut log: impl FnMut(ShardId, S, &mut DeltaLog) -> Result<L, E>,
    mut files: impl FnMut(Arc<dyn Disk>, L) -> Result<T, E>,
) -> Result<Vec<T>, E> {
    unfinished::begin(into.as_ref()).map_err(StoreError::from)?;
    folder::divide(into.as_ref(), layout, true).map_err(StoreError::from)?;
    // The log first: a folder with a log and no manifest is refused, so what a crash leaves is never taken for whole.
    let segments = Segments::of(SEGMENT_BYTES);
    let (mut written, _) = DeltaLog::open_shards(into.clone(), segments, layout.shards(), 1)
        .map_err(StoreError::from)?;
    let sources = layout.all().zip(sources);
    let logged = sources.map(|(shard, source)| log(shard, source, &mut written));
    let logged = logged.collect::<Result<Vec<L>, E>>()?;
    written.sync().map_err(StoreError::from)?;
    // The first shard's manifest comes last, as it is the folder's.
    let mut made = Vec::new();
    for (shard, logged) in logged.into_iter().enumerate().rev() {
        let part = folder::of_shard(into, ShardId(shard as u16)).map_err(folder::FolderError::Io);
        made.push(files(part.map_err(StoreError::from)?, logged)?);
    }
    unfinished::end(into.as_ref()).map_err(StoreError::from)?;
    made.reverse();
    Ok(made)
}

/// When a state is loaded: before its server serves, or as it is needed.
#[derive(Clone, Copy)]
enum Load {
    First,
    Later { memory: Option<u64> },
}

impl Opened {
    /// Loads the checkpoint and fits the log to it.
    pub fn load(self) -> Result<Recovered, StoreError> {
        let mut recovered = self.load_shards()?;
        let shard = recovered.shards.swap_remove(0);
        Ok(Recovered {
            restored: shard.restored,
            loaded: shard.loaded,
            boot: shard.boot,
            torn_bytes: recovered.torn_bytes,
            log: recovered.log,
            checkpoints: shard.checkpoints,
        })
    }

    /// The same for several shards.
    pub fn load_shards(self) -> Result<RecoveredShards, StoreError> {
        self.load_all(Load::First)
    }

    /// The same, with most of each checkpoint still to be loaded by its [`crate::checkpoint::lazy::Rest`], where that is possible.
    /// A shard whose checkpoint is broken comes without a state: [`Loaded::broken`]. Of each state so many bytes are to be in memory.
    /// What a crash left half-made is still there, as it takes time to remove a large file: see [`Checkpoints::remove_unreferenced`].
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
            // Another server may have the state, which the log goes on from.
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
    let restored = fit(lineage, snapshot, replayed)?;
    if found != (restored.base, restored.entries.len()) && restored.entries.is_empty() {
        // What the log lacks of the checkpoint's history is marked in it before anything follows. One that goes on after the
        // checkpoint would end there.
        log.append_to(shard, Some(restored.base), &[], None, 0)?;
        log.sync()?;
    }
    if let Load::First = when {
        // The manifest is the right one: what it does not name was left half-made by a crash.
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

/// Keeps of the log what belongs to the checkpoint's history.
fn fit(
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
    // Otherwise the checkpoint came from a leader, and the crash came before the log was marked; or the log lost
    // its unsynced tail (sync policies other than `always`). A term of 0 is not known.
    let known = replayed.term(at.0);
    let trusted = planted(Bug::LogAndCheckpointApart);
    let (base, entries) = match known.is_some_and(|term| term == at.1 || term == 0) || trusted {
        true if replayed.base.0 == at.0 && !trusted => (at, replayed.entries),
        true => (replayed.base, replayed.entries),
        false => (at, Vec::new()),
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
