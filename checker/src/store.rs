//! The reference store: a sequential implementation of every operation.
//!
//! It defines the expected behavior of systems and simulations. The harness's null system serves requests from it,
//! simulated clients run against it, and tests compare other stores with it. Objects of different types under the same
//! key are independent, except that a counter is a register that holds a number, and a balance is a counter that must
//! not become negative.
//!
//! Most operations imply the type of their object. Where one operation serves two types, the key decides: keys are
//! divided into blocks of size [`BLOCK`], and each block has a [`BlockType`].

use crate::{Key, Mop, MopResult, Op, Reason, Ret, Value};
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

/// The number of keys in a block.
pub const BLOCK: i64 = 1 << 40;
/// Keys that transactions read as lists.
pub const LISTS: Range<i64> = BLOCK..16 * BLOCK;
/// Keys of sets: [`Op::Add`] inserts an element and [`Op::List`] returns the elements.
pub const SETS: Range<i64> = 16 * BLOCK..32 * BLOCK;
/// Keys of locks with several permits: two in the first block and one more in each following block. All other locks
/// have one.
pub const SEMAPHORES: Range<i64> = 32 * BLOCK..48 * BLOCK;

/// Keys of registers whose initial value is 0 instead of nil.
pub const COUNTERS: Range<i64> = 48 * BLOCK..64 * BLOCK;
/// Keys of streams, where [`Op::Remove`] retracts a published value and produces an event of its own.
pub const STREAMS: Range<i64> = 79 * BLOCK..80 * BLOCK;

/// The type of the objects in a block of keys.
///
/// Stored histories are interpreted by these types, so the type of a block that is in use must never change. Each
/// workload declares its blocks with their type, and does not compile unless [`BlockType::from_block`] agrees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]

pub enum BlockType {
    /// Registers, and objects whose operations imply their type, such as queues and mutexes.
    Registers,
    /// Registers that are used in transactions, atomic transfers or multi-key reads.
    MultiKeyRegisters,
    Lists,
    /// Lists that are used in transactions.
    MultiKeyLists,
    Sets,
    Semaphores,
    Counters,
    Streams,
}

impl BlockType {
    /// Returns the type of the block with this number.
    pub const fn from_block(block: i64) -> Self {
        const fn is_in(block: i64, keys: Range<i64>) -> bool {
            keys.start / BLOCK <= block && block < keys.end / BLOCK
        }
        match block {
            // The individually listed blocks are in use. The ranges are reserved for new workloads.
            3 | 8..12 => Self::MultiKeyLists,
            66 | 72 | 73 | 75 | 77 | 128..256 => Self::MultiKeyRegisters,
            _ if is_in(block, LISTS) => Self::Lists,
            _ if is_in(block, SETS) => Self::Sets,
            _ if is_in(block, SEMAPHORES) => Self::Semaphores,
            _ if is_in(block, COUNTERS) => Self::Counters,
            _ if is_in(block, STREAMS) => Self::Streams,
            _ => Self::Registers,
        }
    }
}

/// Returns the number of a key's block. Non-numeric keys count as part of block 0, which holds registers.
fn block_of(key: &Key) -> i64 {
    match key {
        Key::Int(number) => number.div_euclid(BLOCK),
        Key::Text(_) => 0,
    }
}

/// Returns whether this key is used in multi-key operations. A sharded store may have to keep such keys in one shard.
pub fn is_multi_key(key: &Key) -> bool {
    matches!(
        BlockType::from_block(block_of(key)),
        BlockType::MultiKeyRegisters | BlockType::MultiKeyLists
    )
}

/// The type of a key's object, for operations that do not imply it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectType {
    /// A register, which may hold a number.
    Register,
    /// A register whose initial value is 0.
    Counter,
    List,
    Set,
    /// A semaphore with the given number of permits.
    Semaphore(i64),
}

