//! Histories: the operations that clients invoked, their outcomes, and the ordered events of a run.
//!
//! The set of operations is deliberately closed. Every workload, client and model uses [`Op`], so any system works with
//! any workload without generics or stringly-typed operations.

#[cfg(feature = "formats")]
pub mod compressed;
pub(crate) mod data;
pub(crate) mod elements;
pub mod faults;
pub mod jsonl;
pub mod observed;
pub mod promises;
pub mod rollback;
pub(crate) mod structure;
#[cfg(feature = "formats")]
pub(crate) mod unknown_fields;

pub use crate::time_conflict::TimeConflict;
pub use structure::{Operation, Structure, StructureError};

use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// The failure reason of an ignored nil read, as in Knossos. It is stored in converted history files.
pub(crate) const IGNORED_NIL_READ: &str = "nil: nothing is known of it";

/// The same for a read that the user has asked to ignore, and that therefore casts no doubt on a verdict.
pub(crate) const WILDCARD_NIL_READ: &str = "nil: it stands for any value";

/// Identifies a logical client. As in Jepsen, a process never invokes again after an unknown outcome; its worker
/// continues with a new process id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ProcessId(pub u64);

/// Identifies an object in the system under test. The built-in workloads use numbers, and strings occur in histories
/// from other tools.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Key {
    Int(i64),
    Text(Arc<str>),
}

/// The value of a register. `Nil` means that it was never written or was deleted.
///
/// Collections, booleans, fractions and integers beyond 64 bits from history files are stored as a `Text` of `#edn `
/// followed by their canonical EDN, such as `#edn {:a 1, :b [2 3]}`. They therefore compare structurally.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Value {
    Nil,
    Int(i64),
    Text(Arc<str>),
}

/// An operation that a client invokes. Each variant lists its `f` field in a history file.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    /// Reads a register. `f` = `read`.
    Read { key: Key },
    /// Sets a register. `f` = `write`.
    Write { key: Key, value: Value },
    /// Sets a register to `to` if it holds `from`. `f` = `cas`, `value` = `[from, to]`.
    Cas { key: Key, from: Value, to: Value },
    /// A cas that found another value than `from`, and so only observed the register. No client invokes it: it is
    /// read from a `cas` whose `fail` event has `"mismatch": true`, and its outcome is [`Ret::Done`].
    CasMismatch { key: Key, from: Value, to: Value },
    /// Appends a number to a list. `f` = `append`.
    Append { key: Key, value: i64 },
    /// Reads a whole list, set or log. `f` = `list`.
    List { key: Key },
    /// Resets a register to nil. `f` = `delete`.
    Delete { key: Key },
    /// Appends to the string in a register, treating nil as the empty string. `f` = `concat`.
    Concat { key: Key, suffix: Arc<str> },
    /// Inserts an element into a set, or adds an amount to a counter. `f` = `add`.
    Add { key: Key, value: i64 },
    /// Removes an element from a set. `f` = `remove`.
    Remove { key: Key, value: i64 },
    /// Adds a value to the tail of a queue. `f` = `enqueue`.
    Enqueue { key: Key, value: Value },
    /// Removes and returns the head of a queue, or nil if it is empty. `f` = `dequeue`.
    Dequeue { key: Key },
    /// Pushes a value onto a stack. `f` = `push`.
    Push { key: Key, value: Value },
    /// Removes and returns the top of a stack, or nil if it is empty. `f` = `pop`.
    Pop { key: Key },
    /// Acquires a lock or one permit of a semaphore, and returns a fencing token if the system has them. `owner` is nil
    /// if clients are not distinguished. `f` = `acquire`.
    Acquire { key: Key, owner: Value },
    /// Releases a lock or a permit. `f` = `release`.
    Release { key: Key, owner: Value },
    /// Generates a unique id. `f` = `generate`.
    Generate { key: Key },
    /// Moves an amount from one account to another. `f` = `transfer`.
    Transfer { from: Key, to: Key, amount: i64 },
    /// Reads several registers atomically. `f` = `read-all`.
    ReadAll { keys: Arc<[Key]> },
    /// Runs several reads and writes as a transaction. `f` = `txn`.
    Txn { ops: Arc<[Mop]> },
    /// Appends a record to a log and returns its offset, or nil or -1 if that is unknown. `f` = `send`.
    Send { key: Key, value: i64 },
    /// Reads a log's records starting at an offset, and returns a [`Ret::Map`] from offsets to values. `f` = `poll`.
    Poll { key: Key, from: i64 },
    /// An opaque call that only its [`Specification`](crate::Specification) can interpret. `id` is its index in the
    /// recording and `text` is its formatted input. The highest ids are reserved for the operations of Jepsen's `kafka`
    /// workload, which are the only calls that occur in files.
    Call {
        key: Key,
        id: usize,
        is_read: bool,
        text: Arc<str>,
    },
    /// Adds an event, a unique positive number, to a stream. `f` = `publish`.
    Publish { key: Key, value: i64 },
    /// Returns a stream's next events after a position, as a [`Ret::Map`] from positions to events. A nil event means
    /// that everything up to its position was compacted. `f` = `watch`, `value` = the position.
    Watch { key: Key, after: i64 },
}

