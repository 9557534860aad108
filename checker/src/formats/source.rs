//! Splits the text of a history into lines or events, and tracks positions for error messages.

use super::datum::Notation;
use std::io::{self, BufRead, Cursor, Read};
use text::input::not_utf8;
use text::shown;

/// Maximum length of a line or event in bytes. Without a limit, a file without newlines would exhaust memory.
pub const LINE_BYTES_MAX: usize = 64 << 20;

/// Maximum length of an error message, which may quote a value of any size.
const MAX_PROBLEM_CHARS: usize = 400;

/// An error in reading a history, with its location.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("{file}: {source}")]
    Io { file: String, source: io::Error },
    /// Lines and columns count from 1.
    #[error("{file}:{line}:{column}: {problem}")]
    Line {
        file: String,
        line: u64,
        column: usize,
        problem: String,
    },
}

/// The result of reading the next line or event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// A complete line or event.
    Whole,
    /// The last line or event, which may be incomplete.
    Last,
    End,
    /// The input is truncated.
    Cut,
}

pub struct Source<'r> {
    input: Box<dyn BufRead + 'r>,
    file: String,
    /// The 1-based line and column at which `text` begins.
    line: u64,
    column: usize,
    /// The current line or event.
    text: Vec<u8>,
    /// The splitter for files that do not have one event per line.
    events: Option<EventSplitter>,
    /// Maximum length of an event in bytes.
    max_bytes: usize,
}

/// Finds the boundaries of events that are inside an array or span several lines.
struct EventSplitter {
    notation: Notation,
    /// The bracket that closes the enclosing list of events.
    closing_bracket: Option<u8>,
    depth: usize,
    in_string: bool,
    in_comment: bool,
    escaped: bool,
    /// The line and column of the next byte.
    line: u64,
    column: usize,
}

/// The bytes that may change the state of [`EventSplitter`] within an event.
static IS_SIGNIFICANT: [bool; 256] = {
    let mut table = [false; 256];
    let mut bytes: &[u8] = b"\\\";{[()]}\n";
    while let [byte, rest @ ..] = bytes {
        table[*byte as usize] = true;
        bytes = rest;
    }
    table
};

/// The relation of a byte to the current event.
enum Byte {
    /// The byte is not part of any event.
    Between,
    Inside,
    /// The byte is the last one of the event.
    Last,
    /// The event ended just before this byte.
    After,
}

impl<'r> Source<'r> {
    pub fn new(input: impl BufRead + 'r, file: &str) -> Self {
        Self {
            input: Box::new(input),
            file: file.to_owned(),
            line: 0,
            column: 1,
            text: Vec::new(),
            events: None,
            max_bytes: LINE_BYTES_MAX,
        }
    }

    /// Returns the line number at which the current line or event begins.
    pub fn line(&self) -> u64 {
        self.line
    }

    /// Returns the line and the column at which the current line or event begins.
    pub fn position(&self) -> (u64, usize) {
        (self.line, self.column)
    }

    /// Returns the current line or event, or `None` if it ends in the middle of a UTF-8 character.
    #[inline]
    pub fn text(&self) -> Result<Option<&str>, ReadError> {
        match str::from_utf8(&self.text) {
            Ok(text) => Ok(Some(text)),
            Err(error) if error.error_len().is_none() => Ok(None),
            Err(error) => {
                let problem = not_utf8(self.text[error.valid_up_to()]);
                Err(self.error(error.valid_up_to(), problem))
            }
        }
    }

    /// Creates an error at a byte offset within the current line or event.
    pub fn error(&self, offset: usize, problem: impl Into<String>) -> ReadError {
        let before = &self.text[..offset.min(self.text.len())];
        let (line, column) = match before.iter().rposition(|byte| *byte == b'\n') {
            None => (self.line, self.column + before.len()),
            Some(last) => {
                let lines = before.iter().filter(|byte| **byte == b'\n').count();
                (self.line + lines as u64, before.len() - last)
            }
        };
        ReadError::Line {
            file: self.file.clone(),
            line,
            column,
            problem: shown::abbreviate(&problem.into(), MAX_PROBLEM_CHARS).into_owned(),
        }
    }

