//! Decides linearizability of a FIFO queue in which every value is enqueued only once.
//!
//! Precondition: no value is enqueued by two operations that may have taken effect, and no value is nil.
//!
//! An indeterminate enqueue whose value was never dequeued is omitted, since nothing depends on it. Every other value x
//! has an enqueue and possibly a dequeue. The enqueue precedes the dequeue, so the enqueue inherits the dequeue's
//! deadline, and the dequeue inherits the enqueue's call. A value that stays in the queue is treated as being dequeued
//! after everything else.
//!
//! The enqueues and the dequeues have the same order, which is an order of the values. Define x < y if the deadline of
//! x's enqueue is before the call of y's enqueue, or if the same holds for their dequeues. Each of these two relations
//! is an interval order, and a linearization needs an order of the values that extends both.
//!
//! *If such an order exists, so does a linearization*, provided that no dequeue found the queue empty. Linearize each
//! enqueue at the latest call among the enqueues up to it in that order, and each dequeue likewise, but not before its
//! enqueue. None of these points is too late. If y's enqueue had its deadline before the call of the enqueue of an
//! earlier x, then y < x would hold, and the same goes for dequeues. If y's dequeue had its deadline before that call,
//! y's enqueue would have inherited the deadline.
//!
//! *Such an order is found by repeatedly taking a value that no remaining value precedes.* Among the values whose
//! enqueue has no predecessor, take the one whose dequeue was called first. If anything precedes this value, then
//! something precedes each of the others too.
//!
//! *Dequeues that found the queue empty.* A value x is definitely in the queue from the deadline of its enqueue to the
//! call of its dequeue. An empty dequeue therefore needs an instant outside all these intervals, called a *cut*. Given
//! a cut, all values whose dequeue was called by then can go entirely before it. The others can go entirely after it,
//! since none of them had to be enqueued earlier. No value before the cut is preceded by one after it: if x < y by
//! their enqueues and y goes before the cut, then x's enqueue has its deadline before the cut, and since x is not in
//! the queue at the cut, its dequeue has been called. The argument for dequeues is similar. The values between two cuts
//! can therefore be ordered independently.
//!
//! *Indeterminate dequeues* may have removed values that no successful dequeue returned. The greedy procedure above
//! gets stuck only if some y must be dequeued before the dequeue of every candidate is called. That y is not a
//! candidate, so the enqueue of some x has its deadline before the call of y's enqueue. The candidate with the earliest
//! such deadline must precede y, so it can only have been removed by an indeterminate dequeue called before y's
//! deadline. Any such dequeue will do, because one that is available now is also available later. This is exact if no
//! dequeue found the queue empty. Otherwise the cuts determine what must have been removed by when, and several choices
//! of cuts are tried. If none yields an order and the other operations alone do not rule one out, the history is left
//! undecided.
//!
//! The conditions are those of Henzinger, Sezgin and Vafeiadis (CONCUR 2013), checked in O(n log n) time as in Lee and
//! Mathur (OOPSLA 2025) and Abdulla et al. (PLDI 2025). The argument above is specific to this formulation.

use super::{Decision, NO_DEADLINE, Proof, Span, spans};
use crate::history::Operation;
use crate::{Op, Ret, Value};
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};

/// The enqueue of a value, and its dequeue if there is one.
struct Lifetime<'a> {
    enqueue: Span<'a>,
    dequeue: Option<Span<'a>>,
}

/// The calls and deadlines of a value's enqueue and dequeue, each tightened by the other operation.
struct Bounds {
    enqueue_call: u32,
    enqueue_deadline: u32,
    /// [`NO_DEADLINE`] if no successful dequeue returned the value.
    dequeue_call: u32,
    dequeue_deadline: u32,
}

/// Selects the cut for an empty dequeue when several instants are possible.
#[derive(Clone, Copy)]
enum Choice {
    /// The first instant at which no value was definitely in the queue.
    Empty,
    /// The first instant at which the queue held only values that no successful dequeue returned.
    First,
    /// The last such instant.
    Last,
}

/// An instant at which the queue was empty, identified by the position before it, and the dequeue that observed this.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Cut {
    instant: u32,
    at: usize,
}

struct Queue<'a> {
    lifetimes: Vec<Lifetime<'a>>,
    bounds: Vec<Bounds>,
    found_empty: Vec<Span<'a>>,
    /// The indeterminate dequeues, in call order.
    indeterminate: Vec<Span<'a>>,
}

