//! `strata bench checkpoint`: measures how much a checkpoint slows down concurrent writes.
//!
//! It uses one preloaded server without replication, and each run starts from a copy of that state. Writers
//! continuously put random existing keys before, during and after a checkpoint. The retained throughput is the rate
//! during the checkpoint divided by the rate before and after it.

use super::client::Protocol;
use super::load::{Keys, Load, Phase};
use super::report::{Named, Report, named};
use super::scratch::{Scratch, copy_dir, settle};
use super::server::{self, Server};
use super::state::State;
use super::{Common, usage};
use crate::amount::{Unit, amount};
use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use std::path::{Path, PathBuf};
use std::time::Duration;

const WARM_UP: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub struct Checkpoint {
    /// Size of the preloaded values in MiB
    #[arg(long, default_value_t = 1_024, value_parser = amount::<u64>(Unit::Mebibytes, 1..))]
    state_mib: u64,
    #[arg(long, default_value_t = 256, value_parser = amount::<usize>(Unit::Bytes, ..))]
    value_bytes: usize,
    /// Number of strata shards, each of which writes a checkpoint
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=64))]
    shards: u64,
    /// Number of closed-loop clients, each with its own connection
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    clients: u64,
    /// Seconds to measure before and again after the checkpoint
    #[arg(long, default_value_t = 5, value_parser = amount::<u64>(Unit::Seconds, 1..))]
    seconds: u64,
    /// Sync policy: always, interval=1s or never (for Redis: appendfsync always, everysec or no)
    #[arg(long, default_value = "always")]
    sync: String,
    /// Capture strategies to compare: `cow`, `dirty-flush`, `stop`, or `default` for the server's default
    #[arg(long, value_delimiter = ',', default_value = "cow,dirty-flush,stop")]
    capture: Vec<String>,
    /// Also measure this store, in alternating runs
    #[arg(long, value_enum)]
    against: Option<Peer>,
    /// Number of runs per system
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    repeats: u64,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Peer {
    Redis,
}

struct System {
    name: String,
    protocol: Protocol,
    /// The preloaded data directory, which is copied for each run.
    base: PathBuf,
    /// Arguments of the server.
    args: Vec<String>,
}

impl Checkpoint {
    pub(super) async fn run(&self, scratch: &Scratch) -> Result<Report> {
        let state = State::from_mib(self.state_mib, self.value_bytes);
        let facts = named! {
            "servers": "1, not replicated",
            "state MiB": self.state_mib,
            "keys": state.keys,
            "value bytes": self.value_bytes,
            "shards": self.shards,
            "clients": self.clients,
            "seconds": self.seconds,
            "repeats": self.repeats,
            "sync": self.sync,
        };
        let mut report = Report::new("checkpoint", facts);
        let systems = self.systems(scratch, &state, &mut report).await?;
        for system in &systems {
            settle(&system.base)?;
        }
        for run in 1..=self.repeats {
            for system in &systems {
                let dir = scratch.dir(&format!("{}-{run}", system.name))?;
                copy_dir(&system.base, &dir)?;
                settle(&dir)?;
                let mut server = self.server(system, &dir)?;
                let metrics = self.measure(&state, &mut server).await?;
                drop(server);
                std::fs::remove_dir_all(&dir)?;
                report.run([named! { "system": system.name, "run": run }, metrics].concat());
            }
        }
        for (at, system) in systems.iter().enumerate() {
            for metric in ["puts/s without", "retained %", "lost s"] {
                let samples = report.by_system(metric, systems.len()).remove(at);
                report.result(format!("{} {metric}", system.name), samples);
            }
        }
        let retained = report.by_system("retained %", systems.len());
        for (at, system) in systems.iter().enumerate().skip(1) {
            let what = format!("retained, {} over {}", systems[0].name, system.name);
            report.result(what, retained[0].over(&retained[at]));
        }
        report.note("closed loop: a stall shows in puts/s and in the maximum, but barely in p99");
        report.note("clients and server share the cores of this machine");
        Ok(report)
    }

