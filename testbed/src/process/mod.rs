//! Starts, signals, watches and reaps the programs on nodes.
//!
//! A `Spawner` owns one long-lived thread that starts every program. The kernel sends the parent-death signal when the
//! parent *thread* exits, so a program started by a runtime's worker thread would die with that worker. The spawner's
//! thread lives exactly as long as the environment. A process is identified by its pid and start time. A signal goes to
//! its whole process group, and only while the process has not been reaped, so that the pid cannot have been reused.
//!
//! Descendants that have left the group are signalled too (`family`), except with SIGTERM. `orphans` kills what servers
//! leave behind when this process is killed.
//!
//! See also [`stat`] (process state from `/proc`), `output` (logs), `exits` (exit codes), `child` and `inherit` (the setup between fork and
//! exec), `syncs` (the calls that simulated disks cannot see) and `foreign` (processes that another controller started).

pub mod cgroup;
mod child;
mod confine;
pub mod device_writes;
mod exits;
mod family;
mod foreign;
mod inherit;
mod orphans;
pub(crate) mod out_of_memory;
pub(crate) mod output;
mod seccomp;
pub mod stat;
mod syncs;
pub mod usage;

pub(crate) use child::detach_from_terminal;
pub(crate) use confine::Confinement;
pub use exits::exit_status;
pub use foreign::terminate_foreign;
pub use inherit::{close_files_on_exec, max_open_files, raise_file_limit};
pub use output::log_pipe;
pub use stat::boot;

use crate::files::{at, create_dir};
use crate::tracer::{self, Tracer};
use crate::{Error, NodeId, Process, ProcessState, Program, Result, Signal};
use nix::errno::Errno;
use nix::sys::signal::{SIGCONT, SIGKILL, SIGSTOP, SIGTERM, killpg};
use nix::sys::wait::{Id, WaitPidFlag, waitid, waitpid};
use nix::unistd::Pid;
use orphans::Orphans;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, mpsc};
use std::thread;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// Interval at which `/proc` is polled while waiting for a state.
const STATE_POLL: Duration = Duration::from_millis(2);
/// The time by which the kernel may delay a timer that it coalesces with others. Go's runtime sleeps for 20 µs at a time while any
/// request is in progress, and those wake-ups take a tenth of the CPU time of a lightly loaded server.
const COARSE_TIMER_SLACK: Duration = Duration::from_millis(1);

/// Starts programs and tracks the live ones. Dropping it kills them all.
pub struct Spawner {
    jobs: Mutex<Option<mpsc::Sender<Job>>>,
    children: Arc<Children>,
    coalesces_timers: AtomicBool,
    /// `None` if a pid namespace already guarantees cleanup when this process exits.
    orphans: Option<Orphans>,
}

/// Where a program is started: its working directory and, with namespaces, its confinement.
pub struct LaunchContext {
    pub node: NodeId,
    pub dir: PathBuf,
    pub(crate) confinement: Option<Arc<Confinement>>,
}

struct Job {
    node: NodeId,
    command: Command,
    tracer: Option<Arc<Tracer>>,
    reply: oneshot::Sender<Result<Unclaimed>>,
}

/// A started program on its way to the caller. It is killed if that was cancelled, since nobody else would know of it.
struct Unclaimed(Option<Process>, Arc<Children>);

impl Drop for Unclaimed {
    fn drop(&mut self) {
        let live = lock(&self.1.live);
        if let Some(process) = self.0.take_if(|own| live.get(&own.pid) == Some(own)) {
            let _ = killpg(Pid::from_raw(process.pid), SIGKILL);
        }
    }
}

/// The started programs that have not been reaped. The kernel cannot reuse a pid while it is in this map, because the
/// reaper removes and reaps it under the same lock.
#[derive(Default)]
struct Children {
    live: Mutex<BTreeMap<i32, Process>>,
}

impl LaunchContext {
    /// Creates a launch context on this machine, without confinement.
    pub fn open(node: NodeId, dir: PathBuf) -> Self {
        Self {
            node,
            dir,
            confinement: None,
        }
    }
}

