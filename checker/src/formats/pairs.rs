//! Decides whether the pair in `:enqueue [0 1]` is an independent key with a value, or the value itself.
//!
//! Only the operations that observe an object can decide this: with independent keys they are invoked with `[key nil]`,
//! and otherwise with nil. Until such an operation appears, a pair is treated as a key with a value, and the
//! alternative interpretation is stored here.

use crate::{Event, Op};

/// A group of operations that observe each other's effects.
#[derive(Clone, Copy)]
pub enum Family {
    Queues,
    /// Registers, sets and lists.
    Objects,
}

#[derive(Default)]
pub struct Pairs([Evidence; 2]);

#[derive(Default)]
struct Evidence {
    has_keyed_observer: bool,
    has_keyless_observer: bool,
    /// Positions of events, each with its operation if the pair is the value.
    alternatives: Vec<(usize, Op)>,
}

impl Family {
    /// Returns the family of an operation whose argument is a value or an element.
    pub fn from_writer(f: &str) -> Option<Self> {
        match f {
            "enqueue" | "push" => Some(Family::Queues),
            "write" | "cas" | "add" | "remove" | "append" => Some(Family::Objects),
            _ => None,
        }
    }

    #[inline]
    pub fn from_observer(f: &str) -> Option<Self> {
        match f {
            "dequeue" | "drain" | "pop" => Some(Family::Queues),
            "read" | "list" => Some(Family::Objects),
            _ => None,
        }
    }
}

impl Pairs {
    pub fn is_ambiguous(&self, family: Family) -> bool {
        !self.0[family as usize].has_keyed_observer
    }

    /// Records the alternative interpretation of the event at `position`.
    pub fn add(&mut self, family: Family, position: usize, op: Op) {
        self.0[family as usize].alternatives.push((position, op));
    }

    /// Returns the alternative interpretation of a recent event.
    pub fn get_mut(&mut self, family: Family, position: usize) -> Option<&mut Op> {
        let alternatives = &mut self.0[family as usize].alternatives;
        let at = alternatives.binary_search_by_key(&position, |(at, _)| *at);
        Some(&mut alternatives[at.ok()?].1)
    }

    pub fn saw_keyed_observer(&mut self, family: Family) {
        self.0[family as usize] = Evidence {
            has_keyed_observer: true,
            ..Evidence::default()
        };
    }

    /// Records an observer without a key, and returns whether this implies that a register holds pairs.
    pub fn saw_keyless_observer(&mut self, family: Family) -> bool {
        let evidence = &mut self.0[family as usize];
        evidence.has_keyless_observer = true;
        let first = evidence.alternatives.first();
        first.is_some_and(|(_, op)| {
            matches!(
                op,
                Op::Write { .. } | Op::Cas { .. } | Op::CasMismatch { .. }
            )
        })
    }

    /// Returns whether some pair has not been followed by any observer yet.
    pub fn is_waiting(&self) -> bool {
        self.0
            .iter()
            .any(|evidence| !evidence.has_keyless_observer && !evidence.alternatives.is_empty())
    }

    /// Applies the final interpretation to `events`, which begin at position `first`.
    pub fn settle(&mut self, events: &mut [Event], first: usize) {
        for evidence in &mut self.0 {
            let count = evidence
                .alternatives
                .partition_point(|(at, _)| *at < first + events.len());
            for (at, op) in evidence.alternatives.drain(..count) {
                if evidence.has_keyless_observer {
                    events[at - first].op = op;
                }
            }
        }
    }
}
