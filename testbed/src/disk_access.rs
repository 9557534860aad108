//! Lets this process access the simulated disks that it serves itself, without becoming unkillable.
//!
//! A thread that waits for a FUSE request cannot exit until the request is answered or `/dev/fuse` is closed. SIGKILL ends the
//! threads that would answer, and the device is closed only after the last thread that shares its descriptor has exited. The
//! process would stay forever, with its servers and namespaces. So such accesses run on a thread that lacks the descriptor.
#![allow(unsafe_code)]

use nix::libc;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

/// The first descriptor after standard input, output and error.
const FIRST_FD: u32 = 3;

static HAS_MOUNTED: AtomicBool = AtomicBool::new(false);

/// Records that this process serves a disk from now on.
pub(crate) fn record_mount() {
    HAS_MOUNTED.store(true, Ordering::Relaxed);
}

/// Runs a file operation whose path may be on a simulated disk.
///
/// The operation has its own table of descriptors. It must open its files by path, close them before it returns, and not log.
pub(crate) fn run<T: Send>(operation: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    if !HAS_MOUNTED.load(Ordering::Relaxed) {
        return operation();
    }
    std::thread::scope(|scope| {
        let builder = std::thread::Builder::new().name("disk-access".into());
        let thread = builder.spawn_scoped(scope, || {
            leave_descriptor_table();
            operation()
        })?;
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Gives this thread a table with only the standard descriptors. Before Linux 5.9, the call fails and the table stays shared.
fn leave_descriptor_table() {
    // SAFETY: the call takes only integers, and closes nothing for other threads. This thread is new and owns no descriptor.
    // It runs one operation, which neither uses a descriptor of another thread nor passes one out (see `run`).
    unsafe {
        libc::syscall(
            libc::SYS_close_range,
            FIRST_FD,
            u32::MAX,
            libc::CLOSE_RANGE_UNSHARE,
        );
    }
}
