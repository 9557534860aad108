//! The field `tuning.pipeline`: writes that are sent without waiting for earlier responses, as the stores' own clients send them.
//!
//! A request and a connection for each write, or a client program, would take more CPU time than the store. Here one task for each
//! server sends whatever has accumulated, and hands each response to its writer. [`redis`], [`zookeeper`] and [`nats`] have the formats.

mod nats;
mod redis;
#[cfg(test)]
mod tests;
mod zookeeper;

use super::pool::{Pool, Shared};
use super::{check_write_placeholder, write_resolver};
use crate::Client;
use crate::described::endpoint::{self, Endpoint, Stream};
use crate::described::operations;
use crate::described::response::{Conditions, ServerResponse};
use crate::described::template::{Template, fill_all};
use crate::request::{Failure, outcome, within};
use async_trait::async_trait;
use checker::{Op, Outcome, Ret};
use futures::FutureExt;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, BufReader, ReadHalf, WriteHalf};
use tokio::sync::{Notify, oneshot};
use tokio::task::AbortHandle;

const READ_BUFFER_BYTES: usize = 64 << 10;
/// The response to a write is short in every protocol, so a longer one means that this is another protocol.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Exactly one of the protocols must be given.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Pipeline")]
pub(super) struct Section {
    /// The server port to connect to. Defaults to the description's `port`.
    pub port: Option<u16>,
    /// A Redis command with `{key}` and `{value}`.
    #[serde(default)]
    redis: Vec<Template>,
    /// The path of a ZooKeeper node, with `{key}`. The node is created if it is missing.
    zookeeper: Option<Template>,
    /// The subject of a JetStream message, with `{key}`.
    nats: Option<Template>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    Redis,
    ZooKeeper,
    Nats,
}

#[derive(Debug, PartialEq, Eq)]
enum Response {
    Done,
    /// The write needs its other form: a ZooKeeper node does not exist, or does.
    WrongForm,
    Error(String),
}

/// Something that a server has sent.
enum Incoming {
    /// The response to the request with this number. The requests of a connection are numbered from 1.
    Response(u64, Response),
    /// A message that needs these bytes in return.
    Ping(&'static [u8]),
    Other,
}

type Input = BufReader<ReadHalf<Stream>>;

impl Section {
    fn protocols(&self) -> impl Iterator<Item = (Protocol, &[Template])> {
        let all = [
            (Protocol::Redis, &self.redis[..]),
            (Protocol::ZooKeeper, self.zookeeper.as_slice()),
            (Protocol::Nats, self.nats.as_slice()),
        ];
        all.into_iter()
            .filter(|(_, templates)| !templates.is_empty())
    }

    pub fn check(&self) -> Result<(), String> {
        match Vec::from_iter(self.protocols())[..] {
            [(_, templates)] => templates
                .iter()
                .try_for_each(|text| text.check(&check_write_placeholder)),
            _ => Err("give exactly one of `redis`, `zookeeper` and `nats`".into()),
        }
    }

    /// Returns the name of its protocol, for reports.
    pub fn protocol_name(&self) -> Option<&'static str> {
        Some(match self.protocols().next()?.0 {
            Protocol::Redis => "the Redis protocol, pipelined",
            Protocol::ZooKeeper => "ZooKeeper's protocol, pipelined",
            Protocol::Nats => "the NATS protocol, pipelined",
        })
    }

    /// Returns a client for one server. `refusals` recognize the errors after which a write has definitely not taken effect.
    pub fn writer(
        &self,
        pool: &Arc<Pool<Connection>>,
        server: Endpoint,
        refusals: &'static [Conditions],
    ) -> Option<Writer> {
        let (protocol, templates) = self.protocols().next()?;
        Some(Writer {
            protocol,
            templates: templates.to_vec(),
            refusals,
            pool: pool.clone(),
            server,
            connection: None,
        })
    }
}

pub(super) struct Connection {
    queue: Arc<Queue>,
    task: AbortHandle,
    /// The subject below which a NATS server responds.
    inbox: String,
}

