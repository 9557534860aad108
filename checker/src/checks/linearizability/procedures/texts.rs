//! Infers the string that each concatenation observed and the string that it produced.
//!
//! A concatenation is possible in any state, so on its own it gives the search no information. If every suffix is used
//! only once, however, the end of an observed string identifies the operation that produced it, and its input: `v1+a+b`
//! was produced from `v1+a` by the operation that appends `+b`. The operations on a key can then be rewritten as
//! register operations, to which all optimizations for unique values apply:
//!
//! - A concatenation whose result was observed, or is a prefix of an observed string, becomes a CAS from its input to
//!   its result. Nothing else can have produced that string, so it took effect exactly there.
//! - The result of any other concatenation was not observed, and no observed string is built on it. The next operation
//!   therefore overwrites it or is another such concatenation, so it becomes a write of a unique value that is never
//!   read.
//! - An indeterminate CAS whose result was not observed need not have taken effect, for the same reason. It is omitted,
//!   because it might have expected a string that no other operation observed.
//!
//! "Observed" means observed by an operation that definitely took effect. That includes an indeterminate CAS whose
//! result was observed and has no other writer.
//!
//! Precondition: suffixes are unique and non-empty, no observed string can be split in two ways, and there are no
//! numbers, which cannot be appended to.

use crate::model::Footprint;
use crate::{Op, Ret, Value};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// A class of operations on one object that have the same arguments and the same result.
#[derive(Clone, Copy, Debug)]
pub struct OperationClass<'a> {
    pub op: &'a Op,
    /// The result, or `None` if the operations are indeterminate.
    pub ret: Option<&'a Ret>,
    pub count: u32,
}

/// An index of the operations that produce each string.
struct Texts<'a> {
    initial: &'a Value,
    /// The value without any characters: the empty string if that is the initial value, and otherwise nil.
    blank: Value,
    /// The number of writes and CAS operations that install each value.
    written: HashMap<&'a Value, u32>,
    /// The index of the concatenation that appends each suffix.
    suffixes: HashMap<&'a str, usize>,
    /// The distinct suffix lengths, in ascending order.
    lengths: Vec<usize>,
    /// The input and the result of each concatenation, by operation index.
    concatenations: Vec<Option<(Value, Value)>>,
    /// All observed values, and the prefixes that they were built from.
    seen: HashSet<Value>,
}

