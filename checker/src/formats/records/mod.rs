//! Reads files with one record for each operation, which has the times of its call and its return.
//!
//! The order of the records means nothing, so they are collected first and then passed to the [`Assembler`] as events in the order
//! of their times. As in Porcupine, an operation lasts for a closed interval: two operations that touch overlap.
//!
//! | module | purpose |
//! |---|---|
//! | `fields` | finds the fields of a record under their various names |
//! | `flat` | interprets records with `f`, `key` and `value` |
//! | `porcupine` | interprets the `Input` and `Output` of a `porcupine.Operation` |
//! | `versions` | turns the versioned puts of MIT's 6.5840 into cas operations |
//! | `replay` | orders the events and assigns their processes |

pub mod fields;
mod flat;
mod porcupine;
mod replay;
mod versions;

use super::assemble::Assembler;
use super::datum::{Datum, Notation};
use super::line::{Actor, FieldError};
use super::markers::is_marker;
use crate::history::unknown_fields::likely_match;
use fields::{Field, Fields};
use versions::Versioned;

/// The records of a file.
pub struct Records {
    notation: Notation,
    records: Vec<Record>,
    /// Approximate size of `records`.
    bytes: usize,
    /// Whether some input was that of Porcupine's register model.
    has_register_inputs: bool,
}

struct Record {
    /// The line and the column at which the record begins.
    position: (u64, usize),
    client: Client,
    call: u64,
    /// `None` if the operation never returned.
    returned: Option<u64>,
    action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Client {
    Number(u64),
    Name(String),
    Nemesis,
}

/// What an operation did. The values are texts in the notation of the file, and `None` is nil.
#[derive(Default)]
struct Action {
    f: String,
    key: Option<String>,
    argument: Option<String>,
    result: Option<String>,
    outcome: Outcome,
    error: Option<String>,
    /// If it is set, it replaces `argument` and `result` once all records are known.
    versioned: Option<Box<Versioned>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Outcome {
    #[default]
    Ok,
    Fail,
    /// A cas compared and found another value.
    Mismatch,
    Info,
}

/// Returns whether a file whose first operation is `event` consists of records.
pub fn is_record(event: Datum<'_>) -> bool {
    let field = |wanted: Field| {
        let is_wanted =
            |name: &str| Field::from_name(name).is_some_and(|(field, _)| field == wanted);
        event
            .entries()
            .find(|(name, _)| is_wanted(name))
            .map(|(_, value)| value)
    };
    let has_input =
        matches!(field(Field::Value), Some(Datum::Map(_))) && event.get("Input").is_some();
    let is_invocation = field(Field::Type).and_then(Datum::word) == Some("invoke");
    let process = field(Field::Process).and_then(Datum::word);
    let is_nemesis = process.is_some_and(|name| Actor::from_name(name) == Actor::Nemesis);
    (field(Field::Call).is_some() || has_input)
        && !is_invocation
        && !is_nemesis
        && !is_marker(event)
}

impl Records {
    pub fn new(notation: Notation) -> Self {
        Self {
            notation,
            records: Vec::new(),
            bytes: 0,
            has_register_inputs: false,
        }
    }

    /// Returns the line of the last record, or `None` if the file has events instead.
    #[inline]
    pub fn last_line(&self) -> Option<u64> {
        self.records.last().map(|record| record.position.0)
    }

    /// Adds the record at `position`. `assembler` collects the notes.
    pub fn add(
        &mut self,
        record: Datum<'_>,
        position: (u64, usize),
        assembler: &mut Assembler,
    ) -> Result<(), FieldError> {
        let fields = Fields::new(record)?;
        let record = match self.parse(&fields, position) {
            Err(_) if is_marker(record) => {
                assembler.unread.skip(position.0);
                return Ok(());
            }
            parsed => parsed?,
        };
        assembler.unread.fields(&fields.unknown_names(), position.0);
        let Action {
            key,
            argument,
            result,
            ..
        } = &record.action;
        let texts = [key, argument, result].into_iter().flatten();
        self.bytes += size_of::<Record>() + texts.map(String::len).sum::<usize>();
        self.records.push(record);
        if (assembler.outlet.as_ref()).is_some_and(|outlet| self.bytes > outlet.memory) {
            let problem = "the operations exceed the memory limit, and none can be checked before all are sorted by time: \
                raise the limit, or write an event for each call and each return";
            return Err(FieldError::new("", problem));
        }
        Ok(())
    }

