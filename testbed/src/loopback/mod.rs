//! The environment that needs no privileges: nodes are loopback addresses of this machine, and links are TCP proxies.
//!
//! Each run owns a block 127.B.0.0/16, which it claims with a listener, so that concurrent runs do not interfere. Node
//! i is 127.B.0.i, and the controller is 127.B.0.254. To reach `to`, `from` dials 127.B.from.to on the same port. That
//! address is a proxy (`proxy`) whose two streams each pass a gate (`link`) that can be cut. The proxies have their own
//! runtime, so that a busy harness does not slow the network down.
//!
//! There are two limitations compared with `netns`: the proxy accepts a connection even if the target does not respond,
//! and programs that ignore the given address and dial a peer directly bypass the proxy.

mod link;
mod probe;
mod proxy;

pub(crate) use proxy::listen_again;

use crate::endpoints::{CONTROLLER, Endpoint, Endpoints, Pairs};
use crate::process::{LaunchContext, Spawner, lock};
use crate::{
    Environment, Error, LinkCounters, Network, Node, NodeId, Process, Program, Result, Signal,
};
use async_trait::async_trait;
use futures::FutureExt;
use link::Link;
use probe::{Probe, Tokens};
use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

/// The second octets of the blocks that runs may claim.
const BLOCKS: std::ops::RangeInclusive<u8> = 64..=250;
/// The port whose listener on 127.B.0.253 claims block B.
const CLAIM_PORT: u16 = 20007;
/// Maximum time to wait for killed processes to exit.
const TEARDOWN_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Loopback {
    nodes: Vec<Arc<dyn Node>>,
    spawner: Arc<Spawner>,
    fabric: Arc<Fabric>,
}

/// The network: the links, and the proxies created so far.
struct Fabric {
    block: Block,
    endpoints: Endpoints,
    links: Pairs<Arc<Link>>,
    routes: Mutex<HashMap<(Endpoint, Endpoint, u16), SocketAddr>>,
    probes: HashMap<(Endpoint, Endpoint), Probe>,
    tokens: Arc<Tokens>,
    runtime: Mutex<Option<Runtime>>,
}

/// A claimed block of addresses.
struct Block {
    octet: u8,
    _claim: std::net::TcpListener,
}

struct Host {
    endpoint: Endpoint,
    context: LaunchContext,
    fabric: Arc<Fabric>,
    spawner: Arc<Spawner>,
}

impl Loopback {
    /// Creates `nodes` nodes named `n1`, `n2`, ... with directories `<dir>/n1`, ...
    pub async fn new(nodes: usize, dir: &Path) -> Result<Arc<Self>> {
        let endpoints = Endpoints::new(nodes)?;
        let fabric = Fabric::new(endpoints.clone()).await?;
        let spawner = Arc::new(Spawner::with_orphan_cleanup()?);
        let mut hosts: Vec<Arc<dyn Node>> = Vec::new();
        for endpoint in endpoints.nodes() {
            let node = endpoints.name(endpoint).clone();
            let node_dir = crate::create_node_dir(dir, &node)?;
            hosts.push(Arc::new(Host {
                endpoint,
                context: LaunchContext::open(node, node_dir),
                fabric: fabric.clone(),
                spawner: spawner.clone(),
            }));
        }
        Ok(Arc::new(Self {
            nodes: hosts,
            spawner,
            fabric,
        }))
    }
}

#[async_trait]
impl Environment for Loopback {
    fn name(&self) -> &'static str {
        "loopback"
    }

    fn nodes(&self) -> &[Arc<dyn Node>] {
        &self.nodes
    }

    fn network(&self) -> Option<Arc<dyn Network>> {
        Some(self.fabric.clone())
    }

    fn client_addr(&self, node: &NodeId, port: u16) -> SocketAddr {
        self.fabric.route(CONTROLLER, node, port)
    }

    async fn teardown(&self) -> Result<()> {
        self.fabric.close();
        self.spawner.kill_all(TEARDOWN_TIMEOUT).await
    }
}

#[async_trait]
impl Node for Host {
    fn id(&self) -> &NodeId {
        &self.context.node
    }

    fn addr(&self) -> IpAddr {
        self.fabric.block.node(self.endpoint)
    }

    fn dir(&self) -> &Path {
        &self.context.dir
    }

    fn route(&self, peer: &NodeId, port: u16) -> SocketAddr {
        self.fabric.route(self.endpoint, peer, port)
    }

    async fn spawn(&self, program: &Program) -> Result<Process> {
        self.spawner.spawn(&self.context, program).await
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

    async fn heal(&self) -> Result<()> {
        self.links.iter().for_each(|link| link.heal());
        Ok(())
    }

    async fn counters(&self, from: &NodeId, to: &NodeId) -> Result<LinkCounters> {
        Ok(self.link(from, to)?.counters())
    }

    async fn probe(&self, from: &NodeId, to: &NodeId, limit: Duration) -> Result<bool> {
        let probe = &self.probes[&self.endpoints.pair(from, to)?];
        probe.send(&self.tokens, limit).await
    }
}

impl Fabric {
    async fn new(endpoints: Endpoints) -> Result<Arc<Self>> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("loopback")
            .enable_all()
            .build()
            .map_err(Error::io("start the runtime of the proxies"))?;
        let mut fabric = Self {
            block: Block::claim()?,
            links: Pairs::new(&endpoints, || Arc::new(Link::new())),
            routes: Mutex::new(HashMap::new()),
            probes: HashMap::new(),
            tokens: Arc::new(Tokens::default()),
            runtime: Mutex::new(Some(runtime)),
            endpoints,
        };
        fabric.connect_probes().await?;
        Ok(Arc::new(fabric))
    }

