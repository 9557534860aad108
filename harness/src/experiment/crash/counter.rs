//! The rising numbers by which a crash trial learns how far a store has gone back.
//!
//! They overwrite one register. A log such as Kafka has no registers that can be read, so there they are appended to a list.

use checker::{Key, Op, Ret, Value};
use std::collections::BTreeSet;

const KEY: Key = Key::Int(workloads::keys::PROBES + 1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Counter {
    Register,
    List,
    /// The store takes the writes, but has no operation that reads them. Its losses are unknown.
    WriteOnly,
}

/// The response to a read holds something that the counter has never written.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NeverWritten;

impl Counter {
    /// Returns the counter for a store that supports these operations.
    pub fn choose(supports: impl Fn(&Op) -> bool) -> Self {
        let is_supported = |counter: &Self| {
            supports(&counter.write(0)) && counter.read().is_some_and(|read| supports(&read))
        };
        let readable = [Self::Register, Self::List];
        readable
            .into_iter()
            .find(is_supported)
            .unwrap_or(Self::WriteOnly)
    }

    pub fn write(self, number: usize) -> Op {
        match self {
            Self::List => Op::Append {
                key: KEY,
                value: number as i64,
            },
            Self::Register | Self::WriteOnly => Op::Write {
                key: KEY,
                value: Value::Int(number as i64),
            },
        }
    }

    pub fn read(self) -> Option<Op> {
        match self {
            Self::Register => Some(Op::Read { key: KEY }),
            Self::List => Some(Op::List { key: KEY }),
            Self::WriteOnly => None,
        }
    }

    /// Returns the number up to which all writes have survived, or `None` if the first is lost.
    pub fn survivor(response: &Ret) -> Result<Option<usize>, NeverWritten> {
        match response {
            Ret::Value(Value::Nil) => Ok(None),
            Ret::Value(Value::Int(number)) => Ok(Some(*number as usize)),
            // A retry may have appended a number twice.
            Ret::List(numbers) => {
                let present = BTreeSet::from_iter(numbers);
                let intact = (0..).take_while(|number| present.contains(number));
                Ok(intact.count().checked_sub(1))
            }
            _ => Err(NeverWritten),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_operations_that_the_store_supports_read_the_counter() {
        assert_eq!(Counter::choose(|_| true), Counter::Register);
        let like_kafka = |op: &Op| !matches!(op, Op::Read { .. });
        assert_eq!(Counter::choose(like_kafka), Counter::List);
        let only_writes = |op: &Op| matches!(op, Op::Write { .. });
        assert_eq!(Counter::choose(only_writes), Counter::WriteOnly);
    }

    #[test]
    fn a_list_survives_up_to_its_first_missing_number() {
        let survivor = |numbers: &[i64]| Counter::survivor(&Ret::List(numbers.to_vec()));
        assert_eq!(survivor(&[0, 1, 1, 2]), Ok(Some(2)));
        assert_eq!(survivor(&[0, 1, 3]), Ok(Some(1)));
        assert_eq!(survivor(&[1, 2]), Ok(None));
        assert_eq!(survivor(&[]), Ok(None));
    }
}
