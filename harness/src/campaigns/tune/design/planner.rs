//! Lays out the variants of a tuning.
//!
//! The question that was asked comes first: the user's state, with the current interval and the longest one. Only these variants
//! must fit into the time, and only they decide how long a log can be. The state is halved, and the user's size predicted, if
//! even they do not fit. All other variants are refinements, which `steps` adds while time is left.
//!
//! The intervals depend only on the arguments, so that tunings with different seeds compare the same values.

use super::{
    Candidates, Capacity, HEADROOM, LOG_FILL, MAX_CYCLE_SHARE, is_time, number_of, target_log,
    writes_per_unit,
};
use crate::run::prefill::VALUE;
use crate::spec::Size;
use itertools::Itertools;
use results::amounts::size;
use results::sweep::Scenario;
use results::tune::{
    BASELINE, Design, Factor, Level, Method, STATE_SIZE, Sizing, SmallerState, Tuning, two_digits,
};
use systems::IntervalSetting;

/// A state is not reduced below this size.
const MIN_STATE_BYTES: u64 = 4 << 20;
/// Number of intervals besides the current one and the store's default. Five steps of 1, 3, 10 span two orders of magnitude.
const INTERVALS: usize = 5;
/// Shares of the time budget: one cycle of the longest interval at the write rate, and filling the first logs at full speed.
const LONGEST_CYCLE_SHARE: f64 = 0.1;
const FILLING_SHARE: f64 = 0.45;
/// Like [`MAX_CYCLE_SHARE`], for the second shortest interval.
const MAX_SECOND_CYCLE_SHARE: f64 = 0.06;
/// Shares of the time budget for each variant's load at full speed and at the write rate.
const UNPACED_SHARE: f64 = 0.005;
const PACED_SHARE: f64 = 0.01;
/// Number of rounds of recoveries that a first answer is assumed to need. One of them accounts for the warm restarts.
pub(super) const MIN_ROUNDS: f64 = 5.0;
/// Share of the time in which a size that the user did not ask for must have its first answer. The rest is a reserve, because
/// the estimates come from a small sample of the state.
pub(super) const PLANNED_SHARE: f64 = 0.8;
/// A log is extrapolated from intervals of at most this share of its length, as the test of the fit requires.
const MAX_TRAINING_SHARE: f64 = 2.0 / 3.0;
/// The smaller states of a prediction, as divisors of the measured one.
const STATE_DIVISORS: [u64; 2] = [4, 2];
/// The load of a trial that is a whole run takes this share of the time budget, within these bounds.
const RUN_SHARE: f64 = 1.0 / 30.0;
const MIN_RUN_S: f64 = 8.0;
const MAX_RUN_S: f64 = 120.0;
/// A smaller state than this predicts nothing about larger ones.
const MIN_PREDICTING_BYTES: u64 = 1 << 20;
/// Assumed memory of a server for each byte of its state.
const MEMORY_PER_BYTE: u64 = 2;

pub struct Plan {
    pub design: Design,
    pub sizing: Sizing,
    /// Estimated time until there is a first answer, with all clusters of each variant.
    pub planned_s: f64,
    /// The same with one cluster for each variant, to which a tuning falls back if it is short of time.
    pub min_s: f64,
    /// Estimated disk space for each further variant.
    pub variant_bytes: u64,
}

pub struct Planner<'a> {
    pub tuning: &'a Tuning,
    /// The design and the sizing, with only the user's choices filled in.
    pub design: &'a Design,
    pub sizing: &'a Sizing,
    pub setting: IntervalSetting,
    pub candidates: &'a Candidates,
    pub capacity: Capacity,
}