    async fn connect_probes(&mut self) -> Result<()> {
        let mut ports = HashMap::new();
        for endpoint in self.endpoints.all() {
            let endpoint_ip = self.block.node(endpoint);
            let failed = Error::io(format!("listen for probes on {endpoint_ip}"));
            let (listener, sink) = proxy::listen((endpoint_ip, 0).into()).map_err(failed)?;
            self.run(probe::sink(listener, self.tokens.clone()));
            ports.insert(endpoint, sink.port());
        }
        for (from, to) in self.endpoints.pairs() {
            let route = self.bind_route(from, to, ports[&to])?;
            let probe = Probe::connect(route).await?;
            self.probes.insert((from, to), probe);
        }
        Ok(())
    }

    fn link(&self, from: &NodeId, to: &NodeId) -> Result<&Arc<Link>> {
        let (source, target) = self.endpoints.pair(from, to)?;
        Ok(self.links.get(source, target))
    }

    /// Returns the address that `from` dials, and creates its proxy on first use. If that fails (unknown peer, no file
    /// descriptors left), logs the reason and returns an address that refuses connections.
    fn route(&self, from: Endpoint, peer: &NodeId, port: u16) -> SocketAddr {
        let connection = self.endpoints.find(peer).and_then(|to| {
            if to == from {
                Ok(SocketAddr::new(self.block.node(to), port))
            } else {
                self.bind_route(from, to, port)
            }
        });
        connection.unwrap_or_else(|error| {
            tracing::error!(from = %self.endpoints.name(from), to = %peer, port, %error, "no route");
            SocketAddr::new(self.block.address(0, 0), port)
        })
    }

    fn bind_route(&self, from: Endpoint, to: Endpoint, port: u16) -> Result<SocketAddr> {
        let mut routes = lock(&self.routes);
        let key = (from, to, port);
        if let Some(address) = routes.get(&key) {
            return Ok(*address);
        }
        let preferred_address = SocketAddr::new(self.block.address(from.octet(), to.octet()), port);
        let (listener, address) = proxy::listen(preferred_address)
            .map_err(Error::io(format!("listen on {preferred_address}")))?;
        let route = proxy::Route {
            listen: address,
            target: SocketAddr::new(self.block.node(to), port),
            source: SocketAddr::new(self.block.node(from), 0),
            forth: self.links.get(from, to).clone(),
            back: self.links.get(to, from).clone(),
        };
        self.run(async move {
            if let Err(error) = proxy::serve(Arc::new(route), listener).await {
                tracing::error!(%address, %error, "the proxy failed");
            }
        });
        routes.insert(key, address);
        Ok(address)
    }

    /// Runs a task until the environment is torn down.
    fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(runtime) = &*lock(&self.runtime) {
            runtime.spawn(task.boxed());
        }
    }

    fn close(&self) {
        if let Some(runtime) = lock(&self.runtime).take() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for Fabric {
    fn drop(&mut self) {
        self.close();
    }
}

impl Block {
    /// Claims the first free block, starting at an offset that depends on the pid.
    fn claim() -> Result<Self> {
        let count = u32::from(BLOCKS.end() - BLOCKS.start()) + 1;
        let mut reason = None;
        for step in 0..count {
            let block = (std::process::id() + step) % count;
            let octet = BLOCKS.start() + u8::try_from(block).expect("count is below 256");
            let address = IpAddr::V4(Ipv4Addr::new(127, octet, 0, 253));
            match std::net::TcpListener::bind((address, CLAIM_PORT)) {
                Ok(claim) => {
                    return Ok(Self {
                        octet,
                        _claim: claim,
                    });
                }
                Err(error) => reason = Some(error),
            }
        }
        Err(Error::Unsupported(format!(
            "no block of addresses 127.{}-{}.0.0/16 is free: {}",
            BLOCKS.start(),
            BLOCKS.end(),
            reason.map_or_else(|| "none was tried".into(), |error| error.to_string())
        )))
    }

    fn address(&self, third: u8, fourth: u8) -> IpAddr {
        IpAddr::V4(Ipv4Addr::new(127, self.octet, third, fourth))
    }

    fn node(&self, endpoint: Endpoint) -> IpAddr {
        self.address(0, endpoint.octet())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn concurrent_runs_do_not_interfere() {
        let node_dir = tempfile::tempdir().unwrap();
        let one = Loopback::new(2, &node_dir.path().join("one"))
            .await
            .unwrap();
        let two = Loopback::new(2, &node_dir.path().join("two"))
            .await
            .unwrap();
        assert_ne!(one.nodes()[0].addr(), two.nodes()[0].addr());
        let (n1, n2) = (NodeId::numbered(1), NodeId::numbered(2));
        let limit = Duration::from_secs(5);
        let (first, second) = (one.network().unwrap(), two.network().unwrap());
        first.cut(&n1, &n2).await.unwrap();
        assert!(second.probe(&n1, &n2, limit).await.unwrap());
        one.teardown().await.unwrap();
        assert!(second.probe(&n2, &n1, limit).await.unwrap());
        two.teardown().await.unwrap();
    }
}
