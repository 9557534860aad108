//! Quorum calculations, and the membership that is in effect at each log index.
//!
//! During joint consensus (Raft thesis, 4.3), every decision needs a majority of the old voters *and* a majority of the
//! new ones. This module only does set arithmetic; [`super::change`] decides when the sets change.

use super::InvariantViolation;
use crate::bugs::Bug;
use crate::types::{Entry, Index, Membership, ServerId};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

impl Membership {
    /// Whether two sets of voters must agree.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns whether the server is in the current or the outgoing set of voters.
    pub fn is_voter(&self, id: ServerId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    pub fn contains(&self, id: ServerId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// All servers that receive entries.
    pub fn all_servers(&self) -> BTreeSet<ServerId> {
        let sets = [&self.voters, &self.outgoing, &self.learners];
        sets.into_iter().flatten().copied().collect()
    }

    /// Returns whether the servers that satisfy `predicate` are a majority of each set of voters.
    pub(crate) fn has_quorum(&self, predicate: impl Fn(ServerId) -> bool) -> bool {
        self.sets()
            .all(|set| set.iter().filter(|&&id| predicate(id)).count() > set.len() / 2)
    }

    /// Returns the highest value, such as a match index, that a majority of each set of voters has reached.
    pub(crate) fn agreed(&self, reached: impl Fn(ServerId) -> u64) -> u64 {
        let majority_value = |set: &BTreeSet<ServerId>| {
            let mut numbers: Vec<u64> = set.iter().map(|&id| reached(id)).collect();
            numbers.sort_unstable_by(|a, b| b.cmp(a));
            numbers.get(set.len() / 2).copied().unwrap_or(0)
        };
        self.sets().map(majority_value).min().unwrap_or(0)
    }

    /// Returns the sets that must each have a majority. Without voters there is never a quorum.
    fn sets(&self) -> impl Iterator<Item = &BTreeSet<ServerId>> {
        let outgoing = Some(&self.outgoing)
            .filter(|set| !set.is_empty() && !Bug::JointQuorumIgnoresOldVoters.is_planted());
        std::iter::once(&self.voters).chain(outgoing)
    }

    /// Returns the joint membership for the transition to `voters`.
    pub(super) fn entering(&self, voters: BTreeSet<ServerId>) -> Self {
        let learners = self.learners.difference(&voters).copied().collect();
        Self {
            cluster: self.cluster,
            outgoing: self.voters.clone(),
            voters,
            learners,
            addresses: self.addresses.clone(),
        }
    }

    /// Returns the final membership that follows this joint one.
    pub(super) fn leaving(&self) -> Self {
        let mut next = Self {
            outgoing: BTreeSet::new(),
            ..self.clone()
        };
        let remaining = next.all_servers();
        next.addresses.retain(|id, _| remaining.contains(id));
        next
    }

    pub(crate) fn encode(&self) -> Arc<[u8]> {
        postcard::to_vec(self)
            .expect("a membership is plain data")
            .into()
    }

    pub(super) fn decode(entry: &Entry) -> Result<Self, InvariantViolation> {
        postcard::from_bytes(&entry.data).map_err(|error| {
            InvariantViolation(format!(
                "entry {} is not a valid membership: {error}",
                entry.index
            ))
        })
    }
}

/// The memberships in the log. The newest is in effect whether or not it is committed (Raft thesis, 4.1). Older ones
/// are needed if the log is truncated, and for snapshots at earlier indexes.
#[derive(Clone, Debug)]
pub(super) struct Configs {
    /// Memberships with the index at which each takes effect. Never empty.
    list: VecDeque<(Index, Membership)>,
    /// Incremented on every change.
    pub version: u64,
}

impl Configs {
    pub fn new(index: Index, members: Membership) -> Self {
        Self {
            list: VecDeque::from([(index, members)]),
            version: 1,
        }
    }

    fn newest(&self) -> &(Index, Membership) {
        self.list.back().expect("there is always a membership")
    }

    /// Returns the membership in effect.
    pub fn current(&self) -> &Membership {
        &self.newest().1
    }

    /// Returns the index at which the current membership took effect.
    pub fn index(&self) -> Index {
        self.newest().0
    }

    /// Returns the membership in effect at `index`, or the oldest known one for an earlier index.
    pub fn at(&self, index: Index) -> &Membership {
        let known = self.list.iter().rev().find(|(since, _)| *since <= index);
        known.map_or(&self.list[0].1, |(_, members)| members)
    }

    pub fn push(&mut self, index: Index, members: Membership) {
        debug_assert!(index > self.index());
        self.list.push_back((index, members));
        self.version += 1;
    }

    /// Removes the memberships at index `from` and later.
    pub fn truncate(&mut self, from: Index) {
        while self.list.len() > 1 && self.index() >= from {
            self.list.pop_back();
            self.version += 1;
        }
    }

    /// Discards the memberships that were superseded at or before `index`.
    pub(crate) fn forget_before(&mut self, index: Index) {
        while self.list.len() > 1 && self.list[1].0 <= index {
            self.list.pop_front();
        }
    }

    /// Replaces the memberships up to `index` with a snapshot's. `last` is the log's last index.
    pub fn restore(&mut self, index: Index, members: Membership, last: Index) {
        self.list
            .retain(|(since, _)| *since > index && *since <= last);
        self.list.push_front((index, members));
        self.version += 1;
    }

    /// Returns the members of the committed membership and of all later ones. A removed server receives entries until
    /// its removal is committed.
    pub fn recipients(&self, commit: Index) -> BTreeSet<ServerId> {
        let memberships = self.since(commit);
        memberships.flat_map(Membership::all_servers).collect()
    }

    /// Returns whether a server may campaign: it is a voter, or was one before a change that may not be committed yet.
    /// If only the removed server has that change, it has the longest log and no other server could win (Raft thesis,
    /// 4.2.2).
    pub(crate) fn may_campaign(&self, id: ServerId, commit: Index) -> bool {
        self.since(commit).any(|members| members.is_voter(id))
    }

    /// Returns the membership in effect at `index` and all later ones.
    fn since(&self, index: Index) -> impl Iterator<Item = &Membership> {
        let begin = self.list.iter().rposition(|(since, _)| *since <= index);
        let memberships = self.list.iter().skip(begin.unwrap_or(0));
        memberships.map(|(_, members)| members)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(numbers: &[u64]) -> BTreeSet<ServerId> {
        numbers.iter().copied().map(ServerId).collect()
    }

    fn joint(voters: &[u64], outgoing: &[u64]) -> Membership {
        Membership {
            voters: ids(voters),
            outgoing: ids(outgoing),
            ..Membership::default()
        }
    }

    #[test]
    fn a_joint_quorum_is_a_majority_of_both_sets() {
        let members = joint(&[3, 4, 5], &[1, 2, 3]);
        let quorum = |acks: &[u64]| members.has_quorum(|id| acks.contains(&id.0));
        assert!(quorum(&[1, 3, 4]));
        assert!(quorum(&[1, 2, 4, 5]));
        assert!(!quorum(&[1, 2, 3]), "only one of the new voters");
        assert!(!quorum(&[3, 4, 5]), "only one of the old voters");
    }

    #[test]
    fn learners_and_non_members_do_not_count_towards_a_quorum() {
        let mut members = Membership::from_voters([1, 2, 3].map(ServerId));
        members.learners = ids(&[4, 5]);
        assert!(!members.has_quorum(|id| [1, 4, 5, 9].contains(&id.0)));
        assert!(members.has_quorum(|id| [1, 2].contains(&id.0)));
    }

    #[test]
    fn an_even_number_of_voters_needs_more_than_half() {
        let members = Membership::from_voters([1, 2, 3, 4].map(ServerId));
        assert!(!members.has_quorum(|id| id.0 <= 2));
        assert!(members.has_quorum(|id| id.0 <= 3));
        assert_eq!(members.agreed(|id| id.0 * 10), 20);
    }

    #[test]
    fn the_committed_index_of_a_joint_membership_is_the_lower_one() {
        let matched = |id: ServerId| [0, 9, 7, 5, 3, 1][id.0 as usize];
        assert_eq!(joint(&[1, 2, 3], &[]).agreed(matched), 7);
        assert_eq!(joint(&[3, 4, 5], &[]).agreed(matched), 3);
        assert_eq!(joint(&[3, 4, 5], &[1, 2, 3]).agreed(matched), 3);
        assert_eq!(joint(&[1], &[4, 5]).agreed(matched), 1);
    }

    #[test]
    fn without_voters_nothing_is_decided() {
        let empty = Membership::default();
        assert!(!empty.has_quorum(|_| true));
        assert_eq!(empty.agreed(|_| 7), 0);
    }

    #[test]
    fn leaving_a_joint_membership_drops_removed_voters_and_their_addresses() {
        let mut members = Membership::from_voters([1, 2, 3].map(ServerId));
        members.learners = ids(&[4]);
        members.addresses = [(ServerId(2), "b:2".into()), (ServerId(4), "d:4".into())].into();
        let joint = members.entering(ids(&[1, 3, 4]));
        assert_eq!(
            (joint.learners.len(), joint.outgoing.clone()),
            (0, ids(&[1, 2, 3]))
        );
        assert_eq!(joint.addresses.len(), 2);
        let final_members = joint.leaving();
        assert_eq!(final_members.voters, ids(&[1, 3, 4]));
        assert_eq!(
            final_members
                .addresses
                .keys()
                .copied()
                .collect::<BTreeSet<_>>(),
            ids(&[4])
        );
    }

    #[test]
    fn truncation_reverts_a_membership_and_a_snapshot_replaces_older_ones() {
        let with_voters = |count: u64| Membership::from_voters((1..=count).map(ServerId));
        let mut configs = Configs::new(0, with_voters(1));
        configs.push(3, with_voters(2));
        configs.push(7, with_voters(3));
        assert_eq!(
            (configs.at(2), configs.at(3), configs.at(9)),
            (&with_voters(1), &with_voters(2), &with_voters(3))
        );
        configs.truncate(7);
        assert_eq!((configs.current(), configs.index()), (&with_voters(2), 3));
        configs.push(8, with_voters(4));
        configs.restore(5, with_voters(5), 8);
        assert_eq!(
            (configs.at(7), configs.at(8)),
            (&with_voters(5), &with_voters(4))
        );
        configs.restore(9, with_voters(6), 9);
        assert_eq!((configs.current(), configs.index()), (&with_voters(6), 9));
    }

    #[test]
    fn removed_servers_receive_entries_until_the_removal_is_committed() {
        let mut configs = Configs::new(0, Membership::from_voters([1, 2].map(ServerId)));
        configs.push(5, Membership::from_voters([1, 3].map(ServerId)));
        assert_eq!(configs.recipients(4), ids(&[1, 2, 3]));
        assert_eq!(configs.recipients(5), ids(&[1, 3]));
        assert!(configs.may_campaign(ServerId(2), 4) && !configs.may_campaign(ServerId(2), 5));
    }
}
