//! The manifest: the authoritative list of the files that make up the state.
//!
//! It is one line of JSON and its checksum ([`line`]). It is replaced atomically by write, sync, rename and directory
//! sync, so a reader sees either the old manifest or the new one.

use super::chain::Plan;
use super::file::FileHeader;
use super::{CheckpointError, DIR, Lineage, StateChecksum, corrupt, io_error};
use crate::bugs::Bug;
use crate::disk::{Disk, found, line};
use crate::log;
use crate::pages::Size;
use crate::store::owner;
use crate::types::{Index, SnapshotMeta};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub const NAME: &str = "MANIFEST";
/// The current format version. Version 3 added `proved`.
const VERSION: u32 = 3;
/// The oldest readable version.
const OLDEST_VERSION: u32 = 2;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    pub version: u32,
    /// Increases with every start of the server.
    pub boot: u64,
    /// Changes when a past state is restored, so that files from different histories cannot mix.
    pub lineage: Lineage,
    /// All checkpoint files in index order. The last ends the chain to restart from. The others belong to that chain or
    /// to retained restore points.
    pub files: Vec<FileRef>,
    /// Snapshots installed from leaders since the data directory was created.
    pub installed_total: u64,
}

/// A checkpoint file, which holds either the full state at its index or the changes since its base.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileRef {
    pub name: String,
    pub level: u8,
    /// Index of the state on which it is overlaid, or 0 for a full file.
    pub base: Index,
    pub meta: SnapshotMeta,
    pub root: StateChecksum,
    pub bytes: u64,
    pub pages: u64,
    /// The Unix time in milliseconds at which it was written.
    pub time_ms: u64,
    /// The size of the state at its index. Set only if the file was verified by reading it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proved: Option<Size>,
}

impl FileRef {
    /// Describes a file that is about to be written. Its name is unique even across diverged histories.
    pub(crate) fn planned(
        plan: Plan,
        meta: SnapshotMeta,
        root: StateChecksum,
        time_ms: u64,
    ) -> Self {
        let Plan { level, base } = plan;
        let kind = match base {
            0 => "F".to_owned(),
            _ => format!("L{level}"),
        };
        let (index, begin) = (meta.index, &root.to_string()[..8]);
        Self {
            name: format!("{DIR}/{kind}-{base:012}-{index:012}-{begin}.ckp"),
            level,
            base,
            meta,
            root,
            bytes: 0,
            pages: 0,
            time_ms,
            proved: None,
        }
    }

    /// Returns the file's header.
    pub fn header(&self, lineage: Lineage) -> FileHeader {
        FileHeader {
            lineage,
            level: self.level,
            base: self.base,
            target: self.meta.clone(),
            root: self.root,
        }
    }

    /// Formats the file as, for example, `full 1000` or `L1 1000..1600`.
    pub fn describe(&self) -> String {
        if self.base == 0 {
            format!("full {}", self.meta.index)
        } else {
            format!("L{} {}..{}", self.level, self.base, self.meta.index)
        }
    }

    #[cfg(test)]
    pub(crate) fn for_tests(level: u8, base: Index, index: Index, bytes: u64) -> Self {
        let meta = SnapshotMeta {
            index,
            ..SnapshotMeta::default()
        };
        Self {
            bytes,
            ..Self::planned(Plan { level, base }, meta, StateChecksum(0), index * 1_000)
        }
    }
}

/// The retention policy for restore points. The newest is always kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetentionPolicy {
    /// Number of most recent restore points to keep.
    pub last: usize,
    /// Number of recent hours (and, for `daily`, days) whose newest restore point is kept. Only those with a restore
    /// point count.
    pub hourly: usize,
    pub daily: usize,
}

impl Default for RetentionPolicy {
    fn default() -> Self {
        Self {
            last: 1,
            hourly: 0,
            daily: 0,
        }
    }
}

impl Manifest {
    /// The files to restart from, oldest first.
    pub fn chain(&self) -> Vec<FileRef> {
        self.files
            .last()
            .map_or_else(Vec::new, |tip| self.chain_to(tip.meta.index))
    }

    /// Returns the index of the oldest restore point, or 0 if there is none.
    pub fn oldest(&self) -> Index {
        self.files.first().map_or(0, |file| file.meta.index)
    }

    /// Returns the files that make up the state at `target`, or none if it is not a restore point.
    pub(crate) fn chain_to(&self, target: Index) -> Vec<FileRef> {
        let mut chain = Vec::new();
        let mut next_index = target;
        while next_index > 0 {
            let Some(file) = self.files.iter().find(|file| file.meta.index == next_index) else {
                return Vec::new();
            };
            chain.push(file.clone());
            // The index strictly decreases, so the loop terminates.
            next_index = file.base.min(next_index - 1);
        }
        chain.reverse();
        chain
    }

    /// Drops the files that no retained restore point needs. This is decided by reachability, never by age alone.
    pub fn retain(&mut self, keep: RetentionPolicy) {
        let mut points: Vec<&FileRef> = self.files.iter().rev().take(keep.last.max(1)).collect();
        for (span_ms, count) in [(3_600_000, keep.hourly), (86_400_000, keep.daily)] {
            let mut spans = Vec::new();
            for file in self.files.iter().rev() {
                let span = file.time_ms / span_ms;
                if spans.len() < count && !spans.contains(&span) {
                    spans.push(span);
                    points.push(file);
                }
            }
        }
        let needed: BTreeSet<Index> = points
            .iter()
            .flat_map(|point| {
                if Bug::ReachableBaseRemoved.is_planted() {
                    vec![(*point).clone()]
                } else {
                    self.chain_to(point.meta.index)
                }
            })
            .map(|file| file.meta.index)
            .collect();
        self.files.retain(|file| needed.contains(&file.meta.index));
    }

