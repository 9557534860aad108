//! The `RESTORING` file, which marks a directory whose restore has not finished. Servers refuse to start on such a
//! directory, and the next restore starts over.

use super::owner;
use crate::checkpoint::{self, CheckpointError, io_error};
use crate::disk::{Disk, found};
use crate::log;
use crate::shards::data_dir;
use std::io;

pub const NAME: &str = "RESTORING";

pub(crate) fn is_marked(disk: &dyn Disk) -> bool {
    let files = disk.list("").unwrap_or_default();
    let has = |name| files.iter().any(|file| file == name);
    has(NAME) && !has(checkpoint::MANIFEST) && !has(owner::NAME)
}

/// Marks an empty directory, or removes what an interrupted restore left in it.
pub fn begin(disk: &dyn Disk) -> Result<(), CheckpointError> {
    let result = if is_marked(disk) {
        clear(disk)
    } else {
        disk.create(NAME).and_then(|_| disk.sync_dir(""))
    };
    result.map_err(io_error(NAME))
}

pub fn end(disk: &dyn Disk) -> Result<(), CheckpointError> {
    let removed = disk.remove(NAME).and_then(|()| disk.sync_dir(""));
    removed.map_err(io_error(NAME))
}

fn clear(disk: &dyn Disk) -> io::Result<()> {
    for shard in data_dir::read(disk).map_err(io::Error::other)?.all() {
        let part = data_dir::view_shard(disk, shard);
        remove(&part, "", |file| file == checkpoint::MANIFEST)?;
        remove(&part, checkpoint::DIR, |_| true)?;
    }
    remove(disk, log::DIR, |_| true)?;
    remove(disk, "", |file| {
        [log::REACH, data_dir::NAME].contains(&file)
    })
}

fn remove(
    disk: &dyn Disk,
    directory: &str,
    should_remove: impl Fn(&str) -> bool,
) -> io::Result<()> {
    let Some(files) = found(disk.list(directory))? else {
        return Ok(());
    };
    for file in files.iter().filter(|file| should_remove(file)) {
        disk.remove(format!("{directory}/{file}").trim_start_matches('/'))?;
    }
    disk.sync_dir(directory)
}
