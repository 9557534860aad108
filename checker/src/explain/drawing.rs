//! Selects the operations to draw and collects the data that the diagram needs for each.

use super::explanation::{DrawnOperation, DrawnOutcome, LongestOrder, OrderStep};
use super::frontier::Frontier;
use super::sequential::Sequential;
use super::shrink::Hints;
use super::wording;
use crate::history::Operation;
use crate::{Event, Key, Op, Phase, Ret};
use std::collections::BTreeSet;

/// Maximum number of operations to draw.
pub const MAX_DRAWN_OPERATIONS: usize = 40;
/// With more operations than this, a prefix of the legal order is replaced by the state that it produces.
const MAX_UNABRIDGED_OPERATIONS: usize = 16;
/// Number of operations before the offending one that are always drawn.
const MIN_VISIBLE_STEPS: usize = 6;
/// With more operations than this, only those that the verdict mentions are drawn.
const MAX_OPERATIONS_WITH_DEPENDENCIES: usize = 8;
/// Maximum number of missing elements to list in a label.
const MAX_MISSED_ELEMENTS: usize = 3;

/// Returns the positions of the operations to draw.
pub(super) fn choose(
    operations: &[Operation<'_>],
    located: Option<&StuckPoint>,
    stuck: Option<usize>,
    hints: &Hints,
    remarks: &mut Vec<String>,
) -> Vec<usize> {
    let Some(located) = located else {
        return without_dependencies(operations, stuck, hints, remarks);
    };
    let hidden = located.hidden(operations, hints);
    if hidden == 0 || operations.len() - hidden > MAX_DRAWN_OPERATIONS {
        return window(operations, stuck, hints, remarks);
    }
    remarks.push(format!(
        "the diagram omits the first {hidden} of these operations and starts from the resulting state"
    ));
    let hidden_steps = &located.frontier.order[..hidden];
    let is_hidden = |at: &usize| {
        hidden_steps
            .iter()
            .any(|in_object| located.positions[*in_object] == *at)
    };
    (0..operations.len()).filter(|at| !is_hidden(at)).collect()
}

/// Selects operations when there is no legal order to show. From a large counterexample it takes only those that the
/// verdict mentions, since the rest merely wrote the values that the mentioned operations observed.
fn without_dependencies(
    operations: &[Operation<'_>],
    stuck: Option<usize>,
    hints: &Hints,
    remarks: &mut Vec<String>,
) -> Vec<usize> {
    let is_named = |at: &usize| hints.operations.contains(&operations[*at].invocation.index);
    let mut named: BTreeSet<usize> = (0..operations.len()).filter(is_named).collect();
    if operations.len() <= MAX_OPERATIONS_WITH_DEPENDENCIES
        || named.is_empty()
        || named.len() >= MAX_DRAWN_OPERATIONS
    {
        return window(operations, stuck, hints, remarks);
    }
    named.extend(stuck);
    let others = operations.len() - named.len();
    if others > 0 {
        remarks.push(format!(
            "the diagram omits {others} of these operations, whose effects the others observed"
        ));
    }
    named.into_iter().collect()
}

/// Selects all operations, or the most relevant ones if there are too many.
fn window(
    operations: &[Operation<'_>],
    stuck: Option<usize>,
    hints: &Hints,
    remarks: &mut Vec<String>,
) -> Vec<usize> {
    if operations.len() <= MAX_DRAWN_OPERATIONS {
        return (0..operations.len()).collect();
    }
    let end = stuck.map_or(usize::MAX, |stuck| {
        operations[stuck].completed_at.unwrap_or(usize::MAX)
    });
    let mut chosen: BTreeSet<usize> = stuck.into_iter().collect();
    let named = |at: &usize| hints.operations.contains(&operations[*at].invocation.index);
    chosen.extend(
        (0..operations.len())
            .filter(named)
            .take(MAX_DRAWN_OPERATIONS / 2),
    );
    // Fill up with the operations that were invoked last before the offending one completed.
    for at in (0..operations.len()).rev() {
        if chosen.len() >= MAX_DRAWN_OPERATIONS {
            break;
        }
        if operations[at].invoked_at < end {
            chosen.insert(at);
        }
    }
    remarks.push(format!(
        "the diagram omits {} of these {} operations",
        operations.len() - chosen.len(),
        operations.len()
    ));
    chosen.into_iter().collect()
}

/// Returns the operations in `window`, and the index and time of each of their events in history order.
pub(super) fn draw(
    operations: &[Operation<'_>],
    window: &[usize],
    stuck: Option<usize>,
) -> (Vec<DrawnOperation>, Vec<(u64, u64)>) {
    let events = |operation: &Operation<'_>| {
        let end =
            known_end(operation).map(|event| (operation.completed_at, event.index, event.time));
        let begin = operation.invocation;
        [
            Some((Some(operation.invoked_at), begin.index, begin.time)),
            end,
        ]
    };
    let mut moments: Vec<_> = window
        .iter()
        .flat_map(|at| events(&operations[*at]))
        .flatten()
        .collect();
    moments.sort_unstable();
    let position = |at: Option<usize>| moments.partition_point(|(other, ..)| *other < at);
    let keys: BTreeSet<Option<&Key>> = window.iter().map(|at| operations[*at].op().key()).collect();
    let shown = window
        .iter()
        .map(|at| {
            let operation = &operations[*at];
            let label = match missed(operation, operations, window) {
                missed if missed.is_empty() => wording::label(operation),
                missed => format!(
                    "without {}: {}",
                    missed.join(", "),
                    wording::label(operation)
                ),
            };
            DrawnOperation {
                index: operation.invocation.index,
                process: operation.invocation.process.0,
                label: match operation.op().key() {
                    Some(key) if keys.len() > 1 => format!("{key}: {label}"),
                    _ => label,
                },
                description: wording::describe(operation),
                from: operation.invocation.time,
                to: known_end(operation).map(|event| event.time),
                invoked_at: position(Some(operation.invoked_at)),
                completed_at: known_end(operation).map(|_| position(operation.completed_at)),
                outcome: match operation.failure() {
                    Some(_) => DrawnOutcome::Failed,
                    None if operation.is_ok() => DrawnOutcome::Happened,
                    None => DrawnOutcome::Unknown,
                },
                stuck: Some(*at) == stuck,
                is_context: false,
            }
        })
        .collect();
    let moments = moments
        .into_iter()
        .map(|(_, index, time)| (index, time))
        .collect();
    (shown, moments)
}

/// Returns the elements that `read` misses although a drawn operation added them before it began.
fn missed(read: &Operation<'_>, operations: &[Operation<'_>], window: &[usize]) -> Vec<String> {
    let (Op::List { key }, Some(Ret::List(items))) = (read.op(), read.ret()) else {
        return Vec::new();
    };
    let before = window
        .iter()
        .map(|at| &operations[*at])
        .filter(|other| other.precedes(read));
    before
        .filter_map(|other| match other.op() {
            Op::Add { key: to, value } | Op::Append { key: to, value } => {
                (to == key && !items.contains(value)).then(|| value.to_string())
            }
            _ => None,
        })
        .take(MAX_MISSED_ELEMENTS)
        .collect()
}

/// Returns the operation's completion, unless its outcome is unknown.
fn known_end<'a>(operation: &Operation<'a>) -> Option<&'a Event> {
    operation
        .completion
        .filter(|event| !matches!(event.phase, Phase::Info(_)))
}

