//! Maps each operation to requests of strata's API, and interprets the responses.
//!
//! | operations | keys | requests |
//! |---|---|---|
//! | read, write, delete, cas | `register/<key>` | `get`, `put`, `delete`, `cas`; a cas to nil is a `txn` |
//! | concat | `register/<key>` | `append` |
//! | add to a counter | `register/<key>` | `add` |
//! | append, list | `list/<key>` | `append`, `get` |
//! | add to a set, remove, list | `set/<key>/<element>` | `put`, `delete`, `scan` |
//! | enqueue, push | `queue/<key>`, `stack/<key>` | `append` |
//! | dequeue, pop | the same | `get`, then a `cas` that removes one value, repeated until it succeeds |
//! | acquire, release | `lock/<key>`, `fence/<key>` | `txn` with a condition |
//! | acquire, release on a semaphore | `permits/<key>`, `held/<key>/<owner>`, `fence/<key>` | `txn` with conditions |
//! | generate | `id/<key>` | `add` of 1 |
//! | transfer | `register/<key>` | `txn`: if the account holds enough, `add` to both; between shards a `transfer` |
//! | read-all, txn | `register/<key>`, `list/<key>` | `txn` |
//!
//! An [`Exchange`] does no I/O: it produces requests and consumes responses, so that the HTTP client and the simulated
//! clients behave identically. Only its last request can have an effect, so that request determines the outcome of the
//! operation.

pub use crate::request::Failure;

use crate::request::outcome;
use checker::store::{self, ObjectType};
use checker::{Key, Mop, MopResult, Op, Outcome, Reason, Ret, Value};
use std::sync::Arc;
use strata::api::limits::MAX_SCAN;
use strata::api::{ApiResponse, Condition, KvOp, Scan, Step, Transaction};

/// The state of one operation in progress.
#[derive(Clone, Debug)]
pub struct Exchange {
    op: Op,
    /// For a dequeue or pop that has read its queue or stack, the value that it is trying to remove.
    removing: Option<Value>,
}

/// The next step of an [`Exchange`]: another request, or the final outcome.
#[derive(Clone, Debug, PartialEq)]
pub enum ExchangeStep {
    /// Sends this request next.
    Ask(KvOp),
    End(Outcome),
}

impl Exchange {
    /// Returns the exchange and its first request, or `None` if strata does not support the operation.
    pub fn begin(op: &Op) -> Option<(Self, KvOp)> {
        let exchange = Self {
            op: op.clone(),
            removing: None,
        };
        Some((exchange, request(op)?))
    }

    /// Consumes the result of a request, and returns the next step.
    pub fn on_response(&mut self, response: Result<ApiResponse, Failure>) -> ExchangeStep {
        let storage_key = match &self.op {
            Op::Dequeue { key } => queue(key),
            Op::Pop { key } => stack(key),
            op => {
                // A malformed success response means that the operation took effect, but its result is unknown.
                let result = |response| decode_response(op, response).map_err(Failure::Indefinite);
                return ExchangeStep::End(outcome(op, response.and_then(result)));
            }
        };
        match (self.removing.take(), response) {
            (None, Ok(response)) => self.after_read(storage_key, response),
            // The read had no effect, so the failure is definite.
            (None, Err(failure)) => ExchangeStep::End(Outcome::Fail(failure.reason())),
            // Another client won the race, so read again.
            (Some(_), Err(Failure::Definite(reason))) if reason.code() == "cas-mismatch" => {
                ExchangeStep::Ask(get(storage_key))
            }
            (Some(value), response) => {
                ExchangeStep::End(outcome(&self.op, response.map(|_| Ret::Value(value))))
            }
        }
    }

    /// Continues after reading a queue or stack: finishes if it is empty, and otherwise tries to remove a value.
    fn after_read(&mut self, key: String, response: ApiResponse) -> ExchangeStep {
        let Some(contents) = response.value.filter(|contents| !contents.is_empty()) else {
            return ExchangeStep::End(Outcome::Ok(Ret::Value(Value::Nil)));
        };
        let Some((value, rest)) = split(&self.op, &contents) else {
            return ExchangeStep::End(Outcome::Fail(bad_response("no values", &contents)));
        };
        self.removing = Some(value);
        ExchangeStep::Ask(KvOp::Cas {
            key,
            from: Some(contents),
            to: rest,
        })
    }
}

