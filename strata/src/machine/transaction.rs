//! Atomic transactions.
//!
//! A transaction is a single command and therefore a single log entry, so nothing can come between its steps on any
//! server. It is first evaluated without side effects. Its writes are applied to the pages, in key order, only if every
//! condition holds and every step succeeds.

use super::{Applied, Machine, Refusal};
use crate::api::limits::{MAX_READ, MAX_RESPONSE_BYTES, MAX_STORED};
use crate::api::{Condition, Step, Transaction};
use crate::types::Index;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// A transaction's pending writes. `None` deletes the key.
pub(super) type Writes<'a> = BTreeMap<&'a str, Option<String>>;

/// Adds `amount` to a stored value. An absent key counts as 0.
pub(super) fn sum(current_value: Option<&str>, amount: i64) -> Result<i64, Refusal> {
    number(current_value)?
        .checked_add(amount)
        .ok_or(Refusal::Overflow)
}

/// Parses a stored number. Only the canonical form is accepted, so that adding 0 never changes a value.
fn number(current_value: Option<&str>) -> Result<i64, Refusal> {
    let Some(text) = current_value else {
        return Ok(0);
    };
    text.parse()
        .ok()
        .filter(|number: &i64| number.to_string() == text)
        .ok_or(Refusal::NotANumber)
}