/// One step of a transaction (Elle's micro-operation).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Mop {
    /// Reads a register or a list. In a file: `["r", key, null]`, with the result in place of `null` on completion.
    Read { key: Key },
    /// Sets a register. In a file: `["w", key, value]`.
    Write { key: Key, value: Value },
    /// Appends a number to a list. In a file: `["append", key, number]`.
    Append { key: Key, value: i64 },
}

/// The result of a successful operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Ret {
    /// The operation took effect and returns nothing. A cas whose comparison fails is a `Fail` instead.
    Done,
    /// The value returned by a read, dequeue or pop, a generated id, or the fencing token of an acquired lock.
    Value(Value),
    /// The elements returned by a list read, oldest first if they are ordered.
    List(Vec<i64>),
    /// The values of a multi-key read by key, or the records of a poll by offset.
    Map(Arc<[(Key, Value)]>),
    /// The result of each step of a transaction, in order.
    Txn(Arc<[MopResult]>),
}

/// The result of one step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum MopResult {
    /// The step was a write.
    Done,
    /// The value of a register. Nil also represents a list that does not exist.
    Value(Value),
    /// The elements of a list, oldest first.
    List(Arc<[i64]>),
}

/// The outcome of an operation. A client must classify every call as one of these.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The operation took effect.
    Ok(Ret),
    /// The operation definitely did not take effect and never will.
    Fail(Reason),
    /// The outcome is unknown: the operation may have taken effect, or may still do so.
    Info(Reason),
}

/// The reason why an operation did not succeed: a short kebab-case code, optionally followed by `: ` and details.
/// Examples are `timeout` and `connect: connection refused`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Reason(pub Arc<str>);

/// The stage of an operation that an event records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    Invoke,
    Ok(Ret),
    Fail(Reason),
    Info(Reason),
}

/// The invocation or completion of a client's operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Position in the file, counting both client and nemesis events.
    pub index: u64,
    /// Nanoseconds since the start of the run.
    pub time: u64,
    pub process: ProcessId,
    pub phase: Phase,
    /// The operation, which is identical in the invocation and its completion.
    pub op: Op,
}

/// A nemesis event. Its type is always `info`. It is kept for people and plots, and checkers ignore it.
#[derive(Clone, Debug, PartialEq)]
pub struct NemesisEvent {
    pub index: u64,
    pub time: u64,
    /// The action, for example `kill` or `heal-kill`.
    pub f: String,
    pub value: serde_json::Value,
}

/// The first line of a history file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// Version of the file format.
    pub version: u32,
    /// The names of the workloads, joined by `+`. For a converted history, the name of its original format.
    pub workload: String,
    /// The names of the models to check, joined by `+`, such as `cas-register+ledger`; see
    /// [`checkers_for`](crate::checkers_for).
    pub model: String,
}

/// The ordered events of a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    /// The header. Files from other tools have none, but session formats get a synthetic one with the format's name and
    /// no model.
    pub header: Option<Header>,
    pub events: Vec<Event>,
    pub nemesis: Vec<NemesisEvent>,
    /// Whether the file ended in the middle of an event. Everything before that event was read.
    pub truncated: bool,
    /// Whether only the order within each process is known. If so, the relative order of events from different
    /// processes is meaningless.
    pub sessions_only: bool,
    /// Whether the file lacks the time of some client event. Such an event has a made-up time, which only diagrams may
    /// use.
    pub untimed: bool,
    /// Set if the times of the file contradict the order of its lines, which is the order of `events`.
    pub time_conflict: Option<TimeConflict>,
}

