//! Latency of the workload's clients and of the probes.
//!
//! Clients run in a closed loop: each waits for its response, so a stall counts once per client. Probes run in an open
//! loop and are timed from their scheduled send time, which avoids coordinated omission. The results state the method
//! of each.

use super::availability::in_load;
use super::quantiles::{Latencies, Quantiles};
use crate::records::recorded::Recorded;
use checker::Phase;
use checker::history::observed::Connection;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Latency {
    /// Closed-loop latency of the successful operations of the load phase, by operation name and in total (`all`).
    pub operations: BTreeMap<String, Quantiles>,
    /// Open-loop latency of the successful probes of the load phase, for `read`, `write` and each kind of connection.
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

/// Returns the completed operations in completion order.
pub(crate) fn completions(recorded: &Recorded) -> impl Iterator<Item = Completion<'_>> {
    let mut pending = HashMap::new();
    recorded.history.events.iter().filter_map(move |event| {
        if event.phase == Phase::Invoke {
            pending.insert(event.process, event.time);
            return None;
        }
        let invoked = pending.remove(&event.process)?;
        Some(Completion {
            at: event.time,
            latency: event.time.saturating_sub(invoked),
            f: event.op.name(),
            phase: &event.phase,
        })
    })
}

/// Returns the completion time and the latency of each successful operation.
pub(crate) fn successes(recorded: &Recorded) -> Vec<(u64, u64)> {
    completions(recorded)
        .filter(|completion| matches!(completion.phase, Phase::Ok(_)))
        .map(|completion| (completion.at, completion.latency))
        .collect()
}

pub(super) fn latency(recorded: &Recorded) -> Latency {
    let mut operations: BTreeMap<&str, Latencies> = BTreeMap::new();
    let mut probes: BTreeMap<&str, Latencies> = BTreeMap::new();
    fn record<'a>(histograms: &mut BTreeMap<&'a str, Latencies>, name: &'a str, nanoseconds: u64) {
        histograms
            .entry(name)
            .or_insert_with(Latencies::new)
            .record(nanoseconds);
    }
    for completion in completions(recorded) {
        if matches!(completion.phase, Phase::Ok(_)) && completion.at <= recorded.marks.load_end {
            record(&mut operations, completion.f, completion.latency);
            record(&mut operations, "all", completion.latency);
        }
    }
    for probe in in_load(recorded).filter(|probe| probe.ok) {
        let latency_ns = probe.done.saturating_sub(probe.intended);
        record(
            &mut probes,
            if probe.write { "write" } else { "read" },
            latency_ns,
        );
        record(&mut probes, connection_name(probe.connection), latency_ns);
    }
    let quantiles = |histograms: BTreeMap<&str, Latencies>| {
        histograms
            .into_iter()
            .map(|(name, latencies)| (name.to_owned(), latencies.quantiles()))
            .collect()
    };
    Latency {
        operations: quantiles(operations),
        probes: quantiles(probes),
        operations_loop: "closed: each client waits for its answer".into(),
        probes_loop: "open: timed from the intended send".into(),
    }
}

pub(crate) fn connection_name(connection: Connection) -> &'static str {
    match connection {
        Connection::Kept => "kept",
        Connection::New => "new",
    }
}
