//! Gates that prevent vacuous success: a run that did not really test anything is unknown, never valid.

use super::faults::{FaultLifecycle, FaultSummary};
use super::{Ops, returns};
use crate::amounts::{count, duration, pluralize};
use crate::records::recorded::Recorded;
use checker::history::faults::RUN_STOPPED;
use checker::{Validity, Verdict};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The gates that fail if one fault has tested less than it should. That takes nothing from what the other faults have tested.
pub(super) const OF_SINGLE_FAULTS: [&str; 2] = ["every-fault-effective", "lag-installs-snapshot"];

/// These gates are listed only if they fail.
const COMPLETED: &str = "completed";
pub(super) const NO_FAULT_SKIPPED: &str = "no-fault-skipped";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gate {
    pub passed: bool,
    /// What was observed, whether or not the gate passed.
    pub reason: String,
}

/// Returns the verdict of a run, which is the worst verdict of its checks. A failed gate turns a valid run into an
/// unknown one. An invalid run stays invalid, because a proven violation needs no further evidence.
pub fn overall<'a>(
    verdicts: impl IntoIterator<Item = &'a Verdict>,
    gates: impl IntoIterator<Item = &'a Gate>,
) -> Validity {
    let checks = verdicts.into_iter().map(|verdict| verdict.valid).max();
    let gates = if gates.into_iter().all(|gate| gate.passed) {
        Validity::Valid
    } else {
        Validity::Unknown
    };
    // Without any verdict, nothing was checked.
    checks.unwrap_or(Validity::Unknown).max(gates)
}

/// Returns the check with the verdict `validity` that is most likely the root cause of the others.
pub(crate) fn deciding_check(
    verdicts: &BTreeMap<String, Verdict>,
    validity: Validity,
) -> Option<(&String, &Verdict)> {
    // A failure of the machine, a limit of the simulated disk, a failed step, a bad backup or a server that does not recover explains
    // the failures of most other checks, and any of them explains an outage.
    let rank = |name: &str| {
        (
            name != "machine",
            name != "simulated-disk",
            name != "steps",
            name != "backups",
            name != "recovery",
            name != "durability",
            name == "availability",
        )
    };
    let matching = verdicts.iter().filter(|(_, v)| v.valid == validity);
    matching.min_by_key(|(name, _)| rank(name))
}

/// Returns the reason for the verdict in one line.
pub fn overall_reason(
    verdicts: &BTreeMap<String, Verdict>,
    gates: &BTreeMap<String, Gate>,
    faults: &[FaultSummary],
) -> String {
    for validity in [Validity::Invalid, Validity::Unknown] {
        if let Some((name, verdict)) = deciding_check(verdicts, validity) {
            return match verdict.headline.as_deref() {
                Some(headline) => headline.to_owned(),
                None => format!("{name}: {}", verdict.reason),
            };
        }
        if validity == Validity::Unknown
            && let Some((name, gate)) = gates.iter().find(|(_, gate)| !gate.passed)
        {
            return format!("{name}: {}", gate.reason);
        }
    }
    if verdicts.is_empty() {
        return "no checker ran".into();
    }
    let effective = faults.iter().filter(|fault| fault.effective).count();
    let checks = pluralize(verdicts.len(), "check");
    match effective {
        0 => format!("{checks} passed; no fault was injected"),
        1 => format!("{checks} passed through 1 fault, shown to have taken effect"),
        n => format!("{checks} passed through {n} faults, each shown to have taken effect"),
    }
}

