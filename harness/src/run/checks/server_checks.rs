//! Runs the checks of the servers themselves: their logs, unexpected exits, availability, recovery and replicas.
//!
//! [`record_late_exits`] is called while the servers are still running. Everything else is read from the run directory, so that
//! a run can be checked again later.

use super::disk_stops::{self, DiskStops};
use super::recovery::events::{self, Event, EventKind};
use super::recovery::integrity;
use super::server_logs::{Quotations, ServerLogs, complaints};
use super::suspect::{Evidence, Fault};
use super::{backups, failed_steps, recovery, replicas};
use crate::exit::Result;
use crate::run::episodes;
use crate::run::load::interpreter::Clock;
use crate::run::observe::client_errors;
use crate::run::prepare::PreparedRun;
use crate::spec::TestSpec;
use crate::spec::stored::SavedSpec;
use checker::availability::{Attempt, Availability};
use checker::crashes::{self, Exit};
use checker::fault_windows::FaultWindow;
use checker::history::faults::{FaultRecord, Step};
use checker::log_patterns::LogPatterns;
use checker::{History, UnknownReason, Validity, Verdict};
use results::observe::Probe;
use results::{Run, RunDir};
use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::BufReader;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::described::{Description, LogRules};
use testbed::ProcessState;

/// The checks of every run that has servers, by their names under `checks` in `results.json`.
pub const CHECKS: [&str; 3] = [AVAILABILITY, CRASHES, LOG_PATTERNS];
pub(crate) const AVAILABILITY: &str = "availability";
pub(crate) const CRASHES: &str = "crashes";
pub(crate) const LOG_PATTERNS: &str = "log-patterns";
/// The check that is reported only if clients could not parse some responses.
const CLIENTS: &str = "clients";
/// The check that is reported only if a helper process failed to run.
const HELPERS: &str = "helpers";
/// During a run, the pause after a search of the logs is at least this long, and this multiple of the time that it took.
const MIN_LOG_SEARCH_PAUSE: Duration = Duration::from_secs(1);
const LOG_SEARCH_PAUSE_FACTOR: u32 = 20;

/// Records the servers that exited after the nemesis stopped supervising them, so that they are checked like other
/// exits. Returns a remark for each server that could not be inspected.
pub async fn record_late_exits(
    prepared: &PreparedRun,
    directory: &RunDir,
    time: u64,
) -> Result<Vec<String>> {
    let mut remarks = Vec::new();
    let Some(environment) = &prepared.environment else {
        return Ok(remarks);
    };
    let known = directory.read_faults()?.items;
    let mut fault = known.iter().map(|record| record.fault).max().unwrap_or(0);
    for node in environment.nodes() {
        let Some(process) = crate::run::servers::process(prepared.system.as_ref(), node.id())
        else {
            continue;
        };
        match node.state(&process).await {
            Ok(ProcessState::Gone) => {}
            Ok(_) => continue,
            Err(error) => {
                remarks.push(format!(
                    "cannot determine whether a server was still running at the end: {error}"
                ));
                continue;
            }
        }
        fault += 1;
        let mut error = format!(
            "{}: process {} had exited by the end of the run",
            node.id(),
            process.pid
        );
        let host = node.external_exit_cause(&process);
        if let Some(why) = &host {
            error.push_str(&format!(": {why}"));
        }
        tracing::error!(error, "a server exited unexpectedly");
        let record =
            FaultRecord::from_exit(fault, time, node.id().to_string(), host.is_some(), error);
        let journal = nemesis::FaultJournal::create(directory.path())?;
        journal.append(&record).await?;
    }
    Ok(remarks)
}

