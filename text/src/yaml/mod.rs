//! Parses YAML configuration files. Errors give the file, line and column, the field, and the expected value.
//!
//! Duplicate keys are rejected in every map, because it is unclear which value was intended.

mod events;
mod limits;
mod messages;
mod walk;

#[cfg(test)]
mod tests;

use serde::de::DeserializeOwned;
use std::fmt;

/// A YAML document and its name in error messages.
#[derive(Clone, Copy, Debug)]
pub struct Document<'a> {
    text: &'a str,
    origin: &'a str,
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

impl<'a> Document<'a> {
    /// Checks that the text is YAML, stays within the size limits, and has no duplicate keys.
    pub fn new(text: &'a str, origin: &'a str) -> Result<Self, Error> {
        let document = Self { text, origin };
        limits::check(text).map_err(|(position, problem)| Error {
            position,
            ..document.refuse(&[], problem)
        })?;
        walk::check(text).map_err(|error| document.error(&error))?;
        Ok(document)
    }

    pub fn read<T: DeserializeOwned>(&self) -> Result<T, Error> {
        serde_yaml::from_str(self.text).map_err(|error| self.error(&error))
    }

    /// Deserializes a value that was merged from sections of this document. `parts` lists their paths, highest
    /// precedence first. An error points to the first section that contains the field.
    pub fn read_merged<T: DeserializeOwned>(
        &self,
        value: &serde_yaml::Value,
        parts: &[String],
    ) -> Result<T, Error> {
        let text = serde_yaml::to_string(value).map_err(|error| self.error(&error))?;
        serde_yaml::from_str(&text).map_err(|error| {
            let error = Document {
                text: &text,
                ..*self
            }
            .error(&error);
            let position = parts
                .iter()
                .find_map(|part| walk::position(self.text, &joined(part, &error.named())));
            Error { position, ..error }
        })
    }

    /// Creates an error located at the first of `paths` that exists, such as `tests[2].settings.sync`.
    pub fn refuse(&self, paths: &[&str], problem: impl fmt::Display) -> Error {
        Error {
            origin: self.origin.to_owned(),
            position: paths
                .iter()
                .find_map(|path| walk::position(self.text, path)),
            part: String::new(),
            path: String::new(),
            problem: problem.to_string(),
        }
    }

    fn error(&self, error: &serde_yaml::Error) -> Error {
        let (position, path, problem) = messages::describe(error, self.text);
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
    pub fn of(self, part: impl Into<String>) -> Self {
        Self {
            part: part.into(),
            ..self
        }
    }

    /// Returns the path of the offending field. For an unknown field, its name must be extracted from the message.
    fn named(&self) -> String {
        let unknown = self.problem.strip_prefix("unknown field `");
        match unknown.and_then(|rest| rest.split('`').next()) {
            Some(field) => joined(&self.path, field),
            None => self.path.clone(),
        }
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
