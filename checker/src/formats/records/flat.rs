//! Interprets records that have the fields of an event, such as `{"process":0,"f":"write","value":1,"call":10,"return":20}`.

use super::fields::{Field, Fields, plain};
use super::{Action, Outcome, is_acknowledgement, is_zero};
use crate::formats::datum::{Datum, Notation};
use crate::formats::line::{FieldError, is_mismatch};
use crate::formats::operations::{self, is_steps, needs_value};

/// Returns the error of a record. Go writes the empty string if there was none.
pub fn error<'t>(fields: &Fields<'t>) -> Option<Datum<'t>> {
    let is_ok = |word: &str| word.eq_ignore_ascii_case("ok");
    let error = fields.get(Field::Error)?;
    let is_none =
        is_zero(error) || error.boolean() == Some(false) || error.word().is_some_and(is_ok);
    (!is_none).then_some(error)
}

/// Returns the outcome that the fields of a record state.
pub fn outcome(fields: &Fields<'_>) -> Result<Outcome, FieldError> {
    let kind = fields.non_nil(Field::Type);
    let found_other = fields.get(Field::Mismatch).map(is_mismatch).transpose()? == Some(true);
    match (kind, kind.and_then(Datum::word)) {
        (None, _) | (_, Some("fail")) if found_other => Ok(Outcome::Mismatch),
        (Some(kind), _) if found_other => Err(FieldError::expected(
            "type",
            "fail, since it is a mismatch",
            kind,
        )),
        (_, Some("ok")) => Ok(Outcome::Ok),
        (_, Some("fail")) => Ok(Outcome::Fail),
        (_, Some("info")) => Ok(Outcome::Info),
        (Some(kind), _) => {
            let what = "ok, fail or info in a file with one record for each operation";
            Err(FieldError::expected("type", what, kind))
        }
        // An error does not say whether the operation took effect.
        (None, _) if error(fields).is_some() => Ok(Outcome::Info),
        (None, _) => match fields
            .unknown
            .iter()
            .find(|(name, value)| may_deny_success(name, *value))
        {
            None => Ok(Outcome::Ok),
            Some((name, value)) => Err(FieldError::new(
                "",
                format!(
                    "field {name:?} is {value}, which does not say whether the operation took effect; \
                     add \"type\": ok, fail if it had no effect, or info if that is unknown"
                ),
            )),
        },
    }
}

/// Returns whether a field that is otherwise ignored may say that the operation did not succeed.
fn may_deny_success(name: &str, value: Datum<'_>) -> bool {
    let word = value.word().map(plain);
    match &*plain(name) {
        "ok" | "success" | "succeeded" | "status" | "outcome" | "state" | "swapped" | "applied"
        | "found" | "exists" => {
            value.boolean() != Some(true) && !matches!(word.as_deref(), Some("ok" | "success"))
        }
        "fail" | "failed" | "timeout" | "timedout" | "unknown" | "indefinite" | "indeterminate"
        | "pending" => value.boolean() == Some(true),
        _ => text::similar::closest("type", [name]).is_some() && word.as_deref() != Some("ok"),
    }
}

pub fn action(
    fields: &Fields<'_>,
    outcome: Outcome,
    notation: Notation,
) -> Result<Action, FieldError> {
    let f = fields
        .non_nil(Field::F)
        .ok_or_else(|| fields.missing(Field::F))?;
    let word = f.word().map(str::to_lowercase);
    let name = operations::name(word.as_deref().map_or(f, Datum::Text))?;
    let (value, result) = (fields.get(Field::Value), fields.get(Field::Result));
    let has_steps = value.is_some_and(is_steps);
    if value.is_none() && needs_value("invoke", name) {
        return Err(fields.missing(Field::Value));
    }
    let (argument, result) = if has_steps {
        (value, result.or(value))
    } else if name == "acquire" || (needs_value("ok", name) && needs_value("invoke", name)) {
        (value, result)
    } else if needs_value("ok", name) {
        // The operation has no argument, so `value` may be its result.
        match result {
            Some(_) => (value, result),
            None => (None, value),
        }
    } else {
        if let (Some(result), Outcome::Ok) = (result, outcome) {
            check_acknowledgement(name, result, value.unwrap_or(Datum::Nil))?;
        }
        (value, None)
    };
    if result.is_none() && outcome == Outcome::Ok && needs_value("ok", name) {
        return Err(fields.missing(if argument.is_some() {
            Field::Result
        } else {
            Field::Value
        }));
    }
    let text = |value: Option<Datum<'_>>| Some(value?.to_text(notation));
    Ok(Action {
        f: word.unwrap_or_default(),
        key: text(fields.non_nil(Field::Key)),
        argument: text(argument),
        result: text(result),
        outcome,
        ..Action::default()
    })
}

/// Refuses the result of an operation that returns nothing, if it may mean a failure.
fn check_acknowledgement(
    f: &str,
    result: Datum<'_>,
    argument: Datum<'_>,
) -> Result<(), FieldError> {
    let may_count_swaps = f == "cas" && matches!(result, Datum::Int(0));
    if is_acknowledgement(result, argument) && !may_count_swaps {
        return Ok(());
    }
    let remedy = match f {
        "cas" => "\"mismatch\": true if it found another value",
        _ => "\"type\": fail or info if it did not succeed",
    };
    let what = format!("none, because a {f} returns nothing; write {remedy}");
    Err(FieldError::expected("result", &what, result))
}

/// Interprets a record of the nemesis.
pub fn fault(fields: &Fields<'_>, notation: Notation) -> Action {
    Action {
        f: fields
            .non_nil(Field::F)
            .map(Datum::to_plain_string)
            .unwrap_or_default(),
        argument: fields
            .get(Field::Value)
            .map(|value| value.to_text(notation)),
        ..Action::default()
    }
}
