//! Checks histories from other projects and compares the verdicts with theirs.
//!
//! The histories are not part of the repository. They are read from `$SHAKEDOWN_SHARED_DATA`, or from `../shared/data`
//! next to the workspace. `VERDICTS.tsv` there lists the format, model and expected verdict of each file. Files without
//! an expected verdict only have to get a definite one.

use crate::tools;
use checker::formats::{self, Options};
use checker::{Budget, Validity, check_all, checkers_for};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const BUDGET: Budget = Budget {
    time: Duration::from_secs(20),
    memory: 1 << 30,
};

fn data_dir() -> Option<PathBuf> {
    let adjacent = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/data");
    let data_dir = std::env::var_os("SHAKEDOWN_SHARED_DATA").map_or(adjacent, PathBuf::from);
    if data_dir.join("VERDICTS.tsv").is_file() {
        return Some(data_dir);
    }
    tools::skip_unavailable(
        "the shared histories are missing: put them in ../shared/data, or set SHAKEDOWN_SHARED_DATA",
    );
    None
}

/// Maps a model description from `VERDICTS.tsv` to a model name.
fn model(description: &str) -> &str {
    let name = description.split([' ', ',']).next().unwrap_or_default();
    match name {
        "cas-register" if description.contains("initially 0") => "cas-register=0",
        "kv" => "key-value",
        other => other,
    }
}