impl Spawner {
    pub fn new() -> Result<Self> {
        out_of_memory::watch();
        let (jobs, queue) = mpsc::channel::<Job>();
        let children = Arc::new(Children::default());
        let registry = children.clone();
        let syncs = syncs::Interceptor::new(children.clone())
            .map_err(Error::io("start the thread that serves syncs"))?;
        thread::Builder::new()
            .name("spawner".into())
            .spawn(move || {
                syncs.install();
                for job in queue {
                    let _starting = syncs.starting(&job.node, job.command.get_current_dir());
                    let started = start(job.command, job.node, job.tracer, &registry);
                    let unclaimed = |process| Unclaimed(Some(process), registry.clone());
                    let _ = job.reply.send(started.map(unclaimed));
                }
            })
            .map_err(Error::io("start the thread that starts programs"))?;
        Ok(Self {
            jobs: Mutex::new(Some(jobs)),
            children,
            coalesces_timers: AtomicBool::new(false),
            orphans: None,
        })
    }

    /// Creates a spawner that cleans up after its programs without a pid namespace.
    pub fn with_orphan_cleanup() -> Result<Self> {
        let mut spawner = Self::new()?;
        spawner.orphans = Some(Orphans::watch()?);
        Ok(spawner)
    }

    /// Gives the programs that start from now on a coarse timer slack.
    pub fn coalesce_timers(&self) {
        self.coalesces_timers.store(true, Ordering::Relaxed);
    }

    pub async fn spawn(&self, context: &LaunchContext, program: &Program) -> Result<Process> {
        self.spawn_traced(context, program, None).await
    }

    pub async fn spawn_traced(
        &self,
        context: &LaunchContext,
        program: &Program,
        tracer: Option<Arc<Tracer>>,
    ) -> Result<Process> {
        let mut command = command(context, program)?;
        if let Some(orphans) = &self.orphans {
            orphans.mark(&mut command);
        }
        if self.coalesces_timers.load(Ordering::Relaxed) {
            child::set_timer_slack(&mut command, COARSE_TIMER_SLACK);
        }
        let (reply, started) = oneshot::channel();
        let job = Job {
            node: context.node.clone(),
            command,
            tracer,
            reply,
        };
        let ended = || {
            Error::Failed(format!(
                "{}: the environment has been torn down",
                context.node
            ))
        };
        let sender = lock(&self.jobs).clone().ok_or_else(ended)?;
        sender.send(job).map_err(|_| ended())?;
        let mut unclaimed = started.await.map_err(|_| ended())??;
        unclaimed.0.take().ok_or_else(ended)
    }

    /// Signals the process and its group. Returns [`Error::Gone`] if it has exited.
    pub fn signal(&self, process: &Process, signal: Signal) -> Result<()> {
        let live = lock(&self.children.live);
        if live.get(&process.pid) != Some(process) || stat::state(process) == ProcessState::Gone {
            output::flush();
            return Err(Error::Gone(process.clone()));
        }
        let group = Pid::from_raw(process.pid);
        let send = |signal| {
            let what = format!("{}: signal process {}", process.node, process.pid);
            killpg(group, signal).map_err(Error::system(what))
        };
        match signal {
            Signal::Terminate => send(SIGTERM),
            Signal::Stop => send(SIGSTOP).map(|()| family::signal_descendants(process, SIGSTOP)),
            Signal::Continue => {
                send(SIGCONT).map(|()| family::signal_descendants(process, SIGCONT))
            }
            Signal::Kill => {
                // Its descendants can only be found while it is alive.
                let descendants = if family::has_no_children(process) {
                    Vec::new()
                } else {
                    family::freeze(process)
                };
                send(SIGKILL)?;
                match family::end(descendants).first() {
                    None => Ok(()),
                    Some(remaining) => Err(Error::Failed(format!(
                        "{}: process {}, a descendant of {}, is still running after SIGKILL",
                        process.node, remaining.pid, process.pid
                    ))),
                }
            }
        }
    }