pub(super) fn gates(
    recorded: &Recorded,
    lifecycles: &[FaultLifecycle],
    faults: &[FaultSummary],
    ops: &Ops,
) -> BTreeMap<String, Gate> {
    let gates = [
        // Clients completed enough operations, and the checkers ran.
        ("enough-operations", enough_operations(recorded, ops)),
        ("checkers-ran", checkers_ran(recorded)),
        // Faults took effect, were healed, and achieved their purpose.
        ("faults-injected", faults_injected(recorded, lifecycles)),
        ("every-fault-effective", every_fault_effective(lifecycles)),
        ("every-fault-healed", every_fault_healed(lifecycles)),
        (
            "lag-installs-snapshot",
            lag_installs_snapshot(recorded, lifecycles),
        ),
    ];
    // These apply only if the system can be probed.
    let probe_gates = [
        ("probes-recorded", probes_recorded(recorded)),
        ("recovery-observed", recovery_observed(faults)),
    ];
    gates
        .into_iter()
        .chain(departures_from_plan(recorded))
        .chain(probe_gates.into_iter().filter(|_| !recorded.run.unprobed))
        .map(|(name, gate)| (name.to_owned(), gate))
        .collect()
}

/// Returns a failed gate for each way in which the run has done less than it was asked to.
fn departures_from_plan(recorded: &Recorded) -> Vec<(&'static str, Gate)> {
    let mut gates = Vec::new();
    if recorded.run.is_cut_short {
        let marks = &recorded.marks;
        let load_ms = super::ms_between(marks.load_start, marks.load_end);
        let reason = format!("the run was stopped after {} of load", duration(load_ms));
        gates.push((
            COMPLETED,
            Gate {
                passed: false,
                reason,
            },
        ));
    }
    if !recorded.run.skipped_faults.is_empty() {
        let skipped = recorded.run.skipped_faults.iter();
        let skipped = skipped.map(|(fault, why)| format!("{fault} was not injected: {why}"));
        gates.push((NO_FAULT_SKIPPED, Gate::from_problems(skipped, "")));
    }
    if !recorded.run.undelivered_load.is_empty() {
        let undelivered = recorded.run.undelivered_load.iter();
        let undelivered = undelivered.map(|sentence| sentence.trim_end_matches('.').to_owned());
        gates.push(("load-delivered", Gate::from_problems(undelivered, "")));
    }
    gates
}

fn enough_operations(recorded: &Recorded, ops: &Ops) -> Gate {
    let floor = recorded.run.operations_floor.max(1);
    Gate {
        passed: ops.ok >= floor,
        reason: format!(
            "{} operations succeeded, at least {} are asked for",
            count(ops.ok),
            count(floor)
        ),
    }
}

fn checkers_ran(recorded: &Recorded) -> Gate {
    let verdicts = &recorded.verdicts;
    if verdicts.is_empty() {
        return Gate {
            passed: false,
            reason: "no checker ran".into(),
        };
    }
    let expected = recorded.run.expected_checks.iter();
    let missing = expected.filter(|name| !verdicts.contains_key(*name));
    let missing = missing.map(|name| format!("{name} did not run"));
    Gate::from_problems(missing, "every checker gave its verdict")
}

fn faults_injected(recorded: &Recorded, lifecycles: &[FaultLifecycle]) -> Gate {
    let requested = recorded.run.scheduled_faults;
    let effective = lifecycles
        .iter()
        .filter(|lifecycle| lifecycle.effective.is_some())
        .count();
    Gate {
        passed: requested == 0 || effective > 0,
        reason: match requested {
            0 => "no fault was asked for".into(),
            _ => format!(
                "{effective} of {} asked for took effect",
                pluralize(requested as usize, "fault")
            ),
        },
    }
}

fn every_fault_effective(lifecycles: &[FaultLifecycle]) -> Gate {
    let ineffective = lifecycles.iter().filter(|lifecycle| {
        lifecycle.effective.is_none() && lifecycle.error.as_deref() != Some(RUN_STOPPED)
    });
    let ineffective = ineffective.map(|lifecycle| {
        describe_fault(
            lifecycle,
            lifecycle.error.as_deref().unwrap_or("never confirmed"),
        )
    });
    Gate::from_problems(ineffective, "every fault injected has its proof")
}

