//! How long the steps of a scenario wait. An election takes half a second in one store and twelve in another, so `Pace` learns
//! how long a store takes to start, to elect a leader and to compact its log.

use super::{MAX_ATTEMPTS, TURNS};
use std::time::Duration;

/// Interval at which a step checks its condition. A new leader must be noticed before its first request has crossed a
/// delayed link.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(8);
/// The same for conditions that are not urgent. Each poll costs the servers a connection.
pub(crate) const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(40);
/// Time for servers to finish what they have just begun or reported: to replicate an entry, or to clean up after a phase.
pub(crate) const SETTLING_TIME: Duration = Duration::from_millis(40);
/// Maximum time for something that a healthy cluster does at once, unless a fault blocks it or the machine is slow.
pub(crate) const GRACE_TIME: Duration = Duration::from_millis(300);
/// The time of load within which a store with frequent snapshots writes one.
pub(crate) const SNAPSHOT_TIME: Duration = Duration::from_millis(1_500);
/// The load of a test runs for this long before its first episode, so that there are snapshots.
pub const WARM_UP: Duration = Duration::from_secs(2);
/// Maximum time to wait for a point, or for the end of a phase.
pub(crate) const POINT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum downtime of a follower.
pub(crate) const MAX_ABSENCE: Duration = Duration::from_secs(24);
/// What is assumed for a start or an election until it has been timed.
pub(crate) const ASSUMED_TIME: Duration = Duration::from_millis(1_500);
/// Bounds of the time to wait for a leader or a write. Some systems take 20 seconds to elect one.
const MIN_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the pause before the next poll of a wait that has lasted for `waited`. It lengthens the wait by a tenth at most.
///
/// The waits for a restart and a catch-up must not back off. They also count snapshots, and the next crash resets that count.
pub(crate) fn poll_pause(interval: Duration, waited: Duration) -> Duration {
    const MAX_BACKOFF: Duration = Duration::from_secs(1);
    interval.max((waited / 10).min(MAX_BACKOFF))
}

#[derive(Default)]
pub(crate) struct Pace {
    start: Option<Duration>,
    fastest_start: Option<Duration>,
    election: Option<Duration>,
    /// Whether the last wait for a leader was in vain. The cause may be a dead server, so that is no election time.
    pub has_missed_election: bool,
    /// Whether the last wait for a started server was in vain. Some stores do not respond without a quorum.
    pub is_silent_alone: bool,
    /// How much longer than `SNAPSHOT_TIME` the next follower stays away.
    extra_absence: Duration,
    /// Downtime of the last follower.
    pub last_absence: Duration,
    /// The catch-ups for which the other servers could have been restarted, and how often that did or did not force a snapshot.
    restart_chances: u32,
    restart_successes: u32,
    restart_failures: u32,
}

impl Pace {
    /// Records the time from a server's start to its first response. It must not have waited for other servers to start.
    pub fn record_start(&mut self, took: Duration) {
        self.start = Some(slow_average(self.start, took));
        self.fastest_start = Some(self.fastest_start.unwrap_or(took).min(took));
    }

    /// Records the time from the loss of a leader to the election of the next.
    pub fn record_election(&mut self, took: Duration) {
        self.election = Some(slow_average(self.election, took));
        self.has_missed_election = false;
    }

    /// Returns how long to wait for a started server. If it only responds with a quorum, its slower starts have included a
    /// wait for one.
    pub fn start_timeout(&self) -> Duration {
        let start = if self.is_silent_alone {
            self.fastest_start
        } else {
            self.start
        };
        2 * start.unwrap_or(ASSUMED_TIME)
    }

    /// Returns the time within which a server without a leader should ask for votes.
    pub fn election(&self) -> Duration {
        self.election.unwrap_or(ASSUMED_TIME)
    }

    /// Returns how long to wait for the next acknowledged write. There usually is a leader already.
    pub fn write_timeout(&self) -> Duration {
        self.election.map_or(2 * MIN_TIMEOUT, |_| self.timeout())
    }

    /// Returns how long to wait for a leader.
    pub fn timeout(&self) -> Duration {
        let Some(election) = self.election else {
            return MAX_TIMEOUT;
        };
        let usual = (5 * election + 2 * self.start.unwrap_or(ASSUMED_TIME)).max(MIN_TIMEOUT);
        let factor = if self.has_missed_election { 2 } else { 1 };
        (usual * factor).min(MAX_TIMEOUT)
    }

    /// Returns the downtime of the next follower, unless the store reports when it has fallen far enough behind.
    pub fn absence(&self) -> Duration {
        SNAPSHOT_TIME + self.extra_absence
    }

    /// Decides whether the next follower is left behind by restarting the other servers. Some catch-ups do without that, since
    /// a restart also drops the old appends that race with a snapshot.
    pub fn take_restart_shortcut(&mut self) -> bool {
        self.restart_chances += 1;
        let works =
            self.restart_successes > 0 && self.restart_failures <= 2 * self.restart_successes;
        let is_due = !self.restart_chances.is_multiple_of(TURNS);
        (works || self.restart_chances <= MAX_ATTEMPTS) && is_due
    }

    /// Records whether a follower was seen to need a snapshot after such a restart.
    pub fn record_restart_shortcut(&mut self, has_worked: bool) {
        self.restart_successes += u32::from(has_worked);
        self.restart_failures += u32::from(!has_worked);
    }

    /// Adapts the follower's downtime to whether the last one needed a snapshot. If that is unknown, cycles through all
    /// downtimes.
    pub fn record_catch_up(&mut self, needed_snapshot: Option<bool>) {
        let absence = match needed_snapshot {
            Some(true) => self.absence() * 9 / 10,
            None if self.absence() >= MAX_ABSENCE / 2 => SNAPSHOT_TIME,
            _ => MAX_ABSENCE.min(self.absence() * 2),
        };
        self.extra_absence = absence.saturating_sub(SNAPSHOT_TIME);
    }
}

/// Returns a moving average that follows a longer time sooner than a shorter one.
fn slow_average(average: Option<Duration>, sample: Duration) -> Duration {
    match average {
        None => sample,
        Some(average) if sample > average => (average + sample) / 2,
        Some(average) => (3 * average + sample) / 4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_restart_shortcut_is_kept_only_if_it_forces_snapshots() {
        for (works, expected) in [(false, 3), (true, 9)] {
            let (mut pace, mut uses) = (Pace::default(), 0);
            for _ in 0..12 {
                if pace.take_restart_shortcut() {
                    uses += 1;
                    pace.record_restart_shortcut(works);
                }
            }
            assert_eq!(uses, expected);
        }
    }

    #[test]
    fn the_timeout_is_generous_until_an_election_was_timed_and_its_expiry_is_no_election_time() {
        let mut pace = Pace::default();
        assert_eq!(pace.timeout(), MAX_TIMEOUT);
        pace.record_start(Duration::from_millis(200));
        pace.record_election(Duration::from_millis(600));
        assert_eq!(pace.timeout(), MIN_TIMEOUT);
        pace.has_missed_election = true;
        assert_eq!(pace.timeout(), 2 * MIN_TIMEOUT);
        assert_eq!(pace.election(), Duration::from_millis(600));
        pace.record_election(Duration::from_millis(600));
        assert_eq!(pace.timeout(), MIN_TIMEOUT);
    }
}
