//! The real-time order of invocations and completions.

use crate::history::Operation;

/// A moment in the life of an operation, which is given by its place among the operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    Invoked(usize),
    /// It certainly happened. Failures and unknown outcomes are no moments.
    Done(usize),
}

/// The invocations of all operations and the completions of those that succeeded, in the order in which
/// they were recorded.
pub(crate) fn moments(operations: &[Operation<'_>]) -> Vec<Moment> {
    let mut done = completions(operations).into_iter().peekable();
    let mut moments = Vec::with_capacity(operations.len() + done.len());
    for (i, operation) in operations.iter().enumerate() {
        while let Some((_, earlier)) = done.next_if(|(at, _)| *at < operation.invoked_at) {
            moments.push(Moment::Done(earlier));
        }
        moments.push(Moment::Invoked(i));
    }
    moments.extend(done.map(|(_, i)| Moment::Done(i)));
    moments
}

/// Where in the history operations succeeded, in that order, and their places among the operations.
pub(crate) fn completions(operations: &[Operation<'_>]) -> Vec<(usize, usize)> {
    let done = operations.iter().enumerate();
    let done = done.filter_map(|(at, operation)| Some((operation.succeeded_at()?, at)));
    let mut done: Vec<(usize, usize)> = done.collect();
    done.sort_unstable();
    done
}
