//! Uses the search to find what an operation that cannot be linearized could have returned instead.
//!
//! For single-value objects, the operation is retried with other results. For all other objects it is replaced by a
//! probe operation ([`Probed`]), which enumerates the states that the object may have been in.

use super::super::entries::{Class, Entries};
use super::super::search::{Limits, SearchOutcome, first_try, search};
use super::super::{Linearizable, Object};
use crate::history::Operation;
use crate::history::jsonl::SINGLE_KEY;
use crate::model::Model;
use crate::{Event, Key, Op, Phase, Ret, Value};
use std::collections::HashSet;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// Maximum number of alternative results to try, newest first.
const MAX_CANDIDATES: usize = 200;
/// Maximum number of possible results or states to report.
const MAX_REPORTED: usize = 4;

/// The results or states that would have been possible for an operation.
#[derive(Debug, Default)]
pub struct Possible {
    /// The possible results.
    pub values: Vec<Value>,
    /// Descriptions of the possible states, for objects whose state is not a single value.
    pub states: Vec<String>,
    /// Whether there may be further possibilities.
    more: bool,
    /// Whether the actual result is possible in one of the states, in which case the contradiction lies elsewhere.
    allows_actual_result: bool,
}

/// A possible linearization point of an operation, and the state of the object at that point.
pub struct Placement<M> {
    pub state: M,
    /// A linearization of the other operations, as indices.
    pub order: Vec<usize>,
    /// Number of operations in `order` that precede this point.
    pub before: usize,
}

impl<M: Model> Placement<M> {
    pub fn allows(&self, op: &Op, ret: &Ret) -> bool {
        self.state.step(op, Some(ret)).is_some()
    }
}

impl Possible {
    /// Formats the alternatives as a clause for the verdict, or returns `None` if there is nothing to report.
    pub fn instead(&self, culprit: &Operation<'_>) -> Option<String> {
        let more = if self.more { " among others" } else { "" };
        if self.allows_actual_result || (self.values.is_empty() && self.states.is_empty()) {
            return None;
        }
        if self.values.is_empty() {
            let states = self.states.join(" or ");
            if matches!(culprit.op(), Op::Acquire { .. })
                && self.states.iter().all(|state| state.starts_with("free, "))
            {
                return Some(format!(
                    ", but tokens must increase, and the lock was {states}{more}"
                ));
            }
            return Some(format!(", but could only have found {states}{more}"));
        }
        let (verb, empty) = match culprit.op() {
            Op::Read { .. } => ("read", None),
            Op::Dequeue { .. } => ("dequeued", Some("found the queue empty")),
            Op::Pop { .. } => ("popped", Some("found the stack empty")),
            Op::Cas { .. } => ("succeeded from", None),
            Op::CasMismatch { .. } => ("found", None),
            _ => ("returned", None),
        };
        let value_texts: Vec<String> = self
            .values
            .iter()
            .filter(|value| empty.is_none() || **value != Value::Nil)
            .map(Value::to_string)
            .collect();
        let mut alternatives: Vec<String> = Vec::new();
        if !value_texts.is_empty() {
            alternatives.push(format!("{verb} {}", value_texts.join(" or ")));
        }
        if value_texts.len() < self.values.len() {
            alternatives.extend(empty.map(str::to_owned));
        }
        Some(format!(
            ", but could only have {}{more}",
            alternatives.join(" or ")
        ))
    }
}

impl<M: Model> Linearizable<M> {
    /// Returns the newest few values that a single-value object could have held instead.
    pub(super) fn possible_values(
        &self,
        object: &Object<'_>,
        culprit: &Operation<'_>,
        limits: Limits,
    ) -> Possible {
        let (Some(initial), Some(completed_at)) = (self.initial.value(), culprit.completed_at)
        else {
            return Possible::default();
        };
        let before = object.operations.iter().filter(|operation| {
            operation.invoked_at < completed_at && operation.invoked_at != culprit.invoked_at
        });
        let mut candidates: Vec<Value> = before
            .filter_map(|operation| M::footprint(operation.op(), operation.ret())?.installs)
            .collect();
        candidates.reverse();
        candidates.truncate(MAX_CANDIDATES);
        candidates.push(initial);
        let end = completed_at as u32 + 1;
        let mut possible = Possible::default();
        let mut tried: HashSet<Value> = HashSet::new();
        for value in candidates {
            if !tried.insert(value.clone()) {
                continue;
            }
            if possible.values.len() == MAX_REPORTED {
                possible.more = true;
                break;
            }
            let (op, ret) = with_value(culprit.op(), &value);
            let (probe, outcome) = replaced(culprit, op, ret);
            let mut operations: Vec<Operation<'_>> = object.operations.to_vec();
            for operation in &mut operations {
                if operation.invoked_at == culprit.invoked_at {
                    operation.invocation = &probe;
                    operation.completion = Some(&outcome);
                }
            }
            match self.check_object(&operations, end, limits).outcome {
                SearchOutcome::Linearizable(_) => possible.values.push(value),
                SearchOutcome::NotLinearizable => {}
                SearchOutcome::OutOf(_) => possible.more = true,
            }
        }
        possible
    }

