//! Counters that only have to converge, like Maelstrom's `g-counter` and `pn-counter`.
//!
//! A *final* read must return the sum of all acknowledged adds and of some adds with an unknown outcome. Any other read
//! may miss any add, so it only has to lie between the sums of the negative and of the positive adds invoked so far.
//!
//! If the file marks reads with `:final? true`, those are the final ones. Otherwise a read is final if it is the last
//! operation of its process on that counter. In both cases it must begin after the last acknowledgement.
//! Only a mark says that the counter had time to converge, so an unmarked read that merely misses adds makes the verdict unknown.

use crate::findings::{Case, Findings, examine, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::violation::Anomaly;
use crate::{Budget, Checker, History, Key, Op, ProcessId, Ret, Validity, Value, Verdict};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::{BTreeMap, HashSet};

pub(super) static G_COUNTER: Definition = Definition {
    name: "g-counter",
    help: "same as pn-counter",
    property: "The final reads show every acknowledged add.",
    reads: Reads::Returning(ReadShape::Counter),
    confirm: None,
    create: Create::Plain(|| {
        Box::new(ConvergentCounter {
            name: G_COUNTER.name,
        })
    }),
};

pub(super) static PN_COUNTER: Definition = Definition {
    name: "pn-counter",
    help: "add and read of numbers, eventually consistent: only the final reads must include every acknowledged \
        add",
    property: "The final reads show every acknowledged add.",
    reads: Reads::Returning(ReadShape::Counter),
    confirm: None,
    create: Create::Plain(|| {
        Box::new(ConvergentCounter {
            name: PN_COUNTER.name,
        })
    }),
};

/// The name of a synthetic event at the end of a history that lists the indices of the reads marked as final.
pub(crate) const FINAL_READS: &str = "final-reads";

/// Checks `add` and `read` operations on an eventually consistent counter.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConvergentCounter {
    pub name: &'static str,
}

#[derive(Default)]
struct Counter<'a> {
    /// The adds that did not fail, in the order of their invocations.
    adds: Vec<(i128, &'a Operation<'a>)>,
    reads: Vec<&'a Operation<'a>>,
    /// The position at which each process invoked its last operation.
    last: FxHashMap<ProcessId, usize>,
}

/// What the final reads of the counters have shown, apart from violations.
#[derive(Default)]
struct FinalReads {
    count: u64,
    /// The description of the first one that misses adds, and is not marked.
    lagging: Option<String>,
}

/// The subset sums of the amounts so far, as sorted, non-adjacent inclusive ranges.
struct Sums {
    ranges: Vec<(i128, i128)>,
    /// Amounts that are not in the ranges yet.
    pending: Vec<i128>,
}

impl Checker for ConvergentCounter {
    fn name(&self) -> &'static str {
        self.name
    }

    fn covers(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        crate::model::is_counter_op(op)
    }

    fn ignored_keys<'h>(&self, history: &'h History) -> HashSet<&'h Key> {
        crate::checks::counter_bounds::CounterBounds.ignored_keys(history)
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        let marker = history.nemesis.iter().find(|event| event.f == FINAL_READS);
        let marked = marker.and_then(|event| event.value.as_array());
        let marked: Option<FxHashSet<u64>> =
            marked.map(|indices| indices.iter().filter_map(|index| index.as_u64()).collect());
        examine(history, budget, |operations, meter| {
            check(operations, marked.as_ref(), meter)
        })
    }
}

