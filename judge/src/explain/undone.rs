//! Tracks when an object's earlier contents were definitely gone: overwritten, removed, or observed to be empty.

use super::trace::{Objects, Trace};
use crate::history::Operation;
use crate::{Key, Mop, Op, Ret, Value};
use std::collections::HashMap;

/// For each object, the operations after which none of its earlier contents remain.
pub(super) struct Undone<'a> {
    objects: HashMap<&'a Key, Moments>,
    /// Each set element that is ever removed is tracked as an object of its own.
    elements: HashMap<(&'a Key, i64), Moments>,
}

/// Successful operations sorted by completion. Each entry is a completion position and the latest invocation position
/// among the entries up to it.
type Moments = Vec<(usize, usize)>;

impl<'a> Undone<'a> {
    pub fn of(operations: &[Operation<'a>], objects: &Objects<'a>) -> Self {
        let mut undone = Self {
            objects: HashMap::new(),
            elements: HashMap::new(),
        };
        for operation in operations.iter().filter(|operation| operation.is_ok()) {
            let Some(end) = operation.completed_at else {
                continue;
            };
            let moment = (end, operation.invoked_at);
            let mut all_of = |key: &'a Key| undone.objects.entry(key).or_default().push(moment);
            match (operation.op(), operation.ret()) {
                (Op::Write { key, .. } | Op::Cas { key, .. } | Op::Delete { key }, _) => {
                    all_of(key);
                }
                (Op::Dequeue { key } | Op::Pop { key }, Some(Ret::Value(Value::Nil))) => {
                    all_of(key);
                }
                (Op::Txn { ops }, _) => {
                    for op in &**ops {
                        if let Mop::Write { key, .. } = op {
                            all_of(key);
                        }
                    }
                }
                (Op::Add { key, value } | Op::Remove { key, value }, _)
                    if objects.changes(key, *value) =>
                {
                    let element = undone.elements.entry((key, *value));
                    element.or_default().push(moment);
                }
                _ => {}
            }
        }
        let all = undone.objects.values_mut();
        for moments in all.chain(undone.elements.values_mut()) {
            moments.sort_unstable();
            let mut latest = 0;
            for (_, begin) in moments {
                latest = latest.max(*begin);
                *begin = latest;
            }
        }
        undone
    }

    fn moments(&self, trace: &Trace<'a>) -> &[(usize, usize)] {
        let moments = match trace {
            Trace::Value(key, _)
            | Trace::Piece(key, _)
            | Trace::Beginning(key, _)
            | Trace::Item(key, _)
            | Trace::Taken(key, _)
            | Trace::TakenUnknown(key) => self.objects.get(key),
            Trace::Element(key, element) | Trace::Removed(key, element) => {
                self.elements.get(&(*key, *element))
            }
            Trace::Amount(_) | Trace::Held(..) | Trace::Freed(..) => None,
        };
        moments.map_or(&[], Vec::as_slice)
    }

    /// Returns a position such that `operation` cannot observe the effect of any operation that completed before it.
    pub fn last_before(&self, operation: &Operation<'_>, trace: &Trace<'a>) -> Option<usize> {
        let moments = self.moments(trace);
        let before = moments.partition_point(|(end, _)| *end < operation.invoked_at);
        Some(moments[before.checked_sub(1)?].1)
    }

    /// Returns a position such that no operation invoked after it can observe the effect of `operation`.
    pub fn next_after(&self, operation: &Operation<'_>, trace: &Trace<'a>) -> usize {
        let end = operation.succeeded_at();
        let moments = self.moments(trace);
        let later = end.map(|end| moments.partition_point(|(_, begin)| *begin <= end));
        let next = later.and_then(|later| moments.get(later));
        next.map_or(usize::MAX, |(end, _)| *end)
    }
}
