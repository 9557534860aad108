//! Runs a night: one run after the other, a line for each as it ends.

use super::choice::{self, Standing};
use super::health::Health;
use super::spec::{Suite, Test};
use super::{Copies, exploring, shrinking};
use crate::campaigns::Unmade;
use crate::campaigns::shrink::search::invalid_checks;
use crate::exit::{Failure, Result};
use crate::run::judge::Judged;
use crate::run::session::Session;
use crate::run_store::{remove_data, remove_data_of_unfinished};
use checker::{Validity, Verdict};
use results::suite::reds::NOT_FOUND;
use results::suite::store::{Corpus, History, Night};
use results::suite::summary::{Violation, outcome_of};
use results::suite::{self, Because, Blame, Ended, Failing, Plan, Run, Summary};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// A night that can begin, or go on.
pub struct Runner<'a> {
    pub suite: &'a Suite,
    pub plan: &'a Plan,
    pub night: &'a Night,
    pub history: History,
    pub corpus: Corpus,
    /// No run is begun that would not end within this.
    pub budget: Option<Duration>,
    /// The system's program, if not the one that this program carries.
    pub binary: Option<PathBuf>,
    /// What is to be said whatever comes, one sentence each.
    pub remarks: Vec<String>,
    pub copies: Copies,
    /// The servers' data of runs that did not pass stay.
    pub keep_data: bool,
}

/// The plan of a night. `corpus`: the seeds that failed before, of all tests.
pub fn plan(suite: &Suite, seed: u64, corpus: &[Failing], history: &[Run]) -> Result<Plan> {
    let mut room = suite.corpus;
    let mut tests = Vec::new();
    for test in &suite.tests {
        let seeds = test.seeds(seed);
        let failing = corpus
            .iter()
            .filter(|failing| failing.test == test.name() && !seeds.contains(&failing.seed));
        // The seed of an exploration does not determine where it injects.
        let failing = failing.filter(|_| !test.is_exploration());
        let failing: Vec<u64> = failing.map(|failing| failing.seed).take(room).collect();
        room -= failing.len();
        tests.push(suite::Test {
            name: test.name().to_owned(),
            expect: (test.expect.iter())
                .map(|(metric, text)| (metric.to_owned(), text.to_owned()))
                .collect(),
            seeds,
            corpus: failing,
            takes_s: choice::takes(test, history).as_secs_f64(),
            spec: test.planned_spec()?,
        });
    }
    Ok(Plan {
        name: suite.name.clone(),
        seed,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        reruns: suite.reruns,
        tests,
        ..Plan::default()
    })
}

/// What a night came to.
pub struct Done {
    pub summary: Summary,
    /// The runs of all nights.
    pub history: Vec<Run>,
}

