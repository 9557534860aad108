//! Tracks the server processes of a system, at most one per node: starts them, stops them, and reports why they exited.

use crate::{Error, Result, log_excerpt};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use testbed::process::exit_status;
use testbed::{Node, NodeId, Process, ProcessState, Program, Signal};

/// Timeout for a graceful shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The server processes of one system and their log files, by node.
pub struct Processes {
    /// The system's name, for error messages.
    system: &'static str,
    servers: Mutex<BTreeMap<NodeId, Server>>,
    /// All log files, including those of servers that have exited.
    logs: Mutex<BTreeMap<NodeId, BTreeSet<PathBuf>>>,
    /// The restarts that nobody has taken yet.
    restarts: Mutex<BTreeMap<NodeId, Vec<Restarted>>>,
    restart_locks: Mutex<BTreeMap<NodeId, Arc<tokio::sync::Mutex<()>>>>,
}

/// The moment at which a node's log passed from one server process to the next.
pub struct Restarted {
    pub at: Instant,
    pub log: PathBuf,
    /// Length of the log at that moment, or 0 if it is on another machine.
    pub log_bytes: u64,
}

#[derive(Clone)]
struct Server {
    node: Arc<dyn Node>,
    process: Process,
    log: PathBuf,
    /// Length of the log before this server started, if the log is on this machine.
    log_start: u64,
    /// Whether this is the first server of its node.
    is_first: bool,
}

impl Processes {
    pub fn new(system: &'static str) -> Self {
        Self {
            system,
            servers: Mutex::default(),
            logs: Mutex::default(),
            restarts: Mutex::default(),
            restart_locks: Mutex::default(),
        }
    }

    fn server(&self, node: &NodeId) -> Option<Server> {
        self.servers.lock().get(node).cloned()
    }

    /// Returns the server process of a node, if it has been started and not forgotten.
    pub fn get(&self, node: &NodeId) -> Option<Process> {
        self.server(node).map(|server| server.process)
    }

    /// Forgets a node's server. Call this after killing it by other means.
    pub fn forget(&self, node: &NodeId) {
        self.servers.lock().remove(node);
    }

    pub fn clear(&self) {
        self.servers.lock().clear();
        self.logs.lock().clear();
        self.restarts.lock().clear();
    }

    /// Waits until nobody else is restarting a node's server. Two faults that are healed together would otherwise each start one.
    pub async fn lock_restart(&self, node: &NodeId) -> tokio::sync::OwnedMutexGuard<()> {
        let lock = Arc::clone(self.restart_locks.lock().entry(node.clone()).or_default());
        lock.lock_owned().await
    }

    /// Returns the restarts of a node's server since the last call.
    pub fn take_restarts(&self, node: &NodeId) -> Vec<Restarted> {
        self.restarts.lock().remove(node).unwrap_or_default()
    }

    /// Returns all files that the servers of a node have logged to.
    pub fn logs(&self, node: &NodeId) -> Vec<PathBuf> {
        Vec::from_iter(self.logs.lock().get(node).into_iter().flatten().cloned())
    }

    /// Returns the log of the node's current server.
    pub fn log(&self, node: &NodeId) -> Option<PathBuf> {
        self.server(node).map(|server| server.log)
    }

    /// Registers another log of a node, such as a helper's.
    pub(crate) fn add_log(&self, node: &NodeId, log: PathBuf) {
        let mut logs = self.logs.lock();
        logs.entry(node.clone()).or_default().insert(log);
    }

    /// Starts the server of a node. Fails if one is already running there, or if it exits immediately.
    pub async fn start(&self, node: &Arc<dyn Node>, program: &Program) -> Result<Process> {
        let id = node.id();
        if let Some(process) = self.get(id)
            && node.state(&process).await? != ProcessState::Gone
        {
            return Err(Error::Failed(format!(
                "{id}: the {} server is already running as process {}",
                self.system, process.pid
            )));
        }
        let log_start = length(&program.log);
        if self.logs(id).contains(&program.log) {
            let restarted = Restarted {
                at: Instant::now(),
                log: program.log.clone(),
                log_bytes: log_start,
            };
            let mut restarts = self.restarts.lock();
            restarts.entry(id.clone()).or_default().push(restarted);
        }
        let process = node.spawn_server(program).await?;
        self.adopt(node, process.clone(), program.log.clone());
        if let Some(server) = self.servers.lock().get_mut(id) {
            server.log_start = log_start;
        }
        match self.exit_report(id).await {
            None => Ok(process),
            Some(error) => Err(error),
        }
    }

