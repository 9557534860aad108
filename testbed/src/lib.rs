//! Where systems run: nodes, the network between them, and the processes on them.
//!
//! An [`Environment`] gives [`Node`]s and, where it can, a [`Network`] whose every directed link can be
//! cut. Whatever an environment makes (namespaces, links, processes, proxies) ends with the process
//! that made it, however that process ends.
//!
//! | module | what it is |
//! |---|---|
//! | [`loopback`] | nodes on addresses 127.x.y.z, a proxy per directed pair; needs nothing |
//! | [`netns`] | nodes in network namespaces, a packet switch of our own; needs root or user namespaces |
//! | [`environments`] | all kinds of them, in one table |
//! | [`process`] | starting, signalling and reaping programs |
//! | [`disk`] | disks of nodes on which things can go wrong |
//! | [`files`] | what a node of this machine is asked about its files |
//! | [`content`] | programs told by what is in them |
//! | [`tree`], [`container`] | folders packed and unpacked; programs that have one as their root |
//! | [`remote`] | nodes on other machines, through an agent on each |
//! | [`doctor`] | what this machine can do, and the choice of an environment |

pub mod container;
pub mod content;
pub mod disk;
pub mod doctor;
mod ends;
pub mod environments;
pub mod files;
pub mod loopback;
pub mod netns;
pub mod process;
pub mod remote;
#[cfg(feature = "ssh")]
pub mod ssh;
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

/// A machine's name: `n1`, `n2`, ...; [`NodeId::controller`] is where the clients are.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(Arc<str>);

/// What went wrong, with the node or path it went wrong at.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{what}: {source}")]
    Io {
        what: String,
        source: std::io::Error,
    },
    /// The environment lacks what was asked for; the text says what and how to get it.
    #[error("{0}")]
    Unsupported(String),
    /// The process has ended (or its id belongs to another by now): there is nothing to signal.
    #[error("{}: process {} is gone", .0.node, .0.pid)]
    Gone(Process),
    #[error("{0}")]
    Failed(String),
}

/// Tells a program that `netns::enter` has started again which part it plays; never handed to nodes.
const STAGE_VARIABLE: &str = "TESTBED_STAGE";

pub type Result<T> = std::result::Result<T, Error>;

/// A program to run on a node.
#[derive(Clone, Debug)]
pub struct Program {
    pub path: PathBuf,
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    /// Standard output and error are appended to this file.
    pub log: PathBuf,
}

/// A started program: its process id as seen by the controller, and the time the kernel started it, so
/// that a process id used again by another program is never mistaken for it.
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

/// What the kernel says of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProcessState {
    Running,
    /// By SIGSTOP.
    Stopped,
    Gone,
}

/// Counts of one directed link since it was made: the proof that a network fault took effect.
/// Packets in `netns`; chunks of a byte stream in `loopback`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkCounters {
    pub passed: u64,
    /// Dropped (netns) or held back (loopback) because the link was cut.
    pub cut: u64,
    /// Dropped by the link's quality, or for want of room in a queue. Never in `loopback`.
    #[serde(default)]
    pub lost: u64,
    /// Sent once more by the link's quality. On other machines only probes are counted that came twice.
    #[serde(default)]
    pub doubled: u64,
}

/// How well a link that is not cut carries packets. The default is perfect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LinkQuality {
    /// The probability that a packet is lost, from 0 to 1.
    pub loss: f64,
    /// The probability that a packet arrives twice, from 0 to 1.
    pub duplicate: f64,
    /// How long every packet is under way.
    pub delay: Duration,
    /// The most that is added to the delay, evenly distributed: packets then overtake each other.
    pub jitter: Duration,
}

/// A time in which the controller had no connection to a node on another machine. Its servers and faults go on, unless it
/// lasts for longer than its agent waits.
#[derive(Clone, Debug, PartialEq)]
pub struct Gap {
    pub node: NodeId,
    pub lost: Instant,
    /// `None`: it is not back yet.
    pub back: Option<Instant>,
    /// What was found at last, and what became of the servers and faults there.
    pub why: String,
    /// The machine was told to start anew.
    pub asked_for: bool,
}

