//! A sweep over the interval between backups, or between uploads to a bucket: what each interval loses, how long its restores take, and what it costs.

use super::layout::{BACKUP_INTERVAL, CellSetup};
use crate::analysis::statistics::mean;
use crate::records::bucket::BucketUsage;
use crate::records::experiment::{Cell, Durability, Experiment, Fault, Interval};
use std::collections::BTreeMap;

/// The losses with one combination of settings.
pub(crate) struct BackupCell {
    pub cell: CellSetup,
    interval_s: f64,
    /// For each loss: the acknowledged writes that were lost, and the time that they span.
    pub lost: Vec<(u64, f64)>,
    /// Mean duration of the restore itself, of the start of the servers, and of their catch-up.
    pub restore_ms: [Option<f64>; 3],
    /// Means over all backups with these settings.
    pub backup_bytes: Option<f64>,
    pub backup_ms: Option<f64>,
    /// The duration of the slowest upload in the runs with a loss.
    longest_upload_s: Option<f64>,
    /// The usage of the bucket in a run without faults.
    pub bucket: Option<BucketUsage>,
}

impl Experiment {
    /// Returns whether it measures nothing but restores, against an interval in time.
    pub(crate) fn only_restores(&self) -> bool {
        self.cells.iter().all(|cell| {
            matches!(cell.fault, Fault::LoseEverything | Fault::Control)
                && matches!(
                    self.variants[cell.variant].interval,
                    Some(Interval::Seconds(_))
                )
        })
    }

    pub(crate) fn varies_backups(&self) -> bool {
        self.variants
            .iter()
            .any(|variant| variant.settings.contains_key(BACKUP_INTERVAL))
    }
}

impl BackupCell {
    /// Returns the cells that lose all disks, shortest interval first.
    pub fn all(experiment: &Experiment, buckets: &BTreeMap<String, BucketUsage>) -> Vec<Self> {
        let cells = experiment
            .cells
            .iter()
            .filter(|cell| cell.fault == Fault::LoseEverything);
        let mut cells =
            Vec::from_iter(cells.filter_map(|cell| Self::new(experiment, cell, buckets)));
        cells.sort_by(|a, b| a.interval_s.total_cmp(&b.interval_s));
        cells
    }

    fn new(
        experiment: &Experiment,
        cell: &Cell,
        buckets: &BTreeMap<String, BucketUsage>,
    ) -> Option<Self> {
        let setup = experiment.setup(cell);
        let interval_s = match setup.interval {
            Some(Interval::Seconds(seconds)) if !experiment.varies_backups() => seconds,
            _ => setup.backup_interval_s()?,
        };
        let usages = |cell: &Cell| {
            experiment
                .trials_of(cell.number)
                .filter_map(|trial| trial.backups.as_ref())
        };
        let siblings = experiment
            .cells
            .iter()
            .filter(|other| other.variant == cell.variant);
        let bucket = siblings
            .clone()
            .filter(|other| other.fault == Fault::Control)
            .flat_map(|control| experiment.trials_of(control.number))
            .find_map(|trial| buckets.get(&trial.check.as_ref()?.run).copied());
        let (mut backups, mut total_bytes, mut total_ms) = (0.0, 0.0, 0.0);
        for usage in siblings.flat_map(usages) {
            backups += usage.count as f64;
            total_bytes += usage.bytes as f64;
            total_ms += usage.mean_ms.unwrap_or(0.0) * usage.count as f64;
        }
        let per_backup = |total: f64| (backups > 0.0).then(|| total / backups);
        let restores = Vec::from_iter(usages(cell).filter_map(|usage| usage.restore_ms));
        Some(Self {
            cell: setup,
            interval_s,
            bucket,
            longest_upload_s: usages(cell)
                .filter_map(|usage| usage.longest_upload_s)
                .reduce(f64::max),
            lost: usages(cell).filter_map(|usage| usage.lost).collect(),
            restore_ms: std::array::from_fn(|phase| {
                mean(&Vec::from_iter(restores.iter().map(|ms| ms[phase])))
            }),
            backup_bytes: per_backup(total_bytes),
            backup_ms: per_backup(total_ms),
        })
    }

    /// Returns the time from the start of one backup to the start of the next, which cannot overlap.
    fn period_s(&self) -> Option<f64> {
        Some(self.interval_s.max(self.backup_ms? / 1e3))
    }

    /// Returns the worst-case RPO: that of a loss just before the next backup or upload has finished. A few losses at random
    /// times usually underestimate it.
    pub(crate) fn worst_rpo_s(&self) -> Option<f64> {
        let worst_observed = self
            .lost
            .iter()
            .map(|(_, seconds)| *seconds)
            .reduce(f64::max)?;
        let bound = match (self.cell.backup_interval_s(), self.cell.durability) {
            (Some(_), _) => self.period_s()? + self.backup_ms? / 1e3,
            (None, Some(Durability::WithinSeconds(seconds))) => {
                let upload_s = self.longest_upload_s?;
                seconds.max(upload_s) + upload_s
            }
            // Without a bound, a loss at a random time says too little.
            (None, _) if worst_observed > 0.0 => return None,
            (None, _) => 0.0,
        };
        Some(worst_observed.max(bound))
    }

    pub(crate) fn bytes_per_hour(&self) -> Option<f64> {
        if let Some(usage) = self.bucket {
            return Some(usage.per_hour(usage.uploaded_bytes));
        }
        Some(self.backup_bytes? * 3_600.0 / self.period_s()?)
    }
}