impl Machine {
    /// Evaluates a transaction and returns its result and its pending writes.
    pub(super) fn attempt<'a>(
        &self,
        index: Index,
        transaction: &'a Transaction,
    ) -> (Applied, Writes<'a>) {
        let unmet = transaction
            .conditions
            .iter()
            .position(|condition| !self.holds(condition));
        if let Some(at) = unmet {
            let condition = at as u32;
            return (Applied::Unmet { condition }, Writes::new());
        }
        let read_only = transaction.is_read_only();
        let mut read_budget = if read_only {
            MAX_RESPONSE_BYTES
        } else {
            MAX_READ
        };
        let mut writes = Writes::new();
        let mut given = Vec::with_capacity(transaction.steps.len());
        for (at, step) in transaction.steps.iter().enumerate() {
            match self.evaluate_step(step, &mut read_budget, &mut writes) {
                Ok(value) => given.push(value),
                Err(why) => {
                    let step = Some(at as u32);
                    return (Applied::Refused { step, why }, Writes::new());
                }
            }
        }
        (Applied::Steps { index, given }, writes)
    }

    pub(super) fn write(&mut self, index: Index, writes: Writes<'_>) {
        for (key, value) in writes {
            match value {
                Some(value) => self.set(index, key, value.as_bytes()),
                None => self.remove(index, key),
            }
        }
    }

    fn holds(&self, condition: &Condition) -> bool {
        match condition {
            Condition::Is { key, value } => self.get(key).as_deref() == value.as_deref(),
            Condition::AtLeast { key, amount } => {
                number(self.get(key).as_deref()).is_ok_and(|current_value| current_value >= *amount)
            }
        }
    }

    /// Evaluates one step on top of the writes of the earlier steps.
    fn evaluate_step<'a>(
        &self,
        step: &'a Step,
        read_budget: &mut usize,
        writes: &mut Writes<'a>,
    ) -> Result<Option<String>, Refusal> {
        match step {
            Step::Get { key } => {
                let value = self.current_value(key, writes).map(Cow::into_owned);
                let bytes = value.as_ref().map_or(0, String::len);
                *read_budget = read_budget
                    .checked_sub(bytes)
                    .ok_or(Refusal::ResponseTooLong)?;
                return Ok(value);
            }
            Step::Put { key, value } => {
                writes.insert(key, Some(value.clone()));
            }
            Step::Delete { key } => {
                writes.insert(key, None);
            }
            Step::Append { key, value } => {
                let mut whole = self
                    .current_value(key, writes)
                    .map_or_else(String::new, Cow::into_owned);
                if whole.len() + value.len() > MAX_STORED {
                    return Err(Refusal::TooLong);
                }
                whole.push_str(value);
                writes.insert(key, Some(whole));
            }
            Step::Add { key, amount } => {
                let sum = sum(self.current_value(key, writes).as_deref(), *amount)?.to_string();
                writes.insert(key, Some(sum.clone()));
                return Ok(Some(sum));
            }
        }
        Ok(None)
    }

    fn current_value<'b>(&'b self, key: &str, writes: &'b Writes<'_>) -> Option<Cow<'b, str>> {
        match writes.get(key) {
            Some(written) => written.as_deref().map(Cow::Borrowed),
            None => self.get(key),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Command;
    use super::*;
    use crate::api::{ClientId, KvOp, Scan, Session};

    fn apply(machine: &mut Machine, json: &str) -> Applied {
        let request: crate::api::Request = serde_json::from_str(json).unwrap();
        let command = Command {
            origin: None,
            session: request.session,
            op: request.op,
        };
        machine.apply(machine.applied() + 1, &command)
    }

    fn given(index: Index, values: &[Option<&str>]) -> Applied {
        Applied::Steps {
            index,
            given: values.iter().map(|value| value.map(Into::into)).collect(),
        }
    }

    #[test]
    fn each_step_sees_those_before_it_and_all_take_effect_at_one_index() {
        let mut machine = Machine::new();
        let txn = r#"{"op":"txn","steps":[
            {"op":"get","key":"a"},{"op":"put","key":"a","value":"1"},{"op":"get","key":"a"},
            {"op":"append","key":"a","value":"2"},{"op":"get","key":"a"},
            {"op":"add","key":"n","amount":5},{"op":"add","key":"n","amount":-7},
            {"op":"delete","key":"a"},{"op":"get","key":"a"},{"op":"append","key":"b","value":"x"}]}"#;
        let expected = [
            None,
            None,
            Some("1"),
            None,
            Some("12"),
            Some("5"),
            Some("-2"),
            None,
            None,
            None,
        ];
        assert_eq!(apply(&mut machine, txn), given(1, &expected));
        assert_eq!(machine.get("a"), None);
        assert_eq!(machine.get("b").as_deref(), Some("x"));
        assert_eq!(machine.get("n").as_deref(), Some("-2"));
        assert_eq!((machine.keys(), machine.bytes()), (2, 5));
    }

    #[test]
    fn a_condition_that_does_not_hold_or_a_step_that_is_impossible_undoes_everything() {
        let mut machine = Machine::new();
        apply(&mut machine, r#"{"op":"put","key":"a","value":"x"}"#);
        apply(&mut machine, r#"{"op":"add","key":"n","amount":5}"#);
        let before = machine.clone();
        for (txn, expected) in [
            (
                r#"{"op":"txn","if":[{"key":"a","is":"x"},{"key":"a","is":null}],"steps":[{"op":"delete","key":"a"}]}"#,
                Applied::Unmet { condition: 1 },
            ),
            (
                r#"{"op":"txn","if":[{"key":"n","at_least":6}],"steps":[{"op":"add","key":"n","amount":-6}]}"#,
                Applied::Unmet { condition: 0 },
            ),
            (
                r#"{"op":"txn","if":[{"key":"a","at_least":0}],"steps":[{"op":"delete","key":"a"}]}"#,
                Applied::Unmet { condition: 0 },
            ),
            (
                r#"{"op":"txn","steps":[{"op":"put","key":"b","value":"1"},{"op":"add","key":"a","amount":1}]}"#,
                Applied::Refused {
                    step: Some(1),
                    why: Refusal::NotANumber,
                },
            ),
            (
                r#"{"op":"txn","steps":[{"op":"delete","key":"a"},{"op":"add","key":"n","amount":9223372036854775807}]}"#,
                Applied::Refused {
                    step: Some(1),
                    why: Refusal::Overflow,
                },
            ),
        ] {
            assert_eq!(apply(&mut machine, txn), expected, "{txn}");
            assert_eq!(machine.pages.sum(), before.pages.sum(), "{txn}");
        }
        let enough = r#"{"op":"txn","if":[{"key":"n","at_least":5},{"key":"m","at_least":0}],"steps":[{"op":"add","key":"n","amount":-5}]}"#;
        assert_eq!(apply(&mut machine, enough), given(8, &[Some("0")]));
    }

    #[test]
    fn an_addition_requires_a_canonical_number() {
        for (current_value, amount, expected) in [
            (None, 3, Ok(3)),
            (Some("-4"), 3, Ok(-1)),
            (Some("+4"), 3, Err(Refusal::NotANumber)),
            (Some("04"), 3, Err(Refusal::NotANumber)),
            (Some("-0"), 0, Err(Refusal::NotANumber)),
            (Some(""), 3, Err(Refusal::NotANumber)),
            (Some("9223372036854775807"), 1, Err(Refusal::Overflow)),
        ] {
            assert_eq!(sum(current_value, amount), expected, "{current_value:?}");
        }
    }

    #[test]
    fn an_append_beyond_the_limit_is_rejected_without_effect() {
        let mut machine = Machine::new();
        let chunk = "x".repeat(MAX_STORED / 4);
        let append = |value: &str| Step::Append {
            key: "a".into(),
            value: value.into(),
        };
        let command = |steps| Command {
            origin: None,
            session: None,
            op: KvOp::Txn(Transaction {
                conditions: Vec::new(),
                steps,
            }),
        };
        assert_eq!(
            machine.apply(1, &command(vec![append(&chunk); 4])),
            given(1, &[None; 4])
        );
        let too_long = |step| Applied::Refused {
            step,
            why: Refusal::TooLong,
        };
        assert_eq!(
            machine.apply(2, &command(vec![append("y")])),
            too_long(Some(0))
        );
        let single = Command {
            origin: None,
            session: None,
            op: append("y").into(),
        };
        assert_eq!(machine.apply(3, &single), too_long(None));
        // The value is too large to read, even in a read-only transaction.
        let get = || Step::Get { key: "a".into() };
        let response = Applied::Refused {
            step: Some(0),
            why: Refusal::ResponseTooLong,
        };
        assert_eq!(machine.apply(4, &command(vec![get()])), response);
        assert_eq!(machine.get("a").unwrap().len(), MAX_STORED);
    }

    #[test]
    fn a_repeated_transaction_returns_its_result_and_is_not_applied_again() {
        let mut machine = Machine::new();
        let txn = r#"{"op":"txn","session":{"client":1,"sequence":1},"steps":[{"op":"add","key":"n","amount":1},{"op":"get","key":"a"}]}"#;
        let add = r#"{"op":"add","key":"n","amount":1,"session":{"client":2,"sequence":1}}"#;
        let unmet = r#"{"op":"txn","session":{"client":3,"sequence":1},"if":[{"key":"n","is":null}],"steps":[{"op":"get","key":"n"},{"op":"delete","key":"n"}]}"#;
        let refused = r#"{"op":"txn","session":{"client":4,"sequence":1},"steps":[{"op":"put","key":"b","value":"b"},{"op":"add","key":"b","amount":1}]}"#;
        let responses: Vec<Applied> = [txn, add, unmet, refused]
            .map(|text| apply(&mut machine, text))
            .into();
        // The same holds after restoring the machine from its pages.
        let mut restored = Machine::from_capture(machine.capture()).unwrap();
        for machine in [&mut machine, &mut restored] {
            for (text, response) in [txn, add, unmet, refused].iter().zip(&responses) {
                assert_eq!(apply(machine, text), *response);
            }
            assert_eq!(machine.get("n").as_deref(), Some("2"));
        }
        let remembered = machine.cached_result(&Session {
            client: ClientId::Chosen(1),
            sequence: 1,
        });
        assert_eq!(remembered, Some(given(1, &[Some("1"), None])));
    }

    #[test]
    fn a_scan_returns_keys_in_order_and_the_next_key() {
        let mut machine = Machine::new();
        for key in ["b", "a", "ba", "c", "ä"] {
            let put = format!(r#"{{"op":"put","key":"{key}","value":"of {key}"}}"#);
            apply(&mut machine, &put);
        }
        let scan = |from: &str, to: Option<&str>, limit: u64, bytes: usize| {
            let scan = Scan {
                from: from.into(),
                to: to.map(Into::into),
                limit,
            };
            let (found, next) = machine.scan(&scan, bytes);
            let keys: Vec<String> = found.into_iter().map(|entry| entry.key).collect();
            (keys.join(" "), next.unwrap_or_default())
        };
        let expected_scan = |keys: &str, next: &str| (keys.to_owned(), next.to_owned());
        assert_eq!(scan("", None, 10, 1_000), expected_scan("a b ba c ä", ""));
        assert_eq!(scan("b", Some("c"), 10, 1_000), expected_scan("b ba", ""));
        assert_eq!(scan("a", None, 2, 1_000), expected_scan("a b", "ba"));
        assert_eq!(scan("a", Some("b"), 1, 1_000), expected_scan("a", ""));
        assert_eq!(scan("a", None, 0, 1_000), expected_scan("", "a"));
        assert_eq!(scan("c", Some("b"), 10, 1_000), expected_scan("", ""));
        // The first entry is returned regardless of its size.
        assert_eq!(scan("a", None, 10, 1), expected_scan("a", "b"));
    }
}
