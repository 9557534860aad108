//! Executes a replica's checkpoint and snapshot effects. Shared by the server, which runs them on worker threads, and
//! the simulation.

use crate::checkpoint::{CheckpointError, Checkpoints, RateLimit};
use crate::replica::{Effect, Input};
use crate::transfer::Captures;
use crate::types::SnapshotMeta;

/// Writes a checkpoint, or stages or installs a leader's snapshot, and returns the result as the replica's next input.
///
/// An error is fatal to the server: either the disk has failed or the checkpoint would be wrong.
pub fn write(
    checkpoints: &mut Checkpoints,
    effect: Effect,
    now_ms: u64,
    rate_limit: Option<&RateLimit>,
) -> Result<Input, CheckpointError> {
    match effect {
        Effect::WriteCheckpoint {
            meta,
            captured,
            plan,
            ..
        } => match checkpoints.write(&meta, &captured, plan, now_ms, rate_limit) {
            Ok(file) => Ok(Input::CheckpointWritten {
                meta,
                file,
                chain: checkpoints.manifest().chain(),
                oldest: checkpoints.manifest().oldest(),
                millis: 0.0,
            }),
            // The replica detects the corrupt state by itself.
            Err(_) if captured.corruption().is_some() => Ok(Input::CheckpointRefused),
            Err(error) => Err(error),
        },
        Effect::Stage(chunk) => {
            let (meta, base) = (chunk.meta.clone(), chunk.base);
            match checkpoints.stage(chunk) {
                Ok(reached) => Ok(Input::Staged {
                    target: meta.index,
                    base,
                    reached,
                }),
                Err(error) => refused(meta, error),
            }
        }
        Effect::Install {
            meta,
            root,
            live,
            lineage,
        } => match checkpoints.install_as(lineage, &meta, root, live.map(|live| *live), now_ms) {
            Ok(machine) => Ok(Input::Installed {
                meta,
                machine: Box::new(machine),
                chain: checkpoints.manifest().chain(),
            }),
            Err(error) => refused(meta, error),
        },
        other => unreachable!("{other:?} is not a checkpoint effect"),
    }
}

/// Reports an invalid snapshot, after which the follower requests a full one. I/O errors stay fatal.
fn refused(meta: SnapshotMeta, error: CheckpointError) -> Result<Input, CheckpointError> {
    match error {
        CheckpointError::Io { .. } => Err(error),
        error => Ok(Input::InstallFailed {
            meta,
            why: error.to_string(),
        }),
    }
}

/// Returns the follow-up input that tells a replica with a memory limit that the new files now hold its state.
pub fn in_files(checkpoints: &mut Checkpoints, result: &Input) -> Option<Input> {
    if !matches!(
        result,
        Input::CheckpointWritten { .. } | Input::Installed { .. }
    ) {
        return None;
    }
    let (files, index) = checkpoints.cold_files()?;
    Some(Input::InFiles { files, index })
}

/// Retains and releases captures for snapshot transfers, and reads chunks from them. Only reads produce an input.
pub fn read(captures: &mut Captures, effect: Effect) -> Option<Input> {
    match effect {
        Effect::HoldCapture { transfer, capture } => captures.hold(transfer, *capture),
        Effect::KeepCaptures(transfers) => captures.keep(&transfers),
        Effect::ReadChunk(request) => {
            let chunk = captures.read(&request);
            return Some(Input::ChunkRead { request, chunk });
        }
        other => unreachable!("{other:?} is not a snapshot transfer effect"),
    }
    None
}
