//! The environment of network namespaces: every node has its own network, hostname and mounts, and every
//! packet between nodes goes through a switch of our own.
//!
//! ```text
//!  n1            n2            controller            namespaces of the ends
//!  eth0          eth0          eth0                  10.88.0.1   10.88.0.2   10.88.0.254
//!   │             │             │                    veth pairs
//!  to-n1         to-n2         to-controller         namespace of the switch
//!   └── packet sockets ── switch thread ──┘          one quality and one set of counters per direction
//! ```
//!
//! Start reading at [`enter()`], which brings the whole program into namespaces in which nothing can be
//! left behind; then `links` (the cables), `switch` (the thread that moves packets) and `fate` (what
//! happens to one).

mod address;
pub mod clock;
mod enter;
mod fate;
mod links;
mod packet;
mod probe;
mod reset;
mod switch;
mod tether;

pub use enter::{Entered, enter, is_inside};
pub(crate) use packet::open as open_packet_socket;

use crate::disk::{self, Disk};
use crate::ends::{CONTROLLER, End, Ends, Pairs};
use crate::process::{Confinement, Spawner, Workplace, lock};
use crate::{
    ClockOffset, Environment, Error, LinkCounters, LinkQuality, Network, Node, NodeId, Process,
    Program, Result, Signal,
};
use async_trait::async_trait;
use fate::Link;
use links::Namespaces;
use probe::Probes;
use std::ffi::CString;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};
use switch::Switch;

/// How long the end of processes may take once they are killed.
const TEARDOWN_LIMIT: Duration = Duration::from_secs(10);

pub struct Netns {
    nodes: Vec<Arc<dyn Node>>,
    spawner: Arc<Spawner>,
    fabric: Arc<Fabric>,
    namespaces: Namespaces,
    /// Of each node, and the one that they share.
    disks: Vec<Slot>,
    shared: Slot,
}

/// A disk on which things can go wrong, once there is one.
type Slot = Arc<Mutex<Option<Arc<dyn Disk>>>>;

struct Fabric {
    ends: Ends,
    links: Arc<Pairs<Link>>,
    switch: Switch,
    probes: Probes,
}

struct Host {
    end: End,
    place: Workplace,
    spawner: Arc<Spawner>,
    ends: Ends,
    disk: Slot,
    clock: OnceLock<clock::Clock>,
}

impl Netns {
    /// `nodes` nodes named `n1`, `n2`, ... with folders `<dir>/n1`, ... Only inside [`enter()`], in a
    /// tokio runtime, and one at a time.
    pub async fn new(nodes: usize, dir: &Path) -> Result<Arc<Self>> {
        if !is_inside() {
            return Err(Error::Unsupported(
                "the netns environment needs the program to have called netns::enter first".into(),
            ));
        }
        let ends = Ends::new(nodes)?;
        let spawner = Arc::new(Spawner::new()?);
        let namespaces = Namespaces::new(&ends)?;
        let interfaces = namespaces.connect(&ends)?;
        let links = Arc::new(Pairs::new(&ends, Link::default));
        let switch = links::inside(namespaces.switch(), || {
            Switch::start(&ends, &interfaces, links.clone())
        })?;
        let probes = Probes::open(&ends, &namespaces)?;
        let mut hosts: Vec<Arc<dyn Node>> = Vec::new();
        let shared = Slot::default();
        let mut disks = vec![shared.clone()];
        for end in ends.nodes() {
            let disk = Slot::default();
            disks.push(disk.clone());
            hosts.push(Arc::new(Host {
                end,
                place: place(&ends, end, &namespaces, dir)?,
                spawner: spawner.clone(),
                ends: ends.clone(),
                disk,
                clock: OnceLock::new(),
            }));
        }
        Ok(Arc::new(Self {
            nodes: hosts,
            spawner,
            fabric: Arc::new(Fabric {
                ends,
                links,
                switch,
                probes,
            }),
            namespaces,
            disks,
            shared,
        }))
    }
}

/// A node's folder, and the confinement of its programs.
fn place(ends: &Ends, end: End, namespaces: &Namespaces, dir: &Path) -> Result<Workplace> {
    let node = ends.name(end).clone();
    let folder = crate::node_folder(dir, &node)?;
    let network = namespaces
        .of(end)
        .try_clone()
        .map_err(Error::io(format!("{node}: keep the network namespace")))?;
    Ok(Workplace {
        confinement: Some(Arc::new(Confinement {
            network,
            hostname: node.to_string(),
            hosts: hosts_file(ends, &folder)?,
        })),
        node,
        dir: folder,
    })
}

/// Writes the names of all ends, to be seen as `/etc/hosts`; none where the machine has no such file.
fn hosts_file(ends: &Ends, folder: &Path) -> Result<Option<CString>> {
    if !Path::new("/etc/hosts").exists() {
        return Ok(None);
    }
    let mut text = String::from("127.0.0.1 localhost\n");
    for end in ends.all() {
        text += &format!("{} {}\n", address::ip(end), ends.name(end));
    }
    let path = folder.join("hosts");
    let shown = path.display().to_string();
    std::fs::write(&path, text).map_err(Error::io(shown.clone()))?;
    CString::new(path.as_os_str().as_bytes())
        .map(Some)
        .map_err(|_| Error::Failed(format!("{shown}: a path can't hold a zero byte")))
}

/// Puts a disk under the folder, unless the slot has one.
fn mount(slot: &Slot, folder: &Path) -> Result<()> {
    let mut disk = lock(slot);
    if disk.is_none() {
        crate::files::make_folder(folder)?;
        *disk = Some(disk::mount(folder)?);
    }
    Ok(())
}