    /// Kills every program and waits until all are reaped. No program can be started afterwards. Idempotent.
    pub async fn kill_all(&self, limit: Duration) -> Result<()> {
        // Keep the thread until all programs are gone. When it exits, the kernel kills each program, after which their
        // detached descendants could not be found.
        let _thread = lock(&self.jobs).take();
        let deadline = Instant::now() + limit;
        loop {
            let remaining = self.children.kill();
            if remaining.is_empty() {
                self.orphans.iter().for_each(Orphans::end);
                output::flush();
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(Error::Failed(format!(
                    "processes still alive {limit:?} after SIGKILL: {remaining:?}"
                )));
            }
            tokio::time::sleep(STATE_POLL).await;
        }
    }
}

impl Drop for Spawner {
    fn drop(&mut self) {
        let _thread = lock(&self.jobs).take();
        self.children.kill();
        let all_reaped = || lock(&self.children.live).is_empty();
        within(Duration::from_secs(2), STATE_POLL, all_reaped);
        output::flush();
    }
}

impl Children {
    /// Sends SIGKILL to the group of every child and returns the ids of those not yet reaped.
    fn kill(&self) -> Vec<i32> {
        let live = lock(&self.live);
        for (pid, process) in live.iter() {
            if !family::has_no_children(process) {
                family::end(family::freeze(process));
            }
            // A group that contains only a zombie cannot be signalled. The reaper is about to remove it.
            let _ = killpg(Pid::from_raw(*pid), SIGKILL);
        }
        live.keys().copied().collect()
    }

    /// Blocks until the child exits, kills the rest of its group, and reaps it.
    fn reap(&self, pid: Pid) {
        let ended = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
        while let Err(Errno::EINTR) = waitid(Id::Pid(pid), ended) {}
        let mut live = lock(&self.live);
        if let (Some(process), Ok(status)) = (live.get(&pid.as_raw()), waitid(Id::Pid(pid), ended))
        {
            out_of_memory::record_exit(process, status);
        }
        live.get(&pid.as_raw()).into_iter().for_each(exits::record);
        let _ = killpg(pid, SIGKILL);
        while let Err(Errno::EINTR) = waitpid(pid, None) {}
        live.remove(&pid.as_raw());
    }
}

/// Returns the state of a process. If it is gone, its log is complete.
pub fn state(process: &Process) -> ProcessState {
    let state = stat::state(process);
    if state == ProcessState::Gone {
        output::flush();
    }
    state
}

/// Waits until [`state()`] returns `state`, and returns when that happened. Fails after `limit`.
pub async fn await_state(
    process: &Process,
    state: ProcessState,
    limit: Duration,
) -> Result<std::time::Instant> {
    let deadline = Instant::now() + limit;
    loop {
        let now = self::state(process);
        if now == state {
            return Ok(std::time::Instant::now());
        }
        if Instant::now() >= deadline {
            return Err(Error::Failed(format!(
                "{}: process {} is {now:?}, not {state:?}, after {limit:?}",
                process.node, process.pid
            )));
        }
        tokio::time::sleep(STATE_POLL).await;
    }
}

/// Checks `condition` every `pause`, and returns whether it became true within `limit`. Blocks.
pub fn within(limit: Duration, pause: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let end = Instant::now() + limit;
    while !condition() {
        if Instant::now() >= end {
            return false;
        }
        thread::sleep(pause);
    }
    true
}

fn command(context: &LaunchContext, program: &Program) -> Result<Command> {
    create_dir(&context.dir)?;
    // The program has a different working directory than this process.
    let path = std::path::absolute(&program.path).map_err(at(&program.path))?;
    let log = log_pipe(&program.log)?;
    let errors = log.try_clone().map_err(at(&program.log))?;
    let mut command = Command::new(path);
    command
        .args(&program.args)
        .current_dir(&context.dir)
        .stdin(Stdio::null())
        .stdout(log)
        .stderr(errors);
    command.env_remove(crate::STAGE_VARIABLE);
    if program.env.iter().any(|(name, _)| name == BUCKET_VARIABLE) {
        for (name, _) in
            std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"AWS_"))
        {
            command.env_remove(name);
        }
    }
    command.envs(program.env.iter().map(|(name, value)| (name, value)));
    close_files_on_exec(&mut command);
    child::tie_to_parent(&mut command, context.confinement.clone());
    Ok(command)
}

