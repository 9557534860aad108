//! Explains why a history is not linearizable, in terms of the operations that contradict each other.
//!
//! A binary search finds the shortest prefix of the history that is not linearizable. The operation whose completion
//! ends that prefix is the *culprit*: everything before that completion has a linearization. [`possible`] uses the
//! search to find what the culprit could have returned instead, and [`mod@involved`] selects the other operations to
//! mention.
//!
//! All of this checks the object many times. A long history is therefore first reduced to a small part that is not
//! linearizable either: the [`neighbourhood`] of the point where the search got stuck.

mod involved;
mod neighbourhood;
pub(crate) mod possible;

use self::involved::{Involved, involved};
use self::possible::Possible;
use super::search::{Limits, SearchOutcome, SearchResult, first_try};
use super::{Linearizable, Object, any_succeeded, objects};
use crate::explain::claims::bounds;
use crate::explain::frontier::{Frontier, frontier};
use crate::explain::sequential::Sequential;
use crate::explain::traces::Traces;
use crate::explain::verify::{self, Refutation};
use crate::explain::wording::describe;
use crate::findings::registers::observed;
use crate::findings::{completions, ms};
use crate::history::Operation;
use crate::model::Model;
use crate::verdict::{Budget, Culprit, Verdict};
use crate::{History, Key, Op, Ret, Validity, Value};
use serde_json::{Value as Json, json};
use std::time::{Duration, Instant};

/// Maximum time to spend on an explanation. It counts against the budget of the check.
const MAX_TIME: Duration = Duration::from_secs(10);
/// Limits for each search that an explanation runs.
const MAX_CONFIGURATIONS: u64 = 20_000;
const MAX_MEMORY: usize = 32 << 20;
/// Number of operations to show from the end of the linearization before the violation.
const MAX_SHOWN: usize = 12;
/// Configuration limit for a search over a whole object. An object that was refuted without a search may still need one
/// for its prefixes.
const MAX_WHOLE_CONFIGURATIONS: u64 = 2_000;
/// Maximum number of operations for which an object is explained as a whole.
const MAX_WHOLE_OPERATIONS: usize = 1_000;

/// The remark on an operation that observed the empty string where nil was possible.
pub(super) const EMPTY_STRING_HINT: &str =
    "; if a missing key reads as the empty string, use the model key-value=\"\"";

pub(super) fn observed_empty_string(operation: &Operation<'_>) -> bool {
    let empty = Value::from("");
    observed(operation)
        .iter()
        .any(|(_, value)| **value == empty)
}

/// Returns the limits for each search of an explanation, capped by the remaining budget of the check.
pub fn limits(deadline: Instant, memory: usize) -> Limits {
    Limits {
        deadline: deadline.min(Instant::now() + MAX_TIME),
        memory: memory.min(MAX_MEMORY),
        configurations: MAX_CONFIGURATIONS,
        tried: 0,
    }
}

impl<M: Model> Linearizable<M> {
    /// Builds the verdict for an object that is not linearizable.
    pub(super) fn explain(
        &self,
        object: &Object<'_>,
        found: &SearchResult,
        limits: Limits,
    ) -> Verdict {
        let operations = &object.operations;
        // An object that was hard to refute is also hard to explain as a whole.
        let is_easy = found.configurations <= first_try(operations.len());
        if operations.len() <= MAX_WHOLE_OPERATIONS && is_easy {
            let limits = Limits {
                configurations: MAX_WHOLE_CONFIGURATIONS,
                ..limits
            };
            if let Some(verdict) =
                self.explain_part(object, object, None, found.near.last().copied(), limits)
            {
                return verdict;
            }
        }
        let contradiction = if found.near.is_empty() {
            self.initial.contradiction(operations)
        } else {
            Vec::new()
        };
        let is_known = !contradiction.is_empty();
        let contradiction = contradiction.into_iter().map(|at| at as u32);
        let near: Vec<u32> = found.near.iter().copied().chain(contradiction).collect();
        let traces = Traces::under::<M>(operations);
        let part = if is_known {
            self.required(object, &traces, &near, limits)
        } else {
            None
        };
        let part = part.or_else(|| self.neighbourhood(object, &traces, &near, limits));
        let verdict =
            part.and_then(|part| self.explain_part(object, &part, Some(&traces), None, limits));
        verdict.unwrap_or_else(|| name_suspects(object, &near))
    }

