//! States of a cluster that a fault can wait for, seen in what servers say of themselves and in their logs.

use crate::details::outside;
use crate::snapshots::installed;
use crate::{Context, View};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use systems::ServerStatus;
use testbed::NodeId;

const WITHIN_MS: u64 = 30_000;
/// A replay waits so long for each state of the run that it repeats.
const REPLAY_WITHIN_MS: u64 = 2_000;
/// A follower that lacks fewer entries is merely busy.
const NOTABLY_BEHIND: u64 = 100;
/// Of one log at one look.
const LOG_BYTES: u64 = 1 << 20;

/// All that is given must hold at once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct When {
    /// A server has logged this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<String>,
    /// A follower has received so much of the leader's checkpoint, and has not installed it yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_percent: Option<u64>,
    /// A server has so many of the committed entries still to apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behind: Option<u64>,
    /// An election has begun.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub election: bool,
    /// The log is committed up to this index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub committed: Option<u64>,
    /// How long it is waited for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within_ms: Option<u64>,
    /// Whether the fault hits all the same after that time, instead of failing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

/// On which node a state was seen and what was seen there, or what is missing.
pub(crate) type Sighting = Result<(NodeId, String), String>;

impl When {
    /// Whether it may be over by the time that the cluster is whole.
    pub(crate) fn is_transient(&self) -> bool {
        self.election || self.log.is_some() || self.image_percent.or(self.behind).is_some()
    }

    pub(crate) fn within(&self) -> Duration {
        Duration::from_millis(self.within_ms.unwrap_or(WITHIN_MS))
    }

    pub(crate) fn why_not(&self) -> Option<String> {
        if !self.is_transient() && self.committed.is_none() {
            return Some(
                "`when` needs one of log, image_percent, behind, election, committed, file".into(),
            );
        }
        (self.log.as_deref() == Some(""))
            .then(|| "when.log: the text is empty".to_owned())
            .or(outside("when.image_percent", self.image_percent, 1, 99))
            .or(self.wrong_timeout())
    }

    pub(crate) fn wrong_timeout(&self) -> Option<String> {
        outside("when.within_ms", self.within_ms, 1, 3_600_000)
    }

    /// What a replay waits for to find the cluster as it is now. `disturbed`: other faults are in force.
    pub(crate) fn like(view: &View, disturbed: bool) -> Option<Self> {
        let mut watch = Watch::default();
        watch.note(view);
        let behind = watch.most_behind().map(|(entries, _)| entries);
        let when = Self {
            committed: watch.committed().map(|(index, _)| index),
            election: disturbed && view.leader().is_none() && watch.election(view).is_ok(),
            behind: behind.filter(|entries| disturbed && *entries >= NOTABLY_BEHIND),
            within_ms: Some(REPLAY_WITHIN_MS),
            optional: true,
            ..Self::default()
        };
        when.why_not().is_none().then_some(when)
    }
}

/// Remembers what it takes to tell a state from one look to the next.
#[derive(Default)]
pub(crate) struct Watch {
    /// The last words of each server: one that is down falls behind, too.
    known: BTreeMap<NodeId, ServerStatus>,
    /// The highest at the first look.
    term: Option<u64>,
    /// Bytes of images that each had received before the one that it gets now.
    received: BTreeMap<NodeId, u64>,
    /// Up to where each log was searched.
    logs: Vec<(NodeId, PathBuf, u64)>,
    logged: Option<(NodeId, String)>,
}

impl Watch {
    /// Lines that are in the logs by now don't count.
    pub async fn begin(ctx: &Context, when: &When, before: &View) -> Self {
        let mut watch = Self::default();
        watch.note(before);
        if let (Some(_), Some(servers)) = (&when.log, ctx.system.servers()) {
            for node in ctx.env.nodes() {
                for log in servers.processes().logs(node.id()) {
                    let length = node.bytes(&log).await.unwrap_or(0);
                    watch.logs.push((node.id().clone(), log, length));
                }
            }
        }
        watch
    }

    pub async fn look(&mut self, ctx: &Context, when: &When, view: &View) -> Sighting {
        if let (Some(text), None) = (&when.log, &self.logged) {
            self.logged = self.search(ctx, text).await;
        }
        self.judge(when, view)
    }

