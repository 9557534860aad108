//! Divides the time of a search among its scenarios.
//!
//! The shares apply to time and not to episodes, because making a follower lag takes a second in one store and a minute
//! in another.

use super::Phase;
use crate::Stream;
use crate::scenario::Scenario;
use crate::scenario::draw::{Choices, Conditions, SnapshotRate};
use crate::scenario::step::Inject;
use std::time::Duration;

/// Every scenario begins as if it had used this much time, so that those with the largest shares come first.
const HEAD_START: Duration = Duration::from_secs(2);
/// The built-in scenarios for a whole cluster begin this much later for each unit of weight, which is after about two
/// rounds. Plain injections are several times cheaper, and find the shallow bugs that would end those scenarios anyway.
const CLUSTER_DELAY: Duration = Duration::from_millis(500);
/// A scenario's time is divided by this while the coverage of its sites lags behind that of the steady phase.
const LAGGING_DISCOUNT: u32 = 4;
/// A scenario without crash points has few variants. After this many episodes it can only find what depends on timing,
/// and its time counts `ROUTINE_SURCHARGE` times.
const NOVEL_EPISODES: u32 = 4;
const ROUTINE_SURCHARGE: u32 = 3;

pub(crate) struct Shares {
    entries: Vec<Entry>,
    /// Those of the last round.
    conditions: Option<Conditions>,
}

struct Entry {
    scenario: Scenario,
    choices: Choices,
    spent: Duration,
    episodes: u32,
    /// The episodes that have begun in any round, and have not been charged yet.
    running: u32,
}

impl Entry {
    /// Returns its time, including an estimate for the running episodes. Otherwise all rounds would choose the same scenario.
    fn committed(&self) -> Duration {
        self.spent + self.spent / self.episodes.max(1) * self.running
    }
}

impl Shares {
    pub fn new(scenarios: impl IntoIterator<Item = Scenario>) -> Self {
        let entries = scenarios.into_iter().map(|scenario| Entry {
            spent: initial_time(&scenario),
            scenario,
            choices: Choices::default(),
            episodes: 0,
            running: 0,
        });
        Self {
            entries: entries.collect(),
            conditions: None,
        }
    }

    pub fn scenarios(&self) -> impl Iterator<Item = &Scenario> {
        self.entries.iter().map(|entry| &entry.scenario)
    }

    pub fn remember(&mut self, name: &str, time: Duration, episodes: u32) {
        if let Some(entry) = self.entry(name) {
            entry.spent += time;
            entry.episodes += episodes;
        }
    }

    /// Forgives the scenarios that are ahead of most others. The records include the time of the coverage rounds.
    pub fn level(&mut self) {
        let per_weight = |entry: &Entry| entry.spent / entry.scenario.weight;
        let mut times = Vec::from_iter(self.entries.iter().map(per_weight));
        times.sort();
        for entry in self.entries.iter_mut().filter(|entry| entry.episodes > 0) {
            let max = times[times.len() * 2 / 3] * entry.scenario.weight;
            entry.spent = entry.spent.min(max);
        }
    }

    /// Returns the scenarios that these conditions allow, or else those of the last round with frequent snapshots.
    pub fn possible(&self, conditions: Option<&Conditions>) -> impl Iterator<Item = &Scenario> {
        let conditions = conditions.cloned().unwrap_or_else(|| Conditions {
            snapshots: SnapshotRate::Frequent,
            ..self
                .conditions
                .clone()
                .unwrap_or_else(Conditions::permissive)
        });
        (self.scenarios()).filter(move |scenario| conditions.why_not(&scenario.steps).is_none())
    }

    /// Chooses the alternatives of a scenario, for an episode that is not charged to it. Returns `None` if it is impossible.
    pub fn draw(
        &mut self,
        name: &str,
        conditions: &Conditions,
        stream: &mut Stream,
    ) -> Option<Scenario> {
        let Entry {
            scenario, choices, ..
        } = self.entry(name)?;
        let is_possible = conditions.why_not(&scenario.steps).is_none();
        is_possible.then(|| scenario.with_steps(choices.draw(&scenario.steps, conditions, stream)))
    }

