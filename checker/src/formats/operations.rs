//! Interprets the `f` and `value` fields of an event as an operation and its result, for every format.

use super::datum::{Datum, Items};
use super::expected::Shape;
use super::line::FieldError;
use super::locks;
use super::reads::Shapes;
use crate::checks::kafka::UNKNOWN_OFFSET;
use crate::history::data::{DATA_PREFIX, canonical_number};
use crate::history::elements;
use crate::history::jsonl::SINGLE_KEY;
use crate::{Key, Mop, MopResult, Op, Ret, Value};
use rustc_hash::FxHashMap;
use std::mem::discriminant;
use std::sync::Arc;

/// The names of operations, each with the aliases that other tools use.
const NAMES: [(&str, &[&str]); 27] = [
    ("read", &["r", "get"]),
    ("write", &["w", "put"]),
    ("cas", &["compare-and-set"]),
    ("append", &[]),
    ("list", &[]),
    ("delete", &[]),
    ("concat", &[]),
    ("add", &["broadcast"]),
    ("remove", &[]),
    ("enqueue", &[]),
    ("dequeue", &[]),
    // Dequeues until the queue is empty.
    ("drain", &[]),
    ("push", &[]),
    ("pop", &[]),
    ("acquire", &["lock"]),
    ("release", &["unlock"]),
    ("generate", &[]),
    ("send", &[]),
    ("poll", &[]),
    ("assign", &[]),
    ("subscribe", &[]),
    // Inserts a row if none exists. Represented as a cas from nil.
    ("insert", &[]),
    ("publish", &[]),
    ("watch", &[]),
    ("transfer", &[]),
    ("read-all", &[]),
    ("txn", &[""]),
];

/// Returns the canonical name of an operation.
#[inline(always)]
pub fn name(f: Datum<'_>) -> Result<&'static str, FieldError> {
    // Comparing with a literal is much faster than searching the table.
    Ok(match f.word() {
        Some("read") => "read",
        Some("write") => "write",
        Some("cas") => "cas",
        Some("txn") => "txn",
        Some("add") => "add",
        Some("append") => "append",
        Some("list") => "list",
        Some("enqueue") => "enqueue",
        Some("dequeue") => "dequeue",
        Some("generate") => "generate",
        Some("transfer") => "transfer",
        Some("read-all") => "read-all",
        _ => return look_up_name(f),
    })
}

fn look_up_name(f: Datum<'_>) -> Result<&'static str, FieldError> {
    let word = match f {
        Datum::Nil => Some("txn"),
        f => f.word(),
    };
    let known = word.and_then(|word| {
        let canonical = NAMES.iter().find(|(name, _)| *name == word);
        canonical.or_else(|| NAMES.iter().find(|(_, aliases)| aliases.contains(&word)))
    });
    known.map(|(name, _)| *name).ok_or_else(|| {
        let names = NAMES.map(|(name, _)| name);
        let [first @ .., last] = &names;
        let first = first.join(", ");
        FieldError::new(
            "f",
            format!("unknown operation {f}; expected {first} or {last}"),
        )
    })
}

/// Returns whether `f` is the name of an operation, or may be a misspelling of one.
pub fn resembles_name(f: Datum<'_>) -> bool {
    let names = NAMES
        .iter()
        .flat_map(|(name, aliases)| aliases.iter().chain([name]));
    let word = f.word().unwrap_or_default();
    name(f).is_ok() || text::similar::closest(word, names.copied()).is_some()
}

/// Returns whether an event of this type and operation requires a value.
pub fn needs_value(kind: &str, f: &str) -> bool {
    match kind {
        "invoke" => !matches!(
            f,
            "read"
                | "list"
                | "delete"
                | "dequeue"
                | "pop"
                | "acquire"
                | "release"
                | "generate"
                | "drain"
        ),
        "ok" => matches!(
            f,
            "read"
                | "list"
                | "dequeue"
                | "pop"
                | "generate"
                | "read-all"
                | "txn"
                | "drain"
                | "send"
                | "poll"
                | "watch"
        ),
        _ => false,
    }
}

/// Returns the key and the inner value if an invocation's value is a pair as produced by `jepsen.independent`.
pub fn keyed<'t>(f: &str, value: Datum<'t>) -> Option<[Datum<'t>; 2]> {
    let pair = value.exactly()?;
    let is_keyed = match f {
        "txn" if is_steps(pair[1]) => true,
        "txn" | "read-all" => {
            !matches!(pair[0], Datum::List(_)) && matches!(pair[1], Datum::List(_))
        }
        "cas" => matches!(pair[1], Datum::List(_)),
        _ => true,
    };
    is_keyed.then_some(pair)
}

/// Returns whether a value consists only of transaction steps. Some workloads name their transactions `read` and
/// `write`.
#[inline]
pub fn is_steps(value: Datum<'_>) -> bool {
    matches!(value, Datum::List(items) if are_steps(items))
}

fn are_steps(mut steps: Items<'_>) -> bool {
    let is_step = |step: Datum<'_>| {
        step.exactly().is_some_and(|[f, _, _]| {
            matches!(f.word(), Some("r" | "read" | "w" | "write" | "append"))
        })
    };
    steps.next().is_some_and(is_step) && steps.all(is_step)
}

