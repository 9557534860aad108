//! Recovery time (RTO): the time from when a fault took effect until service was restored, per fault and aggregated.

use super::availability::Outages;
use super::faults::{FaultLifecycle, FaultSummary};
use super::milestones::{Milestone, milestones};
use super::observed::{Observed, RecoveryStep};
use super::quantiles::Distribution;
use super::restoration::{FaultProbes, Restoration, reconnect};
use super::steady::{Load, Rate, Steady};
use super::writes::{Downtime, Writes};
use super::{ms, ms_between, rejoin};
use crate::records::recorded::Recorded;
use checker::history::observed::Connection;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The recovery from one fault. Unless noted otherwise, times are relative to t0, when the fault took effect.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Rto {
    /// Whether this fault counts toward the RTO, because it hit the leader or a majority.
    pub due: bool,
    /// Whether no probe failed because of the fault. Any outage was then shorter than the resolution, and the
    /// first-success times are 0. `first_write_ms` is 0 only if the fault is not `due`.
    pub below_resolution: bool,
    /// Whether the service was still down from the previous fault. The first-success times are relative to this fault's
    /// t0, but they end the previous fault's outage.
    pub carried_over: bool,
    /// The overlapping fault that hit the service before it had recovered from this one. The RTO is measured from that
    /// fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measured_from: Option<u32>,
    /// First success on any connection: the minimum of the next two fields.
    pub first_success_ms: Option<f64>,
    /// Time until the first successful request on a persistent connection.
    pub first_success_kept_ms: Option<f64>,
    pub first_success_new_ms: Option<f64>,
    /// The RTO: the time until a write that was sent after t0 was acknowledged.
    pub first_write_ms: Option<f64>,
    pub steady_ms: Option<f64>,
    pub steady_reason: Option<String>,
    pub baseline: Option<Rate>,
    /// Time from the start of the heal until the targets had caught up.
    pub rejoin_ms: Option<f64>,
    pub rejoin_reason: Option<String>,
    /// Time until a server was observed to detect the fault.
    pub detect_ms: Option<f64>,
    /// Time from detection until a new leader was observed.
    pub elect_ms: Option<f64>,
    /// Time from the start of the heal until the targets served again.
    pub reconnect_kept_ms: Option<f64>,
    pub reconnect_new_ms: Option<f64>,
    /// The recovery statistics that restarted servers reported, by node.
    pub recovery: BTreeMap<String, Recovery>,
    /// Length of the window that is attributed to this fault, which ends at the next fault's t0 or the end of the run.
    pub window_ms: f64,
    /// Names of the metrics that are censored: they took longer than `window_ms`.
    pub censored: Vec<String>,
    /// Number of service outages that started within the window.
    pub outages: u64,
    pub outage_ms: f64,
    /// The milestones of the recovery, in order. It is empty in the results of older versions.
    #[serde(default)]
    pub timeline: Vec<Milestone>,
}

/// The recovery statistics that a restarted server reported.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Recovery {
    pub phases_ms: BTreeMap<String, f64>,
    pub counts: BTreeMap<String, u64>,
}

impl Rto {
    /// Returns whether probes were sent but none had succeeded by the end of the window.
    pub(crate) fn is_open(&self) -> bool {
        self.first_success_ms.is_none() && !self.censored.is_empty()
    }

    /// Returns whether the metric with this name is censored.
    pub(crate) fn is_censored(&self, measure: &str) -> bool {
        self.censored.iter().any(|name| name == measure)
    }

    /// Returns whether its servers gave no means to see a catch-up, as opposed to not having caught up.
    pub(crate) fn has_unknown_progress(&self) -> bool {
        self.rejoin_reason.as_deref() == Some(rejoin::NO_PROGRESS_REPORTED)
    }

    /// Returns how long the service took no writes, or a lower bound if it did not recover within the window.
    pub fn downtime_ms(&self) -> f64 {
        let is_censored = self.due && self.is_censored("first_write");
        let lower_bound = is_censored.then_some(self.window_ms);
        self.first_write_ms.or(lower_bound).unwrap_or_default()
    }
}

