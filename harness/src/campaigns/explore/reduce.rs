//! Reduces a violation to a finding by repeating the suspect episode on fresh clusters, with one condition relaxed each
//! time.
//!
//! A round has many faults, so its last episode is only a suspect. It becomes the cause when it fails again alone. Likewise, a
//! sync is called missing only if a run has passed in which the disk performed that sync and nothing else differed.

use super::known::matching::Control;
use super::replay::{Replay, Variant};
use super::search::Launcher;
use super::triage::Violation;
use super::{cause, finding, missing_sync, outcome};
use crate::campaigns::reducer::{Effort, Outcome, Reducer, Reduction};
use crate::exit::{At as _, Result};
use crate::run::evaluation::CheckedRun;
use crate::run::reproducer;
use crate::run_store::remove_data;
use crate::spec::stored::SavedSpec;
use crate::spec::{Setting, TestSpec};
use itertools::Itertools;
use nemesis::explore::{Episode, Explorer};
use nemesis::internal::Avoided;
use results::explore::{Attempt, FailureRate, Finding, Responder};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The duration and the number of repetitions for confirming a scenario, and for trying a variant.
pub(super) const CONFIRMATION_BUDGET: (Duration, u32) = (Duration::from_secs(15), 5);
const VARIANT_BUDGET: (Duration, u32) = (Duration::from_secs(8), 3);
/// Limits of the time that the spec of a finding allows for its repetitions. It ends at its first violation, or after enough passes.
const FINDING_TIME: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(1_800));
const TIMED_REPETITIONS: u32 = 20;
/// Maximum number of runs of the same steps while they prove nothing.
pub(super) const MAX_RUNS: usize = 2;

/// The files of a finding, in the directory of the run that failed. The spec repeats the scenario. The timed spec has the
/// same faults as a schedule, and exists only if a schedule can express them.
pub(crate) const FINDING_SPEC: &str = "finding.yaml";
pub(crate) const FINDING_SCENARIO: &str = "finding-scenario.yaml";
pub(crate) const TIMED_SPEC: &str = "finding-timed.yaml";
/// The spec that repeats a whole round, for a finding whose last episodes did not fail alone.
const ROUND_SPEC: &str = "finding-round.yaml";
/// The scenario of the current attempt, in the directory of the exploration. Each run keeps a copy.
const ATTEMPT_SCENARIO: &str = "attempt.yaml";

const REDUCTIONS: &[Reduction<Variant>] = &[
    ("one link", |variant| variant.replay.with_one_link()),
    ("fewer faults", |variant| variant.replay.shorter()),
    ("less traffic", |variant| variant.replay.with_less_traffic()),
    ("fewer side steps", |variant| {
        variant.replay.with_fewer_side_steps()
    }),
    // A second task may be needless too.
    ("still fewer side steps", |variant| {
        variant.replay.with_fewer_side_steps()
    }),
    ("no network faults", |variant| {
        variant.replay.without_network_faults()
    }),
    ("milder conditions", |variant| variant.replay.milder()),
];

/// A replay, with the run and the episode in which it has failed.
struct Failing {
    replay: Replay,
    run: CheckedRun,
    episode: Option<Episode>,
    repetitions: u32,
}

/// What the runs of a variant have shown.
enum Trial {
    Failed(Box<Failing>),
    Passed,
    Undecided,
}

impl Trial {
    fn has_passed(&self) -> Option<bool> {
        match self {
            Self::Failed(_) => Some(false),
            Self::Passed => Some(true),
            Self::Undecided => None,
        }
    }

    fn outcome(&self) -> Outcome {
        match self {
            Self::Failed(_) => Outcome::Failed,
            Self::Passed => Outcome::Passed,
            Self::Undecided => Outcome::Undecided,
        }
    }
}

/// Returns what one run of a variant has shown. It has failed only if it has the worst symptom of the violation, so that a
/// reduction cannot turn lost writes into an outage. It has passed only if it completed its steps and every check found it
/// correct. One with another symptom has ended early, and might have gone on to fail.
fn run_outcome(results: &results::Results, symptom: &str, is_exercised: bool) -> Outcome {
    let shown = outcome::symptoms(results);
    if shown.iter().any(|(shown, _)| *shown == symptom) {
        Outcome::Failed
    } else if is_exercised && shown.is_empty() && outcome::undecided_check(results).is_none() {
        Outcome::Passed
    } else {
        Outcome::Undecided
    }
}

/// The runs that confirm and reduce one violation, and their controls.
struct Investigation<'a> {
    launcher: &'a Launcher<'a>,
    violation: &'a Violation,
    attempts: Vec<Attempt>,
    /// Number of repetitions after which the scenario failed. A variant gets several times as many.
    repetitions_needed: u32,
    /// The kinds of message with which the runs have failed.
    messages: Vec<String>,
    responders: Vec<Responder>,
    /// Whether a run was left out because of the deadline.
    is_out_of_time: bool,
}

