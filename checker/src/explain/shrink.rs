//! Shrinks an invalid history to a minimal counterexample.
//!
//! Small subhistories are checked first: the operations that the verdict mentions, then growing windows around them,
//! then all operations on their key, and finally the whole history. The first invalid subhistory is reduced by delta
//! debugging (Zeller and Hildebrandt 2002), which removes halves, then quarters, and so on down to single operations.
//! An operation is always removed together with its dependents ([`Traces`]). Otherwise shrinking would create
//! violations that the original lacks, such as a read of a value that was never written.
//!
//! The result is *1-minimal*: removing any one operation, together with its dependents, leaves a history that is no
//! longer invalid.

use super::sequential::Sequential;
use super::subhistory::{Oracle, Subhistory, history_of};
use super::traces::Traces;
use crate::history::{Operation, StructureError};
use crate::{History, Key, Validity};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Initial number of operations on each side of a window. Each attempt multiplies it by [`WINDOW_GROWTH`].
const INITIAL_WINDOW: usize = 32;
const WINDOW_GROWTH: usize = 16;

/// Subhistories with more operations are first narrowed to a window around the point where they become invalid.
const MAX_UNWINDOWED_OPERATIONS: usize = 512;

/// Where to start looking for a counterexample, according to the verdict.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hints {
    /// The key of the object that violates the model.
    pub key: Option<Key>,
    /// Invocation indices of the operations that the verdict mentions.
    pub operations: Vec<u64>,
}

/// The result of shrinking: a smaller history that is still invalid.
#[derive(Clone, Debug, PartialEq)]
pub struct Shrunk {
    pub core: History,
    /// Invocation indices of the operations in `core`.
    pub operations: Vec<u64>,
    /// `core` plus those operations mentioned in the verdict that need no further dependencies.
    pub with_named: History,
    /// Whether removing any one operation, together with its dependents, makes `core` legal.
    pub minimal: bool,
    /// The reason why shrinking stopped before it proved minimality.
    pub stopped: Option<String>,
}

/// Shrinks an invalid history. Returns `None` if `check` does not find it invalid within `time`.
///
/// `object` is the checker's sequential model, if it has one.
pub fn shrink(
    object: Option<&dyn Sequential>,
    history: &History,
    hints: &Hints,
    check: &dyn Fn(&History) -> Validity,
    time: Duration,
) -> Result<Option<Shrunk>, StructureError> {
    let deadline = Instant::now() + time;
    let operations = history.operations()?;
    let search = CoreSearch {
        history,
        traces: match object.filter(|object| !object.is_traceable()) {
            Some(object) => {
                Traces::untraceable(&operations, |operation| object.partition(operation.op()))
            }
            None => Traces::new(&operations),
        },
        named: positions(&operations, &hints.operations),
        operations: &operations,
        key: hints.key.as_ref(),
    };
    Ok(search.run(&mut Oracle::new(check, deadline)))
}

impl Shrunk {
    /// Returns the core without the operation invoked at `index` and without its dependents. Minimality is defined by
    /// these subhistories. `history` is the original history.
    pub fn without(&self, history: &History, index: u64) -> Result<History, StructureError> {
        let operations = history.operations()?;
        let mut retained = vec![false; operations.len()];
        for at in positions(&operations, &self.operations) {
            retained[at as usize] = operations[at as usize].invocation.index != index;
        }
        Traces::new(&operations).close(&mut retained);
        let retained = operations.iter().zip(retained);
        let retained = retained.filter_map(|(operation, retained)| retained.then_some(operation));
        let mut reduced = history_of(history, retained, usize::MAX);
        let end = self.core.events.last().map(|event| event.index);
        reduced.events.retain(|event| Some(event.index) <= end);
        Ok(reduced)
    }
}

/// Returns the subhistory of the operations with the given invocation indices.
pub fn only(history: &History, indices: &[u64]) -> Result<History, StructureError> {
    let operations = history.operations()?;
    let retained = positions(&operations, indices);
    let retained = retained.iter().map(|at| &operations[*at as usize]);
    Ok(history_of(history, retained, usize::MAX))
}

/// Converts invocation indices to sorted positions in `operations`.
fn positions(operations: &[Operation<'_>], indices: &[u64]) -> Vec<u32> {
    let indices: BTreeSet<u64> = indices.iter().copied().collect();
    let all = (0..).zip(operations);
    all.filter(|(_, operation)| indices.contains(&operation.invocation.index))
        .map(|(at, _)| at)
        .collect()
}

/// Searches for a small invalid subhistory.
struct CoreSearch<'o, 'h> {
    history: &'h History,
    operations: &'o [Operation<'h>],
    traces: Traces<'o, 'h>,
    /// Positions of the operations that the verdict mentions.
    named: Vec<u32>,
    key: Option<&'o Key>,
}

