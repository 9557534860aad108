//! The step `wait`. Each condition uses what the status reports, and falls back on time where it reports too little.

use super::{DEAD_SERVER, Halt, Play, Played, listed};
use crate::FaultKind;
use crate::cluster::catch_up::highest_index;
use crate::explore::MAX_ATTEMPTS;
use crate::explore::pace::{
    ASSUMED_TIME, MAX_ABSENCE, POLL_INTERVAL, SLOW_POLL_INTERVAL, SNAPSHOT_TIME, poll_pause,
};
use crate::faults::lag::FillerAmount;
use crate::faults::lag::compaction::have_discarded;
use crate::faults::lag::compaction::take_snapshots;
use crate::runner::{SETTLE_POLL_INTERVAL, stopped};
use crate::scenario::load::Demand;
use crate::scenario::step::{Fault, Names, RestartShortcut, Wait};
use std::time::Duration;
use systems::Restart;
use testbed::NodeId;
use tokio::time::Instant;

/// Entries that a follower may have received beyond what was committed when it left.
const ENTRIES_IN_FLIGHT: u64 = 10;

impl Play<'_, '_, '_> {
    pub(super) async fn wait(&mut self, wait: &mut Wait) -> Played {
        if !matches!(wait, Wait::Ms(_) | Wait::Compaction { .. }) {
            self.needs_scenario();
        }
        match wait {
            Wait::Ms(ms) => self.sleep(Duration::from_millis(*ms)).await,
            Wait::Leader { among, name } => {
                let among = self.servers(among).await?;
                let leader = self.await_leader(&among).await?;
                self.names
                    .extend(name.clone().map(|name| (name, vec![leader])));
                Ok(())
            }
            Wait::Campaign { by, against } => {
                let against = self.servers(against).await?;
                let term = against
                    .first()
                    .and_then(|leader| self.evidence.term_led_by(leader));
                let term = term.unwrap_or(self.evidence.highest_term + 1);
                let candidates = self.servers(by).await?;
                self.await_campaign(&candidates, term).await
            }
            Wait::Response(servers) => {
                let nodes = self.servers(servers).await?;
                self.await_responses(&nodes).await
            }
            Wait::Commit(server) => {
                let node = self.server(server).await?;
                self.await_commit(&node).await
            }
            Wait::Compaction {
                on,
                blind_ms,
                restart,
            } => {
                let nodes = self.servers(on).await?;
                if *restart == Some(RestartShortcut::IfFaster) {
                    *restart = self.is_restart_faster().then_some(RestartShortcut::Always);
                }
                let absence = self.round.explorer.state().pace.absence();
                let blind = blind_ms.get_or_insert(absence.as_millis() as u64);
                let blind = Duration::from_millis(*blind);
                if restart.is_some() {
                    self.compact_by_restart(on, blind).await
                } else {
                    self.await_compaction(&nodes, blind).await
                }
            }
        }
    }

    async fn await_leader(&mut self, among: &[NodeId]) -> Played<NodeId> {
        let (began, timeout) = (Instant::now(), self.timeout());
        // Only the first election of an episode runs on timers that began with the last fault.
        let since = self.active.last().map(|active| active.since);
        let timed_since =
            since.filter(|_| !self.evidence.has_seen_election() && self.restarting.is_empty());
        loop {
            self.query(among).await?;
            let leader = self.view.leader().filter(|leader| {
                let status = self.view.status(leader);
                status.is_some_and(|status| self.evidence.is_new_leader(leader, status))
            });
            let any = among.first().filter(|_| !self.evidence.reports_roles);
            if let Some(leader) = leader.or(any).cloned() {
                if let Some(since) = timed_since.filter(|_| any.is_none()) {
                    self.round
                        .explorer
                        .state()
                        .pace
                        .record_election(since.elapsed());
                }
                self.evidence.record_leader(&leader, &self.view);
                return Ok(leader);
            }
            if self.has_dead_server() {
                return Err(Halt::Abandoned(DEAD_SERVER.into()));
            }
            self.check_overtime()?;
            if began.elapsed() >= timeout {
                self.round.explorer.state().pace.has_missed_election = true;
                let among = listed(among);
                let why = format!("{among} elected no leader within {timeout:.0?}");
                return Err(self.give_up(why).await);
            }
            let is_delayed = (self.active.iter())
                .any(|active| active.injection.fault.kind == FaultKind::SlowLink);
            self.sleep(if is_delayed {
                POLL_INTERVAL
            } else {
                self.election_poll_interval()
            })
            .await?;
        }
    }

    /// Returns an interval that is short beside an election.
    pub(super) fn election_poll_interval(&self) -> Duration {
        (self.round.explorer.state().pace.election() / 10).max(SLOW_POLL_INTERVAL)
    }

    /// Waits until these servers respond, or should have. Some do not without a quorum.
    async fn await_responses(&mut self, nodes: &[NodeId]) -> Played {
        let began = Instant::now();
        let deadline = began + self.round.explorer.state().pace.start_timeout();
        loop {
            self.query(nodes).await?;
            let all_respond = nodes.iter().all(|node| self.view.status(node).is_some());
            if all_respond || Instant::now() >= deadline {
                self.round.explorer.state().pace.is_silent_alone = !all_respond;
                return Ok(());
            }
            self.sleep(poll_pause(SLOW_POLL_INTERVAL, began.elapsed()))
                .await?;
        }
    }

    /// Waits until a candidate has reached `term`. With pre-votes, a candidate without a quorum keeps its term, so the
    /// wait also ends when an election timeout has passed without a new term.
    async fn await_campaign(&mut self, candidates: &[NodeId], term: u64) -> Played {
        self.await_responses(candidates).await?;
        if !self.evidence.reports_roles {
            return Ok(());
        }
        let election = self.round.explorer.state().pace.election() * 5 / 4;
        let (mut current, mut campaigns) = (self.view.highest_term(), 0);
        let mut deadline = Instant::now() + election;
        while current < term && campaigns <= MAX_ATTEMPTS && Instant::now() < deadline {
            self.check_overtime()?;
            self.sleep(self.election_poll_interval()).await?;
            self.query(candidates).await?;
            if self.view.highest_term() > current {
                (current, campaigns) = (self.view.highest_term(), campaigns + 1);
                deadline = Instant::now() + 2 * election;
            }
        }
        Ok(())
    }

    /// Waits until a new leader commits. One without a no-op entry may never do so.
    async fn await_commit(&mut self, node: &NodeId) -> Played {
        let deadline = Instant::now() + ASSUMED_TIME;
        let mut first = None;
        while Instant::now() < deadline {
            self.query(std::slice::from_ref(node)).await?;
            let commit = self
                .view
                .status(node)
                .and_then(|status| status.commit.or(status.applied));
            first = first.or(commit);
            if commit > first {
                break;
            }
            self.sleep(POLL_INTERVAL).await?;
        }
        Ok(())
    }

    fn is_restart_faster(&self) -> bool {
        let system = self.round.run.ctx.system.as_ref();
        let pace = &mut self.round.explorer.state().pace;
        let is_costly = FillerAmount::beyond_retained_log(system).is_some()
            || pace.last_absence >= 2 * SNAPSHOT_TIME;
        // Only a store that reports a leader, and that a majority can restart, is sure to come back.
        let is_safe =
            self.evidence.reports_roles && system.properties().restart == Restart::Majority;
        // Without the counter, there is no telling whether it works.
        let mut statuses = self.evidence.before.responses();
        let counts_snapshots = statuses.any(|(_, status)| status.snapshots_installed.is_some());
        is_costly && is_safe && counts_snapshots && pace.take_restart_shortcut()
    }

    /// Lets these servers write a snapshot, and restarts them.
    async fn compact_by_restart(&mut self, servers: &Names, snapshot_time: Duration) -> Played {
        self.catch_ups.has_compacted_by_restart = true;
        self.sleep(snapshot_time).await?;
        self.round.load.set_demand(Demand::None);
        let mut kill = Fault {
            kind: FaultKind::Kill,
            variant: None,
            target: servers.clone(),
            peers: None,
            label: None,
        };
        self.fault(&mut kill).await?;
        self.heal(servers).await?;
        let nodes = self.servers(servers).await?;
        self.await_leader(&nodes).await.map(drop)
    }

    /// Waits until these servers should have discarded the entries that exist now.
    ///
    /// Unlike the fault `lag`, this gives up quietly: a follower then catches up from the log. If the store retains more
    /// of its log than the load writes quickly, filler is written meanwhile.
    async fn await_compaction(&mut self, nodes: &[NodeId], blind: Duration) -> Played {
        let (ctx, began) = (self.round.run.ctx, Instant::now());
        self.refresh().await?;
        let needed = highest_index(&self.view) + ENTRIES_IN_FLIGHT;
        let retained_entries = ctx
            .system
            .monitor()
            .and_then(|monitor| monitor.retained_entries());
        // The receiver of a held request would close its connection before a long log has been filled.
        if retained_entries.is_some() && self.evidence.has_held_requests() {
            return self.sleep(blind).await;
        }
        self.write_filler().await;
        let mut absent = self.absent_for_requested_snapshots();
        loop {
            if let Some(absent) = absent.take_if(|_| began.elapsed() >= blind) {
                // No schedule can request a snapshot.
                self.needs_scenario();
                take_snapshots(ctx, &absent).await;
            }
            self.query(nodes).await?;
            let (index, elapsed) = (highest_index(&self.view), began.elapsed());
            let statuses = self.view.responses().map(|(_, status)| status);
            let is_compacted = match (have_discarded(statuses, needed), retained_entries) {
                (Some(have_discarded), _) => have_discarded,
                _ if self.view.responses().next().is_none() => false,
                (None, Some(retained)) if index > 0 => {
                    index > needed + retained && elapsed >= blind
                }
                (None, _) => elapsed >= blind,
            };
            let progress =
                index.saturating_sub(needed) as f64 / retained_entries.unwrap_or(0).max(1) as f64;
            let is_too_slow = retained_entries.is_some()
                && index > 0
                && elapsed >= 2 * SNAPSHOT_TIME
                && MAX_ABSENCE.mul_f64(progress) < elapsed;
            if is_compacted || is_too_slow || elapsed >= MAX_ABSENCE {
                break;
            }
            self.check_overtime()?;
            self.sleep(poll_pause(SETTLE_POLL_INTERVAL, began.elapsed()))
                .await?;
        }
        self.round.explorer.state().pace.last_absence = began.elapsed();
        // A schedule cannot wait for the compaction, so its fault lasts longer.
        if let Some(absence) = self.round.episode.lock().schedule.last_mut() {
            absence.duration_ms = began.elapsed().as_millis() as u64 * 3 / 2;
        }
        Ok(())
    }

    /// Returns the server that the newest fault has hit, if the others should be asked for a snapshot meanwhile. They are not
    /// if that server would then need what only `lag` does: a repair, or a restart.
    fn absent_for_requested_snapshots(&self) -> Option<NodeId> {
        let rules = self.round.run.ctx.system.snapshots()?.rules();
        let absence = &self.active.last()?.injection;
        let can_return =
            rules.stranded.is_empty() && (!rules.kills || absence.fault.traits().ends_servers);
        match &absence.target.nodes[..] {
            [absent] if rules.can_take && can_return => Some(absent.clone()),
            _ => None,
        }
    }

    /// Writes more than the store retains of its log, to the servers that the newest fault has not hit.
    async fn write_filler(&self) {
        let run = self.round.run;
        let amount = FillerAmount::beyond_retained_log(run.ctx.system.as_ref());
        let absent = self
            .active
            .last()
            .and_then(|active| active.injection.target.nodes.first());
        let Some((amount, absent)) = amount.zip(absent) else {
            return;
        };
        if let Some(absence) = self.round.episode.lock().schedule.last_mut() {
            absence.details.filler = Some(amount);
        }
        tokio::select! {
            () = stopped(run.stop.clone()) => {}
            () = crate::faults::lag::write_filler(run.ctx, absent, amount) => {}
        }
    }
}
