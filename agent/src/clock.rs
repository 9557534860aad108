//! This machine's wall clock, set wrong and right again.
//!
//! Right is what it would show without us: as far from the time since the boot as it was at first. That distance is on
//! disk before the clock is touched, so that whoever undoes a run can set it right.

use nix::sys::time::TimeSpec;
use nix::time::{ClockId, clock_gettime, clock_settime};
use serde::{Deserialize, Serialize};
use std::fs::{self};
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;
use testbed::files::{at, write_synced};
use testbed::{Error, Result, process};

/// In the folder of a run, while the clock is wrong.
const FILE: &str = "clock.json";

/// The kernel's number for the process namespace that a machine starts with. In any other one this is a container, whose
/// clock is that of the machine below.
const FIRST_PID_NAMESPACE: &str = "pid:[4026531836]";

/// The bit of CAP_SYS_TIME, by which a process may set the clock.
const SYS_TIME: u64 = 1 << 25;

/// What sets clocks right, by the names of processes, which the kernel cuts to 15 characters.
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
struct Right {
    /// In another one the clock was read anew from the hardware.
    boot: String,
    /// From the boot's beginning back to 1970.
    ahead_of_boot_ns: i64,
}

/// Why the clock can't be set wrong on this machine; nothing if it can.
pub fn obstacle() -> Option<String> {
    let namespace = fs::read_link("/proc/self/ns/pid").ok()?;
    if namespace != Path::new(FIRST_PID_NAMESPACE) {
        return Some("it is a container, and its clock that of the machine below".into());
    }
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    if !may_set(&status) {
        return Some("the agent has no right to set it".into());
    }
    fs::read_dir("/proc")
        .ok()?
        .flatten()
        .find_map(|entry| time_service(&entry.path()))
}

/// Sets the clock so far ahead of the right time, or behind it; 0 sets it right.
pub fn set(dir: &Path, ahead_ms: i64) -> Result<()> {
    let path = dir.join(FILE);
    let right = match (known(&path)?, ahead_ms) {
        (Some(right), _) => right,
        (None, 0) => return Ok(()),
        (None, _) => {
            let right = Right {
                boot: process::boot(),
                ahead_of_boot_ns: now(ClockId::CLOCK_REALTIME)? - now(ClockId::CLOCK_BOOTTIME)?,
            };
            let text = serde_json::to_vec(&right).map_err(|error| at(&path)(error.into()))?;
            write_synced(&path, &text)?;
            right
        }
    };
    let wanted = now(ClockId::CLOCK_BOOTTIME)? + right.ahead_of_boot_ns + ahead_ms * 1_000_000;
    let wanted = u64::try_from(wanted)
        .map_err(|_| Error::Failed("a clock can't be set before 1970".into()))?;
    clock_settime(
        ClockId::CLOCK_REALTIME,
        TimeSpec::from(Duration::from_nanos(wanted)),
    )
    .map_err(|errno| at(Path::new("set the clock"))(errno.into()))?;
    if ahead_ms == 0 {
        fs::remove_file(&path).map_err(at(&path))?;
    }
    Ok(())
}

/// What was right before the clock was set wrong in this boot.
fn known(path: &Path) -> Result<Option<Right>> {
    let text = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => text.map_err(at(path))?,
    };
    // One that was cut off was written before the clock was touched.
    let right: Option<Right> = serde_json::from_slice(&text).ok();
    Ok(right.filter(|right| right.boot == process::boot()))
}

fn now(clock: ClockId) -> Result<i64> {
    let time = clock_gettime(clock).map_err(|errno| at(Path::new("the clock"))(errno.into()))?;
    Ok(Duration::from(time).as_nanos() as i64)
}

/// From `/proc/<pid>/status`.
fn may_set(status: &str) -> bool {
    let line = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    let rights = line.and_then(|rights| u64::from_str_radix(rights.trim(), 16).ok());
    rights.is_some_and(|rights| rights & SYS_TIME != 0)
}

/// How to stop the process of this folder in `/proc`, if it sets clocks right.
fn time_service(process: &Path) -> Option<String> {
    let name = fs::read_to_string(process.join("comm")).ok()?;
    let name = TIME_SERVICES.iter().find(|known| **known == name.trim())?;
    // Each distribution has its own names for the units.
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
        "{name} runs there and would set it right; as root there: {stop}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_service_is_known_by_its_process() {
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
    fn the_right_to_set_the_clock_is_one_bit() {
        assert!(may_set("Name:\tx\nCapEff:\t000001ffffffffff\n"));
        assert!(!may_set("CapEff:\t000001fffdffffff\n"));
        assert!(!may_set(""));
    }

    #[test]
    fn a_clock_that_was_not_touched_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        set(dir.path(), 0).unwrap();
        // What an earlier boot had noted says nothing of this one.
        let stale = r#"{"boot": "another", "ahead_of_boot_ns": 1}"#;
        fs::write(dir.path().join(FILE), stale).unwrap();
        set(dir.path(), 0).unwrap();
    }
}
