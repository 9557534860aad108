//! Reduces a violation to a finding by repeating the suspect episode on fresh clusters, with one condition relaxed each
//! time.
//!
//! A round has many faults, so its last episode is only a suspect. It becomes the cause when it fails again alone. Likewise, a
//! sync is called missing only if a run in which nothing but that loss differed has passed.

use super::scenario::{Scenario, Variant};
use super::triage::Violation;
use super::{Search, finding, outcome};
use crate::exit::{At as _, Result};
use crate::run::evaluation::CheckedRun;
use crate::run_store::remove_data;
use crate::spec::Spec;
use results::explore::{Attempt, Finding};
use std::time::{Duration, Instant};

/// The duration and the number of repetitions for confirming a scenario, for trying a variant, and for the spec of a
/// finding. A run stops at its first violation, so the budget of a finding can be generous.
const CONFIRMATION_BUDGET: (Duration, u32) = (Duration::from_secs(15), 5);
const VARIANT_BUDGET: (Duration, u32) = (Duration::from_secs(8), 3);
const FINDING_BUDGET: (Duration, u32) = (Duration::from_secs(60), 20);

/// A scenario, and a run in which it has failed.
type Failing = (Scenario, CheckedRun);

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
        scenario: Scenario::new(episodes, violation.round.filesystem()),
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
    /// Writes the spec that repeats a scenario into the directory of the run in which it failed, and returns its path.
    pub(super) fn write_finding_spec(
        &self,
        scenario: &Scenario,
        round: &Spec,
        failed: &CheckedRun,
    ) -> Result<String> {
        let (spec, _) = scenario.spec(round, FINDING_BUDGET.0, FINDING_BUDGET.1);
        let path = failed.folder.path().join("finding.yaml");
        std::fs::write(&path, serde_yaml::to_string(&spec)?).harness_at(&path)?;
        Ok(self.relative(&path))
    }
}

impl Reduction<'_> {
    async fn simplify(&mut self, mut failing: Failing) -> Result<Finding> {
        let (search, violation) = (self.search, self.violation);
        for variants in [
            Scenario::shorter,
            Scenario::without_network_faults,
            Scenario::milder,
        ] {
            failing = self
                .first_failing(variants(&failing.0), VARIANT_BUDGET)
                .await?
                .unwrap_or(failing);
        }
        let ((scenario, failed), is_complete) =
            (failing, || !search.session.interrupt().happened());
        let mut finding = finding::describe(&scenario, &failed, is_complete());
        (finding.round, finding.found_after_s) = (
            violation.finding.round.clone(),
            violation.finding.found_after_s,
        );
        finding.run = search.relative(failed.folder.path());
        finding.spec = search.write_finding_spec(&scenario, &violation.round, &failed)?;
        finding.is_reproduced = true;

        // The control runs only affect the report. The spec keeps its crash point, where the violation is most likely.
        if let Some(untargeted) = scenario.without_points() {
            let fails = self
                .first_failing(vec![untargeted], VARIANT_BUDGET)
                .await?
                .is_some();
            finding.needs_point = (fails || is_complete()).then_some(!fails);
        } else if finding.site.is_none() {
            finding.needs_point = Some(false);
        }
        if finding.needs_point == Some(false)
            && !scenario.steps.is_empty()
            && let Some((control, _)) = self
                .first_failing(vec![scenario.without_faults()], VARIANT_BUDGET)
                .await?
        {
            (finding.conditions, finding.missing_sync) = (control.conditions(), None);
        }
        Ok(finding)
    }

    /// Runs variants until one shows a symptom of the violation.
    async fn first_failing(
        &mut self,
        variants: Vec<Variant>,
        (time, repetitions): (Duration, u32),
    ) -> Result<Option<Failing>> {
        let (search, session, violation) = (self.search, self.search.session, self.violation);
        for Variant { change, scenario } in variants {
            if session.interrupt().happened() {
                break;
            }
            session.progress().phase("reduce", &change);
            let (spec, _) = scenario.spec(
                &violation.round,
                time,
                repetitions.max(3 * self.repetitions_needed),
            );
            let seed = workloads::seed::derive(violation.seed, &change) % 1_000_000_000;
            let checked = match search.run_once(spec, seed, None).await {
                Ok(checked) => checked,
                Err(failure) => {
                    session
                        .progress()
                        .note(&format!("cannot try {change}: {failure}"));
                    continue;
                }
            };
            let mut symptoms = outcome::symptoms(&checked.results).into_iter();
            let has_failed = symptoms.any(|(symptom, _)| violation.symptoms.contains(&symptom));
            let repetitions = finding::repetitions(&scenario, &checked);
            let mut attempt = Attempt::default();
            (attempt.change, attempt.run) = (change, search.relative(checked.folder.path()));
            (attempt.failed, attempt.repetitions) = (has_failed, repetitions);
            // A run that was cut short has not shown that its variant passes.
            self.attempts
                .extend((has_failed || !session.interrupt().happened()).then_some(attempt));
            if has_failed {
                self.repetitions_needed = repetitions.min(CONFIRMATION_BUDGET.1);
                return Ok(Some((scenario, checked)));
            }
            remove_data(checked.folder.path())?;
        }
        Ok(None)
    }
}
