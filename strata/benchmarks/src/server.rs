//! Runs strata, etcd and Redis servers as child processes on 127.0.0.1, none of which outlives the benchmark.
//!
//! A strata server exits when its standard input closes. etcd and Redis are started through `setpriv --pdeathsig`, if
//! it is installed, so that the kernel kills them when this process exits. Every server is also killed when its
//! [`Server`] is dropped.

use super::client::{Client, Connection, Protocol};
use super::memory::resident;
use super::state::State;
use super::{called_by, unexpected, until};
use anyhow::{Context, Result, bail};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use strata::api::Status;

/// Timeout for a new cluster to accept its first write.
pub const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for loading or writing a whole state.
pub const TIMEOUT: Duration = Duration::from_secs(300);
pub const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A server that can be started, killed and started again.
pub struct Server {
    pub name: String,
    pub protocol: Protocol,
    pub addr: SocketAddr,
    pub data: PathBuf,
    command: Command,
    child: Option<Child>,
}

impl Server {
    /// Returns the resident memory of the process in bytes, if it is running.
    pub fn resident(&self) -> Result<Option<u64>> {
        let id = self.child.as_ref().map(|child| child.id().to_string());
        id.map(|id| resident(&id)).transpose()
    }

    /// Creates a server without starting it.
    fn new(name: &str, protocol: Protocol, addr: SocketAddr, data: &Path, run: Command) -> Self {
        Self {
            name: name.into(),
            protocol,
            addr,
            data: data.into(),
            command: run,
            child: None,
        }
    }

    /// Starts the process with its log next to its data, and returns the start time.
    fn spawn(&mut self) -> Result<Instant> {
        let path = self.data.with_extension("log");
        let log = File::options().create(true).append(true).open(&path);
        let log = log.with_context(|| path.display().to_string())?;
        let command = self.command.stdout(log.try_clone()?).stderr(log);
        let started_at = Instant::now();
        let child = command.spawn();
        self.child = Some(child.with_context(|| command.get_program().display().to_string())?);
        Ok(started_at)
    }