/// Decides linearizability, or returns `None` if the precondition does not hold or the result is inconclusive.
pub fn decide(operations: &[Operation<'_>], end: u32) -> Option<Decision> {
    solve(operations, end).map(Decision::from)
}

/// Returns a few conflicting operations, if the precondition holds and there is no linearization.
pub fn contradiction(operations: &[Operation<'_>]) -> Vec<usize> {
    let outcome = solve(operations, super::NO_DEADLINE);
    outcome.and_then(Result::err).unwrap_or_default()
}

fn solve(operations: &[Operation<'_>], end: u32) -> Option<Proof> {
    let mut lifetimes: Vec<Lifetime<'_>> = Vec::new();
    let mut numbers: HashMap<&Value, usize> = HashMap::new();
    let mut dequeues: Vec<(&Value, Span<'_>)> = Vec::new();
    let mut indeterminate: Vec<Span<'_>> = Vec::new();
    for span in spans(operations, end) {
        match (span.op, span.ret) {
            (Op::Enqueue { value, .. }, None | Some(Ret::Done)) => {
                if *value == Value::Nil || numbers.insert(value, lifetimes.len()).is_some() {
                    return None;
                }
                lifetimes.push(Lifetime {
                    enqueue: span,
                    dequeue: None,
                });
            }
            (Op::Dequeue { .. }, Some(Ret::Value(seen))) => dequeues.push((seen, span)),
            (Op::Dequeue { .. }, None) => indeterminate.push(span),
            _ => return None,
        }
    }
    let mut found_empty: Vec<Span<'_>> = Vec::new();
    for (seen, span) in dequeues {
        if *seen == Value::Nil {
            found_empty.push(span);
            continue;
        }
        // The value must have been enqueued, and must not be dequeued twice.
        let Some(number) = numbers.get(seen) else {
            return Some(Err(vec![span.at]));
        };
        if let Some(other) = lifetimes[*number].dequeue.replace(span) {
            return Some(Err(vec![other.at, span.at]));
        }
    }
    lifetimes.retain(|lifetime| lifetime.dequeue.is_some() || !lifetime.enqueue.is_optional());
    let bounds: Result<Vec<Bounds>, Vec<usize>> = lifetimes.iter().map(Lifetime::bounds).collect();
    let bounds = match bounds {
        Ok(bounds) => bounds,
        Err(conflict) => return Some(Err(conflict)),
    };
    indeterminate.sort_unstable_by_key(|span| span.call);
    let queue = Queue {
        lifetimes,
        bounds,
        found_empty,
        indeterminate,
    };
    queue.decide()
}

impl Lifetime<'_> {
    /// Computes the bounds. Fails with both operations if the dequeue completed before the enqueue was called.
    fn bounds(&self) -> Result<Bounds, Vec<usize>> {
        let enqueue = &self.enqueue;
        let Some(dequeue) = &self.dequeue else {
            return Ok(Bounds {
                enqueue_call: enqueue.call,
                enqueue_deadline: enqueue.deadline,
                dequeue_call: NO_DEADLINE,
                dequeue_deadline: NO_DEADLINE,
            });
        };
        if enqueue.call >= dequeue.deadline {
            return Err(vec![enqueue.at, dequeue.at]);
        }
        Ok(Bounds {
            enqueue_call: enqueue.call,
            enqueue_deadline: enqueue.deadline.min(dequeue.deadline),
            dequeue_call: dequeue.call.max(enqueue.call),
            dequeue_deadline: dequeue.deadline,
        })
    }
}

impl Queue<'_> {
    fn decide(&self) -> Option<Proof> {
        let choices: &[Choice] = if self.indeterminate.is_empty() || self.found_empty.is_empty() {
            &[Choice::Empty]
        } else {
            &[Choice::Empty, Choice::First, Choice::Last]
        };
        let mut contradiction = Vec::new();
        for choice in choices {
            match self.cuts(*choice).and_then(|cuts| self.arrange(&cuts)) {
                Ok(order) => return Some(Ok(order)),
                Err(found) => contradiction = found,
            }
        }
        // A violation that exists without the empty dequeues also exists with them.
        let exact = choices.len() == 1 || self.arrange(&[]).is_err();
        exact.then_some(Err(contradiction))
    }

    /// Chooses a cut for every empty dequeue, and returns the cuts in time order.
    fn cuts(&self, choice: Choice) -> Result<Vec<Cut>, Vec<usize>> {
        // The intervals during which each value is definitely in the queue.
        let inside = self
            .bounds
            .iter()
            .filter(|lifetime| {
                matches!(choice, Choice::Empty) || lifetime.dequeue_call != NO_DEADLINE
            })
            .map(|lifetime| (lifetime.enqueue_deadline, lifetime.dequeue_call))
            .filter(|(from, to)| from < to);
        let mut inside: Vec<(u32, u32)> = inside.collect();
        inside.sort_unstable();
        let mut occupied: Vec<(u32, u32)> = Vec::new();
        for (from, to) in inside {
            match occupied.last_mut() {
                Some(last) if from <= last.1 => last.1 = last.1.max(to),
                _ => occupied.push((from, to)),
            }
        }
        let first = |empty: &Span<'_>| {
            let next = occupied.partition_point(|(_, to)| *to <= empty.call);
            match occupied.get(next) {
                Some((from, to)) if *from <= empty.call => *to,
                _ => empty.call,
            }
        };
        let last = |empty: &Span<'_>| {
            let instant = empty.deadline - 1;
            let before = occupied.partition_point(|(from, _)| *from <= instant);
            match before.checked_sub(1).map(|at| occupied[at]) {
                Some((from, to)) if instant < to => from.checked_sub(1),
                _ => Some(instant),
            }
        };
        let mut cuts = Vec::with_capacity(self.found_empty.len());
        for empty in &self.found_empty {
            let instant = match choice {
                Choice::Empty | Choice::First => first(empty),
                Choice::Last => last(empty).unwrap_or(NO_DEADLINE),
            };
            if instant < empty.call || instant >= empty.deadline {
                return Err(self.explain_non_empty(empty));
            }
            cuts.push(Cut {
                instant,
                at: empty.at,
            });
        }
        cuts.sort_unstable();
        Ok(cuts)
    }

    /// Returns an empty dequeue together with the operations on a few values that kept the queue non-empty throughout
    /// it.
    fn explain_non_empty(&self, empty: &Span<'_>) -> Vec<usize> {
        let mut inside: Vec<(&Bounds, &Lifetime<'_>)> =
            self.bounds.iter().zip(&self.lifetimes).collect();
        inside.sort_unstable_by_key(|(bounds, _)| bounds.enqueue_deadline);
        let mut inside = inside.into_iter().peekable();
        let mut involved = vec![empty.at];
        let mut instant = empty.call;
        // Among the values enqueued by this instant, pick the one that stayed longest.
        let mut longest: Option<(&Bounds, &Lifetime<'_>)> = None;
        while instant < empty.deadline {
            while let Some(entry) = inside.next_if(|(bounds, _)| bounds.enqueue_deadline <= instant)
            {
                if longest.is_none_or(|(longest, _)| longest.dequeue_call < entry.0.dequeue_call) {
                    longest = Some(entry);
                }
            }
            let Some((bounds, lifetime)) =
                longest.filter(|(entry, _)| entry.dequeue_call > instant)
            else {
                break;
            };
            instant = bounds.dequeue_call;
            involved.push(lifetime.enqueue.at);
            // A later dequeue matters only if it is the sole evidence that the value was in the queue.
            let is_relevant =
                instant < empty.deadline || bounds.enqueue_deadline < lifetime.enqueue.deadline;
            involved.extend(lifetime.dequeue.filter(|_| is_relevant).map(|span| span.at));
        }
        involved
    }

    /// Builds a linearization for the given cuts, as indices into the operations.
    fn arrange(&self, cuts: &[Cut]) -> Result<Vec<usize>, Vec<usize>> {
        // Group the values into segments: before the first cut, between cuts, and after the last.
        let mut segments: Vec<Vec<usize>> = vec![Vec::new(); cuts.len() + 1];
        for (at, lifetime) in self.bounds.iter().enumerate() {
            let inside_from = match lifetime.dequeue_call {
                NO_DEADLINE => lifetime.enqueue_deadline,
                call => call,
            };
            segments[cuts.partition_point(|cut| cut.instant < inside_from)].push(at);
        }
        let mut linearization = Vec::new();
        let mut is_ordered = vec![false; self.bounds.len()];
        let mut indeterminate = self.indeterminate.iter();
        for (number, segment) in segments.iter().enumerate() {
            let cut = cuts.get(number);
            let end = cut.map_or(NO_DEADLINE, |cut| cut.instant);
            // Each effect is (instant, position in the value order, whether it is the dequeue, operation).
            let mut effects: Vec<(u32, usize, bool, usize)> = Vec::new();
            let (mut enqueued, mut dequeued) = (0, 0);
            let order = self.order(segment, end, &mut is_ordered, &mut indeterminate)?;
            for (rank, (at, dequeuer)) in order.into_iter().enumerate() {
                enqueued = self.bounds[at].enqueue_call.max(enqueued);
                effects.push((enqueued, rank, false, self.lifetimes[at].enqueue.at));
                if let Some(dequeue) = self.lifetimes[at].dequeue.or(dequeuer) {
                    dequeued = dequeue.call.max(dequeued).max(enqueued);
                    effects.push((dequeued, rank, true, dequeue.at));
                }
            }
            effects.sort_unstable();
            linearization.extend(effects.iter().map(|(.., at)| *at));
            linearization.extend(cut.map(|cut| cut.at));
        }
        Ok(linearization)
    }

    /// Orders the values of a segment so that both interval orders are respected, and marks them in `is_ordered`. Each value
    /// comes with the indeterminate dequeue that removed it, if any. The queue must be empty again by `end`.
    fn order<'s>(
        &self,
        segment: &[usize],
        end: u32,
        is_ordered: &mut [bool],
        indeterminate: &mut std::slice::Iter<'s, Span<'s>>,
    ) -> Result<Vec<(usize, Option<Span<'s>>)>, Vec<usize>> {
        let bounds = &self.bounds;
        let sorted = |key: fn(&Bounds) -> u32| {
            let mut sorted = segment.to_vec();
            sorted.sort_unstable_by_key(|at| key(&bounds[*at]));
            sorted.into_iter().peekable()
        };
        let mut by_enqueue_call = sorted(|lifetime| lifetime.enqueue_call);
        let mut by_enqueue_deadline = sorted(|lifetime| lifetime.enqueue_deadline);
        let mut by_dequeue_deadline = sorted(|lifetime| lifetime.dequeue_deadline);
        let mut candidates = BinaryHeap::new();
        let mut order = Vec::with_capacity(segment.len());
        while order.len() < segment.len() {
            while by_enqueue_deadline.next_if(|at| is_ordered[*at]).is_some() {}
            while by_dequeue_deadline.next_if(|at| is_ordered[*at]).is_some() {}
            // These iterators are not empty, since some values have not been ordered yet.
            let earliest = *by_enqueue_deadline.peek().ok_or_else(Vec::new)?;
            let first_out = *by_dequeue_deadline.peek().ok_or_else(Vec::new)?;
            let enqueue_deadline = bounds[earliest].enqueue_deadline;
            let deadline = bounds[first_out].dequeue_deadline.min(end);
            while let Some(at) =
                by_enqueue_call.next_if(|at| bounds[*at].enqueue_call <= enqueue_deadline)
            {
                candidates.push(Reverse((bounds[at].dequeue_call, at)));
            }
            while candidates.peek().is_some_and(|first| is_ordered[first.0.1]) {
                candidates.pop();
            }
            let Reverse((dequeue_call, at)) = *candidates.peek().ok_or_else(Vec::new)?;
            if dequeue_call <= deadline {
                candidates.pop();
                is_ordered[at] = true;
                order.push((at, None));
                continue;
            }
            // An indeterminate dequeue must have removed the value with the earliest enqueue deadline.
            let contradiction = || {
                let lifetimes = [earliest, first_out].map(|at| &self.lifetimes[at]);
                let operations =
                    lifetimes.map(|lifetime| [Some(lifetime.enqueue), lifetime.dequeue]);
                let operations = operations.into_iter().flatten().flatten();
                operations.map(|span| span.at).collect::<Vec<usize>>()
            };
            if bounds[earliest].dequeue_call != NO_DEADLINE {
                return Err(contradiction());
            }
            let dequeuer = indeterminate
                .next()
                .filter(|dequeuer| dequeuer.call <= deadline);
            let dequeuer = dequeuer.ok_or_else(contradiction)?;
            is_ordered[earliest] = true;
            order.push((earliest, Some(*dequeuer)));
        }
        Ok(order)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Event, History, Phase, ProcessId};

    #[test]
    fn a_false_empty_dequeue_is_explained_by_the_values_in_the_queue() {
        let enqueue = |n: i64| Op::Enqueue {
            key: 1.into(),
            value: n.into(),
        };
        let dequeue = || Op::Dequeue { key: 1.into() };
        let returned = |value: Value| Phase::Ok(Ret::Value(value));
        // The last value is irrelevant to the violation.
        let steps = [
            (0, enqueue(1), Phase::Invoke),
            (0, enqueue(1), Phase::Ok(Ret::Done)),
            (1, dequeue(), Phase::Invoke),
            (0, enqueue(2), Phase::Invoke),
            (0, enqueue(2), Phase::Ok(Ret::Done)),
            (2, dequeue(), Phase::Invoke),
            (2, dequeue(), returned(Value::Int(1))),
            (0, enqueue(3), Phase::Invoke),
            (0, enqueue(3), Phase::Ok(Ret::Done)),
            (1, dequeue(), returned(Value::Nil)),
        ];
        let events = (0..).zip(steps).map(|(index, (process, op, phase))| Event {
            index,
            time: index * 1_000_000,
            process: ProcessId(process),
            phase,
            op,
        });
        let history = History {
            events: events.collect(),
            ..History::default()
        };
        let operations = history.operations().unwrap();
        let mut found = contradiction(&operations);
        found.sort_unstable();
        let involved = found.iter().map(|at| operations[*at].invocation.index);
        assert_eq!(involved.collect::<Vec<_>>(), [0, 2, 3, 5]);
    }
}
