//! The environments in which systems run: nodes, the network between them, and the processes on them.
//!
//! An [`Environment`] provides [`Node`]s and usually a [`Network`], in which each directed link can be cut (blocked).
//! Everything that an environment creates (namespaces, links, processes, proxies) is destroyed when the process that
//! created it exits, for whatever reason.
//!
//! | module | purpose |
//! |---|---|
//! | [`loopback`] | nodes on addresses 127.x.y.z, with a proxy per directed pair; needs no privileges |
//! | [`netns`] | nodes in network namespaces, with a user-space packet switch; needs root or user namespaces |
//! | [`environments`] | the table of all kinds of environment |
//! | [`process`] | starting, signalling and reaping programs |
//! | [`disk`], `disk_access` | simulated disks, and how the process that serves them accesses them |
//! | `tracer` | breakpoints at the functions of a server |
//! | [`files`] | file operations for nodes on this machine |
//! | [`owned`] | proof that shakedown has created the files in a directory that a user has named |
//! | [`content`] | content hashes of programs |
//! | [`tree`], [`container`] | packing and unpacking directory trees; running programs with one as their root |
//! | [`remote`] | nodes on other machines, through an agent on each |
//! | [`doctor`] | detection of this machine's capabilities, and the choice of an environment |

pub mod blocking;
pub mod container;
pub mod content;
pub mod disk;
mod disk_access;
pub mod doctor;
mod endpoints;
pub mod environments;
pub mod files;
pub mod loopback;
mod memory_file;
pub mod netns;
pub mod owned;
pub mod page_cache;
pub mod process;
pub mod remote;
pub mod ssh;
pub mod tracer;
pub mod tree;

pub use environments::open;
pub use remote::ClockOffset;

use async_trait::async_trait;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A node's name: `n1`, `n2`, ... The clients run on [`NodeId::controller`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(Arc<str>);

/// An error, with the node or path at which it occurred.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{what}: {source}")]
    Io {
        what: String,
        source: std::io::Error,
    },
    /// The environment does not support the request. The message names what is missing and how to get it.
    #[error("{0}")]
    Unsupported(String),
    /// The process has exited or its pid has been reused, so it cannot be signalled.
    #[error("{}: process {} is gone", .0.node, .0.pid)]
    Gone(Process),
    #[error("{0}")]
    Failed(String),
}

/// Environment variable that identifies the stage of a process that `netns::enter` has re-executed. Never passed to
/// nodes.
const STAGE_VARIABLE: &str = "TESTBED_STAGE";

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A program to run on a node.
#[derive(Clone, Debug)]
pub struct Program {
    pub path: PathBuf,
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    /// Standard output and error are appended to this file.
    pub log: PathBuf,
}

/// A started program, identified by its pid as seen by the controller and its start time, so that a process that reuses
/// the pid is never mistaken for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    pub node: NodeId,
    pub pid: i32,
    /// Field 22 of `/proc/<pid>/stat`, in clock ticks since boot.
    pub started: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Signal {
    Kill,
    Stop,
    Continue,
    Terminate,
}

/// The state of a process according to the kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProcessState {
    Running,
    /// Suspended by SIGSTOP.
    Stopped,
    Gone,
}

/// Cumulative counters of one directed link, which prove that a network fault took effect. They count packets in
/// `netns`, and chunks of a byte stream in `loopback`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkCounters {
    pub passed: u64,
    /// Dropped (netns) or held back (loopback) because the link was cut.
    pub cut: u64,
    /// Dropped by the configured loss, or because a queue was full. Always 0 in `loopback`.
    #[serde(default)]
    pub lost: u64,
    /// Duplicated by the configured duplication. On remote machines, only duplicate probes are counted.
    #[serde(default)]
    pub doubled: u64,
}

/// The progress of [`Network::hold_requests`] on one directed link. The counters start at its latest call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeldRequests {
    /// Number of connections that have been seized.
    pub connections: u64,
    /// Number of payload bytes that have been captured, including those that have since been delivered.
    pub bytes: u64,
    /// Whether the link may still seize a connection, or has yet to reset the sender of a seized one.
    pub is_capturing: bool,
    /// Number of captured bytes that the receiver has acknowledged.
    pub delivered_bytes: u64,
    /// Whether released data is still being delivered.
    pub is_delivering: bool,
}

/// What a link can carry when it has no fault. The default is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkCapacity {
    /// All limited links of one sender share this rate, as they would share its network card.
    pub bytes_per_s: Option<u64>,
    /// The delay of every packet, to which that of a fault is added.
    pub delay: Duration,
}

