//! Reads a log line that is a JSON object by its level, its message and its error.

use super::Severity;
use serde_json::{Map, Value};

/// The usual names of these fields, the preferred one first. Letter case and a leading `@` are ignored.
const LEVEL_KEYS: [&str; 6] = ["level", "severity", "lvl", "levelname", "log.level", "s"];
const MESSAGE_KEYS: [&str; 3] = ["msg", "message", "event"];
const ERROR_KEYS: [&str; 4] = ["error", "err", "exception", "reason"];
/// Objects in which some libraries nest these fields.
const NESTED_KEYS: [&str; 2] = ["fields", "attr"];

pub(super) struct Record {
    pub severity: Option<Severity>,
    /// The message, followed by the error if there is one.
    pub text: String,
}

impl Record {
    /// Returns `None` unless the line is an object with a message.
    pub fn parse(line: &str) -> Option<Self> {
        let line =
            Some(line.trim_start_matches('\u{feff}')).filter(|line| line.starts_with('{'))?;
        let object: Map<String, Value> = serde_json::from_str(line).ok()?;
        let nested = find(&object, &NESTED_KEYS).and_then(Value::as_object);
        let field = |keys| find(&object, keys).or_else(|| find(nested?, keys));
        let mut text = field(&MESSAGE_KEYS)?.as_str()?.to_owned();
        match field(&ERROR_KEYS) {
            None | Some(Value::Null) => {}
            Some(Value::String(error)) => text += &format!(": {error}"),
            Some(error) => text += &format!(": {error}"),
        }
        Some(Self {
            severity: find(&object, &LEVEL_KEYS).and_then(severity),
            text: Vec::from_iter(text.split_whitespace()).join(" "),
        })
    }
}

fn find<'o>(object: &'o Map<String, Value>, keys: &[&str]) -> Option<&'o Value> {
    keys.iter().find_map(|key| {
        let is_key = |name: &str| name.trim_start_matches('@').eq_ignore_ascii_case(key);
        object
            .iter()
            .find_map(|(name, value)| is_key(name).then_some(value))
    })
}

fn severity(level: &Value) -> Option<Severity> {
    // The numbers of Bunyan and pino.
    if let Some(number) = level.as_u64() {
        return Some(match number {
            ..40 => Severity::Normal,
            40..50 => Severity::Warning,
            50..60 => Severity::Error,
            60.. => Severity::Crash,
        });
    }
    match level.as_str()?.to_lowercase().as_str() {
        "i" | "d" | "d1" | "d2" | "d3" | "d4" | "d5" | "notice" | "log" => Some(Severity::Normal),
        "w" => Some(Severity::Warning),
        "e" => Some(Severity::Error),
        "f" | "crit" | "critical" | "dpanic" => Some(Severity::Crash),
        word => super::level(word),
    }
}
