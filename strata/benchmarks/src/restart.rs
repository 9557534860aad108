//! `strata bench restart`: measures the time from process start to the first served read.
//!
//! Every variant holds the same keys and values in its own data directory, which is created once. The variants are then
//! started repeatedly in turn, after their files have been read into the page cache. The read requests the key that was
//! written last, and must return its value.

use super::client::Protocol;
use super::report::{Report, named};
use super::scratch::{Scratch, copy_dir, read_all, settle};
use super::server::{self, POLL_INTERVAL, Server, TIMEOUT};
use super::state::State;
use super::{Common, until, usage};
use crate::amount::{Unit, amount};
use anyhow::Result;
use clap::Args;
use std::path::Path;

#[derive(Debug, Args)]
pub struct Restart {
    /// Size of the stored values in MiB
    #[arg(long, default_value_t = 1_024, value_parser = amount::<u64>(Unit::Mebibytes, 1..))]
    state_mib: u64,
    /// How many MiB of them were written after the checkpoint, in variants that have one
    #[arg(long, default_value_t = 128, value_parser = amount::<u64>(Unit::Mebibytes, ..))]
    tail_mib: u64,
    /// Like --tail-mib, as a number of entries
    #[arg(long, conflicts_with = "tail_mib")]
    tail_entries: Option<u64>,
    /// As for `strata serve`: load the state before serving (`first`) or while serving (`later`)
    #[arg(long, default_value = "later")]
    load: String,
    /// As for `strata serve`: maximum size of the state kept in memory
    #[arg(long, value_name = "SIZE")]
    memory: Option<String>,
    /// Create strata's data without a server, which is faster
    #[arg(long)]
    offline: bool,
    /// Spread the writes in the log over all keys, instead of the last ones
    #[arg(long, requires = "offline")]
    scattered: bool,
    /// Number of strata shards, each of which must serve a read
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=64), conflicts_with = "offline")]
    shards: u64,
    #[arg(long, default_value_t = 256, value_parser = amount::<usize>(Unit::Bytes, ..))]
    value_bytes: usize,
    /// Also measure this store, in alternating runs
    #[arg(long, value_enum)]
    against: Option<super::checkpoint::Peer>,
    /// Number of starts per variant
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    repeats: u64,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Variant {
    /// The whole state is in the checkpoint.
    StrataCheckpoint,
    /// The last part of the state is in the log after the checkpoint.
    StrataTail,
    /// The whole state is in `dump.rdb`.
    RedisRdb,
    /// An append-only file with an RDB preamble, followed by the last part as commands.
    RedisAofRdb,
    /// An append-only file that contains only commands.
    RedisAof,
}

impl Variant {
    fn name(self) -> &'static str {
        match self {
            Variant::StrataCheckpoint => "strata-checkpoint",
            Variant::StrataTail => "strata-checkpoint+log",
            Variant::RedisRdb => "redis-rdb",
            Variant::RedisAofRdb => "redis-rdb+aof",
            Variant::RedisAof => "redis-aof",
        }
    }
}

impl Restart {
    pub(super) async fn run(&self, scratch: &Scratch) -> Result<Report> {
        let state = State::from_mib(self.state_mib, self.value_bytes);
        if self.tail() > state.keys {
            let text =
                "the log tail cannot be larger than the state; lower --tail-mib or --tail-entries";
            return Err(usage(text));
        }
        let facts = named! {
            "servers": "1, not replicated",
            "state MiB": self.state_mib,
            "entries in the log": self.tail(),
            "load": self.load,
            "memory": self.memory,
            "shards": self.shards,
            "keys in the log": if self.scattered { "all over the state" } else { "the last" },
            "keys": state.keys,
            "value bytes": self.value_bytes,
            "repeats": self.repeats,
            "page cache": "warm",
        };
        let mut report = Report::new("restart", facts);
        let mut variants = vec![Variant::StrataCheckpoint, Variant::StrataTail];
        if self.against.is_some() {
            report.fact("redis", server::redis_version()?);
            variants.extend([Variant::RedisRdb, Variant::RedisAofRdb, Variant::RedisAof]);
        }
        for &variant in &variants {
            self.fill(variant, scratch, &state).await?;
            settle(&scratch.path().join(variant.name()))?;
        }
        for run in 1..=self.repeats {
            for &variant in &variants {
                let dir = scratch.path().join(variant.name());
                let bytes = read_all(&dir)?;
                let mut server = self.server(variant, &dir, &state)?;
                let started_at = server.restart(&state, self.shards).await?;
                let seconds = started_at.elapsed().as_secs_f64();
                let loaded = match server.protocol {
                    Protocol::Strata => {
                        server.until_loaded(TIMEOUT).await?;
                        started_at.elapsed().as_secs_f64()
                    }
                    _ => seconds,
                };
                let (replayed, phases) = phases(&server).await?;
                report.run(named! {
                    "system": variant.name(),
                    "run": run,
                    "seconds": seconds,
                    "MiB/s": self.state_mib as f64 / seconds,
                    "all loaded s": loaded,
                    "resident MiB": server.resident()?.map(|bytes| bytes >> 20),
                    "MiB on disk": bytes >> 20,
                    "replayed": replayed,
                    "phases ms": phases,
                });
            }
        }
        let times = report.by_system("seconds", variants.len());
        for (variant, times) in variants.iter().zip(&times) {
            report.result(format!("{} s", variant.name()), times.clone());
        }
        for (strata, redis) in [(0, 2), (1, 3), (1, 4)] {
            if let (Some(own), Some(other)) = (times.get(strata), times.get(redis)) {
                let (a, b) = (variants[redis].name(), variants[strata].name());
                report.result(format!("time, {a} over {b}"), other.over(own));
            }
        }
        report.note(
            "strata's reads are linearizable; a single server elects itself first (phase join)",
        );
        report.note("Redis runs without RDB compression; both systems verify checksums");
        Ok(report)
    }

