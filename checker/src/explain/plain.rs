//! The plain search for a linearization: the algorithm of Wing and Gong (1993), which remembers the configurations that it has seen.
//!
//! It is the second opinion on every violation, so it shares no code with the optimized search, and knows a model only by
//! [`Model::step`]. Do not make it cleverer.

use super::verify::{Limits, Refutation};
use crate::history::Operation;
use crate::model::Model;
use rustc_hash::FxHashSet;
use std::time::Instant;

/// Maximum number of bytes of the stored configurations.
const MAX_BYTES: usize = 32 << 20;

/// How often an operation may appear in an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Use {
    Once,
    /// At most once, and not after an operation that was invoked after this position.
    OptionalUntil(usize),
    /// Any number of times. That allows more orders than the history does, but there is less to remember.
    Repeatable,
}

#[derive(Clone, Copy)]
pub(crate) struct Candidate<'a> {
    pub operation: Operation<'a>,
    /// The number by which an order refers to it.
    pub at: usize,
    pub usage: Use,
}

/// Returns the operations that may have taken effect, as the definition of linearizability treats them, in invocation order.
pub(crate) fn candidates<'a>(operations: &[Operation<'a>]) -> Vec<Candidate<'a>> {
    let mut candidates = Vec::new();
    for (at, &operation) in operations.iter().enumerate() {
        let usage = if operation.is_ok() {
            Use::Once
        } else if operation.is_unknown() && !operation.op().is_read_only() {
            Use::OptionalUntil(usize::MAX)
        } else {
            continue;
        };
        candidates.push(Candidate {
            operation,
            at,
            usage,
        });
    }
    candidates.sort_by_key(|candidate| candidate.operation.invoked_at);
    candidates
}

/// What remains to be ordered.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Remaining {
    /// The candidates that may come next: first those that must appear, and then the others.
    open: Vec<usize>,
    /// The candidates from this one on must wait for one of `open`.
    waiting_from: usize,
}

impl Remaining {
    /// Opens the candidates that no remaining one precedes. Returns false if none remains that must appear.
    fn open_next(&mut self, candidates: &[Candidate<'_>]) -> bool {
        let deadline = |at: usize| match candidates[at].usage {
            Use::Once => candidates[at].operation.completed_at.unwrap_or(usize::MAX),
            _ => usize::MAX,
        };
        let mut first_deadline = self
            .open
            .iter()
            .map(|at| deadline(*at))
            .min()
            .unwrap_or(usize::MAX);
        while candidates
            .get(self.waiting_from)
            .is_some_and(|next| next.operation.invoked_at < first_deadline)
        {
            first_deadline = first_deadline.min(deadline(self.waiting_from));
            self.open.push(self.waiting_from);
            self.waiting_from += 1;
        }
        self.open.sort_by_key(|at| deadline(*at));
        first_deadline != usize::MAX
    }

    fn without(&self, taken: usize, candidates: &[Candidate<'_>]) -> Self {
        let mut next = self.clone();
        next.open.retain(|at| match candidates[*at].usage {
            Use::Once => *at != taken,
            Use::OptionalUntil(end) => *at != taken && candidates[taken].operation.invoked_at < end,
            Use::Repeatable => true,
        });
        next
    }
}

struct Frame<M> {
    remaining: Remaining,
    state: M,
    /// The number of open candidates that have been tried as the next one.
    tried: usize,
}

/// Finds a legal order of `candidates`, which are in invocation order, or proves that there is none.
pub(crate) fn search<M: Model>(
    initial: &M,
    candidates: &[Candidate<'_>],
    limits: Limits,
) -> Refutation {
    let mut remaining = Remaining::default();
    if !remaining.open_next(candidates) {
        return Refutation::Found(Vec::new());
    }
    let mut seen = FxHashSet::from_iter([(remaining.clone(), initial.clone())]);
    let mut path = vec![Frame {
        remaining,
        state: initial.clone(),
        tried: 0,
    }];
    let mut bytes = 0;
    while let Some(frame) = path.last_mut() {
        let Some(&next) = frame.remaining.open.get(frame.tried) else {
            path.pop();
            continue;
        };
        frame.tried += 1;
        let operation = &candidates[next].operation;
        let Some(state) = frame.state.step(operation.op(), operation.ret()) else {
            continue;
        };
        let mut remaining = frame.remaining.without(next, candidates);
        if !remaining.open_next(candidates) {
            let taken = path
                .iter()
                .map(|frame| frame.remaining.open[frame.tried - 1]);
            return Refutation::Found(taken.map(|taken| candidates[taken].at).collect());
        }
        if Instant::now() > limits.deadline {
            return Refutation::Open("the independent search timed out".to_owned());
        }
        if !seen.insert((remaining.clone(), state.clone())) {
            continue;
        }
        // The configuration is stored twice: in `seen` and in `path`.
        bytes += 2 * (state.memory() + size_of_val(&*remaining.open));
        if seen.len() > limits.configurations || bytes > MAX_BYTES {
            return Refutation::Open(format!(
                "the independent search reached its memory limit after {} configurations",
                seen.len()
            ));
        }
        path.push(Frame {
            remaining,
            state,
            tried: 0,
        });
    }
    Refutation::Proven(format!(
        "an independent search without look-ahead explored all {} configurations of the {} operations and found no legal order",
        seen.len(),
        candidates.len()
    ))
}
