//! Passes the `sync` and `syncfs` of a node's programs on to its simulated disks, which the kernel does not tell about them.
//!
//! The spawner's thread installs the filter of [`seccomp`](super::seccomp), and every program inherits it from there. A node
//! stands for a machine, so its `sync` saves its own disk and the shared one, and never that of another node.

use super::seccomp::{Call, Listener};
use super::{Children, lock};
use crate::{NodeId, disk, disk_access};
use faultfs::SyncHandle;
use nix::errno::Errno;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, mpsc};
use std::{fs, io, thread};

/// The spawner's side of the interception.
pub(super) struct Interceptor {
    callers: Arc<Callers>,
    listeners: mpsc::Sender<Listener>,
}

/// Tells on which node a thread runs.
struct Callers {
    children: Arc<Children>,
    /// The directory of each node. It is locked before `children`.
    directories: Mutex<BTreeMap<NodeId, PathBuf>>,
}

impl Interceptor {
    /// Starts the thread that serves the calls. It must not inherit the filter, because it ends with the filter's last user.
    pub fn new(children: Arc<Children>) -> io::Result<Self> {
        let callers = Arc::new(Callers {
            children,
            directories: Mutex::default(),
        });
        let (listeners, installed) = mpsc::channel();
        let served = callers.clone();
        thread::Builder::new()
            .name("syncs".into())
            .spawn(move || installed.recv().map(|listener| serve(listener, &served)))?;
        Ok(Self { callers, listeners })
    }

    /// Intercepts the calls of all programs that this thread starts.
    pub fn install(&self) {
        match Listener::install() {
            Ok(listener) => drop(self.listeners.send(listener)),
            // Without the privilege, no disk can be mounted either.
            Err(Errno::EACCES) => {}
            Err(error) => {
                tracing::warn!(%error, "simulated disks will not see `sync` and `syncfs`: seccomp is unavailable")
            }
        }
    }

    /// Returns a guard that must be held until the program is among the children, because it may make a call before that.
    pub fn starting(
        &self,
        node: &NodeId,
        directory: Option<&Path>,
    ) -> MutexGuard<'_, BTreeMap<NodeId, PathBuf>> {
        let mut directories = lock(&self.callers.directories);
        directories.extend(directory.map(|directory| (node.clone(), directory.to_owned())));
        directories
    }
}

impl Callers {
    /// Returns the directory of a thread's node. Programs adopt their orphans, so one of them is an ancestor of every caller.
    fn directory_of(&self, mut thread: u32) -> Option<PathBuf> {
        let directories = lock(&self.directories);
        loop {
            let status = fs::read(format!("/proc/{thread}/status")).ok()?;
            let status = String::from_utf8_lossy(&status);
            let field = |name: &str| {
                let value = status.lines().find_map(|line| line.strip_prefix(name))?;
                value.trim().parse::<u32>().ok()
            };
            if let Some(program) = lock(&self.children.live).get(&(field("Tgid:")? as i32)) {
                return directories.get(&program.node).cloned();
            }
            thread = field("PPid:")?;
        }
    }
}

fn serve(listener: Listener, callers: &Callers) {
    let listener = &listener;
    thread::scope(|scope| {
        while let Some(call) = listener.receive() {
            // The slow disk of one node must not delay the others.
            scope.spawn(move || {
                let has_failed = sync_disks(listener, callers, &call).is_err();
                // `sync` cannot report an error.
                let error = (has_failed && call.descriptor.is_some()).then_some(Errno::EIO);
                listener.respond(&call, error);
            });
        }
    });
}

fn sync_disks(listener: &Listener, callers: &Callers, call: &Call) -> io::Result<()> {
    let Some(node) = callers.directory_of(call.thread) else {
        return Ok(());
    };
    let mut disks = disk::sync_handles(&node);
    disk_access::run(|| {
        if let Some(descriptor) = call.descriptor {
            let device = |path: &Path| fs::metadata(path).ok().map(|file| file.dev());
            let named = device(format!("/proc/{}/fd/{descriptor}", call.thread).as_ref());
            disks.retain(|disk| named.is_some() && device(disk.directory()) == named);
        }
        disks.iter().for_each(SyncHandle::flush_mapped_files);
        Ok(())
    })?;
    // A frozen disk may have held that until after a power loss. The sync would then save the writes of the next server.
    if !listener.is_pending(call) {
        return Ok(());
    }
    // A disk that fails does not keep the others from being synced.
    let results = Vec::from_iter(disks.iter().map(|disk| disk.sync(call.thread)));
    results.into_iter().collect()
}