/// Returns whether the operations are valid for a counter that only has to converge.
pub(crate) fn converges(operations: &[Operation<'_>], meter: &mut Meter) -> bool {
    check(operations, None, meter).is_ok_and(|verdict| verdict.valid == Validity::Valid)
}

/// Checks all counters. `marked` holds the indices of the final reads, if the file marks them.
fn check(
    operations: &[Operation<'_>],
    marked: Option<&FxHashSet<u64>>,
    meter: &mut Meter,
) -> Result<Verdict, Exhausted> {
    let mut findings = Findings::new(&[
        ("not_converged", "wrong final reads"),
        ("out_of_bounds", "reads out of bounds"),
        ("not_a_number", "non-numeric reads"),
    ]);
    let counters = counters(operations);
    let (mut final_reads, mut unread) = (FinalReads::default(), None);
    for (key, counter) in &counters {
        let earlier = final_reads.count;
        counter.check(key, marked, &mut final_reads, &mut findings, meter)?;
        if final_reads.count == earlier {
            unread.get_or_insert(key);
        }
    }
    let verdict = findings.verdict(|| match (final_reads.lagging, unread) {
        (Some(read), _) => Verdict::too_little_data(format!(
            "{read}. If the counter had time to converge, mark the final reads with `:final? true`"
        )),
        (None, Some(key)) => Verdict::too_little_data(format!(
            "counter {key} has no final read: after the last acknowledgement, let each client end with a read"
        )),
        (None, None) if counters.is_empty() => Verdict::too_little_data("no counter was read"),
        (None, None) => Verdict::valid(),
    });
    Ok(verdict
        .with("counters", counters.len())
        .with("final_reads", final_reads.count))
}

fn counters<'a>(operations: &'a [Operation<'a>]) -> BTreeMap<&'a Key, Counter<'a>> {
    let others = crate::checks::counter_bounds::others(operations);
    let mut counters: BTreeMap<&Key, Counter<'_>> = BTreeMap::new();
    for operation in operations {
        let (Op::Add { key, .. } | Op::Read { key }) = operation.op() else {
            continue;
        };
        if others.contains(key) || !crate::model::is_counter_op(operation.op()) {
            continue;
        }
        let counter = counters.entry(key).or_default();
        let process = operation.invocation.process;
        counter.last.insert(process, operation.invoked_at);
        match operation.op() {
            Op::Add { value, .. } if operation.failure().is_none() => {
                counter.adds.push((i128::from(*value), operation));
            }
            Op::Read { .. } if operation.is_ok() => counter.reads.push(operation),
            _ => {}
        }
    }
    counters.retain(|_, counter| !counter.adds.is_empty() || !counter.reads.is_empty());
    for counter in counters.values_mut() {
        counter.reads.sort_by_key(|read| read.completed_at);
    }
    counters
}

impl Counter<'_> {
    /// Checks all reads.
    fn check(
        &self,
        key: &Key,
        marked: Option<&FxHashSet<u64>>,
        final_reads: &mut FinalReads,
        findings: &mut Findings,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let acknowledged = self.adds.iter().filter(|(_, add)| add.is_ok());
        let total: i128 = acknowledged.clone().map(|(amount, _)| amount).sum();
        let last_acknowledgement = acknowledged.filter_map(|(_, add)| add.completed_at).max();
        let mut adds = self.adds.iter().peekable();
        let (mut min, mut max, mut unknown_adds) = (0, 0, 0);
        let (mut unknown_sums, mut all_sums) = (Sums::new(), Sums::new());
        for read in &self.reads {
            meter.work(1)?;
            let is_visible = |add: &Operation<'_>| Some(add.invoked_at) < read.completed_at;
            while let Some((amount, add)) = adds.next_if(|(_, add)| is_visible(add)) {
                min += amount.min(&0);
                max += amount.max(&0);
                all_sums.pending.push(*amount);
                if !add.is_ok() {
                    unknown_adds += 1;
                    unknown_sums.pending.push(*amount);
                }
            }
            let is_final = last_acknowledgement < Some(read.invoked_at)
                && marked.map_or_else(
                    || self.last[&read.invocation.process] == read.invoked_at,
                    |marked| marked.contains(&read.invocation.index),
                );
            final_reads.count += u64::from(is_final);
            let mut report = |kind, problem: String| {
                let anomaly = match kind {
                    "not_converged" => Anomaly::DivergedCounter,
                    "out_of_bounds" => Anomaly::ReadOutOfBounds,
                    _ => Anomaly::NonNumericRead,
                };
                let violation =
                    anomaly.seen(format!("{} read counter {key} as {problem}", who(read)));
                findings.add(kind, || Case::new(violation, [*read]));
            };
            let value = match read.ret() {
                Some(Ret::Value(Value::Nil)) => 0,
                Some(Ret::Value(value)) if value.as_integer().is_some() => {
                    value.as_integer().unwrap_or_default()
                }
                Some(Ret::Value(value)) => {
                    report("not_a_number", value.to_string());
                    continue;
                }
                _ => {
                    report("not_a_number", "something that is not a number".to_owned());
                    continue;
                }
            };
            if is_final && !unknown_sums.contains(value - total, meter)? {
                let unknown = match unknown_adds {
                    0 => "",
                    _ => {
                        ", and no subset of the adds with an unknown outcome explains the difference"
                    }
                };
                let problem = format!(
                    "{value} in a final read, but the acknowledged adds sum to {total}{unknown}"
                );
                if marked.is_none()
                    && (min..=max).contains(&value)
                    && all_sums.contains(value, meter)?
                {
                    final_reads.lagging.get_or_insert_with(|| {
                        format!("{} read counter {key} as {problem}", who(read))
                    });
                } else {
                    report("not_converged", problem);
                }
            } else if !(min..=max).contains(&value) {
                let problem = format!("{value}, but the adds invoked by then allow {min}..={max}");
                report("out_of_bounds", problem);
            }
        }
        Ok(())
    }
}

impl Sums {
    fn new() -> Self {
        Self {
            ranges: vec![(0, 0)],
            pending: Vec::new(),
        }
    }

    /// Returns whether a subset of the amounts adds up to `sum`. Pending amounts are merged only as needed.
    fn contains(&mut self, sum: i128, meter: &mut Meter) -> Result<bool, Exhausted> {
        // Small amounts come first: they close the gaps, which keeps the ranges few.
        self.pending
            .sort_unstable_by_key(|amount| std::cmp::Reverse(amount.abs()));
        loop {
            let at = self.ranges.partition_point(|(_, high)| *high < sum);
            if self.ranges.get(at).is_some_and(|(low, _)| *low <= sum) {
                return Ok(true);
            }
            let Some(amount) = self.pending.pop() else {
                return Ok(false);
            };
            let count = self.ranges.len();
            meter.work(count)?;
            meter.scoped(|meter| meter.reserve::<(i128, i128)>(4 * count))?;
            self.ranges.extend_from_within(..);
            for (low, high) in &mut self.ranges[count..] {
                *low += amount;
                *high += amount;
            }
            self.ranges.sort();
            self.ranges.dedup_by(|next, retained| {
                let touches = next.0 <= retained.1 + 1;
                if touches {
                    retained.1 = retained.1.max(next.1);
                }
                touches
            });
        }
    }
}