    /// Sends SIGKILL and waits for the process to exit. Returns the time at which the signal was sent.
    pub fn kill(&mut self) -> Instant {
        let killed_at = Instant::now();
        if let Some(mut child) = self.child.take() {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
        killed_at
    }

    /// Stops a strata server gracefully, so that it finishes pending work such as truncating the log after a
    /// checkpoint. etcd and Redis are killed, since their acknowledged writes have already reached the kernel.
    pub async fn stop(&mut self) -> Result<()> {
        if self.protocol == Protocol::Strata
            && let Some(child) = &mut self.child
        {
            drop(child.stdin.take());
            let what = format!("{} to exit", self.name);
            until(&what, READY_TIMEOUT, POLL_INTERVAL, async || {
                Ok(child.try_wait()?.map(|_| ()))
            })
            .await?;
        }
        self.kill();
        Ok(())
    }

    /// Fails if the process has exited unexpectedly.
    pub fn check_running(&mut self) -> Result<()> {
        if let Some(child) = &mut self.child
            && child.try_wait()?.is_none()
        {
            return Ok(());
        }
        let last = File::open(self.data.with_extension("log"))
            .ok()
            .and_then(|file| BufReader::new(file).lines().map_while(Result::ok).last());
        bail!(
            "{} exited unexpectedly; the last line of its log: {}",
            self.name,
            last.unwrap_or_default()
        )
    }

    /// Starts a single server, and waits until it accepts a write.
    pub async fn start(&mut self, limit: Duration) -> Result<()> {
        start_all(std::slice::from_mut(self), limit).await
    }

    /// Starts a server that holds this state, and waits until it serves reads. Returns the start time.
    pub async fn restart(&mut self, state: &State, shards: u64) -> Result<Instant> {
        let started_at = self.spawn()?;
        let read = async |client: &mut Client| state.check_last(client, shards).await;
        self.until_served("read", TIMEOUT, read).await?;
        Ok(started_at)
    }

    /// Retries a request on new connections until it succeeds.
    async fn until_served(
        &mut self,
        what: &str,
        limit: Duration,
        request: impl AsyncFn(&mut Client) -> Result<()>,
    ) -> Result<()> {
        let what = format!("the first {what} on {}", self.name);
        until(&what, limit, POLL_INTERVAL, async || {
            self.check_running()?;
            let Ok(mut client) = Client::open(self.protocol, self.addr).await else {
                return Ok(None);
            };
            Ok(request(&mut client).await.ok())
        })
        .await
    }

    /// Waits until all of a strata server's state is in memory.
    pub async fn until_loaded(&self, limit: Duration) -> Result<()> {
        let what = format!("{} to load its whole state", self.name);
        until(&what, limit, POLL_INTERVAL, async || {
            let shards = self.shards().await?;
            let is_loaded =
                |shard: &Status| !shard.recovery.loads_later || shard.recovery.loaded_ms.is_some();
            Ok(shards.iter().all(is_loaded).then_some(()))
        })
        .await
    }

    /// Sends one HTTP request on a new connection, and returns the status and body of the response.
    pub async fn request_once(
        &self,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<(u16, Vec<u8>)> {
        self.connect().await?.exchange(method, path, body).await
    }

    /// Fetches `/status` from a strata server.
    pub async fn status(&self) -> Result<Status> {
        let (_, body) = self.request_once("GET", "/status", "").await?;
        serde_json::from_slice(&body).with_context(|| format!("/status of {}", self.name))
    }

    /// Fetches the status of each shard of a strata server.
    pub async fn shards(&self) -> Result<Vec<Status>> {
        let mut status = self.status().await?;
        Ok(match std::mem::take(&mut status.shards) {
            shards if shards.is_empty() => vec![status],
            shards => shards,
        })
    }

    pub async fn connect(&self) -> Result<Connection> {
        Connection::open(self.addr).await
    }

    /// Makes strata write a checkpoint, or Redis rewrite its append-only file, and waits until it is durable.
    pub async fn checkpoint(&self) -> Result<()> {
        if self.protocol == Protocol::Redis {
            let busy_fields = ["aof_rewrite_in_progress", "aof_rewrite_scheduled"];
            let status = "aof_last_bgrewrite_status";
            let mut redis = self.connect().await?;
            return redis.finish("BGREWRITEAOF", &busy_fields, status).await;
        }
        let before = self.shards().await?;
        let (status, body) = self.request_once("POST", "/admin/checkpoint", "").await?;
        if status != 202 {
            let response = String::from_utf8_lossy(&body);
            return Err(unexpected("/admin/checkpoint", response));
        }
        until("the checkpoint", TIMEOUT, POLL_INTERVAL, async || {
            let now = self.shards().await?;
            let mut shards = now.iter().zip(&before);
            let done = shards.all(|(now, then)| now.checkpoint.written > then.checkpoint.written);
            Ok(done.then_some(()))
        })
        .await
    }
}

/// Starts a cluster, and waits until each server accepts a write.
pub async fn start_all(servers: &mut [Server], limit: Duration) -> Result<()> {
    for server in servers.iter_mut() {
        server.spawn()?;
    }
    for server in servers {
        let write = async |client: &mut Client| client.put("ready", "yes").await;
        server.until_served("write", limit, write).await?;
    }
    Ok(())
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The configuration of a strata or etcd cluster.
pub struct Cluster<'a> {
    pub protocol: Protocol,
    /// The sync policy of strata. etcd always syncs.
    pub sync: &'a str,
    pub heartbeat_ms: u64,
    pub election_ms: u64,
    /// Additional arguments for `strata serve`.
    pub more: &'a [&'a str],
}

impl Cluster<'_> {
    /// Creates `count` servers with their data under `dir`, without starting them.
    pub fn servers(&self, dir: &Path, count: usize) -> Result<Vec<Server>> {
        let ports = free_ports(count * 2)?;
        let (clients, peers) = ports.split_at(count);
        let server = |(id, &client)| match self.protocol {
            Protocol::Strata => self.strata(dir, id, client, peers),
            _ => self.etcd(dir, id, client, peers),
        };
        (1..).zip(clients).map(server).collect()
    }

    fn strata(
        &self,
        dir: &Path,
        id: usize,
        addr: SocketAddr,
        peers: &[SocketAddr],
    ) -> Result<Server> {
        let (name, data) = (format!("strata n{id}"), dir.join(format!("n{id}")));
        let all = (1..).zip(peers).map(|(id, at)| format!("{id}={at}"));
        let (peer, all) = (peers[id - 1], Vec::from_iter(all).join(","));
        let args = format!(
            "serve --exit-with-stdin --id {id} --sync {} --heartbeat {}ms --election-timeout {}ms \
             --client-listen {addr} --peer-listen {peer} --peers {all} --data",
            self.sync, self.heartbeat_ms, self.election_ms
        );
        let mut command = Command::new(std::env::current_exe()?);
        command.args(called_by()).args(args.split_whitespace());
        command.arg(&data).args(self.more).stdin(Stdio::piped());
        Ok(Server::new(&name, self.protocol, addr, &data, command))
    }

