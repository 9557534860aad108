//! A server that has lost its disk helps to elect no leader until its log has reached everything that was committed
//! before the loss (Raft thesis, 3.8).

use super::Violation;
use std::collections::{BTreeMap, BTreeSet};
use strata::raft::Message;
use strata::types::{Index, ServerId};

#[derive(Default)]
pub struct Abstention {
    /// For each server that has lost its disk, the highest commit index of any server at that time.
    required: BTreeMap<ServerId, Index>,
    /// The servers that have voted since their last check.
    voted: BTreeSet<ServerId>,
}

impl Abstention {
    pub fn wiped(&mut self, id: ServerId, commit: Index) {
        self.required.insert(id, commit);
    }

    /// Records that a server has its disk back.
    pub fn remounted(&mut self, id: ServerId) {
        self.required.remove(&id);
    }

    pub fn record(&mut self, from: ServerId, message: &Message) {
        if let Message::VoteRequest { pre: false, .. }
        | Message::VoteReply {
            pre: false,
            granted: true,
            ..
        } = message
        {
            self.voted.insert(from);
        }
    }

    /// Checks a server after a step.
    pub fn check(&mut self, id: ServerId, last_index: Index) -> Result<(), Violation> {
        let required = self.required.get(&id).copied().unwrap_or(0);
        if self.voted.remove(&id) && last_index < required {
            return Err(Violation(format!(
                "{id} voted although its log ends at {last_index}; entry {required} was committed before it lost its disk"
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wiped_server_may_vote_only_with_all_earlier_commits() {
        let (id, mut abstention) = (ServerId(1), Abstention::default());
        let vote = Message::VoteReply {
            term: 2,
            pre: false,
            granted: true,
        };
        abstention.wiped(id, 7);
        assert!(abstention.check(id, 0).is_ok());
        abstention.record(id, &vote);
        assert!(abstention.check(id, 6).is_err());
        abstention.record(id, &vote);
        assert!(abstention.check(id, 7).is_ok());
    }
}
