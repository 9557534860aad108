//! The table of workloads, with their models and options, and lookup by name.

use crate::objects::Objects;
use crate::transactions::{Shape, Transactions, Write};
use crate::{Bank, Ledger, Register, Transfers, Union, Workload, locks, queues, registers, values};
use std::collections::BTreeMap;

/// A workload's entry in `shakedown list`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Description {
    pub name: &'static str,
    /// The name of its model in [`checker::checkers_for`], without the argument.
    pub model: &'static str,
    /// Its relative share of operations when several workloads run together.
    pub weight: u32,
    pub about: &'static str,
    /// The options that `NAME:OPTION=NUMBER` can set.
    pub options: &'static [Choice],
}

/// An option of a workload. `least` and `most` are its minimum and maximum values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Choice {
    pub name: &'static str,
    pub default: u64,
    pub least: u64,
    pub most: u64,
    pub about: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnknownWorkload {
    #[error("unknown workload {name:?}; known: {known} (join several with +)")]
    Name { name: String, known: String },
    #[error("workload {0:?} is named twice")]
    Twice(String),
    #[error("workload {workload:?} has no option {option:?}; it has: {known}")]
    Option {
        workload: String,
        option: String,
        known: String,
    },
    #[error("workload {workload:?}: {option}: expected a whole number from {least} to {most}")]
    Value {
        workload: String,
        option: String,
        least: u64,
        most: u64,
    },
}

const fn choice(
    name: &'static str,
    default: u64,
    [least, most]: [u64; 2],
    about: &'static str,
) -> Choice {
    Choice {
        name,
        default,
        least,
        most,
        about,
    }
}

/// Returns the options for objects that several threads share for a while before they are replaced.
const fn shared(ops: u64, most: u64, threads: u64) -> [Choice; 2] {
    [
        choice(
            "ops-per-key",
            ops,
            [1, most],
            "operations after which an object is replaced",
        ),
        choice(
            "threads-per-key",
            threads,
            [1, 1_024],
            "threads that work on one object at a time",
        ),
    ]
}

const SHORT: &[Choice] = &shared(200, 1_000_000, 5);
const REGISTER: &[Choice] = &[
    LONG[0],
    LONG[1],
    choice(
        "cas",
        DEFAULT_CAS,
        [0, 10],
        "how many of every ten operations are cas; 0 for stores without it",
    ),
];
const DEFAULT_CAS: u64 = 2;
/// Options for objects whose check must search many orders.
const SHORTEST: &[Choice] = &shared(60, 1_000_000, 3);
const LONG: &[Choice] = &shared(1_000, 1_000_000, 5);
/// Options for sets, where a read returns at most 1,000 elements.
const SETS: &[Choice] = &shared(400, 1_000, 5);
/// Options for a single object that all threads share.
const ONE: &[Choice] = &shared(1_000_000, 1_000_000, 1_024);
const SEMAPHORE: &[Choice] = &[
    SHORT[0],
    SHORT[1],
    choice(
        "permits",
        2,
        [2, 16],
        "how many owners may hold the semaphore at once",
    ),
];
const BANK: &[Choice] = &[
    choice("accounts", 8, [2, 100], "number of accounts"),
    choice(
        "balance",
        100,
        [0, 1_000_000],
        "initial balance of each account",
    ),
];
const WATCH: &[Choice] = &[
    choice(
        "resumes",
        5,
        [0, 100],
        "percentage of watches that resubscribe at another position",
    ),
    choice(
        "removes",
        0,
        [0, 100],
        "percentage of published values that are removed again",
    ),
];
const TRANSACTIONS: &[Choice] = &[
    choice("keys", 8, [1, 64], "number of keys in use at a time"),
    choice(
        "steps",
        4,
        [1, 16],
        "maximum number of steps in a transaction",
    ),
    choice(
        "writes-per-key",
        64,
        [1, 1_024],
        "maximum number of writes before a key is replaced",
    ),
];

const fn entry(
    name: &'static str,
    model: &'static str,
    options: &'static [Choice],
    about: &'static str,
) -> Description {
    Description {
        name,
        model,
        weight: 1,
        about,
        options,
    }
}

