//! The report of a sweep, which starts with the recommendation.

use super::wording::{self, percent};
use crate::amounts::{assigned, count, duration, optional, rate};
use crate::records::bucket::BucketUsage;
use crate::report::document::{
    Block, Card, Document, Facts, Rows, Section, Text, Tone, bad, badged, code, explained, footer,
    good, heading, report_of, texts,
};
use crate::report::effects;
use crate::report::plots::sweep::{self as plots, Mark, costs, durations, format_interval, phases};
use crate::sweep::{
    Chart, CheckedCandidate, CurveCell, Findings, Interval, Measure, Optimum, STEP, Sweep, Verdict,
};
use ::text::shown::capitalize;
use std::collections::BTreeMap;

pub fn document(sweep: &Sweep, findings: &Findings) -> Document {
    document_with_buckets(sweep, findings, &BTreeMap::new())
}

/// `buckets` has the usage of each run that had a bucket, by its directory.
pub fn document_with_buckets(
    sweep: &Sweep,
    findings: &Findings,
    buckets: &BTreeMap<String, BucketUsage>,
) -> Document {
    let facts = Facts::default()
        .with("sweep", &sweep.name)
        .with("system", &sweep.system)
        .with("cells", sweep.cells.len())
        .with("runs", sweep.repeats.len())
        .with(
            "recoveries requested",
            format!("{} per cell", sweep.recoveries_wanted),
        )
        .with("started", &sweep.started)
        .with("seed", sweep.seed);
    let mut sections = vec![
        Section::new("violations", "Violations").push_all(violations(sweep, findings)),
        Section::new("limits", "Caveats").push(Block::List(texts(&findings.remarks))),
    ];
    let mut subject = "checkpoint setting";
    if sweep.varies_backups() || sweep.only_restores() && !buckets.is_empty() {
        subject = if sweep.varies_backups() {
            "backup interval"
        } else {
            "interval"
        };
        sections.extend(super::backups::sections(sweep, findings, buckets));
        sections.push(Section::new("method", "Machine").push_detail(machine(sweep)));
    } else {
        sections.extend([
            recommendation(sweep, findings),
            recoveries(findings),
            changes(findings),
            losses(sweep, findings),
            cost(sweep, findings),
            method(sweep, findings),
        ]);
    }
    Document {
        title: format!("Sweep {}", sweep.name),
        heading: format!("Recovery and cost by {subject}").into(),
        said: texts(wording::recommendation_sentences(sweep, findings)),
        facts,
        commands: vec![("resume with", sweep.resume.clone())],
        sections,
        footer: footer(::text::RELEASE, &["results.json"]),
        ..Document::default()
    }
}

fn violations(sweep: &Sweep, findings: &Findings) -> impl Iterator<Item = Card> {
    findings.violations.iter().map(|(cell, run)| {
        let repeat = sweep.repeats.iter().find(|repeat| repeat.run == *run);
        let again = repeat.map(|repeat| Block::Command("repeat with", repeat.again.clone()));
        Card {
            verdict: (Tone::Bad, "invalid".into()),
            name: format!("cell {cell}"),
            meaning: None,
            said: repeat.map_or(Text::default(), |repeat| repeat.reason.as_str().into()),
            blocks: std::iter::once(report_of(run).into())
                .chain(again)
                .collect(),
        }
    })
}

fn changes(findings: &Findings) -> Section {
    let rows = Rows::new(&findings.effects).text("after", |row| row.scenario.name());
    let rows =
        effects::columns(rows, |row| &row.effect).text("with", |row| assigned(&row.held, " "));
    let explanation = (!findings.effects.is_empty()).then(|| explained(effects::HOW_TO_READ));
    Section::new("effects", "Effects on recovery time")
        .push_detail(rows)
        .push_details(explanation)
}