/// A machine of the environment.
#[async_trait]
pub trait Node: Send + Sync {
    fn id(&self) -> &NodeId;
    /// The address that programs on this node listen on.
    fn addr(&self) -> IpAddr;
    /// The node's own folder: binaries, data, logs.
    fn dir(&self) -> &Path;
    /// Where a program on this node reaches `port` of `peer`.
    fn route(&self, peer: &NodeId, port: u16) -> SocketAddr;
    /// Starts a program; it dies with the controller.
    async fn spawn(&self, program: &Program) -> Result<Process>;
    /// Makes a program of the controller's machine available on the node; where it is there.
    async fn install(&self, program: &Path) -> Result<PathBuf> {
        Ok(program.to_owned())
    }
    /// Brings files to a node on another machine, unless it has those of this hash; the folder that they are in there.
    async fn install_tree(
        &self,
        _name: &str,
        _sha256: &str,
        _tree: Arc<tree::Tree>,
    ) -> Result<PathBuf> {
        Err(Error::no_machine(self.id()))
    }
    /// The program on the node that has [`container::COMMAND`].
    fn runner(&self) -> PathBuf {
        container::own_program()
    }
    /// What changes whenever the node's machine starts anew; an error where the node is no machine of its own.
    async fn boot(&self) -> Result<String> {
        Err(Error::no_machine(self.id()))
    }
    /// Starts the node's machine anew at once, as its reset button does, if it is in this boot still. Returns when it
    /// answers no more. Never the machine that this runs on.
    async fn reboot(&self, _boot: &str) -> Result<()> {
        Err(Error::no_machine(self.id()))
    }
    /// By how much the wall clock of the node's machine is ahead of the controller's.
    async fn clock_offset(&self) -> Result<ClockOffset> {
        // It is the same.
        Ok(ClockOffset::default())
    }
    /// Sets the wall clock of the node's machine so far ahead of what it would show otherwise, or behind it; 0 sets it
    /// right again.
    async fn set_clock(&self, _ahead_ms: i64) -> Result<()> {
        Err(Error::no_machine(self.id()))
    }
    /// To be called before any program is started on a node whose clock is to be set.
    fn prepare_clock(&self) -> Result<()> {
        Ok(())
    }
    /// An error if the process would not notice that the clock is set.
    fn check_clock_of(&self, _process: &Process) -> Result<()> {
        Ok(())
    }
    /// Puts a disk on which things can go wrong under this folder of the node, until the environment ends.
    async fn mount_disk(&self, _folder: &Path) -> Result<()> {
        Err(Error::Unsupported(disk::NO_DISKS.into()))
    }
    /// That disk, where there is one.
    fn disk(&self) -> Option<Arc<dyn disk::Disk>> {
        None
    }
    /// Why a process that is gone may not have ended by itself: what the environment had it run in is not there any more.
    fn taken_down(&self, _process: &Process) -> Option<String> {
        None
    }
    async fn signal(&self, process: &Process, signal: Signal) -> Result<()>;
    // The node's processes and files are looked at through it, since they may be on another machine. Those of a node of
    // this machine are where their ids and paths say.

    async fn state(&self, process: &Process) -> Result<ProcessState> {
        Ok(process::state(process))
    }
    /// Waits until the process is in `state`; an error after `limit`. Returns when it was seen to be.
    async fn await_state(
        &self,
        process: &Process,
        state: ProcessState,
        limit: Duration,
    ) -> Result<Instant> {
        process::await_state(process, state, limit).await
    }

    /// Makes a folder and those above it. Idempotent.
    async fn make_folder(&self, path: &Path) -> Result<()> {
        files::make_folder(path)
    }
    /// Removes a folder with all that is in it. Idempotent.
    async fn remove_folder(&self, path: &Path) -> Result<()> {
        files::remove_folder(path)
    }
    /// Writes a file anew, in a folder that is there.
    async fn write(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        files::write_synced(path, bytes)
    }
    /// Bytes of a file, so many at most, from an offset on; without one its last.
    async fn read(&self, path: &Path, offset: Option<u64>, most: u64) -> Result<Vec<u8>> {
        files::read(path, offset, most)
    }
    /// Bytes of a file, or of all files in a folder.
    async fn bytes(&self, path: &Path) -> Result<u64> {
        files::bytes(path)
    }
    /// Bytes of a process's memory that are resident; 0 if it has ended.
    async fn resident(&self, process: &Process) -> Result<u64> {
        Ok(files::resident(process))
    }
    /// Processor time that a process has received since its start, in all its threads; an error if it has ended.
    async fn processor_time(&self, process: &Process) -> Result<Duration> {
        process::stat::processor_time(process)
    }
}

/// A directed link.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Link {
    pub from: NodeId,
    pub to: NodeId,
}

