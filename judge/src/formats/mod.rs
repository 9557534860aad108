//! Histories in the formats of other tools.
//!
//! [`read`] takes any of them and gives a [`History`]. On the way from text to history each file has one job:
//!
//! | file | what |
//! |---|---|
//! | `source` | the next line, or the next event, and the place of what is wrong in it |
//! | `datum` | values of JSON and EDN |
//! | `line` | the fields of an event |
//! | `operations` | what `f` and `value` mean |
//! | `kafka` | the same for Jepsen's `kafka` workload |
//! | `assemble` | pairs invocations with completions |
//! | `times` | whether the order of the lines can be that in time |
//! | `expected` | what the model expects a `read` to return |
//! | `reads` | which objects are registers, and which are lists or sets |
//! | `pairs` | whether `[0 1]` is a key with a value, or a value |
//! | `accounts`, `locks` | the reads of a bank, and lock results that are maps |
//! | `direct` | from the file to the verdict, without holding the history |
//! | `events`, `log`, `sessions` | the formats: events as maps, logs of Jepsen's runs, transactions of sessions |
//!
//! A line that makes no sense is an error with its line and column. A file that ends in the middle of an event
//! is read up to there, and [`History::truncated`] says so. No reader recurses deeper than a bound, and none
//! keeps more than one event besides the history.

mod accounts;
mod assemble;
mod datum;
mod direct;
mod events;
mod expected;
mod kafka;
mod line;
mod locks;
mod log;
mod operations;
mod pairs;
mod reads;
pub(crate) mod sessions;
mod source;
mod times;

#[cfg(test)]
mod tests;

use crate::history::{Header, jsonl};
use crate::names::named;
use crate::{History, Op, Ret};
use assemble::{Assembler, Outlet};
use datum::{Datum, Notation, Tape};
pub use direct::{Judged, StreamError, check_sessions, check_stream};
use expected::{Expected, Shape};
use line::Misfit;
use operations::Context;
use reads::{NilPolicy, Shapes};
use shakedown_text::input::{self, Text};
pub use source::{LINE_BYTES_MAX, ReadError};
use std::io::{self, BufRead, Read};
use std::path::Path;
use std::sync::mpsc::SyncSender;

named! {
    /// A kind of history file.
    pub enum Format {
        /// Our own: one JSON object a line.
        Jsonl = "jsonl" | "json",
        /// Jepsen's `history.edn`: maps, one after the other or in one vector, also as tagged records.
        JepsenEdn = "jepsen-edn" | "edn" | "jepsen",
        /// The log of a Jepsen run, `jepsen.log`: lines such as `INFO [jepsen worker 0] jepsen.util: 0 :invoke :read nil`.
        PorcupineLog = "porcupine-log" | "log" | "etcd" | "porcupine-jepsen-log",
        /// EDN maps with get, put and append of texts; what was never put reads as the empty text.
        PorcupineKv = "porcupine-kv" | "kv",
        /// `r(key,value,session,transaction)`, as Plume and PolySI take it.
        Plume = "plume",
        /// `r key value` with `-----` between transactions and `=====` between sessions, as AWDIT's tests have it.
        Awdit = "awdit",
    }

    pub struct UnknownFormat("unknown format");
}

/// What a read of nil in a register says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NilReads {
    /// The register held nothing.
    Seen,
    /// Nothing: the read is left out. This is how Knossos takes it.
    Unknown,
}

/// How to read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// Default: what the file's name and beginning look like.
    pub format: Option<Format>,
    /// Default: unknown in Jepsen's EDN unless the [model](read_for_model) gives nil a meaning; seen in all other formats.
    pub nil_reads: Option<NilReads>,
    /// Bytes of text, uncompressed, that are read at the most: a history takes about as much memory.
    pub text_max: Option<u64>,
}

/// A history and how it was understood.
#[derive(Clone, Debug)]
pub struct Reading {
    pub history: History,
    pub format: Format,
    /// There was more text than [`Options::text_max`] allows: the history is its beginning.
    pub cut: bool,
    /// What whoever judges it should know, a sentence each.
    pub notes: Vec<String>,
}

