//! Derives the states of one server over time. The fault journal says exactly when it was down or paused. At all other
//! times, a status sample holds until the next one.

use crate::analysis::measure::ms;
use crate::records::recorded::Recorded;
use crate::records::story::{FaultEffect, ServerLane, ServerState, StateSpan, StoryFault};
use checker::history::observed::Sample;
use itertools::Itertools;
use std::ops::Range;

/// The state of a server from one time on.
#[derive(Clone, Copy)]
struct Observation {
    time_ms: f64,
    state: ServerState,
    term: Option<u64>,
}

pub(super) fn lane(
    recorded: &Recorded,
    node: &String,
    faults: &[StoryFault],
    interval: &Range<f64>,
) -> ServerLane {
    let stops = faults.iter().filter(|fault| {
        matches!(fault.effect, FaultEffect::Crash | FaultEffect::Pause)
            && fault.targets.contains(node)
    });
    let stops = Vec::from_iter(stops);
    let mut changes = sampled(recorded, node);
    changes.retain(|sample| stopped_state(&stops, sample.time_ms).is_none());
    // A server whose first sample after a stop fails has not responded since that stop.
    let resumed_state = |time_ms| match changes.iter().find(|sample| sample.time_ms >= time_ms) {
        Some(next) if next.state == ServerState::Unresponsive => next.state,
        _ => ServerState::Running,
    };
    let boundaries = stops.iter().flat_map(|f| [Some(f.from_ms), f.to_ms]);
    let boundaries = boundaries.flatten().map(|time_ms| Observation {
        time_ms,
        state: stopped_state(&stops, time_ms).unwrap_or_else(|| resumed_state(time_ms)),
        term: None,
    });
    let mut changes = boundaries.chain(changes.iter().copied()).collect_vec();
    changes.sort_by(|a, b| a.time_ms.total_cmp(&b.time_ms));
    changes.dedup_by_key(|change| (change.state, change.term));

    let ends = changes.iter().skip(1).map(|next| next.time_ms);
    let spans = changes.iter().zip(ends.chain([interval.end]));
    let spans = spans.map(|(change, end_ms)| StateSpan {
        state: change.state,
        term: change.term,
        from_ms: change.time_ms.max(interval.start),
        to_ms: end_ms.min(interval.end),
    });
    let exits = recorded.faults.iter();
    let exits = exits.filter(|record| record.is_exit() && record.targets.contains(node));
    let exits_ms = exits.map(|record| ms(record.time));
    ServerLane {
        node: node.clone(),
        spans: spans
            .filter(|span| span.state != ServerState::Running && span.from_ms < span.to_ms)
            .collect(),
        exits_ms: exits_ms.filter(|time| interval.contains(time)).collect(),
    }
}

/// Returns the state in which faults keep a server at a time. A paused server that is killed is down.
fn stopped_state(stops: &[&StoryFault], time_ms: f64) -> Option<ServerState> {
    let is_in_force = |effect| {
        let mut stops = stops.iter().filter(|fault| fault.effect == effect);
        stops.any(|fault| (fault.from_ms..fault.to_ms.unwrap_or(f64::INFINITY)).contains(&time_ms))
    };
    if is_in_force(FaultEffect::Crash) {
        Some(ServerState::Down)
    } else {
        is_in_force(FaultEffect::Pause).then_some(ServerState::Paused)
    }
}

/// Returns the states that a server reported. A single missed response is ignored, because a busy machine causes those.
fn sampled(recorded: &Recorded, node: &str) -> Vec<Observation> {
    let samples = recorded.samples.iter().filter(|sample| sample.node == node);
    let samples = samples.collect_vec();
    let runs = samples.chunk_by(|a, b| a.up == b.up);
    let runs = runs.filter(|run| run[0].up || run.len() > 1);
    runs.flatten().map(|sample| observe(sample)).collect()
}

fn observe(sample: &Sample) -> Observation {
    let state = match (sample.up, sample.role.as_str()) {
        (false, _) => ServerState::Unresponsive,
        (true, "leader") => ServerState::Leader,
        (true, _) => ServerState::Running,
    };
    Observation {
        time_ms: ms(sample.time),
        state,
        term: (state == ServerState::Leader && sample.term > 0).then_some(sample.term),
    }
}
