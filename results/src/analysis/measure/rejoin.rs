//! When the nodes that were hit had caught up, and what the servers say of elections and restarts.
//! All from status samples, so the resolution is the sampling interval.

use super::faults::FaultLife;
use super::ms;
use super::rto::Recovery;
use crate::records::recorded::Recorded;
use checker::history::observed::Sample;
use std::collections::BTreeMap;

/// Why it is not measured at all. Stored results have these words.
pub(super) const UNTOLD: &str = "no server says how far it has come";

/// A node has rejoined when it has applied everything that anyone had seen committed at the moment it
/// came back: its first answer after the heal began. How long after the heal began the slowest had, or why not.
pub(crate) fn rejoin(
    recorded: &Recorded,
    lives: &[FaultLife],
    fault: &FaultLife,
) -> Result<u64, String> {
    let heal = fault.heal.ok_or("not healed")?;
    let tells = |sample: &Sample| sample.commit.is_some() && sample.applied.is_some();
    if !recorded.samples.iter().any(tells) {
        return Err(UNTOLD.into());
    }
    let mut slowest = None;
    for node in &fault.targets {
        let until = next_on(lives, fault, node).unwrap_or(recorded.marks.end);
        // The indexes of a cluster that was lost mean nothing to the one that is restored.
        let since = if fault.traits.takes_back { heal } else { 0 };
        slowest = slowest.max(Some(
            rejoined_at(recorded, node, since, heal..until)? - heal,
        ));
    }
    Ok(slowest.ok_or("no node was hit")?)
}

/// Returns when, within `window`, a node had applied what was seen committed from `since` until its return.
fn rejoined_at(
    recorded: &Recorded,
    node: &str,
    since: u64,
    window: std::ops::Range<u64>,
) -> Result<u64, String> {
    let mut told = recorded
        .status_of(node)
        .filter(|sample| window.contains(&sample.time))
        .peekable();
    let first = told.peek();
    let back = first
        .ok_or_else(|| format!("{node} did not answer after the heal"))?
        .time;
    let goal = recorded
        .samples
        .iter()
        .filter(|sample| sample.up && (since..=back).contains(&sample.time))
        .filter_map(|sample| sample.commit)
        .max()
        .ok_or(UNTOLD)?;
    told.find(|sample| sample.applied >= Some(goal))
        .map(|sample| sample.time)
        .ok_or_else(|| {
            format!("{node} had not applied index {goal} before its next fault or the end")
        })
}

/// When the next fault hits this node, if one does.
pub(super) fn next_on(lives: &[FaultLife], fault: &FaultLife, node: &str) -> Option<u64> {
    let from = fault.effective.unwrap_or(fault.intend);
    lives
        .iter()
        .filter(|life| life.id != fault.id && life.targets.iter().any(|t| t == node))
        .filter_map(|life| life.effective)
        .filter(|time| *time > from)
        .min()
}

/// How long it took until somebody noticed, and from then until there was a new leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Election {
    /// After t0: the first sample with a candidate, a higher term, or a server without a leader.
    pub detected: Option<u64>,
    /// After t0: the first sample of a leader of a higher term or on another node.
    pub elected: Option<u64>,
}

pub(crate) fn election(recorded: &Recorded, fault: &FaultLife, t0: u64) -> Election {
    let up = || recorded.samples.iter().filter(|sample| sample.up);
    let term = up()
        .filter(|sample| sample.time <= t0)
        .map(|sample| sample.term)
        .max()
        .unwrap_or_default();
    let old = fault.leader.as_deref();
    let window = || up().filter(|s| s.time > t0 && s.time < fault.window_end);
    // A leader on another node without a higher term: only if it is known who led before.
    let replaced = |s: &Sample| s.term == term && old.is_some_and(|old| s.node != old);
    let elected = window()
        .find(|s| s.role == "leader" && (s.term > term || replaced(s)))
        .map(|sample| sample.time);
    // Only where servers say who leads at all.
    let told = up().any(|sample| sample.leader.is_some());
    let orphaned = |s: &Sample| told && s.leader.is_none();
    let detected = window()
        .filter(|sample| Some(sample.node.as_str()) != old || fault.hit_majority)
        .find(|s| s.term > term || s.role.ends_with("candidate") || orphaned(s))
        .map(|sample| sample.time);
    Election {
        // Both between two samples: then it was noticed no later than it was over.
        detected: detected.min(elected.or(detected)).map(|time| time - t0),
        elected: elected.map(|time| time - t0),
    }
}

/// The restarted servers' own account of their recovery.
pub(crate) fn recoveries(
    recorded: &Recorded,
    lives: &[FaultLife],
    fault: &FaultLife,
) -> BTreeMap<String, Recovery> {
    let Some(heal) = fault.heal else {
        return BTreeMap::new();
    };
    fault
        .targets
        .iter()
        .filter_map(|node| {
            let until = next_on(lives, fault, node).unwrap_or(u64::MAX);
            // Started since the heal: its uptime does not reach back beyond it.
            let restarted = |s: &&Sample| {
                (heal..until).contains(&s.time)
                    && s.uptime_ms * 1_000_000 <= s.time - heal + recorded.method.sample_interval
            };
            let last = recorded.status_of(node).rfind(restarted)?;
            let recovery = Recovery {
                phases_ms: round(&last.recovery_ms),
                counts: last.recovery_counts.clone(),
            };
            (!recovery.phases_ms.is_empty()).then(|| (node.clone(), recovery))
        })
        .collect()
}

fn round(phases: &BTreeMap<String, f64>) -> BTreeMap<String, f64> {
    phases
        .iter()
        .map(|(name, value)| (name.clone(), ms((value * 1e6).max(0.0) as u64)))
        .collect()
}
