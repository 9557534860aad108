//! Finds the features of a description that `replay.py` does not implement, so that a pack never has a script that cannot work.

use serde_json::Value;

const REQUEST_FIELDS: [&str; 6] = ["patch", "http", "grpc", "line", "form", "json"];
/// Parts of placeholders, selectors and filters, which may stand anywhere in a text.
const IN_TEXT: [&str; 10] = [
    "ordinal}",
    "{peer.port}",
    "{client",
    "{seq",
    "{target:",
    "json.{",
    "json.\"",
    "|non-empty",
    "|absent=",
    "|without=",
];
const SELECTORS: [&str; 3] = ["word.", "header.", "message."];
/// The fields whose keys are names and selectors, and not the fields of a request.
const FREE_MAPS: [&str; 8] = [
    "body",
    "ok",
    "fail",
    "is-leader",
    "let",
    "lists",
    "files",
    "helpers",
];

/// Returns the first such field, placeholder, selector or filter in a part of a description.
pub(super) fn feature(part: &Value) -> Option<&'static str> {
    match part {
        Value::Array(items) => items.iter().find_map(feature),
        Value::Object(fields) => fields.iter().find_map(|(name, field)| {
            if FREE_MAPS.contains(&name.as_str()) {
                return in_texts(field);
            }
            let request_field = REQUEST_FIELDS.into_iter().find(|known| known == name);
            request_field.or_else(|| feature(field))
        }),
        _ => in_texts(part),
    }
}

/// Searches all keys and strings of a value.
fn in_texts(value: &Value) -> Option<&'static str> {
    match value {
        Value::String(text) => in_text(text),
        Value::Array(items) => items.iter().find_map(in_texts),
        Value::Object(fields) => fields
            .iter()
            .find_map(|(key, value)| in_text(key).or_else(|| in_texts(value))),
        _ => None,
    }
}

fn in_text(text: &str) -> Option<&'static str> {
    let text = text.replace("| ", "|");
    let selector = SELECTORS.into_iter().find(|start| text.starts_with(start));
    selector.or(IN_TEXT.into_iter().find(|feature| text.contains(feature)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feature_is_found_wherever_it_stands() {
        for (operation, expected) in [
            (
                "{get: /, ok: {json: x}, body: {line: 1}, value: metric.a}",
                None,
            ),
            ("{line: GET}", Some("line")),
            ("{get: /, value: 'text | absent=404'}", Some("|absent=")),
            (
                "{get: /, ok: [{status: 200}, {header.ETag: a}]}",
                Some("header."),
            ),
            ("{get: /, ok: {'json.\"a.b\"': 1}}", Some("json.\"")),
            ("{post: /, body: {ids: ['{seq}']}}", Some("{seq")),
        ] {
            let part: Value = serde_yaml::from_str(&format!("{{read: {operation}}}")).unwrap();
            assert_eq!(feature(&part), expected, "{operation}");
        }
    }
}
