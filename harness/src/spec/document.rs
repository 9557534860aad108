//! Tests that the table in `docs/spec.md` lists every field, with the default and the bounds that the code uses.

use super::TestSpec;
use serde_yaml::Value;

const DOCUMENT: &str = include_str!("../../../docs/spec.md");

struct Row {
    field: String,
    default: String,
    bounds: String,
}

fn rows() -> Vec<Row> {
    let cell_text = |cell: &str| cell.trim().replace('`', "");
    DOCUMENT
        .lines()
        .filter(|line| line.starts_with("| `"))
        .map(|line| {
            let cells: Vec<_> = line.split('|').map(cell_text).collect();
            Row {
                field: cells[1].clone(),
                default: cells[2].clone(),
                bounds: cells[3].clone(),
            }
        })
        .collect()
}

/// Formats a value as the table does.
fn format_value(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Sequence(items) => {
            let items: Vec<_> = items.iter().map(format_value).collect();
            format!("[{}]", items.join(", "))
        }
        Value::Mapping(map) if map.is_empty() => "{}".into(),
        other => serde_yaml::to_string(other).unwrap().trim().to_owned(),
    }
}

#[test]
fn the_document_has_every_field_of_a_spec_and_no_other() {
    let rejection = TestSpec::parse("no_such_field: 1", "spec")
        .unwrap_err()
        .to_string();
    let known: Vec<_> = rejection.split('`').skip(3).step_by(2).collect();
    let documented: Vec<_> = rows().into_iter().map(|row| row.field).collect();
    assert_eq!(documented, known, "{rejection}");
}

#[test]
fn the_documented_defaults_are_those_of_the_code() {
    let defaults = serde_yaml::to_value(TestSpec::default()).unwrap();
    for Row { field, default, .. } in rows() {
        let expected = match (field.as_str(), defaults.get(&field)) {
            (_, Some(value)) => format_value(value),
            ("overlap", None) => "1".into(),
            ("filesystem", None) => "ordered".into(),
            ("schedule" | "load", None) => "[]".into(),
            ("compare_replicas", None) => "true".into(),
            ("bulk_writes" | "fail_fast" | "strict_logs" | "upgrade_once", None) => "false".into(),
            (_, None) => "none".into(),
        };
        assert_eq!(default, expected, "{field}");
    }
}

#[test]
fn the_documented_bounds_are_those_that_are_enforced() {
    let out_of_bounds = [
        ("nodes", "1000"),
        ("clients", "100000"),
        ("rate", "100000000000"),
        ("time", "9000h"),
        ("deadline", "9000h"),
        ("startup_timeout", "9000h"),
        ("probe_every", "9000h"),
        ("status_every", "9000h"),
        ("quiet_period", "9000h"),
        ("fault_time_scale", "1000"),
        ("prefill", "90000GiB"),
    ];
    for (field, value) in out_of_bounds {
        let spec = TestSpec::parse(&format!("{field}: {value}"), "spec").unwrap();
        let rejection = spec.validate().unwrap_err().to_string();
        let (_, enforced) = rejection.split_once(" is outside ").unwrap();
        let row = rows().into_iter().find(|row| row.field == field).unwrap();
        assert!(
            row.bounds == enforced || row.bounds.starts_with(&format!("{enforced} ")),
            "{field}: {} in the document, {enforced} in the code",
            row.bounds
        );
    }
}

#[test]
fn the_documented_background_is_the_default_one() {
    let (_, rest) = DOCUMENT.split_once("## Background").unwrap();
    let (_, rest) = rest.split_once("```yaml\n").unwrap();
    let (example, _) = rest.split_once("```").unwrap();
    let spec = TestSpec::parse(example, "docs/spec.md").unwrap();
    assert_eq!(spec.background, Some(super::Background::default()));
}

#[test]
fn the_documented_schedule_can_be_read() {
    let (_, rest) = DOCUMENT.split_once("```yaml\n").unwrap();
    let (example, _) = rest.split_once("```").unwrap();
    let spec = TestSpec::parse(example, "docs/spec.md").unwrap();
    assert_eq!(spec.schedule.len(), 2);
}
