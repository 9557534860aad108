//! Plans a tuning that starts from the user's state size and write rate.
//!
//! The intervals depend only on the arguments, so that tunings with different seeds compare the same values. The speed of the
//! store decides how much is measured. If the time is short, the plan leaves out the other settings, the smaller states and
//! every other interval, in this order. Only then does it halve the state. What is not measured is extrapolated.

mod estimate;

use super::{Candidates, Changes, ENTRY_BYTES, HEADROOM, Layout, Speed, number_of};
use crate::run::prefill::VALUE;
use crate::spec::{Size, Span};
use itertools::Itertools;
use results::amounts::{count, size};
use results::sweep::Scenario;
use results::tune::{Design, Factor, Level, STATE_SIZE, Sizing, SmallerState, Tuning, two_digits};
use std::cmp::Reverse;
use std::time::Duration;
use systems::{IntervalSetting, Unit};

/// Share of its interval to which a log is filled before the crash.
pub const LOG_FILL: f64 = 0.97;
/// Maximum state of the final consistency check, which is an ordinary run and loads its own.
pub const MAX_CHECK_STATE_BYTES: u64 = 4 << 20;
/// A state is not reduced below this size.
const MIN_STATE_BYTES: u64 = 4 << 20;
/// Number of intervals besides the current one and the store's default. Five steps of 1, 3, 10 span two orders of magnitude.
const INTERVALS: usize = 5;
/// Shares of the time budget: one cycle of the longest interval at the write rate, and filling all logs at full speed.
const LONGEST_CYCLE_SHARE: f64 = 0.1;
const FILLING_SHARE: f64 = 0.45;
/// Share of the time budget for a checkpoint cycle that is awaited, because it cannot be hurried by writing faster.
pub const MAX_CYCLE_SHARE: f64 = 0.02;
/// The same for the second shortest interval.
const MAX_SECOND_CYCLE_SHARE: f64 = 0.06;
/// Average number of cycles until the end of one is found by watching.
pub const CYCLES_TO_ALIGN: f64 = 2.5;
/// Shares of the time budget for each variant's load at full speed and at the write rate.
const UNPACED_SHARE: f64 = 0.005;
const PACED_SHARE: f64 = 0.01;
/// A plan fits if this many rounds of recoveries end within this share of the time. One of the rounds accounts for the
/// warm restarts. The rest of the time is a reserve, because the estimates come from a small sample of the state.
const MIN_ROUNDS: f64 = 5.0;
const PLANNED_SHARE: f64 = 0.8;
/// Assumed memory of a server for each byte of its state.
const MEMORY_PER_BYTE: u64 = 2;

/// The measured speed of the store and the free resources of the machine.
#[derive(Clone, Copy)]
pub struct Capacity {
    pub speed: Speed,
    /// Speed of loading the base state.
    pub load_bytes_per_s: f64,
    /// Time that each byte of state adds to a cold restart.
    pub restart_s_per_byte: f64,
    /// Time that each byte adds afterwards, until the followers have caught up and the servers are idle.
    pub settling_s_per_byte: f64,
    /// Speed of restoring the files of a cluster from their copy.
    pub copy_bytes_per_s: f64,
    /// Size of a new data directory, and its growth for each byte of state.
    pub empty_bytes: u64,
    pub amplification: f64,
    /// Number of servers that share a machine.
    pub nodes: u64,
    pub is_clonable: bool,
    pub free_disk_bytes: u64,
    pub free_memory_bytes: u64,
}

pub struct Plan {
    pub design: Design,
    pub sizing: Sizing,
    /// Estimated time until there is a first answer.
    min_s: f64,
}

/// The optional parts of a plan, from the most complete to the least.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Scope {
    Everything,
    NoOtherSettings,
    NoPrediction,
    FewIntervals,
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

/// Returns the number of writes in one unit of an interval. A percentage refers to `checkpoint_bytes`.
pub fn writes_per_unit(unit: Unit, tuning: &Tuning, design: &Design, checkpoint_bytes: u64) -> f64 {
    let write_bytes = tuning.write_bytes;
    match unit {
        Unit::Bytes => writes_in(1, write_bytes),
        Unit::Percent => writes_in(checkpoint_bytes, write_bytes) / 100.0,
        Unit::Entries => 1.0,
        _ => design.writes_per_s,
    }
}

