//! The conclusion of a comparison of two sets of runs, whether they were stored or `--ab` has just made them.

use super::{Comparison, Entry, Group, Side, Verdict, headline};
use crate::amounts::{count, listed, or_else, pluralize};
use crate::records::conclusion::{Conclusion, Item, Outcome, Subject};
use checker::Validity;
use itertools::Itertools;

/// What the user asked of a comparison, and what its sides do not show.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// Number of pairs of runs, if the comparison makes its own. Otherwise the base is a stored baseline.
    pub rounds: Option<usize>,
    pub forbids_regression: bool,
    /// What belongs to neither side, such as a violation in a round that was not completed.
    pub further_items: Vec<Item>,
}

impl Comparison {
    /// Returns its conclusion. `base` and `new` are the sides from which it was made.
    pub fn conclude(&self, base: &Side, new: &Side, request: &Request) -> Conclusion {
        let mut conclusion = Conclusion {
            items: request.further_items.clone(),
        };
        for (name, side, is_baseline) in [
            ("base", base, request.rounds.is_none()),
            ("new", new, false),
        ] {
            // A run that has measured several cells of a sweep has an entry for each.
            let runs = || {
                side.runs
                    .iter()
                    .unique_by(|run| (&run.path, run.results.valid))
            };
            for run in runs() {
                let (outcome, reason) = outcome(run, is_baseline, request);
                conclusion.add(Subject::Run, &run.path, outcome, reason);
            }
            let lost: u64 = runs().map(|run| run.results.permitted_losses()).sum();
            if lost > 0 {
                let writes = if lost == 1 { "write" } else { "writes" };
                let reason = format!(
                    "the {name} side lost {} acknowledged {writes}, as it permits",
                    count(lost)
                );
                conclusion.add(Subject::Check, "lost-writes", Outcome::Tolerated, reason);
            }
        }
        let completed = base.runs.len().min(new.runs.len());
        if let Some(rounds) = request.rounds.filter(|rounds| completed < *rounds) {
            let name = format!("of round {}", completed + 1);
            let why = format!(
                "the comparison stopped after {completed} of {}",
                pluralize(rounds, "round")
            );
            conclusion.add(Subject::Run, name, Outcome::NotJudged, why);
        }
        if request.forbids_regression {
            self.add_thresholds(&mut conclusion);
        }
        conclusion
    }

    /// Adds a threshold for each test, because one that was judged says nothing about the others.
    fn add_thresholds(&self, conclusion: &mut Conclusion) {
        let name = |group: &str| format!("`no regression` of {}", or_else(group, "the runs"));
        for group in &self.groups {
            let (outcome, reason) = regression(group);
            conclusion.add(Subject::Threshold, name(&group.name), outcome, reason);
        }
        for group in &self.unmatched {
            conclusion.add(
                Subject::Threshold,
                name(group),
                Outcome::NotJudged,
                "only one side has such runs",
            );
        }
    }
}

fn outcome(run: &Entry, is_baseline: bool, request: &Request) -> (Outcome, String) {
    let reason = run.results.reason.clone();
    match run.results.valid {
        Validity::Valid => (Outcome::Passed, String::new()),
        // The build that fixes the bug of a baseline must be able to pass.
        Validity::Invalid if is_baseline => (Outcome::Tolerated, "the base had a violation".into()),
        Validity::Invalid => (Outcome::Violated, reason),
        Validity::Unknown if is_baseline && !request.forbids_regression => {
            (Outcome::NotTested, reason)
        }
        Validity::Unknown => (Outcome::NotJudged, reason),
    }
}

/// Returns whether a group is free of regressions. A detail, such as the time of a snapshot transfer, is often measured in too few
/// runs by chance, so only the headline metrics must have a verdict.
fn regression(group: &Group) -> (Outcome, String) {
    let regressed = group
        .rows
        .iter()
        .filter(|row| row.verdict == Verdict::Regressed);
    if let Some(metrics) = listed(&Vec::from_iter(regressed.map(|row| row.metric.clone()))) {
        return (Outcome::Missed, format!("{metrics} regressed"));
    }
    if let Some(why) = &group.not_comparable {
        return (Outcome::NotJudged, why.clone());
    }
    if let Some(row) = headline::without_verdict(group) {
        return (
            Outcome::NotJudged,
            format!("{}: {}", row.metric, row.reason),
        );
    }
    if group
        .rows
        .iter()
        .all(|row| row.verdict >= Verdict::NotJudged)
    {
        return (Outcome::NotJudged, "no metric could be compared".into());
    }
    (Outcome::Passed, String::new())
}
