//! The result of a tuning: the longest checkpoint interval with which recoveries still finish in time.

use super::controlled::ControlledExperiment;
use super::extrapolation::Extrapolation;
use super::model::{Model, log_length};
use crate::amounts::two_digits;
use crate::analysis::statistics::proportion;
use crate::analysis::sweep::Summary;
use crate::records::sweep::{Durability, Interval, Scenario, WaitTime};
use crate::records::tune::{Design, Purpose, Trial, Tuning};
use checker::Validity;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TuningResult {
    pub outcome: Outcome,
    /// Every setting that was tried, from the most frequent checkpoints to the rarest.
    pub tried: Vec<SettingRuns>,
    /// Index of the recommended setting in `tried`.
    pub chosen: Option<usize>,
    pub model: Option<Model>,
    /// Mean relative error of predicting each run from the runs before it.
    pub off: Option<f64>,
    pub loss: Option<Loss>,
    /// Runs that proved a violation.
    pub violations: Vec<String>,
    /// Untested extrapolations to larger states and rarer failures.
    pub beyond: Option<Extrapolation>,
    /// The settings for other targets, from the shortest RTO to the longest.
    pub choices: Vec<Choice>,
    /// The underlying comparison, if the tuning has a design.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub controlled: Option<ControlledExperiment>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Found,
    /// No interval was seen to change recovery, and the current setting meets the targets.
    Indifferent,
    /// No setting that was tried meets the targets.
    Impossible,
    /// The time ran out before there was an answer.
    #[default]
    Unsure,
}

/// The runs of one setting.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SettingRuns {
    pub number: u64,
    pub assignment: String,
    pub runs: u64,
    /// Number of runs in which every recovery finished within the target.
    pub runs_within: u64,
    /// Number of recoveries that finished within the target.
    pub within: u64,
    pub waited: Summary,
    /// Share of recoveries that finish in time, combining the measurements with the model.
    pub share: f64,
    /// The 95th percentile according to the model.
    pub likely_ms: Option<f64>,
    pub per_hour: Option<f64>,
    /// Checkpoint bytes of all servers per log entry.
    pub bytes_per_entry: Option<f64>,
}

/// The writes lost in power failures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Loss {
    pub runs: u64,
    pub acknowledged: u64,
    pub lost: u64,
    pub seconds: f64,
}

/// The setting for another target.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Choice {
    pub target_ms: f64,
    pub assignment: String,
    pub per_hour: f64,
}

/// The model has the weight of this many recoveries, because a few successes prove little.
const MODEL_WEIGHT: f64 = 10.0;
/// A setting is recommended if this share of recoveries finishes in time. It is below 95 % to allow for sampling error.
const MIN_SHARE: f64 = 0.92;
/// Minimum number of recoveries for a recommendation.
const MIN_RECOVERIES: u64 = 5;
/// Number of settings that are computed for other targets.
const CHOICES: u32 = 60;

impl SettingRuns {
    /// Summarizes the trials of a setting, without the model.
    fn new(tuning: &Tuning, number: u64, trials: &[&Trial]) -> Self {
        let limit = tuning.target.rto_ms.unwrap_or(f64::INFINITY);
        let runs = trials
            .iter()
            .map(|trial| trial.repeat.waited(tuning.measure()));
        let in_time = |wait_time: WaitTime| wait_time.reading().is_within(limit);
        let waited = Vec::from_iter(runs.clone().flatten());
        let within = waited
            .iter()
            .filter(|wait_time| in_time(**wait_time))
            .count() as u64;
        Self {
            number,
            assignment: tuning.assignment(number),
            runs: trials.len() as u64,
            runs_within: runs.filter(|run| run.clone().all(in_time)).count() as u64,
            within,
            waited: Summary::new(&waited),
            share: within as f64 / waited.len().max(1) as f64,
            likely_ms: None,
            per_hour: None,
            bytes_per_entry: bytes_per_entry(trials.iter().copied()),
        }
    }

