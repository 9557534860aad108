//! Runs several checkers over one history; none can take the others' verdicts down with it.

use crate::History;
use crate::coverage::Unchecked;
use crate::history::elements;
use crate::verdict::{Budget, Checker, Validity, Verdict};
use std::any::Any;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

/// The verdict of every checker by its name. Each gets the whole budget. A checker that panics gives
/// `unknown` with the message; a second checker of the same name is called `name-2`.
///
/// A history is not valid if no checker uses one of its operations. It is not invalid for a violation that such an operation may
/// explain, or that rests on an order in time which it does not record ([`History::sessions_only`]). Such verdicts are unknown.
pub fn check_all(
    history: &History,
    checkers: &[Box<dyn Checker>],
    budget: Budget,
) -> BTreeMap<String, Verdict> {
    let mut verdicts = BTreeMap::new();
    let unchecked = Unchecked::find(history, checkers);
    for (name, checker) in named(checkers) {
        let started = Instant::now();
        let mut verdict = check(checker, history, budget);
        if let Some(unchecked) = unchecked.as_ref().filter(|_| checker.name() != "stats") {
            if verdict.valid == Validity::Invalid && unchecked.may_affect(checker) {
                let time = budget.time.saturating_sub(started.elapsed());
                let rest = check(
                    checker,
                    &unchecked.unaffected(history),
                    Budget { time, ..budget },
                );
                verdict = if rest.valid == Validity::Invalid {
                    rest
                } else {
                    Verdict::unknown(unchecked.reason())
                };
            } else if verdict.valid == Validity::Valid {
                verdict.valid = Validity::Unknown;
                verdict.reason = unchecked.reason();
            } else if verdict.valid == Validity::Unknown {
                verdict.reason = format!("{}; {}", verdict.reason, unchecked.reason());
            }
        }
        let rests_on_time = history.sessions_only && checker.compares_processes_in_time();
        if verdict.valid == Validity::Invalid && rests_on_time {
            verdict.valid = Validity::Unknown;
            verdict.reason = format!(
                "the history tells no order in time between processes, and this may rest on it: {}",
                verdict.reason
            );
        }
        elements::restore(&mut verdict);
        verdicts.insert(name, verdict);
    }
    verdicts
}

fn check(checker: &dyn Checker, history: &History, budget: Budget) -> Verdict {
    catch_unwind(AssertUnwindSafe(|| checker.check(history, budget))).unwrap_or_else(|panic| {
        Verdict::unknown(format!("the checker itself failed: {}", message(&*panic)))
    })
}

/// The checkers by the names under which their verdicts are kept.
pub(crate) fn named(checkers: &[Box<dyn Checker>]) -> impl Iterator<Item = (String, &dyn Checker)> {
    checkers.iter().enumerate().map(|(at, checker)| {
        let before = checkers[..at].iter();
        let same = before
            .filter(|other| other.name() == checker.name())
            .count();
        let name = match same {
            0 => checker.name().to_owned(),
            same => format!("{}-{}", checker.name(), same + 1),
        };
        (name, &**checker)
    })
}

fn message(panic: &(dyn Any + Send)) -> &str {
    panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("a panic without a message")
}
