//! Interprets the `Input` and `Output` of a `porcupine.Operation`, as Go's `encoding/json` writes them.
//!
//! Only the program's own model knows what they mean. The shapes of the well-known models are recognized, and anything else is
//! refused:
//!
//! | `Input` | `Op` | source |
//! |---|---|---|
//! | `Op`, `Key`, `Value` | 0 get, 1 put, 2 append | `kvModel` in Porcupine's tests; MIT's 6.5840 |
//! | the same with `Version` | 0 get, 1 put | MIT's 6.5840, `models1/kv.go` |
//! | `Op`, `Value` | `false` put, `true` get | `registerModel` in Porcupine's tests |
//! | `Op`, `Arg1`, `Arg2` | 0 read, 1 write, 2 cas | `etcdModel` in Porcupine's tests |
//! | `Op`, `Key`, `Value`, `From`, `To` | the name of the operation | |

use super::fields::{Field, Fields, plain};
use super::versions::Versioned;
use super::{Action, Outcome, is_acknowledgement, is_zero};
use crate::formats::datum::{Datum, Notation};
use crate::formats::line::FieldError;
use crate::formats::operations;

const REMEDY: &str =
    "write \"f\", \"key\" and \"value\" in place of Input and Output (docs/histories.md)";

#[derive(Default)]
struct Input<'t> {
    op: Option<Datum<'t>>,
    key: Option<Datum<'t>>,
    value: Option<Datum<'t>>,
    from: Option<Datum<'t>>,
    to: Option<Datum<'t>>,
    version: Option<Datum<'t>>,
    /// Whether `from` and `to` are called `Arg1` and `Arg2`.
    has_numbered_arguments: bool,
}

#[derive(Default)]
struct Output<'t> {
    value: Option<Datum<'t>>,
    version: Option<Datum<'t>>,
    error: Option<&'t str>,
    ok: Option<bool>,
    exists: Option<bool>,
    unknown: Option<bool>,
}

fn refuse(field: &'static str, problem: impl std::fmt::Display) -> FieldError {
    FieldError::new(
        field,
        format!("cannot interpret {field}: {problem}; {REMEDY}"),
    )
}

/// Returns whether the input is that of Porcupine's register, which begins as 0.
pub fn is_register_input(fields: &Fields<'_>) -> bool {
    let input = fields
        .get(Field::Value)
        .and_then(|input| Input::new(input).ok());
    input.and_then(|input| input.op?.boolean()).is_some()
}

/// Interprets a record. `outcome` is what its other fields state.
pub fn action(
    fields: &Fields<'_>,
    outcome: Outcome,
    notation: Notation,
) -> Result<Action, FieldError> {
    let input = Input::new(fields.get(Field::Value).unwrap_or(Datum::Nil))?;
    let f = input.operation()?;
    let output = match fields.non_nil(Field::Result) {
        Some(output) if outcome == Outcome::Ok => Output::new(output)?,
        _ => Output::default(),
    };
    let key = input.key.or(fields.non_nil(Field::Key));
    // In a key-value store, Go has no other way to write a missing value.
    let text = |value: Datum<'_>| match value {
        Datum::Text("") if key.is_some() => Datum::Nil.to_text(notation),
        value => value.to_text(notation),
    };
    let mut action = Action {
        f: f.to_owned(),
        key: key.map(|key| key.to_text(notation)),
        outcome,
        ..Action::default()
    };
    let is_missing = output.error == Some("ErrNoKey") && (f == "read" || input.version.is_some());
    let is_mismatch = output.error == Some("ErrVersion") && input.version.is_some();
    if output.unknown == Some(true) || (output.error.is_some() && !is_missing && !is_mismatch) {
        action.outcome = Outcome::Info;
        action.error = output.error.map(str::to_owned);
    }
    if input.version.is_some() {
        return versioned(action, &input, &output);
    }
    let has_succeeded = action.outcome == Outcome::Ok;
    // Beside `Unknown`, as in the model of etcd, `Ok` is only the result of a cas.
    if has_succeeded && f != "cas" && output.ok == Some(false) && output.unknown.is_none() {
        return Err(refuse(
            "Output",
            format!("Ok is false, which does not say whether the {f} took effect"),
        ));
    }
    match f {
        "read" if !has_succeeded || is_missing || output.exists == Some(false) => {}
        "read" => {
            let value = output
                .value
                .ok_or_else(|| refuse("Output", "a read has no Value"))?;
            action.result = Some(text(value));
        }
        "delete" => {}
        "cas" => {
            let (Some(from), Some(to)) = (input.from, input.to.or(input.value)) else {
                return Err(refuse("Input", "a cas has no From and To"));
            };
            action.argument = Some(format!("[{},{}]", text(from), text(to)));
            match output.ok.or(output.value.and_then(Datum::boolean)) {
                _ if !has_succeeded => {}
                Some(true) => {}
                Some(false) => action.outcome = Outcome::Mismatch,
                None => return Err(refuse("Output", "a cas has no Ok")),
            }
        }
        _ => {
            let value = input
                .written()
                .ok_or_else(|| refuse("Input", format!("a {f} has no Value")))?;
            let is_result =
                |result: &Datum<'_>| has_succeeded && !is_acknowledgement(*result, value);
            if let Some(result) = output.value.filter(is_result) {
                return Err(refuse(
                    "Output",
                    format!("a {f} returns nothing, but this one returned {result}"),
                ));
            }
            action.argument = Some(text(value));
        }
    }
    Ok(action)
}

