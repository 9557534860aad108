//! The conditions that all commands share, and what a tuning does about a follower that never rejoins.

use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::tools::{has, initdb};
use serde_json::Value;
use std::os::unix::fs::PermissionsExt;

const SHORT_TEST: &str =
    "nemesis: [], time: 2s, rate: 20, clients: 2, min_ops: 5, quiet_period: 0s, prefill: 0B";

#[test]
fn every_write_waits_for_a_slow_disk() {
    if !can_inject("disk-full") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let conditions = "nodes: 1, workloads: [ledger], disk_speed: {latency: 100ms}";
    sandbox.write("spec.yaml", &format!("{{{SHORT_TEST}, {conditions}}}"));
    let (code, stdout, stderr) = sandbox.run(&["test", "spec.yaml", "-q"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let appends = &sandbox.results()["latency"]["operations"]["append"];
    assert!(appends["p50_ms"].as_f64() >= Some(100.0), "{appends}");
}

#[test]
fn a_test_starts_from_a_backup_and_keeps_its_copies_private() {
    if !has(&["redis-server"]) {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let backup = b"REDIS0009\xfe\x00\x00\x05hello\x05world\xff\0\0\0\0\0\0\0\0";
    std::fs::write(sandbox.dir.path().join("monday.rdb"), backup).unwrap();
    let conditions = "system: redis-rdb, data: monday.rdb";
    sandbox.write("spec.yaml", &format!("{{{SHORT_TEST}, {conditions}}}"));
    let (code, stdout, stderr) = sandbox.run(&["test", "spec.yaml", "-q"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let run = sandbox.dir.path().join("runs/latest");
    assert_eq!(run.metadata().unwrap().permissions().mode() & 0o777, 0o700);
    let log = std::fs::read_to_string(run.join("nodes/n1/redis-rdb.log")).unwrap();
    assert!(log.contains("keys loaded: 1"), "{log}");
}

#[test]
fn conditions_that_cannot_apply_are_refused_by_name() {
    let sandbox = Sandbox::new();
    sandbox.write("monday.db", "a backup");
    for (fields, expected) in [
        ("data: absent.db", "data: absent.db"),
        ("data: monday.db", "tuning.backup-file"),
        ("disk_speed: {bandwidth: 1KiB}", "disk_speed.bandwidth"),
        ("disk_speed: {latency: 1ms}, env: loopback", "disk_speed: "),
        ("background: {skew: -1}", "background.skew"),
    ] {
        sandbox.write("spec.yaml", &format!("{{{fields}}}"));
        let (code, _, stderr) = sandbox.run(&["test", "spec.yaml", "--plan"]);
        assert!(
            code == 254 && stderr.contains(expected),
            "{fields}: {stderr}"
        );
    }
}

#[test]
fn a_tuning_knows_the_capacity_of_a_store_and_its_other_triggers() {
    if !has(&["etcd", "python3"]) || initdb().is_none() {
        return;
    }
    let sandbox = Sandbox::new();
    let plan = |flags: &str| {
        let args = "tune --plan --env loopback --rto 9s".split(' ');
        sandbox.run(&Vec::from_iter(args.chain(flags.split(' '))))
    };
    let (code, _, stderr) = plan("--system etcd --state 2GiB");
    assert!(
        code == 254 && stderr.contains("--set quota.bytes="),
        "{stderr}"
    );
    let (_, stdout, stderr) = plan("--system etcd --state 1536MiB --for 9h");
    assert!(stdout.contains("a state of 768 MiB"), "{stdout}{stderr}");
    let (_, stdout, stderr) = plan("--system postgresql-single --write-rate 20/s");
    assert!(
        stdout.contains("settings: checkpoint_timeout=300,"),
        "{stdout}{stderr}"
    );
    let (_, stdout, stderr) =
        plan("--system postgresql-single --write-rate 20/s --vary max_wal_size");
    assert!(
        stdout.contains("checkpoint_timeout starts the checkpoints"),
        "{stdout}{stderr}"
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_tuning_advises_a_longer_log_for_a_follower_that_loops() {
    if !has(&["python3"]) {
        return;
    }
    let store = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../scripts/calibration/store/planted.yaml"
    );
    let (_permit, sandbox) = (cluster_permit(), Sandbox::on_disk());
    let truth = format!("truth={}", sandbox.dir.path().display());
    let flags = "tune --after lag --state 1MiB --write-rate 400/s --vary every --values 100 --for 4m --json";
    let mut args = Vec::from_iter(flags.split(' ').chain(["--system", store]));
    for dial in ["every=100", "retain=100", "transfer.ms=2000", &truth] {
        args.extend(["--set", dial]);
    }
    let (code, stdout, stderr) = sandbox.run(&args);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let results: Value = serde_json::from_str(&stdout).unwrap();
    let chosen = results["summary"]["advice"]["chosen"].as_u64().unwrap();
    let settings = &results["experiment"]["variants"][chosen as usize]["settings"];
    let retained: u64 = settings["retain"].as_str().unwrap().parse().unwrap();
    // 800 writes arrive during an install.
    assert!(
        (1_600..=4_000).contains(&retained),
        "{}",
        results["sentence"]
    );
}
