//! Checks that each counter read lies between the adds that definitely preceded it and those that may have.
//!
//! An add that was acknowledged before the read was invoked always counts. Any other add that was invoked before the
//! read completed and did not fail may or may not count: a positive one raises the upper bound, and a negative one
//! lowers the lower bound. A read of nil counts as 0. A key that is only read is a counter without adds.
//!
//! This is necessary but not sufficient for linearizability: a value within the bounds may not be the sum of any subset
//! of the adds, and reads are not compared with each other. The `counter` model checks both.

use crate::checks::convergent_counter::converges;
use crate::explain::claims;
use crate::findings::registers::written;
use crate::findings::{Case, Findings, Moment, examine, moments, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::verdict::{Budget, Checker, Validity, Verdict};
use crate::violation::Anomaly;
use crate::{History, Key, Op, Ret, Value};
use std::collections::{HashMap, HashSet};

pub(super) static DEFINITION: Definition = Definition {
    name: "counter-bounds",
    help: "add and read of numbers; each read must lie between the acknowledged adds and the possible ones",
    property: "Each read lies between the sums of the acknowledged and of the attempted additions.",
    reads: Reads::Returning(ReadShape::Counter),
    confirm: Some(claims::out_of_bounds),
    create: Create::Plain(|| Box::new(CounterBounds)),
};

/// Checks `add` and `read` operations on counters, in O(n log n).
#[derive(Clone, Copy, Debug, Default)]
pub struct CounterBounds;

/// The running sums of one counter.
#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    /// The sum of the adds that have been invoked and do not fail.
    invoked: SignedSums,
    acknowledged: SignedSums,
    /// The add that was acknowledged last.
    last: Option<usize>,
}

/// Separate sums of the positive and the negative amounts.
#[derive(Clone, Copy, Debug, Default)]
struct SignedSums {
    positive: i128,
    negative: i128,
}

impl SignedSums {
    fn add(&mut self, amount: i64) {
        match amount {
            0.. => self.positive += i128::from(amount),
            _ => self.negative += i128::from(amount),
        }
    }
}

impl Checker for CounterBounds {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        crate::model::is_counter_op(op)
    }

    fn ignored_keys<'h>(&self, history: &'h History) -> HashSet<&'h Key> {
        others(&history.operations().unwrap_or_default())
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, check_bounds)
    }
}

fn check_bounds(operations: &[Operation<'_>], meter: &mut Meter) -> Result<Verdict, Exhausted> {
    let counters: HashSet<&Key> = counters(operations);
    let mut findings = Findings::new(&[
        ("out_of_bounds", "reads out of bounds"),
        ("not_a_number", "non-numeric reads"),
    ]);
    let mut sums: HashMap<&Key, Sums> = HashMap::new();
    // The sums at the invocation of each pending read.
    let mut sums_at_invocation: HashMap<usize, Sums> = HashMap::new();
    let (mut reads, mut adds, mut off_by_max) = (0u64, 0u64, 0u128);
    for moment in moments(operations) {
        meter.work(1)?;
        let (Moment::Invoked(i) | Moment::Done(i)) = moment;
        let operation = &operations[i];
        let Some(key) = operation.op().key().filter(|key| counters.contains(key)) else {
            continue;
        };
        let sums = sums.entry(key).or_default();
        match (operation.op(), moment) {
            (Op::Add { value, .. }, Moment::Invoked(_)) if operation.failure().is_none() => {
                adds += 1;
                sums.invoked.add(*value);
            }
            (Op::Add { value, .. }, Moment::Done(_)) => {
                sums.acknowledged.add(*value);
                sums.last = Some(i);
            }
            (Op::Read { .. }, Moment::Invoked(_)) if operation.is_ok() => {
                sums_at_invocation.insert(i, *sums);
            }
            (Op::Read { .. }, Moment::Done(_)) => {
                reads += 1;
                let before = sums_at_invocation.remove(&i).unwrap_or_default();
                let lowest = before.acknowledged.positive + sums.invoked.negative;
                let highest = before.acknowledged.negative + sums.invoked.positive;
                let read = match operation.ret() {
                    Some(Ret::Value(Value::Nil)) => 0,
                    Some(Ret::Value(value)) if value.as_integer().is_some() => {
                        value.as_integer().unwrap_or_default()
                    }
                    other => {
                        findings.add("not_a_number", || {
                            let what = match other {
                                Some(Ret::Value(value)) => value.to_string(),
                                _ => "nothing".to_owned(),
                            };
                            let violation = Anomaly::NonNumericRead
                                .seen(format!("{} read counter {key} as {what}", who(operation)));
                            Case::new(violation, [operation])
                        });
                        continue;
                    }
                };
                let off_by = if read < lowest {
                    read.abs_diff(lowest)
                } else if read > highest {
                    read.abs_diff(highest)
                } else {
                    continue;
                };
                off_by_max = off_by_max.max(off_by);
                findings.add_weighted("out_of_bounds", off_by, || {
                    let (mut violation, mut named) = (
                        Anomaly::ReadOutOfBounds.seen(format!("{} read counter {key} as {read}, but the adds allow only {lowest}..={highest}",
                            who(operation))),
                        vec![operation],
                    );
                    if let Some(last) = before.last {
                        let add = &operations[last];
                        violation.description += &format!("; the last add acknowledged before the read was by {}", who(add));
                        named.push(add);
                    }
                    Case::new(violation, named)
                });
            }
            _ => {}
        }
    }
    let mut verdict = findings.verdict(|| match reads {
        0 => Verdict::too_little_data("no counter was read"),
        _ => Verdict::valid(),
    });
    if verdict.valid == Validity::Invalid && converges(operations, meter) {
        verdict.append("; the final reads are correct: for a counter that only has to converge, use the model pn-counter");
    }
    Ok(verdict
        .with("counters", counters.len())
        .with("adds", adds)
        .with("reads", reads)
        .with("off_by_max", u64::try_from(off_by_max).unwrap_or(u64::MAX)))
}

/// Returns the keys that are added to or read as numbers, excluding sets and registers that are written.
fn counters<'a>(operations: &[Operation<'a>]) -> HashSet<&'a Key> {
    let ops = operations.iter().map(Operation::op);
    let counters: HashSet<&Key> = ops
        .filter(|op| CounterBounds.covers(op, None))
        .filter_map(Op::key)
        .collect();
    &counters - &others(operations)
}

/// Returns the keys of sets and registers. Failed operations and reads without a result do not determine a key's type.
pub(crate) fn others<'a>(operations: &[Operation<'a>]) -> HashSet<&'a Key> {
    let mut others = HashSet::new();
    for operation in operations
        .iter()
        .filter(|operation| operation.failure().is_none())
    {
        match operation.op() {
            Op::List { .. } if !operation.is_ok() => {}
            Op::List { key } | Op::Remove { key, .. } | Op::Concat { key, .. } => {
                others.insert(key);
            }
            op => others.extend(written(op).into_iter().map(|(key, _)| key)),
        };
    }
    others
}
