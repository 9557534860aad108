//! `shakedown cluster`: a long-running local cluster, owned by a background process called the keeper.
//!
//! The keeper owns the environment, so the servers stop whenever it exits. The cluster runs on loopback, where any
//! shell can reach it. `up` starts the keeper and waits for it to write `cluster.json`. `down` terminates the keeper,
//! which that file identifies by process id *and* start time.

use crate::cli::flags::Output;
use crate::exit::{At as _, Failure, HARNESS, Result, VALID};
use crate::run::{prepare, session};
use crate::spec::TestSpec;
use clap::{Args, Subcommand};
use futures::future::join_all;
use nemesis::PROCESSES_FILE;
use serde::{Deserialize, Serialize};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::System;
use testbed::owned::{self, OwnedDir, Purpose};
use testbed::{Environment, NodeId, Process, ProcessState, process};

#[derive(Debug, Args)]
pub struct Cluster {
    #[command(subcommand)]
    pub action: ClusterAction,
}

#[derive(Debug, Subcommand)]
pub enum ClusterAction {
    /// Start a cluster in the background and wait until it is ready
    Up(ClusterUp),
    /// Print the status of every server
    Status(ClusterRef),
    /// Stop the cluster; its data is kept unless --wipe is given
    Down(ClusterDown),
}

#[derive(Debug, Args)]
pub struct ClusterUp {
    #[arg(long, default_value_t = 3)]
    pub nodes: usize,
    /// A setting of the system; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Server program; default: the built-in strata
    #[arg(long, value_name = "PATH", env = "STRATA_BIN")]
    pub binary: Option<PathBuf>,
    #[command(flatten)]
    pub place: ClusterRef,
}

#[derive(Debug, Args)]
pub struct ClusterDown {
    /// Remove the cluster's data and logs
    #[arg(long)]
    pub wipe: bool,
    #[command(flatten)]
    pub place: ClusterRef,
}

#[derive(Debug, Args)]
pub struct ClusterRef {
    /// Directory of the cluster
    #[arg(long, value_name = "DIR", default_value = "runs/cluster")]
    pub dir: PathBuf,
    #[command(flatten)]
    pub output: Output,
}

const READY_TIMEOUT: Duration = Duration::from_secs(30);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Environment variable that makes `cluster up` run as the keeper.
const KEEPER_VARIABLE: &str = "SHAKEDOWN_CLUSTER_KEEPER";

/// Everything that a cluster creates in its directory.
const ENTRIES: [&str; 4] = ["cluster.json", "keeper.log", "nodes/", PROCESSES_FILE];

/// The contents of `cluster.json`: the keeper process and the nodes' client addresses.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct ClusterFile {
    keeper: Process,
    nodes: Vec<NodeAddress>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct NodeAddress {
    name: String,
    client: String,
}

pub fn run(args: &Cluster) -> Result<u8> {
    match &args.action {
        ClusterAction::Up(up) if std::env::var_os(KEEPER_VARIABLE).is_some() => run_keeper(up),
        ClusterAction::Up(up) => start(up),
        ClusterAction::Status(cluster) => status(cluster),
        ClusterAction::Down(down) => stop(down),
    }
}

fn file(dir: &Path) -> PathBuf {
    dir.join("cluster.json")
}

fn read(dir: &Path) -> Result<Option<ClusterFile>> {
    let path = file(dir);
    let text = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        read => read.harness_at(&path)?,
    };
    let cluster: ClusterFile = serde_json::from_str(&text).harness_at(&path)?;
    Ok(Some(cluster).filter(|cluster| process::stat::state(&cluster.keeper) != ProcessState::Gone))
}