    /// Returns the states that the object may have been in, and the results that the operation could have had in them.
    pub(super) fn possible_states(
        &self,
        object: &Object<'_>,
        culprit: &Operation<'_>,
        limits: Limits,
    ) -> Possible {
        // These details do not justify a long search, so allow only the budget of a first attempt.
        let limits = Limits {
            configurations: limits
                .configurations
                .min(first_try(object.operations.len())),
            ..limits
        };
        let (found, complete) = self.placements(&object.operations, culprit, MAX_REPORTED, limits);
        let mut values: Vec<Value> = Vec::new();
        for value in candidates(object, culprit) {
            let ret = Ret::Value(value.clone());
            // The output of a call is part of its recording, and the possible tokens are too many to list.
            if !values.contains(&value)
                && !matches!(culprit.op(), Op::Call { .. } | Op::Acquire { .. })
                && culprit.op().returns(&ret)
                && found
                    .iter()
                    .any(|placement| placement.allows(culprit.op(), &ret))
            {
                values.push(value);
            }
        }
        let allows_actual_result = |ret| {
            found
                .iter()
                .any(|placement| placement.allows(culprit.op(), ret))
        };
        // The candidates do not include values produced by transactions, transfers and concatenations.
        let is_listed = |placement: &Placement<M>| {
            values
                .iter()
                .any(|value| placement.allows(culprit.op(), &Ret::Value(value.clone())))
        };
        if !found.iter().all(is_listed) {
            values.clear();
        }
        Possible {
            values,
            states: found
                .iter()
                .map(|placement| placement.state.describe())
                .collect(),
            more: !complete,
            allows_actual_result: culprit.ret().is_some_and(allows_actual_result),
        }
    }

