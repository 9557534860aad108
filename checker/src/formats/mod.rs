//! Parsers for history files, in the native format and in those of other tools.
//!
//! [`read_for_model`] accepts any of them and returns a [`History`]. Each submodule handles one step:
//!
//! | module | purpose |
//! |---|---|
//! | `source` | splits the input into lines or events, and tracks positions for errors |
//! | `datum` | parses JSON and EDN values |
//! | `line` | extracts the fields of an event |
//! | `operations` | interprets `f` and `value` |
//! | `kafka` | does the same for Jepsen's `kafka` workload |
//! | `assemble` | pairs invocations with completions |
//! | `markers` | recognizes the lines that are no operations |
//! | `processes` | numbers the processes that have names |
//! | `times` | validates that the lines are in chronological order |
//! | `line_order` | finds the times that contradict the order of the lines |
//! | `expected` | lists what each model expects a `read` to return |
//! | `reads` | decides which objects are registers, and which are lists or sets |
//! | `pairs` | decides whether `[0 1]` is a key with a value, or a value |
//! | `accounts`, `locks` | handle bank reads, and lock results that are maps |
//! | `direct`, `stream_prefix` | check a file without building its history |
//! | `records` | reads operations that have the times of their call and return, as in Porcupine |
//! | `events`, `log`, `sessions` | read the three families of formats: event maps, Jepsen logs, session transactions |
//!
//! An invalid line is an error with a line and column. A file that ends in the middle of an event is read up to that
//! point, and [`History::truncated`] is set. Recursion depth is bounded, and no parser buffers more than one event in
//! addition to the history, except that records must be sorted.

mod accounts;
mod assemble;
mod datum;
mod direct;
mod events;
mod expected;
mod kafka;
mod line;
mod line_order;
mod locks;
mod log;
mod markers;
mod operations;
mod pairs;
mod processes;
mod reads;
mod records;
pub(crate) mod sessions;
mod source;
mod stream_prefix;
mod times;

#[cfg(test)]
mod tests;

use crate::history::{Header, jsonl};
use crate::names::named;
use crate::{History, Op, Ret};
use assemble::{Assembler, EventSink, Part};
use datum::{Datum, Notation, Tape};
pub use direct::{FileVerdicts, StreamError, check_sessions, check_stream};
use expected::{Expected, Shape, starts_empty};
use line::FieldError;
use line_order::Order;
use operations::Context;
use reads::{NilPolicy, Shapes, replace_nil_by_empty_string};
use records::Records;
pub use source::{LINE_BYTES_MAX, ReadError};
use std::io::{self, BufRead, Read};
use std::path::Path;
use std::sync::mpsc::SyncSender;
use text::input::{self, Text};

named! {
    /// A history file format.
    pub enum Format {
        /// The native format: one JSON object per line.
        Jsonl = "jsonl" | "json",
        /// Jepsen's `history.edn`: maps or tagged records, either in sequence or in one vector.
        JepsenEdn = "jepsen-edn" | "edn" | "jepsen",
        /// The log of a Jepsen run, `jepsen.log`: lines such as `INFO [jepsen worker 0] jepsen.util: 0 :invoke :read nil`.
        PorcupineLog = "porcupine-log" | "log" | "etcd" | "porcupine-jepsen-log",
        /// EDN maps with get, put and append of strings. A key that was never written reads as the empty string.
        PorcupineKv = "porcupine-kv" | "kv",
        /// Lines of the form `r(key,value,session,transaction)`, as used by Plume and PolySI.
        Plume = "plume",
        /// Lines of the form `r key value`, with `-----` between transactions and `=====` between sessions, as in
        /// AWDIT's tests.
        Awdit = "awdit",
    }

    pub struct UnknownFormat("unknown format");
}

/// How to interpret a register read that returned nil.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NilReads {
    /// The register was empty.
    Seen,
    /// The result is unknown, so the read is ignored. This is Knossos's interpretation.
    Unknown,
}

/// Options for reading a history.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The file format. By default it is detected from the file's name and first bytes.
    pub format: Option<Format>,
    /// How to interpret nil reads. The default is `Seen`, except in Jepsen's EDN with a [model](read_for_model) that gives nil no
    /// meaning. There they are ignored, and the verdict is unknown if that hides a violation.
    pub nil_reads: Option<NilReads>,
    /// Maximum number of uncompressed bytes to read. A history needs about as much memory.
    pub text_max: Option<u64>,
}

/// A parsed history, and how its file was interpreted.
#[derive(Clone, Debug)]
pub struct ParsedHistory {
    pub history: History,
    pub format: Format,
    /// Whether the input exceeded [`Options::text_max`], so that the history is only a prefix.
    pub cut: bool,
    /// Warnings about how the file was interpreted, one sentence each.
    pub notes: Vec<String>,
}

impl History {
    /// Reads a history file in the native format.
    pub fn from_path(path: impl AsRef<Path>) -> Result<Self, ReadError> {
        read_path(path, NATIVE_OPTIONS).map(|reading| reading.history)
    }

