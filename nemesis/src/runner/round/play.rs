//! Executes the steps of one episode, and records them with their choices filled in.
//!
//! A step that cannot complete, such as a wait for a leader that is never elected, *abandons* the scenario up to its
//! next `verify`. That is no violation, unless the store states a limit that applies. Whatever happens, all faults are
//! healed and the servers are verified.
//!
//! | module | steps |
//! |---|---|
//! | `names` | `name` |
//! | `faults` | `fault`, `hold-requests`, `takeover`, `join`, `heal`, and the faults of a schedule |
//! | `inject` | `inject` and `lose-unsynced-files` |
//! | `hold` | an `inject` with the action `hold` |
//! | `tasks`, `stops` | `task` and `stop`, and an `inject` during either |
//! | `demands` | `converge`, and what the store owes although faults are active |
//! | `requests` | `load`, `write`, `send` and `fill` |
//! | `waits` | `wait` |
//! | `proofs` | `situation` |
//!
//! All steps get their view of the cluster from `queries`, and `catch_ups` counts the snapshots that followers install.

mod catch_ups;
mod demands;
mod faults;
mod hold;
mod inject;
mod names;
mod proofs;
mod queries;
mod requests;
mod stops;
mod tasks;
mod waits;

use super::Round;
use crate::explore::Phase;
use crate::faults::task::TaskState;
use crate::runner::Flow;
use crate::scenario::Scenario;
use crate::scenario::format::Narration;
use crate::scenario::load::Demand;
use crate::scenario::step::{Step, Wait};
use crate::{Error, FaultKind, Result, ScheduledFault, View};
use catch_ups::CatchUps;
use demands::Setbacks;
use faults::{Active, Restarting};
use inject::Links;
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
    setbacks: Setbacks,
    catch_ups: CatchUps<'a>,
    links: Links,
    /// Whether no step since the last `converge` may have changed the data.
    is_unchanged: bool,
    /// Whether there has been a fault since the servers were last verified.
    needs_verification: bool,
    evidence: Evidence,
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
            setbacks: Setbacks::default(),
            catch_ups: CatchUps::default(),
            links: Links::default(),
            is_unchanged: false,
            needs_verification: false,
            fillers: JoinSet::new(),
        }
    }

    /// Runs a scenario whose alternatives are chosen, and returns whether the servers were verified afterwards.
    pub async fn run(mut self, scenario: &Scenario) -> Result<bool> {
        scenario.name().clone_into(&mut self.scenario);
        let (filled, flow) = self.take_steps(scenario).await?;
        self.round.episode.lock().scenario = Some(scenario.with_steps(filled));
        self.round.episode.lock().narration = std::mem::take(&mut self.narration.lines);

        self.round.explorer.set_activity("heal");
        self.heal_all().await?;
        let results = self.tasks.iter().map(|task| task.result.lock().clone());
        self.round.episode.lock().tasks.extend(results);

        if flow == Flow::Stop {
            return Ok(false);
        }
        Ok(!self.needs_verification || self.round.verify().await?)
    }

    /// Returns the steps that have acted, with their choices filled in, and whether the run goes on.
    async fn take_steps(&mut self, scenario: &Scenario) -> Result<(Vec<Step>, Flow)> {
        let mut filled = Vec::new();
        let mut is_skipping = false;
        for mut step in scenario.steps.iter().cloned() {
            if step == Step::Verify {
                is_skipping = false;
            }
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
                self.abandon(DEAD_SERVER.into());
                break;
            }
            if self.round.explorer.round().is_overdue {
                // A chain can end anywhere.
                if !scenario.is_chain() {
                    self.abandon(OUT_OF_TIME.into());
                }
                break;
            }
            match self.take_step(&mut step).await {
                Ok(Acted::Yes) => filled.push(step),
                Ok(Acted::No) => {}
                Err(Halt::Abandoned(why)) => {
                    tracing::info!(scenario = scenario.name(), why, "the scenario is abandoned");
                    self.abandon(why);
                    is_skipping = true;
                }
                Err(Halt::Stopped) => {
                    if self.round.explorer.round().is_shed {
                        self.abandon("its round was stopped on an overloaded machine".into());
                    }
                    // A repetition would fill in what is still open with a new draw.
                    if step.is_filled_in() {
                        filled.push(step);
                    }
                    return Ok((filled, Flow::Stop));
                }
                Err(Halt::Failed(error)) => return Err(error),
            }
        }
        Ok((filled, Flow::Continue))
    }

    /// Executes a step under the load that it needs, and narrates it with the situations that it has proved.
    async fn take_step(&mut self, step: &mut Step) -> Played<Acted> {
        tracing::debug!(?step, "step");
        self.round.explorer.set_activity(activity(step));
        self.round.load.set_demand(self.demand(step));
        self.is_unchanged &= self.keeps_data(step);
        let situations = self.round.episode.lock().situations.len();
        let played = self.step(step).await;
        if matches!(played, Ok(Acted::Yes)) {
            self.narration.add(step, &self.names);
        }
        for situation in &self.round.episode.lock().situations[situations..] {
            self.narration.add_proof(&situation.proof);
        }
        played
    }

    /// Records why the scenario does not run to its end, unless it has a reason already.
    fn abandon(&self, why: String) {
        self.round.episode.lock().abandoned.get_or_insert(why);
    }

    /// Returns whether a server exits at every start, although no disk fault of this episode explains that.
    fn has_dead_server(&self) -> bool {
        let is_lasting_disk_fault = |fault: &ScheduledFault| {
            matches!(fault.kind, FaultKind::DiskError | FaultKind::DiskFull) && !fault.is_at_point()
        };
        let is_explained = (self.round.episode.lock().schedule.iter()).any(is_lasting_disk_fault);
        !is_explained && self.round.has_crash_loop()
    }

    fn demand(&self, step: &Step) -> Demand {
        match step {
            // A link begins its burst when the cluster is back.
            Step::Inject(inject) if inject.is_link() && self.round.load.is_in_bursts() => {
                Demand::None
            }
            Step::Inject(inject) => match inject.phase {
                Phase::Steady => Demand::Full,
                Phase::Maintenance | Phase::Shutdown => Demand::Concurrent,
                _ => Demand::None,
            },
            Step::Wait(Wait::Compaction { .. } | Wait::Ms(_)) | Step::LoseUnsyncedFiles(_) => {
                Demand::Full
            }
            Step::RandomFault | Step::Task(_) | Step::Stop(_) => Demand::Concurrent,
            _ => Demand::None,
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
                self.links.are_over = false;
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
            Step::Fault(fault) if matches!(fault.kind, FaultKind::Kill | FaultKind::PowerLoss) => {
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
