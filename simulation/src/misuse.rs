//! What may be done to the data folder of a stopped server, tried on copies of it: each must be refused, or
//! acknowledged entries would be gone without a word.

use super::invariants::Violation;
use std::io;
use std::sync::Arc;
use strata::checkpoint::Policy;
use strata::disk::{Disk, SimDisk};
use strata::log::{self, Segments};
use strata::shards::Layout;
use strata::store::{self, StoreError};
use strata::types::ServerId;

/// Tries all of it on the folder of this server, which ended while nothing was wrong with its disk.
pub fn try_all(
    server: ServerId,
    layout: &Layout,
    disk: &SimDisk,
    segments: Segments,
) -> Result<(), Violation> {
    let refused = |what: &str, server: ServerId, copy: SimDisk| {
        let policy = Policy::default();
        match store::open_shards_as(server, layout, Arc::new(copy), segments, 0, policy, 1) {
            Err(StoreError::Log(log::LogError::Io { source, .. })) => {
                Err(Violation(format!("{server} on a copy {what}: {source}")))
            }
            Err(_) => Ok(()),
            Ok(_) => Err(Violation(format!("{server} started on a copy {what}"))),
        }
    };
    refused("of another's folder", ServerId(server.0 + 1), disk.fork())?;
    let failed = |error: io::Error| Violation(format!("{server} left no log: {error}"));
    let last = disk.list(log::FOLDER).map_err(failed)?.pop();
    let last = last.ok_or_else(|| failed(io::ErrorKind::NotFound.into()))?;
    let last = format!("{}/{last}", log::FOLDER);
    let copy = disk.fork();
    copy.remove(&last).map_err(failed)?;
    refused("without the last segment of the log", server, copy)?;
    let copy = disk.fork();
    copy.create(&last).map_err(failed)?;
    refused("whose last segment was emptied", server, copy)
}
