//! Fault injection: the faults, their targets and timing, and the journal that is used to undo them.
//!
//! A [`Schedule`] generates a [`FaultPlan`] from a seed: kinds of fault, targets by role, and times. [`execute`] runs it. For
//! each fault it queries the cluster ([`View`]), lets the fault's `Nemesis` select its targets, records the intent
//! ([`FaultJournal`]), injects, waits and heals, and reports every step to an [`Observer`]. A fault that cannot prove its
//! effect has failed. Each [`FaultKind`] of fault has one file with its definition in the directory `faults/`. A [`scenario`]
//! scripts faults by the state of the cluster instead of by time, and [`explore`] chooses scenarios and their crash points.
//!
//! | directory | job |
//! |---|---|
//! | `planning` | kinds of fault, plans, and their generation and validation |
//! | `faults` | one file for each fault |
//! | `cluster` | the running cluster, and the steps that faults share |
//! | `points` | the points inside a server at which an operation can be stopped |
//! | `runner` | executes a plan, or the episodes of a search |
//! | `scenario` | reads, checks and varies scenarios |
//! | `explore` | decides what a search tries next |
//! | `cleanup` | the journals, and the cleanup after a harness that was killed |

mod breach;
mod cleanup;
mod cluster;
pub mod explore;
mod faults;
mod names;
mod planning;
mod points;
mod runner;
pub mod scenario;
mod stream;

#[cfg(test)]
mod fakes;

pub use breach::{Breach, BreachKind};
pub use checker::history::faults::FaultKind;
pub use cleanup::heal::{HealReport, heal};
pub use cleanup::journal::{FaultJournal, PROCESSES_FILE, ProcessJournal};
pub use cluster::context::{Clock, Context};
pub use cluster::impairments::Impairments;
pub use cluster::links::Shape;
pub use cluster::restore::restore;
pub use cluster::supervisor::{CrashLoop, Supervisor};
pub use cluster::view::View;
pub use faults::clock::Jump;
pub use faults::kill::Restart;
pub use faults::lag::stranded_line;
pub use faults::lose_everything::FROM_BUCKET;
pub use faults::members::Change;
pub use faults::slow_link::Quality;
pub use faults::task::{TRANSFER_TASK, TaskOutcome, TaskResult};
pub use faults::upgrade::Direction;
pub use faults::wipe::AFTER_LAST_STEP;
pub use planning::capability::{
    Capabilities, available, check, check_faults, need_archive, need_archive_disk, need_disks,
};
pub use planning::kind::{DEFAULT_KINDS, describe_kind, parse_kind, random_kinds};
pub use planning::plan::{FaultPlan, Variant};
pub use planning::schedule::Schedule;
pub use planning::scheduled::ScheduledFault;
pub use planning::targets::Target;
pub use planning::when::When;
pub use runner::{
    Convergence, ExecutionSummary, IdleRequest, NOT_UNDONE, Observer, UnexpectedExit, execute,
    execute_round,
};
pub use stream::Stream;

use async_trait::async_trait;
use cluster::links::Link;
use serde_json::{Map, Value};
use std::path::PathBuf;
use std::time::Duration;
use testbed::NodeId;

/// The key in the proof of a healed error that says whether the healing had to start the server again.
pub const RESTARTED: &str = "restarted";

/// The reason why a fault could not be injected, verified or healed, with the node or file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Testbed(#[from] testbed::Error),
    #[error(transparent)]
    System(#[from] systems::Error),
    #[error("{path}: {source}", path = path.display())]
    File {
        path: PathBuf,
        source: std::io::Error,
    },
    /// The request is not supported. The message names each fault and what it is missing.
    #[error("{0}")]
    Refused(String),
    /// The fault was injected but had no effect.
    #[error("no effect: {0}")]
    NoEffect(String),
    #[error("{0}")]
    Failed(String),
}

pub type Result<T> = std::result::Result<T, Error>;

/// The nodes and links that a fault will affect, selected before anything is changed.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct FaultTarget {
    /// The target nodes.
    pub nodes: Vec<NodeId>,
    /// The links that will be blocked.
    pub cuts: Vec<Link>,
    /// The links that will be degraded.
    pub links: Vec<Link>,
    /// The new leader of a leadership transfer. `None` leaves the choice to the system.
    pub successor: Option<NodeId>,
    /// The leader at the time of the selection.
    pub leader: Option<NodeId>,
    pub hit_leader: bool,
    pub hit_majority: bool,
    /// Details of the selection for the fault's records, such as which nodes can still reach each other.
    pub shape: Map<String, Value>,
}

/// The time at which an injection or a healing took effect, and the evidence for it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Effect {
    /// Completion time in nanoseconds since the start of the run. Verification happens afterwards.
    pub at: u64,
    pub proof: Map<String, Value>,
}

