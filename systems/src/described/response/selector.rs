//! Selectors, with which a description extracts one value from a response. docs/description.md lists them.
//!
//! A selector is a source, such as `json.kvs.0.value`, followed by [filters](Filter). One that matches nothing yields null.

use super::{ServerResponse, plain};
use crate::described::filter::{self, Filter};
use crate::described::grpc;
use crate::described::template::{Check, Resolver, Template, fill_all};
use serde::de::{self, Deserialize, Deserializer};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;
use std::str::FromStr;

/// The sources that a dot and an argument follow.
const SOURCES_WITH_ARGUMENT: [&str; 6] = ["json", "field", "word", "metric", "header", "message"];

#[derive(Clone, Debug, PartialEq)]
pub struct Selector {
    /// The selector as written in the description.
    expression: String,
    source: Source,
    filters: Vec<Filter>,
}

#[derive(Clone, Debug, PartialEq)]
enum Source {
    Status,
    Text,
    /// The first word of a Redis error, or the name of a gRPC status.
    Error,
    Json(Vec<Template>),
    /// The rest of the line that begins with this name.
    Field(Template),
    Word(usize),
    Header(Template),
    /// The sum of the samples that have these labels.
    Metric(String, Vec<(String, Template)>),
    /// A path of field numbers in a gRPC response.
    Message(Vec<grpc::wire::Step>),
}

impl Selector {
    /// Returns whether a name in braces can only be meant as a selector.
    pub(in crate::described) fn has_argument(name: &str) -> bool {
        let source = name.split_once('.').map(|(source, _)| source);
        source.is_some_and(|source| SOURCES_WITH_ARGUMENT.contains(&source))
    }

    /// Validates the placeholders in the selector.
    pub fn check(&self, known: Check<'_>) -> Result<(), String> {
        let templates = match &self.source {
            Source::Json(steps) => Vec::from_iter(steps),
            Source::Field(name) | Source::Header(name) => vec![name],
            Source::Metric(_, labels) => labels.iter().map(|(_, value)| value).collect(),
            _ => Vec::new(),
        };
        templates.into_iter().try_for_each(|text| text.check(known))
    }

    /// Returns whether it selects a part that only responses over HTTP and gRPC have.
    pub(in crate::described) fn needs_http(&self) -> bool {
        matches!(self.source, Source::Status | Source::Header(_))
    }

    pub(in crate::described) fn needs_grpc(&self) -> bool {
        matches!(self.source, Source::Message(_))
    }

    /// Returns the selected value, or null if there is none. Fails if a filter cannot decode it.
    pub fn read(&self, response: &ServerResponse, names: &dyn Resolver) -> Result<Value, String> {
        let means_absent = |status| self.filters.contains(&Filter::AbsentAt(status));
        let found = if response.status.is_some_and(means_absent) {
            Value::Null
        } else {
            self.source.read(response, names)?
        };
        let mut filters = self.filters.iter();
        filters.try_fold(found, |value, filter| filter.apply(value))
    }

    /// Returns the selected value as a string.
    pub fn text(&self, response: &ServerResponse, names: &dyn Resolver) -> Option<String> {
        plain(&self.read(response, names).ok()?).map(Cow::into_owned)
    }

    /// Returns the selected value as an integer.
    pub fn number(&self, response: &ServerResponse, names: &dyn Resolver) -> Option<u64> {
        let value = self.read(response, names).ok()?;
        value
            .as_u64()
            .or_else(|| value.as_f64().map(|number| number as u64))
            .or_else(|| value.as_str()?.trim().parse().ok())
    }
}

impl Source {
    fn read(&self, response: &ServerResponse, names: &dyn Resolver) -> Result<Value, String> {
        let text = &response.text;
        Ok(match self {
            Self::Status => response.status.into(),
            Self::Text => text.as_str().into(),
            Self::Error => {
                let first_word = |error: &str| {
                    error
                        .split_whitespace()
                        .next()
                        .unwrap_or_default()
                        .to_owned()
                };
                response.error.as_deref().map(first_word).into()
            }
            Self::Json(path) => {
                let path = fill_all(path, names)?;
                response.json().map(|json| walk(json, &path)).into()
            }
            Self::Field(name) => field(text, &name.fill(names)?).into(),
            Self::Word(position) => text.split_whitespace().nth(*position).into(),
            Self::Header(name) => {
                let value = response.headers.get(name.fill(names)?);
                value.and_then(|value| value.to_str().ok()).into()
            }
            Self::Metric(name, labels) if labels.is_empty() => {
                let sums = response.metrics.get_or_init(|| metric_sums(text));
                sums.get(name).copied().map(metric_value).into()
            }
            Self::Metric(name, labels) => {
                let pair = |(label, value): &(String, Template)| {
                    Ok::<_, String>(format!("{label}=\"{}\"", value.fill(names)?))
                };
                let pairs = Result::<Vec<_>, _>::from_iter(labels.iter().map(pair))?;
                labelled_sum(text, name, &pairs).map(metric_value).into()
            }
            Self::Message(path) => grpc::wire::select(&response.message, path)?,
        })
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

/// Returns the rest of the line `name: ...`, `name=...` or `name ...`. The last form comes second, because a line of prose may
/// begin with the name too.
fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let rests = || {
        text.lines()
            .filter_map(|line| line.trim().strip_prefix(name))
    };
    let after_sign = rests().find_map(|rest| rest.trim_start().strip_prefix([':', '=']));
    let after_space = || rests().find(|rest| rest.starts_with([' ', '\t']));
    after_sign.or_else(after_space).map(str::trim)
}

/// Returns the name, the labels and the value of each sample on a page of Prometheus metrics.
fn samples(text: &str) -> impl Iterator<Item = (&str, &str, f64)> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| {
        let (name, rest) = line.split_at(line.find(['{', ' ', '\t'])?);
        let (labels, value) = rest.rsplit_once('}').unwrap_or(("", rest));
        let value = value.split_whitespace().next()?.parse().ok()?;
        Some((name, labels.trim_start().trim_start_matches('{'), value))
    })
}

