//! The serialized form of a [`ScheduledFault`], as in the `schedule` of a spec.

use super::{FileTrigger, ScheduledFault};
use crate::lag::FillerAmount;
use crate::{Details, Kind, PlannedFault, Target, Variant, When};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use testbed::NodeId;
use text::units::field;

#[derive(Serialize, Deserialize)]
#[serde(expecting = "a fault")]
pub(super) struct WrittenFault {
    #[serde(default)]
    number: u32,
    kind: Kind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    variant: Option<Variant>,
    target: Target,
    #[serde(deserialize_with = "field::millis")]
    start_ms: u64,
    #[serde(deserialize_with = "field::millis")]
    duration_ms: u64,
    #[serde(default)]
    #[serde(deserialize_with = "field::millis")]
    pause_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "field::optional_millis")]
    steady_within_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "field::optional_millis")]
    failover_within_ms: Option<u64>,
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "texts"
    )]
    settings: BTreeMap<String, String>,
    #[serde(flatten)]
    details: WrittenDetails,
}

/// The optional fields of a fault.
#[derive(Serialize, Deserialize)]
pub(crate) struct WrittenDetails {
    #[serde(skip_serializing_if = "Option::is_none")]
    when: Option<WrittenWhen>,
    #[serde(skip_serializing_if = "Option::is_none")]
    led_by: Option<NodeId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    peers: Option<Target>,
    #[serde(skip_serializing_if = "Option::is_none")]
    files: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bits: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(default, deserialize_with = "field::optional_millis")]
    delay_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename(deserialize = "sector_bytes"), alias = "piece")]
    #[serde(default, deserialize_with = "field::optional_bytes")]
    piece: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    task: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    filler: Option<FillerAmount>,
    #[serde(skip_serializing_if = "Option::is_none")]
    response: Option<bucket::RequestFault>,
    #[serde(flatten, skip_serializing)]
    unknown: BTreeMap<String, Value>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "struct When")]
struct WrittenWhen {
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    on: Option<Target>,
    #[serde(skip_serializing_if = "Option::is_none")]
    skip: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename(deserialize = "snapshot_percent"), alias = "image_percent")]
    image_percent: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    behind: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    election: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    committed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(default, deserialize_with = "field::optional_millis")]
    within_ms: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    optional: bool,
}

/// Deserializes settings, whose values may also be written as numbers or booleans.
fn texts<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> std::result::Result<BTreeMap<String, String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Scalar {
        Truth(bool),
        Number(i64),
        Text(String),
    }
    let scalars = BTreeMap::<String, Scalar>::deserialize(deserializer)?;
    let texts = scalars.into_iter().map(|(name, value)| {
        let text = match value {
            Scalar::Truth(truth) => truth.to_string(),
            Scalar::Number(number) => number.to_string(),
            Scalar::Text(text) => text,
        };
        (name, text)
    });
    Ok(texts.collect())
}

impl From<WrittenFault> for ScheduledFault {
    fn from(written: WrittenFault) -> Self {
        let (details, trigger, filler) = written.details.split();
        let fault = PlannedFault {
            number: written.number,
            kind: written.kind,
            variant: written.variant,
            target: written.target,
            start_ms: written.start_ms,
            duration_ms: written.duration_ms,
            pause_ms: written.pause_ms,
            steady_within_ms: written.steady_within_ms,
            settings: written.settings,
            details,
        };
        Self {
            fault,
            trigger,
            filler,
            failover_within_ms: written.failover_within_ms,
        }
    }
}

impl From<ScheduledFault> for WrittenFault {
    fn from(
        ScheduledFault {
            fault,
            trigger,
            filler,
            failover_within_ms,
        }: ScheduledFault,
    ) -> Self {
        Self {
            number: fault.number,
            kind: fault.kind,
            variant: fault.variant,
            target: fault.target,
            start_ms: fault.start_ms,
            duration_ms: fault.duration_ms,
            pause_ms: fault.pause_ms,
            steady_within_ms: fault.steady_within_ms,
            failover_within_ms,
            settings: fault.settings,
            details: WrittenDetails::new(fault.details, trigger, filler),
        }
    }
}

impl From<ScheduledFault> for WrittenDetails {
    fn from(fault: ScheduledFault) -> Self {
        WrittenFault::from(fault).details
    }
}

impl WrittenDetails {
    pub fn new(details: Details, trigger: FileTrigger, filler: Option<FillerAmount>) -> Self {
        let when = details.when.map(|when| WrittenWhen {
            file: trigger.file,
            on: trigger.on,
            skip: trigger.skip,
            log: when.log,
            image_percent: when.image_percent,
            behind: when.behind,
            election: when.election,
            committed: when.committed,
            within_ms: when.within_ms,
            optional: when.optional,
        });
        Self {
            when,
            led_by: details.led_by,
            peers: details.peers,
            files: details.files,
            bits: details.bits,
            delay_ms: details.delay_ms,
            piece: details.piece,
            task: details.task,
            filler,
            response: trigger.response,
            unknown: details.unknown,
        }
    }

    pub fn split(self) -> (Details, FileTrigger, Option<FillerAmount>) {
        let (when, trigger) = self.when.map(WrittenWhen::split).unzip();
        let details = Details {
            when,
            led_by: self.led_by,
            peers: self.peers,
            files: self.files,
            bits: self.bits,
            delay_ms: self.delay_ms,
            piece: self.piece,
            task: self.task,
            unknown: self.unknown,
        };
        let trigger = FileTrigger {
            response: self.response,
            ..trigger.unwrap_or_default()
        };
        (details, trigger, self.filler)
    }
}

impl WrittenWhen {
    fn split(self) -> (When, FileTrigger) {
        let when = When {
            log: self.log,
            image_percent: self.image_percent,
            behind: self.behind,
            election: self.election,
            committed: self.committed,
            within_ms: self.within_ms,
            optional: self.optional,
        };
        let trigger = FileTrigger {
            file: self.file,
            on: self.on,
            skip: self.skip,
            response: None,
        };
        (when, trigger)
    }
}

/// Formats the fields that are set, as in `, bits 3, files *.blk`.
impl fmt::Display for WrittenDetails {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields = serde_json::json!(self);
        for (name, value) in fields.as_object().into_iter().flatten() {
            write!(f, ", {name} {}", value.to_string().replace('"', ""))?;
        }
        Ok(())
    }
}
