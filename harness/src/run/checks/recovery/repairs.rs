//! Finds the servers that did not return from a fault, although a later attempt to heal it succeeded.
//!
//! The monitor does not watch a cluster with an unhealed fault, and the run may meanwhile have restarted the server. That repairs it,
//! but an operator should not have had to.

use super::events::{Event, EventKind, Finding};
use super::seconds;
use crate::run::checks::consequences::{Consequences, DiskEffect};
use checker::history::faults::{FaultRecord, Step};
use itertools::Itertools;
use nemesis::FaultKind;
use results::RunDir;
use results::observe::Sample;

/// A healing that has timed out while the cluster was free of other faults.
struct Timeout<'a> {
    failure: &'a FaultRecord,
    began: u64,
    /// When a later attempt succeeded.
    healed: u64,
}

/// Returns a failure for each server that needed another start or another attempt to join, unless it may only have been slow.
pub fn events(directory: &RunDir, faults: &[FaultRecord]) -> Vec<Event> {
    let timeouts = Vec::from_iter(
        faults
            .iter()
            .filter_map(|record| Timeout::new(record, faults)),
    );
    if timeouts.is_empty() {
        return Vec::new();
    }
    let samples = directory
        .read_status()
        .map(|read| read.items)
        .unwrap_or_default();
    timeouts
        .iter()
        .filter_map(|timeout| timeout.event(faults, &samples))
        .collect()
}

impl<'a> Timeout<'a> {
    fn new(failure: &'a FaultRecord, faults: &[FaultRecord]) -> Option<Self> {
        if failure.step != Step::Failed {
            return None;
        }
        let time_of = |fault: u32, step| {
            Some(
                faults
                    .iter()
                    .find(|record| record.fault == fault && record.step == step)?
                    .time,
            )
        };
        let began = time_of(failure.fault, Step::Heal)?;
        let healed = time_of(failure.fault, Step::Healed)?;
        let explains = |other: &FaultRecord| {
            if other.step != Step::Intend {
                // The check `crashes` reports an exit.
                return other.is_exit() && other.time > began;
            }
            let end = time_of(other.fault, Step::Heal).or(time_of(other.fault, Step::Failed));
            let was_in_force = end.is_none_or(|end| end > began);
            // A server may stop working at a disk error, and may find damaged data at any later time.
            was_in_force
                || match Consequences::from_record(other).disk {
                    DiskEffect::None => false,
                    DiskEffect::Errors => {
                        time_of(other.fault, Step::Healed).is_none_or(|end| end > began)
                    }
                    DiskEffect::Corruption => true,
                }
        };
        let is_explained = faults
            .iter()
            .filter(|other| other.time < failure.time)
            .any(explains);
        (!is_explained).then_some(Self {
            failure,
            began,
            healed,
        })
    }

    fn event(&self, faults: &[FaultRecord], samples: &[Sample]) -> Option<Event> {
        let failure = self.failure;
        let finding = |node: &String, symptom: &str, description| Finding {
            node: node.clone(),
            symptom: symptom.into(),
            description,
            error: None,
            last_good: self.began,
            first_bad: failure.time,
        };
        let waited = seconds(failure.time.saturating_sub(self.began));
        let restarted = failure
            .targets
            .iter()
            .find(|node| self.needed_restart(node, faults, samples));
        let kind = if let Some(node) = restarted {
            EventKind::Failed(finding(
                node,
                "needed-restart",
                format!("needed a second start, since it did not respond for {waited}"),
            ))
        } else if matches!(
            failure.kind,
            FaultKind::Members | FaultKind::Wipe | FaultKind::Join
        ) {
            let error = failure.error.as_deref().unwrap_or_default();
            let description = format!(
                "had not joined after {waited} without other faults, and only did at a second attempt ({error})"
            );
            let late = finding(failure.targets.first()?, "late-join", description);
            if self.was_stuck(&late.node, samples) {
                EventKind::Failed(late)
            } else {
                EventKind::Undecided(late)
            }
        } else {
            return None;
        };
        Some(Event {
            time: failure.time,
            kind,
        })
    }

