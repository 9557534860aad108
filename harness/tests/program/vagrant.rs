//! Tests that machines started by shakedown are halted however it exits. A stub script replaces vagrant.

use crate::sandbox::Sandbox;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

/// A stub that logs its arguments. n1 is running, and n2 is off until `up` is called.
const STUB: &str = r#"#!/bin/sh
echo "$@" >> asked
case "$1" in
    status) printf '1,n1,state,running\n1,n2,state,%s\n' "$(cat state 2> /dev/null || echo poweroff)" ;;
    up) echo running > state; [ ! -e slow ] || sleep 3 ;;
    ssh-config) printf 'Host n1\n  HostName 127.0.0.1\n  Port 1\n  StrictHostKeyChecking no\n' ;;
    halt) rm state ;;
esac
"#;

/// Returns a sandbox with the stub as `vagrant`, and a directory with a Vagrantfile.
fn sandbox() -> Sandbox {
    let sandbox = Sandbox::new();
    let dir = sandbox.dir.path();
    fs::write(dir.join("vagrant"), STUB).unwrap();
    fs::set_permissions(dir.join("vagrant"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::create_dir(dir.join("machines")).unwrap();
    fs::write(dir.join("machines/Vagrantfile"), "").unwrap();
    sandbox
}

fn heal(sandbox: &Sandbox) -> std::process::Command {
    let mut command = sandbox.command(&["heal", "--env", "vagrant", "--inventory", "machines"]);
    let path = std::env::var("PATH").unwrap();
    command.env("PATH", format!("{}:{path}", sandbox.dir.path().display()));
    command
}

fn calls(sandbox: &Sandbox) -> String {
    fs::read_to_string(sandbox.dir.path().join("machines/asked")).unwrap_or_default()
}

#[test]
fn only_machines_that_shakedown_started_are_halted() {
    let sandbox = sandbox();
    heal(&sandbox).output().unwrap();
    let all = "status --machine-readable\nup\nssh-config\nhalt n2\n";
    assert_eq!(calls(&sandbox), all);
    fs::write(sandbox.dir.path().join("machines/state"), "running").unwrap();
    heal(&sandbox).output().unwrap();
    let more = "status --machine-readable\nssh-config\n";
    assert_eq!(calls(&sandbox), format!("{all}{more}"));
}

#[test]
fn machines_are_halted_if_shakedown_is_killed_while_they_start() {
    let sandbox = sandbox();
    fs::write(sandbox.dir.path().join("machines/slow"), "").unwrap();
    let mut killed = heal(&sandbox).spawn().unwrap();
    let end = Instant::now() + Duration::from_secs(30);
    let await_call = |expected_call: &str| {
        while !calls(&sandbox).ends_with(expected_call) {
            assert!(Instant::now() < end, "{}", calls(&sandbox));
            std::thread::sleep(Duration::from_millis(10));
        }
    };
    await_call("up\n");
    killed.kill().unwrap();
    killed.wait().unwrap();
    await_call("halt n2\n");
}
