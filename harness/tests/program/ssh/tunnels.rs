//! Tests a controller outside the machines' network, which only has translated ssh ports or a jump host.

use super::lab::{self, in_exclusive_lab, lab};
use super::{SHAKEDOWN, await_fault, newest_report, output_text};
use crate::tools::has;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The only address that the laptop can reach. Its port 2201 leads to the sshd of n1, and so on.
const GATEWAY: &str = "10.78.0.1";

/// A network namespace outside the lab's network.
struct Laptop(Child);

impl Laptop {
    fn new() -> Self {
        let holder = Command::new("unshare")
            .args(["--net", "sleep", "infinity"])
            .spawn()
            .unwrap();
        let script = format!(
            r#"while [ "$(readlink /proc/$0/ns/net)" = "$(readlink /proc/self/ns/net)" ]; do sleep 0.01; done
            ip link add outside type veth peer name eth0 netns $0
            ip address add {GATEWAY}/24 dev outside; ip link set outside up
            nsenter --net --target $0 sh -ec 'ip link set lo up; ip address add 10.78.0.2/24 dev eth0; ip link set eth0 up'
            echo 1 > /proc/sys/net/ipv4/ip_forward"#
        );
        let laptop = Self(holder);
        assert!(
            Command::new("sh")
                .args(["-ec", &script, &laptop.0.id().to_string()])
                .status()
                .unwrap()
                .success()
        );
        let ports = String::from_iter(
            (1..=4).map(|n| format!("iifname outside tcp dport 220{n} dnat to 10.77.0.1{n}:22; ")),
        );
        lab::nft(&format!(
            "table ip translation {{ chain inward {{ type nat hook prerouting priority -100; {ports} }}; \
             chain outward {{ type nat hook postrouting priority 100; ip saddr 10.78.0.2 masquerade; }}; }}"
        ));
        laptop
    }

    /// Returns the command for a short test on the machines of this inventory.
    fn test(&self, inventory: &str, flags: &str) -> Command {
        let path = lab().join("outside");
        std::fs::write(&path, inventory).unwrap();
        let mut command = Command::new("nsenter");
        command
            .args([
                "--net",
                "--target",
                &self.0.id().to_string(),
                SHAKEDOWN,
                "test",
                "--inventory",
            ])
            .arg(path);
        command
            .args("--env ssh --nodes 3 --rate 100 --clients 6 --min-ops 100 --seed 3".split(' '))
            .args(flags.split(' '));
        command
            .env("SHAKEDOWN_RUNS", lab().join("runs"))
            .env_remove("SSH_AUTH_SOCK");
        command
    }
}

impl Drop for Laptop {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Returns an inventory that has only the public ports.
fn translated() -> String {
    let hosts =
        String::from_iter((1..=3).map(|n| format!("- {{host: {GATEWAY}, port: 220{n}}}\n")));
    format!(
        "defaults: {{user: root, key: {}/key, host_keys: ignore}}\nhosts:\n{hosts}",
        lab().display()
    )
}

/// Returns an ssh configuration in which the fourth machine is the jump host.
fn through_jump_host() -> String {
    let lab = lab().display();
    format!(
        "Host gate\n HostName {GATEWAY}\n Port 2204\nHost 10.77.0.11 10.77.0.12 10.77.0.13\n ProxyJump gate\n\
         Host *\n User root\n IdentityFile {lab}/key\n UserKnownHostsFile {lab}/known_hosts\n StrictHostKeyChecking accept-new\n"
    )
}

fn assert_nothing_is_left() {
    for machine in lab::machines(4) {
        assert_eq!(machine.left(), "", "{}", machine.name);
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_controller_outside_the_network_passes_etcd_and_finds_a_planted_bug() {
    if has(&["etcd", "nsenter"]) {
        in_exclusive_lab(4, "ssh::tunnels::verdicts");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn verdicts() {
    let laptop = Laptop::new();
    for inventory in [translated(), through_jump_host()] {
        for (flags, code) in [
            ("--system etcd --time 12s --nemesis kill,partition", 0),
            (
                "--set bug=image-without-data --set checkpoint.every=100 --time 40s --nemesis lag --fail-fast",
                1,
            ),
        ] {
            let output = laptop.test(&inventory, flags).output().unwrap();
            let text = output_text(&output);
            assert_eq!(output.status.code(), Some(code), "{text}");
            assert!(
                newest_report().contains("includes its round trip of"),
                "{text}"
            );
            println!("{text}");
        }
    }
    assert_nothing_is_left();
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_broken_tunnel_is_no_violation_and_leaves_nothing() {
    if has(&["nsenter"]) {
        in_exclusive_lab(4, "ssh::tunnels::broken");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn broken() {
    let laptop = Laptop::new();
    let mut command = laptop.test(&through_jump_host(), "--time 35s --nemesis partition");
    let mut run = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    await_fault(&mut run);
    // First all packets vanish, and then the connections are reset.
    for (verdict, seconds) in [("drop", 12), ("meta l4proto tcp reject with tcp reset", 3)] {
        lab::nft(&format!(
            "table inet lab {{ chain passing {{ type filter hook forward priority 0; iifname outside {verdict}; }}; }}"
        ));
        std::thread::sleep(Duration::from_secs(seconds));
        lab::nft("delete table inet lab");
        std::thread::sleep(Duration::from_secs(5));
    }
    let output = run.wait_with_output().unwrap();
    let (text, ended) = (output_text(&output), Instant::now());
    assert_eq!(output.status.code(), Some(2), "{text}");
    assert!(
        newest_report().contains("the tunnel to n1 was broken for"),
        "{text}"
    );
    // No server was stopped, so none has refused a connection.
    let history = std::fs::read_to_string(lab().join("runs/latest/history.jsonl")).unwrap();
    assert!(
        history.contains(r#""info""#) && !history.contains("refused"),
        "{text}"
    );
    assert_nothing_is_left();
    println!("nothing was left after {:?}\n{text}", ended.elapsed());
}
