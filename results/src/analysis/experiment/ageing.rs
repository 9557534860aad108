//! Finds out whether the restarts of a store get slower with the checkpoints that it has written.

use crate::analysis::statistics::median;
use itertools::Itertools;

/// A store ages if a restart takes this many times as long as at its youngest.
const MIN_RATIO: f64 = 1.25;
/// Restart times that are still rising are assumed to do so up to this number of checkpoints.
const HORIZON: f64 = 50.0;

/// What age adds to the restarts of one variant.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Ageing {
    /// The most checkpoints that any restart had behind it.
    pub max_age: u32,
    /// The seconds that age was seen to add, or that it may add if the times were still rising.
    pub added_s: f64,
    pub is_rising: bool,
}

impl Ageing {
    /// Takes the age and the seconds of each restart. Returns `None` if they do not grow with the age.
    pub fn new(restarts: &[(u32, f64)]) -> Option<Self> {
        let groups = restarts.iter().copied().into_group_map().into_iter();
        let series = groups.filter_map(|(age, times)| Some((age, median(&times)?)));
        let series = Vec::from_iter(series.sorted_by_key(|(age, _)| *age));
        let (&(min_age, young_s), &(max_age, old_s)) = (series.first()?, series.last()?);
        let slowest_s = series.iter().map(|(_, time)| *time).reduce(f64::max)?;
        if slowest_s <= MIN_RATIO * young_s {
            return None;
        }
        let is_rising = series.is_sorted_by(|younger, older| younger.1 < older.1);
        let mut added_s = slowest_s - young_s;
        if is_rising {
            let slope = (old_s - young_s) / f64::from(max_age - min_age);
            added_s += slope * (HORIZON - f64::from(max_age)).max(0.0);
        }
        Some(Self {
            max_age,
            added_s,
            is_rising,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn noise_is_no_ageing() {
        assert_eq!(Ageing::new(&[(1, 1.0), (7, 1.1), (19, 1.2)]), None);
        assert_eq!(Ageing::new(&[(1, 1.0), (1, 3.0)]), None);
    }

    #[test]
    fn a_series_that_has_fallen_again_adds_what_was_seen_and_a_rising_one_more() {
        let added_s = |restarts| Ageing::new(restarts).unwrap().added_s;
        assert_eq!(added_s(&[(0, 1.0), (19, 10.5), (31, 6.5)]), 9.5);
        assert_eq!(added_s(&[(0, 1.0), (2, 2.0), (4, 3.0)]), 25.0);
    }
}
