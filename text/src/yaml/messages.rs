//! Rewrites the YAML parser's errors in terms that the author of the file understands.

use crate::similar;

/// Maps the parser's names for expected types to user-facing ones.
const EXPECTED: [(&str, &str); 16] = [
    ("usize", "a whole number"),
    ("u64", "a whole number"),
    ("u32", "a whole number"),
    ("u16", "a whole number up to 65535"),
    ("u8", "a whole number up to 255"),
    ("i64", "a whole number"),
    ("f64", "a number"),
    ("a boolean", "true or false"),
    ("a string", "a string"),
    ("a borrowed string", "a string"),
    ("path string", "a path"),
    ("a sequence", "a list, such as [a, b]"),
    ("a map", "a map, such as {a: 1}"),
    ("a YAML mapping", "a map, such as {a: 1}"),
    ("string or map", "a string or a map"),
    ("a YAML tag starting with '!'", "a name"),
];

/// Maps the parser's names for actual values to user-facing ones.
const FOUND: [(&str, &str); 4] = [
    ("unit value", "nothing"),
    ("sequence", "a list"),
    ("map", "a map"),
    ("string \"\"", "an empty string"),
];

/// Returns the line and column, the field's path, and the message for an error.
pub fn describe(error: &serde_yaml::Error, text: &str) -> (Option<(usize, usize)>, String, String) {
    let mut message = error.to_string();
    let place = error.location().map(|at| (at.line(), at.column()));
    if let Some((place, problem)) = unicode_space(text, place) {
        return (Some(place), String::new(), problem);
    }
    if let Some((line, column)) = place {
        message = message.replacen(&format!(" at line {line} column {column}"), "", 1);
        if let Some((place, problem)) = common_typo(&message, text, line, column) {
            return (Some(place), String::new(), problem);
        }
    }
    let (path, problem) = split(&message);
    (place, path.to_owned(), plain(problem))
}

/// Prefixes of parser messages. A message that starts with one of them has no path before it.
const MESSAGE_PREFIXES: [&str; 9] = [
    "invalid type: ",
    "invalid value: ",
    "invalid length ",
    "unknown field ",
    "unknown variant ",
    "missing field ",
    "duplicate field ",
    "there are no ",
    "`",
];

/// Splits a message into its path, if any, and the rest. Field names contain no spaces.
fn split(message: &str) -> (&str, &str) {
    if MESSAGE_PREFIXES
        .iter()
        .any(|known| message.starts_with(known))
    {
        return ("", message);
    }
    match message.split_once(": ") {
        Some((path, problem)) if !path.contains([' ', '`', '"']) => (path, problem),
        _ => ("", message),
    }
}

fn plain(problem: &str) -> String {
    let typed = ["invalid type: ", "invalid value: "]
        .iter()
        .find_map(|kind| problem.strip_prefix(kind));
    if let Some((found, expected)) = typed.and_then(|rest| rest.rsplit_once(", expected ")) {
        let expected = if expected.starts_with("struct ") {
            "a map, such as {a: 1}"
        } else {
            translate(&EXPECTED, expected)
        };
        return format!("{}; expected {expected}", translate(&FOUND, found));
    }
    let mut names = problem.split('`').skip(1).step_by(2);
    let unknown = ["unknown field ", "unknown variant "]
        .iter()
        .any(|kind| problem.starts_with(kind));
    match names.next().filter(|_| unknown) {
        Some(name) => match similar::to(name, names) {
            Some(meant) => format!("{problem}; did you mean `{meant}`?"),
            None => problem.to_owned(),
        },
        None => problem.to_owned(),
    }
}

fn translate<'a>(words: &[(&str, &'a str)], message: &'a str) -> &'a str {
    let known = words.iter().find(|(theirs, _)| *theirs == message);
    known.map_or(message, |(_, ours)| ours)
}

/// Finds a Unicode space or zero-width character where YAML needs an ASCII space: before a key or after its colon. The
/// parser treats it as a letter, and may fail only on the next non-empty line.
fn unicode_space(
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
        plain.char_indices().find_map(|(at, sign)| {
            let what = match sign {
                '\u{a0}' | '\u{2007}' | '\u{202f}' => "a no-break space",
                '\u{200b}' | '\u{2060}' | '\u{feff}' => "a zero-width space",
                _ if sign.is_whitespace() && !sign.is_ascii() => "an unusual space",
                _ => return None,
            };
            let before = &plain[..at];
            let place = match before.split_whitespace().last() {
                None => "at the start of the line".to_owned(),
                Some(word) if word == "-" || before.ends_with([':', ',']) => {
                    format!("after `{word}`")
                }
                _ => return None,
            };
            let problem = format!(
                "{what} (U+{:04X}) {place}; YAML allows only ASCII spaces there",
                u32::from(sign)
            );
            Some(((number, before.chars().count() + 1), problem))
        })
    })
}

/// Recognizes common typos for which the parser's message is unhelpful, and returns a position and a better message.
fn common_typo(
    message: &str,
    text: &str,
    line: usize,
    column: usize,
) -> Option<((usize, usize), String)> {
    let written = |line: usize| text.lines().nth(line.checked_sub(1)?);
    if message.contains("cannot start any token") {
        let rest: String = written(line)?.chars().skip(column - 1).collect();
        let problem = match rest.chars().next()? {
            '\t' => "found a tab; indent YAML with spaces".to_owned(),
            _ if rest.starts_with("```") => "``` is a Markdown code fence; remove it".to_owned(),
            other => format!("an unquoted string cannot start with {other}; put it in quotes"),
        };
        return Some(((line, column), problem));
    }
    let misread = message.contains("could not find expected ':'")
        || message.contains("mapping values are not allowed")
        || message.starts_with("invalid type: string");
    if !misread {
        return None;
    }
    // An unquoted string continues onto the next line, where the parser then fails.
    [line, line - 1].into_iter().find_map(|line| {
        let (column, name) = missing_space(written(line)?)?;
        let problem = format!("`{name}:` needs a space before its value");
        Some(((line, column), problem))
    })
}

/// Returns the column after the colon and the key, for a line such as `nodes:3` that lacks a space.
fn missing_space(line: &str) -> Option<(usize, &str)> {
    let indent = line.len() - line.trim_start().len();
    let (name, rest) = line[indent..].split_once(':')?;
    let is_name = !name.is_empty() && !name.contains([' ', '"', '\'', '{', '[']);
    let is_glued = !rest.is_empty() && !rest.starts_with([' ', '\t', '/', ':']);
    (is_name && is_glued).then(|| (indent + name.chars().count() + 2, name))
}
