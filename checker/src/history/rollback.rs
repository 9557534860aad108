//! Finds the intervals that a restore from an archive or a backup may undo, since both always lag slightly.
//!
//! A restore may lose the most recently acknowledged writes. That is not a violation if the archive was known to lag by
//! that much. The harness excuses the operations that completed in such an interval before it runs the checks.

use super::faults::{FaultRecord, Step};
use super::observed::Sample;
use std::ops::Range;

/// Maximum age, in nanoseconds, of the archive lag that a server reports in a status sample.
const MAX_SAMPLE_DELAY_NS: u64 = 50_000_000;

/// The key in a fault's proof that has the time at which the restored backup began, in nanoseconds.
pub const BACKUP_BEGAN: &str = "backup_began";

/// Returns the intervals whose acknowledged writes each fault may have lost. Each begins with the restored backup, or
/// at the end of the archive according to the leader's last report, and ends when the restore starts.
pub fn spans(faults: &[FaultRecord], samples: &[Sample]) -> Vec<Range<u64>> {
    let find_step = |id: u32, step: Step| {
        let mut records = faults.iter();
        records.find(|record| record.fault == id && record.step == step)
    };
    let effective = faults.iter().filter(|record| {
        let intended = find_step(record.fault, Step::Intend);
        let traits = intended.map(FaultRecord::traits).unwrap_or_default();
        record.step == Step::Effective && traits.rolls_back
    });
    let span = |fault_record: &FaultRecord| {
        let earlier = samples
            .iter()
            .filter(|sample| sample.time <= fault_record.time);
        let archive_end = earlier
            .filter_map(|sample| Some((sample.time, sample.archive_lag_ms?)))
            .max_by_key(|(time, _)| *time)
            .map(|(time, lag_ms)| time.saturating_sub(lag_ms * 1_000_000 + MAX_SAMPLE_DELAY_NS));
        let backup_start = fault_record
            .proof
            .get(BACKUP_BEGAN)
            .and_then(|began| began.as_u64());
        let from = backup_start.or(archive_end)?;
        let until = find_step(fault_record.fault, Step::Heal).map_or(u64::MAX, |heal| heal.time);
        Some(from..until)
    };
    effective.filter_map(span).collect()
}

#[cfg(test)]
#[allow(clippy::single_range_in_vec_init)]
mod tests {
    use super::*;
    use crate::history::observed::ServerStatus;

    #[test]
    fn the_last_leader_report_before_the_loss_is_used() {
        let record = |step, time| -> FaultRecord {
            let record = serde_json::json!({
                "fault": 3, "step": step, "time": time, "kind": "lose-everything", "targets": ["n1"],
                "traits": {"takes_back": true},
            });
            serde_json::from_value(record).unwrap()
        };
        let faults = [
            record("intend", 4_900_000_000u64),
            record("effective", 5_000_000_000),
            record("heal", 6_000_000_000),
        ];
        let sample = |time, archive_lag_ms| Sample {
            time,
            up: true,
            status: ServerStatus {
                archive_lag_ms,
                ..ServerStatus::default()
            },
            ..Sample::default()
        };
        let samples = [
            sample(4_000_000_000, Some(3_000)),
            sample(4_800_000_000, Some(200)),
            sample(4_900_000_000, None),
            sample(7_000_000_000, Some(5_000)),
        ];
        assert_eq!(spans(&faults, &samples), [4_550_000_000..6_000_000_000]);
        assert_eq!(spans(&faults, &samples[2..]), []);
        assert_eq!(spans(&faults[..1], &samples), []);
    }
}
