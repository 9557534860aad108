//! The environment of network namespaces. Every node has its own network, hostname and mounts, and every packet between
//! nodes passes through a user-space switch.
//!
//! ```text
//!  n1            n2            controller            namespaces of the endpoints
//!  eth0          eth0          eth0                  10.88.0.1   10.88.0.2   10.88.0.254
//!   │             │             │                    veth pairs
//!  to-n1         to-n2         to-controller         namespace of the switch
//!   └── packet sockets ── switch thread ──┘          one quality and one set of counters per direction
//! ```
//!
//! Start reading at [`enter()`], which moves the whole program into namespaces that guarantee cleanup. Continue with
//! `links` (the veth pairs), `switch` (the thread that forwards packets) and `link_state` (the decision on each
//! packet). `request_hold` holds the requests of single TCP connections.

mod address;
pub mod clock;
mod enter;
mod link_state;
mod links;
pub(crate) mod netlink;
mod packet;
mod probe;
mod request_hold;
mod reset;
mod segment;
mod switch;
mod tether;

pub use enter::is_reexecuted;
pub use enter::{Entered, enter, is_inside, isolate_thread};
pub(crate) use packet::open as open_packet_socket;

use crate::disk::{self, Disk};
use crate::endpoints::{CONTROLLER, Endpoint, Endpoints, Pairs};
use crate::process::{Confinement, LaunchContext, Spawner, lock};
use crate::tracer::{Catalog, Tracer};
use crate::{
    ClockOffset, Environment, Error, HeldRequests, LinkCounters, LinkQuality, Network, Node,
    NodeId, Process, Program, Result, Signal,
};
use async_trait::async_trait;
use link_state::Link;
use links::Namespaces;
use probe::Probes;
use std::ffi::CString;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};
use switch::Switch;

/// Maximum time to wait for killed processes to exit.
const TEARDOWN_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Netns {
    nodes: Vec<Arc<dyn Node>>,
    spawner: Arc<Spawner>,
    fabric: Arc<Fabric>,
    namespaces: Namespaces,
    /// The disk of each node, and the shared one.
    disks: Vec<Slot>,
    shared: Slot,
}

/// Holds a simulated disk once it is mounted.
type Slot = Arc<Mutex<Option<Arc<dyn Disk>>>>;

struct Fabric {
    endpoints: Endpoints,
    links: Arc<Pairs<Link>>,
    switch: Switch,
    probes: Probes,
}

struct Host {
    endpoint: Endpoint,
    context: LaunchContext,
    spawner: Arc<Spawner>,
    endpoints: Endpoints,
    disk: Slot,
    clock: OnceLock<clock::Clock>,
    tracer: OnceLock<Arc<Tracer>>,
}

impl Host {
    async fn start(&self, program: &Program, tracer: Option<Arc<Tracer>>) -> Result<Process> {
        let (mut program, clock) = (program.clone(), self.clock.get());
        (program.env).extend(clock.into_iter().flat_map(|clock| clock.variables.clone()));
        (self.spawner)
            .spawn_traced(&self.context, &program, tracer)
            .await
    }
}

