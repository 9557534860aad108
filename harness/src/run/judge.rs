//! From what was recorded to what is known: verdicts, measures, and the files that show them.
//!
//! Works on a run folder alone, so `analyze` and `report` do the same as the end of a run.

use super::server_checks;
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::spec::Spec;
use crate::spec::stored::Stored;
use checker::history::taken_back;
use checker::{Budget, Checker, History, Validity, Verdict, explain};
use results::report::Document;
use results::{Folder, LedgerFigures, Recorded, Results, Stretch};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

/// A judged run.
pub struct Judged {
    /// All that there is to tell of it.
    pub said: Document,
    pub folder: Folder,
    pub recorded: Recorded,
    pub results: Results,
}

/// Judges and measures a recorded run, and writes `results.json`, `report.html`, the plots and `junit.xml`.
/// Everything is read from the folder: what was not on disk is not judged.
pub fn judge(folder: Folder, spec: &Spec, progress: &Progress) -> Result<Judged> {
    let stored = Stored::read(&folder)?;
    let history = read_history(&folder.history())?;
    progress.phase("judge", &format!("{} events", history.events.len()));
    let checkers = super::workload::checkers(&stored.spec.workloads)?;
    let budget = spec.check_budget();
    let began = Instant::now();
    let faults = folder.read_faults()?.items;
    let samples = folder.read_status()?.items;
    let spans = taken_back::spans(&faults, &samples);
    // What clients were told stays in the measures: there it counts as lost.
    let judged = match spans.is_empty() {
        true => Cow::Borrowed(&history),
        false => Cow::Owned(history.clone().unanswered_within(&spans)),
    };
    let mut verdicts = verdicts(&judged, &checkers, budget);
    if any_invalid(&verdicts) {
        progress.phase("explain", "the smallest part that is wrong by itself");
        let left = Budget {
            time: time_of(&checkers, budget).saturating_sub(began.elapsed()),
            ..budget
        };
        explain(&judged, &checkers, &mut verdicts, left);
    }
    drop(judged);
    verdicts.values_mut().for_each(Verdict::shorten);
    if history.truncated {
        let cut =
            Verdict::unknown("the history ends in the middle of a line: the run was cut short");
        verdicts.insert("history".into(), cut);
    }
    let probes = folder.read_probes()?.items;
    let verdicts = server_checks::judge(verdicts, &folder, &stored.run, &history, &faults, &probes);
    let ledgers = super::workload::ledgers(&stored.spec.workloads, &history);
    let mut recorded = Recorded {
        run: stored.run,
        history,
        faults,
        probes,
        samples,
        marks: stored.marks,
        verdicts,
        ledgers,
        method: stored.method,
    };
    if recorded.marks.end == 0 {
        recorded.complete_marks();
        recorded.run.remarks.push(format!(
            "The run was cut short: it is judged and measured by what it had recorded until {:.1} s.",
            recorded.marks.end as f64 / 1e9
        ));
    }
    let has_backups = recorded.verdicts.contains_key(super::backups::CHECK);
    for Range { start, end } in spans.into_iter().filter(|_| !has_backups) {
        recorded.run.remarks.push(format!(
            "All servers were lost and came back from the archive, which was behind, as its leader had said. What was \
             acknowledged from {:.2} s to {:.2} s may be gone: it is judged as if nobody had been answered.",
            start as f64 / 1e9,
            end.min(recorded.marks.end) as f64 / 1e9
        ));
    }
    if any_invalid(&recorded.verdicts) {
        super::faults::repeat_by_states(&mut recorded.run, &folder);
    }
    progress.phase("measure", "outages, recovery times, latency");
    let results = results::measure(&recorded);
    folder.write_results(&results)?;
    let said = show(&folder, &recorded, &results)?;
    Ok(Judged {
        said,
        folder,
        recorded,
        results,
    })
}

/// What was recorded in a stretch of a run, and what that comes to, as if it had been a run of its own.
pub fn judge_stretch(
    stretch: &Stretch,
    whole: &Recorded,
    results: &Results,
) -> (Recorded, Results) {
    let mut part = stretch.of(whole);
    part.ledgers = ledgers(&part);
    let measured = stretch.measure(&part, results);
    (part, measured)
}

/// What became of the ledgers' writes that began in a stretch.
pub fn ledgers_of(stretch: &Stretch, whole: &Recorded) -> Vec<LedgerFigures> {
    ledgers(&stretch.of(whole))
}

fn ledgers(part: &Recorded) -> Vec<LedgerFigures> {
    super::workload::ledgers(std::slice::from_ref(&part.run.workload), &part.history)
}

/// Writes what people and build servers read, and gives what people are told.
pub fn show(folder: &Folder, recorded: &Recorded, results: &Results) -> Result<Document> {
    let plots = results::plots::draw(recorded, results);
    folder.write_plots(&plots)?;
    let said = results::report::run::document(results, &plots, &folder.read_spec()?);
    folder.write_report(&said.html())?;
    folder.write_junit(&results::junit::render(results))?;
    Ok(said)
}

/// Runs each checker; one that panics is unknown.
pub fn verdicts(
    history: &History,
    checkers: &[Box<dyn Checker>],
    budget: Budget,
) -> BTreeMap<String, Verdict> {
    checker::check_all(history, checkers, budget)
}

/// What checkers may take in all: each has the whole budget.
pub fn time_of(checkers: &[Box<dyn Checker>], budget: Budget) -> Duration {
    let judges = checkers.iter().filter(|checker| checker.name() != "stats");
    budget.time.saturating_mul(judges.count().max(1) as u32)
}

/// Explains the invalid verdicts within what is left of the budget.
pub fn explain(
    history: &History,
    checkers: &[Box<dyn Checker>],
    verdicts: &mut BTreeMap<String, Verdict>,
    left: Budget,
) {
    let budget = Budget {
        time: left.time.min(explain::TIME),
        ..left
    };
    explain::explain_all_within(history, checkers, verdicts, budget);
}

/// Reads a history; an error names the file, line and column and is the user's to mend.
pub fn read_history(path: &Path) -> Result<History> {
    History::from_path(path).map_err(Failure::usage)
}

fn any_invalid(verdicts: &BTreeMap<String, Verdict>) -> bool {
    verdicts.values().any(|one| one.valid == Validity::Invalid)
}
