//! The field `tuning.grpc`: writes over gRPC, for a store whose `operations` go through a slower gateway.
//!
//! All writers of a server share one connection, and only the status of a response is read.

use super::pool::{Pool, Shared};
use super::{MAX_BATCH_SIZE, check_write_placeholder, write_resolver};
use crate::Client;
use crate::described::endpoint::Endpoint;
use crate::described::grpc::{Call, Connection};
use crate::request::{Failure, outcome};
use async_trait::async_trait;
use checker::{Op, Outcome, Ret};
use schemars::JsonSchema;
use serde::Deserialize;
use std::sync::Arc;
use std::time::Duration;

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

impl Section {
    pub fn check(&self) -> Result<(), String> {
        if !(1..=MAX_BATCH_SIZE).contains(&self.batch_size) {
            return Err(format!("`batch-size` must be from 1 to {MAX_BATCH_SIZE}"));
        }
        let mut calls = self.batch.iter().chain([&self.write]);
        calls.try_for_each(|call| call.check(&check_write_placeholder))
    }
}

/// A client that only writes.
pub(super) struct Writer {
    call: Call,
    pool: Arc<Pool<Connection>>,
    server: Endpoint,
    connection: Option<Arc<Shared<Connection>>>,
}

impl Writer {
    pub fn new(call: &Call, pool: &Arc<Pool<Connection>>, server: Endpoint) -> Self {
        Self {
            call: call.clone(),
            pool: pool.clone(),
            server,
            connection: None,
        }
    }

    pub async fn send(&mut self, writes: &[Op], limit: Duration) -> Result<(), Failure> {
        let server = &self.server;
        let frame = self
            .call
            .frame(server.schema, writes.iter().map(write_resolver));
        let frame = frame.map_err(Failure::unsupported)?;
        let shared = match self.connection.take() {
            Some(shared) => shared,
            None => {
                self.pool
                    .get(server.address, limit, Connection::open(server, limit))
                    .await?
            }
        };
        let response = shared.connection.call(
            server,
            &self.call.method,
            server.headers.clone(),
            frame,
            limit,
        );
        let response = response.await.inspect_err(|_| shared.mark_broken())?;
        self.connection = Some(shared);
        match response.error {
            None => Ok(()),
            Some(status) => Err(Failure::indefinite(format!("answer: {status}"))),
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
    fn a_batch_repeats_its_fields_for_each_write() {
        let writes = [write(1, "a"), write(2, "b")];
        let frame = call("{16: {1: '{value}'}}").frame(None, writes.iter().map(write_resolver));
        assert_eq!(
            frame.unwrap()[..],
            [
                0, 0, 0, 0, 12, 0x82, 1, 3, 0x0a, 1, b'a', 0x82, 1, 3, 0x0a, 1, b'b'
            ]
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
                let status = if frame.ends_with(b"full") { "8" } else { "0" };
                let response = http::Response::builder()
                    .header("grpc-status", status)
                    .header("grpc-message", "no%20space");
                let mut body = respond
                    .send_response(response.body(()).unwrap(), false)
                    .unwrap();
                body.send_data(bytes::Bytes::from_static(&[0; 5]), true)
                    .unwrap();
            });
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
        let [mut first, mut second] =
            [(); 2].map(|()| Writer::new(&put, &pool, Endpoint::plain(server)));
        assert!(matches!(
            first.invoke(&write(1, "a"), TIMEOUT).await,
            Outcome::Ok(_)
        ));
        let refused = second.invoke(&write(1, "full"), TIMEOUT).await;
        assert!(
            matches!(&refused, Outcome::Info(why) if why.to_string().contains("RESOURCE_EXHAUSTED no space")),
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
