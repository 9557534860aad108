//! Adapters for the systems under test. A [`System`] is deployed on nodes and creates [`Client`]s.
//!
//! An adapter must implement five methods. Systems that have server processes, a status endpoint or an admin interface
//! also implement [`Servers`], [`Monitor`] and [`Admin`].
//!
//! A client is written per system, and a workload per data type. A client never retries a request, follows a redirect
//! or hides an error. It returns an [`Outcome`], in which only a *definite* error is a `Fail`.
//!
//! [`registry`] looks up systems by name. [`strata`] runs this project's reference store, [`described`] any store that
//! is defined by a YAML file, and [`maelstrom`] programs written for Maelstrom. [`null`] responds from memory, to
//! measure the harness's own overhead. [`image`] reads the container images that descriptions refer to.

pub mod backups;
pub mod client_clocks;
mod cluster;
pub mod described;
pub mod durability;
mod exchanges;
mod guarantees;
pub mod image;
pub mod internal;
pub mod library;
pub mod log_excerpt;
pub mod maelstrom;
pub mod null;
mod object_storage;
mod processes;
pub mod registry;
mod releases;
mod request;
mod snapshots;
pub mod strata;
mod tuning;

pub use self::strata::Strata;
pub use backups::Backups;
pub use checker::history::observed::ServerStatus;
pub use cluster::{Clients, Restart};
pub use exchanges::Exchange;
pub use guarantees::{Durability, Guarantees, Interval, IntervalSetting, Unit};
pub use null::Null;
pub use processes::Processes;
pub use processes::Restarted;
pub use registry::{by_name, list};
pub use releases::Releases;
pub use snapshots::{SnapshotRules, Snapshots};
pub use tuning::{LogFiles, Tunable};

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
    /// An unknown setting or an invalid value. The message names the setting and the allowed values.
    #[error("{0}")]
    Setting(String),
    #[error("{0}")]
    Failed(String),
}

pub type Result<T> = std::result::Result<T, Error>;

/// Shown as the default of a setting that is not passed to the server unless it is chosen.
pub const SERVER_DEFAULT: &str = "the server's own";

/// Documentation of a setting that `--set key=value` accepts.
#[derive(Clone, Debug, Serialize)]
pub struct SettingDoc {
    pub key: &'static str,
    pub default: &'static str,
    pub allowed: &'static str,
    pub help: &'static str,
}

/// Returns a node's data directory, which holds all of its server's data and nothing else.
pub fn data_dir(node: &dyn testbed::Node) -> PathBuf {
    node.dir().join("data")
}

/// Returns the directory of an archive that is kept inside the run. It is next to the node directories, so it survives
/// their removal.
pub fn archive_dir(node: &dyn testbed::Node) -> Option<PathBuf> {
    Some(node.dir().parent()?.join("archive"))
}

const SHARED: &str = "shared";

/// Returns the directory that all nodes and clients on this machine share.
pub fn shared_dir(node: &dyn testbed::Node) -> PathBuf {
    node.dir().with_file_name(SHARED)
}

/// A system under test, deployed on the nodes of one environment. Optional capabilities are exposed by methods that
/// return nothing by default.
#[async_trait]
pub trait System: Send + Sync {
    fn name(&self) -> &'static str;
    fn supports(&self, op: &Op) -> bool;
    /// Prepares the directories, configuration and binaries of every node, without starting anything.
    async fn setup(&self, env: Arc<dyn Environment>) -> Result<()>;
    /// Waits until the whole cluster is serving. After `limit`, returns an error that names the node that is not ready.
    async fn ready(&self, limit: Duration) -> Result<()>;
    /// Creates a client for this node's server. The client does not connect yet.
    async fn connect(&self, node: &NodeId) -> Result<Box<dyn Client>>;

