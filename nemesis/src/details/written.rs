//! The serialized form of [`Details`].
//!
//! [`When`] cannot get new fields without breaking struct literals, so the crash-point fields are stored in
//! [`Details::unknown`], under reserved keys, as is `filler`. These types convert between the two layouts.

use super::{Details, FILLER, WHEN_FILE, WHEN_ON, WHEN_SKIP};
use crate::lag::FillerAmount;
use crate::{Target, When};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use testbed::NodeId;

#[derive(Serialize, Deserialize)]
pub(super) struct WrittenDetails {
    #[serde(skip_serializing_if = "Option::is_none")]
    when: Option<SerializedWhen>,
    #[serde(skip_serializing_if = "Option::is_none")]
    led_by: Option<NodeId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    peers: Option<Target>,
    #[serde(skip_serializing_if = "Option::is_none")]
    files: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bits: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    delay_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename(deserialize = "sector_bytes"), alias = "piece")]
    piece: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    task: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    filler: Option<FillerAmount>,
    #[serde(flatten, skip_serializing)]
    unknown: BTreeMap<String, Value>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "struct When")]
struct SerializedWhen {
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
    within_ms: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    optional: bool,
}

impl From<WrittenDetails> for Details {
    fn from(written: WrittenDetails) -> Self {
        let mut unknown = written.unknown;
        unknown.extend(
            written
                .filler
                .map(|amount| (FILLER.to_owned(), serde_json::json!(amount))),
        );
        let when = written.when.map(|when| {
            unknown.extend(when.file.map(|file| (WHEN_FILE.to_owned(), file.into())));
            unknown.extend(
                when.on
                    .map(|on| (WHEN_ON.to_owned(), serde_json::json!(on))),
            );
            unknown.extend(when.skip.map(|skip| (WHEN_SKIP.to_owned(), skip.into())));
            When {
                log: when.log,
                image_percent: when.image_percent,
                behind: when.behind,
                election: when.election,
                committed: when.committed,
                within_ms: when.within_ms,
                optional: when.optional,
            }
        });
        Self {
            when,
            led_by: written.led_by,
            peers: written.peers,
            files: written.files,
            bits: written.bits,
            delay_ms: written.delay_ms,
            piece: written.piece,
            task: written.task,
            unknown,
        }
    }
}

impl From<Details> for WrittenDetails {
    fn from(details: Details) -> Self {
        let file = details.when_file().map(str::to_owned);
        let (on, skip) = (details.when_on(), details.when_skip());
        let filler = details.filler();
        let when = details.when.map(|when| SerializedWhen {
            file,
            on,
            skip,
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
            unknown: details.unknown,
        }
    }
}
