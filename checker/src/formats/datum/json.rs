//! A fast JSON parser. Invalid input is parsed again by `serde_json`, which is several times slower, for its error
//! message.

use super::{MAX_DEPTH, Scanner, SyntaxError, Token};
use serde_json::{Number, Value};

/// Integers below this magnitude are represented exactly by an `f64`.
const MAX_EXACT_F64: f64 = (1u64 << 53) as f64;

impl Scanner<'_, '_> {
    pub fn json(mut self) -> Result<usize, SyntaxError> {
        let scanned = self.value(0);
        if scanned.is_some() && self.peek().is_none() {
            Ok(self.at)
        } else {
            Err(syntax_error(self.text))
        }
    }

    #[inline]
    fn peek(&mut self) -> Option<u8> {
        let bytes = self.text.as_bytes();
        while matches!(bytes.get(self.at), Some(b' ' | b'\t' | b'\r' | b'\n')) {
            self.at += 1;
        }
        bytes.get(self.at).copied()
    }

    #[inline]
    fn take(&mut self) -> Option<u8> {
        let byte = self.peek()?;
        self.at += 1;
        Some(byte)
    }

    pub fn value(&mut self, depth: usize) -> Option<()> {
        if let open @ (b'[' | b'{') = self.peek()? {
            return self.items(open, depth);
        }
        let token = self.scalar()?;
        self.add(token);
        Some(())
    }

    /// Parses a value other than an array or object.
    #[inline]
    fn scalar(&mut self) -> Option<Token> {
        match self.peek()? {
            b'"' => {
                self.at += 1;
                Some(Token::Text(self.quoted()?))
            }
            b'-' | b'0'..=b'9' => self.number(),
            _ => self.literal(),
        }
    }

    fn items(&mut self, open: u8, depth: usize) -> Option<()> {
        let (close, kind): (u8, fn(u32) -> Token) = match open {
            b'[' => (b']', Token::List),
            _ => (b'}', Token::Map),
        };
        if depth == MAX_DEPTH {
            return None;
        }
        let opened = self.open();
        self.at += 1;
        let mut is_empty = true;
        // Fast path: most arrays contain only integers.
        while open == b'[' && matches!(self.peek()?, b'-' | b'0'..=b'9') {
            let number = self.number()?;
            self.add(number);
            is_empty = false;
            match self.take()? {
                b',' => {}
                b']' => {
                    self.close(opened, kind);
                    return Some(());
                }
                _ => return None,
            }
        }
        if is_empty && self.peek()? == close {
            self.at += 1;
        } else {
            loop {
                if open == b'{' {
                    self.name()?;
                }
                self.value(depth + 1)?;
                match self.take()? {
                    b',' => {}
                    byte if byte == close => break,
                    _ => return None,
                }
            }
        }
        self.close(opened, kind);
        Some(())
    }

    /// Parses an object key and its colon. A numeric key becomes an integer, because JSON cannot express integer keys.
    fn name(&mut self) -> Option<()> {
        if self.take()? != b'"' {
            return None;
        }
        let start = self.at;
        let name = self.quoted()?;
        let text = &self.text[start..self.at - 1];
        let number: Option<i64> = match text.as_bytes() {
            [b'-' | b'0'..=b'9', ..] => text.parse().ok(),
            _ => None,
        };
        self.add(match number {
            Some(number) if number.to_string() == text => Token::Int(number),
            _ => Token::Text(name),
        });
        (self.take()? == b':').then_some(())
    }

    #[inline]
    fn number(&mut self) -> Option<Token> {
        let bytes = self.text.as_bytes();
        let is_negative = bytes[self.at] == b'-';
        let first = self.at + usize::from(is_negative);
        let mut number = 0i64;
        let mut at = first;
        while let Some(digit @ b'0'..=b'9') = bytes.get(at) {
            number = number
                .wrapping_mul(10)
                .wrapping_add(i64::from(digit - b'0'));
            at += 1;
        }
        let has_fraction_or_exponent = matches!(bytes.get(at), Some(b'.' | b'e' | b'E'));
        // Up to 18 digits cannot overflow.
        let fits = (1..19).contains(&(at - first)) && (at - first == 1 || bytes[first] != b'0');
        if has_fraction_or_exponent || !fits {
            return self.number_slow();
        }
        self.at = at;
        Some(Token::Int(if is_negative { -number } else { number }))
    }

    /// The slow path for numbers such as `7.0`, fractions, and integers beyond 64 bits.
    #[cold]
    fn number_slow(&mut self) -> Option<Token> {
        let start = self.at;
        let is_number_byte = |byte: &&u8| byte.is_ascii_digit() || b".eE+-".contains(byte);
        self.at += self.rest().iter().take_while(is_number_byte).count();
        let text = &self.text[start..self.at];
        let number: Number = serde_json::from_str(text).ok()?;
        if let Some(number) = number.as_i64() {
            return Some(Token::Int(number));
        }
        let number = number.as_f64()?;
        Some(if number.fract() == 0.0 && number.abs() < MAX_EXACT_F64 {
            Token::Int(number as i64)
        } else if text.contains(['.', 'e', 'E']) {
            Token::Other(self.span(start))
        } else {
            Token::Word(self.span(start))
        })
    }

    #[inline]
    fn literal(&mut self) -> Option<Token> {
        let start = self.at;
        let literal = match self.rest()[0] {
            b'n' => "null",
            b't' => "true",
            _ => "false",
        };
        if !self.rest().starts_with(literal.as_bytes()) {
            return None;
        }
        self.at += literal.len();
        Some(match literal {
            "null" => Token::Nil,
            _ => Token::Other(self.span(start)),
        })
    }
}

fn syntax_error(text: &str) -> SyntaxError {
    let Err(error) = serde_json::from_str::<Value>(text) else {
        return SyntaxError {
            offset: 0,
            problem: format!("nested deeper than {MAX_DEPTH}"),
            is_cut: false,
        };
    };
    let lines = text.split_inclusive('\n').take(error.line() - 1);
    let before: usize = lines.map(str::len).sum();
    // Column 0 refers to the end of the previous line.
    let offset = (before + error.column()).saturating_sub(1);
    // Strip the position, which the caller's error already includes.
    let message = error.to_string();
    let message = message.split(" at line ").next().unwrap_or_default();
    let rest = text.get(offset..).unwrap_or_default();
    let is_delimiter =
        |character: char| character.is_ascii_whitespace() || ",}]".contains(character);
    let word = rest.split(is_delimiter).next().unwrap_or_default();
    let problem = if message == "expected value" && (1..=20).contains(&word.len()) {
        format!("invalid JSON: expected a value, found {word}")
    } else {
        format!("invalid JSON: {message}")
    };
    SyntaxError {
        offset,
        problem,
        is_cut: error.is_eof(),
    }
}