    /// Returns whether every server holds all data and can serve this read from its local replica. See
    /// [`Client::read_own`].
    fn supports_own(&self, _read: &Op) -> bool {
        false
    }
    /// Returns the settings that `--set key=value` accepts.
    fn settings(&self) -> Vec<SettingDoc> {
        Vec::new()
    }
    /// Returns what the chosen settings guarantee, in system-independent terms.
    fn guarantees(&self) -> Guarantees {
        Guarantees::default()
    }
    /// Returns what the store needs to serve again after all its servers have crashed.
    fn restart(&self) -> Restart {
        Restart::default()
    }
    /// Returns which servers accept the clients' requests.
    fn clients(&self) -> Clients {
        Clients::default()
    }
    /// Returns the settings that control the interval of automatic checkpoints, the most common one first.
    fn intervals(&self) -> Vec<IntervalSetting> {
        Vec::new()
    }
    /// Returns other settings that may affect recovery time, each with the values that are worth trying.
    fn recovery_settings(&self) -> Vec<(&'static str, Vec<String>)> {
        Vec::new()
    }
    /// Returns settings with the values that an exploration draws, such as small sizes that make a log roll over often.
    fn small_sizes(&self) -> Vec<(&'static str, Vec<String>)> {
        Vec::new()
    }
    /// Returns the name and interval of each periodic maintenance task, such as compaction.
    fn upkeep(&self) -> Vec<(&'static str, Duration)> {
        Vec::new()
    }
    /// Returns the names of all maintenance tasks, including those that run only on demand, such as a backup.
    fn maintenance(&self) -> Vec<&'static str> {
        Vec::new()
    }
    /// Performs a maintenance task.
    async fn perform_upkeep(&self, task: &str) -> Result<()> {
        Err(Error::Setting(format!(
            "{} has no maintenance task `{task}`",
            self.name()
        )))
    }
    /// Returns the server program that the adapter located, if it is neither built in nor given by the user.
    fn program(&self) -> Option<&Path> {
        None
    }
    /// Returns the versions of the system's programs as name-value pairs, for the results.
    fn versions(&self) -> Vec<(String, String)> {
        Vec::new()
    }
    /// Returns what remote machines must provide to run the system.
    fn requirements(&self) -> Result<testbed::remote::requirements::Requirements> {
        Ok(Default::default())
    }
    /// Returns whether all peers must use the same address for a server, which rules out proxies between them.
    fn shares_addresses(&self) -> bool {
        false
    }
    /// Returns whether the system keeps data in [`shared_dir`].
    fn shares_folder(&self) -> bool {
        false
    }
    /// Returns the latency above which a response counts as an outage. Request timeouts are at least a multiple of it.
    fn late_after(&self) -> Duration {
        DEFAULT_SLOW_RESPONSE
    }
    /// Describes the malformed responses that clients received in this run. If there are any, the history proves
    /// nothing.
    fn misunderstood(&self) -> Vec<String> {
        Vec::new()
    }
    /// Returns the helper programs that fail on every start, by name, each with the end of its log.
    fn failed_helpers(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }
    /// Describes the operator's steps, such as a repair or a membership change, whose last execution has failed.
    fn failed_steps(&self) -> Vec<String> {
        Vec::new()
    }
    /// Returns the administrative requests and commands since the last call. The first call starts the recording.
    fn take_exchanges(&self) -> Vec<Exchange> {
        Vec::new()
    }
    /// Returns what [`System::ready`] was still waiting for at its last check.
    fn awaited(&self) -> Option<String> {
        None
    }
    /// Returns whether clients are separate processes, which are slow to start.
    fn clients_are_programs(&self) -> bool {
        false
    }
    /// Returns the client clocks, if clients timestamp their writes.
    fn client_clocks(&self) -> Option<&client_clocks::ClientClocks> {
        None
    }
    /// Returns the system's servers. Without servers, there is nothing to start or to inject faults into.
    fn servers(&self) -> Option<&dyn Servers> {
        None
    }
    /// Returns the interface for polling the status of servers.
    fn monitor(&self) -> Option<&dyn Monitor> {
        None
    }
    /// Returns the interface for transferring leadership and changing membership at run time.
    fn admin(&self) -> Option<&dyn Admin> {
        None
    }
    /// Returns the external archive from which the cluster is restored after losing all servers. If archiving is
    /// optional, the setting that enables it is called `archive`.
    fn archive(&self) -> Option<&dyn Archive> {
        None
    }
    /// Returns the interface for triggering snapshots and detecting their transfer, beyond what the status reports.
    fn snapshots(&self) -> Option<&dyn Snapshots> {
        None
    }
    /// Returns the interface for taking and restoring backups.
    fn backups(&self) -> Option<&dyn Backups> {
        None
    }
    /// Returns the declared durability and the integrity check. Without it, no acknowledged write may be lost.
    fn storage(&self) -> Option<&dyn durability::Storage> {
        None
    }
    /// Returns the interface that tuning uses to load and inspect the state, if that state can be cloned.
    fn tunable(&self) -> Option<&dyn Tunable> {
        None
    }
    fn operator(&self) -> Option<&dyn internal::Operator> {
        None
    }
}

