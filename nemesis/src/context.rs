//! What a fault may touch: the environment, the system on it, the run's clock and the process journal.

use crate::{Impairments, ProcessJournal, Result};
use std::sync::Arc;
use std::time::Duration;
use systems::{Admin, Archive, Backups, ServerStatus, Servers, System};
use testbed::{Environment, Node, NodeId, Process, ProcessState};
use tokio::time::Instant;

/// Counts nanoseconds since the start of the run, the zero of every time in its files.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
}

/// See the module. Cheap to clone.
#[derive(Clone)]
pub struct Context {
    pub env: Arc<dyn Environment>,
    pub system: Arc<dyn System>,
    pub clock: Clock,
    /// Told of every server that a fault starts again.
    pub processes: Arc<ProcessJournal>,
    /// What faults have done to links.
    pub impairments: Arc<Impairments>,
}

impl Clock {
    /// Begins now.
    pub fn start() -> Self {
        Self::new(Instant::now())
    }

    pub fn new(start: Instant) -> Self {
        Self { start }
    }

    pub fn now(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    /// A moment as a time of the run; 0 if it was before that.
    pub fn time_of(&self, moment: std::time::Instant) -> u64 {
        let since = moment.saturating_duration_since(self.start.into_std());
        since.as_nanos() as u64
    }

    /// The instant of a time in the run's files.
    pub fn instant(&self, time: u64) -> Instant {
        self.at(Duration::from_nanos(time))
    }

    /// The instant that lies so far after the start.
    pub fn at(&self, offset: Duration) -> Instant {
        self.start + offset
    }
}

impl Context {
    pub fn node(&self, id: &NodeId) -> Result<Arc<dyn Node>> {
        let node = self.env.nodes().iter().find(|node| node.id() == id);
        node.cloned()
            .ok_or_else(|| crate::Error::Failed(format!("there is no node {id}")))
    }

    /// What not every system has; [`crate::capability`] refuses faults that need what is missing.
    fn has<T>(&self, part: Option<T>, what: &str) -> Result<T> {
        let name = self.system.name();
        part.ok_or_else(|| crate::Error::Refused(format!("system {name} {what}")))
    }

    pub fn servers(&self) -> Result<&dyn Servers> {
        self.has(self.system.servers(), "runs no servers")
    }

    pub fn admin(&self) -> Result<&dyn Admin> {
        self.has(self.system.admin(), "can't be told to change")
    }

    pub fn archive(&self) -> Result<&dyn Archive> {
        self.has(self.system.archive(), "keeps no archive")
    }

    pub(crate) fn backups(&self) -> Result<&dyn Backups> {
        self.has(self.system.backups(), "cannot be backed up")
    }

    /// What the server of a node says of itself.
    pub async fn status(&self, id: &NodeId, limit: Duration) -> Result<ServerStatus> {
        let monitor = self.has(self.system.monitor(), "says nothing of its servers")?;
        Ok(monitor.status(id, limit).await?)
    }

    /// The server process of a node, if one was started and has not been seen to end.
    pub fn process(&self, id: &NodeId) -> Option<Process> {
        self.system.servers()?.processes().get(id)
    }

    /// The server of a node, if it was started and has not ended.
    pub(crate) async fn running(&self, id: &NodeId) -> Result<Option<Process>> {
        let Some(process) = self.process(id) else {
            return Ok(None);
        };
        let state = self.node(id)?.state(&process).await?;
        Ok((state != ProcessState::Gone).then_some(process))
    }

    /// The same, or else one that is started now.
    pub(crate) async fn running_or_started(&self, id: &NodeId) -> Result<Process> {
        if let Some(process) = self.running(id).await? {
            return Ok(process);
        }
        self.forget(id);
        self.start_server(id).await
    }

    pub(crate) fn node_ids(&self) -> Vec<NodeId> {
        Vec::from_iter(self.env.nodes().iter().map(|node| node.id().clone()))
    }

    /// To be told when a server was ended.
    pub fn forget(&self, id: &NodeId) {
        if let Some(servers) = self.system.servers() {
            servers.processes().forget(id);
        }
    }

    /// The server process of a node; an error when none was started.
    pub fn server(&self, id: &NodeId) -> Result<Process> {
        let process = self.process(id);
        process.ok_or_else(|| crate::Error::Failed(format!("{id}: no server runs")))
    }

    /// Starts the server of a node and notes it down as ours.
    pub async fn start_server(&self, id: &NodeId) -> Result<Process> {
        let process = self.servers()?.start(id).await?;
        self.processes.started(&process)?;
        Ok(process)
    }
}
