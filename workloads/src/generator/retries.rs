//! Things that are tried until they succeed: which are due, who tries them, and which come again.

use super::nanos;
use crate::{Context, Next};
use checker::{Event, Op, Phase, ProcessId};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Each thing is tried by one process at a time.
#[derive(Debug)]
pub(crate) struct Retries<T> {
    /// With the time before which none is tried.
    waiting: VecDeque<(u64, T)>,
    tried: BTreeMap<ProcessId, T>,
}

impl<T> Retries<T> {
    pub fn new(things: impl IntoIterator<Item = T>) -> Self {
        Self {
            waiting: things.into_iter().map(|thing| (0, thing)).collect(),
            tried: BTreeMap::new(),
        }
    }

    /// Has the first thing tried that is due. `start` gets the first free process, and may choose another. Done when nothing
    /// is left to try.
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
        let Some((_, mut thing)) = due.and_then(|at| self.waiting.remove(at)) else {
            let until = self.waiting.iter().map(|(at, _)| *at).min();
            return Next::Pending { until };
        };
        let (process, op) = start(&mut thing, *first);
        self.tried.insert(process, thing);
        Next::Op(process, op)
    }

    /// Whether nothing waits and nothing is being tried.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.tried.is_empty()
    }

    /// What was tried, if this is how that went.
    pub fn ended(&mut self, event: &Event) -> Option<T> {
        match event.phase {
            Phase::Invoke => None,
            _ => self.tried.remove(&event.process),
        }
    }

    /// Has a thing tried again, so long after this event.
    pub fn again(&mut self, event: &Event, pause: Duration, thing: T) {
        let at = event.time.saturating_add(nanos(pause));
        self.waiting.push_back((at, thing));
    }

    /// The same, before all others that are due then.
    pub fn again_first(&mut self, event: &Event, pause: Duration, thing: T) {
        self.again(event, pause, thing);
        self.waiting.rotate_right(1);
    }
}
