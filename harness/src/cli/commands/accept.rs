//! `shakedown accept`: adds findings to the file of known findings.

use crate::cli::flags::Output;
use crate::exit::{At as _, Failure, Result, VALID};
use crate::explore::known::file::{self, Reproducer};
use crate::explore::{FINDING_SPEC, cause};
use crate::run_store;
use clap::Args;
use results::RunDir;
use results::explore::{KnownFinding, MergedFinding, Store, Summary};
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub struct Accept {
    /// Directory of an exploration, of a suite run, or of the run of one finding
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// Address of the issue that tracks the findings
    #[arg(long, value_name = "URL")]
    pub issue: String,
    /// The file of known findings, which is created if necessary
    #[arg(long, value_name = "FILE", default_value = "known-findings.yaml")]
    pub known: PathBuf,
    /// Title of the entry, if there is one finding [default: its message and what it needs]
    #[arg(long)]
    pub title: Option<String>,
    #[command(flatten)]
    pub output: Output,
}

/// A finding, with the summary and the directory of its exploration.
type Found = (MergedFinding, Summary, PathBuf);

pub fn run(args: &Accept) -> Result<u8> {
    if !["https://", "http://"]
        .iter()
        .any(|scheme| args.issue.starts_with(scheme))
    {
        return Err(Failure::usage(
            "--issue: expected an address that begins with https://",
        ));
    }
    let found = findings(&args.directory)?;
    if args.title.is_some() && found.len() > 1 {
        let why = format!(
            "--title needs one finding, and here are {}. Name the run of one",
            found.len()
        );
        return Err(why).usage_at(&args.directory);
    }
    // Everything is read first, so that an error leaves the file as it was.
    let entries = found.iter().map(|found| entry(args, found));
    let mut accepted = Vec::new();
    for (entry, reproducer) in entries.collect::<Result<Vec<_>>>()? {
        accepted.push(file::accept(&args.known, entry, &reproducer)?);
    }
    let entries = Vec::from_iter(accepted.iter().map(|(entry, _)| entry.clone()));
    args.output.print(&entries, || {
        for (entry, is_new) in &accepted {
            let what = if *is_new { "added" } else { "already known as" };
            super::print_escaped(format_args!("{what} {}: {}", entry.name, entry.title));
            if entry.failure_rate.failed == 0 && !entry.matches.is_identified_by_signs() {
                println!("  It has not been reproduced, so it only matches where it was seen. Run `shakedown shrink` first, or widen it by hand.");
            }
        }
        let path = file::follow_links(&args.known); let file = path.display(); let reproducers = path.with_extension("");
        super::print_escaped(format_args!(
            "Commit {file} and {}/. Pass the file to `explore --known`, or name it under `known:` in a suite.",
            reproducers.display()
        ));
    })?;
    Ok(VALID)
}

/// Returns the findings that fail the explorations in a directory, or the one whose run it is.
fn findings(directory: &Path) -> Result<Vec<Found>> {
    let path = directory.canonicalize().usage_at(directory)?;
    let mut explorations = Vec::from_iter(
        path.ancestors()
            .find(|path| Store::exists_at(path))
            .map(Path::to_owned),
    );
    if explorations.is_empty() {
        for below in run_store::walk(&path) {
            explorations.extend(Some(below?.0).filter(|path| Store::exists_at(path)));
        }
    }
    let mut found = Vec::new();
    for exploration in &explorations {
        let summary = Store::at(exploration).summary().map_err(Failure::usage)?;
        let is_selected = |merged: &&MergedFinding| {
            let finding = &merged.finding;
            let is_its_run = |run: &String| path.starts_with(exploration.join(run));
            exploration.starts_with(&path) || is_its_run(&finding.run) || is_its_run(&finding.round)
        };
        let selected = summary.findings.iter().filter(is_selected).cloned();
        let mut selected = Vec::from_iter(selected.flat_map(|mut merged| {
            cause::narrow(&mut merged.finding);
            merged.repeats.iter_mut().for_each(cause::narrow);
            let mut entries = merged.into_entries();
            // The runs of the oldest repeats may have been removed.
            let mut repeats = entries.split_off(1);
            repeats.retain(|repeat| exploration.join(&repeat.finding.run).exists());
            entries.into_iter().chain(repeats)
        }));
        if !exploration.starts_with(&path) {
            selected.retain(|merged| is_selected(&merged));
        }
        let with_exploration = |finding| (finding, summary.clone(), exploration.clone());
        found.extend(selected.into_iter().map(with_exploration));
    }
    // A finding that was reproduced has the better cause.
    found.sort_by_key(|(merged, ..)| !merged.finding.is_reproduced);
    match (explorations.is_empty(), found.is_empty()) {
        (true, _) => {
            Err("it contains no exploration. For a test with a schedule, use `finds` in its suite")
                .usage_at(directory)
        }
        (_, true) => Err("it has no finding that is new or has returned").usage_at(directory),
        _ => Ok(found),
    }
}

fn entry(
    args: &Accept,
    (merged, summary, exploration): &Found,
) -> Result<(KnownFinding, Reproducer)> {
    let mut merged = merged.clone();
    let run = exploration.join(&merged.finding.run);
    let mut reproducer = Reproducer::read(&run.join(FINDING_SPEC))?;
    // An earlier release has recorded it.
    if merged.finding.cause.is_none() {
        let results = RunDir::open(&run).and_then(|run| run.read_results());
        let signs = cause::signs(&results.map_err(Failure::usage)?);
        merged.finding.cause = Some(cause::from_record(&merged.finding, &signs));
    }
    let finding = &merged.finding;
    let mut entry = merged.entry();
    if entry.matches.is_any_single_node()
        && let Some(cause) = &finding.cause
    {
        entry.matches.conditions.clone_from(&cause.conditions);
    }
    entry.system.clone_from(&summary.exploration.system);
    let identity = format!(
        "{} {}",
        entry.system,
        serde_json::to_string(&entry.matches)?
    );
    let hash = workloads::seed::derive(0, &identity) % (1 << 24);
    entry.name = (finding.known.clone()).unwrap_or(format!("{}-{hash:06x}", finding.symptom));
    let mut title = entry.matches.title();
    if !entry.matches.is_identified_by_signs() || entry.matches.missing_sync.is_some() {
        let preposition = if finding.has_control() { "by" } else { "after" };
        title += &format!(
            ", {preposition} {}",
            entry.matches.describe().replace('`', "")
        );
    }
    entry.title = args.title.clone().unwrap_or(title);
    entry.issue.clone_from(&args.issue);
    let status = summary
        .statuses
        .iter()
        .find(|status| status.run == finding.run);
    entry.first_seen = status.map_or(summary.exploration.occasion(), |status| {
        status.since.clone()
    });
    entry.accepted = jiff::Timestamp::now().to_string();
    let confirmed = finding
        .attempts
        .iter()
        .rfind(|attempt| attempt.failed && attempt.run == finding.run);
    let confirmed =
        confirmed.map(|attempt| results::explore::FailureRate::new(1, attempt.repetitions));
    entry.failure_rate = finding.failure_rate.or(confirmed).unwrap_or_default();
    reproducer.spec.failure_rate = Some(entry.failure_rate);
    Ok((entry, reproducer))
}
