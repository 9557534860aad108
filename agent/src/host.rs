//! What an agent can do on its machine, and what it has done that must be undone.

use crate::rules::{self, Way};
use crate::shapes::{self, Shapes};
use crate::tools::{self, Waiting};
use crate::{clock, facts, journal::Journal};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use testbed::process::{self, Spawner, Workplace};
use testbed::remote::Probes;
use testbed::remote::disk::{AgentDisk, DiskRequest};
use testbed::remote::protocol::{AgentAnswer, Ask, Links, Peers, READ_MOST, Start};
use testbed::{Error, Process, Program, Result, Signal, files};
use tokio::sync::Mutex;

/// For the kernel, to end what was killed.
const END_LIMIT: Duration = Duration::from_secs(10);

pub struct Host {
    dir: PathBuf,
    spawner: Spawner,
    disk: Arc<AgentDisk>,
    journal: Journal,
    links: Mutex<Option<Joined>>,
    /// By the keys of their starts.
    started: Mutex<BTreeMap<u64, Process>>,
}

/// Since the node has links to others.
struct Joined {
    links: Links,
    shapes: Arc<Shapes>,
    /// Gone only while new ones are made.
    probes: Option<Probes>,
    lock: Option<rules::Lock>,
    rules: Arc<Rules>,
}

impl Host {
    /// In the folder of a run. Before this process has threads.
    pub fn new(dir: PathBuf) -> Result<Self> {
        Ok(Self {
            disk: Arc::new(AgentDisk::prepare()),
            spawner: Spawner::among_others()?,
            journal: Journal::open(&dir)?,
            dir,
            links: Mutex::default(),
            started: Mutex::default(),
        })
    }

    pub async fn disk_request(&self, request: DiskRequest) -> Result<AgentAnswer> {
        let disk = self.disk.clone();
        blocking(move || disk.execute(request).map(AgentAnswer::Disk)).await
    }

