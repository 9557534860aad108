//! Says why there is no linearization, in terms of the operations that contradict one another.
//!
//! The history is cut after ever fewer completions until the shortest beginning is found that has no
//! linearization: the operation whose completion ends it can't follow. Up to that completion there is a
//! linearization. What that operation could have found instead is asked of the search too, in [`possible`]; which
//! others the sentence names is decided in [`mod@involved`].
//!
//! All of this judges the object many times. So of a long history only a part is looked at, which has no
//! linearization either: the [`neighbourhood`] of the place where the search got stuck.

mod involved;
mod neighbourhood;
pub(crate) mod possible;

use self::involved::{Involved, involved};
use self::possible::Possible;
use super::search::{Answer, Limits, SearchResult, first_try};
use super::{Linearizable, Object, any_succeeded, objects};
use crate::explain::claims::bounds;
use crate::explain::frontier::{Frontier, frontier};
use crate::explain::sequential::Sequential;
use crate::explain::traces::Traces;
use crate::explain::verify::{self, Refutation};
use crate::explain::words::told;
use crate::findings::{completions, ms};
use crate::history::Operation;
use crate::model::Model;
use crate::verdict::{Budget, Verdict};
use crate::{History, Key, Op, Ret, Validity, Value};
use serde_json::{Value as Json, json};
use std::time::{Duration, Instant};

/// Time for the explanation at the most; it is part of the check's.
const TIME: Duration = Duration::from_secs(10);
/// Of each search for the explanation.
const CONFIGURATIONS: u64 = 20_000;
const MEMORY: usize = 32 << 20;
/// Operations shown of the linearization up to the violation.
const SHOWN: usize = 12;
/// Of a search in a whole object. One that was refuted without a search may need one for its beginnings.
const WHOLE: u64 = 2_000;
/// Objects with more operations are not looked at as a whole.
const SMALL: usize = 1_000;

/// Of each search for the explanation, within what is left of a check's budget.
pub fn limits(deadline: Instant, memory: usize) -> Limits {
    Limits {
        deadline: deadline.min(Instant::now() + TIME),
        memory: memory.min(MEMORY),
        configurations: CONFIGURATIONS,
        tried: 0,
    }
}

impl<M: Model> Linearizable<M> {
    /// The verdict on an object for which this was found: it has no linearization.
    pub(super) fn explain(
        &self,
        object: &Object<'_>,
        found: &SearchResult,
        limits: Limits,
    ) -> Verdict {
        let operations = &object.operations;
        // What was hard to refute is hard to explain as a whole.
        let is_easy = found.configurations <= first_try(operations.len());
        if operations.len() <= SMALL && is_easy {
            let limits = Limits {
                configurations: WHOLE,
                ..limits
            };
            if let Some(told) =
                self.explain_part(object, object, None, found.near.last().copied(), limits)
            {
                return told;
            }
        }
        let contradiction = match found.near.is_empty() {
            true => self.initial.contradiction(operations),
            false => Vec::new(),
        };
        let is_known = !contradiction.is_empty();
        let contradiction = contradiction.into_iter().map(|at| at as u32);
        let near: Vec<u32> = found.near.iter().copied().chain(contradiction).collect();
        let traces = Traces::under::<M>(operations);
        let part = match is_known {
            true => self.required(object, &traces, &near, limits),
            false => None,
        };
        let part = part.or_else(|| self.neighbourhood(object, &traces, &near, limits));
        let told =
            part.and_then(|part| self.explain_part(object, &part, Some(&traces), None, limits));
        told.unwrap_or_else(|| self.point_out(object, &near))
    }

