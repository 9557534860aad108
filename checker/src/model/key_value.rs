//! The model of one key of a key-value store: a register with delete and append.

use super::{Footprint, Model, OperationClass, Register};
use crate::history::Operation;
use crate::linearizability::procedures::{Decision, NO_DEADLINE, fragments, texts};
use crate::{Op, Ret, Value};

/// One key of a store, with get (`read`), put (`write`), `delete`, `cas` and append (`concat`). The key is nil
/// by default, and appending treats nil as the empty string. Appending to a number is not possible.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyValue {
    register: Register,
}

impl From<Register> for KeyValue {
    fn from(register: Register) -> Self {
        Self { register }
    }
}

impl Model for KeyValue {
    const TRACEABLE: bool = true;
    const CONCATENATES: bool = true;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        let register = match (op, ret) {
            (Op::Concat { suffix, .. }, None | Some(Ret::Done)) => {
                Register::with_initial(Value::Text(match self.register.value()? {
                    Value::Nil => suffix.clone(),
                    Value::Text(text) => [&*text, &**suffix].concat().into(),
                    Value::Int(_) => return None,
                }))
            }
            (Op::Delete { .. }, None | Some(Ret::Done)) => Register::with_initial(Value::Nil),
            _ => self.register.step(op, ret)?,
        };
        Some(Self { register })
    }

    fn known_state_after(op: &Op, ret: &Ret) -> Option<Self> {
        match (op, ret) {
            (Op::Delete { .. }, _) => Some(Self::default()),
            _ => Register::known_state_after(op, ret).map(|register| Self { register }),
        }
    }

    fn footprint(op: &Op, ret: Option<&Ret>) -> Option<Footprint> {
        match (op, ret) {
            (Op::Delete { .. }, None | Some(Ret::Done)) => Some(Footprint {
                observes: None,
                installs: Some(Value::Nil),
            }),
            _ => Register::footprint(op, ret),
        }
    }

    fn footprints(&self, operations: &[OperationClass<'_>]) -> Option<Vec<Footprint>> {
        texts::footprints(&self.register.value()?, operations, Self::footprint)
    }

    fn decide(&self, operations: &[Operation<'_>], end: u32) -> Option<Decision> {
        fragments::prove(&self.value()?, operations, end).map(Decision::from)
    }

    fn contradiction(&self, operations: &[Operation<'_>]) -> Vec<usize> {
        let proof = self
            .value()
            .and_then(|initial| fragments::prove(&initial, operations, NO_DEADLINE));
        proof.and_then(Result::err).unwrap_or_default()
    }

    fn value(&self) -> Option<Value> {
        self.register.value()
    }

    fn memory(&self) -> usize {
        let text = match self.register.value() {
            Some(Value::Text(text)) => text.len(),
            _ => 0,
        };
        size_of::<Self>() + text
    }
}