    pub async fn answer(&self, ask: Ask) -> Result<AgentAnswer> {
        match ask {
            Ask::Hello { .. } => {
                let (dir, is_first) = (self.dir.clone(), self.journal.is_new);
                blocking(move || Ok(AgentAnswer::Hello(facts::of(&dir, is_first)?))).await
            }
            // The daemon's matter.
            Ask::Controllers => Ok(AgentAnswer::Number(0)),
            Ask::Clock => Ok(AgentAnswer::Clock(facts::clocks())),
            Ask::SetClock { ahead_ms } => {
                let dir = self.dir.clone();
                done(move || clock::set(&dir, ahead_ms)).await
            }
            Ask::Boot => Ok(AgentAnswer::Boot(process::boot())),
            Ask::Reboot { boot } => {
                if boot == process::boot() {
                    std::thread::spawn(reset);
                }
                Ok(AgentAnswer::Done)
            }
            Ask::Spawn(start) => self.spawn(start).await,
            Ask::Signal { process, signal } => {
                self.spawner.signal(&process, signal)?;
                Ok(AgentAnswer::Done)
            }
            Ask::State { process } => Ok(AgentAnswer::State(process::state(&process))),
            Ask::AwaitState {
                process,
                state,
                limit,
            } => {
                process::await_state(&process, state, limit).await?;
                Ok(AgentAnswer::Done)
            }
            Ask::Resident { process } => Ok(AgentAnswer::Number(files::resident(&process))),
            Ask::ProcessorTime { process } => {
                let received = process::stat::processor_time(&process)?;
                Ok(AgentAnswer::Number(received.as_nanos() as u64))
            }
            Ask::Write { path, bytes } => {
                let bytes = BASE64_STANDARD.decode(bytes);
                let bytes = bytes.map_err(|error| Error::Failed(error.to_string()))?;
                done(move || files::write_synced(&path, &bytes)).await
            }
            Ask::MakeFolder { path } => done(move || files::make_folder(&path)).await,
            Ask::RemoveFolder { path } => done(move || files::remove_folder(&path)).await,
            Ask::Read { path, offset, most } => {
                blocking(move || {
                    let bytes = files::read(&path, offset, most.min(READ_MOST))?;
                    Ok(AgentAnswer::Bytes(BASE64_STANDARD.encode(bytes)))
                })
                .await
            }
            Ask::Bytes { path } => {
                blocking(move || Ok(AgentAnswer::Number(files::bytes(&path)?))).await
            }
            Ask::Disk { folder, key, order } => {
                let disk = self.disk.clone();
                blocking(move || disk.follow(folder, key, order).map(AgentAnswer::Disk)).await
            }
            Ask::HasDisks => match &self.disk.obstacle {
                None => Ok(AgentAnswer::Done),
                Some(why) => Err(Error::Unsupported(why.clone())),
            },
            Ask::Join(links) => self.join(links).await,
            Ask::Cut(peers) => self.change(&peers, rules::cut).await,
            Ask::Mend(peers) => self.change(&peers, rules::mend).await,
            Ask::Shape { peer, quality } => {
                let links = self.links.lock().await;
                let shapes = joined(&links)?.shapes.clone();
                done(move || shapes.set(&peer, quality)).await
            }
            Ask::HealLinks => {
                // Held so long, so that nothing is cut meanwhile.
                let links = self.links.lock().await;
                if let Some(joined) = links.as_ref() {
                    joined.rules.change(rules::mend_all()).await?;
                }
                done(shapes::heal).await
            }
            Ask::Counters => self.counters().await,
            Ask::Probe { peer, to, token } => {
                let links = self.links.lock().await;
                probes(&links)?.send(&peer, to, token).await?;
                Ok(AgentAnswer::Done)
            }
            Ask::Arrived { token, limit } => {
                let waiting = {
                    let links = self.links.lock().await;
                    probes(&links)?.arrival(token)
                };
                Ok(AgentAnswer::Yes(waiting.within(limit).await))
            }
            Ask::Leave => {
                self.undo().await?;
                // Images and data take their time, and the next run may come as soon as this is answered.
                let entries = std::fs::read_dir(&self.dir).map_err(files::at(&self.dir))?;
                let mut folders = entries
                    .flatten()
                    .map(|entry| entry.path())
                    .filter(|path| path.is_dir());
                done(move || folders.try_for_each(|folder| files::remove_folder(&folder))).await
            }
        }
    }

    async fn spawn(&self, start: Start) -> Result<AgentAnswer> {
        let mut started = self.started.lock().await;
        if let Some(process) = started.get(&start.key) {
            return Ok(AgentAnswer::Process(process.clone()));
        }
        let place = Workplace::open(start.node, start.dir);
        let program = Program {
            path: start.path,
            args: start.args,
            env: start.env,
            log: start.log,
        };
        let process = self.spawner.spawn(&place, &program).await?;
        if let Err(error) = self.journal.started(&process) {
            // What is not on the list would not be found again.
            self.spawner.signal(&process, Signal::Kill)?;
            return Err(error);
        }
        started.insert(start.key, process.clone());
        Ok(AgentAnswer::Process(process))
    }

    /// Anew if it is told so again: a controller that comes back may know other peers.
    async fn join(&self, links: Links) -> Result<AgentAnswer> {
        let mut held = self.links.lock().await;
        // The socket of the last time is closed first: its port may be wanted again.
        if let Some(before) = held.as_mut() {
            before.probes = None;
        }
        let rules_lock = match held.as_mut().and_then(|before| before.lock.take()) {
            Some(lock) => lock,
            None => rules::hold()?,
        };
        let probes = Probes::open(links.own.clone(), &links.peers, links.port).await?;
        let port = probes.port();
        let rules = Arc::new(Rules::default());
        rules
            .change(rules::table(&links.peers, &links.spared))
            .await?;
        *held = Some(Joined {
            shapes: Arc::new(Shapes::new(links.peers.clone(), links.spared.clone())),
            links,
            probes: Some(probes),
            lock: Some(rules_lock),
            rules,
        });
        Ok(AgentAnswer::Port(port))
    }

