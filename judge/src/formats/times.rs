//! Whether events stand in the order in which they happened.
//!
//! The order of the lines is what is judged. Time may go back in it for three reasons:
//!
//! | reason | how it shows | |
//! |---|---|---|
//! | a thread took the time long before it got to write | its next event is later than all that stood before this one | accepted |
//! | the clock was set back | an operation ends before it began | accepted |
//! | logs of several clients were joined | neither; or no process before the step appears behind it | refused |

use super::line::{Line, Who};
use crate::ProcessId;
use crate::history::structure::ByProcess;

/// A step back that is no longer than this, nor than this part of the time since the first event, needs no reason.
const CROSSING_MAX: u64 = 10_000_000;
const CROSSING_PART: u64 = 100;

/// The times of events as they pass by, in nanoseconds.
#[derive(Debug, Default)]
pub struct Times {
    /// They are dates, and one logger wrote all lines as they came.
    logged: bool,
    first: Option<u64>,
    latest: u64,
    /// How far the clock was set back, and in which line first.
    set_back: Option<(u64, u64)>,
    events: u64,
    last: ByProcess<Last>,
    /// Steps back behind which no earlier process has appeared yet, each with the number of its event.
    joints: Vec<(u64, Backwards)>,
    /// The first of them that was shown to be no thread that wrote late.
    joined: Option<Backwards>,
}

/// The last event of a process.
#[derive(Clone, Copy, Debug)]
struct Last {
    event: u64,
    time: u64,
    /// Of all events up to it.
    latest: u64,
}

/// A time that goes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "time goes back from {from} to {to}: events must stand in the order in which they happened; if logs of several clients were joined, sort their lines by time"
)]
pub struct Backwards {
    pub line: u64,
    from: u64,
    to: u64,
}

impl Times {
    pub fn new(logged: bool) -> Self {
        Self {
            logged,
            ..Self::default()
        }
    }

    /// The time that the last event counts for, which is never before that of another.
    pub fn latest(&self) -> u64 {
        self.latest - self.first.filter(|_| self.logged).unwrap_or(0)
    }

    /// Takes in the next event, which stands in line `number`. One without a time is a `step` after the last.
    #[inline]
    pub fn take(&mut self, line: &Line<'_>, number: u64, step: u64) -> Result<(), Backwards> {
        let time = match line.time {
            None => self.latest.saturating_add(step),
            // Where events are numbered their order is certain.
            Some(time) if line.index.is_some() => time,
            Some(time) => self.follow(line, number, time)?,
        };
        self.latest = self.latest.max(time);
        Ok(())
    }

    /// The time of an event by a clock that was never set back.
    fn follow(&mut self, line: &Line<'_>, number: u64, written: u64) -> Result<u64, Backwards> {
        let shift = self.set_back.map_or(0, |(by, _)| by);
        let mut time = written.saturating_add(shift);
        let first = *self.first.get_or_insert(time);
        let process = ProcessId(match line.who {
            Who::Process(process) => process,
            Who::Nemesis | Who::Named => u64::MAX,
        });
        let last = self.last.get(process).copied();
        if let Some(last) = last {
            while self
                .joints
                .pop_if(|(event, _)| *event > last.event)
                .is_some()
            {}
        }
        self.events += 1;
        let back = self.latest.saturating_sub(time);
        let part = self.latest.saturating_sub(first) / CROSSING_PART;
        if back > CROSSING_MAX || (back > part && !self.logged) {
            let backwards = Backwards {
                line: number,
                from: self.latest - shift,
                to: written,
            };
            let completes = line.who != Who::Nemesis && line.kind != "invoke";
            match last {
                None => self.joints.push((self.events, backwards)),
                Some(last) if time < last.time && (completes || self.logged) => {
                    self.set_back.get_or_insert((0, number)).0 += back;
                    time = self.latest;
                }
                Some(last) if time >= last.latest || self.logged => {}
                Some(_) => self.joined = Some(self.joint().ok_or(backwards)?),
            }
        }
        let (event, latest) = (self.events, self.latest.max(time));
        self.last.insert(
            process,
            Last {
                event,
                time,
                latest,
            },
        );
        Ok(time)
    }

    /// In the end: where the whole log of some clients follows that of others, though it began before that ended.
    pub fn joint(&self) -> Option<Backwards> {
        self.joined
            .or(self.joints.first().map(|(_, backwards)| *backwards))
    }

    pub fn note(&self) -> Option<String> {
        let (_, line) = self.set_back?;
        Some(format!(
            "the clock was set back at line {line}; the order of the lines is judged"
        ))
    }
}