    fn server(&self, variant: Variant, dir: &Path, state: &State) -> Result<Server> {
        let aof = "--appendonly yes --appendfsync no --aof-use-rdb-preamble";
        let args = match variant {
            Variant::StrataCheckpoint | Variant::StrataTail => return self.strata(dir, state),
            Variant::RedisRdb => "--appendonly no".to_owned(),
            Variant::RedisAofRdb => format!("{aof} yes"),
            Variant::RedisAof => format!("{aof} no"),
        };
        server::redis(dir, &Vec::from_iter(args.split(' ')))
    }

    fn strata(&self, dir: &Path, state: &State) -> Result<Server> {
        let mut settings = vec!["--load", &self.load];
        if let Some(memory) = &self.memory {
            settings.extend(["--memory", memory]);
        }
        let shards = state.shard_args(self.shards);
        settings.extend(shards.iter().map(String::as_str));
        server::single_strata(dir, "never", &settings)
    }

    fn tail(&self) -> u64 {
        let from_mib = (self.tail_mib << 20) / self.value_bytes.max(1) as u64;
        self.tail_entries.unwrap_or(from_mib)
    }

    /// Creates the data of a variant. The strata variants share most of it.
    async fn fill(&self, variant: Variant, scratch: &Scratch, state: &State) -> Result<()> {
        let dir = scratch.dir(variant.name())?;
        let tail_from = state.keys - self.tail();
        let mut server = self.server(variant, &dir, state)?;
        if self.offline && server.protocol == Protocol::Strata {
            let with_tail = variant == Variant::StrataTail;
            let until = if with_tail && !self.scattered {
                tail_from
            } else {
                state.keys
            };
            state.store(&server.data, until, 1)?;
            server.start(TIMEOUT).await?;
            state.fill(&server, until, state.keys).await?;
            if with_tail && self.scattered {
                state.rewrite(&server, self.tail()).await?;
            }
            return server.stop().await;
        }
        if variant == Variant::StrataTail {
            // The variant `StrataCheckpoint` saved a copy of its state without the tail here.
            let early = scratch.path().join("early");
            copy_dir(&early, &dir)?;
            server.start(TIMEOUT).await?;
            state.fill(&server, tail_from, state.keys).await?;
            return server.stop().await;
        }
        server.start(server::READY_TIMEOUT).await?;
        state.fill(&server, 0, tail_from).await?;
        match variant {
            Variant::StrataCheckpoint => {
                server.checkpoint().await?;
                server.stop().await?;
                copy_dir(&dir, &scratch.path().join("early"))?;
                server.start(TIMEOUT).await?;
            }
            Variant::RedisAofRdb => server.checkpoint().await?,
            _ => {}
        }
        state.fill(&server, tail_from, state.keys).await?;
        match variant {
            Variant::StrataCheckpoint => server.checkpoint().await?,
            Variant::RedisRdb => server.connect().await?.expect_ok(&["SAVE"]).await?,
            _ => {}
        }
        server.stop().await
    }
}

/// Returns the number of replayed entries and the recovery phases of the first shard, as strata reports them.
async fn phases(server: &Server) -> Result<(Option<u64>, Option<String>)> {
    if server.protocol != Protocol::Strata {
        return Ok((None, None));
    }
    // The read may be served just before the status reports the last phase.
    let recovery = until(
        "the last recovery phase",
        TIMEOUT,
        POLL_INTERVAL,
        async || {
            let shards = server.shards().await?;
            let mut recoveries = shards.into_iter().map(|shard| shard.recovery);
            let (mut first, rest) = (recoveries.next().unwrap_or_default(), recoveries);
            first.replayed_entries += rest.map(|other| other.replayed_entries).sum::<u64>();
            Ok(first.phases_ms.contains_key("join").then_some(first))
        },
    )
    .await?;
    let phases: Vec<String> = recovery
        .phases_ms
        .iter()
        .map(|(phase, ms)| format!("{phase} {ms:.0}"))
        .collect();
    Ok((Some(recovery.replayed_entries), Some(phases.join(" "))))
}
