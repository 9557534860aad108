//! A common representation of parsed JSON and EDN values.
//!
//! The values of an event are stored in preorder on a reusable [`Tape`], so parsing a line allocates nothing, however
//! many collections it contains.

mod canonical;
mod edn;
mod json;
mod json_event;

pub use canonical::malformed;
use std::fmt::{self, Write};

/// Maximum nesting depth. No real history comes close to it.
const MAX_DEPTH: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notation {
    Json,
    Edn,
}

#[derive(Debug)]
pub struct Tape {
    notation: Notation,
    /// The scanned text, followed by an unescaped copy of each string that contains escapes.
    text: String,
    tokens: Vec<Token>,
}

#[derive(Clone, Copy, Debug)]
enum Token {
    Nil,
    Int(i64),
    Text(Span),
    Word(Span),
    Other(Span),
    /// Collections store the tape index just past their last descendant.
    List(u32),
    Set(u32),
    Map(u32),
}

/// A byte range in the tape's text.
#[derive(Clone, Copy, Debug)]
struct Span {
    start: u32,
    end: u32,
}

/// A parsed value. EDN tags are dropped, so `#jepsen.history.Op{...}` is a map.
#[derive(Clone, Copy, Debug)]
pub enum Datum<'t> {
    Nil,
    Int(i64),
    Text(&'t str),
    /// A keyword (with its colon), a symbol, an EDN number that is not a 64-bit integer, or a JSON integer that exceeds
    /// 64 bits.
    Word(&'t str),
    /// A JSON boolean or fraction.
    Other(&'t str),
    /// A vector, a list or an array.
    List(Items<'t>),
    Set(Items<'t>),
    /// A map, as alternating keys and values.
    Map(Items<'t>),
}

/// An iterator over the children of a collection.
#[derive(Clone, Copy, Debug)]
pub struct Items<'t> {
    tape: &'t Tape,
    at: u32,
    end: u32,
}

/// A syntax error.
#[derive(Debug)]
pub struct SyntaxError {
    /// The byte offset of the error.
    pub offset: usize,
    pub problem: String,
    /// Whether the input ended in the middle of a value.
    pub is_cut: bool,
}

/// Parses text onto a tape.
struct Scanner<'a, 't> {
    text: &'a str,
    at: usize,
    /// The offset of `text` within the tape's text.
    base: usize,
    tape: &'t mut Tape,
}

impl Tape {
    pub fn new(notation: Notation) -> Self {
        Self {
            notation,
            text: String::new(),
            tokens: Vec::new(),
        }
    }

    pub fn clear(&mut self) {
        self.text.clear();
        self.tokens.clear();
    }

    /// Parses the first value of `text`, if any, and returns the offset of its end. In JSON, nothing may follow it.
    pub fn scan(&mut self, text: &str) -> Result<usize, SyntaxError> {
        match self.notation {
            Notation::Json => self.scanner(text).json(),
            Notation::Edn => self.scanner(text).edn(),
        }
    }

    fn scanner<'a>(&mut self, text: &'a str) -> Scanner<'a, '_> {
        let base = self.text.len();
        self.text.push_str(text);
        Scanner {
            text,
            at: 0,
            base,
            tape: self,
        }
    }

    /// Returns all top-level values on the tape.
    pub fn values(&self) -> Items<'_> {
        Items {
            tape: self,
            at: 0,
            end: self.tokens.len() as u32,
        }
    }

    /// Returns the byte offset of a field of the first value, or 0 if there is no such field.
    pub fn offset_of(&self, field: &str) -> usize {
        let found = self.values().next().and_then(|event| event.field(field));
        let name = found.and_then(|(name, _)| name.word());
        // Include the quote or colon that precedes the name.
        name.map_or(0, |name| {
            name.as_ptr() as usize - self.text.as_ptr() as usize - 1
        })
    }
}

impl<'t> Iterator for Items<'t> {
    type Item = Datum<'t>;

    #[inline]
    fn next(&mut self) -> Option<Datum<'t>> {
        if self.at == self.end {
            return None;
        }
        let tape = self.tape;
        let text = |span: Span| &tape.text[span.start as usize..span.end as usize];
        let token = tape.tokens[self.at as usize];
        self.at += 1;
        Some(match token {
            Token::Nil => Datum::Nil,
            Token::Int(number) => Datum::Int(number),
            Token::Text(span) => Datum::Text(text(span)),
            Token::Word(span) => Datum::Word(text(span)),
            Token::Other(span) => Datum::Other(text(span)),
            Token::List(end) => Datum::List(self.split_off(end)),
            Token::Set(end) => Datum::Set(self.split_off(end)),
            Token::Map(end) => Datum::Map(self.split_off(end)),
        })
    }
}

impl Items<'_> {
    /// Returns the items if they are all integers. This is a fast path for the common case.
    pub fn integers(self) -> Option<Vec<i64>> {
        let tokens = &self.tape.tokens[self.at as usize..self.end as usize];
        let mut integers = Vec::with_capacity(tokens.len());
        for token in tokens {
            let Token::Int(integer) = token else {
                return None;
            };
            integers.push(*integer);
        }
        Some(integers)
    }

    /// Splits off the items before tape index `end`.
    fn split_off(&mut self, end: u32) -> Self {
        let children = Self { end, ..*self };
        self.at = end;
        children
    }
}

