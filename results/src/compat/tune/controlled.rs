//! Compares the variants of a design: which factors change recovery time, and which variant to recommend.

use super::model::SHARE;
use super::tested::{Miss, VariantResult};
use super::tuning_result::Outcome;
use crate::analysis::trials::Effect;
use crate::compat::recommendation::Ranking;
use crate::records::measurement::TargetStatus;
use crate::records::sweep::Durability;
use crate::records::tune::{BASELINE, Design, Factor, Level, Method, Purpose, STATE_SIZE, Tuning};
use checker::history::promises::Unit;
use itertools::Itertools;
use serde::{Deserialize, Serialize};

/// Resolution of the recovery times.
const RESOLUTION_MS: f64 = 10.0;
/// A log counts as full at this share of its interval.
pub(super) const NEARLY_FULL: f64 = 0.75;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ControlledExperiment {
    /// The variant with the current settings comes first.
    pub tested: Vec<VariantResult>,
    /// The effect of each measured level against the first screened level of its factor.
    pub effects: Vec<Effect>,
    /// Index of the tuned factor: the interval with the largest effect.
    pub tuned: Option<usize>,
    /// Whether the tuned factor was shown to change recovery time.
    pub matters: bool,
    /// Recovery time per log entry, if the interval has an effect.
    pub ms_per_entry: Option<f64>,
    /// The recommended variant.
    pub chosen: Option<usize>,
    pub outcome: Outcome,
}

impl ControlledExperiment {
    pub fn new(tuning: &Tuning, design: &Design) -> Self {
        Self::adjusted(tuning, design, 1, |_| {})
    }

    /// Like [`Self::new`], for variants whose `clusters` take turns in the rounds. `adjust` may change each variant before it
    /// is checked against the targets.
    pub(super) fn adjusted(
        tuning: &Tuning,
        design: &Design,
        clusters: u32,
        adjust: impl Fn(&mut VariantResult),
    ) -> Self {
        let tested = |variant| VariantResult::new(tuning, design.method, variant);
        let mut experiment = Self {
            tested: (0..design.variants.len()).filter_map(tested).collect(),
            ..Self::default()
        };
        let effects = design
            .factors
            .iter()
            .flat_map(|factor| experiment.estimate_effects(factor, clusters));
        experiment.effects = effects.collect();
        experiment.tuned = experiment.strongest(design);
        let tuned = experiment.factor(design);
        experiment.matters =
            tuned.is_some_and(|factor| experiment.effect(factor).is_some_and(Effect::differs));
        for result in &mut experiment.tested {
            result.name = name(design, tuned, result.variant, |key, value| {
                design.with_unit(key, value)
            });
        }
        if let Some(factor) = tuned.filter(|factor| factor.unit.is_some()) {
            experiment.extrapolate_to_full_logs(tuning, design, factor);
        }
        // Every extrapolation rests on the recoveries of other variants.
        let is_incomplete = tuning.trials.iter().any(|trial| {
            matches!(trial.purpose, Some(Purpose::Recovery { .. }))
                && trial.repeat.waited(tuning.measure()).count() < trial.repeat.recoveries.len()
        });
        for result in &mut experiment.tested {
            result.lacks_recoveries |= is_incomplete && design.method == Method::Restarts;
            adjust(result);
            result.check_targets(tuning);
        }
        if let Some(factor) = tuned {
            experiment.choose(factor);
            if experiment.outcome == Outcome::Indifferent
                && experiment.may_hide_a_miss(tuning, design, factor)
            {
                (experiment.outcome, experiment.chosen) = (Outcome::Unsure, None);
            }
        }
        experiment
    }

