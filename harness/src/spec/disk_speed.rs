//! The speed of the servers' disks: the field `disk_speed` of a spec.

use super::{Size, Span, within};
use crate::exit::{Failure, Result};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// The limits of each server's disk, which is then a simulated one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DiskSpeed {
    /// Bytes per second that are read and written together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Size>,
    /// The time that each read and each sync takes in addition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Span>,
}

impl DiskSpeed {
    pub(super) fn validate(&self, environment: &str) -> Result<()> {
        if environment == "loopback" {
            return Err(Failure::usage(format!(
                "disk_speed: {}",
                testbed::disk::NO_DISKS
            )));
        }
        if let Some(bandwidth) = self.bandwidth {
            within(&[("disk_speed.bandwidth", bandwidth.0, 64 << 10, 100 << 30)])?;
        }
        let latency_ms = self.latency.map_or(0, Span::millis);
        within(&[("disk_speed.latency", latency_ms, 0, 1_000)])
    }

    /// Returns the bytes per second and the latency.
    pub fn limits(&self) -> (Option<u64>, Duration) {
        let latency = self.latency.map_or_default(|latency| latency.0);
        (self.bandwidth.map(|size| size.0), latency)
    }
}

impl fmt::Display for DiskSpeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = results::amounts::size;
        let bandwidth = self.bandwidth.map(|rate| format!("{}/s", size(rate.0)));
        let latency = self.latency.map(|latency| format!("{latency} latency"));
        let limits = bandwidth.into_iter().chain(latency).join(" and ");
        write!(f, "{limits} for each server")
    }
}