/// What the writers share with the task of their connection.
#[derive(Default)]
struct Queue {
    state: Mutex<State>,
    has_output: Notify,
}

#[derive(Default)]
struct State {
    output: Vec<u8>,
    last_number: u64,
    waiting: BTreeMap<u64, oneshot::Sender<Response>>,
    /// Why the connection has ended.
    error: Option<String>,
}

impl Connection {
    /// Starts a session. Requests may follow the greeting at once, so this does not wait for the server.
    fn open(protocol: Protocol, stream: Stream) -> Self {
        let (queue, inbox) = (Arc::new(Queue::default()), nats::new_inbox());
        queue.push(&match protocol {
            Protocol::Redis => Vec::new(),
            Protocol::ZooKeeper => zookeeper::greeting(),
            Protocol::Nats => nats::greeting(&inbox),
        });
        let task = tokio::spawn(queue.clone().run(protocol, stream).boxed());
        Self {
            queue,
            task: task.abort_handle(),
            inbox,
        }
    }

    /// Sends the request that `encode` appends for its number, and waits for the response.
    async fn exchange(&self, encode: impl FnOnce(u64, &mut Vec<u8>)) -> io::Result<Response> {
        let (sender, response) = oneshot::channel();
        {
            let state = &mut *self.queue.state.lock();
            if let Some(error) = &state.error {
                return Err(io::Error::other(error.clone()));
            }
            state.last_number += 1;
            encode(state.last_number, &mut state.output);
            state.waiting.insert(state.last_number, sender);
        }
        self.queue.has_output.notify_one();
        response.await.map_err(|_| {
            io::Error::other(self.queue.state.lock().error.clone().unwrap_or_default())
        })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Queue {
    fn push(&self, bytes: &[u8]) {
        self.state.lock().output.extend_from_slice(bytes);
        self.has_output.notify_one();
    }

    async fn run(self: Arc<Self>, protocol: Protocol, stream: Stream) {
        let (input, output) = tokio::io::split(stream);
        let Err(error) = tokio::select! {
            failed = self.send(output) => failed,
            failed = self.receive(protocol, BufReader::with_capacity(READ_BUFFER_BYTES, input)) => failed,
        };
        let mut state = self.state.lock();
        state.error = Some(error.to_string());
        state.waiting.clear();
    }

    async fn send(&self, mut output: WriteHalf<Stream>) -> io::Result<std::convert::Infallible> {
        let mut bytes = Vec::new();
        loop {
            self.has_output.notified().await;
            std::mem::swap(&mut bytes, &mut self.state.lock().output);
            output.write_all(&bytes).await?;
            output.flush().await?;
            bytes.clear();
        }
    }

    async fn receive(
        &self,
        protocol: Protocol,
        mut input: Input,
    ) -> io::Result<std::convert::Infallible> {
        let (mut count, mut buffer) = (0, Vec::new());
        loop {
            count += 1;
            let incoming = match protocol {
                Protocol::Redis => {
                    Incoming::Response(count, redis::read(&mut input, &mut buffer).await?)
                }
                Protocol::ZooKeeper => zookeeper::read(&mut input, &mut buffer, count == 1).await?,
                Protocol::Nats => nats::read(&mut input, &mut buffer).await?,
            };
            match incoming {
                Incoming::Response(number, response) => {
                    let writer = self.state.lock().waiting.remove(&number);
                    // The writer may have timed out.
                    let _ = writer.map(|writer| writer.send(response));
                }
                Incoming::Ping(pong) => self.push(pong),
                Incoming::Other => {}
            }
        }
    }
}

fn invalid_response(what: impl std::fmt::Display) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!(
            "invalid response: {}",
            text::shown::abbreviate(&what.to_string(), 80)
        ),
    )
}

