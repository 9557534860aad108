//! Counts the bytes that servers write to their disks.
//!
//! The kernel's counter for a process charges whole pages of the cache, which may be hundreds of times what reaches the disk.
//! The counter of the block device is exact, but includes every program. It is therefore attributed to the servers only if
//! the rest of the machine has dirtied next to nothing in the meantime.

use super::usage::dirtied_bytes;
use crate::Process;
use nix::sys::stat::{major, minor};
use nix::unistd::{SysconfVar, sysconf};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The unit of a block device's statistics, whatever its real sector size is.
const SECTOR_BYTES: u64 = 512;
/// The position of the written sectors in those statistics.
const WRITTEN_SECTORS_FIELD: usize = 6;
/// Other programs may dirty this share of the bytes that the devices have received.
const MAX_FOREIGN_SHARE: f64 = 0.08;

/// The counters that concern one server, at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteCounters {
    /// The boot id, which identifies the machine.
    machine: String,
    device: u64,
    device_bytes: u64,
    machine_dirtied_bytes: u64,
    server_dirtied_bytes: u64,
}

impl WriteCounters {
    /// Flushes the file system of `directory`, and reads the counters. Returns `None` if it is not on a block device, or the
    /// kernel lacks one of them.
    pub fn read(server: &Process, directory: &Path) -> Option<Self> {
        let directory = File::open(directory).ok()?;
        let device = directory.metadata().ok()?.dev();
        let statistics = format!("/sys/dev/block/{}:{}/stat", major(device), minor(device));
        fs::metadata(&statistics).ok()?;
        nix::unistd::syncfs(&directory).ok()?;
        let statistics = fs::read_to_string(statistics).ok()?;
        let sectors: u64 = statistics
            .split_whitespace()
            .nth(WRITTEN_SECTORS_FIELD)?
            .parse()
            .ok()?;
        let memory = fs::read_to_string("/proc/vmstat").ok()?;
        let pages: u64 = memory
            .lines()
            .find_map(|line| line.strip_prefix("nr_dirtied ")?.parse().ok())?;
        Some(Self {
            machine: super::boot(),
            device,
            device_bytes: sectors * SECTOR_BYTES,
            machine_dirtied_bytes: pages * sysconf(SysconfVar::PAGE_SIZE).ok()?? as u64,
            server_dirtied_bytes: dirtied_bytes(server)?,
        })
    }
}

/// Returns the bytes that the devices of some servers have received between two readings of each, or `None` if other programs
/// may have caused a noticeable part of them.
pub fn written_between(before: &[WriteCounters], after: &[WriteCounters]) -> Option<u64> {
    let (mut devices, mut machines) = (BTreeMap::new(), BTreeMap::new());
    let mut by_servers = 0;
    for (before, after) in before.iter().zip(after) {
        let growth =
            |counter: fn(&WriteCounters) -> u64| counter(after).saturating_sub(counter(before));
        devices.insert(
            (&after.machine, after.device),
            growth(|counters| counters.device_bytes),
        );
        machines.insert(
            &after.machine,
            growth(|counters| counters.machine_dirtied_bytes),
        );
        by_servers += growth(|counters| counters.server_dirtied_bytes);
    }
    let written: u64 = devices.values().sum();
    let foreign = machines.values().sum::<u64>().saturating_sub(by_servers);
    (foreign as f64 <= MAX_FOREIGN_SHARE * written as f64).then_some(written)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counters(machine: &str, [device, all, own]: [u64; 3]) -> WriteCounters {
        WriteCounters {
            machine: machine.into(),
            device: 1,
            device_bytes: device,
            machine_dirtied_bytes: all,
            server_dirtied_bytes: own,
        }
    }

    fn written(after: &[WriteCounters]) -> Option<u64> {
        let before = after.iter().map(|after| counters(&after.machine, [0; 3]));
        written_between(&Vec::from_iter(before), after)
    }

    #[test]
    fn the_device_counts_and_not_the_pages_that_a_server_is_charged_for() {
        assert_eq!(
            written(&[counters("a", [13_000, 613_100, 613_000])]),
            Some(13_000)
        );
    }

    #[test]
    fn a_device_that_servers_share_counts_once() {
        let shared = [
            counters("a", [900, 600, 300]),
            counters("a", [900, 600, 300]),
        ];
        assert_eq!(written(&shared), Some(900));
        let apart = [
            counters("a", [900, 300, 300]),
            counters("b", [900, 300, 300]),
        ];
        assert_eq!(written(&apart), Some(1_800));
    }

    #[test]
    fn another_writer_leaves_the_bytes_unmeasured() {
        assert_eq!(written(&[counters("a", [20_000, 620_000, 613_000])]), None);
    }
}