impl History {
    /// Reads a history file of our own format.
    pub fn from_path(path: impl AsRef<Path>) -> Result<Self, ReadError> {
        read_path(path, OWN).map(|reading| reading.history)
    }

    /// Reads a history of our own format from anywhere, compressed or not; `file` names it in errors.
    pub fn from_reader(input: impl BufRead, file: impl Into<String>) -> Result<Self, ReadError> {
        read(input, &file.into(), OWN).map(|reading| reading.history)
    }
}

const OWN: Options = Options {
    format: Some(Format::Jsonl),
    nil_reads: None,
    text_max: None,
};

impl Header {
    /// Whether the history was converted from a format that tells the order within each session only: such a
    /// format stands in the place of the workload.
    pub fn is_of_sessions(&self) -> bool {
        let mut formats = Format::ALL.into_iter();
        formats.any(|format| format.is_of_sessions() && format.name() == self.workload)
    }
}

/// Reads a history file.
pub fn read_path(path: impl AsRef<Path>, options: Options) -> Result<Reading, ReadError> {
    let file = path.as_ref().display().to_string();
    let input = input::open(path.as_ref()).map_err(|source| ReadError::Io {
        file: file.clone(),
        source,
    })?;
    read(input, &file, options)
}

/// Reads a history from anywhere, in any encoding and compressed or not; `file` names it in errors, and its end may
/// tell its format.
pub fn read(input: impl BufRead, file: &str, options: Options) -> Result<Reading, ReadError> {
    read_into(input, file, options, None, None)
}

/// Like [`read`], for a history that will be checked against `model`; the default is the model in the file's header.
///
/// The model decides what the file leaves open: whether reads that all returned nil are of a register or of a set, and whether a
/// result of an unexpected shape is the server's wrong answer. Prefer this function whenever the model is known.
pub fn read_for_model(
    input: impl BufRead,
    file: &str,
    options: Options,
    model: Option<&str>,
) -> Result<Reading, ReadError> {
    read_into(input, file, options, model, None)
}

/// Sends a history part by part, holding at most so many bytes of it. The last part has the notes.
fn read_in_parts(
    input: impl BufRead,
    file: &str,
    options: Options,
    model: Option<&str>,
    memory: usize,
    parts: SyncSender<Reading>,
) -> Result<(), ReadError> {
    let last = read_into(input, file, options, model, Some((parts.clone(), memory)))?;
    // The verdict may be there already.
    let _ = parts.send(last);
    Ok(())
}