pub fn is_time(unit: Unit) -> bool {
    !matches!(unit, Unit::Entries | Unit::Bytes | Unit::Percent)
}

/// Returns the approximate number of writes in a log of `log_bytes`.
pub fn writes_in(log_bytes: u64, write_bytes: u64) -> f64 {
    log_bytes as f64 / (write_bytes + ENTRY_BYTES) as f64
}

/// Returns the log length, in writes, at which a variant with this interval and state is killed.
pub fn target_log(design: &Design, unit: Unit, interval: Option<f64>, state_bytes: u64) -> f64 {
    let mut max = design.writes as f64;
    if unit == Unit::Percent {
        max *= state_bytes as f64 / design.prefill_bytes as f64;
    }
    interval.map_or(max, |writes| max.min(LOG_FILL * writes))
}

/// Returns the variant with the longest interval. Its state is written first, and shows how many writes the others need.
pub fn longest_variant(design: &Design) -> Option<usize> {
    let tuned = design
        .factors
        .first()
        .filter(|factor| factor.unit.is_some())?;
    Some(tuned.levels.last()?.variant)
}

impl Planner<'_> {
    /// Returns the most complete plan that fits into the time, or why there is not enough disk space for it.
    pub fn plan(&self) -> Result<Plan, String> {
        let (capacity, is_fixed) = (self.capacity, self.design.fixed_prefill);
        let halved = |bytes: &u64| {
            Some(bytes / 2 / VALUE * VALUE)
                .filter(|half| *half >= MIN_STATE_BYTES && self.sizing.source.is_none())
        };
        let sizes = Vec::from_iter(std::iter::successors(Some(self.sizing.state_bytes), halved));
        let has_room = |plan: &Plan| {
            MEMORY_PER_BYTE * capacity.nodes * plan.design.prefill_bytes
                <= capacity.free_memory_bytes
                && (is_fixed || plan.sizing.disk_bytes <= capacity.free_disk_bytes)
        };
        // Of the plans for one size, the first with the longest log wins. Only the user's size is worth fewer intervals.
        let best = |bytes: &u64| {
            let is_users = is_fixed && *bytes == self.sizing.state_bytes;
            let fitting = |scope| {
                let plan = self.with(*bytes, scope);
                (has_room(&plan) && plan.min_s <= PLANNED_SHARE * self.tuning.left_s())
                    .then_some(plan)
            };
            let plans = [
                Scope::Everything,
                Scope::NoOtherSettings,
                Scope::NoPrediction,
            ]
            .into_iter()
            .filter_map(fitting);
            let longest = plans.min_by_key(|plan| Reverse(plan.design.writes));
            longest.or_else(|| fitting(Scope::FewIntervals).filter(|_| is_users))
        };
        // A reduced state needs further variants for its prediction, so it may take longer than the full one.
        let quickest = || {
            let [full, smallest] =
                [0, sizes.len() - 1].map(|at| self.with(sizes[at], Scope::FewIntervals));
            if has_room(&full) && full.min_s <= smallest.min_s {
                full
            } else {
                smallest
            }
        };
        let plan = sizes.iter().find_map(best).unwrap_or_else(quickest);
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

    fn with(&self, state_bytes: u64, scope: Scope) -> Plan {
        let (tuning, max_per_s) = (self.tuning, self.capacity.speed.most_per_s);
        let rate = tuning
            .aimed_per_s
            .min(two_digits(HEADROOM * max_per_s).max(2) as f64);
        let mut sizing = self.sizing.clone();
        if !self.design.fixed_prefill {
            sizing.state_bytes = state_bytes;
        }
        let budget_s = tuning.budget_s / f64::from(sizing.cluster_count());
        sizing.unpaced_writes = two_digits(UNPACED_SHARE * budget_s * max_per_s).max(100);
        sizing.paced_writes = two_digits(PACED_SHARE * budget_s * rate).max(100);
        let design = Design {
            prefill_bytes: state_bytes,
            writes_per_s: rate,
            variants: vec![Changes::new()],
            ..self.design.clone()
        };
        let mut layout = Layout { tuning, design };
        self.add_tuned_factor(&mut layout, scope);
        let is_predicted = self.design.values.is_empty()
            && tuning.after != Scenario::Lag
            && sizing.source.is_none();
        if state_bytes < sizing.state_bytes || is_predicted && scope < Scope::NoPrediction {
            sizing.smaller = add_smaller_states(&mut layout);
        }
        if scope == Scope::Everything && self.design.only.is_none() {
            for (key, values) in &self.candidates.others {
                if !self
                    .candidates
                    .intervals
                    .iter()
                    .any(|interval_setting| interval_setting.key == *key)
                {
                    layout.choice(key, values, &Changes::new());
                }
            }
        }
        let mut plan = Plan {
            design: layout.design,
            sizing,
            min_s: 0.0,
        };
        self.limit_logs(&mut plan);
        self.estimate(&mut plan);
        plan
    }

    fn add_tuned_factor(&self, layout: &mut Layout<'_>, scope: Scope) {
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
            return layout.choice(key, values, &Changes::new());
        }
        let per_unit = writes_per_unit(
            setting.unit,
            self.tuning,
            &layout.design,
            layout.design.prefill_bytes,
        );
        let mut values = user_values.clone();
        if values.is_empty() {
            let step = if scope == Scope::FewIntervals { 2 } else { 1 };
            let ladder = self.ladder(per_unit).into_iter().rev().step_by(step);
            values.extend(ladder.map(|number| setting.unit.text(number)));
            values.extend(self.sizing.store_default.clone());
        }
        // The current value comes first, so that it survives if another value has the same number.
        values.splice(0..0, layout.current_value(setting.key));
        values.sort_by_key(|value| number_of(setting, value).unwrap_or(u64::MAX));
        values.dedup_by_key(|value| number_of(setting, value));
        // States are written in the order of their variants, and the two extremes matter most.
        for value in values.first().into_iter().chain(values.last()) {
            layout.variant(&Changes::new(), setting.key, Some(value));
        }
        let levels = Vec::from_iter(values.into_iter().map(|value| {
            let number = number_of(setting, &value);
            Level {
                variant: layout.variant(&Changes::new(), setting.key, Some(&value)),
                screened: true,
                interval: number.map(|number| number as f64 * per_unit),
                log: None,
                number,
                value,
            }
        }));
        layout.design.factors.push(Factor {
            name: setting.key.to_owned(),
            unit: Some(setting.unit),
            levels,
        });
    }

    /// Returns consecutive numbers of the series 1, 3, 10, 30, ... that the setting accepts. Seconds have smaller steps, since
    /// few of them fit into a tuning.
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
        let series =
            (0..18).flat_map(|power| digits.iter().map(move |digit| digit * 10u64.pow(power)));
        let series =
            Vec::from_iter(series.filter(|number| (setting.from..=setting.to).contains(number)));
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
    fn logs(&self, plan: &Plan) -> Vec<(u64, f64)> {
        let log = |(bytes, interval)| {
            (
                bytes,
                target_log(&plan.design, self.setting.unit, interval, bytes),
            )
        };
        self.variants(plan).into_iter().map(log).collect()
    }

    /// Sets `design.writes`, the longest log, so that all logs can be written in their share of the time.
    fn limit_logs(&self, plan: &mut Plan) {
        let affordable = FILLING_SHARE * self.tuning.budget_s * self.capacity.speed.most_per_s;
        let min = plan.sizing.unpaced_writes + plan.sizing.paced_writes;
        let intervals = self
            .variants(plan)
            .into_iter()
            .filter_map(|(_, interval)| interval);
        plan.design.writes = (intervals.fold(0.0, f64::max).ceil() as u64).max(min);
        if is_time(self.setting.unit) {
            let budget_writes = self.tuning.budget_s * plan.design.writes_per_s;
            // Two intervals are needed to extrapolate to the others.
            let second = plan
                .design
                .factors
                .first()
                .and_then(|tuned| tuned.levels.get(1)?.interval);
            let second = second.filter(|writes| *writes <= MAX_SECOND_CYCLE_SHARE * budget_writes);
            let max = (MAX_CYCLE_SHARE * budget_writes).max(second.unwrap_or(0.0));
            plan.design.writes = plan.design.writes.min(max as u64);
        }
        // Every cluster gets as many writes as the longest log has.
        let clusters = plan.design.variants.len() as u64 * u64::from(plan.sizing.cluster_count());
        while plan.design.writes / 2 >= min && (clusters * plan.design.writes) as f64 > affordable {
            plan.design.writes /= 2;
        }
        let logs = self.logs(plan);
        for factor in plan
            .design
            .factors
            .iter_mut()
            .filter(|factor| factor.unit.is_some())
        {
            for level in &mut factor.levels {
                level.log = Some(logs[level.variant].1);
            }
        }
    }
}

