//! Divides the time of a search among the kinds of episode.
//!
//! Shares are of time and not of episodes, because leaving a follower behind takes one store a second and another a minute.

use std::collections::BTreeMap;
use std::time::Duration;

/// How long a follower is first kept away from a store that does not tell when its log is compacted.
const FIRST_ABSENCE: Duration = Duration::from_millis(1_500);
/// Maximum time for which a follower is kept away.
pub(crate) const MAX_ABSENCE: Duration = Duration::from_secs(24);

/// How an episode begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scenario {
    /// A server reaches a site under load.
    Steady,
    /// A follower is left behind, and reaches a site while it catches up.
    CatchUp,
    /// A server reaches a site during a maintenance task.
    Maintenance,
    /// A server reaches a site while another one is out of the cluster.
    Membership,
    /// A follower is wiped, and reaches a site while it joins the cluster again.
    Rejoin,
    /// A fault that is not aimed at any site.
    OtherFault,
    /// The cluster is left alone for a while, so that slow timers fire. Only rare sites are armed.
    Idle,
}

impl Scenario {
    /// Returns its share of the time, relative to the others.
    fn weight(self) -> u32 {
        match self {
            Self::Steady => 16,
            Self::CatchUp => 12,
            Self::Maintenance | Self::Membership | Self::Rejoin => 3,
            Self::OtherFault => 2,
            Self::Idle => 1,
        }
    }
}

pub(crate) struct Scenarios {
    spent: BTreeMap<Scenario, Duration>,
    /// How long the next follower is kept away, unless the store tells when that is long enough.
    pub absence: Duration,
}

impl Default for Scenarios {
    fn default() -> Self {
        Self {
            spent: BTreeMap::new(),
            absence: FIRST_ABSENCE,
        }
    }
}

impl Scenarios {
    /// Returns the one of these that is furthest behind its share.
    pub fn next(&self, possible: &[Scenario]) -> Scenario {
        // The head start makes the scenarios with the largest shares come first.
        let head_start = Duration::from_secs(2);
        let used = |scenario: &Scenario| {
            let spent = self.spent.get(scenario).copied().unwrap_or_default();
            (spent + head_start) / scenario.weight()
        };
        (possible.iter().copied().min_by_key(used)).unwrap_or(Scenario::Steady)
    }

    pub fn note(&mut self, scenario: Scenario, took: Duration) {
        *self.spent.entry(scenario).or_default() += took;
    }

    /// Adapts the absence to whether the last follower needed a snapshot. If that is unknown, all lengths are tried in turn.
    pub fn note_catch_up(&mut self, needed_snapshot: Option<bool>) {
        self.absence = match needed_snapshot {
            Some(true) => FIRST_ABSENCE.max(self.absence * 9 / 10),
            None if self.absence >= MAX_ABSENCE / 2 => FIRST_ABSENCE,
            _ => MAX_ABSENCE.min(self.absence * 2),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_scenario_gets_its_share_of_the_time_and_no_more() {
        let (mut scenarios, mut catch_ups) = (Scenarios::default(), 0);
        for _ in 0..143 {
            let next = scenarios.next(&[Scenario::Steady, Scenario::CatchUp]);
            catch_ups += u32::from(next == Scenario::CatchUp);
            let seconds = if next == Scenario::CatchUp { 10 } else { 1 };
            scenarios.note(next, Duration::from_secs(seconds));
        }
        assert_eq!(catch_ups, 10);
    }
}
