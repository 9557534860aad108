//! Turns what a run has shown about a cell into the samples and the verdict of a trial.

use super::layout::CellSetup;
use super::loss;
use super::observation::Observation;
use crate::records::experiment::{BackupUsage, Durability, Fault, Interval, Metric, Trial};
use crate::records::measurement::Measurement;
use checker::Validity;

/// With fewer checkpoints in a run, over all servers, their bytes depend on whether one happens to fall into it.
const MIN_CHECKPOINTS: u64 = 6;

impl Trial {
    pub fn from_run(cell: &CellSetup, round: u32, run: &Observation) -> Self {
        let (mut trial, fault) = (Self::new(cell.number, round), cell.fault);
        for recovery in &run.recoveries {
            trial.add(
                Metric::recovery_from(fault),
                recovery.time_s(fault).unwrap_or_default(),
            );
            // After a failover, the old leader catches up too. If all servers were hit, there was nobody to catch up with.
            if Fault::FAILOVERS.contains(&fault)
                && let Some(time) = recovery.catch_up_s
            {
                trial.add(Metric::CatchUp, time);
            }
        }
        if fault == Fault::Control {
            trial.add_costs(cell, run);
        } else if let Some(rpo) = rpo(cell, run) {
            trial.add(Metric::Rpo, rpo);
            trial.add_value(Metric::WritesAtStake, Some(run.acknowledged as f64));
        }
        let mut check = run.check.clone();
        match check.verdict {
            Validity::Invalid if loss::is_permitted(cell, run) => {
                check.verdict = Validity::Unknown;
                check.permitted_losses = run.lost;
                check.reason = "the power loss took writes that the settings do not protect, so the history cannot be checked".into();
            }
            Validity::Valid if fault != Fault::Control && run.recoveries.is_empty() => {
                check.verdict = Validity::Unknown;
                check.reason = format!("{fault} did not take effect");
            }
            Validity::Valid => check.permitted_losses = run.lost,
            Validity::Invalid | Validity::Unknown => {}
        }
        trial.check = Some(check);
        trial.run_interval = run.run_interval;
        if fault == Fault::LoseEverything || cell.backup_interval_s().is_some() {
            trial.backups = Some(backup_usage(run));
        }
        trial
    }

    fn add_costs(&mut self, cell: &CellSetup, run: &Observation) {
        let cost = &run.cost;
        let lacks_checkpoint = matches!(cell.interval, Some(Interval::Entries(entries)) if (1..entries).contains(&cost.entries));
        for (metric, value) in [
            (Metric::P99, cost.p99_ms.map(|ms| ms / 1e3)),
            (
                Metric::Memory,
                cost.resident_bytes.map(|bytes| bytes as f64),
            ),
            (Metric::Disk, cost.disk_bytes.map(|bytes| bytes as f64)),
        ] {
            let reading = Measurement::from(value);
            self.add(
                metric,
                if lacks_checkpoint {
                    reading.as_lower_bound()
                } else {
                    reading
                },
            );
        }
        if cost.entries == 0 || lacks_checkpoint {
            return;
        }
        self.add_value(Metric::Throughput, Some(cost.entries_per_s));
        let has_enough_checkpoints =
            cost.checkpoint_bytes > 0 && cost.checkpoints >= MIN_CHECKPOINTS;
        if has_enough_checkpoints || cell.interval == Some(Interval::Never) {
            let bytes = cost.checkpoint_bytes as f64 / cost.entries as f64;
            self.add_value(Metric::CheckpointBytesPerWrite, Some(bytes));
        }
    }
}

fn backup_usage(run: &Observation) -> BackupUsage {
    let could_lose = run.acknowledged > 0 && !run.recoveries.is_empty();
    BackupUsage {
        count: run.cost.checkpoints,
        bytes: run.cost.checkpoint_bytes,
        mean_ms: run.cost.checkpoint_ms,
        longest_upload_s: run.cost.longest_upload_s,
        lost: could_lose.then_some((run.lost, run.lost_seconds)),
        restore_ms: run
            .recoveries
            .iter()
            .find_map(|recovery| recovery.restore_ms),
    }
}

/// Returns what a run shows of the RPO, if its fault could show anything.
///
/// The fault comes at a random time, so a loss is a lower bound unless it confirms a bound that follows from the settings.
fn rpo(cell: &CellSetup, run: &Observation) -> Option<Measurement> {
    let is_informative = cell.fault.may_lose() || cell.fault.hits_all() && run.lost > 0;
    if !is_informative || run.recoveries.is_empty() {
        return None;
    }
    if run.acknowledged == 0 {
        return Some(Measurement::default());
    }
    // A single lost write must miss an RPO of 0.
    let observed = if run.lost > 0 {
        run.lost_span_seconds.max(f64::MIN_POSITIVE)
    } else {
        0.0
    };
    let checkpoint_s = run.cost.checkpoint_ms.map(|ms| ms / 1e3);
    let is_beyond = match cell.fault {
        Fault::PowerLoss => loss::exceeds_promise(cell.durability, run),
        _ => run.check.verdict == Validity::Invalid,
    };
    let bound = match (cell.fault, cell.backup_interval_s(), cell.durability) {
        _ if is_beyond => None,
        (Fault::KillAll, ..) => None,
        // The worst moment is just before the next backup has finished. Backups cannot overlap.
        (Fault::LoseEverything, Some(interval_s), _) => {
            checkpoint_s.map(|backup_s| interval_s.max(backup_s) + backup_s)
        }
        // The same holds for uploads.
        (Fault::LoseEverything, None, Some(Durability::WithinSeconds(interval_s))) => {
            (run.cost.longest_upload_s).map(|upload_s| interval_s.max(upload_s) + upload_s)
        }
        (_, _, Some(Durability::WithinSeconds(seconds))) => Some(seconds),
        // A checkpoint holds the state at the time when it started.
        (Fault::PowerLoss, _, Some(Durability::Checkpointed)) => period_s(cell, run)
            .zip(checkpoint_s)
            .map(|(period, write)| period + write),
        _ if run.lost == 0 => return Some(Measurement::Measured(0.0)),
        _ => None,
    };
    Some(bound.map_or(Measurement::AtLeast(observed), |bound| {
        Measurement::Predicted(bound.max(observed))
    }))
}

/// Returns the seconds between two checkpoints.
fn period_s(cell: &CellSetup, run: &Observation) -> Option<f64> {
    match cell.interval? {
        Interval::Entries(entries) if run.cost.entries_per_s > 0.0 => {
            Some(entries as f64 / run.cost.entries_per_s)
        }
        Interval::Seconds(seconds) => Some(seconds),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::ObservedRecovery;
    use super::*;

    #[test]
    fn the_rpo_of_an_upload_interval_includes_the_upload() {
        let cell = CellSetup {
            number: 1,
            fault: Fault::LoseEverything,
            settings: Default::default(),
            interval: None,
            durability: Some(Durability::WithinSeconds(2.0)),
        };
        let mut run = Observation {
            acknowledged: 100,
            recoveries: vec![ObservedRecovery::default()],
            ..Observation::default()
        };
        for (longest_upload_s, expected) in [
            (Some(0.5), Measurement::Predicted(2.5)),
            (Some(3.0), Measurement::Predicted(6.0)),
            (None, Measurement::AtLeast(0.0)),
        ] {
            run.cost.longest_upload_s = longest_upload_s;
            assert_eq!(rpo(&cell, &run), Some(expected));
        }
    }
}
