//! Kills the processes that an environment leaves on this machine when its controller exits, for whatever reason.
//!
//! Servers die with the controller, but their descendants do not, and may have detached themselves. So each program
//! gets an environment variable that all its descendants inherit. A shell waits for the controller to exit, and then
//! kills every process with that variable. With a pid namespace this is unnecessary.

use super::lock;
use crate::{Error, Result};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

const VARIABLE: &str = "SHAKEDOWN_ENVIRONMENT";

/// The cleanup script. Its standard input closes when the controller exits. The variable's value is unique to one
/// environment.
const CLEANUP_SCRIPT: &str = "trap '' HUP INT TERM
cat > /dev/null
tries=0
while [ $tries -lt 50 ]; do
    # grep also fails if a process exits during the scan, so its status is ignored.
    found=$(grep -lsF -e \"$1\" /proc/[0-9]*/environ)
    [ -n \"$found\" ] || exit 0
    for environ in $found; do
        process=${environ#/proc/}
        kill -9 \"${process%/environ}\" 2> /dev/null
    done
    tries=$((tries + 1))
done";

pub struct Orphans {
    value: String,
    watcher: Mutex<Option<Child>>,
}

impl Orphans {
    pub fn watch() -> Result<Self> {
        let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        let value = format!("{}-{:x}", std::process::id(), since.as_nanos());
        let watcher = Command::new("sh")
            .args(["-c", CLEANUP_SCRIPT, "sh", &format!("{VARIABLE}={value}")])
            .current_dir("/")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .map_err(Error::io("start the shell that kills orphaned processes"))?;
        Ok(Self {
            value,
            watcher: Mutex::new(Some(watcher)),
        })
    }

    /// Marks a program and its descendants for cleanup.
    pub fn mark(&self, command: &mut Command) {
        command.env(VARIABLE, &self.value);
    }

    /// Kills all marked processes now. Idempotent.
    pub fn end(&self) {
        if let Some(mut watcher) = lock(&self.watcher).take() {
            // `wait` closes the shell's standard input first.
            let _ = watcher.wait();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::stat;
    use crate::{NodeId, Process, ProcessState};

    #[test]
    fn a_detached_process_is_found_by_its_environment_variable() {
        let orphans = Orphans::watch().unwrap();
        let detached = |marked: bool| {
            let mut command = Command::new("sh");
            command.args(["-c", "setsid sleep 65 > /dev/null 2>&1 & echo $!"]);
            if marked {
                orphans.mark(&mut command);
            }
            let output = command.output().unwrap();
            let pid = String::from_utf8(output.stdout).unwrap();
            let pid = pid.trim().parse().unwrap();
            Process {
                node: NodeId::new("n1"),
                pid,
                started: stat::read(pid).unwrap().started,
            }
        };
        let (marked, other) = (detached(true), detached(false));
        orphans.end();
        assert_eq!(stat::state(&marked), ProcessState::Gone);
        assert_eq!(stat::state(&other), ProcessState::Running);
        let _ = nix::sys::signal::kill(
            nix::unistd::Pid::from_raw(other.pid),
            nix::sys::signal::SIGKILL,
        );
    }
}
