//! The cache of visited configurations. They are stored in full rather than as hashes, so a collision cannot cause a
//! wrong verdict.

use super::moves::Configuration;
use super::slots::Slots;
use rustc_hash::FxHashMap;

/// The end of a list in [`Memo::sets`].
const NONE: u32 = u32::MAX;

/// The visited configurations, keyed by rank, state and linearized entries.
///
/// Each key has a list of the sets of optional entries used, in which no set contains another. A configuration that
/// used fewer optional entries subsumes one that used more, because every continuation of the latter also works for the
/// former.
pub struct Memo<S> {
    first: FxHashMap<(u32, u32, S), u32>,
    /// Linked lists of sets: each set with the index of the next one in its list.
    sets: Vec<(S, u32)>,
    /// Whether optional entries are tracked at all.
    optional: bool,
    /// Maximum length of a list.
    max_sets: usize,
    /// Whether a configuration was rejected because its list was full.
    discarded: bool,
    /// Heap memory owned by the sets, in bytes.
    heap: usize,
}

impl<S: Slots> Memo<S> {
    /// Creates a cache that admits at most `max_sets` configurations that differ only in the optional entries used.
    /// Once it has [`discarded`](Self::discarded) a configuration, running out of configurations no longer refutes the
    /// history.
    pub fn new(optional: bool, max_sets: usize) -> Self {
        Self {
            max_sets,
            discarded: false,
            first: FxHashMap::default(),
            sets: Vec::new(),
            optional,
            heap: 0,
        }
    }

    pub fn reserve(&mut self, configurations: usize) {
        self.first.reserve(configurations);
        if self.optional {
            self.sets.reserve(configurations);
        }
    }

    /// Records a configuration. Returns false if it is rejected, normally because a known configuration subsumes it.
    pub fn admit(&mut self, configuration: &Configuration<S>) -> bool {
        use std::collections::hash_map::Entry;
        let used = &configuration.used;
        let list = match self.first.entry(key(configuration)) {
            Entry::Vacant(slot) => {
                self.heap += configuration.done.heap();
                if self.optional {
                    slot.insert(self.sets.len() as u32);
                    self.sets.push((used.clone(), NONE));
                    self.heap += used.heap();
                } else {
                    slot.insert(NONE);
                }
                return true;
            }
            Entry::Occupied(_) if !self.optional => return false,
            Entry::Occupied(slot) => slot.into_mut(),
        };
        let first = *list;
        let (mut at, mut length, mut contained) = (first, 0, false);
        while at != NONE {
            let (set, next) = &self.sets[at as usize];
            if set.is_subset(used) {
                return false;
            }
            contained |= used.is_subset(set);
            length += 1;
            at = *next;
        }
        if length >= self.max_sets && !contained {
            self.discarded = true;
            return false;
        }
        // Unlink the sets that the new one subsumes.
        let new = self.sets.len() as u32;
        *list = new;
        self.heap += used.heap();
        self.sets.push((used.clone(), first));
        let mut before = new;
        let mut at = first;
        while at != NONE {
            let next = self.sets[at as usize].1;
            if used.is_subset(&self.sets[at as usize].0) {
                self.sets[before as usize].1 = next;
            } else {
                before = at;
            }
            at = next;
        }
        true
    }

    /// Returns whether a configuration was rejected only because of `max_sets`.
    pub fn discarded(&self) -> bool {
        self.discarded
    }

    /// Returns whether an admitted configuration has not been subsumed by a later one.
    pub fn is_current(&self, configuration: &Configuration<S>) -> bool {
        if !self.optional {
            return true;
        }
        let mut at = self.first.get(&key(configuration)).copied().unwrap_or(NONE);
        while at != NONE {
            let (set, next) = &self.sets[at as usize];
            if *set == configuration.used {
                return true;
            }
            at = *next;
        }
        false
    }

    /// Returns the memory use in bytes, including any growth that the next insertion would cause.
    pub fn memory(&self) -> usize {
        let slot = size_of::<(u32, u32, S)>() + size_of::<u32>() + 1;
        // While a table grows, both the old and the new allocation exist.
        let growth = if self.first.len() == self.first.capacity() {
            3
        } else {
            1
        };
        let sets = if self.sets.len() == self.sets.capacity() {
            3 * self.sets.capacity()
        } else {
            self.sets.capacity()
        };
        // The maximum load factor of a hash table is 7/8.
        self.first.capacity() * growth * slot * 8 / 7 + sets * size_of::<(S, u32)>() + self.heap
    }
}

fn key<S: Slots>(configuration: &Configuration<S>) -> (u32, u32, S) {
    (
        configuration.rank,
        configuration.state,
        configuration.done.clone(),
    )
}
