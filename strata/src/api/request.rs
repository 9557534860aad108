//! Client requests and their JSON encoding. A field that is unknown or does not belong to the operation is an error,
//! because a misspelt field would otherwise silently change the request.

use super::limits;
use crate::machine::ChannelOp;
use crate::types::ShardId;
use serde::{Deserialize, Serialize};

/// A client's request. Keys and values are text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Fields")]
pub struct Request {
    #[serde(flatten)]
    pub op: KvOp,
    /// Makes a write exactly-once: a repeated client and sequence number returns the recorded response without applying
    /// it again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<Session>,
    /// Allows a read-only request to be served from this server's state, however stale.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
    /// The request's timeout. The server caps it at 5,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "op", rename_all = "kebab-case")]
pub enum KvOp {
    Get {
        key: String,
    },
    Put {
        key: String,
        value: String,
    },
    Delete {
        key: String,
    },
    /// Sets `key` to `to` if it holds `from`. A `from` of `null` requires the key to be absent.
    Cas {
        key: String,
        from: Option<String>,
        to: String,
    },
    /// Appends to the value; an absent one counts as empty.
    Append {
        key: String,
        value: String,
    },
    /// Adds to a decimal value and returns the sum. An absent key counts as 0.
    Add {
        key: String,
        amount: i64,
    },
    Scan(Scan),
    Txn(Transaction),
    /// Opens a session and returns its ID.
    Register,
    /// Moves an amount from the number in `from` to the one in `to`, and returns the remaining balance of `from`. If
    /// `to` is in another shard, it is credited slightly later.
    Transfer {
        from: String,
        to: String,
        amount: i64,
        /// The shard of `to`.
        #[serde(skip)]
        shard: ShardId,
    },
    /// An internal operation between shards. Clients cannot send it.
    #[serde(skip)]
    Channel(ChannelOp),
}

/// A range read of the keys from `from` (inclusive) to `to` (exclusive), in byte order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Scan {
    pub from: String,
    /// `null` means unbounded.
    pub to: Option<String>,
    pub limit: u64,
}

/// A sequence of steps that take effect atomically or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Transaction {
    /// Conditions that must all hold before the first step. Otherwise the transaction has no effect.
    #[serde(rename = "if", skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "ConditionFields", into = "ConditionFields")]
pub enum Condition {
    /// The key holds this value, or is absent if the value is `null`.
    Is { key: String, value: Option<String> },
    /// The key holds a decimal number of at least `amount`. An absent key counts as 0.
    AtLeast { key: String, amount: i64 },
}

/// A transaction step, which behaves like the operation of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Step {
    Get { key: String },
    Put { key: String, value: String },
    Delete { key: String },
    Append { key: String, value: String },
    Add { key: String, amount: i64 },
}

/// Identifies one request of one client. The client numbers its requests, starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "SessionFields", into = "SessionFields")]
pub struct Session {
    pub client: ClientId,
    pub sequence: u64,
}

/// Identifies a client. The kind of ID determines what happens after its session expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ClientId {
    /// An ID chosen by the client. Once it has expired, it may be mistaken for a new client.
    Chosen(u64),
    /// A unique ID assigned by the cluster ([`KvOp::Register`]).
    Registered(u64),
    /// An ID chosen by the client, in a log of version 2 or earlier. Every server applies such commands with the rules
    /// of that version.
    Forgettable(u64),
}

impl KvOp {
    /// Returns whether the operation changes nothing and therefore needs no log entry.
    pub fn is_read_only(&self) -> bool {
        match self {
            KvOp::Get { .. } | KvOp::Scan(_) => true,
            KvOp::Txn(transaction) => transaction.is_read_only(),
            _ => false,
        }
    }

