//! The former names of spec fields, which releases up to 0.3.0 wrote.
//!
//! A spec that is parsed accepts them through serde aliases. A suite keeps its specs as JSON and compares them when it
//! resumes, so those are renamed when they are read.

use serde::{Deserialize, Deserializer};
use serde_json::Value;
use text::yaml::Renamed;

pub const RENAMED_SPEC_FIELDS: Renamed = Renamed::new(&[
    ("maintenance", "upkeep"),
    ("fault_time_scale", "stretch"),
    ("quiet_period", "quiet"),
    ("sector_bytes", "piece"),
    ("snapshot_percent", "image_percent"),
]);

/// Deserializes a spec as JSON, with the current names of its fields and of those of its faults.
pub(crate) fn spec_with_current_names<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Value, D::Error> {
    let mut spec = Value::deserialize(deserializer)?;
    rename_keys(&mut spec);
    let schedule = spec.get_mut("schedule").and_then(Value::as_array_mut);
    for fault in schedule.into_iter().flatten() {
        rename_keys(fault);
        fault.get_mut("when").into_iter().for_each(rename_keys);
    }
    Ok(spec)
}

fn rename_keys(map: &mut Value) {
    if let Value::Object(fields) = map {
        for (name, value) in std::mem::take(fields) {
            fields.insert(RENAMED_SPEC_FIELDS.current(&name).to_owned(), value);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::suite::Test;
    use serde_json::json;

    #[test]
    fn a_planned_spec_gets_the_current_names_but_its_settings_keep_theirs() {
        let stored = json!({"spec": {"quiet": "1s", "upkeep": true, "stretch": 2, "settings": {"quiet": "yes"},
            "schedule": [{"piece": 4096, "when": {"image_percent": 50}}]}});
        let expected = json!({"quiet_period": "1s", "maintenance": true, "fault_time_scale": 2, "settings": {"quiet": "yes"},
            "schedule": [{"sector_bytes": 4096, "when": {"snapshot_percent": 50}}]});
        let test: Test = serde_json::from_value(stored).unwrap();
        assert_eq!(test.spec, expected);
    }
}
