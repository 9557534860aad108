//! The workloads: their generators, and the table that gives each its name, model, keys and options.
//!
//! The compiler verifies the table: every model exists, every block of keys has the declared type, and no block is used
//! twice. `docs/extending.md` shows how to add a workload.

mod bank;
mod batches;
mod churn;
pub(crate) mod kafka;
pub mod ledger;
mod locks;
mod queues;
pub mod register;
pub(crate) mod registers;
mod transactions;
mod transfers;
mod values;
mod watch;

use crate::keys::Blocks;
use crate::registry::{Definition, Description, Settings, WorkloadOption, verify};
use crate::{Register, Workload};
use bank::Bank;
use checker::store::{BLOCK, BlockType};
use ledger::Ledger;
use transactions::{TransactionLimits, Transactions, Write};
use transfers::Transfers;

/// Expands the table into [`ALL`], [`DEFINITIONS`], and a constant in [`crate::keys`] for each workload.
macro_rules! workloads {
    ($($id:ident {
        name: $name:literal, model: $model:literal, keys: $holds:ident in $first:literal $(..= $last:literal)?,
        weight: $weight:literal, options: $options:expr, about: $about:literal, create: $create:expr,
    })+) => {
        /// All individual workloads, with the models that check them.
        pub const ALL: &[Description] = &[$(
            Description { name: $name, model: $model, weight: $weight, about: $about, options: $options }
        ),+];

        /// The keys and constructors, in the order of [`ALL`].
        pub(crate) const DEFINITIONS: &[Definition] = &[$(
            Definition { keys: Blocks::new(BlockType::$holds, &[$first $(, $last)?]), create: $create }
        ),+];

        pub(crate) mod first_keys {$(
            #[doc = concat!("The first key of the workload `", $name, "`.")]
            pub const $id: i64 = $first * super::BLOCK;
        )+}
    };
}

