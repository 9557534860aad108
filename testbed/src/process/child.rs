//! Sets up a child between fork and exec: a new session, a parent-death signal, adoption of orphans, and its
//! confinement.
#![allow(unsafe_code)]

use super::Confinement;
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::{getpid, getppid, setsid};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

/// Makes the program lead its own session, so that it can neither prompt on the terminal nor get its signals.
pub(crate) fn detach_from_terminal(command: &mut Command) {
    // SAFETY: the hook makes one system call, which is async-signal-safe.
    unsafe {
        command.pre_exec(|| Ok(setsid().map(drop)?));
    }
}

/// Sets how long the kernel may delay the timers of the program and of its descendants.
pub(super) fn set_timer_slack(command: &mut Command, slack: Duration) {
    let nanoseconds = slack.as_nanos() as _;
    // SAFETY: the hook makes one system call, which is async-signal-safe.
    unsafe {
        command.pre_exec(move || Ok(nix::sys::prctl::set_timerslack(nanoseconds)?));
    }
}

/// Makes the program lead its own session and process group, and receive SIGKILL when the spawning thread exits.
pub(super) fn tie_to_parent(command: &mut Command, confinement: Option<Arc<Confinement>>) {
    let parent = getpid();
    let hook = move || -> io::Result<()> {
        setsid()?;
        // The program must not inherit the harness's blocked signals.
        SigSet::empty().thread_set_mask()?;
        nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
        // Processes that it daemonizes remain its descendants, so they can be found.
        nix::sys::prctl::set_child_subreaper(true)?;
        // If the parent exited before the parent-death signal was set, nothing would ever kill this process.
        if getppid() != parent {
            return Err(io::Error::from_raw_os_error(nix::libc::ESRCH));
        }
        match &confinement {
            Some(confinement) => confinement.enter(),
            None => Ok(()),
        }
    };
    // SAFETY: only async-signal-safe work is allowed between fork and exec in a threaded program. The hook makes system
    // calls (setsid, sigprocmask, prctl twice, getppid and those of `Confinement::enter`) on values created before the
    // fork. It neither allocates nor takes a lock, and an `io::Error` built from a raw code is a plain integer.
    unsafe {
        command.pre_exec(hook);
    }
}
