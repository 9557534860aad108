//! What probes ask of a store: only operations that it declares, on keys of their own.

use checker::{Key, Mop, Op, store};
use workloads::keys::{PROBED_COUNTERS, PROBED_LISTS, PROBED_SETS, PROBES};

/// Every so many-th probe of a connection is a read; the others write.
const READ_EVERY: u64 = 4;
/// After so many probes a list or set is left for a new one, so that reads stay small.
const PER_COLLECTION: i64 = 256;
/// More than there are connections.
const SLOTS: i64 = 64;

/// Makes an operation of a key and a number.
type Make = fn(Key, i64) -> Op;

/// A way to write to an object and one to read it.
#[derive(Clone, Copy)]
pub struct Requests {
    first_key: i64,
    write: Make,
    read: Make,
}

const READ: Make = |key, _| Op::Read { key };
const LIST: Make = |key, _| Op::List { key };
const ADD: Make = |key, value| Op::Add { key, value };
const GENERATE: Make = |key, _| Op::Generate { key };
const TXN_READ: Make = |key, _| txn(Mop::Read { key });

/// The best first.
const KNOWN: [(i64, Make, Make); 11] = [
    (
        PROBES,
        |key, n| Op::Write {
            key,
            value: n.into(),
        },
        READ,
    ),
    (PROBED_LISTS, |key, value| Op::Append { key, value }, LIST),
    (
        PROBES,
        |key, n| {
            txn(Mop::Write {
                key,
                value: n.into(),
            })
        },
        TXN_READ,
    ),
    (
        PROBED_LISTS,
        |key, value| txn(Mop::Append { key, value }),
        TXN_READ,
    ),
    (PROBED_COUNTERS, ADD, READ),
    (PROBED_SETS, ADD, LIST),
    (
        PROBES,
        |key, n| Op::Enqueue {
            key,
            value: n.into(),
        },
        |key, _| Op::Dequeue { key },
    ),
    (
        PROBES,
        |key, n| Op::Push {
            key,
            value: n.into(),
        },
        |key, _| Op::Pop { key },
    ),
    (PROBES, GENERATE, GENERATE),
    (PROBES, READ, READ),
    (PROBED_LISTS, LIST, LIST),
];

fn txn(step: Mop) -> Op {
    Op::Txn { ops: [step].into() }
}

fn shape(step: &Mop) -> store::Shape {
    let (Mop::Read { key } | Mop::Write { key, .. } | Mop::Append { key, .. }) = step;
    store::shape(key)
}

impl Requests {
    /// The best that a system supports. `txn` and `add` mean several things, of which a client program may know one: they
    /// are used only as the `load` uses them.
    pub fn choose(supports: impl Fn(&Op) -> bool, load: &[Op]) -> Option<Self> {
        let is_known = |op: &Op| {
            supports(op) && match op {
Op::Txn { ops: own } => load.iter().any(|other| {
let alike = |step| shape(step) == shape(&own[0]);
matches!(other, Op::Txn { ops } if ops.iter().any(alike))
}),
Op::Add { key: own, .. } => load.iter().any(|other| matches!(other, Op::Add { key, .. } if store::shape(key) == store::shape(own))),
_ => true,
}
        };
        KNOWN.into_iter().find_map(|(first_key, write, read)| {
            let can = |make: Make| is_known(&make(Key::Int(first_key), 0));
            let read = if can(read) { read } else { write };
            can(write).then_some(Self {
                first_key,
                write,
                read,
            })
        })
    }

    /// Returns the write and the read of a marker, a growing number on a key of its own that shows how far a replica has
    /// come. Only registers and lists can hold one.
    pub(crate) fn marker(&self, number: i64) -> Option<(Op, Op)> {
        let key = Key::Int(self.first_key + SLOTS - 1);
        match (self.write)(key.clone(), number) {
            write @ Op::Write { .. } => Some((write, Op::Read { key })),
            append @ Op::Append { .. } => Some((append, Op::List { key })),
            _ => None,
        }
    }

    /// Returns a write on a key that no probe and no marker uses.
    pub(crate) fn spare_write(&self) -> Op {
        self.op(SLOTS as usize - 2, 0)
    }

    /// The probe of this count on one connection.
    pub fn op(&self, slot: usize, count: u64) -> Op {
        let generation = match self.first_key {
            PROBED_LISTS | PROBED_SETS => count as i64 / PER_COLLECTION,
            _ => 0,
        };
        let key = Key::Int(self.first_key + generation * SLOTS + slot as i64);
        let reads = count % READ_EVERY == READ_EVERY - 1;
        (if reads { self.read } else { self.write })(key, count as i64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_ask_only_for_what_is_declared_and_leave_the_keys_of_the_load_alone() {
        for (declared, workload, asked) in [
            ("read write append list", "ledger", Some(["write", "read"])),
            ("append list", "ledger", Some(["append", "list"])),
            ("add list", "set-full", Some(["add", "list"])),
            (
                "enqueue dequeue",
                "total-queue",
                Some(["enqueue", "dequeue"]),
            ),
            ("txn", "list-append", Some(["txn", "txn"])),
            ("txn", "rw-register", Some(["txn", "txn"])),
            ("acquire release", "mutex", None),
        ] {
            let workload = workloads::by_name(workload).unwrap();
            let load = workloads::simulate::operations(workload.as_ref());
            let chosen = Requests::choose(
                |op| declared.split(' ').any(|name| name == op.name()),
                &load,
            );
            let ops = chosen.map(|chosen| [chosen.op(1, 0), chosen.op(1, 3)]);
            assert!(!ops.iter().flatten().any(|op| workload.owns(op)));
            assert_eq!(ops.map(|ops| ops.map(|op| op.name())), asked, "{declared}");
        }
    }
}
