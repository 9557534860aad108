//! Kills processes that another controller started, and that this process cannot reap.
//!
//! Unlike with child processes, there is a race: between the check of the start time and the signal, the process may
//! exit and its pid may be reused.

use super::{stat, within};
use crate::{Error, Process, ProcessState, Result};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum time to wait for a killed process to exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Terminates a process that is not a child of this one. Sends SIGTERM and waits for `grace`, unless that is zero, and
/// then kills the process and its group. Returns whether it was still running. A process that has reused the pid is
/// left alone. Blocks.
pub fn terminate_foreign(process: &Process, grace: Duration) -> Result<bool> {
    let gone = || stat::state(process) == ProcessState::Gone;
    // A pid that cannot be inspected may belong to another process by now.
    if stat::try_state(process)? == ProcessState::Gone {
        return Ok(false);
    }
    let pid = Pid::from_raw(process.pid);
    if !grace.is_zero() {
        check_sent(process, kill(pid, Signal::SIGTERM))?;
        if within(grace, POLL_INTERVAL, gone) {
            return Ok(true);
        }
    }
    // The process may not lead a group. That is safe: while it is alive, no other group can have its pid as id.
    check_sent(process, killpg(pid, Signal::SIGKILL))?;
    check_sent(process, kill(pid, Signal::SIGKILL))?;
    if within(KILL_TIMEOUT, POLL_INTERVAL, gone) {
        Ok(true)
    } else {
        Err(Error::Failed(format!(
            "{}: process {pid} is still running {KILL_TIMEOUT:?} after it was killed",
            process.node
        )))
    }
}

/// Converts the result of a signal. A process that has already exited counts as success.
fn check_sent(process: &Process, sent: nix::Result<()>) -> Result<()> {
    match sent {
        Ok(()) | Err(Errno::ESRCH) => Ok(()),
        Err(errno) => {
            let what = format!("{}: kill process {}", process.node, process.pid);
            Err(Error::system(what)(errno))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;
    use std::os::unix::process::{CommandExt, ExitStatusExt};
    use std::process::{Child, Command};

    fn started(command: &mut Command) -> (Child, Process) {
        let child = command.spawn().unwrap();
        let pid = child.id() as i32;
        let process = Process {
            node: NodeId::new("n1"),
            pid,
            started: stat::read(pid).unwrap().started,
        };
        (child, process)
    }

    #[test]
    fn only_the_matching_process_is_killed_with_or_without_a_group() {
        for leads_group in [true, false] {
            let mut command = Command::new("sleep");
            command.arg("60");
            if leads_group {
                command.process_group(0);
            }
            let (mut child, leftover) = started(&mut command);
            let reused_pid = Process {
                started: leftover.started + 1,
                ..leftover.clone()
            };
            assert!(!terminate_foreign(&reused_pid, Duration::ZERO).unwrap());
            assert_eq!(stat::state(&leftover), ProcessState::Running);
            assert!(terminate_foreign(&leftover, Duration::ZERO).unwrap());
            assert!(!terminate_foreign(&leftover, Duration::ZERO).unwrap());
            assert_eq!(child.wait().unwrap().signal(), Some(9));
        }
    }

    #[test]
    fn a_grace_period_sends_sigterm_first() {
        let (mut child, leftover) = started(Command::new("sleep").arg("60"));
        assert!(terminate_foreign(&leftover, Duration::from_secs(5)).unwrap());
        assert_eq!(child.wait().unwrap().signal(), Some(15));
    }
}
