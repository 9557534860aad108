//! Tests whether two sets of runs differ in any of many metrics, with a correction for multiple testing.
//!
//! Testing thirty metrics at 5 % each would give a false positive in three of four comparisons of equal sets. This
//! module uses the step-down maxT procedure of Westfall and Young (Resampling-Based Multiple Testing, 1993, algorithm
//! 2.8). It permutes whole runs between the two sides, and a difference is significant only if few permutations produce
//! one as large in *any* remaining metric. The family-wise error rate is therefore at most alpha for any distribution,
//! and correlated metrics cost little power.
//!
//! The test statistic is Student's t, computed on logarithms if all values are positive. [`FLOOR`] is added to the
//! standard error, because otherwise the smallest difference in a metric without variance would be infinitely large.

use super::mean;
use super::random::Random;
use serde::{Deserialize, Serialize};

/// Maximum number of permutations. If more exist, this many are sampled at random.
const MAX_PERMUTATIONS: usize = 10_000;

/// Fraction of the mean that is added to the standard error, so that much smaller differences are never significant.
pub(crate) const FLOOR: f64 = 0.01;

/// The experimental design, which determines the permutations that are equally likely under the null hypothesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Design {
    /// Unpaired: any run could have been on either side.
    Free,
    /// Each base run is paired with the new run at the same index, which has the same seed or round. Runs are exchanged
    /// only within a pair, so the effects that a pair shares cancel out.
    Paired,
}

/// The values of one metric in the runs of both sides. `None` marks a run that lacks the metric.
#[derive(Clone, Debug)]
pub struct Measure {
    /// The values on the scale of comparison, centered on 0.
    values: Vec<Option<f64>>,
    /// The magnitude that [`FLOOR`] is multiplied by: the mean absolute value, or 1 on a logarithmic scale.
    scale: f64,
}

impl Measure {
    /// Creates a metric from its value in each run. The order of the runs must be the same for all metrics of a family.
    pub fn new(base: &[Option<f64>], new: &[Option<f64>]) -> Self {
        let values: Vec<Option<f64>> = base.iter().chain(new).copied().collect();
        let present: Vec<f64> = values.iter().flatten().copied().collect();
        let logarithmic = present.iter().all(|value| *value > 0.0);
        let size: Vec<f64> = present.iter().map(|value| value.abs()).collect();
        let scaled = |value: f64| if logarithmic { value.ln() } else { value };
        let scaled_present: Vec<f64> = present.iter().map(|value| scaled(*value)).collect();
        let centre = mean(&scaled_present).unwrap_or_default();
        let values = values
            .iter()
            .map(|value| value.map(|value| scaled(value) - centre));
        Self {
            values: values.collect(),
            scale: if logarithmic {
                1.0
            } else {
                mean(&size).unwrap_or_default()
            },
        }
    }

    /// Returns the test statistic for the assignment in which `is_new` marks the runs of the new side.
    fn difference(&self, is_new: &[bool], design: Design) -> f64 {
        match design {
            Design::Free => self.unpaired_difference(is_new),
            Design::Paired => self.paired_difference(is_new),
        }
    }

    fn paired_difference(&self, is_new: &[bool]) -> f64 {
        let (base_values, new_values) = self.values.split_at(self.values.len() / 2);
        let (mut n, mut sum, mut squares) = (0f64, 0f64, 0f64);
        for ((base, new), exchanged) in base_values.iter().zip(new_values).zip(is_new) {
            if let (Some(base), Some(new)) = (base, new) {
                let delta = if *exchanged { base - new } else { new - base };
                (n, sum, squares) = (n + 1.0, sum + delta, squares + delta * delta);
            }
        }
        if n < 2.0 {
            return 0.0;
        }
        let residual_squares = (squares - sum * sum / n).max(0.0);
        self.ratio(sum / n, (residual_squares / (n - 1.0) / n).sqrt())
    }

    fn ratio(&self, difference: f64, error: f64) -> f64 {
        let error = error + FLOOR * self.scale;
        if error == 0.0 {
            return 0.0;
        }
        difference.abs() / error
    }

    fn unpaired_difference(&self, is_new: &[bool]) -> f64 {
        // This runs for every permutation, so it computes the count, sum and sum of squares of each side in one pass.
        // The values are centered, which avoids a loss of precision in the squares.
        let mut sides = [(0f64, 0f64, 0f64); 2];
        for (value, is_new) in self.values.iter().zip(is_new) {
            if let Some(value) = value {
                let side = &mut sides[usize::from(*is_new)];
                *side = (side.0 + 1.0, side.1 + value, side.2 + value * value);
            }
        }
        let [(n_a, sum_a, squares_a), (n_b, sum_b, squares_b)] = sides;
        if n_a < 2.0 || n_b < 2.0 {
            return 0.0;
        }
        let (mean_a, mean_b) = (sum_a / n_a, sum_b / n_b);
        let residual_squares =
            (squares_a - sum_a * mean_a).max(0.0) + (squares_b - sum_b * mean_b).max(0.0);
        let pooled = residual_squares / (n_a + n_b - 2.0);
        let error = (pooled * (1.0 / n_a + 1.0 / n_b)).sqrt();
        self.ratio(mean_b - mean_a, error)
    }
}

