//! Restarts servers that exit unexpectedly, as a service manager would.
//!
//! The first restart is immediate. A server that exits again soon is in a [`CrashLoop`]: its restarts back off, and the
//! loop is journaled once instead of once per exit. The [`runner`](crate::runner) polls the supervisor while it
//! executes a plan. After that, the code that waits for the cluster must poll it.

use crate::cluster::servers::STATUS_TIMEOUT;
use crate::faults::kill;
use crate::{Context, FaultJournal, Result, UnexpectedExit};
use checker::history::faults::FaultRecord;
use futures::future::join_all;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;
use testbed::{NodeId, Process, ProcessState};
use tokio::time::timeout;

/// Timeout for querying the state of a process. A slower query is repeated by the next poll.
const STATE_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay before the second restart. It doubles with each further exit, up to [`MAX_BACKOFF`].
const FIRST_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(4);
/// Minimum uptime after which a server that was in a crash loop counts as stable.
const MIN_STABLE_UPTIME: Duration = Duration::from_secs(2);

/// Watches the server processes of one run.
#[derive(Default)]
pub struct Supervisor {
    servers: Mutex<BTreeMap<NodeId, Supervised>>,
    restarts_requested: Mutex<BTreeSet<NodeId>>,
    /// Highest fault number in the journal. Exits are numbered after the planned faults.
    last_number: AtomicU32,
    abandoned: AtomicBool,
    polling: tokio::sync::Mutex<()>,
}

/// Consecutive exits of one server. Times are nanoseconds since the start of the run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CrashLoop {
    pub exits: Vec<u64>,
    /// The earliest time at which the process that exited last can have started.
    pub last_start: u64,
    /// The first exit's error, with the end of the server's log.
    pub first_error: String,
    /// Whether any of the exits was caused by the loss of the host, and not by the server itself.
    pub host_lost: bool,
    /// The number of the last exits that had the same error, and left as many bytes in the data directory.
    pub identical_exits: usize,
}

/// What tells one failed start from another.
#[derive(PartialEq)]
struct ExitSignature {
    /// The error without its digits, which hold times and process IDs.
    error: String,
    data_bytes: u64,
}

#[derive(Default)]
struct Supervised {
    crash_loop: CrashLoop,
    /// The process whose exit was seen last.
    exited: Option<Process>,
    /// When the next restart is due, or when the last one happened.
    restart_at: u64,
    /// Longest uptime of the failed starts in this loop.
    longest_uptime: u64,
    /// Whether the loop is in the journal. A fault on the node resets this, because it may explain some exits but not
    /// others.
    journaled: bool,
    last_signature: Option<ExitSignature>,
}

impl Supervised {
    /// Records an exit and schedules the restart. An exit within `start_timeout` of the last restart continues the loop.
    fn record_exit(&mut self, process: Process, exit: &UnexpectedExit, start_timeout: Duration) {
        let uptime = exit.time.saturating_sub(self.restart_at);
        if self.exited.is_none() || uptime > nanos(start_timeout) {
            *self = Self::default();
            self.crash_loop.first_error.clone_from(&exit.error);
        } else {
            self.longest_uptime = self.longest_uptime.max(uptime);
            self.crash_loop.last_start = self.restart_at;
        }
        let backoff = match self.crash_loop.exits.len() as u32 {
            0 => Duration::ZERO,
            earlier_exits => MAX_BACKOFF.min(FIRST_BACKOFF * 2u32.pow(earlier_exits.min(8) - 1)),
        };
        self.crash_loop.exits.push(exit.time);
        self.crash_loop.host_lost |= exit.with_host;
        self.restart_at = exit.time + nanos(backoff);
        self.exited = Some(process);
    }

    /// Counts the exit that was just recorded. Without a signature, it is like no other.
    fn record_signature(&mut self, signature: Option<ExitSignature>) {
        if signature.is_none() || signature != self.last_signature {
            self.crash_loop.identical_exits = 0;
        }
        self.crash_loop.identical_exits += 1;
        self.last_signature = signature;
    }

    fn is_stable(&self, now: u64) -> bool {
        let required_uptime = nanos(MIN_STABLE_UPTIME).max(2 * self.longest_uptime);
        self.crash_loop.exits.len() < 2 || now >= self.restart_at + required_uptime
    }
}