    /// Converts an I/O error. An unexpected EOF means that a compressed file was truncated in the middle of a frame.
    fn convert_io_error(&self, error: io::Error) -> Result<Next, ReadError> {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Ok(Next::Cut),
            _ => Err(ReadError::Io {
                file: self.file.clone(),
                source: error,
            }),
        }
    }

    /// Returns `found`, or an error if the current line or event is too long.
    fn found(&self, found: Next) -> Result<Next, ReadError> {
        let max_mib = LINE_BYTES_MAX >> 20;
        if self.text.len() > self.max_bytes {
            Err(self.error(0, format!("the line is longer than {max_mib} MiB")))
        } else {
            Ok(found)
        }
    }

    /// Reads the next line, including its terminator.
    pub fn next_line(&mut self) -> Result<Next, ReadError> {
        self.text.clear();
        loop {
            let part = match self.input.fill_buf() {
                Ok(part) => part,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return self.convert_io_error(error),
            };
            let room = self.max_bytes + 1 - self.text.len();
            let part = &part[..part.len().min(room)];
            let end = memchr::memchr(b'\n', part);
            let consumed = end.map_or(part.len(), |end| end + 1);
            self.text.extend_from_slice(&part[..consumed]);
            self.input.consume(consumed);
            if end.is_some() || consumed == 0 || self.text.len() > self.max_bytes {
                break;
            }
        }
        if self.text.is_empty() {
            return Ok(Next::End);
        }
        self.line += 1;
        self.found(if self.text.ends_with(b"\n") {
            Next::Whole
        } else {
            Next::Last
        })
    }

    /// Returns whether the input begins with a list of events.
    pub fn begins_with_a_list(&mut self) -> bool {
        // An I/O error will recur on the next read.
        let beginning = self.input.fill_buf().unwrap_or_default();
        beginning.trim_ascii_start().starts_with(b"[")
    }

    /// Switches from splitting by lines to splitting by brackets, starting again at the current line.
    pub fn expect_events(&mut self, notation: Notation) {
        let line = std::mem::take(&mut self.text);
        let input = std::mem::replace(&mut self.input, Box::new(io::empty()));
        self.events = Some(EventSplitter::new(notation, self.line.max(1)));
        self.input = Box::new(Cursor::new(line).chain(input));
    }

    /// Reads the next event, or the next line if the file has one event per line.
    pub fn next_event(&mut self) -> Result<Next, ReadError> {
        let Some(mut events) = self.events.take() else {
            return self.next_line();
        };
        self.text.clear();
        let found = loop {
            let part = match self.input.fill_buf() {
                Ok(part) => part,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return self.convert_io_error(error),
            };
            if part.is_empty() {
                break match (self.text.is_empty(), events.closing_bracket) {
                    (false, _) => Next::Last,
                    (true, None) => Next::End,
                    (true, Some(_)) => Next::Cut,
                };
            }
            let in_event = !self.text.is_empty();
            let (bytes_used, start, ended) = events.take(part, &mut self.text);
            self.input.consume(bytes_used);
            if let Some((line, column)) = start.filter(|_| !in_event) {
                (self.line, self.column) = (line, column);
            }
            self.found(Next::Whole)?;
            if ended {
                break Next::Whole;
            }
        };
        self.events = Some(events);
        Ok(found)
    }
}

impl EventSplitter {
    fn new(notation: Notation, line: u64) -> Self {
        Self {
            notation,
            closing_bracket: None,
            depth: 0,
            in_string: false,
            in_comment: false,
            escaped: false,
            line,
            column: 1,
        }
    }

    /// Appends the bytes of `part` that belong to the event. Returns the number of bytes consumed, the event's start
    /// position, and whether it ended.
    fn take(&mut self, part: &[u8], event: &mut Vec<u8>) -> (usize, Option<(u64, usize)>, bool) {
        let mut start = None;
        let mut at = 0;
        while at < part.len() {
            // Most bytes of an event change no state, and are copied in runs.
            if !event.is_empty() && !self.in_comment && !self.escaped {
                let rest = &part[at..];
                let run = rest
                    .iter()
                    .position(|byte| IS_SIGNIFICANT[usize::from(*byte)]);
                let run = run.unwrap_or(rest.len());
                event.extend_from_slice(&rest[..run]);
                self.column += run;
                at += run;
            }
            let Some(&byte) = part.get(at) else { break };
            let found = self.classify(byte, !event.is_empty());
            match found {
                Byte::After => return (at, start, true),
                Byte::Between => {}
                Byte::Inside | Byte::Last => {
                    start = start.or(Some((self.line, self.column)));
                    event.push(byte);
                }
            }
            match byte {
                b'\n' => (self.line, self.column) = (self.line + 1, 1),
                _ => self.column += 1,
            }
            if let Byte::Last = found {
                return (at + 1, start, true);
            }
            at += 1;
        }
        (part.len(), start, false)
    }

