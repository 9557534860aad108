//! Connections of clients: how many there may be, and how long one may keep its place.
//!
//! A [`Port`] accepts them. Each has a place until it ends. When all are taken, the connection that has waited longest for
//! its client makes room; if none has waited for long, the new client is told that there is no room, by an answer that it
//! can read, and nothing of what it asked is done.
//!
//! A connection that waits for its client too long is closed ([`Patience`]). While a request is worked on, it waits for
//! nobody; [`Line`] says so.

use super::open_files::Shares;
use crate::api::ApiError;
use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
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

/// How long a client may let its connection wait.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// For the next request.
    pub idle: Duration,
    /// For the rest of a request's head.
    pub head: Duration,
    /// For the whole of its body.
    pub body: Duration,
    /// Until it takes more of an answer.
    pub answer: Duration,
    /// Who has waited for less may be about to hear from its client, and need not make room.
    pub least: Duration,
}

impl Default for Patience {
    fn default() -> Self {
        Self {
            // Longer than clients usually keep a connection for later.
            idle: Duration::from_secs(120),
            head: Duration::from_secs(10),
            body: Duration::from_secs(30),
            answer: Duration::from_secs(30),
            least: Duration::from_secs(1),
        }
    }
}

/// A connection that was told to go is gone by then.
const GOING: Duration = Duration::from_millis(200);
/// For a client that is told that there is no room.
const REFUSING: Duration = Duration::from_secs(1);
const ACCEPT_AGAIN: Duration = Duration::from_millis(100);

/// Where clients connect.
pub struct Port {
    listener: TcpListener,
    pub places: Arc<Places>,
    /// For those that are told that there is no room. When these are taken too, clients wait to be accepted.
    refusals: Arc<Semaphore>,
}

/// What is known of all connections.
pub struct Places {
    free: Arc<Semaphore>,
    pub limit: usize,
    patience: Patience,
    taken: Mutex<Taken>,
    pub refused: AtomicU64,
    pub displaced: AtomicU64,
}

#[derive(Default)]
struct Taken {
    next: u64,
    connections: BTreeMap<u64, Open>,
}

struct Open {
    line: Line,
    /// Dropped: the connection is to go.
    stay: Option<oneshot::Sender<()>>,
}

/// What a connection waits for. Clones are the same one's.
#[derive(Clone)]
pub struct Line {
    state: Arc<Mutex<Waits>>,
    pub patience: Patience,
}

/// For what, and since when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Waits {
    /// For a request to begin.
    Idle(Instant),
    /// For the rest of a request's head.
    Head(Instant),
    /// For nobody: a request is worked on.
    Busy,
}

/// One client's connection.
pub struct ClientConnection {
    stream: TcpStream,
    line: Line,
    /// Ends when the connection is to make room; `None`: it did.
    stay: Option<oneshot::Receiver<()>>,
    /// Never later than the moment at which the connection has waited too long; looks again when it comes.
    alarm: Pin<Box<Sleep>>,
    /// Since when the client takes nothing of its answer.
    stalled: Option<Instant>,
    number: u64,
    places: Arc<Places>,
    _place: OwnedSemaphorePermit,
}

impl Port {
    pub fn new(listener: TcpListener, shares: &Shares, patience: Patience) -> Self {
        let places = Places {
            free: Arc::new(Semaphore::new(shares.clients)),
            limit: shares.clients,
            patience,
            taken: Mutex::default(),
            refused: AtomicU64::new(0),
            displaced: AtomicU64::new(0),
        };
        Self {
            listener,
            places: Arc::new(places),
            refusals: Arc::new(Semaphore::new(shares.refused)),
        }
    }

    /// Tells a client that there is no room.
    async fn refuse(&self, stream: TcpStream) {
        self.places.refused.fetch_add(1, Ordering::Relaxed);
        let message = format!(
            "all {} connections of clients are in use",
            self.places.limit
        );
        let permit = self.refusals.clone().acquire_owned().await;
        tokio::spawn(async move {
            // It may go before it has read all.
            let _ = timeout(REFUSING, say_no_room(stream, message)).await;
            drop(permit);
        });
    }
}