fn metric_sums(text: &str) -> HashMap<String, f64> {
    let mut sums = HashMap::new();
    for (name, _, value) in samples(text) {
        *sums.entry(name.to_owned()).or_default() += value;
    }
    sums
}

/// Returns the sum of the samples of a metric that have all of these pairs `label="value"`.
fn labelled_sum(text: &str, metric: &str, pairs: &[String]) -> Option<f64> {
    let has_pairs = |labels: &str| {
        let labels = filter::split(labels, ',');
        pairs.iter().all(|pair| labels.contains(&pair.as_str()))
    };
    let matching = samples(text).filter(|(name, labels, _)| *name == metric && has_pairs(labels));
    matching
        .map(|(.., value)| value)
        .reduce(|sum, value| sum + value)
}

/// Converts a metric, so that a count reads `5` and not `5.0`.
fn metric_value(number: f64) -> Value {
    let whole = number as i64;
    if whole as f64 == number {
        whole.into()
    } else {
        number.into()
    }
}

fn unquoted(text: &str) -> &str {
    text.strip_circumfix('"', '"').unwrap_or(text)
}

/// Parses `NAME` or `NAME{label="value",...}`.
fn parse_metric(argument: &str) -> Result<Source, String> {
    let Some((name, labels)) = argument.split_once('{') else {
        return Ok(Source::Metric(argument.to_owned(), Vec::new()));
    };
    let malformed = || "labels are written as in `metric.NAME{role=\"leader\"}`".to_owned();
    let parse_pair = |pair: &str| {
        let (label, value) = pair.split_once('=').ok_or_else(malformed)?;
        let label = label.trim();
        if label.ends_with('!') || value.starts_with('~') {
            return Err(malformed());
        }
        Ok((label.to_owned(), unquoted(value.trim()).parse()?))
    };
    let pairs = filter::split(labels.strip_suffix('}').ok_or_else(malformed)?, ',');
    let labels = Result::from_iter(pairs.into_iter().map(parse_pair))?;
    Ok(Source::Metric(name.to_owned(), labels))
}

impl FromStr for Source {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(match text.split_once('.').unwrap_or((text, "")) {
            ("status", "") => Self::Status,
            ("text", "") => Self::Text,
            ("error", "") => Self::Error,
            ("json", "") => Self::Json(Vec::new()),
            (_, "") => return Err(NOT_A_SELECTOR.into()),
            ("json", path) => {
                let steps = filter::split(path, '.').into_iter();
                Self::Json(Result::from_iter(steps.map(|step| unquoted(step).parse()))?)
            }
            ("field", name) => Self::Field(name.parse()?),
            ("header", name) => Self::Header(name.parse()?),
            ("word", position) => Self::Word(
                position
                    .parse()
                    .map_err(|_| "`word.` needs a position, counted from 0")?,
            ),
            ("metric", argument) => parse_metric(argument)?,
            ("message", path) => Self::Message(grpc::wire::parse_path(path)?),
            _ => return Err(NOT_A_SELECTOR.into()),
        })
    }
}

const NOT_A_SELECTOR: &str = "it is not a response selector; use status, text, error, json.PATH, field.NAME, word.POSITION, \
                              header.NAME, metric.NAME or message.NUMBERS";

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = filter::split(text, '|');
        let located = |problem: String| format!("`{text}`: {problem}");
        let filters = parts[1..].iter().map(|filter| filter.parse());
        Ok(Self {
            expression: text.to_owned(),
            source: parts[0].parse().map_err(located)?,
            filters: Result::from_iter(filters).map_err(located)?,
        })
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.expression)
    }
}

