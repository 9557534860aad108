//! Accepting a leader's entries (Raft, section 5.3).

use super::{AppendResult, InvariantViolation, Message, Raft};
use crate::bugs::Bug;
use crate::types::{Entry, Index, ServerId, Term};

/// Limits the leader's commit index to the part of a follower's log that is known to match the leader's. What follows may be
/// left over from an earlier leader.
pub(super) fn commit_within(commit: Index, matched: Index) -> Index {
    if Bug::CommitBeyondMatchIndex.is_planted() {
        return commit;
    }
    commit.min(matched)
}

impl Raft {
    pub(super) fn receive_append(
        &mut self,
        from: ServerId,
        mut prev_index: Index,
        prev_term: Term,
        mut entries: Vec<Entry>,
        commit: Index,
    ) -> Result<(), InvariantViolation> {
        if self.receiving.installing.is_some() && self.lost.is_none() {
            // The log is about to be replaced. The leader will retry.
            return Ok(());
        }
        self.check_committed_entries(from, (prev_index, prev_term), &entries)?;
        if prev_index < self.log.commit {
            // Committed entries match the leader's log, so skip them.
            let committed_count = (self.log.commit - prev_index).min(entries.len() as u64);
            entries.drain(..committed_count as usize);
            if committed_count == 0 || entries.is_empty() {
                self.acknowledge(from, self.log.commit, commit);
                return Ok(());
            }
            prev_index += committed_count;
        } else if self.log.term(prev_index) != Some(prev_term)
            && !(Bug::UnknownTermMatches.is_planted() && self.log.term(prev_index).is_none())
        {
            let last = self
                .log
                .last_not_after(prev_index.saturating_sub(1), prev_term);
            let term = self.log.term(last).unwrap_or(0);
            let at = prev_index;
            self.reply_append(from, AppendResult::Conflict { at, last, term });
            return Ok(());
        }
        let matched = prev_index + entries.len() as u64;
        for entry in entries {
            match self.log.term(entry.index) {
                Some(term) if term == entry.term && !Bug::TruncateWithoutConflict.is_planted() => {}
                Some(_) => {
                    self.truncate_log(entry.index)?;
                    self.put(entry)?;
                }
                None if entry.index == self.log.last() + 1 => self.put(entry)?,
                None => {
                    return Err(InvariantViolation(format!(
                        "entry {} after the log's last {}",
                        entry.index,
                        self.log.last()
                    )));
                }
            }
        }
        self.acknowledge(from, matched, commit);
        Ok(())
    }

    /// Fails if the leader's entries conflict with committed ones. A leader has every committed entry (Raft, 5.4), and
    /// one that does not would eventually spread its wrong log. Only entries whose terms are still known here can be
    /// checked.
    fn check_committed_entries(
        &self,
        from: ServerId,
        prev: (Index, Term),
        entries: &[Entry],
    ) -> Result<(), InvariantViolation> {
        let sent = entries.iter().map(|entry| (entry.index, entry.term));
        for (index, term) in std::iter::once(prev).chain(sent) {
            if index > self.log.commit {
                break;
            }
            let Some(local_term) = self.log.term(index) else {
                continue;
            };
            // The term of the entry before a log's first one may be unknown, which is represented as 0.
            if local_term != term && local_term != 0 && term != 0 {
                return Err(InvariantViolation(format!(
                    "{from} is the leader of term {} and sent entry {index} of term {term}, committed here in term {local_term}",
                    self.term
                )));
            }
        }
        Ok(())
    }

    /// Acknowledges the log up to `matched` once it is durable, and advances the commit index.
    fn acknowledge(&mut self, from: ServerId, matched: Index, commit: Index) {
        self.stop_receiving();
        self.reply_append(from, AppendResult::Matched { index: matched });
        self.commit_to(commit_within(commit, matched));
    }

    fn reply_append(&mut self, to: ServerId, result: AppendResult) {
        let term = self.term;
        self.send_when_durable(to, Message::AppendReply { term, result });
    }

    pub(super) fn receive_heartbeat(&mut self, from: ServerId, commit: Index, round: u64) {
        if self.receiving.installing.is_none() {
            self.commit_to(commit);
        }
        let term = self.term;
        let reply = Message::HeartbeatReply { term, round };
        self.send(from, reply);
        self.request_snapshot(from);
    }
}