/// Adds the verdicts of the server checks that the run expects. An unexpected exit is checked in every run. The
/// history's `verdicts` are passed in so that the first faulty node can be determined across all checks.
pub fn check(
    mut verdicts: BTreeMap<String, Verdict>,
    directory: &RunDir,
    run: &Run,
    history: &History,
    faults: &[FaultRecord],
    probes: &[Probe],
) -> BTreeMap<String, Verdict> {
    let windows = FaultWindow::from_records(faults);
    let logs = ServerLogs::new(directory, end(history, probes));
    let stops = disk_stops(run, faults, &logs);
    let (mut events, unreadable) = match events::read(directory) {
        Ok(events) => (events, None),
        Err(error) => (
            Vec::new(),
            Some(Verdict::unknown(UnknownReason::Other, error.to_string())),
        ),
    };
    events.extend(recovery::repairs::events(directory, faults));
    let quotations = Quotations::new(&logs);
    let (injected, exits) = (Fault::all(faults), exits(faults, &quotations));
    let expected = |name: &str| run.expected_checks.iter().any(|check| check == name);
    let helpers = Vec::from_iter(run.failed_helpers.values().cloned());
    let uncertainty = |uncertainties: &[String]| {
        (!uncertainties.is_empty())
            .then(|| Verdict::unknown(UnknownReason::Other, uncertainties.join("; ")))
    };
    let recovery = || {
        unreadable.unwrap_or_else(|| recovery::verdict::recovery(&events, &injected, &quotations))
    };
    let has_crashes = expected(CRASHES) || !exits.is_empty();
    let availability = || {
        let windows = end_at_healing(&windows, faults, &events);
        check_availability(run, &attempts(history, probes), &windows)
    };
    let checks = [
        (recovery::CHECK, expected(recovery::CHECK).then(recovery)),
        (
            recovery::STATUS_CHECK,
            recovery::verdict::status(&events, &injected),
        ),
        (
            replicas::CHECK,
            replicas::check(directory, history, &events),
        ),
        (
            backups::CHECK,
            expected(backups::CHECK).then(|| backups::check(directory, faults)),
        ),
        (
            episodes::CHECK,
            expected(episodes::CHECK).then(|| episodes::check(directory)),
        ),
        (
            integrity::CHECK,
            expected(integrity::CHECK).then(|| integrity::verdict(&events, &injected)),
        ),
        (
            replicas::DIGEST_CHECK,
            replicas::check_digests(&events, &injected),
        ),
        (CLIENTS, uncertainty(&run.malformed_responses)),
        (HELPERS, uncertainty(&helpers)),
        (failed_steps::CHECK, failed_steps::check(directory)),
        (
            CRASHES,
            has_crashes.then(|| check_crashes(run, exits, &windows, &stops, &events)),
        ),
        (
            LOG_PATTERNS,
            expected(LOG_PATTERNS).then(|| search_logs(directory, run, &logs, &stops, &windows)),
        ),
        (AVAILABILITY, expected(AVAILABILITY).then(availability)),
    ];
    verdicts.extend(
        checks
            .into_iter()
            .filter_map(|(name, verdict)| Some((name.to_owned(), verdict?))),
    );
    replicas::add_differing_fields(&mut verdicts, &events);
    if let Some(crashes) = verdicts.get_mut(CRASHES) {
        add_errors(crashes, faults, &quotations);
    }
    if let Some(stats) = verdicts.get_mut("stats") {
        stats.attach(&client_errors::count(run, history, probes));
    }
    let evidence = Evidence {
        directory,
        run,
        events: &events,
        records: faults,
        logs: &logs,
    };
    crate::run::environment::tunnel::apply(&mut verdicts, directory);
    super::disk_limits::apply(&mut verdicts, &evidence, history);
    evidence.attach_suspect(&mut verdicts);
    evidence.add_headlines(history, &mut verdicts);
    verdicts
}

/// Returns the time of the last request of a run.
pub(crate) fn end(history: &History, probes: &[Probe]) -> u64 {
    let last_probe = probes.last().map(|probe| probe.done);
    let last_event = history.events.last().map(|event| event.time);
    last_probe.max(last_event).unwrap_or(0)
}

