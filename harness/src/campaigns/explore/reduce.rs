//! Reduces a violation to a finding: repeats the suspected episode on fresh clusters, with one thing milder each time.
//!
//! A round has many faults, so its last episode is only a suspect. It becomes the cause when it fails again alone. Likewise, a
//! sync is called missing only if a run in which nothing but that loss differed has passed.

use super::scenario::{Scenario, Variant};
use super::{Search, finding, outcome};
use crate::exit::{At as _, Result};
use crate::run::judge::Judged;
use crate::run_store::remove_data;
use crate::spec::Spec;
use nemesis::explore::Episode;
use results::explore::{Attempt, Entry, Finding, Round, Summary};
use std::time::{Duration, Instant};

/// How long and how often a scenario is repeated: to confirm it, to try a variant, and in the spec of a finding. Runs end at
/// their first violation, so the last is generous.
const CONFIRMATION: (Duration, u32) = (Duration::from_secs(15), 5);
const VARIANT: (Duration, u32) = (Duration::from_secs(8), 3);
const REPETITION: (Duration, u32) = (Duration::from_secs(60), 20);

/// The share of an exploration's time beyond which no further reduction begins: of a finding that resembles a reduced one,
/// and of any.
const MAX_REDUCTION_SHARE: f64 = 0.2;
const MAX_NOVEL_REDUCTION_SHARE: f64 = 0.5;

/// The simplest scenario that is known to fail, and the run that shows it.
struct Reduction<'a> {
    search: &'a Search<'a>,
    round: &'a Spec,
    symptoms: Vec<&'static str>,
    scenario: Scenario,
    failed: Judged,
    attempts: Vec<Attempt>,
    /// After how many repetitions the scenario failed. A variant gets several times as many.
    repetitions_needed: u32,
}

impl Search<'_> {
    /// Records an invalid round with its finding, and reduces that unless it is known. The last of the `suspects` is the most
    /// likely.
    pub(super) async fn investigate(
        &mut self,
        round: Round,
        judged: Judged,
        spec: &Spec,
        suspects: &[&Episode],
        before: &Summary,
    ) -> Result<()> {
        let (began, progress) = (Instant::now(), self.session.progress());
        let scenario = Scenario::new(
            &suspects[suspects.len().saturating_sub(1)..],
            spec.filesystem(),
        );
        let mut first = finding::describe(&scenario, &judged, false);
        (first.round, first.run) = (round.run.clone(), round.run.clone());
        first.spec = self.relative(&judged.folder.spec());
        first.found_after_s = self.began.elapsed().as_secs_f64();
        let known = before
            .findings
            .iter()
            .map(|merged| &merged.finding)
            .find(|known| {
                let is_at = |site| {
                    known
                        .site
                        .as_ref()
                        .is_some_and(|known| known.point == outcome::site(site).point)
                };
                known.is_like(&first)
                    || known.symptom == first.symptom && scenario.hits().any(|hit| is_at(&hit.site))
            });
        if let Some(known) = known.filter(|known| !known.is_like(&first)) {
            first.site.clone_from(&known.site);
        }
        self.append(Entry::Finding(Box::new(first.clone())))?;
        self.append(Entry::Round(round))?;
        let after = first
            .steps
            .last()
            .map(|step| format!(" ({step})"))
            .unwrap_or_default();
        let again = if known.is_some() { " again" } else { "" };
        progress.note(&format!(
            "violation{again} after {:.0} s{after}: {}",
            first.found_after_s, first.reason
        ));
        if known.is_some_and(|known| known.is_reproduced) {
            return remove_data(judged.folder.path());
        }
        if !self.header.reduces || !self.is_worth_reducing(&first, before) {
            first.spec = self.keep_spec(&scenario, spec, &judged)?;
            return self.append(Entry::Finding(Box::new(first)));
        }
        let reduction = Reduction {
            search: self,
            round: spec,
            symptoms: outcome::symptoms(&judged.results)
                .into_iter()
                .map(|(symptom, _)| symptom)
                .collect(),
            scenario,
            failed: judged,
            attempts: Vec::new(),
            repetitions_needed: 0,
        };
        let mut reduced = reduction.run(suspects, first).await?;
        reduced.reduction_s = began.elapsed().as_secs_f64();
        self.append(Entry::Finding(Box::new(reduced)))
    }

    /// One bug can show at many points. Findings are therefore reduced only while that leaves enough time to the search,
    /// and the first of a symptom in a phase has priority.
    fn is_worth_reducing(&self, finding: &Finding, before: &Summary) -> bool {
        let class = |finding: &Finding| {
            (
                finding.symptom.clone(),
                finding.site.as_ref().map(|site| site.phase.clone()),
            )
        };
        let known = || before.findings.iter().map(|merged| &merged.finding);
        let is_novel = !known().any(|known| known.is_reproduced && class(known) == class(finding));
        let reducing_s =
            before.seconds - before.rounds.iter().map(|round| round.seconds).sum::<f64>();
        let share = reducing_s / self.began.elapsed().as_secs_f64();
        share
            < if is_novel {
                MAX_NOVEL_REDUCTION_SHARE
            } else {
                MAX_REDUCTION_SHARE
            }
    }

    /// Writes the spec that repeats a scenario into the directory of a run that it failed, and returns its path.
    fn keep_spec(&self, scenario: &Scenario, round: &Spec, failed: &Judged) -> Result<String> {
        let (spec, _) = scenario.spec(round, REPETITION.0, REPETITION.1);
        let path = failed.folder.path().join("finding.yaml");
        std::fs::write(&path, serde_yaml::to_string(&spec)?).harness_at(&path)?;
        Ok(self.relative(&path))
    }
}

