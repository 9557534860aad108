//! The `SERVER` file, which records the owner of a data directory. It is created when a server first starts there.
//!
//! A server that started on another server's directory would forget its own votes and acknowledgements. A directory
//! without this file (from an earlier version or from `strata restore`) is claimed by the first server that starts on
//! it.

use crate::disk::{Disk, line};
use crate::types::ServerId;
use serde::{Deserialize, Serialize};
use std::io;

pub const NAME: &str = "SERVER";
const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Owner {
    version: u32,
    server: ServerId,
}

#[derive(Debug, thiserror::Error)]
pub enum OwnerError {
    #[error("{NAME}: {0}")]
    Io(io::Error),
    #[error("{NAME}: corrupt: {0}")]
    Corrupt(String),
    #[error(
        "it belongs to server {owner}, and this is server {server}; nothing was changed. Pass the data directory of server \
         {server}, or an empty one",
        owner = .owner.0, server = .server.0
    )]
    Other { owner: ServerId, server: ServerId },
}

/// Returns the owner of the directory, or `None` if it has none yet.
pub fn read(disk: &dyn Disk) -> Result<Option<ServerId>, OwnerError> {
    let known = VERSION..=VERSION;
    let owner: Option<Owner> =
        line::read_json(disk, NAME, known, OwnerError::Io, OwnerError::Corrupt)?;
    Ok(owner.map(|owner| owner.server))
}

/// Returns true if the directory has no owner yet. Fails if another server owns it.
pub fn check(disk: &dyn Disk, server: ServerId) -> Result<bool, OwnerError> {
    match read(disk)? {
        None => Ok(true),
        Some(owner) if owner == server => Ok(false),
        Some(owner) => Err(OwnerError::Other { owner, server }),
    }
}

/// Records `server` as the owner of the directory.
pub fn write(disk: &dyn Disk, server: ServerId) -> Result<(), OwnerError> {
    let owner = Owner {
        version: VERSION,
        server,
    };
    let json = serde_json::to_string(&owner).expect("an owner is plain data");
    line::replace(disk, NAME, &json, true).map_err(OwnerError::Io)
}
