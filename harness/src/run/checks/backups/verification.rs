//! Restores the backups of a finished run one by one on its nodes, and reads what each contains.

use super::cut::Writes;
use super::{Record, Taken, Verified};
use crate::exit::{Failure, Result};
use crate::interrupt::Interrupt;
use crate::progress::Progress;
use crate::run::checks::evaluation::read_history;
use crate::run::prepare::PreparedRun;
use checker::history::faults::{FaultRecord, Step};
use checker::history::rollback;
use checker::{Op, Outcome, Ret, Validity};
use futures::future::try_join_all;
use nemesis::{Clock, Context, ProcessJournal};
use results::RunDir;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use systems::backups::{Backup, BackupPolicy, RestoreError};
use systems::log_excerpt::one_line;
use tokio::time::{Instant, sleep};

const READERS: usize = 8;
const MIN_READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause after a failed read, before the next server is tried.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Maximum number of other backups that are restored to tell an unusable backup from a broken step.
const MAX_CONTROLS: usize = 3;

/// Verifies the backups up to the first that is invalid or is not restored, since a failed restore may take long.
/// Keeps that backup and removes the rest.
pub async fn verify(
    prepared: &PreparedRun,
    directory: &RunDir,
    processes: Arc<ProcessJournal>,
    progress: &Progress,
    interrupt: &Interrupt,
) -> Result<()> {
    let Some((backups, ctx)) = prepared
        .backups()
        .zip(prepared.nemesis(Clock::start(), processes))
    else {
        return Ok(());
    };
    let (records, output) = (super::read(directory)?, super::open(directory)?);
    let history = read_history(&directory.history())?;
    let operations = history
        .operations()
        .map_err(|error| Failure::harness(error.to_string()))?;
    let (writes, faults) = (Writes::new(&operations), directory.read_faults()?.items);
    // Writes that are missing from before a restore may have been lost by that backup, not by the cluster.
    let restores = rollback::spans(&faults, &[]);
    let restored_at = restores.iter().map(|lost| lost.end).max();
    let nodes = Vec::from_iter(ctx.env.nodes().iter().map(|node| node.id().to_string()));
    let losses = crate::run::checks::durability::Losses::read(
        directory,
        nodes,
        &history,
        &restores,
        u64::MAX,
    )?;
    let lost_by_cluster = writes.lost_by_cluster(&operations, restored_at.unwrap_or(0));
    let verifier = Verifier {
        ctx: &ctx,
        policy: backups.policy(),
        writes: writes.after_losses(&lost_by_cluster),
        faults,
        undone: losses.undone(&history),
    };
    let recorded = |backup: Backup| {
        Some((
            super::taken(&records).find(|taken| taken.backup == backup.number)?,
            backup,
        ))
    };
    let all = Vec::from_iter(backups.taken().into_iter().filter_map(recorded));
    let last = all.last().map(|(taken, _)| taken.backup);
    let (mut chosen, skipped): (Vec<_>, Vec<_>) = all.into_iter().partition(|(taken, _)| {
        verifier.policy.verifies_all
            || Some(taken.backup) == last
            || verifier.loss_interval(taken).is_some()
    });
    chosen.sort_by_key(|(taken, _)| verifier.loss_interval(taken).is_none());
    if !skipped.is_empty() {
        output.append(&Record::Skipped {
            backups: skipped.iter().map(|(taken, _)| taken.backup).collect(),
        })?;
    }
    progress.phase(
        "backups",
        &format!("restoring {} to compare with the history", chosen.len()),
    );
    let mut retained = Vec::new();
    let all = Vec::from_iter(chosen.iter().chain(&skipped).map(|(_, backup)| backup));
    for (done, (taken, backup)) in chosen.iter().enumerate() {
        progress.show(format!(
            "backup {} ({} of {})",
            taken.backup,
            done + 1,
            chosen.len()
        ));
        let (verified, is_restored) = tokio::select! {
            biased;
            () = interrupt.wait() => break,
            verified = verifier.verify(taken, backup, &all) => verified,
        };
        let is_invalid = verified.valid == Validity::Invalid;
        output.append(&Record::Verified(verified))?;
        if is_invalid || !is_restored {
            retained.extend(backup.bases.iter().chain([&backup.number]));
            break;
        }
    }
    if let Err(error) = backups.remove_except(&retained).await {
        tracing::warn!(%error, "cannot remove the backups");
    }
    Ok(output.sync()?)
}

struct Verifier<'a> {
    ctx: &'a Context,
    policy: BackupPolicy,
    writes: Writes,
    faults: Vec<FaultRecord>,
    /// The periods whose writes a restore or a permitted loss may have taken.
    undone: Vec<std::ops::Range<u64>>,
}

