//! Lets the controller's clients reach servers on private addresses, through an ssh connection to each machine.
//!
//! Each port of a server gets a port on the controller's loopback address. `streams` carries its connections to `host`, which runs
//! on the server's machine. As with the proxies of `loopback`, the local port refuses connections while the server's does, because
//! that proves to a client that its request did not arrive.
//!
//! A broken tunnel proves nothing. Its connections are reset, new ones wait, and the time is recorded as a break.

mod host;
mod streams;

pub use host::serve;

use super::channel::{Host, Stream};
use crate::process::lock;
use crate::{ConnectionOutage, Error, NodeId, Result};
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use streams::{Frame, Kind, Streams, write_frames};
use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const PING_INTERVAL: Duration = Duration::from_millis(100);
/// A silence of this length is a break. After the longer one, the connection is replaced.
const MIN_BREAK: Duration = Duration::from_secs(1);
const MAX_SILENCE: Duration = Duration::from_secs(3);
/// Timeout of the first response. A program starts slowly on an emulated machine.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between attempts to reconnect, and to get a socket after a local shortage.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum time for which a connection waits during a break.
const MAX_HOLD: Duration = Duration::from_secs(10);
/// Number of round trips of which the shortest is reported.
const ROUND_TRIPS: u32 = 5;
const BACKLOG: u32 = 1_024;
/// The address for a port that could not be opened.
const NOWHERE: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// The tunnel to one machine.
pub(super) struct Tunnel {
    shared: Arc<Shared>,
    round_trip: Duration,
    /// The local address of each of the machine's ports.
    ports: Mutex<BTreeMap<u16, SocketAddr>>,
    tasks: Mutex<JoinSet<()>>,
    runtime: Handle,
}

struct Shared {
    node: NodeId,
    /// `None` while there is no connection.
    streams: watch::Sender<Option<Arc<Streams>>>,
    next_stream: AtomicU64,
    breaks: Mutex<Vec<ConnectionOutage>>,
}

impl Tunnel {
    /// Connects, and maintains the connection from then on.
    pub async fn open(node: NodeId, host: Arc<dyn Host>) -> Result<Self> {
        let (connection, round_trip) = connect(host.as_ref()).await.map_err(|why| {
            Error::Failed(format!(
                "{node}: cannot open a tunnel for the clients: {why}"
            ))
        })?;
        let shared = Arc::new(Shared {
            node,
            streams: watch::Sender::new(None),
            next_stream: AtomicU64::new(1),
            breaks: Mutex::default(),
        });
        let (mut tasks, mut streams) = (JoinSet::new(), shared.streams.subscribe());
        tasks.spawn(shared.clone().maintain(host, connection));
        // `shared` has the sender, so this cannot fail.
        let _ = streams.changed().await;
        Ok(Self {
            shared,
            round_trip,
            ports: Mutex::default(),
            tasks: Mutex::new(tasks),
            runtime: Handle::current(),
        })
    }

    /// Returns the local address that leads to a port of the machine.
    pub fn local_address(&self, port: u16) -> SocketAddr {
        let mut ports = lock(&self.ports);
        if let Some(address) = ports.get(&port) {
            return *address;
        }
        let _runtime = self.runtime.enter();
        let open = || {
            // This socket never listens. It keeps the port from other programs while the listener is closed.
            let reservation = bind(NOWHERE)?;
            let address = reservation.local_addr()?;
            Ok::<_, io::Error>((address, bind(address)?.listen(BACKLOG)?, reservation))
        };
        match open() {
            Ok((address, listener, reservation)) => {
                let shared = self.shared.clone();
                lock(&self.tasks).spawn(async move {
                    let _reservation = reservation;
                    shared.forward(listener, address, port).await;
                });
                ports.insert(port, address);
                address
            }
            Err(error) => {
                self.shared.add_break(
                    Instant::now(),
                    Some(Instant::now()),
                    format!("cannot open a local port: {error}"),
                );
                NOWHERE
            }
        }
    }

    /// Returns the time that the tunnel adds to a request, as measured before any load.
    pub fn round_trip(&self) -> Duration {
        self.round_trip
    }

    pub fn breaks(&self) -> Vec<ConnectionOutage> {
        lock(&self.shared.breaks).clone()
    }

