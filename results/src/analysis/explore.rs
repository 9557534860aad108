//! Derives the verdict, the coverage and the merged findings of an exploration from its records.

mod conclusion;
mod functions;
mod groups;
mod identity;
pub mod kinds;
mod scenarios;
mod status;
mod triggers;

pub use functions::FunctionCoverage;
pub use groups::MergedFinding;
pub use identity::{NO_FAULTS, has_effect_of};
pub use scenarios::{ScenarioCoverage, SituationCoverage};
pub use status::{FIXED_CHANCE, FindingState, FindingStatus};
pub use triggers::Trigger;

use self::groups::merge;
use crate::records::conclusion::Conclusion;
use crate::records::explore::{
    Entry, Exploration, Finding, Injection, Outcome, Round, ScenarioRecord, Site, SiteCoverage,
    StepTime, Store, Tally,
};
use crate::records::known::{FindingHistory, KnownFinding};
use crate::records::run_dir::Result;
use checker::Validity;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// `results.json` of an exploration.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    /// The status of `conclusion`.
    pub valid: Validity,
    pub reason: String,
    #[serde(default)]
    pub conclusion: Conclusion,
    pub exploration: Exploration,
    /// The time that rounds and reductions have taken.
    pub seconds: f64,
    /// Number of injections in this exploration. `sites` also counts those of the earlier exploration that it
    /// continues.
    pub injections: usize,
    pub undecided: usize,
    /// The coverage of each site, in the order of the store's file operations.
    pub sites: Vec<SiteCoverage>,
    #[serde(default, skip_serializing_if = "FunctionCoverage::is_empty")]
    pub functions: FunctionCoverage,
    #[serde(default)]
    pub scenarios: Vec<ScenarioCoverage>,
    /// Every situation that a scenario can lead to, reached or not.
    #[serde(default)]
    pub situations: Vec<SituationCoverage>,
    /// The phases that the store allows, but in which no file operation was seen.
    pub phases_not_seen: Vec<String>,
    /// Snapshots that followers installed in their catch-ups; `None` if the store does not count them.
    pub snapshots_installed: Option<u64>,
    pub other_faults: BTreeMap<String, u32>,
    /// The time that the steps of all rounds took, by their names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub steps: BTreeMap<String, StepTime>,
    /// The findings that fail it: those that are new, or have returned.
    pub findings: Vec<MergedFinding>,
    /// A row for each new and each known finding, the worst first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub statuses: Vec<FindingStatus>,
    /// What the next exploration should know of each finding.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<FindingHistory>,
    /// The rounds, without their injections, episodes and steps.
    pub rounds: Vec<Round>,
    /// The tasks of all episodes, which `rounds` does not keep.
    #[serde(skip)]
    pub(crate) tasks: Vec<crate::records::explore::TaskRecord>,
    #[serde(skip)]
    pub reach: crate::records::explore::Reach,
    /// The latest record of each violation, known or not.
    #[serde(skip)]
    pub violations: Vec<Finding>,
}

impl Store {
    /// Summarizes the records so far. The exploration may still be running.
    pub fn summary(&self) -> Result<Summary> {
        Ok(Summary::new(&self.header()?, &self.lines()?))
    }
}

