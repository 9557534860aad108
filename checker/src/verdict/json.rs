//! The form of a verdict in `results.json`: one flat object. This is the only place that knows the keys of its typed fields.

use super::{Validity, Verdict};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json, json};
use std::borrow::Cow;

/// Maximum number of characters in a sentence.
const MAX_SENTENCE_CHARS: usize = 1_000;
/// Maximum number of characters in an operation's label in a diagram.
const MAX_LABEL_CHARS: usize = 80;

#[derive(Serialize, Deserialize)]
pub(super) struct StoredVerdict {
    valid: Validity,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    reason: String,
    #[serde(flatten)]
    details: Map<String, Json>,
}

/// A typed field of a verdict.
trait Field {
    /// Empties the field, and returns its value unless it was empty.
    fn take_json(&mut self) -> Option<Json>;

    /// Sets the field, and returns whether the value has its type.
    fn set_json(&mut self, value: &Json) -> bool;
}

impl<T: Default + PartialEq + Serialize + DeserializeOwned> Field for T {
    fn take_json(&mut self) -> Option<Json> {
        let value = std::mem::take(self);
        (value != T::default()).then(|| json!(value))
    }

    fn set_json(&mut self, value: &Json) -> bool {
        T::deserialize(value).map(|value| *self = value).is_ok()
    }
}

impl Verdict {
    /// Returns the typed fields with their keys.
    fn fields(&mut self) -> Vec<(&'static str, &mut dyn Field)> {
        let (witness, counts) = (&mut self.witness, &mut self.counts);
        vec![
            ("unknown_reason", &mut self.unknown_reason),
            ("violation", &mut self.violation),
            ("headline", &mut self.headline),
            ("explanation", &mut self.explanation),
            ("unexplained", &mut self.unexplained),
            ("process_nodes", &mut self.process_nodes),
            ("key", &mut witness.key),
            ("operations", &mut witness.operations),
            ("operation", &mut witness.culprit),
            ("anomalies", &mut witness.anomalies),
            ("first_lost", &mut witness.lost_appends),
            ("crashes", &mut witness.crashes),
            ("outages", &mut witness.outages),
            ("found", &mut witness.log_matches),
            ("failures", &mut witness.failed_recoveries),
            ("symptom", &mut witness.symptom),
            ("fields", &mut witness.differing_fields),
            ("began_at", &mut witness.backup_began_at),
            ("finished_at", &mut witness.backup_finished_at),
            ("acknowledged", &mut counts.acknowledged),
            ("lost", &mut counts.lost),
            ("lists", &mut counts.lists),
            ("unread_lists", &mut counts.unread_lists),
            ("servers", &mut counts.servers),
            ("attempts", &mut counts.attempts),
            ("by_f", &mut counts.outcomes),
        ]
    }

    /// Sets the field with this key. A value of another type is kept as a statistic: `operations` is a count in `stats`, and a
    /// damaged explanation must not make the whole file unreadable.
    pub(super) fn insert(&mut self, key: String, value: Json) {
        let field = self.fields().into_iter().find(|(name, _)| *name == key);
        if !field.is_some_and(|(_, field)| field.set_json(&value)) {
            self.statistics.insert(key, value);
        }
    }

    /// Returns the witness, the counts and the statistics by their keys, for display. It omits what the verdict's first line and
    /// its diagram already show.
    pub fn details(&self) -> Map<String, Json> {
        let rest = Self {
            witness: self.witness.clone(),
            counts: self.counts.clone(),
            unexplained: self.unexplained.clone(),
            statistics: self.statistics.clone(),
            ..Self::valid()
        };
        StoredVerdict::from(rest).details
    }

    /// Applies `edit` to every string and number of the verdict, with the key under which it is stored.
    pub(crate) fn edit_values(&mut self, edit: fn(&str, &mut Json)) {
        let mut stored = StoredVerdict::from(std::mem::replace(self, Self::valid()));
        let mut reason = Json::String(stored.reason);
        edit("reason", &mut reason);
        stored.reason = reason.as_str().unwrap_or_default().to_owned();
        for (key, value) in &mut stored.details {
            edit_leaves(key, value, edit);
        }
        *self = stored.into();
    }

