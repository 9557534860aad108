//! Detects causal reverse: a read sees a write, but misses an earlier one that was acknowledged before that write
//! began.
//!
//! The later write may depend on the earlier one, so it must never be visible alone. A system that orders writes by
//! several clocks can exhibit this anomaly: it is serializable, but not strictly serializable.
//!
//! The checker handles reads of several write-once registers that start as nil, and reads of grow-only sets, where each
//! element counts as a register. Each read is checked on its own, by comparing the first-acknowledged write that it
//! missed with the last-invoked write that it saw. Reading a value that was never written is also a violation.

use crate::findings::registers::{check_written, is_fully_observed, observed, written};
use crate::findings::{Case, Findings, examine, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::verdict::{Budget, Checker, Verdict};
use crate::violation::Anomaly;
use crate::{History, Key, Op, Ret, UnknownReason, Value};
use std::collections::{HashMap, HashSet};

pub(super) static DEFINITION: Definition = Definition {
    name: "causal-reverse",
    help: "write-once registers or sets; a read that sees a write must also see the writes acknowledged before \
        it",
    property: "No write is seen without those that were acknowledged before it.",
    reads: Reads::Returning(ReadShape::Any),
    confirm: None,
    create: Create::Plain(|| Box::new(CausalReverse)),
};

/// The causal reverse checker. Apart from sorting, it is linear in the amount of data read.
#[derive(Clone, Copy, Debug, Default)]
pub struct CausalReverse;

/// A register, or an element of a set.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Cell<'a> {
    Register(&'a Key),
    Element(&'a Key, i64),
}

/// The writers of an item. An element may be added several times: it may be visible once the first add is invoked, and
/// must be visible after the first acknowledgement.
struct Written<'a> {
    by: &'a Operation<'a>,
    acknowledged: Option<&'a Operation<'a>>,
}

#[derive(Default)]
struct Writes<'a> {
    by_item: HashMap<Cell<'a>, Written<'a>>,
    /// The acknowledged elements of each set, in acknowledgement order.
    acknowledged: HashMap<&'a Key, Vec<(usize, i64)>>,
    /// Elements that were both added and removed. They are not checked.
    removed: HashSet<Cell<'a>>,
    /// The first write to a register that had already been written.
    first_rewrite: Option<(&'a Key, &'a Operation<'a>)>,
}

impl Checker for CausalReverse {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        is_fully_observed(op, ret)
            || matches!(op, Op::Add { .. } | Op::Remove { .. } | Op::List { .. })
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, check_reads)
    }
}

fn check_reads(operations: &[Operation<'_>], meter: &mut Meter) -> Result<Verdict, Exhausted> {
    let writes = Writes::new(operations);
    if let Some((key, operation)) = writes.first_rewrite {
        return Ok(Verdict::unknown(
            UnknownReason::Other,
            format!(
                "key {key} is written more than once, the second time by {}; this model requires each key to be written only once",
                who(operation)
            ),
        ));
    }
    let mut findings = Findings::new(&[
        ("reversed", "such reads"),
        ("unexpected", "unexpected values"),
    ]);
    let mut reads = 0u64;
    for read in operations {
        meter.work(1)?;
        let (seen, unseen) = match (read.op(), read.ret()) {
            (Op::List { key }, Some(Ret::List(items))) => {
                meter.work(items.len())?;
                let (seen, unseen, unexpected) = writes.split_set(key, items);
                if let Some(item) = unexpected {
                    findings.add("unexpected", || {
                        Case::new(
                            Anomaly::UnexpectedElement.seen(format!(
                                "{} read {}, which was never added successfully",
                                who(read),
                                item.name()
                            )),
                            [read],
                        )
                    });
                }
                (seen, unseen)
            }
            (_, None) => continue,
            _ => {
                let observed = observed(read);
                meter.work(observed.len())?;
                for &(key, value) in observed.iter().filter(|(_, value)| **value != Value::Nil) {
                    let writer = writes
                        .by_item
                        .get(&Cell::Register(key))
                        .map(|written| written.by);
                    check_written(read, (key, value), writer, &mut findings);
                }
                if matches!(read.op(), Op::Read { .. }) {
                    continue;
                }
                writes.split_registers(&observed)
            }
        };
        if seen.is_none() && unseen.is_none() {
            continue;
        }
        reads += 1;
        let (Some((item, later)), Some((missed, earlier))) = (seen, unseen) else {
            continue;
        };
        if earlier.completed_at < Some(later.invoked_at) {
            findings.add("reversed", || {
                let violation = Anomaly::CausalReverse.seen(format!("{} read {} but not {}, although the write by {} was acknowledged before the write by {} began",
                    who(read),
                    item.name(),
                    missed.name(),
                    who(earlier),
                    who(later)));
                Case::new(violation, [earlier, later, read])
            });
        }
    }
    let verdict = findings.verdict(|| match reads {
        0 => Verdict::too_little_data("no read could have observed two writes"),
        _ => Verdict::valid(),
    });
    Ok(verdict
        .with("reads", reads)
        .with("writes", writes.by_item.len()))
}

/// An item and an operation that wrote it.
type ItemWriter<'a> = Option<(Cell<'a>, &'a Operation<'a>)>;

