//! Recognizes a known bug among the findings of an exploration.
//!
//! An old release usually has several bugs that one check detects, and the release that fixes one of them still has the others.
//! Without a signature, a test could pass by the wrong bug, and its control could never pass.

use crate::exit::Result;
use crate::explore::cause;
use crate::run::checks::server_logs::ServerLogs;
use checker::{Validity, Verdict};
use results::RunDir;
use results::amounts::pluralize;
use results::explore::{
    Entry, FindingState, FindingStatus, MergedFinding, Observation, Outcome, Round, Store, Summary,
};
use results::suite::failures::NOT_FOUND;
use results::suite::{Blame, Run, RunOutcome};
use std::path::Path;

/// A search with other findings says nothing about the known bug unless the store has survived this many injections.
const MIN_SURVIVED_INJECTIONS: usize = 10;

/// What tells a known bug from other violations.
#[derive(Clone, Debug)]
pub(crate) struct Signature {
    /// The check that detects the bug.
    pub check: String,
    /// Each of these must be a kind of the violation, or occur in its masked error, in the message of the check, or in `ACTION at POINT` of an injection that failed.
    pub texts: Vec<String>,
    /// Each of these must occur in the log of any server of the round.
    pub logged: Vec<String>,
}

impl Signature {
    /// Returns the signature that matches every violation of a check.
    pub fn from_check(check: String) -> Self {
        Self {
            check,
            texts: Vec::new(),
            logged: Vec::new(),
        }
    }

    /// Returns the verdict of the first round that shows the bug, of the exploration in `directory`.
    pub fn find(&self, rounds: &[Round], directory: &Path) -> Option<Verdict> {
        let mut invalid = rounds
            .iter()
            .filter(|round| round.valid == Some(Validity::Invalid));
        invalid.find_map(|round| {
            let run = RunDir::open(&directory.join(&round.run)).ok()?;
            let results = run.read_results().ok()?;
            let signs = cause::signs(&results);
            let checks = results.checks.into_iter();
            let mut verdicts = checks.filter(|(name, _)| self.is_check(name));
            verdicts
                .find_map(|(_, verdict)| self.matches(&verdict, round, &signs).then_some(verdict))
                .filter(|_| self.is_logged(&run))
        })
    }

    fn is_logged(&self, run: &RunDir) -> bool {
        let mut missing = Vec::from_iter(&self.logged);
        let logs = ServerLogs::new(run, 0);
        let nodes = run.path().join("nodes").read_dir().into_iter().flatten();
        for node in nodes.flatten() {
            if missing.is_empty() {
                break;
            }
            logs.read_all(&node.file_name().to_string_lossy(), |line| {
                missing.retain(|text| !line.text.contains(*text));
            });
        }
        missing.is_empty()
    }

    /// A round may add a workload with the same check, whose verdict is then named like `linearizable-2`.
    fn is_check(&self, name: &str) -> bool {
        let is_repetition =
            |(check, number): (&str, &str)| check == self.check && number.parse::<u32>().is_ok();
        name == self.check || name.rsplit_once('-').is_some_and(is_repetition)
    }

    fn matches(&self, verdict: &Verdict, round: &Round, signs: &Observation) -> bool {
        let failed = round
            .injections
            .iter()
            .filter(|injection| injection.outcome == Outcome::Failed);
        let mut lines = Vec::from_iter(
            failed.map(|injection| format!("{} at {}", injection.action, injection.site)),
        );
        lines.push(verdict.reason.clone());
        lines.extend(signs.errors.iter().cloned());
        verdict.valid == Validity::Invalid
            && self.texts.iter().all(|text| {
                signs.kinds.contains(text) || lines.iter().any(|line| line.contains(text))
            })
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

/// What a test expects of a known bug.
pub(super) struct Expectation<'a> {
    pub bug: &'a Signature,
    /// Whether the bug must be absent.
    pub is_control: bool,
    /// Whether other findings are only shown.
    pub tolerates_others: bool,
}

impl Expectation<'_> {
    /// Sets the outcome of an exploration's run and the states of its findings. Returns the blame if it has missed its bug.
    pub fn apply(
        &self,
        run: &mut Run,
        statuses: &mut [FindingStatus],
        summary: &Summary,
        (rounds, directory): (&[Round], &Path),
    ) -> Option<Blame> {
        let mut others = Vec::new();
        for MergedFinding {
            finding, also_in, ..
        } in &summary.findings
        {
            let own = rounds
                .iter()
                .filter(|round| round.run == finding.round || also_in.contains(&round.run));
            let is_expected = self
                .bug
                .find(&Vec::from_iter(own.cloned()), directory)
                .is_some();
            others.extend((!is_expected).then_some(finding.reason.as_str()));
            for status in statuses
                .iter_mut()
                .filter(|status| status.run.ends_with(&finding.run))
            {
                match is_expected {
                    true if !self.is_control => status.state = FindingState::Expected,
                    false if self.tolerates_others => status.state = FindingState::Tolerated,
                    _ => {}
                }
            }
        }
        let injections = rounds.iter().flat_map(|round| &round.injections);
        let survived = injections.filter(|injection| injection.outcome == Outcome::Survived);
        let found = self.bug.find(rounds, directory);
        self.set_outcome(
            run,
            found.as_ref(),
            &others,
            survived.count(),
            summary.exploration.finished,
        )
    }