// `keys` gives the type and the numbers of a workload's blocks. Stored histories are interpreted by these numbers, so
// they must never change. `checker::store::BlockType` defines which numbers each type has.
workloads! {
    REGISTER {
        name: "register", model: "cas-register", keys: Registers in 0, weight: 3, options: REGISTER,
        about: "read, write and cas over independent keys; must be linearizable",
        create: new_register,
    }
    LEDGER {
        name: "ledger", model: "ledger", keys: Lists in 1, weight: 1, options: &[],
        about: "append 1, 2, 3, ... to a list per thread; acknowledged appends must survive (RPO)",
        create: |_| Box::new(Ledger::default()),
    }
    CAS_REGISTER {
        name: "cas-register", model: "cas-register", keys: Registers in 64, weight: 1, options: LONG,
        about: "like register, but most operations are cas",
        create: |settings| per_key(Register::mostly_cas(), settings),
    }
    KEY_VALUE {
        name: "key-value", model: "key-value", keys: Registers in 65, weight: 1, options: SHORT,
        about: "get, put, delete, cas and append of strings; must be linearizable",
        create: |settings| settings.objects(values::KEY_VALUE),
    }
    MULTI_REGISTER {
        name: "multi-register", model: "multi-register", keys: MultiKeyRegisters in 66, weight: 1, options: SHORTEST,
        about: "transactions of reads and writes over three registers; must be linearizable together",
        create: |settings| settings.objects(registers::MULTI_REGISTER),
    }
    MUTEX {
        name: "mutex", model: "mutex", keys: Registers in 67, weight: 1, options: SHORT,
        about: "acquire and release; one owner at a time",
        create: |settings| settings.objects(locks::MUTEX),
    }
    FENCED_LOCK {
        name: "fenced-lock", model: "fenced-lock", keys: Registers in 68, weight: 1, options: SHORT,
        about: "acquire and release; every holder gets a greater token",
        create: |settings| settings.objects(locks::FENCED_LOCK),
    }
    SEMAPHORE {
        name: "semaphore", model: "semaphore", keys: Semaphores in 32..=46, weight: 1, options: SEMAPHORE,
        about: "acquire and release; no more owners than permits",
        create: new_semaphore,
    }
    COUNTER {
        name: "counter", model: "counter", keys: Counters in 48, weight: 1, options: SHORT,
        about: "add and read; must be linearizable",
        create: |settings| settings.objects(values::COUNTER),
    }
    COUNTER_BOUNDS {
        name: "counter-bounds", model: "counter-bounds", keys: Counters in 49, weight: 1, options: LONG,
        about: "add and read; a read must lie between the sums of the acknowledged and the attempted adds",
        create: |settings| settings.objects(values::COUNTER_BOUNDS),
    }
    MONOTONIC {
        name: "monotonic", model: "monotonic", keys: Counters in 50, weight: 1, options: SINGLE_OBJECT,
        about: "add 1 and read; the value must never decrease",
        create: |settings| settings.objects(values::MONOTONIC),
    }
    SET {
        name: "set", model: "set", keys: Sets in 16, weight: 1, options: SHORT,
        about: "add, remove and read all; must be linearizable",
        create: |settings| settings.objects(values::SET),
    }
    SET_FULL {
        name: "set-full", model: "set-full", keys: Sets in 17, weight: 1, options: SETS,
        about: "add and read all; an added element must appear in all later reads",
        create: |settings| settings.objects(values::SET_FULL),
    }
    FIFO_QUEUE {
        name: "fifo-queue", model: "fifo-queue", keys: Registers in 69, weight: 1, options: SHORT,
        about: "enqueue and dequeue; must be linearizable",
        create: |settings| settings.objects(queues::FIFO_QUEUE),
    }
    TOTAL_QUEUE {
        name: "total-queue", model: "total-queue", keys: Registers in 70, weight: 1, options: LONG,
        about: "enqueue and dequeue, then drain; every enqueued value must be dequeued exactly once",
        create: |settings| settings.objects(queues::TOTAL_QUEUE),
    }
    KAFKA {
        name: "kafka", model: "kafka", keys: Lists in 6, weight: 1, options: LONG,
        about: "send and poll by offset, then poll all; no record may be lost, duplicated or reordered",
        create: |settings| settings.objects(kafka::KAFKA),
    }
    STACK {
        name: "stack", model: "stack", keys: Registers in 71, weight: 1, options: SHORTEST,
        about: "push and pop; must be linearizable",
        create: |settings| settings.objects(queues::STACK),
    }
    LOG {
        name: "log", model: "log", keys: Lists in 2, weight: 1, options: SHORT,
        about: "append and read all; must be linearizable",
        create: |settings| settings.objects(values::LOG),
    }
    UNIQUE_IDS {
        name: "unique-ids", model: "unique-ids", keys: Registers in 74, weight: 1, options: SINGLE_OBJECT,
        about: "generate ids; none may be issued twice",
        create: |settings| settings.objects(values::UNIQUE_IDS),
    }
    BANK {
        name: "bank", model: "bank", keys: MultiKeyRegisters in 72, weight: 1, options: BANK,
        about: "transfer between accounts and read all of them; the total must stay constant",
        create: |settings| Box::new(Bank::new(settings.get("accounts"), settings.get("balance"))),
    }
    TRANSFERS {
        name: "transfers", model: "transfers", keys: Registers in 78, weight: 1, options: BANK,
        about: "transfer between accounts and read one at a time; the final total must be unchanged",
        create: |settings| Box::new(Transfers::new(settings.get("accounts"), settings.get("balance"))),
    }
    LIST_APPEND {
        name: "list-append", model: "list-append", keys: MultiKeyLists in 3, weight: 1, options: TRANSACTIONS,
        about: "transactions that read and append to lists; must be strictly serializable",
        create: |settings| new_transactions(Write::Append, settings),
    }
    RW_REGISTER {
        name: "rw-register", model: "rw-register", keys: MultiKeyRegisters in 73, weight: 1, options: TRANSACTIONS,
        about: "transactions that read and write registers; must be strictly serializable",
        create: |settings| new_transactions(Write::Set, settings),
    }
    LONG_FORK {
        name: "long-fork", model: "long-fork", keys: MultiKeyRegisters in 75, weight: 1,
        options: &per_key_options(40, 1_000_000, 5),
        about: "write each of four registers once and read all; reads must agree on the order",
        create: |settings| settings.objects(registers::LONG_FORK),
    }
    CAUSAL {
        name: "causal", model: "causal", keys: Registers in 76, weight: 1, options: SHORT,
        about: "read and write three registers; a client that sees an effect must also see its causes",
        create: |settings| settings.objects(registers::CAUSAL),
    }
    CAUSAL_REVERSE {
        name: "causal-reverse", model: "causal-reverse", keys: MultiKeyRegisters in 77, weight: 1,
        options: &per_key_options(100, 1_000_000, 5),
        about: "write ten registers in order and read all; no write may be visible without the earlier ones",
        create: |settings| settings.objects(registers::CAUSAL_REVERSE),
    }
    WATCH {
        name: "watch", model: "watch", keys: Streams in 79, weight: 1, options: WATCH,
        about: "publish to a stream and subscribe to it; every event must arrive exactly once and in order",
        create: new_watch,
    }
    BATCHES {
        name: "batches", model: "batches", keys: MultiKeyLists in 11, weight: 1, options: &[],
        about: "append to two lists in one transaction; after a crash it must be in both or in neither",
        create: |_| Box::new(batches::Batches::default()),
    }
    CHURN {
        name: "churn", model: "key-value", keys: Registers in 80, weight: 1, options: CHURN,
        about: "write, delete and read a few keys, one of them with large values; must be linearizable",
        create: |settings| Box::new(churn::Churn::new(settings.get("max-bytes"))),
    }
}