/// All individual workloads, with the models that check them.
#[rustfmt::skip]
pub const ALL: &[Description] = &[
    Description { weight: 3, ..entry("register", "cas-register", REGISTER,
        "read, write and cas over independent keys; must be linearizable") },
    entry("ledger", "ledger", &[],
        "append 1, 2, 3, ... to a list per thread; acknowledged appends must survive (RPO)"),
    entry("cas-register", "cas-register", LONG,
        "like register, but most operations are cas"),
    entry("key-value", "key-value", SHORT,
        "get, put, delete, cas and append of strings; must be linearizable"),
    entry("multi-register", "multi-register", SHORTEST,
        "transactions of reads and writes over three registers; must be linearizable together"),
    entry("mutex", "mutex", SHORT,
        "acquire and release; one owner at a time"),
    entry("fenced-lock", "fenced-lock", SHORT,
        "acquire and release; every holder gets a greater token"),
    entry("semaphore", "semaphore", SEMAPHORE,
        "acquire and release; no more owners than permits"),
    entry("counter", "counter", SHORT,
        "add and read; must be linearizable"),
    entry("counter-bounds", "counter-bounds", LONG,
        "add and read; a read must lie between the sums of the acknowledged and the attempted adds"),
    entry("monotonic", "monotonic", ONE,
        "add 1 and read; the value must never decrease"),
    entry("set", "set", SHORT,
        "add, remove and read all; must be linearizable"),
    entry("set-full", "set-full", SETS,
        "add and read all; an added element must appear in all later reads"),
    entry("fifo-queue", "fifo-queue", SHORT,
        "enqueue and dequeue; must be linearizable"),
    entry("total-queue", "total-queue", LONG,
        "enqueue and dequeue, then drain; every enqueued value must be dequeued exactly once"),
    entry("kafka", "kafka", LONG,
        "send and poll by offset, then poll all; no record may be lost, duplicated or reordered"),
    entry("stack", "stack", SHORTEST,
        "push and pop; must be linearizable"),
    entry("log", "log", SHORT,
        "append and read all; must be linearizable"),
    entry("unique-ids", "unique-ids", ONE,
        "generate ids; none may be issued twice"),
    entry("bank", "bank", BANK,
        "transfer between accounts and read all of them; the total must stay constant"),
    entry("transfers", "transfers", BANK,
        "transfer between accounts and read one at a time; the final total must be unchanged"),
    entry("list-append", "list-append", TRANSACTIONS,
        "transactions that read and append to lists; must be strictly serializable"),
    entry("rw-register", "rw-register", TRANSACTIONS,
        "transactions that read and write registers; must be strictly serializable"),
    entry("long-fork", "long-fork", &shared(40, 1_000_000, 5),
        "write each of four registers once and read all; reads must agree on the order"),
    entry("causal", "causal", SHORT,
        "read and write three registers; a client that sees an effect must also see its causes"),
    entry("causal-reverse", "causal-reverse", &shared(100, 1_000_000, 5),
        "write ten registers in order and read all; no write may be visible without the earlier ones"),
    entry("watch", "watch", WATCH,
        "publish to a stream and subscribe to it; every event must arrive exactly once and in order"),
];

