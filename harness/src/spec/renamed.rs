//! The former names of spec fields, which users' files and stored specs may still have. They are read, but never written.

use serde_yaml::{Mapping, Value};

pub(crate) use results::migrate::RENAMED_SPEC_FIELDS as RENAMED;

/// Sets a field of a spec, and removes any value that it has under its other name.
pub(crate) fn replace_field(fields: &mut Mapping, name: Value, value: Value) {
    if let Some(other) = name.as_str().and_then(|name| RENAMED.other_name(name)) {
        fields.shift_remove(other);
    }
    fields.insert(name, value);
}

#[cfg(test)]
mod tests {
    use crate::spec::TestSpec;

    const CURRENT: &str = "{maintenance: true, fault_time_scale: 3, quiet_period: 7s, schedule: [{kind: power-loss, \
        variant: torn, target: one, start_ms: 1, duration_ms: 1, sector_bytes: 4096, when: {snapshot_percent: 50}}]}";
    const FORMER: &str = "{upkeep: true, stretch: 3, quiet: 7s, schedule: [{kind: power-loss, \
        variant: torn, target: one, start_ms: 1, duration_ms: 1, piece: 4096, when: {image_percent: 50}}]}";

    #[test]
    fn both_names_give_the_same_spec_and_the_current_one_is_written() {
        let spec = TestSpec::parse(CURRENT, "a.yaml").unwrap();
        assert_eq!(spec, TestSpec::parse(FORMER, "a.yaml").unwrap());
        let written = serde_json::to_value(spec).unwrap();
        for (field, expected) in [
            ("/maintenance", "true"),
            ("/fault_time_scale", "3"),
            ("/quiet_period", "\"7s\""),
            ("/schedule/0/sector_bytes", "4096"),
            ("/schedule/0/when/snapshot_percent", "50"),
        ] {
            assert_eq!(written.pointer(field).unwrap().to_string(), expected);
        }
    }

    #[test]
    fn a_field_cannot_be_given_under_both_names() {
        let error = TestSpec::parse("{quiet: 1s, quiet_period: 2s}", "a.yaml").unwrap_err();
        assert!(error.to_string().contains("`quiet_period`"), "{error}");
    }
}
