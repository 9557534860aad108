//! One process of a client program: writes requests to it, and routes each response to the waiting caller.

use crate::request::Failure;
use futures::FutureExt;
use parking_lot::Mutex;
use serde_json::Value as Json;
use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use testbed::process::stat;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Maximum size of a response line.
const MAX_LINE_BYTES: u64 = 16 << 20;
/// How many times longer a runnable process may be silent than a blocked one.
const RUNNABLE_TIMEOUT_FACTOR: u32 = 12;
/// Maximum number of malformed lines to quote, and the maximum length of each.
const MAX_QUOTED_LINES: usize = 5;
const MAX_QUOTED_BYTES: usize = 200;

/// A response, or the reason why the line is not one.
pub(super) type ProgramResponse = Result<Json, String>;

pub(super) struct ClientProcess {
    /// Killed when it is dropped.
    child: Mutex<Child>,
    input: tokio::sync::Mutex<ChildStdin>,
    inbox: Arc<Mutex<Inbox>>,
}

/// The requests that are waiting for a response from one process.
struct Inbox {
    /// When the program was started or last produced output.
    last_output: Instant,
    waiting: HashMap<u64, oneshot::Sender<ProgramResponse>>,
    /// Requests that have timed out.
    timed_out: HashSet<u64>,
    exited: bool,
}

/// Statistics on the responses, which are needed when the run is checked.
#[derive(Default)]
pub(super) struct ResponseStats {
    pub responses: AtomicU64,
    /// Number of running processes.
    pub running: AtomicUsize,
    /// Number of processes that were killed before any response had been received.
    pub silent_starts: AtomicU64,
    pub malformed: Mutex<(u64, Vec<String>)>,
}

impl ResponseStats {
    pub fn record_malformed(&self, what: String) {
        let (count, shown) = &mut *self.malformed.lock();
        *count += 1;
        if shown.len() < MAX_QUOTED_LINES {
            shown.push(text::shown::abbreviate(&what, MAX_QUOTED_BYTES).into_owned());
        }
    }
}

impl ClientProcess {
    /// Wraps a child whose standard input and output are pipes.
    pub fn new(mut child: Child, stats: &Arc<ResponseStats>) -> io::Result<Self> {
        let pipes = child.stdin.take().zip(child.stdout.take());
        let (input, output) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        let inbox = Arc::new(Mutex::new(Inbox {
            last_output: Instant::now(),
            waiting: HashMap::new(),
            timed_out: HashSet::new(),
            exited: false,
        }));
        stats.running.fetch_add(1, Ordering::Relaxed);
        tokio::spawn(listen(output, inbox.clone(), stats.clone()).boxed());
        Ok(Self {
            child: child.into(),
            input: input.into(),
            inbox,
        })
    }

    pub fn has_exited(&self) -> bool {
        self.inbox.lock().exited
    }

    /// Returns whether the process has been silent for too long.
    ///
    /// One that is waiting for a CPU gets more time. Otherwise, when many processes start on a busy machine, each would
    /// be replaced before it is ready, and the restarts would starve the servers for the rest of the run.
    pub fn is_hung(&self, timeout: Duration) -> bool {
        let silence = self.inbox.lock().last_output.elapsed();
        silence >= timeout && (silence >= RUNNABLE_TIMEOUT_FACTOR * timeout || !self.is_runnable())
    }

    fn is_runnable(&self) -> bool {
        let pid = self.child.lock().id();
        pid.is_some_and(|pid| stat::read(pid as i32).is_ok_and(|stat| stat.state == 'R'))
    }

    pub fn end(&self) {
        self.inbox.lock().exited = true;
        // The process may have exited already.
        let _ = self.child.lock().start_kill();
    }

    /// Sends a request and waits for its response. Returns `None` on a timeout.
    pub async fn send(
        &self,
        id: u64,
        request: &str,
        limit: Duration,
    ) -> Result<Option<ProgramResponse>, Failure> {
        let (sender, response) = oneshot::channel();
        self.inbox.lock().waiting.insert(id, sender);
        let writing = async { self.input.lock().await.write_all(request.as_bytes()).await };
        let failure = match timeout(limit, writing).await {
            Err(_) => {
                // The program is not reading. The pipe may hold a partial line, so no other client can use it either.
                self.end();
                Failure::indefinite("client: the program does not read its requests")
            }
            // A line without its newline is not a request, so this failure is definite.
            Ok(Err(_)) => Failure::definite("client: the program has exited"),
            Ok(Ok(())) if self.has_exited() => {
                Failure::indefinite("client: the program has exited")
            }
            Ok(Ok(())) => match timeout(limit, response).await {
                Ok(Ok(response)) => return Ok(Some(response)),
                Ok(Err(_)) => Failure::indefinite("client: the program exited before it responded"),
                Err(_) => {
                    let mut inbox = self.inbox.lock();
                    inbox.timed_out.insert(id);
                    inbox.waiting.remove(&id);
                    return Ok(None);
                }
            },
        };
        self.inbox.lock().waiting.remove(&id);
        Err(failure)
    }
}

/// Delivers each response to its caller until the program exits.
async fn listen(output: ChildStdout, inbox: Arc<Mutex<Inbox>>, stats: Arc<ResponseStats>) {
    let mut output = BufReader::new(output).take(MAX_LINE_BYTES);
    let mut line = Vec::new();
    while let Ok(1..) = output.read_until(b'\n', &mut line).await {
        let text = String::from_utf8_lossy(&line);
        let response = serde_json::from_str(text.trim()).unwrap_or_default();
        inbox.lock().deliver(text.trim(), response, &stats);
        line.clear();
        output.set_limit(MAX_LINE_BYTES);
    }
    stats.running.fetch_sub(1, Ordering::Relaxed);
    let mut inbox = inbox.lock();
    inbox.exited = true;
    inbox.waiting.clear();
}

impl Inbox {
    fn deliver(&mut self, text: &str, response: Json, stats: &ResponseStats) {
        self.last_output = Instant::now();
        let report_malformed = |why: &str| stats.record_malformed(format!("{text} ({why})"));
        if let Some(id) = response["id"].as_u64() {
            if let Some(waiting) = self.waiting.remove(&id) {
                stats.responses.fetch_add(1, Ordering::Relaxed);
                // If the caller has just timed out, the response is dropped as late.
                let _ = waiting.send(Ok(response));
            } else if !self.timed_out.remove(&id) {
                report_malformed("no request has this `id`, or it was already answered");
            }
        } else if !text.is_empty() {
            report_malformed("expected an object with the `id` of a request");
            // With a single pending request, the line must be the response to it.
            if self.waiting.len() == 1
                && let Some((_, waiting)) = self.waiting.drain().next()
            {
                let text = text::shown::abbreviate(text, MAX_QUOTED_BYTES);
                let _ = waiting.send(Err(format!(
                    "the response is not a JSON object with an `id`: {text}"
                )));
            }
        }
    }
}
