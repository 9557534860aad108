//! Server responses, and the selectors ([`Selector`]) with which a description extracts values from them.
//!
//! | selector | selects |
//! |---|---|
//! | `status` | the HTTP status code |
//! | `text` | the whole response body |
//! | `json`, `json.kvs.0.value` | the body parsed as JSON, or a part of it; `*` means every element of a list, `role=leader` the element with that field |
//! | `field.role` | the rest of the line that begins with `role:` or `role=` |
//! | `metric.NAME` | the sum of a Prometheus metric over its labels |
//! | `error` | the first word of a Redis error reply |
//!
//! A selector that matches nothing yields null. The filters `|unbase64`, `|json` and `|words` decode the selected
//! value, and `|or-zero` turns null into 0. With `|absent=404`, a response with that status yields null. `|without=Hash,Time`
//! removes the fields of these names, at any depth.

use super::template::{Placeholder, Resolver, Template, look_up};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::{self, Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;
use std::str::FromStr;
use std::sync::OnceLock;
use wildmatch::WildMatchPattern;

/// Maximum number of characters of a response to quote in an error.
const MAX_QUOTED_CHARS: usize = 120;

#[derive(Clone, Debug, Default)]
pub struct ServerResponse {
    pub status: Option<u16>,
    pub text: String,
    /// The text of a Redis error reply.
    pub error: Option<String>,
    /// The body as JSON. Parsed on first use, except for Redis replies, which are converted on arrival.
    json: OnceLock<Option<Value>>,
    /// The body as metrics, parsed on first use. A cached status response is read at every poll.
    metrics: OnceLock<HashMap<String, f64>>,
}

/// A selector that extracts one value from a response, such as `json.kvs.0.value|unbase64`.
#[derive(Clone, Debug, PartialEq)]
pub struct Selector {
    /// The selector as written in the description.
    expression: String,
    part: Source,
    filters: Vec<Filter>,
    /// The HTTP statuses that mean that there is no value, whatever the body says.
    absent_at: Vec<u16>,
    /// The names of the fields that are removed from the value.
    removed_fields: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
enum Source {
    Status,
    Text,
    Error,
    Json(Vec<String>),
    Field(String),
    Metric(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Filter {
    Unbase64,
    Json,
    Words,
    OrZero,
}

const ABSENT: &str = "absent=";
const WITHOUT: &str = "without=";
const FILTERS: [(&str, Filter); 4] = [
    ("unbase64", Filter::Unbase64),
    ("json", Filter::Json),
    ("words", Filter::Words),
    ("or-zero", Filter::OrZero),
];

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

impl Selector {
    /// Returns the selected value, or null if there is none. Fails if a filter cannot decode it.
    pub fn read(&self, response: &ServerResponse) -> Result<Value, String> {
        let is_absent = response
            .status
            .is_some_and(|status| self.absent_at.contains(&status));
        let found = match &self.part {
            _ if is_absent => Value::Null,
            Source::Status => response.status.map_or(Value::Null, Value::from),
            Source::Text => response.text.as_str().into(),
            Source::Error => response.error.as_deref().map_or(Value::Null, |error| {
                error.split_whitespace().next().unwrap_or_default().into()
            }),
            Source::Json(path) => response.json().map_or(Value::Null, |json| walk(json, path)),
            Source::Field(name) => field(&response.text, name).map_or(Value::Null, Value::from),
            Source::Metric(name) => {
                let metrics = response.metrics.get_or_init(|| metrics(&response.text));
                metrics
                    .get(name)
                    .map_or(Value::Null, |sum| Value::from(*sum))
            }
        };
        let mut filters = self.filters.iter();
        let mut value = filters.try_fold(found, |value, filter| filter.apply(value))?;
        if !self.removed_fields.is_empty() {
            remove_fields(&mut value, &self.removed_fields);
        }
        Ok(value)
    }

    /// Returns the selected value as a string.
    pub fn text(&self, response: &ServerResponse) -> Option<String> {
        plain(&self.read(response).ok()?).map(Cow::into_owned)
    }

    /// Returns the selected value as an integer.
    pub fn number(&self, response: &ServerResponse) -> Option<u64> {
        let value = self.read(response).ok()?;
        value
            .as_u64()
            .or_else(|| value.as_f64().map(|number| number as u64))
            .or_else(|| value.as_str()?.trim().parse().ok())
    }
}

impl Filter {
    fn apply(self, value: Value) -> Result<Value, String> {
        if let Value::Array(items) = value {
            let read = items.into_iter().map(|item| self.apply(item));
            return read.collect::<Result<_, _>>().map(Value::Array);
        }
        let Some(text) = plain(&value) else {
            return Ok((self == Filter::OrZero).then_some(0).into());
        };
        match self {
            Filter::OrZero => Ok(value),
            Filter::Unbase64 => {
                let bytes = STANDARD.decode(text.as_bytes());
                let text = bytes.ok().and_then(|bytes| String::from_utf8(bytes).ok());
                text.map(Value::String)
                    .ok_or_else(|| format!("{value} is not base64-encoded UTF-8"))
            }
            Filter::Json => {
                serde_json::from_str(&text).map_err(|error| format!("{value} is not JSON: {error}"))
            }
            Filter::Words => Ok(text
                .split(|c: char| c.is_whitespace() || c == ',')
                .filter(|word| !word.is_empty())
                .collect()),
        }
    }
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

fn walk(value: &Value, path: &[String]) -> Value {
    let Some((step, rest)) = path.split_first() else {
        return value.clone();
    };
    let next = match value {
        Value::Array(items) if step == "*" => {
            return items.iter().map(|item| walk(item, rest)).collect();
        }
        Value::Array(items) => match step.split_once('=') {
            Some((name, expected)) => {
                let has_value = |item: &&Value| {
                    let field = item.get(name).and_then(plain);
                    field.is_some_and(|text| text == expected)
                };
                items.iter().find(has_value)
            }
            None => step.parse().ok().and_then(|index: usize| items.get(index)),
        },
        Value::Object(fields) => fields.get(step),
        _ => None,
    };
    next.map_or(Value::Null, |next| walk(next, rest))
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| {
        let rest = line.trim().strip_prefix(name)?.trim_start();
        let rest = rest.strip_prefix([':', '='])?;
        Some(rest.trim())
    })
}

/// Returns the sum of each Prometheus metric over its labels.
fn metrics(text: &str) -> HashMap<String, f64> {
    let mut sums = HashMap::new();
    let samples = text
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| {
            let (name, rest) = line.split_at(line.find(['{', ' '])?);
            let value = rest.rsplit_once('}').map_or(rest, |(_, value)| value);
            Some((name, value.split_whitespace().next()?.parse::<f64>().ok()?))
        });
    for (name, value) in samples {
        *sums.entry(name.to_owned()).or_default() += value;
    }
    sums
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = text.split('|').map(str::trim);
        let part = match parts.next().unwrap_or_default() {
            "status" => Source::Status,
            "text" => Source::Text,
            "error" => Source::Error,
            "json" => Source::Json(Vec::new()),
            other => match other.split_once('.') {
                Some(("json", path)) => Source::Json(path.split('.').map(str::to_owned).collect()),
                Some(("field", name)) => Source::Field(name.to_owned()),
                Some(("metric", name)) => Source::Metric(name.to_owned()),
                _ => {
                    return Err(format!(
                        "`{text}` is not a response selector; use status, text, error, json.PATH, field.NAME or \
                         metric.NAME"
                    ));
                }
            },
        };
        let statuses = parts.clone().filter_map(|part| part.strip_prefix(ABSENT));
        let absent_at = Result::from_iter(statuses.map(str::parse))
            .map_err(|_| format!("`{text}`: `{ABSENT}` needs an HTTP status, such as 404"))?;
        let removed = parts.clone().filter_map(|part| part.strip_prefix(WITHOUT));
        let removed = removed.flat_map(|names| names.split(','));
        let removed_fields = removed.map(|name| name.trim().to_owned()).collect();
        let filters = look_up(
            parts.filter(|part| !part.starts_with(ABSENT) && !part.starts_with(WITHOUT)),
            "filter",
            &FILTERS,
        );
        Ok(Self {
            absent_at,
            removed_fields,
            expression: text.to_owned(),
            part,
            filters: filters.map_err(|unknown| format!("`{text}`: {unknown}"))?,
        })
    }
}

impl Conditions {
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(Vec::is_empty)
    }

    pub fn templates(&self) -> impl Iterator<Item = &Template> {
        self.0
            .iter()
            .flatten()
            .flat_map(|(_, expected)| expected.iter().flatten())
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
        let found = shown(selector.text(response));
        Some(format!(
            "{} is {found}, not {expected}",
            selector.expression
        ))
    }

    fn first_unmet(
        &self,
        response: &ServerResponse,
        resolver: &dyn Resolver,
    ) -> Option<&Condition> {
        let resolver = with_selectors(response, resolver);
        let is_unmet = |(selector, expected): &&Condition| {
            let Ok(found) = selector.read(response) else {
                return true;
            };
            let found = plain(&found);
            !expected.iter().any(|expected| match (expected, &found) {
                (None, found) => found.is_none(),
                (Some(expected), Some(found)) => expected
                    .fill(&resolver)
                    .is_ok_and(|expected| matches(&expected, found)),
                (Some(_), None) => false,
            })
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
fn matches(expected: &str, found: &str) -> bool {
    // The single-character wildcard is disabled by setting it to the noncharacter U+FFFF.
    WildMatchPattern::<'*', '\u{ffff}'>::new(expected).matches(found)
}

/// Resolves placeholders with `resolver`, and otherwise as selectors on the response.
fn with_selectors(response: &ServerResponse, resolver: &dyn Resolver) -> impl Resolver {
    move |name: &Placeholder| {
        resolver
            .owned(name)
            .or_else(|| name.name.parse::<Selector>().ok()?.text(response))
    }
}

impl<'de> Deserialize<'de> for Selector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(de::Error::custom)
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

    #[test]
    fn fields_are_removed_at_any_depth() {
        let response = ServerResponse::of_json(
            json!([{"Name": "a", "Hash": 1, "Meta": {"Time": 2, "Size": 3}}]),
        );
        assert_eq!(
            read(&response, "json|without=Hash,Time"),
            json!([{"Name": "a", "Meta": {"Size": 3}}])
        );
    }

    fn read(response: &ServerResponse, selector: &str) -> Value {
        selector
            .parse::<Selector>()
            .unwrap()
            .read(response)
            .unwrap()
    }

    fn holds(response: &ServerResponse, conditions: &str) -> bool {
        let conditions: Conditions = serde_yaml::from_str(conditions).unwrap();
        conditions.hold(response, &NoPlaceholders)
    }

    #[test]
    fn parts_of_json_are_found_by_their_path() {
        let text = r#"{"kvs": [{"value": "NQ=="}, {"value": "Nw=="}], "header": {"id": "12"}}"#;
        let response = ServerResponse::of_text(Some(200), text.into());
        assert_eq!(read(&response, "status"), 200);
        assert_eq!(read(&response, "json.header.id"), "12");
        assert_eq!(read(&response, "json.kvs.1.value|unbase64"), "7");
        assert_eq!(
            read(&response, "json.kvs.*.value|unbase64"),
            json!(["5", "7"])
        );
        assert_eq!(read(&response, "json.kvs.2.value|unbase64"), Value::Null);
        assert_eq!(read(&response, "json.kvs.value=Nw==.value"), "Nw==");
        assert_eq!(read(&response, "json.kvs.value=x.value"), Value::Null);
        let selector: Selector = "json.header.id|unbase64".parse().unwrap();
        assert!(selector.read(&response).unwrap_err().contains("base64"));
    }

    #[test]
    fn lines_and_metrics_are_found_by_their_names() {
        let text = "# HELP sent images\nrole:master\nMode: leader\nsent{to=\"a\"} 2\nsent{to=\"b\"} 3\nsent_all 9\nup 1 17";
        let response = ServerResponse::of_text(None, text.into());
        assert_eq!(read(&response, "field.role"), "master");
        assert_eq!(read(&response, "field.Mode"), "leader");
        assert_eq!(read(&response, "metric.sent"), 5.0);
        assert_eq!(read(&response, "metric.up"), 1.0);
        assert_eq!(read(&response, "metric.down"), Value::Null);
        let list = ServerResponse::of_text(None, "1 2,3".into());
        assert_eq!(read(&list, "text|words"), json!(["1", "2", "3"]));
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
    fn an_invalid_selector_is_rejected_with_the_valid_ones() {
        let error = "body.value".parse::<Selector>().unwrap_err();
        assert!(error.contains("json.PATH"), "{error}");
        let error = "text|base64".parse::<Selector>().unwrap_err();
        assert!(
            error.ends_with("known: unbase64, json, words, or-zero"),
            "{error}"
        );
    }

    #[test]
    fn a_status_can_mean_that_the_value_is_absent() {
        let selector: Selector = "text|absent=404|words".parse().unwrap();
        let read = |status| {
            selector
                .read(&ServerResponse::of_text(Some(status), "not found".into()))
                .unwrap()
        };
        assert_eq!(read(404), Value::Null);
        assert_eq!(read(200), serde_json::json!(["not", "found"]));
        assert!(
            "text|absent=gone"
                .parse::<Selector>()
                .unwrap_err()
                .contains("HTTP status")
        );
    }
}
