//! The `clock` fault: skews the wall clocks of nodes, and restores them when healed. This breaks leases, timeouts and
//! timestamps that rely on the wall clock.
//!
//! Proof: the clock's offset from the controller's clock has changed by the requested amount, and returns to its old
//! value after healing. The fault is refused where a time service would correct the clock.

use crate::names::named;
use crate::planning::deck::{self};
use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_survive,
};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Context, Effect, Error, FaultTarget, Nemesis, Result, Target};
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

/// Time between two jumps of a clock in the `back-and-forth` variant.
pub(crate) const JUMP_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum natural drift between two clocks during a fault.
const MAX_DRIFT_MS: f64 = 50.0;

pub(super) static DEFINITION: Definition = Definition {
    description: "clocks of nodes are skewed by half a second or a minute (netns, ssh and vagrant)",
    min_nodes: 1,
    needs: &[Need::OwnClocks],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Own(|_, seed| {
        let targets = [Target::Leader, Target::Follower, Target::Minority];
        deck::for_variants(seed, "clock", Jump::ALL, &targets)
    }),
    overlap: Overlap {
        occupies: Some(Resource::Clock),
        stops_servers: false,
        in_random_plans: true,
    },
    traits: |_| servers_survive(FaultColor::Blue),
    create: |fault| Box::new(Clocks::new(fault.variant_as().unwrap_or_default())),
};

named! {
    /// The size and direction of a clock skew.
    #[derive(Default)]
    pub enum Jump {
        #[default]
        MinuteAhead = "minute-ahead",
        MinuteBehind = "minute-behind",
        HalfSecondAhead = "half-second-ahead",
        HalfSecondBehind = "half-second-behind",
        /// Alternates between two seconds ahead and the correct time.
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

pub(crate) struct Clocks {
    jump: Jump,
    /// The affected nodes with their original offsets. Recorded before any clock is changed.
    original_offsets: Vec<(NodeId, ClockOffset)>,
    /// The tasks that move clocks back and forth. They are aborted when the fault is dropped.
    tasks: JoinSet<()>,
    should_stop: Arc<AtomicBool>,
}

impl Clocks {
    pub fn new(jump: Jump) -> Self {
        Self {
            jump,
            original_offsets: Vec::new(),
            tasks: JoinSet::new(),
            should_stop: Arc::default(),
        }
    }

    async fn set_all(&self, ctx: &Context, ahead_ms: i64) -> Result<Effect> {
        let setting = self.original_offsets.iter().map(|(id, before)| async move {
            let node = ctx.node(id)?;
            node.set_clock(ahead_ms).await?;
            verify_offset(node.as_ref(), before, ahead_ms).await
        });
        let proof = try_join_all(setting).await?.into_iter().collect();
        Ok(Effect::now(ctx, proof))
    }
}

#[async_trait]
impl Nemesis for Clocks {
    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let queries = target.nodes.iter().map(|id| async move {
            if let Some(server) = ctx.process(id) {
                ctx.node(id)?.check_clock_of(&server)?;
            }
            let offset = ctx.node(id)?.clock_offset().await?;
            Ok::<_, Error>((id.clone(), offset))
        });
        self.original_offsets = try_join_all(queries).await?;
        let ahead_ms = self.jump.ahead_ms();
        let effect = self.set_all(ctx, ahead_ms).await?;
        if self.jump == Jump::BackAndForth {
            for (id, _) in &self.original_offsets {
                self.tasks
                    .spawn(oscillate(ctx.node(id)?, ahead_ms, self.should_stop.clone()));
            }
        }
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        // Wait for the tasks to finish, so that none skews a clock after it has been restored.
        self.should_stop.store(true, Relaxed);
        while self.tasks.join_next().await.is_some() {}
        let effect = self.set_all(ctx, 0).await?;
        self.original_offsets.clear();
        Ok(effect)
    }
}

/// Alternates a clock between the correct and the skewed time, until `should_stop` is set or a request to the node
/// fails.
async fn oscillate(node: Arc<dyn Node>, ahead_ms: i64, should_stop: Arc<AtomicBool>) {
    for turn in 0_u64.. {
        sleep(JUMP_INTERVAL).await;
        let ahead_ms = if turn % 2 == 0 { 0 } else { ahead_ms };
        if should_stop.load(Relaxed) || node.set_clock(ahead_ms).await.is_err() {
            return;
        }
    }
}

/// Verifies that a clock has moved by `ahead_ms` from its original offset, and returns the proof.
async fn verify_offset(
    node: &dyn Node,
    before: &ClockOffset,
    ahead_ms: i64,
) -> Result<(String, serde_json::Value)> {
    let now = node.clock_offset().await?;
    let ms = |ns: f64| ns / 1e6;
    let moved_ms = ms((now.offset_ns - before.offset_ns) as f64);
    let uncertainty_ms = ms((now.uncertainty_ns + before.uncertainty_ns) as f64);
    let text = format!("its clock has moved by {moved_ms:+.0} ms (± {uncertainty_ms:.0} ms)");
    if (moved_ms - ahead_ms as f64).abs() > uncertainty_ms + MAX_DRIFT_MS {
        return Err(Error::NoEffect(format!(
            "{}: {text} instead of {ahead_ms:+} ms; check whether a time service corrects it",
            node.id()
        )));
    }
    Ok((node.id().to_string(), json!(text)))
}
