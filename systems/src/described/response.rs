//! Server responses, and the [`Conditions`] with which a description classifies them. A [`Selector`] extracts one value.

mod selector;

pub use selector::Selector;

use super::template::{Check, Placeholder, Resolver, Template};
use serde::de::{self, Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;
use std::sync::OnceLock;
use wildmatch::WildMatchPattern;

/// Maximum number of characters of a response to quote in an error.
const MAX_QUOTED_CHARS: usize = 120;

#[derive(Clone, Debug, Default)]
pub struct ServerResponse {
    /// The status code of HTTP or gRPC.
    pub status: Option<u16>,
    pub headers: http::HeaderMap,
    pub text: String,
    /// The protobuf message of a gRPC response.
    pub message: bytes::Bytes,
    /// The text of a Redis error reply, or a gRPC status other than `OK` with its message.
    pub error: Option<String>,
    /// The body as JSON. Parsed on first use, except for Redis replies, which are converted on arrival.
    json: OnceLock<Option<Value>>,
    /// The body as metrics, parsed on first use. A cached status response is read at every poll.
    metrics: OnceLock<HashMap<String, f64>>,
}

/// Conditions on a response. They hold if all of one alternative do.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Conditions(Vec<Vec<Condition>>);

/// A selector that must match one of these patterns, where `None` matches a missing value.
type Condition = (Selector, Vec<Option<Template>>);

impl ServerResponse {
    pub fn of_text(status: Option<u16>, text: String) -> Self {
        Self {
            status,
            text,
            ..Self::default()
        }
    }

    pub fn of_json(value: Value) -> Self {
        Self {
            text: plain(&value).unwrap_or_default().into_owned(),
            json: OnceLock::from(Some(value)),
            ..Self::default()
        }
    }

    pub fn of_error(text: String) -> Self {
        Self {
            error: Some(text.clone()),
            text,
            ..Self::default()
        }
    }

    /// Makes a decoded message the body.
    pub(super) fn set_json(&mut self, value: Value) {
        self.text = value.to_string();
        self.json = OnceLock::from(Some(value));
    }

    pub(super) fn json(&self) -> Option<&Value> {
        let read = || serde_json::from_str(&self.text).ok();
        self.json.get_or_init(read).as_ref()
    }

    /// Returns a short summary for error reasons and logs.
    pub fn in_short(&self) -> String {
        let text = text::secrets::masked(&*self.text);
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let mut shown: String = text.chars().take(MAX_QUOTED_CHARS).collect();
        if shown.len() < text.len() {
            shown.push_str("...");
        }
        match (self.status, shown.is_empty()) {
            (Some(status), true) => format!("status {status}"),
            (Some(status), false) => format!("status {status} {shown}"),
            (None, true) => "empty response".into(),
            (None, false) => shown,
        }
    }
}

/// Formats a value the way conditions and templates spell it. Returns `None` for null.
pub fn plain(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.into()),
        other => Some(other.to_string().into()),
    }
}

impl Conditions {
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(Vec::is_empty)
    }

    pub fn selectors(&self) -> impl Iterator<Item = &Selector> {
        self.0.iter().flatten().map(|(selector, _)| selector)
    }

    /// Validates the placeholders. Those of a pattern may also be selectors on the same response.
    pub fn check(&self, known: Check<'_>) -> Result<(), String> {
        let in_pattern = |name: &Placeholder| match name.name.parse::<Selector>() {
            Ok(selector) => selector.check(known),
            Err(problem) if Selector::has_argument(&name.name) => Err(problem),
            Err(_) => known(name),
        };
        for (selector, patterns) in self.0.iter().flatten() {
            selector.check(known)?;
            let mut patterns = patterns.iter().flatten();
            patterns.try_for_each(|pattern| pattern.check(&in_pattern))?;
        }
        Ok(())
    }

    /// Returns whether all conditions hold. A pattern may use selectors on the same response as placeholders.
    pub fn hold(&self, response: &ServerResponse, resolver: &dyn Resolver) -> bool {
        self.first_unmet(response, resolver).is_none()
    }

    /// Describes the first condition that does not hold, unless an alternative does.
    pub fn unmet(&self, response: &ServerResponse, resolver: &dyn Resolver) -> Option<String> {
        let (selector, expected) = self.first_unmet(response, resolver)?;
        let resolver = with_selectors(response, resolver);
        let shown = |text: Option<String>| match text {
            Some(text) => format!("`{}`", text::shown::abbreviate(&text, MAX_QUOTED_CHARS)),
            None => "nothing".to_owned(),
        };
        let expected = expected
            .iter()
            .map(|text| text.as_ref()?.fill(&resolver).ok());
        let expected = Vec::from_iter(expected.map(shown)).join(" or ");
        let found = shown(selector.text(response, &resolver));
        Some(format!("{selector} is {found}, not {expected}"))
    }

    fn first_unmet(
        &self,
        response: &ServerResponse,
        resolver: &dyn Resolver,
    ) -> Option<&Condition> {
        let resolver = with_selectors(response, resolver);
        let is_unmet = |(selector, expected): &&Condition| {
            let Ok(found) = selector.read(response, &resolver) else {
                return true;
            };
            let is_match = |pattern: &Option<Template>| match (pattern, plain(&found)) {
                (None, text) => text.is_none(),
                (Some(_), None) => false,
                (Some(pattern), Some(text)) => pattern.fill(&resolver).is_ok_and(|pattern| {
                    matches(&pattern, &text) || is_same_number(&pattern, &found)
                }),
            };
            !expected.iter().any(is_match)
        };
        let mut first = None;
        for alternative in &self.0 {
            let unmet = alternative.iter().find(is_unmet)?;
            first.get_or_insert(unmet);
        }
        first
    }
}

