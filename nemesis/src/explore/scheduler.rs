//! Chooses the scenario of each episode, in the same way for one round as for many side by side.
//!
//! Chains of crashes get at least half of the time, and the other scenarios the rest. Within each group, a scenario that has
//! never started comes first, and then the time is shared by weight (stride scheduling; Waldspurger and Weihl, 1995).
//! Where half of the time is too little to start every scenario in a few minutes, those borrow from the chains, and repay them later.

use super::{Action, Episode};
use crate::explore::Avoided;
use crate::scenario::Scenario;
use crate::scenario::draw::{Choices, Conditions, SnapshotRate};
use crate::{FaultKind, Stream};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The time that is assumed for an episode until one of its scenario has ended.
const EXPECTED_TIME: Duration = Duration::from_secs(2);

/// The time of a search within which every scenario should start.
pub const FIRST_PASS: Duration = Duration::from_secs(240);
/// For that, the other scenarios may take this many times as long as the chains.
const MAX_BORROWING_FACTOR: u32 = 5;

pub(crate) struct Scheduler {
    began: Instant,
    entries: Vec<Entry>,
    /// What the cluster allows in any round.
    pub conditions: Conditions,
    /// Whether a round has reported `conditions`. Until then, they allow everything.
    pub knows_conditions: bool,
    /// The actions that the cluster allows.
    pub actions: Vec<Action>,
    /// For each task that has been started, the options of those rounds.
    task_options: BTreeMap<&'static str, BTreeSet<String>>,
}

struct Entry {
    scenario: Scenario,
    choices: Choices,
    /// Whether it has started in this search, or in an earlier one that this continues.
    has_started: bool,
    /// The number of its episodes that are running, and that have ended.
    running: u32,
    ended: u32,
    /// The time of the episodes that have ended.
    spent: Duration,
    /// Whether its last episode was a chain that found no point to inject at.
    is_futile: bool,
}

/// The order of the groups of scenarios. The least comes next.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    /// It runs a task that only this round's settings allow. One chain could outlast the round.
    Urgent,
    Due,
    NotDue,
    /// It is avoided or futile, and runs only in a round that has nothing better to do.
    LastResort,
}

/// The order of the scenarios within a group. The least comes next.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    has_started: bool,
    /// Few rounds have an even size or backups, so they begin with the scenarios that need those.
    can_wait: bool,
    /// Its time after one more episode, for each unit of its weight.
    pass: Duration,
}

impl Entry {
    fn episode_time(&self) -> Duration {
        self.spent.checked_div(self.ended).unwrap_or(EXPECTED_TIME)
    }

    /// Returns the time of its episodes. The running ones count too, or all rounds would choose the same scenario.
    fn time(&self) -> Duration {
        self.spent + self.episode_time() * self.running
    }

    fn rank(&self) -> Rank {
        Rank {
            has_started: self.has_started,
            can_wait: self.has_started
                || !(self.scenario.needs_even_nodes() || self.scenario.needs_backups()),
            pass: (self.time() + self.episode_time()) / self.scenario.weight,
        }
    }
}

/// What the scenarios that are due need of the next round.
pub struct RoundNeeds {
    pub has_rare_snapshots: bool,
    /// The kinds of fault of the scenarios that have never started.
    pub kinds: BTreeSet<FaultKind>,
}

impl Scheduler {
    pub fn new(scenarios: impl IntoIterator<Item = Scenario>) -> Self {
        let entries = scenarios.into_iter().map(|scenario| Entry {
            scenario,
            choices: Choices::default(),
            has_started: false,
            running: 0,
            ended: 0,
            spent: Duration::ZERO,
            is_futile: false,
        });
        Self {
            began: Instant::now(),
            entries: entries.collect(),
            conditions: Conditions::permissive(),
            knows_conditions: false,
            actions: Vec::new(),
            task_options: BTreeMap::new(),
        }
    }

    pub fn scenarios(&self) -> impl Iterator<Item = &Scenario> {
        self.entries.iter().map(|entry| &entry.scenario)
    }

    /// Records that an earlier search has started a scenario.
    pub fn remember(&mut self, name: &str) {
        if let Some(entry) = self.entry(name) {
            entry.has_started = true;
        }
    }

    /// Returns what the next round should allow, if it can draw these other faults. Its snapshots are rare if the first scenario
    /// that cares needs that.
    pub fn round_needs(&self, other_faults: &[FaultKind], avoided: &Avoided) -> RoundNeeds {
        let entries = || (self.entries.iter()).filter(|entry| !avoided.has(&entry.scenario));
        let allows = |snapshots, entry: &Entry| {
            let conditions = self.conditions.in_round(snapshots, other_faults);
            conditions.why_not(&entry.scenario.steps).is_none()
        };
        let cares = |entry: &&Entry| {
            allows(SnapshotRate::Rare, entry) != allows(SnapshotRate::Frequent, entry)
        };
        let first = entries().filter(cares).min_by_key(|entry| entry.rank());
        let unstarted = entries().filter(|entry| !entry.has_started);
        RoundNeeds {
            has_rare_snapshots: first.is_some_and(|entry| allows(SnapshotRate::Rare, entry)),
            kinds: unstarted.flat_map(|entry| entry.scenario.kinds()).collect(),
        }
    }