/// Returns whether [`Exchange::begin`] supports the operation.
pub fn supports(op: &Op) -> bool {
    Exchange::begin(op).is_some()
}

fn get(key: String) -> KvOp {
    KvOp::Get { key }
}

// Objects of different kinds are different objects even under equal keys.

pub(super) fn register(key: &Key) -> String {
    format!("register/{key}")
}

fn list(key: &Key) -> String {
    format!("list/{key}")
}

fn queue(key: &Key) -> String {
    format!("queue/{key}")
}

fn stack(key: &Key) -> String {
    format!("stack/{key}")
}

/// Returns the key of a set element. The value is encoded as 16 hexadecimal digits, so that keys sort in numeric order.
fn element(key: &Key, value: i64) -> String {
    format!("set/{key}/{:016x}", value.cast_unsigned() ^ 1 << 63)
}

fn parse_element(text: &str) -> Option<i64> {
    let digits = text.rsplit('/').next()?;
    let number = u64::from_str_radix(digits, 16).ok()?;
    Some((number ^ 1 << 63).cast_signed())
}

/// Encodes a register value. Numbers and strings are stored verbatim, so that the server can add and append to them. A
/// string that could be mistaken for a number is prefixed with an apostrophe. Nil is an absent key.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::Nil => None,
        Value::Int(number) => Some(number.to_string()),
        Value::Text(text) if text.parse::<i64>().is_ok() || text.starts_with('\'') => {
            Some(format!("'{text}"))
        }
        Value::Text(text) => Some(text.to_string()),
    }
}

fn value(text: Option<String>) -> Value {
    match text {
        None => Value::Nil,
        Some(text) => match (text.parse(), text.strip_prefix('\'')) {
            (Ok(number), _) => Value::Int(number),
            (_, Some(text)) => Value::Text(text.into()),
            (_, None) => Value::Text(text.into()),
        },
    }
}

/// Returns whether appending `suffix` to any encoded register value still decodes as the intended string.
fn is_safe_suffix(suffix: &str) -> bool {
    suffix
        .chars()
        .next()
        .is_some_and(|first| !first.is_ascii_digit() && !"'+-".contains(first))
}

fn request(op: &Op) -> Option<KvOp> {
    Some(match op {
        Op::Read { key } => get(register(key)),
        Op::Write { key, value } => put(register(key), text(value)),
        Op::Cas { key, from, to } => match text(to) {
            Some(to) => KvOp::Cas {
                key: register(key),
                from: text(from),
                to,
            },
            None => KvOp::Txn(Transaction {
                conditions: vec![equals(register(key), text(from))],
                steps: vec![Step::Delete { key: register(key) }],
            }),
        },
        Op::Delete { key } => KvOp::Delete { key: register(key) },
        Op::Concat { key, suffix } if is_safe_suffix(suffix) => KvOp::Append {
            key: register(key),
            value: suffix.to_string(),
        },
        Op::Concat { .. } => return None,
        Op::Append { key, value } => KvOp::Append {
            key: list(key),
            value: format!("{value} "),
        },
        Op::List { key } if store::object_type(key) == ObjectType::Set => KvOp::Scan(Scan {
            from: format!("set/{key}/"),
            to: Some(format!("set/{key}0")),
            limit: MAX_SCAN,
        }),
        Op::List { key } | Op::Poll { key, .. } => get(list(key)),
        Op::Send { key, value } => {
            unconditional([append(key, *value), Step::Get { key: list(key) }])?
        }
        Op::Call { .. } | Op::CasMismatch { .. } => return None,
        Op::Add { key, value } if store::object_type(key) == ObjectType::Set => KvOp::Put {
            key: element(key, *value),
            value: String::new(),
        },
        Op::Add { key, value } => KvOp::Add {
            key: register(key),
            amount: *value,
        },
        Op::Remove { key, value } => KvOp::Delete {
            key: element(key, *value),
        },
        Op::Enqueue { key, value } => KvOp::Append {
            key: queue(key),
            value: line(value)?,
        },
        Op::Push { key, value } => KvOp::Append {
            key: stack(key),
            value: line(value)?,
        },
        Op::Dequeue { key } => get(queue(key)),
        Op::Pop { key } => get(stack(key)),
        Op::Acquire { key, owner } => KvOp::Txn(acquire(key, owner)),
        Op::Release { key, owner } => KvOp::Txn(release(key, owner)),
        Op::Publish { .. } | Op::Watch { .. } => return None,
        Op::Generate { key } => KvOp::Add {
            key: format!("id/{key}"),
            amount: 1,
        },
        Op::Transfer { from, to, amount } => KvOp::Txn(Transaction {
            conditions: vec![at_least(register(from), *amount)],
            steps: vec![
                add(register(from), amount.checked_neg()?),
                add(register(to), *amount),
            ],
        }),
        Op::ReadAll { keys } => {
            unconditional(keys.iter().map(|key| Step::Get { key: register(key) }))?
        }
        Op::Txn { ops } => unconditional(ops.iter().map(step))?,
    })
}

