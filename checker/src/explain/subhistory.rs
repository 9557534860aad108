//! An invalid subhistory, and the delta debugging that removes operations from it.

use super::traces::Requirements;
use crate::findings::completions;
use crate::history::Operation;
use crate::{Event, History, Validity};
use std::time::{Duration, Instant};

/// An `unknown` verdict that took longer than this is a timeout, not a history with nothing to check.
const TIMEOUT_THRESHOLD: Duration = Duration::from_millis(500);

/// Checks candidate histories until a deadline.
pub(super) struct Oracle<'j> {
    check: &'j dyn Fn(&History) -> Validity,
    deadline: Instant,
    /// Number of histories whose check timed out.
    pub given_up: u64,
}

impl<'j> Oracle<'j> {
    pub fn new(check: &'j dyn Fn(&History) -> Validity, deadline: Instant) -> Self {
        Self {
            check,
            deadline,
            given_up: 0,
        }
    }

    pub fn is_past_deadline(&self) -> bool {
        Instant::now() > self.deadline
    }

    pub fn is_invalid(&mut self, history: &History) -> bool {
        // A history without a successful operation cannot be invalid.
        let succeeded = |event: &Event| matches!(event.phase, crate::Phase::Ok(_));
        if self.is_past_deadline() || !history.events.iter().any(succeeded) {
            return false;
        }

        let started = Instant::now();
        let validity = (self.check)(history);
        if validity == Validity::Unknown && started.elapsed() > TIMEOUT_THRESHOLD {
            self.given_up += 1;
        }
        validity == Validity::Invalid
    }
}

/// Builds a history from some operations of `whole`, keeping only the events before position `cut`.
pub(super) fn history_of<'o, 'h: 'o>(
    whole: &History,
    operations: impl Iterator<Item = &'o Operation<'h>>,
    cut: usize,
) -> History {
    let mut events: Vec<(usize, &Event)> = Vec::new();
    for operation in operations {
        events.push((operation.invoked_at, operation.invocation));
        if let (Some(at), Some(completion)) = (operation.completed_at, operation.completion) {
            events.push((at, completion));
        }
    }
    events.retain(|(at, _)| *at < cut);
    events.sort_unstable_by_key(|(at, _)| *at);
    History {
        header: whole.header.clone(),
        events: events.into_iter().map(|(_, event)| event.clone()).collect(),
        nemesis: Vec::new(),
        truncated: false,
        sessions_only: whole.sessions_only,
        untimed: whole.untimed,
        time_conflict: None,
    }
}

/// A subset of the operations of a history.
pub(super) struct Subhistory<'h> {
    pub whole: &'h History,
    /// The operations, in invocation order.
    pub operations: Vec<Operation<'h>>,
    pub requirements: Requirements,
    /// Whether the verdict mentions each operation.
    pub named: Vec<bool>,
    /// Events at or after this position are ignored.
    pub cut: usize,
}

impl Subhistory<'_> {
    pub fn history(&self, retained: &[bool]) -> History {
        let operations = self.operations.iter().zip(retained);
        let retained = operations.filter_map(|(operation, retained)| retained.then_some(operation));
        history_of(self.whole, retained, self.cut)
    }

    /// Truncates the subhistory to its shortest invalid prefix. This assumes a safety property: every extension of an
    /// invalid prefix is invalid.
    pub fn truncate(&mut self, check: &mut Oracle<'_>) {
        let ends = completions(&self.operations).into_iter();
        let ends: Vec<usize> = ends.map(|(end, _)| end).collect();
        let all = vec![true; self.operations.len()];
        // Binary search. The whole is known to be invalid, so the result is an invalid prefix even after a timeout.
        let others = &ends[..ends.len().saturating_sub(1)];
        let bad = others.partition_point(|end| {
            self.cut = end + 1;
            check.is_past_deadline() || !check.is_invalid(&self.history(&all))
        });
        // Do not set a cut that removes no completion.
        self.cut = match ends.get(bad) {
            Some(end) if bad + 1 < ends.len() => end + 1,
            _ => usize::MAX,
        };
    }

    /// Removes operations in chunks of decreasing size. Returns true if the result is minimal.
    ///
    /// If a subhistory is legal without some operation, so is every smaller subhistory without it. That operation and
    /// its dependencies are therefore pinned and never tested again.
    pub fn reduce(&self, retained: &mut Vec<bool>, check: &mut Oracle<'_>) -> bool {
        let given_up = check.given_up;
        let mut pinned = vec![false; retained.len()];
        let is_named = |at: &usize| self.named[*at];
        let mut order: Vec<usize> = (0..retained.len()).filter(|at| retained[*at]).collect();
        // Try operations with many dependencies first: pinning one pins all of its dependencies.
        let mut most_dependent: Vec<usize> = order.clone();
        most_dependent.sort_by_key(|at| std::cmp::Reverse(self.requirements.count(*at)));
        most_dependent.truncate(MAX_TRIED_FIRST);
        let named = order.iter().copied().filter(is_named).take(MAX_TRIED_FIRST);
        for at in named
            .chain(most_dependent)
            .filter(|at| retained[*at])
            .collect::<Vec<usize>>()
        {
            if check.is_past_deadline() {
                return false;
            }
            match self.without(retained, &[at], &pinned, check) {
                None => self.pin(at, retained, &mut pinned),
                Some(remaining) if !self.named[at] => *retained = remaining,
                Some(_) => {}
            }
        }
        order.retain(|at| retained[*at]);
        // Remove the operations that the verdict mentions last, so that the result matches its reason.
        order.sort_by_key(|at| self.named[*at]);
        order.retain(|at| !pinned[*at]);
        let mut chunk_size = order.len().div_ceil(2).max(1);
        while !order.is_empty() {
            let mut start = 0;
            while start < order.len() {
                if check.is_past_deadline() {
                    return false;
                }
                let end = order.len().min(start + chunk_size);
                if let Some(remaining) = self.without(retained, &order[start..end], &pinned, check)
                {
                    *retained = remaining;
                    order.retain(|at| retained[*at]);
                } else if chunk_size == 1 {
                    self.pin(order[start], retained, &mut pinned);
                    order.retain(|at| !pinned[*at]);
                } else {
                    start = end;
                }
            }
            chunk_size = (chunk_size / 2).max(1);
        }
        check.given_up == given_up
    }

    /// Removes `removed` and their dependents, and returns the remaining operations if they are still invalid.
    fn without(
        &self,
        retained: &[bool],
        removed: &[usize],
        pinned: &[bool],
        check: &mut Oracle<'_>,
    ) -> Option<Vec<bool>> {
        let mut remaining = retained.to_vec();
        for at in removed {
            remaining[*at] = false;
        }
        self.requirements.close(&mut remaining);
        let drops_pinned = remaining
            .iter()
            .zip(pinned)
            .any(|(remaining, pinned)| *pinned && !remaining);
        (!drops_pinned && check.is_invalid(&self.history(&remaining))).then_some(remaining)
    }

    /// Marks an operation and its dependencies as impossible to remove.
    fn pin(&self, at: usize, retained: &[bool], pinned: &mut [bool]) {
        let mut fixed = vec![false; retained.len()];
        fixed[at] = true;
        self.requirements.open(&mut fixed, retained);
        for (pinned, fixed) in pinned.iter_mut().zip(fixed) {
            *pinned |= fixed;
        }
    }
}

/// How many of the mentioned operations, and of those with the most dependencies, are tried individually first.
const MAX_TRIED_FIRST: usize = 8;
