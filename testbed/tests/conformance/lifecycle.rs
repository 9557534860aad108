//! Tests of the processes around an environment: nothing outlives the controller, signals and exit codes are forwarded,
//! and files belong to the user.

use crate::cases::CaseResult;
use crate::suite::Suite;
use crate::{User, programs};
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use testbed::Node;
use testbed::disk::DiskFault;
use tokio::signal::unix::{SignalKind, signal};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Exit code of the controller that waits for SIGTERM.
const TERMINATED: i32 = 7;

pub fn every_case(suite: &mut Suite, environment: &str, user: &User) {
    suite.run("a_killed_controller_leaves_nothing_at_any_moment", || {
        killed_at_any_moment(environment, user)
    });
    suite.run(
        "a_signal_reaches_the_controller_once_and_its_exit_code_comes_back",
        || signalled(environment, user),
    );
    suite.run(
        "a_controller_that_crashes_leaves_no_process_and_is_reported",
        || aborted(environment, user),
    );
    suite.run("files_belong_to_the_user_who_started_the_run", || {
        files(environment, user)
    });
    // Only the invoking user's access to FUSE is known.
    if environment == "netns" && user.id.is_none() {
        match testbed::disk::unavailable() {
            Some(reason) => crate::tools::report_skipped("netns", &reason),
            None => suite.run(
                "a_controller_that_waits_for_its_own_disk_can_be_killed",
                || killed_on_own_disk(user),
            ),
        }
    }
}

/// Acts as a controller: starts a program on every node, then aborts, blocks on a simulated disk or waits for SIGTERM
/// according to `behaviour`.
pub fn controller(environment: &str, directory: &Path, behaviour: &str) -> CaseResult {
    crate::runtime().block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        let env = testbed::open(environment, crate::NODES, directory).await?;
        for node in env.nodes() {
            programs::start(&**node, programs::echo(&**node, 7100)).await?;
        }
        if behaviour == "block" {
            block_on_disk(&*env.nodes()[0], directory).await?;
        }
        println!("ready");
        if behaviour == "abort" {
            std::process::abort();
        }
        terminate.recv().await;
        println!("terminated");
        // A duplicate of the signal would arrive within this time.
        match tokio::time::timeout(Duration::from_millis(300), terminate.recv()).await {
            Ok(_) => Err("the signal came twice".into()),
            Err(_) => std::process::exit(TERMINATED),
        }
    })
}

