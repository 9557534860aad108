//! The controller's side of a conversation with one agent: requests and their replies, over a connection that is made
//! anew when it breaks.

use super::clocks::{Asked, Readings};
use super::disk::DiskRequest;
use super::protocol::{
    AgentAnswer, AnyRequest, Ask, Facts, HEARTBEAT, LINE_MOST, Refusal, Reply, Request,
    SILENCE_MOST, VERSION,
};
use super::{ANSWER, ClockOffset};
use crate::process::lock;
use crate::tree::Tree;
use crate::{Error, Gap, NodeId, Result, Signal};
use async_trait::async_trait;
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
    /// A connection to the agent, which is started if it does not run. Bounded.
    async fn connect(&self) -> Result<Stream>;
    /// Brings a program there, unless it is there already; where it is. Bounded.
    async fn deliver(&self, program: &Path) -> Result<PathBuf>;
    /// The same for a folder with this hash.
    async fn deliver_tree(&self, name: &str, _sha256: &str, _tree: Arc<Tree>) -> Result<PathBuf> {
        Err(Error::Unsupported(format!("{name} can't be brought there")))
    }

    /// The agent's program there.
    fn agent(&self) -> Option<PathBuf> {
        None
    }
}

/// A connection: what the agent says, and what it is told.
pub struct Stream {
    pub from: Box<dyn AsyncRead + Send + Unpin>,
    pub to: Box<dyn AsyncWrite + Send + Unpin>,
    /// Whole when `from` has ended.
    pub said: Said,
}

/// Asks, and takes what is in the one kind of answer that belongs to the question.
macro_rules! ask_for {
    ($answer:path, $channel:expr, $ask:expr, $limit:expr) => {{
        let channel = &$channel;
        match channel.ask($ask, $limit).await? {
            $answer(told) => Ok(told),
            _ => Err(channel.astray()),
        }
    }};
}

pub(super) use ask_for;

/// What the other side says besides, such as why it does not start.
pub type Said = Arc<Mutex<String>>;

/// How often a clock is asked.
const CLOCK_ASKED: u32 = 10;

/// Between two attempts to connect, at first; then twice as long each time, up to the most.
const PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MOST: Duration = Duration::from_secs(2);

/// For a connection that broke to come back: longer than an agent waits before it undoes everything, so that there is
/// nothing to undo any more for who gives up.
const RETURN: Duration = Duration::from_secs(90);

/// For an agent to say who it is, once there is a connection: it may have to be started first.
const GREET: Duration = Duration::from_secs(20);
/// The same of an agent that is started for it: on emulated machines that share two cores this takes a while.
const GREET_FIRST: Duration = Duration::from_secs(90);

/// Said of a gap that ended with another agent than it began with.
const ANOTHER: &str =
    "the agent that is there now is a new one: what the first had started and cut was undone";

/// Said of a gap that ended with the same agent.
const SAME: &str = "its servers and faults went on";

/// Said of a machine that has forgotten the run.
const UNDONE: &str = "it had heard nothing of the controller for so long that it undid the run, with its servers' data, and \
                      takes no part in it any more";

/// An agent: the boot of its machine, and its process.
pub type AgentId = (String, i32);

/// A conversation with the agent of a node.
pub struct Channel {
    node: NodeId,
    facts: Facts,
    next: AtomicU64,
    shared: Arc<Shared>,
    keeping: tokio::task::JoinHandle<()>,
    /// The last thing was asked. The task above may not have ended yet.
    closed: AtomicBool,
}

#[derive(Default)]
struct Shared {
    /// Replies that are awaited, by the number of the request; with the connection that it went out on.
    awaited: Mutex<HashMap<u64, oneshot::Sender<Reply>>>,
    /// Where requests go out; nothing while there is no connection.
    out: watch::Sender<Option<mpsc::UnboundedSender<Vec<u8>>>>,
    gaps: Mutex<Vec<Gap>>,
    /// When anything came last.
    heard: Mutex<Option<Instant>>,
    /// Which agent it was: one that is met later may be another, which knows nothing of what the first one did.
    agent: Mutex<Option<AgentId>>,
    /// What such a one is told first.
    first: Mutex<Option<Ask>>,
    clocks: Mutex<Readings>,
    /// The machine was told to start anew, and the connection is about to end.
    resetting: AtomicBool,
    /// The machine has undone the run, its data with it, and can take no part in it any more: why.
    lost: Mutex<Option<String>>,
}

