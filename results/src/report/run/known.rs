//! Times as they are known: shorter than can be seen, or longer than was waited.

use crate::amounts::duration;
use crate::analysis::measure::{Milestone, Moment, Results};
use crate::analysis::statistics::censored::Reading;

impl Milestone {
    /// The time as it is known.
    pub(crate) fn written(&self) -> String {
        match (self.at_ms, self.moment) {
            (Some(0.0), Moment::ThroughputBack | Moment::P99Back) => "never away".to_owned(),
            (at, _) => known_to(self.resolution_ms, at),
        }
    }
}

impl Results {
    /// A time until clients were served: under the probe interval it is only known to be shorter.
    pub(crate) fn restored(&self, value_ms: Option<f64>) -> String {
        known_to(self.rto.resolution_ms, value_ms)
    }

    /// The same of many, which some may only bound.
    pub(crate) fn restored_as(&self, reading: Option<Reading>) -> String {
        known_as(self.rto.resolution_ms, reading)
    }

    pub(crate) fn sampled_as(&self, reading: Option<Reading>) -> String {
        known_as(self.rto.sample_resolution_ms, reading)
    }

    /// A time taken from the status samples.
    pub(crate) fn sampled(&self, value_ms: Option<f64>) -> String {
        known_to(self.rto.sample_resolution_ms, value_ms)
    }
}

/// That of many, which some may only bound.
pub(super) fn known_as(resolution_ms: f64, reading: Option<Reading>) -> String {
    match reading {
        Some(Reading::AtLeast(ms)) => format!("≥ {}", duration(ms)),
        other => known_to(resolution_ms, other.and_then(Reading::exact)),
    }
}

fn known_to(resolution_ms: f64, value_ms: Option<f64>) -> String {
    match value_ms {
        None => "-".to_owned(),
        Some(value) if value < resolution_ms => format!("< {}", duration(resolution_ms)),
        Some(value) => duration(value),
    }
}

/// It had not come when it was no longer looked for.
pub(super) fn longer(than_ms: f64) -> String {
    format!("> {}", duration(than_ms))
}
