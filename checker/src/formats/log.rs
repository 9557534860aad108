//! Reads the log of a Jepsen run, as Porcupine and other tools do. Only the lines in which `jepsen.util` or
//! `jepsen.print` logs an operation are used. `history.txt` has the same lines without the prefix before the process.
//!
//! ```text
//! INFO  jepsen.util - 2 :invoke :write 4
//! INFO  jepsen.util - 3 :info :cas :timed-out
//! 2024-01-01 10:00:00,123{GMT} INFO [jepsen worker 2] jepsen.util: 2 :ok :write 4
//! INFO [2024-01-01 10:00:00,123] jepsen worker 2 - jepsen.print 2 :invoke :read nil
//! ```

mod clock;

use super::assemble::Assembler;
use super::datum::{Datum, Notation, Tape};
use super::line::{Actor, Line};
use super::source::{Next, ReadError, Source};
use std::io::BufRead;
use text::shown;

/// Maximum length of a value that an error quotes.
const MAX_QUOTED_CHARS: usize = 60;

/// The loggers that log operations.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// Returns the offset after the logger's name and after the bracketed prefix that some tests add.
fn message_start(line: &str) -> Option<usize> {
    let ends = LOGGERS
        .iter()
        .filter_map(|name| Some(line.find(name)? + name.len()));
    let rest = line[ends.min()?..]
        .strip_prefix([':', '-', ' ', '\t'])?
        .trim_start();
    let rest = rest
        .strip_prefix('-')
        .or_else(|| rest.strip_prefix(": "))
        .unwrap_or(rest)
        .trim_start();
    let bracketed = rest.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    let message = bracketed.map_or(rest, |(_, message)| message);
    Some(line.len() - message.trim_start().len())
}

/// Returns the index of the word that is an event type followed by an operation, as in `:invoke :read`. Words inside a
/// map are ignored.
fn event_type_position(text: &str) -> Option<usize> {
    let tokens = || {
        text.split_whitespace()
            .take_while(|word| !word.contains("{:"))
    };
    // The operation of a nemesis may be any value.
    let is_nemesis = tokens()
        .next()
        .is_some_and(|process| process.starts_with(':'));
    tokens().zip(tokens().skip(1)).position(|(kind, f)| {
        matches!(kind, ":invoke" | ":ok" | ":fail" | ":info") && (is_nemesis || f.starts_with(':'))
    })
}

/// Returns whether a line has the format of `history.txt`.
fn is_history_txt_line(line: &str) -> bool {
    event_type_position(line) == Some(1)
}

const EXAMPLE: &str = "jepsen.util: 0 :invoke :write 4";

/// Returns whether a text begins with a line that only a log or `history.txt` can have, whatever the file is called.
pub fn begins_like_log(beginning: &str) -> bool {
    match beginning.as_bytes() {
        [b'[', next, ..] if next.is_ascii_alphanumeric() => is_log(beginning),
        [b'{' | b'[' | b'(' | b'#' | b';', ..] => false,
        _ => is_log(beginning),
    }
}

/// Returns whether a text begins like a Jepsen log. The first operation may come much later.
fn is_log(beginning: &str) -> bool {
    is_history_txt_line(beginning)
        || beginning.lines().any(|line| {
            message_start(line).is_some() || (line.contains("INFO") && line.contains(" jepsen."))
        })
}

