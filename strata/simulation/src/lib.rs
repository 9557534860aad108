//! Deterministic simulation of a strata cluster: the real replicas run in one thread, on simulated disks, network and
//! clocks.
//!
//! [`run`] simulates one seed. All randomness comes from the seed and all events are totally ordered, so a seed always
//! gives the same trace ([`Report::trace`]). The simulation injects these faults:
//!
//! - Messages are lost, duplicated, delayed and reordered.
//! - Links are cut, possibly in one direction only, and for long enough that the log is compacted in the meantime.
//! - Servers crash and lose unsynced writes, including while they write a checkpoint, install a snapshot or sync the
//!   log.
//! - Servers pause, their clocks drift, and their disks fail.
//! - Members are added, removed and replaced.
//! - Members start on an empty disk ([`empty_disks`]).
//!
//! Some clusters have several shards, with transfers between them ([`cross_shard`]). Each seed also enables its own
//! subset of the faults in [`swarm`].
//!
//! Raft's safety properties are checked after each event ([`invariants`]). At the end, all faults are healed. The
//! cluster must then make progress, converge, contain every acknowledged append and transfer exactly once, and have a
//! linearizable history ([`clients`]). Some clusters are then lost entirely and restored, more than once ([`losses`]).
//!
//! [`campaign`] runs many seeds. To use other clients, implement [`Load`].

mod accounts;
mod archive;
pub mod campaign;
mod clients;
mod coverage;
mod cross_shard;
mod empty_disks;
mod events;
mod faults;
mod finish;
mod host;
mod invariants;
mod load;
mod losses;
mod misuse;
mod network;
mod options;
mod rot;
mod swarm;
mod world;

pub use coverage::{Coverage, PATHS};
pub use invariants::Violation;
pub use load::Load;
pub use options::Options;

use clients::Clients;
use world::World;

/// The result of simulating one seed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub seed: u64,
    pub violation: Option<Violation>,
    /// A hash of the sequence of events.
    pub trace: u64,
    pub events: u64,
    pub simulated_ms: u64,
    pub acknowledged: u64,
    /// Whether the checker exceeded its budget.
    pub undecided: bool,
    pub coverage: Coverage,
}

/// Simulates one seed with the default clients.
pub fn run(seed: u64, options: &Options) -> Report {
    run_with(seed, options, Box::new(Clients::new(options.clients)))
}

/// Simulates one seed with the given clients.
pub fn run_with(seed: u64, options: &Options, load: Box<dyn Load>) -> Report {
    let mut world = World::new(seed, options.clone(), load);
    let result = world.play().and_then(|()| world.run_losses());
    let mut report = world.report;
    report.simulated_ms = world.now_ms;
    report.violation = result.err();
    report
}