/// The option values for a workload, including defaults.
struct OptionValues(BTreeMap<&'static str, u64>);

impl OptionValues {
    fn read(description: &Description, text: &str) -> Result<Self, UnknownWorkload> {
        let workload = || description.name.to_owned();
        let mut selected: BTreeMap<_, _> = description
            .options
            .iter()
            .map(|option| (option.name, option.default))
            .collect();
        for part in text.split(':').filter(|part| !part.is_empty()) {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            let Some(option) = description.options.iter().find(|known| known.name == name) else {
                let known: Vec<&str> = description.options.iter().map(|known| known.name).collect();
                return Err(UnknownWorkload::Option {
                    workload: workload(),
                    option: name.to_owned(),
                    known: if known.is_empty() {
                        "none".to_owned()
                    } else {
                        known.join(", ")
                    },
                });
            };
            let value = value.parse().ok();
            let value = value.filter(|value| (option.least..=option.most).contains(value));
            let value = value.ok_or_else(|| UnknownWorkload::Value {
                workload: workload(),
                option: name.to_owned(),
                least: option.least,
                most: option.most,
            })?;
            selected.insert(option.name, value);
        }
        Ok(Self(selected))
    }

    fn get(&self, option: &str) -> u64 {
        self.0.get(option).copied().unwrap_or(0)
    }

    fn shape(&self) -> Shape {
        Shape {
            keys: self.get("keys"),
            steps: self.get("steps"),
            writes: self.get("writes-per-key"),
        }
    }
}

/// Creates a workload by name. `register+ledger` runs both, and `bank:accounts=4` sets an option.
pub fn by_name(name: &str) -> Result<Box<dyn Workload>, UnknownWorkload> {
    let mut parts = Vec::new();
    let mut names: Vec<&str> = Vec::new();
    for part in name.split('+').map(str::trim) {
        let (part, options) = part.split_once(':').unwrap_or((part, ""));
        if names.contains(&part) {
            return Err(UnknownWorkload::Twice(part.to_owned()));
        }
        names.push(part);
        let Some(known) = ALL.iter().find(|known| known.name == part) else {
            let known: Vec<&str> = ALL.iter().map(|known| known.name).collect();
            return Err(UnknownWorkload::Name {
                name: part.to_owned(),
                known: known.join(", "),
            });
        };
        let selected = OptionValues::read(known, options)?;
        parts.push((known.weight, make(known, &selected)));
    }
    if parts.len() == 1
        && let Some((_, only)) = parts.pop()
    {
        return Ok(only);
    }
    Ok(Box::new(Union::new(parts)))
}

fn make(known: &Description, selected: &OptionValues) -> Box<dyn Workload> {
    let (ops, threads) = (selected.get("ops-per-key"), selected.get("threads-per-key"));
    let (accounts, balance) = (selected.get("accounts"), selected.get("balance"));
    let register = |plain: Register| Box::new(plain.ops_per_key(ops).threads_per_key(threads));
    let mut model = known.model.to_owned();
    let kind = match known.name {
        "ledger" => return Box::new(Ledger::default()),
        "register" => {
            let (plain, cas) = (Register::default(), selected.get("cas"));
            return register(match cas {
                DEFAULT_CAS => plain,
                // The other operations are reads and writes in the ratio 5 : 3.
                cas => plain.weights(5 * (10 - cas as u32), 3 * (10 - cas as u32), 8 * cas as u32),
            });
        }
        "cas-register" => return register(Register::mostly_cas()),
        "bank" => return Box::new(Bank::new(accounts, balance)),
        "watch" => {
            let [resumes, removes] = ["resumes", "removes"].map(|name| selected.get(name) as u32);
            return Box::new(crate::watch::Watch { resumes, removes });
        }
        "transfers" => return Box::new(Transfers::new(accounts, balance)),
        "list-append" => return Box::new(Transactions::new(Write::Append, selected.shape())),
        "rw-register" => return Box::new(Transactions::new(Write::Set, selected.shape())),
        "semaphore" => {
            model = format!("semaphore={}", selected.get("permits"));
            locks::semaphore(selected.get("permits") as i64)
        }
        "key-value" => values::KEY_VALUE,
        "counter" => values::COUNTER,
        "counter-bounds" => values::COUNTER_BOUNDS,
        "monotonic" => values::MONOTONIC,
        "set" => values::SET,
        "set-full" => values::SET_FULL,
        "log" => values::LOG,
        "unique-ids" => values::UNIQUE_IDS,
        "multi-register" => registers::MULTI_REGISTER,
        "long-fork" => registers::LONG_FORK,
        "causal" => registers::CAUSAL,
        "causal-reverse" => registers::CAUSAL_REVERSE,
        "mutex" => locks::MUTEX,
        "fenced-lock" => locks::FENCED_LOCK,
        "kafka" => crate::kafka::KAFKA,
        "fifo-queue" => queues::FIFO_QUEUE,
        "total-queue" => queues::TOTAL_QUEUE,
        "stack" => queues::STACK,
        other => unreachable!("{other} is in the table but has no constructor"),
    };
    Box::new(Objects::new(known.name, model, kind, ops, threads))
}
