//! Lists the fields of a run's spec. They are read from `spec.yaml`, so a new field appears without a change here.

use crate::report::document::Facts;
use serde::Deserialize;
use serde_json::{Map, Value};

/// Fields that the report already shows in its heading or among the facts of the environment.
const SHOWN_ELSEWHERE: [&str; 5] = ["name", "seed", "system", "env", "nodes"];

#[derive(Deserialize)]
struct StoredSpec {
    spec: Map<String, Value>,
}

/// Returns a row for each field that has a single value, or `None` if there is no such field. Lists and maps are only
/// shown in the full text of the file.
pub(super) fn facts(spec_yaml: &str) -> Option<Facts> {
    let rows = rows(spec_yaml);
    (!rows.is_empty()).then(|| Facts::default().with_all(&rows))
}

fn rows(spec_yaml: &str) -> Vec<(String, String)> {
    let stored = text::yaml::parse::<StoredSpec>(spec_yaml, "spec.yaml");
    let fields = stored.map(|stored| stored.spec).unwrap_or_default();
    fields
        .into_iter()
        .filter(|(name, _)| !SHOWN_ELSEWHERE.contains(&name.as_str()))
        .filter_map(|(name, value)| match value {
            Value::String(text) => Some((name, text)),
            Value::Number(_) | Value::Bool(_) => Some((name, value.to_string())),
            Value::Null | Value::Array(_) | Value::Object(_) => None,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_field_with_a_single_value_has_a_row() {
        let yaml =
            "spec: {name: a, nemesis: [kill], new_field: 5s, rate: 800}\nargv: [shakedown]\n";
        let expected = [("new_field", "5s"), ("rate", "800")];
        assert_eq!(
            rows(yaml),
            expected.map(|(name, value)| (name.to_owned(), value.to_owned()))
        );
        assert!(facts("seed: 7\n").is_none());
    }
}
