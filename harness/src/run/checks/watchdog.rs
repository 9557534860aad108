//! A watchdog that enforces time and memory limits on checking.
//!
//! Checkers observe their own budgets, but they cannot account for a long step between two clock reads, for copies
//! while a table grows, or for memory that the allocator retains. The work therefore runs on a separate thread and
//! sends its intermediate results. When a limit is reached, that thread is abandoned, and the process is expected to
//! exit soon.

use crate::run::environment::machine::{allocation_limit, bytes};
use checker::Budget;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

/// Interval between checks of the time and memory limits.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A history and the budget of its checks may each be this fraction of what the process may allocate. The events of a history take
/// up to three times the size of its text, their vector is copied when it doubles, and the allocator reserves more than it uses.
const ALLOCATION_LIMIT_DIVISOR: u64 = 20;

/// The limits that the watchdog enforces.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    pub time: Duration,
    /// Maximum resident memory of the whole process, in bytes.
    pub memory: u64,
}

/// Why the watchdog stopped waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchdogStop {
    ByItself,
    OutOfTime,
    OutOfMemory,
}

/// Runs `work` within `bounds`. Returns the last result that it sent, if any, and how it ended.
pub fn within<T: Send + 'static>(
    bounds: Bounds,
    work: impl FnOnce(&Sender<T>) + Send + 'static,
) -> std::io::Result<(Option<T>, WatchdogStop)> {
    let deadline = Instant::now() + bounds.time;
    let (results, received) = mpsc::channel();
    std::thread::Builder::new()
        .name("judge".to_owned())
        .spawn(move || work(&results))?;
    let mut last = None;
    loop {
        match received.recv_timeout(POLL_INTERVAL) {
            Ok(result) => last = Some(result),
            Err(RecvTimeoutError::Disconnected) => return Ok((last, WatchdogStop::ByItself)),
            Err(RecvTimeoutError::Timeout) if Instant::now() > deadline => {
                return Ok((last, WatchdogStop::OutOfTime));
            }
            Err(RecvTimeoutError::Timeout) => {
                if resident_bytes().is_some_and(|resident| resident > bounds.memory) {
                    return Ok((last, WatchdogStop::OutOfMemory));
                }
            }
        }
    }
}

/// Returns the largest history, and the largest budget, that fits under `ulimit -v` and `ulimit -d`.
pub(crate) fn max_affordable_bytes() -> Option<u64> {
    Some(allocation_limit()? / ALLOCATION_LIMIT_DIVISOR)
}

/// Lowers a budget so that a check gives up before an allocation fails.
pub(crate) fn within_allocation_limit(budget: Budget) -> Budget {
    let memory =
        max_affordable_bytes().map_or(budget.memory, |max| budget.memory.min(max as usize));
    Budget { memory, ..budget }
}

/// Returns the resident memory of this process in bytes, if the kernel reports it.
pub fn resident_bytes() -> Option<u64> {
    bytes("/proc/self/status", "VmRSS")
}

/// Returns the peak resident memory of this process in bytes.
pub fn peak_resident_bytes() -> Option<u64> {
    bytes("/proc/self/status", "VmHWM")
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNLIMITED: Bounds = Bounds {
        time: Duration::from_secs(600),
        memory: u64::MAX,
    };

    #[test]
    fn finished_work_returns_its_last_result() {
        let outcome = within(UNLIMITED, |results| {
            for n in 0..3 {
                results.send(n).unwrap();
            }
        });
        assert_eq!(outcome.unwrap(), (Some(2), WatchdogStop::ByItself));
    }

    #[test]
    fn work_that_exceeds_a_limit_is_abandoned() {
        let stuck = |_: &Sender<()>| {
            loop {
                std::thread::park();
            }
        };
        let short_time = Bounds {
            time: Duration::from_millis(20),
            ..UNLIMITED
        };
        assert_eq!(
            within(short_time, stuck).unwrap(),
            (None, WatchdogStop::OutOfTime)
        );
        let low_memory = Bounds {
            memory: 1,
            ..UNLIMITED
        };
        assert_eq!(
            within(low_memory, stuck).unwrap(),
            (None, WatchdogStop::OutOfMemory)
        );
        assert!(resident_bytes() <= peak_resident_bytes() && resident_bytes() > Some(1 << 20));
    }
}