    /// Returns whether it appears to meet the target, according to its recoveries and the model.
    pub fn seems_to_meet(&self) -> bool {
        self.share >= MIN_SHARE
    }

    /// Returns the 95 % lower confidence bound for the share of recoveries that finish in time.
    pub fn on_time_lower_bound(&self) -> f64 {
        proportion::lower_bound(self.within, self.waited.n, 0.95)
    }
}

impl TuningResult {
    pub fn new(tuning: &Tuning) -> Self {
        if let Some(design) = &tuning.design {
            return Self::from_controlled(
                tuning,
                design,
                ControlledExperiment::new(tuning, design),
            );
        }
        let model = Model::fit(tuning);
        let tried = tried(tuning, model.as_ref());
        let meets =
            |setting: &SettingRuns| setting.seems_to_meet() && setting.waited.n >= MIN_RECOVERIES;
        let chosen = tried
            .iter()
            .rposition(|setting| meets(setting) && !contradicted(&tried, setting));
        let outcome = match (chosen, tried.first()) {
            (Some(_), _) => Outcome::Found,
            (None, Some(shortest)) if !shortest.seems_to_meet() => Outcome::Impossible,
            (None, _) => Outcome::Unsure,
        };
        Self {
            outcome,
            chosen,
            loss: loss(tuning),
            violations: violations(tuning),
            tried,
            model,
            ..Self::default()
        }
    }

    pub(super) fn from_controlled(
        tuning: &Tuning,
        design: &Design,
        experiment: ControlledExperiment,
    ) -> Self {
        let levels = experiment.tuned_levels(design);
        let variant_trials = |variant_index: usize| {
            let is_variant_trial = move |trial: &&Trial| matches!(trial.purpose, Some(Purpose::Recovery { variant, .. }) if variant == variant_index);
            tuning.trials.iter().filter(is_variant_trial)
        };
        let tried = Vec::from_iter(levels.iter().map(|(level, tested)| {
            let trials = Vec::from_iter(variant_trials(tested.variant));
            let has_settings =
                |trial: &&Trial| trial.cell.settings == design.variants[tested.variant];
            SettingRuns {
                assignment: super::controlled::name(
                    design,
                    experiment.factor(design),
                    tested.variant,
                    |_, value| value.to_owned(),
                )
                .replace('"', ""),
                likely_ms: Some(tested.p95_ms),
                per_hour: level
                    .interval
                    .map(|writes| 3_600.0 * design.writes_per_s / writes),
                bytes_per_entry: bytes_per_entry(tuning.trials.iter().filter(has_settings)),
                ..SettingRuns::new(tuning, level.number.unwrap_or_default(), &trials)
            }
        }));
        // A setting is only worth choosing for a shorter target if no longer interval is as fast.
        let mut choices: Vec<Choice> = Vec::new();
        for ((_, tested), tried) in levels.iter().zip(&tried).filter(|_| experiment.matters) {
            if let Some(per_hour) = tried
                .per_hour
                .filter(|_| tested.misses.iter().all(|miss| *miss == super::Miss::Rto))
            {
                choices.retain(|choice| choice.target_ms < tested.p95_ms);
                choices.push(Choice {
                    target_ms: tested.p95_ms,
                    assignment: tried.assignment.clone(),
                    per_hour,
                });
            }
        }
        let mut level_tuning = Tuning {
            trials: Vec::new(),
            ..tuning.clone()
        };
        for (level, tested) in &levels {
            for mut trial in variant_trials(tested.variant).cloned() {
                for recovery in &mut trial.repeat.recoveries {
                    recovery.age_entries = recovery
                        .age_entries
                        .or(tested.log)
                        .or(level.log.map(|log| log as u64));
                }
                level_tuning.trials.push(trial);
            }
        }
        let states = tuning
            .trials
            .iter()
            .filter(|trial| matches!(trial.purpose, Some(Purpose::State { .. })));
        level_tuning.trials.extend(states.cloned());
        let model = Model::fit(&level_tuning);
        let chosen = levels
            .iter()
            .position(|(_, tested)| Some(tested.variant) == experiment.chosen);
        let log = chosen
            .and_then(|at| levels[at].0.interval)
            .filter(|_| experiment.matters);
        Self {
            outcome: experiment.outcome,
            beyond: model
                .zip(log)
                .and_then(|(model, log)| Extrapolation::new(&level_tuning, &model, log)),
            off: None,
            loss: loss(tuning),
            violations: violations(tuning),
            controlled: Some(experiment),
            tried,
            chosen,
            model,
            choices,
        }
    }