/// Returns the type of a key's object. Non-numeric keys are registers.
pub fn object_type(key: &Key) -> ObjectType {
    let block = block_of(key);
    match BlockType::from_block(block) {
        BlockType::Lists | BlockType::MultiKeyLists => ObjectType::List,
        BlockType::Sets => ObjectType::Set,
        BlockType::Semaphores => ObjectType::Semaphore(block - SEMAPHORES.start / BLOCK + 2),
        BlockType::Counters => ObjectType::Counter,
        BlockType::Registers | BlockType::MultiKeyRegisters | BlockType::Streams => {
            ObjectType::Register
        }
    }
}

/// The stream whose watchers also request progress notifications.
pub const STREAM_WITH_PROGRESS: i64 = STREAMS.start + 1;
/// The value of a progress notification among the events that a watch returns.
pub const PROGRESS: &str = "progress";

/// Returns whether a key is in [`STREAMS`].
pub fn is_stream(key: &Key) -> bool {
    BlockType::from_block(block_of(key)) == BlockType::Streams
}

/// Returns the initial value of a register.
pub fn initial_value(key: &Key) -> Value {
    object_type(key).default_value()
}

impl ObjectType {
    fn default_value(self) -> Value {
        match self {
            ObjectType::Counter => Value::Int(0),
            _ => Value::Nil,
        }
    }
}

/// Returns the number of clients that may hold this key's lock at once.
pub fn permits(key: &Key) -> i64 {
    match object_type(key) {
        ObjectType::Semaphore(permits) => permits,
        _ => 1,
    }
}

/// The state of all objects.
#[derive(Clone, Debug, Default)]
pub struct Store {
    /// The type of every object, or `None` to derive it from each key.
    shape: Option<ObjectType>,
    registers: HashMap<Key, Value>,
    lists: HashMap<Key, Vec<i64>>,
    sets: HashMap<Key, BTreeSet<i64>>,
    queues: HashMap<Key, VecDeque<Value>>,
    stacks: HashMap<Key, Vec<Value>>,
    locks: HashMap<Key, Lock>,
    ids: HashMap<Key, i64>,
    /// Number of operations that may have changed the state.
    changes: u64,
}

#[derive(Clone, Debug, Default)]
struct Lock {
    holders: Vec<Value>,
    /// The most recently issued fencing token.
    token: i64,
}

impl Store {
    /// Creates a store in which all objects have the same type.
    #[cfg(feature = "generate")]
    pub(crate) fn with_shape(shape: ObjectType) -> Self {
        Self {
            shape: Some(shape),
            ..Self::default()
        }
    }

    fn shape(&self, key: &Key) -> ObjectType {
        self.shape.unwrap_or_else(|| object_type(key))
    }

    /// Returns the number of elements in a list, set, queue or stack.
    #[cfg(feature = "generate")]
    pub(crate) fn size(&self, key: &Key) -> usize {
        let list = self.lists.get(key).map_or(0, Vec::len);
        let set = self.sets.get(key).map_or(0, BTreeSet::len);
        let queue = self.queues.get(key).map_or(0, VecDeque::len);
        list + set + queue + self.stacks.get(key).map_or(0, Vec::len)
    }

    /// Applies an operation, and returns its result or the reason why it was rejected.
    pub fn apply(&mut self, op: &Op) -> Result<Ret, Reason> {
        let ret = self.perform(op)?;
        self.changes += u64::from(!op.is_read_only());
        Ok(ret)
    }

