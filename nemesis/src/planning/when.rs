//! The conditions that a fault can wait for, which are evaluated on the servers' statuses and logs.

use crate::cluster::snapshots::installed;
use crate::planning::scheduled::outside;
use crate::{Context, Target, View};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use systems::ServerStatus;
use testbed::NodeId;
use text::units::field;

const DEFAULT_TIMEOUT_MS: u64 = 30_000;
/// Maximum time that a replay waits for each cluster state of the original run.
const REPLAY_TIMEOUT_MS: u64 = 2_000;
/// Minimum lag in entries that a replay waits for. A follower with less is merely busy.
const MIN_REPLAY_LAG: u64 = 100;
/// Maximum number of bytes read from one log per poll.
const MAX_LOG_BYTES: u64 = 1 << 20;

/// The condition that triggers a fault. All fields that are set must hold at the same time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct When {
    /// A server has reached the crash point with this name. It cannot be combined with a state of the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The nodes on which that point is armed, if they are not the fault's target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on: Option<Target>,
    /// How often a node passes that point before the fault is injected there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skip: Option<u64>,
    /// A server has logged this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<String>,
    /// A follower has received this percentage of the leader's snapshot, and has not installed it yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(alias = "image_percent")]
    pub snapshot_percent: Option<u64>,
    /// A server has at least this many committed entries left to apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behind: Option<u64>,
    /// An election has begun.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub election: bool,
    /// The log is committed up to this index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub committed: Option<u64>,
    /// Maximum time to wait for the condition.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "field::optional_millis")]
    pub within_ms: Option<u64>,
    /// Whether the fault is injected anyway after the timeout, instead of failing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

/// The node that satisfies a condition and a description of what was observed, or the reason why the condition does not
/// hold.
pub(crate) type Observation = Result<(NodeId, String), String>;

impl When {
    /// Returns whether the condition may no longer hold once the cluster is healthy.
    pub(crate) fn is_transient(&self) -> bool {
        self.election || self.log.is_some() || self.snapshot_percent.or(self.behind).is_some()
    }

    /// Returns whether the condition is about the servers' statuses or logs.
    pub(crate) fn awaits_state(&self) -> bool {
        self.is_transient() || self.committed.is_some()
    }

    pub(crate) fn within(&self) -> Duration {
        Duration::from_millis(self.within_ms.unwrap_or(DEFAULT_TIMEOUT_MS))
    }

    pub(crate) fn why_not(&self) -> Option<String> {
        if !self.awaits_state() {
            return Some(
                "`when` needs one of log, snapshot_percent, behind, election, committed, file"
                    .into(),
            );
        }
        (self.log.as_deref() == Some(""))
            .then(|| "when.log: the text is empty".to_owned())
            .or(outside(
                "when.snapshot_percent",
                self.snapshot_percent,
                1,
                99,
            ))
            .or(self.validate_timeout())
    }

    pub(crate) fn validate_timeout(&self) -> Option<String> {
        outside("when.within_ms", self.within_ms, 1, 3_600_000)
    }

    /// Returns a condition that makes a replay wait for the cluster state in `view`. `disturbed` is whether other
    /// faults are active.
    pub(crate) fn like(view: &View, disturbed: bool) -> Option<Self> {
        let mut watcher = ConditionWatcher::default();
        watcher.record_statuses(view);
        let behind = watcher.max_lag().map(|(entries, _)| entries);
        let when = Self {
            committed: watcher.committed().map(|(index, _)| index),
            election: disturbed && view.leader().is_none() && watcher.election(view).is_ok(),
            behind: behind.filter(|entries| disturbed && *entries >= MIN_REPLAY_LAG),
            within_ms: Some(REPLAY_TIMEOUT_MS),
            optional: true,
            ..Self::default()
        };
        when.why_not().is_none().then_some(when)
    }
}

/// Evaluates a condition, and keeps the state that this needs between polls.
#[derive(Default)]
pub(crate) struct ConditionWatcher {
    /// The last status of each server. It is kept because a server that is down also falls behind.
    last_statuses: BTreeMap<NodeId, ServerStatus>,
    /// The highest term at the first poll.
    term: Option<u64>,
    /// Snapshot bytes that each server had received before its current transfer.
    received_before_transfer: BTreeMap<NodeId, u64>,
    /// The offset up to which each log has been searched.
    logs: Vec<(NodeId, PathBuf, u64)>,
    logged: Option<(NodeId, String)>,
}

impl ConditionWatcher {
    /// Starts watching. Lines that are already in the logs are ignored.
    pub async fn begin(ctx: &Context, when: &When, before: &View) -> Self {
        let mut watcher = Self::default();
        watcher.record_statuses(before);
        if let (Some(_), Some(servers)) = (&when.log, ctx.system.servers()) {
            for node in ctx.env.nodes() {
                for log in servers.processes().logs(node.id()) {
                    let length = node.bytes(&log).await.unwrap_or(0);
                    watcher.logs.push((node.id().clone(), log, length));
                }
            }
        }
        watcher
    }

    pub async fn poll(&mut self, ctx: &Context, when: &When, view: &View) -> Observation {
        if let (Some(text), None) = (&when.log, &self.logged) {
            self.logged = self.search(ctx, text).await;
        }
        self.evaluate(when, view)
    }

