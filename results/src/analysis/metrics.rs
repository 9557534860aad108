//! The named metrics of a run, which thresholds, comparisons and trends refer to.
//!
//! A name is a path such as `rto.steady_p95`. [`ALL`] lists the metrics with their units and directions. A metric that
//! a run did not measure, for example because it had no ledger, is `None`, never 0. A censored metric has only a lower
//! bound: see [`Metric::reading`].

use crate::amounts::{count, duration};
use crate::analysis::measure::{
    CheckpointMetrics, FaultSummary, Lane, Pacing, Quantiles, RecoveryStep, Results, Rpo, STALLED,
};
use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::median;
use crate::migrate::Definitions;
use checker::history::faults::FaultKind;
use std::fmt;

/// A named scalar that is derived from the results of a run.
pub struct Metric {
    pub name: &'static str,
    pub unit: Unit,
    pub better: Better,
    /// A one-sentence definition without a final period.
    pub help: &'static str,
    source: Source,
}

/// The function that extracts a metric from the results.
enum Source {
    /// A value that is either exact or missing.
    Number(fn(&Results) -> Option<f64>),
    /// A value that may be censored.
    Reading(fn(&Results) -> Option<Reading>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Milliseconds.
    Time,
    Bytes,
    Count,
    PerSecond,
    /// A fraction, where 1 is 100 %.
    Ratio,
    /// Seconds of lost work.
    Seconds,
}

impl Unit {
    /// Returns an example value in the syntax of thresholds.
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

/// Compares by name, because names are unique.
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
    /// Returns the exact value, or `None` if it is missing or censored.
    pub fn exact_value(&self, results: &Results) -> Option<f64> {
        self.reading(results)?.exact()
    }

