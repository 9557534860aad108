//! Tests the ssh environment in a lab of machines, each of which is an sshd in its own namespaces
//! (`testbed/agent/tests/lab.sh`).
//!
//! Each test has two functions. The outer one creates the lab and re-executes this test program inside it, to run the
//! inner one, which is marked `#[ignore]`.

mod connectivity;
mod isolation;
mod lab;
mod logins;
mod stores;
mod tunnels;

use lab::{Machine, in_exclusive_lab, in_lab, in_virtual_machines, lab};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

const SHAKEDOWN: &str = env!("CARGO_BIN_EXE_shakedown");

fn shakedown(args: &[&str]) -> Command {
    let mut command = shakedown_with_program(SHAKEDOWN.as_ref(), args);
    if args[0] == "test" {
        command.arg(short());
    }
    command
}

/// Writes a spec for short runs, with a load light enough for machines that share two slow cores.
fn short() -> PathBuf {
    let spec = lab().join("short.yaml");
    std::fs::write(&spec, "{min_ops: 100, rate: 100, clients: 8}").unwrap();
    spec
}

fn shakedown_with_program(program: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(program);
    let (inventory, runs) = (lab().join("hosts.yaml"), lab().join("runs"));
    command.args(args).arg("--inventory").arg(inventory);
    command
        .env("SHAKEDOWN_RUNS", runs)
        .env_remove("SSH_AUTH_SOCK");
    command
}

fn output_text(output: &Output) -> String {
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    format!("{}\n{}", text(&output.stdout), text(&output.stderr))
}

