//! Manages the run directories under the base directory, and cleans up after runs on this host.
//!
//! The base directory has a [manifest](testbed::owned). Even there, only run directories with an agent's log and uploads with a
//! hash in their names are removed, so whatever a user adds stays.

use crate::{clock, daemon, journal, rules, shapes, tools};
use anyhow::{Context, Result, anyhow, bail};
use nix::fcntl::{Flock, FlockArg};
use nix::sys::socket::getsockopt;
use nix::sys::socket::sockopt::PeerCredentials;
use serde::Serialize;
use std::fs::{self, DirBuilder, File};
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use testbed::owned::{OwnedDir, Purpose};
use testbed::process::{self, stat};
use testbed::remote::protocol::{AgentCommand, AgentResponse, Reply, Request};
use testbed::{NodeId, Process, ProcessState};

/// The agent's log. It is the first file in every run directory.
pub const LOG: &str = "agent.log";

/// Maximum time to wait for an agent to shut down. This exceeds the agent's own timeouts.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum time to wait for an exiting agent to release the host lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the directory of a run under `base`. Fails unless `run` is a plain file name.
pub fn run_dir(base: &Path, run: &str) -> Result<PathBuf> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if run.is_empty() || run.starts_with('.') || !run.chars().all(is_allowed) {
        bail!("--run {run}: the name may contain only letters, digits, - _ and .");
    }
    Ok(base.join("runs").join(run))
}

/// Takes the host lock, waiting briefly for an agent that is shutting down. Only one run may use a host, because the
/// firewall rules and the load of two runs would interfere.
pub fn hold(base: &Path, run: &str) -> Result<Flock<File>> {
    let path = base.join("lock");
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        let file = File::options()
            .create(true)
            .append(true)
            .read(true)
            .open(&path)
            .with_context(|| path.display().to_string())?;
        if let Ok(lock) = Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            // The previous holder may have removed the file after it was opened here. A lock on it would protect
            // nothing.
            let locked_inode = lock.metadata()?.ino();
            if fs::metadata(&path).is_ok_and(|on_disk| on_disk.ino() == locked_inode) {
                fs::write(&path, run)?;
                return Ok(lock);
            }
        } else if Instant::now() >= deadline {
            let other = fs::read_to_string(&path).unwrap_or_default();
            bail!("run {other} is using this host; stop it, or run: shakedown heal --env ssh")
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Like [`hold`], but creates `base`, which may not exist yet or may be removed by the exiting agent.
pub fn create_and_lock_host(base: &Path, run: &str) -> Result<Flock<File>> {
    let path = || base.display().to_string();
    if let Some(name) = OwnedDir::obstacle(base, Purpose::Host).with_context(path)? {
        bail!(
            "{} contains `{name}`, which shakedown has not created",
            path()
        );
    }
    loop {
        let created = OwnedDir::create(base, Purpose::Host).with_context(path);
        match created.and_then(|_| hold(base, run)) {
            Err(error) if is_not_found(&error) => {}
            held => return held,
        }
    }
}

/// Creates a directory and its parents, accessible only to their owner.
pub fn create_private_dir(dir: &Path) -> Result<()> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.with_context(|| dir.display().to_string())
}

fn is_not_found(error: &anyhow::Error) -> bool {
    let io = error.downcast_ref::<std::io::Error>();
    io.is_some_and(|error| error.kind() == ErrorKind::NotFound)
}

/// Removes a run directory and the rest of `base`, except for the programs if `keep_programs` is set. The caller must
/// hold the host lock.
pub fn remove(base: &Path, dir: &Path, keep_programs: bool) -> Result<()> {
    fs::remove_dir_all(dir).with_context(|| dir.display().to_string())?;
    remove_base(base, keep_programs)
}

/// Removes the abandoned directories of other runs. The caller must hold the host lock.
pub fn remove_others(base: &Path, dir: &Path) -> Result<()> {
    for other in entries(&base.join("runs"))? {
        if other != dir && is_run_dir(&other) {
            fs::remove_dir_all(&other).with_context(|| other.display().to_string())?;
        }
    }
    Ok(())
}

