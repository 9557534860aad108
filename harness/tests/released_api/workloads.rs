//! The released names of the crate `workloads`.

paths! {
    use workloads::WorkloadOption;
    use workloads::bank::{Bank, FIRST_KEY};
    use workloads::generator::{Any, Boxed, Delay, Endless, EveryServer, Limit, Mix, OnThreads, PerKey, Phases, Sequence,
        Sleep, Stagger, TimeLimit, UntilOk, reserve};
    use workloads::keys::{BANK, CAS_REGISTER, CAUSAL, CAUSAL_REVERSE, COUNTER, COUNTER_BOUNDS, FENCED_LOCK, FIFO_QUEUE,
        FILLING, KAFKA, KEY_VALUE, LEDGER, LIST_APPEND, LOG, LONG_FORK, MONOTONIC, MULTI_REGISTER, MUTEX,
        PROBED_COUNTERS, PROBED_LISTS, PROBED_SETS, PROBES, REGISTER, RW_REGISTER, SEMAPHORE, SET, SET_FULL, STACK,
        TOTAL_QUEUE, TRANSFERS, UNIQUE_IDS, WARM_UP, WATCH};
    use workloads::keys::{BATCHES, PRELOAD};
    use workloads::ledger::{APPENDS_PER_LIST, FIRST_KEY, LISTS_PER_THREAD, Ledger, ledger_of, list_of};
    use workloads::objects::{FinalReads, ObjectContext};
    use workloads::objects::{Finale, Kind, Object, ObjectKind, Objects, Place, Supply, VALUES_PER_OBJECT};
    use workloads::register::{END_KEY, FIRST_KEY, Register, VALUES_PER_KEY};
    use workloads::seed::{derive, stream};
    use workloads::simulate::FailureModel;
    use workloads::simulate::{Mood, Simulation, Store, operations};
    use workloads::transactions::TransactionLimits;
    use workloads::transactions::{Shape, Transactions, Write};
    use workloads::transfers::{FIRST_KEY, Transfers};
    use workloads::{ALL, Bank, Choice, Context, Description, Generator, Ledger, Next, Register, Transfers, Union,
        UnknownWorkload, Workload, bank, by_name, generator, keys, ledger, objects, register, seed, simulate,
        transactions, transfers};
}

methods! {
    workloads::Context: thread;
    workloads::Union: new;
    workloads::bank::Bank: new;
    workloads::generator::Delay: new;
    workloads::generator::EveryServer: incomplete_servers;
    workloads::generator::EveryServer: new, unheard;
    workloads::generator::Limit: new;
    workloads::generator::OnThreads: new;
    workloads::generator::Sequence: once;
    workloads::generator::Sleep: new;
    workloads::generator::Stagger: new;
    workloads::generator::TimeLimit: new;
    workloads::ledger::Ledger: ops_per_read;
    workloads::objects::ObjectContext: fresh, key;
    workloads::objects::ObjectKind: number;
    workloads::objects::Objects: new;
    workloads::objects::Place: fresh, key;
    workloads::register::Register: mostly_cas, ops_per_key, threads_per_key, weights;
    workloads::simulate::Simulation: go_on, run;
    workloads::simulate::Simulation: resume;
    workloads::simulate::Store: apply, changes;
    workloads::transactions::Transactions: new;
    workloads::transfers::Transfers: new;
}
