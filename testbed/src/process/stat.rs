//! Reads the state of a process from `/proc/<pid>/stat`.

use crate::{Error, NodeId, Process, ProcessState, Result};
use nix::libc;
use nix::unistd::{SysconfVar, sysconf};
use std::time::Duration;
use std::{fs, io};

/// The relevant fields, documented by their numbers in proc(5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stat {
    /// Field 3.
    pub state: char,
    /// Fields 14 and 15: CPU time in user and kernel mode, in clock ticks.
    pub ticks: u64,
    /// Field 20.
    pub threads: u64,
    /// Field 22, in clock ticks since boot.
    pub started: u64,
}

pub fn read(pid: i32) -> io::Result<Stat> {
    let text = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    parse(&text).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "unexpected format"))
}

/// Returns the process that currently has this pid.
pub fn identify(node: NodeId, pid: i32) -> io::Result<Process> {
    let started = read(pid)?.started;
    Ok(Process { node, pid, started })
}

/// Returns an id that changes with every boot of this machine, including a machine that is simulated by namespaces with
/// their own init.
pub fn boot() -> String {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let first = read(1).map_or(0, |first| first.started);
    format!("{}-{first}", boot.trim())
}

/// Returns the part of a [`boot`] id that all namespaces of a machine share.
pub fn machine(boot: &str) -> &str {
    boot.rsplit_once('-').map_or(boot, |(machine, _)| machine)
}

/// Parses the content of `/proc/<pid>/stat`. Field 2, the program's name, is in parentheses and may itself contain
/// spaces and parentheses, so parsing starts after the last closing one.
pub fn parse(text: &str) -> Option<Stat> {
    let (_, rest) = text.rsplit_once(')')?;
    let mut fields = rest.split_ascii_whitespace();
    let state = fields.next()?.chars().next()?;
    let user: u64 = fields.nth(10)?.parse().ok()?;
    let kernel: u64 = fields.next()?.parse().ok()?;
    let threads = fields.nth(4)?.parse().ok()?;
    let started = fields.nth(1)?.parse().ok()?;
    Some(Stat {
        state,
        ticks: user + kernel,
        threads,
        started,
    })
}

/// Like [`read`], but returns `None` if the process no longer exists, even if its pid has been reused. Other errors, such as a lack of
/// file descriptors, say nothing about the process.
fn read_existing(process: &Process) -> Result<Option<Stat>> {
    match read(process.pid) {
        Ok(stat) => Ok((stat.started == process.started).then_some(stat)),
        Err(error) if is_missing(&error) => Ok(None),
        Err(error) => {
            let what = format!("{}: read /proc/{}/stat", process.node, process.pid);
            Err(Error::io(what)(error))
        }
    }
}

/// A process that is reaped between the open and the read gives ESRCH.
fn is_missing(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ESRCH))
}

/// Returns the state of a process. A zombie counts as gone once its last thread has exited, because only then are its
/// sockets and files closed. A process whose pid has been reused is also gone.
pub fn try_state(process: &Process) -> Result<ProcessState> {
    let Some(stat) = read_existing(process)? else {
        return Ok(ProcessState::Gone);
    };
    let is_stopped = |state| state == 'T' || state == 't' && crate::tracer::is_paused(process.pid);
    Ok(match stat.state {
        'Z' if stat.threads <= 1 => ProcessState::Gone,
        'X' | 'x' => ProcessState::Gone,
        // Only its main thread has exited.
        'Z' if thread_states(process).any(is_stopped) => ProcessState::Stopped,
        state if is_stopped(state) => ProcessState::Stopped,
        _ => ProcessState::Running,
    })
}

/// Like [`try_state`], for callers that poll. A process that cannot be inspected has not been seen to stop or to exit.
pub fn state(process: &Process) -> ProcessState {
    try_state(process).unwrap_or(ProcessState::Running)
}

fn thread_states(process: &Process) -> impl Iterator<Item = char> {
    let threads = fs::read_dir(format!("/proc/{}/task", process.pid))
        .into_iter()
        .flatten()
        .flatten();
    threads.filter_map(|thread| {
        Some(parse(&fs::read_to_string(thread.path().join("stat")).ok()?)?.state)
    })
}

/// Returns the total CPU time of all threads of a process.
pub fn cpu_time(process: &Process) -> Result<Duration> {
    match read_existing(process)? {
        Some(stat) => Ok(from_ticks(stat.ticks)),
        None => Err(Error::Gone(process.clone())),
    }
}

/// Returns the CPU time of a process and of the children that it has reaped, which are fields 14 to 17.
pub(super) fn cpu_time_with_children(pid: u32) -> Option<Duration> {
    let text = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let fields = text
        .rsplit_once(')')?
        .1
        .split_ascii_whitespace()
        .skip(11)
        .take(4);
    fields
        .map(|ticks| ticks.parse::<u64>().ok())
        .sum::<Option<u64>>()
        .map(from_ticks)
}

fn from_ticks(ticks: u64) -> Duration {
    let per_second = sysconf(SysconfVar::CLK_TCK).ok().flatten();
    Duration::from_secs(ticks) / per_second.filter(|ticks| *ticks > 0).unwrap_or(100) as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;

    #[test]
    fn a_program_name_with_parentheses_and_spaces_does_not_shift_the_fields() {
        let line =
            "4711 (a ) R 1 (x) S 1 4711 4711 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 9 0 123456 1000 10";
        let stat = parse(line).unwrap();
        assert_eq!(
            stat,
            Stat {
                state: 'S',
                ticks: 11,
                threads: 9,
                started: 123456
            }
        );
    }

    #[test]
    fn a_busy_process_accumulates_cpu_time() {
        let pid = std::process::id() as i32;
        let started = read(pid).unwrap().started;
        let node = NodeId::new("n1");
        let own = Process { node, pid, started };
        let before = cpu_time(&own).unwrap();
        let mut sum = 0_u64;
        while cpu_time(&own).unwrap() < before + Duration::from_millis(20) {
            sum = std::hint::black_box(sum.wrapping_mul(31) + 7);
        }
        let gone = Process {
            started: started + 1,
            ..own
        };
        assert!(cpu_time(&gone).is_err());
    }

    #[test]
    fn a_process_id_with_another_start_time_is_gone() {
        let pid = std::process::id() as i32;
        let started = read(pid).unwrap().started;
        let node = NodeId::new("n1");
        let own = Process { node, pid, started };
        assert_eq!(state(&own), ProcessState::Running);
        let other = Process {
            started: started + 1,
            ..own
        };
        assert_eq!(state(&other), ProcessState::Gone);
    }

    #[test]
    fn only_a_missing_process_is_gone() {
        assert!(is_missing(&read(i32::MAX).unwrap_err()));
        for errno in [libc::EMFILE, libc::ENFILE, libc::ENOMEM, libc::EACCES] {
            assert!(!is_missing(&io::Error::from_raw_os_error(errno)));
        }
    }

    #[test]
    fn a_truncated_line_is_rejected() {
        assert_eq!(parse("4711 (sh) S 1 4711"), None);
    }
}
