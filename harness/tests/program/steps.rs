//! A step of a description that fails or hangs is named, and is never held against the store.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::shipper;
use crate::tools::has;
use serde_json::{Value, json};

const UNKNOWN: i32 = 2;
/// The exit code of a run whose cluster does not start.
const BROKEN: i32 = 255;
const FAILS: &[&str] = &["sh", "-c", "echo refused; exit 3"];
const HANGS: &[&str] = &["sleep", "1000"];

const LAG: &str = "{kind: lag, target: follower, start_ms: 500, duration_ms: 0}";
const WIPE: &str = "{kind: wipe, target: n2, start_ms: 500, duration_ms: 100}";
const LOSS: &str = "{kind: lose-everything, target: all, start_ms: 4000, duration_ms: 100}";

/// Sections for `shipper.yaml` with which a follower that needs a snapshot waits for an operator.
const STRANDS: &str = "wipe: {}\nsnapshots: {installed: [installed a snapshot], stranded: {logs: [too far behind], repair: wipe}}";

/// Rewrites a description in the sandbox, with the field at each dotted path set to its value.
fn edit(sandbox: &Sandbox, file: &str, fields: &[(&str, Value)]) {
    let text = std::fs::read_to_string(sandbox.dir.path().join(file)).unwrap();
    let mut description: Value = serde_yaml::from_str(&text).unwrap();
    for (path, value) in fields {
        *path
            .split('.')
            .fold(&mut description, |parent, name| &mut parent[name]) = value.clone();
    }
    sandbox.write(file, &description.to_string());
}

fn stranding_store() -> Option<Sandbox> {
    let sandbox = shipper::sandbox(STRANDS)?;
    edit(
        &sandbox,
        "shipper.yaml",
        &[("server.files", json!({"needs-operator": ""}))],
    );
    Some(sandbox)
}

#[test]
fn a_stranded_follower_is_repaired_by_a_wipe() {
    let Some(sandbox) = stranding_store() else {
        return;
    };
    let _permit = cluster_permit();
    let results = shipper::run(&sandbox, LAG, "", 0);
    let proof = &results["faults"][0]["healed_proof"];
    assert_eq!(
        proof["repaired_after"], "too far behind to catch up",
        "{proof}"
    );
}

