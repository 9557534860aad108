//! The controller's connection to one agent. It matches replies to requests, and reconnects after a failure.

use super::clocks::{Readings, RequestTime};
use super::protocol::{
    AgentCommand, AgentResponse, ErrorResponse, Facts, HEARTBEAT, MAX_LINE_BYTES, MAX_SILENCE,
    Reply, Request, VERSION,
};
use super::{ClockOffset, RESPONSE_TIMEOUT};
use crate::process::lock;
use crate::tree::Tree;
use crate::{ConnectionOutage, Error, NodeId, Result};
use async_trait::async_trait;
use futures::FutureExt;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, oneshot, watch};

/// A machine that an agent can run on.
#[async_trait]
pub trait Host: Send + Sync {
    /// Connects to the agent, starting it if necessary. Must have a timeout.
    async fn connect(&self) -> Result<Stream>;
    /// Uploads a program unless it is already there, and returns its remote path. Must have a timeout.
    async fn deliver(&self, program: &Path) -> Result<PathBuf>;
    /// Like [`Host::deliver`], for a directory tree with this hash.
    async fn deliver_tree(&self, name: &str, _sha256: &str, _tree: Arc<Tree>) -> Result<PathBuf> {
        Err(Error::Unsupported(format!(
            "cannot upload {name} to this host"
        )))
    }

    /// Returns whether clients reach the machine through [`Host::tunnel`], or `None` if they do so only without a direct route.
    fn needs_tunnel(&self) -> Option<bool> {
        Some(false)
    }

    /// Starts the machine's end of a tunnel. Must have a timeout.
    async fn tunnel(&self) -> Result<Stream> {
        Err(Error::Unsupported("this host has no tunnel".into()))
    }

    /// Returns the remote path of the agent's executable.
    fn agent(&self) -> Option<PathBuf> {
        None
    }
}

/// A connection to an agent: `from` carries its replies, and `to` the requests.
pub struct Stream {
    pub from: Box<dyn AsyncRead + Send + Unpin>,
    pub to: Box<dyn AsyncWrite + Send + Unpin>,
    /// The agent's standard error. It is complete once `from` has reached its end.
    pub stderr: RemoteStderr,
}

/// Sends a request, and unwraps the expected variant of the response.
macro_rules! request_as {
    ($variant:path, $channel:expr, $command:expr, $limit:expr) => {{
        let channel = &$channel;
        match channel.call($command, $limit).await? {
            $variant(value) => Ok(value),
            _ => Err(channel.unexpected_response()),
        }
    }};
}

pub(super) use request_as;

/// The remote command's standard error, which explains for example why the agent did not start.
pub type RemoteStderr = Arc<Mutex<String>>;

/// Number of samples for one measurement of a clock offset.
const CLOCK_SAMPLES: u32 = 10;

/// Initial delay between two attempts to connect. It doubles with each attempt, up to `MAX_BACKOFF`.
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(2);

/// Maximum time to wait for a lost connection to be restored. This exceeds the agent's idle timeout, so nothing is left
/// to clean up by the time that the controller gives up.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(90);

/// Timeout of the handshake after a reconnect. The agent may have to be started first.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout of the first handshake. Starting an agent is slow on emulated machines that share two cores.
const FIRST_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(90);

/// Description of a connection outage after which a different agent is running.
const AGENT_REPLACED: &str =
    "the agent was replaced by a new one: the old agent's servers and network faults were undone";

/// Description of a connection outage after which the same agent is running.
const AGENT_SURVIVED: &str = "its servers and faults continued";

/// Description of a connection outage during which the machine has discarded the run.
const RUN_DISCARDED: &str = "its agent timed out waiting for the controller and removed the run, including the servers' \
                      data, so the node can no longer take part";

/// Identifies an agent by its machine's boot id and its pid.
pub type AgentId = (String, i32);

/// A connection to the agent of a node that is restored after failures.
pub struct Channel {
    node: NodeId,
    facts: Facts,
    next: AtomicU64,
    shared: Arc<Shared>,
    connection_task: tokio::task::JoinHandle<()>,
    /// Whether the last request has been sent. The connection task may still be running.
    closed: AtomicBool,
}

