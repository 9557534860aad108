//! Describes the local machine, since measurements mean little without their hardware, and measures its use. In a container,
//! that is the part of the machine which our cgroup and CPU affinity allow.

use itertools::Itertools;
use nix::sched::{CpuSet, sched_getaffinity};
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};
use std::fs;
use testbed::process::cgroup;

/// Maximum number of threads whose state is read for one sample. The others are estimated from them.
const MAX_SAMPLED_THREADS: usize = 100;
/// A build or a pilot that has just ended leaves a load of up to this much behind.
const MAX_LOAD_PER_CPU: f64 = 3.0;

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
    fact(
        "memory limit",
        cgroup::OWN.memory_limit().map(results::amounts::size),
    );
    fact("kernel", read("/proc/sys/kernel/osrelease"));
    fact(
        "load at start",
        read("/proc/loadavg").map(|load| load.split(' ').take(3).join(" ")),
    );
    facts
}

/// Returns a sentence if other programs have kept the machine busy during the last minute.
pub(crate) fn busy_remark() -> Option<String> {
    let load: f64 = read("/proc/loadavg")?.split(' ').next()?.parse().ok()?;
    let cpus = cpu_lines(&read("/proc/stat")?).count();
    (load > MAX_LOAD_PER_CPU * cpus as f64).then(|| {
        format!(
            "The machine was overloaded when the trials began, with a load of {load:.0} on {}. Its times are too long, and its \
             rates too low.",
            results::amounts::pluralize(cpus, "CPU")
        )
    })
}

/// Returns the available memory in bytes, if the kernel reports it. A limit of our cgroup counts.
pub fn free_memory() -> Option<u64> {
    let on_machine = bytes("/proc/meminfo", "MemAvailable");
    on_machine
        .into_iter()
        .chain(cgroup::OWN.free_memory())
        .min()
}

/// Returns how many bytes this process may allocate in all, if `ulimit -v` or `ulimit -d` limits that. An allocation beyond such a
/// limit aborts the program.
pub(crate) fn allocation_limit() -> Option<u64> {
    let limit = |resource| {
        let (soft, _) = getrlimit(resource).ok()?;
        (soft != RLIM_INFINITY).then_some(soft)
    };
    // The program's code counts against the limit of the address space.
    let code = ["VmExe", "VmLib"].map(|name| bytes("/proc/self/status", name).unwrap_or(0));
    let address_space = limit(Resource::RLIMIT_AS).map(|all| all.saturating_sub(code.iter().sum()));
    address_space
        .into_iter()
        .chain(limit(Resource::RLIMIT_DATA))
        .min()
}

/// Reads a field given in kilobytes from a file in `/proc`, and returns it in bytes.
pub(crate) fn bytes(path: &str, name: &str) -> Option<u64> {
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

/// Returns how many other threads are running or waiting just now, for each CPU that this program may use. Successive samples
/// have successive numbers, and read the states of different threads.
pub(crate) fn runnable_per_cpu(sample: usize) -> f64 {
    let on_machine =
        read("/proc/loadavg").and_then(|load| load.split([' ', '/']).nth(3)?.parse::<u32>().ok());
    let all_cpus = cpu_lines(&read("/proc/stat").unwrap_or_default()).count();
    pressure((on_machine.unwrap_or(0), all_cpus), cpus(), || {
        let (threads, allowed) = (cgroup::OWN.threads()?, allowed_cpus());
        let step = threads.len().div_ceil(MAX_SAMPLED_THREADS).max(1);
        let own_thread = nix::unistd::gettid().as_raw() as u32;
        let sampled = threads.iter().skip(sample % step).step_by(step);
        let stats = sampled
            .filter(|thread| **thread != own_thread)
            .filter_map(|thread| read(&format!("/proc/{thread}/task/{thread}/stat")));
        Some(step * stats.filter(|stat| is_runnable(stat, &allowed)).count())
    })
}

/// Divides threads only by the CPUs that they compete for: the machine's by all, and those of our cgroup by ours.
fn pressure(
    (on_machine, all_cpus): (u32, usize),
    own_cpus: usize,
    in_cgroup: impl FnOnce() -> Option<usize>,
) -> f64 {
    let of_machine = f64::from(on_machine.saturating_sub(1)) / all_cpus.max(own_cpus) as f64;
    if own_cpus >= all_cpus {
        return of_machine;
    }
    of_machine.max(in_cgroup().unwrap_or(0) as f64 / own_cpus as f64)
}

fn allowed_cpus() -> impl Fn(usize) -> bool {
    let set: Option<CpuSet> = sched_getaffinity(nix::unistd::Pid::from_raw(0)).ok();
    move |cpu| set.is_none_or(|set| set.is_set(cpu).unwrap_or(false))
}

/// Returns whether a thread wants one of the allowed CPUs, from fields 3 and 39 of its `stat`.
fn is_runnable(stat: &str, is_allowed: impl Fn(usize) -> bool) -> bool {
    let mut fields = stat
        .rsplit(')')
        .next()
        .unwrap_or_default()
        .split_whitespace();
    fields.next() == Some("R")
        && fields
            .nth(35)
            .is_some_and(|cpu| cpu.parse().is_ok_and(is_allowed))
}

/// Returns the number of each CPU in `/proc/stat`, with its columns.
fn cpu_lines(stat: &str) -> impl Iterator<Item = (usize, &str)> {
    stat.lines().filter_map(|line| {
        let (number, columns) = line.strip_prefix("cpu")?.split_once(' ')?;
        Some((number.parse().ok()?, columns))
    })
}

/// Returns the clock ticks that the CPUs which this program may use have spent idle, and in total.
pub(crate) fn idle_and_total_ticks() -> (u64, u64) {
    let (stat, is_allowed) = (read("/proc/stat").unwrap_or_default(), allowed_cpus());
    let (mut idle, mut total) = (0, 0);
    for (_, columns) in cpu_lines(&stat).filter(|(cpu, _)| is_allowed(*cpu)) {
        // The columns are user, nice, system, idle, iowait, irq, softirq and steal.
        let ticks = Vec::<u64>::from_iter(columns.split_whitespace().flat_map(str::parse).take(8));
        idle += ticks.iter().skip(3).take(2).sum::<u64>();
        total += ticks.iter().sum::<u64>();
    }
    (idle, total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_threads_of_a_busy_host_do_not_count_against_the_cpus_of_a_container() {
        assert_eq!(pressure((33, 64), 2, || Some(0)), 0.5);
        assert_eq!(pressure((33, 64), 2, || Some(20)), 10.0);
        assert_eq!(pressure((641, 64), 2, || None), 10.0);
        assert_eq!(pressure((21, 2), 2, || unreachable!()), 10.0);
    }

    #[test]
    fn a_running_thread_is_runnable_only_on_its_cpu() {
        let stat = read("/proc/thread-self/stat").unwrap();
        assert!(is_runnable(&stat, allowed_cpus()));
        assert!(!is_runnable(&stat, |_| false));
        assert!(!is_runnable(&stat.replace(") R ", ") S "), |_| true));
    }
}
