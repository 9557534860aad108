//! A run. What matters comes first: the verdict, then how the cluster came back, then the evidence. A definition stands
//! folded where its number is used.

mod backups;
mod cursor;
mod diagnosis;
mod known;
mod meanings;
mod proofs;
mod recovery;
mod returns;
mod state;

use crate::amounts::{count, duration, optional, percent};
use crate::analysis::measure::{Lane, Quantiles, Results};
use crate::analysis::metrics::Metric;
use crate::report::document::{
    Block, Document, Facts, Figure, Rows, Section, Text, code, footer, texts,
};
use crate::report::plots::Plots;
use checker::Validity;
pub use recovery::fault_by_fault;

/// `report.html`. `spec` is the text of `spec.yaml`, shown as it is.
pub fn render(results: &Results, plots: &Plots, spec: &str) -> String {
    document(results, plots, spec).html()
}

/// All that is said of a run. Without plots it has no pictures; a terminal needs none.
pub fn document(results: &Results, plots: &Plots, spec: &str) -> Document {
    let run = &results.run;
    let (bad, doubt) = (
        results.valid != Validity::Valid,
        results.valid == Validity::Unknown,
    );
    let mut verdicts = results.checks.values();
    let has_drawing =
        verdicts.any(|verdict| verdict.details.contains_key(checker::explain::DETAIL));
    let checks = || proofs::checks(results);
    let gates = || proofs::gates(results);
    let sections = [
        // Who reads of a violation, or of doubt, wants to see why before anything else.
        diagnosis::suspect(results).filter(|_| !has_drawing),
        bad.then(checks),
        diagnosis::suspect(results).filter(|_| has_drawing),
        doubt.then(gates),
        backups::section(results),
        Some(recovery::section(results, plots)),
        Some(state::section(results, plots)),
        Some(timeline(plots)),
        (!bad).then(checks),
        Some(proofs::faults(results, plots)),
        diagnosis::client_errors(results),
        Some(latency(results)),
        Some(availability(results)),
        (!doubt).then(gates),
        Some(not_exercised(results)),
        Some(circumstances(results, spec)),
    ];
    let faults = crate::amounts::listed(&results.nemesis).unwrap_or("no faults".into());
    let said = std::iter::once(&results.reason).chain(&run.remarks);
    let begun = match run.started.as_str() {
        "" => String::new(),
        started => format!(", run started {started}"),
    };
    Document {
        title: format!("{} {} seed {}", results.system, run.name, results.seed),
        verdict: Some((results.valid.into(), results.valid.to_string())),
        heading: format!("{} under {faults}", results.system).into(),
        said: texts(said),
        facts: facts(results),
        figures: figures(results),
        commands: match run.repeat.as_str() {
            "" => Vec::new(),
            command => vec![("repeat with", command.to_owned())],
        },
        sections: sections.into_iter().flatten().collect(),
        footer: footer(
            &format!("{}{begun}", run.version),
            &[
                "results.json",
                "history.jsonl",
                "faults.jsonl",
                "probes.jsonl",
                "status.jsonl",
                "plots/",
                "nodes/",
            ],
        ),
        script: Some(cursor::SCRIPT),
    }
}

fn facts(results: &Results) -> Facts {
    let (run, ops) = (&results.run, &results.ops);
    // Of the load alone: the final reads come after it.
    let rate = Metric::by_name("throughput.ok").and_then(|metric| metric.of(results));
    let rate = rate.map_or(String::new(), |ok| {
        format!(", {}", crate::amounts::rate(ok))
    });
    let effective = results.faults.iter().filter(|fault| fault.effective);
    let whole = format!(
        "{} on {} ({} nodes), workload {}, seed {}",
        results.system,
        run.environment,
        run.nodes.len(),
        results.workload,
        results.seed
    );
    let operations = format!(
        "{} ok, {} fail, {} unknown in {:.1} s{rate}",
        count(ops.ok),
        count(ops.fail),
        count(ops.info),
        results.load_seconds()
    );
    let faults = format!(
        "{} of {} took effect, {} took the leader or the majority away",
        effective.count(),
        results.faults.len(),
        results.rto.due
    );
    Facts::default()
        .with("run", whole)
        .with("operations", operations)
        .with("faults", faults)
}