/// Removes `base` after the last run. This may delete the running executable, which is harmless.
fn remove_base(base: &Path, keep_programs: bool) -> Result<()> {
    let programs = base.join("bin");
    if !keep_programs {
        for upload in entries(&programs)?.iter().filter(|path| is_upload(path)) {
            testbed::tree::remove(upload).with_context(|| upload.display().to_string())?;
        }
        let _ = fs::remove_dir(programs);
    }
    remove_empty(base);
    Ok(())
}

/// Returns whether a name begins with the 16 digits of a content hash, as that of each uploaded program and tree does.
fn is_upload(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let (hash, _) = name.split_once('-').unwrap_or_default();
    hash.len() == 16 && hash.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// Removes the lock file, and releases `base` if nothing else is left there. The caller must hold the host lock.
pub fn remove_empty(base: &Path) {
    let _ = fs::remove_dir(base.join("runs"));
    let _ = fs::remove_file(base.join("lock"));
    if let Ok(Some(owned)) = OwnedDir::open(base, Purpose::Host) {
        let _ = owned.release();
    }
}

/// The result of [`heal`].
#[derive(Default, Serialize)]
pub struct Healed {
    /// Runs whose agents were shut down or killed.
    pub agents: Vec<String>,
    /// Runs that were left alone because a controller is connected or their agent is starting.
    pub running: Vec<String>,
    /// One error message for each cleanup step that failed.
    pub failed: Vec<String>,
    /// Processes that had outlived their agent and were killed.
    pub ended: Vec<Process>,
    /// Runs whose directories were removed.
    pub removed: Vec<String>,
    /// Entries in the `runs` directory that no agent created.
    pub foreign: Vec<String>,
    pub rules: bool,
}

/// Cleans up after all runs on this host. A run with a connected controller is left alone, and so are the firewall
/// rules, which must belong to it.
pub fn heal(base: &Path, keep_programs: bool) -> Result<Healed> {
    let mut healed = Healed::default();
    if OwnedDir::obstacle(base, Purpose::Host)?.is_some() {
        healed.foreign.push(base.display().to_string());
        return Ok(healed);
    }
    let runs = base.join("runs");
    for dir in entries(&runs)? {
        let name = dir
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        if !is_run_dir(&dir) {
            healed.foreign.push(dir.display().to_string());
            continue;
        }
        match heal_run(base, &dir, &name, &mut healed) {
            Ok(()) => {}
            Err(error) => healed.failed.push(format!("{error:#}")),
        }
    }
    if !healed.running.is_empty() {
        return Ok(healed);
    }
    match remove_rules() {
        Ok(rules) => healed.rules = rules,
        Err(error) => healed.failed.push(format!("{error:#}")),
    }
    if !healed.failed.is_empty() {
        return Ok(healed);
    }
    remove_base(base, keep_programs)?;
    Ok(healed)
}

/// Lists a directory. Returns an empty list if it does not exist.
fn entries(dir: &Path) -> Result<Vec<PathBuf>> {
    let list = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        list => list.with_context(|| dir.display().to_string())?,
    };
    list.map(|entry| Ok(entry?.path())).collect()
}

/// Returns whether an agent created this directory, which its log shows. Symbolic links are never followed.
fn is_run_dir(dir: &Path) -> bool {
    let is_dir = fs::symlink_metadata(dir).is_ok_and(|found| found.is_dir());
    is_dir && dir.join(LOG).exists()
}

fn heal_run(base: &Path, dir: &Path, name: &str, healed: &mut Healed) -> Result<()> {
    let shut_down = Agent::connect(dir).map(|agent| agent.leave()).transpose()?;
    match shut_down {
        Some(true) => healed.agents.push(name.to_owned()),
        None if !is_starting(base, dir, name) => {}
        _ => {
            healed.running.push(name.to_owned());
            return Ok(());
        }
    }
    healed.ended.extend(journal::kill_remaining(dir)?);
    clock::set(dir, 0)?;
    // An agent that shut down on request has already removed it.
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(error).with_context(|| dir.display().to_string())
        }
        _ => {
            healed.removed.push(name.to_owned());
            Ok(())
        }
    }
}

