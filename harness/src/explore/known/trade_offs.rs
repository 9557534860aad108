//! Recognizes the violations that a store documents as the price of its design (`trade-offs` in its description).

mod failover;

use super::super::{cause, outcome};

use checker::history::faults::{FaultRecord, Step};
use results::explore::{FaultEffect, KnownFinding, Story, StoryFault, ViolationKind, kinds};
use results::{Recorded, Results};
use systems::System;
use systems::{PermittedAnomaly, TradeOff};

/// Returns the trade-offs of a store as known findings.
pub(crate) fn entries(system: &dyn System) -> Vec<KnownFinding> {
    let entries = system.trade_offs().into_iter().map(|trade_off| {
        let mut known = KnownFinding::default();
        (known.name, known.title, known.issue) =
            (trade_off.name, trade_off.about, trade_off.source);
        (known.system, known.is_trade_off) = (system.name().to_owned(), true);
        known.matches.symptom = "wrong-data".into();
        let kind = match trade_off.anomaly {
            PermittedAnomaly::StaleRead => kinds::STALE_READ,
            PermittedAnomaly::FailoverLoss => kinds::LOST_WRITE,
        };
        known.matches.kinds = vec![kind.into()];
        known
    });
    entries.collect()
}

/// Returns the name of the trade-off that explains everything that is wrong with a run.
pub(crate) fn explaining(
    trade_offs: &[TradeOff],
    recorded: &Recorded,
    results: &Results,
) -> Option<String> {
    let found = trade_offs.iter().find(|trade_off| {
        let shows_nothing_else = match trade_off.anomaly {
            PermittedAnomaly::StaleRead => has_only_stale_reads(results),
            PermittedAnomaly::FailoverLoss => failover::has_only_its_anomalies(results),
        };
        shows_nothing_else && explains_first_violation(trade_off, recorded)
    });
    Some(found?.name.clone())
}

/// Returns whether a trade-off explains the first violation of a run, which may have others too.
pub(in crate::explore) fn explains_first_violation(
    trade_off: &TradeOff,
    recorded: &Recorded,
) -> bool {
    let Some(story) = Story::new(recorded, 0) else {
        return false;
    };
    match trade_off.anomaly {
        PermittedAnomaly::StaleRead => explains_stale_read(trade_off, recorded, &story),
        PermittedAnomaly::FailoverLoss => failover::has_happened(
            &recorded.samples,
            story.violation.as_ref(),
            Story::first_wrong_response_ms(recorded),
            trade_off.afterwards,
        ),
    }
}

fn explains_stale_read(trade_off: &TradeOff, recorded: &Recorded, story: &Story) -> bool {
    let Some(violation) = &story.violation else {
        return false;
    };
    let (ViolationKind::StaleRead, Some(node)) = (&violation.kind, &violation.node) else {
        return false;
    };
    let read = StaleRead {
        node,
        time_ms: violation.time_ms,
        story,
    };
    let mut faults = faults_at(trade_off, &recorded.faults, (read.time_ms * 1e6) as u64);
    faults.any(|fault| {
        read.may_follow_from(
            fault,
            leader_before(fault, recorded),
            trade_off.needs_leader,
        )
    })
}

struct StaleRead<'a> {
    /// The server that has returned it.
    node: &'a String,
    time_ms: f64,
    story: &'a Story,
}

impl StaleRead<'_> {
    /// Returns whether a fault has hit the server itself, or a leader to which that may have passed the read.
    fn may_follow_from(
        &self,
        fault: &FaultRecord,
        leader: Option<&String>,
        needs_leader: bool,
    ) -> bool {
        let deposed = leader.filter(|leader| {
            fault.hit_leader || fault.hit_majority || fault.targets.contains(leader)
        });
        if deposed.is_some_and(|leader| self.hears_from(leader)) {
            return true;
        }
        fault.targets.contains(self.node) && (!needs_leader || leader.is_none())
    }

    fn hears_from(&self, leader: &String) -> bool {
        let is_in_force = |fault: &&StoryFault| {
            fault.from_ms < self.time_ms && fault.to_ms.is_none_or(|to| self.time_ms < to)
        };
        let is_silenced =
            self.story
                .faults
                .iter()
                .filter(is_in_force)
                .any(|fault| match fault.effect {
                    FaultEffect::Pause | FaultEffect::Crash => fault.targets.contains(leader),
                    FaultEffect::CutLinks | FaultEffect::HeldLinks => {
                        fault.links.contains(&(leader.clone(), self.node.clone()))
                    }
                    _ => false,
                });
        leader == self.node || !is_silenced
    }
}

