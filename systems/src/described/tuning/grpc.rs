//! The field `tuning.grpc`: writes over gRPC, for a store whose `operations` go through a slower gateway.
//!
//! A message has only strings and nested messages, which the description gives by field number, so no schema is needed. Only the
//! status of a response is read.

use super::pool::{Pool, Shared};
use super::{MAX_BATCH_SIZE, check_write_placeholder, write_resolver};
use crate::Client;
use crate::described::template::{Resolver, Template};
use crate::request::{Failure, outcome, within};
use async_trait::async_trait;
use bytes::Bytes;
use checker::{Op, Outcome, Ret};
use h2::client::SendRequest;
use http::uri::PathAndQuery;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;

/// Protobuf's wire type of strings and nested messages.
const LENGTH_DELIMITED: u64 = 2;
const MAX_FIELD_NUMBER: u64 = (1 << 29) - 1;
const STATUS_OK: &str = "0";
/// The window of a connection also limits its unread responses. With the default, `h2` closes it at about 150 small ones.
const WINDOW_BYTES: u32 = 4 << 20;

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Grpc")]
pub(super) struct Section {
    /// The server port to connect to. Defaults to the description's `port`.
    pub port: Option<u16>,
    /// The call that writes one value.
    pub write: Call,
    /// The call that loads many values. Its `fields` are repeated for each.
    pub batch: Option<Call>,
    /// Maximum number of writes in one `batch`.
    #[serde(default = "one", rename = "batch-size")]
    pub batch_size: usize,
}

fn one() -> usize {
    1
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "GrpcCall")]
pub(super) struct Call {
    /// The path of the method, such as `/etcdserverpb.KV/Put`.
    method: String,
    /// The fields of the request by number: each a string with `{key}` and `{value}`, or the fields of a nested message.
    #[schemars(with = "serde_json::Value")]
    fields: Message,
}

#[derive(Clone, Debug, Deserialize)]
struct Message(BTreeMap<FieldNumber, Field>);

/// The number of a field. It may be quoted, as every key is in a description that is written in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(transparent)]
struct FieldNumber(#[serde(deserialize_with = "text::units::field::count")] u64);

#[derive(Clone, Debug, Deserialize)]
#[serde(
    untagged,
    expecting = "expected a string, or a map from field numbers to fields"
)]
enum Field {
    Text(Template),
    Nested(Message),
}

impl Section {
    pub fn check(&self) -> Result<(), String> {
        if !(1..=MAX_BATCH_SIZE).contains(&self.batch_size) {
            return Err(format!("`batch-size` must be from 1 to {MAX_BATCH_SIZE}"));
        }
        for call in self.batch.iter().chain([&self.write]) {
            if !call.method.starts_with('/') || call.method.parse::<PathAndQuery>().is_err() {
                return Err("`method` must be a path such as /package.Service/Method".into());
            }
            call.fields.check()?;
        }
        Ok(())
    }
}

impl Call {
    /// Returns the frame of the request. Protobuf repeats a field by concatenation, so several writes need no list.
    fn frame(&self, writes: &[Op]) -> Result<Bytes, String> {
        let mut message = Vec::new();
        for write in writes {
            self.fields.encode(&write_resolver(write), &mut message)?;
        }
        let is_compressed = 0;
        let length = (message.len() as u32).to_be_bytes();
        Ok([&[is_compressed][..], &length, &message].concat().into())
    }
}

impl Message {
    fn check(&self) -> Result<(), String> {
        self.0
            .iter()
            .try_for_each(|(FieldNumber(number), field)| match field {
                _ if !(1..=MAX_FIELD_NUMBER).contains(number) => {
                    Err(format!("{number} is not a field number"))
                }
                Field::Text(text) => text.check(&check_write_placeholder),
                Field::Nested(message) => message.check(),
            })
    }

    fn encode(&self, resolver: &dyn Resolver, output: &mut Vec<u8>) -> Result<(), String> {
        for (FieldNumber(number), field) in &self.0 {
            let mut content = Vec::new();
            match field {
                Field::Text(text) => content = text.fill(resolver)?.into_bytes(),
                Field::Nested(message) => message.encode(resolver, &mut content)?,
            }
            push_varint(output, number << 3 | LENGTH_DELIMITED);
            push_varint(output, content.len() as u64);
            output.extend(content);
        }
        Ok(())
    }
}

