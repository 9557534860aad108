//! The model of a first-in, first-out queue.

use super::Model;
use crate::history::Operation;
use crate::linearizability::procedures::{self, Decision};
use crate::{Op, Ret, Value};
use std::collections::VecDeque;

/// A queue that is initially empty. A dequeue returns nil if the queue is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FifoQueue {
    values: VecDeque<Value>,
}

impl Model for FifoQueue {
    const TRACEABLE: bool = true;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        let mut next = self.clone();
        match (op, ret) {
            (Op::Enqueue { value, .. }, None | Some(Ret::Done)) => {
                next.values.push_back(value.clone());
            }
            (Op::Dequeue { .. }, None) => {
                next.values.pop_front();
            }
            (Op::Dequeue { .. }, Some(Ret::Value(seen))) => {
                if next.values.pop_front().unwrap_or(Value::Nil) != *seen {
                    return None;
                }
            }
            _ => return None,
        }
        Some(next)
    }

    fn decide(&self, operations: &[Operation<'_>], end: u32) -> Option<Decision> {
        if self.values.is_empty() {
            procedures::fifo_queue::decide(operations, end)
        } else {
            None
        }
    }

    fn contradiction(&self, operations: &[Operation<'_>]) -> Vec<usize> {
        procedures::fifo_queue::contradiction(operations)
    }

    fn memory(&self) -> usize {
        size_of::<Self>() + self.values.capacity() * size_of::<Value>()
    }

    fn describe(&self) -> String {
        let values: Vec<String> = self.values.iter().map(Value::to_string).collect();
        format!("[{}] from head to end", values.join(" "))
    }
}
