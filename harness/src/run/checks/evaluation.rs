//! Checks and measures a recorded run, and writes its results and reports.
//!
//! This module reads only the run directory, so `analyze` and `report` use the same code as the end of a run.

use super::server_logs::ServerLogs;
use super::suspect::Evidence;
use super::{durability, machine_failure, reproducer, server_checks};
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::spec::TestSpec;
use crate::spec::stored::SavedSpec;
use checker::formats::{self, Format};
use checker::history::rollback;
use checker::{Budget, Checker, History, UnknownReason, Validity, Verdict, explain};
use results::amounts::size;
use results::report::Document;
use results::{LedgerMetrics, Recorded, Results, RunDir, RunInterval};
use results::{MachineFailure, MachineFailureKind};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

/// A rate of this many operations per second asks for as many as the store can serve.
const UNLIMITED_RATE: u64 = 1_000_000;

/// A run that has been checked and measured.
pub struct CheckedRun {
    /// The run's report.
    pub report: Document,
    /// The run's directory.
    pub directory: RunDir,
    pub recorded: Recorded,
    pub results: Results,
}

/// Checks and measures a recorded run, and writes `results.json`, `report.html`, the plots and `junit.xml`. All input
/// is read from the run directory.
pub(crate) fn evaluate(
    directory: RunDir,
    spec: &TestSpec,
    progress: &Progress,
) -> Result<CheckedRun> {
    let (recorded, results) = check_and_measure(directory.clone(), spec, progress)?;
    publish(directory, recorded, results)
}

/// Evaluates a run that an error has ended, if its history proves a violation. The checks of the servers do not count, because
/// the error may have left them broken.
pub(crate) fn evaluate_if_violated(
    directory: RunDir,
    spec: &TestSpec,
    progress: &Progress,
) -> Option<CheckedRun> {
    let (recorded, results) = check_and_measure(directory.clone(), spec, progress).ok()?;
    let checkers = crate::run::load::workload::checkers(&spec.workloads).ok()?;
    let mut verdicts = checkers
        .iter()
        .filter_map(|checker| results.checks.get(checker.name()));
    if !verdicts.any(|verdict| verdict.valid == Validity::Invalid) {
        return None;
    }
    publish(directory, recorded, results).ok()
}

fn check_and_measure(
    directory: RunDir,
    spec: &TestSpec,
    progress: &Progress,
) -> Result<(Recorded, Results)> {
    let stored = SavedSpec::read(&directory)?;
    let history = read_history(&directory.history())?;
    progress.phase("check", &format!("{} events", history.events.len()));
    let checkers = crate::run::load::workload::checkers(&stored.spec.workloads)?;
    let budget = super::watchdog::within_allocation_limit(spec.check_budget());
    let started_at = Instant::now();
    let faults = directory.read_faults()?.items;
    let samples = directory.read_status()?.items;
    let spans = rollback::spans(&faults, &samples);
    let load_end = stored
        .marks
        .final_reads_start
        .checked_sub(1)
        .unwrap_or(u64::MAX);
    let nodes = stored.run.nodes.clone();
    let losses = durability::Losses::read(&directory, nodes, &history, &spans, load_end)?;
    // Excusing an operation renumbers its process, so only the original history identifies the client.
    let node_of = |index: u64| {
        let events = &history.events;
        let at = events.binary_search_by_key(&index, |event| event.index);
        stored.run.node_of_process(events[at.ok()?].process.0)
    };
    // Only the checkers excuse what a restore or a permitted loss has undone. In the metrics, it counts as lost.
    let mut verdicts = losses.check(&history, &checkers, budget, |checked, verdicts| {
        if any_invalid(verdicts) {
            progress.phase("explain", "finding a minimal violation");
            let left = Budget {
                time: total_time_limit(&checkers, budget).saturating_sub(started_at.elapsed()),
                ..budget
            };
            explain(checked, &checkers, verdicts, left);
            explain::headline::add_all(checked, &checkers, verdicts, &node_of);
        }
    });
    verdicts.values_mut().for_each(Verdict::shorten);
    if history.truncated {
        let cut = Verdict::unknown(
            UnknownReason::Other,
            "the history ends in the middle of a line: the run was cut short",
        );
        verdicts.insert("history".into(), cut);
    }
    let probes = directory.read_probes()?.items;
    let mut verdicts = server_checks::check(
        verdicts,
        &directory,
        &stored.run,
        &history,
        &faults,
        &probes,
    );
    let evidence = Evidence {
        directory: &directory,
        run: &stored.run,
        events: &[],
        records: &faults,
        logs: &ServerLogs::new(&directory, server_checks::end(&history, &probes)),
    };
    let machine_problems = machine_failure::apply(&mut verdicts, &evidence, &history, &probes);
    if let Some(rate) = stored.spec.failure_rate.filter(|_| !any_invalid(&verdicts)) {
        let passes = crate::run::episodes::completed(&directory).unwrap_or(1);
        verdicts.insert(reproducer::CHECK.into(), reproducer::verdict(rate, passes));
    }
    let ledgers = crate::run::load::workload::ledgers(&stored.spec.workloads, &history);
    let mut recorded = Recorded {
        run: stored.run,
        history,
        faults,
        probes,
        write_probes: directory.read_write_probes()?.items,
        catch_ups: directory.read_catch_ups()?.items,
        rate: fixed_rate(&directory, &stored.spec),
        samples,
        marks: stored.marks,
        verdicts,
        ledgers,
        method: stored.method,
    };
    results::migrate::requested_faults(&mut recorded.run.nemesis, &recorded.faults);
    recorded.run.deadline_s = stored.spec.deadline.0.as_secs_f64();
    if recorded.marks.end == 0 {
        // The last requests never reached the history, so it would seem to fall short of its rate.
        recorded.rate = None;
        recorded.complete_marks();
        recorded.run.is_cut_short = true;
        recorded.run.remarks.push(format!(
            "The run was cut short: the verdict and the metrics cover the first {:.1} s.",
            recorded.marks.end as f64 / 1e9
        ));
    }
    for problem in &machine_problems {
        let remark = format!("The machine was not healthy: {problem}.");
        recorded.run.remarks.push(remark);
    }
    recorded.run.machine_problems = machine_problems;
    let upgrades = crate::run::upgrade::remark(&recorded.run, &recorded.faults);
    recorded.run.remarks.extend(upgrades);
    let has_backups = recorded.verdicts.contains_key(super::backups::CHECK);
    for Range { start, end } in spans.into_iter().filter(|_| !has_backups) {
        recorded.run.remarks.push(format!(
            "All servers were lost and restored from the archive, which was lagging, as the leader had reported. Writes \
             acknowledged from {:.2} s to {:.2} s may be lost, and need not survive the restore.",
            start as f64 / 1e9,
            end.min(recorded.marks.end) as f64 / 1e9
        ));
    }
    if any_invalid(&recorded.verdicts) {
        crate::run::faults::repeat_with_replay(&mut recorded.run, &directory);
    }
    progress.phase("measure", "outages, recovery times, latency");
    let mut results = results::measure(&recorded);
    machine_failure::name_in(&mut results);
    Ok((recorded, results))
}

