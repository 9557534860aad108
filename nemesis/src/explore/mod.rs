//! The search for crash-safety bugs: which crash points a store has, and which fault to inject at which of them next.
//!
//! A *site* is a crash point in one phase and role. An *episode* is one execution of a [`Scenario`]. It begins with a
//! healthy cluster, may inject an [`Action`] at one site or at several in a row, and ends when the servers have recovered and
//! their data have been checked. A *chain* is an episode of many crashes in a cluster that is silent between them. A *round*
//! is one run full of episodes.
//!
//! This module makes the decisions and does no I/O. [`runner::explore`](crate::runner::explore) carries them out.
//!
//! | module | job |
//! |---|---|
//! | `scheduler` | which scenario runs next |
//! | `sites` | the known sites, how often each was tried, and which to arm |
//! | `functions` | which functions of a traced server to arm |
//! | `target_state` | the states in which a task can meet a server |
//! | `action` | the table of the actions |
//! | `pace` | how long the steps wait, by how long the store takes to start, to elect a leader and to compact its log |

mod action;
mod functions;
pub(crate) mod pace;
pub(crate) mod scheduler;
pub(crate) mod sites;
pub(crate) mod target_state;

pub use action::Action;

use crate::names::named;
use crate::scenario::draw::SnapshotRate;
use crate::scenario::{LoadControl, Scenario};
use crate::{Kind, ScheduledFault};
use pace::Pace;
use parking_lot::{Mutex, MutexGuard};
use scheduler::Scheduler;
use serde::{Deserialize, Serialize};
use sites::Sites;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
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
    pub tasks: Vec<crate::internal::TaskResult>,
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

/// The state of a search. It outlives the rounds, and may be queried while one is running. Rounds that run side by side each
/// have a [fork](Self::fork) of it.
pub struct Explorer {
    state: Arc<Mutex<State>>,
    round: Mutex<RoundState>,
    load: Arc<LoadControl>,
    added_sync: Option<Point>,
}

