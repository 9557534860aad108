//! Checks bounded staleness: reads may be stale, but only by a given duration.
//!
//! With bound d, a read invoked at time t may return any value that the object held between t - d and the read's
//! completion. That is the same as a linearizable read invoked at t - d, so the history is checked for linearizability
//! with the invocations of its reads moved back by d. Writes are unchanged.

use crate::history::Operation;
use crate::linearizability::Linearizable;
use crate::model::Model;
use crate::verdict::{Budget, Checker, Verdict};
use crate::{History, Op, Ret, UnknownReason, Validity};
use std::time::Duration;

/// Checks linearizability while allowing reads to be stale by up to `bound`.
pub struct BoundedStaleness<M> {
    bound: Duration,
    inner: Linearizable<M>,
}

impl<M: Model> BoundedStaleness<M> {
    /// Creates a checker. See [`Linearizable::new`] for `initial` and `owns`.
    pub fn new(
        bound: Duration,
        initial: M,
        owns: impl Fn(&Op) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self {
            bound,
            inner: Linearizable::new(initial, owns),
        }
    }
}

impl<M: Model + 'static> Checker for BoundedStaleness<M> {
    fn name(&self) -> &'static str {
        super::BOUNDED_STALENESS.name
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        self.inner.covers(op, ret)
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        let operations = match history.operations() {
            Ok(operations) => operations,
            Err(error) => return Verdict::malformed(error),
        };
        // A converted file has the time 0 throughout if the original had none.
        let has_times = !history.untimed && history.events.iter().any(|event| event.time > 0);
        // Without times, only a violation of every bound can be proved.
        let checked_bound = if has_times { self.bound } else { Duration::MAX };
        let widened = widen(checked_bound, history, operations);
        let mut verdict = self.inner.check_operations(&widened, budget);
        let bound = self.bound;
        if verdict.valid == Validity::Invalid {
            verdict.reason = format!("even if reads may be {bound:?} old, {}", verdict.reason);
        } else if verdict.valid == Validity::Valid && !has_times {
            let reason = "this model needs times, which the history lacks: give every event a field \"time\", in nanoseconds";
            verdict.make_unknown(UnknownReason::TooLittleData, reason.to_owned());
        }
        verdict.with("bound_ms", bound.as_secs_f64() * 1e3)
    }
}

/// Moves the invocations of reads back by the bound, and sorts the operations by their new invocations.
fn widen<'a>(
    bound: Duration,
    history: &History,
    operations: Vec<Operation<'a>>,
) -> Vec<Operation<'a>> {
    let bound = u64::try_from(bound.as_nanos()).unwrap_or(u64::MAX);
    // Make the timestamps monotonic.
    let mut times: Vec<u64> = history.events.iter().map(|event| event.time).collect();
    for at in 1..times.len() {
        times[at] = times[at].max(times[at - 1]);
    }
    // A moved invocation goes before the event at its new position. Ties keep their original order.
    let sort_key = |operation: &Operation<'_>| {
        if operation.op().is_read_only() {
            let time = times[operation.invoked_at].saturating_sub(bound);
            let before = times.partition_point(|other| *other < time);
            (before, 0, operation.invoked_at)
        } else {
            (operation.invoked_at, 1, 0)
        }
    };
    let invocations = operations.iter().enumerate();
    let mut reordered: Vec<((usize, u8, usize), usize, bool)> = invocations
        .map(|(at, operation)| (sort_key(operation), at, true))
        .collect();
    reordered.extend(operations.iter().enumerate().filter_map(|(at, operation)| {
        let completed_at = operation.completed_at?;
        Some(((completed_at, 1, 0), at, false))
    }));
    reordered.sort_unstable();
    let mut widened = operations;
    for (position, (_, at, is_invocation)) in reordered.into_iter().enumerate() {
        if is_invocation {
            widened[at].invoked_at = position
        } else {
            widened[at].completed_at = Some(position)
        }
    }
    widened.sort_unstable_by_key(|operation| operation.invoked_at);
    widened
}
