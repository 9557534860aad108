//! Logs with offsets. Each thread sends records and polls from where it stopped. The final reads poll everything from
//! the beginning.

use crate::keys;
use crate::objects::{FinalReads, Object, ObjectContext, ObjectKind};
use checker::{Event, Key, Op, Phase, Ret};
use rand::RngExt;
use std::collections::BTreeMap;

pub(crate) const KAFKA: ObjectKind = ObjectKind {
    first_key: keys::KAFKA,
    width: 1,
    make: |context| {
        Box::new(Partition {
            context,
            next: BTreeMap::new(),
        })
    },
    final_reads: FinalReads::Drain(|key| Op::Poll {
        key: key.clone(),
        from: 0,
    }),
    one_by_one: false,
};

struct Partition {
    context: ObjectContext,
    /// The next poll of each thread.
    next: BTreeMap<u64, Op>,
}

/// Returns the poll that continues after one that returned records.
pub(crate) fn next_poll(event: &Event) -> Option<Op> {
    let (Op::Poll { key, from }, Phase::Ok(Ret::Map(records))) = (&event.op, &event.phase) else {
        return None;
    };
    match records.last()? {
        (Key::Int(last), _) if last >= from => Some(Op::Poll {
            key: key.clone(),
            from: last.checked_add(1)?,
        }),
        _ => None,
    }
}

impl Object for Partition {
    fn op(&mut self, thread: u64) -> Op {
        let key = self.context.key();
        if self.context.rng.random_bool(0.6) {
            Op::Send {
                key,
                value: self.context.fresh(),
            }
        } else {
            self.next
                .get(&thread)
                .cloned()
                .unwrap_or(Op::Poll { key, from: 0 })
        }
    }

    fn observe(&mut self, thread: u64, event: &Event) {
        self.next
            .extend(next_poll(event).map(|poll| (thread, poll)));
    }
}
