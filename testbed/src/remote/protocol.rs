//! What controller and agent say to each other: a JSON document a line, requests with numbers, replies in any order.

use crate::{Error, LinkCounters, LinkQuality, NodeId, Process, ProcessState, Signal};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

/// Both sides have the same, or the agent is one of another build.
pub const VERSION: u32 = 3;

/// A controller says something so often, and the agent answers: who is silent for some times as long is gone, whatever
/// becomes of the connection.
pub const HEARTBEAT: Duration = Duration::from_secs(5);
pub const SILENCE_MOST: Duration = Duration::from_secs(15);

/// For a program that an agent calls on its machine, such as `nft`: one that hangs must not hold up the rest.
pub const TOOL: Duration = Duration::from_secs(15);

/// The longest line that is read.
pub const LINE_MOST: usize = 1 << 20;

/// The most of a file that is read at once: in Base64 it fits into a line.
pub const READ_MOST: u64 = 512 << 10;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    pub id: u64,
    pub ask: Ask,
}

/// Any line that a controller sends. [`Ask`] is exhaustive and released, so new kinds of request are added here.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum AnyRequest {
    Ask(Request),
    /// Answered with [`AgentAnswer::Disk`].
    Disk {
        id: u64,
        disk: super::disk::DiskRequest,
    },
}

impl AnyRequest {
    /// Returns the number that the reply must carry.
    pub fn id(&self) -> u64 {
        match self {
            Self::Ask(Request { id, .. }) | Self::Disk { id, .. } => *id,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reply {
    /// Of the request.
    pub id: u64,
    /// When it had been done, on the machine's monotonic clock.
    pub at_ns: u64,
    pub answer: Result<AgentAnswer, Refusal>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ask {
    /// Who and where the agent is. The first request on every connection.
    Hello {
        version: u32,
    },
    /// The machine's clocks.
    Clock,
    /// Sets the wall clock so far ahead of what it would show without us, or behind it; 0 sets it right.
    SetClock {
        ahead_ms: i64,
    },
    /// What changes whenever the machine starts anew.
    Boot,
    /// Starts the machine anew at once, as its reset button does, if it is in this boot still.
    Reboot {
        boot: String,
    },
    /// How many controllers there are: connections that began with a hello, and that something came over lately.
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
    ProcessorTime {
        process: Process,
    },
    Write {
        path: PathBuf,
        /// In base 64.
        bytes: String,
    },
    MakeFolder {
        path: PathBuf,
    },
    RemoveFolder {
        path: PathBuf,
    },
    /// Without an offset its last bytes.
    Read {
        path: PathBuf,
        offset: Option<u64>,
        most: u64,
    },
    Bytes {
        path: PathBuf,
    },
    /// To the disk under this folder, which is mounted first. An order that comes again with its key is not followed again.
    Disk {
        folder: PathBuf,
        key: u64,
        order: super::disk::Order,
    },
    /// Refused, with the reason, where there can be no such disk.
    HasDisks,
    /// Makes the table of rules, with nothing cut, and the socket that probes come to.
    Join(Links),
    /// Nothing passes any more from and to these peers.
    Cut(Peers),
    Mend(Peers),
    /// How well what goes out to this peer travels.
    Shape {
        peer: NodeId,
        quality: LinkQuality,
    },
    /// Everything passes, as well as it does without us.
    HealLinks,
    Counters,
    /// Sends a token to a socket for probes; without an address to where the peer's last one came from.
    Probe {
        peer: NodeId,
        to: Option<SocketAddr>,
        token: u64,
    },
    /// Whether a token came, or comes within the limit.
    Arrived {
        token: u64,
        limit: Duration,
    },
    /// Ends all that was started, removes all rules, and then the agent itself.
    Leave,
}

/// A program to start.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Start {
    /// Of this start alone: one that is asked for again is not made again.
    pub key: u64,
    pub node: NodeId,
    pub path: PathBuf,
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    /// Where it runs.
    pub dir: PathBuf,
    /// Standard output and error are appended to this file.
    pub log: PathBuf,
}

/// Links of a node that are cut together.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Peers {
    /// What they send does not get in.
    pub from: Vec<NodeId>,
    /// Nothing gets out to them: for an end that has no agent.
    pub to: Vec<NodeId>,
}

/// The other ends of a node's links.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Links {
    pub own: NodeId,
    /// The port for probes to come to; 0: any.
    pub port: u16,
    pub peers: BTreeMap<NodeId, IpAddr>,
    /// TCP ports of this machine that no rule of ours touches: the way in for the controller.
    pub spared: Vec<u16>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AgentAnswer {
    Done,
    Hello(Facts),
    Clock(Clocks),
    Boot(String),
    Process(Process),
    State(ProcessState),
    Number(u64),
    /// In Base64.
    Bytes(String),
    Yes(bool),
    /// What the method of an order to a disk returns.
    Disk(serde_json::Value),
    /// The port of the socket that probes come to.
    Port(u16),
    /// What came in, by sender; and what went out to ends without an agent, by receiver.
    Counters {
        from: BTreeMap<NodeId, LinkCounters>,
        to: BTreeMap<NodeId, LinkCounters>,
    },
}

/// What an agent says of itself and its machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Facts {
    pub version: u32,
    /// The agent's process id.
    pub pid: i32,
    /// Changes with every boot.
    pub boot: String,
    pub hostname: String,
    pub kernel: String,
    pub processor: String,
    pub cores: usize,
    pub memory_bytes: u64,
    pub root: bool,
    /// Of the file system of its folder.
    pub free_bytes: u64,
    /// Why links can't be cut here; nothing if they can.
    pub no_rules: Option<String>,
    /// Why links can't be slowed or made lossy here; nothing if they can.
    pub no_shapes: Option<String>,
    /// Why the clock can't be set wrong here; nothing if it can.
    pub no_clock: Option<String>,
    /// Nothing of this run was on the machine when the agent came up.
    pub is_first: bool,
}

/// Read one right after the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clocks {
    /// Since 1970 UTC.
    pub unix_ns: u64,
    /// Since the boot, without suspensions.
    pub monotonic_ns: u64,
}