/// Adds variants with a half and a quarter of the state, for the first and the last level of the tuned factor.
fn add_smaller_states(layout: &mut Layout<'_>) -> Vec<SmallerState> {
    let levels = layout
        .design
        .factors
        .first()
        .map_or(&[][..], |factor| &factor.levels);
    let ends = levels.first().into_iter().chain(levels.last());
    let ends = Vec::from_iter(ends.map(|level| level.variant).dedup());
    let states = [4, 2]
        .into_iter()
        .cartesian_product(ends)
        .map(|(divisor, full)| {
            let bytes = layout.design.prefill_bytes / divisor / VALUE * VALUE;
            let settings = layout.design.variants[full].clone();
            let variant = layout.variant(&settings, STATE_SIZE, Some(&Size(bytes).to_string()));
            SmallerState::new(variant, full, bytes)
        });
    states.collect()
}

impl Plan {
    /// Describes what will be measured and what will be extrapolated.
    pub fn lines(&self, tuning: &Tuning) -> Vec<String> {
        let Self { design, sizing, .. } = self;
        let measured = size(design.prefill_bytes);
        let mut lines = vec![format!(
            "plan: a state of {measured} at {} writes per second",
            count(design.writes_per_s as u64)
        )];
        if sizing.is_isolated {
            lines.push(
                "  one server is timed alone; if yours share a machine, pass --shared-machine"
                    .into(),
            );
        }
        if design.writes_per_s < tuning.aimed_per_s {
            let requested = count(tuning.aimed_per_s as u64);
            lines.push(format!(
                "  the store cannot sustain {requested} writes per second on this machine"
            ));
        }
        for factor in &design.factors {
            let mut values = factor.levels.iter().map(|level| &level.value);
            lines.push(format!(
                "  measured: {} = {}",
                factor.name,
                values.join(", ")
            ));
        }
        if !sizing.smaller.is_empty() {
            let mut sizes = sizing.smaller.iter().map(|state| size(state.bytes)).dedup();
            lines.push(format!(
                "  measured: states of {}, to predict larger ones",
                sizes.join(" and ")
            ));
        }
        for factor in &design.factors {
            let is_extrapolated = |level: &&Level| {
                let full = level
                    .interval
                    .map_or(f64::INFINITY, |writes| LOG_FILL * writes);
                level.log.is_some_and(|log| log < full)
            };
            let extrapolated = factor
                .levels
                .iter()
                .filter(is_extrapolated)
                .map(|level| &level.value)
                .join(", ");
            if !extrapolated.is_empty() {
                let (name, writes) = (&factor.name, count(design.writes));
                lines.push(format!(
                    "  extrapolated: {name} = {extrapolated}, from a log of {writes} writes"
                ));
            }
        }
        if design.prefill_bytes < sizing.state_bytes {
            lines.push(format!(
                "  extrapolated: your state of {}, which does not fit into the time (--for) or the memory",
                size(sizing.state_bytes)
            ));
        }
        lines.push(format!(
            "  needs about {} of disk space, and about {} for a first answer",
            size(sizing.disk_bytes),
            Span(Duration::from_secs((self.min_s / 60.0).ceil() as u64 * 60))
        ));
        lines
    }
}

#[cfg(test)]
mod tests;
