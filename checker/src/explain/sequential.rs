//! A type-erased view of a checker's model, for use by explanations.

use super::frontier::Frontier;
use super::verify::{Limits, Refutation};
use crate::history::Operation;
use crate::{Key, Op};

/// The sequential specification that a checker compares histories with. The methods take the operations of one
/// [`partition`](Self::partition), in invocation order.
pub trait Sequential {
    /// Returns whether the checker handles this operation.
    fn owns(&self, op: &Op) -> bool;

    /// Returns the key of the independent object that `op` accesses, or `None` if there is only one object.
    fn partition(&self, op: &Op) -> Option<Key>;

    /// Returns whether an operation's result [identifies its dependencies](crate::model::Model::TRACEABLE).
    fn is_traceable(&self) -> bool {
        true
    }

    /// Proves independently of the checker that there is no legal order; see [`super::verify::refute`].
    fn refute(&self, operations: &[Operation<'_>], limits: Limits) -> Refutation;

    /// Finds the point at which `culprit` cannot be linearized; see [`super::frontier::frontier`].
    fn frontier(&self, operations: &[Operation<'_>], culprit: usize) -> Option<Frontier>;
}
