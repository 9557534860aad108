//! Keeps base states for later tunings, in `runs/tune-cache/`.
//!
//! An entry is a directory with the data directory of each node, and a manifest. The manifest holds the key, which describes
//! everything that the state depends on, and the total size, which reveals missing files. Nothing writes to the files of a base
//! state, so a tuning and the cache share them through hard links, and removing an entry does not disturb a tuning.

use super::mirror;
use crate::run_store::CACHED_STATE;
use results::dir_lock::DirLock;
use std::fs::{self, File};
use std::io::{self, Result};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

pub struct Cache<'a> {
    pub directory: &'a Path,
    /// The least recently used entries are removed to stay within this size. 0 disables the cache.
    pub max_bytes: u64,
}

/// Identifies a base state.
pub struct Key {
    /// The readable part of the entry's name.
    pub label: String,
    pub text: String,
}

impl Key {
    fn manifest(&self, state: &Path) -> Result<String> {
        let mut bytes = 0;
        for entry in fs::read_dir(state)? {
            let entry = entry?;
            if entry.file_name() != CACHED_STATE {
                bytes += size(&entry.path())?;
            }
        }
        Ok(format!("{}bytes on disk: {bytes}\n", self.text))
    }

    /// Marks a directory as the complete state of this key.
    pub fn seal(&self, state: &Path) -> Result<()> {
        fs::write(state.join(CACHED_STATE), self.manifest(state)?)
    }

    /// Returns whether a directory holds the complete state of this key.
    pub fn matches(&self, state: &Path) -> bool {
        let stored = fs::read_to_string(state.join(CACHED_STATE));
        stored.is_ok_and(|stored| {
            self.manifest(state)
                .is_ok_and(|expected| stored == expected)
        })
    }
}

impl Cache<'_> {
    pub fn entry(&self, key: &Key) -> PathBuf {
        let hash = testbed::content::sha256(key.text.as_bytes());
        self.directory
            .join(format!("{}-{}", key.label, &hash[..16]))
    }

    /// Links the cached state to `state`, which must not exist. Returns whether there was one.
    pub fn fetch(&self, key: &Key, state: &Path) -> Result<bool> {
        let entry = self.entry(key);
        let lock = DirLock::take(&entry).ok().flatten();
        if self.max_bytes == 0 || lock.is_none() || !key.matches(&entry) {
            return Ok(false);
        }
        mirror::link(&entry, state)?;
        File::open(entry.join(CACHED_STATE))?.set_modified(SystemTime::now())?;
        Ok(true)
    }

    /// Adds a sealed state. Returns `false` if it is larger than the cache.
    pub fn store(&self, key: &Key, state: &Path) -> Result<bool> {
        let Some(max_others) = self.max_bytes.checked_sub(size(state)?) else {
            return Ok(false);
        };
        // Entries enter and leave by a rename, so that the cache never holds part of one.
        let (entry, staging) = (self.entry(key), state.with_extension("staging"));
        fs::create_dir_all(self.directory)?;
        let mut others = Vec::new();
        for other in fs::read_dir(self.directory)? {
            let other = other?.path();
            if other == entry {
                remove(&other, &staging)?;
            } else if let Ok(manifest) = other.join(CACHED_STATE).metadata() {
                others.push((manifest.modified()?, size(&other)?, other));
            }
        }
        others.sort();
        let mut total: u64 = others.iter().map(|(_, bytes, _)| bytes).sum();
        for (_, bytes, other) in others {
            if total > max_others {
                remove(&other, &staging)?;
                total -= bytes;
            }
        }
        testbed::files::remove_dir(&staging).map_err(io::Error::other)?;
        mirror::link(state, &staging)?;
        fs::rename(staging, entry).map(|()| true)
    }
}

fn remove(entry: &Path, staging: &Path) -> Result<()> {
    let _lock = DirLock::take(entry)?.ok_or(io::ErrorKind::ResourceBusy)?;
    testbed::files::remove_dir(staging).map_err(io::Error::other)?;
    fs::rename(entry, staging)?;
    fs::remove_dir_all(staging)
}

fn size(path: &Path) -> Result<u64> {
    testbed::files::bytes(path).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(text: &str) -> Key {
        Key {
            label: "store".into(),
            text: text.into(),
        }
    }

    /// Stores a state of 1,000 bytes.
    fn store(cache: &Cache<'_>, text: &str) -> bool {
        let state = cache.directory.with_file_name(text);
        fs::create_dir_all(state.join("n1")).unwrap();
        fs::write(state.join("n1/db"), [7; 1_000]).unwrap();
        key(text).seal(&state).unwrap();
        cache.store(&key(text), &state).unwrap()
    }

    #[test]
    fn an_entry_that_d0c0bd62_has_cached_is_fetched() {
        let sample = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/program/fixtures/d0c0bd62/tune-cache");
        let root = tempfile::tempdir().unwrap();
        let (directory, state) = (root.path().join("cache"), root.path().join("state"));
        mirror::sync(&sample, &directory).unwrap();
        let manifest = fs::read_to_string(
            sample
                .join("one-key-1MiB-fd268b2934dd8fbf")
                .join(CACHED_STATE),
        )
        .unwrap();
        let (text, _) = manifest.split_once("bytes on disk").unwrap();
        let key = Key {
            label: "one-key-1MiB".into(),
            text: text.into(),
        };
        assert!(
            Cache {
                directory: &directory,
                max_bytes: 1 << 20
            }
            .fetch(&key, &state)
            .unwrap()
        );
        assert_eq!(size(&state.join("n1")).unwrap(), 1_203);
    }

    #[test]
    fn only_the_complete_state_of_the_same_key_is_reused() {
        let root = tempfile::tempdir().unwrap();
        let cache = Cache {
            directory: &root.path().join("cache"),
            max_bytes: 10_000,
        };
        let fetch = |text, to| cache.fetch(&key(text), &root.path().join(to)).unwrap();
        assert!(store(&cache, "a"));
        assert!(!fetch("b", "other"));
        assert!(fetch("a", "copy"));

        fs::remove_file(cache.entry(&key("a")).join("n1/db")).unwrap();
        assert!(!fetch("a", "damaged"));
        assert_eq!(
            fs::read(root.path().join("copy/n1/db")).unwrap(),
            [7; 1_000]
        );
    }

    #[test]
    fn the_least_recently_used_entry_makes_room() {
        let root = tempfile::tempdir().unwrap();
        let mut cache = Cache {
            directory: &root.path().join("cache"),
            max_bytes: 2_500,
        };
        assert!(store(&cache, "a") && store(&cache, "b"));
        let manifest = File::open(cache.entry(&key("b")).join(CACHED_STATE)).unwrap();
        manifest.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert!(store(&cache, "c"));
        let retained = ["a", "b", "c"].map(|text| cache.entry(&key(text)).exists());
        assert_eq!(retained, [true, false, true]);

        cache.max_bytes = 999;
        assert!(!store(&cache, "d"));
    }
}
