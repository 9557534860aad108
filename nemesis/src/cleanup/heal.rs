//! Cleans up after a harness that was killed.
//!
//! Links and namespaces disappear with the harness, and processes normally do too. A surviving process is found in
//! `processes.jsonl`. It is killed only if the machine has not rebooted since and its pid, pid namespace and start time
//! all match, so a process that has reused the pid is never affected. The pids of a run inside a namespace are
//! translated from outside.

use crate::cleanup::journal::{FAULTS_FILE, Origin, PROCESSES_FILE};
use crate::cleanup::proc::{self, ProcessScope};
use crate::{Error, Result};
use checker::history::faults::{FaultRecord, Step};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::Path;
use std::time::Duration;
use testbed::{Process, process};

/// What [`heal`] found in a run directory, and what it did.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct HealReport {
    /// The local pid of the harness, if it is still running. In that case nothing was changed.
    pub running: Option<i32>,
    /// Why the run's processes cannot be on this machine.
    pub elsewhere: Option<String>,
    /// Processes that were still running and were killed.
    pub ended: Vec<Process>,
    /// Processes that were still running and could not be killed.
    pub survived: Vec<Process>,
    /// Number of processes that had already exited, including those whose pid has been reused.
    pub gone: usize,
    /// Faults that were started but not recorded as healed.
    pub unhealed: Vec<FaultRecord>,
    /// Files whose last line was only partly written.
    pub torn: Vec<String>,
}

impl HealReport {
    /// Returns whether nothing is known to remain of the run.
    pub fn is_clean(&self) -> bool {
        self.running.is_none() && self.survived.is_empty()
    }
}

/// Kills the remaining processes of the run in this directory. A directory without journals means that nothing was
/// started.
pub fn heal(run_dir: &Path) -> Result<HealReport> {
    let mut report = HealReport::default();
    let mut lines = read(&run_dir.join(PROCESSES_FILE), &mut report.torn)?.into_iter();
    report.unhealed = unhealed(&run_dir.join(FAULTS_FILE), &mut report.torn)?;
    let Some(origin) = lines.next() else {
        return Ok(report);
    };
    let path = run_dir.join(PROCESSES_FILE);
    let origin: Origin = parse(&path, &origin)?;
    let processes: Vec<Process> = lines
        .map(|line| parse(&path, &line))
        .collect::<Result<_>>()?;

    let here = ProcessScope::here()?;
    let remote = origin.elsewhere.map(|environment| {
        format!("they are on the machines of {environment}: shakedown heal --env {environment}")
    });
    if origin.place.boot != here.boot {
        if remote.is_none() {
            report.gone = processes.len();
        }
        report.elsewhere =
            Some(remote.unwrap_or_else(|| "the machine has rebooted since the run".into()));
        return Ok(report);
    }
    if !proc::is_own_namespace() {
        return Err(Error::Failed(
            "/proc belongs to a different pid namespace: run heal outside of this namespace".into(),
        ));
    }
    let live = proc::live_processes_in(&origin.place.pid_namespace);
    report.running = live.get(&(origin.controller, origin.started)).copied();
    if report.running.is_some() {
        return Ok(report);
    }
    if remote.is_some() {
        report.elsewhere = remote;
        return Ok(report);
    }
    for process in processes {
        match live.get(&(process.pid, process.started)).copied() {
            None => report.gone += 1,
            Some(pid) => {
                if kill_local(pid, &process) {
                    report.ended.push(process)
                } else {
                    report.survived.push(process)
                }
            }
        }
    }
    Ok(report)
}

/// Kills a process by its pid in this namespace, and returns whether that succeeded.
fn kill_local(pid: i32, process: &Process) -> bool {
    let here = Process {
        pid,
        ..process.clone()
    };
    process::terminate_foreign(&here, Duration::ZERO).is_ok()
}

/// Returns the last record of each fault that is not known to be over.
fn unhealed(path: &Path, torn: &mut Vec<String>) -> Result<Vec<FaultRecord>> {
    let mut last = BTreeMap::new();
    for line in read(path, torn)? {
        let record: FaultRecord = parse(path, &line)?;
        last.insert(record.fault, record);
    }
    let is_unhealed = |record: &FaultRecord| !matches!(record.step, Step::Healed | Step::Failed);
    Ok(last.into_values().filter(is_unhealed).collect())
}

/// Returns the complete lines of a file, or none if it does not exist. Adds the file to `torn` if its last line is
/// incomplete.
fn read(path: &Path, torn: &mut Vec<String>) -> Result<Vec<String>> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        bytes => bytes.map_err(Error::at(path))?,
    };
    let text = String::from_utf8_lossy(&bytes);
    let complete_len = text.rfind('\n').map_or(0, |end| end + 1);
    if complete_len < text.len() {
        torn.push(path.display().to_string());
    }
    Ok(text[..complete_len].lines().map(str::to_owned).collect())
}

fn parse<T: DeserializeOwned>(path: &Path, line: &str) -> Result<T> {
    serde_json::from_str(line).map_err(Error::at(path))
}

impl fmt::Display for HealReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(pid) = self.running {
            return writeln!(
                f,
                "the run is still active (process {pid}); nothing was changed"
            );
        }
        let name = |process: &Process| format!("{} (process {})", process.node, process.pid);
        let names = |processes: &[Process]| {
            let names: Vec<_> = processes.iter().map(name).collect();
            names.join(", ")
        };
        if let Some(reason) = &self.elsewhere {
            writeln!(f, "no process to kill: {reason}")?;
        }
        if !self.ended.is_empty() {
            writeln!(f, "killed: {}", names(&self.ended))?;
        }
        if !self.survived.is_empty() {
            writeln!(f, "could not be killed: {}", names(&self.survived))?;
        }
        if self.elsewhere.is_none() {
            writeln!(f, "already gone: {}", self.gone)?;
        }
        for fault in &self.unhealed {
            let target_names = fault.targets.join(" ");
            writeln!(
                f,
                "fault {} ({} of {target_names}) was not healed; it ended with the harness",
                fault.fault, fault.kind
            )?;
        }
        for file in &self.torn {
            writeln!(f, "{file}: ignored the incomplete last line")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
