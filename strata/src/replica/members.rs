//! Admin requests: membership changes and leadership transfers.
//!
//! Only the leader accepts them; other servers respond with the leader's name. Each request gets exactly one response:
//! when the final membership is committed, when the request is known to have failed, or at its deadline.

use super::{Effect, Replica, Ticket};
use crate::api::{ApiResponse, MembersStatus};
use crate::raft::{Change, ChangeOutcome, InvariantViolation, Refused, Role};
use crate::types::{ClusterId, ServerId};
use std::collections::{BTreeMap, BTreeSet};

/// Default and maximum timeout of an admin request.
pub const MAX_ADMIN_TIMEOUT_MS: u64 = 60_000;

/// An admin request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admin {
    Change(Change),
    /// Transfers leadership to the given server, or to the best candidate.
    Transfer(Option<ServerId>),
}

#[derive(Default)]
pub struct Members {
    /// Deadlines of the pending requests.
    deadlines: BTreeMap<Ticket, u64>,
    /// The peers last reported through `Effect::Peers`, and the membership version at that time (0 if never).
    reported: BTreeSet<ServerId>,
    reported_version: u64,
    /// Set when a membership was applied, which makes removals final.
    pub membership_applied: bool,
    /// The cluster ID, once it is committed.
    pub cluster: Option<ClusterId>,
}

impl Replica {
    pub(super) fn receive_admin(
        &mut self,
        ticket: Ticket,
        request: Admin,
        timeout_ms: u64,
    ) -> Result<(), InvariantViolation> {
        let started = match request {
            Admin::Change(change) => self.raft.change(ticket, change)?,
            Admin::Transfer(to) => self.raft.transfer(ticket, to).map(|_| ()),
        };
        match started {
            Ok(()) => {
                let deadline_ms = self.now_ms + timeout_ms.min(MAX_ADMIN_TIMEOUT_MS);
                self.members.deadlines.insert(ticket, deadline_ms);
            }
            Err(refused) => {
                let code = match refused {
                    Refused::NotLeader if self.raft.leader().is_some() => "not-leader",
                    Refused::NotLeader => "no-leader",
                    Refused::NotReady => "not-ready",
                    Refused::UnderWay => "change-under-way",
                    Refused::Transferring => "transferring",
                    Refused::Lags { .. } | Refused::NotCaughtUp(_) => "not-caught-up",
                    Refused::NotLearner(_) => "not-learner",
                    Refused::NotVoter(_) => "not-voter",
                    Refused::LastVoter(_) => "last-voter",
                    Refused::OtherAddress { .. } => "other-address",
                    Refused::ReplacesItself(_) => "bad-request",
                };
                self.fail(ticket, code, true, &refused.to_string());
            }
        }
        Ok(())
    }

    pub(super) fn respond_to_admin(&mut self, ticket: Ticket, outcome: ChangeOutcome) {
        if self.finish_automatic_transfer(ticket)
            || self.members.deadlines.remove(&ticket).is_none()
        {
            // The replica started the transfer itself, or the request has already timed out.
            return;
        }
        let mut fail = |code, definite, message: &str| self.fail(ticket, code, definite, message);
        match outcome {
            ChangeOutcome::Done { index } => {
                let response = ApiResponse {
                    index,
                    ..ApiResponse::default()
                };
                self.send_response(ticket, Ok(response));
            }
            ChangeOutcome::LeadershipLost => {
                let why =
                    "this server lost leadership; a later leader will complete or drop the change";
                fail("lost-leadership", false, why);
            }
            ChangeOutcome::NotCaughtUp { id, lag } => {
                let why = format!(
                    "{id} is still {lag} entries behind and remains a learner; retry, or remove it"
                );
                fail("not-caught-up", true, &why);
            }
            ChangeOutcome::GivenUp => {
                let why = "the learner was removed before it had caught up";
                fail("given-up", true, why);
            }
            ChangeOutcome::NotTakenOver { to } => {
                let why = format!("{to} has not taken over in time");
                fail("not-taken-over", false, &why);
            }
        }
    }

    pub(super) fn expire_admin(&mut self) {
        let now_ms = self.now_ms;
        let expired: Vec<_> = self
            .members
            .deadlines
            .extract_if(.., |_, deadline_ms| *deadline_ms <= now_ms)
            .collect();
        for (ticket, _) in expired {
            let message = "timed out, but the operation continues; check `members` in the status";
            self.fail(ticket, "timeout", false, message);
        }
    }

    /// Reports the set of peers whenever it changes.
    pub(super) fn report_peers(&mut self) {
        let version = self.raft.members_version();
        let reported = std::mem::replace(&mut self.members.reported_version, version) == version;
        if reported && !self.members.membership_applied {
            return;
        }
        self.members.membership_applied = false;
        let cluster = self.raft.members_at(self.raft.commit()).cluster;
        if let Some(name) = cluster.filter(|_| cluster != self.members.cluster) {
            self.members.cluster = cluster;
            self.raft.remember_cluster(name);
            self.effects.push(Effect::Named(name));
        }
        let keep = self.raft.recipients();
        if !reported || self.members.reported != keep {
            self.members.reported = keep.clone();
            let addresses = self.raft.members().addresses.clone();
            self.effects.push(Effect::Peers { keep, addresses });
        }
    }

    pub(super) fn members_status(&self) -> MembersStatus {
        let names = |ids: &BTreeSet<ServerId>| ids.iter().map(ServerId::to_string).collect();
        let members = self.raft.members();
        MembersStatus {
            voters: names(&members.voters),
            outgoing: names(&members.outgoing),
            learners: names(&members.learners),
        }
    }

    /// Returns the name of the role as it appears in the status.
    pub(super) fn role(&self) -> &'static str {
        let id = self.raft.id();
        match self.raft.role() {
            Role::Leader => "leader",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Follower if self.raft.members().is_voter(id) => "follower",
            Role::Follower if self.raft.members().contains(id) => "learner",
            Role::Follower => "outsider",
        }
    }
}