impl Channel {
    /// Connects, and keeps the connection from then on. An agent that does not start, or is of another build, is an
    /// error.
    pub async fn open(node: NodeId, host: Arc<dyn Host>) -> Result<Self> {
        let stream = host.connect().await?;
        let shared = Arc::new(Shared::default());
        let (greeted, facts) = greet(stream, &shared)
            .await
            .map_err(|why| Error::Failed(format!("{node}: its agent does not start: {why}")))?;
        let keeping = tokio::spawn(keep(node.clone(), host, greeted, shared.clone()));
        Ok(Self {
            node,
            facts,
            next: AtomicU64::new(1),
            shared,
            keeping,
            closed: AtomicBool::new(false),
        })
    }

    /// What the agent said of its machine at first.
    pub fn facts(&self) -> &Facts {
        &self.facts
    }

    /// Which agent was met last.
    pub fn agent(&self) -> Option<AgentId> {
        lock(&self.shared.agent).clone()
    }

    pub fn node(&self) -> &NodeId {
        &self.node
    }

    /// When there was no connection, so far.
    pub fn gaps(&self) -> Vec<Gap> {
        lock(&self.shared.gaps).clone()
    }

    /// Has something done, and says when it was, on the controller's clock. Otherwise as [`Channel::ask`].
    pub async fn done(&self, ask: Ask, limit: Duration) -> Result<Instant> {
        let asked = Instant::now();
        match self.reply(Message::Ask(ask), limit).await? {
            (AgentAnswer::Done, at_ns) => {
                let now = Instant::now();
                let moment = lock(&self.shared.clocks).moment(at_ns);
                Ok(moment.map_or(now, |moment| moment.clamp(asked, now)))
            }
            _ => Err(self.astray()),
        }
    }

    /// How the machine's wall clock goes. The quickest of some answers tells most.
    pub async fn clock_offset(&self) -> Result<ClockOffset> {
        let mut best: Option<ClockOffset> = None;
        for _ in 0..CLOCK_ASKED {
            let asked = Asked::now();
            let clocks = ask_for!(AgentAnswer::Clock, *self, Ask::Clock, ANSWER)?;
            let offset = lock(&self.shared.clocks).add(asked, &clocks);
            if best.is_none_or(|best| offset.uncertainty_ns < best.uncertainty_ns) {
                best = Some(offset);
            }
        }
        best.ok_or_else(|| self.astray())
    }

    /// How the machine's wall clock has gone since the first connection.
    pub fn clock_so_far(&self) -> String {
        lock(&self.shared.clocks).to_string()
    }

    /// Asks and waits for the answer, so long at the most while there is a connection. One that breaks is waited for, so
    /// long from its loss: what is asked can all be asked twice, and does the same.
    pub async fn ask(&self, ask: Ask, limit: Duration) -> Result<AgentAnswer> {
        Ok(self.reply(Message::Ask(ask), limit).await?.0)
    }

    /// Sends a request to the node's disk, as [`Channel::ask`] does.
    pub(super) async fn ask_disk(
        &self,
        request: DiskRequest,
        limit: Duration,
    ) -> Result<AgentAnswer> {
        Ok(self.reply(Message::Disk(request), limit).await?.0)
    }

