//! Controls the rate of operations.

use super::Boxed;
use crate::{Context, Generator, Next};
use checker::Event;
use rand::RngExt;
use rand_pcg::Pcg64;

/// Maximum backlog of the schedule, in nanoseconds, that is made up in one burst after a stall.
const MAX_BACKLOG_NS: u64 = 100_000_000;

/// Spreads operations randomly over time at a total rate across all threads. The gaps are uniformly distributed between
/// zero and twice the mean.
pub struct Stagger {
    inner: Boxed,
    gap_max: u64,
    due: u64,
    rng: Pcg64,
}

impl Stagger {
    /// Creates the rate limiter. A rate of 0 means unlimited.
    pub fn new(ops_per_second: f64, inner: Boxed, rng: Pcg64) -> Self {
        let gap_max = if ops_per_second > 0.0 {
            (2e9 / ops_per_second) as u64
        } else {
            0
        };
        Self {
            inner,
            gap_max,
            due: 0,
            rng,
        }
    }
}

impl Generator for Stagger {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        if ctx.time < self.due {
            return Next::Pending {
                until: Some(self.due),
            };
        }
        let next = self.inner.next(ctx);
        if matches!(next, Next::Op(..)) && self.gap_max > 0 {
            let gap = self.rng.random_range(0..=self.gap_max);
            // Count from the scheduled time rather than from now, or every late poll would lower the rate.
            self.due = self.due.max(ctx.time.saturating_sub(MAX_BACKLOG_NS)) + gap;
        }
        next
    }

    fn observe(&mut self, event: &Event) {
        self.inner.observe(event);
    }
}
