//! The fault parameters that only a schedule can set: the condition that triggers a fault, and its intensity.

mod written;

use crate::lag::FillerAmount;
use crate::links::Shape;
use crate::{Kind, PlannedFault, Target, When};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use testbed::NodeId;
use testbed::disk::Point;
use written::WrittenDetails;

/// Keys of `when.file`, `when.on` and `when.skip` in [`Details::unknown`].
const WHEN_FILE: &str = "when.file";
const WHEN_ON: &str = "when.on";
const WHEN_SKIP: &str = "when.skip";
/// Key of the field `filler` in [`Details::unknown`].
const FILLER: &str = "filler";
/// The fields of a fault, for suggestions.
const FIELDS: &str = "number kind variant target start_ms duration_ms pause_ms steady_within_ms settings when led_by peers \
                      files bits delay_ms sector_bytes task filler";

/// The optional fields of a [`PlannedFault`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WrittenDetails", into = "WrittenDetails")]
pub struct Details {
    /// The condition that the fault waits for.
    pub when: Option<When>,
    /// The node that the schedule expects to be the leader. If another node leads, the two swap names from this fault
    /// on.
    pub led_by: Option<NodeId>,
    /// For link faults: restricts the fault to links between the target and these nodes. For `transfer`: the new
    /// leader.
    pub peers: Option<Target>,
    /// For `corrupt`: a pattern that the end of a file's path must match.
    pub files: Option<String>,
    /// For `corrupt`: the number of bits to flip on each disk.
    pub bits: Option<u64>,
    /// For `disk-slow`: the delay added to each read and sync.
    pub delay_ms: Option<u64>,
    /// For a `power-loss` with torn writes: the sector size in bytes.
    pub piece: Option<u64>,
    /// For `maintenance`: the name of the task in the system's description.
    pub task: Option<String>,

    /// Additional fields: the crash point fields of `when`, and unknown fields, for which a plan is refused.
    pub unknown: BTreeMap<String, Value>,
}

impl Details {
    /// Returns `when.file`: the name of the crash point at which the fault is injected.
    pub fn when_file(&self) -> Option<&str> {
        self.when.as_ref()?;
        self.unknown.get(WHEN_FILE)?.as_str()
    }

    /// Returns `when.on`: the nodes on which the crash point is armed, if they are not the fault's target.
    pub(crate) fn when_on(&self) -> Option<Target> {
        self.when.as_ref()?;
        Target::deserialize(self.unknown.get(WHEN_ON)?).ok()
    }

    /// Returns `when.skip`: how often a node passes the crash point before the fault is injected there.
    pub fn when_skip(&self) -> Option<u64> {
        self.when.as_ref()?;
        self.unknown.get(WHEN_SKIP)?.as_u64()
    }

    pub(crate) fn set_when_skip(&mut self, passes: u64) {
        (self.unknown).extend((passes > 0).then(|| (WHEN_SKIP.into(), passes.into())));
    }

    /// Returns `filler`: the amount written to the other servers before the fault is healed.
    pub(crate) fn filler(&self) -> Option<FillerAmount> {
        FillerAmount::deserialize(self.unknown.get(FILLER)?).ok()
    }

    pub(crate) fn set_filler(&mut self, amount: Option<FillerAmount>) {
        (self.unknown).extend(amount.map(|amount| (FILLER.into(), serde_json::json!(amount))));
    }

    /// Makes the fault wait until one of the nodes `on` reaches the point. The fault is skipped if none does in time.
    pub(crate) fn wait_for(&mut self, point: &Point, on: &Target, within: Duration) {
        self.when = Some(When {
            within_ms: Some(within.as_millis() as u64),
            optional: true,
            ..When::default()
        });
        (self.unknown).insert(WHEN_FILE.into(), point.to_string().into());
        self.unknown.insert(WHEN_ON.into(), serde_json::json!(on));
    }

    fn unknown_fields(&self) -> impl Iterator<Item = &String> {
        let is_used = |field: &str| {
            field == FILLER
                || [WHEN_FILE, WHEN_ON, WHEN_SKIP].contains(&field) && self.when.is_some()
        };
        self.unknown.keys().filter(move |field| !is_used(field))
    }
}

impl PlannedFault {
    /// Returns an error message if a field does not apply to the fault's kind or has an invalid value.
    pub(crate) fn validate_details(&self) -> Option<String> {
        let (details, kind) = (&self.details, self.kind);
        if let Some(field) = details.unknown_fields().next() {
            let hint = text::similar::hint(field, FIELDS.split(' '));
            return Some(format!("a fault has no field `{field}`{hint}"));
        }
        let isolates =
            kind == Kind::Partition && matches!(self.variant_as(), None | Some(Shape::One));
        let has_peers = isolates || matches!(kind, Kind::Hold | Kind::SlowLink | Kind::Transfer);
        let tears = kind == Kind::PowerLoss && self.variant.is_some();
        let fields = serde_json::json!(details);
        let owners = [
            (
                "peers",
                has_peers,
                "hold, slow-link, transfer and the partition `one`",
            ),
            (
                FILLER,
                isolates || matches!(kind, Kind::Kill | Kind::Hold),
                "kill, hold and the partition `one`",
            ),
            ("files", kind == Kind::Corrupt, "corrupt"),
            ("bits", kind == Kind::Corrupt, "corrupt"),
            ("delay_ms", kind == Kind::DiskSlow, "disk-slow"),
            ("task", kind == Kind::Maintenance, "maintenance"),
        ];
        for (field, is_owner, owner) in owners {
            if fields.get(field).is_some() && !is_owner {
                return Some(format!("`{field}` is for {owner}"));
            }
        }
        if details.piece.is_some() && !tears {
            return Some("`sector_bytes` is for the variants of power-loss".into());
        }
        outside("bits", details.bits, 1, 1_000)
            .or(outside("delay_ms", details.delay_ms, 10, 10_000))
            .or_else(|| details.filler()?.why_invalid())
            .or_else(|| {
                let sector = details
                    .piece
                    .filter(|sector| ![512, 4096].contains(sector))?;
                Some(format!(
                    "sector_bytes: {sector} is neither 512 (a sector) nor 4096 (a page)"
                ))
            })
            .or_else(|| {
                let when = details.when.as_ref()?;
                match details.when_file() {
                    Some(name) => self.why_not_at(name, when),
                    None if details.when_on().is_some() || details.when_skip().is_some() => {
                        Some("`when.on` and `when.skip` need `when.file`".into())
                    }
                    None => when.why_not(),
                }
            })
    }
}

/// Returns an error message if the value of a field is out of range.
pub(crate) fn outside(field: &str, value: Option<u64>, min: u64, max: u64) -> Option<String> {
    let value = value.filter(|value| !(min..=max).contains(value))?;
    Some(format!("{field}: {value} is outside {min} to {max}"))
}

/// Formats the fields that are set, as in `, bits 3, files *.blk`.
impl fmt::Display for Details {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields = serde_json::json!(self);
        for (name, value) in fields.as_object().into_iter().flatten() {
            write!(f, ", {name} {}", value.to_string().replace('"', ""))?;
        }
        Ok(())
    }
}
