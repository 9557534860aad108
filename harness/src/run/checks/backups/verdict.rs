//! Computes the verdict of the check `backups` from the records of a run.

use super::{Record, Taken, Verified};
use checker::history::faults::{FaultRecord, Step};
use checker::{UnknownReason, Validity, Verdict};
use results::RunDir;
use results::amounts::pluralize;
use results::backups::{BackupMetrics, LossMetrics};

/// Returns the records of the `lose-everything` faults, each with the number of the backup to restore.
pub(super) fn losses(faults: &[FaultRecord]) -> impl Iterator<Item = (&FaultRecord, u32)> {
    let effective = faults
        .iter()
        .filter(|record| record.step == Step::Effective);
    effective.filter_map(|record| Some((record, record.proof.get("backup")?.as_u64()? as u32)))
}

pub fn check(directory: &RunDir, faults: &[FaultRecord]) -> Verdict {
    match super::read(directory) {
        Ok(records) => {
            let mut verdict = verdict(&records);
            verdict.attach(&metrics(&records, faults));
            verdict
        }
        Err(error) => Verdict::unknown(UnknownReason::Other, error.to_string()),
    }
}

fn verified(records: &[Record], backup: u32) -> Option<&Verified> {
    records.iter().find_map(|record| match record {
        Record::Verified(verified) if verified.backup == backup => Some(verified),
        _ => None,
    })
}

fn errors(records: &[Record]) -> impl Iterator<Item = &str> {
    records.iter().filter_map(|record| match record {
        Record::Failed { error, .. } => Some(error.as_str()),
        _ => None,
    })
}

fn verdict(records: &[Record]) -> Verdict {
    let is_skipped = |taken: &&Taken| {
        (records.iter()).any(|record| matches!(record, Record::Skipped { backups } if backups.contains(&taken.backup)))
    };
    let (skipped, mut due): (Vec<&Taken>, Vec<&Taken>) =
        super::taken(records).partition(is_skipped);
    // A backup without a record was not reached, for which one with a record gives the reason.
    due.sort_by_key(|taken| verified(records, taken.backup).is_none());
    let with = |valid: Validity| {
        due.iter().find_map(|taken| {
            let reason = match verified(records, taken.backup) {
                Some(verified) => (verified.valid == valid).then_some(&*verified.reason)?,
                None => (valid == Validity::Unknown)
                    .then_some("was not verified, because the run was interrupted")?,
            };
            let [began, finished] = [taken.began, taken.finished].map(|time| time as f64 / 1e9);
            let reason = format!(
                "backup {} (on {}, {began:.2} s to {finished:.2} s) {reason}",
                taken.backup,
                taken.nodes.join(", ")
            );
            Some((reason, *taken))
        })
    };
    if let Some((reason, taken)) = with(Validity::Invalid) {
        let mut verdict = Verdict::invalid(reason);
        verdict.witness.backup_began_at = Some(taken.began);
        verdict.witness.backup_finished_at = Some(taken.finished);
        return verdict;
    }
    if let Some((reason, _)) = with(Validity::Unknown) {
        return Verdict::unknown(UnknownReason::Other, reason);
    }
    if due.is_empty() {
        return Verdict::too_little_data(format!(
            "no backup succeeded: {}",
            errors(records).next().unwrap_or("none has finished")
        ));
    }
    let mut verdict = Verdict::valid();
    verdict.reason = format!(
        "{} restored and consistent with the history",
        pluralize(due.len(), "backup")
    );
    if !skipped.is_empty() {
        verdict.reason += &format!("; {} more not restored (backup.verify=last)", skipped.len());
    }
    verdict
}

fn metrics(records: &[Record], faults: &[FaultRecord]) -> BackupMetrics {
    let mut metrics = BackupMetrics::default();
    for taken in super::taken(records) {
        metrics.taken += 1;
        metrics.incremental += u64::from(!taken.bases.is_empty());
        metrics.bytes += taken.bytes;
        metrics.seconds += (taken.finished - taken.began) as f64 / 1e9;
    }
    metrics.failed = errors(records).count() as u64;
    for (lost, backup) in losses(faults) {
        let loss = verified(records, backup).and_then(|verified| verified.loss);
        let mut fault_metrics = LossMetrics::default();
        (fault_metrics.fault, fault_metrics.backup) = (lost.fault, backup);
        let taken = super::taken(records).find(|taken| taken.backup == backup);
        fault_metrics.backup_age_s = taken.map_or(0.0, |taken| {
            lost.time.saturating_sub(taken.began) as f64 / 1e9
        });
        (fault_metrics.lost_writes, fault_metrics.lost_seconds) =
            loss.map(|loss| (loss.writes, loss.seconds)).unzip();
        metrics.losses.push(fault_metrics);
    }
    metrics
}
