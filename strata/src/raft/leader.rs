//! Replication and commit (Raft, sections 5.3 and 5.4.2), batched and pipelined.

use super::follower::commit_within;
use super::{AppendResult, Flow, InvariantViolation, Message, Raft, Role};
use crate::bugs::Bug;
use crate::types::{Entry, EntryKind, Index, ServerId};
use std::sync::Arc;

impl Raft {
    pub(super) fn tick_leader(&mut self) -> Result<(), InvariantViolation> {
        self.tick_transfer();
        self.tick_change()?;
        if self.role != Role::Leader {
            return Ok(());
        }
        self.ticks_since_election += 1;
        if self.ticks_since_election >= self.config.election_ticks {
            self.ticks_since_election = 0;
            self.check_quorum();
            if self.role != Role::Leader {
                return Ok(());
            }
        }
        self.ticks_since_heartbeat += 1;
        if self.ticks_since_heartbeat >= self.config.heartbeat_ticks {
            self.ticks_since_heartbeat = 0;
            self.broadcast_heartbeat();
            self.resume_transfers();
        }
        self.refill_transfers();
        Ok(())
    }

    pub(super) fn broadcast_heartbeat(&mut self) {
        self.start_lease_round();
        let round = self.reads.round();
        for (&peer, follower) in &self.progress {
            let commit = commit_within(self.log.commit, follower.matched);
            self.ready.send.push((
                peer,
                Message::Heartbeat {
                    term: self.term,
                    commit,
                    round,
                },
            ));
        }
    }

    pub(super) fn append_as_leader(
        &mut self,
        kind: EntryKind,
        data: Arc<[u8]>,
    ) -> Result<Index, InvariantViolation> {
        let index = self.log.last() + 1;
        let entry = Entry {
            term: self.term,
            index,
            kind,
            data,
        };
        self.put(entry)?;
        for peer in self.peers() {
            self.send_entries(peer);
        }
        Ok(index)
    }

    /// Sends a follower the entries that it is missing, as far as its in-flight window allows.
    pub(super) fn send_entries(&mut self, to: ServerId) {
        let Some(follower) = self.progress.get_mut(&to) else {
            return;
        };
        while follower.is_open(
            self.config.max_inflight_messages,
            self.config.max_inflight_bytes,
        ) {
            let prev_index = follower.next - 1;
            let Some(prev_term) = self.log.term(prev_index) else {
                // The entries were compacted, so send a snapshot (Raft, section 7).
                self.begin_transfer(to);
                return;
            };
            let entries =
                self.log
                    .read(follower.next, self.log.last(), self.config.max_append_bytes);
            let probing = matches!(follower.flow, Flow::Probe { .. });
            if entries.is_empty() && !probing {
                return;
            }
            let last = prev_index + entries.len() as u64;
            let bytes = entries.iter().map(|entry| entry.data.len()).sum();
            follower.sent(last, bytes);
            let commit = self.log.commit;
            follower.sent_commit = commit.min(last);
            self.ready.send.push((
                to,
                Message::Append {
                    term: self.term,
                    prev_index,
                    prev_term,
                    entries,
                    commit,
                },
            ));
            if probing {
                return;
            }
        }
    }

    /// Sends an empty append, which confirms that the follower has everything sent so far and carries the commit index.
    fn send_empty(&mut self, to: ServerId) {
        let Some(follower) = self.progress.get_mut(&to) else {
            return;
        };
        let prev_index = follower.next - 1;
        if let Some(prev_term) = self.log.term(prev_index) {
            let commit = self.log.commit;
            follower.sent_commit = commit.min(prev_index);
            let append = Message::Append {
                term: self.term,
                prev_index,
                prev_term,
                entries: Vec::new(),
                commit,
            };
            self.send(to, append);
        }
    }

    /// Sends a new commit index immediately, because the follower's clients are waiting for it. Sends nothing if
    /// entries, which also carry the commit index, are about to be sent.
    fn send_commit(&mut self, to: ServerId) {
        let advanced = self.progress.get(&to).is_some_and(|follower| {
            matches!(follower.flow, Flow::Replicate { .. })
                && follower.next > self.log.last()
                && self.log.commit.min(follower.next - 1) > follower.sent_commit
        });
        if advanced {
            self.send_empty(to);
        }
    }

