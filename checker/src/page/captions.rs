//! The text around the diagrams: titles, the table of the legal order, the evidence and the legend.

use crate::explain::wording::timestamp;
use crate::explain::{DrawnAnomaly, Explanation, LongestOrder, Verification};
use maud::{Html, html};
use std::collections::BTreeMap;
use text::shown::capitalize;

const MAX_STATES: usize = 6;
/// Maximum number of characters of a state to print.
const MAX_STATE_CHARS: usize = 60;
/// Maximum number of steps to list on each side of the offending operation.
const MAX_STEPS: usize = 14;

pub(super) fn lanes_title(explanation: &Explanation) -> String {
    let drawn = explanation.operations.iter();
    let mentioned_only = drawn.filter(|drawn_op| drawn_op.is_context).count();
    let core = explanation.operations.len() - mentioned_only;
    let mut title = match (core, explanation.core.operations) {
        (1, 0) => "The operation mentioned in the verdict".to_owned(),
        (n, 0) => format!("The {n} operations mentioned in the verdict"),
        (1, 1) => "Counterexample with 1 operation".to_owned(),
        (n, total) if n == total => format!("Counterexample with {n} operations"),
        (n, total) => format!("Counterexample with {total} operations ({n} shown)"),
    };
    if mentioned_only > 0 {
        title.push_str(&format!(
            ", and {mentioned_only} more mentioned in the verdict (grey)"
        ));
    }
    if !explanation.object.is_empty() {
        title.push_str(&format!("; {}", explanation.object));
    }
    title
}

pub(super) fn anomaly_title(anomaly: &DrawnAnomaly) -> String {
    let meaning = meaning(&anomaly.name);
    let colon = if meaning.is_empty() { "" } else { ": " };
    format!("{}{colon}{meaning}", anomaly.name)
}

/// Returns a short description of an anomaly for readers who do not know its name.
fn meaning(name: &str) -> &'static str {
    let plain = name
        .trim_end_matches("-process")
        .trim_end_matches("-realtime");
    match plain {
        "G0" => "write cycle (transactions overwrote each other's writes)",
        "G1c" => "circular information flow (transactions read or overwrote each other's writes)",
        "G-single" => {
            "read skew (a transaction saw some effects of other transactions but missed earlier ones)"
        }
        "G-nonadjacent" => {
            "a cycle with non-adjacent anti-dependencies, which snapshot isolation forbids"
        }
        "G2-item" | "G2" => {
            "anti-dependency cycle, such as write skew (transactions missed each other's writes)"
        }
        "G1a" => "aborted read (a transaction read a write that was rolled back)",
        "G1b" => "intermediate read (a transaction read another's non-final write)",
        "internal" => "a transaction's read contradicts its own earlier reads or writes",
        "garbage-read" => "a read returned a value that was never written",
        "duplicate-elements" => "a read returned the same element twice",
        "incompatible-order" => "two reads saw different orders",
        "lost-update" => {
            "two transactions read and updated the same version, so one update is lost"
        }
        "dirty-update" => "a transaction updated a version that was rolled back",
        "future-read" => "a transaction read one of its own later writes",
        _ => "",
    }
}

/// Names a process, with the node that it contacted if that is known.
pub(super) fn process(process: u64, nodes: &BTreeMap<u64, String>) -> String {
    match nodes.get(&process) {
        Some(node) => format!("process {process} on {node}"),
        None => format!("process {process}"),
    }
}

/// Renders the longest legal order as a table, with a row for the offending operation.
pub(super) fn order(
    explanation: &Explanation,
    nodes: &BTreeMap<u64, String>,
    placement: &LongestOrder,
) -> Html {
    let first = placement.before.saturating_sub(MAX_STEPS);
    let label = |operation: usize| {
        let drawn_op = &explanation.operations[operation];
        format!("{}: {}", process(drawn_op.process, nodes), drawn_op.label)
    };
    let after = placement.order.iter().enumerate().skip(placement.before);
    html! {
        div.scroll { table.order {
            thead { tr { th.n { "#" } th { "the longest legal order of these operations" } th { "state after it" } } }
            tbody {
                @if first > 0 { tr.faint { td {} td { (first + placement.hidden) " omitted" } td {} } }
                @else if placement.hidden > 0 {
                    tr.faint { td {} td { (placement.hidden) " omitted" } td { (shortened(&placement.initial)) } }
                } @else { tr.faint { td {} td { "initial state" } td { (shortened(&placement.initial)) } } }
                @for (at, order_step) in placement.order.iter().enumerate().take(placement.before).skip(first) {
                    tr { td.n { (at + 1) } td { (label(order_step.operation)) } td { (shortened(&order_step.after)) } }
                }
                tr.wrong { td.n { "✗" } td { (label(placement.stuck)) } td { "impossible: " (describe_states(placement)) } }
                @for (at, order_step) in after.take(MAX_STEPS) {
                    tr { td.n { (at + 1) } td { (label(order_step.operation)) } td { (shortened(&order_step.after)) } }
                }
            }
        } }
    }
}

