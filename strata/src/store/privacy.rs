//! Keeps strata's files from other users of the machine.

use super::{owner, unfinished};
use crate::shards::data_dir;
use crate::{checkpoint, disk, log};
use nix::sys::stat::{Mode, umask};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::{fs, io};

/// The permissions of the group and of all other users.
const OTHERS: Mode = Mode::S_IRWXG.union(Mode::S_IRWXO);

/// Makes everything private that this process creates from now on. The mask also covers the files of an archive, which
/// a library creates.
pub(crate) fn create_private_files() {
    umask(OTHERS);
}

/// Closes a data directory to other users, if the operator or an earlier release created it. A directory with any
/// foreign content is left as it is, because others may need that.
pub(crate) fn close_directory(directory: &Path) -> io::Result<()> {
    let mode = fs::metadata(directory)?.permissions().mode();
    if mode & OTHERS.bits() == 0 {
        return Ok(());
    }
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        if !name.to_str().is_some_and(is_own) {
            return Err(io::Error::other(format!(
                "it also contains {name:?}; give strata a directory of its own"
            )));
        }
    }
    fs::set_permissions(directory, fs::Permissions::from_mode(mode & !OTHERS.bits()))
}

/// Returns whether an entry of a data directory belongs to strata, or to a file system that is mounted there.
fn is_own(name: &str) -> bool {
    let names = [
        checkpoint::MANIFEST,
        checkpoint::DIR,
        log::DIR,
        log::ARCHIVE,
        log::REACH,
        owner::NAME,
        unfinished::NAME,
        data_dir::NAME,
        disk::LOCK,
        "lost+found",
    ];
    names.contains(&name.trim_end_matches(".tmp")) || name.starts_with(data_dir::SHARD_PREFIX)
}
