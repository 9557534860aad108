//! `strata serve`: the flags of a server and the settings that they come to.

use super::threads;
use crate::archive;
use crate::bugs::{self, PlantedBug};
use crate::checkpoint::Keep;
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

/// For `--memory`: a few subtrees that come and go as one.
const LEAST_MEMORY: u64 = 1 << 20;
/// Of a checkpoint while others write, unless a rate is given.
const CHECKPOINT_RATE: u64 = 16 << 20;

#[derive(Debug, Args)]
pub struct Serve {
    /// Number of this server, 1 and up; its name is n1, n2, ...
    #[arg(long)]
    id: u64,
    /// Data folder; made if missing
    #[arg(long)]
    data: PathBuf,
    /// Address for clients (HTTP)
    #[arg(long, value_name = "ADDR:PORT")]
    client_listen: SocketAddr,
    /// Address for the other servers
    #[arg(long, value_name = "ADDR:PORT")]
    peer_listen: SocketAddr,
    /// Belong to no cluster, and wait to be added to one by `POST /admin/members`; without effect on one that was
    #[arg(long)]
    join: bool,
    /// All servers, as this one reaches them
    #[arg(long, value_name = "1=HOST:PORT,2=...", default_value = "")]
    peers: String,
    /// Divide the keys into so many shards, each a Raft group of its own; the same on all servers, and for good
    #[arg(long, default_value_t = 1)]
    shards: usize,
    /// Where shards begin: the first key of each but the first, in order. Default: letters and digits evenly
    #[arg(long, value_name = "KEY,KEY,...", value_delimiter = ',')]
    shard_bounds: Vec<String>,
    /// How often a leader takes a snapshot over all shards, if anything was written: what an archive can go back to
    #[arg(long, value_parser = config::duration, default_value = "1s")]
    snapshot_every: Duration,
    /// When the log is synced: always, interval=DURATION, never
    #[arg(long, default_value = "always")]
    sync: config::SyncPolicy,
    /// Checkpoint after so many entries; 0: not by entries
    #[arg(long, default_value_t = 10_000)]
    checkpoint_entries: u64,
    /// Checkpoint after so many bytes of commands, for example 64MiB
    #[arg(long, value_parser = config::size)]
    checkpoint_bytes: Option<u64>,
    /// Checkpoint after so much time, for example 30s
    #[arg(long, value_parser = config::duration)]
    checkpoint_seconds: Option<Duration>,
    /// What checkpoints are made of: increments on three levels, increments until the chain is full, or all of it
    #[arg(long, value_parser = one_of([("full", Mode::Full), ("incremental", Mode::Incremental), ("levels", Mode::Levels)]), default_value = "levels")]
    checkpoint_mode: Mode,
    /// How the state is held while it is written: a reference to all of it, references to the changed pages, or by
    /// stopping until it is written (for comparison)
    #[arg(long, value_parser = one_of([("cow", CaptureBy::Cow), ("dirty-flush", CaptureBy::DirtyFlush), ("stop", CaptureBy::Stop)]), default_value = "cow")]
    capture: CaptureBy,
    /// Bytes per second that a checkpoint is written at, so that it holds up nobody. Unless given: 16MiB while anything else is
    /// written, and otherwise 128MiB
    #[arg(long, value_parser = config::size)]
    checkpoint_rate: Option<u64>,
    /// When a server that starts loads its state: while it serves, what is asked for before the rest, or first of all
    #[arg(long = "load", value_name = "LOAD", action = Set, value_parser = one_of([("first", false), ("later", true)]), default_value = "later")]
    load_later: bool,
    /// Keep at most so much of the state in memory: what was not used lately stays in the checkpoint, and is read when it is wanted
    #[arg(long, value_parser = config::size)]
    memory: Option<u64>,
    /// Restore points kept: the last so many
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    keep_checkpoints: u64,
    /// ... and the newest of each of the last so many hours
    #[arg(long, default_value_t = 0)]
    keep_hourly: u64,
    /// ... and of each of the last so many days
    #[arg(long, default_value_t = 0)]
    keep_daily: u64,
    /// What of the log before a checkpoint stays: discard, trailing=N entries, keep-for-followers=SIZE
    #[arg(long, value_parser = config::retention, default_value = "trailing=500")]
    log_retention: Retention,
    /// What becomes of log segments that are not needed any more: `archive` keeps them for `strata restore`
    #[arg(long, action = Set, value_parser = one_of([("remove", false), ("archive", true)]), default_value = "remove")]
    log_archive: bool,
    /// Archive everything that a lost cluster needs: to a folder, `s3://BUCKET/FOLDER` or `webhdfs://HOST:PORT/FOLDER`
    /// (several name nodes with commas). The same on all servers; credentials come from the environment. Not the log's segments of `--log-archive`
    #[arg(long = "archive", value_name = "URL")]
    archive_url: Option<String>,
    /// How often the log is archived: what a loss of all servers may take
    #[arg(long, value_parser = config::duration, default_value = "500ms")]
    archive_every: Duration,
    /// How often a checkpoint is archived, if anything changed
    #[arg(long, value_parser = config::duration, default_value = "1m")]
    archive_checkpoint_every: Duration,
    /// Bytes per second that checkpoints are archived at
    #[arg(long, value_parser = config::size, default_value = "50MiB")]
    archive_rate: u64,
    /// Bytes of the log that wait for an archive that can't be reached; beyond it they go, and a checkpoint closes the gap
    #[arg(long, value_parser = config::size, default_value = "256MiB")]
    archive_backlog: u64,
    /// Restore points kept in the archive, with the log after the oldest: the last so many
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    archive_keep: u64,
    /// ... and the newest of each of the last so many hours
    #[arg(long, default_value_t = 24)]
    archive_keep_hourly: u64,
    /// ... and of each of the last so many days
    #[arg(long, default_value_t = 7)]
    archive_keep_daily: u64,
    /// A leader takes no more writes when so much of the log is not in a checkpoint; at half of it a checkpoint
    /// begins whatever the triggers say
    #[arg(long, value_parser = config::size, default_value = "1GiB")]
    log_limit: u64,
    /// Between two heartbeats of a leader
    #[arg(long, value_parser = config::duration, default_value = "50ms")]
    heartbeat: Duration,
    /// A silent leader is waited for this long at the most, and up to as long again by chance; the same on all servers
    #[arg(long, value_parser = config::duration, default_value = "300ms")]
    election_timeout: Duration,
    /// `lease` saves a round where clocks can be trusted; the same on all servers. `local` answers reads from any server's state: unsafe, for experiments
    #[arg(long, value_parser = one_of([("linearizable", Reads::Linearizable), ("lease", Reads::Lease), ("local", Reads::Local)]), default_value = "linearizable")]
    reads: Reads,
    /// `leader` acknowledges writes before they are replicated: unsafe, for experiments
    #[arg(long, value_parser = one_of([("quorum", Ack::Quorum), ("leader", Ack::Leader)]), default_value = "quorum")]
    ack: Ack,
    /// `power-loss` keeps unsynced writes in memory, so that a kill loses them: for experiments
    #[arg(long, value_parser = one_of([("direct", DiskKind::Direct), ("power-loss", DiskKind::PowerLoss)]), default_value = "direct")]
    disk: DiskKind,
    /// A log segment ends at this size
    #[arg(long, value_parser = config::size, default_value = "16MiB")]
    segment_bytes: u64,
    /// ... or at this age
    #[arg(long, value_parser = config::duration)]
    segment_age: Option<Duration>,
    /// Images travel in pieces of this size
    #[arg(long, value_parser = config::size, default_value = "256KiB")]
    chunk_bytes: u64,
    /// Bytes of an image under way to one follower
    #[arg(long, value_parser = config::size, default_value = "4MiB")]
    transfer_window: u64,
    /// Bytes of images per second, to all followers together; no limit unless given
    #[arg(long, value_parser = config::size)]
    transfer_rate: Option<u64>,
    /// `delta` sends what changed since the follower's checkpoint, `full` everything
    #[arg(long = "transfer-mode", value_name = "TRANSFER_MODE", action = Set, value_parser = one_of([("delta", true), ("full", false)]), default_value = "delta")]
    transfer_delta: bool,
    /// Bytes of the log that are kept while an image travels
    #[arg(long, value_parser = config::size, default_value = "256MiB")]
    transfer_pin: u64,
    /// Threads that load checkpoints and decode the log at a start; 0: one per core, at most 4
    #[arg(long, default_value_t = 0)]
    threads: usize,
    /// Carry this bug of the catalogue: for proving that tests find it, in debug builds and those with the feature `bugs`
    #[arg(long, value_name = "NAME", value_parser = bug, hide = true)]
    pub(super) bug: Option<PlantedBug>,
    /// Stop when standard input ends: a server that must not outlive its parent
    #[arg(long)]
    exit_with_stdin: bool,
}

