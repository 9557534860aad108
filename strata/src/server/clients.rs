//! Client connection limits and timeouts.
//!
//! A [`ClientListener`] accepts connections, and each occupies a slot until it closes. When all slots are taken, the
//! connection that has waited longest for its client is evicted. If none has waited long enough, the new client gets a
//! well-formed error response and its request is not executed.
//!
//! A connection that waits too long for its client is closed ([`Timeouts`]). [`Activity`] tracks whether it is waiting;
//! time spent processing a request does not count.

use super::open_files::ConnectionLimits;
use crate::api::ApiError;
use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use futures::FutureExt;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, Sleep, timeout};

/// How long a connection waits for its client.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// Timeout for the start of the next request.
    pub idle: Duration,
    /// Timeout for the rest of a request's headers.
    pub head: Duration,
    /// Timeout for the whole request body.
    pub body: Duration,
    /// Timeout for the client to accept more of a response.
    pub response: Duration,
    /// Minimum wait before a connection may be evicted. One that has waited less may be about to receive a request.
    pub min_idle: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            // Longer than clients usually keep idle connections in their pools.
            idle: Duration::from_secs(120),
            head: Duration::from_secs(10),
            body: Duration::from_secs(30),
            response: Duration::from_secs(30),
            min_idle: Duration::from_secs(1),
        }
    }
}

/// How long to wait for an evicted connection to close.
const EVICTION_TIMEOUT: Duration = Duration::from_millis(200);
/// Time limit for sending a rejection to a client.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(1);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Accepts client connections.
pub struct ClientListener {
    listener: TcpListener,
    pub slots: Arc<Slots>,
    /// Limits concurrent rejections. When it is exhausted too, new clients wait to be accepted.
    refusals: Arc<Semaphore>,
}

/// The connection slots and the state of all open connections.
pub struct Slots {
    free: Arc<Semaphore>,
    pub limit: usize,
    timeouts: Timeouts,
    taken: Mutex<OpenConnections>,
    pub refused: AtomicU64,
    pub displaced: AtomicU64,
}

#[derive(Default)]
struct OpenConnections {
    next: u64,
    connections: BTreeMap<u64, OpenConnection>,
}

struct OpenConnection {
    activity: Activity,
    /// Dropping this evicts the connection.
    eviction: Option<oneshot::Sender<()>>,
}

/// A shared handle to the state of one connection.
#[derive(Clone)]
pub struct Activity {
    state: Arc<Mutex<Phase>>,
    pub timeouts: Timeouts,
}

/// What a connection is waiting for, and since when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Waiting for a request to begin.
    Idle(Instant),
    /// Waiting for the rest of a request's headers.
    Head(Instant),
    /// Processing a request.
    Busy,
}

/// One client's connection.
pub struct ClientConnection {
    stream: TcpStream,
    activity: Activity,
    /// Completes when the connection is evicted, and is then set to `None`.
    eviction: Option<oneshot::Receiver<()>>,
    /// Fires no later than the current deadline, which is then checked again.
    timer: Pin<Box<Sleep>>,
    /// When the client stopped reading its response.
    stalled_since: Option<Instant>,
    number: u64,
    slots: Arc<Slots>,
    _slot: OwnedSemaphorePermit,
}

impl ClientListener {
    pub fn new(
        listener: TcpListener,
        connection_limits: &ConnectionLimits,
        timeouts: Timeouts,
    ) -> Self {
        let slots = Slots {
            free: Arc::new(Semaphore::new(connection_limits.clients)),
            limit: connection_limits.clients,
            timeouts,
            taken: Mutex::default(),
            refused: AtomicU64::new(0),
            displaced: AtomicU64::new(0),
        };
        Self {
            listener,
            slots: Arc::new(slots),
            refusals: Arc::new(Semaphore::new(connection_limits.refused)),
        }
    }

