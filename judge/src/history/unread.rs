//! What stood in a file and was not read: those who wrote it may think that it counts.

use std::collections::BTreeMap;

/// More names than this are only counted.
const NAMES_MAX: usize = 12;
const MAX_NAME_CHARS: usize = 60;

/// Other names of fields that tools write; a slip of the pen is recognized without them.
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

/// The unknown field that seems to be meant where `field` is missing.
pub fn meant<'n>(field: &str, unknown: &[&'n str]) -> Option<&'n str> {
    let synonyms = SYNONYMS.iter().find(|(known, _)| *known == field);
    let synonym =
        |name: &&str| synonyms.is_some_and(|(_, all)| all.contains(&&*name.to_lowercase()));
    let names = || unknown.iter().copied();
    shakedown_text::similar::to(field, names()).or_else(|| names().find(synonym))
}

/// Fields that no reader knows, each with the line where it stood first, and events that lack a value.
#[derive(Debug, Default)]
pub struct Unread {
    names: BTreeMap<String, u64>,
    others: u64,
    /// The first event without a value, where one was due.
    nothing: Option<u64>,
}

impl Unread {
    pub fn fields(&mut self, names: &[&str], line: u64) {
        for name in names {
            if self.names.contains_key(*name) {
                continue;
            }
            match self.names.len() < NAMES_MAX {
                true => drop(self.names.insert((*name).to_owned(), line)),
                false => self.others += 1,
            }
        }
    }

    pub fn without_value(&mut self, line: u64) {
        self.nothing.get_or_insert(line);
    }

    /// A sentence for each kind.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.names.is_empty() {
            let names: Vec<String> = self
                .names
                .iter()
                .map(|(name, line)| {
                    let shown = shakedown_text::shown::short(name, MAX_NAME_CHARS);
                    format!("{shown:?} (line {line}{})", instead_of(name))
                })
                .collect();
            let others = match self.others {
                0 => "",
                _ => " and others",
            };
            notes.push(format!(
                "fields that are not known were left out: {}{others}",
                names.join(", ")
            ));
        }
        if let Some(line) = self.nothing {
            notes.push(format!(
                "\"value\" is missing where one is due, and counts as nil, first in line {line}"
            ));
        }
        notes
    }
}

/// Which field it may stand for.
fn instead_of(name: &str) -> String {
    let mut fields = SYNONYMS.iter().map(|(field, _)| *field);
    let field = fields.find(|field| meant(field, &[name]).is_some());
    field.map_or_else(String::new, |field| format!(", maybe for {field:?}"))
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
            assert_eq!(meant(field, unknown), expected, "{field} {unknown:?}");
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
                "fields that are not known were left out: \"k\" (line 3, maybe for \"key\"), \"node\" (line 3)",
                "\"value\" is missing where one is due, and counts as nil, first in line 5",
            ]
        );
    }
}
