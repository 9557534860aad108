//! No command removes or changes a file that shakedown has not written.

use crate::faults::can_inject;
use crate::fixtures::{self, Project, of_c75d68da as stored};
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::tools::has;
use clap::parser::ValueSource;
use clap::{Command, CommandFactory};
use harness::cli::Cli;
use std::any::TypeId;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

const USAGE: i32 = 254;

/// The arguments that name a file although their placeholder is not `FILE`, besides each command's `--binary`.
const FILE_ARGUMENTS: [&str; 11] = [
    "bench check plot",
    "check explain",
    "shrink out",
    "check history",
    "convert from",
    "convert to",
    "gen-history to",
    "suite spec",
    "test spec",
    "explore scenarios",
    "system new file",
];

/// Files with names that shakedown also uses.
const LOOKALIKES: [&str; 14] = [
    "README.txt",
    "bin/tool",
    "cluster.json",
    "index.html",
    "junit.xml",
    "keeper.log",
    "lock",
    "nodes/n1/data/table",
    "report.html",
    "results.json",
    "shakedown.1",
    "shakedown.log",
    "summary.md",
    "tune-cache/state/table",
];

/// Files of a user, and their contents.
#[derive(Default)]
struct UserFiles(BTreeMap<PathBuf, String>);

impl UserFiles {
    fn add(&mut self, path: PathBuf) {
        self.add_with(path, "mine\n".into());
    }

    fn add_with(&mut self, path: PathBuf, text: String) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, &text).unwrap();
        self.0.insert(path, text);
    }

    /// Adds files to a directory and those below it, except for a run's copy of its store and the servers' directories.
    fn add_everywhere(&mut self, directory: &Path) {
        for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
            let is_internal = ["nodes", "system", "stores", "plots"]
                .map(Into::into)
                .contains(&entry.file_name());
            if entry.file_type().unwrap().is_dir() && !is_internal {
                self.add_everywhere(&entry.path());
            }
        }
        for name in ["notes.txt", ".hidden", "notes/today.txt"] {
            self.add(directory.join(name));
        }
    }

    #[track_caller]
    fn assert_unchanged(&self, command: &str) {
        for (path, text) in &self.0 {
            let found = fs::read_to_string(path).ok();
            assert_eq!(found.as_ref(), Some(text), "{command}: {}", path.display());
        }
    }
}

/// Returns the expectation and the arguments of each line of `directories.txt`.
fn cases() -> Vec<(String, Vec<String>)> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/gc/directories.txt");
    let mut text = fs::read_to_string(path).unwrap();
    for (name, directory) in [
        ("SUITE_RUN", "runs/suites/small/20261231T231544Z"),
        ("RUN", stored::RUN),
        ("FINDING", stored::FINDING),
        ("EXPLORATION", stored::EXPLORATION),
        ("SWEEP", stored::SWEEP),
        ("TUNING", stored::TUNING),
        ("COMPARISON", stored::COMPARISON),
    ] {
        text = text.replace(name, directory);
    }
    let lines = text
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    let case = |line: &str| {
        let mut words = line.split_whitespace().map(str::to_owned);
        (words.next().unwrap(), words.collect())
    };
    lines.map(case).collect()
}

/// Names an argument, as in `cluster up dir`. The benchmarks of strata share theirs.
fn argument_name(commands: &[&str], id: &str) -> String {
    let commands = match commands {
        ["strata", "bench", ..] => &commands[..2],
        _ => commands,
    };
    format!("{} {id}", commands.join(" "))
}