/// Returns once the logs of a running cluster on this machine fail the check `log-patterns`.
pub async fn await_logged_violation(directory: RunDir, run: Run, clock: Clock) {
    let (inputs, mut pause) = (Arc::new((directory, run)), MIN_LOG_SEARCH_PAUSE);
    loop {
        tokio::time::sleep(pause).await;
        let (inputs, began) = (inputs.clone(), Instant::now());
        let search = testbed::blocking::spawn(move || {
            let (directory, run) = &*inputs;
            let faults = directory.read_faults().ok()?.items;
            let windows = FaultWindow::from_records(&faults);
            let logs = ServerLogs::new(directory, clock.now());
            Some(
                search_logs(
                    directory,
                    run,
                    &logs,
                    &disk_stops(run, &faults, &logs),
                    &windows,
                )
                .valid,
            )
        });
        if let Ok(Some(Validity::Invalid)) = search.await {
            return;
        }
        pause = MIN_LOG_SEARCH_PAUSE.max(LOG_SEARCH_PAUSE_FACTOR * began.elapsed());
    }
}

fn disk_stops<'a>(
    run: &'a Run,
    faults: &[FaultRecord],
    logs: &ServerLogs,
) -> BTreeMap<&'a str, DiskStops> {
    let nodes = run.nodes.iter();
    nodes
        .map(|node| (node.as_str(), DiskStops::new(node, faults, logs)))
        .collect()
}

fn check_crashes(
    run: &Run,
    exits: Vec<Exit>,
    windows: &[FaultWindow],
    stops: &BTreeMap<&str, DiskStops>,
    events: &[Event],
) -> Verdict {
    let (mut fatal, mut others): (Vec<_>, Vec<_>) = exits
        .into_iter()
        .partition(|exit| begins_crash_loop(exit, events));
    fatal.extend(events.iter().filter_map(|event| match &event.kind {
        EventKind::Crashed(crash) => Some(Exit {
            node: crash.node.clone(),
            time: crash.first_bad,
            cause: format!("it {}", crash.description),
            with_host: false,
        }),
        _ => None,
    }));
    // A fault excuses exits until the server has recovered. It excuses neither a crash loop nor a crash during a stop.
    if !fatal.is_empty() {
        return crashes::check(&fatal, &[], run.nodes.len());
    }
    let is_deliberate = |exit: &Exit| {
        let stops = stops.get(exit.node.as_str());
        stops.is_some_and(|stops| stops.allows(exit.time))
    };
    others.retain(|exit| exit.with_host || !is_deliberate(exit));
    crashes::check(&others, windows, run.nodes.len())
}

fn check_availability(run: &Run, attempts: &[Attempt], windows: &[FaultWindow]) -> Verdict {
    let defaults = Availability::default();
    let startup_timeout = Duration::try_from_secs_f64(run.startup_timeout_s).unwrap_or_default();
    let slow_threshold = Duration::try_from_secs_f64(run.late_after_s).unwrap_or_default();
    let checker = Availability {
        recovery: defaults.recovery.max(startup_timeout),
        outage: defaults.outage.max(slow_threshold * 4),
        silence: defaults.silence.max(slow_threshold * 2),
    };
    let verdict = checker.check(attempts, windows);
    match run.failed_helpers.values().next() {
        // The store is not to blame for an outage if one of its helper processes never ran.
        Some(helper) if verdict.valid == Validity::Invalid => Verdict::unknown(
            UnknownReason::Other,
            format!("{}; but {helper}", verdict.reason),
        ),
        _ => verdict,
    }
}

/// Ends the faults that were never healed only because a server does not recover, so that they excuse no later outage.
fn end_at_healing(
    windows: &[FaultWindow],
    records: &[FaultRecord],
    events: &[Event],
) -> Vec<FaultWindow> {
    let has_failed = events
        .iter()
        .any(|event| matches!(event.kind, EventKind::Failed(_)));
    let heals = records.iter().filter(|record| record.step == Step::Heal);
    let last_heal = heals.map(|record| record.time).max().filter(|_| has_failed);
    let end = |window: &FaultWindow| FaultWindow {
        to: window.to.or(last_heal),
        ..window.clone()
    };
    windows.iter().map(end).collect()
}

