//! Directory trees: hashing them, packing them as tar, and unpacking them like the layers of a container image.

use crate::content::Hashed;
use std::collections::{BTreeMap, HashSet};
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Component, Path, PathBuf};
use tar::{EntryType, Header, HeaderMode};

/// Maximum number of symbolic links to follow, as in Linux.
const MAX_LINKS: usize = 40;

/// Local files, directories and links, by their names in the tree.
#[derive(Clone, Debug, Default)]
pub struct Tree(BTreeMap<PathBuf, (PathBuf, fs::Metadata)>);

impl Tree {
    /// Creates a tree from a directory and its contents, or from one file.
    pub fn from_path(path: &Path) -> io::Result<Self> {
        let mut tree = Self::default();
        tree.add(Path::new("."), path)?;
        Ok(tree)
    }

    /// Adds a directory or a file under `name`. Links inside it stay links. Devices and sockets are skipped.
    pub fn add(&mut self, name: &Path, path: &Path) -> io::Result<()> {
        let mut remaining = vec![(name.to_owned(), path.canonicalize().map_err(at(path))?)];
        while let Some((name, path)) = remaining.pop() {
            let info = path.symlink_metadata().map_err(at(&path))?;
            if info.is_dir() {
                for entry in fs::read_dir(&path).map_err(at(&path))? {
                    let entry = entry?;
                    remaining.push((name.join(entry.file_name()), entry.path()));
                }
            }
            if info.is_dir() || info.is_file() || info.is_symlink() {
                self.0.insert(name, (path, info));
            }
        }
        Ok(())
    }

    pub fn bytes(&self) -> u64 {
        self.0.values().map(|(_, info)| info.len()).sum()
    }

    /// Returns a fingerprint of the metadata, which changes when any file does. It reads no file content.
    pub fn stamp(&self) -> io::Result<String> {
        let mut hashed = Hashed::new(io::sink());
        for (name, (_, info)) in &self.0 {
            let state = (info.len(), info.ctime(), info.ctime_nsec());
            writeln!(hashed, "{name:?} {state:?}")?;
        }
        Ok(hashed.sha256())
    }

    /// Returns a hash of the names and contents, independent of owners and timestamps.
    pub fn sha256(&self) -> io::Result<String> {
        let hashed = self.tar(Hashed::new(io::sink()), HeaderMode::Deterministic)?;
        Ok(hashed.sha256())
    }

    /// Writes the tree as a compressed tar archive with a checksum.
    pub fn pack(&self, to: impl Write) -> io::Result<()> {
        let mut packed = zstd::Encoder::new(to, 1)?;
        packed.include_checksum(true)?;
        self.tar(packed, HeaderMode::Complete)?.finish().map(drop)
    }

    fn tar<W: Write>(&self, to: W, mode: HeaderMode) -> io::Result<W> {
        let mut archive = tar::Builder::new(to);
        // Preserve hard links: BusyBox is one file with hundreds of names.
        let mut first_names = BTreeMap::new();
        for (name, (path, info)) in &self.0 {
            let mut header = Header::new_gnu();
            header.set_metadata_in_mode(info, mode);
            let first = *first_names.entry((info.dev(), info.ino())).or_insert(name);
            if info.is_symlink() {
                archive.append_link(&mut header, name, path.read_link()?)?;
            } else if info.is_dir() {
                archive.append_data(&mut header, name, io::empty())?;
            } else if first != name {
                header.set_entry_type(EntryType::Link);
                header.set_size(0);
                archive.append_link(&mut header, name, first)?;
            } else {
                let file = File::open(path).map_err(at(path))?;
                archive.append_data(&mut header, name, file.take(info.len()))?;
            }
        }
        archive.into_inner()
    }

    /// Syncs the tree's files, so that they survive a power loss.
    pub(crate) fn sync(&self) -> io::Result<()> {
        let mut files = self.0.values().filter(|(_, info)| info.is_file());
        files.try_for_each(|(path, _)| File::open(path)?.sync_all())
    }
}

