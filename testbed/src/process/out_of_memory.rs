//! Recognizes the programs that the kernel has killed for lack of memory, which is not their failure.
//!
//! The kernel only counts these kills. Each is attributed to the next program that dies of SIGKILL, so it explains one death at
//! most, and no other kind of exit.

use super::{STATE_POLL, cgroup, lock, stat, within};
use crate::Process;
use nix::sys::signal::SIGKILL;
use nix::sys::wait::WaitStatus;
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

/// Maximum time to wait for the reaper, which records an exit just after it has become visible.
const REAPING_TIME: Duration = Duration::from_millis(100);
/// The exit code of a shell whose command has died of SIGKILL.
const KILLED_IN_SHELL: i32 = 128 + SIGKILL as i32;

static VICTIMS: LazyLock<Mutex<Victims>> = LazyLock::new(|| {
    Mutex::new(Victims {
        explained_kills: cgroup::OWN.out_of_memory_kills(),
        processes: Vec::new(),
    })
});

struct Victims {
    explained_kills: u64,
    processes: Vec<Process>,
}

impl Victims {
    fn record(&mut self, process: &Process, status: WaitStatus, kills: impl FnOnce() -> u64) {
        let was_killed = matches!(
            status,
            WaitStatus::Signaled(_, SIGKILL, _) | WaitStatus::Exited(_, KILLED_IN_SHELL)
        );
        if was_killed && kills() > self.explained_kills {
            self.explained_kills += 1;
            self.processes.push(process.clone());
        }
    }
}

/// Ignores the kills so far. Call this before the first program starts.
pub(super) fn watch() {
    LazyLock::force(&VICTIMS);
}

pub(super) fn record_exit(process: &Process, status: WaitStatus) {
    lock(&VICTIMS).record(process, status, || cgroup::OWN.out_of_memory_kills());
}

/// Returns the cause of an exit, if it was a lack of memory.
pub(crate) fn explain(process: &Process) -> Option<String> {
    let is_reaped = || !stat::read(process.pid).is_ok_and(|stat| stat.started == process.started);
    within(REAPING_TIME, STATE_POLL, is_reaped);
    let limit = cgroup::OWN.memory_limit();
    lock(&VICTIMS)
        .processes
        .contains(process)
        .then(|| match limit {
            Some(limit) => format!(
                "the kernel killed it for lack of memory; the cgroup's limit is {} MiB",
                limit >> 20
            ),
            None => "the kernel killed it for lack of memory".to_owned(),
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::signal::SIGSEGV;
    use nix::unistd::Pid;

    #[test]
    fn one_kill_explains_one_death_by_sigkill_and_no_other_exit() {
        let (explained_kills, processes, any) = (4, Vec::new(), Pid::from_raw(1));
        let mut victims = Victims {
            explained_kills,
            processes,
        };
        let killed = WaitStatus::Signaled(any, SIGKILL, false);
        let exits = [
            (killed, 4),
            (WaitStatus::Signaled(any, SIGSEGV, false), 5),
            (WaitStatus::Exited(any, 1), 5),
            (killed, 5),
            (killed, 5),
            (WaitStatus::Exited(any, 137), 6),
        ];
        for (pid, (status, kills)) in (0..).zip(exits) {
            let (node, started) = (crate::NodeId::new("n1"), 0);
            victims.record(&Process { node, pid, started }, status, || kills);
        }
        let pids = victims.processes.iter().map(|process| process.pid);
        assert_eq!(Vec::from_iter(pids), [3, 5]);
    }
}
