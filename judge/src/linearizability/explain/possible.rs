//! What an operation that can't follow could have found or given instead: asked of the search.
//!
//! For objects that hold one value, other results are put in the operation's place. For all others a question is,
//! [`Asked`], which collects the states that the object may have been in.

use super::super::entries::{Class, Entries};
use super::super::search::{Answer, Limits, first_try, search};
use super::super::{Linearizable, Object};
use crate::history::Operation;
use crate::history::jsonl::SINGLE_KEY;
use crate::model::Model;
use crate::{Event, Key, Op, Phase, Ret, Value};
use std::collections::HashSet;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// Other results that are tried, the newest first, and how many of the possible ones are told.
const TRIED_MAX: usize = 200;
const TOLD_MAX: usize = 4;

/// What an operation could have found or given instead.
#[derive(Debug, Default)]
pub struct Possible {
    /// Results.
    pub values: Vec<Value>,
    /// States of the object, in words, where these are not its value.
    pub states: Vec<String>,
    /// Whether there may be others.
    more: bool,
    /// Whether what it did was possible in one of the states: then something else contradicts.
    fits: bool,
}

/// Where in an order of the others an operation may have found the object.
pub struct Place<M> {
    pub state: M,
    /// The others, as positions in the operations.
    pub order: Vec<usize>,
    /// How many of them come before it.
    pub before: usize,
}

impl<M: Model> Place<M> {
    pub fn allows(&self, op: &Op, ret: &Ret) -> bool {
        self.state.step(op, Some(ret)).is_some()
    }
}

impl Possible {
    /// `None`: nothing is known of that.
    pub fn instead(&self, culprit: &Operation<'_>) -> Option<String> {
        let more = if self.more { " among others" } else { "" };
        if self.fits || (self.values.is_empty() && self.states.is_empty()) {
            return None;
        }
        if self.values.is_empty() {
            let states = self.states.join(" or ");
            if matches!(culprit.op(), Op::Acquire { .. })
                && self.states.iter().all(|state| state.starts_with("free, "))
            {
                return Some(format!(
                    ", but tokens must grow, and the lock was {states}{more}"
                ));
            }
            return Some(format!(", but could only have found {states}{more}"));
        }
        let (verb, empty) = match culprit.op() {
            Op::Read { .. } => ("read", None),
            Op::Dequeue { .. } => ("dequeued", Some("found the queue empty")),
            Op::Pop { .. } => ("popped", Some("found the stack empty")),
            Op::Cas { .. } => ("succeeded from", None),
            _ => ("given", None),
        };
        let filled: Vec<String> = self
            .values
            .iter()
            .filter(|value| empty.is_none() || **value != Value::Nil)
            .map(Value::to_string)
            .collect();
        let mut ways: Vec<String> = Vec::new();
        if !filled.is_empty() {
            ways.push(format!("{verb} {}", filled.join(" or ")));
        }
        if filled.len() < self.values.len() {
            ways.extend(empty.map(str::to_owned));
        }
        Some(format!(", but could only have {}{more}", ways.join(" or ")))
    }
}