    /// Preloads a data directory for strata, and one for Redis if requested.
    async fn systems(
        &self,
        scratch: &Scratch,
        state: &State,
        report: &mut Report,
    ) -> Result<Vec<System>> {
        let appendfsync = match (self.sync.as_str(), self.against) {
            ("always", _) => "always",
            ("interval=1s", _) => "everysec",
            ("never", _) => "no",
            (_, None) => "",
            (_, Some(_)) => {
                let text = "to compare with Redis, --sync must be always, interval=1s or never";
                return Err(usage(text));
            }
        };
        let redis = match self.against {
            Some(Peer::Redis) => Some(server::redis_version()?),
            None => None,
        };
        let base = scratch.dir("base-strata")?;
        let shards = state.shard_args(self.shards);
        match self.shards {
            1 => state.store(&base.join("n1"), state.keys, 1)?,
            // A sharded data directory can only be created by a running server.
            _ => {
                let args: Vec<&str> = shards.iter().map(String::as_str).collect();
                fill(server::single_strata(&base, "never", &args)?, state).await?;
            }
        }
        let strata = self.capture.iter().map(|capture| System {
            name: match capture.as_str() {
                "default" => "strata".into(),
                _ => format!("strata-{capture}"),
            },
            protocol: Protocol::Strata,
            base: base.clone(),
            args: match capture.as_str() {
                "default" => shards.clone(),
                _ => [&shards[..], &["--capture".into(), capture.clone()]].concat(),
            },
        });
        let mut systems: Vec<System> = strata.collect();
        if let Some(version) = redis {
            report.fact("redis", version);
            report.fact("appendfsync", appendfsync);
            let base = scratch.dir("base-redis")?;
            let unsynced = ["--appendonly", "yes", "--appendfsync", "no"];
            fill(server::redis(&base, &unsynced)?, state).await?;
            let args = ["--appendonly", "yes", "--appendfsync", appendfsync];
            systems.push(System {
                name: "redis".into(),
                protocol: Protocol::Redis,
                base,
                args: args.map(String::from).to_vec(),
            });
        }
        Ok(systems)
    }

    fn server(&self, system: &System, dir: &Path) -> Result<Server> {
        let args: Vec<&str> = system.args.iter().map(String::as_str).collect();
        match system.protocol {
            Protocol::Redis => server::redis(dir, &args),
            _ => server::single_strata(dir, &self.sync, &args),
        }
    }

    async fn measure(&self, state: &State, server: &mut Server) -> Result<Named> {
        server.restart(state, self.shards).await?;
        let load = Load {
            protocol: server.protocol,
            addrs: vec![server.addr],
            clients: self.clients,
            connections: self.clients,
            values: state.values.clone(),
            keys: Keys::Anywhere(state.keys),
        };
        let baseline_duration = Duration::from_secs(self.seconds);
        let mut running = load.start(4).await?;
        tokio::time::sleep(WARM_UP).await;
        running.next();
        tokio::time::sleep(baseline_duration).await;
        running.next();
        let (bytes, pause_us) = match server.protocol {
            Protocol::Redis => save_redis(server).await?,
            _ => {
                server.checkpoint().await?;
                let shards = server.shards().await?;
                let checkpoints = || shards.iter().map(|shard| &shard.checkpoint);
                let pauses = checkpoints().map(|checkpoint| checkpoint.last_pause_us);
                let longest = pauses.fold(0.0, f64::max);
                let bytes = checkpoints().map(|checkpoint| checkpoint.bytes).sum();
                (bytes, (longest > 0.0).then_some(longest))
            }
        };
        running.next();
        tokio::time::sleep(baseline_duration).await;
        let phases: Result<[Phase; 4], _> = running.finish().await?.try_into();
        let Ok([_, before, during, after]) = phases else {
            unreachable!("four phases were configured and started");
        };
        let baseline_s = (before.elapsed + after.elapsed).as_secs_f64();
        let baseline_rate = (before.puts() + after.puts()) as f64 / baseline_s;
        let retained = during.puts_per_s() / baseline_rate;
        Ok(named! {
            "puts/s without": baseline_rate,
            "puts/s during": during.puts_per_s(),
            "retained %": 100.0 * retained,
            "p99 ms without": before.quantile_ms(0.99).max(after.quantile_ms(0.99)),
            "p99 ms during": during.quantile_ms(0.99),
            "max ms during": during.max_ms(),
            "during s": during.elapsed.as_secs_f64(),
            // Seconds of full throughput lost to the checkpoint. This makes a short pause comparable with a long
            // slowdown.
            "lost s": during.elapsed.as_secs_f64() * (1.0 - retained),
            "MiB written": bytes >> 20,
            "pause us": pause_us,
            "refused": before.refused + during.refused + after.refused,
        })
    }
}

/// Loads the state, and persists all of it in a checkpoint or in the base of an append-only file.
async fn fill(mut server: Server, state: &State) -> Result<()> {
    server.start(server::READY_TIMEOUT).await?;
    state.fill(&server, 0, state.keys).await?;
    server.checkpoint().await?;
    server.stop().await
}

/// Runs BGSAVE, and returns the size of the RDB file and the fork time in microseconds.
async fn save_redis(server: &Server) -> Result<(u64, Option<f64>)> {
    let mut connection = server.connect().await?;
    let (busy_fields, status) = (["rdb_bgsave_in_progress"], "rdb_last_bgsave_status");
    connection.finish("BGSAVE", &busy_fields, status).await?;
    let rdb = server.data.join("dump.rdb");
    let rdb = std::fs::metadata(&rdb).with_context(|| rdb.display().to_string())?;
    let fork = connection.info("latest_fork_usec").await?;
    Ok((rdb.len(), fork.parse().ok()))
}
