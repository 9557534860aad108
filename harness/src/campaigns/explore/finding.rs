//! Describes a finding from the run that failed: its last file operations, what was lost, and which sync is missing.

use super::outcome;
use super::replay::Replay;
use crate::run::episodes;
use crate::run::evaluation::CheckedRun;
use checker::history::faults::{FaultRecord, Step};
use itertools::Itertools;
use nemesis::explore::Episode;
use results::explore::{Finding, Story};

/// Maximum number of files that the sentence about a missing sync names.
const MAX_NAMED_FILES: usize = 3;

/// Builds the finding for a replay from the run and the episode in which it failed. If `is_mildest` is set, all shorter
/// and milder variants have passed, so the finding names the last injection, which is necessary. Otherwise it names the
/// first, which led to the others.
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
    (finding.steps, finding.conditions) = (replay.scenario.describe(), replay.conditions());
    let hits = replay.hits();
    let hit = if is_mildest {
        hits.last()
    } else {
        hits.first()
    };
    finding.site = hit.map(|(site, _)| outcome::site(site));
    finding.action = hit.map(|(_, action)| action.to_string());
    let faults = episode.map_or(&[][..], |episode| &episode.faults);
    let (Some(episode), Some(first), Some(last)) = (episode, faults.first(), faults.last()) else {
        return finding;
    };
    finding.scenario = Some(replay.scenario.name().to_owned());
    finding.situations = episodes::record(episode).situations;
    finding.story = Story::new(&failed.recorded, first.number);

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
    for record in effective().filter(|record| record.kind == nemesis::Kind::PowerLoss.name()) {
        finding
            .lost_operations
            .splice(..0, proof_strings(record, "lost_operations"));
        finding
            .unsynced_files
            .splice(..0, proof_strings(record, "unsynced_files"));
    }
    finding.missing_sync = missing_sync(&finding).filter(|_| is_mildest);
    finding
}

/// Names the sync whose absence caused the failure. Assumes that the store survives the same crash without data loss.
fn missing_sync(finding: &Finding) -> Option<String> {
    let without_node = |line: &str| {
        line.split_once(": ")
            .map_or(line, |(_, rest)| rest)
            .to_owned()
    };
    let files = |state: &str| {
        let files = finding
            .unsynced_files
            .iter()
            .filter_map(|file| file.strip_suffix(state));
        join_quoted(files.map(without_node))
    };
    match finding.conditions.as_str() {
        "lost-data" => match (files(" (closed)"), files(" (open)")) {
            (Some(closed), _) => Some(format!(
                "fsync of {closed}, which had been written and closed without one"
            )),
            (None, Some(open)) => Some(format!(
                "fsync of {open} before the store acknowledges or relies on what it wrote there"
            )),
            (None, None) => None,
        },
        "ordered" | "posix" => {
            // The newest operations may have been about to be synced, and a deleted file that reappears is seldom
            // harmful.
            let lost = || {
                finding
                    .lost_operations
                    .iter()
                    .map(|line| without_node(line))
            };
            let adds_name = |operation: &String| {
                !operation.starts_with("unlink ") && !operation.starts_with("rmdir ")
            };
            let operation = lost().find(adds_name).or(lost().next())?;
            let path = operation
                .rsplit_once(" -> ")
                .or(operation.split_once(' '))?
                .1;
            let directory = path
                .rsplit_once('/')
                .map_or(".", |(directory, _)| directory);
            Some(if operation.starts_with("truncate ") {
                format!("fsync of `{path}` after its truncation")
            } else {
                format!("fsync of the directory `{directory}` after `{operation}`")
            })
        }
        _ => None,
    }
}

fn join_quoted(names: impl Iterator<Item = String>) -> Option<String> {
    let mut quoted = names
        .unique()
        .take(MAX_NAMED_FILES)
        .map(|name| format!("`{name}`"));
    Some(quoted.join(" or ")).filter(|joined| !joined.is_empty())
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

    fn missing(conditions: &str, files: &[&str]) -> Option<String> {
        let mut finding = Finding::default();
        finding.conditions = conditions.into();
        finding.unsynced_files = files.iter().map(|file| (*file).to_owned()).collect();
        finding.lost_operations = [
            "n1: unlink log/1",
            "n1: rename snap/7.tmp -> snap/7.db",
            "n1: create log/2",
        ]
        .map(String::from)
        .into();
        missing_sync(&finding)
    }

    #[test]
    fn the_missing_sync_follows_from_the_mildest_failing_conditions() {
        let files = ["n1: log (open)", "n1: snap/7.db (closed)"];
        let starts =
            |conditions, files, start| missing(conditions, files).unwrap().starts_with(start);
        assert!(starts(
            "lost-data",
            &files[..],
            "fsync of `snap/7.db`, which"
        ));
        assert!(starts("lost-data", &files[..1], "fsync of `log` before"));
        assert!(starts(
            "posix",
            &files[..],
            "fsync of the directory `snap` after `rename"
        ));
        assert_eq!(
            [missing("kill", &files), missing("torn-write", &files)],
            [None, None]
        );
    }
}