/// The context that determines how an event's value is interpreted.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// Whether the file is JSON and follows the native rules: locks have owners, and a completion repeats its
    /// invocation.
    pub exact: bool,
    /// Whether a result of the wrong shape is an error, because it comes from a client program rather than a recorded
    /// server.
    pub is_strict: bool,
    /// The independent key under which a transaction or a bank's operation runs.
    pub scope: Option<&'a Key>,
    pub shapes: &'a Shapes,
}

impl Context<'_> {
    /// Parses the operation of an invocation.
    pub fn operation(self, f: &str, key: Key, datum: Datum<'_>) -> Result<Op, FieldError> {
        let value = || datum.to_value();
        let owner = || if self.exact { value() } else { Value::Nil };
        Ok(match f {
            "read" => Op::Read { key },
            "list" => Op::List { key },
            "write" => Op::Write {
                key,
                value: value(),
            },
            "cas" => match datum.exactly() {
                Some([from, to]) => Op::Cas {
                    key,
                    from: from.to_value(),
                    to: to.to_value(),
                },
                None => return Err(FieldError::expected("value", "[from, to]", datum)),
            },
            // `reads` decides later whether the string is appended to a string or to a list.
            "append" | "concat" => match value() {
                Value::Nil if !self.exact => Op::Concat {
                    key,
                    suffix: Arc::from(""),
                },
                Value::Text(suffix) if !suffix.starts_with(DATA_PREFIX) => {
                    Op::Concat { key, suffix }
                }
                _ if f == "concat" => return Err(FieldError::expected("value", "a string", datum)),
                _ => Op::Append {
                    key,
                    value: parse_element(datum)?,
                },
            },
            "delete" => Op::Delete { key },
            "add" => Op::Add {
                key,
                value: parse_element(datum)?,
            },
            "remove" => Op::Remove {
                key,
                value: parse_element(datum)?,
            },
            "enqueue" => Op::Enqueue {
                key,
                value: value(),
            },
            "dequeue" | "drain" => Op::Dequeue { key },
            "push" => Op::Push {
                key,
                value: value(),
            },
            "pop" => Op::Pop { key },
            "acquire" => Op::Acquire {
                key,
                owner: owner(),
            },
            "release" => Op::Release {
                key,
                owner: owner(),
            },
            "send" => Op::Send {
                key,
                value: integer(datum)?,
            },
            "poll" => Op::Poll {
                key,
                from: integer(datum)?,
            },
            "insert" => Op::Cas {
                key,
                from: Value::Nil,
                // The insert creates a row even if the event has no value.
                to: if matches!(datum, Datum::Nil) {
                    "nil".into()
                } else {
                    value()
                },
            },
            "generate" => Op::Generate { key },
            "publish" => Op::Publish {
                key,
                value: integer(datum)?,
            },
            "watch" => Op::Watch {
                key,
                after: integer(datum)?,
            },
            "transfer" => {
                let what = "{\"from\", \"to\", \"amount\"}";
                let part = |name| {
                    let part = datum.get(name);
                    part.ok_or_else(|| FieldError::expected("value", what, datum))
                };
                Op::Transfer {
                    from: self.key(part("from")?)?,
                    to: self.key(part("to")?)?,
                    amount: integer(part("amount")?)?,
                }
            }
            "read-all" => Op::ReadAll {
                keys: list(datum, "a list of keys", |key| self.key(key))?.into(),
            },
            _ => Op::Txn {
                ops: list(datum, STEPS, |step| Ok(self.step(step)?.0))?.into(),
            },
        })
    }

    /// Parses a result, and returns it with the refined operation. The completion may supply the written value, and the
    /// shape of a read's result suggests which kind of read it was.
    pub fn result(self, op: Op, datum: Datum<'_>) -> Result<(Op, Ret), FieldError> {
        let ret = match &op {
            Op::Read { key } => match datum {
                Datum::List(_) | Datum::Set(_) | Datum::Map(_) => {
                    return self.collection_read(key, datum);
                }
                _ => Ret::Value(datum.to_value()),
            },
            Op::Dequeue { .. } | Op::Pop { .. } | Op::Generate { .. } => {
                Ret::Value(datum.to_value())
            }
            Op::Send { .. } if self.is_strict && !matches!(datum, Datum::Int(_) | Datum::Nil) => {
                return Err(FieldError::expected(
                    "value",
                    "the offset of the record",
                    datum,
                ));
            }
            Op::Send { .. } => Ret::Value(datum.to_value()),
            Op::Poll { .. } if matches!(datum, Datum::Nil) => Ret::Map([].into()),
            Op::Poll { .. } => {
                let records = list(datum, RECORDS, |record| match record.exactly() {
                    Some([Datum::Int(offset), value])
                        if !self.is_strict || matches!(value, Datum::Int(_)) =>
                    {
                        Ok((offset.into(), value.to_value()))
                    }
                    Some([Datum::Nil, Datum::Int(value)]) => {
                        Ok((UNKNOWN_OFFSET.into(), value.into()))
                    }
                    _ => Err(FieldError::expected("value", RECORDS, record)),
                });
                Ret::Map(match records {
                    Err(_) if !self.is_strict => {
                        [(UNKNOWN_OFFSET.into(), datum.to_malformed())].into()
                    }
                    records => records?.into(),
                })
            }
            Op::List { .. } => Ret::List(match datum {
                // The list was never appended to.
                Datum::Nil => Vec::new(),
                Datum::List(items) | Datum::Set(items) => self.elements(items)?,
                _ => vec![elements::intern(
                    self.malformed("a list of integers", datum)?,
                )],
            }),
            Op::Acquire { owner, .. } => match locks::acquired(datum) {
                // The completion repeats the invocation.
                Ret::Value(echo @ Value::Text(_)) if echo == *owner => Ret::Done,
                ret => ret,
            },
            Op::Watch { after, .. } => Ret::Map(match self.pairs(datum) {
                Ok(events) => events,
                Err(_) if matches!(datum, Datum::Nil) && !self.is_strict => [].into(),
                Err(_) => [(
                    Key::Int(*after),
                    self.malformed("[[position, event], ...]", datum)?,
                )]
                .into(),
            }),
            Op::ReadAll { keys } => Ret::Map(self.read_all(keys, datum)?),
            Op::Txn { ops } => return self.transaction(ops, datum),
            _ if matches!(datum, Datum::Nil) => Ret::Done,
            // The completion only identifies the client.
            Op::Release { .. } if matches!(datum, Datum::Map(_)) => Ret::Done,
            _ => return Ok((self.completed(op, datum)?, Ret::Done)),
        };
        Ok((op, ret))
    }

    /// Returns an operation that has no result, as repeated by its completion.
    fn completed(self, op: Op, datum: Datum<'_>) -> Result<Op, FieldError> {
        if let Op::Add { value, .. } | Op::Remove { value, .. } | Op::Append { value, .. } = op {
            // Other tools may complete these with a status.
            let is_status = !self.exact && !matches!(datum, Datum::Int(_));
            if is_status || parse_element(datum)? == value {
                return Ok(op);
            }
        }
        let key = op.key().cloned().unwrap_or(SINGLE_KEY);
        match self.operation(op.name(), key, datum) {
            Err(field_error) if self.exact => Err(field_error),
            Ok(completed) if self.exact || discriminant(&completed) == discriminant(&op) => {
                Ok(completed)
            }
            _ => Ok(op),
        }
    }

    /// Interprets a `read` that returned a list, a set or a map.
    fn collection_read(self, key: &Key, datum: Datum<'_>) -> Result<(Op, Ret), FieldError> {
        let is_map = matches!(datum, Datum::Map(_));
        let expected = self.shapes.expected;
        if self.shapes.hold_collections.contains(key)
            || (is_map && matches!(expected, Shape::Single | Shape::Counter))
        {
            return Ok((Op::Read { key: key.clone() }, Ret::Value(datum.to_value())));
        }
        if matches!(expected, Shape::Bank | Shape::Accounts) || (is_map && expected != Shape::List)
        {
            return Ok(self.all_registers(datum));
        }
        self.result(Op::List { key: key.clone() }, datum)
    }

    /// Interprets the result of a `read` of all registers or accounts: a map, pairs, or the balances of accounts 0, 1 and so on.
    pub fn all_registers(self, datum: Datum<'_>) -> (Op, Ret) {
        let account = |number| self.scoped(Key::Int(number));
        let held = self.pairs(datum).unwrap_or_else(|_| match datum {
            Datum::Nil => [].into(),
            Datum::List(balances) => (0..)
                .map(account)
                .zip(balances.map(Datum::to_value))
                .collect(),
            _ => [(account(0), datum.to_malformed())].into(),
        });
        let keys = held.iter().map(|(key, _)| key.clone()).collect();
        (Op::ReadAll { keys }, Ret::Map(held))
    }

    /// Returns the result of a `read-all` in the order of its keys. A key that is missing from the result was read as
    /// nil.
    fn read_all(self, keys: &[Key], datum: Datum<'_>) -> Result<Arc<[(Key, Value)]>, FieldError> {
        let held = match self.pairs(datum) {
            Ok(held) if keys.iter().eq(held.iter().map(|(key, _)| key)) => return Ok(held),
            Err(_) if matches!(datum, Datum::Nil) => Some([].into()),
            held => held.ok(),
        };
        let malformed = self.malformed(PAIRS, datum)?;
        let by_key = held.and_then(|held: Arc<[(Key, Value)]>| {
            let mut by_key: FxHashMap<Key, Value> = held.iter().cloned().collect();
            let has_duplicates = by_key.len() < held.len();
            let value = |key: &Key| (key.clone(), by_key.remove(key).unwrap_or(Value::Nil));
            let ordered = keys.iter().map(value).collect();
            (by_key.is_empty() && !has_duplicates).then_some(ordered)
        });
        match by_key {
            Some(ordered) => Ok(ordered),
            None if keys.is_empty() => Err(FieldError::expected("value", PAIRS, datum)),
            None => Ok(keys
                .iter()
                .map(|key| (key.clone(), malformed.clone()))
                .collect()),
        }
    }

    fn transaction(self, invoked: &Arc<[Mop]>, datum: Datum<'_>) -> Result<(Op, Ret), FieldError> {
        if let Some(completed) = self.matching_steps(invoked, datum)? {
            return Ok(completed);
        }
        let what = "the steps that were invoked, with what they read";
        let malformed = self.malformed(what, datum)?;
        let has_reads = invoked.iter().any(|step| matches!(step, Mop::Read { .. }));
        // Extra steps are the client's error, not the server's, and a malformed result can only be represented in a
        // read.
        let has_more_steps = matches!(datum, Datum::List(steps) if steps.count() > invoked.len());
        if has_more_steps || !(has_reads || matches!(datum, Datum::Nil)) {
            return Err(FieldError::expected("value", what, datum));
        }
        let seen = invoked.iter().map(|step| match step {
            Mop::Read { .. } => MopResult::Value(malformed.clone()),
            _ => MopResult::Done,
        });
        let ops = Arc::clone(invoked);
        Ok((Op::Txn { ops }, Ret::Txn(seen.collect())))
    }

    /// Returns a transaction with its result, or `None` if the result does not have the steps that were invoked.
    fn matching_steps(
        self,
        invoked: &Arc<[Mop]>,
        datum: Datum<'_>,
    ) -> Result<Option<(Op, Ret)>, FieldError> {
        let Datum::List(steps) = datum else {
            return Ok(None);
        };
        let mut ops = Arc::clone(invoked);
        let mut seen = Vec::with_capacity(invoked.len());
        for step in steps {
            let (step, found) = match self.step(step) {
                Ok(step) => step,
                Err(field_error) if self.is_strict => return Err(field_error),
                Err(_) => return Ok(None),
            };
            let Some(invoked_step) = invoked.get(seen.len()) else {
                return Ok(None);
            };
            if step != *invoked_step {
                if discriminant(&step) != discriminant(invoked_step)
                    || step.key() != invoked_step.key()
                {
                    return Ok(None);
                }
                // The written value may be known only at completion.
                Arc::make_mut(&mut ops)[seen.len()] = step;
            }
            seen.push(found);
        }
        Ok((seen.len() == invoked.len()).then(|| (Op::Txn { ops }, Ret::Txn(seen.into()))))
    }

    #[inline]
    fn step(self, datum: Datum<'_>) -> Result<(Mop, MopResult), FieldError> {
        let invalid_step = || FieldError::expected("value", STEPS, datum);
        let [f, raw_key, what] = datum.exactly().ok_or_else(invalid_step)?;
        let key = self.key(raw_key)?;
        Ok(match f.word() {
            Some("r" | "read") => {
                let seen = match what {
                    Datum::List(items) | Datum::Set(items)
                        if !self.shapes.hold_collections.contains(&key) =>
                    {
                        MopResult::List(self.elements(items)?.into())
                    }
                    held => MopResult::Value(held.to_value()),
                };
                (Mop::Read { key }, seen)
            }
            Some("w" | "write") => {
                let value = what.to_value();
                (Mop::Write { key, value }, MopResult::Done)
            }
            Some("append") => {
                let value = parse_element(what)?;
                (Mop::Append { key, value }, MopResult::Done)
            }
            _ => return Err(invalid_step()),
        })
    }

    /// Parses register values from a map or a list of pairs.
    fn pairs(self, datum: Datum<'_>) -> Result<Arc<[(Key, Value)]>, FieldError> {
        let pair = |raw_key, held: Datum<'_>| Ok((self.key(raw_key)?, held.to_value()));
        if let Datum::Map(mut parts) = datum {
            let parts = std::iter::from_fn(|| Some(pair(parts.next()?, parts.next()?)));
            return parts.collect();
        }
        let pairs = list(datum, PAIRS, |item| match item.exactly() {
            Some([raw_key, held]) => pair(raw_key, held),
            None => Err(FieldError::expected("value", PAIRS, datum)),
        });
        pairs.map(Arc::from)
    }

    #[inline]
    fn elements(self, items: Items<'_>) -> Result<Vec<i64>, FieldError> {
        match items.integers() {
            Some(integers) => Ok(integers),
            None if self.is_strict => items.map(integer).collect(),
            None => Ok(items
                .map(|item| elements::intern(item.to_value()))
                .collect()),
        }
    }

    /// Returns the value that represents a result of the wrong shape.
    fn malformed(self, expected: &str, datum: Datum<'_>) -> Result<Value, FieldError> {
        if self.is_strict {
            return Err(FieldError::expected("value", expected, datum));
        }
        Ok(datum.to_malformed())
    }

    #[inline]
    fn key(self, datum: Datum<'_>) -> Result<Key, FieldError> {
        key(datum).map(|key| self.scoped(key))
    }

    #[inline]
    fn scoped(self, key: Key) -> Key {
        match self.scope {
            Some(scope) => key.within(scope),
            None => key,
        }
    }
}

