//! Independently confirms violations reported by checkers that do not search for an order.
//!
//! Each function applies the definition of a property to the operations of the minimal counterexample (`core`).
//! Negative claims, such as "no operation removed this element", are verified against the whole history (`all`).

use crate::history::Operation;
use crate::{Key, Op, Ret, Value};
use std::collections::{HashMap, HashSet};

/// Maximum number of missing elements to search for in the whole history.
const MAX_LOST_CANDIDATES: usize = 8;

/// Describes how the operations in `core` violate the property of the named checker.
///
/// Returns `None` if they do not violate it, or if the checker declares no independent confirmation.
pub fn confirm(checker: &str, core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    let confirm = crate::registry::definition_of(checker)?.confirm?;
    confirm(core, all)
}

/// Finds an element of a list or set that was lost, duplicated or never added.
pub(crate) fn wrong_elements(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    lost(core, all, Lost::Permanently)
        .or_else(|| duplicate_in_read(core))
        .or_else(|| never_added(core, all))
}

/// Describes how `core` violates the linearizability of a list, set or counter. This is for counterexamples that are
/// too large to try every order.
///
/// Returns `None` if no violation is found, or if `core` contains other kinds of operation.
pub fn confirm_list_violation(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    let all_ops_are = |known: fn(&Op) -> bool| core.iter().all(|operation| known(operation.op()));
    let adds = || {
        core.iter()
            .any(|operation| matches!(operation.op(), Op::Add { .. }))
    };
    if all_ops_are(|op| matches!(op, Op::Add { .. } | Op::Read { .. })) && adds() {
        return out_of_bounds(core, all);
    }
    if !all_ops_are(|op| {
        matches!(
            op,
            Op::Append { .. } | Op::Add { .. } | Op::Remove { .. } | Op::List { .. }
        )
    }) {
        return None;
    }
    lost(core, all, Lost::Immediately)
        .or_else(|| never_added(core, all))
        .or_else(|| out_of_order(core, all))
        .or_else(|| more_often_than_added(core, all))
}

/// The adds of each element that `core` mentions, collected in one pass over the whole history.
struct Elements<'a>(HashMap<(&'a Key, i64), Element>);

#[derive(Clone, Copy, Default)]
struct Element {
    /// Number of adds that succeeded or may have succeeded.
    added: usize,
    first_added_at: Option<usize>,
}

impl<'a> Elements<'a> {
    fn new(core: &[Operation<'a>], all: &[Operation<'a>]) -> Self {
        let mut elements: HashMap<(&Key, i64), Element> = HashMap::new();
        for operation in core {
            if let Some((key, items)) = listed(operation) {
                elements.extend(items.iter().map(|item| ((key, *item), Element::default())));
            }
            if let Some(added_element) = added(operation) {
                elements.insert(added_element, Element::default());
            }
        }
        for operation in all.iter().filter(|operation| operation.failure().is_none()) {
            let known = added(operation).and_then(|added_element| elements.get_mut(&added_element));
            if let Some(known) = known {
                known.added += 1;
                known.first_added_at.get_or_insert(operation.invoked_at);
            }
        }
        Self(elements)
    }

    fn get(&self, key: &Key, value: i64) -> Element {
        self.0.get(&(key, value)).copied().unwrap_or_default()
    }
}

/// Finds a list read that orders two elements against the real-time order of their appends. Only elements that were
/// appended once are considered.
fn out_of_order(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    let elements = Elements::new(core, all);
    let appends = core
        .iter()
        .filter(|operation| matches!(operation.op(), Op::Append { .. }));
    let appends: HashMap<(&Key, i64), &Operation<'_>> = appends
        .filter_map(|operation| Some((added(operation)?, operation)))
        .filter(|((key, value), _)| elements.get(key, *value).added == 1)
        .collect();
    core.iter().filter_map(listed).find_map(|(key, items)| {
        // The append that was invoked last, among the elements visited so far.
        let mut latest: Option<(&Operation<'_>, i64)> = None;
        items.iter().find_map(|item| {
            let append = *appends.get(&(key, *item))?;
            if let Some((_, later)) = latest.filter(|(latest, _)| append.precedes(latest)) {
                return Some(format!(
                    "the append of {item} completed before the append of {later} began, but a read returned {later} first"
                ));
            }
            if latest.is_none_or(|(latest, _)| latest.invoked_at < append.invoked_at) {
                latest = Some((append, *item));
            }
            None
        })
    })
}

fn more_often_than_added(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    let elements = Elements::new(core, all);
    core.iter().filter_map(listed).find_map(|(key, items)| {
        let mut times: HashMap<i64, usize> = HashMap::new();
        for item in items {
            *times.entry(*item).or_default() += 1;
        }
        items.iter().find_map(|item| {
            let (occurrences, inserted) = (times[item], elements.get(key, *item).added);
            (occurrences > inserted).then(|| {
                let (occurrences, inserted) = (times_text(occurrences), times_text(inserted));
                format!("a read returned {item} {occurrences}, but it was added {inserted}")
            })
        })
    })
}

/// Formats a count as "once", "2 times" and so on.
fn times_text(count: usize) -> String {
    match count {
        1 => "once".to_owned(),
        count => format!("{count} times"),
    }
}

/// Returns the key and the element that an operation adds.
fn added<'a>(operation: &Operation<'a>) -> Option<(&'a Key, i64)> {
    match operation.op() {
        Op::Add { key, value } | Op::Append { key, value } => Some((key, *value)),
        _ => None,
    }
}