impl Summary {
    pub fn new(exploration: &Exploration, entries: &[Entry]) -> Self {
        let exploration = &mut exploration.clone();
        exploration
            .known
            .iter_mut()
            .for_each(crate::migrate::known_finding);
        let (mut rounds, mut findings) = (Vec::new(), Vec::<Finding>::new());
        let mut sites = exploration.earlier.clone();
        let mut functions = FunctionCoverage::default();
        let mut reach = None;
        let mut known_scenarios = Vec::<ScenarioRecord>::new();
        for entry in entries {
            match entry {
                Entry::Scenarios { scenarios } => {
                    known_scenarios
                        .retain(|known| scenarios.iter().all(|newer| newer.name != known.name));
                    known_scenarios.extend(scenarios.iter().cloned());
                }
                Entry::Sites { sites: known } => add_sites(&mut sites, known),
                Entry::Functions { packages } => {
                    functions.add(packages, &exploration.earlier_functions)
                }
                Entry::Round(round) => rounds.push(round.clone()),
                Entry::Finding(finding) => {
                    match findings
                        .iter_mut()
                        .find(|earlier| earlier.is_record_of(finding))
                    {
                        Some(earlier) => earlier.clone_from(finding),
                        None => findings.push((**finding).clone()),
                    }
                }
                Entry::Reach(newer) => reach = Some(newer),
                Entry::Other => {}
            }
        }
        let mut episodes = Vec::new();
        for round in &mut rounds {
            // Only the search counts towards the verdict and the coverage.
            if round.reproduces.is_some() {
                round.injections.clear();
                round.episodes.clear();
                round.other_faults.clear();
                round.needs_repeat = false;
                round.bypassed = false;
            }
            let is_confirmed = |finding: &&Finding| {
                finding.is_reproduced && finding.known.is_none() && finding.round == round.run
            };
            if let Some(finding) = findings.iter().find(is_confirmed) {
                move_blame(round, finding);
            }
            episodes.append(&mut round.episodes);
        }
        let was_observed = |phase: &String| sites.iter().any(|known| known.site.phase == *phase);
        let mut summary = Self {
            valid: Validity::Unknown,
            reason: String::new(),
            conclusion: Conclusion::default(),
            exploration: Exploration {
                earlier: Vec::new(),
                earlier_functions: Default::default(),
                history: Vec::new(),
                ..exploration.clone()
            },
            seconds: findings
                .iter()
                .map(|finding| finding.share_s.unwrap_or(finding.reduction_s))
                .sum(),
            injections: 0,
            undecided: 0,
            phases_not_seen: exploration
                .phases
                .iter()
                .filter(|phase| !was_observed(phase))
                .cloned()
                .collect(),
            sites,
            functions,
            scenarios: scenarios::scenarios(&known_scenarios, &episodes),
            situations: scenarios::situations(&known_scenarios, &episodes),
            snapshots_installed: None,
            other_faults: BTreeMap::new(),
            steps: BTreeMap::new(),
            findings: Vec::new(),
            statuses: Vec::new(),
            reach: reach.cloned().unwrap_or_default(),
            violations: Vec::new(),
            history: Vec::new(),
            rounds: Vec::new(),
            tasks: episodes
                .iter()
                .flat_map(|episode| episode.tasks.clone())
                .collect(),
        };
        summary.add_findings(exploration, &rounds, &findings);
        summary.violations = findings;
        rounds.into_iter().for_each(|round| summary.add(round));
        summary.conclude();
        summary
    }

    pub fn history_of(&self, known: &KnownFinding) -> Option<&FindingHistory> {
        (self.history.iter()).find(|history| history.name.as_ref() == Some(&known.name))
    }

    /// Returns whether a fault was injected at a crash point, or by a scenario.
    pub fn has_injected(&self) -> bool {
        self.injections > 0 || self.scenarios.iter().any(|scenario| scenario.episodes > 0)
    }

    /// Returns why the cluster allows none of the scenarios, if that is so.
    pub fn why_nothing_can_run(&self) -> Option<String> {
        let reasons = self
            .scenarios
            .iter()
            .map(|ScenarioCoverage { scenario, .. }| {
                Some(format!(
                    "cannot run the scenario `{}`: {}",
                    scenario.name,
                    scenario.unavailable.as_ref()?
                ))
            });
        Option::<Vec<_>>::from_iter(reasons)?.into_iter().next()
    }

    /// Returns the rounds whose failure an overloaded machine may have caused, and that no repeat has decided yet.
    pub fn rounds_to_repeat(&self) -> impl Iterator<Item = &Round> {
        let is_decided = |run: &String| {
            self.rounds.iter().any(|repeat| {
                repeat.repeats.as_ref() == Some(run)
                    && matches!(repeat.valid, Some(Validity::Valid | Validity::Invalid))
            })
        };
        let rounds = self.rounds.iter();
        rounds.filter(move |round| {
            round.needs_repeat && round.repeats.is_none() && !is_decided(&round.run)
        })
    }

