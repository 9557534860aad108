//! What goes wrong: faults, whom they hit, when, and the journal that undoes them.
//!
//! A [`Plan`] comes from the seed ([`schedule`]): kinds, targets by role, times. The [`runner`] goes
//! through it: it looks at the cluster ([`view`]), lets the fault's [`Nemesis`] aim, writes down what it
//! is about to break ([`journal`]), injects, waits, heals, and hands every step to an observer. A fault
//! that can't show that it took effect has failed. One fault is one file, with all that is to be known of it
//! in its [`Definition`]; [`Kind`] lists them.

mod adapt;
pub mod archive;
pub mod capability;
mod catch_up;
pub mod client_clock;
pub mod clock;
mod context;
pub mod corrupt;
mod crash_point;
pub mod deck;
pub mod definition;
mod details;
pub mod disk_error;
pub mod disk_full;
pub mod disk_hang;
pub mod disk_slow;
mod disks;
pub mod explore;
mod feasibility;
pub mod heal;
mod helper;
pub mod hold;
mod impact;
mod impairments;
mod join;
pub mod journal;
pub mod kill;
mod kind;
pub mod lag;
pub mod links;
pub mod lose_everything;
pub mod maintenance;
pub mod members;
mod names;
mod overlap;
pub mod partition;
pub mod pause;
pub mod plan;
pub mod power_loss;
mod proc;
pub mod reboot;
mod rejoin;
mod restore;
pub mod runner;
pub mod schedule;
mod servers;
pub mod slow_link;
mod snapshots;
pub mod starve;
pub mod stream;
mod supervisor;
pub mod targets;
pub mod transfer;
pub mod upgrade;
pub mod view;
mod when;
mod wipe;

#[cfg(test)]
mod fakes;

pub use capability::{
    Surroundings, available, check, check_at, check_schedule, need_archive, need_archive_disk,
    need_disks,
};
pub use context::{Clock, Context};
pub use definition::Definition;
pub use details::Details;
pub use heal::{HealReport, heal};
pub use impairments::Impairments;
pub use journal::{FaultJournal, ProcessJournal};
pub use kind::Kind;
pub use plan::{Plan, PlannedFault, Variant};
pub use restore::{RestoreTimes, restore};
pub use runner::{Observer, Summary, UnexpectedExit, run, run_supervised};
pub use supervisor::{CrashLoop, Supervisor};
pub use targets::Target;
pub use view::View;
pub use when::When;

use async_trait::async_trait;
use links::Link;
use serde_json::{Map, Value};
use std::path::PathBuf;
use std::time::Duration;
use stream::Stream;
use testbed::NodeId;

/// Why a fault could not be injected, shown or healed, with the node or file.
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
    /// What was asked for can't be had here; the text names every fault and what it lacks.
    #[error("{0}")]
    Refused(String),
    /// The fault was injected and changed nothing.
    #[error("no effect: {0}")]
    NoEffect(String),
    #[error("{0}")]
    Failed(String),
}

pub type Result<T> = std::result::Result<T, Error>;

/// What a fault is going to hit, decided before anything is touched.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Aim {
    /// The nodes that are named as hit.
    pub nodes: Vec<NodeId>,
    /// The links that will be cut.
    pub cuts: Vec<Link>,
    /// The links that will carry less well.
    pub links: Vec<Link>,
    /// Who gets what is handed over; anybody where it is absent.
    pub heir: Option<NodeId>,
    /// The leader as known at that moment.
    pub leader: Option<NodeId>,
    pub hit_leader: bool,
    pub hit_majority: bool,
    /// What a reader wants to know of the choice, for example who can still talk to whom.
    pub shape: Map<String, Value>,
}

/// That something took effect, when, and how that was seen.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Effect {
    /// Nanoseconds since the start of the run at which it was complete; verification comes after.
    pub at: u64,
    pub proof: Map<String, Value>,
}

