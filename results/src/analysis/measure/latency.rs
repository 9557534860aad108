//! Latency of the workload's clients and of the probes.
//!
//! Both count from when a request was due. Probes have a fixed schedule. Clients wait for their responses, so during a stall they
//! do not send the requests that are due (coordinated omission). Those are added with the time that they would have waited,
//! as HdrHistogram's correction does.
//!
//! A request that timed out counts too, with at least its deadline. Otherwise a store would look the faster, the more requests it
//! never responds to.

use super::availability::in_load;
use super::pace;
use super::quantiles::{Latencies, Quantiles};
use crate::records::recorded::{Recorded, Run};
use checker::Phase;
use checker::history::observed::Connection;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Latency {
    /// Latency of the operations of the load phase that succeeded or timed out, by operation name and in total (`all`). `n`
    /// counts only the successful ones.
    pub operations: BTreeMap<String, Quantiles>,
    /// Open-loop latency of such probes, for `read`, `write` and each kind of connection.
    pub probes: BTreeMap<String, Quantiles>,
    pub operations_loop: String,
    pub probes_loop: String,
    /// `None` in the results of 0.3.0 and earlier, whose latencies leave these requests out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeouts: Option<AllTimeouts>,
}

/// The requests of the load phase that timed out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AllTimeouts {
    pub operations: Timeouts,
    pub probe_writes: Timeouts,
}

/// The requests of one kind that timed out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Timeouts {
    pub n: u64,
    /// The shortest latency with which one of them counts.
    pub min_ms: Option<f64>,
}

impl Timeouts {
    fn add(&mut self, latency_ns: u64) {
        let ms = super::ms(latency_ns);
        self.n += 1;
        self.min_ms = Some(self.min_ms.map_or(ms, |min| min.min(ms)));
    }

    /// Returns whether a quantile is only a lower bound, because it might be higher if these requests had been waited for.
    pub(crate) fn censor(&self, quantile_ms: f64) -> bool {
        self.min_ms.is_some_and(|min| quantile_ms >= min)
    }
}

/// The shortest deadline of a probe, in nanoseconds.
const MIN_PROBE_DEADLINE: u64 = 1_000_000_000;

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
    /// Returns whether an error says that a request, or the connection for it, timed out.
    pub(crate) fn is_timeout(error: &str) -> bool {
        error.split(':').next() == Some("timeout") || error == "connect: timed out"
    }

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

impl Completion<'_> {
    /// Returns the latency with which it counts, or `None` if it failed without timing out.
    pub(crate) fn counted_latency(&self, run: &Run) -> Option<u64> {
        let deadline = (run.deadline_s * 1e9) as u64;
        match self.phase {
            Phase::Ok(_) => Some(self.latency),
            Phase::Fail(error) | Phase::Info(error) => {
                let has_run_out = deadline > 0 && self.latency >= deadline;
                (has_run_out || Latency::is_timeout(&error.0)).then(|| self.latency.max(deadline))
            }
            Phase::Invoke => None,
        }
    }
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
    let counted_latency = |completion: &Completion| {
        let is_in_load = completion.at <= recorded.marks.load_end;
        is_in_load.then(|| completion.counted_latency(&recorded.run))?
    };
    let mut timeouts = AllTimeouts::default();
    for completion in completions(recorded) {
        let Some(latency_ns) = counted_latency(&completion) else {
            continue;
        };
        let is_served = matches!(completion.phase, Phase::Ok(_));
        if !is_served {
            timeouts.operations.add(latency_ns);
        }
        for name in [completion.f, "all"] {
            histogram(&mut operations, name).record(latency_ns, is_served);
        }
    }
    for omitted in rate
        .into_iter()
        .flat_map(|rate| pace::omitted(recorded, rate))
    {
        if let Some(latency_ns) = counted_latency(&omitted.next) {
            for name in [omitted.next.f, "all"] {
                histogram(&mut operations, name).record(omitted.wait + latency_ns, false);
            }
        }
    }
    for probe in in_load(recorded) {
        let mut latency_ns = probe.done.saturating_sub(probe.intended);
        if !probe.ok {
            if !probe.error.as_deref().is_some_and(Latency::is_timeout) {
                continue;
            }
            latency_ns = latency_ns.max(MIN_PROBE_DEADLINE);
            if probe.write {
                timeouts.probe_writes.add(latency_ns);
            }
        }
        let kind = if probe.write { "write" } else { "read" };
        for name in [kind, connection_name(probe.connection)] {
            histogram(&mut probes, name).record(latency_ns, probe.ok);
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
        timeouts: Some(timeouts),
    }
}

pub(crate) fn connection_name(connection: Connection) -> &'static str {
    match connection {
        Connection::Kept => "kept",
        Connection::New => "new",
    }
}
