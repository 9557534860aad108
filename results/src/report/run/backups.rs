//! The backups of a run, and the RTO and RPO of each restore.

use crate::amounts::{count, duration, optional, pluralize, size};
use crate::analysis::measure::Results;
use crate::records::backups::{BackupMetrics, LossMetrics};
use crate::report::document::{Rows, Section, Text, link};

/// Describes the RPO of a run in which restores explain every lost write. It reports the longest single loss, because
/// the time from the first lost write to the last could span several restores.
pub(super) fn rpo_sentence(results: &Results) -> Option<String> {
    let losses = BackupMetrics::from_checks(&results.checks)?.losses;
    let longest = losses
        .iter()
        .filter_map(|loss| loss.lost_seconds)
        .reduce(f64::max)?;
    let (rpo, explained) = (
        &results.rpo,
        losses
            .iter()
            .map(|loss| loss.lost_writes)
            .sum::<Option<u64>>()?,
    );
    (explained == rpo.lost && rpo.measured && rpo.unread_lists == 0).then(|| {
        format!(
            "{} of {} acknowledged writes lost in {}; the longest loss was {}",
            count(rpo.lost),
            count(rpo.acknowledged),
            pluralize(losses.len(), "restore"),
            duration(longest * 1e3)
        )
    })
}

pub(super) fn section(results: &Results) -> Option<Section> {
    let metrics =
        BackupMetrics::from_checks(&results.checks).filter(|metrics| metrics.taken > 0)?;
    let mut summary = format!(
        "{} of {} and {} on average",
        pluralize(metrics.taken as usize, "backup"),
        size(metrics.bytes / metrics.taken),
        duration(metrics.seconds * 1e3 / metrics.taken as f64)
    );
    if metrics.incremental > 0 {
        summary += &format!(", {} of them incremental", metrics.incremental);
    }
    if metrics.failed > 0 {
        summary += &format!(
            "; {} failed (backups.jsonl)",
            pluralize(metrics.failed as usize, "attempt")
        );
    }
    let section = Section::new("backups", "Backups and restores").push(Text::from(summary + "."));
    if metrics.losses.is_empty() {
        return Some(section);
    }
    let fault = |loss: &LossMetrics| results.faults.iter().find(|fault| fault.id == loss.fault);
    let part = |loss: &LossMetrics, at: usize| {
        optional(fault(loss).and_then(|fault| Some(fault.restore_parts_ms()?[at])))
    };
    let rows = Rows::new(metrics.losses.clone())
        .number("fault", |loss| {
            link(loss.fault, format!("#fault-{}", loss.fault))
        })
        .number("backup", |loss| loss.backup)
        .number("backup age", |loss| duration(loss.backup_age_s * 1e3))
        .group("RPO")
        .number("writes", |loss| loss.lost_writes.map(count))
        .number("time", |loss| {
            optional(loss.lost_seconds.map(|seconds| seconds * 1e3))
        })
        .group("RTO")
        .number("total", |loss| {
            optional(fault(loss).and_then(|fault| fault.rto.as_ref()?.first_write_ms))
        })
        .number("wait", |loss| part(loss, 0))
        .number("restore", |loss| part(loss, 1))
        .number("start", |loss| part(loss, 2))
        .number("catch-up", |loss| part(loss, 3));
    Some(section.push(rows).explain(
        "RPO counts the acknowledged appends that the restored backup lacks, and the time from the first of them to the loss. \
         Writes acknowledged after the backup began may be lost, so the other checks treat their outcome as unknown. RTO runs from \
         the loss to the first successful write: the fault's planned duration, the restore commands, the start until all servers \
         respond, and the rest, such as an election or a replay.",
    ))
}
