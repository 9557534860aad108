//! Connections between servers. Each server dials every other and sends only on the connections that it dialled.
//!
//! The set of peers follows the membership ([`Peers::keep`]). A peer's address is taken from the membership, else from
//! the configuration, else from the hello that the peer sent when it connected. The last case lets a server that is
//! being added, or that missed a membership change, respond to a leader that it does not know. Such a peer is dialled
//! on demand.
//!
//! Incoming connections are bounded too. Only a sender's newest [`MAX_CONNECTIONS_PER_PEER`] are kept, keep-alives
//! detect hosts that vanished silently, and the total stays within the peers' share of file descriptors.
//!
//! Raft retries what matters, so queues are bounded and the newest messages are dropped when one is full. A connection
//! whose data is unacknowledged for [`SEND_TIMEOUT`] is replaced, because TCP's backoff would turn a partition of
//! seconds into minutes.
//!
//! A crashed peer is reported immediately ([`Input::Ended`]) once all its incoming connections have closed and a new
//! connection to it is refused. A failed machine or network does not refuse connections. A connection that broke during
//! a partition may still look open here long after the sender closed it, so it is probed, which makes the sender's
//! kernel reset it.
//!
//! Shards share the connections, and each message names its shard. Servers with different shard layouts reject each
//! other.
//!
//! Servers that belong to different clusters also reject each other ([`Handshakes`]). That happens when one of them was
//! started on a data directory of the other cluster.

use super::Config;
use super::jobs::Jobs;
use super::wire::{self, Frame, Hello};
use crate::raft::Message;
use crate::replica::{Input, SenderInfo};
use crate::types::{ClusterId, NO_SERVER, ServerId, ShardId};
use futures::FutureExt;
use parking_lot::Mutex;
use socket2::TcpKeepalive;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::tcp::OwnedReadHalf;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, mpsc, oneshot};
use tokio::time::timeout;

const QUEUE_CAPACITY: usize = 4_096;
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const SEND_TIMEOUT: Duration = Duration::from_millis(1_000);
/// Timeout for the response to a cluster ID query.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
const MIN_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_millis(200);
/// On a healthy network, the connections of a crashed process close within this time.
const CLOSE_DELAY: Duration = Duration::from_millis(3);

/// A server dials two connections at a time, and the receiver may not have noticed yet that earlier ones have closed.
const MAX_CONNECTIONS_PER_PEER: usize = 4;
/// TCP keep-alive settings: the idle time before the first probe, the probe interval and the number of probes.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(10);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_PROBES: u32 = 3;

/// The information exchanged when peers connect.
#[derive(Default)]
struct Handshakes {
    /// This server's cluster ID, once it is committed.
    cluster: Option<ClusterId>,
    addresses: BTreeMap<ServerId, String>,
    /// Peers that belong to another cluster. Each is logged once.
    other_clusters: BTreeSet<(ServerId, ClusterId)>,
    /// Peers that have a different shard layout.
    other_layouts: BTreeSet<ServerId>,
}

impl Handshakes {
    /// Fails if the peer belongs to another cluster. Returns false if this server's cluster is not known yet.
    fn admit(&mut self, from: ServerId, peer_cluster: ClusterId) -> io::Result<bool> {
        let Some(local_cluster) = self
            .cluster
            .filter(|local_cluster| *local_cluster != peer_cluster)
        else {
            return Ok(self.cluster.is_some());
        };
        if self.other_clusters.insert((from, peer_cluster)) {
            tracing::warn!(
                "refused {from}: it belongs to cluster {peer_cluster}, this server to cluster {local_cluster}; one of the two was \
                 started on a data directory of the other cluster"
            );
        }
        Err(io::Error::other("a server of another cluster"))
    }
}

/// Sends to the other servers. Clones share the connections.
#[derive(Clone)]
pub struct Peers(Arc<Mutex<Links>>);

struct Links {
    local: Arc<Local>,
    own_address: String,
    runtime: Handle,
    /// The peers that each shard needs, and their addresses according to its membership.
    required_peers: BTreeMap<ShardId, RequiredPeers>,
    configured: BTreeMap<ServerId, String>,
    links: BTreeMap<ServerId, Link>,
}