fn publish(directory: RunDir, recorded: Recorded, results: Results) -> Result<CheckedRun> {
    directory.write_results(&results)?;
    let summary = write_reports(&directory, &recorded, &results)?;
    Ok(CheckedRun {
        report: summary,
        directory,
        recorded,
        results,
    })
}

/// Returns the requests per second that the clients of a run were to send, if they had one fixed rate.
pub(crate) fn fixed_rate(directory: &RunDir, spec: &TestSpec) -> Option<f64> {
    // Load rules and scenarios hold requests back on purpose.
    let is_paced = spec.load.is_empty() && crate::run::episodes::completed(directory).is_none();
    (is_paced && (1..UNLIMITED_RATE).contains(&spec.rate)).then_some(spec.rate as f64)
}

/// Returns the records and results of one interval of a run, as if it were a run of its own.
pub fn measure_interval(
    interval: &RunInterval,
    whole: &Recorded,
    results: &Results,
) -> (Recorded, Results) {
    let mut part = interval.extract(whole);
    part.ledgers = ledgers(&part);
    let measured = interval.measure(&part, results);
    (part, measured)
}

/// Returns the loss metrics of the ledger writes that were invoked in an interval.
pub fn ledgers_of(interval: &RunInterval, whole: &Recorded) -> Vec<LedgerMetrics> {
    ledgers(&interval.extract(whole))
}

fn ledgers(part: &Recorded) -> Vec<LedgerMetrics> {
    crate::run::load::workload::ledgers(std::slice::from_ref(&part.run.workload), &part.history)
}

/// Writes the plots, the HTML report and the JUnit file, and returns the report.
pub fn write_reports(
    directory: &RunDir,
    recorded: &Recorded,
    results: &Results,
) -> Result<Document> {
    let plots = results::plots::draw(recorded, results);
    directory.write_plots(&plots)?;
    let summary = results::report::run::document(results, &plots, &directory.read_spec()?);
    directory.write_report(&summary.html())?;
    directory.write_junit(&results::junit::render(results))?;
    Ok(summary)
}

/// Runs each checker. The verdict of a checker that panics is unknown.
pub fn verdicts(
    history: &History,
    checkers: &[Box<dyn Checker>],
    budget: Budget,
) -> BTreeMap<String, Verdict> {
    checker::check_all(history, checkers, budget)
}

/// Returns the total time limit of the checkers, each of which gets the whole budget.
pub fn total_time_limit(checkers: &[Box<dyn Checker>], budget: Budget) -> Duration {
    let timed_checkers = checkers.iter().filter(|checker| checker.name() != "stats");
    budget
        .time
        .saturating_mul(timed_checkers.count().max(1) as u32)
}

/// Explains the invalid verdicts within the remaining budget.
pub fn explain(
    history: &History,
    checkers: &[Box<dyn Checker>],
    verdicts: &mut BTreeMap<String, Verdict>,
    left: Budget,
) {
    let budget = Budget {
        time: left.time.min(explain::DEFAULT_TIME_LIMIT),
        ..left
    };
    explain::explain_all(history, checkers, verdicts, budget);
}

/// Reads the history of a run. If it is malformed, that is a usage error that names the file, line and column.
pub fn read_history(path: &Path) -> Result<History> {
    let options = formats::Options {
        format: Some(Format::Jsonl),
        nil_reads: None,
        text_max: super::watchdog::max_affordable_bytes(),
    };
    let parsed = formats::read_path(path, options).map_err(Failure::usage)?;
    // The results of a prefix must not replace those of the whole run.
    if let (true, Some(max)) = (parsed.cut, options.text_max) {
        let failure = Failure::harness(format!("{} is larger than {}", path.display(), size(max)));
        let cause = "too little memory to check this run (ulimit -v, -d)";
        return Err(failure.caused_by(MachineFailure::new(MachineFailureKind::OutOfMemory, cause)));
    }
    Ok(parsed.history)
}

fn any_invalid(verdicts: &BTreeMap<String, Verdict>) -> bool {
    verdicts
        .values()
        .any(|verdict| verdict.valid == Validity::Invalid)
}