fn listed<'a>(operation: &Operation<'a>) -> Option<(&'a Key, &'a [i64])> {
    match (operation.op(), operation.ret()) {
        (Op::List { key }, Some(Ret::List(items))) => Some((key, items)),
        _ => None,
    }
}

fn read<'a>(operation: &Operation<'a>) -> Option<(&'a Key, &'a Value)> {
    match (operation.op(), operation.ret()) {
        (Op::Read { key }, Some(Ret::Value(value))) => Some((key, value)),
        _ => None,
    }
}

/// When a missing element counts as lost.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lost {
    /// As soon as one read misses it.
    Immediately,
    /// Only if no later read returns it either.
    Permanently,
}

/// Finds an acknowledged element that is missing from a later read although it was never removed.
fn lost(core: &[Operation<'_>], all: &[Operation<'_>], lost: Lost) -> Option<String> {
    let lists = core
        .iter()
        .filter_map(|operation| Some((operation, listed(operation)?)));
    let lists: Vec<(&Operation<'_>, &Key, HashSet<i64>)> = lists
        .map(|(operation, (key, items))| (operation, key, items.iter().copied().collect()))
        .collect();
    let lacking = core.iter().filter_map(|add| {
        let (key, value) = added(add)?;
        let lacks = |(list, other_key, items): &&(&Operation<'_>, &Key, HashSet<i64>)| {
            *other_key == key && add.precedes(list) && !items.contains(&value)
        };
        Some((key, value, lists.iter().find(lacks)?.0))
    });
    let is_lost = |(key, value, lacking): &(&Key, i64, &Operation<'_>)| {
        !all.iter().any(|operation| match operation.op() {
            Op::Remove {
                key: other_key,
                value: removed,
            } => other_key == *key && removed == value,
            _ => {
                lost == Lost::Permanently
                    && operation.completed_at > Some(lacking.invoked_at)
                    && listed(operation).is_some_and(|(other_key, items)| {
                        other_key == *key && items.contains(value)
                    })
            }
        })
    };
    let (_, value, _) = lacking.take(MAX_LOST_CANDIDATES).find(is_lost)?;
    let lacks =
        format!("{value} was acknowledged before the start of a read that does not contain it");
    Some(match lost {
        Lost::Immediately => format!("{lacks}, and it was never removed"),
        Lost::Permanently => {
            format!("{lacks}, it was never removed, and no later read contains it")
        }
    })
}

fn duplicate_in_read(core: &[Operation<'_>]) -> Option<String> {
    core.iter().filter_map(listed).find_map(|(_, items)| {
        let mut sorted = items.to_vec();
        sorted.sort_unstable();
        let pair = sorted.windows(2).find(|pair| pair[0] == pair[1])?;
        Some(format!("a read returned {} twice", pair[0]))
    })
}

fn never_added(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    let elements = Elements::new(core, all);
    core.iter().find_map(|reader| {
        let (key, items) = listed(reader)?;
        let unexpected = items.iter().find(|item| {
            let began = elements.get(key, **item).first_added_at;
            began.is_none() || began >= reader.completed_at
        })?;
        Some(format!(
            "a read returned {unexpected}, which had not been added by the time the read completed (failed adds do not count)"
        ))
    })
}

/// Finds a negative balance, or two reads of the same accounts with different totals.
pub(crate) fn inconsistent_balances(
    core: &[Operation<'_>],
    _all: &[Operation<'_>],
) -> Option<String> {
    let mut known: Option<(Vec<&Key>, i128)> = None;
    for operation in core {
        let Some(Ret::Map(entries)) = operation.ret() else {
            continue;
        };
        let mut total = 0i128;
        for (key, value) in &**entries {
            match value {
                Value::Int(n) if *n < 0 => return Some(format!("account {key} holds {n}")),
                Value::Int(n) => total += i128::from(*n),
                _ => {}
            }
        }
        let accounts: Vec<&Key> = entries.iter().map(|(key, _)| key).collect();
        match &known {
            Some((same, other)) if *same == accounts && *other != total => {
                return Some(format!(
                    "two reads of the same accounts add up to {other} and to {total}"
                ));
            }
            Some(_) => {}
            None => known = Some((accounts, total)),
        }
    }
    None
}

pub(crate) fn duplicate_id(core: &[Operation<'_>], _all: &[Operation<'_>]) -> Option<String> {
    let mut known: HashSet<&Value> = HashSet::new();
    core.iter()
        .find_map(|operation| match (operation.op(), operation.ret()) {
            (Op::Generate { .. }, Some(Ret::Value(id))) if !known.insert(id) => {
                Some(format!("the id {id} was generated twice"))
            }
            _ => None,
        })
}

/// Finds an element that was dequeued more often than it can have been enqueued.
pub(crate) fn dequeued_too_often(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    let dequeued = |operation: &Operation<'_>| match (operation.op(), operation.ret()) {
        (Op::Dequeue { key }, Some(Ret::Value(value))) if *value != Value::Nil => {
            Some((key.clone(), value.clone()))
        }
        _ => None,
    };
    // The number of dequeues and enqueues of each element.
    let mut times: HashMap<(Key, Value), (usize, usize)> = HashMap::new();
    for value in core.iter().filter_map(dequeued) {
        times.entry(value).or_default().0 += 1;
    }
    for operation in all.iter().filter(|operation| operation.failure().is_none()) {
        if let Op::Enqueue { key, value } = operation.op()
            && let Some((_, inserted)) = times.get_mut(&(key.clone(), value.clone()))
        {
            *inserted += 1;
        }
    }
    core.iter().filter_map(dequeued).find_map(|value| {
        let (dequeued, inserted) = times[&value];
        let value = &value.1;
        (dequeued > inserted).then(|| {
            let (dequeued, inserted) = (times_text(dequeued), times_text(inserted));
            format!("{value} was dequeued {dequeued} but enqueued {inserted}")
        })
    })
}

/// Finds two non-overlapping reads where the second returns a smaller value than the first.
pub(crate) fn non_monotonic_reads(
    core: &[Operation<'_>],
    _all: &[Operation<'_>],
) -> Option<String> {
    core.iter().find_map(|first| {
        let (key, before) = read(first)?;
        core.iter().find_map(|second| {
            let (other_key, after) = read(second)?;
            let has_decreased = match (before, after) {
                (Value::Int(before), Value::Int(after)) => after < before,
                (Value::Int(_), Value::Nil) => true,
                _ => false,
            };
            (other_key == key && has_decreased && first.precedes(second))
                .then(|| format!("{before} had been read before the read of {after} began"))
        })
    })
}

/// Finds a counter read outside the range that the adds allow.
pub(crate) fn out_of_bounds(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    core.iter().find_map(|reader| {
        let (_, value) = read(reader)?;
        let seen = match value {
            Value::Int(n) => i128::from(*n),
            Value::Nil => 0,
            Value::Text(_) => return None,
        };
        let (min_sum, max_sum) = bounds(reader, all);
        let outside = seen < min_sum || seen > max_sum;
        outside.then(|| {
            format!("the adds allow {min_sum} to {max_sum} at that time, but {value} was read")
        })
    })
}

/// Returns the minimum and maximum value that a counter read can return under any order of the adds.
pub(crate) fn bounds(reader: &Operation<'_>, all: &[Operation<'_>]) -> (i128, i128) {
    let (mut min_sum, mut max_sum) = (0i128, 0i128);
    for operation in all.iter().filter(|operation| operation.failure().is_none()) {
        let Some((key, amount)) = added(operation) else {
            continue;
        };
        let amount = i128::from(amount);
        if Some(key) != reader.op().key() {
            continue;
        }
        if operation.precedes(reader) {
            min_sum += amount;
            max_sum += amount;
        } else if Some(operation.invoked_at) < reader.completed_at {
            min_sum += amount.min(0);
            max_sum += amount.max(0);
        }
    }
    (min_sum, max_sum)
}
