//! Connections between servers. Each server dials every other and sends on the connection that it dialled.
//!
//! Who the others are follows the membership ([`Peers::keep`]): those who are added are dialled, those who left are not
//! any more. Where a server is reached is known, in this order, by the membership, by configuration, or because
//! it said so itself when it dialled: a server that is being added, or that was away while the members changed,
//! must answer a leader that it has never heard of. Such a one is dialled when there is something to say.
//!
//! What others dialled has its bounds too: a sender has [`OF_ONE_SENDER`] connections at the most, the newest ones; one whose
//! host has gone without a word is noticed by keep-alives; and all together hold no more than their share of the open files.
//!
//! Raft repeats what matters, so messages are dropped rather than queued without end: a peer that does not take
//! them loses the newest. A connection whose data go unacknowledged for [`GIVE_UP`] is replaced, because TCP
//! would stretch a cut of seconds to minutes by its back-off.
//!
//! A server whose process has ended is told of at once ([`Input::Ended`]): nothing more can come on the connections that it had
//! dialled, and a new one to it is refused. A machine or a network that fails refuses nothing. A connection that broke while the
//! network was cut may look open here long after its sender gave it up: it is asked, and its sender's system says that it is none.
//!
//! Shards share the connections: a message says whose it is. Servers that divide the keys in different ways refuse each
//! other.
//!
//! Servers that know their clusters and belong to different ones refuse each other ([`Introduced`]): one of them was started
//! on a data folder of the other cluster.

use super::Config;
use super::jobs::Jobs;
use super::wire::{self, Frame, Hello};
use crate::raft::Message;
use crate::replica::{Input, Standing};
use crate::types::{ClusterId, NOBODY, ServerId, ShardId};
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

const QUEUE: usize = 4_096;
const CONNECT: Duration = Duration::from_millis(500);
const GIVE_UP: Duration = Duration::from_millis(1_000);
/// For a server that is asked for its cluster.
const ANSWER: Duration = Duration::from_secs(3);
const FIRST_BACKOFF: Duration = Duration::from_millis(20);
const LAST_BACKOFF: Duration = Duration::from_millis(200);
/// The connections of a process that has ended end within this time where the network is sound.
const NOTICED: Duration = Duration::from_millis(3);

/// A server dials two connections at a time. Of those that it dialled before, it may not have noticed the end.
const OF_ONE_SENDER: usize = 4;
/// A silent connection is tried after this time, so often, and again so many times before it is given up.
const TRIED_AFTER: Duration = Duration::from_secs(10);
const TRIED_EVERY: Duration = Duration::from_secs(5);
const TRIED_TIMES: u32 = 3;

/// What servers say of themselves when they dial, and what is said to them.
#[derive(Default)]
struct Introduced {
    /// This server's cluster, once it is known for certain.
    cluster: Option<ClusterId>,
    addresses: BTreeMap<ServerId, String>,
    /// Those that belong to another cluster; each is told of once.
    strangers: BTreeSet<(ServerId, ClusterId)>,
    /// Those that divide the keys in another way.
    otherwise: BTreeSet<ServerId>,
}