    /// Returns the keys that determine the operation's shard.
    pub fn keys(&self) -> Box<dyn Iterator<Item = &str> + '_> {
        match self {
            KvOp::Get { key }
            | KvOp::Put { key, .. }
            | KvOp::Delete { key }
            | KvOp::Cas { key, .. }
            | KvOp::Append { key, .. }
            | KvOp::Add { key, .. }
            // A transfer belongs to the shard of its source. The credit is sent to the other shard afterwards.
            | KvOp::Transfer { from: key, .. } => Box::new(std::iter::once(key.as_str())),
            KvOp::Scan(scan) => Box::new(std::iter::once(scan.from.as_str())),
            KvOp::Txn(Transaction { conditions, steps }) => {
                let conditions = conditions.iter().map(Condition::key);
                Box::new(conditions.chain(steps.iter().map(Step::key)))
            }
            KvOp::Register | KvOp::Channel(_) => Box::new(std::iter::empty()),
        }
    }
}

impl Condition {
    pub fn key(&self) -> &str {
        match self {
            Condition::Is { key, .. } | Condition::AtLeast { key, .. } => key,
        }
    }
}

impl Step {
    pub fn key(&self) -> &str {
        match self {
            Step::Get { key }
            | Step::Put { key, .. }
            | Step::Delete { key }
            | Step::Append { key, .. }
            | Step::Add { key, .. } => key,
        }
    }
}

impl Transaction {
    pub fn is_read_only(&self) -> bool {
        let reads = |step: &Step| matches!(step, Step::Get { .. });
        self.steps.iter().all(reads)
    }
}

impl From<Step> for KvOp {
    fn from(step: Step) -> Self {
        match step {
            Step::Get { key } => KvOp::Get { key },
            Step::Put { key, value } => KvOp::Put { key, value },
            Step::Delete { key } => KvOp::Delete { key },
            Step::Append { key, value } => KvOp::Append { key, value },
            Step::Add { key, amount } => KvOp::Add { key, amount },
        }
    }
}

impl Default for Scan {
    fn default() -> Self {
        Self {
            from: String::new(),
            to: None,
            limit: limits::DEFAULT_SCAN,
        }
    }
}

/// The name of an operation in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OpName {
    Get,
    Put,
    Delete,
    Cas,
    Append,
    Add,
    Scan,
    Txn,
    Register,
    Transfer,
}

impl Request {
    /// Parses a request whose body names the operation.
    pub fn read(body: &[u8]) -> Result<Self, RequestError> {
        serde_json::from_slice::<Fields>(body)?.try_into()
    }

    /// Parses a request whose URL path names the operation, so that the body need not.
    pub(crate) fn read_as(name: OpName, body: &[u8]) -> Result<Self, RequestError> {
        let mut fields: Fields = serde_json::from_slice(body)?;
        match fields.op.replace(name) {
            Some(other) if other != name => Err(RequestError::OtherOp { path: name, other }),
            _ => fields.try_into(),
        }
    }
}

/// Why a request could not be read.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("missing field `{0}`")]
    Missing(&'static str),
    #[error("field `{field}` does not belong to {op:?}")]
    Superfluous { field: &'static str, op: OpName },
    #[error("field `op` is {other:?} on the path of {path:?}")]
    OtherOp { path: OpName, other: OpName },
    #[error("field `amount`: a transfer must be at least 1")]
    Amount,
    #[error("field `steps` is empty")]
    NoSteps,
    #[error("field `stale` is only for read-only operations")]
    StaleWrite,
    #[error("session: expected one of the fields `client`, `registered`")]
    Session,
    #[error("session: the requests of a registered session are counted from 1")]
    SequenceZero,
    #[error("condition on key {key:?}: expected one of the fields `is`, `at_least`")]
    Condition { key: String },
}

/// All fields that a request may have.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    op: Option<OpName>,
    key: Option<String>,
    value: Option<String>,
    from: Option<String>,
    to: Option<String>,
    amount: Option<i64>,
    limit: Option<u64>,
    #[serde(rename = "if")]
    conditions: Option<Vec<Condition>>,
    steps: Option<Vec<Step>>,
    session: Option<Session>,
    #[serde(default)]
    stale: bool,
    timeout_ms: Option<u64>,
}

impl TryFrom<Fields> for Request {
    type Error = RequestError;

