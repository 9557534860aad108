//! Runs a test in a short-lived child process, so that the caller's state is unaffected.
#![allow(unsafe_code)]

use nix::errno::Errno;
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, fork};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The error code that signals success. None of the tested system calls fails with it.
const SUCCESS: Errno = Errno::ECANCELED;

/// Runs `attempt` in a forked child, and returns its result.
///
/// The child never calls exec. A failure before exec reports its error code to the parent, so a successful attempt
/// reports a reserved code.
pub(super) fn attempt(
    attempt: impl Fn() -> nix::Result<()> + Send + Sync + 'static,
) -> io::Result<()> {
    let mut command = Command::new("/");
    let hook = move || match attempt() {
        Ok(()) => Err(SUCCESS.into()),
        Err(errno) => Err(errno.into()),
    };
    // SAFETY: only async-signal-safe work is allowed after the fork. The attempts in this module make system calls on
    // values created beforehand, without allocating or taking locks. An `io::Error` built from a raw code is a plain
    // integer.
    unsafe {
        command.pre_exec(hook);
    }
    match command.spawn() {
        Err(error) if error.raw_os_error() == Some(SUCCESS as i32) => Ok(()),
        Err(error) => Err(error),
        Ok(_) => Err(io::Error::other("executing `/` unexpectedly succeeded")),
    }
}

/// Runs `attempt` in a child of the calling attempt's process, because only a child enters a new pid namespace.
pub(super) fn in_grandchild(attempt: impl Fn() -> nix::Result<()>) -> nix::Result<()> {
    // SAFETY: the caller is the only thread of a forked child. The grandchild only makes system calls and terminates
    // with `_exit`, which runs no destructors or exit handlers.
    match unsafe { fork() }? {
        ForkResult::Child => {
            let code = attempt().err().map_or(0, |errno| errno as i32);
            // SAFETY: `_exit` terminates the process immediately and is async-signal-safe.
            unsafe { nix::libc::_exit(code) }
        }
        ForkResult::Parent { child } => match waitpid(child, None)? {
            WaitStatus::Exited(_, 0) => Ok(()),
            WaitStatus::Exited(_, code) => Err(Errno::from_raw(code)),
            _ => Err(Errno::EINTR),
        },
    }
}