    /// Registers a server that is already running.
    pub fn adopt(&self, node: &Arc<dyn Node>, process: Process, log: PathBuf) {
        let is_first = !self.logs(node.id()).contains(&log);
        self.add_log(node.id(), log.clone());
        let server = Server {
            node: Arc::clone(node),
            process,
            log,
            log_start: 0,
            is_first,
        };
        self.servers.lock().insert(node.id().clone(), server);
    }

    /// Gracefully stops the node's server, if it is running. Fails if it does not exit in time.
    pub async fn stop(&self, id: &NodeId) -> Result<()> {
        let Some(Server { node, process, .. }) = self.server(id) else {
            return Ok(());
        };
        if node.state(&process).await? != ProcessState::Gone {
            node.signal(&process, Signal::Terminate).await?;
            node.await_state(&process, ProcessState::Gone, STOP_TIMEOUT)
                .await?;
        }
        self.forget(id);
        Ok(())
    }

    /// Fails if the server of any of these nodes has exited.
    pub(crate) async fn check_all(&self, nodes: &[Arc<dyn Node>]) -> Result<()> {
        for node in nodes {
            if let Some(error) = self.exit_report(node.id()).await {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Fails if the first server of any of these nodes has exited successfully. What responds there is then a daemon
    /// that it has left behind, which no fault would reach.
    pub(crate) async fn check_foreground(&self, nodes: &[Arc<dyn Node>]) -> Result<()> {
        let mut nodes = nodes.to_vec();
        nodes.retain(|node| {
            let first = self.server(node.id()).filter(|server| server.is_first);
            first
                .and_then(|server| exit_status(&server.process))
                .is_some_and(|status| status.success())
        });
        self.check_all(&nodes).await
    }

    /// Fails if the node has a server, because its data cannot be removed or replaced while it runs.
    pub(crate) fn check_none(&self, id: &NodeId, what: &str) -> Result<()> {
        match self.get(id) {
            None => Ok(()),
            Some(_) => Err(Error::Failed(format!(
                "{id}: the data of a running {} server cannot be {what}",
                self.system
            ))),
        }
    }

    /// Explains a failed status request: reports the server's exit if it has exited, and otherwise `error`.
    pub(crate) async fn no_status(&self, id: &NodeId, error: impl Display) -> Error {
        let report = self.exit_report(id).await;
        report.unwrap_or_else(|| Error::Failed(format!("{id}: no status: {error}")))
    }

    /// Returns an error that quotes the end of the server's log if it has exited, or `None` while it is alive.
    pub async fn exit_report(&self, id: &NodeId) -> Option<Error> {
        let server = self.server(id)?;
        let Server { node, process, .. } = &server;
        if !matches!(node.state(process).await, Ok(ProcessState::Gone)) {
            return None;
        }
        Some(Error::Failed(format!(
            "{id}: the {} server (process {}) has exited{}; {}",
            self.system,
            process.pid,
            server.how_it_exited(),
            server.last_lines().await
        )))
    }
}

impl Server {
    /// Returns the words that follow "has exited". They are empty for a server on another machine.
    fn how_it_exited(&self) -> String {
        let Some(status) = exit_status(&self.process) else {
            return String::new();
        };
        let signal = status
            .signal()
            .and_then(|number| nix::sys::signal::Signal::try_from(number).ok());
        match (status.code(), signal) {
            (Some(0), _) if self.is_first => {
                " with code 0. A server must stay in the foreground, and must not run as a daemon"
                    .into()
            }
            (Some(code), _) => format!(" with code {code}"),
            (None, Some(signal)) => format!(" on {signal}"),
            (None, None) => String::new(),
        }
    }

    async fn last_lines(&self) -> String {
        let log = self.log.display();
        let tail = match self.node.read(&self.log, None, log_excerpt::BYTES).await {
            Ok(tail) => tail,
            Err(error) => return format!("its log cannot be read: {error}"),
        };
        let before_tail = length(&self.log).saturating_sub(tail.len() as u64);
        let since_start = tail.get(self.log_start.saturating_sub(before_tail) as usize..);
        let text = String::from_utf8_lossy(
            since_start
                .filter(|since_start| !since_start.is_empty())
                .unwrap_or(&tail),
        );
        if text.trim().is_empty() {
            return format!("its log {log} is empty");
        }
        format!("its log {log} ends:\n{}", log_excerpt::excerpt(&text))
    }
}

fn length(log: &Path) -> u64 {
    log.metadata().map_or(0, |file| file.len())
}
