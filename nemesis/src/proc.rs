//! What identifies a process for good: the boot, the process-id namespace, the id, and its start time.

use crate::{Error, Result};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::fs;

/// Where process ids mean something.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessScope {
    /// Changes with every boot of the machine.
    pub boot: String,
    /// As `/proc/self/ns/pid` names it.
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

/// When the kernel started a living process, in clock ticks since boot; nothing when there is none of
/// that id, or only a dead one that nobody has waited for.
pub(crate) fn start_time(pid: i32) -> Option<u64> {
    let stat = testbed::process::stat::read(pid).ok()?;
    (!matches!(stat.state, 'Z' | 'X')).then_some(stat.started)
}

/// Whether the ids under `/proc` are those that a signal is sent to: not so where a process-id namespace
/// was entered without a `/proc` of its own.
pub(crate) fn is_ours() -> bool {
    fs::read_link("/proc/self").is_ok_and(|own| own.as_os_str() == &*std::process::id().to_string())
}

/// The living processes of one process-id namespace, which may lie inside ours: by their number and start time there,
/// their number here.
pub(crate) fn living_in(namespace: &str) -> HashMap<(i32, u64), i32> {
    let folders = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = folders.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    // A process that ends while we look, or that we may not look at, is none of ours.
    pids.filter_map(|pid| Some((identity_inside(pid, namespace)?, pid)))
        .collect()
}

/// The number in its own namespace, if that is this one, and the start time.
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
    fn a_living_process_has_a_start_time_and_a_reaped_one_has_none() {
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
    fn a_process_is_found_by_its_number_and_start_time_in_its_namespace() {
        let mut child = std::process::Command::new("sleep")
            .arg("60")
            .spawn()
            .unwrap();
        let pid = child.id() as i32;
        let started = start_time(pid).unwrap();
        let living = living_in(&ProcessScope::here().unwrap().pid_namespace);
        assert_eq!(living.get(&(pid, started)), Some(&pid));
        assert_eq!(living.get(&(pid, started + 1)), None);
        assert_eq!(living_in("pid:[1]").get(&(pid, started)), None);
        assert!(is_ours());
        child.kill().unwrap();
        child.wait().unwrap();
    }

    #[test]
    fn a_place_is_the_same_when_asked_twice() {
        assert_eq!(ProcessScope::here().unwrap(), ProcessScope::here().unwrap());
    }
}
