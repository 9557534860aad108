//! The model of a counter.

use super::Model;
use crate::history::Operation;
use crate::linearizability::procedures::{self, Decision};
use crate::{Op, Ret};

/// A counter that starts at 0. Added amounts may be negative.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Counter {
    sum: i128,
}

impl Model for Counter {
    const TRACEABLE: bool = true;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        match (op, ret) {
            (Op::Add { value, .. }, None | Some(Ret::Done)) => Some(Self {
                sum: self.sum.checked_add(i128::from(*value))?,
            }),
            (Op::Read { .. }, None) => Some(self.clone()),
            (Op::Read { .. }, Some(Ret::Value(sum))) => {
                (sum.as_integer() == Some(self.sum)).then(|| self.clone())
            }
            _ => None,
        }
    }

    fn known_state_after(op: &Op, ret: &Ret) -> Option<Self> {
        match (op, ret) {
            (Op::Read { .. }, Ret::Value(sum)) => sum.as_integer().map(|sum| Self { sum }),
            _ => None,
        }
    }

    fn decide(&self, operations: &[Operation<'_>], end: u32) -> Option<Decision> {
        if self.sum == 0 {
            procedures::counter::decide(operations, end)
        } else {
            None
        }
    }

    fn contradiction(&self, operations: &[Operation<'_>]) -> Vec<usize> {
        procedures::counter::contradiction(operations)
    }

    fn describe(&self) -> String {
        self.sum.to_string()
    }
}
