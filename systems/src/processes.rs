//! The server processes of a system, one on each node at the most: started, ended and asked why they did, alike for
//! every system that runs servers.

use crate::{Error, Result, last_words};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use testbed::{Node, NodeId, Process, ProcessState, Program, Signal};

/// For a server to end in an orderly way.
const STOP_LIMIT: Duration = Duration::from_secs(5);

/// See the module.
pub struct Processes {
    /// For messages.
    system: &'static str,
    servers: Mutex<BTreeMap<NodeId, Server>>,
    /// Also of servers that have ended.
    logs: Mutex<BTreeMap<NodeId, BTreeSet<PathBuf>>>,
}

#[derive(Clone)]
struct Server {
    node: Arc<dyn Node>,
    process: Process,
    log: PathBuf,
    /// Bytes that earlier servers had written to it, where it is on this machine.
    earlier: u64,
}

impl Processes {
    pub fn of(system: &'static str) -> Self {
        Self {
            system,
            servers: Mutex::default(),
            logs: Mutex::default(),
        }
    }

    fn server(&self, node: &NodeId) -> Option<Server> {
        self.servers.lock().get(node).cloned()
    }

    /// The server of a node, if it was started and not forgotten.
    pub fn get(&self, node: &NodeId) -> Option<Process> {
        self.server(node).map(|server| server.process)
    }

    /// To be told when a server was ended from outside.
    pub fn forget(&self, node: &NodeId) {
        self.servers.lock().remove(node);
    }

    pub fn clear(&self) {
        self.servers.lock().clear();
        self.logs.lock().clear();
    }

    /// What the servers of a node have logged to.
    pub fn logs(&self, node: &NodeId) -> Vec<PathBuf> {
        Vec::from_iter(self.logs.lock().get(node).into_iter().flatten().cloned())
    }

    /// Returns the log of the node's present server.
    pub fn log(&self, node: &NodeId) -> Option<PathBuf> {
        self.server(node).map(|server| server.log)
    }

    /// One more log of a node, such as a helper's.
    pub(crate) fn add_log(&self, node: &NodeId, log: PathBuf) {
        let mut logs = self.logs.lock();
        logs.entry(node.clone()).or_default().insert(log);
    }

    /// Starts the server of a node; an error if one runs there, or if it ends at once.
    pub async fn start(&self, node: &Arc<dyn Node>, program: &Program) -> Result<Process> {
        let id = node.id();
        if let Some(process) = self.get(id)
            && node.state(&process).await? != ProcessState::Gone
        {
            return Err(Error::Failed(format!(
                "{id}: the {} server already runs as process {}",
                self.system, process.pid
            )));
        }
        let earlier = length(&program.log);
        let process = node.spawn(program).await?;
        self.adopt(node, process.clone(), program.log.clone());
        if let Some(server) = self.servers.lock().get_mut(id) {
            server.earlier = earlier;
        }
        match self.exit_report(id).await {
            None => Ok(process),
            Some(error) => Err(error),
        }
    }

    /// Takes in a server that runs already.
    pub fn adopt(&self, node: &Arc<dyn Node>, process: Process, log: PathBuf) {
        self.add_log(node.id(), log.clone());
        let server = Server {
            node: Arc::clone(node),
            process,
            log,
            earlier: 0,
        };
        self.servers.lock().insert(node.id().clone(), server);
    }

    /// Ends the server of a node in an orderly way, if one runs; an error after a bound.
    pub async fn stop(&self, id: &NodeId) -> Result<()> {
        let Some(Server { node, process, .. }) = self.server(id) else {
            return Ok(());
        };
        if node.state(&process).await? != ProcessState::Gone {
            node.signal(&process, Signal::Terminate).await?;
            node.await_state(&process, ProcessState::Gone, STOP_LIMIT)
                .await?;
        }
        self.forget(id);
        Ok(())
    }

    /// An error if the server of any of these nodes has ended.
    pub(crate) async fn check_all(&self, nodes: &[Arc<dyn Node>]) -> Result<()> {
        for node in nodes {
            if let Some(error) = self.exit_report(node.id()).await {
                return Err(error);
            }
        }
        Ok(())
    }

    /// An error while a node has a server, under which its data can't be removed or replaced.
    pub(crate) fn check_none(&self, id: &NodeId, what: &str) -> Result<()> {
        match self.get(id) {
            None => Ok(()),
            Some(_) => Err(Error::Failed(format!(
                "{id}: the data of a running {} server can't be {what}",
                self.system
            ))),
        }
    }

    /// Why a server did not say how it is: it has ended, or what was found.
    pub(crate) async fn no_status(&self, id: &NodeId, error: impl Display) -> Error {
        let report = self.exit_report(id).await;
        report.unwrap_or_else(|| Error::Failed(format!("{id}: no status: {error}")))
    }

    /// The error for a server that has ended, with what it said last; nothing while it lives.
    pub async fn exit_report(&self, id: &NodeId) -> Option<Error> {
        let server = self.server(id)?;
        let Server { node, process, .. } = &server;
        if !matches!(node.state(process).await, Ok(ProcessState::Gone)) {
            return None;
        }
        Some(Error::Failed(format!(
            "{id}: the {} server (process {}) has ended; {}",
            self.system,
            process.pid,
            server.last_lines().await
        )))
    }
}

impl Server {
    async fn last_lines(&self) -> String {
        let log = self.log.display();
        let tail = match self.node.read(&self.log, None, last_words::BYTES).await {
            Ok(tail) => tail,
            Err(error) => return format!("its log can't be read: {error}"),
        };
        let before_tail = length(&self.log).saturating_sub(tail.len() as u64);
        let own = tail.get(self.earlier.saturating_sub(before_tail) as usize..);
        let text = String::from_utf8_lossy(own.filter(|own| !own.is_empty()).unwrap_or(&tail));
        if text.trim().is_empty() {
            return format!("its log {log} is empty");
        }
        format!("its log {log} ends:\n{}", last_words::of(&text))
    }
}

fn length(log: &Path) -> u64 {
    log.metadata().map_or(0, |file| file.len())
}