/// Returns whether `found` matches the pattern `expected`, in which `*` is a wildcard.
pub(super) fn matches(expected: &str, found: &str) -> bool {
    // The single-character wildcard is disabled by setting it to the noncharacter U+FFFF.
    WildMatchPattern::<'*', '\u{ffff}'>::new(expected).matches(found)
}

/// Returns whether a pattern is another spelling of a number, as `1` is of `1.0`. Two integers must be equal as text, because
/// a large id loses digits as a float.
fn is_same_number(pattern: &str, found: &Value) -> bool {
    let has_fraction = found.is_f64() || pattern.contains('.');
    has_fraction
        && found
            .as_f64()
            .is_some_and(|number| pattern.parse() == Ok(number))
}

/// Resolves placeholders with `resolver`, and otherwise as selectors on the response.
fn with_selectors(response: &ServerResponse, resolver: &dyn Resolver) -> impl Resolver {
    move |name: &Placeholder| {
        resolver
            .owned(name)
            .or_else(|| name.name.parse::<Selector>().ok()?.text(response, resolver))
    }
}

impl<'de> Deserialize<'de> for Conditions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ConditionsVisitor;
        impl<'de> Visitor<'de> for ConditionsVisitor {
            type Value = Conditions;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(
                    "a map from response selectors to expected values, such as {status: 200}, or a list of such maps",
                )
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Conditions, A::Error> {
                let mut all = Vec::new();
                while let Some(selector) = map.next_key::<Selector>()? {
                    let Patterns(expected) = map.next_value()?;
                    all.push((selector, expected));
                }
                Ok(Conditions(vec![all]))
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, mut list: A) -> Result<Conditions, A::Error> {
                let mut alternatives = Vec::new();
                while let Some(Conditions(each)) = list.next_element()? {
                    alternatives.extend(each);
                }
                // Either would hold for every response.
                if alternatives.is_empty() || alternatives.iter().any(Vec::is_empty) {
                    return Err(de::Error::custom(
                        "a list of alternatives needs a condition in each",
                    ));
                }
                Ok(Conditions(alternatives))
            }
        }
        deserializer.deserialize_any(ConditionsVisitor)
    }
}

/// One pattern or a list of them. Null matches a missing value.
struct Patterns(Vec<Option<Template>>);

impl<'de> Deserialize<'de> for Patterns {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let pattern = |value: &serde_yaml::Value| match value {
            serde_yaml::Value::Null => Ok(None),
            serde_yaml::Value::Mapping(_) => {
                Err(de::Error::invalid_type(de::Unexpected::Map, &"a string"))
            }
            serde_yaml::Value::Sequence(_) => {
                Err(de::Error::invalid_type(de::Unexpected::Seq, &"a string"))
            }
            other => Template::deserialize(other)
                .map(Some)
                .map_err(de::Error::custom),
        };
        let expected = match serde_yaml::Value::deserialize(deserializer)? {
            serde_yaml::Value::Sequence(patterns) => patterns.iter().map(pattern).collect(),
            single => pattern(&single).map(|pattern| vec![pattern]),
        };
        expected.map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    struct NoPlaceholders;

    impl Resolver for NoPlaceholders {
        fn value(&self, _name: &Placeholder) -> Option<Cow<'_, str>> {
            None
        }
    }

    #[test]
    fn one_of_several_alternatives_is_enough() {
        let ok: Conditions =
            serde_yaml::from_str("[{status: 200}, {status: 404, json.error: absent}]").unwrap();
        for (status, text, holds) in [
            (200, "", true),
            (404, r#"{"error": "absent"}"#, true),
            (404, "{}", false),
        ] {
            let response = ServerResponse::of_text(Some(status), text.into());
            assert_eq!(
                ok.hold(&response, &NoPlaceholders),
                holds,
                "{status} {text}"
            );
        }
        assert!(serde_yaml::from_str::<Conditions>("[{status: 200}, {}]").is_err());
    }

    fn holds(response: &ServerResponse, conditions: &str) -> bool {
        let conditions: Conditions = serde_yaml::from_str(conditions).unwrap();
        conditions.hold(response, &NoPlaceholders)
    }

    #[test]
    fn conditions_compare_values_as_strings() {
        let text = r#"{"leader": "12", "member": 12, "ok": true}"#;
        let response = ServerResponse::of_text(Some(200), text.into());
        assert!(holds(&response, "{status: 200, json.ok: true}"));
        assert!(holds(&response, "{status: [204, 200]}"));
        assert!(!holds(&response, "{status: [204, 404]}"));
        assert!(holds(&response, "{json.member: '{json.leader}'}"));
        assert!(holds(&response, "{json.error: null}"));
        assert!(!holds(&response, "{json.leader: null}"));
        assert!(holds(&response, "{json.leader: '*'}"));
        assert!(!holds(&response, "{json.error: '*'}"));
        for (expected, is_match) in [
            ("a*", true),
            ("*b*d", true),
            ("a*c*d", true),
            ("a*b", false),
            ("*x*", false),
        ] {
            assert_eq!(matches(expected, "abcd"), is_match, "{expected}");
        }
        assert!(!holds(&response, "{json.error: '{json.nobody}'}"));
    }

    #[test]
    fn numbers_are_compared_by_value_without_losing_digits() {
        let response =
            ServerResponse::of_json(json!({"up": 1.0, "count": 1, "id": 9007199254740993_u64}));
        assert!(holds(
            &response,
            "{json.up: 1, json.count: '1.0', json.id: 9007199254740993}"
        ));
        assert!(!holds(&response, "{json.id: 9007199254740992}"));
    }
}