fn every_fault_healed(lifecycles: &[FaultLifecycle]) -> Gate {
    let unhealed = lifecycles
        .iter()
        .filter(|lifecycle| lifecycle.effective.is_some() && lifecycle.healed.is_none());
    let no_reason = "no heal was recorded";
    let unhealed = unhealed.map(|lifecycle| {
        describe_fault(lifecycle, lifecycle.error.as_deref().unwrap_or(no_reason))
    });
    Gate::from_problems(unhealed, "every fault was healed")
}

fn lag_installs_snapshot(recorded: &Recorded, lifecycles: &[FaultLifecycle]) -> Gate {
    let lags = lifecycles
        .iter()
        .filter(|lifecycle| lifecycle.traits.forces_snapshot && lifecycle.effective.is_some());
    let all_installed = match lags.clone().count() {
        0 => "no lag fault was injected".to_owned(),
        n => format!(
            "{}, each ended in an InstallSnapshot",
            pluralize(n, "lag fault")
        ),
    };
    let without_snapshot =
        lags.filter(|lifecycle| returns::snapshots(recorded, lifecycles, lifecycle) == 0);
    let without_snapshot = without_snapshot.map(|lifecycle| {
        let what = if lifecycle.healed.is_none() {
            "the server was not seen to catch up; if an operator must repair such a follower, the description needs a working \
             `snapshots.stranded` (docs/membership.md)"
        } else if lifecycle.proof.contains_key("missed_bytes") {
            "the server caught up, and nothing proved a snapshot transfer; make the store compact its log sooner, or check \
             `take` and `installed` under `snapshots` in its description (docs/membership.md)"
        } else if lifecycle.healed_proof.contains_key("images_installed") {
            "the server caught up but counted no InstallSnapshot; write more, so that appends queued for it cannot \
             close the gap"
        } else {
            "the server counted no InstallSnapshot"
        };
        describe_fault(lifecycle, what)
    });
    Gate::from_problems(without_snapshot, &all_installed)
}

fn probes_recorded(recorded: &Recorded) -> Gate {
    let probes = recorded.probes.len();
    Gate {
        passed: probes > 0,
        reason: format!("{} recorded", pluralize(probes, "probe")),
    }
}

fn recovery_observed(faults: &[FaultSummary]) -> Gate {
    // A scenario may inject several faults between two probes. Their recovery is observed after the last.
    let is_observed = |fault: &FaultSummary| {
        fault
            .rto
            .iter()
            .any(|rto| rto.due && rto.first_success_ms.is_some())
    };
    let last_observed = faults.iter().rposition(is_observed).unwrap_or(0);
    let unobserved = faults[last_observed..].iter().filter(|fault| {
        let rto = fault.rto.as_ref();
        rto.is_some_and(|rto| rto.due && rto.first_success_ms.is_none() && rto.censored.is_empty())
    });
    let unobserved = unobserved.map(|fault| {
        format!(
            "fault {} ({}): no probe was sent after it",
            fault.id,
            fault.title()
        )
    });
    Gate::from_problems(
        unobserved,
        "every fault that took the leader or the majority away was watched by probes",
    )
}

impl Gate {
    /// Returns a gate that passes with the reason `otherwise` if there are no problems, and else lists the first few.
    fn from_problems(problems: impl Iterator<Item = String>, otherwise: &str) -> Self {
        const MAX_SHOWN: usize = 3;
        let problems: Vec<String> = problems.collect();
        Self {
            passed: problems.is_empty(),
            reason: match problems.len() {
                0 => otherwise.to_owned(),
                n if n <= MAX_SHOWN => problems.join("; "),
                n => format!(
                    "{}; and {} more",
                    problems[..MAX_SHOWN].join("; "),
                    n - MAX_SHOWN
                ),
            },
        }
    }
}

fn describe_fault(lifecycle: &FaultLifecycle, what: &str) -> String {
    format!(
        "fault {} ({} {}): {what}",
        lifecycle.id,
        lifecycle.title(),
        lifecycle.targets.join(" ")
    )
}
