//! Numbers of which some are only known to be at least so much: durations that had not ended when their observation did.

use serde::{Deserialize, Serialize};

/// A number as far as it is known.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reading {
    Exactly(f64),
    AtLeast(f64),
}

impl Reading {
    pub fn new(value: f64, at_least: bool) -> Self {
        match at_least {
            true => Reading::AtLeast(value),
            false => Reading::Exactly(value),
        }
    }

    /// As files keep it: the number, or else its bound, each under a name of its own.
    pub fn of(exactly: Option<f64>, at_least: Option<f64>) -> Option<Self> {
        let exactly = exactly.map(Reading::Exactly);
        exactly.or(at_least.map(Reading::AtLeast))
    }

    /// The number, or what it is at least.
    pub fn known(self) -> f64 {
        match self {
            Reading::Exactly(value) | Reading::AtLeast(value) => value,
        }
    }

    /// `None`: only a bound is known.
    pub fn exact(self) -> Option<f64> {
        match self {
            Reading::Exactly(value) => Some(value),
            Reading::AtLeast(_) => None,
        }
    }

    pub fn is_exact(self) -> bool {
        self.exact().is_some()
    }

    /// Whether it is certain to be no more than a limit.
    pub fn is_within(self, limit: f64) -> bool {
        self.exact().is_some_and(|value| value <= limit)
    }

    /// Whether it is certain to be more than the other.
    pub fn exceeds(self, other: Self) -> bool {
        match (self, other) {
            (_, Reading::AtLeast(_)) => false,
            (Reading::Exactly(a), Reading::Exactly(b)) => a > b,
            // Cut off then, it took longer.
            (Reading::AtLeast(a), Reading::Exactly(b)) => a >= b,
        }
    }

    /// What was cut off comes last, since nothing is known of how much longer it took.
    pub(crate) fn order(self, other: Self) -> std::cmp::Ordering {
        let ended_first = other.is_exact().cmp(&self.is_exact());
        ended_first.then(self.known().total_cmp(&other.known()))
    }

    /// The same in another unit.
    pub fn map(self, of: impl FnOnce(f64) -> f64) -> Self {
        match self {
            Reading::Exactly(value) => Reading::Exactly(of(value)),
            Reading::AtLeast(value) => Reading::AtLeast(of(value)),
        }
    }
}
