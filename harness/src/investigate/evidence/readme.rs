//! Writes the archive's README, a bug report: the violation, the steps that lead to it, and how to reproduce it.

use super::{Case, paths, summary};
use crate::exit::{At as _, Result};
use crate::investigate::shrink::storage;
use checker::explain::wording;
use checker::history::Operation;
use checker::history::faults::Step;
use checker::{Phase, Validity};
use itertools::Itertools;
use results::RunDir;
use results::explore::finding_section;
use results::report::document::{Block, Document, Facts, Section, Text, code, link, strong};
use results::suite::store::SuiteRunDir;
use std::collections::BTreeSet;
use systems::described::SentOperation;
use systems::described::Settings;
use systems::log_excerpt::{self, Severity};

/// Number of requests to list before and after each request that proves the violation.
const CONTEXT_REQUESTS: usize = 50;
const CRASH_LINES: usize = 20;
const ERROR_LINES: usize = 5;
/// Maximum number of steps in one block, because long blocks are truncated when rendered.
const MAX_STEPS_PER_BLOCK: usize = 8;

fn seconds(time: u64) -> String {
    format!("{:.4} s", time as f64 / 1e9)
}

fn request(case: &Case, operation: &Operation<'_>) -> String {
    let (invoked_event, op) = (operation.invocation, operation.op());
    let node = case.node(invoked_event.process);
    let end = match operation
        .completion
        .map(|end| (&end.phase, seconds(end.time)))
    {
        Some((Phase::Ok(_), time)) => format!("{node} responded at {time}"),
        Some((Phase::Fail(why), time)) => format!("failed at {time}: {why}"),
        Some((Phase::Info(why), _)) => format!("outcome unknown: {why}"),
        _ => "no response".to_owned(),
    };
    let command = case.description.and_then(|description| {
        SentOperation {
            description,
            settings: Settings(&case.settings),
            node,
            op,
            deadline: case.stored.spec.deadline.0,
        }
        .command()
    });
    let key = op
        .key()
        .map(|key| format!(", key {key}"))
        .unwrap_or_default();
    let comment = format!(
        "# {}: process {} to {node}{key}: {}; {end}",
        seconds(invoked_event.time),
        invoked_event.process,
        wording::label(operation)
    );
    comment.replace(['\n', '\r'], " ")
        + &command
            .map(|command| format!("\n{command}"))
            .unwrap_or_default()
}

/// Formats these requests in time order, together with the faults up to the end of the last request.
fn steps<'h>(
    case: &Case,
    operations: impl Iterator<Item = &'h Operation<'h>> + Clone,
) -> Vec<String> {
    let end = operations
        .clone()
        .map(|entry| entry.completion.unwrap_or(entry.invocation).time)
        .max();
    let faults = case
        .faults
        .iter()
        .filter(|fault| end.is_none_or(|end| fault.time <= end));
    let faults = faults.filter_map(|fault| {
        let step = match fault.step {
            Step::Effective => "FAULT",
            Step::Heal => "HEAL",
            _ if fault.is_exit() => "CRASH",
            _ => return None,
        };
        let kind = fault.title();
        let point = fault.proof.get("point").and_then(|point| point.as_str());
        let point = point.map(|point| format!(", {point}")).unwrap_or_default();
        Some((
            fault.time,
            format!(
                "# {}: {step} {}: {}{point}",
                seconds(fault.time),
                kind.trim(),
                fault.targets.join(", ")
            ),
        ))
    });
    let requests = operations.map(|entry| (entry.invocation.time, request(case, entry)));
    let steps = requests.chain(faults).sorted();
    steps.map(|(_, step)| step).collect()
}

/// Returns the first crash in each log, or else its last errors.
fn log_excerpts(case: &Case) -> Vec<Block> {
    let logs = case.files.iter().filter(|file| {
        file.starts_with("nodes")
            && file
                .extension()
                .is_some_and(|kind| kind == "log" || kind == "err" || kind == "out")
    });
    let crashes = logs.filter_map(|log| {
        let bytes = case.shared.read(log).ok()?;
        let lines = bytes.split_inclusive(|byte| *byte == b'\n');
        let lines = lines.map(|line| {
            String::from_utf8_lossy(line)
                .trim_end_matches('\n')
                .to_owned()
        });
        let crash = relevant_lines(lines);
        (!crash.is_empty()).then(|| {
            [
                code(format!("run/{}", log.display())).into(),
                Block::Verbatim(crash.join("\n")),
            ]
        })
    });
    crashes.flatten().collect()
}

