//! Decides linearizability of a grow-only set.
//!
//! Precondition: nothing is removed, and no element is added by two operations that may have taken effect.
//!
//! Each state of a grow-only set includes all earlier states. The reads must therefore be ordered by size, each must
//! include the previous one, and reads of equal size must be equal. This positions every operation: an addition follows
//! all reads that lack its element and precedes all reads that contain it. A successful addition that no read saw
//! follows all reads. An indeterminate one is omitted, since nothing depends on it. The additions between two reads may
//! come in any order, and so may equal reads. The history is linearizable if and only if real time allows this sequence
//! of blocks.
//!
//! Lee and Mathur (2025) decide sets with unique insertions in linear time when each operation accesses one element.
//! Here reads return the whole set, which reveals more and makes the problem simpler.

use super::{Decision, Proof, Span, blocks, spans};
use crate::history::Operation;
use crate::{Op, Ret};
use rustc_hash::FxHashMap;

struct Addition<'a> {
    span: Span<'a>,
    /// The first group of equal-sized reads that contains the element.
    seen_by: Option<u64>,
}

/// Decides linearizability, or returns `None` if the precondition does not hold.
pub fn decide(operations: &[Operation<'_>], end: u32) -> Option<Decision> {
    solve(operations, end).map(Decision::from)
}

/// Returns a few conflicting operations, if the precondition holds and there is no linearization.
pub fn contradiction(operations: &[Operation<'_>]) -> Vec<usize> {
    let outcome = solve(operations, super::NO_DEADLINE);
    outcome.and_then(Result::err).unwrap_or_default()
}

fn solve(operations: &[Operation<'_>], end: u32) -> Option<Proof> {
    let spans = spans(operations, end);
    let mut additions: FxHashMap<i64, Addition<'_>> = FxHashMap::default();
    let mut reads: Vec<(&[i64], Span<'_>)> = Vec::new();
    for span in spans {
        match (span.op, span.ret) {
            (Op::Add { value, .. }, None | Some(Ret::Done)) => {
                let seen_by = None;
                if additions
                    .insert(*value, Addition { span, seen_by })
                    .is_some()
                {
                    return None;
                }
            }
            (Op::List { .. }, Some(Ret::List(seen))) => reads.push((seen, span)),
            _ => return None,
        }
    }
    reads.sort_by_key(|(seen, _)| seen.len());
    let mut members: Vec<(u64, Span<'_>)> = Vec::with_capacity(additions.len() + reads.len());
    let (mut group, mut size) = (0, 0);
    for (seen, span) in reads {
        if !is_set(seen) {
            return Some(Err(vec![span.at]));
        }
        if seen.len() > size {
            group += 1;
        }
        // A read must contain everything that smaller reads did, and only the first read of each size may add elements.
        let mut known = 0;
        for element in seen {
            let Some(addition) = additions.get_mut(element) else {
                return Some(Err(vec![span.at]));
            };
            match addition.seen_by {
                Some(_) => known += 1,
                None => addition.seen_by = Some(group),
            }
        }
        if known != size {
            let smaller = members.last().map(|(_, span): &(u64, Span<'_>)| span.at);
            return Some(Err(smaller.into_iter().chain([span.at]).collect()));
        }
        size = seen.len();
        members.push((2 * group, span));
    }
    for addition in additions.into_values() {
        match addition.seen_by {
            Some(group) => members.push((2 * group - 1, addition.span)),
            None if addition.span.is_optional() => {}
            None => members.push((2 * group + 1, addition.span)),
        }
    }
    Some(blocks::decide(members))
}

/// Returns whether a read has no duplicates.
fn is_set(seen: &[i64]) -> bool {
    if seen.is_sorted_by(|a, b| a < b) {
        return true;
    }
    let mut sorted = seen.to_vec();
    sorted.sort_unstable();
    sorted.is_sorted_by(|a, b| a < b)
}