impl<'t> Datum<'t> {
    /// Returns the elements of a list that has exactly `N` of them.
    pub fn exactly<const N: usize>(self) -> Option<[Datum<'t>; N]> {
        let Datum::List(mut items) = self else {
            return None;
        };
        let mut found = [Datum::Nil; N];
        for item in &mut found {
            *item = items.next()?;
        }
        items.next().is_none().then_some(found)
    }

    /// Returns the text of a keyword (without its colon), symbol or string.
    pub fn word(self) -> Option<&'t str> {
        match self {
            Datum::Word(word) => Some(word.strip_prefix(':').unwrap_or(word)),
            Datum::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the text of a keyword, symbol or string, or the printed form of any other value.
    pub fn to_plain_string(self) -> String {
        self.word().map_or_else(|| self.to_string(), str::to_owned)
    }

    /// Returns the value of a map's field.
    pub fn get(self, name: &str) -> Option<Datum<'t>> {
        self.field(name).map(|(_, value)| value)
    }

    /// Returns the field names of a map.
    pub fn names(self) -> impl Iterator<Item = &'t str> {
        let tokens = match self {
            Datum::Map(tokens) => Some(tokens),
            _ => None,
        };
        tokens
            .into_iter()
            .flatten()
            .step_by(2)
            .filter_map(Datum::word)
    }

    /// Returns the fields of a map, each with its name.
    pub fn entries(self) -> impl Iterator<Item = (&'t str, Datum<'t>)> {
        let mut tokens = match self {
            Datum::Map(tokens) => Some(tokens),
            _ => None,
        };
        let pairs = std::iter::from_fn(move || {
            let tokens = tokens.as_mut()?;
            Some((tokens.next()?, tokens.next()?))
        });
        pairs.filter_map(|(name, value)| Some((name.word()?, value)))
    }

    pub fn boolean(self) -> Option<bool> {
        match self {
            Datum::Word(word) | Datum::Other(word) => word.parse().ok(),
            _ => None,
        }
    }

    fn field(self, name: &str) -> Option<(Datum<'t>, Datum<'t>)> {
        let Datum::Map(mut tokens) = self else {
            return None;
        };
        std::iter::from_fn(|| Some((tokens.next()?, tokens.next()?)))
            .find(|(found, _)| found.word() == Some(name))
    }

    /// Returns whether the value is known to come from JSON.
    pub fn is_json(self) -> bool {
        match self {
            Datum::Other(_) => true,
            Datum::List(items) | Datum::Set(items) | Datum::Map(items) => {
                items.tape.notation == Notation::Json
            }
            _ => false,
        }
    }

    /// Prints the value as JSON or EDN.
    fn write(self, f: &mut impl Write, json: bool) -> fmt::Result {
        let (open, items, close) = match self {
            Datum::Nil => return f.write_str(if json { "null" } else { "nil" }),
            Datum::Int(number) => return write!(f, "{number}"),
            Datum::Word(word) | Datum::Other(word) => return f.write_str(word),
            Datum::Text(text) if json => {
                return write!(f, "{}", serde_json::Value::from(text));
            }
            Datum::Text(text) => return write!(f, "{text:?}"),
            Datum::List(items) => ("[", items, "]"),
            Datum::Set(items) => ("#{", items, "}"),
            Datum::Map(items) => ("{", items, "}"),
        };
        let is_map = matches!(self, Datum::Map(_));
        f.write_str(open)?;
        for (at, item) in items.enumerate() {
            f.write_str(match (json, is_map && at % 2 == 1) {
                _ if at == 0 => "",
                (true, true) => ":",
                (true, false) => ",",
                (false, false) if is_map => ", ",
                (false, _) => " ",
            })?;
            match item {
                // JSON object keys are strings, even if they are numeric.
                Datum::Int(name) if json && is_map && at % 2 == 0 => write!(f, "\"{name}\"")?,
                item => item.write(f, json)?,
            }
        }
        f.write_str(close)
    }

    /// Prints the value so that a tape of this notation can scan it again.
    pub fn to_text(self, notation: Notation) -> String {
        let mut text = String::new();
        // The strings of JSON are valid in EDN too.
        let as_json = notation == Notation::Json || matches!(self, Datum::Text(_));
        self.write(&mut text, as_json)
            .expect("writing to a string cannot fail");
        text
    }

    pub fn to_json(self) -> serde_json::Value {
        let mut text = String::new();
        let written = self.write(&mut text, true);
        let read = written.ok().and_then(|()| serde_json::from_str(&text).ok());
        read.unwrap_or(serde_json::Value::String(text))
    }
}

