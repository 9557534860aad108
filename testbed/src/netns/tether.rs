//! Ties the lifetimes of the inner and the outer process together, without a race.
#![allow(unsafe_code)]

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigHandler, Signal, signal};
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

/// Restores the default handling of SIGCHLD, in case the parent process ignored it. That setting is inherited.
pub(super) fn restore_sigchld() -> nix::Result<()> {
    // SAFETY: the default action installs no handler, so none of this program's code runs in a signal context.
    unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) }.map(drop)
}

/// Makes the child receive SIGKILL when this thread exits. Across a pid namespace, the child cannot see whether its
/// parent was still alive when it requested that. So it also checks a pipe whose write end only the parent holds:
/// `lifeline` is the read end, and `lifeline_writer` the write end.
pub(super) fn bind(command: &mut Command, lifeline: OwnedFd, lifeline_writer: &OwnedFd) {
    let lifeline_writer = lifeline_writer.as_raw_fd();
    let hook = move || -> io::Result<()> {
        nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
        nix::unistd::close(lifeline_writer)?;
        let mut watched = [PollFd::new(lifeline.as_fd(), PollFlags::POLLIN)];
        match poll(&mut watched, PollTimeout::ZERO)? {
            0 => Ok(()),
            _ => Err(io::Error::from_raw_os_error(nix::libc::ESRCH)),
        }
    };
    // SAFETY: the hook runs between fork and exec and makes three system calls (prctl, close, poll) on
    // values made before the fork; it neither allocates nor takes a lock. It closes only the child's copy
    // of `lifeline_writer`, which nothing in the child owns or uses: exec would close it next.
    unsafe {
        command.pre_exec(hook);
    }
}
