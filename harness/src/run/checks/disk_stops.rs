//! Distinguishes a deliberate stop at an injected disk fault from a crash.
//!
//! A store that cannot write or trust its data is right to stop, and many do so with a panic or a failed assertion. The
//! checks `crashes` and `log-patterns` allow that. `recovery` and the history checks require the server to restart
//! without data loss. An error excuses only the process that got it, and not the one that is started in its place.

use super::consequences::{Consequences, DiskEffect};
use super::recovery::SECOND;
use super::server_logs::{ServerLogs, complaints};
use checker::fault_windows::FaultWindow;
use checker::history::faults::{FaultRecord, Step};
use std::ops::RangeInclusive;
use std::path::Path;

/// A server may take this long to stop after the last error that it saw.
const GRACE: u64 = 3 * SECOND;
/// Maximum delay after the fault with which a server may notice an error, for example at its next sync, provided that
/// it logs the error.
const MAX_DELAY: u64 = 60 * SECOND;
/// In a log without times, a stop must be within this many lines of a disk error.
const NEARBY_LINES: u64 = 40;

/// ENOSPC and EIO as the C library, Go, Rust, Python and Java print them, in lowercase.
const DISK_ERRORS: [&str; 9] = [
    "no space left",
    "enospc",
    "input/output error",
    "os error 28",
    "os error 5)",
    "disk i/o error",
    "disk is full",
    "syncfailedexception",
    "errno 5]",
];

/// Returns whether a text mentions a full or failing disk.
pub fn names_disk_error(text: &str) -> bool {
    let text = text.to_lowercase();
    DISK_ERRORS.iter().any(|error| text.contains(error))
}

/// The periods in which one server was allowed to stop.
#[derive(Default)]
pub struct DiskStops {
    periods: Vec<RangeInclusive<u64>>,
}

impl DiskStops {
    pub fn new(node: &str, records: &[FaultRecord], logs: &ServerLogs) -> Self {
        let mut periods = Vec::new();
        // For each period, the time until which a disk error in the log extends it, and its latest possible end.
        let mut limits = Vec::new();
        let faults = FaultWindow::from_records(records);
        for fault in faults.iter().filter(|fault| fault.hits(node)) {
            let end = match Consequences::new(fault.kind).disk {
                DiskEffect::Errors => fault.to,
                DiskEffect::Corruption => None,
                DiskEffect::None => continue,
            };
            let replaced_at = end
                .and_then(|end| {
                    logs.next_restart(node, healing_time(fault, records).unwrap_or(end))
                })
                .unwrap_or(u64::MAX);
            let end = end.map_or(u64::MAX, |end| end + GRACE);
            periods.push(fault.from..=end.min(replaced_at));
            limits.push((end.saturating_add(MAX_DELAY), replaced_at));
        }
        if !periods.is_empty() {
            logs.read_all(node, |line| {
                let Some(time) = line.time else { return };
                for (period, (noticed_by, replaced_at)) in periods.iter_mut().zip(&limits) {
                    if (*period.start()..=*noticed_by).contains(&time)
                        && names_disk_error(&line.text)
                    {
                        let end = (*period.end()).max(time + GRACE);
                        *period = *period.start()..=end.min(*replaced_at);
                    }
                }
            });
        }
        Self { periods }
    }

    /// Returns whether the server was allowed to stop at this time.
    pub fn allows(&self, time: u64) -> bool {
        self.periods.iter().any(|period| period.contains(&time))
    }

    /// Returns the ranges of line numbers of a log that were written when the server was allowed to stop.
    pub fn lines(&self, node: &str, file: &Path, logs: &ServerLogs) -> Vec<RangeInclusive<u64>> {
        let mut ranges: Vec<RangeInclusive<u64>> = Vec::new();
        if self.periods.is_empty() {
            return ranges;
        }
        // Ignore read errors: the `log-patterns` check reports them.
        let _ = logs.read(node, file, |line| {
            let margin = match line.time {
                Some(time) if self.allows(time) => 0,
                None if names_disk_error(&line.text) => NEARBY_LINES,
                _ => return,
            };
            let (first, last) = (line.number.saturating_sub(margin), line.number + margin);
            match ranges.last_mut().filter(|range| range.end() + 1 >= first) {
                Some(range) => *range = *range.start()..=last,
                None => ranges.push(first..=last),
            }
        });
        ranges
    }
}

/// Returns when the disk began to work again. A server that is started after that has got no error.
fn healing_time(fault: &FaultWindow, records: &[FaultRecord]) -> Option<u64> {
    let mut steps = records.iter();
    let intent = steps.find(|record| record.step == Step::Intend && record.time == fault.from)?;
    let healing = steps.find(|record| record.fault == intent.fault && record.step == Step::Heal)?;
    Some(healing.time)
}

/// Returns whether a line that matched a pattern of this category can be part of a deliberate stop. That excludes
/// memory errors, data races and Go's runtime errors. A user-defined `forbidden` pattern qualifies only if the line
/// mentions a disk error.
pub fn can_be_deliberate(category: &str, line: &str) -> bool {
    match category {
        "panic" | "fatal" | "assertion" | complaints::CAUGHT => !line.contains("runtime error:"),
        "forbidden" => names_disk_error(line),
        _ => false,
    }
}