fn recommendation(sweep: &Sweep, findings: &Findings) -> Section {
    let (found, assessments) = (&findings.recommendation, findings.assessments(sweep));
    type CandidateRow<'a> = (usize, &'a CheckedCandidate);
    let rows = Rows::new(found.judged.iter().enumerate())
        .text("", |(at, _)| {
            if found.chosen == Some(*at) {
                badged(Tone::Good, "recommended")
            } else {
                "".into()
            }
        })
        .text("settings", |(_, row)| code(wording::named(row)))
        .number("throughput lost", |(_, row): &CandidateRow| {
            row.lost_share.map(|lost| match lost {
                0.0 => "none seen".to_owned(),
                lost => format!("at least {}", percent(lost)),
            })
        })
        .number("bytes per entry", |(_, row)| {
            wording::bytes(row.bytes_per_entry)
        })
        .group("slowest recovery")
        .number("p95", |(_, row)| {
            row.slowest
                .map(|slowest| wording::quantile(Some(slowest.p95)))
        })
        .wide(true)
        .number("p95 upper bound", |(_, row)| {
            optional(row.slowest.and_then(|slowest| slowest.p95.high_ms))
        })
        .wide(false)
        .text("scenario", |(_, row)| {
            row.slowest
                .map(|slowest| format!("{} after {}", slowest.measure.name(), slowest.scenario))
        })
        .group("")
        .number("n", |(_, row)| row.least_n)
        .meaning("The smallest number of recoveries in any scenario")
        .text("lost", |(at, _)| {
            match assessments
                .get(*at)
                .map(|assessment| assessment.rpo_s)
                .unwrap_or_default()
            {
                crate::Measurement::Measured(0.0) => "nothing".to_owned(),
                reading => reading.format(|seconds| duration(seconds * 1e3)),
            }
        })
        .text("misses", |(_, row)| row.misses.join("; "));
    Section::new("recommendation", "Settings by cost").push(rows).explain(format!(
            "Settings are ordered from the cheapest. The cost is the throughput lost relative to the best setting, in steps of \
            {} (smaller differences are noise). Ties are ordered by checkpoint bytes per entry, if the store reports them, and then from \
         the longest interval.",
            percent(STEP)
        ))
}

fn recoveries(findings: &Findings) -> Section {
    let charts = findings
        .charts
        .iter()
        .flat_map(|chart| recovery(findings, chart));
    let section = Section::new("rto", "Recovery time")
        .explain("Service is the time from the fault until a write was acknowledged. If all servers were hit, it starts at their \
        restart. Restart is the time until the slowest affected server had applied everything that was committed when it \
        returned. It is omitted if all servers were hit, because service then includes it. Each point is one recovery.")
        .blocks(charts);
    if findings.unplaced.is_empty() {
        return section;
    }
    let rows = Rows::new(&findings.unplaced)
        .text("recovery", |row| {
            format!("{} after {}", row.measure.name(), row.scenario)
        })
        .text("settings", |row| code(&row.settings));
    section
        .push(heading("By setting"))
        .explain(
            "The checkpoint interval of these settings is unknown, so they have no prediction.",
        )
        .push(
            rows.number("n", |row| row.summary.n)
                .number("unfinished", |row| row.summary.censored)
                .number("mean (95 %)", |row| wording::mean(&row.summary))
                .number("p50", |row| wording::quantile(row.summary.p50))
                .number("p95", |row| wording::quantile(row.summary.p95)),
        )
}

/// Returns the blocks of a chart, each with whether it is shown in a terminal.
fn recovery(findings: &Findings, chart: &Chart) -> Vec<(bool, Block)> {
    let title = format!(
        "{} after {}",
        capitalize(chart.measure.name()),
        chart.scenario
    );
    let restarts = chart.scenario.restarts()
        && (chart.measure == Measure::Restart || chart.scenario.hits_all());
    let phases = restarts.then(|| phases(chart)).flatten();
    let plots = std::iter::once(durations(chart, &marks(findings, chart))).chain(phases);
    let plots = plots.map(|plot| (false, Block::Picture(plot, false)));
    let curve_cells = chart.curves.iter().flat_map(|curve| {
        curve
            .places
            .iter()
            .map(|curve_cell| (&curve.name, curve_cell))
    });
    let rows = Rows::new(curve_cells)
        .text("settings", |(name, _): &(&String, &CurveCell)| code(name))
        .number("interval", |(_, curve_cell)| {
            format_interval(curve_cell.interval)
        })
        .wide(true)
        .number("cell", |(_, curve_cell)| curve_cell.cell)
        .wide(false)
        .number("n", |(_, curve_cell)| curve_cell.summary.n)
        .number("unfinished", |(_, curve_cell)| curve_cell.summary.censored)
        .number("mean (95 %)", |(_, curve_cell)| {
            wording::mean(&curve_cell.summary)
        })
        .number("predicted", |(_, curve_cell)| {
            optional(curve_cell.predicted_ms)
        })
        .wide(true)
        .number("predicted for uniform ages", |(_, curve_cell)| {
            optional(curve_cell.expected_ms)
        })
        .wide(false)
        .number("p50", |(_, curve_cell)| {
            wording::quantile(curve_cell.summary.p50)
        })
        .number("p95", |(_, curve_cell)| {
            wording::quantile(curve_cell.summary.p95)
        })
        .wide(true)
        .number("p95 upper bound", |(_, curve_cell)| {
            optional(curve_cell.summary.p95.and_then(|p95| p95.high_ms))
        })
        .number("max", |(_, curve_cell)| {
            wording::quantile(curve_cell.summary.max)
        });
    std::iter::once((true, heading(title)))
        .chain(plots)
        .chain([
            (true, rows.into()),
            (true, Text::from(wording::fit(&chart.fit)).into()),
        ])
        .collect()
}

