//! Chooses a setting as an expert would.
//!
//! The variants that meet every target are *acceptable*. The current one is kept if it is among them, unless another is clearly
//! cheaper and worse in nothing. If it is not, the advice is the smallest change that is acceptable. What was not measured
//! never favours a variant.

use super::estimate::{Estimate, MIN_SAMPLES};
use super::summary::Row;
use super::targets::{Doubt, TargetResult};
use crate::records::experiment::{Experiment, Metric};
use crate::records::measurement::TargetStatus;
use itertools::Itertools;
use serde::Serialize;

/// The costs that are a reason for a change. Disk space is only a limit, because any longer log needs more.
const RUNNING_COSTS: [Metric; 5] = [
    Metric::BytesPerWrite,
    Metric::CheckpointBytesPerWrite,
    Metric::P99,
    Metric::Memory,
    Metric::Throughput,
];
/// A recovery or a loss that has no target may grow by this factor for a lower cost.
const MAX_SLOWDOWN: f64 = 1.1;
/// The axis does not matter to a recovery whose medians are within this factor of each other.
pub(super) const MAX_FLAT_RATIO: f64 = 1.3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Keep,
    Change,
    /// Every variant misses a target.
    NoSetting,
    Unsure,
    /// There is no target, and either no current setting to improve on or only a first look at it.
    NoTarget,
}

/// Its variants are indexes into [`Experiment::variants`].
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Advice {
    pub outcome: Outcome,
    pub chosen: Option<usize>,
    /// The variants that meet the targets. It is empty if there are no targets.
    pub acceptable: Vec<usize>,
    /// The costs that the chosen variant lowers.
    pub gains: Vec<Metric>,
    /// If the current variant is kept: an acceptable one that lowers a cost clearly, but may be worse in another way.
    pub alternative: Option<(usize, Metric)>,
    /// Whether all variants were measured to recover about equally fast from the judged faults.
    pub is_flat: bool,
    /// The variants whose further samples could decide an unsure answer.
    pub open: Vec<usize>,
}

impl Advice {
    pub(super) fn new(experiment: &Experiment, rows: &[Row]) -> Self {
        let advisor = Advisor { experiment, rows };
        let has_targets = !experiment.targets.limits().is_empty()
            || rows.iter().any(|row| !row.targets.is_empty());
        let acceptable = Vec::from_iter(
            rows.iter()
                .filter(|row| row.status == TargetStatus::Met && row.has_samples()),
        );
        let current = rows
            .iter()
            .find(|row| experiment.variants[row.variant].is_current);
        let undecided = Vec::from_iter(rows.iter().filter(|row| advisor.is_undecided(row)));
        let (outcome, chosen) = match current {
            _ if !has_targets && (current.is_none() || experiment.is_quick) => {
                (Outcome::NoTarget, None)
            }
            Some(current) if acceptable.contains(&current) => {
                let cheaper = Vec::from_iter(
                    acceptable
                        .iter()
                        .copied()
                        .filter(|row| !advisor.gains(row, current).is_empty()),
                );
                match advisor.best(&cheaper, Some(current)) {
                    Some(row) => (Outcome::Change, Some(row)),
                    None => (Outcome::Keep, Some(current)),
                }
            }
            // Another variant must not win because the current one was not measured.
            Some(current)
                if undecided.contains(&current)
                    && (!is_borderline(current) || advisor.lacks_recoveries(current)) =>
            {
                (Outcome::Unsure, None)
            }
            _ => match advisor.best(&acceptable, current) {
                Some(row) => (Outcome::Change, Some(row)),
                None if undecided.is_empty() && !rows.is_empty() => (Outcome::NoSetting, None),
                None => (Outcome::Unsure, None),
            },
        };
        let is_open = |row: &&&Row| {
            let may_decide = outcome == Outcome::Unsure || Some(**row) == current;
            may_decide && (is_borderline(row) || !row.has_samples())
        };
        let open = undecided
            .iter()
            .filter(is_open)
            .map(|row| row.variant)
            .collect();
        // More samples cannot help a variant whose correctness is unknown, so it opens no others.
        let (outcome, chosen) = if chosen.is_some_and(Row::has_undecided_check) {
            (Outcome::Unsure, None)
        } else {
            (outcome, chosen)
        };
        Self {
            outcome,
            chosen: chosen.map(|row| row.variant),
            acceptable: if has_targets {
                acceptable.iter().map(|row| row.variant).collect()
            } else {
                Vec::new()
            },
            gains: chosen.zip(current).map_or(Vec::new(), |(chosen, current)| {
                advisor.gains(chosen, current)
            }),
            alternative: match (outcome, current) {
                (Outcome::Keep, Some(current)) if has_targets => {
                    largest_saving(&acceptable, current)
                }
                _ => None,
            },
            is_flat: advisor.is_flat(),
            open,
        }
    }
}

