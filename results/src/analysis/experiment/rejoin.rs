//! Whether the followers of a variant rejoin under load, and by what margin.
//!
//! Nobody has to ask for that. Once a follower has looped, or is predicted to, it is a target for every variant.

use super::observation::Observation;
use super::summary::Row;
use super::targets::TargetResult;
use crate::analysis::measure::{Margin, Race};
use crate::analysis::statistics::median;
use crate::records::experiment::{Experiment, Fault, Metric, Trial};
use crate::records::measurement::{Measurement, TargetStatus};
use crate::records::replication::Replication;
use serde::Serialize;

/// A follower that has rejoined at this share of the user's write rate has been seen to rejoin at that rate.
const SAME_RATE_SHARE: f64 = 0.9;

/// The race between an install and the compaction of the log, over all catch-ups of a variant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Rejoin {
    pub has_loop: bool,
    pub install_s: Measurement,
    pub retained_log_s: Measurement,
    pub max_writes_per_s: Measurement,
    /// Number of writes that a leader should keep. It is absent if no log is long enough.
    pub needed_writes: Option<f64>,
}

impl From<Margin> for Rejoin {
    fn from(margin: Margin) -> Self {
        Self {
            has_loop: margin.is_loop,
            install_s: Measurement::Measured(margin.install_s),
            retained_log_s: margin.log_s().map_or_default(Measurement::Predicted),
            max_writes_per_s: margin.max_writes_per_s(),
            needed_writes: margin.needed_writes(),
        }
    }
}

impl Trial {
    /// Adds the samples of the catch-ups in a run. After any other fault than that of a follower, only a loop counts.
    pub fn add_races(&mut self, replication: Replication, fault: Fault, run: &Observation) {
        for seen in &run.races {
            if seen.is_loop || !fault.takes_service() {
                self.add_race(replication, &seen.race, seen.is_loop);
            }
        }
    }

    /// Adds the samples of one catch-up, other than its time.
    pub fn add_race(&mut self, replication: Replication, race: &Race, is_loop: bool) {
        if replication.is_rate_exact {
            let achieved = replication.observed_writes_per_s(race);
            let share = achieved.map(|rate| rate / replication.writes_per_s);
            self.add_value(Metric::LoadShare, share);
        }
        if is_loop {
            self.add(Metric::Loops, Measurement::Measured(1.0));
        }
        if let Some(margin) = Margin::new(replication, race, is_loop) {
            let rejoin = Rejoin::from(margin);
            self.add(Metric::Install, rejoin.install_s);
            self.add(Metric::RetainedLog, rejoin.retained_log_s);
            self.add(Metric::RejoinRate, rejoin.max_writes_per_s);
            self.add_value(Metric::NeededLog, rejoin.needed_writes);
        }
    }
}

impl Experiment {
    /// Returns `None` if no follower of the variant has installed a snapshot.
    pub(super) fn rejoin(&self, variant: usize) -> Option<Rejoin> {
        let has_loop = self.has_loop(variant);
        // A catch-up that succeeded by luck must not hide a loop.
        let readings = |metric: Metric| {
            let samples = self.cells_of(variant).flat_map(|cell| {
                let trials = self.trials_of(cell.number);
                trials
                    .filter(move |trial| trial.value(Metric::Loops).is_some() == has_loop)
                    .flat_map(move |trial| self.samples(cell, trial))
            });
            let own = samples.filter(|sample| sample.metric == metric);
            Vec::from_iter(own.map(|sample| sample.reading))
        };
        let installs = readings(Metric::Install);
        let needed = readings(Metric::NeededLog);
        let max_writes_per_s = self
            .tuning
            .as_ref()
            .and_then(|plan| plan.design.max_writes_per_s);
        (has_loop || !installs.is_empty()).then(|| Rejoin {
            has_loop,
            install_s: Measurement::combine(&installs, median),
            retained_log_s: Measurement::combine(&readings(Metric::RetainedLog), median),
            max_writes_per_s: within_capacity(
                middle(readings(Metric::RejoinRate)),
                max_writes_per_s,
            ),
            needed_writes: needed.iter().filter_map(|log| log.value()).reduce(f64::max),
        })
    }

    /// Returns whether a follower has looped, or is predicted to at the user's write rate.
    pub(super) fn judges_rejoin(&self) -> bool {
        let is_at_risk = |variant| {
            self.rejoin(variant)
                .is_some_and(|rejoin| rejoin.has_loop || self.is_predicted_to_loop(&rejoin))
        };
        (0..self.variants.len()).any(is_at_risk)
    }

    /// Returns whether the follower has only been seen to rejoin at a lower write rate than the user's, and would loop at that one.
    fn is_predicted_to_loop(&self, rejoin: &Rejoin) -> bool {
        let (Some(plan), Measurement::Predicted(max)) = (&self.tuning, rejoin.max_writes_per_s)
        else {
            return false;
        };
        max < SAME_RATE_SHARE * plan.design.writes_per_s
    }

    pub(super) fn check_rejoin(&self, row: &Row) -> TargetResult {
        let rejoin = row.rejoin.unwrap_or_default();
        let has_rejoined = |fault| {
            row.fault(fault)
                .is_some_and(|result| result.recovery.reading.is_measured())
        };
        // A follower that was only killed need not have missed a compaction.
        let is_seen = has_rejoined(Fault::Lag)
            || has_rejoined(Fault::KillFollower) && row.rejoin.is_some()
            || self.cells.iter().all(|cell| cell.fault != Fault::Lag);
        let status = if rejoin.has_loop {
            TargetStatus::Missed
        } else if is_seen && !self.is_predicted_to_loop(&rejoin) {
            TargetStatus::Met
        } else {
            TargetStatus::Undecided
        };
        TargetResult {
            metric: Metric::RejoinRate,
            fault: None,
            reading: rejoin.max_writes_per_s,
            status,
            recoveries: None,
            doubt: None,
        }
    }
}

/// Returns the reading with the median value. Of two, that is the lower one.
pub(super) fn middle(mut readings: Vec<Measurement>) -> Measurement {
    readings.retain(|reading| reading.value().is_some());
    readings.sort_by(|a, b| {
        a.value()
            .partial_cmp(&b.value())
            .expect("a rate is a number")
    });
    let position = readings.len().saturating_sub(1) / 2;
    readings.get(position).copied().unwrap_or_default()
}

/// Limits a predicted rate to the one that the store accepts at full speed.
pub(super) fn within_capacity(rate: Measurement, capacity: Option<f64>) -> Measurement {
    match (rate, capacity) {
        (Measurement::Predicted(rate), Some(capacity)) => {
            Measurement::Predicted(rate.min(capacity))
        }
        _ => rate,
    }
}

#[cfg(test)]
mod tests;
