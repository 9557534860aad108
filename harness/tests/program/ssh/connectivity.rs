//! Tests machines that are slow or unreachable from the controller, and compares ssh with local namespaces.

use super::lab::{self, in_lab, lab};
use super::{
    SHAKEDOWN, await_fault, newest_report, output_text, shakedown, shakedown_with_program, short,
};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

/// The time after which an agent without a controller cleans up, as documented in docs/hosts.md.
const AGENT_TIMEOUT: Duration = Duration::from_secs(45);

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_an_agent_that_times_out_cleans_up_and_the_run_continues_without_it() {
    in_lab(3, "ssh::connectivity::agent_times_out");
}

#[test]
#[ignore = "runs inside a lab"]
fn agent_times_out() {
    // Only one fault, at the start. Later faults would just wait for the machine.
    let spec = lab().join("spec.yaml");
    let text = "
{nodes: 3, time: 50s, min_ops: 100, rate: 100, clients: 8, schedule: [
  {kind: partition, variant: one, target: follower, start_ms: 500, duration_ms: 500, pause_ms: 500}]}";
    std::fs::write(&spec, text).unwrap();
    let mut run = shakedown_with_program(SHAKEDOWN.as_ref(), &["test"])
        .arg(spec)
        .args(["--env", "ssh", "--seed", "3"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    await_fault(&mut run);
    let machines = lab::machines(3);
    let n2 = &machines[1];
    let before = n2.left_as_seen_from_outside();
    assert!(
        before.contains("strata") && before.contains("table"),
        "{before}"
    );
    // Only the controller's own connection is cut.
    let rule = "ip daddr 10.77.0.12 tcp dport 22 drop";
    lab::nft(&format!(
        "table inet lab {{ chain out {{ type filter hook output priority 0; {rule}; }}; }}"
    ));
    let cut = Instant::now();
    while n2.left_as_seen_from_outside() != "" {
        let left = n2.left_as_seen_from_outside();
        assert!(
            cut.elapsed() < AGENT_TIMEOUT + Duration::from_secs(30),
            "{left}"
        );
        std::thread::sleep(Duration::from_millis(500));
    }
    let waited = cut.elapsed();
    // The agent's last message may have arrived shortly before the connection was cut.
    assert!(
        waited > AGENT_TIMEOUT - Duration::from_secs(5),
        "{waited:?}"
    );
    lab::nft("delete table inet lab");
    let output = run.wait_with_output().unwrap();
    let text = output_text(&output);
    let code = output.status.code();
    assert!(code.is_some_and(|code| code == 0 || code == 2), "{text}");
    let report = newest_report();
    for expected in [
        "n2: the controller had no connection to it from",
        "removed the run, including the servers' data, so the node can no longer take part",
    ] {
        assert!(report.contains(expected), "{expected}\n{text}");
    }
    assert!(!report.contains("servers and faults continued"), "{text}");
    for machine in &machines {
        assert_eq!(machine.left(), "", "{}", machine.name);
    }
    println!("nothing was left on n2 after {waited:?}\n{text}");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_slow_machine_has_time_to_change_its_rules() {
    in_lab(3, "ssh::connectivity::slow");
}

/// Each command finishes within its own timeout, but together they exceed the timeout of a request that runs no
/// command.
#[test]
#[ignore = "runs inside a lab"]
fn slow() {
    use std::os::unix::fs::PermissionsExt as _;
    let args = "test --env ssh --nodes 3 --time 8s --nemesis partition --seed 3";
    let mut run = shakedown(&Vec::from_iter(args.split(' ')))
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    await_fault(&mut run);
    // These wrappers precede the machine's own tools in PATH.
    let bin = lab().join("n1/root/usr/local/sbin");
    std::fs::create_dir_all(&bin).unwrap();
    for (tool, path) in [("nft", "/usr/sbin/nft"), ("tc", "/sbin/tc")] {
        let new = bin.join("new");
        std::fs::write(&new, format!("#!/bin/sh\nsleep 3\nexec {path} \"$@\"\n")).unwrap();
        std::fs::set_permissions(&new, std::fs::Permissions::from_mode(0o755)).unwrap();
        std::fs::rename(&new, bin.join(tool)).unwrap();
    }
    let output = run.wait_with_output().unwrap();
    let (text, report) = (output_text(&output), newest_report());
    let code = output.status.code();
    assert!(code.is_some_and(|code| code == 0 || code == 2), "{text}");
    assert!(!report.contains("not healed: network"), "{text}");
    assert!(!report.contains("did not respond within"), "{text}");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_runs_over_ssh_are_compared_with_runs_in_namespaces() {
    in_lab(3, "ssh::connectivity::compared");
}

#[test]
#[ignore = "runs inside a lab"]
fn compared() {
    let runs = lab().join("runs");
    let shared_flags = "--nodes 3 --time 6s --nemesis kill --seed 8";
    let local_run = Command::new(SHAKEDOWN)
        .args(["test", "--name", "here"])
        .args(shared_flags.split(' '))
        .arg(short())
        .env("SHAKEDOWN_RUNS", &runs)
        .output()
        .unwrap();
    // On a busy machine the verdict may be unknown, but the runs can still be compared.
    let is_valid_or_unknown = |output: &Output| matches!(output.status.code(), Some(0 | 2));
    assert!(
        is_valid_or_unknown(&local_run),
        "{}",
        output_text(&local_run)
    );
    let ssh_run = shakedown(&["test", "--name", "there", "--env", "ssh"])
        .args(shared_flags.split(' '))
        .output()
        .unwrap();
    assert!(is_valid_or_unknown(&ssh_run), "{}", output_text(&ssh_run));
    let compared = Command::new(SHAKEDOWN)
        .arg("compare")
        .args([runs.join("here"), runs.join("there")])
        .output()
        .unwrap();
    let text = output_text(&compared);
    assert_eq!(compared.status.code(), ssh_run.status.code(), "{text}");
    for expected in [
        "compared: environment ",
        " and ssh\n",
        "all nodes of both ran on one machine",
        "inconclusive: too few repeats: 1 and 1",
    ] {
        assert!(text.contains(expected), "{expected}\n{text}");
    }
    assert!(!text.contains("different"), "{text}");
}