    /// Returns the tuned factor.
    pub fn factor<'a>(&self, design: &'a Design) -> Option<&'a Factor> {
        design.factors.get(self.tuned?)
    }

    pub fn variant(&self, variant: usize) -> Option<&VariantResult> {
        self.tested.iter().find(|result| result.variant == variant)
    }

    /// Returns the measured levels of a factor, in order.
    pub fn levels<'a>(&'a self, factor: &'a Factor) -> Vec<(&'a Level, &'a VariantResult)> {
        let levels = factor.levels.iter();
        levels
            .filter_map(|level| Some((level, self.variant(level.variant)?)))
            .collect()
    }

    /// Returns the measured levels of the tuned factor.
    pub(crate) fn tuned_levels<'a>(
        &'a self,
        design: &'a Design,
    ) -> Vec<(&'a Level, &'a VariantResult)> {
        self.factor(design)
            .map_or(Vec::new(), |factor| self.levels(factor))
    }

    /// Ranks the measured levels by cost. A longer interval is cheaper. For any other setting, the current value comes first, and
    /// then the one that recovers fastest.
    pub(crate) fn ranking<'a>(&'a self, factor: &'a Factor) -> Ranking<'a, VariantResult> {
        let mut results = Vec::from_iter(
            self.levels(factor)
                .into_iter()
                .rev()
                .map(|(_, result)| result),
        );
        if factor.unit.is_none() {
            results.sort_by(|a, b| {
                let is_change = |result: &VariantResult| result.variant != BASELINE;
                (is_change(a).cmp(&is_change(b)))
                    .then(a.p95_ms.total_cmp(&b.p95_ms))
                    .then(a.name.cmp(&b.name))
            });
        }
        Ranking::new(results)
    }

    pub fn effect_at(&self, factor: &Factor, level: &Level) -> Option<&Effect> {
        self.effects
            .iter()
            .find(|effect| effect.of == factor.name && effect.to == level.value)
    }

    /// Returns the largest significant effect among the screened levels, or else the one with the widest interval.
    pub fn effect(&self, factor: &Factor) -> Option<&Effect> {
        let effects = factor
            .screened()
            .filter_map(|level| self.effect_at(factor, level));
        effects.max_by(|a, b| {
            significant_size(a)
                .total_cmp(&significant_size(b))
                .then(a.at_most().total_cmp(&b.at_most()))
        })
    }

    fn estimate_effects(&self, factor: &Factor, clusters: u32) -> Vec<Effect> {
        let levels = self.levels(factor);
        let Some((base, before)) = levels.iter().find(|(level, _)| level.screened) else {
            return Vec::new();
        };
        let others = levels
            .iter()
            .filter(|(level, _)| level.variant != base.variant);
        let effects = others.filter_map(|(level, after)| {
            let mut pairs = vec![Vec::new(); clusters as usize];
            for (round, ms) in &before.rounds {
                let pair = after.rounds.get(round).map(|after_ms| (*ms, *after_ms));
                pairs[(round % clusters) as usize].extend(pair);
            }
            let what = [&*factor.name, &base.value, &level.value];
            let effect = Effect::estimate(what, "recovery_ms", &pairs.concat(), RESOLUTION_MS)?;
            Some(effect.across_clusters(&pairs))
        });
        effects.collect()
    }

    fn strongest(&self, design: &Design) -> Option<usize> {
        let factors = design.factors.iter().enumerate();
        let tunable = factors.filter(|(_, factor)| {
            factor.unit.is_some() || design.only.as_ref() == Some(&factor.name)
        });
        let size = |factor| self.effect(factor).map_or(0.0, significant_size);
        // The first factor wins a tie.
        tunable
            .rev()
            .max_by(|(_, a), (_, b)| size(a).total_cmp(&size(b)))
            .map(|(at, _)| at)
    }

    /// Adds the replay time of the missing log to variants that were not killed just before a checkpoint. Their
    /// recoveries would otherwise look too short.
    fn extrapolate_to_full_logs(&mut self, tuning: &Tuning, design: &Design, factor: &Factor) {
        let line = self.line(design, factor);
        self.ms_per_entry = line.map(|(_, slope)| slope);
        for result in &mut self.tested {
            let Some(level) = factor.level_of(result.variant) else {
                continue;
            };
            if factor.unit == Some(Unit::Entries)
                && design.method == Method::Restarts
                && self.matters
            {
                result.log = result.log.or(level.log.map(|log| log as u64));
            }
            let interval = level.interval.unwrap_or(f64::INFINITY);
            let is_full = result
                .log
                .is_some_and(|log| log as f64 >= NEARLY_FULL * interval);
            match line.filter(|_| interval.is_finite()) {
                Some((empty, slope)) if !is_full => {
                    result.computed_ms = match result.log {
                        Some(log) => slope * (SHARE * interval - log as f64),
                        None => (empty + slope * SHARE * interval - result.median_ms).max(0.0),
                    };
                    result.p95_ms += result.computed_ms;
                }
                None if self.matters && NEARLY_FULL * interval > design.writes as f64 => {
                    result.misses.push(Miss::Unbounded)
                }
                _ => {}
            }
            let at_risk_s = interval / design.writes_per_s;
            if tuning.durability == Some(Durability::Checkpointed)
                && tuning.target.rpo_s.is_some_and(|rpo| at_risk_s > rpo)
            {
                result.misses.push(Miss::Rpo);
            }
        }
    }

    /// Returns the recovery time without a log, and the time per entry, from the two levels of the factor's effect.
    fn line(&self, design: &Design, factor: &Factor) -> Option<(f64, f64)> {
        let effect = self
            .effect(factor)
            .filter(|effect| effect.differs() && design.method == Method::Restarts)?;
        let point = |value: &str| {
            let level = factor.levels.iter().find(|level| level.value == value)?;
            let tested = self.variant(level.variant)?;
            Some((
                tested.log.map(|log| log as f64).or(level.log)?,
                tested.median_ms,
            ))
        };
        let ((short, ms), (long, _)) = (point(&effect.from)?, point(&effect.to)?);
        let slope = effect.difference / (long - short);
        (long > short && slope > 0.0).then_some((ms - slope * short, slope))
    }

    /// Returns whether the current interval is so much longer than the measured number of writes that an undetected
    /// effect could exceed the RTO.
    pub fn may_hide_a_miss(&self, tuning: &Tuning, design: &Design, factor: &Factor) -> bool {
        let at_worst = || {
            let untried = factor.level_of(BASELINE)?.interval? / design.writes as f64 - 1.0;
            Some(
                self.variant(BASELINE)?.p95_ms
                    + untried.max(0.0) * self.effect(factor)?.high.max(0.0),
            )
        };
        at_worst()
            .zip(tuning.target.rto_ms)
            .is_some_and(|(ms, rto)| ms > rto)
    }

    fn choose(&mut self, factor: &Factor) {
        let levels = self.levels(factor);
        let Some(current) = self.variant(BASELINE) else {
            return;
        };
        // Recoveries that timed out yield no pairs, but they are a difference too.
        let can_rank = self.matters || levels.iter().any(|(_, result)| result.is_censored());
        // A single value needs no comparison to meet or miss the targets.
        let can_rank = can_rank || factor.levels.len() == 1;
        if !can_rank && self.effect(factor).is_none() {
            return;
        }
        let chosen = if !can_rank && current.status() == TargetStatus::Met {
            Some(current)
        } else if !can_rank && current.misses.contains(&Miss::Rto) {
            // If the setting has no effect, another value meets the RTO only by chance.
            None
        } else {
            self.ranking(factor).recommended()
        };
        let chosen = chosen.map(|result| result.variant);
        let may_meet =
            |result: &VariantResult| result.misses.is_empty() && !result.undecided.is_empty();
        let is_undecided = levels.iter().any(|(_, result)| may_meet(result));
        self.outcome = match chosen {
            Some(BASELINE) if !can_rank => Outcome::Indifferent,
            Some(_) => Outcome::Found,
            None if is_undecided => Outcome::Unsure,
            None => Outcome::Impossible,
        };
        self.chosen = chosen;
    }
}

/// Returns the size of a significant effect, and 0 for any other.
fn significant_size(effect: &Effect) -> f64 {
    if effect.differs() {
        effect.difference.abs()
    } else {
        0.0
    }
}

/// Formats the changes of a variant as `--set` takes them. The current variant is named after the tuned setting.
pub(super) fn name(
    design: &Design,
    tuned: Option<&Factor>,
    variant: usize,
    format: impl Fn(&str, &str) -> String,
) -> String {
    let current = tuned.and_then(|factor| design.settings.get_key_value(&factor.name));
    let changes = design.variants[variant]
        .iter()
        .chain(current.filter(|_| variant == BASELINE));
    let mut assignments = changes.map(|(key, value)| match key.as_str() {
        STATE_SIZE => format!("--{key} {value}"),
        _ if value.is_empty() || value.contains(' ') => format!("{key}=\"{value}\""),
        _ => format!("{key}={}", format(key, value)),
    });
    crate::amounts::or_else(assignments.join(", "), "the current settings")
}