/// Reads a line of a text protocol, and returns it without its end.
async fn read_line<'a>(input: &mut Input, buffer: &'a mut Vec<u8>) -> io::Result<&'a str> {
    use tokio::io::{AsyncBufReadExt, AsyncReadExt};
    buffer.clear();
    if input
        .take(MAX_RESPONSE_BYTES as u64)
        .read_until(b'\n', buffer)
        .await?
        == 0
    {
        return Err(io::Error::new(
            io::ErrorKind::UnexpectedEof,
            "the server closed the connection",
        ));
    }
    let line = buffer
        .strip_suffix(b"\r\n")
        .and_then(|line| str::from_utf8(line).ok());
    line.ok_or_else(|| invalid_response(String::from_utf8_lossy(buffer)))
}

/// Reads this many bytes into the buffer.
async fn read_bytes(input: &mut Input, buffer: &mut Vec<u8>, length: usize) -> io::Result<()> {
    if length > MAX_RESPONSE_BYTES {
        return Err(invalid_response(format!("it has {length} bytes")));
    }
    buffer.resize(length, 0);
    tokio::io::AsyncReadExt::read_exact(input, buffer)
        .await
        .map(drop)
}

/// A client that only writes.
pub(super) struct Writer {
    protocol: Protocol,
    templates: Vec<Template>,
    refusals: &'static [Conditions],
    pool: Arc<Pool<Connection>>,
    server: Endpoint,
    connection: Option<Arc<Shared<Connection>>>,
}

impl Writer {
    async fn send(&mut self, write: &Op, limit: Duration) -> Result<(), Failure> {
        let words =
            fill_all(&self.templates, &write_resolver(write)).map_err(Failure::unsupported)?;
        let value = operations::value(write, "value")
            .ok_or_else(|| Failure::unsupported("a write of nil"))?;
        let protocol = self.protocol;
        let shared = match self.connection.take() {
            Some(shared) => shared,
            None => {
                let open = async {
                    let stream = match protocol {
                        Protocol::Redis => {
                            crate::described::redis::connect(&self.server, limit).await?
                        }
                        _ => {
                            self.server
                                .connect(endpoint::Protocol::Unnamed, limit)
                                .await?
                        }
                    };
                    Ok(Connection::open(protocol, stream))
                };
                self.pool.get(self.server.address, limit, open).await?
            }
        };
        let connection = &shared.connection;
        let exchanges = async {
            let mut is_creation = false;
            loop {
                let encode = |number, output: &mut Vec<u8>| match protocol {
                    Protocol::Redis => crate::described::redis::encode(&words, output),
                    Protocol::ZooKeeper => {
                        zookeeper::encode(number, &words[0], &value, is_creation, output)
                    }
                    Protocol::Nats => {
                        nats::encode(number, &connection.inbox, &words[0], &value, output)
                    }
                };
                match connection.exchange(encode).await? {
                    Response::Done => return Ok(None),
                    Response::Error(error) => return Ok(Some(error)),
                    Response::WrongForm => is_creation = !is_creation,
                }
            }
        };
        let error = within(limit, exchanges)
            .await
            .inspect_err(|_| shared.mark_broken())?;
        self.connection = Some(shared);
        let Some(error) = error else { return Ok(()) };
        let reason = format!("answer: {error}");
        let response = ServerResponse::of_error(error);
        let resolver = write_resolver(write);
        let mut refusals = self.refusals.iter();
        if protocol == Protocol::Redis && refusals.any(|refusal| refusal.hold(&response, &resolver))
        {
            Err(Failure::definite(reason))
        } else {
            Err(Failure::indefinite(reason))
        }
    }
}

#[async_trait]
impl Client for Writer {
    async fn invoke(&mut self, op: &Op, deadline: Duration) -> Outcome {
        let sent = match op {
            Op::Write { .. } => self.send(op, deadline).await,
            _ => Err(Failure::definite(
                "unsupported: `tuning.pipeline` only writes",
            )),
        };
        outcome(op, sent.map(|()| Ret::Done))
    }

    fn disconnect(&mut self) {
        self.connection = None;
    }
}
