//! The forms in which a server or a report may have written a value.

use crate::shown;
use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine as _};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::collections::BTreeSet;

/// Maximum number of escapes on top of each other: a quoted argument in a YAML file that an HTML page shows.
const MAX_ESCAPES: usize = 3;
/// Longer values are only escaped once, because the number of their forms would slow down every search.
const MAX_NESTED_BYTES: usize = 256;
/// A shorter piece of Base64 occurs by chance.
const MIN_BASE64_CHARS: usize = 8;
/// The characters that most libraries encode in a URL (RFC 3986, section 2.3).
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

const ESCAPES: [fn(&str) -> String; 10] = [
    json,
    ascii_json,
    shown::xml,
    shown::markdown,
    |text| shown::xml(text).replace('\'', "&#x27;"),
    |text| shown::xml(text).replace('\'', "&apos;"),
    // A single quote in a shell, in YAML or SQL, and in Python.
    |text| text.replace('\'', "'\"'\"'"),
    |text| text.replace('\'', "'\\''"),
    |text| text.replace('\'', "''"),
    |text| text.replace('\\', "\\\\").replace('\'', "\\'"),
];

/// Returns a value and its escaped and percent-encoded forms.
pub(super) fn escaped(value: &str) -> BTreeSet<String> {
    let mut forms = BTreeSet::from([value.to_owned()]);
    let depth = if value.len() > MAX_NESTED_BYTES {
        1
    } else {
        MAX_ESCAPES
    };
    for _ in 0..depth {
        let escaped = forms
            .iter()
            .flat_map(|form| ESCAPES.map(|escape| escape(form)));
        let escaped = Vec::from_iter(escaped);
        forms.extend(escaped);
    }
    let in_url = utf8_percent_encode(value, RESERVED).to_string();
    forms.extend([
        in_url.replace("%20", "+"),
        in_url.replace("%2F", "/"),
        in_url,
        utf8_percent_encode(value, NON_ALPHANUMERIC).to_string(),
        percent_decode_str(value).decode_utf8_lossy().into_owned(),
        // A side of a comparison.
        value.replace(',', "\\,"),
    ]);
    forms
}

/// Returns a value in Base64, alone and inside a longer text such as the `user:password` of HTTP's basic authentication.
pub(super) fn base64(value: &str) -> Vec<String> {
    let mut forms = vec![BASE64_STANDARD_NO_PAD.encode(value)];
    // Each character has 6 bits. Those at the edges also depend on the neighboring bytes.
    for offset in 0..3_usize {
        let encoded = BASE64_STANDARD_NO_PAD.encode(" ".repeat(offset) + value);
        let inner = (offset * 8).div_ceil(6)..(offset + value.len()) * 8 / 6;
        forms.extend(encoded.get(inner).map(str::to_owned));
    }
    forms.retain(|form| form.len() >= MIN_BASE64_CHARS);
    forms
}

fn json(text: &str) -> String {
    let escape = |c: char| match c {
        '"' | '\\' | '\n' | '\r' | '\t' => c.escape_default().to_string(),
        c if c < ' ' => format!("\\u{:04x}", c as u32),
        c => c.to_string(),
    };
    text.chars().map(escape).collect()
}

/// Escapes as the JSON libraries of Python and Go do: the first all but ASCII, the second the characters of HTML.
fn ascii_json(text: &str) -> String {
    let is_escaped = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if text.is_ascii() => b"<>&".contains(&byte),
        _ => unit > 0x7f,
    };
    let escape = |unit: u16| {
        if is_escaped(unit) {
            format!("\\u{unit:04x}")
        } else {
            char::from(unit as u8).to_string()
        }
    };
    json(text).encode_utf16().map(escape).collect()
}