const _: () = verify(ALL, DEFINITIONS);

const fn option(
    name: &'static str,
    default: u64,
    [min, max]: [u64; 2],
    about: &'static str,
) -> WorkloadOption {
    WorkloadOption {
        name,
        default,
        least: min,
        most: max,
        about,
    }
}

/// Returns the options for objects that several threads share for a while before they are replaced.
const fn per_key_options(ops: u64, max: u64, threads: u64) -> [WorkloadOption; 2] {
    [
        option(
            "ops-per-key",
            ops,
            [1, max],
            "operations after which an object is replaced",
        ),
        option(
            "threads-per-key",
            threads,
            [1, 1_024],
            "threads that work on one object at a time",
        ),
    ]
}

const SHORT: &[WorkloadOption] = &per_key_options(200, 1_000_000, 5);
const REGISTER: &[WorkloadOption] = &[
    LONG[0],
    LONG[1],
    option(
        "cas",
        DEFAULT_CAS,
        [0, 10],
        "how many of every ten operations are cas; 0 for stores without it",
    ),
];
const DEFAULT_CAS: u64 = 2;
/// Options for objects whose check must search many orderings, so that their histories must be short.
const SHORTEST: &[WorkloadOption] = &per_key_options(60, 1_000_000, 3);
const LONG: &[WorkloadOption] = &per_key_options(1_000, 1_000_000, 5);
/// Options for sets, where a read returns at most 1,000 elements.
const SETS: &[WorkloadOption] = &per_key_options(400, 1_000, 5);
/// Options for a single object that all threads share.
const SINGLE_OBJECT: &[WorkloadOption] = &per_key_options(1_000_000, 1_000_000, 1_024);
const SEMAPHORE: &[WorkloadOption] = &[
    SHORT[0],
    SHORT[1],
    option(
        "permits",
        2,
        [2, 16],
        "how many owners may hold the semaphore at once",
    ),
];
const BANK: &[WorkloadOption] = &[
    option("accounts", 8, [2, 100], "number of accounts"),
    option(
        "balance",
        100,
        [0, 1_000_000],
        "initial balance of each account",
    ),
];
const WATCH: &[WorkloadOption] = &[
    option(
        "resumes",
        5,
        [0, 100],
        "percentage of watches that resubscribe at another position",
    ),
    option(
        "removes",
        0,
        [0, 100],
        "percentage of published values that are removed again",
    ),
    option(
        "future",
        0,
        [0, 100],
        "percentage of watches that wait for a while at a position in the future",
    ),
    option(
        "steady",
        0,
        [0, 100],
        "percentage of watchers that never resubscribe at another position",
    ),
    option(
        "progress",
        0,
        [0, 1],
        "1 if the watchers request progress notifications",
    ),
];
const CHURN: &[WorkloadOption] = &[option(
    "max-bytes",
    0,
    [0, 16 << 20],
    "size of the largest value; 0 for numbers only",
)];
const TRANSACTIONS: &[WorkloadOption] = &[
    option("keys", 8, [1, 64], "number of keys in use at a time"),
    option(
        "steps",
        4,
        [1, 16],
        "maximum number of steps in a transaction",
    ),
    option(
        "writes-per-key",
        64,
        [1, 1_024],
        "maximum number of writes before a key is replaced",
    ),
];

fn new_register(settings: &Settings) -> Box<dyn Workload> {
    let plain = Register::default();
    let register = match settings.get("cas") {
        DEFAULT_CAS => plain,
        // The other operations are reads and writes in the ratio 5 : 3.
        cas => plain.weights(5 * (10 - cas as u32), 3 * (10 - cas as u32), 8 * cas as u32),
    };
    per_key(register, settings)
}

fn per_key(register: Register, settings: &Settings) -> Box<dyn Workload> {
    let (ops, threads) = settings.per_key();
    Box::new(register.ops_per_key(ops).threads_per_key(threads))
}

fn new_semaphore(settings: &Settings) -> Box<dyn Workload> {
    let permits = settings.get("permits");
    settings.objects_with_argument(locks::semaphore(permits as i64), permits)
}

fn new_transactions(write: Write, settings: &Settings) -> Box<dyn Workload> {
    let limits = TransactionLimits {
        keys: settings.get("keys"),
        steps: settings.get("steps"),
        writes: settings.get("writes-per-key"),
    };
    Box::new(Transactions::new(write, limits))
}

fn new_watch(settings: &Settings) -> Box<dyn Workload> {
    Box::new(watch::WatchWorkload {
        resumes: settings.get("resumes") as u32,
        removes: settings.get("removes") as u32,
        future: settings.get("future") as u32,
        steady: settings.get("steady") as u32,
        progress: settings.get("progress") == 1,
    })
}