    /// Reads a history in the native format, which may be compressed. `file` is its name in error messages.
    pub fn from_reader(input: impl BufRead, file: impl Into<String>) -> Result<Self, ReadError> {
        read_for_model(input, &file.into(), NATIVE_OPTIONS, None).map(|reading| reading.history)
    }
}

const NATIVE_OPTIONS: Options = Options {
    format: Some(Format::Jsonl),
    nil_reads: None,
    text_max: None,
};

impl Header {
    /// Returns whether the history was converted from a format that records only the order within each session. The
    /// name of that format is then stored as the workload.
    pub(crate) fn has_only_session_order(&self) -> bool {
        let mut formats = Format::ALL.into_iter();
        formats.any(|format| format.has_only_session_order() && format.name() == self.workload)
    }
}

/// Reads a history file.
pub fn read_path(path: impl AsRef<Path>, options: Options) -> Result<ParsedHistory, ReadError> {
    let file = path.as_ref().display().to_string();
    let input = input::open(path.as_ref()).map_err(|source| ReadError::Io {
        file: file.clone(),
        source,
    })?;
    read_for_model(input, &file, options, None)
}

/// Reads a history in any supported format, encoding and compression. `file` is its name in error messages, and its
/// extension helps to detect the format.
///
/// The history will be checked against `model`; the default is the model in the file's header.
///
/// The model resolves ambiguities in the file: whether reads that all returned nil are of a register or of a set, and
/// whether a result of an unexpected shape is a wrong response from the server.
pub fn read_for_model(
    input: impl BufRead,
    file: &str,
    options: Options,
    model: Option<&str>,
) -> Result<ParsedHistory, ReadError> {
    let Part { mut parsed, order } = read_into(input, file, options, model, None)?;
    if let Order::Conflict(conflict) = order {
        parsed.history.time_conflict = Some(conflict);
    }
    Ok(parsed)
}

/// Sends a history in batches, buffering at most `memory` bytes. The last batch carries the warnings.
fn read_in_parts(
    input: impl BufRead,
    file: &str,
    options: Options,
    model: Option<&str>,
    memory: usize,
    parts: SyncSender<Part>,
) -> Result<(), ReadError> {
    let last = read_into(input, file, options, model, Some((parts.clone(), memory)))?;
    // The receiver is gone if it already has a verdict.
    let _ = parts.send(last);
    Ok(())
}

fn read_into(
    input: impl BufRead,
    file: &str,
    options: Options,
    model: Option<&str>,
    parts: Option<(SyncSender<Part>, usize)>,
) -> Result<Part, ReadError> {
    let io_error = |source: io::Error| ReadError::Io {
        file: file.to_owned(),
        source,
    };
    let text = Text::new(input).map_err(io_error)?;
    let is_empty = text.is_empty();
    let format = options
        .format
        .unwrap_or_else(|| Format::recognize(file, text.beginning()));
    let mut text = text.take(options.text_max.unwrap_or(u64::MAX));
    let expected = Expected::new(model.unwrap_or_default());
    let nil_reads = match (options.nil_reads, format) {
        (Some(NilReads::Unknown), _) => NilPolicy::Wildcard,
        (None, Format::JepsenEdn) if !expected.uses_nil => NilPolicy::Ignore,
        (None, _) if expected.shape == Shape::Counter => NilPolicy::Zero,
        _ => NilPolicy::Keep,
    };
    let mut assembler = Assembler::new(format, model);
    assembler.outlet = parts.map(|(parts, memory)| EventSink {
        parts,
        memory,
        format,
        nil_reads,
    });
    let notation = match format {
        Format::Jsonl => Notation::Json,
        _ => Notation::Edn,
    };
    let mut records = Records::new(notation);
    let mut parser_notes = Vec::new();
    let mut session_history = None;
    let mut truncated = false;
    match format {
        Format::Jsonl | Format::JepsenEdn | Format::PorcupineKv => {
            let empty_is_nil = format == Format::PorcupineKv;
            truncated = events::read(
                &mut text,
                file,
                notation,
                empty_is_nil,
                &mut assembler,
                &mut records,
            )?;
        }
        Format::PorcupineLog => {
            let note;
            (truncated, note) = log::read(&mut text, file, &mut assembler)?;
            assembler.in_order(file)?;
            parser_notes.extend(note);
        }
        Format::Plume => session_history = Some(sessions::plume(&mut text, file)?.history()),
        Format::Awdit => session_history = Some(sessions::awdit(&mut text, file)?.history()),
    }
    let reached_limit = text.limit() == 0;
    let cut = reached_limit && !text.into_inner().fill_buf().map_err(io_error)?.is_empty();
    if let Some(line) = records.last_line()
        && (cut || truncated)
    {
        return Err(incomplete_records(file, line, cut));
    }
    parser_notes.extend(records.replay(file, &mut assembler)?);
    let order = assembler.order();
    let starts_empty = starts_empty(assembler.model());
    let (assembled, assembler_notes) = assembler.finish(truncated);
    let mut history = session_history.unwrap_or(assembled);
    if format.has_only_session_order() {
        // Record the source format, so that it survives conversion to the native format.
        history.header = Some(Header {
            version: jsonl::VERSION,
            workload: format.name().to_owned(),
            model: String::new(),
        });
    }
    history.truncated |= cut;
    let mut notes = if is_empty {
        vec!["the file is empty".to_owned()]
    } else {
        notes(format, &history)
    };
    notes.extend(nil_reads.apply(&mut history));
    if starts_empty {
        replace_nil_by_empty_string(&mut history);
    }
    notes.extend(assembler_notes);
    notes.extend(parser_notes);
    if let Order::Conflict(conflict) = &order
        && !conflict.is_jitter
    {
        notes.push(format!(
            "the times contradict the order of the lines, first on line {}, so a verdict must hold in both orders",
            conflict.line
        ));
    }
    let parsed = ParsedHistory {
        history,
        format,
        cut,
        notes,
    };
    Ok(Part { parsed, order })
}