impl Planner<'_> {
    /// Returns the plan with the largest state that has a first answer in time, or why there is not enough disk space for it.
    pub fn plan(&self) -> Result<Plan, String> {
        let requested_bytes = self.sizing.state_bytes;
        if self.design.method == Method::Runs {
            return Ok(self.with(requested_bytes));
        }
        let (capacity, left_s) = (self.capacity, self.tuning.left_s());
        let halved = |bytes: &u64| {
            Some(bytes / 2 / VALUE * VALUE)
                .filter(|half| *half >= MIN_STATE_BYTES && self.sizing.source.is_none())
        };
        let sizes = Vec::from_iter(std::iter::successors(Some(requested_bytes), halved));
        let has_memory = |plan: &Plan| {
            MEMORY_PER_BYTE * capacity.nodes * plan.design.prefill_bytes
                <= capacity.free_memory_bytes
        };
        let fits = |plan: &Plan| {
            let has_disk = plan.sizing.disk_bytes <= capacity.free_disk_bytes;
            if !self.design.fixed_prefill {
                has_disk && plan.planned_s <= PLANNED_SHARE * left_s
            } else if plan.design.prefill_bytes < requested_bytes {
                has_disk && plan.min_s <= PLANNED_SHARE * left_s
            } else {
                // A measurement is worth more than a prediction, even without a reserve.
                plan.min_s <= left_s
            }
        };
        // A reduced state needs further variants for its prediction, so it may take longer than the full one.
        let quickest = || {
            let [full, smallest] = [0, sizes.len() - 1].map(|at| self.with(sizes[at]));
            if has_memory(&full) && full.min_s <= smallest.min_s {
                full
            } else {
                smallest
            }
        };
        let plan = (sizes.iter().map(|bytes| self.with(*bytes)))
            .find(|plan| has_memory(plan) && fits(plan))
            .unwrap_or_else(quickest);
        if plan.sizing.disk_bytes > capacity.free_disk_bytes {
            return Err(format!(
                "tuning a state of {} needs about {} of disk space, but only {} is free. Free some space, pass --runs with a \
                 directory on a larger disk, or reduce --state",
                size(plan.design.prefill_bytes),
                size(plan.sizing.disk_bytes),
                size(capacity.free_disk_bytes)
            ));
        }
        Ok(plan)
    }

    fn with(&self, state_bytes: u64) -> Plan {
        let (tuning, max_per_s) = (self.tuning, self.capacity.speed.most_per_s);
        let rate = tuning
            .aimed_per_s
            .min(two_digits(HEADROOM * max_per_s).max(2) as f64);
        let mut sizing = self.sizing.clone();
        if !self.design.fixed_prefill {
            sizing.state_bytes = state_bytes;
        }
        if self.design.method == Method::Restarts {
            let budget_s = tuning.budget_s / f64::from(sizing.cluster_count());
            let max = self.fixed_writes().map_or(u64::MAX, |writes| writes / 4);
            let writes =
                |share: f64, rate: f64| two_digits(share * budget_s * rate).min(max).max(100);
            sizing.max_writes_per_s = Some(max_per_s);
            sizing.unpaced_writes = writes(UNPACED_SHARE, max_per_s);
            sizing.paced_writes = writes(PACED_SHARE, rate);
        }
        let mut design = Design {
            prefill_bytes: state_bytes,
            writes_per_s: rate,
            variants: vec![Default::default()],
            ..self.design.clone()
        };
        self.add_tuned_factor(&mut design);
        let mut plan = Plan {
            design,
            sizing,
            planned_s: 0.0,
            min_s: 0.0,
            variant_bytes: 0,
        };
        self.choose_first(&mut plan);
        // Runs are too slow for more variants, and keep no copies of a state.
        if self.design.method == Method::Restarts {
            self.add_other_variants(&mut plan);
        }
        let logs = self.logs(&plan);
        for factor in &mut plan.design.factors {
            for level in factor.levels.iter_mut().filter(|_| factor.unit.is_some()) {
                level.log = Some(logs[level.variant].1);
            }
        }
        self.estimate(&mut plan);
        plan
    }

    /// Chooses the levels of the tuned factor that give the first answer, and the longest log that they leave time for.
    fn choose_first(&self, plan: &mut Plan) {
        let tuned = plan.design.factors.first();
        let levels = tuned.map_or(Vec::new(), |factor| factor.levels.clone());
        let others = Vec::from_iter(levels.iter().filter(|level| level.variant != BASELINE));
        let is_ladder = tuned.is_some_and(|factor| factor.unit.is_some())
            && self.design.values.is_empty()
            && self.design.method == Method::Restarts;
        let (Some(&shortest), Some(longest), true) = (others.first(), levels.last(), is_ladder)
        else {
            plan.sizing.first = Vec::from_iter(0..plan.design.variants.len());
            plan.design.writes = self.longest_log(plan, plan.sizing.first.len());
            return;
        };
        let opposite = if longest.variant == BASELINE {
            shortest
        } else {
            longest
        };
        plan.sizing.first = vec![BASELINE, opposite.variant];
        plan.design.writes = self.longest_log(plan, 2);

        let fits = |level: &Level, writes: f64| {
            (level.interval).is_some_and(|interval| LOG_FILL * interval <= writes)
        };
        let current = levels.iter().find(|level| level.variant == BASELINE);
        if current.is_some_and(|level| !fits(level, plan.design.writes as f64)) {
            // The log of the current interval cannot be filled, so it is extrapolated from two shorter ones.
            plan.design.writes = self.longest_log(plan, 3);
            let max_writes = MAX_TRAINING_SHARE * plan.design.writes as f64;
            let second = others[1..].iter().rfind(|level| fits(level, max_writes));
            let second = second.or(others.get(1)).map(|level| level.variant);
            plan.sizing.first =
                Vec::from_iter([BASELINE, shortest.variant].into_iter().chain(second));
        }
    }

    /// Adds the smaller states and the other settings. They come first only if the user's size has to be predicted.
    fn add_other_variants(&self, plan: &mut Plan) {
        let Plan { design, sizing, .. } = plan;
        let is_reduced = design.prefill_bytes < sizing.state_bytes;
        let is_predicted = self.design.values.is_empty()
            && self.tuning.after != Scenario::Lag
            && sizing.source.is_none()
            && design.prefill_bytes >= MIN_PREDICTING_BYTES;
        if is_reduced || is_predicted {
            sizing.smaller = add_smaller_states(design, sizing);
        }
        if is_reduced {
            let smaller = sizing.smaller.iter().map(|state| state.variant);
            sizing.first.extend(smaller);
        }
        if self.design.only.is_none() {
            for (key, values) in &self.candidates.others {
                let mut intervals = self.candidates.intervals.iter();
                if intervals.all(|interval| interval.key != *key) {
                    add_choice(design, key, values);
                }
            }
        }
    }

    /// Returns the writes that every variant gets on top of its state, if `--writes` or the length of a run fixes them.
    fn fixed_writes(&self) -> Option<u64> {
        let (design, tuning) = (self.design, self.tuning);
        if let Some(writes) = design.fixed_writes {
            let keys = if design.fixed_prefill {
                design.prefill_bytes / VALUE
            } else {
                0
            };
            return Some(writes.saturating_sub(keys).max(1));
        }
        let run_s = (RUN_SHARE * tuning.budget_s).clamp(MIN_RUN_S, MAX_RUN_S);
        (design.method == Method::Runs).then_some((run_s * tuning.aimed_per_s) as u64)
    }

    fn add_tuned_factor(&self, design: &mut Design) {
        let (setting, user_values) = (&self.setting, &self.design.values);
        if let Some(key) = self
            .design
            .only
            .as_deref()
            .filter(|key| *key != setting.key)
        {
            let suggested = self
                .candidates
                .others
                .iter()
                .find(|(other, _)| *other == key);
            let values = suggested
                .filter(|_| user_values.is_empty())
                .map_or(user_values, |(_, values)| values);
            return add_choice(design, key, values);
        }
        let per_unit = writes_per_unit(setting.unit, self.tuning, design, design.prefill_bytes);
        let mut values = user_values.clone();
        if values.is_empty() {
            let step = if design.method == Method::Runs { 2 } else { 1 };
            let ladder = self.ladder(per_unit).into_iter().rev().step_by(step);
            values.extend(ladder.map(|number| setting.unit.text(number)));
            if self.fixed_writes().is_none() {
                values.extend(self.sizing.store_default.clone());
            }
        }
        // The current value comes first, so that it survives if another value has the same number.
        values.splice(0..0, design.settings.get(setting.key).cloned());
        values.sort_by_key(|value| number_of(setting, value).unwrap_or(u64::MAX));
        values.dedup_by_key(|value| number_of(setting, value));
        let levels = Vec::from_iter(values.into_iter().map(|value| {
            let number = number_of(setting, &value);
            Level {
                variant: add_variant(design, BASELINE, setting.key, &value),
                screened: true,
                interval: number.map(|number| number as f64 * per_unit),
                log: None,
                number,
                value,
            }
        }));
        design.factors.push(Factor {
            name: setting.key.to_owned(),
            unit: Some(setting.unit),
            levels,
        });
    }

    /// Returns consecutive numbers of the series 1, 3, 10, 30, ... that the setting accepts. Seconds have smaller steps, since
    /// few of them fit into a tuning. The series starts at the setting's minimum.
    fn ladder(&self, writes_per_unit: f64) -> Vec<u64> {
        let (tuning, setting) = (self.tuning, &self.setting);
        let default = self
            .sizing
            .store_default
            .as_ref()
            .and_then(|value| number_of(setting, value));
        let nominal = LONGEST_CYCLE_SHARE * tuning.budget_s * tuning.aimed_per_s / writes_per_unit;
        // A slow store gets shorter intervals. Otherwise most of them would be extrapolated.
        let reachable =
            FILLING_SHARE * tuning.budget_s * self.capacity.speed.most_per_s / writes_per_unit;
        let reachable = reachable / f64::from(self.sizing.cluster_count());
        let (longest, digits): (_, &[u64]) = if is_time(setting.unit) {
            (MAX_CYCLE_SHARE * tuning.budget_s, &[1, 2, 3, 5])
        } else {
            (
                nominal.max(default.unwrap_or(0) as f64).min(reachable),
                &[1, 3],
            )
        };
        // With fixed writes, a checkpoint must still precede the longest log.
        let longest = self
            .fixed_writes()
            .map_or(longest, |writes| writes as f64 / 2.0 / writes_per_unit);
        let series =
            (0..18).flat_map(|power| digits.iter().map(move |digit| digit * 10u64.pow(power)));
        let series = series.filter(|number| (setting.from..=setting.to).contains(number));
        let series = Vec::from_iter([setting.from.max(1)].into_iter().chain(series).dedup());
        let end = series.partition_point(|number| *number as f64 <= longest);
        series
            .into_iter()
            .skip(end.saturating_sub(INTERVALS))
            .take(INTERVALS)
            .collect()
    }

    /// Returns the state size and the interval, in writes, of each variant.
    fn variants(&self, plan: &Plan) -> Vec<(u64, Option<f64>)> {
        let (design, setting) = (&plan.design, &self.setting);
        let variants = design
            .variants
            .iter()
            .enumerate()
            .map(|(variant, changes)| {
                let smaller = plan
                    .sizing
                    .smaller
                    .iter()
                    .find(|state| state.variant == variant);
                let bytes = smaller.map_or(design.prefill_bytes, |state| state.bytes);
                let value = changes
                    .get(setting.key)
                    .or(design.settings.get(setting.key));
                let per_unit = writes_per_unit(setting.unit, self.tuning, design, bytes);
                let number = value.and_then(|value| number_of(setting, value));
                (bytes, number.map(|number| number as f64 * per_unit))
            });
        variants.collect()
    }

    /// Returns the state size and the planned log length of each variant.
    pub(super) fn logs(&self, plan: &Plan) -> Vec<(u64, f64)> {
        let log = |(bytes, interval)| {
            (
                bytes,
                target_log(&plan.design, self.setting.unit, interval, bytes),
            )
        };
        self.variants(plan).into_iter().map(log).collect()
    }

    /// Returns the longest log, in writes, with which this many levels can be built in their share of the time.
    fn longest_log(&self, plan: &Plan, levels: usize) -> u64 {
        if let Some(writes) = self.fixed_writes() {
            return writes;
        }
        let Plan { design, sizing, .. } = plan;
        let min = sizing.unpaced_writes + sizing.paced_writes;
        let intervals = self
            .variants(plan)
            .into_iter()
            .filter_map(|(_, interval)| interval);
        let mut writes = (intervals.fold(0.0, f64::max).ceil() as u64).max(min);
        if is_time(self.setting.unit) {
            let budget_writes = self.tuning.budget_s * design.writes_per_s;
            // Two intervals are needed to extrapolate to the others.
            let second = (design.factors.first())
                .and_then(|tuned| tuned.levels.get(1)?.interval)
                .filter(|writes| *writes <= MAX_SECOND_CYCLE_SHARE * budget_writes);
            let max = (MAX_CYCLE_SHARE * budget_writes).max(second.unwrap_or(0.0));
            writes = writes.min(max as u64);
        }
        let smaller = if design.prefill_bytes < sizing.state_bytes {
            STATE_DIVISORS.len() * levels.min(2)
        } else {
            0
        };
        // Every cluster gets as many writes as the longest log has.
        let clusters = (levels + smaller) as f64 * f64::from(sizing.cluster_count());
        let affordable = FILLING_SHARE * self.tuning.budget_s * self.capacity.speed.most_per_s;
        while writes / 2 >= min && clusters * writes as f64 > affordable {
            writes /= 2;
        }
        writes
    }
}

