//! The search for crash-safety bugs: which crash points a store has, and which fault to inject at which of them next.
//!
//! A *site* is a crash point in one phase and role. An *episode* is one execution of a [`Scenario`]. It begins with a
//! healthy cluster, may inject an [`Action`] at one site or at several in a row, and ends when the servers have recovered and
//! their data have been checked. A *chain* is an episode of many crashes in a cluster that is silent between them. A *round*
//! is one run full of episodes.
//!
//! This module makes the decisions and does no I/O. [`execute_round`](crate::execute_round) carries them out.
//!
//! | module | job |
//! |---|---|
//! | `explorer` | the state of a search and of its round |
//! | `avoided` | what a round leaves out |
//! | `scheduler` | which scenario runs next |
//! | `sites` | the known sites, how often each was tried, and which to arm |
//! | `functions` | which functions of a traced server to arm |
//! | `target_state` | the states in which a task can meet a server |
//! | `action` | the table of the actions |
//! | `pace` | how long the steps wait, by how long the store takes to start, to elect a leader and to compact its log |

mod action;
mod avoided;
mod explorer;
mod functions;
pub(crate) mod pace;
pub(crate) mod scheduler;
pub(crate) mod sites;
pub(crate) mod target_state;

pub use action::Action;
pub use avoided::Avoided;
pub use explorer::{Explorer, FUNCTIONS, ROLLBACK};
pub use pace::WARM_UP;
pub use scheduler::{FIRST_PASS, RoundNeeds};
pub use target_state::TargetState;

use crate::names::named;
use crate::scenario::Scenario;
use crate::{ScheduledFault, TaskResult};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;
use testbed::disk::Point;

/// How often something that may be impossible is attempted: a shortcut, a campaign, the loss of a file.
pub(crate) const MAX_ATTEMPTS: u32 = 4;
/// A variant that is costly or that hides other bugs, but that must not be left out, gets one turn in this many.
pub(crate) const TURNS: u32 = 4;

named! {
    /// What a server is doing when it passes a crash point.
    pub enum Phase {
        /// Its first start, on an empty directory. This counts as installation, so no fault is injected.
        Start = "start",
        /// It serves clients, writes snapshots and compacts its log.
        Steady = "steady",
        /// A maintenance task of the description is running.
        Maintenance = "maintenance",
        /// It has been away for so long that it should need a snapshot from the leader.
        CatchUp = "catch-up",
        /// It has lost its data, and is joining the cluster again.
        Join = "join",
        /// It is starting after a crash.
        Recovery = "recovery",
        /// The leader is gone, and it takes part in the election of the next.
        Election = "election",
        /// It is a deposed leader, and its successor overwrites its unreplicated entries.
        Truncation = "truncation",
        /// It has received SIGTERM.
        Shutdown = "shutdown",
    }
}

impl Phase {
    /// Returns whether it takes many requests or faults to reach, and begins again when its server has crashed. One such state then
    /// serves many points.
    pub(crate) fn is_resumable(self) -> bool {
        matches!(self, Self::CatchUp | Self::Join | Self::Truncation)
    }
}

named! {
    /// The role of a server at the beginning of a phase.
    pub enum Role {
        Leader = "leader",
        Follower = "follower",
        /// It is starting or alone, or the store reports no roles.
        Server = "server",
    }
}

/// A crash point in one phase and role, displayed as `follower, catch-up, after rename snap/*.tmp -> snap/*.db`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Site {
    pub phase: Phase,
    pub role: Role,
    pub point: Point,
}

impl fmt::Display for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}, {}", self.role, self.phase, self.point)
    }
}

/// An action that was injected at a site.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Hit {
    pub site: Site,
    pub action: Action,
    /// The number of its fault in the run's journal.
    pub fault: u32,
}

/// The faults between two moments at which the cluster was healthy.
#[derive(Clone, Debug, Default)]
pub struct Episode {
    /// Its faults as a schedule, with the times and numbers of its run.
    pub schedule: Vec<ScheduledFault>,
    /// Whether that schedule does not repeat it, because it has also steered the clients or waited for an election.
    pub needs_scenario: bool,
    /// The steps that it has taken, with their choices filled in.
    pub scenario: Option<Scenario>,
    /// Why its scenario did not run to the end, although the run went on.
    pub abandoned: Option<String>,
    pub situations: Vec<Situation>,
    /// Its steps as sentences, with the nodes that they have hit.
    pub narration: Vec<String>,
    pub tasks: Vec<TaskResult>,
    /// Its duration, including the verification.
    pub took: Duration,
    pub hits: Vec<Hit>,
    /// Whether the servers recovered from it and their data were checked.
    pub is_verified: bool,
    /// Why those checks were inconclusive. A later episode may then hide the damage of this one.
    pub unchecked: Option<String>,
}

/// A state of the cluster that an episode has provably reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Situation {
    pub name: String,
    /// A sentence such as `n2 alone held 9 acknowledged writes`.
    pub proof: String,
}

/// The episodes and sites of one round.
#[derive(Clone, Debug, Default)]
pub struct RoundLog {
    /// All known sites in the order of the store's operations.
    pub sites: Vec<Site>,
    pub episodes: Vec<Episode>,
    /// Snapshots that followers installed in their catch-ups; `None` if the store does not count them.
    pub snapshots_installed: Option<u64>,
    /// Present if the store's writes bypass the simulated disks, with an explanation.
    pub bypass: Option<String>,
    /// The scenarios of the search, each with the reason if the cluster does not allow it in any round.
    pub scenarios: Vec<(Scenario, Option<String>)>,
}