/// Returns the smallest p-value that these sample sizes can produce. In a paired design, both are the number of pairs.
pub(crate) fn min_p_value(base: usize, new: usize, design: Design) -> f64 {
    match design {
        Design::Free if base == new => 2.0 / binomial(base + new, new),
        Design::Free => 1.0 / binomial(base + new, new),
        Design::Paired => 2.0 / 2f64.powi(base.min(new) as i32),
    }
}

/// Returns a corrected p-value for each metric: the probability of a difference this large in any metric of the family
/// under the null hypothesis. Every metric must have one entry per run.
///
/// # Panics
/// Panics if the design is paired and the sides differ in size.
pub fn corrected(
    measures: &[Measure],
    (base, new): (usize, usize),
    design: Design,
    seed: u64,
) -> Vec<f64> {
    assert!(
        design == Design::Free || base == new,
        "a paired design needs sides of equal size"
    );
    let runs = base + new;
    let actual: Vec<bool> = (0..runs).map(|run| run >= base).collect();
    let observed: Vec<f64> = measures
        .iter()
        .map(|m| m.difference(&actual, design))
        .collect();
    // Sort from the largest difference to the smallest.
    let mut order: Vec<usize> = (0..measures.len()).collect();
    order.sort_by(|a, b| observed[*b].total_cmp(&observed[*a]));

    let mut exceeded = vec![0usize; measures.len()];
    let mut permutations = 0usize;
    let mut count = |is_new: &[bool]| {
        permutations += 1;
        let mut max_statistic = 0f64;
        for rank in (0..order.len()).rev() {
            max_statistic = max_statistic.max(measures[order[rank]].difference(is_new, design));
            // Treat values that differ only by rounding as equal.
            if max_statistic >= observed[order[rank]] * (1.0 - 1e-9) {
                exceeded[rank] += 1;
            }
        }
    };
    let all = match design {
        Design::Free => binomial(runs, new),
        Design::Paired => 2f64.powi(base as i32),
    };
    match (all <= MAX_PERMUTATIONS as f64, design) {
        (true, Design::Free) => for_each_assignment(runs, new, &mut count),
        (true, Design::Paired) => for_each_exchange(base, &mut count),
        (false, _) => {
            count(&actual);
            let mut random = Random::new(seed);
            let mut is_new = actual.clone();
            for _ in 1..MAX_PERMUTATIONS {
                match design {
                    Design::Free => random.shuffle(&mut is_new),
                    Design::Paired => exchange(&mut is_new, |_| random.below(2) == 1),
                }
                count(&is_new);
            }
        }
    }
    // Enforce monotonicity: a metric cannot be more significant than one with a larger difference.
    let mut corrected = vec![1.0; measures.len()];
    let mut min_p = 0f64;
    for (rank, measure) in order.iter().enumerate() {
        min_p = min_p.max(exceeded[rank] as f64 / permutations as f64);
        corrected[*measure] = min_p;
    }
    corrected
}

/// Returns the binomial coefficient: the number of ways to choose `chosen` items out of `all`.
fn binomial(all: usize, chosen: usize) -> f64 {
    (0..chosen)
        .map(|n| (all - n) as f64 / (n + 1) as f64)
        .product()
}

fn for_each_assignment(runs: usize, new: usize, visit: &mut impl FnMut(&[bool])) {
    let mut chosen: Vec<usize> = (0..new).collect();
    loop {
        let mut is_new = vec![false; runs];
        for run in &chosen {
            is_new[*run] = true;
        }
        visit(&is_new);
        // Find the last position that can still be incremented.
        let Some(rank) = (0..new).rev().find(|n| chosen[*n] < runs - new + n) else {
            return;
        };
        chosen[rank] += 1;
        for later in rank + 1..new {
            chosen[later] = chosen[later - 1] + 1;
        }
    }
}

/// Swaps the sides of the two runs in each pair for which `exchanged` returns true.
fn exchange(is_new: &mut [bool], mut exchanged: impl FnMut(usize) -> bool) {
    let pairs = is_new.len() / 2;
    for pair in 0..pairs {
        is_new[pair] = exchanged(pair);
        is_new[pairs + pair] = !is_new[pair];
    }
}

