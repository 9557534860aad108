//! Measurements that may be right-censored: if a duration had not ended when observation stopped, only a lower bound is
//! known.

use serde::{Deserialize, Serialize};

/// An exact value or a lower bound.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reading {
    Exactly(f64),
    AtLeast(f64),
}

impl Reading {
    pub fn new(value: f64, at_least: bool) -> Self {
        if at_least {
            Reading::AtLeast(value)
        } else {
            Reading::Exactly(value)
        }
    }

    /// Creates a reading from its stored form, in which the exact value and the lower bound are separate fields.
    pub(crate) fn from_parts(exactly: Option<f64>, at_least: Option<f64>) -> Option<Self> {
        let exactly = exactly.map(Reading::Exactly);
        exactly.or(at_least.map(Reading::AtLeast))
    }

    /// Returns the exact value or the lower bound.
    pub fn known(self) -> f64 {
        match self {
            Reading::Exactly(value) | Reading::AtLeast(value) => value,
        }
    }

    /// Returns the exact value, or `None` if only a lower bound is known.
    pub fn exact(self) -> Option<f64> {
        match self {
            Reading::Exactly(value) => Some(value),
            Reading::AtLeast(_) => None,
        }
    }

    pub(crate) fn is_exact(self) -> bool {
        self.exact().is_some()
    }

    /// Returns whether the value is certainly greater than `other`.
    pub fn exceeds(self, other: Self) -> bool {
        match (self, other) {
            (_, Reading::AtLeast(_)) => false,
            (Reading::Exactly(a), Reading::Exactly(b)) => a > b,
            // A duration that was censored at `a` is strictly longer than `a`.
            (Reading::AtLeast(a), Reading::Exactly(b)) => a >= b,
        }
    }
}