impl Op {
    /// Returns the operation's name in files and messages.
    pub fn name(&self) -> &'static str {
        match self {
            Op::Read { .. } => "read",
            Op::Write { .. } => "write",
            Op::Cas { .. } => "cas",
            Op::CasMismatch { .. } => "cas-mismatch",
            Op::Append { .. } => "append",
            Op::List { .. } => "list",
            Op::Delete { .. } => "delete",
            Op::Concat { .. } => "concat",
            Op::Add { .. } => "add",
            Op::Remove { .. } => "remove",
            Op::Enqueue { .. } => "enqueue",
            Op::Dequeue { .. } => "dequeue",
            Op::Push { .. } => "push",
            Op::Pop { .. } => "pop",
            Op::Acquire { .. } => "acquire",
            Op::Release { .. } => "release",
            Op::Generate { .. } => "generate",
            Op::Transfer { .. } => "transfer",
            Op::ReadAll { .. } => "read-all",
            Op::Txn { .. } => "txn",
            Op::Send { .. } => "send",
            Op::Poll { .. } => "poll",
            Op::Call { id, .. } => crate::checks::kafka::request::name(*id).unwrap_or("call"),
            Op::Publish { .. } => "publish",
            Op::Watch { .. } => "watch",
        }
    }

    /// Returns the key that the operation accesses, or `None` for multi-key operations.
    pub fn key(&self) -> Option<&Key> {
        match self {
            Op::Read { key }
            | Op::Write { key, .. }
            | Op::Cas { key, .. }
            | Op::CasMismatch { key, .. }
            | Op::Append { key, .. }
            | Op::List { key }
            | Op::Delete { key }
            | Op::Concat { key, .. }
            | Op::Add { key, .. }
            | Op::Remove { key, .. }
            | Op::Enqueue { key, .. }
            | Op::Dequeue { key }
            | Op::Push { key, .. }
            | Op::Pop { key }
            | Op::Acquire { key, .. }
            | Op::Release { key, .. }
            | Op::Send { key, .. }
            | Op::Poll { key, .. }
            | Op::Call { key, .. }
            | Op::Publish { key, .. }
            | Op::Watch { key, .. }
            | Op::Generate { key } => Some(key),
            Op::Transfer { .. } | Op::ReadAll { .. } | Op::Txn { .. } => None,
        }
    }

    /// Returns whether the operation cannot change any state, so that an unknown outcome has no effect.
    pub fn is_read_only(&self) -> bool {
        match self {
            Op::Read { .. }
            | Op::CasMismatch { .. }
            | Op::List { .. }
            | Op::ReadAll { .. }
            | Op::Poll { .. }
            | Op::Watch { .. } => true,
            Op::Call { is_read, .. } => *is_read,
            Op::Txn { ops } => ops.iter().all(|op| matches!(op, Mop::Read { .. })),
            _ => false,
        }
    }

    /// Returns whether the operation has no result. In a file, its `ok` event repeats the `value` of its `invoke`.
    pub fn has_no_result(&self) -> bool {
        matches!(
            self,
            Op::Write { .. }
                | Op::Cas { .. }
                | Op::CasMismatch { .. }
                | Op::Append { .. }
                | Op::Delete { .. }
                | Op::Concat { .. }
                | Op::Add { .. }
                | Op::Remove { .. }
                | Op::Enqueue { .. }
                | Op::Push { .. }
                | Op::Publish { .. }
                | Op::Release { .. }
                | Op::Transfer { .. }
        )
    }
}

impl Ret {
    /// Builds the result of polling a log whose offsets start at 0.
    pub fn polled(log: &[i64], from: i64) -> Self {
        let records = (0..).zip(log).skip(usize::try_from(from).unwrap_or(0));
        Ret::Map(
            records
                .map(|(offset, value)| (Key::Int(offset), Value::Int(*value)))
                .collect(),
        )
    }
}

impl Mop {
    pub fn key(&self) -> &Key {
        match self {
            Mop::Read { key } | Mop::Write { key, .. } | Mop::Append { key, .. } => key,
        }
    }
}

impl Reason {
    pub fn new(text: impl Into<Arc<str>>) -> Self {
        Self(text.into())
    }

    /// Returns whether it is that of a read which is ignored because it returned nil.
    pub(crate) fn is_ignored_nil_read(&self) -> bool {
        [IGNORED_NIL_READ, WILDCARD_NIL_READ].contains(&&*self.0)
    }

    /// Returns the code, which is the part before the first `:`.
    pub fn code(&self) -> &str {
        self.0.split(':').next().unwrap_or_default()
    }
}

impl From<Outcome> for Phase {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Ok(ret) => Phase::Ok(ret),
            Outcome::Fail(reason) => Phase::Fail(reason),
            Outcome::Info(reason) => Phase::Info(reason),
        }
    }
}

impl From<i64> for Key {
    fn from(n: i64) -> Self {
        Key::Int(n)
    }
}

impl From<i64> for Value {
    fn from(n: i64) -> Self {
        Value::Int(n)
    }
}

impl From<&str> for Key {
    fn from(text: &str) -> Self {
        Key::Text(text.into())
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Value::Text(text.into())
    }
}

impl fmt::Display for ProcessId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::Int(n) => write!(f, "{n}"),
            Key::Text(s) => {
                let text = s.strip_prefix(data::DATA_PREFIX).unwrap_or(s);
                f.write_str(&text.replace(data::SCOPE_SEPARATOR, "/"))
            }
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Nil => f.write_str("nil"),
            Value::Int(n) => write!(f, "{n}"),
            Value::Text(s) => match self.as_edn() {
                Some(edn) => f.write_str(edn),
                None => write!(f, "{s:?}"),
            },
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
