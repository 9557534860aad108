//! Describes the local machine, since measurements mean little without their hardware.

use itertools::Itertools;
use std::fs;

/// Returns facts about the machine as names and values, in display order.
pub fn facts() -> Vec<(String, String)> {
    let mut facts = Vec::new();
    let mut fact = |name: &str, value: Option<String>| {
        if let Some(value) = value.filter(|value| !value.is_empty()) {
            facts.push((name.to_owned(), value));
        }
    };
    let cores = std::thread::available_parallelism().map(|cores| cores.to_string());
    fact("cores", cores.ok());
    fact("processor", field("/proc/cpuinfo", "model name"));
    fact("memory", field("/proc/meminfo", "MemTotal"));
    fact("kernel", read("/proc/sys/kernel/osrelease"));
    fact(
        "load at start",
        read("/proc/loadavg").map(|load| load.split(' ').take(3).join(" ")),
    );
    facts
}

/// Returns the available memory in bytes, if the kernel reports it.
pub fn free_memory() -> Option<u64> {
    bytes("/proc/meminfo", "MemAvailable")
}

/// Reads a field given in kilobytes from a file in `/proc`, and returns it in bytes.
pub(super) fn bytes(path: &str, name: &str) -> Option<u64> {
    let reported = field(path, name)?;
    let kilobytes: u64 = reported.strip_suffix("kB")?.trim().parse().ok()?;
    kilobytes.checked_mul(1 << 10)
}

fn read(path: &str) -> Option<String> {
    Some(fs::read_to_string(path).ok()?.trim().to_owned())
}

fn field(path: &str, name: &str) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    let line = text.lines().find(|line| line.starts_with(name))?;
    Some(line.split_once(':')?.1.trim().to_owned())
}

pub(crate) fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, |cpus| cpus.get())
}

/// Returns how many other threads are running or waiting for a CPU just now, or 0 if that is not known.
pub(crate) fn runnable_threads() -> f64 {
    let threads =
        read("/proc/loadavg").and_then(|load| load.split([' ', '/']).nth(3)?.parse::<u32>().ok());
    f64::from(threads.unwrap_or(0).saturating_sub(1))
}

/// Returns the clock ticks that all CPUs of this machine have spent idle, and in total.
pub(crate) fn idle_and_total_ticks() -> (u64, u64) {
    let stat = read("/proc/stat").unwrap_or_default();
    let columns = stat.lines().next().unwrap_or_default().split_whitespace();
    // The columns are user, nice, system, idle, iowait, irq, softirq and steal.
    let ticks = Vec::from_iter(
        columns
            .filter_map(|ticks| ticks.parse::<u64>().ok())
            .take(8),
    );
    (ticks.iter().skip(3).take(2).sum(), ticks.iter().sum())
}
