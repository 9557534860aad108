//! Keeps the operation at a point waiting until the fault is healed. The server's other threads go on.
//!
//! It is a `disk-slow`, since a disk may take any time for one operation. That fault excuses no exit and no panic.
//! Proof: the server was stopped at the point.

use super::{AtPoint, PointSource, source};
use crate::{Context, Effect, FaultKind, FaultTarget, Nemesis, Result, proof_from};
use async_trait::async_trait;
use serde_json::json;
use std::time::Duration;
use testbed::NodeId;
use testbed::disk::PointAction;

/// The operation continues after this time even if the controller has gone.
const MAX_HOLD: Duration = Duration::from_secs(3_600);

pub(crate) struct HeldOperation {
    node: Option<NodeId>,
    limit: Duration,
}

impl HeldOperation {
    /// The variant in its records.
    pub const VARIANT: &str = "one-operation";

    pub fn create() -> Box<dyn Nemesis> {
        Self::for_at_most(MAX_HOLD)
    }

    /// Returns a hold that ends by itself. During a recovery, its healing only comes when the server has started.
    pub fn for_at_most(limit: Duration) -> Box<dyn Nemesis> {
        AtPoint::wrap(
            Box::new(Self { node: None, limit }),
            FaultKind::DiskSlow,
            PointAction::Delay(limit),
        )
    }
}

#[async_trait]
impl Nemesis for HeldOperation {
    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let node = self.node.insert(target.nodes[0].clone());
        source(ctx, node)?
            .act(PointAction::Delay(self.limit))
            .await?;
        let proof = proof_from([(node.as_str(), json!("the operation is held"))]);
        Ok(Effect::now(ctx, proof))
    }

    /// Whether the server then recovers is up to the check `recovery`. Another fault may have killed it meanwhile.
    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        if let Some(node) = &self.node {
            source(ctx, node)?.act(PointAction::Release).await?;
        }
        self.node = None;
        // Its server stays supervised, so an exit has a record of its own.
        Ok(Effect::now(
            ctx,
            crate::proof_from([(crate::RESTARTED, false.into())]),
        ))
    }
}
