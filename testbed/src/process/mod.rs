//! Programs on nodes: started, signalled, watched and reaped.
//!
//! A `Spawner` owns one long-lived thread that starts every program. The kernel ties "die with your
//! parent" to the parent *thread*, so a program started by a worker thread of a runtime would die when
//! that worker does; this thread lives exactly as long as the environment. A process is known by its id
//! and its start time; a signal goes to the process's whole group, and only while the kernel still holds
//! the id for us because we have not reaped it.
//!
//! What a server has detached from its group is signalled too (`family`), except by an order to end in an orderly way.
//! What it leaves behind when this process is killed is ended by `orphans`.
//!
//! Look next at [`stat`] (what `/proc` says), `output` (logs), `child` and `inherit` (what happens between fork and exec) and `foreign`
//! (what was started by another).

mod child;
mod confine;
mod family;
mod foreign;
mod inherit;
mod orphans;
pub(crate) mod output;
pub mod stat;
pub mod usage;

pub(crate) use confine::Confinement;
pub use foreign::end_foreign;
pub use inherit::close_files_on_exec;
pub use output::log_pipe;
pub use stat::boot;

use crate::files::{at, make_folder};
use crate::{Error, NodeId, Process, ProcessState, Program, Result, Signal};
use nix::errno::Errno;
use nix::sys::signal::{SIGCONT, SIGKILL, SIGSTOP, SIGTERM, killpg};
use nix::sys::wait::{Id, WaitPidFlag, waitid, waitpid};
use nix::unistd::Pid;
use orphans::Orphans;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, mpsc};
use std::thread;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How often a wait for a state looks at `/proc`.
const STATE_POLL: Duration = Duration::from_millis(2);

/// Starts programs and keeps account of those that live. Dropping it ends every one of them.
pub struct Spawner {
    jobs: Mutex<Option<mpsc::Sender<Job>>>,
    children: Arc<Children>,
    /// Absent where a namespace ends with this process, and all that is in it.
    orphans: Option<Orphans>,
}

/// Where a program is started: the folder it runs in and, in namespaces, what it is confined to.
pub struct Workplace {
    pub node: NodeId,
    pub dir: PathBuf,
    pub(crate) confinement: Option<Arc<Confinement>>,
}

struct Job {
    node: NodeId,
    command: Command,
    reply: oneshot::Sender<Result<Process>>,
}

/// The started programs that are not yet reaped. While an id is in here, the kernel can't give it to
/// another process: the reaper takes it out and reaps it under the same lock.
#[derive(Default)]
struct Children {
    live: Mutex<BTreeMap<i32, Process>>,
}