#[async_trait]
impl Environment for Netns {
    fn name(&self) -> &'static str {
        "netns"
    }

    fn nodes(&self) -> &[Arc<dyn Node>] {
        &self.nodes
    }

    fn network(&self) -> Option<Arc<dyn Network>> {
        Some(self.fabric.clone())
    }

    fn no_clocks(&self) -> Option<String> {
        clock::unavailable()
    }

    fn no_disks(&self) -> Option<String> {
        disk::unavailable()
    }

    async fn mount_shared_disk(&self, folder: &Path) -> Result<()> {
        mount(&self.shared, folder)
    }

    fn shared_disk(&self) -> Option<Arc<dyn Disk>> {
        lock(&self.shared).clone()
    }

    fn client_addr(&self, node: &NodeId, port: u16) -> SocketAddr {
        route(&self.fabric.ends, node, port)
    }

    async fn teardown(&self) -> Result<()> {
        let ended = self.spawner.end(TEARDOWN_LIMIT).await;
        let disks: Vec<_> = self.disks.iter().map(|disk| lock(disk).take()).collect();
        // Unmounting waits for the kernel.
        let unmounted = tokio::task::spawn_blocking(move || drop(disks)).await;
        unmounted.map_err(|error| Error::Failed(format!("unmount the disks: {error}")))?;
        self.fabric.switch.stop();
        self.namespaces.disconnect_controller()?;
        ended
    }
}

#[async_trait]
impl Node for Host {
    fn id(&self) -> &NodeId {
        &self.place.node
    }

    fn addr(&self) -> IpAddr {
        address::ip(self.end)
    }

    fn dir(&self) -> &Path {
        &self.place.dir
    }

    fn route(&self, peer: &NodeId, port: u16) -> SocketAddr {
        route(&self.ends, peer, port)
    }

    async fn spawn(&self, program: &Program) -> Result<Process> {
        let mut program = program.clone();
        program.env.extend(
            self.clock
                .get()
                .into_iter()
                .flat_map(|clock| clock.variables.clone()),
        );
        self.spawner.spawn(&self.place, &program).await
    }

    fn prepare_clock(&self) -> Result<()> {
        let clock = clock::Clock::new(self.dir())?;
        self.clock.get_or_init(|| clock);
        Ok(())
    }

    fn check_clock_of(&self, process: &Process) -> Result<()> {
        clock::check(process)
    }

    async fn clock_offset(&self) -> Result<ClockOffset> {
        match self.clock.get() {
            Some(clock) => clock.offset().await,
            None => Ok(ClockOffset::default()),
        }
    }

    async fn set_clock(&self, ahead_ms: i64) -> Result<()> {
        self.clock
            .get()
            .ok_or_else(|| Error::no_machine(self.id()))?
            .set(ahead_ms)
    }

    async fn mount_disk(&self, folder: &Path) -> Result<()> {
        mount(&self.disk, folder)
    }

    fn disk(&self) -> Option<Arc<dyn Disk>> {
        lock(&self.disk).clone()
    }

    async fn signal(&self, process: &Process, signal: Signal) -> Result<()> {
        self.spawner.signal(process, signal)
    }
}

#[async_trait]
impl Network for Fabric {
    async fn cut(&self, from: &NodeId, to: &NodeId) -> Result<Instant> {
        self.link(from, to)?.cut();
        Ok(Instant::now())
    }

    async fn mend(&self, from: &NodeId, to: &NodeId) -> Result<()> {
        self.link(from, to)?.mend();
        Ok(())
    }

    async fn reset_until_mended(&self, from: &NodeId, to: &NodeId) -> Result<bool> {
        self.link(from, to)?.reset_until_mended();
        Ok(true)
    }

    fn no_shapes(&self) -> Option<String> {
        None
    }

    async fn shape(&self, from: &NodeId, to: &NodeId, quality: LinkQuality) -> Result<()> {
        self.link(from, to)?.shape(&quality);
        Ok(())
    }

    async fn hold(&self, from: &NodeId, to: &NodeId, holds: bool) -> Result<()> {
        self.link(from, to)?.hold(holds);
        Ok(())
    }

    fn bytes_carried(&self, from: &NodeId, to: &NodeId) -> Option<u64> {
        self.link(from, to).ok().map(Link::bytes)
    }

    fn held(&self, from: &NodeId, to: &NodeId) -> u64 {
        self.link(from, to).map_or(0, Link::held)
    }

    async fn heal(&self) -> Result<()> {
        for link in self.links.iter() {
            link.shape(&LinkQuality::default());
            link.mend();
            link.hold(false);
        }
        Ok(())
    }

    async fn counters(&self, from: &NodeId, to: &NodeId) -> Result<LinkCounters> {
        Ok(self.link(from, to)?.counters())
    }

    async fn probe(&self, from: &NodeId, to: &NodeId, limit: Duration) -> Result<bool> {
        let (source, target) = self.ends.pair(from, to)?;
        self.probes.send(source, target, limit).await
    }
}

impl Fabric {
    fn link(&self, from: &NodeId, to: &NodeId) -> Result<&Link> {
        let (source, target) = self.ends.pair(from, to)?;
        Ok(self.links.get(source, target))
    }
}

/// Everyone reaches a node at its own address. An unknown one gets an address that nobody has.
fn route(ends: &Ends, peer: &NodeId, port: u16) -> SocketAddr {
    let address = ends.find(peer).map(address::ip);
    SocketAddr::new(address.unwrap_or_else(|_| address::ip(CONTROLLER)), port)
}
