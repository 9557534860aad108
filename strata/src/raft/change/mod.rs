//! Membership changes (Raft thesis, chapter 4).
//!
//! Changing the voters takes two entries. The first is a joint membership, in which a quorum needs both sets. Once it
//! is committed, the leader (or any later leader) automatically appends the new membership alone. A membership takes
//! effect as soon as it is in the log. A new voter starts as a learner until it has caught up, because a voter with an
//! empty log would only make majorities harder to reach.
//!
//! Only the leader knows which learner is to be promoted, so after a leader change it stays a learner until the
//! operator repeats the request. A removed server receives entries until its removal is committed, so it usually learns
//! of it. A removed leader steps down at that point.

use super::membership::Configs;
use super::{Config, InvariantViolation, Message, Progress, Raft, Role};
use crate::types::{Entry, EntryKind, Index, Membership, ServerId, SnapshotMeta};
use std::collections::BTreeSet;

/// Maximum number of entries by which a learner may lag and still be promoted.
pub const MAX_LAG: u64 = 1_000;

/// Election timeouts after which a leader stops waiting for a learner to catch up.
const CATCH_UP_ELECTION_TIMEOUTS: u32 = 100;

/// A membership change requested by an operator. Changes are idempotent: one that is already in effect completes at
/// once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds a server that receives the log but does not vote.
    AddLearner {
        id: ServerId,
        address: Option<String>,
    },
    /// Makes a voter of a learner that has caught up.
    Promote {
        id: ServerId,
    },
    /// Adds a server as a learner and promotes it once it has caught up.
    Add {
        id: ServerId,
        address: Option<String>,
    },
    Remove {
        id: ServerId,
    },
    /// Replaces the voter `remove` with `add` in a single change of the voters.
    Replace {
        remove: ServerId,
        add: ServerId,
        address: Option<String>,
    },
}

/// The reason why a membership change or leadership transfer was rejected. The request had no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    #[error("this server is not the leader")]
    NotLeader,
    #[error("the leader has not committed anything in its term yet")]
    NotReady,
    #[error("another membership change is in progress")]
    UnderWay,
    #[error("a leadership transfer is in progress")]
    Transferring,
    #[error("{id} is {lag} entries behind; at most {MAX_LAG} are allowed")]
    Lags { id: ServerId, lag: u64 },
    #[error("{0} has not caught up with this leader yet")]
    NotCaughtUp(ServerId),
    #[error("{0} is not a learner")]
    NotLearner(ServerId),
    #[error("{0} is not a voter")]
    NotVoter(ServerId),
    #[error("{0} is the last voter")]
    LastVoter(ServerId),
    #[error("{id} is a member at {address}; remove it first")]
    OtherAddress { id: ServerId, address: String },
    #[error("{0} can't replace itself")]
    ReplacesItself(ServerId),
}

/// The outcome of an accepted membership change or leadership transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeOutcome {
    /// The final membership was committed at this index, or leadership was transferred.
    Done { index: Index },
    /// This server lost leadership. A later leader may or may not complete the change.
    LeadershipLost,
    /// The learner did not catch up in time, and stays a learner.
    NotCaughtUp { id: ServerId, lag: u64 },
    /// The learner was removed before it had caught up.
    GivenUp,
    /// The target did not become leader in time.
    NotTakenOver { to: ServerId },
}

/// A change whose outcome has not been reported yet.
#[derive(Clone, Debug)]
pub(super) struct Pending {
    /// Identifies the request.
    ticket: u64,
    /// The learner being waited for. If `None`, the change is waiting for its final membership to commit.
    learner: Option<CatchingUp>,
    ticks: u32,
}

/// A learner that is to be promoted, possibly replacing a voter.
#[derive(Clone, Copy, Debug)]
struct CatchingUp {
    id: ServerId,
    replaces: Option<ServerId>,
}

/// Recovers the memberships from the snapshot and the log after it. The configured members apply only to a server that
/// has neither.
pub(super) fn restored(
    config: &Config,
    snapshot: &SnapshotMeta,
    entries: &[Entry],
) -> Result<Configs, InvariantViolation> {
    let mut configs = match snapshot.index {
        0 => Configs::new(0, Membership::from_voters(config.members.iter().copied())),
        index if snapshot.members.voters.is_empty() => {
            return Err(InvariantViolation(format!(
                "the snapshot at index {index} has no members"
            )));
        }
        index => Configs::new(index, snapshot.members.clone()),
    };
    for entry in entries {
        if entry.kind == EntryKind::Config && entry.index > snapshot.index {
            configs.push(entry.index, Membership::decode(entry)?);
        }
    }
    Ok(configs)
}

