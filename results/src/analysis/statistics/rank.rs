//! The Mann-Whitney U test (Mann and Whitney 1947). Ties get their average rank. The p-value is exact for up to
//! [`EXACT`] values in total, and beyond that uses the normal approximation with a tie correction.

/// Maximum total number of values for which the p-value is exact.
pub const EXACT: usize = 60;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RankTest {
    /// Number of pairs in which the value of `b` is greater. A tie counts as half.
    pub u: f64,
    /// The two-sided p-value.
    pub p: f64,
    /// `u` as a fraction of all pairs. It is 0.5 if neither sample tends to be greater.
    pub greater: f64,
}

/// Compares `b` with `a`. Returns `None` if either is empty.
pub fn mann_whitney(a: &[f64], b: &[f64]) -> Option<RankTest> {
    if a.is_empty() || b.is_empty() {
        return None;
    }
    let pairs = (a.len() * b.len()) as f64;
    let all = [a, b].concat();
    // Double the ranks, so that the average ranks of ties are integers.
    let doubled = |centred| (centred + all.len() as i64 + 1) as usize;
    let ranks = Vec::from_iter(super::change::centred_ranks(&all).into_iter().map(doubled));
    let u = (ranks[a.len()..].iter().sum::<usize>() - b.len() * (b.len() + 1)) as f64 / 2.0;
    let p = if all.len() <= EXACT {
        exact(&ranks, b.len(), u)
    } else {
        normal(&all, a.len(), b.len(), u)
    };
    Some(RankTest {
        u,
        p: p.min(1.0),
        greater: u / pairs,
    })
}

/// Returns the exact p-value: the fraction of all choices of `n` ranks whose sum is at least as extreme as the observed
/// one.
fn exact(ranks: &[usize], n: usize, u: f64) -> f64 {
    let total: usize = ranks.iter().sum();
    // ways[k][s] is the number of choices of k ranks with the sum s.
    let mut ways = vec![vec![0f64; total + 1]; n + 1];
    ways[0][0] = 1.0;
    for rank in ranks {
        for k in (1..=n).rev() {
            for sum in (*rank..=total).rev() {
                ways[k][sum] += ways[k - 1][sum - rank];
            }
        }
    }
    let all: f64 = ways[n].iter().sum();
    let others = ranks.len() - n;
    // With doubled ranks, the minimum sum of n ranks is n (n + 1), and 2U is the excess over it.
    let observed = 2.0 * u - (n * others) as f64;
    let as_extreme = ways[n].iter().enumerate().filter(|(sum, _)| {
        let doubled_u = *sum as f64 - (n * (n + 1)) as f64;
        (doubled_u - (n * others) as f64).abs() >= observed.abs() - 1e-9
    });
    as_extreme.map(|(_, count)| count).sum::<f64>() / all
}

fn normal(all: &[f64], n_a: usize, n_b: usize, u: f64) -> f64 {
    let (n_a, n_b, n) = (n_a as f64, n_b as f64, all.len() as f64);
    let mut sorted = all.to_vec();
    sorted.sort_by(f64::total_cmp);
    let ties: f64 = sorted
        .chunk_by(|x, y| x == y)
        .map(|tied| (tied.len() as f64).powi(3) - tied.len() as f64)
        .sum();
    let variance = n_a * n_b / 12.0 * (n + 1.0 - ties / (n * (n - 1.0)));
    if variance <= 0.0 {
        return 1.0;
    }
    // Apply the continuity correction.
    let distance = ((u - n_a * n_b / 2.0).abs() - 0.5).max(0.0);
    2.0 * upper_tail(distance / variance.sqrt())
}

/// Returns the upper tail of the standard normal distribution for z >= 0 (Abramowitz and Stegun 26.2.17; error below
/// 7.5e-8).
fn upper_tail(z: f64) -> f64 {
    let t = 1.0 / (1.0 + 0.231_641_9 * z);
    let sum = t
        * (0.319_381_530
            + t * (-0.356_563_782
                + t * (1.781_477_937 + t * (-1.821_255_978 + t * 1.330_274_429))));
    (-z * z / 2.0).exp() / std::f64::consts::TAU.sqrt() * sum
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hollander and Wolfe 1973, page 69: permeability of membranes; U = 35, one-sided p = 0.1272.
    #[test]
    fn the_published_example_has_its_published_p() {
        let at_term = [0.80, 0.83, 1.89, 1.04, 1.45, 1.38, 1.91, 1.64, 0.73, 1.46];
        let earlier = [1.15, 0.88, 0.90, 0.74, 1.21];
        let found = mann_whitney(&earlier, &at_term).unwrap();
        assert_eq!(found.u, 35.0);
        assert!((found.p - 2.0 * 0.127_206).abs() < 1e-5, "{found:?}");
    }

    #[test]
    fn complete_separation_has_the_smallest_possible_p() {
        let found = mann_whitney(&[1.0, 2.0, 3.0, 4.0, 5.0], &[6.0, 7.0, 8.0, 9.0, 10.0]);
        let found = found.unwrap();
        assert!((found.p - 2.0 / 252.0).abs() < 1e-12, "{found:?}");
        assert_eq!(found.greater, 1.0);
    }

    #[test]
    fn equal_samples_do_not_differ() {
        let found = mann_whitney(&[2.0; 5], &[2.0; 6]).unwrap();
        assert!((found.p - 1.0).abs() < 1e-9, "{found:?}");
        let found = mann_whitney(&[2.0; 50], &[2.0; 60]).unwrap();
        assert_eq!(found.p, 1.0);
    }

    #[test]
    fn exact_and_normal_agree_on_long_samples() {
        let a: Vec<f64> = (0..30).map(|n| f64::from(n * 7 % 30)).collect();
        let b: Vec<f64> = (0..30).map(|n| f64::from(n * 11 % 30) + 4.5).collect();
        let found = mann_whitney(&a, &b).unwrap();
        let all: Vec<f64> = a.iter().chain(&b).copied().collect();
        let approximate = normal(&all, 30, 30, found.u);
        assert!(
            (found.p - approximate).abs() < 0.005,
            "{found:?} {approximate}"
        );
    }

    #[test]
    fn an_empty_sample_cannot_be_compared() {
        assert_eq!(mann_whitney(&[], &[1.0]), None);
    }
}