/// Breaks a step of the test store, and asserts that the run is unknown and quotes it.
fn assert_is_named(step: &str, command: &[&str], schedule: &str) {
    let Some(sandbox) = stranding_store() else {
        return;
    };
    let broken = json!({"command": command});
    let mut fields = vec![
        ("server.startup-timeout", json!("3s")),
        ("backup.timeout", json!("2s")),
    ];
    if let Some(task) = step.strip_prefix("maintenance.") {
        fields.push((
            "maintenance",
            json!({task: {"every": "2s", "command": command}}),
        ));
    } else {
        fields.push((step, broken));
    }
    edit(&sandbox, "shipper.yaml", &fields);
    let _permit = cluster_permit();
    let flags = if step.starts_with("backup") {
        "--set backup.seconds=1 --time 10s"
    } else {
        "--maintenance"
    };
    let results = shipper::run(&sandbox, schedule, flags, UNKNOWN);
    let reason = results["reason"].as_str().unwrap();
    let symptom = if command == FAILS {
        "refused"
    } else {
        "did not finish"
    };
    assert!(
        reason.contains(step) && reason.contains(symptom),
        "{step}: {reason}"
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_failed_repair_is_not_a_stalled_server() {
    assert_is_named("snapshots.stranded.repair", FAILS, LAG);
}

#[test]
fn a_restore_that_accepts_no_backup_is_not_an_invalid_backup() {
    assert_is_named("backup.restore", FAILS, LOSS);
}

#[test]
fn a_restore_that_refuses_only_some_backups_proves_them_invalid() {
    let Some(sandbox) = shipper::sandbox("") else {
        return;
    };
    let script = r#"[ ! -e "$0/000002.log" ] && cat "$0"/*.log > "$1/log""#;
    let restore = json!({"command": ["sh", "-c", script, "{backup}", "{data}"]});
    edit(&sandbox, "shipper.yaml", &[("backup.restore", restore)]);
    let _permit = cluster_permit();
    let results = shipper::run(&sandbox, "", "--set backup.seconds=1", 1);
    let reason = results["reason"].as_str().unwrap();
    assert!(
        reason.starts_with("Backup 2") && reason.contains("although backup 1 does"),
        "{reason}"
    );
}

#[test]
fn a_restored_cluster_is_formed_before_its_status_is_needed_and_its_load_is_retried() {
    let Some(sandbox) = shipper::sandbox("") else {
        return;
    };
    let sh = |script: &str| json!({"command": ["sh", "-c", script, "{backup}", "{data}"]});
    let formed = "{dir}/../n1/data/formed";
    let fields = [
        ("server.bootstrap", json!({"command": ["touch", formed]})),
        ("server.files", json!({"needs-bootstrap": ""})),
        (
            "backup.load",
            sh(r#"[ -e "$1/tried" ] || ! touch "$1/tried""#),
        ),
    ];
    edit(&sandbox, "shipper.yaml", &fields);
    let _permit = cluster_permit();
    // Some writes must succeed after the restore, which may undo all earlier ones.
    shipper::run(&sandbox, LOSS, "--set backup.verify=last --time 10s", 0);
}

#[test]
#[ignore = "slow: each step runs into its timeout"]
fn slow_every_other_step_of_the_test_store_is_named() {
    assert_is_named("snapshots.stranded.repair", HANGS, LAG);
    assert_is_named("backup.restore", HANGS, LOSS);
    assert_is_named("maintenance.vacuum", FAILS, "");
    for command in [FAILS, HANGS] {
        for (step, schedule) in [
            ("snapshots.take", LAG),
            ("wipe.prepare", WIPE),
            ("wipe.finish", WIPE),
            ("backup.full", ""),
            ("backup.incremental", ""),
            ("backup.load", LOSS),
        ] {
            assert_is_named(step, command, schedule);
        }
    }
}

/// Breaks each step of the shipped description of etcd with this command.
fn break_etcd(command: &[&str]) {
    if !has(&["etcd", "etcdctl"]) || shipper::sandbox("").is_none() {
        return;
    }
    let broken = json!({"command": command});
    // The status and the list of members cannot be commands. etcd waits for the rest of an empty request.
    let status = if command == FAILS {
        json!({"get": "/nothing"})
    } else {
        json!({"tcp": ""})
    };
    let mut list = status.clone();
    list["value"] = json!("text");
    let task = |every: Value| json!({"every": every, "command": command});
    let transfer = "{kind: transfer, target: leader, start_ms: 500, duration_ms: 0}";
    let backup = "{kind: maintenance, target: all, start_ms: 500, duration_ms: 0}";
    // etcd refuses a change of members until they have been connected for 5 s.
    let wipe = &WIPE.replace("500", "5500");
    let mut unnamed = Vec::new();
    for (step, value, schedule, code) in [
        ("server.status", &status, "", UNKNOWN),
        ("server.ready", &broken, "", BROKEN),
        ("server.transfer", &broken, transfer, UNKNOWN),
        ("members.list", &list, wipe, UNKNOWN),
        ("members.remove", &broken, wipe, UNKNOWN),
        ("members.add", &broken, wipe, UNKNOWN),
        ("members.promote", &broken, wipe, UNKNOWN),
        ("backup.full", &broken, LOSS, UNKNOWN),
        ("backup.restore", &broken, LOSS, UNKNOWN),
        ("maintenance.compaction", &task(json!("10s")), "", UNKNOWN),
        (
            "maintenance",
            &json!({"backup": task(Value::Null)}),
            backup,
            UNKNOWN,
        ),
    ] {
        let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
        sandbox.write(
            "etcd.yaml",
            include_str!("../../../systems/shipped/etcd.yaml"),
        );
        edit(
            &sandbox,
            "etcd.yaml",
            &[(step, value.clone()), ("backup.timeout", json!("10s"))],
        );
        let load = "nodes: 3, time: 7s, rate: 40, clients: 3, min_ops: 10, prefill: 0B, quiet_period: 0s, maintenance: true";
        sandbox.write(
            "spec.yaml",
            &format!("{{system: etcd.yaml, {load}, nemesis: [], schedule: [{schedule}]}}"),
        );
        let (exit_code, stdout, stderr) = sandbox.run(&["test", "spec.yaml", "-q"]);
        let first_line = stdout.lines().next().unwrap_or(&stderr);
        if exit_code != code || !first_line.contains(step) {
            unnamed.push(format!("{step}: exit code {exit_code}: {first_line}"));
        }
    }
    assert_eq!(unnamed, [""; 0]);
}

#[test]
#[ignore = "slow: each step runs into its timeout"]
fn slow_every_step_of_etcd_is_named_when_it_fails() {
    break_etcd(FAILS);
}

#[test]
#[ignore = "slow: each step runs into its timeout"]
fn slow_every_step_of_etcd_is_named_when_it_hangs() {
    break_etcd(HANGS);
}

#[test]
fn an_operation_of_two_requests_is_checked_beside_those_of_a_client_program() {
    if !has(&["python3"]) {
        return;
    }
    let sandbox = Sandbox::new();
    let system = crate::systems::store("versions.yaml");
    let load = "nodes: 1, rate: 400, clients: 4, prefill: 0B, min_ops: 50, time: 3s, quiet_period: 0s, nemesis: []";
    let workloads = r#"["register:cas=6", churn]"#;
    sandbox.write(
        "spec.yaml",
        &format!("{{system: '{system}', {load}, workloads: {workloads}}}"),
    );
    let _permit = cluster_permit();
    let (code, stdout, stderr) = sandbox.run(&["test", "spec.yaml", "--json"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let results: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    let counts = &results["checks"]["stats"]["by_f"];
    for (operation, outcome) in [
        ("cas", "ok"),
        ("cas", "fail"),
        ("delete", "ok"),
        ("read", "ok"),
    ] {
        assert!(
            counts[operation][outcome].as_u64() > Some(0),
            "{operation} {outcome}: {counts}"
        );
    }
}
