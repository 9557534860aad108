//! Availability as observed by the probes, in windows of their scheduled send times.
//!
//! A probe counts as served if it succeeded within [`late`](crate::records::recorded::Method::late) of its scheduled
//! time. An outage is a maximal sequence of windows in which the fraction of served probes is below the threshold. A
//! window without probes neither starts nor ends an outage. An outage lasts from the first unserved probe to the next
//! served one, so its resolution is the probe interval.
//!
//! In some stores, replicas reject all writes and clients use another server. The threshold for the whole service is
//! therefore scaled by the fraction of probes that go to servers which accept writes.
//!
//! Only probes of the load phase count. However, an outage that is ongoing when the load ends is followed to its end
//! with later probes, because truncating it would make it look shorter than it was.

use super::{latency::connection_name, ms};
use crate::analysis::statistics::nearest_rank;
use crate::records::recorded::{Method, Recorded};
use checker::history::observed::Probe;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Availability {
    /// The service as a whole: the probes of all nodes.
    pub service: Lane,
    pub by_connection: BTreeMap<String, Lane>,
    pub by_node: BTreeMap<String, Lane>,
    /// The probe interval.
    pub resolution_ms: f64,
    pub window_ms: f64,
    pub threshold: f64,
    /// Fraction of the probes that went to servers which accepted writes before the first fault. It scales `threshold`
    /// for the service and for each kind of connection.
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
    /// Fraction of the time outside outages, or null without probes.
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
    let mut nodes: BTreeMap<&str, Writes> = BTreeMap::new();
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
struct Writes {
    probes: u64,
    served: u64,
    in_time: u64,
    late: u64,
}

impl Writes {
    fn rejects_writes(&self) -> bool {
        self.served == 0 && self.in_time > self.late
    }
}

/// Returns the parameters for the service as a whole. If some servers reject writes, each window must cover every
/// server.
pub(crate) fn service_method(recorded: &Recorded) -> Method {
    let method = recorded.method;
    let share = taking_writes(recorded);
    let nodes: BTreeSet<&str> = in_load(recorded).map(|probe| &*probe.node).collect();
    let round = nodes.len() as u64 * method.probe_interval;
    Method {
        threshold: method.threshold * share,
        window: if share < 1.0 {
            method.window.max(round)
        } else {
            method.window
        },
        ..method
    }
}

pub(super) fn availability(recorded: &Recorded) -> Availability {
    let method = &recorded.method;
    let service = service_method(recorded);
    let per_node = Method {
        window: service.window,
        ..*method
    };
    let all: Vec<&Probe> = recorded.probes.iter().collect();
    let group = |name: fn(&Probe) -> String, method: &Method| {
        let groups = recorded
            .probes
            .iter()
            .into_group_map_by(|probe| name(probe));
        groups
            .into_iter()
            .map(|(name, probes)| (name, lane(&probes, recorded, method)))
            .filter(|(_, lane)| lane.probes > 0)
            .collect()
    };
    Availability {
        service: lane(&all, recorded, &service),
        by_connection: group(
            |probe| connection_name(probe.connection).to_owned(),
            &service,
        ),
        by_node: group(|probe| probe.node.clone(), &per_node),
        resolution_ms: ms(method.probe_interval),
        window_ms: ms(service.window),
        threshold: method.threshold,
        taking_writes: taking_writes(recorded),
        late_ms: ms(method.late),
    }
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

/// Computes the availability of a group of probes. `all` includes the probes after the load phase.
fn lane(all: &[&Probe], recorded: &Recorded, method: &Method) -> Lane {
    let (probes, others): (Vec<&Probe>, Vec<&Probe>) =
        all.iter().partition(|probe| is_in_load(recorded, probe));
    let in_time = probes.iter().filter(|probe| served(probe, method)).count() as u64;
    let total = probes.len() as u64;
    let mut outages = outages(&probes, method);
    let intended = || probes.iter().map(|probe| probe.intended);
    let span = intended()
        .max()
        .zip(intended().min())
        .map(|(last, first)| last - first + method.probe_interval);
    let share = |part: f64, whole: f64| (part / whole * 1e6).round() / 1e6;
    let up_ratio = span.map(|span| 1.0 - share(outages.total_ms.min(ms(span)), ms(span)));
    outages.follow(&others, method);
    Lane {
        probes: total,
        served: in_time,
        ratio: (total > 0).then(|| share(in_time as f64, total as f64)),
        up_ratio,
        outages,
    }
}

/// Returns the outages that a group of probes observed, in chronological order.
pub(crate) fn outages(probes: &[&Probe], method: &Method) -> Outages {
    let mut sorted: Vec<&Probe> = probes.to_vec();
    sorted.sort_by_key(|probe| probe.intended);
    let window = method.window.max(1);
    let mut intervals = Vec::new();
    // Scheduled times of the first and the last unserved probe of the current outage.
    let mut current_outage: Option<(u64, u64)> = None;
    for chunk in sorted.chunk_by(|a, b| a.intended / window == b.intended / window) {
        let in_time = chunk.iter().filter(|probe| served(probe, method)).count();
        let is_below_threshold = (in_time as f64) < method.threshold * chunk.len() as f64;
        let mut missed = chunk.iter().filter(|probe| !served(probe, method));
        let first_missed = missed.next().map(|probe| probe.intended);
        let last_missed = missed
            .next_back()
            .map(|probe| probe.intended)
            .or(first_missed);
        match (current_outage, is_below_threshold) {
            (None, true) => current_outage = first_missed.zip(last_missed),
            (Some((from, _)), true) => current_outage = Some((from, last_missed.unwrap_or(from))),
            (Some((from, last)), false) => {
                let recovered_at = sorted
                    .iter()
                    .find(|probe| probe.intended > last && served(probe, method))
                    .map_or(last, |probe| probe.intended);
                intervals.push((from, recovered_at, true));
                current_outage = None;
            }
            (None, false) => {}
        }
    }
    if let Some((from, last)) = current_outage {
        intervals.push((from, last + method.probe_interval, false));
    }
    Outages::from_intervals(
        intervals
            .into_iter()
            .map(|(from, to, ended)| Outage {
                from_ms: ms(from),
                to_ms: ms(to),
                ended,
            })
            .collect(),
    )
}

impl Outages {
    fn from_intervals(intervals: Vec<Outage>) -> Self {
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
    pub fn is_ongoing(&self) -> bool {
        self.intervals.iter().any(|outage| !outage.ended)
    }

    /// Extends an ongoing outage until the first of the `later` probes that was served.
    fn follow(&mut self, later: &[&Probe], method: &Method) {
        let Some(last) = self.intervals.last_mut().filter(|outage| !outage.ended) else {
            return;
        };
        let from_ms = last.from_ms;
        let after = later
            .iter()
            .filter(move |probe| ms(probe.intended) >= from_ms);
        let served_again = after.clone().filter(|probe| served(probe, method));
        let missed = after.map(|probe| probe.intended + method.probe_interval);
        if let Some(recovered_at) = served_again.map(|probe| probe.intended).min() {
            last.to_ms = ms(recovered_at);
            last.ended = true;
        } else if let Some(end) = missed.max() {
            last.to_ms = ms(end);
        }
        *self = Self::from_intervals(std::mem::take(&mut self.intervals));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::history::observed::Connection;

    const MS: u64 = 1_000_000;

    fn probe(at_ms: u64, took_ms: u64, ok: bool) -> Probe {
        Probe {
            intended: at_ms * MS,
            sent: at_ms * MS,
            done: (at_ms + took_ms) * MS,
            node: "n1".into(),
            connection: Connection::Kept,
            write: true,
            ok,
            error: None,
        }
    }

    fn find_outages(probes: &[Probe]) -> Outages {
        outages(&probes.iter().collect::<Vec<_>>(), &Method::default())
    }

    #[test]
    fn an_outage_lasts_from_the_first_probe_lost_to_the_first_one_served_again() {
        let probes: Vec<Probe> = (0..100)
            .map(|n| probe(n * 20, 1, !(20..45).contains(&n)))
            .collect();
        let found = find_outages(&probes);
        assert_eq!(found.count, 1);
        assert_eq!(found.longest_ms, 500.0);
        assert_eq!(found.intervals[0].from_ms, 400.0);
        assert_eq!(found.intervals[0].to_ms, 900.0);
        assert!(found.intervals[0].ended);
    }

    #[test]
    fn late_responses_count_as_an_outage() {
        let probes: Vec<Probe> = (0..100)
            .map(|n| {
                let stalled = (20..45).contains(&n);
                probe(n * 20, if stalled { 900 - n * 20 } else { 1 }, true)
            })
            .collect();
        // Probes scheduled less than `late` before the end of the stall were served in time.
        let found = find_outages(&probes);
        assert_eq!(found.count, 1);
        assert_eq!(found.intervals[0].from_ms, 400.0);
        assert_eq!(found.intervals[0].to_ms, 660.0);
    }

    #[test]
    fn one_lost_probe_in_a_good_window_is_no_outage() {
        let probes: Vec<Probe> = (0..100).map(|n| probe(n * 20, 1, n != 50)).collect();
        assert_eq!(find_outages(&probes).count, 0);
    }

    #[test]
    fn an_outage_is_followed_beyond_the_end_of_the_load() {
        let mut recorded = Recorded {
            probes: (0..100)
                .map(|n| probe(n * 20, 1, !(45..80).contains(&n)))
                .collect(),
            ..Recorded::default()
        };
        // The load ends 100 ms after the outage began.
        recorded.marks.load_end = 1_000 * MS;
        let service = availability(&recorded).service;
        assert_eq!(service.probes, 51);
        let outage = service.outages.intervals[0];
        assert_eq!((outage.from_ms, outage.to_ms), (900.0, 1_600.0));
        assert!(outage.ended && !service.outages.is_ongoing());
        assert_eq!(service.outages.longest_ms, 700.0);
        // Only the part within the load phase counts, which is about a tenth of that phase.
        assert!(
            (service.up_ratio.unwrap() - 0.882).abs() < 0.001,
            "{service:?}"
        );
        recorded.probes.truncate(70);
        let outages = availability(&recorded).service.outages;
        assert!(
            outages.is_ongoing() && outages.longest_ms == 500.0,
            "{outages:?}"
        );
    }

    #[test]
    fn replicas_that_reject_writes_are_not_a_service_outage() {
        // Three servers are probed in turn. n1 accepts writes until 1.2 s, and n2 from 1.5 s on.
        let mut probes: Vec<Probe> = (0..300).map(|n| probe(n * 10, 1, true)).collect();
        for (n, probe) in probes.iter_mut().enumerate() {
            let leader = match n {
                0..120 => 0,
                150.. => 1,
                _ => 3,
            };
            probe.node = format!("n{}", n % 3 + 1);
            probe.ok = n % 3 == leader;
        }
        let fault = serde_json::json!({"fault": 1, "step": "effective", "time": 1_200 * MS, "kind": "kill",
            "targets": ["n1"]});
        let mut recorded = Recorded {
            probes,
            faults: vec![serde_json::from_value(fault).unwrap()],
            ..Recorded::default()
        };
        recorded.marks.load_end = 3_000 * MS;
        let found = availability(&recorded);
        assert!((found.taking_writes - 1.0 / 3.0).abs() < 0.01, "{found:?}");
        let outages = &found.service.outages;
        assert_eq!(outages.count, 1, "{outages:?}");
        assert!((300.0..350.0).contains(&outages.longest_ms), "{outages:?}");
        assert_eq!(found.by_node["n3"].up_ratio, Some(0.0));
        // Servers that time out instead of rejecting writes still count toward the threshold.
        for probe in &mut recorded.probes {
            probe.done += if probe.ok { 0 } else { 1_000 * MS };
        }
        assert_eq!(availability(&recorded).taking_writes, 1.0);
    }

    #[test]
    fn an_ongoing_outage_is_marked_as_not_ended() {
        let probes: Vec<Probe> = (0..100).map(|n| probe(n * 20, 1, n < 50)).collect();
        let found = find_outages(&probes);
        assert_eq!(found.longest_ms, 1_000.0);
        assert!(!found.intervals[0].ended);
    }
}
