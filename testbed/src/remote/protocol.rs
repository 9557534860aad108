//! The protocol between controller and agent: one JSON document per line. Requests have ids, and replies may arrive in
//! any order.

use crate::page_cache::PageCache;
use crate::process::{device_writes::WriteCounters, usage::Activity};
use crate::{Error, LinkCounters, LinkQuality, NodeId, Process, ProcessState, Signal};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

/// The protocol version. Both sides must have the same one.
pub const VERSION: u32 = 8;

/// Interval between the controller's heartbeats, which the agent acknowledges. A side that is silent for
/// [`MAX_SILENCE`] is considered dead, even if the connection stays open.
pub const HEARTBEAT: Duration = Duration::from_secs(5);
pub const MAX_SILENCE: Duration = Duration::from_secs(15);

/// Timeout of an external program that an agent runs, such as `nft`, so that one that hangs does not block the rest.
pub const TOOL_TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum length of a line in bytes.
pub const MAX_LINE_BYTES: usize = 1 << 20;

/// Maximum number of bytes in one read of a file. They fit into a line when encoded in Base64.
pub const MAX_READ_BYTES: u64 = 512 << 10;

/// A line that a controller sends. The names in it and in a [`Reply`] never change, so that any two builds can compare their versions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    pub id: u64,
    #[serde(rename = "ask")]
    pub command: AgentCommand,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reply {
    /// The id of the request.
    pub id: u64,
    /// Completion time on the machine's monotonic clock.
    pub at_ns: u64,
    #[serde(rename = "answer")]
    pub response: Result<AgentResponse, ErrorResponse>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AgentCommand {
    /// Returns the agent's [`Facts`]. This is the first request on every connection.
    Hello {
        version: u32,
    },
    /// Reads the machine's clocks.
    Clock,
    /// Sets the wall clock `ahead_ms` ahead of the correct time, or behind it if negative. 0 restores it.
    SetClock {
        ahead_ms: i64,
    },
    /// Returns the boot id, which changes with every boot.
    Boot,
    /// Hard-resets the machine if its boot id is still `boot`.
    Reboot {
        boot: String,
    },
    /// Returns the number of controllers: connections that have sent [`AgentCommand::Hello`] and were recently active.
    Controllers,
    Spawn(Start),
    Signal {
        process: Process,
        signal: Signal,
    },
    State {
        process: Process,
    },
    AwaitState {
        process: Process,
        state: ProcessState,
        limit: Duration,
    },
    Resident {
        process: Process,
    },
    CpuTime {
        process: Process,
    },
    /// Returns the resident bytes of a server with all its processes.
    Memory {
        server: Process,
    },
    Activity {
        server: Process,
    },
    WriteCounters {
        server: Process,
        directory: PathBuf,
    },
    Write {
        path: PathBuf,
        /// The content in Base64.
        bytes: String,
    },
    /// Creates a directory and its parents.
    CreateDir {
        path: PathBuf,
    },
    PreparePageCache {
        path: PathBuf,
        cache: PageCache,
    },
    /// Removes a directory recursively.
    RemoveDir {
        path: PathBuf,
    },
    /// Reads up to `max_bytes` of a file, starting at `offset`, or the end of the file if there is no offset.
    Read {
        path: PathBuf,
        offset: Option<u64>,
        max_bytes: u64,
    },
    Bytes {
        path: PathBuf,
    },
    /// Sends a request to the disk over this directory, mounting it if necessary. A request with a repeated key is not
    /// executed again.
    Disk {
        directory: PathBuf,
        key: u64,
        command: super::disk::DiskCommand,
    },
    /// Fails with the reason if this machine cannot have a simulated disk.
    HasDisks,
    /// Creates the firewall table, which keeps outsiders away and has no link cut, and the probe socket.
    Join(Links),
    /// Blocks traffic from and to these peers.
    Cut(Peers),
    /// Heals the links to these peers.
    Restore(Peers),
    /// Sets the quality of the outgoing link to a peer.
    Shape {
        peer: NodeId,
        quality: LinkQuality,
    },
    /// Removes all cuts and all traffic shaping.
    HealLinks,
    Counters,
    /// Sends a token to a probe socket. The address defaults to the source of the peer's last token.
    Probe {
        peer: NodeId,
        to: Option<SocketAddr>,
        token: u64,
    },
    /// Returns whether a token has arrived, or arrives within the limit.
    Arrived {
        token: u64,
        limit: Duration,
    },
    /// Kills all started processes, removes all firewall rules, and shuts the agent down.
    Leave,
}

impl AgentCommand {
    /// Returns whether it normally terminates a process.
    pub(super) fn terminates_process(&self) -> bool {
        matches!(
            self,
            Self::Signal {
                signal: Signal::Kill | Signal::Terminate,
                ..
            }
        )
    }
}

/// A program to start.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Start {
    /// Idempotency key. A repeated request with the same key starts no second process.
    pub key: u64,
    pub node: NodeId,
    pub path: PathBuf,
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    /// The working directory.
    pub dir: PathBuf,
    /// Standard output and error are appended to this file.
    pub log: PathBuf,
}

