//! Unary gRPC calls, for operations, procedures and the loads of a tuning.
//!
//! A description gives the fields of a message by number ([`wire`]), or by name if it has `.proto` files ([`schema`]). A gRPC library
//! is avoided because it would reconnect and retry, which hides what a test must observe.

mod schema;
pub(super) mod wire;

pub use schema::{Schema, Section};

use super::body::Body;
use super::endpoint::{Endpoint, Protocol};
use super::response::ServerResponse;
use super::template::{Check, Resolver};
use crate::request::{Failure, within};
use bytes::Bytes;
use h2::client::SendRequest;
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderValue};
use prost_reflect::{Kind, MessageDescriptor};
use schemars::JsonSchema;
use serde::Deserialize;
use std::io;
use std::time::Duration;

/// A frame begins with a flag for compression and the length of its message.
const FRAME_HEADER_BYTES: usize = 5;
const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// The window of a connection also limits its unread responses. With the default, `h2` closes it at about 150 small ones.
const WINDOW_BYTES: u32 = 4 << 20;
/// The names of the status codes, by number.
const STATUS_NAMES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "GrpcCall")]
pub struct Call {
    /// The path of the method, such as `/etcdserverpb.KV/Put`.
    pub method: String,
    /// The fields of the request, by number, or by name if the description has `grpc.proto`.
    #[serde(default = "no_fields")]
    #[schemars(with = "Option<serde_json::Value>")]
    pub fields: Body,
}

fn no_fields() -> Body {
    Body::Map(Vec::new())
}

impl Call {
    pub fn check(&self, known: Check<'_>) -> Result<(), String> {
        if !self.method.starts_with('/') || self.method.parse::<PathAndQuery>().is_err() {
            return Err("`method` must be a path such as /package.Service/Method".into());
        }
        if !matches!(self.fields, Body::Map(_)) {
            return Err("`fields` must be a map".into());
        }
        self.fields.check(known)
    }

    /// Checks that the method and its fields exist. Without a schema, the fields must have numbers.
    pub fn check_fields(&self, schema: Option<&Schema>) -> Result<(), String> {
        match schema {
            Some(schema) => check_named(&self.fields, &schema.method(&self.method)?.input()),
            None => check_numbered(&self.fields),
        }
    }

