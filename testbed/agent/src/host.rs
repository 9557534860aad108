//! Executes the controller's requests on this machine, and tracks the changes that must be undone.

use crate::firewall::Firewall;
use crate::rules::{self, Direction};
use crate::shapes::{self, Shaper};
use crate::tools::{self, PendingCommand};
use crate::{clock, facts, journal::Journal};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use testbed::process::{self, LaunchContext, Spawner};
use testbed::process::{device_writes::WriteCounters, usage};
use testbed::remote::Probes;
use testbed::remote::disk::AgentDisk;
use testbed::remote::protocol::{AgentCommand, AgentResponse, Links, MAX_READ_BYTES, Peers, Start};
use testbed::{Error, Process, Program, Result, Signal, files};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

/// Maximum time to wait for killed processes to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Host {
    dir: PathBuf,
    spawner: Spawner,
    disk: Arc<AgentDisk>,
    journal: Journal,
    links: Mutex<Option<Network>>,
    /// Started processes by [`Start::key`], which makes a retried request idempotent.
    started: Mutex<BTreeMap<u64, Process>>,
}

/// The network state that [`AgentCommand::Join`] sets up.
struct Network {
    links: Links,
    shapes: Arc<Shaper>,
    /// `None` only while the probe socket is being replaced.
    probes: Option<Probes>,
    lock: Option<rules::Lock>,
    rules: Arc<Rules>,
    /// The task that maintains the firewall.
    firewall: JoinSet<()>,
}

impl Host {
    /// Creates a host that works in the run directory `dir`. Must be called before this process starts any thread.
    pub fn new(dir: PathBuf) -> Result<Self> {
        Ok(Self {
            disk: Arc::new(AgentDisk::prepare()),
            spawner: Spawner::with_orphan_cleanup()?,
            journal: Journal::open(&dir)?,
            dir,
            links: Mutex::default(),
            started: Mutex::default(),
        })
    }

