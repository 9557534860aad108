//! The interface of a simulated data type: which operations clients send to a [`Store`], and how to plant a violation.

use super::bank::Bank;
use super::collections::{self, Collections, End, Queues};
use super::counter::{Counters, Ids};
use super::locks::Locks;
use super::registers::{self, Registers};
use super::script::Script;
use super::transactions::{MultiRegister, Transactions};
use super::{History, Kind, Planted};
use crate::store::{ObjectType, Store};
use crate::{Key, Op, Reason, Ret};
use rand::RngExt;
use rand_pcg::Pcg64;

/// The result of applying an operation.
pub enum Applied {
    Ok(Ret),
    /// The operation failed and had no effect.
    Fail(Reason),
    /// The operation is blocked and cannot take effect yet.
    Wait,
}

/// The outcome of an operation as its client saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Completion {
    Ok,
    Fail,
    Crashed,
}

/// All objects of a history. A worker is a client slot, whose process is replaced after a crash.
pub trait World {
    /// Chooses a worker's next operation.
    fn next(&mut self, worker: u32, store: &mut Store, rng: &mut Pcg64, values: &mut Values) -> Op;

    fn apply(&mut self, op: &Op, store: &mut Store) -> Applied {
        match store.apply(op) {
            Ok(ret) => Applied::Ok(ret),
            Err(reason) => Applied::Fail(Reason::new(reason.code())),
        }
    }

    /// Called on every completion, so that `plant` can account for the crashed operations.
    fn completed(&mut self, _worker: u32, _op: &Op, _outcome: Completion) {}

    /// Returns whether a crashed operation may take effect after its client has given up.
    fn may_be_delayed(&self, _op: &Op) -> bool {
        true
    }

    /// Writes the violation into the script. Returns false if that is not possible at this point.
    fn plant(&mut self, planted: Planted, script: &mut Script<'_>) -> bool;

    /// Returns the final reads.
    fn final_reads(&self) -> Vec<Op> {
        Vec::new()
    }
}

/// Creates the objects of a history in their initial state.
pub fn create(history: &History) -> (Box<dyn World>, Store) {
    let keys = history.keys;
    let mut store = Store::with_shape(match history.model {
        Kind::Counter => ObjectType::Counter,
        Kind::Set => ObjectType::Set,
        Kind::ListAppend => ObjectType::List,
        _ => ObjectType::Register,
    });
    let registers = |used| Box::new(Registers::new(keys, used));
    let collections = |used| Box::new(Collections { used, keys });
    let locks = |permits, fenced| Box::new(Locks::new(keys, permits, fenced, history.processes));
    let world: Box<dyn World> = match history.model {
        Kind::Register => registers(registers::Use::ReadWrite),
        Kind::CasRegister => registers(registers::Use::Cas),
        Kind::KeyValue => registers(registers::Use::Texts),
        Kind::MultiRegister => Box::new(MultiRegister { keys }),
        Kind::Mutex => locks(1, false),
        Kind::FencedLock => locks(1, true),
        Kind::Semaphore(permits) => locks(permits, false),
        Kind::Counter => Box::new(Counters::new(keys)),
        Kind::Set => collections(collections::Use::Set),
        Kind::FifoQueue => Box::new(Queues::new(keys, End::Head)),
        Kind::Stack => Box::new(Queues::new(keys, End::Top)),
        Kind::Log => collections(collections::Use::Log),
        Kind::Ledger => collections(collections::Use::Ledger),
        Kind::ListAppend => Box::new(Transactions::new(keys, true)),
        Kind::RwRegister => Box::new(Transactions::new(keys, false)),
        Kind::Bank => Box::new(Bank::new(keys, &mut store)),
        Kind::UniqueIds => Box::new(Ids { keys }),
    };
    (world, store)
}

/// The source of written values.
pub struct Values {
    /// Number of distinct values. 0 makes every value unique.
    distinct: i64,
    fresh: i64,
}

impl Values {
    pub fn new(distinct: usize) -> Self {
        let distinct = i64::try_from(distinct).unwrap_or(0);
        Self {
            distinct,
            fresh: distinct,
        }
    }

    pub fn draw(&mut self, rng: &mut Pcg64) -> i64 {
        match self.distinct {
            0 => self.fresh(),
            distinct => rng.random_range(0..distinct),
        }
    }

    /// Returns a value that has not been used before.
    pub fn fresh(&mut self) -> i64 {
        self.fresh += 1;
        self.fresh
    }

    pub fn are_unique(&self) -> bool {
        self.distinct == 0
    }

    pub fn distinct(&self) -> i64 {
        self.distinct
    }
}

pub fn key(at: usize) -> Key {
    Key::Int(at as i64)
}

/// Returns the index of the object that an operation accesses. This is the inverse of [`key`].
pub fn position(op: &Op) -> usize {
    match op.key() {
        Some(Key::Int(at)) => *at as usize,
        _ => unreachable!("generated operations of this kind have an integer key"),
    }
}
