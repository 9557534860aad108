//! Decides linearizability of an append-only list that is always read in full.
//!
//! Precondition: no number is appended by two operations that may have taken effect.
//!
//! A list grows only at its end, so every read must be a prefix of the longest read. The longest read gives the order
//! of the appends that it contains, and a read of k numbers lies between the k-th append and the next. A successful
//! append that no read contains follows all reads, in any order with others like it. An indeterminate one is omitted,
//! since nothing depends on it. The order is thus fixed, and only needs to be compared with real time. (Full reads
//! reveal the order of the appends, which is what makes list-append histories easy to check: Kingsbury and Alvaro 2020,
//! section 3.)

use super::{Decision, Proof, Span, blocks, spans};
use crate::history::Operation;
use crate::{Op, Ret};
use rustc_hash::FxHashMap;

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
    let mut appends: FxHashMap<i64, Span<'_>> = FxHashMap::default();
    let mut reads: Vec<(&[i64], Span<'_>)> = Vec::new();
    for span in spans(operations, end) {
        match (span.op, span.ret) {
            (Op::Append { value, .. }, None | Some(Ret::Done)) => {
                if appends.insert(*value, span).is_some() {
                    return None;
                }
            }
            (Op::List { .. }, Some(Ret::List(seen))) => reads.push((seen, span)),
            _ => return None,
        }
    }
    let longest = reads.iter().max_by_key(|(seen, _)| seen.len());
    let (longest, longest_at) = longest.map_or((&[][..], 0), |(seen, span)| (*seen, span.at));
    let mut members: Vec<(u64, Span<'_>)> = Vec::with_capacity(appends.len() + reads.len());
    for (at, value) in longest.iter().enumerate() {
        // The value must have been appended, and must not appear twice.
        let Some(append) = appends.remove(value) else {
            return Some(Err(vec![longest_at]));
        };
        members.push((2 * at as u64 + 1, append));
    }
    for (seen, span) in reads {
        if !longest.starts_with(seen) {
            return Some(Err(vec![span.at, longest_at]));
        }
        members.push((2 * seen.len() as u64, span));
    }
    let after = 2 * longest.len() as u64 + 1;
    let unseen = appends.into_values().filter(|append| !append.is_optional());
    members.extend(unseen.map(|append| (after, append)));
    Some(blocks::decide(members).map_err(|mut conflicting| {
        // Include the longest read, since it establishes the order of the appends.
        if !longest.is_empty() && !conflicting.contains(&longest_at) {
            conflicting.push(longest_at);
        }
        conflicting
    }))
}
