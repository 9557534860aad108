//! Chooses the requests that probes send. They use only operations that the store declares, on dedicated keys.

use checker::{Key, Mop, Op, store};
use workloads::keys::{PROBED_COUNTERS, PROBED_LISTS, PROBED_SETS, PROBES};

/// One in this many probes on a connection is a read. The others are writes.
const READ_EVERY: u64 = 4;
/// Number of probes after which a new list or set is started, so that reads stay small.
const PER_COLLECTION: i64 = 256;
/// Number of keys reserved at a time, which exceeds the number of probe connections.
const SLOTS: i64 = 64;

/// Builds an operation from a key and a number.
type BuildOp = fn(Key, i64) -> Op;

/// The write and read operations that probes use.
#[derive(Clone, Copy)]
pub struct Requests {
    first_key: i64,
    write: BuildOp,
    read: BuildOp,
}

const READ: BuildOp = |key, _| Op::Read { key };
const LIST: BuildOp = |key, _| Op::List { key };
const ADD: BuildOp = |key, value| Op::Add { key, value };
const GENERATE: BuildOp = |key, _| Op::Generate { key };
const TXN_READ: BuildOp = |key, _| txn(Mop::Read { key });

/// The candidates for first key, write and read, in order of preference.
const CANDIDATES: [(i64, BuildOp, BuildOp); 11] = [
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

fn step_object_type(step: &Mop) -> store::ObjectType {
    let (Mop::Read { key } | Mop::Write { key, .. } | Mop::Append { key, .. }) = step;
    store::object_type(key)
}

impl Requests {
    /// Chooses the preferred requests that a system supports. `txn` and `add` apply to several data types, of which a
    /// client program may support only one, so they are used only on the data types that appear in `load`.
    pub fn choose(supports: impl Fn(&Op) -> bool, load: &[Op]) -> Option<Self> {
        let is_usable = |op: &Op| {
            supports(op) && match op {
Op::Txn { ops: candidate } => load.iter().any(|other| {
let matching = |step| step_object_type(step) == step_object_type(&candidate[0]);
matches!(other, Op::Txn { ops } if ops.iter().any(matching))
}),
Op::Add { key: candidate, .. } => load.iter().any(|other| matches!(other, Op::Add { key, .. } if store::object_type(key) == store::object_type(candidate))),
_ => true,
}
        };
        CANDIDATES.into_iter().find_map(|(first_key, write, read)| {
            let can_build = |make: BuildOp| is_usable(&make(Key::Int(first_key), 0));
            let read = if can_build(read) { read } else { write };
            can_build(write).then_some(Self {
                first_key,
                write,
                read,
            })
        })
    }

    /// Returns the write and the read of a marker: an increasing number on a dedicated key that shows a replica's
    /// progress. Only registers and lists can hold one.
    pub(crate) fn marker(&self, number: i64) -> Option<(Op, Op)> {
        self.marker_in(SLOTS - 1, number)
    }

    /// Like [`Self::marker`], on another key, for the measurement of a catch-up.
    pub(crate) fn catch_up_marker(&self, number: i64) -> Option<(Op, Op)> {
        self.marker_in(SLOTS - 3, number)
    }

    fn marker_in(&self, slot: i64, number: i64) -> Option<(Op, Op)> {
        let key = Key::Int(self.first_key + slot);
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

    /// Returns write number `count` on the connection `slot`. It is a read if the store has no write that probes can use.
    pub(crate) fn write(&self, slot: usize, count: u64) -> Op {
        self.op(slot, count * READ_EVERY)
    }

    /// Returns the operation for probe number `count` on the connection `slot`.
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
    fn probes_use_only_declared_operations_and_their_own_keys() {
        for (declared, workload, expected) in [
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
            assert_eq!(
                ops.map(|ops| ops.map(|op| op.name())),
                expected,
                "{declared}"
            );
        }
    }
}
