//! Measures catch-up, elections and restarts after a fault. All times come from status samples, or from local reads at the
//! same interval, so that is their resolution.

use super::faults::FaultLifecycle;
use super::growth::increase;
use super::in_step::InStep;
use super::ms;
use super::returns::installed_count;
use super::rto::{Evidence, Recovery};
use crate::records::recorded::Recorded;
use checker::history::observed::Sample;
use itertools::Itertools;
use std::collections::BTreeMap;

/// An older sample than this is of a server that is down, in nanoseconds.
const MAX_SAMPLE_AGE: u64 = 2_000_000_000;

/// A server that needs this many snapshots in one catch-up is in a loop.
pub const MIN_LOOP_INSTALLS: u64 = 3;

/// The reason given if servers neither report an index nor have local reads. Stored results are matched against this
/// text.
pub(super) const NO_PROGRESS_REPORTED: &str = "no server says how far it has come";

/// Returns the time from the start of the heal until the slowest target had rejoined, or the reason why it is unknown.
///
/// A node has rejoined when it stays [`InStep`]. If it reports no index, it has rejoined when its own copy has a marker that was written at the heal.
pub(super) fn rejoin(evidence: &Evidence<'_>, fault: &FaultLifecycle) -> Result<u64, String> {
    let (recorded, heal) = (evidence.recorded, fault.returned().ok_or("not healed")?);
    let has_indexes = recorded
        .samples
        .iter()
        .any(|sample| sample.applied.is_some());
    let mut slowest = None;
    for node in &fault.targets {
        let until = next_on(evidence.lifecycles, fault, node).unwrap_or(recorded.marks.end);
        let rejoined_at = if has_indexes {
            // Log indexes from before a total loss do not apply to the restored cluster.
            let since = if fault.traits.rolls_back { heal } else { 0 };
            in_step_at(recorded, node, since, heal..until, fault.window_end)?
        } else {
            let mut probes = evidence.recorded.catch_ups.iter();
            let probe = probes.find(|probe| probe.fault == fault.id && probe.node == *node);
            let caught_up = probe.ok_or(NO_PROGRESS_REPORTED)?.caught_up;
            caught_up.filter(|at| *at < until).ok_or_else(|| {
                format!("{node} had not received a new write before its next fault or the end of the run")
            })?
        };
        slowest = slowest.max(Some(rejoined_at.saturating_sub(heal)));
    }
    Ok(slowest.ok_or("no node was hit")?)
}

/// Returns the time within `window` from which a node was in step, and had applied all entries reported as committed between `since`
/// and its return. If it falls behind after `next_fault`, that fault is to blame.
fn in_step_at(
    recorded: &Recorded,
    node: &str,
    since: u64,
    window: std::ops::Range<u64>,
    next_fault: u64,
) -> Result<u64, String> {
    let first = recorded
        .status_of(node)
        .find(|sample| window.contains(&sample.time));
    let first_response_at = first
        .ok_or_else(|| format!("{node} did not respond after the heal"))?
        .time;
    let earlier = recorded.samples.iter();
    let earlier =
        earlier.filter(|sample| sample.up && (since..=first_response_at).contains(&sample.time));
    // Without a commit index, only the newest positions count: a store that can lose writes may have gone back.
    let newest = earlier.clone().rev().unique_by(|sample| &sample.node);
    let newest = newest.filter(|sample| sample.time + MAX_SAMPLE_AGE >= first_response_at);
    let goal = (earlier.filter_map(|sample| sample.commit).max())
        .or_else(|| newest.filter_map(|sample| sample.applied).max())
        .ok_or(NO_PROGRESS_REPORTED)?;
    let load_end = recorded.marks.load_end;
    let later = recorded.samples.iter();
    let later =
        later.filter(|sample| sample.up && (first_response_at..window.end).contains(&sample.time));
    let (mut in_step, mut installs, mut previous) = (InStep::new(goal), 0, first);
    for sample in later.sorted_by_key(|sample| sample.time) {
        let Some(applied) = sample.applied else {
            continue;
        };
        if sample.node != node {
            in_step.observe_other(sample.time, &sample.node, applied);
            continue;
        }
        // Nothing that happens after the next fault or the end of the load can show whether it would have stayed in step.
        if sample.time >= next_fault.min(load_end) && in_step.since().is_some() {
            break;
        }
        installs += increase(previous.replace(sample), sample, installed_count);
        in_step.observe(sample.time, applied, installs);
        if let Some(end) = in_step.end(sample.time) {
            return Ok(end);
        }
    }
    match in_step.since() {
        // A loop is in step for a moment after a short install, and for good once the writes have stopped.
        _ if installs >= MIN_LOOP_INSTALLS => Err(format!(
            "{node} installed {installs} snapshots, and was not seen to stay in step under load"
        )),
        Some(since) => Ok(since),
        None => Err(format!(
            "{node} was not in step with the others before its next fault or the end of the run"
        )),
    }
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
