//! Selects the checkers for a workload's model, and restricts them to the workload's own operations.

use crate::objects::ObjectKind;
use checker::explain::frontier::Frontier;
use checker::explain::sequential::Sequential;
use checker::explain::verify::{Limits, Refutation};
use checker::history::Operation;
use checker::store::BLOCK;
use checker::{
    Budget, Checker, Event, History, Key, Mop, OnlineChecker, Op, UnknownReason, Verdict,
};
use std::collections::BTreeMap;

/// Returns the checkers of a model from [`checker::checkers_for`].
pub(crate) fn for_model(model: &str) -> Vec<Box<dyn Checker>> {
    match checker::checkers_for(model) {
        // The `stats` check runs once for the whole run.
        Ok(checkers) => checkers
            .into_iter()
            .filter(|checker| checker.name() != "stats")
            .collect(),
        Err(_) => vec![Box::new(UnknownModel {
            model: model.to_owned(),
        })],
    }
}

/// Stands in for the checker of an unknown model, so that an unchecked history is never reported as valid.
struct UnknownModel {
    model: String,
}

impl Checker for UnknownModel {
    fn name(&self) -> &'static str {
        "nobody"
    }

    fn check(&self, _: &History, _: Budget) -> Verdict {
        Verdict::unknown(
            UnknownReason::Other,
            format!("no checker knows the model {}", self.model),
        )
    }
}

/// Passes a checker only the operations on keys in the given blocks, for histories of several workloads.
pub(crate) struct Scoped {
    pub blocks: Vec<i64>,
    pub checker: Box<dyn Checker>,
}

impl Checker for Scoped {
    fn name(&self) -> &'static str {
        self.checker.name()
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        self.checker.check(&self.scoped_history(history), budget)
    }

    fn decide(&self, history: &History, budget: Budget) -> checker::Validity {
        self.checker.decide(&self.scoped_history(history), budget)
    }

    fn object(&self) -> Option<&dyn Sequential> {
        self.checker.object().map(|_| self as &dyn Sequential)
    }

    fn online_checker(&self, budget: Budget) -> Option<Box<dyn OnlineChecker>> {
        Some(Box::new(ScopedOnline {
            blocks: self.blocks.clone(),
            checker: self.checker.online_checker(budget)?,
        }))
    }
}

impl Scoped {
    fn scoped_history(&self, history: &History) -> History {
        let scoped_history = history
            .events
            .iter()
            .filter(|event| concerns(&event.op, &self.blocks));
        with_events(history, scoped_history.cloned().collect())
    }

    /// Returns the checker's sequential model. Panics if it has none.
    fn model_object(&self) -> &dyn Sequential {
        self.checker
            .object()
            .expect("only used as a model if the checker has one")
    }
}

impl Sequential for Scoped {
    fn owns(&self, op: &Op) -> bool {
        concerns(op, &self.blocks) && self.model_object().owns(op)
    }

    fn partition(&self, op: &Op) -> Option<Key> {
        self.model_object().partition(op)
    }

