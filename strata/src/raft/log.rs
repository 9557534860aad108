//! Raft's in-memory log: the entries after the compacted prefix, and the stable, commit and applied indexes.

use super::InvariantViolation;
use crate::bugs::Bug;
use crate::types::{Entry, Index, Term};
use std::collections::VecDeque;

/// Bytes that an entry occupies in addition to its data.
const ENTRY_OVERHEAD: u64 = 32;

#[derive(Clone, Debug)]
pub struct Log {
    /// Index of the entry before the first retained one.
    base_index: Index,
    base_term: Term,
    entries: VecDeque<Entry>,
    pub commit: Index,
    /// Highest index that was passed to the application.
    pub applied: Index,
    /// Highest index that is durable on this server.
    pub stable: Index,
}

impl Log {
    /// Creates a log of durable entries. `base` is the index and term of the entry before the first one.
    pub fn new(
        base: (Index, Term),
        entries: Vec<Entry>,
        commit: Index,
        applied: Index,
    ) -> Result<Self, InvariantViolation> {
        for (expected, entry) in (base.0 + 1..).zip(&entries) {
            if entry.index != expected {
                return Err(InvariantViolation(format!(
                    "recovered entry {} where {expected} belongs",
                    entry.index
                )));
            }
        }
        let stable = base.0 + entries.len() as u64;
        if commit > stable || applied > commit || applied < base.0 {
            return Err(InvariantViolation(format!(
                "recovered a log of {}..={stable} with commit {commit} and applied {applied}",
                base.0 + 1
            )));
        }
        Ok(Self {
            base_index: base.0,
            base_term: base.1,
            entries: entries.into(),
            commit,
            applied,
            stable,
        })
    }

    pub fn first(&self) -> Index {
        self.base_index + 1
    }

    pub fn last(&self) -> Index {
        self.base_index + self.entries.len() as u64
    }

    pub fn last_term(&self) -> Term {
        self.entries
            .back()
            .map_or(self.base_term, |entry| entry.term)
    }

    /// The term at an index, if it is still known.
    pub fn term(&self, index: Index) -> Option<Term> {
        match index.checked_sub(self.base_index)? {
            0 => Some(self.base_term),
            offset => self
                .entries
                .get(offset as usize - 1)
                .map(|entry| entry.term),
        }
    }

    /// Entries from `from` on, as many as fit into `max_bytes` but at least one.
    pub fn read(&self, from: Index, to: Index, max_bytes: usize) -> Vec<Entry> {
        let Some(start) = from.checked_sub(self.first()) else {
            return Vec::new();
        };
        let mut bytes = 0;
        self.entries
            .iter()
            .skip(start as usize)
            .take_while(|entry| {
                let first = bytes == 0;
                bytes += entry.data.len() + ENTRY_OVERHEAD as usize;
                entry.index <= to && (first || bytes <= max_bytes)
            })
            .cloned()
            .collect()
    }

    /// Returns the lowest index such that the entries after it, up to `to`, total at most `bytes`.
    pub(crate) fn lowest_within(&self, to: Index, bytes: u64) -> Index {
        let (mut index, mut sum) = (to.min(self.last()), 0);
        while index > self.base_index {
            let at = (index - self.base_index - 1) as usize;
            sum += self.entries[at].data.len() as u64 + ENTRY_OVERHEAD;
            if sum > bytes {
                break;
            }
            index -= 1;
        }
        index
    }

    /// Adds an entry at the end.
    pub fn push(&mut self, entry: Entry) {
        debug_assert_eq!(entry.index, self.last() + 1);
        self.entries.push_back(entry);
    }

    /// Removes the entries from `from` on. Fails if that includes a committed entry.
    pub fn truncate(&mut self, from: Index) -> Result<(), InvariantViolation> {
        if from <= self.commit {
            return Err(InvariantViolation(format!(
                "entry {from} is committed ({}) and conflicts",
                self.commit
            )));
        }
        self.entries.truncate((from - self.first()) as usize);
        self.stable = self.stable.min(from - 1);
        Ok(())
    }

    /// Discards the entries up to `to`, but none that is not yet applied and durable.
    pub fn compact(&mut self, to: Index) {
        let to = to.min(self.applied).min(self.stable);
        while self.base_index < to {
            let entry = self
                .entries
                .pop_front()
                .expect("applied entries are in the log");
            self.base_index = entry.index;
            self.base_term = entry.term;
        }
    }

    /// Resets the log after a snapshot was installed. Later entries are kept only if the log matches the snapshot
    /// (Raft, figure 13, step 6).
    pub fn restore(&mut self, index: Index, term: Term) {
        let matches = self.term(index) == Some(term)
            || (Bug::ConflictingSuffixKept.is_planted() && self.last() >= index);
        if matches && !Bug::MatchingSuffixDropped.is_planted() {
            self.commit = self.commit.max(index);
            self.applied = self.applied.max(index);
            // The entries up to the snapshot's index may not have been durable, but the snapshot is.
            self.stable = self.stable.max(index);
            self.compact(index);
            return;
        }
        self.entries.clear();
        (self.base_index, self.base_term) = (index, term);
        (self.commit, self.applied, self.stable) = (index, index, index);
    }

    /// Returns the last index up to `last` whose term is at most `term`. Two logs that conflict after it may still
    /// match there.
    pub(crate) fn last_not_after(&self, last: Index, term: Term) -> Index {
        let mut index = last.min(self.last());
        while index > self.base_index
            && self.term(index).is_some_and(|entry_term| entry_term > term)
        {
            index -= 1;
        }
        index
    }
}
