//! Restricts generators to some of the worker threads.

use super::{Any, Boxed};
use crate::{Context, Generator, Next};
use checker::{Event, ProcessId};
use std::ops::Range;

/// Offers the inner generator only the free processes of a range of threads.
pub struct OnThreads {
    threads: Range<u64>,
    inner: Boxed,
    free: Vec<ProcessId>,
}

impl OnThreads {
    pub fn new(threads: Range<u64>, inner: Boxed) -> Self {
        Self {
            threads,
            inner,
            free: Vec::new(),
        }
    }
}

/// Reserves the given number of threads for each generator, starting at thread 0. `rest` gets the remaining threads.
pub fn reserve(generators: impl IntoIterator<Item = (u64, Boxed)>, rest: Boxed) -> Any {
    let mut first = 0;
    let mut all: Vec<Boxed> = Vec::new();
    for (count, inner) in generators {
        all.push(Box::new(OnThreads::new(first..first + count, inner)));
        first += count;
    }
    all.push(Box::new(OnThreads::new(first..u64::MAX, rest)));
    Any::new(all)
}

impl Generator for OnThreads {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        self.free.clear();
        self.free.extend(
            ctx.free
                .iter()
                .filter(|process| self.threads.contains(&ctx.thread(**process))),
        );
        self.inner.next(&Context {
            free: &self.free,
            ..*ctx
        })
    }

    fn observe(&mut self, event: &Event) {
        self.inner.observe(event);
    }
}