#[derive(Default)]
struct Shared {
    /// The waiters for replies, by request id.
    awaited: Mutex<HashMap<u64, oneshot::Sender<Reply>>>,
    /// The queue of outgoing requests, or `None` while there is no connection.
    out: watch::Sender<Option<mpsc::UnboundedSender<Vec<u8>>>>,
    gaps: Mutex<Vec<ConnectionOutage>>,
    /// When data was last received.
    last_received: Mutex<Option<Instant>>,
    /// The current agent. After a reconnect it may be a different one, which has none of the previous one's state.
    agent: Mutex<Option<AgentId>>,
    /// The request that a replacement agent is sent first.
    first: Mutex<Option<AgentCommand>>,
    clocks: Mutex<Readings>,
    /// Whether a reboot has been requested, so that the connection is about to be lost.
    resetting: AtomicBool,
    /// The reason, if the machine has discarded the run and its data and can no longer take part.
    lost: Mutex<Option<String>>,
}

impl Channel {
    /// Connects, and maintains the connection from then on. Fails if the agent does not start or has another protocol
    /// version.
    pub async fn open(node: NodeId, host: Arc<dyn Host>) -> Result<Self> {
        let stream = host.connect().await?;
        let shared = Arc::new(Shared::default());
        let (established, facts) = handshake(stream, &shared)
            .await
            .map_err(|why| Error::Failed(format!("{node}: its agent failed to start: {why}")))?;
        let connection_task = tokio::spawn(
            maintain_connection(node.clone(), host, established, shared.clone()).boxed(),
        );
        Ok(Self {
            node,
            facts,
            next: AtomicU64::new(1),
            shared,
            connection_task,
            closed: AtomicBool::new(false),
        })
    }

    /// Returns the facts that the agent reported in the first handshake.
    pub fn facts(&self) -> &Facts {
        &self.facts
    }

    /// Returns the agent from the last handshake.
    pub fn agent(&self) -> Option<AgentId> {
        lock(&self.shared.agent).clone()
    }

    pub fn node(&self) -> &NodeId {
        &self.node
    }

    /// Returns the intervals without a connection so far.
    pub fn outages(&self) -> Vec<ConnectionOutage> {
        lock(&self.shared.gaps).clone()
    }

    /// Returns whether the machine has discarded the run, or has been unreachable for so long that it must have.
    pub fn is_abandoned(&self) -> bool {
        let is_final = |outage: &ConnectionOutage| {
            outage.back.is_none()
                && !outage.is_requested
                && outage.lost.elapsed() >= RECONNECT_TIMEOUT
        };
        lock(&self.shared.lost).is_some() || lock(&self.shared.gaps).last().is_some_and(is_final)
    }

    /// Like [`Channel::call`], for a request without a result. Returns its completion time on the controller's clock.
    pub async fn done(&self, command: AgentCommand, limit: Duration) -> Result<Instant> {
        let sent_at = Instant::now();
        match self.reply(command, limit).await? {
            (AgentResponse::Done, at_ns) => {
                let now = Instant::now();
                let moment = lock(&self.shared.clocks).moment(at_ns);
                Ok(moment.map_or(now, |moment| moment.clamp(sent_at, now)))
            }
            _ => Err(self.unexpected_response()),
        }
    }

    /// Measures the offset of the machine's wall clock, using the fastest of several round trips.
    pub async fn clock_offset(&self) -> Result<ClockOffset> {
        let mut best: Option<ClockOffset> = None;
        for _ in 0..CLOCK_SAMPLES {
            let sent_at = RequestTime::now();
            let clocks = request_as!(
                AgentResponse::Clock,
                *self,
                AgentCommand::Clock,
                RESPONSE_TIMEOUT
            )?;
            let offset = lock(&self.shared.clocks).add(sent_at, &clocks);
            if best.is_none_or(|best| offset.uncertainty_ns < best.uncertainty_ns) {
                best = Some(offset);
            }
        }
        best.ok_or_else(|| self.unexpected_response())
    }

    /// Describes the offsets of the machine's wall clock since the first connection.
    pub fn describe_clock(&self) -> String {
        lock(&self.shared.clocks).to_string()
    }

    /// Sends a request and waits up to `limit` for the response. If the connection is lost, waits up to `RECONNECT_TIMEOUT` from
    /// the loss and resends the request, which is safe because all requests are idempotent.
    pub async fn call(&self, command: AgentCommand, limit: Duration) -> Result<AgentResponse> {
        Ok(self.reply(command, limit).await?.0)
    }