fn begins_crash_loop(exit: &Exit, events: &[Event]) -> bool {
    events.iter().any(|event| match &event.kind {
        EventKind::Failed(failure) => {
            failure.symptom == "crash-loop"
                && failure.node == exit.node
                && failure.first_bad <= exit.time
        }
        _ => false,
    })
}

/// Adds to each crash of a verdict the server's own error, without our words around it.
fn add_errors(verdict: &mut Verdict, faults: &[FaultRecord], quotations: &Quotations) {
    for crash in &mut verdict.witness.crashes {
        let exits = faults.iter().filter(|record| record.is_exit());
        let mut reports = exits.filter_map(|record| record.error.as_deref());
        if let Some(report) = reports.find(|report| crash.cause == quotations.for_exit(report)) {
            crash.error = Some(quotations.cause_of_exit(report));
        }
    }
}

fn exits(faults: &[FaultRecord], quotations: &Quotations) -> Vec<Exit> {
    let exits = faults.iter().filter(|record| record.is_exit());
    exits
        .map(|record| Exit {
            node: record.targets.join(", "),
            time: record.time,
            cause: record
                .error
                .as_deref()
                .map_or("it logged nothing".into(), |report| {
                    quotations.for_exit(report)
                }),
            with_host: record.kind == nemesis::FaultKind::HostLost,
        })
        .collect()
}

/// Returns all requests to the service, from probes and from the clients of the history.
fn attempts(history: &History, probes: &[Probe]) -> Vec<Attempt> {
    let probes = probes.iter().map(|probe| Attempt {
        begun: probe.sent,
        served: probe.ok.then_some(probe.done),
    });
    // The history's checkers report a malformed history.
    let operations = history.operations().unwrap_or_default();
    let operations = operations.iter().map(|operation| Attempt {
        begun: operation.invocation.time,
        served: operation
            .completion
            .filter(|_| operation.is_ok())
            .map(|completion| completion.time),
    });
    probes.chain(operations).collect()
}

/// Returns the `logs` rules of the run's stored system description.
fn log_rules(directory: &RunDir, spec: &TestSpec) -> systems::Result<LogRules> {
    let Ok(description) = fs::read_to_string(directory.path().join("system.yaml")) else {
        return Ok(LogRules::default());
    };
    let description = Description::parse_stored(&description, "system.yaml")?;
    let settings = spec.settings.iter();
    let settings = settings.map(|(name, value)| (name.clone(), value.0.clone()));
    Ok(description.log_rules(settings.collect()))
}

fn log_patterns(rules: &LogRules, is_strict: bool) -> LogPatterns {
    let mut patterns = rules
        .forbid
        .iter()
        .fold(LogPatterns::standard(), |patterns, text| {
            patterns.with("forbidden", text)
        });
    for text in &rules.alarms {
        patterns = patterns.with(complaints::ALARM, text);
    }
    if is_strict {
        patterns = complaints::add_patterns(patterns, rules);
    }
    rules
        .allow
        .iter()
        .fold(patterns, |patterns, text| patterns.except(text))
}