/// Default limit on the time from a server's start to its first response, including loading its checkpoint.
pub const DEFAULT_STARTUP_TIMEOUT: Duration = Duration::from_secs(15);

/// The default of [`System::late_after`].
pub const DEFAULT_SLOW_RESPONSE: Duration = Duration::from_millis(250);

/// Systems that run a server process on each node.
#[async_trait]
pub trait Servers: Send + Sync {
    /// Returns the running server processes.
    fn processes(&self) -> &Processes;
    /// Starts the server of a node and returns when its process runs (not when it is ready).
    async fn start(&self, node: &NodeId) -> Result<Process>;
    /// Returns the maximum time from a server's start to its first response.
    fn answers_within(&self) -> Duration {
        DEFAULT_STARTUP_TIMEOUT
    }
    /// Kills or pauses a helper program until it is sent `Continue`. Returns its process id once the effect is
    /// confirmed.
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
    /// Removes the data of a stopped server, and nothing else on its node. On its next start, the server waits to
    /// receive the state from its peers.
    async fn wipe(&self, node: &NodeId) -> Result<()>;
    /// Returns whether a server that has lost its data rejoins by simply restarting, without a membership change.
    fn rejoins_empty(&self) -> bool {
        false
    }
    /// Prepares a node without data for the start of a server that joins the running cluster.
    async fn prepare_empty(&self, _node: &NodeId, _timeout: Duration) -> Result<()> {
        Ok(())
    }
    /// Completes the rejoin of a running server that [rejoins without data](Self::rejoins_empty).
    async fn finish_rejoin(&self, _node: &NodeId, _timeout: Duration) -> Result<()> {
        Ok(())
    }
    /// Returns whether [`Self::leave_out`] is supported.
    fn can_join_late(&self) -> bool {
        false
    }
    /// Makes the cluster form without this node, until [`Self::prepare_empty`]. Must be called before any server
    /// starts.
    fn leave_out(&self, node: &NodeId) -> Result<()> {
        Err(Error::Failed(format!(
            "the cluster cannot form without {node}"
        )))
    }
    /// Returns the release selector, if servers can be started from another release of their program.
    fn releases(&self) -> Option<&Releases> {
        None
    }
    /// Returns whether servers with existing data can be restarted with a different value of this setting.
    fn can_set(&self, _setting: &str) -> bool {
        false
    }
    /// Changes the settings of servers that are started from now on. Running servers are unaffected.
    fn set(&self, settings: &BTreeMap<String, String>) -> Result<()> {
        match settings.keys().next() {
            None => Ok(()),
            Some(setting) => Err(Error::Setting(format!(
                "{setting} cannot be changed after the servers have started"
            ))),
        }
    }
}