    /// Like [`Self::new`], with the details that only the report needs.
    pub fn explained(tuning: &Tuning) -> Self {
        let result = Self::new(tuning);
        if result.controlled.is_some() {
            return result;
        }
        let choices = result.model.as_ref().map(|model| choices(tuning, model));
        Self {
            off: off(tuning),
            beyond: result
                .model
                .as_ref()
                .zip(result.chosen())
                .and_then(|(model, chosen)| {
                    Extrapolation::new(tuning, model, model.log_of(tuning.interval(chosen.number)))
                }),
            choices: choices.unwrap_or_default(),
            ..result
        }
    }

    pub fn chosen(&self) -> Option<&SettingRuns> {
        self.tried.get(self.chosen?)
    }

    /// Returns whether a shorter interval missed the target, in which case this one met it only by chance.
    pub fn contradicts(&self, setting: &SettingRuns) -> bool {
        contradicted(&self.tried, setting)
    }

    /// Returns the next longer interval that mostly misses the target. If there is none, it returns the next that is
    /// substantially longer, or else the next longer one.
    pub fn cheaper(&self) -> Option<&SettingRuns> {
        let at = self.chosen?;
        let rarer = self.tried.get(at + 1..)?;
        let min_number = self.tried[at].number.saturating_mul(3) / 2;
        let missing = rarer.iter().find(|setting| setting.share < 0.5);
        let substantially_longer = || rarer.iter().find(|setting| setting.number >= min_number);
        missing.or_else(substantially_longer).or(rarer.first())
    }

    /// Returns the settings between the chosen one and [`Self::cheaper`]. They meet the target too rarely to be chosen.
    pub fn unconfirmed(&self) -> &[SettingRuns] {
        let end = self.cheaper().map_or(0, |cheaper| cheaper.number);
        let rarer = self.chosen.map_or(&[][..], |at| &self.tried[at + 1..]);
        &rarer[..rarer.partition_point(|setting| setting.number < end)]
    }
}

fn violations(tuning: &Tuning) -> Vec<String> {
    let invalid = tuning.trials.iter().filter(|trial| {
        trial.repeat.valid == Validity::Invalid
            && !crate::analysis::sweep::is_allowed(&trial.cell, &trial.repeat)
    });
    invalid.map(|trial| trial.repeat.run.clone()).collect()
}

fn bytes_per_entry<'a>(trials: impl Iterator<Item = &'a Trial>) -> Option<f64> {
    let costs = trials.map(|trial| &trial.repeat.cost);
    let (entries, bytes) = costs.fold((0, 0), |(entries, bytes), cost| {
        (entries + cost.entries, bytes + cost.checkpoint_bytes)
    });
    (entries > 0 && bytes > 0).then(|| bytes as f64 / entries as f64)
}

fn contradicted(tried: &[SettingRuns], setting: &SettingRuns) -> bool {
    let misses = |other: &&SettingRuns| other.waited.n >= MIN_RECOVERIES && !other.seems_to_meet();
    let mut missing_settings = tried.iter().filter(misses);
    missing_settings.any(|other| other.number < setting.number)
}

