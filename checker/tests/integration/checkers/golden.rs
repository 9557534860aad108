//! Golden tests: histories and their expected verdicts as text. `tests/histories/README.md` describes the notation.

use crate::checkers::agreement::{Witness, evidence};
use crate::notation;
use checker::{Budget, Validity, check_all, checkers_for};
use serde_json::{Value as Json, json};
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

/// The details that are printed if a verdict has them.
const SHOWN_DETAILS: [&str; 19] = [
    "operations",
    "possible",
    "linearized",
    "acknowledged",
    "lost",
    "lost_elements",
    "stale_elements",
    "never_read_elements",
    "visible_ms",
    "lost_seconds",
    "unacknowledged",
    "unacknowledged_survived",
    "failed_survived",
    "duplicated",
    "out_of_order",
    "phantom",
    "stale_reads",
    "contradicted_reads",
    "unread_lists",
];

/// Checkers whose reported operations reproduce the violation in isolation.
const SELF_CONTAINED_CHECKERS: [&str; 6] = [
    "causal",
    "causal-reverse",
    "long-fork",
    "monotonic",
    "set-full",
    "unique-ids",
];

fn check_script(model: &str, script: &str) -> String {
    let history = notation::history(script);
    let checkers = checkers_for(model).unwrap();
    let mut verdicts = String::new();
    for (name, verdict) in check_all(&history, &checkers, Budget::default()) {
        writeln!(verdicts, "{name}: {}", verdict.valid).unwrap();
        let details = verdict.details();
        let violations = details.get("violations").and_then(Json::as_array);
        match violations {
            Some(violations) => {
                assert_eq!(violations[0], json!(verdict.reason));
                for violation in violations {
                    writeln!(verdicts, "  - {}", violation.as_str().unwrap()).unwrap();
                }
            }
            None if !verdict.reason.is_empty() => {
                writeln!(verdicts, "  {}", verdict.reason).unwrap()
            }
            None => {}
        }
        for detail in SHOWN_DETAILS.iter().filter(|_| name != "stats") {
            match details.get(*detail) {
                Some(value) if *value != json!(0) && *value != json!(0.0) => {
                    writeln!(verdicts, "  {detail}: {value}").unwrap();
                }
                _ => {}
            }
        }
        let source_checker = checkers.iter().find(|candidate| candidate.name() == name);
        if let Some(checker) =
            source_checker.filter(|candidate| SELF_CONTAINED_CHECKERS.contains(&candidate.name()))
            && verdict.valid == Validity::Invalid
        {
            evidence(&**checker, &history, &verdict, Witness::Alone);
        }
    }
    verdicts
}

/// Returns the script with the actual verdicts filled in.
fn with_verdicts(text: &str) -> String {
    let (mut parts, mut lines) = (Vec::new(), Vec::new());
    for part in text.split("===\n") {
        let (script, _) = part.split_once("---\n").expect("a history ends with ---");
        lines.extend(script.lines().filter(|line| !line.starts_with('#')));
        let verdicts = check_script(lines[0], &lines[1..].join("\n"));
        parts.push(format!("{script}---\n{verdicts}"));
    }
    parts.join("===\n")
}

#[test]
fn every_golden_history_gets_its_verdict() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories");
    let mut scripts: Vec<PathBuf> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "txt"))
        .collect();
    scripts.sort();
    assert!(scripts.len() >= 50);
    let mut mismatches = String::new();
    for path in scripts {
        let expected = fs::read_to_string(&path).unwrap();
        let actual = with_verdicts(&expected);
        if std::env::var_os("UPDATE").is_some() {
            fs::write(&path, actual).unwrap();
        } else if actual != expected {
            let name = path.file_name().unwrap().to_string_lossy();
            writeln!(mismatches, "{name}\nexpected:\n{expected}found:\n{actual}").unwrap();
        }
    }
    assert!(mismatches.is_empty(), "{mismatches}");
}
