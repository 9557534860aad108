//! Tracks the objects that the workload writes, if they can be read without side effects.

use checker::store::{self, ObjectType};
use checker::{Event, Key, Mop, Op, Phase};
use itertools::Itertools;
use nemesis::Clock;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use workloads::keys::{BATCHES, LEDGER};
use workloads::{Context, Generator, Next};

/// Maximum number of lists whose acknowledged elements are remembered.
const MAX_ACKNOWLEDGED_LISTS: usize = 24;

/// Maximum number of failed appends that are remembered.
const MAX_FAILED_APPENDS: usize = 1_000;

/// The key of a list, and its acknowledged elements.
type AcknowledgedList = (Key, BTreeSet<i64>);

/// A written object. Lists and sets sort first, because they keep a trace of every write.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    List(Key),
    Register(Key),
}

impl Object {
    pub(super) fn read(&self) -> Op {
        match self.clone() {
            Object::List(key) => Op::List { key },
            Object::Register(key) => Op::Read { key },
        }
    }

    pub(super) fn key(&self) -> &Key {
        let (Object::List(key) | Object::Register(key)) = self;
        key
    }
}

/// When an object was written and compared, in nanoseconds since the start of the run.
#[derive(Clone, Copy)]
pub(super) struct Writes {
    /// When the last write was invoked.
    pub last: u64,
    /// When all replicas were last known to agree: at the last comparison, or else before the first write.
    pub agreed_at: u64,
}

/// The objects that have been written so far. Clones share them.
#[derive(Clone, Default)]
pub struct Written {
    objects: Arc<Mutex<BTreeMap<Object, Writes>>>,
    /// The acknowledged elements of the lists that were last appended to, the most recent last.
    acknowledged: Arc<Mutex<Vec<AcknowledgedList>>>,
    /// The last appends to the ledgers that have failed. Their numbers are never used again.
    failed: Arc<Mutex<VecDeque<(Key, i64)>>>,
}

impl Written {
    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<Object, Writes>> {
        self.objects.lock()
    }

    /// Returns the acknowledged elements of the most recently written lists of the ledgers and the batches.
    pub fn acknowledged_appends(&self) -> Vec<AcknowledgedList> {
        self.acknowledged.lock().iter().rev().cloned().collect()
    }

    /// Returns the last two pairs of lists that the workload `batches` has written.
    pub fn recent_batches(&self) -> Vec<[Key; 2]> {
        let [first, end] = [BATCHES, BATCHES + store::BLOCK].map(|key| Object::List(key.into()));
        let objects = self.lock();
        let keys = objects
            .range(first..end)
            .rev()
            .map(|(list, _)| list.key().clone());
        keys.tuples().map(|(a, b)| [a, b]).take(2).collect()
    }

    /// Returns whether a list has an element whose append was recently reported as failed.
    pub(crate) fn has_failed_append(&self, key: &Key, elements: &BTreeSet<i64>) -> bool {
        self.failed
            .lock()
            .iter()
            .any(|(other, element)| other == key && elements.contains(element))
    }

    fn record_failed(&self, key: &Key, element: i64) {
        if matches!(key, Key::Int(number) if number / store::BLOCK == LEDGER / store::BLOCK) {
            let failed = &mut *self.failed.lock();
            failed.push_front((key.clone(), element));
            failed.truncate(MAX_FAILED_APPENDS);
        }
    }

    fn record_acknowledged(&self, key: &Key, element: i64) {
        let blocks = [LEDGER, BATCHES].map(|first| first / store::BLOCK);
        if !matches!(key, Key::Int(number) if blocks.contains(&(number / store::BLOCK))) {
            return;
        }
        let mut lists = self.acknowledged.lock();
        let position_in_cache = lists.iter().position(|(other, _)| other == key);
        let mut list =
            position_in_cache.map_or_else(|| (key.clone(), BTreeSet::new()), |at| lists.remove(at));
        list.1.insert(element);
        lists.push(list);
        if lists.len() > MAX_ACKNOWLEDGED_LISTS {
            lists.remove(0);
        }
    }
}

/// A generator wrapper that records the objects that the inner generator writes.
pub struct WriteTracker<G> {
    pub generator: G,
    pub written: Written,
    pub clock: Clock,
}

impl<G: Generator> Generator for WriteTracker<G> {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        let next = self.generator.next(ctx);
        if let Next::Op(_, op) = &next {
            for_each_written(op, |object| {
                let (last, mut written) = (self.clock.now(), self.written.lock());
                let first = Writes {
                    last,
                    agreed_at: last,
                };
                written.entry(object).or_insert(first).last = last;
            });
        }
        next
    }

    fn observe(&mut self, event: &Event) {
        match (&event.op, &event.phase) {
            (Op::Append { key, value }, Phase::Ok(_)) => {
                self.written.record_acknowledged(key, *value)
            }
            (Op::Append { key, value }, Phase::Fail(_)) => self.written.record_failed(key, *value),
            (Op::Txn { ops }, Phase::Ok(_)) => {
                for step in ops.iter() {
                    if let Mop::Append { key, value } = step {
                        self.written.record_acknowledged(key, *value);
                    }
                }
            }
            _ => {}
        }
        self.generator.observe(event);
    }
}

fn for_each_written(op: &Op, mut visit: impl FnMut(Object)) {
    let list = |key: &Key| Object::List(key.clone());
    let register = |key: &Key| Object::Register(key.clone());
    match op {
        Op::Add { key, .. } if store::object_type(key) == ObjectType::Set => visit(list(key)),
        Op::Append { key, .. } => visit(list(key)),
        Op::Write { key, .. }
        | Op::Delete { key }
        | Op::Cas { key, .. }
        | Op::Concat { key, .. }
        | Op::Add { key, .. } => visit(register(key)),
        Op::Transfer { from, to, .. } => [register(from), register(to)].into_iter().for_each(visit),
        Op::Txn { ops } => {
            for step in ops.iter() {
                match step {
                    Mop::Write { key, .. } => visit(register(key)),
                    Mop::Append { key, .. } => visit(list(key)),
                    _ => {}
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_must_be_read_back_and_the_failed_appends_of_a_ledger_must_not() {
        let (written, keys) = (Written::default(), [LEDGER, BATCHES, 0].map(Key::Int));
        for key in &keys {
            written.record_acknowledged(key, 1);
            written.record_failed(key, 2);
        }
        assert_eq!(written.acknowledged_appends().len(), 2);
        assert!(!written.has_failed_append(&keys[0], &[1].into()));
        assert_eq!(
            keys.map(|key| written.has_failed_append(&key, &[1, 2].into())),
            [true, false, false]
        );
    }
}