    /// Returns the exact value or a lower bound.
    pub fn reading(&self, results: &Results) -> Option<Reading> {
        // While the machine or a tunnel to the servers was broken, the clients saw outages and times that were not the store's.
        let is_disturbed =
            results.machine_failure.is_some() || results.checks.contains_key("tunnel");
        if is_disturbed && !self.name.starts_with("rpo.") {
            return None;
        }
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

/// Defines a metric of which only a lower bound may be known.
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

/// Defines a duration that may be censored.
const fn censored_time(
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

/// Returns the note that must accompany a table of these metrics if it includes the latency of probes, whose names do not
/// show that they are measured differently from the other latencies.
pub(crate) fn probe_latency_note<'a>(
    mut names: impl Iterator<Item = &'a str>,
) -> Option<&'static str> {
    const NOTE: &str = "latency.write_* is measured by probes, half of which open a new connection, so it can exceed \
        latency.max. The other latencies are those of the workload's clients.";
    names
        .any(|name| name.starts_with("latency.write_"))
        .then_some(NOTE)
}

/// Formats a value with its unit.
pub fn value(value: f64, unit: Unit) -> String {
    match unit {
        // Adding 0.0 turns the -0.0 of an empty sum into 0.0.
        Unit::Time => duration(value + 0.0),
        Unit::Bytes => bytes(value),
        Unit::Count => {
            if value.fract() == 0.0 && value >= 0.0 {
                count(value as u64)
            } else {
                format!("{value:.1}")
            }
        }
        Unit::PerSecond => format!("{value:.1}/s"),
        Unit::Ratio => format!("{value:.4}"),
        Unit::Seconds => format!("{value:.3} s"),
    }
}

/// Like [`value`], but prefixes a lower bound with `≥`.
pub fn reading(reading: Reading, unit: Unit) -> String {
    let bound = if reading.is_exact() { "" } else { "≥ " };
    format!("{bound}{}", value(reading.known(), unit))
}

/// Formats a reading of the named metric for use in a sentence.
pub(crate) fn format_in_sentence(reading: Reading, metric: &str) -> String {
    let known = match Metric::by_name(metric) {
        Some(metric) => value(reading.known(), metric.unit),
        None => reading.known().to_string(),
    };
    if reading.is_exact() {
        known
    } else {
        format!("at least {known}")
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

/// Returns a quantile of the clients' latency, which is a lower bound if they could not reach their rate, or if it falls among the
/// requests that timed out.
fn latency(results: &Results, quantile: fn(&Quantiles) -> f64) -> Option<Reading> {
    let is_saturated = results.latency.pacing() == Some(Pacing::Saturated);
    let ms = quantile(results.latency.operations.get("all")?);
    let timeouts = results.latency.timeouts.unwrap_or_default().operations;
    Some(Reading::new(ms, is_saturated || timeouts.censor(ms)))
}

/// Returns a quantile of the latency of the probes that wrote.
fn write_latency(results: &Results, quantile: fn(&Quantiles) -> f64) -> Option<Reading> {
    let ms = quantile(results.latency.probes.get("write")?);
    let timeouts = results.latency.timeouts.unwrap_or_default().probe_writes;
    Some(Reading::new(ms, timeouts.censor(ms)))
}

fn load_seconds(results: &Results) -> Option<f64> {
    Some(results.load_seconds()).filter(|seconds| *seconds > 0.0)
}

/// Returns a statistic of the service's outages, or `None` if no probe wrote.
fn outage(results: &Results, statistic: fn(&Lane) -> f64) -> Option<Reading> {
    let service = &results.availability.service;
    let ms = statistic(service);
    service
        .up_ratio
        .map(|_| Reading::new(ms, service.outages.is_ongoing()))
}

fn stalled_connections(results: &Results) -> Option<f64> {
    let availability = &results.availability;
    let is_watched = availability.by_connection.contains_key("kept")
        && Definitions::from_results(results).watches_stalls();
    let stalled = availability.by_connection.get(STALLED);
    is_watched.then(|| stalled.map_or(0.0, |lane| lane.outages.total_ms))
}

/// Returns the median time to the first write after a leader kill. With other servers, that is the time until one took over.
fn after_leader_kills(results: &Results) -> Option<Reading> {
    let observed = results.observed();
    let kills = results.faults.iter().filter(|fault| {
        let is_own_outage = fault.rto.as_ref().is_some_and(|rto| !rto.carried_over);
        fault.kind == FaultKind::Kill
            && fault.targets.len() == 1
            && fault.role.starts_with("leader")
            && is_own_outage
    });
    let readings = kills.filter_map(|fault| {
        (fault.failover()).or_else(|| observed.reading(fault, RecoveryStep::FirstWrite))
    });
    censored::quantile(&Vec::from_iter(readings), median)
}

fn failover(results: &Results) -> Option<Reading> {
    let readings = results.faults.iter().filter_map(FaultSummary::failover);
    censored::quantile(&Vec::from_iter(readings), median)
}

/// Returns a statistic of the durability ledgers, which is a lower bound if the final reads missed some lists.
fn lost(results: &Results, statistic: fn(&Rpo) -> f64) -> Option<Reading> {
    let rpo = &results.rpo;
    rpo.measured
        .then_some(Reading::new(statistic(rpo), rpo.unread_lists > 0))
}

fn checkpoints(results: &Results) -> Option<&CheckpointMetrics> {
    let checkpoints = &results.checkpoints;
    checkpoints.measured.then_some(&checkpoints.all)
}

/// All metrics, in display order.
pub const ALL: &[Metric] = &[
    higher(
        "throughput.ok",
        Unit::PerSecond,
        "successful operations per second of the load phase",
        |r| Some(operations(r)?.n as f64 / load_seconds(r)?),
    ),
    censored_time(
        "latency.p50",
        "median latency of client operations, from when they were due, with timeouts",
        |r| latency(r, |all| all.p50_ms),
    ),
    censored_time(
        "latency.p99",
        "99th percentile latency of client operations, from when they were due, with timeouts",
        |r| latency(r, |all| all.p99_ms),
    ),
    censored_time(
        "latency.p99_9",
        "99.9th percentile latency of client operations, from when they were due, with timeouts",
        |r| latency(r, |all| all.p99_9_ms),
    ),
    censored_time(
        "latency.max",
        "maximum latency of client operations, from when they were due, with timeouts",
        |r| latency(r, |all| all.max_ms),
    ),
    censored_time(
        "latency.write_p50",
        "median latency of probe writes, with timeouts (open loop: timed from the scheduled send)",
        |r| write_latency(r, |writes| writes.p50_ms),
    ),
    censored_time(
        "latency.write_p99",
        "99th percentile latency of probe writes, with timeouts (open loop: timed from the scheduled send)",
        |r| write_latency(r, |writes| writes.p99_ms),
    ),
    higher(
        "availability.served",
        Unit::Ratio,
        "fraction of the probes that were served",
        |r| r.availability.service.ratio,
    ),
    higher(
        "availability.up",
        Unit::Ratio,
        "fraction of the time outside outages",
        |r| r.availability.service.up_ratio,
    ),
    censored_time(
        "outage.longest",
        "longest time in which no server acknowledged a write",
        |r| outage(r, |service| service.outages.longest_ms),
    ),
    censored_time(
        "outage.total",
        "total time in which no server acknowledged a write",
        |r| outage(r, |service| service.outages.total_ms),
    ),
    lower(
        "outage.stalled",
        Unit::Time,
        "total time in which a probe waited on an open connection, although its server served others",
        stalled_connections,
    ),
    censored_time(
        "rto.leader_kill_p50",
        "median time from killing only the leader until another server acknowledged a write",
        after_leader_kills,
    ),
    censored_time(
        "rto.failover_p50",
        "median time from killing, pausing or isolating the leader until another server acknowledged a write",
        failover,
    ),
    censored_time(
        "rto.first_success_p50",
        "median time from a fault to the first success, on any connection",
        |r| r.rto.all.first_success.p50(),
    ),
    censored_time(
        "rto.first_success_p95",
        "95th percentile of the time from a fault to the first success",
        |r| r.rto.all.first_success.p95(),
    ),
    censored_time(
        "rto.first_success_max",
        "longest time from a fault to the first success",
        |r| r.rto.all.first_success.max(),
    ),
    censored_time(
        "rto.first_success_kept_p95",
        "95th percentile of the time to the first success on connections opened before the fault",
        |r| r.rto.all.first_success_kept.p95(),
    ),
    censored_time(
        "rto.first_success_new_p95",
        "95th percentile of the time to the first success on connections opened after the fault",
        |r| r.rto.all.first_success_new.p95(),
    ),
    censored_time(
        "rto.first_write_p50",
        "median time from a fault to the first acknowledged write",
        |r| r.rto.all.first_write.p50(),
    ),
    censored_time(
        "rto.first_write_p95",
        "95th percentile of the time from a fault to the first acknowledged write",
        |r| r.rto.all.first_write.p95(),
    ),
    censored_time(
        "rto.first_write_max",
        "longest time from a fault to the first acknowledged write",
        |r| r.rto.all.first_write.max(),
    ),
    censored_time(
        "rto.detect_p50",
        "median time until a server detected a fault",
        |r| r.rto.all.detect.p50(),
    ),
    censored_time(
        "rto.elect_p50",
        "median time from detection until a new leader was observed",
        |r| r.rto.all.elect.p50(),
    ),
    censored_time(
        "rto.steady_p50",
        "median time until throughput and p99 returned to their baseline",
        |r| r.rto.all.steady.p50(),
    ),
    censored_time(
        "rto.steady_p95",
        "95th percentile of the time until throughput and p99 returned to their baseline",
        |r| r.rto.all.steady.p95(),
    ),
    censored_time(
        "rto.rejoin_p50",
        "median time from the heal until the fault's targets had caught up",
        |r| r.rto.all.rejoin.p50(),
    ),
    censored_time(
        "rto.rejoin_p95",
        "95th percentile of the time from the heal until the fault's targets had caught up",
        |r| r.rto.all.rejoin.p95(),
    ),
    lower(
        "rto.censored",
        Unit::Count,
        "faults after which no probe succeeded before the next fault or the end of the run",
        |r| (!r.run.unprobed).then_some(r.rto.all.censored as f64),
    ),
    bounded(
        "rpo.lost",
        Unit::Count,
        "acknowledged writes that were lost",
        |r| lost(r, |rpo| rpo.lost as f64),
    ),
    bounded(
        "rpo.lost_seconds",
        Unit::Seconds,
        "time from the last surviving write to the last acknowledged one",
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
        "checkpoint bytes written per byte changed",
        |r| r.checkpoints.all.write_amplification,
    ),
    lower(
        "checkpoints.bytes",
        Unit::Bytes,
        "checkpoint bytes written by all servers",
        |r| Some(checkpoints(r)?.bytes_written as f64),
    ),
    lower(
        "checkpoints.longest_pause",
        Unit::Time,
        "longest time for which a checkpoint paused a server",
        |r| Some(checkpoints(r)?.longest_pause_us / 1e3),
    ),
    higher("ops.ok", Unit::Count, "successful operations", |r| {
        Some(r.ops.ok as f64)
    }),
    lower(
        "ops.fail",
        Unit::Count,
        "operations that certainly failed",
        |r| Some(r.ops.fail as f64),
    ),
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

    #[test]
    fn every_latency_states_whether_probes_or_clients_measure_it() {
        for metric in ALL.iter().filter(|m| m.name.starts_with("latency.")) {
            let has_note = probe_latency_note([metric.name].into_iter()).is_some();
            let source = if has_note { "probe" } else { "client" };
            assert!(metric.help.contains(source), "{}", metric.name);
        }
    }
}