/// Returns the variant and the cost that are the smallest part of the current cost, of those that are clearly lower.
fn largest_saving(acceptable: &[&Row], current: &Row) -> Option<(usize, Metric)> {
    let costs = RUNNING_COSTS
        .into_iter()
        .filter(|metric| *metric != Metric::Throughput);
    let savings = costs
        .cartesian_product(acceptable)
        .filter_map(|(metric, row)| {
            let (own, other) = (&row.costs[&metric], &current.costs[&metric]);
            let share = own.reading.value()? / other.reading.value()?;
            own.is_clearly_below(other)
                .then_some((row.variant, metric, share))
        });
    savings
        .min_by(|a, b| a.2.total_cmp(&b.2))
        .map(|(variant, metric, _)| (variant, metric))
}

/// Returns whether a variant is undecided only because its times are too close to their targets.
fn is_borderline(row: &Row) -> bool {
    let is_noise = |target: &TargetResult| {
        target.fault.is_some()
            && target.reading.is_measured()
            && target.doubt != Some(Doubt::Shortfall)
    };
    row.status == TargetStatus::Undecided
        && row
            .targets
            .iter()
            .all(|target| target.status == TargetStatus::Met || is_noise(target))
}

struct Advisor<'a> {
    experiment: &'a Experiment,
    rows: &'a [Row],
}

impl<'a> Advisor<'a> {
    /// Returns whether a variant may meet the targets, but was not shown to.
    fn is_undecided(&self, row: &Row) -> bool {
        match row.status {
            TargetStatus::Met => !row.has_samples(),
            TargetStatus::Missed => false,
            TargetStatus::Undecided => is_borderline(row) || !self.follows_a_miss(row),
        }
    }

    /// Returns whether a judged fault has too few samples to show their spread.
    fn lacks_recoveries(&self, row: &Row) -> bool {
        let mut results = self
            .experiment
            .judged
            .iter()
            .filter(|fault| !row.meets_target_after(**fault))
            .filter_map(|fault| row.fault(*fault));
        results.any(|result| result.recovery.samples.len() < MIN_SAMPLES as usize)
    }

    /// Returns whether the next shorter interval that was decided misses a target that a longer one cannot help with.
    fn follows_a_miss(&self, row: &Row) -> bool {
        let variant = &self.experiment.variants[row.variant];
        let shorter = self
            .rows
            .iter()
            .take_while(|other| other.variant != row.variant);
        let decided = shorter.filter(|other| {
            other.status != TargetStatus::Undecided
                && self.experiment.variants[other.variant].curve == variant.curve
        });
        let grows_with_interval = |target: &TargetResult| {
            target.metric == Metric::Rpo || target.fault.is_some_and(|fault| fault.hits_all())
        };
        let misses = |other: &Row| {
            other
                .targets
                .iter()
                .any(|target| target.status == TargetStatus::Missed && grows_with_interval(target))
        };
        variant.interval.is_some() && decided.last().is_some_and(misses)
    }

