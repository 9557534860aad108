//! Keeps a file whose times contradict the order of its lines from getting a verdict that holds in only one of the two orders.
//!
//! The file cannot show which order is true. If a program writes both lines of an operation at its return, the times are right.
//! If one collector writes the events of machines whose clocks differ, the lines are. A history is therefore checked in the order of
//! its lines, and again in the order of its times, and the verdict is unknown unless the two agree.
//!
//! Threads that read the clock just before they write a line cause small conflicts in most files. A file with only such *jitter*
//! is checked again only to confirm a violation.

use crate::history::structure::ByProcess;
use crate::{Checker, Event, History, Phase, ProcessId, UnknownReason, Validity, Verdict};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The events of a file whose times are earlier than that of a line before them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeConflict {
    /// The line of the first such event.
    pub line: u64,
    /// The index of each such event, in ascending order, with its time in the file. Its [`Event::time`] is later.
    pub late_events: Vec<(u64, u64)>,
    /// Whether the conflict is no more than what concurrent threads cause when they share a log.
    pub is_jitter: bool,
    /// Whether every event of a client has the field `time`. Otherwise their order by time is not known.
    pub has_all_times: bool,
}

type Verdicts = BTreeMap<String, Verdict>;

impl TimeConflict {
    /// Describes the conflict and its remedies.
    pub fn advice(&self) -> String {
        format!(
            "the times contradict the order of the lines, first on line {}: sort the lines by time if the times are right, \
             or remove the times if the lines are",
            self.line
        )
    }

    /// Makes the verdicts unknown that do not hold in the order of the times too. `check_sorted` returns the verdicts in that
    /// order, or why it cannot.
    pub(crate) fn confirm(
        &self,
        checkers: &[Box<dyn Checker>],
        verdicts: &mut Verdicts,
        check_sorted: impl FnOnce() -> Result<Verdicts, &'static str>,
    ) {
        let is_in_doubt = |verdict: &Verdict| match verdict.valid {
            Validity::Invalid => true,
            Validity::Valid => !self.is_jitter,
            Validity::Unknown => false,
        };
        let doubtful = Vec::from_iter(crate::check::named(checkers).filter(|(name, checker)| {
            let uses_order = checker.compares_processes_in_time() && name != "stats";
            uses_order && verdicts.get(name).is_some_and(is_in_doubt)
        }));
        if doubtful.is_empty() {
            return;
        }
        let sorted = if self.has_all_times || self.is_jitter {
            check_sorted()
        } else {
            Err("not every event has the field \"time\"")
        };
        for (name, _) in doubtful {
            let by_lines = verdicts[&name].valid;
            let doubt = match sorted.as_ref().map(|sorted| &sorted[&name]) {
                Ok(by_times) if by_times.valid == by_lines => {
                    if !self.is_jitter {
                        verdicts.insert(name, by_times.clone());
                    }
                    continue;
                }
                Ok(by_times) => format!("{} by its times", by_times.valid),
                Err(why) => format!("cannot be checked by its times, because {why}"),
            };
            let reason = format!(
                "the history is {by_lines} by its lines, but {doubt}; {}",
                self.advice()
            );
            verdicts.insert(name, Verdict::unknown(UnknownReason::Other, reason));
        }
    }

    /// Returns the history in the order of its times. Operations that touch in time overlap.
    pub(crate) fn sort(&self, history: &History) -> History {
        let mut events = history.events.clone();
        for (index, time) in &self.late_events {
            if let Ok(at) = events.binary_search_by_key(index, |event| event.index) {
                events[at].time = *time;
            }
        }
        separate_overlaps(&mut events);
        events.sort_by_key(|event| (event.time, event.phase != Phase::Invoke));
        // Explanations need ascending indices. Those of a file with jitter are written in the order of its lines.
        if !self.is_jitter {
            for (event, original) in events.iter_mut().zip(&history.events) {
                event.index = original.index;
            }
        }
        History {
            header: history.header.clone(),
            events,
            nemesis: history.nemesis.clone(),
            time_conflict: None,
            ..*history
        }
    }
}

/// Returns the history that the verdicts of [`check_all`](crate::check_all) refer to.
pub(crate) fn explained<'h>(history: &'h History, checker: &dyn Checker) -> Cow<'h, History> {
    match &history.time_conflict {
        Some(conflict) if !conflict.is_jitter && checker.compares_processes_in_time() => {
            Cow::Owned(conflict.sort(history))
        }
        _ => Cow::Borrowed(history),
    }
}

/// The last operation of a process.
#[derive(Clone, Copy)]
struct LastOperation {
    /// The process to which it was assigned.
    process: ProcessId,
    /// The latest time among the events of the original process.
    busy_until: u64,
    invoked_at: u64,
}

/// Keeps the events well formed in the order of their times: an operation that does not begin after the earlier ones of its
/// process moves to a new process, and none ends before it begins.
fn separate_overlaps(events: &mut [Event]) {
    let highest = events.iter().map(|event| event.process.0).max();
    let mut unused = highest.unwrap_or_default();
    let mut last: ByProcess<LastOperation> = ByProcess::default();
    for event in events {
        let original = event.process;
        let mut operation = match (last.get(original).copied(), &event.phase) {
            (Some(earlier), Phase::Invoke) if event.time <= earlier.busy_until => {
                unused = unused.wrapping_add(1);
                LastOperation {
                    process: ProcessId(unused),
                    invoked_at: event.time,
                    ..earlier
                }
            }
            (None, _) | (_, Phase::Invoke) => LastOperation {
                process: original,
                busy_until: event.time,
                invoked_at: event.time,
            },
            (Some(own), _) => own,
        };
        event.process = operation.process;
        event.time = event.time.max(operation.invoked_at);
        operation.busy_until = operation.busy_until.max(event.time);
        last.insert(original, operation);
    }
}
