//! What is tested: a [`System`] is deployed on nodes and hands out [`Client`]s.
//!
//! An adapter has five methods to write; servers, their status and an administrator's interface come with the traits
//! [`Servers`], [`Monitor`] and [`Admin`], for systems that have them.
//!
//! A client is written per system, a workload per data type. A client never repeats a request, follows
//! a redirect or hides an error: it returns an [`Outcome`], in which only a *definite* error is a `Fail`.
//!
//! [`registry`] knows every system by name. [`strata`] runs our own servers, [`described`] those of any store that a file
//! describes, [`maelstrom`] programs written for that; [`null`] answers from memory and shows what the harness itself costs.
//! [`image`] reads the container images that descriptions name.

pub mod backups;
pub mod client_clocks;
pub mod described;
mod guarantees;
pub mod image;
pub mod last_words;
pub mod maelstrom;
pub mod null;
mod processes;
pub mod registry;
mod releases;
mod request;
mod snapshots;
pub mod strata;

pub use self::strata::Strata;
pub use backups::Backups;
pub use checker::history::observed::ServerStatus;
pub use guarantees::{Durability, Guarantees, Interval, IntervalSetting, Unit};
pub use null::Null;
pub use processes::Processes;
pub use registry::{by_name, list};
pub use releases::Releases;
pub use snapshots::{SnapshotRules, Snapshots};

use async_trait::async_trait;
use checker::{Op, Outcome};
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use testbed::{Environment, NodeId, Process};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Testbed(#[from] testbed::Error),
    /// A setting that the system does not know or accept; the text names it and the allowed values.
    #[error("{0}")]
    Setting(String),
    #[error("{0}")]
    Failed(String),
}

pub type Result<T> = std::result::Result<T, Error>;

#[deprecated(note = "it is text::similar")]
pub mod suggest {
    pub use text::similar::{hint, to as nearest};
}

#[deprecated(note = "it is called Guarantees")]
pub type Meaning = Guarantees;

/// In the place of a default: the server is told nothing of the setting.
pub const SERVERS_OWN: &str = "the server's own";

/// Documentation of a setting that `--set key=value` accepts.
#[derive(Clone, Debug, Serialize)]
pub struct SettingDoc {
    pub key: &'static str,
    pub default: &'static str,
    pub allowed: &'static str,
    pub help: &'static str,
}

/// Where the server of a node keeps its data: all of it, and nothing else.
pub fn data_folder(node: &dyn testbed::Node) -> PathBuf {
    node.dir().join("data")
}

/// Where a system keeps its archive that has it in the run's own folder: beside the folders of the nodes, so that it stays
/// when these go.
pub fn archive_folder(node: &dyn testbed::Node) -> Option<PathBuf> {
    Some(node.dir().parent()?.join("archive"))
}

const SHARED: &str = "shared";

/// The folder that all nodes and clients of this machine have in common.
pub fn shared_folder(node: &dyn testbed::Node) -> PathBuf {
    node.dir().with_file_name(SHARED)
}

/// A system under test, deployed on the nodes of one environment. What not every system has is asked for by
/// methods that return nothing unless an adapter says otherwise.
#[async_trait]
pub trait System: Send + Sync {
    fn name(&self) -> &'static str;
    fn supports(&self, op: &Op) -> bool;
    /// Prepares every node: folders, configuration, binaries. Starts nothing.
    async fn setup(&self, env: Arc<dyn Environment>) -> Result<()>;
    /// Waits until the whole cluster serves; an error naming the node after `limit`.
    async fn ready(&self, limit: Duration) -> Result<()>;
    /// A client that talks to this node's server. Does not connect yet.
    async fn connect(&self, node: &NodeId) -> Result<Box<dyn Client>>;