impl Recovery {
    /// Returns the parent of a sub-phase. Loading consists of reading the full checkpoint and then the deltas.
    pub fn part_of(phase: &str) -> Option<&'static str> {
        matches!(phase, "full" | "deltas").then_some("load")
    }

    /// Returns the phases in the order in which a server goes through them. Unknown phases come last.
    pub fn phases(&self) -> impl Iterator<Item = (&str, f64)> {
        const ORDER: [&str; 6] = ["open", "load", "full", "deltas", "replay", "join"];
        let mut phases: Vec<(&str, f64)> = self
            .phases_ms
            .iter()
            .map(|(name, ms)| (name.as_str(), *ms))
            .collect();
        let rank = |name| ORDER.iter().position(|known| *known == name);
        phases.sort_by_key(|(name, _)| rank(*name).unwrap_or(ORDER.len()));
        phases.into_iter()
    }
}

/// The `rto` object in `results.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RtoReport {
    /// Number of faults that hit the leader or a majority.
    pub due: u64,
    /// How many of these had a first success within their window.
    pub measured: u64,
    /// Resolution of the first-success times: the probe interval.
    pub resolution_ms: f64,
    /// Resolution of the detection, election and rejoin times: the sampling interval.
    pub sample_resolution_ms: f64,
    pub steady_hold_ms: f64,
    /// The distributions over all kinds of faults.
    #[serde(flatten)]
    pub all: KindRto,
    pub by_kind: BTreeMap<String, KindRto>,
}

/// Distributions of recovery times, including censored values. `rejoin` covers all effective faults, and the others
/// cover the faults that count toward the RTO.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct KindRto {
    pub effective: u64,
    pub first_success: Distribution,
    /// Times until the first successful request on a persistent connection.
    pub first_success_kept: Distribution,
    pub first_success_new: Distribution,
    pub first_write: Distribution,
    pub detect: Distribution,
    pub elect: Distribution,
    pub steady: Distribution,
    pub rejoin: Distribution,
    /// Number of faults without a first success within their window.
    pub censored: u64,
}

/// Everything from which the recoveries of a run are measured.
pub(super) struct Evidence<'a> {
    pub recorded: &'a Recorded,
    pub lifecycles: &'a [FaultLifecycle],
    pub writes: &'a Writes<'a>,
    /// The outages of the service.
    pub outages: &'a [Downtime],
}

pub(super) fn measure_each(evidence: &Evidence<'_>) -> Vec<Option<Rto>> {
    let Evidence {
        recorded,
        lifecycles,
        ..
    } = *evidence;
    let load = Load::new(recorded);
    let first_t0 = lifecycles
        .iter()
        .filter_map(|lifecycle| lifecycle.effective)
        .min();
    let initial_baseline = load.baseline(0, first_t0.unwrap_or(recorded.marks.load_end));
    // The time at which the effects of all earlier faults had ended, if they had.
    let mut over = Some(recorded.marks.load_start);
    let mut still_down = false;
    lifecycles
        .iter()
        .map(|lifecycle| {
            let t0 = lifecycle.effective?;
            let baseline = over
                .and_then(|from| load.baseline(from, t0))
                .or(initial_baseline);
            let (mut rto, steady) = measure_one(evidence, lifecycle, t0, &load, baseline);
            rto.carried_over = still_down && !rto.below_resolution;
            still_down = rto.is_censored("first_success") || rto.is_censored("first_write");
            if rto.due && (rto.first_success_ms.is_none() || still_down) {
                rto.measured_from = lifecycle
                    .next
                    .filter(|next| lifecycle.together.contains(next));
                rto.due = rto.measured_from.is_none();
            }
            over = steady
                .after
                .zip(lifecycle.healed)
                .map(|(after, healed)| healed.max(t0 + after));
            Some(rto)
        })
        .collect()
}

