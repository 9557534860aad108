//! The flags of `strata serve` and their conversion to a server configuration.

use super::threads;
use crate::archive;
use crate::bugs::{self, Bug};
use crate::checkpoint::RetentionPolicy;
use crate::checkpoint::chain::Mode;
use crate::replica::{Ack, CaptureBy, Reads, Retention, Trigger};
use crate::server::config::{self, Config, DiskKind};
use crate::shards::Layout;
use crate::types::ServerId;
use clap::ArgAction::Set;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Minimum value of `--memory`: room for a few subtrees, which are loaded and evicted as units.
const MIN_MEMORY: u64 = 1 << 20;
/// Default checkpoint write rate while the log is being written, in bytes per second.
const CHECKPOINT_RATE: u64 = 16 << 20;

#[derive(Debug, Args)]
pub struct Serve {
    /// ID of this server, starting at 1; its name is n1, n2, ...
    #[arg(long)]
    id: u64,
    /// Data directory; created if missing
    #[arg(long)]
    data: PathBuf,
    /// Address for clients (HTTP)
    #[arg(long, value_name = "ADDR:PORT")]
    client_listen: SocketAddr,
    /// Address for the other servers
    #[arg(long, value_name = "ADDR:PORT")]
    peer_listen: SocketAddr,
    /// Start outside any cluster and wait to be added by `POST /admin/members`; ignored once the server is a member
    #[arg(long)]
    join: bool,
    /// Peer addresses of all servers, as seen from this one
    #[arg(long, value_name = "1=HOST:PORT,2=...", default_value = "")]
    peers: String,
    /// Number of shards, each a separate Raft group; must be the same on all servers and cannot be changed later
    #[arg(long, default_value_t = 1)]
    shards: usize,
    /// First key of each shard except the first, in order (default: split letters and digits evenly)
    #[arg(long, value_name = "KEY,KEY,...", value_delimiter = ',')]
    shard_bounds: Vec<String>,
    /// Interval between global snapshots of all shards, taken if anything was written; an archive is restored to one of
    /// them
    #[arg(long, value_parser = config::duration, default_value = "1s")]
    snapshot_every: Duration,
    /// When the log is synced: always, interval=DURATION, never
    #[arg(long, default_value = "always")]
    sync: config::SyncPolicy,
    /// Take a checkpoint after this many entries; 0 disables this trigger
    #[arg(long, default_value_t = 10_000)]
    checkpoint_entries: u64,
    /// Take a checkpoint after this many bytes of commands, for example 64MiB
    #[arg(long, value_parser = config::size)]
    checkpoint_bytes: Option<u64>,
    /// Take a checkpoint after this much time, for example 30s
    #[arg(long, value_parser = config::duration)]
    checkpoint_seconds: Option<Duration>,
    /// Checkpoint strategy: `levels` keeps increments on three levels, `incremental` adds increments until the chain is
    /// full, `full` always writes the whole state
    #[arg(long, value_parser = one_of([("full", Mode::Full), ("incremental", Mode::Incremental), ("levels", Mode::Levels)]), default_value = "levels")]
    checkpoint_mode: Mode,
    /// How the state is preserved while a checkpoint is written: `cow` references the whole state, `dirty-flush`
    /// references the changed pages, `stop` pauses the server (for comparison)
    #[arg(long, value_parser = one_of([("cow", CaptureBy::Cow), ("dirty-flush", CaptureBy::DirtyFlush), ("stop", CaptureBy::Stop)]), default_value = "cow")]
    capture: CaptureBy,
    /// Checkpoint write rate in bytes per second, limited so that it does not delay clients (default: 16MiB during
    /// other writes, otherwise 128MiB)
    #[arg(long, value_parser = config::size)]
    checkpoint_rate: Option<u64>,
    /// When to load the state at startup: `later` serves at once and loads requested keys first, `first` loads
    /// everything before serving
    #[arg(long = "load", value_name = "LOAD", action = Set, value_parser = one_of([("first", false), ("later", true)]), default_value = "later")]
    load_later: bool,
    /// Maximum size of the state kept in memory; pages not used recently are evicted and read from the checkpoint on
    /// demand
    #[arg(long, value_parser = config::size)]
    memory: Option<u64>,
    /// Number of most recent restore points to keep
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    keep_checkpoints: u64,
    /// Also keep the newest restore point of each of the last N hours
    #[arg(long, default_value_t = 0)]
    keep_hourly: u64,
    /// Also keep the newest restore point of each of the last N days
    #[arg(long, default_value_t = 0)]
    keep_daily: u64,
    /// How much of the log before a checkpoint to keep: discard, trailing=N entries, keep-for-followers=SIZE
    #[arg(long, value_parser = config::retention, default_value = "trailing=500")]
    log_retention: Retention,
    /// What to do with obsolete log segments: `archive` keeps them for `strata restore`
    #[arg(long, action = Set, value_parser = one_of([("remove", false), ("archive", true)]), default_value = "remove")]
    log_archive: bool,
    /// Archive everything needed to restore a lost cluster to a directory, `s3://BUCKET/DIR` or
    /// `webhdfs://HOST:PORT/DIR` (separate several name nodes with commas). Must be the same on all servers;
    /// credentials come from the environment. Unrelated to `--log-archive`
    #[arg(long = "archive", value_name = "URL")]
    archive_url: Option<String>,
    /// Interval at which the log is archived; this bounds the writes lost if all servers are lost
    #[arg(long, value_parser = config::duration, default_value = "500ms")]
    archive_every: Duration,
    /// How often a checkpoint is archived, if anything changed
    #[arg(long, value_parser = config::duration, default_value = "1m")]
    archive_checkpoint_every: Duration,
    /// Upload rate for archived checkpoints, in bytes per second
    #[arg(long, value_parser = config::size, default_value = "50MiB")]
    archive_rate: u64,
    /// Maximum bytes of log kept for an unreachable archive; beyond that the log is compacted and a checkpoint closes
    /// the gap
    #[arg(long, value_parser = config::size, default_value = "256MiB")]
    archive_backlog: u64,
    /// Number of most recent restore points to keep in the archive, with the log after the oldest
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    archive_keep: u64,
    /// Also keep the newest archived restore point of each of the last N hours
    #[arg(long, default_value_t = 24)]
    archive_keep_hourly: u64,
    /// Also keep the newest archived restore point of each of the last N days
    #[arg(long, default_value_t = 7)]
    archive_keep_daily: u64,
    /// The leader rejects writes when this much log is not covered by a checkpoint; at half this size a checkpoint
    /// starts regardless of the triggers
    #[arg(long, value_parser = config::size, default_value = "1GiB")]
    log_limit: u64,
    /// Interval between the leader's heartbeats
    #[arg(long, value_parser = config::duration, default_value = "50ms")]
    heartbeat: Duration,
    /// Maximum election timeout, randomized to up to twice this value; must be the same on all servers
    #[arg(long, value_parser = config::duration, default_value = "300ms")]
    election_timeout: Duration,
    /// `lease` saves a round trip if clocks can be trusted; must be the same on all servers. `local` serves reads from
    /// any server's state: unsafe, for experiments
    #[arg(long, value_parser = one_of([("linearizable", Reads::Linearizable), ("lease", Reads::Lease), ("local", Reads::Local)]), default_value = "linearizable")]
    reads: Reads,
    /// `leader` acknowledges writes before they are replicated: unsafe, for experiments
    #[arg(long, value_parser = one_of([("quorum", Ack::Quorum), ("leader", Ack::Leader)]), default_value = "quorum")]
    ack: Ack,
    /// `power-loss` keeps unsynced writes in memory, so that a kill loses them: for experiments
    #[arg(long, value_parser = one_of([("direct", DiskKind::Direct), ("power-loss", DiskKind::PowerLoss)]), default_value = "direct")]
    disk: DiskKind,
    /// Start a new log segment at this size
    #[arg(long, value_parser = config::size, default_value = "16MiB")]
    segment_bytes: u64,
    /// Start a new log segment at this age
    #[arg(long, value_parser = config::duration)]
    segment_age: Option<Duration>,
    /// Size of the chunks in which snapshots are sent
    #[arg(long, value_parser = config::size, default_value = "256KiB")]
    chunk_bytes: u64,
    /// Maximum snapshot bytes in flight to one follower
    #[arg(long, value_parser = config::size, default_value = "4MiB")]
    transfer_window: u64,
    /// Maximum snapshot bytes per second to all followers together (default: unlimited)
    #[arg(long, value_parser = config::size)]
    transfer_rate: Option<u64>,
    /// `delta` sends what changed since the follower's checkpoint, `full` everything
    #[arg(long = "transfer-mode", value_name = "TRANSFER_MODE", action = Set, value_parser = one_of([("delta", true), ("full", false)]), default_value = "delta")]
    transfer_delta: bool,
    /// Maximum bytes of log retained for a follower that receives a snapshot, until it has caught up
    #[arg(long, value_parser = config::size, default_value = "256MiB")]
    transfer_pin: u64,
    /// Threads that load checkpoints and decode the log at startup; 0 means one per core, up to 4
    #[arg(long, default_value_t = 0)]
    threads: usize,
    /// Enable this planted bug, to prove that tests find it; needs a debug build or the feature `bugs`
    #[arg(long, value_name = "NAME", value_parser = bug, hide = true)]
    pub(super) bug: Option<Bug>,
    /// Stop when standard input is closed, so that the server does not outlive its parent
    #[arg(long)]
    exit_with_stdin: bool,
}

