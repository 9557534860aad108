//! The trade-off `failover-loss`: with asynchronous replication, a new leader may lack any write of its predecessor.

use crate::campaigns::explore::{cause, outcome};
use crate::run::replicas::DIGEST_CHECK;
use checker::Validity;
use itertools::Itertools;
use results::Results;
use results::explore::kinds;
use results::observe::Sample;
use std::time::Duration;

/// What clients see if writes are lost, or if two leaders serve.
const ANOMALIES: [&str; 6] = [
    kinds::LOST_WRITE,
    kinds::STALE_READ,
    kinds::NOT_LINEARIZABLE,
    "stale-list-read",
    "contradicted-read",
    "durability-violation",
];
/// What follows if two reads, or a write and a backup, meet different leaders. Without one of the anomalies, these are findings.
const CONSEQUENCES: [&str; 3] = [kinds::DIVERGED, "partial-batch", "backups-violation"];

/// Returns whether a failover can cause everything that is wrong with a run.
pub(super) fn has_only_its_anomalies(results: &Results) -> bool {
    let shown = cause::signs(results).kinds;
    let is_anomaly = |kind: &String| ANOMALIES.contains(&kind.as_str());
    // Idle replicas must agree again, whichever writes have survived.
    let stays_diverged = results
        .checks
        .get(DIGEST_CHECK)
        .is_some_and(|verdict| verdict.valid == Validity::Invalid);
    shown.iter().any(is_anomaly)
        && shown
            .iter()
            .all(|kind| is_anomaly(kind) || CONSEQUENCES.contains(&kind.as_str()))
        && !stays_diverged
        && outcome::symptoms(results).len() == 1
}

/// Returns whether the leader has changed. If a write was lost, that must be after its acknowledgement, or at most `afterwards` before it.
pub(super) fn has_happened(
    samples: &[Sample],
    acknowledged_at: Option<u64>,
    afterwards: Duration,
) -> bool {
    let since = acknowledged_at.map_or(0, |time| time.saturating_sub(afterwards.as_nanos() as u64));
    let leaders = samples.iter().filter(|sample| sample.role == "leader");
    leaders
        .tuple_windows()
        .any(|(old, new)| old.node != new.node && new.time >= since)
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::Verdict;
    use results::Recorded;
    use serde_json::json;

    #[test]
    fn it_excuses_lost_writes_and_their_consequences_only() {
        let lost = ("ledger", "lost-write");
        for (failures, expected) in [
            (vec![lost], true),
            (vec![lost, ("batches", "partial-batch")], true),
            (vec![("batches", "partial-batch")], false),
            (vec![("replicas", "replicas-diverged")], false),
            (vec![lost, ("digest", "replicas-diverged")], false),
            (vec![lost, ("batches", "duplicate-append")], false),
            (vec![lost, ("crashes", "crash")], false),
            (vec![lost, ("availability", "outage")], false),
        ] {
            let verdicts = failures.iter().map(|(check, anomaly)| {
                let violation = json!({"anomaly": anomaly, "description": ""});
                (
                    check.to_string(),
                    Verdict::invalid("wrong").with("violation", violation),
                )
            });
            let results = results::measure(&Recorded {
                verdicts: verdicts.collect(),
                ..Recorded::default()
            });
            assert_eq!(has_only_its_anomalies(&results), expected, "{failures:?}");
        }
    }

    #[test]
    fn it_excuses_no_write_of_a_leader_that_was_never_replaced() {
        let samples = [(10, "n1"), (20, "n1"), (30, "n2"), (90, "n2")].map(|(time, node)| {
            let sample = json!({"time": time, "node": node, "up": true, "role": "leader"});
            serde_json::from_value::<Sample>(sample).unwrap()
        });
        let afterwards = Duration::from_nanos(5);
        let excused = [15, 35, 36].map(|time| has_happened(&samples, Some(time), afterwards));
        assert_eq!(excused, [true, true, false]);
        assert!(!has_happened(&samples[..2], Some(15), afterwards));
        assert!(!has_happened(&samples[..2], None, afterwards));
    }
}
