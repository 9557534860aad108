//! The measures of a run as single numbers with names: what thresholds, comparisons and trends speak of.
//!
//! A name is a path like `rto.steady_p95`; [`ALL`] lists them with their unit and what is better. A number
//! that a run does not have (no fault of that kind, no ledger) is `None`, never 0. One that something cut off has a
//! bound and no number: see [`Metric::reading`].

use crate::amounts::{count, duration};
use crate::analysis::measure::{CheckpointFigures, Lane, Quantiles, Results, Rpo};
use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::median;
use std::fmt;

/// One number of a run.
pub struct Metric {
    pub name: &'static str,
    pub unit: Unit,
    pub better: Better,
    /// What it is, in one sentence without a full stop.
    pub help: &'static str,
    source: Source,
}

/// Where it comes from.
enum Source {
    /// What is known exactly or not at all.
    Number(fn(&Results) -> Option<f64>),
    /// What may have been cut off.
    Reading(fn(&Results) -> Option<Reading>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Milliseconds.
    Time,
    Bytes,
    Count,
    PerSecond,
    /// Of 1.
    Ratio,
    /// Seconds of lost work.
    Seconds,
}

impl Unit {
    /// An amount in it, as thresholds are written.
    pub fn example(self) -> &'static str {
        match self {
            Unit::Time | Unit::Seconds => "5s",
            Unit::Bytes => "64MiB",
            Unit::Count => "0",
            Unit::PerSecond => "500/s",
            Unit::Ratio => "0.95",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Better {
    Lower,
    Higher,
}

/// By name: it is the only one of its name.
impl PartialEq for Metric {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl fmt::Debug for Metric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl Metric {
    /// The number, where it is known.
    pub fn of(&self, results: &Results) -> Option<f64> {
        self.reading(results)?.exact()
    }

    /// The number, or what it is at least.
    pub fn reading(&self, results: &Results) -> Option<Reading> {
        match self.source {
            Source::Number(number) => number(results).map(Reading::Exactly),
            Source::Reading(reading) => reading(results),
        }
    }

    pub fn by_name(name: &str) -> Option<&'static Metric> {
        ALL.iter().find(|metric| metric.name == name)
    }
}

const fn lower(
    name: &'static str,
    unit: Unit,
    help: &'static str,
    number: fn(&Results) -> Option<f64>,
) -> Metric {
    Metric {
        name,
        unit,
        better: Better::Lower,
        help,
        source: Source::Number(number),
    }
}

/// What may be known only to be at least so much.
const fn bounded(
    name: &'static str,
    unit: Unit,
    help: &'static str,
    reading: fn(&Results) -> Option<Reading>,
) -> Metric {
    Metric {
        name,
        unit,
        better: Better::Lower,
        help,
        source: Source::Reading(reading),
    }
}

/// A duration that the end of its observation may have cut off.
const fn waited(
    name: &'static str,
    help: &'static str,
    reading: fn(&Results) -> Option<Reading>,
) -> Metric {
    bounded(name, Unit::Time, help, reading)
}

const fn higher(
    name: &'static str,
    unit: Unit,
    help: &'static str,
    number: fn(&Results) -> Option<f64>,
) -> Metric {
    Metric {
        better: Better::Higher,
        ..lower(name, unit, help, number)
    }
}

/// A figure with its unit.
pub fn value(value: f64, unit: Unit) -> String {
    match unit {
        // An empty sum is -0.
        Unit::Time => duration(value + 0.0),
        Unit::Bytes => bytes(value),
        Unit::Count => match value.fract() == 0.0 && value >= 0.0 {
            true => count(value as u64),
            false => format!("{value:.1}"),
        },
        Unit::PerSecond => format!("{value:.1}/s"),
        Unit::Ratio => format!("{value:.4}"),
        Unit::Seconds => format!("{value:.3} s"),
    }
}

/// The same of what may only be known to be at least so much.
pub fn reading(reading: Reading, unit: Unit) -> String {
    let bound = if reading.is_exact() { "" } else { "≥ " };
    format!("{bound}{}", value(reading.known(), unit))
}

/// In a sentence, by the name of its metric.
pub fn said(reading: Reading, metric: &str) -> String {
    let known = match Metric::by_name(metric) {
        Some(metric) => value(reading.known(), metric.unit),
        None => reading.known().to_string(),
    };
    match reading.is_exact() {
        true => known,
        false => format!("at least {known}"),
    }
}

fn bytes(value: f64) -> String {
    let sign = if value <= -0.5 { "-" } else { "" };
    format!("{sign}{}", crate::amounts::size(value.abs().round() as u64))
}

fn operations(results: &Results) -> Option<&Quantiles> {
    let all = results.latency.operations.get("all")?;
    (all.n > 0).then_some(all)
}

fn probed_writes(results: &Results) -> Option<&Quantiles> {
    let writes = results.latency.probes.get("write")?;
    (writes.n > 0).then_some(writes)
}

fn load_seconds(results: &Results) -> Option<f64> {
    Some(results.load_seconds()).filter(|seconds| *seconds > 0.0)
}

/// Of the service's outages, if there were probes to see them.
fn outage(results: &Results, of: fn(&Lane) -> f64) -> Option<Reading> {
    let service = &results.availability.service;
    let ms = of(service);
    (service.probes > 0).then_some(Reading::new(ms, service.outages.goes_on()))
}

/// What was too short for the probes to see counts as the time between two of them.
fn after_leader_kills(results: &Results) -> Option<Reading> {
    let kills = results.faults.iter().filter(|fault| {
        fault.kind == "kill" && fault.targets.len() == 1 && fault.role.starts_with("leader")
    });
    let own = kills
        .filter_map(|fault| fault.rto.as_ref())
        .filter(|rto| !rto.carried_over);
    let readings = own.filter_map(|rto| {
        let served = rto
            .first_success_ms
            .map(|ms| ms.max(results.rto.resolution_ms));
        Reading::of(served, (!rto.censored.is_empty()).then_some(rto.window_ms))
    });
    censored::quantile(&Vec::from_iter(readings), median)
}

/// Of the durability ledgers; a bound where not all were read in the end.
fn lost(results: &Results, of: fn(&Rpo) -> f64) -> Option<Reading> {
    let rpo = &results.rpo;
    rpo.measured
        .then_some(Reading::new(of(rpo), rpo.unread_lists > 0))
}

fn checkpoints(results: &Results) -> Option<&CheckpointFigures> {
    let checkpoints = &results.checkpoints;
    checkpoints.measured.then_some(&checkpoints.all)
}

/// In the order in which they are shown.
pub const ALL: &[Metric] = &[
    higher(
        "throughput.ok",
        Unit::PerSecond,
        "successful operations in a second of load",
        |r| Some(operations(r)?.n as f64 / load_seconds(r)?),
    ),
    lower(
        "latency.p50",
        Unit::Time,
        "median latency of successful operations",
        |r| Some(operations(r)?.p50_ms),
    ),
    lower(
        "latency.p99",
        Unit::Time,
        "99th percentile of the latency of successful operations",
        |r| Some(operations(r)?.p99_ms),
    ),
    lower(
        "latency.p99_9",
        Unit::Time,
        "99.9th percentile of the latency of successful operations",
        |r| Some(operations(r)?.p99_9_ms),
    ),
    lower(
        "latency.max",
        Unit::Time,
        "longest latency of a successful operation",
        |r| Some(operations(r)?.max_ms),
    ),
    lower(
        "latency.write_p50",
        Unit::Time,
        "median latency of successful writes of the probes, from the intended send",
        |r| Some(probed_writes(r)?.p50_ms),
    ),
    lower(
        "latency.write_p99",
        Unit::Time,
        "99th percentile of the latency of successful writes of the probes",
        |r| Some(probed_writes(r)?.p99_ms),
    ),
    higher(
        "availability.served",
        Unit::Ratio,
        "probes served of all",
        |r| r.availability.service.ratio,
    ),
    higher(
        "availability.up",
        Unit::Ratio,
        "share of the time that was no outage",
        |r| r.availability.service.up_ratio,
    ),
    waited("outage.longest", "longest outage of the service", |r| {
        outage(r, |service| service.outages.longest_ms)
    }),
    waited("outage.total", "all outages of the service together", |r| {
        outage(r, |service| service.outages.total_ms)
    }),
    waited(
        "rto.leader_kill_p50",
        "median time from the kill of the leader alone to the first success",
        after_leader_kills,
    ),
    waited(
        "rto.first_success_p50",
        "median time from a fault to the first success, on any connection",
        |r| r.rto.all.first_success.p50(),
    ),
    waited(
        "rto.first_success_p95",
        "95th percentile of the time from a fault to the first success",
        |r| r.rto.all.first_success.p95(),
    ),
    waited(
        "rto.first_success_max",
        "longest time from a fault to the first success",
        |r| r.rto.all.first_success.max(),
    ),
    waited(
        "rto.first_success_kept_p95",
        "the same on connections that were open before the fault",
        |r| r.rto.all.first_success_kept.p95(),
    ),
    waited(
        "rto.first_success_new_p95",
        "the same on connections that were opened after the fault",
        |r| r.rto.all.first_success_new.p95(),
    ),
    waited(
        "rto.first_write_p95",
        "95th percentile of the time from a fault to the first acknowledged write",
        |r| r.rto.all.first_write.p95(),
    ),
    waited(
        "rto.detect_p50",
        "median time until a server was seen to notice a fault",
        |r| r.rto.all.detect.p50(),
    ),
    waited(
        "rto.elect_p50",
        "median time from then until a new leader was seen",
        |r| r.rto.all.elect.p50(),
    ),
    waited(
        "rto.steady_p50",
        "median time until throughput and p99 were those before the fault",
        |r| r.rto.all.steady.p50(),
    ),
    waited(
        "rto.steady_p95",
        "95th percentile of the time until throughput and p99 were those before the fault",
        |r| r.rto.all.steady.p95(),
    ),
    waited(
        "rto.rejoin_p50",
        "median time from the healing until the nodes that were hit had caught up",
        |r| r.rto.all.rejoin.p50(),
    ),
    waited(
        "rto.rejoin_p95",
        "95th percentile of the time until the nodes that were hit had caught up",
        |r| r.rto.all.rejoin.p95(),
    ),
    lower(
        "rto.censored",
        Unit::Count,
        "faults after which no success came before the next one or the end",
        |r| Some(r.rto.all.censored as f64),
    ),
    bounded(
        "rpo.lost",
        Unit::Count,
        "acknowledged writes that were gone afterwards",
        |r| lost(r, |rpo| rpo.lost as f64),
    ),
    bounded(
        "rpo.lost_seconds",
        Unit::Seconds,
        "time of the last acknowledged write minus that of the last surviving one",
        |r| lost(r, |rpo| rpo.lost_seconds),
    ),
    bounded(
        "rpo.lost_span_seconds",
        Unit::Seconds,
        "time from the first lost write to the last",
        |r| lost(r, |rpo| rpo.span_seconds()),
    ),
    lower(
        "checkpoints.write_amplification",
        Unit::Ratio,
        "bytes of checkpoints written for a byte changed",
        |r| r.checkpoints.all.write_amplification,
    ),
    lower(
        "checkpoints.bytes",
        Unit::Bytes,
        "bytes of checkpoints written by all servers",
        |r| Some(checkpoints(r)?.bytes_written as f64),
    ),
    lower(
        "checkpoints.longest_pause",
        Unit::Time,
        "longest time that taking a checkpoint stopped a server",
        |r| Some(checkpoints(r)?.longest_pause_us / 1e3),
    ),
    higher("ops.ok", Unit::Count, "operations that happened", |r| {
        Some(r.ops.ok as f64)
    }),
    lower(
        "ops.info",
        Unit::Count,
        "operations of unknown outcome",
        |r| Some(r.ops.info as f64),
    ),
];

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn names_are_paths_and_all_different() {
        let names: BTreeSet<&str> = ALL.iter().map(|metric| metric.name).collect();
        assert_eq!(names.len(), ALL.len());
        for metric in ALL {
            assert!(metric.name.contains('.'), "{}", metric.name);
            assert!(!metric.help.ends_with('.'), "{}", metric.name);
        }
        assert!(Metric::by_name("rpo.lost").is_some());
        assert!(Metric::by_name("rpo.found").is_none());
    }
}
