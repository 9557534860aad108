//! Locks and semaphores. Each thread is an owner that alternately acquires and releases.
//!
//! A thread keeps its owner id when its process crashes, so it can release a lock that the crashed process may have
//! acquired. A successful release shows that it did hold the lock.

use crate::keys;
use crate::objects::{FinalReads, Object, ObjectContext, ObjectKind};
use checker::store::BLOCK;
use checker::{Event, Op, Phase, Value};
use std::collections::HashMap;

pub(crate) const MUTEX: ObjectKind = ObjectKind::single(keys::MUTEX, FinalReads::None, |context| {
    Box::new(Lock {
        context,
        beliefs: HashMap::new(),
    })
});

pub(crate) const FENCED_LOCK: ObjectKind = ObjectKind {
    first_key: keys::FENCED_LOCK,
    ..MUTEX
};

/// Returns the object kind for semaphores with this many permits, which must be at least two.
pub(crate) fn semaphore(permits: i64) -> ObjectKind {
    ObjectKind {
        first_key: keys::SEMAPHORE + (permits - 2) * BLOCK,
        ..MUTEX
    }
}

struct Lock {
    context: ObjectContext,
    /// What each thread believes. A thread without an entry does not hold the lock.
    beliefs: HashMap<u64, Belief>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Belief {
    Holds,
    /// The last acquire or release had an indefinite outcome.
    MayHold,
}

impl Object for Lock {
    fn op(&mut self, thread: u64) -> Op {
        let (key, owner) = (self.context.key(), Value::Int(thread as i64));
        match self.beliefs.get(&thread) {
            Some(_) => Op::Release { key, owner },
            None => Op::Acquire { key, owner },
        }
    }

    fn observe(&mut self, thread: u64, event: &Event) {
        let previous = self.beliefs.get(&thread).copied();
        let updated = match (&event.op, &event.phase) {
            (_, Phase::Invoke) => previous,
            (_, Phase::Info(_)) => Some(Belief::MayHold),
            (Op::Acquire { .. }, Phase::Ok(_)) => Some(Belief::Holds),
            // A thread that definitely holds the lock retries the release.
            (Op::Release { .. }, Phase::Fail(_)) if previous == Some(Belief::Holds) => previous,
            _ => None,
        };
        match updated {
            Some(belief) => self.beliefs.insert(thread, belief),
            None => self.beliefs.remove(&thread),
        };
    }
}
