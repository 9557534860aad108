//! Measures the resource usage of a local program and its descendants.

use crate::{Process, files};
use std::fs;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Returns the resident bytes of a program and its descendants, or 0 if it has exited. A page that they share counts once.
pub fn memory(process: &Process) -> u64 {
    let mut all = super::family::members(process);
    if all.is_empty() {
        return files::resident(process);
    }
    all.push(process.clone());
    let total = all
        .iter()
        .map(|member| proportional_bytes(member).unwrap_or_else(|| files::resident(member)));
    // The proportional sizes leave out a part of the pages that other programs map too.
    all.iter().map(files::resident).fold(total.sum(), u64::max)
}

/// Returns the ids of a program and of its descendants.
pub(crate) fn pids(process: &Process) -> Vec<i32> {
    let descendants = super::family::members(process);
    let all = std::iter::once(process).chain(&descendants);
    all.map(|member| member.pid).collect()
}

/// Returns the proportional set size, in which each shared page is divided among the processes that map it.
fn proportional_bytes(process: &Process) -> Option<u64> {
    let rollup = fs::read_to_string(format!("/proc/{}/smaps_rollup", process.pid)).ok()?;
    let size = rollup.lines().find_map(|line| line.strip_prefix("Pss:"))?;
    Some(size.trim().strip_suffix(" kB")?.parse::<u64>().ok()? << 10)
}

/// The counters of a program and its descendants. The kernel may not count bytes.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub struct Activity {
    pub cpu_time: Duration,
    pub read_bytes: Option<u64>,
    pub dirtied_bytes: Option<u64>,
}

impl Activity {
    pub fn read(process: &Process) -> Self {
        let (cpu_time, read_bytes) = cpu_time_and_bytes_read(process);
        Self {
            cpu_time,
            read_bytes,
            dirtied_bytes: dirtied_bytes(process),
        }
    }
}

/// Returns the bytes of page cache that a program and its descendants have dirtied, if the kernel counts them. That shows whether
/// they are writing, but the disk may receive far less, because a large page is charged in full for one changed byte.
pub fn dirtied_bytes(process: &Process) -> Option<u64> {
    let descendants: u64 = super::family::members(process)
        .iter()
        .filter_map(written)
        .sum();
    Some(written(process)? + descendants)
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
///
/// That takes a scan of all processes, so the runs that take place side by side share results that are younger than `max_age`.
pub fn total_cpu_time(max_age: Duration) -> Duration {
    static LAST_SCAN: Mutex<Option<(Instant, Duration)>> = Mutex::new(None);
    let last_scan = &mut *super::lock(&LAST_SCAN);
    last_scan.take_if(|(at, _)| at.elapsed() >= max_age);
    let (_, total) = last_scan.get_or_insert_with(|| (Instant::now(), scan_cpu_time()));
    *total
}

fn scan_cpu_time() -> Duration {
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
