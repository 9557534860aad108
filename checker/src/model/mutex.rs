//! The model of a mutual exclusion lock.

use super::{Footprint, Model};
use crate::history::Operation;
use crate::{Op, Ret, Value};

/// A non-reentrant lock that only its holder can release. If a history does not identify owners, all clients share the
/// owner nil.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Mutex {
    holder: Option<Value>,
}

impl Model for Mutex {
    const TRACEABLE: bool = true;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        match (op, ret) {
            (Op::Acquire { owner, .. }, _) if self.holder.is_none() => Some(Self {
                holder: Some(owner.clone()),
            }),
            (Op::Release { owner, .. }, None | Some(Ret::Done))
                if self.holder.as_ref() == Some(owner) =>
            {
                Some(Self::default())
            }
            _ => None,
        }
    }

    fn known_state_after(op: &Op, ret: &Ret) -> Option<Self> {
        match (op, ret) {
            (Op::Acquire { .. }, _) => Self::default().step(op, Some(ret)),
            (Op::Release { .. }, _) => Some(Self::default()),
            _ => None,
        }
    }

    fn footprint(op: &Op, ret: Option<&Ret>) -> Option<Footprint> {
        let (observes, installs) = match (op, ret) {
            (Op::Acquire { owner, .. }, _) => (Value::Nil, held_state(owner)),
            (Op::Release { owner, .. }, None | Some(Ret::Done)) => (held_state(owner), Value::Nil),
            _ => return None,
        };
        Some(Footprint {
            observes: Some(observes),
            installs: Some(installs),
        })
    }

    fn value(&self) -> Option<Value> {
        Some(self.holder.as_ref().map_or(Value::Nil, held_state))
    }

    fn refute_by_counting(&self, operations: &[Operation<'_>]) -> Option<usize> {
        super::permits::miscount(self.holder.as_slice(), 1, operations)
    }

    fn describe(&self) -> String {
        match &self.holder {
            None => "free".to_owned(),
            Some(Value::Nil) => "held".to_owned(),
            Some(owner) => format!("held by {owner}"),
        }
    }
}

/// Encodes a held lock as a value. Nil means free, so the owner nil gets an encoding that no other owner can have.
fn held_state(owner: &Value) -> Value {
    match owner {
        Value::Nil => Value::Text("held".into()),
        Value::Int(n) => Value::Int(*n),
        Value::Text(text) => Value::Text(format!("held by {text}").into()),
    }
}