    /// Returns the frame of a request with the fields for each resolver. Protobuf repeats a field by concatenation, so a batch of
    /// writes needs no list.
    pub fn frame<R: Resolver>(
        &self,
        schema: Option<&Schema>,
        resolvers: impl IntoIterator<Item = R>,
    ) -> Result<Bytes, String> {
        let method = schema
            .map(|schema| schema.method(&self.method))
            .transpose()?;
        let mut frame = vec![0; FRAME_HEADER_BYTES];
        for resolver in resolvers {
            let fields = self.fields.json(&resolver)?;
            match &method {
                Some(method) => schema::encode(method, &fields, &mut frame)?,
                None => wire::encode(&fields, &mut frame)?,
            }
        }
        let length = (frame.len() - FRAME_HEADER_BYTES) as u32;
        frame[1..FRAME_HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
        Ok(frame.into())
    }

    /// Gives a successful response its JSON form if there is a schema, and otherwise a text that shows its bytes.
    pub fn decode(
        &self,
        schema: Option<&Schema>,
        response: &mut ServerResponse,
    ) -> Result<(), String> {
        match schema {
            _ if response.error.is_some() => {}
            Some(schema) => {
                let method = schema.method(&self.method)?;
                response.set_json(schema::decode(&method, &response.message)?);
            }
            None => response.text = response.message.escape_ascii().to_string(),
        }
        Ok(())
    }
}

fn check_numbered(body: &Body) -> Result<(), String> {
    match body {
        Body::Map(fields) => fields.iter().try_for_each(|(name, value)| {
            wire::field_number(&name.literal().unwrap_or_default())?;
            check_numbered(value)
        }),
        Body::List(items) => items.iter().try_for_each(check_numbered),
        Body::Plain(_) | Body::Text(_) => Ok(()),
    }
}

fn check_named(body: &Body, message: &MessageDescriptor) -> Result<(), String> {
    let Body::Map(fields) = body else {
        return Err(format!("{} needs a map of its fields", message.name()));
    };
    for (name, value) in fields {
        let field = schema::field(message, &name.literal().unwrap_or_default())?;
        let items = match value {
            _ if field.is_map() => &[],
            Body::List(items) if field.is_list() => items.as_slice(),
            single => std::slice::from_ref(single),
        };
        for item in items {
            // A value with a placeholder is known only when it is sent.
            let constant = item.json(&super::description::EmptyResolver).ok();
            match (field.kind(), constant) {
                (_, Some(serde_json::Value::Null)) => {}
                (Kind::Message(nested), _) if !matches!(item, Body::Text(_)) => {
                    check_named(item, &nested)?
                }
                (kind, Some(value)) => {
                    schema::to_single(kind, &value)
                        .map_err(|why| format!("`{}`: {why}", field.name()))?;
                }
                (_, None) => {}
            }
        }
    }
    Ok(())
}

/// A connection on which any number of calls may be in flight.
pub struct Connection {
    requests: SendRequest<Bytes>,
}

impl Connection {
    pub async fn open(server: &Endpoint, limit: Duration) -> Result<Self, Failure> {
        let stream = server.connect(Protocol::Http2, limit).await?;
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

    /// Returns whether the connection is known to have ended. A call on it would have an unknown outcome for no reason.
    pub fn is_closed(&mut self) -> bool {
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        matches!(
            self.requests.poll_ready(&mut context),
            std::task::Poll::Ready(Err(_))
        )
    }

    /// Performs a call. A status other than `OK` is returned as a response with an error.
    pub async fn call(
        &self,
        server: &Endpoint,
        method: &str,
        mut metadata: HeaderMap,
        frame: Bytes,
        limit: Duration,
    ) -> Result<ServerResponse, Failure> {
        metadata.insert("content-type", HeaderValue::from_static("application/grpc"));
        metadata.insert("te", HeaderValue::from_static("trailers"));
        let request = http::Request::post(server.url(method)).body(());
        let mut request =
            request.map_err(|error| Failure::definite(format!("no request: {error}")))?;
        *request.headers_mut() = metadata;
        let (headers, body) = within(limit, self.exchange(request, frame)).await?;
        response(headers, body)
    }

    /// Returns the headers and trailers of the response, and its body.
    async fn exchange(
        &self,
        request: http::Request<()>,
        frame: Bytes,
    ) -> io::Result<(HeaderMap, Vec<u8>)> {
        let exchange = async {
            let mut requests = self.requests.clone().ready().await?;
            let (response, mut stream) = requests.send_request(request, false)?;
            stream.send_data(frame, true)?;
            let (mut head, mut body) = response.await?.into_parts();
            let mut received = Vec::new();
            while let Some(data) = body.data().await {
                let data = data?;
                body.flow_control().release_capacity(data.len())?;
                received.extend_from_slice(&data);
                if received.len() > MAX_RESPONSE_BYTES {
                    return Err(h2::Reason::ENHANCE_YOUR_CALM.into());
                }
            }
            // A response with an error may consist of headers only.
            head.headers
                .extend(body.trailers().await?.unwrap_or_default());
            Ok::<_, h2::Error>((head.headers, received))
        };
        exchange.await.map_err(io::Error::other)
    }
}

fn response(headers: HeaderMap, body: Vec<u8>) -> Result<ServerResponse, Failure> {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let status = header("grpc-status").and_then(|status| status.parse::<u16>().ok());
    let status = status.ok_or_else(|| Failure::bad_response("it has no gRPC status"))?;
    let mut response = ServerResponse::default();
    if status == 0 {
        let is_one_plain_message = match body.split_first_chunk::<FRAME_HEADER_BYTES>() {
            Some(([0, length @ ..], message)) => {
                u32::from_be_bytes(*length) as usize == message.len()
            }
            _ => false,
        };
        if !is_one_plain_message {
            return Err(Failure::bad_response(
                "expected exactly one uncompressed message",
            ));
        }
        response.message = Bytes::from(body).slice(FRAME_HEADER_BYTES..);
    } else {
        let name = STATUS_NAMES.get(usize::from(status)).unwrap_or(&"UNKNOWN");
        let message =
            percent_encoding::percent_decode_str(header("grpc-message").unwrap_or_default());
        response = ServerResponse::of_error(format!("{name} {}", message.decode_utf8_lossy()));
    }
    response.status = Some(status);
    response.headers = headers;
    Ok(response)
}

/// Sends a call on the cached connection, or on a new one. The connection is kept only after a complete response.
pub async fn send(
    cached: &mut Option<Connection>,
    server: &Endpoint,
    call: &Call,
    metadata: HeaderMap,
    resolver: impl Resolver,
    limit: Duration,
) -> Result<ServerResponse, Failure> {
    let frame = call
        .frame(server.schema, [resolver])
        .map_err(Failure::unsupported)?;
    cached.take_if(Connection::is_closed);
    let connection = match cached.take() {
        Some(connection) => connection,
        None => Connection::open(server, limit).await?,
    };
    let mut response = connection
        .call(server, &call.method, metadata, frame, limit)
        .await?;
    *cached = Some(connection);
    call.decode(server.schema, &mut response)
        .map_err(Failure::bad_response)?;
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn a_connection_holds_a_small_response_for_each_of_many_writers() {
        const WRITERS: usize = 1_000;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Endpoint::plain(listener.local_addr().unwrap());
        tokio::spawn(async move {
            let stream = listener.accept().await.unwrap().0;
            let mut connection = h2::server::handshake(stream).await.unwrap();
            while let Some(Ok((_, mut respond))) = connection.accept().await {
                let mut body = respond
                    .send_response(http::Response::new(()), false)
                    .unwrap();
                body.send_data(Bytes::from_static(b"small"), false).unwrap();
                body.send_trailers(HeaderMap::new()).unwrap();
            }
        });
        let connection = Connection::open(&server, Duration::from_secs(10)).await;
        let mut requests = connection.unwrap().requests;
        // No body is read until all responses have arrived.
        let mut responses = Vec::new();
        for _ in 0..WRITERS {
            requests = requests.ready().await.unwrap();
            let request = http::Request::post("http://a/b").body(()).unwrap();
            let (response, _) = requests.send_request(request, true).unwrap();
            responses.push(response.await.unwrap());
        }
        for response in responses {
            assert_eq!(response.into_body().data().await.unwrap().unwrap(), "small");
        }
    }

    #[test]
    fn only_a_complete_message_with_the_status_ok_is_a_success() {
        let with_status = |status: &'static str, body: &[u8]| {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-status", HeaderValue::from_static(status));
            headers.insert("grpc-message", HeaderValue::from_static("no%20leader"));
            response(headers, body.to_vec())
        };
        let success = with_status("0", &[0, 0, 0, 0, 2, 8, 1]).unwrap();
        assert_eq!((success.error, &success.message[..]), (None, &[8, 1][..]));
        let refusal = with_status("14", &[]).unwrap();
        assert_eq!(refusal.error.unwrap(), "UNAVAILABLE no leader");
        for (status, body) in [
            ("", &[0; 5][..]),
            ("0", &[]),
            ("0", &[0, 0, 0, 0, 2, 8]),
            ("0", &[1, 0, 0, 0, 0]),
        ] {
            assert!(
                matches!(with_status(status, body), Err(Failure::Indefinite(_))),
                "{body:?}"
            );
        }
    }
}
