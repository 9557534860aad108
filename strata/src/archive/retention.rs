//! Removes obsolete objects after a manifest is committed: the parts of unlisted checkpoint files, the log before the
//! oldest restore point, and old manifests.
//!
//! Objects of a later leader and objects with unrecognized names are left alone.

use super::joined::{self, MergeSettings};
use super::layout::{self, LogChunk, Shard};
use super::objects::Listed;
use super::{Manifest, Objects, Result};
use crate::parallel::in_parallel;
use std::collections::BTreeSet;

/// Number of recent manifests kept for troubleshooting.
const RETAINED_MANIFESTS: u64 = 3;

/// Removes the objects that the newest `manifest` makes obsolete, and merges old log chunks. `parts` lists the parts
/// that existed before its last checkpoint.
pub fn sweep(
    objects: &dyn Objects,
    shard: &Shard,
    manifest: &Manifest,
    parts: &[Listed],
    merge_settings: MergeSettings,
) -> Result<()> {
    let files = manifest.files.iter();
    let needed: BTreeSet<String> = files
        .map(|item| layout::parts(&item.file.name, item.term))
        .collect();
    let is_needed = |name: &str| {
        let end = name.rfind('.').map_or(0, |dot| dot + 1);
        needed.contains(&name[..end])
    };
    for part in parts {
        let is_current_or_older_term =
            layout::term_of_part(&part.name).is_some_and(|term| term <= manifest.term);
        if is_current_or_older_term && !is_needed(&part.name) {
            objects.remove(&format!("{}/{}", shard.checkpoints(), part.name))?;
        }
    }
    let oldest = manifest.oldest();
    let chunks = objects.list(&shard.log())?.into_iter();
    let chunks = chunks.filter_map(|item| Some((LogChunk::parse(&item.name)?, item.bytes)));
    let (obsolete, chunks): (Vec<_>, Vec<_>) = chunks.partition(|(chunk, _)| chunk.last <= oldest);
    in_parallel(&obsolete, merge_settings.at_once, |(chunk, _)| {
        objects.remove(&shard.chunk(*chunk))
    })?;
    for directory in joined::directories(objects, shard)? {
        let all = joined::list(objects, &directory)?.into_iter();
        let (obsolete, retained): (Vec<_>, Vec<_>) =
            all.partition(|object| object.span.last <= oldest);
        in_parallel(&obsolete, merge_settings.at_once, |object| {
            objects.remove(&object.name)
        })?;
        if !retained.is_empty() {
            break;
        }
        objects.remove_dir(&directory)?;
    }
    for number in super::manifest::numbers(objects, shard)? {
        if number + RETAINED_MANIFESTS <= manifest.number {
            objects.remove(&shard.manifest(number))?;
        }
    }
    merge_settings.join(objects, shard, &chunks, manifest.tip())?;
    objects.tidy()
}