/// Reads a whole log. Returns whether it ended in the middle of an event, and an optional warning.
pub fn read(
    input: impl BufRead,
    file: &str,
    assembler: &mut Assembler,
) -> Result<(bool, Option<String>), ReadError> {
    let mut source = Source::new(input, file);
    let mut tape = Tape::new(Notation::Edn);
    let mut is_history_txt = None;
    // The first line of another logger that looks like an operation.
    let mut first_similar_line = None;
    let mut has_operations = false;
    loop {
        let found = source.next_line()?;
        if found == Next::End && !has_operations {
            let mut note = format!(
                "no operation was found up to the end of the file (line {}); expected lines such as: {EXAMPLE}",
                source.line()
            );
            if let Some(line) = first_similar_line {
                note += &format!(
                    "; line {line} looks like one, but is not from {}",
                    LOGGERS.join(" or ")
                );
            }
            return Ok((false, Some(note)));
        }
        let is_last = found == Next::Last;
        let text = match found {
            Next::End | Next::Cut => return Ok((found == Next::Cut, None)),
            _ => source.text()?,
        };
        let Some(text) = text else {
            return Ok((true, None));
        };
        if text.trim().is_empty() {
            continue;
        }
        let start = is_history_txt
            .get_or_insert_with(|| is_history_txt_line(text))
            .then_some(0);
        let Some(start) = start.or_else(|| message_start(text)) else {
            first_similar_line =
                first_similar_line.or_else(|| event_type_position(text).map(|_| source.line()));
            continue;
        };
        tape.clear();
        let outcome = line(text, start, &mut tape).and_then(|line| {
            let Some(mut line) = line else {
                // Silently skipping this line would change the history.
                let malformed_error = |_| {
                    Err((
                        start,
                        format!("this looks like an operation, but does not have the expected form: {EXAMPLE}"),
                    ))
                };
                return event_type_position(&text[start..]).map_or(Ok(()), malformed_error);
            };
            has_operations = true;
            line.time = clock::time(&text[..start]);
            let outcome = assembler.take(&line, source.line());
            outcome.map_err(|field_error| (start, field_error.problem))
        });
        match outcome {
            Ok(()) => {}
            Err(_) if is_last => return Ok((true, None)),
            Err((offset, problem)) => return Err(source.error(offset, problem)),
        }
    }
}

/// Parses an event such as `2 :invoke :write 4` at offset `start`. Returns `None` if the line is not an event. An error
/// includes its offset.
fn line<'t>(
    text: &'t str,
    start: usize,
    tape: &'t mut Tape,
) -> Result<Option<Line<'t>>, (usize, String)> {
    let (process, rest) = word(&text[start..]);
    let (kind, rest) = word(rest);
    let Some(kind) = kind.strip_prefix(':') else {
        return Ok(None);
    };
    let after_kind = rest.trim_start();
    let (f, mut rest) = word(after_kind);
    let who = match process.parse() {
        Ok(number) => Actor::Process(number),
        Err(_) if process.starts_with(':') => Actor::from_name(process),
        Err(_) => return Ok(None),
    };
    let is_keyword = f.starts_with(':');
    if !is_keyword {
        let offset = text.len() - after_kind.len();
        if f.is_empty() || matches!(who, Actor::Process(_)) {
            let problem = "the event has no operation: expected a keyword such as :read";
            return Err((offset, problem.to_owned()));
        }
        let length = tape
            .scan(after_kind)
            .map_err(|error| (offset, error.problem.to_string()))?;
        rest = &after_kind[length..];
    }
    let invalid_value = |problem: &str| {
        let value = shown::abbreviate(rest.trim(), MAX_QUOTED_CHARS);
        (
            text.len() - rest.len(),
            format!("{value:?} is not a value: {problem}"),
        )
    };
    let length = tape
        .scan(rest)
        .map_err(|error| invalid_value(&error.problem))?;
    let trailing_text = rest[length..].trim();
    // The value of a completion may be followed by an error, either as EDN or as a server's message.
    let is_datum = tape
        .scan(trailing_text)
        .is_ok_and(|length| length == trailing_text.len());
    let mut values = tape.values();
    let f = if is_keyword {
        Datum::Word(f)
    } else {
        values.next().unwrap_or(Datum::Nil)
    };
    let value = values
        .next()
        .ok_or_else(|| invalid_value("every operation needs a value, even if it is nil"))?;
    let error = if is_datum {
        values.next()
    } else {
        Some(Datum::Text(trailing_text))
    };
    Ok(Some(Line {
        index: None,
        time: None,
        who,
        kind,
        f,
        key: None,
        value: Some(value),
        error,
        is_mismatch: false,
        unknown: Vec::new(),
        event: None,
    }))
}

/// Splits off the first word.
fn word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    let end = text.find(char::is_whitespace).unwrap_or(text.len());
    text.split_at(end)
}