/// The loss, duplication and delay of a link that is not cut. The default is a perfect link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LinkQuality {
    /// The probability that a packet is lost, from 0 to 1.
    pub loss: f64,
    /// The probability that a packet arrives twice, from 0 to 1.
    pub duplicate: f64,
    /// The delay of every packet.
    pub delay: Duration,
    /// Maximum additional delay, uniformly distributed. Jitter reorders packets.
    pub jitter: Duration,
}

/// An interval in which the controller had no connection to a remote node. The node's servers and faults continue,
/// unless the interval exceeds the agent's idle timeout.
#[derive(Clone, Debug, PartialEq)]
pub struct ConnectionOutage {
    pub node: NodeId,
    pub lost: Instant,
    /// When the connection was restored, or `None` if it is still down.
    pub back: Option<Instant>,
    /// The last connection error, and what happened to the node's servers and faults.
    pub why: String,
    /// Whether the outage was caused by a requested reboot.
    pub is_requested: bool,
}

/// A machine of the environment.
#[async_trait]
pub trait Node: Send + Sync {
    fn id(&self) -> &NodeId;
    /// Returns the address that programs on this node listen on.
    fn addr(&self) -> IpAddr;
    /// Returns the node's directory, which holds its binaries, data and logs.
    fn dir(&self) -> &Path;
    /// Returns the address at which a program on this node reaches `port` of `peer`.
    fn route(&self, peer: &NodeId, port: u16) -> SocketAddr;
    /// Starts a program. It is killed when the controller exits.
    async fn spawn(&self, program: &Program) -> Result<Process>;
    /// Starts the node's server, which its tracer follows if it has one.
    async fn spawn_server(&self, program: &Program) -> Result<Process> {
        self.spawn(program).await
    }
    /// Traces the servers that are started from now on.
    fn trace(&self, _catalog: Arc<tracer::Catalog>) -> Result<()> {
        Err(Error::Unsupported(tracer::NO_TRACER.into()))
    }
    fn tracer(&self) -> Option<Arc<tracer::Tracer>> {
        None
    }
    /// Makes a program from the controller's machine available on the node, and returns its path there.
    async fn install(&self, program: &Path) -> Result<PathBuf> {
        Ok(program.to_owned())
    }
    /// Uploads files to a remote node, unless it already has the files with this hash. Returns their directory there.
    async fn install_tree(
        &self,
        _name: &str,
        _sha256: &str,
        _tree: Arc<tree::Tree>,
    ) -> Result<PathBuf> {
        Err(Error::not_a_machine(self.id()))
    }
    /// Returns the program on the node that implements [`container::COMMAND`].
    fn runner(&self) -> PathBuf {
        container::own_program()
    }
    /// Returns an id that changes with every boot of the node's machine. Fails if the node is not a separate machine.
    async fn boot(&self) -> Result<String> {
        Err(Error::not_a_machine(self.id()))
    }
    /// Hard-resets the node's machine if its boot id is still `boot`, and returns when it stops responding. Never
    /// reboots the controller's machine.
    async fn reboot(&self, _boot: &str) -> Result<()> {
        Err(Error::not_a_machine(self.id()))
    }
    /// Returns how far the wall clock of the node's machine is ahead of the controller's.
    async fn clock_offset(&self) -> Result<ClockOffset> {
        // A local node shares the controller's clock.
        Ok(ClockOffset::default())
    }
    /// Sets the node's wall clock `ahead_ms` ahead of the correct time, or behind it if negative. 0 restores it.
    async fn set_clock(&self, _ahead_ms: i64) -> Result<()> {
        Err(Error::not_a_machine(self.id()))
    }
    /// Prepares the node for [`Node::set_clock`]. Must be called before any program is started on it.
    fn prepare_clock(&self) -> Result<()> {
        Ok(())
    }
    /// Fails if [`Node::set_clock`] would not affect this process.
    fn check_clock_of(&self, _process: &Process) -> Result<()> {
        Ok(())
    }
    /// Mounts a simulated disk over this directory of the node, until the environment is torn down.
    async fn mount_disk(&self, _dir: &Path) -> Result<()> {
        Err(Error::Unsupported(disk::NO_DISKS.into()))
    }
    /// Mounts a simulated disk with these limits over a directory of the node, until the result is dropped.
    async fn mount_temporary_disk(
        &self,
        dir: &Path,
        bytes_per_s: Option<u64>,
        latency: Duration,
    ) -> Result<Arc<dyn disk::Disk>> {
        disk::mount_throttled(dir, bytes_per_s, latency)
    }
    /// Returns the node's simulated disk, if one is mounted.
    fn disk(&self) -> Option<Arc<dyn disk::Disk>> {
        None
    }
    /// Returns the reason if a process has exited because its machine or agent went down or ran out of memory, and not by its
    /// own fault.
    fn external_exit_cause(&self, process: &Process) -> Option<String> {
        process::out_of_memory::explain(process)
    }
    async fn signal(&self, process: &Process, signal: Signal) -> Result<()>;
    // Processes and files are accessed through the node, since they may be on another machine. The default
    // implementations are for local nodes.

