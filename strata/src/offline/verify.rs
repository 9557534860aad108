//! Verifies every byte of a data directory.

use super::{OfflineError, manifest, segments, whole_log};
use crate::checkpoint::file::Reader;
use crate::checkpoint::{CheckpointError, Manifest, corrupt, restore};
use crate::disk::Disk;
use crate::log;
use crate::shards::data_dir;
use crate::store::{StoreError, owner};
use crate::types::Index;

/// The result of verifying one item.
#[derive(Debug)]
pub struct Finding {
    /// A file, or `chain to INDEX`, or `log`.
    pub what: String,
    pub bytes: u64,
    /// A summary of the item, or the error with file and offset.
    pub state: Result<String, String>,
}

/// Verifies every file and returns the result for each item. Fails only if the directory is unreadable or is not a
/// data directory.
pub fn verify(disk: &dyn Disk, threads: usize) -> Result<Vec<Finding>, OfflineError> {
    let mut findings = Vec::new();
    let layout = match data_dir::read(disk) {
        Ok(layout) => layout,
        Err(error) => return Ok(vec![failed_finding(data_dir::NAME, error.to_string())]),
    };
    let owner = owner::read(disk);
    let mut expects_log = matches!(owner, Ok(Some(_)) | Err(_));
    let mut checkpoint_indexes = Vec::new();
    for shard in layout.all() {
        let part = data_dir::view_shard(disk, shard);
        let prefix = match layout.shards() {
            1 => String::new(),
            _ => format!("shard {}: ", shard.0),
        };
        let manifest = match manifest(&part) {
            Ok(manifest) => manifest,
            Err(OfflineError::Checkpoint(error))
                if !matches!(error, CheckpointError::Io { .. }) =>
            {
                findings.push(failed_finding(
                    &format!("{prefix}MANIFEST"),
                    error.to_string(),
                ));
                return Ok(findings);
            }
            Err(error) => return Err(error),
        };
        expects_log |= !manifest.files.is_empty();
        checkpoint_indexes.push(manifest.files.last().map_or(0, |file| file.meta.index));
        checkpoints(&part, &manifest, &prefix, threads, &mut findings);
    }
    let owner = Finding {
        what: owner::NAME.into(),
        bytes: 0,
        state: match owner {
            Ok(Some(server)) => Ok(format!("owned by {server}")),
            Ok(None) => Ok("no owner yet".into()),
            Err(error) => Err(error.to_string()),
        },
    };
    findings.insert(0, owner);
    log(
        disk,
        &checkpoint_indexes,
        expects_log,
        threads,
        &mut findings,
    )?;
    Ok(findings)
}

fn failed_finding(what: &str, why: String) -> Finding {
    Finding {
        what: what.to_owned(),
        bytes: 0,
        state: Err(why),
    }
}

/// Verifies a shard's checkpoint files and the state that each chain produces.
fn checkpoints(
    disk: &dyn Disk,
    manifest: &Manifest,
    prefix: &str,
    threads: usize,
    findings: &mut Vec<Finding>,
) {
    for file in &manifest.files {
        findings.push(Finding {
            what: format!("{prefix}{}", file.name),
            bytes: file.bytes,
            state: blocks(disk, &file.name)
                .map(|(blocks, pages)| format!("{blocks} blocks, {pages} pages"))
                .map_err(|error| error.to_string()),
        });
    }
    for file in &manifest.files {
        let index = file.meta.index;
        let chain = manifest.chain_to(index);
        let loaded = restore::load(disk, manifest.lineage, &chain, threads);
        findings.push(Finding {
            what: format!("{prefix}chain to {index}"),
            bytes: chain.iter().map(|file| file.bytes).sum(),
            state: match (chain.is_empty(), loaded) {
                (true, _) => Err(format!("a base of {} is missing", file.describe())),
                (false, Ok(loaded)) => Ok(format!(
                    "{} keys, root {}",
                    loaded.machine.keys(),
                    file.root
                )),
                (false, Err(error)) => Err(error.to_string()),
            },
        });
    }
}

/// Verifies the log, and that it continues from each shard's newest checkpoint.
fn log(
    disk: &dyn Disk,
    checkpoint_indexes: &[Index],
    expects_log: bool,
    threads: usize,
    findings: &mut Vec<Finding>,
) -> Result<(), OfflineError> {
    for directory in [log::ARCHIVE, log::DIR] {
        match segments(disk, directory) {
            Ok(infos) => findings.extend(infos.into_iter().map(|info| Finding {
                state: Ok(match info.torn_bytes {
                    0 => format!("{} records", info.records),
                    torn => format!("{} records, {torn} bytes of a torn tail", info.records),
                }),
                what: info.name,
                bytes: info.bytes,
            })),
            Err(error) => findings.push(failed_finding(directory, error.to_string())),
        }
    }
    let replayed = match whole_log(disk, checkpoint_indexes.len(), threads) {
        Ok(_) if expects_log && log::is_gone(disk)? => Err(StoreError::NoLog.to_string()),
        Ok(mut replayed) => match replayed[0].lost.take() {
            Some(lost) => Err(lost.to_string()),
            None => Ok(replayed),
        },
        Err(error) => Err(error.to_string()),
    };
    let replayed = replayed.unwrap_or_else(|why| {
        findings.push(failed_finding("log", why));
        Vec::new()
    });
    for (shard, (replayed, tip)) in replayed.iter().zip(checkpoint_indexes).enumerate() {
        findings.push(Finding {
            what: match checkpoint_indexes.len() {
                1 => "log".into(),
                _ => format!("log of shard {shard}"),
            },
            bytes: 0,
            state: if replayed.base.0 > *tip {
                Err(format!(
                    "the log begins after {}, but the newest checkpoint is at {tip}",
                    replayed.base.0
                ))
            } else {
                Ok(format!(
                    "continues the checkpoint of {tip} up to {}",
                    replayed.base.0 + replayed.entries.len() as u64
                ))
            },
        });
    }
    Ok(())
}

/// Reads every block of a checkpoint file.
fn blocks(disk: &dyn Disk, name: &str) -> Result<(usize, u64), CheckpointError> {
    let reader = Reader::open(disk, name)?;
    let mut pages = 0;
    for block in reader.blocks.iter() {
        pages += reader.read(block)?.len() as u64;
    }
    if pages != reader.pages {
        let what = format!("{pages} pages, the footer says {}", reader.pages);
        return Err(corrupt(name, reader.len, what));
    }
    Ok((reader.blocks.len(), pages))
}
