//! Bayesian bisection: decides which version to test next and when to stop. This module does no I/O.
//!
//! A violation is proof, so a version that has failed once is bad, and so are all later versions. A passing run is only
//! evidence: by Bayes' rule, it lowers the probability of every hypothesis under which that version is bad. The next
//! run is the one with the highest expected information gain. The search does not assume that the first version is good
//! or that the last one is bad.

use results::statistics::random::Random;
use serde::Serialize;

/// A version that is already built is preferred if it yields at least this fraction of the best information gain.
const MIN_RELATIVE_GAIN: f64 = 0.7;
/// Weight of the stated failure rate as a prior, in observed failures.
const PRIOR_FAILURES: f64 = 2.0;
/// Number of bisections to simulate for a forecast.
const FORECAST_SAMPLES: usize = 200;

#[derive(Clone, Debug, Default, Serialize)]
pub struct Tally {
    pub failed: u32,
    pub passed: u32,
    /// The reason why this version cannot be tested, if any.
    pub skipped: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Belief {
    /// Results for each version, oldest first.
    pub versions: Vec<Tally>,
    /// Fraction of a bad version's runs that fail, as stated by the user.
    pub stated: f64,
    pub confidence: f64,
}

impl Belief {
    pub fn new(versions: usize, stated: f64, confidence: f64) -> Self {
        Self {
            versions: vec![Tally::default(); versions],
            stated,
            confidence,
        }
    }

    /// Returns the index of the first version that has failed, or the number of versions if none has.
    pub fn first_failed(&self) -> usize {
        self.versions
            .iter()
            .take_while(|tally| tally.failed == 0)
            .count()
    }

    /// Like [`Self::first_failed`], but includes the skipped versions just before it, which no run can rule out.
    pub fn first_suspect(&self) -> usize {
        let before = &self.versions[..self.first_failed()];
        before
            .iter()
            .rposition(|tally| tally.skipped.is_none())
            .map_or(0, |at| at + 1)
    }

    /// Returns the failure rate to assume: the stated one, or less if the known bad versions fail less often.
    pub fn rate(&self) -> f64 {
        let bad = self.versions[self.first_failed()..].iter();
        let (failed, runs) = bad.fold(
            (PRIOR_FAILURES, PRIOR_FAILURES / self.stated),
            |(failed, runs), tally| {
                (
                    failed + f64::from(tally.failed),
                    runs + f64::from(tally.failed + tally.passed),
                )
            },
        );
        self.stated.min(failed / runs)
    }

    /// Returns, for each version before the first failure, the probability that it is nevertheless bad.
    fn bad_probabilities(&self) -> Vec<f64> {
        let pass_probability = 1.0 - self.rate();
        let before = self.versions[..self.first_failed()].iter().rev();
        let weights = before.scan(1.0, |weight, tally| {
            *weight *= pass_probability.powi(tally.passed as i32);
            Some(*weight)
        });
        let weights: Vec<f64> = weights.collect();
        let all = 1.0 + weights.iter().sum::<f64>();
        let sums = weights.iter().rev().scan(0.0, |sum, weight| {
            *sum += weight / all;
            Some(*sum)
        });
        sums.collect()
    }

    /// Returns the probability that all versions before the first suspect are good.
    pub fn certainty(&self) -> f64 {
        let last_good = self.first_suspect().checked_sub(1);
        last_good.map_or(1.0, |at| 1.0 - self.bad_probabilities()[at])
    }

    /// Returns the version to test next, or `None` once the required confidence is reached.
    pub fn next(&self) -> Option<usize> {
        if self.certainty() >= self.confidence {
            return None;
        }
        let rate = self.rate();
        let gains = self
            .bad_probabilities()
            .into_iter()
            .zip(&self.versions)
            .enumerate();
        let gains =
            gains
                .filter(|(_, (_, tally))| tally.skipped.is_none())
                .map(|(at, (bad, tally))| {
                    let bits = entropy(bad * rate) - bad * entropy(rate);
                    (
                        at,
                        if tally.passed > 0 {
                            bits
                        } else {
                            bits * MIN_RELATIVE_GAIN
                        },
                    )
                });
        gains.max_by(|a, b| a.1.total_cmp(&b.1)).map(|(at, _)| at)
    }

