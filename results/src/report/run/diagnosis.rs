//! Report sections for the first node that was observed in a bad state, and for the errors that clients saw.

use crate::amounts::{count, pluralize};
use crate::analysis::measure::Results;
use crate::records::diagnosis::{ClientError, EntryKind, Suspect, TimelineEntry};
use crate::report::document::{Block, Facts, Rows, Section, Text, bad, code, link, strong};
use itertools::Itertools;
use text::shown::abbreviate;

/// Limits on the numbers of entries that the terminal shows, and on the length of each.
const TERMINAL_LOG_ERRORS: usize = 4;
const TERMINAL_FAULT_STEPS: usize = 12;
const TERMINAL_CLIENT_ERRORS: usize = 12;
const TERMINAL_CHARS: usize = 140;

pub(super) fn suspect(results: &Results) -> Option<Section> {
    let (check, suspect) = Suspect::find(&results.checks)?;
    let Suspect {
        node, description, ..
    } = &suspect;
    let last_good = match suspect.last_good_ms {
        0.0 => "at the start".to_owned(),
        time => format!("at {}", seconds(time)),
    };
    let faults = results
        .faults
        .iter()
        .filter(|fault| suspect.faults.contains(&fault.id));
    let faults = faults.map(|fault| {
        let name = link(
            format!("fault {}", fault.id),
            format!("#fault-{}", fault.id),
        );
        name + format!(" ({} on {})", fault.title(), fault.targets.join(", "))
    });
    let faults = faults.reduce(|all, fault| all + ", " + fault);
    let facts = Facts::default()
        .with("node", strong(node) + format!(" {description}"))
        .with("last good", last_good)
        .with(
            "first bad",
            format!(
                "at {}, seen by the check {check}",
                seconds(suspect.first_bad_ms)
            ),
        )
        .with("faults between", faults.unwrap_or("none".into()));
    let method = "Look for the cause between the node's last good and first bad state. Log lines are timed by when the log grew, \
                  to about 0.1 s. For a long log, only the first occurrence of each error and the lines around the faults are shown.";
    let full_timeline = timeline(suspect.timeline.iter().collect(), usize::MAX);
    let section = Section::new("first-wrong-node", "First node seen to be wrong")
        .push(facts)
        .push(timeline(summary(&suspect), TERMINAL_CHARS))
        .explain(method)
        .push_detail(Block::folded(
            format!("The log of {node} with the faults"),
            vec![full_timeline.into()],
        ));
    Some(section)
}

/// Returns the entries that are shown first: the last fault steps, and the errors nearest to the first bad state.
fn summary(suspect: &Suspect) -> Vec<&TimelineEntry> {
    let entries = || suspect.timeline.iter().enumerate();
    let of_kind = |kind| entries().filter(move |(_, entry)| entry.kind == kind);
    let distance = |entry: &TimelineEntry| (entry.time_ms - suspect.first_bad_ms).abs() as u64;
    let errors = of_kind(EntryKind::Error).sorted_by_key(|(_, entry)| distance(entry));
    let shown = of_kind(EntryKind::State)
        .chain(of_kind(EntryKind::Fault).rev().take(TERMINAL_FAULT_STEPS))
        .chain(errors.take(TERMINAL_LOG_ERRORS));
    shown
        .sorted_by_key(|(index, _)| *index)
        .map(|(_, entry)| entry)
        .collect()
}

fn timeline(entries: Vec<&TimelineEntry>, max_chars: usize) -> Rows<&TimelineEntry> {
    Rows::new(entries)
        .number("time", |entry| seconds(entry.time_ms))
        .text("source", |entry| &entry.source)
        .text("event", |entry| {
            let text = abbreviate(&entry.text, max_chars);
            match entry.kind {
                EntryKind::Fault | EntryKind::State => strong(text),
                EntryKind::Error => bad(text),
                EntryKind::Log => code(text),
            }
        })
        .stacked()
}

pub(super) fn client_errors(results: &Results) -> Option<Section> {
    let errors = ClientError::find(&results.checks).filter(|errors| !errors.is_empty())?;
    let table = |errors: Vec<&ClientError>, max_chars| -> Block {
        Rows::new(errors)
            .number("operations", |error| count(error.operations))
            .number("probes", |error| count(error.probes))
            .text("nodes", |error| error.nodes.iter().join(" "))
            .number("first", |error| seconds(error.first_ms))
            .wide(true)
            .number("last", |error| seconds(error.last_ms))
            .wide(false)
            .text("error", |error| code(abbreviate(&error.error, max_chars)))
            .stacked()
            .into()
    };
    // Rare errors are the interesting ones, so a terminal omits those in the middle.
    let omitted = errors.len().saturating_sub(TERMINAL_CLIENT_ERRORS);
    let (frequent, rare) = errors.split_at(errors.len().min(TERMINAL_CLIENT_ERRORS / 2));
    let brief = table(
        frequent.iter().chain(&rare[omitted..]).collect(),
        TERMINAL_CHARS,
    );
    let note = (omitted > 0).then(|| {
        Text::from(format!(
            "report.html has {}",
            pluralize(omitted, "further error")
        ))
        .into()
    });
    let section = Section::new("client-errors", "Errors that clients saw")
        .explain("Errors are expected while faults are in force. Those that differ only in numbers are counted together.")
        .in_terminal([brief].into_iter().chain(note))
        .push_detail(table(errors.iter().collect(), usize::MAX));
    Some(section)
}

fn seconds(milliseconds: f64) -> String {
    format!("{:.2} s", milliseconds / 1e3)
}
