//! Values as they stand in files, in JSON and EDN alike.
//!
//! The values of an event lie one behind the other on a [`Tape`], lists and maps before what they hold: so a line takes
//! no memory of its own, however many lists are in it.

mod canonical;
mod edn;
mod json;
mod json_event;

pub use canonical::malformed;
use std::fmt::{self, Write};

/// Deeper nesting is an error: no history needs it.
const DEPTH_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notation {
    Json,
    Edn,
}

#[derive(Debug)]
pub struct Tape {
    notation: Notation,
    /// What was scanned, each text with escapes once more without them.
    text: String,
    parts: Vec<Part>,
}

#[derive(Clone, Copy, Debug)]
enum Part {
    Nil,
    Int(i64),
    Text(Span),
    Word(Span),
    Other(Span),
    /// Of these, the place behind all that they hold.
    List(u32),
    Set(u32),
    Map(u32),
}

/// Bytes of the tape's text.
#[derive(Clone, Copy, Debug)]
struct Span {
    start: u32,
    end: u32,
}

/// A value. Tags of EDN are left out: `#jepsen.history.Op{...}` is the map.
#[derive(Clone, Copy, Debug)]
pub enum Datum<'t> {
    Nil,
    Int(i64),
    Text(&'t str),
    /// A keyword with its colon, a symbol, or a number of EDN that is no whole one of 64 bits; a whole one of JSON that is
    /// larger.
    Word(&'t str),
    /// What JSON has besides, and no operation: true, false and fractions.
    Other(&'t str),
    /// A vector, a list or an array.
    List(Items<'t>),
    Set(Items<'t>),
    /// Names and values take turns.
    Map(Items<'t>),
}

/// What something holds, one by one.
#[derive(Clone, Copy, Debug)]
pub struct Items<'t> {
    tape: &'t Tape,
    at: u32,
    end: u32,
}

/// Why a text is no value.
#[derive(Debug)]
pub struct Wrong {
    /// Where, in bytes.
    pub offset: usize,
    pub problem: String,
    /// The text ends in the middle of something.
    pub is_cut: bool,
}

/// Takes a text apart.
struct Scanner<'a, 't> {
    text: &'a str,
    at: usize,
    /// Where the text begins on the tape.
    base: usize,
    tape: &'t mut Tape,
}

impl Tape {
    pub fn new(notation: Notation) -> Self {
        Self {
            notation,
            text: String::new(),
            parts: Vec::new(),
        }
    }

    pub fn clear(&mut self) {
        self.text.clear();
        self.parts.clear();
    }

    /// Adds the value with which a text begins, if there is any, and tells where it ends. In JSON nothing may follow it.
    pub fn scan(&mut self, text: &str) -> Result<usize, Wrong> {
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

    /// All values that were scanned.
    pub fn values(&self) -> Items<'_> {
        Items {
            tape: self,
            at: 0,
            end: self.parts.len() as u32,
        }
    }

    /// Where a field of the first value begins in its text; 0 if it is not there.
    pub fn offset_of(&self, field: &str) -> usize {
        let found = self.values().next().and_then(|event| event.field(field));
        let name = found.and_then(|(name, _)| name.word());
        // Before the name there is a quote or a colon.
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
        let part = tape.parts[self.at as usize];
        self.at += 1;
        Some(match part {
            Part::Nil => Datum::Nil,
            Part::Int(number) => Datum::Int(number),
            Part::Text(span) => Datum::Text(text(span)),
            Part::Word(span) => Datum::Word(text(span)),
            Part::Other(span) => Datum::Other(text(span)),
            Part::List(end) => Datum::List(self.split_off(end)),
            Part::Set(end) => Datum::Set(self.split_off(end)),
            Part::Map(end) => Datum::Map(self.split_off(end)),
        })
    }
}

impl Items<'_> {
    /// All of it, if it is whole numbers alone, as most lists are.
    pub fn integers(self) -> Option<Vec<i64>> {
        let parts = &self.tape.parts[self.at as usize..self.end as usize];
        let mut integers = Vec::with_capacity(parts.len());
        for part in parts {
            let Part::Int(integer) = part else {
                return None;
            };
            integers.push(*integer);
        }
        Some(integers)
    }

    /// What comes before this place.
    fn split_off(&mut self, end: u32) -> Self {
        let held = Self { end, ..*self };
        self.at = end;
        held
    }
}

impl<'t> Datum<'t> {
    /// What a list holds, if it is so many.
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

    /// What a keyword, symbol or text says.
    pub fn word(self) -> Option<&'t str> {
        match self {
            Datum::Word(word) => Some(word.strip_prefix(':').unwrap_or(word)),
            Datum::Text(text) => Some(text),
            _ => None,
        }
    }

    /// What it says, or as it stands.
    pub fn said(self) -> String {
        self.word().map_or_else(|| self.to_string(), str::to_owned)
    }

    /// What a map holds under a name.
    pub fn get(self, name: &str) -> Option<Datum<'t>> {
        self.field(name).map(|(_, value)| value)
    }

    /// What a map has values for.
    pub fn names(self) -> impl Iterator<Item = &'t str> {
        let parts = match self {
            Datum::Map(parts) => Some(parts),
            _ => None,
        };
        parts
            .into_iter()
            .flatten()
            .step_by(2)
            .filter_map(Datum::word)
    }

    fn field(self, name: &str) -> Option<(Datum<'t>, Datum<'t>)> {
        let Datum::Map(mut parts) = self else {
            return None;
        };
        std::iter::from_fn(|| Some((parts.next()?, parts.next()?)))
            .find(|(found, _)| found.word() == Some(name))
    }

    /// Whether it is of a kind that only JSON has, or that stands in JSON.
    pub fn is_json(self) -> bool {
        match self {
            Datum::Other(_) => true,
            Datum::List(items) | Datum::Set(items) | Datum::Map(items) => {
                items.tape.notation == Notation::Json
            }
            _ => false,
        }
    }

    /// Writes it as JSON, or as EDN.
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
                // In JSON names are texts, also those that are numbers.
                Datum::Int(name) if json && is_map && at % 2 == 0 => write!(f, "\"{name}\"")?,
                item => item.write(f, json)?,
            }
        }
        f.write_str(close)
    }

    pub fn to_json(self) -> serde_json::Value {
        let mut text = String::new();
        let written = self.write(&mut text, true);
        let read = written.ok().and_then(|()| serde_json::from_str(&text).ok());
        read.unwrap_or(serde_json::Value::String(text))
    }
}

