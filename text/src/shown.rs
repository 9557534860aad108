//! Escapes untrusted text for display, so that it cannot inject markup, terminal escapes or CI commands.
//!
//! There is a function for each destination: [`inline`] and [`lines`] for terminals and logs, [`xml`], [`markdown`] and
//! [`markdown_code`], and [`annotation`] for GitHub Actions. HTML pages use templates that escape markup automatically,
//! and then [`page`].

use std::borrow::Cow;
use std::fmt::Write;

/// Escapes text for use within a line, such as a key or a server's response. Invisible characters, including newlines,
/// become escape sequences.
pub fn inline(text: &str) -> Cow<'_, str> {
    escape_matching(text, is_hidden)
}

/// Abbreviates text longer than `max_chars` to its start, its end, and the number of characters omitted.
pub fn abbreviate(text: &str, max_chars: usize) -> Cow<'_, str> {
    // Fast path: a string never has more characters than bytes.
    let length = if text.len() <= max_chars {
        return Cow::Borrowed(text);
    } else {
        text.chars().count()
    };
    if length <= max_chars {
        return Cow::Borrowed(text);
    }
    let (begin, end) = (max_chars / 2, max_chars / 4);
    let byte_offset = |at: usize| text.char_indices().nth(at).map_or(text.len(), |(at, _)| at);
    Cow::Owned(format!(
        "{}[... {} more characters ...]{}",
        &text[..byte_offset(begin)],
        length - begin - end,
        &text[byte_offset(length - end)..]
    ))
}

/// Capitalizes the first letter.
pub fn capitalize(text: &str) -> String {
    let mut chars = text.chars();
    match chars.next() {
        Some(first) => first.to_uppercase().chain(chars).collect(),
        None => String::new(),
    }
}

/// Escapes multi-line text; call it before adding colors. Newlines are kept, but GitHub workflow commands are
/// neutralized, because the runner interprets them anywhere in a build's output.
pub fn lines(text: &str) -> Cow<'_, str> {
    let shown = escape_matching(text, |c| is_hidden(c) && c != '\n' && c != '\t');
    let is_command = |line: &str| line.trim_start().starts_with("::") || line.contains("##[");
    if !shown.lines().any(is_command) {
        return shown;
    }
    let mut safe = String::with_capacity(shown.len() + 8);
    for line in shown.split_inclusive('\n') {
        let rest = line.trim_start();
        safe.push_str(&line[..line.len() - rest.len()]);
        match rest.strip_prefix("::") {
            Some(rest) => {
                safe.push_str("\\u{3a}:");
                safe.push_str(&rest.replace("##[", "#\\u{23}["));
            }
            None => safe.push_str(&rest.replace("##[", "#\\u{23}[")),
        }
    }
    Cow::Owned(safe)
}

/// Makes the invisible characters of a finished HTML or SVG document visible. Escaping markup leaves them alone, although
/// they can reverse the text around them, or command a terminal that prints the file.
pub fn page(markup: &str) -> Cow<'_, str> {
    escape_matching(markup, |c| is_hidden(c) && !matches!(c, '\n' | '\r' | '\t'))
}

/// Returns whether a character is a control character, changes the text direction, has zero width, or is not allowed in XML.
fn is_hidden(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

fn escape_matching(text: &str, needs_escape: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        if needs_escape(c) {
            shown.extend(c.escape_default())
        } else {
            shown.push(c)
        }
    }
    Cow::Owned(shown)
}

/// Escapes text for an XML 1.0 attribute or element. Characters that XML cannot represent become U+FFFD, and other
/// invisible ones become escape sequences.
pub fn xml(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\n' | '\t' | '\r' => {
                // Writing to a String can't fail.
                let _ = write!(out, "&#{};", c as u32);
            }
            c if (c as u32) < 0x20 || matches!(c as u32, 0xfffe | 0xffff) => out.push('\u{fffd}'),
            c if is_hidden(c) => out.extend(c.escape_default()),
            c => out.push(c),
        }
    }
    out
}