/// Runs the control of a match with a known finding. Returns its record if it confirms the match.
pub(super) async fn run_control(
    launcher: &Launcher<'_>,
    violation: &Violation,
    Control { variant, error }: Control,
) -> Result<Option<Attempt>> {
    let mut investigation = Investigation::new(launcher, violation);
    let budget = if error.is_some() {
        CONFIRMATION_BUDGET
    } else {
        VARIANT_BUDGET
    };
    let is_confirmed = match (investigation.trial(variant, budget).await?, error) {
        (Trial::Passed, None) => true,
        (Trial::Failed(failing), Some(error)) => {
            cause::messages(&failing.run.results).contains(&error)
        }
        _ => false,
    };
    Ok(investigation.attempts.pop().filter(|_| is_confirmed))
}

/// Reduces a violation with further runs, and returns the resulting finding.
pub(super) async fn reduce(launcher: &Launcher<'_>, violation: Violation) -> Result<Finding> {
    let (began, suspects) = (Instant::now(), &violation.suspects[..]);
    let candidate = |change: &str, episodes| Variant {
        change: change.to_owned(),
        replay: Replay::new(episodes, &violation.round),
    };
    let mut candidates = vec![candidate(
        "the last episode alone",
        &suspects[suspects.len().saturating_sub(1)..],
    )];
    if let [.., previous, _] = suspects {
        candidates.push(candidate(
            "the episode before it alone",
            std::slice::from_ref(previous),
        ));
        candidates.push(candidate(
            &format!("the last {} episodes", suspects.len()),
            suspects,
        ));
    }
    let mut investigation = Investigation::new(launcher, &violation);
    let mut finding = violation.finding.clone();
    if let Some(confirmed) = investigation
        .first_failing(candidates, CONFIRMATION_BUDGET)
        .await?
    {
        finding = investigation.simplify(confirmed).await?;
    } else if !launcher.session.interrupt().happened() && !investigation.is_out_of_time {
        let passes = investigation
            .attempts
            .first()
            .map(|attempt| attempt.repetitions);
        finding.failure_rate = Some(FailureRate::new(0, passes.unwrap_or_default()));
        finding.spec = launcher.write_round_spec(&finding.round)?;
    }
    finding.is_reduction_unfinished =
        investigation.is_out_of_time || launcher.session.interrupt().happened();
    finding.attempts = [&violation.finding.attempts[..], &investigation.attempts].concat();
    finding.reduction_s = began.elapsed().as_secs_f64();
    Ok(finding)
}

impl Launcher<'_> {
    /// Writes the files of a finding into the directory of the run that failed, and returns the path of its spec.
    pub(super) fn write_finding_specs(
        &self,
        replay: &Replay,
        round: &TestSpec,
        failed: &CheckedRun,
        episode: Option<&Episode>,
        failure_rate: FailureRate,
    ) -> Result<String> {
        let write = |name: &str, text: String| {
            let path = failed.folder.path().join(name);
            std::fs::write(&path, text).harness_at(&path)
        };
        if !replay.scenario.is_empty() {
            write(FINDING_SCENARIO, replay.scenario.to_yaml())?;
        }
        if let Some(timed) =
            episode.and_then(|episode| replay.timed_spec(round, episode, TIMED_REPETITIONS))
        {
            write(TIMED_SPEC, serde_yaml::to_string(&timed)?)?;
        }
        // A repetition may take longer than it did.
        let repetitions = 2 * reproducer::repetitions(failure_rate);
        let mut spec = replay.spec(round, FINDING_SCENARIO, FINDING_TIME.0, repetitions);
        spec.time.0 = spec.time.0.min(FINDING_TIME.1);
        // Without steps, there is nothing to count.
        spec.failure_rate =
            Some(failure_rate).filter(|rate| rate.failed == 0 || !replay.scenario.is_empty());
        write(FINDING_SPEC, serde_yaml::to_string(&spec)?)?;
        Ok(self.relative(&failed.folder.path().join(FINDING_SPEC)))
    }

    /// Writes a spec that repeats all faults of a round, and returns its path.
    fn write_round_spec(&self, round: &str) -> Result<String> {
        let directory = results::RunDir::open(&self.store.path().join(round))?;
        let (mut spec, path) = (
            SavedSpec::read(&directory)?.spec,
            directory.path().join(ROUND_SPEC),
        );
        spec.failure_rate = Some(FailureRate::default());
        std::fs::write(&path, serde_yaml::to_string(&spec)?).harness_at(&path)?;
        Ok(self.relative(&path))
    }
}

