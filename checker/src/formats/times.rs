//! Validates that events are in chronological order.
//!
//! Checkers use the order of the lines, and [`line_order`](super::line_order) notes where the times contradict it. Timestamps may decrease along it for three reasons:
//!
//! | reason | symptom | result |
//! |---|---|---|
//! | a thread read the clock long before it wrote its line | its next event is later than everything before this one | accepted |
//! | the clock was set back | an operation completes before it began | accepted |
//! | logs of several clients were concatenated | neither of the above, or no earlier process appears after the jump | rejected |

use super::line::Line;
use super::line_order::EventTime;
use crate::ProcessId;
use crate::history::structure::ByProcess;

/// Backward jumps of up to this many nanoseconds are always accepted, provided that they are also small relative to the
/// elapsed time.
const MAX_JITTER_NS: u64 = 10_000_000;
/// A backward jump is small if it is at most the time since the first event divided by this.
const JITTER_DIVISOR: u64 = 100;

/// Returns whether a backward jump is small in a history of this duration.
pub fn is_jitter(jump_ns: u64, elapsed_ns: u64) -> bool {
    jump_ns <= MAX_JITTER_NS.min(elapsed_ns / JITTER_DIVISOR)
}

/// Tracks the timestamps of a sequence of events, in nanoseconds.
#[derive(Debug, Default)]
pub struct Times {
    /// Whether the timestamps are wall-clock dates from a single logger that wrote all lines in order.
    is_from_logger: bool,
    first: Option<u64>,
    latest: u64,
    /// The total amount by which the clock was set back, and the line where that first happened.
    set_back: Option<(u64, u64)>,
    events: u64,
    last: ByProcess<LastEvent>,
    /// Backward jumps after which no earlier process has appeared yet, each with its event number.
    jumps: Vec<(u64, BackwardJump)>,
    /// The first of these jumps that a delayed thread cannot explain.
    first_unexplained_jump: Option<BackwardJump>,
}

/// The last event of a process.
#[derive(Clone, Copy, Debug)]
struct LastEvent {
    event: u64,
    time: u64,
    /// The latest time among all events up to this one.
    latest: u64,
}

/// A backward jump in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "time goes back from {from} to {to}: events must be in chronological order; if logs of several clients were concatenated, or operations were written at their return, sort the lines by time"
)]
pub struct BackwardJump {
    pub line: u64,
    from: u64,
    to: u64,
}

impl Times {
    pub fn new(is_from_logger: bool) -> Self {
        Self {
            is_from_logger,
            ..Self::default()
        }
    }

    /// Returns the effective time of the last event, which never decreases.
    pub fn latest(&self) -> u64 {
        self.latest - self.first.filter(|_| self.is_from_logger).unwrap_or(0)
    }

    /// Records the next event, which is on line `number`. An event without a time is placed `step` after the previous
    /// one. `client` is `None` for the nemesis.
    #[inline]
    pub fn take(
        &mut self,
        line: &Line<'_>,
        client: Option<u64>,
        number: u64,
        step: u64,
    ) -> Result<EventTime, BackwardJump> {
        let time = match line.time {
            None => self.latest.saturating_add(step),
            // Explicit indices make the order certain.
            Some(time) if line.index.is_some() => time,
            Some(time) => self.corrected_time(line, client, number, time)?,
        };
        self.latest = self.latest.max(time);
        Ok(EventTime {
            recorded: time,
            latest: self.latest,
        })
    }

    /// Returns an event's time, corrected for the clock being set back.
    fn corrected_time(
        &mut self,
        line: &Line<'_>,
        client: Option<u64>,
        number: u64,
        recorded_time: u64,
    ) -> Result<u64, BackwardJump> {
        let shift = self.set_back.map_or(0, |(by, _)| by);
        let mut time = recorded_time.saturating_add(shift);
        let first = *self.first.get_or_insert(time);
        let process = ProcessId(client.unwrap_or(u64::MAX));
        let last = self.last.get(process).copied();
        if let Some(last) = last {
            while self
                .jumps
                .pop_if(|(event, _)| *event > last.event)
                .is_some()
            {}
        }
        self.events += 1;
        let jump_ns = self.latest.saturating_sub(time);
        let is_small = if self.is_from_logger {
            jump_ns <= MAX_JITTER_NS
        } else {
            is_jitter(jump_ns, self.latest.saturating_sub(first))
        };
        if !is_small {
            let jump = BackwardJump {
                line: number,
                from: self.latest - shift,
                to: recorded_time,
            };
            let is_completion = client.is_some() && line.kind != "invoke";
            match last {
                None => self.jumps.push((self.events, jump)),
                Some(last) if time < last.time && (is_completion || self.is_from_logger) => {
                    self.set_back.get_or_insert((0, number)).0 += jump_ns;
                    time = self.latest;
                }
                Some(last) if time >= last.latest || self.is_from_logger => {}
                Some(_) => {
                    self.first_unexplained_jump = Some(self.concatenation_point().ok_or(jump)?)
                }
            }
        }
        let (event, latest) = (self.events, self.latest.max(time));
        self.last.insert(
            process,
            LastEvent {
                event,
                time,
                latest,
            },
        );
        Ok(time)
    }

    /// Returns the jump at which one log was appended to another that overlaps it in time. Call this after the last
    /// event.
    pub fn concatenation_point(&self) -> Option<BackwardJump> {
        self.first_unexplained_jump
            .or(self.jumps.first().map(|(_, jump)| *jump))
    }

    pub fn note(&self) -> Option<String> {
        let (_, line) = self.set_back?;
        Some(format!(
            "the clock was set back at line {line}; the order of the lines is used instead of the timestamps"
        ))
    }
}
