//! What is to be known of a kind of fault before one happens. Each fault's own file says it in one constant, and every
//! list of faults is made from these: help, plans, refusals, records.

use crate::deck::Draw;
use crate::schedule::Schedule;
use crate::{Nemesis, PlannedFault, Target};
use checker::history::faults::{FaultColor, FaultTraits};

pub struct Definition {
    /// On the command line, in files and in reports.
    pub name: &'static str,
    /// One line for `shakedown list`.
    pub description: &'static str,
    pub least_nodes: usize,
    /// What it can't do without, in the order in which it is missed.
    pub needs: &'static [Need],
    pub rhythm: Rhythm,
    pub lasts: Lasts,
    /// Milliseconds for aiming, verifying and healing, on the average.
    pub overhead_ms: u64,
    pub targets: Targets,
    /// For those who judge and draw the run.
    pub traits: fn(&PlannedFault) -> FaultTraits,
    pub create: fn(&PlannedFault) -> Box<dyn Nemesis>,
}

/// Something that not every environment or system has. [`crate::capability`] says how it is missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Links between nodes that can be cut.
    Links,
    /// Links that can be made to carry less well.
    ShapedLinks,
    /// Links that can keep packets and deliver them later.
    HeldLinks,
    /// A system that names tasks of its operators.
    Maintenance,
    /// Nodes that are machines of their own.
    Machines,
    /// Nodes whose clocks can be set wrong, with no harm to others.
    OwnClocks,
    /// Clients that stamp their writes with the time that they are told.
    ClientClocks,
    /// A log that is compacted, and a way to prove that a follower has received a snapshot.
    CompactedLog,
    /// A system whose leader can be told to hand over.
    Admin,
    /// One that can be told to change its members, too.
    Members,
    /// Servers that can be made to lose what they had not synced.
    UnsyncedLoss,
    /// Disks on which things can go wrong.
    Disks,
    /// A system that keeps an archive outside of its servers, or that can be backed up.
    Archive,
    /// One that keeps it on a disk on which things can go wrong.
    ArchiveDisk,
    /// A second release of the server program.
    Release,
    /// A way back into the cluster for a server without data.
    Rejoin,
    /// A cluster that can form without one of its nodes.
    LateJoin,
}

/// How often a kind comes in a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rhythm {
    /// So many times in each round of all kinds.
    Rounds(usize),
    /// Once in so many milliseconds, spread evenly; but twice at least where there is room.
    Every(u64),
}

/// How long a fault goes on once it has taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lasts {
    /// As the plan has drawn it.
    AsDrawn,
    /// It has done its work when it is effective, which takes about so many milliseconds.
    UntilEffective(u64),
}

/// Whom a plan has it hit.
pub enum Targets {
    /// Always these.
    Always(Target),
    /// Any of these, in turn, without the roles that so few nodes can't have.
    Any(&'static [Target]),
    /// Its own way of drawing them, with the variant.
    Own(fn(&Schedule, u64) -> Box<dyn Draw>),
}

/// The traits of faults that servers live through.
pub(crate) fn servers_live(color: FaultColor) -> FaultTraits {
    FaultTraits {
        color,
        ..FaultTraits::default()
    }
}

/// The traits of faults that end servers, or may.
pub(crate) fn servers_end(color: FaultColor) -> FaultTraits {
    FaultTraits {
        ends_servers: true,
        ..servers_live(color)
    }
}
