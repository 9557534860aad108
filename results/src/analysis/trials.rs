//! Controlled trials, as used by tunings, comparisons and sweeps.
//!
//! Trials run in *rounds*. A round runs each variant once, with the same [`seed`] and in a random [`order`], so that
//! changes in the machine's performance affect all variants equally (Abedi and Brecht, ICPE 2017). Comparing two
//! variants within each round gives an [`Effect`].

use crate::analysis::statistics::random::Random;
use crate::analysis::statistics::{mean, student, variance};
use serde::{Deserialize, Serialize};

/// Confidence level of an effect's interval. It exceeds the usual 95 % because a report has several effects, and they
/// are tested repeatedly.
pub(crate) const CONFIDENCE: f64 = 0.99;
/// Minimum number of pairs to estimate an effect. Settling one takes at least [`SUFFICIENT_PAIRS`].
pub const MIN_PAIRS: usize = 3;
pub const SUFFICIENT_PAIRS: usize = 8;
/// A difference below this fraction of the metric is negligible, even if it is statistically significant.
const NEGLIGIBLE: f64 = 0.05;

/// Returns the seed of all trials of a round, which is short enough to type.
pub fn seed(series_seed: u64, round: u32) -> u64 {
    Random::new(series_seed ^ (u64::from(round) << 32)).next_u64() % 1_000_000_000
}

/// Returns the variants in the order in which a round runs them.
pub fn order<T>(series_seed: u64, round: u32, variants: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut variants = Vec::from_iter(variants);
    Random::new(seed(series_seed, round)).shuffle(&mut variants);
    variants
}

/// The effect of changing one factor on one metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Effect {
    /// The factor that was changed. `from` and `to` are its two values.
    pub of: String,
    pub from: String,
    pub to: String,
    /// The metric, including its unit, such as `recovery_ms`.
    pub on: String,
    /// Mean of the metric with `from`, over the pairs that remain after trimming.
    pub before: f64,
    /// Increase of the metric with `to`. `low` and `high` are its confidence interval.
    pub difference: f64,
    pub low: f64,
    pub high: f64,
    pub pairs: usize,
    pub finding: Finding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Finding {
    /// The interval excludes zero, and the difference is large enough to matter.
    Differs,
    /// The whole interval is close to zero.
    Negligible,
    /// No difference was shown, but the interval still includes differences that would matter.
    NotShown,
}

impl Effect {
    /// Estimates an effect from one pair of measurements per round. Differences below `resolution` cannot be detected.
    ///
    /// The estimate is the 20 % trimmed mean of the paired differences (Tukey and McLaughlin 1963), so that an extra
    /// election or a machine stall neither creates nor hides an effect.
    pub fn estimate(
        [of, from, to]: [&str; 3],
        on: &str,
        pairs: &[(f64, f64)],
        resolution: f64,
    ) -> Option<Self> {
        let n = pairs.len();
        if n < MIN_PAIRS {
            return None;
        }
        let mut pairs = pairs.to_vec();
        pairs.sort_by(|a, b| (a.1 - a.0).total_cmp(&(b.1 - b.0)));
        let (baselines, differences): (Vec<f64>, Vec<f64>) =
            pairs.iter().map(|(from, to)| (from, to - from)).unzip();
        let trimmed = if n < SUFFICIENT_PAIRS { 0 } else { n / 5 };
        let retained = &differences[trimmed..n - trimmed];
        let winsorised = Vec::from_iter(
            differences
                .iter()
                .map(|delta| delta.clamp(retained[0], retained[retained.len() - 1])),
        );
        let (difference, retained_count) = (mean(retained)?, retained.len() as f64);
        let error = (variance(&winsorised)? * (n - 1) as f64
            / (retained_count * (retained_count - 1.0)))
            .sqrt();
        let half_width = error * student::quantile(0.5 + CONFIDENCE / 2.0, retained_count - 1.0);
        let before = mean(&baselines[trimmed..n - trimmed])?;
        let margin = (NEGLIGIBLE * before.abs()).max(resolution);
        Some(Self {
            of: of.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
            on: on.to_owned(),
            before,
            difference,
            low: difference - half_width,
            high: difference + half_width,
            pairs: n,
            finding: match difference.abs() {
                size if size > half_width && size >= margin => Finding::Differs,
                size if size + half_width <= 2.0 * margin => Finding::Negligible,
                _ => Finding::NotShown,
            },
        })
    }

    pub fn differs(&self) -> bool {
        self.finding == Finding::Differs
    }

    /// Returns the largest absolute difference within the interval.
    pub(crate) fn at_most(&self) -> f64 {
        self.low.abs().max(self.high.abs())
    }

    /// Formats the absolute bounds of an interval that excludes zero: `350 ms to 450 ms`.
    pub fn range(&self, amount: impl Fn(f64) -> String) -> String {
        let smallest = self.low.abs().min(self.high.abs());
        format!("{} to {}", amount(smallest), amount(self.at_most()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates trials on a machine that gets slower over time and stalls occasionally.
    fn effect(random: &mut Random, pairs: usize, true_effect: f64) -> Effect {
        let mut run_trial = |round: usize| {
            let stall = if random.below(20) == 0 { 900.0 } else { 0.0 };
            500.0 + 30.0 * round as f64 + 60.0 * random.normal() + stall
        };
        let pairs = Vec::from_iter(
            (0..pairs).map(|round| (run_trial(round), run_trial(round) + true_effect)),
        );
        Effect::estimate(["a", "1", "2"], "recovery_ms", &pairs, 1.0).unwrap()
    }

    #[test]
    fn the_interval_has_its_nominal_coverage() {
        let mut random = Random::new(1);
        for pairs in [3, 8, 30] {
            let effects = (0..2_000).map(|_| effect(&mut random, pairs, 200.0));
            let covered = effects
                .filter(|estimated| (estimated.low..=estimated.high).contains(&200.0))
                .count();
            assert!(covered >= 1_960, "{covered} of 2,000 with {pairs} pairs");
        }
    }

    #[test]
    fn drift_and_stalls_neither_make_an_effect_nor_hide_one() {
        let mut random = Random::new(2);
        let mut detections = |true_effect| {
            (0..1_000)
                .filter(|_| effect(&mut random, 20, true_effect).differs())
                .count()
        };
        let (false_positives, true_positives) = (detections(0.0), detections(200.0));
        assert!(
            false_positives <= 20 && true_positives >= 980,
            "{false_positives} and {true_positives} of 1,000"
        );
    }

    #[test]
    fn a_significant_but_tiny_difference_is_negligible() {
        let effect =
            Effect::estimate(["a", "1", "2"], "ms", &[(1_000.0, 1_010.0); 10], 1.0).unwrap();
        assert_eq!(
            (effect.finding, effect.at_most()),
            (Finding::Negligible, 10.0)
        );
    }

    #[test]
    fn each_variant_comes_first_about_as_often_as_any_other() {
        let first = (0..3_000)
            .filter(|round| order(7, *round, 0..3)[0] == 0)
            .count();
        assert!((900..1_100).contains(&first), "{first}");
    }
}