    /// Returns the response, and its time on the machine's monotonic clock.
    async fn reply(&self, command: AgentCommand, limit: Duration) -> Result<(AgentResponse, u64)> {
        let final_deadline = Instant::now() + limit + RECONNECT_TIMEOUT;
        for attempt in 0.. {
            let attempt_start = Instant::now();
            if let Some(why) = lock(&self.shared.lost).clone()
                && !matches!(command, AgentCommand::Leave)
            {
                return Err(Error::Failed(format!("{}: {why}", self.node)));
            }
            let remaining = self
                .reconnect_deadline(final_deadline)
                .saturating_duration_since(attempt_start);
            if remaining.is_zero() {
                break;
            }
            match tokio::time::timeout(limit.min(remaining), self.send_once(&command)).await {
                Ok(Some(reply)) => {
                    let response = match reply.response {
                        // An earlier attempt, whose response was lost, has already killed the process.
                        Err(ErrorResponse::Gone(_))
                            if attempt > 0 && command.terminates_process() =>
                        {
                            AgentResponse::Done
                        }
                        response => response.map_err(|refusal| refusal.at(&self.node))?,
                    };
                    return Ok((response, reply.at_ns));
                }
                Ok(None) if self.is_closed() => break,
                // The connection broke.
                Ok(None) => tokio::time::sleep(INITIAL_BACKOFF).await,
                Err(_) if *lock(&self.shared.last_received) >= Some(attempt_start) => {
                    return Err(Error::Failed(format!(
                        "{}: its agent did not respond within {limit:?}",
                        self.node
                    )));
                }
                // The connection may be broken without that having been detected yet.
                Err(_) => {}
            }
        }
        Err(Error::Failed(self.no_response_message()))
    }

    /// Returns the deadline for waiting for a connection.
    fn reconnect_deadline(&self, final_deadline: Instant) -> Instant {
        match lock(&self.shared.gaps).last() {
            Some(outage) if outage.back.is_none() => {
                final_deadline.min(outage.lost + RECONNECT_TIMEOUT)
            }
            _ => final_deadline,
        }
    }

    /// Sends a request once, without waiting beyond `limit` for a reconnect.
    pub async fn try_request(
        &self,
        command: AgentCommand,
        limit: Duration,
    ) -> Result<AgentResponse> {
        match tokio::time::timeout(limit, self.send_once(&command)).await {
            Ok(Some(reply)) => reply.response.map_err(|refusal| refusal.at(&self.node)),
            _ => Err(Error::Failed(self.no_response_message())),
        }
    }

    /// Sends a final request, after which the channel no longer reconnects.
    pub async fn close(&self, last: AgentCommand, limit: Duration) -> Result<()> {
        let response = if self.is_closed() {
            return Ok(());
        } else {
            self.call(last, limit).await
        };
        self.closed.store(true, Ordering::Relaxed);
        self.connection_task.abort();
        self.shared.out.send_replace(None);
        response.map(drop)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Relaxed) || self.connection_task.is_finished()
    }

    /// Sets whether a requested reboot is imminent.
    pub fn resetting(&self, resetting: bool) {
        self.shared.resetting.store(resetting, Ordering::Relaxed);
    }

    /// Sets the request that a replacement agent is sent first.
    pub fn set_init_request(&self, command: AgentCommand) {
        *lock(&self.shared.first) = Some(command);
    }

    /// Returns the error for a response of the wrong type.
    pub fn unexpected_response(&self) -> Error {
        Error::Failed(format!(
            "{}: its agent sent an unexpected response",
            self.node
        ))
    }

    fn no_response_message(&self) -> String {
        let node = &self.node;
        match lock(&self.shared.gaps).last() {
            Some(ConnectionOutage {
                back: None, why, ..
            }) => format!("{node}: there is no connection to its agent ({why})"),
            _ => format!("{node}: its agent does not respond"),
        }
    }

    /// Sends a request once. Returns `None` if the connection was lost before the reply arrived.
    async fn send_once(&self, command: &AgentCommand) -> Option<Reply> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (reply, replied) = oneshot::channel();
        let mut out = self.shared.out.subscribe();
        let sender = out.wait_for(Option::is_some).await.ok()?.clone()?;
        lock(&self.shared.awaited).insert(id, reply);
        let _unregister_guard = Awaited {
            id,
            shared: &self.shared,
        };
        sender.send(request_line(id, command)?).ok()?;
        tokio::select! {
            biased;
            reply = replied => reply.ok(),
            // The connection is closed, so the reply will never arrive.
            _ = sender.closed() => None,
        }
    }
}

/// A guard that unregisters a request when its caller stops waiting.
struct Awaited<'a> {
    id: u64,
    shared: &'a Shared,
}

