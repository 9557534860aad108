//! Checks the results of one variant against the targets.

use super::advice::MAX_FLAT_RATIO;
use super::ageing::{Ageing, possible_rise_s, unexplained_delay_s};
use super::estimate::{Estimate, MIN_SAMPLES};
use super::layout::rank;
use super::summary::Row;
use crate::analysis::statistics::median;
use crate::records::experiment::{Cell, Experiment, Fault, Method, Metric};
use crate::records::measurement::{Measurement, TargetStatus};
use itertools::Itertools;
use serde::Serialize;

/// A target for a time lets one of this many recoveries take longer.
const RECOVERIES_PER_MISS: usize = 20;
/// A tuning needs this many failovers, with all intervals together, before they meet a target. A second round of an election is
/// rare and far slower than the first, so the spread of a few samples does not show it. If every fourth failover is slow, this many
/// miss it in 3 % of the tunings.
pub const MIN_FAILOVERS: u32 = 12;
/// Below this share of the user's write rate, a catch-up was not measured under the user's load.
const MIN_LOAD_SHARE: f64 = 0.5;

/// One target, checked for one variant. A target for a time has one for each of its faults.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct TargetResult {
    pub metric: Metric,
    pub fault: Option<Fault>,
    pub reading: Measurement,
    pub status: TargetStatus,
    /// Set if the reading comes from measured recoveries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recoveries: Option<Recoveries>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
}

/// Number of recoveries, and of those that ended within their target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Recoveries {
    pub within: usize,
    pub all: usize,
}

/// Why a target is undecided, whether or not the samples of its own trials would meet it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Doubt {
    /// A recovery in a run that only checked the store took longer. More such runs can show it to be rare.
    OneCheckedRun,
    /// Several did.
    CheckedRuns,
    /// An older store may take longer.
    Ageing,
    /// The store got far fewer writes during the catch-ups than the user has.
    Shortfall,
    /// Failovers with other intervals took longer, and those intervals were not shown to be the cause.
    OtherIntervals,
    /// Restarts with a shorter interval were much slower, for a reason that may apply to this one too.
    ShorterIntervals,
    /// Too few failovers were measured to show a rare slow one.
    FewFailovers,
    /// The restarts were too few, or the store too young, to show whether they get slower with age.
    YoungStore,
}

impl TargetResult {
    fn new(metric: Metric, estimate: &Estimate, limit: f64) -> Self {
        Self {
            metric,
            fault: None,
            reading: estimate.reading,
            status: estimate.against(limit),
            recoveries: None,
            doubt: None,
        }
    }
}

impl Experiment {
    pub(super) fn check_targets(&self, row: &Row) -> Vec<TargetResult> {
        let mut results = Vec::new();
        for (metric, limit) in self.targets.limits() {
            match metric {
                Metric::Rto | Metric::CatchUp => {
                    let judged = self.judged_by(metric);
                    let faults = row
                        .faults
                        .iter()
                        .filter(|result| judged.contains(&result.fault));
                    let times = faults.map(|result| {
                        self.check_time(row.variant, result.fault, &result.recovery, metric, limit)
                    });
                    let times = Vec::from_iter(times);
                    if times.is_empty() {
                        results.push(TargetResult::new(metric, &Estimate::default(), limit));
                    }
                    results.extend(times);
                }
                Metric::Rpo => results.push(TargetResult::new(metric, &row.rpo, limit)),
                cost => results.push(TargetResult::new(metric, &row.costs[&cost], limit)),
            }
        }
        for result in &mut results {
            // Of the recoveries, only a restart depends on how the disk is read.
            if self.understated.contains(&result.metric) && result.fault.is_none_or(Fault::hits_all)
            {
                result.reading = result.reading.as_lower_bound();
                result.status = result.status.max(TargetStatus::Undecided);
            }
        }
        results
    }