/// Completes the action of a store in which a put names the version that it replaces.
fn versioned(
    mut action: Action,
    input: &Input<'_>,
    output: &Output<'_>,
) -> Result<Action, FieldError> {
    let state = |field, value: Option<Datum<'_>>, version: Option<Datum<'_>>| match (value, version)
    {
        (Some(Datum::Text(value)), Some(Datum::Int(version @ 0..))) => {
            Ok((value.to_owned(), version.cast_unsigned()))
        }
        _ => Err(refuse(
            field,
            "it needs a string as Value and a number as Version",
        )),
    };
    let versioned = match &*action.f {
        // This is the response to a put too, if it names a version of a key that has none.
        _ if output.error == Some("ErrNoKey") => None,
        "read" if action.outcome != Outcome::Ok => None,
        "read" => {
            let (value, version) = state("Output", output.value, output.version)?;
            Some(Versioned::Get { value, version })
        }
        "write" => {
            let (value, version) = state("Input", input.value, input.version)?;
            if output.error == Some("ErrVersion") {
                action.outcome = Outcome::Mismatch;
            }
            Some(Versioned::Put { value, version })
        }
        f => {
            return Err(refuse(
                "Input",
                format!("a {f} has a Version, which only get and put may have"),
            ));
        }
    };
    action.f = match versioned {
        Some(Versioned::Put { .. }) => "cas",
        _ => "read",
    }
    .to_owned();
    action.versioned = versioned.map(Box::new);
    Ok(action)
}

impl<'t> Input<'t> {
    fn new(datum: Datum<'t>) -> Result<Self, FieldError> {
        if !matches!(datum, Datum::Map(_)) {
            return Err(refuse("Input", "it is not a map with the field Op"));
        }
        let mut input = Self::default();
        for (name, value) in datum.entries() {
            let plain_name = plain(name);
            input.has_numbered_arguments |= plain_name.starts_with("arg");
            let field = match &*plain_name {
                "op" | "f" | "operation" | "type" | "kind" => &mut input.op,
                "key" => &mut input.key,
                "value" | "val" => &mut input.value,
                "arg1" | "from" | "old" | "expected" => &mut input.from,
                "arg2" | "to" | "new" => &mut input.to,
                "version" => &mut input.version,
                _ => {
                    return Err(refuse(
                        "Input",
                        format!("the meaning of its field {name:?} is unknown"),
                    ));
                }
            };
            if field.replace(value).is_some() {
                return Err(refuse(
                    "Input",
                    format!("its field {name:?} repeats another"),
                ));
            }
        }
        Ok(input)
    }

    /// Returns the value that a write or an append stores.
    fn written(&self) -> Option<Datum<'t>> {
        if self.has_numbered_arguments {
            self.from
        } else {
            self.value
        }
    }

    /// Returns the name of the operation.
    fn operation(&self) -> Result<&'static str, FieldError> {
        let Some(op) = self.op else {
            let problem = "cannot interpret Input: it has no field Op; Go writes only the fields whose names begin with a capital";
            return Err(FieldError::new("Input", problem));
        };
        let is_key_value = self.key.is_some() && self.from.is_none() && self.to.is_none();
        let has_argument = self.written().is_some_and(|value| !is_zero(value));
        let has_suffix = has_argument && matches!(self.value, Some(Datum::Text(_)));
        // A program that numbers its operations differently is noticed by a get that has an argument, or an append that has none.
        let f = match (op, op.boolean()) {
            (Datum::Int(0), _)
                if (is_key_value || self.has_numbered_arguments) && !has_argument =>
            {
                Some("read")
            }
            (Datum::Int(1), _) if is_key_value || self.has_numbered_arguments => Some("write"),
            (Datum::Int(2), _) if self.has_numbered_arguments => Some("cas"),
            (Datum::Int(2), _) if is_key_value && has_suffix => Some("append"),
            (_, Some(true)) if !has_argument => Some("read"),
            (_, Some(false)) => Some("write"),
            (_, Some(true)) | (Datum::Int(_), _) => None,
            _ => {
                let word = op.word().unwrap_or_default().to_lowercase();
                let name = operations::name(Datum::Text(&word)).ok();
                name.filter(|name| {
                    ["read", "write", "delete", "cas"].contains(name)
                        || (*name == "append" && has_suffix)
                })
            }
        };
        f.ok_or_else(|| {
            let problem = format!(
                "cannot interpret Input: with these fields, the meaning of Op {op} is unknown; write Op as a name \
                 (get, put, append, delete or cas), or {REMEDY}"
            );
            FieldError::new("Input", problem)
        })
    }
}

impl<'t> Output<'t> {
    fn new(datum: Datum<'t>) -> Result<Self, FieldError> {
        let mut output = Self::default();
        if !matches!(datum, Datum::Map(_)) {
            output.value = Some(datum);
        }
        for (name, value) in datum.entries() {
            match (&*plain(name), value.boolean()) {
                ("value" | "val", _) => output.value = Some(value),
                ("version", _) => output.version = Some(value),
                ("err" | "error", _) if is_zero(value) => {}
                ("err" | "error", _) => {
                    // Go writes most values of the type `error` as `{}`.
                    let error = value.word().unwrap_or("error");
                    output.error = (!error.eq_ignore_ascii_case("ok")).then_some(error);
                }
                ("ok", flag @ Some(_)) => output.ok = flag,
                ("exists" | "found", flag @ Some(_)) => output.exists = flag,
                ("unknown", flag @ Some(_)) => output.unknown = flag,
                _ => {
                    return Err(refuse(
                        "Output",
                        format!("the meaning of its field {name:?} is unknown"),
                    ));
                }
            }
        }
        Ok(output)
    }
}