    /// Closes the connection and the local ports. The program on the machine then exits.
    pub fn close(&self) {
        lock(&self.tasks).abort_all();
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// Starts the machine's end of a tunnel. Returns the connection and its round trip.
async fn connect(host: &dyn Host) -> std::result::Result<(Stream, Duration), String> {
    let mut connection = host.tunnel().await.map_err(|error| error.to_string())?;
    let (streams, queue) = Streams::new();
    let pinging = async {
        let mut shortest = Duration::MAX;
        for _ in 0..ROUND_TRIPS {
            let sent = Instant::now();
            streams.send(Kind::Ping, 0, &[]).await;
            timeout(START_TIMEOUT, Frame::read(&mut connection.from)).await??;
            shortest = shortest.min(sent.elapsed());
        }
        Ok(shortest)
    };
    let round_trip = tokio::select! {
        round_trip = pinging => round_trip,
        Err(error) = write_frames(queue, &mut connection.to) => Err(error),
    };
    match round_trip {
        Ok(round_trip) => Ok((connection, round_trip)),
        Err(error) => Err(super::channel::prefer_stderr(
            error.to_string(),
            &connection.stderr,
        )),
    }
}

impl Shared {
    /// Serves the connection, and reconnects whenever it breaks.
    async fn maintain(self: Arc<Self>, host: Arc<dyn Host>, mut connection: Stream) {
        loop {
            let mut last_received = Instant::now();
            let error = self.serve(connection, &mut last_received).await;
            tracing::warn!(node = %self.node, %error, "the tunnel broke");
            let position = self.add_break(last_received, None, error.to_string());
            if let Some(streams) = self.streams.send_replace(None) {
                streams.close();
            }
            connection = loop {
                sleep(RETRY_INTERVAL).await;
                if let Ok((connection, _)) = connect(host.as_ref()).await {
                    break connection;
                }
            };
            lock(&self.breaks)[position].back = Some(Instant::now());
        }
    }

    /// Relays frames until the connection fails, and returns why.
    async fn serve(&self, connection: Stream, last_received: &mut Instant) -> io::Error {
        let (streams, queue) = Streams::new();
        let (streams, mut from) = (Arc::new(streams), BufReader::new(connection.from));
        self.streams.send_replace(Some(streams.clone()));
        let reading = async {
            loop {
                let frame = match timeout(MAX_SILENCE, Frame::read(&mut from)).await {
                    Ok(Ok(frame)) => frame,
                    Ok(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                        return io::Error::other("the connection was closed");
                    }
                    Ok(Err(error)) => return error,
                    Err(_) => {
                        return io::Error::other(format!(
                            "nothing was received for {MAX_SILENCE:?}"
                        ));
                    }
                };
                if last_received.elapsed() >= MIN_BREAK {
                    self.add_break(
                        *last_received,
                        Some(Instant::now()),
                        "nothing was received".into(),
                    );
                }
                *last_received = Instant::now();
                streams.deliver(frame);
            }
        };
        let pinging = async {
            loop {
                streams.send(Kind::Ping, 0, &[]).await;
                sleep(PING_INTERVAL).await;
            }
        };
        tokio::select! {
            error = reading => error,
            Err(error) = write_frames(queue, connection.to) => error,
            never = pinging => never,
        }
    }

    /// Records a break, and returns its position.
    fn add_break(&self, lost: Instant, back: Option<Instant>, why: String) -> usize {
        let mut breaks = lock(&self.breaks);
        breaks.push(ConnectionOutage {
            node: self.node.clone(),
            lost,
            back,
            why,
            is_requested: false,
        });
        breaks.len() - 1
    }

    /// Forwards the connections of a local address to a port of the machine.
    async fn forward(self: Arc<Self>, mut listener: TcpListener, address: SocketAddr, port: u16) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((client, _)) => drop(connections.spawn(self.clone().relay(client, port))),
                    Err(_) => sleep(RETRY_INTERVAL).await,
                },
                Some(ended) = connections.join_next() => {
                    if matches!(ended, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused) {
                        drop(listener);
                        self.await_port(port).await;
                        while connections.try_join_next().is_some() {}
                        listener = crate::loopback::listen_again(address).await;
                    }
                }
            }
        }
    }

    async fn relay(self: Arc<Self>, client: TcpStream, port: u16) -> io::Result<()> {
        let Some(streams) = self.current() else {
            // The request is never sent, because its client may have given up by the time that the tunnel is back.
            let mut streams = self.streams.subscribe();
            let _ = timeout(MAX_HOLD, streams.wait_for(Option::is_some)).await;
            return client.set_zero_linger();
        };
        let id = self.next_stream.fetch_add(1, Ordering::Relaxed);
        let stream = streams.stream(id, streams.register(id));
        stream.send(Kind::Connect, &port.to_be_bytes()).await;
        stream.relay(client).await
    }

    /// Returns when the machine's port accepts connections again, or when a break hides whether it does.
    async fn await_port(&self, port: u16) {
        let Some(streams) = self.current() else {
            return;
        };
        let id = self.next_stream.fetch_add(1, Ordering::Relaxed);
        let mut stream = streams.stream(id, streams.register(id));
        stream.send(Kind::AwaitPort, &port.to_be_bytes()).await;
        stream.await_frame().await;
    }

    fn current(&self) -> Option<Arc<Streams>> {
        self.streams.borrow().clone()
    }
}

#[cfg(test)]
mod tests;