impl Supervisor {
    /// Returns the crash loop of a server that has exited repeatedly and has not yet stayed up long enough to count as
    /// stable.
    pub fn crash_loop(&self, node: &NodeId, now: u64) -> Option<CrashLoop> {
        let servers = self.servers.lock();
        let server = servers.get(node).filter(|server| !server.is_stable(now))?;
        Some(server.crash_loop.clone())
    }

    /// Returns whether the exit of this process has been noticed.
    pub fn has_seen_exit(&self, process: &Process) -> bool {
        let servers = self.servers.lock();
        let server = servers.get(&process.node);
        server.is_some_and(|server| server.exited.as_ref() == Some(process))
    }

    /// Makes the next poll kill and restart a running server.
    pub fn request_restart(&self, node: &NodeId) {
        self.restarts_requested.lock().insert(node.clone());
    }

    /// Declares that a server will not recover, so that the end of the run does not wait for it again.
    pub fn abandon(&self) {
        self.abandoned.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.abandoned.load(Ordering::Relaxed)
    }

    /// Records a step of a planned fault.
    pub(crate) fn note_fault(&self, record: &FaultRecord) {
        let mut servers = self.servers.lock();
        for (node, server) in servers.iter_mut() {
            server.journaled &= !record.targets.iter().any(|target| target == node.as_str());
        }
    }

    pub(crate) fn reserve_fault_numbers(&self, last: u32) {
        self.last_number.fetch_max(last, Ordering::Relaxed);
    }

    /// Returns a fault number that is not used in the journal.
    pub(crate) fn next_fault_number(&self) -> u32 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Restarts those of the `watched` servers that have exited and whose backoff is over. Returns the exits that were
    /// written to the journal, with their records. Fails only if the journal cannot be written.
    pub async fn poll(
        &self,
        ctx: &Context,
        journal: &FaultJournal,
        watched: &(dyn Fn(&NodeId) -> bool + Sync),
    ) -> Result<Vec<(FaultRecord, UnexpectedExit)>> {
        let mut journaled = Vec::new();
        let Ok(_polling) = self.polling.try_lock() else {
            return Ok(journaled);
        };
        self.restart_requested(ctx, watched).await;
        for process in exited(ctx, watched).await {
            let node = process.node.clone();
            // A fault may have hit it since its state was queried.
            if !watched(&node) || ctx.process(&node).as_ref() != Some(&process) {
                continue;
            }
            if !self.has_seen_exit(&process)
                && let Some(exit) = self.record_exit(ctx, process).await
            {
                let record = FaultRecord::from_exit(
                    self.next_fault_number(),
                    exit.time,
                    node.to_string(),
                    exit.with_host,
                    exit.error.clone(),
                );
                journal.append(&record).await?;
                journaled.push((record, exit));
            }
            let is_due = ctx.clock.now() >= self.servers.lock()[&node].restart_at;
            if is_due {
                start(ctx, &node).await;
            }
        }
        Ok(journaled)
    }

    /// Records the exit of a process, and returns it if it must be journaled.
    async fn record_exit(&self, ctx: &Context, process: Process) -> Option<UnexpectedExit> {
        let exit = describe_exit(ctx, &process).await;
        let start_timeout = ctx
            .servers()
            .map_or(systems::DEFAULT_STARTUP_TIMEOUT, |servers| {
                servers.startup_timeout()
            });
        let signature = exit_signature(ctx, &exit).await;
        let mut servers = self.servers.lock();
        let server = servers.entry(exit.node.clone()).or_default();
        server.record_exit(process, &exit, start_timeout);
        server.record_signature(signature);
        (!std::mem::replace(&mut server.journaled, true)).then_some(exit)
    }

    async fn restart_requested(&self, ctx: &Context, watched: &(dyn Fn(&NodeId) -> bool + Sync)) {
        let mut nodes = std::mem::take(&mut *self.restarts_requested.lock());
        // A fault that is active on the node restarts it anyway.
        nodes.retain(|node| watched(node));
        for process in nodes.iter().filter_map(|node| ctx.process(node)) {
            match kill::ensure_dead(ctx, &process).await {
                Ok(()) => start(ctx, &process.node).await,
                Err(error) => {
                    tracing::warn!(node = %process.node, %error, "cannot stop the server")
                }
            }
        }
    }
}

