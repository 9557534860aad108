//! Reduces a violation to a finding by repeating the suspect episode on fresh clusters, with one condition relaxed each
//! time.
//!
//! A round has many faults, so its last episode is only a suspect. It becomes the cause when it fails again alone. Likewise, a
//! sync is called missing only if a run in which nothing but that loss differed has passed.

use super::replay::{Replay, Variant};
use super::triage::Violation;
use super::{Search, finding, outcome};
use crate::exit::{At as _, Result};
use crate::run::evaluation::CheckedRun;
use crate::run_store::remove_data;
use crate::spec::Spec;
use nemesis::explore::{Episode, Explorer};
use results::explore::{Attempt, Finding};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The duration and the number of repetitions for confirming a scenario, for trying a variant, and for the spec of a
/// finding. A run stops at its first violation, so the budget of a finding can be generous.
const CONFIRMATION_BUDGET: (Duration, u32) = (Duration::from_secs(15), 5);
const VARIANT_BUDGET: (Duration, u32) = (Duration::from_secs(8), 3);
const FINDING_BUDGET: (Duration, u32) = (Duration::from_secs(60), 20);

/// The files of a finding, in the directory of the run that failed. The spec repeats the scenario. The timed spec has the
/// same faults as a schedule, and exists only if a schedule can express them.
pub(crate) const FINDING_SPEC: &str = "finding.yaml";
const FINDING_SCENARIO: &str = "finding-scenario.yaml";
pub(crate) const TIMED_SPEC: &str = "finding-timed.yaml";
/// The scenario of the current attempt, in the directory of the exploration. Each run keeps a copy.
const ATTEMPT_SCENARIO: &str = "attempt.yaml";

/// A replay, with the run and the episode in which it has failed.
struct Failing {
    replay: Replay,
    run: CheckedRun,
    episode: Option<Episode>,
}

struct Reduction<'a> {
    search: &'a Search<'a>,
    violation: &'a Violation,
    attempts: Vec<Attempt>,
    /// Number of repetitions after which the scenario failed. A variant gets several times as many.
    repetitions_needed: u32,
}

/// Reduces a violation with further runs, and returns the resulting finding.
pub(super) async fn reduce(search: &Search<'_>, violation: Violation) -> Result<Finding> {
    let (began, suspects) = (Instant::now(), &violation.suspects[..]);
    let candidate = |change: &str, episodes| Variant {
        change: change.to_owned(),
        replay: Replay::new(episodes, violation.round.filesystem()),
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
    let mut reduction = Reduction {
        search,
        violation: &violation,
        attempts: Vec::new(),
        repetitions_needed: 0,
    };
    let mut finding = violation.finding.clone();
    if let Some(confirmed) = reduction
        .first_failing(candidates, CONFIRMATION_BUDGET)
        .await?
    {
        finding = reduction.simplify(confirmed).await?;
    } else if !search.session.interrupt().happened() {
        finding.spec = format!("{}/spec.yaml", finding.round);
    }
    (finding.attempts, finding.reduction_s) = (reduction.attempts, began.elapsed().as_secs_f64());
    Ok(finding)
}

impl Search<'_> {
    /// Writes the files of a finding into the directory of the run that failed, and returns the path of its spec.
    pub(super) fn write_finding_specs(
        &self,
        replay: &Replay,
        round: &Spec,
        failed: &CheckedRun,
        episode: Option<&Episode>,
    ) -> Result<String> {
        let (time, repetitions) = FINDING_BUDGET;
        let write = |name: &str, text: String| {
            let path = failed.folder.path().join(name);
            std::fs::write(&path, text).harness_at(&path)
        };
        if !replay.scenario.is_empty() {
            write(FINDING_SCENARIO, replay.scenario.to_yaml())?;
        }
        if let Some(timed) =
            episode.and_then(|episode| replay.timed_spec(round, episode, repetitions))
        {
            write(TIMED_SPEC, serde_yaml::to_string(&timed)?)?;
        }
        let spec = replay.spec(round, FINDING_SCENARIO, time, repetitions);
        write(FINDING_SPEC, serde_yaml::to_string(&spec)?)?;
        Ok(self.relative(&failed.folder.path().join(FINDING_SPEC)))
    }
}