/// Returns the arguments of a command and its subcommands that may name a directory.
fn directory_arguments(command: &Command, parents: &[&str]) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for argument in command.get_arguments() {
        let has_placeholder = |name: &str| {
            argument
                .get_value_names()
                .unwrap_or_default()
                .iter()
                .any(|own| own == name)
        };
        let is_path = argument.get_value_parser().type_id() == TypeId::of::<PathBuf>()
            || has_placeholder("DIR");
        if is_path && !has_placeholder("FILE") && argument.get_id() != "binary" {
            found.insert(argument_name(parents, argument.get_id().as_str()));
        }
    }
    for subcommand in command.get_subcommands() {
        found.extend(directory_arguments(
            subcommand,
            &[parents, &[subcommand.get_name()]].concat(),
        ));
    }
    found
}

#[test]
fn every_argument_that_names_a_directory_has_a_case() {
    let mut uncovered = directory_arguments(&Cli::command(), &[]);
    assert!(uncovered.contains("cluster down dir"), "{uncovered:?}");
    uncovered.retain(|name| !FILE_ARGUMENTS.contains(&name.as_str()));
    for (_, args) in cases() {
        let parsed = Cli::command()
            .no_binary_name(true)
            .try_get_matches_from(&args);
        let parsed = parsed.unwrap_or_else(|error| panic!("{args:?}: {error}"));
        let (mut matches, mut commands) = (&parsed, Vec::new());
        while let Some((name, subcommand)) = matches.subcommand() {
            commands.push(name);
            matches = subcommand;
        }
        for id in matches.ids().map(|id| id.as_str()) {
            if matches.value_source(id) == Some(ValueSource::CommandLine) {
                uncovered.remove(&argument_name(&commands, id));
            }
        }
    }
    assert!(
        uncovered.is_empty(),
        "add a line to directories.txt for {uncovered:?}"
    );
}

#[test]
fn files_in_every_directory_that_a_command_accepts_are_unchanged() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, Project(sandbox)) = (cluster_permit(), Project::new(fixtures::copy_c75d68da_to));
    let (root, mut files) = (sandbox.dir.path(), UserFiles::default());
    files.add_everywhere(root);
    for name in LOOKALIKES {
        files.add(root.join("mine").join(name));
    }
    // A copy of a run's spec does not make a directory a run.
    for name in ["spec.yaml", "results.json"] {
        let text = fs::read_to_string(root.join(stored::RUN).join(name)).unwrap();
        files.add_with(root.join("mine/copy").join(name), text);
    }
    write_specs(&sandbox);
    let mut surprises = Vec::new();
    for (expectation, args) in cases() {
        let args = Vec::from_iter(args.iter().map(String::as_str));
        if expectation == "serves" {
            let (mut output, writer) = std::io::pipe().unwrap();
            let mut server = (sandbox.command(&args))
                .stdout(writer.try_clone().unwrap())
                .stderr(writer)
                .spawn()
                .unwrap();
            output.read_exact(&mut [0]).unwrap();
            server.kill().unwrap();
            server.wait().unwrap();
        } else {
            let (code, stdout, stderr) = sandbox.run(&args);
            let is_expected = match expectation.as_str() {
                "accepted" => (0..=3).contains(&code),
                _ => code != 0,
            };
            if !is_expected {
                surprises.push(format!("{args:?}: {code}: {stdout}{stderr}"));
            }
        }
        files.assert_unchanged(&args.join(" "));
    }
    assert!(surprises.is_empty(), "{}", surprises.join("\n"));
    // `gc` has removed a run from among the user's files.
    let left = testbed::owned::names(&root.join(stored::FINDING)).unwrap();
    assert_eq!(Vec::from_iter(left), [".hidden", "notes", "notes.txt"]);
}

fn write_specs(sandbox: &Sandbox) {
    let quick = "{name: quick, system: \"null\", nemesis: [], time: 1s, quiet_period: 0s, rate: 200, min_ops: 10, prefill: 0B}";
    sandbox.write("quick.yaml", quick);
    sandbox.write(
        "suite.yaml",
        "{name: s, tests: [{name: a, from: quick.yaml}]}",
    );
    sandbox.write("on-servers.yaml", "{name: s, tests: [{name: a}]}");
}

