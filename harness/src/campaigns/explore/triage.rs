//! Records violations, recognizes known findings and repeats among them, and schedules the reduction of the others.
//!
//! A reduction takes several runs, and one bug can appear at many points. During the search, reductions therefore get
//! only a share of the time. The first finding of a symptom in a phase has priority, and is reduced after the search if
//! necessary.

use super::known::matching::{self, Match};
use super::known::{self, trade_offs};
use super::reduce::CONFIRMATION_BUDGET;
use super::replay::Replay;
use super::search::Search;
use super::{cause, finding, variation};
use crate::exit::Result;
use crate::run::evaluation::CheckedRun;
use crate::run_store::remove_data;
use crate::spec::{Setting, TestSpec};
use nemesis::explore::Episode;
use results::explore::{Cause, Entry, FailureRate, Finding, FindingState, Round};
use std::time::{Duration, Instant};
use testbed::disk::Point;

/// Maximum share of the elapsed time that reductions may take. A finding that resembles a reduced one gets half of it.
const MAX_SHARE: f64 = 0.35;
/// Minimum time after the search during which reductions may still start. The limit is half of the search's duration if
/// that is longer.
const MIN_OVERTIME: Duration = Duration::from_secs(120);

/// A finding that has not been reduced.
pub(super) struct Violation {
    pub finding: Finding,
    pub round: TestSpec,
    pub seed: u64,
    /// The episodes that may have caused it, the most likely last.
    pub suspects: Vec<Episode>,
    /// The known finding whose reproducer it is from.
    pub reproduces: Option<String>,
    /// The known findings whose controls have not confirmed a match.
    pub refuted: Vec<String>,
    /// The points after which the disks of its round have synced for the store. So do those of its reduction.
    pub syncs: Vec<Point>,
    /// A longer snapshot interval, if its round has drawn one of the shortest.
    pub longer_interval: Option<(String, Setting)>,
    /// No further run of its reduction begins after this time.
    pub deadline: Option<Instant>,
    expected_reduction: Duration,
}

impl Violation {
    pub fn new(finding: Finding, round: TestSpec, suspects: Vec<Episode>) -> Self {
        Self {
            finding,
            round,
            seed: 0,
            suspects,
            reproduces: None,
            refuted: Vec::new(),
            syncs: Vec::new(),
            longer_interval: None,
            deadline: None,
            expected_reduction: Duration::ZERO,
        }
    }

    /// Returns whether this violation duplicates a known finding. If any injection of its last episode matches, it
    /// adopts that finding's site.
    fn duplicates(&mut self, known: &Finding) -> bool {
        let point = known.site.as_ref().map(|site| site.point.clone());
        let mut hits = self
            .suspects
            .last()
            .into_iter()
            .flat_map(|episode| &episode.hits);
        if known.symptom == self.finding.symptom
            && hits.any(|hit| Some(hit.site.point.to_string()) == point)
        {
            self.finding.site.clone_from(&known.site);
        }
        known.is_like(&self.finding)
    }
}

/// The time that an exploration has used, from which it decides what to reduce.
struct Budget {
    elapsed: Duration,
    limit: Duration,
    /// The share of `elapsed` that reductions have had.
    reducing: Duration,
    /// The number of jobs that share the machine.
    jobs: u32,
    has_reduced: bool,
    is_search_over: bool,
}

impl Budget {
    /// Returns the index of the violation to reduce next. One whose symptom and phase are novel comes first.
    fn next(&self, waiting: &[Violation], reduced: &[Finding]) -> Option<usize> {
        fn class(finding: &Finding) -> (&str, Option<&str>) {
            (
                &finding.symptom,
                finding.site.as_ref().map(|site| &*site.phase),
            )
        }
        let is_novel = |violation: &Violation| {
            reduced
                .iter()
                .all(|known| class(known) != class(&violation.finding))
        };
        (0..waiting.len())
            .filter(|at| self.allows(waiting[*at].expected_reduction, is_novel(&waiting[*at])))
            .min_by_key(|at| !is_novel(&waiting[*at]))
    }

    /// Returns the time at which the reductions after the search end. Only the first of an exploration may take longer.
    fn end(&self) -> Duration {
        self.limit + MIN_OVERTIME.max(self.limit / 2)
    }

    fn allows(&self, reduction: Duration, is_novel: bool) -> bool {
        if self.is_search_over {
            return !self.has_reduced || is_novel && self.elapsed < self.end();
        }
        let share =
            (self.reducing + reduction / self.jobs).div_duration_f64(self.elapsed + reduction);
        share <= MAX_SHARE / if is_novel { 1.0 } else { 2.0 }
    }
}

