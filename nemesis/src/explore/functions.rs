//! Chooses the functions at which a thread is stopped.
//!
//! Of the functions that have run, the least-tried ones are armed, and the first that a thread enters gets the action. Most of them
//! cannot be reached in a given phase, so "least" is a limit for each phase, which rises when none is reached. Outside the steady
//! phase, the functions that the load runs anyway are left out.

use super::{Action, Phase};
use crate::Stream;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use testbed::disk::Point;
use testbed::tracer::Catalog;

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
        let is_steady = |name: &str| self.steady.iter().any(|steady| steady.contains(name));
        // If all were armed, the functions of a request would be tried in their order, and the deepest ones last.
        let mut is_drawn = |name: &str| match phase {
            Phase::Steady => !is_steady(name) || stream.below(4) == 0,
            _ => !is_steady(name),
        };
        let armed = reached
            .iter()
            .filter(|name| tries(name).unwrap_or(0) <= max_tries && is_drawn(name));
        armed.map(|name| Point::at_function(name)).collect()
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
}
