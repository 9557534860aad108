//! Repeats variants of a violation on fresh clusters, and decides what each has shown.

use super::known::trade_offs;
use super::replay::{Replay, Variant};
use super::search::Launcher;
use super::violation::Violation;
use super::{cause, outcome};
use crate::exit::{At as _, Result};
use crate::run::checks::evaluation::CheckedRun;
use crate::run::checks::machine_failure;
use crate::run_store::remove_data;
use crate::series::reducer::Outcome;
use checker::Validity;
use nemesis::explore::{Avoided, Episode, Explorer};
use results::explore::{Attempt, Observation, kinds};
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::TradeOff;

/// A variant passes after this many times the repetitions that a failure has taken on average. One that fails as often as those
/// would pass with a chance of 2 % at most.
const PASSES_PER_FAILURE: u32 = 4;
/// The lower limit allows for steps that fail half of the time, and happen to have failed at once.
pub(super) const MIN_REPETITIONS: u32 = 5;
pub(super) const MAX_REPETITIONS: u32 = 25;
/// A violation that took less than this to show may have been lucky, so the load alone gets up to twice as long.
const SHORT_LOAD: Duration = Duration::from_secs(20);
/// A run without steps lasts this long for each repetition, and at least as long as the violation took to show.
const LOAD_PER_REPETITION: Duration = Duration::from_secs(1);
/// Limits of the duration of one run.
const MIN_TIME: Duration = Duration::from_secs(4);
const MAX_TIME: Duration = Duration::from_secs(180);
/// A run may take this long after the deadline to finish its last repetition, or the proof of a failure.
const OVERTIME: Duration = Duration::from_secs(15);

/// A replay, with the run and the episode in which it has failed.
pub(super) struct Failing {
    pub replay: Replay,
    pub run: CheckedRun,
    pub episode: Option<Episode>,
    pub repetitions: u32,
}

pub(super) enum Trial {
    Failed(Box<Failing>),
    Passed,
    Undecided,
}

impl Trial {
    pub fn has_passed(&self) -> Option<bool> {
        match self {
            Self::Failed(_) => Some(false),
            Self::Passed => Some(true),
            Self::Undecided => None,
        }
    }

    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Failed(_) => Outcome::Failed,
            Self::Passed => Outcome::Passed,
            Self::Undecided => Outcome::Undecided,
        }
    }
}

/// The runs of one violation. They are recorded as the attempts of its finding.
pub(super) struct Trials<'a> {
    pub launcher: &'a Launcher<'a>,
    pub violation: Violation,
    /// How the violation has shown, in all runs so far.
    pub seen: Observation,
    /// The different failures that they have met.
    pub others: Vec<Violation>,
    trade_offs: Vec<TradeOff>,
    deadline: Instant,
    /// Whether the deadline or an interrupt has prevented or ended a run.
    pub is_cut_short: bool,
}

impl<'a> Trials<'a> {
    pub fn new(
        launcher: &'a Launcher<'a>,
        violation: Violation,
        trade_offs: Vec<TradeOff>,
        deadline: Instant,
    ) -> Self {
        Self {
            launcher,
            seen: violation.finding.observation.clone().unwrap_or_default(),
            violation,
            others: Vec::new(),
            trade_offs,
            deadline,
            is_cut_short: false,
        }
    }

    /// Returns whether the variant with this change has passed.
    pub fn has_passed(&self, change: &str) -> bool {
        let attempts = &self.violation.finding.attempts;
        // A run without steps counts no repetitions.
        let is_conclusive = |attempt: &Attempt| {
            !attempt.is_undecided && !(1..MIN_REPETITIONS).contains(&attempt.repetitions)
        };
        attempts
            .iter()
            .any(|attempt| attempt.change == change && !attempt.failed && is_conclusive(attempt))
    }

    /// Returns whether the variant with this change has failed in an earlier turn.
    pub fn has_failed(&self, change: &str) -> bool {
        let mut attempts = self.violation.finding.attempts.iter();
        attempts.any(|attempt| attempt.change == change && attempt.failed)
    }

    fn load_time(&self, repetitions: u32) -> Duration {
        let time_to_failure = Duration::from_millis(self.seen.load_ms).min(MAX_TIME);
        let with_margin = SHORT_LOAD.min(2 * time_to_failure).max(time_to_failure);
        with_margin.max(LOAD_PER_REPETITION * repetitions)
    }

