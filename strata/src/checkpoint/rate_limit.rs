//! Throttles checkpoint writes.
//!
//! A burst of writes would delay the log's syncs, and on a busy machine the CPU time would be taken from requests.
//! Either way, every client would wait. So a checkpoint is limited to a byte rate, which is higher while nothing else
//! writes. It is also limited to a small share of one CPU, or half of the idle CPU time if that is more. Throttling is
//! suspended when the log's backlog grows too large.

use nix::time::{ClockId, clock_gettime};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Minimum sleep. Shorter ones are not worth the wakeup.
const MIN_SLEEP: Duration = Duration::from_millis(2);
/// The share of one CPU to use when all are busy.
const SHARE_IF_BUSY: f64 = 0.06;
/// The share of idle CPU time to use.
const SHARE_OF_IDLE: f64 = 0.5;
/// Interval between samples of idle CPU time.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);

/// The disk counts as quiet after this long without other writes.
const QUIET_AFTER: Duration = Duration::from_secs(1);
/// Rate multiplier for a quiet disk. It is still limited, because other programs may use the disk, and a cloud disk may
/// be throttled after a burst.
const QUIET_RATE_FACTOR: f64 = 8.0;

/// A checkpoint rate limit. Clones share the flag that suspends it.
#[derive(Clone, Debug)]
pub struct RateLimit {
    bytes_per_s: u64,
    others: Option<LastWrite>,
    is_urgent: Arc<AtomicBool>,
}

/// The time of the last competing write to the disk. Clones share it.
#[derive(Clone, Debug)]
pub struct LastWrite {
    since: Instant,
    /// Milliseconds after `since`, or 0 if there was no write.
    at_ms: Arc<AtomicU64>,
}

impl Default for LastWrite {
    fn default() -> Self {
        Self {
            since: Instant::now(),
            at_ms: Arc::default(),
        }
    }
}

impl LastWrite {
    fn now_ms(&self) -> u64 {
        self.since.elapsed().as_millis() as u64 + 1
    }

    pub(crate) fn is_now(&self) {
        self.at_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    fn is_long_ago(&self) -> bool {
        is_quiet(self.at_ms.load(Ordering::Relaxed), self.now_ms())
    }
}

fn is_quiet(written_ms: u64, now_ms: u64) -> bool {
    written_ms == 0 || now_ms >= written_ms + QUIET_AFTER.as_millis() as u64
}

/// The throttling state for one file.
pub(super) struct Throttle<'a> {
    pace: &'a RateLimit,
    /// The time and byte count at which the current rate window started.
    from: (Instant, u64),
    /// Whether the disk is quiet in this window.
    is_quiet: bool,
    /// This thread's CPU time after its last sleep.
    cpu_time: Duration,
    cpus: CpuMonitor,
}

impl RateLimit {
    pub fn new(bytes_per_s: u64) -> Self {
        Self {
            bytes_per_s: bytes_per_s.max(1),
            others: None,
            is_urgent: Arc::default(),
        }
    }

    /// Returns a copy with its own flag for suspending the limit.
    pub(crate) fn with_own_urgency(&self) -> Self {
        Self {
            is_urgent: Arc::default(),
            ..self.clone()
        }
    }

    /// Applies the base rate only while `others` shows recent writes, and a higher rate otherwise.
    pub(crate) fn yielding_to(mut self, others: LastWrite) -> Self {
        self.others = Some(others);
        self
    }

    /// Suspends or resumes throttling.
    pub(crate) fn set_urgent(&self, urgent: bool) {
        self.is_urgent.store(urgent, Ordering::Relaxed);
    }

    pub(super) fn begin(&self) -> Throttle<'_> {
        Throttle {
            pace: self,
            from: (Instant::now(), 0),
            is_quiet: false,
            cpu_time: cpu_time(),
            cpus: CpuMonitor::default(),
        }
    }
}

