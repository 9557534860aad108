//! The watch checker: every watcher of a stream receives every event once and in order, or is notified that it was
//! compacted.
//!
//! [`Op::Publish`] produces an event with its value, and [`Op::Remove`] produces one with the negated value. A response
//! to [`Op::Watch`] asserts that the stream has no other events up to its last position. A watcher may lag arbitrarily.
//! An entry with the value [`PROGRESS`] is a progress notification: all events up to its position have been delivered.

use crate::findings::{Case, Findings, examine, who};
use crate::history::{Operation, elements};
use crate::prefixes::PrefixChecker;
use crate::registry::{Create, Definition, Reads};
use crate::store::PROGRESS;
use crate::verdict::{Budget, Checker, OnlineChecker, Validity, Verdict};
use crate::violation::Anomaly;
use crate::{History, Key, Op, Ret, UnknownReason, Value};
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};

pub(super) static DEFINITION: Definition = Definition {
    name: "watch",
    help: "publish, remove and watch; every event must be delivered once and in order, unless it is reported as \
        compacted",
    property: "Every watcher received every event once and in order, or was notified of a compaction.",
    reads: Reads::None,
    confirm: None,
    create: Create::Plain(|| Box::new(Subscriptions)),
};

const KINDS: [(&str, &str); 8] = [
    ("repeated", "repeated or out-of-order deliveries"),
    ("diverged", "events that differ between watchers"),
    ("skipped", "responses that skip events"),
    ("lost", "lost events"),
    ("reordered", "reordered events"),
    ("unexpected", "unexpected events"),
    ("before_start", "events before the start of their watches"),
    ("early_progress", "early progress notifications"),
];

/// Checks the streams of a history, in O(n log n).
#[derive(Clone, Copy, Debug, Default)]
pub struct Subscriptions;

type OpRef<'h> = &'h Operation<'h>;

#[derive(Default)]
struct Stream<'h> {
    /// The write that produces each event.
    writes: BTreeMap<i64, OpRef<'h>>,
    /// The event at each position, and the first watch that returned it.
    events: BTreeMap<i64, (i64, OpRef<'h>)>,
    /// The position of each event, and the first watch that returned it.
    positions: BTreeMap<i64, (i64, OpRef<'h>)>,
    /// Pairs of positions that a watch reported as consecutive, and that watch.
    steps: BTreeMap<(i64, i64), OpRef<'h>>,
    /// The position of a watcher and the later one of its progress notification, and that watch.
    notifications: BTreeMap<(i64, i64), OpRef<'h>>,
    compactions: usize,
    /// The reason why the stream cannot be checked.
    uncheckable: Option<String>,
}

impl Checker for Subscriptions {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        match op {
            Op::Remove { value, .. } => !elements::is_interned(*value),
            _ => matches!(op, Op::Publish { .. } | Op::Watch { .. }),
        }
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        check_streams(history, budget, true)
    }

    /// Shrinking calls this on subhistories, which may lack the write of an event.
    fn decide(&self, history: &History, budget: Budget) -> Validity {
        check_streams(history, budget, false).valid
    }

    fn online_checker(&self, budget: Budget) -> Option<Box<dyn OnlineChecker>> {
        Some(Box::new(PrefixChecker::new(*self, budget)))
    }
}

fn check_streams(history: &History, budget: Budget, is_whole: bool) -> Verdict {
    examine(history, budget, |operations, meter| {
        let mut findings = Findings::new(&KINDS);
        let mut streams: BTreeMap<&Key, Stream<'_>> = BTreeMap::new();
        // Process watches in completion order, so that the first to return an event is recorded.
        let mut by_completion = Vec::from_iter(operations);
        by_completion.sort_by_key(|operation| operation.completed_at);
        for operation in by_completion {
            meter.work(1)?;
            match (operation.op(), operation.ret()) {
                (Op::Publish { key, value }, _) => {
                    streams.entry(key).or_default().write(*value, operation)
                }
                (Op::Remove { key, value }, _) => streams
                    .entry(key)
                    .or_default()
                    .write(value.wrapping_neg(), operation),
                (Op::Watch { key, after }, Some(Ret::Map(delivered_events))) => {
                    streams.entry(key).or_default().deliver(
                        *after,
                        delivered_events,
                        operation,
                        &mut findings,
                    );
                }
                _ => {}
            }
        }
        let (mut events, mut compactions, mut pending) = (0, 0, 0);
        for stream in streams.values() {
            if let Some(why) = &stream.uncheckable {
                return Ok(Verdict::unknown(UnknownReason::Other, why));
            }
            stream.skipped(&mut findings);
            stream.early_progress(&mut findings);
            stream.unexpected(is_whole, &mut findings);
            pending += stream.check_real_time_order(&mut findings);
            events += stream.events.len();
            compactions += stream.compactions;
        }
        let verdict = findings.verdict(|| match (events, pending) {
            (0, _) => Verdict::too_little_data("no event was delivered"),
            (_, 0) => Verdict::valid(),
            _ => Verdict::too_little_data(format!(
                "no watcher caught up with {pending} of the acknowledged events"
            )),
        });
        Ok(verdict
            .with("events", events)
            .with("compactions", compactions))
    })
}