fn read_into(
    input: impl BufRead,
    file: &str,
    options: Options,
    model: Option<&str>,
    parts: Option<(SyncSender<Reading>, usize)>,
) -> Result<Reading, ReadError> {
    let at = |source: io::Error| ReadError::Io {
        file: file.to_owned(),
        source,
    };
    let text = Text::new(input).map_err(at)?;
    let is_empty = text.is_empty();
    let format = options
        .format
        .unwrap_or_else(|| Format::recognize(file, text.beginning()));
    let mut text = text.take(options.text_max.unwrap_or(u64::MAX));
    let expected = Expected::new(model.unwrap_or_default());
    let nil_reads = match (options.nil_reads, format) {
        (Some(NilReads::Unknown), _) => NilPolicy::Ignore,
        (None, Format::JepsenEdn) if !expected.uses_nil => NilPolicy::Ignore,
        (None, Format::JepsenEdn) if expected.shape == Shape::Counter => NilPolicy::Zero,
        _ => NilPolicy::Keep,
    };
    let mut assembler = Assembler::new(format, model.map(|_| expected.shape));
    assembler.outlet = parts.map(|(parts, memory)| Outlet {
        parts,
        memory,
        format,
        nil_reads,
    });
    let mut events = |notation| {
        let empty_is_nil = format == Format::PorcupineKv;
        events::read(&mut text, file, notation, empty_is_nil, &mut assembler)
    };
    let (mut history, unread) = match format {
        Format::Jsonl => {
            let truncated = events(Notation::Json)?;
            assembler.finish(truncated)
        }
        Format::JepsenEdn | Format::PorcupineKv => {
            let truncated = events(Notation::Edn)?;
            assembler.finish(truncated)
        }
        Format::PorcupineLog => {
            let (truncated, note) = log::read(&mut text, file, &mut assembler)?;
            assembler.in_order(file)?;
            let (history, mut notes) = assembler.finish(truncated);
            notes.extend(note);
            (history, notes)
        }
        Format::Plume => (sessions::plume(&mut text, file)?.history(), Vec::new()),
        Format::Awdit => (sessions::awdit(&mut text, file)?.history(), Vec::new()),
    };
    if format.is_of_sessions() {
        // A file that is made of it tells by this name where it is from.
        history.header = Some(Header {
            version: jsonl::VERSION,
            workload: format.name().to_owned(),
            model: String::new(),
        });
    }
    let is_full = text.limit() == 0;
    let cut = is_full && !text.into_inner().fill_buf().map_err(at)?.is_empty();
    history.truncated |= cut;
    let mut notes = match is_empty {
        true => vec!["the file is empty".to_owned()],
        false => notes(format, &history),
    };
    notes.extend(nil_reads.apply(&mut history));
    notes.extend(unread);
    Ok(Reading {
        history,
        format,
        cut,
        notes,
    })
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
        "{origin} tells the order within each session only: what rests on real time between sessions means nothing here"
    )
}

impl Format {
    /// Whether it tells the order within each session only.
    pub fn is_of_sessions(self) -> bool {
        matches!(self, Format::Plume | Format::Awdit)
    }

    /// The format that a file of this name and beginning most likely has.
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
        let of_texts = |line: &str| {
            line.contains(":key \"") && [":get", ":put", ":append"].iter().any(|f| line.contains(f))
        };
        let first = start.lines().next().unwrap_or_default();
        match first.as_bytes() {
            [b'{', ..] if of_texts(first) => Format::PorcupineKv,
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

/// Whether a text begins with an object whose first name is in quotes and has a colon behind it, perhaps in an array.
fn is_json(start: &str) -> bool {
    let object = start.strip_prefix('[').unwrap_or(start).trim_start();
    let name = object.strip_prefix('{').map(str::trim_start);
    let name = name.and_then(|rest| rest.strip_prefix('"'));
    name.and_then(|rest| rest.split_once('"'))
        .is_some_and(|(_, rest)| rest.trim_start().starts_with(':'))
}

/// What the `value` of an operation's answer, as a file of ours would have it, says that it gave back; an error says what is
/// allowed.
pub(crate) fn returned(op: &Op, value: &serde_json::Value) -> Result<Ret, String> {
    if op.gives_nothing() {
        return Ok(Ret::Done);
    }
    let mut tape = Tape::new(Notation::Json);
    tape.scan(&value.to_string())
        .map_err(|wrong| wrong.problem)?;
    let value = tape.values().next().unwrap_or(Datum::Nil);
    let context = Context {
        exact: true,
        is_strict: true,
        scope: None,
        shapes: &Shapes::default(),
    };
    match context.result(op.clone(), value) {
        Ok((same, ret)) if same == *op => Ok(ret),
        Ok(_) => Err(Misfit::expected("value", operations::VALUE, value).problem),
        Err(misfit) => Err(misfit.problem),
    }
}

/// Our own format as far as it can be read, what of it was not understood, and why it can't be read further.
pub(crate) fn read_part(
    input: impl BufRead,
    file: &str,
) -> (History, Vec<String>, Option<ReadError>) {
    let mut assembler = Assembler::new(Format::Jsonl, None);
    let read = events::read(input, file, Notation::Json, false, &mut assembler);
    let (history, notes) = assembler.finish(matches!(read, Ok(true)));
    (history, notes, read.err())
}