fn bug(name: &str) -> Result<PlantedBug, String> {
    if !bugs::ARE_BUILT {
        return Err("this build has no planted bugs; build it with --features bugs".into());
    }
    bugs::find(name)
        .copied()
        .ok_or_else(|| format!("{name}: no such bug; `shakedown sim --list-bugs` names them"))
}

/// Takes one of these names, which the help shows, for what it stands for.
fn one_of<T: Clone + Send + Sync + 'static, const N: usize>(
    choices: [(&'static str, T); N],
) -> impl TypedValueParser<Value = T> {
    let names = PossibleValuesParser::new(choices.each_ref().map(|(name, _)| *name));
    names.map(move |chosen| {
        let mut choices = choices.iter();
        let choice = choices.find(|(name, _)| *name == chosen);
        choice.expect("no other name is taken").1.clone()
    })
}

fn layout(shards: usize, bounds: Vec<String>) -> Result<Layout, String> {
    if bounds.is_empty() {
        return Layout::even(shards).map_err(|error| format!("--shards: {error}"));
    }
    if shards > 1 && shards != bounds.len() + 1 {
        let count = bounds.len();
        return Err(format!(
            "--shard-bounds has {count} keys, which begin {count} shards besides the first; --shards says {shards}"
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
        if self.memory.is_some_and(|memory| memory < LEAST_MEMORY) {
            return Err(format!(
                "--memory must be at least {}MiB",
                LEAST_MEMORY >> 20
            ));
        }
        if self.memory.is_some() && !self.load_later {
            return Err("--memory: with --load first, all of the state is in memory".into());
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
            keep: Keep {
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
                keep: Keep {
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