    fn check_time(
        &self,
        variant: usize,
        fault: Fault,
        own: &Estimate,
        metric: Metric,
        limit: f64,
    ) -> TargetResult {
        let pooled = self.pooled_failovers(variant, fault);
        let estimate = pooled.as_ref().unwrap_or(own);
        let mut result = TargetResult {
            fault: Some(fault),
            ..TargetResult::new(metric, estimate, limit)
        };
        let checked = self.readings(self.cells_with(variant, fault), Metric::CheckedRto);
        let is_slow = |time: &&Measurement| time.value() > Some(limit);
        let all = estimate.samples.len() + checked.len();
        if estimate.reading.is_measured() {
            let slow = estimate.samples.iter().chain(&checked).filter(is_slow);
            let within = all - slow.count();
            result.recoveries = Some(Recoveries { within, all });
        }
        if result.status == TargetStatus::Missed
            || !estimate.reading.is_measured() && result.status == TargetStatus::Undecided
        {
            return result;
        }
        let slow_checked = checked
            .iter()
            .filter(is_slow)
            .filter_map(|time| time.value());
        let slow_checked = Vec::from_iter(slow_checked);
        if slow_checked.len() * RECOVERIES_PER_MISS > all {
            result.reading = Measurement::AtLeast(slow_checked.iter().copied().fold(0.0, f64::max));
            result.doubt = Some(if slow_checked.len() == 1 {
                Doubt::OneCheckedRun
            } else {
                Doubt::CheckedRuns
            });
        } else if let Some(added_s) = self.unseen_ageing_s(variant, fault)
            && estimate.median.value().unwrap_or_default() + added_s > limit
        {
            result.doubt = Some(Doubt::Ageing);
        } else if all < RECOVERIES_PER_MISS
            && let Some(added_s) = self.delay_of_shorter_intervals_s(variant, fault)
            && estimate.median.value().unwrap_or_default() + added_s > limit
        {
            result.doubt = Some(Doubt::ShorterIntervals);
        } else if !fault.takes_service() && self.lacks_load(variant, fault) {
            result.doubt = Some(Doubt::Shortfall);
        } else if pooled.is_none()
            && all < RECOVERIES_PER_MISS
            && self.has_stray_slow_failovers(variant, fault, limit)
        {
            result.doubt = Some(Doubt::OtherIntervals);
        } else if result.status == TargetStatus::Met {
            let margin_s = limit - estimate.median.value().unwrap_or_default();
            result.doubt = self.lack_of_samples(variant, fault, margin_s);
        }
        if result.doubt.is_some() {
            result.status = TargetStatus::Undecided;
        }
        result
    }

    fn lacks_load(&self, variant: usize, fault: Fault) -> bool {
        let shares = self.readings(self.cells_with(variant, fault), Metric::LoadShare);
        let typical = Measurement::combine(&shares, median).value();
        typical.is_some_and(|share| share < MIN_LOAD_SHARE)
    }

    /// Returns what the samples are too few to exclude. `margin_s` is the time from their median to the target.
    fn lack_of_samples(&self, variant: usize, fault: Fault, margin_s: f64) -> Option<Doubt> {
        // A sweep has the number of samples that its user has chosen.
        self.tuning.as_ref()?;
        let count = |variant| {
            self.readings(self.cells_with(variant, fault), Metric::Rto)
                .len()
        };
        if Fault::FAILOVERS.contains(&fault) {
            let all: usize = self.other_intervals(variant).map(count).sum();
            return (all < MIN_FAILOVERS as usize).then_some(Doubt::FewFailovers);
        }
        // The first crashes hit a young store. What age adds with one interval counts for the others, so one series is enough.
        let longest_series = self.other_intervals(variant).map(count).max()?;
        let series = self
            .other_intervals(variant)
            .map(|other| self.restarts_by_age(other, fault));
        let may_rise =
            possible_rise_s(&Vec::from_iter(series)).is_some_and(|rise_s| rise_s > margin_s);
        let is_young = longest_series < MIN_SAMPLES as usize || may_rise;
        (fault.hits_all() && is_young).then_some(Doubt::YoungStore)
    }

    fn cells_with(&self, variant: usize, fault: Fault) -> impl Iterator<Item = &Cell> {
        self.cells_of(variant)
            .filter(move |cell| cell.fault == fault)
    }

    /// Returns the variants that differ from this one only in their interval, including itself.
    fn other_intervals(&self, variant: usize) -> impl Iterator<Item = usize> {
        let own = &self.variants[variant];
        (0..self.variants.len()).filter(move |other| {
            let differs_in_interval =
                own.interval.is_some() && self.variants[*other].curve == own.curve;
            *other == variant || differs_in_interval && self.variants[*other].smaller_than.is_none()
        })
    }

