//! Chooses the scenario of each episode, in the same way for one round as for many side by side.
//!
//! A round begins with what needs its even size, and with the tasks that have not run under each of its options, unless those
//! have had half of the time. Then scenarios with an *open goal* come first: one that has never run to its end, that has a
//! situation which was never reached, or that can fail an operation on a kind of file which has had no error. So has one that kills
//! at functions while a promising one has had no kill, for at most a third of the time. Within that class and within the rest, the time is shared by
//! weight (stride scheduling; Waldspurger and Weihl, 1995). An episode is charged less, the faster it has produced new
//! things: points, injections, situations and kinds of log line. So a scenario gets more turns for as long as it does that.

use super::heuristics::{Heuristic, MAX_ATTEMPTS};
use super::sites::Sites;
use super::{Action, Episode, Situation};
use crate::internal::Avoided;
use crate::scenario::Scenario;
use crate::scenario::draw::{Choices, Conditions, SnapshotRate};
use crate::scenario::step::Inject;
use crate::{Kind, Stream};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

/// The time that is expected for an episode with an open goal. It makes the heaviest scenarios start first.
const EXPECTED_TIME: Duration = Duration::from_secs(2);
/// A scenario that produces one new thing in this time gets twice its share.
const NOVELTY_TIME: Duration = Duration::from_secs(10);

pub(crate) struct Scheduler {
    entries: Vec<Entry>,
    /// What the cluster allows in any round.
    pub conditions: Conditions,
    /// The actions that the cluster allows.
    pub actions: Vec<Action>,
    /// The situations that have been reached.
    pub situations: BTreeSet<String>,
    /// Whether a function that changes state still awaits its first kill.
    pub lacks_kills_at_functions: bool,
    /// For each task that has been started, the options of those rounds.
    task_options: BTreeMap<&'static str, BTreeSet<String>>,
    /// The hashes of the kinds of log line. They are short, so that lines which never repeat cannot fill the memory.
    log_lines: BTreeSet<u16>,
}

struct Entry {
    scenario: Scenario,
    choices: Choices,
    /// The time of its episodes, the sum of their charges, and the last of those.
    spent: Duration,
    charged: Duration,
    last_charge: Duration,
    /// The episodes that have begun in any round, those of them that have not ended, and those that were abandoned.
    episodes: u32,
    running: u32,
    abandoned: u32,
    /// The time that it had without an open goal, as in a round that did not allow the goal. That time does not delay a goal.
    spent_without_goal: Duration,
    /// Whether its last episode began with an open goal.
    had_open_goal: bool,
    /// The episodes that could have reached any of its situations, since it last reached a new one.
    attempts: u32,
    /// The new things that were noticed after its last episode was charged.
    credit: u32,
}

impl Entry {
    /// Returns the time of its episodes, with an estimate for those that are running.
    fn time(&self) -> Duration {
        self.spent + EXPECTED_TIME * self.running
    }
}

/// What the scenarios that are due need of the next round.
#[non_exhaustive]
pub struct RoundNeeds {
    pub has_rare_snapshots: bool,
    /// The kinds of fault of the scenarios with an open goal.
    pub kinds: BTreeSet<Kind>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    /// It has a goal that few rounds allow.
    Urgent,
    OpenGoal,
    Ordinary,
    /// It needs points, and the store has shown none, as one that only changes mapped memory.
    Futile,
}

impl Scheduler {
    pub fn new(scenarios: impl IntoIterator<Item = Scenario>) -> Self {
        let entries = scenarios.into_iter().map(|scenario| Entry {
            scenario,
            choices: Choices::default(),
            spent: Duration::ZERO,
            charged: Duration::ZERO,
            last_charge: EXPECTED_TIME,
            episodes: 0,
            running: 0,
            abandoned: 0,
            spent_without_goal: Duration::ZERO,
            had_open_goal: false,
            attempts: 0,
            credit: 0,
        });
        Self {
            entries: entries.collect(),
            conditions: Conditions::permissive(),
            actions: Vec::new(),
            situations: BTreeSet::new(),
            lacks_kills_at_functions: false,
            task_options: BTreeMap::new(),
            log_lines: BTreeSet::new(),
        }
    }

    pub fn scenarios(&self) -> impl Iterator<Item = &Scenario> {
        self.entries.iter().map(|entry| &entry.scenario)
    }

    /// Adds the episodes of an earlier search.
    pub fn remember(&mut self, name: &str, episodes: u32) {
        if let Some(entry) = self.entry(name) {
            entry.episodes += episodes;
            entry.attempts += episodes;
        }
    }

    /// Returns what the next round should allow, if it can draw these other faults. Its snapshots are rare if the first scenario
    /// that cares needs that.
    pub fn round_needs(
        &self,
        sites: &Sites,
        other_faults: &[Kind],
        avoided: &Avoided,
    ) -> RoundNeeds {
        let entries = || {
            self.entries
                .iter()
                .filter(|entry| !avoided.has(&entry.scenario))
        };
        let allows = |snapshots, entry: &Entry| {
            let conditions = self.conditions.in_round(snapshots, other_faults);
            conditions.why_not(&entry.scenario.steps).is_none()
        };
        let cares = |entry: &&Entry| {
            allows(SnapshotRate::Rare, entry) != allows(SnapshotRate::Frequent, entry)
        };
        let first =
            (entries().filter(cares)).min_by_key(|entry| self.key(entry, &self.conditions, sites));
        let open =
            entries().filter(|entry| self.class(entry, &self.conditions, sites) <= Class::OpenGoal);
        RoundNeeds {
            has_rare_snapshots: first.is_some_and(|entry| allows(SnapshotRate::Rare, entry)),
            kinds: open.flat_map(|entry| entry.scenario.kinds()).collect(),
        }
    }