/// Cleans up the servers, firewall rules and clock changes of agents that were killed. The caller must hold the host
/// lock, which guarantees that none of them is running.
pub fn undo(base: &Path) -> Result<()> {
    for dir in entries(&base.join("runs"))?
        .into_iter()
        .filter(|dir| is_run_dir(dir))
    {
        let socket = daemon::socket(&dir);
        clock::set(&dir, 0)?;
        if fs::exists(&socket)? {
            journal::kill_remaining(&dir)?;
            fs::remove_file(&socket)?;
        }
    }
    remove_rules().map(drop)
}

/// Removes the firewall rules and traffic shaping, and returns whether there were rules. Fails if a running agent owns
/// them.
fn remove_rules() -> Result<bool> {
    if !nix::unistd::geteuid().is_root() {
        return Ok(false);
    }
    let _lock = rules::hold()?;
    let table: Vec<&str> = rules::TABLE.split(' ').collect();
    let listed = tools::run("nft", &["list", "table", table[0], table[1]], "");
    let removed = match listed {
        Err(testbed::Error::Unsupported(_)) => Ok(false),
        // Delete the table even if the listing failed, since a missing table is not the only possible cause.
        listed => tools::run("nft", &["-f", "-"], &rules::delete_table()).map(|_| listed.is_ok()),
    };
    shapes::heal()?;
    Ok(removed?)
}

/// A connection to the agent of a run directory.
struct Agent {
    lines: BufReader<UnixStream>,
}

impl Agent {
    fn connect(dir: &Path) -> Option<Self> {
        let stream = UnixStream::connect(daemon::socket(dir)).ok()?;
        stream.set_read_timeout(Some(SHUTDOWN_TIMEOUT)).ok()?;
        Some(Self {
            lines: BufReader::new(stream),
        })
    }

    fn send_command(&mut self, command: AgentCommand) -> Result<AgentResponse> {
        let mut line = serde_json::to_vec(&Request { id: 0, command })?;
        line.push(b'\n');
        self.lines.get_mut().write_all(&line)?;
        let mut line = String::new();
        self.lines.read_line(&mut line)?;
        let reply: Reply =
            serde_json::from_str(&line).context("cannot parse the agent's response")?;
        reply
            .response
            .map_err(|refusal| anyhow!("the agent refused the request: {refusal:?}"))
    }

    /// Shuts the agent down and waits for it to exit, killing it if necessary. Returns false if a controller is
    /// connected to it.
    fn leave(mut self) -> Result<bool> {
        let pid = getsockopt(self.lines.get_ref(), PeerCredentials)?.pid();
        let agent = stat::identify(NodeId::new("agent"), pid).context("the agent has exited")?;
        let accepted = match self.send_command(AgentCommand::Controllers) {
            Ok(AgentResponse::Number(1..)) => return Ok(false),
            Ok(_) => self.send_command(AgentCommand::Leave).is_ok(),
            // It does not respond, or its response is malformed.
            Err(_) => false,
        };
        // It removes the uploaded programs last, after it has closed its socket.
        let is_gone = || stat::state(&agent) == ProcessState::Gone;
        if !(accepted && process::within(SHUTDOWN_TIMEOUT, POLL_INTERVAL, is_gone)) {
            process::terminate_foreign(&agent, Duration::ZERO)
                .with_context(|| format!("cannot kill the agent (pid {pid})"))?;
        }
        Ok(true)
    }
}

/// Returns whether the run holds the host lock although its agent was not reachable. If the lock is released soon, the
/// holder was the watcher cleaning up after a killed agent.
fn is_starting(base: &Path, dir: &Path, run: &str) -> bool {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    while holder(base).as_deref() == Some(run) {
        if Agent::connect(dir).is_some() || Instant::now() >= deadline {
            return true;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    false
}

/// Returns the run that holds the host lock, if any.
fn holder(base: &Path) -> Option<String> {
    let path = base.join("lock");
    let file = File::open(&path).ok()?;
    match Flock::lock(file, FlockArg::LockSharedNonblock) {
        Ok(_) => None,
        Err(_) => fs::read_to_string(&path).ok(),
    }
}
