//! Tests history files as other people's programs write them. Each file is checked in memory and as a stream.

mod empty_string;
mod lines;
mod mismatches;
mod records;
mod times;

use checker::formats::{Options, check_stream, read_for_model};
use checker::history::jsonl::Writer;
use checker::{Budget, History, Validity, Verdict, check_all, checkers_for};
use serde_json::Value as Json;
use std::collections::BTreeMap;

#[derive(Debug)]
struct Checked {
    valid: Validity,
    /// The reasons of the verdicts, followed by the notes.
    text: String,
}

impl Checked {
    fn new(mut verdicts: BTreeMap<String, Verdict>, notes: &[String]) -> Self {
        // Most of these histories are too short for every kind of operation to succeed.
        verdicts.remove("stats");
        let reasons = verdicts.values().map(|verdict| verdict.reason.clone());
        Self {
            valid: verdicts
                .values()
                .map(|verdict| verdict.valid)
                .max()
                .unwrap(),
            text: Vec::from_iter(reasons.chain(notes.iter().cloned())).join("\n"),
        }
    }
}

fn in_memory(file: &str, model: &str) -> Result<Checked, String> {
    let parsed = read_for_model(file.as_bytes(), "h", Options::default(), Some(model));
    let parsed = parsed.map_err(|error| error.to_string())?;
    parsed.history.operations().unwrap();
    let verdicts = check_all(
        &parsed.history,
        &checkers_for(model).unwrap(),
        Budget::default(),
    );
    Ok(Checked::new(verdicts, &parsed.notes))
}

fn streamed(file: &str, model: &str) -> Result<Checked, String> {
    let input = std::io::Cursor::new(file.to_owned());
    let checked = check_stream(
        input,
        "h",
        Options::default(),
        Some(model),
        Budget::default(),
        drop,
    );
    let checked = checked.map_err(|error| error.to_string())?;
    Ok(Checked::new(checked.verdicts, &checked.notes))
}

/// Asserts the verdict in memory and as a stream, and that both mention `phrase`.
#[track_caller]
fn expect(valid: Validity, phrase: &str, model: &str, file: &str) {
    for checked in [in_memory(file, model), streamed(file, model)] {
        let checked = checked.unwrap_or_else(|error| panic!("{error}\n{file:.2000}"));
        assert!(
            checked.valid == valid && checked.text.contains(phrase),
            "{checked:?}\n{file:.2000}"
        );
    }
}

#[track_caller]
fn expect_refusal(phrase: &str, file: &str) {
    for checked in [in_memory(file, "key-value"), streamed(file, "key-value")] {
        let error = checked.expect_err(file);
        assert!(error.contains(phrase), "{error}\n{file}");
    }
}

fn native(history: &History) -> String {
    let mut writer = Writer::without_header(Vec::new());
    for event in &history.events {
        writer.append(event).unwrap();
    }
    String::from_utf8(writer.into_inner().unwrap()).unwrap()
}

/// Returns the events of a history as JSON objects without an index.
fn events(history: &History) -> Vec<Json> {
    let parse = |line: &str| {
        let mut event: Json = serde_json::from_str(line).unwrap();
        event.as_object_mut().unwrap().remove("index");
        event
    };
    native(history).lines().map(parse).collect()
}

/// Returns the invocation and the completion of each operation, in the order of the completions.
fn pairs(history: &History) -> Vec<[Json; 2]> {
    let events = events(history);
    let mut operations = history.operations().unwrap();
    operations.sort_by_key(|operation| operation.completed_at);
    let positions = operations
        .iter()
        .map(|operation| [operation.invoked_at, operation.completed_at.unwrap()]);
    positions
        .map(|positions| positions.map(|at| events[at].clone()))
        .collect()
}

/// Prints each object on a line, as JSON and as EDN.
fn files(objects: &[Json]) -> [String; 2] {
    let edn = |object: &Json| {
        let fields = object.as_object().unwrap().iter();
        let fields = fields.map(|(name, value)| match (&**name, value) {
            ("type" | "f" | "process", Json::String(word)) => format!(":{name} :{word}"),
            _ => format!(":{name} {}", value.to_string().replace("null", "nil")),
        });
        format!("{{{}}}\n", Vec::from_iter(fields).join(", "))
    };
    [
        objects.iter().map(|object| format!("{object}\n")).collect(),
        objects.iter().map(edn).collect(),
    ]
}

/// Returns a file of JSON lines, and the same as EDN.
fn with_edn(json: &str) -> [String; 2] {
    files(&Vec::from_iter(
        json.lines().map(|line| serde_json::from_str(line).unwrap()),
    ))
}
