//! Settings in YAML. An error names the file, line and column, the field, and what is allowed there.
//!
//! A name that stands twice in one map is refused wherever it is: of two values, nobody knows which one was meant.

mod events;
mod limits;
mod walk;
mod words;

#[cfg(test)]
mod tests;

use serde::de::DeserializeOwned;
use std::fmt;

/// A YAML document, and what it is called in errors.
#[derive(Clone, Copy, Debug)]
pub struct Document<'a> {
    text: &'a str,
    origin: &'a str,
}

/// What is wrong with a document, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    origin: String,
    /// Counted from 1.
    place: Option<(usize, usize)>,
    /// What the field belongs to, for people: `test nightly`.
    part: String,
    /// As in `background.value`; empty: all of it.
    path: String,
    problem: String,
}

impl std::error::Error for Error {}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.origin)?;
        if let Some((line, column)) = self.place {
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

/// Reads a document that came from `origin`.
pub fn parse<T: DeserializeOwned>(text: &str, origin: &str) -> Result<T, Error> {
    Document::new(text, origin)?.read()
}

impl<'a> Document<'a> {
    /// Checks that the text is YAML, stays within the size limits, and has no duplicate keys.
    pub fn new(text: &'a str, origin: &'a str) -> Result<Self, Error> {
        let document = Self { text, origin };
        limits::check(text).map_err(|(place, problem)| Error {
            place,
            ..document.refuse(&[], problem)
        })?;
        walk::check(text).map_err(|error| document.error(&error))?;
        Ok(document)
    }

    pub fn read<T: DeserializeOwned>(&self) -> Result<T, Error> {
        serde_yaml::from_str(self.text).map_err(|error| self.error(&error))
    }

    /// Reads a value that was put together from parts of this document. Each of `parts` is the path of one, those that
    /// count most first: an error names the place in the first part that has the field.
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
            let place = parts
                .iter()
                .find_map(|part| walk::place(self.text, &joined(part, &error.named())));
            Error { place, ..error }
        })
    }

    /// An error about the first of these paths that there is, such as `tests[2].settings.sync`.
    pub fn refuse(&self, paths: &[&str], problem: impl fmt::Display) -> Error {
        Error {
            origin: self.origin.to_owned(),
            place: paths.iter().find_map(|path| walk::place(self.text, path)),
            part: String::new(),
            path: String::new(),
            problem: problem.to_string(),
        }
    }

    fn error(&self, error: &serde_yaml::Error) -> Error {
        let (place, path, problem) = words::of(error, self.text);
        Error {
            origin: self.origin.to_owned(),
            place,
            part: String::new(),
            path,
            problem,
        }
    }
}

impl Error {
    /// The same, said of a part of the document that people know by a name.
    pub fn of(self, part: impl Into<String>) -> Self {
        Self {
            part: part.into(),
            ..self
        }
    }

    /// The path of what the error is about: an unknown field is named in the problem only.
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
