//! The state of a search: what its rounds share, and what one round knows about itself.
//!
//! The harness configures a round through an [`Explorer`] and reads its log afterwards. The runner uses the state directly.

use super::functions::Functions;
use super::pace::Pace;
use super::scheduler::Scheduler;
use super::sites::Sites;
use super::{Action, Avoided, Episode, Hit, RoundLog, RoundNeeds, Site, TargetState};
use crate::FaultKind;
use crate::scenario::draw::SnapshotRate;
use crate::scenario::{LoadControl, Scenario};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use testbed::disk::Point;
use testbed::tracer::{Catalog, Patterns};

/// The name under which [`Explorer::leave_alone`] forbids rollbacks.
pub const ROLLBACK: &str = "rollback";

/// The name under which [`Explorer::leave_alone`] forbids tracing.
pub const FUNCTIONS: &str = "functions";

/// A cluster does not stay new for long. This many episodes give each fault of the scenario `untouched` its turn.
const UNTOUCHED_EPISODES: u32 = 3;

/// The state of a search. It outlives the rounds, and may be queried while one is running. Rounds that run side by side each
/// have a [fork](Self::fork) of it.
pub struct Explorer {
    state: Arc<Mutex<State>>,
    round: Mutex<RoundState>,
    load: Arc<LoadControl>,
}

pub(crate) struct State {
    pub sites: Sites,
    pub functions: Functions,
    pub scheduler: Scheduler,
    pub pace: Pace,
    /// Whether it only repeats one scenario, as a test does.
    pub is_repeating: bool,
    /// The kinds of fault that every round leaves out.
    pub excluded: Vec<FaultKind>,
    /// The maintenance tasks that have been performed, each with whether it has sites of its own.
    pub tasks: BTreeMap<String, bool>,
    /// How often each scenario has started each task.
    pub task_tries: BTreeMap<(String, &'static str), u32>,
    /// How often each task has met each state.
    pub task_pairs: BTreeMap<(&'static str, TargetState), u32>,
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
    /// Whether it sends no traffic and no local reads.
    pub is_untouched: bool,
    /// Whether it has another number of nodes than the other rounds.
    pub is_resized: bool,
    pub log: RoundLog,
    /// The step that it is taking.
    pub activity: String,
    /// The number of steps so far. The links of a chain all have the same name.
    pub steps: u64,
    /// The number of its injections so far.
    pub injections: u64,
    /// Whether the current episode is its last.
    pub is_ending: bool,
    /// Whether the time of the search is so long over that the current episode skips its remaining steps.
    pub is_overdue: bool,
    /// Whether it is stopped to relieve an overloaded machine.
    pub is_shed: bool,
    pub max_repetitions: Option<usize>,
    pub avoided: Avoided,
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
        }
    }

    /// Returns an explorer for one more round of this search. It shares the coverage and all that was learned.
    pub fn fork(&self) -> Self {
        Self {
            state: self.state.clone(),
            round: Mutex::default(),
            load: Arc::default(),
        }
    }

    /// Returns the step that its round is taking, such as `wait: leader`.
    pub fn activity(&self) -> String {
        self.round().activity.clone()
    }