fn push_varint(output: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        output.push(number as u8 | 0x80);
        number >>= 7;
    }
    output.push(number as u8);
}

pub(super) struct Connection {
    requests: SendRequest<Bytes>,
}

impl Connection {
    async fn open(stream: TcpStream) -> Result<Self, Failure> {
        // The handshake only writes, so it does not wait for the server.
        let handshake = h2::client::Builder::new()
            .initial_connection_window_size(WINDOW_BYTES)
            .handshake(stream)
            .await;
        let (requests, driver) =
            handshake.map_err(|error| Failure::definite(format!("connect: {error}")))?;
        // The task ends with the last handle. Its errors reach the requests.
        tokio::spawn(driver);
        Ok(Self { requests })
    }

    /// Sends a request, and returns the headers that have its status.
    async fn exchange(&self, uri: &str, frame: Bytes) -> std::io::Result<http::HeaderMap> {
        let request = http::Request::post(uri)
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        let request = request.body(()).map_err(std::io::Error::other)?;
        let exchange = async {
            let mut requests = self.requests.clone().ready().await?;
            let (response, mut stream) = requests.send_request(request, false)?;
            stream.send_data(frame, true)?;
            let (head, mut body) = response.await?.into_parts();
            while let Some(data) = body.data().await {
                body.flow_control().release_capacity(data?.len())?;
            }
            // A response with an error may consist of headers only.
            Ok::<_, h2::Error>(body.trailers().await?.unwrap_or(head.headers))
        };
        exchange.await.map_err(std::io::Error::other)
    }
}

/// A client that only writes.
pub(super) struct Writer {
    call: Call,
    pool: Arc<Pool<Connection>>,
    server: SocketAddr,
    connection: Option<Arc<Shared<Connection>>>,
}

impl Writer {
    pub fn new(call: &Call, pool: &Arc<Pool<Connection>>, server: SocketAddr) -> Self {
        Self {
            call: call.clone(),
            pool: pool.clone(),
            server,
            connection: None,
        }
    }

    pub async fn send(&mut self, writes: &[Op], limit: Duration) -> Result<(), Failure> {
        let frame = self
            .call
            .frame(writes)
            .map_err(|why| Failure::definite(format!("unsupported: {why}")))?;
        let shared = match self.connection.take() {
            Some(shared) => shared,
            None => self.pool.get(self.server, limit, Connection::open).await?,
        };
        let uri = format!("http://{}{}", self.server, self.call.method);
        let headers = within(limit, shared.connection.exchange(&uri, frame)).await;
        let headers = headers.inspect_err(|_| shared.mark_broken())?;
        self.connection = Some(shared);
        let header = |name| {
            headers
                .get(name)
                .and_then(|value| value.to_str().ok())
                .unwrap_or_default()
        };
        match header("grpc-status") {
            STATUS_OK => Ok(()),
            "" => Err(Failure::bad_response("it has no gRPC status")),
            status => {
                let message = percent_encoding::percent_decode_str(header("grpc-message"));
                Err(Failure::indefinite(format!(
                    "answer: gRPC status {status}: {}",
                    message.decode_utf8_lossy()
                )))
            }
        }
    }
}

#[async_trait]
impl Client for Writer {
    async fn invoke(&mut self, op: &Op, deadline: Duration) -> Outcome {
        let sent = match op {
            Op::Write { .. } => self.send(std::slice::from_ref(op), deadline).await,
            _ => Err(Failure::definite("unsupported: `tuning.grpc` only writes")),
        };
        outcome(op, sent.map(|()| Ret::Done))
    }

