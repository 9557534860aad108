//! All that a program has started, wherever it is by now: servers that put their children into sessions of their own, or
//! detach them altogether, are killed and paused as a whole.
//!
//! Programs are started as reapers of their orphans (see `child`), so that whatever comes from them stays below them.

use super::{stat, within};
use crate::{Process, ProcessState};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::time::Duration;

/// For all to stand still, and for those that were killed to end.
const LIMIT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(1);
/// So many looks in a row that find nothing new.
const QUIET: u32 = 3;

/// Signals everything below a process.
pub fn signal_below(root: &Process, signal: Signal) {
    for member in members(root) {
        send(&member, signal);
    }
}

/// Stops a process and everything below it, until all stand still and none is new: what the kernel lists while processes
/// start, end and lose their parents may lack some. Returns those below.
pub fn freeze(root: &Process) -> Vec<Process> {
    let mut known: Vec<Process> = Vec::new();
    let mut quiet = 0;
    send(root, Signal::SIGSTOP);
    within(LIMIT, PAUSE, || {
        let new = members(root)
            .into_iter()
            .filter(|member| !known.contains(member));
        let new: Vec<Process> = new.collect();
        new.iter().for_each(|member| send(member, Signal::SIGSTOP));
        quiet = if new.is_empty() { quiet + 1 } else { 0 };
        known.extend(new);
        let moves = |process: &Process| stat::state(process) == ProcessState::Running;
        quiet >= QUIET && !known.iter().chain([root]).any(moves)
    });
    known
}

/// Ends processes and waits until they are gone. Returns those that are not after a bound.
pub fn end(mut members: Vec<Process>) -> Vec<Process> {
    members
        .iter()
        .for_each(|member| send(member, Signal::SIGKILL));
    within(LIMIT, PAUSE, || {
        members.retain(|member| stat::state(member) != ProcessState::Gone);
        members.is_empty()
    });
    members
}

fn send(process: &Process, signal: Signal) {
    if stat::state(process) != ProcessState::Gone {
        // It may end in this moment; its id is not used again so soon.
        let _ = kill(Pid::from_raw(process.pid), signal);
    }
}

/// Whether a process has started no other that still runs.
pub fn is_alone(process: &Process) -> bool {
    children(process.pid).is_empty()
}

/// All processes below one.
pub(super) fn members(root: &Process) -> Vec<Process> {
    let ids = below(root.pid).into_iter();
    ids.flat_map(|pid| stat::identify(root.node.clone(), pid))
        .collect()
}

/// The ids of all processes below one, nearest first.
fn below(root: i32) -> Vec<i32> {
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
    use crate::process::{Spawner, Workplace, await_state};
    use crate::{NodeId, Program, Signal as Order};
    use std::time::Instant;

    const LIMIT: Duration = Duration::from_secs(5);

    /// A program whose child is in a session of its own, and whose grandchild has lost its parent.
    async fn family() -> (Spawner, Process, Vec<Process>, tempfile::TempDir) {
        let folder = tempfile::tempdir().unwrap();
        let place = Workplace::open(NodeId::new("n1"), folder.path().to_owned());
        let script = "setsid sleep 61 & sh -c 'setsid sleep 62 &'; echo up; wait; sleep 63";
        let program = Program {
            path: "/bin/sh".into(),
            args: ["-c", script].map(String::from).into(),
            env: Vec::new(),
            log: folder.path().join("sh.log"),
        };
        let spawner = Spawner::new().unwrap();
        let root = spawner.spawn(&place, &program).await.unwrap();
        let end = Instant::now() + LIMIT;
        let sleeping = |pid: &i32| {
            fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.trim() == "sleep")
        };
        while below(root.pid).iter().filter(|pid| sleeping(pid)).count() < 2 {
            assert!(Instant::now() < end, "{:?}", below(root.pid));
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let members = below(root.pid).into_iter().filter(|pid| sleeping(pid));
        let members = members.map(|pid| Process {
            node: root.node.clone(),
            pid,
            started: stat::read(pid).unwrap().started,
        });
        let members = members.collect();
        (spawner, root, members, folder)
    }

    #[tokio::test]
    async fn what_a_program_has_detached_is_paused_and_killed_with_it() {
        let (spawner, root, members, _folder) = family().await;
        assert_eq!(members.len(), 2);
        spawner.signal(&root, Order::Stop).unwrap();
        for member in &members {
            await_state(member, ProcessState::Stopped, LIMIT)
                .await
                .unwrap();
        }
        spawner.signal(&root, Order::Continue).unwrap();
        for member in &members {
            await_state(member, ProcessState::Running, LIMIT)
                .await
                .unwrap();
        }
        spawner.signal(&root, Order::Kill).unwrap();
        for member in members.iter().chain([&root]) {
            await_state(member, ProcessState::Gone, LIMIT)
                .await
                .unwrap();
        }
        spawner.end(LIMIT).await.unwrap();
    }

    #[tokio::test]
    async fn the_end_of_an_environment_ends_what_was_detached() {
        let (spawner, _root, members, _folder) = family().await;
        spawner.end(LIMIT).await.unwrap();
        for member in &members {
            await_state(member, ProcessState::Gone, LIMIT)
                .await
                .unwrap();
        }
    }
}
