//! Tests that `sync` and `syncfs` reach the simulated disks, in every environment that has them.

use crate::cases::{CaseResult, ensure};
use std::sync::Arc;
use std::time::Duration;
use testbed::disk::{Disk, DiskFault, Filesystem};
use testbed::{Environment, Node, ProcessState, Program};

/// `sync` also waits for the real disks, on which other programs may have left gigabytes.
const SYNC_TIMEOUT: Duration = Duration::from_secs(300);

type Failure = Box<dyn std::error::Error + Send + Sync>;

pub async fn a_sync_saves_the_data_and_names_of_its_own_node(
    env: Arc<dyn Environment>,
) -> CaseResult {
    if env.no_disks().is_some() {
        return has_no_disk(&*env.nodes()[0]).await;
    }
    // The second node syncs from a daemon, and the third names another file system.
    let commands = ["sync -f data", "setsid --wait sync", "sync -f /dev/null"];
    for node in env.nodes() {
        node.mount_disk(&node.dir().join("data")).await?;
        on_disk(&**node, |disk| disk.set_filesystem(Filesystem::Posix, 1)).await?;
        run(&**node, "echo text > data/new; mv data/new data/file").await?;
    }
    for (node, command) in env.nodes().iter().zip(commands) {
        run(&**node, &format!("{command}; echo later >> data/file")).await?;
    }
    for (node, expected) in env.nodes().iter().zip(["text\n", "text\n", ""]) {
        on_disk(&**node, |disk| disk.lose_power()).await?;
        let found = run(&**node, "cat data/* 2> /dev/null").await?;
        ensure!(found == expected, "{} has {found:?}", node.id());
    }
    Ok(())
}

pub async fn a_syncfs_fails_on_a_failing_disk(env: Arc<dyn Environment>) -> CaseResult {
    let node = &*env.nodes()[0];
    if env.no_disks().is_some() {
        return has_no_disk(node).await;
    }
    node.mount_disk(&node.dir().join("data")).await?;
    run(node, "echo text > data/file").await?;
    let fail = |disk: &dyn Disk| {
        disk.set_fault(DiskFault::Errors);
        Ok(())
    };
    on_disk(node, fail).await?;
    let output = run(node, "sync -f data 2> /dev/null || echo failed").await?;
    ensure!(output == "failed\n", "it printed {output:?}");
    let lost = on_disk(node, |disk| disk.lose_power()).await?;
    ensure!(lost == 5, "{lost} bytes were lost");
    Ok(())
}

/// Without simulated disks, the call must simply work.
async fn has_no_disk(node: &dyn Node) -> CaseResult {
    let output = run(node, "sync -f /dev/null && echo synced").await?;
    ensure!(output == "synced\n", "it printed {output:?}");
    Ok(())
}

async fn on_disk<T: Send + 'static>(
    node: &dyn Node,
    call: impl FnOnce(&dyn Disk) -> testbed::Result<T> + Send + 'static,
) -> Result<T, Failure> {
    let disk = node.disk().ok_or("no disk")?;
    Ok(testbed::blocking::spawn(move || call(disk.as_ref())).await??)
}

/// Runs a shell script in the node's directory, and returns its output.
async fn run(node: &dyn Node, script: &str) -> Result<String, Failure> {
    let program = Program {
        path: "/bin/sh".into(),
        args: vec!["-c".into(), script.into()],
        env: Vec::new(),
        log: node.dir().join("script.log"),
    };
    node.write(&program.log, b"").await?;
    let process = node.spawn(&program).await?;
    node.await_state(&process, ProcessState::Gone, SYNC_TIMEOUT)
        .await?;
    Ok(String::from_utf8(
        node.read(&program.log, None, 1 << 10).await?,
    )?)
}
