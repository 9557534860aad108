//! Tests that the simulated disk accuses no store for a call that works on ext4, and that its limits hide no bug.

use super::{INVALID, UNKNOWN, VALID};
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;

const POWER_LOSS: &str = "{kind: power-loss, target: all, start_ms: 1000, duration_ms: 100}";

/// Runs a command, and checks its exit code and that its output contains `expected`.
fn assert_output(sandbox: &Sandbox, args: &[&str], verdict: i32, expected: &str) {
    let (code, stdout, stderr) = sandbox.run(args);
    let output = Vec::from_iter((stdout + &stderr).split_whitespace()).join(" ");
    assert_eq!(code, verdict, "{args:?}: {output}");
    assert!(output.contains(expected), "{args:?}: {output}");
}

fn can_run() -> bool {
    has(&["python3"]) && can_inject("power-loss")
}

/// Tests the store with these settings and one fault, and checks the recorded run again.
fn assert_verdict(settings: &str, fault: &str, verdict: i32, expected: &str) {
    assert_verdict_of("uncommon.yaml", settings, fault, verdict, expected);
}

fn assert_verdict_of(description: &str, settings: &str, fault: &str, verdict: i32, expected: &str) {
    if !can_run() {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let load = "nodes: 1, workloads: [ledger], time: 2s, rate: 100, clients: 3, min_ops: 5, prefill: 0B, quiet_period: 0s, filesystem: posix";
    sandbox.write(
        "spec.yaml",
        &format!("{{{load}, settings: {{{settings}}}, schedule: [{fault}]}}"),
    );
    let system = store(description);
    assert_output(
        &sandbox,
        &["test", "spec.yaml", "--system", &system],
        verdict,
        expected,
    );
    assert_output(&sandbox, &["analyze", "runs/latest"], verdict, expected);
}

#[test]
fn a_correct_store_may_use_the_calls_that_ext4_accepts() {
    for mode in ["rewind", "xattr", "tmpfile", "punch", "copy"] {
        assert_verdict(
            &format!("mode: {mode}"),
            POWER_LOSS,
            VALID,
            "1 of 1 took effect",
        );
    }
}

#[test]
fn a_failure_after_a_refused_call_is_unknown_and_names_the_call() {
    for (mode, call) in [
        (
            "version-at-start",
            "refused ioctl(FS_IOC_GETVERSION) on `lists`",
        ),
        (
            "version-at-restart",
            "refused ioctl(FS_IOC_GETVERSION) on `lists`",
        ),
        ("collapse-at-restart", "FALLOC_FL_COLLAPSE_RANGE"),
        (
            "sync-flag",
            "refused ioctl(FS_IOC_SETFLAGS) for synchronous updates",
        ),
    ] {
        assert_verdict(&format!("mode: {mode}"), POWER_LOSS, UNKNOWN, call);
    }
}

#[test]
fn a_refusal_that_the_store_falls_back_from_hides_no_bug() {
    assert_verdict("mode: fallback", POWER_LOSS, VALID, "1 of 1 took effect");
    assert_verdict(
        "mode: fallback, syncs: never",
        POWER_LOSS,
        INVALID,
        "Lost write",
    );
    assert_verdict(
        "mode: fallback-and-crash",
        POWER_LOSS,
        INVALID,
        "exits at every start",
    );
}

#[test]
fn a_power_loss_proves_nothing_about_data_behind_a_link_that_leaves_the_disk() {
    let link = "the symbolic link `lists` -> `../other-disk`";
    assert_verdict("mode: linked, syncs: never", POWER_LOSS, UNKNOWN, link);
}

#[test]
fn a_power_loss_proves_nothing_about_a_file_outside_the_disk() {
    let elsewhere = tempfile::tempdir().unwrap();
    let far = elsewhere.path().join("wal").display().to_string();
    for (settings, file) in [
        ("mode: never, log: wal".to_owned(), "wal"),
        (format!("mode: never, log: {far}"), &far),
        ("extra: copy".to_owned(), "copy"),
        ("mode: never, log: wal, extra: litter".to_owned(), "wal"),
    ] {
        let expected = format!("n1 wrote `{file}` outside the simulated disk");
        assert_verdict_of("durable.yaml", &settings, POWER_LOSS, UNKNOWN, &expected);
    }
}

#[test]
fn logs_pid_files_sockets_and_temporary_files_outside_the_disk_are_not_data() {
    assert_verdict_of(
        "durable.yaml",
        "extra: litter",
        POWER_LOSS,
        VALID,
        "1 of 1 took effect",
    );
}

#[test]
fn the_output_of_a_step_is_not_data_outside_the_disk() {
    if !can_run() {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let read = |name| std::fs::read_to_string(store(name)).unwrap();
    sandbox.write("durable.py", &read("durable.py"));
    let task = "maintenance: {report: {every: 1s, command: [sh, -c, 'yes DONE | head -n 99']}}";
    sandbox.write("store.yaml", &(read("durable.yaml") + task));
    let spec = format!("{{system: store.yaml, maintenance: true, schedule: [{POWER_LOSS}]}}");
    sandbox.write("spec.yaml", &spec);
    assert_output(
        &sandbox,
        &["test", "spec.yaml"],
        VALID,
        "1 of 1 took effect",
    );
    let output = sandbox
        .dir
        .path()
        .join("runs/latest/nodes/n1/maintenance.txt");
    assert!(output.metadata().unwrap().len() > 128);
}

#[test]
fn a_file_outside_the_disk_excuses_no_loss_on_it() {
    assert_verdict_of(
        "durable.yaml",
        "mode: never, extra: copy",
        POWER_LOSS,
        INVALID,
        "Lost write",
    );
}

#[test]
fn syncfs_saves_the_disk_that_it_names_and_no_other() {
    assert_verdict_of(
        "durable.yaml",
        "mode: syncfs",
        POWER_LOSS,
        VALID,
        "1 of 1 took effect",
    );
    assert_verdict_of(
        "durable.yaml",
        "mode: wrong-syncfs",
        POWER_LOSS,
        INVALID,
        "Lost write",
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_an_exploration_ends_at_a_limit_of_the_disk_and_names_it() {
    if !can_run() {
        return;
    }
    for (mode, expected) in [
        ("version-at-restart", "ioctl(FS_IOC_GETVERSION)"),
        ("linked", "symbolic link `lists`"),
    ] {
        let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
        let (system, mode) = (store("uncommon.yaml"), format!("mode={mode}"));
        let args = [
            "explore", "--system", &system, "--set", &mode, "--seed", "1", "--for", "20s",
            "--jobs", "1",
        ];
        assert_output(&sandbox, &args, UNKNOWN, expected);
    }
}
