//! What this crate shares with the other crates of shakedown only. Nothing here is stable (`docs/stability.md`).

pub use crate::explore::pace::WARM_UP;
pub use crate::explore::scheduler::FIRST_PASS;
pub use crate::explore::scheduler::RoundNeeds;
pub use crate::explore::target_state::TargetState;
pub use crate::faults::task::TaskOutcome;

pub use crate::faults::task::{TRANSFER_TASK, TaskResult};

use crate::Kind;
use crate::explore::{Action, Explorer, Hit, Phase, Site};
use crate::scenario::Scenario;
use crate::scenario::draw::SnapshotRate;
use std::sync::Arc;
use testbed::disk::Point;
use testbed::tracer::{Catalog, Patterns};

/// The variant in the records of a `lose-everything` after which the store restores itself.
pub const FROM_BUCKET: &str = "from-bucket";

/// A limit that the store states, and has not kept.
#[derive(Clone, Debug)]
pub struct Breach {
    pub kind: BreachKind,
    pub node: testbed::NodeId,
    /// A clause that follows the node's name: `did not exit within 5s of SIGTERM`.
    pub description: String,
    /// When the time began to count, in nanoseconds since the start of the run.
    pub since: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BreachKind {
    CrashAtStop,
    SlowShutdown,
    StuckTask,
    NoFailover,
    MinorityWrite,
}

/// What a round leaves out, because it would only meet a known bug.
#[derive(Clone, Debug, Default)]
pub struct Avoided {
    /// The points after which the disks sync for the store.
    pub syncs: Vec<Point>,
    pub injections: Vec<(Action, Point)>,
    /// These are still made in the steady phase, in which other code passes the same points.
    pub injections_in_recovery: Vec<(Action, Point)>,
    pub torn_writes: bool,
    pub kinds: Vec<Kind>,
    pub tasks: Vec<String>,
    pub scenarios: Vec<String>,
    /// The scenarios that lead to these are left out too.
    pub situations: Vec<String>,
}

impl Avoided {
    pub(crate) fn has_injection(&self, action: Action, phase: Phase, point: &Point) -> bool {
        let is_in = |injections: &[(Action, Point)]| {
            injections
                .iter()
                .any(|(other, at)| *other == action && at == point)
        };
        is_in(&self.injections) || phase != Phase::Steady && is_in(&self.injections_in_recovery)
    }

    pub(crate) fn synced_writes(&self) -> impl Iterator<Item = &Point> {
        self.syncs
            .iter()
            .filter(|point| point.operation() == "write")
    }

