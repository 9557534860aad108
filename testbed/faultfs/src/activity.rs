//! Counts the data that a store writes through the disk. A power loss proves nothing about a store that writes none.
//!
//! A store that keeps its data elsewhere may still put its pid file, lock file or diagnostic log here, so those do not
//! count. A diagnostic log is recognized by heuristics, because many stores call their data a log. A file that is
//! synced, or that holds anything but text, is never classified as one.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Maximum number of ignored files that are listed.
const MAX_IGNORED_FILES: usize = 5;
/// Number of bytes at the start of a write that are examined.
pub(crate) const SAMPLE_BYTES: usize = 256;

const MARKER_NAMES: [&str; 5] = ["pid", "pidfile", "lock", "lockfile", "lck"];
const LOG_EXTENSIONS: [&str; 3] = ["log", "out", "err"];
const LOG_LEVELS: [&str; 5] = ["DEBUG", "INFO", "WARN", "WARNING", "ERROR"];
/// Words in a path that mark a log as the store's data.
const DATA_WORDS: [&str; 7] = ["wal", "journal", "raft", "data", "commit", "append", "txn"];

/// Statistics of the writes to a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    /// Bytes of data written before the end of the setup.
    pub setup_bytes: u64,
    /// Bytes of data written since then.
    pub data_bytes: u64,
    /// Some of the files that were written but do not count as data, relative to the disk's root.
    pub ignored_files: BTreeSet<PathBuf>,
    /// Number of requests to sync a file. It is only available on the disk's own machine.
    #[serde(skip)]
    pub syncs: u64,
}

/// The purpose of a file, inferred from its name, its writes and its syncs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Data,
    /// A pid file or lock file, or a file without a name.
    Marker,
    /// Presumably a diagnostic log, with the bytes written to it since it was classified.
    Log(u64),
    /// A file from `O_TMPFILE`, with the bytes written to it. They count once it gets a name.
    Temporary(u64),
}

impl Role {
    /// Classifies a file at its first write.
    pub fn new(path: Option<&Path>, data: &[u8]) -> Self {
        let Some(path) = path else {
            return Self::Marker;
        };
        let lowercase = path.to_string_lossy().to_lowercase();
        let name = lowercase.rsplit('/').next().unwrap_or_default();
        let last_word = words(name).last().unwrap_or_default();
        if MARKER_NAMES.contains(&last_word) {
            return Self::Marker;
        }
        let is_named_data = words(&lowercase).any(|word| DATA_WORDS.contains(&word))
            || name.starts_with(|first: char| first.is_ascii_digit());
        let mut extensions = name.split('.').skip(1);
        let is_named_log = extensions.any(|extension| LOG_EXTENSIONS.contains(&extension));
        if is_text(data) && (has_log_prefix(data) || (is_named_log && !is_named_data)) {
            Self::Log(0)
        } else {
            Self::Data
        }
    }
}

impl Activity {
    /// Counts a write to a file with this role.
    pub(crate) fn record_write(&mut self, role: &mut Role, data: &[u8]) {
        match role {
            Role::Data => self.data_bytes += data.len() as u64,
            Role::Marker => {}
            Role::Temporary(bytes) => *bytes += data.len() as u64,
            Role::Log(bytes) => {
                *bytes += data.len() as u64;
                if !is_text(data) {
                    self.count_as_data(role);
                }
            }
        }
    }

    /// Counts a presumed diagnostic log as data from now on, including what it already holds.
    pub(crate) fn count_as_data(&mut self, role: &mut Role) {
        if let Role::Log(bytes) = *role {
            self.data_bytes += bytes;
            *role = Role::Data;
        }
    }

    /// Records that a file has got a name.
    pub(crate) fn record_link(&mut self, role: &mut Role) {
        if let Role::Temporary(bytes) = *role {
            self.data_bytes += bytes;
            *role = Role::Data;
        }
    }

    pub(crate) fn record_ignored(&mut self, path: &Path) {
        if self.ignored_files.len() < MAX_IGNORED_FILES {
            // JSON requires valid UTF-8.
            self.ignored_files
                .insert(path.to_string_lossy().into_owned().into());
        }
    }

    pub(crate) fn finish_setup(&mut self) {
        self.setup_bytes += std::mem::take(&mut self.data_bytes);
    }
}

fn sample(data: &[u8]) -> &[u8] {
    &data[..data.len().min(SAMPLE_BYTES)]
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphabetic());
    words.filter(|word| !word.is_empty())
}

fn is_text(data: &[u8]) -> bool {
    // ESC introduces the color codes of a log.
    let is_printable = |byte: &u8| !byte.is_ascii_control() || b"\t\n\r\x1b".contains(byte);
    sample(data).iter().all(is_printable)
}

/// Returns whether the first line has a time of day or a log level.
fn has_log_prefix(data: &[u8]) -> bool {
    let text = String::from_utf8_lossy(sample(data));
    let line = text.lines().next().unwrap_or_default();
    let is_time = |window: &[u8]| {
        window
            .iter()
            .zip(b"00:00:00")
            .all(|(byte, shape)| byte == shape || (byte.is_ascii_digit() && shape.is_ascii_digit()))
    };
    line.as_bytes().windows(8).any(is_time) || words(line).any(|word| LOG_LEVELS.contains(&word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pid_files_lock_files_and_diagnostic_logs_are_distinguished_from_data() {
        for (path, content, expected) in [
            ("postmaster.pid", "17\n", Role::Marker),
            ("db/LOCK", "17", Role::Marker),
            ("server.log", "started\n", Role::Log(0)),
            ("logs/server.log.1", "started\n", Role::Log(0)),
            ("LOG", "2024/01/02-10:11:12.5 opened\n", Role::Log(0)),
            ("output", "[INFO] listening\n", Role::Log(0)),
            ("log", "[\"k1\", 5]\n", Role::Data),
            ("wal.log", "put k1 5\n", Role::Data),
            ("topic-0/00000000.log", "k1=5", Role::Data),
            ("store.log", "\0\0\0\x05hello", Role::Data),
            ("appendonly.aof", "*3\r\n$3\r\nSET\r\n", Role::Data),
            ("block", "5", Role::Data),
            ("lock-table.db", "5", Role::Data),
        ] {
            let role = Role::new(Some(path.as_ref()), content.as_bytes());
            assert_eq!(role, expected, "{path}");
        }
    }
}
