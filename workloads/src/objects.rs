//! The framework for workloads of independent objects, which most workloads use.
//!
//! A group of threads works on one object for a fixed number of operations, and then moves on to a new object with its
//! own keys. As a result, no object grows without bound, an indefinite operation slows the checking of only one object,
//! and a stuck object (such as a lock whose holder crashed) is left behind. The final reads cover all objects.

use crate::final_reads::{Drain, until_ok};
use crate::generator::{Any, Boxed, Limit, PerKey};
use crate::{Context, Generator, Next, Workload, checkers, seed};
use checker::store::BLOCK;
use checker::{Checker, Event, Key, Op};
use parking_lot::Mutex;
use rand::RngExt;
use rand_pcg::Pcg64;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// Size of the range from which one object's values and elements are numbered.
pub const VALUES_PER_OBJECT: i64 = 1_000_000;

/// Generates the operations on one object.
pub trait Object: Send {
    /// Returns the next operation of a thread.
    fn op(&mut self, thread: u64) -> Op;

    /// Called for each invocation and completion of this object's operations.
    fn observe(&mut self, _thread: u64, _event: &Event) {}
}

/// Any closure that takes a thread number can serve as an object that ignores outcomes.
impl<F: FnMut(u64) -> Op + Send> Object for F {
    fn op(&mut self, thread: u64) -> Op {
        self(thread)
    }
}

/// The source of an object's keys, unique values and random numbers.
pub struct ObjectContext {
    /// The keys of this object.
    pub keys: Vec<Key>,
    pub rng: Pcg64,
    last_value: i64,
}

/// The final reads of an object.
#[derive(Clone, Copy, Debug)]
pub enum FinalReads {
    /// There are no final reads.
    None,
    /// Each of these operations is retried until it succeeds.
    Read(fn(&[Key]) -> Vec<Op>),
    /// This operation is repeated until the object is empty.
    Drain(fn(&Key) -> Op),
}

/// The definition of a type of object.
#[derive(Clone, Copy, Debug)]
pub struct ObjectKind {
    /// The first key. Keys extend to the end of its block.
    pub first_key: i64,
    /// Number of keys per object.
    pub width: i64,
    pub make: fn(ObjectContext) -> Box<dyn Object>,
    /// The final reads of each object.
    pub final_reads: FinalReads,
    /// Whether the model treats all keys as one object, so that the objects must be checked separately.
    pub one_by_one: bool,
}

/// A workload of independent objects. Use one instance per run, because the final reads cover the objects that its
/// generator has used.
pub struct Objects {
    name: &'static str,
    model: String,
    kind: ObjectKind,
    ops: u64,
    threads: u64,
    /// The numbers of the objects that have been used.
    used: Arc<Mutex<BTreeSet<i64>>>,
}

struct ObjectGenerator {
    object: Box<dyn Object>,
    threads: u64,
}

impl Objects {
    /// Creates a workload in which `threads` threads perform `ops` operations on each object.
    pub fn new(
        name: &'static str,
        model: String,
        kind: ObjectKind,
        ops: u64,
        threads: u64,
    ) -> Self {
        Self {
            name,
            model,
            kind,
            ops,
            threads,
            used: Arc::default(),
        }
    }
}

impl ObjectKind {
    /// Defines objects that have one key each.
    pub(crate) const fn single(
        first_key: i64,
        final_reads: FinalReads,
        make: fn(ObjectContext) -> Box<dyn Object>,
    ) -> Self {
        Self {
            first_key,
            width: 1,
            make,
            final_reads,
            one_by_one: false,
        }
    }

    /// Returns the number of the object that a key belongs to.
    pub fn number(&self, key: &Key) -> Option<i64> {
        match key {
            Key::Int(key) => Some((key - self.first_key).div_euclid(self.width)),
            Key::Text(_) => None,
        }
    }

    /// Returns the keys of the object with this number.
    fn keys(&self, number: i64) -> Vec<Key> {
        let first = self.first_key + number * self.width;
        (first..first + self.width).map(Key::Int).collect()
    }
}

impl ObjectContext {
    /// Returns a value that has not been used for this object before.
    pub fn fresh(&mut self) -> i64 {
        self.last_value += 1;
        self.last_value
    }

    /// Returns the key of a single-key object.
    pub fn key(&self) -> Key {
        self.keys[0].clone()
    }

    pub(crate) fn any_key(&mut self) -> Key {
        self.keys[self.rng.random_range(0..self.keys.len())].clone()
    }
}

impl Workload for Objects {
    fn name(&self) -> &str {
        self.name
    }

    fn model(&self) -> &str {
        &self.model
    }

    fn generator(&self, seed: u64) -> Boxed {
        let (kind, name) = (self.kind, self.name);
        let numbers = 0..BLOCK / kind.width;
        one_after_another(numbers, self.ops, self.threads, &self.used, move |number| {
            let rng = seed::stream(seed, &format!("{name}/{number}"));
            (kind.make)(ObjectContext {
                keys: kind.keys(number),
                rng,
                last_value: number * VALUES_PER_OBJECT,
            })
        })
    }

    fn final_reads(&self, _seed: u64) -> Boxed {
        let used = self.used.lock();
        let keys = used.iter().map(|number| self.kind.keys(*number));
        match self.kind.final_reads {
            FinalReads::None => Box::new(Any::new([])),
            FinalReads::Read(reads) => until_ok(keys.flat_map(|keys| reads(&keys))),
            FinalReads::Drain(take) => Box::new(Drain::new(keys.map(|keys| take(&keys[0])))),
        }
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let kind = self.kind;
        let wrap_checker = |checker| -> Box<dyn Checker> {
            if kind.one_by_one {
                Box::new(checkers::OneByOne { kind, checker })
            } else {
                checker
            }
        };
        checkers::for_model(&self.model)
            .into_iter()
            .map(wrap_checker)
            .collect()
    }

    fn blocks(&self) -> Vec<i64> {
        vec![self.kind.first_key]
    }
}

/// Returns a generator that uses the numbered objects in turn, each for `ops` operations by a group of `threads`.
/// Objects are added to `used` when they are started.
pub(crate) fn one_after_another(
    numbers: Range<i64>,
    ops: u64,
    threads: u64,
    used: &Arc<Mutex<BTreeSet<i64>>>,
    make: impl Fn(i64) -> Box<dyn Object> + Send + 'static,
) -> Boxed {
    let used = Arc::clone(used);
    let start_object = move |number: &Key| -> Boxed {
        let Key::Int(number) = *number else {
            unreachable!("objects are numbered")
        };
        used.lock().insert(number);
        Box::new(Limit::new(ops, endless(make(number))))
    };
    Box::new(PerKey::new(numbers.map(Key::Int), threads, start_object))
}

/// Returns a generator that emits one object's operations forever, to any free process.
pub(crate) fn endless(object: Box<dyn Object>) -> Boxed {
    Box::new(ObjectGenerator { object, threads: 1 })
}

impl Generator for ObjectGenerator {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        self.threads = ctx.threads.max(1);
        ctx.offer(|process| self.object.op(ctx.thread(process)))
    }

    fn observe(&mut self, event: &Event) {
        self.object.observe(event.process.0 % self.threads, event);
    }
}
