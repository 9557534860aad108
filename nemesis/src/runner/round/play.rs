//! Executes the steps of one episode, and records them with their choices filled in.
//!
//! A step that cannot complete, such as a wait for a leader that is never elected, *abandons* the scenario up to its
//! next `verify`. That is no violation, unless the store states a limit that applies. Whatever happens, all faults are
//! healed and the servers are verified.
//!
//! | module | steps |
//! |---|---|
//! | `faults` | `fault`, `hold-requests`, `takeover`, `join`, `heal`, and the faults of a schedule |
//! | `inject` | `inject` and `lose-unsynced-files` |
//! | `hold` | an `inject` with the action `hold` |
//! | `tasks`, `stops` | `task` and `stop`, and an `inject` during either |
//! | `demands` | `converge`, and what the store owes although faults are active |
//! | `requests` | `load`, `write`, `send` and `fill` |
//! | `waits` | `wait` |
//! | `proofs` | `situation` |

mod demands;
mod faults;
mod hold;
mod inject;
mod proofs;
mod requests;
mod stops;
mod tasks;
mod waits;

use super::Round;
use crate::explore::Phase;
use crate::faults::task::TaskState;
use crate::lag::Witness;
use crate::runner::Flow;
use crate::scenario::Scenario;
use crate::scenario::format::Narration;
use crate::scenario::step::{ALL, Count, FOLLOWERS, LEADER, Names, Naming, Step, Wait};
use crate::{Error, Kind, Result, ScheduledFault, View};
use faults::{Active, Restarting};
use proofs::Evidence;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use testbed::NodeId;
use tokio::task::JoinSet;
use tokio::time::Instant;

const DEAD_SERVER: &str = "a server exits at every start";
const OUT_OF_TIME: &str = "the time of the search was over";

pub(super) struct Play<'p, 'r, 'a> {
    round: &'p Round<'r, 'a>,
    /// The name of the scenario.
    scenario: String,
    /// The state of the cluster when it was last queried. It may lack the servers that were not needed then.
    view: View,
    /// Whether `view` is of all servers, and no fault has begun since.
    is_view_current: bool,
    /// All nodes in a random order, in which names are drawn.
    order: Vec<NodeId>,
    /// What each name stands for. The roles are as they were last resolved.
    names: BTreeMap<String, Vec<NodeId>>,
    narration: Narration,
    active: Vec<Active>,
    restarting: Vec<Restarting>,
    /// The tasks that it has started.
    tasks: Vec<Arc<TaskState>>,
    /// Dropping these begins the tasks that wait for the next stop.
    tasks_at_stop: Vec<tokio::sync::oneshot::Sender<()>>,
    /// Whether a server was started again.
    has_restarted: bool,
    has_lost_power: bool,
    /// The servers that have been wiped.
    wiped: Vec<NodeId>,
    /// How many installed snapshots of each server the round has counted.
    counted_installations: BTreeMap<NodeId, u64>,
    /// Whether no step since the last `converge` may have changed the data.
    is_unchanged: bool,
    /// Whether there has been a fault since the servers were last verified.
    needs_verification: bool,
    /// Whether the remaining links of a chain are skipped.
    is_chain_over: bool,
    /// Until then, the links of a chain only crash followers.
    spares_leader_until: Option<Instant>,
    /// Whether servers were restarted to discard their logs.
    has_compacted_by_restart: bool,
    evidence: Evidence,
    /// Watches the log of the server that caught up last.
    witness: Option<Witness<'a>>,
    /// The writes of `fill` that are in flight.
    fillers: JoinSet<()>,
}

/// Why a step has not completed.
enum Halt {
    Abandoned(String),
    /// The run is stopping, or the servers have not recovered.
    Stopped,
    /// The journal cannot be written.
    Failed(Error),
}

impl From<Error> for Halt {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

type Played<T = ()> = std::result::Result<T, Halt>;

/// Whether a step belongs in the scenario that repeats the episode.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Acted {
    Yes,
    /// It had nothing to do.
    No,
}

