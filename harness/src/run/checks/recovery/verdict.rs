//! The verdicts of `recovery` and `server-status`, from the events of a run.

use super::events::{Event, EventKind};
use super::seconds;
use crate::run::checks::server_logs::Quotations;
use crate::run::checks::suspect::{self, Fault};
use checker::Verdict;
use checker::{FailedRecovery, UnknownReason};
use itertools::Itertools;

/// Returns the verdict of `recovery`. Its reason names the server, its first error and the fault before it.
pub fn recovery(events: &[Event], faults: &[Fault], quotations: &Quotations) -> Verdict {
    let (mut failed, mut undecided, mut exempt) = (Vec::new(), Vec::new(), Vec::new());
    let (mut recoveries, mut restarted, mut has_finished) = (0, Vec::new(), false);
    for event in events {
        match &event.kind {
            EventKind::Failed(finding) => failed.push((finding, event.time)),
            EventKind::Undecided(finding) => undecided.push((finding, event.time)),
            EventKind::Exempt(finding) => exempt.push(finding.node.as_str()),
            EventKind::Recovered { .. } => recoveries += 1,
            EventKind::Restarted { node } => {
                restarted.push(format!("{node} at {}", seconds(event.time)))
            }
            EventKind::Finished { .. } => has_finished = true,
            _ => {}
        }
    }
    failed.sort_by_key(|(finding, _)| (finding.symptom != "crash-loop", finding.first_bad));
    let mut verdict = if let Some((first, until)) = failed.first() {
        let error = quotations.for_finding(first, *until);
        let mut reason = format!("{} {}", first.node, first.description);
        reason.extend(suspect::fault_before(faults, first).map(|fault| format!(" after {fault}")));
        reason.extend(error.iter().map(|error| format!(": {error}")));
        if failed.len() > 1 {
            let others = failed[1..]
                .iter()
                .map(|(finding, _)| &finding.node)
                .join(", ");
            reason += &format!(" ({others} did not recover either)");
        }
        let failures = failed.iter().map(|(finding, until)| FailedRecovery {
            node: finding.node.clone(),
            symptom: finding.symptom.clone(),
            error: quotations.for_finding(finding, *until),
        });
        let mut verdict = Verdict::invalid(reason);
        verdict.witness.failed_recoveries = failures.collect();
        verdict
    } else if let Some((first, until)) = undecided.first() {
        let error = quotations
            .for_finding(first, *until)
            .map(|error| format!(". Its error: {error}"));
        Verdict::unknown(
            UnknownReason::Other,
            format!(
                "{} {}{}",
                first.node,
                first.description,
                error.unwrap_or_default()
            ),
        )
    } else if has_finished {
        Verdict::valid()
    } else {
        Verdict::too_little_data("the run ended before the servers were seen to recover")
    };
    if !exempt.is_empty() {
        verdict = verdict.with("exempt_after_corruption", exempt);
    }
    if !restarted.is_empty() {
        verdict = verdict.with("restarted_after_disk_fault", restarted);
    }
    verdict.with("recoveries_seen", recoveries)
}

/// Returns the verdict of `server-status`, or `None` if the servers report nothing that it could check.
pub fn status(events: &[Event], faults: &[Fault]) -> Option<Verdict> {
    events.iter().find_map(|event| match &event.kind {
        EventKind::StatusViolated(finding) => {
            let mut reason = format!(
                "{} {} at {}",
                finding.node,
                finding.description,
                seconds(finding.first_bad)
            );
            reason.extend(
                suspect::fault_before(faults, finding).map(|fault| format!(", after {fault}")),
            );
            let mut verdict = Verdict::invalid(reason);
            verdict.witness.symptom = Some(finding.symptom.clone());
            Some(verdict)
        }
        EventKind::Finished { invariants: true } => Some(Verdict::valid()),
        _ => None,
    })
}