    pub async fn execute(&self, command: AgentCommand) -> Result<AgentResponse> {
        match command {
            AgentCommand::Hello { .. } => {
                let (dir, is_first) = (self.dir.clone(), self.journal.is_new);
                blocking(move || Ok(AgentResponse::Hello(facts::collect(&dir, is_first)?))).await
            }
            // The daemon handles this request itself.
            AgentCommand::Controllers => Ok(AgentResponse::Number(0)),
            AgentCommand::Clock => Ok(AgentResponse::Clock(facts::clocks())),
            AgentCommand::SetClock { ahead_ms } => {
                let dir = self.dir.clone();
                run_blocking_command(move || clock::set(&dir, ahead_ms)).await
            }
            AgentCommand::Boot => Ok(AgentResponse::Boot(process::boot())),
            AgentCommand::Reboot { boot } => {
                if boot == process::boot() {
                    std::thread::spawn(reset);
                }
                Ok(AgentResponse::Done)
            }
            AgentCommand::Spawn(start) => self.spawn(start).await,
            AgentCommand::Signal { process, signal } => {
                self.spawner.signal(&process, signal)?;
                Ok(AgentResponse::Done)
            }
            AgentCommand::State { process } => Ok(AgentResponse::State(process::state(&process))),
            AgentCommand::AwaitState {
                process,
                state,
                limit,
            } => {
                process::await_state(&process, state, limit).await?;
                Ok(AgentResponse::Done)
            }
            AgentCommand::Resident { process } => {
                Ok(AgentResponse::Number(files::resident(&process)))
            }
            AgentCommand::CpuTime { process } => {
                let cpu_duration = process::stat::cpu_time(&process)?;
                Ok(AgentResponse::Number(cpu_duration.as_nanos() as u64))
            }
            AgentCommand::Memory { server } => {
                blocking(move || Ok(AgentResponse::Number(usage::memory(&server)))).await
            }
            AgentCommand::Activity { server } => {
                blocking(move || Ok(AgentResponse::Activity(usage::Activity::read(&server)))).await
            }
            AgentCommand::WriteCounters { server, directory } => {
                blocking(move || {
                    Ok(AgentResponse::WriteCounters(WriteCounters::read(
                        &server, &directory,
                    )))
                })
                .await
            }
            AgentCommand::Write { path, bytes } => {
                let bytes = BASE64_STANDARD.decode(bytes);
                let bytes = bytes.map_err(|error| Error::Failed(error.to_string()))?;
                run_blocking_command(move || files::write_synced(&path, &bytes)).await
            }
            AgentCommand::CreateDir { path } => {
                run_blocking_command(move || files::create_dir(&path)).await
            }
            AgentCommand::PreparePageCache { path, cache } => {
                run_blocking_command(move || cache.prepare(&path)).await
            }
            AgentCommand::RemoveDir { path } => {
                run_blocking_command(move || files::remove_dir(&path)).await
            }
            AgentCommand::Read {
                path,
                offset,
                max_bytes,
            } => {
                blocking(move || {
                    let bytes = files::read(&path, offset, max_bytes.min(MAX_READ_BYTES))?;
                    Ok(AgentResponse::Bytes(BASE64_STANDARD.encode(bytes)))
                })
                .await
            }
            AgentCommand::Bytes { path } => {
                blocking(move || Ok(AgentResponse::Number(files::bytes(&path)?))).await
            }
            AgentCommand::Disk {
                directory,
                key,
                command,
            } => {
                let disk = self.disk.clone();
                blocking(move || {
                    disk.execute(directory, key, command)
                        .map(AgentResponse::Disk)
                })
                .await
            }
            AgentCommand::HasDisks => match &self.disk.obstacle {
                None => Ok(AgentResponse::Done),
                Some(why) => Err(Error::Unsupported(why.clone())),
            },
            AgentCommand::Join(links) => self.join(links).await,
            AgentCommand::Cut(peers) => self.change(&peers, rules::cut).await,
            AgentCommand::Restore(peers) => self.change(&peers, rules::unblock).await,
            AgentCommand::Shape { peer, quality } => {
                let links = self.links.lock().await;
                let shapes = network(&links)?.shapes.clone();
                run_blocking_command(move || shapes.set(&peer, quality)).await
            }
            AgentCommand::HealLinks => {
                // Hold the lock throughout, so that no link is blocked in the meantime.
                let links = self.links.lock().await;
                if let Some(network) = links.as_ref() {
                    network.rules.change(rules::unblock_all()).await?;
                }
                run_blocking_command(shapes::heal).await
            }
            AgentCommand::Counters => self.counters().await,
            AgentCommand::Probe { peer, to, token } => {
                let links = self.links.lock().await;
                probes(&links)?.send(&peer, to, token).await?;
                Ok(AgentResponse::Done)
            }
            AgentCommand::Arrived { token, limit } => {
                let pending_arrival = {
                    let links = self.links.lock().await;
                    probes(&links)?.arrival(token)
                };
                Ok(AgentResponse::Yes(pending_arrival.within(limit).await))
            }
            AgentCommand::Leave => {
                self.undo().await?;
                // Delete images and data before responding: it is slow, and the next run may start right after the
                // response.
                let entries = std::fs::read_dir(&self.dir).map_err(files::at(&self.dir))?;
                let mut dirs = entries
                    .flatten()
                    .map(|entry| entry.path())
                    .filter(|path| path.is_dir());
                run_blocking_command(move || dirs.try_for_each(|dir| files::remove_dir(&dir))).await
            }
        }
    }

    async fn spawn(&self, start: Start) -> Result<AgentResponse> {
        let mut started = self.started.lock().await;
        if let Some(process) = started.get(&start.key) {
            return Ok(AgentResponse::Process(process.clone()));
        }
        let context = LaunchContext::open(start.node, start.dir);
        let program = Program {
            path: start.path,
            args: start.args,
            env: start.env,
            log: start.log,
        };
        let process = self.spawner.spawn(&context, &program).await?;
        if let Err(error) = self.journal.started(&process) {
            // A process that is missing from the journal could not be cleaned up later.
            self.spawner.signal(&process, Signal::Kill)?;
            return Err(error);
        }
        started.insert(start.key, process.clone());
        Ok(AgentResponse::Process(process))
    }

    /// Sets up the links to the peers. A repeated request replaces them, since a reconnecting controller may have other
    /// peers.
    async fn join(&self, links: Links) -> Result<AgentResponse> {
        let mut network_guard = self.links.lock().await;
        // Close the previous socket first, because its port may be reused.
        if let Some(previous) = network_guard.as_mut() {
            previous.probes = None;
            previous.firewall.shutdown().await;
        }
        let rules_lock = match network_guard
            .as_mut()
            .and_then(|previous| previous.lock.take())
        {
            Some(lock) => lock,
            None => rules::hold()?,
        };
        let probes = Probes::open(links.own.clone(), &links.peers, links.port).await?;
        let port = probes.port();
        let rules = Arc::new(Rules::default());
        let its_links = links.clone();
        let firewall = blocking(move || Firewall::new(&its_links)).await?;
        // One transaction, so that the servers are never exposed.
        let script = rules::table(&links.peers, &links.spared) + &firewall.script();
        rules.change(script).await?;
        let mut task = JoinSet::new();
        task.spawn(firewall.maintain());
        *network_guard = Some(Network {
            shapes: Arc::new(Shaper::new(links.peers.clone(), links.spared.clone())),
            links,
            probes: Some(probes),
            lock: Some(rules_lock),
            rules,
            firewall: task,
        });
        Ok(AgentResponse::Port(port))
    }

