//! Polls the status of strata's servers, and converts it to the system-independent [`ServerStatus`].

use super::Strata;
use crate::{Error, Monitor, Result, ServerStatus};
use async_trait::async_trait;
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use strata::api::Status;
use testbed::NodeId;

/// Timeout of one `/status` request while waiting for a cluster.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// A server's status for each of its shards, or the reason why the request failed.
type ShardStatuses = std::result::Result<Vec<ServerStatus>, String>;

impl Strata {
    pub(super) async fn poll_all(&self) -> Result<Vec<(NodeId, ShardStatuses)>> {
        let env = self.env()?;
        let requests = env.nodes().iter().map(|node| async {
            Ok((
                node.id().clone(),
                self.statuses(node.id(), STATUS_TIMEOUT).await?,
            ))
        });
        join_all(requests).await.into_iter().collect()
    }

    /// Fetches the status of a node's server. The outer result is an error only if the node does not exist.
    async fn statuses(&self, id: &NodeId, limit: Duration) -> Result<ShardStatuses> {
        let (url, env) = (self.url(id, "/status")?, self.env()?);
        let nodes = (1..).zip(env.nodes());
        let names = BTreeMap::from_iter(nodes.map(|(i, node)| (format!("n{i}"), node.id())));
        let record_and_translate = |(shard, status): (usize, Status)| {
            self.shards.note_archived(shard, status.archive.snapshot);
            translate(status, &names)
        };
        let shards = fetch(&self.http, &url, limit).await;
        Ok(shards.map(|shards| {
            shards
                .into_iter()
                .enumerate()
                .map(record_and_translate)
                .collect()
        }))
    }
}

/// Fetches the status of each shard.
async fn fetch(
    http: &reqwest::Client,
    url: &str,
    limit: Duration,
) -> std::result::Result<Vec<Status>, String> {
    let request = async {
        let response = http.get(url).timeout(limit).send().await?;
        response.error_for_status()?.bytes().await
    };
    let body = request.await.map_err(|error| {
        if error.is_timeout() {
            format!("no response within {limit:?}")
        } else {
            crate::request::root(&error)
        }
    })?;
    let status: Status = serde_json::from_slice(&body)
        .map_err(|error| format!("invalid status response: {error}"))?;
    Ok(if status.shards.is_empty() {
        vec![status]
    } else {
        status.shards
    })
}

pub(super) fn shard_status(
    statuses: &ShardStatuses,
    shard: usize,
) -> std::result::Result<&ServerStatus, String> {
    let status = statuses.as_ref()?.get(shard);
    status.ok_or_else(|| format!("its status lacks shard {shard}"))
}

#[async_trait]
impl Monitor for Strata {
    async fn status(&self, id: &NodeId, limit: Duration) -> Result<ServerStatus> {
        let statuses = self.statuses(id, limit).await?;
        if let Err(error) = &statuses {
            return Err(self.processes.no_status(id, error).await);
        }
        let status = shard_status(&statuses, self.shards.in_use());
        let mut status = status.map_err(Error::Failed)?.clone();
        if self.shards.count > 1 && self.settings.lock().archive().is_some() {
            status.archive_lag_ms = self.shards.archive_lag_ms(strata::server::now_ms());
        }
        let restore = self.deployment.lock().restores.took_ms(id);
        status
            .recovery_ms
            .extend(restore.map(|ms| ("restore".to_owned(), ms)));
        Ok(status)
    }

    async fn check_ready(&self, id: &NodeId, limit: Duration) -> Result<()> {
        let shards = self.statuses(id, limit).await?.map_err(Error::Failed)?;
        match shards.iter().find(|shard| shard.leader.is_none()) {
            Some(shard) => Err(Error::Failed(format!(
                "it is a {} and has no leader",
                shard.role
            ))),
            None => Ok(()),
        }
    }

    async fn applied(&self, id: &NodeId, limit: Duration) -> Result<Vec<u64>> {
        let shards = self.statuses(id, limit).await?.map_err(Error::Failed)?;
        Ok(shards.iter().filter_map(|shard| shard.applied).collect())
    }

    fn reports_log_start(&self) -> bool {
        true
    }
}