/// The four that people ask for.
fn figures(results: &Results) -> Vec<Figure> {
    let (rto, rpo) = (&results.rto, &results.rpo);
    let first = &rto.all.first_success;
    let service = &results.availability.service;
    let closed = results.latency.operations.get("all");
    let not_measured = || "not measured".to_owned();
    vec![
        Figure {
            name: "RTO",
            value: match results.run.unprobed {
                true => not_measured(),
                false => results.restored_as(first.p50()),
            }
            .into(),
            said: match rto.due {
                _ if results.run.unprobed => "not measured: no probes".to_owned(),
                0 => "no fault took the leader or the majority away".to_owned(),
                due => format!(
                    "first success p50 {}, p95 {}, max {} over {} of {due} faults{} (resolution {})",
                    results.restored_as(first.p50()),
                    results.restored_as(first.p95()),
                    results.restored_as(first.max()),
                    first.n,
                    match rto.all.censored {
                        0 => String::new(),
                        open => format!("; {open} not over before the next fault"),
                    },
                    duration(rto.resolution_ms)
                ),
            },
            bad: rto.all.censored > 0,
        },
        Figure {
            name: "RPO",
            value: match (rpo.measured, rpo.unread_lists) {
                (false, _) => not_measured(),
                (true, 0) => format!("{} lost", count(rpo.lost)),
                (true, _) => format!("≥ {} lost", count(rpo.lost)),
            }
            .into(),
            said: backups::rpo_sentence(results).unwrap_or_else(|| rpo.sentence()),
            bad: rpo.lost > 0,
        },
        Figure {
            name: "available",
            value: service.up_ratio.map_or_else(not_measured, percent).into(),
            said: match service.up_ratio.zip(service.ratio) {
                None => "not measured: no probes".to_owned(),
                Some((up, served)) => format!(
                    "{} of the time; {} outages, longest {}, together {}; {} of {} probes served",
                    percent(up),
                    service.outages.count,
                    duration(service.outages.longest_ms),
                    duration(service.outages.total_ms),
                    percent(served),
                    count(service.probes),
                ),
            },
            bad: false,
        },
        Figure {
            name: "latency",
            value: closed
                .map_or("none".into(), |all| format!("p99 {}", duration(all.p99_ms)))
                .into(),
            said: closed.map_or("no operation succeeded".to_owned(), |all| {
                format!(
                    "p50 {}, p99 {}, p99.9 {}, max {} (closed loop)",
                    duration(all.p50_ms),
                    duration(all.p99_ms),
                    duration(all.p99_9_ms),
                    duration(all.max_ms)
                )
            }),
            bad: false,
        },
    ]
}

fn timeline(plots: &Plots) -> Section {
    let pictures = plots.timeline.iter();
    Section::new("time", "Over time")
        .explain("Bands are faults, from the moment each took effect until it was healed. All pictures share one scale. Clients \
             wait for each answer before they ask again; probes are sent at fixed times, whatever becomes of those before. \
             An operation is ok if it happened, fail if it certainly did not, and unknown if its client never learnt; where \
             it says partly, some of the probes were served.")
        .more(Block::Drawn(cursor::readout(&plots.series), Vec::new()))
        .pictures(pictures, true)
}

