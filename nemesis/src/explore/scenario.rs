//! Divides the time of a search among the kinds of episode.
//!
//! The shares apply to time and not to episodes, because making a follower lag takes a second in one store and a minute
//! in another.

use super::Phase;
use std::collections::BTreeMap;
use std::time::Duration;

/// Initial downtime of a follower, for a store that does not report when its log is compacted.
const FIRST_ABSENCE: Duration = Duration::from_millis(1_500);
const COSTLY_ABSENCE: Duration = Duration::from_secs(3);
/// A scenario's time is divided by this while the coverage of its sites lags behind that of the steady phase.
const LAGGING_DISCOUNT: u32 = 4;
/// Maximum downtime of a follower.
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
    /// A fault that does not target a site.
    OtherFault,
    /// The cluster is left alone for a while, so that slow timers fire. Only rare sites are armed.
    Idle,
}

impl Scenario {
    /// Returns the phase that only this scenario reaches.
    pub fn own_phase(self) -> Option<Phase> {
        match self {
            Self::CatchUp => Some(Phase::CatchUp),
            Self::Maintenance => Some(Phase::Maintenance),
            Self::Rejoin => Some(Phase::Join),
            Self::Steady | Self::Membership | Self::OtherFault | Self::Idle => None,
        }
    }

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
    /// Downtime of the next follower, unless the store reports when it has fallen far enough behind.
    pub absence: Duration,
    /// Downtime of the last follower.
    pub last_absence: Duration,
}

impl Default for Scenarios {
    fn default() -> Self {
        Self {
            spent: BTreeMap::new(),
            absence: FIRST_ABSENCE,
            last_absence: Duration::ZERO,
        }
    }
}

impl Scenarios {
    /// Returns whether leaving a follower behind takes so long that each catch-up should be used for many injections.
    pub fn is_catch_up_costly(&self) -> bool {
        self.last_absence >= COSTLY_ABSENCE
    }

    /// Returns the candidate that is furthest behind its share.
    pub fn next(&self, possible: &[Scenario]) -> Scenario {
        // The head start makes the scenarios with the largest shares come first.
        let head_start = Duration::from_secs(2);
        let used = |scenario: &Scenario| {
            let spent = self.spent.get(scenario).copied().unwrap_or_default();
            (spent + head_start) / scenario.weight()
        };
        (possible.iter().copied().min_by_key(used)).unwrap_or(Scenario::Steady)
    }

    /// Charges an episode's duration to its scenario. `is_lagging` is whether the coverage of the scenario's sites lags
    /// far behind that of the steady phase.
    pub fn charge(&mut self, scenario: Scenario, took: Duration, is_lagging: bool) {
        let took = if is_lagging {
            took / LAGGING_DISCOUNT
        } else {
            took
        };
        *self.spent.entry(scenario).or_default() += took;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_scenario_gets_its_share_of_the_time_and_more_only_while_it_lags() {
        assert_eq!(count_catch_ups(false), 10);
        assert!(count_catch_ups(true) > 30);
    }

    fn count_catch_ups(is_lagging: bool) -> u32 {
        let (mut scenarios, mut catch_ups) = (Scenarios::default(), 0);
        for _ in 0..143 {
            let next = scenarios.next(&[Scenario::Steady, Scenario::CatchUp]);
            catch_ups += u32::from(next == Scenario::CatchUp);
            let seconds = if next == Scenario::CatchUp { 10 } else { 1 };
            scenarios.charge(
                next,
                Duration::from_secs(seconds),
                is_lagging && next == Scenario::CatchUp,
            );
        }
        catch_ups
    }
}