    fn try_from(mut fields: Fields) -> Result<Self, RequestError> {
        let name = fields.op.ok_or(RequestError::Missing("op"))?;
        let op = fields.take_op(name)?;
        let unused = [
            ("key", fields.key.is_some()),
            ("value", fields.value.is_some()),
            ("from", fields.from.is_some()),
            ("to", fields.to.is_some()),
            ("amount", fields.amount.is_some()),
            ("limit", fields.limit.is_some()),
            ("if", fields.conditions.is_some()),
            ("steps", fields.steps.is_some()),
        ];
        if let Some((field, _)) = unused.into_iter().find(|(_, unused)| *unused) {
            return Err(RequestError::Superfluous { field, op: name });
        }
        if fields.stale && !op.is_read_only() {
            return Err(RequestError::StaleWrite);
        }
        Ok(Self {
            op,
            session: fields.session,
            stale: fields.stale,
            timeout_ms: fields.timeout_ms,
        })
    }
}

impl Fields {
    /// Removes the fields of the named operation and builds it from them.
    fn take_op(&mut self, name: OpName) -> Result<KvOp, RequestError> {
        Ok(match name {
            OpName::Get => KvOp::Get { key: self.key()? },
            OpName::Put => KvOp::Put {
                key: self.key()?,
                value: self.value()?,
            },
            OpName::Delete => KvOp::Delete { key: self.key()? },
            OpName::Cas => KvOp::Cas {
                key: self.key()?,
                from: self.from.take(),
                to: self.to.take().ok_or(RequestError::Missing("to"))?,
            },
            OpName::Append => KvOp::Append {
                key: self.key()?,
                value: self.value()?,
            },
            OpName::Add => KvOp::Add {
                key: self.key()?,
                amount: self.amount.take().ok_or(RequestError::Missing("amount"))?,
            },
            OpName::Scan => KvOp::Scan(Scan {
                from: self.from.take().unwrap_or_default(),
                to: self.to.take(),
                limit: self.limit.take().unwrap_or(limits::DEFAULT_SCAN),
            }),
            OpName::Txn => {
                let steps = self.steps.take().ok_or(RequestError::Missing("steps"))?;
                if steps.is_empty() {
                    return Err(RequestError::NoSteps);
                }
                KvOp::Txn(Transaction {
                    conditions: self.conditions.take().unwrap_or_default(),
                    steps,
                })
            }
            OpName::Register => KvOp::Register,
            OpName::Transfer => KvOp::Transfer {
                from: self.from.take().ok_or(RequestError::Missing("from"))?,
                to: self.to.take().ok_or(RequestError::Missing("to"))?,
                amount: match self.amount.take() {
                    Some(amount) if amount > 0 => amount,
                    Some(_) => return Err(RequestError::Amount),
                    None => return Err(RequestError::Missing("amount")),
                },
                shard: ShardId::default(),
            },
        })
    }

    fn key(&mut self) -> Result<String, RequestError> {
        self.key.take().ok_or(RequestError::Missing("key"))
    }