impl Raft {
    /// Starts a membership change. The outcome is reported in [`super::Ready::outcomes`] under `ticket`, unless the
    /// server restarts first.
    pub fn change(
        &mut self,
        ticket: u64,
        change: Change,
    ) -> Result<Result<(), Refused>, InvariantViolation> {
        if let Err(refused) = self.check_change_allowed(&change) {
            return Ok(Err(refused));
        }
        match change {
            Change::AddLearner { id, address } => self.add_learner(ticket, id, address),
            Change::Promote { id } => self.promote(ticket, id),
            Change::Add { id, address } => self.add_voter(ticket, id, address, None),
            Change::Remove { id } => self.remove(ticket, id),
            Change::Replace { remove, add, .. } if remove == add => {
                Ok(Err(Refused::ReplacesItself(add)))
            }
            Change::Replace {
                remove,
                add,
                address,
            } => self.add_voter(ticket, add, address, Some(remove)),
        }
    }

    fn check_change_allowed(&self, change: &Change) -> Result<(), Refused> {
        if self.role != Role::Leader {
            return Err(Refused::NotLeader);
        }
        if self.transfer.is_some() {
            return Err(Refused::Transferring);
        }
        // A leader must commit an entry in its term before changing the membership. Omitting this check was the bug in
        // the first version of the thesis' single-server changes.
        if self.log.term(self.log.commit) != Some(self.term) {
            return Err(Refused::NotReady);
        }
        let learner = self.pending.as_ref().and_then(|pending| pending.learner);
        let cancels_pending =
            learner.is_some_and(|CatchingUp { id, .. }| *change == Change::Remove { id });
        if !self.is_settled() || (self.pending.is_some() && !cancels_pending) {
            return Err(Refused::UnderWay);
        }
        Ok(())
    }

    /// Whether the newest membership is committed and final.
    fn is_settled(&self) -> bool {
        self.configs.index() <= self.log.commit && !self.members().is_joint()
    }

    fn add_learner(
        &mut self,
        ticket: u64,
        id: ServerId,
        address: Option<String>,
    ) -> Result<Result<(), Refused>, InvariantViolation> {
        if self.members().contains(id) {
            let same = self.check_address(id, address);
            return Ok(same.and_then(|()| self.report_already_done(ticket)));
        }
        self.append_learner(id, address)?;
        self.set_pending(ticket, None);
        Ok(Ok(()))
    }

    fn append_learner(
        &mut self,
        id: ServerId,
        address: Option<String>,
    ) -> Result<(), InvariantViolation> {
        let mut members = self.members().clone();
        members.learners.insert(id);
        members
            .addresses
            .extend(address.map(|address| (id, address)));
        self.append_members(members)
    }

    /// Checks that the requested address matches the member's known address.
    fn check_address(&self, id: ServerId, address: Option<String>) -> Result<(), Refused> {
        match (address, self.members().addresses.get(&id)) {
            (Some(requested), Some(known)) if requested != *known => Err(Refused::OtherAddress {
                id,
                address: known.clone(),
            }),
            _ => Ok(()),
        }
    }

    fn promote(
        &mut self,
        ticket: u64,
        id: ServerId,
    ) -> Result<Result<(), Refused>, InvariantViolation> {
        if self.members().voters.contains(&id) {
            return Ok(self.report_already_done(ticket));
        }
        if !self.members().learners.contains(&id) {
            return Ok(Err(Refused::NotLearner(id)));
        }
        let lag = self.lag(id);
        if lag > MAX_LAG {
            return Ok(Err(Refused::Lags { id, lag }));
        }
        if !self.is_able_to_vote(id) {
            return Ok(Err(Refused::NotCaughtUp(id)));
        }
        self.set_pending(ticket, None);
        self.append_voters(Some(id), None)?;
        Ok(Ok(()))
    }

    fn add_voter(
        &mut self,
        ticket: u64,
        id: ServerId,
        address: Option<String>,
        replaces: Option<ServerId>,
    ) -> Result<Result<(), Refused>, InvariantViolation> {
        if let Err(refused) = self.check_address(id, address.clone()) {
            return Ok(Err(refused));
        }
        if self.members().voters.contains(&id) {
            // Complete a replacement that an earlier leader started.
            return match replaces {
                Some(replaced) => self.remove(ticket, replaced),
                None => Ok(self.report_already_done(ticket)),
            };
        }
        if !self.members().contains(id) {
            self.append_learner(id, address)?;
        }
        self.set_pending(ticket, Some(CatchingUp { id, replaces }));
        self.advance_change()?;
        Ok(Ok(()))
    }

    fn remove(
        &mut self,
        ticket: u64,
        id: ServerId,
    ) -> Result<Result<(), Refused>, InvariantViolation> {
        if !self.members().contains(id) {
            return Ok(self.report_already_done(ticket));
        }
        if self.members().voters.contains(&id) {
            if self.members().voters.len() == 1 {
                return Ok(Err(Refused::LastVoter(id)));
            }
            self.set_pending(ticket, None);
            self.append_voters(None, Some(id))?;
        } else {
            self.end_change(ChangeOutcome::GivenUp);
            let mut members = self.members().clone();
            members.learners.remove(&id);
            members.addresses.remove(&id);
            self.set_pending(ticket, None);
            self.append_members(members)?;
        }
        Ok(Ok(()))
    }

    fn report_already_done(&mut self, ticket: u64) -> Result<(), Refused> {
        let index = self.configs.index();
        self.ready
            .outcomes
            .push((ticket, ChangeOutcome::Done { index }));
        Ok(())
    }

