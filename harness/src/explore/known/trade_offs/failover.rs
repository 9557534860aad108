//! The trade-off `failover-loss`: with asynchronous replication, a new leader may lack any write of its predecessor.

use crate::explore::{cause, outcome};
use crate::run::checks::replicas::DIGEST_CHECK;
use checker::Validity;
use itertools::Itertools;
use results::Results;
use results::explore::{Violation, ViolationKind, kinds};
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
/// A new leader may serve for this long before a sample shows it.
const MAX_SAMPLING_DELAY: Duration = Duration::from_secs(3);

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

/// Returns whether the leader has changed at a time when that can have caused a violation. A lost write was acknowledged before
/// the change, or at most `afterwards` after it. Any other wrong result comes after the change. If the verdicts give no time,
/// any change counts. In no case may a client have received a wrong response before the change.
pub(super) fn has_happened(
    samples: &[Sample],
    violation: Option<&Violation>,
    first_wrong_response_ms: Option<f64>,
    afterwards: Duration,
) -> bool {
    let leaders = samples.iter().filter(|sample| sample.role == "leader");
    let mut changes = leaders
        .tuple_windows()
        .filter(|(old, new)| old.node != new.node)
        .filter(|(old, _)| first_wrong_response_ms.is_none_or(|ms| may_precede(old, ms)));
    let Some(violation) = violation else {
        return changes.next().is_some();
    };
    let time = Duration::from_nanos((violation.time_ms * 1e6) as u64);
    changes.any(|(old, new)| match violation.kind {
        ViolationKind::LostWrite => time <= Duration::from_nanos(new.time) + afterwards,
        _ => may_precede(old, violation.time_ms),
    })
}

/// Returns whether a leader that was last seen in this sample may have been replaced by this time.
fn may_precede(last_sample: &Sample, time_ms: f64) -> bool {
    Duration::from_nanos(last_sample.time)
        <= Duration::from_nanos((time_ms * 1e6) as u64) + MAX_SAMPLING_DELAY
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
    fn it_excuses_neither_a_write_long_after_the_failover_nor_a_wrong_result_before_it() {
        use ViolationKind::{LostWrite, Other, StaleRead};
        let samples = [(10u64, "n1"), (20, "n1"), (30, "n2"), (90, "n2")].map(|(seconds, node)| {
            let time = seconds * 1_000_000_000;
            let sample = json!({"time": time, "node": node, "up": true, "role": "leader"});
            serde_json::from_value::<Sample>(sample).unwrap()
        });
        let afterwards = Duration::from_secs(5);
        for (kind, seconds, expected) in [
            (LostWrite, 15, true),
            (LostWrite, 35, true),
            (LostWrite, 36, false),
            (StaleRead, 16, false),
            (StaleRead, 17, true),
            (StaleRead, 80, true),
            (Other, 16, false),
            (Other, 17, true),
        ] {
            let mut violation = Violation::default();
            (violation.kind, violation.time_ms) = (kind, f64::from(seconds) * 1e3);
            assert_eq!(
                has_happened(&samples, Some(&violation), None, afterwards),
                expected,
                "{violation:?}"
            );
            assert!(!has_happened(
                &samples[..2],
                Some(&violation),
                None,
                afterwards
            ));
        }
        assert!(has_happened(&samples, None, None, afterwards));
        assert!(!has_happened(&samples[..2], None, None, afterwards));

        let mut lost = Violation::default();
        (lost.kind, lost.time_ms) = (LostWrite, 5e3);
        for (first_missed_ms, expected) in [(6e3, false), (31e3, true)] {
            let is_excused = has_happened(&samples, Some(&lost), Some(first_missed_ms), afterwards);
            assert_eq!(is_excused, expected);
        }
    }
}
