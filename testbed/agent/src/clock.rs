//! Skews this machine's wall clock and restores it.
//!
//! The correct time is derived from the original offset between the wall clock and the boot clock. That offset is
//! written to disk before the clock is changed, so that any process that cleans up after the run can restore it.

use nix::sys::time::TimeSpec;
use nix::time::{ClockId, clock_gettime, clock_settime};
use serde::{Deserialize, Serialize};
use std::fs::{self};
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;
use testbed::files::{at, write_synced};
use testbed::{Error, Result, process};

/// File in the run directory that holds the original offset while the clock is skewed.
const FILE: &str = "clock.json";

/// The kernel's id of the initial pid namespace. Any other namespace means a container, which shares the clock of its
/// host.
const INITIAL_PID_NAMESPACE: &str = "pid:[4026531836]";

/// The bit of `CAP_SYS_TIME`, the capability to set the clock.
const SYS_TIME: u64 = 1 << 25;

/// Process names of time synchronization services. The kernel truncates names to 15 characters.
const TIME_SERVICES: [&str; 11] = [
    "chronyd",
    "ntpd",
    "ntpsec",
    "openntpd",
    "ntp-daemon",
    "statime",
    "statime-daemon",
    "systemd-timesyn",
    "phc2sys",
    "timemaster",
    "VBoxService",
];

#[derive(Serialize, Deserialize)]
struct Baseline {
    /// The boot id. A reboot reloads the clock from the hardware, which invalidates the offset.
    boot: String,
    /// The wall clock minus the boot clock.
    ahead_of_boot_ns: i64,
}

/// Returns why the clock cannot be skewed on this machine, or `None` if it can.
pub fn why_unavailable() -> Option<String> {
    let namespace = fs::read_link("/proc/self/ns/pid").ok()?;
    if namespace != Path::new(INITIAL_PID_NAMESPACE) {
        return Some("it is a container and shares the clock of its host".into());
    }
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    if !has_cap_sys_time(&status) {
        return Some("the agent lacks permission to set it (CAP_SYS_TIME)".into());
    }
    fs::read_dir("/proc")
        .ok()?
        .flatten()
        .find_map(|entry| time_service(&entry.path()))
}

/// Sets the clock `ahead_ms` ahead of the correct time, or behind it if negative. 0 restores it.
pub fn set(dir: &Path, ahead_ms: i64) -> Result<()> {
    let path = dir.join(FILE);
    let baseline = match (known(&path)?, ahead_ms) {
        (Some(baseline), _) => baseline,
        (None, 0) => return Ok(()),
        (None, _) => {
            let baseline = Baseline {
                boot: process::boot(),
                ahead_of_boot_ns: now(ClockId::CLOCK_REALTIME)? - now(ClockId::CLOCK_BOOTTIME)?,
            };
            let text = serde_json::to_vec(&baseline).map_err(|error| at(&path)(error.into()))?;
            write_synced(&path, &text)?;
            baseline
        }
    };
    let target_ns =
        now(ClockId::CLOCK_BOOTTIME)? + baseline.ahead_of_boot_ns + ahead_ms * 1_000_000;
    let target_ns = u64::try_from(target_ns)
        .map_err(|_| Error::Failed("a clock can't be set before 1970".into()))?;
    clock_settime(
        ClockId::CLOCK_REALTIME,
        TimeSpec::from(Duration::from_nanos(target_ns)),
    )
    .map_err(|errno| at(Path::new("set the clock"))(errno.into()))?;
    if ahead_ms == 0 {
        fs::remove_file(&path).map_err(at(&path))?;
    }
    Ok(())
}

/// Returns the offset that was saved before the clock was skewed in this boot, if any.
fn known(path: &Path) -> Result<Option<Baseline>> {
    let text = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => text.map_err(at(path))?,
    };
    // If the file is truncated, the clock was never changed.
    let baseline: Option<Baseline> = serde_json::from_slice(&text).ok();
    Ok(baseline.filter(|baseline| baseline.boot == process::boot()))
}

fn now(clock: ClockId) -> Result<i64> {
    let time = clock_gettime(clock).map_err(|errno| at(Path::new("the clock"))(errno.into()))?;
    Ok(Duration::from(time).as_nanos() as i64)
}

/// Returns whether the content of `/proc/<pid>/status` includes `CAP_SYS_TIME`.
fn has_cap_sys_time(status: &str) -> bool {
    let line = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    let capabilities =
        line.and_then(|capabilities| u64::from_str_radix(capabilities.trim(), 16).ok());
    capabilities.is_some_and(|capabilities| capabilities & SYS_TIME != 0)
}

/// If this directory in `/proc` belongs to a time service, returns a message that explains how to stop it.
fn time_service(process: &Path) -> Option<String> {
    let name = fs::read_to_string(process.join("comm")).ok()?;
    let name = TIME_SERVICES.iter().find(|known| **known == name.trim())?;
    // Unit names differ between distributions.
    let groups = fs::read_to_string(process.join("cgroup")).unwrap_or_default();
    let services = groups
        .lines()
        .filter(|line| line.contains(":/system.slice/"));
    let stop = match services
        .flat_map(|line| line.rsplit('/'))
        .find_map(|group| group.strip_suffix(".service"))
    {
        Some(unit) => format!("systemctl stop {unit}"),
        None => format!("kill {}", process.file_name()?.to_string_lossy()),
    };
    Some(format!(
        "{name} is running there and would correct it; run as root on that host: {stop}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_service_is_recognized_by_its_process_name() {
        let dir = tempfile::tempdir().unwrap();
        let process = dir.path().join("71");
        fs::create_dir(&process).unwrap();
        for (name, group, stop) in [
            (
                "chronyd",
                "system.slice/chrony.service",
                Some("systemctl stop chrony"),
            ),
            (
                "chronyd",
                "system.slice/chronyd.service",
                Some("systemctl stop chronyd"),
            ),
            (
                "ntp-daemon",
                "system.slice/ntpd-rs.service",
                Some("systemctl stop ntpd-rs"),
            ),
            (
                "statime-daemon",
                "user.slice/user@0.service",
                Some("kill 71"),
            ),
            ("bash", "system.slice/ssh.service", None),
        ] {
            fs::write(process.join("comm"), format!("{name}\n")).unwrap();
            fs::write(process.join("cgroup"), format!("0::/{group}\n")).unwrap();
            let found = time_service(&process);
            assert_eq!(
                found.as_ref().and_then(|found| found.rsplit(": ").next()),
                stop
            );
        }
    }

    #[test]
    fn the_capability_to_set_the_clock_is_one_bit() {
        assert!(has_cap_sys_time("Name:\tx\nCapEff:\t000001ffffffffff\n"));
        assert!(!has_cap_sys_time("CapEff:\t000001fffdffffff\n"));
        assert!(!has_cap_sys_time(""));
    }

    #[test]
    fn a_clock_that_was_not_touched_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        set(dir.path(), 0).unwrap();
        // An offset from an earlier boot is ignored.
        let stale = r#"{"boot": "another", "ahead_of_boot_ns": 1}"#;
        fs::write(dir.path().join(FILE), stale).unwrap();
        set(dir.path(), 0).unwrap();
    }
}