    /// The answer, and when it was given on the machine's monotonic clock.
    async fn reply(&self, ask: Message, limit: Duration) -> Result<(AgentAnswer, u64)> {
        let latest = Instant::now() + limit + RETURN;
        for attempt in 0.. {
            let began = Instant::now();
            if let Some(why) = lock(&self.shared.lost).clone()
                && !matches!(ask, Message::Ask(Ask::Leave))
            {
                return Err(Error::Failed(format!("{}: {why}", self.node)));
            }
            let left = self.given_up(latest).saturating_duration_since(began);
            if left.is_zero() {
                break;
            }
            match tokio::time::timeout(limit.min(left), self.once(&ask)).await {
                Ok(Some(reply)) => {
                    let answer = match reply.answer {
                        // The signal that was asked for before, and whose answer was lost, has ended it.
                        Err(Refusal::Gone(_)) if attempt > 0 && ask.ends() => AgentAnswer::Done,
                        answer => answer.map_err(|refusal| refusal.at(&self.node))?,
                    };
                    return Ok((answer, reply.at_ns));
                }
                Ok(None) if self.is_closed() => break,
                // The connection broke.
                Ok(None) => tokio::time::sleep(PAUSE).await,
                Err(_) if *lock(&self.shared.heard) >= Some(began) => {
                    return Err(Error::Failed(format!(
                        "{}: its agent does not answer within {limit:?}",
                        self.node
                    )));
                }
                // It may be broken, and that not be noticed yet.
                Err(_) => {}
            }
        }
        Err(Error::Failed(self.silence()))
    }

    /// Until when a connection is waited for.
    fn given_up(&self, latest: Instant) -> Instant {
        match lock(&self.shared.gaps).last() {
            Some(gap) if gap.back.is_none() => latest.min(gap.lost + RETURN),
            _ => latest,
        }
    }

    /// Asks only if there is a connection that answers at once.
    pub async fn glance(&self, ask: Ask, limit: Duration) -> Result<AgentAnswer> {
        match tokio::time::timeout(limit, self.once(&Message::Ask(ask))).await {
            Ok(Some(reply)) => reply.answer.map_err(|refusal| refusal.at(&self.node)),
            _ => Err(Error::Failed(self.silence())),
        }
    }

    /// Asks the last thing, after which no connection is made any more.
    pub async fn close(&self, last: Ask, limit: Duration) -> Result<()> {
        let answer = match self.is_closed() {
            true => return Ok(()),
            false => self.ask(last, limit).await,
        };
        self.closed.store(true, Ordering::Relaxed);
        self.keeping.abort();
        self.shared.out.send_replace(None);
        answer.map(drop)
    }

    fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Relaxed) || self.keeping.is_finished()
    }

    /// Whether the machine is about to start anew, as it was told.
    pub fn resetting(&self, resetting: bool) {
        self.shared.resetting.store(resetting, Ordering::Relaxed);
    }

    /// What an agent is told first that is met after another one.
    pub fn tell_first(&self, ask: Ask) {
        *lock(&self.shared.first) = Some(ask);
    }

    /// An answer that belongs to another question.
    pub fn astray(&self) -> Error {
        Error::Failed(format!("{}: its agent answers something else", self.node))
    }

    fn silence(&self) -> String {
        let node = &self.node;
        match lock(&self.shared.gaps).last() {
            Some(Gap {
                back: None, why, ..
            }) => format!("{node}: there is no connection to its agent ({why})"),
            _ => format!("{node}: nothing comes from its agent"),
        }
    }

    /// `None` if the connection broke before the reply came.
    async fn once(&self, ask: &Message) -> Option<Reply> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (reply, replied) = oneshot::channel();
        let mut out = self.shared.out.subscribe();
        let sender = out.wait_for(Option::is_some).await.ok()?.clone()?;
        lock(&self.shared.awaited).insert(id, reply);
        let _forgotten = Awaited {
            id,
            shared: &self.shared,
        };
        sender.send(request_line(id, ask)?).ok()?;
        tokio::select! {
            biased;
            reply = replied => reply.ok(),
            // This connection, and with it the reply, is gone.
            _ = sender.closed() => None,
        }
    }
}

/// Whoever stops waiting leaves no trace.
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
        self.keeping.abort();
    }
}

/// A request before it has a number.
#[derive(Clone)]
enum Message {
    Ask(Ask),
    Disk(DiskRequest),
}

impl Message {
    /// Whether it ends a process, as a rule.
    fn ends(&self) -> bool {
        let Self::Ask(Ask::Signal { signal, .. }) = self else {
            return false;
        };
        matches!(signal, Signal::Kill | Signal::Terminate)
    }
}