    fn parse(&mut self, fields: &Fields<'_>, position: (u64, usize)) -> Result<Record, FieldError> {
        let is_porcupine = fields.get(Field::F).is_none() && fields.get(Field::Value).is_some();
        let client = match fields.non_nil(Field::Process) {
            // Porcupine needs the client only for its diagram.
            None if is_porcupine => Client::Number(0),
            None => return Err(fields.missing(Field::Process)),
            Some(process) => match Actor::from_datum(process)? {
                Actor::Process(number) => Client::Number(number),
                Actor::Named(name) => Client::Name(name.to_owned()),
                Actor::Nemesis => Client::Nemesis,
            },
        };
        if client == Client::Nemesis {
            let time = fields.time(Field::Call)?.or(fields.time(Field::Time)?);
            let previous = self.records.last().map_or(0, |record| record.call);
            return Ok(Record {
                position,
                client,
                call: time.map_or(previous, |time| time.max(0).cast_unsigned()),
                returned: None,
                action: flat::fault(fields, self.notation),
            });
        }
        let (call, returned) = interval(fields)?;
        let mut outcome = flat::outcome(fields)?;
        if returned.is_none() && outcome == Outcome::Ok {
            outcome = Outcome::Info;
        }
        let mut action = if is_porcupine {
            self.has_register_inputs |= porcupine::is_register_input(fields);
            porcupine::action(fields, outcome, self.notation)?
        } else {
            flat::action(fields, outcome, self.notation)?
        };
        if action.outcome != Outcome::Ok {
            let error = flat::error(fields).map(Datum::to_plain_string);
            let unreturned = returned.is_none().then(|| "no-return".to_owned());
            action.error = action.error.or(error).or(unreturned);
        }
        Ok(Record {
            position,
            client,
            call,
            returned,
            action,
        })
    }
}

/// Returns the times of the call and of the return.
fn interval(fields: &Fields<'_>) -> Result<(u64, Option<u64>), FieldError> {
    let call = fields.time(Field::Call)?;
    let call = call.ok_or_else(|| fields.missing(Field::Call))?;
    if call < 0 {
        return Err(FieldError::expected(
            "call",
            "a time that is not negative",
            Datum::Int(call),
        ));
    }
    let unknown = fields.unknown_names();
    if fields.get(Field::Return).is_none() && likely_match("return", &unknown).is_some() {
        return Err(fields.missing(Field::Return));
    }
    let returned = match fields.time(Field::Return)? {
        // Go programs leave the field at 0, or write -1 or the largest integer.
        None | Some(..0 | i64::MAX) => None,
        Some(0) if call > 0 => None,
        Some(time) if time < call => {
            let problem = format!(
                "the operation returns at {time}, before its call at {call}; read both times from one monotonic clock"
            );
            return Err(FieldError::new("return", problem));
        }
        Some(time) => Some(time.cast_unsigned()),
    };
    Ok((call.cast_unsigned(), returned))
}

/// Returns whether a value is what Go writes for a field that was not set.
fn is_zero(value: Datum<'_>) -> bool {
    matches!(value, Datum::Nil | Datum::Int(0) | Datum::Text(""))
}

/// Returns whether the result of a write shows no more than that it succeeded.
fn is_acknowledgement(result: Datum<'_>, argument: Datum<'_>) -> bool {
    let says_ok = result
        .word()
        .is_some_and(|word| word.eq_ignore_ascii_case("ok"));
    is_zero(result)
        || says_ok
        || result.boolean() == Some(true)
        || result.to_value() == argument.to_value()
}