impl<'a> Writes<'a> {
    fn new(operations: &'a [Operation<'a>]) -> Self {
        let mut writes = Self::default();
        let mut removed: HashSet<Cell<'_>> = HashSet::new();
        for operation in operations.iter().filter(|o| o.failure().is_none()) {
            match operation.op() {
                Op::Add { key, value } => writes.add(Cell::Element(key, *value), operation),
                Op::Remove { key, value } => {
                    removed.insert(Cell::Element(key, *value));
                }
                op => {
                    for (key, _) in written(op) {
                        let item = Cell::Register(key);
                        // A transaction may write a register twice; only its last write is visible.
                        let other = writes.by_item.get(&item);
                        if other.is_some_and(|other| !std::ptr::eq(other.by, operation)) {
                            writes.first_rewrite = writes.first_rewrite.or(Some((key, operation)));
                        }
                        writes.add(item, operation);
                    }
                }
            }
        }
        removed.retain(|item| writes.by_item.remove(item).is_some());
        writes.removed = removed;
        for (item, written) in &writes.by_item {
            let Cell::Element(key, value) = item else {
                continue;
            };
            if let Some(at) = written.acknowledged.and_then(|add| add.completed_at) {
                writes
                    .acknowledged
                    .entry(key)
                    .or_default()
                    .push((at, *value));
            }
        }
        for elements in writes.acknowledged.values_mut() {
            elements.sort_unstable();
        }
        writes
    }

    fn add(&mut self, item: Cell<'a>, operation: &'a Operation<'a>) {
        let written = self.by_item.entry(item).or_insert(Written {
            by: operation,
            acknowledged: None,
        });
        let earliest = written.acknowledged.and_then(|add| add.completed_at);
        if operation.is_ok() && earliest.is_none_or(|at| operation.completed_at < Some(at)) {
            written.acknowledged = Some(operation);
        }
    }

    /// Returns the last-invoked element that the read saw, the first-acknowledged one that it missed, and one that was
    /// never added.
    fn split_set(
        &self,
        key: &'a Key,
        items: &[i64],
    ) -> (ItemWriter<'a>, ItemWriter<'a>, Option<Cell<'a>>) {
        let mut unexpected = None;
        let seen: HashSet<i64> = items.iter().copied().collect();
        let last = items
            .iter()
            .filter_map(|value| {
                let item = Cell::Element(key, *value);
                let writer = self.writer(item);
                if writer.is_none() && !self.removed.contains(&item) {
                    unexpected.get_or_insert(item);
                }
                writer
            })
            .max_by_key(|(_, by)| by.invoked_at);
        // This skips at most as many elements as the read returned.
        let missed = self
            .acknowledged
            .get(key)
            .into_iter()
            .flatten()
            .map(|(_, value)| *value)
            .find(|value| !seen.contains(value))
            .and_then(|value| self.acknowledger(Cell::Element(key, value)));
        (last, missed, unexpected)
    }

    /// Like [`split_set`](Self::split_set), for a read of registers.
    fn split_registers(
        &self,
        observed: &[(&'a Key, &'a Value)],
    ) -> (ItemWriter<'a>, ItemWriter<'a>) {
        let items = |nil: bool| {
            let matching = observed
                .iter()
                .filter(move |(_, value)| (**value == Value::Nil) == nil);
            matching.map(|(key, _)| Cell::Register(key))
        };
        let last = items(false)
            .filter_map(|item| self.writer(item))
            .max_by_key(|(_, by)| by.invoked_at);
        let missed = items(true)
            .filter_map(|item| self.acknowledger(item))
            .min_by_key(|(_, by)| by.completed_at);
        (last, missed)
    }

    fn writer(&self, item: Cell<'a>) -> ItemWriter<'a> {
        Some((item, self.by_item.get(&item)?.by))
    }

    fn acknowledger(&self, item: Cell<'a>) -> ItemWriter<'a> {
        Some((item, self.by_item.get(&item)?.acknowledged?))
    }
}

impl Cell<'_> {
    fn name(&self) -> String {
        match self {
            Cell::Register(key) => format!("key {key}"),
            Cell::Element(key, value) => format!("element {value} of set {key}"),
        }
    }
}