impl Introduced {
    /// Refuses a server of another cluster; false: this server does not know its own yet.
    fn admit(&mut self, from: ServerId, theirs: ClusterId) -> io::Result<bool> {
        let Some(ours) = self.cluster.filter(|ours| *ours != theirs) else {
            return Ok(self.cluster.is_some());
        };
        if self.strangers.insert((from, theirs)) {
            tracing::warn!(
                "refused {from}: it belongs to cluster {theirs}, this server to cluster {ours}; one of the two was \
                 started on a data folder of the other cluster"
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
    /// Whom each shard wants to reach, and where by its membership.
    wanted: BTreeMap<ShardId, Wanted>,
    configured: BTreeMap<ServerId, String>,
    links: BTreeMap<ServerId, Link>,
}

struct Wanted {
    servers: BTreeSet<ServerId>,
    addresses: BTreeMap<ServerId, String>,
}

/// A message with its shard, and how this server stood there when it was sent.
type Addressed = (ShardId, Standing, Message);

struct Link {
    addr: String,
    queue: mpsc::Sender<Addressed>,
    /// Pieces of images have a connection of their own: heartbeats must not wait behind megabytes.
    bulk: mpsc::Sender<Addressed>,
}

impl Peers {
    pub fn send(&self, shard: ShardId, standing: Standing, to: ServerId, message: Message) {
        if let Some(link) = self.0.lock().link(to) {
            let queue = match message {
                Message::Chunk { .. } => &link.bulk,
                _ => &link.queue,
            };
            // Full: the peer is away or slow, and will be told again.
            let _ = queue.try_send((shard, standing, message));
        }
    }

    /// This server's cluster is called so for certain.
    pub fn name(&self, cluster: ClusterId) {
        self.0.lock().local.introduced.lock().cluster = Some(cluster);
    }

    /// Stays connected with those that this shard wants to reach, and with nobody that none wants to.
    pub fn keep(
        &self,
        shard: ShardId,
        servers: BTreeSet<ServerId>,
        addresses: BTreeMap<ServerId, String>,
    ) {
        let wanted = Wanted { servers, addresses };
        self.0.lock().keep(shard, wanted);
    }
}

impl Links {
    fn keep(&mut self, shard: ShardId, wanted: Wanted) {
        self.wanted.insert(shard, wanted);
        let all = self.wanted.values().flat_map(|wanted| &wanted.servers);
        let keep: BTreeSet<ServerId> = all.copied().collect();
        let mut links = std::mem::take(&mut self.links);
        // A link whose queue is dropped ends.
        links.retain(|&id, link| {
            let kept = keep.contains(&id) && self.address(id).as_ref() == Some(&link.addr);
            if !kept {
                tracing::info!(peer = %id, addr = link.addr, "not dialled any more");
            }
            kept
        });
        self.links = links;
        for id in keep {
            self.link(id);
        }
    }

    fn address(&self, id: ServerId) -> Option<String> {
        let mut shards = self.wanted.values();
        let agreed = shards.find_map(|wanted| wanted.addresses.get(&id));
        let known = agreed.or_else(|| self.configured.get(&id));
        known
            .cloned()
            .or_else(|| self.local.introduced.lock().addresses.get(&id).cloned())
    }

    /// Dials where there is none yet; `None`: it is not known where.
    fn link(&mut self, to: ServerId) -> Option<&Link> {
        if self.links.contains_key(&to) {
            return self.links.get(&to);
        }
        let addr = self.address(to).filter(|_| to != self.local.id)?;
        let connection = |watches| {
            let (sender, queue) = mpsc::channel(QUEUE);
            let hello = Hello {
                from: self.local.id,
                to,
                address: self.own_address.clone(),
                layout: self.local.layout,
            };
            self.runtime.spawn(dial(
                hello,
                self.local.clone(),
                addr.clone(),
                queue,
                watches,
            ));
            sender
        };
        // One of the two tells of the peer's end.
        let (queue, bulk) = (connection(true), connection(false));
        Some(self.links.entry(to).or_insert(Link { addr, queue, bulk }))
    }
}

/// Takes connections, up to `most` at a time. Nobody is dialled before the replica says who belongs.
pub fn start(
    runtime: &Handle,
    config: &Config,
    listener: TcpListener,
    most: usize,
    jobs: Jobs,
) -> Peers {
    let local = Arc::new(Local {
        id: config.id,
        layout: config.layout.fingerprint(),
        introduced: Mutex::default(),
        kept: Mutex::default(),
        ended: Notify::new(),
        greeted: Notify::new(),
        jobs,
    });
    runtime.spawn(accept(listener, most, local.clone()));
    Peers(Arc::new(Mutex::new(Links {
        local,
        own_address: config.own_address().unwrap_or_default(),
        runtime: runtime.clone(),
        wanted: BTreeMap::new(),
        configured: config.peers.clone(),
        links: BTreeMap::new(),
    })))
}

/// `watches`: this connection tells when the peer ends, and when it is back.
async fn dial(
    hello: Hello,
    local: Arc<Local>,
    addr: String,
    mut queue: mpsc::Receiver<Addressed>,
    watches: bool,
) {
    let peer = hello.to;
    let mut backoff = FIRST_BACKOFF;
    // Not reached yet, or ended. One that was never there has not ended.
    let mut is_away = true;
    loop {
        match connect(&addr).await {
            Ok(stream) => {
                // What was meant for the time before is stale.
                while queue.try_recv().is_ok() {}
                if watches && is_away {
                    let _ = local.jobs.to_all(|| Input::Returned { server: peer });
                }
                is_away = false;
                let mut begin = wire::hello(&hello);
                if let Some(cluster) = local.introduced.lock().cluster {
                    wire::encode_cluster(cluster, &mut begin);
                }
                let connected = Instant::now();
                match send(stream, begin, &mut queue).await {
                    Ok(()) => return,
                    Err(error) => tracing::debug!(%peer, %error, "connection lost"),
                }
                if connected.elapsed() > LAST_BACKOFF {
                    backoff = FIRST_BACKOFF;
                    continue;
                }
                // It was refused, most likely, and will be again.
            }
            Err(error) => {
                tracing::trace!(%peer, %error, "no connection");
                if watches
                    && !is_away
                    && error.kind() == io::ErrorKind::ConnectionRefused
                    && timeout(backoff, local.silence_of(peer)).await.is_ok()
                {
                    tracing::info!(%peer, "its process has ended");
                    // Nobody takes it when this server is ending, too.
                    let _ = local.jobs.to_all(|| Input::Ended { server: peer });
                    is_away = true;
                }
            }
        }
        if queue.is_closed() {
            return;
        }
        match watches {
            // Whoever has been started dials, too, and can then be reached.
            true => _ = timeout(backoff, local.greeted.notified()).await,
            false => tokio::time::sleep(backoff).await,
        }
        backoff = (backoff * 2).min(LAST_BACKOFF);
    }
}

/// The cluster of the server that hears its peers at this address; `None`: none answers.
pub async fn cluster_at(addr: &str) -> Option<ClusterId> {
    let hello = Hello {
        from: NOBODY,
        to: NOBODY,
        address: String::new(),
        layout: 0,
    };
    let mut stream = connect(addr).await.ok()?;
    stream.write_all(&wire::hello(&hello)).await.ok()?;
    let answer = timeout(ANSWER, stream.read_u64_le()).await;
    answer.ok()?.ok().map(ClusterId)
}

async fn connect(addr: &str) -> io::Result<TcpStream> {
    let stream = timeout(CONNECT, TcpStream::connect(addr)).await??;
    stream.set_nodelay(true)?;
    socket2::SockRef::from(&stream).set_tcp_user_timeout(Some(GIVE_UP))?;
    Ok(stream)
}

/// Sends until the connection breaks, or returns when there will be no more messages.
async fn send(
    mut stream: TcpStream,
    mut bytes: Vec<u8>,
    queue: &mut mpsc::Receiver<Addressed>,
) -> io::Result<()> {
    let mut messages = Vec::new();
    let mut told = BTreeMap::new();
    loop {
        if !bytes.is_empty() {
            timeout(GIVE_UP, stream.write_all(&bytes)).await??;
            bytes.clear();
        }
        // All that waits goes out in one write. Nothing comes back on this connection but its end.
        tokio::select! {
            taken = queue.recv_many(&mut messages, 256) => {
                if taken == 0 {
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
        for (shard, standing, message) in messages.drain(..) {
            if told.insert(shard, standing) != Some(standing) {
                wire::encode_standing(shard, standing, &mut bytes);
            }
            wire::encode(shard, &message, &mut bytes);
        }
    }
}

/// This server's end: what all connections share.
struct Local {
    id: ServerId,
    /// How this server divides the keys.
    layout: u64,
    introduced: Mutex<Introduced>,
    /// The connections that others dialled: by sender, the oldest first.
    kept: Mutex<BTreeMap<ServerId, VecDeque<Kept>>>,
    /// One of them did.
    ended: Notify,
    /// There is a new one.
    greeted: Notify,
    jobs: Jobs,
}

/// A connection, which ends when this is dropped.
struct Kept {
    end: oneshot::Sender<()>,
    /// It may be none any more.
    doubted: Arc<Notify>,
}

async fn accept(listener: TcpListener, most: usize, local: Arc<Local>) {
    let places = Arc::new(Semaphore::new(most));
    loop {
        // The semaphore is never closed.
        let place = places.clone().acquire_owned().await;
        match listener.accept().await {
            Ok((stream, from)) => {
                let local = local.clone();
                tokio::spawn(async move {
                    if let Err(error) = local.receive(stream).await {
                        tracing::debug!(%from, %error, "peer connection ended");
                    }
                    local.ended.notify_waiters();
                    drop(place);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "a peer could not be accepted");
                tokio::time::sleep(LAST_BACKOFF).await;
            }
        }
    }
}

impl Local {
    async fn receive(&self, stream: TcpStream) -> io::Result<()> {
        let tries = TcpKeepalive::new()
            .with_time(TRIED_AFTER)
            .with_interval(TRIED_EVERY)
            .with_retries(TRIED_TIMES);
        socket2::SockRef::from(&stream).set_tcp_keepalive(&tries)?;
        let (stream, mut answers) = stream.into_split();
        let mut stream = BufReader::with_capacity(64 << 10, stream);
        let said = timeout(CONNECT, wire::read_hello(&mut stream)).await??;
        let Hello {
            from, to, address, ..
        } = said;
        if to == NOBODY {
            let cluster = self.introduced.lock().cluster;
            let cluster = cluster.ok_or_else(|| io::Error::other("the cluster has no name yet"))?;
            return answers.write_u64_le(cluster.0).await;
        }
        if to != self.id {
            let id = self.id;
            return Err(io::Error::other(format!("{from} wants {to}, this is {id}")));
        }
        if said.layout != self.layout {
            if self.introduced.lock().otherwise.insert(from) {
                tracing::warn!(
                    "refused {from}: it divides the keys into other shards; --shards and --shard-bounds must be the same on \
                     all servers"
                );
            }
            return Err(io::Error::other("other shards"));
        }
        self.greeted.notify_waiters();
        let address = Some(address).filter(|address| super::config::is_address(address));
        let (replaced, doubted) = self.keep(from);
        let ask = async {
            loop {
                doubted.notified().await;
                // Whoever has not forgotten this connection takes any answer for its end, and dials again.
                let _ = answers.try_write(&[0]);
            }
        };
        tokio::select! {
            ended = self.take_messages(from, address, stream) => ended,
            _ = replaced => Err(io::Error::other(format!("{from} has newer ones"))),
            () = ask => unreachable!("it asks again and again"),
        }
    }

    async fn take_messages(
        &self,
        from: ServerId,
        mut address: Option<String>,
        mut stream: BufReader<OwnedReadHalf>,
    ) -> io::Result<()> {
        // Until it is held against this server's own, which may not be known yet.
        let mut cluster = None;
        let mut standings = BTreeMap::new();
        loop {
            let frame = wire::read(&mut stream).await?;
            match frame {
                Frame::Cluster(theirs) => cluster = Some(theirs),
                Frame::Standing(shard, standing) => _ = standings.insert(shard, standing),
                Frame::Message(..) => {}
            }
            if let Some(theirs) = cluster
                && self.introduced.lock().admit(from, theirs)?
            {
                cluster = None;
            }
            let Frame::Message(shard, message) = frame else {
                continue;
            };
            // Believed when the first frame did not tell of another cluster.
            if let Some(address) = address.take() {
                self.introduced.lock().addresses.insert(from, address);
            }
            if !self.jobs.has(shard) {
                return Err(io::Error::other(format!("there is no shard {}", shard.0)));
            }
            let input = match standings.get(&shard) {
                Some(&standing) => Input::Introduced {
                    from,
                    standing,
                    message,
                },
                None => Input::Message { from, message },
            };
            if self.jobs.input(shard, input).is_err() {
                return Ok(());
            }
        }
    }

    /// Returns when every connection that this server had dialled has ended, and all that came on them was taken. To be asked of one
    /// that refuses new ones.
    async fn silence_of(&self, from: ServerId) {
        loop {
            let ended = self.ended.notified();
            if self.open(from).is_empty() {
                return;
            }
            if timeout(NOTICED, ended).await.is_err() {
                self.open(from).iter().for_each(|open| open.notify_one());
            }
        }
    }

    /// How to doubt each connection of this sender that has not ended.
    fn open(&self, from: ServerId) -> Vec<Arc<Notify>> {
        let kept = self.kept.lock();
        let connections = kept.get(&from).into_iter().flatten();
        let open = connections.filter(|connection| !connection.end.is_closed());
        open.map(|connection| connection.doubted.clone()).collect()
    }

    /// A new connection. The first ends when the sender has dialled so many newer ones that this one must be dead, the second tells when
    /// it is doubted.
    fn keep(&self, from: ServerId) -> (oneshot::Receiver<()>, Arc<Notify>) {
        let (end, replaced) = oneshot::channel();
        let doubted = Arc::new(Notify::new());
        let mut kept = self.kept.lock();
        let connections = kept.entry(from).or_default();
        connections.retain(|connection| !connection.end.is_closed());
        connections.push_back(Kept {
            end,
            doubted: doubted.clone(),
        });
        if connections.len() > OF_ONE_SENDER {
            connections.pop_front();
        }
        (replaced, doubted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_of_a_server_that_refuses_new_ones_is_asked_whether_it_is_one() {
        let (jobs, _threads) = Jobs::new(1, 1);
        let local = Arc::new(Local {
            id: ServerId(1),
            layout: 7,
            introduced: Mutex::default(),
            kept: Mutex::default(),
            ended: Notify::new(),
            greeted: Notify::new(),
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
            () = local.silence_of(peer) => panic!("it is open"),
            asked = dialled.read_u8() => assert_eq!(asked.unwrap(), 0),
        }
        drop(dialled);
        let silence = timeout(Duration::from_secs(60), local.silence_of(peer));
        silence.await.expect("it has ended");
    }
}
