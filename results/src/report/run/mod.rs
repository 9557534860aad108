//! The report of a single run: first the verdict, then the recovery, then the evidence. Definitions are collapsed next
//! to the numbers that they explain.

mod backups;
mod cursor;
mod diagnosis;
mod meanings;
mod proofs;
mod recovery;
mod returns;
mod spec_fields;
mod state;
mod times;

use crate::amounts::{count, duration, optional, percent, pluralize};
use crate::analysis::measure::{Lane, Pacing, Quantiles, Results, STALLED};
use crate::analysis::metrics::Metric;
use crate::records::conclusion::Outcome;
use crate::records::recorded::Deviation;
use crate::report::document::{
    Block, Document, Facts, KeyMetric, Rows, Section, Text, code, footer, texts,
};
use crate::report::plots::Plots;
use checker::Validity;
pub use recovery::fault_by_fault;

/// Renders `report.html`. `spec` is the text of `spec.yaml`, which is included verbatim.
pub fn render(results: &Results, plots: &Plots, spec: &str) -> String {
    document(results, plots, spec).html()
}

/// Builds the report of a run. `plots` may be empty, as it is for the terminal.
pub fn document(results: &Results, plots: &Plots, spec: &str) -> Document {
    let run = &results.run;
    let (bad, is_unknown) = (
        results.valid != Validity::Valid,
        results.valid == Validity::Unknown,
    );
    let mut verdicts = results.checks.values();
    let has_drawing = verdicts.any(|verdict| verdict.explanation().is_some());
    let checks = || proofs::checks(results);
    let gates = || proofs::gates(results);
    let sections = [
        // The plots give the overview. If the run is not valid, its reason follows before everything else.
        (!has_drawing).then(|| timeline(plots)),
        diagnosis::suspect(results).filter(|_| !has_drawing),
        bad.then(checks),
        diagnosis::suspect(results).filter(|_| has_drawing),
        has_drawing.then(|| timeline(plots)),
        is_unknown.then(gates),
        backups::section(results),
        Some(recovery::section(results, plots)),
        Some(state::section(results, plots)),
        (!bad).then(checks),
        Some(proofs::faults(results, plots)),
        diagnosis::client_errors(results),
        Some(latency(results)),
        Some(availability(results)),
        (!is_unknown).then(gates),
        Some(not_exercised(results)),
        Some(circumstances(results, spec)),
    ];
    let faults = crate::amounts::listed(&results.nemesis).unwrap_or("no faults".into());
    let conclusions = std::iter::once(results.first_line()).chain(run.remarks.iter().cloned());
    let start_note = match run.started.as_str() {
        "" => String::new(),
        started => format!(", run started {started}"),
    };
    Document {
        title: format!("{} {} seed {}", results.system, run.name, results.seed),
        verdict: Some(results.conclusion.status().badge()),
        heading: format!("{} under {faults}", results.system).into(),
        conclusions: texts(conclusions),
        facts: facts(results),
        key_metrics: key_metrics(results),
        commands: match run.repeat.as_str() {
            "" => Vec::new(),
            command => vec![("repeat with", command.to_owned())],
        },
        sections: sections.into_iter().flatten().collect(),
        footer: footer(
            &format!("{}{start_note}", run.version),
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
    // The rate covers only the load phase, not the final reads.
    let rate = Metric::by_name("throughput.ok").and_then(|metric| metric.exact_value(results));
    let rate = rate.map_or(String::new(), |ok| {
        format!(", {}", crate::amounts::rate(ok))
    });
    let background = run.background_per_s.map_or(String::new(), |writes| {
        format!("; background writes {}", crate::amounts::rate(writes))
    });
    let effective = results.faults.iter().filter(|fault| fault.effective);
    let description = format!(
        "{} on {} ({}), workload {}, seed {}",
        results.system,
        run.environment,
        pluralize(run.nodes.len(), "node"),
        results.workload,
        results.seed
    );
    let operations = format!(
        "{} ok, {} fail, {} unknown in {:.1} s{rate}{background}",
        count(ops.ok),
        count(ops.fail),
        count(ops.info),
        results.load_seconds()
    );
    let faults = format!(
        "{} of {} took effect, {} hit the leader or a majority",
        effective.count(),
        results.faults.len(),
        results.rto.due
    );
    Facts::default()
        .with("run", description)
        .with("operations", operations)
        .with("faults", faults)
        .with_any(
            "scenario",
            results.checks.get("scenario").map(|check| &check.reason),
        )
}

/// Returns the four key metrics: RTO, RPO, availability and latency.
fn key_metrics(results: &Results) -> Vec<KeyMetric> {
    let (rto, rpo) = (&results.rto, &results.rpo);
    let permitted = crate::PermittedLosses::from_checks(&results.checks);
    let first = &rto.all.first_write;
    let service = &results.availability.service;
    let client_latency = results.latency.operations.get("all");
    let not_measured = || "not measured".to_owned();
    let stalled = results.availability.by_connection.get(STALLED);
    let stalled = stalled.map_or(String::new(), |lane| {
        format!(
            "; open connections stalled for another {}",
            duration(lane.outages.total_ms)
        )
    });
    let (bound, timed) = match results.latency.pacing() {
        Some(Pacing::AtRate) => ("", "from when each request was due"),
        Some(Pacing::Saturated) => ("≥ ", "the rate was not reached"),
        Some(Pacing::Unpaced) | None => ("", "closed loop"),
    };
    vec![
        KeyMetric {
            name: "RTO",
            value: if results.run.unprobed {
                not_measured()
            } else {
                results.format_probed_reading(first.p50())
            }
            .into(),
            description: match rto.due {
                _ if results.run.unprobed => "not measured: no probes".to_owned(),
                0 => "no fault hit the leader or a majority".to_owned(),
                due => format!(
                    "first write p50 {}, p95 {}, max {} over {} of {}{}{} (resolution {})",
                    results.format_probed_reading(first.p50()),
                    results.format_probed_reading(first.p95()),
                    results.format_probed_reading(first.max()),
                    first.n,
                    pluralize(due as usize, "fault"),
                    match first.censored {
                        0 => String::new(),
                        censored_count =>
                            format!("; {censored_count} not recovered before the next fault"),
                    },
                    no_failover(results),
                    duration(rto.resolution_ms)
                ),
            },
            bad: first.censored > 0,
        },
        KeyMetric {
            name: "RPO",
            value: match (rpo.measured, rpo.unread_lists) {
                (false, _) => not_measured(),
                (true, 0) => format!("{} lost", count(rpo.lost)),
                (true, _) => format!("≥ {} lost", count(rpo.lost)),
            }
            .into(),
            description: backups::rpo_sentence(results)
                .or(permitted.as_ref().map(ToString::to_string))
                .unwrap_or_else(|| rpo.sentence()),
            bad: rpo.lost > 0 && permitted.is_none(),
        },
        KeyMetric {
            name: "available",
            value: service.up_ratio.map_or_else(not_measured, percent).into(),
            description: match service.up_ratio.zip(service.ratio) {
                None => "not measured: no probe wrote".to_owned(),
                Some((up, served)) => format!(
                    "{} of the time; {}, longest {}, total {}{stalled}; {} of {} probes served{}",
                    percent(up),
                    pluralize(service.outages.count as usize, "outage"),
                    duration(service.outages.longest_ms),
                    duration(service.outages.total_ms),
                    percent(served),
                    count(service.probes),
                    // As in a store whose followers refuse clients.
                    if served < 0.75 * up {
                        " (every server is probed, and one that serves is enough)"
                    } else {
                        ""
                    },
                ),
            },
            bad: false,
        },
        KeyMetric {
            name: "latency",
            value: client_latency
                .map_or("none".into(), |all| {
                    format!("p99 {bound}{}", duration(all.p99_ms))
                })
                .into(),
            description: client_latency.map_or("no operation succeeded".to_owned(), |all| {
                format!(
                    "p50 {bound}{}, p99 {bound}{}, p99.9 {bound}{}, max {bound}{} ({timed})",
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

/// Returns a clause about the faults that were healed before another server had taken over, or an empty string.
fn no_failover(results: &Results) -> String {
    let failovers = results.faults.iter().filter_map(|fault| fault.failover());
    let bounds = Vec::from_iter(
        failovers
            .filter(|time| !time.is_exact())
            .map(|time| time.known()),
    );
    bounds
        .iter()
        .copied()
        .reduce(f64::min)
        .map_or(String::new(), |ms| {
            format!(
                "; no failover within {} after {}",
                duration(ms),
                pluralize(bounds.len(), "fault")
            )
        })
}

fn timeline(plots: &Plots) -> Section {
    let charts = plots.timeline.iter();
    Section::new("time", "Over time")
        .explain("Each band is a fault, from when it took effect until it was healed. A lag begins when its follower is cut off. \
        All plots share one time axis. Clients wait for each response before sending the next request, whereas probes \
        are sent on a fixed schedule. An operation is ok if it happened, fail if it certainly did not, and unknown if \
        its client never learned the outcome. Partly means that only some of the probes were served.")
        .push_detail(Block::Drawn(cursor::readout(&plots.series), Vec::new()))
        .plots(charts, true)
}

fn latency(results: &Results) -> Section {
    let latency = &results.latency;
    let clients = latency.operations.iter().map(|entry| ("clients", entry));
    let probes = latency.probes.iter().map(|entry| ("probes", entry));
    type LatencyRow<'a> = (&'static str, (&'a String, &'a Quantiles));
    let rows = Rows::new(clients.chain(probes))
        .text("sent by", |(by, _): &LatencyRow| *by)
        .text("operation", |(_, (name, _))| *name)
        .number("n", |(_, (_, all))| count(all.n))
        .number("p50", |(_, (_, all))| duration(all.p50_ms))
        .number("p90", |(_, (_, all))| duration(all.p90_ms))
        .number("p99", |(_, (_, all))| duration(all.p99_ms))
        .number("p99.9", |(_, (_, all))| duration(all.p99_9_ms))
        .number("max", |(_, (_, all))| duration(all.max_ms));
    let method = "Latency counts from when a request was due. Each client waits for its response, so the requests that are \
        due during a stall are not sent. They are counted with the time that they would have waited, unless the load has no \
        fixed rate. Probes are sent on a schedule of their own. Only successful requests are included here. The others count \
        toward availability.";
    Section::new("latency", "Latency")
        .push_detail(rows)
        .push_detail(Block::folded(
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
    let rows = Rows::new(lanes.chain(connections).chain(nodes))
        .text("probes to", |(name, _): &(String, &Lane)| name.clone())
        .number("available", |(_, lane)| lane.up_ratio.map(percent))
        .number("served", |(_, lane)| lane.ratio.map(percent))
        .number("sent", |(_, lane)| count(lane.probes))
        .group("outages")
        .number("n", |(_, lane)| lane.outages.count)
        .number("median", |(_, lane)| optional(lane.outages.p50_ms))
        .number("p95", |(_, lane)| optional(lane.outages.p95_ms))
        .number("longest", |(_, lane)| duration(lane.outages.longest_ms))
        .number("total", |(_, lane)| duration(lane.outages.total_ms));
    let method = format!(
        "An outage is a period in which no server acknowledged a write, of a client or of a probe. Every server must have \
         refused a write in it or kept one waiting, unless it follows the loss of the leader. A stall of less than {late} counts \
         as latency. The resolution is {}, the probe interval. The other rows apply this rule to a part of the probes, so they \
         are coarser. Stalled connections went on waiting although their server served new ones. A probe counts as served if it \
         succeeded within {late} of its scheduled send time.",
        duration(found.resolution_ms),
        late = duration(found.late_ms),
    );
    Section::new("availability", "Availability")
        .push_detail(rows)
        .push_detail(Block::folded(
            "How availability is measured",
            vec![Text::from(method).into()],
        ))
}

/// Lists what the run did not test, so that the absence of a failure is not mistaken for evidence.
fn not_exercised(results: &Results) -> Section {
    let bounds = results.conclusion.with_outcome(Outcome::NotTested);
    let bounds = bounds.map(|item| format!("The declared bound, {}: {}.", item.name, item.reason));
    let run = &results.run;
    let gaps = bounds.chain(Deviation::describe_all(&run.deviations));
    let gaps = Vec::from_iter(gaps.chain(run.not_exercised.iter().cloned()));
    // The faults that were not asked for are the same long list in most runs, so only the page has them.
    let mut on_page = gaps.clone();
    if !run.unplanned_faults.is_empty() {
        let kinds = run.unplanned_faults.join(", ");
        on_page.insert(0, format!("Faults: none of these was planned: {kinds}."));
    }
    let section = Section::new("not-exercised", "Not exercised");
    if on_page.is_empty() {
        section.push_detail("The run exercised everything that shakedown tracks.")
    } else {
        section
            .explain("This run provides no evidence about the following. These gaps do not change the verdict; mandatory \
            coverage is enforced by the gates.")
            .push_detail(Block::List(texts(on_page))).in_terminal([Block::List(texts(gaps))])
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
    let section = Section::new("settings", "Settings and environment").push_detail(facts);
    if spec.is_empty() {
        section
    } else {
        section
            .push_details(spec_fields::facts(spec))
            .push_detail(Block::folded(
                Text::from("All settings (") + code("spec.yaml") + ")",
                vec![Block::Verbatim(spec.to_owned())],
            ))
    }
}