impl Workplace {
    /// This machine, as it is.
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
        let (jobs, queue) = mpsc::channel::<Job>();
        let children = Arc::new(Children::default());
        let account = children.clone();
        thread::Builder::new()
            .name("spawner".into())
            .spawn(move || {
                for mut job in queue {
                    let started = start(&mut job.command, job.node, &account);
                    // The caller may have given up; the child is in the account either way.
                    let _ = job.reply.send(started);
                }
            })
            .map_err(Error::io("start the thread that starts programs"))?;
        Ok(Self {
            jobs: Mutex::new(Some(jobs)),
            children,
            orphans: None,
        })
    }

    /// One whose programs leave nothing behind, though they run among others.
    pub fn among_others() -> Result<Self> {
        let mut spawner = Self::new()?;
        spawner.orphans = Some(Orphans::watch()?);
        Ok(spawner)
    }

    pub async fn spawn(&self, place: &Workplace, program: &Program) -> Result<Process> {
        let mut command = command(place, program)?;
        if let Some(orphans) = &self.orphans {
            orphans.mark(&mut command);
        }
        let (reply, started) = oneshot::channel();
        let job = Job {
            node: place.node.clone(),
            command,
            reply,
        };
        let ended = || Error::Failed(format!("{}: the environment has ended", place.node));
        let sender = lock(&self.jobs).clone().ok_or_else(ended)?;
        sender.send(job).map_err(|_| ended())?;
        started.await.map_err(|_| ended())?
    }

    /// Signals the process and all of its group; [`Error::Gone`] if it has ended.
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
            Signal::Stop => send(SIGSTOP).map(|()| family::signal_below(process, SIGSTOP)),
            Signal::Continue => send(SIGCONT).map(|()| family::signal_below(process, SIGCONT)),
            Signal::Kill => {
                // Those that are below it are found only as long as it lives.
                let below = match family::is_alone(process) {
                    true => Vec::new(),
                    false => family::freeze(process),
                };
                send(SIGKILL)?;
                match family::end(below).first() {
                    None => Ok(()),
                    Some(left) => Err(Error::Failed(format!(
                        "{}: process {}, which {} had started, is not gone after SIGKILL",
                        process.node, left.pid, process.pid
                    ))),
                }
            }
        }
    }

    /// Ends every program and waits until all are reaped. No program can be started afterwards.
    /// Idempotent.
    pub async fn end(&self, limit: Duration) -> Result<()> {
        // The kernel kills each program once the thread that started it ends, and what the program had detached would be
        // out of reach: the thread stays until all are gone.
        let _thread = lock(&self.jobs).take();
        let deadline = Instant::now() + limit;
        loop {
            let left = self.children.kill();
            if left.is_empty() {
                self.orphans.iter().for_each(Orphans::end);
                output::flush();
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(Error::Failed(format!(
                    "processes still alive {limit:?} after SIGKILL: {left:?}"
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
            if !family::is_alone(process) {
                family::end(family::freeze(process));
            }
            // A group that consists of a zombie alone can't be signalled; the reaper is on its way.
            let _ = killpg(Pid::from_raw(*pid), SIGKILL);
        }
        live.keys().copied().collect()
    }

    /// Blocks until the child has ended, ends what it left in its group, and reaps it.
    fn reap(&self, pid: Pid) {
        let ended = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
        while let Err(Errno::EINTR) = waitid(Id::Pid(pid), ended) {}
        let mut live = lock(&self.live);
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

/// Waits until the process is in `state`, as [`state()`] sees it, and returns when that was; an error after `limit`.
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

/// Whether something is so within a limit, at one of the looks that are so far apart. Blocks.
pub fn within(limit: Duration, pause: Duration, mut is_so: impl FnMut() -> bool) -> bool {
    let end = Instant::now() + limit;
    while !is_so() {
        if Instant::now() >= end {
            return false;
        }
        thread::sleep(pause);
    }
    true
}

fn command(place: &Workplace, program: &Program) -> Result<Command> {
    make_folder(&place.dir)?;
    // The program is started in another folder than this process is in.
    let path = std::path::absolute(&program.path).map_err(at(&program.path))?;
    let log = log_pipe(&program.log)?;
    let errors = log.try_clone().map_err(at(&program.log))?;
    let mut command = Command::new(path);
    command
        .args(&program.args)
        .current_dir(&place.dir)
        .stdin(Stdio::null())
        .stdout(log)
        .stderr(errors);
    command.env_remove(crate::STAGE_VARIABLE);
    command.envs(program.env.iter().map(|(name, value)| (name, value)));
    close_files_on_exec(&mut command);
    child::tie_to_parent(&mut command, place.confinement.clone());
    Ok(command)
}

/// Runs on the spawner's thread.
fn start(command: &mut Command, node: NodeId, children: &Arc<Children>) -> Result<Process> {
    let program = command.get_program().to_string_lossy().into_owned();
    let child = command
        .spawn()
        .map_err(Error::io(format!("{node}: start {program}")))?;
    let pid = child.id() as i32;
    // The child is not reaped yet, so its entry exists even if it has already ended.
    let unread = Error::io(format!("{node}: read /proc/{pid}/stat"));
    let process = stat::identify(node, pid).map_err(unread)?;
    lock(&children.live).insert(pid, process.clone());
    let account = children.clone();
    thread::Builder::new()
        .name(format!("reap-{pid}"))
        .spawn(move || account.reap(Pid::from_raw(pid)))
        .map_err(Error::io("start the thread that reaps a process"))?;
    Ok(process)
}

/// A panic while one of our locks was held leaves plain data behind: it stays usable.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex
        .lock()
        .unwrap_or_else(|poisoned| poisoned.into_inner())
}

#[deprecated(note = "it is called Workplace")]
pub type Place = Workplace;

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_program_that_ends_takes_what_it_started_along() {
        let folder = tempfile::tempdir().unwrap();
        let place = Workplace {
            node: NodeId::new("n1"),
            dir: folder.path().to_owned(),
            confinement: None,
        };
        let program = Program {
            path: "/bin/sh".into(),
            args: ["-c", "sleep 60 & echo $!"].map(String::from).into(),
            env: Vec::new(),
            log: folder.path().join("sh.log"),
        };
        let spawner = Spawner::new().unwrap();
        let shell = spawner.spawn(&place, &program).await.unwrap();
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
            assert!(Instant::now() < deadline, "{sleeper} lives on");
            tokio::time::sleep(STATE_POLL).await;
        }
        spawner.end(limit).await.unwrap();
        assert!(spawner.spawn(&place, &program).await.is_err());
    }
}