/// Fails if the directory has other content than a cluster's. Returns whether it is that of an earlier release, which wrote no
/// manifest.
fn check_directory(dir: &Path) -> Result<bool> {
    let Some(obstacle) = OwnedDir::obstacle(dir, Purpose::Cluster).usage_at(dir)? else {
        return Ok(false);
    };
    let names = owned::names(dir).usage_at(dir)?;
    let is_known = |name: &String| {
        ENTRIES
            .iter()
            .any(|entry| entry.trim_end_matches('/') == name)
    };
    if names.contains("keeper.log") && names.contains(PROCESSES_FILE) && names.iter().all(is_known)
    {
        return Ok(true);
    }
    let name = names
        .iter()
        .find(|name| !is_known(name))
        .unwrap_or(&obstacle);
    Err(format!(
        "a cluster needs a directory of its own, but this one contains `{name}`"
    ))
    .usage_at(dir)
}

fn claim_directory(dir: &Path) -> Result<OwnedDir> {
    let lacks_manifest = check_directory(dir)?;
    let mut owned = OwnedDir::create(dir, Purpose::Cluster).usage_at(dir)?;
    if lacks_manifest {
        owned.adopt(&ENTRIES).usage_at(dir)?;
    }
    owned.reserve(&ENTRIES).usage_at(dir)?;
    Ok(owned)
}

