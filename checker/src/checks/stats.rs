//! Outcomes operation outcomes. The verdict is unknown if some kind of operation never succeeded.

use crate::history::Operation;
use crate::verdict::{Budget, Checker, Verdict};
use crate::{History, Op, Phase, Ret};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

/// Maximum number of error reasons to list individually.
const MAX_REASONS: usize = 10;
/// Maximum number of characters of a reason.
const MAX_REASON_CHARS: usize = 160;
/// The reason reported for an operation that has no completion.
const OPEN: &str = "not ended when the history ended";

const ONLY_NIL_READS: &str =
    "every successful read returned nil and was ignored; --nil-reads seen checks them";

/// Returns the unknown verdict for a check in which no operation counts as successful.
pub(crate) fn nothing_succeeded(has_ignored_nil_reads: bool) -> Verdict {
    Verdict::too_little_data(if has_ignored_nil_reads {
        ONLY_NIL_READS
    } else {
        "no operation of this model succeeded, so nothing was checked"
    })
}

/// The outcome counts for one kind of operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcomes {
    pub ok: u64,
    pub fail: u64,
    /// Operations with an unknown outcome, including those still pending at the end of the history.
    pub info: u64,
}

/// A checker that returns unknown if there are no operations or some kind of operation never succeeded, and valid
/// otherwise.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stats;

/// Outcomes the outcomes of each kind of operation.
pub fn counts<'a>(operations: &[Operation<'a>]) -> BTreeMap<&'static str, Outcomes> {
    // There are few kinds, so a linear search is faster than a map.
    let mut kinds: Vec<(&'static str, Outcomes)> = Vec::new();
    for operation in operations {
        let name = operation.op().name();
        let at = kinds.iter().position(|(kind, _)| *kind == name);
        let at = at.unwrap_or_else(|| {
            kinds.push((name, Outcomes::default()));
            kinds.len() - 1
        });
        let counts = &mut kinds[at].1;
        match operation.completion.map(|event| &event.phase) {
            Some(Phase::Ok(_)) => counts.ok += 1,
            Some(Phase::Fail(_)) => counts.fail += 1,
            _ => counts.info += 1,
        }
    }
    kinds.into_iter().collect()
}

/// Outcomes unsuccessful operations by the reason that their client reported. Rare reasons are grouped under `others`.
pub fn errors(operations: &[Operation<'_>]) -> BTreeMap<String, Outcomes> {
    let mut reasons: HashMap<&str, Outcomes> = HashMap::new();
    for operation in operations {
        match operation.completion.map(|event| &event.phase) {
            Some(Phase::Ok(_)) => {}
            Some(Phase::Fail(reason)) => reasons.entry(&reason.0).or_default().fail += 1,
            Some(Phase::Info(reason)) => reasons.entry(&reason.0).or_default().info += 1,
            _ => reasons.entry(OPEN).or_default().info += 1,
        }
    }
    let mut reasons: Vec<(&str, Outcomes)> = reasons.into_iter().collect();
    reasons.sort_by_key(|(reason, counts)| (Reverse(counts.fail + counts.info), *reason));
    let mut errors: BTreeMap<String, Outcomes> = BTreeMap::new();
    for (position, (reason, counts)) in reasons.into_iter().enumerate() {
        let reason = if position < MAX_REASONS {
            text::shown::abbreviate(reason, MAX_REASON_CHARS)
        } else {
            "others".into()
        };
        let errors = errors.entry(reason.into_owned()).or_default();
        errors.fail += counts.fail;
        errors.info += counts.info;
    }
    errors
}

impl Checker for Stats {
    fn name(&self) -> &'static str {
        "stats"
    }

    fn covers(&self, _op: &Op, _ret: Option<&Ret>) -> bool {
        false
    }

    fn check(&self, history: &History, _budget: Budget) -> Verdict {
        let operations = match history.operations() {
            Ok(operations) => operations,
            Err(error) => return Verdict::malformed(error),
        };
        let errors = errors(&operations);
        let counts = counts(&operations);
        let no_read_succeeded = counts.get("read").is_some_and(|reads| reads.ok == 0);
        verdict(
            &counts,
            errors,
            no_read_succeeded && operations.iter().any(Operation::is_ignored_nil_read),
        )
    }
}

