//! Queues and stacks. Clients insert unique values and remove them, and the final reads drain what is left.

use crate::keys;
use crate::objects::{FinalReads, Object, ObjectContext, ObjectKind};
use checker::{Key, Op, Value};
use rand::RngExt;

pub(crate) const FIFO_QUEUE: ObjectKind =
    ObjectKind::single(keys::FIFO_QUEUE, FinalReads::Drain(dequeue), |context| {
        insert_or_remove(context, |key, value| Op::Enqueue { key, value }, dequeue)
    });

pub(crate) const TOTAL_QUEUE: ObjectKind = ObjectKind {
    first_key: keys::TOTAL_QUEUE,
    ..FIFO_QUEUE
};

pub(crate) const STACK: ObjectKind =
    ObjectKind::single(keys::STACK, FinalReads::Drain(pop), |context| {
        insert_or_remove(context, |key, value| Op::Push { key, value }, pop)
    });

fn dequeue(key: &Key) -> Op {
    Op::Dequeue { key: key.clone() }
}

fn pop(key: &Key) -> Op {
    Op::Pop { key: key.clone() }
}

fn insert_or_remove(
    mut context: ObjectContext,
    put: fn(Key, Value) -> Op,
    take: fn(&Key) -> Op,
) -> Box<dyn Object> {
    Box::new(move |_| {
        if context.rng.random_bool(0.5) {
            put(context.key(), Value::Int(context.fresh()))
        } else {
            take(&context.key())
        }
    })
}
