//! Keeps started programs from inheriting this process's file descriptors, and its raised limit on them.
//!
//! Rust opens files with close-on-exec. Without this module, the sockets of other libraries and descriptors inherited
//! from the parent (such as a shell script's lock file) would stay open for as long as a server runs.
#![allow(unsafe_code)]

use nix::libc;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::OnceLock;

/// The first descriptor after standard input, output and error.
const FIRST_FD: u32 = 3;
/// Maximum number of descriptors that are marked one by one if the kernel cannot mark them all at once (before Linux
/// 5.11).
const MAX_DESCRIPTORS: u64 = 1 << 16;

/// The soft and the hard limit on open files that this process was started with, once it has raised the soft one.
static ORIGINAL_LIMITS: OnceLock<(u64, u64)> = OnceLock::new();

/// Returns how many files this process can open after [`raise_file_limit`].
pub fn max_open_files() -> Option<u64> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).ok()?;
    Some(hard.min(MAX_DESCRIPTORS).max(soft))
}

/// Raises this process's soft limit on open files as far as it is of use. Servers still get the limit that the user has set.
pub fn raise_file_limit() {
    if let (Ok((soft, hard)), Some(max)) = (getrlimit(Resource::RLIMIT_NOFILE), max_open_files())
        && soft < max
        && setrlimit(Resource::RLIMIT_NOFILE, max, hard).is_ok()
    {
        ORIGINAL_LIMITS.get_or_init(|| (soft, hard));
    }
}

/// Gives the program the limit on open files that this process was started with. Call this after adding all other hooks, since they
/// may need a descriptor above that limit.
pub(super) fn restore_file_limit(command: &mut Command) {
    let Some(&(soft, hard)) = ORIGINAL_LIMITS.get() else {
        return;
    };
    let hook = move || Ok(setrlimit(Resource::RLIMIT_NOFILE, soft, hard)?);
    // SAFETY: the hook runs between fork and exec and makes one system call with plain numbers; it neither allocates nor takes a
    // lock.
    unsafe {
        command.pre_exec(hook);
    }
}

/// Makes the program inherit only standard input, output and error.
pub fn close_files_on_exec(command: &mut Command) {
    let max_fd = getrlimit(Resource::RLIMIT_NOFILE)
        .map_or(MAX_DESCRIPTORS, |(soft, _)| soft.min(MAX_DESCRIPTORS));
    let hook = move || -> io::Result<()> {
        if !mark_at_once() {
            mark_each(max_fd as i32);
        }
        Ok(())
    };
    // SAFETY: the hook runs between fork and exec and makes system calls (close_range, fcntl) with plain numbers; it
    // neither allocates nor takes a lock.
    unsafe {
        command.pre_exec(hook);
    }
}

/// Marks all descriptors as close-on-exec. Returns false if the kernel does not support that.
fn mark_at_once() -> bool {
    // SAFETY: the call takes only integers and closes nothing. It marks this process's descriptors as close-on-exec.
    let marked = unsafe {
        libc::syscall(
            libc::SYS_close_range,
            FIRST_FD,
            u32::MAX,
            libc::CLOSE_RANGE_CLOEXEC,
        )
    };
    marked == 0
}

fn mark_each(max_fd: i32) {
    for file in FIRST_FD as i32..max_fd {
        // SAFETY: the call takes only integers. For a descriptor that is not open, it fails and changes nothing.
        unsafe {
            libc::fcntl(file, libc::F_SETFD, libc::FD_CLOEXEC);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;
    use std::process::Stdio;

    /// Lists the descriptors of a child process while this process has one open without close-on-exec.
    fn open_in_a_child(prepare: impl FnOnce(&mut Command)) -> String {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("left-open");
        // A duplicate lacks close-on-exec, like the descriptors of other libraries.
        let left_open = nix::unistd::dup(File::create(&path).unwrap()).unwrap();
        let mut command = Command::new("ls");
        command
            .args(["-l", "/proc/self/fd"])
            .stderr(Stdio::inherit());
        prepare(&mut command);
        let output = command.output().unwrap();
        drop(left_open);
        assert!(output.status.success());
        String::from_utf8(output.stdout).unwrap()
    }

    #[test]
    fn a_program_has_only_its_standard_files() {
        assert!(open_in_a_child(|_| {}).contains("left-open"));
        assert!(!open_in_a_child(close_files_on_exec).contains("left-open"));
    }

    #[test]
    fn old_kernels_mark_one_file_after_the_other() {
        let one_by_one = |command: &mut Command| {
            let hook = || {
                mark_each(1_024);
                Ok(())
            };
            // SAFETY: as above.
            unsafe { command.pre_exec(hook) };
        };
        assert!(!open_in_a_child(one_by_one).contains("left-open"));
    }
}