    /// Explains a non-linearizable part of an object, or the whole object if `traces` is `None`. Returns `None` if a
    /// limit is reached.
    fn explain_part(
        &self,
        object: &Object<'_>,
        part: &Object<'_>,
        traces: Option<&Traces<'_, '_>>,
        suspect: Option<u32>,
        limits: Limits,
    ) -> Option<Verdict> {
        let (culprit, order) = self.find_culprit(part, suspect, limits)?;
        let culprit = &part.operations[culprit];
        let possible = match (self.initial.value(), traces) {
            (Some(_), None) => self.possible_values(object, culprit, limits),
            (Some(_), Some(traces)) => {
                let latest = Self::latest(object, traces, culprit);
                latest.map_or_else(Possible::default, |latest| {
                    self.possible_values(&latest, culprit, limits)
                })
            }
            (None, None) => self.possible_states(object, culprit, limits),
            // The state depends on everything before the part, so it is unknown.
            (None, Some(_)) => Possible::default(),
        };
        let shown = order.len().saturating_sub(MAX_SHOWN);
        let last = order[shown..].iter();
        let last: Vec<Json> = last
            .map(|at| json!(describe(&part.operations[*at as usize])))
            .collect();
        let involved = involved(object, culprit, possible.values.first());
        let verdict = refuted(object, culprit, &possible, &involved)
            .with("possible", json!(possible.values))
            .with("linearized_last", last);
        let verdict = match traces {
            None => verdict.with("linearized", order.len()),
            Some(_) => verdict,
        };
        Some(if possible.states.is_empty() {
            verdict
        } else {
            verdict.with("states", possible.states)
        })
    }

    /// Returns the validity without an explanation, for callers that check many histories, such as shrinking.
    pub(super) fn decide_only(&self, history: &History, budget: Budget) -> Validity {
        match history.operations() {
            Ok(operations) => self.decide_operations(&operations, budget),
            Err(_) => Validity::Unknown,
        }
    }

    /// Like [`check_operations`](Self::check_operations), but without an explanation.
    pub(crate) fn decide_operations(
        &self,
        operations: &[Operation<'_>],
        budget: Budget,
    ) -> Validity {
        let objects = objects::<M>(operations, |op| (self.owns)(op));
        let results = self.check_objects(&objects, budget.deadline(Instant::now()), budget.memory);
        let any = |predicate: fn(&SearchOutcome) -> bool| {
            results.iter().any(|found| predicate(&found.outcome))
        };
        if any(|outcome| *outcome == SearchOutcome::NotLinearizable) {
            Validity::Invalid
        } else if !any_succeeded(&objects)
            || any(|outcome| matches!(outcome, SearchOutcome::OutOf(_)))
        {
            Validity::Unknown
        } else {
            Validity::Valid
        }
    }

    /// Finds the first operation whose completion makes the history non-linearizable. Returns it with a linearization
    /// of the prefix before that completion.
    fn find_culprit(
        &self,
        object: &Object<'_>,
        suspect: Option<u32>,
        limits: Limits,
    ) -> Option<(usize, Vec<u32>)> {
        let completions = completions(&object.operations);
        let before = |end: usize| {
            self.check_object(&object.operations, end as u32, limits)
                .outcome
        };
        // It is usually the operation at which the search got stuck.
        if let Some(&(end, at)) = completions
            .iter()
            .find(|(_, at)| Some(*at as u32) == suspect)
            && let SearchOutcome::Linearizable(order) = before(end)
            && before(end + 1) == SearchOutcome::NotLinearizable
        {
            return Some((at, order));
        }
        // Every prefix of a linearizable history is linearizable, so binary search finds the first prefix that is not.
        // The whole history is known not to be.
        let (mut good, mut bad) = (0, completions.len().checked_sub(1)?);
        while good < bad {
            let middle = good + (bad - good) / 2;
            match before(completions[middle].0 + 1) {
                SearchOutcome::Linearizable(_) => good = middle + 1,
                SearchOutcome::NotLinearizable => bad = middle,
                SearchOutcome::OutOf(_) => return None,
            }
        }
        let (end, at) = completions[bad];
        Some(match before(end) {
            SearchOutcome::Linearizable(order) => (at, order),
            _ => (at, Vec::new()),
        })
    }
}

impl<M: Model + 'static> Sequential for Linearizable<M> {
    fn owns(&self, op: &Op) -> bool {
        (self.owns)(op)
    }

