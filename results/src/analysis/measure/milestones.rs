//! The timeline of the recovery from one fault: when each milestone was reached, relative to t0 (the time at which the
//! fault took effect), or why it was not reached.

use super::faults::FaultLifecycle;
use super::rto::Rto;
use super::steady::Steady;
use super::{ms, ms_between};
use crate::records::recorded::Method;
use serde::{Deserialize, Serialize};

/// A kind of milestone in the recovery from a fault. It is serialized in kebab-case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MilestoneKind {
    Effective,
    FirstFailed,
    Detected,
    Elected,
    FirstOkNew,
    /// The first successful request on a persistent connection.
    FirstOkKept,
    FirstWrite,
    ThroughputBack,
    P99Back,
    HealBegun,
    Healed,
    Rejoined,
}

/// The time at which a milestone was reached.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Milestone {
    pub moment: MilestoneKind,
    /// Time after t0, or null if the milestone was not reached or not observed.
    pub at_ms: Option<f64>,
    /// Resolution of `at_ms`. 0 means the resolution of the clock.
    pub resolution_ms: f64,
    /// The reason why `at_ms` is null.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl MilestoneKind {
    /// All milestones, in the order in which a recovery usually reaches them.
    pub const ALL: [Self; 12] = [
        Self::Effective,
        Self::FirstFailed,
        Self::Detected,
        Self::Elected,
        Self::FirstOkNew,
        Self::FirstOkKept,
        Self::FirstWrite,
        Self::ThroughputBack,
        Self::P99Back,
        Self::HealBegun,
        Self::Healed,
        Self::Rejoined,
    ];

    /// Returns the display name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Effective => "fault in effect",
            Self::FirstFailed => "first request failed",
            Self::Detected => "detected",
            Self::Elected => "new leader",
            Self::FirstOkNew => "first success, new",
            Self::FirstOkKept => "first success, kept",
            Self::FirstWrite => "first write",
            Self::ThroughputBack => "throughput recovered",
            Self::P99Back => "p99 recovered",
            Self::HealBegun => "heal started",
            Self::Healed => "healed",
            Self::Rejoined => "caught up",
        }
    }

    /// Returns a one-sentence definition without a final period.
    pub fn meaning(self) -> &'static str {
        match self {
            Self::Effective => "t0: the fault was shown to have taken effect",
            Self::FirstFailed => {
                "the first probe of an unaffected node that failed or was late because of the fault"
            }
            Self::Detected => {
                "a server reported a higher term, being a candidate or having no leader"
            }
            Self::Elected => "a different leader, or one with a higher term, was observed",
            Self::FirstOkNew => "the first successful probe after the failure on a new connection",
            Self::FirstOkKept => {
                "the first successful probe after the failure on a connection opened before it"
            }
            Self::FirstWrite => "the first acknowledged write that was sent after the fault",
            Self::ThroughputBack => {
                "the clients' throughput returned to its baseline for a whole measurement window"
            }
            Self::P99Back => {
                "the clients' p99 latency returned to its baseline, after throughput had"
            }
            Self::HealBegun => "healing of the fault started",
            Self::Healed => "the fault was shown to be healed",
            Self::Rejoined => {
                "every target had applied all entries that were known to be committed when it returned"
            }
        }
    }
}

/// Returns the milestones of an effective fault, in the order of [`MilestoneKind::ALL`].
pub(super) fn milestones(
    method: &Method,
    lifecycle: &FaultLifecycle,
    rto: &Rto,
    steady: &Steady,
    first_failure: Option<u64>,
) -> Vec<Milestone> {
    let probe = ms(method.probe_interval);
    let sample = ms(method.sample_interval);
    let window = ms(method.hold / 10);
    let since_t0 = |time: Option<u64>| Some(ms_between(lifecycle.effective?, time?));
    let no_outage = "no request failed because of it, as far as probes could see";
    let first_success_at = |measured: Option<f64>, name: &str| match measured {
        _ if rto.below_resolution => Err(no_outage.to_owned()),
        // Probes failed only on the other kind of connection.
        Some(0.0) => Err("no such request failed because of the fault".to_owned()),
        Some(after) => Ok(after),
        None if rto.is_censored(name) => Err(format!(
            "not within {:.0} ms, when the next fault took effect or the run ended",
            rto.window_ms
        )),
        None => Err("no such probe was sent".to_owned()),
    };
    let from_status = |measured: Option<f64>, what: &str| match (measured, rto.due) {
        (Some(after), _) => Ok(after),
        (None, false) => Err("the fault hit neither the leader nor a majority".to_owned()),
        (None, true) => Err(what.to_owned()),
    };
    let recovered_at = |measured: Option<u64>| {
        let no_reason = || "not before the next fault or the end of the run".to_owned();
        measured
            .map(ms)
            .ok_or_else(|| steady.reason.clone().unwrap_or_else(no_reason))
    };
    let elected = rto
        .elect_ms
        .map(|after| rto.detect_ms.unwrap_or_default() + after);
    let rejoined = since_t0(lifecycle.heal)
        .zip(rto.rejoin_ms)
        .map(|(heal, after)| heal + after);
    let not_rejoined = || {
        rto.rejoin_reason
            .clone()
            .unwrap_or_else(|| "not observed".into())
    };
    let recorded_at = |at: Option<u64>| since_t0(at).ok_or_else(|| "not recorded".to_owned());
    MilestoneKind::ALL
        .into_iter()
        .map(|moment| {
            let (found, resolution_ms) = match moment {
                MilestoneKind::Effective => (Ok(0.0), 0.0),
                MilestoneKind::FirstFailed => {
                    let failed = first_failure.map(ms);
                    (failed.ok_or_else(|| no_outage.to_owned()), probe)
                }
                MilestoneKind::Detected => (
                    from_status(rto.detect_ms, "no server was observed to detect the fault"),
                    sample,
                ),
                MilestoneKind::Elected => (
                    from_status(
                        elected,
                        "no new leader was observed before the next fault or the end of the run",
                    ),
                    sample,
                ),
                MilestoneKind::FirstOkNew => (
                    first_success_at(rto.first_success_new_ms, "first_success_new"),
                    probe,
                ),
                MilestoneKind::FirstOkKept => (
                    first_success_at(rto.first_success_kept_ms, "first_success_kept"),
                    probe,
                ),
                MilestoneKind::FirstWrite => match rto.first_write_ms {
                    Some(after) if after > 0.0 => (Ok(after), probe),
                    other => (first_success_at(other, "first_write"), probe),
                },
                MilestoneKind::ThroughputBack => (recovered_at(steady.throughput), window),
                MilestoneKind::P99Back => (recovered_at(steady.p99), window),
                MilestoneKind::HealBegun => (recorded_at(lifecycle.heal), 0.0),
                MilestoneKind::Healed => (recorded_at(lifecycle.healed), 0.0),
                MilestoneKind::Rejoined => (rejoined.ok_or_else(not_rejoined), sample),
            };
            Milestone {
                moment,
                at_ms: found.as_ref().ok().map(|at| (at * 1e3).round() / 1e3),
                resolution_ms,
                reason: found.err(),
            }
        })
        .collect()
}
