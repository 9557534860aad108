//! Tests that shakedown logs in wherever ssh does, and that both of its clients refuse a changed host key.

use super::lab::{self, in_lab, lab};
use super::{SHAKEDOWN, output_text};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const HOST: &str = "10.77.0.11";
const JUMP_HOST: &str = "10.77.0.12";

#[test]
fn shakedown_logs_in_wherever_ssh_does() {
    in_lab(2, "ssh::logins::logins");
}

/// Runs a script in the lab's directory.
fn sh(script: &str) {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).current_dir(lab());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", output_text(&output));
}

/// An ssh agent on the socket `agent` that holds the lab's key after seven others.
struct Agent(Child);

impl Agent {
    fn start() -> Self {
        let socket = lab().join("agent");
        let mut command = Command::new("ssh-agent");
        command.args(["-D", "-a"]).arg(&socket);
        let agent = Self(command.stdout(Stdio::null()).spawn().unwrap());
        let deadline = Instant::now() + Duration::from_secs(10);
        while !socket.exists() {
            assert!(Instant::now() < deadline);
            std::thread::sleep(Duration::from_millis(10));
        }
        sh(
            "for n in 1 2 3 4 5 6 7; do ssh-keygen -q -t ed25519 -N '' -f spare$n; done
            SSH_AUTH_SOCK=agent ssh-add -q spare? key",
        );
        agent
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns whether a command that needs root has run on the host, and the output. `@` in the inventory stands for the lab's directory.
fn log_in(inventory: &str) -> (bool, String) {
    let file = lab().join("inventory");
    let dir = format!("{}/", lab().display());
    std::fs::write(&file, inventory.replace("@/", &dir)).unwrap();
    let output = Command::new(SHAKEDOWN)
        .args(["heal", "--env", "ssh", "--inventory"])
        .arg(file)
        .env("SSH_AUTH_SOCK", lab().join("agent"))
        .output()
        .unwrap();
    (output.status.success(), output_text(&output))
}

/// Returns a configuration whose first options take precedence over those that lead to the host.
fn config(options: &str) -> String {
    let key = if options.contains("IdentityFile") {
        ""
    } else {
        "IdentityFile @/key"
    };
    format!(
        "Host n1\n{options}\nHostName {HOST}\nHost *\nUser root\nIdentitiesOnly yes\nUserKnownHostsFile @/known_hosts\n{key}\n"
    )
}

fn yaml(fields: &str) -> String {
    format!(
        "defaults: {{user: root, key: @/key, known_hosts: @/known_hosts}}\nhosts: [{{host: {HOST}, {fields}}}]"
    )
}

#[test]
#[ignore = "runs inside a lab"]
fn logins() {
    let _agent = Agent::start();
    sh(&format!(
        ": > empty
         ssh-keygen -F {HOST} -f known_hosts | sed -n 's/^{HOST} /compute.123 /p' > alias
         ssh-keygen -y -f key > only.pub
         cp key locked; ssh-keygen -q -p -N secret -f locked; cp only.pub locked.pub
         for name in authority signed; do ssh-keygen -q -t ed25519 -N '' -f $name; done
         ssh-keygen -q -s authority -I me -n root signed.pub
         echo {HOST} $(cat spare1.pub) > changed"
    ));
    let authority = std::fs::read_to_string(lab().join("authority.pub")).unwrap();
    lab::machines(1)[0].run(&format!(
        "echo 'cert-authority {}' >> /root/.ssh/authorized_keys",
        authority.trim()
    ));
    for inventory in [
        config(""),
        config(&format!("ProxyJump root@{JUMP_HOST}:22")),
        config("HostKeyAlias compute.123\nUserKnownHostsFile @/alias"),
        config("GlobalKnownHostsFile @/known_hosts\nUserKnownHostsFile @/empty"),
        config("UserKnownHostsFile @/empty @/known_hosts"),
        config("IdentityFile @/only.pub"),
        config("IdentityFile @/signed"),
        config("RequestTTY force\nRemoteCommand top\nControlMaster auto\nControlPath @/master"),
        yaml(""),
        yaml("key: @/locked"),
        yaml("key: @/signed"),
        yaml(&format!("jump: '{JUMP_HOST}, {HOST}, {JUMP_HOST}'")),
        yaml("known_hosts: @/new, host_keys: accept-new"),
        yaml("known_hosts: @/new"),
    ] {
        let (has_logged_in, text) = log_in(&inventory);
        assert!(has_logged_in, "{inventory}\n{text}");
    }
    let (ssh, built_in) = ("has changed", "its host key is not the one in");
    for (inventory, expected) in [
        (config("UserKnownHostsFile @/changed"), ssh),
        (yaml("known_hosts: @/changed, key: @/locked"), ssh),
        (yaml("known_hosts: @/changed"), built_in),
        (
            yaml("known_hosts: @/changed, host_keys: accept-new"),
            built_in,
        ),
        (config("UserKnownHostsFile @/empty"), "Log in once with ssh"),
        (config("IdentityFile @/spare1"), "Permission denied"),
    ] {
        let (has_logged_in, text) = log_in(&inventory);
        assert!(
            !has_logged_in && text.contains(expected),
            "{inventory}\n{text}"
        );
    }
}
