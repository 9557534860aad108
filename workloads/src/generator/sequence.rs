//! Generators that take their operations from a list or from a function.

use crate::{Context, Generator, Next};
use checker::{Op, ProcessId};

/// Emits each operation once, in order, to any free process. It does not wait for earlier operations to complete: use
/// [`Phases`](super::Phases) for that.
#[derive(Debug)]
pub struct Sequence {
    ops: std::vec::IntoIter<Op>,
}

/// Emits the operations that a function returns, forever.
pub struct Endless<F> {
    make: F,
}

impl Sequence {
    pub fn new(ops: impl IntoIterator<Item = Op>) -> Self {
        let ops: Vec<Op> = ops.into_iter().collect();
        Self {
            ops: ops.into_iter(),
        }
    }

    /// Creates a sequence of one operation.
    pub fn once(op: Op) -> Self {
        Self::new([op])
    }
}

impl Generator for Sequence {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        if self.ops.len() == 0 {
            return Next::Done;
        }
        ctx.offer(|_| self.ops.next().expect("the sequence is not empty"))
    }
}

impl<F: FnMut(u64, ProcessId) -> Op + Send> Endless<F> {
    /// `make` receives the time, in nanoseconds since the start, and the process.
    pub fn new(make: F) -> Self {
        Self { make }
    }
}

impl<F: FnMut(u64, ProcessId) -> Op + Send> Generator for Endless<F> {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        ctx.offer(|process| (self.make)(ctx.time, process))
    }
}
