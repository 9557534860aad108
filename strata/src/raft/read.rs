//! Linearizable reads without writing: ReadIndex (Raft thesis, section 6.4).
//!
//! A read may be served at the commit index that was current when it arrived, once the leader has confirmed its
//! leadership with a heartbeat round that *began after* the read arrived. Reads that arrive during a round share the
//! next one.

use super::{Message, Raft, Role};
use crate::bugs::Bug;
use crate::types::{Index, ServerId};

#[derive(Clone, Debug, Default)]
pub struct Reads {
    /// The most recently started round.
    latest_round: u64,
    /// Reads waiting for a round to be confirmed, as (requester, read ID, index, round).
    waiting: Vec<(ServerId, u64, Index, u64)>,
    /// Reads that came before this term's first commit.
    before_first_commit: Vec<(ServerId, u64)>,
}

impl Reads {
    pub fn round(&self) -> u64 {
        self.latest_round
    }

    pub(crate) fn next_round(&mut self) {
        self.latest_round += 1;
    }
}

impl Raft {
    /// Starts a linearizable read. Returns false if no leader is known. The result arrives in [`super::Ready::reads`],
    /// unless a message is lost.
    pub fn read(&mut self, id: u64) -> bool {
        if self.role == Role::Leader {
            self.receive_read_index(self.config.id, id);
            return true;
        }
        match self.leader {
            Some(leader) => {
                self.send(leader, Message::ReadIndex { id });
                true
            }
            None => false,
        }
    }

    pub(super) fn receive_read_index(&mut self, from: ServerId, id: u64) {
        if self.role != Role::Leader {
            return;
        }
        if self.log.term(self.log.commit) != Some(self.term)
            && !Bug::ReadBeforeFirstCommit.is_planted()
        {
            // A leader does not know the latest commit index until it has committed an entry in its own term.
            self.reads.before_first_commit.push((from, id));
            return;
        }
        if self.holds_lease() || Bug::ReadWithoutRound.is_planted() {
            self.admit_read(from, id, self.log.commit);
            return;
        }
        let in_progress = self
            .reads
            .waiting
            .iter()
            .any(|&(.., round)| round == self.reads.latest_round);
        let round = self.reads.latest_round + 1;
        self.reads.waiting.push((from, id, self.log.commit, round));
        if !in_progress {
            self.begin_round();
        }
    }

    fn admit_read(&mut self, from: ServerId, id: u64, index: Index) {
        if from == self.config.id {
            self.ready.reads.push((id, index));
        } else {
            self.send(from, Message::ReadIndexReply { id, index });
        }
    }

    pub(super) fn admit_waiting_reads(&mut self) {
        for (from, id) in std::mem::take(&mut self.reads.before_first_commit) {
            self.receive_read_index(from, id);
        }
    }

    fn begin_round(&mut self) {
        if self.config.lease_ms.is_none() {
            self.reads.next_round();
        }
        self.broadcast_heartbeat();
        if self.members().has_quorum(|id| id == self.config.id) {
            self.confirm_reads();
        }
    }

    pub(super) fn confirm_reads(&mut self) {
        let confirmed = self.members().agreed(|id| {
            if id == self.config.id {
                return self.reads.latest_round;
            }
            self.progress.get(&id).map_or(0, |follower| follower.round)
        });
        let (ready, waiting): (Vec<_>, Vec<_>) = std::mem::take(&mut self.reads.waiting)
            .into_iter()
            .partition(|&(.., round)| round <= confirmed);
        self.reads.waiting = waiting;
        for (from, id, index, _) in ready {
            self.admit_read(from, id, index);
        }
        let next = self.reads.latest_round + 1;
        let in_progress = self.reads.waiting.iter().any(|&(.., round)| round < next);
        if !in_progress && self.reads.waiting.iter().any(|&(.., round)| round == next) {
            self.begin_round();
        }
    }
}