impl<M: Model> Linearizable<M> {
    /// What the object could have held instead, for models whose state is a value: the newest few.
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
        candidates.truncate(TRIED_MAX);
        candidates.push(initial);
        let end = completed_at as u32 + 1;
        let mut possible = Possible::default();
        let mut tried: HashSet<Value> = HashSet::new();
        for value in candidates {
            if !tried.insert(value.clone()) {
                continue;
            }
            if possible.values.len() == TOLD_MAX {
                possible.more = true;
                break;
            }
            let (op, ret) = with_value(culprit.op(), &value);
            let (asked, answer) = replaced(culprit, op, ret);
            let mut operations: Vec<Operation<'_>> = object.operations.to_vec();
            for operation in &mut operations {
                if operation.invoked_at == culprit.invoked_at {
                    operation.invocation = &asked;
                    operation.completion = Some(&answer);
                }
            }
            match self.judge_one(&operations, end, limits).answer {
                Answer::Linearizable(_) => possible.values.push(value),
                Answer::NotLinearizable => {}
                Answer::OutOf(_) => possible.more = true,
            }
        }
        possible
    }

    /// The states in which the operation may have found the object, and what it could have done there.
    pub(super) fn possible_states(
        &self,
        object: &Object<'_>,
        culprit: &Operation<'_>,
        limits: Limits,
    ) -> Possible {
        // What is not seen with as many as an easy search takes is not worth a long one.
        let limits = Limits {
            configurations: limits
                .configurations
                .min(first_try(object.operations.len())),
            ..limits
        };
        let (found, complete) = self.places(&object.operations, culprit, TOLD_MAX, limits);
        let mut values: Vec<Value> = Vec::new();
        for value in candidates(object, culprit) {
            let ret = Ret::Value(value.clone());
            // The output of a call is in its recording, and possible tokens are too many to list.
            if !values.contains(&value)
                && !matches!(culprit.op(), Op::Call { .. } | Op::Acquire { .. })
                && culprit.op().returns(&ret)
                && found.iter().any(|place| place.allows(culprit.op(), &ret))
            {
                values.push(value);
            }
        }
        let fits = |ret| found.iter().any(|place| place.allows(culprit.op(), ret));
        // The candidates lack what transactions, transfers and concatenations produce.
        let is_listed = |place: &Place<M>| {
            values
                .iter()
                .any(|value| place.allows(culprit.op(), &Ret::Value(value.clone())))
        };
        if !found.iter().all(is_listed) {
            values.clear();
        }
        Possible {
            values,
            states: found.iter().map(|place| place.state.describe()).collect(),
            more: !complete,
            fits: culprit.ret().is_some_and(fits),
        }
    }

    /// Where among the others an operation may have found the object, once for each state, up to so many; and whether
    /// these are all states.
    pub(crate) fn places(
        &self,
        operations: &[Operation<'_>],
        culprit: &Operation<'_>,
        most: usize,
        mut limits: Limits,
    ) -> (Vec<Place<M>>, bool) {
        let key = culprit.op().key().cloned().unwrap_or(SINGLE_KEY);
        let (asked, answer) = replaced(culprit, Op::Generate { key }, Ret::Value(Value::Nil));
        let at = operations.partition_point(|other| other.invoked_at < culprit.invoked_at);
        // In place of the culprit; where nothing can go on without its effect, beside it, as if its
        // outcome were unknown.
        let mut operations = operations.to_vec();
        operations[at].invocation = &asked;
        operations[at].completion = Some(&answer);
        let mut found = self.places_of_question(&operations, at, most, &mut limits);
        if found.0.is_empty() {
            let unknown = Operation {
                completion: None,
                completed_at: None,
                ..*culprit
            };
            operations.insert(at + 1, unknown);
            found = self.places_of_question(&operations, at, most, &mut limits);
            // In the order the culprit itself stands for it.
            let later = found.0.iter_mut().flat_map(|place| &mut place.order);
            later.for_each(|other| *other -= usize::from(*other > at));
        }
        found
    }

    /// The places of the question at `asking` in all orders. Takes the configurations that it needs from those that are
    /// left.
    fn places_of_question(
        &self,
        operations: &[Operation<'_>],
        asking: usize,
        most: usize,
        left: &mut Limits,
    ) -> (Vec<Place<M>>, bool) {
        let end = operations[asking].completed_at.unwrap_or_default() as u32 + 1;
        let mut found: Vec<Place<M>> = Vec::new();
        while found.len() < most {
            let known = found.iter().map(|place| place.state.clone());
            let initial = Asked {
                state: self.initial.clone(),
                known: Arc::new(known.collect()),
            };
            let prepared = Entries::prepare(operations, end, initial, true);
            let searched = search(&prepared, *left);
            left.configurations = left.configurations.saturating_sub(searched.configurations);
            let order = match searched.answer {
                Answer::Linearizable(order) => order,
                Answer::NotLinearizable => return (found, true),
                Answer::OutOf(_) => return (found, false),
            };
            let entries = order.iter().map(|at| &prepared.entries[*at as usize]);
            let steps =
                entries.map(|entry| (entry.at as usize, prepared.classes[entry.class as usize]));
            match self.place(asking, steps) {
                Some(place) => found.push(place),
                None => return (found, false),
            }
        }
        (found, false)
    }

    /// Where the question stands in an order; as late as the state allows.
    fn place<'c>(
        &self,
        asking: usize,
        steps: impl Iterator<Item = (usize, Class<'c>)>,
    ) -> Option<Place<M>> {
        let mut state = self.initial.clone();
        let mut order = Vec::new();
        let mut place: Option<(M, usize)> = None;
        for (at, class) in steps {
            if at == asking {
                place = Some((state.clone(), order.len()));
                continue;
            }
            state = state.step(class.op, class.ret)?;
            if let Some((found, before)) = &mut place
                && *before == order.len()
                && *found == state
            {
                *before += 1;
            }
            order.push(at);
        }
        let (state, before) = place?;
        Some(Place {
            state,
            order,
            before,
        })
    }
}

/// A model with a question: an [`Op::Generate`] changes nothing, and is possible in the states that are
/// not known yet. (No object that is judged by order hands out ids.)
#[derive(Clone, Debug, PartialEq, Eq)]
struct Asked<M> {
    state: M,
    /// The same in all states of one search.
    known: Arc<Vec<M>>,
}

impl<M: Hash> Hash for Asked<M> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state.hash(hasher);
    }
}

impl<M: Model> Model for Asked<M> {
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

/// Results that the operation might have given: what others put there, the newest first, and nil.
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
    candidates.truncate(TRIED_MAX);
    candidates.push(Value::Nil);
    candidates
}

/// The operation as it would be had it seen `value`.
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

/// The events of an operation in another's place.
fn replaced(operation: &Operation<'_>, op: Op, ret: Ret) -> (Event, Event) {
    let invocation = operation.invocation.clone();
    let asked = Event {
        op: op.clone(),
        ..invocation.clone()
    };
    let answer = Event {
        op,
        phase: Phase::Ok(ret),
        ..invocation
    };
    (asked, answer)
}
