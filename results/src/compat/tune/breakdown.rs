//! Splits the recovery time of a setting into its parts.

use crate::analysis::statistics::median;
use crate::records::tune::{Purpose, Sample, Sizing, Tuning};
use serde::Serialize;

/// The medians of the cold restarts of a server that has the machine to itself.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Breakdown {
    /// Time from the start of the server to its first write.
    pub one_server_ms: f64,
    /// What a cluster needs in addition.
    pub election_ms: f64,
    /// How much faster the server starts from the page cache.
    pub reading_ms: Option<f64>,
    /// The part that the log causes, if the interval was shown to have an effect.
    pub replay_ms: Option<f64>,
    pub cpu_ms: Option<f64>,
    pub read_bytes: Option<f64>,
}

impl Breakdown {
    /// Returns `None` if the servers were timed together.
    pub(super) fn new(
        tuning: &Tuning,
        sizing: &Sizing,
        of: usize,
        warm_ms: Option<f64>,
        replay_ms: Option<f64>,
    ) -> Option<Self> {
        let trials = tuning.trials.iter().filter(|trial| {
            sizing.is_isolated
                && matches!(trial.purpose, Some(Purpose::Recovery { variant, .. }) if variant == of)
        });
        let restarts = trials.filter_map(|trial| trial.repeat.recoveries.first()?.restart);
        let one_server_ms = median(&Vec::from_iter(restarts.map(|time| time.reading().known())))?;
        let (mut cpu, mut read) = (Vec::new(), Vec::new());
        for sample in &sizing.samples {
            if let Sample::Usage {
                variant,
                cpu_ms,
                read_bytes,
            } = *sample
                && variant == of
            {
                cpu.push(cpu_ms);
                read.extend(read_bytes.map(|bytes| bytes as f64));
            }
        }
        Some(Self {
            one_server_ms,
            election_ms: median(&sizing.elections_ms(of)).unwrap_or(0.0),
            reading_ms: warm_ms.map(|warm_ms| (one_server_ms - warm_ms).max(0.0)),
            replay_ms: replay_ms.map(|ms| ms.min(one_server_ms)),
            cpu_ms: median(&cpu),
            read_bytes: median(&read),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::tune::BASELINE;

    #[test]
    fn an_election_is_what_an_empty_cluster_needs_beyond_an_empty_server() {
        let sample = |variant, cluster_ms: &[f64]| Sample::EmptyRestarts {
            variant,
            cluster_ms: cluster_ms.to_vec(),
            server_ms: vec![90.0, 100.0, 400.0],
        };
        let sizing = Sizing {
            samples: vec![sample(BASELINE, &[80.0, 600.0]), sample(2, &[1_100.0])],
            ..Sizing::default()
        };
        assert_eq!(sizing.elections_ms(1), [0.0, 500.0]);
        assert_eq!(sizing.elections_ms(2), [1_000.0]);
    }
}
