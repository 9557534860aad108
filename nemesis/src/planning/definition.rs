//! The static description of a kind of fault. Each fault's module defines one [`Definition`], from which the help text,
//! plans, capability checks and records are derived.

use crate::planning::deck::Draw;
use crate::planning::overlap::Overlap;
use crate::planning::schedule::Schedule;
use crate::{Nemesis, ScheduledFault, Target};
use checker::history::faults::{FaultColor, FaultTraits};

pub(crate) struct Definition {
    /// One line for `shakedown list`.
    pub description: &'static str,
    /// Minimum number of nodes that the fault needs.
    pub min_nodes: usize,
    /// The required capabilities, in the order in which they are checked.
    pub needs: &'static [Need],
    /// How frequently a random schedule injects the fault.
    pub frequency: Frequency,
    /// The fault's lifetime.
    pub lifetime: Lifetime,
    /// Average time for selecting targets, verifying the effect and healing, in milliseconds.
    pub overhead_ms: u64,
    pub targets: Targets,
    pub overlap: Overlap,
    /// Returns the fault's properties for checkers and reports.
    pub traits: fn(&ScheduledFault) -> FaultTraits,
    pub create: fn(&ScheduledFault) -> Box<dyn Nemesis>,
}

/// A capability that not every environment or system has. `capability` checks for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Links between nodes can be blocked.
    Links,
    /// Links can be delayed or made lossy.
    ShapedLinks,
    /// Links can hold packets and deliver them later.
    HeldLinks,
    /// The system defines maintenance tasks.
    Maintenance,
    /// Nodes are separate machines.
    Machines,
    /// A node's clock can be skewed without affecting other clocks.
    OwnClocks,
    /// Clients timestamp their writes with a clock that the harness controls.
    ClientClocks,
    /// The log is compacted, and there is a way to prove that a follower has received a snapshot.
    CompactedLog,
    /// The system can transfer leadership on request.
    Admin,
    /// The system can change its membership on request.
    Members,
    /// Servers can be made to lose unsynced data.
    UnsyncedLoss,
    /// Nodes have simulated disks.
    Disks,
    /// The system keeps an archive outside of its servers, or can be backed up.
    Archive,
    /// The archive is on a simulated disk.
    ArchiveDisk,
    /// A second release of the server program is available.
    Release,
    /// A server without data can rejoin the cluster.
    Rejoin,
    /// The cluster can form without one of its nodes.
    LateJoin,
}

/// How often a kind of fault occurs in a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Frequency {
    /// This many times in each round of all kinds.
    Rounds(usize),
    /// Once per this many milliseconds, spread evenly, and at least twice if time permits.
    Every(u64),
    /// Never, and `--nemesis` does not take it: the fault needs a step of a scenario, or a crash point.
    Never,
}

/// How long a fault lasts once it has taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// For the duration in the plan.
    AsDrawn,
    /// The fault is healed as soon as it is effective, which takes about this many milliseconds.
    UntilEffective(u64),
}

/// How a plan selects the targets of a kind of fault.
pub enum Targets {
    /// Always this target.
    Always(Target),
    /// Each of these targets in turn, except for roles that the cluster is too small to have.
    Any(&'static [Target]),
    /// A custom function draws the target together with the variant.
    Own(fn(&Schedule, u64) -> Box<dyn Draw>),
}

/// Returns the traits of a fault that servers survive.
pub(crate) fn servers_survive(color: FaultColor) -> FaultTraits {
    FaultTraits {
        color,
        ..FaultTraits::default()
    }
}

/// Returns the traits of a fault that may kill servers.
pub(crate) fn servers_may_exit(color: FaultColor) -> FaultTraits {
    FaultTraits {
        ends_servers: true,
        ..servers_survive(color)
    }
}
