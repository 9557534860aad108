//! Measures catch-up, elections and restarts after a fault. All times come from status samples, so their resolution is
//! the sampling interval.

use super::faults::FaultLifecycle;
use super::ms;
use super::rto::Recovery;
use crate::records::recorded::Recorded;
use checker::history::observed::Sample;
use std::collections::BTreeMap;

/// The reason given if servers do not report their commit and applied indexes. Stored results are matched against this
/// text.
pub(super) const NO_PROGRESS_REPORTED: &str = "no server says how far it has come";

/// Returns the time from the start of the heal until the slowest target had rejoined, or the reason why it is unknown.
///
/// A node has rejoined when it has applied everything that any server had reported as committed by the time of its
/// first response after the heal started.
pub(crate) fn rejoin(
    recorded: &Recorded,
    lifecycles: &[FaultLifecycle],
    fault: &FaultLifecycle,
) -> Result<u64, String> {
    let heal = fault.heal.ok_or("not healed")?;
    let reports_progress = |sample: &Sample| sample.commit.is_some() && sample.applied.is_some();
    if !recorded.samples.iter().any(reports_progress) {
        return Err(NO_PROGRESS_REPORTED.into());
    }
    let mut slowest = None;
    for node in &fault.targets {
        let until = next_on(lifecycles, fault, node).unwrap_or(recorded.marks.end);
        // Log indexes from before a total loss do not apply to the restored cluster.
        let since = if fault.traits.takes_back { heal } else { 0 };
        slowest = slowest.max(Some(
            rejoined_at(recorded, node, since, heal..until)? - heal,
        ));
    }
    Ok(slowest.ok_or("no node was hit")?)
}

/// Returns the time within `window` at which a node had applied all entries reported as committed between `since` and
/// its return.
fn rejoined_at(
    recorded: &Recorded,
    node: &str,
    since: u64,
    window: std::ops::Range<u64>,
) -> Result<u64, String> {
    let mut reported = recorded
        .status_of(node)
        .filter(|sample| window.contains(&sample.time))
        .peekable();
    let first = reported.peek();
    let first_response_at = first
        .ok_or_else(|| format!("{node} did not respond after the heal"))?
        .time;
    let commit_index = recorded
        .samples
        .iter()
        .filter(|sample| sample.up && (since..=first_response_at).contains(&sample.time))
        .filter_map(|sample| sample.commit)
        .max()
        .ok_or(NO_PROGRESS_REPORTED)?;
    reported
        .find(|sample| sample.applied >= Some(commit_index))
        .map(|sample| sample.time)
        .ok_or_else(|| {
            format!(
                "{node} had not applied index {commit_index} before its next fault or the end of the run"
            )
        })
}

/// Returns the time of the next fault on this node, if any.
pub(super) fn next_on(
    lifecycles: &[FaultLifecycle],
    fault: &FaultLifecycle,
    node: &str,
) -> Option<u64> {
    let from = fault.effective.unwrap_or(fault.intend);
    lifecycles
        .iter()
        .filter(|lifecycle| lifecycle.id != fault.id && lifecycle.targets.iter().any(|t| t == node))
        .filter_map(|lifecycle| lifecycle.effective)
        .filter(|time| *time > from)
        .min()
}

/// The times at which a fault was detected and a new leader was elected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Election {
    /// Time from t0 to the first sample with a candidate, a higher term, or a server without a leader.
    pub detected: Option<u64>,
    /// Time from t0 to the first sample of a leader with a higher term or on another node.
    pub elected: Option<u64>,
}

pub(crate) fn election(recorded: &Recorded, fault: &FaultLifecycle, t0: u64) -> Election {
    let up = || recorded.samples.iter().filter(|sample| sample.up);
    let term = up()
        .filter(|sample| sample.time <= t0)
        .map(|sample| sample.term)
        .max()
        .unwrap_or_default();
    let old_leader = fault.leader.as_deref();
    let window = || up().filter(|s| s.time > t0 && s.time < fault.window_end);
    // Within the same term, a leader counts as new only if the previous leader is known.
    let replaced =
        |s: &Sample| s.term == term && old_leader.is_some_and(|old_leader| s.node != old_leader);
    let elected = window()
        .find(|s| s.role == "leader" && (s.term > term || replaced(s)))
        .map(|sample| sample.time);
    // A missing leader is meaningful only if the servers report their leader at all.
    let reported = up().any(|sample| sample.leader.is_some());
    let has_no_leader = |s: &Sample| reported && s.leader.is_none();
    let detected = window()
        .filter(|sample| Some(sample.node.as_str()) != old_leader || fault.hit_majority)
        .find(|s| s.term > term || s.role.ends_with("candidate") || has_no_leader(s))
        .map(|sample| sample.time);
    Election {
        // If both happened between two samples, detection was no later than the election.
        detected: detected.min(elected.or(detected)).map(|time| time - t0),
        elected: elected.map(|time| time - t0),
    }
}

/// Returns the recovery statistics that restarted servers reported, by node.
pub(crate) fn recoveries(
    recorded: &Recorded,
    lifecycles: &[FaultLifecycle],
    fault: &FaultLifecycle,
) -> BTreeMap<String, Recovery> {
    let Some(heal) = fault.heal else {
        return BTreeMap::new();
    };
    fault
        .targets
        .iter()
        .filter_map(|node| {
            let until = next_on(lifecycles, fault, node).unwrap_or(u64::MAX);
            // A server has restarted since the heal if its uptime is shorter than the time since then.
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