impl Reduction<'_> {
    async fn run(mut self, suspects: &[&Episode], first: Finding) -> Result<Finding> {
        let filesystem = self.round.filesystem();
        let candidate = |change: &str, episodes| Variant {
            change: change.to_owned(),
            scenario: Scenario::new(episodes, filesystem),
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
        if !self.adopt_first_failing(candidates, CONFIRMATION).await? {
            let mut unreduced = first;
            unreduced.attempts = self.attempts;
            return Ok(unreduced);
        }
        self.adopt_first_failing(self.scenario.shorter(), VARIANT)
            .await?;
        self.adopt_first_failing(self.scenario.milder(), VARIANT)
            .await?;

        let is_complete = !self.search.session.interrupt().happened();
        let mut finding = finding::describe(&self.scenario, &self.failed, is_complete);
        finding.run = self.search.relative(self.failed.folder.path());
        finding.spec = self
            .search
            .keep_spec(&self.scenario, self.round, &self.failed)?;
        // The controls change what is claimed. The spec keeps its point, at which the violation is most likely.
        let has_point = self.scenario.hits().next().is_some();
        if let Some(anywhere) = self.scenario.without_points() {
            let fails = self.adopt_first_failing(vec![anywhere], VARIANT).await?;
            finding.needs_point =
                (fails || !self.search.session.interrupt().happened()).then_some(!fails);
        } else if !has_point {
            finding.needs_point = Some(false);
        }
        let control = self.scenario.without_faults();
        if finding.needs_point == Some(false)
            && self.adopt_first_failing(vec![control], VARIANT).await?
        {
            (finding.conditions, finding.missing_sync) = (self.scenario.conditions(), None);
        }
        (finding.round, finding.found_after_s) = (first.round, first.found_after_s);
        (finding.is_reproduced, finding.attempts) = (true, self.attempts);
        Ok(finding)
    }

    /// Runs variants until one shows a symptom of the round, and continues with that one. Returns whether any did.
    async fn adopt_first_failing(
        &mut self,
        variants: Vec<Variant>,
        (time, repetitions): (Duration, u32),
    ) -> Result<bool> {
        let (search, session) = (self.search, self.search.session);
        for Variant { change, scenario } in variants {
            if session.interrupt().happened() {
                break;
            }
            session.progress().phase("reduce", &change);
            let (spec, _) = scenario.spec(
                self.round,
                time,
                repetitions.max(3 * self.repetitions_needed),
            );
            let seed = workloads::seed::derive(self.failed.results.seed, &change) % 1_000_000_000;
            let judged = match search.run_once(spec, seed, None).await {
                Ok(judged) => judged,
                Err(failure) => {
                    session
                        .progress()
                        .note(&format!("cannot try {change}: {failure}"));
                    continue;
                }
            };
            let mut attempt = Attempt::default();
            let symptoms = outcome::symptoms(&judged.results);
            attempt.failed = symptoms
                .iter()
                .any(|(symptom, _)| self.symptoms.contains(symptom));
            attempt.repetitions = finding::repetitions(&scenario, &judged);
            (attempt.change, attempt.run) = (change, search.relative(judged.folder.path()));
            let (has_failed, repetitions) = (attempt.failed, attempt.repetitions);
            // A run that was cut short has not shown that its variant passes.
            if has_failed || !session.interrupt().happened() {
                self.attempts.push(attempt);
            }
            if has_failed {
                (self.scenario, self.failed, self.repetitions_needed) =
                    (scenario, judged, repetitions.min(CONFIRMATION.1));
                return Ok(true);
            }
            remove_data(judged.folder.path())?;
        }
        Ok(false)
    }
}
