//! Tests the points at a server's functions, on the store `threads.rs`.

use crate::disk::{INVALID, VALID};
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use serde_json::Value;
use std::process::Command;

const WINDOW: &str = "before call threads::Store::overwrite";
const EXPLORE: &str = "explore --system threads.yaml --only race --seed 1 --jobs 1 --json";

/// Returns a sandbox with the compiled store, or `None` if the test has to be skipped.
pub fn sandbox() -> Option<Sandbox> {
    let sandbox = can_inject("power-loss").then(Sandbox::new)?;
    sandbox.write("threads.yaml", include_str!("../stores/threads.yaml"));
    let mut rustc = Command::new("rustc");
    rustc
        .args(["--edition", "2024", "--out-dir"])
        .arg(sandbox.dir.path());
    assert!(rustc.arg(store("threads.rs")).status().unwrap().success());
    Some(sandbox)
}

#[track_caller]
fn run(sandbox: &Sandbox, command: &str, expected: i32) -> String {
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert_eq!(code, expected, "{command}: {stdout}{stderr}");
    stdout
}

#[test]
fn a_schedule_holds_a_thread_in_the_window_of_a_race() {
    let Some(sandbox) = sandbox() else { return };
    let _permit = cluster_permit();
    let schedule = |point: &str| {
        let hold = |start_ms| {
            format!(
                "{{kind: disk-slow, target: n1, start_ms: {start_ms}, duration_ms: 150, when: {{file: '{point}', within_ms: 3000}}}}"
            )
        };
        // A hold shows the race only if the next operation on its key is a read, which about every second one is.
        let holds = Vec::from_iter((2..32).map(|number| hold(200 * number))).join(", ");
        sandbox.write("spec.yaml", &format!("{{system: threads.yaml, nodes: 1, time: 7s, quiet_period: 0s, workloads: [register], prefill: 0B, nemesis: [], schedule: [{holds}]}}"));
    };
    schedule(WINDOW);
    // The holds of one run are not independent, and all of them may miss.
    let command = [
        "test",
        "spec.yaml",
        "--set",
        "mistake=replaced-in-two-steps",
    ];
    let mut runs = (0..3).map(|_| sandbox.run(&command));
    let (code, stdout, stderr) = runs.find(|(code, ..)| *code != VALID).unwrap();
    assert_eq!(code, INVALID, "{stdout}{stderr}");
    assert!(stdout.contains("linearizable: invalid"), "{stdout}");
    schedule("before call threads::Store::change");
    run(&sandbox, "test spec.yaml", VALID);
}

#[test]
fn an_exploration_of_a_correct_store_is_valid_and_lists_the_functions_that_never_ran() {
    let Some(sandbox) = sandbox() else { return };
    let _permit = cluster_permit();
    let command = format!("{EXPLORE} --for 8s");
    let has_held_a_thread = |summary: &Value| !summary["functions"]["tried"][0].is_null();
    let summary = sandbox.explore_until(&Vec::from_iter(command.split(' ')), has_held_a_thread);
    let functions = &summary["functions"]["packages"]["threads::Store"];
    assert_eq!(functions["threads::Store::change"], true, "{functions}");
    assert_eq!(functions["threads::Store::overwrite"], false, "{functions}");
}

#[test]
#[ignore = "slow: a search for each race"]
fn slow_each_race_is_found() {
    let Some(sandbox) = sandbox() else { return };
    let _permit = cluster_permit();
    for mistake in [
        "index-apart",
        "compare-apart",
        "logged-late",
        "cache-filled-late",
        "replaced-in-two-steps",
    ] {
        run(
            &sandbox,
            &format!("{EXPLORE} --for 3m --fail-fast --no-shrink --set mistake={mistake}"),
            INVALID,
        );
    }
}

#[test]
fn the_limits_of_the_tracer_are_named_when_a_server_meets_them() {
    let Some(sandbox) = sandbox() else { return };
    let _permit = cluster_permit();
    // That function runs only once, before the load.
    let hold = "{kind: disk-slow, target: n1, start_ms: 100, duration_ms: 50, when: {file: 'before call threads::main', within_ms: 200}}";
    sandbox.write("spec.yaml", &format!("{{system: threads.yaml, nodes: 1, time: 1s, quiet_period: 0s, workloads: [register], prefill: 0B, nemesis: [], schedule: [{hold}]}}"));
    assert!(run(&sandbox, "test spec.yaml", 2).contains("in a forked child"));

    sandbox.write("exits.c", "int main(void) { return 1; }");
    let mut cc = std::process::Command::new("cc");
    assert!(
        cc.args(["-o", "exits", "exits.c"])
            .current_dir(&sandbox.dir)
            .status()
            .unwrap()
            .success()
    );
    let (_, _, stderr) = sandbox.run(&[
        "explore",
        "--system",
        "threads.yaml",
        "--binary",
        "./exits",
        "--for",
        "5s",
    ]);
    assert!(stderr.contains("--without functions"), "{stderr}");
}

#[test]
#[ignore = "slow: compiles Go's standard library"]
fn slow_a_stripped_go_program_from_the_external_linker_is_traced() {
    let Some(sandbox) = sandbox() else { return };
    if !crate::tools::has(&["go"]) {
        return;
    }
    sandbox.write(
        "exits.go",
        "package main\nimport \"C\"\nfunc main() { panic(1) }\n",
    );
    let mut go = std::process::Command::new("go");
    go.args(["build", "-ldflags=-s -w -linkmode=external", "exits.go"]);
    assert!(go.current_dir(&sandbox.dir).status().unwrap().success());
    let _permit = cluster_permit();
    // This advice is only given if a breakpoint was hit.
    let (_, _, stderr) = sandbox.run(&[
        "explore",
        "--system",
        "threads.yaml",
        "--binary",
        "./exits",
        "--for",
        "5s",
    ]);
    assert!(
        stderr.contains("The tracer had set breakpoints"),
        "{stderr}"
    );
}