impl Listener for Port {
    type Io = ClientConnection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (ClientConnection, SocketAddr) {
        loop {
            match self.listener.accept().await {
                Ok((stream, from)) => match self.places.find_room().await {
                    Some(place) => return (self.places.clone().seat(stream, place), from),
                    None => self.refuse(stream).await,
                },
                // The client was faster to leave.
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    tracing::warn!(%error, "a client could not be accepted");
                    tokio::time::sleep(ACCEPT_AGAIN).await;
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// Answers whatever the client asks, once it has begun to ask: an answer before that would belong to no request.
async fn say_no_room(mut stream: TcpStream, message: String) -> io::Result<()> {
    let mut ignored = [0; 4_096];
    if stream.read(&mut ignored).await? == 0 {
        return Ok(());
    }
    let body = serde_json::to_string(&ApiError::new("overloaded", true, message))?;
    let length = body.len();
    let answer = format!(
        "HTTP/1.1 503 Service Unavailable\r\ncontent-type: application/json\r\nconnection: close\r\n\
         content-length: {length}\r\n\r\n{body}"
    );
    stream.write_all(answer.as_bytes()).await?;
    stream.shutdown().await?;
    // What is left unread when a connection is closed destroys the answer on its way.
    while stream.read(&mut ignored).await? > 0 {}
    Ok(())
}

impl Places {
    pub fn taken(&self) -> usize {
        self.limit - self.free.available_permits()
    }

    #[cfg(test)]
    pub fn is_anybody_idle(&self) -> bool {
        let taken = self.taken.lock();
        let mut places = taken.connections.values();
        places.any(|place| place.line.waits_since().is_some())
    }

    async fn find_room(&self) -> Option<OwnedSemaphorePermit> {
        match self.free.clone().try_acquire_owned() {
            Ok(place) => Some(place),
            Err(_) if self.make_room() => {
                let freed = timeout(GOING, self.free.clone().acquire_owned()).await;
                freed.ok()?.ok()
            }
            Err(_) => None,
        }
    }

    fn seat(self: Arc<Self>, stream: TcpStream, place: OwnedSemaphorePermit) -> ClientConnection {
        // Without it, answers wait for acknowledgements; with an error, they merely do.
        let _ = stream.set_nodelay(true);
        let (sender, stay) = oneshot::channel();
        let line = Line {
            state: Arc::new(Mutex::new(Waits::Idle(Instant::now()))),
            patience: self.patience,
        };
        let mut taken = self.taken.lock();
        taken.next += 1;
        let number = taken.next;
        let open = Open {
            line: line.clone(),
            stay: Some(sender),
        };
        taken.connections.insert(number, open);
        drop(taken);
        ClientConnection {
            stream,
            line,
            stay: Some(stay),
            alarm: Box::pin(tokio::time::sleep(self.patience.idle)),
            stalled: None,
            number,
            places: self,
            _place: place,
        }
    }

    /// Tells the connection that has waited longest for its client to go; false if none has waited for long.
    fn make_room(&self) -> bool {
        let mut taken = self.taken.lock();
        let now = Instant::now();
        let waiting = taken.connections.values_mut().filter_map(|place| {
            let since = place.line.waits_since()?;
            let long = place.stay.is_some() && now.duration_since(since) >= self.patience.least;
            long.then_some((since, place))
        });
        let longest = waiting.min_by_key(|(since, _)| *since);
        let Some((_, place)) = longest else {
            return false;
        };
        place.stay = None;
        self.displaced.fetch_add(1, Ordering::Relaxed);
        true
    }
}

impl Line {
    /// A request has arrived; the connection waits for nobody until the value is dropped.
    pub fn work(&self) -> Working {
        *self.state.lock() = Waits::Busy;
        Working(self.clone())
    }

    /// Bytes arrived.
    fn heard(&self) {
        let mut state = self.state.lock();
        if let Waits::Idle(_) = *state {
            *state = Waits::Head(Instant::now());
        }
    }

    /// Bytes are sent: what had arrived was a request.
    fn answers(&self) {
        let mut state = self.state.lock();
        if let Waits::Head(_) = *state {
            *state = Waits::Idle(Instant::now());
        }
    }

    fn waits_since(&self) -> Option<Instant> {
        match *self.state.lock() {
            Waits::Idle(since) | Waits::Head(since) => Some(since),
            Waits::Busy => None,
        }
    }

    /// Until when the client may let it wait.
    fn waits_until(&self) -> Option<Instant> {
        match *self.state.lock() {
            Waits::Idle(since) => Some(since + self.patience.idle),
            Waits::Head(since) => Some(since + self.patience.head),
            Waits::Busy => None,
        }
    }
}

/// A request is worked on.
pub struct Working(Line);

impl Drop for Working {
    fn drop(&mut self) {
        *self.0.state.lock() = Waits::Idle(Instant::now());
    }
}

impl Connected<IncomingStream<'_, Port>> for Line {
    fn connect_info(stream: IncomingStream<'_, Port>) -> Self {
        stream.io().line.clone()
    }
}

impl ClientConnection {
    /// Ready when this moment has passed; wakes the task then.
    fn poll_passed(&mut self, cx: &mut Context<'_>, end: Instant) -> Poll<()> {
        if self.alarm.deadline() > end {
            self.alarm.as_mut().reset(end);
        }
        loop {
            ready!(self.alarm.as_mut().poll(cx));
            if Instant::now() >= end {
                return Poll::Ready(());
            }
            self.alarm.as_mut().reset(end);
        }
    }

    /// Ready when the client has let the connection wait for too long, or it was told to make room.
    fn poll_patience(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let stay = self.stay.as_mut();
        if stay.is_none_or(|stay| Pin::new(stay).poll(cx).is_ready()) {
            self.stay = None;
        }
        match self.line.waits_until() {
            Some(_) if self.stay.is_none() => Poll::Ready(()),
            Some(end) => self.poll_passed(cx, end),
            None => {
                // Nobody reads again before the request is done, and then only when woken. So the alarm stays on.
                let later = Instant::now() + self.line.patience.idle;
                self.poll_passed(cx, later)
            }
        }
    }
}

impl Drop for ClientConnection {
    fn drop(&mut self) {
        self.places.taken.lock().connections.remove(&self.number);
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
                ready!(this.poll_patience(cx));
                // As if the client had closed it.
                Poll::Ready(Ok(()))
            }
            done => {
                if buffer.filled().len() > before {
                    this.line.heard();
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
        this.line.answers();
        let taken = Pin::new(&mut this.stream).poll_write_vectored(cx, bytes);
        if taken.is_ready() {
            this.stalled = None;
            return taken;
        }
        // The client may take nothing of an answer for so long.
        let since = *this.stalled.get_or_insert_with(Instant::now);
        ready!(this.poll_passed(cx, since + this.line.patience.answer));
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
