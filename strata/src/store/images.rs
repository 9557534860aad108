//! What a replica wants done with checkpoints and images: the same for the program, which has threads for it, and for the
//! simulation.

use crate::checkpoint::{CheckpointError, Checkpoints, Pace};
use crate::replica::{Effect, Input};
use crate::transfer::Captures;
use crate::types::SnapshotMeta;

/// Writes a checkpoint, or takes in what a leader sends; returns the answer. An error is the end of the server: its disk fails, or
/// it would write a wrong checkpoint.
pub fn write(
    checkpoints: &mut Checkpoints,
    effect: Effect,
    now_ms: u64,
    pace: Option<&Pace>,
) -> Result<Input, CheckpointError> {
    match effect {
        Effect::WriteCheckpoint {
            meta,
            captured,
            plan,
            ..
        } => match checkpoints.write_at(&meta, &captured, plan, now_ms, pace) {
            Ok(file) => Ok(Input::CheckpointWritten {
                meta,
                file,
                chain: checkpoints.manifest().chain(),
                oldest: checkpoints.manifest().oldest(),
                millis: 0.0,
            }),
            // The replica has noticed it, too, or will.
            Err(_) if captured.broken().is_some() => Ok(Input::CheckpointRefused),
            Err(error) => Err(error),
        },
        Effect::Stage(piece) => {
            let (meta, base) = (piece.meta.clone(), piece.base);
            match checkpoints.stage(piece) {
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
        other => unreachable!("{other:?} is for others"),
    }
}

/// Not an image: the leader will be asked again, for everything.
fn refused(meta: SnapshotMeta, error: CheckpointError) -> Result<Input, CheckpointError> {
    match error {
        CheckpointError::Io { .. } => Err(error),
        error => Ok(Input::InstallFailed {
            meta,
            why: error.to_string(),
        }),
    }
}

/// Where memory is limited, what has to follow this answer: the new files have the state now.
pub fn in_files(checkpoints: &mut Checkpoints, answer: &Input) -> Option<Input> {
    if !matches!(
        answer,
        Input::CheckpointWritten { .. } | Input::Installed { .. }
    ) {
        return None;
    }
    let (files, index) = checkpoints.cold_files()?;
    Some(Input::InFiles { files, index })
}

/// Holds states for transfers, lets them go, and reads pieces of them; only these are answered.
pub fn read(captures: &mut Captures, effect: Effect) -> Option<Input> {
    match effect {
        Effect::HoldCapture { transfer, capture } => captures.hold(transfer, *capture),
        Effect::KeepCaptures(transfers) => captures.keep(&transfers),
        Effect::ReadChunk(request) => {
            let piece = captures.read(&request);
            return Some(Input::ChunkRead { request, piece });
        }
        other => unreachable!("{other:?} is for others"),
    }
    None
}
