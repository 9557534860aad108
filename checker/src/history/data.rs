//! Values and keys that are neither 64-bit integers nor strings.
//!
//! Collections, booleans, fractions and large integers are *data*. A [`Value::Text`] or [`Key::Text`] holds data as
//! [`DATA_PREFIX`] followed by canonical EDN, in which maps and sets are sorted and each number has one spelling. The derived
//! `Eq` and `Hash` are therefore structural, and a string never equals the data that it resembles.
//!
//! A *scoped* key is a key within one of Jepsen's independent keys, such as account 0 of bank 7.

use super::{Key, Value};
use std::borrow::Cow;
use std::cmp::Ordering;

pub(crate) const DATA_PREFIX: &str = "#edn ";

/// Separates the scope from the key within it: ASCII's unit separator.
pub(crate) const SCOPE_SEPARATOR: char = '\u{1f}';

/// Integers up to this length can be summed in an `i128` without overflow.
const MAX_INTEGER_DIGITS: usize = 28;

/// Numbers with larger exponents are not expanded.
const MAX_EXPONENT: u32 = 400;

impl Value {
    /// Converts canonical EDN to a value.
    pub(crate) fn from_edn(canonical: &str) -> Self {
        match canonical.parse() {
            Ok(number) => Value::Int(number),
            Err(_) => Value::Text([DATA_PREFIX, canonical].concat().into()),
        }
    }

    /// Returns the canonical EDN if the value is data.
    pub(crate) fn as_edn(&self) -> Option<&str> {
        match self {
            Value::Text(text) => text.strip_prefix(DATA_PREFIX),
            _ => None,
        }
    }

    /// Returns the value as an integer, including those beyond 64 bits.
    #[inline]
    pub(crate) fn as_integer(&self) -> Option<i128> {
        if let Value::Int(number) = self {
            return Some(i128::from(*number));
        }
        let digits = self.as_edn()?;
        digits
            .parse()
            .ok()
            .filter(|_| digits.len() <= MAX_INTEGER_DIGITS)
    }

    #[inline]
    pub(crate) fn is_number(&self) -> bool {
        matches!(self, Value::Int(_)) || self.as_decimal().is_some()
    }

    /// Returns the digits of a fraction or of an integer beyond 64 bits.
    pub(crate) fn as_decimal(&self) -> Option<&str> {
        self.as_edn()
            .filter(|edn| canonical_number(edn).as_deref() == Some(edn))
    }

    /// Orders numbers of any size by magnitude, after nil and before everything else.
    #[inline]
    pub(crate) fn cmp_numeric(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Value::Text(_), _) | (_, Value::Text(_)) => {
                match (self.is_number(), other.is_number()) {
                    (true, true) => compare_decimals(&self.to_string(), &other.to_string()),
                    (true, false) if *other != Value::Nil => Ordering::Less,
                    (false, true) if *self != Value::Nil => Ordering::Greater,
                    _ => self.cmp(other),
                }
            }
            _ => self.cmp(other),
        }
    }
}

impl Key {
    /// Returns this key within an independent key.
    #[cfg(feature = "formats")]
    pub(crate) fn within(&self, scope: &Key) -> Key {
        // Quotes keep the string "7" apart from the number 7.
        let part = |key: &Key| match key {
            Key::Text(text) if text.parse::<i64>().is_ok() => format!("{text:?}"),
            key => key.to_string(),
        };
        Key::Text(format!("{}{SCOPE_SEPARATOR}{}", part(scope), part(self)).into())
    }

    /// Returns the independent key that this key belongs to.
    #[inline]
    pub(crate) fn scope(&self) -> Option<Key> {
        self.split().map(|(scope, _)| Key::from_part(scope))
    }

    /// Returns the key without its scope.
    #[inline]
    pub(crate) fn unscoped(&self) -> Cow<'_, Key> {
        match self.split() {
            Some((_, key)) => Cow::Owned(Key::from_part(key)),
            None => Cow::Borrowed(self),
        }
    }

    #[inline]
    fn split(&self) -> Option<(&str, &str)> {
        match self {
            Key::Int(_) => None,
            Key::Text(text) => text.split_once(SCOPE_SEPARATOR),
        }
    }

    fn from_part(part: &str) -> Key {
        part.parse().map_or_else(|_| Key::from(part), Key::Int)
    }
}

/// Returns the canonical spelling of a JSON or EDN number: no exponent, no suffix and no redundant zeros.
pub(crate) fn canonical_number(text: &str) -> Option<String> {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let unsigned = unsigned.strip_suffix(['N', 'M']).unwrap_or(unsigned);
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let exponent: i32 = exponent.parse().ok()?;
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let mut digits = whole.bytes().chain(fraction.bytes());
    if whole.is_empty()
        || !digits.all(|digit| digit.is_ascii_digit())
        || exponent.unsigned_abs() > MAX_EXPONENT
    {
        return None;
    }
    let padding = "0".repeat(exponent.unsigned_abs() as usize);
    let digits = [&padding, whole, fraction, &padding].concat();
    let point = (padding.len() + whole.len()).checked_add_signed(exponent as isize)?;
    let (whole, fraction) = digits.split_at(point);
    let sign = if text.starts_with('-') { "-" } else { "" };
    Some(
        match (
            whole.trim_start_matches('0'),
            fraction.trim_end_matches('0'),
        ) {
            ("", "") => "0".to_owned(),
            (whole, "") => format!("{sign}{whole}"),
            (whole, fraction) => format!("{sign}{whole:0>1}.{fraction}"),
        },
    )
}

/// Compares two results of [`canonical_number`].
fn compare_decimals(a: &str, b: &str) -> Ordering {
    let whole_digits = |number: &str| number.find('.').unwrap_or(number.len());
    match (a.strip_prefix('-'), b.strip_prefix('-')) {
        (Some(a), Some(b)) => compare_decimals(b, a),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
        (None, None) => (whole_digits(a), a).cmp(&(whole_digits(b), b)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_number_has_one_spelling() {
        for (text, expected) in [
            ("-5N", "-5"),
            ("+100.00M", "100"),
            ("-0.0", "0"),
            ("1.50", "1.5"),
            ("15e-3", "0.015"),
            ("9.3E18", "9300000000000000000"),
        ] {
            assert_eq!(canonical_number(text).as_deref(), Some(expected));
        }
        for text in ["", "-", "N", "1/2", "1e", "1e999", ".5", "1.2.3", "e5"] {
            assert_eq!(canonical_number(text), None, "{text}");
        }
    }

    #[test]
    fn numbers_are_ordered_by_magnitude() {
        let numbers = "-10000000000000000000 -9300000000000000000 -2 -1.5 0 0.25 0.5 9 9.5 10 9300000000000000000 10000000000000000000";
        let mut values = vec![Value::Nil];
        values.extend(numbers.split(' ').map(Value::from_edn));
        values.push("1".into());
        for (i, a) in values.iter().enumerate() {
            for (j, b) in values.iter().enumerate() {
                assert_eq!(a.cmp_numeric(b), i.cmp(&j), "{a} {b}");
            }
        }
    }
}