const STEPS: &str = "steps as [\"r\", key, null], [\"w\", key, value] or [\"append\", key, number]";
const RECORDS: &str = "[[offset, number], ...]";
const PAIRS: &str = "[[key, value], ...], one pair for each requested key";

/// Parses each item of a list or set.
fn list<'t, T>(
    datum: Datum<'t>,
    what: &str,
    item: impl Fn(Datum<'t>) -> Result<T, FieldError>,
) -> Result<Vec<T>, FieldError> {
    match datum {
        Datum::List(items) | Datum::Set(items) => items.map(item).collect(),
        _ => Err(FieldError::expected("value", what, datum)),
    }
}

/// Parses the argument of an `add`, `remove` or `append`.
#[inline]
fn parse_element(datum: Datum<'_>) -> Result<i64, FieldError> {
    match datum {
        Datum::Int(number) => Ok(number),
        Datum::Nil => Err(FieldError::expected(
            "value",
            "an element or an amount",
            datum,
        )),
        _ => Ok(elements::intern(datum.to_value())),
    }
}

fn integer(datum: Datum<'_>) -> Result<i64, FieldError> {
    let what = match datum {
        Datum::Int(number) => return Ok(number),
        Datum::Word(word)
            if word
                .bytes()
                .all(|byte| byte.is_ascii_digit() || byte == b'-') =>
        {
            "a signed 64-bit integer, so at most 9223372036854775807"
        }
        _ => "an integer",
    };
    Err(FieldError::expected("value", what, datum))
}

#[inline(always)]
pub fn key(datum: Datum<'_>) -> Result<Key, FieldError> {
    match datum {
        Datum::Int(number) => Ok(Key::Int(number)),
        _ => other_key(datum),
    }
}

fn other_key(datum: Datum<'_>) -> Result<Key, FieldError> {
    match datum {
        Datum::Nil => Ok(SINGLE_KEY),
        Datum::Text(text) => Ok(Key::from(text)),
        // Represent a large number by its digits, to match the same number as a JSON object key.
        Datum::Word(word) => Ok(canonical_number(word).as_deref().unwrap_or(word).into()),
        _ => match datum.to_value() {
            Value::Text(data) if !matches!(datum, Datum::Other(_)) => Ok(Key::Text(data)),
            _ => Err(FieldError::expected(
                "key",
                "an integer, a string or a collection",
                datum,
            )),
        },
    }
}

/// Describes the valid values of a register, for error messages.
pub const VALUE: &str = "a 64-bit integer, a string or null";
