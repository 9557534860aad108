//! Decides linearizability without a search, for data types with special structure.
//!
//! Checking linearizability needs a search in general. For some data types, the results reveal so much that sorting is
//! enough, provided that a precondition holds, usually that no value is inserted twice. Each decision procedure
//! documents its precondition, its correctness argument and its source. If the precondition fails, the procedure
//! returns no result and the general search takes over. The tests compare these procedures with the search and with the
//! definition.
//!
//! | module | precondition | cost |
//! |---|---|---|
//! | [`set`] | no removals, every element added once | O(n) for n elements read |
//! | [`log`] | every number appended once | O(n) |
//! | `fragments` | strings without CAS, where real time identifies the writer of each fragment | O(n) for n fragments read |
//! | [`counter`] | all amounts equal | O(n log n) |
//! | [`fifo_queue`] | every value enqueued once; no indeterminate dequeue before an empty dequeue | O(n log n) |
//!
//! The procedure for registers with unique values is part of the general search, which needs the same analysis. Stacks
//! have none: the known procedures take O(n²) time, and published proofs have been wrong (Abdulla et al. 2025 give
//! counterexamples). Stacks are therefore searched, starting with a specialized heuristic.
//!
//! [`texts`] is not a decision procedure. It turns key-value histories with concatenations into register histories, so
//! that the search can look ahead.
//!
//! A model calls its procedure from [`Model::decide`](crate::model::Model::decide).

mod blocks;
pub mod counter;
pub mod fifo_queue;
pub(crate) mod fragments;
pub mod log;
pub mod set;
pub mod texts;

use crate::history::Operation;
use crate::{Op, Ret};

/// The deadline of an operation that need not have taken effect.
pub const NO_DEADLINE: u32 = u32::MAX;

/// The result of a decision procedure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Contains a linearization, as indices into the given operations. It includes all successful operations and the
    /// indeterminate ones that took effect.
    Linearizable(Vec<usize>),
    NotLinearizable,
}

/// A linearization, or a few operations that are involved in a contradiction. Each of these may stand for further
/// operations that it conflicts with.
type Proof = Result<Vec<usize>, Vec<usize>>;

impl From<Proof> for Decision {
    fn from(outcome: Proof) -> Self {
        match outcome {
            Ok(order) => Decision::Linearizable(order),
            Err(_) => Decision::NotLinearizable,
        }
    }
}

/// An operation and the interval in which it took effect: after its call and before its deadline.
#[derive(Clone, Copy, Debug)]
pub struct Span<'a> {
    /// Index among the given operations.
    pub at: usize,
    pub op: &'a Op,
    /// The result, or `None` if the operation is indeterminate.
    pub ret: Option<&'a Ret>,
    /// The position of the invocation in the history.
    pub call: u32,
    /// The position of the successful completion in the history, or [`NO_DEADLINE`].
    pub deadline: u32,
}

impl Span<'_> {
    pub fn is_optional(&self) -> bool {
        self.ret.is_none()
    }
}

/// Returns the operations that took effect or may have, as they are known just before position `end`. Failed operations
/// and indeterminate reads carry no information and are omitted.
pub fn spans<'a>(operations: &[Operation<'a>], end: u32) -> Vec<Span<'a>> {
    each_span(operations, end).collect()
}

#[inline]
pub(crate) fn each_span<'a>(
    operations: &[Operation<'a>],
    end: u32,
) -> impl Iterator<Item = Span<'a>> {
    let known = operations
        .iter()
        .take_while(move |operation| position(operation.invoked_at) < end);
    let spans = known.enumerate().map(move |(at, operation)| {
        let completed = operation.completed_at.map(position).filter(|at| *at < end);
        let (ret, deadline) = match (operation.ret(), completed) {
            (Some(ret), Some(deadline)) => (Some(ret), deadline),
            _ => (None, NO_DEADLINE),
        };
        Span {
            at,
            op: operation.op(),
            ret,
            call: position(operation.invoked_at),
            deadline,
        }
    });
    let is_informative = |span: &Span<'_>| span.ret.is_some() || !span.op.is_read_only();
    spans.filter(move |span| is_informative(span) && operations[span.at].failure().is_none())
}

#[inline]
pub(crate) fn position(at: usize) -> u32 {
    u32::try_from(at).expect("a history of 4 billion events does not fit into memory")
}
