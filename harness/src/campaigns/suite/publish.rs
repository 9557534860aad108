//! The documents of a night and the page over all nights. They are written when a night begins and after each run, so that
//! whatever ends it leaves none of the night before.

use crate::campaigns::shrink::kept;
use crate::exit::{At as _, Failure, Result};
use results::folder::replace;
use results::report::Document;
use results::report::document::code;
use results::suite::store::{self, INDEX, Night};
use results::suite::trend::{self, Trend};
use results::suite::{self, Links, Run, Summary, junit, nights};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Where documents are asked for besides the night's folder.
#[derive(Clone, Debug, Default)]
pub struct Copies {
    pub junit: Option<PathBuf>,
    pub html: Option<PathBuf>,
    pub markdown: Option<PathBuf>,
}

impl Copies {
    /// Each with the name that it has in the night's folder. Pipes, devices and links are written once, in the end.
    fn files(&self) -> impl Iterator<Item = (&Path, &str)> {
        let all = [
            (&self.junit, "junit.xml"),
            (&self.html, "report.html"),
            (&self.markdown, "summary.md"),
        ];
        let asked = all
            .into_iter()
            .filter_map(|(path, name)| Some((path.as_deref()?, name)));
        asked.filter(|(path, _)| fs::symlink_metadata(path).map_or(true, |there| there.is_file()))
    }

    /// Before anything can go wrong: those of an earlier night must not pass for this one's.
    pub fn withdraw(&self) -> Result<()> {
        let mut there = self.files().filter(|(path, _)| path.exists());
        // One that is mounted by itself can only be emptied.
        there.try_for_each(|(path, _)| {
            fs::remove_file(path)
                .or_else(|_| fs::write(path, ""))
                .usage_at(path)
        })
    }

    pub fn renew(&self, night: &Night) -> Result<()> {
        for (path, name) in self.files() {
            let own = night.path().join(name);
            let bytes = fs::read(&own).harness_at(&own)?;
            replace(path, &bytes)
                .or_else(|_| fs::write(path, &bytes))
                .usage_at(path)?;
        }
        Ok(())
    }
}

/// Writes the page and the Markdown of a night.
fn write_pages(night: &Night, summary: &Summary, trends: &[Trend]) -> Result<Document> {
    let mut said = suite::document(summary, Some(trends));
    said.facts = said.facts.with("folder", code(night.path().display()));
    night.write("summary.md", &said.markdown())?;
    night.write("report.html", &said.html())?;
    Ok(said)
}

/// Writes the documents of a night, and gives what people are told.
pub fn show(night: &Night, summary: &Summary, trends: &[Trend]) -> Result<Document> {
    night.write("junit.xml", &junit::render(summary))?;
    let said = write_pages(night, summary, trends)?;
    // Last: whoever finds it finished finds the others too.
    night.write_results(summary)?;
    night.path().parent().map(show_nights).transpose()?;
    Ok(said)
}

/// Adds what shrinking and the earlier nights have to say.
pub(super) fn complete(night: &Night, summary: &mut Summary, history: &[Run]) {
    for violation in &mut summary.violations {
        violation.smallest = kept::smallest(&night.path().join(&violation.run));
    }
    night.mark_removed(summary);
    summary.hold_against(history);
}

/// Shows a night that has ended, with its trends.
pub fn conclude(night: &Night, summary: &mut Summary, history: &[Run]) -> Result<Document> {
    complete(night, summary, history);
    let trends = trend::trends(summary, history);
    summary.shifts = trend::shifts(&trends);
    let mut said = show(night, summary, &trends)?;
    said.facts = said.facts.with(
        "all nights",
        code(night.path().with_file_name(INDEX).display()),
    );
    Ok(said)
}

/// Of the suite in this folder, the newest first. One that can't be read says so, and hides no other.
pub fn latest_nights(place: &Path) -> Result<Vec<Summary>> {
    let folders = store::nights(place)?;
    let latest = folders.iter().rev().take(nights::NIGHTS).map(|folder| {
        let night = Night::at(folder);
        night.summary().unwrap_or_else(|error| Summary {
            night: night.name(),
            sentence: error.to_string(),
            ..Summary::default()
        })
    });
    Ok(latest.collect())
}

/// Writes the page over all nights.
pub fn show_nights(place: &Path) -> Result<()> {
    let name = place.file_name().unwrap_or_default().to_string_lossy();
    let page = nights::document(&name, &latest_nights(place)?, Links::Suite).html();
    Ok(replace(&place.join(INDEX), page.as_bytes())?)
}

/// Writes the pages anew that led to these runs.
pub fn tell_removed<'a>(runs: impl Iterator<Item = &'a Path>) -> Result<()> {
    let above = runs.filter_map(|run| run.ancestors().nth(2));
    let nights: BTreeSet<&Path> = above.filter(|folder| Night::is_one(folder)).collect();
    for place in BTreeSet::from_iter(nights.iter().filter_map(|night| night.parent())) {
        let (_, mut history) = store::peek(place).map_err(Failure::usage)?;
        for folder in nights.iter().rev().filter(|night| night.starts_with(place)) {
            let night = Night::at(folder);
            let summary = night.summary().map_err(Failure::usage)?;
            history.retain(|run| run.night <= summary.night);
            write_pages(&night, &summary, &trend::trends(&summary, &history))?;
        }
        // A night that goes on writes it after its next run.
        if let Some(_hold) = results::hold::Hold::take(place).harness_at(place)? {
            show_nights(place)?;
        }
    }
    Ok(())
}