impl Runner<'_> {
    /// Goes on from what the night's folder holds. How it ended, and the runs of all nights.
    pub async fn run(mut self, session: &Session) -> Result<Done> {
        let begun = Instant::now();
        let mut made = self.night.lines()?;
        let earlier = made.len();
        let mut unmade = Unmade::default();
        let mut cut = false;
        let left = |budget: Option<Duration>| budget.map(|all| all.saturating_sub(begun.elapsed()));
        let mut to_shrink = shrinking::time(self.suite.shrink.map(|time| time.0), self.budget);
        let explorations = self.suite.tests.iter().filter(|test| test.is_exploration());
        let mut shrunk = BTreeSet::from_iter(explorations.map(|test| test.name().to_owned()));
        tidied(session, self.tidy_after_kill());
        while !cut {
            let mut so_far = Summary::of(self.plan, made.clone(), true, Vec::new());
            super::publish::complete(self.night, &mut so_far, &self.history.runs);
            super::show(self.night, &so_far, &[])?;
            self.copies.renew(self.night)?;
            let due = shrinking::due(&so_far, &shrunk);
            // No test goes without its first run for the sake of shrinking.
            let all_ran = so_far.tests.iter().all(|test| test.runs > 0);
            let reserved = if all_ran && !due.is_empty() {
                to_shrink
            } else {
                Duration::ZERO
            };
            let standing = Standing {
                suite: self.suite,
                plan: self.plan,
                made: &made,
                earlier,
                history: &self.history.runs,
                left: left(self.budget).map(|left| left.saturating_sub(reserved)),
            };
            let Some(next) = standing.next() else {
                let Some(violation) = due.first().filter(|_| !to_shrink.is_zero()) else {
                    break;
                };
                let time = left(self.budget).map_or(to_shrink, |left| left.min(to_shrink));
                let began = Instant::now();
                self.shrink(session, violation, time / due.len() as u32)
                    .await;
                to_shrink = to_shrink.saturating_sub(began.elapsed());
                shrunk.insert(violation.test.clone());
                cut = session.interrupt().happened();
                continue;
            };
            let test = &self.suite.tests[next.test];
            session
                .progress()
                .note(&self.announcement(&standing, &next));
            let number = made.len() as u32 + 1;
            let run = self.once(session, test, &next, number).await?;
            session.progress().note(&in_words(&run));
            cut = session.interrupt().happened();
            // A run that was cut short tells nothing, unless it proved a violation all the same.
            if cut && run.ended != Ended::Invalid {
                break;
            }
            self.night.append(&run)?;
            self.history.append(&run)?;
            if run.ended == Ended::Invalid && run.because != Because::Rerun {
                self.corpus.append(&Failing::of(&run, self.plan))?;
            }
            if test.is_exploration() && run.ended == Ended::Valid {
                let remark = format!("Exploration {}: {}.", run.test, run.reason);
                self.remarks.push(remark);
            }
            let is_too_much = unmade.is_too_much(run.ended != Ended::Broken);
            made.push(run);
            if is_too_much {
                self.remarks
                    .push(format!("The night was ended early: {unmade}."));
                cut = true;
            }
        }
        if session.interrupt().happened() {
            self.remarks.push("The night was interrupted.".to_owned());
        }
        let summary = Summary::of(self.plan, made, cut, self.remarks);
        Ok(Done {
            summary,
            history: self.history.runs,
        })
    }

    fn binary_of(&self, name: &str) -> Option<PathBuf> {
        let test = self.suite.tests.iter().find(|test| test.name() == name);
        self.binary.clone().or_else(|| test?.binary.clone())
    }

    /// What a kill left in this night or in the one before.
    fn tidy_after_kill(&self) -> Result<()> {
        shrinking::forget_candidates(self.night.path())?;
        let Some(place) = self.night.path().parent().filter(|_| !self.keep_data) else {
            return Ok(());
        };
        suite::store::nights(place)?
            .iter()
            .rev()
            .take(2)
            .try_for_each(|night| remove_data_of_unfinished(night))
    }

    /// Whatever goes wrong here, the night's verdict stands.
    async fn shrink(&mut self, session: &Session, violation: &Violation, time: Duration) {
        let what = format!("{}, seed {}", violation.test, violation.seed);
        session
            .progress()
            .note(&format!("shrinking {what}, for {} at most", rough(time)));
        let shrunk = shrinking::shrink(
            session,
            self.night,
            violation,
            self.binary_of(&violation.test),
            time,
        );
        if let Err(failure) = shrunk.await {
            self.remarks
                .push(format!("Test {what} could not be shrunk: {failure}."));
        }
    }

    async fn once(
        &self,
        session: &Session,
        test: &Test,
        next: &choice::NextRun,
        number: u32,
    ) -> Result<Run> {
        let begun = Instant::now();
        let health = Health::watch();
        let started = jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ");
        let mut run = Run {
            night: self.plan.night.clone(),
            number,
            test: test.name().to_owned(),
            seed: next.seed,
            because: next.because,
            started: started.to_string(),
            load: test.load(),
            ..Run::default()
        };
        let binary = self.binary_of(test.name());
        let made = if test.is_exploration() {
            exploring::explore(session, self.night, test, binary, &mut run).await
        } else {
            let judged = session.run(test.spec.clone(), next.seed, binary, self.night.path());
            judged
                .await
                .map(|judged| self.fill(&mut run, test, &judged))
        };
        run.took_s = (begun.elapsed().as_secs_f64() * 1e3).round() / 1e3;
        run.trouble = health.trouble(self.night.path());
        let unmade = made.as_ref().err().map_or(Blame::Machine, blame_for);
        match made {
            Ok(()) => {}
            // What the user got wrong is said at once, unless it would hide what runs before it found.
            Err(failure @ Failure::Usage(_)) if number == 1 => return Err(failure),
            Err(failure) => {
                run.ended = Ended::Broken;
                run.reason = failure.to_string();
            }
        }
        run.blame = run.blame_or(unmade);
        if run.blame.is_none() || !self.keep_data {
            tidied(
                session,
                match run.ended {
                    Ended::Broken => remove_data_of_unfinished(self.night.path()),
                    _ if test.is_exploration() => {
                        exploring::remove_data_of_findings(&self.night.path().join(&run.run))
                    }
                    _ => remove_data(&self.night.path().join(&run.run)),
                },
            );
        }
        Ok(run)
    }

    fn fill(&self, run: &mut Run, test: &Test, judged: &Judged) {
        let results = &judged.results;
        run.ended = results.valid.into();
        run.reason = results.reason.clone();
        run.checks = invalid_checks(results).into_iter().collect();
        if let Some(check) = &test.finds {
            expect_violation(run, check, results.checks.get(check));
        }
        run.gates = test.expect.judge(results);
        run.repeat = judged.recorded.run.repeat.clone();
        run.measured(results);
        // Both as they were given: below the same store.
        let path = judged.folder.path();
        let below = path.strip_prefix(self.night.path()).unwrap_or(path);
        run.run = below.display().to_string();
    }

    fn announcement(&self, standing: &Standing<'_>, next: &choice::NextRun) -> String {
        let is_rerun = next.because == Because::Rerun;
        let alike = standing
            .made
            .iter()
            .filter(|run| (run.because == Because::Rerun) == is_rerun);
        let (what, number) = (if is_rerun { "rerun" } else { "run" }, alike.count() + 1);
        let name = self.suite.tests[next.test].name();
        let why = match next.because {
            Because::Planned => "",
            Because::Corpus => ", a seed that failed before",
            Because::Rerun => ", to see how often it fails",
        };
        let left = match (standing.left, next.because) {
            (Some(left), _) => left,
            // It is in nobody's plan.
            (None, Because::Rerun) => self.left(standing) + standing.takes(next.test),
            (None, _) => self.left(standing),
        };
        format!(
            "{what} {number}: {name}, seed {}{why}; about {} left",
            next.seed,
            rough(left)
        )
    }

    /// Time of all runs that are planned and not made.
    fn left(&self, standing: &Standing<'_>) -> Duration {
        let summary = Summary::of(self.plan, standing.made.to_vec(), true, Vec::new());
        let missing = summary.missing.iter();
        let tests = missing.filter_map(|missing| standing.position(&missing.test));
        tests.map(|test| standing.takes(test)).sum()
    }
}

