//! Checks with their evidence, faults with their proof, gates.

use super::meanings;
use crate::amounts::{count, duration, optional};
use crate::analysis::measure::{FaultSummary, Milestone, Recovery, Results, Rto};
use crate::records::backups::BackupFigures;
use crate::records::diagnosis::{ClientError, Suspect};
use crate::records::recorded::Run;
use crate::report::document::{
    Block, Card, Facts, Folded, Rows, Section, Text, bad, explained, link, strong,
};
use crate::report::explanation;
use crate::report::plots::Plots;
use checker::explain::Explanation;
use checker::{Validity, Verdict};
use itertools::Itertools;
use serde_json::{Map, Value};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// A single piece of evidence is cut here; the whole is in `results.json`.
const EVIDENCE_CHARS_MAX: usize = 20_000;

/// Of more faults than this, only the slowest recoveries are drawn on the page, so that it stays light; the others have
/// their pictures in files.
const PICTURES_MAX: usize = 60;

pub(super) fn checks(results: &Results) -> Section {
    let mut checks: Vec<_> = results.checks.iter().collect();
    checks.sort_by_key(|(_, verdict)| Reverse(verdict.valid));
    let section = Section::new("checks", "Checks");
    match checks.is_empty() {
        true => section.more("No checker judged this run."),
        false => section.say_all(
            checks
                .into_iter()
                .map(|(name, verdict)| check(name, verdict, &results.run)),
        ),
    }
}

fn check(name: &str, verdict: &Verdict, run: &Run) -> Card {
    let mut details = verdict.details.clone();
    // These have sections of their own.
    details.remove(Suspect::DETAIL);
    details.remove(BackupFigures::DETAIL);
    if details.remove(ClientError::DETAIL).is_some() {
        details.remove("errors");
    }
    let blocks = match Explanation::of(verdict) {
        None => pairs(&details),
        // The picture says what the details are made of; they stay for who wants to know.
        Some(explanation) => {
            details.remove(checker::explain::DETAIL);
            let asked = servers(&explanation, run);
            let asked = asked.map(|servers| explained(format!("Who was asked: {servers}.")));
            let found = Block::folded("All that the checker found", pairs(&details));
            [explanation::block(&explanation)]
                .into_iter()
                .chain(asked)
                .chain([found])
                .collect()
        }
    };
    Card {
        verdict: (verdict.valid.into(), verdict.valid.to_string()),
        name: name.to_owned(),
        meaning: meanings::check(name),
        said: verdict.reason.as_str().into(),
        blocks,
    }
}

/// Which server each process of the picture asked: `n2 by the processes 17 and 24; n3 by 5`.
fn servers(explanation: &Explanation, run: &Run) -> Option<String> {
    let mut asked: BTreeMap<&str, BTreeSet<u64>> = BTreeMap::new();
    for operation in &explanation.operations {
        let node = run.asked(operation.process)?;
        asked.entry(node).or_default().insert(operation.process);
    }
    let mut told = asked.iter().map(|(node, processes)| {
        let word = if processes.len() == 1 {
            "process"
        } else {
            "processes"
        };
        format!("{node} by {word} {}", processes.iter().join(", "))
    });
    Some(told.join("; ")).filter(|told| !told.is_empty())
}

/// Figures side by side; evidence with a shape of its own below.
fn pairs(pairs: &Map<String, Value>) -> Vec<Block> {
    let spaced = |name: &str| name.replace('_', " ");
    let shaped = |value: &Value| value.is_object() || (value.is_array() && text(value).len() > 80);
    let (shaped, plain): (Vec<_>, Vec<_>) = pairs.iter().partition(|(_, value)| shaped(value));
    let plain = plain
        .into_iter()
        .fold(Facts::default(), |facts, (name, value)| {
            facts.with(spaced(name), told(name, value))
        });
    let shaped = shaped
        .into_iter()
        .flat_map(|(name, value)| [explained(spaced(name)), evidence(value)]);
    std::iter::once(plain.into()).chain(shaped).collect()
}

/// An object of alike objects is a table; anything else with a shape is shown as it is.
fn evidence(value: &Value) -> Block {
    if let Some(rows) = rows(value) {
        let columns: BTreeSet<&String> = rows.iter().flat_map(|(_, row)| row.keys()).collect();
        let mut table = Rows::of(rows).text("", |(name, _)| *name);
        for column in columns {
            table = table.number(column.replace('_', " "), |(_, row)| {
                row.get(column).map(text)
            });
        }
        return table.into();
    }
    let mut text = match value.as_array() {
        // One item a line reads better than every brace on its own.
        Some(items) => items.iter().map(|item| format!("{item}\n")).collect(),
        None => serde_json::to_string_pretty(value).unwrap_or_default(),
    };
    if let Some((cut, _)) = text.char_indices().nth(EVIDENCE_CHARS_MAX) {
        text.truncate(cut);
        text += "\n... cut here; the whole is in results.json";
    }
    Block::Verbatim(text)
}

/// Of an object: its objects, if it holds nothing else and they hold only single values.
fn rows(value: &Value) -> Option<Vec<(&String, &Map<String, Value>)>> {
    let rows = value.as_object()?.iter();
    let rows: Vec<_> = rows
        .map(|(name, row)| Some((name, row.as_object()?)))
        .collect::<Option<_>>()?;
    let plain = |value: &Value| !value.is_object() && !value.is_array();
    let alike = rows.iter().all(|(_, row)| row.values().all(plain));
    (alike && !rows.is_empty()).then_some(rows)
}