fn describe_event(event: i64) -> String {
    if event < 0 {
        format!("the removal of {}", event.unsigned_abs())
    } else {
        format!("event {event}")
    }
}

impl<'h> Stream<'h> {
    fn write(&mut self, event: i64, write: OpRef<'h>) {
        let known = self.writes.entry(event).or_insert(write);
        if known.failure().is_some() {
            *known = write;
        } else if known.invoked_at != write.invoked_at && write.failure().is_none() {
            self.uncheckable = Some(format!(
                "{} was written twice: values must be unique",
                describe_event(event)
            ));
        }
    }

    fn deliver(
        &mut self,
        mut last: i64,
        delivered_events: &[(Key, Value)],
        watch: OpRef<'h>,
        findings: &mut Findings,
    ) {
        let began_in_future = self.events.range(last..).next().is_none();
        let start = last;
        for pair in delivered_events {
            let (at, event) = match *pair {
                (Key::Int(at), Value::Int(event)) => (at, event),
                (Key::Int(at), Value::Nil) => {
                    self.compactions += 1;
                    last = last.max(at);
                    continue;
                }
                (Key::Int(at), Value::Text(ref text)) if &**text == PROGRESS => {
                    if at > last {
                        self.notifications.entry((last, at)).or_insert(watch);
                    }
                    continue;
                }
                (ref at, ref event) => {
                    findings.add("unexpected", || {
                        let violation = Anomaly::UnexpectedEvent.seen(format!("{} received {event} at position {at}, but positions and events are integers", who(watch)));
                        Case::new(violation, [watch])
                    });
                    return;
                }
            };
            let describe_delivery = || {
                format!(
                    "{} received {} at position {at}",
                    who(watch),
                    describe_event(event)
                )
            };
            if at <= start && began_in_future {
                findings.add("before_start", || {
                    let description = format!(
                        "{}, although it had asked for the events after position {start}",
                        describe_delivery()
                    );
                    Case::new(Anomaly::EventBeforeStart.seen(description), [watch])
                });
            } else if at <= last {
                findings.add("repeated", || {
                    Case::new(
                        Anomaly::RepeatedEvent.seen(format!(
                            "{}, although it had already reached position {last}",
                            describe_delivery()
                        )),
                        [watch],
                    )
                });
            } else {
                self.steps.entry((last, at)).or_insert(watch);
                last = at;
            }
            let (other, first) = *self.events.entry(at).or_insert((event, watch));
            if other != event {
                findings.add("diverged", || {
                    Case::new(
                        Anomaly::WatchersDisagree.seen(format!(
                            "{}, where {} received {}",
                            describe_delivery(),
                            who(first),
                            describe_event(other)
                        )),
                        [first, watch],
                    )
                });
            }
            let (other, first) = *self.positions.entry(event).or_insert((at, watch));
            if other != at {
                findings.add("repeated", || {
                    Case::new(
                        Anomaly::DuplicateEvent.seen(format!(
                            "{}, and {} received it at {other}",
                            describe_delivery(),
                            who(first)
                        )),
                        [first, watch],
                    )
                });
            }
        }
    }

    fn skipped(&self, findings: &mut Findings) {
        for (&(from, to), &watch) in &self.steps {
            if let Some((at, &(event, other))) =
                self.events.range((Excluded(from), Excluded(to))).next()
            {
                findings.add("skipped", || {
                    let violation = Anomaly::SkippedEvent.seen(format!("{} went from position {from} to {to} without {}, which {} received at {at}",
                        who(watch),
                        describe_event(event),
                        who(other)));
                    Case::new(violation, [other, watch])
                });
            }
        }
    }

    fn early_progress(&self, findings: &mut Findings) {
        for (&(from, to), &watch) in &self.notifications {
            let mut missing = self.events.range((Excluded(from), Included(to)));
            if let Some((at, &(event, other))) = missing.next() {
                findings.add("early_progress", || {
                    let description = format!(
                        "{} was notified that it had all events up to position {to}, but it was at {from} and lacked {}, which {} received at {at}",
                        who(watch),
                        describe_event(event),
                        who(other)
                    );
                    Case::new(Anomaly::EarlyProgress.seen(description), [other, watch])
                });
            }
        }
    }

