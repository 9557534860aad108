//! Carries many TCP connections over one byte stream. Both ends of a tunnel use this module.

use crate::process::lock;
use std::collections::HashMap;
use std::io;
use std::sync::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufWriter};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

const MAX_PAYLOAD_BYTES: usize = 32 << 10;
/// Maximum number of frames that wait for the tunnel, and that wait for one socket. A socket whose queue is full is reset, so
/// that a frozen server never blocks the others.
const MAX_QUEUED_FRAMES: usize = 1_024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Connects to the port in the payload. Data may follow at once.
    Connect,
    /// Asks for [`Kind::Listening`] as soon as the port in the payload accepts connections.
    AwaitPort,
    Listening,
    Refused,
    Data,
    /// The sender has no more data.
    End,
    Reset,
    /// The agent sends it back.
    Ping,
}

impl Kind {
    /// In the order of their numbers.
    const ALL: [Self; 8] = [
        Self::Connect,
        Self::AwaitPort,
        Self::Listening,
        Self::Refused,
        Self::Data,
        Self::End,
        Self::Reset,
        Self::Ping,
    ];
}

pub(super) struct Frame {
    pub kind: Kind,
    pub stream: u64,
    pub payload: Vec<u8>,
}

impl Frame {
    pub async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let kind = Kind::ALL.get(usize::from(from.read_u8().await?));
        let kind = *kind.ok_or_else(|| {
            io::Error::other("the other end does not speak the tunnel's protocol")
        })?;
        let stream = from.read_u64().await?;
        let mut payload = vec![0; from.read_u16().await?.into()];
        from.read_exact(&mut payload).await?;
        Ok(Self {
            kind,
            stream,
            payload,
        })
    }

    pub fn port(&self) -> u16 {
        self.payload
            .first_chunk()
            .copied()
            .map_or(0, u16::from_be_bytes)
    }
}

/// Writes the queued frames until that fails.
pub(super) async fn write_frames(
    mut queue: mpsc::Receiver<Frame>,
    to: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut to = BufWriter::new(to);
    while let Some(frame) = queue.recv().await {
        to.write_u8(frame.kind as u8).await?;
        to.write_u64(frame.stream).await?;
        to.write_u16(frame.payload.len() as u16).await?;
        to.write_all(&frame.payload).await?;
        if queue.is_empty() {
            to.flush().await?;
        }
    }
    Ok(())
}

/// The connections of one end of a tunnel.
pub(super) struct Streams {
    outgoing: mpsc::Sender<Frame>,
    /// `None` once the tunnel has broken.
    incoming: Mutex<Option<HashMap<u64, mpsc::Sender<Frame>>>>,
}

/// One connection. It is unregistered when it is dropped.
pub(super) struct Stream<'a> {
    streams: &'a Streams,
    id: u64,
    incoming: mpsc::Receiver<Frame>,
}

impl Streams {
    /// Also returns the queue for [`write_frames`].
    pub fn new() -> (Self, mpsc::Receiver<Frame>) {
        let (outgoing, queue) = mpsc::channel(MAX_QUEUED_FRAMES);
        (
            Self {
                outgoing,
                incoming: Mutex::new(Some(HashMap::new())),
            },
            queue,
        )
    }

    /// Starts to queue the frames of a stream. Pass the result to [`Self::stream`].
    pub fn register(&self, id: u64) -> mpsc::Receiver<Frame> {
        let (sender, receiver) = mpsc::channel(MAX_QUEUED_FRAMES);
        if let Some(incoming) = lock(&self.incoming).as_mut() {
            incoming.insert(id, sender);
        }
        receiver
    }

    pub fn stream(&self, id: u64, incoming: mpsc::Receiver<Frame>) -> Stream<'_> {
        Stream {
            streams: self,
            id,
            incoming,
        }
    }

    /// Hands a frame to its stream, if that still exists.
    pub fn deliver(&self, frame: Frame) {
        let id = frame.stream;
        let sender = lock(&self.incoming)
            .as_ref()
            .and_then(|incoming| incoming.get(&id).cloned());
        if sender.is_some_and(|sender| sender.try_send(frame).is_err()) {
            self.unregister(id);
        }
    }

    /// Ends all streams.
    pub fn close(&self) {
        lock(&self.incoming).take();
    }

    /// Sends a frame. If the tunnel has broken, the frame is lost, and its stream ends.
    pub async fn send(&self, kind: Kind, stream: u64, payload: &[u8]) {
        let payload = payload.to_vec();
        let _ = self
            .outgoing
            .send(Frame {
                kind,
                stream,
                payload,
            })
            .await;
    }

    fn unregister(&self, id: u64) {
        if let Some(incoming) = lock(&self.incoming).as_mut() {
            incoming.remove(&id);
        }
    }
}

impl Stream<'_> {
    pub async fn send(&self, kind: Kind, payload: &[u8]) {
        self.streams.send(kind, self.id, payload).await;
    }

    /// Waits for the next frame, or for the end of the tunnel.
    pub async fn await_frame(&mut self) {
        self.incoming.recv().await;
    }

    /// Relays both directions until they have ended. After an error, the sockets at both ends are reset. Only a refusal at the
    /// other end gives [`io::ErrorKind::ConnectionRefused`].
    pub async fn relay(mut self, mut socket: TcpStream) -> io::Result<()> {
        let _ = socket.set_nodelay(true);
        let (mut from, mut to) = socket.split();
        let (streams, id, incoming) = (self.streams, self.id, &mut self.incoming);
        let sending = async {
            let mut chunk = vec![0; MAX_PAYLOAD_BYTES];
            loop {
                match from.read(&mut chunk).await? {
                    0 => break,
                    length => streams.send(Kind::Data, id, &chunk[..length]).await,
                }
            }
            streams.send(Kind::End, id, &[]).await;
            Ok::<_, io::Error>(())
        };
        let receiving = async {
            loop {
                let frame = incoming
                    .recv()
                    .await
                    .ok_or(io::ErrorKind::ConnectionReset)?;
                match frame.kind {
                    Kind::Data => to.write_all(&frame.payload).await?,
                    Kind::End => return to.shutdown().await,
                    Kind::Refused => return Err(io::ErrorKind::ConnectionRefused.into()),
                    _ => return Err(io::ErrorKind::ConnectionReset.into()),
                }
            }
        };
        let relayed = tokio::try_join!(sending, receiving).map(drop);
        if relayed.is_err() {
            let _ = socket.set_zero_linger();
            self.send(Kind::Reset, &[]).await;
        }
        relayed
    }
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        self.streams.unregister(self.id);
    }
}
