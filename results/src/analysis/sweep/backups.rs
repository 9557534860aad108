//! A sweep over the interval between backups, or between uploads to a bucket: what each interval loses, how long its restores take, and what it costs.
//!
//! Such a sweep stores its backup metrics in the record fields that other sweeps use for checkpoints.

use crate::analysis::measure::Results;
use crate::analysis::statistics::mean;
use crate::records::backups::BackupMetrics;
use crate::records::bucket::BucketUsage;
use crate::records::sweep::{Cell, Durability, Interval, Repeat, Scenario, Sweep};
use std::collections::BTreeMap;

/// The setting that a backup sweep varies.
pub const BACKUP_INTERVAL: &str = "backup.seconds";
/// The parts of a recovery from a backup, as `phases_ms` names them.
pub(crate) const RESTORE_PHASES: [&str; 4] = ["wait", "restore", "start", "catch-up"];

/// The losses with one combination of settings.
pub(crate) struct BackupCell<'a> {
    pub cell: &'a Cell,
    pub interval_s: f64,
    /// For each loss: the acknowledged writes that were lost, and the time that they span.
    pub lost: Vec<(u64, f64)>,

    /// Mean duration of each of [`RESTORE_PHASES`].
    pub phases_ms: [Option<f64>; 4],
    /// Means over all backups with these settings.
    pub backup_bytes: Option<f64>,
    pub backup_ms: Option<f64>,
    /// The duration of the slowest upload in the runs with a loss.
    longest_upload_s: Option<f64>,
    /// The usage of the bucket in a run without faults.
    pub bucket: Option<BucketUsage>,
}

impl Cell {
    /// Returns the seconds between two backups, if the sweep varies them.
    pub fn backup_interval_s(&self) -> Option<f64> {
        let interval = self.settings.get(BACKUP_INTERVAL)?;
        let with_unit = || Some(text::units::duration(interval)?.as_secs_f64());
        interval.parse().ok().or_else(with_unit)
    }
}

impl Sweep {
    /// Returns the interval against which the restores of a cell are measured.
    pub(crate) fn restore_interval_s(&self, cell: &Cell) -> Option<f64> {
        match cell.interval {
            Some(Interval::Seconds(seconds)) if self.only_restores() && !self.varies_backups() => {
                Some(seconds)
            }
            _ => cell.backup_interval_s(),
        }
    }

    /// Returns whether it measures nothing but restores, against an interval in time.
    pub(crate) fn only_restores(&self) -> bool {
        self.cells.iter().all(|cell| {
            matches!(
                (cell.scenario, cell.interval),
                (
                    Scenario::LoseEverything | Scenario::Control,
                    Some(Interval::Seconds(_))
                )
            )
        })
    }

    pub(crate) fn varies_backups(&self) -> bool {
        self.varied.iter().any(|name| name == BACKUP_INTERVAL)
    }
}

impl Repeat {
    /// Replaces the checkpoint metrics with those of the run's backups, for a cell with a [backup
    /// interval](Cell::backup_interval_s).
    pub fn count_backups(&mut self, results: &Results) {
        let metrics = BackupMetrics::from_checks(&results.checks).unwrap_or_default();
        (self.cost.checkpoints, self.cost.checkpoint_bytes) = (metrics.taken, metrics.bytes);
        self.cost.checkpoint_ms =
            (metrics.taken > 0).then(|| metrics.seconds * 1e3 / metrics.taken as f64);
        if let Some(seconds) = metrics
            .losses
            .iter()
            .filter_map(|loss| loss.lost_seconds)
            .reduce(f64::max)
        {
            self.lost_seconds = seconds;
        }
    }
}

impl<'a> BackupCell<'a> {
    /// Returns the backup cells of a sweep, shortest interval first.
    pub fn all(sweep: &'a Sweep, buckets: &BTreeMap<String, BucketUsage>) -> Vec<Self> {
        let cells = sweep
            .cells
            .iter()
            .filter(|cell| cell.scenario == Scenario::LoseEverything);
        let mut cells = Vec::from_iter(cells.filter_map(|cell| Self::new(sweep, cell, buckets)));
        cells.sort_by(|a, b| a.interval_s.total_cmp(&b.interval_s));
        cells
    }

    fn new(
        sweep: &'a Sweep,
        cell: &'a Cell,
        buckets: &BTreeMap<String, BucketUsage>,
    ) -> Option<Self> {
        let runs = sweep
            .repeats_of(cell.number)
            .filter(|run| run.acknowledged > 0 && !run.recoveries.is_empty());
        let matching = sweep
            .cells
            .iter()
            .filter(|other| other.settings == cell.settings);
        let controls = matching
            .clone()
            .filter(|other| other.scenario == Scenario::Control);
        let bucket = controls
            .flat_map(|control| sweep.repeats_of(control.number))
            .find_map(|run| buckets.get(&run.run).copied());
        let costs = Vec::from_iter(
            matching
                .flat_map(|other| sweep.repeats_of(other.number))
                .map(|run| &run.cost),
        );
        let backups = costs.iter().map(|cost| cost.checkpoints).sum::<u64>() as f64;
        let per_backup = |total: f64| (backups > 0.0).then(|| total / backups);
        let phase = |name| {
            sweep
                .recoveries_of(cell.number)
                .filter_map(move |recovery| recovery.phases_ms.get(name).copied())
        };
        Some(Self {
            cell,
            interval_s: sweep.restore_interval_s(cell)?,
            bucket,
            longest_upload_s: (sweep.repeats_of(cell.number))
                .filter_map(|run| run.cost.longest_upload_s)
                .reduce(f64::max),
            lost: runs.map(|run| (run.lost, run.lost_seconds)).collect(),

            phases_ms: RESTORE_PHASES.map(|name| mean(&Vec::from_iter(phase(name)))),
            backup_bytes: per_backup(costs.iter().map(|cost| cost.checkpoint_bytes as f64).sum()),
            backup_ms: per_backup(
                costs
                    .iter()
                    .map(|cost| cost.checkpoint_ms.unwrap_or(0.0) * cost.checkpoints as f64)
                    .sum(),
            ),
        })
    }

    /// Returns the time from the start of one backup to the start of the next, which cannot overlap.
    fn period_s(&self) -> Option<f64> {
        Some(self.interval_s.max(self.backup_ms? / 1e3))
    }

    /// Returns the worst-case RPO: that of a loss just before the next backup or upload has finished. A few losses at random
    /// times usually underestimate it.
    pub fn worst_rpo_s(&self) -> Option<f64> {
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

    pub fn bytes_per_hour(&self) -> Option<f64> {
        if let Some(usage) = self.bucket {
            return Some(usage.per_hour(usage.uploaded_bytes));
        }
        Some(self.backup_bytes? * 3_600.0 / self.period_s()?)
    }
}
