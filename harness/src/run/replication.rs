//! Derives from a spec and its store what decides whether a follower can rejoin.

use crate::spec::TestSpec;
use results::Replication;
use systems::{Interval, LogUnit, System};

/// Approximate log overhead of a write, in bytes.
pub(crate) const ENTRY_BYTES: u64 = 64;
/// Approximate bytes that the messages and the packets for one follower add to an entry.
const MESSAGE_BYTES: u64 = 128;

/// Returns `None` if the cluster has no followers.
pub(crate) fn conditions(spec: &TestSpec, system: &dyn System) -> Option<Replication> {
    if spec.nodes < 2 {
        return None;
    }
    let entry_bytes = entry_bytes(spec) as f64;
    let (retention, interval) = (system.retention(), system.guarantees().interval);
    let retains_entries = retention
        .as_ref()
        .is_some_and(|kept| kept.unit == LogUnit::Entries);
    let bandwidth = spec.link.as_ref().and_then(|link| link.bandwidth);
    Some(Replication {
        writes_per_s: spec.writes_per_s() as f64,
        is_rate_exact: spec.background.is_some(),
        index_counts_writes: retains_entries || matches!(interval, Some(Interval::Entries(_))),
        retained_writes: retention.as_ref().map(|kept| match kept.unit {
            LogUnit::Entries => kept.amount as f64,
            LogUnit::Bytes => kept.amount as f64 / entry_bytes,
        }),
        shows_retention: system
            .monitor()
            .is_some_and(|monitor| monitor.retained_entries().is_none()),
        interval_writes: match interval {
            // A buffer of recent bytes wraps around, whenever the checkpoints come.
            Some(Interval::Entries(entries)) if retention.is_none() || retains_entries => {
                Some(entries as f64)
            }
            _ => None,
        },
        hold_s: retention.and_then(|kept| Some(kept.hold?.as_secs_f64())),
        link_writes_per_s: bandwidth
            .map(|size| size.0 as f64 / (entry_bytes + MESSAGE_BYTES as f64)),
        followers: spec.nodes as u32 - 1,
    })
}

/// Returns the setting and the value with which a leader keeps this many writes, unless it does so already or has no such setting.
pub(crate) fn longer_retention(
    spec: &TestSpec,
    system: &dyn System,
    writes: f64,
) -> Option<(&'static str, String)> {
    let retention = system.retention()?;
    let amount = match retention.unit {
        LogUnit::Entries => writes as u64,
        LogUnit::Bytes => writes as u64 * entry_bytes(spec),
    };
    if amount <= retention.amount {
        return None;
    }
    let setting = retention.setting?;
    Some((setting.key, setting.value_for(amount)?))
}

fn entry_bytes(spec: &TestSpec) -> u64 {
    spec.background.clone().unwrap_or_default().value.0 + ENTRY_BYTES
}
