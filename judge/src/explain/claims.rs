//! Shows again what checkers claim that ask for no order: by the definition of each property, from the
//! few operations of the core. Claims that nobody else did something are held against all operations.

use crate::history::Operation;
use crate::{Key, Op, Ret, Value};
use std::collections::{HashMap, HashSet};

/// Elements that a read lacks, of which so many are looked for in all others.
const LOST_MAX: usize = 8;

/// How the operations of `core` contradict the property of the checker of that name; `None` where that
/// is not known here, or they do not.
pub fn shown(checker: &str, core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    match checker {
        "set-full" | "ledger" => lost(core, all, Lost::ForGood)
            .or_else(|| twice_in_a_read(core))
            .or_else(|| added_by_nobody(core, all)),
        "bank" => totals(core),
        "unique-ids" => same_id(core),
        "total-queue" => taken_too_often(core, all),
        "monotonic" => went_back(core),
        "counter-bounds" => out_of_bounds(core, all),
        _ => None,
    }
}

/// How a few operations contradict a list, a set or a counter that looks like one object, where all orders are
/// too many to be tried. `None` also where there are other operations.
pub fn of_lists(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    let are = |known: fn(&Op) -> bool| core.iter().all(|operation| known(operation.op()));
    let adds = || {
        core.iter()
            .any(|operation| matches!(operation.op(), Op::Add { .. }))
    };
    if are(|op| matches!(op, Op::Add { .. } | Op::Read { .. })) && adds() {
        return out_of_bounds(core, all);
    }
    if !are(|op| {
        matches!(
            op,
            Op::Append { .. } | Op::Add { .. } | Op::Remove { .. } | Op::List { .. }
        )
    }) {
        return None;
    }
    lost(core, all, Lost::AtOnce)
        .or_else(|| added_by_nobody(core, all))
        .or_else(|| out_of_order(core, all))
        .or_else(|| more_often_than_added(core, all))
}

/// What became of the elements that a few operations name: looked up once among all.
struct Elements<'a>(HashMap<(&'a Key, i64), Element>);

#[derive(Clone, Copy, Default)]
struct Element {
    /// How often it was, or may have been, added, and when that began first.
    added: usize,
    first_added_at: Option<usize>,
}