    /// Returns the sites at which something can be injected.
    pub(crate) fn injectable(&self) -> impl Iterator<Item = &SiteCoverage> {
        self.sites.iter().filter(|site| !site.actions.is_empty())
    }

    /// Returns the number of sites at which one of the chosen actions was tried.
    pub(crate) fn sites_tried(&self, is_chosen: impl Fn(&str) -> bool) -> usize {
        let is_tried = |site: &&SiteCoverage| {
            site.actions
                .iter()
                .any(|(action, tally)| tally.is_decided() && is_chosen(action))
        };
        self.sites.iter().filter(is_tried).count()
    }

    /// Returns the coverage that a later exploration starts from. Failed injections count as untried, so they are
    /// repeated early, unless they would only meet known findings.
    pub fn coverage_to_continue(&self) -> Vec<SiteCoverage> {
        let mut sites = self.sites.clone();
        let were_all_known = self.findings.is_empty() && !self.violations.is_empty();
        if were_all_known {
            return sites;
        }
        let tallies = sites.iter_mut().flat_map(|site| site.actions.values_mut());
        for tally in tallies.filter(|tally| tally.failed > 0) {
            *tally = Tally::default();
        }
        sites
    }

    /// Sorts the findings into the known ones and those that fail the exploration.
    fn add_findings(&mut self, exploration: &Exploration, rounds: &[Round], findings: &[Finding]) {
        let mut returned = Vec::new();
        for known in &exploration.known {
            let tracked = status::Tracked::new(exploration, known, rounds, findings);
            if tracked.state() == FindingState::Returned {
                let own = findings
                    .iter()
                    .filter(|each| each.known.as_ref() == Some(&known.name));
                returned.extend(merge(own.cloned().collect()).into_iter().take(1));
            }
            let status = tracked.status();
            self.history
                .extend(status.as_ref().map(|_| tracked.history));
            self.statuses.extend(status);
        }
        let is_new = |finding: &&Finding| {
            let mut known = exploration.known.iter();
            known.all(|known| finding.known.as_ref() != Some(&known.name))
        };
        self.findings = merge(findings.iter().filter(is_new).cloned().collect());
        for merged in &mut self.findings {
            merged.resembles = merged.finding.resemblance(&exploration.known);
            let (status, history) = status::new_finding(exploration, merged);
            self.statuses.push(status);
            self.history.push(history);
        }
        self.findings.append(&mut returned);
        self.statuses.sort_by_key(FindingStatus::rank);
        status::add_unseen(&mut self.history, exploration);
    }

    fn add(&mut self, mut round: Round) {
        for injection in std::mem::take(&mut round.injections) {
            self.injections += 1;
            self.undecided += usize::from(injection.outcome == Outcome::Undecided);
            if self.functions.count(&injection) {
                continue;
            }
            let position = position_of(&mut self.sites, &injection.site, None);
            let tally = self.sites[position]
                .actions
                .entry(injection.action)
                .or_default();
            tally.tried += 1;
            tally.survived += u32::from(injection.outcome == Outcome::Survived);
            tally.failed += u32::from(injection.outcome == Outcome::Failed);
        }
        for (kind, count) in &round.other_faults {
            *self.other_faults.entry(kind.clone()).or_default() += count;
        }
        if let Some(installed) = round.snapshots_installed {
            *self.snapshots_installed.get_or_insert(0) += installed;
        }
        for (name, time) in std::mem::take(&mut round.steps) {
            let total = self.steps.entry(name).or_default();
            total.wall_s += time.wall_s;
            total.cpu_s += time.cpu_s;
        }
        self.seconds += round.share_s.unwrap_or(round.seconds);
        self.rounds.push(round);
    }

