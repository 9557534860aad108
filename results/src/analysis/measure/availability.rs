//! Availability: the time in which no server acknowledged a write ([`writes`](super::writes)), and the share of the probes
//! that were served.
//!
//! A probe counts as served if it succeeded within [`late`](crate::records::recorded::Method::late) of its scheduled
//! time.
//!
//! Only the load phase counts. However, an outage that is ongoing when the load ends is followed to its end, because
//! truncating it would make it look shorter than it was.

use super::latency::connection_name;
use super::ms;
use super::writes::{Downtime, Writes};
use crate::analysis::statistics::nearest_rank;
use crate::records::recorded::{Method, Recorded};
use checker::history::observed::{Connection, Probe};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The group of [`Availability::by_connection`] that holds the stalled connections.
pub(crate) const STALLED: &str = "stalled";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Availability {
    /// The service as a whole. Its outages rest on the writes of clients and probes.
    pub service: Lane,
    /// The probes on `kept` and on `new` connections. The group `stalled` has the probes that went on waiting on a kept
    /// connection although their server was serving others, and its outages are those waits.
    pub by_connection: BTreeMap<String, Lane>,
    pub by_node: BTreeMap<String, Lane>,
    /// The probe interval.
    pub resolution_ms: f64,
    /// This and `threshold` repeat the [`Method`]. Outages no longer depend on them.
    pub window_ms: f64,
    pub threshold: f64,
    /// Fraction of the probes that went to servers which accepted writes before the first fault.
    #[serde(default = "whole")]
    pub taking_writes: f64,
    /// A probe whose response takes longer than this counts as not served.
    pub late_ms: f64,
}

fn whole() -> f64 {
    1.0
}

/// The availability observed by a group of probes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Lane {
    pub probes: u64,
    pub served: u64,
    /// Fraction of the probes that were served, or null without probes.
    pub ratio: Option<f64>,
    /// Fraction of the time outside outages, or null if no probe wrote.
    pub up_ratio: Option<f64>,
    pub outages: Outages,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Outages {
    pub count: u64,
    pub longest_ms: f64,
    pub total_ms: f64,
    pub p50_ms: Option<f64>,
    pub p95_ms: Option<f64>,
    pub intervals: Vec<Outage>,
}

/// One outage. Times are relative to the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outage {
    pub from_ms: f64,
    pub to_ms: f64,
    /// False if the outage was still ongoing when probing stopped, so that its length is a lower bound.
    pub ended: bool,
}

/// Returns whether the probe succeeded in time.
pub(crate) fn served(probe: &Probe, method: &Method) -> bool {
    probe.ok && probe.done.saturating_sub(probe.intended) <= method.late
}

/// Returns the fraction of the probes before the first fault that went to servers which accept writes. A server is
/// considered to reject writes if none succeeded and most of its responses were timely.
fn taking_writes(recorded: &Recorded) -> f64 {
    let first_fault_at = recorded.faults.iter().map(|record| record.time).min();
    let first_fault_at = first_fault_at.unwrap_or(u64::MAX);
    let method = &recorded.method;
    let mut nodes: BTreeMap<&str, WriteCounts> = BTreeMap::new();
    for probe in in_load(recorded).filter(|probe| probe.done < first_fault_at) {
        let node = nodes.entry(&probe.node).or_default();
        node.probes += 1;
        if probe.write {
            let is_late = probe.done.saturating_sub(probe.intended) > method.late;
            node.served += u64::from(served(probe, method));
            node.late += u64::from(is_late);
            node.in_time += u64::from(!is_late);
        }
    }
    let all: u64 = nodes.values().map(|node| node.probes).sum();
    let writable = nodes.values().filter(|node| !node.rejects_writes());
    let writable: u64 = writable.map(|node| node.probes).sum();
    if nodes.values().any(|node| node.served > 0) {
        writable as f64 / all as f64
    } else {
        1.0
    }
}

/// The number of probes of one node, and the outcomes of its write probes.
#[derive(Default)]
struct WriteCounts {
    probes: u64,
    served: u64,
    in_time: u64,
    late: u64,
}

impl WriteCounts {
    fn rejects_writes(&self) -> bool {
        self.served == 0 && self.in_time > self.late
    }
}

/// `outages` are those of the service.
pub(super) fn availability(recorded: &Recorded, outages: &[Downtime]) -> Availability {
    let method = &recorded.method;
    let group = |name: fn(&Probe) -> String| -> BTreeMap<String, Lane> {
        let groups = recorded
            .probes
            .iter()
            .into_group_map_by(|probe| name(probe));
        let lanes = groups.into_iter().map(|(name, probes)| {
            let outages = Writes::from_probes(&probes, method).outages(&[]);
            (name, lane(&probes, &outages, recorded))
        });
        lanes.filter(|(_, lane)| lane.probes > 0).collect()
    };
    let mut by_connection = group(|probe| connection_name(probe.connection).to_owned());
    let (stalled, stalls) = stalled_connections(recorded);
    if !stalled.is_empty() {
        by_connection.insert(STALLED.to_owned(), lane(&stalled, &stalls, recorded));
    }
    Availability {
        service: lane(&Vec::from_iter(&recorded.probes), outages, recorded),
        by_connection,
        by_node: group(|probe| probe.node.clone()),
        resolution_ms: ms(method.probe_interval),
        window_ms: ms(method.window),
        threshold: method.threshold,
        taking_writes: taking_writes(recorded),
        late_ms: ms(method.late),
    }
}

