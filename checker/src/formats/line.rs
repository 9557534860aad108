//! The fields of a raw event, independent of its notation.

use super::datum::Datum;
use super::operations;
use crate::checks::kafka::request::{REBALANCE_FIELD, REWIND_FIELD};
use crate::history::Header;
use crate::history::jsonl::VERSION;
use crate::history::unknown_fields;

/// The fields of an event, in their usual order.
pub const FIELDS: [&str; 8] = [
    "index", "time", "process", "type", "f", "key", "value", "error",
];

/// The values of [`FIELDS`].
pub type Fields<'t> = [Option<Datum<'t>>; FIELDS.len()];

/// An event as it appears in the file.
#[derive(Debug)]
pub struct Line<'t> {
    pub index: Option<u64>,
    pub time: Option<u64>,
    pub who: Actor<'t>,
    /// The event's type: `invoke`, `ok`, `fail` or `info` for a client.
    pub kind: &'t str,
    /// The operation's name. Nil means a transaction.
    pub f: Datum<'t>,
    pub key: Option<Datum<'t>>,
    pub value: Option<Datum<'t>>,
    pub error: Option<Datum<'t>>,
    /// Whether the event says that a cas compared and found another value.
    pub is_mismatch: bool,
    /// The names of unrecognized fields.
    pub unknown: Vec<&'t str>,
    /// The whole event, for the fields that only some workloads have.
    pub event: Option<Datum<'t>>,
}

/// The field that marks a read as made after the system had time to converge.
pub const FINAL_FIELD: &str = "final?";

/// Workload-specific fields, which are either read elsewhere or only control the test client.
const WORKLOAD_FIELDS: [&str; 6] = [
    FINAL_FIELD,
    REWIND_FIELD,
    REBALANCE_FIELD,
    "poll-ms",
    "unseen",
    "end-process?",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Actor<'t> {
    Process(u64),
    Nemesis,
    /// A process with any other name. It is a client if it invokes operations, and otherwise part of the nemesis.
    Named(&'t str),
}

impl<'t> Actor<'t> {
    pub fn from_name(name: &'t str) -> Self {
        let is_nemesis = |word: &[u8]| word.eq_ignore_ascii_case(b"nemesis");
        if name.as_bytes().windows("nemesis".len()).any(is_nemesis) {
            Actor::Nemesis
        } else {
            Actor::Named(name.strip_prefix(':').unwrap_or(name))
        }
    }

    #[inline(always)]
    pub fn from_datum(process: Datum<'t>) -> Result<Self, FieldError> {
        match (as_u64(process), process) {
            (Some(number), _) => Ok(Actor::Process(number)),
            (None, Datum::Word(name) | Datum::Text(name)) => Ok(Actor::from_name(name)),
            _ => Err(FieldError::expected(
                "process",
                "a non-negative integer or a name",
                process,
            )),
        }
    }
}

/// An error in a field of an event.
#[derive(Debug)]
pub struct FieldError {
    pub field: &'static str,
    pub problem: String,
}

impl FieldError {
    pub fn new(field: &'static str, problem: impl Into<String>) -> Self {
        Self {
            field,
            problem: problem.into(),
        }
    }

    pub fn expected(field: &'static str, what: &str, found: Datum<'_>) -> Self {
        let mut found = found.to_string();
        if let Some((cut, _)) = found.char_indices().nth(40) {
            found.truncate(cut);
            found.push_str("...");
        }
        Self::new(
            field,
            format!("field \"{field}\" is {found}; expected {what}"),
        )
    }

    /// Creates the error for a missing field, mentioning an unknown field that may be a misspelling of it.
    pub fn missing(field: &'static str, unknown: &[&str]) -> Self {
        let problem = match unknown_fields::likely_match(field, unknown) {
            Some(other) => {
                format!("field \"{field}\" is missing; found the unknown field {other:?} instead")
            }
            None => format!("field \"{field}\" is missing"),
        };
        Self::new(field, problem)
    }
}

impl<'t> Line<'t> {
    pub fn from_datum(event: Datum<'t>) -> Result<Self, FieldError> {
        let Datum::Map(mut parts) = event else {
            return Err(FieldError::new(
                "",
                format!("an event must be a map, not {event}"),
            ));
        };
        let mut fields = [None; FIELDS.len()];
        let mut unknown = Vec::new();
        let mut next = 0;
        let mut mismatch = None;
        while let (Some(name), Some(value)) = (parts.next(), parts.next()) {
            let Some(name) = name.word() else { continue };
            let mut candidates = (next..FIELDS.len()).chain(0..next);
            let Some(at) = candidates.find(|at| FIELDS[*at] == name) else {
                if name == "mismatch" {
                    mismatch = Some(value);
                } else if !WORKLOAD_FIELDS.contains(&name) {
                    unknown.push(name);
                }
                continue;
            };
            if fields[at].replace(value).is_some() {
                let field = FIELDS[at];
                return Err(FieldError::new(
                    field,
                    format!("field \"{field}\" appears twice"),
                ));
            }
            next = at + 1;
        }
        // A name that differs from a known field only in case is a typo.
        for name in &unknown {
            let known = FIELDS
                .iter()
                .position(|field| field.eq_ignore_ascii_case(name));
            if let Some(at) = known.filter(|at| fields[*at].is_none()) {
                let field = FIELDS[at];
                let problem = format!("unknown field {name:?}; did you mean \"{field}\"?");
                return Err(FieldError::new(field, problem));
            }
        }
        let mut line = Self::new(&fields, unknown)?;
        line.event = Some(event);
        line.is_mismatch = mismatch.map_or(Ok(false), is_mismatch)?;
        Ok(line)
    }

    /// Returns a field that is not one of [`FIELDS`].
    pub fn other(&self, field: &str) -> Option<Datum<'t>> {
        self.event?.get(field)
    }

    /// Returns whether a field that is not one of [`FIELDS`] is `true`.
    pub fn is_set(&self, field: &str) -> bool {
        self.other(field).and_then(Datum::boolean) == Some(true)
    }

    /// Builds an event from the values of [`FIELDS`] and the names of the unknown fields.
    #[inline(always)]
    pub fn new(fields: &Fields<'t>, unknown: Vec<&'t str>) -> Result<Self, FieldError> {
        let [index, time, process, kind, f, key, value, error] = *fields;
        let non_nil = |field: Option<Datum<'t>>| field.filter(|value| !matches!(value, Datum::Nil));
        let missing = |field| FieldError::missing(field, &unknown);
        let who = Actor::from_datum(non_nil(process).ok_or_else(|| missing("process"))?)?;
        let kind = match non_nil(kind) {
            None if is_fault(who, f) => Datum::Word("info"),
            kind => kind.ok_or_else(|| missing("type"))?,
        };
        let kind = kind.word().ok_or_else(|| unknown_kind(&kind.to_string()))?;
        let f = non_nil(f);
        let is_list = matches!(value, Some(Datum::List(_)));
        // An event without `f` is a transaction, unless the name seems to be in a misspelled field.
        if f.is_none() && who != Actor::Nemesis {
            let needs_name = matches!(kind, "invoke" | "ok");
            if unknown_fields::likely_match("f", &unknown).is_some() || (needs_name && !is_list) {
                return Err(missing("f"));
            }
        }
        Ok(Self {
            index: number("index", non_nil(index))?,
            time: number("time", non_nil(time))?,
            who,
            kind,
            f: f.unwrap_or(Datum::Nil),
            key: non_nil(key),
            value,
            error: non_nil(error),
            is_mismatch: false,
            unknown,
            event: None,
        })
    }
}

