//! Writes the first line of a violation, which names the anomaly, the node and the fault in force:
//!
//! ```text
//! Stale read on n2: key 0 returned 74 at 4.59 s, although 111 had been acknowledged at 4.52 s. Fault 1 (partition on n2) was in force.
//! ```
//!
//! Most checkers record the anomaly in their verdict, so their headlines only add the node and the fault. A search for
//! a linearization names no anomaly; `reads` recognizes the common ones. The node is the one that the client contacted:
//! for a lost write, the writer.
//! The fault is context: it is not known to be the cause.

mod reads;
#[cfg(test)]
mod tests;

use super::compose::hints;
use super::{faults, wording};
use crate::history::{Operation, elements};
use crate::violation::{Anomaly, Violation};
use crate::{Checker, History, Validity, Verdict};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use text::shown::capitalize;

/// A longer description is cut at the end of its first clause.
const MAX_DESCRIPTION_BYTES: usize = 240;
/// Maximum number of active faults that a headline lists. If there are more, it names only the first and the last.
const MAX_NAMED_FAULTS: usize = 3;
const SECOND: u64 = 1_000_000_000;

/// Adds a headline to every invalid verdict from [`check_all`](crate::check_all). Call it after
/// [`explain_all`](super::explain_all), so that the diagrams get their nodes too.
///
/// `node_of` returns the node that received the request with the given event index, if it is known.
pub fn add_all<'n>(
    history: &History,
    checkers: &[Box<dyn Checker>],
    verdicts: &mut BTreeMap<String, Verdict>,
    node_of: &dyn Fn(u64) -> Option<&'n str>,
) {
    for (name, checker) in crate::check::named(checkers) {
        let verdict = verdicts.get_mut(&name);
        let Some(verdict) = verdict.filter(|verdict| verdict.valid == Validity::Invalid) else {
            continue;
        };
        let history = &*crate::time_conflict::explained(history, checker);
        let operations = history.operations().unwrap_or_default();
        let headline = compose(history, &operations, checker, verdict, node_of);
        let drawn = verdict
            .explanation()
            .into_iter()
            .flat_map(|explanation| &explanation.operations);
        verdict.process_nodes = drawn
            .filter_map(|operation| Some((operation.process, node_of(operation.index)?.to_owned())))
            .collect();
        verdict.headline = Some(headline);
        elements::restore(verdict);
    }
}

/// Adds the headline of a violation that was observed on a server instead of in the history. `statement` names the
/// anomaly and the node, and `during` is in nanoseconds since the start of the history.
pub fn add(verdict: &mut Verdict, statement: &str, history: &History, during: RangeInclusive<u64>) {
    let context = fault_context(history, *during.start(), during);
    verdict.headline = Some(sentences(statement, context));
}

impl Verdict {
    /// Returns the text to quote where there is room for one line: the headline, or else the reason.
    pub fn first_line(&self) -> &str {
        self.headline.as_deref().unwrap_or(&self.reason)
    }

    /// Returns the reason if it adds anything to the [first line](Self::first_line).
    pub fn second_line(&self) -> Option<&str> {
        let (reason, first_line) = (self.reason.as_str(), self.first_line());
        let repeats_violation = self.violation.as_ref().is_some_and(|violation| {
            let message = violation.to_string();
            if reason == message {
                // A headline puts the node between the anomaly and its description.
                first_line.contains(&violation.description)
            } else {
                reason.ends_with(&message) && first_line.contains(&message)
            }
        });
        let repeats_reason =
            first_line.contains(reason) || first_line.starts_with(&capitalize(reason));
        (!repeats_violation && !repeats_reason).then_some(reason)
    }
}

/// Returns the headline, and records the anomaly that it names.
fn compose<'n>(
    history: &History,
    operations: &[Operation<'_>],
    checker: &dyn Checker,
    verdict: &mut Verdict,
    node_of: &dyn Fn(u64) -> Option<&'n str>,
) -> String {
    let indices = BTreeSet::from_iter(hints(verdict, operations).operations);
    let named = operations.iter();
    let named =
        Vec::from_iter(named.filter(|operation| indices.contains(&operation.invocation.index)));
    let (violation, witnesses) = match (checker.object(), culprit(verdict, operations)) {
        (Some(object), Some(culprit)) => {
            let recognized = reads::recognize(object, operations, culprit);
            let violation = recognized.unwrap_or_else(|| not_linearizable(culprit));
            verdict.violation = Some(violation.clone());
            (Some(violation), vec![culprit])
        }
        _ => (verdict.violation.clone(), witnesses(verdict, &named)),
    };

    // Any server would show the loss of a write. The one that has acknowledged it broke its word.
    let lost = verdict
        .witness
        .lost_appends
        .first()
        .map(|append| append.index);
    let nodes = witnesses.iter();
    let nodes =
        BTreeSet::from_iter(nodes.filter_map(|operation| node_of(operation.invocation.index)));
    let nodes = lost
        .and_then(node_of)
        .map_or(nodes, |writer| [writer].into());
    let location = join(nodes).map_or(String::new(), |nodes| format!(" on {nodes}"));
    let (title, description) = match violation {
        Some(violation) => (violation.title(), violation.description),
        None => (
            format!("{} violation", checker.name()),
            verdict.reason.clone(),
        ),
    };
    let statement = format!("{}{location}: {}", capitalize(&title), abridge(description));

    let last = witnesses.iter().max_by_key(|operation| end_time(operation));
    let context = last.and_then(|last| {
        let begins = named
            .iter()
            .chain([last])
            .map(|operation| operation.invocation.time);
        let during = last.invocation.time..=end_time(last);
        fault_context(history, begins.min()?, during)
    });
    sentences(&statement, context)
}

