//! The layout of a data directory with several shards. The `SHARDS` file records the shard bounds; without it there is
//! one shard. The first shard keeps its checkpoints in the top-level directory, and each other shard in its own
//! subdirectory.

use super::Layout;
use crate::disk::{Disk, Subdirectory, line};
use crate::types::ShardId;
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;

pub const NAME: &str = "SHARDS";
/// The start of the name of a shard's subdirectory.
pub(crate) const SHARD_PREFIX: &str = "shard-";
const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Stored {
    version: u32,
    /// The start key of every shard except shard 0.
    bounds: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum ShardDirError {
    #[error("{NAME}: {0}")]
    Io(io::Error),
    #[error("{NAME}: corrupt: {0}")]
    Corrupt(String),
    #[error(
        "it has {found}, and {wanted} asked for; nothing was changed. Start the server with the shards that the directory \
         has, or create a new cluster and copy the keys to it (`/v1/scan` reads them)",
        found = .found, wanted = with_verb(.wanted)
    )]
    Other { found: Layout, wanted: Layout },
}

fn with_verb(layout: &Layout) -> String {
    let verb = if layout.shards() == 1 { "is" } else { "are" };
    format!("{layout} {verb}")
}

/// Reads the shard layout of a data directory.
pub fn read(disk: &dyn Disk) -> Result<Layout, ShardDirError> {
    let known = VERSION..=VERSION;
    let stored: Option<Stored> =
        line::read_json(disk, NAME, known, ShardDirError::Io, ShardDirError::Corrupt)?;
    let layout = stored.map(|stored| Layout::with_bounds(stored.bounds));
    let layout = layout
        .transpose()
        .map_err(|error| ShardDirError::Corrupt(error.to_string()));
    Ok(layout?.unwrap_or_default())
}

/// Records the layout of a new directory, or checks that an existing directory has it.
pub fn divide(disk: &dyn Disk, wanted: &Layout, is_new: bool) -> Result<(), ShardDirError> {
    let found = read(disk)?;
    if found == *wanted {
        return Ok(());
    }
    // A directory without data may be left over from a crash, so its layout can be overwritten.
    if !is_new {
        let wanted = wanted.clone();
        return Err(ShardDirError::Other { found, wanted });
    }
    let stored = Stored {
        version: VERSION,
        bounds: wanted.bounds().to_vec(),
    };
    let json = serde_json::to_string(&stored).expect("a layout is plain data");
    line::replace(disk, NAME, &json, true).map_err(ShardDirError::Io)
}

/// Opens the directory that holds a shard's checkpoints, creating it if necessary.
pub(crate) fn open_shard(disk: &Arc<dyn Disk>, shard: ShardId) -> io::Result<Arc<dyn Disk>> {
    match name(shard) {
        None => Ok(disk.clone()),
        Some(name) => Ok(Arc::new(Subdirectory::open(disk.clone(), &name)?)),
    }
}

/// Like [`open_shard`], but does not create the directory.
pub(crate) fn view_shard(disk: &dyn Disk, shard: ShardId) -> Subdirectory<&dyn Disk> {
    Subdirectory::new(disk, &name(shard).unwrap_or_default())
}

fn name(shard: ShardId) -> Option<String> {
    (shard.0 > 0).then(|| format!("{SHARD_PREFIX}{:04}", shard.0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;

    #[test]
    fn a_directory_keeps_its_layout_and_rejects_a_different_one() {
        let disk = SimDisk::new();
        let (two, four) = (Layout::even(2).unwrap(), Layout::even(4).unwrap());
        assert_eq!(read(&disk).unwrap(), Layout::default());
        divide(&disk, &Layout::default(), true).unwrap();
        assert!(disk.list("").unwrap().is_empty(), "one shard needs no file");
        divide(&disk, &two, true).unwrap();
        divide(&disk, &two, false).unwrap();
        assert_eq!(read(&disk).unwrap(), two);
        for wanted in [four, Layout::default()] {
            let error = divide(&disk, &wanted, false).unwrap_err().to_string();
            assert!(
                error.contains("it has 2 shards") && error.contains("asked for"),
                "{error}"
            );
        }
        assert_eq!(read(&disk).unwrap(), two);
    }
}
