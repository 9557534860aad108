//! The fault journal, `faults.jsonl`, which has one line for each step of each fault.
//!
//! The `intend` record is on disk before the fault is injected, so after a crash the journal shows what may still need
//! to be undone. A fault goes through `intend -> effective -> heal -> healed`, or `intend -> failed`. The `effective`
//! record carries the evidence that the fault took effect.

mod kind;
mod migrate;

pub use kind::FaultKind;
pub use migrate::migrate_kind;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// The fault is about to be injected.
    Intend,
    /// The fault was verified to have taken effect. The time of this step is the fault's `t0`.
    Effective,
    /// The fault is about to be healed.
    Heal,
    /// The fault was verified to be healed.
    Healed,
    /// The fault could not be injected, had no effect, or could not be healed. `error` has the details.
    Failed,
}

/// The properties of a kind of fault that checkers and reports need. They use these instead of the fault's name, so
/// adding a fault does not require changing them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FaultTraits {
    /// The fault's color in plots.
    pub color: FaultColor,
    /// Whether the fault terminates servers, so that their exits do not count as crashes.
    #[serde(skip_serializing_if = "is_false")]
    pub ends_servers: bool,
    /// Whether the fault keeps a server out for a long time, so that reports always show how it caught up.
    #[serde(skip_serializing_if = "is_false")]
    pub keeps_away: bool,
    /// Whether the server cannot catch up from the log and must be sent a snapshot.
    #[serde(rename = "forces_image", skip_serializing_if = "is_false")]
    pub forces_snapshot: bool,
    /// Whether the server restarts with an empty data directory, which also resets its counters.
    #[serde(skip_serializing_if = "is_false")]
    pub removes_data: bool,
    /// Whether the fault rolls back the most recent acknowledged writes, by as much as the archive lagged.
    #[serde(rename = "takes_back", skip_serializing_if = "is_false")]
    pub rolls_back: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FaultColor {
    Red,
    Pink,
    Amber,
    Sky,
    Blue,
    Green,
    Ink,
    /// The fallback for faults without a color, and for colors added by later versions.
    #[default]
    #[serde(other)]
    Muted,
}

impl FaultTraits {
    /// Returns the traits of a fault whose record has none, as in the histories of other tools.
    pub fn from_kind(kind: FaultKind, variant: &str) -> Self {
        use FaultKind::*;
        let color = match kind {
            Kill => FaultColor::Red,
            Pause => FaultColor::Pink,
            Partition => FaultColor::Amber,
            Lag => FaultColor::Sky,
            PowerLoss | Reboot => FaultColor::Ink,
            Transfer => FaultColor::Blue,
            Members => FaultColor::Green,
            _ => FaultColor::Muted,
        };
        Self {
            color,
            ends_servers: matches!(kind, Kill | PowerLoss | Reboot),
            keeps_away: matches!(kind, Lag | Members),
            forces_snapshot: kind == Lag,
            removes_data: (kind, variant) == (Members, "replace"),
            rolls_back: false,
        }
    }
}

fn is_false(value: &bool) -> bool {
    !value
}

/// The error of a fault that was cancelled before it took effect because the run was stopping.
pub const RUN_STOPPED: &str = "the run was stopped";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct FaultRecord {
    /// The fault's 1-based number within the run. All records of one fault share it.
    pub fault: u32,
    pub step: Step,
    /// Nanoseconds since the start of the run.
    pub time: u64,
    pub kind: FaultKind,
    /// The traits of the fault's kind. Set on `intend`, and absent in records from older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traits: Option<FaultTraits>,
    /// Variant within the kind, for example `majority-ring`, or empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub variant: String,
    /// The names of the targeted nodes.
    pub targets: Vec<String>,
    /// The leader at the time of injection, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Whether the fault separated the leader from its majority by killing, pausing or partitioning it. `hit_majority`
    /// is whether it left no majority connected. An RTO is measured for such faults. Both are set on `effective`.
    #[serde(default)]
    pub hit_leader: bool,
    #[serde(default)]
    pub hit_majority: bool,
    /// The observations that verify this step, as `name: value` pairs.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    pub proof: serde_json::Map<String, serde_json::Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl FaultRecord {
    /// Creates the record of an unexpected server exit. `host` is true if the server went down with its host.
    pub fn from_exit(fault: u32, time: u64, node: String, host: bool, error: String) -> Self {
        Self {
            fault,
            step: Step::Failed,
            time,
            kind: if host {
                FaultKind::HostLost
            } else {
                FaultKind::UnexpectedExit
            },
            traits: None,
            variant: String::new(),
            targets: vec![node],
            leader: None,
            hit_leader: false,
            hit_majority: false,
            proof: serde_json::Map::new(),
            error: Some(error),
        }
    }

    /// Returns the traits of the fault's kind, deriving them from the kind if the record lacks them.
    pub fn traits(&self) -> FaultTraits {
        self.traits
            .unwrap_or_else(|| FaultTraits::from_kind(self.kind, &self.variant))
    }

    pub fn title(&self) -> String {
        self.kind.title(&self.variant)
    }

    /// Returns whether this records an unexpected server exit rather than a fault.
    pub fn is_exit(&self) -> bool {
        self.kind.is_exit()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> FaultRecord {
        serde_json::from_str(line).unwrap()
    }

    #[test]
    fn traits_come_from_the_record_or_from_the_name_in_old_records() {
        let old = read(r#"{"fault":1,"step":"intend","time":5,"kind":"lag","targets":["n1"]}"#);
        assert!(old.traits().forces_snapshot && old.traits().keeps_away);
        let new = read(
            r#"{"fault":1,"step":"intend","time":5,"kind":"starve","traits":{"color":"red","ends_servers":true},
                "targets":["n1"]}"#,
        );
        assert_eq!(
            new.traits(),
            FaultTraits {
                color: FaultColor::Red,
                ends_servers: true,
                ..FaultTraits::default()
            }
        );
    }

    #[test]
    fn an_unknown_color_falls_back_to_muted() {
        let traits: FaultTraits = serde_json::from_str(r#"{"color":"violet"}"#).unwrap();
        assert_eq!(traits, FaultTraits::default());
    }
}