    /// Simulates the rest of a bisection in which versions from `bad` on fail at `rate`. Returns the number of runs.
    fn simulate(&mut self, bad: usize, rate: f64, random: &mut Random) -> usize {
        let mut runs = 0;
        while let Some(at) = self.next() {
            if at >= bad && random.unit() < rate {
                self.versions[at].failed += 1
            } else {
                self.versions[at].passed += 1
            }
            runs += 1;
        }
        runs
    }

    /// Estimates the number of runs that a whole bisection takes. Returns the median and the 95th percentile.
    pub fn forecast(&self) -> (usize, usize) {
        let (mut random, versions) = (Random::new(1), self.versions.len());
        let samples = (0..FORECAST_SAMPLES).map(|_| {
            let bad = 1 + random.below(versions - 1);
            Self::new(versions, self.stated, self.confidence).simulate(
                bad,
                self.stated,
                &mut random,
            )
        });
        let mut runs: Vec<usize> = samples.collect();
        runs.sort();
        (runs[FORECAST_SAMPLES / 2], runs[FORECAST_SAMPLES * 19 / 20])
    }
}

fn entropy(probability: f64) -> f64 {
    let part = |p: f64| if p > 0.0 { -p * p.log2() } else { 0.0 };
    part(probability) + part(1.0 - probability)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates 1,000 bisections of eight versions. Returns how many are correct and how many stay within the
    /// forecast.
    fn simulate_many(bad: usize, rate: f64) -> (usize, usize) {
        let fresh = Belief::new(8, 0.2, 0.99);
        let (mut random, (_, max_runs)) = (Random::new(bad as u64 + 10), fresh.forecast());
        (0..1_000).fold((0, 0), |(correct, within_forecast), _| {
            let mut belief = fresh.clone();
            let runs = belief.simulate(bad, rate, &mut random);
            (
                correct + usize::from(belief.first_failed() == bad),
                within_forecast + usize::from(runs <= max_runs),
            )
        })
    }

    #[test]
    fn a_20_percent_failure_is_located_with_the_stated_confidence_and_cost() {
        // With 0, the supposedly good version is bad. With 8, the supposedly bad version is good.
        let all: Vec<(usize, usize)> = (0..=8).map(|bad| simulate_many(bad, 0.2)).collect();
        println!("right, and within the forecast: {all:?}");
        assert!(all.iter().all(|(correct, _)| *correct >= 975), "{all:?}");
        assert!(
            all.iter().map(|counts| counts.0).sum::<usize>() >= 8_900,
            "{all:?}"
        );
        assert!(
            all[1..8].iter().map(|counts| counts.1).sum::<usize>() >= 6_400,
            "{all:?}"
        );
    }

    #[test]
    fn a_failure_half_as_frequent_as_stated_is_still_located_nine_times_in_ten() {
        let (correct, _) = simulate_many(4, 0.1);
        println!("right: {correct}");
        assert!(correct >= 900, "{correct}");
    }

    #[test]
    fn a_deterministic_failure_takes_as_many_runs_as_a_binary_search() {
        assert!(Belief::new(100, 1.0, 0.99).forecast().1 <= 7);
    }

    #[test]
    fn versions_that_cannot_be_tested_stay_suspects() {
        let mut belief = Belief::new(8, 1.0, 0.99);
        for at in [1, 3, 4] {
            belief.versions[at].skipped = Some("no build".into());
        }
        belief.simulate(4, 1.0, &mut Random::new(1));
        assert_eq!((belief.first_suspect(), belief.first_failed()), (3, 5));
    }
}