    /// Classifies a byte and updates the state. `in_event` is true if the event already has some bytes.
    fn classify(&mut self, byte: u8, in_event: bool) -> Byte {
        let is_edn = self.notation == Notation::Edn;
        match byte {
            _ if self.in_comment => self.in_comment = byte != b'\n',
            _ if self.escaped => self.escaped = false,
            // A backslash also starts an EDN character literal, such as `\{`.
            b'\\' => self.escaped = true,
            b'"' => self.in_string = !self.in_string,
            _ if self.in_string => {}
            b';' if is_edn => self.in_comment = true,
            _ if self.depth == 0 && self.closing_bracket == Some(byte) => {
                if in_event {
                    return Byte::After;
                }
                self.closing_bracket = None;
                return Byte::Between;
            }
            b'[' if !in_event && self.closing_bracket.is_none() => {
                self.closing_bracket = Some(b']');
                return Byte::Between;
            }
            b'(' if is_edn && !in_event && self.closing_bracket.is_none() => {
                self.closing_bracket = Some(b')');
                return Byte::Between;
            }
            b'{' | b'[' | b'(' => self.depth += 1,
            b'}' | b']' | b')' => {
                self.depth = self.depth.saturating_sub(1);
                if self.depth == 0 {
                    return Byte::Last;
                }
            }
            _ => {}
        }
        let is_space = byte == b',' || byte.is_ascii_whitespace();
        if !in_event && (is_space || self.in_comment) {
            Byte::Between
        } else {
            Byte::Inside
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the events with their positions, and how the input ended.
    fn split_events(text: &str, buffer: usize, notation: Notation) -> (Vec<String>, Next) {
        let input = io::BufReader::with_capacity(buffer, text.as_bytes());
        let mut source = Source::new(input, "h");
        source.expect_events(notation);
        let mut found = Vec::new();
        loop {
            let next = source.next_event().unwrap();
            if matches!(next, Next::End | Next::Cut) {
                return (found, next);
            }
            let text = source.text().unwrap().unwrap();
            let end = if next == Next::Last { "..." } else { "" };
            found.push(format!("{}:{} {text}{end}", source.line, source.column));
        }
    }

    #[test]
    fn events_are_found_in_any_layout() {
        let json = [
            (
                "[{\"a\":1},\n {}]\n",
                &["1:2 {\"a\":1}", "2:2 {}"][..],
                Next::End,
            ),
            (
                "{\"a\":\n [{}]}{\"b\":\"}\\\"{\"}",
                &["1:1 {\"a\":\n [{}]}", "2:7 {\"b\":\"}\\\"{\"}"],
                Next::End,
            ),
            ("[{},", &["1:2 {}"], Next::Cut),
            ("[{\"a\"", &["1:2 {\"a\"..."], Next::Cut),
            ("[{}] x", &["1:2 {}", "1:6 x..."], Next::End),
            ("[[{}]]", &["1:2 [{}]"], Next::End),
            ("[]", &[], Next::End),
        ];
        let edn = [
            (
                "; [\n({:a \\}} ; }\n#b{:c \";\"})",
                &["2:2 {:a \\}}", "3:1 #b{:c \";\"}"][..],
                Next::End,
            ),
            ("#_{} 7 ]", &["1:1 #_{}", "1:6 7 ]"], Next::End),
        ];
        let json = json.map(|case| (Notation::Json, case));
        let edn = edn.map(|case| (Notation::Edn, case));
        for (notation, (text, expected, end)) in json.into_iter().chain(edn) {
            for buffer in [1, 3, 100] {
                let (found, last) = split_events(text, buffer, notation);
                assert_eq!(found, expected, "{text}");
                assert_eq!(last, end, "{text}");
            }
        }
    }

    #[test]
    fn an_endless_event_does_not_exhaust_memory() {
        let endless = io::BufReader::new(io::repeat(b'['));
        let mut source = Source::new(endless, "h");
        source.expect_events(Notation::Json);
        source.max_bytes = 10_000;
        let error = source.next_event().unwrap_err().to_string();
        assert_eq!(error, "h:1:2: the line is longer than 64 MiB");
    }
}
