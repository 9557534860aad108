//! Elements of sets and lists that are not 64-bit integers.
//!
//! [`Op::Add`](super::Op::Add), [`Op::Append`](super::Op::Append) and [`Ret::List`](super::Ret::List) hold `i64`s, which keeps
//! long lists small and fast. Any other element is interned like a compiler's symbol: it gets an id from a reserved range, equal
//! values get the same id, and the table lives as long as the process. The history writer and [`restore`] turn ids back into
//! values.

use super::Value;
use crate::Verdict;
use rustc_hash::FxHashMap;
use serde_json::Value as Json;
use std::sync::{LazyLock, PoisonError, RwLock, RwLockReadGuard};

/// Ids count down from here, far from the numbers that workloads use.
const FIRST_ID: i64 = -7_391_846_250_000_000_000;
const MAX_IDS: i64 = 1_000_000_000;

/// The decimal prefix that all ids share. `ID_LENGTH` is their full length.
const ID_PREFIX: &str = "-7391846250";
const ID_LENGTH: usize = 20;

#[derive(Default)]
struct Table {
    values: Vec<Value>,
    #[cfg_attr(not(feature = "formats"), allow(dead_code))]
    ids: FxHashMap<Value, i64>,
}

static TABLE: LazyLock<RwLock<Table>> = LazyLock::new(RwLock::default);

fn table() -> RwLockReadGuard<'static, Table> {
    TABLE.read().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the element that represents a value, interning it if necessary.
#[cfg(feature = "formats")]
pub(crate) fn intern(value: Value) -> i64 {
    if let Value::Int(number) = value {
        return number;
    }
    let mut table = TABLE.write().unwrap_or_else(PoisonError::into_inner);
    let Table { values, ids } = &mut *table;
    *ids.entry(value).or_insert_with_key(|value| {
        values.push(value.clone());
        FIRST_ID - (values.len() as i64 - 1)
    })
}

/// Returns whether an element is an interned id, which must not be used as a number.
#[inline]
pub(crate) fn is_interned(element: i64) -> bool {
    (FIRST_ID - MAX_IDS + 1..=FIRST_ID).contains(&element)
}

/// Returns the value that an element represents.
#[inline]
pub(crate) fn value(element: i64) -> Value {
    let interned = || table().values.get((FIRST_ID - element) as usize).cloned();
    let value = is_interned(element).then(interned).flatten();
    value.unwrap_or(Value::Int(element))
}

/// Replaces ids by their values throughout a verdict.
pub(crate) fn restore(verdict: &mut Verdict) {
    if !table().values.is_empty() {
        verdict.edit_values(|_, value| restore_json(value));
    }
}

fn restore_json(json: &mut Json) {
    match json {
        Json::String(text) => restore_text(text),
        _ => {
            if let Some(id) = json.as_i64().filter(|id| is_interned(*id)) {
                *json = serde_json::json!(value(id));
            }
        }
    }
}

fn restore_text(text: &mut String) {
    let (mut restored, mut copied) = (String::new(), 0);
    for (at, _) in text.match_indices(ID_PREFIX) {
        if let Some(id) = text.get(at..at + ID_LENGTH).and_then(|id| id.parse().ok()) {
            restored += &text[copied..at];
            restored += &value(id).to_string();
            copied = at + ID_LENGTH;
        }
    }
    if copied > 0 {
        *text = restored + &text[copied..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn verdicts_show_values_instead_of_ids() {
        let [a, b] = ["a", "b"].map(|text| intern(text.into()));
        assert!(a != b && a == intern("a".into()) && intern(7.into()) == 7);
        let mut verdict = Verdict::invalid(format!("read [{a} 7 {b}]")).with("lost", json!([b, 7]));
        restore(&mut verdict);
        assert_eq!(verdict.reason, r#"read ["a" 7 "b"]"#);
        assert_eq!(verdict.details()["lost"], json!(["b", 7]));
    }
}
