//! The conclusion of an exploration: its findings, whether the search has tried enough, and whether all of it has run.

use super::{FindingState, ScenarioCoverage, Summary};
use crate::amounts::pluralize;
use crate::records::conclusion::{Conclusion, Outcome, Subject};
use crate::records::explore::{ScenarioRecord, Tally};
use crate::records::losses::{self, PermittedLosses};
use checker::Validity;
use itertools::Itertools;

/// Maximum share of undecided injections in a valid exploration.
const MAX_UNDECIDED_SHARE: f64 = 0.1;

impl Summary {
    /// Sets the conclusion, and the verdict and the reason that follow from it.
    pub(super) fn conclude(&mut self) {
        let mut conclusion = Conclusion::default();
        let (valid, mut reason) = self.verdict_of_search();
        conclusion.add(Subject::Check, "search", valid.into(), &reason);
        for status in &self.statuses {
            let outcome = match status.state {
                state if state.is_failure() => Outcome::Violated,
                FindingState::Fixed => Outcome::Passed,
                _ => Outcome::Tolerated,
            };
            let why = format!("{}: {}", status.state, status.title);
            conclusion.add(Subject::Finding, &status.name, outcome, why);
        }
        let exploration = &self.exploration;
        for part in &exploration.missing_parts {
            let why = "it is not among the merged directories";
            conclusion.add(Subject::Part, part, Outcome::NotJudged, why);
        }
        if !exploration.finished {
            let why = "the exploration has not finished";
            conclusion.add(Subject::Run, &exploration.name, Outcome::NotJudged, why);
        }
        if valid == Validity::Valid && !exploration.missing_parts.is_empty() {
            let parts = exploration.missing_parts.join(", ");
            reason = format!("the merge lacks part {parts}; in the others, {reason}");
        } else if valid == Validity::Valid && !exploration.finished {
            reason = format!("not finished; so far, {reason}");
        }
        let permitted = self.permitted_losses().unwrap_or_default();
        if permitted.appends > 0 {
            let lost = losses::describe_permitted(permitted.appends);
            if valid != Validity::Invalid {
                reason += &format!("; {lost}");
            }
            let check = PermittedLosses::CHECK;
            conclusion.add(Subject::Check, check, Outcome::Tolerated, lost);
        }
        losses::add_bounds(&mut conclusion, "", &permitted.bounds);
        self.valid = conclusion.status().into();
        (self.conclusion, self.reason) = (conclusion, reason);
    }

    /// Returns what the store has lost in all rounds, within what it declares.
    pub fn permitted_losses(&self) -> Option<PermittedLosses> {
        let losses = self.rounds.iter().filter_map(|round| round.losses.clone());
        losses.reduce(PermittedLosses::merge)
    }

    /// Returns the verdict of the rounds that were recorded, and its reason.
    fn verdict_of_search(&self) -> (Validity, String) {
        if let [first, rest @ ..] = &self.findings[..] {
            let reason = match rest.len() {
                0 => first.finding.reason.clone(),
                more => format!(
                    "{} (and {})",
                    first.finding.reason,
                    pluralize(more, "other finding")
                ),
            };
            return (Validity::Invalid, reason);
        }
        let mut undecided = self
            .rounds
            .iter()
            .filter(|round| round.reproduces.is_none())
            .filter(|round| !matches!(round.valid, Some(Validity::Valid | Validity::Invalid)));
        if let Some(round) = undecided.clone().find(|round| round.bypassed) {
            return (Validity::Unknown, round.reason.clone());
        }
        if let Some(round) = self.rounds_to_repeat().next() {
            let reason = format!("a failure could not be repeated alone: {}", round.reason);
            return (Validity::Unknown, reason);
        }
        let why = undecided
            .next()
            .map(|round| format!(": {}", round.reason))
            .unwrap_or_default();
        let injections = pluralize(self.injections, "injection");
        if let Some(why) = self.why_nothing_can_run() {
            return (Validity::Unknown, why);
        }
        let sum = |field: fn(&ScenarioCoverage) -> u32| {
            self.scenarios.iter().map(field).sum::<u32>() as usize
        };
        // An episode that has failed was matched with a known finding.
        let (episodes, decided) = (
            sum(|each| each.episodes),
            sum(|each| each.survived + each.failed),
        );
        let reached = self
            .situations
            .iter()
            .filter(|situation| situation.survived > 0)
            .count();
        // With `--only`, the scenarios may have no crash points.
        let has_completed =
            !self.exploration.only.is_empty() && episodes > sum(|each| each.abandoned);
        if self.injections == 0 && !has_completed {
            return (
                Validity::Unknown,
                format!("nothing was injected at any crash point{why}"),
            );
        }
        if self.undecided as f64 > MAX_UNDECIDED_SHARE * self.injections as f64 {
            return (
                Validity::Unknown,
                format!("{} of {injections} are undecided{why}", self.undecided),
            );
        }
        if (episodes - decided) as f64 > MAX_UNDECIDED_SHARE * episodes as f64 {
            let reason = format!(
                "{} of {} are undecided{why}",
                episodes - decided,
                pluralize(episodes, "episode")
            );
            return (Validity::Unknown, reason);
        }
        let (tried, all) = (self.sites_tried(|_| true), self.injectable().count());
        let new = if self.statuses.iter().any(|status| status.rounds > 0) {
            "new "
        } else {
            ""
        };
        let mut reason = match self.injections {
            0 => format!("no {new}violation in {}", pluralize(episodes, "episode")),
            _ => format!(
                "no {new}violation in {injections} at {tried} of {}",
                pluralize(all, "crash point")
            ),
        };
        if !self.functions.tried.is_empty() {
            reason += &format!(" and {}", pluralize(self.functions.tried.len(), "function"));
        }
        if self.undecided > 0 {
            reason += &format!(", of which {} could not be decided", self.undecided);
        }
        let states = self.statuses.iter().map(|status| status.state);
        for (count, state) in states.dedup_with_count() {
            reason += &format!("; {}", pluralize(count, &state.noun()));
        }
        let possible = self
            .situations
            .iter()
            .filter(|situation| situation.unavailable.is_none())
            .count();
        if possible > 0 {
            reason += &format!(
                "; {reached} of {} reached",
                pluralize(possible, "situation")
            );
        }
        reason.extend(self.progress().map(|progress| format!("; {progress}")));
        match self.shortfall() {
            Some(needed) => (
                Validity::Unknown,
                format!("too little was tried ({needed}): {reason}"),
            ),
            None => (Validity::Valid, reason),
        }
    }

