//! How long operations took: of the history's clients (closed loop: a client waits for its answer, so a
//! stall counts once per client) and of the probes (open loop: counted from the intended send, so a
//! stall counts as often as it would have been felt). Both are stated with the numbers.

use super::availability::in_load;
use super::quantiles::Quantiles;
use crate::records::recorded::Recorded;
use checker::Phase;
use checker::history::observed::Connection;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Latency {
    /// Closed loop, successful operations of the load phase, by operation name; `all` together.
    pub operations: BTreeMap<String, Quantiles>,
    /// Open loop from the intended send, successful probes of the load phase: `read`, `write`, and by connection.
    pub probes: BTreeMap<String, Quantiles>,
    pub operations_loop: String,
    pub probes_loop: String,
}

/// One completed operation of the history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Completion<'a> {
    pub at: u64,
    pub latency: u64,
    pub f: &'static str,
    pub phase: &'a Phase,
}

/// The completed operations in the order of their completion.
pub(crate) fn completions(recorded: &Recorded) -> impl Iterator<Item = Completion<'_>> {
    let mut open = HashMap::new();
    recorded.history.events.iter().filter_map(move |event| {
        if event.phase == Phase::Invoke {
            open.insert(event.process, event.time);
            return None;
        }
        let invoked = open.remove(&event.process)?;
        Some(Completion {
            at: event.time,
            latency: event.time.saturating_sub(invoked),
            f: event.op.name(),
            phase: &event.phase,
        })
    })
}

/// Those that succeeded: when they completed, and how long they had taken.
pub(crate) fn successes(recorded: &Recorded) -> Vec<(u64, u64)> {
    completions(recorded)
        .filter(|completion| matches!(completion.phase, Phase::Ok(_)))
        .map(|completion| (completion.at, completion.latency))
        .collect()
}

pub(super) fn latency(recorded: &Recorded) -> Latency {
    let operations = completions(recorded)
        .filter(|one| matches!(one.phase, Phase::Ok(_)) && one.at <= recorded.marks.load_end)
        .map(|one| ([one.f, "all"], one.latency));
    let probes = in_load(recorded).filter(|probe| probe.ok).map(|probe| {
        let kind = if probe.write { "write" } else { "read" };
        let took = probe.done.saturating_sub(probe.intended);
        ([kind, connection_name(probe.connection)], took)
    });
    Latency {
        operations: quantiles(operations),
        probes: quantiles(probes),
        operations_loop: "closed: each client waits for its answer".into(),
        probes_loop: "open: timed from the intended send".into(),
    }
}

/// Each latency counts under both of its names.
fn quantiles<'a>(all: impl Iterator<Item = ([&'a str; 2], u64)>) -> BTreeMap<String, Quantiles> {
    all.flat_map(|(names, took)| names.map(|name| (name, took)))
        .into_group_map()
        .into_iter()
        .map(|(name, took)| (name.to_owned(), Quantiles::of(took)))
        .collect()
}

pub(super) fn connection_name(connection: Connection) -> &'static str {
    match connection {
        Connection::Kept => "kept",
        Connection::New => "new",
    }
}
