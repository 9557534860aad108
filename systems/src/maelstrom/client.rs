//! A Maelstrom client, which identifies itself to the nodes by a unique name.

use super::Workload;
use crate::request::{CONNECT_TIMEOUT, Failure, connect, within};
use crate::{Client, described::NodeContext};
use async_trait::async_trait;
use checker::{Op, Outcome};
use serde_json::{Value as Json, json};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

pub struct MaelstromClient {
    workload: Workload,
    node: NodeContext,
    connection: Option<Connection>,
}

/// A connection with its client name. After a timeout the client reconnects under a new name, so a late response is
/// dropped.
struct Connection {
    name: String,
    stream: BufReader<TcpStream>,
    last_msg_id: u64,
}

impl MaelstromClient {
    pub fn new(workload: Workload, node: NodeContext) -> Self {
        Self {
            workload,
            node,
            connection: None,
        }
    }

    /// Sends the request for an operation, and returns the body of the response. The request is also appended to
    /// `transcript`.
    async fn send(
        &mut self,
        op: &Op,
        limit: Duration,
        transcript: &mut Vec<String>,
    ) -> Result<Json, Failure> {
        static CLIENTS: AtomicU64 = AtomicU64::new(1);
        let unsupported = || Failure::definite(format!("unsupported: {}", op.name()));
        let mut body = self.workload.request(op).ok_or_else(unsupported)?;
        let message = transcript.push_mut(String::new());
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection {
                stream: BufReader::new(connect(self.node.server(None), CONNECT_TIMEOUT).await?),
                name: format!("c{}", CLIENTS.fetch_add(1, Ordering::Relaxed)),
                last_msg_id: 0,
            },
        };
        connection.last_msg_id += 1;
        body["msg_id"] = connection.last_msg_id.into();
        let node = self.node.node().id();
        *message = json!({"src": connection.name, "dest": node, "body": body}).to_string();
        let response = within(limit, connection.exchange(message)).await?;
        self.connection = Some(connection);
        Ok(response)
    }
}

impl Connection {
    async fn exchange(&mut self, message: &str) -> std::io::Result<Json> {
        let line = format!("{message}\n");
        self.stream.get_mut().write_all(line.as_bytes()).await?;
        loop {
            let mut line = String::new();
            if self.stream.read_line(&mut line).await? == 0 {
                return Err(std::io::ErrorKind::UnexpectedEof.into());
            }
            let mut response: Json = serde_json::from_str(&line)?;
            if response["body"]["in_reply_to"] == self.last_msg_id {
                return Ok(response["body"].take());
            }
        }
    }
}

#[async_trait]
impl Client for MaelstromClient {
    async fn invoke(&mut self, op: &Op, deadline: Duration) -> Outcome {
        self.trace(op, deadline).await.0
    }

    async fn trace(&mut self, op: &Op, deadline: Duration) -> (Outcome, Vec<String>) {
        let mut transcript = Vec::new();
        let response = self.send(op, deadline, &mut transcript).await;
        transcript.extend(response.iter().map(Json::to_string));
        match response {
            Ok(response) => (self.workload.outcome(op, &response), transcript),
            Err(failure) => (failure.outcome(op), transcript),
        }
    }

    fn disconnect(&mut self) {
        self.connection = None;
    }
}
