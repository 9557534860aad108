//! Converts a [`Datum`] to a [`Value`], so that equal data compare equal however they were printed.

use super::{Datum, Items};
use crate::Value;
use crate::history::data::canonical_number;

impl Datum<'_> {
    /// Returns the value. Keywords and symbols become strings.
    #[inline]
    pub fn to_value(self) -> Value {
        match self {
            Datum::Nil => Value::Nil,
            Datum::Int(number) => Value::Int(number),
            Datum::Text(text) => Value::from(text),
            _ => self.to_data(),
        }
    }

    fn to_data(self) -> Value {
        match self {
            Datum::Word(word)
                if !matches!(word, "true" | "false") && canonical_number(word).is_none() =>
            {
                Value::from(word)
            }
            _ => Value::from_edn(&self.canonical()),
        }
    }

    /// Returns a value that represents a result of the wrong shape. No operation can have written it, so checkers
    /// reject it like any other unexpected value.
    pub fn to_malformed(self) -> Value {
        malformed(&self.canonical())
    }

    fn canonical(self) -> String {
        let each = |items: Items<'_>| items.map(Datum::canonical).collect::<Vec<_>>();
        let sorted = |mut items: Vec<String>, separator| {
            items.sort_unstable();
            items.join(separator)
        };
        match self {
            Datum::Nil => "nil".to_owned(),
            Datum::Int(number) => number.to_string(),
            Datum::Text(text) => format!("{text:?}"),
            Datum::Word(word) | Datum::Other(word) => {
                canonical_number(word).unwrap_or_else(|| word.to_owned())
            }
            Datum::List(items) => format!("[{}]", each(items).join(" ")),
            Datum::Set(items) => format!("#{{{}}}", sorted(each(items), " ")),
            Datum::Map(tokens) => {
                let entries = each(tokens)
                    .chunks(2)
                    .map(|entry| entry.join(" "))
                    .collect();
                format!("{{{}}}", sorted(entries, ", "))
            }
        }
    }
}

/// Returns the value for a result of the wrong shape, given as EDN.
pub fn malformed(edn: &str) -> Value {
    Value::from_edn(&format!("#malformed {edn}"))
}
