//! A node on another machine.

use super::channel::{AgentId, Channel, ask_for};
use super::disk::RemoteDisk;
use super::protocol::{AgentAnswer, Ask, READ_MOST, Start};
use super::{ANSWER, ClockOffset, Member, RemoteNetwork};
use crate::disk::Disk;
use crate::process::{self, lock};
use crate::tree::Tree;
use crate::{Error, Node, NodeId, Process, ProcessState, Program, Result, Signal};
use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

/// For removing a folder with much in it, and for a piece of a file over a slow line.
const REMOVE: Duration = Duration::from_secs(60);
/// How a server's memory is looked at many times a second: better no figure than one that comes late.
const GLANCE: Duration = Duration::from_millis(500);

/// For a machine that is reset to answer no more.
const GO_DOWN: Duration = Duration::from_secs(30);
const LOOK: Duration = Duration::from_millis(10);

pub(super) struct RemoteNode {
    member: Member,
    network: Arc<RemoteNetwork>,
    channel: Arc<Channel>,
    disk: OnceLock<Arc<RemoteDisk>>,
    /// How many programs were started.
    started: AtomicU64,
    /// By which agent each was.
    starters: Mutex<Vec<(Process, Option<AgentId>)>>,
}

impl RemoteNode {
    pub fn new(member: Member, channel: Arc<Channel>, network: Arc<RemoteNetwork>) -> Self {
        Self {
            member,
            network,
            channel,
            disk: OnceLock::new(),
            started: AtomicU64::new(0),
            starters: Mutex::default(),
        }
    }

    async fn done(&self, ask: Ask, limit: Duration) -> Result<()> {
        self.channel.done(ask, limit).await.map(drop)
    }

    async fn number(&self, ask: Ask, limit: Duration) -> Result<u64> {
        ask_for!(AgentAnswer::Number, self.channel, ask, limit)
    }
}

#[async_trait]
impl Node for RemoteNode {
    fn id(&self) -> &NodeId {
        &self.member.node
    }

    fn addr(&self) -> IpAddr {
        self.member.address
    }

    fn dir(&self) -> &Path {
        &self.member.dir
    }

    fn route(&self, peer: &NodeId, port: u16) -> SocketAddr {
        self.network.route(peer, port)
    }

    async fn install(&self, program: &Path) -> Result<PathBuf> {
        self.member.host.deliver(program).await
    }

    async fn install_tree(&self, name: &str, sha256: &str, tree: Arc<Tree>) -> Result<PathBuf> {
        self.member.host.deliver_tree(name, sha256, tree).await
    }

    fn runner(&self) -> PathBuf {
        self.member.host.agent().unwrap_or_default()
    }

    async fn mount_disk(&self, folder: &Path) -> Result<()> {
        let new = || Arc::new(RemoteDisk::new(folder.to_owned(), self.channel.clone()));
        self.disk.get_or_init(new).mount().await
    }

    fn disk(&self) -> Option<Arc<dyn Disk>> {
        Some(self.disk.get()?.clone())
    }

    async fn spawn(&self, program: &Program) -> Result<Process> {
        if let Some(disk) = self.disk.get() {
            disk.mount().await?;
        }
        let start = Start {
            key: self.started.fetch_add(1, Ordering::Relaxed),
            node: self.member.node.clone(),
            path: program.path.clone(),
            args: program.args.clone(),
            env: program.env.clone(),
            dir: self.member.dir.clone(),
            log: program.log.clone(),
        };
        let process = ask_for!(
            AgentAnswer::Process,
            self.channel,
            Ask::Spawn(start),
            ANSWER
        )?;
        lock(&self.starters).push((process.clone(), self.channel.agent()));
        Ok(process)
    }

    /// With an agent its servers end, and with a machine its agent.
    fn taken_down(&self, process: &Process) -> Option<String> {
        let starters = lock(&self.starters);
        let (_, starter) = starters.iter().find(|(known, _)| known == process)?;
        let (then, now) = (starter.as_ref()?, self.channel.agent()?);
        match (then.0 == now.0, then.1 == now.1) {
            (true, true) => None,
            (true, false) => {
                Some("the agent that had started it has ended, and with it its servers".into())
            }
            (false, _) => Some("its machine has started anew, without our doing".into()),
        }
    }