impl Drop for Awaited<'_> {
    fn drop(&mut self) {
        lock(&self.shared.awaited).remove(&self.id);
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.connection_task.abort();
    }
}

/// A [`Stream`] that is read line by line.
struct Connection {
    lines: Lines,
    to: Box<dyn AsyncWrite + Send + Unpin>,
    stderr: RemoteStderr,
}

/// Reads replies, one per line.
struct Lines(BufReader<Box<dyn AsyncRead + Send + Unpin>>);

impl Lines {
    /// Returns the next reply, or why there is none. The timeout applies to each read, so a long line on a slow
    /// connection does not trigger it.
    async fn next(
        &mut self,
        shared: &Shared,
        limit: Duration,
    ) -> std::result::Result<Reply, String> {
        let mut line = Vec::new();
        loop {
            let chunk = match tokio::time::timeout(limit, self.0.fill_buf()).await {
                Err(_) => return Err(format!("nothing was received for {limit:?}")),
                Ok(Err(error)) => return Err(error.to_string()),
                Ok(Ok([])) => return Err("the remote side closed the connection".to_owned()),
                Ok(Ok(chunk)) => chunk,
            };
            *lock(&shared.last_received) = Some(Instant::now());
            let end = chunk.iter().position(|byte| *byte == b'\n');
            let count = end.map_or(chunk.len(), |at| at + 1);
            line.extend(&chunk[..count]);
            self.0.consume(count);
            if line.len() > MAX_LINE_BYTES {
                return Err("a reply is too long".to_owned());
            }
            if end.is_some() {
                return serde_json::from_slice(&line)
                    .map_err(|error| format!("cannot parse a reply: {error}"));
            }
        }
    }
}

/// Performs the handshake, which precedes all other requests: identifies the agent, and initializes it if it has
/// replaced another. An error prefers the agent's standard error, if there is any.
async fn handshake(
    stream: Stream,
    shared: &Shared,
) -> std::result::Result<(Connection, Facts), String> {
    let Stream { from, to, stderr } = stream;
    let limit = if lock(&shared.agent).is_some() {
        HANDSHAKE_TIMEOUT
    } else {
        FIRST_HANDSHAKE_TIMEOUT
    };
    let lines = Lines(BufReader::new(from));
    let mut connection = Connection { lines, to, stderr };
    let exchange = async {
        let hello = AgentCommand::Hello { version: VERSION };
        let facts = match handshake_request(&mut connection, &hello, shared, limit).await? {
            AgentResponse::Hello(facts) if facts.version == VERSION => facts,
            AgentResponse::Hello(facts) => {
                return Err(format!(
                    "the running agent uses version {} of the protocol, not {VERSION}: stop it with shakedown heal",
                    facts.version
                ));
            }
            _ => return Err("it sent an unexpected response".to_owned()),
        };
        let agent = (facts.boot.clone(), facts.pid);
        let before = lock(&shared.agent).clone();
        if let Some(before) = &before
            && *before != agent
        {
            if before.0 != agent.0 {
                lock(&shared.clocks).new_boot();
            }
            let init_request = lock(&shared.first).clone();
            if let Some(command) = init_request {
                handshake_request(&mut connection, &command, shared, limit).await?;
            }
            let mut why = AGENT_REPLACED;
            if facts.is_first {
                why = RUN_DISCARDED;
                *lock(&shared.lost) = Some(RUN_DISCARDED.to_owned());
            }
            append_to_outage(shared, why);
        } else if before.is_some() {
            append_to_outage(shared, AGENT_SURVIVED);
        }
        *lock(&shared.agent) = Some(agent);
        Ok(facts)
    };
    let established = tokio::time::timeout(limit, exchange)
        .await
        .unwrap_or_else(|_| Err(format!("no response within {limit:?}")));
    match established {
        Ok(facts) => Ok((connection, facts)),
        Err(why) => Err(prefer_stderr(why, &connection.stderr)),
    }
}

/// Appends to the last outage's description what happened to the node during it.
fn append_to_outage(shared: &Shared, what: &str) {
    if let Some(outage) = lock(&shared.gaps).last_mut() {
        outage.why = format!("{}; {what}", outage.why);
    }
}

