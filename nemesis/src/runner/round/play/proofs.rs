//! The step `situation`: proves that the cluster is in a state that the scenario meant to reach.
//!
//! A proof uses the servers' status where that reports enough, and the clients' results where it does not. A situation
//! without a proof is simply not counted.

use super::{Play, Played, listed};
use crate::cluster::links::Link;
use crate::cluster::snapshots::SnapshotCounter;
use crate::explore::Situation;
use crate::explore::pace::ASSUMED_TIME;
use crate::planning::overlap::stops_servers;
use crate::runner::injection::Injection;
use crate::scenario::RequestKind;
use crate::scenario::format::counted;
use crate::scenario::step::{self, Names, Proof};
use crate::{Context, View};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use systems::ServerStatus;
use testbed::{NodeId, Process};

/// What an episode has observed. Times are nanoseconds since the start of the run.
pub(super) struct Evidence {
    /// The cluster and its processes when the episode began.
    pub before: View,
    processes: BTreeMap<NodeId, Process>,
    pub reports_roles: bool,
    pub highest_term: u64,
    /// The leaders that steps have seen, with their terms. The first led when the episode began.
    leaders: Vec<(NodeId, u64)>,
    /// When a fault last killed, paused or isolated each node.
    away_since: BTreeMap<NodeId, u64>,
    /// The requests that `send` and `fill` have sent to each node.
    reads_sent: BTreeMap<NodeId, u64>,
    writes_sent: BTreeMap<NodeId, u64>,
    /// The length of each tail that was proved, as in `14 unreplicated entries`.
    tails: BTreeMap<NodeId, String>,
    /// The link of each `hold-requests` by its label, and when it held its requests.
    held: BTreeMap<String, (Link, u64)>,
}

impl Evidence {
    pub fn new(ctx: &Context, view: &View) -> Self {
        let processes = view
            .nodes()
            .into_iter()
            .filter_map(|node| ctx.process(&node));
        let leader = view
            .leader()
            .map(|leader| (leader.clone(), view.highest_term()));
        Self {
            before: view.clone(),
            processes: processes
                .map(|process| (process.node.clone(), process))
                .collect(),
            reports_roles: view.reports_roles(),
            highest_term: view.highest_term(),
            leaders: Vec::from_iter(leader),
            away_since: BTreeMap::new(),
            reads_sent: BTreeMap::new(),
            writes_sent: BTreeMap::new(),
            tails: BTreeMap::new(),
            held: BTreeMap::new(),
        }
    }

    pub fn observe(&mut self, view: &View) {
        self.highest_term = self.highest_term.max(view.highest_term());
    }

    pub fn record_fault(&mut self, injection: &Injection, time: u64) {
        if stops_servers(injection.fault.kind) || !injection.target.cuts.is_empty() {
            for node in &injection.target.nodes {
                self.away_since.insert(node.clone(), time);
            }
        }
    }

    pub fn record_sent(&mut self, nodes: &[NodeId], kind: RequestKind, count: u64) {
        let sent = match kind {
            RequestKind::Read => &mut self.reads_sent,
            RequestKind::Write | RequestKind::Append => &mut self.writes_sent,
        };
        if let [node] = nodes {
            *sent.entry(node.clone()).or_default() += count;
        }
    }

    pub fn record_held(&mut self, label: &str, link: Link, time: u64) {
        self.held.insert(label.to_owned(), (link, time));
    }

    pub fn has_held_requests(&self) -> bool {
        !self.held.is_empty()
    }

    pub fn record_leader(&mut self, leader: &NodeId, view: &View) {
        let term = view.status(leader).map_or(0, |status| status.term);
        self.leaders.push((leader.clone(), term));
    }

    pub fn has_seen_election(&self) -> bool {
        self.leaders.len() > 1
    }

    /// Returns the last term in which a step has seen this node lead, if terms are reported.
    pub fn term_led_by(&self, node: &NodeId) -> Option<u64> {
        let (_, term) = self.leaders.iter().rfind(|(leader, _)| leader == node)?;
        Some(*term).filter(|term| *term > 0)
    }

    /// Returns false for a deposed leader that still reports its old term.
    pub fn is_new_leader(&self, node: &NodeId, status: &ServerStatus) -> bool {
        let has_successor = self.leaders.last().is_some_and(|(last, _)| last != node);
        !has_successor || self.term_led_by(node) != Some(status.term)
    }
}

