//! Decides whether a longer interval was measured to cost less. Without that, there is no reason to leave a setting that meets
//! the targets.

use crate::analysis::statistics::mean;
use crate::records::tune::LoadCosts;
use serde::Serialize;

/// The worst measurement of the cheaper setting must beat the best of the other by this factor.
const MARGIN: f64 = 1.1;

/// A cost that the recommended setting lowers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Gain {
    Throughput,
    Latency,
    DiskWrites,
}

/// Returns what the clusters of `candidate` gain over those of `current`.
pub(super) fn gains(current: &[&LoadCosts], candidate: &[&LoadCosts]) -> Vec<Gain> {
    let is_gained = |gain: &Gain| {
        let (before, after) = (gain.costs(current), gain.costs(candidate));
        current
            .iter()
            .chain(candidate)
            .all(|load| gain.is_measured(load))
            && before.len().min(after.len()) > 1
            && after
                .iter()
                .all(|after| before.iter().all(|before| after * MARGIN < *before))
    };
    let all = [Gain::Throughput, Gain::Latency, Gain::DiskWrites];
    all.into_iter().filter(is_gained).collect()
}

impl Gain {
    /// Returns whether a load has measured this cost. A load without a checkpoint would flatter a long interval.
    fn is_measured(self, load: &LoadCosts) -> bool {
        load.totals.is_some_and(|totals| match self {
            Self::Throughput => totals.max_writes_per_s.is_measured(),
            Self::Latency => totals.p99_ms.is_measured(),
            Self::DiskWrites => totals.bytes_per_write.is_measured(),
        })
    }

    /// Returns the measurements to compare, of which the lower are better. Times depend on the machine, so every window counts.
    /// Bytes do not, but come in bursts, so each cluster counts with its mean.
    fn costs(self, clusters: &[&LoadCosts]) -> Vec<f64> {
        let costs = clusters.iter().flat_map(|load| match self {
            Self::Throughput => load.writes_per_s.iter().map(|rate| rate.recip()).collect(),
            Self::Latency => load.p99_ms.clone(),
            Self::DiskWrites => Vec::from_iter(mean(&load.disk_bytes_per_write)),
        });
        costs.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::measurement::Measurement;
    use crate::records::tune::CostReadings;

    fn load(writes_per_s: [f64; 2], disk_bytes_per_write: [f64; 2]) -> LoadCosts {
        LoadCosts {
            writes_per_s: writes_per_s.into(),
            disk_bytes_per_write: disk_bytes_per_write.into(),
            totals: Some(CostReadings {
                max_writes_per_s: Measurement::Measured(writes_per_s[0]),
                bytes_per_write: Measurement::Measured(disk_bytes_per_write[0]),
                ..CostReadings::default()
            }),
            ..LoadCosts::default()
        }
    }

    #[test]
    fn a_gain_must_show_in_every_cluster() {
        let (costly, cheap) = (
            load([100.0, 120.0], [1.0, 19.0]),
            load([150.0, 160.0], [1.0, 3.0]),
        );
        let current = [&costly, &costly];
        assert_eq!(
            gains(&current, &[&cheap, &cheap]),
            [Gain::Throughput, Gain::DiskWrites]
        );
        assert_eq!(gains(&current, &[&cheap, &costly]), []);
        assert_eq!(gains(&current, &[]), []);
        let without_checkpoint = LoadCosts {
            totals: Some(CostReadings::default()),
            ..cheap.clone()
        };
        assert_eq!(gains(&current, &[&without_checkpoint; 2]), []);
        assert_eq!(gains(&[&cheap, &cheap], &current), []);
    }
}