fn bug(name: &str) -> Result<Bug, String> {
    if !bugs::ARE_BUILT {
        return Err("this build has no planted bugs; build it with --features bugs".into());
    }
    Bug::from_name(name)
        .ok_or_else(|| format!("{name}: no such bug; `shakedown sim --list-bugs` lists them"))
}

/// Returns a parser that accepts the given names, lists them in the help, and maps each to its value.
fn one_of<T: Clone + Send + Sync + 'static, const N: usize>(
    choices: [(&'static str, T); N],
) -> impl TypedValueParser<Value = T> {
    let names = PossibleValuesParser::new(choices.each_ref().map(|(name, _)| *name));
    names.map(move |chosen| {
        let mut choices = choices.iter();
        let choice = choices.find(|(name, _)| *name == chosen);
        choice
            .expect("the parser accepts only these names")
            .1
            .clone()
    })
}

fn layout(shards: usize, bounds: Vec<String>) -> Result<Layout, String> {
    if bounds.is_empty() {
        return Layout::even(shards).map_err(|error| format!("--shards: {error}"));
    }
    if shards > 1 && shards != bounds.len() + 1 {
        let count = bounds.len();
        return Err(format!(
            "--shard-bounds has {count} keys, which start {count} shards after the first, but --shards is {shards}"
        ));
    }
    Layout::with_bounds(bounds).map_err(|error| format!("--shard-bounds: {error}"))
}

impl Serve {
    pub(super) fn config(self) -> Result<Config, String> {
        if self.id == 0 {
            return Err("--id 0: ids begin at 1".into());
        }
        if self.heartbeat * 2 > self.election_timeout || self.heartbeat < config::TICK {
            return Err(format!(
                "--heartbeat {:?} must be at least {:?} and at most half of --election-timeout {:?}",
                self.heartbeat,
                config::TICK,
                self.election_timeout
            ));
        }
        if !(4_096..=32 << 20).contains(&self.chunk_bytes) {
            return Err("--chunk-bytes must be between 4KiB and 32MiB".into());
        }
        if self.segment_bytes < 64 << 10 {
            return Err("--segment-bytes must be at least 64KiB".into());
        }
        if self.memory.is_some_and(|memory| memory < MIN_MEMORY) {
            return Err(format!("--memory must be at least {}MiB", MIN_MEMORY >> 20));
        }
        if self.memory.is_some() && !self.load_later {
            return Err("--memory cannot be combined with --load first, which keeps the whole state in memory".into());
        }
        let layout = layout(self.shards, self.shard_bounds)?;
        let config = Config {
            id: ServerId(self.id),
            data: self.data,
            layout,
            client_listen: self.client_listen,
            peer_listen: self.peer_listen,
            peers: config::peers(&self.peers).map_err(|error| format!("--peers: {error}"))?,
            sync: self.sync,
            checkpoint: Trigger {
                entries: (self.checkpoint_entries > 0).then_some(self.checkpoint_entries),
                bytes: self.checkpoint_bytes,
                millis: self.checkpoint_seconds.map(|span| span.as_millis() as u64),
            },
            mode: self.checkpoint_mode,
            capture: self.capture,
            keep: RetentionPolicy {
                last: self.keep_checkpoints as usize,
                hourly: self.keep_hourly as usize,
                daily: self.keep_daily as usize,
            },
            checkpoint_rate: self.checkpoint_rate.unwrap_or(CHECKPOINT_RATE),
            checkpoint_uses_quiet_disk: self.checkpoint_rate.is_none(),
            retention: self.log_retention,
            archive: self.log_archive,
            archive_to: self.archive_url.map(|url| archive::Settings {
                url,
                every: self.archive_every,
                checkpoint_every: self.archive_checkpoint_every,
                rate: self.archive_rate,
                backlog_bytes: self.archive_backlog,
                keep: RetentionPolicy {
                    last: self.archive_keep as usize,
                    hourly: self.archive_keep_hourly as usize,
                    daily: self.archive_keep_daily as usize,
                },
            }),
            snapshot_every: self.snapshot_every,
            backlog_bytes: self.log_limit,
            heartbeat: self.heartbeat,
            election_timeout: self.election_timeout,
            reads: self.reads,
            ack: self.ack,
            disk: self.disk,
            segment_bytes: self.segment_bytes,
            segment_age: self.segment_age,
            transfer: config::TransferLimits {
                chunk_bytes: self.chunk_bytes,
                window_bytes: self.transfer_window,
                bytes_per_s: self.transfer_rate,
                delta: self.transfer_delta,
                pinned_bytes: self.transfer_pin,
            },
            threads: threads(self.threads),
            load_later: self.load_later,
            memory: self.memory,
            exit_with_stdin: self.exit_with_stdin,
            join: self.join,
        };
        if config.reads == Reads::Lease && config.lease() <= config.heartbeat {
            return Err(format!(
                "--reads lease: a lease of {:?} ends before the next heartbeat; raise --election-timeout",
                config.lease()
            ));
        }
        Ok(config)
    }
}
