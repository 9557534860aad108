//! Workloads over groups of registers: transactions, multi-key reads, and causal consistency.

use crate::keys;
use crate::objects::{FinalReads, Object, ObjectContext, ObjectKind};
use checker::{Key, Mop, Op, Value};
use rand::RngExt;

pub(crate) const MULTI_REGISTER: ObjectKind = ObjectKind {
    first_key: keys::MULTI_REGISTER,
    width: 3,
    make: transactions,
    final_reads: FinalReads::Read(|keys| vec![transaction(keys)]),
    one_by_one: true,
};

pub(crate) const LONG_FORK: ObjectKind = ObjectKind {
    first_key: keys::LONG_FORK,
    width: 4,
    make: |context| {
        let write = |key, value| Op::Txn {
            ops: [Mop::Write { key, value }].into(),
        };
        write_each_once(context, write, transaction)
    },
    final_reads: FinalReads::Read(|keys| vec![transaction(keys)]),
    one_by_one: false,
};

pub(crate) const CAUSAL: ObjectKind = ObjectKind {
    first_key: keys::CAUSAL,
    width: 3,
    make: single_register_ops,
    final_reads: super::values::READ,
    one_by_one: false,
};

pub(crate) const CAUSAL_REVERSE: ObjectKind = ObjectKind {
    first_key: keys::CAUSAL_REVERSE,
    width: 10,
    make: |context| write_each_once(context, |key, value| Op::Write { key, value }, read_all),
    final_reads: FinalReads::Read(|keys| vec![read_all(keys)]),
    one_by_one: false,
};

fn read_all(keys: &[Key]) -> Op {
    Op::ReadAll { keys: keys.into() }
}

/// Returns a transaction that reads all of these keys.
fn transaction(keys: &[Key]) -> Op {
    let reads = keys.iter().map(|key| Mop::Read { key: key.clone() });
    Op::Txn {
        ops: reads.collect(),
    }
}

/// Generates transactions of one to three reads and writes, with unique values.
fn transactions(mut context: ObjectContext) -> Box<dyn Object> {
    Box::new(move |_| {
        let length = context.rng.random_range(1..=3);
        let ops = (0..length).map(|_| {
            let key = context.any_key();
            if context.rng.random_bool(0.5) {
                Mop::Read { key }
            } else {
                Mop::Write {
                    key,
                    value: Value::Int(context.fresh()),
                }
            }
        });
        Op::Txn { ops: ops.collect() }
    })
}

/// Generates single-register reads and writes, with unique values. The threads use different servers, and a thread's
/// write causally depends on everything that it has read before.
fn single_register_ops(mut context: ObjectContext) -> Box<dyn Object> {
    Box::new(move |_| {
        let key = context.any_key();
        if context.rng.random_ratio(2, 3) {
            Op::Read { key }
        } else {
            Op::Write {
                key,
                value: Value::Int(context.fresh()),
            }
        }
    })
}

/// Writes each register once, in order, interleaved with reads of all registers at once.
fn write_each_once(
    mut context: ObjectContext,
    write: fn(Key, Value) -> Op,
    read: fn(&[Key]) -> Op,
) -> Box<dyn Object> {
    let mut unwritten = context.keys.clone().into_iter().peekable();
    Box::new(
        move |_| match unwritten.next_if(|_| context.rng.random_ratio(1, 3)) {
            Some(key) => write(key, Value::Int(context.fresh())),
            None => read(&context.keys),
        },
    )
}