fn start(up: &ClusterUp) -> Result<u8> {
    let dir = &up.place.dir;
    check_directory(dir)?;
    if let Some(cluster) = read(dir)? {
        return Err(Failure::usage(format!(
            "{}: a cluster is already running (process {}); stop it with `shakedown cluster down`",
            dir.display(),
            cluster.keeper.pid
        )));
    }
    system(up)?;
    claim_directory(dir)?;
    // A file left by an earlier keeper must not be mistaken for this one's.
    let _ = std::fs::remove_file(file(dir));
    let log = dir.join("keeper.log");
    let output = std::fs::File::create(&log).usage_at(&log)?;
    let mut keeper = Command::new(std::env::current_exe()?);
    keeper
        .args(std::env::args_os().skip(1))
        .env(KEEPER_VARIABLE, "1")
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .process_group(0);
    // The keeper outlives this command and any calling script, so it must not inherit their files and locks.
    process::close_files_on_exec(&mut keeper);
    let mut keeper = keeper.spawn()?;
    let end = Instant::now() + READY_TIMEOUT + STOP_TIMEOUT;
    loop {
        if let Some(cluster) = read(dir)? {
            up.place.output.print(&cluster, || print(&cluster))?;
            return Ok(VALID);
        }
        if let Some(status) = keeper.try_wait()? {
            let logged = std::fs::read_to_string(&log).unwrap_or_default();
            return Err(Failure::harness(format!(
                "the cluster did not start ({status}): {}",
                logged.trim()
            )));
        }
        if Instant::now() > end {
            keeper.kill()?;
            return Err(Failure::harness(format!(
                "the cluster was not ready within {:?}; see {}",
                READY_TIMEOUT + STOP_TIMEOUT,
                log.display()
            )));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn system(up: &ClusterUp) -> Result<Arc<dyn System>> {
    let mut spec = TestSpec {
        nodes: up.nodes,
        nemesis: Vec::new(),
        ..TestSpec::default()
    };
    spec.set_all(&up.settings)?;
    spec.validate()?;
    Ok(prepare::validate(spec, up.binary.clone())?.system)
}

/// Runs as the keeper: starts the cluster, writes `cluster.json`, and waits for SIGTERM.
fn run_keeper(up: &ClusterUp) -> Result<u8> {
    let system = system(up)?;
    session::runtime()?.block_on(async {
        use tokio::signal::unix::{SignalKind, signal};
        let mut terminate = signal(SignalKind::terminate())?;
        let dir = up.place.dir.canonicalize()?;
        let environment = testbed::loopback::Loopback::new(up.nodes, &dir.join("nodes")).await?;
        let environment: Arc<dyn Environment> = environment;
        let journal = nemesis::ProcessJournal::create(&dir, None)?;
        system.setup(environment.clone()).await?;
        let servers = crate::run::servers::require(system.as_ref())?;
        for node in environment.nodes() {
            journal.started(&servers.start(node.id()).await?)?;
        }
        system.ready(READY_TIMEOUT).await?;
        let nodes = environment.nodes().iter().map(|node| NodeAddress {
            name: node.id().to_string(),
            client: environment
                .client_addr(node.id(), systems::strata::CLIENT_PORT)
                .to_string(),
        });
        let pid = std::process::id() as i32;
        let started = process::stat::read(pid)?.started;
        let keeper = Process {
            node: NodeId::controller(),
            pid,
            started,
        };
        let cluster = ClusterFile {
            keeper,
            nodes: nodes.collect(),
        };
        results::run_dir::replace(&file(&dir), &serde_json::to_vec_pretty(&cluster)?)?;
        terminate.recv().await;
        for node in environment.nodes() {
            // A server that does not stop in time is killed by the teardown.
            let _ = servers.processes().stop(node.id()).await;
        }
        environment.teardown().await?;
        std::fs::remove_file(file(&dir))?;
        Ok(VALID)
    })
}

fn running(dir: &Path) -> Result<ClusterFile> {
    let none = "no cluster is running here; start one with `shakedown cluster up`";
    read(dir)?.ok_or(none).usage_at(dir)
}

fn status(cluster_ref: &ClusterRef) -> Result<u8> {
    let cluster = running(&cluster_ref.dir)?;
    let requests = join_all(cluster.nodes.iter().map(|node| fetch_status(&node.client)));
    let lines = Vec::from_iter(
        cluster
            .nodes
            .iter()
            .zip(session::runtime()?.block_on(requests)),
    );
    let list = lines
        .iter()
        .map(|(NodeAddress { name, client }, response)| {
            let (field, summary) = match response {
                Ok(status) => ("status", status.clone()),
                Err(error) => ("error", error.to_string().into()),
            };
            serde_json::json!({"name": name, "client": client, field: summary})
        });
    cluster_ref.output.print(&Vec::from_iter(list), || {
        for (NodeAddress { name, client }, response) in &lines {
            let summary = match response {
                Ok(status) => format!(
                    "{} of term {}, applied {}, log from {}, checkpoint {}",
                    status["role"].as_str().unwrap_or("?"),
                    status["term"],
                    status["applied"],
                    status["first_index"],
                    status["checkpoint"]["index"],
                ),
                Err(error) => format!("no response: {error}"),
            };
            super::print_escaped(format_args!("{name}  http://{client}  {summary}"));
        }
    })?;
    Ok(if lines.iter().all(|(_, response)| response.is_ok()) {
        VALID
    } else {
        HARNESS
    })
}

async fn fetch_status(client: &str) -> reqwest::Result<serde_json::Value> {
    let http = reqwest::Client::builder()
        .no_proxy()
        .timeout(STATUS_TIMEOUT)
        .build()?;
    http.get(format!("http://{client}/status"))
        .send()
        .await?
        .error_for_status()?
        .json()
        .await
}

fn stop(down: &ClusterDown) -> Result<u8> {
    let dir = &down.place.dir;
    let cluster = running(dir)?;
    // The servers exit with the keeper.
    process::terminate_foreign(&cluster.keeper, STOP_TIMEOUT)?;
    if down.wipe {
        let owned = claim_directory(dir)
            .map_err(|why| why.context("the cluster has stopped, but nothing was removed"))?;
        owned.release().harness_at(dir)?;
    }
    let ended = serde_json::json!({"ended": cluster.keeper.pid});
    down.place
        .output
        .print_line(&ended, || println!("the cluster has stopped"))?;
    Ok(VALID)
}

fn print(cluster: &ClusterFile) {
    for node in &cluster.nodes {
        println!("{}  http://{}", node.name, node.client);
    }
    if let Some(node) = cluster.nodes.first() {
        println!(
            "\ntry: curl -d '{{\"op\":\"put\",\"key\":\"a\",\"value\":\"1\"}}' http://{}/v1/kv",
            node.client
        );
    }
}
