//! Strings with placeholders in braces: `http://{addr:2379}/{key|url}`.
//!
//! `{name}` expands to its value in the current context, `{name:PORT}` to the address at which that port is reached,
//! and `{name|filter}` to the filtered value. `{{` and `}}` are literal braces.

use super::filter::{self, Filter};
use super::response::Selector;
use serde::de::{self, Deserialize, Deserializer, Visitor};
use serde_json::Value;
use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Template(Vec<Segment>);

#[derive(Clone, Debug, PartialEq)]
enum Segment {
    Text(String),
    Name(Placeholder),
}

/// A placeholder.
#[derive(Clone, Debug, PartialEq)]
pub struct Placeholder {
    /// A name, or a whole selector with its filters.
    pub name: String,
    pub port: Option<u16>,
    filters: Vec<Filter>,
}

/// The prefix of the placeholders that select from the response to the previous request of an operation.
pub(super) const PREVIOUS: &str = "previous.";
const DOUBLE_BRACES: &str = "double a brace to use it literally, as in `{{` and `}}`";

/// Resolves placeholders to their values.
pub trait Resolver: Sync {
    /// Returns `None` if the placeholder has no value, as for a register that was never written.
    fn value(&self, name: &Placeholder) -> Option<Cow<'_, str>>;

    /// Like [`Self::value`], but returns an owned string, for closures that add placeholders of their own.
    fn owned(&self, name: &Placeholder) -> Option<String> {
        self.value(name).map(Cow::into_owned)
    }
}

impl<F: Fn(&Placeholder) -> Option<String> + Sync> Resolver for F {
    fn value(&self, name: &Placeholder) -> Option<Cow<'_, str>> {
        self(name).map(Cow::Owned)
    }
}

/// Expands all placeholders in the words of a command.
pub(super) fn fill_all(args: &[Template], resolver: &dyn Resolver) -> Result<Vec<String>, String> {
    args.iter().map(|word| word.fill(resolver)).collect()
}

/// A function that validates a placeholder before any values are known.
pub type Check<'a> = &'a dyn Fn(&Placeholder) -> Result<(), String>;

impl Template {
    /// Validates every placeholder.
    pub fn check(&self, check: Check<'_>) -> Result<(), String> {
        self.names().try_for_each(check)
    }

    pub fn names(&self) -> impl Iterator<Item = &Placeholder> {
        self.0.iter().filter_map(|segment| match segment {
            Segment::Name(name) => Some(name),
            Segment::Text(_) => None,
        })
    }

    /// Expands all placeholders. An error names the one that has no value.
    pub fn fill(&self, resolver: &dyn Resolver) -> Result<String, String> {
        let mut text = String::new();
        for segment in &self.0 {
            match segment {
                Segment::Text(plain) => text.push_str(plain),
                // Many templates are a single placeholder, whose value may be large.
                Segment::Name(name) if text.is_empty() => text = name.fill(resolver)?,
                Segment::Name(name) => text.push_str(&name.fill(resolver)?),
            }
        }
        Ok(text)
    }

    /// Returns the placeholder with which the template begins, if it does.
    pub(super) fn first_placeholder(&self) -> Option<&Placeholder> {
        match self.0.first()? {
            Segment::Name(name) => Some(name),
            Segment::Text(_) => None,
        }
    }

    /// Returns the text before and after a placeholder on its line, up to the neighboring placeholders. Returns `None` unless
    /// that is enough to find its value in the expanded template.
    pub fn text_around(&self, name: &str) -> Option<(&str, &str)> {
        let is_it = |segment: &Segment| matches!(segment, Segment::Name(found) if found.name == name && found.filters.is_empty());
        let at = self.0.iter().position(is_it)?;
        let before = match self.0[..at].last() {
            Some(Segment::Text(text)) => text
                .rsplit('\n')
                .next()
                .filter(|line| !line.trim().is_empty())?,
            Some(Segment::Name(_)) => return None,
            None => "",
        };
        let after = match self.0.get(at + 1) {
            Some(Segment::Text(text)) => text.split('\n').next()?,
            Some(Segment::Name(_)) => return None,
            None => "",
        };
        Some((before, after))
    }