/// The point at which the linearization of the offending operation's object cannot continue.
pub(super) struct StuckPoint {
    /// Positions of this object's operations among all operations.
    positions: Vec<usize>,
    culprit: usize,
    frontier: Frontier,
}

impl StuckPoint {
    pub fn at(object: &dyn Sequential, operations: &[Operation<'_>], stuck: usize) -> Option<Self> {
        let object_of = |op: &Op| object.owns(op).then(|| object.partition(op));
        let stuck_object = object_of(operations[stuck].op())?;
        let positions: Vec<usize> = (0..operations.len())
            .filter(|at| object_of(operations[*at].op()).as_ref() == Some(&stuck_object))
            .collect();
        let in_object: Vec<Operation<'_>> = positions.iter().map(|at| operations[*at]).collect();
        let culprit = positions.iter().position(|at| *at == stuck)?;
        let frontier = object.frontier(&in_object, culprit)?;
        Some(Self {
            positions,
            culprit,
            frontier,
        })
    }

    /// Returns the length of the prefix of a long legal order that can be replaced by its resulting state. The prefix
    /// contains no operation that the verdict mentions.
    fn hidden(&self, operations: &[Operation<'_>], hints: &Hints) -> usize {
        if operations.len() <= MAX_UNABRIDGED_OPERATIONS {
            return 0;
        }
        let order = self.frontier.order.iter();
        let unnamed = order.take_while(|in_object| {
            let index = operations[self.positions[**in_object]].invocation.index;
            !hints.operations.contains(&index)
        });
        unnamed
            .count()
            .min(self.frontier.before.saturating_sub(MIN_VISIBLE_STEPS))
    }

    /// Converts the order to positions in `window`. Returns `None` if `window` omits more than a prefix of the order.
    pub fn longest_order(self, window: &[usize]) -> Option<LongestOrder> {
        let drawn = |in_object: usize| {
            window
                .iter()
                .position(|at| *at == self.positions[in_object])
        };
        let order = &self.frontier.order;
        let hidden = order
            .iter()
            .take_while(|in_object| drawn(**in_object).is_none())
            .count();
        let initial = self.frontier.after.get(hidden)?.clone();
        let shown = order.iter().zip(self.frontier.after.iter().skip(1));
        let order = shown
            .skip(hidden)
            .map(|(in_object, after)| {
                Some(OrderStep {
                    operation: drawn(*in_object)?,
                    after: after.clone(),
                })
            })
            .collect::<Option<Vec<OrderStep>>>()?;
        Some(LongestOrder {
            stuck: drawn(self.culprit)?,
            initial,
            hidden,
            order,
            before: self.frontier.before.checked_sub(hidden)?,
            states: self.frontier.states,
            fitting: self.frontier.fitting,
            complete: self.frontier.complete,
        })
    }
}
