//! The section `library` of a description, and the connection to such a store. [`crate::library`] runs it.

use super::description::{Addresses, ClientProgram, Description};
use super::template::Template;
use crate::request::{CONNECT_TIMEOUT, Failure, connect, within};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value as Json;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const DEFAULT_PORT: u16 = 7070;

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Library")]
pub(crate) struct Section {
    /// The program and its arguments. It keeps its files in `{data}`.
    program: Vec<Template>,
    /// The operations that it implements.
    operations: Vec<String>,
}

impl Description {
    /// Makes the program of the section `library` the only server, with clients that need no program of their own.
    pub(super) fn expand_library(&mut self) -> Result<(), &'static str> {
        let Some(library) = &self.library else {
            return Ok(());
        };
        if !self.server.start.is_empty() || self.client.is_some() || !self.operations.is_empty() {
            return Err(
                "a library needs none of `server.start`, `client` and `operations`; remove them",
            );
        }
        if library.program.is_empty() || library.operations.is_empty() {
            return Err("`program` and `operations` must not be empty");
        }
        self.server.start.clone_from(&library.program);
        self.server.addresses = Addresses::PerPeer;
        if self.port == 0 {
            self.port = DEFAULT_PORT;
        }
        self.defaults.entry("nodes").or_insert(1.into());
        self.client = Some(ClientProgram {
            program: Vec::new(),
            operations: library.operations.clone(),
            local_reads: Vec::new(),
            parallel: 1,
            timestamps: false,
        });
        Ok(())
    }

    /// Returns whether the store is a program that speaks the client protocol itself.
    pub fn is_library(&self) -> bool {
        self.library.is_some()
    }
}

/// A connection to a library's relay. It is opened on first use, and closed after a failure.
#[derive(Default)]
pub(super) struct Connection(Option<BufReader<TcpStream>>);

impl Connection {
    pub async fn send(
        &mut self,
        server: SocketAddr,
        request: &str,
        limit: Duration,
    ) -> Result<Json, Failure> {
        // An idle connection is readable only if its relay has exited.
        let is_open = |stream: &BufReader<TcpStream>| {
            stream
                .get_ref()
                .try_read(&mut [0])
                .is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
        };
        // After a takeover, it leads to the predecessor.
        let is_current = |stream: &BufReader<TcpStream>| {
            stream
                .get_ref()
                .peer_addr()
                .is_ok_and(|peer| peer == server)
        };
        let mut stream = match self.0.take().filter(is_open).filter(is_current) {
            Some(stream) => stream,
            None => BufReader::new(connect(server, CONNECT_TIMEOUT).await?),
        };
        let exchange = async {
            stream.get_mut().write_all(request.as_bytes()).await?;
            let mut line = String::new();
            if stream.read_line(&mut line).await? == 0 {
                return Err(io::Error::new(
                    io::ErrorKind::UnexpectedEof,
                    "the program has exited",
                ));
            }
            Ok(serde_json::from_str::<Json>(&line)?)
        };
        let response = within(limit, exchange).await?;
        self.0 = Some(stream);
        Ok(response)
    }
}
