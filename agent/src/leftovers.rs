//! Runs on this host, and what they left: found by the folder that is ours, and undone.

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
use testbed::process::{self, stat};
use testbed::remote::protocol::{AgentAnswer, Ask, Reply, Request};
use testbed::{NodeId, Process};

/// In the folder of a run, from its beginning.
pub const LOG: &str = "agent.log";

/// For an agent to end everything: longer than it takes at the most.
const LEAVE_LIMIT: Duration = Duration::from_secs(30);
/// For an agent that leaves to be gone.
const HOLD_LIMIT: Duration = Duration::from_secs(3);
const LOOK: Duration = Duration::from_millis(10);

/// The folder of a run below the base; its name must be a plain one.
pub fn run_folder(base: &Path, run: &str) -> Result<PathBuf> {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if run.is_empty() || run.starts_with('.') || !run.chars().all(plain) {
        bail!("--run {run}: letters, digits, - _ and . only");
    }
    Ok(base.join("runs").join(run))
}

/// One run has a host for itself: its rules and its load would meet those of another. An agent that is just leaving is
/// waited for.
pub fn hold(base: &Path, run: &str) -> Result<Flock<File>> {
    let path = base.join("lock");
    let end = Instant::now() + HOLD_LIMIT;
    loop {
        let file = File::options()
            .create(true)
            .append(true)
            .read(true)
            .open(&path)
            .with_context(|| path.display().to_string())?;
        if let Ok(lock) = Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            // Who left may have removed the file that we opened: then the lock is of nothing.
            let ours = lock.metadata()?.ino();
            if fs::metadata(&path).is_ok_and(|there| there.ino() == ours) {
                fs::write(&path, run)?;
                return Ok(lock);
            }
        } else if Instant::now() >= end {
            let other = fs::read_to_string(&path).unwrap_or_default();
            bail!("run {other} is on this host; end it, or: shakedown heal --env ssh")
        }
        std::thread::sleep(LOOK);
    }
}

/// The same, where the base may not be there yet, or go with the agent that is waited for.
pub fn hold_or_make(base: &Path, run: &str) -> Result<Flock<File>> {
    loop {
        make_private(base)?;
        match hold(base, run) {
            Err(error) if is_not_found(&error) => {}
            held => return held,
        }
    }
}

/// A folder for its owner alone, with those above it.
pub fn make_private(folder: &Path) -> Result<()> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    made.with_context(|| folder.display().to_string())
}

fn is_not_found(error: &anyhow::Error) -> bool {
    let io = error.downcast_ref::<std::io::Error>();
    io.is_some_and(|error| error.kind() == ErrorKind::NotFound)
}

/// Removes a run's folder, and all that is left of the base, besides the programs if they are to stay. While the lock is
/// held.
pub fn remove(base: &Path, dir: &Path, keep_programs: bool) -> Result<()> {
    fs::remove_dir_all(dir).with_context(|| dir.display().to_string())?;
    remove_base(base, keep_programs)
}

/// Removes the folders of other runs, to which nobody came back. While the lock is held.
pub fn remove_others(base: &Path, dir: &Path) -> Result<()> {
    for other in entries(&base.join("runs"))? {
        if other != dir && is_ours(&other) {
            fs::remove_dir_all(&other).with_context(|| other.display().to_string())?;
        }
    }
    Ok(())
}

/// After the last run. This program may be among those that go: it runs on without its file.
fn remove_base(base: &Path, keep_programs: bool) -> Result<()> {
    let programs = base.join("bin");
    if !keep_programs && programs.exists() {
        fs::remove_dir_all(&programs).with_context(|| programs.display().to_string())?;
    }
    remove_empty(base);
    Ok(())
}

/// Removes the base and its folder of runs where nothing is in them. While the lock is held.
pub fn remove_empty(base: &Path) {
    let _ = fs::remove_dir(base.join("runs"));
    let _ = fs::remove_file(base.join("lock"));
    let _ = fs::remove_dir(base);
}

/// What was found and undone.
#[derive(Default, Serialize)]
pub struct Healed {
    /// Runs whose agents were told to leave, or ended where they did not.
    pub agents: Vec<String>,
    /// Runs whose controllers are connected, or whose agents are just starting: they go on, and were left alone.
    pub running: Vec<String>,
    /// What could not be undone, one sentence each.
    pub failed: Vec<String>,
    /// Processes that had outlived theirs.
    pub ended: Vec<Process>,
    /// Folders of runs that were removed.
    pub removed: Vec<String>,
    /// What lies among them and is none of ours.
    pub foreign: Vec<String>,
    pub rules: bool,
}

