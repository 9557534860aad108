//! Identifies a process uniquely by the boot id, the pid namespace, its pid and its start time.

use crate::{Error, Result};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::fs;

/// The scope in which pids are valid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessScope {
    /// The boot id, which changes with every boot of the machine.
    pub boot: String,
    /// The target of the link `/proc/self/ns/pid`.
    pub pid_namespace: String,
}

impl ProcessScope {
    pub(crate) fn here() -> Result<Self> {
        let boot = "/proc/sys/kernel/random/boot_id";
        let namespace = "/proc/self/ns/pid";
        Ok(Self {
            boot: fs::read_to_string(boot)
                .map_err(Error::at(boot))?
                .trim()
                .to_owned(),
            pid_namespace: fs::read_link(namespace)
                .map_err(Error::at(namespace))?
                .display()
                .to_string(),
        })
    }
}

/// Returns the start time of a live process in clock ticks since boot, or `None` if it does not exist or is a zombie.
pub(crate) fn start_time(pid: i32) -> Option<u64> {
    let stat = testbed::process::stat::read(pid).ok()?;
    (!matches!(stat.state, 'Z' | 'X')).then_some(stat.started)
}

/// Returns whether the pids under `/proc` are valid for sending signals. They are not if a pid namespace was entered
/// without mounting its own `/proc`.
pub(crate) fn is_own_namespace() -> bool {
    fs::read_link("/proc/self").is_ok_and(|own| own.as_os_str() == &*std::process::id().to_string())
}

/// Lists the live processes of a pid namespace, which may be nested in this one. Maps each one's pid there and its
/// start time to its pid here.
pub(crate) fn live_processes_in(namespace: &str) -> HashMap<(i32, u64), i32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    // Skip processes that exit during the scan or cannot be inspected.
    pids.filter_map(|pid| Some((identity_inside(pid, namespace)?, pid)))
        .collect()
}

/// Returns the process's pid inside `namespace` and its start time, or `None` if it is in another namespace.
fn identity_inside(pid: i32, namespace: &str) -> Option<(i32, u64)> {
    let link = fs::read_link(format!("/proc/{pid}/ns/pid")).ok()?;
    if link.to_str() != Some(namespace) {
        return None;
    }
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let numbers = status
        .lines()
        .find_map(|line| line.strip_prefix("NSpid:"))?;
    let inside = numbers.split_whitespace().last()?.parse().ok()?;
    Some((inside, start_time(pid)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_live_process_has_a_start_time_and_a_reaped_one_has_none() {
        let mut child = std::process::Command::new("sleep")
            .arg("60")
            .spawn()
            .unwrap();
        let pid = child.id() as i32;
        let started = start_time(pid).unwrap();
        assert!(started >= start_time(std::process::id() as i32).unwrap());
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(start_time(pid), None);
    }

    #[test]
    fn a_process_is_found_by_its_pid_and_start_time_in_its_namespace() {
        let mut child = std::process::Command::new("sleep")
            .arg("60")
            .spawn()
            .unwrap();
        let pid = child.id() as i32;
        let started = start_time(pid).unwrap();
        let live = live_processes_in(&ProcessScope::here().unwrap().pid_namespace);
        assert_eq!(live.get(&(pid, started)), Some(&pid));
        assert_eq!(live.get(&(pid, started + 1)), None);
        assert_eq!(live_processes_in("pid:[1]").get(&(pid, started)), None);
        assert!(is_own_namespace());
        child.kill().unwrap();
        child.wait().unwrap();
    }

    #[test]
    fn the_process_scope_is_stable() {
        assert_eq!(ProcessScope::here().unwrap(), ProcessScope::here().unwrap());
    }
}
