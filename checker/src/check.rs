//! Runs several checkers on one history and isolates them from each other's panics.

use crate::coverage::Unchecked;
use crate::history::elements;
use crate::verdict::{Budget, Checker, Validity, Verdict};
use crate::{Event, History, Mop, Op, Phase, UnknownReason};
use std::any::Any;
use std::collections::{BTreeMap, HashSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

/// Runs every checker with the full budget and returns the verdicts by checker name.
///
/// A checker that panics yields `unknown` with the panic message. A second checker with the same name is reported as
/// `name-2`.
///
/// A valid verdict becomes unknown if some operation is not covered by any checker, or if the checker has observed
/// nothing of the history or of a key. An invalid verdict becomes unknown if an uncovered operation could explain the violation. Either
/// becomes unknown if it depends on a real-time order that the history does not record ([`History::sessions_only`]).
///
/// A valid verdict also becomes unknown if it depends on ignoring a read that returned nil, unless the history was read with
/// [`NilReads::Unknown`](crate::formats::NilReads::Unknown).
///
/// If the times of the file contradict the order of its lines ([`History::time_conflict`]), a verdict must hold in both orders.
pub fn check_all(
    history: &History,
    checkers: &[Box<dyn Checker>],
    budget: Budget,
) -> BTreeMap<String, Verdict> {
    let mut verdicts = check_each(history, checkers, budget);
    let check_again = |literal: &History| check_each(literal, checkers, budget);
    crate::nil_reads::confirm(history, &mut verdicts, check_again);
    if let Some(conflict) = &history.time_conflict {
        conflict.confirm(checkers, &mut verdicts, || {
            // Unless the conflict is jitter, the lost lines may belong to any time.
            if history.truncated && !conflict.is_jitter {
                return Err("the end of the file is missing");
            }
            Ok(check_all(&conflict.sort(history), checkers, budget))
        });
    }
    verdicts
}

fn check_each(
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
                let unaffected_verdict = check(
                    checker,
                    &unchecked.unaffected(history),
                    Budget { time, ..budget },
                );
                verdict = if unaffected_verdict.valid == Validity::Invalid {
                    unaffected_verdict
                } else {
                    Verdict::unknown(UnknownReason::Other, unchecked.reason())
                };
            } else if verdict.valid == Validity::Valid {
                verdict.make_unknown(UnknownReason::Other, unchecked.reason());
            } else if verdict.valid == Validity::Unknown {
                verdict.reason = format!("{}; {}", verdict.reason, unchecked.reason());
            }
        }
        if verdict.valid == Validity::Valid
            && checker.name() != "stats"
            && let Some(reason) = unobserved(checker, history)
        {
            verdict.make_unknown(UnknownReason::TooLittleData, reason);
        }
        let needs_real_time = history.sessions_only && checker.compares_processes_in_time();
        if verdict.valid == Validity::Invalid && needs_real_time {
            let reason = format!(
                "the history has no real-time order between processes, and this violation may depend on one: {}",
                verdict.reason
            );
            verdict.make_unknown(UnknownReason::Other, reason);
        }
        if verdict.valid == Validity::Valid && needs_real_time && checker.name() != "stats" {
            let reason =
                "the history has no real-time order between processes, which this model needs";
            verdict.make_unknown(UnknownReason::TooLittleData, reason.into());
        }
        elements::restore(&mut verdict);
        verdicts.insert(name, verdict);
    }
    verdicts
}

/// Returns why a checker has observed nothing in the history, or nothing of one of its sets or counters.
fn unobserved(checker: &dyn Checker, history: &History) -> Option<String> {
    if has_only_blind_transactions(checker, history) {
        return Some("no transaction with a read succeeded, so nothing was checked".into());
    }
    let succeeded = || {
        let events = history.events.iter().filter(
            |event| matches!(&event.phase, Phase::Ok(ret) if checker.covers(&event.op, Some(ret))),
        );
        events.map(|event| &event.op)
    };
    // Registers are exempt: a history with independent keys usually ends with one that was only written.
    let mut added = succeeded()
        .filter(|op| matches!(op, Op::Add { .. }))
        .peekable();
    added.peek()?;
    let read: HashSet<_> = succeeded()
        .filter(|op| op.is_read_only())
        .map(Op::key)
        .collect();
    // As in other checkers, a history that consists of writes alone is linearizable.
    read.iter().next()?;
    let unread = added
        .find(|op| !read.contains(&op.key()) && !read.contains(&None))?
        .key()?;
    Some(format!("key {unread} was added to, but never read"))
}

/// Returns whether transactions tried to read and none succeeded, and the checker saw only transactions that write. Any
/// result explains those.
fn has_only_blind_transactions(checker: &dyn Checker, history: &History) -> bool {
    let reads = |event: &Event| match &event.op {
        Op::Txn { ops } => Some(ops.iter().any(|step| matches!(step, Mop::Read { .. }))),
        _ => None,
    };
    let mut reading = (history.events.iter()).filter(|event| reads(event) == Some(true));
    let mut succeeded = history.events.iter().filter(
        |event| matches!(&event.phase, Phase::Ok(ret) if checker.covers(&event.op, Some(ret))),
    );
    reading.clone().next().is_some()
        && !reading.any(|event| matches!(event.phase, Phase::Ok(_)))
        && succeeded.all(|event| reads(event).is_some())
}

fn check(checker: &dyn Checker, history: &History, budget: Budget) -> Verdict {
    catch_unwind(AssertUnwindSafe(|| checker.check(history, budget))).unwrap_or_else(|panic| {
        Verdict::unknown(
            UnknownReason::CheckerFailed,
            format!("the checker itself failed: {}", message(&*panic)),
        )
    })
}

/// Pairs each checker with the unique name of its verdict.
pub(crate) fn named(checkers: &[Box<dyn Checker>]) -> impl Iterator<Item = (String, &dyn Checker)> {
    checkers.iter().enumerate().map(|(at, checker)| {
        let before = checkers[..at].iter();
        let earlier_duplicates = before
            .filter(|other| other.name() == checker.name())
            .count();
        let name = match earlier_duplicates {
            0 => checker.name().to_owned(),
            earlier_duplicates => format!("{}-{}", checker.name(), earlier_duplicates + 1),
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