struct RequiredPeers {
    servers: BTreeSet<ServerId>,
    addresses: BTreeMap<ServerId, String>,
}

/// A message with its shard and this server's [`SenderInfo`] in that shard when it was sent.
type Addressed = (ShardId, SenderInfo, Message);

struct Link {
    addr: String,
    queue: mpsc::Sender<Addressed>,
    /// Snapshot chunks have their own connection, so that heartbeats do not queue behind them.
    bulk: mpsc::Sender<Addressed>,
}

impl Peers {
    pub fn send(&self, shard: ShardId, sender_info: SenderInfo, to: ServerId, message: Message) {
        if let Some(link) = self.0.lock().link(to) {
            let queue = match message {
                Message::Chunk { .. } => &link.bulk,
                _ => &link.queue,
            };
            // If the queue is full, the peer is down or slow. Raft will retry.
            let _ = queue.try_send((shard, sender_info, message));
        }
    }

    /// Sets this server's committed cluster ID.
    pub fn name(&self, cluster: ClusterId) {
        self.0.lock().local.handshakes.lock().cluster = Some(cluster);
    }

    /// Sets the peers that a shard needs, and disconnects from those that no shard needs.
    pub fn keep(
        &self,
        shard: ShardId,
        servers: BTreeSet<ServerId>,
        addresses: BTreeMap<ServerId, String>,
    ) {
        let required_peers = RequiredPeers { servers, addresses };
        self.0.lock().keep(shard, required_peers);
    }
}

impl Links {
    fn keep(&mut self, shard: ShardId, required_peers: RequiredPeers) {
        self.required_peers.insert(shard, required_peers);
        let all = self
            .required_peers
            .values()
            .flat_map(|required_peers| &required_peers.servers);
        let keep: BTreeSet<ServerId> = all.copied().collect();
        let mut links = std::mem::take(&mut self.links);
        // Dropping a link's queues closes its connections.
        links.retain(|&id, link| {
            let retained = keep.contains(&id) && self.address(id).as_ref() == Some(&link.addr);
            if !retained {
                tracing::info!(peer = %id, addr = link.addr, "disconnected from peer");
            }
            retained
        });
        self.links = links;
        for id in keep {
            self.link(id);
        }
    }

    fn address(&self, id: ServerId) -> Option<String> {
        let mut shards = self.required_peers.values();
        let from_membership = shards.find_map(|required_peers| required_peers.addresses.get(&id));
        let known = from_membership.or_else(|| self.configured.get(&id));
        known
            .cloned()
            .or_else(|| self.local.handshakes.lock().addresses.get(&id).cloned())
    }

    /// Returns the link to a peer, dialling it if necessary, or `None` if its address is unknown.
    fn link(&mut self, to: ServerId) -> Option<&Link> {
        if self.links.contains_key(&to) {
            return self.links.get(&to);
        }
        let addr = self.address(to).filter(|_| to != self.local.id)?;
        let connection = |reports_crashes| {
            let (sender, queue) = mpsc::channel(QUEUE_CAPACITY);
            let hello = Hello {
                from: self.local.id,
                to,
                address: self.own_address.clone(),
                layout: self.local.layout,
            };
            self.runtime.spawn(
                dial(
                    hello,
                    self.local.clone(),
                    addr.clone(),
                    queue,
                    reports_crashes,
                )
                .boxed(),
            );
            sender
        };
        // Only one of the two connections reports crashes.
        let (queue, bulk) = (connection(true), connection(false));
        Some(self.links.entry(to).or_insert(Link { addr, queue, bulk }))
    }
}

