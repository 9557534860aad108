//! Log matching (Raft, section 5.3): two logs that share an entry are identical up to it.
//!
//! By induction it is enough that an entry has the same predecessor in every log. The entries of all logs then form a tree,
//! and the last entry of a log determines all others, including the compacted ones.

use super::Violation;
use std::collections::BTreeMap;
use std::fmt;
use strata::raft::Raft;
use strata::types::{Index, ServerId, Term};

/// Identifies an entry. Of two logs, the one with the greater last entry is more up to date (Raft, section 5.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryId {
    pub term: Term,
    pub index: Index,
}

impl EntryId {
    /// Returns the entry at `index`, with term 0 if the log does not know its term.
    pub fn in_log(raft: &Raft, index: Index) -> Self {
        let term = raft.term_at(index).unwrap_or(0);
        Self { term, index }
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {} of term {}", self.index, self.term)
    }
}

/// The tree of all entries that any server has had.
#[derive(Default)]
pub struct LogMatching {
    predecessors: BTreeMap<EntryId, EntryId>,
}

impl LogMatching {
    /// Checks the entries that are new to the tree, and both ends of the log: an append changes one, a snapshot the other.
    pub fn check(&mut self, raft: &Raft) -> Result<(), Violation> {
        let indexes = raft.first_index()..=raft.last_index();
        let mut link = |index| {
            let previous = EntryId::in_log(raft, index - 1);
            self.link(raft.id(), previous, EntryId::in_log(raft, index))
        };
        for index in indexes.clone().rev() {
            if !link(index)? {
                break;
            }
        }
        if !indexes.is_empty() {
            link(*indexes.start())?;
        }
        Ok(())
    }

    /// Records that `entry` follows `previous` in a server's log. Returns whether that is new.
    pub(super) fn link(
        &mut self,
        id: ServerId,
        previous: EntryId,
        entry: EntryId,
    ) -> Result<bool, Violation> {
        // After a restart, the term before the first entry may be unknown.
        if previous.term == 0 && previous.index > 0 {
            return Ok(false);
        }
        match self.predecessors.insert(entry, previous) {
            Some(known) if known != previous => Err(Violation(format!(
                "logs do not match: {entry} follows {previous} on {id}, and {known} in another log"
            ))),
            known => Ok(known.is_none()),
        }
    }

    /// Returns whether the log that ends with `last` contains `entry`. Returns true if the log's history is unknown.
    pub fn contains(&self, mut last: EntryId, entry: EntryId) -> bool {
        while last.index > entry.index && last.term > entry.term {
            match self.predecessors.get(&last) {
                Some(previous) => last = *previous,
                None => return true,
            }
        }
        last.term == entry.term && last.index >= entry.index
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: Index, term: Term) -> EntryId {
        EntryId { term, index }
    }

    #[test]
    fn an_entry_with_two_predecessors_is_a_violation() {
        let mut logs = LogMatching::default();
        assert_eq!(logs.link(ServerId(1), entry(4, 2), entry(5, 2)), Ok(true));
        assert_eq!(logs.link(ServerId(2), entry(4, 2), entry(5, 2)), Ok(false));
        assert_eq!(logs.link(ServerId(2), entry(4, 0), entry(5, 2)), Ok(false));
        assert!(logs.link(ServerId(3), entry(4, 3), entry(5, 2)).is_err());
    }

    #[test]
    fn a_log_contains_only_the_entries_of_its_own_branch() {
        let mut logs = LogMatching::default();
        logs.link(ServerId(1), entry(1, 1), entry(2, 3)).unwrap();
        logs.link(ServerId(1), entry(2, 3), entry(3, 3)).unwrap();
        assert!(logs.contains(entry(3, 3), entry(1, 1)));
        assert!(logs.contains(entry(3, 3), entry(2, 3)));
        assert!(!logs.contains(entry(3, 3), entry(2, 1)));
        assert!(!logs.contains(entry(3, 3), entry(2, 2)));
        assert!(!logs.contains(entry(3, 3), entry(4, 3)));
    }
}