/// Runs a command that must be refused with this message, or else must reach a verdict.
#[track_caller]
fn run(sandbox: &Sandbox, command: &str, refusal: Option<&str>) {
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    let is_expected = match refusal {
        Some(message) => code == USAGE && stderr.contains(message),
        None => (0..=3).contains(&code),
    };
    assert!(is_expected, "{command}: {code}: {stdout}{stderr}");
}

#[test]
fn an_export_replaces_only_its_own_files_and_only_when_it_is_complete() {
    let (sandbox, mut files) = (Sandbox::new(), UserFiles::default());
    let export = sandbox.dir.path().join("out");
    write_specs(&sandbox);
    run(
        &sandbox,
        "suite suite.yaml --export out --junit out/junit.xml",
        None,
    );
    let first_run = export
        .join("a")
        .read_dir()
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let header = || fs::read_to_string(export.join("suite.json")).unwrap();
    let first_header = header();
    files.add_everywhere(&export);

    run(
        &sandbox,
        "suite misspelt.yaml --export out",
        Some("misspelt.yaml"),
    );
    run(
        &sandbox,
        "merge out --export out",
        Some("would replace the input"),
    );
    // The user has a file where the next export needs a directory.
    files.add(export.join("b"));
    sandbox.write(
        "other.yaml",
        "{name: s, tests: [{name: b, from: quick.yaml}]}",
    );
    run(
        &sandbox,
        "suite other.yaml --export out",
        Some("has not created what is there"),
    );
    assert!(header() == first_header && first_run.join("results.json").exists());

    run(&sandbox, "suite suite.yaml --export out", None);
    assert!(header() != first_header && !first_run.join("results.json").exists());
    assert!(!export.join(".unfinished-export").exists());
    files.assert_unchanged("suite --export");
}

#[test]
fn wiping_a_cluster_removes_only_its_own_files() {
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let (directory, mut files) = (sandbox.dir.path().join("c"), UserFiles::default());
    let cycle = |files: &mut UserFiles, added: &[&str]| {
        run(&sandbox, "cluster up --nodes 1 --dir c", None);
        added
            .iter()
            .for_each(|name| files.add(directory.join(name)));
        run(&sandbox, "cluster down --wipe --dir c", None);
    };
    cycle(&mut files, &[]);
    assert!(!directory.exists());
    // Earlier releases wrote no manifest.
    run(&sandbox, "cluster up --nodes 1 --dir c", None);
    run(&sandbox, "cluster down --dir c", None);
    fs::remove_file(directory.join(testbed::owned::MANIFEST)).unwrap();
    cycle(&mut files, &["notes.txt"]);
    files.assert_unchanged("cluster down --wipe");
    assert!(!directory.join("nodes").exists());
}

#[test]
fn no_output_replaces_a_history_or_an_input() {
    let (sandbox, mut files) = (Sandbox::new(), UserFiles::default());
    write_specs(&sandbox);
    let generate = "gen-history a.jsonl --operations 10";
    run(&sandbox, generate, None);
    let history = fs::read_to_string(sandbox.dir.path().join("a.jsonl")).unwrap();
    for name in ["a.jsonl", "history"] {
        files.add_with(sandbox.dir.path().join(name), history.clone());
    }
    for (command, refusal) in [
        (generate, None),
        ("gen-history a.jsonl --seed 1", Some("the file exists")),
        (
            "gen-history a.jsonl --model mutex --plant stale-read",
            Some("stale-read"),
        ),
        (
            "convert history history --model register",
            Some("the file exists"),
        ),
        (
            "check --explain a.jsonl history",
            Some("would overwrite a.jsonl"),
        ),
        (
            "check history --explain history",
            Some("would overwrite history"),
        ),
        (
            "suite suite.yaml --junit suite.yaml",
            Some("would overwrite suite.yaml"),
        ),
    ] {
        run(&sandbox, command, refusal);
        files.assert_unchanged(command);
    }
}
