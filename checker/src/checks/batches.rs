//! Atomic batches: a transaction that appends to several lists is in all of them or in none, even if it was never acknowledged.
//!
//! The lists are read one at a time, so a store needs no multi-key reads. Half of a batch is proved by a read that has one
//! of its elements, and a later read that lacks another. Otherwise each list is checked as a [ledger](super::ledger).

use super::ledger::Ledger;
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::verdict::{Budget, Checker, Verdict};
use crate::violation::Anomaly;
use crate::{Event, History, Key, Mop, Op, Phase, Ret, Validity};
use std::collections::{BTreeMap, HashMap, HashSet};

pub(super) static DEFINITION: Definition = Definition {
    name: "batches",
    help: "transactions of appends, and list; a transaction must be in all of its lists or in none",
    property: "Each batch appended to several lists at once. No batch is visible in part, and every acknowledged one has survived.",
    reads: Reads::Returning(ReadShape::List),
    confirm: None,
    create: Create::Plain(|| Box::new(Batches)),
};

struct Batches;

impl Checker for Batches {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        matches!(op, Op::List { .. } | Op::Append { .. }) || !appends(op).is_empty()
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        if let Some(verdict) = half_batch(history) {
            return verdict;
        }
        let verdicts = Vec::from_iter(
            by_list(history)
                .into_values()
                .map(|list| Ledger::new().check(&list, budget)),
        );
        let acknowledged = |verdict: &Verdict| verdict.counts.acknowledged;
        let total: u64 = verdicts.iter().filter_map(acknowledged).sum();
        // A list without an acknowledged append is unknown by itself.
        let decisive = verdicts.into_iter().filter(|verdict| {
            verdict.valid == Validity::Invalid || acknowledged(verdict) != Some(0)
        });
        match decisive.rev().max_by_key(|verdict| verdict.valid) {
            Some(worst) if worst.valid != Validity::Valid => worst,
            Some(_) => Verdict::valid().with_acknowledged(total),
            None => Verdict::too_little_data("no batch was acknowledged").with_acknowledged(0),
        }
    }
}

/// Returns the steps of a transaction that only appends, and nothing for any other operation.
fn appends(op: &Op) -> Vec<(&Key, i64)> {
    let Op::Txn { ops } = op else {
        return Vec::new();
    };
    let appends = ops.iter().map(|step| match step {
        Mop::Append { key, value } => Some((key, *value)),
        _ => None,
    });
    appends.collect::<Option<_>>().unwrap_or_default()
}

fn half_batch(history: &History) -> Option<Verdict> {
    let operations = history.operations().ok()?;
    // For each element, the first completion of a read that has it. For each list, the read that was invoked last.
    let (mut first_seen, mut last_reads) = (HashMap::new(), HashMap::new());
    for operation in &operations {
        if let Some(Event {
            index,
            op: Op::List { key },
            phase: Phase::Ok(Ret::List(elements)),
            ..
        }) = operation.completion
        {
            for element in elements {
                let first = first_seen.entry((key, *element)).or_insert(*index);
                *first = (*first).min(*index);
            }
            last_reads.insert(key, (operation.invocation.index, elements));
        }
    }
    let present: HashSet<_> = last_reads
        .iter()
        .flat_map(|(key, (_, elements))| elements.iter().map(|element| (*key, *element)))
        .collect();
    operations.iter().find_map(|operation| {
        let (kept, missing): (Vec<_>, Vec<_>) = appends(&operation.invocation.op).into_iter().partition(|append| present.contains(append));
        let (key, value) = *kept.iter().min_by_key(|append| first_seen[*append])?;
        let seen = first_seen[&(key, value)];
        let (other, other_value) = *missing.iter().find(|(other, _)| last_reads.get(other).is_some_and(|(invoked, _)| *invoked > seen))?;
        let violation = Anomaly::PartialBatch.seen(format!("the transaction at {:.3} s left {value} in list {key}, but not {other_value} in list {other}",
            operation.invocation.time as f64 / 1e9));
        Some(violation.verdict().with_operations([operation.invocation.index, seen, last_reads[other].0]))
    })
}

/// Returns the history of each list, in which a batch is a single append.
fn by_list(history: &History) -> BTreeMap<&Key, History> {
    let mut lists = BTreeMap::<_, History>::new();
    for event in &history.events {
        if let Op::List { key } | Op::Append { key, .. } = &event.op {
            lists.entry(key).or_default().events.push(event.clone());
        }
        for (key, value) in appends(&event.op) {
            let phase = match &event.phase {
                Phase::Ok(_) => Phase::Ok(Ret::Done),
                other => other.clone(),
            };
            let op = Op::Append {
                key: key.clone(),
                value,
            };
            lists.entry(key).or_default().events.push(Event {
                phase,
                op,
                ..*event
            });
        }
    }
    lists
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MopResult, ProcessId, Reason};

    /// Checks a batch that appends 7 to the lists 1 and 2, and then reads that do or do not return it.
    fn check(is_acknowledged: bool, reads: &[(i64, bool)]) -> Verdict {
        let ops = [1, 2]
            .map(|key: i64| Mop::Append {
                key: key.into(),
                value: 7,
            })
            .into();
        let outcome = if is_acknowledged {
            Phase::Ok(Ret::Txn(vec![MopResult::Done; 2].into()))
        } else {
            Phase::Info(Reason::new("timeout"))
        };
        let reads = reads.iter().map(|(key, has)| {
            (
                Op::List { key: (*key).into() },
                Phase::Ok(Ret::List(Vec::from_iter(has.then_some(7)))),
            )
        });
        let mut history = History::default();
        for (process, (op, outcome)) in
            (0..).zip([(Op::Txn { ops }, outcome)].into_iter().chain(reads))
        {
            for phase in [Phase::Invoke, outcome] {
                let index = history.events.len() as u64;
                history.events.push(Event {
                    index,
                    time: index,
                    process: ProcessId(process),
                    phase,
                    op: op.clone(),
                });
            }
        }
        Batches.check(&history, Budget::default())
    }

    #[test]
    fn an_unacknowledged_batch_is_whole_or_absent_and_may_arrive_late() {
        for (first, second) in [(true, true), (false, false), (false, true)] {
            assert_eq!(
                check(false, &[(1, first), (2, second)]).reason,
                "no batch was acknowledged"
            );
        }
        assert!(
            check(false, &[(1, true), (2, false)])
                .reason
                .starts_with("half a batch")
        );
    }

    #[test]
    fn an_acknowledged_batch_must_survive() {
        assert_eq!(check(true, &[(1, true), (2, true)]).valid, Validity::Valid);
        assert_eq!(
            check(true, &[(1, false), (2, false)]).valid,
            Validity::Invalid
        );
    }
}