    async fn state(&self, process: &Process) -> Result<ProcessState> {
        Ok(process::state(process))
    }
    /// Waits until the process is in `state`, and returns when that was observed. Fails after `limit`.
    async fn await_state(
        &self,
        process: &Process,
        state: ProcessState,
        limit: Duration,
    ) -> Result<Instant> {
        process::await_state(process, state, limit).await
    }

    /// Creates a directory and its parents. Idempotent.
    async fn create_dir(&self, path: &Path) -> Result<()> {
        files::create_dir(path)
    }
    /// Removes a directory recursively. Idempotent.
    async fn remove_dir(&self, path: &Path) -> Result<()> {
        files::remove_dir(path)
    }
    /// Moves the files below a directory out of the page cache, or into it.
    async fn prepare_page_cache(&self, path: &Path, cache: page_cache::PageCache) -> Result<()> {
        let path = path.to_owned();
        let prepared = crate::blocking::spawn(move || cache.prepare(&path)).await;
        prepared
            .map_err(|error| Error::Failed(format!("cannot prepare the page cache: {error}")))?
    }
    /// Creates or replaces a file in an existing directory.
    async fn write(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        files::write_synced(path, bytes)
    }
    /// Reads up to `max_bytes` of a file, starting at `offset`, or the end of the file if there is no offset.
    async fn read(&self, path: &Path, offset: Option<u64>, max_bytes: u64) -> Result<Vec<u8>> {
        files::read(path, offset, max_bytes)
    }
    /// Returns the size in bytes of a file, or of all files in a directory.
    async fn bytes(&self, path: &Path) -> Result<u64> {
        // A disk that is frozen at a crash point may hold the lock of a directory. Listing it on the runtime would block the
        // task that has to resume the disk.
        let path = path.to_owned();
        let measured = crate::blocking::spawn(move || files::bytes(&path)).await;
        measured.map_err(|error| Error::Failed(format!("cannot measure a directory: {error}")))?
    }
    /// Returns the size of a program's log. That is never on a simulated disk, so it needs no thread of its own.
    async fn log_bytes(&self, log: &Path) -> Result<u64> {
        Ok(log.metadata().map_err(files::at(log))?.len())
    }
    /// Returns the resident memory of a process in bytes, or 0 if it has exited.
    async fn resident(&self, process: &Process) -> Result<u64> {
        Ok(files::resident(process))
    }
    /// Returns the resident memory of a process and its descendants in bytes, or 0 if it has exited.
    async fn memory(&self, process: &Process) -> Result<u64> {
        let process = process.clone();
        let measured = crate::blocking::spawn(move || process::usage::memory(&process)).await;
        measured.map_err(|error| Error::Failed(format!("cannot measure memory: {error}")))
    }
    /// Flushes the file system of `directory`, and returns the counters of what a server has written, if the kernel has them.
    async fn write_counters(
        &self,
        server: &Process,
        directory: &Path,
    ) -> Result<Option<process::device_writes::WriteCounters>> {
        let (server, directory) = (server.clone(), directory.to_owned());
        let read = move || process::device_writes::WriteCounters::read(&server, &directory);
        let counters = crate::blocking::spawn(read).await;
        counters.map_err(|error| Error::Failed(format!("cannot count written bytes: {error}")))
    }
    /// Returns what a server and its descendants have done so far.
    async fn activity(&self, server: &Process) -> Result<process::usage::Activity> {
        Ok(process::usage::Activity::read(server))
    }
    /// Returns the total CPU time of all threads of a process. Fails if it has exited.
    async fn cpu_time(&self, process: &Process) -> Result<Duration> {
        process::stat::cpu_time(process)
    }
}

/// A directed link.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Link {
    pub from: NodeId,
    pub to: NodeId,
}