    /// Returns whether a run without steps leaves half of the turn to the steps.
    pub fn has_time_for_load_alone(&self) -> bool {
        Instant::now() + 2 * (self.load_time(MIN_REPETITIONS) + MIN_TIME) <= self.deadline
    }

    /// Repeats a variant until it fails, or has passed too often for that to be luck.
    pub async fn decide(&mut self, variant: Variant) -> Result<Trial> {
        if self.has_passed(&variant.change) {
            return Ok(Trial::Passed);
        }
        let repetitions = repetitions_for_pass(&self.violation.finding.attempts);
        self.repeat(variant, repetitions, MAX_TIME).await
    }

    /// Repeats a variant on one cluster, and records that as an attempt unless it is cut short.
    pub async fn repeat(
        &mut self,
        variant: Variant,
        repetitions: u32,
        max_time: Duration,
    ) -> Result<Trial> {
        let Variant { change, replay } = variant;
        let session = self.launcher.session;
        let remaining = self.deadline.saturating_duration_since(Instant::now());
        let load_alone = replay
            .scenario
            .is_empty()
            .then(|| self.load_time(repetitions));
        self.is_cut_short |=
            session.interrupt().happened() || remaining < load_alone.unwrap_or(MIN_TIME);
        if self.is_cut_short {
            return Ok(Trial::Undecided);
        }
        session.progress().phase("reduce", &change);
        let time = load_alone.unwrap_or(max_time.min(remaining));
        let mut attempt = Attempt::default();
        let trial = match self.run(&replay, &change, time, repetitions).await {
            // The machine has decided nothing about this change, so a later turn tries it again.
            Ok((run, _)) if machine_failure::hiding_violation(&run.results).is_some() => {
                self.is_cut_short = true;
                remove_data(run.directory.path())?;
                return Ok(Trial::Undecided);
            }
            Err(failure) if failure.machine_failure().is_some() => {
                self.is_cut_short = true;
                return Ok(Trial::Undecided);
            }
            Ok((run, episodes)) => {
                self.evaluate(replay, run, episodes, repetitions, &mut attempt)?
            }
            Err(failure) => {
                session
                    .progress()
                    .note(&format!("cannot try {change}: {failure}"));
                Trial::Undecided
            }
        };
        attempt.change = change;
        attempt.failed = trial.outcome() == Outcome::Failed;
        attempt.is_undecided = trial.outcome() == Outcome::Undecided;
        let has_run_out = attempt.is_undecided && Instant::now() >= self.deadline;
        self.is_cut_short = has_run_out || !attempt.failed && session.interrupt().happened();
        if self.is_cut_short {
            return Ok(Trial::Undecided);
        }
        let repetitions = record(&mut self.violation.finding.attempts, attempt);
        Ok(match trial {
            Trial::Failed(failing) => Trial::Failed(Box::new(Failing {
                repetitions,
                ..*failing
            })),
            other => other,
        })
    }

    fn evaluate(
        &mut self,
        mut replay: Replay,
        run: CheckedRun,
        mut episodes: Vec<Episode>,
        wanted: u32,
        attempt: &mut Attempt,
    ) -> Result<Trial> {
        let culprit = outcome::suspects(&run, &episodes, &self.trade_offs)
            .last()
            .copied();
        let episode = culprit.and_then(|culprit| episodes.drain(culprit..).next());
        let completed = episodes
            .iter()
            .filter(|episode| episode.abandoned.is_none());
        attempt.repetitions = completed.chain(&episode).count() as u32;
        attempt.run = self.launcher.relative(run.directory.path());
        if run.results.valid != Validity::Invalid {
            remove_data(run.directory.path())?;
            let is_exercised = attempt.repetitions >= wanted || replay.scenario.is_empty();
            let is_checked = outcome::undecided_check(&run.results).is_none();
            return Ok(if is_exercised && is_checked {
                Trial::Passed
            } else {
                Trial::Undecided
            });
        }
        let mut violations = cause::violations(run);
        // Otherwise a finding that includes a stale read could be reduced to the steps of a documented one.
        let is_same = |run: &CheckedRun| {
            trade_offs::explaining(&self.trade_offs, &run.recorded, &run.results).is_none()
                && self.seen.recurs_in(&cause::signs(&run.results))
        };
        let same = violations.iter().position(is_same);
        for position in (0..violations.len()).filter(|position| Some(*position) != same) {
            // Lateness is only proved by a round, which is repeated alone if the machine was busy.
            if !machine_failure::is_only_late(&violations[position].results) {
                self.others.push(Violation::new(
                    self.launcher,
                    (&violations, position),
                    self.violation.setup.for_replay(&replay),
                    Vec::from_iter(episode.clone()),
                    &self.trade_offs,
                )?);
            }
        }
        let Some(run) = same.map(|position| violations.swap_remove(position)) else {
            attempt.other_failure = Some(cause::signs(&violations[0].results).signs().title());
            // It has ended early, and might have gone on to fail in the same way.
            return Ok(Trial::Undecided);
        };
        let shown = cause::signs(&run.results);
        for (all, own) in [
            (&mut self.seen.kinds, shown.kinds),
            (&mut self.seen.errors, shown.errors),
            (&mut self.seen.differs, shown.differs),
        ] {
            let new = Vec::from_iter(own.into_iter().filter(|each| !all.contains(each)));
            all.extend(new);
        }
        // The fields only identify a divergence that has no other sign.
        if self.seen.kinds != [kinds::DIVERGED] {
            self.seen.differs.clear();
        }
        if let (Some(0), Some(first)) = (culprit, &episode) {
            replay.keep_steps_taken_by(first);
        }
        Ok(Trial::Failed(Box::new(Failing {
            replay,
            run,
            episode,
            repetitions: attempt.repetitions,
        })))
    }

