//! Checks linearizability against a user-defined model with its own input and output types.

use super::{Call, CheckResult, Recorder, history};
use crate::history::Operation;
use crate::history::jsonl::SINGLE_KEY;
use crate::linearizability::Linearizable;
use crate::linearizability::explain::limits;
use crate::linearizability::search::Limits;
use crate::model::Model;
use crate::{Budget, Checker, Event, History, Key, Op, Phase, Ret, Validity, Value, explain};
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::Instant;

/// The sequential behavior of an object. The implementing type holds its state.
pub trait Specification: Clone + Eq + Hash + Debug + Send + Sync + 'static {
    type Input: Debug + Send + Sync + 'static;
    type Output: PartialEq + Debug + Send + Sync + 'static;

    /// Performs a call. Must be deterministic.
    fn apply(&mut self, input: &Self::Input) -> Self::Output;

    /// Returns the key of a call. Calls with different keys must not affect each other. Each key is checked separately
    /// from the initial state, which is much faster.
    fn key(_input: &Self::Input) -> Key {
        SINGLE_KEY
    }

    /// Returns whether a call never changes the state. Such calls are omitted from a counterexample that does not need
    /// them.
    fn is_read(_input: &Self::Input) -> bool {
        false
    }
}

/// Adapts a [`Specification`] to a [`Model`] of [`Op::Call`] operations.
struct SpecificationModel<S: Specification> {
    state: S,
    calls: Arc<[Call<S::Input, S::Output>]>,
}

impl<S: Specification> Clone for SpecificationModel<S> {
    fn clone(&self) -> Self {
        Self {
            state: self.state.clone(),
            calls: Arc::clone(&self.calls),
        }
    }
}

impl<S: Specification> PartialEq for SpecificationModel<S> {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state
    }
}

impl<S: Specification> Eq for SpecificationModel<S> {}

impl<S: Specification> Hash for SpecificationModel<S> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state.hash(hasher);
    }
}

impl<S: Specification> Debug for SpecificationModel<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state.fmt(f)
    }
}

impl<S: Specification> Model for SpecificationModel<S> {
    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        let Op::Call { id, is_read, .. } = op else {
            return None;
        };
        let (call, mut state) = (&self.calls[*id], self.state.clone());
        let output = state.apply(&call.input);
        assert!(
            !is_read || state == self.state,
            "is_read returned true for {:?}, but that call changes the state",
            call.input
        );
        (ret.is_none() || call.output == Some(output)).then(|| Self {
            state,
            calls: Arc::clone(&self.calls),
        })
    }

    /// Estimates a state's heap usage from the number of bytes that it hashes.
    fn memory(&self) -> usize {
        struct Length(usize);
        impl Hasher for Length {
            fn write(&mut self, bytes: &[u8]) {
                self.0 += bytes.len();
            }
            fn finish(&self) -> u64 {
                self.0 as u64
            }
        }
        let mut length = Length(0);
        self.hash(&mut length);
        size_of::<Self>() + 2 * length.0
    }

    fn describe(&self) -> String {
        format!("{:?}", self.state)
    }
}

