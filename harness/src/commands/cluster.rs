//! `shakedown cluster`: a cluster that keeps running, kept by a process in the background.
//!
//! The keeper owns the environment, so the cluster ends with it, however it ends. It runs on loopback: there
//! the nodes can be reached from any shell. `up` starts the keeper and waits for the file in which it says
//! where the cluster is; `down` ends the keeper by the process id *and* start time in that file.

use crate::exit::{At as _, Failure, HARNESS, Result, VALID};
use crate::flags::Output;
use crate::run::{prepare, session};
use crate::spec::Spec;
use clap::{Args, Subcommand};
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::System;
use testbed::{Environment, NodeId, Process, ProcessState, process};

#[derive(Debug, Args)]
pub struct Cluster {
    #[command(subcommand)]
    pub action: ClusterAction,
}

#[derive(Debug, Subcommand)]
pub enum ClusterAction {
    /// Start a cluster in the background and wait until it serves
    Up(ClusterUp),
    /// Ask every server of the cluster for its status
    Status(ClusterRef),
    /// End the cluster; its data stay unless --wipe
    Down(ClusterDown),
}

#[derive(Debug, Args)]
pub struct ClusterUp {
    #[arg(long, default_value_t = 3)]
    pub nodes: usize,
    /// A setting of the system; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Program of the system; default: the strata that this program carries
    #[arg(long, value_name = "PATH", env = "STRATA_BIN")]
    pub binary: Option<PathBuf>,
    #[command(flatten)]
    pub place: ClusterRef,
}

#[derive(Debug, Args)]
pub struct ClusterDown {
    /// Remove the cluster's folder
    #[arg(long)]
    pub wipe: bool,
    #[command(flatten)]
    pub place: ClusterRef,
}

#[derive(Debug, Args)]
pub struct ClusterRef {
    /// Folder of the cluster
    #[arg(long, value_name = "DIR", default_value = "runs/cluster")]
    pub dir: PathBuf,
    #[command(flatten)]
    pub output: Output,
}

const READY: Duration = Duration::from_secs(30);
const GONE: Duration = Duration::from_secs(10);
const STATUS: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(50);
/// Tells the keeper which part it plays.
const KEEPER: &str = "SHAKEDOWN_CLUSTER_KEEPER";

/// `cluster.json`: where the cluster is and who keeps it.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Kept {
    keeper: Process,
    nodes: Vec<KeptNode>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct KeptNode {
    name: String,
    client: String,
}

pub fn run(args: &Cluster) -> Result<u8> {
    match &args.action {
        ClusterAction::Up(up) if std::env::var_os(KEEPER).is_some() => keep(up),
        ClusterAction::Up(up) => start(up),
        ClusterAction::Status(place) => status(place),
        ClusterAction::Down(down) => stop(down),
    }
}

fn file(dir: &Path) -> PathBuf {
    dir.join("cluster.json")
}

fn read(dir: &Path) -> Result<Option<Kept>> {
    let path = file(dir);
    let text = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        read => read.harness_at(&path)?,
    };
    let kept: Kept = serde_json::from_str(&text).harness_at(&path)?;
    Ok(Some(kept).filter(|kept| process::stat::state(&kept.keeper) != ProcessState::Gone))
}

fn start(up: &ClusterUp) -> Result<u8> {
    let dir = &up.place.dir;
    if let Some(kept) = read(dir)? {
        return Err(Failure::usage(format!(
            "{}: a cluster runs already, kept by process {}; end it with `shakedown cluster down`",
            dir.display(),
            kept.keeper.pid
        )));
    }
    system(up)?;
    std::fs::create_dir_all(dir).usage_at(dir)?;
    // What an earlier keeper left says nothing of this one.
    let _ = std::fs::remove_file(file(dir));
    let log = dir.join("keeper.log");
    let output = std::fs::File::create(&log).usage_at(&log)?;
    let mut keeper = Command::new(std::env::current_exe()?);
    keeper
        .args(std::env::args_os().skip(1))
        .env(KEEPER, "1")
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .process_group(0);
    // It outlives this command and the script around it: their files and locks are none of its business.
    process::close_files_on_exec(&mut keeper);
    let mut keeper = keeper.spawn()?;
    let end = Instant::now() + READY + GONE;
    loop {
        if let Some(kept) = read(dir)? {
            up.place.output.print(&kept, || print(&kept))?;
            return Ok(VALID);
        }
        if let Some(status) = keeper.try_wait()? {
            let words = std::fs::read_to_string(&log).unwrap_or_default();
            return Err(Failure::harness(format!(
                "the cluster did not start ({status}): {}",
                words.trim()
            )));
        }
        if Instant::now() > end {
            keeper.kill()?;
            return Err(Failure::harness(format!(
                "the cluster was not ready within {:?}; see {}",
                READY + GONE,
                log.display()
            )));
        }
        std::thread::sleep(POLL);
    }
}