/// Accepts up to `max_connections` concurrent connections. No peer is dialled until the replica reports the membership.
pub fn start(
    runtime: &Handle,
    config: &Config,
    listener: TcpListener,
    max_connections: usize,
    jobs: Jobs,
) -> Peers {
    let local = Arc::new(Local {
        id: config.id,
        layout: config.layout.fingerprint(),
        handshakes: Mutex::default(),
        retained: Mutex::default(),
        closed: Notify::new(),
        peer_connected: Notify::new(),
        jobs,
    });
    runtime.spawn(accept(listener, max_connections, local.clone()).boxed());
    Peers(Arc::new(Mutex::new(Links {
        local,
        own_address: config.own_address().unwrap_or_default(),
        runtime: runtime.clone(),
        required_peers: BTreeMap::new(),
        configured: config.peers.clone(),
        links: BTreeMap::new(),
    })))
}

/// Maintains a connection to a peer. If `reports_crashes` is set, also reports when the peer crashes and restarts.
async fn dial(
    hello: Hello,
    local: Arc<Local>,
    addr: String,
    mut queue: mpsc::Receiver<Addressed>,
    reports_crashes: bool,
) {
    let peer = hello.to;
    let mut backoff = MIN_BACKOFF;
    // True until the first connection and after a crash. A peer that was never reached is not reported as crashed.
    let mut is_down = true;
    loop {
        match connect(&addr).await {
            Ok(stream) => {
                // Messages queued while disconnected are stale.
                while queue.try_recv().is_ok() {}
                if reports_crashes && is_down {
                    let _ = local.jobs.to_all(|| Input::Returned { server: peer });
                }
                is_down = false;
                let mut handshake = wire::hello(&hello);
                if let Some(cluster) = local.handshakes.lock().cluster {
                    wire::encode_cluster(cluster, &mut handshake);
                }
                let connected = Instant::now();
                match send(stream, handshake, &mut queue).await {
                    Ok(()) => return,
                    Err(error) => tracing::debug!(%peer, %error, "connection lost"),
                }
                if connected.elapsed() > MAX_BACKOFF {
                    backoff = MIN_BACKOFF;
                    continue;
                }
                // The peer probably rejected the connection and will do so again, so back off.
            }
            Err(error) => {
                tracing::trace!(%peer, %error, "no connection");
                if reports_crashes
                    && !is_down
                    && error.kind() == io::ErrorKind::ConnectionRefused
                    && timeout(backoff, local.wait_until_closed(peer))
                        .await
                        .is_ok()
                {
                    tracing::info!(%peer, "the peer's process has exited");
                    // This fails only if this server is exiting too.
                    let _ = local.jobs.to_all(|| Input::Ended { server: peer });
                    is_down = true;
                }
            }
        }
        if queue.is_closed() {
            return;
        }
        if reports_crashes {
            // A peer that has just started dials this server, which shows that it is reachable again.
            _ = timeout(backoff, local.peer_connected.notified()).await;
        } else {
            tokio::time::sleep(backoff).await
        }
        backoff = (backoff * 2).min(MAX_BACKOFF);
    }
}

/// Returns the cluster ID of the server at this peer address, or `None` if there is no response.
pub(crate) async fn cluster_at(addr: &str) -> Option<ClusterId> {
    let hello = Hello {
        from: NO_SERVER,
        to: NO_SERVER,
        address: String::new(),
        layout: 0,
    };
    let mut stream = connect(addr).await.ok()?;
    stream.write_all(&wire::hello(&hello)).await.ok()?;
    let response = timeout(QUERY_TIMEOUT, stream.read_u64_le()).await;
    response.ok()?.ok().map(ClusterId)
}

async fn connect(addr: &str) -> io::Result<TcpStream> {
    let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(addr)).await??;
    stream.set_nodelay(true)?;
    socket2::SockRef::from(&stream).set_tcp_user_timeout(Some(SEND_TIMEOUT))?;
    Ok(stream)
}

