//! A fast path for typical JSON events, which have only known fields with numbers and unescaped strings. Anything else
//! falls back to the full parser.

use super::{Datum, Tape};
use crate::formats::line::{FIELDS, Fields};

impl Tape {
    /// Extracts the fields of a typical event, or returns `None`. At most one other value may be parsed onto the tape,
    /// which must be empty.
    pub fn fields<'t>(&'t mut self, text: &'t str, fields: &mut Fields<'t>) -> Option<()> {
        let mut rest = text.as_bytes().strip_prefix(b"{")?;
        let mut on_tape = None;
        loop {
            let (field, after) = name(rest.strip_prefix(b" ").unwrap_or(rest))?;
            rest = after.strip_prefix(b" ").unwrap_or(after);
            let at = text.len() - rest.len();
            let (value, length) = match scalar(&text[at..]) {
                Some(found) => found,
                None if on_tape.replace(field).is_some() => return None,
                None => {
                    let mut scanner = self.scanner(&text[at..]);
                    scanner.value(1)?;
                    (Datum::Nil, scanner.at)
                }
            };
            if fields[field].replace(value).is_some() {
                return None;
            }
            match &rest[length..] {
                [b',', after @ ..] => rest = after,
                b"}" => break,
                _ => return None,
            }
        }
        if let Some(field) = on_tape {
            fields[field] = self.values().next();
        }
        Some(())
    }
}

/// Returns the index in [`FIELDS`] of the name at the start of `text`, and the text after its colon.
#[inline]
fn name(text: &[u8]) -> Option<(usize, &[u8])> {
    /// Matches a name that is known at compile time, which takes only a few instructions.
    #[inline]
    fn named<const FIELD: usize>(text: &[u8]) -> Option<(usize, &[u8])> {
        let after = text.strip_prefix(FIELDS[FIELD].as_bytes())?;
        Some((FIELD, after.strip_prefix(b"\":")?))
    }
    let text = text.strip_prefix(b"\"")?;
    match text.first()? {
        b'i' => named::<0>(text),
        b't' => named::<1>(text).or_else(|| named::<3>(text)),
        b'p' => named::<2>(text),
        b'f' => named::<4>(text),
        b'k' => named::<5>(text),
        b'v' => named::<6>(text),
        _ => named::<7>(text),
    }
}

/// Returns the scalar at the start of `text` and its length. The caller must validate what follows.
#[inline]
fn scalar(text: &str) -> Option<(Datum<'_>, usize)> {
    match text.as_bytes() {
        [b'"', rest @ ..] => {
            let length = rest
                .iter()
                .position(|byte| matches!(byte, b'"' | b'\\' | 0..0x20))?;
            (rest[length] == b'"').then(|| (Datum::Text(&text[1..1 + length]), length + 2))
        }
        [b'0', ..] => Some((Datum::Int(0), 1)),
        digits @ [b'1'..=b'9', ..] => {
            let (mut number, mut length) = (0u64, 0);
            while let Some(digit @ b'0'..=b'9') = digits.get(length) {
                number = number.wrapping_mul(10).wrapping_add((digit - b'0').into());
                length += 1;
            }
            // Up to 19 digits cannot have overflowed a `u64`.
            let number = i64::try_from(number).ok().filter(|_| length <= 19)?;
            Some((Datum::Int(number), length))
        }
        bytes => bytes.starts_with(b"null").then_some((Datum::Nil, 4)),
    }
}

#[cfg(test)]
mod tests {
    use super::super::Notation;
    use super::*;

    #[test]
    fn the_fast_path_agrees_with_the_full_parser_or_declines() {
        let usual = [
            "0",
            "17",
            "-3",
            "9223372036854775807",
            "9223372036854775808",
            "18446744073709551617",
            "null",
            "true",
            r#""ä""#,
            r#""a\"b""#,
            r#"[1,["\n"]]"#,
        ];
        let others = ["07", "7.0", "1e3", "nullx", "\"\t\"", "\"a", "", "1}", "[1"];
        for (at, field) in FIELDS.iter().enumerate() {
            for value in usual.iter().chain(&others) {
                let text = format!("{{\"{field}\": {value}}}");
                let [mut fast_tape, mut full_tape] = [Notation::Json; 2].map(Tape::new);
                let mut fields = Fields::default();
                let used_fast_path = fast_tape.fields(&text, &mut fields).is_some();
                assert_eq!(used_fast_path, usual.contains(value), "{text}");
                if used_fast_path {
                    full_tape.scan(&text).unwrap();
                    let expected = full_tape.values().next().unwrap().get(field).unwrap();
                    assert_eq!(fields[at].unwrap().to_string(), expected.to_string());
                }
            }
        }
    }
}
