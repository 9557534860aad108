//! Counts the snapshots that a server installs while a fault watches it, across restarts of the server.

use systems::ServerStatus;
use tokio::time::Instant;

/// Returns the server's count of installed snapshots, preferring the one that survives restarts.
pub(crate) fn installed(status: &ServerStatus) -> u64 {
    let counted = status.snapshots_installed_total;
    counted.or(status.snapshots_installed).unwrap_or_default()
}

/// Sums the increases of one server's snapshot counter. Most stores reset that counter when they restart.
pub(crate) struct SnapshotCounter {
    total: u64,
    last_count: u64,
    last_uptime_ms: u64,
    last_seen: Instant,
}

impl SnapshotCounter {
    /// Starts at zero. Snapshots that `baseline` already reports are not counted.
    pub fn new(baseline: &ServerStatus) -> Self {
        Self {
            total: 0,
            last_count: installed(baseline),
            last_uptime_ms: baseline.uptime_ms,
            last_seen: Instant::now(),
        }
    }

    /// Records a newer status, and returns the number of snapshots installed since the baseline.
    pub fn observe(&mut self, status: &ServerStatus) -> u64 {
        let count = installed(status);
        if status.snapshots_installed_total.is_some() {
            // A persistent counter reads zero until the server has loaded its data.
            self.total += count.saturating_sub(self.last_count);
            self.last_count = self.last_count.max(count);
        } else {
            let was_reset = count < self.last_count || self.has_restarted(status);
            self.total += count - if was_reset { 0 } else { self.last_count };
            self.last_count = count;
        }
        (self.last_uptime_ms, self.last_seen) = (status.uptime_ms, Instant::now());
        self.total
    }

    /// Returns the number of snapshots installed since the baseline.
    pub fn total(&self) -> u64 {
        self.total
    }

    /// Returns whether the server has restarted since the last status. An uptime of zero means that it is unknown.
    fn has_restarted(&self, status: &ServerStatus) -> bool {
        let gap_ms = self.last_seen.elapsed().as_millis() as u64;
        (1..self.last_uptime_ms.max(gap_ms)).contains(&status.uptime_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn status(uptime_ms: u64, count: u64) -> ServerStatus {
        ServerStatus {
            uptime_ms,
            snapshots_installed: Some(count),
            ..ServerStatus::default()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_restart_neither_hides_a_snapshot_nor_adds_one() {
        let mut counter = SnapshotCounter::new(&status(9_000, 1));
        assert_eq!(counter.observe(&status(9_050, 1)), 0);
        // The new process has reached the same count.
        assert_eq!(counter.observe(&status(300, 1)), 1);
        // The next process has a longer uptime than the previous one had, but it started after the previous status.
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(counter.observe(&status(400, 1)), 2);
        assert_eq!(counter.observe(&status(100, 0)), 2);

        let mut without_uptime = SnapshotCounter::new(&status(0, 3));
        assert_eq!(without_uptime.observe(&status(0, 3)), 0);
        assert_eq!(without_uptime.observe(&status(0, 1)), 1);
    }

    #[test]
    fn a_persistent_counter_is_not_counted_again_after_a_restart() {
        let persistent = |uptime_ms, total| ServerStatus {
            snapshots_installed_total: Some(total),
            ..status(uptime_ms, 0)
        };
        let mut counter = SnapshotCounter::new(&persistent(9_000, 3));
        assert_eq!(counter.observe(&persistent(10, 0)), 0);
        assert_eq!(counter.observe(&persistent(60, 3)), 0);
        assert_eq!(counter.observe(&persistent(110, 4)), 1);
    }
}