fn relevant_lines(mut lines: impl Iterator<Item = String>) -> Vec<String> {
    let mut errors = Vec::new();
    while let Some(line) = lines.next() {
        if log_excerpt::begins_crash(&line) {
            return [line].into_iter().chain(lines).take(CRASH_LINES).collect();
        }
        if log_excerpt::severity(&line) >= Severity::Error {
            errors.push(log_excerpt::readable(&line).into_owned());
            errors.drain(..errors.len().saturating_sub(ERROR_LINES));
        }
    }
    errors
}

/// If the run is part of a suite run, returns a sentence on how often its test failed the same check there.
fn suite_failure_rate(case: &Case) -> Option<String> {
    let suite_run = case
        .directory
        .ancestors()
        .nth(2)
        .filter(|directory| SuiteRunDir::exists_at(directory))?;
    let mut runs = SuiteRunDir::at(suite_run).lines().ok()?;
    runs.retain(|run| run.test == case.stored.run.name);
    let checks = super::invalid_checks(&case.results);
    let mut failed = 0;
    for run in runs.iter().filter(|run| !run.run.is_empty()) {
        let results = RunDir::open(&suite_run.join(&run.run))
            .ok()?
            .read_results()
            .ok()?;
        failed += usize::from(!checks.is_disjoint(&super::invalid_checks(&results)));
    }
    Some(format!(
        "The same check failed in {failed} of {} runs of this test.",
        runs.len()
    ))
}

fn reproduction_section(case: &Case, no_replay: Option<&str>) -> Section {
    let shrunk = storage::smallest(&case.directory).map(|smallest| {
        format!(
            "The smaller test run/shrink/smallest.yaml ({}) failed in {} of {} runs.",
            smallest.to, smallest.failed, smallest.runs
        )
    });
    let mut frequency = Vec::from_iter(suite_failure_rate(case).into_iter().chain(shrunk));
    if case
        .finding
        .as_ref()
        .is_some_and(|merged| merged.finding.is_reproduced)
    {
        frequency.push("The attempts above show which variants of these faults failed.".into());
    }
    if frequency.is_empty() {
        frequency.push("This is one run; how often the test fails was not measured.".into());
    }
    let section = Section::new("again", "How to reproduce").push(&*frequency.join(" "));
    let section = section.push_all(case.adjacent_files().err().as_deref());
    let section = section.push_all(secrets_to_supply(case).iter().map(String::as_str));
    let local = case.local_settings();
    let local = local
        .map(|(name, _)| format!(" --set {name}={}", paths::placeholder(name)))
        .join("");
    let section = match no_replay {
        Some(why) => section.push(&*format!("There is no replay script for this run: {why}.")),
        None => section
            .push("The script needs Linux, Python 3 and the store's programs in PATH. It starts the servers on this machine, repeats the faults of this run under load, and reports how many tries showed a violation.")
            .push(Block::Command("without shakedown", format!("python3 replay.py --tries 5{local}"))),
    };
    section
        .push(Block::Command(
            "with shakedown, and the same release first in PATH",
            "shakedown test run/spec.yaml".into(),
        ))
        .push_all(
            finding_command(case)
                .map(|command| Block::Command("the same faults, repeated for longer", command)),
        )
}

/// Returns a sentence for each kind of secret that the run needs and the archive lacks.
fn secrets_to_supply(case: &Case) -> Vec<String> {
    let lists = [
        (
            "Secrets are not included. Supply them in these environment variables",
            case.secret_variables().iter().join(", "),
        ),
        (
            "Private files are not included, only their hashes. Put your own at these paths",
            case.withheld_files().join(", "),
        ),
    ];
    let lists = lists.iter().filter(|(_, list)| !list.is_empty());
    lists
        .map(|(what, list)| format!("{what}: {list}."))
        .collect()
}

/// Returns the command that runs the spec of a finding, with the copy of the description that the archive has.
fn finding_command(case: &Case) -> Option<String> {
    case.files
        .iter()
        .find(|file| file.as_os_str() == "finding.yaml")?;
    let is_file = systems::registry::file(&case.stored.spec.system).is_some();
    let copy = case
        .stored
        .files
        .first()
        .and_then(|file| file.copy.as_ref());
    let copy = copy
        .filter(|_| is_file)
        .map(|copy| format!("run/{}", copy.display()));
    let flag = copy.iter().flat_map(|copy| ["--system", copy]);
    let args = ["shakedown", "test", "run/finding.yaml"].into_iter();
    Some(text::shell::command(args.chain(flag)))
}

