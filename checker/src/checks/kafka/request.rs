//! The operations of Jepsen's `kafka` workload, and their representation in a [`History`](crate::History).
//!
//! [`Op`] is a closed vocabulary without transactions over logs or consumer assignments. A [`Request`] is therefore
//! stored as an [`Op::Call`] with a reserved id and the request as JSON text. The text includes the results, because
//! the polls of a transaction also count when it fails.

use crate::history::jsonl::SINGLE_KEY;
use crate::{Key, Op, Value};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use std::fmt;

/// The names of the operations. The id of a call counts down from `usize::MAX` in this order.
const NAMES: [&str; 5] = ["send", "poll", "txn", "assign", "subscribe"];

/// Maximum number of polled records that a label lists in full.
const MAX_SHOWN_RECORDS: usize = 3;

/// Records in the order in which they were polled, each with its offset if that is known.
pub(crate) type Batch = Vec<(Option<i64>, Value)>;

/// One operation of a client, which has one producer and one consumer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Request {
    Txn(Txn),
    /// Replaces the consumer's keys. `rewinds` also moves it to the beginning of each.
    Assign {
        keys: Vec<Key>,
        rewinds: bool,
    },
    /// Lets the consumer group choose the consumer's keys, and change them at any time.
    Subscribe {
        keys: Vec<Key>,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Txn {
    pub steps: Vec<Step>,
    /// Keys that the consumer gained or lost during the transaction.
    pub rebalanced: Vec<Key>,
    /// The raw result of a successful transaction, if it does not match the steps. The steps then have no results.
    pub unreadable: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Step {
    Send {
        key: Key,
        value: Value,
        offset: Option<i64>,
    },
    /// A poll and its records by key, or `None` if it has no result.
    Poll(Option<Vec<(Key, Batch)>>),
}

/// Returns the name of the operation if a call with this id holds a request.
pub(crate) fn name(id: usize) -> Option<&'static str> {
    NAMES.get(usize::MAX - id).copied()
}

/// Returns whether an operation holds a request.
pub(crate) fn is_request(op: &Op) -> bool {
    matches!(op, Op::Call { id, .. } if name(*id).is_some())
}

impl Request {
    pub fn from_op(op: &Op) -> Option<Self> {
        match op {
            Op::Call { text, .. } if is_request(op) => serde_json::from_str(text).ok(),
            _ => None,
        }
    }

    /// Encodes the request as an operation. `f` must be one of [`NAMES`].
    #[cfg_attr(not(feature = "formats"), expect(dead_code))]
    pub fn to_op(&self, f: &str) -> Op {
        let position = NAMES.iter().position(|name| *name == f);
        let is_send = |step: &Step| matches!(step, Step::Send { .. });
        Op::Call {
            key: SINGLE_KEY,
            id: usize::MAX - position.expect("the reader passes a known name"),
            is_read: !matches!(self, Self::Txn(txn) if txn.steps.iter().any(is_send)),
            text: serde_json::to_string(self)
                .expect("a request has a JSON form")
                .into(),
        }
    }

    /// Returns the `value` of an event in a history file, and the event's other field if it needs one.
    pub fn to_json(&self, is_completion: bool) -> (Json, Option<(&'static str, Json)>) {
        let txn = match self {
            Self::Assign { keys, rewinds } => {
                return (json!(keys), rewinds.then(|| (REWIND_FIELD, json!(true))));
            }
            Self::Subscribe { keys } => return (json!(keys), None),
            Self::Txn(txn) => txn,
        };
        if is_completion && let Some(text) = &txn.unreadable {
            return (json!(text), None);
        }
        let steps = txn.steps.iter().map(|step| match step {
            Step::Send { key, value, offset } if is_completion => {
                json!(["send", key, [offset, value]])
            }
            Step::Send { key, value, .. } => json!(["send", key, value]),
            Step::Poll(Some(batches)) if is_completion => {
                let batches = batches.iter();
                let batches = batches.map(|(key, batch)| {
                    let name = match key {
                        Key::Int(number) => number.to_string(),
                        Key::Text(text) => text.to_string(),
                    };
                    (name, json!(batch))
                });
                json!(["poll", Json::Object(batches.collect())])
            }
            Step::Poll(_) => json!(["poll"]),
        });
        let rebalances = (is_completion && !txn.rebalanced.is_empty())
            .then(|| (REBALANCE_FIELD, json!([{"keys": txn.rebalanced}])));
        (steps.collect(), rebalances)
    }
}

/// The field of an `assign` event that moves the consumer to the beginning.
pub(crate) const REWIND_FIELD: &str = "seek-to-beginning?";
/// The field of a completion that lists the rebalances during a transaction.
pub(crate) const REBALANCE_FIELD: &str = "rebalance-log";

/// Formats a label such as `send(4, 71 at 0) poll(4: [71 at 0])`.
impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |keys: &[Key]| Vec::from_iter(keys.iter().map(Key::to_string)).join(", ");
        match self {
            Self::Assign { keys, .. } => write!(f, "assign({})", list(keys)),
            Self::Subscribe { keys } => write!(f, "subscribe({})", list(keys)),
            Self::Txn(txn) => {
                f.write_str(&Vec::from_iter(txn.steps.iter().map(Step::label)).join(" "))
            }
        }
    }
}

impl Step {
    fn label(&self) -> String {
        let record = |offset: &Option<i64>, value: &Value| match offset {
            Some(offset) => format!("{value} at {offset}"),
            None => value.to_string(),
        };
        let batch = |(key, batch): &(Key, Batch)| {
            let show = |(offset, value): &(Option<i64>, Value)| record(offset, value);
            let records = match &batch[..] {
                [first, .., last] if batch.len() > MAX_SHOWN_RECORDS => {
                    format!(
                        "{}, ({} more), {}",
                        show(first),
                        batch.len() - 2,
                        show(last)
                    )
                }
                few => Vec::from_iter(few.iter().map(show)).join(", "),
            };
            format!("{key}: [{records}]")
        };
        match self {
            Self::Send { key, value, offset } => format!("send({key}, {})", record(offset, value)),
            Self::Poll(None) => "poll(?)".to_owned(),
            Self::Poll(Some(batches)) => {
                format!(
                    "poll({})",
                    Vec::from_iter(batches.iter().map(batch)).join(", ")
                )
            }
        }
    }
}
