//! Reads of several values at once that have no order: each sees less of one value than another does.
//!
//! If values only grow, a read that saw less of a value came before one that saw more, and one that ended
//! came before one that began later. All of these together must leave an order; a circle of them is the
//! violation. (Reads of one value each need none of this: two of them show whatever is wrong.)

use crate::findings::registers::observed;
use crate::findings::{Case, Moment, Precedence, moments, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::{Key, Value};
use std::collections::BTreeMap;

/// A successful read: the operation by its place, and what it saw.
struct Sight<'a> {
    at: usize,
    seen: Vec<(&'a Key, &'a Value)>,
}

/// Reads that come before one another in a circle.
pub(super) fn circle<'a>(
    operations: &'a [Operation<'a>],
    meter: &mut Meter,
) -> Result<Option<Case>, Exhausted> {
    let sight = |(at, operation)| {
        let seen = observed(operation);
        (!seen.is_empty()).then_some(Sight { at, seen })
    };
    let sights: Vec<Sight<'_>> = operations.iter().enumerate().filter_map(sight).collect();
    if sights.iter().all(|sight| sight.seen.len() < 2) {
        return Ok(None);
    }
    let mut order = Precedence::default();
    for _ in &sights {
        order.node();
    }
    by_value(&sights, &mut order, meter)?;
    by_time(operations, &sights, &mut order);
    let circle = order.circle(meter)?;
    Ok(circle.map(|circle| {
        // The others are junctions.
        let reads: Vec<&Sight<'_>> = circle
            .iter()
            .filter_map(|node| sights.get(*node as usize))
            .collect();
        told(operations, &reads)
    }))
}

/// Of every value: those who saw less of it come first.
fn by_value(
    sights: &[Sight<'_>],
    order: &mut Precedence,
    meter: &mut Meter,
) -> Result<(), Exhausted> {
    let mut of_keys: BTreeMap<&Key, Vec<(&Value, u32)>> = BTreeMap::new();
    for (number, sight) in (0..).zip(sights) {
        meter.work(1 + sight.seen.len())?;
        for (key, value) in &sight.seen {
            of_keys.entry(key).or_default().push((value, number));
        }
    }
    for mut reads in of_keys.into_values() {
        reads.sort_unstable_by(|a, b| a.0.cmp_numeric(b.0).then(a.1.cmp(&b.1)));
        // Behind all who saw less.
        let mut behind: Option<u32> = None;
        for same in reads.chunk_by(|a, b| a.0 == b.0) {
            meter.work(same.len())?;
            let next = order.node();
            for (_, sight) in same {
                if let Some(behind) = behind {
                    order.before(behind, *sight);
                }
                order.before(*sight, next);
            }
            if let Some(behind) = behind {
                order.before(behind, next);
            }
            behind = Some(next);
        }
    }
    Ok(())
}

/// Whoever ended comes before whoever begins later.
fn by_time(operations: &[Operation<'_>], sights: &[Sight<'_>], order: &mut Precedence) {
    let number = |at: usize| {
        let found = sights.binary_search_by_key(&at, |sight| sight.at);
        found.ok().map(|number| number as u32)
    };
    let mut ended: Option<u32> = None;
    let mut somebody_began = false;
    for moment in moments(operations) {
        match moment {
            Moment::Done(at) => {
                let Some(read) = number(at) else { continue };
                let now = match ended.filter(|_| !somebody_began) {
                    Some(now) => now,
                    None => {
                        let now = order.node();
                        if let Some(earlier) = ended {
                            order.before(earlier, now);
                        }
                        now
                    }
                };
                order.before(read, now);
                (ended, somebody_began) = (Some(now), false);
            }
            Moment::Invoked(at) => {
                if let (Some(read), Some(ended)) = (number(at), ended) {
                    order.before(ended, read);
                    somebody_began = true;
                }
            }
        }
    }
}

fn told<'a>(operations: &'a [Operation<'a>], reads: &[&Sight<'a>]) -> Case {
    let operation = |read: &Sight<'_>| &operations[read.at];
    let mut reasons = Vec::new();
    for (at, first) in reads.iter().enumerate() {
        let second = reads[(at + 1) % reads.len()];
        let grown = first.seen.iter().find_map(|(key, less)| {
            let more = second
                .seen
                .iter()
                .find(|(of, more)| of == key && more.cmp_numeric(less).is_gt())?;
            Some((key, less, more.1))
        });
        let (one, other) = (who(operation(first)), who(operation(second)));
        reasons.push(match grown {
            Some((key, less, more)) => {
                format!("{one} read {less} in key {key} and {other} read {more}")
            }
            None => format!("{one} ended before {other} began"),
        });
    }
    let text = format!(
        "in no order of these reads do all values only grow: {}",
        reasons.join("; ")
    );
    Case::new(text, reads.iter().map(|read| operation(read)))
}