impl<'p, 'r, 'a> Play<'p, 'r, 'a> {
    pub fn new(round: &'p Round<'r, 'a>, view: View) -> Self {
        let mut order = view.nodes();
        round.stream.lock().shuffle(&mut order);
        Self {
            evidence: Evidence::new(round.run.ctx, &view),
            round,
            view,
            is_view_current: true,
            order,
            names: BTreeMap::new(),
            narration: Narration::default(),
            active: Vec::new(),
            restarting: Vec::new(),
            scenario: String::new(),
            tasks: Vec::new(),
            tasks_at_stop: Vec::new(),
            has_restarted: false,
            has_lost_power: false,
            wiped: Vec::new(),
            counted_installations: BTreeMap::new(),
            is_unchanged: false,
            needs_verification: false,
            is_chain_over: false,
            spares_leader_until: None,
            has_compacted_by_restart: false,
            witness: None,
            fillers: JoinSet::new(),
        }
    }

    /// Runs a scenario whose alternatives are chosen, and returns whether the servers were verified afterwards.
    pub async fn run(mut self, scenario: &Scenario) -> Result<bool> {
        scenario.name().clone_into(&mut self.scenario);
        let (mut filled, mut is_skipping, mut is_stopped) = (Vec::new(), false, false);
        for mut step in scenario.steps.iter().cloned() {
            is_skipping &= step != Step::Verify;
            // A step may need a name that a skipped one would have defined.
            if !is_skipping && self.round.episode.lock().abandoned.is_some() {
                let steps = filled.iter().chain([&step]).cloned().collect();
                is_skipping = !scenario.with_steps(steps).is_valid();
            }
            if is_skipping {
                continue;
            }
            // Each further step would wait for a dead server again.
            if self.has_dead_server() {
                (self.round.episode.lock().abandoned).get_or_insert(DEAD_SERVER.into());
                break;
            }
            if self.round.explorer.round().is_overdue {
                // A chain can end anywhere.
                if !scenario.is_chain() {
                    (self.round.episode.lock().abandoned).get_or_insert(OUT_OF_TIME.into());
                }
                break;
            }
            tracing::debug!(?step, "step");
            self.round.explorer.set_activity(activity(&step));
            self.round.load.set_needed(self.needs_load(&step));
            self.is_unchanged &= self.keeps_data(&step);
            let situations = self.round.episode.lock().situations.len();
            let played = self.step(&mut step).await;
            if matches!(played, Ok(Acted::Yes)) {
                self.narration.add(&step, &self.names);
            }
            for situation in &self.round.episode.lock().situations[situations..] {
                self.narration.add_proof(&situation.proof);
            }
            match played {
                Ok(Acted::Yes) => filled.push(step),
                Ok(Acted::No) => {}
                Err(Halt::Abandoned(why)) => {
                    tracing::info!(scenario = scenario.name(), why, "the scenario is abandoned");
                    self.round.episode.lock().abandoned.get_or_insert(why);
                    is_skipping = true;
                }
                Err(Halt::Stopped) => {
                    // A repetition would fill in what is still open with a new draw.
                    filled.extend(step.is_filled_in().then_some(step));
                    is_stopped = true;
                    break;
                }
                Err(Halt::Failed(error)) => return Err(error),
            }
        }
        self.round.episode.lock().scenario = Some(scenario.with_steps(filled));
        self.round.episode.lock().narration = std::mem::take(&mut self.narration.lines);
        self.round.explorer.set_activity("heal");
        self.heal_all().await?;
        let results = self.tasks.iter().map(|task| task.result.lock().clone());
        self.round.episode.lock().tasks.extend(results);
        Ok(!is_stopped && (!self.needs_verification || self.round.verify().await?))
    }

    /// Returns whether a server exits at every start, although no disk fault of this episode explains that.
    fn has_dead_server(&self) -> bool {
        let is_lasting_disk_fault = |fault: &ScheduledFault| {
            matches!(fault.kind, Kind::DiskError | Kind::DiskFull) && fault.trigger.file.is_none()
        };
        let is_explained = (self.round.episode.lock().schedule.iter()).any(is_lasting_disk_fault);
        !is_explained && self.round.has_crash_loop()
    }

    /// Returns whether a step waits for something that only the load brings about, or tests a fault against it.
    fn needs_load(&self, step: &Step) -> bool {
        match step {
            // A link begins its burst when the cluster is back.
            Step::Inject(inject) if inject.is_link() && self.round.load.is_in_bursts() => false,
            Step::Inject(inject) => matches!(
                inject.phase,
                Phase::Steady | Phase::Maintenance | Phase::Shutdown
            ),
            Step::Wait(wait) => matches!(wait, Wait::Compaction { .. } | Wait::Ms(_)),
            _ => matches!(
                step,
                Step::RandomFault | Step::LoseUnsyncedFiles(_) | Step::Task(_) | Step::Stop(_)
            ),
        }
    }