/// Escapes text for Markdown, so that it cannot end a line or table cell, start a tag or heading, or form a link or
/// emphasis.
pub fn markdown(text: &str) -> String {
    let text = text.replace(['\n', '\r'], " ");
    let text = inline(&text);
    let mut safe = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        let is_within_word = || {
            text[..at].ends_with(char::is_alphanumeric)
                && text[at + 1..].starts_with(char::is_alphanumeric)
        };
        match c {
            '|' | '\\' | '[' | ']' | '`' | '*' | '~' => safe.extend(['\\', c]),
            '_' if !is_within_word() => safe.extend(['\\', c]),
            '#' | '>' if safe.is_empty() => safe.extend(['\\', c]),
            '<' => safe += "&lt;",
            '&' => safe += "&amp;",
            c => safe.push(c),
        }
    }
    safe
}

/// Escapes text for a Markdown code span. Backslash escapes do not work there, so backticks become single quotes.
pub fn markdown_code(text: &str) -> String {
    inline(text).replace('`', "'")
}

/// Formats a GitHub workflow command that annotates a build. `level` is `error`, `warning` or `notice`.
pub fn annotation(level: &str, title: &str, message: &str) -> String {
    let data = |text: &str| {
        let shown = escape_matching(text, |c| is_hidden(c) && c != '\n');
        shown.replace('%', "%25").replace('\n', "%0A")
    };
    let title = data(title).replace(':', "%3A").replace(',', "%2C");
    format!("::{level} title={title}::{}\n", data(message))
}

/// Formats a number with thousands separators.
pub fn count(n: u64) -> String {
    let digits = n.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE_TEXT: &str = "a\n::error::b\x1b[31m\u{202e}c|<d>\"&`%";

    #[test]
    fn inline_escapes_newlines_and_control_characters() {
        assert_eq!(
            inline(HOSTILE_TEXT),
            "a\\n::error::b\\u{1b}[31m\\u{202e}c|<d>\"&`%"
        );
        assert!(matches!(inline("größe 😀 x"), Cow::Borrowed(_)));
    }

    #[test]
    fn abbreviate_keeps_the_start_and_the_end_of_long_text() {
        assert!(matches!(
            abbreviate(&"ä".repeat(120), 120),
            Cow::Borrowed(_)
        ));
        let long = format!("begin{}end", "ä".repeat(1_000_000));
        let shown = abbreviate(&long, 120);
        assert!(
            shown.starts_with("beginä") && shown.ends_with("äend"),
            "{shown}"
        );
        assert!(
            shown.contains("[... 999918 more characters ...]"),
            "{shown}"
        );
    }

    #[test]
    fn workflow_commands_are_neutralized() {
        assert_eq!(
            lines("ok: a::b\n  ::error::b\n\tx ##[group]y\x07\n"),
            "ok: a::b\n  \\u{3a}:error::b\n\tx #\\u{23}[group]y\\u{7}\n"
        );
        assert!(matches!(lines("two\nlines\n"), Cow::Borrowed(_)));
    }

    #[test]
    fn every_target_has_its_own_escapes() {
        assert_eq!(page("<p>\x1b\u{202e}\n"), "<p>\\u{1b}\\u{202e}\n");
        assert_eq!(xml("\u{202e}"), "\\u{202e}");
        assert_eq!(xml("a<b>&\"\n\x1b"), "a&lt;b&gt;&amp;&quot;&#10;\u{fffd}");
        assert_eq!(
            markdown("# a|b\n[x](y) <b>\x1b"),
            "\\# a\\|b \\[x\\](y) &lt;b>\\\\u{1b}"
        );
        assert_eq!(
            annotation("error", "a: b, c", "5 % of\r\n::warning::x"),
            "::error title=a%3A b%2C c::5 %25 of\\r%0A::warning::x\n"
        );
    }
}
