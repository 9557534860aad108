//! Decides whether the samples of a row show that one side is the best.
//!
//! The side with the best median must beat every other in a two-sided t-test of the logarithms. That keeps the level of one test,
//! however many sides there are (Hung and Fithian 2019, "Rank verification for exponential families"), and the rows share the level
//! equally. Rank tests cannot be used, because three samples on each side never reach it.

use super::estimate::MIN_SAMPLES;
use crate::analysis::statistics::{mean, student, variance};
use crate::records::experiment::{Metric, Unit};
use crate::records::measurement::Measurement;

/// Identical sides must get a winner in any row of at most 5 % of the comparisons. The tests use half of that, because real samples are
/// skewed or have two modes, which about doubles the errors of a t-test.
const LEVEL: f64 = 0.025;
/// A few samples may agree by chance, or through the resolution of their instrument, so they are taken to vary by at least this share.
const MIN_SPREAD: f64 = 0.15;
/// The degrees of freedom of a spread that is not estimated.
const KNOWN_SPREAD_FREEDOM: f64 = 1_000.0;
/// A smaller difference does not matter, however many samples show it.
const MIN_RATIO: f64 = 1.1;

/// Returns the position of the best side. `sides` has the samples of each side to which the row applies, and `rows` is the number of
/// rows in the report.
pub(super) fn best(metric: Metric, sides: &[&[Measurement]], rows: usize) -> Option<usize> {
    let scores: Vec<Vec<f64>> = sides
        .iter()
        .map(|samples| scores(metric, samples))
        .collect::<Option<_>>()?;
    if scores.len() < 2 {
        return None;
    }
    let beats_all = |own: &usize| {
        let is_beaten = |(other, theirs): (usize, &Vec<f64>)| {
            other == *own || is_shown_below(&scores[*own], theirs, LEVEL / rows as f64)
        };
        sides[*own].iter().all(|sample| sample.is_measured())
            && scores.iter().enumerate().all(is_beaten)
    };
    (0..sides.len()).find(beats_all)
}

/// Returns a side's samples on a scale on which less is better. Returns `None` if they are too few, or the side may be better than they say.
fn scores(metric: Metric, samples: &[Measurement]) -> Option<Vec<f64>> {
    let is_more_better = metric.unit() == Unit::PerSecond;
    // A count may be 0.
    let offset = if metric.unit() == Unit::Count {
        1.0
    } else {
        f64::MIN_POSITIVE
    };
    let score = |sample: &Measurement| match (*sample, is_more_better) {
        (Measurement::Measured(value), true) => Some(-(value + offset).ln()),
        (Measurement::Measured(value) | Measurement::AtLeast(value), false) => {
            Some((value + offset).ln())
        }
        _ => None,
    };
    if samples.len() < MIN_SAMPLES as usize {
        return None;
    }
    samples.iter().map(score).collect()
}

fn is_shown_below(own: &[f64], other: &[f64], level: f64) -> bool {
    let (Some((own_mean, own_variance)), Some((other_mean, other_variance))) = (
        mean(own).zip(variance(own)),
        mean(other).zip(variance(other)),
    ) else {
        return false;
    };
    let (own_count, other_count) = (own.len() as f64, other.len() as f64);
    let freedom = own_count + other_count - 2.0;
    let spread = (((own_count - 1.0) * own_variance + (other_count - 1.0) * other_variance)
        / freedom)
        .sqrt();
    let margin = |spread: f64, freedom: f64| {
        student::quantile(1.0 - level / 2.0, freedom)
            * spread
            * (own_count.recip() + other_count.recip()).sqrt()
    };
    other_mean - own_mean
        > margin(spread, freedom)
            .max(margin(MIN_SPREAD, KNOWN_SPREAD_FREEDOM))
            .max(MIN_RATIO.ln())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::statistics::random::Random;
    use Measurement::{AtLeast, Measured};

    const ROWS: usize = 15;

    /// Draws a sample of one of the shapes that the rows of real stores have.
    fn draw(random: &mut Random, row: usize) -> (Metric, f64) {
        match row % 8 {
            0 => (Metric::Rto, 1.0 + random.unit()),
            // Some elections need a second attempt.
            1 => (
                Metric::Rto,
                (1.0 + 0.3 * random.unit()) * if random.below(5) == 0 { 2.0 } else { 1.0 },
            ),
            // The probes are 100 ms apart.
            2 => (Metric::Rto, (3 + random.below(2)) as f64 / 10.0),
            3 => (Metric::CatchUp, 0.2 - (1.0 - random.unit()).ln()),
            4 => (Metric::LostWrites, random.below(50) as f64),
            5 => (Metric::Throughput, 9_000.0 * (0.15 * random.normal()).exp()),
            6 => (Metric::P99, 0.01 * (0.6 * random.normal()).exp()),
            _ => (Metric::Memory, 1e8 * (1.0 + 0.01 * random.normal())),
        }
    }

    #[test]
    fn identical_sides_get_a_winner_in_at_most_one_comparison_of_twenty() {
        let mut random = Random::new(1);
        for (sides, rounds) in [(2, 3), (5, 3), (2, 8), (5, 8)] {
            let mut has_winner = |row| {
                let metric = draw(&mut random, row).0;
                let samples =
                    Vec::from_iter((0..sides * rounds).map(|_| Measured(draw(&mut random, row).1)));
                best(metric, &Vec::from_iter(samples.chunks(rounds)), ROWS).is_some()
            };
            let wrong = (0..2_000)
                .filter(|_| (0..ROWS).any(&mut has_winner))
                .count();
            println!("{sides} sides, {rounds} rounds: {wrong} of 2,000");
            assert!(
                wrong <= 100,
                "{wrong} of 2,000 with {sides} sides and {rounds} rounds"
            );
        }
    }

    #[test]
    fn a_clear_difference_is_shown_with_three_samples() {
        let [fast, slow, slower] =
            [[1.1, 1.3, 1.0], [6.0, 4.5, 7.1], [31.0, 30.5, 31.2]].map(|times| times.map(Measured));
        assert_eq!(best(Metric::Rto, &[&slow, &fast, &slower], ROWS), Some(1));
        assert_eq!(
            best(Metric::Throughput, &[&slow, &fast, &slower], ROWS),
            Some(2)
        );
        assert_eq!(
            best(Metric::LostWrites, &[&slower, &[Measured(0.0); 3]], ROWS),
            Some(1)
        );
        assert_eq!(best(Metric::Rto, &[&fast, &fast, &slower], ROWS), None);
        assert_eq!(best(Metric::Rto, &[&fast], ROWS), None);
    }

    #[test]
    fn what_was_not_measured_neither_wins_nor_lets_another_win() {
        let (low, high) = ([Measured(1.0); 3], [Measured(9.0); 3]);
        assert_eq!(
            best(Metric::Rto, &[&low, &[AtLeast(9.0); 3]], ROWS),
            Some(0)
        );
        assert_eq!(best(Metric::Rto, &[&[AtLeast(1.0); 3], &high], ROWS), None);
        assert_eq!(
            best(Metric::Throughput, &[&low, &[AtLeast(9.0); 3]], ROWS),
            None
        );
        assert_eq!(
            best(Metric::Throughput, &[&[AtLeast(1.0); 3], &high], ROWS),
            None
        );
        assert_eq!(best(Metric::Rto, &[&low, &high, &high[..2]], ROWS), None);
        assert_eq!(
            best(Metric::Rto, &[&low, &[Measurement::default(); 3]], ROWS),
            None
        );
    }
}