/// Sends a request during the handshake, while no other request is in flight.
async fn handshake_request(
    connection: &mut Connection,
    command: &AgentCommand,
    shared: &Shared,
    limit: Duration,
) -> std::result::Result<AgentResponse, String> {
    let line = request_line(0, command).ok_or("cannot serialize the request")?;
    // Read even if the send fails, because an agent that has exited may have reported why.
    let sent = send(&mut connection.to, &line).await;
    let reply = connection.lines.next(shared, limit).await;
    let reply = reply.map_err(|why| sent.err().map_or(why, |error| error.to_string()));
    reply?.response.map_err(|refusal| match refusal {
        ErrorResponse::Gone(process) => format!("process {} is gone", process.pid),
        ErrorResponse::Unsupported(text) | ErrorResponse::Failed(text) => text,
    })
}

/// Returns the agent's standard error if there is any, since it is more informative than `why`.
pub(super) fn prefer_stderr(why: String, stderr: &RemoteStderr) -> String {
    let stderr = lock(stderr);
    match stderr.trim() {
        "" => why,
        stderr => stderr.to_owned(),
    }
}

/// Serves the connection, and reconnects with backoff whenever it is lost.
async fn maintain_connection(
    node: NodeId,
    host: Arc<dyn Host>,
    mut established: Connection,
    shared: Arc<Shared>,
) {
    loop {
        let why = serve_connection(established, &shared).await;
        shared.out.send_replace(None);
        tracing::warn!(%node, why, "lost the connection to the agent");
        lock(&shared.gaps).push(ConnectionOutage {
            node: node.clone(),
            lost: Instant::now(),
            back: None,
            why,
            is_requested: shared.resetting.swap(false, Ordering::Relaxed),
        });
        let mut pause = INITIAL_BACKOFF;
        established = loop {
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(MAX_BACKOFF);
            let connected = async {
                let stream = host.connect().await.map_err(|error| error.to_string())?;
                handshake(stream, &shared).await
            };
            match connected.await {
                Ok((established, _)) => break established,
                Err(why) => {
                    tracing::debug!(%node, why, "no connection to the agent yet");
                    if let Some(outage) = lock(&shared.gaps).last_mut() {
                        outage.why = why;
                    }
                }
            }
        };
        tracing::info!(%node, "reconnected to the agent");
        if let Some(outage) = lock(&shared.gaps).last_mut() {
            outage.back = Some(Instant::now());
        }
    }
}

async fn send(to: &mut (impl AsyncWrite + Unpin), line: &[u8]) -> std::io::Result<()> {
    to.write_all(line).await?;
    to.flush().await
}

fn request_line(id: u64, command: &AgentCommand) -> Option<Vec<u8>> {
    let command = command.clone();
    let mut line = serde_json::to_vec(&Request { id, command }).ok()?;
    line.push(b'\n');
    Some(line)
}

/// Forwards requests and replies until the connection ends, and returns the reason.
async fn serve_connection(mut connection: Connection, shared: &Shared) -> String {
    let (sender, mut requests) = mpsc::unbounded_channel::<Vec<u8>>();
    let heartbeat = sender.clone();
    let heartbeat_sent_at = Mutex::new(None);
    shared.out.send_replace(Some(sender));
    let writing = async {
        while let Some(line) = requests.recv().await {
            if let Err(error) = send(&mut connection.to, &line).await {
                return error.to_string();
            }
        }
        "the connection was closed".to_owned()
    };
    let heartbeat_loop = async {
        let mut heartbeat_timer = tokio::time::interval(HEARTBEAT);
        loop {
            heartbeat_timer.tick().await;
            // The heartbeat's reply also samples the clock. A failed send is reported by the writer.
            *lock(&heartbeat_sent_at) = Some(RequestTime::now());
            let _ = heartbeat.send(b"{\"id\":0,\"ask\":\"clock\"}\n".to_vec());
        }
    };
    let reading = async {
        loop {
            let reply = match connection.lines.next(shared, MAX_SILENCE).await {
                Ok(reply) => reply,
                Err(why) => return why,
            };
            if let (0, Ok(AgentResponse::Clock(clocks))) = (reply.id, &reply.response)
                && let Some(sent_at) = lock(&heartbeat_sent_at).take()
            {
                lock(&shared.clocks).add(sent_at, clocks);
            }
            if let Some(waiter) = lock(&shared.awaited).remove(&reply.id) {
                // The caller may have stopped waiting.
                let _ = waiter.send(reply);
            }
        }
    };
    let why = tokio::select! {
        why = writing => why,
        why = reading => why,
        () = heartbeat_loop => unreachable!("the heartbeat loop never ends"),
    };
    prefer_stderr(why, &connection.stderr)
}

#[cfg(test)]
#[path = "channel_tests.rs"]
mod tests;
