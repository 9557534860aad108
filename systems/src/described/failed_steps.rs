//! Remembers the procedures of a description that have failed, so that the store is not blamed for the consequences.

use crate::{Result, log_excerpt};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use testbed::NodeId;

/// An optional procedure may fail for a reason of the moment, such as a fault. It counts as broken after this many failures
/// without any success.
const MIN_OPTIONAL_FAILURES: u32 = 2;

#[derive(Default)]
pub(super) struct FailedSteps(Mutex<State>);

#[derive(Default)]
struct State {
    /// The errors of the procedures whose last execution for a server has failed.
    required: BTreeMap<(String, NodeId), String>,
    optional: BTreeMap<String, Optional>,
}

enum Optional {
    Works,
    Fails { times: u32, error: String },
}

impl FailedSteps {
    /// Records the result of a procedure that a server depends on, such as its repair.
    pub fn record_required(&self, path: &str, node: &NodeId, result: Result<()>) -> Result<()> {
        let (required, key) = (&mut self.0.lock().required, (path.to_owned(), node.clone()));
        match &result {
            Ok(()) => required.remove(&key),
            Err(error) => required.insert(key, log_excerpt::one_line(&error.to_string())),
        };
        result
    }

    /// Records the result of a procedure without which the run goes on, such as an incremental backup.
    pub fn record_optional<T>(&self, path: &str, result: Result<T>) -> Result<T> {
        let optional = &mut self.0.lock().optional;
        match (&result, optional.get_mut(path)) {
            (Ok(_), _) => drop(optional.insert(path.to_owned(), Optional::Works)),
            (Err(_), Some(Optional::Works)) => {}
            (Err(_), Some(Optional::Fails { times, .. })) => *times += 1,
            (Err(error), None) => {
                let error = log_excerpt::one_line(&error.to_string());
                optional.insert(path.to_owned(), Optional::Fails { times: 1, error });
            }
        }
        result
    }

    /// Returns the error of a required procedure, if its last execution for this server has failed.
    pub fn error(&self, path: &str, node: &NodeId) -> Option<String> {
        let key = (path.to_owned(), node.clone());
        self.0.lock().required.get(&key).cloned()
    }

    pub fn errors(&self) -> Vec<String> {
        let state = self.0.lock();
        let broken = state
            .optional
            .values()
            .filter_map(|optional| match optional {
                Optional::Fails { times, error } if *times >= MIN_OPTIONAL_FAILURES => Some(error),
                _ => None,
            });
        broken.chain(state.required.values()).cloned().collect()
    }

    pub fn clear(&self) {
        *self.0.lock() = State::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(is_ok: bool) -> Result<()> {
        is_ok
            .then_some(())
            .ok_or(crate::Error::Failed("refused".into()))
    }

    #[test]
    fn a_required_step_has_failed_until_it_succeeds_for_the_same_server() {
        let steps = FailedSteps::default();
        for (node, is_ok, errors) in [("n1", false, 1), ("n2", true, 1), ("n1", true, 0)] {
            let _ = steps.record_required("wipe.finish", &NodeId::new(node), result(is_ok));
            assert_eq!(steps.errors().len(), errors);
        }
    }

    #[test]
    fn an_optional_step_has_failed_only_if_it_keeps_failing_and_has_never_worked() {
        let steps = FailedSteps::default();
        for (is_ok, errors) in [(false, 0), (false, 1), (true, 0), (false, 0), (false, 0)] {
            let _ = steps.record_optional("snapshots.take", result(is_ok));
            assert_eq!(steps.errors().len(), errors);
        }
    }
}