impl<I: Debug + Send + Sync + 'static, O: PartialEq + Debug + Send + Sync + 'static>
    Recorder<I, O>
{
    /// Checks whether some order of the calls respects real time and yields the same outputs when applied to `initial`.
    pub fn check_linearizable<S: Specification<Input = I, Output = O>>(
        self,
        initial: S,
    ) -> CheckResult {
        let budget = self.budget;
        let model = SpecificationModel {
            state: initial,
            calls: self.into_calls().into(),
        };
        let op = |id, input: &I, text| Op::Call {
            key: S::key(input),
            id,
            is_read: S::is_read(input),
            text,
        };
        // Skip formatting the inputs and outputs unless there is a violation.
        let unlabeled = history(
            &model.calls,
            |id, input| op(id, input, Arc::default()),
            |_| Ret::Done,
        );
        let verdict = checker(&model).check(&unlabeled, budget);
        let (events, calls) = (unlabeled.events.len(), model.calls.len());
        if verdict.valid != Validity::Invalid {
            return CheckResult::unexplained(NAME, events, verdict);
        }
        let mut labeled = history(
            &model.calls,
            |id, input| op(id, input, format!("{input:?}").into()),
            |output| Ret::Value(Value::Text(format!("{output:?}").into())),
        );
        let key = &verdict.witness.key;
        labeled
            .events
            .retain(|event| key.is_none() || event.op.key() == key.as_ref());
        let deadline = budget
            .deadline(Instant::now())
            .min(Instant::now() + explain::DEFAULT_TIME_LIMIT);
        truncate_at_violation(&mut labeled, &model, deadline, budget.memory);
        let (settled, model) =
            settled(&labeled, &model, limits(deadline, budget.memory)).unwrap_or((0, model));
        labeled.events.drain(..2 * settled);
        let mut result = CheckResult::new(&labeled, NAME, &[Box::new(checker(&model))], budget);
        if result.validity() != Validity::Invalid {
            return CheckResult::unexplained(NAME, events, verdict);
        }
        result.amend(|explanation| {
            explanation.core.total = calls;
            // The command line cannot load this model, so a history file would be useless.
            explanation.history.clear();
            if settled > 0 {
                let remark = format!("they start from {model:?}, the state after every legal order of the earlier calls on this key ({settled} in total)");
                explanation.core.remarks.insert(0, remark);
            }
        });
        result
    }

    /// Panics unless the calls are shown to be linearizable; see [`CheckResult::assert`].
    #[track_caller]
    pub fn assert_linearizable<S: Specification<Input = I, Output = O>>(self, initial: S) {
        self.check_linearizable(initial).assert();
    }
}

const NAME: &str = "linearizable";

fn checker<M: Model>(initial: &M) -> Linearizable<M> {
    Linearizable::new(initial.clone(), |_| true)
}

/// Truncates the history to its shortest invalid prefix, as far as the deadline allows.
fn truncate_at_violation<M: Model + 'static>(
    history: &mut History,
    model: &M,
    deadline: Instant,
    memory: usize,
) {
    let (mut good, mut bad) = (0, history.events.len());
    while good + 1 < bad && Instant::now() < deadline {
        let middle = good.midpoint(bad);
        let prefix = History {
            events: history.events[..middle].to_vec(),
            ..History::default()
        };
        let time = deadline.saturating_duration_since(Instant::now()) / 2;
        match checker(model).decide(&prefix, Budget { time, memory }) {
            Validity::Invalid => bad = middle,
            _ => good = middle,
        }
    }
    history.events.truncate(bad);
}

/// Finds the longest prefix of calls that all complete before the remaining calls begin and that yield the same state
/// in every legal order. Returns its length and that state. The history is legal if and only if the remaining calls are
/// legal from that state.
fn settled<M: Model>(history: &History, model: &M, limits: Limits) -> Option<(usize, M)> {
    let operations = history.operations().ok()?;
    let limits = Limits {
        configurations: u64::MAX,
        ..limits
    };
    // Keep the last write out of the prefix, because the violation contradicts it.
    let culprit = operations
        .iter()
        .max_by_key(|operation| operation.completed_at)?;
    let last_write = operations.iter().rposition(|operation| {
        operation.is_ok()
            && !operation.op().is_read_only()
            && operation.completed_at < Some(culprit.invoked_at)
    })?;
    let quiescent_points = (1..=last_write)
        .rev()
        .filter(|count| operations[*count].invoked_at == 2 * count);
    quiescent_points
        .take_while(|_| Instant::now() < limits.deadline)
        .find_map(|count| {
            let next = operations[count];
            let completion = Event {
                phase: Phase::Ok(Ret::Done),
                ..next.invocation.clone()
            };
            let probe = Operation {
                completion: Some(&completion),
                completed_at: Some(next.invoked_at + 1),
                ..next
            };
            let with_probe = [&operations[..count], &[probe]].concat();
            let (mut placements, is_exhaustive) =
                checker(model).placements(&with_probe, &probe, 2, limits);
            Some((count, placements.pop().filter(|_| is_exhaustive)?.state))
        })
}
