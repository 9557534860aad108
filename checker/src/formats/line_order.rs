//! Finds the events whose times contradict the order of the lines, for [`TimeConflict`].
//!
//! An `index` makes the order certain, with one exception. If no two operations overlap by their lines, although they do by their
//! times, the program probably wrote both lines of each operation at its return, and numbered them there.
//!
//! A field such as `timestamp` has an unknown unit and is not used as a time. It still casts doubt on the lines if it contradicts them.

use super::datum::Datum;
use super::line::Line;
use super::times::is_jitter;
use crate::history::TimeConflict;

/// The names under which other programs write the time of an event, in lower case.
const OTHER_TIME_FIELDS: [&str; 12] = [
    "t",
    "ts",
    "at",
    "timestamp",
    "t_ns",
    "t_us",
    "t_ms",
    "ts_ns",
    "time_ns",
    "time_us",
    "time_ms",
    "timestamp_ns",
];

#[derive(Debug)]
pub struct LineOrder {
    /// Whether the order of the lines holds whatever the times are.
    is_certain: bool,
    /// Whether every invocation so far was directly followed by its completion.
    is_serial: bool,
    /// The process of the previous event, and whether that was an invocation.
    previous: Option<(u64, bool)>,
    /// Whether every event so far had the field `time`.
    has_all_times: bool,
    has_other_times: bool,
    first_time: Option<u64>,
    latest_time: u64,
    previous_time: u64,
    max_lateness_ns: u64,
    first_late_line: Option<u64>,
    late_events: Vec<(u64, u64)>,
}

/// What the lines so far show about their order.
#[derive(Debug)]
pub enum Order {
    /// The lines have indices or no times.
    Certain,
    /// Operations overlap, and the times agree with the lines.
    Consistent,
    /// No operations overlap, so a later line may still record one that began long ago.
    Serial,
    Conflict(TimeConflict),
}

/// The times of an event, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub struct EventTime {
    /// The time in the file, corrected for the clock being set back.
    pub recorded: u64,
    /// The latest time among all events up to this one.
    pub latest: u64,
}

impl LineOrder {
    pub fn new(is_certain: bool) -> Self {
        Self {
            is_certain,
            is_serial: true,
            previous: None,
            has_all_times: true,
            has_other_times: false,
            first_time: None,
            latest_time: 0,
            previous_time: 0,
            max_lateness_ns: 0,
            first_late_line: None,
            late_events: Vec::new(),
        }
    }

    /// Records the event of a client that gets this `index` and is on line `number`.
    #[inline]
    pub fn take(
        &mut self,
        line: &Line<'_>,
        process: u64,
        mut time: EventTime,
        index: u64,
        number: u64,
    ) {
        if self.is_certain {
            return;
        }
        if line.time.is_none() {
            self.has_all_times = false;
            let Some(recorded) = other_time(line) else {
                return;
            };
            self.has_other_times = true;
            time = EventTime {
                recorded,
                latest: self.latest_time.max(recorded),
            };
        }
        let is_invocation = line.kind == "invoke";
        let previous = self.previous.replace((process, is_invocation));
        let is_same_process = previous.is_some_and(|(other, _)| other == process);
        if !is_same_process && matches!(previous, Some((_, true))) {
            self.is_serial = false;
        }
        self.first_time.get_or_insert(time.recorded);
        self.latest_time = time.latest;
        let lateness_ns = time.latest - time.recorded;
        if line.index.is_some() {
            let is_clock_unreliable = is_same_process && time.recorded < self.previous_time;
            self.is_certain = !self.is_serial || is_clock_unreliable;
        }
        self.previous_time = time.recorded;
        if lateness_ns > 0 {
            self.max_lateness_ns = self.max_lateness_ns.max(lateness_ns);
            self.first_late_line.get_or_insert(number);
            self.late_events.push((index, time.recorded));
        }
    }

    /// Returns the order so far. A conflict lists only the events since the last call.
    pub fn report(&mut self) -> Order {
        let late_events = std::mem::take(&mut self.late_events);
        let (Some(first_time), false) = (self.first_time, self.is_certain) else {
            return Order::Certain;
        };
        let elapsed_ns = self.latest_time.saturating_sub(first_time);
        let is_jitter = !self.is_serial && is_jitter(self.max_lateness_ns, elapsed_ns);
        match self.first_late_line {
            None if self.is_serial => Order::Serial,
            None => Order::Consistent,
            Some(_) if is_jitter && self.has_other_times => Order::Consistent,
            Some(line) => Order::Conflict(TimeConflict {
                line,
                late_events,
                is_jitter,
                has_all_times: self.has_all_times,
            }),
        }
    }
}

/// Returns the integer in a field that seems to be a time.
fn other_time(line: &Line<'_>) -> Option<u64> {
    let is_time = |name: &&&str| {
        OTHER_TIME_FIELDS
            .iter()
            .any(|field| field.eq_ignore_ascii_case(name))
    };
    match line.other(line.unknown.iter().find(is_time)?)? {
        Datum::Int(time) => u64::try_from(time).ok(),
        _ => None,
    }
}