impl<'a> Elements<'a> {
    fn of(core: &[Operation<'a>], all: &[Operation<'a>]) -> Self {
        let mut elements: HashMap<(&Key, i64), Element> = HashMap::new();
        for operation in core {
            if let Some((key, items)) = listed(operation) {
                elements.extend(items.iter().map(|item| ((key, *item), Element::default())));
            }
            if let Some(own) = added(operation) {
                elements.insert(own, Element::default());
            }
        }
        for operation in all.iter().filter(|one| one.failure().is_none()) {
            let known = added(operation).and_then(|own| elements.get_mut(&own));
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

/// A list shows an element before one whose append had ended when its own began; both were appended
/// once.
fn out_of_order(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    let elements = Elements::of(core, all);
    let appends = core
        .iter()
        .filter(|one| matches!(one.op(), Op::Append { .. }));
    let appends: HashMap<(&Key, i64), &Operation<'_>> = appends
        .filter_map(|operation| Some((added(operation)?, operation)))
        .filter(|((key, value), _)| elements.get(key, *value).added == 1)
        .collect();
    core.iter().filter_map(listed).find_map(|(key, items)| {
        // Of those shown so far, the one whose append began last.
        let mut latest: Option<(&Operation<'_>, i64)> = None;
        items.iter().find_map(|item| {
            let append = *appends.get(&(key, *item))?;
            if let Some((_, later)) = latest.filter(|(latest, _)| append.precedes(latest)) {
                return Some(format!(
                    "the append of {item} had ended before that of {later} began, and a read shows {later} first"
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
    let elements = Elements::of(core, all);
    core.iter().filter_map(listed).find_map(|(key, items)| {
        let mut times: HashMap<i64, usize> = HashMap::new();
        for item in items {
            *times.entry(*item).or_default() += 1;
        }
        items.iter().find_map(|item| {
            let (there, put) = (times[item], elements.get(key, *item).added);
            (there > put).then(|| {
                format!("a read shows {item} {there} times, and it was put there {put} times")
            })
        })
    })
}

/// The element that an operation adds.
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

/// What counts as lost.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lost {
    /// What one read lacks.
    AtOnce,
    /// What no read after that one shows either.
    ForGood,
}

/// An acknowledged element that a later read lacks, and nobody removed.
fn lost(core: &[Operation<'_>], all: &[Operation<'_>], lost: Lost) -> Option<String> {
    let lists = core
        .iter()
        .filter_map(|operation| Some((operation, listed(operation)?)));
    let lists: Vec<(&Operation<'_>, &Key, HashSet<i64>)> = lists
        .map(|(operation, (key, items))| (operation, key, items.iter().copied().collect()))
        .collect();
    let lacking = core.iter().filter_map(|add| {
        let (key, value) = added(add)?;
        let lacks = |(list, of, items): &&(&Operation<'_>, &Key, HashSet<i64>)| {
            *of == key && add.precedes(list) && !items.contains(&value)
        };
        Some((key, value, lists.iter().find(lacks)?.0))
    });
    let is_lost = |(key, value, lacking): &(&Key, i64, &Operation<'_>)| {
        !all.iter().any(|operation| match operation.op() {
            Op::Remove {
                key: of,
                value: gone,
            } => of == *key && gone == value,
            _ => {
                lost == Lost::ForGood
                    && operation.completed_at > Some(lacking.invoked_at)
                    && listed(operation)
                        .is_some_and(|(of, items)| of == *key && items.contains(value))
            }
        })
    };
    let (_, value, _) = lacking.take(LOST_MAX).find(is_lost)?;
    let lacks = format!("{value} was acknowledged before a read began that lacks it");
    Some(match lost {
        Lost::AtOnce => format!("{lacks}, and nobody took it out"),
        Lost::ForGood => {
            format!("{lacks}, nobody took it out, and no read shows it from then on")
        }
    })
}

fn twice_in_a_read(core: &[Operation<'_>]) -> Option<String> {
    core.iter().filter_map(listed).find_map(|(_, items)| {
        let mut sorted = items.to_vec();
        sorted.sort_unstable();
        let pair = sorted.windows(2).find(|pair| pair[0] == pair[1])?;
        Some(format!("a read shows {} twice", pair[0]))
    })
}

fn added_by_nobody(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    let elements = Elements::of(core, all);
    core.iter().find_map(|reader| {
        let (key, items) = listed(reader)?;
        let stranger = items.iter().find(|item| {
            let began = elements.get(key, **item).first_added_at;
            began.is_none() || began >= reader.completed_at
        })?;
        Some(format!(
            "a read shows {stranger}, which nobody had added before it ended, or only one who failed"
        ))
    })
}

/// Reads of the same accounts that hold different amounts together, or one below zero.
fn totals(core: &[Operation<'_>]) -> Option<String> {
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

fn same_id(core: &[Operation<'_>]) -> Option<String> {
    let mut known: HashSet<&Value> = HashSet::new();
    core.iter()
        .find_map(|operation| match (operation.op(), operation.ret()) {
            (Op::Generate { .. }, Some(Ret::Value(id))) if !known.insert(id) => {
                Some(format!("the id {id} was given out twice"))
            }
            _ => None,
        })
}

/// An element that was taken more often than anybody may have put it there.
fn taken_too_often(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    let taken = |operation: &Operation<'_>| match (operation.op(), operation.ret()) {
        (Op::Dequeue { key }, Some(Ret::Value(value))) if *value != Value::Nil => {
            Some((key.clone(), value.clone()))
        }
        _ => None,
    };
    // How often each was taken, and put there.
    let mut times: HashMap<(Key, Value), (usize, usize)> = HashMap::new();
    for value in core.iter().filter_map(taken) {
        times.entry(value).or_default().0 += 1;
    }
    for operation in all.iter().filter(|one| one.failure().is_none()) {
        if let Op::Enqueue { key, value } = operation.op()
            && let Some((_, put)) = times.get_mut(&(key.clone(), value.clone()))
        {
            *put += 1;
        }
    }
    core.iter().filter_map(taken).find_map(|value| {
        let (taken, put) = times[&value];
        let value = &value.1;
        (taken > put).then(|| format!("{value} was taken {taken} times and put there {put} times"))
    })
}

/// Of two reads one after the other, the second gives less.
fn went_back(core: &[Operation<'_>]) -> Option<String> {
    core.iter().find_map(|first| {
        let (key, before) = read(first)?;
        core.iter().find_map(|second| {
            let (of, after) = read(second)?;
            let less = match (before, after) {
                (Value::Int(before), Value::Int(after)) => after < before,
                (Value::Int(_), Value::Nil) => true,
                _ => false,
            };
            (of == key && less && first.precedes(second))
                .then(|| format!("{before} had been read before the read of {after} began"))
        })
    })
}

/// A read of a counter below all that was certainly there, or above all that can have been.
fn out_of_bounds(core: &[Operation<'_>], all: &[Operation<'_>]) -> Option<String> {
    core.iter().find_map(|reader| {
        let (_, value) = read(reader)?;
        let seen = match value {
            Value::Int(n) => i128::from(*n),
            Value::Nil => 0,
            Value::Text(_) => return None,
        };
        let (least, most) = bounds(reader, all);
        let outside = seen < least || seen > most;
        outside
            .then(|| format!("the adds allow {least} to {most} at that time, and {value} was read"))
    })
}

/// The least and the most that a read of a counter can have seen, whatever the order.
pub(crate) fn bounds(reader: &Operation<'_>, all: &[Operation<'_>]) -> (i128, i128) {
    let (mut least, mut most) = (0i128, 0i128);
    for operation in all.iter().filter(|one| one.failure().is_none()) {
        let Some((key, amount)) = added(operation) else {
            continue;
        };
        let amount = i128::from(amount);
        if Some(key) != reader.op().key() {
            continue;
        }
        if operation.precedes(reader) {
            least += amount;
            most += amount;
        } else if Some(operation.invoked_at) < reader.completed_at {
            least += amount.min(0);
            most += amount.max(0);
        }
    }
    (least, most)
}
