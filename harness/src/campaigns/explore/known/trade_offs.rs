//! Recognizes the violations that a store documents as the price of its design (`trade-offs` in its description).

use super::super::cause;
use checker::Validity;
use checker::history::faults::{FaultRecord, Step};
use results::explore::{KnownFinding, Story, ViolationKind};
use results::{Recorded, Results};
use systems::System;
use systems::internal::{TradeOff, trade_offs};

const STALE_READ: &str = "Stale read";

/// Returns the trade-offs of a store as known findings.
pub(crate) fn entries(system: &dyn System) -> Vec<KnownFinding> {
    let entries = trade_offs(system).into_iter().map(|trade_off| {
        let mut known = KnownFinding::default();
        (known.name, known.title, known.issue) =
            (trade_off.name, trade_off.about, trade_off.source);
        (known.system, known.is_trade_off) = (system.name().to_owned(), true);
        known.matches.symptom = "wrong-data".into();
        known
    });
    entries.collect()
}

/// Returns the name of the trade-off that explains everything that is wrong with a run.
pub(in super::super) fn explaining(
    trade_offs: &[TradeOff],
    recorded: &Recorded,
    results: &Results,
) -> Option<String> {
    let violation = Story::new(recorded, 0)?.violation?;
    let time = (violation.time_ms * 1e6) as u64;
    let is_stale = violation.kind == ViolationKind::StaleRead && has_only_stale_reads(results);
    let mut trade_offs = trade_offs.iter().filter(|_| is_stale);
    let found = trade_offs.find(|trade_off| applies_at(trade_off, &recorded.faults, time))?;
    Some(found.name.clone())
}

fn has_only_stale_reads(results: &Results) -> bool {
    let mut checks = results.checks.iter();
    checks.all(|(check, verdict)| {
        verdict.valid != Validity::Invalid || cause::message(check, verdict) == STALE_READ
    })
}

/// Returns whether one of its faults was in force at this time, or had only just been healed.
fn applies_at(trade_off: &TradeOff, faults: &[FaultRecord], time: u64) -> bool {
    let mut begun = faults.iter().filter(|record| {
        record.step == Step::Intend
            && record.time <= time
            && trade_off.during.contains(&record.kind)
    });
    begun.any(|begun| {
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
        for (headlines, expected) in [
            (&["Stale read on n1: a", "Stale read on n2: b"][..], true),
            (&["Stale read on n1: a", "Lost write on n2: b"], false),
            (&["Stale read on n1: a", "Replicas differ: b"], false),
        ] {
            let verdicts = headlines.iter().map(|headline| {
                (
                    headline.to_string(),
                    Verdict::invalid("wrong").with("headline", *headline),
                )
            });
            let results = results::measure(&Recorded {
                verdicts: verdicts.collect(),
                ..Recorded::default()
            });
            assert_eq!(has_only_stale_reads(&results), expected, "{headlines:?}");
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
        let applies = [9, 10, 25, 26, 35].map(|time| applies_at(&trade_off, &faults, time));
        assert_eq!(applies, [false, true, true, false, false]);
    }
}