impl Netns {
    /// Creates `nodes` nodes named `n1`, `n2`, ... with directories `<dir>/n1`, ... Must be called after [`enter()`]
    /// and within a tokio runtime. Only one such environment may exist at a time, apart from those of
    /// threads that have called [`isolate_thread`].
    pub async fn new(nodes: usize, dir: &Path) -> Result<Arc<Self>> {
        if !is_inside() {
            return Err(Error::Unsupported(
                "the netns environment needs the program to have called netns::enter first".into(),
            ));
        }
        let endpoints = Endpoints::new(nodes)?;
        let spawner = Arc::new(Spawner::new()?);
        let namespaces = Namespaces::new(&endpoints)?;
        let interfaces = namespaces.connect(&endpoints)?;
        let links = Arc::new(Pairs::new(&endpoints, Link::default));
        let switch = links::inside(namespaces.switch(), || {
            Switch::start(&endpoints, &interfaces, links.clone())
        })?;
        let probes = Probes::open(&endpoints, &namespaces)?;
        let mut hosts: Vec<Arc<dyn Node>> = Vec::new();
        let shared = Slot::default();
        let mut disks = vec![shared.clone()];
        for endpoint in endpoints.nodes() {
            let disk = Slot::default();
            disks.push(disk.clone());
            hosts.push(Arc::new(Host {
                endpoint,
                context: context(&endpoints, endpoint, &namespaces, dir)?,
                spawner: spawner.clone(),
                endpoints: endpoints.clone(),
                disk,
                clock: OnceLock::new(),
                tracer: OnceLock::new(),
            }));
        }
        Ok(Arc::new(Self {
            nodes: hosts,
            spawner,
            fabric: Arc::new(Fabric {
                endpoints,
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

/// Creates a node's directory and the confinement of its programs.
fn context(
    endpoints: &Endpoints,
    endpoint: Endpoint,
    namespaces: &Namespaces,
    dir: &Path,
) -> Result<LaunchContext> {
    let node = endpoints.name(endpoint).clone();
    let node_dir = crate::create_node_dir(dir, &node)?;
    let network = namespaces
        .for_endpoint(endpoint)
        .try_clone()
        .map_err(Error::io(format!("{node}: keep the network namespace")))?;
    Ok(LaunchContext {
        confinement: Some(Arc::new(Confinement {
            network,
            hostname: node.to_string(),
            hosts: hosts_file(endpoints, &node_dir)?,
        })),
        node,
        dir: node_dir,
    })
}

/// Writes the file that a node sees as `/etc/hosts`. Returns `None` if the machine has no `/etc/hosts` to mount it
/// over.
fn hosts_file(endpoints: &Endpoints, node_dir: &Path) -> Result<Option<CString>> {
    if !Path::new("/etc/hosts").exists() {
        return Ok(None);
    }
    let mut text = String::from("127.0.0.1 localhost\n");
    for endpoint in endpoints.all() {
        text += &format!("{} {}\n", address::ip(endpoint), endpoints.name(endpoint));
    }
    let path = node_dir.join("hosts");
    let path_text = path.display().to_string();
    std::fs::write(&path, text).map_err(Error::io(path_text.clone()))?;
    CString::new(path.as_os_str().as_bytes())
        .map(Some)
        .map_err(|_| Error::Failed(format!("{path_text}: a path cannot contain a NUL byte")))
}

/// Mounts a disk over the directory, unless the slot already has one.
fn mount(slot: &Slot, node_dir: &Path) -> Result<()> {
    let mut disk = lock(slot);
    if disk.is_none() {
        crate::files::create_dir(node_dir)?;
        *disk = Some(disk::mount(node_dir)?);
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

    async fn mount_shared_disk(&self, node_dir: &Path) -> Result<()> {
        mount(&self.shared, node_dir)
    }

    fn shared_disk(&self) -> Option<Arc<dyn Disk>> {
        lock(&self.shared).clone()
    }

    fn client_addr(&self, node: &NodeId, port: u16) -> SocketAddr {
        route(&self.fabric.endpoints, node, port)
    }

    fn coalesce_timers(&self) {
        self.spawner.coalesce_timers();
    }

    async fn teardown(&self) -> Result<()> {
        let kill_result = self.spawner.kill_all(TEARDOWN_TIMEOUT).await;
        let disks: Vec<_> = self.disks.iter().map(|disk| lock(disk).take()).collect();
        // Unmounting blocks.
        let unmounted = crate::blocking::spawn(move || drop(disks)).await;
        unmounted.map_err(|error| Error::Failed(format!("unmount the disks: {error}")))?;
        self.fabric.switch.stop();
        self.namespaces.disconnect_controller()?;
        kill_result
    }
}

#[async_trait]
impl Node for Host {
    fn id(&self) -> &NodeId {
        &self.context.node
    }

    fn addr(&self) -> IpAddr {
        address::ip(self.endpoint)
    }

    fn dir(&self) -> &Path {
        &self.context.dir
    }

    fn route(&self, peer: &NodeId, port: u16) -> SocketAddr {
        route(&self.endpoints, peer, port)
    }

    async fn spawn(&self, program: &Program) -> Result<Process> {
        self.start(program, None).await
    }

    async fn spawn_server(&self, program: &Program) -> Result<Process> {
        self.start(program, self.tracer()).await
    }

    fn trace(&self, catalog: Arc<Catalog>) -> Result<()> {
        self.tracer.get_or_init(|| Arc::new(Tracer::new(catalog)));
        Ok(())
    }

    fn tracer(&self) -> Option<Arc<Tracer>> {
        self.tracer.get().cloned()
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
            .ok_or_else(|| Error::not_a_machine(self.id()))?
            .set(ahead_ms)
    }

    async fn mount_disk(&self, node_dir: &Path) -> Result<()> {
        mount(&self.disk, node_dir)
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

    async fn restore(&self, from: &NodeId, to: &NodeId) -> Result<()> {
        self.link(from, to)?.heal();
        Ok(())
    }

    async fn reset_until_restored(&self, from: &NodeId, to: &NodeId) -> Result<bool> {
        self.link(from, to)?.reset_until_healed();
        Ok(true)
    }

    fn no_shapes(&self) -> Option<String> {
        None
    }

    async fn shape(&self, from: &NodeId, to: &NodeId, quality: LinkQuality) -> Result<()> {
        self.link(from, to)?.shape(&quality);
        Ok(())
    }

    fn set_capacity(
        &self,
        from: &NodeId,
        to: &NodeId,
        capacity: crate::LinkCapacity,
    ) -> Result<()> {
        self.link(from, to)?.set_capacity(capacity);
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

    async fn hold_requests(&self, from: &NodeId, to: &NodeId, min_bytes: u64) -> Result<()> {
        self.link(from, to)?
            .with_request_hold(|hold| hold.arm(min_bytes));
        Ok(())
    }

    async fn release_requests(&self, from: &NodeId, to: &NodeId) -> Result<()> {
        self.link(from, to)?.release_requests();
        Ok(())
    }

    fn held_requests(&self, from: &NodeId, to: &NodeId) -> HeldRequests {
        self.link(from, to)
            .map(Link::held_requests)
            .unwrap_or_default()
    }

    async fn heal(&self) -> Result<()> {
        for link in self.links.iter() {
            link.shape(&LinkQuality::default());
            link.heal();
            link.hold(false);
            link.release_requests();
        }
        Ok(())
    }

    async fn counters(&self, from: &NodeId, to: &NodeId) -> Result<LinkCounters> {
        Ok(self.link(from, to)?.counters())
    }

    async fn probe(&self, from: &NodeId, to: &NodeId, limit: Duration) -> Result<bool> {
        let (source, target) = self.endpoints.pair(from, to)?;
        self.probes.send(source, target, limit).await
    }
}

impl Fabric {
    fn link(&self, from: &NodeId, to: &NodeId) -> Result<&Link> {
        let (source, target) = self.endpoints.pair(from, to)?;
        Ok(self.links.get(source, target))
    }
}

/// Returns the address of a node, which is the same from every endpoint. An unknown node maps to the controller's
/// address.
fn route(endpoints: &Endpoints, peer: &NodeId, port: u16) -> SocketAddr {
    let address = endpoints.find(peer).map(address::ip);
    SocketAddr::new(address.unwrap_or_else(|_| address::ip(CONTROLLER)), port)
}
