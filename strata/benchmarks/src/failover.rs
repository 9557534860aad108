//! `strata bench failover`: measures the time from killing the leader to the next acknowledged write.
//!
//! Every round uses a fresh three-node cluster, alternating between strata and etcd. After the kill, a write is sent to
//! both survivors every few milliseconds. Each uses its own connection and none waits for another, because a write that
//! was forwarded to the dead leader is lost and must not delay the measurement. The first acknowledgement from either
//! survivor counts.

use super::client::{Client, Protocol};
use super::report::{Report, Samples, named};
use super::scratch::{Scratch, copy_dir, settle as sync_all};
use super::server::{self, Cluster, READY_TIMEOUT, Server};
use super::state::State;
use super::{Common, until, usage};
use crate::amount::{Unit, amount};
use anyhow::{Context, Result, bail};
use clap::Args;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use strata::shards::Layout;
use tokio::sync::mpsc;
use tokio::time::timeout_at;

const NODES: usize = 3;
/// Interval between writes to one survivor.
const WRITE_INTERVAL: Duration = Duration::from_millis(5);
/// The benchmark fails if a cluster does not recover within this time.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Args)]
pub struct Failover {
    /// Also measure this store, in alternating runs
    #[arg(long, value_enum)]
    against: Option<super::puts::Peer>,
    /// Number of rounds per system
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..))]
    repeats: u64,
    /// Election timeout of both systems; the actual timeout is randomized up to twice this value
    #[arg(long, default_value_t = 300, value_parser = amount::<u64>(Unit::Milliseconds, 50..=10_000))]
    election_ms: u64,
    /// Heartbeat interval of both systems; at most a fifth of the election timeout
    #[arg(long, default_value_t = 50, value_parser = amount::<u64>(Unit::Milliseconds, 10..))]
    heartbeat_ms: u64,
    /// Size in MiB of the values held in memory, which the kernel frees before it closes a killed server's sockets
    /// (strata only)
    #[arg(long, default_value_t = 0, conflicts_with = "against", value_parser = amount::<u64>(Unit::Mebibytes, ..))]
    state_mib: u64,
    /// Number of strata shards; the shard that recovers last determines the result
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=64), conflicts_with_all = ["against", "state_mib"])]
    shards: u64,
    #[command(flatten)]
    pub(super) common: Common,
}

impl Failover {
    pub(super) async fn run(&self, scratch: &Scratch) -> Result<Report> {
        if self.heartbeat_ms * 5 > self.election_ms {
            let text = "--heartbeat-ms must be at most a fifth of --election-ms, as etcd requires";
            return Err(usage(text));
        }
        let facts = named! {
            "nodes": NODES,
            "repeats": self.repeats,
            "sync": "always",
            "election ms": self.election_ms,
            "heartbeat ms": self.heartbeat_ms,
            "state MiB": self.state_mib,
            "shards": self.shards,
        };
        let mut report = Report::new("failover", facts);
        let state = self.state(scratch)?;
        let shards = Layout::even(self.shards as usize);
        let shards = shards.map_err(|error| usage(error.to_string()))?;
        // One key prefix per shard. The space sorts before the first shard boundary.
        let prefixes: Vec<String> = [" ".to_owned()]
            .into_iter()
            .chain(shards.bounds().to_vec())
            .collect();
        let mut systems = vec![(Protocol::Strata, "strata")];
        if self.against.is_some() {
            report.fact("etcd", server::etcd_version()?);
            systems.push((Protocol::EtcdJson, "etcd"));
        }
        let mut random = rand_pcg::Pcg64Mcg::seed_from_u64(std::process::id().into());
        for run in 1..=self.repeats {
            for &(protocol, name) in &systems {
                let dir = scratch.dir(&format!("{name}-{run}"))?;
                // Randomize the time of the kill relative to the heartbeats.
                let settle = Duration::from_millis(1_000 + random.random_range(0..200));
                let mut servers = self.servers(protocol, &dir)?;
                if let Some(state) = &state {
                    for server in &servers {
                        copy_dir(state, &server.data)?;
                    }
                    sync_all(&dir)?;
                }
                let (ms, acknowledged_by) = round(&mut servers, settle, &prefixes).await?;
                drop(servers);
                std::fs::remove_dir_all(&dir)?;
                report.run(
                    named! { "system": name, "run": run, "ms to the first write": ms, "by": acknowledged_by },
                );
            }
        }
        let times = report.by_system("ms to the first write", systems.len());
        for (at, (_, name)) in systems.iter().enumerate() {
            report.result(format!("{name} ms"), times[at].clone());
        }
        if let [strata, etcd] = &times[..] {
            let ratio = Samples::single(strata.median() / etcd.median());
            report.result("p50 over p50, strata over etcd", ratio);
            report.result("round by round, strata over etcd", strata.over(etcd));
        }
        report.note(
            "the leader is killed by SIGKILL: its sockets close at once, which would not happen in a power loss",
        );
        if self.against.is_some() {
            report.note("etcd otherwise uses its defaults (no pre-vote), and is driven through its JSON gateway");
        }
        Ok(report)
    }