    pub(crate) fn has(&self, scenario: &Scenario) -> bool {
        let leads_there = |name: &String| scenario.situations().contains(&name.as_str());
        self.scenarios.iter().any(|name| name == scenario.name())
            || self.situations.iter().any(leads_there)
    }
}

/// Sets what the round of an explorer leaves out. The injections are left out of the other rounds of its search too.
pub fn avoid(explorer: &Explorer, avoided: Avoided) {
    explorer.state().sites.avoided.clone_from(&avoided);
    explorer.round().avoided = avoided;
}

/// Returns all points after which the disks of an explorer's round sync for the store.
pub fn added_syncs(explorer: &Explorer) -> Vec<Point> {
    let mut points = explorer.round().avoided.syncs.clone();
    points.extend(explorer.added_sync().cloned());
    points
}

/// Ends the round of an explorer once this many episodes have run to their end, or once too many have not.
pub fn limit_repetitions(explorer: &Explorer, repetitions: u32) {
    explorer.round().max_repetitions = Some(repetitions as usize);
}

/// Returns the names of the tasks that a scenario starts, in order.
pub fn tasks(scenario: &Scenario) -> Vec<String> {
    scenario.tasks()
}

/// Returns a scenario without these injections.
pub fn without_hits(scenario: &Scenario, is_removed: impl Fn(&Site, Action) -> bool) -> Scenario {
    scenario.retaining_hits(|hit| !is_removed(&hit.site(), hit.action))
}

/// Returns a scenario with another point or action for some injections.
pub fn replacing_hits(
    scenario: &Scenario,
    replace: impl Fn(&Site, Action) -> Option<(Point, Action)>,
) -> Scenario {
    scenario.replacing_hits(replace)
}

/// Returns a scenario that never starts this task.
pub fn without_task(scenario: &Scenario, name: &str) -> Scenario {
    scenario.without_task(name)
}

/// Receives the result of a comparison of idle replicas: whether the round may go on.
pub type Convergence = tokio::sync::oneshot::Receiver<bool>;

/// The name under which [`leave_alone`] forbids rollbacks.
pub const ROLLBACK: &str = "rollback";

/// The name under which [`leave_alone`] forbids tracing.
pub const FUNCTIONS: &str = "functions";

/// Returns whether a scenario stops a thread at a function.
pub fn needs_tracer(scenario: &Scenario) -> bool {
    scenario.needs_tracer()
}

/// Returns the catalog with which the rounds of a search trace their servers, unless that is forbidden.
pub fn begin_tracing(explorer: &Explorer, patterns: Patterns) -> Option<Arc<Catalog>> {
    let state = &mut *explorer.state();
    if !state.untouchable.contains(FUNCTIONS) {
        (state.functions.catalog).get_or_insert_with(|| Arc::new(Catalog::new(patterns)));
    }
    state.functions.catalog.clone()
}

pub fn catalog(explorer: &Explorer) -> Option<Arc<Catalog>> {
    explorer.state().functions.catalog.clone()
}

/// Returns whether a scenario of the search needs an even number of nodes.
pub fn wants_even_nodes(explorer: &Explorer) -> bool {
    (explorer.state().scheduler.scenarios()).any(Scenario::needs_even_nodes)
}

/// Returns whether a scenario of the search restores a backup.
pub fn wants_backups(explorer: &Explorer) -> bool {
    (explorer.state().scheduler.scenarios()).any(Scenario::needs_backups)
}

/// Returns whether all its scenarios do, so that a round without backups could run none.
pub fn needs_only_backups(explorer: &Explorer) -> bool {
    (explorer.state().scheduler.scenarios()).all(Scenario::needs_backups)
}

/// Which idle replicas are compared, and with what.
#[derive(Clone, Debug, Default)]
pub struct IdleRequest {
    /// Whether nothing was written since the last comparison, so that the digests must be the same as then.
    pub is_unchanged: bool,
    /// The servers that are out of the cluster.
    pub removed: Vec<testbed::NodeId>,
}

/// Keeps the search from starting the tasks, and from changing the settings, that have these names.
pub fn leave_alone(explorer: &Explorer, names: impl IntoIterator<Item = String>) {
    explorer.state().untouchable.extend(names);
}

/// Declares that an explorer's round has another number of nodes than the others. Its snapshots are then not rare.
pub fn mark_as_resized(explorer: &Explorer) {
    explorer.round().is_resized = true;
}

/// Declares that the clients of an explorer's round watch a stream.
pub fn mark_as_watched(explorer: &Explorer) {
    explorer.round().has_watchers = true;
}

/// Returns the variants of a scenario that lack one task, or one fault beside a task or a hold.
pub fn with_fewer_side_steps(scenario: &Scenario) -> Vec<crate::scenario::Variant> {
    scenario.with_fewer_side_steps()
}

/// Returns a variant for each link of a chain, without the others.
pub fn with_one_link(scenario: &Scenario) -> Vec<crate::scenario::Variant> {
    scenario.with_one_link()
}

pub fn with_last_hit_in_steady(scenario: &Scenario) -> Option<crate::scenario::Variant> {
    scenario.with_last_hit_in_steady()
}

/// Returns the injection that most likely led to a failure of these steps.
pub fn leading_hit(scenario: &Scenario) -> Option<(Site, Action)> {
    scenario.leading_hit().map(|hit| (hit.site(), hit.action))
}

/// Returns the number of steps that the round of an explorer has begun.
pub fn steps_begun(explorer: &Explorer) -> u64 {
    explorer.round().steps
}

/// Returns the number of injections that the round of an explorer has made.
pub fn injections_of_round(explorer: &Explorer) -> u64 {
    explorer.round().injections
}

pub fn is_chain(scenario: &Scenario) -> bool {
    scenario.is_chain()
}

/// Makes the round of an explorer skip the remaining steps of its episode, verify the servers and end.
pub fn cut_round(explorer: &Explorer) {
    explorer.round().is_overdue = true;
    explorer.end_round();
}

/// Returns what an explorer needs of its round. `can_vary_snapshots` is whether the caller can set their interval,
/// `is_quiet` whether it pauses the load during recoveries, and `other_faults` the kinds that it may draw.
pub fn plan_round(
    explorer: &Explorer,
    can_vary_snapshots: bool,
    is_quiet: bool,
    other_faults: &[Kind],
) -> RoundNeeds {
    let state = explorer.state();
    let mut needs = (state.scheduler).round_needs(other_faults, &explorer.round().avoided);
    needs.has_rare_snapshots &= can_vary_snapshots && !explorer.round().is_resized;
    explorer.round().is_quiet = is_quiet;
    explorer.round().snapshots = match (can_vary_snapshots, needs.has_rare_snapshots) {
        (false, _) => SnapshotRate::Fixed,
        (true, false) => SnapshotRate::Frequent,
        (true, true) => SnapshotRate::Rare,
    };
    needs
}

/// Returns whether an earlier round has found this kind of fault to be possible in its environment.
pub fn is_known_to_be_available(explorer: &Explorer, kind: Kind) -> bool {
    let scheduler = &explorer.state().scheduler;
    scheduler.knows_conditions && !scheduler.conditions.unavailable.contains_key(&kind)
}

/// Stops counting an injection as a try, because it got no verdict.
pub fn retract(explorer: &Explorer, hit: &Hit) {
    explorer.state().sites.retract_try(&hit.site, hit.action);
}

/// The key in the proof of a healed error that says whether the healing had to start the server again.
pub const RESTARTED: &str = "restarted";

/// Returns whether a scenario is for another kind of store or cluster, so that nothing in the description could allow it.
pub fn is_inapplicable(explorer: &Explorer, scenario: &crate::scenario::Scenario) -> bool {
    let mut best = explorer.state().scheduler.conditions.fully_described();
    // Some rounds of a cluster get another node.
    if scenario.needs_even_nodes() && best.nodes >= 3 {
        best.nodes = best.nodes.next_multiple_of(2);
    }
    best.why_not(&scenario.steps).is_some()
}

/// Returns whether the search starts its scenarios too slowly to have started all by [`FIRST_PASS`].
pub fn is_first_pass_late(explorer: &Explorer) -> bool {
    let scheduler = &explorer.state().scheduler;
    scheduler.is_first_pass_late(&scheduler.conditions, &Avoided::default())
}

/// Returns the states in which a task can meet a server of the explored cluster.
pub fn possible_target_states(explorer: &Explorer) -> Vec<TargetState> {
    let conditions = &explorer.state().scheduler.conditions;
    TargetState::ALL
        .into_iter()
        .filter(|state| state.is_possible(conditions))
        .collect()
}

/// Returns the points that were seen to be passed exactly once, apart from the first starts.
pub fn points_passed_once(explorer: &Explorer) -> Vec<Point> {
    explorer.state().sites.passed_once()
}

/// Starts a second writer beside the one on this node, and then ends the first.
pub async fn take_over(
    ctx: &crate::Context,
    node: &testbed::NodeId,
    view: &crate::View,
) -> crate::Result<()> {
    use crate::Nemesis as _;
    let mut takeover = crate::faults::takeover::Takeover::default();
    let injected = takeover
        .inject(
            ctx,
            &crate::FaultTarget::for_serving_nodes(vec![node.clone()], view),
        )
        .await;
    injected.and(takeover.heal(ctx).await).map(drop)
}