pub(crate) struct State {
    pub sites: Sites,
    pub functions: functions::Functions,
    pub scheduler: Scheduler,
    pub pace: Pace,
    /// Whether it only repeats one scenario, as a test does.
    pub is_repeating: bool,
    /// The kinds of fault that every round leaves out.
    pub excluded: Vec<Kind>,
    /// The maintenance tasks that have been performed, each with whether it has sites of its own.
    pub tasks: BTreeMap<String, bool>,
    /// How often each scenario has started each task.
    pub task_tries: BTreeMap<(String, &'static str), u32>,
    /// How often each task has met each state.
    pub task_pairs: BTreeMap<(&'static str, target_state::TargetState), u32>,
    /// The tasks and settings that the search leaves alone.
    pub untouchable: BTreeSet<String>,
    /// For each scenario that a round has considered, why none of them has allowed it.
    pub unavailable: BTreeMap<String, Option<String>>,
    pub injections: u64,
    /// The time that the last verification took.
    pub recovery: Duration,
}

/// What an explorer knows about its current round.
#[derive(Default)]
pub(crate) struct RoundState {
    pub snapshots: SnapshotRate,
    /// Whether its load pauses during recoveries, and so may rest whenever no step needs it.
    pub is_quiet: bool,
    /// Whether the search has drawn a workload that watches.
    pub has_watchers: bool,
    /// Whether it has another number of nodes than the other rounds.
    pub is_resized: bool,
    pub log: RoundLog,
    /// The step that it is taking.
    pub activity: String,
    /// The number of steps so far. The links of a chain all have the same name.
    pub steps: u64,
    /// The number of its injections so far.
    pub injections: u64,
    pub is_proving_failure: bool,
    /// Whether the current episode is its last.
    pub is_ending: bool,
    /// Whether the time of the search is so long over that the current episode skips its remaining steps.
    pub is_overdue: bool,
    pub max_repetitions: Option<usize>,
    pub avoided: crate::internal::Avoided,
}

impl Explorer {
    /// Starts a search. `is_own` selects the sites that it tries first, so that several machines can share the work.
    pub fn new(is_own: impl Fn(&Site) -> bool + Send + 'static) -> Self {
        let state = Mutex::new(State {
            sites: Sites::new(Box::new(is_own)),
            functions: Default::default(),
            scheduler: Scheduler::new(Scenario::built_in().cloned()),
            pace: Pace::default(),
            is_repeating: false,
            excluded: Vec::new(),
            tasks: BTreeMap::new(),
            task_tries: BTreeMap::new(),
            task_pairs: BTreeMap::new(),
            untouchable: BTreeSet::new(),
            unavailable: BTreeMap::new(),
            injections: 0,
            recovery: Duration::ZERO,
        });
        Self {
            state: Arc::new(state),
            round: Mutex::default(),
            load: Arc::default(),
            added_sync: None,
        }
    }

    /// Returns an explorer for one more round of this search. It shares the coverage and all that was learned.
    pub fn fork(&self) -> Self {
        Self {
            state: self.state.clone(),
            round: Mutex::default(),
            load: Arc::default(),
            added_sync: self.added_sync.clone(),
        }
    }

    /// Returns the step that its round is taking, such as `wait: leader`.
    pub fn activity(&self) -> String {
        self.round().activity.clone()
    }

    /// Returns whether its round only waits for the proof that a server never starts again.
    pub fn is_proving_failure(&self) -> bool {
        self.round().is_proving_failure
    }

    /// Ends its round after the current episode.
    pub fn end_round(&self) {
        self.round().is_ending = true;
    }

    /// Makes the disks of its runs sync after the operation at this point, as if the store did.
    pub fn with_added_sync(self, added_sync: Option<Point>) -> Self {
        Self { added_sync, ..self }
    }

    pub fn added_sync(&self) -> Option<&Point> {
        self.added_sync.as_ref()
    }

    /// Returns an explorer that repeats one scenario. It fills in the choices that are left open.
    pub fn repeating(scenario: Scenario) -> Self {
        let explorer = Self::new(|_| true);
        explorer.set_scenarios([scenario]);
        explorer.state().is_repeating = true;
        explorer
    }

    /// Returns the scenario of an explorer that was created by [`Self::repeating`].
    pub fn repeated_scenario(&self) -> Option<Scenario> {
        let state = self.state();
        let scenario = state.scheduler.scenarios().next();
        scenario.filter(|_| state.is_repeating).cloned()
    }

    /// Replaces the built-in scenarios.
    pub fn set_scenarios(&self, scenarios: impl IntoIterator<Item = Scenario>) {
        self.state().scheduler = Scheduler::new(scenarios);
    }

    /// Adds the number of episodes that an earlier search has had of each scenario. The time is shared anew.
    pub fn remember_scenarios<'n>(&self, used: impl Iterator<Item = (&'n str, Duration, u32)>) {
        let scheduler = &mut self.state().scheduler;
        for (name, ..) in used.filter(|(.., episodes)| *episodes > 0) {
            scheduler.remember(name);
        }
    }

    /// Returns the state through which the scenarios steer the clients.
    pub fn load(&self) -> Arc<LoadControl> {
        self.load.clone()
    }

    /// Returns why the cluster allows none of the scenarios, if that is so.
    pub fn why_idle(&self) -> Option<String> {
        let scenarios = &self.round().log.scenarios;
        let reasons = Option::<Vec<_>>::from_iter(scenarios.iter().map(|(_, why)| why.clone()))?;
        reasons.into_iter().next()
    }

    /// Returns the episodes since the last call of [`Self::take_round`].
    pub fn episodes(&self) -> Vec<Episode> {
        self.round().log.episodes.clone()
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
        self.state().excluded.push(kind);
    }

    /// Adds a site from an earlier search, with the number of tries of each action. Sites must be added in order.
    pub fn remember(&self, site: Site, tries: impl IntoIterator<Item = (Action, u32)>) {
        self.state().sites.remember(site, tries);
    }

    /// Marks a site as known from an earlier build, so that those that are new in this one come first.
    pub fn mark_as_old(&self, site: &Site) {
        self.state().sites.mark_as_old(site);
    }

    /// Returns the log of everything since the last call.
    pub fn take_round(&self) -> RoundLog {
        let sites = self.state().sites.in_order();
        RoundLog {
            sites,
            ..std::mem::take(&mut self.round().log)
        }
    }

    /// Returns the actions that the last round's cluster supported.
    pub fn actions(&self) -> Vec<Action> {
        self.state().scheduler.actions.clone()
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
        self.state.lock()
    }

    /// If [`Self::state`] is needed too, it must be locked first.
    pub(crate) fn round(&self) -> MutexGuard<'_, RoundState> {
        self.round.lock()
    }

    pub(crate) fn set_activity(&self, activity: impl Into<String>) {
        let round = &mut *self.round();
        round.activity = activity.into();
        round.steps += 1;
    }
}