impl Throttle<'_> {
    /// Sleeps as needed to keep within the rate and CPU limits. `bytes` is the total written so far.
    pub fn rest(&mut self, bytes: u64) {
        if self.pace.is_urgent.load(Ordering::Relaxed) {
            self.cpu_time = cpu_time();
            return;
        }
        let others = self.pace.others.as_ref();
        let is_quiet = others.is_some_and(LastWrite::is_long_ago);
        if is_quiet != self.is_quiet {
            (self.is_quiet, self.from) = (is_quiet, (Instant::now(), bytes));
        }
        let (since, before) = self.from;
        let rate = self.pace.bytes_per_s as f64 * if is_quiet { QUIET_RATE_FACTOR } else { 1.0 };
        let due = Duration::from_secs_f64(bytes.saturating_sub(before) as f64 / rate);
        let ahead_by = due.saturating_sub(since.elapsed());
        let work = cpu_time().saturating_sub(self.cpu_time);
        let rest = ahead_by.max(sleep_after(work, self.cpus.idle()));
        if rest >= MIN_SLEEP {
            std::thread::sleep(rest);
            self.cpu_time = cpu_time();
        }
    }
}

/// Returns how long to sleep after using `work` CPU time, given the number of idle CPUs, if it is known.
fn sleep_after(work: Duration, idle: Option<f64>) -> Duration {
    let share = idle.map_or(1.0, |idle| (idle * SHARE_OF_IDLE).clamp(SHARE_IF_BUSY, 1.0));
    work.mul_f64(1.0 / share - 1.0)
}

/// Measures the machine's idle CPU capacity.
#[derive(Default)]
struct CpuMonitor {
    /// The time of the last sample, and the total idle time of all CPUs at that point.
    last_sample: Option<(Instant, Duration)>,
    idle: Option<f64>,
}

impl CpuMonitor {
    /// Returns the recent number of idle CPUs. It is 0 until the second sample, and `None` if it cannot be measured.
    fn idle(&mut self) -> Option<f64> {
        let now = Instant::now();
        match self.last_sample {
            Some((before, _)) if now - before < SAMPLE_INTERVAL => {}
            _ => {
                let total = idle_time();
                if let (Some((then, before)), Some(total)) = (self.last_sample, total) {
                    let elapsed_s = (now - then).as_secs_f64();
                    self.idle = Some(total.saturating_sub(before).as_secs_f64() / elapsed_s);
                }
                self.last_sample = total.map(|total| (now, total));
            }
        }
        self.idle.or(self.last_sample.map(|_| 0.0))
    }
}

/// Returns this thread's CPU time.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

/// Returns the total idle time of all CPUs since boot. Returns `None` on systems other than Linux.
fn idle_time() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/uptime").ok()?;
    let seconds = text.split_whitespace().nth(1)?.parse().ok()?;
    Duration::try_from_secs_f64(seconds).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_urgent_write_is_not_throttled() {
        let rate_limit = RateLimit::new(1_000);
        let mut throttle = rate_limit.begin();
        rate_limit.clone().set_urgent(true);
        throttle.rest(1 << 40);
        assert!(throttle.from.0.elapsed() < Duration::from_secs(60));
        rate_limit.set_urgent(false);
        throttle.rest(100);
        assert!(throttle.from.0.elapsed() >= Duration::from_millis(98));
    }

    #[test]
    fn a_quiet_disk_gets_a_higher_rate() {
        let rate_limit = RateLimit::new(1_000).yielding_to(LastWrite::default());
        let (mut throttle, started_at) = (rate_limit.begin(), Instant::now());
        // Bytes written before the disk became quiet do not count.
        throttle.rest(1 << 40);
        throttle.rest((1 << 40) + 800);
        assert!(started_at.elapsed() >= Duration::from_millis(98));
        assert!(throttle.is_quiet);
        assert!(is_quiet(0, 1) && is_quiet(5_000, 6_000));
        assert!(!is_quiet(5_000, 5_999));
    }

    #[test]
    fn cpu_use_is_limited_to_idle_time_or_a_small_share() {
        let ms = Duration::from_millis;
        assert_eq!(sleep_after(ms(6), Some(0.0)), ms(94));
        assert_eq!(sleep_after(ms(6), Some(1.0)), ms(6));
        assert_eq!(sleep_after(ms(6), Some(2.0)), ms(0));
        assert_eq!(sleep_after(ms(6), None), ms(0));
    }
}
