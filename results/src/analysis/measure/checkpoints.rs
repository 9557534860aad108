//! The cost of checkpoints during a run, from the servers' own counters: chain length, write amplification and pauses.

use super::growth::growth;
use crate::records::recorded::Recorded;
use checker::history::observed::Sample;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Checkpoint metrics, in total and for each node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Checkpoints {
    /// False if no server reported a checkpoint. The other fields are then meaningless.
    pub measured: bool,
    #[serde(flatten)]
    pub all: CheckpointMetrics,
    pub by_node: BTreeMap<String, CheckpointMetrics>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckpointMetrics {
    pub written: u64,
    pub bytes_written: u64,
    /// Total size of the pages that changed between checkpoints.
    pub bytes_changed: u64,
    /// Bytes written per byte changed, or null if nothing changed.
    pub write_amplification: Option<f64>,
    /// Maximum number of files that a restart would have read. `chain_last` is that number at the end of the run.
    pub chain_longest: u64,
    pub chain_last: u64,
    /// Longest time for which a checkpoint paused the server.
    pub longest_pause_us: f64,
}

/// Computes the checkpoint metrics of the part of the run that starts at `from`.
pub(crate) fn checkpoints_since(recorded: &Recorded, from: u64) -> Checkpoints {
    let up = recorded.samples.iter().filter(|sample| sample.up);
    let nodes = up.into_group_map_by(|sample| &sample.node);
    let by_node: BTreeMap<String, CheckpointMetrics> = nodes
        .into_iter()
        .map(|(node, samples)| {
            let (before, counted) =
                samples.split_at(samples.partition_point(|sample| sample.time < from));
            let metrics = CheckpointMetrics::from_samples(before.last().copied(), counted);
            (node.to_owned(), metrics)
        })
        .collect();
    Checkpoints {
        measured: by_node
            .values()
            .any(|node_metrics| node_metrics.chain_longest > 0 || node_metrics.bytes_written > 0),
        all: CheckpointMetrics::sum(by_node.values()),
        by_node,
    }
}

impl CheckpointMetrics {
    /// Computes the metrics of one node. `before` is the sample that holds the initial values of the counters.
    fn from_samples(before: Option<&Sample>, samples: &[&Sample]) -> Self {
        let increase =
            |counter: fn(&Sample) -> u64| growth(before, samples.iter().copied(), counter);
        let pauses = samples.iter().map(|s| s.checkpoint_longest_pause_us);
        let chains = || samples.iter().map(|sample| sample.checkpoint_chain);
        Self {
            written: increase(|sample| sample.checkpoints_written.unwrap_or_default()),
            bytes_written: increase(|sample| sample.checkpoint_bytes_written),
            bytes_changed: increase(|sample| sample.checkpoint_bytes_changed),
            write_amplification: None,
            chain_longest: chains().max().unwrap_or_default(),
            chain_last: chains().next_back().unwrap_or_default(),
            longest_pause_us: pauses.fold(0.0, f64::max),
        }
        .with_write_amplification()
    }

    fn sum<'a>(nodes_metrics: impl Iterator<Item = &'a Self>) -> Self {
        nodes_metrics
            .fold(Self::default(), |all, node_metrics| Self {
                written: all.written + node_metrics.written,
                bytes_written: all.bytes_written + node_metrics.bytes_written,
                bytes_changed: all.bytes_changed + node_metrics.bytes_changed,
                write_amplification: None,
                chain_longest: all.chain_longest.max(node_metrics.chain_longest),
                chain_last: all.chain_last.max(node_metrics.chain_last),
                longest_pause_us: all.longest_pause_us.max(node_metrics.longest_pause_us),
            })
            .with_write_amplification()
    }

    fn with_write_amplification(mut self) -> Self {
        let changed = self.bytes_changed as f64;
        self.write_amplification = (self.bytes_changed > 0)
            .then(|| (self.bytes_written as f64 / changed * 1e3).round() / 1e3);
        self
    }
}