fn tried(tuning: &Tuning, model: Option<&Model>) -> Vec<SettingRuns> {
    let target_trials = || tuning.trials_of_target();
    let numbers: BTreeSet<u64> = target_trials().filter_map(|trial| trial.number).collect();
    let limit = tuning.target.rto_ms.unwrap_or(f64::INFINITY);
    let settings = numbers.into_iter().map(|number| {
        let trials: Vec<&Trial> = target_trials()
            .filter(|trial| trial.number == Some(number) && !trial.repeat.recoveries.is_empty())
            .collect();
        let mut tried = SettingRuns::new(tuning, number, &trials);
        if let Some(model) = model {
            let interval = tuning.interval(number);
            let log = model.log_of(interval);
            let expected = MODEL_WEIGHT * model.share_within(limit, log);
            tried.share = (tried.within as f64 + expected) / (tried.waited.n as f64 + MODEL_WEIGHT);
            tried.likely_ms = Some(model.likely_ms(log));
            tried.per_hour = Some(per_hour(model, interval));
        }
        tried
    });
    settings.filter(|setting| setting.waited.n > 0).collect()
}

fn per_hour(model: &Model, interval: Interval) -> f64 {
    3_600.0 / model.seconds_of(interval)
}

/// Returns the mean relative error of predicting each run from the runs before it. A fit that included the run would
/// understate the error.
fn off(tuning: &Tuning) -> Option<f64> {
    let measure = tuning.measure();
    let mut earlier = Tuning {
        trials: Vec::new(),
        ..tuning.clone()
    };
    let mut errors = Vec::new();
    for trial in &tuning.trials {
        if trial.cell.scenario == tuning.after
            && let Some(model) = Model::fit(&earlier)
        {
            let pairs = trial.repeat.recoveries.iter().filter_map(|recovery| {
                let expected = model.expected_ms(log_length(tuning, trial, recovery)?);
                Some((measure.value_in(recovery)?.reading().known(), expected))
            });
            let (n, measured, expected) = pairs
                .fold((0, 0.0, 0.0), |(n, a, b), (measured_ms, expected_ms)| {
                    (n + 1, a + measured_ms, b + expected_ms)
                });
            if n > 0 {
                errors.push((expected / measured - 1.0f64).abs());
            }
        }
        earlier.trials.push(trial.clone());
    }
    crate::analysis::statistics::mean(&errors)
}

fn loss(tuning: &Tuning) -> Option<Loss> {
    let runs = tuning.trials.iter().filter(|trial| {
        trial.cell.scenario == Scenario::PowerLoss && !trial.repeat.recoveries.is_empty()
    });
    runs.fold(None, |sum: Option<Loss>, trial| {
        let sum = sum.unwrap_or_default();
        Some(Loss {
            runs: sum.runs + 1,
            acknowledged: sum.acknowledged + trial.repeat.acknowledged,
            lost: sum.lost + trial.repeat.lost,
            seconds: sum.seconds.max(trial.repeat.lost_span_seconds),
        })
    })
}

/// Returns the settings for other targets, for logs from a negligible length to twice the longest that was measured.
fn choices(tuning: &Tuning, model: &Model) -> Vec<Choice> {
    let from = model.longest / 100.0;
    let logs = (0..=CHOICES).map(|step| {
        let part = f64::from(step) / f64::from(CHOICES);
        from * 200f64.powf(part)
    });
    let numbers: BTreeSet<u64> = logs
        .filter_map(|log| model.setting_for(tuning, log))
        .collect();
    let choices = numbers.into_iter().map(|number| {
        let interval = tuning.interval(number);
        Choice {
            target_ms: model.likely_ms(model.log_of(interval)),
            assignment: tuning.assignment(number),
            per_hour: per_hour(model, interval),
        }
    });
    choices.collect()
}

impl Model {
    /// Returns the longest interval, rounded to two digits, whose log is at most `longest`. If a power loss loses
    /// everything since the last checkpoint, the RPO also bounds it.
    pub fn setting_for(&self, tuning: &Tuning, longest: f64) -> Option<u64> {
        let lost = match (tuning.target.rpo_s, tuning.durability) {
            (Some(seconds), Some(Durability::Checkpointed)) => seconds * self.write_per_s,
            _ => f64::INFINITY,
        };
        let number = self.number_of(tuning, longest.min(lost));
        let bounded = number.min(tuning.to as f64);
        (number >= tuning.from as f64).then(|| two_digits(bounded).max(tuning.from))
    }
}
