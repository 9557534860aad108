//! Converts the faults that releases up to 0.3.0 recorded as variants of other kinds.
//!
//! Journals and histories are converted when they are read. That happens here and not in `results::migrate`, because a history
//! is also checked without its run directory.

use super::{FaultKind, FaultRecord};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Replaces a stored kind and variant by the current ones.
pub fn migrate_kind(kind: &mut FaultKind, variant: &mut String) {
    match (*kind, variant.as_str()) {
        (FaultKind::Kill, "graceful") => {
            *kind = FaultKind::Stop;
            variant.clear();
        }
        (FaultKind::Kill, "upgrade" | "rollback") => *kind = FaultKind::Stop,
        (FaultKind::Hold, "takeover") => {
            *kind = FaultKind::Takeover;
            variant.clear();
        }
        (FaultKind::DiskError, response) if !response.is_empty() => *kind = FaultKind::RequestError,
        _ => {}
    }
}

// `remote = "Self"` makes the derived implementations inherent functions, which these wrap.
impl<'de> Deserialize<'de> for FaultRecord {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut record = Self::deserialize(deserializer)?;
        migrate_kind(&mut record.kind, &mut record.variant);
        Ok(record)
    }
}

impl Serialize for FaultRecord {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_stored_record_is_read_with_its_true_kind() {
        for (kind, variant, expected) in [
            ("kill", "", "kill"),
            ("kill", "graceful", "stop"),
            ("kill", "upgrade", "stop upgrade"),
            ("hold", "takeover", "takeover"),
            ("hold", "incoming", "hold incoming"),
            ("disk-error", "", "disk-error"),
            ("disk-error", "reset", "request-error reset"),
            ("stop", "rollback", "stop rollback"),
        ] {
            let stored = json!({"fault": 1, "step": "intend", "time": 5, "kind": kind, "variant": variant, "targets": []});
            let record: FaultRecord = serde_json::from_value(stored).unwrap();
            assert_eq!(record.title(), expected);
        }
    }
}