    /// Ends its round after the current episode.
    pub fn end_round(&self) {
        self.round().is_ending = true;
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
    pub const EXCLUDABLE: [FaultKind; 4] = [
        FaultKind::PowerLoss,
        FaultKind::DiskError,
        FaultKind::DiskFull,
        FaultKind::DiskSlow,
    ];

    /// Keeps the search from injecting faults of this kind, which is one of [`Self::EXCLUDABLE`]. The errors of a bucket count
    /// as those of a disk.
    pub fn exclude(&self, kind: FaultKind) {
        let excluded = &mut self.state().excluded;
        excluded.push(kind);
        if kind == FaultKind::DiskError {
            excluded.push(FaultKind::RequestError);
        }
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

    /// Keeps the search from starting the tasks, and from changing the settings, that have these names.
    pub fn leave_alone(&self, names: impl IntoIterator<Item = String>) {
        self.state().untouchable.extend(names);
    }

    /// Returns the catalog with which the rounds of a search trace their servers, unless that is forbidden.
    pub fn begin_tracing(&self, patterns: Patterns) -> Option<Arc<Catalog>> {
        let state = &mut *self.state();
        if !state.untouchable.contains(FUNCTIONS) {
            (state.functions.catalog).get_or_insert_with(|| Arc::new(Catalog::new(patterns)));
        }
        state.functions.catalog.clone()
    }

    pub fn catalog(&self) -> Option<Arc<Catalog>> {
        self.state().functions.catalog.clone()
    }

    /// Returns whether the search has a scenario of this sort.
    pub fn has_scenario(&self, is_of_sort: fn(&Scenario) -> bool) -> bool {
        self.state().scheduler.scenarios().any(is_of_sort)
    }

    /// Returns whether all its scenarios are of this sort.
    pub fn has_only_scenarios(&self, is_of_sort: fn(&Scenario) -> bool) -> bool {
        self.state().scheduler.scenarios().all(is_of_sort)
    }

    /// Returns whether an earlier round has found this kind of fault to be possible in its environment.
    pub fn is_known_to_be_available(&self, kind: FaultKind) -> bool {
        let scheduler = &self.state().scheduler;
        scheduler.knows_conditions && !scheduler.conditions.unavailable.contains_key(&kind)
    }

    /// Returns whether a scenario is for another kind of store or cluster, so that nothing in the description could allow it.
    pub fn is_inapplicable(&self, scenario: &Scenario) -> bool {
        let mut best = self.state().scheduler.conditions.fully_described();
        // Some rounds of a cluster get another node.
        if scenario.needs_even_nodes() && best.nodes >= 3 {
            best.nodes = best.nodes.next_multiple_of(2);
        }
        best.why_not(&scenario.steps).is_some()
    }

    /// Returns whether the search starts its scenarios too slowly to have started all by [`FIRST_PASS`](super::FIRST_PASS).
    pub fn is_first_pass_late(&self) -> bool {
        let scheduler = &self.state().scheduler;
        scheduler.is_first_pass_late(&scheduler.conditions, &Avoided::default())
    }

    /// Returns the states in which a task can meet a server of the explored cluster.
    pub fn possible_target_states(&self) -> Vec<TargetState> {
        let conditions = &self.state().scheduler.conditions;
        TargetState::ALL
            .into_iter()
            .filter(|state| state.is_possible(conditions))
            .collect()
    }

    /// Returns the points that were seen to be passed exactly once, apart from the first starts.
    pub fn points_passed_once(&self) -> Vec<Point> {
        self.state().sites.passed_once()
    }

    /// Stops counting an injection as a try, because it got no verdict.
    pub fn retract(&self, hit: &Hit) {
        self.state().sites.retract_try(&hit.site, hit.action);
    }

    /// Returns what it needs of its round. `can_vary_snapshots` is whether the caller can set their interval,
    /// `is_quiet` whether it pauses the load during recoveries, and `other_faults` the kinds that it may draw.
    pub fn plan_round(
        &self,
        can_vary_snapshots: bool,
        is_quiet: bool,
        other_faults: &[FaultKind],
    ) -> RoundNeeds {
        let state = self.state();
        let mut needs = (state.scheduler).round_needs(other_faults, &self.round().avoided);
        needs.has_rare_snapshots &= can_vary_snapshots && !self.round().is_resized;
        self.round().is_quiet = is_quiet;
        self.round().snapshots = match (can_vary_snapshots, needs.has_rare_snapshots) {
            (false, _) => SnapshotRate::Fixed,
            (true, false) => SnapshotRate::Frequent,
            (true, true) => SnapshotRate::Rare,
        };
        needs
    }

    /// Sets what its round leaves out. The injections are left out of the other rounds of its search too.
    pub fn avoid(&self, avoided: Avoided) {
        self.state().sites.avoided.clone_from(&avoided);
        self.round().avoided = avoided;
    }

    /// Ends its round once this many episodes have run to their end, or once too many have not.
    pub fn limit_repetitions(&self, repetitions: u32) {
        self.round().max_repetitions = Some(repetitions as usize);
    }

    /// Declares that its round has another number of nodes than the others. Its snapshots are then not rare.
    pub fn mark_as_resized(&self) {
        self.round().is_resized = true;
    }

    /// Declares that its round sends no traffic and no local reads. It then has only a few episodes, of the scenarios that need that.
    pub fn mark_as_untouched(&self) {
        self.round().is_untouched = true;
        self.limit_repetitions(UNTOUCHED_EPISODES);
    }

    /// Declares that the clients of its round watch a stream.
    pub fn mark_as_watched(&self) {
        self.round().has_watchers = true;
    }

    /// Returns the number of steps that its round has begun.
    pub fn steps_begun(&self) -> u64 {
        self.round().steps
    }

    /// Returns the number of injections that its round has made.
    pub fn injections_of_round(&self) -> u64 {
        self.round().injections
    }

    /// Makes its round skip the remaining steps of its episode, verify the servers and end.
    pub fn cut_round(&self) {
        self.round().is_overdue = true;
        self.end_round();
    }

    /// Records that its round is about to be stopped to relieve the machine, so that another round takes up its scenario.
    pub fn shed_round(&self) {
        self.round().is_shed = true;
    }

    /// Returns the points after which the disks of its round sync for the store.
    pub fn added_syncs(&self) -> Vec<Point> {
        self.round().avoided.syncs.clone()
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