    /// Explains a part of an object that has no linearization; without `traces`, the whole. `None` if that takes
    /// too long.
    fn explain_part(
        &self,
        object: &Object<'_>,
        part: &Object<'_>,
        traces: Option<&Traces<'_, '_>>,
        suspect: Option<u32>,
        limits: Limits,
    ) -> Option<Verdict> {
        let (culprit, order) = self.first_bad(part, suspect, limits)?;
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
            // It depends on all that came before the part.
            (None, Some(_)) => Possible::default(),
        };
        let shown = order.len().saturating_sub(SHOWN);
        let last = order[shown..].iter();
        let last: Vec<Json> = last
            .map(|at| json!(told(&part.operations[*at as usize])))
            .collect();
        let involved = involved(object, culprit, possible.values.first());
        let verdict = refuted(object, culprit, &possible, &involved)
            .with("possible", json!(possible.values))
            .with("linearized_last", last);
        let verdict = match traces {
            None => verdict.with("linearized", order.len()),
            Some(_) => verdict,
        };
        Some(match possible.states.is_empty() {
            true => verdict,
            false => verdict.with("states", possible.states),
        })
    }

    /// Names operations that contradict one another, where more would take too long.
    fn point_out(&self, object: &Object<'_>, near: &[u32]) -> Verdict {
        let near = near.iter().map(|at| &object.operations[*at as usize]);
        let mut near: Vec<&Operation<'_>> = near.collect();
        near.sort_by_key(|operation| operation.succeeded_at());
        let Some(culprit) = near.pop().filter(|operation| operation.is_ok()) else {
            return Verdict::invalid(format!(
                "{} is not linearizable; its shortest violation was not found in time",
                object.name()
            ))
            .with("key", json!(object.key));
        };
        let mut involved = involved(object, culprit, None);
        let known: Vec<usize> = involved
            .operations
            .iter()
            .map(|one| one.invoked_at)
            .collect();
        near.retain(|one| one.invoked_at != culprit.invoked_at && !known.contains(&one.invoked_at));
        involved.operations.extend(near);
        refuted(object, culprit, &Possible::default(), &involved)
    }

    /// The validity alone, for who asks often: shrinking.
    pub(super) fn decide_only(&self, history: &History, budget: Budget) -> Validity {
        match history.operations() {
            Ok(operations) => self.decide_operations(&operations, budget),
            Err(_) => Validity::Unknown,
        }
    }

    /// As [`check_operations`](Self::check_operations), without the reason.
    pub(crate) fn decide_operations(
        &self,
        operations: &[Operation<'_>],
        budget: Budget,
    ) -> Validity {
        let objects = objects::<M>(operations, |op| (self.owns)(op));
        let answers = self.judge(&objects, budget.deadline(Instant::now()), budget.memory);
        let any = |wanted: fn(&Answer) -> bool| answers.iter().any(|found| wanted(&found.answer));
        if any(|answer| *answer == Answer::NotLinearizable) {
            Validity::Invalid
        } else if !any_succeeded(&objects) || any(|answer| matches!(answer, Answer::OutOf(_))) {
            Validity::Unknown
        } else {
            Validity::Valid
        }
    }

    /// The first operation, in real time, up to whose completion there is no linearization; and one up to just before.
    fn first_bad(
        &self,
        object: &Object<'_>,
        suspect: Option<u32>,
        limits: Limits,
    ) -> Option<(usize, Vec<u32>)> {
        let completions = completions(&object.operations);
        let before = |end: usize| {
            self.judge_one(&object.operations, end as u32, limits)
                .answer
        };
        // Mostly it is the one at which the search got stuck.
        if let Some(&(end, at)) = completions
            .iter()
            .find(|(_, at)| Some(*at as u32) == suspect)
            && let Answer::Linearizable(order) = before(end)
            && before(end + 1) == Answer::NotLinearizable
        {
            return Some((at, order));
        }
        // A beginning of a history that has a linearization has one too: so halving finds the first
        // that has none. All completions together have none.
        let (mut good, mut bad) = (0, completions.len().checked_sub(1)?);
        while good < bad {
            let middle = good + (bad - good) / 2;
            match before(completions[middle].0 + 1) {
                Answer::Linearizable(_) => good = middle + 1,
                Answer::NotLinearizable => bad = middle,
                Answer::OutOf(_) => return None,
            }
        }
        let (end, at) = completions[bad];
        Some(match before(end) {
            Answer::Linearizable(order) => (at, order),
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

/// The verdict that an operation can't follow, with the others that the sentence names.
fn refuted(
    object: &Object<'_>,
    culprit: &Operation<'_>,
    possible: &Possible,
    involved: &Involved<'_, '_>,
) -> Verdict {
    let instead = possible.instead(culprit);
    let instead = instead.or_else(|| counted(object, culprit));
    let instead =
        instead.unwrap_or_else(|| ", which no order of the operations before allows".into());
    let mut reason = format!(
        "{} is not linearizable: {}{instead}",
        object.name(),
        told(culprit),
    );
    for operation in &involved.operations {
        reason.push_str(&format!("; {}", told(operation)));
    }
    if let Some(note) = &involved.note {
        reason.push_str(&format!("; {note}"));
    }
    let named = involved.operations.iter().copied().chain([culprit]);
    let named: Vec<u64> = named.map(|operation| operation.invocation.index).collect();
    Verdict::invalid(reason)
        .with("key", json!(object.key))
        .with("operations", named)
        .with("operation", operation_json(culprit))
}

/// What a counter could have shown.
fn counted(object: &Object<'_>, culprit: &Operation<'_>) -> Option<String> {
    let Some(Ret::Value(Value::Int(seen))) = culprit.ret() else {
        return None;
    };
    let is_added_to = object
        .operations
        .iter()
        .any(|one| matches!(one.op(), Op::Add { .. }));
    let (least, most) = bounds(culprit, &object.operations);
    let outside = !(least..=most).contains(&i128::from(*seen));
    (is_added_to && outside).then(|| match least == most {
        true => format!(", but could only have read {least}"),
        false => format!(", but could only have read {least} to {most}"),
    })
}

fn operation_json(operation: &Operation<'_>) -> Json {
    json!({
        "process": operation.invocation.process,
        "f": operation.op().name(),
        "text": told(operation),
        "invoked_ms": ms(operation.invocation.time),
        "completed_ms": operation.completion.map(|event| ms(event.time)),
        "index": operation.completion.map(|event| event.index),
    })
}