    /// Returns the candidate that no other improves on and that is nearest to the current variant. Without one, a measurement
    /// beats a prediction, and a longer interval is taken to be cheaper.
    fn best(&self, candidates: &[&'a Row], current: Option<&Row>) -> Option<&'a Row> {
        let is_unbeaten = |row: &&Row| {
            candidates
                .iter()
                .all(|other| self.gains(other, row).is_empty())
        };
        let mut unbeaten = Vec::from_iter(candidates.iter().copied().filter(is_unbeaten));
        if unbeaten.is_empty() {
            unbeaten = candidates.to_vec();
        }
        let position = |row: &Row| {
            self.rows
                .iter()
                .position(|other| other.variant == row.variant)
                .unwrap_or(0)
        };
        let variant = |row: &Row| &self.experiment.variants[row.variant];
        let Some(current) = current else {
            let is_measured = |row: &Row| {
                row.targets
                    .iter()
                    .all(|target| target.reading.is_measured())
            };
            return unbeaten.into_iter().max_by(|a, b| {
                is_measured(a)
                    .cmp(&is_measured(b))
                    .then(self.interval_rank(a).total_cmp(&self.interval_rank(b)))
            });
        };
        // Changing one setting is less than changing two.
        let changes = |row: &Row| {
            variant(row)
                .settings
                .iter()
                .filter(|(key, value)| variant(current).settings.get(*key) != Some(value))
                .count()
        };
        unbeaten
            .into_iter()
            .min_by_key(|row| (changes(row), position(row).abs_diff(position(current))))
    }

    /// Returns a number that grows with the interval.
    fn interval_rank(&self, row: &Row) -> f64 {
        self.experiment.variants[row.variant]
            .interval
            .map_or(0.0, super::rank)
    }

    /// Returns the costs that `row` clearly lowers, or none if it may be worse than `other` in any way.
    fn gains(&self, row: &Row, other: &Row) -> Vec<Metric> {
        let is_better =
            |metric: Metric, a: &Row, b: &Row, is_below: fn(&Estimate, &Estimate) -> bool| {
                match metric {
                    Metric::Throughput => is_below(&b.costs[&metric], &a.costs[&metric]),
                    _ => is_below(&a.costs[&metric], &b.costs[&metric]),
                }
            };
        let lacks = |metric: &Metric| {
            // A long cycle is rarely measured at full speed, and the requested rate was reached.
            let is_known = |row: &Row| row.costs[metric].reading.estimate().is_some();
            *metric != Metric::Throughput && is_known(other) && !is_known(row)
        };
        // Latency and throughput vary so much that their medians would decide at random. More checkpoints must be shown to do no
        // harm, and fewer are taken to do none unless that was shown.
        let has_fewer_checkpoints = self.interval_rank(row) > self.interval_rank(other);
        let may_be_worse = |metric: Metric| match metric {
            Metric::P99 | Metric::Throughput if has_fewer_checkpoints => {
                is_better(metric, other, row, Estimate::is_clearly_below)
            }
            _ => is_better(metric, other, row, Estimate::may_be_below),
        };
        let costs_more = RUNNING_COSTS
            .iter()
            .any(|metric| lacks(metric) || may_be_worse(*metric));
        if costs_more || self.may_be_riskier(row, other) {
            return Vec::new();
        }
        RUNNING_COSTS
            .into_iter()
            .filter(|metric| is_better(*metric, row, other, Estimate::is_clearly_below))
            .collect()
    }

    /// Returns whether `row` may recover more slowly or lose more, where no target says how much is acceptable.
    fn may_be_riskier(&self, row: &Row, other: &Row) -> bool {
        let may_exceed = |own: &Estimate, others: &Estimate| match (
            own.median.estimate(),
            others.median.value(),
        ) {
            (Some(own), Some(others)) => own > MAX_SLOWDOWN * others,
            (None, Some(_)) => true,
            (_, None) => false,
        };
        let targets = self.experiment.targets;
        let is_slower = self.experiment.judged.iter().any(|fault| {
            let results = row.fault(*fault).zip(other.fault(*fault));
            results.is_some_and(|(own, others)| may_exceed(&own.recovery, &others.recovery))
        });
        // Two stores that were both seen to lose nothing are alike, even if that is only a bound.
        let loses_more = row.rpo.reading.value() != Some(0.0) && may_exceed(&row.rpo, &other.rpo);
        targets.rto_s.is_none() && is_slower || targets.rpo_s.is_none() && loses_more
    }

    fn is_flat(&self) -> bool {
        let measured = Vec::from_iter(self.rows.iter().filter(|row| row.has_samples()));
        let is_flat = |fault| {
            let medians = measured
                .iter()
                .map(|row| row.fault(fault)?.recovery.median.estimate());
            let Some(medians) = Option::<Vec<f64>>::from_iter(medians) else {
                return false;
            };
            medians
                .iter()
                .all(|a| medians.iter().all(|b| *a <= MAX_FLAT_RATIO * b))
        };
        measured.len() > 1
            && !self.experiment.judged.is_empty()
            && self.experiment.judged.iter().copied().all(is_flat)
    }
}