    /// Returns the rate of snapshots whose own scenarios are further behind their shares.
    pub fn next_snapshot_rate(&self) -> SnapshotRate {
        let allows = |snapshots, entry: &Entry| {
            let known = self
                .conditions
                .clone()
                .unwrap_or_else(Conditions::permissive);
            let conditions = Conditions { snapshots, ..known };
            conditions.why_not(&entry.scenario.steps).is_none()
        };
        let time_per_weight = |rate, other| {
            let own = || {
                (self.entries.iter()).filter(|entry| allows(rate, entry) && !allows(other, entry))
            };
            let weight = own().map(|entry| entry.scenario.weight).sum();
            own()
                .map(Entry::committed)
                .sum::<Duration>()
                .checked_div(weight)
        };
        let (rare, frequent) = (SnapshotRate::Rare, SnapshotRate::Frequent);
        match (
            time_per_weight(rare, frequent),
            time_per_weight(frequent, rare),
        ) {
            (Some(own), Some(other)) if own < other => rare,
            (Some(_), None) => rare,
            _ => frequent,
        }
    }

    /// Returns the possible scenario that is furthest behind its share, with its alternatives chosen.
    pub fn next(&mut self, conditions: &Conditions, stream: &mut Stream) -> Option<Scenario> {
        self.conditions = Some(conditions.clone());
        let possible = (self.entries.iter_mut())
            .filter(|entry| conditions.why_not(&entry.scenario.steps).is_none());
        // Few rounds have rare snapshots, so a scenario that has not run yet must not wait for the next one.
        let is_rare = conditions.snapshots == SnapshotRate::Rare;
        let entry = possible.min_by_key(|entry| {
            let can_wait = !is_rare || entry.episodes + entry.running > 0;
            (can_wait, entry.committed() / entry.scenario.weight)
        })?;
        entry.running += 1;
        let steps = entry
            .choices
            .draw(&entry.scenario.steps, conditions, stream);
        Some(entry.scenario.with_steps(steps))
    }

    /// Charges an episode's duration to its scenario. `is_lagging` returns whether the coverage of a phase lags far
    /// behind that of the steady phase.
    pub fn charge(&mut self, name: &str, took: Duration, is_lagging: impl Fn(Phase) -> bool) {
        let Some(entry) = self.entry(name) else {
            return;
        };
        entry.episodes += 1;
        entry.running = entry.running.saturating_sub(1);
        entry.spent += match entry.scenario.own_injection() {
            Some(inject) if is_for_coverage(inject) && is_lagging(inject.phase) => {
                took / LAGGING_DISCOUNT
            }
            None if entry.episodes > NOVEL_EPISODES => took * ROUTINE_SURCHARGE,
            _ => took,
        };
    }

    fn entry(&mut self, name: &str) -> Option<&mut Entry> {
        (self.entries.iter_mut()).find(|entry| entry.scenario.name() == name)
    }
}

fn initial_time(scenario: &Scenario) -> Duration {
    let is_plain = scenario
        .own_injection()
        .is_some_and(|inject| !inject.witness && !inject.holds());
    if is_plain || Scenario::built_in().all(|built_in| built_in != scenario) {
        HEAD_START
    } else {
        HEAD_START + CLUSTER_DELAY * scenario.weight
    }
}

/// Returns whether an injection is the cheapest way to file operations that the steady phase does not reach.
fn is_for_coverage(inject: &Inject) -> bool {
    match inject.phase {
        Phase::CatchUp | Phase::Maintenance | Phase::Join | Phase::Election => {
            !inject.witness && !inject.holds()
        }
        Phase::Truncation => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_scenario_gets_its_share_of_the_time_and_more_only_while_it_lags() {
        assert_eq!(count_catch_ups(false), 9);
        assert!(count_catch_ups(true) > 25);
    }

    #[test]
    fn a_single_node_has_rounds_with_rare_snapshots() {
        let conditions = Conditions {
            nodes: 1,
            reports_roles: false,
            snapshots: SnapshotRate::Frequent,
            ..Conditions::permissive()
        };
        let mut shares = Shares::new(Scenario::built_in().cloned());
        let first = shares
            .next(&conditions, &mut Stream::derive(1, "shares"))
            .unwrap();
        shares.charge(first.name(), Duration::from_secs(20), |_| false);
        assert!(shares.next_snapshot_rate() == SnapshotRate::Rare);
    }

    fn count_catch_ups(is_lagging: bool) -> u32 {
        let both = Scenario::built_in()
            .filter(|scenario| ["steady", "catch-up"].contains(&scenario.name()));
        let (mut shares, mut catch_ups) = (Shares::new(both.cloned()), 0);
        let mut stream = Stream::derive(1, "shares");
        for _ in 0..143 {
            let next = shares.next(&Conditions::permissive(), &mut stream).unwrap();
            let is_catch_up = next.name() == "catch-up";
            catch_ups += u32::from(is_catch_up);
            let took = Duration::from_secs(if is_catch_up { 10 } else { 1 });
            shares.charge(next.name(), took, |_| is_lagging);
        }
        catch_ups
    }
}
