//! Copies the user's data directory to where the server expects it, without making it more widely readable.

use crate::exit::{At as _, Failure, Result};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The access that a server needs as the owner of its files, even if the original is read-only.
const OWN_DIRECTORY: u32 = 0o700;
const OWN_FILE: u32 = 0o600;

/// Returns the directory that `source` corresponds to, given the `data` of a new server: that one, or the subdirectory in which the
/// server keeps all its files. Returns `None` if `source` has no name in common with either.
pub fn target(source: &Path, data: &Path) -> Result<Option<PathBuf>> {
    let (given, mut directory) = (names(source).usage_at(source)?, data.to_owned());
    loop {
        let usual = names(&directory).harness_at(&directory)?;
        if !usual.is_disjoint(&given) {
            return Ok(Some(directory));
        }
        match usual.first().map(|name| directory.join(name)) {
            Some(only) if usual.len() == 1 && only.is_dir() => directory = only,
            _ => return Ok(None),
        }
    }
}

pub fn names(directory: &Path) -> io::Result<BTreeSet<OsString>> {
    let entries = fs::read_dir(directory)?;
    entries.map(|entry| Ok(entry?.file_name())).collect()
}

/// Makes a writable copy of a directory, with the modes of the original. A symbolic link is refused, because the server would
/// write to the original through it.
pub fn directory(from: &Path, to: &Path) -> Result<()> {
    let mode = permissions(&from.metadata().usage_at(from)?, OWN_DIRECTORY);
    fs::create_dir_all(to)
        .and_then(|()| fs::set_permissions(to, mode))
        .harness_at(to)?;
    for entry in fs::read_dir(from).usage_at(from)? {
        let entry = entry.usage_at(from)?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        let metadata = entry.metadata().usage_at(&from)?;
        if metadata.is_symlink() {
            return Err(Failure::usage(format!(
                "{} is a symbolic link; pass a copy made with `cp -RLp`",
                from.display()
            )));
        } else if metadata.is_dir() {
            directory(&from, &to)?;
        } else if metadata.is_file() {
            let source = File::open(&from).usage_at(&from)?;
            file(source, &metadata, &to).harness_at(&to)?;
        }
    }
    Ok(())
}

fn file(mut source: File, metadata: &Metadata, to: &Path) -> io::Result<()> {
    let mut target = File::create(to)?;
    target.set_permissions(permissions(metadata, OWN_FILE))?;
    io::copy(&mut source, &mut target)?;
    // The time tells which checkpoint is the newest.
    target.set_modified(metadata.modified()?)
}

fn permissions(original: &Metadata, added: u32) -> Permissions {
    Permissions::from_mode(original.permissions().mode() & 0o777 | added)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_in_a_copy_leads_back_to_the_original() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        fs::create_dir_all(path("original/wal")).unwrap();
        fs::write(path("original/wal/1"), "old").unwrap();
        directory(&path("original"), &path("copy")).unwrap();
        assert_eq!(fs::read(path("copy/wal/1")).unwrap(), b"old");
        fs::write(path("copy/wal/1"), "new").unwrap();
        assert_eq!(fs::read(path("original/wal/1")).unwrap(), b"old");

        std::os::unix::fs::symlink(path("original/wal"), path("original/link")).unwrap();
        let refusal = directory(&path("original"), &path("second"))
            .unwrap_err()
            .to_string();
        assert!(refusal.contains("link is a symbolic link"), "{refusal}");
    }

    #[test]
    fn a_copy_keeps_its_modes_and_is_writable_by_its_owner() {
        let root = tempfile::tempdir().unwrap();
        let (original, copy) = (root.path().join("original"), root.path().join("a/copy"));
        fs::create_dir_all(original.join("wal")).unwrap();
        let modes = [
            ("wal/1", 0o600, 0o600),
            ("read-only", 0o440, 0o640),
            ("wal", 0o750, 0o750),
            ("", 0o700, 0o700),
        ];
        for (name, mode, _) in modes {
            if !original.join(name).exists() {
                fs::write(original.join(name), "secret").unwrap();
            }
            fs::set_permissions(original.join(name), Permissions::from_mode(mode)).unwrap();
        }
        directory(&original, &copy).unwrap();
        for (name, _, expected) in modes {
            let mode = copy.join(name).metadata().unwrap().permissions().mode();
            assert_eq!(mode & 0o777, expected, "{name}");
        }
    }

    #[test]
    fn a_directory_goes_where_a_new_server_has_the_same_names() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        for name in ["data/store/base", "data/store/wal", "given/store/base/1"] {
            fs::create_dir_all(path(name)).unwrap();
        }
        for (source, expected) in [
            ("given", Some("data")),
            ("given/store", Some("data/store")),
            ("given/store/base", None),
        ] {
            let found = target(&path(source), &path("data")).unwrap();
            assert_eq!(found, expected.map(path), "{source}");
        }
    }
}