    /// Returns how many of the known actions were tried, and their number.
    pub fn actions_tried(&self) -> (usize, usize) {
        let tallies = || self.sites.iter().flat_map(|site| site.actions.values());
        (
            tallies().filter(|tally| tally.is_decided()).count(),
            tallies().count(),
        )
    }

    /// Returns the minutes that the untried actions take at the rate so far. Some injections repeat an action, so this is a
    /// lower bound.
    pub fn minutes_to_cover(&self) -> Option<f64> {
        let (tried, all) = self.actions_tried();
        Some(((all - tried) as f64 / self.injections_per_minute()?).ceil())
    }

    /// Returns the rate of injections during the rounds, or `None` if there was none.
    pub(crate) fn injections_per_minute(&self) -> Option<f64> {
        let shares = self
            .rounds
            .iter()
            .map(|round| round.share_s.unwrap_or(round.seconds));
        let searching_s: f64 = shares.sum();
        (self.injections > 0 && searching_s > 0.0)
            .then(|| self.injections as f64 * 60.0 / searching_s)
    }
}

/// A round suspects its last episode. Moves the failure to the injection and the episode that its reduction has confirmed.
fn move_blame(round: &mut Round, finding: &Finding) {
    fn blame<T>(
        items: &mut [T],
        is_guilty: impl Fn(&T) -> bool,
        outcome: fn(&mut T) -> &mut Outcome,
    ) {
        let Some(guilty) = items.iter().rposition(is_guilty) else {
            return;
        };
        if std::mem::replace(outcome(&mut items[guilty]), Outcome::Failed) != Outcome::Failed {
            // These met a cluster that was already damaged.
            for later in &mut items[guilty + 1..] {
                *outcome(later) = Outcome::Undecided;
            }
        }
    }
    // The reduction may have made the action milder.
    let is_guilty = |each: &Injection| {
        Some(&each.site) == finding.site.as_ref()
            && finding
                .action
                .iter()
                .any(|needed| has_effect_of(&each.action, needed))
    };
    blame(&mut round.injections, is_guilty, |each| &mut each.outcome);
    // The records of earlier releases, which had no turns, keep their tables.
    if finding.turns > 0 && round.injections.iter().any(is_guilty) {
        for innocent in round
            .injections
            .iter_mut()
            .filter(|each| each.outcome == Outcome::Failed && !is_guilty(each))
        {
            innocent.outcome = Outcome::Undecided;
        }
    }
    blame(
        &mut round.episodes,
        |each| Some(&each.scenario) == finding.scenario.as_ref(),
        |each| &mut each.outcome,
    );
}

/// Merges the latest list of sites into `sites`, in order. A site without actions is removed if the list no longer has
/// it, which happens when a site of the first start is later seen in another phase.
fn add_sites(sites: &mut Vec<SiteCoverage>, known: &[(Site, Vec<String>)]) {
    sites.retain(|site| {
        let is_listed = known.iter().any(|(other, _)| *other == site.site);
        // The search may have learned that the point belongs to another phase.
        let has_moved = site.actions.values().all(|tally| tally.tried == 0)
            && (known.iter())
                .any(|(other, _)| other.point == site.site.point && other.phase != site.site.phase);
        is_listed || !site.actions.is_empty() && !has_moved
    });
    let mut position = None;
    for (site, actions) in known {
        let at = position_of(sites, site, position);
        for action in actions {
            sites[at].actions.entry(action.clone()).or_default();
        }
        position = Some(at);
    }
}

/// Returns the index of a site. A new one is inserted after its predecessor, or else at the end.
fn position_of(sites: &mut Vec<SiteCoverage>, site: &Site, predecessor: Option<usize>) -> usize {
    sites
        .iter()
        .position(|known| known.site == *site)
        .unwrap_or_else(|| {
            let at = predecessor.map_or(sites.len(), |at| at + 1);
            let (site, actions) = (site.clone(), BTreeMap::new());
            sites.insert(at, SiteCoverage { site, actions });
            at
        })
}

#[cfg(test)]
pub(crate) mod tests;