    /// Reads the manifest, or returns an empty one if there is none.
    pub fn read(disk: &dyn Disk) -> Result<Self, CheckpointError> {
        Ok(Self::find(disk)?.unwrap_or_else(Self::first))
    }

    /// Returns the manifest of a new data directory.
    fn first() -> Self {
        Self {
            version: VERSION,
            ..Self::default()
        }
    }

    /// Reads the manifest at server startup. Fails if the directory has data but no manifest, because it is then
    /// unknown which files make up the state.
    pub(crate) fn read_or_begin(disk: &dyn Disk) -> Result<Self, CheckpointError> {
        match Self::find(disk)? {
            Some(manifest) => Ok(manifest),
            None => Self::begin(disk),
        }
    }

    /// Returns the initial manifest for a directory that has none. Fails unless the directory is empty.
    pub fn begin(disk: &dyn Disk) -> Result<Self, CheckpointError> {
        match leftover(disk)? {
            None => Ok(Self::first()),
            Some(found) => Err(CheckpointError::NoManifest { found }),
        }
    }

    /// Reads the manifest, if there is one.
    pub fn find(disk: &dyn Disk) -> Result<Option<Self>, CheckpointError> {
        let failed = io_error(NAME);
        let corrupt = |what: String| corrupt(NAME, 0, what);
        let versions = OLDEST_VERSION..=VERSION;
        let manifest: Option<Self> = line::read_json(disk, NAME, versions, failed, corrupt)?;
        Ok(manifest.map(|manifest| Self {
            version: VERSION,
            ..manifest
        }))
    }

    /// Atomically replaces the manifest. This is the commit point for the files that it lists.
    pub fn write(&self, disk: &dyn Disk) -> Result<(), CheckpointError> {
        // Write the oldest version if no new field is used, so that earlier programs can still read it.
        let is_new = self.files.iter().any(|file| file.proved.is_some());
        let manifest = Self {
            version: if is_new { VERSION } else { OLDEST_VERSION },
            ..self.clone()
        };
        let json = serde_json::to_string(&manifest).expect("a manifest is plain data");
        line::replace(disk, NAME, &json, !Bug::ManifestNotSynced.is_planted())
            .map_err(io_error(NAME))
    }
}

/// Returns the name of a file that only exists in directories with a manifest, if there is one.
pub fn leftover(disk: &dyn Disk) -> Result<Option<String>, CheckpointError> {
    let is_top_level_data = |file: &String| [owner::NAME, log::REACH].contains(&file.as_str());
    let list = |directory| found(disk.list(directory)).map_err(io_error(directory));
    for directory in [DIR, log::DIR, log::ARCHIVE] {
        if let Some(file) = list(directory)?.unwrap_or_default().first() {
            return Ok(Some(format!("{directory}/{file}")));
        }
    }
    Ok(list("")?.into_iter().flatten().find(is_top_level_data))
}

#[cfg(test)]
mod tests {
    use super::super::chain;
    use super::*;

    fn manifest(files: &[(u8, Index, Index)]) -> Manifest {
        Manifest {
            files: files
                .iter()
                .map(|&(level, base, index)| FileRef::for_tests(level, base, index, 1))
                .collect(),
            ..Manifest::default()
        }
    }

    fn targets(manifest: &Manifest) -> Vec<Index> {
        manifest.files.iter().map(|file| file.meta.index).collect()
    }

    #[test]
    fn only_files_needed_by_retained_restore_points_are_kept() {
        let full = chain::FULL;
        let files = [
            (full, 0, 10),
            (0, 10, 20),
            (0, 20, 30),
            (1, 10, 40),
            (full, 0, 50),
            (0, 50, 60),
        ];
        let mut newest = manifest(&files);
        newest.retain(RetentionPolicy::default());
        assert_eq!(targets(&newest), [50, 60]);
        let mut four = manifest(&files);
        four.retain(RetentionPolicy {
            last: 4,
            ..RetentionPolicy::default()
        });
        assert_eq!(
            targets(&four),
            [10, 20, 30, 40, 50, 60],
            "30 needs 20, which needs 10"
        );
        let mut three = manifest(&files);
        three.retain(RetentionPolicy {
            last: 3,
            ..RetentionPolicy::default()
        });
        assert_eq!(targets(&three), [10, 40, 50, 60]);
    }

    #[test]
    fn the_newest_of_each_hour_stays_with_all_it_needs() {
        let mut files = manifest(&[
            (chain::FULL, 0, 3_000),
            (0, 3_000, 4_000),
            (0, 4_000, 9_000),
        ]);
        files
            .files
            .push(FileRef::for_tests(chain::FULL, 0, 9_500, 1));
        // Each file's time is its index in seconds, which gives hours 0, 1, 2 and 2.
        files.retain(RetentionPolicy {
            last: 1,
            hourly: 2,
            daily: 0,
        });
        assert_eq!(targets(&files), [3_000, 4_000, 9_500]);
    }
}
