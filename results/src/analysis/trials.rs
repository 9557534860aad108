//! Controlled trials, as tunings, comparisons and sweeps make them.
//!
//! Trials come in *rounds*. A round has each variant once, all with one [`seed`], in a random [`order`]: whatever the machine
//! does meanwhile hits all variants alike (Abedi and Brecht, ICPE 2017). Two variants are held against each other within each
//! round, which gives an [`Effect`]; rounds go on until that [is settled](Effect::is_settled) or the time is over.

use crate::analysis::statistics::random::Random;
use crate::analysis::statistics::{mean, student, variance};
use serde::{Deserialize, Serialize};

/// Of the interval of an effect. More than the usual 95 %, since a page has several, and they are looked at again and again.
pub const CONFIDENCE: f64 = 0.99;
/// Fewer pairs tell nothing, and fewer than the second number settle nothing.
pub const FEWEST: usize = 3;
pub const ENOUGH: usize = 8;
/// A difference of less than this share of the measure does not matter, however sure it is.
const NEGLIGIBLE: f64 = 0.05;
/// A difference is known well enough if its interval reaches no further than this share of it.
const PRECISE: f64 = 0.15;

/// Of all trials of a round; short enough to be typed.
pub fn seed(campaign: u64, round: u32) -> u64 {
    Random::new(campaign ^ (u64::from(round) << 32)).next_u64() % 1_000_000_000
}

/// The variants in the order in which a round has them.
pub fn order<T>(campaign: u64, round: u32, variants: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut variants = Vec::from_iter(variants);
    Random::new(seed(campaign, round)).shuffle(&mut variants);
    variants
}

/// What changing one thing does to one measure.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Effect {
    /// What was changed, and its two values.
    pub of: String,
    pub from: String,
    pub to: String,
    /// The measure, with its unit: `recovery_ms`.
    pub on: String,
    /// Its mean with `from`, over the pairs that count.
    pub before: f64,
    /// How much more it is with `to`, and the interval of that.
    pub difference: f64,
    pub low: f64,
    pub high: f64,
    pub pairs: usize,
    pub finding: Finding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Finding {
    /// The interval is without zero, and the difference is large enough to matter.
    Differs,
    /// All of the interval is near zero.
    Negligible,
    /// No difference was shown, but one that matters could still hide in the interval.
    NotShown,
}

impl Effect {
    /// From the measure with both values in each round. `resolution`: smaller differences can't be told.
    ///
    /// The difference is the mean of those of the pairs without the highest and the lowest fifth (Tukey and McLaughlin 1963),
    /// so that a second election or a stall of the machine neither makes an effect nor hides one.
    pub fn of(
        [of, from, to]: [&str; 3],
        on: &str,
        pairs: &[(f64, f64)],
        resolution: f64,
    ) -> Option<Self> {
        let n = pairs.len();
        if n < FEWEST {
            return None;
        }
        let mut pairs = pairs.to_vec();
        pairs.sort_by(|a, b| (a.1 - a.0).total_cmp(&(b.1 - b.0)));
        let (befores, steps): (Vec<f64>, Vec<f64>) =
            pairs.iter().map(|(from, to)| (from, to - from)).unzip();
        let trimmed = if n < ENOUGH { 0 } else { n / 5 };
        let kept = &steps[trimmed..n - trimmed];
        let winsorised = Vec::from_iter(
            steps
                .iter()
                .map(|step| step.clamp(kept[0], kept[kept.len() - 1])),
        );
        let (difference, left) = (mean(kept)?, kept.len() as f64);
        let error = (variance(&winsorised)? * (n - 1) as f64 / (left * (left - 1.0))).sqrt();
        let reach = error * student::quantile(0.5 + CONFIDENCE / 2.0, left - 1.0);
        let before = mean(&befores[trimmed..n - trimmed])?;
        let margin = (NEGLIGIBLE * before.abs()).max(resolution);
        Some(Self {
            of: of.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
            on: on.to_owned(),
            before,
            difference,
            low: difference - reach,
            high: difference + reach,
            pairs: n,
            finding: match difference.abs() {
                size if size > reach && size >= margin => Finding::Differs,
                size if size + reach <= 2.0 * margin => Finding::Negligible,
                _ => Finding::NotShown,
            },
        })
    }

    pub fn differs(&self) -> bool {
        self.finding == Finding::Differs
    }

    /// How large the difference can be, in either direction.
    pub fn at_most(&self) -> f64 {
        self.low.abs().max(self.high.abs())
    }

    /// The ends of an interval that is without zero, without their sign: `350 ms to 450 ms`.
    pub fn range(&self, amount: impl Fn(f64) -> String) -> String {
        let least = self.low.abs().min(self.high.abs());
        format!("{} to {}", amount(least), amount(self.at_most()))
    }

    /// Whether more rounds would tell nothing that matters.
    pub fn is_settled(&self) -> bool {
        self.pairs >= ENOUGH
            && match self.finding {
                Finding::Differs => self.high - self.difference <= PRECISE * self.difference.abs(),
                Finding::Negligible => true,
                Finding::NotShown => false,
            }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// On a machine that gets slower, and stalls now and then.
    fn effect(random: &mut Random, pairs: usize, more: f64) -> Effect {
        let mut take = |round: usize| {
            let stall = if random.below(20) == 0 { 900.0 } else { 0.0 };
            500.0 + 30.0 * round as f64 + 60.0 * random.normal() + stall
        };
        let pairs = Vec::from_iter((0..pairs).map(|round| (take(round), take(round) + more)));
        Effect::of(["a", "1", "2"], "recovery_ms", &pairs, 1.0).unwrap()
    }

    #[test]
    fn the_interval_holds_the_true_difference_as_often_as_it_says() {
        let mut random = Random::new(1);
        for pairs in [3, 8, 30] {
            let effects = (0..2_000).map(|_| effect(&mut random, pairs, 200.0));
            let held = effects
                .filter(|one| (one.low..=one.high).contains(&200.0))
                .count();
            assert!(held >= 1_960, "{held} of 2,000 with {pairs} pairs");
        }
    }

    #[test]
    fn drift_and_stalls_neither_make_an_effect_nor_hide_one() {
        let mut random = Random::new(2);
        let mut found = |more| {
            (0..1_000)
                .filter(|_| effect(&mut random, 20, more).differs())
                .count()
        };
        let (idle, real) = (found(0.0), found(200.0));
        assert!(idle <= 20 && real >= 980, "{idle} and {real} of 1,000");
    }

    #[test]
    fn what_is_sure_but_tiny_does_not_matter() {
        let effect = Effect::of(["a", "1", "2"], "ms", &[(1_000.0, 1_010.0); 10], 1.0).unwrap();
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