/// The links between nodes. Every directed link (`from`, `to`) is separate, and the controller is an endpoint like any
/// node.
#[async_trait]
pub trait Network: Send + Sync {
    /// Blocks all traffic from `from` to `to` until [`Network::restore`], and returns when that took effect. Idempotent.
    async fn cut(&self, from: &NodeId, to: &NodeId) -> Result<Instant>;
    /// Heals a link that was cut, so that packets from `from` reach `to` again.
    async fn restore(&self, from: &NodeId, to: &NodeId) -> Result<()>;
    /// Makes a cut link abort each TCP connection that sends on it, so that no queued data arrives when it is restored.
    /// Returns false if the network cannot do that.
    async fn reset_until_restored(&self, _from: &NodeId, _to: &NodeId) -> Result<bool> {
        Ok(false)
    }
    /// Returns why [`Network::shape`] is unsupported, or `None` if it is supported.
    fn no_shapes(&self) -> Option<String> {
        Some(environments::NO_TRAFFIC_SHAPING.into())
    }
    /// Sets the link's loss, duplication and delay. A cut link stays cut. Fails if the network does not work at the
    /// packet level.
    async fn shape(&self, from: &NodeId, to: &NodeId, _quality: LinkQuality) -> Result<()> {
        Err(Error::Unsupported(format!(
            "the link from {from} to {to} can be blocked, but not delayed or made lossy: that needs the netns \
             environment"
        )))
    }
    /// Sets the capacity of a link, which [`Network::heal`] does not change.
    fn set_capacity(&self, from: &NodeId, to: &NodeId, _capacity: LinkCapacity) -> Result<()> {
        Err(Error::Unsupported(format!(
            "cannot limit the link from {from} to {to}: that needs the netns environment"
        )))
    }
    /// Makes a link hold its packets, or deliver the held ones in order.
    async fn hold(&self, from: &NodeId, to: &NodeId, _holds: bool) -> Result<()> {
        Err(Error::Unsupported(format!(
            "the link from {from} to {to} can't hold packets back: that needs the netns environment"
        )))
    }
    /// Returns the number of packets that the link currently holds.
    fn held(&self, _from: &NodeId, _to: &NodeId) -> u64 {
        0
    }
    /// Resets the link's [`HeldRequests`] and arms it to hold the requests of single TCP connections, while all other
    /// traffic passes.
    ///
    /// The next segment from `from` to `to` with at least `min_bytes` of payload (at least 1) seizes its connection.
    /// Segments carry less than 64 KiB, and a large request may arrive in segments of only a few kilobytes. The network
    /// keeps and acknowledges the connection's data until the sender pauses for 20 ms, or for at most 150 ms (50 ms and
    /// 2 s for bulk data). It then resets the sender's side only, so that the sender reconnects. Up to 4 connections
    /// are seized, within 100 ms of the first. Connections that are already held stay held.
    async fn hold_requests(&self, from: &NodeId, to: &NodeId, _min_bytes: u64) -> Result<()> {
        Err(Error::Unsupported(format!(
            "cannot hold requests on the link from {from} to {to}: that needs the netns environment"
        )))
    }
    /// Disarms the link and starts to deliver the held requests on their original connections, even if the sender has
    /// exited. Idempotent.
    ///
    /// A delivery is abandoned if the receiver resets the connection or acknowledges nothing for a second, as on a cut
    /// link. [`Network::shape`] and [`Network::hold`] do not affect it. The receiver's responses are discarded, and its
    /// side is reset 200 ms after the delivery.
    async fn release_requests(&self, _from: &NodeId, _to: &NodeId) -> Result<()> {
        Ok(())
    }
    /// Returns the progress of [`Network::hold_requests`] and [`Network::release_requests`].
    fn held_requests(&self, _from: &NodeId, _to: &NodeId) -> HeldRequests {
        HeldRequests::default()
    }
    /// Returns the number of bytes that the link has carried, with headers and retransmissions, if they are counted.
    fn bytes_carried(&self, _from: &NodeId, _to: &NodeId) -> Option<u64> {
        None
    }
    /// Restores every link, removes all impairments and releases held requests.
    async fn heal(&self) -> Result<()>;
    async fn counters(&self, from: &NodeId, to: &NodeId) -> Result<LinkCounters>;
    /// Cuts several links as simultaneously as possible, and returns when the last cut took effect.
    async fn cut_all(&self, links: &[Link]) -> Result<Instant> {
        let cuts = links.iter().map(|link| self.cut(&link.from, &link.to));
        let last = try_join_all(cuts).await?.into_iter().max();
        Ok(last.unwrap_or_else(Instant::now))
    }
    /// Heals all of these links.
    async fn restore_all(&self, links: &[Link]) -> Result<()> {
        let healing = links.iter().map(|link| self.restore(&link.from, &link.to));
        try_join_all(healing).await.map(drop)
    }
    /// Returns the counters of several links, in the same order.
    async fn counters_of_all(&self, links: &[Link]) -> Result<Vec<LinkCounters>> {
        let queries = links.iter().map(|link| self.counters(&link.from, &link.to));
        try_join_all(queries).await
    }
    /// Sends a probe from `from` to `to`, and returns whether it arrived within `limit`. Used to verify a cut and its
    /// healing.
    async fn probe(&self, from: &NodeId, to: &NodeId, limit: Duration) -> Result<bool>;
}

