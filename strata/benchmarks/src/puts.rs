//! `strata bench puts`: measures committed writes of a cluster, alone or in alternating runs with etcd.

use super::client::Protocol;
use super::load::{Keys, Load, Phase};
use super::report::{Report, named};
use super::scratch::Scratch;
use super::server::{self, Cluster, READY_TIMEOUT, Server};
use super::state::Values;
use super::{Common, usage};
use crate::amount::{Unit, amount};
use anyhow::Result;
use clap::{Args, ValueEnum};
use std::time::Duration;
use strata::server::config;
use strata::shards::MAX_SHARDS;

/// Unmeasured time at the start, in which connections are opened and caches and runtimes warm up.
const WARM_UP: Duration = Duration::from_secs(1);
/// Heartbeat interval of both systems. etcd requires an election timeout of at least five heartbeats.
const HEARTBEAT_MS: u64 = 50;
const ELECTION_MS: u64 = 300;
/// Sorts after all keys that are written.
const AFTER_ALL_KEYS: &str = "z";

#[derive(Debug, Args)]
pub struct Puts {
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    nodes: u64,
    /// Number of closed-loop clients, each with its own connection
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    clients: u64,
    #[arg(long, default_value_t = 256, value_parser = amount::<usize>(Unit::Bytes, ..))]
    value_bytes: usize,
    /// Duration of each run
    #[arg(long, default_value_t = 10, value_parser = amount::<u64>(Unit::Seconds, 1..))]
    seconds: u64,
    /// Sync policy of the servers
    #[arg(long, default_value = "always")]
    sync: String,
    /// Number of strata shards; several values are measured in alternating runs
    #[arg(long, value_name = "COUNT,...", value_delimiter = ',', default_values_t = [1usize], value_parser = shards)]
    shards: Vec<usize>,
    /// Also measure the last shard count with a local archive, both without global snapshots and with one at this
    /// interval
    #[arg(long, value_name = "TIME", value_parser = config::duration)]
    snapshot_every: Option<Duration>,
    /// Also measure this store, in alternating runs
    #[arg(long, value_enum)]
    against: Option<Peer>,
    /// Use etcd's gRPC API, as its own clients do, instead of its JSON gateway
    #[arg(long, requires = "against")]
    etcd_grpc: bool,
    /// HTTP/2 connections that the clients of etcd share [default: one for each client]
    #[arg(long, requires = "etcd_grpc", value_parser = clap::value_parser!(u64).range(1..))]
    etcd_connections: Option<u64>,
    /// Number of runs per system [default: 3 with --against, else 1]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    repeats: Option<u64>,
    #[command(flatten)]
    pub(super) common: Common,
}

fn shards(text: &str) -> Result<usize, String> {
    let count = text.parse().ok();
    count
        .filter(|count| (1..=MAX_SHARDS).contains(count))
        .ok_or_else(|| format!("{text:?}: expected a number from 1 to {MAX_SHARDS}"))
}

/// One of the configurations that are measured in turn.
#[derive(Clone, Debug)]
struct System {
    protocol: Protocol,
    name: String,
    shards: usize,
    /// The interval between global snapshots, if the cluster is archived.
    snapshot_every: Option<Duration>,
}

/// An interval so long that no snapshot is taken during a run.
const NEVER: Duration = Duration::from_secs(24 * 3600);

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Peer {
    Etcd,
}