    /// Returns one possible linearization point of `culprit` for each distinct state, up to `max_states`, and whether
    /// the list is complete.
    pub(crate) fn placements(
        &self,
        operations: &[Operation<'_>],
        culprit: &Operation<'_>,
        max_states: usize,
        mut limits: Limits,
    ) -> (Vec<Placement<M>>, bool) {
        let key = culprit.op().key().cloned().unwrap_or(SINGLE_KEY);
        let (probe, outcome) = replaced(culprit, Op::Generate { key }, Ret::Value(Value::Nil));
        let at = operations.partition_point(|other| other.invoked_at < culprit.invoked_at);
        // Replace the culprit with the probe. If the other operations need the culprit's effect, keep it as an
        // indeterminate operation next to the probe.
        let mut operations = operations.to_vec();
        operations[at].invocation = &probe;
        operations[at].completion = Some(&outcome);
        let mut found = self.probe_placements(&operations, at, max_states, &mut limits);
        if found.0.is_empty() {
            let unknown = Operation {
                completion: None,
                completed_at: None,
                ..*culprit
            };
            operations.insert(at + 1, unknown);
            found = self.probe_placements(&operations, at, max_states, &mut limits);
            // Map the indices back: the indeterminate copy becomes the culprit itself.
            let later = found
                .0
                .iter_mut()
                .flat_map(|placement| &mut placement.order);
            later.for_each(|other| *other -= usize::from(*other > at));
        }
        found
    }

    /// Enumerates the states in which the probe at index `probe_index` can be linearized. The configurations used are
    /// deducted from `remaining`.
    fn probe_placements(
        &self,
        operations: &[Operation<'_>],
        probe_index: usize,
        max_states: usize,
        remaining: &mut Limits,
    ) -> (Vec<Placement<M>>, bool) {
        let end = operations[probe_index].completed_at.unwrap_or_default() as u32 + 1;
        let mut found: Vec<Placement<M>> = Vec::new();
        while found.len() < max_states {
            let known = found.iter().map(|placement| placement.state.clone());
            let initial = Probed {
                state: self.initial.clone(),
                known: Arc::new(known.collect()),
            };
            let prepared = Entries::prepare(operations, end, initial, true);
            let searched = search(&prepared, *remaining);
            remaining.configurations = remaining
                .configurations
                .saturating_sub(searched.configurations);
            let order = match searched.outcome {
                SearchOutcome::Linearizable(order) => order,
                SearchOutcome::NotLinearizable => return (found, true),
                SearchOutcome::OutOf(_) => return (found, false),
            };
            let entries = order.iter().map(|at| &prepared.entries[*at as usize]);
            let steps =
                entries.map(|entry| (entry.at as usize, prepared.classes[entry.class as usize]));
            match self.placement(probe_index, steps) {
                Some(placement) => found.push(placement),
                None => return (found, false),
            }
        }
        (found, false)
    }

    /// Locates the probe in a linearization, moving it as late as possible without changing the state that it sees.
    fn placement<'c>(
        &self,
        probe_index: usize,
        steps: impl Iterator<Item = (usize, Class<'c>)>,
    ) -> Option<Placement<M>> {
        let mut state = self.initial.clone();
        let mut order = Vec::new();
        let mut placement: Option<(M, usize)> = None;
        for (at, class) in steps {
            if at == probe_index {
                placement = Some((state.clone(), order.len()));
                continue;
            }
            state = state.step(class.op, class.ret)?;
            if let Some((found, before)) = &mut placement
                && *before == order.len()
                && *found == state
            {
                *before += 1;
            }
            order.push(at);
        }
        let (state, before) = placement?;
        Some(Placement {
            state,
            order,
            before,
        })
    }
}

/// Wraps a model with a probe operation. [`Op::Generate`] changes nothing, and is possible only in states that have not
/// been found yet. It is free for this use because no object checked for linearizability generates ids.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Probed<M> {
    state: M,
    /// The states found so far. All states of one search share this list.
    known: Arc<Vec<M>>,
}

impl<M: Hash> Hash for Probed<M> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state.hash(hasher);
    }
}

impl<M: Model> Model for Probed<M> {
    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        if matches!(op, Op::Generate { .. }) {
            return (!self.known.contains(&self.state)).then(|| self.clone());
        }
        Some(Self {
            state: self.state.step(op, ret)?,
            known: Arc::clone(&self.known),
        })
    }

    fn partition(op: &Op) -> Option<Key> {
        M::partition(op)
    }
}

/// Returns candidate results: the values that other operations stored, newest first, followed by nil.
fn candidates(object: &Object<'_>, culprit: &Operation<'_>) -> Vec<Value> {
    let mut candidates: Vec<Value> = object
        .operations
        .iter()
        .filter(|operation| Some(operation.invoked_at) < culprit.completed_at)
        .filter_map(|operation| match operation.op() {
            Op::Write { value, .. }
            | Op::Cas { to: value, .. }
            | Op::Enqueue { value, .. }
            | Op::Push { value, .. } => Some(value.clone()),
            _ => None,
        })
        .collect();
    candidates.reverse();
    candidates.truncate(MAX_CANDIDATES);
    candidates.push(Value::Nil);
    candidates
}

/// Returns the operation as it would have been if it had observed `value`.
fn with_value(op: &Op, value: &Value) -> (Op, Ret) {
    match op {
        Op::Cas { key, to, .. } => {
            let (key, from, to) = (key.clone(), value.clone(), to.clone());
            (Op::Cas { key, from, to }, Ret::Done)
        }
        other => {
            let key = other.key().cloned().unwrap_or(SINGLE_KEY);
            (Op::Read { key }, Ret::Value(value.clone()))
        }
    }
}

/// Builds the invocation and completion events of a substitute for `operation`.
fn replaced(operation: &Operation<'_>, op: Op, ret: Ret) -> (Event, Event) {
    let invocation = operation.invocation.clone();
    let probe = Event {
        op: op.clone(),
        ..invocation.clone()
    };
    let outcome = Event {
        op,
        phase: Phase::Ok(ret),
        ..invocation
    };
    (probe, outcome)
}
