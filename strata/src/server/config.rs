//! Server configuration, and parsers for its command-line values.

use crate::checkpoint::chain::Mode;
use crate::checkpoint::{Policy, RetentionPolicy};
use crate::log::Segments;
use crate::raft;
use crate::replica::{self, Ack, CaptureBy, Reads, Retention, Trigger};
use crate::shards::Layout;
use crate::types::{ClusterId, ServerId, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

/// Duration of one replica tick.
pub(crate) const TICK: Duration = Duration::from_millis(10);

#[derive(Clone, Debug)]
pub struct Config {
    pub id: ServerId,
    pub data: PathBuf,
    /// How keys are partitioned into shards. Must be the same on all servers.
    pub layout: Layout,
    pub client_listen: SocketAddr,
    pub peer_listen: SocketAddr,
    /// Peer addresses by server ID. May include this server.
    pub peers: BTreeMap<ServerId, String>,
    pub sync: SyncPolicy,
    pub checkpoint: Trigger,
    pub mode: Mode,
    pub capture: CaptureBy,
    pub keep: RetentionPolicy,
    /// Checkpoint write rate in bytes per second.
    pub checkpoint_rate: u64,
    /// Whether a checkpoint may exceed that rate while the log is idle.
    pub checkpoint_uses_quiet_disk: bool,
    pub retention: Retention,
    pub archive: bool,
    /// The archive from which a lost cluster can be restored, if any.
    pub archive_to: Option<crate::archive::Settings>,
    /// Interval between global snapshots, if there are several shards and an archive.
    pub snapshot_every: Duration,
    pub backlog_bytes: u64,
    pub heartbeat: Duration,
    pub election_timeout: Duration,
    pub reads: Reads,
    pub ack: Ack,
    pub disk: DiskKind,
    pub segment_bytes: u64,
    pub segment_age: Option<Duration>,
    pub transfer: TransferLimits,
    /// Number of threads that load checkpoints and decode the log.
    pub threads: usize,
    /// Whether to start serving before the whole state is loaded.
    pub load_later: bool,
    /// Maximum bytes of state to keep in memory, or `None` for no limit.
    pub memory: Option<u64>,
    pub exit_with_stdin: bool,
    /// Whether the server starts outside any cluster and waits to be added to one.
    pub join: bool,
}

/// Limits for sending snapshots to followers.
#[derive(Clone, Copy, Debug)]
pub struct TransferLimits {
    pub chunk_bytes: u64,
    pub window_bytes: u64,
    pub bytes_per_s: Option<u64>,
    pub delta: bool,
    /// Maximum bytes of log retained for a snapshot in transit.
    pub pinned_bytes: u64,
}

/// When the log is synced, which determines what a power loss can lose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncPolicy {
    /// Before every acknowledgement. All pending writes share one sync (group commit).
    Always,
    /// In the background at this interval. If a majority loses power, writes acknowledged since the last sync may be
    /// lost.
    Interval(Duration),
    /// Never. If a majority loses power, any write since the last checkpoint may be lost.
    Never,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskKind {
    Direct,
    /// Unsynced writes stay in memory, so that a kill loses what a power loss would.
    PowerLoss,
}

/// Maximum difference between the servers' clock rates, in percent, for which `--reads lease` is safe.
pub(crate) const CLOCK_DRIFT: u32 = 10;

impl Config {
    /// Returns the duration of a leader's lease: the election timeout, minus clock drift, minus three ticks. The ticks
    /// cover timer granularity: a follower's first tick may come immediately after a heartbeat, its next one
    /// immediately after a delayed tick, and the leader's own clock may be one tick behind.
    pub fn lease(&self) -> Duration {
        let timeout = TICK * (self.election_timeout.as_millis() / TICK.as_millis()) as u32;
        (timeout * (100 - CLOCK_DRIFT) / 100).saturating_sub(3 * TICK)
    }

    /// Returns this server's peer address, if it is known.
    pub(crate) fn own_address(&self) -> Option<String> {
        let listen_addr = Some(self.peer_listen).filter(|addr| !addr.ip().is_unspecified());
        let configured = self.peers.get(&self.id).cloned();
        configured.or_else(|| listen_addr.map(|addr| addr.to_string()))
    }

    pub(crate) fn memory_of_shard(&self) -> Option<u64> {
        self.memory.map(|bytes| bytes / self.layout.shards() as u64)
    }

    /// Returns the configuration of a shard's replica. Log, memory and network budgets are divided evenly among the
    /// shards.
    pub fn replica(&self, shard: ShardId) -> replica::Config {
        let ticks = |span: Duration| (span.as_millis() / TICK.as_millis()).max(1) as u32;
        let seed = u64::from(std::process::id()) ^ u64::from(shard.0) << 32;
        let per_shard = |bytes: u64| bytes / self.layout.shards() as u64;
        replica::Config {
            raft: raft::Config {
                id: self.id,
                members: if self.join {
                    BTreeSet::new()
                } else {
                    self.peers.keys().copied().chain([self.id]).collect()
                },
                // The first shard determines the cluster ID.
                cluster: (shard.0 == 0).then(|| ClusterId(random())),
                election_ticks: ticks(self.election_timeout),
                heartbeat_ticks: ticks(self.heartbeat),
                min_timeout_ticks: 3 * ticks(self.heartbeat),
                lease_ms: (self.reads == Reads::Lease).then(|| self.lease().as_millis() as u64),
                seed,
                nonce: random(),
                max_append_bytes: 1 << 20,
                max_inflight_messages: 256,
                max_inflight_bytes: 8 << 20,
                transfer: raft::TransferConfig {
                    chunk_bytes: self.transfer.chunk_bytes as usize,
                    window_bytes: self.transfer.window_bytes as usize,
                    bytes_per_tick: self
                        .transfer
                        .bytes_per_s
                        .map(|rate| (per_shard(rate) * TICK.as_millis() as u64 / 1_000).max(1)),
                    delta: self.transfer.delta,
                },
            },
            checkpoint: self.checkpoint,
            mode: self.mode,
            capture: self.capture,
            retention: self.retention,
            backlog_bytes: per_shard(self.backlog_bytes),
            pinned_bytes: per_shard(self.transfer.pinned_bytes),
            reads: self.reads,
            ack: self.ack,
            shard: (self.layout.shards() > 1).then_some(shard),
            memory: self.memory_of_shard(),
            archive: self
                .archive_to
                .as_ref()
                .map(|settings| replica::ArchiveTrigger {
                    every_ms: settings.every.as_millis() as u64,
                    checkpoint_every_ms: settings.checkpoint_every.as_millis() as u64,
                    backlog_bytes: per_shard(settings.backlog_bytes),
                }),
        }
    }
}

impl Config {
    pub fn segments(&self) -> Segments {
        Segments {
            bytes: self.segment_bytes,
            millis: self.segment_age.map(|age| age.as_millis() as u64),
            archive: self.archive,
        }
    }

    pub(crate) fn checkpoint_policy(&self) -> Policy {
        Policy {
            mode: self.mode,
            keep: self.keep,
        }
    }
}

/// Returns a random number. The standard library's hashers are seeded by the operating system.
fn random() -> u64 {
    RandomState::new().hash_one(std::process::id())
}

/// Parses `discard`, `trailing=N` or `keep-for-followers=SIZE`.
pub fn retention(text: &str) -> Result<Retention, String> {
    let expected = || format!("{text:?}: expected discard, trailing=N or keep-for-followers=SIZE");
    match text.split_once('=') {
        None if text == "discard" => Ok(Retention::Discard),
        Some(("trailing", entries)) => entries
            .parse()
            .map(Retention::Trailing)
            .map_err(|_| expected()),
        Some(("keep-for-followers", bytes)) => size(bytes).map(Retention::KeepForFollowers),
        _ => Err(expected()),
    }
}

/// Parses `1=host:port,2=host:port`.
pub fn peers(text: &str) -> Result<BTreeMap<ServerId, String>, String> {
    let mut peers = BTreeMap::new();
    for peer in text.split(',').filter(|peer| !peer.is_empty()) {
        let (id, addr) = peer
            .split_once('=')
            .ok_or_else(|| format!("{peer:?}: expected ID=HOST:PORT"))?;
        let id: u64 = id
            .parse()
            .ok()
            .filter(|&id| id > 0)
            .ok_or_else(|| format!("{id:?} is not a valid server id"))?;
        if !is_address(addr) {
            return Err(format!("{addr:?}: expected HOST:PORT"));
        }
        if peers.insert(ServerId(id), addr.to_owned()).is_some() {
            return Err(format!("server {id} is listed twice"));
        }
    }
    Ok(peers)
}

/// Whether a text has the form HOST:PORT.
pub(crate) fn is_address(text: &str) -> bool {
    text.rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
}

/// Parses a duration with its unit: `50ms`, `2s`, `1m`.
pub fn duration(text: &str) -> Result<Duration, String> {
    text::units::parse_duration(text)
}

/// Parses a size, in bytes or with its unit: `4096`, `64MiB`, `4KiB`.
pub fn size(text: &str) -> Result<u64, String> {
    text::units::Unit::Bytes.count(text)
}

impl FromStr for SyncPolicy {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            None if text == "always" => Ok(SyncPolicy::Always),
            None if text == "never" => Ok(SyncPolicy::Never),
            Some(("interval", span)) => duration(span).map(SyncPolicy::Interval),
            _ => Err(format!(
                "{text:?}: expected always, interval=DURATION or never"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_peers_durations_sizes_and_policies_and_rejects_invalid_ones() {
        assert_eq!(peers("1=a:1,2=b:2").unwrap().len(), 2);
        assert!(peers("1=a").unwrap_err().contains("HOST:PORT"));
        assert!(peers("1=a:1,1=b:1").unwrap_err().contains("twice"));
        assert_eq!(duration("50ms"), Ok(Duration::from_millis(50)));
        assert!(duration("50").is_err() && size("64 pages").is_err());
        assert_eq!(size("4096"), Ok(4096));
        assert_eq!(size("64MiB"), Ok(64 << 20));
        assert_eq!(
            "interval=50ms".parse(),
            Ok(SyncPolicy::Interval(Duration::from_millis(50)))
        );
        assert!("sometimes".parse::<SyncPolicy>().is_err());
    }
}
