//! Reports the results of a suite to GitHub Actions, as annotations and as a step summary.

use crate::exit::{At as _, Result};
use results::report::Document;
use results::suite::{Summary, annotations};
use std::io::Write;
use std::path::Path;

#[doc(hidden)]
pub use crate::compat::campaigns_suite_github::*;

/// Reports the results if the environment indicates a GitHub Actions build. Workflow commands go to standard error,
/// which GitHub also reads, because standard output is reserved for results.
pub fn report(summary: &Summary, document: &Document) -> Result<()> {
    if std::env::var("GITHUB_ACTIONS").is_ok_and(|value| value == "true") {
        eprint!("{}", annotations::render(summary));
    }
    match std::env::var_os("GITHUB_STEP_SUMMARY") {
        Some(path) if !path.is_empty() => append(Path::new(&path), &document.markdown()),
        _ => Ok(()),
    }
}

/// Appends to the file, because several steps share it.
fn append(path: &Path, text: &str) -> Result<()> {
    let file = std::fs::OpenOptions::new()
        .create(true)
        .append(true)
        .open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .harness_at(path)
        .map_err(|failure| failure.context("GITHUB_STEP_SUMMARY"))
}
