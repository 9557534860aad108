//! Keeps and restores the files of clusters on other machines, with shell commands.
//!
//! The copies are in `.tuning/` in each node's directory, so the agent removes them with it, whatever ends the tuning.

use crate::exit::{Failure, Result};
use futures::future::try_join_all;
use std::sync::Arc;
use std::time::Duration;
use testbed::{Node, ProcessState, Program};

/// The time limit of the tuning usually ends a command sooner.
const TIMEOUT: Duration = Duration::from_secs(3_600);
const MAX_OUTPUT_BYTES: u64 = 4 << 10;
/// The last line of a script that has succeeded. Nodes do not report exit codes.
const SUCCESS: &str = "succeeded";

pub(super) struct Machines<'a>(pub &'a [Arc<dyn Node>]);

impl Machines<'_> {
    /// Removes the files of the last cluster.
    pub async fn clear(&self) -> Result<()> {
        self.run("rm -rf ./*").await
    }

    pub async fn save(&self) -> Result<()> {
        self.run("to=.tuning/crashed; rm -rf $to; mkdir $to; cp -a ./* $to; sync -f .")
            .await
    }

    pub async fn restore(&self) -> Result<()> {
        self.run("rm -rf ./*; cp -a .tuning/crashed/* .; sync -f .")
            .await
    }

    /// Moves the data directories to the base state of this size.
    pub async fn keep_base(&self, bytes: u64) -> Result<()> {
        self.run(&format!(
            "to=.tuning/base-{bytes}; rm -rf $to; mv data $to; sync -f ."
        ))
        .await
    }

    pub async fn clone_base(&self, bytes: u64) -> Result<()> {
        self.run(&format!(
            "rm -rf data; cp -a .tuning/base-{bytes} data; sync -f ."
        ))
        .await
    }

    /// Copies the data directories, so that the caller can time it, and removes the copies.
    pub async fn try_copy(&self) -> Result<()> {
        self.run("cp -a data .tuning/copy; sync -f .; rm -rf .tuning/copy")
            .await
    }

    pub async fn min_free_disk_bytes(&self) -> Result<u64> {
        self.min_bytes("df -Pk . | awk 'NR == 2 {print $4}'").await
    }

    pub async fn min_free_memory_bytes(&self) -> Result<u64> {
        self.min_bytes("awk '/^MemAvailable/ {print $2}' /proc/meminfo")
            .await
    }

    /// Returns whether any node's directory is on a file system in memory.
    pub async fn is_in_memory(&self) -> Result<bool> {
        Ok(self
            .outputs("stat -f -c %T .")
            .await?
            .iter()
            .any(|kind| kind == "tmpfs"))
    }

    /// Returns the smallest of the sizes that a script prints in KiB.
    async fn min_bytes(&self, script: &str) -> Result<u64> {
        let outputs = self.outputs(script).await?;
        let sizes = outputs.iter().filter_map(|kib| kib.parse::<u64>().ok());
        Ok(sizes.min().map_or(u64::MAX, |kib| kib << 10))
    }

    async fn run(&self, script: &str) -> Result<()> {
        self.outputs(script).await.map(drop)
    }

    async fn outputs(&self, script: &str) -> Result<Vec<String>> {
        try_join_all(self.0.iter().map(|node| output(node.as_ref(), script))).await
    }
}

/// Runs a script in the directory of a node, and returns what it has printed.
async fn output(node: &dyn Node, script: &str) -> Result<String> {
    let log = node.dir().join(".tuning/script.log");
    node.create_dir(&node.dir().join(".tuning")).await?;
    node.write(&log, b"").await?;
    let program = Program {
        path: "/bin/sh".into(),
        args: vec![
            "-ec".into(),
            format!("cd \"$0\" || exit; {script}; echo {SUCCESS}"),
            node.dir().display().to_string(),
        ],
        env: Vec::new(),
        log: log.clone(),
    };
    let process = node.spawn(&program).await?;
    node.await_state(&process, ProcessState::Gone, TIMEOUT)
        .await?;
    let printed = node.read(&log, None, MAX_OUTPUT_BYTES).await?;
    let printed = String::from_utf8_lossy(&printed);
    match printed.trim().strip_suffix(SUCCESS) {
        Some(output) => Ok(output.trim().to_owned()),
        None => Err(Failure::harness(format!(
            "{}: `{script}` failed: {}",
            node.id(),
            printed.trim()
        ))),
    }
}
