//! Proof that shakedown has created the files in a directory that a user has named.
//!
//! Shakedown starts to use such a directory only if it is new or empty, and writes a manifest into it. It lists each entry there
//! before creating it, and later replaces or removes only what is listed. Files that the user adds therefore stay.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Component, Path, PathBuf};

/// Name of the manifest. It is not hidden, because CI servers omit hidden files from their artifacts.
pub const MANIFEST: &str = "shakedown-files.json";
/// A new file system has this entry, and still counts as empty.
pub const LOST_AND_FOUND: &str = "lost+found";

/// What a directory is used for. One command does not take over the directory of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Purpose {
    Export,
    Cluster,
    /// The base directory on a remote machine.
    Host,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Manifest {
    purpose: Purpose,
    /// Whether shakedown has created the directory itself.
    created: bool,
    /// Relative paths. One that ends in `/` is a directory with all its content, and any other is a file.
    entries: BTreeSet<String>,
}

impl Manifest {
    pub fn new(purpose: Purpose, created: bool) -> Self {
        Self {
            purpose,
            created,
            entries: BTreeSet::new(),
        }
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("a manifest has only strings") + "\n"
    }
}

/// A directory with a manifest.
#[derive(Debug)]
pub struct OwnedDir {
    path: PathBuf,
    manifest: Manifest,
}

impl OwnedDir {
    /// Returns `None` unless the directory has a manifest for this purpose.
    pub fn open(path: &Path, purpose: Purpose) -> io::Result<Option<Self>> {
        let bytes = match fs::read(path.join(MANIFEST)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            bytes => bytes?,
        };
        let manifest = serde_json::from_slice::<Manifest>(&bytes).ok();
        let manifest = manifest.filter(|manifest| manifest.purpose == purpose);
        Ok(manifest.map(|manifest| Self {
            path: path.to_owned(),
            manifest,
        }))
    }

    /// Returns the name of an entry that forbids using the directory. A new or empty one has none, and neither has one that
    /// is already used for this purpose.
    pub fn obstacle(path: &Path, purpose: Purpose) -> io::Result<Option<String>> {
        if Self::open(path, purpose)?.is_some() {
            return Ok(None);
        }
        Ok(names(path)?.pop_first())
    }

    /// Opens the directory, and creates it and its manifest if necessary. The caller has made sure that it has no
    /// [obstacle](Self::obstacle).
    pub fn create(path: &Path, purpose: Purpose) -> io::Result<Self> {
        if let Some(existing) = Self::open(path, purpose)? {
            return Ok(existing);
        }
        let manifest = Manifest::new(purpose, !path.exists());
        fs::create_dir_all(path)?;
        let path = path.to_owned();
        let directory = Self { path, manifest };
        directory.save()?;
        Ok(directory)
    }

    pub fn entries(&self) -> &BTreeSet<String> {
        &self.manifest.entries
    }

    /// Lists entries that are about to be created. Fails without a change if something else is in the place of one.
    pub fn reserve(&mut self, entries: &[impl AsRef<str>]) -> io::Result<()> {
        for entry in entries.iter().map(AsRef::as_ref) {
            let is_available = self.locate(entry).is_some_and(|path| {
                self.entries().contains(entry) || path.symlink_metadata().is_err()
            });
            if !is_available {
                let why = format!(
                    "shakedown needs `{entry}`, but has not created what is there; move it away"
                );
                return Err(io::Error::new(ErrorKind::AlreadyExists, why));
            }
        }
        self.adopt(entries)
    }

    /// Lists entries for which the caller has other proof that shakedown has created them.
    pub fn adopt(&mut self, entries: &[impl AsRef<str>]) -> io::Result<()> {
        let entries = entries.iter().map(|entry| entry.as_ref().to_owned());
        self.manifest.entries.extend(entries);
        self.save()
    }

    /// Removes the listed entries for which `is_obsolete` holds, and the subdirectories that become empty.
    pub fn remove(&mut self, is_obsolete: impl Fn(&str) -> bool) -> io::Result<()> {
        for entry in self.entries().iter().filter(|entry| is_obsolete(entry)) {
            let Some(path) = self.locate(entry) else {
                continue;
            };
            // If the type differs, the user has put something else in its place.
            match (path.symlink_metadata(), entry.ends_with('/')) {
                (Ok(found), true) if found.is_dir() => fs::remove_dir_all(&path)?,
                (Ok(found), false) if found.is_file() => fs::remove_file(&path)?,
                _ => continue,
            }
            let parents = path.ancestors().skip(1);
            for parent in parents.take_while(|parent| *parent != self.path) {
                // This fails if the directory has other content.
                let _ = fs::remove_dir(parent);
            }
        }
        self.manifest.entries.retain(|entry| !is_obsolete(entry));
        self.save()
    }