impl Search<'_> {
    /// Records an invalid round with its finding.
    pub(super) fn record_violation(
        &mut self,
        round: Round,
        checked: &CheckedRun,
        (spec, syncs): (TestSpec, Vec<Point>),
        suspects: Vec<Episode>,
    ) -> Result<()> {
        let last = &suspects[suspects.len().saturating_sub(1)..];
        let replay = Replay::new(last, &spec);
        let mut finding = finding::describe(&replay, checked, last.first(), false);
        (finding.round, finding.run) = (round.run.clone(), round.run.clone());
        // Only a reduction shows which of the round's faults matter.
        finding.conditions = "unknown".into();
        finding.retention.clone_from(&self.short_retention);
        finding.spec = self.launcher.write_finding_specs(
            &replay,
            &spec,
            checked,
            last.first(),
            FailureRate::default(),
        )?;
        finding.cause = Some(cause::from_run(&finding, checked));
        finding.found_after_s = self.began.elapsed().as_secs_f64();
        let first_fault = last.first().and_then(|episode| episode.schedule.first());
        let culprit_start_ms = first_fault.map_or(0, |fault| fault.start_ms);
        let time_to_fail = Duration::from_secs_f64(round.seconds)
            .saturating_sub(Duration::from_millis(culprit_start_ms));
        let violation = Violation {
            seed: round.seed,
            reproduces: round.reproduces.as_ref().map(|run| run.name.clone()),
            syncs,
            longer_interval: (self.drawn_interval)
                .and_then(|interval| variation::longer_interval(&spec, &interval)),
            // The confirmation fails, and typically one variant does too. The others pass quickly.
            expected_reduction: 2 * time_to_fail + CONFIRMATION_BUDGET.0,
            ..Violation::new(finding, spec, suspects)
        };
        // It counts as new until it is identified, in case this process is killed.
        self.append(Entry::Finding(Box::new(violation.finding.clone())))?;
        self.append(Entry::Round(round))?;
        match trade_offs::explaining(&self.trade_offs, &checked.recorded, &checked.results) {
            Some(name) => {
                let mut cause = Cause::default();
                cause.scenario.clone_from(&violation.finding.scenario);
                self.record_known(violation.finding, name, cause)
            }
            None => {
                self.unidentified.push(violation);
                Ok(())
            }
        }
    }

    /// Sorts the waiting violations into known and new ones, up to the first whose match needs a control.
    pub(super) fn identify(&mut self) -> Result<Option<(Violation, Match)>> {
        while !self.unidentified.is_empty() {
            let violation = self.unidentified.remove(0);
            let mut present = known::present(&self.summary);
            // A reproducer that fails shows its bug, whatever was believed.
            let own = (self.summary.exploration.known.iter())
                .find(|known| violation.reproduces.as_ref() == Some(&known.name));
            present.extend(own.map(|known| known::Present {
                known,
                causes: vec![&known.matches],
            }));
            match matching::find(&violation, &present, &self.summary.sites) {
                Some(found) if found.control.is_some() => return Ok(Some((violation, found))),
                Some(found) => self.record_known(violation.finding, found.name, found.cause)?,
                None => self.record_new(violation)?,
            }
        }
        Ok(None)
    }

    pub(super) fn record_known(
        &mut self,
        mut finding: Finding,
        name: String,
        cause: Cause,
    ) -> Result<()> {
        let note = format!(
            "known after {:.0} s, as {name}: {}",
            finding.found_after_s, finding.reason
        );
        self.launcher.session.progress().note(&note);
        remove_data(&self.launcher.store.path().join(&finding.round))?;
        (finding.known, finding.cause) = (Some(name), Some(cause));
        self.append(Entry::Finding(Box::new(finding)))
    }

    /// Announces a violation that matches no known finding, and queues its reduction.
    fn record_new(&mut self, mut violation: Violation) -> Result<()> {
        let round = violation.finding.round.clone();
        let mut others = self
            .summary
            .findings
            .iter()
            .filter(|other| other.finding.round != round);
        let is_repeat = others.any(|other| violation.duplicates(&other.finding));
        let finding = &violation.finding;
        self.launcher.session.progress().note(&format!(
            "violation{} after {:.0} s{}: {}",
            if is_repeat { " again" } else { "" },
            finding.found_after_s,
            (finding.scenario.as_ref())
                .map_or(String::new(), |name| format!(", in the scenario {name}")),
            finding.reason
        ));
        if is_repeat {
            self.append(Entry::Finding(Box::new(finding.clone())))?;
            remove_data(&self.launcher.store.path().join(round))?;
        }
        self.unreduced
            .extend(self.header.reduces.then_some(violation));
        Ok(())
    }

    /// Records a reduced finding. It is known if it has the cause of a known finding, and so are the repeats that wait.
    pub(super) fn record_reduced(&mut self, finding: Finding) -> Result<()> {
        let cause = finding.cause.clone().filter(|_| finding.is_reproduced);
        let same = cause.and_then(|cause| {
            let mut known = self.header.known.iter();
            let same = known.find(|known| {
                !self.has_just_passed(&known.name) && known.matches.is_same(&cause)
            })?;
            Some((same.name.clone(), cause))
        });
        let Some((name, cause)) = same else {
            return self.append(Entry::Finding(Box::new(finding)));
        };
        for mut violation in std::mem::take(&mut self.unreduced) {
            let is_alike = (violation.finding.cause.iter())
                .any(|own| own.shared_messages(&cause).next().is_some());
            if is_alike && finding.needs_point == Some(true) && violation.duplicates(&finding) {
                self.record_known(violation.finding, name.clone(), cause.clone())?;
            } else {
                self.unreduced.push(violation);
            }
        }
        self.record_known(finding, name, cause)
    }

    /// Returns whether this exploration has found a known finding to be fixed. What resembles it is then another bug.
    fn has_just_passed(&self, name: &str) -> bool {
        self.summary.statuses.iter().any(|status| {
            (&*status.name, status.state) == (name, FindingState::Fixed)
                && status.since.time == self.header.started
        })
    }

    /// Returns the next finding to reduce, if the time allows one.
    pub(super) fn next_to_reduce(
        &mut self,
        jobs: usize,
        is_search_over: bool,
    ) -> Option<Violation> {
        if self.unreduced.is_empty() || self.launcher.session.interrupt().happened() {
            return None;
        }
        let summary = &self.summary;
        let shares = summary
            .rounds
            .iter()
            .map(|round| round.share_s.unwrap_or(round.seconds));
        let budget = Budget {
            elapsed: self.began.elapsed(),
            limit: Duration::from_secs_f64(self.header.time_s),
            reducing: Duration::from_secs_f64((summary.seconds - shares.sum::<f64>()).max(0.0)),
            jobs: jobs as u32,
            has_reduced: (summary.findings.iter())
                .any(|merged| !merged.finding.attempts.is_empty()),
            is_search_over,
        };
        let next = budget.next(&self.unreduced, &self.reduced())?;
        Some(Violation {
            deadline: budget.has_reduced.then(|| self.began + budget.end()),
            ..self.unreduced.remove(next)
        })
    }

    /// Records the waiting violations that a reduced finding explains, which need no reduction of their own.
    pub(super) fn merge_duplicates(&mut self) -> Result<()> {
        let reduced = self.reduced();
        for mut violation in std::mem::take(&mut self.unreduced) {
            if reduced.iter().any(|known| violation.duplicates(known)) {
                self.append(Entry::Finding(Box::new(violation.finding)))?;
            } else {
                self.unreduced.push(violation);
            }
        }
        Ok(())
    }

    fn reduced(&self) -> Vec<Finding> {
        let findings = self.summary.findings.iter().map(|merged| &merged.finding);
        findings
            .filter(|known| known.is_reproduced)
            .cloned()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::explore::Site;

    fn violation(symptom: &str, point: &str) -> Violation {
        let mut finding = Finding::default();
        (finding.symptom, finding.site) =
            (symptom.into(), Some(Site::new("steady", "leader", point)));
        Violation {
            expected_reduction: Duration::from_secs(60),
            ..Violation::new(finding, TestSpec::default(), Vec::new())
        }
    }

    #[test]
    fn reductions_get_a_share_of_the_time_and_novel_findings_come_first() {
        let reduced = [violation("crash", "a").finding];
        let waiting = [violation("crash", "b"), violation("wrong-data", "c")];
        for (elapsed_s, is_search_over, has_reduced, candidates, expected) in [
            (100, false, true, 2, None),
            (120, false, true, 2, Some(1)),
            (120, false, true, 1, None),
            (400, false, true, 1, Some(0)),
            (400, false, true, 2, Some(1)),
            (600, true, true, 1, None),
            (899, true, true, 2, Some(1)),
            (900, true, true, 2, None),
            (2_000, true, false, 1, Some(0)),
        ] {
            let elapsed = Duration::from_secs(elapsed_s);
            let budget = Budget {
                elapsed,
                limit: Duration::from_secs(600),
                reducing: Duration::ZERO,
                jobs: 1,
                has_reduced,
                is_search_over,
            };
            assert_eq!(
                budget.next(&waiting[..candidates], &reduced),
                expected,
                "{elapsed_s} s"
            );
        }
    }

    #[test]
    fn a_violation_is_known_only_by_both_its_symptom_and_its_point() {
        let known = violation("crash", "a").finding;
        for (symptom, point, expected) in [
            ("crash", "a", true),
            ("crash", "b", false),
            ("wrong-data", "a", false),
        ] {
            assert_eq!(violation(symptom, point).duplicates(&known), expected);
        }
    }
}