/// Returns the `README.md` that lists the findings of an exploration.
pub fn index(system: &str, titles: &[String]) -> String {
    let findings = (1..)
        .zip(titles)
        .map(|(number, title)| link(title, format!("finding-{number}/README.md")));
    Document {
        heading: format!("Findings of an exploration of {system}").into(),
        conclusions: vec!["shakedown injected faults before and after the store's file operations, and checked its recovery and its data. Each directory has one finding and the run that shows it.".into()],
        sections: vec![Section::new("findings", "Findings").push(Block::List(findings.collect()))],
        ..Document::default()
    }
    .markdown()
}

fn tested_section(case: &Case) -> Section {
    let (run, spec) = (&case.stored.run, &case.stored.spec);
    let mut facts = Facts::default()
        .with(
            "servers",
            format!(
                "{}, in the environment {}",
                run.nodes.join(", "),
                run.environment
            ),
        )
        .with(
            "load",
            crate::investigate::shrink::search::summarize_size(spec)
                .split_once(", ")
                .unwrap_or_default()
                .1,
        )
        .with("started", &run.started)
        .with("shakedown", &run.version)
        .with_all(&Vec::from_iter(
            run.machine
                .iter()
                .filter(|(name, _)| !summary::is_version(name))
                .cloned(),
        ));
    let program = run
        .program
        .iter()
        .map(|program| (std::path::Path::new(&program.path), &program.sha256));
    let files = case
        .stored
        .files
        .iter()
        .map(|file| (&*file.path, &file.sha256));
    // `--binary` may have replaced an installed program of the same name.
    for (path, hash) in program.chain(files).unique_by(|(path, _)| path.file_name()) {
        let name = path.file_name().unwrap_or_default();
        facts = facts.with(format!("sha256 of {}", name.display()), code(hash));
    }
    let settings = case
        .settings
        .iter()
        .map(|(name, value)| code(format!("{name}={}", case.portable(value))));
    Section::new("tested", "What was tested")
        .push(facts)
        .push("The configuration files and logs of each server are in run/nodes/. A described store was started as specified in run/system.yaml, with these settings:")
        .push(Block::List(settings.collect()))
}

/// Returns the names and contents of `README.md` and `around.txt`.
pub fn texts(case: &Case, no_replay: Option<&str>) -> Result<[(&'static str, String); 2]> {
    let operations = case.history.operations().usage_at(&case.directory)?;
    let mut violation = Section::new("violation", "What happened");
    let mut around = BTreeSet::new();
    for (check, verdict) in case
        .results
        .checks
        .iter()
        .filter(|(_, verdict)| verdict.valid == Validity::Invalid)
    {
        let shown = verdict
            .explanation()
            .map(|why| why.operations.as_slice())
            .unwrap_or_default();
        let core = operations.iter().filter(|entry| {
            shown
                .iter()
                .any(|shown| shown.index == entry.invocation.index)
        });
        for entry in core.clone() {
            let on_key: Vec<usize> = operations
                .iter()
                .filter(|other| other.op().key() == entry.op().key())
                .map(|other| other.invoked_at)
                .collect();
            let at = on_key.partition_point(|other| *other < entry.invoked_at);
            around.extend(
                on_key
                    .into_iter()
                    .take(at + CONTEXT_REQUESTS)
                    .skip(at.saturating_sub(CONTEXT_REQUESTS)),
            );
        }
        let steps = steps(case, core);
        violation = violation
            .push(strong(check) + format!(": {}", verdict.first_line()))
            .push_all(verdict.second_line())
            .push_all(
                steps
                    .chunks(MAX_STEPS_PER_BLOCK)
                    .map(|steps| Block::Verbatim(steps.join("\n"))),
            );
    }
    let requests = if around.is_empty() {
        ""
    } else {
        "The requests above contradict each other. around.txt lists the requests around them, "
    };
    let violation = violation.push(Text::from(format!(
        "A process is one client, with one request at a time, sent to the server named. All times come from one clock. {requests}run/history.jsonl has all requests and responses, and run/report.html has plots."
    )));
    let mut sections = vec![summary::section(case)];
    sections.extend(case.finding.as_ref().map(finding_section));
    sections.extend([
        violation,
        Section::new("logs", "Logs").push_all(log_excerpts(case)),
        reproduction_section(case, no_replay),
        tested_section(case),
    ]);
    let readme = Document {
        heading: summary::title(case).into(),
        sections,
        ..Document::default()
    };
    let around = steps(
        case,
        operations
            .iter()
            .filter(|entry| around.contains(&entry.invoked_at)),
    );
    Ok([
        ("README.md", case.without_local_paths(&readme.markdown())),
        ("around.txt", around.join("\n") + "\n"),
    ])
}