/// Returns the error for a file of records of which only those up to `line` were read.
fn incomplete_records(file: &str, line: u64, is_cut: bool) -> ReadError {
    let (what, remedy) = if is_cut {
        ("the file exceeds the memory limit", "raise the limit")
    } else {
        ("the file is cut off", "write it again in full")
    };
    ReadError::Line {
        file: file.to_owned(),
        line,
        column: 1,
        problem: format!(
            "{what} after this operation, and the missing ones may belong to any time, so nothing can be checked; {remedy}"
        ),
    }
}

fn notes(format: Format, history: &History) -> Vec<String> {
    let mut notes = Vec::new();
    if history.sessions_only {
        let header = history.header.as_ref();
        let origin = header.map_or(format.name(), |header| &header.workload);
        notes.push(sessions_note(origin));
    }
    notes
}

fn sessions_note(origin: &str) -> String {
    format!(
        "{origin} records only the order within each session, so real-time order between sessions is meaningless here"
    )
}

impl Format {
    /// Returns whether the format records only the order within each session.
    pub(crate) fn has_only_session_order(self) -> bool {
        matches!(self, Format::Plume | Format::Awdit)
    }

    /// Guesses the format from a file's name and first bytes.
    pub fn recognize(file: &str, head: &[u8]) -> Self {
        let name = [".zst", ".gz"]
            .iter()
            .find_map(|end| file.strip_suffix(end))
            .unwrap_or(file);
        let head = String::from_utf8_lossy(head);
        let start = head.trim_start();
        if is_json(start) {
            return Format::Jsonl;
        }
        let is_key_value_event = |line: &str| {
            line.contains(":key \"") && [":get", ":put", ":append"].iter().any(|f| line.contains(f))
        };
        let first = start.lines().next().unwrap_or_default();
        match first.as_bytes() {
            [b'{', ..] if is_key_value_event(first) => Format::PorcupineKv,
            [b'r' | b'w', b'(', ..] => Format::Plume,
            [b'r' | b'w', b' ', ..] => Format::Awdit,
            [b'{', b':', ..] => Format::JepsenEdn,
            _ if log::begins_like_log(start) => Format::PorcupineLog,
            _ if name.ends_with(".jsonl") => Format::Jsonl,
            [b'{' | b'[' | b'(' | b'#' | b';', ..] => Format::JepsenEdn,
            _ if name.ends_with(".edn") => Format::JepsenEdn,
            _ => Format::Jsonl,
        }
    }
}

/// Returns whether a text begins with an object, possibly inside an array, whose first key is quoted and followed by a
/// colon.
fn is_json(start: &str) -> bool {
    let object = start.strip_prefix('[').unwrap_or(start).trim_start();
    let name = object.strip_prefix('{').map(str::trim_start);
    let name = name.and_then(|rest| rest.strip_prefix('"'));
    name.and_then(|rest| rest.split_once('"'))
        .is_some_and(|(_, rest)| rest.trim_start().starts_with(':'))
}

/// Parses the `value` of an `ok` event in the native format as the result of `op`. An error describes the expected
/// value.
pub(crate) fn returned(op: &Op, value: &serde_json::Value) -> Result<Ret, String> {
    if op.has_no_result() {
        return Ok(Ret::Done);
    }
    let mut tape = Tape::new(Notation::Json);
    tape.scan(&value.to_string())
        .map_err(|error| error.problem)?;
    let value = tape.values().next().unwrap_or(Datum::Nil);
    let context = Context {
        exact: true,
        is_strict: true,
        scope: None,
        shapes: &Shapes::default(),
    };
    match context.result(op.clone(), value) {
        Ok((same, ret)) if same == *op => Ok(ret),
        Ok(_) => Err(FieldError::expected("value", operations::VALUE, value).problem),
        Err(field_error) => Err(field_error.problem),
    }
}