impl Error {
    /// Returns [`Error::Refused`] with one line per reason, or `Ok` if there are none.
    fn refuse_all(reasons: impl Iterator<Item = String>) -> Result<()> {
        let lines = reasons.reduce(|all, reason| all + "\n" + &reason);
        lines.map_or(Ok(()), |lines| Err(Self::Refused(lines)))
    }

    /// Returns a function for `map_err` that adds a path to an I/O error.
    fn at<E: Into<std::io::Error>>(path: impl Into<PathBuf>) -> impl FnOnce(E) -> Self {
        move |source| Self::File {
            path: path.into(),
            source: source.into(),
        }
    }
}

impl FaultTarget {
    /// Adds a seed for random choices during the injection. The seed appears in the fault's records.
    fn seeded(mut self, stream: &mut Stream) -> Self {
        self.shape
            .insert("seed".into(), stream.below(1 << 32).into());
        self
    }

    fn seed(&self) -> u64 {
        self.shape.get("seed").and_then(Value::as_u64).unwrap_or(0)
    }

    /// Targets nodes that keep serving, though degraded. A leader among them may remain the leader, so no recovery is
    /// expected.
    fn for_serving_nodes(nodes: Vec<NodeId>, view: &View) -> Self {
        Self {
            nodes,
            leader: view.leader().cloned(),
            ..Self::default()
        }
    }
}

impl Effect {
    fn now(ctx: &Context, proof: Map<String, Value>) -> Self {
        let at = ctx.clock.now();
        Self { at, proof }
    }

    /// Returns an effect without proof, for a healing that had nothing to undo.
    fn nothing(ctx: &Context) -> Self {
        Self::now(ctx, Map::new())
    }

    /// Replaces the text of a node's proof.
    fn update_text(&mut self, node: &str, rewrite: impl FnOnce(&str) -> String) {
        if let Some(proof) = self.proof.get_mut(node) {
            *proof = rewrite(proof.as_str().unwrap_or_default()).into();
        }
    }
}

/// Builds a proof from named values.
fn proof_from<const N: usize>(seen: [(&str, Value); N]) -> Map<String, Value> {
    let seen = seen.map(|(name, value)| (name.to_owned(), value));
    seen.into_iter().collect()
}

/// Calls `poll` every `interval` until it succeeds. Returns its last error after `timeout`.
async fn until<T, F>(timeout: Duration, interval: Duration, poll: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let deadline = tokio::time::Instant::now() + timeout;
    loop {
        let seen = poll().await;
        if seen.is_ok() || tokio::time::Instant::now() >= deadline {
            return seen;
        }
        tokio::time::sleep(interval).await;
    }
}

/// Injects and heals one fault. It remembers what it has changed, so that [`Nemesis::heal`] undoes exactly that, even
/// if the injection failed or was cancelled halfway.
#[async_trait]
pub(crate) trait Nemesis: Send {
    /// Returns the timeout for the injection and for the healing. The latter is extended for servers that are slow to
    /// start.
    fn limit(&self) -> Duration {
        Duration::from_secs(20)
    }

    /// Returns how many times in sequence the healing may wait for a server to respond.
    fn waits(&self) -> u32 {
        1
    }

    /// Selects the nodes and links to affect, by default the fault's target. Changes nothing.
    fn select_target(
        &self,
        fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        let nodes = fault.target.resolve(view, stream)?;
        Ok(if fault.traits().ends_servers {
            cluster::servers::target_nodes(nodes, view)
        } else {
            FaultTarget::for_serving_nodes(nodes, view)
        })
    }

    /// Injects the fault and verifies its effect.
    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect>;
    /// Performs the part of the healing that precedes the start of a server, if any. Otherwise [`Self::heal`] does it.
    async fn prepare_healing(&mut self, _ctx: &Context) -> Result<()> {
        Ok(())
    }
    /// Undoes the fault and verifies the result. Idempotent.
    async fn heal(&mut self, ctx: &Context) -> Result<Effect>;
    /// Returns the stated limit that the store has exceeded since the last call.
    fn take_breach(&mut self) -> Option<Breach> {
        None
    }
}

/// Creates the nemesis for a fault.
fn create_nemesis(fault: &ScheduledFault) -> Box<dyn Nemesis> {
    if let Some(name) = fault.target.helper() {
        return Box::new(faults::helper::HelperFault::new(fault.kind, name));
    }
    points::AtPoint::create(fault).unwrap_or_else(|| (faults::definition(fault.kind).create)(fault))
}

/// Injects one fault and heals it at once, without a journal. That shows whether a description supports the fault.
pub async fn inject_and_heal(ctx: &Context, fault: &ScheduledFault, view: &View) -> Result<()> {
    let mut nemesis = create_nemesis(fault);
    let target = nemesis.select_target(fault, view, &mut Stream::derive(0, fault.kind.name()))?;
    let injected = nemesis.inject(ctx, &target).await;
    let healed = nemesis.heal(ctx).await;
    injected.and(healed).map(drop)
}
