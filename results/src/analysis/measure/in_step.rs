//! The one rule for the end of a catch-up: a server has caught up when it stays in step with the others under load.
//!
//! Passing a fixed index is not enough. A follower that installs one snapshot after another passes every index sooner or later, and
//! yet never rejoins. Times are in nanoseconds.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// A server is in step if it has applied what the others had applied this long ago.
const MAX_LAG: u64 = 1_000_000_000;
/// Follows one server that catches up. Its methods must be called in chronological order.
#[derive(Debug, Default)]
pub struct InStep {
    /// The index that was committed when the server returned.
    goal: u64,
    /// The time, the name and the applied index of the other servers within the last [`MAX_LAG`].
    recent: VecDeque<(u64, String, u64)>,
    /// The applied index of each of them before that.
    earlier: BTreeMap<String, u64>,
    installs: u64,
    since: Option<u64>,
}

impl InStep {
    /// How long a server has to stay in step. A loop of snapshots that is slower than `MAX_LAG` is never in step, and a faster one
    /// installs again within this time.
    pub const HOLD: Duration = Duration::from_nanos(2 * MAX_LAG);

    pub fn new(goal: u64) -> Self {
        Self {
            goal,
            ..Self::default()
        }
    }

    pub fn observe_other(&mut self, time: u64, node: &str, applied: u64) {
        self.recent.push_back((time, node.to_owned(), applied));
    }

    /// Takes in the server's own status. `installs` is the number of snapshots that it has installed since its return.
    pub fn observe(&mut self, time: u64, applied: u64, installs: u64) {
        while let Some((_, node, applied)) = self
            .recent
            .pop_front_if(|(seen, ..)| *seen + MAX_LAG <= time)
        {
            self.earlier.insert(node, applied);
        }
        let required = self.earlier.values().copied().fold(self.goal, u64::max);
        // One snapshot is an ordinary catch-up, and a server may count it only after it has applied it.
        let has_installed_again = installs > self.installs.max(1);
        self.installs = installs;
        if applied < required {
            self.since = None;
        } else if has_installed_again || self.since.is_none() {
            self.since = Some(time);
        }
    }

    /// Returns since when the server has been in step, if it is.
    pub fn since(&self) -> Option<u64> {
        self.since
    }

    /// Returns the end of the catch-up, once the server has stayed in step for long enough.
    pub fn end(&self, now: u64) -> Option<u64> {
        self.since
            .filter(|since| since + Self::HOLD.as_nanos() as u64 <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the end of a catch-up in milliseconds. The leader is at index 1,000 and applies an entry every 10 ms. `follower` maps a
    /// time to an applied index and a number of installs.
    fn end_ms(follower: impl Fn(u64) -> (u64, u64)) -> Option<u64> {
        let mut in_step = InStep::new(1_000);
        (0..60_000).step_by(100).find_map(|ms| {
            let (time, (applied, installs)) = (ms * 1_000_000, follower(ms));
            in_step.observe_other(time, "leader", leader(ms));
            in_step.observe(time, applied, installs);
            Some(in_step.end(time)? / 1_000_000)
        })
    }

    fn leader(ms: u64) -> u64 {
        1_000 + ms / 10
    }

    #[test]
    fn a_single_snapshot_ends_the_catch_up_when_it_is_applied_even_if_it_is_counted_later() {
        let follower = |ms| match ms {
            0..3_000 => (1, 0),
            3_000..3_500 => (leader(ms), 0),
            _ => (leader(ms), 1),
        };
        assert_eq!(end_ms(follower), Some(3_000));
    }

    #[test]
    fn a_follower_that_replays_has_caught_up_only_when_it_is_near_the_leader() {
        // It passes the goal after 5 s, and is within a second of the leader after 9 s.
        assert_eq!(end_ms(|ms| ((ms / 5).min(leader(ms)), 0)), Some(9_000));
        assert_eq!(end_ms(|ms| (ms / 10, 0)), None);
    }

    #[test]
    fn a_loop_of_snapshots_never_ends_however_short_each_install_is() {
        for install_ms in [200, 900, 1_100, 1_900, 2_100, 5_000] {
            // Each snapshot is as old as its install takes.
            let follower = |ms: u64| match ms / install_ms {
                0 => (1, 0),
                installs => (leader((installs - 1) * install_ms), installs),
            };
            assert_eq!(end_ms(follower), None, "{install_ms}");
        }
    }
}