/// The nodes and the network of a run.
#[async_trait]
pub trait Environment: Send + Sync {
    /// Returns the name: `netns`, `loopback`, `ssh` or `vagrant`.
    fn name(&self) -> &'static str;
    fn nodes(&self) -> &[Arc<dyn Node>];
    fn network(&self) -> Option<Arc<dyn Network>>;
    /// Returns the address at which the controller's clients reach `port` of a node, through a link that can be cut.
    fn client_addr(&self, node: &NodeId, port: u16) -> SocketAddr;
    /// Returns a local directory for the clients' files.
    fn client_dir(&self) -> Option<&Path> {
        self.nodes().first()?.dir().parent()
    }
    /// Describes the nodes' machines and their clock offsets, as pairs of label and text. Empty for local environments.
    async fn machines(&self) -> Vec<(String, String)> {
        Vec::new()
    }
    /// Returns the boot ids of the nodes' machines. Nodes on one machine share an id, even in different namespaces.
    fn boots(&self) -> Vec<String> {
        vec![process::stat::machine(&process::boot()).to_owned()]
    }
    /// Returns whether the nodes are machines that can be rebooted.
    fn reboots(&self) -> bool {
        false
    }
    /// Returns why the nodes' clocks cannot be skewed, or `None` if they can.
    fn no_clocks(&self) -> Option<String> {
        Some(environments::NO_CLOCKS.into())
    }
    /// Returns why the nodes cannot have simulated disks, or `None` if they can.
    fn no_disks(&self) -> Option<String> {
        Some(disk::NO_DISKS.into())
    }
    /// Mounts a simulated disk over a directory that all nodes share, until the environment is torn down.
    async fn mount_shared_disk(&self, _dir: &Path) -> Result<()> {
        Err(Error::Unsupported(disk::NO_DISKS.into()))
    }
    /// Returns the shared simulated disk, if one is mounted.
    fn shared_disk(&self) -> Option<Arc<dyn disk::Disk>> {
        None
    }
    /// Returns the intervals so far in which the controller had no connection to a node.
    fn outages(&self) -> Vec<ConnectionOutage> {
        Vec::new()
    }
    /// Returns whether every node has given up the run for good, so that nothing is left to wait for.
    fn is_abandoned(&self) -> bool {
        false
    }
    /// Returns the time that a request takes longer, if the clients reach the nodes through tunnels.
    fn tunnel_round_trip(&self) -> Option<Duration> {
        None
    }
    /// Returns the intervals so far in which a tunnel was broken, except by a requested reboot.
    fn tunnel_breaks(&self) -> Vec<ConnectionOutage> {
        Vec::new()
    }
    /// Lets the timers of the programs that start from now on expire a little late, if the nodes share this machine. That saves
    /// CPU time, but lengthens measured times.
    fn coalesce_timers(&self) {}
    /// Kills every process and undoes all changes. Idempotent.
    async fn teardown(&self) -> Result<()>;
}

/// Creates `<dir>/<node>` and returns its absolute path.
fn create_node_dir(dir: &Path, node: &NodeId) -> Result<PathBuf> {
    let node_dir = dir.join(node.as_str());
    std::fs::create_dir_all(&node_dir)
        .and_then(|()| node_dir.canonicalize())
        .map_err(Error::io(node_dir.display().to_string()))
}

impl Error {
    /// Returns a function for `map_err` that adds the operation or path to an I/O error.
    pub(crate) fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }

    /// Like [`Self::io`], for system calls.
    pub(crate) fn system(what: impl Into<String>) -> impl FnOnce(nix::errno::Errno) -> Self {
        let failed = Self::io(what);
        move |errno| failed(errno.into())
    }

    fn not_a_machine(node: &NodeId) -> Self {
        Self::Unsupported(format!("{node} is not a separate machine"))
    }

    pub(crate) fn unknown(node: &NodeId) -> Self {
        Self::Failed(format!("no node {node} in this environment"))
    }
}

impl NodeId {
    pub fn new(name: impl Into<Arc<str>>) -> Self {
        Self(name.into())
    }

    pub fn controller() -> Self {
        Self::new("controller")
    }

    /// Returns the name of the node with this number, starting at 1.
    pub fn numbered(number: usize) -> Self {
        Self::new(format!("n{number}"))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}->{}", self.from, self.to)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
