//! Says errors of the YAML parser in the words of whoever wrote the file.

use crate::similar;

/// How the parser calls what was expected, and how people do.
const EXPECTED: [(&str, &str); 16] = [
    ("usize", "a whole number"),
    ("u64", "a whole number"),
    ("u32", "a whole number"),
    ("u16", "a whole number up to 65535"),
    ("u8", "a whole number up to 255"),
    ("i64", "a whole number"),
    ("f64", "a number"),
    ("a boolean", "true or false"),
    ("a string", "a text"),
    ("a borrowed string", "a text"),
    ("path string", "a path"),
    ("a sequence", "a list, such as [a, b]"),
    ("a map", "names with values, such as {a: 1}"),
    ("a YAML mapping", "names with values, such as {a: 1}"),
    ("string or map", "a text or names with values"),
    ("a YAML tag starting with '!'", "a name"),
];

/// How the parser calls what was found, and how people do.
const FOUND: [(&str, &str); 4] = [
    ("unit value", "nothing"),
    ("sequence", "a list"),
    ("map", "names with values"),
    ("string \"\"", "an empty text"),
];

/// Line and column, the path of the field, and what is wrong with it.
pub fn of(error: &serde_yaml::Error, text: &str) -> (Option<(usize, usize)>, String, String) {
    let mut said = error.to_string();
    let place = error.location().map(|at| (at.line(), at.column()));
    if let Some((place, problem)) = false_space(text, place) {
        return (Some(place), String::new(), problem);
    }
    if let Some((line, column)) = place {
        said = said.replacen(&format!(" at line {line} column {column}"), "", 1);
        if let Some((place, problem)) = slip(&said, text, line, column) {
            return (Some(place), String::new(), problem);
        }
    }
    let (path, problem) = split(&said);
    (place, path.to_owned(), plain(problem))
}

/// Every message of the parser that has a path begins with one of these words after it.
const BEGINNINGS: [&str; 9] = [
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

/// The path before a message, if there is one. Names of fields have no spaces.
fn split(said: &str) -> (&str, &str) {
    if BEGINNINGS.iter().any(|known| said.starts_with(known)) {
        return ("", said);
    }
    match said.split_once(": ") {
        Some((path, problem)) if !path.contains([' ', '`', '"']) => (path, problem),
        _ => ("", said),
    }
}

fn plain(problem: &str) -> String {
    let typed = ["invalid type: ", "invalid value: "]
        .iter()
        .find_map(|kind| problem.strip_prefix(kind));
    if let Some((found, expected)) = typed.and_then(|rest| rest.rsplit_once(", expected ")) {
        let expected = match expected.starts_with("struct ") {
            true => "names with values, such as {a: 1}",
            false => word(&EXPECTED, expected),
        };
        return format!("{}; expected {expected}", word(&FOUND, found));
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

fn word<'a>(words: &[(&str, &'a str)], said: &'a str) -> &'a str {
    let known = words.iter().find(|(theirs, _)| *theirs == said);
    known.map_or(said, |(_, ours)| ours)
}

/// A character that looks like a space, or like nothing, where YAML goes by spaces: before a name, or behind its colon.
/// The parser takes it for a letter, and may notice at the next line that says something.
fn false_space(text: &str, noticed: Option<(usize, usize)>) -> Option<((usize, usize), String)> {
    let lines = (1..).zip(text.trim_start_matches('\u{feff}').lines());
    let mut lines: Vec<(usize, &str)> = lines
        .filter(|(_, line)| !line.trim_ascii().is_empty() && !line.trim_ascii().starts_with('#'))
        .collect();
    if let Some((noticed, _)) = noticed {
        lines.retain(|(number, _)| *number <= noticed);
        lines.drain(..lines.len().saturating_sub(2));
    }
    lines.into_iter().find_map(|(number, line)| {
        let plain = line.split(['"', '\'', '#']).next()?;
        plain.char_indices().find_map(|(at, sign)| {
            let what = match sign {
                '\u{a0}' | '\u{2007}' | '\u{202f}' => "a no-break space",
                '\u{200b}' | '\u{2060}' | '\u{feff}' => "a space without width",
                _ if sign.is_whitespace() && !sign.is_ascii() => "an unusual space",
                _ => return None,
            };
            let before = &plain[..at];
            let place = match before.split_whitespace().last() {
                None => "at the line's beginning".to_owned(),
                Some(word) if word == "-" || before.ends_with([':', ',']) => {
                    format!("after `{word}`")
                }
                _ => return None,
            };
            let problem = format!(
                "{what} (U+{:04X}) {place}; YAML takes only plain spaces there",
                u32::from(sign)
            );
            Some(((number, before.chars().count() + 1), problem))
        })
    })
}

/// Slips of the pen that the parser only describes from its own point of view, each with its place.
fn slip(said: &str, text: &str, line: usize, column: usize) -> Option<((usize, usize), String)> {
    let written = |line: usize| text.lines().nth(line.checked_sub(1)?);
    if said.contains("cannot start any token") {
        let rest: String = written(line)?.chars().skip(column - 1).collect();
        let problem = match rest.chars().next()? {
            '\t' => "a tab; YAML is indented by spaces".to_owned(),
            _ if rest.starts_with("```") => "``` belongs to the page that this was on".to_owned(),
            other => format!("{other} begins no plain text; put the text in quotes"),
        };
        return Some(((line, column), problem));
    }
    let misread = said.contains("could not find expected ':'")
        || said.contains("mapping values are not allowed")
        || said.starts_with("invalid type: string");
    if !misread {
        return None;
    }
    // A plain text goes on in the next line, where the parser notices.
    [line, line - 1].into_iter().find_map(|line| {
        let (column, name) = glued(written(line)?)?;
        let problem = format!("`{name}:` needs a space before its value");
        Some(((line, column), problem))
    })
}

/// The name in a line such as `nodes:3`, and the column behind it.
fn glued(line: &str) -> Option<(usize, &str)> {
    let indent = line.len() - line.trim_start().len();
    let (name, rest) = line[indent..].split_once(':')?;
    let is_name = !name.is_empty() && !name.contains([' ', '"', '\'', '{', '[']);
    let is_glued = !rest.is_empty() && !rest.starts_with([' ', '\t', '/', ':']);
    (is_name && is_glued).then(|| (indent + name.chars().count() + 2, name))
}