    pub(super) fn receive_append_reply(
        &mut self,
        from: ServerId,
        result: AppendResult,
    ) -> Result<(), InvariantViolation> {
        let last = self.log.last();
        let Some(follower) = self.progress.get_mut(&from) else {
            return Ok(());
        };
        follower.active = true;
        match result {
            AppendResult::Matched { index } => {
                if index > last {
                    return Err(InvariantViolation(format!(
                        "{from} has entry {index}, this leader's last is {last}"
                    )));
                }
                let advanced = follower.acknowledge(index);
                if follower.matched >= self.log.commit {
                    follower.is_rejoining = false;
                }
                match follower.flow {
                    Flow::Probe { .. } => follower.replicate(),
                    // The follower has caught up with the retained log, with or without the snapshot.
                    Flow::Snapshot(_) if follower.matched + 1 >= self.log.first() => {
                        follower.replicate()
                    }
                    _ => {}
                }
                if advanced {
                    self.advance_commit()?;
                }
                self.send_entries(from);
                self.send_commit(from);
                self.send_timeout_now_if_ready();
                if self.pending.is_some() {
                    self.advance_change()?;
                }
            }
            AppendResult::Conflict { at, last, term } => {
                match follower.flow {
                    // Ignore a response to an earlier request.
                    Flow::Probe { .. } if at != follower.next - 1 => return Ok(()),
                    Flow::Replicate { .. } if at <= follower.matched => return Ok(()),
                    Flow::Snapshot(_) => return Ok(()),
                    _ => {}
                }
                // Skip all entries from terms that the follower does not have, since they cannot match.
                let possible_match = self
                    .log
                    .last_not_after(last.min(at.saturating_sub(1)), term);
                if at <= follower.matched {
                    // The follower lost entries that it had acknowledged, with its disk or under a sync policy
                    // other than `always`. Lowering the match index is safe; keeping it would repeat the same request
                    // forever.
                    follower.matched = follower.matched.min(possible_match);
                }
                follower.probe();
                follower.next = (possible_match + 1).max(follower.matched + 1);
                self.send_entries(from);
            }
        }
        Ok(())
    }

    pub(super) fn receive_heartbeat_reply(&mut self, from: ServerId, round: u64) {
        let last = self.log.last();
        let Some(follower) = self.progress.get_mut(&from) else {
            return;
        };
        follower.active = true;
        follower.round = follower.round.max(round);
        follower.unblock(
            self.config.max_inflight_messages,
            self.config.max_inflight_bytes,
        );
        if follower.matched < last {
            // Entries or their acknowledgements may have been lost.
            match follower.flow {
                Flow::Replicate { .. } if follower.next > last => self.send_empty(from),
                _ => self.send_entries(from),
            }
        }
        self.confirm_reads();
    }

    /// Commits the highest index that a quorum has stored, if its entry is from this term (Raft, figure 8).
    pub(super) fn advance_commit(&mut self) -> Result<(), InvariantViolation> {
        let stored = |id| {
            if id == self.config.id {
                self.log.stable
            } else {
                self.matched(id)
            }
        };
        let mut index = self.members().agreed(stored);
        if Bug::LearnerCountsAsVoter.is_planted() {
            let mut members = self.members().clone();
            members.voters.append(&mut members.learners);
            index = index.max(members.agreed(stored));
        }
        let is_current_term =
            self.log.term(index) == Some(self.term) || Bug::EarlierTermCommitted.is_planted();
        if index > self.log.commit && is_current_term {
            let previous_commit = self.log.commit;
            self.commit_to(index);
            self.grant_admissions(previous_commit);
            self.admit_waiting_reads();
            // This includes removed servers, so that they learn of their removal.
            let followers: Vec<ServerId> = self.progress.keys().copied().collect();
            for peer in followers {
                self.send_commit(peer);
            }
            self.advance_change()?;
        } else {
            // Entries that were already committed may have just become durable locally.
            self.queue_committed();
        }
        Ok(())
    }
}