    /// Executes a step, and fills in its choices.
    async fn step(&mut self, step: &mut Step) -> Played<Acted> {
        self.sleep(Duration::ZERO).await?;
        match step {
            Step::Name(naming) => self.name(naming).await?,
            Step::Stop(stop) => return self.stop(stop).await,
            Step::Task(task) => return self.task(task).await,
            Step::Converge => return self.converge().await,
            Step::Fault(fault) => return self.fault(fault).await,
            Step::HoldRequests(hold) => self.hold_requests(hold).await?,
            Step::Takeover(takeover) => self.take_over(takeover).await?,
            Step::Join(names) => self.join(names).await?,
            Step::Heal(names) => return self.heal(names).await,
            Step::Inject(inject) if inject.is_link() && self.round.load.is_in_bursts() => {
                return self.link(inject).await;
            }
            Step::Inject(inject) => self.inject(inject).await?,
            Step::LoseUnsyncedFiles(loss) => return self.lose_unsynced_files(loss).await,
            Step::RandomFault => {
                let Some(fault) = self.next_other_fault() else {
                    return Ok(Acted::No);
                };
                *step = Step::Scheduled(Box::new(fault.clone()));
                self.run_scheduled(fault).await?;
            }
            Step::Scheduled(fault) => self.run_scheduled((**fault).clone()).await?,
            Step::Load(load) => {
                self.is_chain_over = false;
                self.set_load(*load).await?;
            }
            Step::Write(write) => self.write(write).await?,
            Step::Send(send) => self.send(send).await?,
            Step::Fill(fill) => self.fill(fill).await?,
            Step::Wait(wait) => self.wait(wait).await?,
            Step::Situation(situation) => self.prove(situation).await?,
            Step::Verify => return self.verify().await,
            Step::Needs(_)
            | Step::Choose(_)
            | Step::Try(_)
            | Step::Repeat(_)
            | Step::Include(_) => {
                unreachable!("drawing a scenario replaces {step:?}")
            }
        }
        Ok(Acted::Yes)
    }

    /// Returns whether a step must leave the data of an idle cluster as they are.
    fn keeps_data(&self, step: &Step) -> bool {
        let storage = self.round.run.ctx.system.storage();
        match step {
            Step::Name(_)
            | Step::Heal(_)
            | Step::Wait(Wait::Ms(_) | Wait::Response(_))
            | Step::Converge => true,
            // Another release may compute another digest.
            Step::Stop(stop) => stop.release.is_none(),
            Step::Fault(fault) if matches!(fault.kind, Kind::Kill | Kind::PowerLoss) => {
                storage.is_none_or(|storage| storage.permitted_losses().is_empty())
            }
            _ => false,
        }
    }

    async fn verify(&mut self) -> Played<Acted> {
        self.heal_all().await?;
        if !std::mem::take(&mut self.needs_verification) {
            return Ok(Acted::No);
        }
        if self.round.verify().await? {
            Ok(Acted::Yes)
        } else {
            Err(Halt::Stopped)
        }
    }

    async fn name(&mut self, naming: &mut Naming) -> Played {
        let from = self.servers(&naming.from).await?;
        let except = self.servers(&naming.except).await?;
        let mut chosen = self.servers(&naming.with).await?;
        let count = match naming.count {
            Count::One => 1,
            Count::Minority => (self.order.len() - 1) / 2,
            Count::All => self.order.len(),
        };
        let mut order = self.order.clone();
        // A name in a `repeat` is drawn anew.
        if self.names.contains_key(&naming.name) {
            self.round.stream.lock().shuffle(&mut order);
        }
        for node in naming.prefer.iter().chain(&order) {
            let is_free = from.contains(node) && !except.contains(node) && !chosen.contains(node);
            if is_free && chosen.len() < count {
                chosen.push(node.clone());
            }
        }
        if naming.count != Count::All && from.len() > 1 {
            naming.prefer.clone_from(&chosen);
        }
        self.names.insert(naming.name.clone(), chosen);
        Ok(())
    }