    /// Removes all listed entries. If nothing else is left, it also removes the manifest, and the directory if shakedown has
    /// created it.
    pub fn release(mut self) -> io::Result<()> {
        if !self.entries().is_empty() {
            self.remove(|_| true)?;
        }
        if names(&self.path)?.iter().all(|name| name == MANIFEST) {
            fs::remove_file(self.path.join(MANIFEST))?;
            if self.manifest.created {
                // Another process may have started to use it again.
                let _ = fs::remove_dir(&self.path);
            }
        }
        Ok(())
    }

    /// Returns the path of an entry, or `None` if it leads out of the directory. A manifest may come from another machine,
    /// and a subdirectory may have been replaced by a link.
    fn locate(&self, entry: &str) -> Option<PathBuf> {
        let mut path = self.path.clone();
        for (depth, component) in Path::new(entry).components().enumerate() {
            let is_directory = path.symlink_metadata().map_or(true, |found| found.is_dir());
            if !matches!(component, Component::Normal(_)) || (depth > 0 && !is_directory) {
                return None;
            }
            path.push(component);
        }
        (path != self.path).then_some(path)
    }

    fn save(&self) -> io::Result<()> {
        let new = self.path.join(format!(".{MANIFEST}.new"));
        fs::write(&new, self.manifest.to_json())?;
        fs::rename(new, self.path.join(MANIFEST))
    }
}

/// Lists a directory, which may not exist.
pub fn names(directory: &Path) -> io::Result<BTreeSet<String>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(BTreeSet::new()),
        entries => entries?,
    };
    let mut names = BTreeSet::new();
    for entry in entries {
        names.insert(entry?.file_name().to_string_lossy().into_owned());
    }
    names.remove(LOST_AND_FOUND);
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(path: PathBuf) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "x").unwrap();
    }

    #[test]
    fn only_a_new_or_empty_directory_or_one_of_the_same_purpose_is_used() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("a");
        let obstacle = |purpose| OwnedDir::obstacle(&path, purpose).unwrap();
        assert_eq!(obstacle(Purpose::Export), None);
        fs::create_dir_all(path.join(LOST_AND_FOUND)).unwrap();
        assert_eq!(obstacle(Purpose::Export), None);
        OwnedDir::create(&path, Purpose::Export).unwrap();
        write(path.join("notes"));
        assert_eq!(obstacle(Purpose::Export), None);
        assert_eq!(obstacle(Purpose::Cluster).unwrap(), "notes");
    }

    #[test]
    fn a_release_removes_the_directory_only_if_it_was_created_and_is_empty() {
        for (exists, has_notes) in [(false, false), (true, false), (false, true)] {
            let root = tempfile::tempdir().unwrap();
            let path = root.path().join("a");
            if exists {
                fs::create_dir(&path).unwrap();
            }
            let mut owned = OwnedDir::create(&path, Purpose::Cluster).unwrap();
            owned.reserve(&["nodes/", "logs/n1"]).unwrap();
            write(path.join("nodes/n1/data"));
            write(path.join("logs/n1"));
            if has_notes {
                write(path.join("logs/notes"));
                assert!(owned.reserve(&["logs/notes"]).is_err());
            }
            owned.release().unwrap();
            assert_eq!(path.exists(), exists || has_notes);
            assert_eq!(path.join("logs/notes").exists(), has_notes);
            assert!(!path.join("nodes").exists() && !path.join("logs/n1").exists());
        }
    }

    #[test]
    fn an_entry_never_leads_out_of_the_directory() {
        let root = tempfile::tempdir().unwrap();
        let (path, outside) = (root.path().join("a"), root.path().join("outside"));
        write(outside.join("file"));
        let mut owned = OwnedDir::create(&path, Purpose::Export).unwrap();
        write(path.join("notes"));
        std::os::unix::fs::symlink(&outside, path.join("link")).unwrap();
        assert!(owned.reserve(&["link/new"]).is_err());
        let absolute = format!("{}/", outside.display());
        let entries = ["../outside/", "link/", "link/file", "./", "", &absolute];
        owned.adopt(&entries).unwrap();
        owned.release().unwrap();
        assert!(outside.join("file").exists() && path.join("notes").exists());
    }
}
