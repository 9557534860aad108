//! The model of a set of integers.

use super::Model;
use crate::history::Operation;
use crate::linearizability::procedures::{self, Decision};
use crate::{Op, Ret};

/// A set that is initially empty. Adding a present element or removing an absent one succeeds and changes nothing. A
/// read may list the elements in any order, but without duplicates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Set {
    /// The elements, in ascending order.
    elements: Vec<i64>,
}

impl Model for Set {
    const TRACEABLE: bool = true;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        let mut next = self.clone();
        match (op, ret) {
            (Op::Add { value, .. }, None | Some(Ret::Done)) => {
                if let Err(at) = next.elements.binary_search(value) {
                    next.elements.insert(at, *value);
                }
            }
            (Op::Remove { value, .. }, None | Some(Ret::Done)) => {
                if let Ok(at) = next.elements.binary_search(value) {
                    next.elements.remove(at);
                }
            }
            (Op::List { .. }, None) => {}
            (Op::List { .. }, Some(Ret::List(seen))) => {
                if seen.len() != self.elements.len() {
                    return None;
                }
                let mut seen = seen.clone();
                seen.sort_unstable();
                if seen != self.elements {
                    return None;
                }
            }
            _ => return None,
        }
        Some(next)
    }

    fn known_state_after(op: &Op, ret: &Ret) -> Option<Self> {
        match (op, ret) {
            (Op::List { .. }, Ret::List(seen)) => {
                let mut elements = seen.clone();
                elements.sort_unstable();
                Some(Self { elements })
            }
            _ => None,
        }
    }

    fn decide(&self, operations: &[Operation<'_>], end: u32) -> Option<Decision> {
        if self.elements.is_empty() {
            procedures::set::decide(operations, end)
        } else {
            None
        }
    }

    fn contradiction(&self, operations: &[Operation<'_>]) -> Vec<usize> {
        procedures::set::contradiction(operations)
    }

    fn memory(&self) -> usize {
        size_of::<Self>() + self.elements.capacity() * size_of::<i64>()
    }

    fn describe(&self) -> String {
        let elements: Vec<String> = self.elements.iter().map(i64::to_string).collect();
        format!("{{{}}}", elements.join(" "))
    }
}
