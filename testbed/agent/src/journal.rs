//! Records started processes on disk, so that they can be cleaned up after the agent has died.

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;
use testbed::files::at;
use testbed::{Process, Result, process};

const FILE: &str = "processes.jsonl";

pub struct Journal {
    /// Whether this is the run's first agent on this host. If so, any data that its servers stored earlier is gone.
    pub is_new: bool,
    path: PathBuf,
    file: Mutex<File>,
}

#[derive(Serialize, Deserialize)]
struct Line {
    /// The boot id. Process ids are only valid within one boot.
    boot: String,
    process: Process,
}

impl Journal {
    pub fn open(dir: &Path) -> Result<Self> {
        let path = dir.join(FILE);
        let open = || {
            let is_new = !path.exists();
            let file = OpenOptions::new().create(true).append(true).open(&path)?;
            if is_new {
                // The file must survive a reboot.
                file.sync_all()?;
                File::open(dir)?.sync_all()?;
            }
            Ok((is_new, file))
        };
        let (is_new, file) = open().map_err(at(&path))?;
        Ok(Self {
            is_new,
            path,
            file: Mutex::new(file),
        })
    }

    pub fn started(&self, process: &Process) -> Result<()> {
        let line = Line {
            boot: process::boot(),
            process: process.clone(),
        };
        let text = serde_json::to_string(&line).map_err(|error| at(&self.path)(error.into()))?;
        let mut file = self.file.lock();
        file.write_all(format!("{text}\n").as_bytes())
            .map_err(at(&self.path))
    }
}

/// Kills the journaled processes that are still running, and returns them. Skips those from an earlier boot, and those
/// whose pid has been reused.
pub fn kill_remaining(dir: &Path) -> Result<Vec<Process>> {
    let path = dir.join(FILE);
    let text = match fs::read_to_string(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        text => text.map_err(at(&path))?,
    };
    let current_boot = process::boot();
    let mut killed = Vec::new();
    // A truncated last line belongs to a process that died with its agent.
    let lines = text
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok());
    for Line { boot, process } in lines {
        if boot == current_boot && process::terminate_foreign(&process, Duration::ZERO)? {
            killed.push(process);
        }
    }
    Ok(killed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::ExitStatusExt;
    use testbed::NodeId;

    #[test]
    fn only_processes_from_this_boot_are_killed() {
        let dir = tempfile::tempdir().unwrap();
        assert!(kill_remaining(dir.path()).unwrap().is_empty());
        let mut child = std::process::Command::new("sleep")
            .arg("60")
            .spawn()
            .unwrap();
        let pid = child.id() as i32;
        let process = Process {
            node: NodeId::numbered(1),
            pid,
            started: process::stat::read(pid).unwrap().started,
        };
        let path = dir.path().join(FILE);
        let stale = Line {
            boot: "another".into(),
            process: process.clone(),
        };
        fs::write(&path, serde_json::to_string(&stale).unwrap() + "\n").unwrap();
        assert!(kill_remaining(dir.path()).unwrap().is_empty());
        Journal::open(dir.path())
            .unwrap()
            .started(&process)
            .unwrap();
        assert_eq!(kill_remaining(dir.path()).unwrap(), [process]);
        assert_eq!(child.wait().unwrap().signal(), Some(9));
    }
}