impl Verifier<'_> {
    /// If a fault restored this backup, returns the interval from the data loss to the start of the restore.
    fn loss_interval(&self, taken: &Taken) -> Option<Range<u64>> {
        let lost = super::verdict::losses(&self.faults)
            .find(|(_, backup)| *backup == taken.backup)?
            .0;
        let heal = self
            .faults
            .iter()
            .find(|record| (record.fault, record.step) == (lost.fault, Step::Heal));
        Some(lost.time..heal.map_or(u64::MAX, |heal| heal.time))
    }

    /// Returns the verdict on a backup that a step of the restore has refused. It is invalid only if the same steps
    /// restore one of the other backups.
    async fn refused(&self, backup: &Backup, all: &[&Backup], why: &str) -> (Validity, String) {
        let others = all.iter().filter(|other| other.number != backup.number);
        for control in others.take(MAX_CONTROLS) {
            if nemesis::restore(self.ctx, control).await.is_ok() {
                let reason = format!("does not restore, although backup {} does", control.number);
                return (Validity::Invalid, format!("{reason}: {why}"));
            }
        }
        let doubt = "No other backup was seen to restore, so the description may be wrong";
        (
            Validity::Unknown,
            format!("was not verified: {why}. {doubt}"),
        )
    }

    /// Returns the verdict on one of `all` backups, and whether the restore has completed.
    async fn verify(&self, taken: &Taken, backup: &Backup, all: &[&Backup]) -> (Verified, bool) {
        let mut verified = Verified {
            backup: taken.backup,
            valid: Validity::Valid,
            reason: String::new(),
            keys: 0,
            loss: None,
        };
        let mut earlier_losses = self.undone.clone();
        earlier_losses.retain(|lost| lost.end <= taken.finished);
        let writes = self.writes.after_losses(&earlier_losses);
        let mut reads = writes.reads();
        reads.retain(|read| self.ctx.system.supports(read));
        let contents = async {
            nemesis::restore(self.ctx, backup).await?;
            let batches = reads.chunks(reads.len().div_ceil(READERS).max(1));
            Ok(try_join_all(batches.map(|reads| self.read(reads)))
                .await?
                .concat())
        };
        let contents = contents.await;
        let is_restored = contents.is_ok();
        (verified.valid, verified.reason) = match contents {
            Err(RestoreError::Refused(why)) => self.refused(backup, all, &one_line(&why)).await,
            Err(RestoreError::Failed(why)) => (
                Validity::Invalid,
                format!("does not restore: {}", one_line(&why)),
            ),
            Err(other) => (
                Validity::Unknown,
                format!("was not verified: {}", one_line(&other.to_string())),
            ),
            Ok(contents) if contents.is_empty() => {
                let why = "restores, but the workloads wrote no list or register to compare; add the workload `ledger`";
                (Validity::Unknown, why.into())
            }
            Ok(contents) => {
                let cut = writes.cut(&contents);
                let has_lists = reads.iter().any(|read| matches!(read, Op::List { .. }));
                verified.keys = contents.len();
                verified.loss = self
                    .loss_interval(taken)
                    .filter(|_| has_lists)
                    .map(|lost| cut.loss(lost.start, lost.end));
                let violation =
                    cut.violation(taken.began..taken.finished, self.policy.is_point_in_time);
                violation.map_or((Validity::Valid, String::new()), |reason| {
                    (Validity::Invalid, reason)
                })
            }
        };
        (verified, is_restored)
    }

    /// Performs each read on the first server that serves it.
    async fn read(&self, reads: &[Op]) -> std::result::Result<Vec<(Op, Ret)>, RestoreError> {
        let (system, mut contents) = (&self.ctx.system, Vec::new());
        let mut deadline = Instant::now() + self.policy.timeout;
        for node in self.ctx.env.nodes().iter().cycle() {
            let mut client = system.connect(node.id()).await?;
            let reason = loop {
                let Some(read) = reads.get(contents.len()) else {
                    return Ok(contents);
                };
                match client
                    .invoke(
                        read,
                        MIN_READ_TIMEOUT.max(2 * system.properties().slow_response_threshold),
                    )
                    .await
                {
                    Outcome::Ok(result) => contents.push((read.clone(), result)),
                    Outcome::Fail(reason) | Outcome::Info(reason) => break reason,
                }
                deadline = Instant::now() + self.policy.timeout;
            };
            if let Some(exit) = self.ctx.servers()?.processes().exit_report(node.id()).await {
                return Err(RestoreError::Failed(exit.to_string()));
            }
            if Instant::now() >= deadline {
                let timeout = self.policy.timeout;
                return Err(RestoreError::Undecided(format!(
                    "the restored cluster served no read for {timeout:?}: {reason}"
                )));
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(contents)
    }
}
