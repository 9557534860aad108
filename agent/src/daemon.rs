//! The agent itself: a program in the background that outlives connections, but not for long.
//!
//! Servers and cuts belong to a run, not to a connection: one that breaks for a while ends neither. A controller that
//! does not come back within the agent's patience is dead; then everything is undone, as if it had said [`Ask::Leave`].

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
    AgentAnswer, AnyRequest, Ask, LINE_MOST, Refusal, Reply, SILENCE_MOST,
};
use testbed::{Error, Result};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, timeout};

/// In the folder of a run.
pub fn socket(dir: &Path) -> PathBuf {
    dir.join("agent.sock")
}

struct Daemon {
    host: Host,
    /// When each controller was heard last, by the number of its connection. A connection may stay open for hours when
    /// the other side is long gone.
    heard: parking_lot::Mutex<BTreeMap<u64, Instant>>,
    /// Told whenever any controller is heard.
    any_heard: Notify,
    leaving: Notify,
}

/// Why the agent left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Left {
    Told,
    /// No controller was heard for as long as it had patience.
    Alone,
    Terminated,
}

/// Serves until it is told to leave, or nobody has been heard for so long.
pub async fn serve(dir: &Path, patience: Duration) -> Result<Left> {
    let path = socket(dir);
    let listener = UnixListener::bind(&path).map_err(at(&path))?;
    // Whoever can connect is root.
    std::fs::set_permissions(&path, Permissions::from_mode(0o600)).map_err(at(&path))?;
    let daemon = Arc::new(Daemon {
        host: Host::new(dir.to_owned())?,
        heard: Default::default(),
        any_heard: Notify::new(),
        leaving: Notify::new(),
    });
    let accepting = tokio::spawn(accept(listener, daemon.clone()));
    let mut terminated = signal(SignalKind::terminate()).map_err(|source| Error::Io {
        what: "listen for signals".into(),
        source,
    })?;
    let why = tokio::select! {
        () = daemon.leaving.notified() => Left::Told,
        () = daemon.left_alone(patience) => Left::Alone,
        _ = terminated.recv() => Left::Terminated,
    };
    tracing::info!(?why, "the agent leaves");
    accepting.abort();
    let undone = daemon.host.undo().await;
    // The answer to the last request may still be under way.
    tokio::time::sleep(Duration::from_millis(50)).await;
    // A socket without an agent would only mislead.
    let _ = std::fs::remove_file(&path);
    undone.map(|()| why)
}

impl Daemon {
    /// Ends when no controller has been heard for so long.
    async fn left_alone(&self, patience: Duration) {
        while timeout(patience, self.any_heard.notified()).await.is_ok() {}
    }

    /// Something came over a connection.
    fn hear(&self, connection: u64, hello: bool) {
        let now = Instant::now();
        let mut heard = self.heard.lock();
        if hello || heard.contains_key(&connection) {
            heard.insert(connection, now);
            self.any_heard.notify_one();
        }
    }

    fn controllers(&self) -> u64 {
        let heard = self.heard.lock();
        let present = heard.values().filter(|last| last.elapsed() < SILENCE_MOST);
        present.count() as u64
    }
}

async fn accept(listener: UnixListener, daemon: Arc<Daemon>) {
    for connection in 0.. {
        match listener.accept().await {
            Ok((stream, _)) => {
                let daemon = daemon.clone();
                tokio::spawn(async move {
                    converse(stream, connection, &daemon).await;
                    daemon.heard.lock().remove(&connection);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "a connection was not accepted");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Answers until the connection ends; requests don't wait for each other.
async fn converse(stream: UnixStream, connection: u64, daemon: &Arc<Daemon>) {
    let (from, to) = stream.into_split();
    let to = Arc::new(Mutex::new(to));
    let mut lines = BufReader::new(from);
    let mut line = Vec::new();
    loop {
        line.clear();
        let most = LINE_MOST as u64 + 1;
        match (&mut lines).take(most).read_until(b'\n', &mut line).await {
            Ok(0) | Err(_) => return,
            Ok(_) if line.last() != Some(&b'\n') => {
                tracing::warn!("a request was cut off or too long: the connection ends");
                return;
            }
            Ok(_) => {}
        }
        let request: AnyRequest = match serde_json::from_slice(&line) {
            Ok(request) => request,
            Err(error) => {
                tracing::warn!(%error, "a request was not understood: the connection ends");
                return;
            }
        };
        let (id, ask) = match &request {
            AnyRequest::Ask(request) => (request.id, Some(&request.ask)),
            other => (other.id(), None),
        };
        daemon.hear(connection, matches!(ask, Some(Ask::Hello { .. })));
        let leave = matches!(ask, Some(Ask::Leave));
        let (daemon, to) = (daemon.clone(), to.clone());
        tokio::spawn(async move {
            let answer = match request {
                AnyRequest::Ask(request) => match request.ask {
                    Ask::Controllers => Ok(AgentAnswer::Number(daemon.controllers())),
                    ask => daemon.host.answer(ask).await,
                },
                AnyRequest::Disk { disk, .. } => daemon.host.disk_request(disk).await,
                _ => Err(Error::Unsupported(
                    "the agent does not know this request".into(),
                )),
            };
            let answer = answer.map_err(Refusal::from);
            let reply = Reply {
                id,
                at_ns: facts::clocks().monotonic_ns,
                answer,
            };
            if let Ok(mut text) = serde_json::to_vec(&reply) {
                text.push(b'\n');
                // Who does not listen any more asks again, or never.
                let _ = to.lock().await.write_all(&text).await;
            }
            if leave {
                daemon.leaving.notify_one();
            }
        });
    }
}
