//! A generator that takes its operations from a function.

use crate::{Context, Generator, Next};
use checker::{Op, ProcessId};

/// Emits the operations that a function returns, forever.
pub struct Endless<F> {
    make: F,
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
