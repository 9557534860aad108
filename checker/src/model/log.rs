//! The model of an append-only list.

use super::Model;
use crate::history::Operation;
use crate::linearizability::procedures::{self, Decision};
use crate::{Op, Ret};

/// A list that is initially empty. A read returns all entries, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Log {
    entries: Vec<i64>,
}

impl Model for Log {
    const TRACEABLE: bool = true;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        match (op, ret) {
            (Op::Append { value, .. }, None | Some(Ret::Done)) => {
                let mut next = self.clone();
                next.entries.push(*value);
                Some(next)
            }
            (Op::List { .. }, None) => Some(self.clone()),
            (Op::List { .. }, Some(Ret::List(seen))) => {
                (*seen == self.entries).then(|| self.clone())
            }
            _ => None,
        }
    }

    fn known_state_after(op: &Op, ret: &Ret) -> Option<Self> {
        match (op, ret) {
            (Op::List { .. }, Ret::List(seen)) => Some(Self {
                entries: seen.clone(),
            }),
            _ => None,
        }
    }

    fn decide(&self, operations: &[Operation<'_>], end: u32) -> Option<Decision> {
        if self.entries.is_empty() {
            procedures::log::decide(operations, end)
        } else {
            None
        }
    }

    fn contradiction(&self, operations: &[Operation<'_>]) -> Vec<usize> {
        procedures::log::contradiction(operations)
    }

    fn memory(&self) -> usize {
        size_of::<Self>() + self.entries.capacity() * size_of::<i64>()
    }

    fn describe(&self) -> String {
        let entries: Vec<String> = self.entries.iter().map(i64::to_string).collect();
        format!("[{}]", entries.join(" "))
    }
}
