//! Locates strata's archive in a run, and restores nodes from it.

use super::settings::{BUCKET_ARCHIVE, OWN_ARCHIVE};
use super::{BUILT_IN, Member, Strata};
use crate::{Archive, Error, Result, Servers, archive_dir, data_dir};
use async_trait::async_trait;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use testbed::{Node, NodeId, ProcessState, Program};
use tokio::time::Instant;

/// Number of bytes to read from the end of the log of `strata restore`.
const LOG_TAIL_BYTES: u64 = 2_048;

/// For each restored node, the duration of the restore in milliseconds, and whether its server has been started since.
#[derive(Default)]
pub(super) struct Restores(BTreeMap<NodeId, (f64, bool)>);

impl Restores {
    /// Records a server start. A restore is reported only for the first start after it.
    pub(super) fn started(&mut self, node: &NodeId) {
        match self.0.get_mut(node) {
            Some((_, used)) if !*used => *used = true,
            _ => drop(self.0.remove(node)),
        }
    }

    pub(super) fn took_ms(&self, node: &NodeId) -> Option<f64> {
        self.0.get(node).map(|(ms, _)| *ms)
    }
}

impl Strata {
    /// Returns the URL that the servers archive to.
    pub(super) fn archive_url(&self, node: &dyn Node) -> Option<String> {
        let archive = self.settings.lock().archive()?.to_owned();
        match archive.as_str() {
            OWN_ARCHIVE => Some(archive_dir(node)?.display().to_string()),
            BUCKET_ARCHIVE => Some(format!("s3://{}/archive", bucket::NAME)),
            url => Some(url.to_owned()),
        }
    }

    fn restore_program(&self, member: &Member, url: String) -> Program {
        let node = member.node.as_ref();
        let mut program = self.program(member);
        let subcommand = self.binary.is_none().then(|| BUILT_IN.0.to_owned());
        program.args = subcommand.into_iter().collect();
        program.args.extend([
            "restore".into(),
            "--from".into(),
            url,
            // Each restored cluster keeps archiving to the same location, under a new name.
            "--cluster".into(),
            "newest".into(),
            "--out".into(),
            data_dir(node).display().to_string(),
        ]);
        // The run's checks decide whether data loss is acceptable. Other builds may not know this flag.
        program
            .args
            .extend(self.binary.is_none().then(|| "--accept-loss".to_owned()));
        program.log = log(node);
        program
    }
}

fn log(node: &dyn Node) -> PathBuf {
    node.dir().join("restore.log")
}

#[async_trait]
impl Archive for Strata {
    fn is_in_run(&self) -> bool {
        matches!(
            self.settings.lock().archive(),
            Some(OWN_ARCHIVE | BUCKET_ARCHIVE)
        )
    }

    async fn restore(&self, id: &NodeId, limit: Duration) -> Result<String> {
        let member = self.member(id)?;
        let node = member.node.clone();
        self.processes().check_none(id, "replaced")?;
        let url = self.archive_url(node.as_ref());
        let url = url.ok_or_else(|| {
            Error::Failed("strata has no archive; enable one with --set archive=folder".into())
        })?;
        node.remove_dir(&data_dir(node.as_ref())).await?;
        let started_at = Instant::now();
        let process = node.spawn(&self.restore_program(&member, url)).await?;
        node.await_state(&process, ProcessState::Gone, limit)
            .await?;
        let took_ms = started_at.elapsed().as_secs_f64() * 1e3;
        let output = node.read(&log(node.as_ref()), None, LOG_TAIL_BYTES).await?;
        let output = String::from_utf8_lossy(&output);
        let is_result_line =
            |line: &&str| line.starts_with("restored ") || line.starts_with("strata:");
        match output.lines().rev().find(is_result_line) {
            Some(line) if line.starts_with("restored") => {
                self.shards.forget_archived();
                let mut deployment = self.deployment.lock();
                deployment.restores.0.insert(id.clone(), (took_ms, false));
                Ok(format!("{line} in {took_ms:.0} ms"))
            }
            other => Err(Error::Failed(format!(
                "{id}: restoring from the archive failed: {}",
                other.unwrap_or("strata restore reported no result")
            ))),
        }
    }
}
