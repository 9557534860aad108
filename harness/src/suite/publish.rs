//! Writes the reports of a suite run and the index page of all suite runs.
//!
//! They are written at the start and after each run, so that a crash never leaves the previous suite run's reports in
//! place.

use super::export::Export;
use crate::exit::{At as _, Failure, Result};
use crate::investigate::shrink::storage;
use results::explore::FindingStatus;
use results::report::Document;
use results::report::document::code;
use results::run_dir::replace;
use results::suite::store::{self, INDEX, SuiteRunDir};
use results::suite::trend::{self, Trend};
use results::suite::{self, Links, Run, Summary, annotations, junit, overview};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Additional paths to which the reports are copied.
#[derive(Clone, Debug, Default)]
pub struct Copies {
    pub junit: Option<PathBuf>,
    pub html: Option<PathBuf>,
    pub markdown: Option<PathBuf>,
}

impl Copies {
    /// Returns each path with the name of the report to copy. Pipes, devices and links are omitted, because they are
    /// written only once, at the end.
    fn files(&self) -> impl Iterator<Item = (&Path, &str)> {
        let all = [
            (&self.junit, "junit.xml"),
            (&self.html, "report.html"),
            (&self.markdown, "summary.md"),
        ];
        let requested = all
            .into_iter()
            .filter_map(|(path, name)| Some((path.as_deref()?, name)));
        requested.filter(|(path, _)| {
            fs::symlink_metadata(path).map_or(true, |existing| existing.is_file())
        })
    }

    /// Removes stale copies. Call this before anything can fail, so that old reports are not mistaken for new ones.
    pub fn withdraw(&self) -> Result<()> {
        let mut existing = self.files().filter(|(path, _)| path.exists());
        // A bind-mounted file cannot be removed, only truncated.
        existing.try_for_each(|(path, _)| {
            fs::remove_file(path)
                .or_else(|_| fs::write(path, ""))
                .usage_at(path)
        })
    }

    pub fn renew(&self, suite_run: &SuiteRunDir) -> Result<()> {
        for (path, name) in self.files() {
            let source = suite_run.path().join(name);
            let bytes = fs::read(&source).harness_at(&source)?;
            crate::series::create_parent(path)?;
            replace(path, &bytes)
                .or_else(|_| fs::write(path, &bytes))
                .usage_at(path)?;
        }
        Ok(())
    }
}

/// Writes the HTML and Markdown reports of a suite run.
fn write_pages(suite_run: &SuiteRunDir, summary: &Summary, trends: &[Trend]) -> Result<Document> {
    let mut rendered = suite::document(
        summary,
        Some(trends),
        &suite_run.findings()?,
        Links::SuiteRun,
    );
    rendered.facts = rendered
        .facts
        .with("directory", code(suite_run.path().display()));
    suite_run.write("summary.md", &rendered.markdown())?;
    suite_run.write("report.html", &rendered.html())?;
    Ok(rendered)
}

/// Writes all reports of a suite run, and returns the document for the terminal.
pub fn write_reports(
    suite_run: &SuiteRunDir,
    summary: &Summary,
    trends: &[Trend],
) -> Result<Document> {
    suite_run.write("junit.xml", &junit::render(summary, &suite_run.findings()?))?;
    let rendered = write_pages(suite_run, summary, trends)?;
    // Write this last, so that a reader who sees it marked as finished also finds the other reports.
    suite_run.write_results(summary)?;
    suite_run.path().parent().map(write_index).transpose()?;
    Ok(rendered)
}

/// Writes the pages of a suite run again, from its stored summary.
pub(crate) fn rewrite(suite_run: &SuiteRunDir) -> Result<Document> {
    let summary = suite_run.summary().map_err(crate::exit::Failure::usage)?;
    let suite_dir = suite_run.path().parent().unwrap_or(Path::new("."));
    // A suite run that was copied elsewhere has no history, and so no trends.
    let mut history = store::peek(suite_dir)
        .map(|(_, runs)| runs)
        .unwrap_or_default();
    history.retain(|run| run.night <= summary.night);
    write_pages(suite_run, &summary, &trend::trends(&summary, &history))
}

/// Adds the results of shrinking and the comparison with earlier suite runs.
pub(super) fn complete(suite_run: &SuiteRunDir, summary: &mut Summary, history: &[Run]) {
    for violation in &mut summary.violations {
        violation.smallest = storage::smallest(&suite_run.path().join(&violation.run));
    }
    suite_run.mark_removed(summary);
    summary.check_regressions(history);
}

