//! Recognizes a known bug among the findings of an exploration.
//!
//! An old release usually has several bugs that one check detects, and the release that fixes one of them still has the others.
//! Without a signature, a test could pass by the wrong bug, and its control could never pass.

use crate::exit::Result;
use checker::{Validity, Verdict};
use results::RunDir;
use results::amounts::pluralize;
use results::explore::{Entry, Outcome, Round, Store};
use results::suite::{Run, RunOutcome};
use std::path::Path;

/// A search with other findings says nothing about the known bug unless the store has survived this many injections.
const MIN_SURVIVED_INJECTIONS: usize = 10;

/// What tells a known bug from other violations.
#[derive(Clone, Debug)]
pub(crate) struct Signature {
    /// The check that detects the bug.
    pub check: String,
    /// Each of these must occur in the message of the check, or in `ACTION at POINT` of an injection that failed.
    pub texts: Vec<String>,
}

impl Signature {
    /// Returns the signature that matches every violation of a check.
    pub fn from_check(check: String) -> Self {
        let texts = Vec::new();
        Self { check, texts }
    }

    /// Returns the verdict of the first round that shows the bug, of the exploration in `directory`.
    pub fn find(&self, rounds: &[Round], directory: &Path) -> Option<Verdict> {
        let mut invalid = rounds
            .iter()
            .filter(|round| round.valid == Some(Validity::Invalid));
        invalid.find_map(|round| {
            let run = RunDir::open(&directory.join(&round.run)).ok()?;
            let verdict = run.read_results().ok()?.checks.remove(&self.check)?;
            self.matches(&verdict, round).then_some(verdict)
        })
    }

    fn matches(&self, verdict: &Verdict, round: &Round) -> bool {
        let failed = round
            .injections
            .iter()
            .filter(|injection| injection.outcome == Outcome::Failed);
        let mut lines = Vec::from_iter(
            failed.map(|injection| format!("{} at {}", injection.action, injection.site)),
        );
        lines.push(verdict.reason.clone());
        verdict.valid == Validity::Invalid
            && self
                .texts
                .iter()
                .all(|text| lines.iter().any(|line| line.contains(text)))
    }
}

/// Reads the rounds of an exploration. Those in its summary have lost their injections.
pub(super) fn read_rounds(store: &Store) -> Result<Vec<Round>> {
    let rounds = store.lines()?.into_iter().filter_map(|entry| match entry {
        Entry::Round(round) => Some(round),
        _ => None,
    });
    Ok(rounds.collect())
}

/// Makes the outcome of a run depend on the known bug alone. Other findings are only mentioned.
pub(super) fn set_outcome(
    run: &mut Run,
    bug: &Signature,
    found: Option<&Verdict>,
    rounds: &[Round],
) {
    if let Some(found) = found {
        run.reason = found.first_line().to_owned();
        run.checks = vec![bug.check.clone()];
    } else if run.ended == RunOutcome::Invalid {
        let injections = rounds.iter().flat_map(|round| &round.injections);
        let survived = injections
            .filter(|injection| injection.outcome == Outcome::Survived)
            .count();
        run.ended = if survived < MIN_SURVIVED_INJECTIONS {
            RunOutcome::Unknown
        } else {
            RunOutcome::Valid
        };
        run.reason = format!(
            "the known bug did not appear, and the store survived {}, but there is another violation: {}",
            pluralize(survived, "injection"),
            run.reason
        );
        run.checks.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::explore::{Injection, Site};

    /// Returns a round in which some kills were survived before an I/O error was not.
    fn round(survived: usize) -> Round {
        let injection = |action: &str, outcome| {
            let mut injection = Injection::default();
            injection.site = Site::new("steady", "leader", "before sync log");
            (injection.action, injection.outcome) = (action.into(), outcome);
            injection
        };
        let mut round = Round::default();
        round.injections = vec![injection("kill", Outcome::Survived); survived];
        round.injections.push(injection("eio", Outcome::Failed));
        round
    }

    #[test]
    fn every_text_must_be_in_the_message_or_in_a_failed_injection() {
        for (texts, expected) in [
            (&[][..], true),
            (
                &["bad epoch", "eio at leader, steady, before sync log"],
                true,
            ),
            (&["bad epoch", "kill at"], false),
            (&["bad checksum"], false),
        ] {
            let mut bug = Signature::from_check("recovery".into());
            bug.texts.extend(texts.iter().map(ToString::to_string));
            assert_eq!(
                bug.matches(&Verdict::invalid("n1 exits: bad epoch"), &round(1)),
                expected,
                "{texts:?}"
            );
            assert!(!bug.matches(&Verdict::unknown("n1 exits: bad epoch"), &round(1)));
        }
    }

    #[test]
    fn other_findings_are_ignored_only_if_the_search_got_past_them() {
        use RunOutcome::{Invalid, Unknown, Valid};
        let (bug, verdict) = (
            Signature::from_check("recovery".into()),
            Verdict::invalid("bad epoch"),
        );
        for (ended, survived, found, expected) in [
            (Invalid, 10, None, Valid),
            (Invalid, 9, None, Unknown),
            (Unknown, 10, None, Unknown),
            (Invalid, 10, Some(&verdict), Invalid),
        ] {
            let mut run = Run {
                ended,
                ..Run::default()
            };
            set_outcome(&mut run, &bug, found, &[round(survived)]);
            assert_eq!(run.ended, expected, "{ended:?} {survived}");
        }
    }
}
