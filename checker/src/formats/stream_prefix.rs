//! Keeps the beginning of a stream whose times may contradict its lines, so that its verdicts can be
//! [confirmed](TimeConflict::confirm) like those of a whole history.

use super::line_order::Order;
use crate::history::TimeConflict;
use crate::{Budget, Checker, Event, History, Verdict, check_all};
use std::collections::BTreeMap;

/// Maximum number of events to keep. They take about 50 MB.
const MAX_EVENTS: usize = 500_000;

pub struct StreamPrefix {
    /// All events so far, or `None` if they are too many or not needed.
    events: Option<Vec<Event>>,
    max_events: usize,
    order: Order,
}

impl StreamPrefix {
    pub fn new(budget: Budget) -> Self {
        Self {
            events: Some(Vec::new()),
            max_events: MAX_EVENTS.min(budget.memory / 4 / size_of::<Event>()),
            order: Order::Certain,
        }
    }

    /// Adds the next batch of events.
    pub fn add(&mut self, events: Vec<Event>, mut order: Order) {
        if self.is_full() || matches!(order, Order::Certain) {
            self.events = None;
        }
        if let Some(kept) = &mut self.events {
            kept.extend(events);
            if let (Order::Conflict(earlier), Order::Conflict(conflict)) =
                (&mut self.order, &mut order)
            {
                earlier.late_events.append(&mut conflict.late_events);
                std::mem::swap(&mut earlier.late_events, &mut conflict.late_events);
            }
        }
        self.order = order;
    }

    fn is_full(&self) -> bool {
        (self.events.as_ref()).is_none_or(|events| events.len() >= self.max_events)
    }

    /// Returns whether the lines that follow a violation may still explain it or confirm it.
    pub fn wants_more(&self) -> bool {
        match self.order {
            Order::Certain | Order::Consistent => false,
            Order::Serial => true,
            Order::Conflict(_) => !self.is_full(),
        }
    }

    /// Makes the verdicts unknown that do not hold in the order of the times. `is_complete` is whether the whole input was added.
    pub fn confirm(
        self,
        checkers: &[Box<dyn Checker>],
        verdicts: &mut BTreeMap<String, Verdict>,
        is_complete: bool,
        budget: Budget,
    ) {
        let Order::Conflict(conflict) = self.order else {
            return;
        };
        conflict.confirm(checkers, verdicts, || {
            let (Some(events), true) = (self.events, is_complete || conflict.is_jitter) else {
                return Err("that needs the whole file, without --stream");
            };
            let history = History {
                events,
                ..History::default()
            };
            let mut sorted = conflict.sort(&history);
            if !is_complete {
                let horizon = horizon(&history, &conflict);
                sorted.events.retain(|event| event.time < horizon);
            }
            Ok(check_all(&sorted, checkers, budget))
        });
    }
}

/// Returns a time before which no event is still to come, if the jitter grows to at most twice what it has been.
fn horizon(history: &History, conflict: &TimeConflict) -> u64 {
    let events = &history.events;
    let lateness = conflict.late_events.iter().filter_map(|(index, time)| {
        let at = events
            .binary_search_by_key(index, |event| event.index)
            .ok()?;
        Some(events[at].time.saturating_sub(*time))
    });
    let latest = events.last().map_or(0, |event| event.time);
    latest.saturating_sub(2 * lateness.max().unwrap_or(0))
}
