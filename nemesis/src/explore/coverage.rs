//! Decides what the coverage rounds do.
//!
//! Such a round only injects what has not been tried. It takes the cheapest scenario that reaches each phase, and gives it time
//! in proportion to the backlog of that phase.

use super::sites::Sites;
use super::{Action, Phase};
use crate::Stream;
use crate::scenario::Scenario;
use crate::scenario::step::Inject;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A phase without known sites has this backlog for its first episodes. It may have no file operations at all.
const UNSEEN_BACKLOG: usize = 300;
const UNSEEN_EPISODES: u32 = 3;
/// The time that a phase is charged when an episode begins, so that rounds side by side choose different ones.
const ADVANCE: Duration = Duration::from_secs(1);
/// Each choice discounts the earlier times by this factor, since the backlogs change.
const DECAY: f64 = 0.95;
/// A phase is given up after this many episodes in a row that have not reduced its backlog.
const MAX_FRUITLESS_EPISODES: u32 = 12;

#[derive(Default)]
pub(crate) struct Coverage {
    phases: BTreeMap<Phase, Effort>,
    /// For each maintenance task, the number of times that it was performed since it last passed a site of its own.
    fruitless_tasks: BTreeMap<String, u64>,
    tasks_with_sites: BTreeSet<String>,
}

#[derive(Clone, Copy, Default)]
struct Effort {
    spent: Duration,
    episodes: u32,
    fruitless_episodes: u32,
    /// The backlog when the last episode began.
    backlog: usize,
}

impl Coverage {
    /// Returns the scenario that is furthest behind, or `None` if none has anything left to try.
    pub fn peek<'s>(
        &self,
        possible: impl Iterator<Item = &'s Scenario>,
        sites: &Sites,
        actions: &[Action],
    ) -> Option<(&'s Scenario, Phase, usize)> {
        let mut cheapest = BTreeMap::<Phase, (&Scenario, &Inject)>::new();
        for (scenario, inject) in possible.filter_map(|each| Some((each, each.own_injection()?))) {
            let is_plain = !inject.witness || inject.phase == Phase::Truncation;
            let is_preferred = (cheapest.get(&inject.phase))
                .is_none_or(|(other, _)| scenario.weight > other.weight);
            if is_plain && is_preferred && inject.hits.is_none() && !inject.holds() {
                cheapest.insert(inject.phase, (scenario, inject));
            }
        }
        let open = cheapest.into_values().filter_map(|(scenario, inject)| {
            let effort = self.phases.get(&inject.phase).copied().unwrap_or_default();
            let backlog = effort.backlog(inject, sites, actions);
            let time_per_backlog = (effort.spent + ADVANCE).checked_div(backlog as u32)?;
            Some((time_per_backlog, (scenario, inject.phase, backlog)))
        });
        open.min_by_key(|(time, _)| *time).map(|(_, next)| next)
    }

    /// Records that an episode begins in a phase that has this backlog.
    pub fn begin(&mut self, phase: Phase, backlog: usize) {
        for effort in self.phases.values_mut() {
            effort.spent = effort.spent.mul_f64(DECAY);
        }
        let effort = self.phases.entry(phase).or_default();
        let has_changed = std::mem::replace(&mut effort.backlog, backlog) != backlog;
        effort.fruitless_episodes = if has_changed {
            0
        } else {
            effort.fruitless_episodes + 1
        };
        effort.episodes += 1;
        effort.spent += ADVANCE;
    }

    pub fn charge(&mut self, phase: Phase, took: Duration) {
        self.phases.entry(phase).or_default().spent += took.saturating_sub(ADVANCE);
    }

    /// Chooses a maintenance task. Many have no file operations of their own.
    pub fn choose_task<'t>(&self, tasks: &[&'t str], stream: &mut Stream) -> Option<&'t str> {
        let mut tasks = tasks.to_vec();
        stream.shuffle(&mut tasks);
        (tasks.into_iter()).min_by_key(|task| self.fruitless_tasks.get(*task).unwrap_or(&0))
    }

    pub fn record_task(&mut self, task: &str, has_own_sites: bool) {
        let count = self.fruitless_tasks.entry(task.to_owned()).or_default();
        *count = if has_own_sites { 0 } else { *count + 1 };
        (self.tasks_with_sites).extend(has_own_sites.then(|| task.to_owned()));
    }

    pub fn has_sites(&self, task: &str) -> bool {
        self.tasks_with_sites.contains(task)
    }
}

impl Effort {
    fn backlog(&self, inject: &Inject, sites: &Sites, actions: &[Action]) -> usize {
        let mut actions = actions.to_vec();
        actions.retain(|action| inject.allows(*action));
        let backlog = match inject.phase {
            phase if !sites.has_seen(phase) && self.episodes < UNSEEN_EPISODES => UNSEEN_BACKLOG,
            // Most recoveries follow a steady crash.
            Phase::Steady => {
                sites.backlog(Phase::Steady, &actions) + sites.backlog(Phase::Recovery, &actions)
            }
            phase => sites.backlog(phase, &actions),
        };
        let is_stuck = backlog == self.backlog && self.fruitless_episodes >= MAX_FRUITLESS_EPISODES;
        if is_stuck { 0 } else { backlog }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explore::Role;

    /// Returns the scenarios of the episodes, none of which injects anything, until the coverage gives up.
    fn episodes(sites: &Sites) -> Vec<&'static str> {
        let (mut coverage, mut names) = (Coverage::default(), Vec::new());
        while let Some((scenario, phase, backlog)) =
            coverage.peek(Scenario::built_in(), sites, &Action::ALL)
        {
            coverage.begin(phase, backlog);
            names.push(scenario.name());
        }
        names
    }

    #[test]
    fn each_phase_is_tried_by_its_plain_scenario_until_that_proves_fruitless() {
        let mut sites = Sites::new(Box::new(|_| true));
        let mut names = episodes(&sites);
        assert_eq!(names.len(), 6 * UNSEEN_EPISODES as usize);
        names.sort_unstable();
        names.dedup();
        assert_eq!(
            names.join(" "),
            "catch-up election maintenance-task overwritten-tail rejoin steady"
        );

        let passed = [("after write log".parse().unwrap(), 1)];
        sites.observe(Phase::CatchUp, Role::Follower, &passed);
        let catch_ups = episodes(&sites)
            .into_iter()
            .filter(|name| *name == "catch-up");
        assert_eq!(catch_ups.count(), 1 + MAX_FRUITLESS_EPISODES as usize);
    }

    #[test]
    fn a_task_with_file_operations_of_its_own_is_preferred() {
        let (mut coverage, stream) = (Coverage::default(), &mut Stream::derive(1, "tasks"));
        let chosen = (0..10).filter(|_| {
            let task = coverage.choose_task(&["a", "b", "c"], stream).unwrap();
            coverage.record_task(task, task == "b");
            task == "b"
        });
        assert!(chosen.count() >= 8);
        assert!(coverage.has_sites("b") && !coverage.has_sites("a"));
    }
}