/// A [`Stream`] that is read line by line.
struct Connection {
    lines: Lines,
    to: Box<dyn AsyncWrite + Send + Unpin>,
    said: Said,
}

/// Replies as they come.
struct Lines(BufReader<Box<dyn AsyncRead + Send + Unpin>>);

impl Lines {
    /// The next reply, or why there is none. A long line over a slow connection is no silence.
    async fn next(
        &mut self,
        shared: &Shared,
        limit: Duration,
    ) -> std::result::Result<Reply, String> {
        let mut line = Vec::new();
        loop {
            let piece = match tokio::time::timeout(limit, self.0.fill_buf()).await {
                Err(_) => return Err(format!("nothing came for {limit:?}")),
                Ok(Err(error)) => return Err(error.to_string()),
                Ok(Ok([])) => return Err("the other side ended it".to_owned()),
                Ok(Ok(piece)) => piece,
            };
            *lock(&shared.heard) = Some(Instant::now());
            let end = piece.iter().position(|byte| *byte == b'\n');
            let count = end.map_or(piece.len(), |at| at + 1);
            line.extend(&piece[..count]);
            self.0.consume(count);
            if line.len() > LINE_MOST {
                return Err("a reply is too long".to_owned());
            }
            if end.is_some() {
                return serde_json::from_slice(&line)
                    .map_err(|error| format!("a reply was not understood: {error}"));
            }
        }
    }
}

/// Has the agent say who it is, and tells one that took the place of another what comes first; only then anything else
/// is asked. Why there is no conversation, otherwise: what the other side said of it, if it did.
async fn greet(
    stream: Stream,
    shared: &Shared,
) -> std::result::Result<(Connection, Facts), String> {
    let Stream { from, to, said } = stream;
    let limit = match lock(&shared.agent).is_some() {
        true => GREET,
        false => GREET_FIRST,
    };
    let lines = Lines(BufReader::new(from));
    let mut connection = Connection { lines, to, said };
    let greeting = async {
        let hello = Ask::Hello { version: VERSION };
        let facts = match first_answer(&mut connection, &hello, shared, limit).await? {
            AgentAnswer::Hello(facts) if facts.version == VERSION => facts,
            AgentAnswer::Hello(facts) => {
                return Err(format!(
                    "one is there that speaks version {} of the protocol, not {VERSION}: end it by shakedown heal",
                    facts.version
                ));
            }
            _ => return Err("it answers something else".to_owned()),
        };
        let agent = (facts.boot.clone(), facts.pid);
        let before = lock(&shared.agent).clone();
        if let Some(before) = &before
            && *before != agent
        {
            if before.0 != agent.0 {
                lock(&shared.clocks).new_boot();
            }
            let again = lock(&shared.first).clone();
            if let Some(ask) = again {
                first_answer(&mut connection, &ask, shared, limit).await?;
            }
            let mut why = ANOTHER;
            if facts.is_first {
                why = UNDONE;
                *lock(&shared.lost) = Some(UNDONE.to_owned());
            }
            add_to_gap(shared, why);
        } else if before.is_some() {
            add_to_gap(shared, SAME);
        }
        *lock(&shared.agent) = Some(agent);
        Ok(facts)
    };
    let greeted = tokio::time::timeout(limit, greeting)
        .await
        .unwrap_or_else(|_| Err(format!("no answer within {limit:?}")));
    match greeted {
        Ok(facts) => Ok((connection, facts)),
        Err(why) => Err(better(why, &connection.said)),
    }
}

/// What became of the machine's part in the run while there was no connection.
fn add_to_gap(shared: &Shared, what: &str) {
    if let Some(gap) = lock(&shared.gaps).last_mut() {
        gap.why = format!("{}; {what}", gap.why);
    }
}

/// Asks while nobody else does.
async fn first_answer(
    connection: &mut Connection,
    ask: &Ask,
    shared: &Shared,
    limit: Duration,
) -> std::result::Result<AgentAnswer, String> {
    let line = request_line(0, &Message::Ask(ask.clone())).ok_or("the request is none")?;
    // What has ended has said why, and that is read.
    let sent = send(&mut connection.to, &line).await;
    let reply = connection.lines.next(shared, limit).await;
    let reply = reply.map_err(|why| sent.err().map_or(why, |error| error.to_string()));
    reply?.answer.map_err(|refusal| match refusal {
        Refusal::Gone(process) => format!("process {} is gone", process.pid),
        Refusal::Unsupported(text) | Refusal::Failed(text) => text,
    })
}