    fn disconnect(&mut self) {
        self.connection = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tokio::net::TcpListener;

    const TIMEOUT: Duration = Duration::from_secs(10);

    fn call(fields: &str) -> Call {
        serde_yaml::from_str(&format!("{{method: /a.B/Put, fields: {fields}}}")).unwrap()
    }

    fn write(key: i64, value: &str) -> Op {
        Op::Write {
            key: key.into(),
            value: checker::Value::Text(value.into()),
        }
    }

    #[test]
    fn fields_are_encoded_as_protobuf_prescribes() {
        let long = "v".repeat(300);
        let frame = call("{1: '{key}', 2: '{value}'}")
            .frame(&[write(7, &long)])
            .unwrap();
        assert_eq!(
            frame[..11],
            [0, 0, 0, 1, 50, 0x0a, 1, b'7', 0x12, 0xac, 0x02]
        );
        assert_eq!(&frame[11..], long.as_bytes());

        let batch = call("{16: {1: '{value}'}}")
            .frame(&[write(1, "a"), write(2, "b")])
            .unwrap();
        assert_eq!(
            batch[5..],
            [0x82, 1, 3, 0x0a, 1, b'a', 0x82, 1, 3, 0x0a, 1, b'b']
        );
    }

    /// Serves a connection. It refuses the value `full`, and closes the connection at the value `exit`.
    async fn serve(stream: tokio::net::TcpStream) -> Result<(), h2::Error> {
        let mut connection = h2::server::handshake(stream).await?;
        let (exit, mut exited) = tokio::sync::mpsc::unbounded_channel();
        loop {
            let accepted = tokio::select! {
                accepted = connection.accept() => accepted,
                _ = exited.recv() => None,
            };
            let Some((request, mut respond)) = accepted.transpose()? else {
                return Ok(());
            };
            let exit = exit.clone();
            tokio::spawn(async move {
                let frame = request.into_body().data().await.unwrap().unwrap();
                if frame.ends_with(b"exit") {
                    return exit.send(()).unwrap();
                }
                let status = if frame.ends_with(b"full") {
                    "8"
                } else {
                    STATUS_OK
                };
                let response = http::Response::builder()
                    .header("grpc-status", status)
                    .header("grpc-message", "no%20space");
                respond
                    .send_response(response.body(()).unwrap(), true)
                    .unwrap();
            });
        }
    }

    #[tokio::test]
    async fn a_connection_holds_a_small_response_for_each_of_many_writers() {
        const WRITERS: usize = 1_000;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        tokio::spawn(async move {
            let mut connection = h2::server::handshake(listener.accept().await.unwrap().0)
                .await
                .unwrap();
            while let Some(Ok((_, mut respond))) = connection.accept().await {
                let mut body = respond
                    .send_response(http::Response::new(()), false)
                    .unwrap();
                body.send_data(Bytes::from_static(b"small"), false).unwrap();
                body.send_trailers(http::HeaderMap::new()).unwrap();
            }
        });
        let Ok(Connection { mut requests }) = Connection::open(stream).await else {
            panic!("no connection");
        };
        // No body is read until all responses have arrived.
        let mut responses = Vec::new();
        for _ in 0..WRITERS {
            requests = requests.ready().await.unwrap();
            let request = http::Request::post("http://a/b").body(()).unwrap();
            responses.push(
                requests
                    .send_request(request, true)
                    .unwrap()
                    .0
                    .await
                    .unwrap(),
            );
        }
        for response in responses {
            assert_eq!(response.into_body().data().await.unwrap().unwrap(), "small");
        }
    }

    #[tokio::test]
    async fn clients_share_a_connection_until_it_breaks() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (server, accepted) = (
            listener.local_addr().unwrap(),
            Arc::new(AtomicUsize::new(0)),
        );
        let counter = accepted.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                counter.fetch_add(1, Ordering::Relaxed);
                tokio::spawn(serve(stream));
            }
        });
        let (pool, put) = (Arc::default(), call("{1: '{value}'}"));
        let [mut first, mut second] = [(); 2].map(|()| Writer::new(&put, &pool, server));
        assert!(matches!(
            first.invoke(&write(1, "a"), TIMEOUT).await,
            Outcome::Ok(_)
        ));
        let refused = second.invoke(&write(1, "full"), TIMEOUT).await;
        assert!(
            matches!(&refused, Outcome::Info(why) if why.to_string().contains("status 8: no space")),
            "{refused:?}"
        );
        assert_eq!(accepted.load(Ordering::Relaxed), 1);

        assert!(matches!(
            first.invoke(&write(1, "exit"), TIMEOUT).await,
            Outcome::Info(_)
        ));
        assert!(matches!(
            first.invoke(&write(1, "a"), TIMEOUT).await,
            Outcome::Ok(_)
        ));
        assert_eq!(accepted.load(Ordering::Relaxed), 2);
    }
}
