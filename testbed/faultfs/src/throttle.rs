//! Limits the bandwidth and adds latency, so that a disk resembles a network volume.
//!
//! All transfers share one queue. A read waits for its transfer. A write is buffered and only occupies the queue, and the next
//! sync waits until the queue is empty.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

#[derive(Default)]
pub struct Throttle(Mutex<Option<Queue>>);

struct Queue {
    bytes_per_s: Option<u64>,
    latency: Duration,
    /// When all transfers so far are complete.
    idle_at: Instant,
}

impl Queue {
    /// Enqueues a transfer at `now`, and returns the time until it is complete.
    fn transfer(&mut self, bytes: usize, now: Instant) -> Duration {
        let seconds = self
            .bytes_per_s
            .map_or(0.0, |rate| bytes as f64 / rate.max(1) as f64);
        self.idle_at = self.idle_at.max(now) + Duration::from_secs_f64(seconds);
        self.idle_at - now + self.latency
    }
}

impl Throttle {
    pub fn set(&self, bytes_per_s: Option<u64>, latency: Duration) {
        *self.0.lock() = Some(Queue {
            bytes_per_s,
            latency,
            idle_at: Instant::now(),
        });
    }

    /// Enqueues a transfer without waiting for it.
    pub fn enqueue(&self, bytes: usize) -> Option<Duration> {
        Some(self.0.lock().as_mut()?.transfer(bytes, Instant::now()))
    }

    /// Blocks until a transfer, and all before it, are complete.
    pub fn wait(&self, bytes: usize) {
        if let Some(delay) = self.enqueue(bytes) {
            std::thread::sleep(delay);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfers_queue_up_and_idle_time_earns_no_credit() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let mut queue = Queue {
            bytes_per_s: Some(100),
            latency: second,
            idle_at: start,
        };
        assert_eq!(queue.transfer(200, start), 3 * second);
        assert_eq!(queue.transfer(100, start + second), 3 * second);
        assert_eq!(queue.transfer(100, start + 60 * second), 2 * second);
        assert_eq!(Throttle::default().enqueue(100), None);
    }
}