    /// Rejects a client because all slots are taken.
    async fn refuse(&self, stream: TcpStream) {
        self.slots.refused.fetch_add(1, Ordering::Relaxed);
        let message = format!("all {} client connections are in use", self.slots.limit);
        let permit = self.refusals.clone().acquire_owned().await;
        let work = async move {
            // The client may disconnect before reading the whole response.
            let _ = timeout(REJECTION_TIMEOUT, send_overloaded(stream, message)).await;
            drop(permit);
        };
        tokio::spawn(work.boxed());
    }
}

impl Listener for ClientListener {
    type Io = ClientConnection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (ClientConnection, SocketAddr) {
        loop {
            match self.listener.accept().await {
                Ok((stream, from)) => match self.slots.acquire_slot().await {
                    Some(slot) => return (self.slots.clone().register(stream, slot), from),
                    None => self.refuse(stream).await,
                },
                // The client disconnected before it was accepted.
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a client connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// Sends a 503 response once the client has begun its request. An earlier response would not belong to any request.
async fn send_overloaded(mut stream: TcpStream, message: String) -> io::Result<()> {
    let mut ignored = [0; 4_096];
    if stream.read(&mut ignored).await? == 0 {
        return Ok(());
    }
    let body = serde_json::to_string(&ApiError::new("overloaded", true, message))?;
    let length = body.len();
    let response = format!(
        "HTTP/1.1 503 Service Unavailable\r\ncontent-type: application/json\r\nconnection: close\r\n\
         content-length: {length}\r\n\r\n{body}"
    );
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await?;
    // Drain the request: closing a socket with unread data resets it and can discard the response.
    while stream.read(&mut ignored).await? > 0 {}
    Ok(())
}

impl Slots {
    pub fn taken(&self) -> usize {
        self.limit - self.free.available_permits()
    }

    #[cfg(test)]
    pub(crate) fn has_idle_connection(&self) -> bool {
        let taken = self.taken.lock();
        let mut slots = taken.connections.values();
        slots.any(|slot| slot.activity.waiting_since().is_some())
    }

    async fn acquire_slot(&self) -> Option<OwnedSemaphorePermit> {
        match self.free.clone().try_acquire_owned() {
            Ok(slot) => Some(slot),
            Err(_) if self.evict_idle() => {
                let freed = timeout(EVICTION_TIMEOUT, self.free.clone().acquire_owned()).await;
                freed.ok()?.ok()
            }
            Err(_) => None,
        }
    }

    fn register(
        self: Arc<Self>,
        stream: TcpStream,
        slot: OwnedSemaphorePermit,
    ) -> ClientConnection {
        // Disable Nagle's algorithm. If this fails, responses are only slower.
        let _ = stream.set_nodelay(true);
        let (sender, eviction) = oneshot::channel();
        let activity = Activity {
            state: Arc::new(Mutex::new(Phase::Idle(Instant::now()))),
            timeouts: self.timeouts,
        };
        let mut taken = self.taken.lock();
        taken.next += 1;
        let number = taken.next;
        let open = OpenConnection {
            activity: activity.clone(),
            eviction: Some(sender),
        };
        taken.connections.insert(number, open);
        drop(taken);
        ClientConnection {
            stream,
            activity,
            eviction: Some(eviction),
            timer: Box::pin(tokio::time::sleep(self.timeouts.idle)),
            stalled_since: None,
            number,
            slots: self,
            _slot: slot,
        }
    }

    /// Evicts the connection that has waited longest for its client. Returns false if none has waited long enough.
    fn evict_idle(&self) -> bool {
        let mut taken = self.taken.lock();
        let now = Instant::now();
        let waiting = taken.connections.values_mut().filter_map(|slot| {
            let since = slot.activity.waiting_since()?;
            let is_evictable =
                slot.eviction.is_some() && now.duration_since(since) >= self.timeouts.min_idle;
            is_evictable.then_some((since, slot))
        });
        let longest = waiting.min_by_key(|(since, _)| *since);
        let Some((_, slot)) = longest else {
            return false;
        };
        slot.eviction = None;
        self.displaced.fetch_add(1, Ordering::Relaxed);
        true
    }
}

impl Activity {
    /// Marks the connection as busy until the returned guard is dropped.
    pub fn work(&self) -> BusyGuard {
        *self.state.lock() = Phase::Busy;
        BusyGuard(self.clone())
    }

    /// Records that bytes have arrived.
    fn on_read(&self) {
        let mut state = self.state.lock();
        if let Phase::Idle(_) = *state {
            *state = Phase::Head(Instant::now());
        }
    }

    /// Records that a response is being sent, so the bytes received were a complete request.
    fn on_write(&self) {
        let mut state = self.state.lock();
        if let Phase::Head(_) = *state {
            *state = Phase::Idle(Instant::now());
        }
    }

    fn waiting_since(&self) -> Option<Instant> {
        match *self.state.lock() {
            Phase::Idle(since) | Phase::Head(since) => Some(since),
            Phase::Busy => None,
        }
    }

    /// Returns the deadline for the client's next action, or `None` while the connection is busy.
    fn client_deadline(&self) -> Option<Instant> {
        match *self.state.lock() {
            Phase::Idle(since) => Some(since + self.timeouts.idle),
            Phase::Head(since) => Some(since + self.timeouts.head),
            Phase::Busy => None,
        }
    }
}

/// A guard that marks a connection as busy.
pub struct BusyGuard(Activity);

impl Drop for BusyGuard {
    fn drop(&mut self) {
        *self.0.state.lock() = Phase::Idle(Instant::now());
    }
}

impl Connected<IncomingStream<'_, ClientListener>> for Activity {
    fn connect_info(stream: IncomingStream<'_, ClientListener>) -> Self {
        stream.io().activity.clone()
    }
}

impl ClientConnection {
    /// Returns `Ready` once `end` has passed, and otherwise schedules a wakeup for it.
    fn poll_deadline(&mut self, cx: &mut Context<'_>, end: Instant) -> Poll<()> {
        if self.timer.deadline() > end {
            self.timer.as_mut().reset(end);
        }
        loop {
            ready!(self.timer.as_mut().poll(cx));
            if Instant::now() >= end {
                return Poll::Ready(());
            }
            self.timer.as_mut().reset(end);
        }
    }

    /// Returns `Ready` once the connection has timed out or been evicted.
    fn poll_timeout(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let eviction = self.eviction.as_mut();
        if eviction.is_none_or(|eviction| Pin::new(eviction).poll(cx).is_ready()) {
            self.eviction = None;
        }
        match self.activity.client_deadline() {
            Some(_) if self.eviction.is_none() => Poll::Ready(()),
            Some(end) => self.poll_deadline(cx, end),
            None => {
                // After the request, the connection is read again only if the task is woken, so keep the timer armed.
                let later = Instant::now() + self.activity.timeouts.idle;
                self.poll_deadline(cx, later)
            }
        }
    }
}

impl Drop for ClientConnection {
    fn drop(&mut self) {
        self.slots.taken.lock().connections.remove(&self.number);
    }
}

impl AsyncRead for ClientConnection {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buffer.filled().len();
        match Pin::new(&mut this.stream).poll_read(cx, buffer) {
            Poll::Pending => {
                ready!(this.poll_timeout(cx));
                // Report end of stream, as if the client had closed the connection.
                Poll::Ready(Ok(()))
            }
            done => {
                if buffer.filled().len() > before {
                    this.activity.on_read();
                }
                done
            }
        }
    }
}

impl AsyncWrite for ClientConnection {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.activity.on_write();
        let taken = Pin::new(&mut this.stream).poll_write_vectored(cx, bytes);
        if taken.is_ready() {
            this.stalled_since = None;
            return taken;
        }
        // Time out if the client stops reading the response.
        let since = *this.stalled_since.get_or_insert_with(Instant::now);
        ready!(this.poll_deadline(cx, since + this.activity.timeouts.response));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}