/// Returns the operation that a search for a linearization could not order.
fn culprit<'o, 'h>(
    verdict: &Verdict,
    operations: &'o [Operation<'h>],
) -> Option<&'o Operation<'h>> {
    let index = verdict.witness.culprit.as_ref()?.index?;
    let mut operations = operations.iter();
    operations.find(|operation| {
        operation
            .completion
            .is_some_and(|event| event.index == index)
    })
}

/// Returns the operations in `named` whose results show the violation: the reads, if there are any. For a dependency
/// cycle it returns all of them, because no single transaction shows the violation.
fn witnesses<'o, 'h>(verdict: &Verdict, named: &[&'o Operation<'h>]) -> Vec<&'o Operation<'h>> {
    let reads = Vec::from_iter(
        named
            .iter()
            .copied()
            .filter(|operation| operation.op().is_read_only()),
    );
    if reads.is_empty() || !verdict.witness.anomalies.is_empty() {
        named.to_vec()
    } else {
        reads
    }
}

fn not_linearizable(culprit: &Operation<'_>) -> Violation {
    let key = culprit.op().key();
    Anomaly::LinearizabilityViolation.seen(format!(
        "process {} {}{} at {}, which no order of the operations allows",
        culprit.invocation.process,
        wording::action(culprit),
        key.map_or(String::new(), |key| format!(" (key {key})")),
        completed(culprit, 2)
    ))
}

/// Cuts a long description at the end of its first clause.
fn abridge(description: String) -> String {
    match description.split_once("; ") {
        Some((first, _)) if description.len() > MAX_DESCRIPTION_BYTES => format!("{first}; ..."),
        _ => description,
    }
}

/// Describes the faults that were active `during` the observation. If there were none, it describes the first fault
/// that was active after `since`, the start of the earliest operation involved, or else the last fault before that.
fn fault_context(history: &History, since: u64, during: RangeInclusive<u64>) -> Option<String> {
    let mut faults = faults::all(history);
    // Ignore faults recorded by other tools: they have no ids, so their end events cannot be matched reliably.
    faults.retain(|fault| fault.id.is_u64() && fault.span.from <= *during.end());
    let name = |fault: &faults::Fault| match fault.targets.as_slice() {
        [] => format!("{} ({})", fault.id, fault.span.kind),
        targets => format!(
            "{} ({} on {})",
            fault.id,
            fault.span.kind,
            targets.join(", ")
        ),
    };
    let still_active_at = |time: u64| {
        let faults = faults.iter();
        Vec::from_iter(faults.filter(|fault| fault.span.to.is_none_or(|to| to >= time)))
    };
    let in_force = still_active_at(*during.start());
    if let [first, others @ .., last] = &in_force[..]
        && in_force.len() > MAX_NAMED_FAULTS
    {
        let (first, last, others) = (name(first), name(last), others.len());
        return Some(format!(
            "Faults {first}, {last} and {others} others were in force"
        ));
    }
    if let Some(names) = join(in_force.iter().map(|fault| name(fault))) {
        return Some(match in_force.len() {
            1 => format!("Fault {names} was in force"),
            _ => format!("Faults {names} were in force"),
        });
    }
    let between = still_active_at(since);
    let fault = between.first().copied().or(faults.last())?;
    let (name, healed) = (name(fault), time(fault.span.to?, 2));
    Some(match between.len() {
        0 | 1 => format!("Fault {name} had been healed at {healed}"),
        count => format!(
            "Fault {name} and {} more were in force between these operations",
            count - 1
        ),
    })
}

fn sentences(statement: &str, context: Option<String>) -> String {
    let period = if statement.ends_with('.') { "" } else { "." };
    match context {
        Some(context) => format!("{statement}{period} {context}."),
        None => format!("{statement}{period}"),
    }
}

/// Joins items as `a, b and c`. Returns `None` if there are none.
fn join(items: impl IntoIterator<Item = impl Into<String>>) -> Option<String> {
    let mut items: Vec<String> = items.into_iter().map(Into::into).collect();
    let last = items.pop()?;
    Some(if items.is_empty() {
        last
    } else {
        format!("{} and {last}", items.join(", "))
    })
}

fn end_time(operation: &Operation<'_>) -> u64 {
    operation.completion.unwrap_or(operation.invocation).time
}

/// Formats the time of an operation's completion, or its index if the history has no meaningful times.
fn completed(operation: &Operation<'_>, decimals: usize) -> String {
    let event = operation.completion.unwrap_or(operation.invocation);
    match event.time {
        0..1_000 => format!("index {}", event.index),
        nanoseconds => time(nanoseconds, decimals),
    }
}

fn time(nanoseconds: u64, decimals: usize) -> String {
    if nanoseconds < SECOND {
        wording::timestamp(nanoseconds)
    } else {
        format!("{:.decimals$} s", nanoseconds as f64 / 1e9)
    }
}