    fn evaluate(&mut self, when: &When, view: &View) -> Observation {
        self.record_statuses(view);
        self.term = self
            .term
            .or(view.responses().map(|(_, status)| status.term).max());
        let at_least = |threshold: u64, found: Option<(u64, &NodeId)>, what: &str| match found {
            Some((count, node)) if count >= threshold => {
                Ok((node.clone(), format!("{node} has {count} {what}")))
            }
            Some((count, node)) => Err(format!("{node} has {count} {what}, not {threshold}")),
            None => Err(format!("no server reports {what}")),
        };
        let observations = [
            when.log.as_ref().map(|text| {
                self.logged
                    .clone()
                    .ok_or_else(|| format!("no server has logged `{text}`"))
            }),
            when.snapshot_percent.map(|threshold| {
                at_least(
                    threshold,
                    self.snapshot_percent(view),
                    "percent of a snapshot",
                )
            }),
            when.behind
                .map(|threshold| at_least(threshold, self.max_lag(), "entries to catch up on")),
            when.election.then(|| self.election(view)),
            when.committed
                .map(|threshold| at_least(threshold, self.committed(), "committed entries")),
        ];
        let combine = |first: Observation, second: Observation| {
            let (node, description) = first?;
            Ok((node, format!("{description}; {}", second?.1)))
        };
        observations
            .into_iter()
            .flatten()
            .reduce(combine)
            .unwrap_or_else(|| Err("no condition is given".into()))
    }

    fn record_statuses(&mut self, view: &View) {
        for (node, current) in view.responses() {
            let bytes = current.snapshot_bytes_received;
            let bytes_before = match self.last_statuses.insert(node.clone(), current.clone()) {
                Some(previous) if installed(&previous) != installed(current) => bytes,
                // The server has restarted, which reset its counter.
                Some(previous) if bytes < previous.snapshot_bytes_received => 0,
                Some(_) => continue,
                None => bytes,
            };
            self.received_before_transfer
                .insert(node.clone(), bytes_before);
        }
    }

    fn committed(&self) -> Option<(u64, &NodeId)> {
        self.last_statuses
            .iter()
            .filter_map(|(node, status)| Some((status.commit?, node)))
            .max()
    }

    fn max_lag(&self) -> Option<(u64, &NodeId)> {
        let (commit, _) = self.committed()?;
        self.last_statuses
            .iter()
            .filter_map(|(node, status)| {
                Some((
                    commit.saturating_sub(status.applied.or(status.commit)?),
                    node,
                ))
            })
            .max()
    }

    fn snapshot_percent<'v>(&self, view: &'v View) -> Option<(u64, &'v NodeId)> {
        let snapshot_bytes = view.status(view.leader()?)?.checkpoint_chain_bytes;
        let percentages = view.responses().filter_map(|(node, status)| {
            let bytes = status
                .snapshot_bytes_received
                .saturating_sub(*self.received_before_transfer.get(node)?);
            Some(((bytes * 100).checked_div(snapshot_bytes)?, node))
        });
        percentages.max()
    }

    /// Looks for an election. One that completes between two polls is detected by its term.
    fn election(&self, view: &View) -> Observation {
        let signs = view.responses().filter_map(|(node, status)| {
            let is_new = self.term.is_some_and(|term| status.term > term);
            let (rank, sign) = match status.role.as_str() {
                role if role.ends_with("candidate") => (0, "is a candidate"),
                "leader" if is_new => (1, "has just been elected"),
                _ if is_new => (2, "is in a new term"),
                "follower" if status.leader.is_none() && view.leader().is_none() => {
                    (3, "knows no leader")
                }
                _ => return None,
            };
            Some((rank, node, sign))
        });
        let (_, node, sign) = signs
            .min()
            .ok_or_else(|| format!("no election was seen: {}", view.summary()))?;
        Ok((node.clone(), format!("{node} {sign}")))
    }

    async fn search(&mut self, ctx: &Context, text: &str) -> Option<(NodeId, String)> {
        for (node, log, offset) in &mut self.logs {
            let Ok(new) = ctx
                .node(node)
                .ok()?
                .read(log, Some(*offset), MAX_LOG_BYTES)
                .await
            else {
                continue;
            };
            if let Some(line) = String::from_utf8_lossy(&new)
                .lines()
                .find(|line| line.contains(text))
            {
                return Some((
                    node.clone(),
                    format!("{node} has logged: {}", text::shown::abbreviate(line, 200)),
                ));
            }
            // Search the tail again, because the text may be only partly written.
            *offset += new.len().saturating_sub(text.len()) as u64;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::view::tests::led_by;

    #[test]
    fn only_the_snapshot_in_transfer_counts() {
        let when = When {
            snapshot_percent: Some(50),
            ..When::default()
        };
        let (mut watcher, mut view) = (ConditionWatcher::default(), led_by(3, Some(1)));
        view.status_mut(1).checkpoint_chain_bytes = 1_000;
        for (installed_count, bytes, holds) in [
            (1, 900, false),
            (1, 1_399, false),
            (1, 1_400, true),
            (2, 1_900, false),
            (2, 600, true),
        ] {
            view.status_mut(3).snapshots_installed_total = Some(installed_count);
            view.status_mut(3).snapshot_bytes_received = bytes;
            assert_eq!(watcher.evaluate(&when, &view).is_ok(), holds, "{bytes}");
        }
    }

    #[test]
    fn all_states_must_hold_and_the_first_names_the_node() {
        let when = When {
            election: true,
            committed: Some(11),
            ..When::default()
        };
        let (mut watcher, mut view) = (ConditionWatcher::default(), led_by(3, Some(1)));
        assert!(
            watcher
                .evaluate(&when, &view)
                .unwrap_err()
                .starts_with("no election")
        );
        view.status_mut(2).role = "candidate".into();
        assert!(
            watcher
                .evaluate(&when, &view)
                .unwrap_err()
                .ends_with("not 11")
        );
        view.status_mut(1).commit = Some(11);
        assert_eq!(watcher.evaluate(&when, &view).unwrap().0.as_str(), "n2");
    }
}
