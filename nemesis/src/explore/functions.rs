//! Chooses the functions at which a thread is stopped.
//!
//! The search arms the least-tried functions that have run, and the first that a thread enters gets the action. Most of them
//! cannot be reached in a given phase, so "least" is a limit for each phase, which rises when none is reached. The functions that
//! the load runs anyway are only armed in the steady phase, a few at a time.

use super::heuristics::{Heuristic, MAX_ATTEMPTS, TURNS};
use super::{Action, Phase};
use crate::Stream;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use testbed::disk::Point;
use testbed::tracer::Catalog;

/// If all were armed, the functions of a request would be tried in their order, and the deepest ones last.
const ARMED_STEADY_FUNCTIONS: usize = 4;
/// The same for the functions that change state. One is too few, since each round has only some kinds of traffic.
const ARMED_STATE_FUNCTIONS: usize = 2;
/// A crash only matters while state is changed or stored. Functions whose names suggest that get the first crashes.
const STATE_WORDS: [&str; 8] = [
    "appl", "commit", "persist", "save", "write", "flush", "snapshot", "compact",
];

/// Looks at the type and the method, but not at the path of the package.
fn changes_state(name: &str) -> bool {
    let name = name.rsplit('/').next().unwrap_or(name).to_ascii_lowercase();
    STATE_WORDS.iter().any(|word| name.contains(word))
}

#[derive(Default)]
pub(crate) struct Functions {
    pub catalog: Option<Arc<Catalog>>,
    /// The functions that run under a steady load, once that has been observed.
    pub steady: Option<BTreeSet<String>>,
    tries: BTreeMap<Action, BTreeMap<String, u32>>,
    max_tries: BTreeMap<(Phase, Action), u32>,
    /// The number of functions that had run at the last call of `has_news`.
    reached: usize,
}

impl Functions {
    /// Returns the points to arm among the functions that have run.
    pub fn choose(
        &self,
        reached: &[String],
        (phase, action): (Phase, Action),
        stream: &mut Stream,
    ) -> Vec<Point> {
        let max_tries = self.max_tries.get(&(phase, action)).copied().unwrap_or(0);
        let tries = |name: &str| self.tries.get(&action)?.get(name).copied();
        // Functions that change state are armed without the others, because the first one that is entered gets the crash.
        let prefers_state = phase == Phase::Steady
            && action.is_crash()
            && max_tries < MAX_ATTEMPTS
            && Heuristic::FunctionNames.is_on();
        if prefers_state && stream.below(TURNS.into()) > 0 {
            let steady = self.steady.iter().flatten();
            let mut untried =
                Vec::from_iter(steady.filter(|name| changes_state(name) && tries(name).is_none()));
            stream.shuffle(&mut untried);
            untried.truncate(ARMED_STATE_FUNCTIONS);
            if !untried.is_empty() {
                return untried
                    .iter()
                    .map(|name| Point::at_function(name))
                    .collect();
            }
        }
        let (mut common, mut armed): (Vec<_>, Vec<_>) =
            reached.iter().partition(|name| self.is_steady(name));
        armed.retain(|name| tries(name).unwrap_or(0) <= max_tries);
        if phase == Phase::Steady {
            common.sort_by_cached_key(|name| (tries(name), stream.below(u64::MAX)));
            armed.extend(common.into_iter().take(ARMED_STEADY_FUNCTIONS));
        }
        armed
            .into_iter()
            .map(|name| Point::at_function(name))
            .collect()
    }

    fn is_steady(&self, name: &str) -> bool {
        self.steady.iter().any(|steady| steady.contains(name))
    }

    /// Returns whether a steady function that changes state has had no kill. Some are never reached again, so this ends after
    /// as many kills as there are steady functions.
    pub fn lacks_kills(&self) -> bool {
        let (Some(steady), Some(kills)) = (&self.steady, self.tries.get(&Action::Kill)) else {
            return false;
        };
        let is_due = |name: &String| changes_state(name) && !kills.contains_key(name);
        steady.iter().any(is_due) && (kills.values().sum::<u32>() as usize) < steady.len()
    }

    pub fn record_try(&mut self, function: &str, action: Action) {
        let tries = self.tries.entry(action).or_default();
        *tries.entry(function.to_owned()).or_default() += 1;
    }

    /// Records that none of the chosen functions was reached.
    pub fn record_miss(&mut self, phase: Phase, action: Action) {
        *self.max_tries.entry((phase, action)).or_default() += 1;
    }

    /// Returns whether a function has run for the first time since the last call.
    pub fn has_news(&mut self) -> bool {
        let reached = self
            .catalog
            .as_ref()
            .map_or(0, |catalog| catalog.reached().len());
        std::mem::replace(&mut self.reached, reached) < reached
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_is_tried_again_only_after_a_miss_and_a_steady_one_only_in_its_phase() {
        let (reached, mut stream) = (
            ["apply", "restore"].map(String::from),
            Stream::derive(1, "test"),
        );
        let mut functions = Functions {
            steady: Some(["apply".into()].into()),
            ..Functions::default()
        };
        let mut armed = |functions: &Functions, phase| {
            let points = (0..50)
                .flat_map(|_| functions.choose(&reached, (phase, Action::Kill), &mut stream));
            BTreeSet::from_iter(points).len()
        };
        assert_eq!(
            [Phase::Steady, Phase::Recovery].map(|phase| armed(&functions, phase)),
            [2, 1]
        );
        functions.record_try("restore", Action::Kill);
        assert_eq!(armed(&functions, Phase::Recovery), 0);
        functions.record_miss(Phase::Recovery, Action::Kill);
        assert_eq!(
            [Phase::Steady, Phase::Recovery].map(|phase| armed(&functions, phase)),
            [1, 1]
        );
    }

    #[test]
    fn kills_are_lacking_until_each_function_that_changes_state_had_one_or_is_given_up() {
        for kills in [&["get", "apply"][..], &["get", "get", "list"]] {
            let mut functions = Functions {
                steady: Some(["apply", "get", "list"].map(String::from).into()),
                ..Functions::default()
            };
            for (number, name) in (1..).zip(kills) {
                functions.record_try(name, Action::Kill);
                assert_eq!(functions.lacks_kills(), number < kills.len());
            }
        }
    }

    #[test]
    fn crashes_come_first_at_functions_that_change_state_but_reach_all() {
        let names = (0..100).map(|number| {
            format!(
                "db/commit/x.{}{number}",
                if number < 10 { "Apply" } else { "get" }
            )
        });
        let reached = Vec::from_iter(names);
        let mut functions = Functions {
            steady: Some(reached.iter().cloned().collect()),
            ..Functions::default()
        };
        let (mut stream, mut tried) = (Stream::derive(1, "test"), Vec::new());
        for _ in 0..200 {
            let armed = functions.choose(&reached, (Phase::Steady, Action::Kill), &mut stream);
            tried.push(armed[0].function().unwrap().to_owned());
            functions.record_try(&tried[tried.len() - 1], Action::Kill);
        }
        assert!(
            tried[..20]
                .iter()
                .filter(|name| name.contains("Apply"))
                .count()
                >= 7,
            "{tried:?}"
        );
        assert_eq!(BTreeSet::from_iter(tried).len(), 100);
    }
}