fn measure_one(
    evidence: &Evidence<'_>,
    lifecycle: &FaultLifecycle,
    t0: u64,
    load: &Load,
    baseline: Option<Rate>,
) -> (Rto, Steady) {
    let Evidence {
        recorded,
        lifecycles,
        ..
    } = *evidence;
    let mut rto = Rto {
        due: lifecycle.counts_toward_rto(),
        baseline,
        window_ms: ms_between(t0, lifecycle.window_end),
        recovery: rejoin::recoveries(recorded, lifecycles, lifecycle),
        reconnect_kept_ms: reconnect(recorded, lifecycle, Connection::Kept).map(ms),
        reconnect_new_ms: reconnect(recorded, lifecycle, Connection::New).map(ms),
        ..Rto::default()
    };
    let fault_probes = FaultProbes::new(recorded, lifecycle, t0);
    let kept = fault_probes.first_success(Connection::Kept);
    let new = fault_probes.first_success(Connection::New);
    let write = evidence.writes.first_write(lifecycle, t0, evidence.outages);
    let mut time = |name: &str, restoration| match restoration {
        Restoration::NoProbes => None,
        Restoration::BelowResolution => Some(0.0),
        Restoration::After(after) => Some(ms(after)),
        Restoration::Censored => {
            rto.censored.push(name.to_owned());
            None
        }
    };
    rto.first_success_kept_ms = time("first_success_kept", kept);
    rto.first_success_new_ms = time("first_success_new", new);
    rto.first_write_ms = time("first_write", write);
    let is_unnoticed = |restoration: &Restoration| match restoration {
        Restoration::BelowResolution | Restoration::NoProbes => true,
        Restoration::After(after) => *after <= recorded.method.probe_interval,
        Restoration::Censored => false,
    };
    rto.below_resolution = [kept, new].contains(&Restoration::BelowResolution)
        && [kept, new, write].iter().all(is_unnoticed);
    rto.first_success_ms = [rto.first_success_kept_ms, rto.first_success_new_ms]
        .into_iter()
        .flatten()
        .min_by(f64::total_cmp);
    if rto.is_open() {
        rto.censored.push("first_success".into());
    }
    // Steady state cannot start before service is restored. Otherwise the burst after an outage could mask the outage.
    let restored_ns = rto
        .first_write_ms
        .or(rto.first_success_ms)
        .map_or(0, |after| (after * 1e6) as u64);
    let steady = load.steady(
        t0,
        t0 + restored_ns,
        lifecycle.window_end,
        lifecycle.next,
        baseline,
    );
    rto.steady_ms = steady.after.map(ms);
    rto.steady_reason = steady.reason.clone();
    if rto.due {
        let election = rejoin::election(recorded, lifecycle, t0);
        rto.detect_ms = election.detected.map(ms);
        rto.elect_ms = election
            .elected
            .map(|elected| ms_between(election.detected.unwrap_or_default(), elected));
    }
    match rejoin::rejoin(evidence, lifecycle) {
        Ok(after) => rto.rejoin_ms = Some(ms(after)),
        Err(reason) => rto.rejoin_reason = Some(reason),
    }
    let window = t0..lifecycle.window_end.min(recorded.marks.load_end);
    let outages = evidence
        .outages
        .iter()
        .filter(|outage| window.contains(&outage.from));
    let outages = Outages::new(outages);
    rto.outages = outages.count;
    rto.outage_ms = outages.total_ms;
    let first_failure = fault_probes.first_failure();
    rto.timeline = milestones(&recorded.method, lifecycle, &rto, &steady, first_failure);
    (rto, steady)
}

pub(super) fn report(observed: &Observed<'_>) -> RtoReport {
    let all: Vec<(&FaultSummary, &Rto)> = observed
        .faults
        .iter()
        .filter_map(|fault| Some((fault, fault.rto.as_ref()?)))
        .collect();
    let by_kind = all
        .iter()
        .copied()
        .into_group_map_by(|entry| entry.0.kind.name());
    let due = || all.iter().filter(|(_, rto)| rto.due);
    RtoReport {
        due: due().count() as u64,
        measured: due()
            .filter(|(_, rto)| rto.first_success_ms.is_some())
            .count() as u64,
        resolution_ms: ms(observed.method.probe_interval),
        sample_resolution_ms: ms(observed.method.sample_interval),
        steady_hold_ms: ms(observed.method.hold),
        all: distributions(observed, &all),
        by_kind: by_kind
            .into_iter()
            .map(|(kind, faults)| (kind.to_owned(), distributions(observed, &faults)))
            .collect(),
    }
}

fn distributions(observed: &Observed<'_>, faults: &[(&FaultSummary, &Rto)]) -> KindRto {
    let over = |step: RecoveryStep| {
        let readings = faults
            .iter()
            .filter_map(|(fault, _)| observed.reading(fault, step));
        Distribution::from_readings(readings)
    };
    KindRto {
        effective: faults.len() as u64,
        first_success: over(RecoveryStep::FirstSuccess),
        first_success_kept: over(RecoveryStep::FirstSuccessPersistent),
        first_success_new: over(RecoveryStep::FirstSuccessNew),
        first_write: over(RecoveryStep::FirstWrite),
        detect: over(RecoveryStep::Detect),
        elect: over(RecoveryStep::Elect),
        steady: over(RecoveryStep::Steady),
        rejoin: over(RecoveryStep::Rejoin),
        censored: faults
            .iter()
            .filter(|(_, rto)| rto.due && rto.is_open())
            .count() as u64,
    }
}
