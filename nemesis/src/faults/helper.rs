//! Kills or pauses one helper process on each target node, such as `leader/taskmanager`. The servers keep running.
//!
//! Proof: the kernel reports that the helper has exited or is stopped, and after healing that a helper is running.

use crate::{Context, Effect, Error, FaultKind, FaultTarget, Nemesis, Result};
use async_trait::async_trait;
use futures::future::join_all;
use testbed::{NodeId, Signal};

pub(crate) struct HelperFault {
    kind: FaultKind,
    name: String,
    /// Recorded before any signal is sent.
    nodes: Vec<NodeId>,
}

impl HelperFault {
    pub(crate) fn new(kind: FaultKind, name: &str) -> Self {
        Self {
            kind,
            name: name.to_owned(),
            nodes: Vec::new(),
        }
    }

    async fn signal(&self, ctx: &Context, signal: Signal, state_text: &str) -> Result<Effect> {
        let proofs = self.nodes.iter().map(|node| async move {
            let pid = ctx
                .servers()?
                .signal_helper(node, &self.name, signal)
                .await?;
            let proof = format!("process {pid} of the helper {} {state_text}", self.name);
            Ok::<_, Error>((node.to_string(), proof.into()))
        });
        let proof = join_all(proofs).await.into_iter().collect::<Result<_>>()?;
        Ok(Effect::now(ctx, proof))
    }
}

#[async_trait]
impl Nemesis for HelperFault {
    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        self.nodes.clone_from(&target.nodes);
        match self.kind {
            FaultKind::Kill => self.signal(ctx, Signal::Kill, "is gone").await,
            _ => self.signal(ctx, Signal::Stop, "is stopped").await,
        }
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        // If another fault has killed the server, its restart also starts the helper.
        self.nodes.retain(|node| ctx.process(node).is_some());
        let effect = self.signal(ctx, Signal::Continue, "is running").await?;
        self.nodes.clear();
        Ok(effect)
    }
}
