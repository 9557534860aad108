//! The words that consensus, storage and the machine share.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// A position in the replicated log; the first entry has index 1. Also the LSN of the delta log.
pub type Index = u64;
pub type Term = u64;

/// One member of the cluster; never 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ServerId(pub u64);

/// One of the parts that the keys are divided into, counted from 0. Each is a Raft group of its own, and all are on the
/// same servers.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct ShardId(pub u16);

impl ShardId {
    /// Its place in a list of all shards.
    pub fn place(self) -> usize {
        self.0.into()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EntryKind {
    /// Proposed by a new leader so that entries of earlier terms commit (Raft, section 5.4.2).
    Noop,
    /// An encoded [`crate::machine::Command`].
    Command,
    /// An encoded [`Membership`].
    Config,
}

impl EntryKind {
    /// What stands for it in segments and in archives.
    pub(crate) fn code(self) -> u8 {
        match self {
            EntryKind::Noop => 1,
            EntryKind::Command => 2,
            EntryKind::Config => 6,
        }
    }

    pub(crate) fn of_code(code: u8) -> Option<Self> {
        let kinds = [EntryKind::Noop, EntryKind::Command, EntryKind::Config];
        kinds.into_iter().find(|kind| kind.code() == code)
    }
}

/// One entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub term: Term,
    pub index: Index,
    pub kind: EntryKind,
    pub data: Arc<[u8]>,
}

/// What Raft must never forget (Raft, figure 2), and the commit index as a hint for restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    pub term: Term,
    pub vote: Option<ServerId>,
    pub commit: Index,
}

/// Which point of the log an image of the machine stands for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMeta {
    pub index: Index,
    pub term: Term,
    /// The members as of `index`.
    pub members: Membership,
}

/// Names a cluster. Its first leader makes the name up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub u64);

/// Who belongs to the cluster (Raft thesis, chapter 4).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredMembership", into = "StoredMembership")]
pub struct Membership {
    /// `None`: no leader has named it yet.
    pub cluster: Option<ClusterId>,
    /// Those who vote.
    pub voters: BTreeSet<ServerId>,
    /// While a change is under way (joint consensus): those who voted before it; a decision needs a majority
    /// of both. Empty otherwise.
    pub outgoing: BTreeSet<ServerId>,
    /// Those who receive everything and decide nothing.
    pub learners: BTreeSet<ServerId>,
    /// Where the servers hear each other, for those that joined later than their configuration was written.
    pub addresses: BTreeMap<ServerId, String>,
}

impl Membership {
    /// A cluster of voters only.
    pub fn of(voters: impl IntoIterator<Item = ServerId>) -> Self {
        Self {
            voters: voters.into_iter().collect(),
            ..Self::default()
        }
    }
}

/// A membership as it stands in logs, checkpoints and messages.
///
/// The cluster's name stands where the address of server 0 would, which there is never: programs from before there
/// were names keep it with the addresses and pass it on.
#[derive(Serialize, Deserialize)]
struct StoredMembership {
    voters: BTreeSet<ServerId>,
    outgoing: BTreeSet<ServerId>,
    learners: BTreeSet<ServerId>,
    addresses: BTreeMap<ServerId, String>,
}

pub(crate) const NOBODY: ServerId = ServerId(0);

impl From<Membership> for StoredMembership {
    fn from(members: Membership) -> Self {
        let mut addresses = members.addresses;
        addresses.extend(members.cluster.map(|name| (NOBODY, name.to_string())));
        Self {
            voters: members.voters,
            outgoing: members.outgoing,
            learners: members.learners,
            addresses,
        }
    }
}

impl From<StoredMembership> for Membership {
    fn from(stored: StoredMembership) -> Self {
        let mut addresses = stored.addresses;
        let name = addresses.remove(&NOBODY);
        Self {
            cluster: name.and_then(|name| u64::from_str_radix(&name, 16).ok().map(ClusterId)),
            voters: stored.voters,
            outgoing: stored.outgoing,
            learners: stored.learners,
            addresses,
        }
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Display for ServerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// The sum over all entries of a state: equal for equal content.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Root(pub u128);

/// Names a history: 0 until a state of the past is restored, and another number after each restore. A server that joins takes it
/// over with its first image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Lineage(pub u64);

impl Lineage {
    pub fn is_restored(self) -> bool {
        self.0 != 0
    }

    /// Whether both can be of one history. Odd numbers were given by earlier versions, in which a server that joined kept 0.
    pub fn fits(self, other: Self) -> bool {
        self == other || matches!((self.0, other.0), (0, given) | (given, 0) if given % 2 == 1)
    }
}

impl fmt::Display for Root {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for Root {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Root({self})")
    }
}

impl TryFrom<String> for Root {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        u128::from_str_radix(&text, 16).map(Root)
    }
}

impl From<Root> for String {
    fn from(root: Root) -> Self {
        root.to_string()
    }
}

impl fmt::Display for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a program from before there were names of clusters reads and writes.
    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    struct Earlier {
        voters: BTreeSet<ServerId>,
        outgoing: BTreeSet<ServerId>,
        learners: BTreeSet<ServerId>,
        addresses: BTreeMap<ServerId, String>,
    }

    #[test]
    fn earlier_programs_pass_the_name_of_the_cluster_on_unchanged() {
        let mut members = Membership::of([1, 2].map(ServerId));
        members.addresses = [(ServerId(2), "b:2".into())].into();
        let unnamed = postcard::to_stdvec(&members).unwrap();
        let earlier: Earlier = postcard::from_bytes(&unnamed).unwrap();
        assert_eq!(earlier.addresses.len(), 1);

        members.cluster = Some(ClusterId(0xab));
        let bytes = postcard::to_stdvec(&members).unwrap();
        let earlier: Earlier = postcard::from_bytes(&bytes).unwrap();
        assert_eq!(postcard::to_stdvec(&earlier).unwrap(), bytes);
        assert_eq!(postcard::from_bytes::<Membership>(&bytes).unwrap(), members);

        let json = serde_json::to_string(&members).unwrap();
        let earlier: Earlier = serde_json::from_str(&json).unwrap();
        assert_eq!(serde_json::to_string(&earlier).unwrap(), json);
        assert_eq!(serde_json::from_str::<Membership>(&json).unwrap(), members);
    }
}
