//! Derives from the fault journal the intervals in which faults were active. Run-level checks tolerate outages and
//! exits within them.

use crate::history::faults::{FaultKind, FaultRecord, Step};
use std::collections::BTreeMap;

/// The interval from a fault's `intend` record until it was healed, in nanoseconds since the start of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultWindow {
    pub kind: FaultKind,
    /// The nodes that the fault targeted.
    pub targets: Vec<String>,
    pub from: u64,
    /// The end of the window, or [`None`] if the fault was never healed.
    pub to: Option<u64>,
    /// Whether the fault terminates its targets, so that their exits are expected.
    pub ends_servers: bool,
}

impl FaultWindow {
    /// Returns the windows of all faults, ordered by start time.
    ///
    /// A fault whose injection failed counts until its last step, because it may have partly taken effect. Records
    /// without an `intend` step, such as unexpected exits, are not faults.
    pub fn from_records(records: &[FaultRecord]) -> Vec<Self> {
        let mut by_fault: BTreeMap<u32, Vec<&FaultRecord>> = BTreeMap::new();
        for record in records {
            by_fault.entry(record.fault).or_default().push(record);
        }
        let mut windows: Vec<Self> = by_fault
            .values()
            .filter_map(|steps| Self::from_steps(steps))
            .collect();
        windows.sort_by_key(|window| window.from);
        windows
    }

    fn from_steps(records: &[&FaultRecord]) -> Option<Self> {
        let intend_record = records.iter().find(|record| record.step == Step::Intend)?;
        // A failure after the fault took effect means that healing failed, so the fault stays active.
        let had_effect = records.iter().any(|record| record.step == Step::Effective);
        let end_record = records.iter().rfind(|record| match record.step {
            Step::Healed => true,
            Step::Failed => !had_effect,
            _ => false,
        });
        let mut targets: Vec<String> = records
            .iter()
            .flat_map(|record| record.targets.iter().cloned())
            .collect();
        targets.sort();
        targets.dedup();
        Some(Self {
            kind: intend_record.kind,
            targets,
            from: intend_record.time,
            to: end_record.map(|record| record.time),
            ends_servers: intend_record.traits().ends_servers,
        })
    }

    pub fn covers(&self, time: u64) -> bool {
        self.from <= time && self.to.is_none_or(|to| time <= to)
    }

    pub fn hits(&self, node: &str) -> bool {
        self.targets.iter().any(|target| target == node)
    }
}

#[cfg(test)]
pub(crate) fn record(fault: u32, step: Step, time_ms: u64, kind: &str, node: &str) -> FaultRecord {
    FaultRecord {
        fault,
        step,
        time: time_ms * 1_000_000,
        kind: FaultKind::from_name(kind).unwrap(),
        traits: None,
        variant: String::new(),
        targets: vec![node.into()],
        leader: None,
        hit_leader: false,
        hit_majority: false,
        proof: Default::default(),
        error: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_lasts_from_the_intend_record_to_the_last_step() {
        let records = [
            record(1, Step::Intend, 10, "kill", "n1"),
            record(1, Step::Effective, 11, "kill", "n1"),
            record(1, Step::Healed, 30, "kill", "n1"),
            record(2, Step::Intend, 40, "pause", "n2"),
            record(3, Step::Failed, 50, "unexpected-exit", "n3"),
            record(4, Step::Intend, 60, "partition", "n1"),
            record(4, Step::Failed, 61, "partition", "n1"),
            record(5, Step::Intend, 70, "partition", "n1"),
            record(5, Step::Effective, 71, "partition", "n1"),
            record(5, Step::Failed, 72, "partition", "n1"),
        ];
        let windows = FaultWindow::from_records(&records);
        assert_eq!(windows.len(), 4);
        assert_eq!(windows[2].to, Some(61_000_000));
        assert_eq!(windows[3].to, None, "it could not be healed");
        assert_eq!(
            (windows[0].from, windows[0].to),
            (10_000_000, Some(30_000_000))
        );
        assert!(windows[0].hits("n1") && !windows[0].hits("n2"));
        assert!(!windows[0].covers(31_000_000));
        assert!(windows[1].covers(u64::MAX), "it was never healed");
    }
}
