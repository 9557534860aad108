//! The labels and tooltips of a story's drawing. Labels may be shortened; tooltips are complete.

use crate::records::story::{
    FaultEffect, ServerState, StateSpan, Story, StoryFault, Violation, ViolationKind,
};
use itertools::Itertools;

/// Maximum number of characters of a fault's label, so that it takes at most two thirds of a lane.
const MAX_LABEL_CHARS: usize = 80;

/// Returns the label of a fault on the lane of `node`, or `None` if the fault is not drawn there.
pub(super) fn fault_label(story: &Story, fault: &StoryFault, node: &String) -> Option<String> {
    let is_target = fault.targets.contains(node);
    let has_reached_point = fault.reached_by.as_ref().map_or(is_target, |by| by == node);
    let mut label = match link_verb(fault.effect).zip(peers(story, fault, node)) {
        Some((verb, peers)) => format!("{verb} {peers}"),
        None if is_target && fault.links.is_empty() => fault.title.clone(),
        None if has_reached_point && fault.point.is_some() => "triggered".to_owned(),
        None => return None,
    };
    if let Some(point) = fault.point.as_ref().filter(|_| has_reached_point) {
        label += &format!(" {point}");
    }
    Some(shorten(&label, MAX_LABEL_CHARS))
}

fn link_verb(effect: FaultEffect) -> Option<&'static str> {
    match effect {
        FaultEffect::CutLinks => Some("cut"),
        FaultEffect::HeldLinks => Some("held"),
        FaultEffect::HeldRequests => Some("requests held"),
        FaultEffect::SlowLinks => Some("degraded"),
        FaultEffect::Crash | FaultEffect::Pause | FaultEffect::Other => None,
    }
}

/// Names the other ends of a node's affected links, as in `to n2, n3`. A link of a target is shown only on the target's
/// lane, so an isolated server has one bar and its peers have none.
fn peers(story: &Story, fault: &StoryFault, node: &String) -> Option<String> {
    let is_shown = |peer: &&String| fault.targets.contains(node) || !fault.targets.contains(peer);
    let links = fault.links.iter();
    let receivers = links
        .clone()
        .filter_map(|(from, to)| (from == node).then_some(to));
    let senders = links.filter_map(|(from, to)| (to == node).then_some(from));
    let [receivers, senders] = [receivers.collect_vec(), senders.collect_vec()]
        .map(|peers| peers.into_iter().filter(is_shown).sorted().collect_vec());
    let names = |peers: &[&String]| {
        if peers.len() > 2 && peers.len() + 1 == story.lanes.len() {
            "all".to_owned()
        } else {
            peers.iter().join(", ")
        }
    };
    match (&receivers[..], &senders[..]) {
        ([], []) => None,
        (to, []) => Some(format!("to {}", names(to))),
        ([], from) => Some(format!("from {}", names(from))),
        (to, from) if to == from => Some(format!("to/from {}", names(to))),
        (to, from) => Some(format!("to {}; from {}", names(to), names(from))),
    }
}

pub(super) fn fault_tooltip(fault: &StoryFault) -> String {
    let end = match fault.to_ms {
        Some(to_ms) => format!(" to {}", seconds(to_ms)),
        None => ", never healed".to_owned(),
    };
    let (targets, start) = (fault.targets.join(", "), seconds(fault.from_ms));
    let mut text = format!(
        "Fault {}: {} on {targets}, from {start}{end}",
        fault.number, fault.title
    );
    if let Some(verb) = link_verb(fault.effect).filter(|_| !fault.links.is_empty()) {
        let mut links = fault
            .links
            .iter()
            .map(|(from, to)| format!("{from} → {to}"));
        text += &format!("\n{}: {}", text::shown::capitalize(verb), links.join(", "));
    }
    if let Some(point) = &fault.point {
        text += &format!("\nCrash point: {point}");
        text.extend(fault.reached_by.iter().map(|node| format!(" (on {node})")));
    }
    text
}

/// Returns the possible labels of a span, the longest first.
pub(super) fn span_labels(span: &StateSpan) -> Vec<String> {
    let name = match span.state {
        ServerState::Leader => "leader",
        ServerState::Down => "down",
        ServerState::Paused => "paused",
        ServerState::Unresponsive => "no response",
        ServerState::Running => "running",
    };
    match span.term {
        Some(term) => vec![
            format!("{name}, term {term}"),
            format!("term {term}"),
            format!("t{term}"),
        ],
        None => vec![name.to_owned()],
    }
}

pub(super) fn span_tooltip(node: &str, span: &StateSpan) -> String {
    let (from, to) = (seconds(span.from_ms), seconds(span.to_ms));
    format!("{node}: {}, from {from} to {to}", span_labels(span)[0])
}

pub(super) fn exit_tooltip(node: &str, time_ms: f64) -> String {
    format!("{node} exited unexpectedly at {}", seconds(time_ms))
}

/// Returns the label of a violation. The time comes first, so that it survives shortening.
pub(super) fn violation_label(story: &Story, violation: &Violation, max_chars: usize) -> String {
    let side = match violation.time_ms {
        time if time < story.from_ms => " earlier,",
        time if time > story.to_ms => " later,",
        _ => "",
    };
    shorten(&violation_text(violation, side), max_chars)
}

pub(super) fn violation_tooltip(violation: &Violation) -> String {
    let place = violation.node.as_ref().map(|node| format!(" on {node}"));
    violation_text(violation, &place.unwrap_or_default())
}

fn violation_text(violation: &Violation, place: &str) -> String {
    let what = match violation.kind {
        ViolationKind::LostWrite => "Lost write, acknowledged",
        ViolationKind::StaleRead => "Stale read",
        ViolationKind::Other => "Violation",
    };
    let time = seconds(violation.time_ms);
    format!("{what}{place} at {time}: {}", violation.description)
}

fn seconds(ms: f64) -> String {
    format!("{:.2} s", ms / 1e3)
}

pub(super) fn shorten(text: &str, max_chars: usize) -> String {
    if text.chars().count() <= max_chars {
        return text.to_owned();
    }
    let kept = text.chars().take(max_chars.saturating_sub(1));
    kept.chain(['…']).collect()
}