    /// Returns the first scenario that a round allows, with its alternatives chosen. One that it avoids comes last.
    pub fn next(
        &mut self,
        (round, avoided): (&Conditions, &Avoided),
        sites: &Sites,
        stream: &mut Stream,
    ) -> Option<Scenario> {
        let entries = self.entries.iter().enumerate();
        let possible = entries.filter(|(_, entry)| round.why_not(&entry.scenario.steps).is_none());
        let (index, _) = possible.min_by_key(|(_, entry)| {
            (avoided.has(&entry.scenario), self.key(entry, round, sites))
        })?;
        let class = self.class(&self.entries[index], round, sites);
        let entry = &mut self.entries[index];
        entry.had_open_goal = class <= Class::OpenGoal;
        entry.episodes += 1;
        entry.running += 1;
        entry.attempts += u32::from(round.allows_every_branch(&entry.scenario));
        let steps = entry.choices.draw(&entry.scenario.steps, round, stream);
        Some(entry.scenario.with_steps(steps))
    }

    /// Charges an episode that has produced this many new things, besides its situations.
    pub fn charge(&mut self, name: &str, episode: &Episode, mut novelties: u32) {
        let is_new = |situation: &&Situation| self.situations.insert(situation.name.clone());
        let new_situations = episode.situations.iter().filter(is_new).count() as u32;
        if let Some(entry) = self.entry(name) {
            entry.abandoned += u32::from(episode.abandoned.is_some());
            entry.attempts *= u32::from(new_situations == 0);
            novelties += new_situations + std::mem::take(&mut entry.credit);
            let rate = f64::from(Heuristic::Novelty.weigh(novelties))
                * NOVELTY_TIME.div_duration_f64(episode.took.max(EXPECTED_TIME));
            entry.last_charge = episode.took.div_f64(1.0 + rate);
            entry.charged += entry.last_charge;
            entry.spent += episode.took;
            entry.spent_without_goal += episode.took * u32::from(!entry.had_open_goal);
            entry.running = entry.running.saturating_sub(1);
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

    /// Records a kind of log line. A new one is credited to the scenario during which it was written, once for each charge.
    pub fn record_log_line(&mut self, kind: &str, scenario: Option<&str>) {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(kind);
        let is_new = self.log_lines.insert(hash as u16) && Heuristic::LogLines.is_on();
        if let Some(entry) = scenario
            .filter(|_| is_new)
            .and_then(|name| self.entry(name))
        {
            entry.credit = 1;
        }
    }

    /// Returns the rank of a scenario: its class, and then its charges for each unit of weight after one more episode. The
    /// running episodes count too, or all rounds would choose the same one.
    fn key(&self, entry: &Entry, round: &Conditions, sites: &Sites) -> (Class, Duration) {
        let weight = if Heuristic::Weights.is_on() {
            entry.scenario.weight
        } else {
            1
        };
        let (class, episodes) = (self.class(entry, round, sites), entry.running + 1);
        let time = match class {
            // At first everything is new, and the cheapest scenarios would keep the others waiting.
            Class::OpenGoal => entry.time() - entry.spent_without_goal + EXPECTED_TIME,
            _ => entry.charged + entry.last_charge * episodes,
        };
        (class, time / weight)
    }

    fn class(&self, entry: &Entry, round: &Conditions, sites: &Sites) -> Class {
        let (scenario, inject) = (&entry.scenario, entry.scenario.own_injection());
        let is_unreached = |name: &&str| !self.situations.contains(*name);
        let can_fail = |inject: &&Inject| {
            inject.is_open()
                && inject.allows(Action::IoError)
                && self.actions.contains(&Action::IoError)
        };
        let total_time = self.entries.iter().map(Entry::time).sum::<Duration>();
        let has_open_goal = entry.episodes == entry.abandoned && entry.episodes < MAX_ATTEMPTS
            || self.lacks_kills_at_functions
                && entry.time() <= total_time / 3
                && scenario.kills_at_steady_functions()
            || entry.attempts < MAX_ATTEMPTS
                && round.allows_every_branch(scenario)
                && scenario.situations().iter().any(is_unreached)
            || (inject.filter(can_fail))
                .is_some_and(|inject| sites.lacks_errors(inject.phase, entry.episodes));
        let has_new_task = scenario.begins_with_any_task()
            && entry.abandoned < MAX_ATTEMPTS
            && entry.time() <= total_time / 2
            && (round.tasks.iter()).any(|task| self.is_new_task(task.name, round));
        let is_urgent = has_new_task || has_open_goal && scenario.needs_even_nodes();
        if is_urgent && Heuristic::Breadth.is_on() {
            Class::Urgent
        } else if has_open_goal && Heuristic::Breadth.is_on() {
            Class::OpenGoal
        } else if inject.is_some() && entry.episodes > 0 && sites.coverage().1 == 0 {
            Class::Futile
        } else {
            Class::Ordinary
        }
    }

    fn entry(&mut self, name: &str) -> Option<&mut Entry> {
        (self.entries.iter_mut()).find(|entry| entry.scenario.name() == name)
    }
}

#[cfg(test)]
mod tests;