impl Reduction<'_> {
    async fn simplify(&mut self, mut failing: Failing) -> Result<Finding> {
        let (search, violation) = (self.search, self.violation);
        for variants in [
            Replay::shorter,
            Replay::without_network_faults,
            Replay::milder,
        ] {
            failing = self
                .first_failing(variants(&failing.replay), VARIANT_BUDGET)
                .await?
                .unwrap_or(failing);
        }
        let Failing {
            replay,
            run,
            episode,
        } = failing;
        let is_complete = !search.session.interrupt().happened() && self.are_all_decided();
        let mut finding = finding::describe(&replay, &run, episode.as_ref(), is_complete);
        (finding.round, finding.found_after_s) = (
            violation.finding.round.clone(),
            violation.finding.found_after_s,
        );
        finding.run = search.relative(run.folder.path());
        finding.spec =
            search.write_finding_specs(&replay, &violation.round, &run, episode.as_ref())?;
        finding.is_reproduced = true;

        // The control runs only affect the report. The spec keeps its crash point, where the violation is most likely.
        if let Some(untargeted) = replay.without_points() {
            let attempts = self.attempts.len();
            let fails = self
                .first_failing(vec![untargeted], VARIANT_BUDGET)
                .await?
                .is_some();
            let has_passed = self
                .attempts
                .get(attempts)
                .is_some_and(|control| !control.is_undecided);
            finding.needs_point = (fails || has_passed).then_some(!fails);
        } else if finding.site.is_none() {
            finding.needs_point = Some(false);
        }
        if finding.needs_point == Some(false)
            && !replay.scenario.is_empty()
            && let Some(control) = self
                .first_failing(vec![Replay::without_faults()], VARIANT_BUDGET)
                .await?
        {
            (finding.conditions, finding.missing_sync) = (control.replay.conditions(), None);
        }
        Ok(finding)
    }

    /// Returns whether every variant since the last one that failed has really been tried.
    fn are_all_decided(&self) -> bool {
        let mut since_failure = self
            .attempts
            .iter()
            .rev()
            .take_while(|attempt| !attempt.failed);
        since_failure.all(|attempt| !attempt.is_undecided)
    }

    /// Runs variants until one shows a symptom of the violation.
    async fn first_failing(
        &mut self,
        variants: Vec<Variant>,
        (time, repetitions): (Duration, u32),
    ) -> Result<Option<Failing>> {
        let (search, session, violation) = (self.search, self.search.session, self.violation);
        for Variant { change, replay } in variants {
            if session.interrupt().happened() {
                break;
            }
            session.progress().phase("reduce", &change);
            let mut attempt = Attempt::default();
            attempt.change = change;
            let repetitions = repetitions.max(3 * self.repetitions_needed);
            let (run, mut episodes) = match self
                .attempt(&replay, &attempt.change, time, repetitions)
                .await
            {
                Ok(attempted) => attempted,
                Err(failure) => {
                    session
                        .progress()
                        .note(&format!("cannot try {}: {failure}", attempt.change));
                    attempt.is_undecided = true;
                    self.attempts.push(attempt);
                    continue;
                }
            };
            let mut symptoms = outcome::symptoms(&run.results).into_iter();
            attempt.failed = symptoms.any(|(symptom, _)| violation.symptoms.contains(&symptom));
            let culprit = outcome::suspects(&run, &episodes).last().copied();
            episodes.truncate(culprit.map_or(episodes.len(), |culprit| culprit + 1));
            let completed = episodes
                .iter()
                .filter(|episode| episode.abandoned.is_none());
            attempt.repetitions = completed.count() as u32;
            let is_exercised = attempt.repetitions > 0 || replay.scenario.is_empty();
            attempt.is_undecided = !attempt.failed
                && (!is_exercised || outcome::undecided_check(&run.results).is_some());
            attempt.run = search.relative(run.folder.path());
            if attempt.failed {
                self.repetitions_needed = attempt.repetitions.min(CONFIRMATION_BUDGET.1);
                self.attempts.push(attempt);
                let episode = episodes.pop();
                return Ok(Some(Failing {
                    replay,
                    run,
                    episode,
                }));
            }
            // A run that was cut short has not shown that its variant passes.
            self.attempts
                .extend((!session.interrupt().happened()).then_some(attempt));
            remove_data(run.folder.path())?;
        }
        Ok(None)
    }

    /// Repeats a replay on a fresh cluster.
    async fn attempt(
        &self,
        replay: &Replay,
        change: &str,
        time: Duration,
        repetitions: u32,
    ) -> Result<(CheckedRun, Vec<Episode>)> {
        let (search, violation) = (self.search, self.violation);
        let seed = workloads::seed::derive(violation.seed, change) % 1_000_000_000;
        let file = search.store.path().join(ATTEMPT_SCENARIO);
        let spec = replay.spec(
            &violation.round,
            &file.display().to_string(),
            time,
            repetitions,
        );
        if replay.scenario.is_empty() {
            return Ok((search.run_once(spec, seed, None).await?, Vec::new()));
        }
        std::fs::write(&file, replay.scenario.to_yaml()).harness_at(&file)?;
        let explorer = Arc::new(Explorer::repeating(replay.scenario.clone()));
        let run = search.run_once(spec, seed, Some(explorer.clone())).await;
        std::fs::remove_file(&file).harness_at(&file)?;
        Ok((run?, explorer.episodes()))
    }
}