/// Returns the processes of watched servers that have exited.
async fn exited(ctx: &Context, watched: &(dyn Fn(&NodeId) -> bool + Sync)) -> Vec<Process> {
    let nodes = ctx.env.nodes().iter().filter(|node| watched(node.id()));
    let queries = nodes.map(|node| async move {
        let process = ctx.process(node.id())?;
        let state = timeout(STATE_TIMEOUT, node.state(&process)).await;
        matches!(state, Ok(Ok(ProcessState::Gone))).then_some(process)
    });
    join_all(queries).await.into_iter().flatten().collect()
}

/// Starts a server. One that exits at once is noticed by the next poll.
async fn start(ctx: &Context, node: &NodeId) {
    ctx.forget(node);
    if let Err(error) = ctx.start_server(node).await {
        tracing::warn!(%node, %error, "cannot restart the server");
    }
}

async fn describe_exit(ctx: &Context, process: &Process) -> UnexpectedExit {
    let Process { node, pid, .. } = process;
    let host = ctx.node(node).ok();
    let host_lost = host.and_then(|host| host.external_exit_cause(process));
    let error = match &host_lost {
        Some(why) => format!("{node}: process {pid} has exited: {why}"),
        None => match ctx.status(node, STATUS_TIMEOUT).await {
            Err(error) => error.to_string(),
            Ok(_) => format!("{node}: process {pid} has exited"),
        },
    };
    UnexpectedExit {
        node: node.clone(),
        pid: *pid,
        time: ctx.clock.now(),
        error,
        with_host: host_lost.is_some(),
    }
}

/// Returns `None` if the server has logged nothing, or its data directory cannot be inspected.
async fn exit_signature(ctx: &Context, exit: &UnexpectedExit) -> Option<ExitSignature> {
    // The first line only says that the process has exited.
    let (_, logged) = exit.error.split_once('\n')?;
    let mut error = systems::log_excerpt::cause(logged);
    error.retain(|letter| !letter.is_ascii_digit());
    let node = ctx.node(&exit.node).ok()?;
    let data = systems::data_dir(node.as_ref());
    let data_bytes = timeout(STATE_TIMEOUT, node.bytes(&data)).await.ok()?.ok()?;
    Some(ExitSignature { error, data_bytes })
}

fn nanos(duration: Duration) -> u64 {
    duration.as_nanos() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fakes::FakeCluster;

    #[test]
    fn an_exit_that_is_noticed_late_does_not_move_the_time_of_its_start() {
        const MS: u64 = 1_000_000;
        let mut server = Supervised::default();
        for (pid, exit_ms) in [(1, 1_000), (2, 2_000), (3, 7_000)] {
            let node = NodeId::new("n2");
            let exit = UnexpectedExit {
                node: node.clone(),
                pid,
                time: exit_ms * MS,
                error: String::new(),
                with_host: false,
            };
            let process = Process {
                node,
                pid,
                started: 0,
            };
            server.record_exit(process, &exit, Duration::from_secs(5));
        }
        assert_eq!(server.crash_loop.exits.len(), 3);
        assert_eq!(server.crash_loop.last_start, 2_250 * MS);
    }

    #[tokio::test(start_paused = true)]
    async fn a_server_that_exits_at_every_start_is_restarted_with_backoff_and_journaled_once() {
        let cluster = FakeCluster::new(3);
        let directory = tempfile::tempdir().unwrap();
        let ctx = cluster.context(directory.path());
        let journal = FaultJournal::create(directory.path()).unwrap();
        let (supervisor, n2) = (Supervisor::default(), NodeId::new("n2"));
        let mut journaled = Vec::new();
        let mut poll = async |crashes: bool| {
            if crashes && ctx.running(&n2).await.unwrap().is_some() {
                cluster.crash("n2");
            }
            journaled.extend(supervisor.poll(&ctx, &journal, &|_| true).await.unwrap());
            tokio::time::sleep(Duration::from_millis(100)).await;
        };
        for _ in 0..600 {
            poll(true).await;
        }
        let crash_loop = supervisor.crash_loop(&n2, ctx.clock.now()).unwrap();
        assert!((15..25).contains(&crash_loop.exits.len()), "{crash_loop:?}");
        for _ in 0..70 {
            poll(false).await;
        }
        assert_eq!(supervisor.crash_loop(&n2, ctx.clock.now()), None);
        assert_eq!(journaled.len(), 1);
    }
}
