//! Write-ahead journals of a run's faults and processes.
//!
//! `faults.jsonl` has one line per step of each fault. The intent to inject a fault is on disk before the injection.
//! `processes.jsonl` has one line per process that the run started, uniquely identified by the boot id, the pid
//! namespace, the pid and the start time. After a crash, these files show what may still exist, and cannot be confused
//! with unrelated processes.

use crate::cleanup::proc::{self, ProcessScope};
use crate::{Error, Result};
use checker::history::faults::FaultRecord;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use testbed::Process;

pub const FAULTS_FILE: &str = "faults.jsonl";
pub const PROCESSES_FILE: &str = "processes.jsonl";

/// A file to which whole lines are appended.
struct Lines {
    path: PathBuf,
    file: Mutex<File>,
}

impl Lines {
    fn create(path: PathBuf) -> Result<Self> {
        let opened = OpenOptions::new().create(true).append(true).open(&path);
        let file = Mutex::new(opened.map_err(Error::at(&path))?);
        Ok(Self { path, file })
    }

    fn append(&self, line: &impl Serialize, durable: bool) -> Result<()> {
        let mut file = self.file.lock();
        let mut bytes = serde_json::to_vec(line).map_err(Error::at(&self.path))?;
        bytes.push(b'\n');
        file.write_all(&bytes)
            .and_then(|()| if durable { file.sync_data() } else { Ok(()) })
            .map_err(Error::at(&self.path))
    }
}

/// The `faults.jsonl` of one run.
pub struct FaultJournal(Arc<Lines>);

impl FaultJournal {
    pub fn create(dir: &Path) -> Result<Self> {
        Ok(Self(Arc::new(Lines::create(dir.join(FAULTS_FILE))?)))
    }

    /// Appends a record, and returns once it is durable.
    pub async fn append(&self, record: &FaultRecord) -> Result<()> {
        let (lines, record) = (Arc::clone(&self.0), record.clone());
        // A sync takes milliseconds, during which the clients must not be blocked.
        let written = testbed::blocking::spawn(move || lines.append(&record, true));
        written
            .await
            .unwrap_or_else(|panic| Err(Error::Failed(format!("fault journal: {panic}"))))
    }
}

/// The first line of `processes.jsonl`: identifies the harness, and the scope in which its pids are valid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub version: u32,
    /// The scope in which the process IDs are valid.
    #[serde(flatten)]
    pub place: ProcessScope,
    /// The harness's pid. `started` is its start time.
    pub controller: i32,
    pub started: u64,
    /// The environment's name, if the processes run on other machines. Their pids are not valid on this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elsewhere: Option<String>,
}

/// The `processes.jsonl` of one run. Its lines are not synced: they must survive a crash of the harness, but a crash of
/// the machine also kills the processes.
pub struct ProcessJournal(Lines);

impl ProcessJournal {
    /// Creates the journal. `elsewhere` is the environment's name if its nodes are other machines.
    pub fn create(dir: &Path, elsewhere: Option<&str>) -> Result<Self> {
        let lines = Lines::create(dir.join(PROCESSES_FILE))?;
        let controller = std::process::id() as i32;
        let origin = Origin {
            version: 1,
            place: ProcessScope::here()?,
            controller,
            started: proc::start_time(controller).unwrap_or_default(),
            elsewhere: elsewhere.map(str::to_owned),
        };
        lines.append(&origin, false)?;
        Ok(Self(lines))
    }

    /// Records that the run has started a process.
    pub fn started(&self, process: &Process) -> Result<()> {
        self.0.append(process, false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::history::faults::Step;

    #[tokio::test]
    async fn a_record_can_be_read_back_as_soon_as_it_was_appended() {
        let dir = tempfile::tempdir().unwrap();
        let journal = FaultJournal::create(dir.path()).unwrap();
        let record = FaultRecord {
            fault: 1,
            step: Step::Intend,
            time: 5,
            kind: crate::FaultKind::Kill,
            traits: None,
            variant: String::new(),
            targets: vec!["n1".into()],
            leader: None,
            hit_leader: false,
            hit_majority: false,
            proof: Default::default(),
            error: None,
        };
        journal.append(&record).await.unwrap();
        let text = std::fs::read_to_string(dir.path().join(FAULTS_FILE)).unwrap();
        assert_eq!(
            text,
            "{\"fault\":1,\"step\":\"intend\",\"time\":5,\"kind\":\"kill\",\"targets\":[\"n1\"],\
             \"hit_leader\":false,\"hit_majority\":false}\n"
        );
        assert_eq!(serde_json::from_str::<FaultRecord>(&text).unwrap(), record);
    }

    #[test]
    fn a_missing_directory_is_named_in_the_error() {
        let missing = Path::new("no-such-directory");
        let error = FaultJournal::create(missing).err().unwrap().to_string();
        assert!(
            error.starts_with("no-such-directory/faults.jsonl: "),
            "{error}"
        );
    }
}