/// Data that stay are no reason to end a night.
fn tidied(session: &Session, tidied: Result<()>) {
    if let Err(failure) = tidied {
        session
            .progress()
            .note(&format!("data were not removed: {failure}"));
    }
}

/// Whose fault it is that a run could not be made, by the kind of its error.
fn blame_for(failure: &Failure) -> Blame {
    match failure {
        Failure::Usage(_) => Blame::Test,
        Failure::Harness(error) => match error.chain().find_map(|error| error.downcast_ref()) {
            Some(systems::Error::Failed(_)) => Blame::Store,
            Some(systems::Error::Setting(_)) => Blame::Test,
            _ => Blame::Machine,
        },
    }
}

/// Judges a run in which a check has to prove a violation.
pub(super) fn expect_violation(run: &mut Run, check: &str, found: Option<&Verdict>) {
    if let Some(found) = found.filter(|verdict| verdict.valid == Validity::Invalid) {
        run.ended = Ended::Valid;
        // The run's own reason may be another check's.
        run.reason = format!("found, as it has to be: {check}: {}", found.reason);
        run.checks.clear();
    } else if run.ended == Ended::Valid {
        run.ended = Ended::Invalid;
        run.reason = format!("`{check}` {NOT_FOUND}");
        run.checks = [check.to_owned()].into();
    }
}

/// To the second below two minutes, else to the minute.
pub fn rough(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7_200 => format!("{} min", seconds.div_ceil(60)),
        seconds => format!("{} h {} min", seconds / 3_600, seconds % 3_600 / 60),
    }
}

fn in_words(run: &Run) -> String {
    match run.blame {
        Some(blame) => format!("{}: [{blame}] {}", outcome_of(run), run.complaint()),
        None => format!("{}: {}", run.ended, run.reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn judged(checks: &[(&str, Verdict)]) -> Run {
        let checks = checks.iter().cloned();
        let checks = checks.map(|(name, verdict)| (name.to_owned(), verdict));
        let checks: BTreeMap<String, Verdict> = checks.collect();
        let invalid = |verdict: &Verdict| verdict.valid == Validity::Invalid;
        let mut run = Run {
            ended: match checks.values().any(invalid) {
                true => Ended::Invalid,
                false => Ended::Valid,
            },
            reason: "what the run says first".into(),
            ..Run::default()
        };
        expect_violation(&mut run, "ledger", checks.get("ledger"));
        run
    }

    #[test]
    fn a_violation_that_has_to_be_found_is_told_in_the_words_of_its_check() {
        let lost = ("ledger", Verdict::invalid("7 appends are missing"));
        let outage = ("availability", Verdict::invalid("nobody was served"));
        let run = judged(&[outage.clone(), lost]);
        assert_eq!(run.ended, Ended::Valid);
        assert_eq!(
            run.reason,
            "found, as it has to be: ledger: 7 appends are missing"
        );
        let none = judged(&[("ledger", Verdict::valid())]);
        assert_eq!(none.ended, Ended::Invalid);
        assert_eq!(none.checks, ["ledger"]);
        let another = judged(&[outage, ("ledger", Verdict::valid())]);
        assert_eq!(another.ended, Ended::Invalid);
    }
}
