//! Remembers how the most recent programs have exited, for error messages.

use super::lock;
use crate::Process;
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use std::collections::VecDeque;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::Mutex;

/// An exit is reported within moments, so only this many are kept.
const MAX_EXITS: usize = 1_024;

static EXITS: Mutex<VecDeque<(Process, ExitStatus)>> = Mutex::new(VecDeque::new());

/// Records the status of a child that has exited. Must be called before it is reaped.
pub(super) fn record(process: &Process) {
    if let Some(status) = unreaped_status(process) {
        let mut exits = lock(&EXITS);
        exits.truncate(MAX_EXITS - 1);
        exits.push_front((process.clone(), status));
    }
}

/// Returns how a program has exited. Returns `None` if it is running, or was not started by this process.
pub fn exit_status(process: &Process) -> Option<ExitStatus> {
    unreaped_status(process).or_else(|| {
        let exits = lock(&EXITS);
        let recorded = exits.iter().find(|(exited, _)| exited == process);
        recorded.map(|(_, status)| *status)
    })
}

fn unreaped_status(process: &Process) -> Option<ExitStatus> {
    if super::stat::read(process.pid).ok()?.started != process.started {
        return None;
    }
    let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT | WaitPidFlag::WNOHANG;
    match waitid(Id::Pid(Pid::from_raw(process.pid)), flags).ok()? {
        WaitStatus::Exited(_, code) => Some(ExitStatus::from_raw(code << 8)),
        WaitStatus::Signaled(_, signal, _) => Some(ExitStatus::from_raw(signal as i32)),
        _ => None,
    }
}
