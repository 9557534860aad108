//! The model of a counting semaphore.

use super::Model;
use crate::history::Operation;
use crate::{Op, Ret, Value};

/// A counting semaphore. An owner may hold several permits, and can release only its own. If a history does not
/// identify owners, all clients share the owner nil.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Semaphore {
    permits: usize,
    /// The owner of each permit in use, sorted.
    holders: Vec<Value>,
}

impl Semaphore {
    pub fn with_permits(permits: usize) -> Self {
        Self {
            permits,
            holders: Vec::new(),
        }
    }
}

impl Model for Semaphore {
    const TRACEABLE: bool = true;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        let mut next = self.clone();
        match (op, ret) {
            (Op::Acquire { owner, .. }, _) if self.holders.len() < self.permits => {
                let at = next.holders.partition_point(|other| other < owner);
                next.holders.insert(at, owner.clone());
            }
            (Op::Release { owner, .. }, None | Some(Ret::Done)) => {
                let at = next.holders.binary_search(owner).ok()?;
                next.holders.remove(at);
            }
            _ => return None,
        }
        Some(next)
    }

    fn memory(&self) -> usize {
        size_of::<Self>() + self.holders.capacity() * size_of::<Value>()
    }

    fn refute_by_counting(&self, operations: &[Operation<'_>]) -> Option<usize> {
        super::permits::miscount(&self.holders, self.permits, operations)
    }

    fn describe(&self) -> String {
        let holders: Vec<String> = self.holders.iter().map(Value::to_string).collect();
        format!(
            "{} of {} permits out: [{}]",
            self.holders.len(),
            self.permits,
            holders.join(" ")
        )
    }
}
