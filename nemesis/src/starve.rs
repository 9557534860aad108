//! Starve: servers get a fifth of their time. They are stopped and continued in short turns, as on a machine that has
//! too much to do; that needs no rights and works everywhere.
//!
//! Proof: over some turns a server was continued as often as stopped, and the kernel counted no more processor time for
//! it than its turns had. Afterwards it runs.

use crate::definition::{Definition, Lasts, Rhythm, Targets, servers_live};
use crate::servers::Servers;
use crate::{Aim, Context, Effect, Error, Kind, Nemesis, Result, Target};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::try_join_all;
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use testbed::{Node, Process, Signal};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// How long a server runs in one turn, and how many times as long it stands still then.
const RUNS: Duration = Duration::from_millis(10);
const STANDS: u32 = 4;
/// How long the turns are watched for the proof, and how long at the most until it is there.
const WATCHED: Duration = Duration::from_millis(500);
const WATCHED_MOST: Duration = Duration::from_secs(5);
/// The kernel counts processor time in ticks, which it gives to whoever runs when they end.
const TICKS: Duration = Duration::from_millis(50);

pub static DEFINITION: Definition = Definition {
    name: "starve",
    description: "servers get a fifth of their time, in turns of 50 ms",
    least_nodes: 1,
    needs: &[],
    rhythm: Rhythm::Rounds(1),
    lasts: Lasts::AsDrawn,
    overhead_ms: 700,
    targets: Targets::Any(&[
        Target::Leader,
        Target::Leader,
        Target::Follower,
        Target::Minority,
    ]),
    traits: |_| servers_live(FaultColor::Pink),
    create: |_| Box::new(Starve::default()),
};

#[derive(Default)]
pub struct Starve {
    /// Noted before the first turn.
    starved: Servers,
    /// They end with the fault, however that ends.
    turns: JoinSet<()>,
    /// Turns true when the server is to go on after its turn.
    over: Arc<AtomicBool>,
}

/// How long a server was let run so far, in nanoseconds.
type Granted = Arc<AtomicU64>;

#[async_trait]
impl Nemesis for Starve {
    fn kind(&self) -> Kind {
        Kind::Starve
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        self.starved = Servers::of(ctx, &aim.nodes)?;
        let mut watched = Vec::new();
        for server in self.starved.iter() {
            let granted = Granted::default();
            let node = ctx.node(&server.node)?;
            let turns = turns(
                node.clone(),
                server.clone(),
                granted.clone(),
                self.over.clone(),
            );
            self.turns.spawn(turns);
            watched.push(received(node, server.clone(), granted));
        }
        let at = ctx.clock.now();
        let proof = try_join_all(watched).await?.into_iter().collect();
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        // To its end, so that no signal is still on its way when the server is told to go on.
        self.over.store(true, Relaxed);
        while self.turns.join_next().await.is_some() {}
        self.starved.go_on(ctx).await
    }
}

/// Until they are over or the process has ended.
async fn turns(node: Arc<dyn Node>, server: Process, granted: Granted, over: Arc<AtomicBool>) {
    let mut ran = RUNS;
    while !over.load(Relaxed) {
        if node.signal(&server, Signal::Stop).await.is_err() {
            return;
        }
        // A busy machine wakes us late: what a turn had too much, the next one is kept waiting for.
        sleep(ran * STANDS).await;
        let began = Instant::now();
        if node.signal(&server, Signal::Continue).await.is_err() {
            return;
        }
        sleep(RUNS).await;
        ran = began.elapsed();
        granted.fetch_add(ran.as_nanos() as u64, Relaxed);
    }
}

/// Compares what a server received with what it was let have. On a busy machine some turns are long and the next ones wait
/// for it, so the shares are right only over several.
async fn received(
    node: Arc<dyn Node>,
    server: Process,
    granted: Granted,
) -> Result<(String, serde_json::Value)> {
    let (start, before) = (Instant::now(), node.processor_time(&server).await?);
    let already = granted.load(Relaxed);
    let threads = std::thread::available_parallelism().map_or(1, usize::from) as u32;
    loop {
        sleep(WATCHED).await;
        let used = node.processor_time(&server).await?.saturating_sub(before);
        let watched = start.elapsed();
        let let_run = Duration::from_nanos(granted.load(Relaxed) - already);
        let told = format!(
            "ran for {} of {} ms and received {} ms of processor time",
            let_run.as_millis(),
            watched.as_millis(),
            used.as_millis()
        );
        // The turn that is under way has not been counted yet.
        if let_run * 2 <= watched && used <= (let_run + RUNS) * threads + TICKS {
            return Ok((server.node.to_string(), json!(told)));
        }
        if watched >= WATCHED_MOST {
            return Err(Error::NoEffect(format!("{}: {told}", server.node)));
        }
    }
}