    /// Returns what a valid verdict needs, if the search has done less. Selected scenarios are not meant to cover the store.
    /// The user's own scenarios must have run in any case.
    fn shortfall(&self) -> Option<String> {
        let exploration = &self.exploration;
        if !exploration.only.is_empty() {
            let mut scenarios = self.scenarios.iter();
            let needed = scenarios.find_map(Self::missing_evidence)?;
            return Some(format!("a valid verdict needs {needed}"));
        }
        let is_own = |coverage: &&ScenarioCoverage| {
            exploration.own_scenarios.contains(&coverage.scenario.name)
        };
        if let Some(needed) =
            (self.scenarios.iter().filter(is_own)).find_map(Self::missing_evidence)
        {
            return Some(format!("a valid verdict needs {needed}"));
        }
        // An earlier search may have tried every action, but not on this build.
        let mut tallies = self.sites.iter().flat_map(|site| site.actions.values());
        if self.injections >= self.actions_tried().1 && tallies.all(Tally::is_decided) {
            return None;
        }
        let parts = exploration
            .part
            .as_ref()
            .and_then(|part| part.split_once('/')?.1.parse().ok());
        let min_points = (self.injectable().count() * exploration.min_coverage as usize)
            .div_ceil(100 * parts.unwrap_or(1usize).max(1));
        let needed = if self.sites_tried(|_| true) < min_points {
            pluralize(min_points, "crash point")
        } else if self.injections < exploration.min_injections {
            pluralize(exploration.min_injections, "injection")
        } else {
            return None;
        };
        Some(format!("a valid verdict needs {needed}"))
    }

    /// Returns what a selected scenario has not shown. The requirements are those of a test that repeats the scenario.
    fn missing_evidence(coverage: &ScenarioCoverage) -> Option<String> {
        let ScenarioRecord {
            name,
            situations,
            unavailable,
            ..
        } = &coverage.scenario;
        if coverage.failed > 0 {
            return None;
        }
        if coverage.completed == 0 {
            let why = unavailable.as_ref().or(coverage.last_abandoned.as_ref());
            let why = why.map(|why| format!("; {why}")).unwrap_or_default();
            return Some(format!("a complete episode of `{name}`{why}"));
        }
        (!situations.is_empty() && coverage.with_situation == 0).then(|| {
            let names = Vec::from_iter(situations.iter().map(|name| format!("`{name}`")));
            format!("an episode of `{name}` that reaches {}", names.join(" or "))
        })
    }

    /// Describes how many of the known actions were tried, and how long the others would take.
    fn progress(&self) -> Option<String> {
        let ((tried, all), minutes) = (self.actions_tried(), self.minutes_to_cover()?);
        let mut text = format!("{tried} of {} tried", pluralize(all, "action"));
        if tried < all {
            text += &format!(", the rest take at least {minutes} min");
        }
        Some(text)
    }
}
