//! The race between a follower that installs a snapshot and a leader that compacts its log.
//!
//! After an install, the follower needs the entries that were written meanwhile. If the leader has discarded them, it sends another
//! snapshot, and so on for ever. One observed install shows how close that race is, and at which write rate it is lost.

use crate::records::measurement::Measurement;
use crate::records::replication::Replication;
use serde::{Deserialize, Serialize};

/// The advised log lasts for this many installs, because their times and the load vary.
const SAFETY_FACTOR: f64 = 2.0;
/// A prediction may be too high by this factor and still explain a loop.
const MAX_PREDICTION_ERROR: f64 = 2.0;
/// A shorter time does not show a write rate.
const MIN_RATE_S: f64 = 0.5;
/// The search for the highest rate ends at this one, and halves its range this many times.
const MAX_WRITES_PER_S: f64 = 1e7;
const BISECTIONS: u32 = 50;

/// What was seen while a follower caught up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Race {
    /// The time of one install, if the follower needed a snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub install_s: Option<f64>,
    /// The growth of the leader's index per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entries_per_s: Option<f64>,
    /// The shortest log that the other servers had, if they report where it begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retained_entries: Option<u64>,
}

impl Race {
    /// Returns the time of one install, from the follower's return and the ends of its installs, in nanoseconds. Of several, the
    /// first is left out, because it includes the reconnection.
    pub fn install_time_s(returned_at: u64, installed_at: &[u64]) -> Option<f64> {
        let nanos = match installed_at {
            [] => return None,
            [only] => only.saturating_sub(returned_at),
            [first, .., last] => (last - first) / (installed_at.len() as u64 - 1),
        };
        Some(nanos as f64 / 1e9)
    }

    /// Returns the growth of an index per second, from the times and the values of its samples.
    pub fn growth_per_s(samples: &[(u64, u64)]) -> Option<f64> {
        let ((start, first), (end, last)) = (samples.first()?, samples.last()?);
        let seconds = end.checked_sub(*start)? as f64 / 1e9;
        (seconds >= MIN_RATE_S).then(|| last.saturating_sub(*first) as f64 / seconds)
    }
}

/// A race in which the follower has installed a snapshot, with its conditions.
#[derive(Clone, Copy, Debug)]
pub struct Margin {
    replication: Replication,
    pub install_s: f64,
    observed_writes_per_s: f64,
    /// The writes after a snapshot that the leader can be relied on to keep.
    window: Option<f64>,
    pub is_loop: bool,
}

impl Replication {
    /// Returns the write rate during a race, if the index shows it.
    pub fn observed_writes_per_s(&self, race: &Race) -> Option<f64> {
        race.entries_per_s.filter(|_| self.index_counts_writes)
    }
}

impl Margin {
    /// Returns `None` if the follower needed no snapshot, or there were no writes.
    pub fn new(replication: Replication, race: &Race, is_loop: bool) -> Option<Self> {
        let observed = race.retained_entries.map(|entries| entries as f64);
        let observed =
            observed.filter(|_| replication.index_counts_writes && replication.shows_retention);
        // If an install is shorter than half a cycle, the first or the second one falls between two compactions.
        let half_cycle = replication.interval_writes.unwrap_or_default() / 2.0;
        let margin = Self {
            replication,
            install_s: race.install_s?,
            observed_writes_per_s: replication
                .observed_writes_per_s(race)
                .unwrap_or(replication.writes_per_s),
            window: (replication.retained_writes.or(observed)).map(|kept| kept.max(half_cycle)),
            is_loop,
        };
        (replication.writes_per_s > 0.0 && margin.install_s > 0.0).then_some(margin)
    }

    /// Returns for how long the leader keeps what the follower needs, at the user's write rate.
    pub fn log_s(&self) -> Option<f64> {
        let retained_s = self.window? / self.writes_per_s();
        let held_s = self
            .replication
            .hold_s
            .map(|hold_s| self.install_s + hold_s);
        Some(held_s.map_or(retained_s, |held_s| held_s.max(retained_s)))
    }

    /// Returns the user's write rate, or the observed one if the checked operations and the probes have added to it.
    fn writes_per_s(&self) -> f64 {
        self.observed_writes_per_s
            .max(self.replication.writes_per_s)
    }

    /// Returns the write rate up to which a follower rejoins. What was observed overrules the prediction.
    pub fn max_writes_per_s(&self) -> Measurement {
        let observed = self.observed_writes_per_s;
        match (self.predicted_writes_per_s(), self.is_loop) {
            (Some(predicted), true) if predicted < observed => Measurement::Predicted(predicted),
            (Some(predicted), false) if predicted >= observed => Measurement::Predicted(predicted),
            (_, true) => Measurement::AtMost(observed),
            (_, false) => Measurement::AtLeast(observed),
        }
    }

    /// Returns whether the settings and the load may have caused a loop. If the log is far longer than an install, it is a bug.
    pub fn may_explain_loop(&self) -> bool {
        self.predicted_writes_per_s()
            .is_none_or(|predicted| predicted < MAX_PREDICTION_ERROR * self.observed_writes_per_s)
    }

