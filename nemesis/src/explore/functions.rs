//! Chooses the functions at which a thread is stopped.
//!
//! The search arms the least-tried functions that have run, and the first that a thread enters gets the action. Their names do
//! not matter. The functions that the load runs anyway are only armed in the steady phase, a few at a time. Most of the others
//! cannot be reached in a given phase, so all of them are armed, up to a number of tries that rises when none is reached.

use super::{Action, Phase, TURNS};
use crate::Stream;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use testbed::disk::Point;
use testbed::tracer::Catalog;

/// If all were armed, the functions of a request would be tried in their order, and the deepest ones last.
const ARMED_STEADY_FUNCTIONS: usize = 3;
/// A crash mostly matters where state changes, so a function that also runs without writes counts as tried this often.
const TRIES_OF_READ_PATH: u32 = 2;

#[derive(Default)]
pub(crate) struct Functions {
    pub catalog: Option<Arc<Catalog>>,
    /// The functions that run under a steady load, once that has been observed.
    pub steady: Option<BTreeSet<String>>,
    /// Those of them that also run while the clients only read.
    pub read_path: BTreeSet<String>,
    tries: BTreeMap<Action, BTreeMap<String, u32>>,
    max_tries: BTreeMap<(Phase, Action), u32>,
}

impl Functions {
    /// Returns the points to arm among the functions that have run.
    pub fn choose(
        &self,
        reached: &[String],
        phase: Phase,
        action: Action,
        stream: &mut Stream,
    ) -> Vec<Point> {
        let tries_of = |name: &str| self.tries.get(&action)?.get(name).copied();
        let tries = |name: &str| tries_of(name).unwrap_or(0);
        let (mut steady, mut armed): (Vec<_>, Vec<_>) =
            reached.iter().partition(|name| self.is_steady(name));
        let max_tries = self.max_tries.get(&(phase, action)).copied().unwrap_or(0);
        armed.retain(|name| tries(name) <= max_tries);
        if phase == Phase::Steady {
            // One of so many would nearly always be entered first.
            if !steady.is_empty() && stream.below(TURNS.into()) > 0 {
                armed.clear();
            }
            let is_postponed = |name: &String| action.is_crash() && self.read_path.contains(name);
            stream.shuffle(&mut steady);
            steady.sort_by_key(|name| {
                tries(name)
                    + if is_postponed(name) {
                        TRIES_OF_READ_PATH
                    } else {
                        0
                    }
            });
            armed.extend(steady.into_iter().take(ARMED_STEADY_FUNCTIONS));
        }
        Vec::from_iter(armed.into_iter().map(|name| Point::at_function(name)))
    }

    fn is_steady(&self, name: &str) -> bool {
        self.steady.iter().any(|steady| steady.contains(name))
    }

    pub fn record_try(&mut self, function: &str, action: Action) {
        let tries = self.tries.entry(action).or_default();
        *tries.entry(function.to_owned()).or_default() += 1;
    }

    /// Records that none of these points was reached. For a steady function, that counts as a try, or one that only some rounds
    /// run would stay armed for ever.
    pub fn record_miss(&mut self, armed: &[Point], phase: Phase, action: Action) {
        if phase != Phase::Steady {
            *self.max_tries.entry((phase, action)).or_default() += 1;
        }
        for function in armed.iter().filter_map(Point::function) {
            if self.is_steady(function) {
                self.record_try(function, action);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_is_tried_again_only_after_a_miss_and_a_steady_one_only_in_its_phase() {
        let reached = ["apply", "restore"].map(String::from);
        let mut functions = Functions {
            steady: Some(["apply".into()].into()),
            ..Functions::default()
        };
        let armed = |functions: &Functions| {
            let stream = &mut Stream::derive(1, "test");
            [Phase::Steady, Phase::Recovery].map(|phase| {
                let points =
                    (0..50).flat_map(|_| functions.choose(&reached, phase, Action::Kill, stream));
                BTreeSet::from_iter(points).len()
            })
        };
        assert_eq!(armed(&functions), [2, 1]);
        functions.record_try("restore", Action::Kill);
        assert_eq!(armed(&functions), [1, 0]);
        functions.record_miss(&[], Phase::Recovery, Action::Kill);
        assert_eq!(armed(&functions), [1, 1]);
    }

    #[test]
    fn a_function_that_reads_run_too_gets_its_first_kill_late() {
        let reached = Vec::from_iter((0..20).map(|number| format!("db.f{number}")));
        let mut functions = Functions {
            steady: Some(reached.iter().cloned().collect()),
            read_path: reached[..10].iter().cloned().collect(),
            ..Functions::default()
        };
        let stream = &mut Stream::derive(1, "test");
        let kills = (0..40).map(|_| {
            let armed = functions.choose(&reached, Phase::Steady, Action::Kill, stream);
            let name = armed[0].function().unwrap();
            functions.record_try(name, Action::Kill);
            functions.read_path.contains(name)
        });
        let is_on_read_path = Vec::from_iter(kills);
        assert_eq!(is_on_read_path[..20], [false; 20]);
        assert_eq!(is_on_read_path.iter().filter(|is| **is).count(), 10);
    }

    #[test]
    fn every_steady_function_that_is_reached_has_a_kill_although_others_never_are() {
        let reached = Vec::from_iter((0..100).map(|number| format!("db.f{number}")));
        let is_reached = |name: &&str| name.ends_with(['0', '1', '2', '3', '4']);
        let mut functions = Functions {
            steady: Some(reached.iter().cloned().collect()),
            ..Functions::default()
        };
        let (mut stream, mut killed) = (Stream::derive(1, "test"), BTreeSet::new());
        for _ in 0..75 {
            let armed = functions.choose(&reached, Phase::Steady, Action::Kill, &mut stream);
            match armed.iter().filter_map(Point::function).find(is_reached) {
                Some(name) => {
                    functions.record_try(name, Action::Kill);
                    killed.insert(name.to_owned());
                }
                None => functions.record_miss(&armed, Phase::Steady, Action::Kill),
            }
        }
        assert_eq!(killed.len(), 50);
    }
}
