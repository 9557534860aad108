//! The host's end of a tunnel, which connects to the servers on behalf of the controller's clients.

use super::streams::{Frame, Kind, Stream, Streams, write_frames};
use crate::remote::protocol::MAX_SILENCE;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Interval between attempts to connect to a port that has refused. It adds to the recovery times.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Serves a tunnel to the ports of `address`, until the controller closes it or is silent for [`MAX_SILENCE`].
pub async fn serve(
    address: IpAddr,
    from: impl AsyncRead + Unpin,
    to: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let (streams, queue) = Streams::new();
    let (streams, mut from, mut connections) =
        (Arc::new(streams), BufReader::new(from), JoinSet::new());
    let reading = async {
        loop {
            let frame = timeout(MAX_SILENCE, Frame::read(&mut from)).await??;
            let (kind, id, server) = (
                frame.kind,
                frame.stream,
                SocketAddr::new(address, frame.port()),
            );
            match kind {
                Kind::Ping => streams.send(Kind::Ping, id, &[]).await,
                Kind::Connect | Kind::AwaitPort => {
                    let (incoming, streams) = (streams.register(id), streams.clone());
                    connections.spawn(async move {
                        let stream = streams.stream(id, incoming);
                        if kind == Kind::Connect {
                            connect(stream, server).await
                        } else {
                            await_port(stream, server).await
                        }
                    });
                }
                _ => streams.deliver(frame),
            }
            while connections.try_join_next().is_some() {}
        }
    };
    tokio::select! {
        ended = reading => ended,
        ended = write_frames(queue, to) => ended,
    }
}

async fn connect(stream: Stream<'_>, server: SocketAddr) {
    match TcpStream::connect(server).await {
        // The controller learns of an error through the reset.
        Ok(socket) => drop(stream.relay(socket).await),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            stream.send(Kind::Refused, &[]).await
        }
        Err(_) => stream.send(Kind::Reset, &[]).await,
    }
}

async fn await_port(stream: Stream<'_>, server: SocketAddr) {
    while TcpStream::connect(server)
        .await
        .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    {
        sleep(RETRY_INTERVAL).await;
    }
    stream.send(Kind::Listening, &[]).await;
}