/// Returns whether an event without a type is one of the nemesis.
fn is_fault(who: Actor<'_>, f: Option<Datum<'_>>) -> bool {
    match who {
        Actor::Process(_) => false,
        Actor::Nemesis => true,
        Actor::Named(_) => f.is_some_and(|f| !operations::resembles_name(f)),
    }
}

/// Parses the field `mismatch`.
pub fn is_mismatch(value: Datum<'_>) -> Result<bool, FieldError> {
    match value {
        Datum::Nil => Ok(false),
        _ => (value.boolean())
            .ok_or_else(|| FieldError::expected("mismatch", "true or false", value)),
    }
}

/// Returns the value of `index` or `time`.
#[inline(always)]
fn number(field: &'static str, value: Option<Datum<'_>>) -> Result<Option<u64>, FieldError> {
    match value {
        None => Ok(None),
        // A negative time precedes the start of the run, and a negative index means that there is none.
        Some(Datum::Int(..0)) => Ok((field == "time").then_some(0)),
        Some(value) => match as_u64(value) {
            None => Err(FieldError::expected(field, "a non-negative integer", value)),
            number => Ok(number),
        },
    }
}

pub fn unknown_kind(kind: &str) -> FieldError {
    let problem = format!("unknown type {kind:?}; expected invoke, ok, fail or info");
    FieldError::new("type", problem)
}

#[inline]
fn as_u64(datum: Datum<'_>) -> Option<u64> {
    match datum {
        Datum::Int(number) => u64::try_from(number).ok(),
        Datum::Word(digits) => digits.strip_suffix('N').unwrap_or(digits).parse().ok(),
        _ => None,
    }
}

/// Parses a header and returns it with the names of its unknown fields. Returns `None` if `event` is not a header.
pub fn header<'t>(event: Datum<'t>) -> Option<Result<(Header, Vec<&'t str>), FieldError>> {
    let version = event.get("version")?;
    if event.get("type").is_some() {
        return None;
    }
    let text = |name: &str| {
        event
            .get(name)
            .map(Datum::to_plain_string)
            .unwrap_or_default()
    };
    let number = as_u64(version).and_then(|version| u32::try_from(version).ok());
    Some(match number {
        Some(version) if version <= VERSION => {
            let header = Header {
                version,
                workload: text("workload"),
                model: text("model"),
            };
            let known = |name: &&str| ["version", "workload", "model"].contains(name);
            let unknown = event.names().filter(|name| !known(name)).collect();
            Ok((header, unknown))
        }
        _ => Err(FieldError::new(
            "version",
            format!("format version {version}; this program reads up to version {VERSION}"),
        )),
    })
}
