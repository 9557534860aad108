//! Checks a history while it is recorded, with a checker that can only check a whole one.
//!
//! The checker runs again whenever the history has grown by a fixed share, so the total work is a constant multiple of one check.
//! It must be one for which a violation in a prefix is a violation of the whole history.

use crate::verdict::{Budget, Checker, OnlineChecker, Validity, Verdict};
use crate::{Event, History, UnknownReason};

/// The next check is due when the history has grown by one part in this many.
const GROWTH_PARTS: usize = 8;
/// Minimum time between two checks, in nanoseconds of the history.
const MIN_INTERVAL: u64 = 500_000_000;
/// A longer history is left to the check after the run, which does not hold a second copy of it.
const MAX_EVENTS: usize = 200_000;

pub(crate) struct PrefixChecker<C> {
    checker: C,
    budget: Budget,
    history: History,
    /// The number of events at the last check, and the time of the last of them.
    checked_events: usize,
    checked_at: u64,
    verdict: Option<Verdict>,
}

impl<C: Checker> PrefixChecker<C> {
    pub fn new(checker: C, budget: Budget) -> Self {
        Self {
            checker,
            budget,
            history: History::default(),
            checked_events: 0,
            checked_at: 0,
            verdict: None,
        }
    }
}

impl<C: Checker + Send> OnlineChecker for PrefixChecker<C> {
    fn observe(&mut self, event: &Event) {
        if self.verdict.is_some() {
            return;
        }
        self.history.events.push(event.clone());
        let count = self.history.events.len();
        let has_grown = count > self.checked_events + self.checked_events / GROWTH_PARTS;
        if has_grown && event.time >= self.checked_at + MIN_INTERVAL {
            (self.checked_events, self.checked_at) = (count, event.time);
            let verdict = self.checker.check(&self.history, self.budget);
            if verdict.valid == Validity::Invalid {
                self.verdict = Some(verdict);
            }
        }
        if self.verdict.is_none() && count >= MAX_EVENTS {
            let why = format!("only the first {MAX_EVENTS} events are checked during the run");
            self.verdict = Some(crate::Verdict::unknown(UnknownReason::MemoryLimit, why));
            self.history = History::default();
        }
    }

    fn early(&self) -> Option<&Verdict> {
        self.verdict.as_ref()
    }

    fn finish(self: Box<Self>) -> Verdict {
        match self.verdict {
            Some(verdict) => verdict,
            None => self.checker.check(&self.history, self.budget),
        }
    }
}