    fn set_pending(&mut self, ticket: u64, learner: Option<CatchingUp>) {
        self.pending = Some(Pending {
            ticket,
            learner,
            ticks: 0,
        });
    }

    /// Reports the outcome of the pending change, if there is one.
    pub(super) fn end_change(&mut self, outcome: ChangeOutcome) {
        if let Some(pending) = self.pending.take() {
            self.ready.outcomes.push((pending.ticket, outcome));
        }
    }

    /// Appends a joint membership that adds a voter, removes one, or both.
    fn append_voters(
        &mut self,
        added: Option<ServerId>,
        removed: Option<ServerId>,
    ) -> Result<(), InvariantViolation> {
        let mut voters = self.members().voters.clone();
        voters.extend(added);
        if let Some(removed) = removed {
            voters.remove(&removed);
        }
        self.append_members(self.members().entering(voters))
    }

    fn append_members(&mut self, members: Membership) -> Result<(), InvariantViolation> {
        self.append_as_leader(EntryKind::Config, members.encode())?;
        Ok(())
    }

    /// Returns the number of entries that a server has not acknowledged.
    fn lag(&self, id: ServerId) -> u64 {
        self.log.last() - self.matched(id)
    }

    /// Returns whether a learner is known not to abstain. A voter that abstains could leave the cluster without a
    /// majority for good.
    fn is_able_to_vote(&self, id: ServerId) -> bool {
        let follower = self.progress.get(&id);
        follower.is_some_and(|follower| follower.matched >= follower.promotable_at)
    }

    /// Returns a follower's match index.
    pub(super) fn matched(&self, id: ServerId) -> Index {
        let follower = self.progress.get(&id);
        follower.map_or(0, |follower| follower.matched)
    }

    /// Advances the current change if possible. Must be called whenever the commit index or a learner's match index
    /// grows.
    pub(super) fn advance_change(&mut self) -> Result<(), InvariantViolation> {
        if self.role != Role::Leader || self.transfer.is_some() {
            return Ok(());
        }
        if self.configs.index() > self.log.commit {
            return Ok(());
        }
        if self.members().is_joint() {
            return self.append_members(self.members().leaving());
        }
        self.reconcile_progress();
        if let Some(pending) = &self.pending {
            match pending.learner {
                Some(learner)
                    if self.lag(learner.id) <= MAX_LAG && self.is_able_to_vote(learner.id) =>
                {
                    self.set_pending(pending.ticket, None);
                    return self.append_voters(Some(learner.id), learner.replaces);
                }
                Some(_) => {}
                None => self.end_change(ChangeOutcome::Done {
                    index: self.configs.index(),
                }),
            }
        }
        if !self.members().is_voter(self.config.id) {
            self.step_down_after_removal();
        }
        Ok(())
    }

    /// Steps down after this leader's removal was committed, and tells the best successor to campaign immediately.
    fn step_down_after_removal(&mut self) {
        if let Some(to) = self.best_successor() {
            self.send(to, Message::TimeoutNow { term: self.term });
        }
        self.become_follower(None);
    }

    /// Times out a change whose learner does not catch up, so that it cannot block later changes.
    pub(super) fn tick_change(&mut self) -> Result<(), InvariantViolation> {
        let limit = CATCH_UP_ELECTION_TIMEOUTS.saturating_mul(self.config.election_ticks);
        if let Some(pending) = &mut self.pending
            && let Some(CatchingUp { id, .. }) = pending.learner
        {
            pending.ticks += 1;
            if pending.ticks >= limit {
                let lag = self.lag(id);
                self.end_change(ChangeOutcome::NotCaughtUp { id, lag });
            }
        }
        self.advance_change()
    }

    /// Appends an entry to the log. If it is a membership, it takes effect immediately.
    pub(super) fn put(&mut self, entry: Entry) -> Result<(), InvariantViolation> {
        let members = match entry.kind {
            EntryKind::Config => Some((entry.index, Membership::decode(&entry)?)),
            _ => None,
        };
        self.log.push(entry.clone());
        self.unsaved.push(entry);
        if let Some((index, members)) = members {
            self.configs.push(index, members);
            self.reconcile_progress();
        }
        Ok(())
    }

    /// Removes the entries from `from` on, and the memberships that came with them.
    pub(super) fn truncate_log(&mut self, from: Index) -> Result<(), InvariantViolation> {
        self.log.truncate(from)?;
        self.unsaved.retain(|unsaved| unsaved.index < from);
        self.configs.truncate(from);
        Ok(())
    }

    /// Makes the leader track exactly the members of the committed membership and of all later ones.
    pub(super) fn reconcile_progress(&mut self) {
        if self.role != Role::Leader {
            return;
        }
        let peers: BTreeSet<ServerId> = self.peers().collect();
        if self.progress.keys().eq(&peers) {
            return;
        }
        let next = self.log.last();
        self.progress.retain(|id, _| peers.contains(id));
        for peer in peers {
            self.progress
                .entry(peer)
                .or_insert_with(|| Progress::new(next));
        }
        self.configs.version += 1;
    }
}

#[cfg(test)]
mod tests;