/// Returns marks for the optimum intervals, if the scenario replays a log and the intervals count entries.
fn marks(findings: &Findings, chart: &Chart) -> Vec<Mark> {
    let mut intervals = chart.curves.iter().flat_map(|curve| &curve.places);
    let in_entries =
        intervals.any(|curve_cell| matches!(curve_cell.interval, Interval::Entries(_)));
    if !in_entries || !chart.scenario.restarts() {
        return Vec::new();
    }
    // Marks for every setting would hide the curves, so only the first in the table gets them.
    let first = findings.optima.first();
    let has_first_settings =
        |optimum: &&Optimum| first.is_some_and(|row| row.settings == optimum.settings);
    let optima = findings.optima.iter().filter(has_first_settings);
    let marked = optima.filter_map(|optimum| {
        let bound = if optimum.at_most { "≤ " } else { "" };
        Some(Mark {
            at: optimum.replay_entries?,
            name: format!(
                "{bound}T* for a failure every {}",
                wording::long(optimum.failures_s)
            ),
        })
    });
    marked.collect()
}

fn losses(sweep: &Sweep, findings: &Findings) -> Section {
    let section = Section::new("rpo", "Loss of acknowledged writes");
    if findings.losses.is_empty() {
        return section
            .push_detail("No scenario hit all servers, so no replicated write could be lost.");
    }
    let rows = Rows::new(&findings.losses)
        .text("scenario", |loss| loss.scenario.name())
        .text("settings", |loss| settings(sweep, loss.cell))
        .text("may lose", |loss| wording::allowed(loss))
        .text("lost", |loss| wording::lost(loss))
        .number("worst run", |loss| duration(loss.worst_seconds * 1e3))
        .number("at least", |loss| duration(loss.least_seconds * 1e3))
        .number("bound", |loss| {
            loss.bound_seconds
                .map_or("none".to_owned(), |s| duration(s * 1e3))
        })
        .text("verdict", |loss| match loss.verdict {
            Verdict::Beyond => bad(wording::verdict(loss)),
            Verdict::Nothing | Verdict::Within => good(wording::verdict(loss)),
            _ => wording::verdict(loss).into(),
        });
    let charts = findings
        .charts
        .iter()
        .filter(|chart| chart.measure == Measure::Service);
    let plots = Vec::from_iter(charts.filter_map(|chart| plots::losses(chart, &findings.losses)));
    section.plots(plots, false).push(rows).explain("Losses are counted from a ledger of acknowledged writes that is read at the end of each run. \"Worst run\" is the time \
    from the last surviving write to the last acknowledged one. The ledger's writes are some time apart, so \"at least\" \
    counts from the first lost write instead, and is the value that is checked against the bound. The bound includes the \
    p99 latency of an operation and, if only checkpoints make writes durable, the time to write one.")
}