/// Writes the final reports of a suite run, including trends.
pub fn conclude(
    suite_run: &SuiteRunDir,
    summary: &mut Summary,
    history: &[Run],
) -> Result<Document> {
    complete(suite_run, summary, history);
    let trends = trend::trends(summary, history);
    summary.shifts = trend::shifts(&trends);
    let mut rendered = write_reports(suite_run, summary, &trends)?;
    rendered.facts = rendered.facts.with(
        "all suite runs",
        code(suite_run.path().with_file_name(INDEX).display()),
    );
    Ok(rendered)
}

/// Returns the latest suite runs in this directory, newest first. An unreadable one yields a summary with the error.
pub fn latest_suite_runs(suite_dir: &Path) -> Result<Vec<Summary>> {
    let dirs = store::suite_runs(suite_dir)?;
    let latest = dirs
        .iter()
        .rev()
        .take(overview::RECENT_SUITE_RUNS)
        .map(|directory| {
            let suite_run = SuiteRunDir::at(directory);
            suite_run.summary().unwrap_or_else(|error| Summary {
                night: suite_run.name(),
                sentence: error.to_string(),
                ..Summary::default()
            })
        });
    Ok(latest.collect())
}

/// Returns the findings that the overview of these suite runs shows.
pub(crate) fn latest_findings(suite_dir: &Path, suite_runs: &[Summary]) -> Vec<FindingStatus> {
    let newest = overview::newest_with_runs(suite_runs);
    let directory = newest.map(|newest| SuiteRunDir::at(&suite_dir.join(&newest.night)));
    let findings = directory.and_then(|directory| directory.findings().ok());
    findings.unwrap_or_default()
}

/// Hands a finished suite run to a CI server. With an export, the commands in all reports are those that work beside it.
pub(crate) fn deliver(
    suite_run: &SuiteRunDir,
    summary: &Summary,
    junit_file: Option<&Path>,
    export: Option<&Path>,
) -> Result<()> {
    let export = export.map(|directory| Export::write(suite_run, summary, directory));
    let (export, findings) = (export.transpose()?, suite_run.findings()?);
    let portable = |text: String| {
        export
            .as_ref()
            .map_or(text.clone(), |export| export.portable(&text))
    };
    if let Some(path) = junit_file {
        let report = portable(junit::render(summary, &findings));
        fs::write(path, &*text::secrets::redact(&report)).usage_at(path)?;
    }
    super::github::emit(
        &portable(annotations::render(summary, &findings)),
        &portable(super::github::summary(summary, &findings)),
    )
}

/// Writes the index page of all suite runs.
pub fn write_index(suite_dir: &Path) -> Result<()> {
    let name = suite_dir.file_name().unwrap_or_default().to_string_lossy();
    let suite_runs = latest_suite_runs(suite_dir)?;
    let findings = latest_findings(suite_dir, &suite_runs);
    let page = overview::document(&name, &suite_runs, &findings, Links::Suite).html();
    Ok(replace(&suite_dir.join(INDEX), page.as_bytes())?)
}

/// Rewrites the pages that link to these removed runs.
pub fn refresh_after_removal<'a>(runs: impl Iterator<Item = &'a Path>) -> Result<()> {
    let suite_run_dirs = runs.filter_map(|run| run.ancestors().nth(2));
    let suite_runs: BTreeSet<&Path> = suite_run_dirs
        .filter(|directory| SuiteRunDir::exists_at(directory))
        .collect();
    for suite_dir in
        BTreeSet::from_iter(suite_runs.iter().filter_map(|suite_run| suite_run.parent()))
    {
        let (_, mut history) = store::peek(suite_dir).map_err(Failure::usage)?;
        for directory in suite_runs
            .iter()
            .rev()
            .filter(|suite_run| suite_run.starts_with(suite_dir))
        {
            let suite_run = SuiteRunDir::at(directory);
            let summary = suite_run.summary().map_err(Failure::usage)?;
            history.retain(|run| run.night <= summary.night);
            write_pages(&suite_run, &summary, &trend::trends(&summary, &history))?;
        }
        // An export has no index, and a file of that name beside it is the user's.
        if !suite_dir.join(store::HISTORY).exists() {
            continue;
        }
        // If a suite run is in progress, it rewrites the index after its next run.
        if let Some(_lock) = results::dir_lock::DirLock::take(suite_dir).harness_at(suite_dir)? {
            write_index(suite_dir)?;
        }
    }
    Ok(())
}
