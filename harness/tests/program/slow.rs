//! Tests stores that are slow, consist of several programs, or share a directory.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::is_installed;
use crate::tools::skip;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

const SLOW: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stores/slow.yaml");

/// Runs a test with a schedule of `(kind, target)` faults, and returns its exit code and output.
fn scheduled(sandbox: &Sandbox, faults: &[(&str, &str)]) -> (i32, String) {
    let faults = (1..).zip(faults).map(|(second, (kind, target))| {
        format!("{{kind: {kind}, target: {target}, start_ms: {second}000, duration_ms: 500, pause_ms: 100}}")
    });
    let faults = Vec::from_iter(faults).join(", ");
    let load = "nodes: 2, time: 5s, rate: 20, min_ops: 5, quiet_period: 0s, prefill: 0B";
    sandbox.write("spec.yaml", &format!("{{{load}, schedule: [{faults}]}}"));
    let (code, stdout, stderr) = sandbox.run(&["test", "spec.yaml", "--system", SLOW]);
    (code, stdout + &stderr)
}

fn read_run_file(sandbox: &Sandbox, file: &str) -> String {
    std::fs::read_to_string(sandbox.dir.path().join("runs/latest").join(file)).unwrap()
}

#[test]
fn slow_responses_are_not_an_outage_and_a_fault_hits_only_its_helper() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let (code, output) = scheduled(
        &sandbox,
        &[("kill", "leader/worker"), ("pause", "all/worker")],
    );
    assert_eq!(code, 0, "{output}");
    assert!(
        output.contains("2 of 2 took effect") && !output.contains("not healthy"),
        "{output}"
    );
    assert!(!output.contains(" 0.00 % of"), "{output}");
    let started_again = |helper| {
        read_run_file(&sandbox, &format!("nodes/{helper}.starts"))
            .trim()
            .lines()
            .count()
            > 1
    };
    assert_eq!(
        ["n2/worker", "n1/worker", "n2/bystander"].map(started_again),
        [true, false, false]
    );
}

#[test]
fn the_shared_directory_loses_power_with_the_last_node() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    if let Some(why) = testbed::disk::unavailable() {
        return skip(&why);
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    if !sandbox.run(&["doctor"]).1.contains("would use netns") {
        return skip("network namespaces are not available");
    }
    let (code, output) = scheduled(&sandbox, &[("power-loss", "n1"), ("power-loss", "all")]);
    assert_eq!(code, 0, "{output}");
    let journal = read_run_file(&sandbox, "faults.jsonl");
    assert_eq!(journal.matches(r#""shared":""#).count(), 1, "{journal}");
    assert!(!journal.contains(r#""shared":"0 "#), "{journal}");
}

#[test]
fn impossible_faults_and_descriptions_are_rejected_before_the_run() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let sandbox = Sandbox::new();
    for (fault, why) in [
        (("kill", "n1/walker"), "known: bystander, worker"),
        (("kill", "n3/worker"), "no node `n3`"),
        (("starve", "n1/worker"), "only kill and pause"),
    ] {
        let (code, output) = scheduled(&sandbox, &[fault]);
        assert!(code == 254 && output.contains(why), "{output}");
    }
    for (server, more, why) in [
        ("status: {command: [a]}", "", "too often"),
        ("bootstrap: {client: [a]}", "", "needs a client program"),
        (
            "ready: {command: [a], ok: {text: b}}",
            "",
            "exits with code 0",
        ),
        (
            "slow-response-threshold: 5m",
            "",
            "server.slow-response-threshold",
        ),
        ("", "defaults: {raet: 5}", "defaults.raet"),
    ] {
        let text = format!(
            "system: a\nport: 1\nserver: {{start: [sleep], {server}}}\noperations: {{read: {{get: /, value: text}}}}\n{more}"
        );
        sandbox.write("a.yaml", &text);
        let (code, _, output) = sandbox.run(&["test", "--system", "a.yaml", "--plan"]);
        assert!(code == 254 && output.contains(why), "{output}");
    }
}

#[test]
fn a_long_prefill_shows_progress_and_stops_at_the_first_interrupt() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let mut command = sandbox.command(&[
        "test",
        "--system",
        SLOW,
        "--nodes",
        "1",
        "--nemesis",
        "none",
        "--prefill",
        "1GiB",
    ]);
    let mut child = command
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains(" of 1048576 writes")));
    let pid = nix::unistd::Pid::from_raw(child.id() as i32);
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT).unwrap();
    assert!(
        lines
            .by_ref()
            .take(8)
            .any(|line| line.unwrap().starts_with("load:"))
    );
    assert_eq!(child.wait().unwrap().code(), Some(2));
    // Flags take precedence over the description's defaults.
    let spec = read_run_file(&sandbox, "spec.yaml");
    assert!(
        spec.contains("nodes: 1\n") && spec.contains("rate: 7\n"),
        "{spec}"
    );
}

#[test]
fn a_prefill_has_as_many_writers_as_one_client_program_serves() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let flags = "--nodes 1 --nemesis none --prefill 256KiB --time 1s --min-ops 1";
    let mut arguments = vec!["test", "--system", SLOW];
    arguments.extend(flags.split(' '));
    let (code, stdout, stderr) = sandbox.run(&arguments);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let log = read_run_file(&sandbox, "nodes/client.log");
    let in_flight = log.lines().filter_map(|line| {
        line.strip_suffix(" requests in flight")?
            .parse::<u32>()
            .ok()
    });
    // Without `parallel`, there would be 16 writers.
    assert!(in_flight.max() > Some(32), "{log}");
}

#[test]
fn a_store_with_a_shared_directory_is_tuned_in_whole_runs() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let sandbox = Sandbox::new();
    let description = std::fs::read_to_string(SLOW).unwrap();
    let description = description.replace("{here}", SLOW.trim_end_matches("/slow.yaml"));
    let interval =
        "settings: {every: {default: 5, from: 1, to: 100, means: interval-seconds, help: seconds}}";
    sandbox.write("timed.yaml", &format!("{description}{interval}\n"));
    let command = "tune --system timed.yaml --disk-latency 1ms --plan";
    let (code, _, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert!(
        code == 254 && stderr.contains("needs a store without a shared directory"),
        "{stderr}"
    );
}

#[test]
fn the_estimate_of_a_sweep_grows_with_the_prefill() {
    let sandbox = Sandbox::new();
    let estimate = |prefill| {
        sandbox.write("sweep.yaml", &format!("base: {{prefill: {prefill}}}"));
        let (code, stdout, stderr) =
            sandbox.run(&["sweep", "sweep.yaml", "--plan", "--json", "--seed", "1"]);
        assert_eq!(code, 0, "{stderr}");
        serde_json::from_str::<serde_json::Value>(&stdout).unwrap()["estimate_s"]
            .as_u64()
            .unwrap()
    };
    assert!(estimate("4GiB") > estimate("1MiB") + 1_000);
}
