//! Measures the resource usage of a local program and its descendants.

use crate::{Process, files};
use std::fs;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// Resident bytes of the largest process. They are not summed, because forked processes share memory.
    pub resident: u64,
    /// Bytes written to disk, if the kernel counts them.
    pub written: Option<u64>,
}

impl Usage {
    pub fn measure(process: &Process) -> Self {
        let descendants = super::family::members(process);
        let descendant_bytes: u64 = descendants.iter().filter_map(written).sum();
        Self {
            resident: descendants
                .iter()
                .map(files::resident)
                .fold(files::resident(process), u64::max),
            written: written(process).map(|own_bytes| own_bytes + descendant_bytes),
        }
    }
}

/// Returns the CPU time of a program and its descendants, and the bytes that they have read from disk if the kernel counts them.
pub fn cpu_time_and_bytes_read(process: &Process) -> (Duration, Option<u64>) {
    let descendants = super::family::members(process);
    let all = || descendants.iter().chain([process]);
    let cpu_times =
        all().filter_map(|member| super::stat::cpu_time_with_children(member.pid as u32));
    let read = all().filter_map(|member| io_counter(member, "read_bytes: "));
    (cpu_times.sum(), read.reduce(|sum, bytes| sum + bytes))
}

/// Returns the CPU time that this program has used. Inside its own namespaces, that includes everything that it has started.
pub fn total_cpu_time() -> Duration {
    let mut pids = vec![std::process::id()];
    if crate::netns::is_inside() {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        pids = Vec::from_iter(entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()));
    }
    pids.into_iter()
        .filter_map(super::stat::cpu_time_with_children)
        .sum()
}

fn written(process: &Process) -> Option<u64> {
    io_counter(process, "write_bytes: ")
}

fn io_counter(process: &Process, label: &str) -> Option<u64> {
    let counts = fs::read_to_string(format!("/proc/{}/io", process.pid)).ok()?;
    counts
        .lines()
        .find_map(|line| line.strip_prefix(label)?.parse().ok())
}
