//! Limits a generator by operation count or by time.

use super::{Boxed, earlier, nanos};
use crate::{Context, Generator, Next};
use checker::Event;
use std::time::Duration;

/// Stops the inner generator after a number of operations.
pub struct Limit {
    inner: Boxed,
    remaining: u64,
}

/// Stops the inner generator after a duration, measured from its first poll. Operations in flight still complete.
pub struct TimeLimit {
    inner: Boxed,
    limit: u64,
    end: Option<u64>,
}

impl Limit {
    pub fn new(count: u64, inner: Boxed) -> Self {
        Self {
            inner,
            remaining: count,
        }
    }
}

impl Generator for Limit {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        if self.remaining == 0 {
            return Next::Done;
        }
        let next = self.inner.next(ctx);
        if matches!(next, Next::Op(..)) {
            self.remaining -= 1;
        }
        next
    }

    fn observe(&mut self, event: &Event) {
        self.inner.observe(event);
    }
}

impl TimeLimit {
    pub fn new(limit: Duration, inner: Boxed) -> Self {
        Self {
            inner,
            limit: nanos(limit),
            end: None,
        }
    }
}

impl Generator for TimeLimit {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        let end = *self.end.get_or_insert(ctx.time.saturating_add(self.limit));
        if ctx.time >= end {
            return Next::Done;
        }
        match self.inner.next(ctx) {
            Next::Pending { until } => Next::Pending {
                until: earlier(until, Some(end)),
            },
            next => next,
        }
    }

    fn observe(&mut self, event: &Event) {
        self.inner.observe(event);
    }
}