/// Starts a write to a disk that holds its sync, and returns when the disk has received the sync.
async fn block_on_disk(node: &dyn Node, directory: &Path) -> CaseResult {
    let data = directory.join("data");
    node.create_dir(&data).await?;
    node.mount_disk(&data).await?;
    let disk = node.disk().ok_or("no disk")?;
    disk.set_fault(DiskFault::Slow(TIMEOUT * 10));
    std::thread::spawn(move || testbed::files::write_synced(&data.join("file"), b"text"));
    while disk.affected_requests() == 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

/// A controller in a process of its own.
struct Run {
    child: Child,
    directory: tempfile::TempDir,
}

impl Run {
    fn start(environment: &str, user: &User, behaviour: &str) -> std::io::Result<Self> {
        let directory = user.directory();
        let child = user
            .subcommand(&["controller", environment])
            .arg(directory.path())
            .arg(behaviour)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        Ok(Self { child, directory })
    }

    fn await_ready(&mut self) -> CaseResult {
        let mut output = BufReader::new(self.child.stdout.as_mut().ok_or("no output")?);
        let mut line = String::new();
        output.read_line(&mut line)?;
        if line.trim() != "ready" {
            let mut errors = String::new();
            self.child
                .stderr
                .take()
                .ok_or("no output")?
                .read_to_string(&mut errors)?;
            return Err(format!("the controller printed {line:?}; {errors}").into());
        }
        Ok(())
    }

    /// Returns the network namespaces of this run's processes, other than the caller's.
    fn namespaces(&self) -> BTreeSet<PathBuf> {
        let own_namespace = std::fs::read_link("/proc/self/ns/net").unwrap_or_default();
        programs::processes_of(self.directory.path())
            .into_iter()
            .filter_map(|pid| std::fs::read_link(format!("/proc/{pid}/ns/net")).ok())
            .filter(|namespace| *namespace != own_namespace)
            .collect()
    }

    fn kill(&mut self) -> CaseResult {
        self.child.kill()?;
        self.exit()?;
        self.await_end()
    }

    /// Waits for the outermost process to exit, and returns its status.
    fn exit(&mut self) -> Result<ExitStatus, Box<dyn std::error::Error + Send + Sync>> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match self.child.try_wait()? {
                Some(status) => return Ok(status),
                None if Instant::now() > deadline => {
                    return Err("the controller did not exit".into());
                }
                None => std::thread::sleep(Duration::from_millis(5)),
            }
        }
    }

    /// Waits until no process of the run is left.
    fn await_end(&self) -> CaseResult {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let remaining = programs::processes_of(self.directory.path());
            if remaining.is_empty() {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(format!("processes {remaining:?} are left").into());
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn killed_at_any_moment(environment: &str, user: &User) -> CaseResult {
    let before = mounts_and_interfaces()?;
    for moment_ms in [0, 1, 3, 10, 20, 40, 80] {
        let mut run = Run::start(environment, user, "wait")?;
        std::thread::sleep(Duration::from_millis(moment_ms));
        run.kill()
            .map_err(|error| format!("killed after {moment_ms} ms: {error}"))?;
    }
    let mut run = Run::start(environment, user, "wait")?;
    run.await_ready()?;
    let namespaces = run.namespaces();
    if environment == "netns" && namespaces.len() < 4 {
        return Err(format!("three nodes and a controller in {namespaces:?}").into());
    }
    run.kill()?;
    // An exiting process leaves its namespaces last, and the kernel gives their numbers to those of other tests.
    let (mut remaining, deadline) = (namespaces, Instant::now() + TIMEOUT);
    while !remaining.is_empty() && Instant::now() < deadline {
        let in_use = namespaces_in_use();
        remaining.retain(|namespace| in_use.contains(namespace));
        std::thread::sleep(Duration::from_millis(5));
    }
    let after = mounts_and_interfaces()?;
    let added: Vec<_> = after.difference(&before).collect();
    match (remaining.is_empty(), added.is_empty()) {
        (true, true) => Ok(()),
        _ => Err(format!("left: namespaces {remaining:?}, mounts and interfaces {added:?}").into()),
    }
}

fn killed_on_own_disk(user: &User) -> CaseResult {
    let mut run = Run::start("netns", user, "block")?;
    run.await_ready()?;
    let mut processes = programs::processes_of(run.directory.path());
    run.kill()?;
    // A stuck process has no command line, because its main thread has exited.
    let threads = |pid: &i32| std::fs::read_dir(format!("/proc/{pid}/task")).map(Iterator::count);
    let deadline = Instant::now() + TIMEOUT;
    while !processes.is_empty() {
        if Instant::now() > deadline {
            return Err(format!("processes {processes:?} cannot exit").into());
        }
        processes.retain(|pid| threads(pid).is_ok_and(|count| count > 1));
        std::thread::sleep(Duration::from_millis(5));
    }
    Ok(())
}

fn signalled(environment: &str, user: &User) -> CaseResult {
    let mut run = Run::start(environment, user, "wait")?;
    run.await_ready()?;
    let outer = nix::unistd::Pid::from_raw(run.child.id() as i32);
    nix::sys::signal::kill(outer, nix::sys::signal::SIGTERM)?;
    let status = run.exit()?;
    run.await_end()?;
    match status.code() {
        Some(TERMINATED) => Ok(()),
        _ => Err(format!("exited with {status}").into()),
    }
}

fn aborted(environment: &str, user: &User) -> CaseResult {
    let mut run = Run::start(environment, user, "abort")?;
    run.await_ready()?;
    let status = run.exit()?;
    run.await_end()?;
    let mut errors = String::new();
    run.child
        .stderr
        .take()
        .ok_or("no output")?
        .read_to_string(&mut errors)?;
    if status.success() || (environment == "netns" && !errors.contains("SIGABRT")) {
        return Err(format!("exited with {status} and printed {errors:?}").into());
    }
    Ok(())
}

fn files(environment: &str, user: &User) -> CaseResult {
    let mut run = Run::start(environment, user, "wait")?;
    run.await_ready()?;
    run.kill()?;
    for file in ["n1", "n1/echo.log", "n3"] {
        let owner = std::fs::metadata(run.directory.path().join(file))?.uid();
        if owner != user.id() {
            return Err(format!("{file} belongs to user {owner}, not {}", user.id()).into());
        }
    }
    Ok(())
}

fn namespaces_in_use() -> BTreeSet<PathBuf> {
    std::fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| std::fs::read_link(entry.path().join("ns/net")).ok())
        .collect()
}

fn mounts_and_interfaces() -> std::io::Result<BTreeSet<String>> {
    let mounts = std::fs::read_to_string("/proc/self/mountinfo")?;
    let interfaces = std::fs::read_to_string("/proc/self/net/dev")?;
    let names = interfaces.lines().filter_map(|line| line.split_once(':'));
    Ok(mounts
        .lines()
        .map(String::from)
        .chain(names.map(|(name, _)| name.trim().to_owned()))
        .collect())
}
