//! Detects multi-key reads that cannot be ordered, because each saw an older value of some key than another did.
//!
//! If values only increase, a read that saw a smaller value precedes one that saw a larger value. A read also precedes
//! every read that began after it completed. A cycle among these constraints is a violation. Single-key reads do not
//! need this test, since any violation among them is visible in a pair of reads.

use crate::findings::registers::observed;
use crate::findings::{Case, Moment, Precedence, moments, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::violation::Anomaly;
use crate::{Key, Value};
use std::collections::BTreeMap;

/// A successful read: the index of the operation, and the values that it saw.
struct Observation<'a> {
    at: usize,
    seen: Vec<(&'a Key, &'a Value)>,
}

/// Finds a cycle of reads that must each precede the next.
pub(super) fn find_cycle<'a>(
    operations: &'a [Operation<'a>],
    meter: &mut Meter,
) -> Result<Option<Case>, Exhausted> {
    let observation = |(at, operation)| {
        let seen = observed(operation);
        (!seen.is_empty()).then_some(Observation { at, seen })
    };
    let observations: Vec<Observation<'_>> = operations
        .iter()
        .enumerate()
        .filter_map(observation)
        .collect();
    if observations
        .iter()
        .all(|observation| observation.seen.len() < 2)
    {
        return Ok(None);
    }
    let mut order = Precedence::default();
    for _ in &observations {
        order.node();
    }
    by_value(&observations, &mut order, meter)?;
    by_time(operations, &observations, &mut order);
    let cycle = order.find_cycle(meter)?;
    Ok(cycle.map(|cycle| {
        // The remaining nodes are auxiliary and represent no read.
        let reads: Vec<&Observation<'_>> = cycle
            .iter()
            .filter_map(|node| observations.get(*node as usize))
            .collect();
        describe_cycle(operations, &reads)
    }))
}

/// Orders the reads of each key by the value that they saw.
fn by_value(
    observations: &[Observation<'_>],
    order: &mut Precedence,
    meter: &mut Meter,
) -> Result<(), Exhausted> {
    let mut by_key: BTreeMap<&Key, Vec<(&Value, u32)>> = BTreeMap::new();
    for (number, observation) in (0..).zip(observations) {
        meter.work(1 + observation.seen.len())?;
        for (key, value) in &observation.seen {
            by_key.entry(key).or_default().push((value, number));
        }
    }
    for mut reads in by_key.into_values() {
        reads.sort_unstable_by(|a, b| a.0.cmp_numeric(b.0).then(a.1.cmp(&b.1)));
        // An auxiliary node that follows all reads of smaller values.
        let mut previous: Option<u32> = None;
        for same in reads.chunk_by(|a, b| a.0 == b.0) {
            meter.work(same.len())?;
            let next = order.node();
            for (_, observation) in same {
                if let Some(previous) = previous {
                    order.before(previous, *observation);
                }
                order.before(*observation, next);
            }
            if let Some(previous) = previous {
                order.before(previous, next);
            }
            previous = Some(next);
        }
    }
    Ok(())
}

/// Orders the reads by real time.
fn by_time(operations: &[Operation<'_>], observations: &[Observation<'_>], order: &mut Precedence) {
    let number = |at: usize| {
        let found = observations.binary_search_by_key(&at, |observation| observation.at);
        found.ok().map(|number| number as u32)
    };
    let mut last_instant: Option<u32> = None;
    let mut any_invoked = false;
    for moment in moments(operations) {
        match moment {
            Moment::Done(at) => {
                let Some(read) = number(at) else { continue };
                let now = match last_instant.filter(|_| !any_invoked) {
                    Some(now) => now,
                    None => {
                        let now = order.node();
                        if let Some(earlier) = last_instant {
                            order.before(earlier, now);
                        }
                        now
                    }
                };
                order.before(read, now);
                (last_instant, any_invoked) = (Some(now), false);
            }
            Moment::Invoked(at) => {
                if let (Some(read), Some(last_instant)) = (number(at), last_instant) {
                    order.before(last_instant, read);
                    any_invoked = true;
                }
            }
        }
    }
}

fn describe_cycle<'a>(operations: &'a [Operation<'a>], reads: &[&Observation<'a>]) -> Case {
    let operation = |read: &Observation<'_>| &operations[read.at];
    let mut reasons = Vec::new();
    for (at, first) in reads.iter().enumerate() {
        let second = reads[(at + 1) % reads.len()];
        let increase = first.seen.iter().find_map(|(key, smaller)| {
            let larger = second.seen.iter().find(|(other_key, larger)| {
                other_key == key && larger.cmp_numeric(smaller).is_gt()
            })?;
            Some((key, smaller, larger.1))
        });
        let (first_reader, second_reader) = (who(operation(first)), who(operation(second)));
        reasons.push(match increase {
            Some((key, smaller, larger)) => {
                format!(
                    "{first_reader} read {smaller} in key {key} and {second_reader} read {larger}"
                )
            }
            None => format!("{first_reader} completed before {second_reader} began"),
        });
    }
    let violation = Anomaly::CrossedReads.seen(reasons.join("; "));
    Case::new(violation, reads.iter().map(|read| operation(read)))
}