    /// Whether every server holds all data, and answers this read from its own copy: see [`Client::read_own`].
    fn supports_own(&self, _read: &Op) -> bool {
        false
    }
    /// What `--set key=value` accepts.
    fn settings(&self) -> Vec<SettingDoc> {
        Vec::new()
    }
    /// What the chosen settings promise, in terms that all systems share.
    fn guarantees(&self) -> Guarantees {
        Guarantees::default()
    }
    /// The settings that say how often it checkpoints by itself, the usual one first.
    fn intervals(&self) -> Vec<IntervalSetting> {
        Vec::new()
    }
    /// Other settings that may change how long a recovery takes, each with the values that are worth trying.
    fn recovery_settings(&self) -> Vec<(&'static str, Vec<String>)> {
        Vec::new()
    }
    /// Returns settings with small values that make rare file operations frequent, such as the size of a log segment.
    fn small_sizes(&self) -> Vec<(&'static str, Vec<String>)> {
        Vec::new()
    }
    /// What operators do regularly to keep it in shape, such as compaction: the name of each task, and the time between two.
    fn upkeep(&self) -> Vec<(&'static str, Duration)> {
        Vec::new()
    }
    /// The names of those tasks, and of others that are done only when asked for, such as a backup.
    fn maintenance(&self) -> Vec<&'static str> {
        Vec::new()
    }
    /// Performs one of those tasks.
    async fn perform_upkeep(&self, task: &str) -> Result<()> {
        Err(Error::Setting(format!(
            "{} has no upkeep `{task}`",
            self.name()
        )))
    }
    /// The server program, where it is not part of this one and was not named.
    fn program(&self) -> Option<&Path> {
        None
    }
    /// Of the programs that it runs, for the results: name and value.
    fn versions(&self) -> Vec<(String, String)> {
        Vec::new()
    }
    /// What other machines must have to run it.
    fn requirements(&self) -> Result<testbed::remote::requirements::Requirements> {
        Ok(Default::default())
    }
    /// Whether all servers must know a server by the same address, so that none of them can be reached through a proxy.
    fn shares_addresses(&self) -> bool {
        false
    }
    /// Whether it keeps data in [`shared_folder`].
    fn shares_folder(&self) -> bool {
        false
    }
    /// A slower answer counts as an outage. Limits of requests are multiples of it at least.
    fn late_after(&self) -> Duration {
        USUALLY_LATE
    }
    /// What clients of this run were told and could not understand, in sentences. Where there is anything, its history
    /// proves nothing.
    fn misunderstood(&self) -> Vec<String> {
        Vec::new()
    }
    /// Programs beside its servers that fail whenever they are started, by name, with their last words.
    fn failed_helpers(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }
    /// What [`System::ready`] found missing when it looked last.
    fn awaited(&self) -> Option<String> {
        None
    }
    /// Whether clients are processes of their own, which take their time to start.
    fn clients_are_programs(&self) -> bool {
        false
    }
    /// Of clients that stamp their writes.
    fn client_clocks(&self) -> Option<&client_clocks::ClientClocks> {
        None
    }
    /// Its servers; where it runs none, there is nothing to start or to break.
    fn servers(&self) -> Option<&dyn Servers> {
        None
    }
    /// What its servers say of themselves.
    fn monitor(&self) -> Option<&dyn Monitor> {
        None
    }
    /// An interface that hands leadership over and adds and removes servers while it runs.
    fn admin(&self) -> Option<&dyn Admin> {
        None
    }
    /// An archive outside of its servers, from which it comes back when it has lost all of them. Where one is kept only if a
    /// setting says so, that is `archive`.
    fn archive(&self) -> Option<&dyn Archive> {
        None
    }
    /// Returns how its snapshots are triggered and their transfers recognized, beyond what its status reports.
    fn snapshots(&self) -> Option<&dyn Snapshots> {
        None
    }
    /// Returns how it is backed up and restored.
    fn backups(&self) -> Option<&dyn Backups> {
        None
    }
}

/// From a server's start to its first answer, loading its checkpoint included.
pub const USUALLY_ANSWERS: Duration = Duration::from_secs(15);

/// See [`System::late_after`].
pub const USUALLY_LATE: Duration = Duration::from_millis(250);

/// Systems that run a server process on each node.
#[async_trait]
pub trait Servers: Send + Sync {
    /// Those that run, by node.
    fn processes(&self) -> &Processes;
    /// Starts the server of a node and returns when its process runs (not when it is ready).
    async fn start(&self, node: &NodeId) -> Result<Process>;
    /// From a start to the first answer, at the most.
    fn answers_within(&self) -> Duration {
        USUALLY_ANSWERS
    }
    /// Kills or stops one program beside a server until it is told to continue. Returns its process id when that was seen.
    async fn signal_helper(
        &self,
        node: &NodeId,
        name: &str,
        _signal: testbed::Signal,
    ) -> Result<i32> {
        Err(Error::Failed(format!(
            "{node}: there is no helper `{name}`"
        )))
    }
    /// Removes the data of a stopped server, and nothing else of its node. Its next start waits to be
    /// given the state by others.
    async fn wipe(&self, node: &NodeId) -> Result<()>;
    /// Returns whether a server that has lost its data returns by a restart, without a change of membership.
    fn rejoins_empty(&self) -> bool {
        false
    }
    /// Readies a node without data for the start of a server that joins the running cluster.
    async fn prepare_empty(&self, _node: &NodeId, _timeout: Duration) -> Result<()> {
        Ok(())
    }
    /// Completes the return of a running server that [rejoins empty](Self::rejoins_empty).
    async fn finish_rejoin(&self, _node: &NodeId, _timeout: Duration) -> Result<()> {
        Ok(())
    }
    /// Returns whether [`Self::leave_out`] is supported.
    fn can_join_late(&self) -> bool {
        false
    }
    /// Makes the cluster form without this node, until [`Self::prepare_empty`]. To be called before any server starts.
    fn leave_out(&self, node: &NodeId) -> Result<()> {
        Err(Error::Failed(format!(
            "the cluster cannot form without {node}"
        )))
    }
    /// Where a server can be started from another release of its program.
    fn releases(&self) -> Option<&Releases> {
        None
    }
    /// Whether servers that have data already can be started again with another value of this setting.
    fn can_set(&self, _setting: &str) -> bool {
        false
    }
    /// Servers that are started from now on have these settings; others stay as they are.
    fn set(&self, settings: &BTreeMap<String, String>) -> Result<()> {
        match settings.keys().next() {
            None => Ok(()),
            Some(setting) => Err(Error::Setting(format!(
                "{setting} can't be changed once servers have run"
            ))),
        }
    }
}