fn cost(sweep: &Sweep, findings: &Findings) -> Section {
    let rows = Rows::new(&findings.costs)
        .text("settings", |cost| settings(sweep, cost.cell))
        .number("runs", |cost| cost.runs)
        .number("entries (95 %)", |cost| {
            wording::spread(cost.entries_per_s, rate)
        })
        .number("relative to no checkpoints", |cost| {
            wording::spread(cost.kept, percent)
        })
        .wide(true)
        .number("p50", |cost| wording::spread(cost.p50_ms, duration))
        .wide(false)
        .number("p99", |cost| wording::spread(cost.p99_ms, duration))
        .wide(true)
        .number("checkpoints", |cost| {
            cost.checkpoints.map(|n| format!("{n:.0}"))
        })
        .wide(false)
        .number("bytes per entry", |cost| {
            wording::bytes(cost.bytes_per_entry)
        })
        .wide(true)
        .number("write amplification", |cost| {
            cost.write_amplification.map(|n| format!("{n:.2}"))
        })
        .number("longest pause", |cost| optional(cost.longest_pause_ms))
        .number("checkpoint time", |cost| optional(cost.checkpoint_ms))
        .wide(false)
        .number("disk", |cost| wording::bytes(cost.disk_bytes))
        .number("memory", |cost| wording::bytes(cost.resident_bytes));
    let plots = costs(&findings.costs).into_iter();
    Section::new("cost", "Cost")
        .explain("Costs are measured in runs with the same load and no faults.")
        .plots(plots, false)
        .push(rows)
        .push_detail(heading("Optimum interval"))
        .push_details(optimum(findings))
}

fn optimum(findings: &Findings) -> Vec<Block> {
    if findings.optima.is_empty() {
        return vec!["Unknown: no checkpoint was timed in the calibration.".into()];
    }
    let method = format!(
        "The optimum minimizes the combined cost of checkpoints and of the work redone after failures, for a mean time between \
        failures M. Young (1974), Daly (2006, higher order) and the exact form (Lambert W) assume that all work since the \
        checkpoint is redone. A log that is written at rate w and replayed at rate r needs only w/r of that work, so \
        T* = sqrt(2 C M r/w). C is the overhead of a checkpoint (Vaidya 1997): the working time that it costs, estimated from the \
        throughput of the controls, and not the time to write it. Here C is {}. T* minimizes the average lost time and does not \
        bound the recovery time.",
        wording::overheads(findings)
    );
    let time = |row: &&Optimum, seconds: f64| wording::interval(seconds, row.at_most);
    let rows = Rows::new(&findings.optima)
        .text("settings", |row| match row.settings.as_str() {
            "" => "all".into(),
            settings => code(settings),
        })
        .text("a failure every", |row| wording::long(row.failures_s))
        .number("Young", |row| time(row, row.young_s))
        .number("Daly", |row| time(row, row.daly_s))
        .number("exact", |row| time(row, row.exact_s))
        .number("T*", |row| row.replay_s.map(|seconds| time(row, seconds)))
        .number("T* in entries", |row| {
            let bound = if row.at_most { "≤ " } else { "" };
            row.replay_entries
                .map(|entries| format!("{bound}{}", count(entries.round() as u64)))
        });
    vec![explained(method), rows.into()]
}

fn method(sweep: &Sweep, findings: &Findings) -> Section {
    let rows = Rows::new(wording::calibration(findings))
        .text("parameter", |(name, ..)| *name)
        .number("mean (min to max)", |(_, text, _)| text.clone())
        .number("n", |(.., n)| *n);
    Section::new("method", "Method")
        .explain(format!(
                "Predictions use separate calibration runs: restart = R + S/B + N/r₁; service after all servers were killed = \
                E + S/B + N/r; service after the loss of the leader = failover; catch-up by snapshot = bytes/I. S and N are the \
                bytes that the recovery loaded and the entries that it replayed. R² compares the cell means with their mean \
                predictions, which are not fitted to them. Percentiles use the nearest rank, and intervals are 95 % bootstrap \
                intervals. An unfinished (censored) recovery counts as longer than all finished ones, and its cell has no mean. \
                Service has the resolution of the probes ({}), and restart that of the status samples ({}).",
                duration(sweep.probe_ms),
                duration(sweep.sample_ms)
            ))
        .push_detail(rows)
        .push_detail(machine(sweep))
}

fn machine(sweep: &Sweep) -> Facts {
    Facts::default()
        .with_all(&sweep.machine)
        .with_any("program", sweep.program.as_ref())
        .with("shakedown", &sweep.version)
}

fn settings(sweep: &Sweep, cell: u32) -> Text {
    let settings = sweep.cell(cell).map(|cell| assigned(&cell.settings, " "));
    code(settings.unwrap_or_default())
}