    /// Truncates long strings, since a value may be megabytes long. The history keeps the full values.
    pub fn shorten(&mut self) {
        self.edit_values(|key, value| {
            let max_chars = match key {
                // An embedded history file is useless if truncated.
                "history" => return,
                "label" => MAX_LABEL_CHARS,
                _ => MAX_SENTENCE_CHARS,
            };
            if let Json::String(text) = value
                && let Cow::Owned(short) = text::shown::abbreviate(text, max_chars)
            {
                *text = short;
            }
        });
    }
}

fn edit_leaves(key: &str, value: &mut Json, edit: fn(&str, &mut Json)) {
    match value {
        Json::Array(items) => {
            for item in items {
                edit_leaves(key, item, edit);
            }
        }
        Json::Object(fields) => {
            for (key, field) in fields {
                edit_leaves(key, field, edit);
            }
        }
        _ => edit(key, value),
    }
}

impl From<StoredVerdict> for Verdict {
    fn from(stored: StoredVerdict) -> Self {
        let mut verdict = Self::new(stored.valid, stored.reason);
        for (key, value) in stored.details {
            verdict.insert(key, value);
        }
        verdict
    }
}

impl From<Verdict> for StoredVerdict {
    fn from(mut verdict: Verdict) -> Self {
        verdict.unknown_reason = verdict.unknown_reason();
        let mut details = std::mem::take(&mut verdict.statistics);
        for (key, field) in verdict.fields() {
            if let Some(value) = field.take_json() {
                details.insert(key.to_owned(), value);
            }
        }
        Self {
            valid: verdict.valid,
            reason: verdict.reason,
            details,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_of_a_stored_verdict_is_read_into_its_field_and_written_again() {
        let stored = json!({
            "valid": "invalid",
            "reason": "wrong",
            "violation": {"anomaly": "lost-write", "description": "it is gone"},
            "headline": "Lost write on n1: it is gone.",
            "process_nodes": {"7": "n1"},
            "key": "x",
            "operations": [3, 5],
            "operation": {"process": 1, "f": "read", "text": "", "invoked_ms": 1.0, "completed_ms": 2.0, "index": 5},
            "anomalies": [{"name": "G1c", "why": "", "steps": [{"index": 3, "text": "T3", "edge": "wr"}]}],
            "first_lost": [{"process": 1, "key": 2, "value": "a", "acknowledged_ms": 1.5, "index": 4}],
            "crashes": [{"node": "n1", "time_ms": 2.0, "cause": "signal 6", "error": "oops"}],
            "outages": [{"from_ms": 1.0, "to_ms": 9.0, "attempts": 3}],
            "found": {"panic": [{"node": "n1", "file": "server.log", "line": 2, "text": "panic: "}]},
            "failures": [{"node": "n1", "symptom": "stalled", "error": null}],
            "symptom": "two-leaders",
            "fields": ["revision"],
            "began_at": 0,
            "finished_at": 9,
            "acknowledged": 4,
            "lost": 0,
            "lists": 2,
            "unread_lists": 0,
            "servers": 3,
            "attempts": 0,
            "by_f": {"read": {"ok": 1, "fail": 0, "info": 0}},
        });
        let verdict = Verdict::deserialize(&stored).unwrap();
        assert_eq!(verdict.statistics, Map::new());
        assert_eq!(json!(verdict), stored);
    }

    #[test]
    fn a_value_of_another_type_is_kept_as_a_statistic() {
        let stored = json!({"valid": "valid", "operations": 12, "explanation": "damaged"});
        let verdict = Verdict::deserialize(&stored).unwrap();
        assert!(verdict.witness.operations.is_empty() && verdict.explanation.is_none());
        assert_eq!(json!(verdict), stored);
    }

    #[test]
    fn long_strings_are_shortened_except_for_the_history() {
        let long = "x".repeat(10_000);
        let mut verdict = Verdict::invalid(format!("process 1 read {long}"))
            .with("possible", json!([long]))
            .with(
                "explanation",
                json!({"operations": [{"label": long}], "history": long}),
            );
        verdict.shorten();
        assert!(verdict.reason.starts_with("process 1 read x") && verdict.reason.len() < 1_100);
        let stored = json!(verdict);
        assert!(stored["possible"][0].as_str().unwrap().len() < 1_100);
        let label = &stored["explanation"]["operations"][0]["label"];
        assert!(label.as_str().unwrap().len() < 150);
        assert_eq!(stored["explanation"]["history"], json!(long));
    }
}
