//! A committed entry cannot be lost (Raft, section 5.4). When an entry is first committed, it must be durable on a quorum,
//! and no server that lacks it may be able to win an election.
//!
//! Both are decided from what the simulated disks have synced, with quorum arithmetic that is independent of strata's.

use super::Violation;
use super::log_matching::{EntryId, LogMatching};
use std::collections::{BTreeMap, BTreeSet};
use strata::raft::Raft;
use strata::types::{Index, Membership, ServerId};

#[derive(Default)]
pub struct Commitment {
    /// The highest commit index of any server.
    commit: Index,
    /// The last entry that each server has synced.
    durable: BTreeMap<ServerId, EntryId>,
    /// The configuration of each running server after its previous step, with its version. Commits are checked against
    /// it, because a leader may append the next configuration in the same step in which it commits.
    configurations: BTreeMap<ServerId, (u64, Membership)>,
}

impl Commitment {
    /// Returns the highest commit index of any server.
    pub fn commit(&self) -> Index {
        self.commit
    }

    pub fn started(&mut self, id: ServerId) {
        self.configurations.remove(&id);
    }

    pub fn check(
        &mut self,
        raft: &Raft,
        durable: EntryId,
        logs: &LogMatching,
    ) -> Result<(), Violation> {
        let id = raft.id();
        // A server that has lost its disk counts as down, with its old log, for as long as it abstains. A leader may still
        // receive acknowledgements of that log.
        if !raft.abstains() {
            self.durable.insert(id, durable);
        }
        let before = self.configurations.get(&id);
        if raft.commit() > self.commit {
            self.commit = raft.commit();
            // A commit index that a server recovers at its start was decided in a configuration that is not known here.
            if let Some((_, members)) = before {
                self.check_entry(id, EntryId::in_log(raft, raft.commit()), members, logs)?;
            }
        }
        if before.is_none_or(|(version, _)| *version != raft.members_version()) {
            let now = (raft.members_version(), raft.members().clone());
            self.configurations.insert(id, now);
        }
        Ok(())
    }

    fn check_entry(
        &self,
        id: ServerId,
        entry: EntryId,
        members: &Membership,
        logs: &LogMatching,
    ) -> Result<(), Violation> {
        let last = |server: &ServerId| self.durable.get(server).copied().unwrap_or_default();
        let voters = || members.voters.union(&members.outgoing).copied();
        let (holders, others): (BTreeSet<_>, BTreeSet<_>) =
            voters().partition(|voter| logs.contains(last(voter), entry));
        if !is_quorum(members, &holders) {
            let mut configuration = names(&members.voters);
            if !members.outgoing.is_empty() {
                configuration += &format!(" joint with {}", names(&members.outgoing));
            }
            return Err(Violation(format!(
                "{id} committed {entry}, which is durable on {}: not a quorum of {configuration}",
                names(&holders)
            )));
        }
        for candidate in others {
            let supporters = voters()
                .filter(|voter| last(voter) <= last(&candidate))
                .collect();
            if is_quorum(members, &supporters) {
                return Err(Violation(format!(
                    "{id} committed {entry}, but {candidate} lacks it and could be elected by {}: its log ends with {}",
                    names(&supporters),
                    last(&candidate)
                )));
            }
        }
        Ok(())
    }
}

/// Returns whether `servers` include a majority of the voters, and in a joint configuration also of the outgoing voters.
fn is_quorum(members: &Membership, servers: &BTreeSet<ServerId>) -> bool {
    let is_majority =
        |voters: &BTreeSet<ServerId>| 2 * voters.intersection(servers).count() > voters.len();
    is_majority(&members.voters) && (members.outgoing.is_empty() || is_majority(&members.outgoing))
}

fn names(servers: &BTreeSet<ServerId>) -> String {
    let names: Vec<_> = servers.iter().map(ServerId::to_string).collect();
    format!("[{}]", names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Commits an entry while servers 1, 2, ... have synced logs with these terms.
    fn commit(
        index: Index,
        term: u64,
        members: &Membership,
        synced: &[&[u64]],
    ) -> Result<(), String> {
        let (mut commitment, mut logs) = (Commitment::default(), LogMatching::default());
        for (id, terms) in (1..).map(ServerId).zip(synced) {
            let mut last = EntryId::default();
            for (index, &term) in (1..).zip(*terms) {
                logs.link(id, last, EntryId { term, index }).unwrap();
                last = EntryId { term, index };
            }
            commitment.durable.insert(id, last);
        }
        let checked = commitment.check_entry(ServerId(1), EntryId { term, index }, members, &logs);
        checked.map_err(|violation| violation.0)
    }

    #[test]
    fn a_majority_is_not_enough_in_figure_8() {
        let members = Membership::from_voters((1..=5).map(ServerId));
        let error = commit(
            2,
            2,
            &members,
            &[&[1, 2, 4], &[1, 2], &[1, 2], &[1], &[1, 3]],
        )
        .unwrap_err();
        assert!(
            error.contains("n5 lacks it and could be elected"),
            "{error}"
        );
        let safe: [&[u64]; 5] = [&[1, 2, 4], &[1, 2, 4], &[1, 2, 4], &[1], &[1, 3]];
        assert_eq!(commit(2, 2, &members, &safe), Ok(()));
    }

    #[test]
    fn a_joint_configuration_needs_the_old_majority_too() {
        let mut members = Membership::from_voters([1, 2, 4].map(ServerId));
        let synced: [&[u64]; 4] = [&[1], &[], &[], &[1]];
        assert_eq!(commit(1, 1, &members, &synced), Ok(()));
        members.outgoing = [1, 2, 3].map(ServerId).into();
        let error = commit(1, 1, &members, &synced).unwrap_err();
        assert!(error.contains("not a quorum"), "{error}");
    }
}
