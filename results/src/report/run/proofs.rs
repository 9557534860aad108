//! Report sections for the checks with their evidence, the faults with their proofs, and the gates.

use super::meanings;
use crate::amounts::{count, duration, optional};
use crate::analysis::measure::{FaultSummary, Milestone, Recovery, Results, Rto};
use crate::records::backups::BackupMetrics;
use crate::records::diagnosis::{ClientError, Suspect};
use crate::records::recorded::Run;
use crate::report::document::{
    Block, Card, Facts, Folded, Rows, Section, Text, bad, explained, link, strong,
};
use crate::report::explanation;
use crate::report::plots::Plots;
use checker::explain::Explanation;
use checker::history::faults::FaultKind;
use checker::{Validity, Verdict};
use itertools::Itertools;
use serde_json::{Map, Value};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum length of one item of evidence. The full text is in `results.json`.
const EVIDENCE_CHARS_MAX: usize = 20_000;

/// Maximum number of recovery plots to embed, which keeps the page small. The slowest recoveries are embedded, and the
/// others are linked as files.
const MAX_EMBEDDED_PLOTS: usize = 60;

pub(super) fn checks(results: &Results) -> Section {
    let mut checks: Vec<_> = results.checks.iter().collect();
    checks.sort_by_key(|(_, verdict)| Reverse(verdict.valid));
    let section = Section::new("checks", "Checks");
    if checks.is_empty() {
        section.push_detail("No checker ran.")
    } else {
        section.push_all(
            checks
                .into_iter()
                .map(|(name, verdict)| check(name, verdict, results)),
        )
    }
}

fn check(name: &str, verdict: &Verdict, results: &Results) -> Card {
    let details = details(verdict);
    let mut blocks = match verdict.explanation() {
        None => pairs(&details),
        // The diagram presents the details, so the raw values are collapsed.
        Some(explanation) => {
            let nodes = process_nodes(verdict, explanation, &results.run);
            let contacted = servers(&nodes);
            let contacted =
                contacted.map(|servers| explained(format!("Nodes contacted: {servers}.")));
            let found = Block::folded("Checker details", pairs(&details));
            [explanation::block(explanation, &nodes)]
                .into_iter()
                .chain(contacted)
                .chain([found])
                .collect()
        }
    };
    // The report starts with the headline of one check, which is not repeated.
    let reason = if verdict.first_line() == results.reason {
        verdict.reason.as_str()
    } else {
        blocks.splice(..0, verdict.second_line().map(Block::from));
        verdict.first_line()
    };
    Card {
        verdict: (verdict.valid.into(), verdict.valid.to_string()),
        name: name.to_owned(),
        // The description states what holds in a valid run, so it would contradict any other verdict.
        meaning: meanings::check(name).filter(|_| verdict.valid == Validity::Valid),
        text: reason.into(),
        blocks,
    }
}

/// Returns the details of a verdict, except for those that have sections of their own.
fn details(verdict: &Verdict) -> Map<String, Value> {
    let mut verdict = verdict.clone();
    verdict.detach::<Suspect>();
    verdict.detach::<BackupMetrics>();
    let has_client_errors = verdict.detach::<Vec<ClientError>>();
    let mut details = verdict.details();
    if has_client_errors {
        details.remove("errors");
    }
    details
}

/// Returns the node that each process in the diagram contacted. Older results do not record this with the verdict.
fn process_nodes(verdict: &Verdict, explanation: &Explanation, run: &Run) -> BTreeMap<u64, String> {
    if !verdict.process_nodes.is_empty() {
        return verdict.process_nodes.clone();
    }
    let processes = explanation
        .operations
        .iter()
        .map(|operation| operation.process);
    processes
        .filter_map(|process| Some((process, run.node_of_process(process)?.to_owned())))
        .collect()
}

/// Describes which node each process in the diagram contacted: `n2 by processes 17, 24; n3 by process 5`.
fn servers(nodes: &BTreeMap<u64, String>) -> Option<String> {
    let mut contacted: BTreeMap<&str, BTreeSet<u64>> = BTreeMap::new();
    for (process, node) in nodes {
        contacted.entry(node).or_default().insert(*process);
    }
    let mut formatted = contacted.iter().map(|(node, processes)| {
        let word = if processes.len() == 1 {
            "process"
        } else {
            "processes"
        };
        format!("{node} by {word} {}", processes.iter().join(", "))
    });
    Some(formatted.join("; ")).filter(|formatted| !formatted.is_empty())
}

/// Renders scalar values as a list of facts, followed by the structured values.
fn pairs(pairs: &Map<String, Value>) -> Vec<Block> {
    let structured =
        |value: &Value| value.is_object() || (value.is_array() && text(value).len() > 80);
    let (structured, plain): (Vec<_>, Vec<_>) =
        pairs.iter().partition(|(_, value)| structured(value));
    let plain = plain
        .into_iter()
        .fold(Facts::default(), |facts, (name, value)| {
            facts.with(label(name), formatted(name, value))
        });
    let structured = structured
        .into_iter()
        .flat_map(|(name, value)| [explained(label_with_unit(name)), evidence(value)]);
    std::iter::once(plain.into()).chain(structured).collect()
}

