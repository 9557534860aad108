//! Tracks when an object's earlier contents were definitely gone: overwritten, removed, or observed to be empty.

use super::effects::{Effect, Objects};
use crate::history::Operation;
use crate::{Key, Mop, Op, Ret, Value};
use std::collections::HashMap;

/// For each object, the operations after which none of its earlier contents remain.
pub(super) struct Overwrites<'a> {
    objects: HashMap<&'a Key, Intervals>,
    /// Each set element that is ever removed is tracked as an object of its own.
    elements: HashMap<(&'a Key, i64), Intervals>,
}

/// Successful operations sorted by completion. Each entry is a completion position and the latest invocation position
/// among the entries up to it.
type Intervals = Vec<(usize, usize)>;

impl<'a> Overwrites<'a> {
    pub fn new(operations: &[Operation<'a>], objects: &Objects<'a>) -> Self {
        let mut overwrites = Self {
            objects: HashMap::new(),
            elements: HashMap::new(),
        };
        for operation in operations.iter().filter(|operation| operation.is_ok()) {
            let Some(end) = operation.completed_at else {
                continue;
            };
            let interval = (end, operation.invoked_at);
            let mut record_overwrite =
                |key: &'a Key| overwrites.objects.entry(key).or_default().push(interval);
            match (operation.op(), operation.ret()) {
                (Op::Write { key, .. } | Op::Cas { key, .. } | Op::Delete { key }, _) => {
                    record_overwrite(key);
                }
                (Op::Dequeue { key } | Op::Pop { key }, Some(Ret::Value(Value::Nil)))
                    if objects.nil_means_empty(key) =>
                {
                    record_overwrite(key);
                }
                (Op::Txn { ops }, _) => {
                    for op in &**ops {
                        if let Mop::Write { key, .. } = op {
                            record_overwrite(key);
                        }
                    }
                }
                (Op::Add { key, value } | Op::Remove { key, value }, _)
                    if objects.changes(key, *value) =>
                {
                    let element = overwrites.elements.entry((key, *value));
                    element.or_default().push(interval);
                }
                _ => {}
            }
        }
        let all = overwrites.objects.values_mut();
        for intervals in all.chain(overwrites.elements.values_mut()) {
            intervals.sort_unstable();
            let mut latest = 0;
            for (_, begin) in intervals {
                latest = latest.max(*begin);
                *begin = latest;
            }
        }
        overwrites
    }

    fn intervals(&self, effect: &Effect<'a>) -> &[(usize, usize)] {
        let intervals = match effect {
            Effect::Value(key, _)
            | Effect::Changed(key)
            | Effect::Suffix(key, _)
            | Effect::WholeString(key, _)
            | Effect::Appendable(key)
            | Effect::Item(key, _)
            | Effect::Taken(key, _)
            | Effect::TakenUnknown(key) => self.objects.get(key),
            Effect::Element(key, element) | Effect::Removed(key, element) => {
                self.elements.get(&(*key, *element))
            }
            Effect::Amount(_) => None,
        };
        intervals.map_or(&[], Vec::as_slice)
    }

    /// Returns a position such that `operation` cannot observe the effect of any operation that completed before it.
    pub fn last_before(&self, operation: &Operation<'_>, effect: &Effect<'a>) -> Option<usize> {
        let intervals = self.intervals(effect);
        let before = intervals.partition_point(|(end, _)| *end < operation.invoked_at);
        Some(intervals[before.checked_sub(1)?].1)
    }

    /// Returns a position such that no operation invoked after it can observe the effect of `operation`.
    pub fn next_after(&self, operation: &Operation<'_>, effect: &Effect<'a>) -> usize {
        let end = operation.succeeded_at();
        let intervals = self.intervals(effect);
        let later = end.map(|end| intervals.partition_point(|(_, begin)| *begin <= end));
        let next = later.and_then(|later| intervals.get(later));
        next.map_or(usize::MAX, |(end, _)| *end)
    }
}
