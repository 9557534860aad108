//! Clock: the wall clocks of machines are set wrong, and right again when healed. Leases, time limits and timestamps
//! that trust them then lie.
//!
//! Proof: the clock's offset to the controller's has changed by as much as it was to; afterwards it is what it was. Where a
//! time service would set it right meanwhile, the fault is refused.

use crate::deck::{self};
use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_live};
use crate::names::named;
use crate::{Aim, Context, Effect, Error, Kind, Nemesis, Result, Target};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::try_join_all;
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use testbed::{ClockOffset, Node, NodeId};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// How long a clock that goes back and forth stays where it is.
pub(crate) const TURN: Duration = Duration::from_millis(200);
/// By how much clocks part by themselves during a fault, at the most.
const DRIFT_MS: f64 = 50.0;

pub static DEFINITION: Definition = Definition {
    name: "clock",
    description: "clocks of nodes are set wrong by half a second or a minute (netns, ssh and vagrant)",
    least_nodes: 1,
    needs: &[Need::OwnClocks],
    rhythm: Rhythm::Rounds(1),
    lasts: Lasts::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Own(|_, seed| {
        let targets = [Target::Leader, Target::Follower, Target::Minority];
        deck::of_ways(seed, "clock", Jump::ALL, &targets)
    }),
    traits: |_| servers_live(FaultColor::Blue),
    create: |fault| Box::new(Clocks::new(fault.way().unwrap_or_default())),
};

named! {
    /// How wrong a clock is.
    #[derive(Default)]
    pub enum Jump {
        #[default]
        MinuteAhead = "minute-ahead",
        MinuteBehind = "minute-behind",
        HalfSecondAhead = "half-second-ahead",
        HalfSecondBehind = "half-second-behind",
        /// Two seconds ahead and right again, in turns.
        BackAndForth = "back-and-forth",
    }
}

impl Jump {
    pub(crate) fn ahead_ms(self) -> i64 {
        match self {
            Jump::MinuteAhead => 60_000,
            Jump::MinuteBehind => -60_000,
            Jump::HalfSecondAhead => 500,
            Jump::HalfSecondBehind => -500,
            Jump::BackAndForth => 2_000,
        }
    }
}

pub struct Clocks {
    jump: Jump,
    /// Noted before anything is done to them, with how their clocks went.
    set: Vec<(NodeId, ClockOffset)>,
    /// Those of clocks that go back and forth; they end with the fault, however that ends.
    turns: JoinSet<()>,
    over: Arc<AtomicBool>,
}

impl Clocks {
    pub fn new(jump: Jump) -> Self {
        Self {
            jump,
            set: Vec::new(),
            turns: JoinSet::new(),
            over: Arc::default(),
        }
    }

    async fn set_all(&self, ctx: &Context, ahead_ms: i64) -> Result<Effect> {
        let setting = self.set.iter().map(|(id, before)| async move {
            let node = ctx.node(id)?;
            node.set_clock(ahead_ms).await?;
            shown(node.as_ref(), before, ahead_ms).await
        });
        let proof = try_join_all(setting).await?.into_iter().collect();
        Ok(Effect::now(ctx, proof))
    }
}

#[async_trait]
impl Nemesis for Clocks {
    fn kind(&self) -> Kind {
        Kind::Clock
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let asking = aim.nodes.iter().map(|id| async move {
            if let Some(server) = ctx.process(id) {
                ctx.node(id)?.check_clock_of(&server)?;
            }
            let offset = ctx.node(id)?.clock_offset().await?;
            Ok::<_, Error>((id.clone(), offset))
        });
        self.set = try_join_all(asking).await?;
        let ahead_ms = self.jump.ahead_ms();
        let effect = self.set_all(ctx, ahead_ms).await?;
        if self.jump == Jump::BackAndForth {
            for (id, _) in &self.set {
                self.turns
                    .spawn(turns(ctx.node(id)?, ahead_ms, self.over.clone()));
            }
        }
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        // To its end, so that no clock is set wrong after it was set right.
        self.over.store(true, Relaxed);
        while self.turns.join_next().await.is_some() {}
        let effect = self.set_all(ctx, 0).await?;
        self.set.clear();
        Ok(effect)
    }
}

/// Sets a clock right and wrong until that is over, or the node can't be told.
async fn turns(node: Arc<dyn Node>, ahead_ms: i64, over: Arc<AtomicBool>) {
    for turn in 0_u64.. {
        sleep(TURN).await;
        let ahead_ms = if turn % 2 == 0 { 0 } else { ahead_ms };
        if over.load(Relaxed) || node.set_clock(ahead_ms).await.is_err() {
            return;
        }
    }
}

/// That a clock is as far from where it was as it is to be.
async fn shown(
    node: &dyn Node,
    before: &ClockOffset,
    ahead_ms: i64,
) -> Result<(String, serde_json::Value)> {
    let now = node.clock_offset().await?;
    let ms = |ns: f64| ns / 1e6;
    let moved = ms((now.offset_ns - before.offset_ns) as f64);
    let uncertain = ms((now.uncertainty_ns + before.uncertainty_ns) as f64);
    let told =
        format!("its clock is {moved:+.0} ms from where it was, give or take {uncertain:.0} ms");
    if (moved - ahead_ms as f64).abs() > uncertain + DRIFT_MS {
        return Err(Error::NoEffect(format!(
            "{}: {told}, and was set to {ahead_ms:+} ms: does a time service set it?",
            node.id()
        )));
    }
    Ok((node.id().to_string(), json!(told)))
}
