//! The proxy of one directed route, which `from` dials to reach a port of `to`.
//!
//! A connection has two streams, one per direction, each of which passes the [`Link`] of that direction. A cut link
//! holds back bytes, end-of-stream and resets, and loses none of them. However, a connection that was held for longer
//! than a sender would wait is reset when the link opens. A connection opened during a cut is accepted, because the
//! kernel does that on its own, but is not forwarded until both directions are open.
//!
//! A proxy must not hide that the target is not listening, because a refused connection proves to a client that its
//! request did not arrive. So once the target has refused a connection, the proxy stops listening until the target is
//! back. While a link is cut it listens again, since a partitioned network refuses nothing.

use super::link::Link;
use futures::FutureExt;
use nix::errno::Errno;
use nix::sys::socket::{setsockopt, sockopt};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;

/// Maximum size of one read, and so the maximum held per stream outside of kernel buffers.
const MAX_CHUNK_BYTES: usize = 64 * 1024;
/// Interval between attempts to connect to a target that has refused.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
const BACKLOG: u32 = 1024;
/// Maximum time that a connection waits for a free port or file descriptor.
const SHORTAGE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Route {
    /// The address that `from` dials.
    pub listen: SocketAddr,
    /// The address that the program on `to` listens on.
    pub target: SocketAddr,
    /// The source address that `to` sees.
    pub source: SocketAddr,
    pub forth: Arc<Link>,
    pub back: Arc<Link>,
}

/// How a connection ended: normally, or because the target is not listening.
enum ConnectionEnd {
    Ended,
    Refused,
}

/// Binds the route's address, or any free port of it if another program holds the port on all addresses. Returns the
/// listener and its address.
pub(super) fn listen(address: SocketAddr) -> io::Result<(std::net::TcpListener, SocketAddr)> {
    let listener = std::net::TcpListener::bind(address)
        .or_else(|_| std::net::TcpListener::bind((address.ip(), 0)))?;
    listener.set_nonblocking(true)?;
    let bound = listener.local_addr()?;
    Ok((listener, bound))
}

/// Serves a route until the task is dropped, which also closes all its connections.
pub(super) async fn serve(route: Arc<Route>, listener: std::net::TcpListener) -> io::Result<()> {
    let mut connections = JoinSet::new();
    let mut listener = TcpListener::from_std(listener)?;
    loop {
        accept(&route, listener, &mut connections).await;
        await_target(&route, &mut connections).await;
        listener = listen_again(route.listen).await;
    }
}

/// Accepts connections until the target refuses one, and then stops listening.
async fn accept(
    route: &Arc<Route>,
    listener: TcpListener,
    connections: &mut JoinSet<ConnectionEnd>,
) {
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((client, _)) => {
                    connections.spawn(connection(route.clone(), client).boxed());
                }
                // File descriptors have run out, or the client has already disconnected. Retry after a pause.
                Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
            },
            Some(outcome) = connections.join_next() => {
                if matches!(outcome, Ok(ConnectionEnd::Refused)) {
                    return;
                }
            }
        }
    }
}

/// Returns when the target accepts connections again, or when a cut hides whether it does.
async fn await_target(route: &Route, connections: &mut JoinSet<ConnectionEnd>) {
    loop {
        if !route.forth.is_open() || !route.back.is_open() || dial(route).await.is_ok() {
            return;
        }
        tokio::select! {
            () = route.forth.closed() => return,
            () = route.back.closed() => return,
            () = tokio::time::sleep(RETRY_INTERVAL) => {}
        }
        while connections.try_join_next().is_some() {}
    }
}