/// Returns a function for `map_err` that adds a path to an I/O error.
pub fn at(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Resolves a path as if `root` were the root directory, so that neither `..` nor a link escapes it. The path need not
/// exist.
pub fn resolve(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let (mut resolved_prefix, mut remaining, mut links) = (PathBuf::new(), path.to_owned(), 0);
    loop {
        let mut parts = remaining.components();
        let mut link = PathBuf::new();
        match parts.next() {
            None => return Ok(root.join(resolved_prefix)),
            Some(Component::RootDir) => resolved_prefix.clear(),
            Some(Component::ParentDir) => drop(resolved_prefix.pop()),
            Some(Component::Normal(name)) => {
                match root.join(&resolved_prefix).join(name).read_link() {
                    Ok(_) if links == MAX_LINKS => return Err(nix::errno::Errno::ELOOP.into()),
                    Ok(target) => (link, links) = (target, links + 1),
                    Err(_) => resolved_prefix.push(name),
                }
            }
            Some(_) => {}
        }
        remaining = link.join(parts.as_path());
    }
}

/// Like [`resolve`], but does not follow the last component. Returns `None` for a path without a file name.
fn resolve_parent(root: &Path, path: &Path) -> io::Result<Option<PathBuf>> {
    let parts = path.parent().zip(path.file_name());
    let resolved = parts.map(|(dir, name)| Ok(resolve(root, dir)?.join(name)));
    resolved.transpose()
}

/// Returns a reader that decompresses a gzip or zstd stream, or passes an uncompressed one through.
pub fn decompressed<'a>(from: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut from = BufReader::with_capacity(1 << 17, from);
    Ok(match from.fill_buf()? {
        [0x1f, 0x8b, ..] => Box::new(flate2::bufread::MultiGzDecoder::new(from)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(zstd::Decoder::with_buffer(from)?),
        _ => Box::new(from),
    })
}

/// Unpacks a tar archive over the content of `root`, and reads the stream to its end. The caller owns all files and can
/// read and remove them. Devices are skipped. The whiteout `.wh.NAME` removes the existing NAME, and `.wh..wh..opq`
/// everything in its directory.
pub fn unpack(from: &mut dyn Read, root: &Path) -> io::Result<()> {
    fs::create_dir_all(root).map_err(at(root))?;
    let mut archive = tar::Archive::new(from);
    let mut new = HashSet::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        let name = entry.path()?.into_owned();
        unpack_entry(&mut entry, &name, root, &mut new).map_err(at(&name))?;
    }
    io::copy(archive.into_inner(), &mut io::sink()).map(drop)
}

fn unpack_entry(
    entry: &mut tar::Entry<&mut dyn Read>,
    name: &Path,
    root: &Path,
    new: &mut HashSet<PathBuf>,
) -> io::Result<()> {
    let Some(path) = resolve_parent(root, name)? else {
        return Ok(());
    };
    let dir = path.parent().unwrap_or(root);
    fs::create_dir_all(dir)?;
    for created in path.ancestors() {
        if !new.insert(created.to_owned()) {
            break;
        }
    }
    let last = name.file_name().unwrap_or_default().as_bytes();
    match last.strip_prefix(b".wh.") {
        Some(b".wh..opq") => return remove_old(dir, new),
        Some(b"" | b"." | b"..") => {
            return Err(io::Error::other("the whiteout names no file to remove"));
        }
        Some(whiteout_name) => return remove_old(&dir.join(OsStr::from_bytes(whiteout_name)), new),
        None => {}
    }
    let kind = entry.header().entry_type();
    if !(kind.is_dir() && is_directory(&path)) {
        remove(&path)?;
    }
    let owner_bits = match kind {
        EntryType::Directory => fs::create_dir_all(&path).map(|()| 0o700)?,
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
            entry.unpack(&path).map(|_| 0o400)?
        }
        EntryType::Symlink => return entry.unpack(&path).map(drop),
        EntryType::Link => {
            let first = resolve_parent(root, &entry.link_name()?.unwrap_or_default())?;
            return fs::hard_link(first.unwrap_or_default(), &path);
        }
        _ => return Ok(()),
    };
    let mode = entry.header().mode()? & 0o1777 | owner_bits;
    fs::set_permissions(&path, Permissions::from_mode(mode))
}

fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|info| info.is_dir())
}

/// Removes everything at and below a path that is not in `new`.
fn remove_old(path: &Path, new: &HashSet<PathBuf>) -> io::Result<()> {
    match (new.contains(path), is_directory(path)) {
        (false, _) => remove(path),
        (true, true) => fs::read_dir(path)?.try_for_each(|entry| remove_old(&entry?.path(), new)),
        (true, false) => Ok(()),
    }
}

/// Removes a file or a directory tree, if it exists.
pub fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(info) if info.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

/// Unpacks the output of [`Tree::pack`] into a directory, which gets its final name only when it is complete and
/// durable.
pub fn receive(from: impl Read, dir: &Path) -> io::Result<()> {
    let part = dir.with_extension("part");
    remove(&part)?;
    if let Err(error) = unpack(&mut zstd::Decoder::new(from)?, &part) {
        return remove(&part).and(Err(error));
    }
    nix::unistd::syncfs(File::open(&part)?)?;
    fs::rename(&part, dir)?;
    Ok(nix::unistd::syncfs(File::open(dir)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Unpacks a layer with these entries: files by name, and links as `name -> target`.
    fn unpack_layer(root: &Path, entries: &[&str]) -> io::Result<()> {
        let mut archive = tar::Builder::new(Vec::new());
        for entry in entries {
            let mut header = Header::new_gnu();
            header.set_mode(0o4000);
            header.set_size(0);
            match entry.split_once(" -> ") {
                Some((name, target)) => {
                    header.set_entry_type(EntryType::Symlink);
                    archive.append_link(&mut header, name, target)?;
                }
                None => archive.append_data(&mut header, entry, io::empty())?,
            }
        }
        unpack(&mut archive.into_inner()?.as_slice(), root)
    }

    fn files(root: &Path) -> Vec<String> {
        let all = Tree::from_path(root).unwrap().0.into_iter();
        let files = all.filter(|(_, (_, info))| info.is_file());
        files.map(|(name, _)| name.display().to_string()).collect()
    }

    #[test]
    fn whiteouts_remove_only_files_of_lower_layers() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        unpack_layer(root, &["a/old", "a/b/old", "c/old", "d/old", "e"]).unwrap();
        unpack_layer(root, &["a/b/new", "a/.wh..wh..opq", ".wh.c", "d"]).unwrap();
        assert_eq!(files(root), ["./a/b/new", "./d", "./e"]);
        assert_eq!(root.join("e").metadata().unwrap().mode() & 0o7777, 0o400);
    }

    #[test]
    fn symlinks_resolve_within_the_root() {
        let outer = tempfile::tempdir().unwrap();
        let root = outer.path().join("root");
        let whole = format!("whole -> {}", outer.path().display());
        unpack_layer(&root, &["up -> ..", "up/a", &whole, "whole/b"]).unwrap();
        let inner = format!("./root{}/b", outer.path().display());
        assert_eq!(files(outer.path()), ["./root/a", &inner]);
        assert!(unpack_layer(&root, &["ring -> ring", "ring/a"]).is_err());
        assert!(unpack_layer(&root, &[".wh..."]).is_err());
    }

    #[test]
    fn a_tree_is_received_atomically() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        unpack_layer(&from, &["a/b", "link -> /a/b"]).unwrap();
        fs::write(from.join("c"), "text").unwrap();
        fs::hard_link(from.join("c"), from.join("d")).unwrap();
        let sha256 = |path| Tree::from_path(path).unwrap().sha256().unwrap();
        let mut packed = Vec::new();
        Tree::from_path(&from).unwrap().pack(&mut packed).unwrap();
        assert!(receive(&packed[..packed.len() - 2], &to).is_err() && !to.exists());
        receive(packed.as_slice(), &to).unwrap();
        assert_eq!(sha256(&from), sha256(&to));
        fs::write(to.join("c"), "next").unwrap();
        assert_ne!(sha256(&from), sha256(&to));
    }
}
