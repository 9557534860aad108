//! The model of a register.

use super::{Footprint, Model};
use crate::{Op, Ret, Value};

/// A single value with read, write and compare-and-set. It also serves as the plain read-write register.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Register {
    value: Value,
}

impl Register {
    /// Creates a register with the initial value `value`.
    pub fn with_initial(value: Value) -> Self {
        Self { value }
    }
}

impl Default for Register {
    fn default() -> Self {
        Self::with_initial(Value::Nil)
    }
}

impl Model for Register {
    const TRACEABLE: bool = true;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        // A mismatch allows every value but one, which a footprint cannot express.
        if let Op::CasMismatch { from, .. } = op {
            return (ret.is_none() || *from != self.value).then(|| self.clone());
        }
        let footprint = Self::footprint(op, ret)?;
        match (footprint.observes, footprint.installs) {
            (Some(observed), _) if observed != self.value => None,
            (_, Some(value)) => Some(Self { value }),
            (_, None) => Some(self.clone()),
        }
    }

    fn known_state_after(op: &Op, ret: &Ret) -> Option<Self> {
        match (op, ret) {
            (Op::Read { .. }, Ret::Value(value))
            | (Op::Write { value, .. } | Op::Cas { to: value, .. }, _) => {
                Some(Self::with_initial(value.clone()))
            }
            _ => None,
        }
    }

    fn footprint(op: &Op, ret: Option<&Ret>) -> Option<Footprint> {
        let (observes, installs) = match (op, ret) {
            (Op::Read { .. }, None) => (None, None),
            (Op::Read { .. }, Some(Ret::Value(value))) => (Some(value.clone()), None),
            (Op::Write { value, .. }, None | Some(Ret::Done)) => (None, Some(value.clone())),
            (Op::Cas { from, to, .. }, None | Some(Ret::Done)) => {
                (Some(from.clone()), Some(to.clone()))
            }
            _ => return None,
        };
        Some(Footprint { observes, installs })
    }

    fn value(&self) -> Option<Value> {
        Some(self.value.clone())
    }
}