fn put(key: String, value: Option<String>) -> KvOp {
    match value {
        Some(value) => KvOp::Put { key, value },
        None => KvOp::Delete { key },
    }
}

fn equals(key: String, value: Option<String>) -> Condition {
    Condition::Is { key, value }
}

fn at_least(key: String, amount: i64) -> Condition {
    Condition::AtLeast { key, amount }
}

fn add(key: String, amount: i64) -> Step {
    Step::Add { key, amount }
}

fn append(key: &Key, value: i64) -> Step {
    Step::Append {
        key: list(key),
        value: format!("{value} "),
    }
}

/// Returns a transaction of these steps without conditions, or `None` if there are no steps.
fn unconditional(steps: impl IntoIterator<Item = Step>) -> Option<KvOp> {
    let (conditions, steps) = (Vec::new(), Vec::from_iter(steps));
    (!steps.is_empty()).then_some(KvOp::Txn(Transaction { conditions, steps }))
}

fn step(op: &Mop) -> Step {
    match op {
        Mop::Read { key } if store::object_type(key) == ObjectType::List => {
            Step::Get { key: list(key) }
        }
        Mop::Read { key } => Step::Get { key: register(key) },
        Mop::Write { key, value } => match text(value) {
            Some(value) => Step::Put {
                key: register(key),
                value,
            },
            None => Step::Delete { key: register(key) },
        },
        Mop::Append { key, value } => append(key, *value),
    }
}

/// Encodes a lock's owner. Unlike in a register, nil also has an encoding.
fn holder(owner: &Value) -> String {
    text(owner).unwrap_or_else(|| "'".into())
}

/// A lock's key stores its owner. A semaphore's key counts the acquired permits as a negative number.
fn acquire(key: &Key, owner: &Value) -> Transaction {
    let fence = add(format!("fence/{key}"), 1);
    match store::object_type(key) {
        ObjectType::Semaphore(permits) => Transaction {
            conditions: vec![at_least(format!("permits/{key}"), 1 - permits)],
            steps: vec![
                fence,
                add(format!("permits/{key}"), -1),
                add(format!("held/{key}/{}", holder(owner)), 1),
            ],
        },
        _ => Transaction {
            conditions: vec![equals(format!("lock/{key}"), None)],
            steps: vec![
                fence,
                Step::Put {
                    key: format!("lock/{key}"),
                    value: holder(owner),
                },
            ],
        },
    }
}

fn release(key: &Key, owner: &Value) -> Transaction {
    match store::object_type(key) {
        ObjectType::Semaphore(_) => {
            let held = format!("held/{key}/{}", holder(owner));
            Transaction {
                conditions: vec![at_least(held.clone(), 1)],
                steps: vec![add(format!("permits/{key}"), 1), add(held, -1)],
            }
        }
        _ => {
            let lock = format!("lock/{key}");
            Transaction {
                conditions: vec![equals(lock.clone(), Some(holder(owner)))],
                steps: vec![Step::Delete { key: lock }],
            }
        }
    }
}