impl Error {
    /// A refusal with a line for each reason, if there is any.
    fn refuse_all(reasons: impl Iterator<Item = String>) -> Result<()> {
        let lines = reasons.reduce(|all, reason| all + "\n" + &reason);
        lines.map_or(Ok(()), |lines| Err(Self::Refused(lines)))
    }

    /// For `map_err`: an error with the file at which it came.
    fn at<E: Into<std::io::Error>>(path: impl Into<PathBuf>) -> impl FnOnce(E) -> Self {
        move |source| Self::File {
            path: path.into(),
            source: source.into(),
        }
    }
}

impl Aim {
    /// With a seed for what is drawn during the injection, which the records then have.
    fn seeded(mut self, stream: &mut Stream) -> Self {
        self.shape
            .insert("seed".into(), stream.below(1 << 32).into());
        self
    }

    fn seed(&self) -> u64 {
        self.shape.get("seed").and_then(Value::as_u64).unwrap_or(0)
    }

    /// Nodes that go on serving, if worse. A leader among them may go on leading, so no recovery is due.
    fn at_serving(nodes: Vec<NodeId>, view: &View) -> Self {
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

    /// Of a healing that found nothing broken.
    fn nothing(ctx: &Context) -> Self {
        Self::now(ctx, Map::new())
    }

    /// Puts other words in the place of those that a node's proof has so far.
    fn reword(&mut self, node: &str, words: impl FnOnce(&str) -> String) {
        if let Some(proof) = self.proof.get_mut(node) {
            *proof = words(proof.as_str().unwrap_or_default()).into();
        }
    }
}

/// What was seen, by its names.
fn proof_of<const N: usize>(seen: [(&str, Value); N]) -> Map<String, Value> {
    let seen = seen.map(|(name, value)| (name.to_owned(), value));
    seen.into_iter().collect()
}

/// Looks time and again until what is looked for is seen; after the limit, why it is not.
async fn until<T, F>(limit: Duration, pause: Duration, look: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let end = tokio::time::Instant::now() + limit;
    loop {
        let seen = look().await;
        if seen.is_ok() || tokio::time::Instant::now() >= end {
            return seen;
        }
        tokio::time::sleep(pause).await;
    }
}

/// One way of breaking a cluster. It remembers what it has broken, so that [`Nemesis::heal`] undoes
/// exactly that, also when the injection failed or was dropped half-way.
#[async_trait]
pub trait Nemesis: Send {
    fn kind(&self) -> Kind;
    /// Bounds the injection, and the healing. Servers that take longer than usual to answer are given that time on top.
    fn limit(&self) -> Duration {
        Duration::from_secs(20)
    }

    /// How often healing may wait for a server to answer, one wait after the other.
    fn waits(&self) -> u32 {
        1
    }

    /// Decides what to hit: its target, unless a fault knows better. Breaks nothing.
    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        let nodes = fault.target.resolve(view, stream)?;
        Ok(match fault.traits().ends_servers {
            true => servers::aim_at(nodes, view),
            false => Aim::at_serving(nodes, view),
        })
    }

    /// Breaks it and shows that it is broken.
    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect>;
    /// Does the part of the healing that precedes the start of a server, if there is one. [`Self::heal`] does it otherwise.
    async fn prepare_healing(&mut self, _ctx: &Context) -> Result<()> {
        Ok(())
    }
    /// Undoes what was broken and shows that it is whole. Idempotent: nothing broken, nothing done.
    async fn heal(&mut self, ctx: &Context) -> Result<Effect>;
}

/// The nemesis of a planned fault.
pub fn of(fault: &PlannedFault) -> Box<dyn Nemesis> {
    if let Some(name) = fault.target.helper() {
        return Box::new(helper::OfHelper::new(fault.kind, name));
    }
    crash_point::AtPoint::create(fault).unwrap_or_else(|| (fault.kind.definition().create)(fault))
}

#[deprecated(note = "it is called Surroundings")]
pub type Place = Surroundings;