    /// Returns the text if it has no placeholders.
    pub(super) fn literal(&self) -> Option<String> {
        self.fill(&|_: &Placeholder| None).ok()
    }

    /// Expands the template into a value of a JSON body.
    pub fn fill_json(&self, resolver: &dyn Resolver) -> Result<serde_json::Value, String> {
        let text = self.fill(resolver)?;
        let is_json = matches!(self.0.as_slice(),
            [Segment::Name(name)] if name.filters.last() == Some(&Filter::Json));
        if !is_json {
            return Ok(text.into());
        }
        serde_json::from_str(&text).map_err(|_| format!("{text:?} is not JSON"))
    }
}

impl Placeholder {
    fn fill(&self, resolver: &dyn Resolver) -> Result<String, String> {
        let mut value = Value::from(resolver.owned(self));
        // The text is parsed only where it becomes part of a JSON body.
        for filter in self
            .filters
            .iter()
            .filter(|filter| **filter != Filter::Json)
        {
            value = filter.apply(value)?;
        }
        match value {
            Value::String(text) => Ok(text),
            Value::Null => Err(format!("`{{{}}}` has no value", self.name)),
            other => Ok(other.to_string()),
        }
    }
}

/// Splits a text that begins with `{` into what that brace encloses and what follows. A selector may enclose further placeholders.
fn enclosed(text: &str) -> Option<(&str, &str)> {
    let (inner, mut depth) = (text.strip_prefix('{')?, 0);
    for (at, brace) in inner.match_indices(['{', '}']) {
        match brace {
            "{" => depth += 1,
            _ if depth == 0 => return Some((&inner[..at], &inner[at + 1..])),
            _ => depth -= 1,
        }
    }
    None
}

impl FromStr for Template {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut segments = Vec::new();
        let mut plain = String::new();
        let mut rest = text;
        while let Some(at) = rest.find(['{', '}']) {
            let (before, from) = rest.split_at(at);
            plain.push_str(before);
            if let Some(after) = ["{{", "}}"].iter().find_map(|pair| from.strip_prefix(pair)) {
                plain.push_str(&from[..1]);
                rest = after;
                continue;
            }
            let unmatched = || {
                format!(
                    "{:?}: unmatched brace; {DOUBLE_BRACES}",
                    text::shown::abbreviate(text, 80)
                )
            };
            let (inside, after) = enclosed(from).ok_or_else(unmatched)?;
            if !plain.is_empty() {
                segments.push(Segment::Text(std::mem::take(&mut plain)));
            }
            segments.push(Segment::Name(inside.parse()?));
            rest = after;
        }
        plain.push_str(rest);
        if !plain.is_empty() {
            segments.push(Segment::Text(plain));
        }
        for segment in &mut segments {
            // A secret that is missing is reported when the store is started.
            if let Segment::Text(plain) = segment
                && let Ok(revealed) = text::secrets::reveal(None, plain)
            {
                *plain = revealed;
            }
        }
        Ok(Self(segments))
    }
}

impl FromStr for Placeholder {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let shown = text::shown::abbreviate(text.trim(), 40).replace('\n', " ");
        let parts = filter::split(text, '|');
        if parts[0].starts_with(PREVIOUS) || Selector::has_argument(parts[0]) {
            // The selector applies its filters to what it has selected, which may be a list, or absent.
            let (selector, filters) = match parts.split_last() {
                Some((&"json", selector)) => (selector, vec![Filter::Json]),
                _ => (&parts[..], Vec::new()),
            };
            return Ok(Self {
                name: selector.join("|"),
                port: None,
                filters,
            });
        }
        let (name, port) = match parts[0].split_once(':') {
            Some((name, port)) => (name, Some(port)),
            None => (parts[0], None),
        };
        if name.is_empty() {
            return Err(format!("`{{{shown}}}` has no name; {DOUBLE_BRACES}"));
        }
        if name.contains(['"', '\'', '{', '=', ' ', '\n']) {
            return Err(format!(
                "`{{{shown}}}` is not a placeholder; {DOUBLE_BRACES}"
            ));
        }
        let parse_port = |port: &str| {
            let not_a_port = |_| {
                format!(
                    "`{{{shown}}}`: {:?} is not a port; {DOUBLE_BRACES}",
                    text::shown::abbreviate(port, 20)
                )
            };
            port.parse().map_err(not_a_port)
        };
        let filters =
            Result::<Vec<Filter>, _>::from_iter(parts[1..].iter().map(|filter| filter.parse()));
        Ok(Self {
            name: name.to_owned(),
            port: port.map(parse_port).transpose()?,
            filters: filters.map_err(|unknown| format!("`{{{shown}}}`: {unknown}"))?,
        })
    }
}

