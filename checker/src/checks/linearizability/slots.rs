//! Bitsets of slots, the small integers that identify open entries.

use std::fmt::Debug;
use std::hash::Hash;

/// A set of small integers.
pub trait Slots: Clone + Debug + Eq + Hash + Send {
    fn empty() -> Self;
    fn contains(&self, slot: u32) -> bool;
    fn insert(&mut self, slot: u32);
    fn remove(&mut self, slot: u32);
    fn is_subset(&self, other: &Self) -> bool;
    /// Returns the heap memory used, in bytes.
    fn heap(&self) -> usize;
}

/// A fixed-size bitset of integers below `64 * W`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Mask<const W: usize>([u64; W]);

/// An unbounded bitset that is compact when its members are close together, as the slots of concurrent entries usually
/// are.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Span {
    /// The index of the first stored word.
    first: u32,
    /// The first and last words are nonzero, so that equal sets compare equal.
    words: Vec<u64>,
}

impl<const W: usize> Slots for Mask<W> {
    fn empty() -> Self {
        Self([0; W])
    }

    #[inline]
    fn contains(&self, slot: u32) -> bool {
        self.0[slot as usize / 64] & (1 << (slot % 64)) != 0
    }

    #[inline]
    fn insert(&mut self, slot: u32) {
        self.0[slot as usize / 64] |= 1 << (slot % 64);
    }

    #[inline]
    fn remove(&mut self, slot: u32) {
        self.0[slot as usize / 64] &= !(1 << (slot % 64));
    }

    #[inline]
    fn is_subset(&self, other: &Self) -> bool {
        self.0.iter().zip(&other.0).all(|(a, b)| a & !b == 0)
    }

    fn heap(&self) -> usize {
        0
    }
}

impl Span {
    fn word(&self, number: u32) -> u64 {
        let at = number.wrapping_sub(self.first) as usize;
        self.words.get(at).copied().unwrap_or(0)
    }
}

impl Slots for Span {
    fn empty() -> Self {
        Self {
            first: 0,
            words: Vec::new(),
        }
    }

    fn contains(&self, slot: u32) -> bool {
        self.word(slot / 64) & (1 << (slot % 64)) != 0
    }

    fn insert(&mut self, slot: u32) {
        let number = slot / 64;
        if self.words.is_empty() {
            self.first = number;
        } else if number < self.first {
            let missing = (self.first - number) as usize;
            self.words.splice(0..0, std::iter::repeat_n(0, missing));
            self.first = number;
        }
        let at = (number - self.first) as usize;
        if at >= self.words.len() {
            self.words.resize(at + 1, 0);
        }
        self.words[at] |= 1 << (slot % 64);
    }

    fn remove(&mut self, slot: u32) {
        let at = (slot / 64).wrapping_sub(self.first) as usize;
        let Some(word) = self.words.get_mut(at) else {
            return;
        };
        *word &= !(1 << (slot % 64));
        while self.words.last() == Some(&0) {
            self.words.pop();
        }
        let zeros = self.words.iter().take_while(|word| **word == 0).count();
        self.words.drain(..zeros);
        self.first = if self.words.is_empty() {
            0
        } else {
            self.first + zeros as u32
        };
    }

    fn is_subset(&self, other: &Self) -> bool {
        (self.first..)
            .zip(&self.words)
            .all(|(number, word)| word & !other.word(number) == 0)
    }

    fn heap(&self) -> usize {
        self.words.capacity() * size_of::<u64>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn behaves_as_a_set<S: Slots>(slots: [u32; 4]) {
        let mut a = S::empty();
        for slot in slots {
            assert!(!a.contains(slot));
            a.insert(slot);
            assert!(a.contains(slot));
        }
        for slot in slots {
            let mut b = a.clone();
            b.remove(slot);
            assert!(!b.contains(slot));
            assert!(b.is_subset(&a) && !a.is_subset(&b) && a.is_subset(&a));
            b.insert(slot);
            assert_eq!(a, b);
        }
        for slot in slots {
            a.remove(slot);
        }
        assert_eq!(a, S::empty());
        assert!(S::empty().is_subset(&a));
    }

    #[test]
    fn a_mask_is_a_set() {
        behaves_as_a_set::<Mask<2>>([0, 63, 64, 127]);
    }

    #[test]
    fn a_span_is_a_set_of_numbers_of_any_size() {
        behaves_as_a_set::<Span>([70_000, 63, 99_999, 64]);
        behaves_as_a_set::<Span>([0, 1, 640, 641]);
    }
}
