//! Counts the bytes that servers write to their disks.
//!
//! The kernel's counter for a process charges whole pages of the cache, which may be hundreds of times what reaches the disk.
//! The counter of the block device is exact, but includes every program. It is therefore attributed to the servers only if
//! the rest of the machine has dirtied next to nothing in the meantime. Direct I/O dirties nothing, so the device must also be
//! quiet while the servers are.

use super::usage::dirtied_bytes;
use crate::Process;
use nix::sys::stat::{major, minor};
use nix::time::ClockId;
use nix::unistd::{SysconfVar, sysconf};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

/// The unit of a block device's statistics, whatever its real sector size is.
const SECTOR_BYTES: u64 = 512;
/// The position of the written sectors in those statistics.
const WRITTEN_SECTORS_FIELD: usize = 6;
/// Other programs may dirty this share of the bytes that the devices have received.
const MAX_FOREIGN_SHARE: f64 = 0.08;
/// How long a device is watched for direct I/O.
const QUIET_TIME: Duration = Duration::from_millis(100);
/// A write through the cache may cause this many times its size, with the journal of the file system.
const MAX_AMPLIFICATION: u64 = 8;

/// The counters that concern one server, at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteCounters {
    /// The boot id, which identifies the machine.
    machine: String,
    device: u64,
    device_bytes: u64,
    machine_dirtied_bytes: u64,
    server_dirtied_bytes: u64,
    /// The machine's monotonic clock.
    time: Duration,
    /// The rate at which the device has just received bytes that neither the server nor the cache accounts for.
    direct_bytes_per_s: u64,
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
        let first = Self::sample(server, device, &statistics)?;
        std::thread::sleep(QUIET_TIME);
        let second = Self::sample(server, device, &statistics)?;
        let growth = |counter: fn(&Self) -> u64| counter(&second).saturating_sub(counter(&first));
        let dirtied =
            growth(|own| own.machine_dirtied_bytes).max(growth(|own| own.server_dirtied_bytes));
        let direct = growth(|own| own.device_bytes).saturating_sub(MAX_AMPLIFICATION * dirtied);
        Some(Self {
            direct_bytes_per_s: (direct as f64 / QUIET_TIME.as_secs_f64()) as u64,
            ..first
        })
    }

    fn sample(server: &Process, device: u64, statistics: &str) -> Option<Self> {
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
            time: ClockId::CLOCK_MONOTONIC.now().ok()?.into(),
            direct_bytes_per_s: 0,
        })
    }
}

/// Returns the bytes that the devices of some servers have received between two readings of each, or `None` if other programs
/// may have caused a noticeable part of them.
pub fn written_between(before: &[WriteCounters], after: &[WriteCounters]) -> Option<u64> {
    let (mut devices, mut machines) = (BTreeMap::new(), BTreeMap::new());
    let (mut by_servers, mut direct) = (0, 0.0);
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
        // A single burst may be the file system's own.
        let steady_per_s = before.direct_bytes_per_s.min(after.direct_bytes_per_s);
        let seconds = after.time.saturating_sub(before.time).as_secs_f64();
        direct = f64::max(direct, steady_per_s as f64 * seconds);
    }
    let written: u64 = devices.values().sum();
    let foreign = machines.values().sum::<u64>().saturating_sub(by_servers);
    (foreign as f64 + direct <= MAX_FOREIGN_SHARE * written as f64).then_some(written)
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
            time: Duration::ZERO,
            direct_bytes_per_s: 0,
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
    fn steady_direct_io_leaves_the_bytes_unmeasured() {
        for (rates, expected) in [([500, 500], None), ([0, 500], Some(9_000))] {
            let mut readings = [counters("a", [0; 3]), counters("a", [9_000, 4_000, 4_000])];
            readings[1].time = Duration::from_secs(10);
            for (reading, rate) in readings.iter_mut().zip(rates) {
                reading.direct_bytes_per_s = rate;
            }
            assert_eq!(written_between(&readings[..1], &readings[1..]), expected);
        }
    }

    #[test]
    fn another_writer_leaves_the_bytes_unmeasured() {
        assert_eq!(written(&[counters("a", [20_000, 620_000, 613_000])]), None);
    }
}