    /// Creates the data directory that all servers start from. Returns `None` if they start empty.
    fn state(&self, scratch: &Scratch) -> Result<Option<PathBuf>> {
        if self.state_mib == 0 {
            return Ok(None);
        }
        let dir = scratch.dir("state")?;
        let state = State::from_mib(self.state_mib, 256);
        state.store(&dir, state.keys, NODES as u64)?;
        Ok(Some(dir))
    }

    fn servers(&self, protocol: Protocol, dir: &std::path::Path) -> Result<Vec<Server>> {
        let shards = self.shards.to_string();
        let cluster = Cluster {
            protocol,
            sync: "always",
            heartbeat_ms: self.heartbeat_ms,
            election_ms: self.election_ms,
            more: &["--shards", &shards],
        };
        cluster.servers(dir, NODES)
    }
}

async fn round(
    servers: &mut [Server],
    settle: Duration,
    prefixes: &[String],
) -> Result<(f64, String)> {
    server::start_all(servers, READY_TIMEOUT).await?;
    for server in servers.iter() {
        if server.protocol == Protocol::Strata {
            server.until_loaded(READY_TIMEOUT).await?;
        }
    }
    tokio::time::sleep(settle).await;
    let leader = until("a leader", READY_TIMEOUT, WRITE_INTERVAL, async || {
        for (at, server) in servers.iter().enumerate() {
            if is_leader(server).await? {
                return Ok(Some(at));
            }
        }
        Ok(None)
    })
    .await?;
    let mut survivors: Vec<&mut Server> = servers.iter_mut().collect();
    let killed_at = survivors.remove(leader).kill();
    first_writes(&survivors, killed_at, prefixes).await
}

async fn is_leader(server: &Server) -> Result<bool> {
    if server.protocol == Protocol::Strata {
        return Ok(server.status().await?.role == "leader");
    }
    let path = "/v3/maintenance/status";
    let (_, body) = server.request_once("POST", path, "{}").await?;
    let status = serde_json::from_slice::<serde_json::Value>(&body);
    let status = status.with_context(|| format!("{path} of {}", server.name))?;
    Ok(status["leader"].is_string() && status["leader"] == status["header"]["member_id"])
}

/// Returns the milliseconds from the kill until every shard has acknowledged a write, and the server that acknowledged
/// the last one.
async fn first_writes(
    survivors: &[&mut Server],
    killed_at: Instant,
    prefixes: &[String],
) -> Result<(f64, String)> {
    let (ack_sender, mut acks) = mpsc::unbounded_channel();
    let mut attempts = 0;
    let mut pending_prefixes: BTreeSet<&String> = prefixes.iter().collect();
    while killed_at.elapsed() < TIMEOUT {
        for (prefix, server) in pending_prefixes
            .iter()
            .flat_map(|prefix| survivors.iter().map(move |to| (prefix, to)))
        {
            let (ack_sender, name) = (ack_sender.clone(), server.name.clone());
            let opening = Client::open(server.protocol, server.addr);
            attempts += 1;
            let (prefix, key) = ((*prefix).clone(), format!("{prefix}after-{attempts}"));
            tokio::spawn(async move {
                if let Ok(mut client) = opening.await
                    && client.put(&key, "yes").await.is_ok()
                {
                    // The receiver is gone once the measurement is complete.
                    let _ =
                        ack_sender.send((prefix, killed_at.elapsed().as_secs_f64() * 1e3, name));
                }
            });
        }
        let next = Instant::now() + WRITE_INTERVAL;
        while let Ok(Some((prefix, ms, name))) = timeout_at(next.into(), acks.recv()).await {
            if pending_prefixes.remove(&prefix) && pending_prefixes.is_empty() {
                return Ok((ms, name));
            }
        }
    }
    bail!("no write succeeded within {TIMEOUT:?} after the leader was killed")
}