/// Listens again on an address that this run owns. Retries, because an old socket may still be closing.
pub(crate) async fn listen_again(address: SocketAddr) -> TcpListener {
    loop {
        let socket = TcpSocket::new_v4().and_then(|socket| {
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            socket.listen(BACKLOG)
        });
        match socket {
            Ok(listener) => return listener,
            Err(error) => {
                tracing::debug!(%address, %error, "cannot listen again; retrying");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// Creates a socket that will connect from this address. Its port is chosen on connect, not on bind: a bound port is
/// unavailable to all other connections from the address, so many short connections would exhaust the ports.
fn socket_from(source: IpAddr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    setsockopt(&socket, sockopt::IpBindAddressNoPort, &true)?;
    socket.bind(SocketAddr::new(source, 0))?;
    Ok(socket)
}

/// Connects to the target. A local shortage of ports or file descriptors implies nothing about the target, so it is
/// retried, as if the network had delayed the request.
async fn dial(route: &Route) -> io::Result<TcpStream> {
    let deadline = Instant::now() + SHORTAGE_TIMEOUT;
    loop {
        let connected = match socket_from(route.source.ip()) {
            Ok(socket) => socket.connect(route.target).await,
            Err(error) => Err(error),
        };
        match connected {
            Err(error) if is_shortage(&error) && Instant::now() < deadline => {
                tracing::debug!(target = %route.target, %error, "cannot connect; retrying");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            connected => return connected,
        }
    }
}

fn is_shortage(error: &io::Error) -> bool {
    let shortage_errors = [
        Errno::EADDRNOTAVAIL,
        Errno::EADDRINUSE,
        Errno::EMFILE,
        Errno::ENFILE,
        Errno::ENOBUFS,
        Errno::ENOMEM,
    ];
    let errno = error.raw_os_error().map(Errno::from_raw);
    errno.is_some_and(|errno| shortage_errors.contains(&errno))
}

/// Connects to the target, and forwards one connection until it ends.
async fn connection(route: Arc<Route>, mut client: TcpStream) -> ConnectionEnd {
    // The opening handshake needs both directions.
    while !route.forth.is_open() || !route.back.is_open() {
        route.forth.opened().await;
        route.back.opened().await;
    }
    let mut server = match dial(&route).await {
        Ok(server) => server,
        Err(error) => {
            reset(&client);
            return if is_shortage(&error) {
                ConnectionEnd::Ended
            } else {
                ConnectionEnd::Refused
            };
        }
    };
    let _ = client.set_nodelay(true);
    let _ = server.set_nodelay(true);
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    let outcome = tokio::try_join!(
        stream(from_client, to_server, &route.forth),
        stream(from_server, to_client, &route.back),
    );
    if outcome.is_err() {
        reset(&client);
        reset(&server);
    }
    ConnectionEnd::Ended
}

/// Forwards one direction until the stream ends. An error represents a reset that has passed the link.
async fn stream(from: ReadHalf<'_>, to: WriteHalf<'_>, link: &Link) -> io::Result<()> {
    let mut chunk = vec![0; MAX_CHUNK_BYTES];
    loop {
        from.readable().await?;
        let length = match from.try_read(&mut chunk) {
            Ok(0) => {
                link.opened().await;
                return shutdown(to).await;
            }
            Ok(length) => length,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
            Err(error) => {
                link.opened().await;
                return Err(error);
            }
        };
        match write(&to, &chunk[..length], link).await {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::TimedOut => return Err(error),
            // The other side has closed or reset the connection. The opposite stream reports that.
            Err(_) => return Ok(()),
        }
    }
}

/// Writes all of `chunk`, but only while the link is open.
async fn write(to: &WriteHalf<'_>, mut chunk: &[u8], link: &Link) -> io::Result<()> {
    while !chunk.is_empty() {
        if !link.opened().await {
            return Err(io::ErrorKind::TimedOut.into());
        }
        to.writable().await?;
        let is_complete =
            |written: &io::Result<usize>| matches!(written, Ok(length) if *length == chunk.len());
        match link.pass(|| to.try_write(chunk), is_complete) {
            None => {}
            Some(Ok(length)) => chunk = &chunk[length..],
            Some(Err(error)) if error.kind() == io::ErrorKind::WouldBlock => {}
            Some(Err(error)) => return Err(error),
        }
    }
    Ok(())
}

async fn shutdown(mut to: WriteHalf<'_>) -> io::Result<()> {
    // An error means that the other end has already gone.
    let _ = tokio::io::AsyncWriteExt::shutdown(&mut to).await;
    Ok(())
}

/// Makes closing the socket send a reset.
fn reset(socket: &TcpStream) {
    let _ = socket.set_zero_linger();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_source_port_is_chosen_on_connect() {
        let source: IpAddr = "127.63.0.1".parse().unwrap();
        let target = TcpListener::bind("127.63.0.2:0").await.unwrap();
        let socket = socket_from(source).unwrap();
        assert_eq!(socket.local_addr().unwrap(), SocketAddr::new(source, 0));
        let stream = socket.connect(target.local_addr().unwrap()).await.unwrap();
        let address = stream.local_addr().unwrap();
        assert!(address.ip() == source && address.port() != 0, "{address}");
        let (_, peer_address) = target.accept().await.unwrap();
        assert_eq!(peer_address, address);
    }

    #[test]
    fn a_local_shortage_is_not_a_refusal() {
        let is_shortage_errno = |errno: Errno| is_shortage(&errno.into());
        assert!(is_shortage_errno(Errno::EADDRNOTAVAIL) && is_shortage_errno(Errno::EMFILE));
        assert!(!is_shortage_errno(Errno::ECONNREFUSED) && !is_shortage_errno(Errno::ECONNRESET));
    }
}
