//! Simulates operator mistakes on copies of a stopped server's data directory. The server must reject each copy, or
//! acknowledged entries would be lost silently.

use super::invariants::Violation;
use std::io;
use std::sync::Arc;
use strata::checkpoint::Policy;
use strata::disk::{Disk, SimDisk};
use strata::log::{self, Segments};
use strata::shards::Layout;
use strata::store::{self, StoreError};
use strata::types::ServerId;

/// Tries every mistake on the data of a server that exited with a healthy disk.
pub fn try_all(
    server: ServerId,
    layout: &Layout,
    disk: &SimDisk,
    segments: Segments,
) -> Result<(), Violation> {
    let expect_rejection = |what: &str, server: ServerId, copy: SimDisk| {
        let policy = Policy::default();
        match store::open(server, layout, Arc::new(copy), segments, 0, policy, 1) {
            Err(StoreError::Log(log::LogError::Io { source, .. })) => {
                Err(Violation(format!("{server} on a copy {what}: {source}")))
            }
            Err(_) => Ok(()),
            Ok(_) => Err(Violation(format!("{server} started on a copy {what}"))),
        }
    };
    expect_rejection(
        "of another server's data directory",
        ServerId(server.0 + 1),
        disk.fork(),
    )?;
    let failed = |error: io::Error| Violation(format!("{server} left no log: {error}"));
    let last = disk.list(log::DIR).map_err(failed)?.pop();
    let last = last.ok_or_else(|| failed(io::ErrorKind::NotFound.into()))?;
    let last = format!("{}/{last}", log::DIR);
    let copy = disk.fork();
    copy.remove(&last).map_err(failed)?;
    expect_rejection("without the last segment of the log", server, copy)?;
    let copy = disk.fork();
    copy.create(&last).map_err(failed)?;
    expect_rejection("whose last segment was emptied", server, copy)
}