/// Prints the value in the notation of its file.
impl fmt::Display for Datum<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, self.is_json())
    }
}

impl Scanner<'_, '_> {
    #[inline]
    fn rest(&self) -> &[u8] {
        &self.text.as_bytes()[self.at..]
    }

    #[inline]
    fn add(&mut self, token: Token) {
        self.tape.tokens.push(token);
    }

    /// Returns the span from `start` to the current position.
    fn span(&self, start: usize) -> Span {
        Span {
            start: (self.base + start) as u32,
            end: (self.base + self.at) as u32,
        }
    }

    /// Adds a placeholder for a collection. [`close`](Self::close) fills in its type and end.
    fn open(&mut self) -> usize {
        self.add(Token::Nil);
        self.tape.tokens.len() - 1
    }

    fn close(&mut self, opened: usize, kind: fn(u32) -> Token) {
        self.tape.tokens[opened] = kind(self.tape.tokens.len() as u32);
    }

    /// Scans a string after its opening quote. Returns `None` if it is unterminated or invalid at the current position.
    #[inline]
    fn quoted(&mut self) -> Option<Span> {
        let start = self.at;
        let is_special = |byte: &u8| matches!(byte, b'"' | b'\\' | 0..0x20);
        let length = self.rest().iter().position(is_special);
        self.at += length.unwrap_or(self.rest().len());
        if !self.rest().starts_with(b"\"") {
            return self.quoted_slow(start);
        }
        let span = self.span(start);
        self.at += 1;
        Some(span)
    }

    /// The slow path of [`quoted`](Self::quoted), for strings with escapes or control characters.
    #[cold]
    fn quoted_slow(&mut self, start: usize) -> Option<Span> {
        let text = self.text;
        while !self.rest().starts_with(b"\"") {
            match self.rest() {
                [] => return None,
                [b'\\', _, ..] => self.at += 2,
                [0..0x20, ..] if self.tape.notation == Notation::Json => return None,
                _ => self.at += 1,
            }
        }
        let unescaped = &mut self.tape.text;
        let from = unescaped.len();
        if let Err(offset) = unescape(&text[start..self.at], unescaped) {
            self.at = start + offset;
            return None;
        }
        self.at += 1;
        Some(Span {
            start: from as u32,
            end: unescaped.len() as u32,
        })
    }
}

/// Appends the unescaped `text` to `unescaped`. An error is the offset of an invalid escape.
fn unescape(text: &str, unescaped: &mut String) -> Result<(), usize> {
    let unit = |digits: &str| {
        let digits = digits.get(..4)?;
        let all = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        u16::from_str_radix(digits, 16).ok().filter(|_| all)
    };
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        let offset = text.len() - rest.len() + at;
        unescaped.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        let mut length = 1;
        unescaped.push(match rest.as_bytes().first() {
            Some(b'n') => '\n',
            Some(b't') => '\t',
            Some(b'r') => '\r',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(escaped @ (b'\\' | b'"' | b'/')) => char::from(*escaped),
            Some(b'u') => {
                let first = unit(&rest[1..]).ok_or(offset)?;
                let second = rest[5..].strip_prefix("\\u").and_then(unit);
                let decoded = char::decode_utf16(std::iter::once(first).chain(second)).next();
                // An unpaired surrogate occurs only in strings that were already corrupt.
                let character = decoded.and_then(Result::ok);
                let character = character.unwrap_or(char::REPLACEMENT_CHARACTER);
                length = if character.len_utf16() == 2 { 11 } else { 5 };
                character
            }
            _ => return Err(offset),
        });
        rest = &rest[length..];
    }
    unescaped.push_str(rest);
    Ok(())
}
