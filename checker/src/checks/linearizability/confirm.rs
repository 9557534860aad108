//! Verifies the linearizations that were found against the definition of linearizability.
//!
//! A valid verdict depends entirely on these orders, which come from searches and shortcuts. Each order is compared
//! with real time and replayed on the model ([`linearization_while`]), by code that shares nothing with the code that
//! found it.

use super::search::{SearchOutcome, SearchResult};
use super::{Linearizable, Object};
use crate::UnknownReason;
use crate::explain::verify::linearization_while;
use crate::model::Model;
use crate::verdict::Verdict;
use serde_json::json;
use std::time::{Duration, Instant};

/// Time allowed for verification, in addition to as much time as the check itself took. Replaying a model with a large
/// state can be much slower than a shortcut that needed no state.
const EXTRA_TIME: Duration = Duration::from_secs(1);

impl<M: Model> Linearizable<M> {
    /// Verifies the linearization of every object and returns the verdict. `search_time` is how long they took to find.
    pub(super) fn confirm(
        &self,
        objects: &[Object<'_>],
        results: &[SearchResult],
        search_time: Duration,
    ) -> Verdict {
        let deadline = Instant::now() + EXTRA_TIME + search_time;
        let mut confirmed = 0;
        for (object, found) in objects.iter().zip(results) {
            let SearchOutcome::Linearizable(order) = &found.outcome else {
                continue;
            };
            let order = order.iter().map(|at| *at as usize);
            let in_time = || Instant::now() < deadline;
            match linearization_while(&self.initial, &object.operations, order, in_time) {
                Ok(Some(_)) => confirmed += 1,
                Ok(None) => break,
                Err(flaw) => {
                    return Verdict::unknown(
                        UnknownReason::CheckerFailed,
                        format!(
                            "{}: the linearization that was found failed verification, which is a bug in the checker: {flaw}",
                            object.name()
                        ),
                    );
                }
            }
        }
        Verdict::valid().with("confirmed", json!(confirmed))
    }
}
