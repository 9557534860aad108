//! Tests that machines started by shakedown are halted however it exits. A stub script replaces vagrant.

use crate::workplace::Workplace;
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

/// Returns a workplace with the stub as `vagrant`, and a directory with a Vagrantfile.
fn place() -> Workplace {
    let place = Workplace::new();
    let dir = place.dir.path();
    fs::write(dir.join("vagrant"), STUB).unwrap();
    fs::set_permissions(dir.join("vagrant"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::create_dir(dir.join("machines")).unwrap();
    fs::write(dir.join("machines/Vagrantfile"), "").unwrap();
    place
}

fn heal(place: &Workplace) -> std::process::Command {
    let mut command = place.command(&["heal", "--env", "vagrant", "--inventory", "machines"]);
    let path = std::env::var("PATH").unwrap();
    command.env("PATH", format!("{}:{path}", place.dir.path().display()));
    command
}

fn calls(place: &Workplace) -> String {
    fs::read_to_string(place.dir.path().join("machines/asked")).unwrap_or_default()
}

#[test]
fn only_machines_that_shakedown_started_are_halted() {
    let place = place();
    heal(&place).output().unwrap();
    let all = "status --machine-readable\nup\nssh-config\nhalt n2\n";
    assert_eq!(calls(&place), all);
    fs::write(place.dir.path().join("machines/state"), "running").unwrap();
    heal(&place).output().unwrap();
    let more = "status --machine-readable\nssh-config\n";
    assert_eq!(calls(&place), format!("{all}{more}"));
}

#[test]
fn machines_are_halted_if_shakedown_is_killed_while_they_start() {
    let place = place();
    fs::write(place.dir.path().join("machines/slow"), "").unwrap();
    let mut killed = heal(&place).spawn().unwrap();
    let end = Instant::now() + Duration::from_secs(30);
    let until = |wanted: &str| {
        while !calls(&place).ends_with(wanted) {
            assert!(Instant::now() < end, "{}", calls(&place));
            std::thread::sleep(Duration::from_millis(10));
        }
    };
    until("up\n");
    killed.kill().unwrap();
    killed.wait().unwrap();
    until("halt n2\n");
}
