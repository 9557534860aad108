//! Decides from timing alone when the sender of a seized connection has finished its request.

use std::time::{Duration, Instant};

/// Time without new data after which a request counts as complete.
const IDLE_TIMEOUT: Duration = Duration::from_millis(20);
/// Maximum duration of a capture, for a sender that keeps streaming small messages.
const MAX_DURATION: Duration = Duration::from_millis(150);
/// Maximum duration of a capture while bulk data flows or a segment is missing.
const MAX_BULK_DURATION: Duration = Duration::from_secs(2);
/// A transfer is bulk if it sends [`BULK_BYTES`] in full segments within this period. The capture then lasts for at
/// least another period, so that a short stall on a busy machine does not truncate a large request.
const BULK_PERIOD: Duration = Duration::from_millis(50);
const BULK_BYTES: usize = 64 << 10;
/// Minimum payload of a segment that fills the MTU, whichever TCP options it has.
const FULL_SEGMENT_BYTES: usize = 1420;

/// The timers of one capture.
#[derive(Debug)]
pub(super) struct Capture {
    started: Instant,
    last_data: Instant,
    period_started: Instant,
    period_bytes: usize,
    bulk_until: Instant,
}

impl Capture {
    pub fn new(now: Instant) -> Self {
        Self {
            started: now,
            last_data: now,
            period_started: now,
            period_bytes: 0,
            bulk_until: now,
        }
    }

    /// Records a segment with this much new data.
    pub fn record(&mut self, bytes: usize, now: Instant) {
        self.last_data = now;
        if bytes < FULL_SEGMENT_BYTES {
            return;
        }
        if self.period_bytes >= BULK_BYTES || now >= self.period_started + BULK_PERIOD {
            (self.period_started, self.period_bytes) = (now, 0);
        }
        self.period_bytes += bytes;
        if self.period_bytes >= BULK_BYTES {
            self.bulk_until = now + BULK_PERIOD;
        }
    }

    /// Returns whether the request counts as complete. A gap is filled only after the sender's retransmission timeout.
    pub fn is_complete(&self, now: Instant, has_gap: bool) -> bool {
        if has_gap || now < self.bulk_until {
            return now >= self.started + MAX_BULK_DURATION;
        }
        now >= self.last_data + IDLE_TIMEOUT || now >= self.started + MAX_DURATION
    }
}
