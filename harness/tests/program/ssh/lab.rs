//! The lab: a set of machines that is created for one test, and functions to inspect them.

use crate::runs::{cluster_permit, exclusive_permit};
use crate::tools::skip;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// Maximum time for an agent to exit. It responds to the controller first, so it may outlive the run by a moment. This is
/// far below the idle timeout, after which an agent would clean up without a request.
const EXIT_TIMEOUT: Duration = Duration::from_secs(15);

/// Runs the ignored test `inner_test` in a lab with this many machines, or reports why it is skipped.
pub fn in_lab(machines: usize, inner_test: &str) {
    let _permit = cluster_permit();
    run_or_skip(machines, inner_test);
}

/// Like [`in_lab`], while no other cluster runs, for tests that depend on timing.
pub fn in_exclusive_lab(machines: usize, inner_test: &str) {
    let _alone = exclusive_permit();
    run_or_skip(machines, inner_test);
}

fn run_or_skip(machines: usize, inner_test: &str) {
    match why_unavailable() {
        Some(reason) => skip(&reason),
        None => run_in_lab(machines, inner_test, None),
    }
}

/// Like [`in_lab`], with virtual machines that have their own kernels and clocks.
pub fn in_virtual_machines(machines: usize, inner_test: &str) {
    let _alone = exclusive_permit();
    match why_unavailable().or_else(no_virtual_machines) {
        Some(reason) => skip(&reason),
        None => run_in_lab(machines, inner_test, Some(&image())),
    }
}

fn run_in_lab(machines: usize, inner_test: &str, image: Option<&Path>) {
    let status = Command::new(repository().join("testbed/agent/tests/lab.sh"))
        .envs(image.map(|image| ("LAB_IMAGE", image)))
        .arg(machines.to_string())
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", inner_test, "--ignored", "--nocapture"])
        .status()
        .unwrap();
    assert!(status.success(), "{inner_test}: {status}");
}

fn repository() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}

/// Returns the path of the release build. The test profile is too slow on an emulated CPU.
pub fn release_build() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("release/shakedown")
}

/// Returns the directory of the virtual machines' disk image. It is built on first use and whenever its script changes.
fn image() -> PathBuf {
    let script = repository().join("vagrant/make-box");
    let mut hasher = DefaultHasher::new();
    std::fs::read(&script).unwrap().hash(&mut hasher);
    let directory =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("machine-{:x}", hasher.finish()));
    // The script writes this file last.
    if directory.join("disk.raw").exists() {
        return directory;
    }
    let _ = std::fs::remove_dir_all(&directory);
    std::fs::create_dir_all(&directory).unwrap();
    let key = directory.join("key");
    let succeed = |command: &mut Command| {
        let output = command.output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{command:?}: {errors}");
    };
    succeed(
        Command::new("ssh-keygen")
            .args(["-q", "-t", "ed25519", "-N", "", "-f"])
            .arg(&key),
    );
    succeed(
        Command::new(script)
            .arg(&directory)
            .arg(key.with_extension("pub")),
    );
    directory
}

fn no_virtual_machines() -> Option<String> {
    if !release_build().is_file() {
        return Some("the release build is missing: cargo build --release".into());
    }
    let needed = ["qemu-system-x86_64", "mmdebstrap", "mke2fs"];
    let missing = needed.into_iter().find(|program| !is_installed(program));
    missing.map(|program| {
        format!(
            "{program} is missing: apt-get install qemu-system-x86 mmdebstrap debian-archive-keyring e2fsprogs"
        )
    })
}

/// Returns why this machine cannot host a lab, if it cannot.
fn why_unavailable() -> Option<String> {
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
    .find(|program| !is_installed(program));
    missing.map(|program| {
        format!(
            "{program} is missing: apt-get install openssh-server openssh-client nftables iproute2"
        )
    })
}

fn is_installed(program: &str) -> bool {
    [
        "/usr/local/sbin",
        "/usr/sbin",
        "/sbin",
        "/usr/local/bin",
        "/usr/bin",
        "/bin",
    ]
    .iter()
    .any(|directory| Path::new(directory).join(program).exists())
}

/// Returns the directory of the lab that this program runs in.
pub fn lab() -> &'static Path {
    static LAB: OnceLock<PathBuf> = OnceLock::new();
    LAB.get_or_init(|| {
        std::env::var_os("LAB")
            .expect("this test must run inside a lab")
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
    /// Runs a command over ssh and returns its standard output.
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

    /// Lists processes, firewall rules, mounts, queueing disciplines and files, except the processes of the listing
    /// itself.
    pub fn listing(&self) -> String {
        self.run(
            "ps -eo args --no-headers | grep -v -e '^ps ' -e '^grep ' -e '^sort' -e '^sshd: ' -e '^sh -c' -e '^bash -c' | sort; \
             nft list ruleset; cut -d' ' -f2-4 /proc/mounts; tc qdisc show; find /var/lib/shakedown 2> /dev/null | sort",
        )
    }

    /// Returns the [`Self::listing`] once no process of an earlier run or login is still exiting.
    pub fn idle_listing(&self) -> String {
        assert_eq!(self.left(), "", "{}", self.name);
        let deadline = Instant::now() + EXIT_TIMEOUT;
        let mut previous = self.listing();
        loop {
            let current = self.listing();
            if current == previous && !current.contains("<defunct>") {
                return current;
            }
            assert!(Instant::now() < deadline, "{previous}\n{current}");
            previous = current;
        }
    }

    /// Lists the processes, firewall rules and files that a run has left behind, after its agent had time to exit.
    pub fn left(&self) -> String {
        let deadline = Instant::now() + EXIT_TIMEOUT;
        loop {
            let left = self.run(
                "ps -eo args --no-headers | grep -e '[s]trata' -e '[s]hakedown-agent' || :; nft list tables; \
                 find /var/lib/shakedown 2> /dev/null || :",
            );
            if left.is_empty() || Instant::now() >= deadline {
                return left;
            }
        }
    }

    /// Like [`Self::left`], for an unreachable machine: inspects its namespaces from outside.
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

/// Changes the firewall rules of the lab's own namespace, where the controller runs.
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
