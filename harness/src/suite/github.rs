//! Reports the results of a suite to GitHub Actions, as annotations and as a step summary.

use crate::exit::{At as _, Result};
use results::explore::FindingStatus;
use results::report::document::cited;
use results::suite::{Links, Summary};
use std::io::Write;
use std::path::Path;

/// Returns the summary of a job. A relative link leads nowhere on GitHub, so it links to the job's artifacts instead.
pub(super) fn summary(summary: &Summary, findings: &[FindingStatus]) -> String {
    let mut document = results::suite::document(summary, None, findings, Links::Nowhere);
    let variables = ["GITHUB_SERVER_URL", "GITHUB_REPOSITORY", "GITHUB_RUN_ID"];
    if let [Ok(server), Ok(repository), Ok(run)] = variables.map(std::env::var) {
        let address = format!("{server}/{repository}/actions/runs/{run}#artifacts");
        document.facts = document
            .facts
            .with("reports and specs", cited("artifacts", &address));
    }
    document.markdown()
}

pub(super) fn emit(annotations: &str, markdown: &str) -> Result<()> {
    if std::env::var("GITHUB_ACTIONS").is_ok_and(|value| value == "true") {
        eprint!("{}", text::secrets::redact(annotations));
    }
    match std::env::var_os("GITHUB_STEP_SUMMARY") {
        Some(path) if !path.is_empty() => append(Path::new(&path), markdown),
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