/// The links between nodes. Every directed link (`from`, `to`) is separate; the controller is an end
/// like any node.
#[async_trait]
pub trait Network: Send + Sync {
    /// Nothing passes from `from` to `to` any more. Idempotent. Returns since when.
    async fn cut(&self, from: &NodeId, to: &NodeId) -> Result<Instant>;
    async fn mend(&self, from: &NodeId, to: &NodeId) -> Result<()>;
    /// Makes a cut link abort each TCP connection that sends on it, so that no queued data arrive when it is mended.
    /// Returns false if the network cannot do that.
    async fn reset_until_mended(&self, _from: &NodeId, _to: &NodeId) -> Result<bool> {
        Ok(false)
    }
    /// Why links can't be given a quality, if they can't.
    fn no_shapes(&self) -> Option<String> {
        Some(environments::NO_SHAPES.into())
    }
    /// Sets how well the link carries packets; a cut stays a cut. Refused where links carry no packets.
    async fn shape(&self, from: &NodeId, to: &NodeId, _quality: LinkQuality) -> Result<()> {
        Err(Error::Unsupported(format!(
            "the link from {from} to {to} can be cut, but not slowed or made lossy: that needs the netns environment"
        )))
    }
    /// Has a link keep its packets, or deliver those that it has kept, in their order.
    async fn hold(&self, from: &NodeId, to: &NodeId, _holds: bool) -> Result<()> {
        Err(Error::Unsupported(format!(
            "the link from {from} to {to} can't hold packets back: that needs the netns environment"
        )))
    }
    /// How many packets it keeps now.
    fn held(&self, _from: &NodeId, _to: &NodeId) -> u64 {
        0
    }
    /// Returns the number of bytes that the link has carried, with headers and retransmissions, if they are counted.
    fn bytes_carried(&self, _from: &NodeId, _to: &NodeId) -> Option<u64> {
        None
    }
    /// Mends every link and makes it perfect.
    async fn heal(&self) -> Result<()>;
    async fn counters(&self, from: &NodeId, to: &NodeId) -> Result<LinkCounters>;
    /// Cuts many links, as close together as can be. Returns since when all are cut.
    async fn cut_all(&self, links: &[Link]) -> Result<Instant> {
        let cuts = links.iter().map(|link| self.cut(&link.from, &link.to));
        let last = try_join_all(cuts).await?.into_iter().max();
        Ok(last.unwrap_or_else(Instant::now))
    }
    async fn mend_all(&self, links: &[Link]) -> Result<()> {
        let mending = links.iter().map(|link| self.mend(&link.from, &link.to));
        try_join_all(mending).await.map(drop)
    }
    /// Of many links, in their order.
    async fn counters_of_all(&self, links: &[Link]) -> Result<Vec<LinkCounters>> {
        let asking = links.iter().map(|link| self.counters(&link.from, &link.to));
        try_join_all(asking).await
    }
    /// Sends something from `from` to `to` and says whether it arrived within `limit`: the proof of a
    /// cut, and of its healing.
    async fn probe(&self, from: &NodeId, to: &NodeId, limit: Duration) -> Result<bool>;
}

/// Where a run takes place.
#[async_trait]
pub trait Environment: Send + Sync {
    /// `netns` or `loopback`.
    fn name(&self) -> &'static str;
    fn nodes(&self) -> &[Arc<dyn Node>];
    fn network(&self) -> Option<Arc<dyn Network>>;
    /// Where the controller's clients reach `port` of a node (through the link that can be cut).
    fn client_addr(&self, node: &NodeId, port: u16) -> SocketAddr;
    /// A folder of this machine, for the files of clients.
    fn client_folder(&self) -> Option<&Path> {
        self.nodes().first()?.dir().parent()
    }
    /// What the nodes' machines are, and how their clocks have gone so far, by names to show; nothing where that is this
    /// machine.
    async fn machines(&self) -> Vec<(String, String)> {
        Vec::new()
    }
    /// The boots of the machines that the nodes are on: the same of two nodes on one machine, be it in namespaces.
    fn boots(&self) -> Vec<String> {
        vec![process::stat::machine(&process::boot()).to_owned()]
    }
    /// Whether nodes are machines that can be started anew.
    fn reboots(&self) -> bool {
        false
    }
    /// Why the clocks of nodes can't be set wrong, if they can't.
    fn no_clocks(&self) -> Option<String> {
        Some(environments::NO_CLOCKS.into())
    }
    /// Why nodes can't have disks on which things can go wrong, if they can't.
    fn no_disks(&self) -> Option<String> {
        Some(disk::NO_DISKS.into())
    }
    /// Puts a disk on which things can go wrong under a folder that all nodes share, until the environment ends.
    async fn mount_shared_disk(&self, _folder: &Path) -> Result<()> {
        Err(Error::Unsupported(disk::NO_DISKS.into()))
    }
    /// That disk, where there is one.
    fn shared_disk(&self) -> Option<Arc<dyn disk::Disk>> {
        None
    }
    /// When a node could not be reached by the controller's own connection, so far.
    fn gaps(&self) -> Vec<Gap> {
        Vec::new()
    }
    /// Ends every process and undoes everything. Idempotent.
    async fn teardown(&self) -> Result<()>;
}

/// Makes and returns `<dir>/<node>`, as an absolute path.
fn node_folder(dir: &Path, node: &NodeId) -> Result<PathBuf> {
    let folder = dir.join(node.as_str());
    std::fs::create_dir_all(&folder)
        .and_then(|()| folder.canonicalize())
        .map_err(Error::io(folder.display().to_string()))
}

impl Error {
    /// For `map_err`: an I/O error with what was being done, or the path it was done to.
    pub(crate) fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }

    /// The same for system calls.
    pub(crate) fn system(what: impl Into<String>) -> impl FnOnce(nix::errno::Errno) -> Self {
        let failed = Self::io(what);
        move |errno| failed(errno.into())
    }

    fn no_machine(node: &NodeId) -> Self {
        Self::Unsupported(format!("{node} is no machine of its own"))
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

    /// The name of the `number`-th node, counted from 1.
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