impl<'de> Deserialize<'de> for Template {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Scalar;
        impl Visitor<'_> for Scalar {
            type Value = Template;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string")
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Template, E> {
                text.parse().map_err(E::custom)
            }
            // YAML parses scalars such as `6379` and `true` as numbers and booleans. Convert them back to text.
            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Template, E> {
                self.visit_str(&number.to_string())
            }
            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Template, E> {
                self.visit_str(&number.to_string())
            }
            fn visit_f64<E: de::Error>(self, number: f64) -> Result<Template, E> {
                self.visit_str(&number.to_string())
            }
            fn visit_bool<E: de::Error>(self, flag: bool) -> Result<Template, E> {
                self.visit_str(&flag.to_string())
            }
        }
        deserializer.deserialize_any(Scalar)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct TestResolver;

    impl Resolver for TestResolver {
        fn value(&self, name: &Placeholder) -> Option<Cow<'_, str>> {
            match (name.name.as_str(), name.port) {
                ("key", None) => Some("a b".into()),
                ("count", None) => Some("17".into()),
                ("addr", Some(port)) => Some(format!("127.0.0.1:{port}").into()),
                _ => None,
            }
        }
    }

    fn filled(text: &str) -> Result<String, String> {
        text.parse::<Template>()?.fill(&TestResolver)
    }

    #[test]
    fn placeholders_are_replaced_by_their_values() {
        assert_eq!(
            filled("http://{addr:2379}/{key|url}").unwrap(),
            "http://127.0.0.1:2379/a%20b"
        );
        assert_eq!(filled("{key|base64}").unwrap(), "YSBi");
        assert_eq!(
            filled("{key|base64|unbase64}{nobody|or-zero}").unwrap(),
            "a b0"
        );
        assert_eq!(filled("{{\"n\": {count}}}").unwrap(), "{\"n\": 17}");
        assert_eq!(filled("").unwrap(), "");
    }

    #[test]
    fn invalid_placeholders_are_rejected_with_a_hint() {
        assert_eq!(filled("{nobody}").unwrap_err(), "`{nobody}` has no value");
        let unknown = filled("{key|base46}").unwrap_err();
        assert!(unknown.starts_with("`{key|base46}`: unknown filter `base46`; known: base64,"));
        for other_language in [
            r#"{"server": true, "name": "{key}"}"#,
            "ports { dns = -1 }",
            "{a: b}",
            "x {\n a\n b }",
        ] {
            let error = filled(other_language).unwrap_err();
            assert!(error.contains("double a brace"), "{error}");
        }
        assert!(filled("{key").unwrap_err().contains("unmatched brace"));
        assert!(filled("a}").unwrap_err().contains("unmatched brace"));
        assert!(filled("{}").unwrap_err().contains("has no name"));
        assert!(
            filled("{addr:http}")
                .unwrap_err()
                .contains("\"http\" is not a port")
        );
    }

    #[test]
    fn a_json_value_is_a_string_without_the_json_filter() {
        let json = |text: &str| text.parse::<Template>().unwrap().fill_json(&TestResolver);
        assert_eq!(json("{count}").unwrap(), serde_json::json!("17"));
        assert_eq!(json("{count|json}").unwrap(), serde_json::json!(17));
        assert_eq!(json("{key|json}").unwrap_err(), "\"a b\" is not JSON");
    }
}