impl<'de> Deserialize<'de> for Selector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::described::template::Placeholder;
    use serde_json::json;

    fn read(response: &ServerResponse, selector: &str) -> Value {
        let key = |name: &Placeholder| (name.name == "key").then(|| "a.b".to_owned());
        let selector: Selector = selector.parse().unwrap();
        selector.read(response, &key).unwrap()
    }

    fn text(text: &str) -> ServerResponse {
        ServerResponse::of_text(Some(200), text.into())
    }

    #[test]
    fn parts_of_json_are_found_by_their_path() {
        let response = text(
            r#"{"kvs": [{"value": "NQ=="}, {"value": "Nw=="}], "header": {"id": "12"}, "a.b": ""}"#,
        );
        for (selector, expected) in [
            ("status", json!(200)),
            ("json.header.id", json!("12")),
            ("json.kvs.1.value|unbase64", json!("7")),
            ("json.kvs.*.value|unbase64", json!(["5", "7"])),
            ("json.kvs.2.value|unbase64", Value::Null),
            ("json.kvs.value=Nw==.value", json!("Nw==")),
            ("json.kvs.value=x.value", Value::Null),
            ("json.{key}", json!("")),
            ("json.\"a.b\"", json!("")),
            ("json.{key}|non-empty", Value::Null),
            ("json.header.id|non-empty|base64", json!("MTI=")),
            ("json.header|without=id", json!({})),
        ] {
            assert_eq!(read(&response, selector), expected, "{selector}");
        }
        let selector: Selector = "json.header.id|unbase64".parse().unwrap();
        let error = selector.read(&response, &|_: &Placeholder| None);
        assert!(error.unwrap_err().contains("base64"));
    }

    #[test]
    fn fields_are_removed_at_any_depth() {
        let response = text(r#"[{"Name": "a", "Hash": 1, "Meta": {"Time": 2, "Size": 3}}]"#);
        assert_eq!(
            read(&response, "json|without=Hash,Time"),
            json!([{"Name": "a", "Meta": {"Size": 3}}])
        );
    }

    #[test]
    fn lines_and_words_are_found_by_name_and_position() {
        let response = text(
            "VALUE 1\r\nrole of this server\nrole:master\nMode: leader\nzk_state\tfollower\nzk_states 2",
        );
        for (selector, expected) in [
            ("field.role", json!("master")),
            ("field.Mode", json!("leader")),
            ("field.zk_state", json!("follower")),
            ("field.VALUE", json!("1")),
            ("field.zk", Value::Null),
            ("word.1", json!("1")),
            ("word.99", Value::Null),
        ] {
            assert_eq!(read(&response, selector), expected, "{selector}");
        }
        assert_eq!(read(&text("1 2,3"), "text|words"), json!(["1", "2", "3"]));
    }

    #[test]
    fn a_metric_is_the_sum_of_the_samples_with_the_given_labels() {
        let response = text(
            "# HELP sent images\nsent{to=\"a.b\",kind=\"x,y\"} 2\nsent{to=\"b\",kind=\"x,y\"} 3\nsent{not_to=\"b\"} 0.5\nsent_all 9\nup 1 17",
        );
        for (selector, expected) in [
            ("metric.sent", json!(5.5)),
            ("metric.up", json!(1)),
            ("metric.down", Value::Null),
            ("metric.sent{to=\"b\"}", json!(3)),
            ("metric.sent{to=\"{key}\"}", json!(2)),
            ("metric.sent{kind=\"x,y\"}", json!(5)),
            ("metric.sent{kind=\"x,y\", to=b}", json!(3)),
            ("metric.sent{to=\"c\"}|or-zero", json!(0)),
        ] {
            assert_eq!(read(&response, selector), expected, "{selector}");
        }
    }

    #[test]
    fn the_case_of_a_header_is_ignored() {
        let mut response = text("");
        response.headers.insert("etag", "\"7\"".parse().unwrap());
        assert_eq!(read(&response, "header.ETag"), "\"7\"");
        assert_eq!(read(&response, "header.Date"), Value::Null);
    }

    #[test]
    fn a_status_can_mean_that_the_value_is_absent() {
        let response = |status| ServerResponse::of_text(Some(status), "not found".into());
        let selector = "text|absent=404|words";
        assert_eq!(read(&response(404), selector), Value::Null);
        assert_eq!(read(&response(200), selector), json!(["not", "found"]));
    }

    #[test]
    fn an_invalid_selector_is_rejected_with_the_valid_forms() {
        for (selector, expected) in [
            ("body.value", "json.PATH"),
            ("text|base46", "known: base64, unbase64"),
            ("text|absent=gone", "HTTP status"),
            ("word.last", "counted from 0"),
            ("metric.a{b!=\"c\"}", "labels are written"),
            ("message.value", "field number"),
        ] {
            let error = selector.parse::<Selector>().unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
