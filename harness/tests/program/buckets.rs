//! Tests the faults at requests to the bucket, on the store `bucket_log.py`.

use crate::disk::{INVALID, VALID};
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;

/// Asserts that the steps expose a mistake, and pass without it.
fn assert_exposes(steps: &str, mistake: &str, message: &str) {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    sandbox.write("steps.yaml", &format!("steps: [{steps}]"));
    // The run ends at the violation. Some repetitions only hit a probe, which is not in the history.
    for (mistake, time, expected) in [(mistake, "90s", INVALID), ("none", "6s", VALID)] {
        let command = format!(
            "test --set mistake={mistake} --nemesis steps.yaml --time {time} --quiet-period 0s --fail-fast --system"
        );
        let system = store("bucket-log.yaml");
        let (code, stdout, stderr) =
            sandbox.run(&Vec::from_iter(command.split(' ').chain([system.as_str()])));
        assert_eq!(code, expected, "{mistake}: {stdout}{stderr}");
        assert_eq!(stdout.contains(message), expected == INVALID, "{stdout}");
    }
}

#[test]
fn a_lost_response_exposes_a_blind_retry() {
    let steps = "{inject: {phase: steady, hits: [{action: server-error, at: 'after PUT-if-absent log/*'}]}}";
    assert_exposes(steps, "retries-blindly", "Duplicate");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_takeover_exposes_a_write_without_a_condition() {
    assert_exposes("{include: takeover}", "overwrites", "ledger: invalid");
}

#[test]
fn what_s3_cannot_do_and_what_the_description_does_not_allow_is_refused() {
    let sandbox = Sandbox::new();
    let fault = |fields: &str| {
        format!("nodes: 1\nschedule: [{{target: n1, start_ms: 0, duration_ms: 1, {fields}}}]")
    };
    for (section, spec, reason) in [
        (
            "{}",
            fault("kind: request-error, response: conflict, when: {file: before PUT log}"),
            "S3 cannot give this `response`",
        ),
        (
            "{}",
            fault("kind: disk-error, response: conflict, when: {file: before sync log}"),
            "`response` is for",
        ),
        (
            "{}",
            fault("kind: disk-full, when: {file: before PUT log}"),
            "never full",
        ),
        (
            "{when: {storage: s3}}",
            String::new(),
            "no setting `storage`",
        ),
        (
            "{when: {bucket.short-pages: true}}",
            "nodes: 1\nnemesis: [request-error]".into(),
            "has no `bucket`",
        ),
        ("{}", "nodes: 2".into(), "runs on one node"),
        (
            "{needs-disks: true}",
            "nodes: 1\nnemesis: [restore]".into(),
            "does not restore itself",
        ),
        (
            "{retention: {setting: age, store-default: 1}}",
            String::new(),
            "no setting `age`",
        ),
    ] {
        // Without simulated disks, a fault at a point is refused for that reason.
        if spec.contains("schedule") && !can_inject("power-loss") {
            continue;
        }
        sandbox.write("a.yaml", &format!("{{system: a, bucket: {section}, library: {{program: [sh], operations: [append, list]}}}}"));
        sandbox.write("spec.yaml", &format!("system: a.yaml\n{spec}"));
        let (code, _, stderr) = sandbox.run(&["test", "spec.yaml", "--plan"]);
        assert!(code == 254 && stderr.contains(reason), "{spec}: {stderr}");
    }
}
