//! Copies and links the directories of a cluster.

use std::fs::{self, File, Metadata};
use std::io::Result;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::Path;

const CHUNK: u64 = 256 << 10;

/// Makes `to` identical to `from`, and writes only what differs: a server changes little of its files when it starts.
///
/// The copy is synced, or else the next server to sync a file would wait for it. The original is only read: it may be on a
/// simulated disk that is about to lose power, and a sync would save what the store has not. Sockets and pipes are skipped.
pub fn sync(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    for entry in fs::read_dir(to)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let source = fs::symlink_metadata(from.join(entry.file_name()));
        if source
            .is_ok_and(|source| source.file_type() == kind && (kind.is_dir() || kind.is_file()))
        {
            continue;
        }
        if kind.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (metadata, from, to) = (entry.metadata()?, entry.path(), to.join(entry.file_name()));
        if metadata.is_dir() {
            sync(&from, &to)?;
        } else if metadata.is_file() {
            sync_file(&from, &metadata, &to)?;
        } else if metadata.is_symlink() {
            symlink(fs::read_link(from)?, to)?;
        }
    }
    File::open(to)?.sync_all()
}

/// Creates `to` with hard links to the files of `from`, or with copies where links are impossible.
pub fn link(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (metadata, from, to) = (entry.metadata()?, entry.path(), to.join(entry.file_name()));
        if metadata.is_dir() {
            link(&from, &to)?;
        } else if metadata.is_symlink() {
            symlink(fs::read_link(from)?, to)?;
        } else if metadata.is_file() && fs::hard_link(&from, &to).is_err() {
            sync_file(&from, &metadata, &to)?;
        }
    }
    Ok(())
}

fn is_unchanged(original: &Metadata, copy: &Metadata) -> Result<bool> {
    Ok((copy.len(), copy.modified()?) == (original.len(), original.modified()?))
}

/// Returns whether the chunk at this offset is known to hold no data.
fn is_hole(file: &File, offset: u64) -> bool {
    match rustix::fs::seek(file, rustix::fs::SeekFrom::Data(offset)) {
        Ok(data) => data >= offset + CHUNK,
        Err(error) => error == rustix::io::Errno::NXIO,
    }
}

/// Returns the disk space that the files below a path take. Holes take none.
pub fn allocated_bytes(path: &Path) -> u64 {
    // A running server may remove a file meanwhile.
    let Ok(metadata) = fs::symlink_metadata(path) else {
        return 0;
    };
    if !metadata.is_dir() {
        return metadata.len().min(512 * metadata.blocks());
    }
    fs::read_dir(path)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| allocated_bytes(&entry.path()))
        .sum()
}

fn sync_file(from: &Path, metadata: &Metadata, to: &Path) -> Result<()> {
    if let Ok(existing) = fs::metadata(to) {
        if is_unchanged(metadata, &existing)? {
            return Ok(());
        }
        fs::set_permissions(to, PermissionsExt::from_mode(0o600))?;
    }
    let source = File::open(from)?;
    let target = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(to)?;
    target.set_len(metadata.len())?;
    let (mut source_chunk, mut target_chunk) = (vec![0; CHUNK as usize], vec![0; CHUNK as usize]);
    for offset in (0..metadata.len()).step_by(CHUNK as usize) {
        // ZooKeeper preallocates gigabytes of holes.
        if is_hole(&source, offset) && is_hole(&target, offset) {
            continue;
        }
        let length = CHUNK.min(metadata.len() - offset) as usize;
        let (source_chunk, target_chunk) =
            (&mut source_chunk[..length], &mut target_chunk[..length]);
        source.read_exact_at(source_chunk, offset)?;
        target.read_exact_at(target_chunk, offset)?;
        if source_chunk != target_chunk {
            target.write_all_at(source_chunk, offset)?;
        }
    }
    target.set_permissions(metadata.permissions())?;
    target.set_modified(metadata.modified()?)?;
    target.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sync_undoes_every_change_to_the_copy() {
        let dir = tempfile::tempdir().unwrap();
        let (retained, copy) = (dir.path().join("kept"), dir.path().join("copy"));
        fs::create_dir_all(retained.join("data")).unwrap();
        let long = Vec::from_iter((0..3 * CHUNK + 5).map(|at| (at / 1_000) as u8));
        let names = ["changed", "cut", "grown", "removed", "replaced"]
            .map(|name| Path::new("data").join(name));
        for name in &names {
            fs::write(retained.join(name), &long).unwrap();
            File::open(retained.join(name))
                .unwrap()
                .set_modified(std::time::UNIX_EPOCH)
                .unwrap();
        }
        symlink("data/cut", retained.join("current")).unwrap();
        sync(&retained, &copy).unwrap();

        let open = |at: usize| {
            File::options()
                .write(true)
                .open(copy.join(&names[at]))
                .unwrap()
        };
        open(0).write_all_at(b"other", CHUNK + 1).unwrap();
        open(1).set_len(7).unwrap();
        open(2).write_all_at(b"more", 4 * CHUNK).unwrap();
        fs::rename(copy.join(&names[3]), copy.join("data/new")).unwrap();
        fs::remove_file(copy.join(&names[4])).unwrap();
        fs::create_dir(copy.join(&names[4])).unwrap();
        sync(&retained, &copy).unwrap();

        for name in &names {
            assert!(fs::read(copy.join(name)).unwrap() == long, "{name:?}");
        }
        assert_eq!(
            fs::read_dir(copy.join("data")).unwrap().count(),
            names.len()
        );
        assert_eq!(
            fs::read_link(copy.join("current")).unwrap(),
            Path::new("data/cut")
        );
    }
}
