//! The conclusion of a suite run: each test with its runs and thresholds, each part, and whether the suite run finished.

use super::summary::{Missing, Summary};
use crate::records::conclusion::{Conclusion, Outcome, Subject};
use crate::records::measurement::TargetStatus;
use crate::records::suite::{Run, RunOutcome, RunReason};
use itertools::Itertools;

impl Summary {
    /// Lists everything that the suite asked for.
    pub(super) fn conclude(&self) -> Conclusion {
        let planned = self.tests.iter().map(|test| &test.name);
        let names = planned.chain(self.runs.iter().map(|run| &run.test));
        let mut conclusion = Conclusion::default();
        for name in names.unique() {
            conclusion.items.extend(self.conclude_test(name).items);
        }
        conclusion.items.extend(self.conclude_whole().items);
        conclusion
    }

    /// Lists what belongs to no single test.
    pub(crate) fn conclude_whole(&self) -> Conclusion {
        let mut conclusion = Conclusion::default();
        for (part, why) in &self.incomplete_parts {
            conclusion.add(Subject::Part, part, Outcome::NotJudged, why);
        }
        if !self.finished && self.incomplete_parts.is_empty() {
            let why = "the suite run has not finished";
            conclusion.add(Subject::Run, &self.night, Outcome::NotJudged, why);
        }
        conclusion
    }

    /// Lists what one test asked for.
    pub(crate) fn conclude_test(&self, test: &str) -> Conclusion {
        let mut conclusion = Conclusion::default();
        // A violation counts even if only a rerun found it.
        for violation in self.violations.iter().filter(|each| each.test == test) {
            let why = format!("seed {}: {}", violation.seed, violation.reason);
            conclusion.add(Subject::Test, test, Outcome::Violated, why);
        }
        let runs = Vec::from_iter(self.original_runs().filter(|run| run.test == test));
        for run in &runs {
            if matches!(run.ended, RunOutcome::Unknown | RunOutcome::Broken) {
                let why = format!("seed {}: {}", run.seed, run.reason);
                conclusion.add(Subject::Test, test, Outcome::NotJudged, why);
            }
        }
        for missing in self.missing.iter().filter(|each| each.test == test) {
            conclusion.add(
                Subject::Test,
                test,
                Outcome::NotJudged,
                why_missing(missing),
            );
        }
        if conclusion.items.is_empty() {
            let lost: u64 = runs.iter().map(|run| run.permitted_losses).sum();
            if runs.is_empty() {
                conclusion.add(Subject::Test, test, Outcome::NotJudged, "it did not run");
            } else if lost > 0 {
                let why = crate::records::losses::describe_permitted(lost);
                conclusion.add(Subject::Test, test, Outcome::Tolerated, why);
            } else {
                conclusion.add(Subject::Test, test, Outcome::Passed, "");
            }
        }
        add_thresholds(&mut conclusion, test, &runs);
        for watch in self.watched.iter().filter(|watch| watch.test == test) {
            let name = format!("{test}, {} no regression", watch.metric);
            conclusion.add(Subject::Threshold, name, watch.outcome(), &watch.sentence);
        }
        let bounds = runs.iter().flat_map(|run| &run.bounds);
        let bounds = crate::records::losses::merge_bounds(bounds);
        crate::records::losses::add_bounds(&mut conclusion, &format!("{test}, "), &bounds);
        conclusion
    }
}

fn why_missing(missing: &Missing) -> String {
    match missing.because {
        RunReason::Corpus => format!("seed {}, which failed before, did not run", missing.seed),
        RunReason::Planned | RunReason::Rerun => format!("seed {} did not run", missing.seed),
    }
}

/// Adds each fixed threshold of a test, with the worst result of any run.
fn add_thresholds(conclusion: &mut Conclusion, test: &str, runs: &[&Run]) {
    let results = runs
        .iter()
        .flat_map(|run| run.gates.iter().map(move |gate| (*run, gate)));
    let by_metric = results.into_group_map_by(|(_, gate)| &gate.metric);
    for (metric, results) in by_metric.into_iter().sorted_by_key(|(metric, _)| *metric) {
        let worst = results
            .into_iter()
            .max_by_key(|(run, gate)| run.status_of(gate));
        let Some((run, gate)) = worst else { continue };
        let status = run.status_of(gate);
        let why = match status {
            TargetStatus::Met => String::new(),
            _ => format!("seed {}: {}", run.seed, run.describe(gate)),
        };
        let name = format!("{test}, {metric} {}", gate.expected);
        conclusion.add(Subject::Threshold, name, status.into(), why);
    }
}