    fn judge(&mut self, when: &When, view: &View) -> Sighting {
        self.note(view);
        self.term = self
            .term
            .or(view.answers().map(|(_, status)| status.term).max());
        let at_least = |least: u64, found: Option<(u64, &NodeId)>, what: &str| match found {
            Some((count, node)) if count >= least => {
                Ok((node.clone(), format!("{node} has {count} {what}")))
            }
            Some((count, node)) => Err(format!("{node} has {count} {what}, not {least}")),
            None => Err(format!("no server tells of {what}")),
        };
        let sightings = [
            when.log.as_ref().map(|text| {
                self.logged
                    .clone()
                    .ok_or_else(|| format!("no server has logged `{text}`"))
            }),
            when.image_percent
                .map(|least| at_least(least, self.image(view), "percent of an image")),
            when.behind
                .map(|least| at_least(least, self.most_behind(), "entries to catch up on")),
            when.election.then(|| self.election(view)),
            when.committed
                .map(|least| at_least(least, self.committed(), "committed entries")),
        ];
        let both = |first: Sighting, second: Sighting| {
            let (node, seen) = first?;
            Ok((node, format!("{seen}; {}", second?.1)))
        };
        sightings
            .into_iter()
            .flatten()
            .reduce(both)
            .unwrap_or_else(|| Err("no state is named".into()))
    }

    fn note(&mut self, view: &View) {
        for (node, now) in view.answers() {
            let bytes = now.snapshot_bytes_received;
            let earlier = match self.known.insert(node.clone(), now.clone()) {
                Some(was) if installed(&was) != installed(now) => bytes,
                // It was started anew, and counts from there.
                Some(was) if bytes < was.snapshot_bytes_received => 0,
                Some(_) => continue,
                None => bytes,
            };
            self.received.insert(node.clone(), earlier);
        }
    }

    fn committed(&self) -> Option<(u64, &NodeId)> {
        self.known
            .iter()
            .filter_map(|(node, status)| Some((status.commit?, node)))
            .max()
    }

    fn most_behind(&self) -> Option<(u64, &NodeId)> {
        let (commit, _) = self.committed()?;
        self.known
            .iter()
            .filter_map(|(node, status)| {
                Some((
                    commit.saturating_sub(status.applied.or(status.commit)?),
                    node,
                ))
            })
            .max()
    }

    fn image<'v>(&self, view: &'v View) -> Option<(u64, &'v NodeId)> {
        let whole = view.status(view.leader()?)?.checkpoint_chain_bytes;
        let parts = view.answers().filter_map(|(node, status)| {
            let bytes = status
                .snapshot_bytes_received
                .saturating_sub(*self.received.get(node)?);
            Some(((bytes * 100).checked_div(whole)?, node))
        });
        parts.max()
    }

    /// A quick election is over between two looks, and is known by its term.
    fn election(&self, view: &View) -> Sighting {
        let signs = view.answers().filter_map(|(node, status)| {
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
        for (node, log, searched) in &mut self.logs {
            let Ok(new) = ctx
                .node(node)
                .ok()?
                .read(log, Some(*searched), LOG_BYTES)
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
                    format!("{node} has logged: {}", text::shown::short(line, 200)),
                ));
            }
            // The text may be half written.
            *searched += new.len().saturating_sub(text.len()) as u64;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::tests::led_by;

    #[test]
    fn only_the_image_that_is_under_way_counts() {
        let when = When {
            image_percent: Some(50),
            ..When::default()
        };
        let (mut watch, mut view) = (Watch::default(), led_by(3, Some(1)));
        view.of_node(1).checkpoint_chain_bytes = 1_000;
        for (images, bytes, holds) in [
            (1, 900, false),
            (1, 1_399, false),
            (1, 1_400, true),
            (2, 1_900, false),
            (2, 600, true),
        ] {
            view.of_node(3).snapshots_installed_total = Some(images);
            view.of_node(3).snapshot_bytes_received = bytes;
            assert_eq!(watch.judge(&when, &view).is_ok(), holds, "{bytes}");
        }
    }

    #[test]
    fn all_states_must_hold_and_the_first_names_the_node() {
        let when = When {
            election: true,
            committed: Some(11),
            ..When::default()
        };
        let (mut watch, mut view) = (Watch::default(), led_by(3, Some(1)));
        assert!(
            watch
                .judge(&when, &view)
                .unwrap_err()
                .starts_with("no election")
        );
        view.of_node(2).role = "candidate".into();
        assert!(watch.judge(&when, &view).unwrap_err().ends_with("not 11"));
        view.of_node(1).commit = Some(11);
        assert_eq!(watch.judge(&when, &view).unwrap().0.as_str(), "n2");
    }
}
