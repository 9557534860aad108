//! Takes backups during the load. After the run, each one is restored and compared with the history.
//!
//! | module | job |
//! |---|---|
//! | here | takes the backups, and records them in `backups.jsonl` |
//! | `verification` | restores each backup, and reads its contents |
//! | `cut` | decides whether those contents are a consistent cut of the history; it does no I/O |
//! | `verdict` | the check `backups`, from the records alone |

mod cut;
mod verdict;
mod verification;

pub(crate) use verdict::check;
pub(crate) use verification::verify;

use crate::exit::Result;
use crate::progress::Progress;
use crate::run::load::interpreter::Clock;
use crate::run::prepare::PreparedRun;
use crate::spec::TestSpec;
use nemesis::FaultKind;
use results::RunDir;
use results::lines::{Lines, read_lines};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use systems::backups::INTERVAL_SETTING;
use systems::{Backups, System, log_excerpt};
use tokio::time::{Instant, sleep};

/// The name of the check.
pub const CHECK: &str = "backups";
const FILE: &str = "backups.jsonl";
/// Pause before a failed backup is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A line of `backups.jsonl`. Times are nanoseconds since the start of the run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
enum Record {
    Taken(Taken),
    Failed {
        began: u64,
        error: String,
    },
    Verified(Verified),
    /// The backups that the policy excludes from verification.
    Skipped {
        backups: Vec<u32>,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Taken {
    backup: u32,
    /// The earlier backups that an incremental backup depends on.
    bases: Vec<u32>,
    nodes: Vec<String>,
    began: u64,
    finished: u64,
    bytes: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Verified {
    backup: u32,
    valid: checker::Validity,
    /// What is wrong or unknown, as the rest of a sentence about the backup.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    reason: String,
    /// Number of keys that were compared with the history.
    keys: usize,
    /// The writes that were lost by restoring this backup, if a fault restored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    loss: Option<cut::Loss>,
}

/// Returns the system's backup interface if the run needs backups: a fault restores them, or their interval is set.
pub(crate) fn wanted<'a>(
    spec: &TestSpec,
    kinds: &[FaultKind],
    system: &'a dyn System,
) -> Option<&'a dyn Backups> {
    let is_wanted =
        kinds.contains(&FaultKind::LoseEverything) || spec.settings.contains_key(INTERVAL_SETTING);
    system.backups().filter(|_| is_wanted)
}

impl PreparedRun {
    pub(crate) fn backups(&self) -> Option<&dyn Backups> {
        let mut kinds = Vec::from_iter(self.plan.kinds());
        if let Some(explorer) = &self.explorer
            && let Some(scenario) = explorer.repeated_scenario()
        {
            kinds.extend(scenario.kinds());
        }
        wanted(&self.spec, &kinds, self.system.as_ref())
    }
}

/// Takes backups until `load` completes. Fails if they cannot be recorded.
pub(crate) async fn run_during<T>(
    prepared: &PreparedRun,
    directory: &RunDir,
    clock: Clock,
    progress: &Progress,
    load: impl Future<Output = T>,
) -> Result<T> {
    let Some(backups) = prepared.backups() else {
        return Ok(load.await);
    };
    let records = open(directory)?;
    let mut load = std::pin::pin!(load);
    let failure = tokio::select! {
        done = &mut load => return Ok(done),
        failure = take_regularly(backups, &records, clock, progress) => failure,
    };
    // Let the load finish anyway, so that its faults are healed.
    load.await;
    Err(failure.into())
}

/// Takes backups at the policy's interval. Returns only if a record cannot be written.
async fn take_regularly(
    backups: &dyn Backups,
    records: &Lines<Record>,
    clock: Clock,
    progress: &Progress,
) -> results::run_dir::Error {
    let mut has_failed = false;
    loop {
        let began = Instant::now();
        let (record, pause) = match backups.take().await {
            Ok(None) => (None, POLL_INTERVAL),
            Ok(Some(backup)) => {
                let taken = Taken {
                    backup: backup.number,
                    bases: backup.bases,
                    nodes: backup.nodes.iter().map(ToString::to_string).collect(),
                    began: clock.time_of(backup.began),
                    finished: clock.time_of(backup.finished),
                    bytes: backup.bytes,
                };
                (Some(Record::Taken(taken)), Duration::ZERO)
            }
            Err(error) => {
                let (began, error) = (
                    clock.time_of(began.into_std()),
                    log_excerpt::one_line(&error.to_string()),
                );
                if !std::mem::replace(&mut has_failed, true) {
                    progress.note(&format!("a backup failed and will be retried; {FILE} lists further failures: {error}"));
                }
                (Some(Record::Failed { began, error }), RETRY_PAUSE)
            }
        };
        if let Some(Err(error)) = record.as_ref().map(|record| records.append(record)) {
            return error;
        }
        sleep(pause).await;
        // A restored cluster gets its first backup at once.
        while pause.is_zero()
            && began.elapsed() < backups.policy().interval
            && backups.newest().is_some()
        {
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn open(directory: &RunDir) -> Result<Lines<Record>> {
    Ok(Lines::open(directory.path().join(FILE))?)
}

fn read(directory: &RunDir) -> Result<Vec<Record>> {
    Ok(read_lines(&directory.path().join(FILE))?.items)
}

fn taken(records: &[Record]) -> impl Iterator<Item = &Taken> {
    records.iter().filter_map(|record| match record {
        Record::Taken(taken) => Some(taken),
        _ => None,
    })
}
