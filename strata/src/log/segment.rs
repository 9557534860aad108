//! Log segments: the open segment, and the metadata of completed ones.

use super::record::Header;
use super::{DIR, LogError, name};
use crate::disk::{Disk, DiskFile};
use crate::types::Index;
use std::collections::VecDeque;

/// The segment that is being written.
pub struct Segment {
    pub number: u64,
    pub file: Box<dyn DiskFile>,
    pub len: u64,
    pub synced: u64,
    /// The segment's length after its last `Synced` record.
    pub marked: u64,
    /// The highest entry index of each shard in this segment, or 0 if the shard has none.
    pub ends: Vec<Index>,
    /// When its first record was written.
    pub since_ms: Option<u64>,
}

/// A completed segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Closed {
    pub number: u64,
    /// See [`Segment::ends`].
    pub ends: Vec<Index>,
}

impl Segment {
    pub fn create(disk: &dyn Disk, number: u64, shards: usize) -> Result<Self, LogError> {
        let failed = LogError::for_segment(number);
        let mut file = disk.create(&name(number)).map_err(failed)?;
        let sharded = shards > 1;
        let header = Header { number, sharded }.encode();
        file.write_at(0, &header).map_err(failed)?;
        // The header and the directory entry are made durable before anything else is written, so a segment with
        // records but no header is corrupt rather than torn.
        file.sync().map_err(failed)?;
        disk.sync_dir(DIR).map_err(failed)?;
        let len = header.len() as u64;
        Ok(Self {
            number,
            file,
            len,
            synced: len,
            marked: 0,
            ends: vec![0; shards],
            since_ms: None,
        })
    }
}

impl Closed {
    /// Returns whether each shard's entries all precede that shard's index in `firsts`.
    pub(crate) fn is_before(&self, mut firsts: impl Iterator<Item = Index>) -> bool {
        self.ends.iter().all(|end| {
            let first = firsts.next().unwrap_or(0);
            *end == 0 || *end < first
        })
    }
}

/// Removes and returns segments from the front while `predicate` is true for them.
pub fn take_while(
    segments: &mut VecDeque<Closed>,
    mut predicate: impl FnMut(&Closed) -> bool,
) -> Vec<Closed> {
    let count = segments
        .iter()
        .take_while(|segment| predicate(segment))
        .count();
    segments.drain(..count).collect()
}