    fn partition(&self, op: &Op) -> Option<Key> {
        M::partition(op)
    }

    fn is_traceable(&self) -> bool {
        M::TRACEABLE
    }

    fn refute(&self, operations: &[Operation<'_>], limits: verify::Limits) -> Refutation {
        verify::refute(&self.initial, operations, limits)
    }

    fn frontier(&self, operations: &[Operation<'_>], culprit: usize) -> Option<Frontier> {
        frontier(&self.initial, operations, culprit)
    }
}

/// Builds the verdict that `culprit` cannot be linearized, mentioning the other operations involved.
fn refuted(
    object: &Object<'_>,
    culprit: &Operation<'_>,
    possible: &Possible,
    involved: &Involved<'_, '_>,
) -> Verdict {
    let instead = possible.instead(culprit);
    let instead = instead.or_else(|| counter_range(object, culprit));
    let instead =
        instead.unwrap_or_else(|| ", which no order of the preceding operations allows".into());
    let mut reason = format!(
        "{} is not linearizable: {}{instead}",
        object.name(),
        describe(culprit),
    );
    for operation in &involved.operations {
        reason.push_str(&format!("; {}", describe(operation)));
    }
    if let Some(note) = &involved.note {
        reason.push_str(&format!("; {note}"));
    }
    // Without a list of the possible values, the sign is that nothing wrote the empty string.
    let may_be_nil = match &possible.values[..] {
        [] => involved.note.is_some(),
        values => values.contains(&Value::Nil),
    };
    if may_be_nil && observed_empty_string(culprit) {
        reason.push_str(EMPTY_STRING_HINT);
    }
    let named = involved.operations.iter().copied().chain([culprit]);
    let named: Vec<u64> = named.map(|operation| operation.invocation.index).collect();
    let mut verdict = Verdict::invalid(reason)
        .with_key(object.key.clone())
        .with_operations(named);
    verdict.witness.culprit = Some(to_culprit(culprit));
    verdict
}

/// Describes the range that a counter read could have returned, if its result is outside that range.
fn counter_range(object: &Object<'_>, culprit: &Operation<'_>) -> Option<String> {
    let Some(Ret::Value(Value::Int(seen))) = culprit.ret() else {
        return None;
    };
    let is_added_to = object
        .operations
        .iter()
        .any(|operation| matches!(operation.op(), Op::Add { .. }));
    let (lower, upper) = bounds(culprit, &object.operations);
    let outside = !(lower..=upper).contains(&i128::from(*seen));
    (is_added_to && outside).then(|| {
        if lower == upper {
            format!(", but could only have read {lower}")
        } else {
            format!(", but could only have read {lower} to {upper}")
        }
    })
}

fn to_culprit(operation: &Operation<'_>) -> Culprit {
    Culprit {
        process: operation.invocation.process.0,
        f: operation.op().name().to_owned(),
        text: describe(operation),
        invoked_ms: ms(operation.invocation.time),
        completed_ms: operation.completion.map(|event| ms(event.time)),
        index: operation.completion.map(|event| event.index),
    }
}

/// Builds a verdict that only names the conflicting operations, for when a full explanation would take too long.
fn name_suspects(object: &Object<'_>, near: &[u32]) -> Verdict {
    let near = near.iter().map(|at| &object.operations[*at as usize]);
    let mut near: Vec<&Operation<'_>> = near.collect();
    near.sort_by_key(|operation| operation.succeeded_at());
    let Some(culprit) = near.pop().filter(|operation| operation.is_ok()) else {
        return Verdict::invalid(format!(
            "{} is not linearizable; the search for a minimal counterexample ran out of time",
            object.name()
        ))
        .with_key(object.key.clone());
    };
    let mut involved = involved(object, culprit, None);
    let known: Vec<usize> = involved
        .operations
        .iter()
        .map(|operation| operation.invoked_at)
        .collect();
    near.retain(|operation| {
        operation.invoked_at != culprit.invoked_at && !known.contains(&operation.invoked_at)
    });
    involved.operations.extend(near);
    refuted(object, culprit, &Possible::default(), &involved)
}
