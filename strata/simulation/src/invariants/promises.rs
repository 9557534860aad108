//! A server keeps what its messages promise, also across a crash (Raft, figure 2, persistent state): until it moves to a
//! later term, it neither changes its vote nor drops entries that it has acknowledged.

use super::Violation;
use std::collections::BTreeMap;
use strata::raft::{AppendResult, Message};
use strata::types::{Index, ServerId, Term};

/// The latest promises of each server.
#[derive(Default)]
pub struct Promises {
    votes: BTreeMap<ServerId, (Term, ServerId)>,
    acknowledged: BTreeMap<ServerId, (Term, Index)>,
}

impl Promises {
    pub fn record(&mut self, from: ServerId, to: ServerId, message: &Message) {
        match *message {
            Message::VoteRequest {
                term, pre: false, ..
            } => self.record_vote(from, term, from),
            Message::VoteReply {
                term,
                pre: false,
                granted: true,
            } => self.record_vote(from, term, to),
            Message::AppendReply {
                term,
                result: AppendResult::Matched { index },
            } => {
                let latest = self.acknowledged.entry(from).or_default();
                *latest = (term, index).max(*latest);
            }
            _ => {}
        }
    }

    fn record_vote(&mut self, voter: ServerId, term: Term, candidate: ServerId) {
        if self
            .votes
            .get(&voter)
            .is_none_or(|(latest, _)| *latest < term)
        {
            self.votes.insert(voter, (term, candidate));
        }
    }

    /// Releases a server from its promises.
    pub fn release(&mut self, id: ServerId) {
        self.votes.remove(&id);
        self.acknowledged.remove(&id);
    }

    /// Checks the current state of a server against its promises.
    pub fn check(
        &self,
        id: ServerId,
        term: Term,
        vote: Option<ServerId>,
        last_index: Index,
    ) -> Result<(), Violation> {
        if let Some(&(voted_in, candidate)) = self.votes.get(&id)
            && (term < voted_in || (term == voted_in && vote != Some(candidate)))
        {
            let vote = vote.map_or("no candidate".into(), |vote| vote.to_string());
            return Err(Violation(format!(
                "{id} voted for {candidate} in term {voted_in}, and now has a vote for {vote} in term {term}"
            )));
        }
        if let Some(&(acknowledged_in, index)) = self.acknowledged.get(&id)
            && (term, last_index) < (acknowledged_in, index)
        {
            return Err(Violation(format!(
                "{id} acknowledged entry {index} in term {acknowledged_in}, and its log now ends at {last_index} in term {term}"
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOLLOWER: ServerId = ServerId(1);
    const LEADER: ServerId = ServerId(2);

    #[test]
    fn a_vote_binds_until_a_later_term() {
        let mut promises = Promises::default();
        promises.record(
            FOLLOWER,
            LEADER,
            &Message::VoteReply {
                term: 3,
                pre: false,
                granted: true,
            },
        );
        let holds = |term, vote| promises.check(FOLLOWER, term, vote, 0).is_ok();
        assert!(holds(3, Some(LEADER)) && holds(4, None));
        assert!(!holds(3, None) && !holds(3, Some(FOLLOWER)) && !holds(2, Some(LEADER)));
    }

    #[test]
    fn an_acknowledgement_binds_until_a_later_term() {
        let mut promises = Promises::default();
        for index in [7, 5] {
            let result = AppendResult::Matched { index };
            promises.record(FOLLOWER, LEADER, &Message::AppendReply { term: 3, result });
        }
        let holds = |term, last_index| promises.check(FOLLOWER, term, None, last_index).is_ok();
        assert!(holds(3, 7) && holds(4, 2));
        assert!(!holds(3, 6) && !holds(2, 7));
    }
}
