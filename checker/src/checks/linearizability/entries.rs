//! Prepares the operations of one object for the search.
//!
//! An [`Entry`] is an operation that took effect or may have. It has a *call* time and a *deadline* by which it must
//! have taken effect. The deadline of a successful operation is its return. An indeterminate operation has no deadline
//! and is *optional*: a linearization may omit it. Failed operations did not take effect, and indeterminate reads
//! neither reveal nor change anything, so both are dropped here.

use super::look_ahead;
use super::prefixes::Strings;
use super::schedule::Schedule;
use super::search::SearchOutcome;
use crate::history::Operation;
pub use crate::linearizability::procedures::NO_DEADLINE;
use crate::linearizability::procedures::each_span;
pub(crate) use crate::linearizability::procedures::position;
use crate::model::{Footprint, Model, OperationClass};
use crate::{Op, Ret, Value};
use rustc_hash::FxHashMap;

/// An operation, as represented in the search. Times are positions in the history.
#[derive(Clone, Debug)]
pub struct Entry<'a> {
    pub operation: Operation<'a>,
    /// Index in the slice of operations that the entries were built from.
    pub at: u32,
    pub call: u32,
    pub deadline: u32,
    /// The equivalence class. Entries of one class differ only in their times.
    pub class: u32,
    /// Whether this is a write whose value nothing observes; see [`look_ahead`].
    pub unobserved: bool,
}

/// The entries of one object, with the precomputed data that the search needs.
#[derive(Debug)]
pub struct Entries<'a, M> {
    pub initial: M,
    pub entries: Vec<Entry<'a>>,
    pub classes: Vec<Class<'a>>,
    /// The result, if it is known without a search.
    pub outcome: Option<SearchOutcome>,
    /// Some entries that contradict each other, if `outcome` is `NotLinearizable`.
    pub contradiction: Vec<u32>,
    /// Empty if `outcome` is set.
    pub schedule: Schedule,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Class<'a> {
    pub op: &'a Op,
    pub ret: Option<&'a Ret>,
}

/// The values of a single-value object, such as a register, interned as dense ids.
#[derive(Debug, Default)]
pub struct Values {
    pub count: u32,
    pub initial: u32,
    /// Indexed by class.
    pub effects: Vec<Effect>,
    /// For each value, the conditions under which it may be overwritten. Empty without look-ahead.
    pub overwrite_rules: Vec<look_ahead::OverwriteRule>,
}

/// The values that the entries of a class observe and install.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effect {
    pub observes: Option<u32>,
    pub installs: Option<u32>,
}

impl Effect {
    /// Returns whether this is a blind write: it installs a value without observing one.
    #[inline]
    pub fn is_blind(&self) -> bool {
        self.observes.is_none() && self.installs.is_some()
    }
}

/// The entries of one segment of a history.
pub struct Segment<'a, M> {
    pub entries: Entries<'a, M>,
    /// For single-value objects, the ids of the values that the segment may start with.
    pub values: Vec<u32>,
}