/// Renders an object of flat objects as a table, and any other structured value as JSON.
fn evidence(value: &Value) -> Block {
    if let Some(rows) = rows(value) {
        let columns: BTreeSet<&String> = rows.iter().flat_map(|(_, row)| row.keys()).collect();
        let mut table = Rows::new(rows).text("", |(name, _)| *name);
        for column in columns {
            table = table.number(label(column), |(_, row)| {
                row.get(column).map(|value| formatted(column, value))
            });
        }
        return table.into();
    }
    let mut text = match value.as_array() {
        // One item per line is easier to read than pretty-printed JSON.
        Some(items) => items.iter().map(|item| format!("{item}\n")).collect(),
        None => serde_json::to_string_pretty(value).unwrap_or_default(),
    };
    if let Some((cut, _)) = text.char_indices().nth(EVIDENCE_CHARS_MAX) {
        text.truncate(cut);
        text += "\n... truncated; the full text is in results.json";
    }
    Block::Verbatim(text)
}

/// Returns the entries of an object if all of them are objects that contain only scalars.
fn rows(value: &Value) -> Option<Vec<(&String, &Map<String, Value>)>> {
    let rows = value.as_object()?.iter();
    let rows: Vec<_> = rows
        .map(|(name, row)| Some((name, row.as_object()?)))
        .collect::<Option<_>>()?;
    let plain = |value: &Value| !value.is_object() && !value.is_array();
    let is_flat = rows.iter().all(|(_, row)| row.values().all(plain));
    (is_flat && !rows.is_empty()).then_some(rows)
}

/// Formats a named value. A name that ends in `_at` denotes a time in nanoseconds, as in `faults.jsonl`.
fn formatted(name: &str, value: &Value) -> String {
    match value.as_f64() {
        Some(nanoseconds) if value.is_u64() && name.ends_with("_at") => duration(nanoseconds / 1e6),
        Some(ms) if name.ends_with("_ms") => duration(ms),
        _ => text(value),
    }
}

/// Returns the words for a key whose values are shown as bare numbers.
fn label_with_unit(name: &str) -> String {
    let unit = if name.ends_with("_ms") { ", in ms" } else { "" };
    label(name) + unit
}

/// Returns the words for a key of `results.json`. Its unit is shown with the value.
fn label(name: &str) -> String {
    match name {
        "by_f" => "by operation".into(),
        "check_ms" => "time of the check".into(),
        _ => name.strip_suffix("_ms").unwrap_or(name).replace('_', " "),
    }
}

fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Bool(true) => "yes".into(),
        Value::Bool(false) => "no".into(),
        Value::Null => "none".into(),
        Value::Array(items) => items.iter().map(text).join(", "),
        Value::Number(number) => match number.as_u64() {
            Some(n) if n >= 10_000 => count(n),
            _ => number.to_string(),
        },
        Value::Object(_) => value.to_string(),
    }
}

/// Returns the faults whose recovery plots are embedded in the page.
fn embedded_faults(results: &Results) -> BTreeSet<u32> {
    let faults = results.faults.iter();
    let mut slowest: Vec<(u32, f64)> = faults
        .filter_map(|fault| Some((fault.id, fault.rto.as_ref()?.downtime_ms())))
        .collect();
    slowest.sort_by(|a, b| b.1.total_cmp(&a.1));
    slowest
        .into_iter()
        .map(|(id, _)| id)
        .take(MAX_EMBEDDED_PLOTS)
        .collect()
}

pub(super) fn faults(results: &Results, plots: &Plots) -> Section {
    let section = Section::new("faults", "Faults and their proof");
    if results.faults.is_empty() {
        return section.push_detail("No fault was injected.");
    }
    let embedded_faults = embedded_faults(results);
    let onsets = Rows::new(&results.onset)
        .text("time to take effect", |(kind, _)| *kind)
        .number("faults", |(_, onset)| onset.cells()[0].clone())
        .number("median", |(_, onset)| onset.cells()[1].clone())
        .number("worst", |(_, onset)| onset.cells()[2].clone());
    let section = if results.onset.is_empty() {
        section
    } else {
        section.push(onsets).explain("The time from the request for a fault until it took effect. It includes writing the fault \
        to the journal, which happens before the injection.")
    };
    section
        .explain("Expand a fault to see the proof that it took effect and the timeline of its recovery: when it was detected, \
        when requests succeeded again, and when performance returned to its baseline.")
        .push_details(results.faults.iter().map(|fault| {
            let mut blocks = proof(fault);
            for (_, plot) in plots.recovery.iter().filter(|(id, _)| *id == fault.id) {
                blocks.extend(if embedded_faults.contains(&fault.id) {
                    vec![Block::Plot(plot.clone(), false)]
                } else {
                    let file = format!("plots/{}.svg", plot.name);
                    let why = format!(" (this page embeds only the {MAX_EMBEDDED_PLOTS} slowest recoveries)");
                    vec![explained(Text::from("Timeline: ") + link(&file, &file) + why)]
                });
            }
            blocks.extend(milestone_table(fault));
            Folded {
                id: Some(format!("fault-{}", fault.id)),
                summary: Text::from(fault.id) + " " + strong(fault.title()) + format!(" {}, {}", fault.targets.join(" "), when(fault)) + super::recovery::together(fault),
                blocks,
            }
        }))
}

