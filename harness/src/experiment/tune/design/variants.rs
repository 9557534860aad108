//! Chooses the values that a tuning compares.

use super::planner::Planner;
use crate::experiment::crash::intervals::{LOG_FILL, is_time, writes_per_unit};
use crate::run::load::prefill::VALUE;
use crate::spec::Size;
use itertools::Itertools;
use results::experiment::{BASELINE, Design, STATE_SIZE, SmallerState};
use std::collections::HashMap;
use systems::Unit;

/// Number of intervals besides the current one. Five steps of 1, 3, 10 span two orders of magnitude.
const OTHER_INTERVALS: usize = 4;
/// The reserve is this many steps below the shortest interval.
const RESERVE_STEPS: usize = 2;
/// The smaller states of a prediction, as divisors of the measured one.
const STATE_DIVISORS: [u64; 2] = [4, 2];

impl Planner<'_> {
    /// Adds the variants along the axis, and repeats them for each further curve. Returns the variant that is kept in reserve.
    /// The intervals go up to the share `reach` of the longest log.
    pub(super) fn add_variants(&self, design: &mut Design, reach: f64) -> Option<usize> {
        let (axis, mut reserve) = (&self.plan.axis, None);
        if axis == self.setting.key {
            reserve = self.add_intervals(design, reach);
        } else {
            let suggested = self.suggestions.iter().find(|(key, _)| key == axis);
            let values = match suggested {
                Some((_, values)) if self.plan.values.is_empty() => values,
                _ => &self.plan.values,
            };
            let current = self
                .plan
                .settings
                .get(axis)
                .map_or("default", String::as_str);
            let others = values.iter().filter(|value| *value != current);
            self.vary(design, axis, others.map(|value| (BASELINE, value.clone())));
        }
        if let Some((key, values)) = &self.plan.curves {
            let on_axis = (0..design.variants.len()).filter(|variant| Some(*variant) != reserve);
            self.vary(design, key, on_axis.cartesian_product(values.clone()));
        }
        reserve
    }

    fn add_intervals(&self, design: &mut Design, reach: f64) -> Option<usize> {
        let setting = &self.setting;
        let per_unit = writes_per_unit(setting.unit, self.plan, design, design.prefill_bytes);
        let writes_per_s = design.writes_per_s;
        let number_of = |value: &String| setting.number(value, writes_per_s);
        let current = self.plan.settings.get(setting.key).cloned();
        let (mut values, mut reserve) = (self.plan.values.clone(), None);
        if values.is_empty() {
            let current = current.as_ref().and_then(number_of);
            // With fixed writes, a checkpoint must still precede the longest log.
            let reachable = design.writes as f64
                / per_unit
                / if self.plan.fixed_writes.is_some() {
                    2.0
                } else {
                    LOG_FILL
                };
            if self.experiment.is_quick {
                // Shorter intervals are quickest to measure, and every second one of them spans the same range.
                let below_current = current.map_or(reachable, |number| number as f64);
                let (ladder, _) = self.ladder(current, below_current.min(reachable));
                let alternate = ladder.into_iter().step_by(2);
                values.extend(alternate.map(|number| setting.unit.text(number)));
            } else {
                let (ladder, below) = self.ladder(current, reach * reachable);
                values.extend(ladder.into_iter().map(|number| setting.unit.text(number)));
                reserve = below.map(|number| setting.unit.text(number));
            }
            if self.plan.fixed_writes.is_none() {
                values.extend(self.plan.store_default.clone());
            }
        }
        // The current value comes first, so that it survives if another value has the same number.
        let mut values = Vec::from_iter(current.into_iter().chain(values).chain(reserve.clone()));
        values.sort_by_key(|value| number_of(value).unwrap_or(u64::MAX));
        // Save points with one interval differ at other write rates, and a duration is rounded, so the user's own values all stay.
        let is_number_exact = !matches!(
            setting.unit,
            Unit::SecondsAndChanges | Unit::SecondsWithUnit
        );
        if is_number_exact || self.plan.values.is_empty() {
            values.dedup_by_key(|value| number_of(value));
        }
        design.unit = Some(setting.unit);
        let mut reserved = None;
        let from_baseline = values.iter().map(|value| (BASELINE, value.clone()));
        let variants = self.vary(design, setting.key, from_baseline);
        for (value, variant) in values.into_iter().zip(variants) {
            if Some(&value) == reserve.as_ref() {
                reserved = Some(variant);
            }
            let number = number_of(&value);
            design.intervals.insert(value, number);
        }
        reserved
    }

    /// Returns the intervals around the current one, and a shorter one for the case that none of them meets the targets. They are
    /// shifted down so that their logs can be filled.
    fn ladder(&self, current: Option<u64>, reachable: f64) -> (Vec<u64>, Option<u64>) {
        let setting = &self.setting;
        let decades = |digits: &'static [u64]| {
            (0..18).flat_map(move |power| digits.iter().map(move |digit| digit * 10u64.pow(power)))
        };
        let series: Vec<u64> = match setting.unit {
            unit if unit.is_size() => (0..60).map(|power| 1 << power).collect(),
            // Few long cycles fit into a tuning.
            unit if is_time(unit) => decades(&[1, 2, 3, 5]).collect(),
            _ => decades(&[1, 3]).collect(),
        };
        let allowed = series
            .into_iter()
            .filter(|number| (setting.from..=setting.to).contains(number));
        let series = Vec::from_iter(
            [setting.from.max(1)]
                .into_iter()
                .chain(allowed)
                .dedup()
                .filter(|number| Some(*number) != current),
        );
        let centered = series
            .partition_point(|number| current.is_none_or(|current| *number < current))
            + OTHER_INTERVALS / 2;
        let end = centered.min(series.partition_point(|number| *number as f64 <= reachable));
        let start = end.min(series.len()).saturating_sub(OTHER_INTERVALS);
        let reserve = series
            .get(start.saturating_sub(RESERVE_STEPS))
            .filter(|number| start > 0 && current.is_none_or(|current| **number < current));
        (
            series
                .iter()
                .copied()
                .skip(start)
                .take(OTHER_INTERVALS)
                .collect(),
            reserve.copied(),
        )
    }

    /// Adds copies of these variants with a half and a quarter of the state.
    pub(super) fn add_smaller_states(&self, design: &mut Design, variants: &[usize]) {
        for divisor in STATE_DIVISORS {
            let bytes = design.prefill_bytes / divisor / VALUE * VALUE;
            let sizes = variants.iter().map(|full| (*full, Size(bytes).to_string()));
            let smaller = self.vary(design, STATE_SIZE, sizes);
            for (variant, &full) in smaller.into_iter().zip(variants) {
                design.smaller.push(SmallerState {
                    variant,
                    full,
                    bytes,
                });
            }
        }
    }

    /// Returns, for each pair of a variant and a value of `key`, the variant that differs only in that value. Adds those that are new.
    fn vary(
        &self,
        design: &mut Design,
        key: &str,
        pairs: impl Iterator<Item = (usize, String)>,
    ) -> Vec<usize> {
        let mut positions: HashMap<_, usize> = design.variants.iter().cloned().zip(0..).collect();
        let varied = pairs.map(|(base, value)| {
            let mut changes = design.variants[base].clone();
            if self.plan.settings.get(key) != Some(&value) {
                changes.insert(key.to_owned(), value);
            }
            *positions.entry(changes).or_insert_with_key(|changes| {
                design.variants.push(changes.clone());
                design.variants.len() - 1
            })
        });
        varied.collect()
    }
}