    /// Changes the rules for all given peers in one atomic script.
    async fn change(
        &self,
        changed: &Peers,
        script: fn(Direction, &std::net::IpAddr) -> String,
    ) -> Result<AgentResponse> {
        let links = self.links.lock().await;
        let Network { links, rules, .. } = network(&links)?;
        let peers = &links.peers;
        let incoming = changed.from.iter().map(|peer| (Direction::In, peer));
        let outgoing = changed.to.iter().map(|peer| (Direction::Out, peer));
        let lines = incoming.chain(outgoing).map(|(direction, peer)| {
            let address = peers.get(peer);
            let unknown = || Error::Failed(format!("there is no link to {peer}"));
            Ok(script(direction, address.ok_or_else(unknown)?))
        });
        rules.change(lines.collect::<Result<String>>()?).await?;
        Ok(AgentResponse::Done)
    }

    async fn counters(&self) -> Result<AgentResponse> {
        let links = self.links.lock().await;
        let peers = &network(&links)?.links.peers;
        let listing = blocking(|| {
            let args = ["-j", "list", "counters", "table", "inet", "shakedown"];
            tools::run("nft", &args, "")
        })
        .await?;
        let counts = rules::parse_counters(&listing, peers)
            .map_err(|error| Error::Failed(format!("nft -j list counters: {error}")))?;
        let mut from = counts.from;
        let doubled = probes(&links).map(Probes::doubled).unwrap_or_default();
        for (peer, doubled) in doubled {
            from.entry(peer).or_default().doubled = doubled;
        }
        Ok(AgentResponse::Counters {
            from,
            to: counts.to,
        })
    }

    /// Kills all started processes and reverts the disks, the clock and the network. Idempotent.
    pub async fn undo(&self) -> Result<()> {
        self.disk.clear_fault();
        let kill_result = self.spawner.kill_all(EXIT_TIMEOUT).await;
        self.disk.unmount();
        let clock = clock::set(&self.dir, 0);
        let mut links = self.links.lock().await;
        if links.is_some() {
            run_blocking_command(|| {
                let rules = tools::run("nft", &["-f", "-"], &rules::delete_table());
                shapes::heal().and(rules.map(drop))
            })
            .await?;
            *links = None;
        }
        kill_result.and(clock)
    }
}

/// Reboots the machine without notifying any process. Data that the kernel has not written is lost. Data in a drive's
/// own cache survives, because the kernel flushes it during the reboot.
fn reset() {
    // Allow time for the response to be sent.
    std::thread::sleep(Duration::from_millis(50));
    let error = nix::sys::reboot::reboot(nix::sys::reboot::RebootMode::RB_AUTOBOOT);
    tracing::error!(?error, "cannot reboot the machine");
}

fn network(links: &Option<Network>) -> Result<&Network> {
    let unknown = || Error::Failed("the node has no links yet".into());
    links.as_ref().ok_or_else(unknown)
}

fn probes(links: &Option<Network>) -> Result<&Probes> {
    let not_ready = || Error::Failed("the node's links are still being set up".into());
    network(links)?.probes.as_ref().ok_or_else(not_ready)
}

/// An `nft` process that is started ahead of time, so that a rule change takes effect immediately.
#[derive(Default)]
struct Rules(parking_lot::Mutex<Option<PendingCommand>>);

impl Rules {
    async fn change(self: &Arc<Self>, script: String) -> Result<()> {
        let rules = self.clone();
        run_blocking_command(move || {
            let ready = rules.0.lock().take().map_or_else(Self::start, Ok)?;
            ready.finish(&script).map(drop)
        })
        .await?;
        // Start the next process in the background. If that fails, the next change retries and reports the error.
        let rules = self.clone();
        tokio::task::spawn_blocking(move || {
            let next = Self::start().ok();
            *rules.0.lock() = next;
        });
        Ok(())
    }

    fn start() -> Result<PendingCommand> {
        PendingCommand::start("nft", &["-f", "-"])
    }
}

async fn run_blocking_command(
    work: impl FnOnce() -> Result<()> + Send + 'static,
) -> Result<AgentResponse> {
    blocking(work).await.map(|()| AgentResponse::Done)
}

/// Runs blocking work outside of the async runtime's thread.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work)
        .await
        .unwrap_or_else(|error| Err(Error::Failed(format!("a background task failed: {error}"))))
}
