//! Enters the namespaces by re-executing the program inside them, twice.
//!
//! ```text
//! outer       the process the user started: keeps the terminal, forwards signals, returns the exit code
//! └─ init     process 1 of a new pid namespace: mounts /proc, reaps orphans
//!    └─ controller   the program proper, in new network, mount, uts (and user) namespaces
//! ```
//!
//! Nothing is created outside of the namespaces. When the outer process exits for any reason, the kernel kills init
//! with a parent-death signal. When init exits, the kernel kills everything in the pid namespace, and the namespaces,
//! their links and their mounts disappear with the last process. An unprivileged user is mapped to root in a new user
//! namespace, and so owns the files that are created inside.
//!
//! [`enter`] must be called first in `main`, because a multi-threaded process cannot change its user namespace.

use super::tether;
use crate::process::stat;
use crate::{Error, Result, STAGE_VARIABLE};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, getegid, geteuid, getpid, getppid, pipe2, sethostname};
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The signals that the outer process forwards to the controller.
const FORWARDED_SIGNALS: [Signal; 6] = [
    Signal::SIGINT,
    Signal::SIGTERM,
    Signal::SIGHUP,
    Signal::SIGQUIT,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
];

const STAGE_INIT: &str = "init";
const STAGE_INSIDE: &str = "inside";

/// The result of [`enter`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entered {
    /// The caller is inside the namespaces, and should continue.
    Inside,
    /// The program has finished inside, and the caller should exit with this code.
    Done(u8),
}

/// Re-executes the program with the same arguments inside new namespaces. Returns `Inside` there, and `Done` in the
/// enclosing processes once it has exited.
pub fn enter() -> Result<Entered> {
    match std::env::var(STAGE_VARIABLE).as_deref() {
        Ok(STAGE_INIT) if getpid().as_raw() == 1 => init(),
        Ok(STAGE_INSIDE) if is_inside() => {
            // Signals that have arrived since init started this process are still pending, so none is lost.
            SigSet::empty()
                .thread_set_mask()
                .map_err(Error::system("unblock signals"))?;
            Ok(Entered::Inside)
        }
        Ok(stage) => Err(Error::Failed(format!(
            "{STAGE_VARIABLE}={stage} is set, but this is not the process it is meant for: unset it"
        ))),
        Err(_) => outer(),
    }
}

/// Returns whether this process is the controller inside the namespaces.
pub fn is_inside() -> bool {
    std::env::var(STAGE_VARIABLE).as_deref() == Ok(STAGE_INSIDE) && getppid().as_raw() == 1
}

/// Returns whether [`enter`] has started this process, which then repeats what the program did before that call.
pub fn is_reexecuted() -> bool {
    std::env::var_os(STAGE_VARIABLE).is_some()
}

/// Gives the calling thread, and all threads and programs that it starts, a network and mounts of their own. Each such thread can
/// have a [`Netns`](super::Netns), whose controller has the same address as the others.
pub fn isolate_thread() -> Result<()> {
    // With shared mounts, the servers of one cluster would keep the disks of another from being unmounted.
    unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS)
        .map_err(Error::system("create the namespaces of a job"))
}

fn outer() -> Result<Entered> {
    let threads = stat::read(getpid().as_raw())
        .map_err(Error::io("read /proc/self/stat"))?
        .threads;
    if threads != 1 {
        return Err(Error::Failed(format!(
            "cannot enter namespaces in a multi-threaded process ({threads} threads)"
        )));
    }
    // The program's path must be read first. If no other process is in the mount namespace, leaving it detaches its mounts, and
    // the path then lacks the mount point.
    let mut command = reexec(STAGE_INIT)?;
    unshare_all()?;
    let signals = block_signals()?;
    let (lifeline, lifeline_writer) = pipe2(nix::fcntl::OFlag::O_CLOEXEC)
        .map_err(Error::system("make a pipe to the process inside"))?;
    // A separate process group makes the terminal signal only this process, which forwards each signal once.
    command.process_group(0);
    tether::bind(&mut command, lifeline, &lifeline_writer);
    let init = command
        .spawn()
        .map_err(Error::io("start the process inside the namespaces"))?;
    let init = Pid::from_raw(init.id() as i32);
    supervise(&signals, init)
}

