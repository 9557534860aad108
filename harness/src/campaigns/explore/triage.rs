//! Records violations, recognizes known findings and repeats among them, and schedules the reduction of the others.
//!
//! A reduction takes several runs, and one bug can appear at many points. Reductions therefore get a quarter of the time
//! at most, and `shakedown shrink` does the rest later. The first finding of a symptom in a phase has priority.

use super::known::matching::{self, Control, Match};
use super::known::{self, avoidance, trade_offs};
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

/// Reductions get one part in this many of the time, at most.
const PARTS: u32 = 4;
/// No reduction begins with less time than this, in which it could not even confirm its finding.
const MIN_TIME: Duration = Duration::from_secs(20);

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
    /// No run of its reduction begins that would end after this time.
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
    /// Whether the search has ended before its limit, so that reductions take nothing from it.
    has_answer: bool,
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
        let is_allowed =
            |at: &usize| self.allows(waiting[*at].expected_reduction, is_novel(&waiting[*at]));
        (0..waiting.len())
            .filter(is_allowed)
            .min_by_key(|at| !is_novel(&waiting[*at]))
    }

    /// Returns how long a reduction that begins now may run.
    fn available(&self) -> Duration {
        let remaining = self.limit.saturating_sub(self.elapsed);
        if self.has_answer {
            return remaining;
        }
        remaining.min((self.limit / PARTS).saturating_sub(self.reducing) * self.jobs)
    }

    fn allows(&self, reduction: Duration, is_novel: bool) -> bool {
        if self.available() < MIN_TIME {
            return false;
        }
        if self.has_answer {
            return is_novel;
        }
        // The search comes first, so a reduction waits until it has earned the time, or until the last part.
        let is_earned = self.reducing + reduction / self.jobs <= self.elapsed / PARTS;
        is_earned || self.elapsed >= self.limit - self.limit / PARTS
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
    pub(super) fn identify(&mut self) -> Result<Option<(Violation, Match, Control)>> {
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
            let Some(mut found) = matching::find(&violation, &present, &self.summary.sites) else {
                self.record_new(violation)?;
                continue;
            };
            if let Some(control) = found.control.take() {
                return Ok(Some((violation, found, control)));
            }
            self.record_known(violation.finding, found.name, found.cause)?;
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

    /// Returns the index of the next violation to reduce and the deadline for that, if the time allows one.
    pub(super) fn next_to_reduce(&self, jobs: usize, has_answer: bool) -> Option<(usize, Instant)> {
        if self.unreduced.is_empty() {
            return None;
        }
        let summary = &self.summary;
        let shares = summary
            .rounds
            .iter()
            .map(|round| round.share_s.unwrap_or(round.seconds));
        let budget = Budget {
            elapsed: self.began.elapsed(),
            limit: self.limit(),
            reducing: Duration::from_secs_f64((summary.seconds - shares.sum::<f64>()).max(0.0)),
            jobs: jobs as u32,
            has_answer,
        };
        let next = budget.next(&self.unreduced, &self.reduced())?;
        Some((next, Instant::now() + budget.available()))
    }

    /// Returns the findings whose reductions are missing or unfinished, from the specs that repeat them.
    pub(super) fn stored_violations(&self) -> Result<Vec<Violation>> {
        let mut violations = Vec::new();
        let findings = self.summary.findings.iter().map(|merged| &merged.finding);
        for finding in findings.filter(|finding| finding.awaits_reduction()) {
            let mut spec = TestSpec::read(&self.launcher.store.path().join(&finding.spec))?;
            let mut episode = Episode::default();
            episode.scenario = spec.scenario()?;
            spec.failure_rate = None;
            violations.push(Violation {
                seed: self.header.seed,
                syncs: avoidance::syncs(&avoidance::triggers(&self.summary)),
                longer_interval: (self.drawn_interval)
                    .and_then(|interval| variation::longer_interval(&spec, &interval)),
                ..Violation::new(finding.clone(), spec, vec![episode])
            });
        }
        Ok(violations)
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

    fn budget(elapsed_s: u64, reducing_s: u64, has_answer: bool) -> Budget {
        Budget {
            elapsed: Duration::from_secs(elapsed_s),
            limit: Duration::from_secs(600),
            reducing: Duration::from_secs(reducing_s),
            jobs: 1,
            has_answer,
        }
    }

    #[test]
    fn the_search_comes_first_and_then_the_novel_findings() {
        let reduced = [violation("crash", "a").finding];
        let waiting = [violation("crash", "b"), violation("wrong-data", "c")];
        for (elapsed_s, reducing_s, has_answer, candidates, expected) in [
            (200, 0, false, 2, None),
            (240, 0, false, 2, Some(1)),
            (240, 0, false, 1, Some(0)),
            (400, 100, false, 2, None),
            (450, 100, false, 2, Some(1)),
            (450, 140, false, 2, None),
            (590, 0, false, 2, None),
            (10, 0, true, 2, Some(1)),
            (10, 0, true, 1, None),
        ] {
            let next =
                budget(elapsed_s, reducing_s, has_answer).next(&waiting[..candidates], &reduced);
            assert_eq!(next, expected, "{elapsed_s} s");
        }
    }

    #[test]
    fn reductions_get_a_quarter_of_the_time_unless_the_search_needs_no_more() {
        for (elapsed_s, reducing_s, has_answer, expected_s) in [
            (240, 0, false, 150),
            (450, 100, false, 50),
            (580, 0, false, 20),
            (10, 0, true, 590),
        ] {
            let available = budget(elapsed_s, reducing_s, has_answer).available();
            assert_eq!(available.as_secs(), expected_s);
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