impl Puts {
    pub(super) async fn run(&self, scratch: &Scratch) -> Result<Report> {
        let repeats = self
            .repeats
            .unwrap_or(match (self.against, self.shards.len()) {
                (None, 1) if self.snapshot_every.is_none() => 1,
                _ => 3,
            });
        let facts = named! {
            "nodes": self.nodes,
            "clients": self.clients,
            "value bytes": self.value_bytes,
            "seconds": self.seconds,
            "repeats": repeats,
            "sync": self.sync,
            "heartbeat ms": HEARTBEAT_MS,
            "election ms": ELECTION_MS,
        };
        let mut report = Report::new("puts", facts);
        let strata = self.shards.iter().map(|shards| System {
            protocol: Protocol::Strata,
            name: match shards {
                1 => "strata".to_owned(),
                shards => format!("strata, {shards} shards"),
            },
            shards: *shards,
            snapshot_every: None,
        });
        let mut systems: Vec<System> = strata.collect();
        if let (Some(every), Some(&shards)) = (self.snapshot_every, self.shards.last()) {
            if shards == 1 {
                let text = "--snapshot-every needs more than one shard; set --shards";
                return Err(usage(text));
            }
            let archived = |how: &str, every| System {
                protocol: Protocol::Strata,
                name: format!("strata, {shards} shards, archived, {how}"),
                shards,
                snapshot_every: Some(every),
            };
            systems.push(archived("no snapshot", NEVER));
            let interval = humantime::format_duration(every);
            systems.push(archived(&format!("one every {interval}"), every));
        }
        if self.against.is_some() {
            if self.sync != "always" {
                let text = "etcd syncs before it acknowledges: compare it with --sync always";
                return Err(usage(text));
            }
            report.fact("etcd", server::etcd_version()?);
            let (protocol, name) = self.etcd(&mut report)?;
            systems.push(System {
                protocol,
                name: name.to_owned(),
                shards: 1,
                snapshot_every: None,
            });
        }
        for run in 1..=repeats {
            for (at, system) in systems.iter().enumerate() {
                let dir = scratch.dir(&format!("{at}-{run}"))?;
                let phase = self.measure(self.servers(system, &dir)?).await?;
                report.run(named! {
                    "system": system.name,
                    "run": run,
                    "puts/s": phase.puts_per_s(),
                    "puts": phase.puts(),
                    "seconds": phase.elapsed.as_secs_f64(),
                    "p50 ms": phase.quantile_ms(0.5),
                    "p99 ms": phase.quantile_ms(0.99),
                    "p99.9 ms": phase.quantile_ms(0.999),
                    "max ms": phase.max_ms(),
                    "refused": phase.refused,
                });
            }
        }
        let rates = report.by_system("puts/s", systems.len());
        let p99s = report.by_system("p99 ms", systems.len());
        for (at, System { name, .. }) in systems.iter().enumerate() {
            report.result(format!("{name} puts/s"), rates[at].clone());
            report.result(format!("{name} p99 ms"), p99s[at].clone());
        }
        for (at, shards) in self.shards.iter().enumerate().skip(1) {
            let name = format!("puts/s, {shards} shards over {}", self.shards[0]);
            report.result(name, rates[at].over(&rates[0]));
        }
        if self.snapshot_every.is_some() {
            let (without, with) = (self.shards.len(), self.shards.len() + 1);
            let ratio = rates[with].over(&rates[without]);
            report.result("puts/s, with global snapshots over without", ratio);
        }
        if self.against.is_some()
            && let (Some(etcd), Some(etcd_p99)) = (rates.last(), p99s.last())
        {
            report.result("puts/s, strata over etcd", rates[0].over(etcd));
            report.result("p99, strata over etcd", p99s[0].over(etcd_p99));
        }
        report.note("closed loop; clients and servers share the cores of this machine");
        Ok(report)
    }

    fn etcd(&self, report: &mut Report) -> Result<(Protocol, &'static str)> {
        if !self.etcd_grpc {
            report.note(
                "etcd is driven through its JSON gateway, which is slower than gRPC: --etcd-grpc is fairer",
            );
            return Ok((Protocol::EtcdJson, "etcd-json"));
        }
        #[cfg(feature = "etcd-grpc")]
        {
            let connections = self.etcd_connections.unwrap_or(self.clients);
            report.note(format!(
                "etcd uses gRPC on {connections} HTTP/2 connections; strata uses JSON on {} HTTP/1.1 connections",
                self.clients
            ));
            Ok((Protocol::EtcdGrpc, "etcd-grpc"))
        }
        #[cfg(not(feature = "etcd-grpc"))]
        Err(usage(
            "this strata was built without gRPC: cargo build --release -p cluster --features etcd-grpc",
        ))
    }

    /// Returns shard boundaries that give each shard the same number of clients.
    fn bounds(&self, shards: usize) -> String {
        let mut clients: Vec<String> = (0..self.clients).map(Keys::client_prefix).collect();
        clients.sort();
        let bounds = (1..shards).map(|shard| clients[shard * clients.len() / shards].clone());
        let mut bounds: Vec<String> = bounds.collect();
        // With more shards than clients, some shards stay empty.
        bounds.dedup();
        let missing = (bounds.len() + 1..shards).map(|shard| format!("{AFTER_ALL_KEYS}{shard:04}"));
        bounds.extend(missing);
        bounds.join(",")
    }

    fn servers(&self, system: &System, dir: &std::path::Path) -> Result<Vec<Server>> {
        let bounds = self.bounds(system.shards);
        let archive = dir.join("archive").display().to_string();
        let every = system.snapshot_every;
        let every = every.map(|every| format!("{}ms", every.as_millis()));
        let mut more = vec!["--shard-bounds", &bounds];
        if let Some(every) = &every {
            more.extend(["--archive", &archive, "--snapshot-every", every]);
        }
        let cluster = Cluster {
            protocol: system.protocol,
            sync: &self.sync,
            heartbeat_ms: HEARTBEAT_MS,
            election_ms: ELECTION_MS,
            more: match system.shards {
                1 => &[],
                _ => &more,
            },
        };
        cluster.servers(dir, self.nodes as usize)
    }

    async fn measure(&self, mut servers: Vec<Server>) -> Result<Phase> {
        server::start_all(&mut servers, READY_TIMEOUT).await?;
        let load = Load {
            protocol: servers[0].protocol,
            addrs: servers.iter().map(|server| server.addr).collect(),
            clients: self.clients,
            connections: self.etcd_connections.unwrap_or(self.clients),
            values: Values::new(self.value_bytes),
            keys: Keys::OfClient(1_000),
        };
        let mut running = load.start(2).await?;
        tokio::time::sleep(WARM_UP).await;
        running.next();
        tokio::time::sleep(Duration::from_secs(self.seconds)).await;
        let mut phases = running.finish().await?;
        Ok(phases.remove(1))
    }
}