/// Returns the footprint of each class of operations on a register with the given initial value, or `None` if the
/// precondition does not hold. `base_footprint` computes the footprint of an operation other than a concatenation.
pub fn footprints(
    initial: &Value,
    operations: &[OperationClass<'_>],
    base_footprint: fn(&Op, Option<&Ret>) -> Option<Footprint>,
) -> Option<Vec<Footprint>> {
    if !operations.iter().any(|class| is_concat(class.op)) {
        let all = operations.iter();
        return all
            .map(|class| base_footprint(class.op, class.ret))
            .collect();
    }
    let known: Vec<Option<Footprint>> = operations
        .iter()
        .map(|class| match class.op {
            Op::Concat { .. } => None,
            op => base_footprint(op, class.ret),
        })
        .collect();
    let mut texts = Texts::new(initial, operations, &known)?;
    texts.split_observed(operations, &known)?;
    operations
        .iter()
        .zip(&known)
        .enumerate()
        .map(|(at, (class, known))| texts.footprint(at, class, known))
        .collect()
}

fn is_concat(op: &Op) -> bool {
    matches!(op, Op::Concat { .. })
}

impl<'a> Texts<'a> {
    /// Builds the index. Returns `None` if the arguments of the operations already violate the precondition.
    fn new(
        initial: &'a Value,
        operations: &[OperationClass<'a>],
        known: &'a [Option<Footprint>],
    ) -> Option<Self> {
        // An empty string and nil are indistinguishable after a concatenation, so only one of them may be installed.
        let (blank, other_blank) = match Value::from("") {
            empty if *initial == empty => (empty, Value::Nil),
            empty => (Value::Nil, empty),
        };
        let mut texts = Self {
            initial,
            blank,
            written: HashMap::new(),
            suffixes: HashMap::new(),
            lengths: Vec::new(),
            concatenations: vec![None; operations.len()],
            seen: HashSet::new(),
        };
        let is_number = |value: &Value| matches!(value, Value::Int(_));
        for (at, (class, known)) in operations.iter().zip(known).enumerate() {
            if let Op::Concat { suffix, .. } = class.op {
                let returned = matches!(class.ret, None | Some(Ret::Done));
                let is_duplicate = texts.suffixes.insert(suffix, at).is_some();
                if !returned || is_duplicate || class.count != 1 || suffix.is_empty() {
                    return None;
                }
                texts.lengths.push(suffix.len());
                continue;
            }
            if let Some(value) = &known.as_ref()?.installs {
                if is_number(value) || *value == other_blank {
                    return None;
                }
                *texts.written.entry(value).or_default() += class.count;
            }
        }
        if is_number(initial) {
            return None;
        }
        texts.lengths.sort_unstable();
        texts.lengths.dedup();
        Some(texts)
    }

    /// Splits all observed strings.
    fn split_observed(
        &mut self,
        operations: &[OperationClass<'_>],
        known: &[Option<Footprint>],
    ) -> Option<()> {
        let mut undecided: Vec<&Footprint> = Vec::new();
        for (class, known) in operations.iter().zip(known) {
            match known {
                Some(footprint) if class.ret.is_some() => self.observe(footprint)?,
                Some(footprint) => undecided.push(footprint),
                None => {}
            }
        }
        // Observed values prove that further operations took effect, and their own observations then count too.
        loop {
            let before = undecided.len();
            let mut rest = Vec::new();
            for footprint in undecided {
                if self.took_effect(footprint) {
                    self.observe(footprint)?
                } else {
                    rest.push(footprint)
                }
            }
            if rest.len() == before {
                return Some(());
            }
            undecided = rest;
        }
    }

    fn took_effect(&self, footprint: &Footprint) -> bool {
        footprint.installs.as_ref().is_some_and(|value| {
            self.seen.contains(value)
                && value != self.initial
                && self.written.get(value) == Some(&1)
        })
    }

    /// Splits the string that an operation observed. Returns `None` if it can be split in two ways.
    fn observe(&mut self, footprint: &Footprint) -> Option<()> {
        let mut next = footprint.observes.clone();
        while let Some(value) = next.take() {
            if self.seen.contains(&value) {
                break;
            }
            if let Some((at, before)) = self.split(&value)? {
                // A concatenation cannot produce two strings, so the second one is left without a writer.
                if self.concatenations[at].is_none() {
                    self.concatenations[at] = Some((before.clone(), value.clone()));
                    next = Some(before);
                }
            }
            self.seen.insert(value);
        }
        Some(())
    }

    /// Returns the concatenation that produced a string, and its input. Returns `Some(None)` if there is none, and
    /// `None` if it is ambiguous.
    fn split(&self, value: &Value) -> Option<Option<(usize, Value)>> {
        let Value::Text(text) = value else {
            return Some(None);
        };
        let mut found = None;
        for length in &self.lengths {
            let Some(cut) = text.len().checked_sub(*length) else {
                break;
            };
            let Some(at) = text.get(cut..).and_then(|end| self.suffixes.get(end)) else {
                continue;
            };
            let before = match cut {
                0 => self.blank.clone(),
                cut => Value::Text(Arc::from(&text[..cut])),
            };
            if found.replace((*at, before)).is_some() {
                return None;
            }
        }
        let has_other_writer = self.written.contains_key(value) || value == self.initial;
        if found.is_some() && has_other_writer {
            None
        } else {
            Some(found)
        }
    }

    fn footprint(
        &self,
        at: usize,
        class: &OperationClass<'_>,
        known: &Option<Footprint>,
    ) -> Option<Footprint> {
        let Some(footprint) = known else {
            return Some(match self.concatenations[at].clone() {
                Some((before, after)) => Footprint {
                    observes: Some(before),
                    installs: Some(after),
                },
                None => Footprint {
                    observes: None,
                    installs: Some(unobserved_value(at)),
                },
            });
        };
        let (Some(found), Some(installed), None) =
            (&footprint.observes, &footprint.installs, class.ret)
        else {
            return Some(footprint.clone());
        };
        if !self.seen.contains(installed) {
            return Some(Footprint {
                observes: Some(unobserved_value(at)),
                installs: Some(installed.clone()),
            });
        }
        // If it took effect, its expected value may have come from a concatenation that no other operation observed.
        if self.seen.contains(found) || self.split(found)?.is_none() {
            Some(footprint.clone())
        } else {
            None
        }
    }
}

/// Returns a unique placeholder value that no operation is expected to mention, since it starts with a NUL character.
fn unobserved_value(at: usize) -> Value {
    Value::Text(format!("\0unobserved result of {at}").into())
}
