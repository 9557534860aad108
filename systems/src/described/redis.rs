//! A minimal client for the protocol of Redis and compatible stores such as Valkey (RESP2): one command, one reply.
//!
//! Client libraries are avoided because they retry requests and follow redirects, which hides what a test must observe.

use super::endpoint::{Endpoint, Protocol, Stream};
use super::response::ServerResponse;
use crate::request::{Failure, within};
use serde_json::Value;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufStream};

/// Limits on a reply: the size of a string, the length of an array, and the nesting depth.
const MAX_STRING_BYTES: usize = 64 << 20;
const MAX_ARRAY_LEN: usize = 1 << 20;
const MAX_DEPTH: usize = 8;

pub struct Connection(BufStream<Stream>);

/// A value, or the text of an error reply.
type Reply = Result<Value, String>;

/// Sends a command on the cached connection, or on a new one. The connection is kept only after a complete reply, so
/// that a late reply is never attributed to another command.
pub async fn send(
    cached: &mut Option<Connection>,
    server: &Endpoint,
    argv: &[String],
    limit: Duration,
) -> Result<ServerResponse, Failure> {
    let mut connection = match cached.take() {
        Some(connection) => connection,
        None => Connection(BufStream::new(connect(server, limit).await?)),
    };
    let reply = within(limit, connection.round_trip(argv)).await?;
    *cached = Some(connection);
    Ok(reply.map_or_else(ServerResponse::of_error, ServerResponse::of_json))
}

/// Opens a connection, and logs in if the description has `auth`.
pub(super) async fn connect(server: &Endpoint, limit: Duration) -> Result<Stream, Failure> {
    let stream = server.connect(Protocol::Unnamed, limit).await?;
    let Some(credentials) = server.credentials.clone() else {
        return Ok(stream);
    };
    let command = ["AUTH".to_owned()].into_iter().chain(credentials.user);
    let command = Vec::from_iter(command.chain([credentials.password]));
    let mut connection = Connection(BufStream::new(stream));
    match within(limit, connection.round_trip(&command)).await {
        Ok(Ok(_)) => Ok(connection.0.into_inner()),
        Ok(Err(refusal)) => Err(Failure::definite(format!("connect: AUTH: {refusal}"))),
        Err(failure) => Err(Failure::definite(format!(
            "connect: AUTH: {}",
            failure.reason()
        ))),
    }
}

impl Connection {
    async fn round_trip(&mut self, argv: &[String]) -> io::Result<Reply> {
        let mut command = Vec::new();
        encode(argv, &mut command);
        self.0.write_all(&command).await?;
        self.0.flush().await?;
        self.reply(0).await
    }

    async fn reply(&mut self, depth: usize) -> io::Result<Reply> {
        let mut line = Vec::new();
        (&mut self.0)
            .take(MAX_STRING_BYTES as u64)
            .read_until(b'\n', &mut line)
            .await?;
        let line = line.strip_suffix(b"\r\n").ok_or_else(|| {
            if line.is_empty() {
                io::Error::new(
                    io::ErrorKind::UnexpectedEof,
                    "the server closed the connection",
                )
            } else {
                invalid_reply("an unterminated line")
            }
        })?;
        let line = String::from_utf8_lossy(line);
        let kind = line.chars().next().unwrap_or(' ');
        let rest = line.get(1..).unwrap_or_default();
        let length = || rest.parse::<i64>().map_err(|_| invalid_reply(&line));
        Ok(Ok(match kind {
            '+' => rest.into(),
            '-' => return Ok(Err(rest.to_owned())),
            ':' => length()?.into(),
            '$' => match usize::try_from(length()?) {
                Err(_) => Value::Null,
                Ok(length) if length > MAX_STRING_BYTES => {
                    return Err(invalid_reply("an oversized string"));
                }
                Ok(length) => {
                    let mut text = vec![0; length + 2];
                    self.0.read_exact(&mut text).await?;
                    text.truncate(length);
                    String::from_utf8_lossy(&text).into()
                }
            },
            '*' => match usize::try_from(length()?) {
                Err(_) => Value::Null,
                Ok(length) if length > MAX_ARRAY_LEN || depth >= MAX_DEPTH => {
                    return Err(invalid_reply("an oversized or too deeply nested array"));
                }
                Ok(length) => {
                    let mut items = Vec::new();
                    for _ in 0..length {
                        let item = Box::pin(self.reply(depth + 1)).await?;
                        items.push(item.unwrap_or_else(Value::from));
                    }
                    Value::Array(items)
                }
            },
            _ => return Err(invalid_reply(&line)),
        }))
    }
}

fn invalid_reply(what: &str) -> io::Error {
    let start: String = what.chars().take(60).collect();
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("invalid Redis reply: {start:?}"),
    )
}

/// Appends a command in its wire format.
pub(super) fn encode(argv: &[String], output: &mut Vec<u8>) {
    encode_length(b'*', argv.len(), output);
    for word in argv {
        encode_length(b'$', word.len(), output);
        output.extend_from_slice(word.as_bytes());
        output.extend_from_slice(b"\r\n");
    }
}

fn encode_length(marker: u8, length: usize, output: &mut Vec<u8>) {
    output.push(marker);
    output.extend_from_slice(itoa::Buffer::new().format(length).as_bytes());
    output.extend_from_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    const LIMIT: Duration = Duration::from_secs(2);

    /// Sends a command to a server that replies with these bytes and then closes. Returns the result, whether the
    /// connection was kept, and the bytes that were sent.
    async fn send_to_fake_server(
        reply: &'static str,
    ) -> (Result<ServerResponse, Failure>, bool, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Endpoint::plain(listener.local_addr().unwrap());
        let serving = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut received = vec![0; 512];
            let read = stream.read(&mut received).await.unwrap();
            stream.write_all(reply.as_bytes()).await.unwrap();
            String::from_utf8(received[..read].to_vec()).unwrap()
        });
        let mut cached = None;
        let argv = ["GET", "k 1"].map(String::from);
        let response = send(&mut cached, &server, &argv, LIMIT).await;
        (response, cached.is_some(), serving.await.unwrap())
    }

    #[tokio::test]
    async fn replies_are_parsed_by_type() {
        let (response, cached, received) =
            send_to_fake_server("*3\r\n$2\r\nab\r\n:7\r\n$-1\r\n").await;
        assert_eq!(received, "*2\r\n$3\r\nGET\r\n$3\r\nk 1\r\n");
        assert_eq!(response.unwrap().text, r#"["ab",7,null]"#);
        assert!(cached);
        let (response, _, _) = send_to_fake_server("+OK\r\n").await;
        assert_eq!(response.unwrap().text, "OK");
    }

    #[tokio::test]
    async fn an_error_reply_is_a_response_but_a_broken_connection_is_indefinite() {
        let (response, cached, _) = send_to_fake_server("-READONLY You can't write\r\n").await;
        assert_eq!(response.unwrap().error.unwrap(), "READONLY You can't write");
        assert!(cached, "the next command can use the connection");
        for broken in ["", "$5\r\nab", "!what\r\n", "$99999999999\r\n"] {
            let (response, cached, _) = send_to_fake_server(broken).await;
            assert!(
                matches!(response, Err(Failure::Indefinite(_))),
                "{broken:?}"
            );
            assert!(!cached, "{broken:?}: the connection must not be reused");
        }
    }
}
