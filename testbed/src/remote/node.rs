//! A node on another machine.

use super::channel::{AgentId, Channel, request_as};
use super::disk::RemoteDisk;
use super::protocol::{AgentCommand, AgentResponse, MAX_READ_BYTES, Start};
use super::{ClockOffset, Member, RESPONSE_TIMEOUT, RemoteNetwork};
use crate::disk::Disk;
use crate::page_cache::PageCache;
use crate::process::device_writes::WriteCounters;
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

/// Timeout for removing a large directory, or for reading a chunk of a file over a slow connection.
const FILE_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for syncing or reading all files of a large state.
const PAGE_CACHE_TIMEOUT: Duration = Duration::from_hours(1);
/// Timeout of frequent queries such as a server's memory usage, for which no sample is better than a late one.
const QUICK_TIMEOUT: Duration = Duration::from_millis(500);

/// Maximum time for a machine to stop responding after a reset.
const RESET_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct RemoteNode {
    member: Member,
    network: Arc<RemoteNetwork>,
    channel: Arc<Channel>,
    disk: OnceLock<Arc<RemoteDisk>>,
    /// Number of programs started so far.
    started: AtomicU64,
    /// The agent that started each process.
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

    async fn done(&self, command: AgentCommand, limit: Duration) -> Result<()> {
        self.channel.done(command, limit).await.map(drop)
    }

    async fn number(&self, command: AgentCommand, limit: Duration) -> Result<u64> {
        request_as!(AgentResponse::Number, self.channel, command, limit)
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

    async fn mount_disk(&self, dir: &Path) -> Result<()> {
        let new = || Arc::new(RemoteDisk::new(dir.to_owned(), self.channel.clone()));
        self.disk.get_or_init(new).mount().await
    }

    async fn mount_temporary_disk(
        &self,
        dir: &Path,
        bytes_per_s: Option<u64>,
        latency: Duration,
    ) -> Result<Arc<dyn Disk>> {
        Ok(Arc::new(
            RemoteDisk::temporary(dir.to_owned(), self.channel.clone(), bytes_per_s, latency)
                .await?,
        ))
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
        let process = request_as!(
            AgentResponse::Process,
            self.channel,
            AgentCommand::Spawn(start),
            RESPONSE_TIMEOUT
        )?;
        lock(&self.starters).push((process.clone(), self.channel.agent()));
        Ok(process)
    }

    /// Servers die with their agent, and an agent dies with its machine.
    fn external_exit_cause(&self, process: &Process) -> Option<String> {
        let starters = lock(&self.starters);
        let (_, starter) = starters.iter().find(|(known, _)| known == process)?;
        let (starting_agent, now) = (starter.as_ref()?, self.channel.agent()?);
        match (starting_agent.0 == now.0, starting_agent.1 == now.1) {
            (true, true) => None,
            (true, false) => {
                Some("the agent that started it has exited, which kills its servers".into())
            }
            (false, _) => Some("its machine rebooted unexpectedly".into()),
        }
    }

    async fn signal(&self, process: &Process, signal: Signal) -> Result<()> {
        let process = process.clone();
        self.done(AgentCommand::Signal { process, signal }, RESPONSE_TIMEOUT)
            .await
    }

    async fn state(&self, process: &Process) -> Result<ProcessState> {
        let process = process.clone();
        request_as!(
            AgentResponse::State,
            self.channel,
            AgentCommand::State { process },
            RESPONSE_TIMEOUT
        )
    }

    async fn await_state(
        &self,
        process: &Process,
        state: ProcessState,
        limit: Duration,
    ) -> Result<Instant> {
        let command = AgentCommand::AwaitState {
            process: process.clone(),
            state,
            limit,
        };
        self.channel.done(command, limit + RESPONSE_TIMEOUT).await
    }

    async fn clock_offset(&self) -> Result<ClockOffset> {
        self.channel.clock_offset().await
    }

    async fn set_clock(&self, ahead_ms: i64) -> Result<()> {
        self.done(AgentCommand::SetClock { ahead_ms }, RESPONSE_TIMEOUT)
            .await
    }

    async fn boot(&self) -> Result<String> {
        request_as!(
            AgentResponse::Boot,
            self.channel,
            AgentCommand::Boot,
            RESPONSE_TIMEOUT
        )
    }

    async fn reboot(&self, boot: &str) -> Result<()> {
        if boot == process::boot() {
            return Err(Error::Unsupported(format!(
                "{}: cannot reboot the controller's own machine",
                self.member.node
            )));
        }
        self.channel.resetting(true);
        let command = AgentCommand::Reboot { boot: boot.into() };
        self.done(command, RESPONSE_TIMEOUT).await?;
        let end = Instant::now() + RESET_TIMEOUT;
        loop {
            match self
                .channel
                .try_request(AgentCommand::Boot, QUICK_TIMEOUT)
                .await
            {
                Ok(AgentResponse::Boot(current_boot)) if current_boot == boot => {}
                _ => return Ok(()),
            }
            if Instant::now() >= end {
                self.channel.resetting(false);
                return Err(Error::Failed(format!(
                    "{}: the machine still responds {RESET_TIMEOUT:?} after the request to reboot; see its agent's log",
                    self.member.node
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn create_dir(&self, path: &Path) -> Result<()> {
        let path = path.to_owned();
        self.done(AgentCommand::CreateDir { path }, RESPONSE_TIMEOUT)
            .await
    }

    async fn remove_dir(&self, path: &Path) -> Result<()> {
        let path = path.to_owned();
        self.done(AgentCommand::RemoveDir { path }, FILE_TIMEOUT)
            .await
    }

    async fn prepare_page_cache(&self, path: &Path, cache: PageCache) -> Result<()> {
        let path = path.to_owned();
        self.done(
            AgentCommand::PreparePageCache { path, cache },
            PAGE_CACHE_TIMEOUT,
        )
        .await
    }

    async fn read(&self, path: &Path, offset: Option<u64>, max_bytes: u64) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        loop {
            let remaining = max_bytes - bytes.len() as u64;
            let command = AgentCommand::Read {
                path: path.to_owned(),
                offset: offset.map(|offset| offset + bytes.len() as u64),
                max_bytes: remaining.min(MAX_READ_BYTES),
            };
            let text = request_as!(AgentResponse::Bytes, self.channel, command, FILE_TIMEOUT)?;
            let chunk = BASE64_STANDARD
                .decode(text)
                .map_err(|error| Error::Failed(format!("{}: {error}", self.member.node)))?;
            let is_last_chunk = chunk.is_empty() || offset.is_none();
            bytes.extend(chunk);
            if is_last_chunk || bytes.len() as u64 >= max_bytes {
                return Ok(bytes);
            }
        }
    }

    async fn write(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        if bytes.len() as u64 > MAX_READ_BYTES {
            return Err(Error::Failed(format!(
                "{}: {}: cannot write more than {MAX_READ_BYTES} bytes; upload larger files as programs",
                self.member.node,
                path.display()
            )));
        }
        let write = AgentCommand::Write {
            path: path.to_owned(),
            bytes: BASE64_STANDARD.encode(bytes),
        };
        self.done(write, RESPONSE_TIMEOUT).await
    }

    async fn bytes(&self, path: &Path) -> Result<u64> {
        let path = path.to_owned();
        self.number(AgentCommand::Bytes { path }, FILE_TIMEOUT)
            .await
    }

    async fn log_bytes(&self, log: &Path) -> Result<u64> {
        self.bytes(log).await
    }

    async fn resident(&self, process: &Process) -> Result<u64> {
        let process = process.clone();
        match self
            .channel
            .try_request(AgentCommand::Resident { process }, QUICK_TIMEOUT)
            .await?
        {
            AgentResponse::Number(bytes) => Ok(bytes),
            _ => Err(self.channel.unexpected_response()),
        }
    }

    async fn memory(&self, process: &Process) -> Result<u64> {
        let server = process.clone();
        match self
            .channel
            .try_request(AgentCommand::Memory { server }, QUICK_TIMEOUT)
            .await?
        {
            AgentResponse::Number(bytes) => Ok(bytes),
            _ => Err(self.channel.unexpected_response()),
        }
    }

    async fn activity(&self, server: &Process) -> Result<process::usage::Activity> {
        let server = server.clone();
        match self
            .channel
            .try_request(AgentCommand::Activity { server }, RESPONSE_TIMEOUT)
            .await?
        {
            AgentResponse::Activity(activity) => Ok(activity),
            _ => Err(self.channel.unexpected_response()),
        }
    }

    async fn write_counters(
        &self,
        server: &Process,
        directory: &Path,
    ) -> Result<Option<WriteCounters>> {
        let command = AgentCommand::WriteCounters {
            server: server.clone(),
            directory: directory.to_owned(),
        };
        match self.channel.try_request(command, FILE_TIMEOUT).await? {
            AgentResponse::WriteCounters(counters) => Ok(counters),
            _ => Err(self.channel.unexpected_response()),
        }
    }

    async fn cpu_time(&self, process: &Process) -> Result<Duration> {
        let process = process.clone();
        let nanoseconds = self
            .number(AgentCommand::CpuTime { process }, QUICK_TIMEOUT)
            .await?;
        Ok(Duration::from_nanos(nanoseconds))
    }
}