    /// `others` are the reasons of the other findings.
    fn set_outcome(
        &self,
        run: &mut Run,
        found: Option<&Verdict>,
        others: &[&str],
        survived: usize,
        is_finished: bool,
    ) -> Option<Blame> {
        let check = &self.bug.check;
        let listed = others
            .first()
            .map(|first| format!("{}: {first}", pluralize(others.len(), "other finding")));
        let fails_by_others = !others.is_empty() && !self.tolerates_others;
        let beside = |word: &str| {
            (listed.iter())
                .map(|listed| format!("; {word}{listed}"))
                .collect::<String>()
        };
        if let Some(found) = found {
            let passes = !self.is_control && !fails_by_others;
            run.ended = if passes {
                RunOutcome::Valid
            } else {
                RunOutcome::Invalid
            };
            run.checks = Vec::from_iter((!passes).then(|| check.clone()));
            let expected =
                (!self.is_control).then(|| format!("found the expected violation: {check}: "));
            run.reason = format!(
                "{}{}{}",
                expected.unwrap_or_default(),
                found.first_line(),
                beside("and ")
            );
            return None;
        }
        let subject = if self.bug.texts.is_empty() && self.bug.logged.is_empty() {
            format!("`{check}` found no violation")
        } else {
            format!("no violation of `{check}` matches the signature")
        };
        if !others.is_empty() {
            run.reason = format!(
                "{subject} in {}{}",
                pluralize(survived, "survived injection"),
                beside("but ")
            );
            if fails_by_others {
                return None;
            }
            run.checks.clear();
            run.ended = if survived < MIN_SURVIVED_INJECTIONS {
                RunOutcome::Unknown
            } else {
                RunOutcome::Valid
            };
        }
        // A search that was cut short has not missed its bug.
        if run.ended == RunOutcome::Valid && !is_finished {
            run.ended = RunOutcome::Unknown;
        }
        if run.ended != RunOutcome::Valid || self.is_control {
            return None;
        }
        if others.is_empty() {
            run.reason = format!("`{check}` {NOT_FOUND}");
        }
        (run.ended, run.checks) = (RunOutcome::Invalid, vec![check.clone()]);
        Some(Blame::Test)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::UnknownReason;
    use results::explore::{Injection, Site};

    /// Returns a round in which some kills were survived before an I/O error was not.
    fn round(survived: usize) -> Round {
        let injection = |action: &str, outcome| Injection {
            site: Site::new("steady", "leader", "before sync log"),
            action: action.into(),
            outcome,
        };
        let mut round = Round {
            injections: vec![injection("kill", Outcome::Survived); survived],
            ..Round::default()
        };
        round.injections.push(injection("eio", Outcome::Failed));
        round
    }

    #[test]
    fn a_check_is_recognized_for_every_workload_that_has_it() {
        let signature = Signature::from_check("linearizable".into());
        let names = [
            "linearizable",
            "linearizable-2",
            "linearizable-bank",
            "ledger-2",
        ];
        assert_eq!(
            names.map(|name| signature.is_check(name)),
            [true, true, false, false]
        );
    }

    #[test]
    fn every_text_must_be_in_the_message_or_in_a_failed_injection() {
        let signs = Observation {
            kinds: vec!["crash-loop".into()],
            errors: vec!["bad epoch #".into()],
            ..Observation::default()
        };
        for (texts, expected) in [
            (&[][..], true),
            (
                &["bad epoch", "eio at leader, steady, before sync log"],
                true,
            ),
            (&["bad epoch", "kill at"], false),
            (&["bad checksum"], false),
            (&["crash-loop", "bad epoch #"], true),
            (&["crash"], false),
        ] {
            let mut bug = Signature::from_check("recovery".into());
            bug.texts.extend(texts.iter().map(ToString::to_string));
            assert_eq!(
                bug.matches(&Verdict::invalid("n1 exits: bad epoch"), &round(1), &signs),
                expected,
                "{texts:?}"
            );
            assert!(!bug.matches(
                &Verdict::unknown(UnknownReason::Other, "n1 exits: bad epoch"),
                &round(1),
                &signs
            ));
        }
    }

    #[test]
    fn every_logged_text_must_be_in_the_log_of_some_server() {
        let directory = tempfile::tempdir().unwrap();
        let run = RunDir::create(directory.path(), "round", 1).unwrap();
        for (node, log) in [("n1", "started\n"), ("n2", "started\nsender gave up\n")] {
            std::fs::write(run.node(node).unwrap().join("server.log"), log).unwrap();
        }
        for (texts, expected) in [
            (&[][..], true),
            (&["started", "gave up"], true),
            (&["started", "bad epoch"], false),
        ] {
            let mut bug = Signature::from_check("recovery".into());
            bug.logged.extend(texts.iter().map(ToString::to_string));
            assert_eq!(bug.is_logged(&run), expected, "{texts:?}");
        }
    }

    #[test]
    fn other_findings_fail_a_test_unless_it_is_of_an_old_release_and_never_read_as_none() {
        use RunOutcome::{Invalid, Unknown, Valid};
        let (bug, verdict) = (
            Signature::from_check("recovery".into()),
            Verdict::invalid("bad epoch"),
        );
        for (is_control, tolerates_others, found, survived, expected) in [
            (false, false, Some(&verdict), 10, (Invalid, None)),
            (false, false, None, 10, (Invalid, None)),
            (false, true, Some(&verdict), 0, (Valid, None)),
            (false, true, None, 10, (Invalid, Some(Blame::Test))),
            (true, true, None, 10, (Valid, None)),
            (true, true, None, 9, (Unknown, None)),
            (true, true, Some(&verdict), 10, (Invalid, None)),
        ] {
            let mut run = Run {
                ended: Invalid,
                ..Run::default()
            };
            let expectation = Expectation {
                bug: &bug,
                is_control,
                tolerates_others,
            };
            let blame =
                expectation.set_outcome(&mut run, found, &["n2 never starts"], survived, true);
            assert_eq!((run.ended, blame), expected, "{}", run.reason);
            assert!(
                run.reason.ends_with("1 other finding: n2 never starts"),
                "{}",
                run.reason
            );
        }
    }
}