/// Names the bucket of a run. A program that gets it inherits no `AWS_*` variable, which could lead it to the user's own account.
pub const BUCKET_VARIABLE: &str = "SHAKEDOWN_BUCKET";

/// Starts a program and its reaper thread. Runs on the spawner's thread.
fn start(
    mut command: Command,
    node: NodeId,
    tracer: Option<Arc<Tracer>>,
    children: &Arc<Children>,
) -> Result<Process> {
    let program = command.get_program().to_string_lossy().into_owned();
    let session = tracer.map(|tracer| tracer::attach(&mut command, tracer));
    let session = session.transpose().map_err(Error::io("start the tracer"))?;
    inherit::restore_file_limit(&mut command);
    let child = command
        .spawn()
        .map_err(Error::io(format!("{node}: start {program}")))?;
    let pid = child.id() as i32;
    // The child has not been reaped, so its entry exists even if it has already exited.
    let read_error = Error::io(format!("{node}: read /proc/{pid}/stat"));
    let process = stat::identify(node, pid).map_err(read_error)?;
    lock(&children.live).insert(pid, process.clone());
    let registry = children.clone();
    thread::Builder::new()
        .name(format!("reap-{pid}"))
        .spawn(move || {
            // A wait of this thread would report the stops of a traced process too.
            let _ = session.map(thread::JoinHandle::join);
            registry.reap(Pid::from_raw(pid));
        })
        .map_err(Error::io("start the thread that reaps a process"))?;
    Ok(process)
}

/// Locks a mutex, ignoring poisoning. This crate's locks protect plain data that stays usable after a panic.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex
        .lock()
        .unwrap_or_else(|poisoned| poisoned.into_inner())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_start_that_is_cancelled_leaves_no_program_running() {
        let temp = tempfile::tempdir().unwrap();
        let context = LaunchContext::open(NodeId::new("n1"), temp.path().to_owned());
        let program = Program {
            path: "/bin/sh".into(),
            args: ["-c", "exec sleep 60"].map(String::from).into(),
            env: Vec::new(),
            log: temp.path().join("sh.log"),
        };
        let spawner = Spawner::new().unwrap();
        let polled_once = futures::FutureExt::now_or_never(spawner.spawn(&context, &program));
        // Programs start in order, so the first has been started by now.
        let mut expected = Vec::from_iter(polled_once.map(|started| started.unwrap().pid));
        expected.push(spawner.spawn(&context, &program).await.unwrap().pid);
        let is_settled = || lock(&spawner.children.live).keys().eq(&expected);
        assert!(within(Duration::from_secs(5), STATE_POLL, is_settled));
    }

    #[tokio::test]
    async fn the_children_of_a_program_are_killed_when_it_exits() {
        let temp = tempfile::tempdir().unwrap();
        let context = LaunchContext {
            node: NodeId::new("n1"),
            dir: temp.path().to_owned(),
            confinement: None,
        };
        let program = Program {
            path: "/bin/sh".into(),
            args: ["-c", "sleep 60 & echo $!"].map(String::from).into(),
            env: Vec::new(),
            log: temp.path().join("sh.log"),
        };
        let spawner = Spawner::new().unwrap();
        let shell = spawner.spawn(&context, &program).await.unwrap();
        let limit = Duration::from_secs(5);
        await_state(&shell, ProcessState::Gone, limit)
            .await
            .unwrap();
        let sleeper: i32 = std::fs::read_to_string(&program.log)
            .unwrap()
            .trim()
            .parse()
            .unwrap();
        let deadline = Instant::now() + limit;
        while stat::read(sleeper).is_ok_and(|stat| stat.state != 'Z') {
            assert!(Instant::now() < deadline, "{sleeper} is still running");
            tokio::time::sleep(STATE_POLL).await;
        }
        spawner.kill_all(limit).await.unwrap();
        assert!(spawner.spawn(&context, &program).await.is_err());
    }
}