    async fn signal(&self, process: &Process, signal: Signal) -> Result<()> {
        let process = process.clone();
        self.done(Ask::Signal { process, signal }, ANSWER).await
    }

    async fn state(&self, process: &Process) -> Result<ProcessState> {
        let process = process.clone();
        ask_for!(
            AgentAnswer::State,
            self.channel,
            Ask::State { process },
            ANSWER
        )
    }

    async fn await_state(
        &self,
        process: &Process,
        state: ProcessState,
        limit: Duration,
    ) -> Result<Instant> {
        let ask = Ask::AwaitState {
            process: process.clone(),
            state,
            limit,
        };
        self.channel.done(ask, limit + ANSWER).await
    }

    async fn clock_offset(&self) -> Result<ClockOffset> {
        self.channel.clock_offset().await
    }

    async fn set_clock(&self, ahead_ms: i64) -> Result<()> {
        self.done(Ask::SetClock { ahead_ms }, ANSWER).await
    }

    async fn boot(&self) -> Result<String> {
        ask_for!(AgentAnswer::Boot, self.channel, Ask::Boot, ANSWER)
    }

    async fn reboot(&self, boot: &str) -> Result<()> {
        if boot == process::boot() {
            return Err(Error::Unsupported(format!(
                "{}: it is the controller's own machine, which is not started anew",
                self.member.node
            )));
        }
        self.channel.resetting(true);
        let ask = Ask::Reboot { boot: boot.into() };
        self.done(ask, ANSWER).await?;
        let end = Instant::now() + GO_DOWN;
        loop {
            match self.channel.glance(Ask::Boot, GLANCE).await {
                Ok(AgentAnswer::Boot(same)) if same == boot => {}
                _ => return Ok(()),
            }
            if Instant::now() >= end {
                self.channel.resetting(false);
                return Err(Error::Failed(format!(
                    "{}: it was told to start anew and answers still after {GO_DOWN:?}; its agent's log says why",
                    self.member.node
                )));
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    async fn make_folder(&self, path: &Path) -> Result<()> {
        let path = path.to_owned();
        self.done(Ask::MakeFolder { path }, ANSWER).await
    }

    async fn remove_folder(&self, path: &Path) -> Result<()> {
        let path = path.to_owned();
        self.done(Ask::RemoveFolder { path }, REMOVE).await
    }

    async fn read(&self, path: &Path, offset: Option<u64>, most: u64) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        loop {
            let left = most - bytes.len() as u64;
            let ask = Ask::Read {
                path: path.to_owned(),
                offset: offset.map(|offset| offset + bytes.len() as u64),
                most: left.min(READ_MOST),
            };
            let text = ask_for!(AgentAnswer::Bytes, self.channel, ask, REMOVE)?;
            let piece = BASE64_STANDARD
                .decode(text)
                .map_err(|error| Error::Failed(format!("{}: {error}", self.member.node)))?;
            let ended = piece.is_empty() || offset.is_none();
            bytes.extend(piece);
            if ended || bytes.len() as u64 >= most {
                return Ok(bytes);
            }
        }
    }

    async fn write(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        if bytes.len() as u64 > READ_MOST {
            return Err(Error::Failed(format!(
                "{}: {}: files of more than {READ_MOST} bytes are brought as programs are",
                self.member.node,
                path.display()
            )));
        }
        let write = Ask::Write {
            path: path.to_owned(),
            bytes: BASE64_STANDARD.encode(bytes),
        };
        self.done(write, ANSWER).await
    }

    async fn bytes(&self, path: &Path) -> Result<u64> {
        let path = path.to_owned();
        self.number(Ask::Bytes { path }, REMOVE).await
    }

    async fn resident(&self, process: &Process) -> Result<u64> {
        let process = process.clone();
        match self
            .channel
            .glance(Ask::Resident { process }, GLANCE)
            .await?
        {
            AgentAnswer::Number(bytes) => Ok(bytes),
            _ => Err(self.channel.astray()),
        }
    }

    async fn processor_time(&self, process: &Process) -> Result<Duration> {
        let process = process.clone();
        let nanoseconds = self.number(Ask::ProcessorTime { process }, GLANCE).await?;
        Ok(Duration::from_nanos(nanoseconds))
    }
}