impl<'a> Investigation<'a> {
    fn new(launcher: &'a Launcher<'a>, violation: &'a Violation) -> Self {
        let cause = violation.finding.cause.iter();
        Self {
            launcher,
            violation,
            attempts: Vec::new(),
            repetitions_needed: 0,
            is_out_of_time: false,
            messages: cause
                .clone()
                .flat_map(|cause| cause.messages.clone())
                .collect(),
            responders: cause.flat_map(|cause| cause.responders.clone()).collect(),
        }
    }

    async fn simplify(&mut self, mut failing: Failing) -> Result<Finding> {
        let (launcher, violation) = (self.launcher, self.violation);
        let confirmed = Variant {
            change: String::new(),
            replay: failing.replay.clone(),
        };
        let mut reducer = Reducer::new(confirmed, REDUCTIONS, Effort::OnePass);
        while let Some((_, variant)) = reducer.next_candidate() {
            let trial = self.trial(variant.clone(), VARIANT_BUDGET).await?;
            reducer.record(variant, trial.outcome());
            if let Trial::Failed(smaller) = trial {
                failing = *smaller;
            }
        }
        let Failing {
            replay,
            run,
            episode,
            repetitions,
        } = failing;
        let is_complete = !launcher.session.interrupt().happened() && !reducer.has_undecided();
        let mut finding = finding::describe(&replay, &run, episode.as_ref(), is_complete);
        (finding.round, finding.found_after_s) = (
            violation.finding.round.clone(),
            violation.finding.found_after_s,
        );
        finding.run = launcher.relative(run.folder.path());
        let failure_rate = FailureRate::new(1, repetitions);
        finding.spec = launcher.write_finding_specs(
            &replay,
            &violation.round,
            &run,
            episode.as_ref(),
            failure_rate,
        )?;
        (finding.is_reproduced, finding.failure_rate) = (true, Some(failure_rate));

        // The control runs only affect the report. The spec keeps its crash point, where the violation is most likely.
        if let Some(untargeted) = replay.without_points() {
            finding.needs_point = self.trial(untargeted, VARIANT_BUDGET).await?.has_passed();
        } else if finding.site.is_none() {
            finding.needs_point = Some(false);
        }
        if finding.needs_point == Some(false)
            && !replay.scenario.is_empty()
            && let Trial::Failed(control) =
                self.trial(replay.without_faults(), VARIANT_BUDGET).await?
        {
            finding.conditions = control.replay.conditions();
        }
        finding.retention.clone_from(&violation.finding.retention);
        if let Some(retention) = &mut finding.retention {
            let default = (
                retention.setting.clone(),
                Setting(retention.store_default.clone()),
            );
            retention.is_needed = self
                .trial(replay.with_setting(&default), VARIANT_BUDGET)
                .await?
                .has_passed();
        }
        let mut cause = cause::from_record(&finding, &run.results);
        for candidate in missing_sync::candidates(&finding) {
            let point = candidate.point.to_string();
            if let Trial::Passed = self
                .trial(replay.with_sync(candidate.point), VARIANT_BUDGET)
                .await?
            {
                (finding.missing_sync, cause.missing_sync) =
                    (Some(candidate.description), Some(point));
                break;
            }
        }
        if let Some(longer) = violation
            .longer_interval
            .as_ref()
            .filter(|_| cause::is_stall(&cause))
            && let Trial::Passed = self
                .trial(replay.with_setting(longer), VARIANT_BUDGET)
                .await?
        {
            cause.short_interval = Some(longer.0.clone());
        }
        // The first message names the finding, so it must be one of the reduced run.
        let messages = cause.messages.iter().chain(&self.messages);
        cause.messages = messages.unique().cloned().collect();
        cause.responders = self.responders.iter().copied().sorted().dedup().collect();
        cause.traffic.clone_from(&replay.traffic);
        cause.task = nemesis::internal::tasks(&replay.scenario).pop();
        finding.cause = Some(cause);
        Ok(finding)
    }

    /// Tries variants until one shows the symptom of the violation.
    async fn first_failing(
        &mut self,
        variants: Vec<Variant>,
        budget: (Duration, u32),
    ) -> Result<Option<Failing>> {
        for variant in variants {
            if let Trial::Failed(failing) = self.trial(variant, budget).await? {
                return Ok(Some(*failing));
            }
        }
        Ok(None)
    }