/// As it stands in the file.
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
    fn add(&mut self, part: Part) {
        self.tape.parts.push(part);
    }

    /// From an offset up to here.
    fn span(&self, start: usize) -> Span {
        Span {
            start: (self.base + start) as u32,
            end: (self.base + self.at) as u32,
        }
    }

    /// Begins a list, a set or a map; [`close`](Self::close) says which.
    fn open(&mut self) -> usize {
        self.add(Part::Nil);
        self.tape.parts.len() - 1
    }

    fn close(&mut self, opened: usize, kind: fn(u32) -> Part) {
        self.tape.parts[opened] = kind(self.tape.parts.len() as u32);
    }

    /// What follows an opening quote. `None`: it has no end, or what begins here is not allowed in it.
    #[inline]
    fn quoted(&mut self) -> Option<Span> {
        let start = self.at;
        let is_special = |byte: &u8| matches!(byte, b'"' | b'\\' | 0..0x20);
        let length = self.rest().iter().position(is_special);
        self.at += length.unwrap_or(self.rest().len());
        if !self.rest().starts_with(b"\"") {
            return self.unusually_quoted(start);
        }
        let span = self.span(start);
        self.at += 1;
        Some(span)
    }

    /// The same of a text with escapes, or of several lines.
    #[cold]
    fn unusually_quoted(&mut self, start: usize) -> Option<Span> {
        let text = self.text;
        while !self.rest().starts_with(b"\"") {
            match self.rest() {
                [] => return None,
                [b'\\', _, ..] => self.at += 2,
                [0..0x20, ..] if self.tape.notation == Notation::Json => return None,
                _ => self.at += 1,
            }
        }
        let plain = &mut self.tape.text;
        let from = plain.len();
        if let Err(offset) = unescape(&text[start..self.at], plain) {
            self.at = start + offset;
            return None;
        }
        self.at += 1;
        Some(Span {
            start: from as u32,
            end: plain.len() as u32,
        })
    }
}

/// Adds a text without its escapes. An error is the place of one that is not known.
fn unescape(text: &str, plain: &mut String) -> Result<(), usize> {
    let unit = |digits: &str| {
        let digits = digits.get(..4)?;
        let all = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        u16::from_str_radix(digits, 16).ok().filter(|_| all)
    };
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        let place = text.len() - rest.len() + at;
        plain.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        let mut length = 1;
        plain.push(match rest.as_bytes().first() {
            Some(b'n') => '\n',
            Some(b't') => '\t',
            Some(b'r') => '\r',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(sign @ (b'\\' | b'"' | b'/')) => char::from(*sign),
            Some(b'u') => {
                let first = unit(&rest[1..]).ok_or(place)?;
                let second = rest[5..].strip_prefix("\\u").and_then(unit);
                let letters = char::decode_utf16(std::iter::once(first).chain(second)).next();
                // Half of a pair stands alone only in texts that were broken before.
                let letter = letters.and_then(Result::ok);
                let letter = letter.unwrap_or(char::REPLACEMENT_CHARACTER);
                length = if letter.len_utf16() == 2 { 11 } else { 5 };
                letter
            }
            _ => return Err(place),
        });
        rest = &rest[length..];
    }
    plain.push_str(rest);
    Ok(())
}