    fn refute(&self, operations: &[Operation<'_>], limits: Limits) -> Refutation {
        self.model_object().refute(operations, limits)
    }

    fn frontier(&self, operations: &[Operation<'_>], culprit: usize) -> Option<Frontier> {
        self.model_object().frontier(operations, culprit)
    }
}

/// The online counterpart of [`Scoped`], which runs while the history is recorded.
struct ScopedOnline {
    blocks: Vec<i64>,
    checker: Box<dyn OnlineChecker>,
}

impl OnlineChecker for ScopedOnline {
    fn observe(&mut self, event: &Event) {
        if concerns(&event.op, &self.blocks) {
            self.checker.observe(event);
        }
    }

    fn early(&self) -> Option<&Verdict> {
        self.checker.early()
    }

    fn finish(self: Box<Self>) -> Verdict {
        self.checker.finish()
    }
}

/// Checks each object of this kind separately. This is much cheaper, and it is exact because no operation spans two
/// objects (linearizability is local: Herlihy and Wing 1990, theorem 1).
pub(crate) struct OneByOne {
    pub kind: ObjectKind,
    pub checker: Box<dyn Checker>,
}

impl Checker for OneByOne {
    fn name(&self) -> &'static str {
        self.checker.name()
    }

    /// Returns the worst verdict of all objects. Each gets an equal share of the time budget.
    fn check(&self, history: &History, budget: Budget) -> Verdict {
        let mut objects: BTreeMap<Option<i64>, Vec<Event>> = BTreeMap::new();
        for event in &history.events {
            let key = first_key(&event.op);
            let object = key.and_then(|key| self.kind.number(key));
            objects.entry(object).or_default().push(event.clone());
        }
        let count = objects.len();
        let object_budget = Budget {
            time: budget.time / count.max(1) as u32,
            ..budget
        };
        let mut worst = Verdict::valid();
        for events in objects.into_values() {
            let verdict = self
                .checker
                .check(&with_events(history, events), object_budget);
            if verdict.valid > worst.valid {
                worst = verdict;
            }
        }
        worst.with("objects", count)
    }
}

/// Returns a copy of the history with only these events.
fn with_events(history: &History, events: Vec<Event>) -> History {
    History {
        header: history.header.clone(),
        events,
        nemesis: history.nemesis.clone(),
        truncated: history.truncated,
        sessions_only: history.sessions_only,
        untimed: history.untimed,
        time_conflict: None,
    }
}

/// Returns whether an operation is on a key in one of the blocks, which are given by their first keys.
pub(crate) fn concerns(op: &Op, blocks: &[i64]) -> bool {
    match first_key(op) {
        Some(Key::Int(number)) => {
            let within = |first: &i64| (*first..first + BLOCK).contains(number);
            blocks.iter().any(within)
        }
        Some(Key::Text(_)) | None => false,
    }
}

/// Returns the key of an operation, or the first of several. All of them belong to one workload, and usually to one
/// object.
fn first_key(op: &Op) -> Option<&Key> {
    match op {
        Op::Transfer { from, .. } => Some(from),
        Op::ReadAll { keys } => keys.first(),
        Op::Txn { ops } => ops.first().map(Mop::key),
        op => op.key(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::registers::MULTI_REGISTER;
    use checker::{Phase, ProcessId, Validity};

    /// Accepts only a history of a single object with at most two events.
    struct SingleObjectChecker;

    impl Checker for SingleObjectChecker {
        fn name(&self) -> &'static str {
            "narrow"
        }

        fn check(&self, history: &History, _: Budget) -> Verdict {
            let numbers = history.events.iter().map(|event| {
                let key = first_key(&event.op).unwrap();
                MULTI_REGISTER.number(key)
            });
            let numbers: Vec<_> = numbers.collect();
            let is_single_object = numbers.windows(2).all(|pair| pair[0] == pair[1]);
            if is_single_object && numbers.len() <= 2 {
                Verdict::valid()
            } else {
                Verdict::invalid(format!("{numbers:?}"))
            }
        }
    }

    fn history(keys: &[i64]) -> History {
        let events = keys.iter().zip(0..).map(|(key, index)| Event {
            index,
            time: index,
            process: ProcessId(index),
            phase: Phase::Invoke,
            op: Op::ReadAll {
                keys: [Key::Int(MULTI_REGISTER.first_key + key)].into(),
            },
        });
        History {
            events: events.collect(),
            ..History::default()
        }
    }

    #[test]
    fn objects_are_checked_separately_and_the_worst_verdict_wins() {
        let checker = OneByOne {
            kind: MULTI_REGISTER,
            checker: Box::new(SingleObjectChecker),
        };
        let check = |keys: &[i64]| checker.check(&history(keys), Budget::default());
        // Each object has three keys.
        let verdict = check(&[0, 3, 2, 7, 5]);
        assert_eq!(verdict.valid, Validity::Valid);
        assert_eq!(verdict.details()["objects"], 3);
        let verdict = check(&[0, 3, 4, 5]);
        assert_eq!(verdict.valid, Validity::Invalid);
        assert_eq!(verdict.reason, "[Some(1), Some(1), Some(1)]");
    }

    #[test]
    fn an_unknown_model_gives_an_unknown_verdict() {
        let checkers = for_model("dreams");
        let verdict = checkers[0].check(&History::default(), Budget::default());
        assert_eq!(verdict.valid, Validity::Unknown);
        assert_eq!(verdict.reason, "no checker knows the model dreams");
    }
}