/// What the other side said of its end tells more than that it ended.
fn better(why: String, said: &Said) -> String {
    let said = lock(said);
    match said.trim() {
        "" => why,
        said => said.to_owned(),
    }
}

/// Converses over one connection after the other.
async fn keep(node: NodeId, host: Arc<dyn Host>, mut greeted: Connection, shared: Arc<Shared>) {
    loop {
        let why = converse(greeted, &shared).await;
        shared.out.send_replace(None);
        tracing::warn!(%node, why, "the connection to the agent is lost");
        lock(&shared.gaps).push(Gap {
            node: node.clone(),
            lost: Instant::now(),
            back: None,
            why,
            asked_for: shared.resetting.swap(false, Ordering::Relaxed),
        });
        let mut pause = PAUSE;
        greeted = loop {
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MOST);
            let connected = async {
                let stream = host.connect().await.map_err(|error| error.to_string())?;
                greet(stream, &shared).await
            };
            match connected.await {
                Ok((greeted, _)) => break greeted,
                Err(why) => {
                    tracing::debug!(%node, why, "no connection to the agent yet");
                    if let Some(gap) = lock(&shared.gaps).last_mut() {
                        gap.why = why;
                    }
                }
            }
        };
        tracing::info!(%node, "the connection to the agent is back");
        if let Some(gap) = lock(&shared.gaps).last_mut() {
            gap.back = Some(Instant::now());
        }
    }
}

async fn send(to: &mut (impl AsyncWrite + Unpin), line: &[u8]) -> std::io::Result<()> {
    to.write_all(line).await?;
    to.flush().await
}

fn request_line(id: u64, message: &Message) -> Option<Vec<u8>> {
    let request = match message.clone() {
        Message::Ask(ask) => AnyRequest::Ask(Request { id, ask }),
        Message::Disk(disk) => AnyRequest::Disk { id, disk },
    };
    let mut line = serde_json::to_vec(&request).ok()?;
    line.push(b'\n');
    Some(line)
}

/// Passes requests and replies on until the connection ends; says why it did.
async fn converse(mut connection: Connection, shared: &Shared) -> String {
    let (sender, mut requests) = mpsc::unbounded_channel::<Vec<u8>>();
    let heartbeat = sender.clone();
    let beat = Mutex::new(None);
    shared.out.send_replace(Some(sender));
    let writing = async {
        while let Some(line) = requests.recv().await {
            if let Err(error) = send(&mut connection.to, &line).await {
                return error.to_string();
            }
        }
        "it was closed".to_owned()
    };
    let beating = async {
        let mut beats = tokio::time::interval(HEARTBEAT);
        loop {
            beats.tick().await;
            // Something comes, and tells the clock. Over when the writer is.
            *lock(&beat) = Some(Asked::now());
            let _ = heartbeat.send(b"{\"id\":0,\"ask\":\"clock\"}\n".to_vec());
        }
    };
    let reading = async {
        loop {
            let reply = match connection.lines.next(shared, SILENCE_MOST).await {
                Ok(reply) => reply,
                Err(why) => return why,
            };
            if let (0, Ok(AgentAnswer::Clock(clocks))) = (reply.id, &reply.answer)
                && let Some(asked) = lock(&beat).take()
            {
                lock(&shared.clocks).add(asked, clocks);
            }
            if let Some(waiting) = lock(&shared.awaited).remove(&reply.id) {
                // Who stopped waiting needs no answer.
                let _ = waiting.send(reply);
            }
        }
    };
    let why = tokio::select! {
        why = writing => why,
        why = reading => why,
        () = beating => unreachable!("it beats for ever"),
    };
    better(why, &connection.said)
}

#[cfg(test)]
#[path = "channel_tests.rs"]
mod tests;
