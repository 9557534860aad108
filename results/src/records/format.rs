//! The format number of a directory, which is the key `format` of its main JSON document.
//!
//! Each kind of directory has its own number. Raise it when a change would make an earlier release misread the directory,
//! and add a step to the module `migrate`. The directories of 0.3.0 and earlier have no number, which counts as format 0.

use super::run_dir::{Error, Result, io_error};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// A document that is written with its format number.
#[derive(Serialize)]
pub(crate) struct Numbered<'a, T> {
    pub format: u32,
    #[serde(flatten)]
    pub document: &'a T,
}

/// Reads a document, unless its format is newer than `supported`.
pub(crate) fn read<T: DeserializeOwned>(path: &Path, supported: u32) -> Result<T> {
    let text = std::fs::read_to_string(path).map_err(io_error("read", path))?;
    check(&text, path, supported)?;
    serde_json::from_str(&text).map_err(|source| Error::Document {
        path: path.to_owned(),
        source,
    })
}

/// Refuses the text of a document whose format is newer than `supported`. This precedes parsing, which such a document may fail.
pub(crate) fn check(text: &str, path: &Path, supported: u32) -> Result<()> {
    match serde_json::from_str(text) {
        Ok(Number { format }) if format > supported => Err(Error::NewerFormat {
            path: path.to_owned(),
            found: format,
            supported,
        }),
        _ => Ok(()),
    }
}

/// The part of a document that every release can read.
#[derive(Deserialize)]
pub(crate) struct Number {
    #[serde(default)]
    pub format: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_format_is_refused_before_its_fields_are_read() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("suite.json");
        std::fs::write(&path, r#"{"format": 2}"#).unwrap();
        let error = read::<Vec<u32>>(&path, 1).unwrap_err().to_string();
        assert!(error.contains("suite.json has format 2"), "{error}");
        assert_eq!(read::<Number>(&path, 2).unwrap().format, 2);
    }
}
