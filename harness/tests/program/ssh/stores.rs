//! Described stores on other machines.

use super::lab::{self, in_lab, lab};
use super::{SHAKEDOWN, output_text, shakedown, shakedown_with_program};
use crate::container_images;
use crate::crash_points::{BEFORE_RENAME, IN_RECOVERY, at};
use crate::disk::{self, DISK_ERROR, POWER_LOSS};
use crate::faults::can_inject;
use crate::filesystem::LOSES_ALL_NAMES;
use crate::systems::store;
use crate::tools::has;

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_described_stores_run_on_machines_and_leave_nothing_there() {
    if has(&["python3"]) {
        in_lab(3, "ssh::stores::described_stores");
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_disks_on_machines_give_the_same_verdicts() {
    if has(&["python3"]) && can_inject("power-loss") {
        in_lab(1, "ssh::stores::disk_verdicts");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn disk_verdicts() {
    for (settings, faults, exit_code) in [
        ("fsync: stop", &[DISK_ERROR, POWER_LOSS][..], 0),
        ("fsync: retry", &[DISK_ERROR, POWER_LOSS], 1),
        ("fsync: never, directory: .", &[POWER_LOSS], 2),
    ] {
        assert_verdict("journal", &disk::spec(settings, faults), exit_code);
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_disks_on_machines_report_their_limits() {
    if has(&["python3"]) && can_inject("power-loss") {
        in_lab(1, "ssh::stores::disk_limit_verdicts");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn disk_limit_verdicts() {
    for mode in ["version-at-restart", "linked"] {
        assert_verdict(
            "uncommon",
            &disk::spec(&format!("mode: {mode}"), &[POWER_LOSS]),
            2,
        );
        assert!(
            super::newest_report().contains("simulated-disk: "),
            "{mode}"
        );
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_crash_points_are_hit_on_machines() {
    if has(&["python3"]) && can_inject("power-loss") {
        in_lab(1, "ssh::stores::crash_point_verdicts");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn crash_point_verdicts() {
    let kill = at("kill", "matched", 1500, BEFORE_RENAME);
    let kill_in_recovery = at("kill", "same", 1700, IN_RECOVERY);
    let error = at("disk-error", "matched", 2500, BEFORE_RENAME);
    let correct = disk::spec("", &[&kill, &kill_in_recovery, &error]);
    assert_verdict("rewrite", &correct, 0);
    assert_verdict("rewrite", &disk::spec("mistake: unlink-first", &[&kill]), 1);
}

#[test]
fn a_power_loss_undoes_renames_on_machines() {
    if has(&["python3"]) && can_inject("power-loss") {
        in_lab(1, "ssh::stores::filesystem_verdict");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn filesystem_verdict() {
    let spec = disk::spec("mistake: no-directory-sync", &[POWER_LOSS]);
    let spec = spec.replacen('{', "{filesystem: posix, ", 1);
    assert_exit_code(&["test", "--seed", LOSES_ALL_NAMES], "rewrite", &spec, 1);
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_store_on_a_machine_is_explored() {
    if has(&["python3"]) && can_inject("power-loss") {
        in_lab(1, "ssh::stores::exploration_verdict");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn exploration_verdict() {
    let spec = "{nodes: 1, rate: 100, clients: 4, prefill: 0B}";
    assert_exit_code(
        &[
            "explore",
            // The search ends at its finding. This is enough time to try every action.
            "--for",
            "30m",
            "--fail-fast",
            "--no-shrink",
            "--set",
            "mistake=ack-before-sync",
        ],
        "checkpointer",
        spec,
        1,
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_backup_of_one_machine_restores_all_of_them() {
    if has(&["python3", "tar"]) {
        in_lab(3, "ssh::stores::backup_verdict");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn backup_verdict() {
    let spec = "{nodes: 3, time: 5s, rate: 40, clients: 3, min_ops: 10, prefill: 0B, probe_every: 100ms, quiet_period: 0s, \
                settings: {backup.seconds: 1, backup.verify: last}, \
                schedule: [{kind: lose-everything, target: all, start_ms: 3000, duration_ms: 100}]}";
    assert_verdict("shipper", spec, 0);
}

fn assert_verdict(toy: &str, spec: &str, exit_code: i32) {
    assert_exit_code(&["test"], toy, spec, exit_code);
}

/// Runs a command with a toy store on the lab's machine, and checks the exit code.
fn assert_exit_code(args: &[&str], toy: &str, spec: &str, exit_code: i32) {
    let [system, program] = ["yaml", "py"].map(|extension| format!("{toy}.{extension}"));
    for file in [&system, &program] {
        std::fs::copy(store(file), lab().join(file)).unwrap();
    }
    std::fs::write(lab().join("spec.yaml"), spec).unwrap();
    let mut command = shakedown_with_program(SHAKEDOWN.as_ref(), args);
    command.args(["--env", "ssh"]).arg(lab().join("spec.yaml"));
    let output = command
        .arg("--system")
        .arg(lab().join(system))
        .output()
        .unwrap();
    assert_eq!(
        output.status.code(),
        Some(exit_code),
        "{}",
        output_text(&output)
    );
}

#[test]
#[ignore = "runs inside a lab"]
fn described_stores() {
    let machines = lab::machines(3);
    let assert_clean = || {
        for machine in &machines {
            assert_eq!(
                machine.left() + &machine.run("pgrep -l 'server|python' || :"),
                ""
            );
        }
    };
    let test = |system: &str| {
        let line = "test --env ssh --nodes 3 --time 3s --min-ops 10 --nemesis none --system";
        shakedown(&Vec::from_iter(line.split(' ').chain([system])))
            .output()
            .unwrap()
    };
    for machine in &machines[1..] {
        machine.run("rm -f /usr/bin/etcd /usr/local/bin/etcd");
    }
    let refusal = output_text(&test("etcd"));
    for address in [12, 13] {
        let missing_etcd =
            format!("{address}:22): it has no etcd; as root there: apt-get install etcd-server");
        assert!(
            refusal.contains(&missing_etcd) && !refusal.contains(": uploaded "),
            "{refusal}"
        );
    }

    // Copy the files to a directory that the machines cannot see.
    for file in ["kv.yaml", "kv.py"] {
        std::fs::copy(store(file), lab().join(file)).unwrap();
    }
    let output = test(lab().join("kv.yaml").to_str().unwrap());
    assert!(output.status.success(), "{}", output_text(&output));
    assert_clean();

    let Some(sandbox) = container_images::with_etcd() else {
        return;
    };
    let hosts = lab().join("hosts.yaml");
    container_images::test_etcd(
        &sandbox,
        &["--env", "ssh", "--hosts", hosts.to_str().unwrap()],
    );
    assert_clean();
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_tuning_restarts_a_cluster_on_machines() {
    if has(&["etcd"]) {
        in_lab(3, "ssh::stores::tuning");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn tuning() {
    let flags = "tune --env ssh --system etcd --state 1MiB --write-rate 200/s --rto 30s --for 6m --json \
                 --set snapshot.count=300 --vary snapshot.count --values 1000";
    let output = shakedown(&Vec::from_iter(flags.split(' ')))
        .output()
        .unwrap();
    let text = output_text(&output);
    let results: serde_json::Value = serde_json::from_slice(&output.stdout).expect(&text);
    assert_eq!(results["experiment"]["tuning"]["is_remote"], true);
    let longest = &crate::tunes::fault_result(&results["summary"]["rows"][1], "kill-all");
    assert!(
        longest["details"]["log"].as_f64().expect(&text) > 800.0,
        "{text}"
    );
    assert!(
        !longest["recovery"]["samples"]
            .as_array()
            .unwrap()
            .is_empty()
    );
    for machine in lab::machines(3) {
        assert_eq!(machine.left(), "");
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_correct_cluster_on_machines_survives_an_exploration() {
    if has(&["python3"]) && can_inject("power-loss") {
        in_lab(3, "ssh::stores::cluster_exploration");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn cluster_exploration() {
    let spec = "{nodes: 3, rate: 100, clients: 6, prefill: 0B, min_ops: 100}";
    assert_exit_code(
        &["explore", "--for", "2m", "--min-coverage", "0"],
        "walraft",
        spec,
        0,
    );
    // The machines may lack netem, which only one of these alternatives needs.
    let scenario = lab().join("either.yaml");
    let choice = "choose: [[fault: {kind: slow-link, target: leader}], [fault: {kind: kill, target: leader}]]";
    std::fs::write(
        &scenario,
        format!("{{about: a delay or a kill, steps: [{choice}, wait: {{ms: 500}}]}}"),
    )
    .unwrap();
    assert_exit_code(
        &[
            "test",
            "--nemesis",
            scenario.to_str().unwrap(),
            "--time",
            "15s",
        ],
        "walraft",
        spec,
        0,
    );
    for machine in lab::machines(3) {
        assert_eq!(machine.left(), "");
    }
}

#[test]
fn a_store_that_is_too_old_is_replaced_or_refused() {
    if has(&["python3"]) {
        in_lab(3, "ssh::stores::old_store");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn old_store() {
    use std::os::unix::fs::PermissionsExt as _;
    let server = std::fs::read_to_string(store("kv.py")).unwrap();
    let release = |version: &str, precondition: &str| {
        format!(
            "#!/usr/bin/env python3\nimport os, sys\nassert {precondition}\n\
             if '--version' in sys.argv: print('kvd {version}'); sys.exit()\n{server}"
        )
    };
    let description = std::fs::read_to_string(store("kv.yaml")).unwrap();
    let description = description.replace(
        "  start: [./kv.py,",
        "  version: [kvd, --version]\n  start: [kvd,",
    );
    let file = lab().join("kvd.yaml");
    std::fs::write(&file, format!("written-for: '2.1'\n{description}")).unwrap();
    let machines = lab::machines(3);
    for (machine, version) in machines.iter().zip(["2.1.0", "2.0.9", "2.1.0"]) {
        // These releases cannot serve, so a valid run has used the controller's.
        machine.run(&format!(
            "printf '#!/bin/sh\\necho kvd {version}\\n' > /usr/local/bin/kvd; chmod +x /usr/local/bin/kvd"
        ));
    }
    let bin = lab().join("bin");
    std::fs::create_dir_all(&bin).unwrap();
    let test_with = |own: &str| {
        std::fs::write(bin.join("kvd"), own).unwrap();
        std::fs::set_permissions(bin.join("kvd"), std::fs::Permissions::from_mode(0o755)).unwrap();
        let line = "test --env ssh --nodes 3 --time 3s --min-ops 10 --nemesis none --system";
        let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
        let mut command = shakedown(&Vec::from_iter(line.split(' ').chain(file.to_str())));
        let output = command.env("PATH", path).output().unwrap();
        (output.status.success(), output_text(&output))
    };
    let only_here = format!("os.path.exists('{}')", file.display());
    for (own, is_valid, expected) in [
        (release("2.0.1", "True"), false, "no newer program"),
        (release("2.2.0", &only_here), false, "does not run there"),
        (release("2.2.0", "True"), true, "this machine's `kvd 2.2.0`"),
    ] {
        let (has_passed, text) = test_with(&own);
        assert_eq!(has_passed, is_valid, "{text}");
        assert!(
            text.contains("n2 has `kvd 2.0.9`") && text.contains(expected),
            "{text}"
        );
        for machine in &machines {
            assert_eq!(machine.left(), "");
        }
    }
    assert!(super::newest_report().contains("kvd 2.2.0"));
}
