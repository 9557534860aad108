//! Makes one folder the same as another, and writes only what differs: a server changes little of its files when it starts.

use std::fs::{self, File, Metadata};
use std::io::Result;
use std::os::unix::fs::{FileExt, PermissionsExt, symlink};
use std::path::Path;

const CHUNK: u64 = 256 << 10;

/// Everything is synced, or the next server to sync a file would wait for the copy. Sockets and pipes are left out.
pub fn folder(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    for entry in fs::read_dir(to)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let wanted = fs::symlink_metadata(from.join(entry.file_name()));
        match wanted
            .is_ok_and(|wanted| wanted.file_type() == kind && (kind.is_dir() || kind.is_file()))
        {
            true => {}
            false if kind.is_dir() => fs::remove_dir_all(entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (about, from, to) = (entry.metadata()?, entry.path(), to.join(entry.file_name()));
        if about.is_dir() {
            folder(&from, &to)?;
        } else if about.is_file() {
            file(&from, &about, &to)?;
        } else if about.is_symlink() {
            symlink(fs::read_link(from)?, to)?;
        }
    }
    File::open(to)?.sync_all()
}

fn file(from: &Path, about: &Metadata, to: &Path) -> Result<()> {
    if let Ok(there) = fs::metadata(to) {
        if (there.len(), there.modified()?) == (about.len(), about.modified()?) {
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
    target.set_len(about.len())?;
    let (mut wanted, mut found) = (vec![0; CHUNK as usize], vec![0; CHUNK as usize]);
    for offset in (0..about.len()).step_by(CHUNK as usize) {
        let length = CHUNK.min(about.len() - offset) as usize;
        let (wanted, found) = (&mut wanted[..length], &mut found[..length]);
        source.read_exact_at(wanted, offset)?;
        target.read_exact_at(found, offset)?;
        if wanted != found {
            target.write_all_at(wanted, offset)?;
        }
    }
    target.set_permissions(about.permissions())?;
    target.set_modified(about.modified()?)?;
    source.sync_all()?;
    target.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_a_server_did_to_the_copy_is_undone() {
        let dir = tempfile::tempdir().unwrap();
        let (kept, copy) = (dir.path().join("kept"), dir.path().join("copy"));
        fs::create_dir_all(kept.join("data")).unwrap();
        let long = Vec::from_iter((0..3 * CHUNK + 5).map(|at| (at / 1_000) as u8));
        let names = ["changed", "cut", "grown", "removed", "replaced"]
            .map(|name| Path::new("data").join(name));
        for name in &names {
            fs::write(kept.join(name), &long).unwrap();
            File::open(kept.join(name))
                .unwrap()
                .set_modified(std::time::UNIX_EPOCH)
                .unwrap();
        }
        symlink("data/cut", kept.join("current")).unwrap();
        folder(&kept, &copy).unwrap();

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
        folder(&kept, &copy).unwrap();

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