/// Why something was not done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Refusal {
    Gone(Process),
    Unsupported(String),
    Failed(String),
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        match error {
            Error::Gone(process) => Refusal::Gone(process),
            Error::Unsupported(text) => Refusal::Unsupported(text),
            other => Refusal::Failed(other.to_string()),
        }
    }
}

impl Refusal {
    /// As an error of this node.
    pub fn at(self, node: &NodeId) -> Error {
        match self {
            Refusal::Gone(process) => Error::Gone(process),
            Refusal::Unsupported(text) => Error::Unsupported(format!("{node}: {text}")),
            Refusal::Failed(text) => Error::Failed(format!("{node}: {text}")),
        }
    }
}

/// A token as it travels: its number, then the name of its sender.
pub fn datagram(from: &NodeId, token: u64) -> Vec<u8> {
    let mut bytes = token.to_be_bytes().to_vec();
    bytes.extend(from.as_str().as_bytes());
    bytes
}

/// What [`datagram`] made; nothing of anything else.
pub fn token(datagram: &[u8]) -> Option<(NodeId, u64)> {
    let (token, name) = datagram.split_first_chunk()?;
    let name = std::str::from_utf8(name).ok()?;
    Some((NodeId::new(name), u64::from_be_bytes(*token)))
}

#[deprecated(note = "it is called AgentAnswer")]
pub type Answer = AgentAnswer;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_one_line_and_comes_back_as_it_was() {
        let process = Process {
            node: NodeId::new("n1"),
            pid: 7,
            started: 99,
        };
        let request = Request {
            id: 3,
            ask: Ask::AwaitState {
                process,
                state: ProcessState::Gone,
                limit: Duration::from_millis(1500),
            },
        };
        let line = serde_json::to_string(&request).unwrap();
        assert!(!line.contains('\n'));
        let back: Request = serde_json::from_str(&line).unwrap();
        assert_eq!(serde_json::to_string(&back).unwrap(), line);
    }

    #[test]
    fn a_token_says_who_sent_it() {
        let node = NodeId::new("n12");
        assert_eq!(token(&datagram(&node, 77)), Some((node, 77)));
        assert_eq!(token(b"short"), None);
        assert_eq!(token(&[0, 0, 0, 0, 0, 0, 0, 1, 0xff, 0xfe]), None);
    }
}
