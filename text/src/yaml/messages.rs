//! Rewrites the YAML parser's errors in terms that the author of the file understands.

use super::diagnosis::Problem;
use super::renamed::Renamed;
use crate::similar;
use serde::de::Unexpected;

/// Maps serde's names for expected types to user-facing ones.
const EXPECTED: [(&str, &str); 15] = [
    ("unit", "only the name, without a value"),
    ("usize", "a whole number"),
    ("u64", "a whole number"),
    ("u32", "a whole number"),
    ("u16", "a whole number up to 65535"),
    ("u8", "a whole number up to 255"),
    ("i64", "a whole number"),
    ("f64", "a number"),
    ("a boolean", "true or false"),
    ("a borrowed string", "a string"),
    ("path string", "a path"),
    ("a sequence", "a list, such as [a, b]"),
    ("a map", "a map, such as {a: 1}"),
    ("a YAML mapping", "a map, such as {a: 1}"),
    ("string or map", "a string or a map"),
];

/// Describes a value that was found in place of another.
pub fn describe_value(found: Unexpected<'_>) -> String {
    match found {
        Unexpected::Unit => "nothing".to_owned(),
        Unexpected::Seq => "a list".to_owned(),
        Unexpected::Map => "a map".to_owned(),
        Unexpected::Str("") => "an empty string".to_owned(),
        other => other.to_string(),
    }
}

/// Returns the message for a problem.
pub fn explain(problem: &Problem, renamed: Renamed) -> String {
    match problem {
        Problem::UnknownField(name, known) => unknown("field", name, known, renamed),
        Problem::UnknownVariant(name, known) => unknown("variant", name, known, renamed),
        Problem::Mismatch {
            found, expected, ..
        } => format!("{found}; expected {}", describe_type(expected)),
        Problem::MissingValue(name) => format!("`{name}` needs a value, as in `{name}: ...`"),
        Problem::Other(message) => message.clone(),
    }
}

fn describe_type(expected: &str) -> &str {
    if expected.starts_with("struct ") {
        return "a map, such as {a: 1}";
    }
    let known = EXPECTED
        .iter()
        .find(|(serde_name, _)| *serde_name == expected);
    known.map_or(expected, |(_, user_name)| user_name)
}

/// Lists the known names and suggests a similar one. Former names are accepted, but not recommended.
fn unknown(what: &str, name: &str, known: &[&'static str], renamed: Renamed) -> String {
    let current = |name: &'static str| {
        let mut names = known.iter().copied();
        names
            .find(|known| renamed.former(known) == Some(name))
            .unwrap_or(name)
    };
    let listed = known.iter().filter(|name| current(name) == **name);
    let listed = Vec::from_iter(listed.map(|name| format!("`{name}`")));
    let expected = match listed.as_slice() {
        [] => format!("there are no {what}s"),
        [only] => format!("expected {only}"),
        [one, other] => format!("expected {one} or {other}"),
        all => format!("expected one of {}", all.join(", ")),
    };
    let hint = similar::closest(name, known.iter().copied())
        .map(|intended| format!("; did you mean `{}`?", current(intended)));
    format!(
        "unknown {what} `{name}`, {expected}{}",
        hint.unwrap_or_default()
    )
}

/// Returns the parser's own message without the position.
pub fn without_position(error: &serde_yaml::Error) -> String {
    let message = error.to_string();
    match error.location() {
        Some(at) => {
            let position = format!(" at line {} column {}", at.line(), at.column());
            message.replacen(&position, "", 1)
        }
        None => message,
    }
}

/// Finds a Unicode space or zero-width character where YAML needs an ASCII space: before a key or after its colon. The
/// parser treats it as a letter, and may fail only on the next non-empty line.
pub fn unicode_space(
    text: &str,
    error_position: Option<(usize, usize)>,
) -> Option<((usize, usize), String)> {
    let lines = (1..).zip(text.trim_start_matches('\u{feff}').lines());
    let mut lines: Vec<(usize, &str)> = lines
        .filter(|(_, line)| !line.trim_ascii().is_empty() && !line.trim_ascii().starts_with('#'))
        .collect();
    if let Some((error_position, _)) = error_position {
        lines.retain(|(number, _)| *number <= error_position);
        lines.drain(..lines.len().saturating_sub(2));
    }
    lines.into_iter().find_map(|(number, line)| {
        let plain = line.split(['"', '\'', '#']).next()?;
        plain.char_indices().find_map(|(at, character)| {
            let what = match character {
                '\u{a0}' | '\u{2007}' | '\u{202f}' => "a no-break space",
                '\u{200b}' | '\u{2060}' | '\u{feff}' => "a zero-width space",
                _ if character.is_whitespace() && !character.is_ascii() => "an unusual space",
                _ => return None,
            };
            let before = &plain[..at];
            let location = match before.split_whitespace().last() {
                None => "at the start of the line".to_owned(),
                Some(word) if word == "-" || before.ends_with([':', ',']) => {
                    format!("after `{word}`")
                }
                _ => return None,
            };
            let problem = format!(
                "{what} (U+{:04X}) {location}; YAML allows only ASCII spaces there",
                u32::from(character)
            );
            Some(((number, before.chars().count() + 1), problem))
        })
    })
}

/// Recognizes the typos behind unhelpful syntax errors, and returns a position and a better message. libyaml has no error
/// codes, so this matches on the message text.
pub fn syntax_typo(
    message: &str,
    text: &str,
    (line, column): (usize, usize),
) -> Option<((usize, usize), String)> {
    if message.contains("cannot start any token") {
        let rest: String = line_at(text, line)?.chars().skip(column - 1).collect();
        let problem = match rest.chars().next()? {
            '\t' => "found a tab; indent YAML with spaces".to_owned(),
            _ if rest.starts_with("```") => "``` is a Markdown code fence; remove it".to_owned(),
            other => format!("an unquoted string cannot start with {other}; put it in quotes"),
        };
        return Some(((line, column), problem));
    }
    if message.contains("while scanning a block scalar") {
        let (before, _) = line_at(text, line)?.split_once('>')?;
        let problem = "an unquoted string cannot start with >; put it in quotes";
        return Some(((line, before.chars().count() + 1), problem.to_owned()));
    }
    let is_misread = message.contains("could not find expected ':'")
        || message.contains("mapping values are not allowed");
    is_misread.then(|| colon_without_space(text, line))?
}

fn line_at(text: &str, line: usize) -> Option<&str> {
    text.lines().nth(line.checked_sub(1)?)
}

/// Finds a line such as `nodes:3` at or just before `line`, which the parser reads as one string.
pub fn colon_without_space(text: &str, line: usize) -> Option<((usize, usize), String)> {
    // An unquoted string continues onto the next line, where the parser then fails.
    [line, line - 1].into_iter().find_map(|line| {
        let (column, name) = missing_space(line_at(text, line)?)?;
        let problem = format!("`{name}:` needs a space before its value");
        Some(((line, column), problem))
    })
}

/// Returns the column after the colon and the key, for a line such as `nodes:3` that lacks a space.
fn missing_space(line: &str) -> Option<(usize, &str)> {
    let indent = line.len() - line.trim_start().len();
    let (name, rest) = line[indent..].split_once(':')?;
    let is_name = !name.is_empty() && !name.contains([' ', '"', '\'', '{', '[']);
    let lacks_space = !rest.is_empty() && !rest.starts_with([' ', '\t', '/', ':']);
    (is_name && lacks_space).then(|| (indent + name.chars().count() + 2, name))
}
