//! Collects the properties and capabilities of this machine.

use crate::{clock, rules, shapes, tools};
use nix::sys::statvfs::statvfs;
use nix::time::{ClockId, clock_gettime};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::time::Duration;
use testbed::remote::protocol::{Clocks, Facts, VERSION};
use testbed::{NodeId, Result, files, process};

/// Collects the facts. `is_first` means that no agent of this run has been on this host before.
pub fn collect(dir: &Path, is_first: bool) -> Result<Facts> {
    let root = nix::unistd::geteuid().is_root();
    let space = statvfs(dir).map_err(|errno| files::at(dir)(errno.into()))?;
    let not_root = || Some("the agent does not run as root".to_owned());
    Ok(Facts {
        version: VERSION,
        pid: std::process::id() as i32,
        boot: process::boot(),
        hostname: read("/proc/sys/kernel/hostname"),
        kernel: read("/proc/sys/kernel/osrelease"),
        processor: std::env::consts::ARCH.to_owned(),
        cores: std::thread::available_parallelism().map_or(1, usize::from),
        memory_bytes: memory(&read("/proc/meminfo")),
        free_bytes: space.blocks_available() as u64 * space.fragment_size() as u64,
        no_rules: if root { no_rules() } else { not_root() },
        no_shapes: if root {
            shapes::why_unavailable()
        } else {
            not_root()
        },
        no_clock: clock::why_unavailable(),
        is_first,
        root,
    })
}

pub fn clocks() -> Clocks {
    let ns = |clock| clock_gettime(clock).map_or(0, |time| Duration::from(time).as_nanos() as u64);
    Clocks {
        unix_ns: ns(ClockId::CLOCK_REALTIME),
        monotonic_ns: ns(ClockId::CLOCK_MONOTONIC),
    }
}

/// Returns why this machine cannot block links, or `None` if it can. The test uses a temporary network namespace.
fn no_rules() -> Option<String> {
    let peers = BTreeMap::from([(NodeId::numbered(1), IpAddr::from(Ipv4Addr::LOCALHOST))]);
    let script = rules::table(&peers, &[22]);
    match tools::run("unshare", &["-n", "nft", "-f", "-"], &script) {
        Ok(_) => None,
        Err(error) => Some(format!(
            "nft does not work ({error}): install nftables, and modprobe nf_tables as root"
        )),
    }
}

fn read(path: &str) -> String {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    text.trim().to_owned()
}

fn memory(meminfo: &str) -> u64 {
    let line = meminfo
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kib.unwrap_or_default() << 10
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_include_the_boot_id_memory_and_cores() {
        let facts = collect(Path::new("/"), true).unwrap();
        assert!(facts.boot.len() > 30 && facts.memory_bytes > 1 << 20 && facts.cores > 0);
        assert_eq!(facts.pid, std::process::id() as i32);
        assert!(collect(Path::new("/no/such/place"), true).is_err());
    }

    #[test]
    fn the_clocks_advance() {
        let (first, second) = (clocks(), clocks());
        assert!(first.unix_ns > 1_600_000_000_000_000_000);
        assert!(second.monotonic_ns >= first.monotonic_ns && first.monotonic_ns > 0);
    }
}