    fn perform(&mut self, op: &Op) -> Result<Ret, Reason> {
        match op {
            Op::Read { key } => return Ok(Ret::Value(self.register(key))),
            Op::Write { key, value } => self.set(key, value.clone()),
            Op::Cas { key, from, to } => {
                let held = self.register(key);
                if held != *from {
                    return Err(Reason::new(format!("cas-mismatch: holds {held}")));
                }
                self.set(key, to.clone());
            }
            Op::CasMismatch { key, from, .. } => {
                if self.register(key) == *from {
                    return Err(Reason::new(format!("cas-match: holds {from}")));
                }
            }
            Op::Delete { key } => self.set(key, Value::Nil),
            Op::Concat { key, suffix } => {
                let whole = match self.register(key) {
                    Value::Nil => Arc::clone(suffix),
                    Value::Text(text) => [&*text, &**suffix].concat().into(),
                    Value::Int(_) => {
                        return Err(Reason::new("not-a-text: the register holds a number"));
                    }
                };
                self.set(key, Value::Text(whole));
            }
            Op::Append { key, value } => self.list(key).push(*value),
            Op::List { key } if self.shape(key) == ObjectType::Set => {
                return Ok(Ret::List(match self.sets.get(key) {
                    Some(set) => set.iter().copied().collect(),
                    None => Vec::new(),
                }));
            }
            Op::List { key } => {
                return Ok(Ret::List(self.lists.get(key).cloned().unwrap_or_default()));
            }
            Op::Add { key, value } if self.shape(key) == ObjectType::Set => {
                self.sets.entry(key.clone()).or_default().insert(*value);
            }
            Op::Add { key, value } => self.add(key, *value)?,
            Op::Publish { key, value } => self.list(key).push(*value),
            Op::Remove { key, value } if is_stream(key) => {
                self.list(key).push(value.wrapping_neg())
            }
            Op::Watch { key, after } => {
                let events = self.list(key).iter().enumerate().skip(*after as usize);
                return Ok(Ret::Map(
                    events
                        .map(|(at, event)| (Key::Int(at as i64 + 1), Value::Int(*event)))
                        .collect(),
                ));
            }
            Op::Remove { key, value } => {
                self.sets.entry(key.clone()).or_default().remove(value);
            }
            Op::Enqueue { key, value } => self.queue(key).push_back(value.clone()),
            Op::Dequeue { key } => {
                let head = self.queue(key).pop_front();
                return Ok(Ret::Value(head.unwrap_or(Value::Nil)));
            }
            Op::Push { key, value } => {
                self.stacks
                    .entry(key.clone())
                    .or_default()
                    .push(value.clone());
            }
            Op::Pop { key } => {
                let top = self.stacks.get_mut(key).and_then(Vec::pop);
                return Ok(Ret::Value(top.unwrap_or(Value::Nil)));
            }
            Op::Acquire { key, owner } => {
                let lock = self.locks.entry(key.clone()).or_default();
                if lock.holders.len() as i64 >= permits(key) {
                    return Err(Reason::new("held: no permit is left"));
                }
                lock.holders.push(owner.clone());
                lock.token += 1;
                return Ok(Ret::Value(Value::Int(lock.token)));
            }
            Op::Release { key, owner } => {
                let lock = self.locks.entry(key.clone()).or_default();
                let at = lock.holders.iter().position(|holder| holder == owner);
                let at = at.ok_or_else(|| Reason::new("not-held: by this owner"))?;
                lock.holders.remove(at);
            }
            Op::Send { key, value } => {
                let log = self.list(key);
                log.push(*value);
                return Ok(Ret::Value(Value::Int(log.len() as i64 - 1)));
            }
            Op::Poll { key, from } => return Ok(Ret::polled(self.list(key), *from)),
            Op::Call { .. } => return Err(Reason::new("unsupported: a call of another model")),
            Op::Generate { key } => {
                let id = self.ids.entry(key.clone()).or_default();
                *id += 1;
                return Ok(Ret::Value(Value::Int(*id)));
            }
            Op::Transfer { from, to, amount } => {
                if self.number(from)? < *amount {
                    return Err(Reason::new("insufficient: the account would be overdrawn"));
                }
                self.number(to)?;
                self.add(from, -amount)?;
                self.add(to, *amount)?;
            }
            Op::ReadAll { keys } => {
                let read = keys.iter().map(|key| (key.clone(), self.register(key)));
                return Ok(Ret::Map(read.collect()));
            }
            Op::Txn { ops } => return Ok(Ret::Txn(ops.iter().map(|op| self.step(op)).collect())),
        }
        Ok(Ret::Done)
    }