    /// Runs a variant, and again if that proves nothing. Records one attempt, unless the search is interrupted.
    async fn trial(
        &mut self,
        variant: Variant,
        (time, repetitions): (Duration, u32),
    ) -> Result<Trial> {
        let (launcher, session) = (self.launcher, self.launcher.session);
        let Variant { change, replay } = variant;
        let repetitions = repetitions.max(3 * self.repetitions_needed);
        let mut attempt = Attempt::default();
        (attempt.change, attempt.is_undecided) = (change, true);
        for number in 0..MAX_RUNS {
            if session.interrupt().happened() || !attempt.is_undecided {
                break;
            }
            let end = Instant::now() + replay.time(time, repetitions);
            self.is_out_of_time |= self
                .violation
                .deadline
                .is_some_and(|deadline| end > deadline);
            if self.is_out_of_time {
                return Ok(Trial::Undecided);
            }
            session.progress().phase("reduce", &attempt.change);
            let label = format!("{} {number}", attempt.change);
            let (run, mut episodes) = match self.run(&replay, &label, time, repetitions).await {
                Ok(attempted) => attempted,
                Err(failure) => {
                    (session.progress()).note(&format!("cannot try {}: {failure}", attempt.change));
                    continue;
                }
            };
            let culprit = outcome::suspects(&run, &episodes).last().copied();
            episodes.truncate(culprit.map_or(episodes.len(), |culprit| culprit + 1));
            let completed = episodes
                .iter()
                .filter(|episode| episode.abandoned.is_none());
            attempt.repetitions = completed.count() as u32;
            attempt.run = launcher.relative(run.folder.path());
            let is_exercised = attempt.repetitions > 0 || replay.scenario.is_empty();
            let shown = run_outcome(&run.results, &self.violation.finding.symptom, is_exercised);
            attempt.is_undecided = shown == Outcome::Undecided;
            if shown == Outcome::Failed {
                self.repetitions_needed = attempt.repetitions.min(CONFIRMATION_BUDGET.1);
                attempt.failed = true;
                let repetitions = attempt.repetitions;
                self.attempts.push(attempt);
                self.messages.extend(cause::messages(&run.results));
                self.responders.extend(Responder::from_run(&run.recorded));
                let episode = episodes.pop();
                return Ok(Trial::Failed(Box::new(Failing {
                    replay,
                    run,
                    episode,
                    repetitions,
                })));
            }
            remove_data(run.folder.path())?;
        }
        // A run that was cut short has not shown that its variant passes.
        if session.interrupt().happened() {
            return Ok(Trial::Undecided);
        }
        let trial = if attempt.is_undecided {
            Trial::Undecided
        } else {
            Trial::Passed
        };
        self.attempts.push(attempt);
        Ok(trial)
    }

    /// Repeats a replay on a fresh cluster. `label` determines the seed.
    async fn run(
        &self,
        replay: &Replay,
        label: &str,
        time: Duration,
        repetitions: u32,
    ) -> Result<(CheckedRun, Vec<Episode>)> {
        let (launcher, violation) = (self.launcher, self.violation);
        let seed = workloads::seed::derive(violation.seed, label) % 1_000_000_000;
        let file = launcher.store.path().join(ATTEMPT_SCENARIO);
        let spec = replay.spec(
            &violation.round,
            &file.display().to_string(),
            time,
            repetitions,
        );
        if replay.scenario.is_empty() {
            return Ok((launcher.run_once(spec, seed, None).await?, Vec::new()));
        }
        std::fs::write(&file, replay.scenario.to_yaml()).harness_at(&file)?;
        let explorer = Explorer::repeating(replay.scenario.clone());
        let explorer = Arc::new(explorer.with_added_sync(replay.added_sync.clone()));
        let syncs = violation.syncs.clone();
        nemesis::internal::avoid(
            &explorer,
            Avoided {
                syncs,
                ..Avoided::default()
            },
        );
        let run = launcher.run_once(spec, seed, Some(explorer.clone())).await;
        std::fs::remove_file(&file).harness_at(&file)?;
        Ok((run?, explorer.episodes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::Verdict;

    #[test]
    fn a_run_has_passed_only_if_it_was_exercised_and_fully_checked() {
        use Outcome::{Failed, Passed, Undecided};
        for (check, verdict, is_exercised, expected) in [
            ("ledger", Verdict::valid(), true, Passed),
            ("ledger", Verdict::valid(), false, Undecided),
            ("ledger", Verdict::unknown("no final read"), true, Undecided),
            ("recovery", Verdict::invalid("it exits"), true, Undecided),
            (
                "availability",
                Verdict::invalid("an outage"),
                true,
                Undecided,
            ),
            ("ledger", Verdict::invalid("it is lost"), false, Failed),
        ] {
            let results = results::measure(&results::Recorded {
                verdicts: [(check.to_owned(), verdict)].into(),
                ..Default::default()
            });
            assert_eq!(
                run_outcome(&results, "wrong-data", is_exercised),
                expected,
                "{check}"
            );
        }
    }
}