impl Play<'_, '_, '_> {
    pub(super) async fn prove(&mut self, step: &step::Situation) -> Played {
        let proof = match &step.proof {
            Proof::SoleCopy { on, missing_on } => {
                let (witness, stale) = (self.server(on).await?, self.servers(missing_on).await?);
                self.sole_copy(&witness, &stale)
            }
            Proof::LongerTail { on, than } => self.tail(on, than, Ordering::Greater).await?,
            Proof::ShorterTail { on, than } => self.tail(on, than, Ordering::Less).await?,
            Proof::OverwrittenByEntries(server) => self.overwritten(server, false).await?,
            Proof::OverwrittenBySnapshot(server) => self.overwritten(server, true).await?,
            Proof::InstalledSnapshot(server) => {
                let node = self.server(server).await?;
                let installed = match self.installed_snapshots(&node).await {
                    None => self.logged_snapshots(&node).await,
                    counted => counted,
                };
                let installed = installed.filter(|count| *count > 0);
                if let Some(count) = installed {
                    self.record_installations(&node, count);
                }
                installed.map(|count| format!("{node} installed {}", counted(count, "snapshot")))
            }
            Proof::Deposed(server) => {
                let node = self.server(server).await?;
                self.deposed(&node).await
            }
            Proof::DeliveredLate(label) => self.delivered_late(label),
            Proof::SameTerm { leader, candidate } => {
                let (leader, candidates) =
                    (self.server(leader).await?, self.servers(candidate).await?);
                self.same_term(&leader, &candidates)
            }
            Proof::LedInTurn(servers) => self.led_in_turn(servers).await?,
        };
        if let Some(proof) = proof {
            tracing::info!(situation = step.name, proof, "a situation is reached");
            let name = step.name.clone();
            self.round
                .episode
                .lock()
                .situations
                .push(Situation { name, proof });
        }
        Ok(())
    }

    pub(super) async fn status(&self, node: &NodeId) -> Option<ServerStatus> {
        if self.is_silenced(node) {
            return None;
        }
        self.round.run.ctx.status(node, ASSUMED_TIME).await.ok()
    }

    /// Returns the number of acknowledged writes that began after all of these nodes had gone away.
    fn writes_without(&self, nodes: &[NodeId]) -> Option<u64> {
        let times = nodes.iter().map(|node| self.evidence.away_since.get(node));
        let since = Option::<Vec<_>>::from_iter(times)?.into_iter().max()?;
        Some(self.round.load.writes_since(*since)).filter(|writes| *writes > 0)
    }

    fn sole_copy(&self, witness: &NodeId, stale: &[NodeId]) -> Option<String> {
        let writes = counted(self.writes_without(stale)?, "acknowledged write");
        let mut others = self.order.iter().filter(|node| *node != witness);
        others
            .all(|node| self.is_down(node))
            .then(|| format!("{witness} alone held {writes}"))
    }

    async fn tail(&mut self, on: &Names, than: &Names, wanted: Ordering) -> Played<Option<String>> {
        let (old, new) = (self.server(on).await?, self.server(than).await?);
        let (old_status, new_status) = tokio::join!(self.status(&old), self.status(&new));
        // A store whose log is only estimated may give its commit index as the end of it, as etcd does.
        let monitor = self.round.run.ctx.system.monitor();
        let is_estimated = monitor.is_some_and(|monitor| monitor.retained_entries().is_some());
        let indexes = |status: Option<ServerStatus>| {
            let status = status.filter(|_| !is_estimated)?;
            status.commit.or(status.applied).zip(status.last_index)
        };
        let (length, order, successor) = match (indexes(old_status), indexes(new_status)) {
            (Some((commit, last)), Some((_, new_last))) if last > commit => (
                counted(last - commit, "unreplicated entry"),
                last.cmp(&new_last),
                format!("its log ended at {last}, and that of {new} at {new_last}"),
            ),
            (Some(_), Some(_)) => return Ok(None),
            _ => {
                let sent = self
                    .evidence
                    .writes_sent
                    .get(&old)
                    .copied()
                    .filter(|sent| *sent > 0);
                let Some((sent, newer)) = sent.zip(self.writes_without(std::slice::from_ref(&old)))
                else {
                    return Ok(None);
                };
                let successor = format!("{new} acknowledged {}", counted(newer, "other"));
                (
                    counted(sent, "unreplicated write"),
                    sent.cmp(&newer),
                    successor,
                )
            }
        };
        let proof = format!("{old} had {length}; {successor}");
        self.evidence.tails.insert(old, length);
        Ok((order == wanted).then_some(proof))
    }

    async fn overwritten(&mut self, server: &Names, by_snapshot: bool) -> Played<Option<String>> {
        let node = self.server(server).await?;
        let has_stepped_down = self
            .status(&node)
            .await
            .is_some_and(|status| status.role != "leader");
        let mut away = self.order.clone();
        away.retain(|other| self.is_down(other));
        // While a minority is down, every acknowledged write needs this node, and follows the new leader's entries.
        let is_in_quorum =
            away.len() == (self.order.len() - 1) / 2 && self.writes_without(&away).is_some();
        let has_installed = self
            .installed_snapshots(&node)
            .await
            .is_some_and(|count| count > 0);
        let Some(tail) = self.evidence.tails.get(&node) else {
            return Ok(None);
        };
        let means = if by_snapshot { " by a snapshot" } else { "" };
        let holds = has_stepped_down && is_in_quorum && has_installed == by_snapshot;
        Ok(holds.then(|| format!("{node} had {tail}, which its successor overwrote{means}")))
    }

    /// Returns how many snapshots a server has installed since the episode began, if it counts them.
    pub(super) async fn installed_snapshots(&self, node: &NodeId) -> Option<u64> {
        let status = self.status(node).await?;
        status
            .snapshots_installed
            .or(status.snapshots_installed_total)?;
        let mut before = self.evidence.before.status(node)?.clone();
        let (first, current) = (
            self.evidence.processes.get(node),
            self.round.run.ctx.process(node),
        );
        // A restart resets the counter, so the counts of the processes that have crashed since are added.
        let count_before = |process| {
            before
                .snapshots_installed
                .filter(|_| process == first)
                .unwrap_or(0)
        };
        let installations = self.round.installations.lock();
        let crashed = (installations.iter())
            .filter(|(process, _)| process.node == *node && Some(process) != current.as_ref());
        let earlier =
            crashed.map(|(process, count)| count.saturating_sub(count_before(Some(process))));
        let earlier = earlier.sum::<u64>() * u64::from(status.snapshots_installed_total.is_none());
        before.snapshots_installed = Some(count_before(current.as_ref()));
        Some(earlier + SnapshotCounter::new(&before).observe(&status))
    }

    /// Like [`Self::installed_snapshots`], from the log of a server that has caught up. It counts at most one.
    pub(super) async fn logged_snapshots(&self, node: &NodeId) -> Option<u64> {
        let witness = self
            .catch_ups
            .witness
            .as_ref()
            .filter(|witness| witness.follower == *node)?;
        witness.installed_count().await
    }

    async fn deposed(&self, node: &NodeId) -> Option<String> {
        let (successor, _) = self
            .evidence
            .leaders
            .last()
            .filter(|(last, _)| last != node)?;
        let writes = counted(self.writes_without(std::slice::from_ref(node))?, "write");
        let sent = |sent: &BTreeMap<NodeId, u64>| sent.get(node).copied().unwrap_or(0);
        let requests = sent(&self.evidence.reads_sent) + sent(&self.evidence.writes_sent);
        let still_leads = self.status(node).await?.role == "leader";
        (still_leads && requests > 0).then(|| {
            let requests = counted(requests, "request");
            format!("{node} got {requests} and still reported being the leader, after {successor} had acknowledged {writes}")
        })
    }

    fn delivered_late(&self, label: &str) -> Option<String> {
        let (link, since) = self.evidence.held.get(label)?;
        let network = self.round.run.ctx.env.network()?;
        let bytes = network.held_requests(&link.from, &link.to).delivered_bytes;
        let writes = self.round.load.writes_since(*since);
        (bytes > 0 && writes > 0).then(|| {
            let (bytes, writes) = (counted(bytes, "byte"), counted(writes, "newer write"));
            format!(
                "{bytes} from {} reached {} after {writes} had been acknowledged",
                link.from, link.to
            )
        })
    }

    fn same_term(&self, leader: &NodeId, candidates: &[NodeId]) -> Option<String> {
        let term = self.evidence.term_led_by(leader)?;
        candidates.iter().find_map(|candidate| {
            let own_term = self.view.status(candidate)?.term;
            let verb = match term.checked_sub(own_term)? {
                0 => "campaigned in",
                1 => "was about to campaign in",
                _ => return None,
            };
            Some(format!(
                "{candidate} {verb} term {term}, which {leader} had won"
            ))
        })
    }

    async fn led_in_turn(&mut self, servers: &Names) -> Played<Option<String>> {
        let mut nodes = Vec::new();
        for name in &servers.0 {
            nodes.push(self.server(&Names::one(name)).await?);
        }
        let leaders = Vec::from_iter(
            self.evidence
                .leaders
                .iter()
                .map(|(leader, _)| leader.clone()),
        );
        Ok(nodes
            .split_last()
            .filter(|_| leaders.ends_with(&nodes))
            .map(|(last, earlier)| format!("{} led in turn, and then {last}", listed(earlier))))
    }
}
