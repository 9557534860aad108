//! Signals all descendants of a program, so that a server is killed or paused as a whole even if its children start new
//! sessions or daemonize.
//!
//! Programs are started as child subreapers (see `child`), so orphaned processes remain their descendants.

use super::{stat, within};
use crate::{Process, ProcessState};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::time::Duration;

/// Maximum time to wait for all processes to stop, or for killed ones to exit.
const TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Number of consecutive scans that must find no new process.
const QUIET_SCANS: u32 = 3;

/// Signals all descendants of a process.
pub fn signal_descendants(root: &Process, signal: Signal) {
    for member in members(root) {
        send(&member, signal);
    }
}

/// Suspends a process and its descendants, and returns the descendants. Scans repeatedly until all are stopped and none
/// is new, because the kernel's list may be incomplete while processes start, exit and are reparented.
pub fn freeze(root: &Process) -> Vec<Process> {
    let mut known: Vec<Process> = Vec::new();
    let mut quiet_scans = 0;
    send(root, Signal::SIGSTOP);
    within(TIMEOUT, POLL_INTERVAL, || {
        let new = members(root)
            .into_iter()
            .filter(|member| !known.contains(member));
        let new: Vec<Process> = new.collect();
        new.iter().for_each(|member| send(member, Signal::SIGSTOP));
        quiet_scans = if new.is_empty() { quiet_scans + 1 } else { 0 };
        known.extend(new);
        let is_running = |process: &Process| stat::state(process) == ProcessState::Running;
        quiet_scans >= QUIET_SCANS && !known.iter().chain([root]).any(is_running)
    });
    known
}

/// Kills processes and waits for them to exit. Returns those that remain after a timeout.
pub fn end(mut members: Vec<Process>) -> Vec<Process> {
    members
        .iter()
        .for_each(|member| send(member, Signal::SIGKILL));
    within(TIMEOUT, POLL_INTERVAL, || {
        members.retain(|member| stat::state(member) != ProcessState::Gone);
        members.is_empty()
    });
    members
}

fn send(process: &Process, signal: Signal) {
    if stat::try_state(process).is_ok_and(|state| state != ProcessState::Gone) {
        // The process may exit right now, but its pid is not reused that quickly.
        let _ = kill(Pid::from_raw(process.pid), signal);
    }
}

/// Returns whether a process has no children.
pub fn has_no_children(process: &Process) -> bool {
    children(process.pid).is_empty()
}

/// Returns all descendants of a process.
pub(super) fn members(root: &Process) -> Vec<Process> {
    let ids = descendants(root.pid).into_iter();
    ids.flat_map(|pid| stat::identify(root.node.clone(), pid))
        .collect()
}

/// Returns the pids of all descendants of a process, in breadth-first order.
fn descendants(root: i32) -> Vec<i32> {
    let mut all = children(root);
    let mut next = 0;
    while next < all.len() {
        all.extend(children(all[next]));
        next += 1;
    }
    all
}

fn children(pid: i32) -> Vec<i32> {
    let threads = fs::read_dir(format!("/proc/{pid}/task"));
    let threads = threads.into_iter().flatten().flatten();
    let lists =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    let lists: Vec<String> = lists.collect();
    let ids = lists.iter().flat_map(|list| list.split_whitespace());
    ids.filter_map(|id| id.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::{LaunchContext, Spawner, await_state};
    use crate::{NodeId, Program, Signal as NodeSignal};
    use std::time::Instant;

    const TIMEOUT: Duration = Duration::from_secs(5);

    /// Starts a program with a child in a new session and an orphaned grandchild.
    async fn family() -> (Spawner, Process, Vec<Process>, tempfile::TempDir) {
        let dir = tempfile::tempdir().unwrap();
        let context = LaunchContext::open(NodeId::new("n1"), dir.path().to_owned());
        let script = "setsid sleep 61 & sh -c 'setsid sleep 62 &'; echo up; wait; sleep 63";
        let program = Program {
            path: "/bin/sh".into(),
            args: ["-c", script].map(String::from).into(),
            env: Vec::new(),
            log: dir.path().join("sh.log"),
        };
        let spawner = Spawner::new().unwrap();
        let root = spawner.spawn(&context, &program).await.unwrap();
        let end = Instant::now() + TIMEOUT;
        let sleeping = |pid: &i32| {
            fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.trim() == "sleep")
        };
        // A single scan can miss a process whose parent exits meanwhile.
        let members = loop {
            let found = Vec::from_iter(descendants(root.pid).into_iter().filter(sleeping));
            if found.len() == 2 {
                break found.into_iter();
            }
            assert!(Instant::now() < end, "{found:?}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        };
        let members = members.map(|pid| Process {
            node: root.node.clone(),
            pid,
            started: stat::read(pid).unwrap().started,
        });
        let members = members.collect();
        (spawner, root, members, dir)
    }

    #[tokio::test]
    async fn detached_descendants_are_paused_and_killed_with_their_program() {
        let (spawner, root, members, _dir) = family().await;
        assert_eq!(members.len(), 2);
        spawner.signal(&root, NodeSignal::Stop).unwrap();
        for member in &members {
            await_state(member, ProcessState::Stopped, TIMEOUT)
                .await
                .unwrap();
        }
        spawner.signal(&root, NodeSignal::Continue).unwrap();
        for member in &members {
            await_state(member, ProcessState::Running, TIMEOUT)
                .await
                .unwrap();
        }
        spawner.signal(&root, NodeSignal::Kill).unwrap();
        for member in members.iter().chain([&root]) {
            await_state(member, ProcessState::Gone, TIMEOUT)
                .await
                .unwrap();
        }
        spawner.kill_all(TIMEOUT).await.unwrap();
    }

    #[tokio::test]
    async fn teardown_kills_detached_descendants() {
        let (spawner, _root, members, _dir) = family().await;
        spawner.kill_all(TIMEOUT).await.unwrap();
        for member in &members {
            await_state(member, ProcessState::Gone, TIMEOUT)
                .await
                .unwrap();
        }
    }
}
