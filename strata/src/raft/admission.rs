//! How a server that starts on an empty data directory becomes a full member.
//!
//! Raft assumes that a server remembers its term, its vote and the entries that it has acknowledged (Raft thesis, 3.8).
//! An empty server cannot tell whether it is new or has lost all of that, for example through a failed mount. It
//! therefore takes no part in Raft, exactly as if it were down, until one of two things has happened.
//!
//! # Founding a cluster
//!
//! The server asks every other configured member whether its log is empty. If **all** confirm, it becomes a founder. A
//! majority would not do: two empty servers of three look the same whether the third is new or holds the data.
//!
//! This is safe, because the responses repeat a nonce, and so describe a time after this process started. An entry that
//! the server acknowledged in an earlier life came from a leader, whose log would not be empty. A vote that it gave went
//! to a candidate that had stored the term, so the founder adopts the highest reported term, and does not vote in it.
//!
//! A founder stores its decision before it acts on it, and the first leader needs a majority of founders. So after a
//! crash at any point, either all logs are still empty and the others can become founders too, or a majority can vote
//! and admit the rest.
//!
//! # Admission by a leader
//!
//! 1. The server responds to every message of a leader with a request for admission, which carries the nonce.
//! 2. The leader appends an entry *E*, and responds when *E* is committed. The server is silent meanwhile, and its
//!    earlier life ended before *E* existed, so a quorum of other servers has *E*. A stale leader never gets this far.
//! 3. The server stores the leader's term and the index of *E*. From then on it replicates, and counts for commits.
//! 4. It votes and campaigns once its log reaches *E*.
//!
//! Forgotten acknowledgements are harmless after step 4, because every entry that they helped to commit precedes *E*.
//! Until then, each election needs a quorum without this server, which includes another holder of such an entry. A
//! forgotten vote in a later term than that of *E* is harmless too, even if it is still in flight. Its candidate lacks
//! *E*, and needs the vote of a server that has acknowledged *E*. That server has not voted before, or it would have
//! refused the entry, and it does not vote for such a log afterwards. A round of heartbeats in place of *E* would leave
//! this last case open in clusters of five or more (Michael et al., "Recovering Shared Objects Without Stable Storage",
//! DISC 2017).
//!
//! The leader's match index for the server may be stale. It is below *E*, so it commits nothing that the earlier life
//! had not acknowledged, and the conflict that *E* provokes corrects it.
//!
//! # Stored form
//!
//! The standing follows from the hard state, so directories of earlier releases vote as before. An empty server stores
//! nothing. A founder has at least a vote. An admitted server stores the index of *E* as its commit index, which in no
//! other case lies beyond the end of the log.

use super::{AdmissionMessage, InvariantViolation, Message, Raft, RecoveredLog, Role};
use crate::bugs::Bug;
use crate::types::{EntryKind, HardState, Index, ServerId, Term};
use std::collections::BTreeSet;
use std::sync::Arc;

/// How far a server has come from an empty data directory to full membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// The server has stored nothing, and knows of no cluster.
    Empty {
        /// The configured members that have not yet confirmed that their logs are empty.
        unconfirmed: BTreeSet<ServerId>,
        /// The highest term that the others have reported.
        term: Term,
    },
    /// The server has stored nothing, and has heard from a server that has data.
    Unadmitted,
    /// The server is a founder or was admitted, and the batch that records this is being written. It stays silent until
    /// then, because a snapshot could otherwise become durable first.
    Storing {
        sequence: u64,
        index: Index,
    },
    /// The server replicates, but does not vote until its log reaches `index`.
    CatchingUp {
        index: Index,
    },
    Full,
}

/// A follower's latest request for admission, and the entry that the leader has appended for it.
#[derive(Clone, Copy, Debug)]
pub struct Admission {
    nonce: u64,
    index: Index,
}

