//! The EDN parser.

use super::{MAX_DEPTH, Scanner, Span, SyntaxError, Token};
use crate::history::data::canonical_number;

impl Scanner<'_, '_> {
    pub fn edn(mut self) -> Result<usize, SyntaxError> {
        if self.skip_ignored(0)?.is_some() {
            self.datum(0)?;
        }
        Ok(self.at)
    }

    fn error<T>(&self, offset: usize, problem: impl Into<String>) -> Result<T, SyntaxError> {
        Err(SyntaxError {
            offset,
            problem: problem.into(),
            is_cut: false,
        })
    }

    fn cut(&self) -> SyntaxError {
        SyntaxError {
            offset: self.at,
            problem: "the input ends in the middle of an event".to_owned(),
            is_cut: true,
        }
    }

    /// Skips whitespace, comments and values discarded by `#_`, and returns the next byte.
    fn skip_ignored(&mut self, depth: usize) -> Result<Option<u8>, SyntaxError> {
        loop {
            match self.rest() {
                [b';', rest @ ..] => {
                    let length = rest.iter().position(|byte| *byte == b'\n');
                    self.at += 1 + length.unwrap_or(rest.len());
                }
                [b'#', b'_', ..] => {
                    self.at += 2;
                    let retained = self.tape.tokens.len();
                    self.datum(depth + 1)?;
                    self.tape.tokens.truncate(retained);
                }
                [byte, ..] if *byte == b',' || byte.is_ascii_whitespace() => self.at += 1,
                rest => return Ok(rest.first().copied()),
            }
        }
    }

    fn datum(&mut self, depth: usize) -> Result<(), SyntaxError> {
        if depth > MAX_DEPTH {
            return self.error(self.at, format!("nested deeper than {MAX_DEPTH}"));
        }
        self.skip_ignored(depth)?.ok_or_else(|| self.cut())?;
        let start = self.at;
        match self.rest() {
            [b'[', ..] => self.collection(1, b']', Token::List, depth),
            [b'(', ..] => self.collection(1, b')', Token::List, depth),
            [b'{', ..] => self.collection(1, b'}', Token::Map, depth),
            [b'#', b'{', ..] => self.collection(2, b'}', Token::Set, depth),
            [b'"', ..] => {
                self.at += 1;
                match self.quoted() {
                    Some(text) => self.add(Token::Text(text)),
                    None if self.at == self.text.len() => return Err(self.cut()),
                    None => return self.error(self.at, "invalid escape sequence in a string"),
                }
                Ok(())
            }
            [b'#'] => Err(self.cut()),
            // `##Inf`
            [b'#', b'#', ..] => {
                self.at += 2;
                let word = self.word();
                self.add(Token::Word(word));
                Ok(())
            }
            // Ignore the tag and parse the tagged value.
            [b'#', ..] => {
                self.at += 1;
                self.word();
                if self.at == start + 1 {
                    self.error(start, "expected a tag after #")
                } else {
                    self.datum(depth + 1)
                }
            }
            [end @ (b']' | b')' | b'}'), ..] => {
                self.error(start, format!("unmatched {}", char::from(*end)))
            }
            _ => {
                let word = self.word();
                let token = self.atom(start, word);
                self.add(token);
                Ok(())
            }
        }
    }

    /// Parses a list, set or map whose opening delimiter is `opening` bytes long.
    fn collection(
        &mut self,
        opening: usize,
        close: u8,
        kind: fn(u32) -> Token,
        depth: usize,
    ) -> Result<(), SyntaxError> {
        self.at += opening;
        let opened = self.open();
        let mut count = 0;
        loop {
            match self.skip_ignored(depth + 1)?.ok_or_else(|| self.cut())? {
                byte if byte == close => break,
                other @ (b']' | b')' | b'}') => {
                    let (other, close) = (char::from(other), char::from(close));
                    return self.error(self.at, format!("unexpected {other}; expected {close}"));
                }
                _ => self.datum(depth + 1)?,
            }
            count += 1;
        }
        self.close(opened, kind);
        if count % 2 == 1 && matches!(self.tape.tokens[opened], Token::Map(_)) {
            return self.error(self.at, "the last key of the map has no value");
        }
        self.at += 1;
        Ok(())
    }

    /// Scans a keyword, symbol, number or character up to the next delimiter.
    fn word(&mut self) -> Span {
        let start = self.at;
        let is_delimiter = |byte: &u8| byte.is_ascii_whitespace() || b",;\"[](){}".contains(byte);
        // In a character literal, the byte after the backslash is never a delimiter.
        let first = 2 * usize::from(self.rest().starts_with(b"\\"));
        let first = first.min(self.rest().len());
        let length = self.rest()[first..].iter().position(is_delimiter);
        self.at = length.map_or(self.text.len(), |length| start + first + length);
        self.span(start)
    }

    fn atom(&self, start: usize, word: Span) -> Token {
        let text = &self.text[start..self.at];
        if text == "nil" {
            return Token::Nil;
        }
        if !matches!(text.as_bytes(), [b'0'..=b'9' | b'-' | b'+', ..]) {
            return Token::Word(word);
        }
        // `12N`, `12M` and `12.0` all equal 12.
        let number = text
            .parse()
            .ok()
            .or_else(|| canonical_number(text)?.parse().ok());
        number.map_or(Token::Word(word), Token::Int)
    }
}