/// Describes the states that the offending operation could have observed.
pub(super) fn describe_states(placement: &LongestOrder) -> String {
    let qualifier = if placement.complete {
        "can only be"
    } else {
        "may be, among others,"
    };
    let legal_states_note = match placement.fitting.as_slice() {
        [] => String::new(),
        fitting => format!(
            "it is legal in state {}, but then the remaining operations are not",
            join_alternatives(fitting)
        ),
    };
    match placement.states.as_slice() {
        [] if legal_states_note.is_empty() => {
            "it does not fit into any order of the other operations".to_owned()
        }
        [] => legal_states_note,
        states if legal_states_note.is_empty() => {
            format!("the state here {qualifier} {}", join_alternatives(states))
        }
        states => format!(
            "the state here {qualifier} {}; {legal_states_note}",
            join_alternatives(states)
        ),
    }
}

fn join_alternatives(states: &[String]) -> String {
    let shown: Vec<String> = states
        .iter()
        .take(MAX_STATES)
        .map(|state| shortened(state))
        .collect();
    match states.len() - shown.len() {
        0 => shown.join(" or "),
        more => format!("{} or one of {more} more", shown.join(" or ")),
    }
}

/// Abbreviates a long state by eliding its middle.
fn shortened(state: &str) -> String {
    let chars: Vec<char> = state.chars().collect();
    if chars.len() <= MAX_STATE_CHARS {
        return state.to_owned();
    }
    let begin: String = chars[..MAX_STATE_CHARS / 2].iter().collect();
    let end: String = chars[chars.len() - MAX_STATE_CHARS / 2..].iter().collect();
    format!("{begin} … {end}")
}

/// Returns sentences on the size of the counterexample, its verification, and the active faults.
pub fn evidence(explanation: &Explanation) -> Vec<String> {
    let core = &explanation.core;
    let mut lines = Vec::new();
    if core.operations > 0 {
        let summary = format!(
            "The violation can be reproduced with {} of the history's {} {}",
            text::shown::count(core.operations as u64),
            text::shown::count(core.total as u64),
            if core.total == 1 {
                "operation"
            } else {
                "operations"
            },
        );
        lines.push(if !core.minimal { format!("{summary}. A smaller counterexample may exist.") } else if core.operations == 1 { format!("{summary}.") } else { format!(
                "{summary}. This is minimal: removing any of them, along with its dependents, leaves a legal history."
)
        });
    }
    lines.extend(
        core.remarks
            .iter()
            .map(|remark| capitalize(&format!("{remark}."))),
    );
    if explanation.anomalies.is_empty() {
        lines.push(verification(&explanation.verification));
    }
    for fault in &explanation.faults {
        let until = match fault.to {
            Some(to) => format!("until {}", timestamp(to)),
            None => "and was not healed".to_owned(),
        };
        lines.push(format!(
            "Active fault: {}, from {} {until}.",
            fault.name,
            timestamp(fault.from)
        ));
    }
    lines
}

pub(super) fn verification(verification: &Verification) -> String {
    if !verification.confirmed {
        format!("Not confirmed: {}.", verification.text)
    } else if verification.independent {
        format!("Verified independently: {}.", verification.text)
    } else {
        format!("Rechecked: {}.", verification.text)
    }
}

/// Renders a legend for the types of dependency that occur in the anomalies.
pub(super) fn dependencies(explanation: &Explanation) -> Html {
    let used = |kind: &str| {
        let mut steps = explanation
            .anomalies
            .iter()
            .flat_map(|anomaly| &anomaly.steps);
        steps.any(|step| step.edge.as_deref() == Some(kind))
    };
    let kinds = [
        ("ww", "the second overwrote the first's write"),
        ("wr", "the second read the first's write"),
        ("rw", "the first read a version that the second overwrote"),
        (
            "process",
            "the same client ran the first and then the second",
        ),
        ("realtime", "the first completed before the second began"),
    ];
    html! {
        @if kinds.iter().any(|(kind, _)| used(kind)) {
            p.note {
                "Each arrow leads from a transaction to one that must come after it. "
                @for (kind, meaning) in kinds.iter().filter(|(kind, _)| used(kind)) {
                    strong { (kind) } ": " (meaning) ". "
                }
                "A cycle means that no such order exists."
            }
        }
    }
}

pub(super) fn how_to_read(explanation: &Explanation) -> Html {
    html! {
        dl.words {
            @if !explanation.operations.is_empty() {
                dt { "Lanes" }
                dd { "Each process (client) has one lane, labelled with the node that it contacted if that is known. A bar extends from the request to the response, and the operation took effect somewhere in between. Events are in order, but distances are not to scale." }
                dt { "Bars" }
                dd { "Solid: succeeded. Dashed and open to the right: the outcome is unknown, so it may have taken effect at any time after its request, or never. Dotted: failed, so it had no effect. Red: this response made the history invalid." }
            }
            @if explanation.longest_order.is_some() {
                dt { "Numbers" }
                dd { "A longest legal order of the other operations. The strip below shows the state after each one." }
                dt { "✗" }
                dd { "Where the red operation would have to take effect. Its result does not match the state at that point, in this order or in any other." }
            }
            @if !explanation.faults.is_empty() {
                dt { "Bands" }
                dd { "Faults, from injection until they were healed." }
            }
            @if !explanation.anomalies.is_empty() {
                dt { "Boxes and arrows" }
                dd { "A box is a transaction, shown with the values that it read. Each arrow explains why the next transaction must come later. Together the arrows form a cycle." }
            }
        }
    }
}