impl Standing {
    pub(crate) fn from_recovered(
        id: ServerId,
        members: &BTreeSet<ServerId>,
        log: &RecoveredLog,
    ) -> Self {
        let last = log.base.0 + log.entries.len() as u64;
        let is_empty = last == 0 && log.hard_state == HardState::default();
        let is_alone = members.iter().eq([&id]);
        if Bug::EmptyServerVotes.is_planted() {
            Standing::Full
        } else if is_empty && !is_alone {
            let others = members.iter().copied().filter(|member| *member != id);
            Standing::Empty {
                unconfirmed: others.collect(),
                term: 0,
            }
        } else if log.hard_state.commit > last {
            Standing::CatchingUp {
                index: log.hard_state.commit,
            }
        } else {
            Standing::Full
        }
    }

    /// Returns the committed index that the log must reach before the server votes, or 0 if there is none.
    pub(crate) fn required_index(&self) -> Index {
        match self {
            Standing::Storing { index, .. } | Standing::CatchingUp { index } => *index,
            Standing::Empty { .. } | Standing::Unadmitted | Standing::Full => 0,
        }
    }

    /// Returns whether the server takes part in replication.
    pub(crate) fn replicates(&self) -> bool {
        matches!(self, Standing::CatchingUp { .. } | Standing::Full)
    }
}

impl Raft {
    /// Returns whether this server neither votes nor campaigns, because it started on an empty data directory.
    pub fn abstains(&self) -> bool {
        self.standing != Standing::Full
    }

    /// Describes what an abstaining server is waiting for.
    pub fn abstention(&self) -> Option<String> {
        let awaited = match &self.standing {
            Standing::Full => return None,
            Standing::Empty { unconfirmed, .. } if !unconfirmed.is_empty() => {
                let names: Vec<_> = unconfirmed.iter().map(ServerId::to_string).collect();
                let names = names.join(", ");
                format!("a leader admits it, or all others are empty too (unconfirmed: {names})")
            }
            Standing::Empty { .. } => "a leader admits it".into(),
            Standing::Unadmitted => {
                "a leader admits it, which needs a majority of servers that have their data".into()
            }
            Standing::Storing { index: 0, .. } => "it has recorded the new cluster".into(),
            Standing::Storing { index, .. } | Standing::CatchingUp { index } => {
                format!("it has received the log up to entry {index}")
            }
        };
        Some(format!(
            "this server started on an empty data directory, and does not vote until {awaited}"
        ))
    }

    /// Repeats the unanswered queries of an empty server at the interval of heartbeats.
    pub(super) fn tick_founding(&mut self) {
        if matches!(self.standing, Standing::Empty { .. }) {
            self.ticks_since_heartbeat += 1;
            if self.ticks_since_heartbeat >= self.config.heartbeat_ticks {
                self.ticks_since_heartbeat = 0;
                self.query_all_unconfirmed();
            }
        }
    }

    pub(super) fn query_all_unconfirmed(&mut self) {
        for member in self.peers() {
            self.query_if_unconfirmed(member);
        }
    }

    /// Asks a member whether its log is empty, if this server still needs to know.
    pub(super) fn query_if_unconfirmed(&mut self, member: ServerId) {
        if let Standing::Empty { unconfirmed, .. } = &self.standing
            && unconfirmed.contains(&member)
        {
            let nonce = self.config.nonce;
            self.send_admission(member, AdmissionMessage::EmptyQuery { nonce });
        }
    }

    /// Processes an ordinary Raft message at a server that does not replicate yet.
    pub(super) fn receive_before_admission(&mut self, from: ServerId, message: &Message) {
        if matches!(self.standing, Standing::Storing { .. }) {
            return;
        }
        if message.claims_to_lead() {
            self.standing = Standing::Unadmitted;
            let nonce = self.config.nonce;
            self.send_admission(from, AdmissionMessage::Request { nonce });
        } else if matches!(
            message,
            Message::VoteRequest {
                last_index: 1..,
                ..
            }
        ) {
            self.standing = Standing::Unadmitted;
        }
    }

