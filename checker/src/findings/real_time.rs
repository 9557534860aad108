//! The real-time order of invocations and completions.

use crate::history::Operation;

/// The invocation or successful completion of an operation, which is identified by its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    Invoked(usize),
    /// The operation succeeded. Failures and unknown outcomes are not represented.
    Done(usize),
}

/// Returns all invocations and all successful completions, in history order.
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

/// Returns the event position and the operation position of each successful completion, in history order.
pub(crate) fn completions(operations: &[Operation<'_>]) -> Vec<(usize, usize)> {
    let done = operations.iter().enumerate();
    let done = done.filter_map(|(at, operation)| Some((operation.succeeded_at()?, at)));
    let mut done: Vec<(usize, usize)> = done.collect();
    done.sort_unstable();
    done
}
