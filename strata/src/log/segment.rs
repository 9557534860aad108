//! The files of the log: the one that is written to, and what is known of those that are not any more.

use super::record::Header;
use super::{FOLDER, LogError, name};
use crate::disk::{Disk, DiskFile};
use crate::types::Index;
use std::collections::VecDeque;

/// The segment that is written to.
pub struct Segment {
    pub number: u64,
    pub file: Box<dyn DiskFile>,
    pub len: u64,
    pub synced: u64,
    /// Its length after the last proof of a sync.
    pub marked: u64,
    /// The highest entry index of each shard in it; 0: it has none.
    pub ends: Vec<Index>,
    /// When its first record was written.
    pub since_ms: Option<u64>,
}

/// One that is not written to any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Closed {
    pub number: u64,
    /// As in [`Segment`].
    pub ends: Vec<Index>,
}

impl Segment {
    pub fn create(disk: &dyn Disk, number: u64, shards: usize) -> Result<Self, LogError> {
        let failed = LogError::of_segment(number);
        let mut file = disk.create(&name(number)).map_err(failed)?;
        let sharded = shards > 1;
        let header = Header { number, sharded }.encode();
        file.write_at(0, &header).map_err(failed)?;
        // The header and the name are durable before anything else is in the segment, so a segment with
        // content and without a header is corrupt and not merely torn.
        file.sync().map_err(failed)?;
        disk.sync_folder(FOLDER).map_err(failed)?;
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
    /// Whether all its entries come before these, by shard.
    pub fn is_before(&self, mut firsts: impl Iterator<Item = Index>) -> bool {
        self.ends.iter().all(|end| {
            let first = firsts.next().unwrap_or(0);
            *end == 0 || *end < first
        })
    }
}

/// Takes segments from the front as long as this holds for them.
pub fn take_while(
    segments: &mut VecDeque<Closed>,
    mut holds: impl FnMut(&Closed) -> bool,
) -> Vec<Closed> {
    let count = segments.iter().take_while(|segment| holds(segment)).count();
    segments.drain(..count).collect()
}
