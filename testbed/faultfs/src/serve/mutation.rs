//! Labels each request that changes the disk, and passes it through the crash-point gate.

use super::data::SyncTarget;
use super::{DiskState, Server};
use crate::PROBE_PREFIX;
use crate::points::gate::{Held, Outcome};
use crate::points::trace::{Label, Operation};
use crate::points::{OperationKind, Side};
use fuser::{FileHandle, INodeNo, Request};
use nix::libc;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

/// Stands for the path of a file from `O_TMPFILE` that has no name yet.
const TEMPORARY_PATH: &str = "(tmpfile)";

/// A file as a request refers to it.
#[derive(Clone, Copy)]
pub enum Subject<'a> {
    File(INodeNo),
    Entry(INodeNo, &'a OsStr),
}

/// A request that changes the disk.
pub struct Mutation<'a> {
    /// `None` if the file has been unlinked, or is the harness's own probe file.
    operation: Option<Operation>,
    caller: u32,
    /// The bytes of a write. They are copied only if the request is held.
    data: &'a [u8],
    /// The file of a sync, whose dirty data are dropped if the sync fails.
    synced: Option<FileHandle>,
    /// What the disk syncs afterwards, if the operation has an added sync.
    added_sync: Vec<SyncTarget>,
    /// The file of a write.
    written: Option<u64>,
}

impl DiskState {
    fn relative_path(&self, subject: Subject<'_>) -> Option<PathBuf> {
        let path = match subject {
            Subject::File(file) => {
                let tree = self.tree.lock();
                let temporary = || tree.is_temporary(file.0).then(|| TEMPORARY_PATH.into());
                tree.path(file.0).or_else(temporary)?
            }
            Subject::Entry(directory, name) => self.tree.lock().path(directory.0)?.join(name),
        };
        let is_probe = (path.as_os_str().as_bytes()).starts_with(PROBE_PREFIX.as_bytes());
        (!is_probe).then_some(path)
    }

    pub(super) fn has_added_sync(&self, operation: &Operation) -> bool {
        (self.added_syncs.read().iter()).any(|point| operation.is_at(Side::After, point))
    }

    pub(super) fn operation(
        &self,
        kind: OperationKind,
        subjects: &[Subject<'_>],
    ) -> Option<Operation> {
        let label = if let [file @ Subject::File(number)] = *subjects {
            (self.gate).with_trace(|trace| trace.label(number.0, || self.relative_path(file)))?
        } else {
            let paths = subjects.iter().map(|subject| self.relative_path(*subject));
            Label::new(&paths.collect::<Option<Vec<_>>>()?)
        };
        Some(Operation { kind, label })
    }
}

impl<'a> Mutation<'a> {
    pub fn new(
        server: &Server,
        request: &Request,
        kind: OperationKind,
        subjects: &[Subject<'_>],
    ) -> Self {
        let is_observed = !server.0.is_unobserved.load(Ordering::Relaxed);
        let operation = is_observed
            .then(|| server.0.operation(kind, subjects))
            .flatten();
        let has_added_sync = kind != OperationKind::Write
            && (operation.as_ref()).is_some_and(|operation| server.0.has_added_sync(operation));
        let targets = subjects.iter().filter(|_| has_added_sync);
        Self {
            operation,
            added_sync: targets.map(SyncTarget::from).collect(),
            written: match (kind, subjects) {
                (OperationKind::Write, [Subject::File(file)]) => Some(file.0),
                _ => None,
            },
            caller: request.pid(),
            data: &[],
            synced: None,
        }
    }

    pub fn with_data(self, data: &'a [u8]) -> Self {
        Self { data, ..self }
    }

    pub fn syncing(self, file: FileHandle) -> Self {
        let synced = Some(file);
        Self { synced, ..self }
    }
}

impl Server {
    /// Calls `apply` with the mutation's data, and `reply` with the result. A frozen disk postpones either.
    pub(super) fn mutate<T: Send + 'static>(
        &self,
        mutation: Mutation<'_>,
        apply: impl FnOnce(&DiskState, &[u8]) -> io::Result<T> + Send + 'static,
        reply: impl FnOnce(&Server, io::Result<T>) + Send + 'static,
    ) {
        let Mutation {
            operation,
            caller,
            data,
            synced,
            added_sync,
            written,
        } = mutation;
        let apply = move |disk: &DiskState, data: &[u8]| {
            apply(disk, data).inspect(|_| disk.add_sync(&added_sync))
        };
        let Err(closed) = self.0.gate.pass(Side::Before, operation.as_ref()) else {
            return self.complete(operation, caller, written, apply(&self.0, data), reply);
        };
        let (server, data) = (self.clone(), data.to_vec());
        let finish = Box::new(move |outcome| match outcome {
            Outcome::Run => {
                server.complete(operation, caller, written, apply(&server.0, &data), reply)
            }
            Outcome::Fail(errno) => {
                if let Some(file) = synced {
                    server.0.fail_sync(file, caller);
                }
                reply(&server, Err(io::Error::from_raw_os_error(errno)));
            }
            Outcome::Abandon => reply(&server, Err(io::Error::from_raw_os_error(libc::EIO))),
        });
        closed.hold(Held { caller, finish });
    }

    fn complete<T: Send + 'static>(
        &self,
        operation: Option<Operation>,
        caller: u32,
        written: Option<u64>,
        result: io::Result<T>,
        reply: impl FnOnce(&Server, io::Result<T>) + Send + 'static,
    ) {
        let succeeded = operation.as_ref().filter(|_| result.is_ok());
        let Err(closed) = self.0.gate.pass(Side::After, succeeded) else {
            self.0.interrupted_write.lock().take();
            return reply(self, result);
        };
        // The kernel gets the true result even if the caller is dead, because it updates its caches from the reply.
        let server = self.clone();
        let finish = Box::new(move |outcome| {
            if outcome == Outcome::Abandon && written.is_some() {
                *server.0.interrupted_write.lock() = written;
            }
            reply(&server, result);
        });
        closed.hold(Held { caller, finish });
    }
}