/// The links of a node that are cut together.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Peers {
    /// Peers whose incoming packets are dropped.
    pub from: Vec<NodeId>,
    /// Peers to which outgoing packets are dropped. Used for an endpoint without an agent.
    pub to: Vec<NodeId>,
}

/// A node's peers and ports.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Links {
    pub own: NodeId,
    /// The port of the probe socket, or 0 for any.
    pub port: u16,
    pub peers: BTreeMap<NodeId, IpAddr>,
    /// TCP ports of the controller's connection, which are exempt from all rules.
    pub spared: Vec<u16>,
    /// Addresses that may reach the servers, besides those of the peers.
    pub admitted: Vec<IpAddr>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AgentResponse {
    Done,
    Hello(Facts),
    Clock(Clocks),
    Boot(String),
    Process(Process),
    State(ProcessState),
    Number(u64),
    /// File content in Base64.
    Bytes(String),
    Yes(bool),
    Activity(Activity),
    WriteCounters(Option<WriteCounters>),
    /// The return value of a disk request.
    Disk(serde_json::Value),
    /// The port of the probe socket.
    Port(u16),
    /// Incoming packets by sender, and outgoing packets to endpoints without an agent by receiver.
    Counters {
        from: BTreeMap<NodeId, LinkCounters>,
        to: BTreeMap<NodeId, LinkCounters>,
    },
}

/// The properties that an agent reports about itself and its machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Facts {
    pub version: u32,
    /// The agent's process id.
    pub pid: i32,
    /// The boot id, which changes with every boot.
    pub boot: String,
    pub hostname: String,
    pub kernel: String,
    /// The CPU architecture, as `uname -m` prints it.
    pub processor: String,
    pub cores: usize,
    pub memory_bytes: u64,
    pub root: bool,
    /// Free space on the file system of the run directory.
    pub free_bytes: u64,
    /// Why links cannot be cut on this machine, or `None` if they can.
    pub no_rules: Option<String>,
    /// Why links cannot be delayed or made lossy on this machine, or `None` if they can.
    pub no_shapes: Option<String>,
    /// Why the clock cannot be skewed on this machine, or `None` if it can.
    pub no_clock: Option<String>,
    /// Whether the machine had no state of this run when the agent started.
    pub is_first: bool,
}

/// Consecutive readings of a machine's two clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clocks {
    /// Time since the Unix epoch.
    pub unix_ns: u64,
    /// Time since boot, excluding suspension.
    pub monotonic_ns: u64,
}

/// An error response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorResponse {
    Gone(Process),
    Unsupported(String),
    Failed(String),
}

impl From<Error> for ErrorResponse {
    fn from(error: Error) -> Self {
        match error {
            Error::Gone(process) => ErrorResponse::Gone(process),
            Error::Unsupported(text) => ErrorResponse::Unsupported(text),
            other => ErrorResponse::Failed(other.to_string()),
        }
    }
}

impl ErrorResponse {
    /// Converts the response to an error that names the node.
    pub fn at(self, node: &NodeId) -> Error {
        match self {
            ErrorResponse::Gone(process) => Error::Gone(process),
            ErrorResponse::Unsupported(text) => Error::Unsupported(format!("{node}: {text}")),
            ErrorResponse::Failed(text) => Error::Failed(format!("{node}: {text}")),
        }
    }
}

/// Encodes a probe: its token, followed by the name of its sender.
pub fn datagram(from: &NodeId, token: u64) -> Vec<u8> {
    let mut bytes = token.to_be_bytes().to_vec();
    bytes.extend(from.as_str().as_bytes());
    bytes
}

/// Decodes a [`datagram`]. Returns `None` if it is malformed.
pub fn token(datagram: &[u8]) -> Option<(NodeId, u64)> {
    let (token, name) = datagram.split_first_chunk()?;
    let name = std::str::from_utf8(name).ok()?;
    Some((NodeId::new(name), u64::from_be_bytes(*token)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_one_line_and_round_trips() {
        let process = Process {
            node: NodeId::new("n1"),
            pid: 7,
            started: 99,
        };
        let request = Request {
            id: 3,
            command: AgentCommand::AwaitState {
                process,
                state: ProcessState::Gone,
                limit: Duration::from_millis(1500),
            },
        };
        let line = serde_json::to_string(&request).unwrap();
        assert!(!line.contains('\n'));
        let decoded: Request = serde_json::from_str(&line).unwrap();
        assert_eq!(serde_json::to_string(&decoded).unwrap(), line);
    }

    #[test]
    fn a_token_names_its_sender() {
        let node = NodeId::new("n12");
        assert_eq!(token(&datagram(&node, 77)), Some((node, 77)));
        assert_eq!(token(b"short"), None);
        assert_eq!(token(&[0, 0, 0, 0, 0, 0, 0, 1, 0xff, 0xfe]), None);
    }
}