    async fn run(
        &self,
        replay: &Replay,
        change: &str,
        time: Duration,
        repetitions: u32,
    ) -> Result<(CheckedRun, Vec<Episode>)> {
        let Violation { finding, setup, .. } = &self.violation;
        let seed =
            workloads::seed::derive(finding.turns.into(), &format!("{} {change}", finding.round))
                % 1_000_000_000;
        // Each run keeps a copy of this file.
        let file = self
            .launcher
            .store
            .path()
            .join(&finding.run)
            .join("attempt.yaml");
        let spec = replay.spec(&setup.spec, &file.display().to_string(), time, 0);
        if replay.scenario.is_empty() {
            return Ok((
                self.launcher
                    .run_once(spec, seed, None, self.deadline + OVERTIME)
                    .await?,
                Vec::new(),
            ));
        }
        std::fs::write(&file, replay.scenario.to_yaml()).harness_at(&file)?;
        let explorer = Arc::new(Explorer::repeating(replay.scenario.clone()));
        let syncs = setup.for_replay(replay).syncs;
        explorer.avoid(Avoided {
            syncs,
            ..Avoided::default()
        });
        explorer.limit_repetitions(repetitions);
        let run = self
            .launcher
            .run_once(spec, seed, Some(explorer.clone()), self.deadline + OVERTIME)
            .await;
        std::fs::remove_file(&file).harness_at(&file)?;
        Ok((run?, explorer.episodes()))
    }
}

/// Adds an attempt in place of an earlier one with the same change. Returns their repetitions since the last failure.
fn record(attempts: &mut Vec<Attempt>, mut attempt: Attempt) -> u32 {
    if let Some(index) = attempts
        .iter()
        .position(|earlier| earlier.change == attempt.change && !earlier.failed)
    {
        attempt.repetitions += attempts.remove(index).repetitions;
    }
    let repetitions = attempt.repetitions;
    attempts.push(attempt);
    repetitions
}

fn repetitions_for_pass(attempts: &[Attempt]) -> u32 {
    let failures = attempts.iter().filter(|attempt| attempt.failed);
    let count = failures.clone().count().max(1) as u32;
    let repetitions: u32 = failures.map(|attempt| attempt.repetitions).sum();
    (PASSES_PER_FAILURE * repetitions)
        .div_ceil(count)
        .clamp(MIN_REPETITIONS, MAX_REPETITIONS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rarer_a_failure_is_the_more_passes_a_variant_needs() {
        let mut attempts = Vec::new();
        for (change, repetitions, failed, listed, needed) in [
            ("a", 1, true, 1, 5),
            ("b", 5, false, 2, 5),
            ("b", 2, true, 2, 16),
            ("c", 25, true, 3, 25),
        ] {
            let attempt = serde_json::json!({"change": change, "repetitions": repetitions, "failed": failed, "run": ""});
            record(&mut attempts, serde_json::from_value(attempt).unwrap());
            assert_eq!(
                (attempts.len(), repetitions_for_pass(&attempts)),
                (listed, needed)
            );
        }
    }
}