/// A value by its name: what ends with `_at` is a moment of the run in nanoseconds, as in `faults.jsonl`.
fn told(name: &str, value: &Value) -> String {
    match value.as_u64().filter(|_| name.ends_with("_at")) {
        Some(nanoseconds) => duration(nanoseconds as f64 / 1e6),
        None => text(value),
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

/// The faults whose recoveries are drawn on the page.
fn drawn(results: &Results) -> BTreeSet<u32> {
    let faults = results.faults.iter();
    let mut slowest: Vec<(u32, f64)> = faults
        .filter_map(|fault| Some((fault.id, fault.rto.as_ref()?.away_ms())))
        .collect();
    slowest.sort_by(|a, b| b.1.total_cmp(&a.1));
    slowest
        .into_iter()
        .map(|(id, _)| id)
        .take(PICTURES_MAX)
        .collect()
}

pub(super) fn faults(results: &Results, plots: &Plots) -> Section {
    let section = Section::new("faults", "Faults and their proof");
    if results.faults.is_empty() {
        return section.more("No fault was injected.");
    }
    let drawn = drawn(results);
    let onsets = Rows::of(&results.onset)
        .text("in force after", |(kind, _)| *kind)
        .number("faults", |(_, onset)| onset.cells()[0].clone())
        .number("median", |(_, onset)| onset.cells()[1].clone())
        .number("worst", |(_, onset)| onset.cells()[2].clone());
    let section = match results.onset.is_empty() {
        true => section,
        false => section.say(onsets).explain("From the order until in force. The journal's line for a fault is written to the disk in between, before \
             anything is broken."),
    };
    section
        .explain("Each opens to the proof that it took effect and to the timeline of the recovery from it: when it was noticed, \
             who was served again and when, and when all was as before.")
        .more_all(results.faults.iter().map(|fault| {
            let mut blocks = proof(fault);
            for (_, picture) in plots.recovery.iter().filter(|(id, _)| *id == fault.id) {
                blocks.extend(match drawn.contains(&fault.id) {
                    true => vec![Block::Picture(picture.clone(), false)],
                    false => {
                        let file = format!("plots/{}.svg", picture.name);
                        let why = format!(" (this page draws those of the {PICTURES_MAX} slowest recoveries)");
                        vec![explained(Text::from("Timeline: ") + link(&file, &file) + why)]
                    }
                });
            }
            blocks.extend(moments(fault));
            Folded {
                id: Some(format!("fault-{}", fault.id)),
                summary: Text::from(fault.id) + " " + strong(fault.title()) + format!(" {}, {}", fault.targets.join(" "), when(fault)) + super::recovery::together(fault),
                blocks,
            }
        }))
}

fn when(fault: &FaultSummary) -> String {
    match (fault.effective_ms, fault.healed_ms) {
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
        blocks.push("It was confirmed without further figures.".into());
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
            .map(|way| Text::from(way.sentence()).into()),
    );
    if let Some(rto) = &fault.rto {
        if !rto.recovery.is_empty() {
            blocks.push(restarts(rto).into());
        }
        if rto.carried_over {
            let before = "The service was still away because of the fault before, so the first success ends that outage.";
            blocks.push(explained(before));
        }
    }
    blocks
}

/// What the restarted servers say of their recovery.
fn restarts(rto: &Rto) -> Rows<(&String, &Recovery)> {
    let told = rto.recovery.values();
    let counts: BTreeSet<&String> = told.clone().flat_map(|one| one.counts.keys()).collect();
    let phases = told.flat_map(Recovery::phases).map(|(phase, _)| phase);
    let mut rows = Rows::of(&rto.recovery).text("restarted", |(node, _)| *node);
    for name in counts {
        rows = rows.number(name.replace('_', " "), |(_, one)| {
            one.counts.get(name).copied().map(count)
        });
    }
    for name in phases.unique() {
        let whole = Recovery::part_of(name).map_or(String::new(), |whole| format!("{whole}: "));
        rows = rows.number(format!("{whole}{name}"), |(_, one)| {
            optional(one.phases_ms.get(name).copied())
        });
    }
    rows
}

/// The timeline of one fault in words: the same as its picture, to copy, and for who cannot see it.
fn moments(fault: &FaultSummary) -> Option<Block> {
    let timeline = &fault.rto.as_ref()?.timeline;
    let meaning = |one: &&Milestone| {
        let text = Text::from(format!("{}.", one.moment.meaning()));
        match &one.reason {
            Some(reason) => text + strong(format!(" Here: {reason}.")),
            None => text,
        }
    };
    let rows = Rows::of(timeline)
        .text("moment", |one| one.moment.name())
        .number("after t0", |one| one.written())
        .number("known to", |one| match one.resolution_ms > 0.0 {
            true => duration(one.resolution_ms),
            false => "exact".to_owned(),
        })
        .text("what it is", meaning)
        .faint(|one| one.at_ms.is_none());
    let folded = Block::folded(
        "These moments in words, and what they mean",
        vec![rows.into()],
    );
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
            said: gate.reason.as_str().into(),
            blocks: Vec::new(),
        }
    });
    Section::new("gates", "Gates against empty success")
        .explain("A run in which nothing was really tested is unknown, never valid.")
        .say_all(gates)
}
