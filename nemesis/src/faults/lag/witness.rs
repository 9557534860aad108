//! Observes a rejoining follower without querying its status, using its log lines and the bytes that the switch
//! forwards to it.

use crate::{Context, Result};
use std::path::PathBuf;
use std::time::Duration;
use systems::log_excerpt;
use testbed::NodeId;

/// Maximum number of bytes of one log that are searched.
const MAX_LOG_BYTES: u64 = 8 << 20;
const MAX_LINE_CHARS: usize = 200;
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct Witness<'a> {
    ctx: &'a Context,
    pub follower: NodeId,
    /// The follower's logs, with their lengths before it rejoined.
    logs: Vec<(PathBuf, u64)>,
    bytes_before: Option<u64>,
}

impl<'a> Witness<'a> {
    /// Starts observing. Must be called just before the follower rejoins.
    pub async fn new(ctx: &'a Context, follower: &NodeId) -> Result<Self> {
        let mut logs = Vec::new();
        for log in self::logs(ctx, follower)? {
            let length = ctx.node(follower)?.bytes(&log).await.unwrap_or(0);
            logs.push((log, length));
        }
        Ok(Self {
            ctx,
            follower: follower.clone(),
            logs,
            bytes_before: bytes_to(ctx, follower),
        })
    }

    /// Returns the bytes that the other nodes have sent to the follower so far, or `None` if data can reach it in
    /// another way.
    pub fn bytes_received(&self) -> Option<u64> {
        let before = self
            .bytes_before
            .filter(|_| !self.ctx.system.shares_folder())?;
        Some(bytes_to(self.ctx, &self.follower)? - before)
    }

    /// Returns a new line in which the follower reports that it has installed a snapshot.
    pub async fn installed_line(&self) -> Option<String> {
        self.find(&self.ctx.system.snapshots()?.rules().installed)
            .await
    }

    /// Returns 1 if the follower has logged a snapshot and 0 if not, or `None` if the store logs none.
    pub async fn installed_count(&self) -> Option<u64> {
        let patterns = self.ctx.system.snapshots()?.rules().installed;
        let is_logged = self.find(&patterns).await.is_some();
        (!patterns.is_empty()).then_some(is_logged.into())
    }

    /// Waits until the follower logs that it cannot catch up by itself, and returns that line.
    pub async fn await_stranded(&self) -> String {
        let Some(snapshots) = self.ctx.system.snapshots() else {
            return std::future::pending().await;
        };
        let patterns = snapshots.rules().stranded;
        loop {
            if let Some(line) = self.find(&patterns).await {
                return line;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn find(&self, patterns: &[String]) -> Option<String> {
        let node = self
            .ctx
            .node(&self.follower)
            .ok()
            .filter(|_| !patterns.is_empty())?;
        for (log, offset) in &self.logs {
            let logged = node
                .read(log, Some(*offset), MAX_LOG_BYTES)
                .await
                .unwrap_or_default();
            let logged = String::from_utf8_lossy(&logged);
            let matches = |line: &&str| patterns.iter().any(|pattern| line.contains(pattern));
            if let Some(line) = logged.lines().find(matches) {
                return Some(quote(line));
            }
        }
        None
    }
}

/// Returns the line in which a server has recently reported that it needs an operator's repair, unless it has installed a
/// snapshot since.
pub async fn stranded_line(ctx: &Context, server: &NodeId) -> Option<String> {
    let (rules, node) = (ctx.system.snapshots()?.rules(), ctx.node(server).ok()?);
    let has = |line: &str, patterns: &[String]| patterns.iter().any(|part| line.contains(part));
    for log in logs(ctx, server).ok()? {
        let tail = node.read(&log, None, log_excerpt::BYTES).await;
        let tail = String::from_utf8_lossy(&tail.unwrap_or_default()).into_owned();
        let mut recent = (tail.lines().rev()).take_while(|line| !has(line, &rules.installed));
        if let Some(line) = recent.find(|line| has(line, &rules.stranded)) {
            return Some(quote(line));
        }
    }
    None
}

/// Returns the logs in which a server may report on snapshots.
fn logs(ctx: &Context, server: &NodeId) -> Result<Vec<PathBuf>> {
    let Some(snapshots) = ctx.system.snapshots() else {
        return Ok(Vec::new());
    };
    let (mut logs, node) = (ctx.servers()?.processes().logs(server), ctx.node(server)?);
    logs.extend(snapshots.rules().log_file.map(|file| node.dir().join(file)));
    Ok(logs)
}

fn quote(line: &str) -> String {
    text::shown::abbreviate(&log_excerpt::readable(line.trim()), MAX_LINE_CHARS).to_string()
}

fn bytes_to(ctx: &Context, follower: &NodeId) -> Option<u64> {
    let (network, nodes) = (ctx.env.network()?, ctx.node_ids());
    let others = nodes.iter().filter(|node| *node != follower);
    others
        .map(|node| network.bytes_carried(node, follower))
        .sum()
}