    /// All in one script, which takes effect at once or not at all.
    async fn change(
        &self,
        changed: &Peers,
        script: fn(Way, &std::net::IpAddr) -> String,
    ) -> Result<AgentAnswer> {
        let links = self.links.lock().await;
        let Joined { links, rules, .. } = joined(&links)?;
        let peers = &links.peers;
        let inwards = changed.from.iter().map(|peer| (Way::In, peer));
        let outwards = changed.to.iter().map(|peer| (Way::Out, peer));
        let lines = inwards.chain(outwards).map(|(way, peer)| {
            let address = peers.get(peer);
            let unknown = || Error::Failed(format!("there is no link to {peer}"));
            Ok(script(way, address.ok_or_else(unknown)?))
        });
        rules.change(lines.collect::<Result<String>>()?).await?;
        Ok(AgentAnswer::Done)
    }

    async fn counters(&self) -> Result<AgentAnswer> {
        let links = self.links.lock().await;
        let peers = &joined(&links)?.links.peers;
        let listed = blocking(|| {
            let args = ["-j", "list", "counters", "table", "inet", "shakedown"];
            tools::run("nft", &args, "")
        })
        .await?;
        let counted = rules::counted(&listed, peers)
            .map_err(|error| Error::Failed(format!("nft -j list counters: {error}")))?;
        let mut from = counted.from;
        let doubled = probes(&links).map(Probes::doubled).unwrap_or_default();
        for (peer, doubled) in doubled {
            from.entry(peer).or_default().doubled = doubled;
        }
        Ok(AgentAnswer::Counters {
            from,
            to: counted.to,
        })
    }

    /// Ends what was started and takes away what was put up. Idempotent.
    pub async fn undo(&self) -> Result<()> {
        self.disk.calm();
        let ended = self.spawner.end(END_LIMIT).await;
        self.disk.unmount();
        let clock = clock::set(&self.dir, 0);
        let mut links = self.links.lock().await;
        if links.is_some() {
            done(|| {
                let rules = tools::run("nft", &["-f", "-"], &rules::no_table());
                shapes::heal().and(rules.map(drop))
            })
            .await?;
            *links = None;
        }
        ended.and(clock)
    }
}

/// Starts the machine anew, without a word to anything that runs on it. What the kernel has not written yet is lost. What is
/// in a drive's own cache is not: the kernel flushes that on its way down.
fn reset() {
    // For the answer to be on its way.
    std::thread::sleep(Duration::from_millis(50));
    let error = nix::sys::reboot::reboot(nix::sys::reboot::RebootMode::RB_AUTOBOOT);
    tracing::error!(?error, "the machine does not start anew");
}

fn joined(links: &Option<Joined>) -> Result<&Joined> {
    let unknown = || Error::Failed("the node has no links yet".into());
    links.as_ref().ok_or_else(unknown)
}

fn probes(links: &Option<Joined>) -> Result<&Probes> {
    let none = || Error::Failed("the node's links are being made".into());
    joined(links)?.probes.as_ref().ok_or_else(none)
}

/// The program that changes rules, started before it is needed: a cut takes effect at once.
#[derive(Default)]
struct Rules(parking_lot::Mutex<Option<Waiting>>);

impl Rules {
    async fn change(self: &Arc<Self>, script: String) -> Result<()> {
        let rules = self.clone();
        done(move || {
            let ready = rules.0.lock().take().map_or_else(Self::start, Ok)?;
            ready.finish(&script).map(drop)
        })
        .await?;
        // For the next time, which is not waited for. One that does not start says so then.
        let rules = self.clone();
        tokio::task::spawn_blocking(move || {
            let next = Self::start().ok();
            *rules.0.lock() = next;
        });
        Ok(())
    }

    fn start() -> Result<Waiting> {
        Waiting::start("nft", &["-f", "-"])
    }
}

async fn done(work: impl FnOnce() -> Result<()> + Send + 'static) -> Result<AgentAnswer> {
    blocking(work).await.map(|()| AgentAnswer::Done)
}

/// Does what blocks where it holds up nobody.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work)
        .await
        .unwrap_or_else(|error| Err(Error::Failed(format!("ended abnormally: {error}"))))
}