    fn step(&mut self, op: &Mop) -> MopResult {
        match op {
            Mop::Read { key } if self.shape(key) == ObjectType::List => MopResult::List(
                self.lists
                    .get(key)
                    .map_or([].into(), |list| list[..].into()),
            ),
            Mop::Read { key } => MopResult::Value(self.register(key)),
            Mop::Write { key, value } => {
                self.set(key, value.clone());
                MopResult::Done
            }
            Mop::Append { key, value } => {
                self.list(key).push(*value);
                MopResult::Done
            }
        }
    }

    pub(crate) fn register(&self, key: &Key) -> Value {
        let held = self.registers.get(key).cloned();
        held.unwrap_or_else(|| self.shape(key).default_value())
    }

    fn set(&mut self, key: &Key, value: Value) {
        match value {
            Value::Nil => self.registers.remove(key),
            value => self.registers.insert(key.clone(), value),
        };
    }

    /// Returns a register's value as a number, treating nil as 0.
    fn number(&self, key: &Key) -> Result<i64, Reason> {
        match self.register(key) {
            Value::Nil => Ok(0),
            Value::Int(number) => Ok(number),
            Value::Text(_) => Err(Reason::new("not-a-number: the register holds a string")),
        }
    }

    fn add(&mut self, key: &Key, amount: i64) -> Result<(), Reason> {
        let sum = self.number(key)?.checked_add(amount);
        let sum = sum.ok_or_else(|| Reason::new("overflow: the sum does not fit in 64 bits"))?;
        self.set(key, Value::Int(sum));
        Ok(())
    }

    fn list(&mut self, key: &Key) -> &mut Vec<i64> {
        self.lists.entry(key.clone()).or_default()
    }