/// Undoes all that runs have left on this host. Those whose controllers are connected are left alone, with the rules,
/// which can only be theirs.
pub fn heal(base: &Path, keep_programs: bool) -> Result<Healed> {
    let mut healed = Healed::default();
    let runs = base.join("runs");
    for dir in entries(&runs)? {
        let name = dir
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        if !is_ours(&dir) {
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
    match no_rules() {
        Ok(rules) => healed.rules = rules,
        Err(error) => healed.failed.push(format!("{error:#}")),
    }
    if !healed.failed.is_empty() {
        return Ok(healed);
    }
    remove_base(base, keep_programs)?;
    Ok(healed)
}

/// What is in a folder; nothing if it is not there.
fn entries(folder: &Path) -> Result<Vec<PathBuf>> {
    let list = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        list => list.with_context(|| folder.display().to_string())?,
    };
    list.map(|entry| Ok(entry?.path())).collect()
}

/// A folder that an agent has made begins with its log. Links are never followed.
fn is_ours(dir: &Path) -> bool {
    let is_folder = fs::symlink_metadata(dir).is_ok_and(|found| found.is_dir());
    is_folder && dir.join(LOG).exists()
}

fn heal_run(base: &Path, dir: &Path, name: &str, healed: &mut Healed) -> Result<()> {
    let left = Agent::of(dir).map(|agent| agent.leave(dir)).transpose()?;
    match left {
        Some(true) => healed.agents.push(name.to_owned()),
        None if !is_starting(base, dir, name) => {}
        _ => {
            healed.running.push(name.to_owned());
            return Ok(());
        }
    }
    healed.ended.extend(journal::end_left(dir)?);
    clock::set(dir, 0)?;
    // An agent that was told to leave has removed it itself.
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

/// Undoes what earlier agents have left, if they were killed: servers, rules, clocks. While the lock is
/// held, so that none of them lives.
pub fn undo(base: &Path) -> Result<()> {
    for dir in entries(&base.join("runs"))? {
        let socket = daemon::socket(&dir);
        clock::set(&dir, 0)?;
        if fs::exists(&socket)? {
            journal::end_left(&dir)?;
            fs::remove_file(&socket)?;
        }
    }
    no_rules().map(drop)
}

/// Removes what slows and cuts links. Whether there were rules of ours; none are removed that an agent holds.
fn no_rules() -> Result<bool> {
    if !nix::unistd::geteuid().is_root() {
        return Ok(false);
    }
    let _lock = rules::hold()?;
    let table: Vec<&str> = rules::TABLE.split(' ').collect();
    let listed = tools::run("nft", &["list", "table", table[0], table[1]], "");
    let removed = match listed {
        Err(testbed::Error::Unsupported(_)) => Ok(false),
        // Whatever the listing said: it may have failed for another reason than that there is none.
        listed => tools::run("nft", &["-f", "-"], &rules::no_table()).map(|_| listed.is_ok()),
    };
    shapes::heal()?;
    Ok(removed?)
}

/// A conversation with the agent of a folder.
struct Agent {
    lines: BufReader<UnixStream>,
}

impl Agent {
    fn of(dir: &Path) -> Option<Self> {
        let stream = UnixStream::connect(daemon::socket(dir)).ok()?;
        stream.set_read_timeout(Some(LEAVE_LIMIT)).ok()?;
        Some(Self {
            lines: BufReader::new(stream),
        })
    }

    fn ask(&mut self, ask: Ask) -> Result<AgentAnswer> {
        let mut line = serde_json::to_vec(&Request { id: 0, ask })?;
        line.push(b'\n');
        self.lines.get_mut().write_all(&line)?;
        let mut line = String::new();
        self.lines.read_line(&mut line)?;
        let reply: Reply = serde_json::from_str(&line).context("the agent's answer")?;
        reply
            .answer
            .map_err(|refusal| anyhow!("the agent refuses: {refusal:?}"))
    }

    /// Waits until it is gone; false if a controller has it. One that does not leave is ended.
    fn leave(mut self, dir: &Path) -> Result<bool> {
        let pid = getsockopt(self.lines.get_ref(), PeerCredentials)?.pid();
        let agent = stat::identify(NodeId::new("agent"), pid).context("the agent has ended")?;
        let agrees = match self.ask(Ask::Controllers) {
            Ok(AgentAnswer::Number(1..)) => return Ok(false),
            Ok(_) => self.ask(Ask::Leave).is_ok(),
            // It says nothing any more, or nothing that can be understood.
            Err(_) => false,
        };
        let is_gone = || UnixStream::connect(daemon::socket(dir)).is_err();
        if !(agrees && process::within(LEAVE_LIMIT, LOOK, is_gone)) {
            process::end_foreign(&agent, Duration::ZERO)
                .with_context(|| format!("the agent, process {pid}"))?;
        }
        Ok(true)
    }
}

/// Whether the run has the host though no agent of it can be spoken to yet. An agent was killed, and its watcher undoes what
/// it did, if the host becomes free soon.
fn is_starting(base: &Path, dir: &Path, run: &str) -> bool {
    let end = Instant::now() + HOLD_LIMIT;
    while holder(base).as_deref() == Some(run) {
        if Agent::of(dir).is_some() || Instant::now() >= end {
            return true;
        }
        std::thread::sleep(LOOK);
    }
    false
}

/// The run that has the lock, if one has it.
fn holder(base: &Path) -> Option<String> {
    let path = base.join("lock");
    let file = File::open(&path).ok()?;
    match Flock::lock(file, FlockArg::LockSharedNonblock) {
        Ok(_) => None,
        Err(_) => fs::read_to_string(&path).ok(),
    }
}
