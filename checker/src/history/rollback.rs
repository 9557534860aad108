//! Adjusts histories of systems that were restored from an archive or backup, which always lags slightly.
//!
//! A restore may lose the most recently acknowledged writes. That is not a violation if the archive was known to lag by
//! that much. Operations that completed in that interval are therefore treated as having an unknown outcome: their
//! writes may or may not have taken effect, and their reads prove nothing.

use super::faults::{FaultRecord, Step};
use super::observed::Sample;
use super::{History, Phase, ProcessId, Reason};
use std::collections::HashMap;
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

impl History {
    /// Marks the operations that succeeded within `spans` as having an unknown outcome. Their clients continue as new
    /// processes.
    pub fn with_unknown_outcomes(mut self, spans: &[Range<u64>]) -> Self {
        let highest = self.events.iter().map(|event| event.process.0).max();
        let mut next = highest.map_or(0, |highest| highest + 1);
        let mut current_ids: HashMap<ProcessId, ProcessId> = HashMap::new();
        for event in &mut self.events {
            let original = event.process;
            event.process = current_ids.get(&original).copied().unwrap_or(original);
            let is_rolled_back = spans.iter().any(|span| span.contains(&event.time));
            if is_rolled_back && matches!(event.phase, Phase::Ok(_)) {
                event.phase = Phase::Info(Reason::new("taken-back"));
                current_ids.insert(original, ProcessId(next));
                next += 1;
            }
        }
        self
    }
}

#[cfg(test)]
#[allow(clippy::single_range_in_vec_init)]
mod tests {
    use super::*;
    use crate::history::observed::ServerStatus;
    use crate::{Budget, Checker, Validity, ledger::Ledger};

    /// One client appends every 100 ms with a latency of 10 ms. The appends from 500 ms to 900 ms are lost.
    fn history() -> History {
        let mut text = String::new();
        let mut event = |ms: u64, kind: &str, f: &str, value: String| {
            text += &format!(
                "{{\"time\":{},\"process\":1,\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":1,\"value\":{value}}}\n",
                ms * 1_000_000
            );
        };
        for number in 1..=20 {
            event(number * 100, "invoke", "append", number.to_string());
            event(number * 100 + 10, "ok", "append", number.to_string());
        }
        event(3_000, "invoke", "list", "null".into());
        let retained = (1..=20).filter(|number| !(5..10).contains(number));
        let retained: Vec<String> = retained.map(|number| number.to_string()).collect();
        event(3_010, "ok", "list", format!("[{}]", retained.join(",")));
        History::from_reader(text.as_bytes(), "test").unwrap()
    }

    fn validity(history: &History) -> Validity {
        Ledger::new().check(history, Budget::default()).valid
    }

    #[test]
    fn only_writes_within_the_known_archive_lag_may_be_lost() {
        let ms = 1_000_000;
        assert_eq!(validity(&history()), Validity::Invalid);
        let within = |from: u64| history().with_unknown_outcomes(&[from * ms..950 * ms]);
        assert_eq!(validity(&within(505)), Validity::Valid);
        assert_eq!(validity(&within(605)), Validity::Invalid);
        // The result is still well-formed.
        assert_eq!(within(505).operations().unwrap().len(), 21);
    }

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
