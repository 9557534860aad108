//! The ssh environment on machines made for it, each an sshd in namespaces of its own (`agent/tests/lab.sh`).

use crate::{NODES, cases::CaseResult};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use testbed::Environment;
use testbed::remote::inventory::{self, Home};

/// All cases on machines; whether they passed.
pub fn in_lab(filters: &[&str]) -> bool {
    println!("\nssh on {NODES} machines of a lab");
    if let Some(reason) = obstacle() {
        crate::tools::skip_named("ssh", &reason);
        return true;
    }
    let own = std::env::current_exe().expect("a running program has a path");
    let folder = tempfile::tempdir().expect("a folder for the tests");
    let lab = Path::new(env!("CARGO_MANIFEST_DIR")).join("../agent/tests/lab.sh");
    Command::new(lab)
        .arg(NODES.to_string())
        .arg(own)
        .args(["suite", "ssh"])
        .arg(folder.path())
        .args(filters)
        .status()
        .is_ok_and(|status| status.success())
}

fn obstacle() -> Option<String> {
    if !nix::unistd::geteuid().is_root() {
        return Some("this is not the root user".into());
    }
    if !agent().is_file() {
        return Some(format!(
            "{} is missing: cargo build -p agent",
            agent().display()
        ));
    }
    let folders = ["/usr/sbin", "/sbin", "/usr/bin", "/bin"].map(Path::new);
    let there = |program: &&str| folders.iter().any(|folder| folder.join(program).exists());
    let needed = [
        "sshd",
        "ssh-keygen",
        "ssh-keyscan",
        "nft",
        "ip",
        "unshare",
        "useradd",
    ];
    let missing = needed.iter().find(|program| !there(program))?;
    Some(format!(
        "{missing} is missing: apt-get install openssh-server openssh-client nftables iproute2"
    ))
}

/// Beside the folder of the test programs.
fn agent() -> PathBuf {
    let own = std::env::current_exe().expect("a running program has a path");
    let folder = own
        .parent()
        .and_then(Path::parent)
        .unwrap_or(Path::new("."));
    folder.join("shakedown-agent")
}

/// On the machines of the lab that this program runs in.
pub async fn open(
    folder: &Path,
) -> Result<Arc<dyn Environment>, Box<dyn std::error::Error + Send + Sync>> {
    let lab = PathBuf::from(std::env::var_os("LAB").ok_or("this is no lab")?);
    let text = std::fs::read_to_string(lab.join("hosts.yaml"))?;
    let logins = inventory::parse(&text, "hosts.yaml", &Home::here())?;
    let run = folder
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let plan = testbed::ssh::SshRun {
        run,
        agent: agent(),
        programs: Vec::new(),
        name: "ssh",
        told: Arc::new(|line| println!("{line}")),
    };
    Ok(testbed::ssh::open(logins, plan).await?)
}

/// How long an order to an agent takes, and a fault: a cut until it is in the kernel.
pub async fn info_orders(env: Arc<dyn Environment>) -> CaseResult {
    let network = env.network().ok_or("no network")?;
    let (one, two) = (testbed::NodeId::numbered(1), testbed::NodeId::numbered(2));
    let mut took = Vec::new();
    for _ in 0..50 {
        let began = std::time::Instant::now();
        network.cut(&one, &two).await?;
        took.push(began.elapsed());
        network.mend(&one, &two).await?;
    }
    took.sort();
    println!(
        "info: a link was cut within {:?} of the order at the median, {:?} at the most (n {})",
        took[25],
        took[49],
        took.len()
    );
    Ok(())
}
