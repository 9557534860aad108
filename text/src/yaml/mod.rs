//! Parses YAML configuration files. Errors give the file, line and column, the field, and the expected value.
//!
//! Duplicate keys are rejected in every map, because it is unclear which value was intended.

mod decimals;
mod diagnosis;
mod duplicates;
mod events;
mod limits;
mod messages;
mod renamed;
mod tree;

#[cfg(test)]
mod tests;

pub use renamed::Renamed;

use diagnosis::{Diagnosis, Problem, diagnose};
use serde::de::DeserializeOwned;
use std::fmt;
use tree::Node;

/// A YAML document and its name in error messages.
#[derive(Clone, Copy, Debug)]
pub struct Document<'a> {
    text: &'a str,
    origin: &'a str,
    renamed: Renamed,
}

/// An error in a document, with its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    origin: String,
    /// The 1-based line and column.
    position: Option<(usize, usize)>,
    /// A human-readable name for the enclosing section, such as `test nightly`.
    part: String,
    /// The field's path, such as `background.value`. Empty for the whole document.
    path: String,
    problem: String,
}

impl std::error::Error for Error {}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.origin)?;
        if let Some((line, column)) = self.position {
            write!(f, ":{line}:{column}")?;
        }
        for part in [&self.part, &self.path] {
            if !part.is_empty() {
                write!(f, ": {part}")?;
            }
        }
        write!(f, ": {}", self.problem)
    }
}

/// Parses a document. `origin` is its name in error messages.
pub fn parse<T: DeserializeOwned>(text: &str, origin: &str) -> Result<T, Error> {
    Document::new(text, origin)?.read()
}

/// Returns whether `value` is rejected as a `T` because it has a field that `T`, or a type in it, does not know.
pub fn has_unknown_field<T: DeserializeOwned>(value: &serde_yaml::Value) -> bool {
    let text = serde_yaml::to_string(value).unwrap_or_default();
    diagnose::<T>(&text).is_some_and(|found| matches!(found.problem, Problem::UnknownField(..)))
}

/// Returns the diagnosis of `text` if it is about the same value as the parser's error. They can differ in a document
/// with tags, which the diagnosis ignores.
fn matching_diagnosis<T: DeserializeOwned>(
    text: &str,
    error: &serde_yaml::Error,
) -> Option<Diagnosis> {
    diagnose::<T>(text).filter(|found| found.position == error_position(error))
}

fn error_position(error: &serde_yaml::Error) -> Option<(usize, usize)> {
    error.location().map(|at| (at.line(), at.column()))
}

impl<'a> Document<'a> {
    /// Checks that the text is YAML, stays within the size limits, and has no duplicate keys.
    pub fn new(text: &'a str, origin: &'a str) -> Result<Self, Error> {
        let document = Self {
            text,
            origin,
            renamed: Renamed::default(),
        };
        limits::check(text).map_err(|(position, problem)| Error {
            position,
            ..document.error_at(&[], problem)
        })?;
        duplicates::check(text).map_err(|error| document.error(&error, None))?;
        Ok(document)
    }

    /// Declares the former names of the format. Errors do not recommend them, and paths match either name.
    pub fn with_renamed(self, renamed: Renamed) -> Self {
        Self { renamed, ..self }
    }

    pub fn read<T: DeserializeOwned>(&self) -> Result<T, Error> {
        let text = &decimals::quote(self.text);
        serde_yaml::from_str(text).map_err(|error| {
            let diagnosis = matching_diagnosis::<T>(text, &error);
            Document { text, ..*self }.error(&error, diagnosis.as_ref())
        })
    }

    /// Deserializes a value that was merged from sections of this document. `parts` lists their paths, highest
    /// precedence first. An error points to the first section that contains the field.
    pub fn read_merged<T: DeserializeOwned>(
        &self,
        value: &serde_yaml::Value,
        parts: &[String],
    ) -> Result<T, Error> {
        let text = serde_yaml::to_string(value).map_err(|error| self.error(&error, None))?;
        serde_yaml::from_str(&text).map_err(|error| {
            let diagnosis = matching_diagnosis::<T>(&text, &error);
            let field = match &diagnosis {
                Some(Diagnosis {
                    problem: Problem::UnknownField(name, _),
                    path,
                    ..
                }) => joined(path, name),
                Some(diagnosis) => diagnosis.path.clone(),
                None => String::new(),
            };
            let merged = Document {
                text: &text,
                ..*self
            };
            let paths = Vec::from_iter(parts.iter().map(|part| joined(part, &field)));
            Error {
                position: self.position(&paths),
                ..merged.error(&error, diagnosis.as_ref())
            }
        })
    }

    /// Creates an error located at the first of `paths` that exists, such as `tests[2].settings.sync`.
    pub fn error_at(&self, paths: &[&str], problem: impl fmt::Display) -> Error {
        Error {
            origin: self.origin.to_owned(),
            position: self.position(paths),
            part: String::new(),
            path: String::new(),
            problem: problem.to_string(),
        }
    }

    /// Returns the position of the first of `paths` that exists.
    fn position(&self, paths: &[impl AsRef<str>]) -> Option<(usize, usize)> {
        // `new` passes no paths for a text that exceeds the limits, which must not be parsed.
        paths.first()?;
        let root = Node::parse(self.text)?;
        let mut nodes = paths
            .iter()
            .filter_map(|path| root.find(path.as_ref(), self.renamed));
        nodes.next().map(|node| node.position)
    }

    /// Converts an error of the parser. Without a diagnosis, it keeps the parser's wording.
    fn error(&self, error: &serde_yaml::Error, diagnosis: Option<&Diagnosis>) -> Error {
        let (position, message) = (error_position(error), messages::without_position(error));
        let typo = messages::unicode_space(self.text, position).or_else(|| match diagnosis {
            None => messages::syntax_typo(&message, self.text, position?),
            Some(Diagnosis {
                problem:
                    Problem::Mismatch {
                        is_string: true, ..
                    },
                path,
                ..
            }) if path.is_empty() => messages::colon_without_space(self.text, position?.0),
            Some(_) => None,
        });
        let (position, path, problem) = match (typo, diagnosis) {
            (Some((position, problem)), _) => (Some(position), String::new(), problem),
            (None, Some(found)) => (
                position,
                found.path.clone(),
                messages::explain(&found.problem, self.renamed),
            ),
            (None, None) => (position, String::new(), message),
        };
        Error {
            origin: self.origin.to_owned(),
            position,
            part: String::new(),
            path,
            problem,
        }
    }
}

impl Error {
    /// Adds the human-readable name of the section that the error belongs to.
    pub fn in_section(self, part: impl Into<String>) -> Self {
        Self {
            part: part.into(),
            ..self
        }
    }

    /// Appends text to the problem.
    pub fn followed_by(mut self, text: &str) -> Self {
        self.problem += text;
        self
    }
}

fn joined(path: &str, field: &str) -> String {
    match (path, field) {
        ("", field) => field.to_owned(),
        (path, "") => path.to_owned(),
        (path, field) if field.starts_with('[') => format!("{path}{field}"),
        (path, field) => format!("{path}.{field}"),
    }
}