fn leader_before<'a>(fault: &'a FaultRecord, recorded: &'a Recorded) -> Option<&'a String> {
    let report = recorded
        .samples
        .iter()
        .rfind(|sample| sample.role == "leader" && sample.time <= fault.time);
    fault.leader.as_ref().or(report.map(|sample| &sample.node))
}

fn has_only_stale_reads(results: &Results) -> bool {
    // An outage counts as the consequence of any other violation, but a stale read causes none.
    cause::signs(results).kinds == [kinds::STALE_READ] && outcome::symptoms(results).len() == 1
}

/// Returns those of its faults that were in force at this time, or had only just been healed.
fn faults_at<'a>(
    trade_off: &TradeOff,
    faults: &'a [FaultRecord],
    time: u64,
) -> impl Iterator<Item = &'a FaultRecord> {
    let begun = faults.iter().filter(move |record| {
        record.step == Step::Intend
            && record.time <= time
            && trade_off
                .during
                .iter()
                .any(|kind| kind == record.kind.name())
    });
    begun.filter(move |begun| {
        let is_end =
            |record: &&FaultRecord| record.fault == begun.fault && record.step == Step::Healed;
        let end = faults.iter().find(is_end);
        end.is_none_or(|end| time <= end.time + trade_off.afterwards.as_nanos() as u64)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::Verdict;
    use serde_json::json;
    use std::time::Duration;

    #[test]
    fn a_trade_off_excuses_stale_reads_and_nothing_beside_them() {
        for (check, anomaly, expected) in [
            ("linearizable-2", "stale-read", true),
            ("ledger", "lost-write", false),
            ("availability", "outage", false),
        ] {
            let verdicts = [("linearizable", "stale-read"), (check, anomaly)]
                .into_iter()
                .map(|(check, anomaly)| {
                    (
                        check.to_owned(),
                        Verdict::invalid("wrong")
                            .with("violation", json!({"anomaly": anomaly, "description": ""})),
                    )
                });
            let results = results::measure(&Recorded {
                verdicts: verdicts.collect(),
                ..Recorded::default()
            });
            assert_eq!(has_only_stale_reads(&results), expected, "{check}");
        }
    }

    #[test]
    fn it_applies_only_during_its_own_faults_and_shortly_afterwards() {
        let trade_off = TradeOff {
            during: vec!["partition".into()],
            afterwards: Duration::from_nanos(5),
            ..TradeOff::default()
        };
        let records = [
            (1, "intend", 10, "partition"),
            (1, "healed", 20, "partition"),
            (2, "intend", 30, "kill"),
        ];
        let faults = records.map(|(fault, step, time, kind)| {
            let record = json!({"fault": fault, "step": step, "time": time, "kind": kind, "targets": ["n1"]});
            serde_json::from_value::<FaultRecord>(record).unwrap()
        });
        let applies =
            [9, 10, 25, 26, 35].map(|time| faults_at(&trade_off, &faults, time).count() > 0);
        assert_eq!(applies, [false, true, true, false, false]);
    }

    #[test]
    fn it_excuses_no_server_that_the_fault_has_spared() {
        // n1 leads, and one server is isolated until 20 ms.
        let is_excused = |isolated: &str, node: &str, time_ms, needs_leader| {
            let links = ["n1", "n2", "n3"]
                .map(|peer| [(isolated, peer), (peer, isolated)])
                .concat();
            let story = json!({"faults": [{"effect": "cut-links", "links": links, "from_ms": 0, "to_ms": 20}]});
            let fault = json!({"fault": 1, "step": "intend", "time": 0, "kind": "partition", "targets": [isolated]});
            let read = StaleRead {
                node: &node.into(),
                time_ms,
                story: &serde_json::from_value(story).unwrap(),
            };
            read.may_follow_from(
                &serde_json::from_value(fault).unwrap(),
                Some(&"n1".into()),
                needs_leader,
            )
        };
        assert!(is_excused("n1", "n1", 10.0, true));
        assert!(!is_excused("n1", "n2", 10.0, false));
        assert!(is_excused("n1", "n2", 21.0, true));
        assert!(!is_excused("n3", "n1", 10.0, false) && !is_excused("n3", "n2", 21.0, false));
        assert!(is_excused("n3", "n3", 10.0, false) && !is_excused("n3", "n3", 10.0, true));
    }
}
