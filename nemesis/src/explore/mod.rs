//! The search for crash-safety bugs: which crash points a store has, and which fault to inject at which of them next.
//!
//! A *site* is a crash point in one phase and role. An *episode* begins with a healthy cluster, injects an [`Action`] at one
//! site or at several in a row, and ends when the servers have recovered and their data have been checked. A *round* is one run
//! full of episodes.
//!
//! This module makes the decisions and does no I/O. [`runner::explore`](crate::runner::explore) carries them out.
//!
//! | module | job |
//! |---|---|
//! | `action` | the actions, and the scheduled fault that stands for each |
//! | `sites` | the known sites, how often each was tried, and which to arm |
//! | `scenario` | how the time is divided among the kinds of episode |
//! | `masking` | which faults fail so often that most rounds leave them out |

mod action;
mod masking;
pub(crate) mod scenario;
pub(crate) mod sites;

pub use action::Action;
pub(crate) use action::fault;

use crate::names::named;
use crate::{Kind, PlannedFault};
use masking::Masking;
use parking_lot::{Mutex, MutexGuard};
use scenario::Scenarios;
use serde::{Deserialize, Serialize};
use sites::Sites;
use std::fmt;
use std::time::Duration;
use testbed::disk::Point;

named! {
    /// What a server is doing when it passes a crash point.
    #[non_exhaustive]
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
    }
}

named! {
    /// The role of a server at the beginning of a phase.
    #[non_exhaustive]
    pub enum Role {
        Leader = "leader",
        Follower = "follower",
        /// It is starting or alone, or the store reports no roles.
        Server = "server",
    }
}

/// A crash point in one phase and role, displayed as `follower, catch-up, after rename snap/*.tmp -> snap/*.db`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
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
#[non_exhaustive]
pub struct Hit {
    pub site: Site,
    pub action: Action,
    /// The number of its fault in the run's journal.
    pub fault: u32,
}

/// The faults between two moments at which the cluster was healthy.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Episode {
    /// A schedule that repeats it, with the times and numbers of its run.
    pub faults: Vec<PlannedFault>,
    pub hits: Vec<Hit>,
    /// Whether the servers recovered from it and their data were checked.
    pub is_verified: bool,
}

/// The episodes and sites of one round.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RoundLog {
    /// All known sites in the order of the store's operations.
    pub sites: Vec<Site>,
    pub episodes: Vec<Episode>,
    /// Snapshots that followers installed in their catch-ups; `None` if the store does not count them.
    pub snapshots_installed: Option<u64>,
    /// Present if the store's writes bypass the faulty disks, with an explanation.
    pub bypass: Option<String>,
}

/// The state of a search. It outlives the rounds, and may be queried while one is running.
pub struct Explorer(Mutex<State>);

pub(crate) struct State {
    pub sites: Sites,
    pub scenarios: Scenarios,
    pub masking: Masking,
    pub log: RoundLog,
    pub injections: u64,
    /// Moving average of the time from the end of a fault until the servers are verified.
    pub recovery: Duration,
    /// The actions that the last round's cluster supported.
    pub actions: Vec<Action>,
}

impl Explorer {
    /// Starts a search. `is_own` selects the sites that it tries first, so that several machines can share the work.
    pub fn new(is_own: impl Fn(&Site) -> bool + Send + 'static) -> Self {
        Self(Mutex::new(State {
            sites: Sites::new(Box::new(is_own)),
            scenarios: Scenarios::default(),
            masking: Masking::default(),
            log: RoundLog::default(),
            injections: 0,
            recovery: Duration::ZERO,
            actions: Vec::new(),
        }))
    }

    /// The kinds of fault that can be excluded. Kills and network faults are needed to reach all phases.
    pub const EXCLUDABLE: [Kind; 4] = [
        Kind::PowerLoss,
        Kind::DiskError,
        Kind::DiskFull,
        Kind::DiskSlow,
    ];

    /// Keeps the search from injecting faults of this kind, which is one of [`Self::EXCLUDABLE`].
    pub fn exclude(&self, kind: Kind) {
        self.state().masking.excluded.push(kind);
    }

    /// Adds a site from an earlier search, with the number of tries of each action. Sites must be added in order.
    pub fn remember(&self, site: Site, tries: impl IntoIterator<Item = (Action, u32)>) {
        self.state().sites.remember(site, tries);
    }

    /// Returns the log of everything since the last call.
    pub fn take_round(&self) -> RoundLog {
        let mut state = self.state();
        let sites = state.sites.in_order();
        RoundLog {
            sites,
            ..std::mem::take(&mut state.log)
        }
    }

    /// Returns the actions that the last round's cluster supported.
    pub fn actions(&self) -> Vec<Action> {
        self.state().actions.clone()
    }

    /// Returns how long it has recently taken from the end of a fault until the servers were verified.
    pub fn recovery_time(&self) -> Duration {
        self.state().recovery
    }

    /// Returns the number of injections that this explorer has made.
    pub fn injections(&self) -> u64 {
        self.state().injections
    }

    /// Returns the number of sites that have had an injection, and the number of sites where one is possible.
    pub fn coverage(&self) -> (usize, usize) {
        self.state().sites.coverage()
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}
