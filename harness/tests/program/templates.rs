//! The files of `system new --client` and `system show`, and what `system try` and `test` report about them.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;

fn run(sandbox: &Sandbox, command: &str, expected: i32) -> String {
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert_eq!(code, expected, "{command}: {stdout}{stderr}");
    stdout + &stderr
}

fn edit(sandbox: &Sandbox, file: &str, old: &str, new: &str) {
    let text = std::fs::read_to_string(sandbox.dir.path().join(file)).unwrap();
    assert!(text.contains(old), "{text}");
    sandbox.write(file, &text.replace(old, new));
}

/// Writes `db.yaml` and its client, and changes nothing but the server program.
fn with_client(language: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    run(
        &sandbox,
        &format!("system new db.yaml --client {language}"),
        0,
    );
    edit(
        &sandbox,
        "db.yaml",
        "- ./mystore",
        &format!("- python3\n    - {}", store("line_store.py")),
    );
    sandbox
}

#[test]
fn the_python_client_works_as_written_and_a_wrong_leader_condition_fails() {
    if !has(&["python3"]) {
        return;
    }
    let sandbox = with_client("python");
    let output = run(&sandbox, "system try db.yaml --nodes 1", 0);
    assert!(
        output.contains("status of n1: leader, term 1") && output.contains(r#""role":"leader""#),
        "{output}"
    );
    edit(
        &sandbox,
        "db.yaml",
        "json.role: leader",
        "json.role: primary",
    );
    let output = run(&sandbox, "system try db.yaml --nodes 1", 1);
    assert!(
        output.contains("WRONG: no server reports being the leader") && !output.contains("passed"),
        "{output}"
    );
    assert!(run(&sandbox, "system new db.yml --client python", 254).contains("db-client.py"));
    assert!(!sandbox.dir.path().join("db.yml").exists());
}

#[test]
#[ignore = "slow: compiles Go's standard library"]
fn slow_the_go_client_works_as_written() {
    if !has(&["python3", "go"]) {
        return;
    }
    let sandbox = with_client("go");
    let mut build = std::process::Command::new("go");
    build
        .args(["build", "-o", "db-client", "db-client.go"])
        .current_dir(sandbox.dir.path());
    assert!(build.status().unwrap().success());
    run(&sandbox, "system try db.yaml --nodes 1", 0);
}

#[test]
fn a_cluster_that_cannot_carry_the_load_is_reported_before_the_load() {
    if !has(&["python3"]) {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), with_client("python"));
    sandbox.write("spec.yaml", "{system: db.yaml, nodes: 1, clients: 8, prefill: 0B, nemesis: [pause], time: 8s, quiet_period: 0s, probe_every: 1s, seed: 1, settings: {sync: never}}");
    let (_, stdout, stderr) = sandbox.run(&["test", "spec.yaml"]);
    let (before, _) = stderr.split_once(" planned").expect(&stderr);
    for output in [before, &stdout] {
        assert!(output.contains("The cluster is overloaded"), "{output}");
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_copy_of_a_shipped_description_has_its_procedures_tried() {
    let sandbox = Sandbox::new();
    assert_eq!(
        run(&sandbox, "system show etcd", 0),
        include_str!("../../../systems/shipped/etcd.yaml")
    );
    assert!(run(&sandbox, "system show etdc", 254).contains("etcd"));
    if !has(&["etcd", "etcdctl"]) {
        return;
    }
    let _permit = cluster_permit();
    run(&sandbox, "system show etcd --out mine", 0);
    let output = run(&sandbox, "system try mine/etcd.yaml", 0);
    for expected in [
        "transfer: ok",
        "/transfer-leadership",
        "wipe: ok",
        "backup: ok",
        "restore: ok",
    ] {
        assert!(output.contains(expected), "{expected}: {output}");
    }
}

#[test]
fn a_copy_of_a_shipped_library_runs_its_own_program() {
    if has(&["python3"]) {
        let sandbox = Sandbox::new();
        run(&sandbox, "system show sqlite --out mine", 0);
        assert!(run(&sandbox, "system try mine/sqlite.yaml", 0).contains("restore: ok"));
    }
}

#[test]
fn the_library_on_a_bucket_works_as_written_and_with_a_second_writer() {
    if has(&["python3"]) {
        let sandbox = Sandbox::new();
        run(&sandbox, "system new db.yaml --bucket", 0);
        assert!(run(&sandbox, "system try db.yaml", 0).contains("second writer: ok"));
    }
}

#[test]
fn an_alarm_fails_every_run_and_a_caught_error_only_one_with_strict_logs() {
    if !has(&["python3"]) {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    run(&sandbox, "system new db.yaml --bucket", 0);
    edit(
        &sandbox,
        "db.yaml",
        "library:",
        "logs: {alarms: [digest mismatch]}\nlibrary:",
    );
    edit(
        &sandbox,
        "db-library.py",
        "def main(",
        "print('java.lang.AssertionError\\ndigest mismatch', file=sys.stderr)\ndef main(",
    );
    for (is_strict, ignored, matches) in [
        (false, "", 1),
        (true, "digest", 2),
        (true, "digest mismatch", 1),
    ] {
        sandbox.write(
            "spec.yaml",
            &format!(
                "{{system: db.yaml, nodes: 1, rate: 20, nemesis: [], time: 2s, quiet_period: 0s, strict_logs: {is_strict}, ignored_errors: [{ignored}]}}"
            ),
        );
        let (_, stdout, stderr) = sandbox.run(&["test", "spec.yaml", "--json"]);
        let results: serde_json::Value = serde_json::from_str(&stdout).expect(&stderr);
        assert_eq!(
            results["checks"]["log-patterns"]["matches"], matches,
            "{stdout}"
        );
    }
}
