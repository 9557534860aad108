//! What the archive says in words: the violation as steps, and all that is needed to see it again.

use super::Case;
use crate::campaigns::shrink::kept;
use crate::exit::{At as _, Result};
use checker::explain::{Explanation, words};
use checker::history::Operation;
use checker::history::faults::Step;
use checker::{Phase, Validity};
use itertools::Itertools;
use results::Folder;
use results::explore::{Summary, finding_section};
use results::report::document::{Block, Document, Facts, Section, Text, code, link, strong};
use results::suite::store::Night;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use systems::described::by_hand::Sent;
use systems::described::description::Settings;

/// Requests before and after each of those that prove the violation.
const AROUND: usize = 50;
const CRASH_LINES: usize = 20;
/// In one block of the page, which cuts long ones short.
const STEPS_TOGETHER: usize = 8;

fn seconds(time: u64) -> String {
    format!("{:.4} s", time as f64 / 1e9)
}

fn request(case: &Case, operation: &Operation<'_>) -> String {
    let (asked, op) = (operation.invocation, operation.op());
    let node = case.node(asked.process);
    let end = match operation
        .completion
        .map(|end| (&end.phase, seconds(end.time)))
    {
        Some((Phase::Ok(_), time)) => format!("{node} answered at {time}"),
        Some((Phase::Fail(why), time)) => format!("failed at {time}: {why}"),
        Some((Phase::Info(why), _)) => format!("outcome unknown: {why}"),
        _ => "no answer".to_owned(),
    };
    let command = case.description.and_then(|description| {
        Sent {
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
    let said = format!(
        "# {}: process {} to {node}{key}: {}; {end}",
        seconds(asked.time),
        asked.process,
        words::label(operation)
    );
    said.replace(['\n', '\r'], " ")
        + &command
            .map(|command| format!("\n{command}"))
            .unwrap_or_default()
}

/// These requests and the faults until the last of them has ended, in the order of time.
fn steps<'h>(
    case: &Case,
    operations: impl Iterator<Item = &'h Operation<'h>> + Clone,
) -> Vec<String> {
    let end = operations
        .clone()
        .map(|one| one.completion.unwrap_or(one.invocation).time)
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
        let kind = format!("{} {}", fault.kind, fault.variant);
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
    let requests = operations.map(|one| (one.invocation.time, request(case, one)));
    let steps = requests.chain(faults).sorted();
    steps.map(|(_, step)| step).collect()
}

/// The first crash in each log.
fn crashes(case: &Case) -> Vec<Block> {
    let logs = case.files.iter().filter(|file| {
        file.starts_with("nodes")
            && file
                .extension()
                .is_some_and(|kind| kind == "log" || kind == "err" || kind == "out")
    });
    let crashes = logs.filter_map(|log| {
        let lines = BufReader::new(std::fs::File::open(case.folder.join(log)).ok()?).split(b'\n');
        let lines = lines.map_while(|line| Some(String::from_utf8_lossy(&line.ok()?).into_owned()));
        let crash: Vec<String> = lines
            .skip_while(|line| !systems::last_words::begins_crash(line))
            .take(CRASH_LINES)
            .collect();
        (!crash.is_empty()).then(|| {
            [
                code(format!("run/{}", log.display())).into(),
                Block::Verbatim(crash.join("\n")),
            ]
        })
    });
    crashes.flatten().collect()
}

/// Among the runs of the same test in its night, if it is of a suite.
fn in_its_night(case: &Case) -> Option<String> {
    let night = case
        .folder
        .ancestors()
        .nth(2)
        .filter(|folder| Night::is_one(folder))?;
    let mut runs = Night::at(night).lines().ok()?;
    runs.retain(|run| run.test == case.stored.run.name);
    let checks = super::invalid_checks(&case.results);
    let mut failed = 0;
    for run in runs.iter().filter(|run| !run.run.is_empty()) {
        let results = Folder::open(&night.join(&run.run))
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

fn again(case: &Case, no_replay: Option<&str>) -> Section {
    let shrunk = kept::smallest(&case.folder).map(|smallest| {
        format!(
            "The smaller test run/shrink/smallest.yaml ({}) failed in {} of {} runs.",
            smallest.to, smallest.failed, smallest.runs
        )
    });
    let mut often = Vec::from_iter(in_its_night(case).into_iter().chain(shrunk));
    if case
        .finding
        .as_ref()
        .is_some_and(|merged| merged.finding.is_reproduced)
    {
        often.push("The attempts above show which variants of these faults failed.".into());
    }
    if often.is_empty() {
        often.push("This is one run; how often the test fails was not measured.".into());
    }
    let section = Section::new("again", "See it again").say(&*often.join(" "));
    let section = match no_replay {
        Some(why) => section.say(&*format!("There is no replay script for this run: {why}.")),
        None => section
            .say("The script needs Linux, Python 3 and the store's programs in PATH. It starts the servers on loopback addresses, repeats the faults of this run under load, and says in how many tries it saw a violation.")
            .say(Block::Command("without shakedown", "python3 replay.py --tries 5".into())),
    };
    section
        .say(Block::Command(
            "with shakedown, and the same release first in PATH",
            "shakedown test run/spec.yaml".into(),
        ))
        .say_all(
            finding_command(case)
                .map(|command| Block::Command("the same faults, repeated for longer", command)),
        )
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
    let words = ["shakedown", "test", "run/finding.yaml"].into_iter();
    Some(text::shell::command(words.chain(flag)))
}

/// Returns the `README.md` that lists the findings of an exploration.
pub fn index(summary: &Summary) -> String {
    let findings = (1..).zip(&summary.findings).map(|(number, merged)| {
        let (name, finding) = (format!("finding-{number}"), &merged.finding);
        link(&name, format!("{name}/README.md"))
            + format!(", {}: {}", finding.symptom, finding.reason)
    });
    let exploration = &summary.exploration;
    Document {
        heading: format!("Findings of an exploration of {}", exploration.system).into(),
        said: vec!["shakedown injected faults before and after the store's file operations, and checked its recovery and its data. Each directory has one finding and the run that shows it.".into()],
        sections: vec![Section::new("findings", "Findings").say(Block::List(findings.collect()))],
        ..Document::default()
    }
    .markdown()
}

fn tested(case: &Case) -> Section {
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
            crate::campaigns::shrink::search::in_words(spec)
                .split_once(", ")
                .unwrap_or_default()
                .1,
        )
        .with("started", &run.started)
        .with("shakedown", &run.version)
        .with_all(&run.machine);
    let program = run
        .program
        .iter()
        .map(|program| (std::path::Path::new(&program.path), &program.sha256));
    let files = case
        .stored
        .files
        .iter()
        .map(|file| (&*file.path, &file.sha256));
    // The program may have taken the place of an installed one.
    for (path, hash) in program.chain(files).unique_by(|(path, _)| path.file_name()) {
        facts = facts.with(format!("sha256 of {}", path.display()), code(hash));
    }
    let settings = case
        .settings
        .iter()
        .map(|(name, value)| code(format!("{name}={value}")));
    Section::new("tested", "What was tested")
        .say(facts)
        .say("The configuration files and logs of each server are in run/nodes/. A store in a description was started as run/system.yaml says. Its settings:")
        .say(Block::List(settings.collect()))
}

/// `README.md` and `around.txt`.
pub fn texts(case: &Case, no_replay: Option<&str>) -> Result<[(&'static str, String); 2]> {
    let operations = case.history.operations().usage_at(&case.folder)?;
    let mut violation = Section::new("violation", "What happened");
    let mut around = BTreeSet::new();
    for (check, verdict) in case
        .results
        .checks
        .iter()
        .filter(|(_, verdict)| verdict.valid == Validity::Invalid)
    {
        let shown = Explanation::of(verdict)
            .map(|why| why.operations)
            .unwrap_or_default();
        let core = operations.iter().filter(|one| {
            shown
                .iter()
                .any(|shown| shown.index == one.invocation.index)
        });
        for one in core.clone() {
            let on_key: Vec<usize> = operations
                .iter()
                .filter(|other| other.op().key() == one.op().key())
                .map(|other| other.invoked_at)
                .collect();
            let at = on_key.partition_point(|other| *other < one.invoked_at);
            around.extend(
                on_key
                    .into_iter()
                    .take(at + AROUND)
                    .skip(at.saturating_sub(AROUND)),
            );
        }
        let steps = steps(case, core);
        violation = violation
            .say(strong(check) + format!(": {}", verdict.reason))
            .say_all(
                steps
                    .chunks(STEPS_TOGETHER)
                    .map(|steps| Block::Verbatim(steps.join("\n"))),
            );
    }
    let mut readme = Document {
        heading: format!("A violation in a test of {}", case.stored.run.system).into(),
        said: vec![Text::from(
            "A process is one client, with one request at a time, sent to the server named. Times are of one clock. Below are the requests that contradict each other; around.txt has their neighbours, run/history.jsonl all requests with their whole answers, and run/report.html pictures.",
        )],
        sections: vec![
            violation,
            Section::new("crashes", "Crashes").say_all(crashes(case)),
            again(case, no_replay),
            tested(case),
        ],
        ..Document::default()
    };
    readme
        .sections
        .splice(..0, case.finding.as_ref().map(finding_section));
    let around = steps(
        case,
        operations
            .iter()
            .filter(|one| around.contains(&one.invoked_at)),
    );
    Ok([
        ("README.md", readme.markdown()),
        ("around.txt", around.join("\n") + "\n"),
    ])
}
