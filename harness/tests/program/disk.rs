//! Tests the verdicts of disk faults on a toy store with and without planted bugs.

mod limits;

use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;

pub const VALID: i32 = 0;
pub const INVALID: i32 = 1;
pub const UNKNOWN: i32 = 2;

pub const POWER_LOSS: &str =
    "{kind: power-loss, target: all, start_ms: 2500, duration_ms: 100, pause_ms: 500}";
pub const DISK_ERROR: &str =
    "{kind: disk-error, target: n1, start_ms: 500, duration_ms: 500, pause_ms: 500}";

/// Returns a spec for a toy store with one server.
pub fn spec(settings: &str, faults: &[&str]) -> String {
    let load = "nodes: 1, workloads: [ledger], time: 4s, rate: 40, clients: 2, min_ops: 5, quiet_period: 0s, prefill: 0B";
    let schedule = faults.join(", ");
    // A retried sync drops just one write. It must be the workload's, because probe writes are not checked.
    let probe_every = if settings.contains("fsync: retry") {
        "10s"
    } else {
        "200ms"
    };
    format!(
        "{{{load}, probe_every: {probe_every}, deadline: 5s, settings: {{{settings}}}, schedule: [{schedule}]}}"
    )
}

/// Runs the store and checks the exit code, and that the output contains `expected`.
fn assert_verdict(settings: &str, faults: &[&str], verdict: i32, expected: &str) {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    sandbox.write("spec.yaml", &spec(settings, faults));
    let (code, stdout, stderr) =
        sandbox.run(&["test", "spec.yaml", "--system", &store("journal.yaml")]);
    let output = Vec::from_iter((stdout + &stderr).split_whitespace()).join(" ");
    assert_eq!(code, verdict, "{output}");
    assert!(output.contains(expected), "{output}");
}

#[test]
fn a_power_loss_proves_nothing_if_only_a_pid_file_and_a_log_are_on_the_disk() {
    let advice = "Keep the store's data in {data} or in a declared volume";
    assert_verdict("fsync: never, directory: .", &[POWER_LOSS], UNKNOWN, advice);
}

#[test]
fn a_store_that_never_syncs_loses_its_writes_but_not_the_files_of_its_setup() {
    assert_verdict("fsync: never", &[POWER_LOSS], INVALID, "1 of 1 took effect");
}

#[test]
fn a_store_that_retries_fsync_loses_a_write_at_a_later_power_loss() {
    assert_verdict("fsync: retry", &[DISK_ERROR, POWER_LOSS], INVALID, "lost");
}

#[test]
fn a_store_that_stops_at_a_failed_fsync_loses_nothing() {
    assert_verdict("", &[DISK_ERROR, POWER_LOSS], VALID, "2 of 2 took effect");
}

#[test]
fn a_correct_store_survives_power_losses_before_its_first_write_and_during_a_disk_error() {
    let faults = [
        "{kind: power-loss, target: all, start_ms: 0, duration_ms: 100, pause_ms: 0}",
        "{kind: disk-error, target: n1, start_ms: 1000, duration_ms: 1500}",
        "{kind: power-loss, target: all, start_ms: 1500, duration_ms: 100}",
        "{kind: power-loss, target: all, start_ms: 2000, duration_ms: 1000, pause_ms: 500}",
    ];
    assert_verdict("", &faults, VALID, "4 of 4 took effect");
}