pub(crate) fn verdict(
    counts: &BTreeMap<&'static str, Outcomes>,
    errors: BTreeMap<String, Outcomes>,
    has_ignored_nil_reads: bool,
) -> Verdict {
    let operations: u64 = counts
        .values()
        .map(|counts| counts.ok + counts.fail + counts.info)
        .sum();
    let never_succeeded: Vec<&str> = counts
        .iter()
        .filter(|(_, counts)| counts.ok == 0)
        .map(|(name, _)| *name)
        .collect();
    let verdict = if operations == 0 {
        Verdict::too_little_data("the history has no operations")
    } else if never_succeeded.is_empty() {
        Verdict::valid()
    } else if has_ignored_nil_reads && never_succeeded.contains(&"read") {
        let others = never_succeeded.iter().filter(|name| **name != "read");
        let others: String = others
            .map(|name| format!("; no {name} ever succeeded"))
            .collect();
        Verdict::too_little_data(format!("{ONLY_NIL_READS}{others}"))
    } else {
        Verdict::too_little_data(format!(
            "no {} ever succeeded",
            never_succeeded.join(", no ")
        ))
    };
    let mut verdict = verdict.with("operations", operations);
    let outcomes = counts
        .iter()
        .map(|(name, outcomes)| ((*name).to_owned(), *outcomes));
    verdict.counts.outcomes = Some(outcomes.collect());
    if errors.is_empty() {
        return verdict;
    }
    let errors = errors.into_iter().map(|(reason, counts)| {
        let counts = json!({"fail": counts.fail, "info": counts.info});
        (reason, counts)
    });
    verdict.with("errors", errors.collect::<serde_json::Map<_, _>>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Event, Key, ProcessId, Reason};

    /// Checks a history of sequential reads with the given completions. `None` leaves a read pending.
    fn verdict(ends: Vec<Option<Phase>>) -> Verdict {
        let mut history = History::default();
        for (process, end) in ends.into_iter().enumerate() {
            for phase in [Some(Phase::Invoke), end].into_iter().flatten() {
                let index = history.events.len() as u64;
                history.events.push(Event {
                    index,
                    time: index,
                    process: ProcessId(process as u64),
                    phase,
                    op: Op::Read { key: Key::Int(1) },
                });
            }
        }
        Stats.check(&history, Budget::default())
    }

    #[test]
    fn unsuccessful_operations_are_counted_by_reason() {
        let fail = |reason: &str| Some(Phase::Fail(Reason::new(reason)));
        let info = |reason: &str| Some(Phase::Info(Reason::new(reason)));
        let ended = "client: the program ended before it answered";
        let mut ends = vec![info(ended), info(ended), fail("refused"), fail(ended), None];
        let errors = verdict(ends.clone()).details()["errors"].clone();
        assert_eq!(errors[ended], json!({"fail": 1, "info": 2}));
        assert_eq!(errors["refused"], json!({"fail": 1, "info": 0}));
        assert_eq!(errors[OPEN], json!({"fail": 0, "info": 1}));
        // Rare reasons are grouped when there are too many.
        ends.extend((0..MAX_REASONS).map(|number| fail(&format!("status {number}"))));
        let errors = verdict(ends).details()["errors"].clone();
        assert_eq!(errors.as_object().unwrap().len(), MAX_REASONS + 1);
        assert_eq!(errors["others"], json!({"fail": 3, "info": 0}));
        let all_succeeded = verdict(vec![Some(Phase::Ok(Ret::Done))]);
        assert!(!all_succeeded.details().contains_key("errors"));
    }
}
