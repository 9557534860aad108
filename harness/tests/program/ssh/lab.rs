//! Machines for a test, and what is on them.

use crate::runs::{alone, turn};
use crate::tools::skip;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

/// Plays a part of this program in a lab of so many machines, or says why it can't.
pub fn in_lab(machines: usize, part: &str) {
    let _turn = turn();
    play_if_possible(machines, part);
}

/// The same while no other cluster is there, for what expects something of speed.
pub fn in_lonely_lab(machines: usize, part: &str) {
    let _alone = alone();
    play_if_possible(machines, part);
}

fn play_if_possible(machines: usize, part: &str) {
    match obstacle() {
        Some(reason) => skip(&reason),
        None => play(machines, part, None),
    }
}

/// The same with virtual machines, which have kernels and clocks of their own.
pub fn in_virtual_machines(machines: usize, part: &str) {
    let _alone = alone();
    match obstacle().or_else(no_virtual_machines) {
        Some(reason) => skip(&reason),
        None => play(machines, part, Some(&image())),
    }
}

fn play(machines: usize, part: &str, image: Option<&Path>) {
    let status = Command::new(repository().join("agent/tests/lab.sh"))
        .envs(image.map(|image| ("LAB_IMAGE", image)))
        .arg(machines.to_string())
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", part, "--ignored", "--nocapture"])
        .status()
        .unwrap();
    assert!(status.success(), "{part}: {status}");
}

fn repository() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}

/// The program as users build it: what tests are built from is too slow where the processor is emulated.
pub fn release_build() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("release/shakedown")
}

/// What virtual machines start with: made once of packages, and again when the script that makes it has changed.
fn image() -> PathBuf {
    let script = repository().join("vagrant/make-box");
    let mut hasher = DefaultHasher::new();
    std::fs::read(&script).unwrap().hash(&mut hasher);
    let folder =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("machine-{:x}", hasher.finish()));
    // The last thing that is made.
    if folder.join("disk.raw").exists() {
        return folder;
    }
    let _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&folder).unwrap();
    let key = folder.join("key");
    let well = |command: &mut Command| {
        let output = command.output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{command:?}: {errors}");
    };
    well(
        Command::new("ssh-keygen")
            .args(["-q", "-t", "ed25519", "-N", "", "-f"])
            .arg(&key),
    );
    well(
        Command::new(script)
            .arg(&folder)
            .arg(key.with_extension("pub")),
    );
    folder
}

fn no_virtual_machines() -> Option<String> {
    if !release_build().is_file() {
        return Some("the release build is missing: cargo build --release".into());
    }
    let needed = [
        "qemu-system-x86_64",
        "mmdebstrap",
        "busybox",
        "cpio",
        "depmod",
        "mke2fs",
    ];
    let missing = needed.into_iter().find(|program| !is_there(program));
    missing.map(|program| {
        format!(
            "{program} is missing: apt-get install qemu-system-x86 mmdebstrap busybox-static cpio kmod e2fsprogs"
        )
    })
}

/// Why there can be no lab here.
fn obstacle() -> Option<String> {
    if !nix::unistd::geteuid().is_root() {
        return Some("this is not the root user".into());
    }
    let missing = [
        "sshd",
        "ssh",
        "ssh-keygen",
        "ssh-keyscan",
        "nft",
        "ip",
        "unshare",
        "useradd",
        "tc",
        "ps",
        "hostname",
        "chroot",
    ]
    .into_iter()
    .find(|program| !is_there(program));
    missing.map(|program| {
        format!(
            "{program} is missing: apt-get install openssh-server openssh-client nftables iproute2"
        )
    })
}

fn is_there(program: &str) -> bool {
    [
        "/usr/local/sbin",
        "/usr/sbin",
        "/sbin",
        "/usr/local/bin",
        "/usr/bin",
        "/bin",
    ]
    .iter()
    .any(|folder| Path::new(folder).join(program).exists())
}

/// The folder of the lab that this program runs in.
pub fn lab() -> &'static Path {
    static LAB: OnceLock<PathBuf> = OnceLock::new();
    LAB.get_or_init(|| {
        std::env::var_os("LAB")
            .expect("this part is played in a lab")
            .into()
    })
}

pub struct Machine {
    pub name: String,
    pub address: String,
}

pub fn machines(count: usize) -> Vec<Machine> {
    (1..=count)
        .map(|i| Machine {
            name: format!("n{i}"),
            address: format!("10.77.0.{}", 10 + i),
        })
        .collect()
}

impl Machine {
    /// What a command prints, by ssh.
    pub fn run(&self, command: &str) -> String {
        let output = Command::new("ssh")
            .arg("-i")
            .arg(lab().join("key"))
            .arg("-o")
            .arg(format!(
                "UserKnownHostsFile={}",
                lab().join("known_hosts").display()
            ))
            .args(["-o", "BatchMode=yes", "-o", "ConnectTimeout=5"])
            .arg(format!("root@{}", self.address))
            .arg(command)
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "{}: {command}: {errors}",
            self.name
        );
        String::from_utf8(output.stdout).unwrap()
    }

    /// Processes, rules, mounts, queueing disciplines and files, without what looks at them.
    pub fn listing(&self) -> String {
        self.run(
            "ps -eo args --no-headers | grep -v -e '^ps ' -e '^grep ' -e '^sort' -e '^sshd: ' -e '^sh -c' -e '^bash -c' | sort; \
             nft list ruleset; cut -d' ' -f2-4 /proc/mounts; tc qdisc show; find /var/lib/shakedown 2> /dev/null | sort",
        )
    }

    /// What a run has left: processes, rules, folders.
    pub fn left(&self) -> String {
        self.run(
            "ps -eo args --no-headers | grep -e '[s]trata' -e '[s]hakedown-agent' || :; nft list tables; \
             find /var/lib/shakedown 2> /dev/null || :",
        )
    }

    /// The same without asking the machine, for one that can't be reached: the lab sees into its namespaces.
    pub fn left_as_seen_from_outside(&self) -> String {
        let script = r#"
            first=$(cat "$1/pid") network=$(readlink "/proc/$first/ns/net")
            for process in /proc/[0-9]*; do
                [ "$(readlink "$process/ns/net")" = "$network" ] && tr '\0' ' ' < "$process/cmdline" && echo
            done 2> /dev/null | grep -e strata -e shakedown-agent
            nsenter --target "$first" --net nft list tables
            find "$1/root/var/lib/shakedown" 2> /dev/null || :"#;
        let output = Command::new("sh")
            .args(["-c", script, "sh"])
            .arg(lab().join(&self.name))
            .output()
            .unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{}: {errors}", self.name);
        String::from_utf8(output.stdout).unwrap()
    }

    pub fn has(&self, path: &str) -> bool {
        self.run(&format!("test -e {path} && echo yes || echo no"))
            .trim()
            == "yes"
    }
}

/// Changes the rules of the lab itself, where the controller is.
pub fn nft(script: &str) {
    let mut child = Command::new("nft")
        .args(["-f", "-"])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    child
        .stdin
        .take()
        .unwrap()
        .write_all(script.as_bytes())
        .unwrap();
    assert!(child.wait().unwrap().success(), "{script}");
}