fn when(fault: &FaultSummary) -> String {
    // A lag takes effect when its follower is far enough behind, but that has been cut off since the beginning.
    let begin_ms = match fault.effective_ms {
        Some(_) if fault.kind == FaultKind::Lag => Some(fault.intend_ms),
        effective_ms => effective_ms,
    };
    match (begin_ms, fault.healed_ms) {
        (Some(from), Some(to)) => format!("{} to {}", duration(from), duration(to)),
        (Some(from), None) => format!("from {}, not healed", duration(from)),
        (None, _) => format!("tried at {}: no effect", duration(fault.intend_ms)),
    }
}

fn proof(fault: &FaultSummary) -> Vec<Block> {
    let mut blocks = Vec::new();
    if let Some(error) = &fault.error {
        blocks.push(bad(error).into());
    }
    if fault.proof.is_empty() && fault.effective {
        blocks.push("It was confirmed without further details.".into());
    }
    for (what, proof) in [
        ("Proof that it took effect:", &fault.proof),
        ("Proof that it was healed:", &fault.healed_proof),
    ] {
        if !proof.is_empty() {
            blocks.push(explained(what));
            blocks.extend(pairs(proof));
        }
    }
    blocks.extend(
        fault
            .returns
            .iter()
            .map(|catch_up| Text::from(catch_up.sentence(fault)).into()),
    );
    if let Some(rto) = &fault.rto {
        if !rto.recovery.is_empty() {
            blocks.push(restarts(rto).into());
        }
        if rto.carried_over {
            let before = "The service was still down from the previous fault, so the first success ends that outage.";
            blocks.push(explained(before));
        }
    }
    blocks
}

/// Returns a table of the recovery statistics that restarted servers reported.
fn restarts(rto: &Rto) -> Rows<(&String, &Recovery)> {
    let formatted = rto.recovery.values();
    let counts: BTreeSet<&String> = formatted
        .clone()
        .flat_map(|recovery| recovery.counts.keys())
        .collect();
    let phases = formatted.flat_map(Recovery::phases).map(|(phase, _)| phase);
    let mut rows = Rows::new(&rto.recovery).text("restarted", |(node, _)| *node);
    for name in counts {
        rows = rows.number(name.replace('_', " "), |(_, recovery)| {
            recovery.counts.get(name).copied().map(count)
        });
    }
    for name in phases.unique() {
        let parent = Recovery::part_of(name).map_or(String::new(), |parent| format!("{parent}: "));
        rows = rows.number(format!("{parent}{name}"), |(_, recovery)| {
            optional(recovery.phases_ms.get(name).copied())
        });
    }
    rows
}

/// Returns the timeline of one fault as a table, which is a copyable and accessible alternative to its plot.
fn milestone_table(fault: &FaultSummary) -> Option<Block> {
    let timeline = &fault.rto.as_ref()?.timeline;
    let meaning = |milestone: &&Milestone| {
        let text = Text::from(format!("{}.", milestone.moment.meaning()));
        match &milestone.reason {
            Some(reason) => text + strong(format!(" In this run: {reason}.")),
            None => text,
        }
    };
    let rows = Rows::new(timeline)
        .text("milestone", |milestone| milestone.moment.name())
        .number("after t0", |milestone| milestone.format_at())
        .number("resolution", |milestone| {
            if milestone.resolution_ms > 0.0 {
                duration(milestone.resolution_ms)
            } else {
                "exact".to_owned()
            }
        })
        .text("description", meaning)
        .faint(|milestone| milestone.at_ms.is_none());
    let folded = Block::folded("Milestones and their definitions", vec![rows.into()]);
    (!timeline.is_empty()).then_some(folded)
}

pub(super) fn gates(results: &Results) -> Section {
    let gates = results.gates.iter().map(|(name, gate)| {
        let valid = if gate.passed {
            Validity::Valid
        } else {
            Validity::Unknown
        };
        Card {
            verdict: (valid.into(), valid.to_string()),
            name: name.clone(),
            meaning: meanings::gate(name),
            text: gate.reason.as_str().into(),
            blocks: Vec::new(),
        }
    });
    Section::new("gates", "Gates against vacuous success")
        .explain("A run in which nothing was really tested is unknown, never valid.")
        .push_all(gates)
}