fn for_each_exchange(pairs: usize, visit: &mut impl FnMut(&[bool])) {
    let mut is_new = vec![false; 2 * pairs];
    for mask in 0..1u64 << pairs {
        exchange(&mut is_new, |pair| mask >> pair & 1 == 1);
        visit(&is_new);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn noisy(random: &mut Random, n: usize, level: f64) -> Vec<Option<f64>> {
        let values = (0..n).map(|_| Some(level * (0.05 * random.normal()).exp()));
        values.collect()
    }

    /// Returns the p-values of thirty independent metrics, which is the worst case for the correction.
    fn alarms(random: &mut Random, n: usize, level_of_first: f64) -> Vec<f64> {
        let measures: Vec<Measure> = (0..30)
            .map(|number| {
                let level = if number == 0 { level_of_first } else { 1.0 };
                Measure::new(&noisy(random, n, 1.0), &noisy(random, n, level))
            })
            .collect();
        corrected(&measures, (n, n), Design::Free, 1)
    }

    #[test]
    fn every_assignment_is_visited_once() {
        let mut seen = std::collections::BTreeSet::new();
        for_each_assignment(7, 3, &mut |is_new| assert!(seen.insert(is_new.to_vec())));
        assert_eq!(seen.len(), 35);
        assert_eq!(binomial(7, 3), 35.0);
    }

    #[test]
    fn equal_sets_rarely_differ_in_any_of_thirty_metrics() {
        let mut random = Random::new(11);
        let tries = 100;
        let false_alarms =
            (0..tries).filter(|_| alarms(&mut random, 5, 1.0).iter().any(|p| *p <= 0.05));
        let false_alarms = false_alarms.count();
        assert!(false_alarms <= 10, "{false_alarms} of {tries}");
    }

    #[test]
    fn a_20_percent_increase_is_found_among_thirty_metrics() {
        let mut random = Random::new(12);
        let tries = 40;
        let found = (0..tries).filter(|_| alarms(&mut random, 6, 1.2)[0] <= 0.05);
        let found = found.count();
        assert!(found * 10 >= tries * 9, "{found} of {tries}");
    }

    #[test]
    fn significance_needs_four_runs_per_side() {
        assert!(min_p_value(3, 3, Design::Free) > 0.05);
        assert!(min_p_value(4, 4, Design::Free) <= 0.05);
        assert!((min_p_value(4, 4, Design::Free) - 2.0 / 70.0).abs() < 1e-12);
    }

    #[test]
    fn a_constant_metric_does_not_differ() {
        let zeros = [Some(0.0); 5];
        let measure = Measure::new(&zeros, &zeros);
        assert_eq!(corrected(&[measure], (5, 5), Design::Free, 1), [1.0]);
    }

    #[test]
    fn missing_values_are_left_out() {
        let base = [
            Some(1.0),
            None,
            Some(1.01),
            Some(0.99),
            Some(1.0),
            Some(1.02),
        ];
        let new = [
            Some(2.0),
            Some(2.02),
            None,
            Some(1.99),
            Some(2.0),
            Some(2.01),
        ];
        let measure = Measure::new(&base, &new);
        assert_eq!(measure.scale, 1.0, "logarithms are compared");
        let p = corrected(&[measure], (6, 6), Design::Free, 1)[0];
        assert!(p <= 0.05, "{p}");
    }

    #[test]
    fn pairing_detects_an_effect_that_noise_between_rounds_hides() {
        let mut random = Random::new(13);
        // Rounds vary by a factor of two. Within a pair, the runs differ by 10 % with little noise.
        let rounds: Vec<f64> = (0..7).map(|_| (0.7 * random.normal()).exp()).collect();
        let mut side = |level: f64| -> Vec<Option<f64>> {
            let noisy = |round: &f64| Some(round * level * (0.01 * random.normal()).exp());
            rounds.iter().map(noisy).collect()
        };
        let measure = Measure::new(&side(1.0), &side(1.1));
        let p = |design| corrected(std::slice::from_ref(&measure), (7, 7), design, 1)[0];
        assert!(p(Design::Free) > 0.05, "{}", p(Design::Free));
        assert!(
            (p(Design::Paired) - 2.0 / 128.0).abs() < 1e-12,
            "{}",
            p(Design::Paired)
        );
    }

    #[test]
    fn equal_pairs_rarely_differ_in_any_of_thirty_metrics() {
        let mut random = Random::new(14);
        let tries = 100;
        let false_alarms = (0..tries).filter(|_| {
            let measures: Vec<Measure> = (0..30)
                .map(|_| Measure::new(&noisy(&mut random, 7, 1.0), &noisy(&mut random, 7, 1.0)))
                .collect();
            let p = corrected(&measures, (7, 7), Design::Paired, 1);
            p.iter().any(|p| *p <= 0.05)
        });
        let false_alarms = false_alarms.count();
        assert!(false_alarms <= 10, "{false_alarms} of {tries}");
    }

    #[test]
    fn significance_needs_six_pairs() {
        assert!(min_p_value(5, 5, Design::Paired) > 0.05);
        assert!(min_p_value(6, 6, Design::Paired) <= 0.05);
    }
}
