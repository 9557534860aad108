//! Decides linearizability of a counter whose additions all have the same amount.
//!
//! Precondition: all additions that may have taken effect add the same nonzero amount, and their sum fits in 64 bits.
//! If the amounts differ, reads outside the possible bounds are still detected, and everything else is left to the
//! search.
//!
//! Under the precondition, a read determines how many additions preceded it, and it does not matter which ones. Let
//! L(k) be the latest call of a read that counted fewer than k, and U(k) the earliest deadline of a read that counted k
//! or more. The k-th addition must come after L(k), since that read did not count it, and before U(k). This is also
//! sufficient, because the reads of k then fit between the k-th addition and the next. L and U are non-decreasing in k,
//! so any linearization points for the additions will do, provided that the number of them up to each time t is at
//! least the number of k with U(k) ≤ t and at most the number of k with L(k) ≤ t.
//!
//! Such points are found by earliest-deadline-first scheduling: wait until the deadline of an addition or some U(k) is
//! reached, then linearize the additions with the earliest deadlines. Waiting never violates the upper bound, which
//! grows with time. If two additions are available, the one with the earlier deadline can always go first, since
//! swapping them in a valid order keeps it valid. Indeterminate additions have no deadline, so they are used only when
//! a read needs them.

use super::{Decision, Proof, Span, spans};
use crate::history::Operation;
use crate::{Op, Ret, Value};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Decides linearizability of a counter that starts at 0, or returns `None` if the precondition does not hold.
pub fn decide(operations: &[Operation<'_>], end: u32) -> Option<Decision> {
    solve(operations, end).map(Decision::from)
}

/// Returns a few conflicting operations, if the precondition holds and there is no linearization.
pub fn contradiction(operations: &[Operation<'_>]) -> Vec<usize> {
    let outcome = solve(operations, super::NO_DEADLINE);
    outcome.and_then(Result::err).unwrap_or_default()
}

fn solve(operations: &[Operation<'_>], end: u32) -> Option<Proof> {
    let (mut amount, mut is_same) = (None, true);
    let mut additions: Vec<Span<'_>> = Vec::new();
    let mut reads: Vec<(i64, Span<'_>)> = Vec::new();
    for span in spans(operations, end) {
        match (span.op, span.ret) {
            (Op::Add { value, .. }, None | Some(Ret::Done)) => {
                is_same &= *amount.get_or_insert(*value) == *value;
                additions.push(span);
            }
            (Op::Read { .. }, Some(Ret::Value(Value::Int(sum)))) => reads.push((*sum, span)),
            _ => return None,
        }
    }
    let outside = || out_of_bounds(&additions, &reads).map(|read| vec![read]);
    if !is_same {
        return outside().map(Err);
    }
    let amount = amount.unwrap_or(1);
    i64::try_from(additions.len())
        .ok()
        .and_then(|count| amount.checked_mul(count))
        .filter(|_| amount != 0)?;
    let mut counted: Vec<(usize, Span<'_>)> = Vec::with_capacity(reads.len());
    for (sum, span) in &reads {
        let count = match sum.checked_rem(amount) {
            Some(0) => sum.checked_div(amount),
            _ => None,
        };
        match count.and_then(|count| usize::try_from(count).ok()) {
            Some(count) if count <= additions.len() => counted.push((count, *span)),
            _ => return Some(Err(outside().unwrap_or_else(|| vec![span.at]))),
        }
    }
    counted.sort_by_key(|(count, span)| (*count, span.call));
    Some(match schedule(&additions, &counted) {
        Err(instant) => Err(outside().unwrap_or_else(|| reads_at(instant, &counted))),
        Ok(order) => Ok(interleave(&order, &counted)),
    })
}

/// Finds a read below the sum that was definitely added before its call, or above the sum that may have been added by
/// its return. Such a read is a violation whatever the amounts are.
fn out_of_bounds(additions: &[Span<'_>], reads: &[(i64, Span<'_>)]) -> Option<usize> {
    let amount = |span: &Span<'_>| match span.op {
        Op::Add { value, .. } => i128::from(*value),
        _ => 0,
    };
    // Prefix sums of the negative and of the positive amounts, by time.
    let sums = |time: fn(&Span<'_>) -> u32| {
        let mut additions: Vec<(u32, i128)> = additions
            .iter()
            .map(|span| (time(span), amount(span)))
            .collect();
        additions.sort_unstable();
        let mut sums = vec![(0, [0i128; 2])];
        for (time, amount) in additions {
            let [below, above] = sums[sums.len() - 1].1;
            sums.push((time, [below + amount.min(0), above + amount.max(0)]));
        }
        sums
    };
    let before = |sums: &[(u32, [i128; 2])], time: u32| {
        let after = sums[1..].partition_point(|(other, _)| *other < time);
        sums[after].1
    };
    let (sums_by_call, sums_by_deadline) = (sums(|span| span.call), sums(|span| span.deadline));
    let outside = |(sum, read): &&(i64, Span<'_>)| {
        let [certainly_below, certainly_above] = before(&sums_by_deadline, read.call);
        let [below, above] = before(&sums_by_call, read.deadline);
        let sum = i128::from(*sum);
        // Each bound is the completed additions plus the concurrent ones that move the sum in that direction.
        sum < certainly_above + below || sum > certainly_below + above
    };
    reads.iter().find(outside).map(|(_, read)| read.at)
}

/// Returns the reads that conflict at an instant: those that complete there, and the last one called before it.
fn reads_at(instant: u32, reads: &[(usize, Span<'_>)]) -> Vec<usize> {
    let spans = || reads.iter().map(|(_, span)| span);
    let completing = spans().filter(|read| read.deadline - 1 == instant);
    let called_before = spans().filter(|read| read.call <= instant);
    let called_before = called_before.max_by_key(|read| read.call);
    completing
        .chain(called_before)
        .map(|read| read.at)
        .collect()
}

/// Returns a valid order of the additions, or the instant at which scheduling fails. `reads` must be sorted by count.
fn schedule(additions: &[Span<'_>], reads: &[(usize, Span<'_>)]) -> Result<Vec<usize>, u32> {
    let counted_max = reads.last().map_or(0, |(count, _)| *count);
    // L and U, indexed by k - 1, for k up to one more than the largest count. An instant is identified by the position
    // before it.
    let mut earliest = vec![0; counted_max + 1];
    let mut latest = vec![u32::MAX; counted_max + 1];
    for (count, read) in reads {
        earliest[*count] = earliest[*count].max(read.call);
        if *count > 0 {
            latest[count - 1] = latest[count - 1].min(read.deadline - 1);
        }
    }
    for k in 1..earliest.len() {
        earliest[k] = earliest[k].max(earliest[k - 1]);
    }
    for k in (0..counted_max).rev() {
        latest[k] = latest[k].min(latest[k + 1]);
    }
    let deadlines = additions.iter().filter(|addition| !addition.is_optional());
    let mut instants: Vec<u32> = deadlines.map(|addition| addition.deadline - 1).collect();
    instants.extend(&latest[..counted_max]);
    instants.sort_unstable();
    instants.dedup();
    let mut by_call: Vec<&Span<'_>> = additions.iter().collect();
    by_call.sort_unstable_by_key(|addition| addition.call);
    let mut uncalled = by_call.into_iter().peekable();
    let mut waiting = BinaryHeap::new();
    let mut order: Vec<usize> = Vec::with_capacity(additions.len());
    for instant in instants {
        while let Some(addition) = uncalled.next_if(|addition| addition.call <= instant) {
            waiting.push(Reverse((addition.deadline, addition.at)));
        }
        loop {
            let due = waiting.peek().is_some_and(|first| first.0.0 - 1 == instant);
            let needed = order.len() < counted_max && latest[order.len()] <= instant;
            if !due && !needed {
                break;
            }
            let Reverse((_, at)) = waiting.pop().ok_or(instant)?;
            if earliest[order.len().min(counted_max)] > instant {
                return Err(instant);
            }
            order.push(at);
        }
    }
    Ok(order)
}

/// Merges the reads into the order of the additions, each after the number of additions that it counted.
fn interleave(additions: &[usize], reads: &[(usize, Span<'_>)]) -> Vec<usize> {
    let mut order = Vec::with_capacity(additions.len() + reads.len());
    let mut reads = reads.iter().peekable();
    for count in 0..=additions.len() {
        while let Some((_, read)) = reads.next_if(|(counted, _)| *counted == count) {
            order.push(read.at);
        }
        order.extend(additions.get(count));
    }
    order
}