    /// Returns the failovers with all intervals, if the interval does not affect them. A rare slow one shows only among many.
    fn pooled_failovers(&self, variant: usize, fault: Fault) -> Option<Estimate> {
        if !Fault::FAILOVERS.contains(&fault) {
            return None;
        }
        let times = |other| self.readings(self.cells_with(other, fault), Metric::Rto);
        let groups = Vec::from_iter(self.other_intervals(variant).map(times));
        let medians = groups
            .iter()
            .filter_map(|times| Estimate::recovery(times.clone()).median.value());
        let (min, max) = medians.minmax().into_option()?;
        (max <= MAX_FLAT_RATIO * min).then(|| Estimate::recovery(groups.concat()))
    }

    /// Returns whether too many failovers with all intervals exceed a limit. A rare slow one moves the median of a few samples, so
    /// an interval counts as the cause only if enough of its failovers were measured, and all were slow.
    fn has_stray_slow_failovers(&self, variant: usize, fault: Fault, limit: f64) -> bool {
        if !Fault::FAILOVERS.contains(&fault) {
            return false;
        }
        let (mut slow, mut all) = (0, 0);
        for other in self.other_intervals(variant) {
            let times = self.readings(self.cells_with(other, fault), Metric::Rto);
            let own_slow = times
                .iter()
                .filter(|time| time.value() > Some(limit))
                .count();
            if own_slow < times.len() || own_slow < MIN_SAMPLES as usize {
                slow += own_slow;
                all += times.len();
            }
        }
        slow * RECOVERIES_PER_MISS > all
    }

    /// Returns the seconds that age may add to a variant's restarts beyond those that were measured. A long interval has time for few
    /// checkpoints, so what the shorter ones have shown applies to it.
    fn unseen_ageing_s(&self, variant: usize, fault: Fault) -> Option<f64> {
        let own_age = self
            .restarts_by_age(variant, fault)
            .into_iter()
            .map(|(age, _)| age)
            .max();
        let all = self.other_intervals(variant);
        let ageings = all
            .filter_map(|other| Some((other, Ageing::new(&self.restarts_by_age(other, fault))?)));
        let unseen = ageings.filter(|(other, ageing)| {
            if *other == variant {
                ageing.is_rising
            } else {
                Some(ageing.max_age) > own_age
            }
        });
        unseen.map(|(_, ageing)| ageing.added_s).reduce(f64::max)
    }

    /// Returns the seconds by which something other than the log has delayed the restarts with shorter intervals. The checked runs
    /// count too: their servers go through many checkpoints, even if the crash trials had no time for that.
    fn delay_of_shorter_intervals_s(&self, variant: usize, fault: Fault) -> Option<f64> {
        if !fault.hits_all() {
            return None;
        }
        let restarts_s = |variant: usize| {
            let readings = [Metric::Rto, Metric::CheckedRto]
                .map(|metric| self.readings(self.cells_with(variant, fault), metric))
                .concat();
            let measured = readings.into_iter().filter(|time| time.is_measured());
            Vec::from_iter(measured.filter_map(|time| time.value()))
        };
        let interval = |variant: usize| self.variants[variant].interval.map(rank);
        let others = self.other_intervals(variant);
        let shorter = others.filter(|other| interval(*other) < interval(variant));
        unexplained_delay_s(
            &restarts_s(variant),
            &Vec::from_iter(shorter.flat_map(restarts_s)),
        )
    }

    /// Returns the age and the time of each restart at the end of a cycle. The election is left out, because it varies on its own.
    fn restarts_by_age(&self, variant: usize, fault: Fault) -> Vec<(u32, f64)> {
        let cells = self
            .cells_with(variant, fault)
            .filter(|cell| cell.method == Method::Crash);
        let trials = cells.flat_map(|cell| self.trials_of(cell.number));
        let restarts = trials.filter_map(|trial| {
            let election_s = trial.value(Metric::Election).unwrap_or_default();
            Some((
                trial.value(Metric::Age)? as u32,
                trial.value(Metric::Rto)? - election_s,
            ))
        });
        restarts.collect()
    }
}