    /// Returns whether a server made no progress in the second half of its time, although the others had a leader.
    fn was_stuck(&self, node: &String, samples: &[Sample]) -> bool {
        let second_half = self.began.midpoint(self.failure.time)..self.failure.time;
        let samples = samples
            .iter()
            .filter(|sample| second_half.contains(&sample.time));
        let (own, others): (Vec<_>, Vec<_>) = samples.partition(|sample| sample.node == *node);
        let mut progress = own
            .iter()
            .map(|sample| (sample.up, sample.applied, sample.snapshot_bytes_received));
        !own.is_empty()
            && progress.all_equal()
            && others.iter().any(|sample| sample.role == "leader")
    }

    /// Returns whether a server did not respond from its start until another fault ended it.
    fn needed_restart(&self, node: &String, faults: &[FaultRecord], samples: &[Sample]) -> bool {
        let restart = faults.iter().find(|record| {
            let ends_it = record.step == Step::Intend
                && record.traits().ends_servers
                && record.targets.contains(node);
            ends_it && (self.failure.time..self.healed).contains(&record.time)
        });
        restart.is_some_and(|restart| {
            let mut own = samples
                .iter()
                .filter(|sample| {
                    sample.node == *node && (self.began..restart.time).contains(&sample.time)
                })
                .peekable();
            own.peek().is_some() && own.all(|sample| !sample.up)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Returns the symptom of a join of n2 that times out from 10 to 40 and succeeds at 60, beside another fault.
    fn symptom((kind, node, from, to): (&str, &str, u64, u64), is_up: bool) -> Option<String> {
        let join = [("intend", 5), ("heal", 10), ("failed", 40), ("healed", 60)]
            .map(|(step, time)| (1, "members", "n2", step, time));
        let other = [("intend", from), ("heal", to), ("healed", to)]
            .map(|(step, time)| (2, kind, node, step, time));
        let faults = Vec::from_iter(join.into_iter().chain(other).map(|(fault, kind, node, step, time)| {
            serde_json::from_value(json!({"fault": fault, "kind": kind, "targets": [node], "step": step, "time": time})).unwrap()
        }));
        let samples = [Sample {
            node: "n2".into(),
            time: 42,
            up: is_up,
            ..Sample::default()
        }];
        match Timeout::new(&faults[2], &faults)?
            .event(&faults, &samples)?
            .kind
        {
            EventKind::Failed(finding) | EventKind::Undecided(finding) => Some(finding.symptom),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_restart_that_cures_a_server_is_a_failure_and_only_another_fault_excuses_the_timeout() {
        assert_eq!(
            symptom(("kill", "n2", 45, 46), false).unwrap(),
            "needed-restart"
        );
        assert_eq!(symptom(("kill", "n2", 45, 46), true).unwrap(), "late-join");
        assert_eq!(symptom(("kill", "n3", 45, 46), false).unwrap(), "late-join");
        assert_eq!(
            symptom(("partition", "n2", 1, 2), false).unwrap(),
            "late-join"
        );
        assert_eq!(symptom(("partition", "n2", 1, 20), false), None);
    }

    #[test]
    fn a_late_join_fails_unless_the_server_was_advancing_or_had_no_leader() {
        let failure = serde_json::from_value(
            json!({"fault": 1, "kind": "members", "targets": ["n2"], "step": "failed", "time": 40}),
        )
        .unwrap();
        let timeout = Timeout {
            failure: &failure,
            began: 10,
            healed: 60,
        };
        for (role, last_applied, expected) in [
            ("leader", 5, true),
            ("leader", 6, false),
            ("follower", 5, false),
        ] {
            let samples = [
                ("n1", role, 9),
                ("n2", "follower", 5),
                ("n2", "follower", last_applied),
            ]
            .map(|(node, role, applied)| {
                let mut sample = Sample {
                    node: node.into(),
                    time: 30,
                    up: true,
                    ..Sample::default()
                };
                sample.status.role = role.into();
                sample.status.applied = Some(applied);
                sample
            });
            assert_eq!(
                matches!(
                    timeout.event(&[], &samples).unwrap().kind,
                    EventKind::Failed(_)
                ),
                expected
            );
        }
    }
}
