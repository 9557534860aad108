//! Servers of described stores that lag, are removed, lose their disks or join late.

use crate::blame::run_expecting;
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::shipper::{run, sandbox};
use crate::tools::has;

const LAG: &str = "{kind: lag, target: follower, start_ms: 500, duration_ms: 0}";

#[test]
fn the_switch_and_a_log_line_prove_a_snapshot_transfer_without_any_counter() {
    for line in [
        "installed: [installed a snapshot]",
        "sent: [sent a snapshot]",
    ] {
        let Some(sandbox) = sandbox(&format!("snapshots: {{{line}}}")) else {
            return;
        };
        let _permit = cluster_permit();
        let results = run(&sandbox, LAG, "", 0);
        let proof = &results["faults"][0]["healed_proof"];
        assert_eq!(proof["proved_by"], "log line, switch", "{proof}");
        assert!(proof["received_bytes"].as_u64() < proof["missed_bytes"].as_u64());
    }
}

#[test]
fn the_catch_up_of_a_scenario_lasts_until_a_late_transfer_is_logged() {
    let Some(sandbox) = sandbox("") else { return };
    if !can_inject("power-loss") {
        return;
    }
    let late = include_str!("../stores/shipper.yaml")
        .replace("\nserver:\n", "\nserver:\n  files: {reconnects-late: ''}\n");
    sandbox.write(
        "shipper.yaml",
        &(late + "snapshots: {installed: [installed a snapshot]}"),
    );
    sandbox.write(
        "return.yaml",
        "steps:
  - name: {as: absent, from: followers}
  - wait: {ms: 2000} # The first start is late too.
  - fault: {kind: kill, target: absent}
  - write: {to: leader, count: 5}
  - inject: {phase: catch-up, on: absent, healing: absent, hits: []}
  - situation: {name: snapshot-transfer, proof: {installed-snapshot: absent}}",
    );
    let _permit = cluster_permit();
    let command = "test --system shipper.yaml --set retained=1 --scenario return.yaml --time 5s -q";
    run_expecting(&sandbox, command, 0);
    let reason = sandbox.results()["checks"]["scenario"]["reason"].to_string();
    assert!(reason.contains("installed 1 snapshot"), "{reason}");
}

#[test]
#[ignore = "slow: the fault tries again and again for a minute and a half"]
fn slow_a_follower_that_catches_up_from_the_log_proves_nothing() {
    let Some(sandbox) = sandbox("") else { return };
    let _permit = cluster_permit();
    let results = run(&sandbox, LAG, "--set retained=100000000", 2);
    let proof = &results["faults"][0]["healed_proof"];
    assert_eq!(results["gates"]["lag-installs-snapshot"]["passed"], false);
    assert!(proof["proved_by"].is_null(), "{proof}");
}

#[test]
fn servers_join_late_are_removed_and_are_wiped_with_proof() {
    let Some(sandbox) = sandbox("") else { return };
    let _permit = cluster_permit();
    let schedule = "{kind: join, target: n3, start_ms: 0, duration_ms: 1000}, \
                    {kind: members, variant: remove-add, target: n2, start_ms: 2000, duration_ms: 200}, \
                    {kind: wipe, target: n3, start_ms: 3000, duration_ms: 200}";
    let results = run(&sandbox, schedule, "--time 15s", 0);
    let faults = results["faults"].as_array().unwrap();
    assert_eq!(faults.len(), 3);
    assert_eq!(faults[0]["proof"]["voters"], "n1 n2");
    assert_eq!(faults[1]["proof"]["voters"], "n1 n3");
    assert_eq!(
        faults[2]["healed_proof"]["returned_by"],
        "removal and addition"
    );
    for fault in faults {
        assert_eq!(fault["healed_proof"]["voters"], "n1 n2 n3", "{fault}");
    }
    assert_eq!(results["checks"]["replicas"]["valid"], "valid");
}

#[test]
fn a_wiped_server_is_prepared_and_restarted_as_described() {
    let prepare = r#"wipe: {prepare: {command: [sh, -c, "echo {leader} > {dir}/followed"]}}"#;
    let Some(sandbox) = sandbox(prepare) else {
        return;
    };
    let _permit = cluster_permit();
    let results = run(
        &sandbox,
        "{kind: wipe, target: n2, start_ms: 1000, duration_ms: 200}",
        "",
        0,
    );
    assert_eq!(
        results["faults"][0]["healed_proof"]["returned_by"],
        "restart"
    );
    let followed =
        std::fs::read_to_string(sandbox.dir.path().join("runs/latest/nodes/n2/followed"));
    assert_eq!(followed.unwrap(), "n1\n");
}

#[test]
fn a_refusal_names_what_the_description_lacks() {
    let sandbox = Sandbox::new();
    sandbox.write("a.yaml", "{system: a, port: 1, server: {start: [sh]}, operations: {read: {get: /, value: json}, write: {put: '/{value}'}}}");
    for (fault, missing) in [
        ("lag", "`snapshots.installed`"),
        ("members", "section `members`"),
        ("wipe", "section `wipe` or `members`"),
        ("join", "section `members`, or `wipe`"),
        ("lose-everything", "section `backup`"),
    ] {
        let (code, _, refusal) =
            sandbox.run(&["test", "--system", "a.yaml", "--nemesis", fault, "--plan"]);
        assert!(
            code == 254 && refusal.contains(missing),
            "{fault}: {refusal}"
        );
    }
}

#[test]
#[ignore = "slow: etcd refuses a change until its members have been connected for 5 s"]
fn slow_etcd_survives_a_late_join_a_replacement_and_a_wipe() {
    if !has(&["etcd"]) || sandbox("").is_none() {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    run_expecting(
        &sandbox,
        "test --system etcd --nodes 3 --rate 60 --min-ops 20 --prefill 64KiB --nemesis join,members,wipe --time 32s --seed 2 -q",
        0,
    );
    let results = sandbox.results();
    for kind in ["join", "members", "wipe"] {
        assert!(
            results["rto"]["by_kind"][kind]["effective"].as_u64() > Some(0),
            "{kind}"
        );
    }
}