/// Sends messages until the connection fails or the queue is closed.
async fn send(
    mut stream: TcpStream,
    mut bytes: Vec<u8>,
    queue: &mut mpsc::Receiver<Addressed>,
) -> io::Result<()> {
    let mut messages = Vec::new();
    let mut sent_infos = BTreeMap::new();
    loop {
        if !bytes.is_empty() {
            timeout(SEND_TIMEOUT, stream.write_all(&bytes)).await??;
            bytes.clear();
        }
        // Send all queued messages in one write. The socket becomes readable only if it is closed or probed.
        tokio::select! {
            count = queue.recv_many(&mut messages, 256) => {
                if count == 0 {
                    return Ok(());
                }
            }
            readable = stream.readable() => {
                readable?;
                match stream.try_read(&mut [0; 64]) {
                    Ok(_) => return Err(io::ErrorKind::ConnectionReset.into()),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(error) => return Err(error),
                }
            }
        }
        for (shard, sender_info, message) in messages.drain(..) {
            if sent_infos.insert(shard, sender_info) != Some(sender_info) {
                wire::encode_sender_info(shard, sender_info, &mut bytes);
            }
            wire::encode(shard, &message, &mut bytes);
        }
    }
}

/// The state shared by all of this server's peer connections.
struct Local {
    id: ServerId,
    /// Fingerprint of this server's shard layout.
    layout: u64,
    handshakes: Mutex<Handshakes>,
    /// Incoming connections by sender, oldest first.
    retained: Mutex<BTreeMap<ServerId, VecDeque<Incoming>>>,
    /// Notified when an incoming connection closes.
    closed: Notify,
    /// Notified when a peer connects.
    peer_connected: Notify,
    jobs: Jobs,
}

/// A handle to an incoming connection. Dropping it closes the connection.
struct Incoming {
    end: oneshot::Sender<()>,
    /// Requests a probe of the connection, which may be half-open.
    probe: Arc<Notify>,
}

async fn accept(listener: TcpListener, max_connections: usize, local: Arc<Local>) {
    let slots = Arc::new(Semaphore::new(max_connections));
    loop {
        // The semaphore is never closed.
        let slot = slots.clone().acquire_owned().await;
        match listener.accept().await {
            Ok((stream, from)) => {
                let local = local.clone();
                let work = async move {
                    if let Err(error) = local.receive(stream).await {
                        tracing::debug!(%from, %error, "peer connection ended");
                    }
                    local.closed.notify_waiters();
                    drop(slot);
                };
                tokio::spawn(work.boxed());
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept a peer connection");
                tokio::time::sleep(MAX_BACKOFF).await;
            }
        }
    }
}

impl Local {
    async fn receive(&self, stream: TcpStream) -> io::Result<()> {
        let keepalive = TcpKeepalive::new()
            .with_time(KEEPALIVE_IDLE)
            .with_interval(KEEPALIVE_INTERVAL)
            .with_retries(KEEPALIVE_PROBES);
        socket2::SockRef::from(&stream).set_tcp_keepalive(&keepalive)?;
        let (stream, mut writer) = stream.into_split();
        let mut stream = BufReader::with_capacity(64 << 10, stream);
        let received = timeout(CONNECT_TIMEOUT, wire::read_hello(&mut stream)).await??;
        let Hello {
            from, to, address, ..
        } = received;
        if to == NO_SERVER {
            let cluster = self.handshakes.lock().cluster;
            let cluster = cluster.ok_or_else(|| io::Error::other("the cluster has no ID yet"))?;
            return writer.write_u64_le(cluster.0).await;
        }
        if to != self.id {
            let id = self.id;
            return Err(io::Error::other(format!(
                "{from} dialled {to}, but this is {id}"
            )));
        }
        if received.layout != self.layout {
            if self.handshakes.lock().other_layouts.insert(from) {
                tracing::warn!(
                    "refused {from}: it has a different shard layout; --shards and --shard-bounds must be the same on \
                     all servers"
                );
            }
            return Err(io::Error::other("different shard layout"));
        }
        self.peer_connected.notify_waiters();
        let address = Some(address).filter(|address| super::config::is_address(address));
        let (replaced, probe) = self.keep(from);
        let send_probes = async {
            loop {
                probe.notified().await;
                // A sender that still has this connection treats any data as a reset, and dials again.
                let _ = writer.try_write(&[0]);
            }
        };
        tokio::select! {
            closed = self.receive_messages(from, address, stream) => closed,
            _ = replaced => Err(io::Error::other(format!("{from} has opened newer connections"))),
            () = send_probes => unreachable!("the probe loop never ends"),
        }
    }

