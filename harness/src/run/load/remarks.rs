//! The sentences in which a run reports how it deviated from its plan.

use super::interpreter::Clock;
use crate::run::checks::recovery;
use crate::run::checks::server_logs::Quotations;
use crate::run::prepare::PreparedRun;
use checker::history::faults::FaultRecord;
use checker::{Validity, Verdict};
use itertools::Itertools;
use std::time::Instant;
use systems::{Clients, log_excerpt};

/// Returns what to report about the servers, out of `servers`, that did not serve all final reads.
pub(super) fn final_reads(
    unresponsive: &[&str],
    servers: usize,
    clients: Clients,
) -> Option<String> {
    let names = unresponsive.join(", ");
    let is_one_serving = unresponsive.len() + 1 == servers;
    if unresponsive.is_empty() || is_one_serving && clients == Clients::Leader {
        None
    } else if is_one_serving && servers > 2 {
        Some(format!(
            "Final reads: only one server served them all, and {names} did not. If only the leader serves clients, add \
             `cluster: {{clients: leader}}` to the description, so that the load goes there."
        ))
    } else {
        Some(format!(
            "Final reads: {names} did not respond to all of them, so data stored only there counts as lost."
        ))
    }
}

/// Returns a remark for each online checker that gave up.
pub(super) fn online_checkers(
    verdicts: std::result::Result<Vec<Verdict>, tokio::task::JoinError>,
) -> Vec<String> {
    let verdicts = verdicts.unwrap_or_default().into_iter();
    verdicts
        .filter(|verdict| verdict.valid == Validity::Unknown)
        .filter(|verdict| verdict.unknown_reason() != Some(checker::UnknownReason::TooLittleData))
        .map(|verdict| format!("checking during the run gave up: {}", verdict.reason))
        .collect()
}

/// Returns one sentence for each server that exited outside of a fault.
pub(super) fn exits(records: &[FaultRecord], quotations: &Quotations) -> Vec<String> {
    let exits = records.iter().filter(|record| record.is_exit());
    let remark = |exit: &FaultRecord| {
        let cause = quotations.cause_of_exit(exit.error.as_deref().unwrap_or_default());
        format!(
            "{} exited unexpectedly at {}: {cause}",
            exit.targets.join(", "),
            recovery::seconds(exit.time)
        )
    };
    exits.unique_by(|exit| &exit.targets).map(remark).collect()
}

/// Returns one remark for each fault that was not healed and each `heal` without effect, and one if faults were skipped.
pub(super) fn faults(summary: &nemesis::ExecutionSummary) -> Vec<String> {
    let unhealed = summary.unhealed.iter();
    let unhealed = unhealed.map(|what| format!("not healed: {}", log_excerpt::one_line(what)));
    let left_out = (summary.left_out > 0).then(|| {
        format!(
            "{} of {} planned faults were skipped, because earlier faults had used up twice the planned time",
            summary.left_out, summary.planned
        )
    });
    let idle_heals = summary.idle_heals.iter().map(|names| {
        format!(
            "the step `heal: {names}` healed nothing. It heals a fault by its label, or an unlabelled one by all of its servers"
        )
    });
    unhealed.chain(left_out).chain(idle_heals).collect()
}

/// Returns one remark for each period in which the controller could not reach a node. Reboots are reported by their
/// faults.
pub(super) fn gaps(prepared: &PreparedRun, clock: Clock) -> Vec<String> {
    let gaps = prepared.environment.iter().flat_map(|env| env.outages());
    let at = |moment: Instant| clock.time_of(moment) as f64 / 1e9;
    gaps.filter(|gap| !gap.is_requested)
        .map(|gap| {
            let until = match gap.back {
                Some(back) => format!("to {:.1} s", at(back)),
                None => "on".to_owned(),
            };
            format!(
                "{}: the controller had no connection to it from {:.1} s {until} ({})",
                gap.node,
                at(gap.lost),
                gap.why
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn followers_that_refuse_the_final_reads_are_reported_unless_the_description_says_so() {
        let remark = |servers: &[&str], clients| final_reads(servers, 3, clients);
        assert_eq!(remark(&[], Clients::All), None);
        assert_eq!(remark(&["n1", "n2"], Clients::Leader), None);
        assert!(
            remark(&["n1", "n2"], Clients::All)
                .unwrap()
                .contains("clients: leader")
        );
        assert!(
            remark(&["n1"], Clients::All)
                .unwrap()
                .contains("counts as lost")
        );
        assert!(
            remark(&["n1", "n2", "n3"], Clients::Leader)
                .unwrap()
                .contains("counts as lost")
        );
    }
}