    pub(super) fn receive_admission(
        &mut self,
        from: ServerId,
        message: AdmissionMessage,
    ) -> Result<(), InvariantViolation> {
        match message {
            AdmissionMessage::EmptyQuery { nonce } => self.receive_empty_query(from, nonce),
            AdmissionMessage::Request { nonce } => self.receive_admission_request(from, nonce)?,
            // The response is meant for an earlier process.
            AdmissionMessage::EmptyReply { nonce, .. } | AdmissionMessage::Grant { nonce, .. }
                if nonce != self.config.nonce => {}
            AdmissionMessage::EmptyReply { term, .. } => self.receive_empty_reply(from, term),
            AdmissionMessage::Grant { term, index, .. } => {
                if self.standing == Standing::Unadmitted {
                    self.store_standing(term, from, index);
                    // This prompts the leader to send the log without waiting for its next heartbeat.
                    self.send_when_durable(from, Message::HeartbeatReply { term, round: 0 });
                }
            }
        }
        Ok(())
    }

    fn receive_empty_query(&mut self, from: ServerId, nonce: u64) {
        let knows_of_data = self.log.last() > 0
            || self.standing == Standing::Unadmitted
            || self.standing.required_index() > 0;
        if !knows_of_data {
            let term = self.term;
            self.send_admission(from, AdmissionMessage::EmptyReply { nonce, term });
            // The sender may just have started, and so have missed this server's own query.
            self.query_if_unconfirmed(from);
        }
    }

    fn receive_empty_reply(&mut self, from: ServerId, reported_term: Term) {
        let Standing::Empty { unconfirmed, term } = &mut self.standing else {
            return;
        };
        if !unconfirmed.remove(&from) {
            return;
        }
        *term = reported_term.max(*term);
        let is_confirmed = if Bug::MajorityFoundsCluster.is_planted() {
            2 * unconfirmed.len() < self.config.members.len()
        } else {
            unconfirmed.is_empty()
        };
        if is_confirmed {
            let term = *term;
            self.store_standing(term, self.config.id, 0);
        }
    }

    /// Writes the first hard state. Its vote stands in for one that this server may have given in `term` before.
    fn store_standing(&mut self, term: Term, vote: ServerId, index: Index) {
        self.term = term;
        self.vote = Some(vote);
        self.hard_state_changed = true;
        self.standing_changed = true;
        self.standing = Standing::Storing {
            sequence: self.next_sequence,
            index,
        };
    }

    /// Lets the server take part once the batch with its first hard state is durable.
    pub(super) fn standing_stored(&mut self, stored: u64) {
        if let Standing::Storing { sequence, index } = self.standing
            && sequence <= stored
        {
            self.standing = match index {
                0 => Standing::Full,
                index => Standing::CatchingUp { index },
            };
        }
    }

    /// Ends the abstention if the log has reached the required index. The entries need not be durable yet, because a
    /// vote is sent only after all earlier writes.
    pub(super) fn finish_catching_up(&mut self) {
        if matches!(self.standing, Standing::CatchingUp { index } if self.log.last() >= index) {
            self.standing = Standing::Full;
            self.standing_changed = true;
        }
    }

    fn receive_admission_request(
        &mut self,
        from: ServerId,
        nonce: u64,
    ) -> Result<(), InvariantViolation> {
        let index = self.log.last() + 1;
        let may_append = self.role == Role::Leader && self.transfer.is_none();
        let Some(follower) = self.progress.get_mut(&from) else {
            return Ok(());
        };
        match follower.admission {
            // The grant is not due yet, or it was lost.
            Some(admission) if admission.nonce == nonce => self.grant_if_committed(from, admission),
            _ if may_append => {
                follower.admission = Some(Admission { nonce, index });
                follower.promotable_at = index;
                self.append_as_leader(EntryKind::Noop, Arc::from([]))?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Admits the followers whose entries were committed after `previous_commit`.
    pub(super) fn grant_admissions(&mut self, previous_commit: Index) {
        let admissions = self.progress.iter();
        let due: Vec<_> = admissions
            .filter_map(|(id, follower)| Some((*id, follower.admission?)))
            .filter(|(_, admission)| admission.index > previous_commit)
            .collect();
        for (id, admission) in due {
            self.grant_if_committed(id, admission);
        }
    }

    fn grant_if_committed(&mut self, to: ServerId, Admission { nonce, index }: Admission) {
        if index <= self.log.commit {
            let term = self.term;
            self.send_admission(to, AdmissionMessage::Grant { nonce, term, index });
        }
    }

    fn send_admission(&mut self, to: ServerId, message: AdmissionMessage) {
        self.send(to, Message::Admission(message));
    }
}