impl<'h> CoreSearch<'_, 'h> {
    fn run(&self, check: &mut Oracle<'_>) -> Option<Shrunk> {
        let (mut members, mut cut) = (self.near_named(check), usize::MAX);
        if members.is_none() {
            let all = self.on_key(check).or_else(|| self.whole(check))?;
            let mut part = self.part(&all, cut);
            part.truncate(check);
            cut = part.cut;
            members = Some(if all.len() > MAX_UNWINDOWED_OPERATIONS {
                self.near_cut(&all, cut, check).unwrap_or(all)
            } else {
                all
            });
        }
        let members = members?;
        let mut part = self.part(&members, cut);
        let mut retained = vec![true; members.len()];
        let mut minimal = part.reduce(&mut retained, check);
        if part.cut != usize::MAX && !check.is_past_deadline() {
            // Restore the completions that the cut removed, provided that the history stays invalid.
            cut = std::mem::replace(&mut part.cut, usize::MAX);
            if check.is_invalid(&part.history(&retained)) {
                minimal = part.reduce(&mut retained, check);
            } else {
                part.cut = cut;
            }
        }
        let given_up = self.traces.gave_up();
        let stopped = (!minimal || given_up).then(|| {
            if check.is_past_deadline() {
                "shrinking reached its time limit".to_owned()
            } else if given_up {
                "shrinking stopped because too many operations depend on each other".to_owned()
            } else {
                format!(
                    "the check timed out on {} of the smaller histories",
                    check.given_up
                )
            }
        });
        let core = part.history(&retained);
        let members = members.iter().zip(&retained);
        let members = members.filter_map(|(at, retained)| retained.then_some(*at));
        let members: BTreeSet<u32> = members.collect();
        let operation = |at: &u32| &self.operations[*at as usize];
        Some(Shrunk {
            operations: members
                .iter()
                .map(|at| operation(at).invocation.index)
                .collect(),
            with_named: self.with_named(members, part.cut),
            core,
            minimal: stopped.is_none(),
            stopped,
        })
    }

    fn part(&self, members: &[u32], cut: usize) -> Subhistory<'h> {
        let is_named = |at: &u32| self.named.binary_search(at).is_ok();
        let operations = members.iter().map(|at| self.operations[*at as usize]);
        Subhistory {
            whole: self.history,
            operations: operations.collect(),
            requirements: self.traces.within(members),
            named: members.iter().map(is_named).collect(),
            cut,
        }
    }

    /// Returns `members` plus those operations mentioned in the verdict that need no further dependencies.
    fn with_named(&self, mut members: BTreeSet<u32>, cut: usize) -> History {
        members.extend(&self.named);
        let members: Vec<u32> = members.into_iter().collect();
        let part = self.part(&members, cut);
        let mut retained = vec![true; members.len()];
        part.requirements.close(&mut retained);
        part.history(&retained)
    }

    fn is_invalid(&self, members: &[u32], cut: usize, check: &mut Oracle<'_>) -> bool {
        let operations = members.iter().map(|at| &self.operations[*at as usize]);
        check.is_invalid(&history_of(self.history, operations, cut))
    }

    fn on_key(&self, check: &mut Oracle<'_>) -> Option<Vec<u32>> {
        let key = self.key?;
        let all = (0..).zip(self.operations);
        let members: Vec<u32> = all
            .filter(|(_, operation)| operation.op().key() == Some(key))
            .map(|(at, _)| at)
            .collect();
        self.is_invalid(&members, usize::MAX, check)
            .then_some(members)
    }

    fn whole(&self, check: &mut Oracle<'_>) -> Option<Vec<u32>> {
        let members: Vec<u32> = (0..self.operations.len() as u32).collect();
        self.is_invalid(&members, usize::MAX, check)
            .then_some(members)
    }

    /// Returns the operations that the verdict mentions and their dependencies if they are invalid, and otherwise an
    /// invalid window around them.
    fn near_named(&self, check: &mut Oracle<'_>) -> Option<Vec<u32>> {
        if self.named.is_empty() {
            return None;
        }
        let named = self.traces.open(&self.named, usize::MAX);
        if let Some(members) = named.filter(|members| self.is_invalid(members, usize::MAX, check)) {
            return Some(members);
        }
        let all = (0..).zip(self.operations);
        let on_key = |operation: &Operation<'_>| {
            self.key
                .is_none_or(|key| operation.op().key().is_none_or(|own| own == key))
        };
        let all: Vec<u32> = all
            .filter(|(_, operation)| on_key(operation))
            .map(|(at, _)| at)
            .collect();
        self.around(&all, &self.named, usize::MAX, check)
    }

    /// Returns an invalid window around the completion that makes `all` invalid.
    fn near_cut(&self, all: &[u32], cut: usize, check: &mut Oracle<'_>) -> Option<Vec<u32>> {
        let last = |at: &&u32| match cut {
            usize::MAX => true,
            cut => self.operations[**at as usize].completed_at == Some(cut - 1),
        };
        let last = all.iter().rfind(last)?;
        self.around(all, &[*last], cut, check)
    }

    /// Grows windows of `all` around each of `positions`, including dependencies, until they form an invalid history.
    fn around(
        &self,
        all: &[u32],
        positions: &[u32],
        cut: usize,
        check: &mut Oracle<'_>,
    ) -> Option<Vec<u32>> {
        let mut radius = INITIAL_WINDOW;
        while radius < all.len() && !check.is_past_deadline() {
            let mut near: BTreeSet<u32> = BTreeSet::new();
            for position in positions {
                let at = all.partition_point(|other| other < position);
                let end = all.len().min(at + radius);
                near.extend(&all[at.saturating_sub(radius)..end]);
            }
            let near: Vec<u32> = near.into_iter().collect();
            let with_dependencies = self.traces.open(&near, all.len() / 2)?;
            if self.is_invalid(&with_dependencies, cut, check) {
                return Some(with_dependencies);
            }
            radius *= WINDOW_GROWTH;
        }
        None
    }
}
