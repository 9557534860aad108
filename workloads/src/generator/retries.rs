//! A retry queue for generators, which tracks the items that are waiting and those in flight.

use super::nanos;
use crate::{Context, Next};
use checker::{Event, Op, Phase, ProcessId};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// A queue of items to attempt. Each item is attempted by one process at a time.
#[derive(Debug)]
pub(crate) struct Retries<T> {
    /// The waiting items, each with the earliest time of its next attempt.
    waiting: VecDeque<(u64, T)>,
    in_flight: BTreeMap<ProcessId, T>,
}

impl<T> Retries<T> {
    pub fn new(items: impl IntoIterator<Item = T>) -> Self {
        Self {
            waiting: items.into_iter().map(|item| (0, item)).collect(),
            in_flight: BTreeMap::new(),
        }
    }

    /// Starts the first item that is due. `start` receives the first free process, and may choose another. Returns
    /// `Done` when no items are left.
    pub fn next(
        &mut self,
        ctx: &Context<'_>,
        start: impl FnOnce(&mut T, ProcessId) -> (ProcessId, Op),
    ) -> Next {
        if self.is_empty() {
            return Next::Done;
        }
        let Some(first) = ctx.free.first() else {
            return Next::Pending { until: None };
        };
        let due = self.waiting.iter().position(|(at, _)| *at <= ctx.time);
        let Some((_, mut item)) = due.and_then(|at| self.waiting.remove(at)) else {
            let until = self.waiting.iter().map(|(at, _)| *at).min();
            return Next::Pending { until };
        };
        let (process, op) = start(&mut item, *first);
        self.in_flight.insert(process, item);
        Next::Op(process, op)
    }

    /// Returns whether no item is waiting or in flight.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.in_flight.is_empty()
    }

    /// If this event completes an attempt, removes and returns its item.
    pub fn completed(&mut self, event: &Event) -> Option<T> {
        match event.phase {
            Phase::Invoke => None,
            _ => self.in_flight.remove(&event.process),
        }
    }

    /// Schedules another attempt for `pause` after this event.
    pub fn retry(&mut self, event: &Event, pause: Duration, item: T) {
        let at = event.time.saturating_add(nanos(pause));
        self.waiting.push_back((at, item));
    }

    /// Like [`Self::retry`], but puts the item at the front of the queue.
    pub fn retry_first(&mut self, event: &Event, pause: Duration, item: T) {
        self.retry(event, pause, item);
        self.waiting.rotate_right(1);
    }
}
