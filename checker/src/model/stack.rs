//! The model of a last-in, first-out stack.

use super::Model;
use crate::history::Operation;
use crate::linearizability::heuristics::{self, Effort};
use crate::linearizability::procedures::{NO_DEADLINE, spans};
use crate::{Op, Ret, Value};

/// A stack that is initially empty. A pop returns nil if the stack is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Stack {
    values: Vec<Value>,
}

impl Model for Stack {
    const TRACEABLE: bool = true;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        let mut next = self.clone();
        next.step_in_place(op, ret).then_some(next)
    }

    fn step_in_place(&mut self, op: &Op, ret: Option<&Ret>) -> bool {
        let top = self.values.last().unwrap_or(&Value::Nil);
        match (op, ret) {
            (Op::Push { value, .. }, None | Some(Ret::Done)) => self.values.push(value.clone()),
            (Op::Pop { .. }, None) => drop(self.values.pop()),
            (Op::Pop { .. }, Some(Ret::Value(seen))) if top == seen => drop(self.values.pop()),
            _ => return false,
        }
        true
    }

    fn find_order(&self, operations: &[Operation<'_>], effort: &mut Effort) -> Option<Vec<usize>> {
        heuristics::stack::find_order(&spans(operations, NO_DEADLINE), effort)
    }

    fn memory(&self) -> usize {
        size_of::<Self>() + self.values.capacity() * size_of::<Value>()
    }

    fn describe(&self) -> String {
        let values: Vec<String> = self.values.iter().map(Value::to_string).collect();
        format!("[{}] from bottom to top", values.join(" "))
    }
}
