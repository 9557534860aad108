//! The sentences in which sweeps and tunings recommend a setting.

use crate::analysis::recommendation::{Candidate, Ranking};

/// How a report describes its candidates.
pub(super) trait Wording<T> {
    /// Returns the setting as `--set` takes it.
    fn name(&self, candidate: &T) -> String;
    /// Returns the measurements by which a candidate misses its targets.
    fn misses(&self, candidate: &T) -> String;
    /// Returns sentences about the measurements behind the recommended candidate.
    fn evidence(&self, candidate: &T) -> Vec<String>;
}

/// Returns the recommendation, its evidence, and why the next cheaper setting is not recommended.
pub(super) fn sentences<T: Candidate>(
    ranking: &Ranking<'_, T>,
    targets: &str,
    wording: &impl Wording<T>,
) -> Vec<String> {
    let explain = |candidate| (wording.name(candidate), wording.misses(candidate));
    let Some(recommended) = ranking.recommended() else {
        return match ranking.fastest().map(explain) {
            Some((name, misses)) => vec![
                no_setting(targets),
                format!("The fastest is {name}: {misses}."),
            ],
            None => vec![format!(
                "No recovery was measured, so it is unknown whether any setting meets {targets}."
            )],
        };
    };
    let name = wording.name(recommended);
    let mut lines = vec![format!("Cheapest setting that meets {targets}: {name}.")];
    lines.extend(wording.evidence(recommended));
    lines.push(match ranking.next_cheaper().map(explain) {
        Some((name, misses)) => format!("The next cheaper, {name}, was not shown to: {misses}."),
        None => "It is the cheapest of all that were measured.".to_owned(),
    });
    lines
}

pub(super) fn no_setting(targets: &str) -> String {
    format!("No setting meets {targets}.")
}

/// Returns the warning that precedes a recommendation if runs found consistency violations.
pub(super) fn violations(runs: usize) -> Option<String> {
    (runs > 0).then(|| {
        let runs = crate::amounts::pluralize(runs, "run");
        format!("{runs} proved a violation: investigate that first.")
    })
}