/// Systems whose servers say how they are.
#[async_trait]
pub trait Monitor: Send + Sync {
    /// The status of one server over the client network; an error when it does not answer within `limit`.
    async fn status(&self, node: &NodeId, limit: Duration) -> Result<ServerStatus>;
    /// Returns an error that says why one server is not ready to serve. By default a server is ready when it reports its
    /// status.
    async fn check_ready(&self, node: &NodeId, limit: Duration) -> Result<()> {
        self.status(node, limit).await.map(drop)
    }
    /// The last entry that a server has applied, for each of its logs; none if it does not say.
    async fn applied(&self, node: &NodeId, limit: Duration) -> Result<Vec<u64>> {
        Ok(Vec::from_iter(self.status(node, limit).await?.applied))
    }
    /// Whether servers discard their log and say from where on they keep it, so that a follower can be left behind
    /// on purpose.
    fn tells_log_start(&self) -> bool {
        false
    }
    /// Returns the status fields whose absence makes [`Self::tells_log_start`] false, as a description names them.
    fn missing_log_fields(&self) -> Vec<&'static str> {
        Vec::new()
    }
    /// How many log entries servers keep at least, where that is known beforehand.
    fn entries_kept(&self) -> Option<u64> {
        None
    }
}

/// Systems that can be told to change their leader and their members.
#[async_trait]
pub trait Admin: Send + Sync {
    /// Asks the leader to hand over to the server of this node, or to any. Returns when the leader has agreed;
    /// who leads then is to be looked at.
    async fn transfer_leadership(&self, to: Option<&NodeId>, limit: Duration) -> Result<()>;

    /// The same; gives the refusal of a leader that has done nothing, and may agree later.
    async fn try_transfer(&self, to: Option<&NodeId>, limit: Duration) -> Result<Option<String>> {
        self.transfer_leadership(to, limit).await.map(|()| None)
    }

    /// Takes the server of a node out of the cluster. Returns when that is committed; the server may go on.
    async fn remove_member(&self, node: &NodeId, limit: Duration) -> Result<()>;
    /// Takes the server of a node into the cluster. Returns when that is committed.
    async fn add_member(&self, node: &NodeId, limit: Duration) -> Result<()>;
    /// Whether it can do the last two.
    fn changes_members(&self) -> bool {
        true
    }
    /// Returns whether [`Self::transfer_leadership`] is supported.
    fn transfers_leadership(&self) -> bool {
        true
    }
    /// Announces a server to the cluster before it starts. [`Self::add_member`] follows once it runs.
    async fn register_member(&self, _node: &NodeId, _timeout: Duration) -> Result<()> {
        Ok(())
    }
    /// Returns the members as a server other than `except` lists them, or `None` if the leader's status has its voters.
    async fn members(&self, _except: &NodeId) -> Result<Option<Vec<NodeId>>> {
        Ok(None)
    }
    /// Returns what becomes of a server that has been removed.
    fn removed_member(&self) -> RemovedMember {
        RemovedMember::KeepsRunning
    }
}

/// What becomes of a server after its removal from the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RemovedMember {
    /// It keeps running, and can be added again as it is.
    KeepsRunning,
    /// It is stopped, and can be added again with its data.
    KeepsData,
    /// It is stopped, and can only be added again without its data.
    LosesData,
}

/// Systems that keep an archive.
#[async_trait]
pub trait Archive: Send + Sync {
    /// Gives the data folder of a stopped server the newest state of the archive, in place of whatever it holds. Says what it
    /// got.
    async fn restore(&self, node: &NodeId, limit: Duration) -> Result<String>;
    /// Whether it is in [`archive_folder`], where things can go wrong with it on purpose.
    fn is_in_run(&self) -> bool;
}

/// One logical client's connection to one server.
#[async_trait]
pub trait Client: Send {
    /// Performs the operation. Returns by `deadline` at the latest (a timeout is an `Info`, or a `Fail`
    /// when the operation can't have reached the server).
    async fn invoke(&mut self, op: &Op, deadline: Duration) -> Outcome;
    /// Performs the operation, and tells people what went over the network: a line for each request and answer.
    async fn trace(&mut self, op: &Op, deadline: Duration) -> (Outcome, Vec<String>) {
        (self.invoke(op, deadline).await, Vec::new())
    }
    /// Reads from the server's own copy of the data, however old that is.
    async fn read_own(&mut self, _read: &Op, _deadline: Duration) -> Outcome {
        Outcome::Fail(checker::Reason::new(
            "unsupported: no reads of a server's own copy",
        ))
    }
    /// Drops the connection, so that the next operation opens a new one.
    fn disconnect(&mut self);
}
