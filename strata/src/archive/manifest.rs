//! An archive's manifest, which lists the objects that make up a shard's checkpoints.
//!
//! Like a data directory's manifest, it is one line of JSON and its checksum. Each manifest is self-contained, and the
//! one with the highest number supersedes all others.

use super::layout::{self, Shard};
use super::{ArchiveError, Objects, Result};
use crate::checkpoint::{self, FileRef, Lineage, RetentionPolicy};
use crate::disk::line;
use crate::types::{Index, ServerId, Term};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const VERSION: u32 = 1;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    pub version: u32,
    pub number: u64,
    pub lineage: Lineage,
    /// The leader that wrote it.
    pub server: ServerId,
    pub term: Term,
    /// Unix time in milliseconds. It is later than that of earlier manifests, including those of the cluster that this
    /// one was restored from.
    pub time_ms: u64,
    /// Checkpoint files in index order. Each, together with its bases, is a restore point.
    pub files: Vec<Archived>,
    /// Inclusive ranges of entries that were never archived. No state within them can be restored.
    pub missing: Vec<(Index, Index)>,
    /// The first key of each shard after the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bounds: Vec<String>,
}

/// An archived checkpoint file, split into parts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Archived {
    pub file: FileRef,
    /// The term of the leader that archived it, which is part of the object names.
    pub term: Term,
    pub parts: Vec<Part>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Part {
    pub bytes: u64,
    pub crc: u32,
}

impl Archived {
    pub(super) fn part(&self, shard: &Shard, part: usize) -> String {
        shard.part(&self.file.name, self.term, part)
    }

    pub(super) fn read(&self, objects: &dyn Objects, shard: &Shard, part: usize) -> Result<Bytes> {
        let (name, expected) = (self.part(shard, part), self.parts[part]);
        let bytes = objects.read(&name)?;
        if bytes.len() as u64 == expected.bytes && crc32c::crc32c(&bytes) == expected.crc {
            Ok(bytes)
        } else {
            Err(ArchiveError::corrupt(&name, "the checksum differs"))
        }
    }
}

/// The numbers of a shard's manifests.
pub(super) fn numbers(objects: &dyn Objects, shard: &Shard) -> Result<Vec<u64>> {
    let listed = objects.list(&shard.manifests())?.into_iter();
    Ok(listed
        .filter_map(|item| layout::number(&item.name))
        .collect())
}

/// The manifests of a shard.
#[derive(Default)]
pub(super) struct Manifests {
    /// The newest readable manifest.
    pub valid: Option<Manifest>,
    /// The errors of any manifests newer than `valid`.
    pub damaged: Vec<String>,
    /// The highest manifest number in use.
    pub last: u64,
}

impl Manifests {
    pub fn read(objects: &dyn Objects, shard: &Shard) -> Result<Self> {
        let mut found = Self::default();
        for number in numbers(objects, shard)?.into_iter().rev() {
            found.last = found.last.max(number);
            let name = shard.manifest(number);
            let bytes = objects.read(&name)?;
            match Manifest::decode(&name, &bytes) {
                Ok(manifest) => found.valid = Some(manifest),
                Err(error) => found.damaged.push(error.to_string()),
            }
            // Stop at a valid checksum, even if the version is unknown: that manifest still supersedes the earlier
            // ones.
            if line::open(&bytes).is_ok() {
                break;
            }
        }
        Ok(found)
    }
}

impl Manifest {
    /// Creates the empty manifest of a new archive.
    pub fn first(lineage: Lineage, server: ServerId, term: Term) -> Self {
        Self {
            version: VERSION,
            number: 0,
            lineage,
            server,
            term,
            time_ms: 0,
            files: Vec::new(),
            missing: Vec::new(),
            bounds: Vec::new(),
        }
    }

    /// Converts the file list to a data directory's manifest.
    pub fn checkpoints(&self) -> checkpoint::Manifest {
        checkpoint::Manifest {
            lineage: self.lineage,
            files: self.files.iter().map(|item| item.file.clone()).collect(),
            ..checkpoint::Manifest::default()
        }
    }

    /// Returns the index of the newest restore point, or 0 if there is none.
    pub(crate) fn tip(&self) -> Index {
        self.files.last().map_or(0, |item| item.file.meta.index)
    }

    pub fn oldest(&self) -> Index {
        self.files.first().map_or(0, |item| item.file.meta.index)
    }

    /// Drops the files and gaps that no retained restore point needs.
    pub fn retain(&mut self, keep: RetentionPolicy) {
        let mut checkpoints = self.checkpoints();
        checkpoints.retain(keep);
        let retained: BTreeSet<&str> = checkpoints.files.iter().map(|file| &*file.name).collect();
        self.files
            .retain(|item| retained.contains(&*item.file.name));
        let oldest = self.oldest();
        self.missing.retain(|(_, last)| *last > oldest);
    }

    /// Drops the files with a missing part, and all files based on them. `is_missing` is called with each part's full
    /// name.
    pub(super) fn forget(&mut self, shard: &Shard, is_missing: impl Fn(&str) -> bool) {
        let mut bases = BTreeSet::from([0]);
        self.files.retain(|item| {
            let is_complete =
                !(0..item.parts.len()).any(|part| is_missing(&item.part(shard, part)));
            is_complete && bases.contains(&item.file.base) && bases.insert(item.file.meta.index)
        });
    }

    pub fn encode(&self) -> Bytes {
        let json = serde_json::to_string(self).expect("a manifest is plain data");
        line::seal(&json).into()
    }

    pub fn decode(object: &str, bytes: &[u8]) -> Result<Self> {
        let json = line::open(bytes).map_err(|what| ArchiveError::corrupt(object, what))?;
        line::parse(json, VERSION..=VERSION).map_err(|what| ArchiveError::corrupt(object, what))
    }

    /// Reads the newest manifest of a shard.
    pub fn newest(objects: &dyn Objects, shard: &Shard) -> Result<Option<Self>> {
        let newest = numbers(objects, shard)?.into_iter().max();
        newest
            .map(|number| Self::read(objects, shard, number))
            .transpose()
    }

    pub fn read(objects: &dyn Objects, shard: &Shard, number: u64) -> Result<Self> {
        let name = shard.manifest(number);
        Self::decode(&name, &objects.read(&name)?)
    }
}
