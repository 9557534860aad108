//! Formats times that may be below the resolution of the measurement, or censored.

use crate::amounts::duration;
use crate::analysis::measure::{Milestone, MilestoneKind, Results};
use crate::analysis::statistics::censored::Reading;

impl Milestone {
    /// Formats the time of the milestone.
    pub(crate) fn format_at(&self) -> String {
        match (self.at_ms, self.moment) {
            (Some(0.0), MilestoneKind::ThroughputBack | MilestoneKind::P99Back) => {
                "unaffected".to_owned()
            }
            (at, _) => format_time(self.resolution_ms, at),
        }
    }
}

impl Results {
    /// Formats a time that was measured by probes. A time below the probe interval is shown as an upper bound.
    pub(crate) fn format_probed(&self, value_ms: Option<f64>) -> String {
        format_time(self.rto.resolution_ms, value_ms)
    }

    /// Like [`Self::format_probed`], for a value that may be censored.
    pub(crate) fn format_probed_reading(&self, reading: Option<Reading>) -> String {
        format_reading(self.rto.resolution_ms, reading)
    }

    pub(crate) fn format_sampled_reading(&self, reading: Option<Reading>) -> String {
        format_reading(self.rto.sample_resolution_ms, reading)
    }

    /// Formats a time that was measured by status samples.
    pub(crate) fn format_sampled(&self, value_ms: Option<f64>) -> String {
        format_time(self.rto.sample_resolution_ms, value_ms)
    }
}

/// Formats a value that may be censored or below the resolution.
pub(super) fn format_reading(resolution_ms: f64, reading: Option<Reading>) -> String {
    match reading {
        Some(Reading::AtLeast(ms)) => format!("≥ {}", duration(ms)),
        other => format_time(resolution_ms, other.and_then(Reading::exact)),
    }
}

fn format_time(resolution_ms: f64, value_ms: Option<f64>) -> String {
    match value_ms {
        None => "-".to_owned(),
        Some(value) if value < resolution_ms => format!("< {}", duration(resolution_ms)),
        Some(value) => duration(value),
    }
}

/// Formats a duration that had not ended when observation stopped.
pub(super) fn format_censored(lower_bound_ms: f64) -> String {
    format!("> {}", duration(lower_bound_ms))
}