    async fn receive_messages(
        &self,
        from: ServerId,
        mut address: Option<String>,
        mut stream: BufReader<OwnedReadHalf>,
    ) -> io::Result<()> {
        // The sender's cluster ID, kept until it can be compared with this server's, which may not be known yet.
        let mut cluster = None;
        let mut sender_infos = BTreeMap::new();
        loop {
            let frame = wire::read(&mut stream).await?;
            match frame {
                Frame::Cluster(peer_cluster) => cluster = Some(peer_cluster),
                Frame::SenderInfo(shard, sender_info) => {
                    _ = sender_infos.insert(shard, sender_info)
                }
                Frame::Message(..) => {}
            }
            if let Some(peer_cluster) = cluster
                && self.handshakes.lock().admit(from, peer_cluster)?
            {
                cluster = None;
            }
            let Frame::Message(shard, message) = frame else {
                continue;
            };
            // Trust the address only if the first frame did not name another cluster.
            if let Some(address) = address.take() {
                self.handshakes.lock().addresses.insert(from, address);
            }
            if !self.jobs.has(shard) {
                return Err(io::Error::other(format!("there is no shard {}", shard.0)));
            }
            let input = match sender_infos.get(&shard) {
                Some(&sender_info) => Input::Introduced {
                    from,
                    standing: sender_info,
                    message,
                },
                None => Input::Message { from, message },
            };
            if self.jobs.input(shard, input).is_err() {
                return Ok(());
            }
        }
    }

    /// Waits until all incoming connections from a peer have closed and their messages have been processed. Call it
    /// only for a peer that refuses new connections.
    async fn wait_until_closed(&self, from: ServerId) {
        loop {
            let closed = self.closed.notified();
            if self.open(from).is_empty() {
                return;
            }
            if timeout(CLOSE_DELAY, closed).await.is_err() {
                self.open(from).iter().for_each(|open| open.notify_one());
            }
        }
    }

    /// Returns the probe handles of a sender's open connections.
    fn open(&self, from: ServerId) -> Vec<Arc<Notify>> {
        let retained = self.retained.lock();
        let connections = retained.get(&from).into_iter().flatten();
        let open = connections.filter(|connection| !connection.end.is_closed());
        open.map(|connection| connection.probe.clone()).collect()
    }

    /// Registers an incoming connection. The first result completes when the sender has opened so many newer
    /// connections that this one must be dead. The second is notified when the connection should be probed.
    fn keep(&self, from: ServerId) -> (oneshot::Receiver<()>, Arc<Notify>) {
        let (end, replaced) = oneshot::channel();
        let probe = Arc::new(Notify::new());
        let mut retained = self.retained.lock();
        let connections = retained.entry(from).or_default();
        connections.retain(|connection| !connection.end.is_closed());
        connections.push_back(Incoming {
            end,
            probe: probe.clone(),
        });
        if connections.len() > MAX_CONNECTIONS_PER_PEER {
            connections.pop_front();
        }
        (replaced, probe)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn open_connections_of_a_peer_that_refuses_new_ones_are_probed() {
        let (jobs, _threads) = Jobs::new(1, 1);
        let local = Arc::new(Local {
            id: ServerId(1),
            layout: 7,
            handshakes: Mutex::default(),
            retained: Mutex::default(),
            closed: Notify::new(),
            peer_connected: Notify::new(),
            jobs,
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(accept(listener, 4, local.clone()));
        let peer = ServerId(2);
        let hello = Hello {
            from: peer,
            to: ServerId(1),
            address: String::new(),
            layout: 7,
        };
        let mut dialled = TcpStream::connect(address).await.unwrap();
        dialled.write_all(&wire::hello(&hello)).await.unwrap();
        while local.open(peer).is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }

        tokio::select! {
            () = local.wait_until_closed(peer) => panic!("the connection is still open"),
            received_byte = dialled.read_u8() => assert_eq!(received_byte.unwrap(), 0),
        }
        drop(dialled);
        let silence = timeout(Duration::from_secs(60), local.wait_until_closed(peer));
        silence.await.expect("the connection was closed");
    }
}