/// Returns the probes that went on waiting on a kept connection after their server had served a later one, and the periods in
/// which any of them did.
fn stalled_connections(recorded: &Recorded) -> (Vec<&Probe>, Vec<Downtime>) {
    let late = recorded.method.late;
    let is_slow = |probe: &&Probe| {
        probe.connection == Connection::Kept && probe.done.saturating_sub(probe.sent) > late
    };
    let successes = recorded.probes.iter().filter(|probe| probe.ok);
    let successes = Vec::from_iter(successes.sorted_by_key(|probe| probe.done));
    let mut stalls = Vec::new();
    for probe in in_load(recorded).filter(is_slow) {
        let first = successes.partition_point(|other| other.done < probe.sent);
        let mut meanwhile = successes[first..]
            .iter()
            .take_while(|other| other.done + late < probe.done);
        // A read may need no leader, so it does not show that a write could have been served.
        let overtaking = meanwhile.find(|other| {
            other.node == probe.node && other.sent >= probe.sent && (other.write || !probe.write)
        });
        stalls.extend(overtaking.map(|other| (other.done, probe)));
    }
    stalls.sort_by_key(|(from, _)| *from);
    let mut periods: Vec<Downtime> = Vec::new();
    for (from, probe) in &stalls {
        match periods.last_mut() {
            Some(last) if *from <= last.to => last.to = last.to.max(probe.done),
            _ => periods.push(Downtime {
                from: *from,
                to: probe.done,
                has_ended: true,
            }),
        }
    }
    (
        stalls.into_iter().map(|(_, probe)| probe).collect(),
        periods,
    )
}

/// Returns the probes that were scheduled during the load phase.
pub(crate) fn in_load(recorded: &Recorded) -> impl Iterator<Item = &Probe> {
    recorded
        .probes
        .iter()
        .filter(move |probe| is_in_load(recorded, probe))
}

fn is_in_load(recorded: &Recorded, probe: &Probe) -> bool {
    (recorded.marks.load_start..=recorded.marks.load_end).contains(&probe.intended)
}

/// Computes the availability of a group of probes. Both arguments may reach beyond the load phase.
fn lane(probes: &[&Probe], outages: &[Downtime], recorded: &Recorded) -> Lane {
    let (method, marks) = (&recorded.method, &recorded.marks);
    let probes = Vec::from_iter(probes.iter().filter(|probe| is_in_load(recorded, probe)));
    let in_time = probes.iter().filter(|probe| served(probe, method)).count() as u64;
    let total = probes.len() as u64;
    let outages = outages
        .iter()
        .filter(|outage| outage.from < marks.load_end && outage.to > marks.load_start);
    let down: u64 = (outages.clone())
        .map(|outage| outage.to.min(marks.load_end) - outage.from.max(marks.load_start))
        .sum();
    let load = marks.load_end.saturating_sub(marks.load_start);
    let share = |part: u64, whole: u64| (part as f64 / whole as f64 * 1e6).round() / 1e6;
    let has_writes = probes.iter().any(|probe| probe.write);
    Lane {
        probes: total,
        served: in_time,
        ratio: (total > 0).then(|| share(in_time, total)),
        up_ratio: (has_writes && load > 0).then(|| share(load - down, load)),
        outages: Outages::new(outages),
    }
}

impl Outages {
    pub(super) fn new<'a>(outages: impl Iterator<Item = &'a Downtime>) -> Self {
        let intervals = Vec::from_iter(outages.map(|outage| Outage {
            from_ms: ms(outage.from),
            to_ms: ms(outage.to),
            ended: outage.has_ended,
        }));
        let length = |outage: &Outage| ((outage.to_ms - outage.from_ms) * 1e3).round() / 1e3;
        let mut lengths: Vec<f64> = intervals.iter().map(length).collect();
        lengths.sort_by(f64::total_cmp);
        Self {
            count: lengths.len() as u64,
            longest_ms: lengths.last().copied().unwrap_or_default(),
            // Fold from 0.0, because the sum of no floats is -0.0.
            total_ms: (lengths.iter().fold(0.0, |sum, ms| sum + ms) * 1e3).round() / 1e3,
            p50_ms: nearest_rank(&lengths, 0.5),
            p95_ms: nearest_rank(&lengths, 0.95),
            intervals,
        }
    }

    /// Returns whether an outage was still ongoing when probing stopped.
    pub(crate) fn is_ongoing(&self) -> bool {
        self.intervals.iter().any(|outage| !outage.ended)
    }
}