    fn queue(&mut self, key: &Key) -> &mut VecDeque<Value> {
        self.queues.entry(key.clone()).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(store: &mut Store, op: Op) -> String {
        match store.apply(&op) {
            Ok(Ret::Done) => "done".into(),
            Ok(Ret::Value(value)) => value.to_string(),
            Ok(Ret::List(list)) => format!("{list:?}"),
            Ok(Ret::Map(map)) => {
                let values: Vec<String> = map.iter().map(|(_, value)| value.to_string()).collect();
                values.join(" ")
            }
            Ok(Ret::Txn(seen)) => format!("{seen:?}"),
            Err(reason) => format!("no, {}", reason.code()),
        }
    }

    fn key(number: i64) -> Key {
        Key::Int(number)
    }

    #[test]
    fn registers_are_counters_and_accounts_too() {
        let mut store = Store::default();
        let read = || Op::Read { key: key(1) };
        let add = |value| Op::Add { key: key(1), value };
        let cas = |from: Value, to: Value| Op::Cas {
            key: key(1),
            from,
            to,
        };
        let concat = |suffix: &str| Op::Concat {
            key: key(1),
            suffix: suffix.into(),
        };
        let transfer = |from, to, amount| Op::Transfer {
            from: key(from),
            to: key(to),
            amount,
        };
        let all = || Op::ReadAll {
            keys: [key(1), key(2)].into(),
        };
        for (op, expected) in [
            (read(), "nil"),
            (add(5), "done"),
            (read(), "5"),
            (concat("x"), "no, not-a-text"),
            (add(i64::MAX), "no, overflow"),
            (transfer(1, 2, 6), "no, insufficient"),
            (transfer(1, 2, 3), "done"),
            (all(), "2 3"),
            (cas(3.into(), 4.into()), "no, cas-mismatch"),
            (cas(2.into(), Value::Nil), "done"),
            (concat("a"), "done"),
            (concat("b"), "done"),
            (read(), "\"ab\""),
            (add(1), "no, not-a-number"),
            (transfer(2, 1, 1), "no, not-a-number"),
            (Op::Delete { key: key(1) }, "done"),
            (all(), "nil 3"),
        ] {
            assert_eq!(describe(&mut store, op.clone()), expected, "{op:?}");
        }
        assert_eq!(store.changes, 6);
    }

    #[test]
    fn a_counter_begins_at_zero() {
        let key = || key(COUNTERS.start + 3);
        let mut store = Store::default();
        assert_eq!(describe(&mut store, Op::Read { key: key() }), "0");
        let add = Op::Add {
            key: key(),
            value: -2,
        };
        assert_eq!(describe(&mut store, add), "done");
        assert_eq!(describe(&mut store, Op::Read { key: key() }), "-2");
    }

    #[test]
    fn lists_keep_their_order_and_sets_each_element_once() {
        let mut store = Store::default();
        let set = || key(SETS.start);
        let append = |value| Op::Append { key: key(1), value };
        let add = |value| Op::Add { key: set(), value };
        for op in [append(2), append(1), append(2), add(9), add(-1), add(9)] {
            assert_eq!(describe(&mut store, op), "done");
        }
        assert_eq!(describe(&mut store, Op::List { key: key(1) }), "[2, 1, 2]");
        assert_eq!(describe(&mut store, Op::List { key: set() }), "[-1, 9]");
        let remove = Op::Remove {
            key: set(),
            value: -1,
        };
        assert_eq!(describe(&mut store, remove), "done");
        assert_eq!(describe(&mut store, Op::List { key: set() }), "[9]");
    }

    #[test]
    fn queues_are_fifo_stacks_are_lifo_and_both_return_nil_when_empty() {
        let mut store = Store::default();
        for value in [1, 2] {
            let (key, value) = (key(1), Value::Int(value));
            store
                .apply(&Op::Enqueue {
                    key: key.clone(),
                    value: value.clone(),
                })
                .unwrap();
            store.apply(&Op::Push { key, value }).unwrap();
        }
        let mut apply_three_times =
            |op: Op| [(); 3].map(|()| describe(&mut store, op.clone())).join(" ");
        assert_eq!(apply_three_times(Op::Dequeue { key: key(1) }), "1 2 nil");
        assert_eq!(apply_three_times(Op::Pop { key: key(1) }), "2 1 nil");
        assert_eq!(apply_three_times(Op::Generate { key: key(1) }), "1 2 3");
    }

    #[test]
    fn locks_limit_their_holders_and_only_holders_can_release() {
        let acquire = |key: i64, owner: i64| Op::Acquire {
            key: Key::Int(key),
            owner: owner.into(),
        };
        let release = |key: i64, owner: i64| Op::Release {
            key: Key::Int(key),
            owner: owner.into(),
        };
        let mut store = Store::default();
        let sem = SEMAPHORES.start;
        for (op, expected) in [
            (acquire(1, 7), "1"),
            (acquire(1, 8), "no, held"),
            (acquire(1, 7), "no, held"),
            (release(1, 8), "no, not-held"),
            (release(1, 7), "done"),
            (acquire(1, 8), "2"),
            (acquire(sem, 7), "1"),
            (acquire(sem, 7), "2"),
            (acquire(sem, 8), "no, held"),
            (release(sem, 7), "done"),
            (acquire(sem, 8), "3"),
        ] {
            assert_eq!(describe(&mut store, op.clone()), expected, "{op:?}");
        }
        assert_eq!(permits(&key(sem + BLOCK)), 3);
    }

    #[test]
    fn the_steps_of_a_transaction_see_those_before_them() {
        let mut store = Store::default();
        let list = key(LISTS.start);
        let ops = [
            Mop::Read { key: list.clone() },
            Mop::Append {
                key: list.clone(),
                value: 3,
            },
            Mop::Read { key: list },
            Mop::Read { key: key(1) },
            Mop::Write {
                key: key(1),
                value: 4.into(),
            },
            Mop::Read { key: key(1) },
        ];
        let seen = Ret::Txn(
            [
                MopResult::List([].into()),
                MopResult::Done,
                MopResult::List([3].into()),
                MopResult::Value(Value::Nil),
                MopResult::Done,
                MopResult::Value(4.into()),
            ]
            .into(),
        );
        assert_eq!(store.apply(&Op::Txn { ops: ops.into() }), Ok(seen));
    }
}