fn system(up: &ClusterUp) -> Result<Arc<dyn System>> {
    let mut spec = Spec {
        nodes: up.nodes,
        nemesis: Vec::new(),
        ..Spec::default()
    };
    spec.set_all(&up.settings)?;
    spec.validate()?;
    Ok(prepare::check(spec, up.binary.clone())?.system)
}

/// The keeper: brings the cluster up, says where it is, and waits to be told to end.
fn keep(up: &ClusterUp) -> Result<u8> {
    let system = system(up)?;
    session::runtime()?.block_on(async {
        use tokio::signal::unix::{SignalKind, signal};
        let mut terminate = signal(SignalKind::terminate())?;
        let dir = up.place.dir.canonicalize()?;
        let environment = testbed::loopback::Loopback::new(up.nodes, &dir.join("nodes")).await?;
        let environment: Arc<dyn Environment> = environment;
        let journal = nemesis::ProcessJournal::create(&dir, None)?;
        system.setup(environment.clone()).await?;
        let servers = crate::run::servers::of(system.as_ref())?;
        for node in environment.nodes() {
            journal.started(&servers.start(node.id()).await?)?;
        }
        system.ready(READY).await?;
        let nodes = environment.nodes().iter().map(|node| KeptNode {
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
        let kept = Kept {
            keeper,
            nodes: nodes.collect(),
        };
        results::folder::replace(&file(&dir), &serde_json::to_vec_pretty(&kept)?)?;
        terminate.recv().await;
        for node in environment.nodes() {
            // One that does not stop in time is ended with the environment.
            let _ = servers.processes().stop(node.id()).await;
        }
        environment.teardown().await?;
        std::fs::remove_file(file(&dir))?;
        Ok(VALID)
    })
}

fn running(dir: &Path) -> Result<Kept> {
    let none = "no cluster runs here; start one with `shakedown cluster up`";
    read(dir)?.ok_or(none).usage_at(dir)
}

fn status(place: &ClusterRef) -> Result<u8> {
    let kept = running(&place.dir)?;
    let asked = join_all(kept.nodes.iter().map(|node| ask(&node.client)));
    let lines = Vec::from_iter(kept.nodes.iter().zip(session::runtime()?.block_on(asked)));
    let list = lines.iter().map(|(KeptNode { name, client }, answer)| {
        let (field, told) = match answer {
            Ok(status) => ("status", status.clone()),
            Err(error) => ("error", error.to_string().into()),
        };
        serde_json::json!({"name": name, "client": client, field: told})
    });
    place.output.print(&Vec::from_iter(list), || {
        for (KeptNode { name, client }, answer) in &lines {
            let told = match answer {
                Ok(status) => format!(
                    "{} of term {}, applied {}, log from {}, checkpoint {}",
                    status["role"].as_str().unwrap_or("?"),
                    status["term"],
                    status["applied"],
                    status["first_index"],
                    status["checkpoint"]["index"],
                ),
                Err(error) => format!("no answer: {error}"),
            };
            super::say(format_args!("{name}  http://{client}  {told}"));
        }
    })?;
    Ok(match lines.iter().all(|(_, answer)| answer.is_ok()) {
        true => VALID,
        false => HARNESS,
    })
}

async fn ask(client: &str) -> reqwest::Result<serde_json::Value> {
    let http = reqwest::Client::builder()
        .no_proxy()
        .timeout(STATUS)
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
    let kept = running(dir)?;
    // Its servers die with it.
    process::end_foreign(&kept.keeper, GONE)?;
    if down.wipe {
        std::fs::remove_dir_all(dir)?;
    }
    let ended = serde_json::json!({"ended": kept.keeper.pid});
    down.place
        .output
        .print_line(&ended, || println!("the cluster has ended"))?;
    Ok(VALID)
}

fn print(kept: &Kept) {
    for node in &kept.nodes {
        println!("{}  http://{}", node.name, node.client);
    }
    if let Some(node) = kept.nodes.first() {
        println!(
            "\ntry: curl -d '{{\"op\":\"put\",\"key\":\"a\",\"value\":\"1\"}}' http://{}/v1/kv",
            node.client
        );
    }
}
