//! Describes a finding from the run that failed: its last file operations, and what was lost.

use super::outcome;
use super::replay::Replay;
use crate::run::checks::evaluation::CheckedRun;
use crate::run::checks::server_logs::{Quotations, ServerLogs};
use crate::run::episodes;
use checker::history::faults::{FaultRecord, Step};
use itertools::Itertools;
use nemesis::explore::{Action, Episode};
use results::explore::{Finding, Story, ViolationKind, kinds};

/// The keys of a run's second and later workloads have this many digits. Their last digits tell them apart.
const LONG_KEY_DIGITS: usize = 13;
const SHOWN_KEY_DIGITS: usize = 5;
/// A client may receive an acknowledgement this long after its server was frozen.
const RESPONSE_DELAY_MS: f64 = 20.0;

/// Builds the finding for a replay from the run and the episode in which it failed. If `is_mildest` is set, all shorter
/// and milder variants have passed, so the finding names the last injection, which is necessary. Otherwise it names the
/// one nearest to the failure.
pub(super) fn describe(
    replay: &Replay,
    failed: &CheckedRun,
    episode: Option<&Episode>,
    is_mildest: bool,
) -> Finding {
    let mut finding = Finding::default();
    let (symptom, reason) = outcome::symptoms(&failed.results)
        .first()
        .copied()
        .unwrap_or(("", &failed.results.reason));
    (finding.symptom, finding.reason) = (symptom.to_owned(), reason.to_owned());
    if symptom == kinds::WRONG_DATA {
        finding.reason = shorten_keys(reason);
    }
    finding.steps = replay.describe(episode);
    finding.conditions = replay.conditions();
    finding.settings.clone_from(&replay.settings);
    let hit = if is_mildest {
        replay.hits().pop()
    } else {
        let link = episode.and_then(|episode| nearest_link(replay, failed, episode));
        link.as_ref().unwrap_or(replay).scenario.leading_hit()
    };
    finding.site = hit.as_ref().map(|(site, _)| outcome::site(site));
    finding.action = hit.map(|(_, action)| action.to_string());
    let faults = episode.map_or(&[][..], |episode| &episode.schedule);
    let (Some(episode), Some(first), Some(last)) = (episode, faults.first(), faults.last()) else {
        return finding;
    };
    finding.scenario = Some(replay.scenario.name().to_owned());
    finding.situations = episodes::record(episode).situations;
    finding.story = Story::new(&failed.recorded, first.number);
    if let Some(violation) = finding
        .story
        .as_mut()
        .and_then(|story| story.violation.as_mut())
    {
        violation.description = shorten_keys(&violation.description);
    }
    let logs = ServerLogs::new(&failed.directory, failed.results.marks.load_end);
    let first_error = Quotations::new(&logs).first_new_error(first.start_ms * 1_000_000);
    finding.first_error = first_error.filter(|error| {
        let location = error.rsplit(' ').next().unwrap_or_default();
        !finding.reason.contains(location)
    });

    let effective = || {
        failed.recorded.faults.iter().rev().filter(|record| {
            record.step == Step::Effective && (first.number..=last.number).contains(&record.fault)
        })
    };
    let point = finding.site.as_ref().map(|site| site.point.as_str());
    if let Some(record) = effective()
        .find(|record| point.is_some() && proof_string(record, "point").as_deref() == point)
    {
        finding.last_operations = proof_strings(record, "last_operations");
        finding.operation = proof_string(record, "operation");
    }
    let power_losses = effective().filter(|record| record.kind == nemesis::FaultKind::PowerLoss);
    let power_losses = Vec::from_iter(power_losses.rev());
    finding.lost_operations = evidence(&power_losses, "lost_operations");
    finding.unsynced_files = evidence(&power_losses, "unsynced_files");
    finding
}

/// Returns the link of a chain that first followed a lost write, or that last preceded a stale read.
fn nearest_link(replay: &Replay, failed: &CheckedRun, episode: &Episode) -> Option<Replay> {
    let violation = Story::new(&failed.recorded, 0)?.violation?;
    let mut hits = episode
        .hits
        .iter()
        .filter(|hit| hit.action != Action::Delay)
        .filter_map(|hit| {
            let fault = episode
                .schedule
                .iter()
                .find(|fault| fault.number == hit.fault)?;
            Some((hit, fault.start_ms as f64))
        });
    let (hit, _) = match violation.kind {
        ViolationKind::LostWrite => {
            hits.find(|(_, ms)| ms + RESPONSE_DELAY_MS >= violation.time_ms)?
        }
        ViolationKind::StaleRead => hits.rfind(|(_, ms)| *ms <= violation.time_ms)?,
        _ => return None,
    };
    let mut links = replay.with_one_link().into_iter().map(|link| link.replay);
    links.find(|link| link.hits().contains(&(hit.site.clone(), hit.action)))
}

/// Shortens the long keys of a headline. The report of the run has them in full.
fn shorten_keys(headline: &str) -> String {
    let mut shortened = String::new();
    for (is_number, part) in &headline.chars().chunk_by(char::is_ascii_digit) {
        let mut part = String::from_iter(part);
        if is_number && part.len() == LONG_KEY_DIGITS {
            part.replace_range(..LONG_KEY_DIGITS - SHOWN_KEY_DIGITS, "…");
        }
        shortened += &part;
    }
    shortened
}

/// Joins a list from the proofs of an episode's power losses. If there are several, each line names its fault, so that none is
/// mistaken for evidence of the fault that the verdict blames.
fn evidence(power_losses: &[&FaultRecord], key: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for record in power_losses {
        let label = format!(" (fault {}): ", record.fault);
        lines.extend(proof_strings(record, key).into_iter().map(|line| {
            if power_losses.len() > 1 {
                line.replacen(": ", &label, 1)
            } else {
                line
            }
        }));
    }
    lines
}

fn proof_string(record: &FaultRecord, key: &str) -> Option<String> {
    Some(record.proof.get(key)?.as_str()?.to_owned())
}

fn proof_strings(record: &FaultRecord, key: &str) -> Vec<String> {
    let list = record.proof.get(key).cloned().map(serde_json::from_value);
    list.and_then(Result::ok).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_evidence_of_several_power_losses_names_its_fault() {
        let records = [(15, "n1: create 000028.log"), (16, "n1: unlink 000025.log")].map(|(fault, line)| {
            let record = serde_json::json!({
                "fault": fault, "step": "effective", "time": 1, "kind": "power-loss", "targets": ["n1"],
                "proof": {"lost_operations": [line]},
            });
            serde_json::from_value::<FaultRecord>(record).unwrap()
        });
        assert_eq!(
            evidence(&records.each_ref(), "lost_operations"),
            [
                "n1 (fault 15): create 000028.log",
                "n1 (fault 16): unlink 000025.log"
            ]
        );
        assert_eq!(
            evidence(&[&records[0]], "lost_operations"),
            ["n1: create 000028.log"]
        );
    }

    #[test]
    fn only_long_keys_are_shortened() {
        assert_eq!(
            shorten_keys("17 to key 1099514773504, at 2011.8 ms"),
            "17 to key …73504, at 2011.8 ms"
        );
    }
}
