//! Latency of the workload's clients and of the probes.
//!
//! Both count from when a request was due. Probes have a fixed schedule. Clients wait for their responses, so during a stall they
//! do not send the requests that are due (coordinated omission). Those are added with the time that they would have waited,
//! as HdrHistogram's correction does.

use super::availability::in_load;
use super::pace;
use super::quantiles::{Latencies, Quantiles};
use crate::records::recorded::Recorded;
use checker::Phase;
use checker::history::observed::Connection;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Latency {
    /// Latency of the successful operations of the load phase, by operation name and in total (`all`). `n` counts only the
    /// requests that were sent.
    pub operations: BTreeMap<String, Quantiles>,
    /// Open-loop latency of the successful probes of the load phase, for `read`, `write` and each kind of connection.
    pub probes: BTreeMap<String, Quantiles>,
    pub operations_loop: String,
    pub probes_loop: String,
}

/// How the latency of the clients was measured. [`Latency::operations_loop`] stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pacing {
    /// From when each request was due.
    AtRate,
    /// Likewise, but the store could not keep up. The backlog would have grown, so latencies are lower bounds.
    Saturated,
    /// From when each request was sent, because the load has no fixed rate.
    Unpaced,
}

impl Pacing {
    fn description(self) -> &'static str {
        match self {
            Self::AtRate => "timed from when each request was due",
            Self::Saturated => "lower bounds, because the rate was not reached",
            Self::Unpaced => "timed from sending, because the load has no fixed rate",
        }
    }
}

impl Latency {
    /// Returns `None` for the results of 0.2.0 and earlier, which ignored the requests that a stall delayed.
    pub(crate) fn pacing(&self) -> Option<Pacing> {
        let mut all = [Pacing::AtRate, Pacing::Saturated, Pacing::Unpaced].into_iter();
        all.find(|pacing| pacing.description() == self.operations_loop)
    }
}

/// One completed operation of the history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Completion<'a> {
    pub at: u64,
    pub latency: u64,
    pub process: u64,
    pub is_write: bool,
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
            process: event.process.0,
            is_write: !event.op.is_read_only(),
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

/// `rate` is the number of requests per second that the clients were to send.
pub(super) fn latency(recorded: &Recorded, rate: Option<f64>, pacing: Pacing) -> Latency {
    let mut operations: BTreeMap<&str, Latencies> = BTreeMap::new();
    let mut probes: BTreeMap<&str, Latencies> = BTreeMap::new();
    fn histogram<'a, 'h>(
        histograms: &'h mut BTreeMap<&'a str, Latencies>,
        name: &'a str,
    ) -> &'h mut Latencies {
        histograms.entry(name).or_insert_with(Latencies::new)
    }
    let is_counted = |completion: &Completion| {
        matches!(completion.phase, Phase::Ok(_)) && completion.at <= recorded.marks.load_end
    };
    for completion in completions(recorded).filter(is_counted) {
        for name in [completion.f, "all"] {
            histogram(&mut operations, name).record(completion.latency);
        }
    }
    for omitted in rate
        .into_iter()
        .flat_map(|rate| pace::omitted(recorded, rate))
    {
        if is_counted(&omitted.next) {
            for name in [omitted.next.f, "all"] {
                histogram(&mut operations, name)
                    .record_omitted(omitted.wait + omitted.next.latency);
            }
        }
    }
    for probe in in_load(recorded).filter(|probe| probe.ok) {
        let latency_ns = probe.done.saturating_sub(probe.intended);
        let kind = if probe.write { "write" } else { "read" };
        for name in [kind, connection_name(probe.connection)] {
            histogram(&mut probes, name).record(latency_ns);
        }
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
        operations_loop: pacing.description().into(),
        probes_loop: "open: timed from the intended send".into(),
    }
}

pub(crate) fn connection_name(connection: Connection) -> &'static str {
    match connection {
        Connection::Kept => "kept",
        Connection::New => "new",
    }
}