    /// Returns the next scenario that a round allows, with its alternatives chosen.
    pub fn next(
        &mut self,
        round: &Conditions,
        avoided: &Avoided,
        stream: &mut Stream,
    ) -> Option<Scenario> {
        let is_lending = self.is_first_pass_late(round, avoided);
        let wants_chain = self.is_chain_due(is_lending);
        let has_untried_task =
            (round.tasks.iter()).any(|task| !self.task_options.contains_key(task.name));
        let has_new_optional_task =
            (round.tasks.iter()).any(|task| task.is_optional && self.is_new_task(task.name, round));
        // An untouched cluster has no comparison of its replicas, without which an injection must not count as survived.
        let suits_round = |scenario: &Scenario| {
            round.is_untouched != Some(true) || scenario.needs_untouched_cluster()
        };
        let possible = self.entries.iter_mut().filter(|entry| {
            round.why_not(&entry.scenario.steps).is_none() && suits_round(&entry.scenario)
        });
        let entry = possible.min_by_key(|entry| {
            let runs_any_task = entry.scenario.begins_with_any_task();
            // The little time that the chains then have is not spent on a second hand-over.
            let must_wait =
                is_lending && wants_chain && entry.has_started && !entry.scenario.is_chain();
            let turn = if avoided.has(&entry.scenario) || entry.is_futile {
                Turn::LastResort
            } else if runs_any_task && has_new_optional_task {
                Turn::Urgent
            } else if entry.scenario.shares_time_of_chains() == wants_chain && !must_wait {
                Turn::Due
            } else {
                Turn::NotDue
            };
            let mut rank = entry.rank();
            if runs_any_task && has_untried_task && entry.running == 0 {
                (rank.has_started, rank.can_wait) = (false, false);
            }
            (turn, rank)
        })?;
        entry.has_started = true;
        entry.running += 1;
        let steps = entry.choices.draw(&entry.scenario.steps, round, stream);
        Some(entry.scenario.with_steps(steps))
    }

    /// Returns whether too few scenarios have started for the age of the search, and this round can start another.
    pub fn is_first_pass_late(&self, round: &Conditions, avoided: &Avoided) -> bool {
        let others = self.entries.iter().filter(|entry| {
            !entry.scenario.shares_time_of_chains() && !avoided.has(&entry.scenario)
        });
        let possible =
            others.filter(|entry| self.conditions.why_not(&entry.scenario.steps).is_none());
        let (started, waiting): (Vec<&Entry>, Vec<&Entry>) =
            possible.partition(|entry| entry.has_started);
        if !waiting
            .iter()
            .any(|entry| round.why_not(&entry.scenario.steps).is_none())
        {
            return false;
        }
        let time_for_each = FIRST_PASS / (started.len() + waiting.len()) as u32;
        self.began.elapsed() > time_for_each * (started.len() as u32 + 1)
    }

    /// Returns whether the chains have had less than their share. That is half, or more if their weights outweigh those of the
    /// other scenarios that the cluster allows, as on a single server.
    fn is_chain_due(&self, is_lending: bool) -> bool {
        let totals = |is_chain: bool| {
            let (mut time, mut weight) = (Duration::ZERO, 0);
            for entry in &self.entries {
                let is_possible = self.conditions.why_not(&entry.scenario.steps).is_none();
                if entry.scenario.shares_time_of_chains() == is_chain && is_possible {
                    time += entry.time();
                    weight += entry.scenario.weight;
                }
            }
            (time, weight)
        };
        let (chain_time, chain_weight) = totals(true);
        let (other_time, other_weight) = totals(false);
        if is_lending {
            return chain_time * MAX_BORROWING_FACTOR <= other_time;
        }
        chain_time * other_weight <= other_time * chain_weight.max(other_weight)
    }

    /// Records an episode that has ended. `has_points` is whether the store has shown any, which one that only changes mapped memory
    /// does not.
    pub fn charge(&mut self, name: &str, episode: &Episode, has_points: bool) {
        for entry in &mut self.entries {
            if entry.scenario.name() == name {
                entry.spent += episode.took;
                entry.ended += 1;
                entry.running = entry.running.saturating_sub(1);
                entry.is_futile = entry.scenario.is_chain() && episode.hits.is_empty();
            }
            entry.is_futile &= !has_points;
        }
    }

    /// Records an episode that was stopped through no fault of the store. If it was its scenario's first, that is due again.
    pub fn cancel(&mut self, name: &str) {
        if let Some(entry) = self.entry(name) {
            entry.running = entry.running.saturating_sub(1);
            entry.has_started = entry.running + entry.ended > 0;
        }
    }

    /// Returns whether a task has never been started, or never with one of the round's options.
    pub fn is_new_task(&self, name: &str, round: &Conditions) -> bool {
        let tried = self.task_options.get(name);
        !tried.is_some_and(|tried| round.options.iter().all(|option| tried.contains(option)))
    }

    pub fn record_task(&mut self, name: &'static str, round: &Conditions) {
        let tried = self.task_options.entry(name).or_default();
        tried.extend(round.options.iter().cloned());
    }

    fn entry(&mut self, name: &str) -> Option<&mut Entry> {
        (self.entries.iter_mut()).find(|entry| entry.scenario.name() == name)
    }
}

#[cfg(test)]
mod tests;
