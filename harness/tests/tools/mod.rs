//! Skips tests whose optional programs are missing. The tests of every crate include this file with `#[path]`.
//!
//! Rust's test runner cannot skip a test at run time: a test that returns early counts as passed. So each skip prints
//! `SKIPPED <test>: <reason>` to the ordinary output of `cargo test`. `.ci/rerun-skipped` reads these lines and runs the
//! same tests again with the programs installed and `SHAKEDOWN_TEST_TOOLS=all`, which turns a skip into a failure.

// Each test program uses only a part of this module.
#![allow(dead_code)]

pub mod browser;

use std::io::Write;
use std::process::Command;

/// Returns whether the program prints its version.
pub fn is_installed(program: &str) -> bool {
    let argument = match program {
        "etcdctl" | "go" => "version",
        "ssh" => "-V",
        _ => "--version",
    };
    let found = Command::new(program).arg(argument).output();
    found.is_ok_and(|output| output.status.success())
}

/// Returns whether all `programs` are installed, and [`skip`]s the current test if they are not.
pub fn has(programs: &[&str]) -> bool {
    let mut missing = programs.to_vec();
    missing.retain(|program| !is_installed(program));
    match missing[..] {
        [] => {}
        [program] => skip(&format!("{program} is not installed")),
        _ => skip(&format!("{} are not installed", missing.join(", "))),
    }
    missing.is_empty()
}

/// Returns the `initdb` of the newest PostgreSQL, and [`skip`]s the current test if there is none.
pub fn initdb() -> Option<std::path::PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten();
    let programs = versions
        .flatten()
        .map(|entry| entry.path().join("bin/initdb"));
    let newest = programs.filter(|program| program.exists()).max();
    if newest.is_none() {
        skip("postgresql is not installed");
    }
    newest
}

/// Reports that the current test, or a part of it, is skipped. Call it on the test's own thread, which has the test's name.
///
/// Panics if `SHAKEDOWN_TEST_TOOLS=all`.
pub fn skip(reason: &str) {
    skip_named(&current_test(), reason);
}

/// Like [`skip`], for a test program with its own `main`. `test` is the filter that selects the skipped tests.
pub fn skip_named(test: &str, reason: &str) {
    assert!(
        !runs_all(),
        "{test} cannot be skipped with SHAKEDOWN_TEST_TOOLS=all: {reason}"
    );
    report_skipped(test, reason);
}

fn runs_all() -> bool {
    std::env::var("SHAKEDOWN_TEST_TOOLS").as_deref() == Ok("all")
}

/// Like [`skip`], but never fails. For what `.ci/packages` cannot install: shared data, privileges, kernel features.
pub fn skip_unavailable(reason: &str) {
    report_skipped(&current_test(), reason);
}

/// Prints the line for a skipped test.
pub fn report_skipped(test: &str, reason: &str) {
    let reason = Vec::from_iter(reason.split_whitespace()).join(" ");
    // The test runner captures `println!`, but not direct writes. A single write keeps other tests' output from
    // splitting the line.
    let line = format!("SKIPPED {test}: {reason}\n");
    std::io::stdout().write_all(line.as_bytes()).unwrap();
}

fn current_test() -> String {
    std::thread::current().name().unwrap_or("unnamed").into()
}
