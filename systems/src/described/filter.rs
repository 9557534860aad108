//! The filters that follow a selector or a placeholder, as in `json.value|unbase64` and `{key|url}`.

use super::response::plain;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use itertools::Itertools;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::str::FromStr;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Filter {
    Base64,
    Unbase64,
    Url,
    /// Parses a string as JSON. At the end of a placeholder in a JSON body, it inserts a number or `true` instead of a string.
    Json,
    /// Converts bytes to MiB, rounding up.
    Mib,
    /// Splits a string at white space and commas.
    Words,
    /// Turns an absent value into 0.
    OrZero,
    /// Turns the empty string into an absent value.
    NonEmpty,
    /// The status of a response that has no value, whatever its body says. The selector applies this filter.
    AbsentAt(u16),
    /// Removes the fields of these names, at any depth.
    Without(Vec<String>),
}

const PLAIN_FILTERS: [(&str, Filter); 8] = [
    ("base64", Filter::Base64),
    ("unbase64", Filter::Unbase64),
    ("url", Filter::Url),
    ("json", Filter::Json),
    ("mib", Filter::Mib),
    ("words", Filter::Words),
    ("or-zero", Filter::OrZero),
    ("non-empty", Filter::NonEmpty),
];

impl Filter {
    /// Returns the filtered value. A list is filtered item by item.
    pub fn apply(&self, value: Value) -> Result<Value, String> {
        match (self, value) {
            (Self::AbsentAt(_), value) => Ok(value),
            (Self::Without(names), mut value) => {
                remove_fields(&mut value, names);
                Ok(value)
            }
            (_, Value::Array(items)) => items.into_iter().map(|item| self.apply(item)).collect(),
            (Self::OrZero, Value::Null) => Ok(0.into()),
            (_, value) => self.apply_to_scalar(value),
        }
    }

    fn apply_to_scalar(&self, value: Value) -> Result<Value, String> {
        let Some(text) = plain(&value) else {
            return Ok(Value::Null);
        };
        Ok(match self {
            Self::Base64 => STANDARD.encode(text.as_bytes()).into(),
            Self::Unbase64 => {
                let bytes = STANDARD.decode(text.as_bytes()).ok();
                let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
                text.ok_or_else(|| format!("{value} is not base64-encoded UTF-8"))?
                    .into()
            }
            Self::Url => utf8_percent_encode(&text, NON_ALPHANUMERIC)
                .to_string()
                .into(),
            Self::Json => serde_json::from_str(&text)
                .map_err(|error| format!("{value} is not JSON: {error}"))?,
            Self::Mib => match text.parse::<u64>() {
                Ok(bytes) => bytes.div_ceil(1 << 20).into(),
                Err(_) => value,
            },
            Self::Words => words(&text).collect(),
            Self::NonEmpty if text.is_empty() => Value::Null,
            Self::NonEmpty | Self::OrZero | Self::AbsentAt(_) | Self::Without(_) => value,
        })
    }
}

pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    let parts = text.split(|letter: char| letter.is_whitespace() || letter == ',');
    parts.filter(|word| !word.is_empty())
}

fn remove_fields(value: &mut Value, names: &[String]) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| remove_fields(item, names)),
        Value::Object(fields) => {
            fields.retain(|name, _| !names.contains(name));
            fields
                .values_mut()
                .for_each(|field| remove_fields(field, names));
        }
        _ => {}
    }
}

impl FromStr for Filter {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(status) = text.strip_prefix("absent=") {
            let status = status.parse().map(Self::AbsentAt);
            return status.map_err(|_| "`absent=` needs an HTTP status, such as 404".into());
        }
        if let Some(names) = text.strip_prefix("without=") {
            let names = names.split(',').map(|name| name.trim().to_owned());
            return Ok(Self::Without(names.collect()));
        }
        let mut known = PLAIN_FILTERS.into_iter();
        let found = known.find(|(name, _)| *name == text);
        found.map(|(_, filter)| filter).ok_or_else(|| {
            let names = PLAIN_FILTERS.iter().map(|(name, _)| name).join(", ");
            format!("unknown filter `{text}`; known: {names}, absent=STATUS, without=NAMES")
        })
    }
}

/// Splits an expression at each separator that is outside of braces and double quotes, and trims the parts.
pub(super) fn split(expression: &str, separator: char) -> Vec<&str> {
    let (mut parts, mut start) = (Vec::new(), 0);
    let (mut depth, mut is_quoted, mut is_escaped) = (0, false, false);
    for (at, letter) in expression.char_indices() {
        match letter {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '{' => depth += 1,
            '}' => depth -= 1,
            _ if letter == separator && depth == 0 => {
                parts.push(expression[start..at].trim());
                start = at + letter.len_utf8();
            }
            _ => {}
        }
    }
    parts.push(expression[start..].trim());
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separators_in_placeholders_and_quotes_do_not_split() {
        assert_eq!(
            split(r#"json.{key|url}."a|b" | unbase64"#, '|'),
            [r#"json.{key|url}."a|b""#, "unbase64"]
        );
        assert_eq!(split(r#"a="\",",b="""#, ','), [r#"a="\",""#, r#"b="""#]);
    }
}