    fn unexpected(&self, is_whole: bool, findings: &mut Findings) {
        for (event, &(_, watch)) in &self.positions {
            let write = self.writes.get(event).copied();
            let why = match write {
                None if is_whole => "which was never written",
                Some(write) if write.failure().is_some() => "whose write had failed",
                Some(write) if Some(write.invoked_at) > watch.completed_at => {
                    "before it was written"
                }
                _ => continue,
            };
            findings.add("unexpected", || {
                Case::new(
                    Anomaly::UnexpectedEvent.seen(format!(
                        "{} received {}, {why}",
                        who(watch),
                        describe_event(*event)
                    )),
                    write.into_iter().chain([watch]),
                )
            });
        }
    }

    /// Returns the ranges of positions that watchers covered, as a map from start to end.
    fn watched(&self) -> BTreeMap<i64, i64> {
        let mut ranges: Vec<(i64, i64)> = Vec::new();
        for &(from, to) in self.steps.keys() {
            match ranges.last_mut() {
                Some((_, end)) if from <= *end => *end = to.max(*end),
                _ => ranges.push((from, to)),
            }
        }
        ranges.into_iter().collect()
    }

    /// Checks real-time order. An event must follow all events that were acknowledged or delivered before its write
    /// began, and precede all whose writes began after it was acknowledged. Returns the number of acknowledged events
    /// that may still be delivered.
    fn check_real_time_order(&self, findings: &mut Findings) -> usize {
        // For each point in the history: the last event known by then, and the first event written from then on.
        let (mut latest, mut earliest) = (BTreeMap::new(), BTreeMap::new());
        let delivered = || {
            self.events
                .iter()
                .filter_map(|(at, (event, watch))| Some((*at, *self.writes.get(event)?, *watch)))
        };
        for (at, write, watch) in delivered() {
            if earliest.range(write.invoked_at..).next().is_none() {
                earliest.insert(write.invoked_at, (at, write, watch));
            }
        }
        for (at, write, watch) in delivered().rev() {
            if let Some(moment) = write
                .succeeded_at()
                .into_iter()
                .chain(watch.completed_at)
                .min()
                && latest.range(..moment).next().is_none()
            {
                latest.insert(moment, (at, write, watch));
            }
        }
        let (watched, mut pending) = (self.watched(), 0);
        for (&event, &write) in &self.writes {
            let before = latest
                .range(..write.invoked_at)
                .next_back()
                .map(|(_, bound)| *bound);
            if let Some(&(at, watch)) = self.positions.get(&event) {
                if let Some((later, first, other)) = before.filter(|before| before.0 > at) {
                    findings.add("reordered", || {
                        let violation = Anomaly::ReorderedEvent.seen(format!("{}, written by {}, is at position {at}, although the event at {later} was acknowledged or delivered before it was written", describe_event(event), who(write)));
                        Case::new(violation, [first, write, watch, other])
                    });
                }
                continue;
            }
            let from = before.map_or(0, |before| before.0);
            let produces_event = || self.produces_event(write, before.map(|before| before.0));
            let Some(moment) = write.succeeded_at().filter(|_| produces_event()) else {
                continue;
            };
            let Some((_, &(to, next, watch))) = earliest.range(moment..).next() else {
                pending += 1;
                continue;
            };
            if watched
                .range(..=from)
                .next_back()
                .is_some_and(|(_, end)| *end >= to)
            {
                findings.add("lost", || {
                    let violation = Anomaly::LostEvent.seen(format!("{} was acknowledged to {} and belongs between positions {from} and {to}, but no watcher received it", describe_event(event), who(write)));
                    let before = before.into_iter().flat_map(|(_, write, watch)| [write, watch]);
                    Case::new(violation, before.chain([write, next, watch]))
                });
            }
        }
        pending
    }

    /// Returns whether a write must produce an event. A removal does only if the value exists: its publish was
    /// acknowledged, or is at or before position `reached`, which the stream had reached when the removal began.
    fn produces_event(&self, write: OpRef<'_>, reached: Option<i64>) -> bool {
        let Op::Remove { value, .. } = write.op() else {
            return true;
        };
        let published = self
            .writes
            .get(value)
            .copied()
            .and_then(Operation::succeeded_at);
        published.is_some_and(|moment| moment < write.invoked_at)
            || self
                .positions
                .get(value)
                .is_some_and(|(at, _)| Some(*at) <= reached)
    }
}