    fn etcd(
        &self,
        dir: &Path,
        id: usize,
        addr: SocketAddr,
        peers: &[SocketAddr],
    ) -> Result<Server> {
        let (name, data) = (format!("etcd e{id}"), dir.join(format!("e{id}")));
        let all = (1..)
            .zip(peers)
            .map(|(id, at)| format!("e{id}=http://{at}"));
        let (peer, all) = (peers[id - 1], Vec::from_iter(all).join(","));
        let args = format!(
            "--name e{id} --heartbeat-interval {} --election-timeout {} \
             --listen-client-urls http://{addr} --advertise-client-urls http://{addr} \
             --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} \
             --initial-cluster {all} --logger zap --log-level warn --data-dir",
            self.heartbeat_ms, self.election_ms
        );
        let mut command = killed_with_parent(&installed("etcd", "etcd-server")?);
        command.args(args.split_whitespace()).arg(&data);
        Ok(Server::new(&name, self.protocol, addr, &data, command))
    }
}

/// Creates a single strata server with its data in `dir/n1`. It needs no votes, so its election timeout is minimal. It
/// writes checkpoints only on request.
pub fn single_strata(dir: &Path, sync: &str, more: &[&str]) -> Result<Server> {
    let manual_checkpoints = ["--checkpoint-entries", "0", "--log-limit", "1024GiB"];
    let cluster = Cluster {
        protocol: Protocol::Strata,
        sync,
        heartbeat_ms: 10,
        election_ms: 20,
        more: &[&manual_checkpoints, more].concat(),
    };
    Ok(cluster.servers(dir, 1)?.remove(0))
}

/// Creates a Redis server with its files in `data`, without starting it. It saves and rewrites only on request.
/// Compression is off, because the values are incompressible.
pub fn redis(data: &Path, more: &[&str]) -> Result<Server> {
    let mut command = killed_with_parent(&installed("redis-server", "redis-server")?);
    let addr = free_ports(1)?.remove(0);
    let args = "--bind 127.0.0.1 --daemonize no --rdbcompression no --auto-aof-rewrite-percentage 0 --port";
    command.args(args.split(' ')).arg(addr.port().to_string());
    command.args(["--save", "", "--dir"]).arg(data).args(more);
    Ok(Server::new("redis", Protocol::Redis, addr, data, command))
}

/// Returns a command for a program that is killed when this process exits.
fn killed_with_parent(program: &Path) -> Command {
    let setpriv = find("setpriv");
    let mut command = Command::new(setpriv.as_deref().unwrap_or(program));
    if setpriv.is_some() {
        command.args(["--pdeathsig", "KILL"]).arg(program);
    }
    command.stdin(Stdio::null());
    command
}

pub fn etcd_version() -> Result<String> {
    // etcd Version: 3.4.23
    version(&installed("etcd", "etcd-server")?, "etcd Version: ")
}

pub fn redis_version() -> Result<String> {
    // Redis server v=7.0.15 sha=...
    version(&installed("redis-server", "redis-server")?, " v=")
}

/// Returns the word after `label` in a program's `--version` output.
fn version(program: &Path, label: &str) -> Result<String> {
    let output = Command::new(program).arg("--version").output();
    let output = output.with_context(|| program.display().to_string())?;
    let text = String::from_utf8_lossy(&output.stdout);
    let (_, rest) = text.split_once(label).unwrap_or_default();
    let version = rest.split_whitespace().next();
    Ok(version.unwrap_or("of unknown version").to_owned())
}

/// Locates a program. If it is missing, the error names its Debian package.
fn installed(program: &str, package: &str) -> Result<PathBuf> {
    find(program).with_context(|| {
        format!("{program} is not in PATH; on Debian: apt-get install {package} (and stop the service that it starts)")
    })
}

fn find(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path)
        .map(|dir| dir.join(program))
        .find(|candidate| candidate.is_file())
}

/// Returns addresses whose ports were free a moment ago.
fn free_ports(count: usize) -> Result<Vec<SocketAddr>> {
    let listener = |_| TcpListener::bind("127.0.0.1:0");
    let listeners: std::io::Result<Vec<_>> = (0..count).map(listener).collect();
    let listeners = listeners.context("no free port on 127.0.0.1")?;
    let addresses = listeners.iter().map(TcpListener::local_addr);
    Ok(addresses.collect::<std::io::Result<_>>()?)
}