fn latency(results: &Results) -> Section {
    let latency = &results.latency;
    let clients = latency.operations.iter().map(|of| ("clients", of));
    let probes = latency.probes.iter().map(|of| ("probes", of));
    type Asked<'a> = (&'static str, (&'a String, &'a Quantiles));
    let rows = Rows::of(clients.chain(probes))
        .text("asked by", |(by, _): &Asked| *by)
        .text("operation", |(_, (name, _))| *name)
        .number("n", |(_, (_, all))| count(all.n))
        .number("p50", |(_, (_, all))| duration(all.p50_ms))
        .number("p90", |(_, (_, all))| duration(all.p90_ms))
        .number("p99", |(_, (_, all))| duration(all.p99_ms))
        .number("p99.9", |(_, (_, all))| duration(all.p99_9_ms))
        .number("max", |(_, (_, all))| duration(all.max_ms));
    let method = "Clients work in a closed loop: each waits for its answer before it asks again, so a stall is counted once \
                  for each client. Probes work in an open loop: each is timed from the moment it was meant to be sent, so a \
                  stall is counted as often as it would have been felt. Only successful requests are counted here; the \
                  others are in the availability.";
    Section::new("latency", "Latency")
        .more(rows)
        .more(Block::folded(
            "How latency is measured",
            vec![method.into()],
        ))
}

fn availability(results: &Results) -> Section {
    let found = &results.availability;
    let connections = found.by_connection.iter();
    let connections = connections.map(|(name, lane)| (format!("{name} connections"), lane));
    let nodes = found
        .by_node
        .iter()
        .map(|(name, lane)| (name.clone(), lane));
    let lanes = std::iter::once(("service".to_owned(), &found.service));
    let rows = Rows::of(lanes.chain(connections).chain(nodes))
        .text("probes of", |(name, _): &(String, &Lane)| name.clone())
        .number("available", |(_, lane)| lane.up_ratio.map(percent))
        .number("served", |(_, lane)| lane.ratio.map(percent))
        .number("sent", |(_, lane)| count(lane.probes))
        .group("outages")
        .number("n", |(_, lane)| lane.outages.count)
        .number("median", |(_, lane)| optional(lane.outages.p50_ms))
        .number("p95", |(_, lane)| optional(lane.outages.p95_ms))
        .number("longest", |(_, lane)| duration(lane.outages.longest_ms))
        .number("together", |(_, lane)| duration(lane.outages.total_ms));
    let mut method = format!(
        "A probe counts as served if it succeeded within {} of the moment it was meant to be sent. An outage is a longest run \
         of windows of {} in which less than {} of the probes were served; its ends are known to {}, the time between two \
         probes. The service is all nodes together: one node of five being down is no outage of the service.",
        duration(found.late_ms),
        duration(found.window_ms),
        percent(found.threshold),
        duration(found.resolution_ms)
    );
    if found.taking_writes < 1.0 {
        method += &format!(
            " Before the first fault some servers turned every write away, and {} of the probes went to the others: of the \
             service, that share of the threshold is asked for.",
            percent(found.taking_writes)
        );
    }
    Section::new("availability", "Availability")
        .more(rows)
        .more(Block::folded(
            "How availability is measured",
            vec![Text::from(method).into()],
        ))
}

/// What nothing is known of after this run, so that nobody takes silence for safety.
fn not_exercised(results: &Results) -> Section {
    let left_out = &results.run.not_exercised;
    let section = Section::new("not-exercised", "Not exercised");
    match left_out.is_empty() {
        true => section.more("Nothing on the list of what a run can leave out was left out."),
        false => section
            .explain("What this run did not do, and so says nothing about. It does not change the verdict; what must not be \
                 missing is a gate.")
            .say(Block::List(texts(left_out))),
    }
}

fn circumstances(results: &Results, spec: &str) -> Section {
    let run = &results.run;
    let facts = Facts::default()
        .with("system", &results.system)
        .with_any("program", run.program.as_ref())
        .with("environment", &run.environment)
        .with("nodes", run.nodes.join(" "))
        .with("started", &run.started)
        .with("shakedown", &run.version)
        .with_all(&run.machine);
    let section = Section::new("settings", "Settings and circumstances").more(facts);
    match spec.is_empty() {
        true => section,
        false => section.more(Block::folded(
            Text::from("All settings (") + code("spec.yaml") + ")",
            vec![Block::Verbatim(spec.to_owned())],
        )),
    }
}
