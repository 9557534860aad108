//! A Maelstrom client, which identifies itself to the nodes by a unique name.

use super::Workload;
use crate::request::{CONNECT_LIMIT, Failure, connect, within};
use crate::{Client, described::OnNode};
use async_trait::async_trait;
use checker::{Op, Outcome};
use serde_json::{Value as Json, json};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

pub struct MaelstromClient {
    workload: Workload,
    node: OnNode,
    connection: Option<Connection>,
}

/// A connection with its client name. After a timeout the client reconnects under a new name, so a late response is
/// dropped.
struct Connection {
    name: String,
    stream: BufReader<TcpStream>,
    asked: u64,
}

impl MaelstromClient {
    pub fn new(workload: Workload, node: OnNode) -> Self {
        Self {
            workload,
            node,
            connection: None,
        }
    }

    /// Sends the request for an operation, and returns the body of the response. The request is also appended to
    /// `transcript`.
    async fn ask(
        &mut self,
        op: &Op,
        limit: Duration,
        said: &mut Vec<String>,
    ) -> Result<Json, Failure> {
        static CLIENTS: AtomicU64 = AtomicU64::new(1);
        let unsupported = || Failure::definite(format!("unsupported: {}", op.name()));
        let mut body = self.workload.request(op).ok_or_else(unsupported)?;
        let message = said.push_mut(String::new());
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection {
                stream: BufReader::new(connect(self.node.server(None), CONNECT_LIMIT).await?),
                name: format!("c{}", CLIENTS.fetch_add(1, Ordering::Relaxed)),
                asked: 0,
            },
        };
        connection.asked += 1;
        body["msg_id"] = connection.asked.into();
        let node = self.node.node().id();
        *message = json!({"src": connection.name, "dest": node, "body": body}).to_string();
        let answer = within(limit, connection.exchange(message)).await?;
        self.connection = Some(connection);
        Ok(answer)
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
            let mut answer: Json = serde_json::from_str(&line)?;
            if answer["body"]["in_reply_to"] == self.asked {
                return Ok(answer["body"].take());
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
        let mut said = Vec::new();
        let answer = self.ask(op, deadline, &mut said).await;
        said.extend(answer.iter().map(Json::to_string));
        match answer {
            Ok(answer) => (self.workload.outcome(op, &answer), said),
            Err(failure) => (failure.outcome(op), said),
        }
    }

    fn disconnect(&mut self) {
        self.connection = None;
    }
}
