//! Collects the fields and lines of a history file that were ignored, so that its author can be warned about them.

use std::collections::BTreeMap;

/// Maximum number of unknown field names to list.
const MAX_NAMES: usize = 12;
const MAX_NAME_CHARS: usize = 60;

/// Alternative field names that other tools use. Typos are detected without this table.
const SYNONYMS: [(&str, &[&str]); 5] = [
    ("process", &["client", "thread", "worker", "pid"]),
    ("type", &["kind", "phase", "status", "outcome"]),
    (
        "f",
        &["op", "operation", "function", "fn", "action", "method"],
    ),
    ("key", &["k"]),
    (
        "value",
        &[
            "v", "arg", "args", "argument", "input", "output", "result", "ret", "return",
        ],
    ),
];

/// Returns the unknown field that is most likely a misspelling or synonym of the missing `field`.
pub fn likely_match<'n>(field: &str, unknown: &[&'n str]) -> Option<&'n str> {
    let synonyms = SYNONYMS.iter().find(|(known, _)| *known == field);
    let synonym =
        |name: &&str| synonyms.is_some_and(|(_, all)| all.contains(&&*name.to_lowercase()));
    let names = || unknown.iter().copied();
    text::similar::closest(field, names()).or_else(|| names().find(synonym))
}

/// The unknown fields, each with the line of its first occurrence, and events that lack a value.
#[derive(Debug, Default)]
pub struct Unread {
    names: BTreeMap<String, u64>,
    others: u64,
    /// The line of the first event that lacks a required value.
    first_missing_value: Option<u64>,
    /// The first line that is no operation, and the number of such lines.
    skipped: Option<(u64, u64)>,
    /// The line of the first failed cas whose error mentions a mismatch.
    first_unmarked_mismatch: Option<u64>,
}

impl Unread {
    pub fn fields(&mut self, names: &[&str], line: u64) {
        for name in names {
            if self.names.contains_key(*name) {
                continue;
            }
            if self.names.len() < MAX_NAMES {
                self.names.insert((*name).to_owned(), line);
            } else {
                self.others += 1;
            }
        }
    }

    pub fn without_value(&mut self, line: u64) {
        self.first_missing_value.get_or_insert(line);
    }

    /// Records a line that is no operation.
    pub fn skip(&mut self, line: u64) {
        self.skipped.get_or_insert((line, 0)).1 += 1;
    }

    /// Records the error of a cas that failed, which checkers ignore.
    pub fn failed_cas(&mut self, error: &str, line: u64) {
        let is_mismatch = |word: &[u8]| word.eq_ignore_ascii_case(b"mismatch");
        if self.first_unmarked_mismatch.is_none()
            && error.as_bytes().windows("mismatch".len()).any(is_mismatch)
        {
            self.first_unmarked_mismatch = Some(line);
        }
    }

    /// Returns one warning for each kind of problem.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.names.is_empty() {
            let names: Vec<String> = self
                .names
                .iter()
                .map(|(name, line)| {
                    let shown = text::shown::abbreviate(name, MAX_NAME_CHARS);
                    format!("{shown:?} (line {line}{})", suggestion(name))
                })
                .collect();
            let others = match self.others {
                0 => "",
                _ => " and others",
            };
            notes.push(format!(
                "ignored unknown fields: {}{others}",
                names.join(", ")
            ));
        }
        if let Some(line) = self.first_missing_value {
            notes.push(format!(
                "a missing \"value\" was treated as nil, first on line {line}"
            ));
        }
        notes.extend(self.skipped.map(|(line, count)| match count {
            1 => format!("skipped line {line}, which is not an operation"),
            _ => format!("skipped {count} lines that are not operations, first line {line}"),
        }));
        if let Some(line) = self.first_unmarked_mismatch {
            notes.push(format!(
                "the failed cas on line {line} only counts as having no effect; add \"mismatch\": true to check that it found another value"
            ));
        }
        notes
    }
}

/// Suggests the known field that `name` may stand for.
fn suggestion(name: &str) -> String {
    let mut fields = SYNONYMS.iter().map(|(field, _)| *field);
    let field = fields.find(|field| likely_match(field, &[name]).is_some());
    field.map_or_else(String::new, |field| format!(", did you mean {field:?}?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_field_is_found_under_another_name() {
        for (field, unknown, expected) in [
            ("value", &["node", "vaule"][..], Some("vaule")),
            ("value", &["Result"][..], Some("Result")),
            ("process", &["client"][..], Some("client")),
            ("type", &["Type", "node"][..], Some("Type")),
            ("value", &["node", "clock"][..], None),
        ] {
            assert_eq!(
                likely_match(field, unknown),
                expected,
                "{field} {unknown:?}"
            );
        }
    }

    #[test]
    fn each_unknown_field_is_named_once() {
        let mut unread = Unread::default();
        assert!(unread.notes().is_empty());
        unread.fields(&["k", "node"], 3);
        unread.fields(&["k"], 4);
        unread.without_value(5);
        assert_eq!(
            unread.notes(),
            [
                "ignored unknown fields: \"k\" (line 3, did you mean \"key\"?), \"node\" (line 3)",
                "a missing \"value\" was treated as nil, first on line 5",
            ]
        );
    }
}
