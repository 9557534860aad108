//! Adapters for the systems under test. A [`System`] is deployed on nodes and creates [`Client`]s.
//!
//! Whatever else a store can do is an *ability*: a small trait in a file of its own, such as [`Servers`], [`Maintenance`] or
//! [`Backups`]. A method of [`System`] returns it, or `None` if the store lacks it. Where a missing ability simply means an
//! empty answer, that file also gives `dyn System` a method that callers use directly, such as `tasks`.
//!
//! A client is written per system, and a workload per data type. A client never retries a request, follows a redirect
//! or hides an error. It returns an [`Outcome`], in which only a *definite* error is a `Fail`.
//!
//! [`registry`] looks up systems by name. [`strata`] runs this project's reference store, [`described`] any store that
//! is defined by a YAML file, and [`maelstrom`] programs written for Maelstrom. [`Null`] responds from memory, to
//! measure the harness's own overhead. `image` reads the container images that descriptions refer to.

mod admin;
pub mod backups;
mod bulk_writes;
pub mod client_clocks;
mod cluster;
pub mod compose;
mod configuration;
mod contract;
pub mod described;
mod diagnostics;
pub mod durability;
mod image;
mod interval;
pub mod library;
pub mod log_excerpt;
pub mod maelstrom;
mod maintenance;
mod null;
mod object_storage;
pub mod permissions;
mod processes;
mod properties;
pub mod registry;
mod releases;
mod replicas;
mod request;
mod retention;
mod servers;
mod snapshots;
mod software;
pub mod strata;
mod tuning;

pub use admin::{Admin, RemovedMember};
pub use backups::{Archive, Backups};
pub use bulk_writes::BulkWrites;
pub use checker::history::observed::ServerStatus;
pub use cluster::{Clients, Restart};
pub use configuration::{Configuration, Deviation, SERVER_DEFAULT, SettingDoc, time_unit};
pub use contract::{
    Contract, Durability, FailureDetection, Guarantees, Interval, PermittedAnomaly, Promises,
    TradeOff, Unit,
};
pub use diagnostics::{Diagnostics, Exchange};
pub use interval::IntervalSetting;
pub use maintenance::{
    Argument, Call, Maintenance, Performed, Task, TaskEffect, TaskTarget, Traffic,
};
pub use null::Null;
pub use object_storage::{BucketUse, ObjectStorage, Replacement, Writers};
pub use processes::{Processes, Restarted};
pub use properties::{DEFAULT_SLOW_RESPONSE, Properties};
pub use registry::{by_name, list};
pub use releases::Releases;
pub use replicas::{Digest, Digests};
pub use retention::{LogUnit, Retention, RetentionSetting};
pub use servers::{DEFAULT_STARTUP_TIMEOUT, IdleSelector, Monitor, Servers};
pub use snapshots::{SnapshotRules, Snapshots};
pub use software::{FastStart, Software};
pub use tuning::{LogFiles, Tunable};

use async_trait::async_trait;
use checker::{Op, Outcome};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use testbed::{Environment, NodeId};

/// Maximum number of nodes in a run.
pub const MAX_NODES: usize = 9;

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

/// A system under test, deployed on the nodes of one environment. Each method that returns an `Option` is an ability.
#[async_trait]
pub trait System: Send + Sync {
    fn name(&self) -> &'static str;
    fn properties(&self) -> Properties;
    fn supports(&self, op: &Op) -> bool;
    /// Returns whether every server holds all data and can serve this read from its local replica. See
    /// [`Client::read_local`].
    fn supports_local_read(&self, read: &Op) -> bool;
    /// Prepares the directories, configuration and binaries of every node, without starting anything.
    async fn setup(&self, env: Arc<dyn Environment>) -> Result<()>;
    /// Waits until the whole cluster is serving. After `limit`, returns an error that names the node that is not ready.
    async fn ready(&self, limit: Duration) -> Result<()>;
    /// Creates a client for this node's server. The client does not connect yet.
    async fn connect(&self, node: &NodeId) -> Result<Box<dyn Client>>;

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
    /// Returns the client clocks, if clients timestamp their writes.
    fn client_clocks(&self) -> Option<&client_clocks::ClientClocks> {
        None
    }
    /// Returns the store's settings.
    fn configuration(&self) -> Option<&dyn Configuration> {
        None
    }
    /// Returns what the store states about itself. Only a statement can be violated.
    fn contract(&self) -> Option<&dyn Contract> {
        None
    }
    /// Returns the interface for maintenance tasks.
    fn maintenance(&self) -> Option<&dyn Maintenance> {
        None
    }
    /// Returns the interface for requests whose results are not checked.
    fn traffic(&self) -> Option<&dyn Traffic> {
        None
    }
    /// Returns the interface for comparing the whole state of the servers.
    fn digests(&self) -> Option<&dyn Digests> {
        None
    }
    /// Returns the store's bucket, and how it is used.
    fn object_storage(&self) -> Option<&dyn ObjectStorage> {
        None
    }
    /// Returns the interface for replacing a server by one that has only the bucket.
    fn replacement(&self) -> Option<&dyn Replacement> {
        None
    }
    /// Returns the store's faster protocol for writes.
    fn bulk_writes(&self) -> Option<&dyn BulkWrites> {
        None
    }
    /// Returns the store's programs, unless shakedown has it built in.
    fn software(&self) -> Option<&dyn Software> {
        None
    }
    /// Returns the interface for starting the servers faster.
    fn fast_start(&self) -> Option<&dyn FastStart> {
        None
    }
    /// Returns the failures of the user's programs and steps.
    fn diagnostics(&self) -> Option<&dyn Diagnostics> {
        None
    }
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
    async fn read_local(&mut self, _read: &Op, _deadline: Duration) -> Outcome {
        Outcome::Fail(checker::Reason::new(
            "unsupported: reads from a server's local replica",
        ))
    }
    /// Drops the connection, so that the next operation opens a new one.
    fn disconnect(&mut self);
}