fn search_logs(
    directory: &RunDir,
    run: &Run,
    logs: &ServerLogs,
    stops: &BTreeMap<&str, DiskStops>,
    faults: &[FaultWindow],
) -> Verdict {
    // A helper that fails to start is reported by its own check, and is not a crash of the store.
    let is_checked = |log: &&PathBuf| {
        !run.failed_helpers
            .contains_key(&*log.file_stem().unwrap_or_default().to_string_lossy())
    };
    let spec = SavedSpec::read(directory)
        .map(|saved| saved.spec)
        .unwrap_or_default();
    let rules = match log_rules(directory, &spec) {
        Ok(rules) => rules,
        Err(error) => return Verdict::unknown(UnknownReason::Other, error.to_string()),
    };
    let patterns = log_patterns(&rules, spec.strict_logs);
    let mut search = patterns.search();
    for node in &run.nodes {
        let read = logs.files(node).and_then(|files| {
            files.iter().filter(is_checked).try_for_each(|path| {
                let shutdown_lines = stops[node.as_str()].lines(node, path, logs);
                let context = LazyCell::new(|| {
                    let mut context = complaints::Context::new(&rules, faults);
                    // The search itself reports a log that cannot be read.
                    let _ = logs.read(node, path, |line| context.add(line));
                    context
                });
                let ignored = complaints::IgnoredErrors::new(&spec.ignored_errors);
                let is_excused = |number: u64, category: &str, line: &str| {
                    let is_stopping = shutdown_lines.iter().any(|lines| lines.contains(&number));
                    is_stopping && disk_stops::can_be_deliberate(category, line)
                        || context.excuses(number, category)
                        || ignored.excuses(number, line)
                };
                let log = BufReader::new(File::open(path)?);
                search.read(node, &logs.name(path), log, is_excused)
            })
        });
        if let Err(error) = read {
            return Verdict::unknown(
                UnknownReason::Other,
                format!("the log of {node} could not be read: {error}"),
            );
        }
    }
    let verdict = search.verdict();
    if verdict.valid == Validity::Valid && !run.missing_logs.is_empty() {
        let missing = run.missing_logs.join("; ");
        return Verdict::unknown(
            UnknownReason::Other,
            format!("some logs could not be downloaded: {missing}"),
        );
    }
    verdict
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use results::observe::Connection;

    fn run(checks: &[&str]) -> Run {
        Run {
            nodes: vec!["n1".into(), "n2".into()],
            expected_checks: checks.iter().map(|check| (*check).to_owned()).collect(),
            ..Run::default()
        }
    }

    pub fn run_dir(root: &std::path::Path) -> RunDir {
        RunDir::create(root, "evidence", 1).unwrap()
    }

    fn probe(ms: u64, ok: bool) -> Probe {
        let time = ms * 1_000_000;
        Probe {
            intended: time,
            sent: time,
            done: time + 1,
            node: "n1".into(),
            connection: Connection::New,
            write: true,
            ok,
            error: None,
        }
    }

    fn run_checks(
        directory: &RunDir,
        faults: &[FaultRecord],
        probes: &[Probe],
    ) -> BTreeMap<String, Verdict> {
        check(
            BTreeMap::new(),
            directory,
            &run(&CHECKS),
            &History::default(),
            faults,
            probes,
        )
    }

    #[test]
    fn a_panic_is_found_in_any_log_but_not_in_data_files() {
        let root = tempfile::tempdir().unwrap();
        let directory = run_dir(root.path());
        fs::write(
            directory.node("n1").unwrap().join("strata.log"),
            "started\n",
        )
        .unwrap();
        fs::write(
            directory.node("n1").unwrap().join("state.bin"),
            "panicked at\n",
        )
        .unwrap();
        assert_eq!(
            run_checks(&directory, &[], &[])[LOG_PATTERNS].valid,
            Validity::Valid
        );
        fs::write(
            directory.node("n2").unwrap().join("strata.log"),
            "started\nthread 'raft' panicked at term.rs:3:1:\n",
        )
        .unwrap();
        assert_eq!(
            run_checks(&directory, &[], &[])[LOG_PATTERNS].reason,
            "n2 logged a panic (nodes/n2/strata.log:2): thread 'raft' panicked at term.rs:3:1:"
        );
    }

    #[test]
    fn an_io_error_excuses_the_process_that_got_it_but_not_its_successor() {
        let (old, new) = ("panic: cannot write the WAL\n", "panic: assertion failed\n");
        for (log, expected) in [
            (old.to_owned(), Validity::Valid),
            (format!("{old}{new}"), Validity::Invalid),
        ] {
            let root = tempfile::tempdir().unwrap();
            let directory = run_dir(root.path());
            fs::write(directory.node("n1").unwrap().join("server.log"), &log).unwrap();
            // One poll sees the lines of both processes.
            let offsets = [(1_060u64, log.len(), false), (1_020, old.len(), true)].map(|(ms, bytes, is_restart)| {
                serde_json::json!({"time": ms * 1_000_000, "node": "n1", "file": "server.log", "bytes": bytes, "is_restart": is_restart})
            });
            let offsets = format!("{}\n{}\n", offsets[0], offsets[1]);
            fs::write(directory.path().join("log-offsets.jsonl"), offsets).unwrap();
            let faults = [("intend", 1_000u64), ("effective", 1_001), ("heal", 1_010), ("healed", 1_200)].map(|(step, ms)| {
                let record = serde_json::json!({"fault": 1, "step": step, "time": ms * 1_000_000, "kind": "disk-error", "targets": ["n1"]});
                serde_json::from_value::<FaultRecord>(record).unwrap()
            });
            let verdict = &run_checks(&directory, &faults, &[])[LOG_PATTERNS];
            assert_eq!(verdict.valid, expected, "{}", verdict.reason);
            assert!(!verdict.reason.contains("WAL"), "{}", verdict.reason);
        }
    }

    #[test]
    fn a_deliberate_stop_is_excused_only_at_a_disk_fault_of_its_node() {
        let stop = "panic: cannot write the WAL";
        let disk_full_panic = "panic: write wal: no space left on device";
        for (kind, target, second, line, expected) in [
            ("disk-full", "n1", 12, stop, Validity::Valid),
            ("disk-error", "n1", 21, stop, Validity::Valid),
            ("disk-full", "n1", 40, disk_full_panic, Validity::Valid),
            ("corrupt", "n1", 90, stop, Validity::Valid),
            ("disk-full", "n1", 40, stop, Validity::Invalid),
            ("disk-full", "n1", 5, disk_full_panic, Validity::Invalid),
            ("disk-full", "n2", 12, disk_full_panic, Validity::Invalid),
            ("partition", "n1", 12, disk_full_panic, Validity::Invalid),
            (
                "disk-full",
                "n1",
                12,
                "panic: runtime error: nil pointer",
                Validity::Invalid,
            ),
            (
                "disk-full",
                "n1",
                12,
                "Segmentation fault",
                Validity::Invalid,
            ),
        ] {
            let root = tempfile::tempdir().unwrap();
            let directory = run_dir(root.path());
            crate::run::checks::server_logs::tests::write_log(
                &directory,
                &[(0, "started"), (second, line)],
            );
            let step = |step: &str, second: u64| {
                let record = serde_json::json!({"fault": 1, "step": step, "time": second * recovery::SECOND, "kind": kind, "targets": [target]});
                serde_json::from_value::<FaultRecord>(record).unwrap()
            };
            let exit = FaultRecord::from_exit(
                2,
                second * recovery::SECOND,
                "n1".into(),
                false,
                line.into(),
            );
            let verdicts = run_checks(
                &directory,
                &[
                    step("intend", 10),
                    step("effective", 10),
                    step("healed", 20),
                    exit,
                ],
                &[],
            );
            assert_eq!(
                verdicts[LOG_PATTERNS].valid, expected,
                "{kind} {second} {line}"
            );
            if expected == Validity::Valid {
                assert_eq!(verdicts[CRASHES].valid, expected, "{kind} {second} {line}");
            }
        }
    }

    #[test]
    fn a_description_forbids_lines_of_its_own_and_allows_built_in_ones() {
        let root = tempfile::tempdir().unwrap();
        let directory = run_dir(root.path());
        let rules = "system: a\nlogs: {forbid: [is malformed], allow: ['panic: recovered']}";
        fs::write(directory.path().join("system.yaml"), rules).unwrap();
        let log = "panic: recovered in a handler\ndatabase disk image is malformed\n";
        fs::write(directory.node("n1").unwrap().join("a.log"), log).unwrap();
        assert_eq!(
            run_checks(&directory, &[], &[])[LOG_PATTERNS].reason,
            "n1 logged a forbidden message (nodes/n1/a.log:2): database disk image is malformed"
        );
    }

    #[test]
    fn an_unexpected_exit_is_a_violation_in_any_run() {
        let root = tempfile::tempdir().unwrap();
        let directory = run_dir(root.path());
        let exit = FaultRecord {
            fault: 7,
            step: Step::Failed,
            time: 5_000_000,
            kind: nemesis::FaultKind::UnexpectedExit,
            traits: None,
            variant: String::new(),
            targets: vec!["n2".into()],
            leader: None,
            hit_leader: false,
            hit_majority: false,
            proof: Default::default(),
            error: Some("n2: process 9 ended with signal 6".into()),
        };
        let faults = [exit];
        let verdicts = check(
            BTreeMap::new(),
            &directory,
            &run(&[]),
            &History::default(),
            &faults,
            &[],
        );
        assert_eq!(verdicts.len(), 1);
        assert_eq!(
            verdicts[CRASHES].reason,
            "server crash: n2 exited unexpectedly (detected at 0.0 s): n2: process 9 ended with signal 6"
        );
        assert_eq!(
            verdicts[CRASHES].first_line(),
            format!(
                "Server crash on n2, detected at {}: n2: process 9 ended with signal 6.",
                recovery::seconds(5_000_000)
            )
        );
        let verdicts = check(
            BTreeMap::new(),
            &directory,
            &run(&[]),
            &History::default(),
            &[],
            &[],
        );
        assert!(verdicts.is_empty());
    }

    #[test]
    fn unparsable_responses_make_the_run_unknown() {
        let root = tempfile::tempdir().unwrap();
        let run = Run {
            malformed_responses: vec!["3 lines of the client program".into()],
            ..run(&[])
        };
        let verdicts = check(
            BTreeMap::new(),
            &run_dir(root.path()),
            &run,
            &History::default(),
            &[],
            &[],
        );
        assert_eq!(verdicts[CLIENTS].valid, Validity::Unknown);
        assert_eq!(verdicts[CLIENTS].reason, "3 lines of the client program");
    }

    #[test]
    fn failed_probes_are_an_outage() {
        let root = tempfile::tempdir().unwrap();
        let directory = run_dir(root.path());
        let probes: Vec<Probe> = (0..100).map(|n| probe(n * 200, n < 10)).collect();
        let verdict = &run_checks(&directory, &[], &probes)[AVAILABILITY];
        assert_eq!(verdict.valid, Validity::Invalid);
        assert!(
            verdict
                .reason
                .starts_with("outage: no request succeeded from 2.0 s to 19.8 s"),
            "{}",
            verdict.reason
        );
    }

    #[test]
    fn a_slow_restart_within_the_declared_time_is_not_an_outage() {
        let root = tempfile::tempdir().unwrap();
        let directory = run_dir(root.path());
        let step = |step: &str, ms: u64| {
            let record = serde_json::json!({"fault": 1, "step": step, "time": ms * 1_000_000, "kind": "kill",
                "targets": ["n1"]});
            serde_json::from_value::<FaultRecord>(record).unwrap()
        };
        let faults = [
            step("intend", 490),
            step("effective", 500),
            step("healed", 1_000),
        ];
        let is_up = |ms: u64| !(500..30_000).contains(&ms);
        let probes: Vec<Probe> = (0..175).map(|n| probe(n * 200, is_up(n * 200))).collect();
        let run_checks = |startup_timeout_s: f64| {
            let run = Run {
                startup_timeout_s,
                ..run(&CHECKS)
            };
            check(
                BTreeMap::new(),
                &directory,
                &run,
                &History::default(),
                &faults,
                &probes,
            )[AVAILABILITY]
                .valid
        };
        assert_eq!(run_checks(0.0), Validity::Invalid);
        assert_eq!(run_checks(40.0), Validity::Valid);
    }
}