    /// Resolves names to nodes, in the cluster's order. A name whose step was skipped has none.
    async fn servers(&mut self, names: &Names) -> Played<Vec<NodeId>> {
        if names.has(LEADER) || names.has(FOLLOWERS) {
            let leader = self.leader().await?;
            let mut followers = self.round.run.ctx.node_ids();
            followers.retain(|node| *node != leader);
            self.names.insert(LEADER.into(), vec![leader]);
            self.names.insert(FOLLOWERS.into(), followers);
        }
        let is_named = |node: &NodeId, name: &str| match name {
            ALL => true,
            name => self
                .names
                .get(name)
                .is_some_and(|nodes| nodes.contains(node)),
        };
        let mut nodes = self.round.run.ctx.node_ids();
        nodes.retain(|node| names.0.iter().any(|name| is_named(node, name)));
        Ok(nodes)
    }

    /// Resolves names to their first node.
    async fn server(&mut self, names: &Names) -> Played<NodeId> {
        let first = self.servers(names).await?.into_iter().next();
        first.ok_or_else(|| Halt::Abandoned(format!("{names} names no server")))
    }

    /// Returns the current leader, and waits for one if necessary. Without roles, one node stands in for it.
    async fn leader(&mut self) -> Played<NodeId> {
        if !self.evidence.reports_roles {
            return Ok(self.order[0].clone());
        }
        let deadline = Instant::now() + self.timeout();
        loop {
            if !self.is_view_current {
                self.refresh().await?;
            }
            if let Some(leader) = self.view.leader() {
                return Ok(leader.clone());
            }
            if self.has_dead_server() {
                return Err(Halt::Abandoned(DEAD_SERVER.into()));
            }
            self.check_overtime()?;
            if Instant::now() >= deadline {
                let why = format!("there is no leader: {}", self.view.summary());
                return Err(self.give_up(why).await);
            }
            self.sleep(self.election_poll_interval()).await?;
            self.is_view_current = false;
        }
    }

    /// Queries all servers that can respond.
    async fn refresh(&mut self) -> Played {
        self.query(&self.order.clone()).await?;
        self.is_view_current = true;
        Ok(())
    }

    /// Queries those of these servers that can respond, and completes the restarts of those that do.
    async fn query(&mut self, nodes: &[NodeId]) -> Played {
        let mut skipped = self.order.clone();
        skipped.retain(|node| !nodes.contains(node) || self.is_silenced(node));
        self.view = View::brief(self.round.run.ctx, &skipped).await;
        self.is_view_current = false;
        self.evidence.observe(&self.view);
        Ok(self.complete_restarts().await?)
    }

    /// Waits while supervising the servers.
    async fn sleep(&self, time: Duration) -> Played {
        match self.round.run.wait(Instant::now() + time, None).await? {
            Flow::Continue => Ok(()),
            Flow::Stop => Err(Halt::Stopped),
        }
    }

    /// Abandons a long wait when the search is out of time. A wait that decides a verdict must not call this.
    fn check_overtime(&self) -> Played {
        if self.round.explorer.round().is_overdue {
            return Err(Halt::Abandoned(OUT_OF_TIME.into()));
        }
        Ok(())
    }

    /// Returns how long a step waits for a leader.
    fn timeout(&self) -> Duration {
        self.round.explorer.state().pace.timeout()
    }

    /// Records that a schedule cannot repeat this episode.
    fn needs_scenario(&self) {
        self.round.episode.lock().needs_scenario = true;
    }
}

/// Returns the name under which the time of a step is reported.
fn activity(step: &Step) -> String {
    match step {
        Step::Inject(inject) => return format!("inject: {}", inject.phase),
        Step::Fault(fault) => return format!("fault: {}", fault.kind),
        Step::LoseUnsyncedFiles(_) => "lose unsynced files",
        Step::RandomFault | Step::Scheduled(_) => "other fault",
        Step::Stop(_) => "stop",
        Step::Takeover(_) => "takeover",
        Step::Task(_) => "task",
        Step::Converge => "converge",
        Step::Heal(_) | Step::Join(_) => "heal",
        Step::Verify => "verify",
        Step::Write(_) | Step::Send(_) | Step::Fill(_) => "requests",
        Step::Wait(Wait::Leader { .. } | Wait::Campaign { .. }) => "wait: election",
        Step::Wait(Wait::Compaction { .. }) => "wait: compaction",
        Step::Wait(_) => "wait",
        _ => "other steps",
    }
    .to_owned()
}

/// Formats nodes as `n1 and n2`.
fn listed(nodes: &[NodeId]) -> String {
    Vec::from_iter(nodes.iter().map(NodeId::as_str)).join(" and ")
}
