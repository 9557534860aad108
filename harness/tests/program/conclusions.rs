//! Tests that a command exits with 0 only if everything that it was asked for was judged.

use crate::disk::{UNKNOWN, VALID};
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::tools::{has, skip_unavailable};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// A suite without servers, whose second test is too long for a short budget.
const SUITE: &str = "{name: two, tests: [{name: short}, {name: long, time: 60s}],
    defaults: {system: 'null', nemesis: [], time: 1s, quiet_period: 0s, rate: 200, min_ops: 10, prefill: 0B}}";

/// Returns whether a JUnit file has a test case with this name that ended in an error.
fn is_error(junit: &str, name: &str) -> bool {
    let start = format!("name=\"{name}\" ");
    let mut cases = junit.split("<testcase ");
    cases.any(|case| case.starts_with(&start) && case.contains("<error "))
}

fn sandbox_with(suite: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.write("two.yaml", suite);
    sandbox
}

fn read(sandbox: &Sandbox, file: &str) -> String {
    fs::read_to_string(sandbox.dir.path().join(file)).unwrap_or_default()
}

/// Runs a command, asserts that its first line and its exit code are those of an unknown result, and returns its output.
#[track_caller]
fn run_unknown(sandbox: &Sandbox, command: &str) -> String {
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert!(
        code == UNKNOWN && stdout.starts_with("UNKNOWN: "),
        "{command}: {code} {stdout}{stderr}"
    );
    stdout
}

fn terminate(child: Child) -> (Option<i32>, String) {
    kill(Pid::from_raw(child.id() as i32), Signal::SIGTERM).unwrap();
    let output = child.wait_with_output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    (output.status.code(), stdout)
}

#[test]
fn a_test_that_does_not_fit_into_the_budget_is_not_judged() {
    let sandbox = sandbox_with(SUITE);
    let stdout = run_unknown(&sandbox, "suite two.yaml --for 7s -q --junit junit.xml");
    assert!(
        stdout.contains("1 test has no result") && stdout.contains("Raise --for"),
        "{stdout}"
    );
    let junit = read(&sandbox, "junit.xml");
    assert!(is_error(&junit, "long"), "{junit}");
}

#[test]
fn a_merge_without_one_part_is_not_judged() {
    let sandbox = sandbox_with(SUITE);
    let part = ["suite", "two.yaml", "--part", "1/2", "--export", "p", "-q"];
    assert_eq!(sandbox.run(&part).0, VALID);
    let stdout = run_unknown(&sandbox, "merge p --junit junit.xml");
    assert!(stdout.contains("part 2/2: it is not among"), "{stdout}");
    let junit = read(&sandbox, "junit.xml");
    assert!(is_error(&junit, "part 2/2"), "{junit}");
}

#[test]
fn a_terminated_suite_run_is_not_judged_and_neither_is_its_merge() {
    let sandbox = sandbox_with(&SUITE.replace(", {name: long, time: 60s}", ""));
    let mut command = sandbox.command(&["suite", "two.yaml", "--for", "6h", "--export", "p", "-q"]);
    let child = command.stdout(Stdio::piped()).spawn().unwrap();
    let end = Instant::now() + Duration::from_secs(60);
    while read(&sandbox, "runs/suites/two/history.jsonl").is_empty() {
        assert!(Instant::now() < end, "no run in a minute");
        std::thread::sleep(Duration::from_millis(20));
    }
    let (code, stdout) = terminate(child);
    assert!(
        code == Some(UNKNOWN) && stdout.starts_with("UNKNOWN: "),
        "{stdout}"
    );
    run_unknown(&sandbox, "merge p --runs merged --junit junit.xml");
    assert!(read(&sandbox, "junit.xml").contains(" type=\"unfinished\">"));
}

#[test]
fn a_terminated_test_is_not_judged_and_neither_are_its_remaining_repeats() {
    let sandbox = Sandbox::new();
    let test =
        "test --system null --nemesis none --time 10m --repeats 10 --min-ops 1 --prefill 0B -q";
    let mut command = sandbox.command(&Vec::from_iter(test.split(' ')));
    let child = command.stdout(Stdio::piped()).spawn().unwrap();
    sandbox.await_history(20_000);
    let (code, stdout) = terminate(child);
    assert_eq!(code, Some(UNKNOWN), "{stdout}");
    assert!(
        stdout.starts_with("UNKNOWN: completed: the run was stopped after")
            && stdout.ends_with("UNKNOWN: of 10 runs, 10 not judged\n"),
        "{stdout}"
    );
    run_unknown(&sandbox, "analyze -q");
}

#[test]
fn a_regression_threshold_on_a_metric_that_is_never_measured_is_not_judged() {
    let expect = "{name: short, expect: {rto.first_write_p50: no regression}}";
    let sandbox = sandbox_with(&SUITE.replace("{name: short}", expect));
    let stdout = run_unknown(&sandbox, "suite two.yaml --only short -q");
    assert!(stdout.contains("no valid planned run measured"), "{stdout}");
}

#[test]
fn a_default_fault_that_the_machine_cannot_inject_is_not_judged() {
    if !has(&["python3"]) {
        return;
    }
    let sandbox = Sandbox::new();
    let without_namespaces = |command: &str| {
        let script = format!("echo 0 > /proc/sys/user/max_net_namespaces && exec {command}");
        Command::new("unshare")
            .args(["--map-root-user", "sh", "-c", &script])
            .arg(env!("CARGO_BIN_EXE_shakedown"))
            .arg(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/tests/stores/walraft.yaml"
            ))
            .current_dir(sandbox.dir.path())
            .env_remove("SHAKEDOWN_RUNS")
            .output()
            .unwrap()
    };
    if !without_namespaces("true").status.success() {
        return skip_unavailable("unshare cannot create a user namespace");
    }
    let _permit = cluster_permit();
    let test = "\"$0\" test --system \"$1\" --nodes 3 --time 7s --quiet-period 0s --rate 50 --min-ops 1 --prefill 0B -q";
    let skipped_faults = |flags: &str| {
        let output = without_namespaces(&format!("{test} {flags}"));
        let results = sandbox.results();
        assert_eq!(results["run"]["environment"], "loopback", "{output:?}");
        let items = results["conclusion"]["items"].as_array().unwrap().iter();
        let faults = items.filter(|item| item["subject"] == "fault");
        let faults = Vec::from_iter(faults.map(|item| item["name"].to_string()));
        (output.status.code(), faults)
    };
    let (code, faults) = skipped_faults("");
    assert_eq!(code, Some(UNKNOWN));
    assert!(faults.contains(&"\"partition\"".to_owned()), "{faults:?}");
    assert!(is_error(
        &read(&sandbox, "runs/latest/junit.xml"),
        "partition"
    ));
    // A user who chooses the environment has also chosen its faults.
    assert_eq!(skipped_faults("--env loopback").1, [""; 0]);
}