/// Systems whose servers report their status.
#[async_trait]
pub trait Monitor: Send + Sync {
    /// Queries the status of one server over the client network. Fails if it does not respond within `limit`.
    async fn status(&self, node: &NodeId, limit: Duration) -> Result<ServerStatus>;
    /// Like [`Self::status`], but may leave out the counters if they cost another request.
    async fn brief_status(&self, node: &NodeId, limit: Duration) -> Result<ServerStatus> {
        self.status(node, limit).await
    }
    /// Returns an error that says why one server is not ready to serve. By default a server is ready when it reports its
    /// status.
    async fn check_ready(&self, node: &NodeId, limit: Duration) -> Result<()> {
        self.status(node, limit).await.map(drop)
    }
    /// Returns the last applied index of each of the server's logs. Empty if the server does not report it.
    async fn applied(&self, node: &NodeId, limit: Duration) -> Result<Vec<u64>> {
        Ok(Vec::from_iter(
            self.brief_status(node, limit).await?.applied,
        ))
    }
    /// Returns whether servers compact their log and report its first index, so that a follower can deliberately be
    /// left behind.
    fn tells_log_start(&self) -> bool {
        false
    }
    /// Returns the status fields whose absence makes [`Self::tells_log_start`] false, as a description names them.
    fn missing_log_fields(&self) -> Vec<&'static str> {
        Vec::new()
    }
    /// Returns the minimum number of log entries that servers retain, if it is known in advance.
    fn entries_kept(&self) -> Option<u64> {
        None
    }
}

/// Systems that support leadership transfers and membership changes.
#[async_trait]
pub trait Admin: Send + Sync {
    /// Asks the leader to transfer leadership to the given node, or to any node. Returns once the leader has accepted
    /// the request. The caller must check which server leads afterward.
    async fn transfer_leadership(&self, to: Option<&NodeId>, limit: Duration) -> Result<()>;

    /// Like [`Self::transfer_leadership`], but returns `Some(reason)` if the leader refused without any effect, so that
    /// the request can be retried.
    async fn try_transfer(&self, to: Option<&NodeId>, limit: Duration) -> Result<Option<String>> {
        self.transfer_leadership(to, limit).await.map(|()| None)
    }

    /// Removes a node's server from the cluster, and returns once the change is committed. The server may keep running.
    async fn remove_member(&self, node: &NodeId, limit: Duration) -> Result<()>;
    /// Adds a node's server to the cluster, and returns once the change is committed.
    async fn add_member(&self, node: &NodeId, limit: Duration) -> Result<()>;
    /// Returns whether [`Self::remove_member`] and [`Self::add_member`] are supported.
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
    /// Returns the members as listed by a server other than `except`, or `None` if the leader's status already lists
    /// the voters.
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
    /// Replaces the data directory of a stopped server with the newest state in the archive. Returns a summary of what
    /// was restored.
    async fn restore(&self, node: &NodeId, limit: Duration) -> Result<String>;
    /// Returns whether the archive is in [`archive_dir`], where faults can be injected into it.
    fn is_in_run(&self) -> bool;
}

/// One logical client's connection to one server.
#[async_trait]
pub trait Client: Send {
    /// Performs the operation, and returns by `deadline` at the latest. A timeout is an `Info`, or a `Fail` if the
    /// operation cannot have reached the server.
    async fn invoke(&mut self, op: &Op, deadline: Duration) -> Outcome;
    /// Performs the operation, and also returns a human-readable line for each request and response.
    async fn trace(&mut self, op: &Op, deadline: Duration) -> (Outcome, Vec<String>) {
        (self.invoke(op, deadline).await, Vec::new())
    }
    /// Reads from the server's local replica, however stale it is.
    async fn read_own(&mut self, _read: &Op, _deadline: Duration) -> Outcome {
        Outcome::Fail(checker::Reason::new(
            "unsupported: reads from a server's local replica",
        ))
    }
    /// Drops the connection, so that the next operation opens a new one.
    fn disconnect(&mut self);
}
