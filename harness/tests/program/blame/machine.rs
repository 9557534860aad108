//! Tests that a failure of the machine is never blamed on the store, and that it excuses nothing else.

use crate::blame::run_expecting;
use crate::disk::{INVALID, UNKNOWN, VALID};
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;
use std::process::Command;

/// Runs a test of `stores/fragile.yaml`, and verifies that `analyze` agrees. Returns the first line.
#[track_caller]
fn test(sandbox: &Sandbox, event: &str, expected: i32) -> String {
    let _permit = cluster_permit();
    let system = store("fragile.yaml");
    let command = format!("test --system {system} --nemesis none --set event={event} -q");
    let printed = run_expecting(sandbox, &command, expected);
    let reason = sandbox.results()["reason"].clone();
    run_expecting(sandbox, "analyze -q", expected);
    assert_eq!(sandbox.results()["reason"], reason);
    printed.lines().next().unwrap().to_owned()
}

/// Runs `shakedown` after `ulimit` with these options. Returns its exit code and all that it has printed.
fn run_limited(sandbox: &Sandbox, limit: &str, arguments: &str) -> (i32, String) {
    let output = Command::new("sh")
        .args([
            "-c",
            &format!("ulimit {limit} && exec \"$0\" {arguments} 2>&1"),
        ])
        .arg(env!("CARGO_BIN_EXE_shakedown"))
        .current_dir(sandbox.dir.path())
        .env_remove("SHAKEDOWN_RUNS")
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    (output.status.code().unwrap_or(-1), printed)
}

#[test]
fn a_crash_at_a_shortage_that_was_not_injected_is_unknown() {
    if !has(&["python3"]) {
        return;
    }
    for (event, kind) in [("full-disk", "full-disk"), ("no-files", "file-limit")] {
        let sandbox = Sandbox::new();
        let first = test(&sandbox, event, UNKNOWN);
        assert!(first.contains("n1 ran out of"), "{first}");
        assert_eq!(sandbox.results()["machine_failure"]["kind"], kind);
    }
}

#[test]
fn another_crash_and_a_write_that_is_lost_at_a_full_disk_are_violations() {
    if !has(&["python3"]) {
        return;
    }
    for (event, violation) in [("crash", "out of range"), ("forgets", "Lost write")] {
        let sandbox = Sandbox::new();
        let first = test(&sandbox, event, INVALID);
        assert!(first.contains(violation), "{first}");
        assert!(sandbox.results()["machine_failure"].is_null());
    }
}

#[test]
fn a_declared_alarm_fails_an_ordinary_test() {
    if has(&["python3"]) {
        let first = test(&Sandbox::new(), "alarm", INVALID);
        assert!(first.contains("checksum mismatch"), "{first}");
    }
}

#[test]
fn the_clients_may_exceed_the_soft_limit_of_files_and_the_servers_keep_it() {
    if !has(&["python3"]) {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let system = store("fragile.yaml");
    // The harness needs more than this for any run, and the server only a few for its clients and probes.
    let test = format!("test --system {system} --nemesis none --clients 8 --deadline 30s -q");
    let (code, printed) = run_limited(&sandbox, "-Sn 32", &test);
    assert_eq!(code, VALID, "{printed}");
    let log = sandbox.dir.path().join("runs/latest/nodes/n1/fragile.log");
    assert_eq!(std::fs::read_to_string(log).unwrap(), "file limit 32\n");
}

#[test]
fn more_clients_than_fit_under_the_hard_limit_of_files_are_refused() {
    let sandbox = Sandbox::new();
    let (code, printed) = run_limited(&sandbox, "-n 1024", "test --clients 1024");
    assert_eq!(code, 254, "{printed}");
    assert!(printed.contains("the hard limit is 1024"), "{printed}");
    assert!(!sandbox.dir.path().join("runs").exists());
}

#[test]
fn shrink_and_bisect_record_no_run_that_the_machine_has_failed() {
    if !has(&["python3"]) {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    // The server crashes by its own fault, until the file `full` exists.
    let (program, full) = (store("fragile.py"), sandbox.dir.path().join("full"));
    let script = format!(
        "#!/bin/sh\n[ -e '{}' ] && exec head -c 1 /dev/zero > /dev/full\nexec '{program}' \"$1\" \"$2\" crash\n",
        full.display()
    );
    for name in ["v1", "v2"] {
        let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(sandbox.write(name, &script), executable).unwrap();
    }
    let description = std::fs::read_to_string(store("fragile.yaml")).unwrap();
    sandbox.write("store.yaml", &description.replace("fragile.py", "v1"));
    sandbox.write("spec.yaml", "{system: store.yaml, nemesis: []}");
    run_expecting(&sandbox, "test spec.yaml -q", INVALID);
    let run = sandbox
        .dir
        .path()
        .join("runs/latest")
        .canonicalize()
        .unwrap();
    sandbox.write("full", "");

    let printed = run_expecting(&sandbox, &format!("shrink {}", run.display()), UNKNOWN);
    assert_eq!(printed.matches("trying again").count(), 2, "{printed}");
    assert_eq!(
        std::fs::read(run.join("shrink/attempts.jsonl")).unwrap(),
        b""
    );

    let printed = run_expecting(&sandbox, "bisect ./v1 ./v2 --test spec.yaml", UNKNOWN);
    assert!(printed.contains("a disk is full"), "{printed}");
    assert!(!printed.contains("skipped"), "{printed}");
}

#[test]
fn a_history_that_does_not_fit_under_the_limit_of_the_address_space_is_unknown() {
    const LIMIT: &str = "-v 400000";
    if !has(&["python3"]) {
        return;
    }
    let sandbox = Sandbox::new();
    test(&sandbox, "none", VALID);
    let run = sandbox.dir.path().join("runs/latest");
    let (code, printed) = run_limited(&sandbox, LIMIT, "check runs/latest/history.jsonl");
    assert_eq!(code, VALID, "{printed}");

    let mut history = String::new();
    for value in 0..800_000 {
        for phase in ["invoke", "ok"] {
            let event = format!(r#"{{"process":0,"type":"{phase}","f":"write","value":{value}}}"#);
            history.extend([&event, "\n"]);
        }
    }
    std::fs::write(run.join("history.jsonl"), history).unwrap();
    let results = sandbox.results();
    let (code, printed) = run_limited(&sandbox, LIMIT, "analyze");
    assert_eq!(code, UNKNOWN, "{printed}");
    assert!(printed.contains("ulimit -v"), "{printed}");
    assert_eq!(sandbox.results(), results);
    let check = "check runs/latest/history.jsonl --model register";
    let (code, printed) = run_limited(&sandbox, LIMIT, check);
    assert_eq!(code, UNKNOWN, "{printed}");
    assert!(printed.contains("ulimit -v"), "{printed}");
}

#[test]
fn an_empty_spec_is_refused() {
    let sandbox = Sandbox::new();
    for text in ["", "# only a comment\n"] {
        sandbox.write("spec.yaml", text);
        let printed = run_expecting(&sandbox, "test spec.yaml --plan", 254);
        assert!(
            printed.contains("spec.yaml: the file is empty"),
            "{printed}"
        );
    }
    sandbox.write("spec.yaml", "{}");
    run_expecting(&sandbox, "test spec.yaml --plan", VALID);
}
