//! Bounds the disk space of an exploration.
//!
//! The records in `rounds.jsonl` are never removed, so the verdict and the coverage do not depend on what is kept here.

use crate::exit::Result;
use crate::run_store::remove_data;
use itertools::Itertools;
use results::explore::Summary;
use std::collections::BTreeSet;
use std::path::{Component, Path};
use testbed::files;

/// Maximum size of the runs of findings that keep their servers' data.
const MAX_FINDING_BYTES: u64 = 512 << 20;
/// Maximum size of the other rounds.
const MAX_ROUND_BYTES: u64 = 256 << 20;

/// Removes the servers' data of the later findings, and the oldest rounds that no finding refers to. `waiting` are the rounds
/// that may still be reduced.
pub(super) fn enforce<'a>(
    directory: &Path,
    summary: &'a Summary,
    waiting: impl Iterator<Item = &'a str>,
) -> Result<()> {
    let findings = || summary.findings.iter().map(|merged| &merged.finding);
    let evidence = findings().map(|finding| &*finding.run);
    let origins = findings().map(|finding| &*finding.round);
    let attempts = findings().flat_map(|finding| &finding.attempts);
    let runs = (evidence.chain(origins)).chain(attempts.map(|attempt| &*attempt.run));
    let runs = Vec::from_iter(runs.unique());
    for run in excess(directory, runs.iter().copied(), MAX_FINDING_BYTES) {
        remove_data(&directory.join(run))?;
    }
    let needed = BTreeSet::from_iter(runs.into_iter().chain(waiting));
    let newest_first = summary.rounds.iter().rev().map(|round| &*round.run);
    let others = newest_first.filter(|run| !needed.contains(run));
    for run in excess(directory, others, MAX_ROUND_BYTES) {
        // The records may have been damaged or edited.
        let is_below = Path::new(run)
            .components()
            .all(|part| matches!(part, Component::Normal(_)));
        if is_below && !run.is_empty() {
            files::remove_dir(&directory.join(run))?;
        }
    }
    Ok(())
}

/// Returns the runs that do not fit into `max_bytes` after the earlier ones. The first always fits.
fn excess<'a>(
    directory: &Path,
    runs: impl Iterator<Item = &'a str>,
    max_bytes: u64,
) -> Vec<&'a str> {
    // A round that failed to start has no path, and nothing outside the directory may be removed.
    let own = runs.filter(|run| run.starts_with("runs/") && !run.contains(".."));
    let totals = own.scan(0, |total, run| {
        *total += files::bytes(&directory.join(run)).unwrap_or(0);
        Some((run, *total))
    });
    let excess = totals.skip(1).filter(|(_, total)| *total > max_bytes);
    excess.map(|(run, _)| run).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::explore::{Entry, Exploration, Finding, Round};
    use std::fs;

    #[test]
    fn the_first_findings_keep_their_data_and_the_newest_rounds_their_directories() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("exploration");
        let runs = [
            ("../elsewhere", 100, None, (true, true)),
            ("runs/old", 100, None, (false, false)),
            ("runs/first", 600, Some("crash"), (true, true)),
            ("runs/duplicate", 100, Some("crash"), (false, false)),
            ("runs/waiting", 100, Some("crash"), (true, true)),
            ("runs/second", 100, Some("outage"), (true, false)),
            ("runs/newer", 100, None, (true, true)),
            ("runs/newest", 100, None, (true, true)),
        ];
        let mut entries = vec![Entry::Round(Round::default())];
        for (run, mebibytes, symptom, _) in runs {
            let data = directory.join(run).join("nodes/n1/data");
            fs::create_dir_all(&data).unwrap();
            let sparse = fs::File::create(data.join("log")).unwrap();
            sparse.set_len(mebibytes << 20).unwrap();
            let (mut round, mut finding) = (Round::default(), Finding::default());
            (round.run, finding.run, finding.round) = (run.into(), run.into(), run.into());
            finding.symptom = symptom.unwrap_or_default().into();
            entries.extend(symptom.map(|_| Entry::Finding(Box::new(finding))));
            entries.push(Entry::Round(round));
        }
        let summary = Summary::new(&Exploration::default(), &entries);
        enforce(&directory, &summary, ["runs/waiting"].into_iter()).unwrap();
        for (run, .., expected) in runs {
            let path = directory.join(run);
            assert_eq!(
                (path.exists(), path.join("nodes/n1/data").exists()),
                expected,
                "{run}"
            );
        }
    }
}