    fn value(&mut self) -> Result<String, RequestError> {
        self.value.take().ok_or(RequestError::Missing("value"))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SessionFields {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    client: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    registered: Option<u64>,
    sequence: u64,
}

impl TryFrom<SessionFields> for Session {
    type Error = RequestError;

    fn try_from(fields: SessionFields) -> Result<Self, RequestError> {
        let client = match (fields.client, fields.registered) {
            (Some(number), None) => ClientId::Chosen(number),
            (None, Some(_)) if fields.sequence == 0 => return Err(RequestError::SequenceZero),
            (None, Some(number)) => ClientId::Registered(number),
            _ => return Err(RequestError::Session),
        };
        let sequence = fields.sequence;
        Ok(Self { client, sequence })
    }
}

impl From<Session> for SessionFields {
    fn from(session: Session) -> Self {
        let (client, registered) = match session.client {
            ClientId::Chosen(number) | ClientId::Forgettable(number) => (Some(number), None),
            ClientId::Registered(number) => (None, Some(number)),
        };
        Self {
            client,
            registered,
            sequence: session.sequence,
        }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ConditionFields {
    key: String,
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    is: Option<Option<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    at_least: Option<i64>,
}

/// Distinguishes `null` from an absent field.
fn present<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

impl TryFrom<ConditionFields> for Condition {
    type Error = RequestError;

    fn try_from(fields: ConditionFields) -> Result<Self, RequestError> {
        let key = fields.key;
        match (fields.is, fields.at_least) {
            (Some(value), None) => Ok(Self::Is { key, value }),
            (None, Some(amount)) => Ok(Self::AtLeast { key, amount }),
            _ => Err(RequestError::Condition { key }),
        }
    }
}

impl From<Condition> for ConditionFields {
    fn from(condition: Condition) -> Self {
        let (key, is, at_least) = match condition {
            Condition::Is { key, value } => (key, Some(value), None),
            Condition::AtLeast { key, amount } => (key, None, Some(amount)),
        };
        Self { key, is, at_least }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Request, String> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }

    #[test]
    fn requests_round_trip_through_json() {
        for text in [
            r#"{"op":"get","key":"a","stale":true}"#,
            r#"{"op":"put","key":"a","value":"1","session":{"client":1,"sequence":2}}"#,
            r#"{"op":"put","key":"a","value":"1","session":{"registered":17,"sequence":2}}"#,
            r#"{"op":"register"}"#,
            r#"{"op":"delete","key":"a","timeout_ms":50}"#,
            r#"{"op":"cas","key":"a","from":null,"to":"1"}"#,
            r#"{"op":"append","key":"a","value":"1"}"#,
            r#"{"op":"add","key":"a","amount":-3}"#,
            r#"{"op":"scan","from":"a","to":null,"limit":7}"#,
            r#"{"op":"txn","if":[{"key":"a","is":null},{"key":"b","is":"1"},{"key":"c","at_least":5}],"steps":[{"op":"get","key":"a"},{"op":"put","key":"a","value":"1"},{"op":"delete","key":"b"},{"op":"append","key":"c","value":"x"},{"op":"add","key":"d","amount":1}]}"#,
        ] {
            let request = read(text).unwrap();
            assert_eq!(serde_json::to_string(&request).unwrap(), text);
        }
    }

    #[test]
    fn a_field_that_is_unknown_missing_or_of_another_operation_is_named() {
        for (text, expected) in [
            (
                r#"{"op":"get","key":"a","stael":true}"#,
                "unknown field `stael`",
            ),
            (
                r#"{"op":"get","key":"a","limit":3}"#,
                "field `limit` does not belong to Get",
            ),
            (r#"{"op":"put","key":"a"}"#, "missing field `value`"),
            (r#"{"key":"a"}"#, "missing field `op`"),
            (r#"{"op":"swap","key":"a"}"#, "unknown variant `swap`"),
            (
                r#"{"op":"put","key":"a","value":"1","stale":true}"#,
                "field `stale`",
            ),
            (r#"{"op":"txn","steps":[]}"#, "field `steps` is empty"),
            (
                r#"{"op":"txn","steps":[{"op":"get","key":"a","value":"1"}]}"#,
                "unknown field `value`",
            ),
            (
                r#"{"op":"txn","steps":[{"op":"cas","key":"a"}]}"#,
                "unknown variant `cas`",
            ),
            (
                r#"{"op":"txn","if":[{"key":"a"}],"steps":[{"op":"get","key":"a"}]}"#,
                "condition on key \"a\": expected one of",
            ),
            (
                r#"{"op":"txn","if":[{"key":"a","was":1}],"steps":[]}"#,
                "unknown field `was`",
            ),
            (
                r#"{"op":"get","key":"a","session":{"client":1,"sequence":1,"x":1}}"#,
                "unknown field `x`",
            ),
            (
                r#"{"op":"get","key":"a","session":{"client":1,"registered":1,"sequence":1}}"#,
                "session: expected one of",
            ),
            (
                r#"{"op":"get","key":"a","session":{"registered":1,"sequence":0}}"#,
                "counted from 1",
            ),
            (
                r#"{"op":"register","key":"a"}"#,
                "field `key` does not belong to Register",
            ),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn a_path_that_names_the_operation_needs_no_op_and_takes_no_other() {
        let body = br#"{"steps":[{"op":"get","key":"a"}]}"#;
        assert!(Request::read_as(OpName::Txn, body).is_ok());
        let error = Request::read_as(OpName::Scan, br#"{"op":"get","key":"a"}"#).unwrap_err();
        assert_eq!(error.to_string(), "field `op` is Get on the path of Scan");
    }
}