/// Encodes a value as one line of JSON, in which line breaks within strings are escaped.
fn line(value: &Value) -> Option<String> {
    match value {
        Value::Nil => None,
        value => Some(serde_json::to_string(value).ok()? + "\n"),
    }
}

/// Splits the contents of a queue or stack into the value to remove and the rest.
fn split(op: &Op, contents: &str) -> Option<(Value, String)> {
    let (removed_line, rest) = match op {
        Op::Pop { .. } => {
            let at = contents
                .strip_suffix('\n')?
                .rfind('\n')
                .map_or(0, |at| at + 1);
            (&contents[at..], &contents[..at])
        }
        _ => contents.split_at(contents.find('\n')? + 1),
    };
    Some((serde_json::from_str(removed_line).ok()?, rest.to_owned()))
}

fn decode_response(op: &Op, response: ApiResponse) -> Result<Ret, Reason> {
    Ok(match op {
        Op::Read { key } => Ret::Value(seen(key, response.value)),
        Op::List { key } if store::object_type(key) == ObjectType::Set => {
            if response.next.is_some() {
                let why = format!("too-many: a set of more than {MAX_SCAN} elements");
                return Err(Reason::new(why));
            }
            let entries = response.entries.unwrap_or_default();
            let elements = entries.iter().map(|entry| {
                parse_element(&entry.key).ok_or_else(|| bad_response("no element", &entry.key))
            });
            Ret::List(elements.collect::<Result<_, _>>()?)
        }
        Op::List { .. } => Ret::List(numbers(response.value)?),
        Op::Poll { from, .. } => Ret::polled(&numbers(response.value)?, *from),
        Op::Send { .. } => {
            let log = numbers(step_results(response, 2)?.pop().flatten())?;
            Ret::Value(Value::Int(log.len() as i64 - 1))
        }
        Op::Generate { .. } => match value(response.value) {
            Value::Int(id) => Ret::Value(Value::Int(id)),
            other => return Err(bad_response("no id", &other.to_string())),
        },
        Op::Acquire { .. } => {
            let mut steps = response.steps.unwrap_or_default().into_iter();
            Ret::Value(value(steps.next().flatten()))
        }
        Op::ReadAll { keys } => {
            let values = step_results(response, keys.len())?;
            let read = keys.iter().zip(values);
            Ret::Map(
                read.map(|(key, text)| (key.clone(), seen(key, text)))
                    .collect(),
            )
        }
        Op::Txn { ops } => {
            let result = step_results(response, ops.len())?;
            let seen: Result<Arc<[MopResult]>, Reason> = ops
                .iter()
                .zip(result)
                .map(|(op, text)| {
                    Ok(match op {
                        Mop::Read { key } if store::object_type(key) == ObjectType::List => {
                            MopResult::List(numbers(text)?.into())
                        }
                        Mop::Read { key } => MopResult::Value(self::seen(key, text)),
                        Mop::Write { .. } | Mop::Append { .. } => MopResult::Done,
                    })
                })
                .collect();
            Ret::Txn(seen?)
        }
        _ => Ret::Done,
    })
}

fn seen(key: &Key, text: Option<String>) -> Value {
    match text {
        None => store::initial_value(key),
        text => value(text),
    }
}

fn numbers(text: Option<String>) -> Result<Vec<i64>, Reason> {
    let text = text.unwrap_or_default();
    let numbers: Result<_, std::num::ParseIntError> =
        text.split_whitespace().map(str::parse).collect();
    numbers.map_err(|_| bad_response("not a list", &text))
}

fn step_results(response: ApiResponse, count: usize) -> Result<Vec<Option<String>>, Reason> {
    let steps = response.steps.unwrap_or_default();
    if steps.len() == count {
        Ok(steps)
    } else {
        let what = format!("{} of {count}", steps.len());
        Err(bad_response("not all steps", &what))
    }
}

fn bad_response(what: &str, text: &str) -> Reason {
    Reason::new(format!("bad-answer: {what}: {text:?}"))
}

#[cfg(test)]
#[path = "operations_tests.rs"]
mod tests;
