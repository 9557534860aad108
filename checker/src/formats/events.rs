//! Reads histories whose events are JSON or EDN maps: the native format, Jepsen's, and Porcupine's key-value format.
//!
//! JSON files usually have one event per line. Otherwise, and always in EDN, events are delimited by matching brackets.
//! If the first operation has the time of its call, the file has [one record for each operation](super::records) instead.

use super::assemble::Assembler;
use super::datum::{Datum, Notation, Tape};
use super::line::{Actor, FieldError, Fields, Line, header};
use super::markers::{is_comment, is_marker};
use super::records::{Records, is_record};
use super::source::{Next, ReadError, Source};
use std::io::BufRead;

/// Passes all events to `assembler`, or collects all records, and returns whether the input ended in the middle of one.
pub fn read(
    input: impl BufRead,
    file: &str,
    notation: Notation,
    empty_is_nil: bool,
    assembler: &mut Assembler,
    records: &mut Records,
) -> Result<bool, ReadError> {
    let truncated = read_events(
        Source::new(input, file),
        notation,
        empty_is_nil,
        assembler,
        records,
    )?;
    assembler.in_order(file)?;
    Ok(truncated)
}

fn read_events(
    mut source: Source<'_>,
    notation: Notation,
    empty_is_nil: bool,
    assembler: &mut Assembler,
    records: &mut Records,
) -> Result<bool, ReadError> {
    let mut tape = Tape::new(notation);
    let mut one_per_line = notation == Notation::Json && !source.begins_with_a_list();
    if !one_per_line {
        source.expect_events(notation);
    }
    loop {
        let found = source.next_event()?;
        if matches!(found, Next::End | Next::Cut) {
            return Ok(found == Next::Cut);
        }
        let is_last = found == Next::Last;
        let Some(text) = source.text()? else {
            return Ok(true);
        };
        // Without trimming, a string truncated at the end of a line would appear to contain a newline.
        let text = match notation {
            Notation::Json => text.trim_ascii_end(),
            Notation::Edn => text,
        };
        if text.is_empty() {
            continue;
        }
        tape.clear();
        let mut fields = Fields::default();
        let has_records = records.last_line().is_some();
        let outcome = if notation == Notation::Json
            && !has_records
            && tape.fields(text, &mut fields).is_some()
            && let Ok(ref line) = Line::new(&fields, Vec::new())
        {
            assembler.take(line, source.line())
        } else if one_per_line && is_comment(text) {
            assembler.unread.skip(source.line());
            continue;
        } else {
            tape.clear();
            if let Err(syntax_error) = tape.scan(text) {
                let spans_lines =
                    syntax_error.is_cut || syntax_error.problem.ends_with("trailing characters");
                if syntax_error.is_cut && is_last {
                    return Ok(true);
                }
                let starts_with_brace = text.trim_ascii_start().starts_with('{');
                let is_first = assembler.is_empty() && !has_records;
                if one_per_line && is_first && spans_lines && starts_with_brace {
                    one_per_line = false;
                    source.expect_events(notation);
                    continue;
                }
                return Err(source.error(syntax_error.offset, syntax_error.problem));
            }
            // A value discarded by `#_` leaves nothing on the tape.
            let Some(event) = tape.values().next() else {
                continue;
            };
            if has_records || (!assembler.has_operations() && is_record(event)) {
                records.add(event, source.position(), assembler)
            } else {
                record_event(event, source.line(), empty_is_nil, assembler)
            }
        };
        if let Err(field_error) = outcome {
            tape.clear();
            let scanned = tape.scan(text);
            let offset = scanned.map_or(0, |_| tape.offset_of(field_error.field));
            return Err(source.error(offset, field_error.problem));
        }
    }
}

fn record_event(
    event: Datum<'_>,
    line_number: u64,
    empty_is_nil: bool,
    assembler: &mut Assembler,
) -> Result<(), FieldError> {
    let line = Line::from_datum(event);
    if line.is_err()
        && event.is_json()
        && let Some(header) = header(event)
    {
        let (header, unknown) = header?;
        return assembler.header(header, &unknown, line_number);
    }
    let may_be_marker = match &line {
        Ok(line) => {
            matches!(line.f, Datum::Nil) && line.value.is_none() && line.who != Actor::Nemesis
        }
        Err(_) => true,
    };
    if may_be_marker && is_marker(event) {
        assembler.unread.skip(line_number);
        return Ok(());
    }
    let mut line = line?;
    if empty_is_nil && matches!(line.value, Some(Datum::Text(""))) {
        line.value = Some(Datum::Nil);
    }
    assembler.take(&line, line_number)
}
