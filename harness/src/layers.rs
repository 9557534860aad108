//! Tests that each module uses only the layers below it.

use std::fs;
use std::path::{Path, PathBuf};

/// The layers of this crate, from the top. `lib.rs` describes them.
const LAYERS: &[&[&str]] = &[
    &["cli"],
    &["merge", "serve"],
    &["suite"],
    &["experiment"],
    &["investigate"],
    &["explore"],
    &["series", "simulated"],
    &["run"],
    &["run_store"],
    &["spec"],
    &["progress", "interrupt", "log"],
    &["exit"],
];

/// The modules that only build an experiment. The rest of `experiment` is the engine.
const EXPERIMENT_COMMANDS: [&str; 3] = ["compare", "sweep", "tune"];

fn source_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src")
}

/// Returns the Rust files of a module, whose path has no extension.
fn files_of(module: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut pending = vec![module.with_extension("rs"), module.to_owned()];
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(
                fs::read_dir(path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
        } else if path.is_file() && path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files
}

/// Returns the words of a path, or of a group of paths in braces, at the start of `text`. Of each path, that is only the first.
fn first_segments(text: &str) -> Vec<&str> {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_';
    let paths = match text.strip_prefix('{') {
        Some(group) => Vec::from_iter(group.split(';').next().unwrap().split(',')),
        None => vec![text],
    };
    paths
        .iter()
        .filter_map(|path| path.trim_start().split(is_separator).next())
        .collect()
}

/// Returns each place in `files` at which `prefix` is followed by one of `modules`.
fn uses(files: &[PathBuf], prefix: &str, modules: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for file in files {
        let text = fs::read_to_string(file).unwrap();
        let code = Vec::from_iter(
            text.lines()
                .filter(|line| !line.trim_start().starts_with("//")),
        );
        for rest in code.join("\n").split(prefix).skip(1) {
            for module in first_segments(rest) {
                if modules.contains(&module) {
                    found.push(format!("{}: {module}", file.display()));
                }
            }
        }
    }
    found
}

#[test]
fn each_layer_uses_only_those_below() {
    for (depth, layer) in LAYERS.iter().enumerate() {
        for module in *layer {
            let files = files_of(&source_directory().join(module));
            assert!(!files.is_empty(), "{module} has no files");
            let mut forbidden = LAYERS[..=depth].concat();
            forbidden.retain(|other| other != module);
            assert_eq!(uses(&files, "crate::", &forbidden), [""; 0]);
        }
    }
    let top = files_of(&source_directory().join("cli"));
    assert_ne!(uses(&top, "crate::", &["run"]), [""; 0]);
}

#[test]
fn every_module_is_in_a_layer() {
    let root = fs::read_to_string(source_directory().join("lib.rs")).unwrap();
    let tests = ["documents", "layers"];
    for declaration in root.lines().filter(|line| line.ends_with(';')) {
        let module = declaration
            .trim_end_matches(';')
            .rsplit(' ')
            .next()
            .unwrap();
        assert!(
            LAYERS.concat().contains(&module) || tests.contains(&module),
            "{module}"
        );
    }
}

#[test]
fn the_engine_of_experiments_uses_none_of_its_commands() {
    let experiment = source_directory().join("experiment");
    let mut engine = files_of(&experiment);
    for command in EXPERIMENT_COMMANDS {
        let own = files_of(&experiment.join(command));
        engine.retain(|file| !own.contains(file));
    }
    for prefix in ["experiment::", "super::", "use "] {
        assert_eq!(uses(&engine, prefix, &EXPERIMENT_COMMANDS), [""; 0]);
    }
}