fn translate(status: Status, names: &BTreeMap<String, &NodeId>) -> ServerStatus {
    // With lazy loading, the pages that the log needed were loaded during replay, and count toward that phase.
    let loaded_bytes = if status.recovery.loads_later {
        0
    } else {
        status.recovery.loaded_bytes
    };
    let node = |server: String| names.get(&server).map_or(server, ToString::to_string);
    let counts = [
        ("checkpoint_index", status.recovery.checkpoint_index),
        ("replayed_entries", status.recovery.replayed_entries),
        ("loaded_bytes", loaded_bytes),
        ("torn_bytes", status.recovery.torn_bytes),
    ];
    // Only the server that is archiving knows the archive's progress.
    let is_archiving = ["opening", "archiving", "failing", "stopped"];
    let is_archiving = is_archiving.contains(&status.archive.state.as_str());
    ServerStatus {
        role: match status.role.as_str() {
            "pre-candidate" => "candidate".into(),
            _ => status.role,
        },
        term: status.term,
        leader: status.leader.map(node),
        commit: Some(status.commit),
        applied: Some(status.applied),
        first_index: Some(status.first_index),
        last_index: Some(status.last_index),
        checkpoint_index: Some(status.checkpoint.index),
        snapshots_installed: Some(status.install.installed),
        snapshots_installed_total: Some(status.install.installed_total),
        snapshots_installed_delta: status.install.installed_delta,
        snapshot_bytes_received: status.install.bytes_received,
        snapshot_last_bytes: status.install.last_bytes,
        snapshot_last_full_bytes: status.install.last_full_bytes,
        snapshot_last_base: status.install.last_base,
        snapshot_bytes_sent: status.install.bytes_sent,
        snapshot_bytes_resent: status.install.bytes_resent,
        checkpoint_chain: status.checkpoint.chain.len() as u64,
        checkpoint_chain_bytes: status.checkpoint.chain_bytes,
        checkpoint_last_ms: status.checkpoint.last_duration_ms,
        checkpoints_written: Some(status.checkpoint.written),
        checkpoint_bytes_written: status.checkpoint.bytes_written,
        checkpoint_bytes_changed: status.checkpoint.bytes_changed,
        checkpoint_longest_pause_us: status.checkpoint.longest_pause_us,
        voters: status.members.voters.into_iter().map(node).collect(),
        learners: status.members.learners.into_iter().map(node).collect(),
        recovery_ms: status.recovery.phases_ms,
        recovery_counts: counts.map(|(name, count)| (name.to_owned(), count)).into(),
        archive_index: is_archiving.then_some(status.archive.index),
        archive_lag_ms: is_archiving.then_some(status.archive.lag_ms),
        uptime_ms: status.uptime_ms,
    }
}

/// Returns why the cluster is not serving, or `None` if all servers follow the same leader and it has committed an
/// entry.
pub(super) fn why_not_ready(responses: &[(NodeId, ShardStatuses)], shard: usize) -> Option<String> {
    let mut leader: Option<(&NodeId, &str)> = None;
    for (node, response) in responses {
        let status = match shard_status(response, shard) {
            Ok(status) => status,
            Err(error) => return Some(format!("{node}: {error}")),
        };
        match (status.leader.as_deref(), leader) {
            (None, _) => return Some(format!("{node} is a {} and has no leader", status.role)),
            (Some(node_leader), Some((other, other_leader))) if node_leader != other_leader => {
                return Some(format!(
                    "{node} follows {node_leader}, but {other} follows {other_leader}"
                ));
            }
            (Some(node_leader), _) => leader = Some((node, node_leader)),
        }
    }
    let (_, leader) = leader?;
    let status = responses
        .iter()
        .find(|(node, _)| node.as_str() == leader)
        .and_then(|(_, response)| shard_status(response, shard).ok());
    match status {
        Some(status) if status.role != "leader" => Some(format!(
            "all servers follow {leader}, but its role is {}",
            status.role
        )),
        Some(status) if status.commit == Some(0) => {
            Some(format!("{leader} is the leader but has committed nothing"))
        }
        Some(_) => None,
        None => Some(format!("all servers follow {leader}, which is not a node")),
    }
}