fn newest_report() -> String {
    let results = lab().join("runs/latest/results.json");
    std::fs::read_to_string(results).unwrap()
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_whole_test_runs_on_machines() {
    in_exclusive_lab(5, "ssh::whole_test");
}

#[test]
#[ignore = "runs inside a lab"]
fn whole_test() {
    let output = shakedown(&[
        "test",
        "--env",
        "ssh",
        "--nodes",
        "5",
        "--time",
        "30s",
        "--nemesis",
        "kill,pause,partition,lag,starve",
        "--seed",
        "5",
    ])
    .output()
    .unwrap();
    let text = output_text(&output);
    assert!(output.status.success(), "{text}");
    // The output includes how long the faults took to become effective.
    println!("{text}");
    for machine in lab::machines(5) {
        assert_eq!(machine.left(), "", "{}", machine.name);
    }
    // If the kernel lacks netem, the error names the machine.
    let slow = shakedown(&[
        "test",
        "--env",
        "ssh",
        "--nodes",
        "3",
        "--time",
        "8s",
        "--nemesis",
        "slow-link",
    ])
    .output()
    .unwrap();
    let text = output_text(&slow);
    assert!(
        slow.status.success() || text.contains("links of n1 cannot be degraded: "),
        "{text}"
    );
    // With `keep-program`, the uploaded programs stay until `heal` removes them.
    let keep_program_inventory = lab().join("keeping.yaml");
    let hosts = std::fs::read_to_string(lab().join("hosts.yaml")).unwrap();
    std::fs::write(
        &keep_program_inventory,
        hosts.replace("defaults: {", "defaults: {keep-program: true, "),
    )
    .unwrap();
    let began = Instant::now();
    let second_run = Command::new(SHAKEDOWN)
        .args([
            "test",
            "--env",
            "ssh",
            "--nodes",
            "5",
            "--time",
            "2s",
            "--nemesis",
            "none",
            "--hosts",
        ])
        .arg(keep_program_inventory)
        .env("SHAKEDOWN_RUNS", lab().join("runs"))
        .env_remove("SSH_AUTH_SOCK")
        .output()
        .unwrap();
    println!("a second run with 2 s of load took {:?}", began.elapsed());
    let code = second_run.status.code();
    assert!(
        code.is_some_and(|code| code == 0 || code == 2),
        "{}",
        output_text(&second_run)
    );
    let first = &lab::machines(5)[0];
    assert!(first.has("/var/lib/shakedown/bin"));
    let healed = shakedown(&["heal", "--env", "ssh"]).output().unwrap();
    assert!(healed.status.success(), "{}", output_text(&healed));
    assert_eq!(first.left(), "", "{}", output_text(&healed));
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_machines_that_reboot_come_back_with_what_they_had_stored() {
    in_exclusive_lab(3, "ssh::rebooted");
}

#[test]
#[ignore = "runs inside a lab"]
fn rebooted() {
    let output = shakedown(&[
        "test",
        "--env",
        "ssh",
        "--nodes",
        "3",
        "--time",
        "25s",
        "--nemesis",
        "reboot",
        "--seed",
        "9",
    ])
    .output()
    .unwrap();
    let text = output_text(&output);
    assert!(output.status.success(), "{text}");
    let faults = std::fs::read_to_string(lab().join("runs/latest/faults.jsonl")).unwrap();
    assert!(faults.contains(" replaced "), "{faults}");
    for machine in lab::machines(3) {
        assert_eq!(machine.left(), "", "{}", machine.name);
    }
}

/// Three emulated machines saturate two cores. Beside any other load, ssh times out before they respond.
#[test]
#[ignore = "needs QEMU and an idle machine; `.ci/nightly vms` runs it"]
fn virtual_machines_lose_their_power_and_the_right_time() {
    in_virtual_machines(3, "ssh::virtual_machines");
}

/// Without hardware virtualization the machines are emulated, so this is slow.
#[test]
#[ignore = "runs inside a lab"]
fn virtual_machines() {
    let spec = lab().join("spec.yaml");
    let text = "
nodes: 3
time: 35s
rate: 20
clients: 10
min_ops: 200
settings: {raft.election-timeout: 1s, raft.heartbeat: 150ms}
schedule:
  - {kind: clock, variant: minute-ahead, target: leader, start_ms: 2000, duration_ms: 3000, pause_ms: 500}
  - {kind: reboot, target: follower, start_ms: 8000, duration_ms: 1000, pause_ms: 1000}
";
    std::fs::write(&spec, text).unwrap();
    let output = shakedown_with_program(&lab::release_build(), &["test"])
        .arg(&spec)
        .args(["--env", "ssh", "--seed", "5"])
        .output()
        .unwrap();
    let text = output_text(&output);
    assert!(output.status.success(), "{text}");
    let faults = std::fs::read_to_string(lab().join("runs/latest/faults.jsonl")).unwrap();
    assert!(faults.contains(" replaced "), "{faults}");
    assert!(faults.contains("its clock has moved by"), "{faults}");
    println!("{text}");
}

#[test]
fn vagrant_machines_are_found_from_its_output() {
    in_lab(3, "ssh::vagrant_machines");
}

/// A stub named `vagrant` describes the lab's machines as if they were its own.
#[test]
#[ignore = "runs inside a lab"]
fn vagrant_machines() {
    use std::fmt::Write as _;
    use std::os::unix::fs::PermissionsExt as _;
    let directory = lab().join("vagrant");
    let bin = directory.join("bin");
    std::fs::create_dir_all(&bin).unwrap();
    std::fs::write(directory.join("Vagrantfile"), "").unwrap();
    let (mut status, mut config) = (String::new(), String::new());
    for machine in lab::machines(3) {
        let (name, key) = (&machine.name, lab().join("key"));
        let _ = writeln!(status, "1732000000,{name},state,running");
        let _ = writeln!(
            config,
            "Host {name}\n  HostName {}\n  User root\n  Port 22\n  UserKnownHostsFile /dev/null\n  \
             StrictHostKeyChecking no\n  PasswordAuthentication no\n  IdentityFile {}\n  IdentitiesOnly yes\n  \
             LogLevel FATAL\n",
            machine.address,
            key.display()
        );
    }
    let script = format!(
        "#!/bin/sh\ncase $1 in\nstatus) cat <<'EOF'\n{status}EOF\n;;\nssh-config) cat <<'EOF'\n{config}EOF\n;;\n\
         *) exit 1;;\nesac\n"
    );
    let program = bin.join("vagrant");
    std::fs::write(&program, script).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
    let output = Command::new(SHAKEDOWN)
        .args(["test", "--env", "vagrant", "--nodes", "3", "--time", "8s"])
        .args(["--nemesis", "kill,partition", "--seed", "4"])
        .arg(short())
        .arg("--inventory")
        .arg(&directory)
        .env("PATH", path)
        .env("SHAKEDOWN_NETWORK", "10.77.0")
        .env("SHAKEDOWN_RUNS", lab().join("runs"))
        .output()
        .unwrap();
    let text = output_text(&output);
    assert!(output.status.success(), "{text}");
    assert!(text.contains("strata on vagrant (3 nodes)"), "{text}");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_controller_that_is_killed_leaves_nothing_within_a_minute() {
    in_lab(3, "ssh::killed_controller");
}

#[test]
#[ignore = "runs inside a lab"]
fn killed_controller() {
    let machines = lab::machines(3);
    // Log in once first, so that files which the system creates at a first login are in both listings.
    let first = shakedown(&[
        "test",
        "--env",
        "ssh",
        "--nodes",
        "3",
        "--time",
        "1s",
        "--nemesis",
        "none",
    ])
    .output()
    .unwrap();
    assert!(first.status.code().is_some(), "{}", output_text(&first));
    let list = || Vec::from_iter(machines.iter().map(Machine::listing));
    let before = Vec::from_iter(machines.iter().map(Machine::idle_listing));
    let spec = lab().join("three.yaml");
    std::fs::write(
        &spec,
        crate::faults::three_at_once(["partition", "pause", "partition"]),
    )
    .unwrap();
    let mut run = shakedown_with_program(SHAKEDOWN.as_ref(), &["test", "--env", "ssh", "--quiet"])
        .arg(spec)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    crate::faults::await_faults(&mut run, lab(), 3);
    run.kill().unwrap();
    run.wait().unwrap();
    let killed = Instant::now();
    assert_ne!(before, list());
    // No cleanup is requested: the agents must notice by themselves that the controller is gone.
    let mut after = list();
    while before != after && killed.elapsed() < Duration::from_secs(60) {
        std::thread::sleep(Duration::from_secs(1));
        after = list();
    }
    assert_eq!(before, after);
    println!("nothing was left after {:?}", killed.elapsed());
    let healed = shakedown(&["heal", "--env", "ssh"]).output().unwrap();
    assert!(healed.status.success(), "{}", output_text(&healed));
}

fn await_fault(run: &mut Child) {
    crate::faults::await_faults(run, lab(), 1);
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_run_continues_while_one_machine_is_unreachable() {
    in_lab(3, "ssh::cut_connection");
}

#[test]
#[ignore = "runs inside a lab"]
fn cut_connection() {
    let mut run = shakedown(&[
        "test",
        "--env",
        "ssh",
        "--nodes",
        "3",
        "--time",
        "50s",
        "--nemesis",
        "kill,partition",
        "--seed",
        "3",
    ])
    .stdout(Stdio::piped())
    .stderr(Stdio::piped())
    .spawn()
    .unwrap();
    await_fault(&mut run);
    // Only the controller's own connection to n2 is cut, for 30 s.
    let script = "table inet lab { chain out { type filter hook output priority 0; ip daddr 10.77.0.12 tcp dport 22 drop; }; }";
    lab::nft(script);
    std::thread::sleep(Duration::from_secs(30));
    lab::nft("delete table inet lab");
    let output = run.wait_with_output().unwrap();
    let text = output_text(&output);
    assert!(
        output
            .status
            .code()
            .is_some_and(|code| code == 0 || code == 2),
        "{text}"
    );
    assert!(
        newest_report().contains("n2: the controller had no connection to it from"),
        "{text}"
    );
    for machine in lab::machines(3) {
        assert_eq!(machine.left(), "", "{}", machine.name);
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_unmet_requirements_are_reported_before_any_machine_is_changed() {
    in_lab(3, "ssh::lacking");
}

#[test]
#[ignore = "runs inside a lab"]
fn lacking() {
    let n2 = &lab::machines(3)[1];
    let inventory = |second: &str| {
        let path = lab().join("odd.yaml");
        let text = format!(
            "defaults: {{user: root, key: {0}/key, known_hosts: {0}/known_hosts}}\n\
             hosts: [{{host: 10.77.0.11}}, {second}, {{host: 10.77.0.13}}]\n",
            lab().display()
        );
        std::fs::write(&path, text).unwrap();
        path
    };
    let refused = |second: &str| {
        let output = Command::new(SHAKEDOWN)
            .args(["test", "--env", "ssh", "--nodes", "3", "--inventory"])
            .arg(inventory(second))
            .env("SHAKEDOWN_RUNS", lab().join("runs"))
            .env_remove("SSH_AUTH_SOCK")
            .output()
            .unwrap();
        let text = output_text(&output);
        assert_eq!(output.status.code(), Some(255), "{text}");
        text
    };
    let assert_error = |second: &str, parts: &[&str]| {
        let text = refused(second);
        for part in parts {
            assert!(text.contains(part), "{second}: no {part:?} in {text}");
        }
        // Nothing was uploaded to any machine.
        for machine in lab::machines(3) {
            assert!(
                !machine.has("/var/lib/shakedown"),
                "{second}: {}",
                machine.name
            );
        }
    };
    let other = format!("{{host: 10.77.0.12, key: {}/other-key}}", lab().display());
    assert_error(
        &other,
        &[
            "n2 (root@10.77.0.12:22)",
            "other-key was not accepted",
            "authorized_keys",
        ],
    );
    let wrong_known_hosts = lab().join("strange");
    let known = std::fs::read_to_string(lab().join("known_hosts")).unwrap();
    let keys: Vec<&str> = known.lines().collect();
    let n1_key = keys[0].split_once(' ').unwrap().1;
    std::fs::write(&wrong_known_hosts, format!("10.77.0.12 {n1_key}\n")).unwrap();
    let changed = format!(
        "{{host: 10.77.0.12, known_hosts: {}}}",
        wrong_known_hosts.display()
    );
    assert_error(
        &changed,
        &["n2 (", "its host key is not the one in", "ssh-keygen -f"],
    );
    std::fs::write(&wrong_known_hosts, "").unwrap();
    assert_error(
        &changed,
        &["n2 (", "Host key verification failed", "accept-new"],
    );
    assert_error(
        "{host: 10.77.0.77, host_keys: ignore}",
        &["n2 (root@10.77.0.77:22)", "can't be reached"],
    );
    assert_error(
        "{host: 10.77.0.12, port: 23}",
        &["n2 (root@10.77.0.12:23)", "refused"],
    );
    assert_error(
        "{host: 10.77.0.12, user: plain}",
        &["n2 (plain@10.77.0.12:22)", "sudo", "NOPASSWD"],
    );
    assert_error(
        "{host: 10.77.0.12, user: plain, sudo: false}",
        &["n2 (plain@10.77.0.12:22)", "not as root"],
    );
    n2.run("mkdir -p /mnt/small && mount -t tmpfs -o size=8m tmpfs /mnt/small");
    assert_error(
        "{host: 10.77.0.12, dir: /mnt/small/shakedown}",
        &["n2 (", "MiB are free", "free some space"],
    );
    n2.run("printf '#!/bin/sh\\necho $(($(/bin/date +%%s) + 3600))\\n' > /usr/local/sbin/date; chmod +x /usr/local/sbin/date");
    assert_error(
        "{host: 10.77.0.12}",
        &["n2 (", "s ahead of this one", "timedatectl"],
    );
    n2.run("rm /usr/local/sbin/date; mv $(command -v nft || echo /usr/sbin/nft) /root/nft");
    assert_error(
        "{host: 10.77.0.12}",
        &["n2 (", "it has no nft", "apt-get install nftables"],
    );
}
