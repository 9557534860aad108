//! Requests in plain text: `line`, on a connection that stays open, and `tcp`, whose response ends with the connection.

use super::endpoint::{Endpoint, Protocol, Stream};
use super::response::{ServerResponse, matches};
use crate::request::{Failure, within};
use futures::FutureExt;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufStream};

/// Maximum size of a response to `tcp`, the rest of which is ignored.
const MAX_TCP_RESPONSE_BYTES: u64 = 1 << 20;
/// Maximum size of a response to `line`.
const MAX_LINES_BYTES: u64 = 64 << 20;

pub struct Connection(BufStream<Stream>);

/// Sends a line on the cached connection, or on a new one. The response is one line, or the lines up to one that matches a pattern of
/// `until`. The connection is kept only after a complete response, so that a late one is never attributed to another request.
pub async fn send_line(
    cached: &mut Option<Connection>,
    server: &Endpoint,
    mut line: String,
    until: &[String],
    limit: Duration,
) -> Result<ServerResponse, Failure> {
    let Connection(mut stream) = match cached.take() {
        Some(connection) => connection,
        None => Connection(BufStream::new(
            server.connect(Protocol::Unnamed, limit).await?,
        )),
    };
    if !line.ends_with('\n') {
        line.push('\n');
    }
    let mut received = Vec::new();
    let exchange = async {
        stream.write_all(line.as_bytes()).await?;
        stream.flush().await?;
        let mut input = (&mut stream).take(MAX_LINES_BYTES);
        loop {
            let start = received.len();
            input.read_until(b'\n', &mut received).await?;
            if !received[start..].ends_with(b"\n") {
                return Err(io::Error::other("the response ended within a line"));
            }
            let last = String::from_utf8_lossy(received[start..].trim_ascii_end());
            if until.is_empty() || until.iter().any(|pattern| matches(pattern, &last)) {
                return Ok(());
            }
        }
    };
    let result = within(limit, exchange).await;
    let problem = "no line ends the response; see `until`";
    result.map_err(|failure| with_received(failure, &received, problem))?;
    // Further lines would be taken for the response to the next request.
    if stream.fill_buf().now_or_never().is_none() {
        *cached = Some(Connection(stream));
    }
    let text = String::from_utf8_lossy(&received);
    Ok(ServerResponse::of_text(
        None,
        text.trim_end_matches(['\r', '\n']).to_owned(),
    ))
}

/// Sends `text` on a new connection, and reads until the server closes it.
pub async fn send_once(
    server: &Endpoint,
    text: &str,
    limit: Duration,
) -> Result<ServerResponse, Failure> {
    let mut stream = server.connect(Protocol::Unnamed, limit).await?;
    let mut received = Vec::new();
    let exchange = async {
        stream.write_all(text.as_bytes()).await?;
        stream.flush().await?;
        stream
            .take(MAX_TCP_RESPONSE_BYTES)
            .read_to_end(&mut received)
            .await
    };
    let result = within(limit, exchange).await;
    let problem =
        "the server did not close the connection; if it never does, use `line` instead of `tcp`";
    result.map_err(|failure| with_received(failure, &received, problem))?;
    Ok(ServerResponse::of_text(
        None,
        String::from_utf8_lossy(&received).into_owned(),
    ))
}

/// Adds the beginning of a response that never ended to a failure.
fn with_received(failure: Failure, received: &[u8], problem: &str) -> Failure {
    if received.is_empty() {
        return failure;
    }
    let start = ServerResponse::of_text(None, String::from_utf8_lossy(received).into_owned());
    Failure::indefinite(format!(
        "{}: `{}` arrived, but {problem}",
        failure.reason(),
        start.in_short()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    const LIMIT: Duration = Duration::from_secs(10);

    /// Starts a server that responds to each line with its words, one on each line. It accepts only one connection.
    async fn echo_words() -> Endpoint {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Endpoint::plain(listener.local_addr().unwrap());
        tokio::spawn(async move {
            let mut stream = BufStream::new(listener.accept().await.unwrap().0);
            drop(listener);
            let mut line = String::new();
            while stream.read_line(&mut line).await.unwrap_or(0) > 0 {
                let response = line.trim().replace(' ', "\r\n") + "\r\n";
                stream.write_all(response.as_bytes()).await.unwrap();
                stream.flush().await.unwrap();
                line.clear();
            }
        });
        server
    }

    #[tokio::test]
    async fn requests_share_a_connection_until_a_response_has_too_many_lines() {
        let (server, mut cached) = (echo_words().await, None);
        let end = ["E*".to_owned()];
        for (line, until, expected) in [
            ("OK", &[][..], "OK"),
            ("a b END\r\n", &end, "a\r\nb\r\nEND"),
            ("one two", &[], "one"),
        ] {
            let response = send_line(&mut cached, &server, line.into(), until, LIMIT).await;
            assert_eq!(response.unwrap().text, expected);
        }
        assert!(cached.is_none());
    }

    #[tokio::test]
    async fn a_timeout_shows_what_has_arrived() {
        let failure = send_once(&echo_words().await, "OK\n", Duration::from_secs(1)).await;
        let Err(Failure::Indefinite(reason)) = failure else {
            panic!("{failure:?}");
        };
        let reason = reason.to_string();
        assert!(
            reason.starts_with("timeout: `OK` arrived") && reason.contains("`line`"),
            "{reason}"
        );
    }
}
