//! The fields of a record, and the names under which programs write them.

use crate::formats::datum::Datum;
use crate::formats::line::FieldError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    Process,
    Type,
    F,
    Key,
    Value,
    Result,
    Error,
    Mismatch,
    Call,
    Return,
    /// The time of a nemesis event.
    Time,
}

const FIELD_COUNT: usize = Field::Time as usize + 1;

/// The endings that the name of a time may have, each with its unit in nanoseconds.
const TIME_SUFFIXES: [(&str, u64); 7] = [
    ("", 1),
    ("time", 1),
    ("at", 1),
    ("ts", 1),
    ("ns", 1),
    ("us", 1_000),
    ("ms", 1_000_000),
];

impl Field {
    pub fn name(self) -> &'static str {
        match self {
            Field::Process => "process",
            Field::Type => "type",
            Field::F => "f",
            Field::Key => "key",
            Field::Value => "value",
            Field::Result => "result",
            Field::Error => "error",
            Field::Mismatch => "mismatch",
            Field::Call => "call",
            Field::Return => "return",
            Field::Time => "time",
        }
    }

    /// Returns the field with this name and, for a time, its unit in nanoseconds.
    pub fn from_name(name: &str) -> Option<(Self, u64)> {
        let name = plain(name);
        let field = match &*name {
            "process" | "client" | "clientid" | "thread" | "worker" => Field::Process,
            "type" => Field::Type,
            "f" | "op" | "operation" => Field::F,
            "key" => Field::Key,
            "value" | "input" => Field::Value,
            "result" | "output" => Field::Result,
            "error" | "err" => Field::Error,
            "mismatch" => Field::Mismatch,
            "time" => Field::Time,
            _ => {
                return TIME_SUFFIXES.iter().find_map(|(suffix, unit_ns)| {
                    let stem = name.strip_suffix(suffix)?;
                    match stem.strip_suffix("time").unwrap_or(stem) {
                        "call" | "start" | "begin" | "invoke" | "invoked" => {
                            Some((Field::Call, *unit_ns))
                        }
                        "return" | "end" | "finish" | "complete" | "completed" => {
                            Some((Field::Return, *unit_ns))
                        }
                        _ => None,
                    }
                });
            }
        };
        Some((field, 1))
    }
}

/// Returns a name without case and punctuation, so that `ClientId` equals `client_id`.
pub fn plain(name: &str) -> String {
    let letters = name.chars().filter(char::is_ascii_alphanumeric);
    letters.map(|letter| letter.to_ascii_lowercase()).collect()
}

/// The fields of one record.
pub struct Fields<'t> {
    /// The value of each field, with its unit if it is a time.
    known: [Option<(Datum<'t>, u64)>; FIELD_COUNT],
    pub unknown: Vec<(&'t str, Datum<'t>)>,
}

impl<'t> Fields<'t> {
    pub fn new(record: Datum<'t>) -> Result<Self, FieldError> {
        if !matches!(record, Datum::Map(_)) {
            let problem = format!("an operation must be a map, not {record}");
            return Err(FieldError::new("", problem));
        }
        let mut fields = Self {
            known: [None; FIELD_COUNT],
            unknown: Vec::new(),
        };
        for (name, value) in record.entries() {
            let Some((field, unit_ns)) = Field::from_name(name) else {
                fields.unknown.push((name, value));
                continue;
            };
            if fields.known[field as usize]
                .replace((value, unit_ns))
                .is_some()
            {
                let problem = format!(
                    "two fields stand for \"{}\"; remove {name:?} or the other",
                    field.name()
                );
                return Err(FieldError::new(field.name(), problem));
            }
        }
        Ok(fields)
    }

    /// Returns a field, which may be nil.
    pub fn get(&self, field: Field) -> Option<Datum<'t>> {
        self.known[field as usize].map(|(value, _)| value)
    }

    pub fn non_nil(&self, field: Field) -> Option<Datum<'t>> {
        self.get(field).filter(|value| !matches!(value, Datum::Nil))
    }

    pub fn unknown_names(&self) -> Vec<&'t str> {
        self.unknown.iter().map(|(name, _)| *name).collect()
    }

    pub fn missing(&self, field: Field) -> FieldError {
        FieldError::missing(field.name(), &self.unknown_names())
    }

    /// Returns a time in nanoseconds, which saturates.
    pub fn time(&self, field: Field) -> Result<Option<i64>, FieldError> {
        match self.known[field as usize] {
            None | Some((Datum::Nil, _)) => Ok(None),
            Some((Datum::Int(time), unit_ns)) => {
                Ok(Some(time.saturating_mul(unit_ns.cast_signed())))
            }
            Some((Datum::Word(digits), _)) if digits.parse::<u64>().is_ok() => Ok(Some(i64::MAX)),
            Some((other, _)) => Err(FieldError::expected(
                field.name(),
                "an integer, in nanoseconds",
                other,
            )),
        }
    }
}
