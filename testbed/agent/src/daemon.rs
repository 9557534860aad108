//! The agent daemon: a background process that outlives its connections for a limited time.
//!
//! Servers and partitions belong to a run, not to a connection, so they survive a temporary disconnect. A controller
//! that does not reconnect within the idle timeout (`--idle-timeout`) is presumed dead, and the daemon cleans up as if it
//! had received [`AgentCommand::Leave`].

use crate::facts;
use crate::host::Host;
use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use testbed::files::at;
use testbed::remote::protocol::{
    AgentCommand, AgentResponse, ErrorResponse, MAX_LINE_BYTES, MAX_SILENCE, Reply, Request,
};
use testbed::{Error, Result};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, timeout};

/// Returns the path of the daemon's socket in a run directory.
pub fn socket(dir: &Path) -> PathBuf {
    dir.join("agent.sock")
}

struct Daemon {
    host: Host,
    /// Time of the last request from each controller, by connection number. A connection can stay open for hours after
    /// its peer has gone.
    last_request: parking_lot::Mutex<BTreeMap<u64, Instant>>,
    /// Notified on every request from a controller.
    on_request: Notify,
    shutdown: Notify,
}

/// Why the daemon exited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitReason {
    Requested,
    /// No controller sent a request within the idle timeout.
    IdleTimeout,
    Terminated,
}

/// Serves requests until [`AgentCommand::Leave`], SIGTERM or the idle timeout, and then cleans up.
pub async fn serve(dir: &Path, idle_timeout: Duration) -> Result<ExitReason> {
    let path = socket(dir);
    let listener = UnixListener::bind(&path).map_err(at(&path))?;
    // Access to the socket amounts to root access.
    std::fs::set_permissions(&path, Permissions::from_mode(0o600)).map_err(at(&path))?;
    let daemon = Arc::new(Daemon {
        host: Host::new(dir.to_owned())?,
        last_request: Default::default(),
        on_request: Notify::new(),
        shutdown: Notify::new(),
    });
    let accept_task = tokio::spawn(accept(listener, daemon.clone()));
    let mut sigterm = signal(SignalKind::terminate()).map_err(|source| Error::Io {
        what: "listen for signals".into(),
        source,
    })?;
    let why = tokio::select! {
        () = daemon.shutdown.notified() => ExitReason::Requested,
        () = daemon.await_idle(idle_timeout) => ExitReason::IdleTimeout,
        _ = sigterm.recv() => ExitReason::Terminated,
    };
    tracing::info!(?why, "the agent is shutting down");
    accept_task.abort();
    let cleanup_result = daemon.host.undo().await;
    // The response to the last request may still be in flight.
    tokio::time::sleep(Duration::from_millis(50)).await;
    // A stale socket would suggest that the daemon is still running.
    let _ = std::fs::remove_file(&path);
    cleanup_result.map(|()| why)
}

impl Daemon {
    /// Completes when no controller has sent a request for `idle_timeout`.
    async fn await_idle(&self, idle_timeout: Duration) {
        while timeout(idle_timeout, self.on_request.notified())
            .await
            .is_ok()
        {}
    }

    /// Records a request. A connection counts as a controller once it has sent [`AgentCommand::Hello`].
    fn record_request(&self, connection: u64, hello: bool) {
        let now = Instant::now();
        let mut last_request = self.last_request.lock();
        if hello || last_request.contains_key(&connection) {
            last_request.insert(connection, now);
            self.on_request.notify_one();
        }
    }

    fn controllers(&self) -> u64 {
        let last_request = self.last_request.lock();
        let active = last_request
            .values()
            .filter(|last| last.elapsed() < MAX_SILENCE);
        active.count() as u64
    }
}

async fn accept(listener: UnixListener, daemon: Arc<Daemon>) {
    for connection in 0..u64::MAX {
        match listener.accept().await {
            Ok((stream, _)) => {
                let daemon = daemon.clone();
                tokio::spawn(async move {
                    serve_connection(stream, connection, &daemon).await;
                    daemon.last_request.lock().remove(&connection);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Serves the requests of one connection concurrently until it closes.
async fn serve_connection(stream: UnixStream, connection: u64, daemon: &Arc<Daemon>) {
    let (from, to) = stream.into_split();
    let to = Arc::new(Mutex::new(to));
    let mut lines = BufReader::new(from);
    let mut line = Vec::new();
    loop {
        line.clear();
        let max_bytes = MAX_LINE_BYTES as u64 + 1;
        match (&mut lines)
            .take(max_bytes)
            .read_until(b'\n', &mut line)
            .await
        {
            Ok(0) | Err(_) => return,
            Ok(_) if line.last() != Some(&b'\n') => {
                tracing::warn!("closing the connection: a request is truncated or too long");
                return;
            }
            Ok(_) => {}
        }
        let Request { id, command } = match serde_json::from_slice(&line) {
            Ok(request) => request,
            Err(error) => {
                tracing::warn!(%error, "closing the connection: cannot parse a request");
                return;
            }
        };
        daemon.record_request(connection, matches!(command, AgentCommand::Hello { .. }));
        let leave = matches!(command, AgentCommand::Leave);
        let (daemon, to) = (daemon.clone(), to.clone());
        tokio::spawn(async move {
            let response = match command {
                AgentCommand::Controllers => Ok(AgentResponse::Number(daemon.controllers())),
                command => daemon.host.execute(command).await,
            };
            let response = response.map_err(ErrorResponse::from);
            let reply = Reply {
                id,
                at_ns: facts::clocks().monotonic_ns,
                response,
            };
            if let Ok(mut text) = serde_json::to_vec(&reply) {
                text.push(b'\n');
                // If the connection is lost, it is up to the controller to retry.
                let _ = to.lock().await.write_all(&text).await;
            }
            if leave {
                daemon.shutdown.notify_one();
            }
        });
    }
}
