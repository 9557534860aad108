//! Tells the lines that are no operations, such as `{"event":"phase","phase":"heal"}`, from operations with a mistake.
//!
//! Skipping an operation can change the verdict, so a line is skipped only if it does not resemble one under any spelling of
//! its fields.

use super::datum::Datum;
use super::operations;
use super::records::fields::Field;
use crate::history::unknown_fields::likely_match;

/// The types of the events that start an operation or give its outcome. Markers often have the type `info`.
const OPERATION_TYPES: [&str; 3] = ["invoke", "ok", "fail"];

/// Returns whether a line of a JSON file is a comment.
pub fn is_comment(text: &str) -> bool {
    let text = text.trim_ascii_start();
    text.starts_with("//") || (text.starts_with('#') && !text.contains("{:"))
}

/// Returns whether a value is a map that does not resemble an operation.
pub fn is_marker(event: Datum<'_>) -> bool {
    // Go writes an empty map for an operation whose fields are not exported.
    if event.names().next().is_none() {
        return false;
    }
    let resembling = |field: Field| {
        event.entries().filter(move |(name, _)| {
            let is_alias = Field::from_name(name).is_some_and(|(found, _)| found == field);
            is_alias || likely_match(field.name(), &[name]).is_some()
        })
    };
    let has = |field: Field| resembling(field).next().is_some();
    let names_operation = |value: Datum<'_>| {
        let word = value.word().filter(|word| !word.is_empty());
        word.is_some_and(|word| operations::name(Datum::Text(&word.to_lowercase())).is_ok())
    };
    let has_data = has(Field::Key) || has(Field::Value) || has(Field::Result);
    let kind = event.get("type").and_then(Datum::word);
    if kind.is_some_and(|kind| OPERATION_TYPES.contains(&kind))
        || resembling(Field::F).any(|(_, value)| names_operation(value))
        || event
            .entries()
            .any(|(name, _)| name.eq_ignore_ascii_case("input"))
    {
        return false;
    }
    if !has(Field::Process) {
        return !(has_data && event.entries().any(|(_, value)| names_operation(value)));
    }
    let has_operation_type = resembling(Field::Type).any(|(_, value)| {
        let word = value.word().unwrap_or_default();
        text::similar::closest(word, OPERATION_TYPES).is_some()
    });
    let has_operation = has(Field::F) || event.entries().any(|(_, value)| names_operation(value));
    // Without a message of its own, a line with the type `info` completes a transaction.
    let has_message = event
        .entries()
        .any(|(name, value)| Field::from_name(name).is_none() && value.word().is_some());
    has_message && !(has_data || has_operation || has_operation_type || has(Field::Error))
}