impl<'a, M: Model> Entries<'a, M> {
    /// Prepares the operations of one object as they are known just before position `end` of the history. Operations
    /// that complete later are treated as indeterminate.
    ///
    /// Tests can turn off `look_ahead`, which disables the optimizations that correctness does not depend on.
    pub fn prepare(operations: &[Operation<'a>], end: u32, initial: M, look_ahead: bool) -> Self {
        let mut prepared = Self::collect(operations, end, initial);
        let footprints = if look_ahead {
            prepared.footprints()
        } else {
            None
        };
        let values = footprints.and_then(|footprints| {
            Some(number_values(prepared.initial.value()?, footprints, Vec::new())?.0)
        });
        let values = values.map(|mut values| {
            match look_ahead::apply(&mut prepared.entries, &mut values) {
                Some(Ok(order)) => prepared.outcome = Some(SearchOutcome::Linearizable(order)),
                Some(Err(contradiction)) => {
                    prepared.outcome = Some(SearchOutcome::NotLinearizable);
                    prepared.contradiction = contradiction;
                }
                None => {}
            }
            values
        });
        if prepared.outcome.is_none() {
            prepared.schedule =
                Schedule::arrange(&prepared.entries, prepared.classes.len(), values);
            if look_ahead && prepared.schedule.values.is_none() {
                let states = std::slice::from_ref(&prepared.initial);
                prepared.schedule.strings = Strings::new(states, &prepared.classes, Vec::new());
            }
        }
        prepared
    }

    /// Prepares a segment from the middle of a history, which starts in one of `states`. Look-ahead is not possible,
    /// because the rest of the history is unknown.
    pub fn prepare_segment(operations: &[Operation<'a>], states: &[M]) -> Segment<'a, M> {
        let initial = states
            .first()
            .expect("a segment has at least one starting state");
        let mut entries = Self::collect(operations, NO_DEADLINE, initial.clone());
        let (values, numbers) = entries
            .footprints_alone()
            .and_then(|footprints| {
                let states = states.iter().map(M::value).collect();
                number_values(entries.initial.value()?, footprints, states)
            })
            .unzip();
        entries.schedule = Schedule::arrange(&entries.entries, entries.classes.len(), values);
        Segment {
            entries,
            values: numbers.unwrap_or_default(),
        }
    }

    fn collect(operations: &[Operation<'a>], end: u32, initial: M) -> Self {
        let expected = operations.len().min(super::MAX_PREALLOCATED);
        let mut classes: Vec<Class<'a>> = Vec::with_capacity(expected);
        let mut entries: Vec<Entry<'a>> = Vec::with_capacity(operations.len());
        let mut known: FxHashMap<Class<'a>, u32> = FxHashMap::default();
        known.reserve(expected);
        for span in each_span(operations, end) {
            let class = Class {
                op: span.op,
                ret: span.ret,
            };
            let class = *known.entry(class).or_insert_with(|| {
                classes.push(class);
                position(classes.len() - 1)
            });
            entries.push(Entry {
                operation: operations[span.at],
                at: position(span.at),
                call: span.call,
                deadline: span.deadline,
                class,
                unobserved: false,
            });
        }
        Self {
            initial,
            entries,
            classes,
            outcome: None,
            contradiction: Vec::new(),
            schedule: Schedule::default(),
        }
    }

    /// Returns the footprint of each class, computed from the whole history, or `None` if any class has none.
    fn footprints(&self) -> Option<Vec<Footprint>> {
        let mut counts = vec![0; self.classes.len()];
        for entry in &self.entries {
            counts[entry.class as usize] += 1;
        }
        let classes = self.classes.iter().zip(counts);
        let classes: Vec<OperationClass<'_>> = classes
            .map(|(class, count)| OperationClass {
                op: class.op,
                ret: class.ret,
                count,
            })
            .collect();
        self.initial.footprints(&classes)
    }

    /// Returns the footprint of each class, computed from that class alone.
    fn footprints_alone(&self) -> Option<Vec<Footprint>> {
        let classes = self.classes.iter();
        classes
            .map(|class| M::footprint(class.op, class.ret))
            .collect()
    }

    /// Returns the approximate memory use in bytes.
    pub fn memory(&self) -> usize {
        self.entries.capacity() * size_of::<Entry<'_>>()
            + self.classes.capacity() * (size_of::<Class<'_>>() + size_of::<Effect>())
            + self.schedule.memory()
    }
}

/// Interns the values. Also returns the ids of `states`, each of which must be a single value.
fn number_values(
    initial: Value,
    footprints: Vec<Footprint>,
    states: Vec<Option<Value>>,
) -> Option<(Values, Vec<u32>)> {
    let mut numbers: FxHashMap<Value, u32> = FxHashMap::default();
    numbers.reserve(footprints.len().min(super::MAX_PREALLOCATED));
    let mut number = |value: Value| {
        let next = position(numbers.len());
        *numbers.entry(value).or_insert(next)
    };
    let initial = number(initial);
    let effects = footprints
        .into_iter()
        .map(|Footprint { observes, installs }| Effect {
            observes: observes.map(&mut number),
            installs: installs.map(&mut number),
        })
        .collect();
    let states = states
        .into_iter()
        .map(|state| state.map(&mut number))
        .collect::<Option<Vec<u32>>>()?;
    let values = Values {
        count: position(numbers.len()),
        initial,
        effects,
        overwrite_rules: Vec::new(),
    };
    Some((values, states))
}