#[test]
fn verdicts_match_those_of_other_checkers() {
    let Some(data_dir) = data_dir() else { return };
    let verdicts = fs::read_to_string(data_dir.join("VERDICTS.tsv")).unwrap();
    let mut agreed: BTreeMap<&str, u32> = BTreeMap::new();
    let mut mismatches = Vec::new();
    let mut missing = BTreeSet::new();
    for line in verdicts.lines().skip(1) {
        let fields: Vec<&str> = line.split('\t').collect();
        let [file, format, description, expected, ..] = fields[..] else {
            panic!("{line}")
        };
        let options = Options {
            format: Some(format.parse().unwrap()),
            ..Options::default()
        };
        let reading = formats::read_path(data_dir.join(file), options)
            .unwrap_or_else(|error| panic!("{error}"));
        assert!(!reading.history.truncated, "{file}");
        let model = model(description);
        let Ok(checkers) = checkers_for(model) else {
            missing.insert(model);
            continue;
        };
        let started = Instant::now();
        let mut verdicts = check_all(&reading.history, &checkers, BUDGET);
        // `stats` only counts outcomes and is independent of the model.
        verdicts.remove("stats");
        let worst = verdicts.values().max_by_key(|verdict| verdict.valid);
        let verdict = worst.expect("every model has a checker");
        let summary = format!("{file} {} {}", verdict.valid, verdict.reason);
        println!("{summary} {:?}", started.elapsed());
        match expected {
            "valid" | "invalid" if verdict.valid.to_string() == expected => {
                *agreed.entry(format).or_default() += 1;
            }
            "valid" | "invalid" => mismatches.push(summary),
            // The source gives no verdict.
            _ => assert_ne!(verdict.valid, Validity::Unknown, "{summary}"),
        }
    }
    for model in missing {
        println!("not checked: model {model} is not built in");
    }
    println!("agreed: {agreed:?}");
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

/// The format must be detected from each file's name and first bytes.
#[test]
fn the_formats_of_other_tools_are_detected() {
    let Some(data_dir) = data_dir() else { return };
    let verdicts = fs::read_to_string(data_dir.join("VERDICTS.tsv")).unwrap();
    for line in verdicts.lines().skip(1) {
        let mut fields = line.split('\t');
        let (Some(file), Some(format)) = (fields.next(), fields.next()) else {
            panic!("{line}")
        };
        let reading = formats::read_path(data_dir.join(file), Options::default())
            .unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(Ok(reading.format), format.parse(), "{file}");
    }
}

/// Small regression inputs, each with its model and expected verdict.
const SMALL: [(&str, &str, Validity); 24] = [
    (
        "read-timeout-false-valid.edn",
        "set-full",
        Validity::Invalid,
    ),
    ("read-timeout-bank.edn", "bank", Validity::Valid),
    ("time-crosses.edn", "register", Validity::Valid),
    ("time-clock-set-back.log", "register", Validity::Valid),
    ("log-with-time.log", "register", Validity::Valid),
    ("long-fork.edn", "long-fork", Validity::Invalid),
    ("causal-reverse.edn", "causal-reverse", Validity::Invalid),
    ("json-nof.json", "list-append", Validity::Valid),
    ("json-bank.json", "bank", Validity::Valid),
    ("json-keyed.json", "register", Validity::Valid),
    ("nil-note.edn", "list-append", Validity::Invalid),
    (
        "session-causal.awdit",
        "rw-register=session-causal",
        Validity::Invalid,
    ),
    (
        "two-writes-both-read-later.edn",
        "rw-register",
        Validity::Invalid,
    ),
    (
        "session-order.edn",
        "rw-register=strong-session-serializable",
        Validity::Invalid,
    ),
    (
        "session-order.edn",
        "rw-register=serializable",
        Validity::Valid,
    ),
    (
        "write-skew-after-init.edn",
        "rw-register=serializable",
        Validity::Invalid,
    ),
    (
        "write-skew-after-init.edn",
        "rw-register=snapshot-isolation",
        Validity::Valid,
    ),
    ("no-real-time.awdit", "rw-register", Validity::Valid),
    (
        "si-blind-append2.edn",
        "list-append=snapshot-isolation",
        Validity::Invalid,
    ),
    ("append-lost.edn", "causal", Validity::Unknown),
    ("append-lost.edn", "rw-register", Validity::Unknown),
    ("drain.edn", "total-queue", Validity::Invalid),
    ("monotonic-crossed.edn", "monotonic", Validity::Invalid),
    ("counter-only-read.edn", "counter-bounds", Validity::Invalid),
];

#[test]
fn small_histories_get_their_expected_verdicts() {
    let Some(data_dir) = data_dir().map(|data_dir| data_dir.join("found")) else {
        return;
    };
    for (file, model, expected) in SMALL {
        if !data_dir.join(file).is_file() {
            tools::skip_unavailable(&format!("the shared history found/{file} is missing"));
            continue;
        }
        let reading = formats::read_path(data_dir.join(file), Options::default())
            .unwrap_or_else(|error| panic!("{error}"));
        let mut verdicts = check_all(&reading.history, &checkers_for(model).unwrap(), BUDGET);
        verdicts.remove("stats");
        for verdict in verdicts.into_values() {
            println!("{file} as {model}: {} {}", verdict.valid, verdict.reason);
            assert_eq!(
                verdict.valid, expected,
                "{file} as {model}: {}",
                verdict.reason
            );
        }
    }
}

#[test]
fn inputs_that_were_misread_get_their_exit_codes() {
    ["inputs", "inputs/more"]
        .into_iter()
        .for_each(check_exit_codes);
}

/// Each row of the directory's `cases.tsv` has a file, the arguments of `shakedown check` and the exit code.
fn check_exit_codes(directory: &str) {
    let Some(data_dir) = data_dir().map(|data_dir| data_dir.join(directory)) else {
        return;
    };
    let Ok(table) = fs::read_to_string(data_dir.join("cases.tsv")) else {
        tools::skip_unavailable(&format!(
            "the shared table {directory}/cases.tsv is missing"
        ));
        return;
    };
    let mut mismatches = Vec::new();
    for row in table.lines().skip(1) {
        let [file, arguments, expected, ..] = row.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{row}")
        };
        let model = arguments.strip_prefix("--model ").expect(row);
        let bytes = fs::read(data_dir.join(file)).unwrap();
        let (code, message) =
            match formats::read_for_model(&bytes[..], file, Options::default(), Some(model)) {
                Ok(reading) => {
                    let verdicts =
                        check_all(&reading.history, &checkers_for(model).unwrap(), BUDGET);
                    let code = match verdicts.values().map(|verdict| verdict.valid).max() {
                        Some(Validity::Valid) => "0",
                        Some(Validity::Invalid) => "1",
                        _ => "2",
                    };
                    (
                        code,
                        verdicts
                            .into_values()
                            .map(|verdict| verdict.reason + "\n")
                            .collect(),
                    )
                }
                Err(error) => ("254", error.to_string()),
            };
        let is_misleading = ["got no token", "no read ever succeeded"]
            .iter()
            .any(|phrase| message.contains(phrase));
        if code != expected || is_misleading || message.len() > 1_000 {
            mismatches.push(format!("{file}: {code}, expected {expected}: {message}"));
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}