/// Leaves the namespaces that this process was started in. The next child becomes process 1 of the new pid namespace.
fn unshare_all() -> Result<()> {
    let (uid, gid) = (geteuid(), getegid());
    let namespaces = CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWIPC
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWUTS;
    if unshare(namespaces).is_ok() {
        return Ok(());
    }
    unshare(CloneFlags::CLONE_NEWUSER | namespaces).map_err(|errno| {
        Error::Unsupported(format!(
            "network namespaces: {}; `shakedown doctor` shows what is missing",
            errno.desc()
        ))
    })?;
    for (file, text) in [
        // An unprivileged user must deny `setgroups` before mapping groups.
        ("setgroups", "deny".to_owned()),
        ("uid_map", format!("0 {uid} 1")),
        ("gid_map", format!("0 {gid} 1")),
    ] {
        let path = format!("/proc/self/{file}");
        std::fs::write(&path, text).map_err(Error::io(path))?;
    }
    Ok(())
}

/// Runs as process 1: prepares the namespaces, starts the controller, and reaps orphans.
fn init() -> Result<Entered> {
    prepare_mounts()?;
    sethostname("controller").map_err(Error::system("set the hostname"))?;
    let signals = block_signals()?;
    let controller = reexec(STAGE_INSIDE)?
        .spawn()
        .map_err(Error::io("start the controller"))?;
    supervise(&signals, Pid::from_raw(controller.id() as i32))
}

fn prepare_mounts() -> Result<()> {
    let none = None::<&str>;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)
        .map_err(Error::system("make the mounts private"))?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, none).map_err(Error::system("mount /proc"))
}

/// Returns a command that re-executes this program with the same arguments in another stage.
fn reexec(stage: &str) -> Result<Command> {
    let executable = std::env::current_exe().map_err(Error::io("find the path of this program"))?;
    let mut args = std::env::args_os();
    let mut command = Command::new(executable);
    if let Some(name) = args.next() {
        command.arg0(name);
    }
    command.args(args).env(STAGE_VARIABLE, stage);
    crate::process::close_files_on_exec(&mut command);
    Ok(command)
}

/// Blocks the handled signals, and returns a descriptor that receives them. Child processes inherit the mask, so the
/// controller unblocks them in [`enter`].
fn block_signals() -> Result<SignalFd> {
    tether::restore_sigchld().map_err(Error::system("watch for children"))?;
    let mut set: SigSet = FORWARDED_SIGNALS.into_iter().collect();
    set.add(Signal::SIGCHLD);
    set.thread_block().map_err(Error::system("block signals"))?;
    SignalFd::with_flags(&set, SfdFlags::SFD_CLOEXEC).map_err(Error::system("open a signalfd"))
}

/// Forwards signals to `child` and reaps all children, until `child` exits.
fn supervise(signals: &SignalFd, child: Pid) -> Result<Entered> {
    loop {
        let signal = match signals.read_signal() {
            Ok(Some(signal)) => signal.ssi_signo as i32,
            Ok(None) | Err(nix::errno::Errno::EINTR) => continue,
            Err(errno) => return Err(Error::system("wait for a signal")(errno)),
        };
        match Signal::try_from(signal) {
            Ok(Signal::SIGCHLD) => match reap(child) {
                Some(WaitStatus::Exited(_, code)) => return Ok(Entered::Done(code as u8)),
                Some(other) => return Err(abnormal_exit(other)),
                None => {}
            },
            Ok(other) => {
                // If the child has just exited, SIGCHLD follows.
                let _ = kill(child, other);
            }
            Err(_) => {}
        }
    }
}

/// Reaps all exited children, and returns the status of `child` if it is among them.
fn reap(child: Pid) -> Option<WaitStatus> {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::StillAlive) | Err(_) => return None,
            Ok(status) if status.pid() == Some(child) => return Some(status),
            Ok(_) => {}
        }
    }
}

fn abnormal_exit(status: WaitStatus) -> Error {
    match status {
        WaitStatus::Signaled(_, signal, _) => Error::Failed(format!(
            "the process inside the namespaces was killed by {signal}"
        )),
        other => Error::Failed(format!(
            "the process inside the namespaces exited unexpectedly: {other:?}"
        )),
    }
}