    /// Returns the number of writes that a leader should keep, rounded up to one digit. Returns `None` if the link cannot even carry
    /// the writes, so that no log is long enough.
    pub fn needed_writes(&self) -> Option<f64> {
        let rate = self.writes_per_s();
        if self
            .spare_writes_per_s(rate)
            .is_some_and(|spare| spare <= 0.0)
        {
            return None;
        }
        let needed = (SAFETY_FACTOR * rate * self.install_s_at(rate)).max(1.0);
        let unit = 10f64.powf(needed.log10().floor());
        Some((needed / unit).ceil() * unit)
    }

    fn predicted_writes_per_s(&self) -> Option<f64> {
        let window = self.window?;
        let rejoins = |rate: f64| {
            let spare = self.spare_writes_per_s(rate);
            // While the leader holds its log, the follower works off a part of its backlog.
            let worked_off = match (self.replication.hold_s, spare) {
                (Some(hold_s), Some(spare)) => hold_s * spare,
                (Some(_), None) => f64::INFINITY,
                (None, _) => 0.0,
            };
            spare.is_none_or(|spare| spare > 0.0)
                && rate * self.install_s_at(rate) <= window + worked_off
        };
        if rejoins(MAX_WRITES_PER_S) {
            return None;
        }
        let (mut low, mut high) = (0.0, MAX_WRITES_PER_S);
        for _ in 0..BISECTIONS {
            let middle = f64::midpoint(low, high);
            if rejoins(middle) {
                low = middle;
            } else {
                high = middle;
            }
        }
        Some(low)
    }

    /// Returns what a limited link can carry besides the writes for all followers.
    fn spare_writes_per_s(&self, rate: f64) -> Option<f64> {
        let followers = f64::from(self.replication.followers);
        Some(self.replication.link_writes_per_s? - followers * rate)
    }

    /// Returns the time of an install at another write rate. On a limited link, the snapshot gets what the other followers leave.
    fn install_s_at(&self, rate: f64) -> f64 {
        let Some(link) = self.replication.link_writes_per_s else {
            return self.install_s;
        };
        let followers = f64::from(self.replication.followers);
        // The transfer gets at least its fair share.
        let available = |rate: f64| (link - (followers - 1.0) * rate).max(link / followers);
        self.install_s * available(self.observed_writes_per_s) / available(rate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the margin of an install of 5 s at 50 writes a second.
    fn margin(is_loop: bool, change: impl FnOnce(&mut Replication)) -> Margin {
        let mut replication = Replication {
            writes_per_s: 50.0,
            retained_writes: Some(30.0),
            followers: 2,
            ..Replication::default()
        };
        change(&mut replication);
        let race = Race {
            install_s: Some(5.0),
            ..Race::default()
        };
        Margin::new(replication, &race, is_loop).unwrap()
    }

    fn rate(margin: Margin) -> Measurement {
        match margin.max_writes_per_s() {
            Measurement::Predicted(rate) => Measurement::Predicted(rate.round()),
            bound => bound,
        }
    }

    #[test]
    fn a_log_that_is_shorter_than_an_install_limits_the_rate() {
        let short = margin(true, |_| {});
        assert_eq!(short.log_s(), Some(0.6));
        assert_eq!(rate(short), Measurement::Predicted(6.0));
        assert_eq!(short.needed_writes(), Some(500.0));
        assert!(short.may_explain_loop());
    }

    #[test]
    fn rare_compactions_leave_time_for_an_install() {
        let rare = margin(false, |store| store.interval_writes = Some(10_000.0));
        assert_eq!(rate(rare), Measurement::Predicted(1_000.0));
    }

    #[test]
    fn an_observation_overrules_the_prediction() {
        assert_eq!(rate(margin(false, |_| {})), Measurement::AtLeast(50.0));
        let long = margin(true, |store| store.retained_writes = Some(10_000.0));
        assert_eq!(rate(long), Measurement::AtMost(50.0));
        assert!(!long.may_explain_loop());
        let unknown = margin(false, |store| store.retained_writes = None);
        assert_eq!(rate(unknown), Measurement::AtLeast(50.0));
    }

    #[test]
    fn the_followers_share_a_limited_link() {
        let limited = |retained, hold_s| {
            rate(margin(false, |store| {
                store.link_writes_per_s = Some(2_050.0);
                store.retained_writes = Some(retained);
                store.hold_s = hold_s;
            }))
        };
        assert_eq!(limited(1e9, None), Measurement::Predicted(1_025.0));
        // At 410 writes a second, the install takes 6.1 s.
        assert_eq!(limited(2_500.0, None), Measurement::Predicted(410.0));
        assert_eq!(limited(2_500.0, Some(30.0)), Measurement::Predicted(929.0));
        let saturated = margin(true, |store| store.link_writes_per_s = Some(90.0));
        assert_eq!(saturated.needed_writes(), None);
    }

    #[test]
    fn the_first_of_several_installs_is_left_out() {
        let seconds = |ends: &[u64]| Race::install_time_s(1_000_000_000, ends);
        assert_eq!(seconds(&[]), None);
        assert_eq!(seconds(&[4_000_000_000]), Some(3.0));
        assert_eq!(
            seconds(&[9_000_000_000, 11_000_000_000, 13_000_000_000]),
            Some(2.0)
        );
    }
}
