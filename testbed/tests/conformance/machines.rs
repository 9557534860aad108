//! Tests the ssh environment on simulated machines, each an sshd in its own namespaces (`testbed/agent/tests/lab.sh`).

use crate::{NODES, cases::CaseResult};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use testbed::Environment;
use testbed::remote::inventory::{self, Home};

/// Runs all cases on the simulated machines, and returns whether they passed.
pub fn in_lab(filters: &[&str]) -> bool {
    println!("\nssh on {NODES} machines of a lab");
    if let Some(reason) = why_unavailable() {
        crate::tools::skip_named("ssh", &reason);
        return true;
    }
    let executable = std::env::current_exe().expect("a running program has a path");
    let directory = tempfile::tempdir().expect("a directory for the tests");
    let lab = Path::new(env!("CARGO_MANIFEST_DIR")).join("agent/tests/lab.sh");
    Command::new(lab)
        .arg(NODES.to_string())
        .arg(executable)
        .args(["suite", "ssh"])
        .arg(directory.path())
        .args(filters)
        .status()
        .is_ok_and(|status| status.success())
}

fn why_unavailable() -> Option<String> {
    if !nix::unistd::geteuid().is_root() {
        return Some("this is not the root user".into());
    }
    if !agent().is_file() {
        return Some(format!("{} is missing: cargo build", agent().display()));
    }
    let directories = ["/usr/sbin", "/sbin", "/usr/bin", "/bin"].map(Path::new);
    let is_installed = |program: &&str| {
        directories
            .iter()
            .any(|directory| directory.join(program).exists())
    };
    let needed = [
        "sshd",
        "ssh-keygen",
        "ssh-keyscan",
        "nft",
        "ip",
        "unshare",
        "useradd",
    ];
    let missing = needed.iter().find(|program| !is_installed(program))?;
    Some(format!(
        "{missing} is missing: apt-get install openssh-server openssh-client nftables iproute2"
    ))
}

/// Returns the path of the agent, which is next to the directory `build` that has the test programs below it.
fn agent() -> PathBuf {
    let executable = std::env::current_exe().expect("a running program has a path");
    let directory = executable
        .ancestors()
        .find(|directory| directory.ends_with("build"))
        .and_then(Path::parent)
        .unwrap_or(Path::new("."));
    directory.join("shakedown-agent")
}

/// Opens the ssh environment on the machines of the lab that this program runs in.
pub async fn open(
    directory: &Path,
) -> Result<Arc<dyn Environment>, Box<dyn std::error::Error + Send + Sync>> {
    let lab = PathBuf::from(std::env::var_os("LAB").ok_or("LAB is not set")?);
    let text = std::fs::read_to_string(lab.join("hosts.yaml"))?;
    let mut machines = inventory::read_machines(&text, "hosts.yaml", &Home::here(), usize::MAX)?;
    // Otherwise, uploads take most of the time of each case.
    for machine in &mut machines {
        machine.login.keep_program = true;
    }
    let run = directory
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let plan = testbed::ssh::SshRun {
        run,
        agent: agent(),
        programs: Vec::new(),
        name: "ssh",
        report: Arc::new(|line| println!("{line}")),
    };
    Ok(testbed::ssh::open(machines, plan, Default::default()).await?)
}

/// Measures the latency of a request to an agent: the time until a cut is in effect in the kernel.
pub async fn info_cut_latency(env: Arc<dyn Environment>) -> CaseResult {
    let network = env.network().ok_or("no network")?;
    let (n1, n2) = (testbed::NodeId::numbered(1), testbed::NodeId::numbered(2));
    let mut latencies = Vec::new();
    for _ in 0..50 {
        let started_at = std::time::Instant::now();
        network.cut(&n1, &n2).await?;
        latencies.push(started_at.elapsed());
        network.restore(&n1, &n2).await?;
    }
    latencies.sort();
    println!(
        "info: cutting a link took {:?} at the median, {:?} at the maximum (n {})",
        latencies[25],
        latencies[49],
        latencies.len()
    );
    Ok(())
}