/// Adds variants with a half and a quarter of the state, for the two extremes among the levels that come first.
fn add_smaller_states(design: &mut Design, sizing: &Sizing) -> Vec<SmallerState> {
    let levels = design
        .factors
        .iter()
        .take(1)
        .flat_map(|tuned| &tuned.levels);
    let first = levels
        .map(|level| level.variant)
        .filter(|variant| sizing.is_first(*variant));
    let first = Vec::from_iter(first);
    let ends = first.first().into_iter().chain(first.last()).dedup();
    let states = STATE_DIVISORS
        .into_iter()
        .cartesian_product(Vec::from_iter(ends.copied()))
        .map(|(divisor, full)| {
            let bytes = design.prefill_bytes / divisor / VALUE * VALUE;
            let variant = add_variant(design, full, STATE_SIZE, &Size(bytes).to_string());
            SmallerState::new(variant, full, bytes)
        });
    states.collect()
}

/// Returns the variant that differs from `base` in one setting, and adds it if it is new.
fn add_variant(design: &mut Design, base: usize, key: &str, value: &str) -> usize {
    let mut changes = design.variants[base].clone();
    if design
        .settings
        .get(key)
        .is_none_or(|current| current != value)
    {
        changes.insert(key.to_owned(), value.to_owned());
    }
    let known = design.variants.iter().position(|known| *known == changes);
    known.unwrap_or_else(|| {
        design.variants.push(changes);
        design.variants.len() - 1
    })
}

/// Adds a factor that compares each value with the current one.
fn add_choice(design: &mut Design, key: &str, values: &[String]) {
    let level = |value: &str, variant| Level {
        value: value.to_owned(),
        variant,
        screened: true,
        ..Level::default()
    };
    let mut levels = vec![level(
        design.settings.get(key).map_or("default", String::as_str),
        BASELINE,
    )];
    for value in values {
        if *value != levels[0].value {
            levels.push(level(value, add_variant(design, BASELINE, key, value)));
        }
    }
    if levels.len() > 1 {
        design.factors.push(Factor {
            name: key.to_owned(),
            unit: None,
            levels,
        });
    }
}
