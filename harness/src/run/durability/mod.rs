//! The check `durability`, for stores that declare which acknowledged writes they may lose (docs/durability.md).
//!
//! The lists of the workloads show exactly which appends a crash has taken. This check decides whether that loss was
//! permitted. The other checks then see the operations that it undid as indeterminate, like those that a restore undoes.
//!
//! | module | job |
//! |---|---|
//! | here | `durability.jsonl`, and the verdict |
//! | `live` | syncs the store during the load, and looks for a violation after each recovery |
//! | `crashes` | the moments at which writes may be lost, and which writes were durable by then; no I/O |
//! | `fates` | when each append was seen and missed; no I/O |
//! | `rules` | the violations; no I/O |

mod crashes;
mod fates;
mod live;
mod rules;
#[cfg(test)]
mod tests;

pub(super) use fates::Read;
pub(super) use live::LossWatch;

use super::recovery::events::{self, EventKind};
use checker::history::faults::FaultRecord;
use checker::stats::Stats;
use checker::{Budget, Checker, History, Validity, Verdict};
use crashes::Timeline;
use fates::Observations;
use itertools::Itertools;
use results::lines::read_lines;
use results::{PermittedLosses, RunDir};
use rules::{Analysis, Anomaly};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use std::ops::Range;
use systems::durability::PermittedLoss;

/// The name of the check.
pub(crate) const CHECK: &str = PermittedLosses::CHECK;
const FILE: &str = "durability.jsonl";

/// A line of `durability.jsonl`. Times are nanoseconds since the start of the run.
#[derive(Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
enum Record {
    Declared {
        losses: Vec<PermittedLoss>,
    },
    Synced {
        began: u64,
        finished: u64,
    },
    /// A read after a recovery, which is not in the history.
    Read(Read),
}

/// The verdict, and the periods whose operations the permitted losses may have undone.
pub(super) struct Checked {
    verdict: Verdict,
    pub undone: Vec<Range<u64>>,
}

impl Checked {
    /// Adds the verdict to those of the checks that saw the undone operations as indeterminate. `history` is the original.
    pub fn add_to(self, verdicts: &mut BTreeMap<String, Verdict>, history: &History) {
        verdicts.insert(Stats.name().into(), Stats.check(history, Budget::default()));
        for verdict in verdicts.values_mut() {
            if verdict.valid == Validity::Unknown
                && verdict.details.get("acknowledged") == Some(&json!(0))
            {
                verdict.reason += ", apart from those that the store was permitted to lose";
            }
        }
        verdicts.insert(CHECK.into(), self.verdict);
    }
}

/// Returns `None` if nothing happened in the run at which the store may lose writes. `restores` are the periods that restores
/// have undone, and the final reads began at `end`.
pub(super) fn check(
    directory: &RunDir,
    history: &History,
    faults: &[FaultRecord],
    restores: &[Range<u64>],
    end: u64,
) -> Result<Option<Checked>, results::Error> {
    let (mut declared, mut syncs, mut observations) =
        (Vec::new(), Vec::new(), Observations::default());
    for record in read_lines(&directory.path().join(FILE))?.items {
        match record {
            Record::Declared { losses } => declared = losses,
            Record::Synced { began, finished } => syncs.push(began..finished),
            Record::Read(read) => observations.reads.push(read),
        }
    }
    if declared.is_empty() {
        return Ok(None);
    }
    let timeline = Timeline::new(&declared, faults, &restarts(directory)?, syncs, end);
    if timeline.crashes.is_empty() {
        return Ok(None);
    }
    history
        .events
        .iter()
        .for_each(|event| observations.observe(event));
    let timeline = timeline.with_restores(restores);
    let analysis = rules::analyze(&observations, &timeline);
    let operations = history.operations().unwrap_or_default();
    // A response can arrive after the death of the server that sent it.
    let with_late_responses = |span: &Range<u64>| {
        let earlier = operations
            .iter()
            .take_while(|operation| operation.invocation.time <= span.end);
        let responses = earlier
            .filter(|operation| operation.is_ok())
            .filter_map(|operation| operation.completion);
        span.start
            ..responses
                .fold(span.end, |end, response| end.max(response.time))
                .saturating_add(1)
    };
    Ok(Some(Checked {
        verdict: verdict(&analysis, &declared, &timeline),
        undone: analysis.undone.iter().map(with_late_responses).collect(),
    }))
}

/// Returns the times at which the harness restarted a server that had stopped working.
fn restarts(directory: &RunDir) -> Result<Vec<u64>, results::Error> {
    let events = events::read(directory)?.into_iter();
    Ok(events
        .filter(|event| matches!(event.kind, EventKind::Restarted { .. }))
        .map(|event| event.time)
        .collect())
}

fn verdict(analysis: &Analysis, declared: &[PermittedLoss], timeline: &Timeline) -> Verdict {
    let losses = &analysis.losses;
    let verdict = match &analysis.violation {
        Some(violation) => Verdict::invalid(violation.to_string())
            .with("anomaly", json!(violation.anomaly))
            .with("noticed_at", violation.noticed_at),
        None if !analysis.has_evidence => Verdict::unknown(
            "no acknowledged append was read back, so what remains after a loss is unknown; add the workload `ledger`, or \
             pass --set durability.check=strict",
        ),
        None => Verdict::valid(),
    };
    let mut rpo = PermittedLosses::default();
    (rpo.faults, rpo.faults_with_loss) = (
        timeline
            .crashes
            .iter()
            .filter(|crash| crash.restores.is_none())
            .count(),
        losses.len(),
    );
    rpo.max_appends = losses.iter().map(|loss| loss.writes).max().unwrap_or(0);
    rpo.max_seconds = losses.iter().map(|loss| loss.seconds).fold(0.0, f64::max);
    rpo.bound = declared
        .iter()
        .map(ToString::to_string)
        .unique()
        .join(", or ");
    verdict
        .with(PermittedLosses::DETAIL, json!(rpo))
        .with("declared", json!(declared))
        .with("losses", json!(losses))
        .with("syncs", timeline.syncs.len())
}

/// Returns whether a verdict rests on a bound in seconds, which a server without CPU time cannot keep.
pub(crate) fn rests_on_time(verdict: &Verdict) -> bool {
    verdict.details.get("anomaly") == Some(&json!(Anomaly::BeyondTime))
}

pub(crate) fn has_permitted_losses(verdict: &Verdict) -> bool {
    verdict
        .details
        .get("losses")
        .is_some_and(|losses| *losses != json!([]))
}
