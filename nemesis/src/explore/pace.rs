//! Learns how long a store takes to start, to elect a leader and to compact its log. Scenarios derive their timeouts
//! from that, because an election takes half a second in one store and twelve in another.

use std::time::Duration;

/// Initial downtime of a follower, for a store that does not report when its log is compacted.
const FIRST_ABSENCE: Duration = Duration::from_millis(1_500);
const COSTLY_ABSENCE: Duration = Duration::from_secs(3);
/// Maximum downtime of a follower.
pub(crate) const MAX_ABSENCE: Duration = Duration::from_secs(24);
/// What is assumed until a start or an election has been timed.
const ASSUMED_START: Duration = Duration::from_secs(3);
const ASSUMED_ELECTION: Duration = Duration::from_millis(1_500);
/// Bounds of the time to wait for a leader or a write. Some systems take 20 seconds to elect one.
const MIN_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_TIMEOUT: Duration = Duration::from_secs(30);
/// A restart is tried this often before it must have forced a snapshot.
const SHORTCUT_TRIALS: u32 = 3;
/// One catch-up in this many does without it, since a restart also drops the old appends that race with a snapshot.
const SHORTCUT_PERIOD: u32 = 6;

pub(crate) struct Pace {
    start: Option<Duration>,
    election: Option<Duration>,
    /// Whether the last wait for a started server was in vain. Some stores do not respond without a quorum.
    pub is_silent_alone: bool,
    /// Downtime of the next follower, unless the store reports when it has fallen far enough behind.
    pub absence: Duration,
    /// Downtime of the last follower.
    pub last_absence: Duration,
    shortcut: RestartShortcut,
}

/// What restarting the other servers has done for the catch-ups of a follower.
#[derive(Default)]
struct RestartShortcut {
    /// The catch-ups that could have used it.
    chances: u32,
    successes: u32,
    failures: u32,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            start: None,
            election: None,
            is_silent_alone: false,
            absence: FIRST_ABSENCE,
            last_absence: Duration::ZERO,
            shortcut: RestartShortcut::default(),
        }
    }
}

impl Pace {
    /// Records the time from a server's start to its first response. It must not have waited for other servers to start.
    pub fn record_start(&mut self, took: Duration) {
        self.start = Some(slow_average(self.start, took));
    }

    /// Records the time from the loss of a leader to the election of the next, or a wait for one that was in vain.
    pub fn record_election(&mut self, took: Duration) {
        self.election = Some(slow_average(self.election, took));
    }

    /// Returns how long to wait for a started server.
    pub fn start_timeout(&self) -> Duration {
        let factor = if self.is_silent_alone { 1 } else { 2 };
        self.start.map_or(ASSUMED_START, |start| factor * start)
    }

    /// Returns the time within which a server without a leader should ask for votes.
    pub fn election(&self) -> Duration {
        self.election.unwrap_or(ASSUMED_ELECTION)
    }

    /// Returns how long to wait for the next acknowledged write. There usually is a leader already.
    pub fn write_timeout(&self) -> Duration {
        self.election.map_or(2 * MIN_TIMEOUT, |_| self.timeout())
    }

    /// Returns how long to wait for a leader.
    pub fn timeout(&self) -> Duration {
        self.election.map_or(MAX_TIMEOUT, |election| {
            (5 * election + self.start_timeout()).clamp(MIN_TIMEOUT, MAX_TIMEOUT)
        })
    }

    /// Returns whether leaving a follower behind takes so long that each catch-up should be used for many injections.
    pub fn is_catch_up_costly(&self) -> bool {
        self.last_absence >= COSTLY_ABSENCE
    }

    /// Decides whether the next follower is left behind by restarting the other servers.
    pub fn take_restart_shortcut(&mut self, is_for_coverage: bool) -> bool {
        let RestartShortcut {
            chances,
            successes,
            failures,
        } = &mut self.shortcut;
        *chances += 1;
        let works = *successes > 0 && *failures <= 2 * *successes;
        let is_due = is_for_coverage || !chances.is_multiple_of(SHORTCUT_PERIOD);
        (works || *chances <= SHORTCUT_TRIALS) && is_due
    }

    /// Records whether a follower was seen to need a snapshot after such a restart.
    pub fn record_restart_shortcut(&mut self, has_worked: bool) {
        self.shortcut.successes += u32::from(has_worked);
        self.shortcut.failures += u32::from(!has_worked);
    }

    /// Adapts the follower's downtime to whether the last one needed a snapshot. If that is unknown, cycles through all
    /// downtimes.
    pub fn record_catch_up(&mut self, needed_snapshot: Option<bool>) {
        self.absence = match needed_snapshot {
            Some(true) => FIRST_ABSENCE.max(self.absence * 9 / 10),
            None if self.absence >= MAX_ABSENCE / 2 => FIRST_ABSENCE,
            _ => MAX_ABSENCE.min(self.absence * 2),
        };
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
        for (works, expected) in [(false, 3), (true, 10)] {
            let (mut pace, mut uses) = (Pace::default(), 0);
            for _ in 0..12 {
                if pace.take_restart_shortcut(false) {
                    uses += 1;
                    pace.record_restart_shortcut(works);
                }
            }
            assert_eq!(uses, expected);
        }
    }

    #[test]
    fn the_timeout_is_generous_until_an_election_was_timed_and_grows_when_it_expires() {
        let mut pace = Pace::default();
        assert_eq!(pace.timeout(), MAX_TIMEOUT);
        pace.record_start(Duration::from_millis(200));
        pace.record_election(Duration::from_millis(600));
        assert_eq!(pace.timeout(), MIN_TIMEOUT);
        pace.record_election(pace.timeout());
        assert!(pace.timeout() > 2 * MIN_TIMEOUT);
    }
}
