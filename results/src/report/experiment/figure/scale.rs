//! The axes of the figure, as coordinates of plotters.

use plotters::coord::ranged1d::{DefaultFormatting, KeyPointHint, Ranged};
use std::ops::Range;

/// A logarithmic axis has at most this many ticks.
const MAX_TICKS: usize = 7;

/// An axis with fixed ticks. One type serves all panels, so that plotters' charts are instantiated once.
#[derive(Clone, Debug)]
pub(in crate::report::experiment) struct Scale {
    pub range: Range<f64>,
    pub ticks: Vec<f64>,
    is_logarithmic: bool,
}

impl Scale {
    /// Returns an axis with a tick at each of `count` places, and room for `extra` more.
    pub(crate) fn places(count: usize, extra: f64) -> Self {
        Self {
            range: -0.5..count as f64 - 0.5 + extra,
            ticks: (0..count).map(|place| place as f64).collect(),
            is_logarithmic: false,
        }
    }

    /// Returns a linear axis from just below 0 to just above `max`.
    pub(crate) fn linear(max: f64) -> Self {
        if max <= 0.0 {
            return Self {
                range: -0.3..1.0,
                ticks: vec![0.0],
                is_logarithmic: false,
            };
        }
        let step = series(max / 4.0, 10.0 * max, &[1.0, 2.0, 5.0])[0];
        let ticks = (0..)
            .map(|tick| f64::from(tick) * step)
            .take_while(|tick| *tick <= 1.15 * max);
        Self {
            range: -0.08 * max..1.15 * max,
            ticks: ticks.collect(),
            is_logarithmic: false,
        }
    }

    /// Returns a logarithmic axis that includes the positive values, or 1 if there are none.
    pub(crate) fn logarithmic(values: impl Iterator<Item = f64>) -> Self {
        let values = Vec::from_iter(values.filter(|value| *value >= 1e-6));
        let extreme =
            |choose: fn(f64, f64) -> f64| values.iter().copied().reduce(choose).unwrap_or(1.0);
        let range = extreme(f64::min) / 1.5..extreme(f64::max) * 1.5;
        let choices: [&[f64]; 3] = [&[1.0, 1.5, 2.0, 3.0, 5.0, 7.0], &[1.0, 2.0, 5.0], &[1.0]];
        let all = choices.map(|digits| series(range.start, range.end, digits));
        let ticks = all
            .iter()
            .find(|ticks| ticks.len() <= MAX_TICKS)
            .unwrap_or(&all[2])
            .clone();
        Self {
            range,
            ticks,
            is_logarithmic: true,
        }
    }
}

/// Returns the multiples of powers of ten by these digits, from `min` to `max`.
fn series(min: f64, max: f64, digits: &[f64]) -> Vec<f64> {
    let powers = min.log10().floor() as i32..=max.log10().ceil() as i32;
    let all = powers.flat_map(|power| digits.iter().map(move |digit| digit * 10f64.powi(power)));
    all.filter(|value| (min..=max).contains(value)).collect()
}

impl Ranged for Scale {
    type FormatOption = DefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, (from, to): (i32, i32)) -> i32 {
        let Range { start, end } = self.range;
        let value = value.clamp(start, end);
        let share = if self.is_logarithmic {
            (value / start).ln() / (end / start).ln()
        } else {
            (value - start) / (end - start)
        };
        from + (share * f64::from(to - from)).round() as i32
    }

    fn key_points<Hint: KeyPointHint>(&self, hint: Hint) -> Vec<f64> {
        if hint.weight().allow_light_points() {
            Vec::new()
        } else {
            self.ticks.clone()
        }
    }

    fn range(&self) -> Range<f64> {
        self.range.clone()
    }
}
