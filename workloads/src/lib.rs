//! Workloads: the operations that clients perform, and the checkers that verify the results.
//!
//! A [`Workload`] tests one data type. Its generator produces the operations, [`Workload::final_reads`] produces the final
//! reads after recovery, and its checkers verify the history. Generators are pure and seeded. They see only the
//! [`Context`] that the interpreter passes them, so they run in virtual time in tests and in real time in a run.
//!
//! | item | purpose |
//! |---|---|
//! | [`generator`] | combinators: rates, limits, phases, keys, retries |
//! | [`ALL`], [`by_name`] | the table of workloads, which is in the directory `catalog/` with their generators |
//! | [`register`], [`ledger`] | the default workloads |
//! | `objects` | most other workloads: independent objects that are used for a while and then replaced |
//! | `transactions`, `bank`, `transfers` | workloads whose keys are shared by all threads |
//! | `union` | several workloads in one run |
//! | [`keys`] | the key range of each workload |
//! | [`seed`] | one random stream per component |
//! | [`simulate`] | runs generators in virtual time, for tests |

mod catalog;
mod checkers;
mod final_reads;
pub mod generator;
pub mod keys;
mod objects;
mod registry;
pub mod seed;
pub mod simulate;
mod union;

pub use catalog::{ALL, ledger, register};
pub use register::Register;
pub use registry::{Description, UnknownWorkload, WorkloadOption, by_name};

use checker::{Checker, Event, Op, ProcessId};

/// The state that a generator sees when it is polled for the next operation.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// Nanoseconds since the start of the run.
    pub time: u64,
    /// The processes that are free now, in the order in which they should be used.
    pub free: &'a [ProcessId],
    /// Number of worker threads. A process's thread is `process % threads`: it stays the same when a
    /// crashed process is replaced.
    pub threads: u64,
}

impl Context<'_> {
    /// Returns the worker thread of a process.
    pub fn thread(&self, process: ProcessId) -> u64 {
        process.0 % self.threads.max(1)
    }

    /// Creates an operation for the first free process. `make` is not called if all processes are busy.
    fn offer(&self, make: impl FnOnce(ProcessId) -> Op) -> Next {
        match self.free.first() {
            Some(process) => Next::Op(*process, make(*process)),
            None => Next::Pending { until: None },
        }
    }
}

/// The result of polling a generator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// This free process should invoke this operation now.
    Op(ProcessId, Op),
    /// No operation is ready. Poll again at `until` (nanoseconds since the start) or after the next event, whichever
    /// comes first. With `None`, poll only after the next event.
    Pending { until: Option<u64> },
    /// The generator will produce no more operations.
    Done,
}

/// Produces the operations that clients invoke.
pub trait Generator: Send {
    fn next(&mut self, ctx: &Context<'_>) -> Next;

    /// Called for each invocation and completion of an operation that this generator produced.
    fn observe(&mut self, _event: &Event) {}
}

/// A data type under test: the operations on it, and the properties that must hold. Use one instance per run, because
/// the final reads cover what its generator has written.
pub trait Workload: Send + Sync {
    fn name(&self) -> &str;
    /// Name of the model in the history's header.
    fn model(&self) -> &str;
    /// Returns the generator for the main phase. It is endless unless the caller limits it.
    fn generator(&self, seed: u64) -> Box<dyn Generator>;
    /// Returns the generator for the final reads, which run after all faults are healed. It is done once each has
    /// succeeded.
    fn final_reads(&self, seed: u64) -> Box<dyn Generator>;
    fn checkers(&self) -> Vec<Box<dyn Checker>>;
    /// Returns the first keys of the blocks ([`checker::store::BLOCK`]) that this workload owns. They separate
    /// workloads that share a history.
    fn blocks(&self) -> Vec<i64>;
    /// Returns whether an operation belongs to this workload.
    fn owns(&self, op: &Op) -> bool {
        checkers::concerns(op, &self.blocks())
    }
}
